//! Temporary objects of a session.
//!
//! The session keeps its write set from transaction to transaction. What belongs to temporary objects
//! stays in it, so nobody else sees them, and nothing of them reaches the disk. Their ids come after all
//! others, and so do the keys of their definitions, rows and index entries.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

pub(crate) use pyralog_parser::ast::OnCommit;

use super::{ConstraintModes, EntryChange, RowChange, Savepoint, Undo, WriteSet, undo_bytes};
use crate::catalog::ObjectId;

/// Id of the first temporary object, after that of the schema.
pub(super) const FIRST_OBJECT: ObjectId = ObjectId::new(ObjectId::TEMPORARY_SCHEMA.get() + 1);

/// First key of a temporary object.
const FIRST_KEY: [u8; 4] = ObjectId::FIRST_TEMPORARY.get().to_be_bytes();

/// Reports whether a key belongs to a temporary object.
pub(super) fn is_temporary(key: &[u8]) -> bool {
    key >= &FIRST_KEY[..]
}

/// Returns the part of a map that does not belong to temporary objects.
pub(super) fn permanent<T>(map: &BTreeMap<Arc<[u8]>, T>) -> impl Iterator<Item = (&Arc<[u8]>, &T)> {
    map.range::<[u8], _>((Bound::Unbounded, Bound::Excluded(&FIRST_KEY[..])))
}

/// Returns the keys of a table.
fn keys_of<T>(map: &BTreeMap<Arc<[u8]>, T>, table: ObjectId) -> Vec<Arc<[u8]>> {
    let prefix = table.get().to_be_bytes();
    let from = (Bound::Included(&prefix[..]), Bound::Unbounded);
    let keys = map.range::<[u8], _>(from).map(|(key, _)| key);
    keys.take_while(|key| key.starts_with(&prefix))
        .cloned()
        .collect()
}

impl WriteSet {
    /// Reports whether the session has or had temporary objects. It never gives an id twice.
    pub fn has_temporary(&self) -> bool {
        self.next_temporary_id > FIRST_OBJECT
    }

    /// Returns the id for the next temporary object.
    pub(crate) fn next_temporary_id(&self) -> ObjectId {
        self.next_temporary_id
    }

    pub(crate) fn set_next_temporary_id(&mut self, next: ObjectId) {
        self.next_temporary_id = next;
    }

    /// Sets what the commit does with a temporary table.
    pub(crate) fn set_on_commit(&mut self, table: ObjectId, action: OnCommit) {
        let previous = self.on_commit.insert(table, action);
        self.undo_log.push(Undo::OnCommit(table, previous));
    }

    /// Prepares the write set for the next transaction of the session: only temporary objects remain.
    /// If the transaction was rolled back, they are as before.
    pub fn end_transaction(&mut self, is_committed: bool) {
        if !is_committed {
            self.rollback_to(Savepoint::START);
        }
        let rows = permanent(&self.rows).map(|(key, _)| Arc::clone(key));
        let entries = permanent(&self.entries).map(|(key, _)| Arc::clone(key));
        self.remove(rows.collect(), entries.collect());
        for undo in std::mem::take(&mut self.undo_log) {
            match undo {
                Undo::Row(key, previous) => {
                    self.bytes -= undo_bytes(previous.as_deref().map(RowChange::bytes));
                    if self.rows.get(&key).is_some_and(|row| row.is_deletion) {
                        self.replace_row(&key, None);
                    }
                }
                Undo::Entry(key, previous) => {
                    self.bytes -= undo_bytes(previous.as_deref().map(EntryChange::bytes));
                    if self
                        .entries
                        .get(&key)
                        .is_some_and(|entry| entry.rows.is_empty())
                    {
                        self.replace_entry(&key, None);
                    }
                }
                _ => {}
            }
        }
        if is_committed {
            self.apply_on_commit();
        }
        self.schemas.clear();
        self.definitions.clear();
        self.deferred.clear();
        self.constraint_modes = ConstraintModes::default();
        self.catalog = None;
        self.locks.clear();
        self.table_locks.clear();
        if let Some(share) = &mut self.share {
            // It only returns memory.
            let _ = share.resize(self.bytes);
        }
    }

    /// Returns the `ON COMMIT` action of a temporary table.
    pub(crate) fn on_commit(&self, table: ObjectId) -> Option<OnCommit> {
        self.on_commit.get(&table).copied()
    }

    /// Returns the temporary tables that the commit drops.
    pub(crate) fn tables_to_drop(&self) -> Vec<ObjectId> {
        let tables = self.on_commit.iter();
        let dropped = tables.filter(|(_, action)| **action == OnCommit::Drop);
        dropped.map(|(table, _)| *table).collect()
    }

    fn apply_on_commit(&mut self) {
        for (table, action) in self.on_commit.clone() {
            self.remove(keys_of(&self.rows, table), keys_of(&self.entries, table));
            if action == OnCommit::Drop {
                self.on_commit.remove(&table);
            }
        }
    }

    /// Removes rows and index entries for good.
    fn remove(&mut self, rows: Vec<Arc<[u8]>>, entries: Vec<Arc<[u8]>>) {
        for key in rows {
            self.replace_row(&key, None);
        }
        for key in entries {
            self.replace_entry(&key, None);
        }
    }
}
