//! Relations between the records that an audit has found.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_kv::RowError;
use pyralog_primitives::{LeafCount, LeafIndex};
use pyralog_records::{Operation, RecordSalts, Schema};
use pyralog_types::command::TableId;

use super::report::ErasedRows;
use crate::erasure::{ColumnErasure, Erasure, field_columns};
use crate::rows::StoredRow;
use crate::schemas::read_oldest_version;

/// Relations between the records, from their content. It is authenticated, unlike the place
/// where a row is stored.
#[derive(Default)]
pub(super) struct FoundRecords {
    /// Records that a later one names as its predecessor.
    pub(super) replaced: RecordSet,
    /// Records that are stored as the latest ones of their rows.
    pub(super) latest: RecordSet,
    /// Records that are stored as replaced.
    pub(super) history: RecordSet,
    /// Changed or deleted commitments to the latest records. They never change.
    pub(super) changed_commitments: Vec<LeafIndex>,
    /// Records whose content was erased.
    pub(super) erased: RecordSet,
    /// Positions of the columns that were erased from records. The rows of system tables, which name
    /// them, are read before all others.
    erased_columns: BTreeMap<u64, BTreeSet<u16>>,
    pub(super) erasures: BTreeMap<LeafIndex, ErasedRows>,
    /// Oldest version that the partition retains.
    pub(super) oldest: u64,
}

/// Result of comparing the columns of a stored version with the erasures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColumnCheck {
    Correct,
    /// Columns are missing that nobody has erased.
    Missing,
    /// Columns are there that a transaction has erased.
    Restored,
}

/// Set of records below a limit: one bit for each.
#[derive(Clone, Default)]
pub(super) struct RecordSet(Vec<u64>);

impl RecordSet {
    fn new(count: LeafCount) -> Self {
        let words = usize::try_from(count.get().div_ceil(64)).expect("the log was read");
        Self(vec![0; words])
    }

    fn word_and_bit(record: u64) -> (usize, u64) {
        let word = usize::try_from(record / 64).unwrap_or(usize::MAX);
        (word, 1 << (record % 64))
    }

    /// Adds a record, unless the log has none with this index.
    fn insert(&mut self, record: u64) {
        let (word, bit) = Self::word_and_bit(record);
        if let Some(word) = self.0.get_mut(word) {
            *word |= bit;
        }
    }

    pub(super) fn contains(&self, record: u64) -> bool {
        let (word, bit) = Self::word_and_bit(record);
        self.0.get(word).is_some_and(|word| word & bit != 0)
    }
}

impl FoundRecords {
    pub(super) fn new(count: LeafCount) -> Self {
        let set = RecordSet::new(count);
        Self {
            replaced: set.clone(),
            latest: set.clone(),
            history: set.clone(),
            changed_commitments: Vec::new(),
            erased: set,
            erased_columns: BTreeMap::new(),
            erasures: BTreeMap::new(),
            oldest: 0,
        }
    }

    /// Returns a bound for the indexes of all records.
    pub(super) const fn record_count(&self) -> u64 {
        64 * self.latest.0.len() as u64
    }

    pub(super) fn add(&mut self, is_history: bool, key: &[u8], row: &StoredRow<'_>) {
        if let Some(previous) = row.previous {
            self.replaced.insert(previous.get());
        }
        let records = if is_history {
            &mut self.history
        } else {
            &mut self.latest
        };
        records.insert(row.version.get());
        let table = key.first_chunk().map(|id| u32::from_be_bytes(*id));
        let table = table.map(TableId::new);
        if table == Some(TableId::LATEST_RECORDS) && row.operation != Operation::Insert {
            self.changed_commitments.push(row.version);
        }
        match table.filter(|_| !is_history) {
            Some(TableId::ERASURES) => {
                let erased = Erasure::read_records(row.values, row.version);
                for record in erased.into_iter().flatten() {
                    self.erased.insert(record);
                }
                self.add_erasure(row, false);
            }
            Some(TableId::ERASED_COLUMNS) => {
                let changes = ColumnErasure::read_changes(row.values);
                for change in changes.into_iter().flatten() {
                    for record in &change.records {
                        let erased = self.erased_columns.entry(record.get()).or_default();
                        erased.extend(&change.columns);
                    }
                }
                self.add_erasure(row, true);
            }
            Some(TableId::RETENTION) => {
                self.oldest = read_oldest_version(row.values).map_or(0, LeafCount::get);
            }
            _ => {}
        }
    }

    fn add_erasure(&mut self, row: &StoredRow<'_>, only_columns: bool) {
        if let Some((role, row_count)) = Erasure::read_summary(row.values) {
            let rows = ErasedRows {
                time: row.time,
                role,
                row_count,
                only_columns,
            };
            self.erasures.insert(row.version, rows);
        }
    }

    /// Compares the columns that a stored version lacks with those that transactions have erased.
    pub(super) fn check_columns(
        &self,
        schema: &Schema,
        row: &StoredRow<'_>,
    ) -> Result<ColumnCheck, RowError> {
        let expected = self.erased_columns.get(&row.version.get());
        let is_complete = matches!(row.salts, RecordSalts::Secret(_));
        if is_complete && (expected.is_none() || row.operation == Operation::Delete) {
            return Ok(ColumnCheck::Correct);
        }
        let fields = row.salts.erased_fields(schema.fields.len());
        let fields = fields.map_err(|_| RowError::Invalid)?.into_iter();
        let missing: BTreeSet<u16> = fields
            .flat_map(|field| field_columns(schema, field))
            .collect();
        let no_columns = BTreeSet::new();
        let expected = expected.unwrap_or(&no_columns).iter().copied();
        let count = schema.column_count();
        let expected: BTreeSet<u16> = expected.filter(|at| usize::from(*at) < count).collect();
        Ok(if !missing.is_subset(&expected) {
            ColumnCheck::Missing
        } else if missing != expected {
            ColumnCheck::Restored
        } else {
            ColumnCheck::Correct
        })
    }
}
