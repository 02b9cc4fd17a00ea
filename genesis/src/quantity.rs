//! Numbers with a unit in text form: `500ms`, `2MiB`, `1000`.

use std::fmt;

use pyralog_primitives::amount::AmountError;
use pyralog_primitives::{Amount, BasisPoints, DurationMs};

use crate::problem::Problem;

const KIB: u128 = 1024;
const MIB: u128 = 1024 * KIB;
pub(crate) const SECOND: u128 = 1000;
pub(crate) const DAY: u128 = 24 * 3600 * SECOND;
/// Suffixes of a period, from the shortest unit.
const PERIOD_SUFFIXES: [(&str, u128); 5] = [
    ("ms", 1),
    ("s", SECOND),
    ("m", 60 * SECOND),
    ("h", 3600 * SECOND),
    ("d", DAY),
];

/// Minimum number of digits to group; shorter numbers are readable without.
const GROUPED_DIGITS_MIN: usize = 5;

/// Unit of a number, which determines its text form.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    /// Bytes, with the suffix `KiB` or `MiB`, or a plain number.
    Bytes,
    /// Milliseconds, with the suffix `ms` or `s`.
    Milliseconds,
    /// Plain number.
    Plain,
    /// Milliseconds, with the suffix `ms`, `s`, `m`, `h` or `d`.
    Period,
    /// Smallest units of the token, written in tokens.
    Tokens,
    /// Basis points, written as a percentage.
    Percent,
    /// Index in a list of names, written as the name.
    Choice(&'static [&'static str]),
}

impl Unit {
    /// Parses the text form of a number.
    pub(crate) fn parse(self, text: &str) -> Result<u128, Problem> {
        let plain = || parse_with_suffix(&text.replace('_', ""), &[("", 1)]);
        match self {
            Self::Bytes => plain().map_or_else(|| parse_size(text), Ok),
            Self::Milliseconds => parse_duration(text),
            Self::Plain => plain().ok_or(Problem::NumberForm),
            Self::Period => parse_with_suffix(text, &PERIOD_SUFFIXES).ok_or(Problem::PeriodForm),
            Self::Tokens => parse_amount(text).map(Amount::get),
            Self::Percent => parse_percentage(text).map(BasisPoints::get),
            Self::Choice(names) => {
                let index = names.iter().position(|name| *name == text);
                Ok(index.ok_or(Problem::UnknownChoice { names })? as u128)
            }
        }
    }
}

/// Number with its unit, for display.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quantity {
    number: u128,
    unit: Unit,
}

impl Quantity {
    pub(crate) const fn new(number: u128, unit: Unit) -> Self {
        Self { number, unit }
    }

    /// Returns the number in the smallest unit.
    ///
    /// Bare integer: its unit varies.
    pub const fn number(self) -> u128 {
        self.number
    }

    /// Formats the quantity as a TOML value; text is quoted.
    pub(crate) fn to_toml(self) -> String {
        match self.unit {
            Unit::Plain => self.to_string(),
            Unit::Bytes if !self.number.is_multiple_of(KIB) => self.to_string(),
            Unit::Bytes
            | Unit::Milliseconds
            | Unit::Period
            | Unit::Tokens
            | Unit::Percent
            | Unit::Choice(_) => {
                format!("\"{self}\"")
            }
        }
    }
}

impl fmt::Display for Quantity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (divisor, ending) = match self.unit {
            Unit::Bytes if self.number.is_multiple_of(MIB) => (MIB, "MiB"),
            Unit::Bytes if self.number.is_multiple_of(KIB) => (KIB, "KiB"),
            Unit::Milliseconds if self.number.is_multiple_of(SECOND) => (SECOND, "s"),
            Unit::Milliseconds => (1, "ms"),
            Unit::Bytes | Unit::Plain => (1, ""),
            Unit::Period => {
                let mut suffixes = PERIOD_SUFFIXES.into_iter();
                let fits = |(_, factor): &(_, u128)| {
                    self.number > 0 && self.number.is_multiple_of(*factor)
                };
                let (suffix, factor) = suffixes.rfind(fits).unwrap_or(("s", SECOND));
                (factor, suffix)
            }
            Unit::Tokens => return Amount::new(self.number).fmt(f),
            Unit::Percent => return BasisPoints::saturating(self.number).fmt(f),
            Unit::Choice(names) => {
                match (0..).zip(names).find(|(index, _)| *index == self.number) {
                    Some((_, name)) => return f.write_str(name),
                    None => (1, ""),
                }
            }
        };
        let digits = (self.number / divisor).to_string();
        if ending.is_empty() {
            f.write_str(&group_digits(&digits))
        } else {
            write!(f, "{digits}{ending}")
        }
    }
}

