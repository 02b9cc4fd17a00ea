//! Error of the library.

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use pyralog_client::ClientError;
use pyralog_genesis::GenesisErrors;
use pyralog_io::exit::Exit;
use pyralog_light::{LightError, ProviderError};
use pyralog_primitives::chain_proof::ChainProofError;
use pyralog_primitives::codec::DecodeError;
use pyralog_primitives::{GenesisHash, Height};
use pyralog_records::RowProofError;
use pyralog_rollup::{BatchError, InvalidState};

use crate::endpoint::{NodeUrlError, UrlSource};
use crate::node::RequestError;
use crate::proving_key::ProvingError;
use crate::sending::SendError;
use crate::verifying::LightClientError;

/// Error of a request, of a verification, or of a transaction. Each message says what to do.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum Error {
    #[error(transparent)]
    Node(#[from] RequestError),
    #[error("invalid node URL in {origin}: {problem}")]
    InvalidNodeUrl {
        origin: UrlSource,
        problem: NodeUrlError,
    },
    #[error(
        "the node at {url} is inconsistent: it reports the genesis hash {named}, but its genesis \
         document has the hash {found}; do not trust it"
    )]
    GenesisMismatch {
        url: String,
        named: GenesisHash,
        found: GenesisHash,
    },
    #[error("the node returned invalid data for {what}: {problem}; do not trust it")]
    InvalidResponse { what: String, problem: DecodeError },
    #[error("{what} not found at height {height}")]
    NotFound { what: String, height: Height },
    #[error(
        "this network has no {0}; `pyralog query statements` lists its statements, and `pyralog gov propose statement` adds one"
    )]
    NoStatement(String),
    #[error(
        "the node at {url} is on the network {found}, and the genesis document is that of {expected}; select \
         another node with --node, or another document"
    )]
    OtherNetwork {
        url: String,
        found: GenesisHash,
        expected: GenesisHash,
    },
    #[error("the node returned a proof of another subject than requested; do not trust it")]
    ProofMismatch,
    #[error("table {table} has no such version of a row with this key; it may have been erased")]
    NoSuchRow { table: String },
    #[error(
        "{} has no signed tree head: expected the value of pyralog.signed_tree_head, with a valid \
         signature",
        .0.display()
    )]
    InvalidTreeHead(PathBuf),
    #[error(transparent)]
    LightClient(#[from] LightClientError),
    #[error(transparent)]
    Proving(#[from] ProvingError),
    #[error(transparent)]
    Send(Box<SendError>),
    #[error(transparent)]
    Sql(#[from] ClientError),
    #[error("the response of {url} is not a valid genesis document:\n{mistakes}")]
    InvalidGenesis {
        url: String,
        mistakes: GenesisErrors,
    },
    #[error("the node returned an invalid proof: {0}; do not trust it")]
    InvalidProof(ChainProofError),
    #[error("the proof of the row is invalid: {0}")]
    InvalidRowProof(#[from] RowProofError),
    #[error(transparent)]
    RollupState(#[from] InvalidState),
    #[error(transparent)]
    RollupBatch(#[from] BatchError),
    #[error("cannot {doing} {}: {source}", path.display())]
    File {
        doing: &'static str,
        path: PathBuf,
        source: io::Error,
    },
    #[error("cannot start the async runtime: {0}")]
    Runtime(#[source] io::Error),
    #[error("cannot read random bytes from the system: {0}")]
    Randomness(getrandom::Error),
}

impl From<SendError> for Error {
    fn from(error: SendError) -> Self {
        Self::Send(Box::new(error))
    }
}

impl Error {
    /// Returns the exit code of a program that ends with this error.
    pub fn exit_code(&self) -> Exit {
        match self {
            Self::Node(error) => error.exit_code(),
            Self::Send(error) => error.exit_code(),
            Self::Sql(error) => error.exit_code(),
            Self::InvalidNodeUrl {
                origin: UrlSource::File(_),
                ..
            }
            | Self::File { .. }
            | Self::Runtime(_)
            | Self::Randomness(_) => Exit::Io,
            Self::InvalidNodeUrl { .. } => Exit::Usage,
            Self::InvalidGenesis { .. } => Exit::Config,
            Self::LightClient(LightClientError::Light(LightError::Provider(
                ProviderError::Unreachable(_),
            ))) => Exit::Unavailable,
            _ => Exit::Runtime,
        }
    }

    pub(crate) fn file(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File {
            doing,
            path: path.to_owned(),
            source,
        }
    }
}

/// Reads a file of limited size.
pub(crate) fn read_file(path: &Path, bytes_max: usize) -> Result<Vec<u8>, Error> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(path).and_then(|file| {
        match file.take(bytes_max as u64 + 1).read_to_end(&mut bytes)? {
            count if count > bytes_max => Err(io::Error::other(format!(
                "it is larger than the limit of {bytes_max} bytes"
            ))),
            _ => Ok(()),
        }
    });
    read.map(|()| bytes).map_err(Error::file("read", path))
}
