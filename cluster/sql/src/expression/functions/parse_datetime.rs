//! Dates and times from text: `to_date` and `to_timestamp`.

use pyralog_types::{
    CivilTime, Date, Excerpt, InputError, SecondsPrecision, SqlError, SqlState, is_space,
};

use super::format_datetime::{DAYS, Element, Field, Keyword, MONTHS, ROMAN_MONTHS, parse_template};

/// Local date and time that a text contains.
pub(super) struct ParsedMoment {
    pub(super) date: Date,
    /// Time since midnight.
    pub(super) micros: i64,
    /// Seconds east of UTC.
    pub(super) offset: Option<i32>,
    pub(super) precision: Option<SecondsPrecision>,
}

/// Values of the fields so far. As in PostgreSQL, a field with the value 0 counts as missing.
#[derive(Default)]
struct Fields {
    /// Whether the date has the weeks of ISO 8601.
    is_iso: Option<bool>,
    /// 1 for BC.
    era: i64,
    century: i64,
    year: i64,
    year_digits: usize,
    month: i64,
    day: i64,
    day_of_year: i64,
    week: i64,
    week_of_month: i64,
    /// 1 for Sunday.
    day_of_week: i64,
    julian: i64,
    is_hour12: bool,
    /// 1 for PM.
    half_of_day: i64,
    hour: i64,
    minute: i64,
    second: i64,
    second_of_day: i64,
    millis: i64,
    micros: i64,
    precision: Option<SecondsPrecision>,
    zone_sign: i64,
    zone_hour: i64,
    zone_minute: i64,
}

/// Reads a date and time as a template describes it.
pub(super) fn parse_moment(text: &str, template: &str) -> Result<ParsedMoment, SqlError> {
    let elements = parse_template(template)?;
    let mut reader = Reader {
        text,
        rest: text,
        surplus: 0,
        name: "",
        is_open: false,
    };
    let mut fields = Fields::default();
    let mut is_exact = false;
    for (index, element) in elements.iter().enumerate() {
        if reader.rest.is_empty() {
            break;
        }
        is_exact |= matches!(element, Element::Keyword(keyword) if keyword.field == Field::Exact);
        if !is_exact && (index == 0 || matches!(element, Element::Keyword(_))) {
            reader.skip_blanks();
        }
        match *element {
            Element::Literal(literal, false) if !is_exact && is_separator(literal) => {
                if reader.rest.starts_with(is_separator) {
                    reader.skip_character();
                } else {
                    reader.surplus -= 1;
                }
            }
            Element::Literal(..) if !is_exact && reader.surplus > 0 => reader.surplus -= 1,
            Element::Literal(..) => reader.skip_character(),
            Element::Keyword(keyword) => {
                reader.name = keyword.name;
                reader.is_open = keyword.is_short
                    || keyword.ordinal.is_some()
                    || !elements.get(index + 1).is_some_and(begins_with_digit);
                fields.check_calendar(keyword.field)?;
                fields.read(&mut reader, keyword)?;
                if keyword.ordinal.is_some()
                    && begins_with_digit(element)
                    && keyword.field != Field::ZoneMinute
                {
                    reader.skip_character();
                    reader.skip_character();
                }
                if !is_exact {
                    reader.surplus = 0;
                    reader.skip_blanks();
                }
            }
        }
    }
    fields.finish(text)
}

fn is_separator(next: char) -> bool {
    next.is_ascii_punctuation() || is_space(next)
}

fn begins_with_digit(element: &Element) -> bool {
    match element {
        Element::Literal(literal, _) => literal.is_ascii_digit(),
        Element::Keyword(keyword) => !matches!(
            keyword.field,
            Field::Era(_)
                | Field::HalfOfDay(_)
                | Field::DayName
                | Field::DayAbbreviation
                | Field::Exact
                | Field::MonthName
                | Field::MonthAbbreviation
                | Field::RomanMonth
                | Field::Zone
                | Field::ZoneHour
                | Field::Offset
        ),
    }
}

fn invalid(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::DATETIME_FORMAT, message.into())
}

/// Input while a template reads it.
struct Reader<'text> {
    text: &'text str,
    rest: &'text str,
    /// Characters skipped since the last field, beyond those of the template.
    surplus: isize,
    /// Name of the current field.
    name: &'static str,
    /// Set if the current field may have any number of digits.
    is_open: bool,
}

