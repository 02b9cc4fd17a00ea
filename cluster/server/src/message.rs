//! Messages between gateways and the leader, and between the members that run a distributed query.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_raft::ConnectionClass;
use pyralog_session::{Epoch, PeerNotification, QueryTask, Request, Response};

/// Request of another member: a message for the leader, or a query task.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Forwarded {
    /// Message to the leader. The response is a [`Reply`].
    Leader(Message),
    /// Task of a distributed query, with an id that is unique for its sender. The response is its result, or empty.
    RunTask(u64, QueryTask),
    /// Cancels a task. The response is empty.
    CancelTask(u64),
}

impl Forwarded {
    /// Reports whether an encoded request has the first variant.
    pub(crate) fn is_for_leader(encoded: &[u8]) -> bool {
        encoded.starts_with(&[0])
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        borsh::to_vec(self).expect("writing to memory cannot fail")
    }
}

/// Message of a gateway.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Message {
    /// Ends the last epoch of the member, and begins a new one.
    Register,
    /// Ends an epoch, because the member stops.
    Unregister(Epoch),
    /// Extends an epoch, and waits briefly for notifications.
    KeepAlive(Epoch),
    ReadIndex(Epoch),
    Session(Epoch, Request),
}

impl Message {
    pub(crate) fn class(&self) -> ConnectionClass {
        match self {
            Self::Register | Self::Unregister(_) | Self::KeepAlive(_) => ConnectionClass::KeepAlive,
            Self::Session(_, request) if request.is_commit() => ConnectionClass::Commands,
            Self::Session(_, request) if request.takes_locks() => ConnectionClass::Locks,
            Self::ReadIndex(_) | Self::Session(..) => ConnectionClass::Requests,
        }
    }
}

/// Reply of the leader.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) enum Reply {
    Registered(Epoch),
    Notifications(Vec<PeerNotification>),
    ReadIndex(u64),
    Session {
        response: Response,
        /// Applied index of the leader after the request. It includes the writes of all earlier holders of the locks.
        index: u64,
    },
    /// The epoch has ended, or the member does not lead the cluster.
    Ended,
}
