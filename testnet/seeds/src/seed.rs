//! Seed of a run, and its text form.

use std::fmt;
use std::str::FromStr;

/// Seed that determines a simulation completely.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Seed(u64);

impl Seed {
    /// Creates a seed from a number.
    pub const fn new(raw: u64) -> Self {
        Self(raw)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

impl fmt::Display for Seed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:#x}", self.0)
    }
}

/// Error of parsing a seed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("invalid seed {0}; use a decimal number, or a hexadecimal one with the prefix 0x")]
pub struct SeedError(String);

impl FromStr for Seed {
    type Err = SeedError;

    fn from_str(text: &str) -> Result<Self, SeedError> {
        let parsed = match text.strip_prefix("0x") {
            Some(digits) => u64::from_str_radix(digits, 16),
            None => text.parse(),
        };
        parsed.map(Self).map_err(|_| SeedError(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seed_is_parsed_from_its_text_and_from_decimal() {
        let seed = Seed::new(0x1e61);
        assert_eq!(seed.to_string(), "0x1e61");
        assert_eq!(seed.to_string().parse(), Ok(seed));
        assert_eq!("7777".parse(), Ok(seed));
        assert!("0xzz".parse::<Seed>().is_err() && "-1".parse::<Seed>().is_err());
    }
}
