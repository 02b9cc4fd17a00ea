//! `UNION`, `INTERSECT` and `EXCEPT`.

use std::sync::Arc;

use pyralog_parser::ast::{Query, QueryBody};
use pyralog_types::{SqlError, SqlState, StatementPart};

use super::from::output_columns;
use super::{BoundQuery, Context, has_order_or_limit, name};
use crate::expression::bind::Clause;
use crate::expression::common_type;
use crate::position::Locate as _;
use crate::query::Scope;
use crate::query::plan::{Plan, SetOperation, SetOperator, SortKey};
use crate::sql_type::{SqlType, TypeModifier};

impl Context<'_> {
    /// Binds a chain of set operations from left to right, without recursion.
    pub(super) fn bind_set_operations(&self, query: &Query) -> Result<BoundQuery, SqlError> {
        let mut chain = Vec::new();
        let mut first = query;
        while let QueryBody::SetOperation {
            operator,
            is_all,
            left,
            right,
        } = &first.body
        {
            chain.push((*operator, *is_all, &**right));
            first = left;
            if first.with.is_some() || has_order_or_limit(first) || !first.locking.is_empty() {
                break;
            }
        }
        let mut bound = self.bind_operand(first)?;
        for (operator, is_all, right) in chain.into_iter().rev() {
            let combined = self.combine(operator, is_all, bound, self.bind_operand(right)?);
            bound = combined.map_err(|error| error.find_in(right))?;
        }
        let keys = self.bind_output_order(&bound, query)?;
        let counts = self.bind_counts(&self.empty_scope(), query)?;
        bound.plan = counts.apply(bound.plan.sort(&keys), keys);
        Ok(bound)
    }

    /// Binds a side of a set operation. Literals of `SELECT` wait for the type of the other side.
    pub(super) fn bind_operand(&self, query: &Query) -> Result<BoundQuery, SqlError> {
        super::lock::check_operand(query)?;
        let mut bound = self.bind_query(query)?;
        if matches!(query.body, QueryBody::Values(_)) {
            bound.finish_types(*self)?;
        }
        Ok(bound)
    }

    /// Binds `ORDER BY` with names or numbers of output columns, the only keys that a set operation allows.
    fn bind_output_order(
        &self,
        bound: &BoundQuery,
        query: &Query,
    ) -> Result<Vec<SortKey>, SqlError> {
        let keys = query.order.iter().map(|key| {
            if let Some(column) = name::find_output(&key.expr, &bound.columns, &[], "ORDER BY")? {
                return SortKey::new(bound.column(column), key);
            }
            // An invalid expression has an error of its own.
            let scope = Scope {
                columns: &output_columns(bound),
                ..self.empty_scope()
            };
            self.with_binder(&scope, Clause::OrderBy, |binder| binder.bind(&key.expr))?;
            let message = "invalid UNION/INTERSECT/EXCEPT ORDER BY clause";
            let detail = "Only result column names can be used, not expressions or functions.";
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
                .with_detail(detail)
                .at_expression(&key.expr))
        });
        keys.collect()
    }

    /// Combines two queries whose columns get common types.
    pub(super) fn combine(
        &self,
        operator: SetOperator,
        is_all: bool,
        mut left: BoundQuery,
        mut right: BoundQuery,
    ) -> Result<BoundQuery, SqlError> {
        let name = match operator {
            SetOperator::Union => "UNION",
            SetOperator::Intersect => "INTERSECT",
            SetOperator::Except => "EXCEPT",
        };
        if left.columns.len() != right.columns.len() {
            let message = format!("each {name} query must have the same number of columns");
            let error = SqlError::new(SqlState::SYNTAX_ERROR, message);
            return Err(error.about(StatementPart::Item(0)));
        }
        let pairs = left.columns.iter().zip(&right.columns);
        let types = pairs.map(|(one, two)| {
            let common = common_type([&one.sql_type, &two.sql_type]);
            common.map_err(|(one, two)| {
                let message = format!("{name} types {one} and {two} cannot be matched");
                SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            })
        });
        let types = types.collect::<Result<Vec<SqlType>, _>>()?;
        if !is_all || operator != SetOperator::Union {
            types.iter().try_for_each(SqlType::check_equality)?;
        }
        let scope = self.empty_scope();
        self.with_binder(&scope, Clause::Select, |binder| {
            left.convert_columns(binder, &types)?;
            right.convert_columns(binder, &types)
        })?;
        let mut columns = left.columns;
        for (column, other) in columns.iter_mut().zip(&right.columns) {
            column.source = None;
            if column.modifier != other.modifier {
                column.modifier = TypeModifier::NONE;
            }
        }
        let operation = SetOperation {
            operator,
            is_all,
            left: left.plan,
            right: right.plan,
        };
        Ok(BoundQuery {
            plan: Plan::SetOperation(Arc::new(operation)),
            columns,
        })
    }
}
