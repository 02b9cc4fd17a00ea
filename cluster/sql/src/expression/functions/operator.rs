//! Arithmetic and bit operators, and `||`.

use std::sync::Arc;

use pyralog_types::size::datum_bytes;
use pyralog_types::{
    Date, Datum, DivisionError, Interval, Numeric, NumericOverflow, SqlError, SqlState, Time,
    Timestamp,
};

use super::{Functions, array, json, pattern, text_datum, unexpected};
use crate::expression::Comparison;
use crate::expression::convert::{convert, integer as to_integer, to_i64};
use crate::expression::evaluate::Invocation;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("+", add),
    ("-", subtract),
    ("*", multiply),
    ("/", divide),
    ("%", modulo),
    ("&", |invocation, arguments| {
        bits(invocation, arguments, |one, two| one & two)
    }),
    ("|", |invocation, arguments| {
        bits(invocation, arguments, |one, two| one | two)
    }),
    ("#", |invocation, arguments| {
        bits(invocation, arguments, |one, two| one ^ two)
    }),
    ("<<", shift_left),
    (">>", shift_right),
    ("~", pattern::match_or_invert),
    ("||", concatenate),
    ("=", compare),
    ("<>", compare),
    ("<", compare),
    ("<=", compare),
    (">", compare),
    (">=", compare),
];

/// Compares two values of one type.
fn compare(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let comparison = Comparison::find(invocation.name);
    let comparison = comparison.ok_or_else(|| unexpected(&arguments[0]))?;
    let ordering =
        super::compare::compare_operands(&arguments[0], &arguments[1], invocation.types)?;
    Ok(Datum::Bool(comparison.holds(ordering)))
}

/// Returns the error of a division by zero.
pub(super) fn division_by_zero() -> SqlError {
    SqlError::new(SqlState::DIVISION_BY_ZERO, "division by zero")
}

fn overflow() -> SqlError {
    SqlError::new(SqlState::NUMERIC_RANGE, "value out of range: overflow")
}

/// Checks the result of floating-point arithmetic.
pub(super) fn checked_float(
    result: f64,
    can_be_infinite: bool,
    can_be_zero: bool,
) -> Result<f64, SqlError> {
    if result.is_infinite() && !can_be_infinite {
        return Err(overflow());
    }
    if result == 0.0 && !can_be_zero {
        let message = "value out of range: underflow";
        return Err(SqlError::new(SqlState::NUMERIC_RANGE, message));
    }
    Ok(result)
}

pub(super) fn numeric(result: Result<Numeric, NumericOverflow>) -> Outcome {
    let result = result.map_err(|NumericOverflow| {
        SqlError::new(SqlState::NUMERIC_RANGE, "value overflows numeric format")
    });
    result.map(Datum::Numeric)
}

pub(super) fn quotient(result: Result<Numeric, DivisionError>) -> Outcome {
    match result {
        Err(DivisionError::Zero) => Err(division_by_zero()),
        Err(DivisionError::Overflow) => numeric(Err(NumericOverflow)),
        Ok(result) => Ok(Datum::Numeric(result)),
    }
}

/// Applies an operation to integers of any types.
fn integers(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
    operation: impl Fn(i64, i64) -> Option<i64>,
) -> Outcome {
    let result_type = &invocation.types.result;
    let one = to_i64(&arguments[0], result_type)?;
    let two = to_i64(&arguments[1], result_type)?;
    let result = operation(one, two);
    let result = result.ok_or_else(|| SqlError::out_of_range(&result_type.to_string()))?;
    to_integer(result, result_type)
}

/// Applies an operation to floating-point numbers of any types.
fn floats(
    one: &Datum,
    two: &Datum,
    operation: impl Fn(f64, f64) -> f64,
    is_product: bool,
    is_quotient: bool,
) -> Outcome {
    let is_single = matches!((one, two), (Datum::Float4(_), Datum::Float4(_)));
    let (one, two) = (super::float(one)?, super::float(two)?);
    let result = operation(one, two);
    // A single-precision result, calculated with double precision, rounds correctly.
    #[expect(clippy::cast_possible_truncation, reason = "overflows are checked")]
    let single = result as f32;
    let result = if is_single { single.into() } else { result };
    let can_be_infinite = one.is_infinite() || two.is_infinite() && !is_quotient;
    let can_be_zero =
        !is_product && !is_quotient || one == 0.0 || two == 0.0 || is_quotient && two.is_infinite();
    let result = checked_float(result, can_be_infinite, can_be_zero)?;
    Ok(if is_single {
        Datum::Float4(single)
    } else {
        Datum::Float8(result)
    })
}

pub(super) fn datetime_range(type_name: &str) -> SqlError {
    let message = format!("{type_name} out of range");
    SqlError::new(SqlState::DATETIME_OVERFLOW, message)
}

