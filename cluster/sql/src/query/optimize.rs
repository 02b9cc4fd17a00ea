//! Optimization: constants, conditions, keys, indexes, and the order of joins.
//!
//! 1. Constant parts of all expressions are evaluated.
//! 2. Conditions move down to the tables (`push`), where they choose the key or index (`access`).
//!    Inner joins are ordered on the way (`join`), and sorts disappear if an index has the order
//!    (`order`).
//! 3. Columns that nobody needs are not decoded (`prune`).
//!
//! There are no statistics. Estimates come from the kind of a condition: an equality on a unique key
//! finds one row.

pub(super) mod access;
mod barrier;
mod estimate;
mod join;
mod order;
mod prune;

use std::sync::Arc;

use pyralog_types::SqlError;

use super::bind::too_complex;
use super::plan::{
    AggregateNode, Distinct, Filter, Limit, LockRows, Plan, SetOperation, Sort, With,
};
use crate::expression::{Expression, extract_common, replace_nulls, simplify_in};
use crate::session::Session;
use crate::stack::{with_reserved_depth, with_step};

/// Maximum depth of a plan with its expressions. Too low: long chains of joins and `UNION`s are
/// refused. Too high: dropping a plan overflows the stack.
const DEPTH_MAX: usize = 4_000;

/// Returns a bound for the depth of the plan and its expressions, also after [`optimize`].
pub(crate) fn measure(plan: &mut Plan) -> Result<usize, SqlError> {
    with_step(|| {
        let (mut own, mut below) = (0, 0);
        plan.try_for_each_expression_mut(&mut |expression| {
            own = own.max(measure_expression(expression)?);
            Ok(())
        })?;
        plan.try_for_each_input_mut(&mut |input| {
            below = below.max(measure(input)?);
            Ok(())
        })?;
        // Conditions that move down grow by the expressions on their way.
        let depth = 1 + own + below;
        if depth > DEPTH_MAX {
            return Err(too_complex());
        }
        Ok(depth)
    })
}

/// Returns a bound for the depth of an expression with its subqueries.
pub(crate) fn measure_expression(expression: &mut Expression) -> Result<usize, SqlError> {
    with_step(|| {
        let mut depth = 0;
        if let Expression::Subquery(subquery) = expression {
            depth = measure(Arc::make_mut(&mut subquery.plan))?;
        }
        expression.try_for_each_part_mut(&mut |part| {
            depth = depth.max(measure_expression(part)?);
            Ok(())
        })?;
        Ok(depth + 1)
    })
}

/// Returns a plan with the same rows that reads less.
pub(super) fn optimize(mut plan: Plan, session: &dyn Session) -> Result<Plan, SqlError> {
    simplify_plan(&mut plan, session)?;
    let mut plan = push(plan, Vec::new(), session)?;
    let width = plan.width();
    prune::prune(&mut plan, &vec![true; width]);
    Ok(plan)
}

/// Optimizes a plan that was not measured, if it is not too deep.
pub(crate) fn optimize_bounded(mut plan: Plan, session: &dyn Session) -> Result<Plan, SqlError> {
    let depth = measure(&mut plan)?;
    with_reserved_depth(depth, session, || optimize(plan, session))
}

/// Optimizes an expression that does not belong to a plan.
pub(crate) fn optimize_expression(
    expression: &mut Expression,
    session: &dyn Session,
) -> Result<(), SqlError> {
    session.count_step()?;
    let depth = measure_expression(expression)?;
    with_reserved_depth(depth, session, || {
        simplify_in(expression, session)?;
        optimize_subqueries(expression, session)
    })
}

/// Evaluates constants, and optimizes the subqueries of expressions.
fn simplify_plan(plan: &mut Plan, session: &dyn Session) -> Result<(), SqlError> {
    plan.try_for_each_expression_mut(&mut |expression| {
        simplify_in(expression, session)?;
        optimize_subqueries(expression, session)
    })?;
    if let Plan::Filter(filter) = plan {
        let condition = &mut Arc::make_mut(filter).condition;
        replace_nulls(condition);
        extract_common(condition, session)?;
    }
    plan.try_for_each_input_mut(&mut |input| simplify_plan(input, session))
}

fn optimize_subqueries(expression: &mut Expression, session: &dyn Session) -> Result<(), SqlError> {
    if let Expression::Subquery(subquery) = expression {
        let plan = std::mem::replace(&mut subquery.plan, Arc::new(Plan::one_row()));
        subquery.plan = Arc::new(optimize(Arc::unwrap_or_clone(plan), session)?);
    }
    expression.try_for_each_part_mut(&mut |part| optimize_subqueries(part, session))
}

