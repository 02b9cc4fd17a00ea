//! Store errors, grouped by who must act.
//!
//! - The *operator*: the disk is full, failed or was modified, or the wrong directory was
//!   configured. These are [`ReadError`] and [`StoreStopped`].
//! - The *caller*: a block that does not extend the head, or a height that is pruned.
//!   These are the other variants of the errors of each operation.
//! - Nobody: the requested height does not exist yet ([`HistoryError::AboveHead`]).

use pyralog_kv::{Family, ReadError, StoreStopped};
use pyralog_primitives::{BlockId, GenesisHash, Height, StateRoot};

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
