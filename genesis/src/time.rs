//! Parses and formats the genesis time.

use std::time::Duration;

use jiff::civil::DateTime;
use pyralog_primitives::TimestampMs;
use toml::value::{Date, Datetime, Offset, Time};

use crate::problem::Problem;

/// Earliest valid genesis time, 2020-01-01T00:00:00Z. An earlier one is a typing error,
/// because Pyralog did not exist.
pub(crate) const TIME_MIN: TimestampMs = TimestampMs::new(1_577_836_800_000);
/// First invalid genesis time, 2100-01-01T00:00:00Z. Such a late time is a typing error.
pub(crate) const TIME_END: TimestampMs = TimestampMs::new(4_102_444_800_000);

const EPOCH: DateTime = DateTime::constant(1970, 1, 1, 0, 0, 0, 0);
/// The calendar repeats after this many years.
const CYCLE_YEARS: u64 = 400;
const CYCLE_MILLIS: u64 = 146_097 * 86_400_000;

pub(crate) fn check_time(time: TimestampMs) -> Result<(), Problem> {
    if (TIME_MIN..TIME_END).contains(&time) {
        Ok(())
    } else {
        Err(Problem::TimeOutOfRange)
    }
}

/// Parses the genesis time of a document: a date-time in UTC, in milliseconds, in a
/// plausible year.
pub fn parse_time(text: &str) -> Result<TimestampMs, Problem> {
    let time = read_time(text)?;
    check_time(time)?;
    Ok(time)
}

/// Parses a date-time in UTC, in milliseconds, in any year.
fn read_time(text: &str) -> Result<TimestampMs, Problem> {
    let parsed: Datetime = text.parse().map_err(|_| Problem::TimeForm)?;
    let (Some(date), Some(time), Some(offset)) = (parsed.date, parsed.time, parsed.offset) else {
        return Err(Problem::TimeIncomplete);
    };
    if !matches!(offset, Offset::Z | Offset::Custom { minutes: 0 }) {
        return Err(Problem::TimeNotUtc);
    }
    if time.second == Some(60) {
        return Err(Problem::TimeLeapSecond);
    }
    if is_finer_than_milliseconds(text) {
        return Err(Problem::TimeTooFine);
    }
    let since_epoch = civil_time(date, time)
        .ok_or(Problem::TimeForm)?
        .duration_since(EPOCH);
    let milliseconds = u64::try_from(since_epoch.as_millis());
    milliseconds
        .map(TimestampMs::new)
        .map_err(|_| Problem::TimeOutOfRange)
}

fn civil_time(date: Date, time: Time) -> Option<DateTime> {
    DateTime::new(
        date.year.try_into().ok()?,
        date.month.try_into().ok()?,
        date.day.try_into().ok()?,
        time.hour.try_into().ok()?,
        time.minute.try_into().ok()?,
        time.second.unwrap_or(0).try_into().ok()?,
        time.nanosecond.unwrap_or(0).try_into().ok()?,
    )
    .ok()
}

/// Reports whether the time is more precise than a millisecond. It examines the text,
/// because the parser drops excess digits.
fn is_finer_than_milliseconds(text: &str) -> bool {
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.chars().take_while(char::is_ascii_digit);
    digits.skip(3).any(|digit| digit != '0')
}

/// Formats a time as in a document: `2026-11-21T00:00:00Z`.
pub fn format_time(time: TimestampMs) -> String {
    // A peer may send any time, and the years of jiff end at 9999.
    let (cycles, rest) = (time.get() / CYCLE_MILLIS, time.get() % CYCLE_MILLIS);
    let civil = EPOCH + Duration::from_millis(rest);
    let year = cycles * CYCLE_YEARS + u64::from(civil.year().unsigned_abs());
    let fraction = match civil.millisecond() {
        0 => String::new(),
        milliseconds => format!(".{milliseconds:03}"),
    };
    format!("{year}-{}{fraction}Z", civil.strftime("%m-%dT%H:%M:%S"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn known_times_round_trip() {
        for (text, milliseconds) in [
            ("1970-01-01T00:00:00Z", 0),
            ("2000-02-29T12:34:56Z", 951_827_696_000),
            ("2020-01-01T00:00:00Z", TIME_MIN.get()),
            ("2026-11-21T00:00:00Z", 1_795_219_200_000),
            ("2024-12-31T23:59:59.999Z", 1_735_689_599_999),
            ("2100-01-01T00:00:00Z", TIME_END.get()),
            ("2100-03-01T00:00:00Z", 4_107_542_400_000),
            ("2026-11-21T00:00:00.050Z", 1_795_219_200_050),
            ("9999-12-31T23:59:59.999Z", 253_402_300_799_999),
        ] {
            let time = TimestampMs::new(milliseconds);
            assert_eq!(read_time(text), Ok(time), "{text}");
            assert_eq!(format_time(time), text);
        }
    }

    #[test]
    fn latest_time_is_formatted() {
        assert_eq!(
            format_time(TimestampMs::new(u64::MAX)),
            "584556019-04-03T14:25:51.615Z"
        );
    }

    #[test]
    fn equivalent_spellings_are_accepted() {
        let time = read_time("2026-11-21T00:00:00Z");
        for text in [
            "2026-11-21 00:00:00Z",
            "2026-11-21T00:00Z",
            "2026-11-21t00:00:00z",
            "2026-11-21T00:00:00.000000000000Z",
            "2026-11-21T00:00:00+00:00",
        ] {
            assert_eq!(read_time(text), time, "{text}");
        }
    }

    #[test]
    fn each_invalid_time_has_its_own_error() {
        for (text, problem) in [
            ("", Problem::TimeForm),
            ("tomorrow", Problem::TimeForm),
            ("2026-02-29T00:00:00Z", Problem::TimeForm),
            ("2026-11-21T24:00:00Z", Problem::TimeForm),
            ("2026-11-21", Problem::TimeIncomplete),
            ("00:00:00", Problem::TimeIncomplete),
            ("2026-11-21T00:00:00", Problem::TimeIncomplete),
            ("2026-11-21T00:00:00+01:00", Problem::TimeNotUtc),
            ("2026-12-31T23:59:60Z", Problem::TimeLeapSecond),
            ("2026-11-21T00:00:00.0001Z", Problem::TimeTooFine),
            ("2026-11-21T00:00:00.0000000000001Z", Problem::TimeTooFine),
            ("1969-12-31T23:59:59Z", Problem::TimeOutOfRange),
            ("1969-12-31T23:59:59.999Z", Problem::TimeOutOfRange),
            ("0000-01-01T00:00:00Z", Problem::TimeOutOfRange),
        ] {
            assert_eq!(read_time(text), Err(problem), "{text}");
        }
        assert_eq!(check_time(TIME_MIN), Ok(()));
        assert_eq!(check_time(TIME_END), Err(Problem::TimeOutOfRange));
    }

    proptest! {
        #[test]
        fn times_round_trip(milliseconds in 0u64..253_402_300_800_000) {
            let time = TimestampMs::new(milliseconds);
            prop_assert_eq!(read_time(&format_time(time)), Ok(time));
        }

        #[test]
        fn formatting_never_panics(milliseconds: u64) {
            prop_assert!(format_time(TimestampMs::new(milliseconds)).ends_with('Z'));
        }
    }
}
