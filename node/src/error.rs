//! Errors that prevent a node from starting, or stop it.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use pyralog_core::chain::{ChainStartError, ConsensusDataError, Halt, RemoteSignerError};
use pyralog_io::exit::Exit;
use pyralog_kv::OpenError as StoreError;
use pyralog_primitives::Address;
use pyralog_server::{MemberError, ServerError};
use pyralog_signer::FileError;
use pyralog_signer::disk::OpenError as OpenFileError;
use pyralog_store::replica::OpenError;
use pyralog_store::replica::snapshot::RestoreError;
use pyralog_swarm::StartError;
use pyralog_terminal::{CommandError, ConsoleError};

use crate::abci::AbciError;
use crate::checkpoint::CheckpointError;
use crate::data::DataError;
use crate::roles::RoleError;

/// Error that prevents a node from starting, or stops it. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// No data directory is configured.
    #[error("no data directory: neither HOME nor XDG_DATA_HOME is set; use --home DIR")]
    NoHome,
    /// Flags or settings do not fit together.
    #[error("{0}")]
    Usage(String),
    /// The node cannot start from a checkpoint.
    #[error(transparent)]
    Checkpoint(#[from] CheckpointError),
    /// A setting is invalid.
    #[error("{key}: {problem}")]
    Setting {
        /// Key of the setting.
        key: &'static str,
        /// Cause and remedy.
        problem: String,
    },
    /// The data directory has other files.
    #[error("{} is not empty, and has no config.toml; name a new directory, or that of a node", .0.display())]
    ForeignDirectory(PathBuf),
    /// The data directory has the layout of an earlier version.
    #[error("the folder database in {} has the layout of an earlier version; move its content one level up, and delete it", .0.display())]
    OldLayout(PathBuf),
    /// A member cannot start or continue.
    #[error(transparent)]
    Role(#[from] RoleError),
    /// A `data` command has failed.
    #[error(transparent)]
    Data(#[from] DataError),
    /// A request to another node has failed.
    #[error(transparent)]
    Client(#[from] pyralog_sdk::Error),
    /// The result of a command cannot be printed.
    #[error(transparent)]
    Console(#[from] ConsoleError),
    /// ABCI is not configured correctly.
    #[error(transparent)]
    Abci(#[from] AbciError),
    /// Neither `--dev` nor `--genesis` was given.
    #[error(
        "no network selected; use --dev for a development network, --genesis FILE to join one, or --role pyramid \
         for a database without a network"
    )]
    NoNetwork,
    /// A file could not be read or written.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io {
        /// Failed operation.
        doing: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        source: std::io::Error,
    },
    /// An input file cannot be used.
    #[error(transparent)]
    File(#[from] FileError),
    /// The genesis document cannot be downloaded.
    #[error("cannot use the genesis document at {url}: {cause}")]
    GenesisUrl {
        /// The URL.
        url: String,
        /// The cause.
        cause: String,
    },
    /// The genesis document is invalid.
    #[error("{} is not a valid genesis document:\n{mistakes}", path.display())]
    Genesis {
        /// Path of the file.
        path: PathBuf,
        /// Errors in the document.
        mistakes: pyralog_genesis::GenesisErrors,
    },
    /// The configuration is invalid.
    #[error("invalid configuration:\n{0}")]
    Config(#[from] pyralog_config::ConfigErrors),
    /// The log filter is invalid.
    #[error("log.filter: {0}")]
    Log(pyralog_telemetry::logs::LogError),
    /// Peer-to-peer networking is disabled, but the network has other validators.
    #[error(
        "p2p.enabled is false, but this node is not the only validator of the network ({count} in \
         all), so it could never receive a block; remove the setting"
    )]
    P2pRequired {
        /// Number of validators.
        count: usize,
    },
    /// A setting contains an invalid peer.
    #[error(
        "{setting}: {text:?} is not a valid peer; write KEY@HOST:PORT, or KEY or HOST:PORT if the \
         setting requires that"
    )]
    Peer {
        /// Key of the setting.
        setting: &'static str,
        /// Invalid text.
        text: String,
    },
    /// The node key cannot be read.
    #[error(
        "{} is not a key of 64 hex digits; restore the file, or delete it to create a new key", path.display()
    )]
    NodeKey {
        /// Path of the file.
        path: PathBuf,
    },
    /// The owner of the journal is no address.
    #[error(
        "database.journal_owner must be keeper, or an address that begins with pyr1, not '{text}'"
    )]
    JournalOwner {
        /// Value of the setting.
        text: String,
    },
    /// The URL of the trace collector is invalid.
    #[error(transparent)]
    Traces(#[from] pyralog_telemetry::traces::InvalidEndpoint),
    /// The system returned no random numbers.
    #[error("the system returned no random numbers for a key: {0}")]
    Randomness(getrandom::Error),
    /// Peer-to-peer networking could not start.
    #[error("p2p: {0}")]
    Swarm(#[from] StartError),
    /// The write-ahead logs or the signing guard cannot be opened.
    #[error("cannot open the consensus data: {0}")]
    ConsensusData(#[from] ConsensusDataError),
    /// The command line does not suit the consensus.
    #[error("the consensus '{kind}' {problem}")]
    WrongConsensus {
        /// Kind of the consensus.
        kind: pyralog_genesis::ConsensusKind,
        /// The conflict and its remedy.
        problem: &'static str,
    },
    /// The password of the validator key is missing.
    #[error("the key is encrypted; use --password-file FILE")]
    NoPassword,
    /// The remote signer cannot be used.
    #[error(transparent)]
    Signer(#[from] RemoteSignerError),
    /// The key is not that of a validator.
    #[error(
        "the key belongs to {given}, which is not a validator of this network; its validators \
         are:\n{validators}"
    )]
    NotAValidator {
        /// Address of the key.
        given: Address,
        /// Validators of the network, one per line.
        validators: String,
    },
    /// The chain could not be opened.
    #[error(transparent)]
    Open(OpenError),
    /// Another process uses the data of the chain.
    #[error("{0}; stop it, or start another instance with --instance 1")]
    InUse(StoreError),
    /// Another node uses the data directory.
    #[error("{} is in use by process {process}; stop it, or start this node with --instance 1 or another --data-dir", dir.display())]
    DirectoryInUse {
        /// Data directory.
        dir: PathBuf,
        /// Id of the other process.
        process: String,
    },
    /// The SQL database cannot start or continue.
    #[error(transparent)]
    Database(#[from] ServerError),
    /// The limits of the mempool are inconsistent.
    #[error("mempool: {0}")]
    Mempool(#[from] pyralog_chain::mempool::LimitsError),
    /// The node cannot listen on an address.
    #[error(
        "cannot listen on {address} for {what}: {source}; if another program uses it, try \
         --instance 1, --with-unused-ports or --set {setting}=ADDRESS"
    )]
    Listen {
        /// Address.
        address: SocketAddr,
        /// Purpose of the listener.
        what: &'static str,
        /// Setting that contains the address.
        setting: &'static str,
        /// Cause.
        source: std::io::Error,
    },
    /// A subcommand cannot listen on an address.
    #[error("cannot listen on {address}: {source}; choose another port with {flag}")]
    ListenFlag {
        /// Address.
        address: SocketAddr,
        /// Flag that contains the address.
        flag: &'static str,
        /// Cause.
        source: std::io::Error,
    },
    /// The system's limit of open files is too low.
    #[error(
        "this process may open {limit} files, but a node needs {least}; raise the limit before \
         you start it: `ulimit -n 65536` in a shell, LimitNOFILE=65536 under systemd"
    )]
    FileLimitTooLow {
        /// Limit of the system.
        limit: u64,
        /// Minimum that a node needs.
        least: u64,
    },
    /// A fatal error stopped the node.
    #[error(transparent)]
    Halt(#[from] Halt),
    /// The node exceeded its shutdown timeout.
    #[error("the node did not stop within {seconds} s; all acknowledged data is durable")]
    ShutdownTimeout {
        /// Timeout.
        seconds: u64,
    },
}

