//! Driver thread: connects the [`Driver`] to clock, network and mempool.
//!
//! Invariants:
//! - commands of the driver are executed in order;
//! - the thread never waits for the ledger, the disk of the store or a peer: their
//!   results arrive as events. It does wait for a [remote signer](super::signer).

use std::sync::Arc;
use std::time::{Duration, Instant};

use pyralog_consensus::Engine;
use pyralog_driver::{Driver, DriverCommand, Event, NetworkMessage, Now, Recipients, Signer};
use pyralog_p2p::{Channel, Network};
use pyralog_primitives::block::Block;
use pyralog_safety::disk::Disk;
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::{mpsc, watch};

use super::block_server::{BlockRequest, BlockResponse, BlockServer, Content};
use super::channels::Channels;
use super::clock::Clock;
use super::execution::ExecutionTask;
use super::feed::Feed;
use super::halt::Halt;
use super::miner::Miner;
use super::proposal_delay::{BuildRequest, ProposalDelay};
use super::verifier::SyncVerifier;
use crate::pool::PoolHandle;
use crate::sync_status::SyncStatus;

/// Maximum number of events per batch. Events are handled together so that their
/// signatures are verified together. Too high: the first event waits for the last.
const BATCH_COUNT_MAX: usize = 256;
/// Idle time before the node syncs the signing guard. Too low: the sync delays the next
/// vote. Too high: a power failure that also corrupts a log loses more of the guard.
const IDLE_DELAY: Duration = Duration::from_millis(2);

/// A driver with its environment.
pub(crate) struct DriverThread<E, S, D, N> {
    pub(crate) driver: Driver<E, S, D>,
    /// Commands that the driver returned at its start.
    pub(crate) startup_commands: Vec<DriverCommand>,
    /// `None` for a node without peers.
    pub(crate) network: Option<Channels<N>>,
    pub(super) proposal_delay: ProposalDelay,
    pub(super) verifier_timeout: Duration,
    pub(super) block_server: BlockServer,
    pub(super) miner: Option<Arc<Miner>>,
    pub(super) feed: Arc<Feed>,
    pub(super) verifier: SyncVerifier,
    pub(crate) pool: PoolHandle,
    pub(crate) metrics: Arc<Metrics>,
    /// Sync status for other parts of the node.
    pub(crate) syncing: Arc<SyncStatus>,
    pub(crate) clock: Clock,
    pub(crate) work: mpsc::Sender<ExecutionTask>,
    /// Event queue for asynchronous results.
    pub(crate) events: mpsc::Sender<Event>,
}

/// Inputs of the driver thread, besides peer messages.
pub(crate) struct DriverInputs {
    pub(crate) events: mpsc::Receiver<Event>,
    /// Block responses for peers.
    pub(super) block_responses: mpsc::Receiver<BlockResponse>,
    pub(crate) stop: watch::Receiver<bool>,
}

impl<E: Engine, S: Signer, D: Disk, N: Network> DriverThread<E, S, D, N> {
    /// Runs until `stop` is set or an error occurs.
    pub(crate) async fn run(mut self, mut inputs: DriverInputs) -> Result<(), Halt> {
        self.update_sync_status();
        let first = std::mem::take(&mut self.startup_commands);
        self.execute_commands(first).await;
        if self.pool.has_pending() {
            self.step_driver(vec![Event::TransactionPending]).await?;
        }
        let mut idle_at = Some(Instant::now() + IDLE_DELAY);
        loop {
            if idle_at.take_if(|at| *at <= Instant::now()).is_some() {
                self.driver.sync_guard()?;
            }
            let mut batch = Vec::new();
            let due = sleep(self.driver.next_wake().map(|at| self.clock.until(at)));
            let until = |at: Instant| at.saturating_duration_since(Instant::now());
            let idle = sleep(idle_at.map(until));
            let build = sleep(self.proposal_delay.next_wake().map(until));
            tokio::select! {
                biased;
                // Also completes if the sender is dropped.
                _ = inputs.stop.wait_for(|stop| *stop) => return Ok(()),
                event = inputs.events.recv() => match event {
                    Some(event) => batch.push(event),
                    None => return Ok(()),
                },
                () = self.pool.wait_for_pending() => batch.push(Event::TransactionPending),
                event = next(&mut self.network) => match event {
                    Some((channel, event)) => self.receive(channel, event, &mut batch),
                    // The network has stopped.
                    None => self.network = None,
                },
                Some(served) = inputs.block_responses.recv() => batch.push(self.send_block_response(served)),
                block = next_mined(self.miner.as_deref()) => batch.push(Event::Mined(block)),
                () = build => {}
                () = due => {}
                () = idle => continue,
            }
            self.receive_ready(&mut inputs, &mut batch);
            self.step_driver(batch).await?;
            self.build_if_due().await;
            idle_at = Some(Instant::now() + IDLE_DELAY);
        }
    }

