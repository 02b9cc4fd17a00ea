//! Messages between gateways and the leader.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_raft::ConnectionClass;
use pyralog_session::{Epoch, PeerNotification, Request, Response};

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
        /// Commit index after the request.
        index: u64,
    },
    /// The epoch has ended, or the member does not lead the cluster.
    Ended,
}
