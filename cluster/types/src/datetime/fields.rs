//! Fields of a date, time or interval: the words and numbers of the input.
//!
//! The rules are those of PostgreSQL, appendix B.1, "Date/Time Input Interpretation".

use super::keywords::Keyword;
use crate::integer::is_space;

/// Buffer of PostgreSQL for the fields of a date or time, each with an end mark. Longer
/// input is invalid there, so it is here.
pub(super) const DATE_BYTES_MAX: usize = 129;
/// The same for a timestamp.
pub(super) const TIMESTAMP_BYTES_MAX: usize = 153;
/// The same for an interval.
pub(super) const INTERVAL_BYTES_MAX: usize = 256;
const FIELD_COUNT_MAX: usize = 25;

/// Error of date and time input.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum DatetimeError {
    Syntax,
    Field,
    ZoneOffset,
    UnknownZone(String),
}

/// Kind of a field, which its characters determine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FieldKind {
    /// Digits, perhaps with a decimal point.
    Number,
    /// Digits or letters with hyphens, slashes or points: a date or the name of a time zone.
    Date,
    /// Digits with colons.
    Time,
    /// Letters.
    Word,
    /// Sign and letters.
    SignedWord,
    /// Sign and digits: the offset of a time zone, or a number of an interval.
    SignedNumber,
}

/// Field in lower case.
#[derive(Debug)]
pub(super) struct Field {
    pub(super) kind: FieldKind,
    pub(super) text: String,
}

/// Input that is being split into fields.
struct Splitter<'input> {
    rest: &'input str,
    field: String,
    bytes_left: usize,
}

/// Splits the input into fields, whose text and end marks have less than `bytes_max` bytes.
pub(super) fn split(input: &str, bytes_max: usize) -> Result<Vec<Field>, DatetimeError> {
    let mut splitter = Splitter {
        rest: input,
        field: String::new(),
        bytes_left: bytes_max,
    };
    let mut fields = Vec::new();
    while let Some(first) = splitter.rest.chars().next() {
        let kind = match first {
            '0'..='9' => splitter.take_digits_first()?,
            '.' => {
                splitter.take(1)?;
                splitter.take_while(|next| next.is_ascii_digit())?;
                FieldKind::Number
            }
            'a'..='z' | 'A'..='Z' => splitter.take_word()?,
            '+' | '-' => splitter.take_signed()?,
            _ if is_space(first) || first.is_ascii_punctuation() => {
                splitter.rest = &splitter.rest[1..];
                continue;
            }
            _ => return Err(DatetimeError::Syntax),
        };
        if fields.len() == FIELD_COUNT_MAX {
            return Err(DatetimeError::Syntax);
        }
        splitter.bytes_left -= 1;
        fields.push(Field {
            kind,
            text: std::mem::take(&mut splitter.field),
        });
    }
    Ok(fields)
}

impl Splitter<'_> {
    fn next(&self) -> Option<char> {
        self.rest.chars().next()
    }

    /// Moves ASCII characters from the input into the field.
    fn take(&mut self, count: usize) -> Result<(), DatetimeError> {
        let (taken, rest) = self.rest.split_at(count);
        if count >= self.bytes_left {
            return Err(DatetimeError::Syntax);
        }
        self.bytes_left -= count;
        self.field.push_str(&taken.to_ascii_lowercase());
        self.rest = rest;
        Ok(())
    }

    fn take_while(&mut self, is_part: impl Fn(char) -> bool) -> Result<(), DatetimeError> {
        let count = self
            .rest
            .find(|next: char| !is_part(next))
            .unwrap_or(self.rest.len());
        self.take(count)
    }

    fn take_digits_first(&mut self) -> Result<FieldKind, DatetimeError> {
        self.take_while(|next| next.is_ascii_digit())?;
        match self.next() {
            Some(':') => {
                self.take_while(|next| next.is_ascii_digit() || matches!(next, ':' | '.'))?;
                Ok(FieldKind::Time)
            }
            Some(delimiter @ ('-' | '/' | '.')) => {
                self.take(1)?;
                if !self.next().is_some_and(|next| next.is_ascii_digit()) {
                    self.take_while(|next| next.is_ascii_alphanumeric() || next == delimiter)?;
                    return Ok(FieldKind::Date);
                }
                self.take_while(|next| next.is_ascii_digit())?;
                if self.next() == Some(delimiter) {
                    self.take_while(|next| next.is_ascii_digit() || next == delimiter)?;
                    return Ok(FieldKind::Date);
                }
                Ok(if delimiter == '.' {
                    FieldKind::Number
                } else {
                    FieldKind::Date
                })
            }
            _ => Ok(FieldKind::Number),
        }
    }

    fn take_word(&mut self) -> Result<FieldKind, DatetimeError> {
        self.take_while(|next| next.is_ascii_alphabetic())?;
        let is_date = match self.next() {
            Some('-' | '/' | '.') => true,
            Some('+' | '0'..='9') => Keyword::find(&self.field).is_none(),
            _ => false,
        };
        if !is_date {
            return Ok(FieldKind::Word);
        }
        self.take_while(|next| {
            next.is_ascii_alphanumeric() || matches!(next, '+' | '-' | '/' | '_' | '.' | ':')
        })?;
        Ok(FieldKind::Date)
    }

    fn take_signed(&mut self) -> Result<FieldKind, DatetimeError> {
        self.take(1)?;
        self.rest = self.rest.trim_start_matches(is_space);
        match self.next() {
            Some('0'..='9') => {
                self.take_while(|next| next.is_ascii_digit() || matches!(next, ':' | '.' | '-'))?;
                Ok(FieldKind::SignedNumber)
            }
            Some('a'..='z' | 'A'..='Z') => {
                self.take_while(|next| next.is_ascii_alphabetic())?;
                Ok(FieldKind::SignedWord)
            }
            _ => Err(DatetimeError::Syntax),
        }
    }
}

/// Splits the integer at the start off, like C's `strtol`: without digits it is 0.
pub(super) fn leading_integer(text: &str) -> Result<(i64, &str), DatetimeError> {
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(text);
    let digits = unsigned.trim_start_matches(|next: char| next.is_ascii_digit());
    if digits.len() == unsigned.len() {
        return Ok((0, text));
    }
    let (integer, rest) = text.split_at(text.len() - digits.len());
    let integer = integer.parse().map_err(|_| DatetimeError::Field)?;
    Ok((integer, rest))
}

/// Same as [`leading_integer`], for numbers that PostgreSQL keeps in 32 bits.
pub(super) fn leading_i32(text: &str) -> Result<(i32, &str), DatetimeError> {
    let (integer, rest) = leading_integer(text)?;
    let integer = i32::try_from(integer).map_err(|_| DatetimeError::Field)?;
    Ok((integer, rest))
}

/// Parses a fraction: a decimal point, perhaps with digits.
pub(super) fn parse_fraction(text: &str) -> Result<f64, DatetimeError> {
    if text == "." {
        return Ok(0.0);
    }
    text.parse().map_err(|_| DatetimeError::Syntax)
}

/// Parses a fraction of a second, and returns microseconds.
pub(super) fn parse_fraction_micros(text: &str) -> Result<i64, DatetimeError> {
    parse_fraction(text).map(|fraction| round(fraction * 1_000_000.0))
}

/// Rounds to the nearest integer; halves to the even one.
#[expect(
    clippy::cast_possible_truncation,
    reason = "callers pass numbers far below 2^63, and a larger one would saturate"
)]
pub(super) fn round(number: f64) -> i64 {
    number.round_ties_even() as i64
}
