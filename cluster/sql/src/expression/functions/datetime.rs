//! Functions of dates and times.

use pyralog_types::{
    ColumnType, Date, Datum, Interval, Part, PartError, SqlError, SqlState, Time, TimeZone,
    Timestamp,
};

use super::format_datetime::{Moment, format_moment, zone_at};
use super::format_number::{format_number, parse_number};
use super::operator::{datetime_range, interval};
use super::parse_datetime::parse_moment;
use super::{Functions, float, integer, text, text_datum, unexpected};
use crate::expression::convert::{convert, to_i64};
use crate::expression::evaluate::Invocation;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("age", age),
    ("clock_timestamp", |invocation, _| {
        Ok(Datum::Timestamptz(
            invocation.evaluator.environment.session.clock_time(),
        ))
    }),
    ("now", transaction_time),
    ("transaction_timestamp", transaction_time),
    ("statement_timestamp", |invocation, _| {
        Ok(Datum::Timestamptz(
            invocation.evaluator.environment.session.statement_time(),
        ))
    }),
    ("date_bin", date_bin),
    ("date_part", extract),
    ("extract", extract),
    ("date_trunc", date_trunc),
    ("isfinite", |_, arguments| {
        Ok(Datum::Bool(match &arguments[0] {
            Datum::Date(date) => date.is_finite(),
            Datum::Timestamp(time) | Datum::Timestamptz(time) => time.is_finite(),
            _ => true,
        }))
    }),
    ("justify_days", |_, arguments| {
        interval(span(&arguments[0])?.justify_days())
    }),
    ("justify_hours", |_, arguments| {
        interval(span(&arguments[0])?.justify_hours())
    }),
    ("justify_interval", |_, arguments| {
        interval(span(&arguments[0])?.justify())
    }),
    ("make_date", |_, arguments| {
        make_date(arguments).map(Datum::Date)
    }),
    ("make_interval", make_interval),
    ("make_time", |_, arguments| {
        let seconds = float(&arguments[2])?;
        let time = clock_micros(integer(&arguments[0])?, integer(&arguments[1])?, seconds);
        let time = time.and_then(Time::new).ok_or_else(|| {
            let message = format!(
                "time field value out of range: {}:{:0>2}:{:0>2}",
                arguments[0], arguments[1], arguments[2]
            );
            SqlError::new(SqlState::DATETIME_OVERFLOW, message)
        })?;
        Ok(Datum::Time(time))
    }),
    ("make_timestamp", |_, arguments| {
        let time = (
            integer(&arguments[3])?,
            integer(&arguments[4])?,
            float(&arguments[5])?,
        );
        make_timestamp(arguments, time).map(Datum::Timestamp)
    }),
    ("make_timestamptz", |invocation, arguments| {
        let time = (
            integer(&arguments[3])?,
            integer(&arguments[4])?,
            float(&arguments[5])?,
        );
        let local = make_timestamp(arguments, time)?;
        let zone = match arguments.get(6) {
            Some(name) => TimeZone::parse_offset_or_name(text(name)?)?,
            None => invocation.evaluator.environment.session.time_zone().clone(),
        };
        let utc = zone
            .to_utc(local)
            .ok_or_else(|| datetime_range("timestamp"))?;
        Ok(Datum::Timestamptz(utc))
    }),
    ("overlaps", overlaps),
    ("timezone", timezone),
    ("to_char", to_char),
    ("to_date", |_, arguments| {
        let moment = parse_moment(text(&arguments[0])?, text(&arguments[1])?)?;
        Ok(Datum::Date(moment.date))
    }),
    ("to_number", |_, arguments| {
        parse_number(text(&arguments[0])?, text(&arguments[1])?)
    }),
    ("to_timestamp", to_timestamp),
];

#[expect(clippy::unnecessary_wraps, reason = "functions have this form")]
fn transaction_time(invocation: &Invocation<'_>, _: &[Datum]) -> Outcome {
    let session = invocation.evaluator.environment.session;
    Ok(Datum::Timestamptz(session.transaction_time()))
}

fn span(datum: &Datum) -> Result<Interval, SqlError> {
    match datum {
        Datum::Interval(interval) => Ok(*interval),
        other => Err(unexpected(other)),
    }
}

fn find_zone(name: &str) -> Result<TimeZone, SqlError> {
    TimeZone::find(name)
        .ok_or_else(|| SqlError::parameter(format!("time zone \"{name}\" not recognized")))
}

