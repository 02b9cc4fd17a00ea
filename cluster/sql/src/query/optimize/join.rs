//! Order and method of joins.
//!
//! Inner joins next to each other are one group of relations with conditions. [`join_order`] chooses
//! their order. If few rows meet a table that has a fitting key or index, it is looked up for each row.

use std::ops::Range;
use std::sync::Arc;

use pyralog_types::SqlError;

use super::estimate::{estimate, rows};
use super::{filter, push, uses_only};
use crate::estimate::{JoinInput, join_order};
use crate::expression::{Comparison, Expression};
use crate::query::plan::{Join, JoinKind, Plan};
use crate::session::Session;

/// Relation of a group.
struct Leaf {
    /// Plan node with its own conditions.
    plan: Plan,
    /// The same before the conditions chose an access, if it is a table or system relation.
    table: Option<(Plan, Vec<Expression>)>,
    /// First column in the row of the group.
    offset: usize,
    width: usize,
}

impl Leaf {
    fn contains(&self, column: usize) -> bool {
        (self.offset..self.offset + self.width).contains(&column)
    }
}

fn conjuncts(condition: Option<Expression>) -> Vec<Expression> {
    let mut conjuncts = Vec::new();
    if let Some(condition) = condition {
        condition.into_conjuncts(&mut conjuncts);
    }
    conjuncts
}

/// Applies conditions to a join.
pub(super) fn push_join(
    join: Join,
    conditions: Vec<Expression>,
    session: &dyn Session,
) -> Result<Plan, SqlError> {
    if join.kind == JoinKind::Inner && join.captures.is_none() {
        let mut leaves = Vec::new();
        let mut all = conditions;
        flatten(Plan::Join(join.into()), 0, &mut leaves, &mut all);
        return order_group(leaves, all, session);
    }
    if let Some(plan) = avoid_product(&join, &conditions) {
        return push(plan, conditions, session);
    }
    let width = join.left.width();
    let is_left = |column: usize| column < width;
    let can_push_left = matches!(join.kind, JoinKind::Inner | JoinKind::Left);
    let (left, rest): (Vec<_>, Vec<_>) = conditions
        .into_iter()
        .partition(|condition| can_push_left && uses_only(condition, is_left));
    let can_push_right = join.kind == JoinKind::Right;
    let (mut right, above): (Vec<_>, Vec<_>) = rest
        .into_iter()
        .partition(|condition| can_push_right && uses_only(condition, |column| !is_left(column)));
    let mut own = Vec::new();
    for condition in conjuncts(join.condition) {
        // The side that is not kept whole may drop rows early.
        let is_right = uses_only(&condition, |column| !is_left(column));
        if join.kind == JoinKind::Left
            && is_right
            && !condition.is_volatile()
            && join.captures.is_none()
        {
            right.push(condition);
        } else {
            own.push(condition);
        }
    }
    for condition in &mut right {
        condition.map_columns(&|column| column - width);
    }
    let left = push(join.left, left, session)?;
    if join.captures.is_some() {
        let joined = Join {
            left,
            right: push(join.right, right, session)?,
            condition: Expression::all(own),
            ..join
        };
        return Ok(filter(Plan::Join(joined.into()), above));
    }
    let table = is_table(&join.right).then(|| (join.right.clone(), right.clone()));
    let right = push(join.right, right, session)?;
    let (keys, rest) = split_keys(own, &|column| column < width, width);
    let joined = if join.kind == JoinKind::Left
        && let Some(found) = lookup_join(
            JoinKind::Left,
            &left,
            table.as_ref(),
            &right,
            &keys,
            &rest,
            session,
        )? {
        found
    } else {
        Plan::Join(Arc::new(Join {
            kind: join.kind,
            left,
            right,
            captures: None,
            keys,
            condition: Expression::all(rest),
        }))
    };
    Ok(filter(joined, above))
}

/// Moves a `LATERAL` relation to the only side of a product that it uses, if no condition links the
/// sides directly. Its values may link them.
fn avoid_product(join: &Join, conditions: &[Expression]) -> Option<Plan> {
    let (JoinKind::Inner, Some(captures), Plan::Join(product)) =
        (join.kind, &join.captures, &join.left)
    else {
        return None;
    };
    if product.kind != JoinKind::Inner || product.captures.is_some() || product.condition.is_some()
    {
        return None;
    }
    let (middle, end) = (product.left.width(), join.left.width());
    let is_within = |value: &Expression, columns: Range<usize>| {
        uses_only(value, |column| columns.contains(&column))
    };
    let is_link = |condition: &Expression| {
        is_within(condition, 0..end)
            && !is_within(condition, 0..middle)
            && !is_within(condition, middle..end)
    };
    let needs_both = |condition: &Expression| {
        !is_within(condition, 0..end) && !is_within(condition, end..usize::MAX)
    };
    let may_link = conditions.iter().chain(&join.condition).any(needs_both);
    if !may_link || conditions.iter().any(is_link) || join.right.clone().has_volatile() {
        return None;
    }
    let pair = |left, right, captures| {
        Plan::Join(Arc::new(Join {
            kind: JoinKind::Inner,
            left,
            right,
            captures,
            keys: Vec::new(),
            condition: None,
        }))
    };
    let (first, second, lateral) = (
        product.left.clone(),
        product.right.clone(),
        join.right.clone(),
    );
    let mut captures = captures.clone();
    let plan = if captures.iter().all(|value| is_within(value, 0..middle)) {
        let added = lateral.width();
        let columns = (0..middle)
            .chain(middle + added..end + added)
            .chain(middle..middle + added);
        pair(pair(first, lateral, Some(captures)), second, None)
            .project(columns.map(Expression::Column).collect())
    } else if captures.iter().all(|value| is_within(value, middle..end)) {
        for capture in &mut captures {
            capture.map_columns(&|column| column - middle);
        }
        pair(first, pair(second, lateral, Some(captures)), None)
    } else {
        return None;
    };
    Some(plan.filter(join.condition.clone()))
}

