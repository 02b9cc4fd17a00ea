//! Messages between nodes about blocks that are not final.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::attestation::{Attestation, QuorumLink};
use pyralog_primitives::block::Header;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::{BlockId, Height};

/// Maximum number of headers in a message. Too low: a new node needs many round trips. Too high: their
/// verification delays other messages.
pub const HEADER_COUNT_MAX: usize = 256;

/// Headers of consecutive heights.
pub type Headers = List<Header, HEADER_COUNT_MAX>;

/// A message. New variants are appended at the end.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Message {
    /// Announces the sender's head, whenever it changes and at intervals.
    Status {
        /// Height of the sender's last final block.
        final_height: Height,
        /// Header of the head.
        head: Box<Header>,
        /// Link to the latest justified checkpoint.
        justified: Option<Box<QuorumLink>>,
    },
    /// Requests the headers on the branch of the receiver's head.
    GetHeaders {
        /// The first height.
        from: Height,
    },
    /// Responds with headers.
    Headers(Headers),
    /// Requests a block that is not final.
    GetBlock(BlockId),
    /// Relays new attestations, or repeats the sender's own.
    Attestations(List<Attestation, VALIDATOR_COUNT_MAX>),
}

impl Canonical for Message {
    const ENCODED_BYTES_MAX: usize = 1 + 4 + HEADER_COUNT_MAX * Header::ENCODED_BYTES_MAX;
}
