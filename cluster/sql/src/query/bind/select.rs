//! `SELECT`: the plan nodes between `FROM` and `ORDER BY`.
//!
//! ```text
//! FROM ─ WHERE ─ groups ─ HAVING ─ windows ─ columns ─ DISTINCT ─ ORDER BY ─ LIMIT
//! ```
//!
//! The expressions are bound to the columns of `FROM` first. Each plan node then replaces the results
//! that it provides. A set-returning function runs just before the first plan node that needs it.

use std::sync::Arc;

use pyralog_parser::ast::{Expr, ExprKind, Query, Select, SelectItem};
use pyralog_types::{SqlError, SqlState};

use super::from::Source;
use super::group::Groups;
use super::order::Ordering;
use super::set_function::{needed_sets, place_sets};
use super::{BoundQuery, Context, OutputColumn, name};
use crate::expression::bind::{Clause, Collected, ExpressionBinder, Pending, is_expansion};
use crate::expression::{Expression, TypedExpression, WindowCall};
use crate::position::Locate as _;
use crate::query::plan::{Plan, WindowNode};
use crate::query::scope::{Scope, ScopeColumn};

/// Maximum number of columns and keys of a query, as in PostgreSQL.
const TARGET_COUNT_MAX: usize = 1_664;

/// Expressions of a `SELECT` that the plan nodes change.
#[derive(Default)]
pub(crate) struct Outputs<'s> {
    /// Values of the columns, then further keys of `ORDER BY` and `DISTINCT ON`.
    pub(crate) values: Vec<TypedExpression>,
    pub(crate) columns: Vec<OutputColumn>,
    /// Syntax of the values, with their indexes.
    syntax: Vec<(&'s Expr, usize)>,
    pub(super) having: Option<Expression>,
}

impl<'s> Outputs<'s> {
    fn push(&mut self, name: Arc<str>, value: TypedExpression, column: Option<&ScopeColumn>) {
        self.columns.push(OutputColumn {
            name,
            sql_type: value.sql_type.clone(),
            modifier: value.modifier,
            source: column.and_then(|column| column.source),
        });
        self.values.push(value);
    }

    /// Gives a value without type the type `text`, because rows are compared by it.
    pub(super) fn resolve_type(
        &mut self,
        binder: &ExpressionBinder<'_>,
        index: usize,
    ) -> Result<&TypedExpression, SqlError> {
        let value = &mut self.values[index];
        if value.is_unknown() {
            *value = binder.known(value.clone())?;
            self.columns[index].sql_type = value.sql_type.clone();
        }
        Ok(value)
    }

    /// Binds a key of `GROUP BY`, `ORDER BY` or `DISTINCT ON`: the name or number of a column, or any
    /// expression. Returns it with its index, if it is one of the values.
    pub(super) fn resolve_key(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        expr: &Expr,
        clause: &str,
    ) -> Result<(Option<usize>, TypedExpression), SqlError> {
        binder.binder.environment.session.count_step()?;
        // `GROUP BY` prefers a column of a table to an output column of that name.
        let is_input = binder.clause == Clause::GroupBy
            && matches!(&expr.kind, ExprKind::Column(names)
                if binder.scope.columns.iter().any(|column| *column.name == *names[0]));
        let named = if is_input {
            None
        } else {
            name::find_output(expr, &self.columns, &self.values, clause)?
        };
        let index = if let Some(index) = named {
            index
        } else {
            let value = binder.bind(expr)?;
            let equal = self.values.iter().position(|known| {
                known.sql_type == value.sql_type && known.expression == value.expression
            });
            // Subqueries and volatile calls only have the same syntax.
            let written = || {
                self.syntax
                    .iter()
                    .find(|(known, _)| *known == expr)
                    .map(|(_, index)| *index)
            };
            match equal.or_else(written) {
                Some(index) => index,
                None => return Ok((None, binder.known(value)?)),
            }
        };
        Ok((Some(index), self.resolve_type(binder, index)?.clone()))
    }

    /// Returns the index of a key among the values, to which it is added if it is new.
    pub(super) fn add_key(
        &mut self,
        binder: &mut ExpressionBinder<'_>,
        expr: &'s Expr,
        clause: &str,
    ) -> Result<usize, SqlError> {
        let (known, value) = self.resolve_key(binder, expr, clause)?;
        let index = known.unwrap_or(self.values.len());
        if known.is_none() {
            self.syntax.push((expr, index));
            self.values.push(value);
        }
        check_target_count(self.values.len())?;
        Ok(index)
    }
}

