//! Values for clients.

use std::fmt::{self, Write as _};

use bytes::{BufMut, BytesMut};
use pyralog_types::{Datum, Text, TimeZone};

use super::{EPOCH_DAY, EPOCH_MICROS, Format, array, numeric};
use crate::type_info::TypeInfo;

/// Error for a message that would be longer than its limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TooLong;

/// Buffer that grows up to a length.
struct Bounded<'out> {
    out: &'out mut BytesMut,
    length_max: usize,
}

impl Bounded<'_> {
    fn extend(&mut self, bytes: &[u8]) -> Result<(), TooLong> {
        if self.out.len() + bytes.len() > self.length_max {
            return Err(TooLong);
        }
        self.out.extend_from_slice(bytes);
        Ok(())
    }
}

impl fmt::Write for Bounded<'_> {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        self.extend(text.as_bytes()).map_err(|TooLong| fmt::Error)
    }
}

/// Returns a value of a [preformatted](TypeInfo::preformatted) type: its text, and the value for the binary format.
pub fn preformat(text: Text, value: Datum) -> Datum {
    Datum::Record([Datum::Text(text), value].into())
}

/// Returns the part of a preformatted value that a format needs, and other values as they are.
pub(crate) fn for_format(datum: &Datum, format: Format) -> &Datum {
    match (datum, format) {
        (Datum::Record(parts), Format::Text) => &parts[0],
        (Datum::Record(parts), Format::Binary) => &parts[1],
        _ => datum,
    }
}

/// Writes the text format of a value that is not NULL, with times in `zone`. `out` gets at most
/// `length_max` bytes long.
pub(crate) fn write_text(
    datum: &Datum,
    type_info: &TypeInfo,
    zone: &TimeZone,
    out: &mut BytesMut,
    length_max: usize,
) -> Result<(), TooLong> {
    let mut out = Bounded { out, length_max };
    match for_format(datum, Format::Text) {
        Datum::Text(text) | Datum::Char(text) => out.extend(text.as_bytes()),
        Datum::Array(array) if type_info.is_vector() => {
            for (index, element) in array.elements().iter().enumerate() {
                let space = if index == 0 { "" } else { " " };
                write!(out, "{space}{element}").map_err(|fmt::Error| TooLong)?;
            }
            Ok(())
        }
        Datum::Timestamptz(time) => out.extend(zone.to_text(*time).as_bytes()),
        Datum::Array(array) if *zone != TimeZone::UTC => {
            let texts = array.try_map(|element| match element {
                Datum::Timestamptz(time) => Text::new(zone.to_text(*time)).map(Datum::Text),
                _ => Ok(element.clone()),
            });
            let texts = texts.expect("times contain no NUL");
            write!(out, "{texts}").map_err(|fmt::Error| TooLong)
        }
        datum => write!(out, "{datum}").map_err(|fmt::Error| TooLong),
    }
}

/// Writes the binary format of a value that is not NULL. `out` gets at most `length_max` bytes
/// long, apart from a number.
pub(crate) fn write_binary(
    datum: &Datum,
    type_info: &TypeInfo,
    out: &mut BytesMut,
    length_max: usize,
) -> Result<(), TooLong> {
    write_plain(
        for_format(datum, Format::Binary),
        type_info,
        out,
        length_max,
    )
}

/// Writes an element or field: its length, which is −1 for NULL, and its binary format.
pub(super) fn write_part(
    datum: &Datum,
    type_info: &TypeInfo,
    out: &mut BytesMut,
    length_max: usize,
) -> Result<(), TooLong> {
    let start = out.len();
    out.put_i32(-1);
    if !datum.is_null() {
        write_plain(datum, type_info, out, length_max)?;
        let length = array::to_u32(out.len() - start - 4)?;
        out[start..start + 4].copy_from_slice(&length.to_be_bytes());
    }
    Ok(())
}

fn write_plain(
    datum: &Datum,
    type_info: &TypeInfo,
    out: &mut BytesMut,
    length_max: usize,
) -> Result<(), TooLong> {
    match datum {
        Datum::Null => {}
        Datum::Bool(value) => out.put_u8(u8::from(*value)),
        Datum::Int2(number) => out.put_i16(*number),
        Datum::Int4(number) => out.put_i32(*number),
        Datum::Int8(number) if type_info.is_identifier() => {
            out.extend_from_slice(&number.to_be_bytes()[4..]);
        }
        Datum::Int8(number) => out.put_i64(*number),
        Datum::Float4(number) => out.put_f32(*number),
        Datum::Float8(number) => out.put_f64(*number),
        Datum::Numeric(number) => numeric::write(number, out),
        Datum::Text(text) | Datum::Char(text) => {
            return Bounded { out, length_max }.extend(text.as_bytes());
        }
        Datum::Enum(label) => out.extend_from_slice(label.text().as_bytes()),
        Datum::Bytea(bytes) => return Bounded { out, length_max }.extend(bytes),
        Datum::Date(date) => out.put_i32(match date.get() {
            infinite @ (i32::MIN | i32::MAX) => infinite,
            days => days - EPOCH_DAY,
        }),
        Datum::Time(time) => out.put_i64(time.get()),
        Datum::Timestamp(timestamp) | Datum::Timestamptz(timestamp) => {
            out.put_i64(match timestamp.get() {
                infinite @ (i64::MIN | i64::MAX) => infinite,
                micros => micros - EPOCH_MICROS,
            });
        }
        Datum::Interval(interval) => {
            out.put_i64(interval.micros);
            out.put_i32(interval.days);
            out.put_i32(interval.months);
        }
        Datum::Uuid(uuid) => out.extend_from_slice(uuid.as_bytes()),
        Datum::Jsonb(value) => {
            /// Version of the format, the only one.
            const VERSION: u8 = 1;
            let mut out = Bounded { out, length_max };
            out.extend(&[VERSION])?;
            write!(out, "{value}").map_err(|fmt::Error| TooLong)?;
        }
        Datum::Array(value) => array::write(value, type_info, out, length_max)?,
        Datum::Record(values) => {
            out.put_u32(array::to_u32(values.len())?);
            for (value, field) in values.iter().zip(type_info.fields()) {
                out.put_u32(field.oid.0);
                write_part(value, field, out, length_max)?;
            }
        }
    }
    if out.len() > length_max {
        return Err(TooLong);
    }
    Ok(())
}
