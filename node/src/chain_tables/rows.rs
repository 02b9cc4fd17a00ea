//! Reads of the tables by keys and ranges of keys.
//!
//! Rows are read in [`Page`]s. The last one stays in memory, because the engine interrupts a scan and
//! resumes it behind its last key.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::{Arc, Mutex, PoisonError};

use pyralog_primitives::{Hash, Height, TransactionId};
use pyralog_pyramid::PartitionSnapshot;
use pyralog_records::push_value;
use pyralog_session::{ExternalRows, ExternalSchema, VisitPair};
use pyralog_sql::catalog::{Table, index_entry_key, row_key, row_prefix};
use pyralog_store::{TransactionLocation, View};
use pyralog_types::storage::{Direction, KeyRange, StorageError};
use pyralog_types::{ColumnOrder, Datum, Text, encode_cell};

use super::contents::{ExecutedBlock, Row, all_rows, find_state_key, state_row};
use super::definitions::ChainTable;
use super::{Sources, to_bigint};

/// Maximum number of rows that are sorted at once. Too low: a scan of many accounts reads them many
/// times. Too high: it needs much memory.
const PAGE_ROWS_MAX: usize = if cfg!(test) { 2 } else { 50_000 };
/// Length of the ids of table and index in a key.
const PREFIX_BYTES: usize = 8;
/// First byte of a column that is not NULL.
const VALUE: u8 = 1;

/// Rows of the tables after a block.
pub(super) struct ChainRows {
    sources: Arc<Sources>,
    /// Record log of the database, with its anchors.
    log: PartitionSnapshot,
    schema: Arc<ExternalSchema>,
    view: View,
    /// Height of the rows, unless a statement asks for an earlier one.
    latest: Height,
    last_page: Mutex<Option<Arc<Page>>>,
    last_block: Mutex<Option<Arc<ExecutedBlock>>>,
}

/// All rows of a range.
struct Page {
    /// First key of the range.
    start: Vec<u8>,
    /// Key after the last one.
    end: Vec<u8>,
    height: Height,
    /// Keys and values of the rows.
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
}

impl Page {
    /// Reports whether a scan of a range can begin with the page.
    fn begins(&self, range: &KeyRange) -> bool {
        match range.direction {
            Direction::Forward => self.start <= range.start && range.start < self.end,
            Direction::Backward => self.start < range.end && range.end <= self.end,
        }
    }
}

/// Returns the stored form of a row with its key.
fn encode(table: &Table, row: &Row) -> (Vec<u8>, Vec<u8>) {
    let mut columns = Vec::new();
    let mut cell = Vec::new();
    for datum in row {
        if datum.is_null() {
            push_value(None, &mut columns);
            continue;
        }
        cell.clear();
        encode_cell(datum, &mut cell);
        push_value(Some(&cell), &mut columns);
    }
    (row_key(table, row, None), columns)
}

/// Returns the first key of the rows of a height.
fn height_key(table: &Table, height: u64) -> Vec<u8> {
    let height = Height::new(height);
    let mut key = row_prefix(table);
    key.push(&Datum::Int8(to_bigint(height)), ColumnOrder::ASCENDING);
    key.into_bytes()
}

/// Returns the height with which a key begins. For a key without a height it is the lowest or highest
/// one, as the key comes before or after all rows.
fn height_of(table: &Table, key: &[u8]) -> u64 {
    let prefix = row_prefix(table).into_bytes();
    let number = match key.strip_prefix(prefix.as_slice()) {
        None => return if *key < *prefix { 0 } else { u64::MAX },
        Some([]) => return 0,
        Some([VALUE, number @ ..]) => number,
        Some([mark, ..]) => return if *mark < VALUE { 0 } else { u64::MAX },
    };
    let mut bytes = [0; 8];
    for (byte, given) in bytes.iter_mut().zip(number) {
        *byte = *given;
    }
    let height = i64::from_be_bytes(bytes) ^ i64::MIN;
    u64::try_from(height).unwrap_or(0)
}

