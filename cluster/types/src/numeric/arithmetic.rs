//! Arithmetic of `numeric`, with the result scales of PostgreSQL 15.
//!
//! Sums have the larger scale of both operands, products the sum of the scales. A quotient has at
//! least 16 significant digits. Numbers below 2¹²⁷ are calculated without allocation.

use std::cmp::Ordering;
use std::sync::Arc;

use num_bigint::{BigInt, Sign};

use super::{Digits, NUMERIC_SCALE_MAX, Numeric, NumericOverflow, Repr, Unscaled};

/// Minimum number of significant digits of a quotient or root.
pub(super) const SIGNIFICANT_DIGITS_MIN: i64 = 16;
/// Maximum scale of a quotient or root.
pub(super) const RESULT_SCALE_MAX: i64 = 1_000;
/// Decimal digits of one digit of PostgreSQL, whose count decides about scales.
pub(super) const GROUP_DIGITS: i64 = 4;

/// Error of a division.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DivisionError {
    /// The divisor is zero.
    Zero,
    /// The result has too many digits.
    Overflow,
}

impl From<NumericOverflow> for DivisionError {
    fn from(_: NumericOverflow) -> Self {
        Self::Overflow
    }
}

/// Returns 10^`exponent`.
pub(super) fn power_of_ten(exponent: u32) -> BigInt {
    BigInt::from(10).pow(exponent)
}

/// Returns the quotient, rounded to the nearest integer; halves away from zero.
pub(super) fn divide_rounded(dividend: &BigInt, divisor: &BigInt) -> BigInt {
    let quotient = dividend / divisor;
    let rest = dividend - &quotient * divisor;
    let is_up = rest.magnitude() * 2_u32 >= *divisor.magnitude();
    let is_negative = (dividend.sign() == Sign::Minus) != (divisor.sign() == Sign::Minus);
    match (is_up, is_negative) {
        (false, _) => quotient,
        (true, false) => quotient + 1,
        (true, true) => quotient - 1,
    }
}

impl From<i64> for Numeric {
    fn from(integer: i64) -> Self {
        Self::from_i128(integer.into(), 0)
    }
}

impl Numeric {
    fn from_i128(integer: i128, scale: u16) -> Self {
        let unscaled = Unscaled::new(integer).expect("the integer is far from i128::MIN");
        Self(Repr::Small { unscaled, scale })
    }

    /// Returns the unscaled integer and the scale; `None` if the number is not finite.
    pub(super) fn to_parts(&self) -> Option<(BigInt, u16)> {
        match &self.0 {
            Repr::Small { unscaled, scale } => Some((BigInt::from(unscaled.get()), *scale)),
            Repr::Large(large) => {
                let unscaled = &large.coefficient * power_of_ten(large.zeros);
                Some((unscaled, large.scale))
            }
            _ => None,
        }
    }

    /// Creates a finite number.
    pub(super) fn from_parts(unscaled: &BigInt, scale: u16) -> Result<Self, NumericOverflow> {
        if let Some(unscaled) = i128::try_from(unscaled).ok().and_then(Unscaled::new) {
            return Ok(Self(Repr::Small { unscaled, scale }));
        }
        let digits = unscaled.magnitude().to_string().into_bytes();
        let exponent = i64::try_from(digits.len()).map_err(|_| NumericOverflow)?;
        let is_negative = unscaled.sign() == Sign::Minus;
        Digits::new(is_negative, digits, exponent - i64::from(scale)).into_numeric(scale.into())
    }

    /// Creates a number from an integer with more digits after the point than wanted.
    pub(super) fn from_rounded(
        unscaled: &BigInt,
        scale: u32,
        wanted: u16,
    ) -> Result<Self, NumericOverflow> {
        match scale.checked_sub(wanted.into()) {
            Some(0) => Self::from_parts(unscaled, wanted),
            Some(excess) => {
                Self::from_parts(&divide_rounded(unscaled, &power_of_ten(excess)), wanted)
            }
            None => {
                let missing = u32::from(wanted) - scale;
                Self::from_parts(&(unscaled * power_of_ten(missing)), wanted)
            }
        }
    }

    /// Reports whether the number is zero.
    pub fn is_zero(&self) -> bool {
        matches!(&self.0, Repr::Small { unscaled, .. } if unscaled.get() == 0)
    }

