//! Consensus engine for chains that fork: proof of work, proof of stake, and their hybrids.
//!
//! The four kinds differ in two choices:
//!
//! | kind | a block is sealed by | a block is final by |
//! |---|---|---|
//! | `pow` | work | confirmations |
//! | `pos` | the proposer of its slot | attestations (Casper FFG) |
//! | `pow-pos` | work | attestations |
//! | `pos-pow-fallback` | the proposer of its slot; work after a stall | either |
//!
//! [`ForkEngine`] holds the blocks above the last final one. Like the other engines it has no IO, clock
//! or randomness.
//!
//! # Block flow
//!
//! 1. A peer announces its head. `Peers::on_status` and `Peers::on_headers` verify the headers that lead
//!    to it (`header.rs`, `retarget.rs`).
//! 2. `Peers::request_blocks` fetches the blocks of a branch that could become the head, and the driver
//!    executes them ([`Effect::Check`]).
//! 3. `BlockTree::choose_head` applies the fork choice rule.
//! 4. Validators attest once per epoch; `Casper` collects their attestations into links.
//! 5. [`ForkEngine::next_final`] returns the next final block with its certificate.
//!
//! Invariants:
//! - the head descends from the last final block, and from the latest justified one;
//! - no branch has more than [`UNFINALIZED_COUNT_MAX`](pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX)
//!   blocks;
//! - an engine lives for one *era*, in which validators, consensus and rules do not change. No block follows
//!   the last one of an era before that is final, so the validators of its own height certify each block;
//! - an attestation is requested only after its source and target were passed to the log;
//! - memory is bounded for each peer and each validator.
//!
//! Failure model: peers are Byzantine, and clocks differ by less than half a slot. Finality by attestations
//! is safe while less than a third of the stake is Byzantine, and no partition outlasts the recovery or
//! fallback delay. Finality by confirmations is safe while no two sides of a fork grow that long.

mod casper;
mod engine;
mod fallback;
mod header;
mod interface;
mod message;
mod peers;
pub mod retarget;
mod slots;
mod tree;

pub use engine::ForkEngine;
pub use header::{HeaderError, slot_proposer};
pub use interface::{Draft, Effect, Input, LastFinal, Record, Settings, Violation};
pub use message::{HEADER_COUNT_MAX, Headers, Message};
