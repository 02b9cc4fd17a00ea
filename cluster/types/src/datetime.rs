//! Dates and times: `date`, `time`, `timestamp`, `timestamp with time zone` and `interval`.
//!
//! Dates count days and timestamps count microseconds from 1970-01-01, in the proleptic
//! Gregorian calendar. The integers of infinite values are the smallest and the largest.

mod arithmetic;
mod calendar;
mod civil_time;
mod clock;
mod decode;
mod fields;
mod interval;
mod interval_input;
mod keywords;
mod part;
mod time_zone;
mod zone;

use std::fmt;

use self::calendar::Civil;
pub use self::civil_time::CivilTime;
use self::decode::{InputZone, Mode};
use self::fields::DatetimeError;
pub use self::interval::Interval;
use self::keywords::Special;
pub use self::part::{Part, PartError};
pub use self::time_zone::offset_text;
pub use self::time_zone::{TimeZone, ZoneOffset};
use crate::error::{Excerpt, InputError};
use crate::modifier::SecondsPrecision;

const MICROS_PER_SECOND: i64 = 1_000_000;
const MICROS_PER_MINUTE: i64 = 60 * MICROS_PER_SECOND;
const MICROS_PER_HOUR: i64 = 60 * MICROS_PER_MINUTE;
const MICROS_PER_DAY: i64 = 24 * MICROS_PER_HOUR;
/// First day of PostgreSQL's dates: 24 November 4714 BC, Julian day 0.
const DAY_MIN: i64 = -2_440_588;
/// Day after the last date: 1 January 5874898.
const DATE_DAY_END: i64 = 2_145_042_906;
/// Day after the last timestamp: 1 January 294247. PostgreSQL counts from the year 2000 and
/// therefore ends 30 years later.
const TIMESTAMP_DAY_END: i64 = 106_751_982;
/// 1 January 2000.
const POSTGRES_EPOCH_DAY: i64 = 10_957;

/// Day: days since 1970-01-01, or infinite.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Date(i32);

/// Time of day: microseconds since midnight, up to and including 24:00.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Time(i64);

/// Date and time: microseconds since 1970-01-01 00:00, or infinite. With a time zone it is
/// in UTC, without one in any local time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(i64);

impl Date {
    /// Earlier than all other dates.
    pub const NEGATIVE_INFINITY: Self = Self(i32::MIN);
    /// Later than all other dates.
    pub const INFINITY: Self = Self(i32::MAX);

    /// Creates a date; `None` if it is outside of the range of PostgreSQL.
    pub fn new(days: i32) -> Option<Self> {
        let is_infinite = days == i32::MIN || days == i32::MAX;
        let is_valid = is_infinite || (DAY_MIN..DATE_DAY_END).contains(&i64::from(days));
        is_valid.then_some(Self(days))
    }

    /// Returns the days since 1970-01-01, or the smallest or largest integer.
    pub fn get(self) -> i32 {
        self.0
    }

    pub(crate) fn parse(text: &str) -> Result<Self, InputError> {
        let decoded = decode::decode(text, fields::DATE_BYTES_MAX, Mode::Datetime)
            .map_err(|error| error.into_input_error("date", text))?;
        match decoded.special {
            Some(Special::Infinity) => return Ok(Self::INFINITY),
            Some(Special::NegativeInfinity) => return Ok(Self::NEGATIVE_INFINITY),
            Some(Special::Epoch) => return Ok(Self(0)),
            None => {}
        }
        i32::try_from(decoded.date.days())
            .ok()
            .filter(|days| *days != i32::MIN && *days != i32::MAX)
            .and_then(Self::new)
            .ok_or_else(|| out_of_range("date", text))
    }
}

impl Time {
    /// Creates a time; `None` if it is not between 00:00 and 24:00.
    pub fn new(micros: i64) -> Option<Self> {
        (0..=MICROS_PER_DAY)
            .contains(&micros)
            .then_some(Self(micros))
    }

    /// Returns the microseconds since midnight.
    pub fn get(self) -> i64 {
        self.0
    }

    pub(crate) fn parse(text: &str) -> Result<Self, InputError> {
        let decoded = decode::decode(text, fields::DATE_BYTES_MAX, Mode::TimeOnly)
            .map_err(|error| error.into_input_error("time", text))?;
        Self::new(decoded.micros).ok_or_else(|| out_of_range("time", text))
    }

    pub(crate) fn round(self, precision: SecondsPrecision) -> Self {
        Self(
            precision
                .round(self.0)
                .expect("a day is far from an overflow"),
        )
    }
}

impl Timestamp {
    /// Earlier than all other timestamps.
    pub const NEGATIVE_INFINITY: Self = Self(i64::MIN);
    /// Later than all other timestamps.
    pub const INFINITY: Self = Self(i64::MAX);

    /// Creates a timestamp; `None` if it is before 24 November 4714 BC or after the year
    /// 294246.
    pub fn new(micros: i64) -> Option<Self> {
        let is_infinite = micros == i64::MIN || micros == i64::MAX;
        let range = DAY_MIN * MICROS_PER_DAY..TIMESTAMP_DAY_END * MICROS_PER_DAY;
        (is_infinite || range.contains(&micros)).then_some(Self(micros))
    }

