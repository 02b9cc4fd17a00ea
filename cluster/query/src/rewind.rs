//! Earlier version of a snapshot, for a worker that has applied more commits than its coordinator has read.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_primitives::LeafCount;
use pyralog_types::command::TableId;
use pyralog_types::storage::{History, KeyRange, Storage, StorageError, StoredRow};

use crate::cache::table_of;
use crate::error::Failure;
use crate::scan::Rows;

/// Maximum number of changes since the version. Too low: a busy database runs its queries on one member. Too high:
/// their keys take much memory.
const CHANGE_COUNT_MAX: u64 = 50_000;

struct EarlierRows {
    latest: Rows,
    version: LeafCount,
    /// Keys of the rows that have changed since.
    changed: BTreeSet<Vec<u8>>,
}

/// Returns the rows at a version of their history. Fails if they are not exactly those that a snapshot of this
/// version has.
pub(crate) fn rewind(
    latest: &Rows,
    history: &dyn History,
    version: LeafCount,
) -> Result<Rows, Failure> {
    let change_count = history
        .retained_versions()
        .latest
        .get()
        .checked_sub(version.get());
    match change_count {
        Some(0) => return Ok(Arc::clone(latest)),
        Some(..=CHANGE_COUNT_MAX) => {}
        _ => return Err(Failure::Unsupported),
    }
    let mut changed = BTreeSet::new();
    let is_complete = history.visit_changes(version, &mut |key| {
        changed.insert(key.to_vec());
    });
    // An erasure also changes earlier versions.
    let erasures = [TableId::ERASURES.get(), TableId::ERASED_COLUMNS.get()];
    let mut tables = changed.iter().filter_map(|key| table_of(key));
    if !matches!(is_complete, Ok(true)) || tables.any(|table| erasures.contains(&table.get())) {
        return Err(Failure::Unsupported);
    }
    Ok(Arc::new(EarlierRows {
        latest: Arc::clone(latest),
        version,
        changed,
    }))
}

impl EarlierRows {
    fn has_changed(&self, range: &KeyRange) -> bool {
        let mut later = self.changed.range::<Vec<u8>, _>(&range.start..);
        later.next().is_some_and(|key| *key < range.end)
    }

    fn full_history(&self) -> &dyn History {
        self.latest.history().expect("`rewind` was called with it")
    }
}

impl Storage for EarlierRows {
    fn get_row(
        &self,
        key: &[u8],
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        self.full_history().get_row_at(key, self.version, visit)
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        if !self.has_changed(range) {
            return self.latest.scan_rows(range, visit);
        }
        self.full_history()
            .scan_rows_at(range, self.version, &mut |key, row| {
                row.map_or(ControlFlow::Continue(()), |row| visit(key, row))
            })
    }

    fn scan_rows_bulk(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        if self.has_changed(range) {
            self.scan_rows(range, visit)
        } else {
            self.latest.scan_rows_bulk(range, visit)
        }
    }

    fn scan_entries(
        &self,
        _: &KeyRange,
        _: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        Err(StorageError::new("indexes have no earlier versions"))
    }
}
