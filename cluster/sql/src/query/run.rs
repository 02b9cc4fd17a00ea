//! State of an execution.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_types::{Datum, SqlError};

use super::budget::{BYTES_PER_UNIT, Budget, Limits, Reservation};
use super::execute::{CteRows, Cursor, Past, Row};
use super::plan::{Plan, Scan};
use crate::catalog::{ObjectId, SystemRows};
use crate::columnar::RowSource;
use crate::expression::{Evaluator, RegexCache};
use crate::session::{Environment, VirtualRelation};

/// Parameters, limits and intermediate results of an execution.
pub struct Run {
    pub(crate) parameters: Vec<Datum>,
    pub(crate) budget: Budget,
    pub(crate) regexes: RefCell<RegexCache>,
    /// Values of subqueries that use no outer columns, by the address of their plan.
    values: RefCell<BTreeMap<usize, Datum>>,
    rows: RefCell<BTreeMap<usize, Arc<SortedRows>>>,
    /// Rows of `WITH` queries by their numbers.
    pub(super) ctes: RefCell<BTreeMap<usize, CteRows>>,
    virtual_rows: RefCell<BTreeMap<ObjectId, Arc<[Arc<SystemRows>]>>>,
    /// Earlier versions that scans read, by the address of the scan.
    past: RefCell<BTreeMap<usize, Arc<Past>>>,
    /// Rows of other engines by the numbers of their queries.
    sources: RefCell<Vec<RowSource>>,
    /// Rows of the counted plan nodes.
    pub(super) counts: RefCell<Vec<NodeCounts>>,
}

/// Number of rows that a plan node has returned, and of its executions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeCounts {
    pub(crate) rows: u64,
    pub(crate) loops: u64,
}

impl NodeCounts {
    /// Returns the average number of rows of an execution, rounded.
    pub(crate) fn rows_per_loop(self) -> u64 {
        (self.rows + self.loops / 2)
            .checked_div(self.loops)
            .unwrap_or_default()
    }
}

/// All rows of a subquery, sorted.
#[derive(Debug)]
pub(crate) struct SortedRows {
    rows: Vec<Row>,
    has_null: bool,
    _memory: Reservation,
}

impl SortedRows {
    pub(crate) fn rows(&self) -> &[Row] {
        &self.rows
    }

    /// Returns the result of `IN`; `None` if that needs a comparison with each row because of NULLs.
    pub(crate) fn search(&self, values: &[Datum]) -> Option<Datum> {
        let is_complete = !values.iter().any(Datum::is_null);
        if is_complete
            && self
                .rows
                .binary_search_by(|row| row.as_slice().cmp(values))
                .is_ok()
        {
            Some(Datum::Bool(true))
        } else if self.rows.is_empty() || is_complete && !self.has_null {
            Some(Datum::Bool(false))
        } else {
            (values.len() == 1).then_some(Datum::Null)
        }
    }
}

impl Run {
    pub(crate) fn new(parameters: Vec<Datum>, limits: Limits) -> Self {
        Self {
            parameters,
            budget: Budget::new(limits),
            regexes: RefCell::default(),
            values: RefCell::default(),
            rows: RefCell::default(),
            ctes: RefCell::default(),
            virtual_rows: RefCell::default(),
            past: RefCell::default(),
            sources: RefCell::default(),
            counts: RefCell::default(),
        }
    }

    /// Creates the state of an execution that uses rows of other engines.
    pub(super) fn with_sources(sources: Vec<RowSource>, limits: Limits) -> Self {
        Self {
            sources: RefCell::new(sources),
            ..Self::new(Vec::new(), limits)
        }
    }

    /// Takes the next row of another engine.
    pub(super) fn next_external_row(&self, number: usize) -> Option<Row> {
        self.sources.borrow_mut().get_mut(number)?.next()
    }

    /// Creates the state for constant parts of a statement. What takes more remains to be done when
    /// the statement runs.
    pub(crate) fn for_constants() -> Self {
        let limits = Limits {
            work_units: 1_000_000,
            memory_bytes: 1 << 20,
            value_bytes: 1 << 20,
            pool: None,
            is_metered: false,
        };
        Self::new(Vec::new(), limits)
    }

    /// Like [`Self::for_constants`], with at most this much work.
    pub(crate) fn for_folding(work_units: usize) -> Self {
        let limits = Limits {
            work_units,
            memory_bytes: work_units.saturating_mul(BYTES_PER_UNIT),
            value_bytes: 1 << 20,
            pool: None,
            is_metered: true,
        };
        Self::new(Vec::new(), limits)
    }

    /// Starts the execution of a subquery.
    #[expect(clippy::unused_self, reason = "a subquery is a part of a run")]
    pub(crate) fn open(&self, plan: &Plan, captures: Vec<Datum>) -> Box<dyn Cursor> {
        super::execute::open(plan, &captures.into())
    }