/// Returns the position of a transaction in a key, if it has one.
fn position_of(key: &[u8]) -> Option<usize> {
    let number = key.get(PREFIX_BYTES + 9..)?.strip_prefix(&[VALUE])?;
    let position = i32::from_be_bytes(*number.first_chunk()?) ^ i32::MIN;
    usize::try_from(position).ok()
}

/// Returns the text in a key, whose only column it is.
fn text_of(key: &[u8]) -> Option<&str> {
    let value = key.get(PREFIX_BYTES..)?.strip_prefix(&[VALUE])?;
    std::str::from_utf8(value.strip_suffix(&[0])?).ok()
}

/// Keeps the rows with which a scan begins, if there are too many.
fn limit(rows: &mut BTreeMap<Vec<u8>, Vec<u8>>, direction: Direction) -> bool {
    if rows.len() <= PAGE_ROWS_MAX {
        return false;
    }
    match direction {
        Direction::Forward => rows.pop_last(),
        Direction::Backward => rows.pop_first(),
    };
    true
}

impl ChainRows {
    pub(super) fn new(
        sources: Arc<Sources>,
        schema: Arc<ExternalSchema>,
        view: View,
        log: PartitionSnapshot,
        latest: Height,
    ) -> Self {
        Self {
            sources,
            log,
            schema,
            view,
            latest,
            last_page: Mutex::default(),
            last_block: Mutex::default(),
        }
    }

    fn definition(&self, table: ChainTable) -> &Table {
        &self.schema.tables[table as usize]
    }

    /// Returns the height of the rows.
    fn height(&self, table: ChainTable, asked: Option<u64>) -> Result<Height, StorageError> {
        if asked.is_some() && matches!(table, ChainTable::Peers | ChainTable::UnfinalizedBlocks) {
            let message = format!(
                "chain.{} has no history; leave AS OF HEIGHT out",
                table.name()
            );
            return Err(StorageError::new(message));
        }
        Ok(asked.map_or(self.latest, Height::new))
    }

