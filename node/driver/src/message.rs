//! Messages about consensus and blocks.
//!
//! A block is sent as a compact block, with the ids of its transactions. The peer has most
//! of them in its mempool, and requests the rest.

use crate::block_sync::SyncMessage;
use crate::relay::RelayMessage;
use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_consensus::Message;
use pyralog_p2p::Channel;
use pyralog_primitives::block::{
    BLOCK_EVIDENCE_COUNT_MAX, BLOCK_TRANSACTION_COUNT_MAX, Block, Header,
};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{Canonical, DecodeError, List};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{BlockId, ByteCount, Hash, LeafIndex, ShortId, SignedTransactionId};

/// Maximum length of the transactions in one response. Too low: more round trips. Too
/// high: a slow link times out.
pub const TRANSACTIONS_RESPONSE_BYTES_MAX: ByteCount = ByteCount::new(4 * 1024 * 1024);
/// Maximum length of a message without its transactions: an index and a length for each
/// of them, or the ids of all, a certificate and evidence.
const OVERHEAD_BYTES_MAX: usize = 1024 * 1024;

/// A message that a driver sends or receives. Its variant determines the channel.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NetworkMessage {
    /// Message of a consensus engine.
    Consensus(Message),
    /// Message of the relay.
    Relay(RelayMessage),
    /// Message about a block that is being decided.
    Block(BlockMessage),
    /// Message about final blocks.
    Sync(SyncMessage),
}

impl NetworkMessage {
    /// Returns the channel of the message.
    pub const fn channel(&self) -> Channel {
        match self {
            Self::Consensus(_) | Self::Relay(_) => Channel::Consensus,
            Self::Block(_) => Channel::Blocks,
            Self::Sync(_) => Channel::Queries,
        }
    }

    /// Encodes the message for its channel.
    pub fn encode(&self) -> Vec<u8> {
        match self {
            Self::Consensus(message) => message.encode(),
            Self::Relay(message) => message.encode(),
            Self::Block(message) => message.encode(),
            Self::Sync(message) => message.encode(),
        }
    }

    /// Decodes a message of this channel. Fails for the channels of transactions and of light
    /// clients, which the driver does not handle.
    pub fn decode(channel: Channel, bytes: &[u8]) -> Result<Self, DecodeError> {
        match channel {
            Channel::Consensus if bytes.first() >= Some(&RelayMessage::NUMBER_MIN) => {
                RelayMessage::decode(bytes).map(Self::Relay)
            }
            Channel::Consensus => Message::decode(bytes).map(Self::Consensus),
            Channel::Blocks => BlockMessage::decode(bytes).map(Self::Block),
            Channel::Queries => SyncMessage::decode(bytes).map(Self::Sync),
            Channel::Transactions | Channel::Light => {
                Err(DecodeError::Trailing { bytes: bytes.len() })
            }
        }
    }
}

impl From<Message> for NetworkMessage {
    fn from(message: Message) -> Self {
        Self::Consensus(message)
    }
}

impl From<RelayMessage> for NetworkMessage {
    fn from(message: RelayMessage) -> Self {
        Self::Relay(message)
    }
}

impl From<BlockMessage> for NetworkMessage {
    fn from(message: BlockMessage) -> Self {
        Self::Block(message)
    }
}

impl From<pyralog_forks::Message> for NetworkMessage {
    fn from(message: pyralog_forks::Message) -> Self {
        Self::Block(BlockMessage::Forks(message))
    }
}

impl From<SyncMessage> for NetworkMessage {
    fn from(message: SyncMessage) -> Self {
        Self::Sync(message)
    }
}

/// A message on the blocks channel. Add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum BlockMessage {
    /// A compact block with full ids: the response to `GetBlock`, or the broadcast of a small block.
    Compact(Box<CompactBlock>),
    /// Requests a block.
    GetBlock {
        /// The block.
        block: BlockId,
    },
    /// Requests transactions of a block.
    GetTransactions {
        /// The block.
        block: BlockId,
        /// Indexes of the transactions in the block, in order.
        indexes: List<LeafIndex, BLOCK_TRANSACTION_COUNT_MAX>,
    },
    /// Responds with the requested transactions, as many as fit into one message.
    Transactions {
        /// The block.
        block: BlockId,
        /// The transactions with their indexes.
        transactions: List<(LeafIndex, Transaction), BLOCK_TRANSACTION_COUNT_MAX>,
    },
    /// A message about blocks that are not final, on a chain with forks.
    Forks(pyralog_forks::Message),
    /// A compact block with short ids, broadcast before its proposal.
    ShortCompact(Box<CompactBlock<ShortId>>),
}

impl Canonical for BlockMessage {
    #[allow(clippy::cast_possible_truncation, reason = "a few mebibytes")]
    const ENCODED_BYTES_MAX: usize =
        TRANSACTIONS_RESPONSE_BYTES_MAX.get() as usize + OVERHEAD_BYTES_MAX;
}

const _: () = {
    assert!(BlockMessage::ENCODED_BYTES_MAX <= Channel::Blocks.limits().message_bytes_max);
    assert!(pyralog_forks::Message::ENCODED_BYTES_MAX < BlockMessage::ENCODED_BYTES_MAX);
    assert!(RelayMessage::ENCODED_BYTES_MAX <= Channel::Consensus.limits().message_bytes_max);
    assert!(BLOCK_TRANSACTION_COUNT_MAX * (Hash::BYTES) < BlockMessage::ENCODED_BYTES_MAX);
    assert!(BLOCK_TRANSACTION_COUNT_MAX * 8 + Certificate::ENCODED_BYTES_MAX < OVERHEAD_BYTES_MAX);
};

/// A block without its transactions.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct CompactBlock<Id = SignedTransactionId> {
    /// Header of the block.
    pub header: Header,
    /// Ids of its transactions. An id covers the signature.
    pub transactions: List<Id, BLOCK_TRANSACTION_COUNT_MAX>,
    /// Evidence in the block.
    pub evidence: List<Evidence, BLOCK_EVIDENCE_COUNT_MAX>,
    /// Certificate of the parent.
    pub parent_certificate: Option<Certificate>,
}

impl<Id> CompactBlock<Id> {
    /// Returns the block with other ids, one for each transaction.
    pub(crate) fn with_ids<T>(&self, ids: Vec<T>) -> CompactBlock<T> {
        CompactBlock {
            header: self.header.clone(),
            transactions: List::new(ids).expect("both lists have the same limit"),
            evidence: self.evidence.clone(),
            parent_certificate: self.parent_certificate.clone(),
        }
    }
}

impl CompactBlock {
    /// Creates a compact block by replacing the transactions with their ids.
    pub fn from_block(block: &Block) -> Self {
        let ids = block.transactions.iter().map(Transaction::signed_id);
        Self {
            header: block.header.clone(),
            transactions: List::new(ids.collect()).expect("a block has the same limit"),
            evidence: block.evidence.clone(),
            parent_certificate: block.parent_certificate.clone(),
        }
    }

    /// Returns the block with short ids.
    pub fn to_short(&self) -> CompactBlock<ShortId> {
        self.with_ids(self.transactions.iter().map(|id| (*id).into()).collect())
    }

    /// Returns the full block with these transactions.
    pub(crate) fn with_transactions(&self, transactions: Vec<Transaction>) -> Block {
        Block {
            header: self.header.clone(),
            transactions: List::new(transactions).expect("the list of ids has the same limit"),
            evidence: self.evidence.clone(),
            // Only sealed blocks have them, and those travel whole.
            attestations: None,
            parent_certificate: self.parent_certificate.clone(),
        }
    }
}
