//! Driver thread: connects the [`Driver`] to clock, network and mempool.
//!
//! Invariants:
//! - commands of the driver are executed in order;
//! - the thread never waits for the ledger, the disk of the store or a peer: their
//!   results arrive as events. It does wait for a [remote signer](super::signer), and for a
//!   [takeover](super::duty).

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use pyralog_consensus::Engine;
use pyralog_driver::block_sync::SyncMessage;
use pyralog_driver::{
    Driver, DriverCommand, EngineSwitch, Event, HeightContext, NetworkMessage, Now, Recipients,
    Settings, Signer,
};
use pyralog_driver::{STATUS_INTERVAL, Standby};
use pyralog_failover::{NetworkGroups, Tenure};
use pyralog_p2p::{Channel, Network, PeerId};
use pyralog_primitives::Height;
use pyralog_primitives::block::Block;
use pyralog_safety::disk::Disk;
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::MissedTickBehavior;

use super::block_server::{BlockRequest, BlockResponse, BlockServer, Content};
use super::channels::Channels;
use super::clock::Clock;
use super::duty::{Duty, OpenDuty};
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

/// Pause after a takeover that the ledger has not completed. Too low: CPU time while the node stops. Too high: the
/// next takeover comes later.
const RESUME_RETRY_INTERVAL: Duration = Duration::from_millis(20);

/// Interval at which the driver learns of responses that are still arriving. Too low: CPU time. Too high: they time out.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(250);

/// Driver with its first commands.
pub(super) type Started<E, S, D> = (Driver<E, S, D>, Vec<DriverCommand>);

/// Drivers that a thread runs.
pub(super) enum Drivers<E, S, D> {
    One(Box<Started<E, S, D>>),
    /// Renewed in each tenure of a member.
    InTurn(Box<NetworkGroups>, OpenDuty<E, S, D>),
}

/// Parts that all drivers of a node share.
pub(super) struct DriverFactory<E> {
    pub(super) settings: Settings,
    pub(super) engine_switch: EngineSwitch<E>,
    pub(super) clock: Clock,
}

impl<E: Engine> DriverFactory<E> {
    /// Starts a driver.
    pub(super) fn start<S: Signer, D: Disk>(
        &self,
        duty: Duty<E, S, D>,
        next: HeightContext,
    ) -> Result<Started<E, S, D>, pyralog_driver::Halt> {
        let now = Now {
            tick: self.clock.tick(),
            time: Clock::now(),
        };
        let (mut driver, first) = Driver::start(
            self.settings,
            duty.engine,
            duty.signer,
            duty.logs,
            next,
            now,
        )?;
        driver.set_engine_switch(self.engine_switch);

        Ok((driver, first))
    }
}

/// A driver with its environment.
pub(crate) struct DriverThread<E, N> {
    pub(super) factory: DriverFactory<E>,
    /// Set while another member of the cluster runs the driver.
    pub(super) is_standby: Arc<AtomicBool>,
    /// Set in a cluster, where readers see only what is replicated.
    pub(super) is_member: bool,
    /// Connected peers with the last height that each has announced, for the next driver.
    pub(super) peers: BTreeMap<PeerId, Option<Height>>,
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

impl<E: Engine, N: Network> DriverThread<E, N> {
    /// Runs until `stop` is set or an error occurs.
    pub(super) async fn run<S: Signer, D: Disk>(
        mut self,
        drivers: Drivers<E, S, D>,
        mut inputs: DriverInputs,
    ) -> Result<(), Halt> {
        let (groups, mut open) = match drivers {
            Drivers::One(started) => {
                return self
                    .run_driver(*started, &mut inputs, std::future::pending())
                    .await;
            }
            Drivers::InTurn(groups, open) => (groups, open),
        };
        while let Some(tenure) = self.stand_by(&groups, &mut inputs).await {
            match self
                .run_tenure(&groups, tenure, &mut open, &mut inputs)
                .await
            {
                Err(Halt::Driver(halt)) if halt.is_taken_over() => tracing::debug!("{halt}"),
                ended => ended?,
            }
            if !self.is_standby.swap(true, Ordering::Relaxed) && !*inputs.stop.borrow() {
                tracing::info!("this member stands by: another one is active");
            }
            self.proposal_delay.cancel();
            self.syncing.set_round_state(None);
            if let Some(miner) = &self.miner {
                miner.set_block(None);
            }
            self.submit_work(ExecutionTask::Suspend).await;
        }
        Ok(())
    }

