//! Rows of tables and system relations.

use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_records::ColumnValues;
use pyralog_types::size::row_bytes;
use pyralog_types::storage::{Direction, KeyRange, StoredRow};
use pyralog_types::{Datum, SqlError, SqlState, decode_cell};

use super::past::{Past, sorted_rows};
use super::ranges::{Target, column_type, targets};
use super::{Cursor, Outer, Row};
use crate::catalog::SystemRows;
use crate::expression::Evaluator;
use crate::query::budget::Reservation;
use crate::query::plan::{RowVersions, SYSTEM_COLUMN_COUNT, Scan, VirtualScan};
use crate::query::run::Run;
use crate::session::Environment;

/// Rows that the first read of a scan returns at most, so that `LIMIT 1` reads little.
pub(super) const FIRST_BATCH_ROWS: usize = 16;
/// Maximum number of rows of a read. Too low: each read costs a search. Too high: rows are read
/// that nobody takes.
pub(super) const BATCH_ROWS_MAX: usize = 1_024;
/// Size of the rows after which a read ends. Too low: as above. Too high: scans of large rows take much memory.
pub(super) const BATCH_BYTES_MAX: usize = 1 << 20;

/// Rows of a table.
pub(super) struct ScanCursor {
    scan: Arc<Scan>,
    outer: Outer,
    /// Keys and ranges still to read, the next one last. `None` before the first read.
    targets: Option<Vec<Target>>,
    /// Rows that were read, the next one last.
    rows: Vec<Row>,
    batch_rows: usize,
    /// Count of columns up to the last one that is needed.
    decoded_count: usize,
    /// Earlier version to read; `None` for the latest one.
    past: Option<Arc<Past>>,
    /// Memory of rows that had to be sorted.
    memory: Option<Reservation>,
}

pub(super) fn corrupt(reason: &dyn std::fmt::Display) -> SqlError {
    SqlError::new(
        SqlState::DATA_CORRUPTED,
        format!("a stored row is invalid: {reason}"),
    )
}

/// Returns the value of the system column `_signer`.
pub(super) fn signer_datum(stored: StoredRow<'_>) -> Datum {
    let text = stored
        .signer
        .and_then(|signer| pyralog_types::Text::new(signer.to_string()).ok());
    text.map_or(Datum::Null, Datum::Text)
}

impl ScanCursor {
    pub(super) fn new(scan: &Arc<Scan>, outer: Outer) -> Self {
        let columns = &scan.columns[..scan.table.columns.len()];
        let last = columns.iter().rposition(|is_needed| *is_needed);
        Self {
            scan: Arc::clone(scan),
            outer,
            targets: None,
            rows: Vec::new(),
            batch_rows: FIRST_BATCH_ROWS,
            decoded_count: last.map_or(0, |last| last + 1),
            past: None,
            memory: None,
        }
    }

    /// Creates a cursor for rows of an earlier version, in the order of the keys that they had.
    pub(super) fn at(scan: &Arc<Scan>, outer: Outer, past: &Arc<Past>) -> Self {
        Self {
            past: Some(Arc::clone(past)),
            ..Self::new(scan, outer)
        }
    }

    /// Decodes the columns that are needed.
    fn decode(&self, key: &[u8], stored: StoredRow<'_>) -> Result<Row, SqlError> {
        let table = &self.scan.table;
        let count = table.columns.len();
        let mut row = vec![Datum::Null; count + SYSTEM_COLUMN_COUNT];
        let mut cells = ColumnValues::new(stored.columns);
        for (index, datum) in row.iter_mut().enumerate().take(self.decoded_count) {
            match cells.next() {
                Some(Ok(Some(cell))) if self.scan.columns[index] => {
                    let column_type = column_type(table, index);
                    let column_type =
                        column_type.ok_or_else(|| corrupt(&"it has too many columns"))?;
                    *datum = decode_cell(column_type, cell).map_err(|error| corrupt(&error))?;
                }
                Some(Ok(_)) => {}
                Some(Err(error)) => return Err(corrupt(&error)),
                None => *datum = table.columns[index].missing.clone(),
            }
        }
        if self.scan.columns[count] {
            row[count] = Datum::Bytea(key.into());
        }
        if let Some(version) = stored.version {
            row[count + 1] = Datum::Int8(version.get().cast_signed());
        }
        row[count + 2] = Datum::Int8(table.id.get().into());
        if self.scan.columns[count + 3] {
            row[count + 3] = signer_datum(stored);
        }
        Ok(row)
    }

