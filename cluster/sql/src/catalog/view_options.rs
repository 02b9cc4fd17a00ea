//! Options of a view: `WITH (…)`, `SET (…)` and `RESET (…)`.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_parser::ast::StorageParameter;
use pyralog_types::{ColumnType, Datum, SqlError, SqlState};

const BARRIER: &str = "security_barrier";
const INVOKER: &str = "security_invoker";

/// Options of a view, with their values as they were written.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ViewOptions(Vec<(String, String)>);

impl ViewOptions {
    pub(crate) fn new(is_barrier: bool, is_invoker: bool) -> Self {
        let names = is_barrier
            .then_some(BARRIER)
            .into_iter()
            .chain(is_invoker.then_some(INVOKER));
        Self(
            names
                .map(|name| (name.to_owned(), "true".to_owned()))
                .collect(),
        )
    }

    /// Reports whether the conditions of the view hide rows from the expressions of a query.
    pub(crate) fn is_barrier(&self) -> bool {
        self.is_on(BARRIER)
    }

    /// Reports whether the current role needs the privileges on the relations of the view.
    pub(crate) fn is_invoker(&self) -> bool {
        self.is_on(INVOKER)
    }

    fn is_on(&self, option: &str) -> bool {
        self.0.iter().any(|(name, value)| {
            name == option && matches!(ColumnType::Bool.parse(value), Ok(Datum::Bool(true)))
        })
    }

    /// Returns the options as `pg_class.reloptions` has them.
    pub fn texts(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(|(name, value)| format!("{name}={value}"))
    }

    /// Validates options, and adds or replaces them.
    pub(crate) fn set(&mut self, options: &[StorageParameter]) -> Result<(), SqlError> {
        self.remove(options);
        for option in options {
            let (name, value) = (&*option.name, option.value.as_deref().unwrap_or("true"));
            let message = if let Some(namespace) = &option.namespace {
                format!("unrecognized parameter namespace \"{namespace}\"")
            } else if name == "check_option" {
                return Err(SqlError::unsupported("the view option \"check_option\""));
            } else if ![BARRIER, INVOKER].contains(&name) {
                format!("unrecognized parameter \"{name}\"")
            } else if self.0.iter().any(|(other, _)| other == name) {
                format!("parameter \"{name}\" specified more than once")
            } else if value != value.trim() || ColumnType::Bool.parse(value).is_err() {
                format!("invalid value for boolean option \"{name}\": {value}")
            } else {
                self.0.push((name.to_owned(), value.to_owned()));
                continue;
            };
            return Err(SqlError::parameter(message));
        }
        Ok(())
    }

    /// Returns options to their defaults.
    pub(crate) fn reset(&mut self, options: &[StorageParameter]) -> Result<(), SqlError> {
        if options.iter().any(|option| option.value.is_some()) {
            let message = "RESET must not include values for parameters";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        self.remove(options);
        Ok(())
    }

    fn remove(&mut self, options: &[StorageParameter]) {
        for option in options.iter().filter(|option| option.namespace.is_none()) {
            self.0.retain(|(name, _)| **name != *option.name);
        }
    }
}
