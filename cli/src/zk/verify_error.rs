//! Reasons to reject a zero-knowledge proof: the failed step and a remedy.

use pyralog_primitives::GenesisHash;
use pyralog_zk::groth16::{Groth16Error, KeyError, ProofError};
use pyralog_zk::stark::StarkError;
use pyralog_zk::statement::{AdmissionError, StatementId};
use serde::Serialize;

use crate::zk::catalog::KnownStatement;
use crate::zk::claim::ClaimError;

/// Error of verifying a proof.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum VerifyError {
    #[error(
        "{file} is not a proof file: it does not start with PYRZKP; `pyralog zk prove` writes one"
    )]
    NotAProofFile { file: String },
    #[error(
        "unsupported version {found} of the proof file {file}: this program supports version 1; \
         update it"
    )]
    UnsupportedVersion { file: String, found: u16 },
    #[error(
        "{file} is a proof of {}, but the claim is of {claimed}: pass the claim of this proof",
        statement_name(*found)
    )]
    WrongStatement {
        file: String,
        found: StatementId,
        claimed: KnownStatement,
    },
    #[error("{file} exceeds the limits: {problem}. Do not trust the source of the file")]
    NotAdmitted {
        file: String,
        problem: AdmissionError,
    },
    #[error("invalid claim in {file}: {problem}")]
    Claim { file: String, problem: ClaimError },
    #[error(
        "{file} is a claim about the network {found}, but the genesis document is of {expected}: \
         the proof is not valid there"
    )]
    WrongNetwork {
        file: String,
        found: GenesisHash,
        expected: GenesisHash,
    },
    #[error("verifying key in {file} rejected: {problem}. {}", key_advice(problem))]
    Key { file: String, problem: KeyError },
    #[error("cannot decode the proof in {file}: {problem}. Do not trust the source of the file")]
    Malformed { file: String, problem: ProofError },
    #[error(
        "invalid proof in {file}: {problem}. Either it is a proof of another claim, or do not \
         trust the source of the file"
    )]
    Snark { file: String, problem: Groth16Error },
    #[error(
        "invalid proof in {file}: {problem}. Either it is a proof of another claim, or do not \
         trust the source of the file"
    )]
    Stark { file: String, problem: StarkError },
}

/// Verification step, in the order of the checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    /// The file has the header of a proof file.
    File,
    /// The proof is of the claim's statement.
    Statement,
    /// Size and cost are within the limits of the statement.
    Admission,
    /// The claim is well-formed.
    Claim,
    /// The claim names this network.
    Network,
    /// The key is that of the statement, and this network accepts it.
    Key,
    /// The proof can be decoded.
    Form,
    /// The proof is valid.
    Proof,
}

impl VerifyError {
    pub(crate) const fn step(&self) -> Step {
        match self {
            Self::NotAProofFile { .. } | Self::UnsupportedVersion { .. } => Step::File,
            Self::WrongStatement { .. } => Step::Statement,
            Self::NotAdmitted { .. } => Step::Admission,
            Self::Claim { .. } => Step::Claim,
            Self::WrongNetwork { .. } => Step::Network,
            Self::Key { .. } => Step::Key,
            Self::Malformed { .. }
            | Self::Stark {
                problem:
                    StarkError::TooLong { .. } | StarkError::Malformed(_) | StarkError::Unreadable,
                ..
            } => Step::Form,
            Self::Snark { .. } | Self::Stark { .. } => Step::Proof,
        }
    }
}

fn statement_name(id: StatementId) -> String {
    match KnownStatement::from_id(id) {
        Some(known) => known.to_string(),
        None => format!("statement {id}, which this program does not know"),
    }
}

const fn key_advice(problem: &KeyError) -> &'static str {
    match problem {
        KeyError::Unsafe { .. } => {
            "This network needs a key from a setup ceremony; see `pyralog zk ceremony --help`"
        }
        KeyError::HashMismatch { .. } => {
            "This command accepts only the development key of the statement; check a proof for the key of a ceremony with `pyralog tx verify-proof --dry-run`"
        }
        _ => "Do not trust the source of the key; `pyralog zk setup` creates it",
    }
}
