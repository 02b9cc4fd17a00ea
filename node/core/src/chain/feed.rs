//! Feed of final *and* durable blocks for readers, and the best branch above them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};

use pyralog_chain::Application as _;
use pyralog_chain::{ProvableState, Rules};
use pyralog_primitives::block::{Block, Header};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::state::ChainState;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{BlockId, Height, StateRoot, TimestampMs, TransactionId};
use pyralog_store::replica::{ChainReplica, OpenError};
use tokio::sync::watch;

/// Number of cached blocks for readers that are up to date. Too low: a slightly late
/// reader reads from disk. Too high: full blocks waste memory.
const RECENT_COUNT_MAX: usize = 16;
/// Maximum number of transactions in all cached blocks: a receipt uses some 500 bytes.
const RECENT_TRANSACTION_COUNT_MAX: usize = 65_536;

/// The last durable block and the chain state after it.
#[derive(Clone)]
pub struct ChainHead {
    /// Height of the block.
    pub height: Height,
    /// Id of the block.
    pub block: BlockId,
    /// Time of the block.
    pub time: TimestampMs,
    /// State root after the block.
    pub state_root: StateRoot,
    /// State of the whole chain after the block, with the base fee.
    pub chain: ChainState,
    /// Rules and validators after the block.
    pub rules: Rules,
    /// Latest state that a header commits to; `None` if there is none yet.
    pub provable: Option<ProvableState>,
}

impl ChainHead {
    /// Returns the last durable block.
    pub fn load(replica: &ChainReplica) -> Result<Self, OpenError> {
        let tip = replica.ledger.info();
        let value = replica.store().get(&StateKey::Chain)?;
        let chain = value.and_then(|value| ChainState::decode(&value).ok());
        let missing = OpenError::Missing {
            what: "base fee",
            height: tip.height,
        };
        Ok(Self {
            height: tip.height,
            block: tip.block,
            time: tip.time,
            state_root: tip.tree.root(),
            chain: chain.ok_or(missing)?,
            rules: tip.rules.clone(),
            provable: replica.ledger.provable().cloned(),
        })
    }
}

/// Header and receipts of a recent block.
pub struct RecentBlock {
    pub header: Header,
    pub receipts: Vec<Receipt>,
}

/// Block of the best branch that may not be final.
pub struct BranchBlock {
    pub block: Arc<Block>,
    /// Ids of its transactions, computed when a reader first needs them.
    ids: OnceLock<BTreeSet<TransactionId>>,
}

impl BranchBlock {
    pub fn height(&self) -> Height {
        self.block.header.height
    }

    pub fn contains(&self, id: TransactionId) -> bool {
        let ids = || {
            self.block
                .transactions
                .iter()
                .map(Transaction::id)
                .collect()
        };
        self.ids.get_or_init(ids).contains(&id)
    }
}

/// Notifies readers of each durable block. Readers pull blocks at their own pace: they
/// never delay the chain, and nothing is queued for them.
pub struct Feed {
    head: watch::Sender<Arc<ChainHead>>,
    recent: Mutex<VecDeque<Arc<RecentBlock>>>,
    branch: Mutex<Vec<Arc<BranchBlock>>>,
}

impl Feed {
    /// Creates a feed that starts at a durable block.
    pub fn new(head: ChainHead) -> Self {
        Self {
            head: watch::Sender::new(Arc::new(head)),
            recent: Mutex::default(),
            branch: Mutex::default(),
        }
    }

    /// Publishes a durable block.
    pub(crate) fn publish(&self, head: ChainHead, header: Header, receipts: Vec<Receipt>) {
        self.cache_block(Arc::new(RecentBlock { header, receipts }));
        self.head.send_replace(Arc::new(head));
    }

    /// Publishes the blocks up to the head that may not be durable, lowest first.
    pub(crate) fn publish_branch(&self, blocks: Vec<Arc<Block>>) {
        let mut branch = self.branch.lock().unwrap_or_else(PoisonError::into_inner);
        let entry = |block: Arc<Block>| {
            let known = branch
                .iter()
                .find(|known| Arc::ptr_eq(&known.block, &block));
            known.cloned().unwrap_or_else(|| {
                Arc::new(BranchBlock {
                    block,
                    ids: OnceLock::new(),
                })
            })
        };
        *branch = blocks.into_iter().map(entry).collect();
    }

    /// Returns the best branch. Its first blocks may be durable by now; it is empty if the chain has no forks.
    pub fn branch(&self) -> Vec<Arc<BranchBlock>> {
        self.branch
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns the height of the best block, final or not.
    pub fn best_height(&self) -> Height {
        let best = self.branch().last().map(|block| block.height());
        best.unwrap_or_default().max(self.head().height)
    }

    fn cache_block(&self, block: Arc<RecentBlock>) {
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
    pub fn head(&self) -> Arc<ChainHead> {
        Arc::clone(&self.head.borrow())
    }

    /// Returns a receiver of new heads; a slow reader sees only the latest one.
    pub fn subscribe(&self) -> watch::Receiver<Arc<ChainHead>> {
        self.head.subscribe()
    }

    /// Returns the header and receipts of a block if it is cached.
    pub fn recent_block(&self, height: Height) -> Option<Arc<RecentBlock>> {
        let recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent
            .iter()
            .find(|block| block.header.height == height)
            .map(Arc::clone)
    }
}
