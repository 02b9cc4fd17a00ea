//! Predicates: `IS`, `BETWEEN`, `IN`, `ANY`, `LIKE` and `CASE`.

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{BinaryOperator, CaseWhen, Expr, ValueWithSpan};

use super::operator::{negate, row_fields, symbol};
use super::{ExpressionBinder, call, unsupported_syntax};
use crate::expression::functions::array;
use crate::expression::resolve::resolve_operator;
use crate::expression::{
    CastContext, Comparison, Expression, Operator, Quantified, TypedExpression, common_type,
};
use crate::sql_type::SqlType;

impl ExpressionBinder<'_> {
    pub(super) fn bind_null_test(
        &mut self,
        operand: &Expr,
        is_null: bool,
    ) -> Result<TypedExpression, SqlError> {
        let test = |value: TypedExpression| {
            let test = Expression::IsNull(Box::new(value.expression));
            if is_null {
                test
            } else {
                Expression::Not(Box::new(test))
            }
        };
        if let Some(fields) = row_fields(operand) {
            // A row is NULL if all its fields are, and not NULL if none is.
            let tests = self.bind_all(fields)?.into_iter().map(test);
            return Ok(TypedExpression::bool(Expression::And(tests.collect())));
        }
        let value = self.bind(operand)?;
        let value = self.known(value)?;
        Ok(TypedExpression::bool(test(value)))
    }

    pub(super) fn bind_truth_test(
        &mut self,
        operand: &Expr,
        expected: Option<bool>,
        is_expected: bool,
        construct: &str,
    ) -> Result<TypedExpression, SqlError> {
        let value = self.bind(operand)?;
        let value = Box::new(self.to_bool(value, construct)?.expression);
        let test = match expected {
            Some(expected) => Expression::IsBool(value, expected),
            None => Expression::IsNull(value),
        };
        Ok(TypedExpression::bool(if is_expected {
            test
        } else {
            Expression::Not(Box::new(test))
        }))
    }

    pub(super) fn bind_distinct(
        &mut self,
        left: &Expr,
        right: &Expr,
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        let operands = vec![self.bind(left)?, self.bind(right)?];
        let (operands, ..) = self.resolve("=", operands)?;
        let mut test = call(array::DISTINCT, operands, SqlType::Bool);
        if is_negated {
            test.expression = Expression::Not(Box::new(test.expression));
        }
        Ok(test)
    }

    pub(super) fn bind_between(
        &mut self,
        value: &Expr,
        low: &Expr,
        high: &Expr,
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        let (low, is_symmetric) = match low {
            Expr::Prefixed { value, .. } => (&**value, true),
            low => (low, false),
        };
        let (value, low, high) = (self.bind(value)?, self.bind(low)?, self.bind(high)?);
        self.share(value, |binder, value| {
            let between = |low: TypedExpression, high: TypedExpression| {
                let low = binder.operate(">=", vec![value.clone(), low])?;
                let high = binder.operate("<=", vec![value.clone(), high])?;
                let test = Expression::And(vec![low.expression, high.expression]);
                Ok::<_, SqlError>(test)
            };
            let test = if is_symmetric {
                let other = between(binder.binder.copy(&high)?, binder.binder.copy(&low)?)?;
                Expression::Or(vec![between(low, high)?, other])
            } else {
                between(low, high)?
            };
            Ok(TypedExpression::bool(if is_negated {
                negate(test)
            } else {
                test
            }))
        })
    }

    /// Binds an expression that uses a value several times, so that it is evaluated once.
    pub(super) fn share(
        &mut self,
        value: TypedExpression,
        bind: impl FnOnce(&mut Self, TypedExpression) -> Result<TypedExpression, SqlError>,
    ) -> Result<TypedExpression, SqlError> {
        if value.expression.is_leaf() {
            return bind(self, value);
        }
        let operand = TypedExpression {
            expression: Expression::Operand,
            ..value.clone()
        };
        let mut bound = bind(self, operand)?;
        bound.expression = Expression::Let(Box::new([value.expression, bound.expression]));
        Ok(bound)
    }

    pub(super) fn bind_in_list(
        &mut self,
        value: &Expr,
        list: &[Expr],
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        if let Some(left) = row_fields(value) {
            let left = self.bind_all(left)?;
            let mut tests = Vec::new();
            for row in list {
                let fields =
                    row_fields(row).ok_or_else(|| unsupported_syntax("a row IN other values"))?;
                if fields.len() != left.len() {
                    let message = "unequal number of entries in row expressions";
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
                let fields = self.bind_all(fields)?;
                let left = left.iter().map(|left| self.binder.copy(left));
                let left = left.collect::<Result<_, _>>()?;
                let test = self.compare_rows(Comparison::Equal, left, fields)?;
                tests.push(test.expression);
            }
            let test = Expression::Or(tests);
            return Ok(TypedExpression::bool(if is_negated {
                negate(test)
            } else {
                test
            }));
        }
        let value = self.bind(value)?;
        let items = self.bind_all(list)?;
        let types = items
            .iter()
            .map(|item| &item.sql_type)
            .chain([&value.sql_type]);
        let is_constant = items
            .iter()
            .all(|item| item.expression.is_row_independent());
        if let Ok(common) = common_type(types)
            && is_constant
            && items.len() > 1
        {
            // Compare with an array, which the optimizer can turn into keys of an index.
            let items = items.into_iter().map(|item| {
                let converted = self.convert(item, &common, CastContext::Implicit)?;
                converted.ok_or_else(|| unsupported_syntax("this IN list"))
            });
            let items = items.collect::<Result<Vec<_>, _>>()?;
            let array = call(array::ARRAY, items, common.array_of());
            let test = self.quantify(value, "=", array, false)?;
            return Ok(TypedExpression::bool(if is_negated {
                negate(test)
            } else {
                test
            }));
        }
        self.share(value, |binder, value| {
            let tests = items.into_iter().map(|item| {
                let test = binder.operate("=", vec![value.clone(), item])?;
                Ok(test.expression)
            });
            let mut tests = tests.collect::<Result<Vec<_>, SqlError>>()?;
            let test = if tests.len() == 1 {
                tests.remove(0)
            } else {
                Expression::Or(tests)
            };
            Ok(TypedExpression::bool(if is_negated {
                negate(test)
            } else {
                test
            }))
        })
    }

    /// Binds `value operator ANY (array)`, or with a subquery.
    pub(super) fn bind_quantified(
        &mut self,
        left: &Expr,
        operator: &BinaryOperator,
        right: &Expr,
        is_all: bool,
    ) -> Result<TypedExpression, SqlError> {
        let symbol = symbol(operator)?;
        let mut inner = right;
        while let Expr::Nested(nested) = inner {
            inner = nested;
        }
        if let Expr::Subquery(query) = inner {
            return self.quantify_subquery(left, &symbol, query, is_all);
        }
        let left = self.bind(left)?;
        let array = self.bind(right)?;
        Ok(TypedExpression::bool(
            self.quantify(left, &symbol, array, is_all)?,
        ))
    }

    fn quantify(
        &self,
        left: TypedExpression,
        symbol: &str,
        array: TypedExpression,
        is_all: bool,
    ) -> Result<Expression, SqlError> {
        let element = if array.is_unknown() {
            SqlType::Unknown
        } else {
            array.sql_type.element().ok_or_else(|| {
                let message = "op ANY/ALL (array) requires array on right side";
                SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
            })?
        };
        let types = [left.sql_type.clone(), element];
        let resolved = resolve_operator(symbol, &types)?;
        if resolved.result != SqlType::Bool {
            let message = "op ANY/ALL (array) requires operator to yield boolean";
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        // The operator sees values of the converted types.
        let probe =
            |sql_type: &SqlType| TypedExpression::new(Expression::Column(0), sql_type.clone());
        let probes = resolved.arguments.iter().map(probe).collect();
        let (probes, operator, _) = self.resolve(symbol, probes)?;
        let left = self.convert(left, &probes[0].sql_type, CastContext::Explicit)?;
        let target = probes[1].sql_type.clone().array_of();
        let array = self.convert(array, &target, CastContext::Explicit)?;
        let (Some(left), Some(array)) = (left, array) else {
            return Err(unsupported_syntax("this operand of ANY or ALL"));
        };
        Ok(Expression::Quantified(Box::new(Quantified {
            left: left.expression,
            operator,
            array: array.expression,
            is_all,
        })))
    }

    /// Finds the operator that compares a value with the columns of a subquery.
    pub(super) fn comparison_operator(
        &self,
        symbol: &str,
        left: TypedExpression,
        right: &SqlType,
    ) -> Result<(Expression, Operator, SqlType), SqlError> {
        let right = TypedExpression::new(Expression::Column(0), right.clone());
        let (operands, operator, _) = self.resolve(symbol, vec![left, right])?;
        let mut operands = operands.into_iter();
        let (Some(left), Some(right)) = (operands.next(), operands.next()) else {
            return Err(unsupported_syntax("this operator"));
        };
        Ok((left.expression, operator, right.sql_type))
    }

    pub(super) fn bind_like(
        &mut self,
        symbol: &str,
        is_negated: bool,
        is_any: bool,
        value: &Expr,
        pattern: &Expr,
        escape: Option<&ValueWithSpan>,
    ) -> Result<TypedExpression, SqlError> {
        let value = self.bind(value)?;
        let mut pattern = self.bind(pattern)?;
        if let Some(escape) = escape {
            let escape = self.bind_value(&escape.value)?;
            pattern = self.call_named("like_escape", vec![pattern, escape])?;
        }
        let test = if is_any {
            self.quantify(value, symbol, pattern, false)?
        } else {
            let symbol = if is_negated {
                format!("!{symbol}")
            } else {
                symbol.to_owned()
            };
            return self.operate(&symbol, vec![value, pattern]);
        };
        Ok(TypedExpression::bool(if is_negated {
            negate(test)
        } else {
            test
        }))
    }

    pub(super) fn bind_similar(
        &mut self,
        is_negated: bool,
        value: &Expr,
        pattern: &Expr,
        escape: Option<&ValueWithSpan>,
    ) -> Result<TypedExpression, SqlError> {
        let value = self.bind(value)?;
        let mut arguments = vec![self.bind(pattern)?];
        if let Some(escape) = escape {
            arguments.push(self.bind_value(&escape.value)?);
        }
        let pattern = self.call_named("similar_to_escape", arguments)?;
        self.operate(if is_negated { "!~" } else { "~" }, vec![value, pattern])
    }

    pub(super) fn bind_case(
        &mut self,
        operand: Option<&Expr>,
        conditions: &[CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<TypedExpression, SqlError> {
        let operand = operand.map(|operand| self.bind(operand)).transpose()?;
        let operand = operand.map(|operand| self.known(operand)).transpose()?;
        let Some(operand) = operand else {
            return self.bind_branches(None, conditions, otherwise);
        };
        self.share(operand, |binder, operand| {
            binder.bind_branches(Some(&operand), conditions, otherwise)
        })
    }

    fn bind_branches(
        &mut self,
        operand: Option<&TypedExpression>,
        conditions: &[CaseWhen],
        otherwise: Option<&Expr>,
    ) -> Result<TypedExpression, SqlError> {
        let mut tests = Vec::new();
        let mut results = Vec::new();
        for branch in conditions {
            let condition = self.bind(&branch.condition)?;
            let condition = match operand {
                Some(operand) => self.operate("=", vec![operand.clone(), condition])?,
                None => self.to_bool(condition, "CASE/WHEN")?,
            };
            tests.push(condition.expression);
            results.push(self.bind(&branch.result)?);
        }
        // PostgreSQL considers the type of ELSE first.
        let otherwise = match otherwise {
            Some(otherwise) => self.bind(otherwise)?,
            None => TypedExpression::new(Expression::NULL, SqlType::Unknown),
        };
        results.insert(0, otherwise);
        let (mut results, common, modifier) = self.unify(results, "CASE")?;
        let otherwise = results.remove(0);
        let branches = tests.into_iter().zip(results).collect();
        Ok(TypedExpression {
            expression: Expression::Case(branches, Box::new(otherwise)),
            sql_type: common,
            modifier,
        })
    }
}
