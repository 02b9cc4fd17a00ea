//! Type modifiers as PostgreSQL encodes them: `atttypmod`.

use pyralog_types::{
    CharacterLimit, ColumnType, IntervalModifier, NumericModifier, SecondsPrecision,
};

use super::SqlType;

/// Length or precision of a type: −1 for none, otherwise as in PostgreSQL. Clients receive it
/// with each column of a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TypeModifier(i32);

/// Offset that PostgreSQL adds to lengths, so that they are never negative.
const HEADER_BYTES: i32 = 4;

impl TypeModifier {
    /// No modifier.
    pub const NONE: Self = Self(-1);

    /// Wraps a modifier.
    pub const fn new(modifier: i32) -> Self {
        Self(modifier)
    }

    /// Returns the modifier.
    pub const fn get(self) -> i32 {
        self.0
    }

    /// Returns the modifier of a column.
    pub fn of(column_type: &ColumnType) -> Self {
        let characters = |limit: CharacterLimit| {
            let characters = i32::try_from(limit.get()).expect("limits are below 2^24");
            Self(characters + HEADER_BYTES)
        };
        let seconds = |precision: Option<SecondsPrecision>| precision.map(SecondsPrecision::digits);
        match column_type {
            ColumnType::Numeric(Some(modifier)) => {
                let precision = i32::from(modifier.precision()) << 16;
                let scale = i32::from(modifier.scale()) & 0x7ff;
                Self((precision | scale) + HEADER_BYTES)
            }
            ColumnType::Varchar(Some(limit)) | ColumnType::Char(limit) => characters(*limit),
            ColumnType::Time(precision)
            | ColumnType::Timestamp(precision)
            | ColumnType::Timestamptz(precision) => {
                seconds(*precision).map_or(Self::NONE, |digits| Self(digits.into()))
            }
            ColumnType::Interval(Some(modifier)) => Self(modifier.encode()),
            ColumnType::Array(element) => Self::of(element),
            _ => Self::NONE,
        }
    }

    /// Returns the type of a column with this modifier, which applies it to values.
    pub fn to_column_type(self, sql_type: &SqlType) -> Option<ColumnType> {
        if let SqlType::Array(element) = sql_type {
            let element = pyralog_types::ElementType::new(self.to_column_type(element)?)?;
            return Some(ColumnType::Array(element));
        }
        let length = u32::try_from(self.0 - HEADER_BYTES).ok();
        let limit = length.and_then(CharacterLimit::new);
        let seconds = u8::try_from(self.0).ok().and_then(SecondsPrecision::new);
        Some(match sql_type {
            SqlType::Char => ColumnType::Char(limit?),
            SqlType::Varchar => ColumnType::Varchar(limit),
            SqlType::Numeric => ColumnType::Numeric(length.and_then(numeric_modifier)),
            SqlType::Interval => ColumnType::Interval(IntervalModifier::decode(self.0)),
            SqlType::Time => ColumnType::Time(seconds),
            SqlType::Timestamp => ColumnType::Timestamp(seconds),
            SqlType::Timestamptz => ColumnType::Timestamptz(seconds),
            _ => return sql_type.to_column_type(),
        })
    }
}

fn numeric_modifier(modifier: u32) -> Option<NumericModifier> {
    let precision = u16::try_from(modifier >> 16).ok()?;
    // The scale has 11 bits with a sign.
    let scale = i16::try_from((modifier & 0x7ff) ^ 0x400).ok()? - 0x400;
    NumericModifier::new(precision, scale)
}
