//! Event loop of the simulation: clock, links and scheduled events.

mod forks;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{AddAssign, Range};

use pyralog_chain::Application;
use pyralog_consensus::Engine;
use pyralog_driver::RelayMessage;
use pyralog_driver::{
    BlockMessage, BlockTemplate, DriverCommand, Event, FoundTransaction, HeightContext,
    NetworkMessage, Recipients, Warning,
};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_p2p::PeerId;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::{Address, BlockId, Height, TransactionId};
use pyralog_seeds::{Rng, Seed};

use crate::adversary::{ADVERSARY, Adversary};
use crate::bank::{Bank, CLIENTS};
use crate::checks::{InvariantViolation, SafetyChecker};
use crate::fault::{self, FAULTS_END, Fault, Kind, Micros, UnsyncedOutcome};
use crate::genesis::{MINING_SPAN, genesis, key, transfer};
use crate::inclusion::InclusionChecker;
use crate::node::Node;
use crate::store::{Pending, Store};
use crate::topology::Topology;

/// Time limit of a simulation: all expected events have happened by then.
const TIME_LIMIT: Micros = FAULTS_END + 60_000_000;
/// Limit of events, for runs in which the clock does not advance.
const EVENT_COUNT_MAX: u64 = 5_000_000;
/// Number of events between two checks for completion.
const DONE_CHECK_INTERVAL: u64 = 64;
/// Interval at which clients resend transactions that are not final.
const RESEND_SPAN: Micros = 700_000;
/// Pause of the clients of the shared database. They send at the same time, so that they conflict.
const SQL_SPAN: Micros = 1_300_000;
/// Percentage of nodes that a transaction does not reach before the block that includes
/// it.
const GOSSIP_LOSS_PERCENT: u64 = 30;
/// Minimum and maximum delay of a message without faults.
const LINK_SPAN: Range<Micros> = 500..8_000;
/// Minimum and maximum time of the ledger for a block.
const LEDGER_SPAN: Range<Micros> = 200..6_000;
/// Minimum and maximum time until a final block is durable.
const DISK_SPAN: Range<Micros> = 1_000..15_000;

/// Maximum number of nodes. Too high: a run takes minutes; above 63, the sides of a
/// partition do not fit into the number that draws them.
pub const NODE_COUNT_MAX: u8 = 16;

/// Parameters of a simulation.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// Seed of all random choices.
    pub seed: Seed,
    /// Number of validators. With faults, the network has at most [`NODE_COUNT_MAX`] nodes.
    pub validators: u8,
    /// Number of transfers that clients send.
    pub transfers: u32,
    /// Enables clients of a shared database.
    pub has_sql: bool,
    /// Enables staking for the kinds that do not need it.
    pub has_staking: bool,
    /// Links between the nodes.
    pub topology: Topology,
    /// Faults to inject.
    pub faults: Faults,
    /// Set if drivers get idle time, in which the signing guards make signatures durable.
    /// Without it, most signatures are only in the logs.
    pub has_idle_work: bool,
}

/// Kinds of faults in a simulation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Faults {
    /// No faults.
    None {
        /// Time for which clients send transfers.
        micros: u64,
    },
    /// Faults of processes, disks, clocks and links. One validator may lose its logs.
    Benign,
    /// The same, but instead of losing its logs, one validator replays and recombines messages.
    Byzantine,
}

/// Counts of what a simulation exercised.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Final blocks.
    pub heights: usize,
    /// Restarts of processes.
    pub restarts: usize,
    /// Blocks of which a node lacked transactions.
    pub fetched: usize,
    /// Sync responses with final blocks.
    pub served: usize,
    /// Lost messages.
    pub lost: usize,
    /// Heights at which a validator abstained because it had lost its logs.
    pub silenced: usize,
    /// Offences of the faulty validator that a node has noticed.
    pub offences: usize,
    /// SQL transactions that succeeded.
    pub sql_commits: usize,
    /// SQL transactions that failed in their block.
    pub sql_conflicts: usize,
    /// Simulated time.
    pub micros: u64,
    /// Consensus messages that nodes got from their signers.
    pub direct: usize,
    /// Consensus messages that nodes got from relays.
    pub relayed: usize,
    /// Length of all delivered messages.
    pub bytes: usize,
    /// Highest number of blocks that a validator has missed.
    pub missed_max: u64,
}

