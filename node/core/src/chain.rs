//! Chain threads of a node: they decide, execute and store blocks.
//!
//! ```text
//! peers ◀── messages ──▶ driver ──── work ────▶ execution ── final blocks ──▶ committer ─▶ feed ─▶ readers
//!                       (engine) ◀── events ──  (ledger)                         │
//!                          ▲                     ▲  │                            │
//!                          └─── has pending ──  pool                             │
//!                          ◀─────────────────── durable heights ─────────────────┘
//! ```
//!
//! # Transaction flow
//!
//! `⇒` marks a handover to another thread or task.
//!
//! 1. A client's transaction: `rpc::submit::submit_transaction` → `PoolHandle::submit`. A peer's:
//!    [`tx_gossip::run`](crate::tx_gossip::run) → `TxGossip::on_message` → the same.
//! 2. ⇒ `PoolThread::submit` queues it ⇒ the verifier checks signatures ⇒
//!    `PoolThread::complete` admits it to the mempool and responds to the client.
//! 3. ⇒ `TxGossip::on_ready` queues it for the peers.
//! 4. ⇒ `DriverThread::run` notifies the driver of pending transactions. When the engine
//!    proposes, `Driver::build` → `ProposalDelay::on_request` ⇒ `Execution::build` puts
//!    the best transactions into a block.
//!
//! # Block flow
//!
//! 1. The proposer: `Driver::on_built` broadcasts the compact block and logs the block;
//!    the engine signs the proposal.
//! 2. Other validators: `DriverThread::receive` → `Driver::on_compact` → `Driver::search_mempool`
//!    ⇒ `PoolThread::find` ⇒ `Driver::on_content_added`. `Driver::request_missing` requests the
//!    rest from peers.
//! 3. `Driver::continue_check` ⇒ `Execution::check` executes it ⇒ `Driver::on_checked`; the
//!    engine votes.
//! 4. `Driver::finalize_decided` ⇒ `Execution::finalize` applies it, and notifies mempool
//!    and driver ⇒ `Committer::commit` writes it to the store ⇒ `Feed::publish` shows it
//!    to readers.
//!
//! A node that is behind gets final blocks from `BlockServer` of a peer, and continues
//! with step 4: see [`pyralog_driver::block_sync`].
//!
//! Where the chain has forks, steps 1 to 3 differ: `Execution::build_unsealed` builds on the head, the driver
//! signs the block or [`Miner`] finds its nonce, and peers fetch it whole for `Execution::check_branch`. See
//! [`pyralog_forks`].
//!
//! In a cluster, only the active member runs a driver and executes blocks. `Replicator` takes the place of its
//! committer, and `MemberChain` commits on each member: see `chain/replication.rs`.
//!
//! Under `CometBFT`, `AbciThread` takes the place of all three threads.
//!
//! Votes go on while blocks are executed, and the next block is executed while the
//! last one is written. Readers see a block only once it is durable, and read from
//! the store, so they never wait for execution.

mod abci_thread;
mod block_server;
mod channels;
mod clock;
mod committer;
mod consensus_data;
mod driver_thread;
mod duty;
mod execution;
mod feed;
mod halt;
mod membership;
mod miner;
mod proposal_delay;
mod replication;
mod signer;
mod snapshot_writer;
#[cfg(test)]
mod tests;
mod verifier;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use pyralog_abci::ExternalApp;
use pyralog_consensus::Engine;
use pyralog_driver::{EngineSwitch, Executor, Settings, SignError, Signer};
use pyralog_p2p::Network;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{Address, BlockCount, Height};
use pyralog_safety::disk::Disk;
use pyralog_store::Store;
use pyralog_store::replica::{ChainReplica, OpenError};
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::{mpsc, watch};

pub use abci_thread::AbciThread;
pub use channels::Channels;
pub use clock::Clock;
pub use committer::Committer;
pub use consensus_data::ConsensusDataError;
pub use consensus_data::{
    ConsensusData, ConsensusDisk, has_recovered_guard, open_consensus_data, restore_guards,
    restore_logs, retire_guard, save_recovered_files,
};
pub use duty::{Duties, Duty, OpenDuty};
pub use feed::{ChainHead, Feed};
pub use halt::Halt;
pub use miner::{Miner, MinerSettings};
pub use proposal_delay::{proposal_delay, verifier_timeout};
pub use replication::RecoveredChain;
pub use signer::{GuardedKey, NodeSigner, RemoteSignerError, ValidatorKey};
pub use snapshot_writer::{SnapshotDemand, SnapshotWriter};

