//! Rows of a result as an Arrow IPC stream, for clients.
//!
//! | column | Arrow type |
//! |---|---|
//! | `boolean`, integers, `real`, `double precision` | the same |
//! | `numeric(p, s)` with up to 38 digits | `Decimal128(38, s)` |
//! | `date` | `Date32` |
//! | `time` | `Time64(µs)` |
//! | `timestamp`, `timestamp with time zone` | `Timestamp(µs)`, the latter in UTC |
//! | `bytea` | `Binary` |
//! | others | `Utf8` with PostgreSQL's text |

use std::fmt::{self, Write as _};
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BinaryBuilder, BooleanBuilder, Date32Builder, Decimal128Builder, Float32Builder,
    Float64Builder, Int16Builder, Int32Builder, Int64Builder, RecordBatch, RecordBatchOptions,
    StringBuilder, Time64MicrosecondBuilder, TimestampMicrosecondBuilder,
};
use arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use arrow::error::ArrowError;
use arrow::ipc::writer::StreamWriter;
use pyralog_sql::columnar::{DECIMAL_DIGITS_MAX, Kind, decode_decimal};
use pyralog_types::{ColumnType, Date, Datum, Timestamp, encode_cell};

/// Time zone of `timestamp with time zone`.
const UTC: &str = "UTC";

/// Value that the Arrow type of its column does not have, such as an infinite date.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("Arrow has no value {0} of this type")]
pub struct NoArrowValue(String);

/// Rows in memory, as Arrow arrays.
pub struct ArrowRows {
    fields: Vec<Field>,
    columns: Vec<Column>,
    row_count: usize,
    byte_count: usize,
}

/// Builder of a column.
enum Column {
    Bool(BooleanBuilder),
    Int2(Int16Builder),
    Int4(Int32Builder),
    Int8(Int64Builder),
    Float4(Float32Builder),
    Float8(Float64Builder),
    Decimal(Decimal128Builder, u8),
    Date(Date32Builder),
    Time(Time64MicrosecondBuilder),
    Timestamp(TimestampMicrosecondBuilder),
    Bytes(BinaryBuilder),
    Text(StringBuilder),
}

impl Column {
    fn new(column_type: &ColumnType) -> (DataType, Self) {
        let micros = |zone: Option<&str>| {
            let data_type = DataType::Timestamp(TimeUnit::Microsecond, zone.map(Into::into));
            let builder = TimestampMicrosecondBuilder::new();
            let builder = builder.with_data_type(data_type.clone());
            (data_type, Self::Timestamp(builder))
        };
        match column_type {
            ColumnType::Bool => (DataType::Boolean, Self::Bool(BooleanBuilder::new())),
            ColumnType::Int2 => (DataType::Int16, Self::Int2(Int16Builder::new())),
            ColumnType::Int4 => (DataType::Int32, Self::Int4(Int32Builder::new())),
            ColumnType::Int8 => (DataType::Int64, Self::Int8(Int64Builder::new())),
            ColumnType::Float4 => (DataType::Float32, Self::Float4(Float32Builder::new())),
            ColumnType::Float8 => (DataType::Float64, Self::Float8(Float64Builder::new())),
            ColumnType::Date => (DataType::Date32, Self::Date(Date32Builder::new())),
            ColumnType::Time(_) => (
                DataType::Time64(TimeUnit::Microsecond),
                Self::Time(Time64MicrosecondBuilder::new()),
            ),
            ColumnType::Timestamp(_) => micros(None),
            ColumnType::Timestamptz(_) => micros(Some(UTC)),
            ColumnType::Bytea => (DataType::Binary, Self::Bytes(BinaryBuilder::new())),
            _ => {
                if let Kind::Decimal { scale, .. } = Kind::of(column_type) {
                    let arrow_scale = i8::try_from(scale).expect("it is at most 38");
                    let data_type = DataType::Decimal128(DECIMAL_DIGITS_MAX, arrow_scale);
                    let builder = Decimal128Builder::new().with_data_type(data_type.clone());
                    return (data_type, Self::Decimal(builder, scale));
                }
                (DataType::Utf8, Self::Text(StringBuilder::new()))
            }
        }
    }

