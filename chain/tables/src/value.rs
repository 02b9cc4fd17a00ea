//! Values: their limits, the cost of reading them, and casts.

use pyralog_types::scalar::{arithmetic, integer, string, text_datum};
use pyralog_types::{
    CellError, ColumnType, Date, Datum, Jsonb, Numeric, SqlError, SqlState, decode_cell_within,
    without_padding,
};

use crate::error::{check_limit, exceeds};
use crate::form::{Scalar, Type};
use crate::meter::{BYTE_COST, DECODED_BYTE_COST, Meter, STEP_COST};

/// Maximum length of a text that a function creates. Too low: values of columns cannot be joined. Too high: an
/// expression takes much memory.
const VALUE_BYTES_MAX: usize = 128 << 10;
/// Maximum digits of a number. Too low: the product of two 256-bit numbers does not fit. Too high: arithmetic takes
/// quadratic time.
const DIGIT_COUNT_MAX: usize = 256;
const DIGITS: &str = "the number of digits of a number";
/// Size of an element of an array or document, without its content.
const ITEM_SIZE: usize = 16;

/// Returns the cost of reading all of a value.
pub(crate) fn read_cost(value: &Datum) -> usize {
    BYTE_COST * size(value)
}

fn size(value: &Datum) -> usize {
    match value {
        Datum::Text(text) | Datum::Char(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        Datum::Numeric(number) => number_size(number),
        Datum::Array(array) => array
            .elements()
            .iter()
            .map(|element| ITEM_SIZE + size(element))
            .sum(),
        Datum::Jsonb(document) => document_size(document),
        _ => 0,
    }
}

fn number_size(number: &Numeric) -> usize {
    128 + 2 * number.long_digit_count()
}

fn document_size(document: &Jsonb) -> usize {
    ITEM_SIZE
        + match document {
            Jsonb::Null | Jsonb::Bool(_) => 0,
            Jsonb::Number(number) => number_size(number.get()),
            Jsonb::String(text) => text.len(),
            Jsonb::Array(array) => array.items().iter().map(document_size).sum(),
            Jsonb::Object(object) => object
                .entries()
                .iter()
                .map(|(key, value)| ITEM_SIZE + key.len() + document_size(value))
                .sum(),
        }
}

/// Checks the result of a function.
pub(crate) fn check_result(value: Datum) -> Result<Datum, SqlError> {
    match &value {
        Datum::Numeric(number) => check_limit(DIGITS, number.long_digit_count(), DIGIT_COUNT_MAX)?,
        Datum::Text(_) | Datum::Bytea(_) => {
            check_limit("the length of a value", size(&value), VALUE_BYTES_MAX)?;
        }
        _ => {}
    }
    Ok(value)
}

/// Decodes a cell from a sender.
pub(crate) fn decode(
    column_type: &ColumnType,
    cell: &[u8],
    meter: &Meter,
) -> Result<Datum, SqlError> {
    meter.charge(STEP_COST + decoding_cost(column_type, cell.len()))?;
    decode_cell_within(column_type, cell, DIGIT_COUNT_MAX).map_err(|error| match error {
        CellError::LONG_NUMBER => exceeds(DIGITS, DIGIT_COUNT_MAX),
        _ => SqlError::new(
            SqlState::DATATYPE_MISMATCH,
            format!("a value is not of type {column_type}: {error}"),
        ),
    })
}

fn decoding_cost(column_type: &ColumnType, bytes: usize) -> usize {
    match column_type {
        ColumnType::Enum(labels) => BYTE_COST * (bytes + labels.labels().len()),
        // A label in an array takes at least four bytes.
        ColumnType::Array(element) => {
            DECODED_BYTE_COST * bytes + bytes / 4 * decoding_cost(element, 0)
        }
        ColumnType::Numeric(_) | ColumnType::Jsonb => 2 * DECODED_BYTE_COST * bytes,
        _ => BYTE_COST * bytes,
    }
}

/// Applies the modifier of a column, as an assignment does.
pub(crate) fn fit(
    column_type: &ColumnType,
    value: Datum,
    meter: &Meter,
) -> Result<Datum, SqlError> {
    let (element, count) = match (column_type, &value) {
        (ColumnType::Array(element), Datum::Array(array)) => (&**element, array.elements().len()),
        _ => (column_type, 1),
    };
    let padding = if let ColumnType::Char(length) = element {
        count * length.get()
    } else {
        0
    };
    meter.charge(STEP_COST + read_cost(&value) + BYTE_COST * padding)?;
    Ok(column_type.fit(value)?)
}

/// Applies a cast that [`Type::can_cast`] allows.
pub(crate) fn cast(value: Datum, target: Scalar, meter: &Meter) -> Result<Datum, SqlError> {
    meter.charge(4 * STEP_COST + read_cost(&value))?;
    let base = Type::from(target).base().scalar;
    let Some(base_type) = base.to_column_type().filter(|_| !value.is_null()) else {
        return Ok(value);
    };
    let converted = match (value, base) {
        (Datum::Text(text), Scalar::Text) => Datum::Text(text),
        (Datum::Text(text), Scalar::Char(_)) => Datum::Char(text),
        (Datum::Text(text), Scalar::Numeric(_)) => {
            check_limit(DIGITS, text.len(), DIGIT_COUNT_MAX)?;
            check_result(base_type.parse(&text)?)?
        }
        (Datum::Text(text), _) => base_type.parse(&text)?,
        (Datum::Char(text), Scalar::Text) => text_datum(without_padding(&text))?,
        (Datum::Bool(value), Scalar::Text) => text_datum(value.to_string())?,
        (Datum::Bool(value), Scalar::Int4) => Datum::Int4(value.into()),
        (value, Scalar::Text) => text_datum(value.to_string())?,
        (value, Scalar::Int2 | Scalar::Int4 | Scalar::Int8) => {
            arithmetic::to_integer(&value, &base_type)?
        }
        (value @ (Datum::Int2(_) | Datum::Int4(_) | Datum::Int8(_)), Scalar::Numeric(_)) => {
            Datum::Numeric(integer(&value)?.into())
        }
        (Datum::Date(date), Scalar::Timestamp(_)) => {
            Datum::Timestamp(arithmetic::to_timestamp(date)?)
        }
        (Datum::Timestamp(time), Scalar::Date) => Datum::Date(Date::from_timestamp(time)),
        (value, _) => value,
    };
    match target.to_column_type().filter(|_| target != base) {
        Some(limited @ (ColumnType::Varchar(Some(length)) | ColumnType::Char(length))) => {
            fit(&limited, string::cut(&converted, length.get()), meter)
        }
        Some(modified) => check_result(fit(&modified, converted, meter)?),
        None => Ok(converted),
    }
}
