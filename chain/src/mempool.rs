//! Mempool: admission, ordering, eviction and status of pending transactions.
//!
//! It consists of two state machines without IO, clock or randomness. Time is an input,
//! effects are return values, and equal inputs give equal results on every node.
//!
//! ```text
//! submit ─▶ AdmissionQueue ─▶ Batch::verify (any thread) ─▶ AdmissionQueue::complete ─▶ Mempool
//!           one queue per source                            reads accounts                │
//!                                                     candidates ◀────────────────────────┤
//!                                                         status ◀────────────────────────┘
//! ```
//!
//! [`AdmissionQueue`] separates sources while transactions wait for signature
//! verification in batches. [`Mempool`] stores only verified transactions:
//! [`PoolTransaction`].
//!
//! Invariants of [`Mempool`], after every call:
//! - at most one transaction per sender and nonce, and at most one entry per id;
//! - at most one transaction per nullifier, and none whose notes are spent;
//! - the balance that a sender had when a block last changed its account covers all its
//!   pending transactions up to any nonce;
//! - the memory is at most [`Limits::bytes_max`], of which transactions behind nonce gaps
//!   take at most [`Limits::gapped_bytes_max`];
//! - eviction removes the end of a queue, never its middle, and transactions behind nonce
//!   gaps before executable ones;
//! - a rejected transaction changes nothing but the stored rejections;
//! - every removed transaction is remembered with the reason for [`RETENTION_PERIOD`],
//!   within the memory limits.
//!
//! Failure model: all submitted transactions may be malicious, the caller is trusted. The
//! caller reports every block with every account that it changed, and completes every
//! batch. An error of [`Accounts`] is the caller's error, never a reason to reject a
//! transaction; it changes nothing.
//!
//! Admission is only a forecast: only execution determines whether an action succeeds,
//! and the base fee of the block.

mod admission;
mod admit;
mod after_block;
mod batch;
mod candidates;
mod eviction;
mod expiring_cache;
mod index;
mod key;
mod pool;
mod pool_transaction;
mod priority;
mod queue;
mod queues;
mod rejection;
mod rules;
mod shielded;
mod small_order;
mod status;

use pyralog_primitives::Address;
use pyralog_primitives::state::{AccountState, StateKey};

use crate::shielded::ShieldedPool;

pub use admission::{
    AccountReadError, AdmissionOutcome, AdmissionQueue, AdmissionResult, OTHER_SOURCE_COUNT_MAX,
    PEER_BYTES_MAX, PEER_WEIGHT, PROOF_COUNT_MAX, SIGNATURE_CACHE_COUNT_MAX, SOURCE_BYTES_MAX,
    SOURCE_COUNT_MAX, SUSPECT_COUNT_MAX, Source, Submission,
};
pub use admit::Admitted;
pub use after_block::{Included, NewTip, ReorgResult};
pub use batch::{Batch, VerifiedBatch};
pub use candidates::Candidates;
pub use expiring_cache::RETENTION_PERIOD;
pub use pool::{Limits, LimitsError, Mempool};
pub use pool_transaction::{
    ACTION_OVERHEAD_BYTES, ENTRY_OVERHEAD_BYTES, PoolTransaction, WeakPoolTransaction,
};
pub use priority::{Priority, work_puzzle};
pub use rejection::Rejection;
pub use rules::AdmissionRules;
pub use status::{
    EvictionReason, INCLUDED_COUNT_MAX, REJECTED_COUNT_MAX, REMOVED_COUNT_MAX, RemovalReason,
    RemovedTransaction, Standing, Status,
};

/// Reader of accounts and of the shielded pool, as of the last block reported to the pool.
pub trait Accounts {
    /// Error when the state cannot be read.
    type Error;

    /// Returns the account of this address, or the default if it was never funded.
    fn account(&self, address: &Address) -> Result<AccountState, Self::Error>;

    /// Reports whether the state has a key: a nullifier, or a root of the note tree.
    fn contains(&self, key: &StateKey) -> Result<bool, Self::Error>;

    /// Returns the state of the shielded pool.
    fn shielded_pool(&self) -> Result<ShieldedPool, Self::Error>;
}
