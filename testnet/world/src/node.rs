//! Simulated node: its persistent state, and its state while it runs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use pyralog_chain::InvalidTransaction;
use pyralog_consensus::{Engine, Message, Tick};
use pyralog_driver::{
    ConsensusLogs, Driver, DriverCommand, Event, Executor, LocalSigner, Now, Salt, Settings,
};
use pyralog_genesis::Genesis;
use pyralog_p2p::PeerId;
use pyralog_primitives::block::Block;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{
    Address, Height, Nonce, SecretKey, ShortId, SignedTransactionId, TimestampMs, TransactionId,
};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::{AttestationGuard, Guard};

use crate::fault::{Micros, UnsyncedOutcome};
use crate::genesis::START_TIME;
use crate::recorded_engine::{DurableLog, Journal, RecordedEngine};
use crate::store::{Pending, State, Store};

/// Simulated node.
#[derive(Debug)]
pub(crate) struct Node<E> {
    pub(crate) key: SecretKey,
    /// Disks of the two logs and of the two signing guards.
    disks: [MemoryDisk; 4],
    /// Durable content of the two logs.
    logs: [DurableLog; 2],
    /// Heights without a durable block at which the node has signed something, before or
    /// after restarts.
    signed_heights: BTreeSet<Height>,
    /// Set if the node has lost its logs, so that the related warnings are expected.
    pub(crate) is_amnesiac: bool,
    pub(crate) store: Store,
    /// Number of restarts, by which events from before a restart are dropped.
    pub(crate) incarnation: u64,
    pub(crate) running: Option<Running<E>>,
    pub(crate) paused_until: Micros,
    pub(crate) disk_factor: u64,
    pub(crate) skew_millis: i64,
}

/// State of a running node.
#[derive(Debug)]
pub(crate) struct Running<E> {
    pub(crate) driver: Driver<RecordedEngine<E>, LocalSigner<MemoryDisk>, MemoryDisk>,
    journal: Journal,
    pub(crate) executor: Executor<State>,
    pub(crate) pool: Pool,
    /// Set if no pending transaction fitted into the last block, so there is no reason
    /// for another block before a new transaction arrives.
    pub(crate) none_fits: bool,
    pub(crate) pending: VecDeque<Pending>,
    /// Block that the node mines.
    pub(crate) mining: Option<Arc<Block>>,
    pub(crate) disk_free_at: Micros,
    /// Next time at which the driver is called even without an event.
    pub(crate) wake_at: Option<Micros>,
    started_at: Micros,
}

/// Minimal mempool.
#[derive(Debug, Default)]
pub(crate) struct Pool {
    waiting: BTreeMap<(Address, Nonce), Transaction>,
    ids: BTreeMap<SignedTransactionId, (Address, Nonce)>,
}

impl Pool {
    pub(crate) fn add(&mut self, transaction: Transaction) {
        let key = (transaction.body.sender.address(), transaction.body.nonce);
        self.ids.insert(transaction.signed_id(), key);
        self.waiting.insert(key, transaction);
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = Transaction> + '_ {
        self.waiting.values().cloned()
    }

    /// Returns the senders and nonces of the transactions.
    pub(crate) fn nonces(&self) -> Vec<(Address, Nonce)> {
        self.waiting.keys().copied().collect()
    }

    pub(crate) fn get(&self, id: &SignedTransactionId) -> Option<Transaction> {
        self.waiting.get(self.ids.get(id)?).cloned()
    }

    pub(crate) fn resolve_short_id(&self, short: ShortId) -> Option<SignedTransactionId> {
        self.ids
            .keys()
            .copied()
            .find(|id| ShortId::from(*id) == short)
    }

    pub(crate) fn remove_included(&mut self, block: &Block) {
        for transaction in block.transactions.iter() {
            let sender = transaction.body.sender.address();
            self.waiting.remove(&(sender, transaction.body.nonce));
            self.ids.remove(&transaction.signed_id());
        }
    }

    /// Removes transactions that can never be included any more.
    pub(crate) fn drop_used(&mut self, left_out: &[(TransactionId, InvalidTransaction)]) {
        for (id, reason) in left_out {
            if matches!(reason, InvalidTransaction::NonceTooLow { .. }) {
                self.waiting.retain(|_, waiting| waiting.id() != *id);
            }
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }
}

impl<E: Engine> Node<E> {
    pub(crate) fn new(key: SecretKey, genesis: &Genesis) -> Self {
        Self {
            key,
            disks: std::array::from_fn(|_| MemoryDisk::new()),
            logs: [DurableLog::default(), DurableLog::default()],
            signed_heights: BTreeSet::new(),
            is_amnesiac: false,
            store: Store::new(genesis),
            incarnation: 0,
            running: None,
            paused_until: 0,
            disk_factor: 1,
            skew_millis: 0,
        }
    }

    pub(crate) fn peer(&self) -> PeerId {
        PeerId::new(self.key.public_key())
    }

