//! Execution: a cursor for each node of a plan.
//!
//! A cursor returns one row at a time. It keeps its plan node and the outer values, but neither storage
//! nor session, which each call passes.

mod aggregate;
mod combine;
mod count;
mod cte;
mod function;
mod history;
mod join;
mod key_types;
mod lock;
mod past;
mod ranges;
mod scan;
mod sort;
mod window;

use std::sync::Arc;

use pyralog_types::{Datum, SqlError};

pub(super) use self::cte::CteRows;
pub(super) use self::past::Past;
pub(super) use self::ranges::{Target, key_columns, targets};
pub(crate) use self::sort::sort_by;
use super::plan::{Filter, Plan, Project, RowVersions, Values};
use super::run::Run;
use crate::session::Environment;

/// Row of a plan node.
pub(crate) type Row = Vec<Datum>;
/// Outer values that a query uses.
pub(crate) type Outer = Arc<[Datum]>;

/// Rows of a plan node that are not taken yet.
pub(crate) trait Cursor: Send {
    /// Takes the next row.
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError>;
}

/// Starts the execution of a plan node and of those below it.
pub(crate) fn open(plan: &Plan, outer: &Outer) -> Box<dyn Cursor> {
    let outer = Arc::clone(outer);
    match plan {
        Plan::Values(values) => Box::new(ValuesCursor {
            values: Arc::clone(values),
            outer,
            position: 0,
        }),
        Plan::Scan(scan) if matches!(scan.versions, RowVersions::All) => {
            Box::new(history::HistoryCursor::new(scan, outer))
        }
        Plan::Scan(scan) => Box::new(scan::ScanCursor::new(scan, outer)),
        Plan::VirtualScan(scan) => Box::new(scan::VirtualCursor::new(scan, outer)),
        Plan::FunctionScan(scan) => Box::new(function::FunctionCursor::new(scan, outer)),
        Plan::CteScan(scan) => Box::new(cte::CteCursor::new(scan)),
        Plan::With(with) => Box::new(cte::WithCursor::new(with, outer)),
        Plan::Filter(filter) if filter.is_one_time() => Box::new(OneTimeFilterCursor {
            filter: Some(Arc::clone(filter)),
            input: None,
            outer,
        }),
        Plan::Filter(filter) => Box::new(FilterCursor {
            input: open(&filter.input, &outer),
            filter: Arc::clone(filter),
            outer,
        }),
        Plan::Project(project) => Box::new(ProjectCursor {
            input: open(&project.input, &outer),
            project: Arc::clone(project),
            outer,
        }),
        Plan::ProjectSet(set) => Box::new(function::ProjectSetCursor::new(set, outer)),
        Plan::Join(join) if join.captures.is_some() => {
            Box::new(join::LateralCursor::new(join, outer))
        }
        Plan::Join(join) => Box::new(join::JoinCursor::new(join, outer)),
        Plan::Aggregate(node) => Box::new(aggregate::AggregateCursor::new(node, outer)),
        Plan::Window(node) => Box::new(window::WindowCursor::new(node, outer)),
        Plan::Sort(sort) => Box::new(sort::SortCursor::new(sort, outer)),
        Plan::Distinct(distinct) => Box::new(sort::DistinctCursor::new(distinct, outer)),
        Plan::LockRows(node) => Box::new(lock::LockCursor::new(node, outer)),
        Plan::Limit(limit) => Box::new(sort::LimitCursor::new(limit, outer)),
        Plan::SetOperation(operation) => Box::new(combine::CombineCursor::new(operation, &outer)),
        Plan::Barrier(input) => open(input, &outer),
        Plan::Counted(node) => Box::new(count::CountedCursor::new(node, &outer)),
        Plan::Analyze(node) => Box::new(count::AnalyzeCursor::new(node, outer)),
        Plan::ColumnarScan(number, _) => Box::new(ColumnarCursor(*number)),
    }
}

struct ValuesCursor {
    values: Arc<Values>,
    outer: Outer,
    position: usize,
}

impl Cursor for ValuesCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let Some(row) = self.values.rows.get(self.position) else {
            return Ok(None);
        };
        self.position += 1;
        run.charge_row(environment)?;
        let evaluator = run.evaluator(environment, &self.outer);
        let row = row.iter().map(|value| evaluator.evaluate(value, &[]));
        row.collect::<Result<_, _>>().map(Some)
    }
}

/// Rows of another engine. They can be taken once.
struct ColumnarCursor(usize);

impl Cursor for ColumnarCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        run.charge_row(environment)?;
        Ok(run.next_external_row(self.0))
    }
}

struct FilterCursor {
    input: Box<dyn Cursor>,
    filter: Arc<Filter>,
    outer: Outer,
}

impl Cursor for FilterCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        while let Some(row) = self.input.next(environment, run)? {
            run.charge_row(environment)?;
            let evaluator = run.evaluator(environment, &self.outer);
            if evaluator.is_true(&self.filter.condition, &row)? {
                return Ok(Some(row));
            }
        }
        Ok(None)
    }
}

/// All rows of the input, or none.
struct OneTimeFilterCursor {
    /// `None` after the test.
    filter: Option<Arc<Filter>>,
    input: Option<Box<dyn Cursor>>,
    outer: Outer,
}

impl Cursor for OneTimeFilterCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if let Some(filter) = self.filter.take() {
            run.charge_row(environment)?;
            if run
                .evaluator(environment, &self.outer)
                .is_true(&filter.condition, &[])?
            {
                self.input = Some(open(&filter.input, &self.outer));
            }
        }
        self.input
            .as_mut()
            .map_or(Ok(None), |input| input.next(environment, run))
    }
}

struct ProjectCursor {
    input: Box<dyn Cursor>,
    project: Arc<Project>,
    outer: Outer,
}

impl Cursor for ProjectCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let Some(row) = self.input.next(environment, run)? else {
            return Ok(None);
        };
        run.charge_row(environment)?;
        let evaluator = run.evaluator(environment, &self.outer);
        let expressions = self.project.expressions.iter();
        let projected = expressions.map(|expression| evaluator.evaluate(expression, &row));
        projected.collect::<Result<_, _>>().map(Some)
    }
}

/// Takes all rows of a cursor, within the memory of the statement.
pub(super) fn collect(
    cursor: &mut dyn Cursor,
    environment: &Environment<'_>,
    run: &Run,
) -> Result<(Vec<Row>, super::budget::Reservation), SqlError> {
    let mut memory = run.budget.reserve(0)?;
    let mut rows = Vec::new();
    while let Some(row) = cursor.next(environment, run)? {
        run.charge_row(environment)?;
        memory.add_row(&row)?;
        rows.push(row);
    }
    Ok((rows, memory))
}