impl AddAssign for Outcome {
    fn add_assign(&mut self, other: Self) {
        self.heights += other.heights;
        self.restarts += other.restarts;
        self.fetched += other.fetched;
        self.served += other.served;
        self.lost += other.lost;
        self.silenced += other.silenced;
        self.offences += other.offences;
        self.sql_commits += other.sql_commits;
        self.sql_conflicts += other.sql_conflicts;
        self.micros += other.micros;
        self.direct += other.direct;
        self.relayed += other.relayed;
        self.bytes += other.bytes;
        self.missed_max = self.missed_max.max(other.missed_max);
    }
}

/// Simulates a network until all transactions are final on all nodes.
pub fn run<E: Engine>(
    options: &Options,
    kind: ConsensusKind,
    engine: impl Fn(Option<Address>) -> E,
) -> Result<Outcome, InvariantViolation> {
    let mut world = World::new(options, kind, engine);
    world.start_all()?;
    world.run_events()?;
    world.check_final_state(options.has_sql)?;
    world.outcome.heights =
        usize::try_from(world.safety_checker.max_height().get()).unwrap_or(usize::MAX);
    (world.outcome.micros, world.outcome.missed_max) =
        (world.now, world.nodes[0].store.missed_max());
    Ok(world.outcome)
}

#[derive(Debug)]
enum NodeEvent {
    Receive {
        from: PeerId,
        message: Box<NetworkMessage>,
    },
    /// Gossip delivers a transaction.
    Submit(Box<Transaction>),
    Handle(Event),
    Commit,
    Wake,
    /// The miner makes an attempt.
    Mine,
}

struct World<E, F> {
    engine: F,
    genesis: Genesis,
    nodes: Vec<Node<E>>,
    topology: Topology,
    validator_count: usize,
    /// Time at which faults and new transfers end.
    end: Micros,
    rng: Rng,
    now: Micros,
    /// Scheduled events, by time and sequence number: the node, its number of restarts,
    /// and the event.
    queue: BTreeMap<(Micros, u64), (usize, u64, NodeEvent)>,
    count: u64,
    faults: Vec<Fault>,
    adversary: Option<Adversary>,
    has_idle_work: bool,
    /// Starts and ends of faults, and actions of clients.
    scheduled_actions: BTreeMap<(Micros, u64), ScheduledAction>,
    transfers: BTreeMap<TransactionId, Transaction>,
    bank: Bank,
    safety_checker: SafetyChecker,
    inclusion: InclusionChecker,
    outcome: Outcome,
}

#[derive(Clone, Copy, Debug)]
enum ScheduledAction {
    StartFault(usize),
    EndFault(usize),
    SendTransfer(TransactionId),
    /// A client of the shared database starts a transaction.
    SendSql(u8),
}