impl Reader<'_> {
    fn skip_character(&mut self) {
        self.rest = &self.rest[self.rest.ceil_char_boundary(1)..];
    }

    fn skip_blanks(&mut self) {
        let rest = self.rest.trim_start_matches(is_space);
        self.surplus += (self.rest.len() - rest.len()).cast_signed();
        self.rest = rest;
    }

    fn invalid_value(&self, value: &str) -> SqlError {
        invalid(format!(
            "invalid value \"{}\" for \"{}\"",
            Excerpt::new(value),
            self.name
        ))
    }

    /// Reads a number of `width` characters, or of any length if the field is open.
    fn number(&mut self, width: usize) -> Result<i64, SqlError> {
        let (name, rest) = (self.name, self.rest.trim_start_matches(is_space));
        if !self.is_open && rest.len() < width {
            return Err(invalid(format!(
                "source string too short for \"{name}\" formatting field"
            )));
        }
        let fixed = &rest[..rest.ceil_char_boundary(width)];
        let field = if self.is_open { rest } else { fixed };
        let sign = usize::from(field.starts_with(['+', '-']));
        let length = sign
            + field
                .bytes()
                .skip(sign)
                .take_while(u8::is_ascii_digit)
                .count();
        if length == sign || !self.is_open && length < width {
            return Err(self
                .invalid_value(fixed)
                .with_detail("Value must be an integer."));
        }
        let number: i32 = field[..length].parse().map_err(|_| {
            let message = format!("value for \"{name}\" in source string is out of range");
            SqlError::new(SqlState::DATETIME_OVERFLOW, message)
        })?;
        self.rest = &rest[length..];
        Ok(number.into())
    }

    /// Reads the longest of several words, in any case. Returns its index.
    fn word(&mut self, words: &[&str]) -> Result<i64, SqlError> {
        let found = (0..).zip(words).filter(|(_, word)| {
            let start = self.rest.get(..word.len());
            start.is_some_and(|start| start.eq_ignore_ascii_case(word))
        });
        let (index, word) = found.max_by_key(|(_, word)| word.len()).ok_or_else(|| {
            let detail = "The given value did not match any of the allowed values for this field.";
            self.invalid_value(self.rest.split(is_space).next().unwrap_or_default())
                .with_detail(detail)
        })?;
        self.rest = &self.rest[word.len()..];
        Ok(index)
    }

    fn zone_sign(&mut self) -> i64 {
        let is_negative = if self.rest.starts_with(['+', '-', ' ']) {
            let is_minus = self.rest.starts_with('-');
            self.skip_character();
            is_minus
        } else {
            // A separator of the template may have consumed the sign.
            self.surplus > 0 && self.text[..self.text.len() - self.rest.len()].ends_with('-')
        };
        if is_negative { -1 } else { 1 }
    }

    fn year_with_comma(&mut self) -> Result<i64, SqlError> {
        self.is_open = true;
        let thousands = self.number(1)?;
        let rest = self
            .rest
            .strip_prefix(',')
            .ok_or_else(|| self.invalid_value(self.rest))?;
        let rest = rest.trim_start_matches(is_space);
        let end = rest.ceil_char_boundary(3);
        self.rest = &rest[..end];
        let years = self.number(3)?;
        self.rest = &rest[end - self.rest.len()..];
        Ok(thousands * 1_000 + years)
    }
}

impl Fields {
    /// Refuses a mixture of Gregorian fields and those of ISO 8601.
    fn check_calendar(&mut self, field: Field) -> Result<(), SqlError> {
        let is_iso = match field {
            Field::IsoDayOfYear | Field::IsoDayOfWeek | Field::IsoWeek | Field::IsoYear(_) => true,
            Field::DayOfYear
            | Field::Day
            | Field::DayOfWeek
            | Field::Month
            | Field::MonthName
            | Field::MonthAbbreviation
            | Field::RomanMonth
            | Field::Week
            | Field::WeekOfMonth
            | Field::YearWithComma
            | Field::Year(_) => false,
            _ => return Ok(()),
        };
        if self.is_iso.replace(is_iso) == Some(!is_iso) {
            return Err(invalid("invalid combination of date conventions"));
        }
        Ok(())
    }

