//! Parquet columns, and the conversion of cells to their values.
//!
//! A *value* has the bytes of its physical Parquet type, with numbers least significant byte first.
//! For most types this is the cell itself.

use std::borrow::Cow;

use parquet::basic::{LogicalType, Repetition, TimeUnit, Type as PhysicalType};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, DataType, FixedLenByteArray};
use parquet::errors::ParquetError;
use parquet::schema::types::Type;
use pyralog_types::cell_text;

/// Maximum precision of a decimal in 16 bytes.
const DECIMAL_DIGITS_MAX: u8 = 38;
/// Maximum length of a text for each byte of its cell. Too low: ordinary values are NULL for other
/// programs. Too high: numbers with many zeros make files large.
const TEXT_BYTES_PER_CELL_BYTE_MAX: usize = 32;
/// Length that any text may have besides.
const SHORT_TEXT_BYTES_MAX: usize = 64;

/// Value of a column; `None` is NULL.
pub(crate) type Value<'a> = Option<Cow<'a, [u8]>>;

/// Parquet type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnKind<'a> {
    Bool,
    Int16,
    Int32,
    Int64,
    Float,
    Double,
    Decimal {
        precision: u8,
        scale: u8,
    },
    Date,
    Time,
    Timestamp {
        is_utc: bool,
    },
    Uuid,
    Binary,
    Text,
    /// Text form of the SQL type with this name, which Parquet lacks.
    Formatted(&'a str),
}

impl<'a> ColumnKind<'a> {
    /// Returns the kind for the name of an SQL type.
    pub(crate) fn of(type_name: &'a str) -> Self {
        match type_name {
            "boolean" => Self::Bool,
            "smallint" => Self::Int16,
            "integer" => Self::Int32,
            "bigint" => Self::Int64,
            "real" => Self::Float,
            "double precision" => Self::Double,
            "date" => Self::Date,
            "uuid" => Self::Uuid,
            "bytea" => Self::Binary,
            "numeric" | "interval" | "jsonb" => Self::Formatted(type_name),
            name if name.ends_with("[]") => Self::Formatted(name),
            name if name.starts_with("numeric(") => {
                Self::decimal(name).unwrap_or(Self::Formatted(name))
            }
            name if name.starts_with("timestamp") && name.ends_with(" time zone") => {
                let is_utc = name.ends_with(" with time zone");
                Self::Timestamp { is_utc }
            }
            name if name.starts_with("time") && name.ends_with(" time zone") => Self::Time,
            // Character types and enums.
            _ => Self::Text,
        }
    }

    fn decimal(name: &str) -> Option<Self> {
        let modifier = name.strip_prefix("numeric(")?.strip_suffix(')')?;
        let (precision, scale) = modifier.split_once(',')?;
        let (precision, scale) = (precision.parse().ok()?, scale.parse().ok()?);
        let fits = (1..=DECIMAL_DIGITS_MAX).contains(&precision) && scale <= precision;
        fits.then_some(Self::Decimal { precision, scale })
    }

    /// Returns the field of a Parquet schema.
    pub(crate) fn to_field(self, name: &str) -> Result<Type, ParquetError> {
        let field = |physical, logical| {
            Type::primitive_type_builder(name, physical)
                .with_repetition(Repetition::OPTIONAL)
                .with_logical_type(logical)
        };
        let fixed = |logical| field(PhysicalType::FIXED_LEN_BYTE_ARRAY, logical).with_length(16);
        let micros = |logical| field(PhysicalType::INT64, Some(logical));
        let builder = match self {
            Self::Bool => field(PhysicalType::BOOLEAN, None),
            Self::Int16 => field(PhysicalType::INT32, Some(LogicalType::integer(16, true))),
            Self::Int32 => field(PhysicalType::INT32, None),
            Self::Int64 => field(PhysicalType::INT64, None),
            Self::Float => field(PhysicalType::FLOAT, None),
            Self::Double => field(PhysicalType::DOUBLE, None),
            Self::Decimal { precision, scale } => {
                let (precision, scale) = (precision.into(), scale.into());
                let decimal = fixed(Some(LogicalType::decimal(scale, precision)));
                decimal.with_precision(precision).with_scale(scale)
            }
            Self::Date => field(PhysicalType::INT32, Some(LogicalType::Date)),
            Self::Time => micros(LogicalType::time(false, TimeUnit::MICROS)),
            Self::Timestamp { is_utc } => micros(LogicalType::timestamp(is_utc, TimeUnit::MICROS)),
            Self::Uuid => fixed(Some(LogicalType::Uuid)),
            Self::Binary => field(PhysicalType::BYTE_ARRAY, None),
            Self::Formatted("jsonb") => field(PhysicalType::BYTE_ARRAY, Some(LogicalType::Json)),
            Self::Text | Self::Formatted(_) => {
                field(PhysicalType::BYTE_ARRAY, Some(LogicalType::String))
            }
        };
        builder.build()
    }

