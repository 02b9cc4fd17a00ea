//! Words of dates, times and intervals.
//!
//! PostgreSQL compares at most ten characters, so longer words match their start.

const SIGNIFICANT_CHARACTERS: usize = 10;

/// Meaning of a word in a date or time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keyword {
    Special(Special),
    /// Midnight UTC: `allballs`.
    Midnight,
    /// `DST` after a zone, which adds an hour.
    DaylightSaving,
    Month(i32),
    Weekday,
    Am,
    Pm,
    Ad,
    Bc,
    /// Word without a meaning: `at` and `on`.
    Ignored,
    /// Unit of the next number, as in `y2001m02d04`.
    Label(Label),
    /// The `T` between date and time.
    TimeFollows,
}

/// Value that is not a day of the calendar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Special {
    Infinity,
    NegativeInfinity,
    Epoch,
}

/// Unit of a number in a date or time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Label {
    Year,
    Month,
    Day,
    Hour,
    Minute,
    Second,
    JulianDay,
    Time,
    /// Unit that is no part of a date, such as the day of the week.
    Other,
}

/// Unit of a number in an interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unit {
    Microsecond,
    Millisecond,
    Second,
    Minute,
    Hour,
    Day,
    Week,
    Month,
    Year,
    Decade,
    Century,
    Millennium,
    /// The interval is negative.
    Ago,
    /// Word that is no unit of an interval, such as `quarter`.
    Invalid,
}

/// Returns the part of a word that counts.
pub(super) fn significant(word: &str) -> &str {
    word.get(..SIGNIFICANT_CHARACTERS).unwrap_or(word)
}

impl Keyword {
    /// Returns the meaning of a word in lower case.
    pub(super) fn find(word: &str) -> Option<Self> {
        Some(match significant(word) {
            "infinity" => Self::Special(Special::Infinity),
            "-infinity" => Self::Special(Special::NegativeInfinity),
            "epoch" => Self::Special(Special::Epoch),
            "allballs" => Self::Midnight,
            "dst" => Self::DaylightSaving,
            "jan" | "january" => Self::Month(1),
            "feb" | "february" => Self::Month(2),
            "mar" | "march" => Self::Month(3),
            "apr" | "april" => Self::Month(4),
            "may" => Self::Month(5),
            "jun" | "june" => Self::Month(6),
            "jul" | "july" => Self::Month(7),
            "aug" | "august" => Self::Month(8),
            "sep" | "sept" | "september" => Self::Month(9),
            "oct" | "october" => Self::Month(10),
            "nov" | "november" => Self::Month(11),
            "dec" | "december" => Self::Month(12),
            "mon" | "monday" | "tue" | "tues" | "tuesday" | "wed" | "weds" | "wednesday"
            | "thu" | "thur" | "thurs" | "thursday" | "fri" | "friday" | "sat" | "saturday"
            | "sun" | "sunday" => Self::Weekday,
            "am" => Self::Am,
            "pm" => Self::Pm,
            "ad" => Self::Ad,
            "bc" => Self::Bc,
            "at" | "on" => Self::Ignored,
            "y" => Self::Label(Label::Year),
            "m" => Self::Label(Label::Month),
            "d" => Self::Label(Label::Day),
            "h" => Self::Label(Label::Hour),
            "mm" => Self::Label(Label::Minute),
            "s" => Self::Label(Label::Second),
            "j" | "jd" | "julian" => Self::Label(Label::JulianDay),
            "dow" | "doy" | "isodow" | "isoyear" => Self::Label(Label::Other),
            "t" => Self::TimeFollows,
            _ => return None,
        })
    }
}

impl Unit {
    /// Returns the meaning of a word in lower case.
    pub(super) fn find(word: &str) -> Self {
        match significant(word) {
            "us" | "usec" | "usecs" | "usecond" | "useconds" | "microsecon" => Self::Microsecond,
            "ms" | "msec" | "msecs" | "msecond" | "mseconds" | "millisecon" => Self::Millisecond,
            "s" | "sec" | "secs" | "second" | "seconds" => Self::Second,
            "m" | "min" | "mins" | "minute" | "minutes" => Self::Minute,
            "h" | "hr" | "hrs" | "hour" | "hours" => Self::Hour,
            "d" | "day" | "days" => Self::Day,
            "w" | "week" | "weeks" => Self::Week,
            "mon" | "mons" | "month" | "months" => Self::Month,
            "y" | "yr" | "yrs" | "year" | "years" => Self::Year,
            "dec" | "decs" | "decade" | "decades" => Self::Decade,
            "c" | "cent" | "century" | "centuries" => Self::Century,
            "mil" | "mils" | "millennia" | "millennium" => Self::Millennium,
            "ago" => Self::Ago,
            _ => Self::Invalid,
        }
    }
}
