//! Text input of intervals: `1 year 2 mons`, `-3 04:05:06`, `P1Y2M3DT4H` and others.

use super::clock::ClockTime;
use super::fields::{
    DatetimeError, FieldKind, INTERVAL_BYTES_MAX, leading_i32, leading_integer, parse_fraction,
    round, split,
};
use super::interval::Interval;
use super::keywords::Unit;
use super::{MICROS_PER_DAY, MICROS_PER_HOUR, MICROS_PER_MINUTE, MICROS_PER_SECOND};
use crate::error::{Excerpt, InputError};
use crate::modifier::{IntervalField, IntervalModifier};

/// Parts that may occur only once: one bit for each unit, and those of a time with colons.
type Parts = u32;

const fn part(unit: Unit) -> Parts {
    1 << unit as u32
}

const CLOCK_TIME: Parts = part(Unit::Hour)
    | part(Unit::Minute)
    | part(Unit::Second)
    | part(Unit::Millisecond)
    | part(Unit::Microsecond);

/// Sum of the parts. Years are separate, because each part is checked for overflow.
#[derive(Debug, Default)]
struct Sum {
    years: i32,
    months: i32,
    days: i32,
    micros: i64,
}

impl Interval {
    /// Parses an interval. The modifier gives the unit of a number that has none.
    pub(crate) fn parse(
        text: &str,
        modifier: Option<IntervalModifier>,
    ) -> Result<Self, InputError> {
        let input = || Excerpt::new(text);
        let sum = parse_fields(text, modifier)
            .or_else(|error| match error {
                DatetimeError::Syntax => parse_iso_8601(text),
                error => Err(error),
            })
            .map_err(|error| match error {
                DatetimeError::Field => InputError::IntervalField(input()),
                error => error.into_input_error("interval", text),
            })?;
        let months = i64::from(sum.years) * 12 + i64::from(sum.months);
        Ok(Self {
            months: i32::try_from(months).map_err(|_| InputError::DatetimeRange {
                type_name: "interval",
                input: input(),
            })?,
            days: sum.days,
            micros: sum.micros,
        })
    }
}

/// Parses numbers with units, from the last to the first, so that a unit comes before its
/// number.
fn parse_fields(text: &str, modifier: Option<IntervalModifier>) -> Result<Sum, DatetimeError> {
    let mut sum = Sum::default();
    let range = modifier.map(IntervalModifier::range);
    let mut unit = match range.map(|(_, last)| last) {
        Some(IntervalField::Year) => Unit::Year,
        Some(IntervalField::Month) => Unit::Month,
        Some(IntervalField::Day) => Unit::Day,
        Some(IntervalField::Hour) => Unit::Hour,
        Some(IntervalField::Minute) => Unit::Minute,
        Some(IntervalField::Second) | None => Unit::Second,
    };
    let has_no_hours = range == Some((IntervalField::Minute, IntervalField::Second));
    let parse_clock_time = |text: &str| {
        if has_no_hours && text.matches(':').count() == 1 {
            parse_clock_time(&format!("0:{text}"))
        } else {
            parse_clock_time(text)
        }
    };
    let mut parts: Parts = 0;
    let mut is_ago = false;
    for field in split(text, INTERVAL_BYTES_MAX)?.iter().rev() {
        let text = field.text.as_str();
        let added = match field.kind {
            FieldKind::Time => {
                sum.micros = parse_clock_time(text)?;
                unit = Unit::Day;
                CLOCK_TIME
            }
            FieldKind::SignedNumber
                if text.contains(':') && parse_clock_time(&text[1..]).is_ok() =>
            {
                let micros = parse_clock_time(&text[1..])?;
                sum.micros = if text.starts_with('-') {
                    -micros
                } else {
                    micros
                };
                unit = Unit::Day;
                CLOCK_TIME
            }
            FieldKind::SignedNumber | FieldKind::Date | FieldKind::Number => {
                let added = sum.add_number(text, &mut unit)?;
                if unit == Unit::Hour {
                    unit = Unit::Day;
                }
                added
            }
            FieldKind::Word | FieldKind::SignedWord => {
                unit = Unit::find(text);
                match unit {
                    Unit::Invalid => return Err(DatetimeError::Syntax),
                    Unit::Ago => is_ago = true,
                    _ => {}
                }
                0
            }
        };
        if added & parts != 0 {
            return Err(DatetimeError::Syntax);
        }
        parts |= added;
    }
    if parts == 0 {
        return Err(DatetimeError::Syntax);
    }
    if is_ago {
        sum = sum.negate().ok_or(DatetimeError::Field)?;
    }
    Ok(sum)
}

