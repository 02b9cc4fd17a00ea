//! Cell of a `numeric`: its scale, and the integer that it is a fraction of.
//!
//! ```text
//! scale u16 ‖ unscaled                      less than 2¹²⁷
//! scale + 0x4000 u16 ‖ zeros u32 ‖ coefficient   larger: unscaled = coefficient × 10^zeros
//! 0x8000 −∞, 0x8001 ∞, 0x8002 NaN
//! ```
//!
//! Integers are two's complement without superfluous bytes; 0 has none. A coefficient is not
//! divisible by 10.

use std::sync::Arc;

use num_bigint::{BigInt, Sign};

use super::CellError;
use super::reader::Reader;
use crate::numeric::{
    Digits, Large, NUMERIC_INTEGER_DIGITS_MAX, NUMERIC_SCALE_MAX, Numeric, Repr, Unscaled,
};

const LARGE: u16 = 0x4000;
const NEGATIVE_INFINITY: u16 = 0x8000;
const INFINITY: u16 = 0x8001;
const NAN: u16 = 0x8002;

pub(super) fn encode(number: &Numeric, out: &mut Vec<u8>) {
    match &number.0 {
        Repr::NegativeInfinity => out.extend_from_slice(&NEGATIVE_INFINITY.to_le_bytes()),
        Repr::Infinity => out.extend_from_slice(&INFINITY.to_le_bytes()),
        Repr::NaN => out.extend_from_slice(&NAN.to_le_bytes()),
        Repr::Small { unscaled, scale } => {
            let unscaled = unscaled.get();
            out.extend_from_slice(&scale.to_le_bytes());
            out.extend_from_slice(&unscaled.to_le_bytes()[..byte_length(unscaled)]);
        }
        Repr::Large(large) => {
            out.extend_from_slice(&(large.scale | LARGE).to_le_bytes());
            out.extend_from_slice(&large.zeros.to_le_bytes());
            out.extend_from_slice(&large.coefficient.to_signed_bytes_le());
        }
    }
}

/// Returns the number of bytes that an integer needs, with its sign.
fn byte_length(integer: i128) -> usize {
    let sign_bits = if integer < 0 {
        integer.leading_ones()
    } else {
        integer.leading_zeros()
    };
    let bits = if integer == 0 { 0 } else { 129 - sign_bits };
    usize::try_from(bits.div_ceil(8)).expect("it is at most 16")
}

pub(super) fn decode(cell: &[u8], digit_count_max: usize) -> Result<Numeric, CellError> {
    let number = (cell.len() <= digit_count_max)
        .then(|| decode_any(cell))
        .transpose()?;
    number
        .filter(|number| number.long_digit_count() <= digit_count_max)
        .ok_or(CellError::LONG_NUMBER)
}

fn decode_any(cell: &[u8]) -> Result<Numeric, CellError> {
    let mut reader = Reader::new(cell);
    let head = u16::from_le_bytes(reader.array()?);
    match head {
        0..=NUMERIC_SCALE_MAX => decode_small(head, &cell[2..]),
        LARGE..NEGATIVE_INFINITY => {
            let zeros = u32::from_le_bytes(reader.array()?);
            decode_large(head - LARGE, zeros, &cell[6..])
        }
        _ => {
            reader.finish()?;
            match head {
                NEGATIVE_INFINITY => Ok(Numeric::NEGATIVE_INFINITY),
                INFINITY => Ok(Numeric::INFINITY),
                NAN => Ok(Numeric::NAN),
                _ => Err(CellError::new("unknown kind of number")),
            }
        }
    }
}

fn decode_small(scale: u16, integer: &[u8]) -> Result<Numeric, CellError> {
    let is_negative = integer.last().is_some_and(|last| *last >= 0x80);
    let mut bytes = [if is_negative { 0xff } else { 0 }; 16];
    bytes
        .get_mut(..integer.len())
        .ok_or(CellError::LENGTH)?
        .copy_from_slice(integer);
    let unscaled = i128::from_le_bytes(bytes);
    Unscaled::new(unscaled)
        .filter(|_| byte_length(unscaled) == integer.len())
        .map(|unscaled| Numeric(Repr::Small { unscaled, scale }))
        .ok_or(CellError::new("the integer has another form"))
}

fn decode_large(scale: u16, zeros: u32, coefficient: &[u8]) -> Result<Numeric, CellError> {
    // Below 10^147,455, with some reserve.
    const COEFFICIENT_BYTES_MAX: usize = 61_300;
    const ZEROS_MAX: u32 = NUMERIC_INTEGER_DIGITS_MAX + NUMERIC_SCALE_MAX as u32;

    if coefficient.len() > COEFFICIENT_BYTES_MAX || zeros > ZEROS_MAX || scale > NUMERIC_SCALE_MAX {
        return Err(CellError::new("the number has too many digits"));
    }
    let integer = BigInt::from_signed_bytes_le(coefficient);
    let is_canonical = integer.sign() != Sign::NoSign
        && integer.to_signed_bytes_le() == coefficient
        && &integer % 10 != BigInt::ZERO
        && !is_small(&integer, zeros);
    if !is_canonical {
        return Err(CellError::new("the integer has another form"));
    }
    let number = Numeric(Repr::Large(Arc::new(Large {
        coefficient: integer,
        zeros,
        scale,
    })));
    // An integer has at most one digit for each three bits: count only if that is too many.
    let digits_max = coefficient.len() * 8 / 3 + 1;
    let integer_digits_max = i64::from(zeros) - i64::from(scale)
        + i64::try_from(digits_max).map_err(|_| CellError::LENGTH)?;
    let limit = i64::from(NUMERIC_INTEGER_DIGITS_MAX);
    let is_in_range = integer_digits_max <= limit
        || Digits::of(&number).is_some_and(|digits| digits.exponent() <= limit);
    if is_in_range {
        Ok(number)
    } else {
        Err(CellError::new("the number has too many digits"))
    }
}

/// Reports whether the product of the coefficient and its zeros is less than 2¹²⁷.
fn is_small(coefficient: &BigInt, zeros: u32) -> bool {
    i128::try_from(coefficient)
        .ok()
        .zip(10_i128.checked_pow(zeros))
        .and_then(|(coefficient, power)| coefficient.checked_mul(power))
        .is_some_and(|unscaled| unscaled != i128::MIN)
}