impl<E: Engine, F: Fn(Option<Address>) -> E> World<E, F> {
    fn new(options: &Options, kind: ConsensusKind, engine: F) -> Self {
        let genesis = genesis(kind, options.validators, options.has_staking);
        let nodes: Vec<Node<E>> = (0..options.topology.node_count(options.validators))
            .map(|number| Node::new(key(number), &genesis))
            .collect();
        let mut rng = Rng::new(options.seed);
        let has_amnesia = options.faults == Faults::Benign;
        let (faults, end) = match options.faults {
            Faults::None { micros } => (Vec::new(), micros),
            _ => (fault::draw(&mut rng, nodes.len(), has_amnesia), FAULTS_END),
        };
        let mut world = Self {
            engine,
            nodes,
            topology: options.topology,
            validator_count: options.validators.into(),
            end,
            rng,
            now: 0,
            queue: BTreeMap::new(),
            count: 0,
            faults,
            adversary: (options.faults == Faults::Byzantine)
                .then(|| Adversary::new(&genesis, options.seed)),
            has_idle_work: options.has_idle_work,
            scheduled_actions: BTreeMap::new(),
            transfers: BTreeMap::new(),
            bank: Bank::default(),
            safety_checker: SafetyChecker::new(kind),
            outcome: Outcome::default(),
            inclusion: InclusionChecker::default(),
            genesis,
        };
        for number in 0..u64::from(options.transfers) {
            let transaction = transfer(&world.genesis, number);
            let id = transaction.id();
            world.transfers.insert(id, transaction);
            let at = world.rng.within(0..end);
            world.schedule_action(at, ScheduledAction::SendTransfer(id));
        }
        for client in CLIENTS.filter(|_| options.has_sql) {
            world.schedule_action(0, ScheduledAction::SendSql(client));
        }
        for index in 0..world.faults.len() {
            let (from, until) = (world.faults[index].from, world.faults[index].until);
            world.schedule_action(from, ScheduledAction::StartFault(index));
            world.schedule_action(until, ScheduledAction::EndFault(index));
        }
        world
    }

    fn schedule_action(&mut self, at: Micros, agenda: ScheduledAction) {
        self.count += 1;
        self.scheduled_actions.insert((at, self.count), agenda);
    }

    fn start_all(&mut self) -> Result<(), InvariantViolation> {
        for who in 0..self.nodes.len() {
            self.start_node(who)?;
        }
        Ok(())
    }

    fn start_node(&mut self, who: usize) -> Result<(), InvariantViolation> {
        if self.nodes[who].running.is_some() {
            return Ok(());
        }
        let address = self.nodes[who].key.public_key().address();
        let engine = (self.engine)(Some(address));
        let begun = self.nodes[who].start(&self.genesis, engine, self.now);
        let commands =
            begun.map_err(|what| InvariantViolation::UnexpectedEvent { node: who, what })?;
        self.execute_all(who, commands)?;
        if self.genesis.consensus().mining().is_some() {
            let at = self.now + self.rng.within(0..MINING_SPAN);
            self.schedule_at(who, at, NodeEvent::Mine);
        }
        for other in 0..self.nodes.len() {
            if self.has_link(who, other) && self.nodes[other].running.is_some() {
                let (peer, own) = (self.nodes[other].peer(), self.nodes[who].peer());
                self.handle(who, Event::Connected(peer))?;
                self.handle(other, Event::Connected(own))?;
            }
        }
        Ok(())
    }

    fn has_link(&self, one: usize, other: usize) -> bool {
        self.topology.has_link(self.validator_count, one, other)
    }

    fn crash_node(&mut self, who: usize, tear: UnsyncedOutcome) -> Result<(), InvariantViolation> {
        if self.nodes[who].running.is_none() {
            return Ok(());
        }
        self.outcome.restarts += 1;
        self.nodes[who].crash(tear);
        let own = self.nodes[who].peer();
        for other in 0..self.nodes.len() {
            if self.has_link(who, other) {
                self.handle(other, Event::Disconnected(own))?;
            }
        }
        Ok(())
    }

    fn run_events(&mut self) -> Result<(), InvariantViolation> {
        for count in 0..EVENT_COUNT_MAX {
            if count % DONE_CHECK_INTERVAL == 0 && self.is_done() {
                return Ok(());
            }
            let next = self.queue.first_key_value().map(|(at, _)| *at);
            let planned = self.scheduled_actions.first_key_value().map(|(at, _)| *at);
            let first = next.into_iter().chain(planned).min();
            let Some(first) = first.filter(|(at, _)| *at < TIME_LIMIT) else {
                return Err(self.no_progress());
            };
            self.now = first.0;
            if Some(first) == planned {
                let (_, agenda) = self
                    .scheduled_actions
                    .pop_first()
                    .expect("it was looked at");
                self.run_action(agenda)?;
            } else {
                let (_, (who, life, item)) = self.queue.pop_first().expect("it was looked at");
                self.process_event(who, life, item)?;
            }
        }
        let what = "the events have no end".to_owned();
        Err(InvariantViolation::NoProgress { what })
    }

