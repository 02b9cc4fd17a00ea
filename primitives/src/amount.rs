//! Amounts of the network's native token.
//!
//! An amount is an integer count of the smallest unit; one token has 10⁹ units. Text for
//! users shows tokens with up to nine decimals; APIs use the unit count.

use std::fmt;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::schema::{self, json_schema_as};
use crate::text::excerpt;

/// Token amount in smallest units.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
)]
pub struct Amount(u128);

impl Amount {
    /// Number of decimal places.
    pub const DECIMALS: usize = 9;
    /// Smallest units in one token.
    pub const UNITS_PER_TOKEN: u128 = 1_000_000_000;
    /// Zero.
    pub const ZERO: Self = Self(0);
    /// Maximum value of the type.
    pub const MAX: Self = Self(u128::MAX);

    /// Creates an amount of `units` smallest units.
    pub const fn new(units: u128) -> Self {
        Self(units)
    }

    /// Creates an amount of whole tokens.
    pub const fn from_tokens(tokens: u64) -> Self {
        Self(tokens as u128 * Self::UNITS_PER_TOKEN)
    }

    /// Returns the number of smallest units.
    pub const fn get(self) -> u128 {
        self.0
    }

    /// Returns the sum, or `None` on overflow.
    pub const fn checked_add(self, other: Self) -> Option<Self> {
        match self.0.checked_add(other.0) {
            Some(units) => Some(Self(units)),
            None => None,
        }
    }

    /// Returns the difference, or `None` if it is negative.
    pub const fn checked_sub(self, other: Self) -> Option<Self> {
        match self.0.checked_sub(other.0) {
            Some(units) => Some(Self(units)),
            None => None,
        }
    }

    /// Returns the sum of all amounts, or `None` on overflow.
    pub fn checked_sum(amounts: impl IntoIterator<Item = Self>) -> Option<Self> {
        amounts.into_iter().try_fold(Self::ZERO, Self::checked_add)
    }
}

impl fmt::Display for Amount {
    /// Writes tokens with up to nine decimals, without trailing zeros: `1.5`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (tokens, units) = (
            self.0 / Self::UNITS_PER_TOKEN,
            self.0 % Self::UNITS_PER_TOKEN,
        );
        if units == 0 {
            return write!(f, "{tokens}");
        }
        let decimals = format!("{units:09}");
        write!(f, "{tokens}.{}", decimals.trim_end_matches('0'))
    }
}

/// Error for a text that is not a token amount.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AmountError {
    /// The text is not digits with at most one decimal point between them, or has leading
    /// zeros.
    #[error("{0} is not an amount; write tokens such as 12 or 0.5")]
    NotAnAmount(String),
    /// The text has more than nine decimals.
    #[error("{0} has more than nine decimals")]
    TooManyDecimals(String),
    /// The amount exceeds [`Amount::MAX`].
    #[error("{0} is too large")]
    TooLarge(String),
}

impl FromStr for Amount {
    type Err = AmountError;

    /// Parses tokens: `12`, `0.5`, `1000.000000001`.
    fn from_str(text: &str) -> Result<Self, AmountError> {
        let (tokens, decimals) = text.split_once('.').unwrap_or((text, "0"));
        let digits = |part: &str| !part.is_empty() && part.bytes().all(|b| b.is_ascii_digit());
        let leading_zero = tokens.len() > 1 && tokens.starts_with('0');
        if !digits(tokens) || !digits(decimals) || leading_zero {
            return Err(AmountError::NotAnAmount(excerpt(text)));
        }
        if decimals.len() > Self::DECIMALS {
            return Err(AmountError::TooManyDecimals(excerpt(text)));
        }
        let too_large = || AmountError::TooLarge(excerpt(text));
        let padded = format!("{decimals:0<width$}", width = Self::DECIMALS);
        let units: u128 = padded.parse().map_err(|_| too_large())?;
        let tokens: u128 = tokens.parse().map_err(|_| too_large())?;
        tokens
            .checked_mul(Self::UNITS_PER_TOKEN)
            .and_then(|whole| whole.checked_add(units))
            .map(Self)
            .ok_or_else(too_large)
    }
}

json_schema_as!(Amount, schema::decimal(u128::BITS));

impl serde::Serialize for Amount {
    /// Serializes the number of smallest units as a string.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> serde::Deserialize<'de> for Amount {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = <String as serde::Deserialize>::deserialize(deserializer)?;
        let canonical = |units: &u128| units.to_string() == text;
        let units = text.parse().ok().filter(canonical).ok_or_else(|| {
            let shown = excerpt(&text);
            serde::de::Error::custom(format!("{shown} is not a count of smallest units"))
        })?;
        Ok(Self(units))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn amount_is_printed_in_tokens_without_trailing_zeros() {
        for (units, text) in [
            (0, "0"),
            (1, "0.000000001"),
            (1_500_000_000, "1.5"),
            (12_000_000_000, "12"),
            (u128::MAX, "340282366920938463463374607431.768211455"),
        ] {
            assert_eq!(Amount::new(units).to_string(), text);
        }
    }

    #[test]
    fn invalid_amount_reports_the_cause() {
        for text in [
            "", ".", "1.", ".5", "-1", "+1", "1e9", "1,5", "1.5.5", " 1", "01", "007.5", "1_000",
        ] {
            assert_eq!(
                text.parse::<Amount>(),
                Err(AmountError::NotAnAmount(excerpt(text)))
            );
        }
        let fine = "0.0000000001";
        assert_eq!(
            fine.parse::<Amount>(),
            Err(AmountError::TooManyDecimals(excerpt(fine)))
        );
        let large = "340282366920938463463374607431.768211456";
        assert_eq!(
            large.parse::<Amount>(),
            Err(AmountError::TooLarge(excerpt(large)))
        );
    }

    #[test]
    fn json_amount_is_a_unit_count() {
        assert_eq!(
            serde_json::to_string(&Amount::from_tokens(2)).unwrap(),
            "\"2000000000\""
        );
        for bad in [
            "2", "\"\"", "\"+1\"", "\"01\"", "\"1.5\"", "\" 1\"", "\"-1\"",
        ] {
            assert!(serde_json::from_str::<Amount>(bad).is_err(), "{bad}");
        }
    }

    proptest! {
        #[test]
        fn amount_text_round_trips(units: u128) {
            let amount = Amount::new(units);
            prop_assert_eq!(amount.to_string().parse::<Amount>(), Ok(amount));
            let json = serde_json::to_string(&amount).unwrap();
            prop_assert_eq!(serde_json::from_str::<Amount>(&json).unwrap(), amount);
        }

        #[test]
        fn sums_and_differences_never_wrap(a: u128, b: u128) {
            let sum = Amount::new(a).checked_add(Amount::new(b));
            prop_assert_eq!(sum.map(Amount::get), a.checked_add(b));
            let difference = Amount::new(a).checked_sub(Amount::new(b));
            prop_assert_eq!(difference.map(Amount::get), a.checked_sub(b));
            let all = Amount::checked_sum([a, b].map(Amount::new));
            prop_assert_eq!(all, sum);
        }
    }
}
