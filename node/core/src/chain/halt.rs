//! Fatal errors of the chain.

use pyralog_abci::{AppError, LedgerAppError};
use pyralog_chain::CheckError;
use pyralog_driver::{BuildError, FinalizeError, SignError};
use pyralog_genesis::RULES_VERSION_MAX;
use pyralog_kv::{ReadError, StoreStopped};
use pyralog_primitives::Height;
use pyralog_primitives::governance::{Release, Upgrade};
use pyralog_store::{CommitError, PruneError};

use pyralog_io::exit::Exit;

/// Fatal error that stops the node. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum Halt {
    /// A write failed. The chain on disk ends with the block before it.
    #[error(transparent)]
    Stopped(#[from] StoreStopped),
    /// The store rejected a final block.
    #[error("the store rejected a final block: {0}; find the cause before you restart the node")]
    Commit(CommitError),
    /// Pruning failed.
    #[error("pruning failed: {0}")]
    Prune(PruneError),
    /// The ledger could not build a block.
    #[error("cannot build a block: {0}; find the cause before you restart the node")]
    Build(BuildError<ReadError>),
    /// The ledger could not read the state to validate a proposed block.
    #[error("cannot validate a proposed block: {0}")]
    Validate(CheckError<ReadError>),
    /// The ledger rejected a decided block.
    #[error(
        "cannot finalize a decided block: {0}; see \"A decided block is invalid\" in the troubleshooting guide"
    )]
    Finalize(FinalizeError<ReadError>),
    /// The driver could not write its log or the signing guard.
    #[error(transparent)]
    Driver(#[from] pyralog_driver::Halt),
    /// The replicated files of the validator cannot be used.
    #[error("cannot take over the validator: {0}")]
    Takeover(Box<super::ConsensusDataError>),
    /// A block from another member does not fit the store.
    #[error(
        "the next block of the cluster does not follow from the state of this member at height {head}; if all members \
    run the same version, remove this one with pyralog cluster remove, and join with an empty directory"
    )]
    ForeignBlock {
        /// Height of the store.
        head: Height,
    },
    /// The mempool could not read the state.
    #[error("cannot read the state: {0}")]
    Read(String),
    /// The committer has stopped before a block was durable, and has reported why.
    #[error("the last block was not written to the store")]
    CommitterStopped,
    /// The ABCI application has failed.
    #[error(transparent)]
    App(#[from] AppError),
    /// The ledger cannot follow `CometBFT`.
    #[error("cannot serve CometBFT: {0}")]
    CometBft(Box<LedgerAppError>),
    /// The chain has reached an upgrade to a newer release.
    #[error(
        "upgrade needed from height {height}: the network requires release {} or newer, this node is \
         {running}; install it and restart, or pass --skip-upgrade {height} if all operators agree",
        upgrade.release, height = upgrade.height
    )]
    Upgrade {
        /// The upgrade.
        upgrade: Upgrade,
        /// Release of this node.
        running: Release,
    },
    /// The chain has reached rules that this release does not implement.
    #[error("upgrade needed from height {}: the network follows version {} of the rules, this node has them up to \
         version {RULES_VERSION_MAX}; install a release that has them ({} or newer), and restart. --skip-upgrade does not waive rules", .0.height, .0.rules_version, .0.release)]
    UnknownRules(Upgrade),
    /// A thread of the node panicked.
    #[error("the {thread} thread panicked; report the panic message above")]
    Panic {
        /// Name of the thread.
        thread: &'static str,
    },
}

impl From<LedgerAppError> for Halt {
    fn from(error: LedgerAppError) -> Self {
        Self::CometBft(Box::new(error))
    }
}

impl Halt {
    /// Returns the exit code for this error.
    pub fn exit_code(&self) -> Exit {
        match self {
            // The service manager must not restart the node.
            Self::Upgrade { .. }
            | Self::Takeover(_)
            | Self::UnknownRules(_)
            | Self::App(AppError::WrongName { .. })
            | Self::Driver(
                pyralog_driver::Halt::Signer(
                    SignError::UnknownVote { .. } | SignError::GuardChanged,
                )
                | pyralog_driver::Halt::DiscardedFinal { .. }
                | pyralog_driver::Halt::SignedAfterDiscarded { .. }
                | pyralog_driver::Halt::NoRoundsToDiscard { .. },
            ) => Exit::Config,
            Self::App(AppError::Client(_) | AppError::ExecutedTwice(_)) | Self::Panic { .. } => {
                Exit::Runtime
            }
            Self::Stopped(_)
            | Self::Prune(_)
            | Self::Read(_)
            | Self::CommitterStopped
            | Self::App(AppError::Record(_))
            | Self::Validate(_)
            | Self::Driver(_)
            | Self::Build(BuildError::OwnBlockRejected(CheckError::State(_)))
            | Self::Finalize(FinalizeError::Diverged {
                error: CheckError::State(_),
                ..
            }) => Exit::Io,
            // A restart would fail in the same way.
            Self::Commit(_)
            | Self::ForeignBlock { .. }
            | Self::Build(_)
            | Self::Finalize(_)
            | Self::App(_)
            | Self::CometBft(_) => Exit::Invariant,
        }
    }
}
