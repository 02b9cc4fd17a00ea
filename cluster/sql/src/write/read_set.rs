//! Reads of serializable transactions.
//!
//! A transaction is serializable if all that it has read is still the same when it commits. So the
//! session records the ranges of keys that statements read, also where there is nothing, and the
//! command of the transaction has a [`Condition::Unchanged`] for each.
//!
//! A transaction that reads many ranges of a table depends on the whole table. This takes less
//! memory, but it conflicts with more transactions.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::{Bound, ControlFlow, RangeInclusive};

use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_types::command::{Condition, KEY_PREFIX_BYTES, Key};
use pyralog_types::prefix_end;
use pyralog_types::storage::{
    Direction, History, KeyRange, RetainedVersions, RowVersion, Storage, StorageError, StoredRow,
};

/// Maximum number of ranges for a table. Too low: transactions conflict that have read different
/// rows. Too high: long transactions take much memory, and long to commit.
const RANGE_COUNT_MAX: usize = 1_024;

/// Table id, as keys begin with it.
type TablePrefix = [u8; KEY_PREFIX_BYTES / 2];

/// Keys that a transaction has read.
#[derive(Clone, Debug, Default)]
pub struct ReadSet(BTreeMap<TablePrefix, Ranges>);

/// Ranges of one table: the end, exclusive, by the start. They do not overlap or touch, except at the
/// end of an index.
type Ranges = BTreeMap<Vec<u8>, Vec<u8>>;

impl ReadSet {
    fn insert(&mut self, mut start: Vec<u8>, mut end: Vec<u8>) {
        let Some(table) = start.first_chunk::<{ KEY_PREFIX_BYTES / 2 }>().copied() else {
            return;
        };
        let ranges = self.0.entry(table).or_default();
        let index = start.get(..KEY_PREFIX_BYTES).map(<[u8]>::to_vec);
        let is_same_index = |key: &[u8]| key.get(..KEY_PREFIX_BYTES) == index.as_deref();
        let until_start = (Bound::Unbounded, Bound::Included(start.as_slice()));
        let before = ranges.range::<[u8], _>(until_start).next_back();
        if let Some((known, known_end)) = before
            && *known_end >= start
            && is_same_index(known)
        {
            if *known_end >= end {
                return;
            }
            start.clone_from(known);
        }
        while let Some((known, known_end)) = ranges.range(start.clone()..=end.clone()).next()
            && is_same_index(known)
        {
            let known = known.clone();
            end = end.max(known_end.clone());
            ranges.remove(&known);
        }
        ranges.insert(start, end);
        if ranges.len() > RANGE_COUNT_MAX {
            *ranges = whole_table(table);
        }
    }

    fn insert_key(&mut self, key: &[u8]) {
        self.insert(key.to_vec(), successor(key));
    }

    /// Returns the conditions of a command, in ascending order.
    pub fn into_conditions(self) -> Vec<Condition> {
        let conditions = self.0.into_iter().flat_map(|(table, ranges)| {
            let conditions = to_conditions(ranges);
            // A key can be too long for a range that ends behind it.
            conditions
                .or_else(|| to_conditions(whole_table(table)))
                .unwrap_or_default()
        });
        conditions.collect()
    }
}

fn to_conditions(ranges: Ranges) -> Option<Vec<Condition>> {
    let conditions = ranges.into_iter().map(|(start, end)| {
        let (start, end) = (Key::new(start).ok()?, Key::new(end).ok()?);
        Some(Condition::Unchanged { start, end })
    });
    conditions.collect()
}

fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}

/// Returns the range of all rows of a table.
fn whole_table(table: TablePrefix) -> Ranges {
    let mut start = table.to_vec();
    start.resize(KEY_PREFIX_BYTES, 0);
    let end = prefix_end(&start).expect("it ends with zeros");
    Ranges::from([(start, end)])
}

/// Storage that records reads of the latest version.
pub struct RecordedStorage<'a> {
    storage: &'a dyn Storage,
    reads: RefCell<&'a mut ReadSet>,
}

impl<'a> RecordedStorage<'a> {
    /// Wraps a storage.
    pub fn new(storage: &'a dyn Storage, reads: &'a mut ReadSet) -> Self {
        let reads = RefCell::new(reads);
        Self { storage, reads }
    }

    fn past(&self) -> &dyn History {
        let history = self.storage.history();
        history.expect("a storage without history has not returned this one")
    }

    /// Records a scan, which ended at the key `last` or at the end of the range.
    fn record_scan(&self, range: &KeyRange, last: Option<Vec<u8>>) {
        let (start, end) = match (last, range.direction) {
            (None, _) => (range.start.clone(), range.end.clone()),
            (Some(last), Direction::Forward) => (range.start.clone(), successor(&last)),
            (Some(last), Direction::Backward) => (last, range.end.clone()),
        };
        if start < end {
            self.reads.borrow_mut().insert(start, end);
        }
    }
}

impl Storage for RecordedStorage<'_> {
    fn get_row(
        &self,
        key: &[u8],
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        self.reads.borrow_mut().insert_key(key);
        self.storage.get_row(key, visit)
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let mut last = None;
        self.storage.scan_rows(range, &mut |key, row| {
            let flow = visit(key, row);
            last = flow.is_break().then(|| key.to_vec());
            flow
        })?;
        self.record_scan(range, last);
        Ok(())
    }

    fn scan_entries(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let mut last = None;
        self.storage.scan_entries(range, &mut |key, row| {
            self.reads.borrow_mut().insert_key(row);
            let flow = visit(key, row);
            last = flow.is_break().then(|| key.to_vec());
            flow
        })?;
        self.record_scan(range, last);
        Ok(())
    }

    fn history(&self) -> Option<&dyn History> {
        self.storage.history().map(|_| self as &dyn History)
    }
}

