//! Input of [`crate::Application::process_proposal`].

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_primitives::SignedTransactionId;
use pyralog_primitives::block::Block;
use pyralog_primitives::transaction::Transaction;

/// Full block with the set of its unverified transactions.
#[derive(Clone, Debug)]
pub struct FullBlock {
    /// The block with all its transactions.
    pub block: Arc<Block>,
    /// Transactions whose signatures or shielded proofs this node has not verified yet.
    pub unverified: Arc<BTreeSet<SignedTransactionId>>,
}

impl FullBlock {
    /// Wraps a block from a peer, with all signatures and proofs unverified.
    pub fn unverified(block: Arc<Block>) -> Self {
        let ids = block.transactions.iter().map(Transaction::signed_id);
        let unchecked = Arc::new(ids.collect());
        Self {
            block,
            unverified: unchecked,
        }
    }

    /// Wraps a block whose signatures are all verified, but not its shielded proofs.
    pub fn with_verified_signatures(block: Arc<Block>) -> Self {
        let transactions = block.transactions.iter();
        let shielded = transactions.filter(|one| one.body.shielded_action().is_some());
        let unverified = Arc::new(shielded.map(Transaction::signed_id).collect());
        Self { block, unverified }
    }

    /// Wraps a block that this node built from its mempool.
    pub fn verified(block: Arc<Block>) -> Self {
        let unchecked = Arc::default();
        Self {
            block,
            unverified: unchecked,
        }
    }
}
