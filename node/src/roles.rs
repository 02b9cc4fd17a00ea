//! Roles of a node: [`network`] and [`pyramid`]. The role `obelisk` is a part of the database, or of the
//! [member](crate::cluster). One process runs any of them together.

pub(crate) mod network;

pub(crate) mod pyramid;

use std::path::PathBuf;

use pyralog_io::exit::Exit;
use pyralog_members::{ClusterMember, InvalidToken, JoinError, JoinRole, MemberDirError};

/// Error that prevents a member from starting. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum RoleError {
    /// The directory is new, and the cluster is unknown.
    #[error(
        "{} belongs to no cluster yet; add --join TOKEN, with a token from pyralog cluster token{}",
        dir.display(), if *.role == JoinRole::Obelisk { " --obelisk" } else { "" }
    )]
    NotJoined {
        /// Directory of the member.
        dir: PathBuf,
        /// Role of the member.
        role: JoinRole,
    },
    /// A database of its own cannot join a cluster.
    #[error(
        "{} has data of its own, which joining would replace; join with a new --data-dir, or start it as a single node without --join",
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
    /// The token is invalid.
    #[error("--join: {0}")]
    Token(#[from] InvalidToken),
    /// The command line names another network than the token.
    #[error(
        "the cluster of the token runs the network {0}, with another genesis; remove --genesis or --dev"
    )]
    OtherNetwork(String),
    /// The home directory has another key with the name of the validator's.
    #[error("{} differs from the validator key of the cluster; rename it, or select the right one with --validator-key", .0.display())]
    OtherKey(PathBuf),
    /// The cluster has not admitted the member.
    #[error(transparent)]
    Join(#[from] JoinError),
    /// The directory of a member is invalid.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
}

impl RoleError {
    pub(crate) fn exit_code(&self) -> Exit {
        match self {
            Self::NotJoined { .. } | Self::HasDatabase(_) | Self::OtherAddresses(_) => Exit::Usage,
            Self::Token(_) | Self::OtherNetwork(_) | Self::OtherKey(_) | Self::Dir(_) => {
                Exit::Config
            }
            Self::Join(_) => Exit::Runtime,
        }
    }
}
