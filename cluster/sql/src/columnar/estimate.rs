//! Estimates of the rows of a [`Relation`].

use super::{JoinKind, Operation, PlanNode, Relation, Scalar, TableScan};
use crate::estimate::{Condition, ConditionKind, Estimate};

impl Condition for Scalar {
    fn condition_kind(&self) -> ConditionKind<'_, Self> {
        match &self.operation {
            Operation::And(parts) => ConditionKind::And(parts),
            Operation::Or(parts) => ConditionKind::Or(parts),
            Operation::Not(part) => ConditionKind::Not(part),
            Operation::Compare(comparison, _) => ConditionKind::Compare(*comparison),
            Operation::Like(..) => ConditionKind::Like,
            _ => ConditionKind::Other,
        }
    }
}

impl Relation {
    /// Estimates the rows. `sample` returns the number of rows of a scan.
    pub fn estimate<E>(
        &self,
        sample: &mut dyn FnMut(&TableScan) -> Result<f64, E>,
    ) -> Result<Estimate, E> {
        Ok(match &self.node {
            PlanNode::Scan(scan) => {
                let mut table = Estimate::sampled(sample(scan)?);
                if let Some(key) = scan.table.primary_key() {
                    table.unique_keys = vec![key.iter().map(|column| column.to_index()).collect()];
                }
                table.map_columns(|column| scan.columns.iter().position(|own| *own == column))
            }
            PlanNode::Filter { input, condition } => {
                input.estimate(sample)?.filter(condition.selectivity())
            }
            PlanNode::Project { input, expressions } => input.estimate(sample)?.map_columns(|column| {
                let is_column =
                    |own: &Scalar| matches!(own.operation, Operation::Column(own) if own == column);
                expressions.iter().position(is_column)
            }),
            PlanNode::Join(join) => {
                let width = join.left.columns.len();
                let (left, right) = (join.left.estimate(sample)?, join.right.estimate(sample)?);
                let keys = join.keys.iter().flat_map(|(one, two)| [*one, width + two]);
                let right = right.map_columns(|column| Some(width + column));
                let inner = left.join(&right, &keys.collect::<Vec<_>>());
                match join.kind {
                    JoinKind::Semi | JoinKind::Anti => left.filter(0.5),
                    _ if join.keys.is_empty() => left,
                    JoinKind::Inner => inner,
                    // NULL repeats in the columns of a side that can be missing.
                    JoinKind::Left => inner
                        .keep_left(&left)
                        .map_columns(|column| (column < width).then_some(column)),
                    JoinKind::Full => inner.keep_left(&left).map_columns(|_| None),
                }
            }
            PlanNode::Aggregate { input, keys, .. } => input.estimate(sample)?.aggregate(keys.len()),
            PlanNode::Sort { input, fetch, .. } | PlanNode::Limit { input, fetch, .. } => {
                input.estimate(sample)?.limit(*fetch)
            }
            PlanNode::Union(inputs) => {
                let rows = inputs.iter().map(|input| Ok(input.estimate(sample)?.rows));
                Estimate::sampled(rows.sum::<Result<_, E>>()?)
            }
        })
    }
}
