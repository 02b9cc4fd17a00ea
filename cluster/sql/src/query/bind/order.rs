//! `DISTINCT`, `ORDER BY` and `LIMIT`.
//!
//! As in PostgreSQL, columns with volatile or set-returning functions are evaluated after the sort,
//! unless they are keys. So they see the rows in order, and `LIMIT` ends their calls.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_parser::ast::{Expr, ExprKind, Literal, Query, Select};
use pyralog_types::{SqlError, SqlState};

use super::select::Outputs;
use super::set_function::{called_sets, needed_sets, place_sets, project_sets};
use super::{BoundQuery, Context};
use crate::expression::bind::Clause;
use crate::expression::{
    CastContext, Expression, ExpressionBinder, SetCall, TypedExpression, Volatility,
};
use crate::position::Locate as _;
use crate::query::Scope;
use crate::query::plan::{Distinct, Limit, Plan, SortKey};
use crate::sql_type::SqlType;

/// `DISTINCT` and `ORDER BY`, over the values of [`Outputs`].
#[derive(Default)]
pub(super) struct Ordering {
    keys: Vec<SortKey>,
    is_distinct: bool,
    distinct_on: Vec<usize>,
    /// Values by which rows are compared.
    compared: BTreeSet<usize>,
}

/// `LIMIT` and `OFFSET`.
pub(super) struct Counts {
    limit: Option<Expression>,
    offset: Option<Expression>,
    has_ties: bool,
}

impl Ordering {
    pub(super) fn bind<'s>(
        binder: &mut ExpressionBinder<'_>,
        select: &'s Select,
        query: &'s Query,
        outputs: &mut Outputs<'s>,
    ) -> Result<Self, SqlError> {
        let invalid = |message, expr| {
            SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message).at_expression(expr)
        };
        binder.clause = Clause::OrderBy;
        let mut ordering = Self {
            is_distinct: select.distinct.as_ref().is_some_and(Vec::is_empty),
            ..Self::default()
        };
        let mut sorted = Vec::new();
        for key in &query.order {
            let index = outputs.add_key(binder, &key.expr, "ORDER BY")?;
            if ordering.is_distinct && index >= outputs.columns.len() {
                return Err(invalid(
                    "for SELECT DISTINCT, ORDER BY expressions must appear in select list",
                    &key.expr,
                ));
            }
            if ordering.compared.insert(index) {
                let value = TypedExpression {
                    expression: Expression::Column(index),
                    ..outputs.values[index].clone()
                };
                ordering.keys.push(
                    SortKey::new(value, key).map_err(|error| error.at_expression(&key.expr))?,
                );
                sorted.push(index);
            }
        }
        let distinct_on = select.distinct.as_deref().unwrap_or_default();
        for key in distinct_on {
            ordering
                .distinct_on
                .push(outputs.add_key(binder, key, "DISTINCT ON")?);
        }
        if let Some(end) = sorted
            .iter()
            .position(|index| !ordering.distinct_on.contains(index))
            && let Some(late) = ordering
                .distinct_on
                .iter()
                .position(|index| !sorted[..end].contains(index))
        {
            return Err(invalid(
                "SELECT DISTINCT ON expressions must match initial ORDER BY expressions",
                &distinct_on[late],
            ));
        }
        ordering.compared.extend(&ordering.distinct_on);
        if ordering.is_distinct {
            ordering.compared.extend(0..outputs.columns.len());
        }
        for index in &ordering.compared {
            outputs
                .resolve_type(binder, *index)?
                .sql_type
                .check_equality()?;
        }
        Ok(ordering)
    }

    /// Creates the columns of a query, and removes duplicates, sorts and limits.
    pub(super) fn apply(
        self,
        mut plan: Plan,
        outputs: Outputs<'_>,
        mut sets: Vec<SetCall>,
        counts: Counts,
    ) -> BoundQuery {
        let Outputs {
            values, columns, ..
        } = outputs;
        // A literal stays at the top of the plan, where the context gives it a type.
        let visible = values
            .iter()
            .take(columns.len())
            .enumerate()
            .map(|(index, value)| {
                if value.is_unknown()
                    && matches!(
                        value.expression,
                        Expression::Constant(_) | Expression::Parameter(_)
                    )
                {
                    value.expression.clone()
                } else {
                    Expression::Column(index)
                }
            });
        let visible: Vec<_> = visible.collect();
        let mut values: Vec<_> = values.into_iter().map(|value| value.expression).collect();
        let is_complete = values.len() == visible.len()
            && visible
                .iter()
                .all(|value| matches!(value, Expression::Column(_)));

        // Set-returning functions run side by side, so all or none wait for the sort.
        if self.keys.is_empty()
            || !called_sets(self.compared.iter().map(|index| &values[*index])).is_empty()
        {
            plan = place_sets(plan, needed_sets(&values, &sets), &sets, values.iter_mut());
        }
        let postponed = self.postpone(&mut values, &mut sets);
        plan = plan.project(values);
        if self.is_distinct {
            plan = Plan::Distinct(Arc::new(Distinct {
                input: plan,
                keys: None,
            }));
        }
        plan = plan.sort(&self.keys);
        if !self.distinct_on.is_empty() {
            let keys = self
                .distinct_on
                .into_iter()
                .map(Expression::Column)
                .collect();
            plan = Plan::Distinct(Arc::new(Distinct {
                input: plan,
                keys: Some(keys),
            }));
        }
        if let Some(values) = postponed {
            plan = project_sets(plan, values, &sets);
        }
        plan = counts.apply(plan, self.keys);
        let is_plain = self.compared.is_empty() && matches!(plan, Plan::Project(_));
        if !is_complete && !is_plain {
            plan = plan.project(visible);
        }
        BoundQuery { plan, columns }
    }

    /// Takes out the values that wait for the sort, and appends the columns that they need. Returns all
    /// values over the sorted rows; `None` if none waits.
    fn postpone(
        &self,
        values: &mut Vec<Expression>,
        sets: &mut [SetCall],
    ) -> Option<Vec<Expression>> {
        if self.keys.is_empty() {
            return None;
        }
        let waiting = (0..values.len()).filter(|index| {
            let value = &values[*index];
            !self.compared.contains(index)
                && (calls_volatile(value) || !called_sets([value]).is_empty())
        });
        let waiting: Vec<_> = waiting.collect();
        if waiting.is_empty() {
            return None;
        }
        let mut later: Vec<_> = (0..values.len()).map(Expression::Column).collect();
        let needed = needed_sets(&*values, sets);
        let carry = |expression: &mut Expression, values: &mut Vec<Expression>| {
            let mut inputs = BTreeSet::new();
            expression.for_each_column(&mut |column| _ = inputs.insert(column));
            expression.map_columns(&|column| values.len() + inputs.range(..column).count());
            values.extend(inputs.into_iter().map(Expression::Column));
        };
        for index in waiting {
            later[index] = std::mem::replace(&mut values[index], Expression::NULL);
            carry(&mut later[index], values);
        }
        for number in needed {
            for argument in &mut sets[number].arguments {
                carry(argument, values);
            }
        }
        Some(later)
    }
}

