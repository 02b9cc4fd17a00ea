//! Snapshots as the SQL engine reads them.
//!
//! A read by key that needs the disk runs in `tokio::task::block_in_place`, so it panics on a
//! `current_thread` runtime.

use std::ops::ControlFlow;

use pyralog_kv::{MemoryRead, RowError, RowValue as _, ScanKind};
use pyralog_types::storage::{History, KeyRange, Storage, StorageError, StoredRow as SqlRow};
use tokio::task::block_in_place;

use crate::rows::{Current, IndexTarget, StoredRow, ValueBytes};
use crate::snapshot::{PartitionSnapshot, ScanRange};

impl Storage for PartitionSnapshot {
    fn get_row(&self, key: &[u8], visit: &mut dyn FnMut(SqlRow<'_>)) -> Result<(), StorageError> {
        self.read_current(key, |value| {
            visit(to_sql_row(StoredRow::read(value.0)?));
            Ok(())
        })
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], SqlRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        self.scan_as(ScanKind::Cached, range, visit)
    }

    fn scan_rows_bulk(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], SqlRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        self.scan_as(ScanKind::Bulk, range, visit)
    }

    fn scan_entries(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        // A point read uses Bloom filters; an iterator seeks in each memtable and level.
        if let Some(key) = range.single_key() {
            return self.get_entry(key, &mut |row| _ = visit(key, row));
        }
        let scanned = self.scan_current(ScanRange::of(range), ScanKind::Cached, |key, value| {
            Ok(visit(key, &IndexTarget::decode(key, value)?))
        });
        scanned.map_err(StorageError::new)
    }

    fn get_entry(&self, key: &[u8], visit: &mut dyn FnMut(&[u8])) -> Result<(), StorageError> {
        self.read_current(key, |value| {
            visit(&IndexTarget::decode(key, value.0)?);
            Ok(())
        })
    }

    fn history(&self) -> Option<&dyn History> {
        Some(self)
    }
}

impl PartitionSnapshot {
    /// Passes a current row or index entry to `take`, if it exists. Only a read from a file blocks.
    fn read_current(
        &self,
        key: &[u8],
        mut take: impl FnMut(ValueBytes<'_>) -> Result<(), RowError>,
    ) -> Result<(), StorageError> {
        let key = self.partition_key(key);
        let reader = self.reader();
        let read = reader.get_from_memory::<Current, _>(&key, &mut take);
        if read.map_err(StorageError::new)? == MemoryRead::NeedsFile {
            let read = block_in_place(|| reader.get::<Current, _>(&key, take));
            read.map_err(StorageError::new)?;
        }
        Ok(())
    }

    fn scan_as(
        &self,
        kind: ScanKind,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], SqlRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let scanned = self.scan_current(ScanRange::of(range), kind, |key, value| {
            Ok(visit(key, to_sql_row(StoredRow::read(value)?)))
        });
        scanned.map_err(StorageError::new)
    }
}

pub(crate) fn to_sql_row(row: StoredRow<'_>) -> SqlRow<'_> {
    SqlRow {
        signer: None,
        version: Some(row.version),
        columns: row.values,
    }
}
