//! Statements that a validator signs.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::vote::{Prepared, SignedProposal, Vote, VoteKind, VotedValue};
use pyralog_primitives::{Address, BlockId, GenesisHash, Height, Round, SignBytes};

/// A statement to sign. A validator that signs two different statements at one
/// [`Position`] equivocates.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize,
)]
pub enum Statement {
    /// A vote.
    Vote {
        /// The kind of the vote.
        kind: VoteKind,
        /// The height.
        height: Height,
        /// The round.
        round: Round,
        /// The block, or nil.
        value: VotedValue,
    },
    /// A proposal.
    Proposal {
        /// The height.
        height: Height,
        /// The round.
        round: Round,
        /// The proposed block.
        value: BlockId,
        /// The earlier round in which a quorum prevoted for the block; in Raft, the earlier
        /// term in which the leader acknowledged it.
        valid_round: Option<Round>,
    },
    /// A request to enter a round.
    ViewChange {
        /// The height.
        height: Height,
        /// The round to enter.
        round: Round,
        /// The latest block that the validator has prepared.
        prepared: Option<Prepared>,
    },
    /// A vote for the leader of a Raft term.
    LeaderVote {
        /// The height.
        height: Height,
        /// The term.
        term: Round,
        /// The validator that is to lead the term.
        candidate: Address,
        /// The latest term in which the candidate acknowledged a block of this height.
        entry_term: Option<Round>,
    },
}

impl Canonical for Statement {
    const ENCODED_BYTES_MAX: usize = 1 + 1 + 8 + 4 + 1 + 4 + 32;
}

/// Height, round and step of a signed statement, ordered as an honest validator signs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Position {
    /// The height.
    pub height: Height,
    /// The round within the height.
    pub round: Round,
    /// The step within the round.
    pub step: Step,
}

/// A step of a round, in order.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize, BorshDeserialize,
)]
pub enum Step {
    /// The request to enter the round, or the vote for its leader.
    ViewChange,
    /// The proposal.
    Proposal,
    /// The first vote.
    Prevote,
    /// The second vote, or the only vote of a single-validator network.
    Precommit,
}

impl From<&Vote> for Statement {
    fn from(vote: &Vote) -> Self {
        Self::Vote {
            kind: vote.kind,
            height: vote.height,
            round: vote.round,
            value: vote.value,
        }
    }
}

impl From<&SignedProposal> for Statement {
    fn from(proposal: &SignedProposal) -> Self {
        Self::Proposal {
            height: proposal.height,
            round: proposal.round,
            value: proposal.value,
            valid_round: proposal.valid_round,
        }
    }
}

impl Statement {
    /// Returns the bytes to sign.
    pub fn sign_bytes(&self, genesis: GenesisHash) -> SignBytes {
        match *self {
            Self::Vote {
                kind,
                height,
                round,
                value,
            } => SignBytes::vote(genesis, kind, height, round, value),
            Self::Proposal {
                height,
                round,
                value,
                valid_round,
            } => SignBytes::proposal(genesis, height, round, value, valid_round),
            Self::ViewChange {
                height,
                round,
                prepared,
            } => SignBytes::view_change(genesis, height, round, prepared),
            Self::LeaderVote {
                height,
                term,
                candidate,
                entry_term,
            } => SignBytes::leader_vote(genesis, height, term, candidate, entry_term),
        }
    }

    /// Returns the height.
    pub const fn height(&self) -> Height {
        match *self {
            Self::Vote { height, .. }
            | Self::Proposal { height, .. }
            | Self::ViewChange { height, .. }
            | Self::LeaderVote { height, .. } => height,
        }
    }

    /// Returns the round; for a view change, the round to enter.
    pub const fn round(&self) -> Round {
        match *self {
            Self::Vote { round, .. }
            | Self::Proposal { round, .. }
            | Self::ViewChange { round, .. }
            | Self::LeaderVote { term: round, .. } => round,
        }
    }

    /// Returns the block that the statement votes for or proposes.
    pub const fn block(&self) -> Option<BlockId> {
        match *self {
            Self::Vote { value, .. } => value,
            Self::Proposal { value, .. } => Some(value),
            Self::ViewChange { .. } | Self::LeaderVote { .. } => None,
        }
    }

    /// Returns the height, round and step of the statement.
    pub const fn position(&self) -> Position {
        let step = match self {
            Self::ViewChange { .. } | Self::LeaderVote { .. } => Step::ViewChange,
            Self::Proposal { .. } => Step::Proposal,
            Self::Vote { kind, .. } => match kind {
                VoteKind::Proposal => Step::Proposal,
                VoteKind::Prevote => Step::Prevote,
                VoteKind::Precommit | VoteKind::Solo | VoteKind::Attestation => Step::Precommit,
            },
        };
        Position {
            height: self.height(),
            round: self.round(),
            step,
        }
    }
}