    /// Serves the peers until this member becomes active. Returns `None` if the node stops.
    async fn stand_by(
        &mut self,
        groups: &NetworkGroups,
        inputs: &mut DriverInputs,
    ) -> Option<Tenure> {
        let (mut standby, mut tenure, height) =
            (Standby::default(), groups.tenure(), self.feed.head().height);
        if self
            .syncing
            .update(height.next().unwrap_or(height), height, false)
        {
            self.metrics.blocksync.set_syncing(false);
        }
        let mut status = tokio::time::interval(Duration::from_millis(STATUS_INTERVAL.get()));
        status.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut batch: Vec<_> = self.peers.keys().copied().map(Event::Connected).collect();
        loop {
            let (now, height) = (self.clock.tick(), self.feed.head().height);
            let commands = batch
                .drain(..)
                .filter_map(|event| standby.handle(now, height, event))
                .collect();
            self.execute_commands(commands).await;
            tokio::select! {
                biased;
                _ = inputs.stop.wait_for(|stop| *stop) => return None,
                tenure = tenure.wait_for(Option::is_some) => return *tenure.ok()?,
                _ = status.tick() => self.send_status(),
                Some(event) = inputs.events.recv() => batch.push(event),
                Some(served) = inputs.block_responses.recv() => batch.push(self.send_block_response(served)),
                event = next(&mut self.network) => match event {
                    Some((channel, event)) => self.receive(channel, event, &mut batch),
                    None => self.network = None,
                },
            }
            self.observe(&batch);
        }
    }

    fn send_status(&self) {
        self.send(
            Recipients::All,
            &SyncMessage::Status {
                height: self.feed.head().height,
            }
            .into(),
        );
    }

    /// Takes over from the last active member, and runs a driver until the tenure ends.
    async fn run_tenure<S: Signer, D: Disk>(
        &mut self,
        groups: &NetworkGroups,
        tenure: Tenure,
        open: &mut OpenDuty<E, S, D>,
        inputs: &mut DriverInputs,
    ) -> Result<(), Halt> {
        let Some(next) = self.resume_ledger(tenure, inputs).await else {
            // The ledger may have stopped, and then the node does.
            tokio::time::sleep(RESUME_RETRY_INTERVAL).await;
            return Ok(());
        };
        let Some(duty) = open(&next.consensus, tenure)? else {
            return Ok(());
        };
        let (height, signs) = (next.height, duty.signer.is_some());
        let mut started = self.factory.start(duty, next)?;
        started.0.on_takeover();
        self.is_standby.store(false, Ordering::Relaxed);
        if signs {
            tracing::info!(term = tenure.term, %height, "this member signs for the validator");
        } else {
            tracing::info!(term = tenure.term, %height, "this member follows the network for its cluster");
        }
        let mut current = groups.tenure();
        let ended = async move { drop(current.wait_for(|current| *current != Some(tenure)).await) };
        self.run_driver(started, inputs, ended).await
    }

    /// Waits until the ledger continues after the last block of the cluster. Discards the results for earlier drivers.
    async fn resume_ledger(
        &mut self,
        tenure: Tenure,
        inputs: &mut DriverInputs,
    ) -> Option<HeightContext> {
        let (sender, resumed) = oneshot::channel();
        let work = self.work.clone();
        let mut resumed = pin!(async move {
            work.send(ExecutionTask::Resume(tenure, sender))
                .await
                .ok()?;
            resumed.await.ok()
        });
        let next = loop {
            tokio::select! {
                next = &mut resumed => break next,
                Some(event) = inputs.events.recv() => self.observe(&[event]),
            }
        };
        // The ledger has sent all its events by now. Later ones answer requests that the next driver does not know.
        while let Ok(event) = inputs.events.try_recv() {
            self.observe(&[event]);
        }
        next
    }

