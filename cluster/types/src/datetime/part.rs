//! Parts of dates and times: `extract` and `date_trunc`.

use super::calendar::Civil;
use super::keywords::significant;
use super::time_zone::TimeZone;
use super::{
    Date, Interval, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND, Time,
    Timestamp,
};
use crate::numeric::Numeric;

/// Part of a date, time or interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "the names are those of `extract`")]
pub enum Part {
    Microseconds,
    Milliseconds,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Quarter,
    Year,
    Decade,
    Century,
    Millennium,
    DayOfWeek,
    IsoDayOfWeek,
    DayOfYear,
    IsoYear,
    Julian,
    Epoch,
    Timezone,
    TimezoneHour,
    TimezoneMinute,
}

/// Reason why a value has no such part.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PartError {
    /// The type has no such part.
    Unsupported,
    /// The result does not fit its type.
    OutOfRange,
}

impl Part {
    /// Finds a part by its name or abbreviation.
    pub fn find(name: &str) -> Option<Self> {
        Some(match significant(name).to_ascii_lowercase().as_str() {
            "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecon" => Self::Microseconds,
            "ms" | "msec" | "msecs" | "msecond" | "mseconds" | "millisecon" => Self::Milliseconds,
            "s" | "sec" | "secs" | "second" | "seconds" => Self::Second,
            "m" | "min" | "mins" | "minute" | "minutes" => Self::Minute,
            "h" | "hr" | "hrs" | "hour" | "hours" => Self::Hour,
            "d" | "day" | "days" => Self::Day,
            "w" | "week" | "weeks" => Self::Week,
            "mon" | "mons" | "month" | "months" => Self::Month,
            "qtr" | "quarter" => Self::Quarter,
            "y" | "yr" | "yrs" | "year" | "years" => Self::Year,
            "dec" | "decs" | "decade" | "decades" => Self::Decade,
            "c" | "cent" | "century" | "centuries" => Self::Century,
            "mil" | "mils" | "millennia" | "millennium" => Self::Millennium,
            "dow" => Self::DayOfWeek,
            "isodow" => Self::IsoDayOfWeek,
            "doy" => Self::DayOfYear,
            "isoyear" => Self::IsoYear,
            "j" | "jd" | "julian" => Self::Julian,
            "epoch" => Self::Epoch,
            "timezone" => Self::Timezone,
            "timezone_h" => Self::TimezoneHour,
            "timezone_m" => Self::TimezoneMinute,
            _ => return None,
        })
    }

    /// Reports whether later times never have a smaller value, so that infinity has one.
    fn is_monotonic(self) -> bool {
        matches!(
            self,
            Self::Year
                | Self::Decade
                | Self::Century
                | Self::Millennium
                | Self::Julian
                | Self::IsoYear
                | Self::Epoch
        )
    }
}

/// Returns the century or millennium of a year.
fn period(year: i64, length: i64) -> i64 {
    if year > 0 {
        (year + length - 1) / length
    } else {
        -((length - year) / length)
    }
}

fn decade(year: i64) -> i64 {
    year.div_euclid(10)
}

/// Returns the year without 0: 1 BC is −1.
fn counted_year(year: i64) -> i64 {
    if year > 0 { year } else { year - 1 }
}

fn scaled(unscaled: i64, scale: u16) -> Numeric {
    Numeric::new(unscaled.into(), scale).expect("the scale is small")
}

impl Civil {
    /// Returns the day of the week, from Sunday.
    pub(super) fn day_of_week(self) -> i64 {
        (self.days() + 4).rem_euclid(7)
    }

    pub(super) fn first_of_year(self) -> Self {
        Self {
            month: 1,
            day: 1,
            ..self
        }
    }

    pub(super) fn day_of_year(self) -> i64 {
        self.days() - self.first_of_year().days() + 1
    }

    /// Returns the Monday of the week.
    fn monday(self) -> Self {
        Self::from_days(self.days() - (self.days() + 3).rem_euclid(7))
    }

    /// Returns the year and number of the week by ISO 8601: a week belongs to the year of its
    /// Thursday.
    pub(super) fn iso_week(self) -> (i64, i64) {
        let thursday = Self::from_days(self.monday().days() + 3);
        (thursday.year, (thursday.day_of_year() - 1) / 7 + 1)
    }

