//! Changes of all rows of a table, for definitions.
//!
//! They need the whole table, so they lock it. A session must hold this lock when it takes the
//! snapshot; otherwise rows of other transactions may be missing.

use std::borrow::Cow;
use std::sync::Arc;

use pyralog_parser::ast::TableLockMode;
use pyralog_types::{Datum, SqlError, SqlState};

use super::check::{Check, CheckKind};
use super::rules::{Referred, TableRules};
use super::writer::{FoundRow, Writer};
use crate::catalog::{ObjectId, RowKey, row_key};

/// New values of a row.
pub(crate) type RowChange<'c> =
    &'c mut dyn FnMut(&Writer<'_>, Vec<Datum>) -> Result<Vec<Datum>, SqlError>;

impl Writer<'_> {
    /// Requires the lock of a table.
    pub(crate) fn lock_table(&mut self, rules: &TableRules, mode: TableLockMode) {
        self.writes.require_table_lock(rules.table.id, mode);
    }

    /// Reports whether a table has rows.
    pub(crate) fn has_rows(&mut self, rules: &TableRules) -> Result<bool, SqlError> {
        self.lock_table(rules, TableLockMode::Share);
        self.any_row(rules)
    }

    /// Adds the index entries that new rules need, and removes those that they do not.
    pub(crate) fn reindex(
        &mut self,
        old: &Arc<TableRules>,
        new: &Arc<TableRules>,
    ) -> Result<(), SqlError> {
        self.lock_table(new, TableLockMode::Share);
        self.add_rules(new);
        self.fills_new_indexes = true;
        let has_dropped = new.table.columns.iter().any(|column| column.is_dropped);
        self.for_each_row(old, |writer, row| {
            let mut values = Cow::Borrowed(&row.values);
            if has_dropped {
                for (value, column) in values.to_mut().iter_mut().zip(&new.table.columns) {
                    if column.is_dropped {
                        *value = Datum::Null;
                    }
                }
            }
            writer
                .replace_entries((old, &row.values), (new, &values), &row.key)
                .map_err(to_index_error)
        })?;
        self.fills_new_indexes = false;
        self.run_checks().map_err(to_index_error)
    }

    /// Replaces all rows. `old` are the rules from before, which say how to read them.
    pub(crate) fn rewrite(
        &mut self,
        old: &Arc<TableRules>,
        new: &Arc<TableRules>,
        change: RowChange<'_>,
    ) -> Result<(), SqlError> {
        self.lock_table(new, TableLockMode::Share);
        let rows = self.all_rows(old)?;
        if !rows.is_empty() {
            self.check_no_private_columns(new, "a rewrite")?;
        }
        // The old keys go first, because new ones may be the same for other rows.
        for row in &rows {
            self.remove_row(old, row)?;
        }
        self.add_rules(new);
        for row in rows {
            let mut values = change(self, row.values)?;
            for (value, column) in values.iter_mut().zip(&new.table.columns) {
                if column.is_dropped {
                    *value = Datum::Null;
                }
            }
            self.complete_row(new, &mut values)
                .map_err(|error| to_table_error(error, new))?;
            let key = match (&new.table.key, &old.table.key) {
                (RowKey::Hidden, RowKey::Hidden) => row.key,
                (RowKey::Hidden, RowKey::Columns(_)) => {
                    let number = self.next_hidden_key()?;
                    row_key(&new.table, &values, Some(number)).into()
                }
                (RowKey::Columns(_), _) => row_key(&new.table, &values, None).into(),
            };
            self.restore_row(new, &key, &values)
                .map_err(to_index_error)?;
        }
        self.run_checks().map_err(to_index_error)
    }

    /// Checks all rows against the rules of the table.
    pub(crate) fn validate(&mut self, rules: &Arc<TableRules>) -> Result<(), SqlError> {
        self.lock_table(rules, TableLockMode::Share);
        self.for_each_row(rules, |writer, mut row| {
            writer
                .complete_row(rules, &mut row.values)
                .map_err(|error| to_table_error(error, rules))
        })
    }

    /// Checks a foreign key for all rows.
    pub(crate) fn validate_reference(
        &mut self,
        rules: &Arc<TableRules>,
        constraint: ObjectId,
    ) -> Result<(), SqlError> {
        let Some(reference) = rules.reference(constraint) else {
            return Ok(());
        };
        self.lock_table(rules, TableLockMode::Share);
        self.add_rules(rules);
        for FoundRow { key, values, .. } in self.all_rows(rules)? {
            if matches!(
                reference.referred(&values, self.environment),
                Referred::Nothing
            ) {
                continue;
            }
            self.checks.push_back(Check {
                table: rules.table.id,
                constraint,
                changed: rules.table.id,
                kind: CheckKind::Parent {
                    row: key,
                    values: reference.own_values(&values).into(),
                },
            });
        }
        self.run_checks()
    }
}

/// Returns the error of a definition for one about a new row.
fn to_table_error(error: SqlError, rules: &TableRules) -> SqlError {
    let object = error.object().clone();
    let table = &rules.table.name;
    let message = match (error.state(), &object.column, &object.constraint) {
        (SqlState::NOT_NULL_VIOLATION, Some(column), _) => {
            format!("column \"{column}\" of relation \"{table}\" contains null values")
        }
        (SqlState::CHECK_VIOLATION, _, Some(constraint)) => {
            format!(
                "check constraint \"{constraint}\" of relation \"{table}\" is violated by some row"
            )
        }
        _ => return error,
    };
    SqlError::new(error.state(), message).with_object(object)
}

/// Returns the error of a new unique index for one about a new row.
fn to_index_error(error: SqlError) -> SqlError {
    if error.state() != SqlState::UNIQUE_VIOLATION {
        return error;
    }
    let object = error.object().clone();
    let index = object.constraint.as_deref().unwrap_or_default();
    let message = format!("could not create unique index \"{index}\"");
    let detail = error.detail().unwrap_or_default();
    let detail = detail.replace("already exists.", "is duplicated.");
    SqlError::new(SqlState::UNIQUE_VIOLATION, message)
        .with_detail(detail)
        .with_object(object)
}
