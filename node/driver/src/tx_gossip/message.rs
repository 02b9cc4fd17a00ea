//! Messages on the transactions channel.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_p2p::{Channel, PeerId};
use pyralog_primitives::ShortId;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::transaction::{TRANSACTION_BYTES_MAX, Transaction};

/// Maximum number of transactions in a batch. The admission queue of a peer in the mempool
/// takes two batches, so that one is verified while the next is received. Too low: more
/// messages.
pub const BATCH_TRANSACTION_COUNT_MAX: usize = 192;
/// Length at which a batch takes no more transactions.
pub(crate) const BATCH_BYTES_MAX: usize = 64 * 1024;
/// Maximum number of unacknowledged batches. Too low: short batches wait for each other. Too
/// high: a peer drops some.
pub const IN_FLIGHT_COUNT_MAX: usize = 16;
/// Maximum number of ids in an announcement or a request.
pub(crate) const IDS_COUNT_MAX: usize = 4_096;

/// Id of a batch, unique for its sender.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub struct BatchId(u64);

impl BatchId {
    /// Creates an id.
    pub const fn new(raw: u64) -> Self {
        Self(raw)
    }

    pub(crate) const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }
}

/// Index of a transaction in its batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct BatchIndex(u8);

impl BatchIndex {
    /// Returns all indexes, in order.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..=u8::MAX).map(Self)
    }

    /// Returns the index for use in a slice.
    pub fn get(self) -> usize {
        usize::from(self.0)
    }
}

const _: () = assert!(
    BATCH_TRANSACTION_COUNT_MAX <= u8::MAX as usize,
    "each has an index"
);

/// Acknowledgement of a batch that the mempool has processed.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct BatchAck {
    /// Id of the batch.
    pub batch: BatchId,
    /// Indexes of transactions that the sender should send again later, in order.
    pub retryable: List<BatchIndex, BATCH_TRANSACTION_COUNT_MAX>,
}

/// A message on the transactions channel. Add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum TxMessage {
    /// Pending transactions.
    Transactions {
        /// Id of the batch, for the acknowledgement.
        batch: BatchId,
        /// The transactions, in order of admission.
        transactions: List<Transaction, BATCH_TRANSACTION_COUNT_MAX>,
    },
    /// Acknowledges batches.
    Ack {
        /// Acknowledgements, in any order.
        batches: List<BatchAck, IN_FLIGHT_COUNT_MAX>,
    },
    /// Announces transactions that the sender received from other nodes.
    Announce {
        /// Their ids.
        ids: List<ShortId, IDS_COUNT_MAX>,
    },
    /// Requests announced transactions.
    Request {
        /// Their ids.
        ids: List<ShortId, IDS_COUNT_MAX>,
    },
}

/// A message to send.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingMessage {
    /// Receivers of the message.
    pub to: Vec<PeerId>,
    /// The message.
    pub message: TxMessage,
}

/// A batch of a peer to submit to the mempool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Submission {
    /// The peer.
    pub from: PeerId,
    /// Id of the batch.
    pub batch: BatchId,
    /// Its transactions.
    pub transactions: Vec<Transaction>,
    /// Their ids, in the same order.
    pub ids: Vec<ShortId>,
}

impl Canonical for TxMessage {
    const ENCODED_BYTES_MAX: usize = Channel::Transactions.limits().message_bytes_max;
}

const _: () = assert!(
    BATCH_BYTES_MAX + TRANSACTION_BYTES_MAX + 16 <= TxMessage::ENCODED_BYTES_MAX
        && IDS_COUNT_MAX * 8 + 16 <= TxMessage::ENCODED_BYTES_MAX,
    "the longest batch fits the channel"
);