/// Returns the time between two timestamps, or from midnight today to one.
fn age(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let environment = invocation.evaluator.environment;
    let local = |datum: &Datum| -> Result<Timestamp, SqlError> {
        let from = if matches!(datum, Datum::Timestamptz(_)) {
            SqlType::Timestamptz
        } else {
            SqlType::Timestamp
        };
        match convert(datum, &from, &SqlType::Timestamp, environment)? {
            Datum::Timestamp(time) => Ok(time),
            other => Err(unexpected(&other)),
        }
    };
    let (later, earlier) = match arguments {
        [Datum::Int8(_)] => return Err(SqlError::unsupported("age of a transaction id")),
        [earlier] => {
            let now = Datum::Timestamptz(environment.session.transaction_time());
            let today = Date::from_timestamp(local(&now)?).to_timestamp();
            (
                today.ok_or_else(|| datetime_range("timestamp"))?,
                local(earlier)?,
            )
        }
        _ => (local(&arguments[0])?, local(&arguments[1])?),
    };
    if !later.is_finite() || !earlier.is_finite() {
        return Err(datetime_range("interval"));
    }
    interval(later.age(earlier))
}

fn date_bin(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let stride = span(&arguments[0])?;
    if let time @ (Datum::Timestamp(inner) | Datum::Timestamptz(inner)) = &arguments[1]
        && !inner.is_finite()
    {
        return Ok(time.clone());
    }
    if let Datum::Timestamp(origin) | Datum::Timestamptz(origin) = &arguments[2]
        && !origin.is_finite()
    {
        return Err(datetime_range("origin"));
    }
    if stride.months != 0 {
        let message = "timestamps cannot be binned into intervals containing months or years";
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let stride =
        i64::try_from(stride.comparable_micros()).map_err(|_| datetime_range("interval"))?;
    if stride <= 0 {
        let message = "stride must be greater than zero";
        return Err(SqlError::new(SqlState::DATETIME_OVERFLOW, message));
    }
    let range = || datetime_range("timestamp");
    match (&arguments[1], &arguments[2]) {
        (Datum::Timestamp(time), Datum::Timestamp(origin)) => time
            .bin(stride, *origin)
            .map(Datum::Timestamp)
            .ok_or_else(range),
        (Datum::Timestamptz(time), Datum::Timestamptz(origin)) => time
            .bin(stride, *origin)
            .map(Datum::Timestamptz)
            .ok_or_else(range),
        (other, _) => Err(unexpected(other)),
    }
}

/// Returns the part with a name, for a value of a type.
fn find_part(
    name: &str,
    sql_type: &SqlType,
    is_known: impl Fn(&Part) -> bool,
) -> Result<Part, SqlError> {
    Part::find(name).filter(is_known).ok_or_else(|| {
        let unit = name.to_ascii_lowercase();
        SqlError::parameter(format!(
            "unit \"{unit}\" not recognized for type {sql_type}"
        ))
    })
}

fn part_error(error: PartError, name: &str, sql_type: &SqlType) -> SqlError {
    match error {
        PartError::Unsupported => {
            let unit = name.to_ascii_lowercase();
            let message = format!("unit \"{unit}\" not supported for type {sql_type}");
            SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        }
        PartError::OutOfRange => datetime_range("timestamp"),
    }
}

fn extract(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let sql_type = &invocation.types.arguments[1];
    let name = text(&arguments[0])?;
    let part = if name.eq_ignore_ascii_case("mm") {
        Part::Minute
    } else {
        find_part(name, sql_type, |_| true)?
    };
    let zone = invocation.evaluator.environment.session.time_zone();
    let value = match &arguments[1] {
        Datum::Date(date) if invocation.name == "date_part" => {
            // As a timestamp, so hours are 0.
            let midnight = date
                .to_timestamp()
                .ok_or_else(|| datetime_range("timestamp"))?;
            midnight.part(part)
        }
        Datum::Date(date) => date.part(part),
        Datum::Time(time) => time.part(part).map(Some),
        Datum::Timestamp(time) => time.part(part),
        Datum::Timestamptz(time) => time.part_in(part, zone),
        Datum::Interval(interval) => interval.part(part).map(Some),
        other => return Err(unexpected(other)),
    };
    let value = value.map_err(|error| part_error(error, name, sql_type))?;
    Ok(match value {
        None => Datum::Null,
        Some(value) if invocation.name == "date_part" => Datum::Float8(value.to_f64()),
        Some(value) => Datum::Numeric(value),
    })
}

fn date_trunc(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let sql_type = &invocation.types.arguments[1];
    if let time @ (Datum::Timestamp(inner) | Datum::Timestamptz(inner)) = &arguments[1]
        && !inner.is_finite()
    {
        return Ok(time.clone());
    }
    let name = text(&arguments[0])?;
    let part = find_part(name, sql_type, |part| {
        !(Part::DayOfWeek..=Part::Epoch).contains(part)
    })?;
    let session = invocation.evaluator.environment.session;
    let truncated = match &arguments[1] {
        Datum::Timestamp(time) => time.truncate(part).map(Datum::Timestamp),
        Datum::Timestamptz(time) => match arguments.get(2) {
            Some(zone) => time.truncate_in(part, &find_zone(text(zone)?)?),
            None => time.truncate_in(part, session.time_zone()),
        }
        .map(Datum::Timestamptz),
        Datum::Interval(interval) => interval.truncate(part).map(Datum::Interval),
        other => return Err(unexpected(other)),
    };
    truncated.map_err(|error| part_error(error, name, sql_type))
}

/// Converts seconds to the nearest microsecond.
fn to_micros(seconds: f64) -> Option<i64> {
    to_i64(&Datum::Float8(seconds * 1e6), &SqlType::Int8).ok()
}

fn clock_micros(hour: i64, minute: i64, seconds: f64) -> Option<i64> {
    let micros = to_micros(seconds)?;
    let is_valid =
        (0..=24).contains(&hour) && (0..60).contains(&minute) && (0..=60_000_000).contains(&micros);
    is_valid.then(|| (hour * 60 + minute) * 60_000_000 + micros)
}

fn make_date(arguments: &[Datum]) -> Result<Date, SqlError> {
    let [year, month, day] = [0, 1, 2].map(|index| integer(&arguments[index]));
    let (year, month, day) = (year?, month?, day?);
    let range = || {
        let message = format!("date field value out of range: {year}-{month:02}-{day:02}");
        SqlError::new(SqlState::DATETIME_OVERFLOW, message)
    };
    if year == 0 {
        return Err(range());
    }
    // Negative years are BC.
    let astronomical = if year < 0 { year + 1 } else { year };
    Date::from_calendar(astronomical, month, day).ok_or_else(range)
}

fn make_timestamp(arguments: &[Datum], time: (i64, i64, f64)) -> Result<Timestamp, SqlError> {
    let date = make_date(arguments)?;
    let time = clock_micros(time.0, time.1, time.2)
        .and_then(Time::new)
        .ok_or_else(|| {
            let message = format!(
                "time field value out of range: {}:{:02}:{}",
                time.0, time.1, time.2
            );
            SqlError::new(SqlState::DATETIME_OVERFLOW, message)
        })?;
    at_time(date, time.get())
}

/// Returns the time some microseconds after the midnight of a day.
fn at_time(date: Date, micros: i64) -> Result<Timestamp, SqlError> {
    let time = Interval {
        micros,
        ..Interval::ZERO
    };
    let sum = date
        .to_timestamp()
        .and_then(|midnight| midnight.checked_add(time));
    sum.ok_or_else(|| datetime_range("timestamp"))
}

fn make_interval(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let part = |index: usize| integer(&arguments[index]);
    let [years, months, weeks, days, hours, minutes] = [0, 1, 2, 3, 4, 5].map(part);
    let micros = to_micros(float(&arguments[6])?).ok_or_else(|| datetime_range("interval"))?;
    let time = (hours? * 60 + minutes?).checked_mul(60_000_000);
    let time = time.and_then(|time| time.checked_add(micros));
    interval(time.and_then(|micros| {
        Some(Interval {
            months: i32::try_from(years.ok()? * 12 + months.ok()?).ok()?,
            days: i32::try_from(weeks.ok()? * 7 + days.ok()?).ok()?,
            micros,
        })
    }))
}

/// Reports whether two periods overlap; each has a start, and an end or length.
fn overlaps(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let zone = invocation.evaluator.environment.session.time_zone();
    let end = |start: &Datum, end: &Datum| -> Outcome {
        let Datum::Interval(span) = end else {
            return Ok(end.clone());
        };
        let range = || datetime_range("timestamp");
        Ok(match start {
            Datum::Time(time) => Datum::Time(time.wrapping_add(*span)),
            Datum::Timestamp(time) => Datum::Timestamp(time.checked_add(*span).ok_or_else(range)?),
            Datum::Timestamptz(time) => {
                Datum::Timestamptz(time.add_in(*span, zone).ok_or_else(range)?)
            }
            _ => Datum::Null,
        })
    };
    // A period with one known end counts as a moment.
    let period = |start: &Datum, end: Datum| match (start.is_null(), end.is_null()) {
        (true, true) => None,
        (true, false) => Some((end, Datum::Null)),
        (false, false) if end < *start => Some((end, start.clone())),
        _ => Some((start.clone(), end)),
    };
    let one = period(&arguments[0], end(&arguments[0], &arguments[1])?);
    let two = period(&arguments[2], end(&arguments[2], &arguments[3])?);
    let (Some(one), Some(two)) = (one, two) else {
        return Ok(Datum::Null);
    };
    if one.0 == two.0 {
        let is_unknown = one.1.is_null() || two.1.is_null();
        return Ok(if is_unknown {
            Datum::Null
        } else {
            Datum::Bool(true)
        });
    }
    let (earlier, later) = if one.0 < two.0 {
        (one, two)
    } else {
        (two, one)
    };
    Ok(if earlier.1.is_null() {
        Datum::Null
    } else if later.0 < earlier.1 {
        Datum::Bool(true)
    } else if later.1.is_null() {
        Datum::Null
    } else {
        Datum::Bool(false)
    })
}

/// Converts between local time and UTC: `AT TIME ZONE`.
fn timezone(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match &arguments[1] {
        Datum::Timestamp(time) if !time.is_finite() => return Ok(Datum::Timestamptz(*time)),
        Datum::Timestamptz(time) if !time.is_finite() => return Ok(Datum::Timestamp(*time)),
        _ => {}
    }
    let zone = match &arguments[0] {
        Datum::Interval(offset) => {
            if offset.months != 0 || offset.days != 0 {
                let message =
                    format!("interval time zone \"{offset}\" must not include months or days");
                return Err(SqlError::parameter(message));
            }
            let seconds = i32::try_from(offset.micros / 1_000_000);
            TimeZone::from_offset(seconds.map_err(|_| datetime_range("interval"))?)
        }
        name => find_zone(text(name)?)?,
    };
    let range = || datetime_range("timestamp");
    match &arguments[1] {
        Datum::Timestamp(local) => zone
            .to_utc(*local)
            .map(Datum::Timestamptz)
            .ok_or_else(range),
        Datum::Timestamptz(time) => zone.to_local(*time).map(Datum::Timestamp).ok_or_else(range),
        other => Err(unexpected(other)),
    }
}

fn to_char(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let template = text(&arguments[1])?;
    let zone = invocation.evaluator.environment.session.time_zone();
    let moment = match &arguments[0] {
        Datum::Timestamp(time) if time.is_finite() => {
            Moment::of_timestamp(*time, (String::new(), 0))
        }
        Datum::Timestamptz(time) if time.is_finite() => {
            let local = zone
                .to_local(*time)
                .ok_or_else(|| datetime_range("timestamp"))?;
            Moment::of_timestamp(local, zone_at(zone, *time))
        }
        Datum::Interval(interval) => Moment::of_interval(*interval),
        Datum::Timestamp(_) | Datum::Timestamptz(_) => return Ok(Datum::Null),
        number => return text_datum(format_number(number, template)?),
    };
    if template.is_empty() {
        return Ok(Datum::Null);
    }
    text_datum(format_moment(&moment, template)?)
}

fn to_timestamp(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let range = || datetime_range("timestamp");
    if let [Datum::Float8(seconds)] = arguments {
        if seconds.is_infinite() {
            return Ok(Datum::Timestamptz(if *seconds > 0.0 {
                Timestamp::INFINITY
            } else {
                Timestamp::NEGATIVE_INFINITY
            }));
        }
        // PostgreSQL rounds the distance from the year 2000.
        let micros = to_micros(seconds - 946_684_800.0)
            .and_then(|micros| micros.checked_add(946_684_800_000_000));
        let time = micros.and_then(Timestamp::new_finite).ok_or_else(range)?;
        return Ok(Datum::Timestamptz(time));
    }
    let moment = parse_moment(text(&arguments[0])?, text(&arguments[1])?)?;
    let local = at_time(moment.date, moment.micros)?;
    let time = match moment.offset {
        Some(offset) => TimeZone::from_offset(offset).to_utc(local),
        None => invocation
            .evaluator
            .environment
            .session
            .time_zone()
            .to_utc(local),
    };
    let time = Datum::Timestamptz(time.ok_or_else(range)?);
    Ok(ColumnType::Timestamptz(moment.precision).fit(time)?)
}
