//! Functions of `pg_proc` and their signatures.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use pyralog_sql::Environment;
use pyralog_sql::catalog::ObjectId;
use pyralog_types::Datum;

use crate::constant;
use crate::layout::Layout;
use crate::reference::type_name;
use crate::value::Row;

/// Functions by name.
static NAMES: LazyLock<BTreeMap<&str, Vec<&Row>>> = LazyLock::new(|| {
    let mut names: BTreeMap<&str, Vec<&Row>> = BTreeMap::new();
    for row in functions() {
        if let Datum::Text(name) = &row[1] {
            names.entry(name).or_default().push(row);
        }
    }
    names
});

fn functions() -> &'static [Row] {
    static ROWS: LazyLock<std::sync::Arc<pyralog_sql::catalog::SystemRows>> =
        LazyLock::new(|| constant::rows("pg_proc").expect("there are functions"));
    ROWS.rows()
}

fn row_id(row: &[Datum]) -> Option<ObjectId> {
    match row[0] {
        Datum::Int8(id) => u32::try_from(id).ok().map(ObjectId::new),
        _ => None,
    }
}

/// Finds the only function with a name.
pub(crate) fn find_function(name: &str) -> Option<ObjectId> {
    match NAMES.get(name)?.as_slice() {
        [only] => row_id(only),
        _ => None,
    }
}

/// Returns the functions with a name.
pub(crate) fn functions_named(name: &str) -> Vec<ObjectId> {
    let found = NAMES.get(name).into_iter().flatten();
    found.filter_map(|row| row_id(row)).collect()
}

/// Function of `pg_proc`.
#[derive(Clone, Copy)]
pub(crate) struct Function(&'static Row);

impl Function {
    /// Finds a function by its id.
    pub(crate) fn find(id: ObjectId) -> Option<Self> {
        let key = Datum::Int8(id.get().into());
        let found = functions().binary_search_by(|row| row[0].cmp(&key));
        functions().get(found.ok()?).map(Self)
    }

    fn column(self, name: &str) -> &'static Datum {
        &self.0[Layout::of("pg_proc").position(name)]
    }

    pub(crate) fn name(self) -> String {
        self.column("proname").to_string()
    }

    /// Returns the body of a function that is written in SQL.
    pub(crate) fn body(self) -> &'static Datum {
        self.column("prosqlbody")
    }

    /// Returns the SQL names of the types of the arguments.
    pub(crate) fn argument_types(self, environment: &Environment<'_>) -> Vec<String> {
        let types = elements(self.column("proargtypes")).iter();
        types.map(|id| type_name(id, environment)).collect()
    }

    /// Returns the arguments as `CREATE FUNCTION` has them, with or without their defaults.
    pub(crate) fn arguments(self, has_defaults: bool, environment: &Environment<'_>) -> String {
        let all = elements(self.column("proallargtypes"));
        let inputs = elements(self.column("proargtypes"));
        let types = if all.is_empty() { inputs } else { all };
        let modes = elements(self.column("proargmodes"));
        let names = elements(self.column("proargnames"));
        let defaults = match self.column("proargdefaults") {
            Datum::Text(text) if has_defaults => text.split(", ").map(str::to_owned).collect(),
            _ => Vec::new(),
        };
        let first_default = inputs.len() - defaults.len().min(inputs.len());
        let mut arguments = Vec::new();
        let mut input = 0_usize;
        for (index, id) in types.iter().enumerate() {
            let mode = modes.get(index).map_or("i".to_owned(), ToString::to_string);
            let prefix = match mode.as_str() {
                "o" => "OUT ",
                "b" => "INOUT ",
                "v" => "VARIADIC ",
                // Column of the result.
                "t" => continue,
                _ => "",
            };
            let name = names.get(index).map(ToString::to_string);
            let name = name.filter(|name| !name.is_empty());
            let name = name.map_or_else(String::new, |name| format!("{name} "));
            let mut text = format!("{prefix}{name}{}", type_name(id, environment));
            if mode != "o" {
                if let Some(default) = input.checked_sub(first_default)
                    && let Some(default) = defaults.get(default)
                {
                    text = format!("{text} DEFAULT {default}");
                }
                input += 1;
            }
            arguments.push(text);
        }
        arguments.join(", ")
    }

    /// Returns the type of the result as `CREATE FUNCTION` has it.
    pub(crate) fn result(self, environment: &Environment<'_>) -> String {
        let modes = elements(self.column("proargmodes"));
        let columns = modes.iter().enumerate();
        let columns = columns.filter(|(_, mode)| mode.to_string() == "t");
        let types = elements(self.column("proallargtypes"));
        let names = elements(self.column("proargnames"));
        let columns = columns.map(|(index, _)| {
            let type_name = type_name(&types[index], environment);
            format!("{} {type_name}", names[index])
        });
        let columns: Vec<_> = columns.collect();
        if !columns.is_empty() {
            return format!("TABLE({})", columns.join(", "));
        }
        let result = type_name(self.column("prorettype"), environment);
        match self.column("proretset") {
            Datum::Bool(true) => format!("SETOF {result}"),
            _ => result,
        }
    }
}

fn elements(datum: &Datum) -> &[Datum] {
    match datum {
        Datum::Array(array) => array.elements(),
        _ => &[],
    }
}
