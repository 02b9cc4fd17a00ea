//! Feed of final *and* durable blocks for readers.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use pyralog_chain::{ProvableState, Rules};
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::ChainState;
use pyralog_primitives::{BlockId, Height, StateRoot, TimestampMs};
use tokio::sync::watch;

/// Number of cached blocks for readers that are up to date. Too low: a slightly late
/// reader reads from disk. Too high: full blocks waste memory.
const RECENT_COUNT_MAX: usize = 16;
/// Maximum number of transactions in all cached blocks: a receipt uses some 500 bytes.
const RECENT_TRANSACTION_COUNT_MAX: usize = 65_536;

/// The last durable block and the chain state after it.
#[derive(Clone)]
pub(crate) struct ChainHead {
    pub(crate) height: Height,
    pub(crate) block: BlockId,
    pub(crate) time: TimestampMs,
    pub(crate) state_root: StateRoot,
    pub(crate) chain: ChainState,
    pub(crate) rules: Rules,
    pub(crate) provable: Option<ProvableState>,
}

/// Receipts of a recent block.
pub(crate) struct RecentBlock {
    pub(crate) height: Height,
    pub(crate) receipts: Vec<Receipt>,
}

/// Notifies readers of each durable block. Readers pull blocks at their own pace: they
/// never delay the chain, and nothing is queued for them.
pub(crate) struct Feed {
    head: watch::Sender<Arc<ChainHead>>,
    recent: Mutex<VecDeque<Arc<RecentBlock>>>,
}

impl Feed {
    pub(crate) fn new(head: ChainHead) -> Self {
        Self {
            head: watch::Sender::new(Arc::new(head)),
            recent: Mutex::default(),
        }
    }

    /// Publishes a durable block.
    pub(crate) fn publish(&self, head: ChainHead, receipts: Vec<Receipt>) {
        let height = head.height;
        self.cache_receipts(Arc::new(RecentBlock { height, receipts }));
        self.head.send_replace(Arc::new(head));
    }

    fn cache_receipts(&self, block: Arc<RecentBlock>) {
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.push_back(block);
        let count = |recent: &VecDeque<Arc<RecentBlock>>| -> usize {
            recent.iter().map(|block| block.receipts.len()).sum()
        };
        while recent.len() > RECENT_COUNT_MAX || count(&recent) > RECENT_TRANSACTION_COUNT_MAX {
            recent.pop_front();
        }
    }

    /// Returns the last durable block.
    pub(crate) fn head(&self) -> Arc<ChainHead> {
        Arc::clone(&self.head.borrow())
    }

    /// Returns a receiver of new heads; a slow reader sees only the latest one.
    pub(crate) fn subscribe(&self) -> watch::Receiver<Arc<ChainHead>> {
        self.head.subscribe()
    }

    /// Returns the receipts of a block if it is cached.
    pub(crate) fn recent_block(&self, height: Height) -> Option<Arc<RecentBlock>> {
        let recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent
            .iter()
            .find(|block| block.height == height)
            .map(Arc::clone)
    }
}