    /// Returns the microseconds since 1970-01-01 00:00, or the smallest or largest integer.
    pub fn get(self) -> i64 {
        self.0
    }

    /// Parses a timestamp and ignores its time zone.
    pub(crate) fn parse_local(text: &str) -> Result<Self, InputError> {
        Self::parse(text, "timestamp", None)
    }

    /// Parses a timestamp. Without a time zone it is in `zone`.
    pub fn parse_with_zone(text: &str, zone: &TimeZone) -> Result<Self, InputError> {
        Self::parse(text, "timestamp with time zone", Some(zone))
    }

    fn parse(
        text: &str,
        type_name: &'static str,
        default_zone: Option<&TimeZone>,
    ) -> Result<Self, InputError> {
        let decoded = decode::decode(text, fields::TIMESTAMP_BYTES_MAX, Mode::Datetime)
            .map_err(|error| error.into_input_error(type_name, text))?;
        match decoded.special {
            Some(Special::Infinity) => return Ok(Self::INFINITY),
            Some(Special::NegativeInfinity) => return Ok(Self::NEGATIVE_INFINITY),
            Some(Special::Epoch) => return Ok(Self(0)),
            None => {}
        }
        let local = decoded.date.days().checked_mul(MICROS_PER_DAY);
        let local = local.and_then(|micros| micros.checked_add(decoded.micros));
        let utc = local.and_then(|local| match (default_zone, &decoded.zone) {
            (None, _) => Self::new_finite(local),
            (_, Some(InputZone::Offset(seconds))) => {
                let offset = i64::from(*seconds) * MICROS_PER_SECOND;
                local.checked_sub(offset).and_then(Self::new_finite)
            }
            (_, Some(InputZone::Named(zone))) | (Some(zone), None) => zone.to_utc(Self(local)),
        });
        utc.ok_or_else(|| out_of_range("timestamp", text))
    }

    /// Rounds to a precision; halves away from 1 January 2000, as PostgreSQL does.
    pub(crate) fn round(self, precision: SecondsPrecision) -> Option<Self> {
        if self == Self::INFINITY || self == Self::NEGATIVE_INFINITY {
            return Some(self);
        }
        let epoch = POSTGRES_EPOCH_DAY * MICROS_PER_DAY;
        Self::new(precision.round(self.0 - epoch)? + epoch)
    }

    /// Writes the timestamp; with `suffix`, its time zone, if it is finite.
    pub(crate) fn write(self, suffix: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::INFINITY => f.write_str("infinity"),
            Self::NEGATIVE_INFINITY => f.write_str("-infinity"),
            Self(micros) => {
                let date = Civil::from_days(micros.div_euclid(MICROS_PER_DAY));
                let time = Time(micros.rem_euclid(MICROS_PER_DAY));
                write!(f, "{date} {time}{suffix}{}", date.era())
            }
        }
    }
}

fn out_of_range(type_name: &'static str, text: &str) -> InputError {
    InputError::DatetimeRange {
        type_name,
        input: Excerpt::new(text),
    }
}

impl DatetimeError {
    fn into_input_error(self, type_name: &'static str, text: &str) -> InputError {
        let input = Excerpt::new(text);
        match self {
            Self::Syntax => InputError::DatetimeSyntax { type_name, input },
            Self::Field => InputError::DatetimeField(input),
            Self::ZoneOffset => InputError::ZoneOffset(input),
            Self::UnknownZone(zone) => InputError::UnknownZone(Excerpt::new(&zone)),
        }
    }
}

impl fmt::Display for Date {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::INFINITY => f.write_str("infinity"),
            Self::NEGATIVE_INFINITY => f.write_str("-infinity"),
            Self(days) => {
                let date = Civil::from_days(i64::from(days));
                write!(f, "{date}{}", date.era())
            }
        }
    }
}

impl fmt::Display for Time {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{:02}:{:02}:",
            self.0 / MICROS_PER_HOUR,
            self.0 / MICROS_PER_MINUTE % 60
        )?;
        write_seconds(self.0 % MICROS_PER_MINUTE, f)
    }
}

/// Writes seconds with two digits, and their fraction without trailing zeros.
fn write_seconds(micros: i64, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    write!(f, "{:02}", micros / MICROS_PER_SECOND)?;
    let fraction = micros % MICROS_PER_SECOND;
    if fraction == 0 {
        return Ok(());
    }
    let digits = format!("{fraction:06}");
    write!(f, ".{}", digits.trim_end_matches('0'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_the_first_days_of_their_years() {
        let first_day = |year| {
            Civil {
                year,
                month: 1,
                day: 1,
            }
            .days()
        };
        assert_eq!(first_day(5_874_898), DATE_DAY_END);
        assert_eq!(first_day(294_247), TIMESTAMP_DAY_END);
        assert_eq!(first_day(2_000), POSTGRES_EPOCH_DAY);
        assert_eq!(Civil::from_days(DAY_MIN).to_string(), "4714-11-24");
    }
}
