//! Sums, differences and products of dates, times and intervals.
//!
//! Functions return `None` if the result is out of range.

use super::calendar::Civil;
use super::time_zone::TimeZone;
use super::{Date, Interval, MICROS_PER_DAY, Time, Timestamp};

const DAYS_PER_MONTH: i32 = 30;
const SECONDS_PER_DAY: f64 = 86_400.0;

impl Timestamp {
    /// Creates a finite timestamp.
    pub fn new_finite(micros: i64) -> Option<Self> {
        Self::new(micros).filter(|timestamp| timestamp.is_finite())
    }

    /// Reports whether the timestamp is not infinite.
    pub fn is_finite(self) -> bool {
        self != Self::INFINITY && self != Self::NEGATIVE_INFINITY
    }

    /// Creates a timestamp from a day and the time since its midnight.
    pub(super) fn from_civil(date: Civil, micros: i64) -> Option<Self> {
        let micros = date
            .days()
            .checked_mul(MICROS_PER_DAY)?
            .checked_add(micros)?;
        Self::new_finite(micros)
    }

    /// Returns the day and the time since its midnight.
    pub(super) fn to_civil(self) -> (Civil, i64) {
        let days = self.get().div_euclid(MICROS_PER_DAY);
        (
            Civil::from_days(days),
            self.get().rem_euclid(MICROS_PER_DAY),
        )
    }

    /// Adds months, then days, then the time. A day after the end of the month becomes its last.
    pub fn checked_add(self, interval: Interval) -> Option<Self> {
        if !self.is_finite() {
            return Some(self);
        }
        let mut sum = self;
        if interval.months != 0 {
            let (date, micros) = self.to_civil();
            let months = date.year * 12 + date.month - 1 + i64::from(interval.months);
            let mut date = Civil {
                year: months.div_euclid(12),
                month: months.rem_euclid(12) + 1,
                day: date.day,
            };
            date.day = date.day.min(date.days_in_month());
            sum = Self::from_civil(date, micros)?;
        }
        let days = i64::from(interval.days).checked_mul(MICROS_PER_DAY)?;
        sum = Self::new_finite(sum.get().checked_add(days)?)?;
        Self::new_finite(sum.get().checked_add(interval.micros)?)
    }

    /// Like [`Self::checked_add`], with months and days in the local time of a zone.
    pub fn add_in(self, interval: Interval, zone: &TimeZone) -> Option<Self> {
        if !self.is_finite() {
            return Some(self);
        }
        let mut sum = self;
        for (months, days) in [(interval.months, 0), (0, interval.days)] {
            if months == 0 && days == 0 {
                continue;
            }
            let date = Interval {
                months,
                days,
                micros: 0,
            };
            sum = zone.to_utc(zone.to_local(sum)?.checked_add(date)?)?;
        }
        Self::new_finite(sum.get().checked_add(interval.micros)?)
    }

    /// Returns the days and time between two finite timestamps.
    pub fn subtract(self, other: Self) -> Option<Interval> {
        if !self.is_finite() || !other.is_finite() {
            return None;
        }
        let difference = Interval {
            months: 0,
            days: 0,
            micros: self.get().checked_sub(other.get())?,
        };
        difference.justify_hours()
    }

    /// Returns the years, months, days and time between two finite timestamps.
    pub fn age(self, other: Self) -> Option<Interval> {
        let is_negative = self < other;
        let (later, earlier) = if is_negative {
            (other, self)
        } else {
            (self, other)
        };
        let ((one, one_micros), (two, two_micros)) = (later.to_civil(), earlier.to_civil());
        let mut micros = one_micros - two_micros;
        let mut days = one.day - two.day;
        let mut months = (one.year - two.year) * 12 + one.month - two.month;
        if micros < 0 {
            micros += MICROS_PER_DAY;
            days -= 1;
        }
        if days < 0 {
            days += two.days_in_month();
            months -= 1;
        }
        let interval = Interval {
            months: i32::try_from(months).ok()?,
            days: i32::try_from(days).ok()?,
            micros,
        };
        if is_negative {
            interval.negate()
        } else {
            Some(interval)
        }
    }
}

impl Date {
    /// Reports whether the date is not infinite.
    pub fn is_finite(self) -> bool {
        self != Self::INFINITY && self != Self::NEGATIVE_INFINITY
    }

    /// Adds days. Infinite dates do not change.
    pub fn add_days(self, days: i32) -> Option<Self> {
        if !self.is_finite() {
            return Some(self);
        }
        let sum = self.get().checked_add(days)?;
        Self::new(sum).filter(|date| date.is_finite())
    }

    /// Returns midnight of the day.
    pub fn to_timestamp(self) -> Option<Timestamp> {
        match self {
            Self::INFINITY => Some(Timestamp::INFINITY),
            Self::NEGATIVE_INFINITY => Some(Timestamp::NEGATIVE_INFINITY),
            Self(days) => Timestamp::new_finite(i64::from(days).checked_mul(MICROS_PER_DAY)?),
        }
    }

    /// Returns the day of a timestamp.
    pub fn from_timestamp(timestamp: Timestamp) -> Self {
        match timestamp {
            Timestamp::INFINITY => Self::INFINITY,
            Timestamp::NEGATIVE_INFINITY => Self::NEGATIVE_INFINITY,
            finite => {
                let days = finite.get().div_euclid(MICROS_PER_DAY);
                Self(i32::try_from(days).expect("timestamps end before dates"))
            }
        }
    }
}