pub(super) fn check_target_count(count: usize) -> Result<(), SqlError> {
    if count > TARGET_COUNT_MAX {
        let message = format!("target lists can have at most {TARGET_COUNT_MAX} entries");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    Ok(())
}

impl Context<'_> {
    /// Binds the clauses of a `SELECT` and of its query over the rows of `FROM`.
    pub(super) fn bind_select(
        &self,
        source: Source,
        select: &Select,
        query: &Query,
    ) -> Result<BoundQuery, SqlError> {
        let mut plan = source.plan.unwrap_or_else(Plan::one_row);
        let scope = Scope {
            relations: &source.relations,
            columns: &source.columns,
            ..self.empty_scope()
        };
        let mut collected = Collected::default();
        collected.subqueries = (!select.group_by.is_empty()).then(Vec::new);
        let mut binder = ExpressionBinder {
            binder: self.binder,
            scope: &scope,
            clause: Clause::Select,
            collected: &mut collected,
            windows: &select.windows,
        };
        let mut outputs = bind_columns(&mut binder, &select.items)?;
        if let Some(condition) = &select.condition {
            binder.clause = Clause::Where;
            plan = plan.filter(Some(binder.bind_condition(condition)?));
        }
        if let Some(having) = &select.having {
            binder.clause = Clause::Having;
            outputs.having = Some(binder.bind_condition(having)?);
        }
        let ordering = Ordering::bind(&mut binder, select, query, &mut outputs)?;
        let groups = Groups::bind(&mut binder, select, &mut outputs)?;
        let counts = self.bind_counts(&scope, query)?;
        binder.check_windows()?;

        self.locking.check_select(select, &collected)?;
        let has_aggregates = !collected.aggregates.is_empty() || !collected.groupings.is_empty();
        if has_aggregates || !groups.sets.is_empty() || outputs.having.is_some() {
            let grouped = groups.apply(plan, &mut outputs, &mut collected, &source.relations);
            plan = grouped.map_err(|error| {
                let exprs = outputs
                    .syntax
                    .iter()
                    .map(|(expr, _)| *expr)
                    .chain(&select.having);
                exprs.fold(error, SqlError::find_in)
            })?;
        }
        if has_aggregates && source.has_working_table {
            let message =
                "aggregate functions are not allowed in a recursive query's recursive term";
            return Err(SqlError::new(SqlState::INVALID_RECURSION, message));
        }
        plan = plan.filter(outputs.having.take());
        plan = add_windows(plan, &mut outputs, &mut collected);
        Ok(ordering.apply(plan, outputs, collected.sets, counts))
    }
}

/// Binds the columns of `SELECT` or `RETURNING`.
pub(crate) fn bind_columns<'s>(
    binder: &mut ExpressionBinder<'_>,
    items: &'s [SelectItem],
) -> Result<Outputs<'s>, SqlError> {
    let mut outputs = Outputs::default();
    for SelectItem { expr, alias } in items {
        if let ExprKind::Wildcard(qualifier) = &expr.kind {
            let columns = binder.scope.find_columns(qualifier);
            for column in columns.map_err(|error| error.at(expr.position))? {
                binder.binder.reserve_expansion(&column.value.expression)?;
                outputs.push(
                    Arc::clone(&column.name),
                    column.value.clone(),
                    Some(&column),
                );
            }
            if let Some(resolved) = binder.binder.resolved {
                resolved.add_expansion(expr, binder.scope)?;
            }
        } else if is_expansion(expr) {
            for (name, value) in binder.bind_fields(expr)? {
                outputs.push(name.into(), value, None);
            }
        } else {
            let value = binder.bind(expr)?;
            let name = alias.as_deref().map_or_else(
                || name::bound_name(expr, binder.collected.subquery_column.as_deref()).into(),
                Arc::from,
            );
            let qualified = binder
                .scope
                .relations
                .iter()
                .flat_map(|relation| &relation.columns);
            let source = qualified.chain(binder.scope.columns).find(|column| {
                column.source.is_some() && column.value.expression == value.expression
            });
            outputs.syntax.push((expr, outputs.values.len()));
            outputs.push(name, value, source);
        }
        check_target_count(outputs.values.len())?;
    }
    Ok(outputs)
}

/// Returns the expressions of a window call that use the input rows.
pub(super) fn window_inputs(call: &mut WindowCall) -> impl Iterator<Item = &mut Expression> {
    let order = call.order.iter_mut().map(|key| &mut key.value.expression);
    call.arguments
        .iter_mut()
        .chain(&mut call.filter)
        .chain(&mut call.partition)
        .chain(order)
}

/// Adds the results of window functions.
fn add_windows(plan: Plan, outputs: &mut Outputs<'_>, collected: &mut Collected) -> Plan {
    let mut calls = std::mem::take(&mut collected.windows);
    if calls.is_empty() {
        return plan;
    }
    let sets = collected.sets.clone();
    let values = outputs.values.iter_mut().map(|value| &mut value.expression);
    let mut later: Vec<_> = values
        .chain(collected.sets.iter_mut().flat_map(|set| &mut set.arguments))
        .collect();
    let inputs: Vec<_> = calls.iter_mut().flat_map(window_inputs).collect();
    let needed = needed_sets(inputs.iter().map(|input| &**input), &sets);
    let users = inputs
        .into_iter()
        .chain(later.iter_mut().map(|value| &mut **value));
    let input = place_sets(plan, needed, &sets, users);
    let width = input.width();
    for expression in later {
        replace(expression, &|pending| match pending {
            Pending::Window(index) => Some(width + index),
            _ => None,
        });
    }
    Plan::Window(Arc::new(WindowNode { input, calls }))
}

/// Replaces pending results by columns.
pub(super) fn replace(expression: &mut Expression, column: &dyn Fn(Pending) -> Option<usize>) {
    if let Expression::Pending(pending) = expression
        && let Some(index) = column(*pending)
    {
        *expression = Expression::Column(index);
        return;
    }
    let replaced = expression.try_for_each_part_mut(&mut |part| {
        replace(part, column);
        Ok(())
    });
    replaced.expect("the visit returns no errors");
}