    fn read(&mut self, reader: &mut Reader<'_>, keyword: Keyword) -> Result<(), SqlError> {
        let Keyword { field, name, .. } = keyword;
        let length_before = reader.rest.len();
        self.is_hour12 |= matches!(field, Field::Hour12 | Field::HalfOfDay(_));
        let (target, value) = match field {
            Field::Exact => return Ok(()),
            Field::Quarter => return reader.number(1).map(drop),
            Field::Zone | Field::Offset => {
                let message = format!("formatting field \"{name}\" is only supported in to_char");
                return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
            }
            Field::Era(true) => (&mut self.era, reader.word(&["A.D.", "B.C."])?),
            Field::Era(false) => (&mut self.era, reader.word(&["AD", "BC"])?),
            Field::HalfOfDay(true) => (&mut self.half_of_day, reader.word(&["A.M.", "P.M."])?),
            Field::HalfOfDay(false) => (&mut self.half_of_day, reader.word(&["AM", "PM"])?),
            Field::Century => (&mut self.century, reader.number(2)?),
            Field::DayName => (&mut self.day_of_week, reader.word(&DAYS)?),
            Field::DayAbbreviation => (
                &mut self.day_of_week,
                reader.word(&DAYS.map(|day| &day[..3]))?,
            ),
            Field::DayOfWeek | Field::IsoDayOfWeek => (&mut self.day_of_week, reader.number(1)?),
            Field::DayOfYear | Field::IsoDayOfYear => (&mut self.day_of_year, reader.number(3)?),
            Field::Day => (&mut self.day, reader.number(2)?),
            Field::Fraction(_) if name == "MS" => (&mut self.millis, reader.number(3)?),
            Field::Fraction(digits) => (&mut self.micros, reader.number(digits.into())?),
            Field::Hour12 | Field::Hour24 => (&mut self.hour, reader.number(2)?),
            Field::Week | Field::IsoWeek => (&mut self.week, reader.number(2)?),
            Field::WeekOfMonth => (&mut self.week_of_month, reader.number(1)?),
            Field::Year(digits) | Field::IsoYear(digits) => {
                (&mut self.year, reader.number(digits)?)
            }
            Field::YearWithComma => (&mut self.year, reader.year_with_comma()?),
            Field::Julian => (&mut self.julian, reader.number(1)?),
            Field::Minute => (&mut self.minute, reader.number(2)?),
            Field::Month => (&mut self.month, reader.number(2)?),
            Field::MonthName => (&mut self.month, reader.word(&MONTHS)? + 1),
            Field::MonthAbbreviation => (
                &mut self.month,
                reader.word(&MONTHS.map(|month| &month[..3]))? + 1,
            ),
            Field::RomanMonth => (&mut self.month, reader.word(&ROMAN_MONTHS)? + 1),
            Field::Second => (&mut self.second, reader.number(2)?),
            Field::SecondOfDay => (&mut self.second_of_day, reader.number(name.len())?),
            Field::ZoneHour => {
                self.zone_sign = reader.zone_sign();
                (&mut self.zone_hour, reader.number(2)?)
            }
            Field::ZoneMinute => (&mut self.zone_minute, reader.number(2)?),
        };
        if *target != 0 && *target != value {
            return Err(invalid(format!(
                "conflicting values for \"{name}\" field in formatting string"
            )));
        }
        *target = value;
        let length = u32::try_from(length_before - reader.rest.len()).unwrap_or(u32::MAX);
        match field {
            Field::DayName | Field::DayAbbreviation | Field::IsoDayOfWeek => {
                *target = if value < 7 { value + 1 } else { 1 }
            }
            Field::Fraction(_) if name == "MS" => *target *= 10_i64.pow(3 - length.min(3)),
            Field::Fraction(digits) => {
                *target *= 10_i64.pow(6 - length.min(6));
                if name != "US" {
                    self.precision = SecondsPrecision::new(digits);
                }
            }
            Field::Year(digits) | Field::IsoYear(digits) => {
                if digits < 4 && length < 4 {
                    *target = complete_year(value);
                }
                self.year_digits = digits;
            }
            Field::YearWithComma => self.year_digits = 4,
            Field::ZoneMinute if self.zone_sign == 0 => self.zone_sign = 1,
            _ => {}
        }
        Ok(())
    }