impl Time {
    /// Adds the time of an interval, and wraps at midnight.
    #[must_use]
    pub fn wrapping_add(self, interval: Interval) -> Self {
        let micros = i128::from(self.get()) + i128::from(interval.micros);
        let micros = micros.rem_euclid(MICROS_PER_DAY.into());
        Self(i64::try_from(micros).expect("it is shorter than a day"))
    }

    /// Returns the time of a finite timestamp.
    pub fn from_timestamp(timestamp: Timestamp) -> Self {
        Self(timestamp.get().rem_euclid(MICROS_PER_DAY))
    }
}

impl Interval {
    /// Interval without length.
    pub const ZERO: Self = Self {
        months: 0,
        days: 0,
        micros: 0,
    };

    /// Returns the interval with the other sign; `None` after an overflow.
    pub fn negate(self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_neg()?,
            days: self.days.checked_neg()?,
            micros: self.micros.checked_neg()?,
        })
    }

    /// Returns the sum of each field; `None` after an overflow.
    pub fn checked_add(self, other: Self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_add(other.months)?,
            days: self.days.checked_add(other.days)?,
            micros: self.micros.checked_add(other.micros)?,
        })
    }

    /// Returns the difference of each field; `None` after an overflow.
    pub fn subtract(self, other: Self) -> Option<Self> {
        Some(Self {
            months: self.months.checked_sub(other.months)?,
            days: self.days.checked_sub(other.days)?,
            micros: self.micros.checked_sub(other.micros)?,
        })
    }

    /// Multiplies by a number. Fractions of months become days, those of days become time.
    pub fn scale(self, apply: impl Fn(f64) -> f64) -> Option<Self> {
        let months = to_i32(apply(self.months.into()))?;
        let days = to_i32(apply(self.days.into()))?;
        let month_rest = apply(self.months.into()) - f64::from(months);
        let month_rest_days = round_micros(month_rest * f64::from(DAYS_PER_MONTH));
        let day_rest = apply(self.days.into()) - f64::from(days) + month_rest_days;
        let mut seconds = round_micros((day_rest - month_rest_days.trunc()) * SECONDS_PER_DAY);
        let mut whole_days = 0;
        if seconds.abs() >= SECONDS_PER_DAY {
            whole_days = to_i32(seconds / SECONDS_PER_DAY)?;
            seconds -= f64::from(whole_days) * SECONDS_PER_DAY;
        }
        #[expect(
            clippy::cast_precision_loss,
            reason = "PostgreSQL calculates like this"
        )]
        let micros = (apply(self.micros as f64) + seconds * 1e6).round_ties_even();
        #[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
        let micros = (micros.abs() < 9.223_372_036_854_775e18).then_some(micros as i64)?;
        Some(Self {
            months,
            days: days
                .checked_add(whole_days)?
                .checked_add(to_i32(month_rest_days)?)?,
            micros,
        })
    }

    /// Converts each 24 hours to a day.
    pub fn justify_hours(self) -> Option<Self> {
        let whole_days = i32::try_from(self.micros / MICROS_PER_DAY).ok()?;
        let mut justified = Self {
            months: self.months,
            days: self.days.checked_add(whole_days)?,
            micros: self.micros % MICROS_PER_DAY,
        };
        justified.match_time_sign();
        Some(justified)
    }

    /// Gives the time the sign of the days.
    fn match_time_sign(&mut self) {
        if self.days > 0 && self.micros < 0 {
            self.micros += MICROS_PER_DAY;
            self.days -= 1;
        } else if self.days < 0 && self.micros > 0 {
            self.micros -= MICROS_PER_DAY;
            self.days += 1;
        }
    }

    /// Converts each 30 days to a month.
    pub fn justify_days(self) -> Option<Self> {
        let mut justified = Self {
            months: self.months.checked_add(self.days / DAYS_PER_MONTH)?,
            days: self.days % DAYS_PER_MONTH,
            micros: self.micros,
        };
        if justified.months > 0 && justified.days < 0 {
            justified.days += DAYS_PER_MONTH;
            justified.months -= 1;
        } else if justified.months < 0 && justified.days > 0 {
            justified.days -= DAYS_PER_MONTH;
            justified.months += 1;
        }
        Some(justified)
    }

    /// Converts time to days and days to months, and gives all parts one sign.
    pub fn justify(self) -> Option<Self> {
        let whole_days = i32::try_from(self.micros / MICROS_PER_DAY).ok()?;
        let days = i64::from(self.days) + i64::from(whole_days);
        let month = i64::from(DAYS_PER_MONTH);
        let mut justified = Self {
            months: i32::try_from(i64::from(self.months) + days / month).ok()?,
            days: i32::try_from(days % month).ok()?,
            micros: self.micros % MICROS_PER_DAY,
        };
        let rest = (justified.days, justified.micros);
        if justified.months > 0 && (rest.0 < 0 || rest.0 == 0 && rest.1 < 0) {
            justified.days += DAYS_PER_MONTH;
            justified.months -= 1;
        } else if justified.months < 0 && (rest.0 > 0 || rest.0 == 0 && rest.1 > 0) {
            justified.days -= DAYS_PER_MONTH;
            justified.months += 1;
        }
        justified.match_time_sign();
        Some(justified)
    }
}

/// Rounds to six digits after the point.
fn round_micros(number: f64) -> f64 {
    (number * 1e6).round_ties_even() / 1e6
}

/// Removes the fraction.
#[expect(clippy::cast_possible_truncation, reason = "the range is checked")]
fn to_i32(number: f64) -> Option<i32> {
    let range = f64::from(i32::MIN)..=f64::from(i32::MAX);
    range.contains(&number).then_some(number as i32)
}
