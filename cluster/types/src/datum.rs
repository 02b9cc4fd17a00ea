//! Values at run time.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use crate::array::Array;
use crate::bytea::write_bytea;
use crate::character::{Text, without_padding};
use crate::datetime::{Date, Interval, Time, Timestamp};
use crate::enumeration::EnumLabel;
use crate::float::{compare_floats, write_float4, write_float8};
use crate::integer::is_space;
use crate::jsonb::Jsonb;
use crate::numeric::Numeric;
use crate::uuid::Uuid;
use crate::{ColumnType, SqlError, SqlState};

/// Value of a column or expression: 24 bytes, and a clone copies no content.
///
/// The order is that of `ORDER BY`: NULL comes last and equals itself, `1.0` equals `1.00`.
/// SQL's operator `=`, for which NULL is unknown, is not `==`. Values of different types have a
/// fixed but meaningless order, so queries compare with [`Datum::try_cmp`].
///
/// `Display` writes the text form, and `NULL` for NULL. The text of a `jsonb` can be thousands
/// of times longer than its cell, because of numbers such as `1e131071`: write the values of
/// clients into a buffer with a limit.
#[derive(Clone, Debug)]
pub enum Datum {
    /// Absent value of any type.
    Null,
    /// `boolean`
    Bool(bool),
    /// `smallint`
    Int2(i16),
    /// `integer`
    Int4(i32),
    /// `bigint`
    Int8(i64),
    /// `real`
    Float4(f32),
    /// `double precision`
    Float8(f64),
    /// `numeric`
    Numeric(Numeric),
    /// `text` and `varchar`
    Text(Text),
    /// `char(n)`, padded with spaces, which do not count in comparisons
    Char(Text),
    /// `bytea`
    Bytea(Arc<[u8]>),
    /// `date`
    Date(Date),
    /// `time`
    Time(Time),
    /// `timestamp`
    Timestamp(Timestamp),
    /// `timestamp with time zone`
    Timestamptz(Timestamp),
    /// `interval`
    Interval(Interval),
    /// `uuid`
    Uuid(Uuid),
    /// Enum type
    Enum(EnumLabel),
    /// `jsonb`
    Jsonb(Arc<Jsonb>),
    /// Array
    Array(Arc<Array>),
    /// Row of several values. No column has this type.
    Record(Arc<[Datum]>),
}

impl Datum {
    /// Reports whether the value is NULL.
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Reports whether the value is NULL or has the type of a column, whatever its modifier.
    pub fn has_type(&self, column_type: &ColumnType) -> bool {
        match (self, column_type) {
            (Self::Array(array), ColumnType::Array(element)) => {
                array.elements().iter().all(|value| value.has_type(element))
            }
            (Self::Null, _)
            | (Self::Text(_), ColumnType::Text | ColumnType::Varchar(_))
            | (Self::Bool(_), ColumnType::Bool)
            | (Self::Int2(_), ColumnType::Int2)
            | (Self::Int4(_), ColumnType::Int4)
            | (Self::Int8(_), ColumnType::Int8)
            | (Self::Float4(_), ColumnType::Float4)
            | (Self::Float8(_), ColumnType::Float8)
            | (Self::Numeric(_), ColumnType::Numeric(_))
            | (Self::Char(_), ColumnType::Char(_))
            | (Self::Bytea(_), ColumnType::Bytea)
            | (Self::Date(_), ColumnType::Date)
            | (Self::Time(_), ColumnType::Time(_))
            | (Self::Timestamp(_), ColumnType::Timestamp(_))
            | (Self::Timestamptz(_), ColumnType::Timestamptz(_))
            | (Self::Interval(_), ColumnType::Interval(_))
            | (Self::Uuid(_), ColumnType::Uuid)
            | (Self::Enum(_), ColumnType::Enum(_))
            | (Self::Jsonb(_), ColumnType::Jsonb) => true,
            _ => false,
        }
    }

    /// Compares two values. Different types, also of elements or fields, are an internal error: the binder
    /// converts operands.
    pub fn try_cmp(&self, other: &Self) -> Result<Ordering, SqlError> {
        self.check_comparable(other)?;
        Ok(self.cmp(other))
    }

