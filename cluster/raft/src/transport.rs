//! Interface to the network: TCP, or a simulated network in tests.

use futures::future::BoxFuture;

use crate::message::{Message, Response};
use crate::types::GroupId;
use crate::types::{Member, MemberId};

/// Member with its id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Id.
    pub id: MemberId,
    /// Address and key.
    pub member: Member,
}

/// Class of messages. Each has its own connection, so that a long command or a snapshot does not delay
/// heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Class {
    /// Heartbeats and votes.
    Control,
    /// Log entries.
    Log,
    /// Log entries of a group that does not share its connection.
    IsolatedLog(GroupId),
    Snapshot,
    /// Requests that the layer above forwards.
    Forwarded(ConnectionClass),
}

/// Connection for forwarded requests. Each has its own limits, so that requests that wait on one of them do
/// not block those on another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConnectionClass {
    /// Keep-alive messages.
    KeepAlive,
    /// Short requests.
    Requests,
    /// Requests for locks, which may wait long for their response.
    Locks,
    /// Commands, which may be long.
    Commands,
    /// Tasks of distributed queries, whose responses may be long.
    Queries,
}

/// Error of a message without a response.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum CallError {
    /// The member did not receive the message.
    #[error("cannot reach member {peer}: {cause}")]
    Unreachable { peer: MemberId, cause: String },
    /// The member may have received the message.
    #[error("no response from member {peer}: {cause}")]
    NoResponse { peer: MemberId, cause: String },
}

/// Network between members.
pub(crate) trait Transport: Send + Sync + 'static {
    /// Sends a message and waits for its response. Messages of a class reach a member in the order
    /// in which the futures were first polled, unless they are lost.
    fn call(
        &self,
        peer: Peer,
        class: Class,
        message: Message,
    ) -> BoxFuture<'static, Result<Response, CallError>>;
}
