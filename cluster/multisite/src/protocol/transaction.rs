//! The two transactions of an agent: capture local changes, and merge a delta.
//!
//! Capturing compares each record with the replicated state of its row, and stamps the columns that
//! differ. The records of a merge equal that state, so they are not sent back.
//!
//! Invariants:
//! - rows, replicated state, version vector and cursor change in one transaction;
//! - a merge commits only if all committed records of its rows were captured before it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::clock::{CLOCK_DRIFT_MAX, Stamp, Time};
use super::pull::Delta;
use super::row::{Row, RowId};
use super::store::{Change, Operation, RowUpdate, Site, Store, TransactionStart, Write};
use super::table::{Key, Tables};
use crate::MultisiteError;

/// Sites in a version vector, including those that have left. Too low: replication stops. Too high:
/// each round reads a long vector.
const SITES_MAX: usize = 1_024;
/// Records of other tables after which the cursor is saved. Too low: needless commits. Too high: each
/// round skips them again.
const SKIPPED_RECORDS_MAX: i64 = 1_000;

/// Outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    Done,
    /// The batch was full. Call the function again.
    Partial,
}

/// Captures at most `limit` local changes, and continues an import and a sweep by as many rows.
pub(crate) async fn capture(
    store: &mut impl Store,
    limit: usize,
) -> Result<Progress, MultisiteError> {
    let mut transaction = Transaction::begin(store).await?;
    // Scans read the tables at the cursor, which equal the replicated state only at the end of the log.
    let is_at_end = transaction.capture_records(limit).await?;
    if is_at_end {
        transaction.continue_import(limit).await?;
        transaction.continue_sweep(limit).await?;
    }
    let site = &transaction.site;
    let is_done = is_at_end && !site.is_importing() && !site.is_sweeping();
    transaction.commit().await?;
    Ok(if is_done {
        Progress::Done
    } else {
        Progress::Partial
    })
}

/// Merges a delta, unless more than `limit` local changes must be captured first.
pub(crate) async fn merge(
    store: &mut impl Store,
    delta: &Delta,
    limit: usize,
) -> Result<Progress, MultisiteError> {
    let mut transaction = Transaction::begin(store).await?;
    transaction.check(delta)?;
    let news = transaction.lock_changed_rows(delta).await?;
    if !transaction.capture_records(limit).await? {
        transaction.commit().await?;
        return Ok(Progress::Partial);
    }
    if transaction.site.is_sweeping() {
        transaction.capture_erasures(&news).await?;
    }
    let writes = transaction.merge_rows(&news, delta);
    transaction.store.write(&writes).await?;
    transaction.check_no_race(&news).await?;
    transaction.advance(delta)?;
    transaction.commit().await?;
    Ok(Progress::Done)
}

/// Open transaction, with its changes to the replicated state.
struct Transaction<'s, S> {
    store: &'s mut S,
    tables: Arc<Tables>,
    now: Time,
    site: Site,
    /// State in the database.
    saved: Site,
    rows: BTreeMap<RowId, RowUpdate>,
    has_read_records: bool,
}

impl<'s, S: Store> Transaction<'s, S> {
    async fn begin(store: &'s mut S) -> Result<Self, MultisiteError> {
        let TransactionStart { site, tables, now } = store.begin().await?;
        let saved = site.clone();
        let mut site = site;
        let definitions = tables.hash();
        if site.definitions != definitions {
            site.definitions = definitions;
            site.import = tables.0.keys().next().map(|table| before_all_rows(table));
        }
        Ok(Self {
            store,
            tables,
            now,
            site,
            saved,
            rows: BTreeMap::new(),
            has_read_records: false,
        })
    }

    /// Commits, unless only the cursor has moved a little. So an idle site writes nothing.
    async fn commit(mut self) -> Result<(), MultisiteError> {
        self.rows.retain(|_, row| row.before != row.after);
        let skipped = self.site.cursor.0 - self.saved.cursor.0;
        self.saved.cursor = self.site.cursor;
        let is_idle = self.site == self.saved && self.rows.is_empty() && !self.has_read_records;
        if is_idle && skipped < SKIPPED_RECORDS_MAX {
            return self.store.rollback().await;
        }
        self.store.commit(&self.site, &self.rows).await
    }

