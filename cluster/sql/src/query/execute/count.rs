//! `EXPLAIN ANALYZE`: counts of rows, and the plan with them.

use std::sync::Arc;

use pyralog_types::SqlError;

use super::{Cursor, Outer, Row, open};
use crate::query::explain::{Explainer, text_row};
use crate::query::plan::{Analyze, Counted};
use crate::query::run::Run;
use crate::session::Environment;

/// Rows of a plan node, which it counts.
pub(super) struct CountedCursor {
    input: Box<dyn Cursor>,
    number: usize,
    is_started: bool,
}

impl CountedCursor {
    pub(super) fn new(counted: &Counted, outer: &Outer) -> Self {
        Self {
            input: open(&counted.input, outer),
            number: counted.number,
            is_started: false,
        }
    }
}

impl Cursor for CountedCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let is_first = !std::mem::replace(&mut self.is_started, true);
        let row = self.input.next(environment, run)?;
        run.count(self.number, is_first, row.is_some());
        Ok(row)
    }
}

/// Lines of the explanation. The query runs before the first one.
pub(super) struct AnalyzeCursor {
    analyze: Arc<Analyze>,
    outer: Outer,
    lines: Option<std::vec::IntoIter<String>>,
}

impl AnalyzeCursor {
    pub(super) fn new(analyze: &Arc<Analyze>, outer: Outer) -> Self {
        Self {
            analyze: Arc::clone(analyze),
            outer,
            lines: None,
        }
    }

    fn analyze(&self, environment: &Environment<'_>, run: &Run) -> Result<Vec<String>, SqlError> {
        let start = environment.session.clock_time();
        let mut cursor = open(&self.analyze.input, &self.outer);
        while cursor.next(environment, run)?.is_some() {
            run.charge_row(environment)?;
        }
        let micros = environment.session.clock_time().get() - start.get();
        let (options, counts) = (self.analyze.options, run.counts.borrow());
        let node = Explainer::new(options, &counts).explain(&mut self.analyze.input.clone())?;
        node.render(options, Some(micros))
    }
}

impl Cursor for AnalyzeCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if self.lines.is_none() {
            self.lines = Some(self.analyze(environment, run)?.into_iter());
        }
        let lines = self.lines.as_mut().expect("they were set above");
        Ok(lines.next().map(|line| text_row(&line)))
    }
}
