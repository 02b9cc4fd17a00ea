//! Literals, parameters and typed strings.

use pyralog_types::{Datum, Numeric, SqlError, SqlState};
use sqlparser::ast::{DateTimeField, Expr, Interval, TypedString, Value};

use super::{ExpressionBinder, unsupported_syntax};
use crate::expression::convert::new_text;
use crate::expression::{Expression, TypedExpression};
use crate::sql_type::{SqlType, TypeModifier};

/// Maximum number of parameters: the protocol counts them with 16 bits.
const PARAMETER_COUNT_MAX: usize = 65_535;

impl ExpressionBinder<'_> {
    pub(super) fn bind_value(&self, value: &Value) -> Result<TypedExpression, SqlError> {
        match value {
            Value::Number(digits, _) => number(digits),
            Value::Boolean(value) => Ok(TypedExpression::bool(Expression::Constant(Datum::Bool(
                *value,
            )))),
            Value::Null => Ok(TypedExpression::new(Expression::NULL, SqlType::Unknown)),
            Value::Placeholder(name) => self.parameter(name),
            Value::SingleQuotedString(text)
            | Value::EscapedStringLiteral(text)
            | Value::UnicodeStringLiteral(text)
            | Value::NationalStringLiteral(text) => string(text),
            Value::DollarQuotedString(text) => string(&text.value),
            _ => Err(unsupported_syntax("this kind of literal")),
        }
    }

    fn parameter(&self, name: &str) -> Result<TypedExpression, SqlError> {
        let number = name
            .strip_prefix('$')
            .and_then(|number| number.parse().ok());
        let number: usize = number.ok_or_else(|| {
            let message = format!("syntax error at or near \"{name}\"");
            SqlError::new(SqlState::SYNTAX_ERROR, message)
        })?;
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

    /// Binds `date '2024-05-17'`.
    pub(super) fn bind_typed_string(
        &self,
        typed: &TypedString,
    ) -> Result<TypedExpression, SqlError> {
        let (sql_type, modifier) = self.find_type(&typed.data_type)?;
        let text = self.bind_value(&typed.value.value)?;
        self.cast(text, &sql_type, modifier)
    }

    /// Binds `interval '1 day'` and `interval '1' day`.
    pub(super) fn bind_interval(
        &mut self,
        interval: &Interval,
    ) -> Result<TypedExpression, SqlError> {
        let Expr::Value(value) = &*interval.value else {
            return Err(unsupported_syntax("INTERVAL before an expression"));
        };
        let literal = self.bind_value(&value.value)?;
        let Expression::Constant(Datum::Text(text)) = &literal.expression else {
            return Err(unsupported_syntax("INTERVAL before this literal"));
        };
        let unit = interval
            .last_field
            .as_ref()
            .or(interval.leading_field.as_ref());
        let is_number = text.trim().parse::<f64>().is_ok();
        let literal = match unit.filter(|_| is_number) {
            Some(unit) => string(&format!("{} {}", text.trim(), unit_name(unit)?))?,
            None => literal,
        };
        self.cast(literal, &SqlType::Interval, TypeModifier::NONE)
    }
}

fn unit_name(field: &DateTimeField) -> Result<&'static str, SqlError> {
    Ok(match field {
        DateTimeField::Year | DateTimeField::Years => "year",
        DateTimeField::Month | DateTimeField::Months => "month",
        DateTimeField::Day | DateTimeField::Days => "day",
        DateTimeField::Hour | DateTimeField::Hours => "hour",
        DateTimeField::Minute | DateTimeField::Minutes => "minute",
        DateTimeField::Second | DateTimeField::Seconds => "second",
        _ => return Err(unsupported_syntax("this field of INTERVAL")),
    })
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
pub(super) fn number(digits: &str) -> Result<TypedExpression, SqlError> {
    let (datum, sql_type) = match (digits.parse(), digits.parse()) {
        (Ok(number), _) => (Datum::Int4(number), SqlType::Int4),
        (_, Ok(number)) => (Datum::Int8(number), SqlType::Int8),
        _ => (Datum::Numeric(digits.parse::<Numeric>()?), SqlType::Numeric),
    };
    Ok(TypedExpression::new(Expression::Constant(datum), sql_type))
}
