//! Estimates of the number of rows, from the kinds of conditions alone.

use pyralog_types::Datum;

use crate::expression::Expression;
use crate::query::execute::key_columns;
use crate::query::plan::{Access, Bounds, JoinKind, Plan, SetOperator};

/// Assumed number of rows of a table.
const TABLE_ROWS: f64 = 10_000.0;
/// Assumed number of rows of a system relation, and of those with the same name or id.
const SYSTEM_ROWS: f64 = 3_000.0;
const FOUND_SYSTEM_ROWS: f64 = 5.0;

/// Returns the share of rows that conditions leave.
fn share(filter: Option<&Expression>) -> f64 {
    match filter {
        None => 1.0,
        Some(Expression::And(parts)) => parts.iter().map(|part| share(Some(part))).product(),
        Some(Expression::Compare(crate::expression::Comparison::Equal, _)) => 0.05,
        Some(_) => 0.5,
    }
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

/// Estimates the number of rows of a step.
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
            rows * share(scan.filter.as_ref())
        }
        Plan::VirtualScan(scan) if scan.lookups.is_empty() => {
            SYSTEM_ROWS * share(scan.filter.as_ref())
        }
        Plan::VirtualScan(_) => FOUND_SYSTEM_ROWS,
        Plan::FunctionScan(_) => 20.0,
        Plan::CteScan(_) | Plan::ColumnarScan(..) => 100.0,
        Plan::With(with) => rows(&with.body),
        Plan::Counted(counted) => rows(&counted.input),
        Plan::Analyze(step) => rows(&step.input),
        Plan::Filter(filter) => rows(&filter.input) * share(Some(&filter.condition)),
        Plan::Project(project) => rows(&project.input),
        Plan::ProjectSet(set) => rows(&set.input) * 10.0,
        Plan::Join(join) => {
            let (left, right) = (rows(&join.left), rows(&join.right));
            let pairs = if join.captures.is_some() {
                left * right
            } else if join.keys.is_empty() {
                left * right * share(join.condition.as_ref())
            } else {
                left.max(right)
            };
            if join.kind == JoinKind::Inner {
                pairs
            } else {
                pairs.max(left)
            }
        }
        Plan::Aggregate(step) if step.keys.is_empty() => 1.0,
        Plan::Aggregate(step) => rows(&step.input) * 0.2,
        Plan::Window(step) => rows(&step.input),
        Plan::Sort(sort) => rows(&sort.input),
        Plan::Distinct(distinct) => rows(&distinct.input) * 0.5,
        Plan::Limit(limit) => {
            let input = rows(&limit.input);
            match &limit.limit {
                #[expect(clippy::cast_precision_loss, reason = "it is an estimate")]
                Some(Expression::Constant(Datum::Int8(count))) => input.min(*count as f64),
                _ => input,
            }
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
