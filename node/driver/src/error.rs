//! Errors and warnings of the driver, and protocol violations of peers.

use pyralog_consensus::{Abstention, MessageError};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::vote::Offence;
use pyralog_primitives::{BlockId, Height, Round};
use pyralog_safety::disk::DiskError;
use pyralog_safety::guard::GuardError;
use pyralog_safety::wal::WalError;

use crate::signer::SignError;

/// Fatal error that stops the driver. The operator must act.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Halt {
    /// The consensus log cannot be written. The node sends nothing more.
    #[error("cannot write the consensus log: {0}")]
    Log(WalError),
    /// The key cannot sign safely. The node signs nothing more.
    #[error(transparent)]
    Signer(SignError),
    /// The consensus changes, and the host has no other engine.
    #[error("the consensus changes at height {height}; restart the node to continue")]
    ConsensusChanged {
        /// First height of the new consensus.
        height: Height,
    },
    /// The operator discards a round whose block is final here.
    #[error(
        "block {height} of a discarded round is final on this node, so deciding again would fork the chain; \
         tell the other operators, and start without --discard-rounds"
    )]
    DiscardedFinal {
        /// Height of the block.
        height: Height,
    },
    /// The operator discards fewer rounds than the validator has signed in.
    #[error(
        "this validator has signed in round {round} of height {height}, after the discarded rounds; \
         agree with all operators on --discard-rounds {height}:{round} or a later round"
    )]
    SignedAfterDiscarded {
        /// The height.
        height: Height,
        /// Last round with a signature.
        round: Round,
    },
    /// The operator discards rounds under a consensus that has none.
    #[error(
        "height {height} is decided by {kind}, whose rounds cannot be discarded; start without --discard-rounds"
    )]
    NoRoundsToDiscard {
        /// The height.
        height: Height,
        /// Its consensus.
        kind: ConsensusKind,
    },
    /// The only validator of the network may not sign, and no other node has the missing
    /// blocks. The chain cannot continue.
    #[error(
        "the only validator of this network may not sign at height {height}: its signing guard \
         contains signatures that the chain and the logs in its home directory lack. Sync \
         from a full node that has the missing blocks; without one, this network cannot continue"
    )]
    SoleValidator {
        /// The height that cannot be decided.
        height: Height,
    },
}

impl Halt {
    /// Reports whether another process signs for the validator now.
    pub fn is_taken_over(&self) -> bool {
        matches!(
            self,
            Self::Log(WalError::Disk(DiskError::TakenOver { .. }))
                | Self::Signer(SignError::GuardWriteFailed(DiskError::TakenOver { .. }))
        )
    }
}

/// Protocol violation of a peer. It does not depend on the state of this node.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Violation {
    /// The peer sent an invalid consensus message.
    #[error("invalid consensus message: {0}")]
    InvalidMessage(MessageError),
    /// The peer sent far more consensus messages than any honest node.
    #[error("consensus message rate exceeded")]
    MessageRate,
    /// The peer sent invalid final blocks.
    #[error(transparent)]
    Sync(#[from] crate::block_sync::Violation),
    /// The peer sent invalid data about blocks that are not final.
    #[error(transparent)]
    Forks(#[from] pyralog_forks::Violation),
    /// The peer sent block content that contradicts the header.
    #[error("the content received for block {0} does not match its header")]
    BlockMismatch(BlockId),
}

/// Problem that the operator should know of. The node continues.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Warning {
    /// The engine abstains for the rest of a height.
    #[error("this validator abstains at height {height}: {reason}")]
    Abstained {
        /// The height.
        height: Height,
        /// Reason of the abstention.
        reason: Abstention,
    },
    /// The signing guard refused to sign.
    #[error("the signing guard refused to sign: {0}")]
    SigningRefused(GuardError),
    /// The log lacks statements that the guard has records of.
    #[error(
        "the consensus log of height {height} has lost records of signatures that are in the \
         signing guard. This validator abstains at this height; check the disk"
    )]
    LogLost {
        /// The height.
        height: Height,
    },
    /// The log belongs to a later height than the next one of the chain.
    #[error(
        "the consensus log is at height {later}, the chain at {height}: the chain was lost or \
         restored from a backup. This validator abstains before height {later}"
    )]
    LogAhead {
        /// The next height of the chain.
        height: Height,
        /// The height of the log.
        later: Height,
    },
    /// The log is full.
    #[error("this validator abstains at height {height}: {error}")]
    LogFull {
        /// The height.
        height: Height,
        /// Error of the log.
        error: WalError,
    },
    /// The only validator of the network may not sign. Other nodes may have the blocks
    /// that it has lost.
    #[error(
        "the only validator of this network may not sign at height {height}: its signing guard \
         contains signatures that the chain and the logs in its home directory lack. It waits \
         for a full node that has the missing blocks; without one, this network cannot continue"
    )]
    SoleValidator {
        /// The height that cannot be decided by this node.
        height: Height,
    },
    /// Only mined blocks confirm the next block, and the node does not know whether the validators had stalled.
    #[error(
        "block {height} has only mined blocks on top, and this node has not seen the validators stall, so it does not \
         finalize it. Connect to more peers; if the stall is real, get the id of a block up to 16,000 heights later from a \
         source that you trust, and pass it with --fallback-checkpoint"
    )]
    UnwitnessedFallback {
        /// Height of the block.
        height: Height,
    },
    /// There is evidence that a validator double-signed.
    #[error("validator {} double-signed at height {}", .0.validator, .0.height)]
    Offence(Offence),
}
