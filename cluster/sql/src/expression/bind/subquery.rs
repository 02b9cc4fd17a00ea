//! Subqueries within expressions.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{Expr, Query};

use super::{ExpressionBinder, call};
use crate::expression::functions::array;
use crate::expression::{Expression, Operator, Subquery, SubqueryKind, TypedExpression};
use crate::query::{BoundQuery, Level, bind_subquery};
use crate::sql_type::SqlType;

impl ExpressionBinder<'_> {
    /// Binds a query that may use the columns in scope. Returns it with the values that it uses.
    fn bind_query(&mut self, query: &Query) -> Result<(BoundQuery, Vec<Expression>), SqlError> {
        let level = Level::new(self.scope);
        let bound = bind_subquery(self.binder, query, &level)?;
        Ok((bound, level.into_captures()))
    }

    fn single_column(query: &BoundQuery) -> Result<(), SqlError> {
        if query.columns.len() == 1 {
            return Ok(());
        }
        let message = "subquery must return only one column";
        Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
    }

    fn subquery(kind: SubqueryKind, query: BoundQuery, captures: Vec<Expression>) -> Expression {
        Expression::Subquery(Box::new(Subquery {
            kind,
            plan: Arc::new(query.plan),
            captures,
        }))
    }

    pub(super) fn bind_scalar_subquery(
        &mut self,
        query: &Query,
    ) -> Result<TypedExpression, SqlError> {
        let (bound, captures) = self.bind_query(query)?;
        Self::single_column(&bound)?;
        let column = bound.columns[0].clone();
        Ok(TypedExpression {
            expression: Self::subquery(SubqueryKind::Scalar, bound, captures),
            sql_type: column.sql_type,
            modifier: column.modifier,
        })
    }

    pub(super) fn bind_array_subquery(
        &mut self,
        query: &Query,
    ) -> Result<TypedExpression, SqlError> {
        let (bound, captures) = self.bind_query(query)?;
        Self::single_column(&bound)?;
        let element = bound.columns[0].sql_type.clone();
        let array_type = if element.element().is_some() {
            element
        } else {
            element.array_of()
        };
        let array = Self::subquery(SubqueryKind::Array, bound, captures);
        Ok(TypedExpression::new(array, array_type))
    }

    pub(super) fn bind_exists(
        &mut self,
        query: &Query,
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        let (bound, captures) = self.bind_query(query)?;
        let exists = Self::subquery(SubqueryKind::Exists, bound, captures);
        Ok(TypedExpression::bool(if is_negated {
            Expression::Not(Box::new(exists))
        } else {
            exists
        }))
    }

    pub(super) fn bind_in_subquery(
        &mut self,
        value: &Expr,
        query: &Query,
        is_negated: bool,
    ) -> Result<TypedExpression, SqlError> {
        let mut test = self.quantify_subquery(value, "=", query, false)?;
        if is_negated {
            test.expression = Expression::Not(Box::new(test.expression));
        }
        Ok(test)
    }

    /// Binds `value operator ANY (query)`, where the value may be a row.
    pub(super) fn quantify_subquery(
        &mut self,
        value: &Expr,
        symbol: &str,
        query: &Query,
        is_all: bool,
    ) -> Result<TypedExpression, SqlError> {
        let mut inner = value;
        while let Expr::Nested(nested) = inner {
            inner = nested;
        }
        let left = match inner {
            Expr::Tuple(fields) => self.bind_all(fields)?,
            other => vec![self.bind(other)?],
        };
        let (mut bound, captures) = self.bind_query(query)?;
        if left.len() != bound.columns.len() {
            let problem = if bound.columns.len() > left.len() {
                "many"
            } else {
                "few"
            };
            let message = format!("subquery has too {problem} columns");
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        let mut operands = Vec::new();
        let mut operators = Vec::new();
        let mut targets = Vec::new();
        for (value, column) in left.into_iter().zip(&bound.columns) {
            let (operand, operator, target) =
                self.comparison_operator(symbol, value, &column.sql_type)?;
            operands.push(operand);
            operators.push(operator);
            targets.push(target);
        }
        bound.convert_columns(self, &targets)?;
        let kind = SubqueryKind::Quantified {
            left: operands,
            operators,
            is_all,
        };
        Ok(TypedExpression::bool(Self::subquery(kind, bound, captures)))
    }

    /// Returns a row of values, for a relation that is used as one.
    pub(crate) fn row_of(fields: Vec<TypedExpression>, row_type: SqlType) -> TypedExpression {
        call(array::ROW, fields, row_type)
    }
}

impl PartialEq for Operator {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Compare(one), Self::Compare(two)) => one == two,
            (Self::Function(one, _), Self::Function(two, _)) => one.name == two.name,
            _ => false,
        }
    }
}
