//! Write-ahead log records of an engine.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockId, Round};

use crate::message::{Justification, Message};
use crate::quorum::QuorumCertificate;
use crate::statement::{Statement, Step};

/// A record that an engine needs after a restart. It is durable before any signature that
/// depends on it is made, so a restarted validator knows every statement that it may have
/// signed.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Record {
    /// The validator is about to sign this statement.
    Intent(Statement),
    /// A quorum prevoted for this block.
    Prepared(QuorumCertificate),
    /// The proof that the validator may propose in a round after the first. The intent to
    /// propose follows it.
    Justified(Justification),
    /// A message was received, from another validator or from this one.
    Received(Message),
    /// A proposed block was checked.
    Checked {
        /// The round of the proposal.
        round: Round,
        /// The block.
        block: BlockId,
        /// Set if the block is valid.
        is_valid: bool,
    },
    /// A step of a round timed out.
    TimedOut {
        /// The round.
        round: Round,
        /// The step.
        step: Step,
    },
    /// The operators have discarded all rounds up to this one. The driver writes this record, and passes none from
    /// before it. The engine starts in the next round.
    Discarded(Round),
}

impl Record {
    /// Returns the block that the driver must make durable before this record: a
    /// validator stores every block that it precommits. Other blocks of other proposers
    /// may be lost with the process.
    pub const fn required_block(&self) -> Option<BlockId> {
        match self {
            Self::Prepared(proof) => Some(proof.value),
            Self::Intent(Statement::Vote {
                kind: VoteKind::Precommit | VoteKind::Solo,
                value,
                ..
            }) => *value,
            _ => None,
        }
    }
}

impl Canonical for Record {
    const ENCODED_BYTES_MAX: usize = 1 + Message::ENCODED_BYTES_MAX;
}