    /// Converts a cell; `None` if the Parquet type has no such value.
    pub(crate) fn to_value(self, cell: &[u8]) -> Value<'_> {
        let with_length = |length| (cell.len() == length).then_some(cell.into());
        let owned = |bytes: &[u8]| Some(bytes.to_vec().into());
        match self {
            Self::Bool => matches!(cell, [0 | 1]).then_some(cell.into()),
            Self::Int16 => {
                let number = i16::from_le_bytes(cell.try_into().ok()?);
                owned(&i32::from(number).to_le_bytes())
            }
            Self::Int32 | Self::Float => with_length(4),
            Self::Int64 | Self::Double | Self::Time => with_length(8),
            Self::Uuid => with_length(16),
            // DuckDB has the negated maximum for −∞.
            Self::Date if cell == i32::MIN.to_le_bytes() => owned(&(-i32::MAX).to_le_bytes()),
            Self::Date => with_length(size_of::<i32>()),
            Self::Timestamp { .. } if cell == i64::MIN.to_le_bytes() => {
                owned(&(-i64::MAX).to_le_bytes())
            }
            Self::Timestamp { .. } => with_length(size_of::<i64>()),
            Self::Decimal { scale, .. } => {
                let integer = cell.strip_prefix(&u16::from(scale).to_le_bytes())?;
                let is_negative = integer.last().is_some_and(|byte| *byte >= 0x80);
                let mut value = [if is_negative { 0xff } else { 0 }; 16];
                value.get_mut(..integer.len())?.copy_from_slice(integer);
                // The only type of Parquet with the most significant byte first.
                value.reverse();
                owned(&value)
            }
            Self::Binary => Some(cell.into()),
            Self::Text => std::str::from_utf8(cell).ok().map(|_| cell.into()),
            Self::Formatted(type_name) => {
                let text = cell_text(type_name, cell)?;
                let limit = SHORT_TEXT_BYTES_MAX + cell.len() * TEXT_BYTES_PER_CELL_BYTE_MAX;
                (text.len() <= limit).then(|| text.into_bytes().into())
            }
        }
    }

    /// Converts a value back; `None` if it does not determine the cell.
    pub(crate) fn to_cell(self, value: &[u8]) -> Value<'_> {
        match self {
            Self::Int16 => value.get(..2).map(Cow::from),
            Self::Decimal { scale, .. } => {
                let number = i128::from_be_bytes(value.try_into().ok()?);
                let sign_bits = number.leading_zeros().max(number.leading_ones());
                let bit_count = if number == 0 { 0 } else { 129 - sign_bits };
                let length = usize::try_from(bit_count.div_ceil(8)).ok()?;
                let scale = u16::from(scale).to_le_bytes();
                Some([&scale, &number.to_le_bytes()[..length]].concat().into())
            }
            Self::Formatted(_) => None,
            _ => Some(value.into()),
        }
    }
}

