//! Erasures: which content a transaction has erased, and the remains of a row without some columns.
//!
//! A transaction that erases content inserts rows into the tables [`TableId::ERASURES`] and
//! [`TableId::ERASED_COLUMNS`]. So an audit knows which content may be missing, and reports any other.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_kv::{RowError, RowValue as _};
use pyralog_primitives::LeafIndex;
use pyralog_records::{
    ColumnValues, Operation, RecordSalts, Schema, TransactionNumber, push_value,
};
use pyralog_types::Datum;
use pyralog_types::command::{TableId, Write};

use crate::header::ClusterId;
use crate::rows::StoredRow;
use crate::schemas::{HashedSchema, write_to};

/// Erasure of rows by a transaction, as a row of the table [`TableId::ERASURES`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Erasure {
    /// Transaction.
    pub transaction: TransactionNumber,
    /// Role that has erased the rows.
    pub role: String,
    /// Number of rows.
    pub row_count: u64,
    /// Records of the rows before the transaction.
    pub records: Vec<LeafIndex>,
    /// Records of the transaction that delete the rows: their distances from the record of this row.
    pub deletions: Vec<u64>,
}

impl Erasure {
    /// Returns the write that inserts the row.
    pub fn write(&self, cluster: ClusterId) -> Write {
        let numbers = |numbers: &mut dyn Iterator<Item = u64>| {
            let bytes: Vec<u8> = numbers.flat_map(u64::to_le_bytes).collect();
            bytes
        };
        let transaction = self.transaction.get().cast_signed();
        let mut values = Vec::new();
        push_value(Some(&transaction.to_le_bytes()), &mut values);
        push_value(Some(self.role.as_bytes()), &mut values);
        push_value(Some(&self.row_count.to_le_bytes()), &mut values);
        let records = numbers(&mut self.records.iter().map(|record| record.get()));
        push_value(Some(&records), &mut values);
        let deletions = numbers(&mut self.deletions.iter().copied());
        push_value(Some(&deletions), &mut values);
        let key = Datum::Int8(transaction);
        write_to(cluster, TableId::ERASURES, &key, None, values)
    }

    /// Reads the role and the number of rows from the values of a row.
    pub(crate) fn read_summary(values: &[u8]) -> Option<(String, u64)> {
        let mut values = ColumnValues::new(values).skip(1);
        let role = String::from_utf8(values.next()?.ok()??.to_vec()).ok()?;
        let row_count = values.next()?.ok()??.try_into().ok()?;
        Some((role, u64::from_le_bytes(row_count)))
    }

    /// Returns the indexes of all erased records from the values of a row and its record.
    pub(crate) fn read_records(values: &[u8], own: LeafIndex) -> Option<Vec<u64>> {
        let mut values = ColumnValues::new(values).skip(3);
        let mut numbers = || {
            let (numbers, rest) = values.next()?.ok()??.as_chunks();
            let numbers = numbers.iter().map(|number| u64::from_le_bytes(*number));
            rest.is_empty().then(|| numbers.collect::<Vec<u64>>())
        };
        let mut records = numbers()?;
        let deletions = numbers()?;
        records.extend(
            deletions
                .iter()
                .map(|distance| own.get().saturating_add(*distance)),
        );
        Some(records)
    }
}

/// Erasure of columns by a transaction, as a row of the table [`TableId::ERASED_COLUMNS`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ColumnErasure {
    /// Transaction.
    pub transaction: TransactionNumber,
    /// Role that has erased the columns.
    pub role: String,
    /// Number of rows.
    pub row_count: u64,
    /// Erased columns with the records that contained them.
    pub changes: Vec<ErasedColumns>,
}

/// Columns that were erased from some records.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ErasedColumns {
    /// Positions of the columns in their table.
    pub columns: Vec<u16>,
    /// Records.
    pub records: Vec<LeafIndex>,
}

impl ColumnErasure {
    /// Returns the write that inserts the row.
    pub fn write(&self, cluster: ClusterId) -> Write {
        let transaction = self.transaction.get().cast_signed();
        let mut values = Vec::new();
        push_value(Some(&transaction.to_le_bytes()), &mut values);
        push_value(Some(self.role.as_bytes()), &mut values);
        push_value(Some(&self.row_count.to_le_bytes()), &mut values);
        let changes = borsh::to_vec(&self.changes).expect("writing to memory cannot fail");
        push_value(Some(&changes), &mut values);
        let key = Datum::Int8(transaction);
        write_to(cluster, TableId::ERASED_COLUMNS, &key, None, values)
    }

    /// Reads the changes from the values of a row.
    pub(crate) fn read_changes(values: &[u8]) -> Option<Vec<ErasedColumns>> {
        let changes = ColumnValues::new(values).nth(3)?.ok()??;
        borsh::from_slice(changes).ok()
    }
}

/// Effect of an erasure of columns on a stored version of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnEffect {
    /// The version has no such column.
    None,
    /// The version loses these columns.
    Columns,
    /// The version loses its whole content, because a column was a part of its key.
    Row,
}

impl ColumnEffect {
    pub(crate) fn new(schema: &Schema, operation: Operation, erased: &[u16]) -> Self {
        let columns = schema.fields.iter().flat_map(|field| field.columns.iter());
        let mut effect = Self::None;
        for (column, _) in columns.zip(0_u16..).filter(|(_, at)| erased.contains(at)) {
            if column.key_position > 0 {
                return Self::Row;
            }
            // The record of a deletion has only the key.
            if operation != Operation::Delete {
                effect = Self::Columns;
            }
        }
        effect
    }
}

/// Returns the encoding of a stored version without some columns; `None` if nothing of it remains.
pub(crate) fn erase_columns(
    schema: &HashedSchema,
    stored: Vec<u8>,
    erased: &[u16],
) -> Result<Option<Vec<u8>>, RowError> {
    let row = StoredRow::read(&stored)?;
    match ColumnEffect::new(&schema.schema, row.operation, erased) {
        ColumnEffect::None => return Ok(Some(stored)),
        ColumnEffect::Columns => {}
        ColumnEffect::Row => return Ok(None),
    }
    let is_erased = |field: usize| {
        let columns = field_columns(&schema.schema, field);
        columns.into_iter().any(|column| erased.contains(&column))
    };
    let remaining = row
        .to_content(schema)
        .erase_fields(&schema.schema, is_erased);
    let remaining = remaining.map_err(|_| RowError::Invalid)?;
    let mut rest = Vec::with_capacity(stored.len());
    let without = StoredRow {
        salts: RecordSalts::Remaining(&remaining.salts),
        values: &remaining.columns,
        ..row
    };
    without.write(&mut rest);
    Ok(Some(rest))
}

/// Returns the positions of the columns of a field.
pub(crate) fn field_columns(schema: &Schema, field: usize) -> Vec<u16> {
    let mut fields = schema.fields.iter().map(|field| field.columns.len());
    let start: usize = fields.by_ref().take(field).sum();
    let count = fields.next().unwrap_or_default();
    let columns = (0_u16..).skip(start).take(count);
    columns.collect()
}
