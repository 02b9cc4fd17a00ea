//! Order of the definitions and row changes of a transaction in a shared database.
//!
//! The rows that a definition has written belong to its step of the command. The undo log tells them from the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::LeafIndex;
use pyralog_tables::form::Change;
use pyralog_tables::table_of;
use pyralog_types::command::ErasedContent;

use super::temporary::is_temporary;
use super::{Savepoint, Undo, WriteSet};
use crate::catalog::Catalog;

/// Definition with the row changes between the previous one and it.
#[derive(Debug)]
pub(crate) struct LoggedDefinition {
    pub(crate) earlier_rows: Vec<ChangedRow>,
    /// Catalogue under which these rows have changed.
    pub(crate) earlier_catalog: Catalog,
    pub(crate) changes: Vec<Change>,
    /// Rows of the tables that the definition has filled or rewritten.
    pub(crate) rows: Vec<ChangedRow>,
    end: Savepoint,
}

/// Change of a row between two definitions.
#[derive(Clone, Debug)]
pub(crate) struct ChangedRow {
    pub(crate) key: Arc<[u8]>,
    /// Version before the transaction.
    pub(crate) expected: Option<LeafIndex>,
    /// Values before the change, if the transaction had written them; empty if it had deleted the row.
    pub(crate) before: Option<Arc<[u8]>>,
    /// New values; `None` for a deletion.
    pub(crate) after: Option<Arc<[u8]>>,
    /// Whether the row was deleted in between, so that none of its values remain.
    pub(crate) was_deleted: bool,
    pub(crate) has_erasure: bool,
}

impl WriteSet {
    /// Returns the number of definitions that the transaction sends to the chain.
    pub fn definition_count(&self) -> usize {
        self.definitions.len()
    }

    /// Returns the rows that have changed since the last definition, sorted by key.
    pub(crate) fn rows_since_definition(&self) -> Vec<ChangedRow> {
        self.rows_since(
            self.definitions
                .last()
                .map_or(Savepoint::START, |last| last.end),
        )
    }

    fn rows_since(&self, start: Savepoint) -> Vec<ChangedRow> {
        let mut first_changes = BTreeMap::new();
        for undo in &self.undo_log[start.0..] {
            if let Undo::Row(key, previous) = undo
                && !is_temporary(key)
            {
                let (_, was_deleted) = first_changes.entry(key).or_insert((previous, false));
                *was_deleted |= previous.as_ref().is_some_and(|row| row.is_deletion);
            }
        }
        let rows = first_changes
            .into_iter()
            .map(|(key, (previous, was_deleted))| {
                let change = &self.rows[key];
                ChangedRow {
                    key: Arc::clone(key),
                    expected: change.expected,
                    before: previous.as_ref().map(|row| {
                        if row.is_deletion {
                            Arc::default()
                        } else {
                            Arc::clone(&row.values)
                        }
                    }),
                    after: (!change.is_deletion).then(|| Arc::clone(&change.values)),
                    was_deleted,
                    has_erasure: change.erased != ErasedContent::Nothing,
                }
            });
        rows.collect()
    }

    /// Reports whether a row that others can see has changed since a savepoint.
    pub(crate) fn has_changed_since(&self, savepoint: Savepoint) -> bool {
        let mut undos = self.undo_log[savepoint.0..].iter();
        undos.any(|undo| matches!(undo, Undo::Row(key, _) if !is_temporary(key)))
    }

    /// Logs the definition that has run since a savepoint, with the rows and the catalogue before it.
    pub(crate) fn log_definition(
        &mut self,
        earlier_rows: Vec<ChangedRow>,
        earlier_catalog: Catalog,
        changes: Vec<Change>,
        start: Savepoint,
        catalog: Catalog,
    ) {
        let mut rows = self.rows_since(start);
        rows.retain(|row| table_of(&row.key).is_some_and(|table| catalog.table(table).is_some()));
        self.catalog = Some(Arc::new(catalog));
        self.undo_log.push(Undo::Definition);
        let end = self.savepoint();
        self.definitions.push(Arc::new(LoggedDefinition {
            earlier_rows,
            earlier_catalog,
            changes,
            rows,
            end,
        }));
    }

    /// Returns the logged definitions.
    pub(crate) fn definitions(&self) -> &[Arc<LoggedDefinition>] {
        &self.definitions
    }
}
