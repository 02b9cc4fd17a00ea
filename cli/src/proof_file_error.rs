//! Reasons to reject a proof file, and which party not to trust.

use pyralog_light::timestamp::TimestampError;
use pyralog_light::witness::TlogProofError;
use pyralog_primitives::chain_proof::ChainProofError;
use pyralog_primitives::codec::DecodeError;
use pyralog_records::{AnchorError, RowProofError};
use serde::Serialize;

/// Magic bytes of a proof file, followed by two bytes of version.
const MAGIC: &[u8] = b"PYRPRF";

/// Latest supported version.
const VERSION: u16 = 2;

/// Error of verifying a proof file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProofFileError {
    #[error(
        "{file} is not a proof file: it does not start with PYRPRF; `pyralog prove` writes them"
    )]
    NotAProofFile { file: String },
    #[error(
        "unsupported version {found} of the proof file {file}: this program supports versions up to \
         {VERSION}; update it"
    )]
    UnsupportedVersion { file: String, found: u16 },
    #[error("{file} is corrupt or malicious: {problem}")]
    Corrupt { file: String, problem: DecodeError },
    #[error("invalid proof in {file}: {problem} ({}). {}", step.description(), step.trust_advice())]
    Invalid {
        file: String,
        step: Step,
        problem: ChainProofError,
    },
    #[error("invalid proof in {file}: {problem}. {}", Step::Claim.trust_advice())]
    InvalidRow {
        file: String,
        problem: RowProofError,
    },
    #[error("invalid proof in {file}: {problem}. {}", Step::Claim.trust_advice())]
    InvalidSharedRow {
        file: String,
        problem: pyralog_tables::SharedProofError,
    },
    #[error(
        "invalid range proof in {file}: it is forged, or was made with another key. {}",
        Step::Claim.trust_advice()
    )]
    InvalidRange { file: String },
    #[error("no valid timestamp from {origin}: {problem}")]
    InvalidTimestamp {
        /// File or URL.
        origin: String,
        problem: TimestampError,
    },
    #[error("no valid proof of a log from {origin}: {problem}")]
    InvalidTlogProof {
        /// File or other source.
        origin: String,
        problem: TlogProofError,
    },
}

/// Verification step between a claim and the genesis document, in the order of the
/// checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    File,
    Network,
    Claim,
    Block,
    Validators,
    Signatures,
    Timestamp,
    Witnesses,
}

impl Step {
    const fn description(self) -> &'static str {
        match self {
            Self::File => "cannot decode the file",
            Self::Network => "step 1 of 5, from the header to the genesis document",
            Self::Claim => "step 2 of 5, from the claim to a root in the header",
            Self::Block => "step 3 of 5, from the header to the certificate",
            Self::Validators => "step 4 of 5, from the header to the validators of genesis",
            Self::Signatures => "step 5 of 5, from the certificate to their signatures",
            Self::Timestamp => "the proof is valid, but not its timestamp",
            Self::Witnesses => "the proof is valid, but not that witnesses saw its blocks",
        }
    }

    const fn trust_advice(self) -> &'static str {
        match self {
            Self::Network => {
                "To verify a proof of that network, get its genesis document from a source that \
                 you trust"
            }
            Self::Validators => {
                "Unless the validators have changed since genesis, do not trust the source of \
                 the file"
            }
            Self::File
            | Self::Claim
            | Self::Block
            | Self::Signatures
            | Self::Timestamp
            | Self::Witnesses => "Do not trust the source of the file",
        }
    }
}

impl ProofFileError {
    /// Classifies bytes that cannot be decoded.
    pub(crate) fn from_decode_error(file: String, bytes: &[u8], problem: DecodeError) -> Self {
        let Some(rest) = bytes.strip_prefix(MAGIC) else {
            return Self::NotAProofFile { file };
        };
        match rest
            .first_chunk()
            .map(|version| u16::from_le_bytes(*version))
        {
            Some(found) if !(1..=VERSION).contains(&found) => {
                Self::UnsupportedVersion { file, found }
            }
            _ => Self::Corrupt { file, problem },
        }
    }

    /// Converts an error of the proof library.
    pub(crate) fn from_proof_error(file: String, problem: ChainProofError) -> Self {
        let step = match problem {
            ChainProofError::WrongNetwork { .. } => Step::Network,
            ChainProofError::Inclusion(_)
            | ChainProofError::State(_)
            | ChainProofError::NotInTree
            | ChainProofError::EventOfFailure
            | ChainProofError::NotAJournal => Step::Claim,
            ChainProofError::BlockMismatch { .. } => Step::Block,
            ChainProofError::ValidatorSetMismatch { .. }
            | ChainProofError::ValidatorSetProof(_) => Step::Validators,
            ChainProofError::Certificate(_) => Step::Signatures,
        };
        Self::Invalid {
            file,
            step,
            problem,
        }
    }

    /// Converts an error of the proof of a row.
    pub(crate) fn from_row_proof_error(file: String, problem: RowProofError) -> Self {
        match problem {
            RowProofError::Anchor(AnchorError::Proof(problem)) => {
                Self::from_proof_error(file, problem)
            }
            problem => Self::InvalidRow { file, problem },
        }
    }

    /// Returns the step that failed.
    pub(crate) const fn step(&self) -> Step {
        match self {
            Self::NotAProofFile { .. } | Self::UnsupportedVersion { .. } | Self::Corrupt { .. } => {
                Step::File
            }
            Self::Invalid { step, .. } => *step,
            Self::InvalidRow { .. } | Self::InvalidSharedRow { .. } | Self::InvalidRange { .. } => {
                Step::Claim
            }
            Self::InvalidTimestamp { .. } => Step::Timestamp,
            Self::InvalidTlogProof { .. } => Step::Witnesses,
        }
    }
}
