//! Earlier versions as the SQL engine reads them.
//!
//! The records of a transaction are adjacent and have its number, and the times of records never
//! decrease. So the ends of transactions, and the version of a time, are found by binary search.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use pyralog_kv::{Cursor, ReadError, ScanKind, corrupt_row};
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_records::TransactionNumber;
use pyralog_types::command::WRITE_COUNT_MAX;
use pyralog_types::storage::{
    History as SqlHistory, KeyRange, RetainedVersions, RowVersion, StorageError,
    StoredRow as SqlRow,
};

use crate::error::SnapshotError;
use crate::rows::{Current, Deleted, History, HistoryKey, Log, LogKey, RowHead, StoredRow};
use crate::snapshot::{KeyedRow, PartitionSnapshot, ScanRange, encode};
use crate::storage::to_sql_row;

/// Number of transactions whose ends a scan remembers. Too low: it searches the end of a large
/// transaction for each of its rows. Too high: a scan takes much memory.
const KNOWN_ENDS_MAX: usize = 1_024;

/// Versions after transactions.
type TransactionEnds = BTreeMap<TransactionNumber, LeafCount>;

impl PartitionSnapshot {
    /// Returns the latest version up to `version` that contains no transaction in part.
    pub fn complete_version(&self, version: LeafCount) -> Result<LeafCount, SnapshotError> {
        self.check_version(version)?;
        let ends_transaction = |index: u64| {
            let record = self.record_head(LeafIndex::new(index))?;
            Ok::<_, ReadError>(record.is_none_or(|record| record.ends_transaction))
        };
        let (oldest, asked) = (self.oldest_version(), version.get());
        if version == self.version() || asked == 0 || ends_transaction(asked - 1)? {
            return Ok(version);
        }
        let Some(cut) = self.record_head(LeafIndex::new(asked))? else {
            return Ok(version);
        };
        let transaction = cut.transaction;
        let first = self.search(oldest.get()..asked, |row| row.transaction == transaction)?;
        if first == oldest.get() && first > 0 && !ends_transaction(first - 1)? {
            let asked = version;
            return Err(SnapshotError::Pruned { asked, oldest });
        }
        Ok(LeafCount::new(first))
    }

    /// Reads a record; `None` if its content is no longer retained.
    pub fn record(&self, index: LeafIndex) -> Result<Option<KeyedRow>, ReadError> {
        let key = self.record_key(index)?;
        key.map(|key| self.find_content(&self.reader(), index, key))
            .transpose()
    }

    /// Like [`Self::record`], but reads only the head, which is never in the archive.
    fn record_head(&self, index: LeafIndex) -> Result<Option<RowHead>, ReadError> {
        let Some(key) = self.record_key(index)? else {
            return Ok(None);
        };
        let (_, entry) = self.find_entry(&self.reader(), index, &key)?;
        Ok(Some(
            RowHead::read(&entry).expect("it was decoded when it was found"),
        ))
    }

    /// Reads the key of the row that a record has changed; `None` if it is no longer retained.
    pub fn record_key(&self, index: LeafIndex) -> Result<Option<Vec<u8>>, ReadError> {
        let key = LogKey {
            partition: self.id,
            index,
        };
        let reader = self.reader();
        reader.get_required::<Log, _>(&key, |entry| Ok(entry.key.map(<[u8]>::to_vec)))
    }

    /// Returns the first retained record in a range for which a condition holds, or the end of the
    /// range. The condition must hold for all records after it too.
    fn search(
        &self,
        mut range: Range<u64>,
        condition: impl Fn(&RowHead) -> bool,
    ) -> Result<u64, ReadError> {
        while range.start < range.end {
            let middle = range.start + (range.end - range.start) / 2;
            let mut probe = middle;
            // Erased records say nothing: the next one decides.
            let is_met = loop {
                if probe == range.end {
                    break true;
                }
                if let Some(record) = self.record_head(LeafIndex::new(probe))? {
                    break condition(&record);
                }
                probe += 1;
            };
            if is_met {
                range.end = middle;
            } else {
                range.start = probe + 1;
            }
        }
        Ok(range.start)
    }