    /// Reports whether the number is less than zero.
    pub fn is_negative(&self) -> bool {
        match &self.0 {
            Repr::NegativeInfinity => true,
            Repr::Small { unscaled, .. } => unscaled.get() < 0,
            Repr::Large(large) => large.coefficient.sign() == Sign::Minus,
            _ => false,
        }
    }

    /// Returns the number with the other sign.
    #[must_use]
    pub fn negate(&self) -> Self {
        match &self.0 {
            Repr::NegativeInfinity => Self::INFINITY,
            Repr::Infinity => Self::NEGATIVE_INFINITY,
            Repr::NaN => Self::NAN,
            Repr::Small { unscaled, scale } => Self::from_i128(-unscaled.get(), *scale),
            Repr::Large(large) => Self(Repr::Large(Arc::new(super::Large {
                coefficient: -&large.coefficient,
                zeros: large.zeros,
                scale: large.scale,
            }))),
        }
    }

    /// Returns the absolute value.
    #[must_use]
    pub fn abs(&self) -> Self {
        if self.is_negative() {
            self.negate()
        } else {
            self.clone()
        }
    }

    /// Returns −1, 0 or 1.
    #[must_use]
    pub fn sign(&self) -> Self {
        match (self.0.is_nan(), self.is_negative(), self.is_zero()) {
            (true, ..) => Self::NAN,
            (_, true, _) => Self::from(-1),
            (_, _, is_zero) => Self::from(i64::from(!is_zero)),
        }
    }

    /// Adds two numbers.
    pub fn add(&self, other: &Self) -> Result<Self, NumericOverflow> {
        if let Some((one, two, scale)) = self.aligned(other)
            && let Some(sum) = one.checked_add(two).and_then(Unscaled::new)
        {
            return Ok(Self(Repr::Small {
                unscaled: sum,
                scale,
            }));
        }
        let (Some((one, scale)), Some((two, other_scale))) = (self.to_parts(), other.to_parts())
        else {
            return Ok(match (&self.0, &other.0) {
                (Repr::NaN, _)
                | (_, Repr::NaN)
                | (Repr::Infinity, Repr::NegativeInfinity)
                | (Repr::NegativeInfinity, Repr::Infinity) => Self::NAN,
                (Repr::Infinity | Repr::NegativeInfinity, _) => self.clone(),
                _ => other.clone(),
            });
        };
        let result_scale = scale.max(other_scale);
        let one = one * power_of_ten((result_scale - scale).into());
        let two = two * power_of_ten((result_scale - other_scale).into());
        Self::from_parts(&(one + two), result_scale)
    }

    /// Subtracts a number.
    pub fn subtract(&self, other: &Self) -> Result<Self, NumericOverflow> {
        self.add(&other.negate())
    }

    /// Returns both unscaled integers with the same scale, if they are small.
    fn aligned(&self, other: &Self) -> Option<(i128, i128, u16)> {
        let (
            Repr::Small { unscaled, scale },
            Repr::Small {
                unscaled: other_unscaled,
                scale: other_scale,
            },
        ) = (&self.0, &other.0)
        else {
            return None;
        };
        let result_scale = *scale.max(other_scale);
        Some((
            unscaled.scaled_up(result_scale - scale)?,
            other_unscaled.scaled_up(result_scale - other_scale)?,
            result_scale,
        ))
    }

    /// Multiplies two numbers.
    pub fn multiply(&self, other: &Self) -> Result<Self, NumericOverflow> {
        if let (
            Repr::Small { unscaled, scale },
            Repr::Small {
                unscaled: other_unscaled,
                scale: other_scale,
            },
        ) = (&self.0, &other.0)
            && scale + other_scale <= NUMERIC_SCALE_MAX
            && let Some(product) = unscaled.get().checked_mul(other_unscaled.get())
            && let Some(product) = Unscaled::new(product)
        {
            return Ok(Self(Repr::Small {
                unscaled: product,
                scale: scale + other_scale,
            }));
        }
        let (Some((one, scale)), Some((two, other_scale))) = (self.to_parts(), other.to_parts())
        else {
            let has_nan = self.0.is_nan() || other.0.is_nan();
            return Ok(if has_nan || self.is_zero() || other.is_zero() {
                Self::NAN
            } else if self.is_negative() == other.is_negative() {
                Self::INFINITY
            } else {
                Self::NEGATIVE_INFINITY
            });
        };
        let scale = u32::from(scale) + u32::from(other_scale);
        let wanted =
            u16::try_from(scale).map_or(NUMERIC_SCALE_MAX, |scale| scale.min(NUMERIC_SCALE_MAX));
        Self::from_rounded(&(one * two), scale, wanted)
    }