    fn no_progress(&self) -> InvariantViolation {
        let heights: Vec<Height> = self.nodes.iter().map(|node| node.store.height()).collect();
        let what =
            format!("some transfers are not final on all nodes, the heights are {heights:?}");
        InvariantViolation::NoProgress { what }
    }

    fn run_idle_work(&mut self, who: usize) -> Result<(), InvariantViolation> {
        let rested = self.nodes[who].run_idle_work();
        rested.map_err(|what| InvariantViolation::UnexpectedEvent { node: who, what })
    }

    /// Reports whether all faults are over, and all transfers are final on every node.
    fn is_done(&self) -> bool {
        if self.now < self.end {
            return false;
        }
        let stores = || self.nodes.iter().map(|node| &node.store);
        let tips: BTreeSet<_> = stores().map(|store| store.tip().block).collect();
        let is_final = |id| stores().all(|store| store.is_final(id));
        tips.len() == 1 && self.transfers.keys().all(is_final)
    }

    fn run_action(&mut self, agenda: ScheduledAction) -> Result<(), InvariantViolation> {
        match agenda {
            ScheduledAction::StartFault(index) => match self.faults[index].kind.clone() {
                Kind::Crash { who, tear } => self.crash_node(who, tear)?,
                Kind::Amnesia { who } => {
                    self.crash_node(who, UnsyncedOutcome::Lost)?;
                    self.nodes[who].lose_logs();
                }
                Kind::Blackout { tear } => {
                    for who in 0..self.nodes.len() {
                        self.crash_node(who, tear)?;
                    }
                }
                Kind::Pause { who } => self.nodes[who].paused_until = self.faults[index].until,
                Kind::SlowDisk { who, factor } => self.nodes[who].disk_factor = factor,
                Kind::Skew { who, millis } => self.nodes[who].skew_millis = millis,
                Kind::Partition { .. } | Kind::Loss { .. } => {}
            },
            ScheduledAction::EndFault(index) => match self.faults[index].kind {
                Kind::Crash { who, .. } | Kind::Amnesia { who } => self.start_node(who)?,
                Kind::Blackout { .. } => self.start_all()?,
                Kind::SlowDisk { who, .. } => self.nodes[who].disk_factor = 1,
                Kind::Skew { who, .. } => self.nodes[who].skew_millis = 0,
                Kind::Pause { .. } | Kind::Partition { .. } | Kind::Loss { .. } => {}
            },
            ScheduledAction::SendTransfer(id) => self.send_transfer(id)?,
            ScheduledAction::SendSql(client) => self.send_sql(client)?,
        }
        Ok(())
    }

    fn send_sql(&mut self, client: u8) -> Result<(), InvariantViolation> {
        let next = self.now + SQL_SPAN;
        if next < self.end {
            self.schedule_action(next, ScheduledAction::SendSql(client));
        }
        let store = &self.nodes[self.rng.index(self.nodes.len())].store;
        let Some(transaction) =
            self.bank
                .next_transaction(client, &self.genesis, store, &mut self.rng)
        else {
            return Ok(());
        };
        let id = transaction.id();
        self.transfers.insert(id, transaction);
        self.send_transfer(id)
    }

