//! Variance and standard deviation of `numeric`.

use num_bigint::BigInt;

use super::arithmetic::{
    bounded_scale, divide_rounded, first_group, power_of_ten, significant_scale,
};
use super::{Digits, Numeric, NumericOverflow};

/// Exact sums from which a variance follows. They may have more digits than a `numeric`.
#[derive(Clone, Debug, Default)]
pub struct Variance {
    count: u64,
    is_nan: bool,
    /// Scale of the sum, and half of that of the squares.
    scale: u16,
    sum: BigInt,
    squares: BigInt,
}

impl Variance {
    /// Returns about the memory of the sums.
    pub fn bytes(&self) -> usize {
        let bytes = usize::try_from(self.squares.bits() / 4).expect("numbers have few digits");
        bytes + usize::from(self.scale)
    }

    /// Adds a number.
    pub fn add(&mut self, number: &Numeric) {
        self.count += 1;
        let Some((mut unscaled, scale)) = number.to_parts() else {
            self.is_nan = true;
            return;
        };
        if scale > self.scale {
            let factor = power_of_ten((scale - self.scale).into());
            self.squares *= &factor * &factor;
            self.sum *= factor;
            self.scale = scale;
        }
        if scale < self.scale {
            unscaled *= power_of_ten((self.scale - scale).into());
        }
        self.squares += &unscaled * &unscaled;
        self.sum += unscaled;
    }

    /// Returns the variance of a sample or population, or its root; `None` for too few numbers.
    pub fn finish(
        &self,
        is_sample: bool,
        is_root: bool,
    ) -> Option<Result<Numeric, NumericOverflow>> {
        let degrees = self
            .count
            .checked_sub(is_sample.into())
            .filter(|degrees| *degrees > 0)?;
        if self.is_nan {
            return Some(Ok(Numeric::NAN));
        }
        let dividend = &self.squares * self.count - &self.sum * &self.sum;
        if dividend == BigInt::ZERO {
            return Some(Ok(Numeric::from(0)));
        }
        let divisor = BigInt::from(self.count) * degrees;
        let exact_scale = 2 * u32::from(self.scale);
        let scale = significant_scale(
            first_group(&digits(&dividend, exact_scale)),
            first_group(&digits(&divisor, 0)),
        );
        let scale = bounded_scale(scale.max(exact_scale.into()), &[]);
        let quotient = divide_rounded(
            &(dividend * power_of_ten(scale.into())),
            &(divisor * power_of_ten(exact_scale)),
        );
        let variance = Numeric::from_parts(&quotient, scale);
        Some(if is_root {
            variance.and_then(|variance| variance.sqrt_rounded(scale))
        } else {
            variance
        })
    }
}

fn digits(positive: &BigInt, scale: u32) -> Digits {
    let digits = positive.to_string().into_bytes();
    let length = i64::try_from(digits.len()).expect("no text is longer than i64::MAX");
    Digits::new(false, digits, length - i64::from(scale))
}
