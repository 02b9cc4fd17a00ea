//! The channels of a connection.
//!
//! Each kind of traffic has its own channel: a separate stream on every connection, with
//! its own queues at both ends. A flood on one channel fills only that queue and delays
//! no other. When a link is busy, channels are written in the order below.

use std::fmt;

use pyralog_primitives::block::BLOCK_BYTES_MAX;
use pyralog_primitives::transaction::TRANSACTION_BYTES_MAX;
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;

/// A channel. Variants are in order of priority, highest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Channel {
    /// Proposals and votes.
    Consensus,
    /// Blocks that are being decided, and their transactions.
    Blocks,
    /// Pending transactions.
    Transactions,
    /// Requests for final blocks, and their responses.
    Queries,
    /// Requests of light clients and of nodes that start from a snapshot, and their responses.
    Light,
}

/// Limits of the queue for one peer on one channel.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueLimits {
    /// Maximum length of a message in bytes.
    pub message_bytes_max: usize,
    /// Maximum number of queued messages.
    pub message_count_max: usize,
    /// Maximum number of queued bytes.
    pub bytes_max: usize,
}

impl Channel {
    /// All channels, in order of priority.
    pub const ALL: [Self; 5] = [
        Self::Consensus,
        Self::Blocks,
        Self::Transactions,
        Self::Queries,
        Self::Light,
    ];

    /// Returns the position in [`Self::ALL`].
    pub const fn index(self) -> usize {
        self as usize
    }

    /// Returns the name used in protocols, logs and metrics.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Consensus => "consensus",
            Self::Blocks => "blocks",
            Self::Transactions => "transactions",
            Self::Queries => "queries",
            Self::Light => "light",
        }
    }

    /// Returns the limits of the channel's queues. Too low: bursts of honest peers are
    /// dropped. Too high: each peer can make a node use that much memory.
    pub const fn limits(self) -> QueueLimits {
        match self {
            // Both votes of the largest validator set, and certificates.
            Self::Consensus => QueueLimits {
                message_bytes_max: 128 * KIB,
                message_count_max: 1_024,
                bytes_max: 4 * MIB,
            },
            // Ids of a full block, or a portion of its transactions.
            Self::Blocks => QueueLimits {
                message_bytes_max: 5 * MIB,
                message_count_max: 64,
                bytes_max: 10 * MIB,
            },
            Self::Transactions => QueueLimits {
                message_bytes_max: TRANSACTION_BYTES_MAX + 128 * KIB,
                message_count_max: 256,
                bytes_max: 2 * MIB,
            },
            // A full block with its certificate.
            Self::Queries => QueueLimits {
                message_bytes_max: MESSAGE_BYTES_MAX,
                message_count_max: 64,
                bytes_max: MESSAGE_BYTES_MAX,
            },
            // A chunk of a snapshot, or a proof.
            Self::Light => QueueLimits {
                message_bytes_max: 4 * MIB,
                message_count_max: 64,
                bytes_max: 4 * MIB,
            },
        }
    }
}

impl fmt::Display for Channel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// Maximum length of a message on any channel.
pub const MESSAGE_BYTES_MAX: usize = BLOCK_BYTES_MAX + 128 * KIB;

/// Maximum number of bytes queued for one peer on all channels, in one direction.
pub const QUEUED_BYTES_MAX: usize = {
    let (mut sum, mut index) = (0, 0);
    while index < Channel::ALL.len() {
        let limits = Channel::ALL[index].limits();
        assert!(
            limits.message_bytes_max <= limits.bytes_max,
            "an empty queue takes the longest message"
        );
        assert!(limits.message_bytes_max <= MESSAGE_BYTES_MAX);
        sum += limits.bytes_max;
        index += 1;
    }
    sum
};

const _: () = assert!(
    2 * VALIDATOR_COUNT_MAX < Channel::Consensus.limits().message_count_max,
    "the votes of all validators fit into the queue of one peer"
);