    /// Checks the state of each node after the last block.
    fn check_final_state(&mut self, has_sql: bool) -> Result<(), InvariantViolation> {
        let is_minting =
            self.genesis.membership().is_some() || self.genesis.consensus().mining().is_some();
        let supply = Store::new(&self.genesis).supply();
        for (node, store) in self.nodes.iter().map(|node| &node.store).enumerate() {
            let violation = |what| InvariantViolation::UnexpectedEvent { node, what };
            if !is_minting && store.supply() != supply {
                return Err(violation(format!(
                    "the supply has changed from {supply} to {}",
                    store.supply()
                )));
            }
            if has_sql {
                (self.outcome.sql_commits, self.outcome.sql_conflicts) =
                    self.bank.check(store).map_err(violation)?;
            }
        }
        Ok(())
    }

    /// Sends a transfer to a node, and schedules a retry until it is final.
    fn send_transfer(&mut self, id: TransactionId) -> Result<(), InvariantViolation> {
        if self.nodes.iter().any(|node| node.store.is_final(&id)) {
            return Ok(());
        }
        let transaction = self.transfers[&id].clone();
        let who = self.rng.index(self.nodes.len());
        self.schedule_action(self.now + RESEND_SPAN, ScheduledAction::SendTransfer(id));
        if self.nodes[who].running.is_none() {
            return Ok(());
        }
        for other in (0..self.nodes.len()).filter(|other| *other != who) {
            if self.rng.chance(GOSSIP_LOSS_PERCENT) || self.is_lost(who, other) {
                self.outcome.lost += 1;
                continue;
            }
            let at = self.now + self.rng.within(LINK_SPAN);
            self.schedule_at(other, at, NodeEvent::Submit(Box::new(transaction.clone())));
        }
        self.submit(who, transaction)
    }

    /// Adds a transaction to the mempool of a node.
    fn submit(&mut self, who: usize, transaction: Transaction) -> Result<(), InvariantViolation> {
        let node = &mut self.nodes[who];
        let Some(running) = &mut node.running else {
            return Ok(());
        };
        if node.store.is_final(&transaction.id()) {
            return Ok(());
        }
        running.pool.add(transaction);
        running.none_fits = false;
        self.handle(who, Event::TransactionPending)
    }

    fn process_event(
        &mut self,
        who: usize,
        life: u64,
        item: NodeEvent,
    ) -> Result<(), InvariantViolation> {
        let node = &mut self.nodes[who];
        if node.incarnation != life || node.running.is_none() {
            return Ok(());
        }
        if node.paused_until > self.now {
            let at = node.paused_until;
            self.schedule_at(who, at, item);
            return Ok(());
        }
        match item {
            NodeEvent::Receive { from, message } => {
                self.handle(who, Event::Received { from, message })
            }
            NodeEvent::Submit(transaction) => self.submit(who, *transaction),
            NodeEvent::Handle(event) => self.handle(who, event),
            NodeEvent::Commit => self.commit(who),
            NodeEvent::Mine => self.mine(who),
            NodeEvent::Wake => {
                if let Some(running) = &mut self.nodes[who].running {
                    running.wake_at = None;
                }
                self.call_driver(who, None)
            }
        }
    }

    fn handle(&mut self, who: usize, event: Event) -> Result<(), InvariantViolation> {
        self.call_driver(who, Some(event))
    }

    fn call_driver(&mut self, who: usize, event: Option<Event>) -> Result<(), InvariantViolation> {
        let handled = self.nodes[who].handle(event, self.now);
        let commands =
            handled.map_err(|what| InvariantViolation::UnexpectedEvent { node: who, what })?;
        self.execute_all(who, commands)
    }

    fn schedule_at(&mut self, who: usize, at: Micros, item: NodeEvent) {
        self.count += 1;
        let life = self.nodes[who].incarnation;
        self.queue.insert((at, self.count), (who, life, item));
    }

    fn schedule_after(&mut self, who: usize, span: Range<Micros>, event: Event) {
        let at = self.now + self.rng.within(span);
        self.schedule_at(who, at, NodeEvent::Handle(event));
    }