/// Inserts underscores between thousands, as TOML allows, into long numbers.
fn group_digits(digits: &str) -> String {
    if digits.len() < GROUPED_DIGITS_MIN {
        return digits.to_owned();
    }
    let mut text = String::new();
    for (index, digit) in digits.chars().enumerate() {
        if index > 0 && (digits.len() - index).is_multiple_of(3) {
            text.push('_');
        }
        text.push(digit);
    }
    text
}

/// Parses a duration such as `500ms`, in milliseconds.
pub(crate) fn parse_duration(text: &str) -> Result<u128, Problem> {
    parse_with_suffix(text, &[("ms", 1), ("s", SECOND)]).ok_or(Problem::DurationForm)
}

/// Parses a period such as `30s` or `7d`.
pub fn parse_period(text: &str) -> Result<DurationMs, Problem> {
    let milliseconds = Unit::Period.parse(text)?.try_into();
    milliseconds
        .map(DurationMs::new)
        .map_err(|_| Problem::PeriodForm)
}

/// Formats a period in its longest whole unit.
pub fn format_period(period: DurationMs) -> String {
    Quantity::new(period.get().into(), Unit::Period).to_string()
}

/// Parses a size such as `64KiB`, in bytes.
pub(crate) fn parse_size(text: &str) -> Result<u128, Problem> {
    parse_with_suffix(text, &[("KiB", KIB), ("MiB", MIB)]).ok_or(Problem::SizeForm)
}

/// Parses an amount of tokens.
pub(crate) fn parse_amount(text: &str) -> Result<Amount, Problem> {
    text.parse().map_err(|error| match error {
        AmountError::NotAnAmount(_) => Problem::AmountForm,
        AmountError::TooManyDecimals(_) => Problem::AmountTooFine,
        AmountError::TooLarge(_) => Problem::AmountTooLarge,
    })
}

/// Parses a percentage such as `0.5%`.
pub(crate) fn parse_percentage(text: &str) -> Result<BasisPoints, Problem> {
    text.parse().map_err(|_| Problem::PercentageForm)
}

/// Parses digits followed by the first matching suffix. On overflow the number saturates,
/// and every limit rejects it.
fn parse_with_suffix(text: &str, endings: &[(&str, u128)]) -> Option<u128> {
    let (digits, factor) = endings
        .iter()
        .find_map(|(ending, factor)| Some((text.strip_suffix(ending)?, factor)))?;
    let plain = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
    let number: u128 = plain.then(|| digits.parse().unwrap_or(u128::MAX))?;
    Some(number.saturating_mul(*factor))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantities_round_trip() {
        for (text, number) in [
            ("1ms", 1),
            ("500ms", 500),
            ("3s", 3_000),
            ("1001ms", 1_001),
            ("10001ms", 10_001),
        ] {
            assert_eq!(parse_duration(text), Ok(number));
            assert_eq!(Quantity::new(number, Unit::Milliseconds).to_string(), text);
        }
        for (text, number) in [("1KiB", 1024), ("2MiB", 2 << 20), ("1025KiB", 1025 * 1024)] {
            assert_eq!(parse_size(text), Ok(number));
            assert_eq!(Quantity::new(number, Unit::Bytes).to_string(), text);
        }
        assert_eq!(Quantity::new(1000, Unit::Bytes).to_toml(), "1000");
        assert_eq!(Quantity::new(10_000, Unit::Plain).to_string(), "10_000");
        assert_eq!(
            Quantity::new(123_456_789, Unit::Plain).to_toml(),
            "123_456_789"
        );
    }

    #[test]
    fn other_spellings_are_rejected() {
        for text in [
            "", "s", "ms", "1", "1.5s", "-1s", "+1s", "1 s", "1m", "1S", "١s",
        ] {
            assert_eq!(parse_duration(text), Err(Problem::DurationForm), "{text}");
        }
        for text in ["", "1", "MiB", "1MB", "1kib", "1 KiB", "1.5MiB", "1B"] {
            assert_eq!(parse_size(text), Err(Problem::SizeForm), "{text}");
        }
    }

    #[test]
    fn number_overflow_saturates() {
        let digits = "9".repeat(60);
        assert_eq!(parse_duration(&format!("{digits}s")), Ok(u128::MAX));
        assert_eq!(parse_size(&format!("{}MiB", u128::MAX)), Ok(u128::MAX));
    }
}
