//! Timeouts as typed by users: `500ms`, `30s`, `5m`, `1h`.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

/// Maximum timeout. A larger value is a typing error: no command takes a day.
const MAX: Duration = Duration::from_hours(24);

/// Units in milliseconds.
const UNITS: [(&str, u64); 4] = [("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000)];

/// Duration as typed by users: a whole number and a unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeout(Duration);

impl Timeout {
    /// Returns the duration.
    pub const fn get(self) -> Duration {
        self.0
    }
}

impl fmt::Display for Timeout {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let milliseconds = self.0.as_millis();
        if milliseconds.is_multiple_of(1000) {
            write!(f, "{}s", milliseconds / 1000)
        } else {
            write!(f, "{milliseconds}ms")
        }
    }
}

/// Error of parsing a duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum TimeoutError {
    #[error("expected a whole number and the unit ms, s, m or h, such as 30s")]
    Syntax,
    #[error("the maximum is 24h")]
    TooLong,
}

impl FromStr for Timeout {
    type Err = TimeoutError;

    fn from_str(text: &str) -> Result<Self, TimeoutError> {
        let digits = text.bytes().take_while(u8::is_ascii_digit).count();
        let (number, unit) = text.split_at(digits);
        let found = UNITS.iter().find(|(name, _)| *name == unit);
        let (_, milliseconds) = found.ok_or(TimeoutError::Syntax)?;
        if number.is_empty() {
            return Err(TimeoutError::Syntax);
        }
        // A number with too many digits for `u64` is too long.
        let number: u64 = number.parse().map_err(|_| TimeoutError::TooLong)?;
        let span = number.checked_mul(*milliseconds).map(Duration::from_millis);
        let within = span.filter(|span| *span <= MAX);
        within.map(Self).ok_or(TimeoutError::TooLong)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_parsed_in_each_unit() {
        for (text, milliseconds, shown) in [
            ("500ms", 500, "500ms"),
            ("30s", 30_000, "30s"),
            ("2000ms", 2000, "2s"),
            ("5m", 300_000, "300s"),
            ("24h", 86_400_000, "86400s"),
            ("0s", 0, "0s"),
        ] {
            let timeout: Timeout = text.parse().unwrap();
            assert_eq!(timeout.get(), Duration::from_millis(milliseconds), "{text}");
            assert_eq!(timeout.to_string(), shown);
        }
    }

    #[test]
    fn invalid_durations_are_rejected() {
        for text in ["", "30", "s", "1.5s", "-1s", "30 s", "30sec", "30S", "1d"] {
            assert_eq!(text.parse::<Timeout>(), Err(TimeoutError::Syntax), "{text}");
        }
        for text in [
            "25h",
            "86400001ms",
            "18446744073709551615h",
            "99999999999999999999s",
        ] {
            assert_eq!(
                text.parse::<Timeout>(),
                Err(TimeoutError::TooLong),
                "{text}"
            );
        }
    }
}
