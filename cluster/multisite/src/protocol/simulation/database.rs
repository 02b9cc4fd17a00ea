//! Database in memory, with a record log, row locks and `READ COMMITTED` transactions.

use std::cell::RefMut;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use super::oracle::WriteId;
use super::{Shared, World};
use crate::MultisiteError;
use crate::protocol::{
    CLOCK_DRIFT_MAX, Change, Digest, Key, MergeRule, Operation, Page, Record, Row, RowId,
    RowUpdate, Site, SiteId, SiteReader, Stamp, Store, Summary, Table, Tables, Time,
    TransactionStart, Values, Version, Write,
};

pub(super) const COUNTER: &str = "count";
pub(super) const REGISTERS: [&str; 2] = ["a", "b"];
/// Column that a migration drops. The sites run it at different times.
pub(super) const OLD_COLUMN: &str = "d";
/// Column that it adds.
const NEW_COLUMN: &str = "c";
const NEW_COLUMN_DEFAULT: &str = "default";
/// Records in a page.
const PAGE_RECORDS: usize = 40;

/// Record with its origin.
#[derive(Clone)]
struct Entry {
    change: Change,
    is_erased: bool,
    /// `None` for the writes of merges, and for the first rows.
    write: Option<WriteId>,
}

/// Durable state and locks of a site.
#[derive(Clone)]
pub(super) struct Database {
    pub(super) table: BTreeMap<Key, Values>,
    pub(super) rows: BTreeMap<RowId, Row>,
    pub(super) is_migrated: bool,
    /// Lead of the clock in milliseconds.
    skew: u64,
    /// Greatest lead so far.
    skew_max: u64,
    log: Vec<Entry>,
    site: Site,
    /// Connection with an open transaction.
    writer: Option<u64>,
    /// Keys that it has locked.
    locked: Vec<Key>,
    /// Number of restarts. Each ends all connections.
    epoch: u64,
}

fn clock(millis: u64) -> Time {
    Time::from_wall_clock(Duration::from_millis(millis))
}

fn version(index: usize) -> Version {
    Version(index.try_into().unwrap())
}

fn index(version: Version) -> usize {
    version.0.try_into().unwrap()
}

impl Database {
    pub(super) fn new(id: i64, time: u64, rows: &[(Key, Values)]) -> Self {
        let mut database = Self {
            table: BTreeMap::new(),
            rows: BTreeMap::new(),
            is_migrated: false,
            skew: 0,
            skew_max: 0,
            log: Vec::new(),
            site: Site::new(SiteId(id), clock(time), version(rows.len())),
            writer: None,
            locked: Vec::new(),
            epoch: 0,
        };
        for (key, values) in rows.iter().cloned() {
            database.apply(time, Operation::Insert, key, values, None);
        }
        database
    }

    pub(super) fn is_locked(&self, key: &Key) -> bool {
        self.locked.contains(key)
    }

    pub(super) fn has_state(&self, key: &Key) -> bool {
        self.rows.contains_key(&RowId::of(key))
    }

    /// Commits a change of a row.
    pub(super) fn apply(
        &mut self,
        time: u64,
        operation: Operation,
        key: Key,
        values: Values,
        write: Option<WriteId>,
    ) {
        match operation {
            Operation::Delete => self.table.remove(&key),
            _ => self.table.insert(key.clone(), values.clone()),
        };
        let previous = self.log.last().map(|entry| entry.change.time);
        let time = clock(time + self.skew).max(previous.unwrap_or_default());
        let change = Change {
            operation,
            key,
            values,
            time,
        };
        self.log.push(Entry {
            change,
            is_erased: false,
            write,
        });
    }

    /// Erases all records of a deleted row.
    pub(super) fn erase(&mut self, key: &Key) {
        for entry in &mut self.log {
            entry.is_erased |= entry.change.key == *key;
        }
    }

