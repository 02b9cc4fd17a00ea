//! Decimal digits of a finite number: the form for rounding, comparing and keys.

use std::cmp::Ordering;
use std::sync::Arc;

use num_bigint::{BigInt, BigUint, Sign};

use crate::numeric::{
    Large, NUMERIC_INTEGER_DIGITS_MAX, NUMERIC_SCALE_MAX, Numeric, NumericOverflow, Repr, Unscaled,
};

/// Finite number `±0.d₁d₂d₃… × 10^exponent`.
///
/// Neither the first nor the last digit is 0, so equal numbers have equal digits. Zero has
/// none.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Digits {
    is_negative: bool,
    exponent: i64,
    ascii: Vec<u8>,
}

impl Digits {
    /// Creates a number from any ASCII digits.
    pub(crate) fn new(is_negative: bool, mut digits: Vec<u8>, exponent: i64) -> Self {
        let leading_zeros = digits.iter().take_while(|digit| **digit == b'0').count();
        digits.drain(..leading_zeros);
        while digits.last() == Some(&b'0') {
            digits.pop();
        }
        let is_zero = digits.is_empty();
        Self {
            is_negative: is_negative && !is_zero,
            exponent: if is_zero {
                0
            } else {
                exponent - length(leading_zeros)
            },
            ascii: digits,
        }
    }

    /// Returns the digits of a number; `None` if it is not finite.
    pub(crate) fn of(number: &Numeric) -> Option<Self> {
        let (is_negative, digits, zeros, scale) = match &number.0 {
            Repr::Small { unscaled, scale } => {
                let unscaled = unscaled.get();
                let digits = unscaled.unsigned_abs().to_string();
                (unscaled < 0, digits, 0, *scale)
            }
            Repr::Large(large) => {
                let digits = large.coefficient.magnitude().to_string();
                let is_negative = large.coefficient.sign() == Sign::Minus;
                (is_negative, digits, large.zeros, large.scale)
            }
            _ => return None,
        };
        let exponent = length(digits.len()) + i64::from(zeros) - i64::from(scale);
        Some(Self::new(is_negative, digits.into_bytes(), exponent))
    }

    pub(crate) fn is_zero(&self) -> bool {
        self.ascii.is_empty()
    }

    pub(crate) fn is_negative(&self) -> bool {
        self.is_negative
    }

    /// Returns the number of digits before the decimal point, or minus the number of zeros
    /// after it.
    pub(crate) fn exponent(&self) -> i64 {
        self.exponent
    }

    /// Returns the ASCII digits.
    pub(crate) fn digits(&self) -> &[u8] {
        &self.ascii
    }

    /// Rounds to `scale` digits after the decimal point; halves away from zero.
    pub(crate) fn round(&mut self, scale: i64) {
        let kept = self.exponent + scale;
        let Ok(kept) = usize::try_from(kept) else {
            *self = Self::new(false, Vec::new(), 0);
            return;
        };
        let Some(next) = self.ascii.get(kept) else {
            return;
        };
        let is_up = *next >= b'5';
        let mut digits = self.ascii[..kept].to_vec();
        let mut exponent = self.exponent;
        if is_up {
            if let Some(last) = digits.iter().rposition(|digit| *digit != b'9') {
                digits[last] += 1;
                digits.truncate(last + 1);
            } else {
                digits = vec![b'1'];
                exponent += 1;
            }
        }
        *self = Self::new(self.is_negative, digits, exponent);
    }

    /// Returns the number with a scale that shows all digits.
    pub(crate) fn into_numeric(self, scale: i64) -> Result<Numeric, NumericOverflow> {
        let scale = u16::try_from(scale)
            .ok()
            .filter(|scale| *scale <= NUMERIC_SCALE_MAX)
            .ok_or(NumericOverflow)?;
        if self.exponent > i64::from(NUMERIC_INTEGER_DIGITS_MAX) {
            return Err(NumericOverflow);
        }
        let zeros = if self.is_zero() {
            0
        } else {
            self.exponent + i64::from(scale) - length(self.ascii.len())
        };
        let zeros = u32::try_from(zeros).expect("the scale shows all digits");
        let sign = if self.is_negative { -1 } else { 1 };
        let magnitude = unscaled_magnitude(&self.ascii, zeros);
        if let Some(unscaled) = magnitude.and_then(|magnitude| Unscaled::new(sign * magnitude)) {
            return Ok(Numeric(Repr::Small { unscaled, scale }));
        }
        let magnitude =
            BigUint::parse_bytes(&self.ascii, 10).expect("they are one or more ASCII digits");
        let sign = if self.is_negative {
            Sign::Minus
        } else {
            Sign::Plus
        };
        Ok(Numeric(Repr::Large(Arc::new(Large {
            coefficient: BigInt::from_biguint(sign, magnitude),
            zeros,
            scale,
        }))))
    }
}

/// Returns the integer of the digits and zeros, if it is below 2¹²⁷.
fn unscaled_magnitude(digits: &[u8], zeros: u32) -> Option<i128> {
    let magnitude = digits.iter().try_fold(0_i128, |magnitude, digit| {
        magnitude
            .checked_mul(10)?
            .checked_add(i128::from(digit - b'0'))
    })?;
    magnitude.checked_mul(10_i128.checked_pow(zeros)?)
}

fn length(length: usize) -> i64 {
    i64::try_from(length).expect("no slice is longer than i64::MAX")
}

impl Ord for Digits {
    fn cmp(&self, other: &Self) -> Ordering {
        let sign = |number: &Self| match (number.is_zero(), number.is_negative) {
            (true, _) => 0,
            (false, true) => -1,
            (false, false) => 1,
        };
        sign(self).cmp(&sign(other)).then_with(|| {
            let magnitude = self
                .exponent
                .cmp(&other.exponent)
                .then_with(|| self.ascii.cmp(&other.ascii));
            if self.is_negative {
                magnitude.reverse()
            } else {
                magnitude
            }
        })
    }
}

impl PartialOrd for Digits {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}
