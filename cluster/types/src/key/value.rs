//! Ascending keys of single values, without the mark in front.

use crate::array::Array;
use crate::character::without_padding;
use crate::datum::Datum;
use crate::float::{float4_bits, float8_bits};
use crate::jsonb::Jsonb;
use crate::numeric::{Digits, Numeric};

use super::{NULL_LAST, VALUE};

/// End of a text, a number, or the elements of an array: less than what may stand in its place.
pub(super) const END: u8 = 0;
/// Follows a byte 0 of a byte string; after its last byte is 0 and [`END`].
pub(super) const ESCAPED_ZERO: u8 = 1;

/// First three bytes of a `numeric`: the exponent, or one of these. Those of a negative number
/// are inverted.
const NUMBER_ZERO: u32 = 0x80_0000;
const NUMBER_EXPONENT_0: u32 = 0xc0_0000;
const NUMBER_INFINITY: u32 = 0xff_fffe;
const NUMBER_NAN: u32 = 0xff_ffff;

/// Kinds of `jsonb` values in their order.
pub(super) const JSONB_EMPTY_ARRAY_AT_TOP: u8 = 0;
pub(super) const JSONB_NULL: u8 = 1;
pub(super) const JSONB_STRING: u8 = 2;
pub(super) const JSONB_NUMBER: u8 = 3;
pub(super) const JSONB_FALSE: u8 = 4;
pub(super) const JSONB_TRUE: u8 = 5;
pub(super) const JSONB_ARRAY: u8 = 6;
pub(super) const JSONB_OBJECT: u8 = 7;

/// Appends the key of a value that is not NULL.
pub(super) fn encode(datum: &Datum, out: &mut Vec<u8>) {
    match datum {
        Datum::Null => unreachable!("callers write a mark for NULL"),
        Datum::Bool(value) => out.push(u8::from(*value)),
        Datum::Int2(number) => out.extend_from_slice(&(number ^ i16::MIN).to_be_bytes()),
        Datum::Int4(number) => encode_i32(*number, out),
        Datum::Int8(number) => encode_i64(*number, out),
        Datum::Float4(number) => {
            const SIGN: u32 = 1 << 31;
            // −0 becomes 0.
            let bits = float4_bits(number + 0.0);
            let sorted = if bits & SIGN == 0 { bits | SIGN } else { !bits };
            out.extend_from_slice(&sorted.to_be_bytes());
        }
        Datum::Float8(number) => {
            const SIGN: u64 = 1 << 63;
            let bits = float8_bits(number + 0.0);
            let sorted = if bits & SIGN == 0 { bits | SIGN } else { !bits };
            out.extend_from_slice(&sorted.to_be_bytes());
        }
        Datum::Numeric(number) => encode_numeric(number, out),
        Datum::Text(text) => encode_text(text, out),
        Datum::Char(text) => encode_text(without_padding(text), out),
        Datum::Bytea(bytes) => encode_bytes(bytes, out),
        Datum::Date(date) => encode_i32(date.get(), out),
        Datum::Time(time) => encode_i64(time.get(), out),
        Datum::Timestamp(timestamp) | Datum::Timestamptz(timestamp) => {
            encode_i64(timestamp.get(), out);
        }
        Datum::Interval(interval) => {
            // 80 bits with the sign turned hold the largest interval.
            let sorted = interval.comparable_micros() + (1 << 79);
            out.extend_from_slice(&sorted.to_be_bytes()[6..]);
        }
        Datum::Uuid(uuid) => out.extend_from_slice(uuid.as_bytes()),
        Datum::Enum(label) => out.extend_from_slice(&label.position().to_be_bytes()),
        Datum::Jsonb(value) if value.is_empty_array() => out.push(JSONB_EMPTY_ARRAY_AT_TOP),
        Datum::Jsonb(value) => encode_jsonb(value, out),
        Datum::Array(array) => encode_array(array, out),
        Datum::Record(_) => unreachable!("no column has the type"),
    }
}

