//! Types of columns.

use pyralog_types::{ColumnType, Datum};

use crate::sql_type::{SqlType, TypeModifier};

/// Maximum number of digits of a decimal.
pub const DECIMAL_DIGITS_MAX: u8 = 38;

/// Type of a column.
///
/// Values of each kind except the last can be compared, grouped and sorted by their representation.
#[derive(Clone, Debug, PartialEq)]
pub enum Kind {
    /// `boolean`
    Bool,
    /// `smallint`
    Int2,
    /// `integer`
    Int4,
    /// `bigint`
    Int8,
    /// `numeric` whose values all have the same scale.
    Decimal {
        /// Number of digits that the values have at most, if they are computed without overflow.
        precision: u8,
        /// Number of digits after the decimal point.
        scale: u8,
    },
    /// `text` and `varchar`
    Text,
    /// `char(n)` with its length. The padding does not count.
    Char(usize),
    /// `date`, in days since 1970
    Date,
    /// `time`, in microseconds
    Time,
    /// `timestamp`, in microseconds since 1970
    Timestamp,
    /// `timestamp with time zone`, the same
    Timestamptz,
    /// `uuid`
    Uuid,
    /// `bytea`
    Bytea,
    /// Other values, as their [cells](pyralog_types::encode_cell).
    Cell(ColumnType),
}

impl Kind {
    /// Returns the kind of the values of a column.
    pub fn of(column_type: &ColumnType) -> Self {
        match column_type {
            ColumnType::Bool => Self::Bool,
            ColumnType::Int2 => Self::Int2,
            ColumnType::Int4 => Self::Int4,
            ColumnType::Int8 => Self::Int8,
            ColumnType::Numeric(Some(modifier)) => {
                let precision = u8::try_from(modifier.precision());
                let scale = u8::try_from(modifier.scale());
                match (precision, scale) {
                    (Ok(precision @ ..=DECIMAL_DIGITS_MAX), Ok(scale)) if scale <= precision => {
                        Self::Decimal { precision, scale }
                    }
                    _ => Self::Cell(ColumnType::Numeric(None)),
                }
            }
            ColumnType::Text | ColumnType::Varchar(_) => Self::Text,
            ColumnType::Char(limit) => Self::Char(limit.get()),
            ColumnType::Date => Self::Date,
            ColumnType::Time(_) => Self::Time,
            ColumnType::Timestamp(_) => Self::Timestamp,
            ColumnType::Timestamptz(_) => Self::Timestamptz,
            ColumnType::Uuid => Self::Uuid,
            ColumnType::Bytea => Self::Bytea,
            other => Self::Cell(other.clone()),
        }
    }

    /// Returns the kind of the results of a function.
    pub(super) fn of_result(sql_type: &SqlType, modifier: TypeModifier) -> Option<Self> {
        modifier.to_column_type(sql_type).map(|own| Self::of(&own))
    }

    /// Returns the kind of a constant; `None` for NULL and for others without a kind.
    pub(super) fn of_datum(datum: &Datum) -> Option<Self> {
        Some(match datum {
            Datum::Bool(_) => Self::Bool,
            Datum::Int2(_) => Self::Int2,
            Datum::Int4(_) => Self::Int4,
            Datum::Int8(_) => Self::Int8,
            Datum::Numeric(number) if let Some((unscaled, scale)) = number.unscaled() => {
                let scale = u8::try_from(scale).ok()?;
                let digits = unscaled.unsigned_abs().checked_ilog10().unwrap_or(0) + 1;
                let precision = u8::try_from(digits).ok()?.max(scale);
                if precision > DECIMAL_DIGITS_MAX {
                    return None;
                }
                Self::Decimal { precision, scale }
            }
            Datum::Numeric(_) => Self::Cell(ColumnType::Numeric(None)),
            Datum::Text(_) => Self::Text,
            Datum::Char(text) => Self::Char(text.chars().count()),
            Datum::Date(_) => Self::Date,
            Datum::Time(_) => Self::Time,
            Datum::Timestamp(_) => Self::Timestamp,
            Datum::Timestamptz(_) => Self::Timestamptz,
            Datum::Uuid(_) => Self::Uuid,
            Datum::Bytea(_) => Self::Bytea,
            Datum::Float4(_) => Self::Cell(ColumnType::Float4),
            Datum::Float8(_) => Self::Cell(ColumnType::Float8),
            Datum::Interval(_) => Self::Cell(ColumnType::Interval(None)),
            Datum::Jsonb(_) => Self::Cell(ColumnType::Jsonb),
            _ => return None,
        })
    }

    /// Reports whether values can be compared by their representation.
    pub fn is_comparable(&self) -> bool {
        !matches!(self, Self::Cell(_))
    }

    /// Reports whether values of both kinds can be compared.
    pub(super) fn compares_with(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Decimal { .. }, Self::Decimal { .. }) => self.common_scale(other).is_some(),
            (Self::Char(_), Self::Char(_)) => true,
            _ => self.is_comparable() && self == other,
        }
    }

    /// Returns the kind to which two kinds of decimals are converted before they are compared.
    pub(super) fn common_scale(&self, other: &Self) -> Option<Self> {
        let (
            Self::Decimal { precision, scale },
            Self::Decimal {
                precision: other_precision,
                scale: other_scale,
            },
        ) = (self, other)
        else {
            return None;
        };
        let integer_digits = (precision - scale).max(other_precision - other_scale);
        let scale = *scale.max(other_scale);
        let precision = integer_digits + scale;
        (precision <= DECIMAL_DIGITS_MAX).then_some(Self::Decimal { precision, scale })
    }

    /// Returns the kind of values of either kind; `None` if there is none.
    pub(super) fn union(&self, other: &Self) -> Option<Self> {
        match (self, other) {
            (
                Self::Decimal { precision, scale },
                Self::Decimal {
                    precision: other_precision,
                    scale: other_scale,
                },
            ) if scale == other_scale => Some(Self::Decimal {
                precision: *precision.max(other_precision),
                scale: *scale,
            }),
            _ => (self == other).then(|| self.clone()),
        }
    }
}

/// Returns the unscaled integer of the cell of a `numeric`; `None` if it has another scale, or too many
/// digits.
pub fn decode_decimal(cell: &[u8], scale: u8) -> Option<i128> {
    let (head, integer) = cell.split_first_chunk()?;
    if u16::from_le_bytes(*head) != u16::from(scale) || integer.len() > 16 {
        return None;
    }
    let is_negative = integer.last().is_some_and(|last| *last >= 0x80);
    let mut bytes = [if is_negative { 0xff } else { 0 }; 16];
    bytes[..integer.len()].copy_from_slice(integer);
    Some(i128::from_le_bytes(bytes))
}
