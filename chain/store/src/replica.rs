//! Replica of a chain: the ledger and the store of one node.
//!
//! The ledger has no IO, and the store knows no rules of the chain; [`ChainReplica`] combines
//! them. A final block is applied in three steps:
//!
//! 1. the ledger finalizes the block and returns a batch;
//! 2. the store commits the batch to disk;
//! 3. the ledger releases the memory of the block.
//!
//! Step 2 requires only the [`Store`](crate::Store), so it can run on a separate
//! thread while the ledger executes the next block.

pub mod batch;
mod ledger;
mod proofs;
pub mod snapshot;
mod view;

pub use ledger::{ChainReplica, DurableState, OpenError};
pub use proofs::{ProofError, Prover};
pub use view::ViewReader;
