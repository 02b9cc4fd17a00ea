//! A node: a driver with its disks and its ledger. The node carries out commands at
//! once, except those that a test holds back.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use pyralog_chain::{Application, Tip};
use pyralog_consensus::{Engine, Tick};
use pyralog_driver::block_sync::FinalBlocks;
use pyralog_driver::{
    BlockMessage, BlockTemplate, ConsensusLogs, DiscardedRounds, Driver, DriverCommand, Event,
    Executor, FoundTransaction, HeightContext, LocalSigner, NetworkMessage, Now, Recipients, Salt,
    Settings, Violation, Warning,
};
use pyralog_genesis::Genesis;
use pyralog_p2p::PeerId;
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::Evidence;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{BlockId, Height, ShortId, SignedTransactionId, StateRoot, TimestampMs};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::Guard;

use crate::durable::{Entry, check_durable, durable_entries};
use crate::setup::{GENESIS_TIME, key, peer};
use crate::store::{State, Store};

/// Maximum number of blocks in one response.
pub(crate) const SERVED_COUNT_MAX: usize = 8;

/// A driver with any engine.
pub(crate) type TestDriver<E> = Driver<E, LocalSigner<MemoryDisk>, MemoryDisk>;

/// A message that a node sends.
#[derive(Clone, Debug)]
pub(crate) struct SentMessage {
    pub(crate) to: Recipients,
    pub(crate) message: NetworkMessage,
}

/// Commands that the node has carried out, except `DriverCommand::Send`.
#[derive(Debug, Default)]
pub(crate) struct Activity {
    pub(crate) reports: Vec<(PeerId, Violation)>,
    pub(crate) warnings: Vec<Warning>,
    pub(crate) checked: Vec<(BlockId, bool)>,
    pub(crate) built: Vec<Arc<Block>>,
    pub(crate) requested_evidence: Vec<Vec<Evidence>>,
    pub(crate) finalized: Vec<Height>,
    pub(crate) served: Vec<(PeerId, Height)>,
    /// Broadcast blocks, and whether each was in the log by then.
    pub(crate) broadcast: Vec<(BlockId, bool)>,
}

/// Results that a test holds back.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct PausedCommands {
    /// Final blocks do not become durable.
    pub(crate) commits: bool,
    /// The driver does not receive the results of checks.
    pub(crate) checks: bool,
}

pub(crate) struct Node<E> {
    pub(crate) number: u8,
    pub(crate) genesis: Rc<Genesis>,
    /// Two logs, by parity, and a guard.
    pub(crate) disks: [MemoryDisk; 3],
    pub(crate) store: Store,
    pub(crate) driver: Option<TestDriver<E>>,
    executor: Executor<State>,
    pub(crate) pool: BTreeMap<SignedTransactionId, Transaction>,
    pending_commits: VecDeque<(CommitBatch, Tip)>,
    paused_events: Vec<Event>,
    pub(crate) paused: PausedCommands,
    pub(crate) activity: Activity,
    pub(crate) has_peers: bool,
    pub(crate) discarded_rounds: Option<DiscardedRounds>,
    /// Set to simulate a defective release, which builds blocks with a wrong state root and votes for them.
    pub(crate) is_defective: bool,
    /// Error of the wall clock in milliseconds.
    pub(crate) skew: i64,
    started_at: u64,
}

impl<E: Engine> Node<E> {
    pub(crate) fn new(number: u8, genesis: &Rc<Genesis>) -> Self {
        let store = Store::new(genesis);
        let executor = store.executor();
        Self {
            number,
            genesis: Rc::clone(genesis),
            disks: [MemoryDisk::new(), MemoryDisk::new(), MemoryDisk::new()],
            store,
            driver: None,
            executor,
            pool: BTreeMap::new(),
            pending_commits: VecDeque::new(),
            paused_events: Vec::new(),
            paused: PausedCommands::default(),
            activity: Activity::default(),
            has_peers: genesis.validator_set().count() > 1,
            discarded_rounds: None,
            is_defective: false,
            skew: 0,
            started_at: 0,
        }
    }

    /// Starts the node with the content of its disks, at this time in microseconds.
    pub(crate) fn start(&mut self, engine: E, now: u64) -> Result<Vec<SentMessage>, String> {
        let settings = Settings {
            genesis: self.genesis.hash(),
            drift_max: self.genesis.parameters().time_drift_max,
            is_miner: false,
            discarded_rounds: self.discarded_rounds,
            has_peers: self.has_peers,
            fallback_checkpoint: None,
        };
        let [even, odd, guard] = self.disks.clone();
        let logs =
            ConsensusLogs::open([even, odd], Salt::default()).map_err(|error| error.to_string())?;
        let hash = self.genesis.hash();
        let address = key(self.number).public_key().address();
        let (guard, _) = Guard::open(guard, hash, address).map_err(|error| error.to_string())?;
        let signer = LocalSigner::new(hash, key(self.number), guard);
        self.executor = self.store.executor();
        self.pending_commits.clear();
        self.paused_events.clear();
        self.started_at = now;
        let started = Driver::start(
            settings,
            engine,
            Some(signer),
            logs,
            self.executor.next_height_context(),
            self.clocks(now),
        );
        let (driver, commands) = started.map_err(|error| error.to_string())?;
        self.driver = Some(driver);
        self.execute_commands(commands, now)
    }

