//! The [`LeaderClient`]: requests of one session, and the epoch to which they bind it.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt as _;
use pyralog_pgwire::Interrupt;
use pyralog_sql::lock::TableLock;
use pyralog_sql::{LockStrength, LockWait, TableLockMode};
use pyralog_types::command::{Command, CommandId};
use pyralog_types::{SqlError, SqlState};
use tokio::runtime::Handle;
use tokio::task::{JoinHandle, JoinSet, block_in_place, unconstrained};
use tokio::time::timeout;

use super::message::{LockRequest, LockResult, Operation, Output, PeerNotification, Request};
use super::service::canceled;
use super::{CallError, Epoch, Gateway, Unavailable};
use crate::commands::serialization_failure;
use crate::database::{Database, read_error};
use crate::kind::Topology;
use crate::locks::{LockError, LockOwner, LockPosition, LockScope, LockTarget};

/// Number of epochs in which a request is tried. Too low: statements fail during an election. Too high: they
/// wait for long if leaders fail again and again.
const ATTEMPT_COUNT_MAX: usize = 4;
/// Time after which a cancellation is repeated, because it may have overtaken its request. Too low: more
/// messages. Too high: the statement ends late.
const CANCEL_INTERVAL: Duration = Duration::from_millis(50);

/// Connection of a session to the [`LeaderService`](super::LeaderService). It has one request in flight at most.
pub(crate) struct LeaderClient {
    database: Database,
    /// Number of the session on this member.
    session: u64,
    process_id: i32,
    interrupt: Interrupt,
    state: Mutex<State>,
}

/// State of the session on the leader.
#[derive(Default)]
struct State {
    /// Epoch in which the session got what it holds; `None` if it holds nothing, or there is no cluster.
    epoch: Option<Epoch>,
    /// Epoch of the last request for locks, also for those that do not bind the session to it.
    lock_epoch: Option<Epoch>,
    /// Position at which the locks of that epoch begin. Each leader counts from zero, but savepoints outlast it.
    epoch_start: LockPosition,
    /// Table locks of the transaction, each with the position after it.
    tables: BTreeMap<TableLock, LockPosition>,
    /// Whether the transaction may hold object ids, or locks that bind it to the epoch.
    is_held_by_transaction: bool,
    position: LockPosition,
    has_session_locks: bool,
    is_listening: bool,
    /// Release of locks that is in flight.
    release: Option<JoinHandle<()>>,
    /// Task that ends the session with its epoch. Dropping the set aborts it.
    watchdog: Option<JoinSet<()>>,
}

/// Runs a future to its end within a statement, which cannot await it.
pub(crate) fn wait_blocking<T>(future: impl Future<Output = T>) -> T {
    let mut future = pin!(future);
    // On a single server, most requests complete at once.
    let output = unconstrained(future.as_mut()).now_or_never();
    output.unwrap_or_else(|| block_in_place(|| Handle::current().block_on(future)))
}

