//! Times with colons, of dates and intervals.

use super::MICROS_PER_SECOND;
use super::fields::{DatetimeError, leading_i32, leading_integer, parse_fraction_micros};

/// Time with colons. Intervals may have any number of hours.
#[derive(Debug)]
pub(super) struct ClockTime {
    pub(super) hours: i64,
    pub(super) minutes: i32,
    pub(super) seconds: i32,
    pub(super) micros: i64,
}

impl ClockTime {
    /// Parses `hh:mm`, `hh:mm:ss.fraction` or `mm:ss.fraction`.
    pub(super) fn parse(text: &str) -> Result<Self, DatetimeError> {
        let (hours, rest) = leading_integer(text)?;
        let rest = rest.strip_prefix(':').ok_or(DatetimeError::Syntax)?;
        let (minutes, rest) = leading_i32(rest)?;
        let mut time = Self {
            hours,
            minutes,
            seconds: 0,
            micros: 0,
        };
        if rest.starts_with('.') {
            time.micros = parse_fraction_micros(rest)?;
            time.seconds = minutes;
            time.minutes = i32::try_from(hours).map_err(|_| DatetimeError::Field)?;
            time.hours = 0;
        } else if let Some(rest) = rest.strip_prefix(':') {
            let (seconds, rest) = leading_i32(rest)?;
            time.seconds = seconds;
            if rest.starts_with('.') {
                time.micros = parse_fraction_micros(rest)?;
            } else if !rest.is_empty() {
                return Err(DatetimeError::Syntax);
            }
        } else if !rest.is_empty() {
            return Err(DatetimeError::Syntax);
        }
        let is_valid = time.hours >= 0
            && (0..60).contains(&time.minutes)
            && (0..=60).contains(&time.seconds)
            && (0..=MICROS_PER_SECOND).contains(&time.micros);
        if is_valid {
            Ok(time)
        } else {
            Err(DatetimeError::Field)
        }
    }
}
