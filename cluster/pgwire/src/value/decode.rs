//! Values from clients: parameters and rows of `COPY`.

use pyralog_types::{
    ColumnType, Date, Datum, InputError, Interval, Time, TimeZone, Timestamp, Uuid,
};

use super::{EPOCH_DAY, EPOCH_MICROS, Reader, array, numeric};
use crate::error::SqlError;
use crate::type_info::TypeInfo;

/// Decodes the text format. Times without a time zone are in `zone`.
pub(crate) fn decode_text(
    text: &[u8],
    type_info: &TypeInfo,
    zone: &TimeZone,
) -> Result<Datum, SqlError> {
    Ok(type_info.column_type.parse_in(to_str(text)?, zone)?)
}

/// Returns text of a client, which must be UTF-8.
pub(crate) fn to_str(bytes: &[u8]) -> Result<&str, SqlError> {
    std::str::from_utf8(bytes).map_err(|error| {
        let start = error.valid_up_to();
        let end = error
            .error_len()
            .map_or(bytes.len(), |length| start + length);
        let invalid = &bytes[start..end];
        SqlError::new(
            "22021",
            format!("invalid byte sequence for encoding \"UTF8\": {invalid:02x?}"),
        )
    })
}

/// Decodes the binary format.
pub(crate) fn decode_binary(message: &[u8], type_info: &TypeInfo) -> Result<Datum, SqlError> {
    let column_type = &type_info.column_type;
    let mut reader = Reader(message);
    let datum = match column_type {
        ColumnType::Text | ColumnType::Varchar(_) | ColumnType::Char(_) | ColumnType::Enum(_) => {
            return decode_text(message, type_info, &TimeZone::UTC);
        }
        ColumnType::Jsonb => match message {
            [1, text @ ..] => return decode_text(text, type_info, &TimeZone::UTC),
            _ => None,
        },
        ColumnType::Bytea => Some(Datum::Bytea(message.into())),
        ColumnType::Array(_) => match array::decode(message, type_info) {
            Some(array) => Some(Datum::Array(array?.into())),
            None => None,
        },
        ColumnType::Numeric(_) => match numeric::decode(message) {
            Some(number) => Some(Datum::Numeric(number?)),
            None => None,
        },
        ColumnType::Bool => reader.array().map(|[byte]| Datum::Bool(byte != 0)),
        ColumnType::Int2 => reader.i16().map(Datum::Int2),
        ColumnType::Int4 => reader.i32().map(Datum::Int4),
        ColumnType::Int8 if type_info.is_identifier() => {
            reader.u32().map(|number| Datum::Int8(number.into()))
        }
        ColumnType::Int8 => reader.i64().map(Datum::Int8),
        ColumnType::Float4 => reader.array().map(f32::from_be_bytes).map(Datum::Float4),
        ColumnType::Float8 => reader.array().map(f64::from_be_bytes).map(Datum::Float8),
        ColumnType::Uuid => reader.array().map(Uuid::new).map(Datum::Uuid),
        ColumnType::Date => match reader.i32() {
            Some(days) => Some(Datum::Date(date(days)?)),
            None => None,
        },
        ColumnType::Time(_) => match reader.i64() {
            Some(micros) => {
                let time = Time::new(micros).ok_or_else(|| out_of_range("time"))?;
                Some(Datum::Time(time))
            }
            None => None,
        },
        ColumnType::Timestamp(_) => match reader.i64() {
            Some(micros) => Some(Datum::Timestamp(timestamp(micros)?)),
            None => None,
        },
        ColumnType::Timestamptz(_) => match reader.i64() {
            Some(micros) => Some(Datum::Timestamptz(timestamp(micros)?)),
            None => None,
        },
        ColumnType::Interval(_) => interval(&mut reader).map(Datum::Interval),
    };
    let is_complete = reader.0.is_empty() || type_info.size() < 0;
    match datum {
        Some(datum) if is_complete => column_type
            .fit(datum)
            .map_err(|error: InputError| error.into()),
        _ => Err(SqlError::new(
            "22P03",
            format!("invalid binary format of a value of type {column_type}"),
        )),
    }
}

fn date(days: i32) -> Result<Date, SqlError> {
    match days {
        i32::MIN | i32::MAX => Date::new(days),
        _ => days
            .checked_add(EPOCH_DAY)
            .and_then(Date::new)
            .filter(|date| date.is_finite()),
    }
    .ok_or_else(|| out_of_range("date"))
}

fn timestamp(micros: i64) -> Result<Timestamp, SqlError> {
    match micros {
        i64::MIN | i64::MAX => Timestamp::new(micros),
        _ => micros
            .checked_add(EPOCH_MICROS)
            .and_then(Timestamp::new_finite),
    }
    .ok_or_else(|| out_of_range("timestamp"))
}

fn interval(reader: &mut Reader<'_>) -> Option<Interval> {
    Some(Interval {
        micros: reader.i64()?,
        days: reader.i32()?,
        months: reader.i32()?,
    })
}

fn out_of_range(type_name: &str) -> SqlError {
    SqlError::new("22008", format!("{type_name} out of range"))
}
