//! State of a transaction.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_pgwire::SqlError;
use pyralog_sql::catalog::{Catalog, Name, ObjectId};
use pyralog_sql::write::{ReadSet, Savepoint, WriteSet};
use pyralog_sql::{IsolationLevel, TransactionModes};
use pyralog_types::{PoolShare, Timestamp};

use crate::context::Client;
use crate::database::{Database, Snapshot, now};
use crate::leader::LeaderClient;
use crate::locking::LockedRows;
use crate::locks::LockPosition;
use crate::settings::SessionSettings;
use crate::statement::Statement;

/// Memory for the changes of a transaction. Too low: bulk loads need several transactions. Too
/// high: a few clients fill the memory.
const CHANGES_BYTES_MAX: usize = 4 << 30;

/// Transaction of a session. It lasts until the session drops it, which releases its locks.
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent of each other"
)]
pub(crate) struct Transaction {
    database: Database,
    leader: Arc<LeaderClient>,
    /// Distinguishes the transactions of a session.
    pub(crate) number: u64,
    pub(crate) time: Timestamp,
    /// Whether `BEGIN` started the transaction. An implicit one commits at the end of a simple
    /// query, or at Sync.
    pub(crate) is_block: bool,
    pub(crate) is_failed: bool,
    pub(crate) is_read_only: bool,
    /// Has no effect: each snapshot is safe, because writers are serialized in the order of their commits.
    is_deferrable: bool,
    pub(crate) isolation: IsolationLevel,
    /// Snapshot of all statements, except in `READ COMMITTED`, once the first one has run.
    fixed_snapshot: Option<Arc<Snapshot>>,
    has_snapshot: bool,
    /// Shared with the cursors of the transaction, which must not see later changes.
    pub(crate) writes: Arc<WriteSet>,
    /// Keys that the transaction has read, if it is serializable.
    pub(crate) reads: ReadSet,
    /// Relations that its queries have read, if it is serializable.
    pub(crate) queried: BTreeSet<ObjectId>,
    pub(crate) locked: LockedRows,
    /// Catalogue with which the first change was made.
    pub(crate) catalog: Option<Arc<Catalog>>,
    /// Whether the undo log has the catalogue of the last rollback point, so that it needs no later one.
    pub(crate) has_catalog_undo: bool,
    pub(crate) savepoints: Vec<NamedSavepoint>,
    /// Definition that is the only statement so far, so that it can run again.
    pub(crate) only_definition: Option<Statement>,
    /// Settings to which a rollback returns.
    pub(crate) settings: SessionSettings,
}

/// Point to which `ROLLBACK TO SAVEPOINT` returns.
pub(crate) struct NamedSavepoint {
    pub(crate) name: Name,
    pub(crate) point: RollbackPoint,
    pub(crate) _memory: PoolShare,
}

/// State of a session within a transaction.
#[derive(Clone)]
pub(crate) struct RollbackPoint {
    pub(crate) writes: Savepoint,
    pub(crate) locks: LockPosition,
    /// Number of the locked reads, in a shared database.
    pub(crate) read_count: usize,
    /// Number of the restarts of sequences.
    pub(crate) restart_count: usize,
    /// Number that is below those of all later cursors.
    pub(crate) number: u64,
    pub(crate) is_read_only: bool,
    pub(crate) settings: SessionSettings,
    /// Number of the [`ChannelCommand`]s.
    ///
    /// [`ChannelCommand`]: crate::notifications::ChannelCommand
    pub(crate) channel_command_count: usize,
}

impl Transaction {
    /// Begins a transaction. `temporary` has the temporary objects of the session.
    pub(crate) fn new(
        client: &Client,
        settings: &SessionSettings,
        temporary: Option<Arc<WriteSet>>,
    ) -> Self {
        let database = &client.database;
        database.monitor().on_transaction_start();
        let isolation = settings
            .current
            .get_override("default_transaction_isolation");
        let isolation = isolation.and_then(IsolationLevel::from_name);
        Self {
            leader: Arc::clone(&client.leader),
            number: database.next_number(),
            time: now().0,
            is_block: false,
            is_failed: false,
            is_read_only: settings.current.is_on("default_transaction_read_only"),
            is_deferrable: settings.current.is_on("default_transaction_deferrable"),
            isolation: isolation.unwrap_or(IsolationLevel::ReadCommitted),
            fixed_snapshot: None,
            has_snapshot: false,
            writes: temporary.unwrap_or_else(|| {
                // The commit copies the changes outside of the pool.
                let bytes_max = CHANGES_BYTES_MAX.min(client.memory.limit() / 2);
                let writes = WriteSet::new(database.origin().clone(), bytes_max);
                Arc::new(writes.with_pool(&client.memory))
            }),
            reads: ReadSet::default(),
            queried: BTreeSet::new(),
            locked: LockedRows::default(),
            catalog: None,
            has_catalog_undo: false,
            savepoints: Vec::new(),
            only_definition: None,
            settings: settings.clone(),
            database: database.clone(),
        }
    }

