//! Code of the functions and operators, by name.
//!
//! A function handles all overloads of its name: it looks at the variants of its arguments. The
//! binder has converted them to the types of a signature, so other variants are internal errors.

pub(crate) mod aggregate;
pub(crate) mod array;
mod bytes;
pub(crate) mod compare;
mod datetime;
mod format_datetime;
mod format_number;
mod json;
mod math;
mod operator;
mod parse_datetime;
mod pattern;
mod quote;
mod regex;
pub(crate) mod set;
mod template;
mod text;

use std::collections::BTreeMap;

use pyralog_types::scalar::{int4, integer, text, text_datum, to_usize, unexpected};
use pyralog_types::{Datum, SqlError};

pub(crate) use self::regex::RegexCache;
use super::evaluate::Invocation;
use super::signature::Evaluate;
use crate::sql_type::SqlType;

type Functions = &'static [(&'static str, Evaluate)];

/// Returns the code of all functions but those of the system catalogue.
pub(super) fn scalar_functions() -> BTreeMap<&'static str, Evaluate> {
    let modules: [Functions; 9] = [
        array::FUNCTIONS,
        bytes::FUNCTIONS,
        datetime::FUNCTIONS,
        json::FUNCTIONS,
        math::FUNCTIONS,
        operator::FUNCTIONS,
        pattern::FUNCTIONS,
        quote::FUNCTIONS,
        text::FUNCTIONS,
    ];
    modules.into_iter().flatten().copied().collect()
}

/// Calls a function of the system catalogue.
pub(super) fn call_system(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
) -> Result<Datum, SqlError> {
    let environment = invocation.evaluator.environment;
    environment.session.count_step()?;
    invocation.charge_names(arguments)?;
    let system = environment.system;
    system.call(invocation.name, arguments, environment)
}

/// Reports whether the system catalogue implements a function.
#[cfg(test)]
pub(super) fn is_system_function(name: &str) -> bool {
    const NAMES: &[&str] = &[
        "acldefault",
        "anchor",
        "approve_vote",
        "archive_history",
        "backup",
        "col_description",
        "current_database",
        "current_schema",
        "current_schemas",
        "current_setting",
        "current_user",
        "current_version",
        "currval",
        "format_type",
        "getdatabaseencoding",
        "lastval",
        "nextval",
        "obj_description",
        "prove",
        "prove_absent",
        "prove_row",
        "publish_key",
        "row_security_active",
        "scarab_id",
        "session_user",
        "set_config",
        "setval",
        "shobj_description",
        "tree_head",
        "txid_current",
        "version",
    ];
    let is_own = matches!(name, "pg_typeof" | "pg_size_pretty" | "pg_column_size");
    let prefixes = ["pg_", "has_", "to_reg"];
    NAMES.contains(&name) || !is_own && prefixes.iter().any(|prefix| name.starts_with(prefix))
}

fn float(datum: &Datum) -> Result<f64, SqlError> {
    match datum {
        Datum::Float8(number) => Ok(*number),
        Datum::Float4(number) => Ok((*number).into()),
        other => Err(unexpected(other)),
    }
}

fn bool(datum: &Datum) -> Result<bool, SqlError> {
    match datum {
        Datum::Bool(value) => Ok(*value),
        other => Err(unexpected(other)),
    }
}

fn bytes(datum: &Datum) -> Result<&[u8], SqlError> {
    match datum {
        Datum::Bytea(bytes) => Ok(bytes),
        other => Err(unexpected(other)),
    }
}

/// Reports whether the array after `VARIADIC` is NULL.
fn is_null_spread(invocation: &Invocation<'_>, arguments: &[Datum]) -> bool {
    invocation.types.is_spread && arguments.last().is_some_and(Datum::is_null)
}

/// Returns the arguments from an index on with their types. An array after `VARIADIC` stands for
/// its elements.
fn variadic(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
    first: usize,
) -> Vec<(Datum, SqlType)> {
    let types = &invocation.types.arguments;
    let rest = arguments.iter().zip(types).skip(first);
    if invocation.types.is_spread
        && let Some((Datum::Array(array), sql_type)) = rest.clone().next_back()
    {
        let element = sql_type.element().unwrap_or(SqlType::Text);
        let elements = array.elements().iter();
        return elements
            .map(|datum| (datum.clone(), element.clone()))
            .collect();
    }
    if invocation.types.is_spread {
        return Vec::new();
    }
    let rest = rest.map(|(datum, sql_type)| (datum.clone(), sql_type.clone()));
    rest.collect()
}
