//! The driver: starts heights and applies events and effects in order.

mod blocks;
mod effects;
mod forks;
mod heights;
mod late_votes;
mod receive;
mod relay;
mod short_ids;
mod startup_sync;
mod sync;

use std::collections::{BTreeMap, VecDeque};

use crate::block_sync::{BlockSync, DeferredResponse, RequestId, SyncMessage, VerifiedBlock};
use crate::relay::{INVENTORY_INTERVAL, Relay, Source};
use pyralog_consensus::{Effect, Engine, Input, Now, Record, Tick, Timer};
use pyralog_genesis::Consensus;
use pyralog_p2p::PeerId;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::vote::{Evidence, Offence};
use pyralog_primitives::{Address, BlockId, DurationMs, Height};
use pyralog_safety::disk::Disk;

use self::forks::Forks;
use self::short_ids::Reconstructions;
use self::startup_sync::StartupSync;
use crate::candidates::Candidates;
use crate::discarded_rounds::DiscardedRounds;
use crate::error::{Halt, Violation, Warning};
use crate::events::{DriverCommand, Event, HeightContext, Recipients, Settings};
use crate::logs::ConsensusLogs;
use crate::message::NetworkMessage;
use crate::peers::PeerBudgets;
use crate::signer::Signer;
use crate::verifier::CachingVerifier;

/// Maximum number of final blocks that are not durable yet while the next one is being
/// decided. There is one log more than that.
pub const NON_DURABLE_COUNT_MAX: u64 = 1;
/// Time for which a starting node waits for peers to announce their heights, before it
/// votes. Too low: a validator votes at heights that are already decided. Too high: a
/// network whose validators all start at once stands still for longer.
pub const STATUS_TIMEOUT: DurationMs = DurationMs::new(1_000);
/// Interval at which a node announces its height. Too low: more messages. Too high: a
/// node that has fallen behind on a quiet chain notices it late.
pub const STATUS_INTERVAL: DurationMs = DurationMs::new(1_000);

/// Bits for the number of block requests in one millisecond; a node never sends more.
const REQUESTS_PER_MS_BITS: u32 = 16;

/// Function that replaces an engine with that of another consensus, for the validator with this address.
pub type EngineSwitch<E> = fn(&mut E, &Consensus, Option<Address>);

/// Drives one consensus engine. See the [crate].
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub struct Driver<E, S, D> {
    settings: Settings,
    engine: E,
    engine_switch: Option<EngineSwitch<E>>,
    /// The engine of the current era, if the chain has forks and the engine has started.
    forks: Option<Box<Forks>>,
    /// Last height of an earlier engine. It must be durable before the next engine uses the logs.
    handover_height: Height,
    signer: Option<S>,
    verifier: CachingVerifier,
    logs: ConsensusLogs<D>,
    /// The height that is being decided or finalized.
    current: HeightContext,
    stage: Stage,
    /// State of the startup sync. The node signs nothing until it is complete.
    startup_sync: Option<StartupSync>,
    /// Set if the validator signs nothing at this height, because the log has lost
    /// records of it or cannot be written.
    is_abstaining: bool,
    /// Last height that the engine has started with all its records.
    attended_height: Option<Height>,
    /// Set if that was so at the previous height.
    has_attended_parent: bool,
    /// Rounds that the log of the current height discards.
    discarded_rounds: Option<DiscardedRounds>,
    /// Set if the mempool has reported pending transactions.
    has_pending: bool,
    durable_height: Height,
    /// Set while the engine waits for a block that the ledger was not asked for yet.
    is_build_requested: bool,
    relay: Relay,
    candidates: Candidates,
    reconstructions: Reconstructions,
    /// The last final block.
    last_final_block: Option<BlockId>,
    /// Certificate of the last final block, until the block is durable.
    pending_certificate: Option<Certificate>,
    peers: PeerBudgets,
    sync: BlockSync<VerifiedBlock>,
    /// Responses that wait for their validators; `sync` bounds their total length.
    deferred_responses: BTreeMap<RequestId, DeferredResponse>,
    /// Last height whose certificate the engine received from block sync.
    certified_height: Option<Height>,
    evidence: BTreeMap<Offence, Evidence>,
    timers: BTreeMap<TimerKind, Tick>,
    now: Now,
    /// Events that wait for effects of earlier ones.
    deferred_events: Vec<Event>,
    inputs: VecDeque<Input>,
    effects: VecDeque<Effect>,
    commands: Vec<DriverCommand>,
}

