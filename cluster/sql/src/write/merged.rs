//! Uncommitted changes over a snapshot.

use std::cmp::Ordering;
use std::ops::ControlFlow;

use pyralog_types::command::KEY_PREFIX_BYTES;
use pyralog_types::storage::{Direction, History, KeyRange, Storage, StorageError, StoredRow};

use super::write_set::{Changes, EntryChange, RowChange, WriteSet};

/// Storage in which a transaction sees its own changes.
#[derive(Clone, Copy)]
pub struct MergedStorage<'a> {
    writes: &'a WriteSet,
    base: &'a dyn Storage,
}

impl<'a> MergedStorage<'a> {
    pub(super) fn new(writes: &'a WriteSet, base: &'a dyn Storage) -> Self {
        Self { writes, base }
    }
}

/// Changes of a range in the order of the scan, next to what the snapshot has.
struct Overlay<'a, T> {
    changes: std::iter::Peekable<Changes<'a, T>>,
    direction: Direction,
}

impl<'a, T> Overlay<'a, T> {
    /// Returns the next change whose key does not come after `key`.
    fn next_until(&mut self, key: &[u8]) -> Option<(&'a [u8], &'a T)> {
        let direction = self.direction;
        self.changes.next_if(|(own, _)| {
            let order = match direction {
                Direction::Forward => (*own).cmp(key),
                Direction::Backward => key.cmp(own),
            };
            order != Ordering::Greater
        })
    }
}

/// Passes a changed row to `visit`, unless it is deleted.
fn visit_row(
    key: &[u8],
    change: &RowChange,
    visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
) -> ControlFlow<()> {
    if change.is_deletion {
        return ControlFlow::Continue(());
    }
    let (version, columns) = (None, &*change.values);
    visit(
        key,
        StoredRow {
            version,
            signer: None,
            columns,
        },
    )
}

/// Function that gets an entry and the key of its row.
type VisitEntry<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

/// Passes the rows of a changed entry to `visit`. Until a deferred constraint is checked, a unique
/// entry may lead to several rows. Further ones get longer keys, so that a scan can resume between
/// them.
fn visit_entry(key: &[u8], change: &EntryChange, visit: VisitEntry<'_>) -> ControlFlow<()> {
    for (index, row) in change.rows.iter().enumerate() {
        if index == 0 {
            visit(key, row)?;
        } else {
            visit(&[key, &row[KEY_PREFIX_BYTES..]].concat(), row)?;
        }
    }
    ControlFlow::Continue(())
}

impl Storage for MergedStorage<'_> {
    fn get_row(
        &self,
        key: &[u8],
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        let Some(change) = self.writes.row_change(key) else {
            return self.base.get_row(key, visit);
        };
        let _ = visit_row(key, change, &mut |_, row| {
            visit(row);
            ControlFlow::Continue(())
        });
        Ok(())
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let mut own = Overlay {
            changes: self.writes.row_changes(range).peekable(),
            direction: range.direction,
        };
        let mut flow = ControlFlow::Continue(());
        self.base.scan_rows(range, &mut |key, stored| {
            while let Some((own_key, change)) = own.next_until(key) {
                flow = visit_row(own_key, change, visit);
                if flow.is_break() || own_key == key {
                    return flow;
                }
            }
            flow = visit(key, stored);
            flow
        })?;
        if flow.is_continue() {
            let _ = own
                .changes
                .try_for_each(|(key, change)| visit_row(key, change, visit));
        }
        Ok(())
    }

    fn scan_entries(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let mut own = Overlay {
            changes: self.writes.entry_changes(range).peekable(),
            direction: range.direction,
        };
        let mut flow = ControlFlow::Continue(());
        self.base.scan_entries(range, &mut |key, row| {
            while let Some((own_key, change)) = own.next_until(key) {
                flow = visit_entry(own_key, change, visit);
                if flow.is_break() || own_key == key {
                    return flow;
                }
            }
            flow = visit(key, row);
            flow
        })?;
        if flow.is_continue() {
            let _ = own
                .changes
                .try_for_each(|(key, change)| visit_entry(key, change, visit));
        }
        Ok(())
    }

    fn get_entry(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), StorageError> {
        let Some(change) = self.writes.entry_change(key) else {
            return self.base.get_entry(key, visit);
        };
        if let Some(row) = change.rows.first() {
            visit(row);
        }
        Ok(())
    }

    fn history(&self) -> Option<&dyn History> {
        self.base.history()
    }
}
