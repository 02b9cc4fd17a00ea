//! Values as Arrow arrays.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryViewBuilder, BooleanBuilder, Decimal128Builder, Int16Builder,
    Int32Builder, Int64Builder, NullArray, StringViewBuilder, new_null_array,
};
use arrow::datatypes::{
    DataType, Decimal128Type, Field, Int16Type, Int32Type, Int64Type, Schema, SchemaRef,
};
use pyralog_sql::columnar::{DECIMAL_DIGITS_MAX, Kind, decode_decimal};
use pyralog_types::{Date, Datum, Numeric, Text, Time, Timestamp, Uuid, decode_cell, encode_cell};

use crate::error::Failure;

/// Returns the type of the arrays for a kind.
pub(crate) fn data_type(kind: &Kind) -> DataType {
    match kind {
        Kind::Bool => DataType::Boolean,
        Kind::Int2 => DataType::Int16,
        Kind::Int4 | Kind::Date => DataType::Int32,
        Kind::Int8 | Kind::Time | Kind::Timestamp | Kind::Timestamptz => DataType::Int64,
        Kind::Decimal { scale, .. } => {
            // The precision of Arrow is a part of the type, but limits nothing.
            let scale = i8::try_from(*scale).expect("it is at most 38");
            DataType::Decimal128(DECIMAL_DIGITS_MAX, scale)
        }
        Kind::Text | Kind::Char(_) => DataType::Utf8View,
        Kind::Uuid | Kind::Bytea | Kind::Cell(_) => DataType::BinaryView,
    }
}