    /// Stops the process. The disks keep their content.
    pub(crate) fn stop(&mut self) {
        self.driver = None;
    }

    pub(crate) fn driver(&self) -> &TestDriver<E> {
        self.driver.as_ref().expect("the node runs")
    }

    fn clocks(&self, now: u64) -> Now {
        Now {
            tick: Tick::new(now - self.started_at),
            time: self.time(now),
        }
    }

    pub(crate) const fn time(&self, now: u64) -> TimestampMs {
        let millis = GENESIS_TIME.get() + 10_000 + now / 1_000;
        TimestampMs::new(millis.saturating_add_signed(self.skew))
    }

    pub(crate) fn next_wake(&self) -> Option<u64> {
        let wake = self.driver.as_ref()?.next_wake()?;
        Some(self.started_at + wake.get())
    }

    /// Passes events to the driver, and carries out its commands.
    pub(crate) fn handle(
        &mut self,
        now: u64,
        events: impl IntoIterator<Item = Event>,
    ) -> Result<Vec<SentMessage>, String> {
        let clocks = self.clocks(now);
        let Some(driver) = &mut self.driver else {
            return Ok(Vec::new());
        };
        let commands = driver.handle(clocks, events);
        self.execute_commands(commands.map_err(|error| error.to_string())?, now)
    }

    /// Receives several messages of a peer in one batch.
    pub(crate) fn receive_all(
        &mut self,
        now: u64,
        from: u8,
        messages: impl IntoIterator<Item = impl Into<NetworkMessage>>,
    ) -> Vec<SentMessage> {
        let received = |message: _| Event::Received {
            from: peer(from),
            message: Box::new(Into::into(message)),
        };
        self.handle(now, messages.into_iter().map(received))
            .unwrap()
    }

    /// Releases held-back results, except those that [`Self::holds`] still selects.
    pub(crate) fn release(&mut self, now: u64) -> Result<Vec<SentMessage>, String> {
        let mut events = std::mem::take(&mut self.paused_events);
        events.extend(self.commit());
        self.handle(now, events)
    }

    fn execute_commands(
        &mut self,
        commands: Vec<DriverCommand>,
        now: u64,
    ) -> Result<Vec<SentMessage>, String> {
        let (mut sent, mut commands) = (Vec::new(), VecDeque::from(commands));
        loop {
            let mut events = Vec::new();
            while let Some(command) = commands.pop_front() {
                match command {
                    DriverCommand::Send { to, message } => {
                        self.check(&message);
                        sent.push(SentMessage { to, message });
                    }
                    other => events.extend(self.execute(other, now, &mut sent)?),
                }
            }
            events.extend(self.commit());
            let clocks = self.clocks(now);
            let driver = self
                .driver
                .as_mut()
                .expect("the driver returned the commands");
            driver.sync_guard().map_err(|error| error.to_string())?;
            let is_done = driver.next_wake().is_none_or(|wake| wake > clocks.tick);
            if events.is_empty() && is_done {
                return Ok(sent);
            }
            let more = driver.handle(clocks, events);
            commands.extend(more.map_err(|error| error.to_string())?);
        }
    }

    /// Checks that each signed statement is durable before it is sent.
    fn check(&mut self, message: &NetworkMessage) {
        let header = match message {
            NetworkMessage::Block(BlockMessage::Compact(compact)) => Some(&compact.header),
            NetworkMessage::Block(BlockMessage::ShortCompact(compact)) => Some(&compact.header),
            _ => None,
        };
        if let Some(header) = header {
            let id = header.id();
            let logged = durable_entries(&self.disks, header.height);
            let is_logged = logged.contains(&Entry::Block(id));
            self.activity.broadcast.push((id, is_logged));
        }
        let own = key(self.number).public_key().address();
        if let NetworkMessage::Consensus(message) = message
            && message.sender() == Some(own)
        {
            check_durable(&self.disks, &self.genesis, message);
        }
    }

