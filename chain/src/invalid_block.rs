//! Reasons for rejecting a block.

use pyralog_genesis::ConsensusKind;
use pyralog_primitives::block::BlockError;
use pyralog_primitives::certificate::CertificateError;
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::vote::EvidenceError;
use pyralog_primitives::{
    Address, BlockId, Era, GenesisHash, Height, ParametersHash, StateRoot, TimestampMs,
};

use crate::fork_tree::ForkTreeFull;
use crate::invalid_transaction::InvalidTransaction;
use crate::overlay::StateError;

/// Block validation error. The proposer is at fault. If the block is final nevertheless,
/// this node disagrees with the network and must stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidBlock {
    /// The block belongs to another network.
    #[error("wrong network: the block has genesis hash {found}, this node has {expected}")]
    WrongNetwork {
        /// Genesis hash of this network.
        expected: GenesisHash,
        /// Genesis hash in the block.
        found: GenesisHash,
    },
    /// The height is not that of the parent plus one.
    #[error("wrong height: {found}, expected {expected}")]
    WrongHeight {
        /// Height of the parent plus one.
        expected: Height,
        /// Height in the block.
        found: Height,
    },
    /// A sealed block discards rounds.
    #[error("the block discards rounds, but its consensus has none")]
    SealedWithRound,
    /// The era does not follow from the parent.
    #[error("wrong era: {found}, expected {expected}")]
    WrongEra {
        /// Era after the parent.
        expected: Era,
        /// Era in the block.
        found: Era,
    },
    /// The attestations are of another epoch or era, or the consensus has none.
    #[error("the attestations are not those of the previous epoch of this era")]
    AttestationsEpoch,
    /// The attestations lack a quorum of valid signatures.
    #[error("invalid attestations: {0}")]
    Attestations(CertificateError),
    /// The timestamp is not later than that of the parent.
    #[error("timestamp too early: {found}, the earliest allowed is {min}")]
    TooEarly {
        /// Earliest allowed timestamp.
        min: TimestampMs,
        /// Timestamp in the block.
        found: TimestampMs,
    },
    /// The batch of shielded proofs is invalid. Finding the transaction would cost more time.
    #[error("a shielded transaction has an invalid proof")]
    ShieldedProof,
    /// The proposer is not a validator.
    #[error("the proposer {proposer} is not a validator")]
    UnknownProposer {
        /// Address of the proposer.
        proposer: Address,
    },
    /// The consensus does not use this kind of seal.
    #[error("the consensus '{kind}' does not use this kind of seal")]
    WrongSeal {
        /// Kind of the consensus.
        kind: ConsensusKind,
    },
    /// The first block of an era lacks the certificate of its parent.
    #[error(
        "the validators, the consensus or the rules have changed, so the block needs the certificate of its parent"
    )]
    ParentNotFinal,
    /// The certificate of the parent has attestations of a later epoch, or the consensus has no epochs.
    #[error("the certificate of the parent has attestations of an epoch that has not begun")]
    EarlyAttestations,
    /// The state root differs from the state after the parent.
    #[error("wrong state root: {found}, expected {expected}")]
    StateRoot {
        /// Root computed by this node.
        expected: StateRoot,
        /// Root in the block.
        found: StateRoot,
    },
    /// The receipts root differs from the receipts of the parent.
    #[error("wrong receipts root: {found}, expected {expected}")]
    ReceiptsRoot {
        /// Root computed by this node.
        expected: MerkleRoot,
        /// Root in the block.
        found: MerkleRoot,
    },
    /// The validators root differs from the validator set.
    #[error("wrong validators root: {found}, expected {expected}")]
    ValidatorsRoot {
        /// Root of the current validator set.
        expected: MerkleRoot,
        /// Root in the block.
        found: MerkleRoot,
    },
    /// The parameters hash differs from the parameters in force.
    #[error("wrong parameters hash: {found}, expected {expected}")]
    Parameters {
        /// Hash of the parameters in force.
        expected: ParametersHash,
        /// Hash in the block.
        found: ParametersHash,
    },
    /// The block is malformed, or its body does not match its header.
    #[error(transparent)]
    Body(#[from] BlockError),
    /// A transaction is invalid at its position.
    #[error("invalid transaction at index {index}: {reason}")]
    Transaction {
        /// Index in the block, from 0.
        index: usize,
        /// Validation error.
        reason: InvalidTransaction,
    },
    /// The certificate of the parent is invalid.
    #[error("invalid certificate of the parent: {0}")]
    Certificate(#[from] CertificateError),
    /// A piece of evidence is invalid.
    #[error("invalid evidence at index {index}: {reason}")]
    Evidence {
        /// Index in the block, from 0.
        index: usize,
        /// Validation error.
        reason: InvalidEvidence,
    },
}

/// Reason why evidence in a block is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidEvidence {
    /// The evidence does not prove an offence.
    #[error(transparent)]
    InvalidProof(#[from] EvidenceError),
    /// The accused is not a validator.
    #[error("the accused {accused} is not a validator")]
    UnknownValidator {
        /// Address of the accused.
        accused: Address,
    },
    /// The offence is too old, or not below the height of the block.
    #[error(
        "evidence for height {height} is out of range: a block at height {block} accepts evidence \
         from height {oldest}"
    )]
    Age {
        /// Height of the offence.
        height: Height,
        /// Height of the block.
        block: Height,
        /// Lowest height accepted in this block.
        oldest: Height,
    },
    /// The offence is already proven.
    #[error("the offence is already proven")]
    Repeated,
    /// Blocks have recorded the maximum number of offences of the accused.
    #[error("blocks record no further offences of this validator; report it in a transaction")]
    TooMany,
}

/// Reason why a block was not accepted.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CheckError<E> {
    /// The block breaks a rule.
    #[error("invalid block: {0}")]
    Invalid(#[from] InvalidBlock),
    /// The parent is not in the fork tree. It must be fetched first, or it does not
    /// descend from the last final block.
    #[error("unknown parent block {parent}")]
    UnknownParent {
        /// Id of the parent.
        parent: BlockId,
    },
    /// The fork tree is full; earlier blocks must become final first.
    #[error(transparent)]
    Full(#[from] ForkTreeFull),
    /// The state cannot be read; the operator must act.
    #[error(transparent)]
    State(#[from] StateError<E>),
}
