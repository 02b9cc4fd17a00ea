//! Keys: bytes that sort like the values of the columns.
//!
//! ```text
//! table u32 ‖ index u32 ‖ column ‖ column ‖ …
//! column = 1 ‖ value | 2 NULL, sorted last | 0 NULL, sorted first
//! ```
//!
//! Numbers are most significant byte first. In a descending column, each bit of the value is
//! inverted.
//!
//! Invariants, for the keys of an index:
//! - they sort like the values, and equal values have equal keys. So a key does not contain
//!   the scale of a number or the padding of a `char(n)`; the row does;
//! - each column ends by itself: no key is a prefix of another, and a key may be followed by
//!   more columns.

mod columns;
mod layout;
mod value;

pub use self::columns::{KeyError, split_key_column};
pub use self::layout::{KeyLayout, cell_text, key_column_text, parse_cell, scalar_type};
use crate::datum::Datum;

const NULL_FIRST: u8 = 0;
const VALUE: u8 = 1;
const NULL_LAST: u8 = 2;

/// Index of a table. All its keys begin with these numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct IndexId {
    /// Number of the table.
    pub table: u32,
    /// Number of the index within the table.
    pub index: u32,
}

/// Order of a column of an index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColumnOrder {
    /// `DESC`: greater values come first.
    pub is_descending: bool,
    /// `NULLS FIRST`, in either direction.
    pub has_nulls_first: bool,
}

impl ColumnOrder {
    /// Order without options: `ASC NULLS LAST`.
    pub const ASCENDING: Self = Self {
        is_descending: false,
        has_nulls_first: false,
    };
    /// Order of `DESC` without further options: `DESC NULLS FIRST`.
    pub const DESCENDING: Self = Self {
        is_descending: true,
        has_nulls_first: true,
    };
}

/// Key under construction.
#[derive(Clone, Debug)]
pub struct KeyBuilder {
    bytes: Vec<u8>,
}

impl KeyBuilder {
    /// Creates the prefix of all keys of an index.
    pub fn new(id: IndexId) -> Self {
        let mut bytes = Vec::with_capacity(32);
        bytes.extend_from_slice(&id.table.to_be_bytes());
        bytes.extend_from_slice(&id.index.to_be_bytes());
        Self { bytes }
    }

    /// Appends a column. The value must have the type of the column.
    pub fn push(&mut self, datum: &Datum, order: ColumnOrder) {
        if datum.is_null() {
            self.bytes.push(if order.has_nulls_first {
                NULL_FIRST
            } else {
                NULL_LAST
            });
            return;
        }
        self.bytes.push(VALUE);
        let start = self.bytes.len();
        value::encode(datum, &mut self.bytes);
        if order.is_descending {
            for byte in &mut self.bytes[start..] {
                *byte = !*byte;
            }
        }
    }

    /// Returns the bytes so far: a key, or the prefix of several.
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Returns the key.
    pub fn into_bytes(self) -> Vec<u8> {
        self.bytes
    }
}

/// Returns the smallest key after all keys with the prefix; `None` if no key can be larger.
pub fn prefix_end(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}
