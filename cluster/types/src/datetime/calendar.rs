//! Proleptic Gregorian calendar.

use std::fmt;

/// Days in 400 years.
const DAYS_PER_ERA: i64 = 146_097;

/// Day of the calendar. The year 0 is 1 BC. Month and day may be out of range before
/// [`Civil::days_in_month`] is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Civil {
    pub(super) year: i64,
    pub(super) month: i64,
    pub(super) day: i64,
}

impl Civil {
    /// Returns the days since 1970-01-01.
    ///
    /// Years begin in March here, so that the leap day is the last of a year.
    pub(super) fn days(self) -> i64 {
        let year = if self.month > 2 {
            self.year
        } else {
            self.year - 1
        };
        let month = (self.month + 9) % 12;
        let day_of_year = (153 * month + 2) / 5 + self.day - 1;
        let leap_days = year.div_euclid(4) - year.div_euclid(100) + year.div_euclid(400);
        year * 365 + leap_days + day_of_year - 719_468
    }

    /// Returns the day that is `days` after 1970-01-01.
    pub(super) fn from_days(days: i64) -> Self {
        let shifted = days + 719_468;
        let era = shifted.div_euclid(DAYS_PER_ERA);
        let day_of_era = shifted.rem_euclid(DAYS_PER_ERA);
        let year_of_era =
            (day_of_era - day_of_era / 1_460 + day_of_era / 36_524 - day_of_era / 146_096) / 365;
        let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        let month = (5 * day_of_year + 2) / 153;
        Self {
            year: era * 400 + year_of_era + i64::from(month >= 10),
            month: (month + 2) % 12 + 1,
            day: day_of_year - (153 * month + 2) / 5 + 1,
        }
    }

    /// Returns the length of the month.
    pub(super) fn days_in_month(self) -> i64 {
        let is_leap = self.year % 4 == 0 && (self.year % 100 != 0 || self.year % 400 == 0);
        match self.month {
            2 if is_leap => 29,
            2 => 28,
            4 | 6 | 9 | 11 => 30,
            _ => 31,
        }
    }

    /// Returns what follows a date with this year: ` BC` or nothing.
    pub(super) fn era(self) -> &'static str {
        if self.year > 0 { "" } else { " BC" }
    }
}

/// Writes `YYYY-MM-DD`, without the era.
impl fmt::Display for Civil {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let year = if self.year > 0 {
            self.year
        } else {
            1 - self.year
        };
        write!(f, "{year:04}-{:02}-{:02}", self.month, self.day)
    }
}

#[cfg(test)]
mod tests {
    use super::Civil;

    #[test]
    fn days_and_dates_are_inverse() {
        for days in (-3_000_000..3_000_000)
            .step_by(97)
            .chain(-800_000..=800_000)
        {
            let date = Civil::from_days(days);
            assert_eq!(date.days(), days);
            assert!((1..=date.days_in_month()).contains(&date.day));
        }
    }
}
