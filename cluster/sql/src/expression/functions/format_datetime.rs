//! `to_char`, `to_date` and `to_timestamp`: dates and times in the form of a template.

use pyralog_types::{CivilTime, Interval, TimeZone, Timestamp, offset_text};

use super::format_number::ordinal_suffix;

pub(super) const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];

pub(super) const DAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];

pub(super) const ROMAN_MONTHS: [&str; 12] = [
    "I", "II", "III", "IV", "V", "VI", "VII", "VIII", "IX", "X", "XI", "XII",
];

/// Field of a template.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Era(bool),
    HalfOfDay(bool),
    Century,
    DayName,
    DayAbbreviation,
    DayOfYear,
    IsoDayOfYear,
    Day,
    DayOfWeek,
    IsoDayOfWeek,
    /// Fraction of a second with a number of digits.
    Fraction(u32),
    Hour12,
    Hour24,
    IsoWeek,
    IsoYear(usize),
    Julian,
    Minute,
    Month,
    MonthName,
    MonthAbbreviation,
    Quarter,
    RomanMonth,
    Second,
    SecondOfDay,
    Zone,
    ZoneHour,
    ZoneMinute,
    Offset,
    Week,
    WeekOfMonth,
    YearWithComma,
    Year(usize),
}

/// Names of the fields; those that begin like others come first.
pub(super) const FIELDS: &[(&str, Field)] = &[
    ("A.D.", Field::Era(true)),
    ("A.M.", Field::HalfOfDay(true)),
    ("AD", Field::Era(false)),
    ("AM", Field::HalfOfDay(false)),
    ("B.C.", Field::Era(true)),
    ("BC", Field::Era(false)),
    ("CC", Field::Century),
    ("DAY", Field::DayName),
    ("DDD", Field::DayOfYear),
    ("DD", Field::Day),
    ("DY", Field::DayAbbreviation),
    ("D", Field::DayOfWeek),
    ("FF1", Field::Fraction(1)),
    ("FF2", Field::Fraction(2)),
    ("FF3", Field::Fraction(3)),
    ("FF4", Field::Fraction(4)),
    ("FF5", Field::Fraction(5)),
    ("FF6", Field::Fraction(6)),
    ("HH24", Field::Hour24),
    ("HH12", Field::Hour12),
    ("HH", Field::Hour12),
    ("IDDD", Field::IsoDayOfYear),
    ("ID", Field::IsoDayOfWeek),
    ("IW", Field::IsoWeek),
    ("IYYY", Field::IsoYear(4)),
    ("IYY", Field::IsoYear(3)),
    ("IY", Field::IsoYear(2)),
    ("I", Field::IsoYear(1)),
    ("J", Field::Julian),
    ("MI", Field::Minute),
    ("MM", Field::Month),
    ("MONTH", Field::MonthName),
    ("MON", Field::MonthAbbreviation),
    ("MS", Field::Fraction(3)),
    ("OF", Field::Offset),
    ("P.M.", Field::HalfOfDay(true)),
    ("PM", Field::HalfOfDay(false)),
    ("Q", Field::Quarter),
    ("RM", Field::RomanMonth),
    ("SSSSS", Field::SecondOfDay),
    ("SSSS", Field::SecondOfDay),
    ("SS", Field::Second),
    ("TZH", Field::ZoneHour),
    ("TZM", Field::ZoneMinute),
    ("TZ", Field::Zone),
    ("US", Field::Fraction(6)),
    ("WW", Field::Week),
    ("W", Field::WeekOfMonth),
    ("Y,YYY", Field::YearWithComma),
    ("YYYY", Field::Year(4)),
    ("YYY", Field::Year(3)),
    ("YY", Field::Year(2)),
    ("Y", Field::Year(1)),
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Case {
    Upper,
    Capital,
    Lower,
}

impl Case {
    pub(super) fn apply(self, word: &str) -> String {
        match self {
            Self::Upper => word.to_uppercase(),
            Self::Capital => word.to_owned(),
            Self::Lower => word.to_lowercase(),
        }
    }
}

/// Part of a template.
#[derive(Clone, Copy, Debug)]
pub(super) enum Element {
    Field {
        field: Field,
        /// Set for `FM`: without blanks and zeros in front.
        is_short: bool,
        /// Set for `TH`; whether in lower case.
        ordinal: Option<bool>,
        case: Case,
    },
    /// Character, and whether it was in quotes.
    Literal(char, bool),
}

/// Template, and whether it has `FX`.
pub(super) struct Template {
    pub(super) elements: Vec<Element>,
    pub(super) is_exact: bool,
}

pub(super) fn parse_template(text: &str) -> Template {
    let mut elements = Vec::new();
    let mut is_exact = false;
    let mut rest = text;
    while let Some(next) = rest.chars().next() {
        let starts = |name: &str| {
            let start = rest.get(..name.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(name))
        };
        if next == '"' {
            let mut characters = rest[1..].chars();
            loop {
                match characters.next() {
                    None | Some('"') => break,
                    Some('\\') => {
                        elements.extend(characters.next().map(|next| Element::Literal(next, true)));
                    }
                    Some(next) => elements.push(Element::Literal(next, true)),
                }
            }
            rest = characters.as_str();
            continue;
        }
        if rest.starts_with("\\\"") {
            elements.push(Element::Literal('"', true));
            rest = &rest[2..];
            continue;
        }
        if starts("FX") {
            is_exact = true;
            rest = &rest[2..];
            continue;
        }
        let is_short = starts("FM");
        if is_short || starts("TM") {
            rest = &rest[2..];
        }
        let found = FIELDS.iter().find(|(name, _)| {
            let start = rest.get(..name.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(name))
        });
        let Some((name, field)) = found else {
            if let Some(next) = rest.chars().next() {
                elements.push(Element::Literal(next, false));
                rest = &rest[next.len_utf8()..];
            }
            continue;
        };
        let mut letters = rest.chars();
        let case = match (letters.next(), letters.find(char::is_ascii_alphabetic)) {
            (Some(first), _) if first.is_ascii_lowercase() => Case::Lower,
            (_, Some(second)) if second.is_ascii_lowercase() => Case::Capital,
            _ => Case::Upper,
        };
        rest = &rest[name.len()..];
        let ordinal = match rest.get(..2) {
            Some("TH") => Some(false),
            Some("th") => Some(true),
            _ => None,
        };
        rest = &rest[if ordinal.is_some() { 2 } else { 0 }..];
        elements.push(Element::Field {
            field: *field,
            is_short,
            ordinal,
            case,
        });
    }
    Template { elements, is_exact }
}

/// Date and time to format.
pub(super) struct Moment {
    pub(super) time: CivilTime,
    /// Set for an interval, which has no day of the week and may have any number of hours.
    pub(super) is_interval: bool,
    /// Abbreviation of the zone and seconds east of UTC.
    pub(super) zone: (String, i32),
}

impl Moment {
    pub(super) fn of_interval(interval: Interval) -> Self {
        Self {
            time: CivilTime::of_interval(interval),
            is_interval: true,
            zone: (String::new(), 0),
        }
    }

    pub(super) fn of_timestamp(timestamp: Timestamp, zone: (String, i32)) -> Self {
        Self {
            time: CivilTime::of(timestamp),
            is_interval: false,
            zone,
        }
    }

    pub(super) fn year(&self, year: i64) -> i64 {
        if self.is_interval || year > 0 {
            year
        } else {
            1 - year
        }
    }

    /// Returns the number of a field and its width.
    pub(super) fn number(&self, field: Field) -> Option<(i64, usize)> {
        let time = &self.time;
        let hour12 = match time.hour % 12 {
            0 => 12,
            hour => hour,
        };
        let last_digits = |year: i64, digits: usize| {
            let modulus = [1, 10, 100, 1_000][digits.min(3)];
            if digits == 4 { year } else { year % modulus }
        };
        Some(match field {
            Field::Century => {
                let year = time.year;
                let century = if self.is_interval {
                    year / 100
                } else if year > 0 {
                    (year - 1) / 100 + 1
                } else {
                    year / 100 - 1
                };
                (century, 2)
            }
            Field::DayOfYear => (time.day_of_year(self.is_interval), 3),
            Field::IsoDayOfYear => (time.iso_day_of_year(), 3),
            Field::Day => (time.day, 2),
            Field::DayOfWeek => (time.day_of_week() + 1, 1),
            Field::IsoDayOfWeek => ((time.day_of_week() + 6) % 7 + 1, 1),
            Field::Hour12 => (hour12, 2),
            Field::Hour24 => (time.hour, 2),
            Field::IsoWeek => (time.iso_week().1, 2),
            Field::IsoYear(digits) => (last_digits(self.year(time.iso_week().0), digits), digits),
            Field::Julian => (time.julian_day(), 1),
            Field::Minute => (time.minute, 2),
            Field::Month => (time.month, 2),
            Field::Quarter => ((time.month - 1) / 3 + 1, 1),
            Field::Second => (time.second, 2),
            Field::SecondOfDay => (time.hour * 3_600 + time.minute * 60 + time.second, 1),
            Field::Week => ((time.day_of_year(self.is_interval) - 1) / 7 + 1, 2),
            Field::WeekOfMonth => ((time.day - 1) / 7 + 1, 1),
            Field::Year(digits) => (last_digits(self.year(time.year), digits), digits),
            _ => return None,
        })
    }

    /// Returns the text of a field that is no plain number.
    pub(super) fn word(&self, field: Field, case: Case, is_short: bool) -> String {
        let time = &self.time;
        let padded = |word: &str, width: usize| {
            let word = case.apply(word);
            if is_short {
                word
            } else {
                format!("{word:width$}")
            }
        };
        let name = |names: &[&'static str], index: i64| {
            let index = usize::try_from(index).ok();
            index
                .and_then(|index| names.get(index))
                .copied()
                .unwrap_or("")
        };
        let offset = self.zone.1;
        match field {
            Field::Era(has_points) => match (time.year > 0, has_points) {
                (true, false) => case.apply("AD"),
                (true, true) => case.apply("A.D."),
                (false, false) => case.apply("BC"),
                (false, true) => case.apply("B.C."),
            },
            Field::HalfOfDay(has_points) => match (time.hour.rem_euclid(24) < 12, has_points) {
                (true, false) => case.apply("AM"),
                (true, true) => case.apply("A.M."),
                (false, false) => case.apply("PM"),
                (false, true) => case.apply("P.M."),
            },
            Field::DayName => padded(name(&DAYS, time.day_of_week()), 9),
            Field::DayAbbreviation => case.apply(&name(&DAYS, time.day_of_week())[..3]),
            Field::MonthName => padded(name(&MONTHS, time.month - 1), 9),
            Field::MonthAbbreviation => {
                let month = name(&MONTHS, time.month - 1);
                case.apply(month.get(..3).unwrap_or_default())
            }
            Field::RomanMonth => padded(name(&ROMAN_MONTHS, time.month - 1), 4),
            Field::Zone => case.apply(&self.zone.0),
            Field::Offset => offset_text(offset),
            Field::ZoneHour => {
                let sign = if offset < 0 { '-' } else { '+' };
                format!("{sign}{:02}", offset.abs() / 3_600)
            }
            Field::ZoneMinute => format!("{:02}", offset.abs() / 60 % 60),
            Field::YearWithComma => {
                let year = self.year(time.year);
                format!("{},{:03}", year / 1_000, year % 1_000)
            }
            _ => String::new(),
        }
    }
}

/// Writes a date and time into a template.
pub(super) fn format_moment(moment: &Moment, template: &str) -> String {
    let mut formatted = String::new();
    for element in parse_template(template).elements {
        let (field, is_short, ordinal, case) = match element {
            Element::Literal(literal, _) => {
                formatted.push(literal);
                continue;
            }
            Element::Field {
                field,
                is_short,
                ordinal,
                case,
            } => (field, is_short, ordinal, case),
        };
        let text = if let Field::Fraction(digits) = field {
            let fraction = moment.time.micros / 10_i64.pow(6 - digits);
            let width = usize::try_from(digits).unwrap_or(6);
            format!("{fraction:0width$}")
        } else {
            match moment.number(field) {
                Some((number, _)) if is_short => number.to_string(),
                // A sign takes a place of its own.
                Some((number, width)) if number < 0 => {
                    format!("{number:0width$}", width = width + 1)
                }
                Some((number, width)) => format!("{number:0width$}"),
                None => moment.word(field, case, is_short),
            }
        };
        let is_number = text.ends_with(|last: char| last.is_ascii_digit());
        formatted.push_str(&text);
        if let Some(is_lower) = ordinal.filter(|_| is_number) {
            formatted.push_str(&ordinal_suffix(&text, is_lower));
        }
    }
    formatted
}

/// Returns the abbreviation and offset of a zone at a time.
pub(super) fn zone_at(zone: &TimeZone, time: Timestamp) -> (String, i32) {
    (zone.abbreviation(time), zone.offset_seconds(time))
}