/// Reads at the latest version are recorded. Earlier ones cannot change.
impl History for RecordedStorage<'_> {
    fn retained_versions(&self) -> RetainedVersions {
        self.past().retained_versions()
    }

    fn retained_heights(&self) -> Option<RangeInclusive<u64>> {
        self.past().retained_heights()
    }

    fn complete_version(&self, version: LeafCount) -> Result<LeafCount, StorageError> {
        self.past().complete_version(version)
    }

    fn version_at(&self, time: TimestampMs) -> Result<Option<LeafCount>, StorageError> {
        self.past().version_at(time)
    }

    fn get_row_at(
        &self,
        key: &[u8],
        version: LeafCount,
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        if version == self.retained_versions().latest {
            self.reads.borrow_mut().insert_key(key);
        }
        self.past().get_row_at(key, version, visit)
    }

    fn scan_rows_at(
        &self,
        range: &KeyRange,
        version: LeafCount,
        visit: &mut dyn FnMut(&[u8], Option<StoredRow<'_>>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        if version == self.retained_versions().latest {
            self.record_scan(range, None);
        }
        self.past().scan_rows_at(range, version, visit)
    }

    fn scan_versions(
        &self,
        range: &KeyRange,
        after: Option<LeafIndex>,
        visit: &mut dyn FnMut(&[u8], RowVersion<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        self.record_scan(range, None);
        self.past().scan_versions(range, after, visit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Storage with three rows.
    struct ThreeRows;

    impl Storage for ThreeRows {
        fn get_row(&self, _: &[u8], _: &mut dyn FnMut(StoredRow<'_>)) -> Result<(), StorageError> {
            Ok(())
        }

        fn scan_rows(
            &self,
            range: &KeyRange,
            visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
        ) -> Result<(), StorageError> {
            let mut columns = [1, 3, 5];
            if range.direction == Direction::Backward {
                columns.reverse();
            }
            let row = StoredRow {
                signer: None,
                version: None,
                columns: &[],
            };
            let _ = columns
                .into_iter()
                .try_for_each(|column| visit(&key(ROWS, column), row));
            Ok(())
        }

        fn scan_entries(
            &self,
            _: &KeyRange,
            _: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
        ) -> Result<(), StorageError> {
            Ok(())
        }
    }

    fn ranges(reads: ReadSet) -> Vec<(Vec<u8>, Vec<u8>)> {
        let conditions = reads.into_conditions().into_iter();
        let ranges = conditions.map(|condition| match condition {
            Condition::Unchanged { start, end } => {
                (start.as_bytes().to_vec(), end.as_bytes().to_vec())
            }
            other => panic!("{other:?}"),
        });
        ranges.collect()
    }

    const ROWS: [u8; 8] = [0, 0, 5, 0, 0, 0, 0, 0];
    const ENTRIES: [u8; 8] = [0, 0, 5, 0, 0, 0, 0, 1];

    fn key(prefix: [u8; 8], column: u8) -> Vec<u8> {
        [prefix.as_slice(), &[column]].concat()
    }

    #[test]
    fn ranges_that_touch_are_one() {
        let mut reads = ReadSet::default();
        reads.insert(key(ROWS, 10), key(ROWS, 20));
        reads.insert(key(ROWS, 30), key(ROWS, 40));
        reads.insert(key(ROWS, 5), key(ROWS, 7));
        reads.insert(key(ROWS, 35), key(ROWS, 36));
        reads.insert(key(ROWS, 20), key(ROWS, 30));
        reads.insert_key(&key(ROWS, 50));
        // The end of the rows is the start of the index.
        reads.insert(key(ROWS, 60), ENTRIES.to_vec());
        reads.insert(ENTRIES.to_vec(), key(ENTRIES, 1));
        let expected = vec![
            (key(ROWS, 5), key(ROWS, 7)),
            (key(ROWS, 10), key(ROWS, 40)),
            (key(ROWS, 50), successor(&key(ROWS, 50))),
            (key(ROWS, 60), ENTRIES.to_vec()),
            (ENTRIES.to_vec(), key(ENTRIES, 1)),
        ];
        assert_eq!(ranges(reads), expected);
    }

    #[test]
    fn many_ranges_become_the_table() {
        let mut reads = ReadSet::default();
        for number in 0..=u16::try_from(RANGE_COUNT_MAX).unwrap() {
            reads.insert_key(&[ROWS.as_slice(), &number.to_be_bytes()].concat());
        }
        assert_eq!(ranges(reads), [(ROWS.to_vec(), ENTRIES.to_vec())]);
    }

    #[test]
    fn interrupted_scans_read_up_to_the_last_key() {
        let scan = |direction| {
            let mut reads = ReadSet::default();
            let recorded = RecordedStorage::new(&ThreeRows, &mut reads);
            let mut count = 0;
            let range = KeyRange {
                start: key(ROWS, 0),
                end: key(ROWS, 9),
                direction,
            };
            let scanned = recorded.scan_rows(&range, &mut |_, _| {
                count += 1;
                if count < 2 {
                    ControlFlow::Continue(())
                } else {
                    ControlFlow::Break(())
                }
            });
            scanned.unwrap();
            ranges(reads)
        };
        let three = key(ROWS, 3);
        assert_eq!(
            scan(Direction::Forward),
            [(key(ROWS, 0), successor(&three))]
        );
        assert_eq!(scan(Direction::Backward), [(three, key(ROWS, 9))]);
    }
}
