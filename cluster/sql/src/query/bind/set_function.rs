//! Placement of the set-returning functions of expressions.
//!
//! Invariant: a call has a higher number than the calls in its arguments.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::select::replace;
use crate::expression::{Expression, Pending, SetCall};
use crate::query::plan::{Plan, ProjectSet};

/// Returns the numbers of the outermost calls in expressions.
pub(super) fn called_sets<'e>(
    expressions: impl IntoIterator<Item = &'e Expression>,
) -> BTreeSet<usize> {
    let mut numbers = BTreeSet::new();
    for expression in expressions {
        expression.contains(&mut |part| {
            if let Expression::Pending(Pending::Set(number)) = part {
                numbers.insert(*number);
            }
            false
        });
    }
    numbers
}

/// Returns the numbers of all calls in expressions.
pub(super) fn needed_sets<'e>(
    expressions: impl IntoIterator<Item = &'e Expression>,
    sets: &[SetCall],
) -> BTreeSet<usize> {
    let mut needed = BTreeSet::new();
    let mut rest = called_sets(expressions);
    while let Some(number) = rest.pop_last() {
        needed.insert(number);
        rest.extend(called_sets(&sets[number].arguments));
    }
    needed
}

/// Adds the results of the needed calls to a plan, and makes `users` read them. Calls with the same
/// depth of nested calls run side by side.
pub(super) fn place_sets<'e>(
    mut plan: Plan,
    mut needed: BTreeSet<usize>,
    sets: &[SetCall],
    users: impl Iterator<Item = &'e mut Expression>,
) -> Plan {
    if needed.is_empty() {
        return plan;
    }
    let mut columns = BTreeMap::new();
    let resolve = |expression: &mut Expression, columns: &BTreeMap<Pending, usize>| {
        replace(expression, &|pending| columns.get(&pending).copied());
    };
    while !needed.is_empty() {
        let (ready, rest): (BTreeSet<usize>, _) = needed
            .iter()
            .partition(|number| called_sets(&sets[**number].arguments).is_disjoint(&needed));
        needed = rest;
        let mut calls: Vec<_> = ready.iter().map(|number| sets[*number].clone()).collect();
        for argument in calls.iter_mut().flat_map(|call| &mut call.arguments) {
            resolve(argument, &columns);
        }
        columns.extend(ready.into_iter().map(Pending::Set).zip(plan.width()..));
        plan = Plan::ProjectSet(Arc::new(ProjectSet { input: plan, calls }));
    }
    users.for_each(|user| resolve(user, &columns));
    plan
}

/// Projects the rows of a plan to expressions that may call set-returning functions.
pub(crate) fn project_sets(plan: Plan, mut expressions: Vec<Expression>, sets: &[SetCall]) -> Plan {
    let needed = needed_sets(&expressions, sets);
    place_sets(plan, needed, sets, expressions.iter_mut()).project(expressions)
}