    pub(super) fn migrate(&mut self) {
        if !std::mem::replace(&mut self.is_migrated, true) {
            self.table.values_mut().for_each(migrate_row);
            for entry in &mut self.log {
                entry.change.values.remove(OLD_COLUMN);
            }
            // The open transaction can no longer commit.
            self.restart();
        }
    }

    pub(super) fn set_skew(&mut self, skew: u64) {
        self.skew = skew;
        self.skew_max = self.skew_max.max(skew);
    }

    pub(super) fn restart(&mut self) {
        self.epoch += 1;
        self.writer = None;
        self.locked.clear();
    }

    pub(super) fn restore(&mut self, backup: &Self) {
        *self = Self {
            epoch: self.epoch,
            ..backup.clone()
        };
        self.restart();
    }

    pub(super) fn last_column(&self) -> &'static str {
        if self.is_migrated {
            NEW_COLUMN
        } else {
            OLD_COLUMN
        }
    }

    fn tables(&self) -> Tables {
        let registers = REGISTERS.into_iter().chain([self.last_column()]);
        let registers = registers.map(|name| (name.to_owned(), MergeRule::LastWriterWins));
        let table = Table {
            key: vec!["kind".to_owned(), "number".to_owned()],
            columns: registers
                .chain([(COUNTER.to_owned(), MergeRule::Counter)])
                .collect(),
            constraints: Vec::new(),
        };
        Tables(
            ["table0", "table1"]
                .map(|name| (name.to_owned(), table.clone()))
                .into(),
        )
    }

    fn table_at(&self, version: Version) -> BTreeMap<Key, Values> {
        let mut table = BTreeMap::new();
        for Entry { change, .. } in self.log[..index(version)].iter().filter(|it| !it.is_erased) {
            match change.operation {
                Operation::Delete => table.remove(&change.key),
                _ => table.insert(change.key.clone(), change.values.clone()),
            };
        }
        if self.is_migrated {
            table.values_mut().for_each(migrate_row);
        }
        table
    }

    /// Checks that a row equals its replicated state, unless a client has changed it since the cursor.
    fn check_captured(&self, key: &Key) {
        let pending = &self.log[index(self.site.cursor)..];
        let is_pending = pending
            .iter()
            .any(|it| it.write.is_some() && it.change.key == *key);
        if is_pending || self.site.is_importing() || self.site.is_sweeping() {
            return;
        }
        let non_null = |values: &Values| {
            let mut values = values.clone();
            values
                .retain(|name, value| value.is_some() && !(self.is_migrated && name == OLD_COLUMN));
            values
        };
        let state = self.rows.get(&RowId::of(key)).and_then(Row::values);
        let row = self.table.get(key);
        assert_eq!(
            row.map(non_null),
            state.as_ref().map(non_null),
            "{key:?} differs from its state"
        );
    }
}

fn migrate_row(row: &mut Values) {
    row.remove(OLD_COLUMN);
    let default = || Some(NEW_COLUMN_DEFAULT.to_owned());
    row.entry(NEW_COLUMN.to_owned()).or_insert_with(default);
}

/// Connection from the agent of a site to a database.
pub(super) struct Connection {
    shared: Shared,
    id: u64,
    from: usize,
    to: usize,
    epoch: u64,
    /// Uncommitted writes.
    writes: Vec<Write>,
}

impl Connection {
    pub(super) fn open(shared: &Shared, from: usize, to: usize) -> Self {
        let mut world = shared.borrow_mut();
        Self {
            shared: Rc::clone(shared),
            id: world.next_number(),
            from,
            to,
            epoch: world.databases[to].epoch,
            writes: Vec::new(),
        }
    }

