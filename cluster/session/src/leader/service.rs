//! The [`LeaderService`]: handles the requests of the sessions of all members.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pyralog_pyramid::PartitionSnapshot;
use pyralog_sql::catalog::ObjectId;
use pyralog_types::storage::StorageError;
use pyralog_types::{SqlError, SqlState};
use tokio::sync::oneshot;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep_until, timeout};

use super::message::{LockRequest, LockResult, Operation, Output, Request, Response};
use crate::archive::archiving_error;
use crate::database::PARTITION;
use crate::database::{Database, OpenError};
use crate::disk::disk_full;
use crate::locks::{LockError, LockOwner, LockScope, LockTable, LockTarget};
use crate::sequences::{Sequences, next_unused_id};

/// Ids that a statement may give to new objects. Too low: two concurrent statements give the same id.
/// Too high: the ids are used up sooner.
const OBJECT_IDS_PER_STATEMENT: u32 = 4_096;

/// Locks, sequences and object ids of a database, for one period of leadership.
pub struct LeaderService {
    pub(super) locks: LockTable,
    sequences: Sequences,
    next_object: AtomicU32,
    /// Time before which sessions of an earlier leader may still hold advisory locks.
    advisory_locks_from: Option<Instant>,
    /// Sessions whose request waits. Dropping a sender cancels the request.
    waiting: Mutex<BTreeMap<LockOwner, oneshot::Sender<()>>>,
}

/// Error of a request that needed a quorum after this member had lost it. A commit may be applied all the same.
#[derive(Clone, Copy, Debug)]
pub struct LeadershipLost;

impl LeaderService {
    /// Creates the state for a database whose rows contain all commands of earlier leaders. Advisory locks wait
    /// for `grace_period`, in which all sessions that got one from an earlier leader end.
    pub fn open(database: &Database, grace_period: Duration) -> Result<Self, OpenError> {
        Ok(Self {
            advisory_locks_from: Some(Instant::now() + grace_period),
            ..Self::new(&database.partition_snapshot()?)?
        })
    }

    pub(crate) fn new(rows: &PartitionSnapshot) -> Result<Self, StorageError> {
        Ok(Self {
            locks: LockTable::default(),
            sequences: Sequences::default(),
            next_object: AtomicU32::new(next_unused_id(rows)?),
            advisory_locks_from: None,
            waiting: Mutex::default(),
        })
    }

    /// Handles the request of a session on the member with this number.
    pub async fn handle(
        &self,
        database: &Database,
        member: u16,
        request: Request,
    ) -> Result<Response, LeadershipLost> {
        let owner =
            LockOwner::of_session(member, request.session).with_process_id(request.process_id);
        let output = self.execute(database, owner, request.operation).await;
        let lost = [
            SqlState::ADMIN_SHUTDOWN,
            SqlState::TRANSACTION_RESOLUTION_UNKNOWN,
        ];
        match output {
            Err(error) if lost.contains(&error.state()) => Err(LeadershipLost),
            output => Ok(Response(output.map_err(Into::into))),
        }
    }

    /// Releases the locks of all sessions on a member. None of their requests may be in flight.
    pub fn release_member(&self, member: u16) {
        self.waiting().retain(|owner, _| owner.member() != member);
        self.locks.release_member(member);
    }

    /// Reports whether any transaction holds locks, or waits for one.
    pub fn has_transactions(&self) -> bool {
        self.locks.has_transactions()
    }

    /// Returns the number of sessions that wait for locks.
    pub(crate) fn waiting_count(&self) -> usize {
        self.locks.waiting_count()
    }

