//! Text form of `numeric`.

use std::fmt;
use std::str::FromStr;

use crate::error::InputError;
use crate::integer::{is_space, trim};
use crate::numeric::{Digits, Numeric, NumericOverflow, Repr};

const TYPE_NAME: &str = "numeric";
/// PostgreSQL refuses larger exponents, even of zero.
const EXPONENT_MAX: i64 = 1_073_741_822;

impl Numeric {
    /// Creates the number `±0.digits × 10^exponent`, truncated to a scale.
    pub fn from_digits(
        is_negative: bool,
        mut digits: String,
        exponent: i64,
        scale: u16,
    ) -> Result<Self, InputError> {
        if !digits.bytes().all(|digit| digit.is_ascii_digit())
            || !(-EXPONENT_MAX..=EXPONENT_MAX).contains(&exponent)
        {
            return Err(InputError::syntax(TYPE_NAME, &digits));
        }
        digits.truncate(usize::try_from(exponent + i64::from(scale)).unwrap_or(0));
        Digits::new(is_negative, digits.into_bytes(), exponent)
            .into_numeric(scale.into())
            .map_err(|NumericOverflow| InputError::NumericOverflow)
    }
}

impl FromStr for Numeric {
    type Err = InputError;

    fn from_str(text: &str) -> Result<Self, InputError> {
        let trimmed = trim(text);
        let (is_negative, unsigned) = match trimmed.strip_prefix('-') {
            Some(unsigned) => (true, unsigned),
            None => (false, trimmed.strip_prefix('+').unwrap_or(trimmed)),
        };
        if trimmed.eq_ignore_ascii_case("nan") {
            return Ok(Self::NAN);
        }
        if unsigned.eq_ignore_ascii_case("inf") || unsigned.eq_ignore_ascii_case("infinity") {
            return Ok(if is_negative {
                Self::NEGATIVE_INFINITY
            } else {
                Self::INFINITY
            });
        }
        let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, parse_exponent(exponent)),
            None => (unsigned, Some(0)),
        };
        let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits: Vec<u8> = integer.bytes().chain(fraction.bytes()).collect();
        let (Some(exponent), true, true) = (
            exponent,
            !digits.is_empty(),
            digits.iter().all(u8::is_ascii_digit),
        ) else {
            return Err(InputError::syntax(TYPE_NAME, text));
        };
        if exponent.abs() > EXPONENT_MAX {
            return Err(InputError::NumericOverflow);
        }
        let length =
            |part: &str| i64::try_from(part.len()).expect("no text is longer than i64::MAX");
        let scale = (length(fraction) - exponent).max(0);
        Digits::new(is_negative, digits, length(integer) + exponent)
            .into_numeric(scale)
            .map_err(|NumericOverflow| InputError::NumericOverflow)
    }
}

/// Parses an exponent like C's `strtol`, which PostgreSQL uses.
fn parse_exponent(text: &str) -> Option<i64> {
    let text = text.trim_start_matches(is_space);
    let (is_negative, digits) = match text.strip_prefix('-') {
        Some(digits) => (true, digits),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };
    if digits.is_empty() || !digits.bytes().all(|digit| digit.is_ascii_digit()) {
        return None;
    }
    let magnitude = digits.parse().unwrap_or(i64::MAX);
    Some(if is_negative { -magnitude } else { magnitude })
}

impl fmt::Display for Numeric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (is_negative, mut digits, scale) = match &self.0 {
            Repr::NaN => return f.write_str("NaN"),
            Repr::Infinity => return f.write_str("Infinity"),
            Repr::NegativeInfinity => return f.write_str("-Infinity"),
            Repr::Small { unscaled, scale } => {
                let unscaled = unscaled.get();
                (unscaled < 0, unscaled.unsigned_abs().to_string(), *scale)
            }
            Repr::Large(large) => {
                let mut digits = large.coefficient.magnitude().to_string();
                digits.extend((0..large.zeros).map(|_| '0'));
                let is_negative = large.coefficient.sign() == num_bigint::Sign::Minus;
                (is_negative, digits, large.scale)
            }
        };
        let scale = usize::from(scale);
        if digits.len() <= scale {
            digits.insert_str(0, &"0".repeat(scale + 1 - digits.len()));
        }
        let (integer, fraction) = digits.split_at(digits.len() - scale);
        let sign = if is_negative { "-" } else { "" };
        let point = if fraction.is_empty() { "" } else { "." };
        write!(f, "{sign}{integer}{point}{fraction}")
    }
}
