//! Table locks of statements, `LOCK TABLE`, and the row locks of `FOR UPDATE`.
//!
//! A statement locks its relations before it takes its snapshot, so it sees the changes of those that it waited for.
//!
//! A query outside of a transaction block holds no table lock: its snapshot includes the catalogue, so no DDL can
//! disturb it. It only waits for a conflicting lock, if this process has the lock table.

use std::sync::Arc;

use pyralog_sql::catalog::ObjectName;
use pyralog_sql::lock::{RowLockOutcome, RowLockRequest, TableLock, explicit_locks};
use pyralog_sql::write::WriteSet;
use pyralog_sql::{IsolationLevel, LockWait, TableLockMode};
use pyralog_types::storage::{EmptyStorage, Storage as _};
use pyralog_types::{Array, Datum, SqlError, SqlState};

use crate::commands::serialization_failure;
use crate::context::Context;
use crate::database::Snapshot;
use crate::leader::{LockRequest, Operation, Output, unexpected_response, wait_blocking};
use crate::locks::{LockScope, LockTarget};
use crate::session::ClientSession;
use crate::shared::LockedReads;
use crate::statement::{Bound, Statement};

/// State of a transaction that follows from its locks.
#[derive(Default)]
pub(crate) struct LockedRows {
    /// Rows and tables that are locked, in a shared database.
    pub(crate) reads: LockedReads,
    /// Set if a row was gone when the statement locked it. It may have a new primary key.
    pub(crate) has_missed_row: bool,
    /// Set while a cursor fetches rows.
    pub(crate) cursor_writes: Option<CursorWrites>,
}

/// Changes of a transaction when it opened a cursor, and now.
pub(crate) struct CursorWrites {
    pub(crate) opened: Option<Arc<WriteSet>>,
    pub(crate) current: Arc<WriteSet>,
}

impl ClientSession {
    /// Locks the relations of a statement. Returns its snapshot, and the statement as it is bound there.
    pub(crate) async fn lock_and_bind(
        &mut self,
        statement: &Statement,
    ) -> Result<(Arc<Snapshot>, Bound), pyralog_pgwire::SqlError> {
        let position = self.client.leader.position();
        let mut locked = Arc::clone(&statement.0.bound.statement);
        loop {
            self.lock_tables(locked.table_locks()).await?;
            let snapshot = self.begin().snapshot()?;
            let bound = self.rebind(&statement.0, &snapshot)?;
            if bound.statement.table_locks() == locked.table_locks() {
                let transaction = self.begin();
                if transaction.isolation == IsolationLevel::Serializable {
                    let queried = locked
                        .table_locks()
                        .iter()
                        .filter(|lock| lock.mode < TableLockMode::RowExclusive);
                    transaction
                        .queried
                        .extend(queried.map(|lock| lock.relation));
                }
                return Ok((snapshot, bound));
            }
            // The names mean other relations now.
            self.client.interrupt.check()?;
            self.client.leader.release_since(position);
            locked = bound.statement;
        }
    }

    /// Takes sorted locks, the strongest first: an upgrade could deadlock. Returns those that are new.
    pub(crate) async fn lock_tables(
        &mut self,
        locks: &[TableLock],
    ) -> Result<Vec<TableLock>, pyralog_pgwire::SqlError> {
        let is_block = self.begin().is_block;
        let leader = &self.client.leader;
        let missing: Vec<_> = locks
            .iter()
            .rev()
            .copied()
            .filter(|lock| {
                is_block || lock.mode > TableLockMode::AccessShare || leader.is_contended(*lock)
            })
            .filter(|lock| !leader.holds(*lock))
            .collect();
        if !missing.is_empty() {
            Box::pin(self.request_tables(&missing, LockWait::Wait)).await?;
        }
        Ok(missing)
    }

    /// Takes locks in their order. Returns the index of the first one that is not available, if it must not wait.
    async fn request_tables(
        &mut self,
        locks: &[TableLock],
        wait: LockWait,
    ) -> Result<Option<usize>, pyralog_pgwire::SqlError> {
        let (client, timeout) = (&self.client, self.settings.current.timeout("lock_timeout"));
        let binds_epoch = locks
            .iter()
            .any(|lock| lock.mode > TableLockMode::AccessShare);
        let refused = client
            .leader
            .lock_tables(locks, wait, timeout, binds_epoch)
            .await;
        refused.map_err(|error| client.convert_error(error))
    }

