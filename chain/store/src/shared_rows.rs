//! Range scans over the rows of shared databases, now and at earlier heights.
//!
//! A row that was deleted since a height has only versions. These are sorted by the length of the key
//! first, so a scan at an earlier height merges one run of versions for each length with the current rows.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use pyralog_kv::{Cursor, KeyBounds, ReadError, Reader, ScanKind, corrupt_row};
use pyralog_primitives::Height;
use pyralog_primitives::action::{KEY_BYTES_MAX, Name};
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};

use crate::error::HistoryError;
use crate::rows::{State, Versions};
use crate::state_row::{ROW, StateRow, database_prefix};
use crate::store::Store;
use crate::view::View;

impl Store {
    /// Passes current rows of a shared database to `visit`, until it breaks.
    pub fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), ReadError> {
        scan_current(&self.database.reader(), range, visit)
    }
}

impl View {
    /// Returns the names of the first shared databases, with one seek for each.
    pub fn database_names(&self, count_max: usize) -> Result<Vec<Name>, ReadError> {
        let (reader, mut names, mut start) = (self.reader(), Vec::new(), vec![ROW]);
        while names.len() < count_max {
            let cursor =
                reader.scan::<State>(KeyBounds::between(start, vec![ROW + 1]), ScanKind::Cached);
            let Some(StateKey::Row { database, .. }) =
                cursor.row::<State, _>(|row, _| row.key())?
            else {
                break;
            };
            start = database_prefix(&database);
            start.extend([u8::MAX; KEY_BYTES_MAX + 1]);
            names.push(database);
        }
        Ok(names)
    }

    /// Passes rows of a shared database to `visit`, until it breaks.
    pub fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), ReadError> {
        scan_current(&self.reader(), range, visit)
    }

    /// Like [`Self::scan_rows`], after the block of a retained height.
    pub fn scan_rows_at(
        &self,
        range: RowRange<'_>,
        height: Height,
        visit: VisitRow<'_>,
    ) -> Result<(), HistoryError> {
        let (reader, prefix) = (self.reader(), database_prefix(range.database));
        let mut current = open_current(&reader, &prefix, range);
        let versions = Runs {
            reader: &reader,
            prefix: &prefix,
            range,
        };
        let first = if range.is_reverse {
            range.end
        } else {
            range.start
        };
        // The next key of each run, and of the current rows.
        let mut next = BTreeSet::new();
        for length in 0..=KEY_BYTES_MAX {
            next.extend(versions.seek(length, first)?);
        }
        loop {
            let live = current
                .row::<State, _>(|row, _| Ok(key_in(row, &prefix, range).map(<[u8]>::to_vec)))?;
            let live = live.flatten();
            next.extend(live.clone());
            let key = if range.is_reverse {
                next.pop_last()
            } else {
                next.pop_first()
            };
            let Some(key) = key else {
                return Ok(());
            };
            let row = [prefix.as_slice(), &key].concat();
            let state_key = StateRow(&row).key();
            let state_key =
                state_key.map_err(|damage| corrupt_row::<State>(&StateRow(&row), damage))?;
            if let Some(value) = self.get_at(&state_key, height)?
                && visit(&key, &value).is_break()
            {
                return Ok(());
            }
            if live.as_ref() == Some(&key) {
                advance(&mut current, range);
            }
            let bound = [key.as_slice(), if range.is_reverse { &[] } else { &[0] }].concat();
            next.extend(versions.seek(key.len(), &bound)?);
        }
    }
}

/// Keys that have versions, in one run for each length.
struct Runs<'a> {
    reader: &'a Reader<'a>,
    prefix: &'a [u8],
    range: RowRange<'a>,
}

impl Runs<'_> {
    /// Returns the first key of a length from `bound` on; in a reverse scan, the last one before it.
    fn seek(&self, length: usize, bound: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        let (row, row_length) = ([self.prefix, bound].concat(), self.prefix.len() + length);
        let mut target = StateRow(&row).first_version(row_length);
        if bound.len() > length {
            // The truncated bound is less than the bound, so the target is after all its heights.
            target.extend([u8::MAX; size_of::<Height>() + 1]);
        }
        let run = StateRow(self.prefix).version_bounds(row_length);
        let cursor = if self.range.is_reverse {
            let bounds = KeyBounds::between(run.start().to_vec(), target);
            self.reader
                .scan_backward::<Versions>(bounds, ScanKind::Cached)
        } else {
            self.reader
                .scan::<Versions>(run.starting_at(target), ScanKind::Cached)
        };
        let found = cursor.row::<Versions, _>(|version, _| {
            let key = key_in(version.row, self.prefix, self.range);
            Ok(key.filter(|key| key.len() == length).map(<[u8]>::to_vec))
        })?;
        Ok(found.flatten())
    }
}

fn scan_current(
    reader: &Reader<'_>,
    range: RowRange<'_>,
    visit: VisitRow<'_>,
) -> Result<(), ReadError> {
    let prefix = database_prefix(range.database);
    let mut cursor = open_current(reader, &prefix, range);
    loop {
        let flow = cursor.row::<State, _>(|row, value| {
            Ok(key_in(row, &prefix, range).map(|key| visit(key, value.0)))
        })?;
        if flow.flatten() != Some(ControlFlow::Continue(())) {
            return Ok(());
        }
        advance(&mut cursor, range);
    }
}

fn open_current<'r>(reader: &'r Reader<'_>, prefix: &[u8], range: RowRange<'_>) -> Cursor<'r> {
    let bounds = KeyBounds::between([prefix, range.start].concat(), [prefix, range.end].concat());
    if range.is_reverse {
        reader.scan_backward::<State>(bounds, ScanKind::Cached)
    } else {
        reader.scan::<State>(bounds, ScanKind::Cached)
    }
}

fn advance(cursor: &mut Cursor<'_>, range: RowRange<'_>) {
    if range.is_reverse {
        cursor.previous();
    } else {
        cursor.next();
    }
}

/// Returns the key of a row, if it is in the range.
fn key_in<'r>(row: StateRow<'r>, prefix: &[u8], range: RowRange<'_>) -> Option<&'r [u8]> {
    row.0.strip_prefix(prefix).filter(|key| range.contains(key))
}