/// Parses a time with colons, and returns microseconds.
fn parse_clock_time(text: &str) -> Result<i64, DatetimeError> {
    let time = ClockTime::parse(text)?;
    time.hours
        .checked_mul(MICROS_PER_HOUR)
        .and_then(|micros| {
            micros.checked_add(
                i64::from(time.minutes) * MICROS_PER_MINUTE
                    + i64::from(time.seconds) * MICROS_PER_SECOND
                    + time.micros,
            )
        })
        .ok_or(DatetimeError::Field)
}

impl Sum {
    /// Adds a number, or `years-months`, which makes the unit a month.
    fn add_number(&mut self, text: &str, unit: &mut Unit) -> Result<Parts, DatetimeError> {
        let (number, rest) = leading_integer(text)?;
        let is_negative = text.starts_with('-');
        if let Some(rest) = rest.strip_prefix('-') {
            let (months, rest) = leading_i32(rest)?;
            if !(0..12).contains(&months) {
                return Err(DatetimeError::Field);
            }
            if !rest.is_empty() {
                return Err(DatetimeError::Syntax);
            }
            *unit = Unit::Month;
            let months = i64::from(if is_negative { -months } else { months });
            let months = number
                .checked_mul(12)
                .and_then(|years| years.checked_add(months))
                .ok_or(DatetimeError::Field)?;
            return self.add(months, 0.0, Unit::Month);
        }
        let fraction = match rest {
            "" => 0.0,
            _ if rest.starts_with('.') => parse_fraction(rest)?,
            _ => return Err(DatetimeError::Syntax),
        };
        self.add(
            number,
            if is_negative { -fraction } else { fraction },
            *unit,
        )
    }

    /// Adds `integer + fraction` units, and returns the part. The fraction of a month is in
    /// days, that of a day in microseconds.
    fn add(&mut self, integer: i64, fraction: f64, unit: Unit) -> Result<Parts, DatetimeError> {
        let is_done = match unit {
            Unit::Microsecond => self.add_micros(integer, fraction, 1),
            Unit::Millisecond => self.add_micros(integer, fraction, 1_000),
            Unit::Second => self.add_micros(integer, fraction, MICROS_PER_SECOND),
            Unit::Minute => self.add_micros(integer, fraction, MICROS_PER_MINUTE),
            Unit::Hour => self.add_micros(integer, fraction, MICROS_PER_HOUR),
            Unit::Day => add_units(&mut self.days, integer, 1)
                .and_then(|()| self.add_fraction_micros(fraction, MICROS_PER_DAY)),
            Unit::Week => add_units(&mut self.days, integer, 7)
                .and_then(|()| self.add_fraction_days(fraction, 7)),
            Unit::Month => add_units(&mut self.months, integer, 1)
                .and_then(|()| self.add_fraction_days(fraction, 30)),
            Unit::Year => self.add_years(integer, fraction, 1),
            Unit::Decade => self.add_years(integer, fraction, 10),
            Unit::Century => self.add_years(integer, fraction, 100),
            Unit::Millennium => self.add_years(integer, fraction, 1_000),
            Unit::Ago | Unit::Invalid => return Err(DatetimeError::Syntax),
        };
        is_done.ok_or(DatetimeError::Field)?;
        Ok(if unit == Unit::Second && fraction != 0.0 {
            part(Unit::Second) | part(Unit::Millisecond) | part(Unit::Microsecond)
        } else {
            part(unit)
        })
    }

