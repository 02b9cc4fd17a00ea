//! Votes, proposals, and evidence of equivocation.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::attestation::Attestation;
use crate::codec::{Canonical, required_option};
use crate::hash::Hash;
use crate::ids::{BlockId, GenesisHash};
use crate::keys::{Address, BadSignature, PublicKey, Signature};
use crate::numbers::{Height, Round, TimestampMs};
use crate::sign_bytes::{Purpose, SignBytes};

/// Kind of a vote.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum VoteKind {
    /// Decision of the only validator of a development network.
    Solo,
    /// Prevote: the validator has received this block and it is valid (PBFT: prepare).
    Prevote,
    /// Precommit: the validator has seen a quorum of prevotes (PBFT: commit).
    Precommit,
    /// A [`SignedProposal`]. Never the kind of a vote, but an [`Offence`] may have it.
    Proposal,
    /// An [`Attestation`]. Never the kind of a vote, but an [`Offence`] may have it.
    Attestation,
}

/// Block voted for; `None` is a nil vote: no block in this round.
pub type VotedValue = Option<BlockId>;

/// Prepared block of a validator: a quorum prevoted for it.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Prepared {
    /// Round of the quorum. The round is compared first when values of this type are
    /// ordered.
    pub round: Round,
    /// Id of the prepared block.
    pub value: BlockId,
}

/// Signed vote of one validator.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Vote {
    /// Kind of the vote.
    pub kind: VoteKind,
    /// Height of the vote.
    pub height: Height,
    /// Round of the vote.
    pub round: Round,
    /// Block voted for.
    #[serde(deserialize_with = "required_option")]
    pub value: VotedValue,
    /// Address of the validator.
    pub validator: Address,
    /// The validator's signature over [`Vote::sign_bytes`].
    pub signature: Signature,
}

impl Canonical for Vote {
    const ENCODED_BYTES_MAX: usize = 1 + 8 + 4 + 33 + Address::BYTES + Signature::BYTES;
}

impl SignBytes {
    /// Returns the message of a validator's vote.
    pub fn vote(
        genesis: GenesisHash,
        kind: VoteKind,
        height: Height,
        round: Round,
        value: VotedValue,
    ) -> Self {
        Self::from_fields(Purpose::Vote, &(genesis, kind, height, round, value))
    }

    /// Returns the message of the proposer of a slot.
    pub(crate) fn slot(
        genesis: GenesisHash,
        time: TimestampMs,
        height: Height,
        header: Hash,
    ) -> Self {
        Self::from_fields(Purpose::SlotHeader, &(genesis, time, height, header))
    }

    /// Returns the message of a block proposal.
    pub fn proposal(
        genesis: GenesisHash,
        height: Height,
        round: Round,
        value: BlockId,
        valid_round: Option<Round>,
    ) -> Self {
        let fields = (genesis, height, round, value, valid_round);
        Self::from_fields(Purpose::Proposal, &fields)
    }

    /// Returns the message of a validator's request to enter a round, with its prepared
    /// block. The round of the preparation is signed too: otherwise a relaying peer could
    /// substitute an older one.
    pub fn view_change(
        genesis: GenesisHash,
        height: Height,
        round: Round,
        prepared: Option<Prepared>,
    ) -> Self {
        Self::from_fields(Purpose::ViewChange, &(genesis, height, round, prepared))
    }

    /// Returns the message of a validator's vote for the leader of a Raft term. `entry_term` is the term in
    /// which the candidate last accepted a block of this height.
    pub fn leader_vote(
        genesis: GenesisHash,
        height: Height,
        term: Round,
        candidate: Address,
        entry_term: Option<Round>,
    ) -> Self {
        let fields = (genesis, height, term, candidate, entry_term);
        Self::from_fields(Purpose::LeaderVote, &fields)
    }
}

impl Vote {
    /// Returns the message that the validator signs.
    pub fn sign_bytes(&self, genesis: GenesisHash) -> SignBytes {
        SignBytes::vote(genesis, self.kind, self.height, self.round, self.value)
    }

    /// Verifies that `key` signed the vote.
    pub fn verify(&self, genesis: GenesisHash, key: &PublicKey) -> Result<(), BadSignature> {
        if key.address() != self.validator {
            return Err(BadSignature { signer: *key });
        }
        key.verify(&self.sign_bytes(genesis), &self.signature)
    }
}

