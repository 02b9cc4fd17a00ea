//! All versions of the rows of a table.

use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_primitives::LeafIndex;
use pyralog_records::Operation;
use pyralog_types::size::row_bytes;
use pyralog_types::storage::{Direction, KeyRange, RowVersion};
use pyralog_types::{Datum, SqlError, Text, Timestamp};

use super::past::Past;
use super::ranges::{Target, targets};
use super::scan::{BATCH_BYTES_MAX, BATCH_ROWS_MAX, FIRST_BATCH_ROWS};
use super::{Cursor, Outer, Row};
use crate::expression::Evaluator;
use crate::query::bind::CHANGE_COLUMN_COUNT;
use crate::query::plan::{Access, Bounds, Scan};
use crate::query::run::Run;
use crate::session::Environment;

/// Versions of rows in the order of their keys, and then from the oldest to the latest one.
pub(super) struct HistoryCursor {
    scan: Arc<Scan>,
    outer: Outer,
    /// Ranges of keys still to read, the next one last. `None` before the first read.
    ranges: Option<Vec<KeyRange>>,
    /// Last version of the first row in the next range that was read.
    after: Option<LeafIndex>,
    /// Rows that were read, the next one last.
    rows: Vec<Row>,
    batch_rows: usize,
}

impl HistoryCursor {
    pub(super) fn new(scan: &Arc<Scan>, outer: Outer) -> Self {
        Self {
            scan: Arc::clone(scan),
            outer,
            ranges: None,
            after: None,
            rows: Vec::new(),
            batch_rows: FIRST_BATCH_ROWS,
        }
    }

    /// Returns the keys to read: all if rows had other keys at some time.
    fn ranges(&self, past: &Past, evaluator: &Evaluator<'_>) -> Result<Vec<KeyRange>, SqlError> {
        let targets = if past.has_same_keys {
            targets(&self.scan, evaluator)?
        } else {
            let mut all = Scan::clone(&self.scan);
            all.access = Access::Rows(Bounds::default());
            targets(&all, evaluator)?
        };
        let ranges = targets.into_iter().rev().map(|target| match target {
            Target::Row(start) => KeyRange {
                end: [start.as_slice(), &[0]].concat(),
                start,
                direction: Direction::Forward,
            },
            Target::Rows(range) | Target::Entries(range) => range,
        });
        Ok(ranges.collect())
    }

    /// Decodes a version, and returns it if it fulfils the filter.
    fn accept(
        &self,
        past: &Past,
        key: &[u8],
        version: &RowVersion<'_>,
        evaluator: &Evaluator<'_>,
    ) -> Result<Option<Row>, SqlError> {
        let environment = evaluator.environment;
        evaluator.run.charge_row(environment)?;
        let mut row = past.decode_version(&self.scan, key, version, environment)?;
        let micros = i64::try_from(version.time.get().saturating_mul(1_000));
        let time = micros.ok().and_then(Timestamp::new);
        let operation = match version.operation {
            Operation::Insert => "INSERT",
            Operation::Update => "UPDATE",
            Operation::Delete => "DELETE",
        };
        let operation = Text::new(operation).expect("it contains no NUL");
        let changes = [
            Datum::Int8(version.version_after.get().cast_signed()),
            Datum::Timestamptz(time.unwrap_or(Timestamp::INFINITY)),
            Datum::Text(operation),
            Datum::Int8(version.transaction.get().cast_signed()),
            version.row.version.map_or(Datum::Null, |record| {
                Datum::Int8(record.get().cast_signed())
            }),
        ];
        let first = self.scan.table.columns.len() - CHANGE_COLUMN_COUNT;
        for (datum, change) in row[first..].iter_mut().zip(changes) {
            *datum = change;
        }
        row.iter().try_for_each(|datum| evaluator.track(datum))?;
        let is_accepted = match &self.scan.filter {
            Some(filter) => evaluator.is_true(filter, &row)?,
            None => true,
        };
        Ok(is_accepted.then_some(row))
    }
}

impl Cursor for HistoryCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if let Some(row) = self.rows.pop() {
            return Ok(Some(row));
        }
        let outer = Arc::clone(&self.outer);
        let evaluator = run.evaluator(environment, &outer);
        let past = run.past(&self.scan, || Past::all(&self.scan, &evaluator))?;
        let mut waiting = match self.ranges.take() {
            Some(ranges) => ranges,
            None => self.ranges(&past, &evaluator)?,
        };
        let history = environment.history()?;
        let mut rows = Vec::new();
        while let Some(range) = waiting.pop() {
            let (mut last, mut result) = (None, Ok(()));
            let mut bytes = 0;
            let after = self.after.take();
            history.scan_versions(&range, after, &mut |key, version| {
                match self.accept(&past, key, &version, &evaluator) {
                    Ok(row) => {
                        bytes += row.as_deref().map_or(0, row_bytes);
                        rows.extend(row);
                    }
                    Err(error) => {
                        result = Err(error);
                        return ControlFlow::Break(());
                    }
                }
                if rows.len() < self.batch_rows && bytes < BATCH_BYTES_MAX {
                    return ControlFlow::Continue(());
                }
                last = Some((key.to_vec(), version.row.version));
                ControlFlow::Break(())
            })?;
            result?;
            if let Some((start, version)) = last {
                self.after = version;
                waiting.push(KeyRange { start, ..range });
            }
            if !rows.is_empty() {
                break;
            }
        }
        self.batch_rows = (self.batch_rows * 4).min(BATCH_ROWS_MAX);
        self.ranges = Some(waiting);
        rows.reverse();
        self.rows = rows;
        Ok(self.rows.pop())
    }
}
