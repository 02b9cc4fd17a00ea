//! Cells: the stored bytes of a value.
//!
//! Where Arrow has the type, a cell is Arrow's, least significant byte first. Others have a
//! format of their own, with lengths before content. Records hash cells as they are stored.
//!
//! Invariants:
//! - each value has one cell. Values that are equal but written differently, such as `1.0` and
//!   `1.00`, have different cells;
//! - only the cell of a value decodes, and never to more memory than in proportion to its
//!   length.
//!
//! Modifiers do not matter: a value has the same cell in a `numeric` and in a `numeric(10,2)`.

mod array;
mod jsonb;
mod numeric;
mod reader;

use std::sync::Arc;

use self::reader::Reader;
use crate::character::Text;
use crate::column_type::ColumnType;
use crate::datetime::{Date, Interval, Time, Timestamp};
use crate::datum::Datum;
use crate::float::{float4_bits, float8_bits};
use crate::uuid::Uuid;

/// Error for bytes that are not a cell of the type: the store is corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid cell: {rule}")]
pub struct CellError {
    rule: &'static str,
}

impl CellError {
    /// A number exceeds the limit of [`decode_cell_within`].
    pub const LONG_NUMBER: Self = Self::new("a number is too long");
    const LENGTH: Self = Self::new("the length is wrong");

    const fn new(rule: &'static str) -> Self {
        Self { rule }
    }
}

/// Appends the cell of a value.
///
/// # Panics
///
/// NULL has no cell: the row marks it. Neither has a record. Text and byte strings inside of an array or `jsonb`
/// must be shorter than 4 GiB.
pub fn encode_cell(datum: &Datum, out: &mut Vec<u8>) {
    match datum {
        Datum::Null | Datum::Record(_) => panic!("only values of columns have cells"),
        Datum::Bool(value) => out.push(u8::from(*value)),
        Datum::Int2(number) => out.extend_from_slice(&number.to_le_bytes()),
        Datum::Int4(number) => out.extend_from_slice(&number.to_le_bytes()),
        Datum::Int8(number) => out.extend_from_slice(&number.to_le_bytes()),
        Datum::Float4(number) => out.extend_from_slice(&float4_bits(*number).to_le_bytes()),
        Datum::Float8(number) => out.extend_from_slice(&float8_bits(*number).to_le_bytes()),
        Datum::Numeric(number) => numeric::encode(number, out),
        Datum::Text(text) | Datum::Char(text) => out.extend_from_slice(text.as_bytes()),
        Datum::Bytea(bytes) => out.extend_from_slice(bytes),
        Datum::Date(date) => out.extend_from_slice(&date.get().to_le_bytes()),
        Datum::Time(time) => out.extend_from_slice(&time.get().to_le_bytes()),
        Datum::Timestamp(timestamp) | Datum::Timestamptz(timestamp) => {
            out.extend_from_slice(&timestamp.get().to_le_bytes());
        }
        Datum::Interval(interval) => {
            out.extend_from_slice(&interval.months.to_le_bytes());
            out.extend_from_slice(&interval.days.to_le_bytes());
            out.extend_from_slice(&interval.micros.to_le_bytes());
        }
        Datum::Uuid(uuid) => out.extend_from_slice(uuid.as_bytes()),
        Datum::Enum(label) => out.extend_from_slice(label.text().as_bytes()),
        Datum::Jsonb(value) => jsonb::encode(value, out),
        Datum::Array(array) => array::encode(array, out),
    }
}

/// Decodes the cell of a value of the type.
pub fn decode_cell(column_type: &ColumnType, cell: &[u8]) -> Result<Datum, CellError> {
    decode_cell_within(column_type, cell, usize::MAX)
}