/// Collects the relations and conditions of adjacent inner joins.
fn flatten(plan: Plan, offset: usize, leaves: &mut Vec<Leaf>, conditions: &mut Vec<Expression>) {
    match plan {
        Plan::Join(join) if join.kind == JoinKind::Inner && join.captures.is_none() => {
            let join = Arc::unwrap_or_clone(join);
            for mut condition in conjuncts(join.condition) {
                condition.map_columns(&|column| column + offset);
                conditions.push(condition);
            }
            let width = join.left.width();
            flatten(join.left, offset, leaves, conditions);
            flatten(join.right, offset + width, leaves, conditions);
        }
        plan => leaves.push(Leaf {
            offset,
            width: plan.width(),
            plan,
            table: None,
        }),
    }
}

/// Splits conditions into pairs `left = right` of both sides, and others. The columns of the right
/// side begin at `width`.
fn split_keys(
    conditions: Vec<Expression>,
    is_left: &dyn Fn(usize) -> bool,
    width: usize,
) -> (Vec<(Expression, Expression)>, Vec<Expression>) {
    let mut keys = Vec::new();
    let mut rest = Vec::new();
    for condition in conditions {
        let Expression::Compare(Comparison::Equal, operands) = &condition else {
            rest.push(condition);
            continue;
        };
        let [one, two] = &**operands;
        let is_side = |expression: &Expression, wants_left: bool| {
            !expression.is_row_independent()
                && !expression.is_volatile()
                && uses_only(expression, |column| is_left(column) == wants_left)
        };
        let (left, right) = if is_side(one, true) && is_side(two, false) {
            (one, two)
        } else if is_side(two, true) && is_side(one, false) {
            (two, one)
        } else {
            rest.push(condition);
            continue;
        };
        let mut right = right.clone();
        right.map_columns(&|column| column - width);
        keys.push((left.clone(), right));
    }
    (keys, rest)
}

/// Orders a group of relations, and restores the order of their columns.
fn order_group(
    mut leaves: Vec<Leaf>,
    conditions: Vec<Expression>,
    session: &dyn Session,
) -> Result<Plan, SqlError> {
    let (volatile, conditions): (Vec<_>, Vec<_>) =
        conditions.into_iter().partition(Expression::is_volatile);
    let mut waiting = Vec::new();
    let mut own: Vec<Vec<Expression>> = leaves.iter().map(|_| Vec::new()).collect();
    for mut condition in conditions {
        let position = leaves
            .iter()
            .position(|leaf| uses_only(&condition, |column| leaf.contains(column)));
        match position {
            Some(position) => {
                let offset = leaves[position].offset;
                condition.map_columns(&|column| column - offset);
                own[position].push(condition);
            }
            None => waiting.push(condition),
        }
    }
    for (leaf, own) in leaves.iter_mut().zip(own) {
        let plan = std::mem::replace(&mut leaf.plan, Plan::one_row());
        leaf.table = is_table(&plan).then(|| (plan.clone(), own.clone()));
        leaf.plan = push(plan, own, session)?;
    }
    let total: usize = leaves.iter().map(|leaf| leaf.width).sum();
    let mut leaves = in_join_order(leaves, &waiting);
    let first = leaves.next().expect("a join has two sides");
    // Position of each column of the group in the current row.
    let mut places: Vec<Option<usize>> = vec![None; total];
    for column in 0..first.width {
        places[first.offset + column] = Some(column);
    }
    let mut plan = first.plan;
    for next in leaves {
        session.count_step()?;
        let width = plan.width();
        for column in 0..next.width {
            places[next.offset + column] = Some(width + column);
        }
        let (mut ready, rest): (Vec<_>, Vec<_>) = waiting
            .into_iter()
            .partition(|condition| uses_only(condition, |column| places[column].is_some()));
        waiting = rest;
        for condition in &mut ready {
            condition.map_columns(&|column| places[column].unwrap_or(column));
        }
        plan = join_next(plan, next, ready, &mut places, session)?;
    }
    let is_in_order = places
        .iter()
        .enumerate()
        .all(|(column, place)| *place == Some(column));
    if !is_in_order {
        let columns = places
            .into_iter()
            .map(|place| Expression::Column(place.unwrap_or(0)));
        plan = plan.project(columns.collect());
    }
    Ok(filter(filter(plan, waiting), volatile))
}

