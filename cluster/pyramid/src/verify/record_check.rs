//! Check of the stored rows against the record log.

use std::collections::BTreeMap;
use std::ops::Range;

use pyralog_kv::{RowError, RowValue as _, Rows, ScanKind};
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{LeafHasher, Operation};

use super::found_records::{ColumnCheck, FoundRecords};
use super::log_check::CheckedLog;
use super::record_sum::RecordSum;
use super::report::{AuditProblem, ErasedRows, LateAnchor, PartitionSummary, VerifyError};
use super::{OnProblem, PartitionData};
use crate::archive::rows::{FileState, Stub, list_files};
use crate::header::PartitionId;
use crate::rows::{
    Current, Deleted, History, HistoryKey, IndexTarget, Log, LogEntry, LogKey, PartitionKey,
    StoredRow, ValueBytes,
};

/// Number of records that are hashed together.
const BATCH_RECORDS: usize = 1_024;
/// Time by which a record may seem older than an anchor before it. Covers the time until the chain
/// commits to an anchor, and the difference of the clocks.
const CLOCK_TOLERANCE_MS: u64 = 10 * 60 * 1_000;
/// Time between a record and its first anchor from which the anchor is late. Too low: each short outage
/// of the chain is reported.
const LATE_ANCHOR_MS: u64 = 60 * 60 * 1_000;

/// Way in which the rows are compared with the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Comparison {
    /// By the sum of all records, which the caller compares.
    Sum,
    /// Each record with its entry in the log.
    EachRecord,
}

/// Result of checking the rows.
pub(super) struct CheckedRows<'a> {
    pub(super) summary: PartitionSummary,
    pub(super) late_anchors: Vec<LateAnchor>,
    pub(super) erasures: Vec<ErasedRows>,
    pub(super) sum: RecordSum<'a>,
}

/// Entry of a family.
enum Entry<'v> {
    Row(StoredRow<'v>),
    /// Valid index entry, or a stub, which is checked with its file.
    Skipped,
    /// Index entry without its row, whose key this is.
    WrongIndex(Vec<u8>),
}

/// Record whose leaf is not computed yet.
struct PendingRecord {
    index: LeafIndex,
    previous: Option<LeafIndex>,
    /// Key of the row in the buffer of keys.
    key: Range<usize>,
}

/// Hashes stored rows again, and compares them with the log.
struct RecordCheck<'a, 'p> {
    data: PartitionData<'a>,
    comparison: Comparison,
    records_found: FoundRecords,
    batch: LeafHasher,
    /// Records in the batch.
    records: Vec<PendingRecord>,
    keys: Vec<u8>,
    sum: RecordSum<'a>,
    count: u64,
    /// Anchors with late records, by their numbers of records.
    late_anchors: BTreeMap<LeafCount, LateAnchor>,
    on_problem: &'p mut OnProblem<'p>,
}

impl<'a> PartitionData<'a> {
    pub(super) fn check_rows(
        self,
        log: &CheckedLog<'_>,
        comparison: Comparison,
        on_problem: &mut OnProblem<'_>,
    ) -> Result<CheckedRows<'a>, VerifyError> {
        let (reader, id) = (self.reader, self.id);
        let mut check = RecordCheck {
            data: self,
            comparison,
            records_found: FoundRecords::new(log.count),
            batch: LeafHasher::default(),
            records: Vec::new(),
            keys: Vec::new(),
            sum: RecordSum::new(self.hasher),
            count: 0,
            late_anchors: BTreeMap::new(),
            on_problem,
        };
        let mut summary = PartitionSummary {
            version: self.header.log.count(),
            oldest: self.header.oldest,
            ..PartitionSummary::default()
        };
        check.check_family::<Current>(|found, row| {
            let is_row = found.key.get(4..8) == Some(&[0; 4]);
            if is_row {
                summary.rows += 1;
                return Ok(Entry::Row(StoredRow::read(row.0)?));
            }
            summary.index_entries += 1;
            let row = IndexTarget::decode(found.key, row.0)?;
            let target = PartitionKey {
                partition: id,
                key: &row,
            };
            match reader.get::<Current, _>(&target, |_| Ok(())) {
                Ok(Some(())) => Ok(Entry::Skipped),
                // An unreadable row is found again when its turn comes.
                Ok(None) | Err(_) => Ok(Entry::WrongIndex(row)),
            }
        })?;
        check.check_family::<Deleted>(|_, row| {
            summary.earlier_versions += 1;
            let row = StoredRow::read(row.0)?;
            match row.operation {
                Operation::Delete => Ok(Entry::Row(row)),
                Operation::Insert | Operation::Update => Err(RowError::Invalid),
            }
        })?;
        let mut stub_count = 0;
        check.check_family::<History>(|_: HistoryKey<'_>, row| {
            summary.earlier_versions += 1;
            if Stub::find(row.0)?.is_some() {
                stub_count += 1;
                return Ok(Entry::Skipped);
            }
            Ok(Entry::Row(StoredRow::read(row.0)?))
        })?;
        check.check_archive(stub_count)?;
        check.finish_batch()?;
        let erasures = check.check_order(&log.missing)?;
        if check.count != log.with_content {
            (check.on_problem)(AuditProblem::Count {
                expected: log.with_content,
                found: check.count,
            })?;
        }
        Ok(CheckedRows {
            summary,
            late_anchors: check.late_anchors.into_values().collect(),
            erasures,
            sum: check.sum,
        })
    }
}

