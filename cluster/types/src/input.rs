//! Text input: from the text form of a value to a [`Datum`] that fits the column.

use std::sync::Arc;

use crate::array::parse_array;
use crate::bytea::parse_bytea;
use crate::character::Text;
use crate::column_type::ColumnType;
use crate::datetime::{Date, Interval, Time, TimeZone, Timestamp};
use crate::datum::Datum;
use crate::error::{Excerpt, InputError};
use crate::float::{parse_float4, parse_float8};
use crate::integer::{parse_bool, parse_integer};
use crate::jsonb::Jsonb;
use crate::uuid::Uuid;

impl ColumnType {
    /// Parses the text form of a value, as an `INSERT` of a literal into a column does. Times without
    /// a time zone are in UTC.
    pub fn parse(&self, text: &str) -> Result<Datum, InputError> {
        self.parse_in(text, &TimeZone::UTC)
    }

    /// Like [`Self::parse`], but times without a time zone are in `zone`.
    pub fn parse_in(&self, text: &str, zone: &TimeZone) -> Result<Datum, InputError> {
        let datum = match self {
            Self::Int2 => {
                let number = parse_integer(text, "smallint", i16::MIN.into(), i16::MAX.into())?;
                Datum::Int2(i16::try_from(number).expect("the range is checked"))
            }
            Self::Int4 => {
                let number = parse_integer(text, "integer", i32::MIN.into(), i32::MAX.into())?;
                Datum::Int4(i32::try_from(number).expect("the range is checked"))
            }
            Self::Int8 => Datum::Int8(parse_integer(text, "bigint", i64::MIN, i64::MAX)?),
            Self::Float4 => Datum::Float4(parse_float4(text)?),
            Self::Float8 => Datum::Float8(parse_float8(text)?),
            Self::Numeric(_) => Datum::Numeric(text.parse()?),
            Self::Bool => Datum::Bool(parse_bool(text)?),
            Self::Text | Self::Varchar(_) => Datum::Text(parse_text(text)?),
            Self::Char(_) => Datum::Char(parse_text(text)?),
            Self::Bytea => Datum::Bytea(parse_bytea(text)?.into()),
            Self::Date => Datum::Date(Date::parse(text)?),
            Self::Time(_) => Datum::Time(Time::parse(text)?),
            Self::Timestamp(_) => Datum::Timestamp(Timestamp::parse_local(text)?),
            Self::Timestamptz(_) => Datum::Timestamptz(Timestamp::parse_with_zone(text, zone)?),
            Self::Interval(modifier) => Datum::Interval(Interval::parse(text, *modifier)?),
            Self::Uuid => Datum::Uuid(Uuid::parse(text)?),
            Self::Jsonb => Datum::Jsonb(Arc::new(text.parse::<Jsonb>()?)),
            Self::Enum(enum_type) => {
                let label = enum_type.find(text);
                Datum::Enum(label.cloned().ok_or_else(|| InputError::EnumLabel {
                    type_name: enum_type.name().to_owned(),
                    input: Excerpt::new(text),
                })?)
            }
            // The elements fit already.
            Self::Array(element) => {
                return Ok(Datum::Array(Arc::new(parse_array(text, element, zone)?)));
            }
        };
        self.fit(datum)
    }

    /// Applies the modifiers of the column to a value of its type, as an assignment does:
    /// rounds numbers and times, pads `char(n)`, and refuses what is too long.
    pub fn fit(&self, datum: Datum) -> Result<Datum, InputError> {
        Ok(match (self, datum) {
            (Self::Numeric(Some(modifier)), Datum::Numeric(number)) => {
                Datum::Numeric(number.fit(*modifier)?)
            }
            (Self::Varchar(Some(limit)), Datum::Text(text)) => Datum::Text(text.fit(*limit)?),
            (Self::Char(limit), Datum::Char(text)) => Datum::Char(text.pad(*limit)?),
            (Self::Time(Some(precision)), Datum::Time(time)) => Datum::Time(time.round(*precision)),
            (Self::Timestamp(Some(precision)), Datum::Timestamp(timestamp)) => {
                let rounded = timestamp.round(*precision);
                Datum::Timestamp(rounded.ok_or_else(|| rounding_overflow("timestamp"))?)
            }
            (Self::Timestamptz(Some(precision)), Datum::Timestamptz(timestamp)) => {
                let rounded = timestamp.round(*precision);
                Datum::Timestamptz(rounded.ok_or_else(|| rounding_overflow("timestamp"))?)
            }
            (Self::Interval(Some(modifier)), Datum::Interval(interval)) => {
                let rounded = interval.fit(*modifier);
                Datum::Interval(rounded.ok_or_else(|| rounding_overflow("interval"))?)
            }
            (Self::Array(element), Datum::Array(array)) => {
                Datum::Array(Arc::new(array.try_map(|datum| element.fit(datum.clone()))?))
            }
            (_, datum) => datum,
        })
    }
}

fn parse_text(text: &str) -> Result<Text, InputError> {
    Text::new(text).map_err(|_| InputError::Nul)
}

fn rounding_overflow(type_name: &'static str) -> InputError {
    InputError::DatetimeRange {
        type_name,
        input: Excerpt::new("after rounding"),
    }
}