    fn execute_all(
        &mut self,
        who: usize,
        commands: Vec<DriverCommand>,
    ) -> Result<(), InvariantViolation> {
        for command in commands {
            self.execute(who, command)?;
        }
        // The driver does its idle work now, or a little later.
        if self.has_idle_work && self.rng.chance(50) {
            self.run_idle_work(who)?;
        }
        let wake = self.nodes[who].next_wake();
        if let (Some(running), Some(wake)) = (&mut self.nodes[who].running, wake)
            && running.wake_at.is_none_or(|at| at > wake)
        {
            running.wake_at = Some(wake);
            self.schedule_at(who, wake.max(self.now + 1), NodeEvent::Wake);
        }
        Ok(())
    }

    fn execute(&mut self, who: usize, command: DriverCommand) -> Result<(), InvariantViolation> {
        let surprise = |what: String| InvariantViolation::UnexpectedEvent { node: who, what };
        let Some(running) = &mut self.nodes[who].running else {
            return Ok(());
        };
        match command {
            DriverCommand::Send { to, message } => self.send(who, to, &message)?,
            DriverCommand::Build { evidence, is_empty } => self.build(who, evidence, is_empty)?,
            DriverCommand::Check(body) => {
                let block = body.block.id();
                let checked = running.executor.validate(&body);
                let checked = checked.map_err(|error| surprise(error.to_string()))?;
                let is_valid = checked.is_ok();
                self.schedule_after(who, LEDGER_SPAN, Event::Checked { block, is_valid });
            }
            DriverCommand::BuildUnsealed { draft, evidence } => {
                self.build_unsealed(who, &draft, evidence)?;
            }
            DriverCommand::CheckBranch { ancestors, body } => {
                self.check_branch(who, &ancestors, &body)?;
            }
            DriverCommand::Mine(block) => running.mining = block,
            DriverCommand::PublishBranch(_) => {}
            DriverCommand::AddLateVotes(votes) => running.executor.add_votes(votes),
            DriverCommand::ServeHeaders { to, from } => {
                let headers =
                    pyralog_forks::Message::Headers(self.nodes[who].store.serve_headers(from));
                self.send(who, Recipients::Peer(to), &headers.into())?;
            }
            DriverCommand::Finalize { body, certificate } => {
                let finalized = running.executor.finalize(&body, certificate);
                let finalized = finalized.map_err(|error| surprise(error.to_string()))?;
                let tip = running.executor.ledger().info().clone();
                self.safety_checker
                    .check_block(tip.height, tip.block, tip.tree.root())?;
                running.pool.remove_included(&body.block);
                self.inclusion.on_final(&body.block)?;
                let batch = finalized.batch;
                running.pending.push_back(Pending { batch, tip });
                self.schedule_commit(who, finalized.next);
            }
            DriverCommand::ResolveShortIds { from, block, ids } => {
                let ids = ids
                    .into_iter()
                    .map(|id| running.pool.resolve_short_id(id))
                    .collect();
                self.schedule_after(
                    who,
                    LEDGER_SPAN,
                    Event::ShortIdsResolved { from, block, ids },
                );
            }
            DriverCommand::SearchMempool {
                block,
                transactions,
            } => {
                let found = transactions.iter().map(|id| {
                    Some(FoundTransaction {
                        transaction: running.pool.get(id)?,
                        // Some signatures are not verified yet.
                        is_verified: id.get().as_bytes()[0].is_multiple_of(2),
                    })
                });
                let transactions: Vec<_> = found.collect();
                self.outcome.fetched += usize::from(transactions.iter().any(Option::is_none));
                let event = Event::MempoolSearched {
                    block,
                    transactions,
                };
                self.schedule_after(who, LEDGER_SPAN, event);
            }
            DriverCommand::Verify(response) => {
                self.schedule_after(who, LEDGER_SPAN, Event::Verified(response.verify()));
            }
            DriverCommand::Serve {
                to,
                request,
                from,
                count,
                ..
            } => {
                let blocks = self.nodes[who].store.serve(from, count);
                self.outcome.served += 1;
                self.send(who, Recipients::Peer(to), &blocks.respond(request).into())?;
            }
            DriverCommand::Report { peer, .. } if self.is_faulty(peer.get().address()) => {}
            // The faulty node replays the requests of others, and then mistakes the responses for those to its own.
            DriverCommand::Report { .. }
                if self.is_faulty(self.nodes[who].peer().get().address()) => {}
            DriverCommand::Report { peer, violation } => {
                return Err(surprise(format!("it reported peer {peer}: {violation}")));
            }
            DriverCommand::Warn(warning) => self.on_warning(who, &warning).map_err(surprise)?,
        }
        Ok(())
    }

