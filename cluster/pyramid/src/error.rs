//! Errors, grouped by who must act.

use std::path::PathBuf;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_kv::{DiskFull, ReadError, StoreStopped};
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{SchemaHash, ValuesError};
use pyralog_types::command::{COMMAND_BYTES_MAX, Conflict, InvalidCommand, Key};

use crate::header::PartitionId;
use crate::replication::LogError;

/// Error of opening a pyramid. The operator must act; nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory contains no database, and none was to be created.
    #[error("{} contains no database", dir.display())]
    Missing {
        /// The directory.
        dir: PathBuf,
    },
    /// The database cannot be opened.
    #[error(transparent)]
    Store(#[from] pyralog_kv::OpenError),
    /// A row cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The system gives no random bytes for the id of a new cluster.
    #[error("cannot get random bytes from the system: {0}")]
    Random(getrandom::Error),
}

impl OpenError {
    /// Reports whether another process has the database open.
    pub fn is_in_use(&self) -> bool {
        matches!(self, Self::Store(pyralog_kv::OpenError::InUse { .. }))
    }
}

/// Reason why a partition has not applied a command. Nothing has changed. It is the same on
/// every member.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, thiserror::Error)]
pub enum Rejection {
    /// Something that the transaction relied on does not hold.
    #[error(transparent)]
    Conflict(#[from] Conflict),
    /// The catalog has changed since the transaction has read it. The client can repeat the
    /// transaction.
    #[error("the catalog has changed since the transaction began")]
    CatalogChanged {
        /// Version of the partition after the last change.
        catalog: LeafCount,
    },
    /// The transaction has read a later version than the partition has: it was restored from a
    /// backup.
    #[error(
        "the transaction has read version {read}, but the partition is at {latest}: it was \
         restored from a backup"
    )]
    ReadVersionAhead {
        /// Version that the transaction has read.
        read: LeafCount,
        /// Version of the partition.
        latest: LeafCount,
    },
    /// The transaction has read another history: the partition was restored from a backup.
    #[error("the partition was restored from a backup since the transaction began")]
    OtherHistory,
    /// The command is too old to know whether it was applied.
    #[error("the command is older than a day, and may have been applied")]
    Expired,
    /// A later command of the session was processed. This one may have been applied.
    #[error("a later command of this session was processed; this one may have been applied")]
    Superseded,
    /// The command was sent before, and rejected.
    #[error("the command was rejected before")]
    RejectedBefore,
    /// The session has sent another command with this number. The sender is at fault.
    #[error("the session has used the number for another command")]
    NumberReused,
    /// The rows that the command replaces are too long together. The client can change them in
    /// several commands.
    #[error("the command replaces more than 512 MiB of rows; use several transactions")]
    TooLarge,
    /// A row has a schema that the partition does not know. The sender is at fault.
    #[error("the schema {} is unknown", .schema.get())]
    UnknownSchema {
        /// Hash of the schema.
        schema: SchemaHash,
    },
    /// The values of a row do not match its schema. The sender is at fault.
    #[error(transparent)]
    Values(#[from] ValuesError),
    /// The key of a row does not follow from its values. The sender is at fault.
    #[error("the key {key} does not match the values of its row")]
    KeyMismatch {
        /// Key of the row.
        key: Key,
    },
    /// A deleted row has values outside its key. The sender is at fault.
    #[error("the record of a deleted row has values besides those of its key")]
    DeletedValues,
    /// A row of the table of schemas is not a schema with its hash, or would replace another one.
    /// The sender is at fault.
    #[error("a row of the table of schemas is invalid, or would replace another one")]
    InvalidSchema,
    /// The oldest version would decrease, or does not exist yet. The sender is at fault.
    #[error("the oldest version must not decrease, nor be in the future")]
    InvalidRetention,
    /// A commitment to the latest records does not cover exactly the records before it. The sender can create
    /// it again.
    #[error(
        "the commitment to the latest records does not cover exactly the records before it; try again"
    )]
    CommitmentMismatch,
    /// There is no such partition.
    #[error("there is no partition {0}")]
    UnknownPartition(PartitionId),
}

/// Error of a commit.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// No partition can apply the command. Its sender is at fault.
    #[error(transparent)]
    Invalid(#[from] InvalidCommand),
    /// The command is too long. The client can use several transactions.
    #[error("a transaction can write at most {} MiB; use several transactions", COMMAND_BYTES_MAX >> 20)]
    TooLong,
    /// The clock of the sender, or that of this node, is wrong.
    #[error("the time of the command, {time}, is ahead of the clock, {now}; check both clocks")]
    ClockAhead {
        /// Time of the command.
        time: TimestampMs,
        /// Time of this node.
        now: TimestampMs,
    },
    /// The command was not replicated, or nobody knows whether it was.
    #[error(transparent)]
    Log(#[from] LogError),
    /// The partition has not applied the command.
    #[error(transparent)]
    Rejected(#[from] Rejection),
    /// A row could not be read. The operator must act.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The disk has no room. Nothing has changed; the operator must act.
    #[error(transparent)]
    DiskFull(#[from] DiskFull),
    /// This or an earlier write failed. It is unknown whether the command is durable. The
    /// operator must act.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
    /// The database was closed after an internal error, which the log shows. It is unknown
    /// whether the command is durable.
    #[error("the database was closed after an internal error; restart the node")]
    Closed,
}

/// Error of a change that the partition makes itself, such as pruning.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MaintenanceError {
    /// The change could not be committed.
    #[error(transparent)]
    Commit(#[from] CommitError),
    /// The partition cannot be read.
    #[error(transparent)]
    Snapshot(#[from] SnapshotError),
    /// The system gives no random bytes.
    #[error("cannot get random bytes from the system: {0}")]
    Random(getrandom::Error),
}

impl From<ReadError> for MaintenanceError {
    fn from(error: ReadError) -> Self {
        Self::Commit(error.into())
    }
}

impl From<StoreStopped> for MaintenanceError {
    fn from(error: StoreStopped) -> Self {
        Self::Commit(error.into())
    }
}

/// Error of reading a partition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SnapshotError {
    /// There is no such partition.
    #[error("there is no partition {0}")]
    UnknownPartition(PartitionId),
    /// The version is no longer retained.
    #[error("version {asked} is no longer retained; the oldest one is {oldest}")]
    Pruned {
        /// Requested version.
        asked: LeafCount,
        /// Oldest version that can be read.
        oldest: LeafCount,
    },
    /// The version does not exist yet.
    #[error("version {asked} does not exist; the latest one is {latest}")]
    Future {
        /// Requested version.
        asked: LeafCount,
        /// Latest version.
        latest: LeafCount,
    },
    /// The log has no such record.
    #[error("there is no record {0}")]
    NoRecord(LeafIndex),
    /// A row could not be read. The operator must act.
    #[error(transparent)]
    Read(#[from] ReadError),
}
