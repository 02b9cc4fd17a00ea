//! Errors of constraints, with the fields that PostgreSQL gives them.
//!
//! A detail contains values only if the current role may read their table.

use pyralog_types::{Datum, ErrorObject, SqlError, SqlState};

use super::row::{column_names, describe_key, describe_row, typed_values};
use super::rules::{IndexRule, ReferenceRule, TableRules};
use crate::catalog::{Privileges, Table};
use crate::expression::quote_identifier;
use crate::privilege::{Required, Route};
use crate::session::Environment;

/// Returns the object of an error about a table.
pub(crate) fn table_object(schema: &str, table: &Table) -> ErrorObject {
    ErrorObject {
        schema: Some(schema.to_owned()),
        table: Some(table.name.to_string()),
        ..ErrorObject::default()
    }
}

impl TableRules {
    /// Adds a detail with values of the table, if the current role may see them.
    fn add_values(
        &self,
        error: SqlError,
        detail: String,
        environment: &Environment<'_>,
    ) -> SqlError {
        if can_read(&self.table, environment) {
            error.with_detail(detail)
        } else {
            error
        }
    }

    fn constraint_object(&self, constraint: &str) -> ErrorObject {
        ErrorObject {
            constraint: Some(constraint.to_owned()),
            ..table_object(&self.schema_name, &self.table)
        }
    }

    pub(super) fn not_null_error(
        &self,
        column: &str,
        row: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<SqlError, SqlError> {
        let message = format!(
            "null value in column \"{column}\" of relation \"{}\" violates not-null constraint",
            self.table.name
        );
        let row = describe_row(&self.table, row, environment)?;
        let object = ErrorObject {
            column: Some(column.to_owned()),
            ..table_object(&self.schema_name, &self.table)
        };
        let error = SqlError::new(SqlState::NOT_NULL_VIOLATION, message);
        Ok(self
            .add_values(error, format!("Failing row contains {row}."), environment)
            .with_object(object))
    }

    pub(super) fn check_error(
        &self,
        constraint: &str,
        row: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<SqlError, SqlError> {
        let message = format!(
            "new row for relation \"{}\" violates check constraint \"{constraint}\"",
            self.table.name
        );
        let row = describe_row(&self.table, row, environment)?;
        let error = SqlError::new(SqlState::CHECK_VIOLATION, message);
        Ok(self
            .add_values(error, format!("Failing row contains {row}."), environment)
            .with_object(self.constraint_object(constraint)))
    }

    /// Returns the error for a deferrable constraint in `ON CONFLICT`.
    pub(super) fn arbiter_error(&self, constraint: &str) -> SqlError {
        let message = "ON CONFLICT does not support deferrable unique constraints/exclusion constraints as arbiters";
        SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message)
            .with_object(self.constraint_object(constraint))
    }

    /// Returns the error for a row whose key exists already.
    pub(super) fn duplicate_row_error(
        &self,
        row: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<SqlError, SqlError> {
        let columns = self.table.primary_key().unwrap_or_default();
        let values = typed_values(&self.table, columns, row);
        let names = column_names(&self.table, columns);
        let key = describe_key(&quoted(&names), &values, environment)?;
        Ok(self.duplicate_error(self.row_key_name(), &key, environment))
    }

    /// Returns the error for a row whose values exist already in a unique index.
    pub(super) fn duplicate_entry_error(
        &self,
        index: &IndexRule,
        values: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<SqlError, SqlError> {
        let types = index.types(&self.table);
        let values: Vec<_> = values.iter().cloned().zip(types).collect();
        let names = index.column_names(&self.table);
        let key = describe_key(&names, &values, environment)?;
        Ok(self.duplicate_error(&index.index.name, &key, environment))
    }

    fn duplicate_error(
        &self,
        constraint: &str,
        key: &str,
        environment: &Environment<'_>,
    ) -> SqlError {
        let message = format!("duplicate key value violates unique constraint \"{constraint}\"");
        let error = SqlError::new(SqlState::UNIQUE_VIOLATION, message);
        self.add_values(error, format!("Key {key} already exists."), environment)
            .with_object(self.constraint_object(constraint))
    }

    /// Returns the error for a row that refers to nothing. `values` are those of its columns; `None`
    /// if only some are NULL.
    pub(super) fn missing_parent_error(
        &self,
        reference: &ReferenceRule,
        values: Option<&[Datum]>,
        environment: &Environment<'_>,
    ) -> Result<SqlError, SqlError> {
        let message = format!(
            "insert or update on table \"{}\" violates foreign key constraint \"{}\"",
            self.table.name, reference.name
        );
        let detail = match values {
            None => "MATCH FULL does not allow mixing of null and nonnull key values.".to_owned(),
            Some(_) if !can_read(&self.table, environment) => {
                format!("Key is not present in table \"{}\".", reference.parent.name)
            }
            Some(values) => {
                let types = reference.own_types();
                let values: Vec<_> = values.iter().cloned().zip(types).collect();
                let names = column_names(&self.table, &reference.key.columns);
                let key = describe_key(&names, &values, environment)?;
                let parent = &reference.parent.name;
                format!("Key {key} is not present in table \"{parent}\".")
            }
        };
        Ok(SqlError::new(SqlState::FOREIGN_KEY_VIOLATION, message)
            .with_detail(detail)
            .with_object(self.constraint_object(&reference.name)))
    }

    /// Returns the error for a former row to which rows of this table refer.
    pub(super) fn referenced_error(
        &self,
        reference: &ReferenceRule,
        values: &[Datum],
        environment: &Environment<'_>,
    ) -> Result<SqlError, SqlError> {
        let message = format!(
            "update or delete on table \"{}\" violates foreign key constraint \"{}\" on table \"{}\"",
            reference.parent.name, reference.name, self.table.name
        );
        let types = reference.parent_types();
        let values: Vec<_> = values.iter().cloned().zip(types).collect();
        let names = column_names(&reference.parent, &reference.key.referenced_columns);
        let key = describe_key(&names, &values, environment)?;
        let key = if can_read(&reference.parent, environment) {
            format!("Key {key}")
        } else {
            "Key".to_owned()
        };
        let detail = format!(
            "{key} is still referenced from table \"{}\".",
            self.table.name
        );
        Ok(SqlError::new(SqlState::FOREIGN_KEY_VIOLATION, message)
            .with_detail(detail)
            .with_object(self.constraint_object(&reference.name)))
    }
}

fn can_read(table: &Table, environment: &Environment<'_>) -> bool {
    let (role, select) = (
        environment.session.role(),
        Required::All(Privileges::SELECT),
    );
    environment
        .catalog
        .authorize(role, table.id, select, Route::Direct)
        .is_ok()
}

fn quoted(names: &[String]) -> Vec<String> {
    names.iter().map(|name| quote_identifier(name)).collect()
}
