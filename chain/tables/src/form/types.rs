//! Allowlist of types.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_types::{
    CharacterLimit, ColumnType, IntervalModifier, NumericModifier, ObjectId, SecondsPrecision,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Type {
    pub scalar: Scalar,
    pub is_array: bool,
}

/// Type with its optional length, precision or scale.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Scalar {
    Bool,
    Int2,
    Int4,
    Int8,
    Numeric(Option<(u16, i16)>),
    Text,
    Varchar(Option<u32>),
    Char(Option<u8>),
    Bytea,
    Uuid,
    Date,
    Time(Option<u8>),
    Timestamp(Option<u8>),
    Timestamptz(Option<u8>),
    /// The modifier is PostgreSQL's `atttypmod`.
    Interval(Option<i32>),
    Jsonb,
    Enum(ObjectId),
}

impl From<Scalar> for Type {
    fn from(scalar: Scalar) -> Self {
        Self {
            scalar,
            is_array: false,
        }
    }
}

impl Type {
    pub const BOOL: Self = Self {
        scalar: Scalar::Bool,
        is_array: false,
    };

    /// Returns the type that values have in expressions: without a modifier, and `text` for `varchar`.
    #[must_use]
    pub const fn base(self) -> Self {
        let scalar = match self.scalar {
            Scalar::Numeric(_) => Scalar::Numeric(None),
            Scalar::Varchar(_) => Scalar::Text,
            Scalar::Char(_) => Scalar::Char(None),
            Scalar::Time(_) => Scalar::Time(None),
            Scalar::Timestamp(_) => Scalar::Timestamp(None),
            Scalar::Timestamptz(_) => Scalar::Timestamptz(None),
            Scalar::Interval(_) => Scalar::Interval(None),
            other => other,
        };
        Self { scalar, ..self }
    }
}

impl Scalar {
    /// Returns the type for cells; `None` for an enum or an invalid modifier. A `char` without a length has the length 1.
    pub(crate) fn to_column_type(self) -> Option<ColumnType> {
        Some(match self {
            Self::Bool => ColumnType::Bool,
            Self::Int2 => ColumnType::Int2,
            Self::Int4 => ColumnType::Int4,
            Self::Int8 => ColumnType::Int8,
            Self::Numeric(None) => ColumnType::Numeric(None),
            Self::Numeric(Some((precision, scale))) => {
                ColumnType::Numeric(Some(NumericModifier::new(precision, scale)?))
            }
            Self::Text => ColumnType::Text,
            Self::Varchar(None) => ColumnType::Varchar(None),
            Self::Varchar(Some(length)) => ColumnType::Varchar(Some(CharacterLimit::new(length)?)),
            Self::Char(length) => {
                ColumnType::Char(CharacterLimit::new(length.unwrap_or(1).into())?)
            }
            Self::Bytea => ColumnType::Bytea,
            Self::Uuid => ColumnType::Uuid,
            Self::Date => ColumnType::Date,
            Self::Time(Some(7..))
            | Self::Timestamp(Some(7..))
            | Self::Timestamptz(Some(7..))
            | Self::Enum(_) => return None,
            Self::Time(digits) => ColumnType::Time(digits.and_then(SecondsPrecision::new)),
            Self::Timestamp(digits) => {
                ColumnType::Timestamp(digits.and_then(SecondsPrecision::new))
            }
            Self::Timestamptz(digits) => {
                ColumnType::Timestamptz(digits.and_then(SecondsPrecision::new))
            }
            Self::Interval(None) => ColumnType::Interval(None),
            Self::Interval(Some(encoded)) => ColumnType::Interval(Some(
                IntervalModifier::decode(encoded)
                    .filter(|modifier| modifier.encode() == encoded)?,
            )),
            Self::Jsonb => ColumnType::Jsonb,
        })
    }
}