/// Adds conditions, cheap ones first.
fn filter(plan: Plan, mut conditions: Vec<Expression>) -> Plan {
    conditions.sort_by_key(|condition| {
        condition.contains(&mut |part| matches!(part, Expression::Subquery(_)))
    });
    plan.filter(Expression::all(conditions))
}

/// Reports whether all columns of a condition fulfil a rule.
fn uses_only(condition: &Expression, mut rule: impl FnMut(usize) -> bool) -> bool {
    let mut is_valid = true;
    condition.for_each_column(&mut |column| is_valid &= rule(column));
    is_valid
}

/// Reports whether a condition can move below a plan node with these expressions.
fn is_movable(condition: &Expression, expressions: &[Expression]) -> bool {
    let mut used = Vec::new();
    uses_only(condition, |column| {
        let expression = &expressions[column];
        // Several copies of each level would grow exponentially.
        let is_repeated = used.contains(&column);
        used.push(column);
        let is_subquery = |part: &Expression| matches!(part, Expression::Subquery(_));
        expression.is_leaf()
            || !is_repeated
                && !expression.is_volatile()
                && !expression.contains(&mut |part| is_subquery(part))
    })
}

/// Splits conditions into those that each branch of a set operation gets, and those that are too large for that.
fn split_copyable(conditions: Vec<Expression>) -> (Vec<Expression>, Vec<Expression>) {
    /// Too low: branches read rows that a key would skip. Too high: the copies fill the memory.
    const PART_COUNT_MAX: usize = 256;
    let mut count = 0;
    conditions.into_iter().partition(|condition| {
        !condition.contains(&mut |_| {
            count += 1;
            count > PART_COUNT_MAX
        })
    })
}

/// Applies conditions on the columns of a plan node as far down as possible.
fn push(plan: Plan, conditions: Vec<Expression>, session: &dyn Session) -> Result<Plan, SqlError> {
    session.count_step()?;
    Ok(match plan {
        Plan::Filter(node) => push_filter(Arc::unwrap_or_clone(node), conditions, session)?,
        Plan::Project(node) => {
            let node = Arc::unwrap_or_clone(node);
            let (mut below, above): (Vec<_>, Vec<_>) = conditions
                .into_iter()
                .partition(|condition| is_movable(condition, &node.expressions));
            for condition in &mut below {
                condition.substitute_columns(&|column| node.expressions[column].clone());
            }
            filter(
                push(node.input, below, session)?.project(node.expressions),
                above,
            )
        }
        Plan::Barrier(input) => {
            barrier::push_barrier(Arc::unwrap_or_clone(input), conditions, session)?
        }
        Plan::Join(node) => join::push_join(Arc::unwrap_or_clone(node), conditions, session)?,
        Plan::Aggregate(node) => push_aggregate(Arc::unwrap_or_clone(node), conditions, session)?,
        Plan::Window(node) => {
            let mut node = Arc::unwrap_or_clone(node);
            node.input = push(node.input, Vec::new(), session)?;
            filter(Plan::Window(node.into()), conditions)
        }
        Plan::ProjectSet(node) => {
            let mut node = Arc::unwrap_or_clone(node);
            let width = node.input.width();
            let (below, above): (Vec<_>, Vec<_>) = conditions
                .into_iter()
                .partition(|condition| uses_only(condition, |column| column < width));
            node.input = push(node.input, below, session)?;
            filter(Plan::ProjectSet(node.into()), above)
        }
        Plan::Sort(node) => {
            let Sort { input, keys, limit } = Arc::unwrap_or_clone(node);
            order::sort(push(input, conditions, session)?, keys, limit)
        }
        Plan::Distinct(node) => {
            let Distinct { input, keys } = Arc::unwrap_or_clone(node);
            if keys.is_none() {
                let input = push(input, conditions, session)?;
                return Ok(Plan::Distinct(Distinct { input, keys }.into()));
            }
            let input = push(input, Vec::new(), session)?;
            filter(Plan::Distinct(Distinct { input, keys }.into()), conditions)
        }
        Plan::LockRows(node) => push_lock(Arc::unwrap_or_clone(node), conditions, session)?,
        Plan::Limit(node) => {
            let mut node: Limit = Arc::unwrap_or_clone(node);
            let below = match &mut node.input {
                Plan::Project(project) => &mut Arc::make_mut(project).input,
                input => input,
            };
            // The sort evaluates the limit a second time.
            if let (Plan::Sort(sort), None, None) = (below, &node.offset, &node.ties)
                && node
                    .limit
                    .as_ref()
                    .is_some_and(Expression::is_row_independent)
            {
                Arc::make_mut(sort).limit.clone_from(&node.limit);
            }
            node.input = push(node.input, Vec::new(), session)?;
            filter(Plan::Limit(node.into()), conditions)
        }
        Plan::SetOperation(node) => {
            let mut node: SetOperation = Arc::unwrap_or_clone(node);
            let (conditions, above) = split_copyable(conditions);
            node.left = push(node.left, conditions.clone(), session)?;
            node.right = push(node.right, conditions, session)?;
            filter(Plan::SetOperation(node.into()), above)
        }
        Plan::With(node) => {
            let mut node: With = Arc::unwrap_or_clone(node);
            for cte in &mut node.ctes {
                let plan = std::mem::replace(&mut cte.plan, Plan::one_row());
                cte.plan = push(plan, Vec::new(), session)?;
                if let Some((recursion, _)) = &mut cte.recursion {
                    let plan = std::mem::replace(recursion, Plan::one_row());
                    *recursion = push(plan, Vec::new(), session)?;
                }
            }
            node.body = push(node.body, conditions, session)?;
            Plan::With(node.into())
        }
        Plan::Scan(scan) => Plan::Scan(access::choose(&scan, conditions).into()),
        Plan::VirtualScan(scan) => {
            Plan::VirtualScan(access::choose_virtual(&scan, conditions).into())
        }
        plan @ (Plan::Values(_)
        | Plan::FunctionScan(_)
        | Plan::CteScan(_)
        | Plan::Counted(_)
        | Plan::Analyze(_)
        | Plan::ColumnarScan(..)) => filter(plan, conditions),
    })
}