    fn add_micros(&mut self, integer: i64, fraction: f64, unit_micros: i64) -> Option<()> {
        let micros = integer.checked_mul(unit_micros)?;
        self.micros = self.micros.checked_add(micros)?;
        self.add_fraction_micros(fraction, unit_micros)
    }

    /// Adds a fraction of a unit. Unlike elsewhere, halves are rounded towards zero.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_precision_loss,
        reason = "a fraction of a day has less than 2^37 microseconds"
    )]
    fn add_fraction_micros(&mut self, fraction: f64, unit_micros: i64) -> Option<()> {
        let exact = fraction * unit_micros as f64;
        let truncated = exact as i64;
        let rest = exact - truncated as f64;
        let carry = i64::from(rest > 0.5) - i64::from(rest < -0.5);
        self.micros = self.micros.checked_add(truncated + carry)?;
        Some(())
    }

    #[expect(
        clippy::cast_possible_truncation,
        reason = "a fraction of a month has less than 30 days"
    )]
    fn add_fraction_days(&mut self, fraction: f64, unit_days: i32) -> Option<()> {
        let exact = fraction * f64::from(unit_days);
        let days = exact as i32;
        self.days = self.days.checked_add(days)?;
        self.add_fraction_micros(exact - f64::from(days), MICROS_PER_DAY)
    }

    fn add_years(&mut self, integer: i64, fraction: f64, unit_years: i32) -> Option<()> {
        add_units(&mut self.years, integer, unit_years)?;
        let months = round(fraction * f64::from(unit_years) * 12.0);
        add_units(&mut self.months, months, 1)
    }

    fn negate(&self) -> Option<Self> {
        Some(Self {
            years: self.years.checked_neg()?,
            months: self.months.checked_neg()?,
            days: self.days.checked_neg()?,
            micros: self.micros.checked_neg()?,
        })
    }
}

fn add_units(sum: &mut i32, integer: i64, unit: i32) -> Option<()> {
    let units = i32::try_from(integer).ok()?.checked_mul(unit)?;
    *sum = sum.checked_add(units)?;
    Some(())
}

/// Parses `P1Y2M3DT4H5M6S`, `P0001-02-03T04:05:06` or `P00010203T040506`.
fn parse_iso_8601(text: &str) -> Result<Sum, DatetimeError> {
    let mut rest = text.strip_prefix('P').ok_or(DatetimeError::Syntax)?;
    if rest.is_empty() {
        return Err(DatetimeError::Syntax);
    }
    let mut sum = Sum::default();
    let mut is_date = true;
    let mut is_first = true;
    while !rest.is_empty() {
        if let Some(time) = rest.strip_prefix('T') {
            (is_date, is_first, rest) = (false, true, time);
            continue;
        }
        let number = IsoNumber::parse(rest)?;
        let after = number.rest;
        let designator = after.chars().next();
        let unit = match (is_date, designator) {
            (true, Some('Y')) => Unit::Year,
            (true, Some('M')) => Unit::Month,
            (true, Some('W')) => Unit::Week,
            (true, Some('D')) => Unit::Day,
            (false, Some('H')) => Unit::Hour,
            (false, Some('M')) => Unit::Minute,
            (false, Some('S')) => Unit::Second,
            (true, None | Some('T' | '-')) if is_first => {
                rest = sum.add_iso_date(&number)?;
                is_first = false;
                continue;
            }
            (false, None | Some(':')) if is_first => {
                sum.add_iso_time(&number)?;
                return Ok(sum);
            }
            _ => return Err(DatetimeError::Syntax),
        };
        sum.add(number.integer, number.fraction, unit)?;
        is_first = false;
        rest = &after[1..];
    }
    Ok(sum)
}

