//! Order of joins, and columns that nobody needs.
//!
//! Inner joins next to each other are one group of relations. [`join_order`] chooses their order.

use pyralog_sql::columnar::{Join, JoinKind, Operation, PlanNode, Relation, Scalar};
use pyralog_sql::estimate::{JoinInput, join_order};

use crate::error::Failure;
use crate::estimate::Estimator;
use crate::expression::for_each_column;
use crate::or_clauses::extract_filter;

/// Maximum number of relations in a group whose order is chosen. Too low: large joins are slow. Too
/// high: the choice takes long.
const GROUP_LENGTH_MAX: usize = 24;

/// Relation of a group.
struct Leaf {
    relation: Relation,
    /// Position in the row of the group for each column.
    columns: Vec<usize>,
}

/// Inner joins with their conditions over the row of the group.
#[derive(Default)]
struct Group {
    leaves: Vec<Leaf>,
    keys: Vec<(usize, usize)>,
    conditions: Vec<Scalar>,
    width: usize,
}

impl Group {
    /// Adds a relation and the joins below it. Returns the position of each of its columns.
    fn add(&mut self, relation: Relation) -> Vec<usize> {
        match relation.node {
            PlanNode::Join(join) if join.kind == JoinKind::Inner && !join.keys.is_empty() => {
                let Join {
                    left,
                    right,
                    keys,
                    condition,
                    ..
                } = *join;
                let (left, right) = (self.add(left), self.add(right));
                let keys = keys.into_iter();
                self.keys
                    .extend(keys.map(|(one, two)| (left[one], right[two])));
                let columns = [left, right].concat();
                self.add_condition(condition, &columns);
                columns
            }
            PlanNode::Filter { input, condition } if has_join(&input) => {
                let columns = self.add(*input);
                self.add_condition(Some(condition), &columns);
                columns
            }
            PlanNode::Project { input, expressions }
                if has_join(&input)
                    && expressions
                        .iter()
                        .all(|own| matches!(own.operation, Operation::Column(_))) =>
            {
                let columns = self.add(*input);
                let expressions = expressions.into_iter();
                let columns = expressions.map(|expression| match expression.operation {
                    Operation::Column(column) => columns[column],
                    _ => unreachable!("all are columns"),
                });
                columns.collect()
            }
            node => {
                let start = self.width;
                self.width += relation.columns.len();
                let columns: Vec<_> = (start..self.width).collect();
                self.leaves.push(Leaf {
                    relation: Relation {
                        columns: relation.columns,
                        node,
                    },
                    columns: columns.clone(),
                });
                columns
            }
        }
    }

    fn add_condition(&mut self, condition: Option<Scalar>, columns: &[usize]) {
        if let Some(mut condition) = condition {
            for_each_column(&mut condition, &mut |column| *column = columns[*column]);
            self.conditions.push(condition);
        }
    }
}

/// Reports whether the relation is an inner join, perhaps with conditions.
fn has_join(relation: &Relation) -> bool {
    match &relation.node {
        PlanNode::Join(join) => join.kind == JoinKind::Inner && !join.keys.is_empty(),
        PlanNode::Filter { input, .. } | PlanNode::Project { input, .. } => has_join(input),
        _ => false,
    }
}

/// Orders the joins of a relation.
pub(crate) fn order_joins(
    relation: Relation,
    estimator: &mut Estimator<'_>,
) -> Result<Relation, Failure> {
    if matches!(relation.node, PlanNode::Join(_)) && has_join(&relation) {
        let mut group = Group::default();
        let columns = group.add(relation);
        return join_group(group, &columns, estimator);
    }
    let mut order = |input: Box<Relation>| order_joins(*input, estimator).map(Box::new);
    let Relation { columns, node } = relation;
    let node = match node {
        PlanNode::Scan(_) => node,
        PlanNode::Filter { input, condition } => PlanNode::Filter {
            input: order(input)?,
            condition,
        },
        PlanNode::Project { input, expressions } => PlanNode::Project {
            input: order(input)?,
            expressions,
        },
        PlanNode::Aggregate {
            input,
            keys,
            functions,
        } => PlanNode::Aggregate {
            input: order(input)?,
            keys,
            functions,
        },
        PlanNode::Sort { input, keys, fetch } => PlanNode::Sort {
            input: order(input)?,
            keys,
            fetch,
        },
        PlanNode::Limit {
            input,
            offset,
            fetch,
        } => PlanNode::Limit {
            input: order(input)?,
            offset,
            fetch,
        },
        PlanNode::Union(inputs) => {
            let inputs = inputs.into_iter();
            let inputs = inputs.map(|input| order_joins(input, estimator));
            PlanNode::Union(inputs.collect::<Result<_, _>>()?)
        }
        PlanNode::Join(join) => {
            let Join {
                kind,
                left,
                right,
                keys,
                condition,
            } = *join;
            PlanNode::Join(Box::new(Join {
                kind,
                left: order_joins(left, estimator)?,
                right: order_joins(right, estimator)?,
                keys,
                condition,
            }))
        }
    };
    Ok(Relation { columns, node })
}