    /// Decodes a row, and returns it if it fulfils the filter. An earlier version may have no row.
    fn accept(
        &self,
        key: &[u8],
        stored: Option<StoredRow<'_>>,
        evaluator: &Evaluator<'_>,
    ) -> Result<Option<Row>, SqlError> {
        evaluator.run.charge_row(evaluator.environment)?;
        let Some(stored) = stored else {
            return Ok(None);
        };
        let row = match &self.past {
            None => self.decode(key, stored)?,
            Some(past) => past.decode(&self.scan, key, stored, evaluator.environment)?,
        };
        row.iter().try_for_each(|datum| evaluator.track(datum))?;
        let is_accepted = match &self.scan.filter {
            Some(filter) => evaluator.is_true(filter, &row)?,
            None => true,
        };
        Ok(is_accepted.then_some(row))
    }

    /// Reads one row by its key.
    fn read_row(&self, key: &[u8], evaluator: &Evaluator<'_>) -> Result<Option<Row>, SqlError> {
        let mut row = Ok(None);
        let environment = evaluator.environment;
        if self.scan.table.id.is_external() {
            // Such a read can take long.
            environment.session.check_canceled()?;
        }
        let mut visit = |stored: StoredRow<'_>| row = self.accept(key, Some(stored), evaluator);
        match &self.past {
            None => environment.storage.get_row(key, &mut visit)?,
            Some(past) => {
                let history = environment.history()?;
                history.get_row_at(key, past.version, &mut visit)?;
            }
        }
        row
    }

    /// Reads rows from a range. Returns the rest of the range, unless it is finished.
    fn read_rows(
        &self,
        mut range: KeyRange,
        rows: &mut Vec<Row>,
        evaluator: &Evaluator<'_>,
    ) -> Result<Option<KeyRange>, SqlError> {
        let mut last = None;
        let mut bytes = 0;
        let mut result = Ok(());
        let environment = evaluator.environment;
        let mut visit = |key: &[u8], stored: Option<StoredRow<'_>>| {
            match self.accept(key, stored, evaluator) {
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
            last = Some(key.to_vec());
            ControlFlow::Break(())
        };
        match &self.past {
            None => {
                let storage = environment.storage;
                storage.scan_rows(&range, &mut |key, stored| visit(key, Some(stored)))?;
            }
            Some(past) => {
                let history = environment.history()?;
                history.scan_rows_at(&range, past.version, &mut visit)?;
            }
        }
        result?;
        Ok(last.map(|last| {
            resume(&mut range, last);
            range
        }))
    }

    /// Reads entries of an index. Adds their rows and the rest of the range to the targets.
    fn read_entries(
        &self,
        mut range: KeyRange,
        waiting: &mut Vec<Target>,
        evaluator: &Evaluator<'_>,
    ) -> Result<(), SqlError> {
        let mut keys = Vec::new();
        let mut last = None;
        let storage = evaluator.environment.storage;
        storage.scan_entries(&range, &mut |entry, key| {
            keys.push(key.to_vec());
            if keys.len() < self.batch_rows {
                return ControlFlow::Continue(());
            }
            last = Some(entry.to_vec());
            ControlFlow::Break(())
        })?;
        if let Some(last) = last {
            resume(&mut range, last);
            waiting.push(Target::Entries(range));
        }
        waiting.extend(keys.into_iter().rev().map(Target::Row));
        Ok(())
    }
}

/// Makes a range begin behind a key.
fn resume(range: &mut KeyRange, mut last: Vec<u8>) {
    match range.direction {
        Direction::Forward => {
            last.push(0);
            range.start = last;
        }
        Direction::Backward => range.end = last,
    }
}

