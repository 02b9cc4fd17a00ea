//! Errors of groups.

use std::io;

use openraft::errors::{ClientWriteError, Fatal, ForwardToLeader, RaftError};
use openraft::{AsyncRuntime, RaftTypeConfig};

use crate::transport::Peer;
use crate::types::{COMMAND_BYTES_MAX, GroupId, Types};

/// Error of starting a group.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The group already runs on this member.
    #[error("group {0} already runs on this member")]
    Running(GroupId),
    /// The log or the state machine cannot be read. The operator must act.
    #[error("cannot start group {group}: {cause}; check the disk")]
    Unreadable {
        /// The group.
        group: GroupId,
        /// Cause.
        cause: io::Error,
    },
}

/// Error of a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// The command is too long. It was not proposed.
    #[error("the command has {bytes} bytes; at most {COMMAND_BYTES_MAX} are allowed")]
    TooLong {
        /// Length of the command.
        bytes: usize,
    },
    /// Another member may lead the group. The command was not proposed; send it to the leader, or
    /// try again later if there is none.
    #[error("this member does not lead the group{}", describe_leader(.leader.as_ref()))]
    NotLeader {
        /// The leader, if known.
        leader: Option<Peer>,
    },
    /// The leader has changed. The command may have been applied, or may be applied later. It can be
    /// sent again only if the state machine recognizes repeated commands.
    #[error("the leader has changed; the command may or may not be applied")]
    Unknown,
    /// The group has stopped on this member. Like [`Self::Unknown`].
    #[error("the group has stopped: {0}; the command may or may not be applied")]
    Stopped(String),
}

/// Error of a linearizable read. Nothing was read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// This member cannot reach a leader that reaches a quorum. Try again later.
    #[error("the leader of the group cannot be reached")]
    NoLeader,
    /// The group has stopped on this member.
    #[error("the group has stopped: {0}")]
    Stopped(String),
}

/// Error of a change of the members or the leader.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MembershipError {
    /// Another member may lead the group. Change the members there.
    #[error("this member does not lead the group{}", describe_leader(.leader.as_ref()))]
    NotLeader {
        /// The leader, if known.
        leader: Option<Peer>,
    },
    /// The change is not possible, or not now.
    #[error("cannot change the members of the group: {0}")]
    Rejected(String),
    /// The leader has changed. Read the status to find out whether the change was made.
    #[error("the leader has changed; the change may or may not be made")]
    Unknown,
    /// The group has stopped on this member.
    #[error("the group has stopped: {0}")]
    Stopped(String),
}

fn describe_leader(leader: Option<&Peer>) -> String {
    leader.map_or_else(
        || "; no leader is known".to_owned(),
        |leader| format!("; member {} does", leader.id),
    )
}

/// Returns the leader that openraft names.
pub(crate) fn leader<Rt: AsyncRuntime>(forward: ForwardToLeader<Types<Rt>>) -> Option<Peer> {
    let (id, member) = forward.leader_id.zip(forward.leader_node)?;
    Some(Peer { id, member })
}

pub(crate) fn stopped<C: RaftTypeConfig>(fatal: &Fatal<C>) -> String {
    fatal.to_string()
}

type WriteError<Rt> = RaftError<Types<Rt>, ClientWriteError<Types<Rt>>>;

impl ProposeError {
    pub(crate) fn new<Rt: AsyncRuntime>(error: ClientWriteError<Types<Rt>>) -> Self {
        match error {
            ClientWriteError::ForwardToLeader(forward) => Self::NotLeader {
                leader: leader(forward),
            },
            _ => Self::Unknown,
        }
    }
}

impl MembershipError {
    pub(crate) fn new<Rt: AsyncRuntime>(error: WriteError<Rt>) -> Self {
        match error {
            RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => Self::NotLeader {
                leader: leader(forward),
            },
            RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => Self::Unknown,
            RaftError::APIError(error) => Self::Rejected(error.to_string()),
            RaftError::Fatal(fatal) => Self::Stopped(stopped(&fatal)),
        }
    }
}