fn is_table(plan: &Plan) -> bool {
    matches!(plan, Plan::Scan(_) | Plan::VirtualScan(_))
}

/// Returns the relations in the order in which they are joined.
fn in_join_order(
    leaves: Vec<Leaf>,
    conditions: &[Expression],
) -> impl Iterator<Item = Leaf> + use<> {
    let inputs = leaves.iter().map(|leaf| JoinInput {
        estimate: estimate(&leaf.plan),
        width: leaf.width,
    });
    let equalities: Vec<_> = conditions
        .iter()
        .filter(|condition| matches!(condition, Expression::Compare(Comparison::Equal, _)))
        .map(|condition| {
            let mut columns = Vec::new();
            condition.for_each_column(&mut |column| columns.push(column));
            columns
        })
        .collect();
    let joins = join_order(inputs.collect(), equalities);
    // The tree is left-deep, so its inputs appear in their order. Higher numbers are results of joins.
    let mut leaves: Vec<_> = leaves.into_iter().map(Some).collect();
    joins
        .flatten()
        .filter_map(move |number| leaves.get_mut(number)?.take())
}

/// Joins a relation to those before it.
fn join_next(
    plan: Plan,
    next: Leaf,
    conditions: Vec<Expression>,
    places: &mut [Option<usize>],
    session: &dyn Session,
) -> Result<Plan, SqlError> {
    let width = plan.width();
    let (keys, rest) = split_keys(conditions, &|column| column < width, width);
    if let Some(found) = lookup_join(
        JoinKind::Inner,
        &plan,
        next.table.as_ref(),
        &next.plan,
        &keys,
        &rest,
        session,
    )? {
        return Ok(found);
    }
    if rows(&plan) >= rows(&next.plan) {
        return Ok(Plan::Join(Arc::new(Join {
            kind: JoinKind::Inner,
            left: plan,
            right: next.plan,
            captures: None,
            keys,
            condition: Expression::all(rest),
        })));
    }
    // The smaller side is kept in memory, so it must be the right one.
    let swap = |column: usize| {
        if column < width {
            column + next.width
        } else {
            column - width
        }
    };
    for place in places.iter_mut().flatten() {
        *place = swap(*place);
    }
    let keys = keys.into_iter().map(|(left, right)| (right, left));
    let mut condition = Expression::all(rest);
    if let Some(condition) = &mut condition {
        condition.map_columns(&swap);
    }
    Ok(Plan::Join(Arc::new(Join {
        kind: JoinKind::Inner,
        left: next.plan,
        right: plan,
        captures: None,
        keys: keys.collect(),
        condition,
    })))
}

/// Returns a join that looks rows of a table up for each left row, if that is better than to read
/// the table once.
fn lookup_join(
    kind: JoinKind,
    left: &Plan,
    table: Option<&(Plan, Vec<Expression>)>,
    right: &Plan,
    keys: &[(Expression, Expression)],
    rest: &[Expression],
    session: &dyn Session,
) -> Result<Option<Plan>, SqlError> {
    let Some((table, conditions)) = table else {
        return Ok(None);
    };
    if keys.is_empty() {
        return Ok(None);
    }
    let mut captures = Vec::new();
    let mut conditions = conditions.clone();
    for condition in &mut conditions {
        capture_outer(condition, &mut captures);
    }
    for (left, right) in keys {
        let mut right = right.clone();
        capture_outer(&mut right, &mut captures);
        captures.push(left.clone());
        let outer = Expression::Outer(captures.len() - 1);
        let operands = Box::new([right, outer]);
        conditions.push(Expression::Compare(Comparison::Equal, operands));
    }
    let looked_up = push(table.clone(), conditions, session)?;
    let (left_rows, found_rows) = (rows(left), rows(&looked_up));
    // A search costs about as much as to read some rows.
    let is_better = left_rows * (found_rows + 4.0) < rows(right);
    Ok(is_better.then(|| {
        Plan::Join(Arc::new(Join {
            kind,
            left: left.clone(),
            right: looked_up,
            captures: Some(captures),
            keys: Vec::new(),
            condition: Expression::all(rest.to_vec()),
        }))
    }))
}

/// Makes an expression take outer values from the captures of a join.
fn capture_outer(expression: &mut Expression, captures: &mut Vec<Expression>) {
    if let Expression::Outer(_) = expression {
        let known = captures.iter().position(|known| known == expression);
        let index = known.unwrap_or_else(|| {
            captures.push(expression.clone());
            captures.len() - 1
        });
        *expression = Expression::Outer(index);
        return;
    }
    let visited = expression.try_for_each_part_mut(&mut |part| {
        capture_outer(part, captures);
        Ok(())
    });
    visited.expect("the visit returns no errors");
}