    /// Returns the page with which a scan of a range begins.
    fn page(
        &self,
        table: ChainTable,
        range: &KeyRange,
        height: Height,
    ) -> Result<Arc<Page>, StorageError> {
        let last_page = || {
            self.last_page
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        let known = last_page().clone();
        if let Some(known) = known.filter(|page| page.height == height && page.begins(range)) {
            return Ok(known);
        }
        let page = if table.has_heights() {
            self.block_page(table, range, height)?
        } else {
            self.sorted_page(table, range, height)?
        };
        let page = Arc::new(page);
        *last_page() = Some(Arc::clone(&page));
        Ok(page)
    }

    fn block(&self, height: Height) -> Result<Option<Arc<ExecutedBlock>>, StorageError> {
        let last_block = || {
            self.last_block
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
        };
        let known = last_block().clone();
        if let Some(known) = known.filter(|block| block.height == height) {
            return Ok(Some(known));
        }
        let read = ExecutedBlock::read(height, &self.view)?.map(Arc::new);
        last_block().clone_from(&read);
        Ok(read)
    }

    /// Returns the values of the row with a key, in a table of blocks.
    fn block_row(
        &self,
        table: ChainTable,
        key: &[u8],
        last: Height,
    ) -> Result<Option<Vec<u8>>, StorageError> {
        let definition = self.definition(table);
        let height = Height::new(height_of(definition, key));
        let Some(block) = self.block(height)?.filter(|_| height <= last) else {
            return Ok(None);
        };
        let rows = block.rows(table, position_of(key))?;
        let mut rows = rows.iter().map(|row| encode(definition, row));
        Ok(rows.find(|(own, _)| own == key).map(|(_, columns)| columns))
    }

    /// Returns the rows of the first block in a range, or of the last one.
    fn block_page(
        &self,
        table: ChainTable,
        range: &KeyRange,
        last: Height,
    ) -> Result<Page, StorageError> {
        let definition = self.definition(table);
        let first = self.view.oldest().get().max(1);
        let (start, end) = (range.start.clone(), range.end.clone());
        let empty = Page {
            start,
            end,
            height: last,
            rows: BTreeMap::new(),
        };
        let (height, page) = match range.direction {
            Direction::Forward => {
                let height = height_of(definition, &range.start).max(first);
                if height > last.get() {
                    return Ok(empty);
                }
                let end = height_key(definition, height.saturating_add(1));
                (height, Page { end, ..empty })
            }
            Direction::Backward => {
                let mut height = height_of(definition, &range.end).min(last.get());
                let mut start = height_key(definition, height);
                if start >= range.end {
                    height = height.saturating_sub(1);
                    start = height_key(definition, height);
                }
                if height < first {
                    return Ok(empty);
                }
                (height, Page { start, ..empty })
            }
        };
        let block = self.block(Height::new(height))?;
        let rows = block.map(|block| block.rows(table, None)).transpose()?;
        let rows = rows.unwrap_or_default();
        let rows = rows.iter().map(|row| encode(definition, row)).collect();
        Ok(Page { rows, ..page })
    }

    /// Returns the first rows of a range, or the last ones, of a table that is stored in another order.
    fn sorted_page(
        &self,
        table: ChainTable,
        range: &KeyRange,
        height: Height,
    ) -> Result<Page, StorageError> {
        let definition = self.definition(table);
        let mut rows = BTreeMap::new();
        let mut is_part = false;
        all_rows(
            table,
            &self.sources,
            &self.view,
            &self.log,
            height,
            &mut |row| {
                let (key, columns) = encode(definition, &row);
                if range.start <= key && key < range.end {
                    rows.insert(key, columns);
                    is_part |= limit(&mut rows, range.direction);
                }
                ControlFlow::Continue(())
            },
        )?;
        let (mut start, mut end) = (range.start.clone(), range.end.clone());
        if is_part {
            match range.direction {
                Direction::Forward => {
                    let last = rows.last_key_value().map(|(key, _)| key.clone());
                    end = last.unwrap_or_default();
                    end.push(0);
                }
                Direction::Backward => {
                    start = rows
                        .first_key_value()
                        .map(|(key, _)| key.clone())
                        .unwrap_or_default();
                }
            }
        }
        Ok(Page {
            start,
            end,
            height,
            rows,
        })
    }

    /// Passes the entries of the index of transaction ids to `visit`.
    fn scan_ids(
        &self,
        start: &[u8],
        mut visit: impl FnMut(Vec<u8>, Vec<u8>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        let table = self.definition(ChainTable::Transactions);
        let scanned = self.view.scan_transactions(first_id(start), |id, place| {
            if place.height > self.latest {
                return ControlFlow::Continue(());
            }
            let row = location_key(table, place);
            let id = Text::new(id.to_string()).expect("it is hex");
            let entry = index_entry_key(table, &table.indexes[0], &[Datum::Text(id)], &row);
            visit(entry, row)
        });
        scanned.map_err(StorageError::new)
    }
}

/// Returns the key of a transaction.
fn location_key(table: &Table, place: TransactionLocation) -> Vec<u8> {
    let height = Datum::Int8(to_bigint(place.height));
    let position = Datum::Int4(i32::try_from(place.position).unwrap_or(i32::MAX));
    row_key(table, &[height, position], None)
}

/// Returns an id that is not after the first one from a key of the index on.
fn first_id(key: &[u8]) -> TransactionId {
    let text = key.get(PREFIX_BYTES + 1..).unwrap_or_default();
    let mut digits = [0; 2 * Hash::BYTES];
    for index in 0..digits.len() {
        digits[index] = match text.get(index) {
            Some(own @ b'0'..=b'9') => own - b'0',
            Some(own @ b'a'..=b'f') => own - b'a' + 10,
            // All ids with the digits so far come before the text.
            Some(own) if *own > b'f' => {
                digits[index..].fill(15);
                break;
            }
            _ => break,
        };
    }
    let mut bytes = [0; Hash::BYTES];
    for (byte, pair) in bytes.iter_mut().zip(digits.chunks(2)) {
        *byte = pair[0] << 4 | pair[1];
    }
    TransactionId::new(Hash::new(bytes))
}

/// Passes rows to `visit` in a direction, and reports whether it broke.
fn visit_all(
    rows: &BTreeMap<Vec<u8>, Vec<u8>>,
    range: &KeyRange,
    visit: VisitPair<'_>,
) -> ControlFlow<()> {
    if range.start >= range.end {
        return ControlFlow::Continue(());
    }
    let mut rows = rows.range(range.start.clone()..range.end.clone());
    match range.direction {
        Direction::Forward => rows.try_for_each(|(key, columns)| visit(key, columns)),
        Direction::Backward => rows
            .rev()
            .try_for_each(|(key, columns)| visit(key, columns)),
    }
}

impl ExternalRows for ChainRows {
    fn heights(&self) -> RangeInclusive<u64> {
        self.view.oldest().get()..=self.latest.get()
    }

    fn get_row(
        &self,
        key: &[u8],
        height: Option<u64>,
        visit: &mut dyn FnMut(&[u8]),
    ) -> Result<(), StorageError> {
        let Some(table) = ChainTable::of_key(key) else {
            return Ok(());
        };
        let at = self.height(table, height)?;
        if matches!(table, ChainTable::Accounts | ChainTable::Notarizations) {
            let Some(state_key) = text_of(key).and_then(|text| find_state_key(table, text)) else {
                return Ok(());
            };
            let value = self
                .view
                .get_at(&state_key, at)
                .map_err(StorageError::new)?;
            let row = value
                .map(|value| state_row(&state_key, &value))
                .transpose()?;
            if let Some(row) = row.flatten() {
                let (own, columns) = encode(self.definition(table), &row);
                // Another spelling of the same address is another text.
                if own == key {
                    visit(&columns);
                }
            }
            return Ok(());
        }
        if table.has_heights() {
            if let Some(columns) = self.block_row(table, key, at)? {
                visit(&columns);
            }
            return Ok(());
        }
        let range = KeyRange {
            start: key.to_vec(),
            end: [key, &[0]].concat(),
            direction: Direction::Forward,
        };
        if let Some(columns) = self.page(table, &range, at)?.rows.get(key) {
            visit(columns);
        }
        Ok(())
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        height: Option<u64>,
        visit: VisitPair<'_>,
    ) -> Result<(), StorageError> {
        let Some(table) = ChainTable::of_key(&range.start) else {
            return Ok(());
        };
        let height = self.height(table, height)?;
        let mut rest = range.clone();
        while rest.start < rest.end {
            let page = self.page(table, &rest, height)?;
            if visit_all(&page.rows, &rest, visit).is_break() {
                break;
            }
            match rest.direction {
                Direction::Forward => rest.start.clone_from(&page.end),
                Direction::Backward => rest.end.clone_from(&page.start),
            }
        }
        Ok(())
    }

    fn scan_entries(&self, range: &KeyRange, visit: VisitPair<'_>) -> Result<(), StorageError> {
        if range.direction == Direction::Forward {
            return self.scan_ids(&range.start, |entry, row| {
                if entry >= range.end {
                    return ControlFlow::Break(());
                }
                if entry < range.start {
                    return ControlFlow::Continue(());
                }
                visit(&entry, &row)
            });
        }
        let mut rest = range.clone();
        loop {
            let (mut entries, mut is_part) = (BTreeMap::new(), false);
            self.scan_ids(&rest.start, |entry, row| {
                if entry >= rest.end {
                    return ControlFlow::Break(());
                }
                if entry >= rest.start {
                    entries.insert(entry, row);
                    is_part |= limit(&mut entries, rest.direction);
                }
                ControlFlow::Continue(())
            })?;
            if visit_all(&entries, &rest, visit).is_break() || !is_part {
                return Ok(());
            }
            rest.end = entries
                .first_key_value()
                .map(|(key, _)| key.clone())
                .unwrap_or_default();
        }
    }
}