    fn finish(&self, text: &str) -> Result<ParsedMoment, SqlError> {
        let range = || SqlError::from(InputError::DatetimeField(Excerpt::new(text)));
        let mut hour = given_or(self.hour, self.second_of_day / 3_600);
        let minute = given_or(self.minute, self.second_of_day / 60 % 60);
        let second = given_or(self.second, self.second_of_day % 60);
        let micros = self.millis * 1_000 + self.micros;
        if self.is_hour12 {
            if !(1..=12).contains(&hour) {
                let message = format!("hour \"{hour}\" is invalid for the 12-hour clock");
                let hint = "Use the 24-hour clock, or give an hour between 1 and 12.";
                return Err(invalid(message).with_hint(hint));
            }
            hour = hour % 12 + self.half_of_day * 12;
        }
        let date = self.date(range)?;
        let limits = [(hour, 24), (minute, 60), (second, 60), (micros, 1_000_000)];
        if limits.iter().any(|(value, end)| !(0..*end).contains(value)) {
            return Err(range());
        }
        if !(0..16).contains(&self.zone_hour) || !(0..60).contains(&self.zone_minute) {
            return Err(InputError::ZoneOffset(Excerpt::new(text)).into());
        }
        let offset = self.zone_sign * (self.zone_hour * 60 + self.zone_minute) * 60;
        Ok(ParsedMoment {
            date,
            micros: ((hour * 60 + minute) * 60 + second) * 1_000_000 + micros,
            offset: i32::try_from(offset).ok().filter(|_| self.zone_sign != 0),
            precision: self.precision,
        })
    }

    /// Returns the year, of which 0 is 1 BC.
    fn full_year(&self) -> i64 {
        let sign = 1 - 2 * self.era;
        let century = sign * self.century;
        if century == 0 || self.year != 0 && self.year_digits > 2 {
            let year = sign * self.year;
            return year + i64::from(year < 0);
        }
        match (self.year % 100, century > 0) {
            (0, true) if self.year == 0 => (century - 1) * 100 + 1,
            (0, true) => century * 100,
            (0, false) => century * 100 + 1,
            (year, true) => (century - 1) * 100 + year,
            (year, false) => (century + 1) * 100 - year + 1,
        }
    }

    /// Combines the fields of the date. Month and day override weeks and the Julian day.
    fn date(&self, range: impl Fn() -> SqlError) -> Result<Date, SqlError> {
        let split = |date: Option<Date>| {
            let time = date.map(CivilTime::of_date).ok_or_else(&range)?;
            Ok::<_, SqlError>((time.year, time.month, time.day))
        };
        let is_iso = self.is_iso == Some(true);
        let (mut year, mut month, mut day) = (self.full_year(), 1, 1);
        let mut day_of_year = self.day_of_year;
        if self.julian != 0 {
            (year, month, day) = split(Date::from_julian_day(self.julian))?;
        }
        if self.week != 0 && is_iso {
            let weekday = match self.day_of_week {
                0 => 1,
                day @ 2.. => day - 1,
                _ => 7,
            };
            (year, month, day) = split(Date::from_iso_day(year, (self.week - 1) * 7 + weekday))?;
        } else if self.week != 0 {
            day_of_year = (self.week - 1) * 7 + 1;
        }
        month = given_or(self.month, month);
        day = match self.week_of_month {
            0 => given_or(self.day, day),
            week => (week - 1) * 7 + 1,
        };
        if day_of_year != 0 && (month <= 1 || day <= 1) {
            if year == 0 && self.era == 0 {
                return Err(invalid(
                    "cannot calculate day of year without year information",
                ));
            }
            if is_iso {
                return Date::from_iso_day(year, day_of_year).ok_or_else(&range);
            }
            let found = split(Date::from_day_of_year(year, day_of_year))?;
            if month <= 1 {
                month = found.1;
            }
            if day <= 1 {
                day = found.2;
            }
        }
        Date::from_calendar(year, month, day).ok_or_else(&range)
    }
}

fn given_or(value: i64, default: i64) -> i64 {
    if value == 0 { default } else { value }
}

/// Returns the year close to 2020 that ends with the given digits.
fn complete_year(year: i64) -> i64 {
    match year {
        ..70 | 100..520 => year + 2_000,
        70..100 => year + 1_900,
        520..1_000 => year + 1_000,
        _ => year,
    }
}
