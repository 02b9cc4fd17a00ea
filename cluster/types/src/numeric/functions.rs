//! Roots, exponentials and logarithms of `numeric`.
//!
//! Results are rounded to the scale that PostgreSQL 15 chooses, at least 16 significant digits.
//! They are calculated as integers with more digits, so they are the same on all machines.

use num_bigint::{BigInt, Sign};

use super::arithmetic::{
    GROUP_DIGITS, RESULT_SCALE_MAX, SIGNIFICANT_DIGITS_MIN, bounded_scale, compare_magnitude,
    divide_rounded, power_of_ten,
};
use super::{Digits, Numeric, NumericOverflow};

/// Digits beyond the scale of the result, which absorb the errors of all steps.
const GUARD_DIGITS: u32 = 20;
/// Results with more digits overflow: three times the maximum scale of PostgreSQL's results.
/// Logarithm of e, with the digits of PostgreSQL: scales follow from it.
#[expect(clippy::approx_constant, reason = "PostgreSQL has fewer digits")]
const LOG10_E: f64 = 0.434_294_481_903_252;
const EXPONENT_MAX: f64 = 6_000.0;

/// Exponent from which a logarithm is calculated in two parts.
const EXTREME_EXPONENT: u32 = 40;

/// Number with a fixed count of digits after the decimal point.
struct Precision {
    digits: u32,
    one: BigInt,
}

impl Precision {
    fn new(digits: u32) -> Self {
        Self {
            digits,
            one: power_of_ten(digits),
        }
    }

    fn of(&self, number: &Numeric) -> BigInt {
        let (unscaled, scale) = number.to_parts().expect("callers pass finite numbers");
        let scale = u32::from(scale);
        if scale <= self.digits {
            unscaled * power_of_ten(self.digits - scale)
        } else {
            divide_rounded(&unscaled, &power_of_ten(scale - self.digits))
        }
    }

    fn multiply(&self, one: &BigInt, two: &BigInt) -> BigInt {
        one * two / &self.one
    }

    fn divide(&self, one: &BigInt, two: &BigInt) -> BigInt {
        one * &self.one / two
    }

    fn sqrt(&self, number: &BigInt) -> BigInt {
        (number * &self.one).sqrt()
    }

    /// Returns the natural logarithm: takes roots until the number is close to 1, then adds the
    /// series of the inverse hyperbolic tangent.
    fn ln(&self, number: &BigInt) -> BigInt {
        let one = self.one.clone();
        let mut root = number.clone();
        let mut doublings = 0_u32;
        while (&root - &one).magnitude() * 50_u32 > *one.magnitude() {
            root = self.sqrt(&root);
            doublings += 1;
        }
        let ratio = self.divide(&(&root - &one), &(&root + &one));
        let square = self.multiply(&ratio, &ratio);
        let (mut power, mut sum) = (ratio.clone(), ratio);
        let mut odd = 3_u32;
        loop {
            power = self.multiply(&power, &square);
            let term = &power / odd;
            if term.sign() == Sign::NoSign {
                return sum << (doublings + 1);
            }
            sum += term;
            odd += 2;
        }
    }

    /// Returns the exponential: halves the number until it is small, adds the series, then
    /// squares the result as often.
    fn exp(&self, number: &BigInt) -> BigInt {
        let one = self.one.clone();
        let mut small = number.clone();
        let mut halvings = 0;
        while small.magnitude() * 100_u32 > *one.magnitude() {
            small /= 2;
            halvings += 1;
        }
        let (mut term, mut sum) = (one.clone(), one);
        let mut index = 1_u32;
        loop {
            term = self.multiply(&term, &small) / index;
            if term.sign() == Sign::NoSign {
                break;
            }
            sum += &term;
            index += 1;
        }
        for _ in 0..halvings {
            sum = self.multiply(&sum, &sum);
        }
        sum
    }
}

impl Numeric {
    /// Returns the product of the numbers from 1.
    pub fn factorial(number: u32) -> Result<Self, NumericOverflow> {
        let product = (2..=number).fold(BigInt::from(1), |product, factor| product * factor);
        Self::from_parts(&product, 0)
    }

