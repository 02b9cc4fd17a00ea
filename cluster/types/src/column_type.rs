//! Types of columns.

use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

use crate::enumeration::EnumType;
use crate::modifier::{CharacterLimit, IntervalModifier, NumericModifier, SecondsPrecision};

/// Type of a column, with its modifiers. `Display` writes it as PostgreSQL's `format_type`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnType {
    /// `smallint`
    Int2,
    /// `integer`
    Int4,
    /// `bigint`
    Int8,
    /// `real`
    Float4,
    /// `double precision`
    Float8,
    /// `numeric`
    Numeric(Option<NumericModifier>),
    /// `boolean`
    Bool,
    /// `text`
    Text,
    /// `varchar`
    Varchar(Option<CharacterLimit>),
    /// `char(n)`
    Char(CharacterLimit),
    /// `bytea`
    Bytea,
    /// `date`
    Date,
    /// `time`
    Time(Option<SecondsPrecision>),
    /// `timestamp`
    Timestamp(Option<SecondsPrecision>),
    /// `timestamp with time zone`
    Timestamptz(Option<SecondsPrecision>),
    /// `interval`
    Interval(Option<IntervalModifier>),
    /// `uuid`
    Uuid,
    /// `jsonb`
    Jsonb,
    /// Type that `CREATE TYPE … AS ENUM` made.
    Enum(Arc<EnumType>),
    /// Array of any other type.
    Array(ElementType),
}

/// Type of the elements of an array. It is not an array itself: `integer[][]` is the type
/// `integer[]`, whose values have any number of dimensions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ElementType(Arc<ColumnType>);

impl ElementType {
    /// Creates an element type; `None` for an array.
    pub fn new(column_type: ColumnType) -> Option<Self> {
        (!matches!(column_type, ColumnType::Array(_))).then(|| Self(Arc::new(column_type)))
    }
}

impl Deref for ElementType {
    type Target = ColumnType;

    fn deref(&self) -> &ColumnType {
        &self.0
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Int2 => f.write_str("smallint"),
            Self::Int4 => f.write_str("integer"),
            Self::Int8 => f.write_str("bigint"),
            Self::Float4 => f.write_str("real"),
            Self::Float8 => f.write_str("double precision"),
            Self::Numeric(None) => f.write_str("numeric"),
            Self::Numeric(Some(modifier)) => {
                write!(f, "numeric({},{})", modifier.precision(), modifier.scale())
            }
            Self::Bool => f.write_str("boolean"),
            Self::Text => f.write_str("text"),
            Self::Varchar(None) => f.write_str("character varying"),
            Self::Varchar(Some(limit)) => write!(f, "character varying({limit})"),
            Self::Char(limit) => write!(f, "character({limit})"),
            Self::Bytea => f.write_str("bytea"),
            Self::Date => f.write_str("date"),
            Self::Time(precision) => write_time(f, "time", *precision, "without"),
            Self::Timestamp(precision) => write_time(f, "timestamp", *precision, "without"),
            Self::Timestamptz(precision) => write_time(f, "timestamp", *precision, "with"),
            Self::Interval(None) => f.write_str("interval"),
            Self::Interval(Some(modifier)) => write!(f, "interval{modifier}"),
            Self::Uuid => f.write_str("uuid"),
            Self::Jsonb => f.write_str("jsonb"),
            Self::Enum(enum_type) => f.write_str(enum_type.name()),
            Self::Array(element) => write!(f, "{}[]", **element),
        }
    }
}

fn write_time(
    f: &mut fmt::Formatter<'_>,
    name: &str,
    precision: Option<SecondsPrecision>,
    zone: &str,
) -> fmt::Result {
    match precision {
        None => write!(f, "{name} {zone} time zone"),
        Some(precision) => write!(f, "{name}({precision}) {zone} time zone"),
    }
}
