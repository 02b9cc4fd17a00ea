//! Estimates of the rows of a [`Plan`], from assumed sizes of the tables.

use pyralog_types::Datum;

use crate::estimate::{Condition, ConditionKind, Estimate};
use crate::expression::Expression;
use crate::query::execute::key_columns;
use crate::query::plan::{Access, Bounds, JoinKind, Plan, SetOperator};

/// Assumed number of rows of a table.
const TABLE_ROWS: f64 = 10_000.0;
/// Assumed number of rows of a system relation, and of those with the same name or id.
const SYSTEM_ROWS: f64 = 3_000.0;
const FOUND_SYSTEM_ROWS: f64 = 5.0;

impl Condition for Expression {
    fn condition_kind(&self) -> ConditionKind<'_, Self> {
        match self {
            Self::And(parts) => ConditionKind::And(parts),
            Self::Or(parts) => ConditionKind::Or(parts),
            Self::Not(part) => ConditionKind::Not(part),
            Self::Compare(comparison, _) => ConditionKind::Compare(*comparison),
            _ => ConditionKind::Other,
        }
    }
}

fn selectivity(filter: Option<&Expression>) -> f64 {
    filter.map_or(1.0, Condition::selectivity)
}

fn bounded_rows(bounds: &Bounds, key_count: usize, is_unique: bool) -> f64 {
    if is_unique && bounds.equal.len() == key_count && key_count > 0 {
        return 1.0;
    }
    let equal = 0.01_f64.powi(i32::try_from(bounds.equal.len()).unwrap_or(i32::MAX));
    let any = if bounds.any.is_some() { 0.02 } else { 1.0 };
    let range = match (&bounds.low, &bounds.high) {
        (None, None) => 1.0,
        (Some(_), Some(_)) => 0.1,
        _ => 0.3,
    };
    (TABLE_ROWS * equal * any * range).max(1.0)
}

pub(super) fn estimate(plan: &Plan) -> Estimate {
    Estimate::assumed(rows(plan))
}

/// Estimates the number of rows of a plan node.
pub(super) fn rows(plan: &Plan) -> f64 {
    match plan {
        #[expect(clippy::cast_precision_loss, reason = "it is an estimate")]
        Plan::Values(values) => values.rows.len() as f64,
        Plan::Scan(scan) => {
            let count = key_columns(&scan.table, &scan.access).len();
            let rows = match &scan.access {
                Access::Rows(bounds) => bounded_rows(bounds, count, true),
                Access::Index(index, bounds) => bounded_rows(bounds, count, index.is_unique),
            };
            rows * selectivity(scan.filter.as_ref())
        }
        Plan::VirtualScan(scan) if scan.lookups.is_empty() => {
            SYSTEM_ROWS * selectivity(scan.filter.as_ref())
        }
        Plan::VirtualScan(_) => FOUND_SYSTEM_ROWS,
        Plan::FunctionScan(_) => 20.0,
        Plan::CteScan(_) | Plan::ColumnarScan(..) => 100.0,
        Plan::With(with) => rows(&with.body),
        Plan::Barrier(input) => rows(input),
        Plan::Counted(counted) => rows(&counted.input),
        Plan::Analyze(node) => rows(&node.input),
        Plan::Filter(filter) => rows(&filter.input) * filter.condition.selectivity(),
        Plan::Project(project) => rows(&project.input),
        Plan::ProjectSet(set) => rows(&set.input) * 10.0,
        Plan::Join(join) => {
            let (left, right) = (estimate(&join.left), estimate(&join.right));
            let pairs = if join.captures.is_some() {
                Estimate::assumed(left.rows * right.rows)
            } else if join.keys.is_empty() {
                Estimate::assumed(left.rows * right.rows * selectivity(join.condition.as_ref()))
            } else {
                left.join(&right, &[])
            };
            if join.kind == JoinKind::Inner {
                pairs.rows
            } else {
                pairs.keep_left(&left).rows
            }
        }
        Plan::Aggregate(node) => estimate(&node.input).aggregate(node.keys.len()).rows,
        Plan::Window(node) => rows(&node.input),
        Plan::LockRows(node) => rows(&node.input),
        Plan::Sort(sort) => rows(&sort.input),
        Plan::Distinct(distinct) => rows(&distinct.input) * 0.5,
        Plan::Limit(limit) => {
            let count = match &limit.limit {
                Some(Expression::Constant(Datum::Int8(count))) => usize::try_from(*count).ok(),
                _ => None,
            };
            estimate(&limit.input).limit(count).rows
        }
        Plan::SetOperation(operation) => {
            let (left, right) = (rows(&operation.left), rows(&operation.right));
            if operation.operator == SetOperator::Union {
                left + right
            } else {
                left
            }
        }
    }
}