    /// Adds a value; NULL if there is none. Returns its approximate length. A text stops at
    /// `bytes_max`.
    fn push(&mut self, datum: &Datum, bytes_max: usize) -> Result<usize, NoArrowValue> {
        match (self, datum) {
            (column, Datum::Null) => {
                column.push_null();
                return Ok(1);
            }
            (Self::Bool(builder), Datum::Bool(value)) => builder.append_value(*value),
            (Self::Int2(builder), Datum::Int2(number)) => builder.append_value(*number),
            (Self::Int4(builder), Datum::Int4(number)) => builder.append_value(*number),
            (Self::Int8(builder), Datum::Int8(number)) => builder.append_value(*number),
            (Self::Float4(builder), Datum::Float4(number)) => builder.append_value(*number),
            (Self::Float8(builder), Datum::Float8(number)) => builder.append_value(*number),
            (Self::Date(builder), Datum::Date(date))
                if ![Date::INFINITY, Date::NEGATIVE_INFINITY].contains(date) =>
            {
                builder.append_value(date.get());
            }
            (Self::Time(builder), Datum::Time(time)) => builder.append_value(time.get()),
            (Self::Timestamp(builder), Datum::Timestamp(time) | Datum::Timestamptz(time))
                if ![Timestamp::INFINITY, Timestamp::NEGATIVE_INFINITY].contains(time) =>
            {
                builder.append_value(time.get());
            }
            (Self::Decimal(builder, scale), Datum::Numeric(_)) => {
                let mut cell = Vec::new();
                encode_cell(datum, &mut cell);
                let unscaled = decode_decimal(&cell, *scale);
                builder.append_value(unscaled.ok_or_else(|| no_value(datum))?);
                return Ok(16);
            }
            (Self::Bytes(builder), Datum::Bytea(bytes)) => {
                builder.append_value(bytes);
                return Ok(bytes.len() + 4);
            }
            (Self::Text(builder), datum) => {
                let mut text = BoundedText {
                    text: String::new(),
                    bytes_max,
                };
                // A text that is too long exceeds the limit of the result, too.
                let is_complete = write!(text, "{datum}").is_ok();
                builder.append_value(&text.text);
                let missing = if is_complete { 0 } else { bytes_max };
                return Ok(text.text.len() + 4 + missing);
            }
            (_, datum) => return Err(no_value(datum)),
        }
        Ok(8)
    }

    fn push_null(&mut self) {
        match self {
            Self::Bool(builder) => builder.append_null(),
            Self::Int2(builder) => builder.append_null(),
            Self::Int4(builder) => builder.append_null(),
            Self::Int8(builder) => builder.append_null(),
            Self::Float4(builder) => builder.append_null(),
            Self::Float8(builder) => builder.append_null(),
            Self::Decimal(builder, _) => builder.append_null(),
            Self::Date(builder) => builder.append_null(),
            Self::Time(builder) => builder.append_null(),
            Self::Timestamp(builder) => builder.append_null(),
            Self::Bytes(builder) => builder.append_null(),
            Self::Text(builder) => builder.append_null(),
        }
    }

    fn finish(self) -> ArrayRef {
        match self {
            Self::Bool(mut builder) => Arc::new(builder.finish()),
            Self::Int2(mut builder) => Arc::new(builder.finish()),
            Self::Int4(mut builder) => Arc::new(builder.finish()),
            Self::Int8(mut builder) => Arc::new(builder.finish()),
            Self::Float4(mut builder) => Arc::new(builder.finish()),
            Self::Float8(mut builder) => Arc::new(builder.finish()),
            Self::Decimal(mut builder, _) => Arc::new(builder.finish()),
            Self::Date(mut builder) => Arc::new(builder.finish()),
            Self::Time(mut builder) => Arc::new(builder.finish()),
            Self::Timestamp(mut builder) => Arc::new(builder.finish()),
            Self::Bytes(mut builder) => Arc::new(builder.finish()),
            Self::Text(mut builder) => Arc::new(builder.finish()),
        }
    }
}

fn no_value(datum: &Datum) -> NoArrowValue {
    NoArrowValue(datum.to_string())
}

/// Text that grows up to a length. That of a `jsonb` can be much longer than the value.
struct BoundedText {
    text: String,
    bytes_max: usize,
}

