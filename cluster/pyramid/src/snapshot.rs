//! Consistent reads of a partition, now and at earlier versions.
//!
//! A version *v* consists of the records below index *v*. The history contains each replaced
//! version of a row under the record that replaced it. So the row at version *v* is the first
//! one in the history that a record at or above *v* replaced, or else the current one.

use std::cmp::Ordering;
use std::ops::ControlFlow;
use std::sync::{Arc, Weak};

use pyralog_kv::{
    Cursor, KvSnapshot, ReadError, Reader, RowError, RowKey, RowValue, ScanKind, corrupt_row,
};
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{Operation, Schema};
use pyralog_types::command::{ErasedContent, ReadVersion};
use pyralog_types::storage::{Direction, KeyRange};

use crate::archive::ArchiveState;
use crate::erasure::ColumnEffect;
use crate::error::SnapshotError;
use crate::header::{PartitionHeader, PartitionId};
use crate::pyramid::Shared;
use crate::rows::{
    Current, Deleted, History, HistoryKey, IndexTarget, Log, LogKey, PartitionKey, Partitions,
    RowHead, StoredRow, ValueBytes,
};
use crate::schemas::Schemas;

/// Snapshot of a partition. Later commands do not change it. Clones are the same snapshot.
///
/// It keeps replaced data on the disk, so do not hold it for long.
#[derive(Clone)]
pub struct PartitionSnapshot {
    snapshot: Arc<KvSnapshot>,
    pub(crate) id: PartitionId,
    pub(crate) header: Arc<PartitionHeader>,
    last_leaf: Hash,
    schemas: Arc<Schemas>,
    pub(crate) archive: Arc<ArchiveState>,
    /// Source of the latest state, for versions that have left the archive since.
    pub(crate) shared: Weak<Shared>,
}

/// Key and encoded value of a row.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyedRow {
    key: Vec<u8>,
    value: Vec<u8>,
}

impl KeyedRow {
    pub(crate) fn read(key: &[u8], value: ValueBytes<'_>) -> Result<Self, RowError> {
        StoredRow::read(value.0)?;
        Ok(Self {
            key: key.to_vec(),
            value: value.0.to_vec(),
        })
    }

    /// Returns the key.
    pub fn key(&self) -> &[u8] {
        &self.key
    }

    /// Returns the row.
    pub fn row(&self) -> StoredRow<'_> {
        StoredRow::read(&self.value).expect("it was decoded when it was read")
    }
}

/// Record of the log with its content.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Index of the record.
    pub index: LeafIndex,
    /// Key and content; `None` if the content is no longer retained.
    pub row: Option<KeyedRow>,
}

/// Records of a row that an erasure concerns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ErasedRecords {
    /// Records that lose all their content.
    pub whole: Vec<LeafIndex>,
    /// Records that lose some columns.
    pub with_columns: Vec<LeafIndex>,
}

/// Range of keys to scan.
#[derive(Clone, Copy)]
pub(crate) struct ScanRange<'a> {
    start: &'a [u8],
    /// Key after the last one.
    end: &'a [u8],
    direction: Direction,
}

impl<'a> ScanRange<'a> {
    pub(crate) fn of(range: &'a KeyRange) -> Self {
        Self {
            start: range.start.as_slice(),
            end: range.end.as_slice(),
            direction: range.direction,
        }
    }

    fn forward(start: &'a [u8], end: &'a [u8]) -> Self {
        let direction = Direction::Forward;
        Self {
            start,
            end,
            direction,
        }
    }
}

/// Key with its row at an earlier version.
struct EarlierRow {
    key: Vec<u8>,
    /// `None` if there was no row.
    value: Option<Vec<u8>>,
}

impl EarlierRow {
    fn read(key: &[u8], value: ValueBytes<'_>, version: LeafCount) -> Result<Self, RowError> {
        StoredRow::read(value.0)?;
        let is_visible = is_visible(value.0, version)?;
        Ok(Self {
            key: key.to_vec(),
            value: is_visible.then(|| value.0.to_vec()),
        })
    }

    fn row(&self) -> Option<StoredRow<'_>> {
        let value = self.value.as_deref();
        value.map(|value| StoredRow::read(value).expect("it was decoded when it was read"))
    }
}