    fn execute(
        &mut self,
        command: DriverCommand,
        now: u64,
        sent: &mut Vec<SentMessage>,
    ) -> Result<Option<Event>, String> {
        match command {
            DriverCommand::Send { .. } => {}
            DriverCommand::BuildUnsealed { .. }
            | DriverCommand::CheckBranch { .. }
            | DriverCommand::Mine(_)
            | DriverCommand::PublishBranch(_)
            | DriverCommand::ServeHeaders { .. } => {
                unreachable!("these chains have no forks")
            }
            DriverCommand::Build { evidence, is_empty } => {
                return self.build(evidence, is_empty, now).map(Some);
            }
            DriverCommand::AddLateVotes(votes) => self.executor.add_votes(votes),
            DriverCommand::Check(body) => {
                let checked = self.executor.validate(&body);
                let is_valid =
                    checked.map_err(|error| error.to_string())?.is_ok() || self.is_defective;
                let block = body.block.id();
                self.activity.checked.push((block, is_valid));
                let event = Event::Checked { block, is_valid };
                if self.paused.checks {
                    self.paused_events.push(event);
                    return Ok(None);
                }
                return Ok(Some(event));
            }
            DriverCommand::Finalize { body, certificate } => {
                let finalized = self.executor.finalize(&body, certificate);
                let finalized = finalized.map_err(|error| error.to_string())?;
                let tip = self.executor.ledger().info().clone();
                self.activity.finalized.push(tip.height);
                for transaction in body.block.transactions.iter() {
                    self.pool.remove(&transaction.signed_id());
                }
                self.pending_commits.push_back((finalized.batch, tip));
                return Ok(Some(self.finalized_event(finalized.next)));
            }
            DriverCommand::ResolveShortIds { from, block, ids } => {
                let resolve = |short| {
                    self.pool
                        .keys()
                        .copied()
                        .find(|id| ShortId::from(*id) == short)
                };
                let ids = ids.into_iter().map(resolve).collect();
                return Ok(Some(Event::ShortIdsResolved { from, block, ids }));
            }
            DriverCommand::SearchMempool {
                block,
                transactions,
            } => {
                let found = transactions.iter().map(|id| {
                    let transaction = self.pool.get(id)?.clone();
                    Some(FoundTransaction {
                        transaction,
                        is_verified: true,
                    })
                });
                let transactions = found.collect();
                return Ok(Some(Event::MempoolSearched {
                    block,
                    transactions,
                }));
            }
            DriverCommand::Verify(response) => return Ok(Some(Event::Verified(response.verify()))),
            DriverCommand::Serve {
                to,
                request,
                from,
                count,
                ..
            } => {
                self.activity.served.push((to, from));
                let count = usize::try_from(count.get()).unwrap_or(usize::MAX);
                let served = self.store.blocks_from(from, count.min(SERVED_COUNT_MAX));
                let blocks = FinalBlocks(List::new(served).unwrap());
                let (to, message) = (Recipients::Peer(to), blocks.respond(request).into());
                sent.push(SentMessage { to, message });
            }
            DriverCommand::Report { peer, violation } => {
                self.activity.reports.push((peer, violation));
            }
            DriverCommand::Warn(warning) => self.activity.warnings.push(warning),
        }
        Ok(None)
    }

    fn build(
        &mut self,
        evidence: Vec<Evidence>,
        is_empty: bool,
        now: u64,
    ) -> Result<Event, String> {
        self.activity.requested_evidence.push(evidence.clone());
        let template = BlockTemplate {
            time: self.time(now),
            proposer: key(self.number).public_key().address(),
            evidence,
        };
        let pending = self.pool.values().filter(|_| !is_empty);
        let mut pending: Vec<Transaction> = pending.cloned().collect();
        pending.sort_by_key(|transaction| transaction.body.nonce);
        let built = self.executor.build(template, &mut pending.into_iter());
        let mut block = built.map_err(|error| error.to_string())?.block;
        if self.is_defective {
            Arc::make_mut(&mut block).header.state_root = StateRoot::ZERO;
        }
        self.activity.built.push(Arc::clone(&block));
        Ok(Event::Built(block))
    }

    fn finalized_event(&self, next: HeightContext) -> Event {
        Event::Finalized {
            next: Box::new(next),
            has_pending: !self.pool.is_empty(),
        }
    }

    /// Makes pending final blocks durable.
    fn commit(&mut self) -> Vec<Event> {
        let mut events = Vec::new();
        while !self.paused.commits
            && let Some((batch, tip)) = self.pending_commits.pop_front()
        {
            let height = tip.height;
            self.store.commit(batch, tip);
            self.executor.commit(height);
            events.push(Event::Durable(height));
        }
        events
    }

    /// Returns the number of final blocks that are not durable.
    pub(crate) fn pending_commit_count(&self) -> usize {
        self.pending_commits.len()
    }
}
