//! Intervals: months, days and microseconds, which do not convert into each other.

use std::cmp::Ordering;
use std::fmt;

use super::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, write_seconds};
use crate::modifier::{IntervalField, IntervalModifier};

/// Span of time. For the order, a month has 30 days and a day has 24 hours, so different
/// intervals can be equal.
#[derive(Clone, Copy, Debug)]
pub struct Interval {
    /// Months, twelve of which make a year.
    pub months: i32,
    /// Days, which are not always 24 hours long.
    pub days: i32,
    /// Microseconds.
    pub micros: i64,
}

impl Interval {
    /// Returns the microseconds that define the order.
    pub fn comparable_micros(self) -> i128 {
        let days = i64::from(self.months) * 30 + i64::from(self.days);
        i128::from(days) * i128::from(MICROS_PER_DAY) + i128::from(self.micros)
    }

    /// Removes the fields below those of a modifier, and rounds the seconds; `None` after an overflow.
    pub(crate) fn fit(mut self, modifier: IntervalModifier) -> Option<Self> {
        match modifier.range().1 {
            IntervalField::Year => {
                (self.months, self.days, self.micros) = (self.months / 12 * 12, 0, 0);
            }
            IntervalField::Month => (self.days, self.micros) = (0, 0),
            IntervalField::Day => self.micros = 0,
            IntervalField::Hour => self.micros -= self.micros % MICROS_PER_HOUR,
            IntervalField::Minute => self.micros -= self.micros % MICROS_PER_MINUTE,
            IntervalField::Second => {}
        }
        if let Some(precision) = modifier.precision() {
            self.micros = precision.round(self.micros)?;
        }
        Some(self)
    }
}

impl Ord for Interval {
    fn cmp(&self, other: &Self) -> Ordering {
        self.comparable_micros().cmp(&other.comparable_micros())
    }
}

impl PartialOrd for Interval {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Interval {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Interval {}

/// Writes the style `postgres`: `1 year 2 mons -3 days +04:05:06.7`.
impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut is_first = true;
        // A positive number after a negative one has a sign.
        let mut is_after_negative = false;
        for (number, unit) in [
            (self.months / 12, "year"),
            (self.months % 12, "mon"),
            (self.days, "day"),
        ] {
            if number == 0 {
                continue;
            }
            let space = if is_first { "" } else { " " };
            let sign = if is_after_negative && number > 0 {
                "+"
            } else {
                ""
            };
            let plural = if number == 1 { "" } else { "s" };
            write!(f, "{space}{sign}{number} {unit}{plural}")?;
            is_first = false;
            is_after_negative = number < 0;
        }
        if !is_first && self.micros == 0 {
            return Ok(());
        }
        let space = if is_first { "" } else { " " };
        let sign = match self.micros {
            ..0 => "-",
            _ if is_after_negative => "+",
            _ => "",
        };
        let hours = (self.micros / MICROS_PER_HOUR).abs();
        let minutes = (self.micros / MICROS_PER_MINUTE % 60).abs();
        write!(f, "{space}{sign}{hours:02}:{minutes:02}:")?;
        write_seconds((self.micros % MICROS_PER_MINUTE).abs(), f)
    }
}