/// Number of an ISO 8601 interval.
struct IsoNumber<'text> {
    integer: i64,
    fraction: f64,
    /// Count of digits before the decimal point.
    digits: usize,
    rest: &'text str,
}

impl<'text> IsoNumber<'text> {
    /// Parses the number at the start of the text. Like PostgreSQL, it accepts an exponent.
    #[expect(
        clippy::cast_possible_truncation,
        reason = "the number is at most 10^15"
    )]
    fn parse(text: &'text str) -> Result<Self, DatetimeError> {
        let unsigned = text.strip_prefix('-').unwrap_or(text);
        let skip_digits =
            |text: &'text str| text.trim_start_matches(|next: char| next.is_ascii_digit());
        let after_integer = skip_digits(unsigned);
        let digits = unsigned.len() - after_integer.len();
        let mut rest = after_integer
            .strip_prefix('.')
            .map_or(after_integer, skip_digits);
        if let Some(exponent) = rest.strip_prefix(['e', 'E']) {
            let exponent = exponent.strip_prefix(['-', '+']).unwrap_or(exponent);
            let after = skip_digits(exponent);
            if after.len() < exponent.len() {
                rest = after;
            }
        }
        let number: f64 = text[..text.len() - rest.len()]
            .parse()
            .map_err(|_| DatetimeError::Syntax)?;
        if number.abs() > 1.0e15 {
            return Err(DatetimeError::Field);
        }
        let integer = number.trunc();
        Ok(Self {
            integer: integer as i64,
            fraction: number - integer,
            digits,
            rest,
        })
    }
}

impl Sum {
    /// Adds `YYYYMMDD`, or `YYYY-MM-DD` of which the end may be missing. Returns the rest.
    fn add_iso_date<'text>(
        &mut self,
        first: &IsoNumber<'text>,
    ) -> Result<&'text str, DatetimeError> {
        if first.digits == 8 && !first.rest.starts_with('-') {
            self.add(first.integer / 10_000, 0.0, Unit::Year)?;
            self.add(first.integer / 100 % 100, 0.0, Unit::Month)?;
            self.add(first.integer % 100, first.fraction, Unit::Day)?;
            return Ok(first.rest);
        }
        self.add(first.integer, first.fraction, Unit::Year)?;
        let mut rest = first.rest;
        for unit in [Unit::Month, Unit::Day] {
            let Some(next) = rest.strip_prefix('-') else {
                break;
            };
            let number = IsoNumber::parse(next)?;
            self.add(number.integer, number.fraction, unit)?;
            rest = number.rest;
        }
        if rest.is_empty() || rest.starts_with('T') {
            Ok(rest)
        } else {
            Err(DatetimeError::Syntax)
        }
    }

    /// Adds `hhmmss`, or `hh:mm:ss` of which the end may be missing.
    fn add_iso_time(&mut self, first: &IsoNumber<'_>) -> Result<(), DatetimeError> {
        if first.digits == 6 && first.rest.is_empty() {
            self.add(first.integer / 10_000, 0.0, Unit::Hour)?;
            self.add(first.integer / 100 % 100, 0.0, Unit::Minute)?;
            self.add(first.integer % 100, 0.0, Unit::Second)?;
            // PostgreSQL takes the fraction of a second for one of a microsecond.
            return self
                .add_fraction_micros(first.fraction, 1)
                .ok_or(DatetimeError::Field);
        }
        self.add(first.integer, first.fraction, Unit::Hour)?;
        let mut rest = first.rest;
        for unit in [Unit::Minute, Unit::Second] {
            let Some(next) = rest.strip_prefix(':') else {
                break;
            };
            let number = IsoNumber::parse(next)?;
            self.add(number.integer, number.fraction, unit)?;
            rest = number.rest;
        }
        if rest.is_empty() {
            Ok(())
        } else {
            Err(DatetimeError::Syntax)
        }
    }
}