impl Cursor for ScanCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        if let Some(row) = self.rows.pop() {
            return Ok(Some(row));
        }
        let outer = Arc::clone(&self.outer);
        let evaluator = run.evaluator(environment, &outer);
        let mut waiting = if let Some(targets) = self.targets.take() {
            targets
        } else {
            if let RowVersions::AsOf(point) = &self.scan.versions
                && self.past.is_none()
            {
                let past = run.past(&self.scan, || Past::as_of(&self.scan, point, &evaluator))?;
                if !past.has_same_keys {
                    let (mut rows, memory) =
                        sorted_rows(&self.scan, &past, &outer, environment, run)?;
                    rows.reverse();
                    (self.rows, self.memory) = (rows, Some(memory));
                    self.targets = Some(Vec::new());
                    return Ok(self.rows.pop());
                }
                self.past = Some(past);
            }
            let mut targets = targets(&self.scan, &evaluator)?;
            targets.reverse();
            targets
        };
        let mut rows = Vec::new();
        while let Some(target) = waiting.pop() {
            let rest = match target {
                Target::Row(key) => {
                    if let Some(row) = self.read_row(&key, &evaluator)? {
                        self.targets = Some(waiting);
                        return Ok(Some(row));
                    }
                    None
                }
                Target::Rows(range) => self
                    .read_rows(range, &mut rows, &evaluator)?
                    .map(Target::Rows),
                Target::Entries(range) => {
                    self.read_entries(range, &mut waiting, &evaluator)?;
                    self.batch_rows = (self.batch_rows * 4).min(BATCH_ROWS_MAX);
                    None
                }
            };
            waiting.extend(rest);
            if !rows.is_empty() {
                break;
            }
        }
        self.batch_rows = (self.batch_rows * 4).min(BATCH_ROWS_MAX);
        self.targets = Some(waiting);
        rows.reverse();
        self.rows = rows;
        Ok(self.rows.pop())
    }
}

/// Rows of a system relation.
pub(super) struct VirtualCursor {
    scan: Arc<VirtualScan>,
    outer: Outer,
    /// Parts still to read, the next one last. `None` before the first read.
    parts: Option<Vec<Part>>,
}

/// Part of the rows, with the positions to read: all, or those that were looked up.
struct Part {
    rows: Arc<SystemRows>,
    positions: Positions,
}

enum Positions {
    All(std::ops::Range<usize>),
    Found(std::vec::IntoIter<usize>),
}

impl VirtualCursor {
    pub(super) fn new(scan: &Arc<VirtualScan>, outer: Outer) -> Self {
        Self {
            scan: Arc::clone(scan),
            outer,
            parts: None,
        }
    }

    fn parts(&self, evaluator: &Evaluator<'_>) -> Result<Vec<Part>, SqlError> {
        let run = evaluator.run;
        let rows = run.virtual_rows(&self.scan.relation, evaluator.environment)?;
        let mut values = Vec::new();
        for (column, value) in &self.scan.lookups {
            let value = evaluator.evaluate(value, &[])?;
            if value.is_null() {
                return Ok(Vec::new());
            }
            for first in rows.iter().filter_map(|part| part.rows().first()) {
                value.check_comparable(&first[*column])?;
            }
            values.push((*column, value));
        }
        let parts = rows.iter().rev().map(|rows| {
            let found = values
                .iter()
                .map(|(column, value)| rows.find(*column, value));
            let positions = match found.min_by_key(|found| found.len()) {
                Some(found) => Positions::Found(Vec::from(found).into_iter()),
                None => Positions::All(0..rows.rows().len()),
            };
            let rows = Arc::clone(rows);
            Part { rows, positions }
        });
        Ok(parts.collect())
    }
}

impl Cursor for VirtualCursor {
    fn next(&mut self, environment: &Environment<'_>, run: &Run) -> Result<Option<Row>, SqlError> {
        let outer = Arc::clone(&self.outer);
        let evaluator = run.evaluator(environment, &outer);
        if self.parts.is_none() {
            self.parts = Some(self.parts(&evaluator)?);
        }
        let parts = self.parts.as_mut().expect("they were just found");
        while let Some(part) = parts.last_mut() {
            let position = match &mut part.positions {
                Positions::All(positions) => positions.next(),
                Positions::Found(positions) => positions.next(),
            };
            let Some(position) = position else {
                parts.pop();
                continue;
            };
            run.charge_row(environment)?;
            let row = &part.rows.rows()[position];
            let is_accepted = match &self.scan.filter {
                Some(filter) => evaluator.is_true(filter, row)?,
                None => true,
            };
            if is_accepted {
                let needed = row.iter().zip(&self.scan.columns);
                let needed = needed.map(|(datum, is_needed)| match is_needed {
                    true => datum.clone(),
                    false => Datum::Null,
                });
                return Ok(Some(needed.collect()));
            }
        }
        Ok(None)
    }
}