impl fmt::Write for BoundedText {
    fn write_str(&mut self, part: &str) -> fmt::Result {
        if self.text.len() + part.len() > self.bytes_max {
            return Err(fmt::Error);
        }
        self.text.push_str(part);
        Ok(())
    }
}

impl ArrowRows {
    /// Creates a result without rows, from the names and types of its columns.
    pub fn new<'c>(columns: impl IntoIterator<Item = (&'c str, &'c ColumnType)>) -> Self {
        let columns = columns.into_iter().map(|(name, column_type)| {
            let (data_type, column) = Column::new(column_type);
            (Field::new(name, data_type, true), column)
        });
        let (fields, columns) = columns.unzip();
        Self {
            fields,
            columns,
            row_count: 0,
            byte_count: 0,
        }
    }

    /// Adds a row. Returns the approximate length of all rows, which is more than `bytes_max` if a
    /// text was cut there.
    pub fn push(&mut self, row: &[Datum], bytes_max: usize) -> Result<usize, NoArrowValue> {
        for (column, datum) in self.columns.iter_mut().zip(row) {
            self.byte_count += column.push(datum, bytes_max)?;
        }
        self.row_count += 1;
        // A row without columns takes no memory, but time.
        self.byte_count += 1;
        Ok(self.byte_count)
    }

    /// Writes the rows as an IPC stream with one record batch.
    pub fn into_stream(self) -> Result<Vec<u8>, ArrowError> {
        let schema = Arc::new(Schema::new(self.fields));
        let columns = self.columns.into_iter().map(Column::finish).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(self.row_count));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&schema), columns, &options)?;
        let mut writer = StreamWriter::try_new(Vec::new(), &schema)?;
        writer.write(&batch)?;
        writer.into_inner()
    }
}

#[cfg(test)]
mod tests {
    use arrow::ipc::reader::StreamReader;
    use arrow::util::display::array_value_to_string;
    use pyralog_types::{NumericModifier, TimeZone};

    use super::*;

    fn datum(column_type: &ColumnType, text: &str) -> Datum {
        column_type.parse_in(text, &TimeZone::UTC).unwrap()
    }

    #[test]
    fn stream_has_the_values_of_each_type() {
        let price = ColumnType::Numeric(NumericModifier::new(10, 2));
        let columns = [
            (ColumnType::Int8, "9007199254740993", "9007199254740993"),
            (price, "-1.5", "-1.50"),
            (ColumnType::Date, "2026-01-02", "2026-01-02"),
            (
                ColumnType::Timestamptz(None),
                "2026-01-02 03:04:05+01",
                "2026-01-02T02:04:05Z",
            ),
            (ColumnType::Bytea, "\\x00ff", "00ff"),
            (ColumnType::Numeric(None), "1e-3", "0.001"),
            (ColumnType::Jsonb, "{\"a\":1}", "{\"a\": 1}"),
        ];
        let mut rows = ArrowRows::new(columns.iter().map(|(column_type, ..)| ("c", column_type)));
        let values = columns.iter();
        let values = values.map(|(column_type, text, _)| datum(column_type, text));
        rows.push(&values.collect::<Vec<_>>(), 1_000).unwrap();
        rows.push(&vec![Datum::Null; columns.len()], 1_000).unwrap();

        let stream = rows.into_stream().unwrap();
        let batches = StreamReader::try_new(stream.as_slice(), None).unwrap();
        let batches: Vec<_> = batches.collect::<Result<_, _>>().unwrap();
        for ((.., expected), column) in columns.iter().zip(batches[0].columns()) {
            assert_eq!(array_value_to_string(column, 0).unwrap(), *expected);
            assert!(column.is_null(1));
        }
    }

    #[test]
    fn infinite_dates_are_refused_and_long_texts_are_cut() {
        let infinity = datum(&ColumnType::Date, "infinity");
        let mut rows = ArrowRows::new([("d", &ColumnType::Date)]);
        assert_eq!(rows.push(&[infinity], 100).unwrap_err().0, "infinity");
        let json = datum(&ColumnType::Jsonb, "1e100000");
        let mut rows = ArrowRows::new([("j", &ColumnType::Jsonb)]);
        assert!(rows.push(&[json], 100).unwrap() > 100);
    }
}