/// Joins the relations of a group, and returns the wanted columns.
fn join_group(
    mut group: Group,
    wanted: &[usize],
    estimator: &mut Estimator<'_>,
) -> Result<Relation, Failure> {
    if group.leaves.len() > GROUP_LENGTH_MAX {
        return Err(Failure::Unsupported);
    }
    let mut leaves = Vec::new();
    for leaf in std::mem::take(&mut group.leaves) {
        leaves.push(Leaf {
            relation: order_joins(leaf.relation, estimator)?,
            ..leaf
        });
    }
    for Leaf { relation, columns } in &mut leaves {
        let implied = group.conditions.iter();
        let implied = implied.filter_map(|condition| extract_filter(condition, columns));
        for mut condition in implied.collect::<Vec<_>>() {
            for_each_column(&mut condition, &mut |column| {
                *column = position(columns, *column);
            });
            relation.filter(condition);
        }
    }
    let mut inputs = Vec::new();
    for leaf in &leaves {
        inputs.push(JoinInput {
            estimate: estimator.estimate(&leaf.relation)?,
            width: leaf.columns.len(),
        });
    }
    let equalities: Vec<_> = group
        .keys
        .iter()
        .map(|&(one, two)| vec![one, two])
        .collect();
    let mut leaves: Vec<_> = leaves.into_iter().map(Some).collect();
    for pair in join_order(inputs, equalities) {
        let [left, right] =
            pair.map(|side| leaves[side].take().expect("a relation is joined once"));
        let keys = keys_between(&group.keys, &left, &right);
        if keys.is_empty() {
            return Err(Failure::Unsupported);
        }
        let columns = [left.columns, right.columns].concat();
        let kinds = [&*left.relation.columns, &*right.relation.columns].concat();
        let join = Join {
            kind: JoinKind::Inner,
            left: left.relation,
            right: right.relation,
            keys,
            condition: None,
        };
        let mut relation = Relation {
            columns: kinds,
            node: PlanNode::Join(Box::new(join)),
        };
        let conditions = std::mem::take(&mut group.conditions);
        for mut condition in conditions {
            let mut is_ready = true;
            for_each_column(&mut condition, &mut |column| {
                is_ready &= columns.contains(column);
            });
            if !is_ready {
                group.conditions.push(condition);
                continue;
            }
            for_each_column(&mut condition, &mut |column| {
                *column = position(&columns, *column);
            });
            relation.filter(condition);
        }
        leaves.push(Some(Leaf { relation, columns }));
    }
    let joined = leaves.pop().flatten().ok_or(Failure::Unsupported)?;
    let expressions = wanted.iter().map(|column| {
        let column = position(&joined.columns, *column);
        Scalar {
            kind: joined.relation.columns[column].clone(),
            operation: Operation::Column(column),
        }
    });
    let expressions: Vec<_> = expressions.collect();
    let columns = expressions.iter().map(|own| own.kind.clone()).collect();
    let node = PlanNode::Project {
        input: Box::new(joined.relation),
        expressions,
    };
    Ok(Relation { columns, node })
}

fn position(columns: &[usize], column: usize) -> usize {
    let found = columns.iter().position(|own| *own == column);
    found.expect("the relation has the column")
}

/// Returns the columns of two relations that must be equal.
fn keys_between(keys: &[(usize, usize)], one: &Leaf, two: &Leaf) -> Vec<(usize, usize)> {
    let find = |leaf: &Leaf, column| leaf.columns.iter().position(|own| *own == column);
    let keys = keys.iter().filter_map(|(left, right)| {
        let straight = find(one, *left).zip(find(two, *right));
        straight.or_else(|| find(one, *right).zip(find(two, *left)))
    });
    keys.collect()
}

