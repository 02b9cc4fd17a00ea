//! Store errors, grouped by who must act.
//!
//! - The *operator*: the disk is full, failed or was modified, or the wrong directory was
//!   configured. These are all variants of [`OpenError`] and [`ReadError`], and
//!   [`StoreStopped`].
//! - The *caller*: a block that does not extend the head, or a height that is pruned.
//!   These are the other variants of the errors of each operation.
//! - Nobody: the requested height does not exist yet ([`HistoryError::AboveHead`]).

use std::path::PathBuf;

use pyralog_primitives::{BlockId, GenesisHash, Hash, Height, StateRoot};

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
    /// An interrupted rollback cannot be completed.
    #[error("cannot complete the interrupted rollback to height {to}: {source}")]
    Rollback {
        /// Target height of the rollback.
        to: Height,
        /// Cause.
        source: Box<RollbackError>,
    },
}

fn show_holder(pid: Option<u32>) -> String {
    pid.map_or("another process".to_owned(), |pid| format!("process {pid}"))
}

/// Error of loading the state tree.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TreeError {
    /// The store has no state yet. The caller must initialize it.
    #[error("the store has no state yet")]
    NotInitialized,
    /// The state does not match the committed root. The operator must act.
    #[error(
        "the state at height {height} has root {found}, but {committed} was committed; \
         restore the store"
    )]
    RootMismatch {
        /// Height of the head.
        height: Height,
        /// Committed root.
        committed: StateRoot,
        /// Root computed from the stored values.
        found: StateRoot,
    },
    /// A row could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Error of opening a view.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ViewError {
    /// The store has no state yet. The caller must initialize it.
    #[error("the store has no state yet")]
    NotInitialized,
    /// A row could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

/// Error of setting the genesis state.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InitializeError {
    /// The store already has a state.
    #[error("the store is already initialized; its head is at height {}", head.height)]
    Initialized {
        /// Current head.
        head: crate::Head,
    },
    /// This or an earlier write failed.
    #[error(transparent)]
    StoreStopped(#[from] StoreStopped),
}

/// Error of committing a block.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CommitError {
    /// The store has no state yet.
    #[error("the store has no state yet")]
    NotInitialized,
    /// The height is not the next one.
    #[error("the block has height {found}, but the next height is {expected}")]
    WrongHeight {
        /// Next height.
        expected: Height,
        /// Height of the block.
        found: Height,
    },
    /// The parent of the block is not the head.
    #[error("the parent of the block is {found}, but the head is {expected}")]
    WrongParent {
        /// Id of the head.
        expected: BlockId,
        /// Parent id in the block.
        found: BlockId,
    },
    /// The block belongs to another network.
    #[error("the block has genesis {found}, but the store has genesis {expected}")]
    WrongNetwork {
        /// Genesis hash of the store.
        expected: GenesisHash,
        /// Genesis hash of the block.
        found: GenesisHash,
    },
    /// The certificate is for another block.
    #[error("the certificate is for block {certified}, not for {block}")]
    WrongCertificate {
        /// The block.
        block: BlockId,
        /// Id of the block in the certificate.
        certified: BlockId,
    },
    /// The number of receipts and transactions differ.
    #[error("the block has {transactions} transactions but {receipts} receipts")]
    ReceiptCount {
        /// Number of transactions in the block.
        transactions: usize,
        /// Number of receipts given.
        receipts: usize,
    },
    /// A value is too long to be read again.
    #[error("a value for family {family} has {bytes} bytes; at most {bytes_max} are allowed")]
    TooLong {
        /// Column family.
        family: Family,
        /// Length of the value in bytes.
        bytes: usize,
        /// Maximum length.
        bytes_max: usize,
    },
    /// A replaced value could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This or an earlier write failed.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
}

/// Error of reading the state at a height.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HistoryError {
    /// The height is pruned.
    #[error("the state at height {asked} is pruned; the oldest available height is {oldest}")]
    Pruned {
        /// Requested height.
        asked: Height,
        /// Lowest height that is not pruned.
        oldest: Height,
    },
    /// The height does not exist yet.
    #[error("height {asked} does not exist yet; the head is at height {head}")]
    AboveHead {
        /// Requested height.
        asked: Height,
        /// Height of the head.
        head: Height,
    },
    /// The store has no state yet.
    #[error("the store has no state yet")]
    NotInitialized,
    /// A row could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
}

impl From<ViewError> for HistoryError {
    fn from(error: ViewError) -> Self {
        match error {
            ViewError::NotInitialized => Self::NotInitialized,
            ViewError::Read(error) => Self::Read(error),
        }
    }
}

/// Error of pruning. Some heights may have been pruned.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PruneError {
    /// The height is above the head, which is never pruned.
    #[error("cannot prune below height {keep_from}: it is above the head at height {head}")]
    AboveHead {
        /// Requested lowest height to retain.
        keep_from: Height,
        /// Height of the head.
        head: Height,
    },
    /// The store has no state yet.
    #[error("the store has no state yet")]
    NotInitialized,
    /// A row could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This or an earlier write failed.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
}

/// Error of rolling back. Some heights may have been rolled back.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RollbackError {
    /// The target height is pruned.
    #[error("height {to} is pruned; the oldest available height is {oldest}")]
    Pruned {
        /// Requested height.
        to: Height,
        /// Lowest height that is not pruned.
        oldest: Height,
    },
    /// The target height is above the head.
    #[error("cannot roll back to height {to}: the head is at height {head}")]
    AboveHead {
        /// Requested height.
        to: Height,
        /// Height of the head.
        head: Height,
    },
    /// The store has no state yet.
    #[error("the store has no state yet")]
    NotInitialized,
    /// A row could not be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// This or an earlier write failed.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
}
