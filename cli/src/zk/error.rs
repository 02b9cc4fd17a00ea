//! Errors of proofs over files, each with a remedy.

use std::io;
use std::path::PathBuf;

use pyralog_prover::{ImportError, KeyFileError};

use crate::zk::catalog::KnownStatement;
use crate::zk::claim::WitnessError;
use crate::zk::document::DocumentError;
use crate::zk::task::ProvingError;
use crate::zk::verify_error::VerifyError;
use crate::zk::worker::Interruption;
use pyralog_terminal::{CommandError, ConsoleError, Exit};

/// Error of a command.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ZkError {
    #[error("{file}: {problem}")]
    Document {
        file: String,
        problem: DocumentError,
    },
    #[error("{statement} needs no key; omit it")]
    NoKeyNeeded { statement: KnownStatement },
    #[error(
        "{statement} needs its proving key: pass --key FILE. `pyralog zk setup {statement}` \
         creates one for development"
    )]
    NeedsProvingKey { statement: KnownStatement },
    #[error(
        "{statement} needs its verifying key: pass --verifying-key FILE. \
         `pyralog zk setup {statement}` creates one for development"
    )]
    NeedsVerifyingKey { statement: KnownStatement },
    #[error(
        "the accepted keys depend on the network: pass --genesis FILE, or --chain-id ID if \
         there is no genesis document yet"
    )]
    NeedsNetwork,
    #[error(
        "{claim} is incomplete, and verifying the proof needs the complete claim: pass \
         --save-claim FILE to write it"
    )]
    NeedsSaveClaim { claim: String },
    #[error("{witness} does not prove {claim}: {problem}")]
    WitnessMismatch {
        claim: String,
        witness: String,
        problem: WitnessError,
    },
    #[error(
        "{} is not the proving key of {statement}: {problem}; `pyralog zk setup` creates it",
        path.display()
    )]
    KeyFile {
        path: PathBuf,
        statement: KnownStatement,
        problem: KeyFileError,
    },
    #[error("cannot import {} as a key of {statement}: {problem}", path.display())]
    Zkey {
        path: PathBuf,
        statement: &'static str,
        problem: ImportError,
    },
    #[error("{file}: no transaction can carry this proof of {bytes} bytes")]
    ProofLength { file: String, bytes: usize },
    #[error("cannot build the circuit of {statement}; please report this bug")]
    Circuit { statement: &'static str },
    #[error("proving failed: {0}")]
    Prove(#[from] ProvingError),
    #[error("{0}; nothing was written")]
    Interrupted(Interruption),
    #[error(transparent)]
    Rejected(#[from] VerifyError),
    #[error(transparent)]
    Console(#[from] ConsoleError),
    #[error("cannot read random bytes from the system: {0}")]
    Randomness(getrandom::Error),
    #[error("cannot start a thread for the proof: {0}")]
    Thread(#[source] io::Error),
}

impl ZkError {
    pub(crate) const fn document(file: String, problem: DocumentError) -> Self {
        Self::Document { file, problem }
    }
}

impl CommandError for ZkError {
    fn exit_code(&self) -> Exit {
        match self {
            Self::Console(problem) => problem.exit_code(),
            Self::NoKeyNeeded { .. }
            | Self::NeedsProvingKey { .. }
            | Self::NeedsVerifyingKey { .. }
            | Self::NeedsNetwork
            | Self::NeedsSaveClaim { .. }
            | Self::Document {
                problem: DocumentError::WrongKind { .. } | DocumentError::WrongStatement { .. },
                ..
            } => Exit::Usage,
            Self::Document { .. }
            | Self::KeyFile { .. }
            | Self::Randomness(_)
            | Self::Thread(_) => Exit::Io,
            Self::WitnessMismatch { .. }
            | Self::Circuit { .. }
            | Self::Zkey { .. }
            | Self::ProofLength { .. }
            | Self::Prove(_)
            | Self::Rejected(_) => Exit::Runtime,
            Self::Interrupted(interruption) => Exit::Interrupted(interruption.signal()),
        }
    }

    fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Console(error) if error.is_broken_pipe())
    }
}
