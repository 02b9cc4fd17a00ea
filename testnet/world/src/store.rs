//! In-memory store of the durable chain.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;
use std::sync::Arc;

use pyralog_chain::membership::Economy;
use pyralog_chain::{Ledger, StateReader, Tip, genesis_state};
use pyralog_driver::Executor;
use pyralog_driver::block_sync::{FinalBlock, FinalBlocks, RESPONSE_BLOCK_COUNT_MAX};
use pyralog_forks::Headers;
use pyralog_genesis::Genesis;
use pyralog_primitives::action::Name;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::{Canonical as _, List};
use pyralog_primitives::receipt::Outcome;
use pyralog_primitives::state::MissedBlocksState;
use pyralog_primitives::state::{AccountState, ChainState, RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::{CommitBatch, StateValue, WriteSet};
use pyralog_primitives::{BlockCount, ByteCount, Height, TransactionId};
use pyralog_tree::StateTree;

/// Memory limit of blocks that are not final.
const MEMORY_MAX: ByteCount = ByteCount::new(64 * 1024 * 1024);
/// Maximum number of blocks per sync response: few, so that there are many responses.
const SERVED_COUNT_MAX: usize = 4;
const _: () = assert!(SERVED_COUNT_MAX <= RESPONSE_BLOCK_COUNT_MAX);

/// Chain state, as the ledger reads it.
#[derive(Clone, Debug)]
pub(crate) struct State(Rc<RefCell<BTreeMap<StateKey, StateValue>>>);

impl StateReader for State {
    type Error = Infallible;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, Infallible> {
        Ok(self.0.borrow().get(key).cloned())
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), Infallible> {
        range.scan(&self.0.borrow(), visit);
        Ok(())
    }
}

/// Durable blocks and state of a node.
#[derive(Debug)]
pub(crate) struct Store {
    state: State,
    tip: Tip,
    blocks: Vec<(Arc<Block>, Certificate)>,
    /// Final transactions, each with whether it succeeded.
    transactions: BTreeMap<TransactionId, bool>,
}

/// Final block that is not durable yet.
#[derive(Debug)]
pub(crate) struct Pending {
    pub(crate) batch: CommitBatch,
    pub(crate) tip: Tip,
}

impl Store {
    pub(crate) fn new(genesis: &Genesis) -> Self {
        let writes = genesis_state(genesis);
        let mut tree = StateTree::default();
        tree.update(&writes.tree_changes());
        let store = Self {
            state: State(Rc::default()),
            tip: Tip::genesis(genesis, tree),
            blocks: Vec::new(),
            transactions: BTreeMap::new(),
        };
        store.write(&writes);
        store
    }

    fn write(&self, writes: &WriteSet) {
        let mut state = self.state.0.borrow_mut();
        for (key, value) in writes.iter() {
            match value {
                Some(value) => state.insert(key.clone(), value.clone()),
                None => state.remove(key),
            };
        }
    }

    /// Makes a block durable.
    pub(crate) fn commit(&mut self, pending: Pending) {
        self.write(&pending.batch.write_set);
        self.tip = pending.tip;
        let CommitBatch {
            block,
            certificate,
            receipts,
            ..
        } = pending.batch;
        for receipt in receipts {
            let is_applied = matches!(receipt.outcome, Outcome::Applied { .. });
            let earlier = self.transactions.insert(receipt.transaction, is_applied);
            assert!(
                earlier.is_none(),
                "two blocks have transaction {}",
                receipt.transaction
            );
        }
        self.blocks.push((block, certificate));
    }

    /// Returns an executor that starts from the durable state.
    pub(crate) fn executor(&self) -> Executor<State> {
        let state = self.state.clone();
        let ledger = Ledger::new(self.tip.clone(), state, MEMORY_MAX);
        Executor::new(ledger, self.blocks.last().cloned())
    }

    pub(crate) const fn height(&self) -> Height {
        self.tip.height
    }

    /// Returns the highest number of blocks that a validator has missed.
    pub(crate) fn missed_max(&self) -> u64 {
        let state = self.state.0.borrow();
        let records = state
            .iter()
            .filter(|(key, _)| matches!(key, StateKey::MissedBlocks { .. }));
        records
            .filter_map(|(_, value)| Some(MissedBlocksState::decode(value).ok()?.missed.get()))
            .max()
            .unwrap_or(0)
    }

    pub(crate) const fn tip(&self) -> &Tip {
        &self.tip
    }

    /// Returns durable blocks for a sync request.
    pub(crate) fn serve(&self, from: Height, count: BlockCount) -> FinalBlocks {
        let first = usize::try_from(from.get()).unwrap_or(usize::MAX);
        let count = usize::try_from(count.get()).unwrap_or(usize::MAX);
        let blocks = self.blocks.iter().skip(first.saturating_sub(1));
        let blocks = blocks.take(count.min(SERVED_COUNT_MAX));
        let blocks = blocks.map(|(block, certificate)| FinalBlock {
            block: Box::new(Block::clone(block)),
            certificate: certificate.clone(),
        });
        FinalBlocks(List::new(blocks.collect()).expect("fewer are taken"))
    }

    /// Returns the headers of durable blocks for a request.
    pub(crate) fn serve_headers(&self, from: Height) -> Headers {
        let blocks = self.blocks.iter().map(|(block, _)| &block.header);
        let headers = blocks
            .skip_while(|header| header.height < from)
            .take(4 * SERVED_COUNT_MAX);
        List::new(headers.cloned().collect()).expect("fewer are taken")
    }

    /// Reports whether a transaction is in a durable block.
    pub(crate) fn is_final(&self, id: &TransactionId) -> bool {
        self.transactions.contains_key(id)
    }

    /// Reports whether a transaction has succeeded in a durable block.
    pub(crate) fn is_applied(&self, id: &TransactionId) -> bool {
        self.transactions.get(id) == Some(&true)
    }

    /// Returns the keys and values of a shared database.
    pub(crate) fn rows(&self, database: &Name) -> BTreeMap<Vec<u8>, StateValue> {
        let range = RowRange {
            database,
            start: &[],
            end: &[u8::MAX],
            is_reverse: false,
        };
        let state = self.state.0.borrow();
        range
            .select(&state)
            .map(|(key, value)| (key.to_vec(), value.clone()))
            .collect()
    }

    /// Returns the sum of all balances and burned fees.
    pub(crate) fn supply(&self) -> u128 {
        let state = self.state.0.borrow();
        let amounts = state.iter().filter_map(|(key, value)| match key {
            StateKey::Account { .. } => Some(AccountState::decode(value).ok()?.balance),
            StateKey::Chain => Some(ChainState::decode(value).ok()?.burned),
            StateKey::Economy => Some(Economy::decode(value).ok()?.deposits),
            _ => None,
        });
        amounts.map(pyralog_primitives::Amount::get).sum()
    }
}
