//! Arithmetic of integers, `numeric`, dates and times.

use super::{Outcome, integer};
use crate::{
    ColumnType, Date, Datum, DivisionError, Interval, Numeric, NumericOverflow, SqlError, SqlState,
    Time, Timestamp,
};

/// Applies `+`.
pub fn add(arguments: &[Datum]) -> Outcome {
    match arguments {
        [number] => Ok(number.clone()),
        [Datum::Numeric(one), Datum::Numeric(two)] => numeric(one.add(two)),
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
        [Datum::Time(time), Datum::Interval(span)] | [Datum::Interval(span), Datum::Time(time)] => {
            Ok(Datum::Time(time.wrapping_add(*span)))
        }
        [Datum::Interval(one), Datum::Interval(two)] => interval(one.checked_add(*two)),
        _ => integers(arguments, i64::checked_add),
    }
}

/// Applies `-`.
pub fn subtract(arguments: &[Datum]) -> Outcome {
    match arguments {
        [number] => negate(number),
        [Datum::Numeric(one), Datum::Numeric(two)] => numeric(one.subtract(two)),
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
            add(&[time.clone(), Datum::Interval(negative)])
        }
        _ => integers(arguments, i64::checked_sub),
    }
}

/// Applies `%`.
pub fn modulo(arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Numeric(one), Datum::Numeric(two)] => quotient(one.remainder(two)),
        [_, Datum::Int2(0) | Datum::Int4(0) | Datum::Int8(0)] => Err(division_by_zero()),
        _ => integers(arguments, |one, two| Some(one.wrapping_rem(two))),
    }
}

/// Applies `*`.
pub fn multiply(arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Numeric(one), Datum::Numeric(two)] => numeric(one.multiply(two)),
        _ => integers(arguments, i64::checked_mul),
    }
}

/// Applies `/`.
pub fn divide(arguments: &[Datum]) -> Outcome {
    match arguments {
        [Datum::Numeric(one), Datum::Numeric(two)] => quotient(one.divide(two)),
        [_, Datum::Int2(0) | Datum::Int4(0) | Datum::Int8(0)] => Err(division_by_zero()),
        _ => integers(arguments, i64::checked_div),
    }
}

fn negate(number: &Datum) -> Outcome {
    match number {
        Datum::Numeric(number) => Ok(Datum::Numeric(number.negate())),
        Datum::Interval(span) => interval(span.negate()),
        other => integers(&[Datum::Int2(0), other.clone()], i64::checked_sub),
    }
}

/// Returns the absolute value.
pub fn abs(number: &Datum) -> Outcome {
    match number {
        Datum::Numeric(number) => Ok(Datum::Numeric(number.abs())),
        other if integer(other)? < 0 => negate(other),
        other => Ok(other.clone()),
    }
}

/// Applies an operation to two integers. The result has the wider of their types.
pub fn integers(arguments: &[Datum], operation: impl Fn(i64, i64) -> Option<i64>) -> Outcome {
    let result_type = match arguments {
        [Datum::Int8(_), _] | [_, Datum::Int8(_)] => &ColumnType::Int8,
        [Datum::Int2(_), Datum::Int2(_)] => &ColumnType::Int2,
        _ => &ColumnType::Int4,
    };
    narrow(
        operation(integer(&arguments[0])?, integer(&arguments[1])?),
        result_type,
    )
}

/// Converts an integer or `numeric` to an integer type.
pub fn to_integer(number: &Datum, to: &ColumnType) -> Outcome {
    match number {
        Datum::Numeric(number) if !number.is_finite() => {
            let name = if *number == Numeric::NAN {
                "NaN"
            } else {
                "infinity"
            };
            Err(SqlError::new(
                SqlState::FEATURE_NOT_SUPPORTED,
                format!("cannot convert {name} to {to}"),
            ))
        }
        Datum::Numeric(number) => narrow(number.to_i64(), to),
        other => narrow(Some(integer(other)?), to),
    }
}

fn narrow(number: Option<i64>, to: &ColumnType) -> Outcome {
    let narrowed = number.and_then(|number| match to {
        ColumnType::Int2 => number.try_into().ok().map(Datum::Int2),
        ColumnType::Int4 => number.try_into().ok().map(Datum::Int4),
        _ => Some(Datum::Int8(number)),
    });
    narrowed.ok_or_else(|| SqlError::out_of_range(&to.to_string()))
}

/// Returns the midnight of a date.
pub fn to_timestamp(date: Date) -> Result<Timestamp, SqlError> {
    date.to_timestamp().ok_or_else(|| {
        SqlError::new(
            SqlState::DATETIME_OVERFLOW,
            "date out of range for timestamp",
        )
    })
}

/// Returns the error of a division by zero.
pub fn division_by_zero() -> SqlError {
    SqlError::new(SqlState::DIVISION_BY_ZERO, "division by zero")
}

/// Returns a number, or the error of its overflow.
pub fn numeric(result: Result<Numeric, NumericOverflow>) -> Outcome {
    let result = result.map_err(|NumericOverflow| {
        SqlError::new(SqlState::NUMERIC_RANGE, "value overflows numeric format")
    });
    result.map(Datum::Numeric)
}

/// Returns a quotient, or the error of its division.
pub fn quotient(result: Result<Numeric, DivisionError>) -> Outcome {
    match result {
        Err(DivisionError::Zero) => Err(division_by_zero()),
        Err(DivisionError::Overflow) => numeric(Err(NumericOverflow)),
        Ok(result) => Ok(Datum::Numeric(result)),
    }
}

/// Returns the error of a date or time that its type cannot hold.
pub fn datetime_range(type_name: &str) -> SqlError {
    let message = format!("{type_name} out of range");
    SqlError::new(SqlState::DATETIME_OVERFLOW, message)
}

fn timestamp(result: Option<Timestamp>) -> Outcome {
    let result = result.ok_or_else(|| datetime_range("timestamp"))?;
    Ok(Datum::Timestamp(result))
}

/// Returns an interval, or the error of its overflow.
pub fn interval(result: Option<Interval>) -> Outcome {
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