    /// Returns the version after the transaction that wrote a row; the oldest version if that is no
    /// longer retained.
    fn version_after(
        &self,
        row: &StoredRow<'_>,
        ends: &mut TransactionEnds,
    ) -> Result<LeafCount, ReadError> {
        let next = row.version.get() + 1;
        if next <= self.oldest_version().get() {
            return Ok(self.oldest_version());
        }
        if row.ends_transaction {
            return Ok(LeafCount::new(next));
        }
        if let Some(end) = ends.get(&row.transaction) {
            return Ok(*end);
        }
        let last = next.saturating_add(WRITE_COUNT_MAX as u64);
        let rest = next..last.min(self.version().get());
        let end = self.search(rest, |other| other.transaction != row.transaction)?;
        if ends.len() == KNOWN_ENDS_MAX {
            ends.clear();
        }
        ends.insert(row.transaction, LeafCount::new(end));
        Ok(LeafCount::new(end))
    }

    /// Returns the next replaced version that is retained.
    fn history_entry(
        &self,
        cursor: &mut Cursor<'_>,
        range: &KeyRange,
    ) -> Result<Option<KeyedRow>, ReadError> {
        let oldest = self.oldest_version().get();
        loop {
            let entry = cursor.row::<History, _>(|found, value| {
                if found.partition != self.id || found.key >= range.end.as_slice() {
                    return Ok(None);
                }
                let is_retained =
                    found.replaced_by.get() >= oldest && found.key >= range.start.as_slice();
                let entry = || (found.key.to_vec(), found.replaced_by, value.0.to_vec());
                Ok(Some(is_retained.then(entry)))
            })?;
            match entry.flatten() {
                None => return Ok(None),
                Some(None) => cursor.next(),
                Some(Some((key, replaced_by, entry))) => {
                    let at = HistoryKey {
                        partition: self.id,
                        key: &key,
                        replaced_by,
                    };
                    return self.read_replaced(&at, entry).map(Some);
                }
            }
        }
    }

    fn scan_row_versions(
        &self,
        range: &KeyRange,
        after: Option<LeafIndex>,
        visit: &mut dyn FnMut(&[u8], RowVersion<'_>) -> ControlFlow<()>,
    ) -> Result<(), ReadError> {
        let reader = self.reader();
        let start = range.start.as_slice();
        let bounds = self.id.bounds_between(start, &range.end);
        let mut versions = self.id.history_bounds(start, &range.end);
        if let Some(after) = after {
            versions = versions.starting_at(encode(&HistoryKey {
                partition: self.id,
                key: start,
                replaced_by: LeafIndex::new(after.get() + 1),
            }));
        }
        let mut history = reader.scan::<History>(versions, ScanKind::Cached);
        let mut current = reader.scan::<Current>(bounds.clone(), ScanKind::Cached);
        let mut deleted = reader.scan::<Deleted>(bounds, ScanKind::Cached);
        let mut replaced = self.history_entry(&mut history, range)?;
        // A row is either current or deleted.
        let mut latest = [
            current.row::<Current, _>(|at, value| KeyedRow::read(at.key, value))?,
            deleted.row::<Deleted, _>(|at, value| KeyedRow::read(at.key, value))?,
        ];
        let mut ends = TransactionEnds::new();
        loop {
            let is_deleted_next = match &latest {
                [Some(current), Some(deleted)] => deleted.key() < current.key(),
                [None, Some(_)] => true,
                _ => false,
            };
            let next = &latest[usize::from(is_deleted_next)];
            // The versions of a row that were replaced come before the latest one.
            let order = match (&replaced, next) {
                (None, None) => return Ok(()),
                (Some(_), None) => Ordering::Less,
                (None, Some(_)) => Ordering::Greater,
                (Some(replaced), Some(next)) => replaced.key().cmp(next.key()),
            };
            let entry = if order.is_le() {
                history.next();
                let next = self.history_entry(&mut history, range)?;
                std::mem::replace(&mut replaced, next)
            } else if is_deleted_next {
                deleted.next();
                let next = deleted.row::<Deleted, _>(|at, value| KeyedRow::read(at.key, value))?;
                // Other members may have deleted this record already.
                let oldest = self.oldest_version().get();
                let entry = std::mem::replace(&mut latest[1], next);
                entry.filter(|entry| entry.row().version.get() >= oldest)
            } else {
                current.next();
                let next = current.row::<Current, _>(|at, value| KeyedRow::read(at.key, value))?;
                std::mem::replace(&mut latest[0], next)
            };
            let Some(entry) = entry else { continue };
            let (key, row) = (entry.key(), entry.row());
            if key == start && after.is_some_and(|after| row.version <= after) {
                continue;
            }
            let schema = self.schemas().get(key, row.schema);
            let schema = schema
                .map_err(|damage| corrupt_row::<Current>(&self.partition_key(key), damage))?;
            let version = RowVersion {
                row: to_sql_row(row),
                operation: row.operation,
                version_after: self.version_after(&row, &mut ends)?,
                time: row.time,
                transaction: row.transaction,
                table_version: schema.schema.version,
            };
            if visit(key, version).is_break() {
                return Ok(());
            }
        }
    }
}

impl SqlHistory for PartitionSnapshot {
    fn retained_versions(&self) -> RetainedVersions {
        RetainedVersions {
            oldest: self.oldest_version(),
            latest: self.version(),
            latest_time: self.time(),
        }
    }

