//! Claims: converts JSON documents to the inputs of provers and verifiers.
//!
//! A claim may omit fields that follow from the witness, such as a commitment. The prover
//! computes them. Fields that are present must match the witness. Verification needs a
//! complete claim.

use pyralog_primitives::GenesisHash;
use pyralog_zk::eddsa::{AttestationError, AttestationKeyError};
use pyralog_zk::groth16::PublicInput;
use pyralog_zk::quorum::{QuorumError, SetError};
use pyralog_zk::sealed_bid::BidError;
use pyralog_zk::stark::append::{self, AppendError, LogHeadError};
use pyralog_zk::stark::linkage::{self, ChainPointError, LinkError};
use pyralog_zk::stark::{InclusionError, PathError, StarkClaim};
use pyralog_zk::transfer::TransferError;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::zk::catalog::KnownStatement;
use crate::zk::document::{self, DocumentFile, DocumentKind};
use crate::zk::error::ZkError;
use crate::zk::snark_claims::{QuorumClaim, SealedBidClaim, TransferClaim};
use crate::zk::stark_claims::{AppendClaim, InclusionClaim, LinkageClaim};
use crate::zk::task::Task;

/// Document of public inputs, which a witness can complete.
pub(crate) trait ClaimDocument: Serialize + DeserializeOwned {
    /// Document of private inputs.
    type Witness: DeserializeOwned;

    /// Checks the claim against a witness by running the relation as a program. Fills in
    /// omitted fields. Returns the proving task.
    fn complete(&mut self, witness: Self::Witness) -> Result<Task, WitnessError>;

    /// Returns the input of the verifier.
    fn verifier_input(&self) -> Result<VerifierInput, ClaimError>;

    /// Returns the network in the claim, if the statement has one.
    fn network(&self) -> Option<GenesisHash> {
        None
    }
}

/// Input of the verifier, besides the proof.
#[derive(Debug, PartialEq)]
pub(crate) enum VerifierInput {
    Inputs(Vec<PublicInput>),
    Stark(Box<StarkClaim>),
}

/// Error in a claim document.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ClaimError {
    #[error("field '{field}' is missing; `pyralog zk prove --save-claim` writes a complete claim")]
    Missing { field: &'static str },
    #[error("key of member {index}: {problem}")]
    Key {
        index: usize,
        problem: AttestationKeyError,
    },
    #[error(transparent)]
    Set(#[from] SetError),
    #[error(transparent)]
    Inclusion(#[from] InclusionError),
    #[error("'{field}': {problem}")]
    LogHead {
        field: &'static str,
        problem: LogHeadError,
    },
    #[error(transparent)]
    Append(#[from] append::ClaimError),
    #[error("'{field}': {problem}")]
    Point {
        field: &'static str,
        problem: ChainPointError,
    },
    #[error(transparent)]
    Linkage(#[from] linkage::ClaimError),
}

/// Error of checking a claim against a witness.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum WitnessError {
    #[error("invalid claim: {0}")]
    Claim(#[from] ClaimError),
    #[error(transparent)]
    Transfer(#[from] TransferError),
    #[error("spent note {index} of the witness: its index is outside of the tree")]
    NoteIndex { index: usize },
    #[error(transparent)]
    Bid(#[from] BidError),
    #[error("attestation of member {index}: {problem}")]
    Attestation {
        index: usize,
        problem: AttestationError,
    },
    #[error(transparent)]
    Quorum(#[from] QuorumError),
    #[error(transparent)]
    Path(#[from] PathError),
    #[error(transparent)]
    Append(#[from] AppendError),
    #[error(transparent)]
    Link(#[from] LinkError),
    #[error("field '{field}' of the claim does not match the witness")]
    FieldMismatch { field: &'static str },
}

/// Copies a value that follows from the witness to a claim that omits it, or compares the
/// two.
pub(super) fn fill_or_compare<T: Copy + PartialEq>(
    stated: &mut Option<T>,
    follows: T,
    field: &'static str,
) -> Result<(), WitnessError> {
    if *stated.get_or_insert(follows) == follows {
        Ok(())
    } else {
        Err(WitnessError::FieldMismatch { field })
    }
}

/// Returns a field that verification requires.
pub(super) fn require_field<T: Copy>(
    stated: Option<T>,
    field: &'static str,
) -> Result<T, ClaimError> {
    stated.ok_or(ClaimError::Missing { field })
}

/// Claim that matches its witness.
pub(crate) struct CompletedClaim {
    pub(crate) task: Task,
    /// The completed document.
    pub(crate) text: String,
    /// Set if omitted fields were filled in.
    pub(crate) was_filled: bool,
}

/// Parsed claim, for verification.
pub(crate) struct ParsedClaim {
    pub(crate) verifier_input: Result<VerifierInput, ClaimError>,
    pub(crate) network: Option<GenesisHash>,
}

/// Completes a claim with a witness.
pub(crate) fn complete(
    claim: &DocumentFile,
    witness: &DocumentFile,
) -> Result<CompletedClaim, ZkError> {
    match claim.statement {
        KnownStatement::ShieldedTransfer => complete_as::<TransferClaim>(claim, witness),
        KnownStatement::SealedBid => complete_as::<SealedBidClaim>(claim, witness),
        KnownStatement::QuorumOfFour => complete_as::<QuorumClaim>(claim, witness),
        KnownStatement::MerkleInclusion => complete_as::<InclusionClaim>(claim, witness),
        KnownStatement::AppendBatch => complete_as::<AppendClaim>(claim, witness),
        KnownStatement::HeaderLinkage => complete_as::<LinkageClaim>(claim, witness),
    }
}

fn complete_as<C: ClaimDocument>(
    claim: &DocumentFile,
    witness: &DocumentFile,
) -> Result<CompletedClaim, ZkError> {
    let mut document: C = claim.content()?;
    let is_complete = !matches!(document.verifier_input(), Err(ClaimError::Missing { .. }));
    let task = document.complete(witness.content()?);
    let task = task.map_err(|problem| ZkError::WitnessMismatch {
        claim: claim.name.clone(),
        witness: witness.name.clone(),
        problem,
    })?;
    Ok(CompletedClaim {
        task,
        text: document::to_json(DocumentKind::Claim, claim.statement, &document),
        was_filled: !is_complete,
    })
}

/// Parses a claim for verification.
pub(crate) fn read(claim: &DocumentFile) -> Result<ParsedClaim, ZkError> {
    match claim.statement {
        KnownStatement::ShieldedTransfer => read_as::<TransferClaim>(claim),
        KnownStatement::SealedBid => read_as::<SealedBidClaim>(claim),
        KnownStatement::QuorumOfFour => read_as::<QuorumClaim>(claim),
        KnownStatement::MerkleInclusion => read_as::<InclusionClaim>(claim),
        KnownStatement::AppendBatch => read_as::<AppendClaim>(claim),
        KnownStatement::HeaderLinkage => read_as::<LinkageClaim>(claim),
    }
}

fn read_as<C: ClaimDocument>(claim: &DocumentFile) -> Result<ParsedClaim, ZkError> {
    let document: C = claim.content()?;
    Ok(ParsedClaim {
        verifier_input: document.verifier_input(),
        network: document.network(),
    })
}
