//! Dates and times from text: `to_date` and `to_timestamp`.

use pyralog_types::{CivilTime, SqlError, SqlState, Timestamp};

use super::format_datetime::{
    DAYS, Element, FIELDS, Field, MONTHS, ROMAN_MONTHS, Template, parse_template,
};

/// Date and time that a template has read so far.
#[derive(Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
struct Parsed {
    pub(super) century: Option<i64>,
    pub(super) year: Option<i64>,
    pub(super) year_digits: usize,
    pub(super) is_iso: bool,
    pub(super) is_bc: bool,
    pub(super) month: Option<i64>,
    pub(super) day: Option<i64>,
    pub(super) day_of_year: Option<i64>,
    pub(super) week: Option<i64>,
    pub(super) week_of_month: Option<i64>,
    pub(super) day_of_week: Option<i64>,
    pub(super) julian: Option<i64>,
    pub(super) hour: i64,
    pub(super) has_half_of_day: bool,
    pub(super) is_afternoon: bool,
    is_hour12: bool,
    pub(super) minute: i64,
    pub(super) second: i64,
    pub(super) second_of_day: Option<i64>,
    pub(super) micros: i64,
    pub(super) zone_hour: Option<i64>,
    pub(super) zone_minute: i64,
}

/// Input while a template reads it.
struct Reader<'text> {
    pub(super) text: &'text str,
    pub(super) rest: &'text str,
}

pub(super) fn invalid(message: String) -> SqlError {
    SqlError::new(SqlState::DATETIME_FORMAT, message)
}

impl Reader<'_> {
    fn out_of_range(&self) -> SqlError {
        let message = format!("date/time field value out of range: \"{}\"", self.text);
        SqlError::new(SqlState::DATETIME_OVERFLOW, message)
    }

    /// Reads a number: `digits` characters, or all digits if no digit field follows.
    fn number(
        &mut self,
        digits: usize,
        name: &str,
        is_open: bool,
    ) -> Result<(i64, usize), SqlError> {
        let sign = usize::from(is_open && self.rest.starts_with(['+', '-']));
        let is_digit = |next: char| next.is_ascii_digit();
        let count = self.rest[sign..].find(|next| !is_digit(next));
        let mut count = count.unwrap_or(self.rest.len() - sign);
        if !is_open {
            if self.rest.chars().count() < digits {
                let message = format!("source string too short for \"{name}\" formatting field");
                return Err(invalid(message));
            }
            count = count.min(digits);
        }
        let number = self.rest[..sign + count].parse();
        let number = number.map_err(|_| {
            let value: String = self.rest.chars().take(digits.max(1)).collect();
            let value = value.trim_end();
            invalid(format!("invalid value \"{value}\" for \"{name}\""))
                .with_detail("Value must be an integer.")
        })?;
        self.rest = &self.rest[sign + count..];
        Ok((number, count))
    }

    /// Reads one of several words in any case.
    fn word(&mut self, words: &[&str], name: &str) -> Result<usize, SqlError> {
        let found = words.iter().position(|word| {
            let start = self.rest.get(..word.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(word))
        });
        let found = found.ok_or_else(|| {
            let value = self
                .rest
                .split([' ', ',', '-', '/'])
                .next()
                .unwrap_or_default();
            let message = format!("invalid value \"{value}\" for \"{name}\"");
            invalid(message).with_detail(
                "The given value did not match any of the allowed values for this field.",
            )
        })?;
        self.rest = &self.rest[words[found].len()..];
        Ok(found)
    }
}

fn is_separator(next: char) -> bool {
    next.is_ascii_punctuation() || next.is_ascii_whitespace()
}