fn timestamp(result: Option<Timestamp>) -> Outcome {
    let result = result.ok_or_else(|| datetime_range("timestamp"))?;
    Ok(Datum::Timestamp(result))
}

pub(super) fn interval(result: Option<Interval>) -> Outcome {
    let result = result.ok_or_else(|| datetime_range("interval"))?;
    Ok(Datum::Interval(result))
}

fn date(result: Option<Date>) -> Outcome {
    Ok(Datum::Date(result.ok_or_else(|| datetime_range("date"))?))
}

fn date_time(date: Date, time: Time) -> Outcome {
    let sum = date.to_timestamp().and_then(|midnight| {
        midnight.checked_add(Interval {
            micros: time.get(),
            ..Interval::ZERO
        })
    });
    timestamp(sum)
}

fn add(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let zone = invocation.evaluator.environment.session.time_zone();
    match arguments {
        [number] => Ok(number.clone()),
        [Datum::Numeric(one), Datum::Numeric(two)] => numeric(one.add(two)),
        [one @ (Datum::Float4(_) | Datum::Float8(_)), two] => {
            floats(one, two, |one, two| one + two, false, false)
        }
        [Datum::Date(day), Datum::Int4(days)] | [Datum::Int4(days), Datum::Date(day)] => {
            date(day.add_days(*days))
        }
        [Datum::Date(date), Datum::Time(time)] | [Datum::Time(time), Datum::Date(date)] => {
            date_time(*date, *time)
        }
        [Datum::Date(date), Datum::Interval(span)] | [Datum::Interval(span), Datum::Date(date)] => {
            timestamp(date.to_timestamp().and_then(|time| time.checked_add(*span)))
        }
        [Datum::Timestamp(time), Datum::Interval(span)]
        | [Datum::Interval(span), Datum::Timestamp(time)] => timestamp(time.checked_add(*span)),
        [Datum::Timestamptz(time), Datum::Interval(span)]
        | [Datum::Interval(span), Datum::Timestamptz(time)] => {
            let sum = time.add_in(*span, zone);
            Ok(Datum::Timestamptz(
                sum.ok_or_else(|| datetime_range("timestamp"))?,
            ))
        }
        [Datum::Time(time), Datum::Interval(span)] | [Datum::Interval(span), Datum::Time(time)] => {
            Ok(Datum::Time(time.wrapping_add(*span)))
        }
        [Datum::Interval(one), Datum::Interval(two)] => interval(one.checked_add(*two)),
        _ => integers(invocation, arguments, i64::checked_add),
    }
}

fn subtract(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
        [number] => negate(invocation, number),
        [Datum::Numeric(one), Datum::Numeric(two)] => numeric(one.subtract(two)),
        [one @ (Datum::Float4(_) | Datum::Float8(_)), two] => {
            floats(one, two, |one, two| one - two, false, false)
        }
        [Datum::Date(day), Datum::Int4(_)] if !day.is_finite() => Ok(Datum::Date(*day)),
        [Datum::Date(day), Datum::Int4(days)] => {
            date(days.checked_neg().and_then(|days| day.add_days(days)))
        }
        [Datum::Date(one), Datum::Date(two)] => {
            if !one.is_finite() || !two.is_finite() {
                let message = "cannot subtract infinite dates";
                return Err(SqlError::new(SqlState::DATETIME_OVERFLOW, message));
            }
            Ok(Datum::Int4(one.get().wrapping_sub(two.get())))
        }
        [Datum::Timestamp(one), Datum::Timestamp(two)]
        | [Datum::Timestamptz(one), Datum::Timestamptz(two)] => {
            if !one.is_finite() || !two.is_finite() {
                let message = "cannot subtract infinite timestamps";
                return Err(SqlError::new(SqlState::DATETIME_OVERFLOW, message));
            }
            interval(one.subtract(*two))
        }
        [Datum::Time(one), Datum::Time(two)] => Ok(Datum::Interval(Interval {
            micros: one.get() - two.get(),
            ..Interval::ZERO
        })),
        [Datum::Interval(one), Datum::Interval(two)] => interval(one.subtract(*two)),
        [Datum::Time(time), Datum::Interval(span)] => {
            Ok(Datum::Time(time.wrapping_add(Interval {
                micros: -(span.micros % 86_400_000_000),
                ..Interval::ZERO
            })))
        }
        [time, Datum::Interval(span)] => {
            let negative = span.negate().ok_or_else(|| datetime_range("interval"))?;
            add(invocation, &[time.clone(), Datum::Interval(negative)])
        }
        [Datum::Jsonb(value), key] => json::remove(value, key),
        _ => integers(invocation, arguments, i64::checked_sub),
    }
}

