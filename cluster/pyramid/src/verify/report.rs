//! Problems that an audit finds, and its report.

use pyralog_kv::{ReadError, RowError};
use pyralog_primitives::{Height, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::Anchor;

use crate::header::PartitionId;

/// Error of verifying a pyramid. The operator must restore it.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// A file or row cannot be read, or is corrupt.
    #[error(transparent)]
    Store(#[from] pyralog_kv::VerifyError),
    /// The data of a partition contradict each other.
    #[error("{problem} (partition {partition}); restore the database")]
    Problem {
        /// Partition.
        partition: PartitionId,
        /// First problem.
        problem: Box<AuditProblem>,
    },
}

impl From<ReadError> for VerifyError {
    fn from(error: ReadError) -> Self {
        Self::Store(error.into())
    }
}

/// Problem in the data of a partition.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditProblem {
    /// The content of a row does not have the hash of its record.
    #[error("{row} was changed outside of a transaction: it does not match record {record}")]
    ChangedRow {
        /// Table and primary key.
        row: String,
        /// Index of the record.
        record: LeafIndex,
    },
    /// A row cannot be decoded, or does not have the values of its key.
    #[error("{row} cannot be read: {cause}")]
    UnreadableRow {
        /// Table and primary key.
        row: String,
        /// Cause.
        cause: RowError,
    },
    /// An index entry leads to no row.
    #[error("an index entry leads to {row}, which does not exist")]
    IndexEntry {
        /// Table and primary key.
        row: String,
    },
    /// The leaves do not have the stored nodes or the root of the partition.
    #[error("the record log is corrupt after record {0}")]
    Log(LeafCount),
    /// The content of a record is missing, although nobody has erased it.
    #[error("the content of record {0} is missing, and no transaction has erased it")]
    Missing(LeafIndex),
    /// The content of a record exists, although a transaction has erased it.
    #[error("{row} has content that was erased: somebody has restored record {record}")]
    Restored {
        /// Table and primary key.
        row: String,
        /// Index of the record.
        record: LeafIndex,
    },
    /// Columns of a record are missing, although nobody has erased them.
    #[error("{row} lacks columns in record {record}, and no transaction has erased them")]
    MissingColumns {
        /// Table and primary key.
        row: String,
        /// Index of the record.
        record: LeafIndex,
    },
    /// A replaced version is shown as the current one.
    #[error("{row} shows an old version: record {record} was replaced by a later one")]
    Outdated {
        /// Table and primary key.
        row: String,
        /// Index of the record.
        record: LeafIndex,
    },
    /// The latest version of a row is not among the current rows.
    #[error("{row} is hidden: record {record} is its latest one, but is stored as replaced")]
    Hidden {
        /// Table and primary key.
        row: String,
        /// Index of the record.
        record: LeafIndex,
    },
    /// A commitment to the latest records is false.
    #[error("the commitment to the latest records is wrong after record {0}")]
    Latest(LeafCount),
    /// The content of some records is missing.
    #[error("found the content of {found} records, expected {expected}")]
    Count {
        /// Number of records with content, according to the log.
        expected: u64,
        /// Number found.
        found: u64,
    },
    /// The records are not those that the chain has committed to.
    #[error(
        "the first {count} records are not those that the chain has committed to at height {height}: \
         the history was replaced"
    )]
    Anchor {
        /// Number of records.
        count: LeafCount,
        /// Height of the header.
        height: Height,
    },
    /// A record says that it is older than an anchor that does not cover it.
    #[error(
        "record {record} of {row} is backdated by {} minutes: it was added after an anchor",
        (.anchored.get() - .written.get()) / 60_000
    )]
    Backdated {
        /// Table and primary key.
        row: String,
        /// Index of the record.
        record: LeafIndex,
        /// Time of the record.
        written: TimestampMs,
        /// Time of the last anchor before the record.
        anchored: TimestampMs,
    },
}

/// Records whose first anchor is much later than they say: the chain does not prove their time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LateAnchor {
    /// The anchor.
    pub anchor: Anchor,
    /// Number of late records.
    pub record_count: u64,
    /// Time of the oldest one.
    pub oldest: TimestampMs,
}

/// Rows that a transaction has erased, or of which it has erased some columns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErasedRows {
    /// Time of the transaction.
    pub time: TimestampMs,
    /// Role that has erased them.
    pub role: String,
    /// Number of rows.
    pub row_count: u64,
    /// Set if the other columns remain.
    pub only_columns: bool,
}

/// Result of an audit of a partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuditReport {
    /// Content of the partition.
    pub summary: PartitionSummary,
    /// Problems, at most 1,000.
    pub problems: Vec<AuditProblem>,
    /// Anchors that came late.
    pub late_anchors: Vec<LateAnchor>,
    /// Erasures in their order.
    pub erasures: Vec<ErasedRows>,
    /// Number of anchors.
    pub anchor_count: u64,
    /// Last anchor.
    pub latest_anchor: Option<Anchor>,
}

/// Content of a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PartitionSummary {
    /// Latest version: the number of records.
    pub version: LeafCount,
    /// Oldest version that can be read.
    pub oldest: LeafCount,
    /// Number of current rows.
    pub rows: u64,
    /// Number of index entries.
    pub index_entries: u64,
    /// Number of earlier versions of rows, deleted rows included.
    pub earlier_versions: u64,
}