    /// Checks that two values have the same type, as far as they show it.
    pub fn check_comparable(&self, other: &Self) -> Result<(), SqlError> {
        match (self, other) {
            (Self::Null, _) | (_, Self::Null) => Ok(()),
            (Self::Array(one), Self::Array(two)) => {
                let mut pairs = one.elements().iter().zip(two.elements());
                let pair = pairs.find(|(one, two)| !one.is_null() && !two.is_null());
                pair.map_or(Ok(()), |(one, two)| one.check_comparable(two))
            }
            (Self::Record(one), Self::Record(two)) if one.len() == two.len() => one
                .iter()
                .zip(two.iter())
                .try_for_each(|(one, two)| one.check_comparable(two)),
            _ if self.rank() == other.rank() && !matches!(self, Self::Record(_)) => Ok(()),
            _ => Err(SqlError::new(
                SqlState::INTERNAL,
                "cannot compare values of different types",
            )),
        }
    }

    /// Reports whether no function can tell two values apart. `1.0` and `1.00` are equal, but not identical.
    pub fn is_identical(&self, other: &Self) -> bool {
        let are_identical = |one: &[Self], two: &[Self]| {
            one.len() == two.len() && one.iter().zip(two).all(|(one, two)| one.is_identical(two))
        };
        match (self, other) {
            (Self::Float4(one), Self::Float4(two)) => {
                one.to_bits() == two.to_bits() || one.is_nan() && two.is_nan()
            }
            (Self::Float8(one), Self::Float8(two)) => {
                one.to_bits() == two.to_bits() || one.is_nan() && two.is_nan()
            }
            (Self::Numeric(one), Self::Numeric(two)) => one == two && one.scale() == two.scale(),
            (Self::Char(one), Self::Char(two)) => one == two,
            (Self::Interval(one), Self::Interval(two)) => {
                (one.months, one.days, one.micros) == (two.months, two.days, two.micros)
            }
            (Self::Jsonb(one), Self::Jsonb(two)) => one == two && have_same_scales(one, two),
            (Self::Array(one), Self::Array(two)) => {
                one.dimensions() == two.dimensions()
                    && are_identical(one.elements(), two.elements())
            }
            (Self::Record(one), Self::Record(two)) => are_identical(one, two),
            _ => self == other,
        }
    }

    /// Returns a number for each variant; that of NULL is the largest.
    fn rank(&self) -> u8 {
        match self {
            Self::Bool(_) => 0,
            Self::Int2(_) => 1,
            Self::Int4(_) => 2,
            Self::Int8(_) => 3,
            Self::Float4(_) => 4,
            Self::Float8(_) => 5,
            Self::Numeric(_) => 6,
            Self::Text(_) => 7,
            Self::Char(_) => 8,
            Self::Bytea(_) => 9,
            Self::Date(_) => 10,
            Self::Time(_) => 11,
            Self::Timestamp(_) => 12,
            Self::Timestamptz(_) => 13,
            Self::Interval(_) => 14,
            Self::Uuid(_) => 15,
            Self::Enum(_) => 16,
            Self::Jsonb(_) => 17,
            Self::Array(_) => 18,
            Self::Record(_) => 19,
            Self::Null => u8::MAX,
        }
    }
}

/// Reports whether the numbers of two equal documents have the same scales.
fn have_same_scales(one: &Jsonb, two: &Jsonb) -> bool {
    match (one, two) {
        (Jsonb::Number(one), Jsonb::Number(two)) => one.get().scale() == two.get().scale(),
        (Jsonb::Array(one), Jsonb::Array(two)) => one
            .items()
            .iter()
            .zip(two.items())
            .all(|(one, two)| have_same_scales(one, two)),
        (Jsonb::Object(one), Jsonb::Object(two)) => one
            .entries()
            .iter()
            .zip(two.entries())
            .all(|((_, one), (_, two))| have_same_scales(one, two)),
        _ => true,
    }
}