    /// Adds the events that are available without waiting, from each source.
    fn receive_ready(&mut self, inputs: &mut DriverInputs, batch: &mut Vec<Event>) {
        while batch.len() < BATCH_COUNT_MAX
            && let Ok(event) = inputs.events.try_recv()
        {
            batch.push(event);
        }
        let ready = self.network.as_mut().map(Channels::take_ready);
        for (channel, event) in ready.into_iter().flatten() {
            self.receive(channel, event, batch);
        }
        while let Ok(served) = inputs.block_responses.try_recv() {
            batch.push(self.send_block_response(served));
        }
    }

    fn send_block_response(&mut self, response: BlockResponse) -> Event {
        let BlockResponse { to, message, bytes } = response;
        self.block_server.on_response_read(to);
        self.send(Recipients::Peer(to), &message);
        Event::Served { to, bytes }
    }

    /// Passes events to the driver and executes its commands.
    async fn step_driver(&mut self, mut batch: Vec<Event>) -> Result<(), Halt> {
        for event in &batch {
            match event {
                Event::Verified(_) => self.verifier.on_verified(),
                Event::Disconnected(peer) => self.block_server.on_disconnected(*peer),
                _ => {}
            }
        }
        loop {
            let now = Now {
                tick: self.clock.tick(),
                time: Clock::now(),
            };
            let commands = self.driver.handle(now, std::mem::take(&mut batch))?;
            self.execute_commands(commands).await;
            if !self.driver.is_waiting_for_disk() {
                break;
            }
        }
        self.update_sync_status();
        Ok(())
    }

    fn update_sync_status(&self) {
        let (driver, is_syncing) = (&self.driver, self.driver.is_syncing());
        let (next, target) = (driver.height(), driver.highest_known_height());
        if self.syncing.update(next, target, is_syncing) {
            self.metrics.blocksync.set_syncing(is_syncing);
        }
    }

    async fn execute_commands(&mut self, commands: Vec<DriverCommand>) {
        for command in commands {
            match command {
                DriverCommand::Send { to, message } => self.send(to, &message),
                DriverCommand::Build { evidence, is_empty } => {
                    let request = BuildRequest { evidence, is_empty };
                    self.proposal_delay.on_request(request);
                    self.build_if_due().await;
                }
                DriverCommand::Check(body) => self.submit_work(ExecutionTask::Check(body)).await,
                DriverCommand::Finalize { body, certificate } => {
                    let count = body.block.transactions.len();
                    self.proposal_delay.on_decided(count, Instant::now());
                    self.submit_work(ExecutionTask::Finalize { body, certificate })
                        .await;
                }
                DriverCommand::ResolveShortIds { from, block, ids } => {
                    let pool = self.pool.clone();
                    self.spawn_event(async move {
                        let ids = pool.resolve_short_ids(ids).await;
                        Event::ShortIdsResolved { from, block, ids }
                    });
                }
                DriverCommand::SearchMempool {
                    block,
                    transactions,
                } => {
                    let (pool, timeout) = (self.pool.clone(), self.verifier_timeout);
                    self.spawn_event(async move {
                        let transactions = pool.find(transactions, timeout).await;
                        Event::MempoolSearched {
                            block,
                            transactions,
                        }
                    });
                }
                DriverCommand::Serve {
                    to,
                    request,
                    from,
                    count,
                } => self.block_server.on_request(BlockRequest {
                    peer: to,
                    from,
                    content: Content::Blocks { request, count },
                }),
                DriverCommand::ServeHeaders { to, from } => {
                    self.block_server.on_request(BlockRequest {
                        peer: to,
                        from,
                        content: Content::Headers,
                    });
                }
                DriverCommand::BuildUnsealed { draft, evidence } => {
                    self.submit_work(ExecutionTask::BuildUnsealed { draft, evidence })
                        .await;
                }
                DriverCommand::CheckBranch { ancestors, body } => {
                    self.submit_work(ExecutionTask::CheckBranch { ancestors, body })
                        .await;
                }
                DriverCommand::Mine(block) => {
                    if let Some(miner) = &self.miner {
                        miner.set_block(block);
                    }
                }
                DriverCommand::PublishBranch(blocks) => {
                    self.submit_work(ExecutionTask::FollowHead(blocks.clone()))
                        .await;
                    self.feed.publish_branch(blocks);
                }
                DriverCommand::AddOwnVote(vote) => {
                    self.submit_work(ExecutionTask::AddOwnVote(vote)).await;
                }
                DriverCommand::Verify(response) => self.verifier.verify(response),
                DriverCommand::Report { peer, violation } => {
                    if let Some(network) = &self.network {
                        network.report(peer, &violation.to_string());
                    }
                }
                DriverCommand::Warn(warning) => tracing::error!("{warning}"),
            }
        }
    }

