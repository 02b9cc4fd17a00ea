//! Arithmetic and bit operators, and `||`.

use std::sync::Arc;

use pyralog_types::scalar::arithmetic::{self, integers};
pub(super) use pyralog_types::scalar::arithmetic::{
    datetime_range, division_by_zero, interval, numeric, quotient,
};
use pyralog_types::size::datum_bytes;
use pyralog_types::{Datum, SqlError, SqlState};

use super::{Functions, array, json, pattern, text_datum, unexpected};
use crate::expression::Comparison;
use crate::expression::convert::convert;
use crate::expression::evaluate::Invocation;
use crate::sql_type::SqlType;

type Outcome = Result<Datum, SqlError>;

pub(super) const FUNCTIONS: Functions = &[
    ("+", add),
    ("-", subtract),
    ("*", multiply),
    ("/", divide),
    ("%", modulo),
    ("&", |_, arguments| {
        integers(arguments, |one, two| Some(one & two))
    }),
    ("|", |_, arguments| {
        integers(arguments, |one, two| Some(one | two))
    }),
    ("#", |_, arguments| {
        integers(arguments, |one, two| Some(one ^ two))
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

fn add(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
        [one @ (Datum::Float4(_) | Datum::Float8(_)), two] => {
            floats(one, two, |one, two| one + two, false, false)
        }
        [Datum::Timestamptz(time), Datum::Interval(span)]
        | [Datum::Interval(span), Datum::Timestamptz(time)] => {
            let zone = invocation.evaluator.environment.session.time_zone();
            time.add_in(*span, zone)
                .map(Datum::Timestamptz)
                .ok_or_else(|| datetime_range("timestamp"))
        }
        _ => arithmetic::add(arguments),
    }
}

fn subtract(invocation: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Float4(number)] => Ok(Datum::Float4(-number)),
        [Datum::Float8(number)] => Ok(Datum::Float8(-number)),
        [one @ (Datum::Float4(_) | Datum::Float8(_)), two] => {
            floats(one, two, |one, two| one - two, false, false)
        }
        [time @ Datum::Timestamptz(_), Datum::Interval(span)] => {
            add(invocation, &[time.clone(), interval(span.negate())?])
        }
        [Datum::Jsonb(value), key] => json::remove(value, key),
        _ => arithmetic::subtract(arguments),
    }
}

pub(super) fn modulo(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    arithmetic::modulo(arguments)
}

fn multiply(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Interval(span), Datum::Float8(factor)]
        | [Datum::Float8(factor), Datum::Interval(span)] => {
            interval(span.scale(|part| part * factor))
        }
        [one @ (Datum::Float4(_) | Datum::Float8(_)), two] => {
            floats(one, two, |one, two| one * two, true, false)
        }
        _ => arithmetic::multiply(arguments),
    }
}

fn divide(_: &Invocation<'_>, arguments: &[Datum]) -> Outcome {
    match arguments {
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
        _ => arithmetic::divide(arguments),
    }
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
