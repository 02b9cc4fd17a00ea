//! Statements that change rows: they run without row locks, lock what they used, and repeat if it has changed.

use std::sync::Arc;

use pyralog_pgwire::SqlError;
use pyralog_sql::lock::TableLock;
use pyralog_sql::write::RowLock;
use pyralog_sql::{IsolationLevel, LockWait, StatementResult, TableLockMode, execute, insert_rows};
use pyralog_types::{Datum, SqlState};

use crate::commands::serialization_failure;
use crate::context::read_only;
use crate::database::Snapshot;
use crate::leader::LockRequest;
use crate::locks::{LockMode, LockScope, LockTarget};
use crate::statement::Statement;

use crate::session::ClientSession;

/// Parameters of a statement, or rows of a `COPY`.
pub(crate) enum Input {
    Parameters(Vec<Datum>),
    Rows(Vec<Vec<Datum>>),
}

/// Number of locks that a session takes before others can take one. Too low: statements that change many
/// rows take longer. Too high: other sessions wait.
const LOCK_BATCH_MAX: usize = 1_000;
/// Length of their keys. Too low: like above. Too high: the waiting requests of all sessions fill the connection to
/// the leader.
const LOCK_BATCH_BYTES_MAX: usize = 128 << 10;

/// Returns the lock that a statement requires.
fn lock_request(key: &Arc<[u8]>, lock: &RowLock) -> LockRequest {
    LockRequest {
        target: LockTarget::Key(Arc::clone(key)),
        mode: LockMode::of_row(lock.strength, lock.purpose),
        wait: LockWait::Wait,
    }
}

/// Comparison of the rows that a statement has used with the latest ones.
enum Freshness {
    /// They are the same.
    Current,
    /// New rows have keys that the statement needs, or refer to rows that it deletes.
    HasNewRows(Arc<Snapshot>),
    /// Another transaction has changed the rows.
    Outdated,
}

/// Reports whether an error depends on the keys of other rows.
fn is_key_violation(error: &SqlError) -> bool {
    let violations = [SqlState::UNIQUE_VIOLATION, SqlState::FOREIGN_KEY_VIOLATION];
    violations.iter().any(|state| state.code() == error.code())
}

impl ClientSession {
    /// Executes a statement that changes or locks rows.
    pub(crate) async fn write(
        &mut self,
        statement: &Statement,
        input: Input,
    ) -> Result<StatementResult, SqlError> {
        let run = |session: &mut Self, snapshot: &Arc<Snapshot>| {
            session.collect_changes(statement, &input, snapshot)
        };
        self.repeat_until_locked(run).await
    }

    /// Executes a statement on a snapshot, without the locks that it needs.
    fn collect_changes(
        &mut self,
        statement: &Statement,
        input: &Input,
        snapshot: &Snapshot,
    ) -> Result<StatementResult, SqlError> {
        let bound = self.rebind(&statement.0, snapshot)?;
        let strongest = bound.statement.table_locks().last();
        if self.begin().is_read_only
            && strongest.is_some_and(|lock| lock.mode == TableLockMode::RowShare)
        {
            return Err(read_only("SELECT FOR UPDATE").into());
        }
        let before = self.begin().writes.savepoint();
        let limits = self.client.limits();
        let result =
            self.with_environment(&bound.catalog, &snapshot.rows, |environment, writes| {
                let writes = Arc::make_mut(writes.expect("the transaction has begun"));
                match input {
                    Input::Parameters(values) => execute(
                        &bound.statement,
                        values.clone(),
                        limits,
                        environment,
                        writes,
                    ),
                    Input::Rows(rows) => {
                        let rows = rows.clone();
                        insert_rows(&bound.statement, rows, limits, environment, writes)?;
                        Ok(StatementResult {
                            tag: pyralog_sql::CommandTag {
                                name: "COPY",
                                row_count: None,
                            },
                            rows: Vec::new(),
                            notices: Vec::new(),
                        })
                    }
                }
            })?;
        let is_query = bound.statement.columns().is_some() && result.tag.name == "SELECT";
        let transaction = self.begin();
        // A query can have INSERT, UPDATE or DELETE in WITH.
        let is_write = !is_query || transaction.writes.savepoint() != before;
        let is_permitted = bound.statement.writes_only_temporary_tables();
        if transaction.is_read_only && is_write && !is_permitted {
            return Err(read_only(result.tag.name).into());
        }
        Ok(result)
    }