    /// Lets other events happen, and then fails or reaches the database.
    async fn call(&self) -> Result<RefMut<'_, Database>, MultisiteError> {
        let mut has_yielded = false;
        poll_fn(|_| {
            if std::mem::replace(&mut has_yielded, true) {
                Poll::Ready(())
            } else {
                Poll::Pending
            }
        })
        .await;
        let mut world = self.shared.borrow_mut();
        let is_isolated = [self.from, self.to]
            .iter()
            .any(|site| world.isolated.contains(site));
        let is_cut = is_isolated && self.from != self.to;
        if is_cut || world.databases[self.to].epoch != self.epoch || is_lost(&mut world) {
            return Err(MultisiteError::Connection("fault".to_owned()));
        }
        Ok(RefMut::map(world, |world| &mut world.databases[self.to]))
    }

    fn release(&mut self) {
        self.writes.clear();
        // The world is borrowed while a failed check unwinds.
        if let Ok(mut world) = self.shared.try_borrow_mut() {
            let database = &mut world.databases[self.to];
            if database
                .writer
                .take_if(|writer| *writer == self.id)
                .is_some()
            {
                database.locked.clear();
            }
        }
    }
}

fn is_lost(world: &mut World) -> bool {
    world.has_faults && world.rng.one_in(100)
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.release();
    }
}

impl SiteReader for Connection {
    async fn site(&mut self) -> Result<Site, MultisiteError> {
        Ok(self.call().await?.site.clone())
    }

    async fn changed_rows(
        &mut self,
        after: Stamp,
        through: Time,
        limit: usize,
    ) -> Result<Vec<(Time, RowId)>, MultisiteError> {
        let database = self.call().await?;
        let entries = database
            .rows
            .iter()
            .map(|(id, row)| (row.vector.get(after.site), *id));
        let mut entries: Vec<_> = entries
            .filter(|(time, _)| after.time < *time && *time <= through)
            .collect();
        entries.sort();
        entries.truncate(limit);
        Ok(entries)
    }

    async fn rows(&mut self, ids: &[RowId]) -> Result<BTreeMap<RowId, Row>, MultisiteError> {
        let database = self.call().await?;
        Ok(ids
            .iter()
            .filter_map(|id| Some((*id, database.rows.get(id)?.clone())))
            .collect())
    }

    async fn children(&mut self, prefix: &[u8]) -> Result<BTreeMap<u8, Summary>, MultisiteError> {
        let mut children = BTreeMap::<u8, Summary>::new();
        for (id, digest) in self.digests(prefix, usize::MAX).await? {
            let child = children.entry(id.0[prefix.len()]).or_default();
            child.rows += 1;
            child.sum += i128::from(digest.0);
        }
        Ok(children)
    }

    async fn digests(
        &mut self,
        prefix: &[u8],
        limit: usize,
    ) -> Result<BTreeMap<RowId, Digest>, MultisiteError> {
        let database = self.call().await?;
        let rows = database
            .rows
            .iter()
            .filter(|(id, _)| id.0.starts_with(prefix));
        Ok(rows
            .take(limit)
            .map(|(id, row)| (*id, row.digest(*id)))
            .collect())
    }
}

impl Store for Connection {
    async fn begin(&mut self) -> Result<TransactionStart, MultisiteError> {
        while self.call().await?.writer.is_some() {}
        let mut world = self.shared.borrow_mut();
        let time = world.time;
        let database = &mut world.databases[self.to];
        database.writer = Some(self.id);
        Ok(TransactionStart {
            site: database.site.clone(),
            tables: Arc::new(database.tables()),
            now: clock(time + database.skew),
        })
    }

    async fn records(&mut self, from: Version) -> Result<Page, MultisiteError> {
        let database = self.call().await?;
        let end = database.log.len().min(index(from) + PAGE_RECORDS);
        let records = (index(from)..end).map(|at| {
            let entry = &database.log[at];
            let change = (!entry.is_erased).then(|| entry.change.clone());
            Record {
                index: version(at),
                change,
            }
        });
        Ok(Page {
            records: records.collect(),
            next: version(end),
            is_last: end == database.log.len(),
        })
    }