    /// Executes `LOCK TABLE` for one name. It does not fix the snapshot of the transaction.
    pub(crate) async fn lock_named_table(
        &mut self,
        name: &ObjectName,
        mode: TableLockMode,
        wait: LockWait,
    ) -> Result<(), pyralog_pgwire::SqlError> {
        let position = self.client.leader.position();
        let mut held = Vec::new();
        // The name may mean another relation after each wait.
        loop {
            self.client.interrupt.check()?;
            let (version, catalog) = {
                let latest = self.client.database.snapshot()?;
                (latest.rows.version(), self.catalog(&latest))
            };
            let locks = self.with_environment(&catalog, &EmptyStorage, |environment, _| {
                explicit_locks(name, mode, environment)
            })?;
            if locks == held {
                if catalog.is_shared() {
                    held.retain(|lock: &TableLock| catalog.table(lock.relation).is_some());
                    self.begin().locked.reads.add_tables(&held, version);
                }
                return Ok(());
            }
            self.client.leader.release_since(position);
            if let Some(index) = self.request_tables(&locks, wait).await? {
                let relation = locks
                    .get(index)
                    .and_then(|lock| catalog.relation(lock.relation));
                let name = relation.ok_or_else(unexpected_response)?.name();
                let message = format!("could not obtain lock on relation \"{name}\"");
                return Err(SqlError::new(SqlState::LOCK_NOT_AVAILABLE, message).into());
            }
            held = locks;
        }
    }
}

impl Context<'_> {
    /// Locks a row, and compares it with its latest version.
    pub(crate) fn lock_and_read_row(
        &self,
        request: RowLockRequest<'_>,
    ) -> Result<RowLockOutcome, SqlError> {
        let Some(locked) = &self.locked_rows else {
            return Err(SqlError::new(
                SqlState::INTERNAL,
                "cannot lock a row outside of a transaction",
            ));
        };
        if let Some(writes) = &locked.borrow().cursor_writes
            && writes
                .current
                .has_changed_row(request.key, writes.opened.as_deref())
        {
            return Ok(RowLockOutcome::Superseded);
        }
        if request.table.id.is_temporary() {
            return Ok(RowLockOutcome::Unchanged);
        }
        self.check_writable("SELECT FOR UPDATE")?;
        let leader = &self.client.leader;
        let position = leader.position();
        let lock = LockRequest {
            target: LockTarget::Key(Arc::clone(request.key)),
            mode: request.strength.into(),
            wait: request.wait,
        };
        let timeout = self.settings.borrow().current.timeout("lock_timeout");
        if wait_blocking(leader.lock(LockScope::Transaction, vec![lock], timeout))?.is_some() {
            return Ok(RowLockOutcome::NotAvailable);
        }
        if request.version.is_none() {
            return Ok(RowLockOutcome::Unchanged);
        }
        // Also a follower has the changes of the previous holder by now.
        let latest = self.client.database.snapshot()?;
        let mut outcome = RowLockOutcome::Deleted;
        latest.rows.get_row(request.key, &mut |row| {
            if self.catalog.is_shared() {
                locked.borrow_mut().reads.add_row(request.key, row.version);
            }
            outcome = if row.version == request.version {
                RowLockOutcome::Unchanged
            } else {
                RowLockOutcome::Updated {
                    version: row.version,
                    signer: row.signer,
                    columns: row.columns.to_vec(),
                }
            };
        })?;
        let table = latest.catalog.table(request.table.id);
        if outcome != RowLockOutcome::Unchanged
            && table.is_none_or(|table| table.columns != request.table.columns)
        {
            return Err(serialization_failure("concurrent DDL"));
        }
        if outcome == RowLockOutcome::Deleted {
            leader.release_since(position);
            locked.borrow_mut().has_missed_row |= request.wait != LockWait::Skip;
        }
        Ok(outcome)
    }

    /// Executes `pg_blocking_pids`.
    pub(crate) fn blocking_pids(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let [Datum::Int4(process_id)] = arguments else {
            return Ok(Datum::Null);
        };
        let blockers = Array::from_elements(self.list_blockers(*process_id)?)
            .map_err(|_| unexpected_response())?;
        Ok(Datum::Array(blockers.into()))
    }

    /// Executes `pg_isolation_test_session_is_blocked`.
    pub(crate) fn is_blocked_by(&self, arguments: &[Datum]) -> Result<Datum, SqlError> {
        let [Datum::Int4(process_id), Datum::Array(others)] = arguments else {
            return Ok(Datum::Null);
        };
        let blockers = self.list_blockers(*process_id)?;
        Ok(Datum::Bool(
            others
                .elements()
                .iter()
                .any(|other| !other.is_null() && blockers.contains(other)),
        ))
    }

    fn list_blockers(&self, process_id: i32) -> Result<Vec<Datum>, SqlError> {
        match self.call_leader(Operation::ListBlockers(process_id))? {
            Output::ProcessIds(blockers) => Ok(blockers.into_iter().map(Datum::Int4).collect()),
            _ => Err(unexpected_response()),
        }
    }
}