    /// Divides by a number.
    pub fn divide(&self, divisor: &Self) -> Result<Self, DivisionError> {
        if let Some(result) = self.divide_special(divisor)? {
            return Ok(result);
        }
        let scale = self.quotient_scale(divisor);
        Ok(self.divide_to_scale(divisor, scale)?)
    }

    /// Returns the quotient if an operand is not finite.
    fn divide_special(&self, divisor: &Self) -> Result<Option<Self>, DivisionError> {
        if self.0.is_nan() || divisor.0.is_nan() {
            return Ok(Some(Self::NAN));
        }
        if divisor.is_zero() {
            return Err(DivisionError::Zero);
        }
        Ok(match (self.is_finite(), divisor.is_finite()) {
            (true, true) => None,
            (true, false) => Some(Self::from(0)),
            (false, false) => Some(Self::NAN),
            (false, true) if self.is_negative() == divisor.is_negative() => Some(Self::INFINITY),
            (false, true) => Some(Self::NEGATIVE_INFINITY),
        })
    }

    /// Divides finite numbers and rounds to a scale.
    pub(super) fn divide_to_scale(
        &self,
        divisor: &Self,
        scale: u16,
    ) -> Result<Self, NumericOverflow> {
        let finite = |number: &Self| number.to_parts().expect("callers pass finite numbers");
        let ((one, one_scale), (two, two_scale)) = (finite(self), finite(divisor));
        let up = i64::from(scale) + i64::from(two_scale) - i64::from(one_scale);
        let factor = power_of_ten(u32::try_from(up.abs()).map_err(|_| NumericOverflow)?);
        let quotient = if up < 0 {
            divide_rounded(&one, &(two * factor))
        } else {
            divide_rounded(&(one * factor), &two)
        };
        Self::from_parts(&quotient, scale)
    }

    /// Returns the scale of a quotient: `select_div_scale` of PostgreSQL.
    fn quotient_scale(&self, divisor: &Self) -> u16 {
        let scale = significant_scale(self.first_group(), divisor.first_group());
        bounded_scale(scale, &[self, divisor])
    }

    /// Returns the position and value of the first group of four digits that is not zero. Groups
    /// are counted from the decimal point.
    pub(super) fn first_group(&self) -> (i64, u32) {
        Digits::of(self).map_or((0, 0), |digits| first_group(&digits))
    }

    /// Returns the integral part of the quotient.
    pub fn divide_truncated(&self, divisor: &Self) -> Result<Self, DivisionError> {
        if let Some(result) = self.divide_special(divisor)? {
            return Ok(result);
        }
        let rest = self.remainder(divisor)?;
        Ok(self.subtract(&rest)?.divide_to_scale(divisor, 0)?)
    }

    /// Returns the remainder of the division, which has the sign of the dividend.
    pub fn remainder(&self, divisor: &Self) -> Result<Self, DivisionError> {
        if self.0.is_nan() || divisor.0.is_nan() {
            return Ok(Self::NAN);
        }
        if !self.is_finite() {
            return if divisor.is_zero() {
                Err(DivisionError::Zero)
            } else {
                Ok(Self::NAN)
            };
        }
        if !divisor.is_finite() {
            return Ok(self.clone());
        }
        if divisor.is_zero() {
            return Err(DivisionError::Zero);
        }
        if let Some((one, two, scale)) = self.aligned(divisor) {
            return Ok(Self::from_i128(one % two, scale));
        }
        let finite = |number: &Self| number.to_parts().expect("both are finite");
        let ((one, one_scale), (two, two_scale)) = (finite(self), finite(divisor));
        let scale = one_scale.max(two_scale);
        let one = one * power_of_ten((scale - one_scale).into());
        let two = two * power_of_ten((scale - two_scale).into());
        Ok(Self::from_parts(&(one % two), scale)?)
    }

    /// Rounds to a number of digits after the decimal point; halves away from zero.
    pub fn round(&self, scale: i64) -> Result<Self, NumericOverflow> {
        let scale = scale.clamp(i32::MIN.into(), NUMERIC_SCALE_MAX.into());
        let Some(mut digits) = Digits::of(self) else {
            return Ok(self.clone());
        };
        digits.round(scale);
        digits.into_numeric(scale.max(0))
    }

