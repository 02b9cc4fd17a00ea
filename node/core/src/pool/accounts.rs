//! Accounts as of the head, final and durable or not.

use std::collections::VecDeque;
use std::sync::Arc;

use pyralog_chain::mempool::Accounts;
use pyralog_chain::shielded::ShieldedPool;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::{AccountState, StateKey};
use pyralog_primitives::write_set::{StateValue, WriteSet};
use pyralog_primitives::{Address, Height};
use pyralog_store::Store;

use super::MempoolUpdate;

/// The store, overlaid with blocks that are not committed yet.
pub(super) struct LatestAccounts {
    store: Arc<Store>,
    /// Lowest height first; the driver limits how many blocks wait for the disk.
    uncommitted: VecDeque<UncommittedBlock>,
    /// Blocks up to the head that are not final, lowest first.
    pub(super) branch: Vec<Arc<MempoolUpdate>>,
}

/// A final block that is not committed yet.
struct UncommittedBlock {
    height: Height,
    /// Number of its transactions.
    transactions: usize,
    writes: Arc<WriteSet>,
}

impl LatestAccounts {
    pub(super) fn new(store: Arc<Store>) -> Self {
        Self {
            store,
            uncommitted: VecDeque::new(),
            branch: Vec::new(),
        }
    }

    /// Adds a final block, and removes those that are committed.
    pub(super) fn add(&mut self, height: Height, transactions: usize, writes: Arc<WriteSet>) {
        let durable = self.durable_height();
        self.uncommitted.retain(|block| block.height > durable);
        self.uncommitted.push_back(UncommittedBlock {
            height,
            transactions,
            writes,
        });
    }

    /// Returns the number of transactions in blocks that are not committed yet.
    pub(super) fn uncommitted_count(&self) -> usize {
        let durable = self.durable_height();
        let settling = self
            .uncommitted
            .iter()
            .filter(|block| block.height > durable);
        settling
            .map(|block| block.transactions)
            .chain(self.branch.iter().map(|block| block.included.len()))
            .sum()
    }

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, String> {
        let layers = self
            .uncommitted
            .iter()
            .map(|block| &block.writes)
            .chain(self.branch.iter().map(|block| &block.writes));
        match layers.rev().find_map(|writes| writes.get(key)) {
            Some(value) => Ok(value.cloned()),
            None => self.store.get(key).map_err(|error| error.to_string()),
        }
    }

    fn durable_height(&self) -> Height {
        self.store
            .head()
            .map_or(Height::default(), |head| head.height)
    }
}

impl Accounts for LatestAccounts {
    /// Error message for the operator.
    type Error = String;

    fn account(&self, address: &Address) -> Result<AccountState, String> {
        let key = StateKey::Account { address: *address };
        match self.get(&key)? {
            None => Ok(AccountState::default()),
            Some(value) => AccountState::decode(&value)
                .map_err(|_| format!("the stored value of account {address} is invalid")),
        }
    }

    fn contains(&self, key: &StateKey) -> Result<bool, String> {
        Ok(self.get(key)?.is_some())
    }

    fn shielded_pool(&self) -> Result<ShieldedPool, String> {
        let pool = self
            .get(&StateKey::ShieldedPool)?
            .map(|value| ShieldedPool::decode(&value));
        let pool = pool
            .transpose()
            .map_err(|_| "the stored shielded pool is invalid")?;
        Ok(pool.unwrap_or_default())
    }
}
