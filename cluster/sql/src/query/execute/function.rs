//! Functions with several rows, in `FROM` and in the select list.

use std::sync::Arc;

use pyralog_types::{Datum, SqlError};

use super::{Cursor, Outer, Row, open};
use crate::expression::{Evaluator, SetCall, SetRows};
use crate::query::plan::{FunctionScan, FunctionSource, ProjectSet};
use crate::query::run::Run;
use crate::session::Environment;

fn call_set(call: &SetCall, row: &[Datum], evaluator: &Evaluator<'_>) -> Result<SetRows, SqlError> {
    let arguments = call
        .arguments
        .iter()
        .map(|argument| evaluator.evaluate(argument, row));
    let arguments = arguments.collect::<Result<Vec<_>, _>>()?;
    evaluator.call_set(call, &arguments)
}

/// Rows of functions in `FROM`.
pub(super) struct FunctionCursor {
    scan: Arc<FunctionScan>,
    outer: Outer,
    /// Rows of each function; `None` before the first row.
    sources: Option<Vec<SetRows>>,
    count: i64,
}

impl FunctionCursor {
    pub(super) fn new(scan: &Arc<FunctionScan>, outer: Outer) -> Self {
        Self {
            scan: Arc::clone(scan),
            outer,
            sources: None,
            count: 0,
        }
    }
}

impl Cursor for FunctionCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        run.charge_row(environment)?;
        let evaluator = run.evaluator(environment, &self.outer);
        let sources = if let Some(sources) = &mut self.sources {
            sources
        } else {
            let sources = self
                .scan
                .functions
                .iter()
                .map(|(function, _)| match function {
                    FunctionSource::Set(call) => call_set(call, &[], &evaluator),
                    FunctionSource::Scalar(expression) => {
                        let value = evaluator.evaluate(expression, &[])?;
                        SetRows::new(vec![value], &evaluator)
                    }
                });
            self.sources.insert(sources.collect::<Result<_, _>>()?)
        };
        let mut row = Vec::new();
        let mut is_finished = true;
        for (source, (_, width)) in sources.iter_mut().zip(&self.scan.functions) {
            match source.next(&evaluator)? {
                None => row.resize(row.len() + width, Datum::Null),
                Some(value) => {
                    is_finished = false;
                    match value {
                        Datum::Record(fields) => row.extend(fields.iter().cloned()),
                        Datum::Null => row.resize(row.len() + width, Datum::Null),
                        value => row.push(value),
                    }
                }
            }
        }
        if is_finished {
            return Ok(None);
        }
        if self.scan.has_ordinality {
            self.count += 1;
            row.push(Datum::Int8(self.count));
        }
        Ok(Some(row))
    }
}

/// Rows with the results of functions in the select list.
pub(super) struct ProjectSetCursor {
    input: Box<dyn Cursor>,
    node: Arc<ProjectSet>,
    outer: Outer,
    current: Option<(Row, Vec<SetRows>)>,
}

impl ProjectSetCursor {
    pub(super) fn new(node: &Arc<ProjectSet>, outer: Outer) -> Self {
        Self {
            input: open(&node.input, &outer),
            node: Arc::clone(node),
            outer,
            current: None,
        }
    }
}

impl Cursor for ProjectSetCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let evaluator = run.evaluator(environment, &self.outer);
        loop {
            run.charge_row(environment)?;
            if let Some((row, sets)) = &mut self.current {
                // The functions run side by side until the last one ends.
                let values = sets.iter_mut().map(|set| set.next(&evaluator));
                let values = values.collect::<Result<Vec<_>, _>>()?;
                if values.iter().any(Option::is_some) {
                    let values = values.into_iter().map(|value| value.unwrap_or(Datum::Null));
                    return Ok(Some(row.iter().cloned().chain(values).collect()));
                }
            }
            let Some(row) = self.input.next(environment, run)? else {
                return Ok(None);
            };
            let sets = self
                .node
                .calls
                .iter()
                .map(|call| call_set(call, &row, &evaluator));
            let sets = sets.collect::<Result<_, _>>()?;
            self.current = Some((row, sets));
        }
    }
}
