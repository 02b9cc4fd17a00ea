//! Functions, operators and casts of PostgreSQL 15.
//!
//! `signatures.txt` is exported from PostgreSQL by `testdata/signatures.sql`. Which function a
//! call means depends on all overloads, so the list has also those of a few functions that only
//! the [`SystemCatalog`](crate::SystemCatalog) implements.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use pyralog_types::{Datum, SqlError};

use super::convert::{CAST, CUT, FIT};
use super::evaluate::Invocation;
use super::functions::array::{
    ARRAY, DISTINCT, FIELD, GREATEST, LEAST, ROW, SLICE, STACK, SUBSCRIPT,
};
use super::functions::compare::ROW_ORDER;
use super::functions::{self, aggregate::AggregateFunction, set::SetFunction};
use crate::sql_type::SqlType;

const SIGNATURES: &str = include_str!("signatures.txt");
/// Functions of `information_schema`, and those that PostgreSQL does not have.
const MORE_SIGNATURES: &str = "\
function _pg_expandarray(anyarray) setof (x anyelement,n int4) i
function current_version() int8 s
function anchor() int8 v
function archive_history(text,int8) int8 v
function archive_history(text,timestamptz) int8 v
function backup(text) int8 v
function prove(int8) bytea v
function prove_row(bytea) bytea v
function prove_row(bytea,_text) bytea v
function prove_absent(regclass,_text) bytea v
function approve_vote(text) void v
function publish_key() void v
function prove(int8,_text) bytea v nullable
function prove(int8,_text,bool) bytea v nullable
function prove(int8,_text,bool,bool) bytea v nullable
function scarab_id() int8 v
function tree_head(int8,int8) bytea v";

/// Code of a function.
pub(crate) type Evaluate = fn(&Invocation<'_>, &[Datum]) -> Result<Datum, SqlError>;

/// When the result of a function can change although its arguments do not.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Volatility {
    /// Never.
    Immutable,
    /// Between statements.
    Stable,
    /// Between calls.
    Volatile,
}

/// Function with its code.
#[derive(Clone, Copy)]
pub(crate) struct Function {
    pub(crate) name: &'static str,
    pub(crate) volatility: Volatility,
    /// Set if the result is NULL when an argument is.
    pub(crate) is_strict: bool,
    pub(crate) evaluate: Evaluate,
}

/// Function that PostgreSQL's syntax needs but that has no name in `pg_proc`.
pub(crate) const fn internal(name: &'static str, is_strict: bool, evaluate: Evaluate) -> Function {
    Function {
        name,
        volatility: Volatility::Immutable,
        is_strict,
        evaluate,
    }
}

/// Internal functions that the binder uses.
const INTERNAL: [Function; 13] = [
    ARRAY, CAST, CUT, DISTINCT, FIELD, FIT, GREATEST, LEAST, ROW, ROW_ORDER, SLICE, STACK,
    SUBSCRIPT,
];

/// Finds a scalar function or an operator by its name. All overloads of a name have the same code.
pub(crate) fn find_function(name: &str) -> Option<Function> {
    let overloads = [&REGISTRY.functions, &REGISTRY.operators].map(|by_name| by_name.get(name));
    let mut overloads = overloads.into_iter().flatten().flatten();
    let found = overloads.find_map(|signature| match signature.routine {
        Routine::Scalar(function) => Some(function),
        _ => None,
    });
    found.or_else(|| INTERNAL.into_iter().find(|function| function.name == name))
}

