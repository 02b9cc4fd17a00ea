//! The plan node [`LockRows`], and its position in a plan.
//!
//! The binder marks the scans that a locking clause covers. [`Plan::lock_marked_rows`] then adds the node above all
//! joins, conditions and sorts, but below `LIMIT`. So a query locks only rows that it returns or skips by `OFFSET`.

use std::cell::Cell;
use std::ops::Range;
use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState};

use super::{CteScan, Join, JoinKind, Plan, RowVersions};
use crate::catalog::Table;
use crate::expression::Expression;
use crate::stack::with_step;
use crate::{LockStrength, LockWait};

/// Plan node that locks the rows of tables from which its input rows were computed.
#[derive(Clone, Debug)]
pub struct LockRows {
    /// Rows with further columns for their origins.
    pub(crate) input: Plan,
    /// Columns of the input that the node returns.
    pub(crate) columns: Vec<usize>,
    pub(crate) origins: Vec<RowOrigin>,
    /// Plan that computes a row of the node again from one row of each origin, after a concurrent update.
    pub(crate) recheck: Plan,
}

/// Relation that contributes at most one row to each input row of [`LockRows`].
#[derive(Clone, Debug)]
pub(crate) struct RowOrigin {
    /// Columns of the input: key and version for a table, otherwise all values and then `true`. They are NULL if an
    /// outer join has found no row.
    pub(crate) columns: Range<usize>,
    pub(crate) table: Option<Arc<Table>>,
    pub(crate) mark: Option<RowMark>,
    /// Number of the `WITH` query as which the recheck reads the row.
    pub(crate) cte: usize,
}

/// Lock that a query takes on the rows of a relation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RowMark {
    pub(crate) strength: LockStrength,
    pub(crate) wait: LockWait,
}

impl RowMark {
    /// Combines two clauses for the same relation. `NOWAIT` takes precedence over `SKIP LOCKED`.
    pub(crate) fn merge(self, other: Self) -> Self {
        let wait = match (self.wait, other.wait) {
            (LockWait::Fail, _) | (_, LockWait::Wait) => self.wait,
            _ => other.wait,
        };
        Self {
            strength: self.strength.max(other.strength),
            wait,
        }
    }

    /// Returns the keywords of the clause.
    pub(crate) fn keywords(self) -> &'static str {
        match self.strength {
            LockStrength::KeyShare => "FOR KEY SHARE",
            LockStrength::Share => "FOR SHARE",
            LockStrength::NoKeyUpdate => "FOR NO KEY UPDATE",
            LockStrength::Update => "FOR UPDATE",
        }
    }

    /// Returns the error for a relation whose rows cannot be locked.
    pub(crate) fn not_applicable(self, relation: &str) -> SqlError {
        let message = format!("{} cannot be applied to {relation}", self.keywords());
        SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
    }
}

impl Plan {
    /// Adds [`LockRows`] for all marked scans. `next_cte` has the next unused number of a `WITH` query.
    pub(crate) fn lock_marked_rows(&mut self, next_cte: &Cell<usize>) -> Result<(), SqlError> {
        if !self.exposes_mark() || matches!(self, Self::Project(_)) {
            return self.try_for_each_input_mut(&mut |input| {
                with_step(|| input.lock_marked_rows(next_cte))
            });
        }
        let node = trace_origins(std::mem::replace(self, Self::one_row()), next_cte)?;
        *self = Self::LockRows(Arc::new(node));
        Ok(())
    }

    /// Reports whether rows of a marked scan can be locked above this plan node.
    fn exposes_mark(&self) -> bool {
        with_step(|| match self {
            Self::Scan(scan) => scan.mark.is_some(),
            Self::Filter(filter) => filter.input.exposes_mark(),
            Self::Project(project) => project.input.exposes_mark(),
            Self::Barrier(input) => input.exposes_mark(),
            Self::Sort(sort) => sort.input.exposes_mark(),
            Self::Join(join) => join.right.exposes_mark() || join.left.exposes_mark(),
            _ => false,
        })
    }
}