/// Removes the columns that are not needed. Returns the new position of each column.
#[expect(clippy::too_many_lines, reason = "one arm for each kind of plan node")]
pub(crate) fn prune(relation: Relation, needed: &[bool]) -> (Relation, Vec<Option<usize>>) {
    let Relation { columns, node } = relation;
    // Most plan nodes have the columns of their input.
    let finish = |input: &Relation, node: PlanNode, places: Vec<Option<usize>>| {
        let columns = input.columns.clone();
        (Relation { columns, node }, places)
    };
    let move_columns = |scalar: &mut Scalar, places: &[Option<usize>]| {
        for_each_column(scalar, &mut |column| {
            *column = places[*column].expect("it was marked");
        });
    };
    match node {
        PlanNode::Scan(mut scan) => {
            let mut places = vec![None; columns.len()];
            let (mut kept, mut kinds) = (Vec::new(), Vec::new());
            for (index, kind) in columns.into_iter().enumerate() {
                if needed[index] {
                    places[index] = Some(kept.len());
                    kept.push(scan.columns[index]);
                    kinds.push(kind);
                }
            }
            scan.columns = kept;
            let relation = Relation {
                columns: kinds,
                node: PlanNode::Scan(scan),
            };
            (relation, places)
        }
        PlanNode::Filter {
            input,
            mut condition,
        } => {
            let mut below = needed.to_vec();
            mark(&mut condition, &mut below);
            let (input, places) = prune(*input, &below);
            move_columns(&mut condition, &places);
            let input = Box::new(input);
            finish(
                &input.clone(),
                PlanNode::Filter { input, condition },
                places,
            )
        }
        PlanNode::Project { input, expressions } => {
            let mut below = vec![false; input.columns.len()];
            let mut places = vec![None; columns.len()];
            let mut kept = Vec::new();
            for (index, mut expression) in expressions.into_iter().enumerate() {
                if needed[index] {
                    places[index] = Some(kept.len());
                    mark(&mut expression, &mut below);
                    kept.push(expression);
                }
            }
            let (input, moved) = prune(*input, &below);
            for expression in &mut kept {
                move_columns(expression, &moved);
            }
            let columns = kept.iter().map(|own| own.kind.clone()).collect();
            let node = PlanNode::Project {
                input: Box::new(input),
                expressions: kept,
            };
            (Relation { columns, node }, places)
        }
        PlanNode::Join(join) => prune_join(*join, needed),
        PlanNode::Aggregate {
            input,
            keys,
            functions,
        } => {
            let mut below = vec![false; input.columns.len()];
            let arguments = functions.iter().filter_map(|(_, argument)| *argument);
            for column in keys.iter().copied().chain(arguments) {
                below[column] = true;
            }
            let (input, places) = prune(*input, &below);
            let place = |column: usize| places[column].expect("it was marked");
            let functions = functions.into_iter();
            let functions = functions.map(|(own, argument)| (own, argument.map(place)));
            let node = PlanNode::Aggregate {
                functions: functions.collect(),
                keys: keys.into_iter().map(place).collect(),
                input: Box::new(input),
            };
            let places = (0..columns.len()).map(Some).collect();
            (Relation { columns, node }, places)
        }
        PlanNode::Sort {
            input,
            mut keys,
            fetch,
        } => {
            let mut below = needed.to_vec();
            for key in &keys {
                below[key.column] = true;
            }
            let (input, places) = prune(*input, &below);
            for key in &mut keys {
                key.column = places[key.column].expect("it was marked");
            }
            let input = Box::new(input);
            finish(
                &input.clone(),
                PlanNode::Sort { input, keys, fetch },
                places,
            )
        }
        PlanNode::Limit {
            input,
            offset,
            fetch,
        } => {
            let (input, places) = prune(*input, needed);
            let input = Box::new(input);
            let node = PlanNode::Limit {
                input: input.clone(),
                offset,
                fetch,
            };
            finish(&input, node, places)
        }
        PlanNode::Union(inputs) => {
            // All inputs must keep the same columns.
            let all = vec![true; columns.len()];
            let inputs = inputs.into_iter().map(|input| prune(input, &all).0);
            let node = PlanNode::Union(inputs.collect());
            let places = (0..columns.len()).map(Some).collect();
            (Relation { columns, node }, places)
        }
    }
}

fn mark(scalar: &mut Scalar, needed: &mut [bool]) {
    for_each_column(scalar, &mut |column| needed[*column] = true);
}

fn prune_join(join: Join, needed: &[bool]) -> (Relation, Vec<Option<usize>>) {
    let Join {
        kind,
        left,
        right,
        mut keys,
        mut condition,
    } = join;
    let width = left.columns.len();
    let is_left_only = matches!(kind, JoinKind::Semi | JoinKind::Anti);
    let mut below = needed.to_vec();
    below.resize(width + right.columns.len(), false);
    for (one, two) in &keys {
        below[*one] = true;
        below[width + two] = true;
    }
    if let Some(condition) = &mut condition {
        mark(condition, &mut below);
    }
    let (left, left_places) = prune(left, &below[..width]);
    let (right, right_places) = prune(right, &below[width..]);
    for (one, two) in &mut keys {
        *one = left_places[*one].expect("it was marked");
        *two = right_places[*two].expect("it was marked");
    }
    let new_width = left.columns.len();
    let right_places = right_places
        .into_iter()
        .map(|place| place.map(|place| place + new_width));
    let mut places: Vec<_> = left_places.into_iter().chain(right_places).collect();
    if let Some(condition) = &mut condition {
        for_each_column(condition, &mut |column| {
            *column = places[*column].expect("it was marked");
        });
    }
    let columns = if is_left_only {
        places.truncate(width);
        left.columns.clone()
    } else {
        [&*left.columns, &*right.columns].concat()
    };
    let node = PlanNode::Join(Box::new(Join {
        kind,
        left,
        right,
        keys,
        condition,
    }));
    (Relation { columns, node }, places)
}
