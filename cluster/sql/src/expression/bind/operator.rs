//! Operators, comparisons and conditions.

use pyralog_parser::ast::{Expr, ExprKind};
use pyralog_types::{Datum, SqlError};

use super::row::row_fields;
use super::{ExpressionBinder, call, too_complex};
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

impl ExpressionBinder<'_> {
    /// Binds a chain of binary operators from left to right, without recursion.
    pub(super) fn bind_binary(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        let mut chain = Vec::new();
        let mut first = expr;
        while let ExprKind::Binary(left, symbol, right) = &first.kind {
            chain.push((symbol, first.position, &**right));
            first = left;
        }
        if chain.len() > CHAIN_LENGTH_MAX {
            return Err(too_complex());
        }
        let mut result = if let Some(fields) = row_fields(first)
            && let Some((symbol, position, right)) = chain.pop()
        {
            let fields = self.bind_list(fields)?;
            self.operate_on_row(fields, symbol, right)
                .map_err(|error| error.at(position))?
        } else {
            self.bind(first)?
        };
        for (symbol, position, right) in chain.into_iter().rev() {
            let right = self.bind(right)?;
            result = self
                .operate(symbol, vec![result, right])
                .map_err(|error| error.at(position))?;
        }
        Ok(result)
    }

    /// Binds `AND` or `OR`.
    pub(super) fn bind_logic(
        &mut self,
        operands: &[Expr],
        construct: &str,
        join: fn(Vec<Expression>) -> Expression,
    ) -> Result<TypedExpression, SqlError> {
        let operands = operands
            .iter()
            .map(|operand| self.bind_bool(operand, construct));
        Ok(TypedExpression::bool(join(
            operands.collect::<Result<_, _>>()?,
        )))
    }

    /// Applies an operator to one or two operands.
    pub(crate) fn operate(
        &self,
        symbol: &str,
        operands: Vec<TypedExpression>,
    ) -> Result<TypedExpression, SqlError> {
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
            return Err(SqlError::unsupported("this operator"));
        };
        let mut targets = resolved.arguments.clone();
        let comparison = Comparison::find(symbol);
        if comparison.is_some() {
            // Both operands must have the same variant.
            targets = comparable_types(&targets);
        }
        let operands = operands.into_iter().zip(&targets).map(|(operand, target)| {
            if (&operand.sql_type, target) == (&SqlType::Int4, &SqlType::Xid) {
                // There is an operator but no cast. Like `oid`, `xid` is an unsigned number.
                let mut number = self
                    .cast(operand, &SqlType::Oid, TypeModifier::NONE)?
                    .expression;
                crate::expression::simplify(&mut number)?;
                return Ok(TypedExpression::new(number, SqlType::Xid));
            }
            let converted = self.convert(operand, target, CastContext::Explicit)?;
            converted.ok_or_else(|| SqlError::unsupported("this operand"))
        });
        let operands = operands.collect::<Result<Vec<_>, _>>()?;
        let targets: Vec<_> = operands
            .iter()
            .map(|operand| operand.sql_type.clone())
            .collect();
        let operator = if let Some(comparison) = comparison.filter(|_| !needs_types(&targets)) {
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
}

/// Reports whether a comparison fails if it reaches certain fields or elements, which only their types show.
fn needs_types(types: &[SqlType]) -> bool {
    match types {
        [left @ (SqlType::Row(_) | SqlType::Array(_)), right] => {
            !left.has_same_structure(right) || left.check_ordering().is_err()
        }
        _ => false,
    }
}

/// Returns a condition or its negation.
pub(super) fn negate_if(is_negated: bool, condition: Expression) -> TypedExpression {
    TypedExpression::bool(if is_negated {
        negate(condition)
    } else {
        condition
    })
}

/// Negates a condition. A negated comparison is another comparison, which an index may serve.
fn negate(condition: Expression) -> Expression {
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
