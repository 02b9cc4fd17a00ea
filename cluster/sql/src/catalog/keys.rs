//! Keys of rows and index entries.
//!
//! ```text
//! row            table ‖ 0 ‖ primary key, or a hidden `bigint`
//! index entry    table ‖ number ‖ columns of the index ‖ key of the row, if needed
//! ```
//!
//! The key of the row is a part of an entry unless the columns alone must be unique. Each entry
//! leads to the key of its row in any case.

use pyralog_types::command::KEY_PREFIX_BYTES;
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder};

use super::table::{Index, RowKey, Table};

/// Returns the prefix of the keys of all rows of a table.
pub fn row_prefix(table: &Table) -> KeyBuilder {
    KeyBuilder::new(IndexId {
        table: table.id.get(),
        index: 0,
    })
}

/// Returns the prefix of the keys of all entries of an index.
pub fn index_prefix(table: &Table, index: &Index) -> KeyBuilder {
    KeyBuilder::new(IndexId {
        table: table.id.get(),
        index: index.number,
    })
}

/// Returns the key of a row with these values. `hidden` is the key of a row in a table without
/// primary key.
///
/// # Panics
///
/// The row must have a value for each column of the key, and a hidden key if the table needs
/// one.
pub fn row_key(table: &Table, row: &[Datum], hidden: Option<i64>) -> Vec<u8> {
    let mut key = row_prefix(table);
    match &table.key {
        RowKey::Columns(columns) => {
            for column in columns {
                key.push(&row[column.to_index()], ColumnOrder::ASCENDING);
            }
        }
        RowKey::Hidden => {
            let hidden = hidden.expect("the caller gives a key for a table without one");
            key.push(&Datum::Int8(hidden), ColumnOrder::ASCENDING);
        }
    }
    key.into_bytes()
}

/// Returns the key of an index entry. `values` are those of the columns of the index.
pub fn index_entry_key(table: &Table, index: &Index, values: &[Datum], row_key: &[u8]) -> Vec<u8> {
    let mut key = index_prefix(table, index);
    for (value, column) in values.iter().zip(&index.columns) {
        key.push(value, column.order);
    }
    let has_distinct_null = index.has_distinct_nulls && values.iter().any(Datum::is_null);
    let mut key = key.into_bytes();
    if !index.is_unique || has_distinct_null {
        key.extend_from_slice(&row_key[KEY_PREFIX_BYTES..]);
    }
    key
}
