//! Opens a chain and keeps its ledger and store consistent.

use std::path::Path;
use std::sync::Arc;

use crate::{CommitError, Head, InitializeError, Store, TreeError};
use pyralog_chain::{
    Application, Ledger, ProvableState, Rules, StateError, StateReader, Tip, genesis_state,
    memory_min,
};
use pyralog_genesis::Genesis;
use pyralog_kv::{Options, ReadError};
use pyralog_primitives::block::receipts_root;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::{CommitBatch, StateValue};
use pyralog_primitives::{ByteCount, Height};
use pyralog_tree::StateTree;

use crate::replica::Prover;

/// Reader of the durable state, for the ledger.
#[derive(Clone)]
pub struct DurableState(Arc<Store>);

impl StateReader for DurableState {
    type Error = ReadError;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, ReadError> {
        self.0.get(key)
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), ReadError> {
        self.0.scan_rows(range, visit)
    }
}

/// A ledger and its store.
pub struct ChainReplica {
    /// The ledger.
    pub ledger: Ledger<DurableState>,
    store: Arc<Store>,
}

/// Error: the chain was not opened. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum OpenError {
    /// The memory limit is too low for the largest blocks of the network.
    #[error(
        "ledger.memory_max is {}, and the largest blocks of this network need {}; set \
         ledger.memory_max to {} or more",
        mebibytes(*given), mebibytes(*min), mebibytes(*min)
    )]
    LowMemory {
        /// The configured limit.
        given: ByteCount,
        /// The minimum.
        min: ByteCount,
    },
    /// The store cannot be opened.
    #[error(transparent)]
    Store(#[from] pyralog_kv::OpenError),
    /// The genesis state cannot be written.
    #[error(transparent)]
    Initialize(#[from] InitializeError),
    /// The state tree cannot be loaded.
    #[error(transparent)]
    Tree(#[from] TreeError),
    /// A row cannot be read.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The parameters or validators cannot be read.
    #[error(transparent)]
    Rules(#[from] StateError<ReadError>),
    /// The data of the last block is incomplete.
    #[error("the store lacks the {what} of its last block, height {height}; restore the store")]
    Missing {
        /// The missing item.
        what: &'static str,
        /// Height of the last block.
        height: Height,
    },
    /// The state before the last block cannot be restored from the history.
    #[error("the state history of height {height} does not match its block; restore the store")]
    HistoryMismatch {
        /// Height of the last block.
        height: Height,
    },
}

impl ChainReplica {
    /// Opens the chain in a directory, or creates it from the genesis. `memory_max` limits
    /// the memory of blocks that are not durable; it must be at least
    /// [`pyralog_chain::memory_min`]; zero selects that.
    pub fn open(
        dir: &Path,
        genesis: &Genesis,
        options: Options,
        memory_max: ByteCount,
    ) -> Result<Self, OpenError> {
        let mut largest = *genesis.parameters();
        // Governance may raise the size of blocks while the node runs.
        let bound = genesis
            .membership()
            .and_then(|rules| rules.upper_bound("block_bytes_max"));
        if let Some(bytes) = bound.and_then(|bound| bound.get().try_into().ok()) {
            largest.block_bytes_max = ByteCount::new(bytes);
        }
        let store = Store::open(dir, genesis.hash(), options)?;
        if store.head().is_none() {
            let state = genesis_state(genesis);
            let mut tree = StateTree::default();
            tree.update(&state.tree_changes());
            store.initialize(&state, tree.root())?;
        }
        let tree = store.load_tree()?;
        let head = store.head();
        let head = head.expect("an initialized store has a head");
        let store = Arc::new(store);
        let durable = DurableState(Arc::clone(&store));
        let rules = Rules::load(genesis, &durable)?;
        let schedule = &rules.config.consensus;
        let next = schedule
            .scheduled
            .map_or(schedule.current, |change| change.consensus);
        let min =
            memory_min(&largest, schedule.current.kind()).max(memory_min(&largest, next.kind()));
        if memory_max.get() > 0 && memory_max < min {
            return Err(OpenError::LowMemory {
                given: memory_max,
                min,
            });
        }
        let ledger = |tip| Ledger::new(tip, durable, memory_max.max(min));
        let ledger = if head.height.get() == 0 {
            ledger(Tip::genesis(genesis, tree))
        } else {
            let (tip, provable) = load_tip(&store, head, tree, rules)?;
            ledger(tip).with_provable(provable)
        };
        Ok(Self { ledger, store })
    }

    /// Returns the store, for readers and for the thread that commits blocks.
    pub fn store(&self) -> &Arc<Store> {
        &self.store
    }

    /// Returns a prover for the current state.
    pub fn prover(&self) -> Prover {
        Prover::new(Arc::clone(&self.store), self.ledger.provable().cloned())
    }

    /// Commits a final block to disk, and blocks until it is durable.
    pub fn commit(&mut self, batch: &CommitBatch) -> Result<(), CommitError> {
        self.store.commit(batch)?;
        self.ledger.commit(batch.block.header.height);
        Ok(())
    }
}

/// Formats a size as in the configuration file: in MiB if it is a multiple of one.
fn mebibytes(size: ByteCount) -> String {
    const MIB: u64 = 1024 * 1024;
    match size.get() {
        bytes if bytes % MIB == 0 => format!("{}MiB", bytes / MIB),
        bytes => format!("{bytes} bytes"),
    }
}

/// Returns the last block, and the state that its header commits to.
fn load_tip(
    store: &Store,
    head: Head,
    tree: StateTree,
    rules: Rules,
) -> Result<(Tip, ProvableState), OpenError> {
    let height = head.height;
    let missing = |what| OpenError::Missing { what, height };
    let block = store.block(height)?.ok_or(missing("block"))?;
    let receipts = store.receipts(height)?.ok_or(missing("receipts"))?;
    let certificate = store.certificate(height)?.ok_or(missing("certificate"))?;
    let mut before = tree.clone();
    before.update(&store.revert_write_set(height)?.tree_changes());
    let tip = Tip {
        block: head.block,
        height,
        time: block.header.time,
        receipts_root: receipts_root(&receipts),
        tree,
        header: Some(block.header.clone()),
        rules,
    };
    let provable = ProvableState::try_new(block.header, certificate, before);
    Ok((tip, provable.ok_or(OpenError::HistoryMismatch { height })?))
}