    /// Removes the digits after a number of them after the decimal point.
    pub fn truncate(&self, scale: i64) -> Result<Self, NumericOverflow> {
        let scale = scale.clamp(i32::MIN.into(), NUMERIC_SCALE_MAX.into());
        let Some(digits) = Digits::of(self) else {
            return Ok(self.clone());
        };
        let kept = usize::try_from(digits.exponent() + scale).unwrap_or(0);
        let kept = digits.digits()[..kept.min(digits.digits().len())].to_vec();
        Digits::new(digits.is_negative(), kept, digits.exponent()).into_numeric(scale.max(0))
    }

    /// Returns the mantissa, rounded to a scale, and the exponent of the scientific notation.
    pub fn to_scientific(&self, scale: i64) -> Result<(Self, i64), NumericOverflow> {
        let Some(digits) = Digits::of(self).filter(|digits| !digits.is_zero()) else {
            return Ok((self.round(scale)?, 0));
        };
        let mut mantissa = Digits::new(digits.is_negative(), digits.digits().to_vec(), 1);
        mantissa.round(scale);
        Ok((mantissa.into_numeric(scale)?, digits.exponent() - 1))
    }

    /// Rounds down.
    pub fn floor(&self) -> Result<Self, NumericOverflow> {
        let truncated = self.truncate(0)?;
        if self.is_negative() && truncated != *self {
            truncated.subtract(&Self::from(1))
        } else {
            Ok(truncated)
        }
    }

    /// Rounds up.
    pub fn ceil(&self) -> Result<Self, NumericOverflow> {
        Ok(self.negate().floor()?.negate())
    }

    /// Returns the smallest scale that shows all digits.
    pub fn min_scale(&self) -> Option<u16> {
        let digits = Digits::of(self)?;
        let length = i64::try_from(digits.digits().len()).unwrap_or(i64::MAX);
        let scale = (length - digits.exponent()).max(0);
        Some(u16::try_from(scale).unwrap_or(NUMERIC_SCALE_MAX))
    }

    /// Returns the number without trailing zeros after the decimal point.
    pub fn trim_scale(&self) -> Result<Self, NumericOverflow> {
        match self.min_scale() {
            Some(scale) => self.round(scale.into()),
            None => Ok(self.clone()),
        }
    }

    /// Returns the greatest common divisor of the unscaled numbers. The time is quadratic, so
    /// `charge` gets the bytes that each step reads.
    pub fn greatest_common_divisor<E>(
        &self,
        other: &Self,
        charge: impl Fn(usize) -> Result<(), E>,
    ) -> Result<Self, E> {
        if !self.is_finite() || !other.is_finite() {
            return Ok(Self::NAN);
        }
        let finite = |number: &Self| number.to_parts().expect("both are finite");
        let ((one, one_scale), (two, two_scale)) = (finite(self), finite(other));
        let scale = one_scale.max(two_scale);
        let mut one = one.into_parts().1 * power_of_ten((scale - one_scale).into()).magnitude();
        let mut two = two.into_parts().1 * power_of_ten((scale - two_scale).into()).magnitude();
        while two.bits() > 0 {
            charge(4 * one.iter_u32_digits().len())?;
            let rest = &one % &two;
            one = std::mem::replace(&mut two, rest);
        }
        Ok(Self::from_parts(&one.into(), scale).expect("a divisor is not larger than its number"))
    }

    /// Returns about the number of digits in the text of a long number, and 0 for a short one.
    #[inline]
    pub fn long_digit_count(&self) -> usize {
        match &self.0 {
            Repr::Small { scale, .. } if u32::from(*scale) > i128::MAX.ilog10() => {
                usize::from(*scale)
            }
            Repr::Large(large) => {
                // A bit is 0.302 digits.
                let count = large.coefficient.bits() * 302 / 1_000 + u64::from(large.zeros);
                usize::try_from(count)
                    .expect("numbers have few digits")
                    .max(large.scale.into())
            }
            _ => 0,
        }
    }

    /// Returns the address of the digits of a long number, and the number of clones that share them.
    pub fn allocation(&self) -> Option<(usize, usize)> {
        let Repr::Large(large) = &self.0 else {
            return None;
        };
        Some((Arc::as_ptr(large).addr(), Arc::strong_count(large)))
    }

