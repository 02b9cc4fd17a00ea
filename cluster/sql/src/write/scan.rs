//! Scans of whole tables, as the transaction sees them.

use std::ops::ControlFlow;

use pyralog_types::storage::{Direction, KeyRange, Storage};
use pyralog_types::{SqlError, prefix_end};

use super::row::decode_row;
use super::rules::TableRules;
use super::writer::{FoundRow, Writer};
use crate::catalog::row_prefix;

/// Minimum number of rows per batch. Too low: many seeks. Too high: the rows need much memory.
const BATCH_ROW_COUNT_MIN: usize = 1_024;

impl Writer<'_> {
    /// Reports whether a table has a row.
    pub(super) fn any_row(&self, rules: &TableRules) -> Result<bool, SqlError> {
        let mut is_found = false;
        self.storage().scan_rows(&table_range(rules), &mut |_, _| {
            is_found = true;
            ControlFlow::Break(())
        })?;
        Ok(is_found)
    }

    /// Returns all rows of a table. They must fit into the memory of a statement.
    pub(crate) fn all_rows(&self, rules: &TableRules) -> Result<Vec<FoundRow>, SqlError> {
        self.read_rows(rules, &table_range(rules), usize::MAX)
    }

    /// Passes the rows of a table to `visit`, in key order. `visit` may modify only the row it receives.
    pub(super) fn for_each_row(
        &mut self,
        rules: &TableRules,
        mut visit: impl FnMut(&mut Self, FoundRow) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        let mut range = table_range(rules);
        loop {
            let rows = self.read_rows(rules, &range, BATCH_ROW_COUNT_MIN)?;
            let last = rows
                .last()
                .filter(|_| is_batch_complete(&rows, BATCH_ROW_COUNT_MIN));
            let next = last.map(|last| [&last.key[..], &[0]].concat());
            rows.into_iter().try_for_each(|row| visit(self, row))?;
            match next {
                Some(next) => range.start = next,
                None => return Ok(()),
            }
        }
    }

    /// Returns the first batch of rows in a range.
    fn read_rows(
        &self,
        rules: &TableRules,
        range: &KeyRange,
        count_min: usize,
    ) -> Result<Vec<FoundRow>, SqlError> {
        let mut memory = self.run.reserve()?;
        let (mut rows, mut result) = (Vec::new(), Ok(()));
        self.storage().scan_rows(range, &mut |key, stored| {
            result = decode_row(&rules.table, stored).and_then(|values| {
                self.run.charge_row(self.environment)?;
                memory.add_row(&values)?;
                rows.push(FoundRow {
                    key: key.into(),
                    version: stored.version,
                    values,
                });
                Ok(())
            });
            if result.is_err() || is_batch_complete(&rows, count_min) {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        result.map(|()| rows)
    }
}

/// Reports whether a batch is full and ends on a committed row. Resuming after an uncommitted row
/// would rescan the tombstones before the next committed row.
fn is_batch_complete(rows: &[FoundRow], count_min: usize) -> bool {
    rows.len() >= count_min && rows.last().is_some_and(|row| row.version.is_some())
}

fn table_range(rules: &TableRules) -> KeyRange {
    let start = row_prefix(&rules.table).into_bytes();
    KeyRange {
        end: prefix_end(&start).unwrap_or_default(),
        start,
        direction: Direction::Forward,
    }
}
