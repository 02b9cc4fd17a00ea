//! Conditions on views with `security_barrier`.
//!
//! An expression can reveal a row by an error or a side effect. So a condition moves below the barrier
//! only if it is *leakproof*: it compares stored columns with values that are known already. That is
//! enough to use keys and indexes.

use std::sync::Arc;

use pyralog_types::SqlError;

use super::{filter, push};
use crate::expression::{Expression, Operator};
use crate::query::plan::Plan;
use crate::session::Session;

/// Applies conditions to the rows of a barrier.
pub(super) fn push_barrier(
    input: Plan,
    conditions: Vec<Expression>,
    session: &dyn Session,
) -> Result<Plan, SqlError> {
    let (below, above): (Vec<_>, Vec<_>) = conditions
        .into_iter()
        .partition(|condition| is_leakproof(condition, &input));
    Ok(filter(
        Plan::Barrier(Arc::new(push(input, below, session)?)),
        above,
    ))
}

fn is_leakproof(condition: &Expression, input: &Plan) -> bool {
    !condition.contains(&mut |part| match part {
        Expression::Column(column) => !is_stored(input, *column),
        Expression::Quantified(list) => !matches!(list.operator, Operator::Compare(_)),
        Expression::Constant(_)
        | Expression::Parameter(_)
        | Expression::Outer(_)
        | Expression::Not(_)
        | Expression::And(_)
        | Expression::Or(_)
        | Expression::IsNull(_)
        | Expression::IsBool(..)
        | Expression::Compare(..) => false,
        _ => true,
    })
}

/// Reports whether a column comes unchanged from a table. A computed one could fail for a hidden row.
fn is_stored(plan: &Plan, column: usize) -> bool {
    match plan {
        Plan::Scan(_) => true,
        Plan::Barrier(input) => is_stored(input, column),
        Plan::Filter(node) => is_stored(&node.input, column),
        Plan::Sort(node) => is_stored(&node.input, column),
        Plan::Project(node) => {
            matches!(node.expressions[column], Expression::Column(below) if is_stored(&node.input, below))
        }
        Plan::Join(join) => match column.checked_sub(join.left.width()) {
            Some(right) => is_stored(&join.right, right),
            None => is_stored(&join.left, column),
        },
        _ => false,
    }
}