    /// Returns the square root of a number that is not negative.
    pub fn sqrt(&self) -> Result<Self, NumericOverflow> {
        let Some((unscaled, scale)) = self.to_parts() else {
            return Ok(self.clone());
        };
        let (weight, _) = self.first_group();
        let weight = (weight + 1) * GROUP_DIGITS / 2 - 1;
        let wanted = bounded_scale(SIGNIFICANT_DIGITS_MIN - weight, &[self]);
        Self::sqrt_to_scale(&unscaled, scale, wanted)
    }

    fn sqrt_to_scale(unscaled: &BigInt, scale: u16, wanted: u16) -> Result<Self, NumericOverflow> {
        let digits = u32::from(wanted.max(scale)) + 2;
        let square = unscaled * power_of_ten(2 * digits - u32::from(scale));
        Self::from_rounded(&square.sqrt(), digits, wanted)
    }

    /// Returns the square root with a given scale.
    pub(crate) fn sqrt_rounded(&self, wanted: u16) -> Result<Self, NumericOverflow> {
        match self.to_parts() {
            Some((unscaled, scale)) => Self::sqrt_to_scale(&unscaled, scale, wanted),
            None => Ok(self.clone()),
        }
    }

    /// Returns e to the power of the number.
    pub fn exp(&self) -> Result<Self, NumericOverflow> {
        if !self.is_finite() {
            let is_zero = *self == Self::NEGATIVE_INFINITY;
            return Ok(if is_zero { Self::from(0) } else { self.clone() });
        }
        let weight = (self.to_f64() * LOG10_E).clamp(-2_000.0, 2_000.0);
        let scale = bounded_scale(SIGNIFICANT_DIGITS_MIN - truncate(weight), &[self]);
        self.exp_to_scale(scale)
    }

    fn exp_to_scale(&self, scale: u16) -> Result<Self, NumericOverflow> {
        let estimate = self.to_f64();
        if estimate.abs() >= EXPONENT_MAX {
            return if estimate > 0.0 {
                Err(NumericOverflow)
            } else {
                Self::new(0, scale)
            };
        }
        let integer_digits = u32::try_from(truncate(estimate.max(0.0) * 0.44)).unwrap_or(0);
        let precision = Precision::new(u32::from(scale) + integer_digits + GUARD_DIGITS);
        let result = precision.exp(&precision.of(self));
        Self::from_rounded(&result, precision.digits, scale)
    }

    /// Returns the natural logarithm of a positive number.
    pub fn ln(&self) -> Result<Self, NumericOverflow> {
        if !self.is_finite() {
            return Ok(self.clone());
        }
        let scale = SIGNIFICANT_DIGITS_MIN - self.ln_weight();
        self.ln_to_scale(bounded_scale(scale, &[self]))
    }

    fn ln_to_scale(&self, scale: u16) -> Result<Self, NumericOverflow> {
        let precision = self.ln_precision(scale.into());
        let result = self.ln_fixed(&precision);
        Self::from_rounded(&result, precision.digits, scale)
    }

    /// Returns enough digits for a logarithm with a scale: small numbers need more.
    fn ln_precision(&self, scale: u32) -> Precision {
        let exponent = Digits::of(self).map_or(0, |digits| digits.exponent());
        let digits = u32::try_from(exponent.abs()).unwrap_or(0);
        Precision::new(scale + digits.min(EXTREME_EXPONENT) + GUARD_DIGITS)
    }

    /// Returns the natural logarithm with a precision. That of a very large or small number is the sum
    /// of the logarithms of its digits and of a power of ten, which needs fewer digits.
    fn ln_fixed(&self, precision: &Precision) -> BigInt {
        let exponent = Digits::of(self).map_or(0, |digits| digits.exponent());
        if exponent.unsigned_abs() <= EXTREME_EXPONENT.into() {
            return precision.ln(&precision.of(self));
        }
        let (unscaled, scale) = self.to_parts().expect("callers pass finite numbers");
        let shift = i64::from(precision.digits) - i64::from(scale) - exponent;
        let power = power_of_ten(u32::try_from(shift.unsigned_abs()).unwrap_or(u32::MAX));
        let fraction = if shift >= 0 {
            unscaled * power
        } else {
            divide_rounded(&unscaled, &power)
        };
        precision.ln(&fraction) + precision.ln(&(&precision.one * 10)) * exponent
    }