    /// Returns the parts that a date has.
    fn part(self, part: Part) -> Option<i64> {
        Some(match part {
            Part::Day => self.day,
            Part::Week => self.iso_week().1,
            Part::Month => self.month,
            Part::Quarter => (self.month - 1) / 3 + 1,
            Part::Year => counted_year(self.year),
            Part::Decade => decade(self.year),
            Part::Century => period(self.year, 100),
            Part::Millennium => period(self.year, 1_000),
            Part::DayOfWeek => self.day_of_week(),
            Part::IsoDayOfWeek => (self.day_of_week() + 6) % 7 + 1,
            Part::DayOfYear => self.day_of_year(),
            Part::IsoYear => counted_year(self.iso_week().0),
            _ => return None,
        })
    }
}

/// Returns the parts that a time has.
fn time_part(micros: i64, part: Part) -> Option<Numeric> {
    Some(match part {
        Part::Microseconds => scaled(micros % MICROS_PER_MINUTE, 0),
        Part::Milliseconds => scaled(micros % MICROS_PER_MINUTE, 3),
        Part::Second => scaled(micros % MICROS_PER_MINUTE, 6),
        Part::Minute => scaled(micros / MICROS_PER_MINUTE % 60, 0),
        Part::Hour => scaled(micros / MICROS_PER_HOUR, 0),
        _ => return None,
    })
}

fn infinite_part(part: Part, is_positive: bool) -> Option<Numeric> {
    part.is_monotonic().then_some(if is_positive {
        Numeric::INFINITY
    } else {
        Numeric::NEGATIVE_INFINITY
    })
}

impl Date {
    /// Returns a part; `None` if an infinite date has no such value.
    pub fn part(self, part: Part) -> Result<Option<Numeric>, PartError> {
        let date = Civil::from_days(self.get().into());
        let value = match part {
            Part::Epoch => i64::from(self.get()) * 86_400,
            Part::Julian => i64::from(self.get()) - super::DAY_MIN,
            _ => date.part(part).ok_or(PartError::Unsupported)?,
        };
        Ok(if self.is_finite() {
            Some(scaled(value, 0))
        } else {
            infinite_part(part, self == Self::INFINITY)
        })
    }
}

impl Time {
    /// Returns a part.
    pub fn part(self, part: Part) -> Result<Numeric, PartError> {
        if part == Part::Epoch {
            return Ok(scaled(self.get(), 6));
        }
        time_part(self.get(), part).ok_or(PartError::Unsupported)
    }
}

impl Timestamp {
    /// Returns a part of a local time; `None` if an infinite one has no such value.
    pub fn part(self, part: Part) -> Result<Option<Numeric>, PartError> {
        let is_unsupported = matches!(
            part,
            Part::Timezone | Part::TimezoneHour | Part::TimezoneMinute
        );
        if is_unsupported && self.is_finite() {
            return Err(PartError::Unsupported);
        }
        if !self.is_finite() {
            return Ok(infinite_part(part, self == Self::INFINITY));
        }
        let (date, micros) = self.to_civil();
        Ok(Some(match part {
            Part::Epoch => scaled(self.get(), 6),
            Part::Julian => {
                let fraction = scaled(micros, 0).divide(&scaled(MICROS_PER_DAY, 0));
                let day = scaled(date.days() - super::DAY_MIN, 0);
                let sum = fraction.ok().and_then(|fraction| day.add(&fraction).ok());
                sum.ok_or(PartError::OutOfRange)?
            }
            _ => match time_part(micros, part) {
                Some(value) => value,
                None => scaled(date.part(part).ok_or(PartError::Unsupported)?, 0),
            },
        }))
    }

    /// Like [`Self::part`], in a time zone.
    pub fn part_in(self, part: Part, zone: &TimeZone) -> Result<Option<Numeric>, PartError> {
        let offset = i64::from(zone.offset_seconds(self));
        let value = match part {
            Part::Timezone => offset,
            Part::TimezoneHour => offset / 3_600,
            Part::TimezoneMinute => offset / 60 % 60,
            Part::Epoch => return self.part(part),
            _ => {
                let local = zone.to_local(self).ok_or(PartError::OutOfRange)?;
                return local.part(part);
            }
        };
        Ok(self.is_finite().then(|| scaled(value, 0)))
    }

