//! Meaning of the fields of a date or time.
//!
//! Each field adds parts, such as the month. What a number means depends on the parts before
//! it; a part that occurs twice is an error. The order of ambiguous dates is month, day, year.

mod numbers;

use super::calendar::Civil;
use super::clock::ClockTime;
use super::fields::{DatetimeError, Field, FieldKind, leading_i32, split};
use super::keywords::{Keyword, Label, Special};
use super::time_zone::TimeZone;
use super::zone;
use super::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND};

const YEAR: u32 = 1;
const MONTH: u32 = 1 << 1;
const DAY: u32 = 1 << 2;
const YEAR_MONTH: u32 = YEAR | MONTH;
const MONTH_DAY: u32 = MONTH | DAY;
const DATE: u32 = YEAR | MONTH | DAY;
const HOUR: u32 = 1 << 3;
const MINUTE: u32 = 1 << 4;
const SECOND: u32 = 1 << 5;
const FRACTION: u32 = 1 << 6;
const TIME: u32 = HOUR | MINUTE | SECOND | FRACTION;
const ZONE: u32 = 1 << 7;
const DAY_OF_YEAR: u32 = 1 << 8;
const WEEKDAY: u32 = 1 << 9;
const HALF_OF_DAY: u32 = 1 << 10;
const ERA: u32 = 1 << 11;
const SPECIAL: u32 = 1 << 12;
const ZONE_NAME: u32 = 1 << 13;
const DAYLIGHT_SAVING: u32 = 1 << 14;

/// Type that the input is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// Date or timestamp.
    Datetime,
    /// Time without a date. A date is accepted in some places and ignored.
    TimeOnly,
}

/// Decoded date and time.
#[derive(Debug)]
pub(super) struct Decoded {
    pub(super) special: Option<Special>,
    pub(super) date: Civil,
    /// Time since midnight.
    pub(super) micros: i64,
    /// Time zone, if the input has one.
    pub(super) zone: Option<InputZone>,
}

/// Time zone in the input.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum InputZone {
    /// Seconds east of UTC.
    Offset(i32),
    /// Zone whose offset depends on the time.
    Named(TimeZone),
}

/// How to read the number of the year.
#[derive(Clone, Copy, Debug, Default)]
struct YearStyle {
    is_two_digits: bool,
    is_bc: bool,
    is_julian: bool,
}

/// Parts of the date and time that the fields so far have given.
struct Decoder<'field> {
    fields: &'field [Field],
    mode: Mode,
    parts: u32,
    special: Option<Special>,
    label: Option<Label>,
    year: i32,
    year_style: YearStyle,
    month: i32,
    has_month_name: bool,
    day: i32,
    day_of_year: i32,
    hour: i32,
    minute: i32,
    second: i32,
    micros: i64,
    half_of_day: Option<Keyword>,
    zone_seconds: i32,
    named_zone: Option<TimeZone>,
}

/// Decodes a date or time.
pub(super) fn decode(input: &str, bytes_max: usize, mode: Mode) -> Result<Decoded, DatetimeError> {
    let fields = split(input, bytes_max)?;
    let mut decoder = Decoder {
        fields: &fields,
        mode,
        parts: 0,
        special: None,
        label: None,
        year: 0,
        year_style: YearStyle::default(),
        month: 0,
        has_month_name: false,
        day: 0,
        day_of_year: 0,
        hour: 0,
        minute: 0,
        second: 0,
        micros: 0,
        half_of_day: None,
        zone_seconds: 0,
        named_zone: None,
    };
    for (index, field) in fields.iter().enumerate() {
        let text = field.text.as_str();
        let added = match field.kind {
            FieldKind::Date => decoder.date_field(index, text)?,
            FieldKind::Time => decoder.time_field(text)?,
            FieldKind::SignedNumber => {
                decoder.zone_seconds = zone::parse_offset(text)?;
                ZONE
            }
            FieldKind::Number => match decoder.label {
                Some(label) => decoder.labeled_number(label, text)?,
                None => decoder.number_field(index, text)?,
            },
            FieldKind::Word | FieldKind::SignedWord => decoder.word(index, text)?,
        };
        if added & decoder.parts != 0 {
            return Err(DatetimeError::Syntax);
        }
        decoder.parts |= added;
    }
    decoder.finish()
}