impl RecordCheck<'_, '_> {
    /// Checks all rows of a family.
    fn check_family<R>(
        &mut self,
        mut read: impl for<'k, 'v> FnMut(R::Key<'k>, ValueBytes<'v>) -> Result<Entry<'v>, RowError>,
    ) -> Result<(), VerifyError>
    where
        R: for<'a> Rows<Value<'a> = ValueBytes<'a>>,
        for<'a> R::Key<'a>: PartitionRow<'a>,
    {
        let id = self.data.id;
        let mut cursor = self.data.reader.scan::<R>(id.bounds(), ScanKind::Bulk);
        loop {
            let checked = cursor.row::<R, _>(|key, value| {
                let (is_ours, row_key) = (key.partition() == id, key.row_key());
                let is_history = R::FAMILY == History::FAMILY;
                Ok(is_ours.then(|| self.check_entry(is_history, row_key, read(key, value))))
            })?;
            let Some(checked) = checked.flatten() else {
                return Ok(());
            };
            checked?;
            cursor.next();
        }
    }

    /// Checks the versions in all files of the archive. Each must have one of the stubs.
    fn check_archive(&mut self, stub_count: u64) -> Result<(), VerifyError> {
        let data = self.data;
        let mut found = 0;
        for (key, entry) in list_files(data.reader, data.id)? {
            if entry.state == FileState::Unreferenced {
                continue;
            }
            let check = |at: HistoryKey<'_>, stored: &[u8]| {
                found += 1;
                self.check_entry(true, at.key, StoredRow::read(stored).map(Entry::Row))
            };
            (data.archive).visit_file(data.reader, data.schemas, key, &entry, check)?;
        }
        if found != stub_count {
            let expected = stub_count;
            (self.on_problem)(AuditProblem::Count { expected, found })?;
        }
        Ok(())
    }

    /// Checks an entry of a family, and reports its problems.
    fn check_entry(
        &mut self,
        is_history: bool,
        key: &[u8],
        entry: Result<Entry<'_>, RowError>,
    ) -> Result<(), VerifyError> {
        let added = match entry {
            Ok(Entry::Row(row)) => self
                .add_row(is_history, key, &row)
                .map(|check| (row, check)),
            Ok(Entry::Skipped) => return Ok(()),
            Ok(Entry::WrongIndex(target)) => {
                let row = self.data.row_name(&target);
                return (self.on_problem)(AuditProblem::IndexEntry { row });
            }
            Err(cause) => Err(cause),
        };
        match added {
            Ok((row, columns)) => {
                self.report_columns(row.version, columns)?;
                self.check_time(row.version, row.time)?;
            }
            Err(cause) => {
                let row = self.data.row_name(key);
                (self.on_problem)(AuditProblem::UnreadableRow { row, cause })?;
            }
        }
        if self.records.len() == BATCH_RECORDS {
            self.finish_batch()?;
        }
        Ok(())
    }

    /// Checks a row against its schema, and adds it to the batch.
    fn add_row(
        &mut self,
        is_history: bool,
        key: &[u8],
        row: &StoredRow<'_>,
    ) -> Result<ColumnCheck, RowError> {
        let schema = self.data.schemas.get(key, row.schema)?;
        let values = schema.schema.check_values(row.values);
        values.map_err(|_| RowError::Invalid)?;
        if !schema.key.matches(key, row.values) {
            return Err(RowError::Invalid);
        }
        self.batch.push(&schema.schema, &row.to_content(schema));
        let columns = self.records_found.check_columns(&schema.schema, row)?;
        self.records_found.add(is_history, key, row);
        let start = self.keys.len();
        self.keys.extend_from_slice(key);
        self.records.push(PendingRecord {
            index: row.version,
            previous: row.previous,
            key: start..self.keys.len(),
        });
        Ok(columns)
    }

    /// Compares the places of the rows with the order of their records, and checks that erased content is
    /// missing, and no other. Returns the erasures.
    fn check_order(&mut self, missing: &[u64]) -> Result<Vec<ErasedRows>, VerifyError> {
        let found = std::mem::take(&mut self.records_found);
        for record in &found.changed_commitments {
            (self.on_problem)(AuditProblem::Latest(LeafCount::new(record.get())))?;
        }
        for record in missing {
            if *record >= found.oldest && !found.erased.contains(*record) {
                let record = LeafIndex::new(*record);
                (self.on_problem)(AuditProblem::Missing(record))?;
            }
        }
        for record in 0..found.record_count() {
            let is_replaced = found.replaced.contains(record);
            let is_outdated = is_replaced && found.latest.contains(record);
            // A row that was inserted again after a pruned deletion does not name it.
            let is_retained = record >= found.oldest;
            let is_hidden = !is_replaced && is_retained && found.history.contains(record);
            let exists = found.latest.contains(record) || found.history.contains(record);
            let is_erased = exists && found.erased.contains(record);
            if !is_outdated && !is_hidden && !is_erased {
                continue;
            }
            let record = LeafIndex::new(record);
            let key = LogKey {
                partition: self.data.id,
                index: record,
            };
            let read = |entry: LogEntry<'_>| Ok(entry.key.map(<[u8]>::to_vec));
            let key = self.data.reader.get::<Log, _>(&key, read)?.flatten();
            let row = self.data.row_name(&key.unwrap_or_default());
            (self.on_problem)(if is_erased {
                AuditProblem::Restored { row, record }
            } else if is_outdated {
                AuditProblem::Outdated { row, record }
            } else {
                AuditProblem::Hidden { row, record }
            })?;
        }
        Ok(found.erasures.into_values().collect())
    }

    fn report_columns(
        &mut self,
        record: LeafIndex,
        columns: ColumnCheck,
    ) -> Result<(), VerifyError> {
        if columns == ColumnCheck::Correct {
            return Ok(());
        }
        let row = self.last_row_name();
        (self.on_problem)(if columns == ColumnCheck::Missing {
            AuditProblem::MissingColumns { row, record }
        } else {
            AuditProblem::Restored { row, record }
        })
    }

    /// Compares the time of the last record with the anchors before and after it.
    fn check_time(&mut self, record: LeafIndex, written: TimestampMs) -> Result<(), VerifyError> {
        let anchors = self.data.anchors;
        let next = anchors.partition_point(|anchor| anchor.count.get() <= record.get());
        let before = next.checked_sub(1).map(|index| &anchors[index]);
        if let Some(before) = before
            && written.get().saturating_add(CLOCK_TOLERANCE_MS) < before.time.get()
        {
            let problem = AuditProblem::Backdated {
                row: self.last_row_name(),
                record,
                written,
                anchored: before.time,
            };
            (self.on_problem)(problem)?;
        }
        if let Some(anchor) = anchors.get(next)
            && written.get().saturating_add(LATE_ANCHOR_MS) < anchor.time.get()
        {
            let late = self.late_anchors.entry(anchor.count);
            let late = late.or_insert_with(|| LateAnchor {
                anchor: anchor.clone(),
                record_count: 0,
                oldest: written,
            });
            late.record_count += 1;
            late.oldest = late.oldest.min(written);
        }
        Ok(())
    }

    fn last_row_name(&self) -> String {
        let key = self
            .records
            .last()
            .map(|record| &self.keys[record.key.clone()]);
        self.data.row_name(key.unwrap_or_default())
    }

    /// Hashes the pending records, and compares them with the log.
    fn finish_batch(&mut self) -> Result<(), VerifyError> {
        let leaves = self.batch.take_leaves();
        for (record, leaf) in self.records.drain(..).zip(leaves) {
            let key = &self.keys[record.key];
            let expected = LogEntry {
                leaf,
                previous: record.previous,
                key: Some(key),
            };
            self.count += 1;
            self.sum.add(record.index, &expected);
            if self.comparison == Comparison::Sum {
                continue;
            }
            let log_key = LogKey {
                partition: self.data.id,
                index: record.index,
            };
            let is_same = |entry: LogEntry<'_>| Ok(entry == expected);
            if self.data.reader.get::<Log, _>(&log_key, is_same)? != Some(true) {
                let (row, record) = (self.data.row_name(key), record.index);
                (self.on_problem)(AuditProblem::ChangedRow { row, record })?;
            }
        }
        self.keys.clear();
        Ok(())
    }
}

/// Key that begins with a partition and a row.
trait PartitionRow<'a> {
    fn partition(&self) -> PartitionId;
    fn row_key(&self) -> &'a [u8];
}

impl<'a> PartitionRow<'a> for PartitionKey<'a> {
    fn partition(&self) -> PartitionId {
        self.partition
    }

    fn row_key(&self) -> &'a [u8] {
        self.key
    }
}

impl<'a> PartitionRow<'a> for HistoryKey<'a> {
    fn partition(&self) -> PartitionId {
        self.partition
    }

    fn row_key(&self) -> &'a [u8] {
        self.key
    }
}
