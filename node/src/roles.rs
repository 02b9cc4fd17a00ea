//! Roles of a cluster as processes of their own: `pyralog-node pyramid` and `pyralog-node obelisk`.
//!
//! Neither takes part in a network. Each has one directory, and joins its cluster at its first start.

mod args;
mod obelisk;
mod pyramid;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use pyralog_core::exit::Exit;
use pyralog_server::{
    AccessError, ClusterMember, InvalidToken, JoinError, JoinRole, JoinToken, MemberDirError,
    MemberError,
};
use pyralog_telemetry::logs::Format;
use tokio::net::TcpListener;
use tokio::runtime::Builder;
use zeroize::Zeroizing;

pub(crate) use self::args::{ObeliskArgs, PyramidArgs};
pub(crate) use self::obelisk::run_obelisk;
pub(crate) use self::pyramid::run_pyramid;
use crate::args::Args;
use crate::error::NodeError;
use crate::file_limits::raise_limit;
use crate::home::read_text;
use crate::run::init_log;
use crate::shutdown::Signals;

/// Maximum size of a file with a token or a password.
const SECRET_BYTES_MAX: usize = 4096;

/// Error that prevents a Pyramid or Obelisk member from starting, or stops it. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum RoleError {
    /// The options are incomplete, or do not fit together.
    #[error("{0}")]
    Usage(&'static str),
    /// The directory is new, and the cluster is unknown.
    #[error(
        "{} belongs to no cluster yet; add --join ADDRESS and --token-file FILE, with a token from \
         pyralog cluster token DIR {role}",
        dir.display()
    )]
    NotJoined {
        /// Directory of the member.
        dir: PathBuf,
        /// Role of the member.
        role: JoinRole,
    },
    /// The directory belongs to the other role.
    #[error("{} is the directory of another role; start it with pyralog-node {role}", dir.display())]
    OtherRole {
        /// Directory of the member.
        dir: PathBuf,
        /// Its role.
        role: JoinRole,
    },
    /// The member has joined with other addresses.
    #[error(
        "member {} has joined with --member {},{}; to change this, remove it with pyralog cluster remove, and join \
         with an empty directory",
        .0.number, .0.client_address, .0.peer_address
    )]
    OtherAddresses(Box<ClusterMember>),
    /// The configuration file is invalid.
    #[error("{}: {source}", path.display())]
    Config {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        source: Box<toml::de::Error>,
    },
    /// The token file is invalid.
    #[error("{}: {source}", path.display())]
    Token {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        source: InvalidToken,
    },
    /// An address cannot be used.
    #[error("cannot listen on {address}: {source}; choose another address")]
    Listen {
        /// Address.
        address: SocketAddr,
        /// Cause.
        source: std::io::Error,
    },
    /// The cluster has not admitted the member.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// The options for clients are invalid.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The directory of a Pyramid member is invalid.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
    /// A Pyramid member has failed.
    #[error(transparent)]
    Pyramid(#[from] MemberError),
    /// The directory of an Obelisk member cannot be opened.
    #[error("{}", describe_open_error(.0))]
    Obelisk(#[from] pyralog_obelisk::OpenError),
    /// An Obelisk member cannot issue ids.
    #[error(
        "cannot issue ids: {0}; if the clock is right and the member was idle for long, add --accept-clock"
    )]
    Issue(pyralog_obelisk::IssueError),
}

/// Replaces the advice that is meant for the directory of a database.
fn describe_open_error(error: &pyralog_obelisk::OpenError) -> String {
    match error {
        pyralog_obelisk::OpenError::Copied { dir, worker } => format!(
            "{} is a copy, so it could repeat ids; use the original, or remove member {} and join with an empty directory",
            dir.display(),
            worker.get()
        ),
        error => error.to_string(),
    }
}

impl RoleError {
    pub(crate) fn exit_code(&self) -> Exit {
        match self {
            Self::Usage(_)
            | Self::NotJoined { .. }
            | Self::OtherRole { .. }
            | Self::OtherAddresses(_) => Exit::Usage,
            Self::Access(error) if error.is_usage() => Exit::Usage,
            Self::Config { .. }
            | Self::Token { .. }
            | Self::Dir(_)
            | Self::Pyramid(MemberError::Dir(_)) => Exit::Config,
            Self::Obelisk(pyralog_obelisk::OpenError::InUse { .. }) => Exit::InUse,
            Self::Pyramid(MemberError::Rows(error)) if error.is_in_use() => Exit::InUse,
            Self::Listen { .. }
            | Self::Issue(_)
            | Self::Join(_)
            | Self::Pyramid(MemberError::Listen { .. }) => Exit::Runtime,
            Self::Access(_) | Self::Pyramid(_) | Self::Obelisk(_) => Exit::Io,
        }
    }
}

/// Starts the log and a runtime, and runs a role on it.
fn run_role(
    args: &Args,
    role: impl Future<Output = Result<(), NodeError>>,
) -> Result<(), NodeError> {
    let has_node_flags =
        args.home.is_some() || !args.set.is_empty() || args.instance > 0 || args.with_unused_ports;
    if has_node_flags || args.validator_key.is_some() {
        let message = "--home, --set, --instance, --with-unused-ports and --validator-key are only for nodes of a network";
        return Err(RoleError::Usage(message).into());
    }
    let _log = init_log(args, Format::Pretty, "info")?;
    // With the usual soft limit of 1,024, clients could leave no descriptor for the next file of the Raft log.
    raise_limit();
    let runtime = Builder::new_multi_thread().enable_all().build();
    let runtime = runtime.map_err(NodeError::io("start", "the runtime".as_ref()))?;
    let ended = runtime.block_on(role);
    // A hung session must not block process exit.
    runtime.shutdown_background();
    ended
}

/// Returns a future that completes when a signal asks the process to stop.
fn stop_signal() -> Result<impl Future<Output = ()>, NodeError> {
    let mut signals = Signals::new().map_err(NodeError::io("listen for", "signals".as_ref()))?;
    Ok(async move {
        signals.next_stop_signal().await;
    })
}

async fn bind(address: SocketAddr) -> Result<TcpListener, RoleError> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(|source| RoleError::Listen { address, source })
}

fn read_token(path: &Path) -> Result<JoinToken, NodeError> {
    let token = Zeroizing::new(read_text(path, SECRET_BYTES_MAX)?).parse();
    let path = path.to_owned();
    Ok(token.map_err(|source| RoleError::Token { path, source })?)
}