fn negate(invocation: &Invocation<'_>, number: &Datum) -> Outcome {
    match number {
        Datum::Numeric(number) => Ok(Datum::Numeric(number.negate())),
        Datum::Float4(number) => Ok(Datum::Float4(-number)),
        Datum::Float8(number) => Ok(Datum::Float8(-number)),
        Datum::Interval(span) => interval(span.negate()),
        integer => integers(
            invocation,
            &[integer.clone(), integer.clone()],
            |number, _| number.checked_neg(),
        ),
    }
}

fn multiply(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Numeric(one), Datum::Numeric(two)] => numeric(one.multiply(two)),
        [Datum::Interval(span), Datum::Float8(factor)]
        | [Datum::Float8(factor), Datum::Interval(span)] => {
            interval(span.scale(|part| part * factor))
        }
        [one @ (Datum::Float4(_) | Datum::Float8(_)), two] => {
            floats(one, two, |one, two| one * two, true, false)
        }
        _ => integers(invocation, arguments, i64::checked_mul),
    }
}

fn divide(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Numeric(one), Datum::Numeric(two)] => quotient(one.divide(two)),
        [Datum::Interval(_), Datum::Float8(0.0)] => Err(division_by_zero()),
        [Datum::Interval(span), Datum::Float8(divisor)] => {
            interval(span.scale(|part| part / divisor))
        }
        [one @ (Datum::Float4(_) | Datum::Float8(_)), two] => {
            if super::float(two)? == 0.0 && !super::float(one)?.is_nan() {
                return Err(division_by_zero());
            }
            floats(one, two, |one, two| one / two, false, true)
        }
        [_, Datum::Int2(0) | Datum::Int4(0) | Datum::Int8(0)] => Err(division_by_zero()),
        _ => integers(invocation, arguments, i64::checked_div),
    }
}

pub(super) fn modulo(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Numeric(one), Datum::Numeric(two)] => quotient(one.remainder(two)),
        [_, Datum::Int2(0) | Datum::Int4(0) | Datum::Int8(0)] => Err(division_by_zero()),
        _ => integers(invocation, arguments, |one, two| {
            Some(one.wrapping_rem(two))
        }),
    }
}

fn bits(
    invocation: &Invocation<'_>,
    arguments: &[Datum],
    operation: impl Fn(i64, i64) -> i64,
) -> Outcome {
    integers(invocation, arguments, |one, two| Some(operation(one, two)))
}

/// Shifts by a number of bits, of which only as many count as the processor uses.
fn shift_left(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let distance = shift_distance(&arguments[1])?;
    Ok(match &arguments[0] {
        #[expect(clippy::cast_possible_truncation, reason = "high bits are lost")]
        Datum::Int2(number) => Datum::Int2(i32::from(*number).wrapping_shl(distance) as i16),
        Datum::Int4(number) => Datum::Int4(number.wrapping_shl(distance)),
        Datum::Int8(number) => Datum::Int8(number.wrapping_shl(distance)),
        other => return Err(unexpected(other)),
    })
}

fn shift_right(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let distance = shift_distance(&arguments[1])?;
    Ok(match &arguments[0] {
        #[expect(clippy::cast_possible_truncation, reason = "the number does not grow")]
        Datum::Int2(number) => Datum::Int2(i32::from(*number).wrapping_shr(distance) as i16),
        Datum::Int4(number) => Datum::Int4(number.wrapping_shr(distance)),
        Datum::Int8(number) => Datum::Int8(number.wrapping_shr(distance)),
        other => return Err(unexpected(other)),
    })
}

fn shift_distance(datum: &Datum) -> Result<u32, SqlError> {
    match datum {
        Datum::Int4(distance) => Ok(distance.cast_unsigned()),
        other => Err(unexpected(other)),
    }
}

fn concatenate(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    let types = &invocation.types.arguments;
    invocation.charge_bytes(arguments.iter().map(datum_bytes).sum())?;
    match arguments {
        [Datum::Bytea(one), Datum::Bytea(two)] => {
            Ok(Datum::Bytea([&**one, &**two].concat().into()))
        }
        [Datum::Jsonb(one), Datum::Jsonb(two)] => json::concatenate(one, two),
        [one, two] if invocation.types.result.element().is_some() => {
            match (types[0].element(), types[1].element()) {
                (Some(_), Some(_)) => array::concatenate(one, two),
                (Some(_), None) => array::append(one, two),
                _ => array::prepend(one, two),
            }
        }
        [one, two] => {
            let environment = invocation.evaluator.environment;
            let text = |datum: &Datum, sql_type: &SqlType| {
                convert(datum, sql_type, &SqlType::Text, environment)
            };
            let (one, two) = (text(one, &types[0])?, text(two, &types[1])?);
            let (one, two) = (super::text(&one)?, super::text(&two)?);
            let joined: Arc<str> = [one, two].concat().into();
            text_datum(joined)
        }
        _ => Err(unexpected(&arguments[0])),
    }
}
