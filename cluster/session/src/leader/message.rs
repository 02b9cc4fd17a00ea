//! Requests of sessions to the leader, and its responses.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::LeafIndex;
use pyralog_pyramid::ArchiveRun;
use pyralog_pyramid::{LatestBits, SequenceState};
use pyralog_sql::catalog::ObjectId;
use pyralog_sql::lock::LockStatus;
use pyralog_sql::{LockStrength, LockWait};
use pyralog_types::command::Command;
use pyralog_types::{SqlError, SqlState};

use crate::locks::{LockError, LockMode, LockPosition, LockScope, LockTarget};
use crate::sequences::SequenceOptions;

/// Request of a session.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub struct Request {
    /// Number of the session on its member.
    pub(super) session: u64,
    pub(super) process_id: i32,
    pub(super) operation: Operation,
    /// Whether the session holds something that it loses with its epoch.
    pub(super) has_leader_state: bool,
    /// Notifications for the listeners on other members, if the request succeeds.
    pub notifications: Vec<PeerNotification>,
}

impl Request {
    /// Reports whether the request takes locks, and may wait for them.
    pub fn takes_locks(&self) -> bool {
        matches!(self.operation, Operation::Lock { .. })
    }

    /// Reports whether the request takes the first locks of its session. If the epoch ends, the session repeats it.
    pub fn takes_first_locks(&self) -> bool {
        self.takes_locks() && !self.has_leader_state
    }

    /// Reports whether the request commits a transaction. Its future must not be dropped.
    pub fn is_commit(&self) -> bool {
        matches!(self.operation, Operation::Commit(_))
    }
}

/// Message of `NOTIFY` on its way between members.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct PeerNotification {
    pub(crate) process_id: i32,
    pub(crate) channel: String,
    pub(crate) payload: String,
}

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Operation {
    /// Takes locks in their order, until one fails.
    Lock {
        scope: LockScope,
        locks: Vec<LockRequest>,
        /// Maximum time that each of them waits.
        timeout_ms: Option<u64>,
        /// Whether the transaction fails if it loses the locks in a failover.
        binds_epoch: bool,
    },
    /// Cancels the request of the session that waits, if there is one.
    Cancel,
    ReleaseSince(LockPosition),
    /// Releases a session-level advisory lock once.
    Unlock((bool, i64), LockStrength),
    UnlockAll,
    ListLocks,
    /// Lists the sessions that the one with this process id waits for.
    ListBlockers(i32),
    /// Applies the changes of the transaction, if it has any, and releases its locks.
    Commit(Option<Box<Command>>),
    NextValue(SequenceOptions),
    GetSequence(ObjectId),
    SetSequence(ObjectId, SequenceState),
    /// Gives up the reserved numbers of a sequence, so that a transaction can replace its row.
    ReleaseSequence(ObjectId),
    /// Reserves ids for the new objects of a statement, from this one at least.
    ReserveObjectIds(ObjectId),
    Anchor,
    /// Calls [`pyralog_pyramid::Pyramid::read_latest`].
    ScanLatestRecords,
    /// Calls [`pyralog_pyramid::Pyramid::prove_latest`].
    ProveLatestRecord(LeafIndex),
    /// Calls [`pyralog_pyramid::Pyramid::archive_step`].
    Archive(Box<ArchiveRun>),
    /// Makes the leader refuse commits for a moment, because of the member with this number.
    ReportFullDisk(u16),
}

#[derive(Clone, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct LockRequest {
    pub(crate) target: LockTarget,
    pub(crate) mode: LockMode,
    pub(crate) wait: LockWait,
}

/// Response of the leader.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub struct Response(pub(super) Result<Output, EncodedError>);

impl Response {
    /// Reports whether the request has succeeded.
    pub fn is_success(&self) -> bool {
        self.0.is_ok()
    }
}

#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Output {
    Done,
    Locks(LockResult),
    LockList(Vec<LockStatus>),
    ProcessIds(Vec<i32>),
    RowVersion(Option<LeafIndex>),
    Value(i64),
    Sequence(Option<SequenceState>),
    ObjectId(ObjectId),
    IsComplete(bool),
    Latest(Option<Box<LatestBits>>),
    Archive(Box<ArchiveRun>),
}

/// Result of taking or releasing locks.
#[derive(Clone, Copy, Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct LockResult {
    /// Index of the request that has failed, with the cause.
    pub(super) failure: Option<(usize, LockError)>,
    pub(super) position: LockPosition,
    pub(super) has_session_locks: bool,
}

/// Fields of an error that the leader sends.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(super) struct EncodedError {
    code: String,
    message: String,
    hint: Option<String>,
}

impl From<SqlError> for EncodedError {
    fn from(error: SqlError) -> Self {
        Self {
            code: error.state().code().to_owned(),
            message: error.message().to_owned(),
            hint: error.hint().map(str::to_owned),
        }
    }
}

impl From<EncodedError> for SqlError {
    fn from(encoded: EncodedError) -> Self {
        let state = SqlState::from_code(&encoded.code).unwrap_or(SqlState::INTERNAL);
        let error = Self::new(state, encoded.message);
        match encoded.hint {
            Some(hint) => error.with_hint(hint),
            None => error,
        }
    }
}
