//! Exact decimal numbers: `numeric`.
//!
//! A number is an integer divided by `10^scale`. The scale is part of the value: `1.10` and
//! `1.1` are equal but written differently. Integers below 2¹²⁷ are kept in place; larger ones
//! on the heap, without trailing zeros, so that `1e100000` stays small.

mod arithmetic;
mod digits;
mod functions;
mod text;
mod variance;

use std::borrow::Cow;
use std::cmp::Ordering;
use std::sync::Arc;

use num_bigint::{BigInt, BigUint, Sign};

pub use self::arithmetic::DivisionError;
pub(crate) use self::digits::Digits;
pub use self::variance::Variance;
use crate::error::InputError;
use crate::modifier::NumericModifier;

/// Maximum number of digits before the decimal point, as in PostgreSQL.
pub const NUMERIC_INTEGER_DIGITS_MAX: u32 = 131_072;
/// Maximum number of digits after the decimal point, as in PostgreSQL.
pub const NUMERIC_SCALE_MAX: u16 = 16_383;

/// Number of type `numeric`. The order is that of B-tree indexes: `NaN` equals itself and is
/// greater than all others.
#[derive(Clone, Debug)]
pub struct Numeric(pub(crate) Repr);

/// Representation of a number. Equal numbers with the same scale have the same one.
#[derive(Clone, Debug)]
pub(crate) enum Repr {
    NegativeInfinity,
    Small { unscaled: Unscaled, scale: u16 },
    Large(Arc<Large>),
    Infinity,
    NaN,
}

/// Integer of which `i128::MIN` is not a value. It is aligned like `u64`, which saves eight
/// bytes in each `Datum`.
#[derive(Clone, Copy, Debug)]
#[repr(Rust, packed(8))]
pub(crate) struct Unscaled(i128);

/// Number `coefficient × 10^zeros ÷ 10^scale` whose unscaled integer is 2¹²⁷ or more.
#[derive(Debug)]
pub(crate) struct Large {
    /// Not divisible by 10.
    pub(crate) coefficient: BigInt,
    pub(crate) zeros: u32,
    pub(crate) scale: u16,
}

/// Error for a number with more digits than `numeric` can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("value overflows numeric format")]
pub struct NumericOverflow;

impl Unscaled {
    pub(crate) fn new(integer: i128) -> Option<Self> {
        (integer != i128::MIN).then_some(Self(integer))
    }

    pub(crate) fn get(self) -> i128 {
        self.0
    }

    /// Returns the integer × `10^digits`, if it is not too large.
    fn scaled_up(self, digits: u16) -> Option<i128> {
        self.get().checked_mul(10_i128.checked_pow(digits.into())?)
    }
}

impl Numeric {
    /// Less than all other numbers.
    pub const NEGATIVE_INFINITY: Self = Self(Repr::NegativeInfinity);
    /// Greater than all finite numbers.
    pub const INFINITY: Self = Self(Repr::Infinity);
    /// Not a number.
    pub const NAN: Self = Self(Repr::NaN);

    /// Creates the number `unscaled ÷ 10^scale`.
    pub fn new(unscaled: i128, scale: u16) -> Result<Self, NumericOverflow> {
        match Unscaled::new(unscaled) {
            Some(unscaled) if scale <= NUMERIC_SCALE_MAX => {
                Ok(Self(Repr::Small { unscaled, scale }))
            }
            _ => Err(NumericOverflow),
        }
    }

    /// Returns the unscaled integer and the scale, if the number is finite and the integer fits.
    pub fn unscaled(&self) -> Option<(i128, u16)> {
        match self.0 {
            Repr::Small { unscaled, scale } => Some((unscaled.get(), scale)),
            _ => None,
        }
    }

    /// Reports whether the number is neither infinite nor `NaN`.
    pub fn is_finite(&self) -> bool {
        matches!(self.0, Repr::Small { .. } | Repr::Large(_))
    }

    /// Returns the number of digits after the decimal point; `None` if it is not finite.
    pub fn scale(&self) -> Option<u16> {
        match &self.0 {
            Repr::Small { scale, .. } => Some(*scale),
            Repr::Large(large) => Some(large.scale),
            _ => None,
        }
    }

    /// Applies `numeric(precision, scale)`: rounds halves away from zero and checks the number
    /// of digits.
    pub(crate) fn fit(self, modifier: NumericModifier) -> Result<Self, InputError> {
        let overflow = InputError::NumericField(modifier);
        let Some(mut digits) = Digits::of(&self) else {
            return match self.0 {
                Repr::NaN => Ok(self),
                _ => Err(overflow),
            };
        };
        let scale = i64::from(modifier.scale());
        digits.round(scale);
        if !digits.is_zero() && digits.exponent() > i64::from(modifier.precision()) - scale {
            return Err(overflow);
        }
        digits
            .into_numeric(scale.max(0))
            .map_err(|NumericOverflow| overflow)
    }

    /// Returns a finite number as an integer and the power of ten by which it is multiplied.
    fn to_coefficient(&self) -> Option<(Cow<'_, BigInt>, i64)> {
        match &self.0 {
            Repr::Small { unscaled, scale } => {
                Some((Cow::Owned(unscaled.get().into()), -i64::from(*scale)))
            }
            Repr::Large(large) => Some((
                Cow::Borrowed(&large.coefficient),
                i64::from(large.zeros) - i64::from(large.scale),
            )),
            _ => None,
        }
    }

    fn rank(&self) -> u8 {
        match self.0 {
            Repr::NegativeInfinity => 0,
            Repr::Small { .. } | Repr::Large(_) => 1,
            Repr::Infinity => 2,
            Repr::NaN => 3,
        }
    }
}

impl Ord for Numeric {
    fn cmp(&self, other: &Self) -> Ordering {
        if let (
            Repr::Small { unscaled, scale },
            Repr::Small {
                unscaled: other_unscaled,
                scale: other_scale,
            },
        ) = (&self.0, &other.0)
            && let Some(unscaled) = unscaled.scaled_up(other_scale.saturating_sub(*scale))
            && let Some(other) = other_unscaled.scaled_up(scale.saturating_sub(*other_scale))
        {
            return unscaled.cmp(&other);
        }
        let (Some(one), Some(two)) = (self.to_coefficient(), other.to_coefficient()) else {
            return self.rank().cmp(&other.rank());
        };
        let sign = one.0.sign();
        sign.cmp(&two.0.sign()).then_with(|| match sign {
            Sign::NoSign => Ordering::Equal,
            Sign::Plus => compare_scaled(one.0.magnitude(), one.1 - two.1, two.0.magnitude()),
            Sign::Minus => compare_scaled(two.0.magnitude(), two.1 - one.1, one.0.magnitude()),
        })
    }
}

/// Compares `one × 10^exponent` with `two`, which are both positive. Their lengths usually decide.
fn compare_scaled(one: &BigUint, exponent: i64, two: &BigUint) -> Ordering {
    let Ok(zeros) = u32::try_from(exponent) else {
        return compare_scaled(two, -exponent, one).reverse();
    };
    // A decimal digit has 3.321928 bits.
    let bits = one.bits() + u64::from(zeros) * 3_321_928 / 1_000_000;
    if bits.abs_diff(two.bits()) > 2 {
        return bits.cmp(&two.bits());
    }
    (one * BigUint::from(10_u32).pow(zeros)).cmp(two)
}

impl PartialOrd for Numeric {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Numeric {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Numeric {}
