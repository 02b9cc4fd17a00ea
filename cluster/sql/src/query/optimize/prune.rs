//! Columns that nobody needs.

use std::sync::Arc;

use crate::expression::Expression;
use crate::query::plan::{AggregateNode, Join, LockRows, Plan, SetOperator, SortKey, WindowNode};

/// Marks the columns of an expression.
fn mark(expression: &Expression, needed: &mut [bool]) {
    expression.for_each_column(&mut |column| needed[column] = true);
}

fn mark_keys(keys: &[SortKey], needed: &mut [bool]) {
    for key in keys {
        mark(&key.value.expression, needed);
    }
}

/// Removes what is not needed from a plan node and those below it.
pub(super) fn prune(plan: &mut Plan, needed: &[bool]) {
    match plan {
        Plan::Values(_)
        | Plan::FunctionScan(_)
        | Plan::CteScan(_)
        | Plan::Counted(_)
        | Plan::Analyze(_)
        | Plan::ColumnarScan(..) => {}
        Plan::VirtualScan(scan) => Arc::make_mut(scan).columns = needed.to_vec(),
        Plan::Scan(scan) => {
            let scan = Arc::make_mut(scan);
            scan.columns = needed.to_vec();
            if let Some(filter) = &scan.filter {
                mark(filter, &mut scan.columns);
            }
        }
        Plan::With(with) => {
            let with = Arc::make_mut(with);
            for cte in &mut with.ctes {
                let all = vec![true; cte.plan.width()];
                prune(&mut cte.plan, &all);
                if let Some((node, _)) = &mut cte.recursion {
                    prune(node, &all);
                }
            }
            prune(&mut with.body, needed);
        }
        Plan::Filter(filter) => {
            let filter = Arc::make_mut(filter);
            let mut needed = needed.to_vec();
            mark(&filter.condition, &mut needed);
            prune(&mut filter.input, &needed);
        }
        Plan::Project(project) => {
            let project = Arc::make_mut(project);
            let mut below = vec![false; project.input.width()];
            for (expression, is_needed) in project.expressions.iter_mut().zip(needed) {
                if *is_needed {
                    mark(expression, &mut below);
                } else if !expression.is_volatile() {
                    *expression = Expression::NULL;
                }
            }
            let expressions = project.expressions.iter();
            expressions.for_each(|expression| mark(expression, &mut below));
            prune(&mut project.input, &below);
        }
        Plan::ProjectSet(set) => {
            let set = Arc::make_mut(set);
            let mut below = needed[..set.input.width()].to_vec();
            let arguments = set.calls.iter().flat_map(|call| &call.arguments);
            arguments.for_each(|argument| mark(argument, &mut below));
            prune(&mut set.input, &below);
        }
        Plan::Barrier(input) => prune(Arc::make_mut(input), needed),
        Plan::Join(join) => prune_join(Arc::make_mut(join), needed),
        Plan::Aggregate(node) => prune_aggregate(Arc::make_mut(node)),
        Plan::Window(node) => prune_window(Arc::make_mut(node), needed),
        Plan::LockRows(node) => prune_lock(Arc::make_mut(node), needed),
        Plan::Sort(sort) => {
            let sort = Arc::make_mut(sort);
            let mut needed = needed.to_vec();
            mark_keys(&sort.keys, &mut needed);
            prune(&mut sort.input, &needed);
        }
        Plan::Distinct(distinct) => {
            let distinct = Arc::make_mut(distinct);
            let mut needed = needed.to_vec();
            match &distinct.keys {
                None => needed.fill(true),
                Some(keys) => keys.iter().for_each(|key| mark(key, &mut needed)),
            }
            prune(&mut distinct.input, &needed);
        }
        Plan::Limit(limit) => {
            let limit = Arc::make_mut(limit);
            let mut needed = needed.to_vec();
            limit
                .ties
                .iter()
                .for_each(|ties| mark_keys(ties, &mut needed));
            prune(&mut limit.input, &needed);
        }
        Plan::SetOperation(operation) => {
            let operation = Arc::make_mut(operation);
            let mut needed = needed.to_vec();
            if !operation.is_all || operation.operator != SetOperator::Union {
                needed.fill(true);
            }
            prune(&mut operation.left, &needed);
            prune(&mut operation.right, &needed);
        }
    }
}

fn prune_join(join: &mut Join, needed: &[bool]) {
    let mut needed = needed.to_vec();
    if let Some(condition) = &join.condition {
        mark(condition, &mut needed);
    }
    let (left, right) = needed.split_at_mut(join.left.width());
    for (left_key, right_key) in &join.keys {
        mark(left_key, left);
        mark(right_key, right);
    }
    let captures = join.captures.iter().flatten();
    captures.for_each(|capture| mark(capture, left));
    prune(&mut join.left, left);
    prune(&mut join.right, right);
}

fn prune_lock(node: &mut LockRows, needed: &[bool]) {
    let mut below = vec![false; node.input.width()];
    for (column, is_needed) in node.columns.iter().zip(needed) {
        below[*column] = *is_needed;
    }
    for origin in &node.origins {
        below[origin.columns.clone()].fill(true);
    }
    prune(&mut node.input, &below);
    prune(&mut node.recheck, needed);
}

fn prune_aggregate(node: &mut AggregateNode) {
    let mut below = vec![false; node.input.width()];
    node.keys.iter().for_each(|key| mark(key, &mut below));
    for aggregate in &node.aggregates {
        let expressions = aggregate.arguments.iter().chain(&aggregate.filter);
        expressions.for_each(|part| mark(part, &mut below));
        mark_keys(&aggregate.order, &mut below);
    }
    prune(&mut node.input, &below);
}

fn prune_window(node: &mut WindowNode, needed: &[bool]) {
    let mut below = needed[..node.input.width()].to_vec();
    for call in &node.calls {
        let expressions = call
            .arguments
            .iter()
            .chain(&call.filter)
            .chain(&call.partition);
        expressions.for_each(|part| mark(part, &mut below));
        mark_keys(&call.order, &mut below);
    }
    prune(&mut node.input, &below);
}