use crate::pool::PoolHandle;
use crate::sync_status::SyncStatus;
use crate::threads::{NamedThread, spawn};
use block_server::BlockServer;
use driver_thread::{DriverFactory, DriverInputs, DriverThread, Drivers};
use execution::Execution;
use proposal_delay::ProposalDelay;
use replication::{ChainParts, Replicator};
use verifier::SyncVerifier;

/// Capacity of the work queue of the ledger and of the event queue of the driver. More
/// than either ever contains: each work item yields one event, and an engine requests
/// validation only for the blocks that it stores.
const QUEUE_CAPACITY: usize = 256;
/// Maximum number of final blocks that wait for the disk. With one, execution waits for
/// each sync; with more than two, memory hides a slow disk.
const COMMIT_QUEUE_CAPACITY: usize = 2;

// While it executes a block, the ledger stores the blocks in this queue, the one that is
// being written, and the one whose durability event has not arrived yet.
const _: () = assert!(COMMIT_QUEUE_CAPACITY + 2 <= pyralog_chain::NOT_DURABLE_COUNT_MAX);

/// Components of a chain.
pub struct ChainComponents<E, S, D, N> {
    /// Settings of the driver.
    pub settings: Settings,
    /// Ledger with its store.
    pub replica: ChainReplica,
    /// ABCI application beside the ledger; `None` if the network has none.
    pub app: Option<ExternalApp>,
    /// Engine, signer and logs.
    pub duties: Duties<E, S, D>,
    /// Set while another member of the cluster is the active one.
    pub is_standby: Arc<AtomicBool>,
    /// Replaces the engine when governance changes the consensus.
    pub engine_switch: EngineSwitch<E>,
    /// `None` if the node does not mine.
    pub miner: Option<Arc<Miner>>,
    /// `None` for a node without peers.
    pub network: Option<Channels<N>>,
    /// Address that proposes blocks; `None` for full nodes.
    pub proposer: Option<Address>,
    /// Height of an upgrade that the operator ignores.
    pub skipped_upgrade: Option<Height>,
    /// Time that a block waits for more transactions.
    pub proposal_delay: Duration,
    /// See [`verifier_timeout`].
    pub verifier_timeout: Duration,
    /// Mempool.
    pub pool: PoolHandle,
    /// Publishes durable blocks.
    pub feed: Arc<Feed>,
    /// Metrics of the node.
    pub metrics: Arc<Metrics>,
    /// Sync status.
    pub syncing: Arc<SyncStatus>,
    /// Clock of the node.
    pub clock: Clock,
    /// Number of retained heights; `None` disables pruning.
    pub keep_blocks: Option<BlockCount>,
    /// `None` if the node writes no snapshots.
    pub snapshots: Option<SnapshotWriter>,
    /// `None` if the node exports no traces.
    pub traces: Option<Arc<crate::traces::TransactionTraces>>,
    /// Becomes true when the node stops.
    pub stop: watch::Receiver<bool>,
}

