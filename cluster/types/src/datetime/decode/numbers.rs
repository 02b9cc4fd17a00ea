//! Numbers of dates and times, whose meaning depends on the parts before them.

use super::{
    DATE, DAY, DAY_OF_YEAR, Decoder, FRACTION, HOUR, MINUTE, MONTH, MONTH_DAY, Mode, SECOND, TIME,
    YEAR, YEAR_MONTH, ZONE,
};
use crate::datetime::calendar::Civil;
use crate::datetime::fields::{
    DatetimeError, FieldKind, leading_i32, parse_fraction, parse_fraction_micros,
};
use crate::datetime::keywords::{Keyword, Label};
use crate::datetime::{
    DAY_MIN, MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND,
};

impl Decoder<'_> {
    /// Decodes a number after a unit, as in `y2001m02d04`.
    pub(super) fn labeled_number(
        &mut self,
        label: Label,
        text: &str,
    ) -> Result<u32, DatetimeError> {
        let (number, fraction) = leading_i32(text)?;
        let may_have_fraction = matches!(label, Label::JulianDay | Label::Time | Label::Second);
        let is_valid = fraction.is_empty() || may_have_fraction && fraction.starts_with('.');
        if !is_valid {
            return Err(DatetimeError::Syntax);
        }
        let added = match label {
            Label::Year => {
                self.year = number;
                YEAR
            }
            // After month and hour, `m` means minutes.
            Label::Month if self.has(MONTH | HOUR) => {
                self.minute = number;
                MINUTE
            }
            Label::Month => {
                self.month = number;
                MONTH
            }
            Label::Day => {
                self.day = number;
                DAY
            }
            Label::Hour => {
                self.hour = number;
                HOUR
            }
            Label::Minute => {
                self.minute = number;
                MINUTE
            }
            Label::Second => {
                self.second = number;
                if fraction.is_empty() {
                    SECOND
                } else {
                    self.micros = parse_fraction_micros(fraction)?;
                    SECOND | FRACTION
                }
            }
            Label::JulianDay => {
                self.set_julian_day(number)?;
                if fraction.is_empty() {
                    DATE
                } else {
                    self.set_fraction_of_day(parse_fraction(fraction)?);
                    DATE | TIME
                }
            }
            Label::Time => match self.joined_digits(text, self.parts | DATE)? {
                TIME => TIME,
                _ => return Err(DatetimeError::Syntax),
            },
            Label::Other => return Err(DatetimeError::Syntax),
        };
        self.label = None;
        self.special = None;
        Ok(added)
    }

    /// Sets the date to a Julian day, which counts from 24 November 4714 BC.
    pub(super) fn set_julian_day(&mut self, day: i32) -> Result<(), DatetimeError> {
        if day < 0 {
            return Err(DatetimeError::Field);
        }
        let date = Civil::from_days(i64::from(day) + DAY_MIN);
        let narrow = |part| i32::try_from(part).expect("days in 32 bits are in years of 32 bits");
        self.year = narrow(date.year);
        self.month = narrow(date.month);
        self.day = narrow(date.day);
        self.year_style.is_julian = true;
        Ok(())
    }

    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        reason = "a fraction of a day has less than 2^37 microseconds"
    )]
    fn set_fraction_of_day(&mut self, fraction: f64) {
        let micros = (fraction * MICROS_PER_DAY as f64) as i64;
        self.hour = (micros / MICROS_PER_HOUR) as i32;
        self.minute = (micros / MICROS_PER_MINUTE % 60) as i32;
        self.second = (micros / MICROS_PER_SECOND % 60) as i32;
        self.micros = micros % MICROS_PER_SECOND;
    }

    /// Decodes a number whose meaning depends on the parts before it.
    pub(super) fn number_field(&mut self, index: usize, text: &str) -> Result<u32, DatetimeError> {
        let point = text.find('.');
        if self.mode == Mode::TimeOnly {
            let last = self.fields.last().map(|field| field.kind);
            return match point {
                Some(_) if index == 0 && self.fields.len() > 1 && last == Some(FieldKind::Date) => {
                    self.date(text)
                }
                Some(digits) if digits > 2 => self.joined_digits(text, self.parts | DATE),
                Some(_) => Err(DatetimeError::Syntax),
                None if text.len() > 4 => self.joined_digits(text, self.parts | DATE),
                None => self.number(text, self.parts | DATE, false),
            };
        }
        let has_date = self.parts & DATE != 0;
        match point {
            Some(_) if !has_date => self.date(text),
            Some(digits) if digits > 2 => self.joined_digits(text, self.parts),
            _ if text.len() >= 6 && !(has_date && self.parts & TIME != 0) => {
                self.joined_digits(text, self.parts)
            }
            _ => self.number(text, self.parts, self.has_month_name),
        }
    }

    /// Decodes the digits of a date `YYYYMMDD` or `YYMMDD`, or of a time `hhmmss` or `hhmm`.
    pub(super) fn joined_digits(&mut self, text: &str, parts: u32) -> Result<u32, DatetimeError> {
        let number = |digits: &str| {
            let digits = if digits.is_empty() { "0" } else { digits };
            digits.parse::<i32>().map_err(|_| DatetimeError::Field)
        };
        let digits = match text.find('.') {
            Some(point) => {
                self.micros = parse_fraction_micros(&text[point..])?;
                &text[..point]
            }
            None if parts & DATE != DATE && text.len() >= 6 => {
                let (year, day) = text.split_at(text.len() - 2);
                let (year, month) = year.split_at(year.len() - 2);
                (self.year, self.month, self.day) = (number(year)?, number(month)?, number(day)?);
                if year.len() == 2 {
                    self.year_style.is_two_digits = true;
                }
                return Ok(DATE);
            }
            None => text,
        };
        if parts & TIME == TIME || !matches!(digits.len(), 4 | 6) {
            return Err(DatetimeError::Syntax);
        }
        self.hour = number(&digits[..2])?;
        self.minute = number(&digits[2..4])?;
        self.second = number(&digits[4..])?;
        Ok(TIME)
    }

    /// Decodes a number that is one part of a date, or a time after a complete date.
    fn number(
        &mut self,
        text: &str,
        parts: u32,
        has_month_name: bool,
    ) -> Result<u32, DatetimeError> {
        let (number, rest) = leading_i32(text)?;
        if rest.len() == text.len() {
            return Err(DatetimeError::Syntax);
        }
        if rest.starts_with('.') {
            if text.len() - rest.len() > 2 {
                return self.joined_digits(text, parts | DATE);
            }
            self.micros = parse_fraction_micros(rest)?;
        } else if !rest.is_empty() {
            return Err(DatetimeError::Syntax);
        }
        let is_long = text.len() >= 3;
        if text.len() == 3 && parts & DATE == YEAR && (1..=366).contains(&number) {
            self.day_of_year = number;
            return Ok(DAY_OF_YEAR | MONTH | DAY);
        }
        let added = match parts & DATE {
            0 if is_long => YEAR,
            0 | YEAR | DAY => MONTH,
            MONTH if has_month_name && is_long => YEAR,
            MONTH => DAY,
            YEAR_MONTH => {
                if has_month_name && is_long && self.year_style.is_two_digits {
                    // The first number was the day: `08-Jan-1999`.
                    self.day = self.year;
                    self.year = number;
                    self.year_style.is_two_digits = false;
                    return Ok(DAY);
                }
                DAY
            }
            MONTH_DAY => YEAR,
            DATE => return self.joined_digits(text, parts),
            _ => return Err(DatetimeError::Syntax),
        };
        match added {
            YEAR => {
                self.year = number;
                self.year_style.is_two_digits = text.len() <= 2;
            }
            MONTH => self.month = number,
            _ => self.day = number,
        }
        Ok(added)
    }

    /// Decodes a date with delimiters, perhaps with the name of the month.
    pub(super) fn date(&mut self, text: &str) -> Result<u32, DatetimeError> {
        let mut numbers = Vec::new();
        let mut added = 0;
        let mut rest = text;
        while !rest.is_empty() {
            rest = rest.trim_start_matches(|next: char| !next.is_ascii_alphanumeric());
            let first = rest.chars().next().ok_or(DatetimeError::Syntax)?;
            let is_part = |next: char| {
                next.is_ascii_alphanumeric() && next.is_ascii_digit() == first.is_ascii_digit()
            };
            let end = rest.find(|next| !is_part(next)).unwrap_or(rest.len());
            let (part, after) = rest.split_at(end);
            // PostgreSQL skips the next character, whatever it is.
            rest = after.get(1..).unwrap_or("");
            if first.is_ascii_digit() {
                numbers.push(part);
                continue;
            }
            let Some(Keyword::Month(month)) = Keyword::find(part) else {
                return Err(DatetimeError::Syntax);
            };
            if (self.parts | added) & MONTH != 0 {
                return Err(DatetimeError::Syntax);
            }
            self.month = month;
            added = MONTH;
        }
        let has_month_name = added == MONTH;
        for number in numbers {
            let parts = self.parts | added;
            let part = self.number(number, parts, has_month_name)?;
            if part & parts != 0 {
                return Err(DatetimeError::Syntax);
            }
            added |= part;
        }
        if (self.parts | added) & !(DAY_OF_YEAR | ZONE) == DATE {
            Ok(added)
        } else {
            Err(DatetimeError::Syntax)
        }
    }
}