/// Stage of a height.
#[derive(Debug)]
enum Stage {
    /// Waits until enough earlier blocks are durable, or for the startup sync.
    Waiting,
    /// The engine is deciding the height.
    Deciding,
    /// The height is decided; its block is incomplete.
    Decided(Certificate),
    /// The ledger is finalizing the block.
    Finalizing,
}

/// Policy for blocking disk syncs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiskSyncPolicy {
    Always,
    /// Only if no commands are pending, because those need not wait for the disk.
    WhenIdle,
}

/// Purpose of a timer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum TimerKind {
    Engine(Timer),
    /// Requests final blocks.
    Sync,
    /// Announces the local height.
    Status,
    /// Ends the startup sync.
    StartupSync,
    /// Wakes the engine for forks.
    Forks,
    /// Sends the inventory of the relay.
    Inventory,
    /// Passes the stored messages to the engine again.
    Redelivery,
    /// Ends the wait for the precommits of the parent.
    LateVotes,
}

impl<E: Engine, S: Signer, D: Disk> Driver<E, S, D> {
    /// Creates a driver for this engine and returns its first commands. The node is a
    /// validator if there is a signer. The chain must be durable up to the height before
    /// `next`.
    pub fn start(
        settings: Settings,
        engine: E,
        mut signer: Option<S>,
        logs: ConsensusLogs<D>,
        next: HeightContext,
        now: Now,
    ) -> Result<(Self, Vec<DriverCommand>), Halt> {
        // The host checks the blocks that are durable.
        if let Some(rounds @ DiscardedRounds { height, .. }) = settings.discarded_rounds
            && logs
                .certificate(height)
                .is_some_and(|one| rounds.contains(height, one.round()))
        {
            return Err(Halt::DiscardedFinal { height });
        }
        if let Some(signer) = &mut signer {
            replay_to_guard(signer, &logs)?;
        }
        let durable = next.height.previous().unwrap_or_default();
        let mut driver = Self {
            settings,
            engine,
            engine_switch: None,
            forks: None,
            handover_height: durable,
            signer,
            verifier: CachingVerifier::default(),
            logs,
            current: next,
            stage: Stage::Waiting,
            startup_sync: None,
            is_abstaining: false,
            attended_height: None,
            has_attended_parent: false,
            discarded_rounds: None,
            has_pending: false,
            durable_height: durable,
            is_build_requested: false,
            relay: Relay::default(),
            candidates: Candidates::default(),
            reconstructions: Reconstructions::default(),
            last_final_block: None,
            pending_certificate: None,
            peers: PeerBudgets::default(),
            // A later process starts at a later time, so its request ids are higher.
            sync: BlockSync::new(RequestId::new(now.time.get() << REQUESTS_PER_MS_BITS)),
            deferred_responses: BTreeMap::new(),
            certified_height: None,
            evidence: BTreeMap::new(),
            timers: BTreeMap::new(),
            now,
            deferred_events: Vec::new(),
            inputs: VecDeque::new(),
            effects: VecDeque::new(),
            commands: Vec::new(),
        };
        driver.relay.advance(&driver.current);
        if settings.has_peers {
            driver.set_timer(TimerKind::Inventory, INVENTORY_INTERVAL);
            driver.set_timer(TimerKind::Status, STATUS_INTERVAL);
            driver.start_startup_sync();
            driver.start_height_if_ready()?;
        } else {
            driver.end_startup_sync()?;
        }
        driver.run(DiskSyncPolicy::Always)?;
        let commands = std::mem::take(&mut driver.commands);
        Ok((driver, commands))
    }

    /// Lets the driver follow changes of the consensus. Without this, it halts at the first one.
    pub fn set_engine_switch(&mut self, switch: EngineSwitch<E>) {
        self.engine_switch = Some(switch);
    }

    /// Handles events and returns commands. If some commands can be carried out before a
    /// disk sync, returns only those. The next call returns the rest; [`Self::next_wake`]
    /// then requests it without delay.
    pub fn handle(
        &mut self,
        now: Now,
        events: impl IntoIterator<Item = Event>,
    ) -> Result<Vec<DriverCommand>, Halt> {
        self.now = now;
        self.deferred_events.extend(events);
        // Effects of the previous call come before new events.
        if self.run(DiskSyncPolicy::WhenIdle)? {
            let events = std::mem::take(&mut self.deferred_events);
            self.handle_events(events)?;
            self.run(DiskSyncPolicy::WhenIdle)?;
        }
        self.flush_relay();
        Ok(std::mem::take(&mut self.commands))
    }

