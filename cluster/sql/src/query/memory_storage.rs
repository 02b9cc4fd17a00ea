//! Storage in memory.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use pyralog_records::push_value;
use pyralog_types::storage::{Direction, KeyRange, Storage, StorageError, StoredRow};
use pyralog_types::{Datum, encode_cell};

use crate::catalog::{Index, IndexTerm, Table, index_entry_key, row_key};

/// Rows in memory, for tests and tools.
#[derive(Clone, Debug, Default)]
pub struct MemoryStorage {
    rows: BTreeMap<Vec<u8>, Vec<u8>>,
    entries: BTreeMap<Vec<u8>, Vec<u8>>,
    next_hidden_key: i64,
}

impl MemoryStorage {
    /// Adds a row with its index entries. Indexes on expressions get no entries.
    pub fn insert(&mut self, table: &Table, row: &[Datum]) {
        self.next_hidden_key += 1;
        let key = row_key(table, row, Some(self.next_hidden_key));
        let mut columns = Vec::new();
        for datum in row {
            if datum.is_null() {
                push_value(None, &mut columns);
                continue;
            }
            let mut cell = Vec::new();
            encode_cell(datum, &mut cell);
            push_value(Some(&cell), &mut columns);
        }
        for index in &table.indexes {
            if let Some(values) = index_values(index, row) {
                let entry = index_entry_key(table, index, &values, &key);
                self.entries.insert(entry, key.clone());
            }
        }
        self.rows.insert(key, columns);
    }
}

/// Returns the values of the columns of an index.
fn index_values(index: &Index, row: &[Datum]) -> Option<Vec<Datum>> {
    let values = index.columns.iter().map(|column| match &column.term {
        IndexTerm::Column(position) => row.get(position.to_index()).cloned(),
        IndexTerm::Expression(..) => None,
    });
    values.collect()
}

/// Passes the values in a range to `visit` until it breaks.
fn visit_range<'a>(
    map: &'a BTreeMap<Vec<u8>, Vec<u8>>,
    range: &KeyRange,
    mut visit: impl FnMut(&'a [u8], &'a [u8]) -> ControlFlow<()>,
) {
    if range.start >= range.end {
        return;
    }
    let mut found = map.range(range.start.clone()..range.end.clone());
    loop {
        let next = match range.direction {
            Direction::Forward => found.next(),
            Direction::Backward => found.next_back(),
        };
        match next {
            Some((key, value)) if visit(key, value).is_continue() => {}
            _ => return,
        }
    }
}

impl Storage for MemoryStorage {
    fn get_row(
        &self,
        key: &[u8],
        visit: &mut dyn FnMut(StoredRow<'_>),
    ) -> Result<(), StorageError> {
        if let Some(columns) = self.rows.get(key) {
            visit(StoredRow {
                version: None,
                signer: None,
                columns,
            });
        }
        Ok(())
    }

    fn scan_rows(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], StoredRow<'_>) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        visit_range(&self.rows, range, |key, columns| {
            let version = None;
            visit(
                key,
                StoredRow {
                    version,
                    signer: None,
                    columns,
                },
            )
        });
        Ok(())
    }

    fn scan_entries(
        &self,
        range: &KeyRange,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>,
    ) -> Result<(), StorageError> {
        visit_range(&self.entries, range, visit);
        Ok(())
    }
}