impl Ord for Datum {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Bool(one), Self::Bool(two)) => one.cmp(two),
            (Self::Int2(one), Self::Int2(two)) => one.cmp(two),
            (Self::Int4(one), Self::Int4(two)) => one.cmp(two),
            (Self::Int8(one), Self::Int8(two)) => one.cmp(two),
            (Self::Float4(one), Self::Float4(two)) => {
                compare_floats(f64::from(*one), f64::from(*two))
            }
            (Self::Float8(one), Self::Float8(two)) => compare_floats(*one, *two),
            (Self::Numeric(one), Self::Numeric(two)) => one.cmp(two),
            (Self::Text(one), Self::Text(two)) => one.cmp(two),
            (Self::Char(one), Self::Char(two)) => without_padding(one).cmp(without_padding(two)),
            (Self::Bytea(one), Self::Bytea(two)) => one.cmp(two),
            (Self::Date(one), Self::Date(two)) => one.cmp(two),
            (Self::Time(one), Self::Time(two)) => one.cmp(two),
            (Self::Timestamp(one), Self::Timestamp(two))
            | (Self::Timestamptz(one), Self::Timestamptz(two)) => one.cmp(two),
            (Self::Interval(one), Self::Interval(two)) => one.cmp(two),
            (Self::Uuid(one), Self::Uuid(two)) => one.cmp(two),
            (Self::Enum(one), Self::Enum(two)) => one.cmp(two),
            (Self::Jsonb(one), Self::Jsonb(two)) => one.cmp(two),
            (Self::Array(one), Self::Array(two)) => one.cmp(two),
            (Self::Record(one), Self::Record(two)) => one.cmp(two),
            _ => self.rank().cmp(&other.rank()),
        }
    }
}

impl PartialOrd for Datum {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Datum {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Datum {}

impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Bool(value) => f.write_str(if *value { "t" } else { "f" }),
            Self::Int2(number) => number.fmt(f),
            Self::Int4(number) => number.fmt(f),
            Self::Int8(number) => number.fmt(f),
            Self::Float4(number) => write_float4(*number, f),
            Self::Float8(number) => write_float8(*number, f),
            Self::Numeric(number) => number.fmt(f),
            Self::Text(text) | Self::Char(text) => text.fmt(f),
            Self::Bytea(bytes) => write_bytea(bytes, f),
            Self::Date(date) => date.fmt(f),
            Self::Time(time) => time.fmt(f),
            Self::Timestamp(timestamp) => timestamp.write("", f),
            Self::Timestamptz(timestamp) => timestamp.write("+00", f),
            Self::Interval(interval) => interval.fmt(f),
            Self::Uuid(uuid) => uuid.fmt(f),
            Self::Enum(label) => label.fmt(f),
            Self::Jsonb(value) => value.fmt(f),
            Self::Array(array) => array.fmt(f),
            Self::Record(fields) => write_record(fields, f),
        }
    }
}

/// Writes `(1,"a b",)`.
fn write_record(fields: &[Datum], f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let is_special = |next: char| is_space(next) || matches!(next, '"' | '\\' | '(' | ')' | ',');
    for (index, field) in fields.iter().enumerate() {
        f.write_str(if index == 0 { "(" } else { "," })?;
        if field.is_null() {
            continue;
        }
        let text = field.to_string();
        if text.is_empty() || text.contains(is_special) {
            let escaped = text.replace('\\', r"\\").replace('"', "\"\"");
            write!(f, "\"{escaped}\"")?;
        } else {
            f.write_str(&text)?;
        }
    }
    f.write_str(if fields.is_empty() { "()" } else { ")" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_of_different_types_have_no_order() {
        let wrappers: [fn(Datum) -> Datum; 3] = [
            |value| value,
            |value| Datum::Record([Datum::Null, value].into()),
            |value| {
                Datum::Array(
                    Array::from_elements(vec![Datum::Null, value])
                        .unwrap()
                        .into(),
                )
            },
        ];
        for wrap in wrappers {
            let compare = |other| {
                wrap(Datum::Int4(2))
                    .try_cmp(&wrap(other))
                    .map_err(|error| error.state())
            };
            assert_eq!(compare(Datum::Int4(1)), Ok(Ordering::Greater));
            assert_eq!(compare(Datum::Null), Ok(Ordering::Less));
            assert_eq!(compare(Datum::Int8(1)), Err(SqlState::INTERNAL));
        }
    }

    #[test]
    fn datum_is_small() {
        assert_eq!(size_of::<Datum>(), 24);
    }
}
