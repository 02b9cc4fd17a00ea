//! `WITH` queries.
//!
//! Their rows are kept, and produced only as far as somebody reads them. So a recursive query may
//! be endless if a `LIMIT` ends it.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};

use super::key_types::KeyTypes;
use super::{Cursor, Outer, Row, open};
use crate::query::budget::Reservation;
use crate::query::plan::{CteScan, Plan, With};
use crate::query::run::Run;
use crate::session::Environment;

/// Rows of a `WITH` query so far.
pub(in crate::query) struct CteRows {
    rows: Vec<Row>,
    /// Source of further rows; `None` when there are no more, and while one is being produced.
    source: Option<Box<dyn Cursor>>,
    /// Rows of the last round of a recursive query.
    working_table: Arc<Vec<Row>>,
    memory: Reservation,
}

impl CteRows {
    /// Keeps rows that were produced before.
    pub(in crate::query) fn complete(rows: Vec<Row>, memory: Reservation) -> Self {
        Self {
            rows,
            source: None,
            working_table: Arc::default(),
            memory,
        }
    }
}

/// Query with `WITH` queries.
pub(super) struct WithCursor {
    with: Arc<With>,
    outer: Outer,
    body: Option<Box<dyn Cursor>>,
}

impl WithCursor {
    pub(super) fn new(with: &Arc<With>, outer: Outer) -> Self {
        Self {
            with: Arc::clone(with),
            outer,
            body: None,
        }
    }

    /// Drops what subqueries have cached from an earlier execution, in which the queries may have had
    /// other rows.
    fn invalidate_readers(&self, run: &Run) -> Result<(), SqlError> {
        let mut found = Vec::new();
        if self.with.readers.get().is_none() {
            Plan::With(Arc::clone(&self.with)).find_readers(&self.with.ctes, &mut found)?;
        }
        for reader in self.with.readers.get_or_init(|| found) {
            run.invalidate(reader);
        }
        Ok(())
    }
}

impl Cursor for WithCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let body = if let Some(body) = &mut self.body {
            body
        } else {
            self.invalidate_readers(run)?;
            for cte in &self.with.ctes {
                let first = open(&cte.plan, &self.outer);
                let source = match &cte.recursion {
                    None => first,
                    Some((step, is_distinct)) => Box::new(RecursiveCursor {
                        cte: cte.number,
                        current: first,
                        step: step.clone(),
                        outer: Arc::clone(&self.outer),
                        next_round: Vec::new(),
                        seen: is_distinct.then(BTreeSet::new),
                        types: KeyTypes::default(),
                        memory: run.budget.reserve(0)?,
                    }),
                };
                let rows = CteRows {
                    rows: Vec::new(),
                    source: Some(source),
                    working_table: Arc::default(),
                    memory: run.budget.reserve(0)?,
                };
                run.ctes.borrow_mut().insert(cte.number, rows);
            }
            self.body.insert(open(&self.with.body, &self.outer))
        };
        body.next(environment, run)
    }
}

/// Reader of a `WITH` query.
pub(super) struct CteCursor {
    scan: Arc<CteScan>,
    position: usize,
    working_table: Option<Arc<Vec<Row>>>,
}

impl CteCursor {
    pub(super) fn new(scan: &Arc<CteScan>) -> Self {
        Self {
            scan: Arc::clone(scan),
            position: 0,
            working_table: None,
        }
    }
}

fn missing() -> SqlError {
    SqlError::new(SqlState::INTERNAL, "a WITH query is not running")
}

impl Cursor for CteCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        run.charge_row(environment)?;
        let number = self.scan.cte;
        let position = self.position;
        self.position += 1;
        if self.scan.is_working_table {
            let table = if let Some(table) = &self.working_table {
                table
            } else {
                let ctes = run.ctes.borrow();
                let cte = ctes.get(&number).ok_or_else(missing)?;
                self.working_table.insert(Arc::clone(&cte.working_table))
            };
            return Ok(table.get(position).cloned());
        }
        // The source may read other queries, so it must not be borrowed while it runs.
        let source = {
            let mut ctes = run.ctes.borrow_mut();
            let cte = ctes.get_mut(&number).ok_or_else(missing)?;
            if let Some(row) = cte.rows.get(position) {
                return Ok(Some(row.clone()));
            }
            cte.source.take()
        };
        let Some(mut source) = source else {
            return Ok(None);
        };
        let row = source.next(environment, run)?;
        let mut ctes = run.ctes.borrow_mut();
        let cte = ctes.get_mut(&number).ok_or_else(missing)?;
        if let Some(row) = &row {
            cte.memory.add_row(row)?;
            cte.rows.push(row.clone());
            cte.source = Some(source);
        }
        Ok(row)
    }
}

/// Rounds of a recursive query.
struct RecursiveCursor {
    cte: usize,
    current: Box<dyn Cursor>,
    step: Plan,
    outer: Outer,
    next_round: Vec<Row>,
    /// All rows so far, if duplicates are dropped.
    seen: Option<BTreeSet<Row>>,
    types: KeyTypes,
    memory: Reservation,
}

impl Cursor for RecursiveCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        loop {
            run.charge_row(environment)?;
            if let Some(row) = self.current.next(environment, run)? {
                self.types.check(&row)?;
                if self
                    .seen
                    .as_mut()
                    .is_some_and(|seen| !seen.insert(row.clone()))
                {
                    continue;
                }
                self.memory.add_row(&row)?;
                self.next_round.push(row.clone());
                return Ok(Some(row));
            }
            if self.next_round.is_empty() {
                return Ok(None);
            }
            if let Some(cte) = run.ctes.borrow_mut().get_mut(&self.cte) {
                cte.working_table = Arc::new(std::mem::take(&mut self.next_round));
            }
            self.current = open(&self.step, &self.outer);
        }
    }
}