/// Like [`decode_cell`], but refuses longer numbers, which take quadratic time.
pub fn decode_cell_within(
    column_type: &ColumnType,
    cell: &[u8],
    digit_count_max: usize,
) -> Result<Datum, CellError> {
    Ok(match column_type {
        ColumnType::Bool => match cell {
            [0] => Datum::Bool(false),
            [1] => Datum::Bool(true),
            _ => return Err(CellError::new("a boolean is the byte 0 or 1")),
        },
        ColumnType::Int2 => Datum::Int2(i16::from_le_bytes(fixed(cell)?)),
        ColumnType::Int4 => Datum::Int4(i32::from_le_bytes(fixed(cell)?)),
        ColumnType::Int8 => Datum::Int8(i64::from_le_bytes(fixed(cell)?)),
        ColumnType::Float4 => {
            let bits = u32::from_le_bytes(fixed(cell)?);
            let number = f32::from_bits(bits);
            check_nan(float4_bits(number) == bits)?;
            Datum::Float4(number)
        }
        ColumnType::Float8 => {
            let bits = u64::from_le_bytes(fixed(cell)?);
            let number = f64::from_bits(bits);
            check_nan(float8_bits(number) == bits)?;
            Datum::Float8(number)
        }
        ColumnType::Numeric(_) => Datum::Numeric(numeric::decode(cell, digit_count_max)?),
        ColumnType::Text | ColumnType::Varchar(_) => Datum::Text(decode_text(cell)?),
        ColumnType::Char(_) => Datum::Char(decode_text(cell)?),
        ColumnType::Bytea => Datum::Bytea(cell.into()),
        ColumnType::Date => Datum::Date(
            Date::new(i32::from_le_bytes(fixed(cell)?))
                .ok_or(CellError::new("the date is out of range"))?,
        ),
        ColumnType::Time(_) => Datum::Time(
            Time::new(i64::from_le_bytes(fixed(cell)?))
                .ok_or(CellError::new("the time is out of range"))?,
        ),
        ColumnType::Timestamp(_) => Datum::Timestamp(decode_timestamp(cell)?),
        ColumnType::Timestamptz(_) => Datum::Timestamptz(decode_timestamp(cell)?),
        ColumnType::Interval(_) => {
            let mut reader = Reader::new(cell);
            let interval = Interval {
                months: i32::from_le_bytes(reader.array()?),
                days: i32::from_le_bytes(reader.array()?),
                micros: i64::from_le_bytes(reader.array()?),
            };
            reader.finish()?;
            Datum::Interval(interval)
        }
        ColumnType::Uuid => Datum::Uuid(Uuid::new(fixed(cell)?)),
        ColumnType::Enum(enum_type) => {
            let label = std::str::from_utf8(cell).ok();
            let label = label.and_then(|label| enum_type.find(label));
            Datum::Enum(label.cloned().ok_or(CellError::new("no such enum label"))?)
        }
        ColumnType::Jsonb => Datum::Jsonb(Arc::new(jsonb::decode(cell, digit_count_max)?)),
        ColumnType::Array(element) => {
            Datum::Array(Arc::new(array::decode(element, cell, digit_count_max)?))
        }
    })
}

fn fixed<const LENGTH: usize>(cell: &[u8]) -> Result<[u8; LENGTH], CellError> {
    cell.try_into().map_err(|_| CellError::LENGTH)
}

fn check_nan(is_canonical: bool) -> Result<(), CellError> {
    if is_canonical {
        Ok(())
    } else {
        Err(CellError::new("NaN has other bits"))
    }
}

fn decode_text(cell: &[u8]) -> Result<Text, CellError> {
    let text = std::str::from_utf8(cell).map_err(|_| CellError::new("text is not UTF-8"))?;
    Text::new(text).map_err(|_| CellError::new("text contains the character NUL"))
}

fn decode_timestamp(cell: &[u8]) -> Result<Timestamp, CellError> {
    Timestamp::new(i64::from_le_bytes(fixed(cell)?))
        .ok_or(CellError::new("the timestamp is out of range"))
}