    /// Estimates the position of the first digit of the natural logarithm.
    fn ln_weight(&self) -> i64 {
        let one = Self::from(1);
        let distance = self.subtract(&one).unwrap_or(one);
        if distance.is_zero() {
            return 0;
        }
        let tenth = Self::new(1, 1).expect("0.1 is a number");
        if compare_magnitude(&distance, &tenth).is_le() {
            let exponent = Digits::of(&distance).map_or(0, |digits| digits.exponent());
            return exponent - 1;
        }
        let Some(digits) = Digits::of(self) else {
            return 0;
        };
        let leading = digits.digits().iter().take(8);
        let (leading, count) = leading.fold((0.0, 0), |(number, count), digit| {
            (number * 10.0 + f64::from(digit - b'0'), count + 1)
        });
        #[expect(clippy::cast_precision_loss, reason = "exponents are below 2^18")]
        let exponent = (digits.exponent() - count) as f64;
        let estimate = libm::log(leading) + exponent * std::f64::consts::LN_10;
        truncate(libm::log10(estimate.abs()))
    }

    /// Returns the logarithm of a positive number to a positive base other than 1.
    pub fn log(&self, base: &Self) -> Result<Self, NumericOverflow> {
        if !self.is_finite() || !base.is_finite() {
            return Ok(match (self.is_finite(), base.is_finite()) {
                _ if *self == Self::NAN || *base == Self::NAN => Self::NAN,
                (true, false) => Self::from(0),
                (false, false) => Self::NAN,
                _ => self.clone(),
            });
        }
        let weight = self.ln_weight() - base.ln_weight();
        let scale = bounded_scale(SIGNIFICANT_DIGITS_MIN - weight, &[self, base]);
        // A divisor close to zero magnifies the errors of both logarithms.
        let lost = u32::try_from(-2 * base.ln_weight()).unwrap_or(0);
        let digits = u32::from(scale) + lost + GUARD_DIGITS;
        let (one, two) = (self.ln_precision(digits), base.ln_precision(digits));
        let precision = Precision::new(one.digits.max(two.digits));
        let (one, two) = (self.ln_fixed(&precision), base.ln_fixed(&precision));
        Self::from_rounded(&precision.divide(&one, &two), precision.digits, scale)
    }

    /// Returns the number to the power of another. The caller has checked that the result is a
    /// real number.
    pub fn power(&self, exponent: &Self) -> Result<Self, NumericOverflow> {
        let integer = exponent.truncate(0)?;
        if integer == *exponent
            && let Some(integer) = integer
                .to_i64()
                .and_then(|integer| i32::try_from(integer).ok())
        {
            return self.power_of_integer(integer);
        }
        if self.is_zero() {
            return Self::new(0, 16);
        }
        let estimate = self.abs().ln()?.multiply(exponent)?.to_f64();
        if estimate.abs() > EXPONENT_MAX * 1.003_4 {
            return if estimate > 0.0 {
                Err(NumericOverflow)
            } else {
                Self::new(0, 1_000)
            };
        }
        let weight = truncate(estimate * LOG10_E);
        let scale = bounded_scale(SIGNIFICANT_DIGITS_MIN - weight, &[self, exponent]);
        let digits = u32::from(scale) + u32::try_from(weight.max(0)).unwrap_or(0);
        // A large exponent magnifies the error of the logarithm.
        let lost = Digits::of(exponent).map_or(0, |digits| digits.exponent().min(RESULT_SCALE_MAX));
        let precision = self.ln_precision(digits + u32::try_from(lost).unwrap_or(0) + GUARD_DIGITS);
        let logarithm = self.abs().ln_fixed(&precision);
        let product = precision.multiply(&logarithm, &precision.of(exponent));
        let result = precision.exp(&product);
        let is_odd = self.is_negative() && !exponent.remainder_is_zero(2);
        let result = if is_odd { -result } else { result };
        Self::from_rounded(&result, precision.digits, scale)
    }

