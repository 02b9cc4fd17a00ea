//! Floating-point numbers: text forms and order.
//!
//! Output is the shortest decimal that parses to the same number, as PostgreSQL writes it
//! with `extra_float_digits = 1`. It differs from the standard library in two cases:
//! - if two decimals of this length are equally near, the last digit is even;
//! - a decimal halfway between two numbers, such as `1e23`, is not used for either.

use std::cmp::Ordering;
use std::fmt;

use num_bigint::BigUint;

use crate::error::InputError;
use crate::integer::trim;

/// Returns the bits of a number; those of NaN are always the same.
pub(crate) fn float4_bits(number: f32) -> u32 {
    if number.is_nan() {
        0x7fc0_0000
    } else {
        number.to_bits()
    }
}

/// Same as [`float4_bits`], for `double precision`.
pub(crate) fn float8_bits(number: f64) -> u64 {
    if number.is_nan() {
        0x7ff8_0000_0000_0000
    } else {
        number.to_bits()
    }
}

/// Compares two numbers like a B-tree index: −0 equals 0, and NaN equals itself and is
/// greater than all others.
pub(crate) fn compare_floats(one: f64, two: f64) -> Ordering {
    one.partial_cmp(&two)
        .unwrap_or_else(|| one.is_nan().cmp(&two.is_nan()))
}

/// Parses a `real`.
pub fn parse_float4(text: &str) -> Result<f32, InputError> {
    let number: f32 = trim(text)
        .parse()
        .map_err(|_| InputError::syntax("real", text))?;
    if is_in_range(trim(text), number == 0.0, number.is_infinite()) {
        Ok(number)
    } else {
        Err(InputError::number_range("real", text))
    }
}

/// Parses a `double precision`.
pub(crate) fn parse_float8(text: &str) -> Result<f64, InputError> {
    let number: f64 = trim(text)
        .parse()
        .map_err(|_| InputError::syntax("double precision", text))?;
    if is_in_range(trim(text), number == 0.0, number.is_infinite()) {
        Ok(number)
    } else {
        Err(InputError::number_range("double precision", text))
    }
}

/// Reports whether a zero or infinite result is what the text says.
fn is_in_range(text: &str, is_zero: bool, is_infinite: bool) -> bool {
    if is_infinite {
        return !text.bytes().any(|byte| byte.is_ascii_digit());
    }
    let mantissa = text.split(['e', 'E']).next().unwrap_or(text);
    !is_zero || !mantissa.bytes().any(|byte| matches!(byte, b'1'..=b'9'))
}

/// Writes a `real`.
pub(crate) fn write_float4(number: f32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    const MANTISSA_BITS: u32 = 23;
    if !number.is_finite() {
        return write_special(number.is_nan(), number > 0.0, f);
    }
    let bits = number.abs().to_bits();
    let binary = Binary {
        mantissa: u64::from(bits & ((1 << MANTISSA_BITS) - 1) | 1 << MANTISSA_BITS),
        exponent: (bits >> MANTISSA_BITS).saturating_sub(127 + MANTISSA_BITS),
        is_power_of_two: bits.trailing_zeros() >= MANTISSA_BITS,
    };
    let format = |digits| match digits {
        None => format!("{:e}", number.abs()),
        Some(digits) => format!("{:.digits$e}", number.abs()),
    };
    let decimal = binary.shortest(format, |text| text.parse() == Ok(number.abs()));
    decimal.write(number.is_sign_negative(), 6, f)
}

/// Writes a `double precision`.
pub(crate) fn write_float8(number: f64, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    const MANTISSA_BITS: u32 = 52;
    if !number.is_finite() {
        return write_special(number.is_nan(), number > 0.0, f);
    }
    let bits = number.abs().to_bits();
    let exponent = u32::try_from(bits >> MANTISSA_BITS).expect("the exponent has 11 bits");
    let binary = Binary {
        mantissa: bits & ((1 << MANTISSA_BITS) - 1) | 1 << MANTISSA_BITS,
        exponent: exponent.saturating_sub(1_023 + MANTISSA_BITS),
        is_power_of_two: bits.trailing_zeros() >= MANTISSA_BITS,
    };
    let format = |digits| match digits {
        None => format!("{:e}", number.abs()),
        Some(digits) => format!("{:.digits$e}", number.abs()),
    };
    let decimal = binary.shortest(format, |text| text.parse() == Ok(number.abs()));
    decimal.write(number.is_sign_negative(), 15, f)
}