/// Returns a schema with columns of these kinds. The names are the positions.
pub(crate) fn schema<'k>(kinds: impl IntoIterator<Item = &'k Kind>) -> SchemaRef {
    let fields = kinds.into_iter().enumerate();
    let fields = fields.map(|(index, kind)| Field::new(format!("c{index}"), data_type(kind), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// Builder of an array.
pub(crate) enum Builder {
    Bool(BooleanBuilder),
    Int2(Int16Builder),
    Int4(Int32Builder),
    Int8(Int64Builder),
    Decimal(Decimal128Builder, u8),
    Text(StringViewBuilder),
    /// Without padding.
    Char(StringViewBuilder),
    Bytes(BinaryViewBuilder),
}

fn fixed<const LENGTH: usize>(cell: &[u8]) -> Result<[u8; LENGTH], Failure> {
    cell.try_into().map_err(|_| Failure::Unsupported)
}

fn text(cell: &[u8]) -> Result<&str, Failure> {
    std::str::from_utf8(cell).map_err(|_| Failure::Unsupported)
}

impl Builder {
    /// Creates a builder for a number of values.
    pub(crate) fn new(kind: &Kind, capacity: usize) -> Self {
        match kind {
            Kind::Bool => Self::Bool(BooleanBuilder::with_capacity(capacity)),
            Kind::Int2 => Self::Int2(Int16Builder::with_capacity(capacity)),
            Kind::Int4 | Kind::Date => Self::Int4(Int32Builder::with_capacity(capacity)),
            Kind::Int8 | Kind::Time | Kind::Timestamp | Kind::Timestamptz => {
                Self::Int8(Int64Builder::with_capacity(capacity))
            }
            Kind::Decimal { scale, .. } => {
                let builder = Decimal128Builder::with_capacity(capacity);
                Self::Decimal(builder.with_data_type(data_type(kind)), *scale)
            }
            Kind::Text => Self::Text(StringViewBuilder::with_capacity(capacity)),
            Kind::Char(_) => Self::Char(StringViewBuilder::with_capacity(capacity)),
            Kind::Uuid | Kind::Bytea | Kind::Cell(_) => {
                Self::Bytes(BinaryViewBuilder::with_capacity(capacity))
            }
        }
    }

    pub(crate) fn push_null(&mut self) {
        match self {
            Self::Bool(builder) => builder.append_null(),
            Self::Int2(builder) => builder.append_null(),
            Self::Int4(builder) => builder.append_null(),
            Self::Int8(builder) => builder.append_null(),
            Self::Decimal(builder, _) => builder.append_null(),
            Self::Text(builder) | Self::Char(builder) => builder.append_null(),
            Self::Bytes(builder) => builder.append_null(),
        }
    }

    /// Adds a stored value.
    pub(crate) fn push_cell(&mut self, cell: &[u8]) -> Result<(), Failure> {
        match self {
            Self::Bool(builder) => builder.append_value(cell == [1]),
            Self::Int2(builder) => builder.append_value(i16::from_le_bytes(fixed(cell)?)),
            Self::Int4(builder) => builder.append_value(i32::from_le_bytes(fixed(cell)?)),
            Self::Int8(builder) => builder.append_value(i64::from_le_bytes(fixed(cell)?)),
            Self::Decimal(builder, scale) => {
                let unscaled = decode_decimal(cell, *scale).ok_or(Failure::Unsupported)?;
                builder.append_value(unscaled);
            }
            Self::Text(builder) => builder.append_value(text(cell)?),
            Self::Char(builder) => builder.append_value(text(cell)?.trim_end_matches(' ')),
            Self::Bytes(builder) => builder.append_value(cell),
        }
        Ok(())
    }

    /// Adds a value of the kind.
    pub(crate) fn push(&mut self, datum: &Datum) -> Result<(), Failure> {
        match (self, datum) {
            (builder, Datum::Null) => builder.push_null(),
            (Self::Bool(builder), Datum::Bool(value)) => builder.append_value(*value),
            (Self::Int2(builder), Datum::Int2(number)) => builder.append_value(*number),
            (Self::Int4(builder), Datum::Int4(number)) => builder.append_value(*number),
            (Self::Int8(builder), Datum::Int8(number)) => builder.append_value(*number),
            (Self::Int4(builder), Datum::Date(date)) => builder.append_value(date.get()),
            (Self::Int8(builder), Datum::Time(time)) => builder.append_value(time.get()),
            (Self::Int8(builder), Datum::Timestamp(time) | Datum::Timestamptz(time)) => {
                builder.append_value(time.get());
            }
            (Self::Text(builder), Datum::Text(text)) => builder.append_value(&**text),
            (Self::Char(builder), Datum::Char(text)) => {
                builder.append_value(text.trim_end_matches(' '));
            }
            (builder @ (Self::Decimal(..) | Self::Bytes(_)), datum) => {
                let mut cell = Vec::new();
                encode_cell(datum, &mut cell);
                builder.push_cell(&cell)?;
            }
            _ => return Err(Failure::Unsupported),
        }
        Ok(())
    }

    pub(crate) fn finish(self) -> ArrayRef {
        match self {
            Self::Bool(mut builder) => Arc::new(builder.finish()),
            Self::Int2(mut builder) => Arc::new(builder.finish()),
            Self::Int4(mut builder) => Arc::new(builder.finish()),
            Self::Int8(mut builder) => Arc::new(builder.finish()),
            Self::Decimal(mut builder, _) => Arc::new(builder.finish()),
            Self::Text(mut builder) | Self::Char(mut builder) => Arc::new(builder.finish()),
            Self::Bytes(mut builder) => Arc::new(builder.finish()),
        }
    }
}

/// Returns an array with the same value in each row.
pub(crate) fn repeat(datum: &Datum, kind: &Kind, length: usize) -> Result<ArrayRef, Failure> {
    if datum.is_null() {
        return Ok(new_null_array(&data_type(kind), length));
    }
    let mut builder = Builder::new(kind, length);
    for _ in 0..length {
        builder.push(datum)?;
    }
    Ok(builder.finish())
}

/// Returns a value of an array.
pub(crate) fn datum(array: &dyn Array, row: usize, kind: &Kind) -> Result<Datum, Failure> {
    if array.is_null(row) || array.as_any().is::<NullArray>() {
        return Ok(Datum::Null);
    }
    let text = || {
        let text = array.as_string_view().value(row);
        Text::new(text).map_err(|_| Failure::Unsupported)
    };
    let int4 = || array.as_primitive::<Int32Type>().value(row);
    let int8 = || array.as_primitive::<Int64Type>().value(row);
    let bytes = || array.as_binary_view().value(row);
    let value = match kind {
        Kind::Bool => Some(Datum::Bool(array.as_boolean().value(row))),
        Kind::Int2 => Some(Datum::Int2(array.as_primitive::<Int16Type>().value(row))),
        Kind::Int4 => Some(Datum::Int4(int4())),
        Kind::Int8 => Some(Datum::Int8(int8())),
        Kind::Decimal { scale, .. } => {
            let unscaled = array.as_primitive::<Decimal128Type>().value(row);
            let number = Numeric::new(unscaled, (*scale).into()).ok();
            number.map(Datum::Numeric)
        }
        Kind::Text => Some(Datum::Text(text()?)),
        Kind::Char(length) => {
            let text = text()?;
            let missing = length.saturating_sub(text.chars().count());
            let padded = format!("{}{}", &*text, " ".repeat(missing));
            Text::new(padded).ok().map(Datum::Char)
        }
        Kind::Date => Date::new(int4()).map(Datum::Date),
        Kind::Time => Time::new(int8()).map(Datum::Time),
        Kind::Timestamp => Timestamp::new(int8()).map(Datum::Timestamp),
        Kind::Timestamptz => Timestamp::new(int8()).map(Datum::Timestamptz),
        Kind::Uuid => Some(Datum::Uuid(Uuid::new(fixed(bytes())?))),
        Kind::Bytea => Some(Datum::Bytea(bytes().into())),
        Kind::Cell(column_type) => decode_cell(column_type, bytes()).ok(),
    };
    value.ok_or(Failure::Unsupported)
}

/// Calls a generic function with an array of integers, and evaluates `else` for other arrays.
macro_rules! with_integers {
    ($array:expr, $integers:ident => $body:expr, else $other:expr) => {
        match $array.data_type() {
            DataType::Int16 => {
                let $integers = $array.as_primitive::<Int16Type>();
                $body
            }
            DataType::Int32 => {
                let $integers = $array.as_primitive::<Int32Type>();
                $body
            }
            DataType::Int64 => {
                let $integers = $array.as_primitive::<Int64Type>();
                $body
            }
            _ => $other,
        }
    };
}
pub(crate) use with_integers;