    /// Reads the states that the transaction does not have yet.
    async fn load(&mut self, ids: impl Iterator<Item = RowId>) -> Result<(), MultisiteError> {
        let ids: BTreeSet<_> = ids.filter(|id| !self.rows.contains_key(id)).collect();
        let ids = Vec::from_iter(ids);
        let mut found = self.store.rows(&ids).await?;
        for id in ids {
            let before = found.remove(&id).unwrap_or_default();
            let after = before.clone();
            self.rows.insert(id, RowUpdate { before, after });
        }
        Ok(())
    }

    /// Applies a local change to a loaded row. If `change` reports an effect, peers will pull the row.
    fn apply(&mut self, id: RowId, time: Time, change: impl FnOnce(&mut Row, Stamp) -> bool) {
        let stamp = Stamp {
            time: self.site.clock.next(time),
            site: self.site.id,
        };
        let row = &mut self.rows.get_mut(&id).expect("the row was loaded").after;
        if change(row, stamp) {
            row.vector.advance(stamp);
            self.site.vector.advance(stamp);
            self.site.clock = stamp.time;
        }
    }

    /// Captures the next records. Returns whether the cursor is at the end of the log.
    async fn capture_records(&mut self, limit: usize) -> Result<bool, MultisiteError> {
        let mut page = self.store.records(self.site.cursor).await?;
        if let Some(first_left) = page.records.get(limit) {
            (page.next, page.is_last) = (first_left.index, false);
            page.records.truncate(limit);
        }
        self.has_read_records = !page.records.is_empty();
        let changes = page.records.iter().flat_map(|record| &record.change);
        self.load(changes.map(|change| RowId::of(&change.key)))
            .await?;
        for record in page.records {
            match record.change {
                Some(change) => self.capture_change(change),
                None => self.site.needs_sweep = true,
            }
        }
        self.site.cursor = page.next;
        Ok(page.is_last)
    }

    fn capture_change(&mut self, change: Change) {
        let tables = Arc::clone(&self.tables);
        let table = &tables.0[&change.key.table];
        self.apply(RowId::of(&change.key), change.time, |row, stamp| {
            match (change.operation, row.content.is_some()) {
                (Operation::Delete, _) => return row.delete(),
                (_, true) => return row.update(table, change.values, stamp),
                (Operation::Insert, false) => row.insert(table, change.key, change.values, stamp),
                // The import has not reached the row.
                (Operation::Update, false) => row.create(change.key, change.values, stamp),
            }
            true
        });
    }

    /// Reads the next rows of the tables, for values that no record has written.
    async fn continue_import(&mut self, limit: usize) -> Result<(), MultisiteError> {
        let Some(after) = self.site.import.take() else {
            return Ok(());
        };
        let rows = self.store.scan(&after, self.site.cursor, limit).await?;
        let mut later_tables = self.tables.0.keys().filter(|name| **name > after.table);
        self.site.import = match rows.get(limit - 1) {
            Some((last, _)) => Some(last.clone()),
            None => later_tables.next().map(|table| before_all_rows(table)),
        };
        self.load(rows.iter().map(|(key, _)| RowId::of(key)))
            .await?;
        let time = self.site.created_at.for_imports();
        for (key, values) in rows {
            self.apply(RowId::of(&key), self.now, |row, stamp| {
                row.import(key, values, Stamp { time, ..stamp })
            });
        }
        Ok(())
    }

    /// Checks the next rows of the replicated state for erasures, which leave no key in the log.
    async fn continue_sweep(&mut self, limit: usize) -> Result<(), MultisiteError> {
        if self.site.sweep.is_none() && !std::mem::take(&mut self.site.needs_sweep) {
            return Ok(());
        }
        let ids = self.store.ids(self.site.sweep, limit).await?;
        self.site.sweep = ids.get(limit - 1).copied();
        self.load(ids.iter().copied()).await?;
        self.capture_erasures(&ids).await
    }

    /// Deletes those of some loaded rows that their table no longer has.
    async fn capture_erasures(&mut self, ids: &[RowId]) -> Result<(), MultisiteError> {
        let keys = self.keys(ids);
        for key in self.store.missing(&keys, self.site.cursor).await? {
            self.apply(RowId::of(&key), self.now, |row, _| row.delete());
        }
        Ok(())
    }