    /// Reports whether effects or events wait for a disk sync.
    pub fn is_waiting_for_disk(&self) -> bool {
        !(self.effects.is_empty() && self.deferred_events.is_empty())
    }

    /// Syncs the guard, so that it contains all signed statements without the help of the
    /// logs. Call this when idle, after the returned commands were carried out. Safety
    /// does not depend on it.
    pub fn sync_guard(&mut self) -> Result<(), Halt> {
        if self.forks.is_some() {
            self.sync_log()?;
        }
        match &mut self.signer {
            Some(signer) => signer.sync().map_err(Halt::Signer),
            None => Ok(()),
        }
    }

    /// Returns the time at which to call [`Self::handle`] even without events.
    pub fn next_wake(&self) -> Option<Tick> {
        if self.is_waiting_for_disk() {
            Some(self.now.tick)
        } else {
            let timers = self.timers.values().copied();
            timers.chain(self.candidates.next_wake()).min()
        }
    }

    /// Returns the height that is being decided.
    pub const fn height(&self) -> Height {
        self.current.height
    }

    /// Reports whether the startup sync is in progress.
    pub const fn is_in_startup_sync(&self) -> bool {
        self.startup_sync.is_some()
    }

    /// Reports whether this node is, or may be, behind the chain. This includes a full
    /// node to which no peer has announced its height yet.
    pub fn is_syncing(&self) -> bool {
        let is_lost =
            self.signer.is_none() && !self.settings.is_miner && !self.sync.has_any_peer_height();
        let is_behind = self.sync.highest_known_height() > self.current.height;
        self.settings.has_peers && (self.is_in_startup_sync() || is_lost || is_behind)
    }

    /// Returns the highest known height of the chain.
    pub fn highest_known_height(&self) -> Height {
        let own = self.current.height.previous().unwrap_or_default();
        self.sync.highest_known_height().max(own)
    }

    fn handle_events(&mut self, events: Vec<Event>) -> Result<(), Halt> {
        let mut messages = Vec::new();
        for event in events {
            match event {
                Event::Received { from, message } => match *message {
                    NetworkMessage::Consensus(message) => {
                        messages.push((Source::Signer(from), message));
                    }
                    NetworkMessage::Relay(message) => {
                        self.on_relay_message(from, message, &mut messages);
                    }
                    NetworkMessage::Block(message) => self.on_block_message(from, message)?,
                    NetworkMessage::Sync(message) => self.on_sync_message(from, message)?,
                },
                other => self.handle_event(other)?,
            }
        }
        self.on_consensus_messages(messages);
        self.fire_timers()?;
        self.build_if_requested();
        // Peers need not wait for the disk.
        self.flush_relay();
        if self.forks.is_some() {
            self.apply_synced_block()?;
            self.start_height_if_ready()?;
        }
        Ok(())
    }

    fn handle_event(&mut self, event: Event) -> Result<(), Halt> {
        match event {
            Event::Connected(peer) => {
                self.peers.add(peer);
                self.sync.on_connected(peer);
                self.relay.on_connected(peer);
                self.send_inventory(Recipients::Peer(peer));
                self.send(Recipients::Peer(peer), self.status_message());
                self.step_forks(pyralog_forks::Input::Connected(peer))?;
            }
            Event::Disconnected(peer) => {
                self.step_forks(pyralog_forks::Input::Disconnected(peer))?;
                self.peers.remove(peer);
                self.relay.on_disconnected(peer);
                self.candidates.remove_holder(&peer);
                self.sync.on_disconnected(peer);
                self.request_if_behind();
                self.check_startup_sync()?;
            }
            Event::Received { .. } => {} // Handled together, see above.
            Event::Receiving { from, bytes } => self.sync.on_receiving(from, bytes, self.now.tick),
            Event::TransactionPending => {
                self.has_pending = true;
                self.inputs.push_back(Input::TransactionPending);
            }
            Event::Built(block) => self.on_built(&block)?,
            Event::Checked { block, is_valid } => self.on_checked(block, is_valid),
            Event::BuiltUnsealed(block) => self.on_built_unsealed(block)?,
            Event::Mined(block) => self.on_sealed(block)?,
            Event::BranchChecked { block, is_valid } => {
                self.step_forks(pyralog_forks::Input::Checked { block, is_valid })?;
            }
            Event::Finalized { next, has_pending } => {
                self.has_pending = has_pending;
                self.on_finalized(*next)?;
            }
            Event::Durable(height) => {
                self.durable_height = self.durable_height.max(height);
                self.logs.on_durable(height);
                let pending_height = self.pending_certificate.as_ref().map(Certificate::height);
                if pending_height.is_some_and(|pending_height| pending_height <= height) {
                    self.pending_certificate = None;
                }
                if self.forks.is_some() && !self.is_behind() {
                    // A peer that lags can get this block only by block sync from now on.
                    self.send(Recipients::All, self.status_message());
                }
                self.apply_synced_block()?;
                self.start_height_if_ready()?;
            }
            Event::Verified(response) => self.on_verified(response)?,
            Event::Served { to, bytes } => self.peers.on_served(to, bytes, self.now.tick),
            Event::ShortIdsResolved { from, block, ids } => {
                self.on_short_ids_resolved(from, block, ids)?;
            }
            Event::MempoolSearched {
                block,
                transactions,
            } => {
                let added = self.candidates.add_from_mempool(&block, transactions);
                self.on_content_added(block, &added)?;
            }
        }
        Ok(())
    }

