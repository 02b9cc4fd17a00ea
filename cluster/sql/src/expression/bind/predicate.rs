//! Predicates: `IS`, `BETWEEN`, `IN`, `ANY` and `CASE`.

use pyralog_parser::ast::{CaseBranch, Expr, ExprKind, Literal, ValueTest};
use pyralog_types::{SqlError, SqlState};

use super::operator::negate_if;
use super::row::{check_lengths, row_fields};
use super::{ExpressionBinder, call};
use crate::expression::coerce::list_element_type;
use crate::expression::functions::array;
use crate::expression::{Expression, Quantified, TypedExpression};
use crate::sql_type::{SqlType, TypeModifier};

fn is_null(value: TypedExpression) -> Expression {
    Expression::IsNull(Box::new(value.expression))
}

/// Joins conditions with `OR`.
fn any(mut conditions: Vec<Expression>) -> Expression {
    if conditions.len() == 1 {
        return conditions.remove(0);
    }
    Expression::Or(conditions)
}

impl ExpressionBinder<'_> {
    pub(super) fn bind_test(
        &mut self,
        operand: &Expr,
        test: ValueTest,
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        let (word, expected) = match test {
            ValueTest::Null => return self.bind_null_test(operand, is_negated),
            ValueTest::True => ("TRUE", Some(true)),
            ValueTest::False => ("FALSE", Some(false)),
            ValueTest::Unknown => ("UNKNOWN", None),
        };
        let not = if is_negated { "NOT " } else { "" };
        let value = Box::new(self.bind_bool(operand, &format!("IS {not}{word}"))?);
        let test = match expected {
            Some(expected) => Expression::IsBool(value, expected),
            None => Expression::IsNull(value),
        };
        Ok(negate_if(is_negated, test))
    }

    /// Binds `IS [NOT] NULL`. A row is NULL if all its fields are, and not NULL if none is.
    fn bind_null_test(
        &mut self,
        operand: &Expr,
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        let test_all = |values: Vec<TypedExpression>| {
            let tests = values
                .into_iter()
                .map(|value| negate_if(is_negated, is_null(value)).expression);
            TypedExpression::bool(Expression::And(tests.collect()))
        };
        if let Some(fields) = row_fields(operand) {
            return Ok(test_all(self.bind_list(fields)?));
        }
        let value = self.bind(operand)?;
        match &value.sql_type {
            SqlType::Row(fields) if !(fields.is_empty() && is_negated) => {
                self.share(value, |this, row| Ok(test_all(this.split_row(&row)?)))
            }
            _ => Ok(negate_if(is_negated, is_null(self.known(value)?))),
        }
    }

    pub(super) fn bind_distinct(
        &mut self,
        left: &Expr,
        right: &Expr,
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        for (value, other) in [(left, right), (right, left)] {
            // This needs no operator, and does not look into rows.
            if matches!(other.kind, ExprKind::Literal(Literal::Null)) {
                let value = self.bind(value)?;
                return Ok(negate_if(!is_negated, is_null(self.known(value)?)));
            }
        }
        let (left, right) = match (row_fields(left), row_fields(right)) {
            (Some(left), Some(right)) => (self.bind_list(left)?, self.bind_list(right)?),
            _ => (vec![self.bind(left)?], vec![self.bind(right)?]),
        };
        check_lengths(&left, &right)?;
        let tests = left.into_iter().zip(right).map(|(left, right)| {
            let (operands, ..) = self.resolve("=", vec![left, right])?;
            Ok(call(array::DISTINCT, operands, SqlType::Bool).expression)
        });
        Ok(negate_if(
            is_negated,
            any(tests.collect::<Result<_, SqlError>>()?),
        ))
    }

    pub(super) fn bind_between(
        &mut self,
        value: &Expr,
        low: &Expr,
        high: &Expr,
        is_symmetric: bool,
    ) -> Result<Expression, SqlError> {
        let orders: &[[&str; 2]] = if is_symmetric {
            &[[">=", "<="], ["<=", ">="]]
        } else {
            &[[">=", "<="]]
        };
        let mut tests = Vec::new();
        if let Some(fields) = row_fields(value) {
            let fields = self.bind_list(fields)?;
            for [first, second] in orders {
                let low = self.operate_on_row(self.copy_fields(&fields)?, first, low)?;
                let high = self.operate_on_row(self.copy_fields(&fields)?, second, high)?;
                tests.push(Expression::And(vec![low.expression, high.expression]));
            }
            return Ok(any(tests));
        }
        let (value, low, high) = (self.bind(value)?, self.bind(low)?, self.bind(high)?);
        let test = self.repeat(value, |this, value| {
            for [first, second] in orders {
                let low = this.operate(
                    first,
                    vec![this.binder.copy(&value)?, this.binder.copy(&low)?],
                )?;
                let high = this.operate(
                    second,
                    vec![this.binder.copy(&value)?, this.binder.copy(&high)?],
                )?;
                tests.push(Expression::And(vec![low.expression, high.expression]));
            }
            Ok(TypedExpression::bool(any(tests)))
        })?;
        Ok(test.expression)
    }

    /// Binds an abbreviation for several comparisons of a value. As in PostgreSQL, each evaluates a volatile one again.
    fn repeat(
        &mut self,
        value: TypedExpression,
        bind: impl FnOnce(&mut Self, TypedExpression) -> Result<TypedExpression, SqlError>,
    ) -> Result<TypedExpression, SqlError> {
        if value.expression.is_volatile() {
            bind(self, value)
        } else {
            self.share(value, bind)
        }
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
    ) -> Result<Expression, SqlError> {
        let mut tests = Vec::new();
        if let Some(fields) = row_fields(value) {
            let fields = self.bind_list(fields)?;
            for item in list {
                let left = self.copy_fields(&fields)?;
                let test = if row_fields(item).is_some() {
                    self.operate_on_row(left, "=", item)?
                } else {
                    self.operate_on_record(left, "=", item)?
                };
                tests.push(test.expression);
            }
            return Ok(any(tests));
        }
        let value = self.bind(value)?;
        let mut items = self.bind_all(list)?;
        // Items without columns form an array, which the optimizer can turn into keys of an index.
        let fixed = items.iter().filter(|item| !item.expression.has_columns());
        let mut array = None;
        if let Some(element) = list_element_type(&value.sql_type, fixed.map(|item| &item.sql_type))
        {
            let elements = items
                .extract_if(.., |item| !item.expression.has_columns())
                .map(|item| self.cast(item, &element, TypeModifier::NONE))
                .collect::<Result<_, _>>()?;
            let elements = call(array::ARRAY, elements, element.array_of());
            if items.is_empty() {
                return self.quantify(value, "=", elements, false);
            }
            array = Some(elements);
        }
        let test = self.repeat(value, |this, value| {
            if let Some(array) = array {
                tests.push(this.quantify(value.clone(), "=", array, false)?);
            }
            for item in items {
                tests.push(
                    this.operate("=", vec![this.binder.copy(&value)?, item])?
                        .expression,
                );
            }
            Ok(TypedExpression::bool(any(tests)))
        })?;
        Ok(test.expression)
    }

    /// Binds `left operator ANY (array)` or `ALL`.
    pub(super) fn quantify(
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
        let element = TypedExpression::new(Expression::NULL, element);
        let (mut operands, operator, result) = self.resolve(symbol, vec![left, element])?;
        if result != SqlType::Bool {
            let message = "op ANY/ALL (array) requires operator to yield boolean";
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        }
        let (element, left) = (operands.remove(1).sql_type, operands.remove(0));
        if matches!(element, SqlType::Array(_)) {
            let message = format!("could not find array type for data type {element}");
            return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
        }
        let array = self.cast(array, &element.array_of(), TypeModifier::NONE)?;
        Ok(Expression::Quantified(Box::new(Quantified {
            left: left.expression,
            operator,
            array: array.expression,
            is_all,
        })))
    }

    pub(super) fn bind_case(
        &mut self,
        operand: Option<&Expr>,
        conditions: &[CaseBranch],
        otherwise: Option<&Expr>,
    ) -> Result<TypedExpression, SqlError> {
        let operand = operand
            .map(|operand| self.bind_independent(operand))
            .transpose()?;
        let operand = operand.map(|operand| self.known(operand)).transpose()?;
        let Some(operand) = operand else {
            return self.bind_branches(None, conditions, otherwise);
        };
        self.check_no_set(&operand.expression, "CASE")?;
        self.share(operand, |binder, operand| {
            binder.bind_branches(Some(&operand), conditions, otherwise)
        })
    }

    fn bind_branches(
        &mut self,
        operand: Option<&TypedExpression>,
        conditions: &[CaseBranch],
        otherwise: Option<&Expr>,
    ) -> Result<TypedExpression, SqlError> {
        let mut tests = Vec::new();
        let mut results = Vec::new();
        for branch in conditions {
            tests.push(if let Some(operand) = operand {
                let other = self.bind_independent(&branch.condition)?;
                self.operate("=", vec![operand.clone(), other])?.expression
            } else {
                self.bind_bool(&branch.condition, "CASE/WHEN")?
            });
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
        let expression = Expression::Case(branches, Box::new(otherwise));
        self.check_no_set(&expression, "CASE")?;
        Ok(TypedExpression {
            expression,
            sql_type: common,
            modifier,
        })
    }
}