    pub(crate) fn writes_mut(&mut self) -> &mut WriteSet {
        Arc::make_mut(&mut self.writes)
    }

    /// Applies the modes of `BEGIN` or `SET TRANSACTION`.
    pub(crate) fn set_modes(&mut self, modes: TransactionModes) -> Result<(), SqlError> {
        let is_nested = !self.savepoints.is_empty();
        let changes_isolation = modes.isolation.is_some_and(|level| level != self.isolation);
        let permits_writes = self.is_read_only && modes.is_read_only == Some(false);
        let sets_deferrable = modes.is_deferrable.is_some();
        let violations = [
            (
                changes_isolation && self.has_snapshot,
                "SET TRANSACTION ISOLATION LEVEL must be called before any query",
            ),
            (
                changes_isolation && is_nested,
                "SET TRANSACTION ISOLATION LEVEL must not be called in a subtransaction",
            ),
            (
                permits_writes && is_nested,
                "cannot set transaction read-write mode inside a read-only transaction",
            ),
            (
                permits_writes && self.has_snapshot,
                "transaction read-write mode must be set before any query",
            ),
            (
                sets_deferrable && is_nested,
                "SET TRANSACTION [NOT] DEFERRABLE cannot be called within a subtransaction",
            ),
            (
                sets_deferrable && self.has_snapshot,
                "SET TRANSACTION [NOT] DEFERRABLE must be called before any query",
            ),
        ];
        if let Some((_, message)) = violations.into_iter().find(|(applies, _)| *applies) {
            return Err(SqlError::new("25001", message));
        }
        self.isolation = modes.isolation.unwrap_or(self.isolation);
        self.is_read_only = modes.is_read_only.unwrap_or(self.is_read_only);
        self.is_deferrable = modes.is_deferrable.unwrap_or(self.is_deferrable);
        Ok(())
    }

    /// Returns the modes.
    pub(crate) fn modes(&self) -> TransactionModes {
        TransactionModes {
            isolation: Some(self.isolation),
            is_read_only: Some(self.is_read_only),
            is_deferrable: Some(self.is_deferrable),
        }
    }

    /// Returns the snapshot for the next statement.
    pub(crate) fn snapshot(&mut self) -> Result<Arc<Snapshot>, SqlError> {
        if let Some(fixed) = &self.fixed_snapshot {
            return Ok(Arc::clone(fixed));
        }
        let snapshot = Arc::new(self.database.snapshot()?);
        self.has_snapshot = true;
        if self.isolation != IsolationLevel::ReadCommitted {
            self.fixed_snapshot = Some(Arc::clone(&snapshot));
        }
        Ok(snapshot)
    }

    /// Returns the snapshot of all statements, if the first one has run and the isolation level
    /// demands one.
    pub(crate) fn fixed_snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.fixed_snapshot.as_ref()
    }

    /// Marks the transaction as failed. Its changes since the last savepoint are lost, so it
    /// releases their locks.
    pub(crate) fn fail(&mut self) {
        self.is_failed = true;
        let savepoint = self.savepoints.last();
        let position =
            savepoint.map_or_else(LockPosition::default, |savepoint| savepoint.point.locks);
        self.leader.release_since(position);
    }

    /// Returns a savepoint by its name; the latest one if there are several.
    pub(crate) fn find_savepoint(&self, name: &Name) -> Result<usize, SqlError> {
        let mut savepoints = self.savepoints.iter();
        savepoints
            .rposition(|savepoint| savepoint.name == *name)
            .ok_or_else(|| {
                let message = format!("savepoint \"{name}\" does not exist");
                SqlError::new("3B001", message)
            })
    }
}

impl Drop for Transaction {
    fn drop(&mut self) {
        self.leader.end_transaction();
        self.database.monitor().on_transaction_end();
    }
}
