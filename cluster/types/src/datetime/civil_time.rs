//! Date and time in parts, for templates such as `YYYY-MM-DD`.

use super::calendar::Civil;
use super::{Interval, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND, Timestamp};

/// Hours, minutes, seconds and microseconds.
type ClockParts = (i64, i64, i64, i64);

/// Date and time in parts.
#[derive(Clone, Copy, Debug)]
pub struct CivilTime {
    /// Year; 0 is 1 BC.
    pub year: i64,
    /// Month, from 1.
    pub month: i64,
    /// Day of the month, from 1.
    pub day: i64,
    /// Hour.
    pub hour: i64,
    /// Minute.
    pub minute: i64,
    /// Whole seconds.
    pub second: i64,
    /// Microseconds of the second.
    pub micros: i64,
}

impl CivilTime {
    fn new(date: Civil, micros: i64) -> Self {
        Self {
            year: date.year,
            month: date.month,
            day: date.day,
            hour: micros / MICROS_PER_HOUR,
            minute: micros / MICROS_PER_MINUTE % 60,
            second: micros / MICROS_PER_SECOND % 60,
            micros: micros % MICROS_PER_SECOND,
        }
    }

    /// Returns the parts of a finite timestamp.
    pub fn of(timestamp: Timestamp) -> Self {
        let (date, micros) = timestamp.to_civil();
        Self::new(date, micros)
    }

    /// Returns the parts of an interval.
    pub fn of_interval(interval: Interval) -> Self {
        let date = Civil {
            year: (interval.months / 12).into(),
            month: (interval.months % 12).into(),
            day: interval.days.into(),
        };
        Self::new(date, interval.micros)
    }

    fn date(&self) -> Civil {
        Civil {
            year: self.year,
            month: self.month,
            day: self.day,
        }
    }

    /// Returns the day of the week, from Sunday.
    pub fn day_of_week(&self) -> i64 {
        self.date().day_of_week()
    }

    /// Returns the day of the year; for an interval, its days.
    pub fn day_of_year(&self, is_interval: bool) -> i64 {
        if is_interval {
            // PostgreSQL counts 365.25 days for a year and 30 for a month.
            self.year * 1_461 / 4 + self.month * 30 + self.day
        } else {
            self.date().day_of_year()
        }
    }

    /// Returns the year and week of ISO 8601.
    pub fn iso_week(&self) -> (i64, i64) {
        self.date().iso_week()
    }

    /// Returns the day of the year of ISO 8601.
    pub fn iso_day_of_year(&self) -> i64 {
        (self.iso_week().1 - 1) * 7 + (self.day_of_week() + 6) % 7 + 1
    }

    /// Returns the Julian day.
    pub fn julian_day(&self) -> i64 {
        self.date().days() - super::DAY_MIN
    }

    fn from_days(days: i64, time: ClockParts) -> Option<Timestamp> {
        let (hour, minute, second, micros) = time;
        let is_valid = (0..24).contains(&hour)
            && (0..60).contains(&minute)
            && (0..60).contains(&second)
            && (0..MICROS_PER_SECOND).contains(&micros);
        let time = hour * MICROS_PER_HOUR + minute * MICROS_PER_MINUTE + second * MICROS_PER_SECOND;
        is_valid.then_some(())?;
        Timestamp::from_civil(Civil::from_days(days), time + micros)
    }

    /// Returns the time on a day of the calendar.
    pub fn from_date(year: i64, month: i64, day: i64, time: ClockParts) -> Option<Timestamp> {
        let date = Civil { year, month, day };
        let is_valid = year.abs() < 10_000_000
            && (1..=12).contains(&month)
            && (1..=date.days_in_month()).contains(&day);
        is_valid.then_some(())?;
        Self::from_days(date.days(), time)
    }

    /// Returns the time on a Julian day.
    pub fn from_julian_day(day: i64, time: ClockParts) -> Option<Timestamp> {
        let is_valid = (0..3_000_000_000).contains(&day);
        is_valid.then_some(())?;
        Self::from_days(day + super::DAY_MIN, time)
    }

    /// Returns the time on a day of a week. Other weeks than those of ISO 8601 begin on the first
    /// day of the year.
    pub fn from_week(
        year: i64,
        week: i64,
        day: i64,
        is_iso: bool,
        time: ClockParts,
    ) -> Option<Timestamp> {
        let is_valid =
            year.abs() < 10_000_000 && (1..=53).contains(&week) && (1..=7).contains(&day);
        is_valid.then_some(())?;
        let first = if is_iso {
            Self::first_iso_day(year) + day - 1
        } else {
            first_day(year)
        };
        Self::from_days(first + (week - 1) * 7, time)
    }

    /// Returns the time on a day of the year.
    pub fn from_day_of_year(
        year: i64,
        day: i64,
        is_iso: bool,
        time: ClockParts,
    ) -> Option<Timestamp> {
        let is_valid = year.abs() < 10_000_000 && (1..=371).contains(&day);
        is_valid.then_some(())?;
        let first = if is_iso {
            Self::first_iso_day(year)
        } else {
            first_day(year)
        };
        Self::from_days(first + day - 1, time)
    }

    /// Returns the Monday of the first week of ISO 8601: the one with 4 January.
    fn first_iso_day(year: i64) -> i64 {
        let fourth = first_day(year) + 3;
        fourth - (fourth + 3).rem_euclid(7)
    }
}

fn first_day(year: i64) -> i64 {
    let date = Civil {
        year,
        month: 1,
        day: 1,
    };
    date.days()
}