impl LeaderClient {
    pub(crate) fn new(database: Database, process_id: i32, interrupt: Interrupt) -> Self {
        Self {
            session: database.next_number(),
            process_id,
            database,
            interrupt,
            state: Mutex::default(),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn owner(&self) -> LockOwner {
        LockOwner::of_session(0, self.session).with_process_id(self.process_id)
    }

    fn request(&self, operation: Operation, has_leader_state: bool) -> Request {
        Request {
            session: self.session,
            process_id: self.process_id,
            operation,
            has_leader_state,
            notifications: Vec::new(),
        }
    }

    /// Waits until the rows of this member contain all transactions that were committed before the call.
    pub(crate) async fn wait_for_read(&self) -> Result<(), SqlError> {
        match self.database.gateway() {
            Some(gateway) => self.interruptible(gateway.wait_for_read()).await,
            None => Ok(()),
        }
    }

    async fn interruptible<T>(
        &self,
        future: impl Future<Output = Result<T, Unavailable>>,
    ) -> Result<T, SqlError> {
        tokio::select! {
            biased;
            output = future => Ok(output?),
            _ = self.interrupt.requested() => Err(canceled()),
        }
    }

    /// Sends a request, and returns its result. If the session holds nothing, the request survives a failover.
    pub(crate) async fn call(&self, operation: Operation) -> Result<Output, SqlError> {
        let acquires_state = matches!(
            operation,
            Operation::Lock {
                binds_epoch: true,
                ..
            } | Operation::ReserveObjectIds(_)
        );
        let gateway = match self.database.topology() {
            Topology::Cluster(gateway) => gateway,
            Topology::Single(service) => {
                let execute = |operation| service.execute(&self.database, self.owner(), operation);
                let cancel = || execute(Operation::Cancel).map(drop);
                return self.cancel_on_interrupt(execute(operation), cancel).await;
            }
        };
        self.wait_for_release().await;
        let bound = self.state().epoch;
        for _ in 0..ATTEMPT_COUNT_MAX {
            let epoch = match bound {
                Some(epoch) => epoch,
                None => self.interruptible(gateway.epoch()).await?,
            };
            let send = |operation| gateway.call(epoch, self.request(operation, bound.is_some()));
            let cancel = || send(Operation::Cancel).map(drop);
            let response = self.cancel_on_interrupt(send(operation.clone()), cancel);
            match response.await {
                Ok(response) => {
                    let mut state = self.state();
                    if matches!(operation, Operation::Lock { .. } | Operation::Unlock(..))
                        && state.lock_epoch.replace(epoch) != Some(epoch)
                    {
                        state.tables.clear();
                        state.epoch_start = state.position;
                    }
                    if acquires_state {
                        (state.epoch, state.is_held_by_transaction) = (Some(epoch), true);
                    }
                    return Ok(response.0?);
                }
                Err(CallError::TooLarge) => return Err(too_large()),
                Err(CallError::EpochEnded) if bound.is_some() => break,
                Err(CallError::EpochEnded) => {}
            }
        }
        Err(failover())
    }

    /// Waits for the response to a request. After an interrupt, asks the leader to cancel it: dropping it instead
    /// could leave a lock that nobody knows of.
    async fn cancel_on_interrupt<T, Cancel: Future<Output = ()>>(
        &self,
        response: impl Future<Output = T>,
        cancel: impl Fn() -> Cancel,
    ) -> T {
        let mut response = pin!(response);
        tokio::select! {
            biased;
            response = &mut response => return response,
            _ = self.interrupt.requested() => {}
        }
        loop {
            Box::pin(cancel()).await;
            if let Ok(response) = timeout(CANCEL_INTERVAL, &mut response).await {
                return response;
            }
        }
    }

    /// Takes locks in their order. Returns the index of the first one that is not available, if it must not wait.
    pub(crate) async fn lock(
        &self,
        scope: LockScope,
        locks: Vec<LockRequest>,
        timeout: Option<Duration>,
    ) -> Result<Option<usize>, SqlError> {
        self.request_locks(Operation::Lock {
            scope,
            locks,
            timeout_ms: to_millis(timeout),
            binds_epoch: true,
        })
        .await
    }

    /// Reports whether the transaction holds a table lock. A writer needs no further lock to read.
    pub(crate) fn holds(&self, lock: TableLock) -> bool {
        let tables = &self.state().tables;
        let written = TableLock {
            mode: TableLockMode::RowExclusive,
            ..lock
        };
        tables.contains_key(&lock)
            || lock.mode == TableLockMode::AccessShare && tables.contains_key(&written)
    }

    /// Reports whether a table lock is known to be unavailable. A member of a cluster does not know.
    pub(crate) fn is_contended(&self, lock: TableLock) -> bool {
        match self.database.topology() {
            Topology::Single(service) => service.locks.is_blocked(
                self.owner(),
                &LockTarget::Table(lock.relation),
                lock.mode.into(),
            ),
            Topology::Cluster(_) => false,
        }
    }

    /// Like [`Self::lock`], for relations. Without `binds_epoch`, the transaction survives their loss in a failover.
    pub(crate) async fn lock_tables(
        &self,
        tables: &[TableLock],
        wait: LockWait,
        timeout: Option<Duration>,
        binds_epoch: bool,
    ) -> Result<Option<usize>, SqlError> {
        let locks = tables
            .iter()
            .map(|lock| LockRequest {
                target: LockTarget::Table(lock.relation),
                mode: lock.mode.into(),
                wait,
            })
            .collect();
        let operation = Operation::Lock {
            scope: LockScope::Transaction,
            locks,
            timeout_ms: to_millis(timeout),
            binds_epoch,
        };
        let refused = self.request_locks(operation).await?;
        if refused.is_none() {
            let state = &mut *self.state();
            for lock in tables {
                state.tables.entry(*lock).or_insert(state.position);
            }
        }
        Ok(refused)
    }

    async fn request_locks(&self, operation: Operation) -> Result<Option<usize>, SqlError> {
        let Some((index, error)) = self.change_locks(operation).await? else {
            return Ok(None);
        };
        let new = |state| SqlError::new(state, error.to_string());
        Err(match error {
            LockError::NotAvailable => return Ok(Some(index)),
            LockError::Canceled => canceled(),
            LockError::Timeout => new(SqlState::LOCK_NOT_AVAILABLE),
            LockError::Deadlock => new(SqlState::DEADLOCK_DETECTED)
                .with_hint("The transaction might succeed if retried."),
            LockError::TooMany => {
                new(SqlState::OUT_OF_MEMORY).with_hint("Release some, or end the transaction.")
            }
        })
    }

    /// Releases a session-level advisory lock once. Returns whether the session held it.
    pub(crate) async fn unlock(
        &self,
        key: (bool, i64),
        strength: LockStrength,
    ) -> Result<bool, SqlError> {
        let failure = self.change_locks(Operation::Unlock(key, strength)).await?;
        Ok(failure.is_none())
    }

    async fn change_locks(
        &self,
        operation: Operation,
    ) -> Result<Option<(usize, LockError)>, SqlError> {
        let Output::Locks(report) = self.call(operation).await? else {
            return Err(unexpected_response());
        };
        let LockResult {
            failure,
            position,
            has_session_locks,
        } = report;
        self.update(|state| {
            state.position = position.to_absolute(state.epoch_start);
            state.has_session_locks = has_session_locks;
        });
        Ok(failure)
    }

    /// Returns the point to which [`Self::release_since`] can return.
    pub(crate) fn position(&self) -> LockPosition {
        self.state().position
    }

    /// Releases the locks that the transaction has taken after a position.
    pub(crate) fn release_since(&self, position: LockPosition) {
        let mut state = self.state();
        match self.database.topology() {
            Topology::Single(service) => service.locks.release_since(self.owner(), position),
            Topology::Cluster(gateway) if state.position > position => {
                let relative = position.to_relative(state.epoch_start);
                self.send_release(gateway, &mut state, Operation::ReleaseSince(relative));
            }
            Topology::Cluster(_) => {}
        }
        state.position = state.position.min(position);
        state.epoch_start = state.epoch_start.min(position);
        state.tables.retain(|_, after| *after <= position);
    }

    /// Releases the locks of the transaction.
    pub(crate) fn end_transaction(&self) {
        self.release_since(LockPosition::default());
        self.update(|state| state.is_held_by_transaction = false);
    }

    /// Releases all session-level advisory locks.
    pub(crate) fn unlock_all(&self) {
        self.update(|state| {
            match self.database.topology() {
                Topology::Single(service) => service.locks.unlock_all(self.owner()),
                Topology::Cluster(gateway) if state.has_session_locks => {
                    self.send_release(gateway, state, Operation::UnlockAll);
                }
                Topology::Cluster(_) => {}
            }
            state.has_session_locks = false;
        });
    }

    /// Sends a release in the background, after earlier ones. If it fails, the epoch has ended with all its locks.
    fn send_release(&self, gateway: &Arc<dyn Gateway>, state: &mut State, operation: Operation) {
        let (Some(epoch), Ok(runtime)) = (state.lock_epoch, Handle::try_current()) else {
            return;
        };
        let (gateway, earlier) = (Arc::clone(gateway), state.release.take());
        let request = self.request(operation, true);
        state.release = Some(runtime.spawn(async move {
            if let Some(earlier) = earlier {
                let _ = earlier.await;
            }
            let _ = gateway.call(epoch, request).await;
        }));
    }

    /// Waits until the leader has released the locks that the session has given up.
    pub(crate) async fn wait_for_release(&self) {
        let release = self.state().release.take();
        if let Some(release) = release {
            // Fails only if the runtime stops.
            let _ = release.await;
        }
    }

    /// Records whether the session listens to channels.
    pub(crate) async fn set_listening(&self, is_listening: bool) {
        let Some(gateway) = self.database.gateway() else {
            return;
        };
        if is_listening && self.state().epoch.is_none() {
            let Ok(epoch) = gateway.epoch().await else {
                return self.interrupt.terminate_after_failover();
            };
            self.state().epoch = Some(epoch);
        }
        self.update(|state| state.is_listening = is_listening);
    }

    /// Changes the state. Binds the session to its epoch for as long as it holds something.
    fn update(&self, change: impl FnOnce(&mut State)) {
        let mut state = self.state();
        change(&mut state);
        let (Some(gateway), Some(epoch)) = (self.database.gateway(), state.epoch) else {
            return;
        };
        if !state.has_session_locks && !state.is_listening {
            state.watchdog = None;
            state.epoch = state.is_held_by_transaction.then_some(epoch);
        } else if state.watchdog.is_none() {
            let (gateway, interrupt) = (Arc::clone(gateway), self.interrupt.clone());
            state.watchdog.insert(JoinSet::new()).spawn(async move {
                gateway.wait_for_end(epoch).await;
                interrupt.terminate_after_failover();
            });
        }
    }

    /// Commits a transaction: applies its command, and sends its notifications to the other members.
    pub(crate) async fn commit(
        &self,
        command: Option<Command>,
        notifications: impl FnOnce() -> Vec<PeerNotification>,
    ) -> Result<(), SqlError> {
        let Some(gateway) = self.database.gateway() else {
            return match command {
                Some(command) => Box::pin(self.database.apply(command)).await,
                None => Ok(()),
            };
        };
        let notifications = notifications();
        let has_locks =
            self.position() > LockPosition::default() && self.state().is_held_by_transaction;
        if command.is_none() && notifications.is_empty() && !has_locks {
            return Ok(());
        }
        self.wait_for_release().await;
        let bound = self.state().epoch;
        let epoch = match bound {
            Some(epoch) => epoch,
            None => self.interruptible(gateway.epoch()).await?,
        };
        let has_notifications = !notifications.is_empty();
        let id = command.as_ref().map(|command| command.id);
        let request = Request {
            notifications,
            ..self.request(Operation::Commit(command.map(Box::new)), bound.is_some())
        };
        match (gateway.call(epoch, request).await, id) {
            (Ok(response), _) => {
                let mut state = self.state();
                state.position = LockPosition::default();
                state.epoch_start = LockPosition::default();
                Ok(response.0.map(drop)?)
            }
            (Err(CallError::TooLarge), _) => Err(too_large()),
            (Err(CallError::EpochEnded), Some(id)) => self.resolve_commit(&**gateway, id).await,
            (Err(CallError::EpochEnded), None) if has_notifications => {
                Err(unknown_result("the connection to the leader was lost"))
            }
            (Err(CallError::EpochEnded), None) => Err(failover()),
        }
    }

    /// Finds out whether a command of an epoch that has ended was applied. It is not sent again, because its
    /// locks are lost.
    async fn resolve_commit(&self, gateway: &dyn Gateway, id: CommandId) -> Result<(), SqlError> {
        if let Err(cause) = gateway.wait_for_read().await {
            return Err(unknown_result(cause));
        }
        let rows = self.database.partition_snapshot().map_err(read_error)?;
        if rows.has_applied(id).map_err(read_error)? {
            Ok(())
        } else {
            Err(failover())
        }
    }
}

impl From<Unavailable> for SqlError {
    fn from(error: Unavailable) -> Self {
        Self::new(SqlState::CANNOT_CONNECT_NOW, error.to_string())
            .with_hint("Try again, or connect to another member.")
    }
}

fn to_millis(timeout: Option<Duration>) -> Option<u64> {
    timeout?.as_millis().try_into().ok()
}

fn failover() -> SqlError {
    serialization_failure("a lost connection to the leader")
}

fn unknown_result(cause: impl std::fmt::Display) -> SqlError {
    let message = format!("the result of the commit is unknown: {cause}");
    SqlError::new(SqlState::TRANSACTION_RESOLUTION_UNKNOWN, message)
        .with_hint("Check whether the transaction has committed before you retry it.")
}

fn too_large() -> SqlError {
    let message = "the transaction is too large to replicate";
    SqlError::new(SqlState::PROGRAM_LIMIT, message).with_hint("Use several transactions.")
}

/// Returns the error for a response that does not fit its request.
pub(crate) fn unexpected_response() -> SqlError {
    let message = "unexpected response of the leader; use the same version on all members";
    SqlError::new(SqlState::INTERNAL, message)
}
