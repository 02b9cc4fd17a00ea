//! Sizes of values and of their text forms, for the limits of statements.
//!
//! Values share their parts, but a size counts each occurrence. So it also bounds the time of a pass over the value.
//! The limits of shared databases depend on these numbers: they are the same on all machines.

use crate::{Datum, Jsonb, NUMERIC_INTEGER_DIGITS_MAX, NUMERIC_SCALE_MAX, Numeric};

/// Size of a value without its content.
const VALUE_BYTES: usize = 24;
/// Size of an array or object without its items.
const CONTAINER_BYTES: usize = 64;
/// Size of a short text in an array or object.
pub const ITEM_BYTES: usize = 48;
/// Length of the name of a field in JSON.
const NAME_BYTES: usize = 64;

/// Returns the size of a value: about its memory, and more for long numbers. Arrays and documents know their size.
#[inline]
pub fn datum_bytes(datum: &Datum) -> usize {
    // Each value of each expression comes here, so the usual types take no call.
    match datum {
        Datum::Null | Datum::Bool(_) | Datum::Int4(_) | Datum::Int8(_) | Datum::Float8(_) => {
            VALUE_BYTES
        }
        _ => measure_datum(datum),
    }
}

fn measure_datum(datum: &Datum) -> usize {
    let content = match datum {
        Datum::Text(text) | Datum::Char(text) => text.len(),
        Datum::Bytea(bytes) => bytes.len(),
        Datum::Numeric(number) => numeric_bytes(number),
        Datum::Array(array) => array.bytes(),
        Datum::Record(fields) => row_bytes(fields),
        Datum::Jsonb(value) => jsonb_bytes(value),
        _ => 0,
    };
    content.saturating_add(VALUE_BYTES)
}

/// Returns the size of all values of a row.
#[inline]
pub fn row_bytes(row: &[Datum]) -> usize {
    let mut bytes = 0_usize;
    for datum in row {
        bytes = bytes.saturating_add(datum_bytes(datum));
    }
    bytes
}

/// Returns the size of the digits of a long number, and 0 for a short one.
#[inline]
pub fn numeric_bytes(number: &Numeric) -> usize {
    digits_bytes(number.long_digit_count())
}

/// Returns the size of a JSON value.
pub fn jsonb_bytes(value: &Jsonb) -> usize {
    let content = match value {
        Jsonb::Null | Jsonb::Bool(_) => 0,
        Jsonb::Number(number) => numeric_bytes(number.get()),
        Jsonb::String(text) => text.len(),
        Jsonb::Array(array) => array.bytes(),
        Jsonb::Object(object) => object.bytes(),
    };
    content.saturating_add(VALUE_BYTES)
}

pub(crate) fn entry_bytes(key: &str, value: &Jsonb) -> usize {
    jsonb_bytes(value).saturating_add(VALUE_BYTES + key.len())
}

pub(crate) fn container_bytes(items: impl Iterator<Item = usize>) -> usize {
    sum(items).saturating_add(CONTAINER_BYTES)
}

/// Returns the size of a number. Conversions between binary and decimal digits take quadratic time, so a long number
/// counts like a text that takes as long to process.
#[inline]
fn digits_bytes(count: usize) -> usize {
    count + (count / 64) * (count / 128)
}

fn sum(sizes: impl Iterator<Item = usize>) -> usize {
    sizes.fold(0, usize::saturating_add)
}

/// Estimates the length of the text form of a value.
pub fn text_bytes(datum: &Datum) -> usize {
    quoted_bytes(datum, 1)
}

