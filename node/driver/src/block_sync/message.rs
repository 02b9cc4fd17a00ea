//! Messages on the queries channel.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_p2p::Channel;
use pyralog_primitives::block::{BLOCK_BYTES_MAX, Block};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{Bytes, Canonical, List};
use pyralog_primitives::{BlockCount, ByteCount, Height};

/// Maximum number of blocks in one response. Too low: a node that is far behind needs many
/// requests. Too high: a response of small blocks takes long to verify.
pub const RESPONSE_BLOCK_COUNT_MAX: usize = 256;
/// Maximum length of the transactions in a response of several blocks. Too low: more round
/// trips. Too high: a slow link times out.
pub const RESPONSE_BYTES_MAX: ByteCount = ByteCount::new(4 * 1024 * 1024);
/// Maximum length of a response without its transactions.
const OVERHEAD_BYTES_MAX: usize = 96 * 1024;

/// Id of a request, which its response repeats.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub struct RequestId(u64);

impl RequestId {
    /// Creates an id.
    pub const fn new(raw: u64) -> Self {
        Self(raw)
    }

    /// Returns the next id.
    #[must_use]
    pub(crate) const fn next(self) -> Self {
        Self(self.0.wrapping_add(1))
    }
}

/// A message on the queries channel. Add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum SyncMessage {
    /// Announces that the sender has made all blocks up to a height durable.
    Status {
        /// The height.
        height: Height,
    },
    /// Requests final blocks.
    GetBlocks {
        /// Id of the request.
        request: RequestId,
        /// The first height.
        from: Height,
        /// Maximum number of blocks.
        count: BlockCount,
        /// Maximum length of the response, unless it has only one block.
        bytes_max: ByteCount,
    },
    /// Responds with blocks. They are decoded only if they were requested.
    Blocks {
        /// Id of the request.
        request: RequestId,
        /// Encoded [`FinalBlocks`].
        blocks: Bytes<{ FinalBlocks::ENCODED_BYTES_MAX }>,
    },
    /// Rejects a request, because the peer has exceeded its rate limit.
    Busy {
        /// Id of the request.
        request: RequestId,
    },
    /// Responds with a block that is not final, on a chain with forks. No other channel fits whole blocks.
    UnfinalizedBlock(Box<Block>),
}

impl Canonical for SyncMessage {
    const ENCODED_BYTES_MAX: usize = FinalBlocks::ENCODED_BYTES_MAX + 16;
}

const _: () = assert!(
    SyncMessage::ENCODED_BYTES_MAX <= Channel::Queries.limits().message_bytes_max,
    "the longest response fits the channel"
);

/// Final blocks of consecutive heights.
#[derive(Clone, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct FinalBlocks(pub List<FinalBlock, RESPONSE_BLOCK_COUNT_MAX>);

impl Canonical for FinalBlocks {
    const ENCODED_BYTES_MAX: usize = BLOCK_BYTES_MAX + OVERHEAD_BYTES_MAX;
}

const _: () = assert!(Certificate::ENCODED_BYTES_MAX < OVERHEAD_BYTES_MAX);

impl FinalBlocks {
    /// Creates a response with these blocks.
    pub fn respond(&self, request: RequestId) -> SyncMessage {
        // Small blocks with large certificates may exceed the maximum length. Then the
        // response contains only the first block, and the peer requests the rest again.
        let blocks = Bytes::new(self.encode()).or_else(|_| {
            let first = self.0.iter().take(1).cloned().collect();
            Bytes::new(Self(List::new(first).unwrap_or_default()).encode())
        });
        SyncMessage::Blocks {
            request,
            blocks: blocks.expect("one block with its certificate fits"),
        }
    }
}

/// A block with the certificate that makes it final.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct FinalBlock {
    /// The block.
    pub block: Box<Block>,
    /// The certificate.
    pub certificate: Certificate,
}
