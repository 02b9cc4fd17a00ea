//! Order of the definitions and row changes of a transaction in a shared database.
//!
//! The chain repeats each definition from its text, so the rows that a definition has written stay out of
//! the command. The undo log tells them from the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::LeafIndex;
use pyralog_types::command::ErasedContent;

use super::temporary::is_temporary;
use super::{Savepoint, Undo, WriteSet};
use crate::catalog::Catalog;
use crate::shared::Definition;

/// Definition with the row changes between the previous one and it.
#[derive(Debug)]
pub(super) struct LoggedDefinition {
    rows: Vec<ChangedRow>,
    /// Catalogue under which these rows have changed.
    catalog: Catalog,
    definition: Definition,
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

/// Row changes, and the definition after them.
pub(crate) struct Segment<'a> {
    pub(crate) rows: &'a [ChangedRow],
    pub(crate) catalog: &'a Catalog,
    pub(crate) definition: Option<&'a Definition>,
}

impl WriteSet {
    /// Returns the number of definitions that the transaction sends to the chain.
    pub fn definition_count(&self) -> usize {
        self.definitions.len()
    }

    /// Returns the rows that have changed since the last definition, sorted by key.
    pub(crate) fn rows_since_definition(&self) -> Vec<ChangedRow> {
        let start = self.definitions.last().map_or(0, |last| last.end.0);
        let mut first_changes = BTreeMap::new();
        for undo in &self.undo_log[start..] {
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

    /// Logs the definition that has just run, with the rows and the catalogue before it.
    pub(crate) fn log_definition(
        &mut self,
        rows: Vec<ChangedRow>,
        catalog: Catalog,
        definition: Definition,
    ) {
        self.undo_log.push(Undo::Definition);
        let end = self.savepoint();
        self.definitions.push(Arc::new(LoggedDefinition {
            rows,
            catalog,
            definition,
            end,
        }));
    }

    /// Iterates over the logged definitions.
    pub(crate) fn segments(&self) -> impl Iterator<Item = Segment<'_>> {
        self.definitions.iter().map(|logged| Segment {
            rows: &logged.rows,
            catalog: &logged.catalog,
            definition: Some(&logged.definition),
        })
    }
}