/// Signed proposal of a block (PBFT: pre-prepare).
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct SignedProposal {
    /// Height of the proposal.
    pub height: Height,
    /// Round of the proposal.
    pub round: Round,
    /// Id of the proposed block.
    pub value: BlockId,
    /// Earlier round in which a quorum prevoted for the block, according to the proposer
    /// (Tendermint: validRound).
    #[serde(deserialize_with = "required_option")]
    pub valid_round: Option<Round>,
    /// Address of the proposer.
    pub validator: Address,
    /// The proposer's signature over [`SignedProposal::sign_bytes`].
    pub signature: Signature,
}

impl Canonical for SignedProposal {
    const ENCODED_BYTES_MAX: usize = 8 + 4 + 32 + 1 + 4 + Address::BYTES + Signature::BYTES;
}

impl SignedProposal {
    /// Returns the message that the proposer signs.
    pub fn sign_bytes(&self, genesis: GenesisHash) -> SignBytes {
        SignBytes::proposal(
            genesis,
            self.height,
            self.round,
            self.value,
            self.valid_round,
        )
    }

    /// Verifies that `key` signed the proposal.
    pub fn verify(&self, genesis: GenesisHash, key: &PublicKey) -> Result<(), BadSignature> {
        if key.address() != self.validator {
            return Err(BadSignature { signer: *key });
        }
        key.verify(&self.sign_bytes(genesis), &self.signature)
    }
}

/// Signature of a proposer for the block of a slot.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct SignedSlot {
    /// Start of the slot.
    pub time: TimestampMs,
    /// Height of the block.
    pub height: Height,
    /// Hash of the header with an empty seal.
    pub header: Hash,
    /// Address of the proposer.
    pub validator: Address,
    /// The proposer's signature.
    pub signature: Signature,
}

impl Canonical for SignedSlot {
    const ENCODED_BYTES_MAX: usize = 8 + 8 + Hash::BYTES + Address::BYTES + Signature::BYTES;
}

impl SignedSlot {
    fn verify(&self, genesis: GenesisHash, key: &PublicKey) -> Result<(), BadSignature> {
        if key.address() != self.validator {
            return Err(BadSignature { signer: *key });
        }
        key.verify(
            &SignBytes::slot(genesis, self.time, self.height, self.header),
            &self.signature,
        )
    }
}

/// Self-contained proof that a validator equivocated; anyone can verify it at any time.
/// New variants are appended at the end.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Evidence {
    /// Two different votes of one kind in one round.
    DoubleVote {
        /// The vote with the smaller encoding.
        first: Vote,
        /// The other vote.
        second: Vote,
    },
    /// Two different proposals in one round.
    DoubleProposal {
        /// The proposal with the smaller encoding.
        first: SignedProposal,
        /// The other proposal.
        second: SignedProposal,
    },
    /// Two attestations that are a double vote or a surround vote.
    ConflictingAttestations {
        /// The attestation with the smaller encoding.
        first: Attestation,
        /// The other attestation.
        second: Attestation,
    },
    /// Two different blocks for one slot.
    DoubleSlot {
        /// The signature with the smaller encoding.
        first: SignedSlot,
        /// The other signature.
        second: SignedSlot,
    },
}

impl Canonical for Evidence {
    const ENCODED_BYTES_MAX: usize = 1 + 2 * Attestation::ENCODED_BYTES_MAX;
}

const _: () = {
    assert!(SignedSlot::ENCODED_BYTES_MAX <= Attestation::ENCODED_BYTES_MAX);
    assert!(Vote::ENCODED_BYTES_MAX <= Attestation::ENCODED_BYTES_MAX);
    assert!(SignedProposal::ENCODED_BYTES_MAX <= Attestation::ENCODED_BYTES_MAX);
};

/// Equivocation: two conflicting votes or proposals for the same height, round and kind.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Offence {
    /// Address of the validator.
    pub validator: Address,
    /// Height of the votes; of the lower target, for attestations.
    pub height: Height,
    /// Round of the votes; 0 for attestations.
    pub round: Round,
    /// Kind of the votes.
    pub kind: VoteKind,
}

impl Offence {
    fn of_vote(vote: &Vote) -> Self {
        let Vote {
            validator,
            height,
            round,
            kind,
            ..
        } = *vote;
        Self {
            validator,
            height,
            round,
            kind,
        }
    }