    fn remainder_is_zero(&self, divisor: i64) -> bool {
        let rest = self.remainder(&Self::from(divisor));
        rest.is_ok_and(|rest| rest.is_zero())
    }

    fn power_of_integer(&self, exponent: i32) -> Result<Self, NumericOverflow> {
        let scale = bounded_scale(SIGNIFICANT_DIGITS_MIN, &[self]);
        let Some(digits) = Digits::of(self).filter(|digits| !digits.is_zero()) else {
            return Self::from(i64::from(exponent == 0)).round(scale.into());
        };
        if exponent == 0 {
            return Self::from(1).round(scale.into());
        }
        // The position of the first digit of the result decides how many digits are needed.
        let leading = digits.digits().iter().take(15);
        let (leading, count) = leading.fold((0.0, 0), |(number, count), digit| {
            (number * 10.0 + f64::from(digit - b'0'), count + 1)
        });
        #[expect(clippy::cast_precision_loss, reason = "exponents are below 2^18")]
        let weight =
            (libm::log10(leading) + (digits.exponent() - count) as f64) * f64::from(exponent);
        if weight > 131_072.0 {
            return Err(NumericOverflow);
        }
        if weight + 1.0 < -f64::from(scale) {
            return Self::new(0, scale);
        }
        let kept = truncate(weight.max(0.0)) + i64::from(scale) + 30;
        let kept = usize::try_from(kept).map_err(|_| NumericOverflow)?;
        let (unscaled, own_scale) = self.to_parts().ok_or(NumericOverflow)?;
        let mut result = Float {
            mantissa: BigInt::from(1),
            exponent: 0,
        };
        let mut factor = Float {
            mantissa: unscaled,
            exponent: -i64::from(own_scale),
        };
        let mut rest = exponent.unsigned_abs();
        while rest > 0 {
            if rest & 1 == 1 {
                result = result.multiply(&factor, kept);
            }
            rest >>= 1;
            if rest > 0 {
                factor = factor.multiply(&factor, kept);
            }
        }
        if exponent < 0 {
            result = result.invert(kept);
        }
        result.round(scale)
    }
}

/// Number `mantissa × 10^exponent` with a bounded count of digits.
struct Float {
    mantissa: BigInt,
    exponent: i64,
}

impl Float {
    fn multiply(&self, other: &Self, digits_max: usize) -> Self {
        let mut mantissa = &self.mantissa * &other.mantissa;
        let mut exponent = self.exponent + other.exponent;
        // A decimal digit has 3.33 bits.
        let digits = usize::try_from(mantissa.bits() * 3 / 10).unwrap_or(usize::MAX);
        if let Some(excess) = digits.checked_sub(digits_max).filter(|excess| *excess > 0) {
            let excess = u32::try_from(excess).unwrap_or(u32::MAX);
            mantissa = divide_rounded(&mantissa, &power_of_ten(excess));
            exponent += i64::from(excess);
        }
        Self { mantissa, exponent }
    }

    fn invert(&self, digits: usize) -> Self {
        let length = usize::try_from(self.mantissa.bits() * 31 / 100).unwrap_or(usize::MAX);
        let zeros = u32::try_from(length.saturating_add(digits)).unwrap_or(u32::MAX);
        Self {
            mantissa: divide_rounded(&power_of_ten(zeros), &self.mantissa),
            exponent: -self.exponent - i64::from(zeros),
        }
    }

    fn round(&self, scale: u16) -> Result<Numeric, NumericOverflow> {
        if let Ok(own) = u32::try_from(-self.exponent) {
            Numeric::from_rounded(&self.mantissa, own, scale)
        } else {
            let zeros = u32::try_from(self.exponent).map_err(|_| NumericOverflow)?;
            Numeric::from_rounded(&(&self.mantissa * power_of_ten(zeros)), 0, scale)
        }
    }
}

/// Removes the fraction.
#[expect(
    clippy::cast_possible_truncation,
    reason = "callers pass numbers below 2^20"
)]
fn truncate(number: f64) -> i64 {
    number as i64
}
