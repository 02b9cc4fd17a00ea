//! Functions that both the SQL engine and the validators of a chain call.
//!
//! Arguments are not NULL, and have the types of a signature.
//!
//! Invariant: a result depends only on the arguments, and uses no floating-point numbers, locale or time zone. The golden
//! vectors of `chain/tables` pin it, so a change needs a new version of the chain's rules.

pub mod arithmetic;
mod comparison;
pub mod json;
pub mod string;

pub use self::comparison::Comparison;
use crate::{Datum, InputError, SqlError, SqlState, Text, without_padding};

type Outcome = Result<Datum, SqlError>;

/// Returns the error for an argument that the binder should have converted.
pub fn unexpected(datum: &Datum) -> SqlError {
    let message = format!("unexpected argument {datum:?}");
    SqlError::new(SqlState::INTERNAL, message)
}

/// Returns an argument of a character type.
pub fn text(datum: &Datum) -> Result<&str, SqlError> {
    match datum {
        Datum::Text(text) => Ok(text),
        Datum::Char(text) => Ok(without_padding(text)),
        other => Err(unexpected(other)),
    }
}

/// Returns an argument of an integer type.
pub fn integer(datum: &Datum) -> Result<i64, SqlError> {
    match datum {
        Datum::Int2(number) => Ok((*number).into()),
        Datum::Int4(number) => Ok((*number).into()),
        Datum::Int8(number) => Ok(*number),
        other => Err(unexpected(other)),
    }
}

/// Returns a text as a value. It must not contain the character NUL.
pub fn text_datum(text: impl Into<std::sync::Arc<str>>) -> Result<Datum, SqlError> {
    let text = Text::new(text).map_err(|_| InputError::Nul)?;
    Ok(Datum::Text(text))
}

/// Returns an `integer`.
pub fn int4(number: usize) -> Result<Datum, SqlError> {
    let number = i32::try_from(number).map_err(|_| SqlError::out_of_range("integer"))?;
    Ok(Datum::Int4(number))
}

/// Converts a length or position, which is 0 if it is negative.
pub fn to_usize(number: i64) -> usize {
    usize::try_from(number.max(0)).unwrap_or(usize::MAX)
}
