//! Block sync: fetches final blocks from peers.
//!
//! [`BlockSync`] is a state machine without IO, clock or threads. It chooses the peer for
//! each requested height, and returns verified blocks in order of height. The path of a
//! block:
//!
//! 1. a peer announces its height ([`SyncMessage::Status`], [`BlockSync::on_status`]);
//! 2. [`BlockSync::poll_requests`] returns requests for missing blocks
//!    ([`SyncMessage::GetBlocks`]);
//! 3. the peer reads its store and responds ([`SyncMessage::Blocks`]);
//! 4. [`BlockSync::on_blocks`] matches the response to its request. The host verifies it
//!    on a separate thread ([`BlocksResponse::verify`]): certificates first, then bodies, then
//!    signatures;
//! 5. [`BlockSync::on_verified`] stores the valid blocks until [`BlockSync::take_block`] returns
//!    them in order. The caller finalizes them. Blocks of validators that are not known yet wait
//!    ([`BlockSync::on_deferred`]), and return to step 4 once the chain has elected them.
//!
//! Invariants:
//! - each height is returned once, after all lower ones, and only with a verified block;
//! - the lowest missing height is always requested while any available peer claims to have
//!   it, however many later blocks are stored;
//! - requested, verifying and stored bytes are bounded, for each peer and in total;
//! - a response counts only for an open request. An unsolicited one is dropped without
//!   being decoded;
//! - a false claim costs at most a few request timeouts: after two failures in a row
//!   (silent, busy or empty) the claimed height of a peer is ignored until it delivers
//!   blocks. Only verified certificates prove the height of the chain;
//! - a request times out only if its response makes too little progress, or a probe shows that its peer is slower than the
//!   link. So a slow link carries each block once;
//! - a peer is reported only for a response that is invalid independently of the state of
//!   this node. Slow and busy peers get no requests for a while.
//!
//! Failure model: any number of peers may be Byzantine. As long as one honest peer
//! responds, all blocks arrive, because peers with fewer failures get requests first.

mod link;
mod message;
mod peers;
mod probes;
mod response;
mod sync;

pub use message::{
    FinalBlock, FinalBlocks, RESPONSE_BLOCK_COUNT_MAX, RESPONSE_BYTES_MAX, RequestId, SyncMessage,
};
pub use response::{
    BlocksResponse, DeferredResponse, KnownValidators, VerifiedBlock, VerifiedResponse, Violation,
};
pub use sync::{BlockSync, GetBlocks, PEER_REQUEST_COUNT_MAX};
