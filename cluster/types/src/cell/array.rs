//! Cell of an array: its shape, then the cells of its elements.
//!
//! ```text
//! dimensions u8 ‖ has NULL u8 ‖ { length u32 ‖ lower bound i32 } ‖ elements
//! ```
//!
//! If there are NULLs, each element begins with 0 for NULL or 1. Cells of types without a fixed
//! length have it in front, as `u32`.

use super::reader::{Reader, write_sized};
use super::{CellError, decode_cell_within, encode_cell};
use crate::array::{Array, DIMENSION_COUNT_MAX, Dimension};
use crate::column_type::ColumnType;
use crate::datum::Datum;

pub(super) fn encode(array: &Array, out: &mut Vec<u8>) {
    let has_null = array.elements().iter().any(Datum::is_null);
    let dimensions = array.dimensions();
    out.push(u8::try_from(dimensions.len()).expect("there are at most six dimensions"));
    out.push(u8::from(has_null));
    for dimension in dimensions {
        out.extend_from_slice(&dimension.length.to_le_bytes());
        out.extend_from_slice(&dimension.lower_bound.to_le_bytes());
    }
    for element in array.elements() {
        if has_null {
            out.push(u8::from(!element.is_null()));
        }
        match element {
            Datum::Null => {}
            Datum::Numeric(_)
            | Datum::Text(_)
            | Datum::Char(_)
            | Datum::Bytea(_)
            | Datum::Enum(_)
            | Datum::Jsonb(_)
            | Datum::Array(_) => write_sized(out, |out| encode_cell(element, out)),
            _ => encode_cell(element, out),
        }
    }
}

/// Returns the length of all cells of a type; `None` if it varies.
fn fixed_length(element_type: &ColumnType) -> Option<usize> {
    match element_type {
        ColumnType::Bool => Some(1),
        ColumnType::Int2 => Some(2),
        ColumnType::Int4 | ColumnType::Float4 | ColumnType::Date => Some(4),
        ColumnType::Int8
        | ColumnType::Float8
        | ColumnType::Time(_)
        | ColumnType::Timestamp(_)
        | ColumnType::Timestamptz(_) => Some(8),
        ColumnType::Interval(_) | ColumnType::Uuid => Some(16),
        ColumnType::Numeric(_)
        | ColumnType::Text
        | ColumnType::Varchar(_)
        | ColumnType::Char(_)
        | ColumnType::Bytea
        | ColumnType::Enum(_)
        | ColumnType::Jsonb
        | ColumnType::Array(_) => None,
    }
}

pub(super) fn decode(
    element_type: &ColumnType,
    cell: &[u8],
    digit_count_max: usize,
) -> Result<Array, CellError> {
    let mut reader = Reader::new(cell);
    let dimension_count = usize::from(reader.byte()?);
    let has_null = match reader.byte()? {
        0 => false,
        1 => true,
        _ => return Err(CellError::new("the NULL mark of an array is 0 or 1")),
    };
    if dimension_count > DIMENSION_COUNT_MAX {
        return Err(CellError::new("an array has more than six dimensions"));
    }
    let mut dimensions = Vec::with_capacity(dimension_count);
    for _ in 0..dimension_count {
        dimensions.push(Dimension {
            length: u32::from_le_bytes(reader.array()?),
            lower_bound: i32::from_le_bytes(reader.array()?),
        });
    }
    let mut elements = Vec::new();
    let fixed_length = fixed_length(element_type);
    while !reader.is_empty() {
        if has_null {
            match reader.byte()? {
                0 => {
                    elements.push(Datum::Null);
                    continue;
                }
                1 => {}
                _ => return Err(CellError::new("an element begins with 0 or 1")),
            }
        }
        let element = match fixed_length {
            Some(length) => reader.bytes(length)?,
            None => reader.sized()?,
        };
        elements.push(decode_cell_within(element_type, element, digit_count_max)?);
    }
    if has_null != elements.iter().any(Datum::is_null) {
        return Err(CellError::new("the array has a NULL mark without NULL"));
    }
    Array::new(dimensions, elements)
        .map_err(|_| CellError::new("the dimensions do not match the elements"))
}
