//! Literals and parameters.

use pyralog_parser::ast::Literal;
use pyralog_types::{Datum, Numeric, SqlError, SqlState};

use super::ExpressionBinder;
use crate::expression::convert::new_text;
use crate::expression::{Expression, TypedExpression};
use crate::sql_type::SqlType;

/// Maximum number of parameters: the protocol counts them with 16 bits.
const PARAMETER_COUNT_MAX: usize = 65_535;

pub(super) fn bind_literal(literal: &Literal) -> Result<TypedExpression, SqlError> {
    let (datum, sql_type) = match literal {
        Literal::Null => (Datum::Null, SqlType::Unknown),
        Literal::Bool(value) => (Datum::Bool(*value), SqlType::Bool),
        Literal::Integer(number) => (Datum::Int4(*number), SqlType::Int4),
        Literal::Number(digits) => return number(digits),
        Literal::String(text) => return string(text),
    };
    Ok(TypedExpression::new(Expression::Constant(datum), sql_type))
}

impl ExpressionBinder<'_> {
    pub(super) fn bind_parameter(&self, number: usize) -> Result<TypedExpression, SqlError> {
        if number == 0 || number > PARAMETER_COUNT_MAX {
            let message = format!("there is no parameter ${number}");
            return Err(SqlError::new(SqlState::UNDEFINED_PARAMETER, message));
        }
        let mut types = self.binder.parameters.borrow_mut();
        if types.len() < number {
            types.resize(number, SqlType::Unknown);
        }
        let sql_type = types[number - 1].clone();
        Ok(TypedExpression::new(
            Expression::Parameter(number - 1),
            sql_type,
        ))
    }
}

fn string(text: &str) -> Result<TypedExpression, SqlError> {
    let text = pyralog_types::Text::new(text).map_err(|_| pyralog_types::InputError::Nul)?;
    let literal = Expression::Constant(Datum::Text(text));
    Ok(TypedExpression::new(literal, SqlType::Unknown))
}

/// Returns a text that a function needs.
pub(super) fn text_constant(text: &str) -> TypedExpression {
    TypedExpression::new(
        Expression::Constant(Datum::Text(new_text(text))),
        SqlType::Text,
    )
}

/// Binds a number: the first of `integer`, `bigint` and `numeric` that holds it.
fn number(digits: &str) -> Result<TypedExpression, SqlError> {
    let (datum, sql_type) = match (digits.parse(), digits.parse()) {
        (Ok(number), _) => (Datum::Int4(number), SqlType::Int4),
        (_, Ok(number)) => (Datum::Int8(number), SqlType::Int8),
        _ => (Datum::Numeric(digits.parse::<Numeric>()?), SqlType::Numeric),
    };
    Ok(TypedExpression::new(Expression::Constant(datum), sql_type))
}
