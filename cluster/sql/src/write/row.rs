//! Stored rows: encoding, decoding, and their text in errors.

use pyralog_records::{ColumnValues, push_value};
use pyralog_types::storage::StoredRow;
use pyralog_types::{Datum, SqlError, SqlState, decode_cell, encode_cell};

use crate::catalog::{ColumnPosition, RowKey, Table};
use crate::expression::output_text;
use crate::session::Environment;
use crate::sql_type::SqlType;

/// Maximum length of a value in the description of a row, as in PostgreSQL.
const DESCRIBED_BYTES_MAX: usize = 64;
/// Initial capacity of an encoded row. Too low: the buffer grows in several steps. Too high: unused memory.
const ROW_BUFFER_BYTES_INITIAL: usize = 128;

/// Returns the encoded values of a row.
pub(crate) fn encode_row(row: &[Datum]) -> Vec<u8> {
    let mut values = Vec::with_capacity(ROW_BUFFER_BYTES_INITIAL);
    let mut cell = Vec::with_capacity(ROW_BUFFER_BYTES_INITIAL);
    for datum in row {
        if datum.is_null() {
            push_value(None, &mut values);
        } else {
            cell.clear();
            encode_cell(datum, &mut cell);
            push_value(Some(&cell), &mut values);
        }
    }
    values
}

/// Returns the encoded values of a deleted row: those of the key, and NULL elsewhere.
pub(super) fn encode_deletion(table: &Table, row: &[Datum]) -> Vec<u8> {
    let mut rest = vec![Datum::Null; row.len()];
    if let RowKey::Columns(columns) = &table.key {
        for column in columns {
            rest[column.to_index()] = row[column.to_index()].clone();
        }
    }
    encode_row(&rest)
}

/// Decodes all columns of a stored row.
pub(crate) fn decode_row(table: &Table, stored: StoredRow<'_>) -> Result<Vec<Datum>, SqlError> {
    let corrupt = |reason: &dyn std::fmt::Display| {
        let message = format!("a stored row is invalid: {reason}");
        SqlError::new(SqlState::DATA_CORRUPTED, message)
    };
    let mut cells = ColumnValues::new(stored.columns);
    let columns = table.columns.iter().map(|column| match cells.next() {
        Some(Ok(Some(cell))) if !column.is_dropped => {
            decode_cell(&column.column_type, cell).map_err(|error| corrupt(&error))
        }
        Some(Ok(_)) => Ok(Datum::Null),
        Some(Err(error)) => Err(corrupt(&error)),
        None => Ok(column.missing.clone()),
    });
    columns.collect()
}

/// Returns `(1, abc, null)` for the detail of an error.
pub(super) fn describe_row(
    table: &Table,
    row: &[Datum],
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    let mut description = String::new();
    for (position, column) in table.visible_columns() {
        let datum = &row[position.to_index()];
        let mut text = if datum.is_null() {
            "null".to_owned()
        } else {
            output_text(datum, &SqlType::from(&column.column_type), environment)?
        };
        if text.len() > DESCRIBED_BYTES_MAX {
            text.truncate(text.floor_char_boundary(DESCRIBED_BYTES_MAX));
            text += "...";
        }
        description += if description.is_empty() { "(" } else { ", " };
        description += &text;
    }
    Ok(description + if table.columns.is_empty() { "()" } else { ")" })
}

/// Returns `(a, b)=(1, 2)` for the detail of an error.
pub(super) fn describe_key(
    names: &[String],
    values: &[(Datum, SqlType)],
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    let values = values.iter().map(|(datum, sql_type)| {
        if datum.is_null() {
            Ok("null".to_owned())
        } else {
            output_text(datum, sql_type, environment)
        }
    });
    let values = values.collect::<Result<Vec<_>, _>>()?;
    Ok(format!("({})=({})", names.join(", "), values.join(", ")))
}

/// Returns the values of columns with their types.
pub(super) fn typed_values(
    table: &Table,
    columns: &[ColumnPosition],
    row: &[Datum],
) -> Vec<(Datum, SqlType)> {
    let columns = columns.iter().map(|position| {
        let column = &table.columns[position.to_index()];
        let sql_type = SqlType::from(&column.column_type);
        (row[position.to_index()].clone(), sql_type)
    });
    columns.collect()
}

/// Returns the names of columns as identifiers.
pub(super) fn column_names(table: &Table, columns: &[ColumnPosition]) -> Vec<String> {
    let columns = columns.iter();
    let names = columns.map(|position| &table.columns[position.to_index()].name);
    names.map(ToString::to_string).collect()
}
