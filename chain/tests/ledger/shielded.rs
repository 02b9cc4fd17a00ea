//! Tests of the shielded pool, with real proofs.

mod blocks;
pub(crate) mod fixtures;
mod mempool;