    /// Runs changes, and locks the rows that they use. If another transaction has changed the rows,
    /// `READ COMMITTED` repeats the changes on a new snapshot; other levels fail with `40001`.
    pub(crate) async fn repeat_until_locked<T: Send>(
        &mut self,
        mut run: impl FnMut(&mut Self, &Arc<Snapshot>) -> Result<T, SqlError> + Send,
    ) -> Result<T, SqlError> {
        loop {
            self.client.interrupt.check()?;
            let snapshot = self.begin().snapshot()?;
            let savepoint = self.begin().writes.savepoint();
            let old_catalog = self.begin().writes.catalog().cloned();
            let definition_count = self.begin().writes.definition_count();
            let read_count = self.begin().locked.reads.count();
            let restart_count = self.numbers.restarted.len();
            self.begin().locked.has_missed_row = false;
            let result = run(self, &snapshot);
            let transaction = self.begin();
            if let Err(error) = &result {
                transaction.writes_mut().rollback_to(savepoint);
                // Another transaction may be deleting the row that has the key.
                if !is_key_violation(error) {
                    return result;
                }
            }
            let locks = transaction.writes.locks().iter();
            let locks: Vec<_> = locks
                .map(|(key, lock)| (Arc::clone(key), lock.clone()))
                .collect();
            let tables: Vec<_> = transaction.writes.table_locks().iter().copied().collect();
            let has_missed_row = transaction.locked.has_missed_row;
            let new_tables = self.lock_tables(&tables).await?;
            self.lock(&locks).await?;
            // A lock from an earlier statement may be newer than the snapshot of the transaction.
            let late_tables = if self.begin().fixed_snapshot().is_some() {
                &tables
            } else {
                &new_tables
            };
            let freshness = if has_missed_row {
                Freshness::Outdated
            } else {
                self.compare_with_latest(&snapshot, &locks, late_tables)?
            };
            let transaction = self.begin();
            if let Freshness::Current = freshness {
                // Validators check a definition against the latest rows.
                if snapshot.catalog.is_shared()
                    && transaction.writes.definition_count() == definition_count
                {
                    transaction.locked.reads.add_rows(&locks);
                    transaction
                        .locked
                        .reads
                        .add_tables(&tables, snapshot.rows.version());
                }
                if old_catalog.as_ref().map(Arc::as_ptr)
                    != transaction.writes.catalog().map(Arc::as_ptr)
                    && std::mem::replace(&mut transaction.has_catalog_undo, true)
                {
                    transaction.writes_mut().drop_catalogs_since(savepoint);
                }
                let has_changes =
                    !transaction.writes.is_empty() || transaction.writes.catalog().is_some();
                if has_changes && transaction.catalog.is_none() {
                    transaction.catalog = Some(Arc::clone(&snapshot.catalog));
                }
                return result;
            }
            transaction.writes_mut().rollback_to(savepoint);
            if transaction.isolation == IsolationLevel::ReadCommitted {
                transaction.locked.reads.truncate(read_count);
                self.numbers.restarted.truncate(restart_count);
                self.client.database.monitor().on_statement_restart();
                continue;
            }
            // Keys are checked against the latest rows at each level, like in PostgreSQL.
            if let Freshness::HasNewRows(latest) = freshness {
                if self.has_queried_taken_key(&locks, &latest)? {
                    return Err(serialization_failure(
                        "read/write dependencies among transactions",
                    )
                    .into());
                }
                let result = run(self, &latest);
                self.begin().writes_mut().rollback_to(savepoint);
                if result.as_ref().is_err_and(is_key_violation) {
                    return result;
                }
            }
            return Err(serialization_failure("concurrent update").into());
        }
    }

