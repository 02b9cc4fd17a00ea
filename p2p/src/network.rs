//! The interface between a node and its network.

use std::sync::Arc;

use pyralog_primitives::ByteCount;
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;

use crate::{PeerId, QueueError};

/// Maximum number of peers in an in-process network. Too low: the largest validator set
/// does not fit. Too high: the queues, one for each pair in each direction, take more
/// memory.
pub const PEER_COUNT_MAX: usize = 256;

const _: () = assert!(
    VALIDATOR_COUNT_MAX <= PEER_COUNT_MAX,
    "all validators can meet"
);

/// An event of the network.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A peer connected. Messages can be sent to it.
    Connected(PeerId),
    /// A peer disconnected.
    Disconnected(PeerId),
    /// A peer sent a message.
    Received {
        /// The sender.
        from: PeerId,
        /// The message, at most as long as the channel allows.
        bytes: Arc<[u8]>,
    },
}

/// A channel of a node's network. The [crate] lists the invariants.
pub trait Network: Send + 'static {
    /// Returns the id of the local node.
    fn local_peer(&self) -> PeerId;

    /// Queues a message for one peer. Never blocks. `Ok` means that the message is
    /// queued, not that the peer has read it.
    fn send(&self, to: PeerId, bytes: Arc<[u8]>) -> Result<(), SendError>;

    /// Queues a message for all connected peers. Never blocks. Peers whose queue is full
    /// miss it, and all miss a message that is longer than the channel allows.
    fn broadcast(&self, bytes: Arc<[u8]>) -> BroadcastOutcome;

    /// Reports that a peer broke the protocol in a way that no honest node does. The
    /// network lowers its reputation and bans it after repeated violations, if it can
    /// identify peers permanently.
    fn report(&self, peer: PeerId, reason: &str);

    /// Returns the number of bytes that have arrived from each peer since the last call, also of incomplete messages. A
    /// network whose messages arrive at once returns none.
    fn take_received_bytes(&self) -> Vec<(PeerId, ByteCount)> {
        Vec::new()
    }

    /// Waits for the next event. Returns `None` once the network has shut down.
    ///
    /// Cancel safe: a future that is dropped before it is ready consumes no event, so it
    /// can be used in `select!`.
    fn next(&mut self) -> impl Future<Output = Option<Event>> + Send;
}

/// Result of a broadcast.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct BroadcastOutcome {
    /// Number of peers for which the message was queued.
    pub queued: usize,
    /// Number of connected peers that miss the message.
    pub missed: usize,
}

impl BroadcastOutcome {
    /// Counts the result for one more peer. A peer that is not connected is not counted.
    pub fn add_result(&mut self, put: Result<(), QueueError>) {
        match put {
            Ok(()) => self.queued += 1,
            Err(QueueError::Full | QueueError::TooLong) => self.missed += 1,
            Err(QueueError::NotConnected) => {}
        }
    }
}

/// Reason why a message was not sent. Nothing was queued.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SendError {
    /// The peer is not connected.
    #[error("peer {peer} is not connected; send once it is")]
    NotConnected {
        /// The receiver.
        peer: PeerId,
    },
    /// The peer has not read enough of the previous messages.
    #[error(
        "the queue to peer {peer} is full; retry later, or let the peer request what it misses"
    )]
    Full {
        /// The receiver.
        peer: PeerId,
    },
    /// The message is longer than the channel allows.
    #[error("the message has {bytes} bytes, the maximum is {bytes_max}; split it")]
    TooLong {
        /// Length of the message.
        bytes: ByteCount,
        /// Maximum length on this channel.
        bytes_max: ByteCount,
    },
}

impl SendError {
    /// Creates the error for a message of this length that was not queued for `peer`.
    pub fn new(missed: QueueError, peer: PeerId, bytes_count: usize, bytes_max: usize) -> Self {
        match missed {
            QueueError::NotConnected => Self::NotConnected { peer },
            QueueError::Full => Self::Full { peer },
            QueueError::TooLong => Self::TooLong {
                bytes: byte_count(bytes_count),
                bytes_max: byte_count(bytes_max),
            },
        }
    }
}

/// Converts a length in memory.
pub(crate) fn byte_count(length: usize) -> ByteCount {
    ByteCount::new(u64::try_from(length).expect("a length in memory fits 64 bits"))
}