impl PartitionSnapshot {
    pub(crate) fn new(shared: &Arc<Shared>, id: PartitionId) -> Result<Self, SnapshotError> {
        let (snapshot, _) = shared.database.snapshot()?;
        let header = snapshot.reader().get::<Partitions, _>(&id, Ok)?;
        let header = header.ok_or(SnapshotError::UnknownPartition(id))?;
        let last_leaf = read_last_leaf(&snapshot.reader(), id, header.log.count())?;
        let schemas = shared
            .schemas(id)
            .ok_or(SnapshotError::UnknownPartition(id))?;
        Ok(Self {
            snapshot: Arc::new(snapshot),
            id,
            header: Arc::new(header),
            last_leaf,
            schemas,
            archive: Arc::clone(&shared.archive),
            shared: Arc::downgrade(shared),
        })
    }

    /// Returns the latest version.
    pub fn version(&self) -> LeafCount {
        self.header.log.count()
    }

    /// Returns the latest version, as a command names it.
    pub fn read_version(&self) -> ReadVersion {
        ReadVersion {
            version: self.version(),
            last_leaf: self.last_leaf,
        }
    }

    /// Returns the oldest version that can be read.
    pub fn oldest_version(&self) -> LeafCount {
        self.header.oldest
    }

    /// Returns the version after the last change of the catalog.
    pub fn catalog_version(&self) -> LeafCount {
        self.header.catalog
    }

    /// Returns the time of the last command.
    pub fn time(&self) -> TimestampMs {
        self.header.time
    }

    /// Returns the schema of a row; `None` if the row is not one of this snapshot.
    pub fn schema(&self, row: &KeyedRow) -> Option<&Schema> {
        let schema = self.schemas.get(&row.key, row.row().schema).ok()?;
        Some(&schema.schema)
    }

    pub(crate) fn schemas(&self) -> &Schemas {
        &self.schemas
    }