    fn of_proposal(proposal: &SignedProposal) -> Self {
        let SignedProposal {
            validator,
            height,
            round,
            ..
        } = *proposal;
        Self {
            validator,
            height,
            round,
            kind: VoteKind::Proposal,
        }
    }
}

/// Error for invalid evidence. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvidenceError {
    /// The votes are identical, or differ in validator, height, round or kind.
    #[error("the two votes do not conflict")]
    NoConflict,
    /// The votes are in the wrong order. The order is fixed so that a pair of votes has
    /// only one encoding.
    #[error("the two votes are not in ascending order of their encoding")]
    Unordered,
    /// A vote is not signed by the validator.
    #[error(transparent)]
    BadSignature(#[from] BadSignature),
}

impl Evidence {
    /// Creates evidence from two conflicting votes in any order.
    pub fn double_vote(one: Vote, other: Vote) -> Self {
        let (first, second) = sort_pair(one, other);
        Self::DoubleVote { first, second }
    }

    /// Creates evidence from two conflicting proposals in any order.
    pub fn double_proposal(one: SignedProposal, other: SignedProposal) -> Self {
        let (first, second) = sort_pair(one, other);
        Self::DoubleProposal { first, second }
    }

    /// Creates evidence from two conflicting attestations in any order.
    pub fn conflicting_attestations(one: Attestation, other: Attestation) -> Self {
        let (first, second) = sort_pair(one, other);
        Self::ConflictingAttestations { first, second }
    }

    /// Creates evidence from two blocks for one slot in any order.
    pub fn double_slot(one: SignedSlot, other: SignedSlot) -> Self {
        let (first, second) = sort_pair(one, other);
        Self::DoubleSlot { first, second }
    }

    /// Returns the address of the accused validator.
    pub fn accused(&self) -> Address {
        self.offence().validator
    }

    /// Returns the offence. One offence has many proofs, because the validator can create
    /// many signatures, so punishment is per offence, not per proof.
    pub fn offence(&self) -> Offence {
        match self {
            Self::DoubleVote { first, .. } => Offence::of_vote(first),
            Self::DoubleProposal { first, .. } => Offence::of_proposal(first),
            Self::DoubleSlot { first, second } => Offence {
                validator: first.validator,
                height: first.height.min(second.height),
                round: Round::FIRST,
                kind: VoteKind::Proposal,
            },
            Self::ConflictingAttestations { first, second } => Offence {
                validator: first.validator,
                height: first.link.target.height.min(second.link.target.height),
                round: Round::FIRST,
                kind: VoteKind::Attestation,
            },
        }
    }

    /// Verifies that the holder of `key` equivocated.
    pub fn verify(&self, genesis: GenesisHash, key: &PublicKey) -> Result<(), EvidenceError> {
        match self {
            Self::DoubleVote { first, second } => {
                let is_same_position = Offence::of_vote(first) == Offence::of_vote(second);
                check_pair(
                    first,
                    second,
                    is_same_position && first.value != second.value,
                )?;
                first.verify(genesis, key)?;
                second.verify(genesis, key)?;
            }
            Self::DoubleProposal { first, second } => {
                let is_same_position = Offence::of_proposal(first) == Offence::of_proposal(second);
                let content = |proposal: &SignedProposal| (proposal.value, proposal.valid_round);
                check_pair(
                    first,
                    second,
                    is_same_position && content(first) != content(second),
                )?;
                first.verify(genesis, key)?;
                second.verify(genesis, key)?;
            }
            Self::DoubleSlot { first, second } => {
                check_pair(
                    first,
                    second,
                    first.time == second.time && first.header != second.header,
                )?;
                first.verify(genesis, key)?;
                second.verify(genesis, key)?;
            }
            Self::ConflictingAttestations { first, second } => {
                check_pair(first, second, first.link.conflicts_with(&second.link))?;
                first.verify(genesis, key)?;
                second.verify(genesis, key)?;
            }
        }
        Ok(())
    }
}

fn sort_pair<T: Canonical>(one: T, other: T) -> (T, T) {
    if one.encode() <= other.encode() {
        (one, other)
    } else {
        (other, one)
    }
}

fn check_pair<T: Canonical>(first: &T, second: &T, is_conflict: bool) -> Result<(), EvidenceError> {
    if !is_conflict {
        return Err(EvidenceError::NoConflict);
    }
    if first.encode() > second.encode() {
        return Err(EvidenceError::Unordered);
    }
    Ok(())
}