/// Error when starting the chain. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum ChainStartError {
    #[error(transparent)]
    /// The store cannot be read.
    Open(#[from] OpenError),
    #[error(transparent)]
    /// The driver cannot start.
    Driver(#[from] pyralog_driver::Halt),
    #[error(transparent)]
    /// The chain must not continue.
    Halt(#[from] Halt),
}

impl<E, S, D, N> ChainComponents<E, S, D, N>
where
    E: Engine + Send + 'static,
    S: Signer + Send + 'static,
    D: Disk + Send + 'static,
    N: Network,
{
    /// Starts the threads that decide, execute and commit blocks.
    #[expect(
        clippy::too_many_lines,
        reason = "it wires the parts together, top-down"
    )]
    pub fn start_threads(self) -> Result<Vec<NamedThread>, ChainStartError> {
        let rules = self.replica.ledger.rules();
        membership::check_upgrade(&rules.config, self.skipped_upgrade)?;
        membership::log_rules(None, rules, self.proposer);
        let last = last_block(&self.replica)?;
        let store = Arc::clone(self.replica.store());
        check_discarded_rounds(&self.settings, &store)?;
        let executor = Executor::new(self.replica.ledger, last);
        let factory = DriverFactory {
            settings: self.settings,
            engine_switch: self.engine_switch,
            clock: self.clock,
        };

        let (commits, blocks) = mpsc::channel(COMMIT_QUEUE_CAPACITY);
        let (events_in, events) = mpsc::channel(QUEUE_CAPACITY);
        let (work_in, work) = mpsc::channel(QUEUE_CAPACITY);
        let committer = Committer {
            store: Arc::clone(&store),
            feed: Arc::clone(&self.feed),
            metrics: Arc::clone(&self.metrics),
            keep_blocks: self.keep_blocks,
            snapshots: self.snapshots,
            traces: self.traces,
        };
        let durable_events = events_in.clone();
        let (drivers, link, committer) = match self.duties {
            Duties::Alone(duty) => {
                let started = factory.start(duty, executor.next_height_context())?;
                (
                    Drivers::One(Box::new(started)),
                    None,
                    spawn("committer", move |_| committer.run(blocks, &durable_events)),
                )
            }
            Duties::Member(groups, open) => {
                let parts = ChainParts {
                    committer,
                    pool: self.pool.clone(),
                    syncing: Arc::clone(&self.syncing),
                    validator: self.proposer,
                    skipped_upgrade: self.skipped_upgrade,
                };
                let (replicator, link) = Replicator::attach(groups.clone(), parts, executor.tip())?;
                self.is_standby.store(true, Ordering::Relaxed);
                let thread = spawn("replicator", move |runtime| {
                    runtime.block_on(replicator.run(blocks, durable_events))
                });
                (Drivers::InTurn(Box::new(groups), open), Some(link), thread)
            }
        };
        let execution = Execution {
            executor,
            app: self.app,
            followed: Vec::new(),
            proposer: self.proposer,
            miner: self.miner.as_ref().map(|miner| miner.settings.recipient),
            skipped_upgrade: self.skipped_upgrade,
            pool: self.pool.clone(),
            feed: Arc::clone(&self.feed),
            metrics: Arc::clone(&self.metrics),
            events: events_in.clone(),
            commits,
            link,
        };
        let (block_server, served) = BlockServer::new(store);
        let host = DriverThread {
            factory,
            is_standby: self.is_standby,
            is_member: matches!(drivers, Drivers::InTurn(..)),
            peers: BTreeMap::new(),
            network: self.network,
            proposal_delay: ProposalDelay::new(self.proposal_delay),
            verifier_timeout: self.verifier_timeout,
            block_server,
            miner: self.miner.clone(),
            feed: self.feed,
            verifier: SyncVerifier::new(events_in.clone()),
            pool: self.pool,
            metrics: self.metrics,
            syncing: self.syncing,
            clock: self.clock,
            work: work_in,
            events: events_in,
        };
        let mut threads = Vec::new();
        if let Some(miner) = &self.miner {
            threads.extend((0..miner.settings.thread_count).map(|index| {
                let (miner, stop) = (Arc::clone(miner), self.stop.clone());
                spawn("miner", move |_| {
                    miner.run_thread(index, &stop);
                    Ok(())
                })
            }));
        }
        let inputs = DriverInputs {
            events,
            block_responses: served,
            stop: self.stop,
        };
        threads.extend([
            spawn("driver", move |runtime| {
                match runtime.block_on(host.run(drivers, inputs)) {
                    Err(Halt::Driver(pyralog_driver::Halt::Signer(SignError::Interrupted))) => {
                        Ok(())
                    }
                    ended => ended,
                }
            }),
            spawn("execution", move |runtime| {
                runtime.block_on(execution.run(work))
            }),
            committer,
        ]);
        Ok(threads)
    }
}

/// Fails if the settings discard the round of a durable block.
fn check_discarded_rounds(settings: &Settings, store: &Store) -> Result<(), ChainStartError> {
    if let Some(rounds) = settings.discarded_rounds
        && let Some(certificate) = store.certificate(rounds.height).map_err(OpenError::from)?
        && rounds.contains(rounds.height, certificate.round())
    {
        let height = rounds.height;
        return Err(pyralog_driver::Halt::DiscardedFinal { height }.into());
    }
    Ok(())
}

/// Returns the last block and its quorum certificate.
fn last_block(replica: &ChainReplica) -> Result<Option<(Arc<Block>, Certificate)>, OpenError> {
    use pyralog_chain::Application;
    let height = replica.ledger.info().height;
    if height.get() == 0 {
        return Ok(None);
    }
    let missing = |what| OpenError::Missing { what, height };
    let store = replica.store();
    let certificate = store.certificate(height)?.ok_or(missing("certificate"))?;
    let block = store.block(height)?.ok_or(missing("block"))?;
    Ok(Some((Arc::new(block), certificate)))
}
