//! Names of PostgreSQL's built-in objects, which tell a missing feature (`0A000`) from a misspelled name.
//!
//! `builtin.txt` is exported from PostgreSQL by `testdata/builtin.sql`.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use pyralog_types::{SqlError, SqlState};

use crate::catalog::Catalog;

/// Kind and name of each object.
static NAMES: LazyLock<BTreeSet<(&str, &str)>> = LazyLock::new(|| {
    include_str!("builtin.txt")
        .lines()
        .filter_map(|line| line.split_once(' '))
        .flat_map(|(kind, names)| names.split(' ').map(move |name| (kind, name)))
        .collect()
});

pub(crate) fn has_function(name: &str) -> bool {
    NAMES.contains(&("function", name))
}

pub(crate) fn has_operator(symbol: &str) -> bool {
    NAMES.contains(&("operator", symbol))
}

pub(crate) fn has_type(name: &str) -> bool {
    NAMES.contains(&("type", name.strip_prefix('_').unwrap_or(name)))
}

/// Checks that the schema of a qualified name is built in, or in the catalogue.
pub(crate) fn check_schema(schema: Option<&str>, catalog: &Catalog) -> Result<(), SqlError> {
    match schema {
        None | Some("pg_catalog" | "information_schema" | "pg_temp") => Ok(()),
        Some(schema) if catalog.find_schema(schema).is_some() => Ok(()),
        Some(schema) => {
            let message = format!("schema \"{schema}\" does not exist");
            Err(SqlError::new(SqlState::UNDEFINED_SCHEMA, message))
        }
    }
}
