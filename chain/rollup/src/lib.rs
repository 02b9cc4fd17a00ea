//! Off-chain side of a rollup.
//!
//! ```text
//! chain state ─ RollupReplicaUpdate::fetch, apply ─▶ RollupReplica ─┐
//! signed transaction ─ Mempool::insert ─────────▶ Mempool ─┴─ UnprovedBatch::build, prove ─▶ batch
//! ```
//!
//! A sequencer has no durable state: it rebuilds the [`RollupReplica`] from the chain, and clients resend what its
//! [`Mempool`] has lost. A user who withdraws without the sequencer runs the same code with an empty mempool.
//!
//! Failure model: transactions are untrusted. A node that lies can cause batches that the chain rejects.
//!
//! This crate has no IO and no clock.

mod batch;
mod mempool;
mod replica;

pub use batch::{BatchError, Prover, UnprovedBatch};
pub use mempool::{Mempool, Rejection, SignedTransaction};
pub use replica::{InvalidState, RollupReplica, RollupReplicaUpdate};
