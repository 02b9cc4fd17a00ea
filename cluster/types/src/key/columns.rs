//! Division of a key into its columns.
//!
//! The key of an index entry ends with the primary key of the row. To find it, a reader skips
//! the columns of the index.

use super::value::{
    END, ESCAPED_ZERO, JSONB_ARRAY, JSONB_EMPTY_ARRAY_AT_TOP, JSONB_FALSE, JSONB_NULL,
    JSONB_NUMBER, JSONB_OBJECT, JSONB_STRING, JSONB_TRUE,
};
use super::{ColumnOrder, NULL_FIRST, NULL_LAST, VALUE};
use crate::array::DIMENSION_COUNT_MAX;
use crate::column_type::ColumnType;
use crate::jsonb::JSONB_DEPTH_MAX;

/// Error for bytes that are not a key of the columns: the store is corrupt.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the key does not match the types of its columns")]
pub struct KeyError;

/// Splits the first column off a key without its [`IndexId`](super::IndexId). Returns the
/// column and the rest.
///
/// It checks only what it needs to find the end of the column.
pub fn split_key_column<'key>(
    column_type: &ColumnType,
    order: ColumnOrder,
    key: &'key [u8],
) -> Result<(&'key [u8], &'key [u8]), KeyError> {
    let (mark, value) = key.split_first().ok_or(KeyError)?;
    let rest = match *mark {
        NULL_FIRST if order.has_nulls_first => value,
        NULL_LAST if !order.has_nulls_first => value,
        VALUE => {
            let mut skipper = Skipper {
                rest: value,
                inversion: if order.is_descending { u8::MAX } else { 0 },
            };
            skipper.value(column_type)?;
            skipper.rest
        }
        _ => return Err(KeyError),
    };
    Ok(key.split_at(key.len() - rest.len()))
}

/// Rest of a key, of which values are skipped.
struct Skipper<'key> {
    rest: &'key [u8],
    /// Bits that are inverted.
    inversion: u8,
}

impl Skipper<'_> {
    fn skip(&mut self, count: usize) -> Result<(), KeyError> {
        self.rest = self.rest.get(count..).ok_or(KeyError)?;
        Ok(())
    }

    fn byte(&mut self) -> Result<u8, KeyError> {
        let (first, rest) = self.rest.split_first().ok_or(KeyError)?;
        self.rest = rest;
        Ok(first ^ self.inversion)
    }

    fn count(&mut self) -> Result<u32, KeyError> {
        (0..4).try_fold(0, |count, _| Ok(count << 8 | u32::from(self.byte()?)))
    }

    /// Skips bytes up to the first `end`.
    fn until(&mut self, end: u8) -> Result<(), KeyError> {
        let end = end ^ self.inversion;
        let position = self.rest.iter().position(|byte| *byte == end);
        self.skip(position.ok_or(KeyError)? + 1)
    }

    fn value(&mut self, column_type: &ColumnType) -> Result<(), KeyError> {
        match column_type {
            ColumnType::Bool => self.skip(1),
            ColumnType::Int2 => self.skip(2),
            ColumnType::Int4 | ColumnType::Float4 | ColumnType::Date | ColumnType::Enum(_) => {
                self.skip(4)
            }
            ColumnType::Int8
            | ColumnType::Float8
            | ColumnType::Time(_)
            | ColumnType::Timestamp(_)
            | ColumnType::Timestamptz(_) => self.skip(8),
            ColumnType::Interval(_) => self.skip(10),
            ColumnType::Uuid => self.skip(16),
            ColumnType::Numeric(_) => self.numeric(),
            ColumnType::Text | ColumnType::Varchar(_) | ColumnType::Char(_) => self.until(END),
            ColumnType::Bytea => loop {
                self.until(0)?;
                match self.byte()? {
                    END => return Ok(()),
                    ESCAPED_ZERO => {}
                    _ => return Err(KeyError),
                }
            },
            ColumnType::Jsonb => match self.byte()? {
                JSONB_EMPTY_ARRAY_AT_TOP => Ok(()),
                kind => self.jsonb(kind, 0),
            },
            ColumnType::Array(element) => self.array(element),
        }
    }

    fn numeric(&mut self) -> Result<(), KeyError> {
        match [self.byte()?, self.byte()?, self.byte()?] {
            // Zero, NaN and the infinities have no digits.
            [0x80, 0, 0] | [0xff, 0xff, 0xfe..=0xff] | [0, 0, 1] => Ok(()),
            [first, ..] if first >= 0x80 => self.until(END),
            _ => self.until(!END),
        }
    }

    fn array(&mut self, element: &ColumnType) -> Result<(), KeyError> {
        loop {
            match self.byte()? {
                END => break,
                NULL_LAST => {}
                VALUE => self.value(element)?,
                _ => return Err(KeyError),
            }
        }
        let dimensions = usize::from(self.byte()?);
        if dimensions > DIMENSION_COUNT_MAX {
            return Err(KeyError);
        }
        self.skip(dimensions * 8)
    }

    fn jsonb(&mut self, kind: u8, depth: u16) -> Result<(), KeyError> {
        match kind {
            JSONB_NULL | JSONB_FALSE | JSONB_TRUE => Ok(()),
            JSONB_STRING => self.until(END),
            JSONB_NUMBER => self.numeric(),
            JSONB_ARRAY | JSONB_OBJECT if depth < JSONB_DEPTH_MAX => {
                for _ in 0..self.count()? {
                    if kind == JSONB_OBJECT {
                        self.until(END)?;
                    }
                    let kind = self.byte()?;
                    self.jsonb(kind, depth + 1)?;
                }
                Ok(())
            }
            _ => Err(KeyError),
        }
    }
}
