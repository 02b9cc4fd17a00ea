//! Fractions in hundredths of a percent.

use std::fmt;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};

use crate::amount::Amount;
use crate::codec::BoundError;
use crate::schema::{self, json_schema_as};
use crate::text::json_as_text;

const WHOLE: u16 = 10_000;
const INVALID: BoundError = BoundError::Rule {
    what: "percentage",
    rule: "write 0% to 100% with at most two decimals, such as 5% or 0.25%",
};

/// Fraction from 0% to 100% in basis points. Its text, also in JSON, is a percentage: `5.25%`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize)]
pub struct BasisPoints(u16);

impl BasisPoints {
    /// 0%.
    pub const ZERO: Self = Self(0);
    /// 100%.
    pub const MAX: Self = Self(WHOLE);

    /// Creates a fraction of this many basis points, at most 100%.
    ///
    /// Bare integer: this is a constructor.
    pub fn saturating(points: u128) -> Self {
        Self(u16::try_from(points).map_or(WHOLE, |points| points.min(WHOLE)))
    }

    /// Returns the number of basis points.
    pub fn get(self) -> u128 {
        self.0.into()
    }

    /// Returns the rest to 100%.
    #[must_use]
    pub const fn complement(self) -> Self {
        Self(WHOLE - self.0)
    }

    /// Returns this fraction of an amount, rounded down.
    pub fn of(self, amount: Amount) -> Amount {
        let (units, whole) = (amount.get(), Self::MAX.get());
        Amount::new(units / whole * self.get() + units % whole * self.get() / whole)
    }
}

impl fmt::Display for BasisPoints {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = format!("{}.{:02}", self.0 / 100, self.0 % 100);
        write!(f, "{}%", text.trim_end_matches('0').trim_end_matches('.'))
    }
}

impl FromStr for BasisPoints {
    type Err = BoundError;

    fn from_str(text: &str) -> Result<Self, BoundError> {
        // A percentage has the syntax of an amount of tokens.
        const UNITS_PER_POINT: u128 = Amount::UNITS_PER_TOKEN / 100;
        let number = text.strip_suffix('%').ok_or(INVALID)?;
        let units = number.parse::<Amount>().map_err(|_| INVALID)?.get();
        let points = Self::saturating(units / UNITS_PER_POINT);
        if points.get() * UNITS_PER_POINT == units {
            Ok(points)
        } else {
            Err(INVALID)
        }
    }
}

impl BorshDeserialize for BasisPoints {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        match u16::deserialize_reader(reader)? {
            points @ 0..=WHOLE => Ok(Self(points)),
            _ => Err(INVALID.into()),
        }
    }
}

json_as_text!(BasisPoints);
json_schema_as!(
    BasisPoints,
    schema::string(r"100%|[1-9]?[0-9](\.[0-9]{1,2})?%", "basis points")
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_fraction_round_trips_as_text() {
        for points in (0..=WHOLE).map(BasisPoints) {
            assert_eq!(points.to_string().parse(), Ok(points));
        }
        assert_eq!(BasisPoints(1_000).to_string(), "10%");
        assert_eq!(BasisPoints(1).to_string(), "0.01%");
    }

    #[test]
    fn fraction_above_the_whole_or_finer_than_a_point_is_rejected() {
        for bad in ["5", "%", "100.01%", "0.001%", "-1%", "655.36%"] {
            assert!(bad.parse::<BasisPoints>().is_err(), "{bad}");
        }
        assert!(borsh::from_slice::<BasisPoints>(&10_001u16.to_le_bytes()).is_err());
    }

    #[test]
    fn fraction_of_an_amount_rounds_down_and_does_not_overflow() {
        assert_eq!(BasisPoints(500).of(Amount::new(39)), Amount::new(1));
        assert_eq!(BasisPoints::MAX.of(Amount::MAX), Amount::MAX);
    }
}