/// Moves the conditions of a filter down, except volatile ones and those that are the same for all rows.
fn push_filter(
    node: Filter,
    mut conditions: Vec<Expression>,
    session: &dyn Session,
) -> Result<Plan, SqlError> {
    let mut own = Vec::new();
    node.condition.into_conjuncts(&mut own);
    let (volatile, own): (Vec<_>, Vec<_>) = own.into_iter().partition(Expression::is_volatile);
    let (own, one_time): (Vec<_>, Vec<_>) = own.into_iter().partition(Expression::has_columns);
    let plan = if volatile.is_empty() {
        conditions.extend(own);
        push(node.input, conditions, session)?
    } else {
        filter(
            filter(push(node.input, own, session)?, volatile),
            conditions,
        )
    };
    Ok(filter(plan, one_time))
}

/// Applies conditions on keys that all groups have before the rows are grouped.
fn push_aggregate(
    mut node: AggregateNode,
    conditions: Vec<Expression>,
    session: &dyn Session,
) -> Result<Plan, SqlError> {
    if node.keys.is_empty() && node.aggregates.is_empty() {
        // The only group exists whatever its rows are.
        node.input = Plan::one_row();
    }
    let sets = node.sets.clone();
    let is_key = |column: usize| sets.iter().all(|set| set.contains(&column));
    let (mut below, above): (Vec<_>, Vec<_>) = conditions.into_iter().partition(|condition| {
        let mut has_column = false;
        condition.for_each_column(&mut |_| has_column = true);
        has_column && uses_only(condition, is_key) && is_movable(condition, &node.keys)
    });
    for condition in &mut below {
        condition.substitute_columns(&|column| node.keys[column].clone());
    }
    node.input = push(node.input, below, session)?;
    Ok(filter(Plan::Aggregate(node.into()), above))
}

/// Applies conditions before rows are locked, and again after a concurrent update.
fn push_lock(
    mut node: LockRows,
    mut conditions: Vec<Expression>,
    session: &dyn Session,
) -> Result<Plan, SqlError> {
    node.recheck = filter(node.recheck, conditions.clone());
    for condition in &mut conditions {
        condition.map_columns(&|column| node.columns[column]);
    }
    // `LIMIT ALL` prefers an index with the order, so that a job queue reads few rows. The actual limit does not
    // bound the sort, because rows may be skipped.
    if let Plan::Sort(sort) = &mut node.input {
        Arc::make_mut(sort).limit = Some(Expression::NULL);
    }
    node.input = push(node.input, conditions, session)?;
    Ok(Plan::LockRows(node.into()))
}
