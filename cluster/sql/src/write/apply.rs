//! Row changes from a sender that is not trusted.
//!
//! The sender names only keys and new values. The writer derives the index entries, and checks types and
//! constraints. It runs no referential actions: the sender has run them, so the changes are among its own.

use std::sync::Arc;

use pyralog_types::storage::StoredRow;
use pyralog_types::{Datum, SqlError, SqlState};

use super::check::CheckKind;
use super::row::{decode_row, encode_row};
use super::rules::TableRules;
use super::writer::Writer;
use crate::catalog::{Privileges, ReferentialAction, RowKey, Table, row_key};
use crate::shared::RowWrite;

impl Writer<'_> {
    /// Applies changes of distinct rows at once, each with the rules of its table. `authorize` checks the
    /// privilege that a change needs. No constraint may be deferred.
    pub(crate) fn apply_rows(
        &mut self,
        writes: &[(Arc<TableRules>, &RowWrite)],
        authorize: &dyn Fn(&Table, Privileges) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        // The old rows go first, because a unique value may move to another row.
        let mut old_rows = Vec::with_capacity(writes.len());
        for (rules, write) in writes {
            let old = self.find_row(rules, &write.key.as_slice().into())?;
            let needed = match (&old, &write.values) {
                (None, Some(_)) => Privileges::INSERT,
                (Some(_), Some(_)) => Privileges::UPDATE,
                (_, None) => Privileges::DELETE,
            };
            authorize(&rules.table, needed)?;
            if let Some(old) = &old {
                self.remove_row(rules, old)?;
            }
            old_rows.push(old.map(|old| old.values));
        }
        for ((rules, write), old) in writes.iter().zip(old_rows) {
            let key: Arc<[u8]> = write.key.as_slice().into();
            let new = write
                .values
                .as_ref()
                .map(|values| self.check_row(rules, &key, values));
            let new = new.transpose()?;
            if let Some(new) = &new {
                self.restore_row(rules, &key, new)?;
                self.check_references(rules, &key, old.as_deref(), new)?;
            }
            if let Some(old) = &old {
                self.check_referrers(rules, old, new.as_deref())?;
            }
        }
        for check in &mut self.checks {
            if let CheckKind::Children { action, .. } = &mut check.kind {
                *action = ReferentialAction::NoAction;
            }
        }
        self.run_checks()
    }

    /// Decodes a row, and checks that a statement could have written exactly these bytes under this key.
    fn check_row(
        &self,
        rules: &TableRules,
        key: &[u8],
        values: &[u8],
    ) -> Result<Vec<Datum>, SqlError> {
        let table = &rules.table;
        let stored = StoredRow {
            version: None,
            signer: None,
            columns: values,
        };
        let columns = decode_row(table, stored)?.into_iter().zip(&table.columns);
        let fitted = columns.map(|(value, column)| column.column_type.fit(value));
        let mut row = fitted.collect::<Result<Vec<_>, _>>()?;
        self.complete_row(rules, &mut row)?;
        let derived = row_key(table, &row, Some(0));
        let has_key = match table.key {
            RowKey::Columns(_) => derived == key,
            RowKey::Hidden => {
                derived.len() == key.len()
                    && key.starts_with(&derived[..derived.len() - size_of::<i64>()])
            }
        };
        if !has_key || encode_row(&row) != values {
            let message = format!(
                "a row does not match its key, or the columns of table \"{}\"",
                table.name
            );
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        Ok(row)
    }
}