/// Reads a date and time as a template describes it. Returns a local time, and the offset of the
/// zone if the input has one.
pub(super) fn parse_moment(
    text: &str,
    template: &str,
) -> Result<(Timestamp, Option<i32>), SqlError> {
    let Template { elements, is_exact } = parse_template(template);
    let mut reader = Reader { text, rest: text };
    let mut parsed = Parsed::default();
    let mut skipped = 0_i64;
    for (index, element) in elements.iter().enumerate() {
        if !is_exact {
            let trimmed = reader
                .rest
                .trim_start_matches(|next: char| next.is_ascii_whitespace());
            let is_field = matches!(element, Element::Field { .. });
            if is_field || index == 0 {
                skipped += i64::try_from(reader.rest.len() - trimmed.len()).unwrap_or(0);
                reader.rest = trimmed;
            }
        }
        let (field, is_short) = match element {
            Element::Field {
                field, is_short, ..
            } => (*field, *is_short),
            Element::Literal(literal, is_quoted) => {
                let mut characters = reader.rest.chars();
                let next = characters.next();
                if !is_quoted && is_separator(*literal) && !is_exact {
                    skipped -= 1;
                    if next.is_some_and(is_separator) {
                        reader.rest = characters.as_str();
                        skipped += 1;
                    }
                } else if skipped > 0 && !is_exact {
                    skipped -= 1;
                } else {
                    reader.rest = characters.as_str();
                }
                continue;
            }
        };
        if reader.rest.is_empty() {
            break;
        }
        let next_is_digits = matches!(
            elements.get(index + 1),
            Some(Element::Field { field, .. }) if !matches!(
                field,
                Field::Era(_)
                    | Field::HalfOfDay(_)
                    | Field::DayName
                    | Field::DayAbbreviation
                    | Field::MonthName
                    | Field::MonthAbbreviation
                    | Field::RomanMonth
                    | Field::Zone
                    | Field::Offset
            )
        );
        read_field(&mut reader, &mut parsed, field, is_short || !next_is_digits)?;
        skipped = 0;
    }
    finish(&reader, &parsed)
}