impl Decoder<'_> {
    fn has(&self, parts: u32) -> bool {
        self.parts & parts == parts
    }

    /// Decodes a field with hyphens, slashes or points.
    fn date_field(&mut self, index: usize, text: &str) -> Result<u32, DatetimeError> {
        let is_date = match self.mode {
            Mode::Datetime => {
                if self.label == Some(Label::JulianDay) {
                    let (day, zone) = leading_i32(text)?;
                    self.set_julian_day(day)?;
                    self.zone_seconds = zone::parse_offset(zone)?;
                    self.label = None;
                    return Ok(DATE | TIME | ZONE);
                }
                self.label.is_none() && !self.has(MONTH_DAY)
            }
            Mode::TimeOnly => {
                let last = self.fields.last().map(|field| field.kind);
                let second = self.fields.get(1).map(|field| field.kind);
                index == 0
                    && second.is_some()
                    && (last == Some(FieldKind::Date) || second == Some(FieldKind::Time))
            }
        };
        if is_date {
            return self.date(text);
        }
        let has_label = self.mode == Mode::Datetime && self.label.is_some();
        if !has_label && !text.starts_with(|first: char| first.is_ascii_digit()) {
            let unknown = || DatetimeError::UnknownZone(text.to_owned());
            self.named_zone = Some(TimeZone::find_name(text).ok_or_else(unknown)?);
            return Ok(ZONE | ZONE_NAME);
        }
        // A time without colons, and the offset of its time zone: `101500-08`.
        if has_label && self.label.take() != Some(Label::Time) || self.has(TIME) {
            return Err(DatetimeError::Syntax);
        }
        let (time, _) = text.split_once('-').ok_or(DatetimeError::Syntax)?;
        self.zone_seconds = zone::parse_offset(&text[time.len()..])?;
        let parts = match self.mode {
            Mode::Datetime => self.parts,
            Mode::TimeOnly => self.parts | DATE,
        };
        Ok(self.joined_digits(time, parts)? | ZONE)
    }

    /// Decodes `hh:mm`, `hh:mm:ss.fraction` or `mm:ss.fraction`.
    fn time_field(&mut self, text: &str) -> Result<u32, DatetimeError> {
        if self.mode == Mode::Datetime
            && self.label.take().is_some_and(|label| label != Label::Time)
        {
            return Err(DatetimeError::Syntax);
        }
        let time = ClockTime::parse(text)?;
        self.hour = i32::try_from(time.hours).map_err(|_| DatetimeError::Field)?;
        self.minute = time.minutes;
        self.second = time.seconds;
        self.micros = time.micros;
        if self.mode == Mode::Datetime {
            self.check_time()?;
        }
        Ok(TIME)
    }

    fn check_time(&self) -> Result<(), DatetimeError> {
        let is_valid = (0..=24).contains(&self.hour)
            && (0..60).contains(&self.minute)
            && (0..=60).contains(&self.second)
            && (0..=MICROS_PER_SECOND).contains(&self.micros)
            && self.micros_of_day() <= MICROS_PER_DAY;
        if is_valid {
            Ok(())
        } else {
            Err(DatetimeError::Field)
        }
    }

    fn micros_of_day(&self) -> i64 {
        i64::from(self.hour) * MICROS_PER_HOUR
            + i64::from(self.minute) * MICROS_PER_MINUTE
            + i64::from(self.second) * MICROS_PER_SECOND
            + self.micros
    }

    /// Decodes a word: a time zone, the name of a month, `PM` and others.
    fn word(&mut self, index: usize, text: &str) -> Result<u32, DatetimeError> {
        if let Some(offset) = zone::find_abbreviation(text) {
            self.zone_seconds = offset;
            return Ok(ZONE);
        }
        let Some(keyword) = Keyword::find(text) else {
            if let Some(zone) = TimeZone::find_changing_abbreviation(text) {
                self.named_zone = Some(zone);
                return Ok(ZONE);
            }
            self.named_zone = Some(TimeZone::find_name(text).ok_or(DatetimeError::Syntax)?);
            return Ok(ZONE | ZONE_NAME);
        };
        let is_datetime = self.mode == Mode::Datetime;
        match keyword {
            Keyword::Ignored => Ok(0),
            Keyword::DaylightSaving => {
                self.zone_seconds += 3_600;
                Ok(DAYLIGHT_SAVING)
            }
            Keyword::Midnight => {
                (self.hour, self.minute, self.second) = (0, 0, 0);
                self.zone_seconds = 0;
                self.special = None;
                Ok(TIME | ZONE)
            }
            Keyword::Am | Keyword::Pm => {
                self.half_of_day = Some(keyword);
                Ok(HALF_OF_DAY)
            }
            Keyword::Ad | Keyword::Bc => {
                self.year_style.is_bc = keyword == Keyword::Bc;
                Ok(ERA)
            }
            Keyword::Label(label) => {
                self.label = Some(label);
                Ok(0)
            }
            Keyword::TimeFollows => {
                let next = self.fields.get(index + 1).map(|field| field.kind);
                let is_time_next = matches!(
                    next,
                    Some(FieldKind::Number | FieldKind::Time | FieldKind::Date)
                );
                if !is_time_next || is_datetime && !self.has(DATE) {
                    return Err(DatetimeError::Syntax);
                }
                self.label = Some(Label::Time);
                Ok(0)
            }
            _ if !is_datetime => Err(DatetimeError::Syntax),
            Keyword::Weekday => Ok(WEEKDAY),
            Keyword::Month(month) => {
                // A number before the name was not the month but the day.
                let was_day = self.has(MONTH)
                    && !self.has_month_name
                    && !self.has(DAY)
                    && (1..=31).contains(&self.month);
                if was_day {
                    self.day = self.month;
                }
                self.has_month_name = true;
                self.month = month;
                Ok(if was_day { DAY } else { MONTH })
            }
            Keyword::Special(special) => {
                self.special = Some(special);
                Ok(SPECIAL)
            }
        }
    }

    /// Checks the parts and returns the result.
    fn finish(mut self) -> Result<Decoded, DatetimeError> {
        let date = self.finish_date()?;
        let noon = 12;
        if self.half_of_day.is_some() && self.hour > noon {
            return Err(DatetimeError::Field);
        }
        match self.half_of_day {
            Some(Keyword::Am) if self.hour == noon => self.hour = 0,
            Some(Keyword::Pm) if self.hour != noon => self.hour += noon,
            _ => {}
        }
        let is_complete = match self.mode {
            Mode::Datetime => self.special.is_some() || self.has(DATE),
            Mode::TimeOnly => {
                self.check_time()?;
                let needs_date = self.has(ZONE_NAME)
                    && !self.named_zone.as_ref().is_some_and(TimeZone::is_fixed);
                self.has(TIME) && (self.has(DATE) || !needs_date)
            }
        };
        let has_offset = self.has(ZONE) && self.named_zone.is_none();
        if !is_complete || self.has(DAYLIGHT_SAVING) && !has_offset {
            return Err(DatetimeError::Syntax);
        }
        Ok(Decoded {
            special: self.special,
            date,
            micros: self.micros_of_day(),
            zone: self.has(ZONE).then(|| match self.named_zone.take() {
                Some(zone) => InputZone::Named(zone),
                None => InputZone::Offset(self.zone_seconds),
            }),
        })
    }

    /// Determines the year and checks the date.
    fn finish_date(&mut self) -> Result<Civil, DatetimeError> {
        let style = self.year_style;
        let mut date = Civil {
            year: i64::from(self.year),
            month: i64::from(self.month),
            day: i64::from(self.day),
        };
        if self.has(YEAR) && !style.is_julian {
            let is_positive = date.year > 0;
            date.year = match date.year {
                year if style.is_bc => 1 - year,
                year @ 0..70 if style.is_two_digits => year + 2_000,
                year @ 70..100 if style.is_two_digits => year + 1_900,
                year => year,
            };
            if !is_positive && (style.is_bc || !style.is_two_digits) {
                return Err(DatetimeError::Field);
            }
        }
        if self.has(DAY_OF_YEAR) {
            let first = Civil {
                month: 1,
                day: 1,
                ..date
            };
            date = Civil::from_days(first.days() + i64::from(self.day_of_year) - 1);
        }
        let is_month_valid = !self.has(MONTH) || (1..=12).contains(&date.month);
        let is_day_valid = !self.has(DAY) || (1..=31).contains(&date.day);
        if !is_month_valid || !is_day_valid || self.has(DATE) && date.day > date.days_in_month() {
            return Err(DatetimeError::Field);
        }
        Ok(date)
    }
}