    /// Applies effects and runs the engine until there is nothing left to do, or a disk
    /// sync must wait. Returns `true` if nothing is left.
    fn run(&mut self, policy: DiskSyncPolicy) -> Result<bool, Halt> {
        loop {
            let is_busy = policy == DiskSyncPolicy::WhenIdle && !self.commands.is_empty();
            let next = self.effects.front();
            if is_busy && next.is_some_and(|effect| self.needs_disk_sync(effect)) {
                return Ok(false);
            }
            if let Some(effect) = self.effects.pop_front() {
                self.apply(effect)?;
            } else if let Some(input) = self.inputs.pop_front() {
                let mut effects = Vec::new();
                self.engine.step(self.now.tick, input, &mut effects);
                self.effects.extend(effects);
            } else {
                return Ok(true);
            }
        }
    }

    fn fire_timers(&mut self) -> Result<(), Halt> {
        while let Some(block) = self.candidates.first_due(self.now.tick) {
            self.on_candidate_timer(block);
        }
        loop {
            let due = self.timers.iter().find(|(_, at)| **at <= self.now.tick);
            let Some(wake) = due.map(|(wake, _)| *wake) else {
                return Ok(());
            };
            self.timers.remove(&wake);
            match wake {
                TimerKind::Engine(timer) => self.inputs.push_back(Input::Timer(timer)),
                TimerKind::Sync => self.on_sync_timer()?,
                TimerKind::Inventory => self.on_inventory_timer(),
                TimerKind::Redelivery => self.redeliver(true),
                TimerKind::LateVotes => self.build_if_requested(),
                TimerKind::Status => {
                    self.send(Recipients::All, self.status_message());
                    self.set_timer(TimerKind::Status, STATUS_INTERVAL);
                }
                TimerKind::StartupSync => self.check_startup_sync()?,
                TimerKind::Forks => self.step_forks(pyralog_forks::Input::Timer)?,
            }
        }
    }

    fn set_timer(&mut self, wake: TimerKind, after: DurationMs) {
        let at = self.deadline_after(after);
        self.timers.insert(wake, at);
    }

    fn deadline_after(&self, duration: DurationMs) -> Tick {
        self.now.tick.after(duration)
    }

    fn send(&mut self, to: Recipients, message: impl Into<NetworkMessage>) {
        if self.settings.has_peers {
            let message = message.into();
            self.commands.push(DriverCommand::Send { to, message });
        }
    }

    fn status_message(&self) -> SyncMessage {
        let height = self.durable_height;
        SyncMessage::Status { height }
    }

    fn report(&mut self, peer: PeerId, violation: Violation) {
        self.commands
            .push(DriverCommand::Report { peer, violation });
    }

    fn warn(&mut self, warning: Warning) {
        self.commands.push(DriverCommand::Warn(warning));
    }
}

/// Replays signed statements from the logs to the guard, which may have lost them in a
/// power failure.
fn replay_to_guard<S: Signer, D: Disk>(
    signer: &mut S,
    logs: &ConsensusLogs<D>,
) -> Result<(), Halt> {
    let intents = logs.records().filter_map(|record| match record {
        Record::Intent(statement) => Some(statement),
        _ => None,
    });
    for statement in intents {
        signer.restore(statement).map_err(Halt::Signer)?;
    }
    signer.sync().map_err(Halt::Signer)
}