fn encode_i32(number: i32, out: &mut Vec<u8>) {
    out.extend_from_slice(&(number ^ i32::MIN).to_be_bytes());
}

fn encode_i64(number: i64, out: &mut Vec<u8>) {
    out.extend_from_slice(&(number ^ i64::MIN).to_be_bytes());
}

fn encode_text(text: &str, out: &mut Vec<u8>) {
    out.extend_from_slice(text.as_bytes());
    out.push(END);
}

fn encode_bytes(bytes: &[u8], out: &mut Vec<u8>) {
    for byte in bytes {
        out.push(*byte);
        if *byte == 0 {
            out.push(ESCAPED_ZERO);
        }
    }
    out.extend_from_slice(&[0, END]);
}

/// Appends three bytes for the exponent, then two decimal digits to a byte.
fn encode_numeric(number: &Numeric, out: &mut Vec<u8>) {
    let start = out.len();
    let push_head = |head: u32, out: &mut Vec<u8>| out.extend_from_slice(&head.to_be_bytes()[1..]);
    let Some(digits) = Digits::of(number) else {
        let head = match number {
            number if *number == Numeric::NAN => NUMBER_NAN,
            number if *number == Numeric::INFINITY => NUMBER_INFINITY,
            _ => !NUMBER_INFINITY,
        };
        push_head(head, out);
        return;
    };
    if digits.is_zero() {
        push_head(NUMBER_ZERO, out);
        return;
    }
    let exponent = i32::try_from(digits.exponent()).expect("numbers have at most 131,072 digits");
    push_head(NUMBER_EXPONENT_0.wrapping_add_signed(exponent), out);
    for pair in digits.digits().chunks(2) {
        let low = pair.get(1).map_or(0, |digit| digit - b'0');
        out.push((pair[0] - b'0') * 10 + low + 1);
    }
    out.push(END);
    if digits.is_negative() {
        for byte in &mut out[start..] {
            *byte = !*byte;
        }
    }
}

/// Appends the elements like columns, then the shape, which decides between equal elements.
fn encode_array(array: &Array, out: &mut Vec<u8>) {
    for element in array.elements() {
        if element.is_null() {
            out.push(NULL_LAST);
        } else {
            out.push(VALUE);
            encode(element, out);
        }
    }
    out.push(END);
    let dimensions = array.dimensions();
    out.push(u8::try_from(dimensions.len()).expect("there are at most six dimensions"));
    for dimension in dimensions {
        out.extend_from_slice(&dimension.length.to_be_bytes());
    }
    for dimension in dimensions {
        encode_i32(dimension.lower_bound, out);
    }
}

fn encode_jsonb(value: &Jsonb, out: &mut Vec<u8>) {
    let push_count = |count: usize, out: &mut Vec<u8>| {
        let count = u32::try_from(count).expect("a value has less than 2^32 items");
        out.extend_from_slice(&count.to_be_bytes());
    };
    match value {
        Jsonb::Null => out.push(JSONB_NULL),
        Jsonb::String(text) => {
            out.push(JSONB_STRING);
            encode_text(text, out);
        }
        Jsonb::Number(number) => {
            out.push(JSONB_NUMBER);
            encode_numeric(number.get(), out);
        }
        Jsonb::Bool(false) => out.push(JSONB_FALSE),
        Jsonb::Bool(true) => out.push(JSONB_TRUE),
        Jsonb::Array(array) => {
            out.push(JSONB_ARRAY);
            push_count(array.items().len(), out);
            for item in array.items() {
                encode_jsonb(item, out);
            }
        }
        Jsonb::Object(object) => {
            out.push(JSONB_OBJECT);
            push_count(object.entries().len(), out);
            for (key, value) in object.entries() {
                encode_text(key, out);
                encode_jsonb(value, out);
            }
        }
    }
}