fn read_field(
    reader: &mut Reader<'_>,
    parsed: &mut Parsed,
    field: Field,
    is_open: bool,
) -> Result<(), SqlError> {
    let name = FIELDS.iter().find(|(_, known)| *known == field);
    let name = name.map_or("", |(name, _)| name);
    let mut number = |digits: usize| {
        reader
            .number(digits, name, is_open)
            .map(|(number, _)| number)
    };
    match field {
        Field::Era(_) => {
            let found = reader.word(&["A.D.", "AD", "B.C.", "BC"], name)?;
            parsed.is_bc = found >= 2;
        }
        Field::HalfOfDay(_) => {
            let found = reader.word(&["A.M.", "AM", "P.M.", "PM"], name)?;
            parsed.has_half_of_day = true;
            parsed.is_hour12 = true;
            parsed.is_afternoon = found >= 2;
        }
        Field::Century => parsed.century = Some(number(2)?),
        Field::DayName => {
            reader.word(&DAYS, name)?;
        }
        Field::DayAbbreviation => {
            reader.word(&DAYS.map(|day| &day[..3]), name)?;
        }
        Field::DayOfYear | Field::IsoDayOfYear => {
            parsed.is_iso |= field == Field::IsoDayOfYear;
            parsed.day_of_year = Some(number(3)?);
        }
        Field::Day => parsed.day = Some(number(2)?),
        Field::DayOfWeek => parsed.day_of_week = Some((number(1)? + 5) % 7 + 1),
        Field::IsoDayOfWeek => parsed.day_of_week = Some(number(1)?),
        Field::Fraction(digits) => {
            let width = usize::try_from(digits).unwrap_or(6);
            let (fraction, count) = reader.number(width, name, is_open)?;
            let missing = u32::try_from(6_usize.saturating_sub(count)).unwrap_or(0);
            parsed.micros = fraction.saturating_mul(10_i64.pow(missing));
        }
        Field::Hour12 => {
            parsed.hour = number(2)?;
            parsed.is_hour12 = true;
        }
        Field::Hour24 => parsed.hour = number(2)?,
        Field::IsoWeek => {
            parsed.is_iso = true;
            parsed.week = Some(number(2)?);
        }
        Field::IsoYear(digits) | Field::Year(digits) => {
            parsed.is_iso |= matches!(field, Field::IsoYear(_));
            let (year, count) = reader.number(digits, name, is_open)?;
            parsed.year_digits = digits;
            parsed.year = Some(if count < 4 && digits < 4 {
                complete_year(year)
            } else {
                year
            });
        }
        Field::Julian => parsed.julian = Some(number(8)?),
        Field::Minute => parsed.minute = number(2)?,
        Field::Month => parsed.month = Some(number(2)?),
        Field::MonthName => {
            let found = reader.word(&MONTHS, name)?;
            parsed.month = i64::try_from(found + 1).ok();
        }
        Field::MonthAbbreviation => {
            let found = reader.word(&MONTHS.map(|month| &month[..3]), name)?;
            parsed.month = i64::try_from(found + 1).ok();
        }
        // PostgreSQL ignores it.
        Field::Quarter => drop(number(1)?),
        Field::RomanMonth => {
            // Numerals that begin like others come first.
            let order = [7, 6, 2, 11, 1, 3, 5, 10, 8, 9, 4, 0];
            let longest_first = order.map(|index: usize| ROMAN_MONTHS[index]);
            let found = reader.word(&longest_first, name)?;
            parsed.month = i64::try_from(order[found] + 1).ok();
        }
        Field::Second => parsed.second = number(2)?,
        Field::SecondOfDay => parsed.second_of_day = Some(number(5)?),
        Field::Zone | Field::Offset => {
            let message = format!("formatting field \"{name}\" is only supported in to_char");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        Field::ZoneHour => {
            let is_negative = reader.rest.starts_with('-');
            reader.rest = reader.rest.trim_start_matches(['+', '-']);
            let (hours, _) = reader.number(2, name, is_open)?;
            parsed.zone_hour = Some(if is_negative { -hours } else { hours });
        }
        Field::ZoneMinute => parsed.zone_minute = number(2)?,
        Field::Week => parsed.week = Some(number(2)?),
        Field::WeekOfMonth => parsed.week_of_month = Some(number(1)?),
        Field::YearWithComma => {
            let (thousands, _) = reader.number(4, name, true)?;
            reader.rest = reader.rest.strip_prefix(',').unwrap_or(reader.rest);
            let (rest, _) = reader.number(3, name, false)?;
            parsed.year = Some(thousands * 1_000 + rest);
            parsed.year_digits = 4;
        }
    }
    Ok(())
}

/// Returns the year close to 2020 that ends with the given digits.
fn complete_year(year: i64) -> i64 {
    match year {
        0..70 | 100..520 => year + 2_000,
        70..100 => year + 1_900,
        520..1_000 => year + 1_000,
        _ => year,
    }
}

fn finish(reader: &Reader<'_>, parsed: &Parsed) -> Result<(Timestamp, Option<i32>), SqlError> {
    let range = || reader.out_of_range();
    let (mut hour, mut minute, mut second) = (parsed.hour, parsed.minute, parsed.second);
    if let Some(seconds) = parsed.second_of_day {
        (hour, minute, second) = (seconds / 3_600, seconds / 60 % 60, seconds % 60);
    }
    if parsed.is_hour12 {
        if !(1..=12).contains(&hour) && (hour != 0 || !parsed.has_half_of_day) {
            let message = format!("hour \"{hour}\" is invalid for the 12-hour clock");
            let hint = "Use the 24-hour clock, or give an hour between 1 and 12.";
            return Err(invalid(message).with_hint(hint));
        }
        if parsed.is_afternoon && hour < 12 {
            hour += 12;
        } else if !parsed.is_afternoon && hour == 12 && parsed.has_half_of_day {
            hour = 0;
        }
    }
    let year = match (parsed.year, parsed.century) {
        (Some(year), Some(century)) if parsed.year_digits <= 2 => {
            // The year of the century ends with the digits.
            let year = year % 100;
            if year == 0 {
                century * 100
            } else {
                (century - 1) * 100 + year
            }
        }
        (Some(year), _) => year,
        (None, Some(century)) => (century - 1) * 100 + 1,
        (None, None) => 0,
    };
    let year = if parsed.is_bc && year > 0 {
        1 - year
    } else {
        year
    };
    let time = (hour, minute, second, parsed.micros);
    let timestamp = if let Some(julian) = parsed.julian {
        CivilTime::from_julian_day(julian, time)
    } else if let Some(week) = parsed.week {
        let day = parsed.day_of_week.unwrap_or(1);
        CivilTime::from_week(year, week, day, parsed.is_iso, time)
    } else if let Some(day) = parsed.day_of_year {
        CivilTime::from_day_of_year(year, day, parsed.is_iso, time)
    } else {
        let day = match (parsed.day, parsed.week_of_month) {
            (None, Some(week)) => (week - 1) * 7 + 1,
            (day, _) => day.unwrap_or(1),
        };
        CivilTime::from_date(year, parsed.month.unwrap_or(1), day, time)
    };
    let zone = match parsed.zone_hour {
        None => None,
        Some(hours) => {
            let minutes = if hours < 0 {
                -parsed.zone_minute
            } else {
                parsed.zone_minute
            };
            Some(i32::try_from(hours * 3_600 + minutes * 60).map_err(|_| range())?)
        }
    };
    Ok((timestamp.ok_or_else(range)?, zone))
}