    /// Returns the nearest integer, halves away from zero; `None` if it is not an `i64`.
    pub fn to_i64(&self) -> Option<i64> {
        if let Repr::Small { unscaled, scale: 0 } = &self.0 {
            return i64::try_from(unscaled.get()).ok();
        }
        let (unscaled, scale) = self.round(0).ok()?.to_parts()?;
        debug_assert_eq!(scale, 0, "the number was rounded");
        i64::try_from(unscaled).ok()
    }

    /// Returns the nearest floating-point number, which may be infinite.
    #[expect(
        clippy::cast_precision_loss,
        reason = "integers below 2^53 and powers of ten up to 10^22 are exact"
    )]
    pub fn to_f64(&self) -> f64 {
        match &self.0 {
            Repr::NaN => f64::NAN,
            Repr::Infinity => f64::INFINITY,
            Repr::NegativeInfinity => f64::NEG_INFINITY,
            Repr::Small { unscaled, scale }
                if unscaled.get().unsigned_abs() < 1 << 53 && *scale <= 22 =>
            {
                unscaled.get() as f64 / 10_f64.powi((*scale).into())
            }
            _ => self.to_string().parse().unwrap_or(f64::NAN),
        }
    }

    /// Converts a floating-point number, of which `digits` significant digits count.
    pub fn from_f64(number: f64, digits: usize) -> Self {
        if !number.is_finite() {
            return match (number.is_nan(), number > 0.0) {
                (true, _) => Self::NAN,
                (false, true) => Self::INFINITY,
                (false, false) => Self::NEGATIVE_INFINITY,
            };
        }
        let text = format!("{number:.*e}", digits - 1);
        let (mantissa, exponent) = text.split_once('e').expect("it is the scientific notation");
        let mantissa = mantissa.trim_end_matches('0').trim_end_matches('.');
        let parsed = format!("{mantissa}e{exponent}").parse();
        parsed.expect("each float is in the range of numeric")
    }
}

/// Same as [`Numeric::first_group`], for any digits.
pub(super) fn first_group(digits: &Digits) -> (i64, u32) {
    if digits.is_zero() {
        return (0, 0);
    }
    let weight = (digits.exponent() - 1).div_euclid(GROUP_DIGITS);
    let count = (digits.exponent() - 1).rem_euclid(GROUP_DIGITS) + 1;
    let first = (0..count).fold(0, |first, index| {
        let digit = usize::try_from(index)
            .ok()
            .and_then(|index| digits.digits().get(index));
        first * 10 + digit.map_or(0, |digit| u32::from(digit - b'0'))
    });
    (weight, first)
}

/// Returns the scale that gives a quotient enough digits, from the first groups of its operands.
pub(super) fn significant_scale(dividend: (i64, u32), divisor: (i64, u32)) -> i64 {
    let weight = dividend.0 - divisor.0 - i64::from(dividend.1 <= divisor.1);
    SIGNIFICANT_DIGITS_MIN - weight * GROUP_DIGITS
}

/// Returns a scale between those of the operands and the limit.
pub(super) fn bounded_scale(scale: i64, operands: &[&Numeric]) -> u16 {
    let operands = operands.iter().filter_map(|number| number.scale());
    let scale = operands.fold(scale.max(0), |scale, other| scale.max(other.into()));
    u16::try_from(scale.min(RESULT_SCALE_MAX)).expect("it is between 0 and 1000")
}

impl Repr {
    pub(super) fn is_nan(&self) -> bool {
        matches!(self, Self::NaN)
    }
}

/// Compares the distance of a number from zero with another.
pub(super) fn compare_magnitude(one: &Numeric, two: &Numeric) -> Ordering {
    one.abs().cmp(&two.abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn number(text: &str) -> Numeric {
        text.parse().unwrap()
    }

    #[test]
    fn quotients_have_the_scale_of_postgresql() {
        for (one, two, quotient) in [
            ("1", "3", "0.33333333333333333333"),
            ("10", "3", "3.3333333333333333"),
            ("1.10", "2", "0.55000000000000000000"),
            ("123456789", "0.001", "123456789000.00000000"),
            ("-7", "2", "-3.5000000000000000"),
        ] {
            let found = number(one).divide(&number(two)).unwrap();
            assert_eq!(found.to_string(), quotient, "{one} / {two}");
        }
        assert_eq!(number("1").divide(&number("0")), Err(DivisionError::Zero));
    }
}