    fn on_warning(&mut self, who: usize, warning: &Warning) -> Result<(), String> {
        match warning {
            Warning::LogLost { .. } if self.nodes[who].is_amnesiac => self.outcome.silenced += 1,
            // The node goes on once the validators finalize again.
            Warning::UnwitnessedFallback { .. } => {}
            Warning::Offence(offence) if self.is_faulty(offence.validator) => {
                self.outcome.offences += 1;
            }
            _ if self.is_faulty(self.nodes[who].peer().get().address()) => {}
            _ => return Err(warning.to_string()),
        }
        Ok(())
    }

    fn is_faulty(&self, validator: Address) -> bool {
        self.adversary.is_some()
            && self.nodes[usize::from(ADVERSARY)].peer().get().address() == validator
    }

    /// Builds a block from the transactions in the mempool of this node.
    fn build(
        &mut self,
        who: usize,
        evidence: Vec<Evidence>,
        is_empty: bool,
    ) -> Result<(), InvariantViolation> {
        let template = BlockTemplate {
            time: self.nodes[who].time(self.now),
            proposer: self.nodes[who].key.public_key().address(),
            evidence,
        };
        let Some(running) = &mut self.nodes[who].running else {
            return Ok(());
        };
        let mut pending = running.pool.all().filter(|_| !is_empty);
        let built = running.executor.build(template, &mut pending);
        drop(pending);
        let built = built.map_err(|error| InvariantViolation::UnexpectedEvent {
            node: who,
            what: error.to_string(),
        })?;
        running.pool.drop_used(&built.skipped);
        running.none_fits = !is_empty && built.block.transactions.is_empty();
        self.safety_checker.record_built(&built.block.header);
        self.inclusion
            .on_built(&built.block.header, running.pool.nonces());
        self.schedule_after(who, LEDGER_SPAN, Event::Built(built.block));
        Ok(())
    }

    /// Processes a final block: the next height starts soon, and the block becomes
    /// durable later.
    fn schedule_commit(&mut self, who: usize, next: HeightContext) {
        let has_pending = self.nodes[who]
            .running
            .as_ref()
            .is_some_and(|running| !running.pool.is_empty() && !running.none_fits);
        self.schedule_after(
            who,
            LEDGER_SPAN,
            Event::Finalized {
                next: Box::new(next),
                has_pending,
            },
        );
        let span = self.rng.within(DISK_SPAN) * self.nodes[who].disk_factor;
        let Some(running) = &mut self.nodes[who].running else {
            return;
        };
        running.disk_free_at = running.disk_free_at.max(self.now) + span;
        let at = running.disk_free_at;
        self.schedule_at(who, at, NodeEvent::Commit);
    }

    fn commit(&mut self, who: usize) -> Result<(), InvariantViolation> {
        let node = &mut self.nodes[who];
        let Some(running) = &mut node.running else {
            return Ok(());
        };
        let Some(pending) = running.pending.pop_front() else {
            return Ok(());
        };
        let height = pending.tip.height;
        node.store.commit(pending);
        running.executor.commit(height);
        self.handle(who, Event::Durable(height))
    }