    pub(crate) fn reader(&self) -> Reader<'_> {
        self.snapshot.reader()
    }

    pub(crate) fn partition_key<'a>(&self, key: &'a [u8]) -> PartitionKey<'a> {
        PartitionKey {
            partition: self.id,
            key,
        }
    }

    /// Estimates the space that the current rows or index entries with a prefix take in files.
    pub fn estimate_file_bytes(&self, prefix: &[u8]) -> u64 {
        self.reader()
            .estimate_file_bytes::<Current>(&self.id.prefix_bounds(prefix))
    }

    /// Reads the latest version of a row.
    pub fn get(&self, key: &[u8]) -> Result<Option<KeyedRow>, ReadError> {
        let value = read_row::<Current>(&self.reader(), self.partition_key(key))?;
        let key = key.to_vec();
        Ok(value.map(|value| KeyedRow { key, value }))
    }

    /// Reads a row as it was at an earlier version.
    pub fn get_at(
        &self,
        key: &[u8],
        version: LeafCount,
    ) -> Result<Option<KeyedRow>, SnapshotError> {
        self.check_version(version)?;
        let reader = self.reader();
        let Some((at, entry)) = self.find_replaced(&reader, key, version)? else {
            let row = self.get(key)?;
            return Ok(row.filter(|row| is_visible(&row.value, version) == Ok(true)));
        };
        Ok(self.read_replaced_at(&at, entry, version)?)
    }

    /// Returns the row for an entry of the history.
    pub(crate) fn read_replaced(
        &self,
        at: &HistoryKey<'_>,
        entry: Vec<u8>,
    ) -> Result<KeyedRow, ReadError> {
        let value = self.resolve(at, entry)?;
        StoredRow::read(&value).map_err(|damage| corrupt_row::<History>(at, damage))?;
        let key = at.key.to_vec();
        Ok(KeyedRow { key, value })
    }

    /// Like [`Self::read_replaced`]; `None` if the row did not exist at a version.
    fn read_replaced_at(
        &self,
        at: &HistoryKey<'_>,
        entry: Vec<u8>,
        version: LeafCount,
    ) -> Result<Option<KeyedRow>, ReadError> {
        let is_visible = is_visible(&entry, version);
        let is_visible = is_visible.map_err(|damage| corrupt_row::<History>(at, damage))?;
        is_visible
            .then(|| self.read_replaced(at, entry))
            .transpose()
    }

    pub(crate) fn check_version(&self, asked: LeafCount) -> Result<(), SnapshotError> {
        let (oldest, latest) = (self.header.oldest, self.version());
        if asked < oldest {
            return Err(SnapshotError::Pruned { asked, oldest });
        }
        if asked > latest {
            return Err(SnapshotError::Future { asked, latest });
        }
        Ok(())
    }

    /// Returns the retained records of a row that lose columns in an erasure, and those that lose all
    /// their content, in any order.
    pub fn erased_records(
        &self,
        key: &[u8],
        erased: &ErasedContent,
    ) -> Result<ErasedRecords, ReadError> {
        let mut records = ErasedRecords::default();
        for (record, effect) in
            self.row_records(key, |row| self.erasure_effect(key, row, erased))?
        {
            match effect {
                ColumnEffect::None => {}
                ColumnEffect::Columns => records.with_columns.push(record),
                ColumnEffect::Row => records.whole.push(record),
            }
        }
        Ok(records)
    }

    fn erasure_effect(
        &self,
        key: &[u8],
        row: &RowHead,
        erased: &ErasedContent,
    ) -> Result<ColumnEffect, RowError> {
        Ok(match erased {
            ErasedContent::Nothing => ColumnEffect::None,
            ErasedContent::Columns(columns) => {
                let schema = self.schemas.get(key, row.schema)?;
                ColumnEffect::new(&schema.schema, row.operation, columns)
            }
            ErasedContent::All => ColumnEffect::Row,
        })
    }

    /// Returns the retained records of a row, in any order, each with a value.
    fn row_records<T>(
        &self,
        key: &[u8],
        take: impl Fn(&RowHead) -> Result<T, RowError>,
    ) -> Result<Vec<(LeafIndex, T)>, ReadError> {
        let reader = self.reader();
        let at = self.partition_key(key);
        let version = |value: ValueBytes<'_>| {
            let row = RowHead::read(value.0)?;
            Ok((row.version, take(&row)?))
        };
        let mut records = Vec::new();
        records.extend(reader.get::<Current, _>(&at, version)?);
        records.extend(reader.get::<Deleted, _>(&at, version)?);
        let start = HistoryKey {
            partition: self.id,
            key,
            replaced_by: LeafIndex::new(0),
        };
        let mut cursor = reader.scan::<History>(start.onward(), ScanKind::Cached);
        loop {
            let found = cursor.row::<History, _>(|found, value| {
                let is_same = (found.partition, found.key) == (self.id, key);
                Ok(is_same.then_some(version(value)?))
            })?;
            let Some(record) = found.flatten() else {
                return Ok(records);
            };
            records.push(record);
            cursor.next();
        }
    }

    /// Finds the entry of the first version of a row that a record at or above `version` replaced.
    fn find_replaced<'k>(
        &self,
        reader: &Reader<'_>,
        key: &'k [u8],
        version: LeafCount,
    ) -> Result<Option<(HistoryKey<'k>, Vec<u8>)>, ReadError> {
        let start = HistoryKey {
            partition: self.id,
            key,
            replaced_by: LeafIndex::new(version.get()),
        };
        let cursor = reader.scan::<History>(start.onward(), ScanKind::Cached);
        let found = cursor.row::<History, _>(|found, value| {
            let is_same = (found.partition, found.key) == (self.id, key);
            let at = HistoryKey {
                replaced_by: found.replaced_by,
                ..start
            };
            Ok(is_same.then(|| (at, value.0.to_vec())))
        })?;
        Ok(found.flatten())
    }

    /// Passes the rows from `start` up to `end`, exclusive, to `visit` in the order of their
    /// keys, until it breaks.
    pub fn scan(
        &self,
        start: &[u8],
        end: &[u8],
        kind: ScanKind,
        mut visit: impl FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        self.scan_current(ScanRange::forward(start, end), kind, |key, value| {
            Ok(visit(key, StoredRow::read(value)?))
        })
    }

    /// Passes the index entries from `start` up to `end`, exclusive, with the keys of their rows
    /// to `visit`, until it breaks.
    pub fn scan_index(
        &self,
        start: &[u8],
        end: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let range = ScanRange::forward(start, end);
        self.scan_current(range, ScanKind::Cached, |key, value| {
            Ok(visit(key, &IndexTarget::decode(key, value)?))
        })
    }

    /// Passes the rows and index entries in a range to `visit`, until it breaks.
    pub(crate) fn scan_current(
        &self,
        range: ScanRange<'_>,
        kind: ScanKind,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<ControlFlow<()>, RowError>,
    ) -> Result<(), ReadError> {
        let reader = self.reader();
        let bounds = self.id.bounds_between(range.start, range.end);
        let mut cursor = match range.direction {
            Direction::Forward => reader.scan::<Current>(bounds, kind),
            Direction::Backward => reader.scan_backward::<Current>(bounds, kind),
        };
        loop {
            let flow = cursor.row::<Current, _>(|found, value| visit(found.key, value.0))?;
            match flow {
                Some(ControlFlow::Continue(())) if range.direction == Direction::Backward => {
                    cursor.previous();
                }
                Some(ControlFlow::Continue(())) => cursor.next(),
                Some(ControlFlow::Break(())) | None => return Ok(()),
            }
        }
    }

    /// Like [`Self::scan`], for the rows as they were at an earlier version.
    pub fn scan_at(
        &self,
        start: &[u8],
        end: &[u8],
        version: LeafCount,
        mut visit: impl FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), SnapshotError> {
        let range = ScanRange::forward(start, end);
        self.scan_earlier(range, version, |key, row| match row {
            Some(row) => visit(key, row),
            None => ControlFlow::Continue(()),
        })
    }

    /// Passes the keys in a range to `visit`, each with its row at an earlier version, until it
    /// breaks. Keys that had no row then are passed too, so that `visit` can count the work.
    pub(crate) fn scan_earlier(
        &self,
        range: ScanRange<'_>,
        version: LeafCount,
        mut visit: impl FnMut(&[u8], Option<StoredRow<'_>>) -> ControlFlow<()>,
    ) -> Result<(), SnapshotError> {
        self.check_version(version)?;
        let reader = self.reader();
        let bounds = self.id.bounds_between(range.start, range.end);
        let kind = ScanKind::Cached;
        let (mut current, mut history) = match range.direction {
            Direction::Forward => (
                reader.scan::<Current>(bounds, kind),
                reader.scan::<History>(self.id.history_bounds(range.start, range.end), kind),
            ),
            Direction::Backward => (
                reader.scan_backward::<Current>(bounds.clone(), kind),
                reader.scan_backward::<History>(bounds, kind),
            ),
        };
        let current_entry = |cursor: &Cursor<'_>| {
            cursor.row::<Current, _>(|found, value| EarlierRow::read(found.key, value, version))
        };
        let mut now = current_entry(&current)?;
        let mut replaced = self.replaced_entry(&mut history, range, version)?;
        loop {
            let order = match (&now, &replaced) {
                (None, None) => return Ok(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(now), Some(replaced)) if range.direction == Direction::Forward => {
                    now.key.cmp(&replaced.key)
                }
                (Some(now), Some(replaced)) => replaced.key.cmp(&now.key),
            };
            let mut entry = None;
            if order.is_le() {
                match range.direction {
                    Direction::Forward => current.next(),
                    Direction::Backward => current.previous(),
                }
                let next = current_entry(&current)?;
                entry = std::mem::replace(&mut now, next);
            }
            // If the row was replaced since, the current version of it does not count.
            if order.is_ge() {
                let next = self.replaced_entry(&mut history, range, version)?;
                entry = std::mem::replace(&mut replaced, next);
            }
            if let Some(entry) = entry
                && visit(&entry.key, entry.row()).is_break()
            {
                return Ok(());
            }
        }
    }

    /// Returns the next row that a record at or above `version` replaced, as it was then, and moves
    /// the cursor behind all versions of this row.
    fn replaced_entry(
        &self,
        cursor: &mut Cursor<'_>,
        range: ScanRange<'_>,
        version: LeafCount,
    ) -> Result<Option<EarlierRow>, ReadError> {
        let is_forward = range.direction == Direction::Forward;
        loop {
            let found = cursor.row::<History, _>(|found, _| {
                let is_ours = found.partition == self.id;
                Ok(is_ours.then(|| (found.key.to_vec(), found.replaced_by.get())))
            })?;
            let Some((key, replaced_by)) = found.flatten() else {
                return Ok(None);
            };
            let at = |replaced_by| {
                encode(&HistoryKey {
                    partition: self.id,
                    key: &key,
                    replaced_by: LeafIndex::new(replaced_by),
                })
            };
            let leave_row = |cursor: &mut Cursor<'_>| {
                if is_forward {
                    cursor.seek(&at(u64::MAX));
                } else {
                    cursor.seek_before(&at(0));
                }
            };
            let is_beyond = if is_forward {
                key.as_slice() >= range.end
            } else {
                key.as_slice() < range.start
            };
            if is_beyond {
                return Ok(None);
            }
            // A scan that resumes begins between the versions of the last row.
            if key.as_slice() < range.start {
                leave_row(cursor);
                continue;
            }
            if replaced_by < version.get() {
                if is_forward {
                    cursor.seek(&at(version.get()));
                } else {
                    leave_row(cursor);
                }
                continue;
            }
            if !is_forward {
                cursor.seek(&at(version.get()));
            }
            let entry = cursor
                .row::<History, _>(|found, value| Ok((found.replaced_by, value.0.to_vec())))?;
            leave_row(cursor);
            let Some((replaced_by, entry)) = entry else {
                return Ok(None);
            };
            let found = HistoryKey {
                partition: self.id,
                key: &key,
                replaced_by,
            };
            let value = self
                .read_replaced_at(&found, entry, version)?
                .map(|row| row.value);
            return Ok(Some(EarlierRow { key, value }));
        }
    }

    /// Returns the records from an index on, at most `limit`: the change stream. The index after
    /// the last one is the cursor for the next call.
    pub fn changes(&self, from: LeafIndex, limit: usize) -> Result<Vec<Change>, ReadError> {
        let reader = self.reader();
        let start = LogKey {
            partition: self.id,
            index: from,
        };
        let mut cursor = reader.scan::<Log>(start.onward(), ScanKind::Cached);
        let mut changes = Vec::new();
        while changes.len() < limit {
            let found = cursor.row::<Log, _>(|found, entry| {
                let is_ours = found.partition == self.id;
                Ok(is_ours.then(|| (found.index, entry.key.map(<[u8]>::to_vec))))
            })?;
            let Some((index, key)) = found.flatten() else {
                break;
            };
            let row = match key {
                Some(key) => Some(self.find_content(&reader, index, key)?),
                None => None,
            };
            changes.push(Change { index, row });
            cursor.next();
        }
        Ok(changes)
    }

    /// Returns the content of a record.
    pub(crate) fn find_content(
        &self,
        reader: &Reader<'_>,
        index: LeafIndex,
        key: Vec<u8>,
    ) -> Result<KeyedRow, ReadError> {
        match self.find_entry(reader, index, &key)? {
            (Some(at), entry) => self.read_replaced(&at, entry),
            (None, value) => Ok(KeyedRow { key, value }),
        }
    }

    /// Finds the entry of a record: among the current rows, the deleted ones, or, with its key, in the
    /// history. It has a valid head.
    pub(crate) fn find_entry<'k>(
        &self,
        reader: &Reader<'_>,
        index: LeafIndex,
        key: &'k [u8],
    ) -> Result<(Option<HistoryKey<'k>>, Vec<u8>), ReadError> {
        let at = self.partition_key(key);
        let is_it = |value: &Vec<u8>| RowHead::read(value).is_ok_and(|row| row.version == index);
        if let Some(value) = read_row::<Current>(reader, at)?.filter(is_it) {
            return Ok((None, value));
        }
        if let Some(value) = read_row::<Deleted>(reader, at)?.filter(is_it) {
            return Ok((None, value));
        }
        let replaced = self.find_replaced(reader, key, LeafCount::new(index.get() + 1))?;
        if let Some((at, entry)) = replaced.filter(|(_, entry)| is_it(entry)) {
            return Ok((Some(at), entry));
        }
        let key = LogKey {
            partition: self.id,
            index,
        };
        Err(corrupt_row::<Log>(&key, RowError::Missing))
    }
}

