//! Binary format of `numeric`: digits to the base 10,000.
//!
//! ```text
//! count u16 ‖ weight i16 ‖ sign u16 ‖ scale u16 ‖ digits u16
//! ```
//!
//! The first digit counts `10,000^weight`. Neither the first nor the last digit is 0.

use std::fmt::Write as _;
use std::iter::repeat_n;

use bytes::{BufMut, BytesMut};
use pyralog_types::{InputError, NUMERIC_SCALE_MAX, Numeric};

use super::Reader;

const POSITIVE: u16 = 0;
const NEGATIVE: u16 = 0x4000;
const NAN: u16 = 0xc000;
const INFINITY: u16 = 0xd000;
const NEGATIVE_INFINITY: u16 = 0xf000;

pub(super) fn write(number: &Numeric, out: &mut BytesMut) {
    let text = number.to_string();
    // Infinite numbers have a scale without a meaning.
    let special = match text.as_str() {
        "NaN" => Some((NAN, 0)),
        "Infinity" => Some((INFINITY, 32)),
        "-Infinity" => Some((NEGATIVE_INFINITY, 32)),
        _ => None,
    };
    if let Some((sign, scale)) = special {
        for part in [0, 0, sign, scale] {
            out.put_u16(part);
        }
        return;
    }
    let (sign, unsigned) = match text.strip_prefix('-') {
        Some(unsigned) => (NEGATIVE, unsigned),
        None => (POSITIVE, text.as_str()),
    };
    let (integer, fraction) = unsigned.split_once('.').unwrap_or((unsigned, ""));
    let missing = |length: usize| length.next_multiple_of(4) - length;
    let decimals: Vec<u8> = repeat_n(b'0', missing(integer.len()))
        .chain(integer.bytes())
        .chain(fraction.bytes())
        .chain(repeat_n(b'0', missing(fraction.len())))
        .collect();
    let digits: Vec<u16> = decimals
        .chunks_exact(4)
        .map(|decimals| {
            let add = |digit, decimal: &u8| digit * 10 + u16::from(decimal - b'0');
            decimals.iter().fold(0, add)
        })
        .collect();
    let is_digit = |digit: &u16| *digit != 0;
    let first = digits.iter().position(is_digit).unwrap_or(digits.len());
    let end = digits
        .iter()
        .rposition(is_digit)
        .map_or(first, |last| last + 1);
    let weight = if first == end {
        0
    } else {
        short(integer.len().div_ceil(4) - 1).wrapping_sub(short(first))
    };
    out.put_u16(short(end - first));
    out.put_u16(weight);
    out.put_u16(sign);
    out.put_u16(short(fraction.len()));
    for digit in &digits[first..end] {
        out.put_u16(*digit);
    }
}

fn short(count: usize) -> u16 {
    u16::try_from(count).expect("a numeric has at most 147,455 decimal digits")
}

/// Returns the number, or `None` for another format.
pub(super) fn decode(message: &[u8]) -> Option<Result<Numeric, InputError>> {
    let mut reader = Reader(message);
    let count = usize::from(reader.u16()?);
    let weight = i64::from(reader.i16()?);
    let sign = reader.u16()?;
    let scale = reader.u16()?;
    let is_negative = match sign {
        POSITIVE => false,
        NEGATIVE => true,
        NAN => return Some(Ok(Numeric::NAN)),
        INFINITY => return Some(Ok(Numeric::INFINITY)),
        NEGATIVE_INFINITY => return Some(Ok(Numeric::NEGATIVE_INFINITY)),
        _ => return None,
    };
    if scale > NUMERIC_SCALE_MAX || reader.0.len() != 2 * count {
        return None;
    }
    let mut text = String::new();
    for _ in 0..count {
        let digit = reader.u16().filter(|digit| *digit < 10_000)?;
        write!(text, "{digit:04}").ok()?;
    }
    Some(Numeric::from_digits(
        is_negative,
        text,
        4 * (weight + 1),
        scale,
    ))
}
