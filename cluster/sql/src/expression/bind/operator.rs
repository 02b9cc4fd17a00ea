//! Operators, comparisons and conditions.

use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::{BinaryOperator, Expr, ObjectName, UnaryOperator};

use super::literal::{number, text_constant};
use super::{ExpressionBinder, call, too_complex, unsupported_syntax};
use crate::expression::resolve::resolve_operator;
use crate::expression::signature::Routine;
use crate::expression::{
    CallTypes, CastContext, Comparison, Expression, Operator, TypedExpression,
};
use crate::position::Locate as _;
use crate::sql_type::{SqlType, TypeModifier};

/// Maximum number of operators in a chain such as `1 + 1 + 1`. Too low: generated statements are
/// refused. Too high: the stack overflows.
const CHAIN_LENGTH_MAX: usize = 500;

/// Returns the symbol of an operator.
pub(crate) fn symbol(operator: &BinaryOperator) -> Result<String, SqlError> {
    Ok(match operator {
        BinaryOperator::PGCustomBinaryOperator(parts) => match parts.as_slice() {
            [symbol] => symbol.clone(),
            [schema, symbol] if schema.eq_ignore_ascii_case("pg_catalog") => symbol.clone(),
            _ => return Err(unsupported_syntax("an operator of this schema")),
        },
        BinaryOperator::Xor | BinaryOperator::MyIntegerDivide | BinaryOperator::Assignment => {
            return Err(unsupported_syntax("this operator"));
        }
        operator => operator.to_string(),
    })
}

