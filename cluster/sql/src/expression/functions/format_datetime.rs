//! `to_char`, `to_date` and `to_timestamp`: dates and times in the form of a template.

use pyralog_types::{CivilTime, Interval, SqlError, SqlState, TimeZone, Timestamp};

use super::format_number::ordinal_suffix;
use super::template::{check_length, strip_keyword, strip_literal};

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
    Fraction(u8),
    /// `FX`: the input after it has no additional blanks.
    Exact,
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
const FIELDS: &[(&str, Field)] = &[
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
    ("FX", Field::Exact),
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
    Keyword(Keyword),
    /// Character, and whether it was in quotes.
    Literal(char, bool),
}

/// Field with its modifiers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Keyword {
    pub(super) field: Field,
    pub(super) name: &'static str,
    /// Set for `FM`: without blanks and zeros in front.
    pub(super) is_short: bool,
    /// Set for `TH`; whether in lower case.
    pub(super) ordinal: Option<bool>,
    case: Case,
}

pub(super) fn parse_template(text: &str) -> Result<Vec<Element>, SqlError> {
    check_length(text)?;
    let mut elements = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let (short, translated) = (strip_keyword(rest, "FM"), strip_keyword(rest, "TM"));
        rest = short.or(translated).unwrap_or(rest);
        let is_capital = ["Day", "Dy", "Mon"]
            .iter()
            .any(|name| rest.starts_with(name));
        let found = FIELDS.iter().find(|(name, _)| {
            strip_keyword(rest, name).is_some()
                || is_capital
                    && rest[..1] == name[..1]
                    && rest[1..].starts_with(&name[1..].to_ascii_lowercase())
        });
        let Some(&(name, field)) = found else {
            let is_quoted = rest.starts_with('"');
            rest = strip_literal(rest, |next| {
                elements.push(Element::Literal(next, is_quoted));
            });
            continue;
        };
        let case = if is_capital {
            Case::Capital
        } else if rest.starts_with(name) {
            Case::Upper
        } else {
            Case::Lower
        };
        rest = &rest[name.len()..];
        let ordinal = strip_keyword(rest, "TH").map(|_| rest.starts_with('t'));
        if ordinal.is_some() || rest.starts_with("SP") {
            rest = &rest[2..];
        }
        // Translated names have no padding.
        let is_short = short.is_some()
            || translated.is_some() && matches!(field, Field::DayName | Field::MonthName);
        elements.push(Element::Keyword(Keyword {
            field,
            name,
            is_short,
            ordinal,
            case,
        }));
    }
    Ok(elements)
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
            let number = if digits == 4 { year } else { year % modulus };
            (number, digits + usize::from(year < 0 && digits > 1))
        };
        // The sign takes a place of its own.
        let signed = |number: i64| (number, 2 + usize::from(number < 0));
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
                signed(century)
            }
            Field::DayOfYear => (time.day_of_year(self.is_interval), 3),
            Field::IsoDayOfYear => (time.iso_day_of_year(), 3),
            Field::Day => (time.day, 2),
            Field::DayOfWeek => (time.day_of_week() + 1, 1),
            Field::IsoDayOfWeek => ((time.day_of_week() + 6) % 7 + 1, 1),
            Field::Hour12 => (hour12, signed(time.hour).1),
            Field::Hour24 => signed(time.hour),
            Field::IsoWeek => (time.iso_week().1, 2),
            Field::IsoYear(digits) => last_digits(self.year(time.iso_week().0), digits),
            Field::Julian => (time.julian_day(), 1),
            Field::Minute => signed(time.minute),
            Field::Month => signed(time.month),
            Field::Quarter if time.month != 0 => ((time.month - 1) / 3 + 1, 1),
            Field::Second => signed(time.second),
            Field::SecondOfDay => (time.hour * 3_600 + time.minute * 60 + time.second, 1),
            Field::Week => ((time.day_of_year(self.is_interval) - 1) / 7 + 1, 2),
            Field::WeekOfMonth => ((time.day - 1) / 7 + 1, 1),
            Field::Year(digits) => last_digits(self.year(time.year), digits),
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
        let sign = if offset < 0 { '-' } else { '+' };
        let (hours, minutes) = (offset.abs() / 3_600, offset.abs() / 60 % 60);
        let width = if is_short { 1 } else { 2 };
        match field {
            Field::Era(has_points) => match (time.year > 0, has_points) {
                (true, false) => case.apply("AD"),
                (true, true) => case.apply("A.D."),
                (false, false) => case.apply("BC"),
                (false, true) => case.apply("B.C."),
            },
            Field::HalfOfDay(has_points) => match (time.hour % 24 < 12, has_points) {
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
            Field::RomanMonth if time.month != 0 || time.year != 0 => {
                // Negative intervals count back from December.
                let is_negative = time.month < 0 || time.month == 0 && time.year < 0;
                padded(
                    name(
                        &ROMAN_MONTHS,
                        (time.month - i64::from(!is_negative)).rem_euclid(12),
                    ),
                    4,
                )
            }
            Field::Fraction(digits) => {
                let fraction = time.micros / 10_i64.pow(6 - u32::from(digits));
                format!("{fraction:0width$}", width = usize::from(digits))
            }
            Field::Zone => case.apply(&self.zone.0),
            Field::Offset if offset % 3_600 != 0 => format!("{sign}{hours:0width$}:{minutes:02}"),
            Field::Offset => format!("{sign}{hours:0width$}"),
            Field::ZoneHour => format!("{sign}{hours:02}"),
            Field::ZoneMinute => format!("{minutes:02}"),
            Field::YearWithComma => {
                let year = self.year(time.year);
                format!("{},{:03}", year / 1_000, year % 1_000)
            }
            _ => String::new(),
        }
    }
}