fn write_special(is_nan: bool, is_positive: bool, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_str(match (is_nan, is_positive) {
        (true, _) => "NaN",
        (false, true) => "Infinity",
        (false, false) => "-Infinity",
    })
}

/// Number `mantissa × 2^exponent`. Numbers without integer exponent have 0 here.
struct Binary {
    mantissa: u64,
    exponent: u32,
    is_power_of_two: bool,
}

impl Binary {
    /// Returns the shortest decimal. `format` writes the number in scientific notation, with
    /// the shortest or a given count of digits after the point, and `is_same` reports whether
    /// a text parses to the number.
    fn shortest(
        &self,
        format: impl Fn(Option<usize>) -> String,
        is_same: impl Fn(&str) -> bool,
    ) -> Decimal {
        let mut decimal = Decimal::parse(&format(None));
        let rounded = format(Some(decimal.digits.len() - 1));
        if is_same(&rounded) {
            decimal = Decimal::parse(&rounded);
        }
        // Below, each decimal with so few digits is off the midpoints.
        while self.exponent > 0 && !self.is_nearest_to(&decimal) {
            decimal = Decimal::parse(&format(Some(decimal.digits.len())));
        }
        decimal
    }

    /// Reports whether the decimal is strictly between the midpoints to the neighbours.
    fn is_nearest_to(&self, decimal: &Decimal) -> bool {
        let Ok(zeros) = u32::try_from(decimal.exponent + 1 - decimal.digits.len().cast_signed())
        else {
            return true;
        };
        let Some(digits) = BigUint::parse_bytes(decimal.digits.as_bytes(), 10) else {
            return true;
        };
        let quadruple = digits * BigUint::from(10_u32).pow(zeros) * 4_u32;
        // The neighbour below a power of two is only half as far away.
        let below = if self.is_power_of_two { 1_u64 } else { 2 };
        let lower = BigUint::from(self.mantissa * 4 - below) << self.exponent;
        let upper = BigUint::from(self.mantissa * 4 + 2) << self.exponent;
        lower < quadruple && quadruple < upper
    }
}

/// Decimal `d.ddd × 10^exponent`.
struct Decimal {
    digits: String,
    exponent: isize,
}

impl Decimal {
    /// Parses scientific notation as the standard library writes it.
    fn parse(text: &str) -> Self {
        let (mantissa, exponent) = text.split_once('e').unwrap_or((text, "0"));
        Self {
            digits: mantissa.replace('.', ""),
            exponent: exponent.parse().unwrap_or(0),
        }
    }

    /// Writes the number; in scientific notation if the exponent is less than −4 or at least
    /// `exponent_max`.
    fn write(
        &self,
        is_negative: bool,
        exponent_max: isize,
        f: &mut fmt::Formatter<'_>,
    ) -> fmt::Result {
        let Self { digits, exponent } = self;
        if is_negative {
            f.write_str("-")?;
        }
        if !(-4..exponent_max).contains(exponent) {
            let (first, rest) = digits.split_at(1);
            let point = if rest.is_empty() { "" } else { "." };
            let sign = if *exponent < 0 { '-' } else { '+' };
            return write!(f, "{first}{point}{rest}e{sign}{:02}", exponent.abs());
        }
        match usize::try_from(*exponent) {
            Err(_) => {
                let zeros = exponent.unsigned_abs() - 1;
                write!(f, "0.{}{digits}", "0".repeat(zeros))
            }
            Ok(exponent) if digits.len() <= exponent + 1 => {
                write!(f, "{digits}{}", "0".repeat(exponent + 1 - digits.len()))
            }
            Ok(exponent) => {
                let (integer, fraction) = digits.split_at(exponent + 1);
                write!(f, "{integer}.{fraction}")
            }
        }
    }
}