/// Estimates the length of a text form in which a quote takes `quote_bytes`. Each array or row doubles the quotes.
fn quoted_bytes(datum: &Datum, quote_bytes: usize) -> usize {
    let items = match datum {
        Datum::Array(array) => array.elements(),
        Datum::Record(fields) => fields,
        Datum::Text(text) | Datum::Char(text) if quote_bytes > 1 => {
            return escaped_bytes(text, quote_bytes - 1);
        }
        Datum::Jsonb(value) => return jsonb_text_bytes(value, 0).saturating_mul(quote_bytes),
        Datum::Bytea(bytes) => return 2 * bytes.len(),
        other => return datum_bytes(other),
    };
    let inner = quote_bytes.saturating_mul(2);
    // Two quotes, and a comma or the brackets.
    let frame = inner.saturating_add(2);
    sum(items
        .iter()
        .map(|item| quoted_bytes(item, inner).saturating_add(frame)))
}

/// Estimates the length of a value as JSON.
pub fn json_bytes(datum: &Datum) -> usize {
    // Numbers lose their exponent. A decimal digit has more than three bits.
    let float_bytes = |number: f64| VALUE_BYTES + libm::frexp(number).1.unsigned_abs() as usize / 3;
    match datum {
        Datum::Text(text) | Datum::Char(text) => json_string_bytes(text),
        Datum::Float8(number) => float_bytes(*number),
        Datum::Array(array) => sum(array.elements().iter().map(json_bytes)),
        Datum::Record(fields) => {
            sum(fields.iter().map(json_bytes)).saturating_add(NAME_BYTES * fields.len())
        }
        other => text_bytes(other),
    }
}

/// Estimates the length of the text of a JSON value, with an indentation for each level.
pub fn jsonb_text_bytes(value: &Jsonb, indent_bytes: usize) -> usize {
    fn measure(value: &Jsonb, margin: usize, indent: usize) -> usize {
        let nested = |item| measure(item, margin + indent, indent);
        let content = match value {
            Jsonb::String(text) => json_string_bytes(text),
            Jsonb::Array(array) => sum(array.items().iter().map(nested)),
            Jsonb::Object(object) => {
                let entries = object.entries().iter();
                sum(entries.map(|(key, item)| nested(item).saturating_add(json_string_bytes(key))))
            }
            other => jsonb_bytes(other),
        };
        content.saturating_add(2 * margin + 4)
    }
    measure(value, 0, indent_bytes)
}

fn json_string_bytes(text: &str) -> usize {
    escaped_bytes(text, "u0001".len()) + 2
}

fn escaped_bytes(text: &str, escape_bytes: usize) -> usize {
    let escaped = text
        .bytes()
        .filter(|byte| matches!(byte, ..b' ' | b'"' | b'\\'));
    escaped
        .count()
        .saturating_mul(escape_bytes)
        .saturating_add(text.len())
}

/// Estimates the size of the array or JSON value that a text describes, without parsing it.
pub fn parsed_bytes(text: &[u8]) -> usize {
    let digit_count_max = NUMERIC_INTEGER_DIGITS_MAX as usize + usize::from(NUMERIC_SCALE_MAX);
    let (mut bytes, mut digit_count) = (text.len(), 0);
    for byte in text {
        match byte {
            b'0'..=b'9' | b'\\' => {
                digit_count += 1;
                continue;
            }
            b',' | b':' => bytes += ITEM_BYTES,
            b'[' | b'{' => bytes += ITEM_BYTES + CONTAINER_BYTES,
            _ => {}
        }
        bytes += digits_bytes(std::mem::take(&mut digit_count).min(digit_count_max));
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Text;

    #[test]
    fn estimates_cover_quotes_escapes_and_zeros() {
        let text = r#"[[], {"a": "\u0001\u0001\"", "b": [0, 0, 0]}, "x"]"#;
        let value: Jsonb = text.parse().unwrap();
        assert!(parsed_bytes(text.as_bytes()) >= jsonb_bytes(&value));
        for mut datum in [
            Datum::Jsonb(value.into()),
            Datum::Text(Text::new("\"".repeat(50)).unwrap()),
            Datum::Numeric("1e5000".parse().unwrap()),
            Datum::Numeric("1e-5000".parse().unwrap()),
        ] {
            for _ in 0..8 {
                assert!(text_bytes(&datum) >= datum.to_string().len());
                datum = Datum::Record([datum].into());
            }
        }
    }
}