    pub(super) async fn execute(
        &self,
        database: &Database,
        owner: LockOwner,
        operation: Operation,
    ) -> Result<Output, SqlError> {
        match operation {
            Operation::Lock {
                scope,
                locks,
                timeout_ms,
                ..
            } => {
                let timeout = timeout_ms.map(Duration::from_millis);
                let locked = self.lock(owner, scope, &locks, timeout).await;
                return Ok(self.report_locks(owner, locked.err()));
            }
            Operation::Unlock(key, strength) => {
                let was_held = self.locks.unlock(owner, key, strength);
                let failure = (!was_held).then_some((0, LockError::NotAvailable));
                return Ok(self.report_locks(owner, failure));
            }
            Operation::Cancel => drop(self.waiting().remove(&owner)),
            Operation::ReleaseSince(position) => self.locks.release_since(owner, position),
            Operation::UnlockAll => self.locks.unlock_all(owner),
            Operation::ListLocks => return self.locks.list().map(Output::LockList),
            Operation::ListBlockers(process_id) => {
                return Ok(Output::ProcessIds(self.locks.list_blockers(process_id)));
            }
            Operation::Commit(command) => {
                let applied = match command {
                    Some(command) => Box::pin(database.apply(*command)).await,
                    None => Ok(()),
                };
                self.locks.end_transaction(owner);
                applied?;
            }
            Operation::NextValue(rules) => {
                return self
                    .sequences
                    .next(&rules, database)
                    .await
                    .map(Output::Value);
            }
            Operation::GetSequence(id) => {
                return Box::pin(self.sequences.get(id, database))
                    .await
                    .map(Output::Sequence);
            }
            Operation::SetSequence(id, state) => {
                Box::pin(self.sequences.set(id, state, database)).await?;
            }
            Operation::ReleaseSequence(id) => {
                let released = Box::pin(self.sequences.release(id, database));
                return released.await.map(Output::RowVersion);
            }
            Operation::ReserveObjectIds(least) => {
                let next = &self.next_object;
                next.fetch_max(least.get(), Ordering::Relaxed);
                let first = next.fetch_add(OBJECT_IDS_PER_STATEMENT, Ordering::Relaxed);
                return Ok(Output::ObjectId(ObjectId::new(first)));
            }
            Operation::Anchor => {
                let anchored = self.cancelable(owner, database.anchor_requests().request());
                anchored.await.ok_or_else(canceled)??;
            }
            Operation::ReportFullDisk(member) => database
                .disk_alarm()
                .on_report(member, std::time::Instant::now()),
            Operation::Archive(mut run) => {
                database
                    .pyramid()
                    .check_space_for_cleanup()
                    .map_err(disk_full)?;
                block_in_place(|| {
                    database
                        .pyramid()
                        .archive_step(PARTITION, &mut run, &mut || false)
                })
                .map_err(archiving_error)?;
                return Ok(Output::Archive(run));
            }
            Operation::ScanLatestRecords => {
                return block_in_place(|| database.read_latest()).map(Output::IsComplete);
            }
            Operation::ProveLatestRecord(record) => {
                let bits = block_in_place(|| database.prove_latest(record))?;
                return Ok(Output::Latest(bits.map(Box::new)));
            }
        }
        Ok(Output::Done)
    }

    /// Takes locks in their order. Returns the index of the first one that fails.
    async fn lock(
        &self,
        owner: LockOwner,
        scope: LockScope,
        locks: &[LockRequest],
        wait_max: Option<Duration>,
    ) -> Result<(), (usize, LockError)> {
        let mut index = 0;
        loop {
            let batch = locks[index..].iter();
            let batch = batch.take_while(|lock| !matches!(lock.target, LockTarget::Advisory(_)));
            let batch = batch.map(|lock| (lock.target.clone(), lock.mode));
            index += self.locks.try_lock_batch(owner, batch);
            let Some(lock) = locks.get(index) else {
                return Ok(());
            };
            let locked = async {
                if let (LockTarget::Advisory(_), Some(from)) =
                    (&lock.target, self.advisory_locks_from)
                    && Instant::now() < from
                {
                    sleep_until(from).await;
                }
                let target = lock.target.clone();
                let locked = self.locks.lock(owner, scope, target, lock.mode, lock.wait);
                match wait_max {
                    Some(limit) => timeout(limit, locked)
                        .await
                        .unwrap_or(Err(LockError::Timeout)),
                    None => locked.await,
                }
            };
            let locked = self.cancelable(owner, locked).await;
            let locked = locked.unwrap_or(Err(LockError::Canceled));
            locked.map_err(|error| (index, error))?;
            index += 1;
        }
    }

    fn report_locks(&self, owner: LockOwner, failure: Option<(usize, LockError)>) -> Output {
        let (position, has_session_locks) = self.locks.summarize(owner);
        Output::Locks(LockResult {
            failure,
            position,
            has_session_locks,
        })
    }

    /// Waits for a future; returns `None` if the session cancels its request.
    async fn cancelable<T>(&self, owner: LockOwner, future: impl Future<Output = T>) -> Option<T> {
        let (sender, canceled) = oneshot::channel();
        self.waiting().insert(owner, sender);
        let output = tokio::select! {
            biased;
            output = future => Some(output),
            _ = canceled => None,
        };
        self.waiting().remove(&owner);
        output
    }

    fn waiting(&self) -> MutexGuard<'_, BTreeMap<LockOwner, oneshot::Sender<()>>> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the error of an interrupted statement. The session replaces it by the actual cause.
pub(super) fn canceled() -> SqlError {
    SqlError::new(SqlState::QUERY_CANCELED, "canceling statement")
}
