//! Commit thread: writes final blocks to the store, one after the other.

use std::sync::Arc;
use std::time::Instant;

use pyralog_chain::{ProvableState, Rules};
use pyralog_driver::DurableTip;
use pyralog_driver::Event;
use pyralog_failover::Tenure;
use pyralog_primitives::block::Block;
use pyralog_primitives::block::Header;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::{ChainState, StateKey};
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{BlockCount, DurationMs, Height};
use pyralog_store::{CommitError, PruneError, Store};
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::mpsc;
use tokio::sync::oneshot;

use super::feed::{ChainHead, Feed};
use super::halt::Halt;
use super::snapshot_writer::SnapshotWriter;
use crate::traces::TransactionTraces;

/// Result of the ledger. Only a cluster has other ones than blocks.
pub(crate) enum Commit {
    Block(Box<CommitRequest>, Box<DurableTip>),
    /// Best branch above the final blocks.
    Branch(Vec<Arc<Block>>),
    /// Begins a tenure. The reply says whether this member has all blocks of earlier ones.
    Barrier(Tenure, oneshot::Sender<bool>),
}

/// A final block that is not yet durable.
pub(crate) struct CommitRequest {
    pub(crate) batch: CommitBatch,
    /// Data that its header makes provable.
    pub(crate) provable: Option<ProvableState>,
    /// Parameters and validators after the block.
    pub(crate) rules: Rules,
}

/// Number of blocks between two pruning runs. Too low: the database compacts files all
/// the time. Too high: blocks beyond `keep_blocks` stay on disk for longer.
const PRUNE_INTERVAL: u64 = 256;

/// Distances from the oldest height at which the first blocks after a snapshot are committed.
const RESTORED_AGES: std::ops::Range<u64> = 2..16;

/// Commits final blocks and publishes them.
pub struct Committer {
    /// Store of the chain.
    pub store: Arc<Store>,
    /// Publishes durable blocks.
    pub feed: Arc<Feed>,
    /// Metrics of the node.
    pub metrics: Arc<Metrics>,
    /// Number of retained heights; `None` disables pruning.
    pub keep_blocks: Option<BlockCount>,
    /// `None` if the node writes no snapshots.
    pub snapshots: Option<SnapshotWriter>,
    /// `None` if the node exports no traces.
    pub traces: Option<Arc<TransactionTraces>>,
}

impl Committer {
    /// Commits blocks until the channel closes, and reports each to the driver. Queued blocks are committed first.
    pub(crate) fn run(
        mut self,
        mut blocks: mpsc::Receiver<Commit>,
        events: &mpsc::Sender<Event>,
    ) -> Result<(), Halt> {
        self.finish_pruning()?;
        while let Some(Commit::Block(block, _)) = blocks.blocking_recv() {
            let height = block.batch.block.header.height;
            self.commit(*block)?;
            // The receiver is gone once the driver has stopped.
            let _ = events.blocking_send(Event::Durable(height));
            self.prune(height)?;
        }
        Ok(())
    }

    /// Writes a block durably, and publishes it.
    pub(super) fn commit(&mut self, block: CommitRequest) -> Result<(), Halt> {
        let CommitRequest {
            batch,
            provable,
            rules,
        } = block;
        if let Some(snapshots) = &mut self.snapshots {
            snapshots.start_if_due(&self.store, &batch)?;
        }
        let start = Instant::now();
        self.store.commit(&batch).map_err(|error| match error {
            CommitError::Stopped(stopped) => Halt::Stopped(stopped),
            other => Halt::Commit(other),
        })?;
        self.metrics.store.observe_commit(start.elapsed());
        if let Some(traces) = &self.traces {
            traces.on_commit(&batch.block, start);
        }
        let header = &batch.block.header;
        let height = header.height;
        let chain = chain_state(&batch);
        self.update_metrics(header, &chain);
        let head = ChainHead {
            height,
            block: batch.certificate.block_id(),
            time: header.time,
            state_root: batch.state_root,
            chain,
            rules,
            provable,
        };
        self.feed.publish(head, header.clone(), batch.receipts);
        Ok(())
    }

    fn update_metrics(&self, header: &Header, chain: &ChainState) {
        self.metrics.store.set_durable_height(header.height);
        self.metrics.chain.set_base_fee(chain.base_fee);
        self.metrics.chain.set_burned(chain.burned);
        // Genesis may be long ago, so the first block has no meaningful interval.
        if header.height > Height::FIRST {
            let since = header
                .time
                .get()
                .saturating_sub(self.feed.head().time.get());
            let interval = DurationMs::new(since);
            self.metrics.consensus.observe_block_interval(interval);
        }
    }

    /// Returns the lowest height to retain as of the last pruning run, at a multiple of
    /// the interval.
    fn prune_height(&self, height: Height) -> Option<Height> {
        let keep = self.keep_blocks?;
        let pruned_at = height.get() - height.get() % PRUNE_INTERVAL;
        let oldest = pruned_at.saturating_sub(keep.get());
        (oldest > 0).then_some(Height::new(oldest))
    }

    /// Prunes old blocks, if that is due at this height.
    pub(super) fn prune(&self, height: Height) -> Result<(), Halt> {
        let oldest = self.store.oldest();
        // A store from a snapshot has the state of its oldest height, but not its block, which readers expect.
        let may_be_restored =
            oldest.get() > 0 && RESTORED_AGES.contains(&(height.get() - oldest.get()));
        if may_be_restored && matches!(self.store.certificate(oldest), Ok(None)) {
            return self.prune_below(Height::new(oldest.get() + 1));
        }
        match self.prune_height(height).filter(|due| *due > oldest) {
            None => Ok(()),
            Some(due) => self.prune_below(due),
        }
    }

    /// Completes the pruning that a killed node left unfinished after a commit.
    pub(super) fn finish_pruning(&self) -> Result<(), Halt> {
        let oldest = self.store.oldest();
        match self.prune_height(self.feed.head().height) {
            None => Ok(()),
            Some(due) => self.prune_below(due.max(oldest)),
        }
    }

    fn prune_below(&self, oldest: Height) -> Result<(), Halt> {
        match self.store.prune(oldest) {
            Ok(()) => {
                self.metrics.store.set_oldest_height(self.store.oldest());
                Ok(())
            }
            Err(PruneError::Stopped(stopped)) => Err(Halt::Stopped(stopped)),
            Err(error) => Err(Halt::Prune(error)),
        }
    }
}

/// Returns the chain state after the block.
pub(super) fn chain_state(batch: &CommitBatch) -> ChainState {
    let written = batch.write_set.get(&StateKey::Chain).flatten();
    let state = written.and_then(|value| ChainState::decode(value).ok());
    state.expect("execution writes it at the end of each block")
}