    /// Starts the node with the content of its disks.
    pub(crate) fn start(
        &mut self,
        genesis: &Genesis,
        engine: E,
        now: Micros,
    ) -> Result<Vec<DriverCommand>, String> {
        let [even, odd, guard, attestations] = self.disks.clone();
        let hash = genesis.hash();
        let logs =
            ConsensusLogs::open([even, odd], Salt::default()).map_err(|error| error.to_string())?;
        let address = self.key.public_key().address();
        let opened = Guard::open(guard, hash, address);
        let (guard, _) = opened.map_err(|error| error.to_string())?;
        let key = SecretKey::from_seed(&self.key.to_seed());
        let attestations = AttestationGuard::open(attestations, hash, address)
            .map_err(|error| error.to_string())?;
        let signer = LocalSigner::new(hash, key, guard).with_attestation_guard(attestations);
        let executor = self.store.executor();
        let settings = Settings {
            genesis: hash,
            drift_max: genesis.parameters().time_drift_max,
            has_peers: genesis.validators().len() != 1,
            is_miner: true,
            discarded_rounds: None,
            fallback_checkpoint: None,
        };
        let clocks = Now {
            tick: Tick::new(0),
            time: self.time(now),
        };
        let journal = Journal::default();
        let engine = RecordedEngine::new(engine, journal.clone());
        let begun = Driver::start(
            settings,
            engine,
            Some(signer),
            logs,
            executor.next_height_context(),
            clocks,
        );
        let (driver, commands) = begun.map_err(|error| error.to_string())?;
        self.running = Some(Running {
            driver,
            journal,
            executor,
            pool: Pool::default(),
            none_fits: false,
            pending: VecDeque::new(),
            mining: None,
            disk_free_at: now,
            wake_at: None,
            started_at: now,
        });
        Ok(commands)
    }

    /// Crashes the node. Its disks lose what was not synced.
    pub(crate) fn crash(&mut self, tear: UnsyncedOutcome) {
        self.running = None;
        self.incarnation += 1;
        for disk in &self.disks {
            disk.crash(tear.crash(disk.unsynced()));
        }
    }

    pub(crate) fn time(&self, now: Micros) -> TimestampMs {
        let millis = START_TIME.get() + now / 1_000 + 10_000;
        TimestampMs::new(millis.saturating_add_signed(self.skew_millis))
    }

    /// Passes an event to the driver.
    pub(crate) fn handle(
        &mut self,
        event: Option<Event>,
        now: Micros,
    ) -> Result<Vec<DriverCommand>, String> {
        let time = self.time(now);
        let Some(running) = &mut self.running else {
            return Ok(Vec::new());
        };
        let tick = Tick::new(now - running.started_at);
        let handled = running.driver.handle(Now { tick, time }, event);
        handled.map_err(|error| error.to_string())
    }

    /// Lets the driver do its idle work.
    pub(crate) fn run_idle_work(&mut self) -> Result<(), String> {
        let rested = match &mut self.running {
            Some(running) => running.driver.sync_guard(),
            None => Ok(()),
        };
        rested.map_err(|error| error.to_string())
    }

    /// Checks that a consensus message, and everything it depends on, is durable before
    /// the node sends it.
    pub(crate) fn check_durable(&mut self, message: &Message) -> Result<(), String> {
        let Some(running) = &self.running else {
            return Ok(());
        };
        for (log, disk) in self.logs.iter_mut().zip(&self.disks) {
            log.reload(disk);
        }
        let own = self.key.public_key().address();
        let statement = message
            .statement()
            .filter(|(validator, _)| *validator == own);
        let statement = statement.map(|(_, statement)| statement);
        let durable = self.store.height();
        let journal = &running.journal;
        journal.check(message, statement, &self.logs, durable, self.is_amnesiac)?;
        self.signed_heights
            .extend(statement.map(|statement| statement.height()));
        self.signed_heights.retain(|height| *height > durable);
        let has_log = |height: &&Height| {
            let mut logs = self.logs.iter();
            logs.any(|log| log.height() == Some(**height))
        };
        match self.signed_heights.iter().find(|height| !has_log(height)) {
            Some(gone) if !self.is_amnesiac => Err(format!(
                "its statement at height {gone} is lost, and the block is not durable"
            )),
            _ => Ok(()),
        }
    }

    /// Its logs are gone; the guard of its key remembers.
    pub(crate) fn lose_logs(&mut self) {
        self.is_amnesiac = true;
        for (disk, log) in self.disks.iter_mut().zip(&mut self.logs) {
            *disk = MemoryDisk::new();
            log.forget();
        }
    }

    /// Returns the time at which the driver must be called next.
    pub(crate) fn next_wake(&self) -> Option<Micros> {
        let running = self.running.as_ref()?;
        let wake = running.driver.next_wake()?;
        Some(running.started_at + wake.get())
    }
}