impl std::fmt::Debug for Function {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

/// Kind of a function with its code.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Routine {
    Scalar(Function),
    Set(SetFunction),
    Aggregate(AggregateFunction),
    Window(&'static str),
}

/// Argument of a signature.
#[derive(Clone, Debug)]
pub(crate) struct Argument {
    /// Name; empty if there is none.
    pub(crate) name: &'static str,
    pub(crate) sql_type: SqlType,
    /// Text of the default.
    pub(crate) default: Option<&'static str>,
}

/// Overload of a function or operator.
#[derive(Clone, Debug)]
pub(crate) struct Signature {
    pub(crate) arguments: Vec<Argument>,
    /// Set if the last argument stands for any number of them.
    pub(crate) is_variadic: bool,
    pub(crate) result: SqlType,
    /// Names and types of the columns of the result, if it has several.
    pub(crate) columns: Vec<(&'static str, SqlType)>,
    pub(crate) routine: Routine,
}

/// When a cast is applied without being written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum CastMode {
    Implicit,
    Assignment,
    Explicit,
}

/// Signatures by name.
#[derive(Default)]
pub(crate) struct Registry {
    pub(crate) functions: BTreeMap<&'static str, Vec<Signature>>,
    /// Window functions that are no aggregates.
    pub(crate) windows: BTreeMap<&'static str, Vec<Signature>>,
    pub(crate) operators: BTreeMap<&'static str, Vec<Signature>>,
    /// Casts by the names of their types.
    casts: BTreeMap<(&'static str, &'static str), CastMode>,
}

/// Everything in `signatures.txt`.
pub(crate) static REGISTRY: LazyLock<Registry> = LazyLock::new(|| {
    let code = functions::scalar_functions();
    let mut registry = Registry::default();
    for line in SIGNATURES.lines().chain(MORE_SIGNATURES.lines()) {
        registry
            .add(line, &code)
            .unwrap_or_else(|| panic!("signatures.txt is invalid at: {line}"));
    }
    registry
});

impl Registry {
    fn add(&mut self, line: &'static str, code: &BTreeMap<&str, Evaluate>) -> Option<()> {
        let (kind, rest) = line.split_once(' ')?;
        if kind == "cast" {
            let mut parts = rest.split(' ');
            let types = (parts.next()?, parts.next()?);
            let mode = match parts.next()? {
                "i" => CastMode::Implicit,
                "a" => CastMode::Assignment,
                _ => CastMode::Explicit,
            };
            self.casts.insert(types, mode);
            return Some(());
        }
        let (rest, is_strict) = match rest.strip_suffix(" nullable") {
            Some(rest) => (rest, false),
            None => (rest, true),
        };
        let (rest, volatility) = rest.rsplit_once(' ')?;
        let volatility = match volatility {
            "i" => Volatility::Immutable,
            "s" => Volatility::Stable,
            _ => Volatility::Volatile,
        };
        let (name, arguments, result) = if kind == "operator" {
            let (name, rest) = rest.split_once(' ')?;
            let (arguments, result) = rest.split_once(' ')?;
            (name, arguments, result)
        } else {
            let (name, rest) = rest.split_once('(')?;
            let (arguments, result) = rest.split_once(") ")?;
            (name, arguments, result)
        };
        let (result, is_set) = match result.strip_prefix("setof ") {
            Some(result) => (result, true),
            None => (result, false),
        };
        let mut columns = Vec::new();
        let result = match result
            .strip_prefix('(')
            .and_then(|row| row.strip_suffix(')'))
        {
            None => SqlType::from_type_name(result)?,
            Some(row) => {
                for column in row.split(',') {
                    let (name, column_type) = column.split_once(' ')?;
                    columns.push((name, SqlType::from_type_name(column_type)?));
                }
                SqlType::Record
            }
        };
        let routine = match kind {
            "aggregate" => Routine::Aggregate(AggregateFunction::find(name)?),
            "window" => Routine::Window(name),
            _ if is_set => Routine::Set(SetFunction { name, is_strict }),
            _ => Routine::Scalar(Function {
                name,
                volatility,
                is_strict,
                evaluate: code.get(name).copied().unwrap_or(functions::call_system),
            }),
        };
        let signature = Signature {
            arguments: parse_arguments(arguments)?,
            is_variadic: arguments.contains("variadic "),
            result,
            columns,
            routine,
        };
        let signatures = match kind {
            "operator" => &mut self.operators,
            "window" => &mut self.windows,
            _ => &mut self.functions,
        };
        signatures.entry(name).or_default().push(signature);
        Some(())
    }

    /// Returns when a cast between built-in types is applied; `None` if there is none.
    pub(crate) fn cast(&self, from: &SqlType, to: &SqlType) -> Option<CastMode> {
        let (from, to) = (from.type_name(), to.type_name());
        let found = self.casts.get(&(from.as_str(), to.as_str()));
        found.copied()
    }
}

/// Reports whether there is a cast between built-in types.
pub(crate) fn has_cast(from: &SqlType, to: &SqlType) -> bool {
    REGISTRY.cast(from, to).is_some()
}

fn parse_arguments(arguments: &'static str) -> Option<Vec<Argument>> {
    if arguments.is_empty() {
        return Some(Vec::new());
    }
    let parse = |argument: &'static str| {
        let argument = argument.strip_prefix("variadic ").unwrap_or(argument);
        let (argument, default) = match argument.split_once(" = ") {
            Some((argument, default)) => (argument, Some(default)),
            None => (argument, None),
        };
        let (name, type_name) = argument.split_once(' ').unwrap_or(("", argument));
        Some(Argument {
            name,
            sql_type: SqlType::from_type_name(type_name)?,
            default,
        })
    };
    arguments.split(',').map(parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_functions_have_names_of_their_own() {
        for Function { name, .. } in INTERNAL {
            assert!(!REGISTRY.functions.contains_key(name), "{name}");
        }
    }

    #[test]
    fn each_function_has_code() {
        let code = functions::scalar_functions();
        for (name, signatures) in REGISTRY.functions.iter().chain(&REGISTRY.operators) {
            for signature in signatures {
                if let Routine::Scalar(function) = signature.routine {
                    let is_system = functions::is_system_function(name);
                    assert!(
                        code.contains_key(function.name) != is_system,
                        "{name} {:?}",
                        signature.arguments
                    );
                }
            }
        }
    }
}