    /// Reports whether a concurrent transaction has taken a key that a query of this serializable one may have found
    /// free. No serial order explains a unique violation then.
    fn has_queried_taken_key(
        &mut self,
        locks: &[(Arc<[u8]>, RowLock)],
        latest: &Snapshot,
    ) -> Result<bool, pyralog_types::SqlError> {
        let queried = &self.begin().queried;
        for (key, lock) in locks {
            let is_queried = queried
                .iter()
                .any(|table| key.starts_with(&table.get().to_be_bytes()));
            if is_queried && !lock.state.holds(key, &latest.rows)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Locks rows and index entries, and waits for other transactions.
    async fn lock(&mut self, locks: &[(Arc<[u8]>, RowLock)]) -> Result<(), SqlError> {
        let timeout = self.settings.current.timeout("lock_timeout");
        let client = &self.client;
        let key_bytes = locks.iter().map(|(key, _)| key.len()).max().unwrap_or(0);
        let batch_length = (LOCK_BATCH_BYTES_MAX / key_bytes.max(1)).clamp(1, LOCK_BATCH_MAX);
        for batch in locks.chunks(batch_length) {
            let requests = batch
                .iter()
                .map(|(key, lock)| lock_request(key, lock))
                .collect();
            let locked = client
                .leader
                .lock(LockScope::Transaction, requests, timeout);
            locked.await.map_err(|error| client.convert_error(error))?;
        }
        Ok(())
    }

    /// Compares the rows that a statement has used with the latest ones, now that they are locked.
    /// `late_tables` has the table locks that the transaction may have taken after the snapshot.
    fn compare_with_latest(
        &self,
        snapshot: &Snapshot,
        locks: &[(Arc<[u8]>, RowLock)],
        late_tables: &[TableLock],
    ) -> Result<Freshness, SqlError> {
        let Some(transaction) = self
            .transaction
            .as_ref()
            .filter(|_| !locks.is_empty() || !late_tables.is_empty())
        else {
            return Ok(Freshness::Current);
        };
        let latest = Arc::new(self.client.database.snapshot()?);
        if latest.rows.version() == snapshot.rows.version() {
            return Ok(Freshness::Current);
        }
        // Once a transaction has written, it cannot move to another catalogue.
        let is_catalog_fixed = transaction.catalog.is_some();
        let has_same_catalog = latest.rows.catalog_version() == snapshot.rows.catalog_version();
        if !is_catalog_fixed && !has_same_catalog {
            return Ok(Freshness::Outdated);
        }
        if late_tables
            .iter()
            .any(|lock| lock.mode == TableLockMode::Share)
        {
            return Ok(Freshness::Outdated);
        }
        let mut has_new_rows = false;
        for (key, lock) in locks {
            let holds = lock.state.holds(key, &latest.rows);
            let holds = holds.map_err(pyralog_types::SqlError::from)?;
            if !holds && !lock.state.is_absent() {
                return Ok(Freshness::Outdated);
            }
            let is_referenced = |rows| {
                let is_referenced = transaction.writes.is_referenced(key, rows);
                is_referenced.map_err(pyralog_types::SqlError::from)
            };
            // A deferred constraint permits references until the commit.
            let has_new_references =
                is_referenced(&latest.rows)? && !is_referenced(&snapshot.rows)?;
            has_new_rows |= !holds || has_new_references;
        }
        Ok(match has_new_rows {
            false => Freshness::Current,
            true if has_same_catalog => Freshness::HasNewRows(latest),
            true => Freshness::Outdated,
        })
    }
}
