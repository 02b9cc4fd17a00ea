//! Joins.

use super::lower::{Lowered, Lowering, has_outer, has_subquery, to_relation};
use super::scalar::{Operation, Scalar};
use super::{Join, JoinKind, PlanNode, Relation, Unsupported};
use crate::expression::{Comparison, Expression};
use crate::query::plan::{Join as PlanJoin, JoinKind as PlanJoinKind};

/// Inputs of a join.
pub(super) struct JoinSides {
    pub(super) left: Relation,
    pub(super) right: Relation,
    /// Set if the right side has exactly one row.
    pub(super) is_right_single: bool,
}

/// Joins two relations. The conditions are about the columns of the left side and then those of the
/// right side. Returns the first column of the right side, too.
pub(super) fn join(
    kind: JoinKind,
    sides: JoinSides,
    conditions: Vec<Expression>,
) -> Result<(Relation, usize), Unsupported> {
    let JoinSides {
        mut left,
        mut right,
        is_right_single,
    } = sides;
    let width = left.columns.len();
    let mut rest = Vec::new();
    let mut keys = Vec::new();
    for condition in conditions {
        if has_outer(&condition) || has_subquery(&condition) {
            return Err(Unsupported("subquery in a join"));
        }
        match split_key(&condition, width) {
            Some((one, two)) => {
                let one = Scalar::new(&one, &left.columns)?;
                let two = Scalar::new(&two, &right.columns)?;
                let common = one.kind.common_scale(&two.kind);
                if !one.kind.compares_with(&two.kind) {
                    return Err(Unsupported("join of this type"));
                }
                let (one, two) = match common {
                    Some(kind) if !has_same_scale(&one, &two) => {
                        (one.convert(kind.clone()), two.convert(kind))
                    }
                    _ => (one, two),
                };
                keys.push((place(&mut left, one), place(&mut right, two)));
            }
            None => rest.push(condition),
        }
    }
    if keys.is_empty() && !(is_right_single && kind == JoinKind::Inner) {
        return Err(Unsupported("join without equality"));
    }
    let offset = left.columns.len();
    let all: Vec<_> = left.columns.iter().chain(&right.columns).cloned().collect();
    let condition = match Expression::all(rest) {
        None => None,
        Some(mut condition) => {
            condition.map_columns(&|column| {
                if column < width {
                    column
                } else {
                    column - width + offset
                }
            });
            Some(Scalar::new(&condition, &all)?)
        }
    };
    let columns = match kind {
        JoinKind::Semi | JoinKind::Anti => left.columns.clone(),
        _ => all,
    };
    let join = Join {
        kind,
        left,
        right,
        keys,
        condition,
    };
    let node = PlanNode::Join(Box::new(join));
    Ok((Relation { columns, node }, offset))
}

fn has_same_scale(one: &Scalar, two: &Scalar) -> bool {
    one.kind.union(&two.kind).is_some()
}

/// Returns the index of a column with the values of an expression.
fn place(relation: &mut Relation, scalar: Scalar) -> usize {
    match scalar.operation {
        Operation::Column(column) => column,
        _ => relation.add_columns(vec![scalar]),
    }
}

/// Splits `left = right` into the expressions over both sides.
fn split_key(condition: &Expression, width: usize) -> Option<(Expression, Expression)> {
    let Expression::Compare(Comparison::Equal, operands) = condition else {
        return None;
    };
    let is_side = |expression: &Expression, is_left: bool| {
        let (mut has_column, mut is_valid) = (false, true);
        expression.for_each_column(&mut |column| {
            has_column = true;
            is_valid &= (column < width) == is_left;
        });
        has_column && is_valid
    };
    let [one, two] = &**operands;
    let (left, right) = if is_side(one, true) && is_side(two, false) {
        (one, two)
    } else if is_side(two, true) && is_side(one, false) {
        (two, one)
    } else {
        return None;
    };
    let mut right = right.clone();
    right.map_columns(&|column| column - width);
    Some((left.clone(), right))
}

impl Lowered {
    /// Returns the conditions on the outer row for a join with it. The values that the subquery uses
    /// are expressions over its columns, of which there are `width`.
    pub(super) fn conditions(&self, captures: &[Expression], width: usize) -> Vec<Expression> {
        let conditions = self.correlations.iter().cloned();
        let conditions = conditions.map(|mut condition| {
            condition.map_columns(&|column| column + width);
            replace_outer(&mut condition, captures);
            condition
        });
        conditions.collect()
    }
}

/// Replaces the outer values by expressions.
fn replace_outer(expression: &mut Expression, captures: &[Expression]) {
    if let Expression::Outer(index) = expression {
        *expression = captures[*index].clone();
        return;
    }
    let replaced = expression.try_for_each_part_mut(&mut |part| {
        replace_outer(part, captures);
        Ok(())
    });
    replaced.expect("the visit returns no errors");
}