    /// Runs a task in the background, and queues its result for the driver.
    fn spawn_event(&self, task: impl Future<Output = Event> + Send + 'static) {
        let events = self.events.clone();
        tokio::spawn(async move {
            // The receiver is gone once the driver has stopped.
            let _ = events.send(task.await).await;
        });
    }

    async fn build_if_due(&mut self) {
        if let Some(request) = self.proposal_delay.take_due(Instant::now()) {
            self.submit_work(ExecutionTask::Build(request)).await;
        }
    }

    /// Queues work for the ledger. If its thread has stopped, it has reported the error.
    async fn submit_work(&self, work: ExecutionTask) {
        let _ = self.work.send(work).await;
    }

    fn send(&self, to: Recipients, message: &NetworkMessage) {
        if let Some(network) = &self.network {
            let to = match to {
                Recipients::All => None,
                Recipients::Peer(peer) => Some(peer),
            };
            network.send(message.channel(), to, message.encode());
        }
    }

    fn receive(&self, channel: Channel, event: pyralog_p2p::Event, batch: &mut Vec<Event>) {
        match event {
            // Peers connect and disconnect on all channels; this one disconnects last.
            pyralog_p2p::Event::Connected(peer) if channel == Channel::Queries => {
                batch.push(Event::Connected(peer));
            }
            pyralog_p2p::Event::Disconnected(peer) if channel == Channel::Queries => {
                batch.push(Event::Disconnected(peer));
            }
            pyralog_p2p::Event::Connected(_) | pyralog_p2p::Event::Disconnected(_) => {}
            pyralog_p2p::Event::Received { from, bytes } => {
                match NetworkMessage::decode(channel, &bytes) {
                    Ok(message) => {
                        let message = Box::new(message);
                        batch.push(Event::Received { from, message });
                    }
                    Err(error) => {
                        if let Some(network) = &self.network {
                            network.report(
                                from,
                                &format!("undecodable message on the {channel} channel: {error}"),
                            );
                        }
                    }
                }
            }
        }
    }
}

/// Waits for the next network event; never completes without a network.
async fn next<N: Network>(
    network: &mut Option<Channels<N>>,
) -> Option<(Channel, pyralog_p2p::Event)> {
    match network {
        Some(network) => network.next().await,
        None => std::future::pending().await,
    }
}

/// Waits for a mined block; never completes without a miner.
async fn next_mined(miner: Option<&Miner>) -> Arc<Block> {
    match miner {
        Some(miner) => miner.next_block().await,
        None => std::future::pending().await,
    }
}

async fn sleep(span: Option<Duration>) {
    match span {
        Some(span) => tokio::time::sleep(span).await,
        None => std::future::pending().await,
    }
}