/// Returns a node with the rows of a plan, and takes the marks of its scans.
fn trace_origins(plan: Plan, next_cte: &Cell<usize>) -> Result<LockRows, SqlError> {
    let trace = |input| with_step(|| trace_origins(input, next_cte));
    let exposes_mark = plan.exposes_mark();
    Ok(match plan {
        Plan::Join(join) => with_step(|| trace_join(Arc::unwrap_or_clone(join), next_cte))?,
        Plan::Filter(filter) if exposes_mark => {
            let mut filter = Arc::unwrap_or_clone(filter);
            let mut node = trace(filter.input)?;
            node.recheck = node.recheck.filter(Some(filter.condition.clone()));
            filter.condition.map_columns(&|column| node.columns[column]);
            node.input = node.input.filter(Some(filter.condition));
            node
        }
        Plan::Project(project) if exposes_mark => {
            let project = Arc::unwrap_or_clone(project);
            let (mut node, mut expressions) = (trace(project.input)?, project.expressions);
            node.recheck = node.recheck.project(expressions.clone());
            for expression in &mut expressions {
                expression.map_columns(&|column| node.columns[column]);
            }
            node.columns = (0..expressions.len()).collect();
            for origin in &mut node.origins {
                let start = expressions.len();
                expressions.extend(origin.columns.clone().map(Expression::Column));
                origin.columns = start..expressions.len();
            }
            node.input = node.input.project(expressions);
            node
        }
        Plan::Barrier(input) if exposes_mark => {
            let mut node = trace(Arc::unwrap_or_clone(input))?;
            node.input = Plan::Barrier(Arc::new(node.input));
            node.recheck = Plan::Barrier(Arc::new(node.recheck));
            node
        }
        Plan::Sort(sort) if exposes_mark => {
            let mut sort = Arc::unwrap_or_clone(sort);
            let mut node = trace(sort.input)?;
            for key in &mut sort.keys {
                key.value
                    .expression
                    .map_columns(&|column| node.columns[column]);
            }
            sort.input = node.input;
            node.input = Plan::Sort(sort.into());
            node
        }
        plan => trace_leaf(plan, next_cte)?,
    })
}

fn trace_join(mut join: Join, next_cte: &Cell<usize>) -> Result<LockRows, SqlError> {
    let trace = |side: &mut Plan, nullable_in: JoinKind| {
        let node = trace_origins(std::mem::replace(side, Plan::one_row()), next_cte)?;
        match node.origins.iter().find_map(|origin| origin.mark) {
            Some(mark) if join.kind == nullable_in || join.kind == JoinKind::Full => {
                Err(mark.not_applicable("the nullable side of an outer join"))
            }
            _ => Ok(node),
        }
    };
    let left = trace(&mut join.left, JoinKind::Right)?;
    let right = trace(&mut join.right, JoinKind::Left)?;
    let recheck = Join {
        left: left.recheck,
        right: right.recheck,
        ..join.clone()
    };
    let offset = left.input.width();
    let (mut columns, mut origins) = (left.columns, left.origins);
    columns.extend(right.columns.iter().map(|column| column + offset));
    origins.extend(right.origins.into_iter().map(|origin| RowOrigin {
        columns: origin.columns.start + offset..origin.columns.end + offset,
        ..origin
    }));
    // Only the optimizer sets the keys of a join.
    for expression in join
        .captures
        .iter_mut()
        .flatten()
        .chain(&mut join.condition)
    {
        expression.map_columns(&|column| columns[column]);
    }
    (join.left, join.right) = (left.input, right.input);
    Ok(LockRows {
        input: Plan::Join(join.into()),
        columns,
        origins,
        recheck: Plan::Join(recheck.into()),
    })
}

/// Returns a node whose only origin is the plan itself.
fn trace_leaf(mut input: Plan, next_cte: &Cell<usize>) -> Result<LockRows, SqlError> {
    let (width, cte) = (input.width(), next_cte.replace(next_cte.get() + 1));
    let origin = if let Plan::Scan(scan) = &mut input
        && matches!(scan.versions, RowVersions::Latest)
    {
        let key = scan.table.columns.len();
        RowOrigin {
            columns: key..key + 2,
            table: Some(Arc::clone(&scan.table)),
            mark: Arc::make_mut(scan).mark.take(),
            cte,
        }
    } else {
        // A subquery with `LIMIT` or `WITH` locks its rows itself.
        input.try_for_each_input_mut(&mut |input| input.lock_marked_rows(next_cte))?;
        let values = (0..width).map(Expression::Column);
        input = input.project(
            values
                .chain([Expression::Constant(Datum::Bool(true))])
                .collect(),
        );
        RowOrigin {
            columns: 0..input.width(),
            table: None,
            mark: None,
            cte,
        }
    };
    let name = Arc::<str>::default();
    let recheck = CteScan {
        cte,
        columns: vec![Arc::clone(&name); width],
        name,
        alias: None,
        is_working_table: false,
    };
    Ok(LockRows {
        input,
        columns: (0..width).collect(),
        origins: vec![origin],
        recheck: Plan::CteScan(recheck.into()),
    })
}
