//! Subqueries within expressions.

use std::sync::Arc;

use pyralog_parser::ast::{Expr, Query};
use pyralog_types::{SqlError, SqlState};

use super::row::{check_row_operator, check_row_result, row_fields};
use super::{ExpressionBinder, call};
use crate::expression::functions::array;
use crate::expression::{Expression, Operator, Subquery, SubqueryKind, TypedExpression};
use crate::query::{BoundQuery, Level, bind_subquery};
use crate::sql_type::SqlType;

/// Maximum number of subqueries of one query that are recognized when they appear again. Too low:
/// `HAVING` cannot repeat a key of `GROUP BY`. Too high: the search takes quadratic time.
const SHARED_COUNT_MAX: usize = 200;

impl ExpressionBinder<'_> {
    /// Gives a subquery the plan of an earlier one with the same syntax, which makes them equal.
    pub(super) fn share_plan(&mut self, expr: &Expr, bound: &mut Expression) {
        let (Some(known), Expression::Subquery(subquery)) = (&mut self.collected.subqueries, bound)
        else {
            return;
        };
        // A constant subquery is valid without being a key.
        if subquery.is_volatile
            || !subquery.captures.iter().any(Expression::has_columns)
                && !matches!(subquery.kind, SubqueryKind::Quantified { .. })
        {
            return;
        }
        if let Some((_, plan)) = known.iter().find(|(syntax, _)| syntax == expr) {
            subquery.plan = Arc::clone(plan);
        } else if known.len() < SHARED_COUNT_MAX {
            known.push((expr.clone(), Arc::clone(&subquery.plan)));
        }
    }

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

    fn subquery(
        kind: SubqueryKind,
        mut query: BoundQuery,
        captures: Vec<Expression>,
    ) -> Expression {
        Expression::Subquery(Box::new(Subquery {
            kind,
            is_volatile: !captures.is_empty() && query.plan.has_volatile(),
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
        self.collected.subquery_column = Some(column.name);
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
        let column = bound.columns[0].clone();
        let values = Self::subquery(SubqueryKind::Array, bound, captures);
        let mut array = TypedExpression::new(values, column.sql_type.clone().array_of());
        if matches!(column.sql_type, SqlType::Array(_)) {
            array = call(array::STACK, vec![array], column.sql_type);
        }
        array.modifier = column.modifier;
        Ok(array)
    }

    pub(super) fn bind_exists(&mut self, query: &Query) -> Result<TypedExpression, SqlError> {
        let (bound, captures) = self.bind_query(query)?;
        let exists = Self::subquery(SubqueryKind::Exists, bound, captures);
        Ok(TypedExpression::bool(exists))
    }

    /// Binds a subquery whose only row is compared with one of `length` fields.
    pub(crate) fn bind_row_subquery(
        &mut self,
        query: &Query,
        length: usize,
    ) -> Result<TypedExpression, SqlError> {
        let (mut bound, captures) = self.bind_query(query)?;
        check_width(&bound, length)?;
        let row = self.build_row((0..length).map(|index| bound.column(index)).collect())?;
        bound.plan = bound.plan.project(vec![row.expression]);
        let value = Self::subquery(SubqueryKind::Scalar, bound, captures);
        Ok(TypedExpression::new(value, row.sql_type))
    }

    /// Binds `value operator ANY (query)`, where the value may be a row.
    pub(super) fn quantify_subquery(
        &mut self,
        value: &Expr,
        symbol: &str,
        query: &Query,
        is_all: bool,
    ) -> Result<TypedExpression, SqlError> {
        let (mut bound, captures) = self.bind_query(query)?;
        let left = match row_fields(value) {
            Some(fields) => self.bind_list(fields)?,
            None => vec![self.bind(value)?],
        };
        check_width(&bound, left.len())?;
        let mut operands = Vec::new();
        let mut operators = Vec::new();
        let mut targets = Vec::new();
        for (index, value) in left.into_iter().enumerate() {
            let (mut pair, operator, result) =
                self.resolve(symbol, vec![value, bound.column(index)])?;
            check_row_result(&result)?;
            targets.push(pair.remove(1).sql_type);
            operands.push(pair.remove(0).expression);
            operators.push(operator);
        }
        check_row_operator(symbol, operands.len())?;
        bound.convert_columns(self, &targets)?;
        let kind = SubqueryKind::Quantified {
            left: operands,
            operators,
            is_all,
        };
        Ok(TypedExpression::bool(Self::subquery(kind, bound, captures)))
    }
}

fn check_width(query: &BoundQuery, expected: usize) -> Result<(), SqlError> {
    let message = match query.columns.len().cmp(&expected) {
        std::cmp::Ordering::Equal => return Ok(()),
        std::cmp::Ordering::Less => "subquery has too few columns",
        std::cmp::Ordering::Greater => "subquery has too many columns",
    };
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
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