/// Reports whether a value calls a volatile function outside of subqueries.
fn calls_volatile(value: &Expression) -> bool {
    value.contains(&mut |part| matches!(part, Expression::Call(call) if call.function.volatility == Volatility::Volatile))
}

impl Counts {
    /// Limits rows that are sorted by `keys`.
    pub(super) fn apply(self, input: Plan, keys: Vec<SortKey>) -> Plan {
        let Self {
            limit,
            offset,
            has_ties,
        } = self;
        if limit.is_none() && offset.is_none() {
            return input;
        }
        Plan::Limit(Arc::new(Limit {
            input,
            limit,
            offset,
            ties: has_ties.then_some(keys),
        }))
    }
}

impl Context<'_> {
    /// Binds `LIMIT` and `OFFSET`.
    pub(super) fn bind_counts(&self, scope: &Scope<'_>, query: &Query) -> Result<Counts, SqlError> {
        let is_null = |limit: &Expr| limit.kind == ExprKind::Literal(Literal::Null);
        if query.has_ties && query.limit.as_ref().is_some_and(is_null) {
            let message = "row count cannot be null in FETCH FIRST ... WITH TIES clause";
            return Err(SqlError::new(SqlState::LIMIT, message));
        }
        let bind = |count: Option<&Expr>, clause| {
            count
                .map(|count| {
                    self.bind_count(scope, count, clause)
                        .map_err(|error| error.at_expression(count))
                })
                .transpose()
        };
        Ok(Counts {
            offset: bind(query.offset.as_ref(), "OFFSET")?,
            limit: bind(query.limit.as_ref(), "LIMIT")?,
            has_ties: query.has_ties,
        })
    }

    fn bind_count(
        &self,
        scope: &Scope<'_>,
        count: &Expr,
        clause: &str,
    ) -> Result<Expression, SqlError> {
        self.with_binder(scope, Clause::Limit, |binder| {
            let count = binder.bind(count)?;
            let found = count.sql_type.clone();
            let Some(count) = binder.convert(count, &SqlType::Int8, CastContext::Assignment)?
            else {
                let message = format!("argument of {clause} must be type bigint, not type {found}");
                return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
            };
            if count
                .expression
                .contains(&mut |part| matches!(part, Expression::Column(_)))
            {
                let message = format!("argument of {clause} must not contain variables");
                return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
            }
            Ok(count.expression)
        })
    }
}
