//! Mempool thread, with signature verification on a second thread.
//!
//! ```text
//! clients, peers ── request queue ──▶ pool thread ── batch ──▶ verifier thread
//! driver, committer, verifier ── priority queue ──▶ pool thread
//! ```
//!
//! Invariants:
//! - the chain never waits behind clients: the priority queue is served first;
//! - queued submissions are bounded in bytes (`SUBMISSIONS_BYTES_MAX`); beyond that they
//!   fail at once as busy, without reaching the pool thread, so rejected submissions do
//!   not slow down admitted ones;
//! - each submitter whose submission is processed gets one result per transaction, even
//!   if others have submitted the same one.

mod accounts;
mod batch_policy;
mod handle;
mod thread;
mod update;
mod waiters;

pub use handle::{PoolHandle, QueueFull, SubmitError, SubmitResult};
pub use thread::{Pool, PoolEvent, start};
pub use update::MempoolUpdate;

use pyralog_chain::mempool::Source;
use pyralog_p2p::PeerId;
use pyralog_primitives::ByteCount;

/// Maximum size of all queued submissions of peers, and of all those of clients: some 17,000
/// gossiped transfers, a second or two of verification on one core. Too low: the node rejects
/// bursts, and one client can exhaust it. Too high: transactions wait longer than their senders do.
const SUBMISSIONS_BYTES_MAX: ByteCount = ByteCount::new(4 * 1024 * 1024);

/// Size added to each transaction of a client, so that clients can queue only some 4,400
/// transfers. Too low: under overload, clients wait for many seconds before they can retry. Too
/// high: the node rejects bursts.
const CLIENT_OVERHEAD_BYTES: ByteCount = ByteCount::new(720);

/// Source of the transactions that `CometBFT` passes on. They count as those of a peer.
pub(crate) const COMETBFT_SOURCE: Source = Source::peer(0);

/// Returns the transaction source for a peer.
pub(crate) fn source_of(peer: PeerId) -> Source {
    let key = peer.get();
    let first = key.as_bytes().first_chunk().expect("a key is longer");
    Source::peer(u64::from_be_bytes(*first))
}