/// Reads the last leaf of a record log; zero if the log is empty.
fn read_last_leaf(
    reader: &Reader<'_>,
    partition: PartitionId,
    count: LeafCount,
) -> Result<Hash, ReadError> {
    let Some(last) = count.get().checked_sub(1) else {
        return Ok(Hash::ZERO);
    };
    let key = LogKey {
        partition,
        index: LeafIndex::new(last),
    };
    reader.get_required::<Log, _>(&key, |entry| Ok(entry.leaf))
}

fn is_visible(stored: &[u8], version: LeafCount) -> Result<bool, RowError> {
    let row = RowHead::read(stored)?;
    Ok(row.version.get() < version.get() && row.operation != Operation::Delete)
}

pub(crate) fn encode<'a>(key: &impl RowKey<'a>) -> Vec<u8> {
    let mut encoded = Vec::with_capacity(64);
    key.write(&mut encoded);
    encoded
}

/// Reads a stored row and checks that it can be decoded.
fn read_row<R>(reader: &Reader<'_>, key: PartitionKey<'_>) -> Result<Option<Vec<u8>>, ReadError>
where
    R: for<'a> pyralog_kv::Rows<Key<'a> = PartitionKey<'a>, Value<'a> = ValueBytes<'a>>,
{
    reader.get::<R, _>(&key, |value| {
        StoredRow::read(value.0)?;
        Ok(value.0.to_vec())
    })
}