impl ExpressionBinder<'_> {
    /// Binds a chain of binary operators from left to right, without recursion.
    pub(super) fn bind_binary(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        let mut chain = Vec::new();
        let mut first = expr;
        while let Expr::BinaryOp { left, op, right } = first {
            chain.push((op, &**right));
            first = left;
        }
        let is_logical =
            |op: &BinaryOperator| matches!(op, BinaryOperator::And | BinaryOperator::Or);
        if chain.iter().filter(|(op, _)| !is_logical(op)).count() > CHAIN_LENGTH_MAX {
            return Err(too_complex());
        }
        let rows = match chain.last() {
            Some((op, right)) if row_fields(first).is_some() => self.bind_rows(first, op, right)?,
            _ => None,
        };
        let mut result = if let Some(rows) = rows {
            chain.pop();
            rows
        } else {
            self.bind(first)?
        };
        for (op, operand) in chain.into_iter().rev() {
            let right = self.bind(operand)?;
            if is_logical(op) {
                let name = if *op == BinaryOperator::And {
                    "AND"
                } else {
                    "OR"
                };
                let left = self.to_bool(result, name)?;
                let right = self.to_bool(right, name);
                let right = right.map_err(|error| error.at_expression(operand))?;
                result =
                    TypedExpression::bool(join(name == "AND", left.expression, right.expression));
                continue;
            }
            result = self
                .operate(&symbol(op)?, vec![result, right])
                .map_err(|error| error.at_operator_before(operand))?;
        }
        Ok(result)
    }

    /// Binds an operator between two row constructors; `None` if there are none.
    fn bind_rows(
        &mut self,
        left: &Expr,
        operator: &BinaryOperator,
        right: &Expr,
    ) -> Result<Option<TypedExpression>, SqlError> {
        if *operator == BinaryOperator::Overlaps {
            return self.bind_overlaps(left, right).map(Some);
        }
        match Comparison::find(&operator.to_string()) {
            Some(comparison) => self.bind_row_comparison(comparison, left, right),
            None => Ok(None),
        }
    }

    /// Binds `(start, end) OVERLAPS (start, end)`.
    fn bind_overlaps(&mut self, left: &Expr, right: &Expr) -> Result<TypedExpression, SqlError> {
        let mut arguments = Vec::new();
        for (side, row) in [("left", left), ("right", right)] {
            let fields = row_fields(row).filter(|fields| fields.len() == 2);
            let fields = fields.ok_or_else(|| {
                let message =
                    format!("wrong number of parameters on {side} side of OVERLAPS expression");
                SqlError::new(SqlState::SYNTAX_ERROR, message)
            })?;
            arguments.extend(self.bind_all(fields)?);
        }
        self.call_named("overlaps", arguments)
    }

    /// Binds a comparison of two rows column by column; `None` if there are no rows.
    fn bind_row_comparison(
        &mut self,
        comparison: Comparison,
        left: &Expr,
        right: &Expr,
    ) -> Result<Option<TypedExpression>, SqlError> {
        let (Some(left), Some(right)) = (row_fields(left), row_fields(right)) else {
            return Ok(None);
        };
        if left.len() != right.len() {
            let message = "unequal number of entries in row expressions";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        let (left, right) = (self.bind_all(left)?, self.bind_all(right)?);
        self.compare_rows(comparison, left, right).map(Some)
    }

    pub(super) fn compare_rows(
        &self,
        comparison: Comparison,
        left: Vec<TypedExpression>,
        right: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let pairs = left.into_iter().zip(right);
        if matches!(comparison, Comparison::Equal | Comparison::NotEqual) {
            let symbol = if comparison == Comparison::Equal {
                "="
            } else {
                "<>"
            };
            let parts = pairs.map(|(left, right)| {
                let part = self.operate(symbol, vec![left, right])?;
                Ok(part.expression)
            });
            let parts = parts.collect::<Result<Vec<_>, SqlError>>()?;
            return Ok(TypedExpression::bool(if comparison == Comparison::Equal {
                Expression::And(parts)
            } else {
                Expression::Or(parts)
            }));
        }
        // The first difference decides: `a < x OR a = x AND (b < y OR …)`.
        let strict = match comparison {
            Comparison::Less | Comparison::LessOrEqual => "<",
            _ => ">",
        };
        let last = match comparison {
            Comparison::LessOrEqual => "<=",
            Comparison::GreaterOrEqual => ">=",
            _ => strict,
        };
        let mut result: Option<Expression> = None;
        for (left, right) in pairs.rev() {
            result = Some(match result {
                None => self.operate(last, vec![left, right])?.expression,
                Some(rest) => {
                    let is_less = self.operate(
                        strict,
                        vec![self.binder.copy(&left)?, self.binder.copy(&right)?],
                    )?;
                    let is_equal = self.operate("=", vec![left, right])?;
                    let both = Expression::And(vec![is_equal.expression, rest]);
                    Expression::Or(vec![is_less.expression, both])
                }
            });
        }
        Ok(TypedExpression::bool(result.unwrap_or(Expression::NULL)))
    }

    /// Applies an operator to one or two operands.
    pub(crate) fn operate(
        &self,
        symbol: &str,
        operands: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
        let symbol = if symbol == "!=" { "<>" } else { symbol };
        let (operands, operator, result) = self.resolve(symbol, operands)?;
        match operator {
            Operator::Compare(comparison) => {
                let operands: Vec<_> = operands
                    .into_iter()
                    .map(|operand| operand.expression)
                    .collect();
                let operands: [Expression; 2] = operands.try_into().map_err(|_| too_complex())?;
                Ok(TypedExpression::bool(Expression::Compare(
                    comparison,
                    Box::new(operands),
                )))
            }
            Operator::Function(function, _) => Ok(call(function, operands, result)),
        }
    }

    /// Finds an operator and converts its operands.
    pub(super) fn resolve(
        &self,
        symbol: &str,
        operands: Vec<TypedExpression>,
    ) -> Result<(Vec<TypedExpression>, Operator, SqlType), SqlError> {
        let types: Vec<_> = operands
            .iter()
            .map(|operand| operand.sql_type.clone())
            .collect();
        let resolved = resolve_operator(symbol, &types)?;
        let Routine::Scalar(function) = resolved.signature.routine else {
            return Err(unsupported_syntax("this operator"));
        };
        let mut targets = resolved.arguments.clone();
        let comparison = Comparison::find(symbol);
        if comparison.is_some() {
            // Both operands must have the same variant.
            targets = comparable_types(&targets);
        }
        let operands = operands.into_iter().zip(&targets).map(|(operand, target)| {
            let converted = self.convert(operand, target, CastContext::Explicit)?;
            converted.ok_or_else(|| unsupported_syntax("this operand"))
        });
        let operands = operands.collect::<Result<Vec<_>, _>>()?;
        let operator = if let Some(comparison) = comparison {
            Operator::Compare(comparison)
        } else {
            let types = CallTypes {
                arguments: targets,
                result: resolved.result.clone(),
                modifier: TypeModifier::NONE,
                is_spread: false,
            };
            Operator::Function(function, types.into())
        };
        Ok((operands, operator, resolved.result))
    }

    pub(super) fn bind_unary(
        &mut self,
        operator: UnaryOperator,
        operand: &Expr,
    ) -> Result<TypedExpression, SqlError> {
        if operator == UnaryOperator::Minus
            && let Expr::Value(value) = operand
            && let sqlparser::ast::Value::Number(digits, _) = &value.value
        {
            return number(&format!("-{digits}"));
        }
        let value = self.bind(operand)?;
        if operator == UnaryOperator::Not {
            let value = self.to_bool(value, "NOT")?;
            return Ok(TypedExpression::bool(negate(value.expression)));
        }
        self.operate(&operator.to_string(), vec![value])
    }

    pub(super) fn bind_collation(
        &mut self,
        value: &Expr,
        collation: &ObjectName,
    ) -> Result<TypedExpression, SqlError> {
        let name = collation
            .0
            .last()
            .map(ToString::to_string)
            .unwrap_or_default();
        check_collation(name.trim_matches('"'))?;
        let value = self.bind(value)?;
        let value = self.known(value)?;
        let is_text = matches!(
            value.sql_type,
            SqlType::Text | SqlType::Varchar | SqlType::Char | SqlType::Name
        );
        if !is_text {
            let message = format!("collations are not supported by type {}", value.sql_type);
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        Ok(value)
    }

    /// Returns a text argument, for syntax that names a part of a date.
    pub(super) fn text_argument(text: &str) -> TypedExpression {
        text_constant(text)
    }
}

/// Checks the name of a collation. All that exist sort by bytes.
pub(crate) fn check_collation(name: &str) -> Result<(), SqlError> {
    if matches!(name, "C" | "POSIX" | "default" | "ucs_basic") {
        return Ok(());
    }
    let message = format!("collation \"{name}\" for encoding \"UTF8\" does not exist");
    Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message))
}

