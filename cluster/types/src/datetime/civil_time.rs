//! Date and time in parts, for templates such as `YYYY-MM-DD`.

use super::calendar::Civil;
use super::{Date, Interval, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND, Timestamp};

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

    /// Returns the parts of a finite date.
    pub fn of_date(date: Date) -> Self {
        Self::new(Civil::from_days(date.get().into()), 0)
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
            (self.year * 12 + self.month) * 30 + self.day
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
}

impl Date {
    fn from_days(days: i64) -> Option<Self> {
        Self::new(i32::try_from(days).ok()?).filter(|date| date.is_finite())
    }

    /// Returns a day of the calendar, if it exists. The year 0 is 1 BC.
    pub fn from_calendar(year: i64, month: i64, day: i64) -> Option<Self> {
        let date = Civil { year, month, day };
        let is_valid = i32::try_from(year).is_ok()
            && (1..=12).contains(&month)
            && (1..=date.days_in_month()).contains(&day);
        Self::from_days(is_valid.then(|| date.days())?)
    }

    /// Returns a Julian day.
    pub fn from_julian_day(day: i64) -> Option<Self> {
        Self::from_days(day.checked_add(super::DAY_MIN)?)
    }

    /// Returns a day of a year, counted from 1, if the year has it.
    pub fn from_day_of_year(year: i64, day: i64) -> Option<Self> {
        let date = Self::from_days((first_day(year)? - 1).checked_add(day)?)?;
        (CivilTime::of_date(date).year == year).then_some(date)
    }

    /// Returns a day, counted from 1, of a year of ISO 8601, which begins with the week of 4 January.
    /// The day may lie in another year.
    pub fn from_iso_day(year: i64, day: i64) -> Option<Self> {
        let fourth = first_day(year)? + 3;
        let monday = fourth - (fourth + 3).rem_euclid(7);
        Self::from_days((monday - 1).checked_add(day)?)
    }
}

fn first_day(year: i64) -> Option<i64> {
    let date = Civil {
        year: i32::try_from(year).ok()?.into(),
        month: 1,
        day: 1,
    };
    Some(date.days())
}
