//! Roles of a node: [`network`], [`pyramid`] and [`obelisk`]. One process runs any of them together.

pub(crate) mod network;
pub(crate) mod obelisk;
pub(crate) mod pyramid;

use std::path::PathBuf;

use pyralog_io::exit::Exit;
use pyralog_members::{
    ClusterMember, InvalidToken, JoinError, JoinRole, JoinToken, MemberDirError,
};
use pyralog_signer::read_first_line;

use crate::args::Args;
use crate::error::NodeError;

/// Error that prevents a Pyramid or Obelisk member from starting. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum RoleError {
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
    /// A database of its own cannot join a cluster.
    #[error(
        "{} has a database of its own, which joining would replace; join with a new --data-dir, and import a dump",
        .0.display()
    )]
    HasDatabase(PathBuf),
    /// The member has joined with other addresses.
    #[error(
        "member {} has joined with --member {},{}; to change this, remove it with pyralog cluster remove, and join \
         with an empty directory",
        .0.number, .0.client_address, .0.peer_address
    )]
    OtherAddresses(Box<ClusterMember>),
    /// The token file is invalid.
    #[error("{}: {source}", path.display())]
    Token {
        /// Path of the file.
        path: PathBuf,
        /// Cause.
        source: InvalidToken,
    },
    /// The cluster has not admitted the member.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// The directory of a Pyramid member is invalid.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
    /// The directory of an Obelisk member cannot be opened.
    #[error("{}", describe_open_error(.0))]
    Obelisk(#[from] pyralog_obelisk::OpenError),
    /// An Obelisk member cannot issue ids.
    #[error(
        "cannot issue ids: {0}; if the clock is right and the member was idle for long, run pyralog-node data accept-clock DIR"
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
            Self::NotJoined { .. } | Self::HasDatabase(_) | Self::OtherAddresses(_) => Exit::Usage,
            Self::Token { .. } | Self::Dir(_) => Exit::Config,
            Self::Obelisk(pyralog_obelisk::OpenError::InUse { .. }) => Exit::InUse,
            Self::Issue(_) | Self::Join(_) => Exit::Runtime,
            Self::Obelisk(_) => Exit::Io,
        }
    }
}

/// Returns the address and the token with which to join a cluster, if the command line has them.
fn read_invitation(args: &Args) -> Result<Option<(&str, JoinToken)>, NodeError> {
    let (Some(address), Some(path)) = (&args.join, &args.token_file) else {
        return Ok(None);
    };
    let token = read_first_line(path)?
        .parse()
        .map_err(|source| RoleError::Token {
            path: path.clone(),
            source,
        })?;
    Ok(Some((address, token)))
}