impl From<OpenError> for NodeError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Store(error @ StoreError::InUse { .. }) => Self::InUse(error),
            error => Self::Open(error),
        }
    }
}

impl From<pyralog_sdk::RequestError> for NodeError {
    fn from(error: pyralog_sdk::RequestError) -> Self {
        Self::Client(error.into())
    }
}

impl From<ChainStartError> for NodeError {
    fn from(error: ChainStartError) -> Self {
        match error {
            ChainStartError::Open(error) => error.into(),
            ChainStartError::Halt(halt) => Self::Halt(halt),
            ChainStartError::Driver(halt) => Self::Halt(halt.into()),
        }
    }
}

impl NodeError {
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::Io {
            doing,
            path: path.to_owned(),
            source,
        }
    }

    pub(crate) fn setting<E: ToString>(key: &'static str) -> impl Fn(E) -> Self {
        move |problem| Self::Setting {
            key,
            problem: problem.to_string(),
        }
    }
}

impl CommandError for NodeError {
    fn is_broken_pipe(&self) -> bool {
        matches!(self, Self::Console(error) if error.is_broken_pipe())
    }

    fn exit_code(&self) -> Exit {
        match self {
            Self::Usage(_)
            | Self::NoHome
            | Self::NoNetwork
            | Self::NoPassword
            | Self::WrongConsensus { .. } => Exit::Usage,
            Self::InUse(_)
            | Self::DirectoryInUse { .. }
            | Self::ConsensusData(ConsensusDataError::File(OpenFileError::InUse { .. })) => {
                Exit::InUse
            }
            Self::Database(error) => server_exit_code(error),
            Self::Data(error) => error.exit_code(),
            Self::Client(error) => error.exit_code(),
            Self::Console(error) => error.exit_code(),
            Self::File(error) if error.is_io() => Exit::Io,
            Self::Io { .. }
            | Self::Checkpoint(CheckpointError::Restore(RestoreError::Disk(_)))
            | Self::NodeKey { .. }
            | Self::Swarm(StartError::File(_))
            | Self::ConsensusData(_) => Exit::Io,
            Self::Genesis { .. }
            | Self::Setting { .. }
            | Self::ForeignDirectory(_)
            | Self::OldLayout(_)
            | Self::Config(_)
            | Self::Abci(_)
            | Self::Log(_)
            | Self::P2pRequired { .. }
            | Self::GenesisUrl { .. }
            | Self::Checkpoint(_)
            | Self::Peer { .. }
            | Self::JournalOwner { .. }
            | Self::Traces(_)
            | Self::NotAValidator { .. }
            | Self::FileLimitTooLow { .. }
            | Self::Mempool(_) => Exit::Config,
            Self::File(_)
            | Self::Signer(_)
            | Self::Listen { .. }
            | Self::ListenFlag { .. }
            | Self::Randomness(_)
            | Self::Swarm(_)
            | Self::ShutdownTimeout { .. } => Exit::Runtime,
            Self::Open(error) => open_error_exit_code(error),
            Self::Halt(halt) => halt.exit_code(),
            Self::Role(error) => error.exit_code(),
        }
    }
}

fn server_exit_code(error: &ServerError) -> Exit {
    match error {
        ServerError::Open(error) if error.is_in_use() => Exit::InUse,
        ServerError::Member(MemberError::Rows(error)) if error.is_in_use() => Exit::InUse,
        ServerError::Access(error) if error.is_usage() => Exit::Config,
        ServerError::Member(MemberError::Dir(pyralog_members::MemberDirError::Lost { .. })) => {
            Exit::Io
        }
        ServerError::Member(MemberError::Dir(_))
        | ServerError::Open(pyralog_session::OpenError::Replicated) => Exit::Config,
        ServerError::Member(MemberError::Listen { .. }) | ServerError::Listener(_) => Exit::Runtime,
        _ => Exit::Io,
    }
}

fn open_error_exit_code(error: &OpenError) -> Exit {
    match error {
        OpenError::LowMemory { .. }
        | OpenError::Store(
            StoreError::WrongId { .. }
            | StoreError::NewerFormat { .. }
            | StoreError::OlderFormat { .. }
            | StoreError::WrongKind { .. }
            | StoreError::NotAStore { .. },
        ) => Exit::Config,
        _ => Exit::Io,
    }
}
