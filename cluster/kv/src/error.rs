//! Errors of a database. After each the operator must act: the disk is full, failed or was
//! modified, or the wrong directory was configured.

use std::path::PathBuf;

use pyralog_primitives::Hash;

use crate::family::Family;
use crate::rows::RowError;

/// Error of reading corrupt or inaccessible data. The operator must restore the store
/// from a snapshot or a copy.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The files of a family cannot be read, or their checksums do not match.
    #[error("cannot read family {family}: {cause}; check the disk, then restore the store")]
    Unreadable {
        /// Column family.
        family: Family,
        /// Cause reported by the storage engine, with the file name.
        cause: String,
    },
    /// A row cannot be decoded.
    #[error("family {family} is corrupt at row {row}: {damage}; restore the store")]
    CorruptRow {
        /// Column family.
        family: Family,
        /// Key of the row, in hex.
        row: String,
        /// Cause.
        damage: RowError,
    },
    /// The content of a row is in an archive, which has failed.
    #[error("{cause}")]
    Archive {
        /// Cause with the name of the file, and the remedy.
        cause: String,
    },
}

/// Error of a store that stopped writing after a failed write. The operator must fix the
/// disk, then restart.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the store is stopped: {doing} failed: {cause}; check the disk, then restart")]
pub struct StoreStopped {
    /// Operation whose write failed first.
    pub doing: String,
    /// Cause of the failure.
    pub cause: String,
}

/// Error of opening a store. The directory is unchanged. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The directory is not empty and contains no store.
    #[error("{} is not a store and not empty: it contains {found}", dir.display())]
    NotAStore {
        /// The directory.
        dir: PathBuf,
        /// Name of a file in it.
        found: String,
    },
    /// The store belongs to another network or cluster.
    #[error(
        "{} contains the data of {id_name} {found}; expected {id_name} {expected}; use another directory, or move this one away",
        dir.display()
    )]
    WrongId {
        /// The directory.
        dir: PathBuf,
        /// Kind of the id: `genesis` or `cluster`.
        id_name: &'static str,
        /// Id in the store.
        found: Hash,
        /// Expected id.
        expected: Hash,
    },
    /// The store was created by a later version of this program.
    #[error("{} has format {found}; this program supports format {ours}: update it", dir.display())]
    NewerFormat {
        /// The directory.
        dir: PathBuf,
        /// Format of the store.
        found: u32,
        /// Format of this program.
        ours: u32,
    },
    /// The store was created by an earlier version of this program.
    #[error(
        "{} has format {found}; this program supports format {ours}. {remedy}",
        dir.display()
    )]
    OlderFormat {
        /// The directory.
        dir: PathBuf,
        /// Format of the store.
        found: u32,
        /// Format of this program.
        ours: u32,
        /// Advice to the operator.
        remedy: &'static str,
    },
    /// The directory contains another kind of store.
    #[error("{} contains a {found}, not a {expected}", dir.display())]
    WrongKind {
        /// The directory.
        dir: PathBuf,
        /// Kind of the store: the first line of its description.
        found: String,
        /// Expected kind.
        expected: &'static str,
    },
    /// The store is already open in this or another process.
    #[error("{} is in use by {}", dir.display(), show_holder(*pid))]
    InUse {
        /// The directory.
        dir: PathBuf,
        /// Id of the process that holds the lock, if recorded.
        pid: Option<u32>,
    },
    /// A file of the store is corrupt.
    #[error("{} is corrupt: {cause}; restore the store", path.display())]
    CorruptFile {
        /// The corrupt file, or the directory if the file is unknown.
        path: PathBuf,
        /// Cause.
        cause: String,
    },
    /// Acknowledged writes are missing.
    #[error(
        "{} has lost writes: {acknowledged} were acknowledged, {found} are present ({cause}); \
         restore the store",
        dir.display()
    )]
    LostWrites {
        /// The directory.
        dir: PathBuf,
        /// Number of acknowledged writes.
        acknowledged: u64,
        /// Number of writes found.
        found: u64,
        /// State of the write-ahead log.
        cause: String,
    },
    /// A file system operation failed.
    #[error("{doing} {} failed: {source}", path.display())]
    Io {
        /// Operation that failed.
        doing: &'static str,
        /// File or directory.
        path: PathBuf,
        /// Cause.
        source: std::io::Error,
    },
    /// A row could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// An operation that a crash has interrupted cannot be completed.
    #[error("cannot complete the interrupted {operation}: {source}")]
    Interrupted {
        /// The operation, such as `rollback to height 7`.
        operation: String,
        /// Cause.
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

fn show_holder(pid: Option<u32>) -> String {
    pid.map_or("another process".to_owned(), |pid| format!("process {pid}"))
}
