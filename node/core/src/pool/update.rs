//! Effects of a block on the mempool.

use std::sync::Arc;

use pyralog_chain::mempool::Included;
use pyralog_chain::{ExecutionOutput, Rules};
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::{ChainState, StateKey};
use pyralog_primitives::write_set::{CommitBatch, WriteSet};
use pyralog_primitives::{Address, Amount};

/// Executed block, final or not.
pub struct MempoolUpdate {
    pub(super) block: Arc<Block>,
    /// Base fee of the next block.
    pub(super) base_fee: Amount,
    pub(super) rules: Rules,
    pub(super) included: Vec<Included>,
    pub(super) touched: Vec<Address>,
    pub(super) writes: Arc<WriteSet>,
}

impl MempoolUpdate {
    /// Describes a final block.
    pub fn of_final(batch: &CommitBatch, rules: &Rules) -> Self {
        Self::new(
            &batch.block,
            &batch.receipts,
            Arc::clone(&batch.write_set),
            rules,
        )
    }

    /// Describes a block that is not final. Copies only the writes that the mempool reads.
    pub(crate) fn of_head(block: &Arc<Block>, effects: &ExecutionOutput, rules: &Rules) -> Self {
        let mut writes = WriteSet::new();
        for (key, value) in effects.writes.iter() {
            if matches!(
                key,
                StateKey::Chain
                    | StateKey::Account { .. }
                    | StateKey::ShieldedPool
                    | StateKey::NoteRoot { .. }
                    | StateKey::Nullifier { .. }
            ) {
                writes.set(key.clone(), value.cloned());
            }
        }
        Self::new(block, &effects.receipts, Arc::new(writes), rules)
    }

    fn new(block: &Arc<Block>, receipts: &[Receipt], writes: Arc<WriteSet>, rules: &Rules) -> Self {
        // The receipts contain the transaction ids, which saves hashing the transactions again.
        let included = block
            .transactions
            .iter()
            .zip(receipts)
            .map(|(transaction, receipt)| Included {
                id: receipt.transaction,
                sender: transaction.body.sender.address(),
                nonce: transaction.body.nonce,
                height: block.header.height,
            });
        let touched = writes
            .iter()
            .filter_map(|(key, _)| match key {
                StateKey::Account { address } => Some(*address),
                _ => None,
            })
            .collect();
        let chain = writes
            .get(&StateKey::Chain)
            .flatten()
            .and_then(|value| ChainState::decode(value).ok());
        Self {
            block: Arc::clone(block),
            base_fee: chain
                .expect("execution writes it at the end of each block")
                .base_fee,
            rules: rules.clone(),
            included: included.collect(),
            touched,
            writes,
        }
    }
}