    fn complete_version(&self, version: LeafCount) -> Result<LeafCount, StorageError> {
        PartitionSnapshot::complete_version(self, version).map_err(StorageError::new)
    }

    fn version_at(&self, time: TimestampMs) -> Result<Option<LeafCount>, StorageError> {
        let oldest = self.oldest_version().get();
        let is_later = |row: &RowHead| row.time > time;
        let found = self.search(oldest..self.version().get(), is_later);
        let found = found.map_err(StorageError::new)?;
        if found == oldest && oldest > 0 {
            // The previous record shows whether the oldest version already existed at this time.
            let before = self.record_head(LeafIndex::new(oldest - 1));
            let before = before.map_err(StorageError::new)?;
            if before.is_none_or(|before| is_later(&before)) {
                return Ok(None);
            }
        }
        Ok(Some(LeafCount::new(found)))
    }

    fn visit_changes(
        &self,
        since: LeafCount,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, StorageError> {
        if since < self.oldest_version() {
            return Ok(false);
        }
        let start = LogKey {
            partition: self.id,
            index: LeafIndex::new(since.get()),
        };
        let reader = self.reader();
        let mut cursor = reader.scan::<Log>(start.onward(), ScanKind::Cached);
        loop {
            let has_key = cursor.row::<Log, _>(|found, entry| {
                let is_ours = found.partition == self.id;
                // An erased record may have changed any row.
                Ok(is_ours.then(|| entry.key.map(&mut *visit).is_some()))
            });
            match has_key.map_err(StorageError::new)?.flatten() {
                Some(true) => cursor.next(),
                Some(false) => return Ok(false),
                None => return Ok(true),
            }
        }
    }

    fn get_row_at(
        &self,
        key: &[u8],
        version: LeafCount,
        visit: &mut dyn FnMut(SqlRow<'_>),
    ) -> Result<(), StorageError> {
        if let Some(row) = self.get_at(key, version).map_err(StorageError::new)? {
            visit(to_sql_row(row.row()));
        }
        Ok(())
    }

    fn scan_rows_at(
        &self,
        range: &KeyRange,
        version: LeafCount,
        visit: &mut dyn FnMut(&[u8], Option<SqlRow<'_>>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let range = ScanRange::of(range);
        let scanned = self.scan_earlier(range, version, |key, row| visit(key, row.map(to_sql_row)));
        scanned.map_err(StorageError::new)
    }

    fn scan_versions(
        &self,
        range: &KeyRange,
        after: Option<LeafIndex>,
        visit: &mut dyn FnMut(&[u8], RowVersion<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        self.scan_row_versions(range, after, visit)
            .map_err(StorageError::new)
    }
}