/// Returns the fields of a row constructor.
pub(super) fn row_fields(expr: &Expr) -> Option<&[Expr]> {
    match expr {
        Expr::Tuple(fields) => Some(fields),
        Expr::Nested(inner) => row_fields(inner),
        _ => None,
    }
}

/// Joins two conditions, of which the left may be a chain already.
pub(super) fn join(is_and: bool, left: Expression, right: Expression) -> Expression {
    match (is_and, left) {
        (true, Expression::And(mut parts)) => {
            parts.push(right);
            Expression::And(parts)
        }
        (false, Expression::Or(mut parts)) => {
            parts.push(right);
            Expression::Or(parts)
        }
        (true, left) => Expression::And(vec![left, right]),
        (false, left) => Expression::Or(vec![left, right]),
    }
}

/// Negates a condition. A negated comparison is another comparison, which an index may serve.
pub(super) fn negate(condition: Expression) -> Expression {
    match condition {
        Expression::Compare(comparison, operands) => {
            Expression::Compare(comparison.negated(), operands)
        }
        Expression::Not(inner) => *inner,
        Expression::Constant(Datum::Bool(value)) => Expression::Constant(Datum::Bool(!value)),
        other => Expression::Not(Box::new(other)),
    }
}

/// Returns the types in which two values have the same variant of [`Datum`].
fn comparable_types(types: &[SqlType]) -> Vec<SqlType> {
    let [left, right] = types else {
        return types.to_vec();
    };
    let wider = |order: &[SqlType]| {
        let found = order
            .iter()
            .find(|candidate| *candidate == left || *candidate == right);
        found
            .cloned()
            .filter(|_| order.contains(left) && order.contains(right))
    };
    let common = wider(&[SqlType::Int8, SqlType::Int4, SqlType::Int2])
        .or_else(|| wider(&[SqlType::Float8, SqlType::Float4]))
        .or_else(|| wider(&[SqlType::Timestamptz, SqlType::Timestamp, SqlType::Date]))
        .or_else(|| wider(&[SqlType::Xid, SqlType::Int4]));
    match common {
        Some(common) => vec![common.clone(), common],
        None => types.to_vec(),
    }
}