impl Lowering<'_> {
    pub(super) fn lower_join(&mut self, node: &PlanJoin) -> Result<Lowered, Unsupported> {
        let (left, right) = (self.lower(&node.left)?, self.lower(&node.right)?);
        // The join returns one row for each left row, which an aggregate would merge.
        let is_lateral_row = node.captures.is_some() && right.defaults.is_some();
        if is_lateral_row {
            return Err(Unsupported("lateral aggregate"));
        }
        let width = left.relation.columns.len();
        let plan_width = left.columns.len();
        let shifted = right
            .columns
            .iter()
            .map(|column| column.map(|own| own + width));
        let columns: Vec<_> = left.columns.iter().copied().chain(shifted).collect();
        let mut conditions = Vec::new();
        let mut correlations = left.correlations.clone();
        match &node.captures {
            Some(captures) => {
                let captures = captures.iter();
                let captures: Vec<_> = captures
                    .map(|capture| to_relation(capture, &left.columns))
                    .collect();
                conditions.extend(right.conditions(&captures, width));
            }
            None => correlations.extend(right.correlations.iter().cloned().map(|mut own| {
                own.map_columns(&|column| column + width);
                own
            })),
        }
        for (one, two) in &node.keys {
            let one = to_relation(one, &left.columns);
            let mut two = two.clone();
            two.map_columns(&|column| column + plan_width);
            let two = to_relation(&two, &columns);
            let operands = Box::new([one, two]);
            conditions.push(Expression::Compare(Comparison::Equal, operands));
        }
        if let Some(condition) = &node.condition {
            to_relation(condition, &columns).into_conjuncts(&mut conditions);
        }
        let mut later = Vec::new();
        if node.kind == PlanJoinKind::Inner {
            (later, conditions) = conditions
                .into_iter()
                .partition(|condition| has_outer(condition) || has_subquery(condition));
        } else if !correlations.is_empty() {
            return Err(Unsupported("outer join in a subquery"));
        }
        let is_single = |side: &Lowered| side.defaults.is_some() && side.correlations.is_empty();
        // A right join is a left join with exchanged sides, and a single row must be on the right.
        let has_key = conditions
            .iter()
            .any(|condition| split_key(condition, width).is_some());
        let is_swapped = node.kind == PlanJoinKind::Right
            || node.kind == PlanJoinKind::Inner && !has_key && is_single(&left);
        let kind = match node.kind {
            PlanJoinKind::Inner => JoinKind::Inner,
            PlanJoinKind::Left | PlanJoinKind::Right => JoinKind::Left,
            PlanJoinKind::Full => JoinKind::Full,
        };
        let right_width = right.relation.columns.len();
        let sides = if is_swapped {
            for condition in &mut conditions {
                condition.map_columns(&|column| {
                    if column < width {
                        column + right_width
                    } else {
                        column - width
                    }
                });
            }
            JoinSides {
                is_right_single: is_single(&left),
                left: right.relation,
                right: left.relation,
            }
        } else {
            JoinSides {
                is_right_single: is_single(&right),
                left: left.relation,
                right: right.relation,
            }
        };
        let (relation, offset) = join(kind, sides, conditions)?;
        let moved = |column: usize| match (column < width, is_swapped) {
            (true, false) => column,
            (false, false) => column - width + offset,
            (true, true) => column + offset,
            (false, true) => column - width,
        };
        let columns = columns.into_iter().map(|column| column.map(moved));
        let mut joined = Lowered::new(relation, columns.collect());
        for mut correlation in correlations {
            correlation.map_columns(&moved);
            joined.correlations.push(correlation);
        }
        for mut condition in later {
            condition.map_columns(&moved);
            self.apply(&mut joined, condition)?;
        }
        Ok(joined)
    }
}

impl Relation {
    /// Reports whether a column may be NULL.
    pub(super) fn is_nullable(&self, column: usize) -> bool {
        match &self.node {
            PlanNode::Scan(scan) => {
                let position = scan.columns[column];
                let mut key = scan.table.primary_key().into_iter().flatten();
                let is_key = key.any(|own| own.to_index() == position);
                scan.table.columns[position].is_nullable && !is_key
            }
            PlanNode::Filter { input, .. }
            | PlanNode::Sort { input, .. }
            | PlanNode::Limit { input, .. } => input.is_nullable(column),
            PlanNode::Project { input, expressions } => match &expressions[column].operation {
                Operation::Column(column) => input.is_nullable(*column),
                _ => true,
            },
            PlanNode::Join(join) => match join.kind {
                JoinKind::Semi | JoinKind::Anti => join.left.is_nullable(column),
                JoinKind::Full => true,
                JoinKind::Inner | JoinKind::Left => {
                    let width = join.left.columns.len();
                    if column < width {
                        join.left.is_nullable(column)
                    } else {
                        join.kind == JoinKind::Left || join.right.is_nullable(column - width)
                    }
                }
            },
            PlanNode::Aggregate { input, keys, .. } => match keys.get(column) {
                Some(key) => input.is_nullable(*key),
                None => true,
            },
            PlanNode::Union(_) => true,
        }
    }
}