    /// Runs a plan and returns all rows, with the memory that they take.
    pub(crate) fn rows(
        &self,
        plan: &Plan,
        environment: &Environment<'_>,
    ) -> Result<(Vec<Row>, Reservation), SqlError> {
        let mut cursor = super::execute::open(plan, &Arc::default());
        super::execute::collect(&mut *cursor, environment, self)
    }

    /// Reserves memory, which grows with the rows that are added.
    pub(crate) fn reserve(&self) -> Result<Reservation, SqlError> {
        self.budget.reserve(0)
    }

    /// Provides the rows of a `WITH` query.
    pub(crate) fn provide_cte(&self, number: usize, rows: Vec<Row>) -> Result<(), SqlError> {
        let mut memory = self.budget.reserve(0)?;
        rows.iter().try_for_each(|row| memory.add_row(row))?;
        let rows = CteRows::complete(rows, memory);
        self.ctes.borrow_mut().insert(number, rows);
        Ok(())
    }

    /// Charges a row, and asks the session now and then whether to go on.
    pub(crate) fn charge_row(&self, environment: &Environment<'_>) -> Result<(), SqlError> {
        self.budget.charge(1)?;
        if self.budget.advance(1) {
            environment.session.check_canceled()?;
        }
        Ok(())
    }

    pub(crate) fn cached_value(&self, plan: &Arc<Plan>) -> Option<Datum> {
        self.values.borrow().get(&address(plan)).cloned()
    }

    pub(crate) fn cache_value(&self, plan: &Arc<Plan>, value: Datum) {
        self.values.borrow_mut().insert(address(plan), value);
    }

    pub(crate) fn cached_rows(&self, plan: &Arc<Plan>) -> Option<Arc<SortedRows>> {
        self.rows.borrow().get(&address(plan)).cloned()
    }

    /// Drops the cached result of a subquery.
    pub(super) fn invalidate(&self, plan: &Arc<Plan>) {
        self.values.borrow_mut().remove(&address(plan));
        self.rows.borrow_mut().remove(&address(plan));
    }

    /// Runs a subquery without outer columns and keeps its rows.
    pub(crate) fn cache_rows(
        &self,
        plan: &Arc<Plan>,
        environment: &Environment<'_>,
    ) -> Result<Arc<SortedRows>, SqlError> {
        let mut cursor = self.open(plan, Vec::new());
        let mut memory = self.budget.reserve(0)?;
        let mut rows = Vec::new();
        while let Some(row) = cursor.next(environment, self)? {
            memory.add_row(&row)?;
            rows.push(row);
        }
        super::execute::sort_by(
            &mut rows,
            &|row| row,
            &Ord::cmp,
            &self.evaluator(environment, &[]),
        )?;
        let rows = Arc::new(SortedRows {
            has_null: rows.iter().flatten().any(Datum::is_null),
            rows,
            _memory: memory,
        });
        self.rows
            .borrow_mut()
            .insert(address(plan), Arc::clone(&rows));
        Ok(rows)
    }

    /// Returns the rows of a virtual relation, which is asked once.
    pub(super) fn virtual_rows(
        &self,
        relation: &VirtualRelation,
        environment: &Environment<'_>,
    ) -> Result<Arc<[Arc<SystemRows>]>, SqlError> {
        if let Some(rows) = self.virtual_rows.borrow().get(&relation.id) {
            return Ok(Arc::clone(rows));
        }
        let rows: Arc<[_]> = (relation.rows)(environment)?.into();
        self.virtual_rows
            .borrow_mut()
            .insert(relation.id, Arc::clone(&rows));
        Ok(rows)
    }

    /// Returns the earlier versions that a scan reads, which are found once.
    pub(super) fn past(
        &self,
        scan: &Arc<Scan>,
        find: impl FnOnce() -> Result<Past, SqlError>,
    ) -> Result<Arc<Past>, SqlError> {
        let address = Arc::as_ptr(scan).addr();
        if let Some(past) = self.past.borrow().get(&address) {
            return Ok(Arc::clone(past));
        }
        let past = Arc::new(find()?);
        self.past.borrow_mut().insert(address, Arc::clone(&past));
        Ok(past)
    }

    /// Counts a request for a row of a plan node.
    pub(super) fn count(&self, number: usize, is_first: bool, has_row: bool) {
        let mut counts = self.counts.borrow_mut();
        if counts.len() <= number {
            counts.resize(number + 1, NodeCounts::default());
        }
        counts[number].loops += u64::from(is_first);
        counts[number].rows += u64::from(has_row);
    }

    /// Returns an evaluator for a row of a query.
    pub(crate) fn evaluator<'a>(
        &'a self,
        environment: &'a Environment<'a>,
        outer: &'a [Datum],
    ) -> Evaluator<'a> {
        Evaluator {
            environment,
            run: self,
            outer,
            operand: &Datum::Null,
        }
    }
}

/// Returns a number for a plan that lives as long as the run.
fn address(plan: &Arc<Plan>) -> usize {
    Arc::as_ptr(plan).addr()
}