    /// Returns the keys of those of some loaded rows that exist.
    fn keys(&self, ids: &[RowId]) -> Vec<Key> {
        let keys = ids.iter().filter_map(|id| self.rows[id].after.key());
        keys.cloned().collect()
    }

    fn check(&self, delta: &Delta) -> Result<(), MultisiteError> {
        // A tombstone has no key, so it would miss a row that is not imported.
        if self.site.is_importing() {
            return Err(MultisiteError::Importing);
        }
        if delta.definitions != self.site.definitions {
            return Err(MultisiteError::SchemaMismatch);
        }
        let mut rows = delta.rows.iter();
        if !rows.all(|(id, row)| row.is_valid(*id, &self.tables)) {
            return Err(MultisiteError::Corrupt(
                "a row does not fit its id or table",
            ));
        }
        let latest = latest_time(delta).to_wall_clock();
        let lead = latest.saturating_sub(self.now.to_wall_clock());
        if lead > CLOCK_DRIFT_MAX {
            return Err(MultisiteError::ClockDrift(lead));
        }
        Ok(())
    }

    /// Returns the rows to which a delta adds something, and locks them. Without the locks, a merge would
    /// never win the race for a row that clients write all the time.
    async fn lock_changed_rows(&mut self, delta: &Delta) -> Result<Vec<RowId>, MultisiteError> {
        self.load(delta.rows.keys().copied()).await?;
        let news = delta.rows.iter().filter(|(id, remote)| {
            let own = &self.rows[id].after;
            let mut merged = own.clone();
            merged.merge(remote);
            merged != *own
        });
        let news: Vec<_> = news.map(|(id, _)| *id).collect();
        let keys = self.keys(&news);
        self.store.lock(&keys).await?;
        Ok(news)
    }

    /// Merges loaded rows, and returns the statements that adjust the tables.
    fn merge_rows(&mut self, ids: &[RowId], delta: &Delta) -> Vec<Write> {
        let mut writes = Vec::new();
        for id in ids {
            let row = &mut self.rows.get_mut(id).expect("the row was loaded").after;
            let (old_key, before) = (row.key().cloned(), row.values());
            row.merge(&delta.rows[id]);
            let after = row.values();
            let operation = match (&before, &after) {
                _ if before == after => continue,
                (None, _) => Operation::Insert,
                (_, None) => Operation::Delete,
                _ => Operation::Update,
            };
            let key = old_key.or_else(|| row.key().cloned());
            writes.push(Write {
                operation,
                key: key.expect("the row exists before or after"),
                values: after.unwrap_or_default(),
            });
        }
        writes
    }

    /// Fails if a client has changed one of the rows since the capture. It can do so until the merge
    /// has written the row, if the row did not exist when the others were locked.
    async fn check_no_race(&mut self, ids: &[RowId]) -> Result<(), MultisiteError> {
        let is_merged = |change: &Change| ids.binary_search(&RowId::of(&change.key)).is_ok();
        let mut from = self.site.cursor;
        loop {
            let page = self.store.records(from).await?;
            let mut changes = page.records.iter().map(|record| record.change.as_ref());
            if changes.any(|change| change.is_none_or(is_merged)) {
                return Err(MultisiteError::Conflict);
            }
            if page.is_last {
                return Ok(());
            }
            from = page.next;
        }
    }

    /// Advances the clock and the version vector past a delta.
    fn advance(&mut self, delta: &Delta) -> Result<(), MultisiteError> {
        self.site.clock = self.site.clock.max(latest_time(delta));
        for range in &delta.ranges {
            // A delta that was pulled before a restore may leave a gap.
            if range.after <= self.site.vector.get(range.through.site) {
                self.site.vector.advance(range.through);
            }
        }
        if self.site.vector.stamps().len() > SITES_MAX {
            return Err(MultisiteError::TooManySites(SITES_MAX));
        }
        Ok(())
    }
}

fn before_all_rows(table: &str) -> Key {
    Key {
        table: table.to_owned(),
        values: Vec::new(),
    }
}

/// Returns the greatest timestamp in a delta.
fn latest_time(delta: &Delta) -> Time {
    let rows = delta.rows.values().map(Row::latest_time);
    let ranges = delta.ranges.iter().map(|range| range.through.time);
    rows.chain(ranges).max().unwrap_or_default()
}