/// Writes a date and time into a template.
pub(super) fn format_moment(moment: &Moment, template: &str) -> Result<String, SqlError> {
    let mut formatted = String::new();
    for element in parse_template(template)? {
        let keyword = match element {
            Element::Literal(literal, _) => {
                formatted.push(literal);
                continue;
            }
            Element::Keyword(keyword) => keyword,
        };
        let field = keyword.field;
        let is_zone = matches!(
            field,
            Field::Zone | Field::ZoneHour | Field::ZoneMinute | Field::Offset
        );
        if moment.is_interval {
            check_interval_field(keyword, is_zone)?;
        }
        let text = match moment.number(field) {
            Some((number, _)) if keyword.is_short => number.to_string(),
            Some((number, width)) => format!("{number:0width$}"),
            None => moment.word(field, keyword.case, keyword.is_short),
        };
        let is_number = !is_zone && text.ends_with(|last: char| last.is_ascii_digit());
        formatted.push_str(&text);
        if let Some(is_lower) = keyword.ordinal.filter(|_| is_number) {
            formatted.push_str(&ordinal_suffix(&text, is_lower));
        }
    }
    Ok(formatted)
}

/// Refuses the fields that need a day of the calendar.
fn check_interval_field(keyword: Keyword, is_zone: bool) -> Result<(), SqlError> {
    match keyword.field {
        Field::IsoDayOfYear | Field::IsoWeek | Field::IsoYear(_) | Field::Julian => {
            let feature = format!("formatting field \"{}\" for an interval", keyword.name);
            return Err(SqlError::unsupported(feature));
        }
        Field::Era(_)
        | Field::DayName
        | Field::DayAbbreviation
        | Field::DayOfWeek
        | Field::IsoDayOfWeek
        | Field::MonthName
        | Field::MonthAbbreviation => {}
        _ if is_zone => {}
        _ => return Ok(()),
    }
    let message = "invalid format specification for an interval value";
    Err(SqlError::new(SqlState::DATETIME_FORMAT, message))
}

/// Returns the abbreviation and offset of a zone at a time.
pub(super) fn zone_at(zone: &TimeZone, time: Timestamp) -> (String, i32) {
    (zone.abbreviation(time), zone.offset_seconds(time))
}
