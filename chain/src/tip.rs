//! Chain tip and genesis state.

use pyralog_genesis::Genesis;
use pyralog_primitives::block::{Header, receipts_root};
use pyralog_primitives::merkle::MerkleRoot;
use pyralog_primitives::state::{AccountState, ChainState, StateKey};
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::write_set::WriteSet;
use pyralog_primitives::{Amount, BlockId, Height, Nonce, TimestampMs};
use pyralog_tree::StateTree;

use crate::ProvableState;
use crate::membership;
use crate::rules::Rules;

/// Block with the state after it: the data that its child is validated against.
#[derive(Clone, Debug)]
pub struct Tip {
    /// Id of the block; zero for genesis.
    pub block: BlockId,
    /// Height of the block; 0 for genesis.
    pub height: Height,
    /// Timestamp of the block.
    pub time: TimestampMs,
    /// Merkle root of the block's receipts.
    pub receipts_root: MerkleRoot,
    /// State tree after the block.
    pub tree: StateTree,
    /// Header of the block; `None` for genesis.
    pub header: Option<Header>,
    /// Parameters and validators after the block.
    pub rules: Rules,
}

impl Tip {
    /// Returns the tip before the first block, with the genesis state.
    pub fn genesis(genesis: &Genesis, tree: StateTree) -> Self {
        Self {
            block: BlockId::ZERO,
            height: Height::new(0),
            time: genesis.time(),
            receipts_root: receipts_root(&[]),
            tree,
            header: None,
            rules: Rules::of(genesis),
        }
    }

    /// Returns the tip after a final block that another member of the cluster has executed, and the state that its header
    /// makes provable; `None` unless it is the next block, and its changes lead to its state root.
    pub fn apply(&self, batch: &CommitBatch) -> Option<(Self, ProvableState)> {
        let header = &batch.block.header;
        let provable =
            ProvableState::try_new(header.clone(), batch.certificate.clone(), self.tree.clone())?;
        let mut tree = self.tree.clone();
        tree.update(&batch.write_set.tree_changes());
        let tip = Self {
            block: header.id(),
            height: header.height,
            time: header.time,
            receipts_root: receipts_root(&batch.receipts),
            tree,
            header: Some(header.clone()),
            rules: self.rules.after(&batch.write_set),
        };
        (header.parent == self.block && tip.tree.root() == batch.state_root)
            .then_some((tip, provable))
    }
}

/// Returns the state before the first block.
pub fn genesis_state(genesis: &Genesis) -> WriteSet {
    let mut state = WriteSet::new();
    for (address, balance) in genesis.accounts() {
        let account = AccountState {
            balance: *balance,
            nonce: Nonce::new(0),
        };
        if account != AccountState::default() {
            state.put(StateKey::Account { address: *address }, &account);
        }
    }
    let chain = ChainState {
        base_fee: genesis.parameters().base_fee_initial,
        burned: Amount::ZERO,
    };
    state.put(StateKey::Chain, &chain);
    membership::write_genesis_state(genesis, &mut state);
    state
}