    /// Runs a driver until `stop` is set, `ended` completes, or an error occurs.
    async fn run_driver<S: Signer, D: Disk>(
        &mut self,
        started: Started<E, S, D>,
        inputs: &mut DriverInputs,
        ended: impl Future<Output = ()>,
    ) -> Result<(), Halt> {
        let ((mut driver, first), mut ended) = (started, pin!(ended));
        self.update_sync_status(&driver);
        self.execute_commands(first).await;
        let mut known: Vec<_> = self
            .pool
            .has_pending()
            .then_some(Event::TransactionPending)
            .into_iter()
            .collect();
        for (&from, height) in &self.peers {
            known.push(Event::Connected(from));
            known.extend(height.map(|height| Event::Received {
                from,
                message: Box::new(SyncMessage::Status { height }.into()),
            }));
        }
        if !known.is_empty() {
            self.step_driver(&mut driver, known).await?;
        }
        let mut idle_at = Some(Instant::now() + IDLE_DELAY);
        let mut progress = tokio::time::interval(PROGRESS_INTERVAL);
        progress.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            if idle_at.take_if(|at| *at <= Instant::now()).is_some() {
                driver.sync_guard()?;
            }
            let mut batch = Vec::new();
            let due = sleep(driver.next_wake().map(|at| self.clock.until(at)));
            let until = |at: Instant| at.saturating_duration_since(Instant::now());
            let idle = sleep(idle_at.map(until));
            let build = sleep(self.proposal_delay.next_wake().map(until));
            tokio::select! {
                biased;
                // Also completes if the sender is dropped.
                _ = inputs.stop.wait_for(|stop| *stop) => return Ok(()),
                () = &mut ended => return Ok(()),
            _ = progress.tick() => self.report_progress(&driver, &mut batch),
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
            self.receive_ready(inputs, &mut batch);
            self.step_driver(&mut driver, batch).await?;
            self.build_if_due().await;
            idle_at = Some(Instant::now() + IDLE_DELAY);
        }
    }

    /// Publishes the state of the round, and adds the bytes that have arrived from each peer to a batch.
    fn report_progress<S: Signer, D: Disk>(
        &self,
        driver: &Driver<E, S, D>,
        batch: &mut Vec<Event>,
    ) {
        self.syncing.set_round_state(driver.round_state());
        for (from, bytes) in self
            .network
            .iter()
            .flat_map(|network| network.queries.take_received_bytes())
        {
            self.syncing.add_received(bytes);
            batch.push(Event::Receiving { from, bytes });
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

    /// Keeps the state that outlasts a driver up to date.
    fn observe(&mut self, batch: &[Event]) {
        for event in batch {
            match event {
                Event::Verified(_) => self.verifier.on_verified(),
                Event::Connected(peer) => drop(self.peers.insert(*peer, None)),
                Event::Disconnected(peer) => {
                    self.peers.remove(peer);
                    self.block_server.on_disconnected(*peer);
                }
                Event::Received { from, message } => {
                    if let NetworkMessage::Sync(SyncMessage::Status { height }) = **message {
                        self.peers
                            .entry(*from)
                            .and_modify(|known| *known = Some(height));
                    }
                }
                _ => {}
            }
        }
    }

    /// Passes events to the driver and executes its commands.
    async fn step_driver<S: Signer, D: Disk>(
        &mut self,
        driver: &mut Driver<E, S, D>,
        mut batch: Vec<Event>,
    ) -> Result<(), Halt> {
        self.observe(&batch);
        loop {
            let now = Now {
                tick: self.clock.tick(),
                time: Clock::now(),
            };
            let commands = driver.handle(now, std::mem::take(&mut batch))?;
            self.execute_commands(commands).await;
            if !driver.is_waiting_for_disk() {
                break;
            }
        }
        self.update_sync_status(driver);
        Ok(())
    }

    fn update_sync_status<S: Signer, D: Disk>(&self, driver: &Driver<E, S, D>) {
        let is_syncing = driver.is_syncing();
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
                    bytes_max,
                } => self.block_server.on_request(BlockRequest {
                    peer: to,
                    from,
                    content: Content::Blocks {
                        request,
                        count,
                        bytes_max,
                    },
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
                    if !self.is_member {
                        self.feed.publish_branch(blocks);
                    }
                }
                DriverCommand::AddLateVotes(votes) => {
                    self.submit_work(ExecutionTask::AddLateVotes(votes)).await;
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