    /// Removes everything smaller than a part.
    pub fn truncate(self, part: Part) -> Result<Self, PartError> {
        if !self.is_finite() {
            return Ok(self);
        }
        let (date, micros) = self.to_civil();
        let first = |year: i64, month: i64| Civil {
            year,
            month,
            day: 1,
        };
        let (date, unit) = match part {
            Part::Microseconds => (date, 1),
            Part::Milliseconds => (date, 1_000),
            Part::Second => (date, MICROS_PER_SECOND),
            Part::Minute => (date, MICROS_PER_MINUTE),
            Part::Hour => (date, MICROS_PER_HOUR),
            Part::Day => (date, MICROS_PER_DAY),
            Part::Week => (date.monday(), MICROS_PER_DAY),
            Part::Month => (first(date.year, date.month), MICROS_PER_DAY),
            Part::Quarter => (
                first(date.year, (date.month - 1) / 3 * 3 + 1),
                MICROS_PER_DAY,
            ),
            Part::Year => (first(date.year, 1), MICROS_PER_DAY),
            Part::Decade => (first(decade(date.year) * 10, 1), MICROS_PER_DAY),
            Part::Century => (first(first_year(date.year, 100), 1), MICROS_PER_DAY),
            Part::Millennium => (first(first_year(date.year, 1_000), 1), MICROS_PER_DAY),
            _ => return Err(PartError::Unsupported),
        };
        Self::from_civil(date, micros - micros % unit).ok_or(PartError::OutOfRange)
    }

    /// Like [`Self::truncate`], in a time zone.
    pub fn truncate_in(self, part: Part, zone: &TimeZone) -> Result<Self, PartError> {
        if !self.is_finite() {
            return Ok(self);
        }
        let local = zone.to_local(self).ok_or(PartError::OutOfRange)?;
        let truncated = local.truncate(part)?;
        let utc = if part < Part::Day {
            // The offset is that of the original time, so hours that occur twice stay apart.
            Self::new_finite(self.get() - (local.get() - truncated.get()))
        } else {
            zone.to_utc(truncated)
        };
        utc.ok_or(PartError::OutOfRange)
    }

    /// Returns the start of the interval in which the time lies, if intervals of `stride` begin
    /// at `origin`.
    pub fn bin(self, stride: i64, origin: Self) -> Option<Self> {
        if !self.is_finite() {
            return Some(self);
        }
        let distance = self.get().checked_sub(origin.get())?;
        Self::new_finite(
            origin
                .get()
                .checked_add(distance.checked_sub(distance.rem_euclid(stride))?)?,
        )
    }
}

fn first_year(year: i64, length: i64) -> i64 {
    let number = period(year, length);
    if number > 0 {
        (number - 1) * length + 1
    } else {
        number * length + 1
    }
}

impl Interval {
    /// Returns a part.
    pub fn part(self, part: Part) -> Result<Numeric, PartError> {
        let (years, months) = (i64::from(self.months / 12), i64::from(self.months % 12));
        let value = match part {
            Part::Day => self.days.into(),
            Part::Month => months,
            Part::Quarter => months / 3 + 1,
            Part::Year => years,
            Part::Decade => years / 10,
            Part::Century => years / 100,
            Part::Millennium => years / 1_000,
            Part::Epoch => {
                // A year has 365.25 days here.
                let quarter_days = years * 1_461 + months * 120 + i64::from(self.days) * 4;
                let micros = i128::from(quarter_days) * i128::from(MICROS_PER_DAY / 4);
                let micros = micros + i128::from(self.micros);
                return Numeric::new(micros, 6).map_err(|_| PartError::OutOfRange);
            }
            _ => return time_part(self.micros, part).ok_or(PartError::Unsupported),
        };
        Ok(scaled(value, 0))
    }

    /// Removes everything smaller than a part.
    pub fn truncate(self, part: Part) -> Result<Self, PartError> {
        let months = |unit: i32| Self {
            months: self.months / unit * unit,
            days: 0,
            micros: 0,
        };
        let time = |unit: i64| Self {
            micros: self.micros / unit * unit,
            ..self
        };
        Ok(match part {
            Part::Microseconds => self,
            Part::Milliseconds => time(1_000),
            Part::Second => time(MICROS_PER_SECOND),
            Part::Minute => time(MICROS_PER_MINUTE),
            Part::Hour => time(MICROS_PER_HOUR),
            Part::Day => Self { micros: 0, ..self },
            Part::Month => months(1),
            Part::Quarter => months(3),
            Part::Year => months(12),
            Part::Decade => months(120),
            Part::Century => months(1_200),
            Part::Millennium => months(12_000),
            _ => return Err(PartError::Unsupported),
        })
    }
}