    async fn scan(
        &mut self,
        after: &Key,
        version: Version,
        limit: usize,
    ) -> Result<Vec<(Key, Values)>, MultisiteError> {
        let rows = self.call().await?.table_at(version).into_iter();
        let rows = rows.filter(|(key, _)| key.table == after.table && key > after);
        Ok(rows.take(limit).collect())
    }

    async fn ids(
        &mut self,
        after: Option<RowId>,
        limit: usize,
    ) -> Result<Vec<RowId>, MultisiteError> {
        let database = self.call().await?;
        let ids = database.rows.keys().copied().filter(|id| Some(*id) > after);
        Ok(ids.take(limit).collect())
    }

    async fn missing(
        &mut self,
        keys: &[Key],
        version: Version,
    ) -> Result<Vec<Key>, MultisiteError> {
        let table = self.call().await?.table_at(version);
        Ok(keys
            .iter()
            .filter(|key| !table.contains_key(key))
            .cloned()
            .collect())
    }

    async fn lock(&mut self, keys: &[Key]) -> Result<(), MultisiteError> {
        let mut database = self.call().await?;
        for key in keys {
            if database.table.contains_key(key) {
                database.locked.push(key.clone());
            }
        }
        Ok(())
    }

    async fn write(&mut self, writes: &[Write]) -> Result<(), MultisiteError> {
        let mut database = self.call().await?;
        for write in writes {
            if database.table.contains_key(&write.key) == (write.operation == Operation::Insert) {
                return Err(MultisiteError::Conflict);
            }
            database.locked.push(write.key.clone());
        }
        drop(database);
        self.writes.extend_from_slice(writes);
        Ok(())
    }

    async fn commit(
        &mut self,
        site: &Site,
        rows: &BTreeMap<RowId, RowUpdate>,
    ) -> Result<(), MultisiteError> {
        drop(self.call().await?);
        let mut world = self.shared.borrow_mut();
        let World {
            databases,
            oracle,
            time,
            commits,
            ..
        } = &mut *world;
        let database = &mut databases[self.to];
        *commits += 1;
        let captured = &database.log[index(database.site.cursor)..index(site.cursor)];
        let writes = captured.iter().filter_map(|entry| entry.write);
        oracle.on_capture(writes, |key| {
            database
                .rows
                .get(&RowId::of(key))
                .map_or(0, |row| row.generation)
        });
        let mut keys: Vec<_> = captured
            .iter()
            .map(|entry| entry.change.key.clone())
            .collect();

        // Only its own clock may take a site further than the drift allows.
        let own = database.site.clock.to_wall_clock();
        let own = own.max(Duration::from_millis(*time + database.skew_max));
        assert!(
            site.clock.to_wall_clock() <= own + CLOCK_DRIFT_MAX,
            "the clock has jumped"
        );

        for Write {
            operation,
            key,
            mut values,
        } in self.writes.drain(..)
        {
            if database.is_migrated && operation != Operation::Delete {
                values.remove(OLD_COLUMN);
                values.entry(NEW_COLUMN.to_owned()).or_default();
            }
            let after = (operation != Operation::Delete).then_some(&values);
            oracle.on_merge(self.to, &key, database.table.get(&key), after);
            keys.push(key.clone());
            database.apply(*time, operation, key, values, None);
        }
        database.site = site.clone();
        database
            .rows
            .extend(rows.iter().map(|(id, row)| (*id, row.after.clone())));
        for key in &keys {
            database.check_captured(key);
        }
        let is_response_lost = is_lost(&mut world);
        drop(world);
        self.release();
        if is_response_lost {
            return Err(MultisiteError::Connection("fault".to_owned()));
        }
        Ok(())
    }

    async fn rollback(&mut self) -> Result<(), MultisiteError> {
        drop(self.call().await?);
        self.release();
        Ok(())
    }
}