    fn send(
        &mut self,
        who: usize,
        to: Recipients,
        message: &NetworkMessage,
    ) -> Result<(), InvariantViolation> {
        let own = self.nodes[who].peer();
        let is_faulty = self.is_faulty(own.get().address());
        if let Some(adversary) = &mut self.adversary {
            adversary.observe(message, is_faulty);
        }
        if let NetworkMessage::Consensus(message) = message {
            self.safety_checker.record_prevote(message);
        }
        if let NetworkMessage::Consensus(message) = message
            && !is_faulty
        {
            let durable = self.nodes[who].check_durable(message);
            durable.map_err(|what| InvariantViolation::UnexpectedEvent { node: who, what })?;
            if message.sender() == Some(own.get().address()) {
                self.safety_checker
                    .check_message(message, self.validator_count)?;
            }
        }
        // A late precommit is in no log.
        if let NetworkMessage::Relay(RelayMessage::Messages(messages)) = message {
            for late in messages
                .iter()
                .filter(|one| !is_faulty && one.sender() == Some(own.get().address()))
            {
                self.safety_checker
                    .check_message(late, self.validator_count)?;
            }
        }
        if let NetworkMessage::Block(BlockMessage::Forks(pyralog_forks::Message::Attestations(
            attestations,
        ))) = message
        {
            let last_final = self.nodes[who]
                .running
                .as_ref()
                .map(|running| running.executor.ledger().info().block);
            for one in attestations
                .iter()
                .filter(|one| !is_faulty && one.validator == own.get().address())
            {
                self.safety_checker
                    .check_attestation(one, last_final.unwrap_or(BlockId::ZERO))?;
            }
        }
        self.deliver(who, to, message);
        Ok(())
    }

    fn deliver(&mut self, who: usize, to: Recipients, message: &NetworkMessage) {
        let own = self.nodes[who].peer();
        let (is_faulty, bytes) = (self.is_faulty(own.get().address()), message.encode().len());
        let is_hub = self.topology == Topology::FaultyHub && who == self.validator_count;
        if is_hub
            && self.now / 1_000_000 % 2 == 1
            && !matches!(message, NetworkMessage::Relay(RelayMessage::Inventory(_)))
        {
            return;
        }
        for other in 0..self.nodes.len() {
            if !self.has_link(who, other) {
                continue;
            }
            let peer = self.nodes[other].peer();
            let is_meant = match to {
                Recipients::All => other != who,
                Recipients::Peer(to) => to == peer,
            };
            if !is_meant || self.nodes[other].running.is_none() {
                continue;
            }
            if self.is_lost(who, other) {
                self.outcome.lost += 1;
                continue;
            }
            self.outcome.bytes += bytes;
            match message {
                NetworkMessage::Consensus(_) => self.outcome.direct += 1,
                NetworkMessage::Relay(RelayMessage::Messages(messages)) => {
                    self.outcome.relayed += messages.len();
                }
                _ => {}
            }
            let sent = match &mut self.adversary {
                Some(adversary) if is_faulty && self.now < FAULTS_END => adversary.tamper(message),
                _ => vec![(0, message.clone())],
            };
            for (delay, message) in sent {
                if let NetworkMessage::Consensus(message) = &message {
                    self.safety_checker.record_prevote(message);
                }
                let at = self.now
                    + delay
                    + self.rng.within(LINK_SPAN)
                    + self.topology.added_delay(self.validator_count, who, other);
                let message = Box::new(message);
                self.schedule_at(other, at, NodeEvent::Receive { from: own, message });
            }
        }
    }

    fn is_lost(&mut self, from: usize, to: usize) -> bool {
        let now = self.now;
        let acts = |fault: &&Fault| (fault.from..fault.until).contains(&now);
        for fault in self.faults.iter().filter(acts) {
            let is_lost = match fault.kind {
                Kind::Partition { group } => (group >> from & 1) != (group >> to & 1),
                Kind::Loss { percent } => self.rng.chance(percent),
                _ => false,
            };
            if is_lost {
                return true;
            }
        }
        false
    }
}