/// Writes all values of a column.
pub(crate) fn write_column(
    writer: &mut ColumnWriter<'_>,
    values: &[Value<'_>],
) -> Result<(), ParquetError> {
    fn convert<T, const N: usize>(values: &[Value<'_>], read: fn([u8; N]) -> T) -> Vec<T> {
        let bytes = |value: &[u8]| value.try_into().expect("its kind has checked the length");
        let values = values.iter().flatten();
        values.map(|value| read(bytes(value))).collect()
    }

    let levels: Vec<i16> = values.iter().map(|value| value.is_some().into()).collect();
    let levels = Some(levels.as_slice());
    let arrays = values.iter().flatten().map(|value| value.to_vec());
    let written = match writer {
        ColumnWriter::BoolColumnWriter(writer) => {
            writer.write_batch(&convert(values, |[byte]| byte == 1), levels, None)
        }
        ColumnWriter::Int32ColumnWriter(writer) => {
            writer.write_batch(&convert(values, i32::from_le_bytes), levels, None)
        }
        ColumnWriter::Int64ColumnWriter(writer) => {
            writer.write_batch(&convert(values, i64::from_le_bytes), levels, None)
        }
        ColumnWriter::FloatColumnWriter(writer) => {
            writer.write_batch(&convert(values, f32::from_le_bytes), levels, None)
        }
        ColumnWriter::DoubleColumnWriter(writer) => {
            writer.write_batch(&convert(values, f64::from_le_bytes), levels, None)
        }
        ColumnWriter::ByteArrayColumnWriter(writer) => {
            let arrays: Vec<_> = arrays.map(ByteArray::from).collect();
            writer.write_batch(&arrays, levels, None)
        }
        ColumnWriter::FixedLenByteArrayColumnWriter(writer) => {
            let arrays: Vec<_> = arrays.map(FixedLenByteArray::from).collect();
            writer.write_batch(&arrays, levels, None)
        }
        ColumnWriter::Int96ColumnWriter(_) => unreachable!("no kind has this type"),
    };
    written.map(drop)
}

/// Reads a column, and passes each of its `count` values to `visit` with the position of the row.
pub(crate) fn read_column(
    reader: ColumnReader,
    count: usize,
    visit: &mut dyn FnMut(usize, Option<&[u8]>),
) -> Result<(), ParquetError> {
    fn read<T: DataType, B: AsRef<[u8]>>(
        mut reader: ColumnReaderImpl<T>,
        count: usize,
        visit: &mut dyn FnMut(usize, Option<&[u8]>),
        to_bytes: fn(T::T) -> B,
    ) -> Result<(), ParquetError> {
        let (mut levels, mut values) = (Vec::new(), Vec::new());
        reader.read_records(count, Some(&mut levels), None, &mut values)?;
        if levels.len() != count {
            return Err(ParquetError::General("a column lacks rows".to_owned()));
        }
        let mut values = values.into_iter().map(to_bytes);
        for (position, level) in levels.into_iter().enumerate() {
            let value = if level == 1 { values.next() } else { None };
            visit(position, value.as_ref().map(AsRef::as_ref));
        }
        Ok(())
    }

    match reader {
        ColumnReader::BoolColumnReader(reader) => {
            read(reader, count, visit, |value| [u8::from(value)])
        }
        ColumnReader::Int32ColumnReader(reader) => read(reader, count, visit, i32::to_le_bytes),
        ColumnReader::Int64ColumnReader(reader) => read(reader, count, visit, i64::to_le_bytes),
        ColumnReader::FloatColumnReader(reader) => read(reader, count, visit, f32::to_le_bytes),
        ColumnReader::DoubleColumnReader(reader) => read(reader, count, visit, f64::to_le_bytes),
        ColumnReader::ByteArrayColumnReader(reader) => {
            read(reader, count, visit, std::convert::identity)
        }
        ColumnReader::FixedLenByteArrayColumnReader(reader) => {
            read(reader, count, visit, ByteArray::from)
        }
        ColumnReader::Int96ColumnReader(_) => Err(ParquetError::General(
            "a column has the type INT96".to_owned(),
        )),
    }
}
