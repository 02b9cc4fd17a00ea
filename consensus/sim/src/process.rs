//! State of a simulated process: engine, storage and pending work.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use pyralog_consensus::{Effect, FreshProposal, Input, Tick, Timer};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::{BlockId, Height};
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::Guard;
use pyralog_safety::wal::Wal;
use pyralog_seeds::Rng;

use crate::block::{Block, FinalizedBlock};
use crate::byzantine::Strategies;
use crate::fault::{File, TornWrite};
use crate::group::ProcessId;
use crate::invariant::EvidenceMonitor;
use crate::time::{Moment, Span};

/// Maximum number of stored bodies of blocks that are not final. Too low: proposals of a few
/// rounds evict each other. Too high: a Byzantine validator can fill the memory.
const BODY_COUNT_MAX: usize = 256;

/// Simulated process. Its disks, chain and bodies survive a crash.
#[derive(Debug)]
pub(crate) struct Process<E> {
    pub(crate) id: ProcessId,
    /// Index of its validator key.
    pub(crate) validator: usize,
    pub(crate) behavior: Behavior,
    /// Number of crashes. Events for an earlier incarnation are dropped.
    pub(crate) incarnation: u64,
    pub(crate) running: Option<Running<E>>,
    pub(crate) paused_until: Moment,
    pub(crate) sync_factor: u64,
    pub(crate) clock: Clock,
    pub(crate) rng: Rng,
    /// Crash scheduled for the next write.
    pub(crate) planned_crash: Option<PlannedCrash>,
    // State that survives a crash.
    pub(crate) wal_disk: MemoryDisk,
    pub(crate) guard_disk: MemoryDisk,
    pub(crate) chain: Vec<Arc<FinalizedBlock>>,
    pub(crate) bodies: BTreeMap<BlockId, Body>,
}

/// Behavior of a process.
#[derive(Debug)]
pub(crate) enum Behavior {
    Honest,
    /// Honest, but another process uses the same key.
    Twin,
    Byzantine(Strategies),
}

/// Crash during the next write of a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlannedCrash {
    pub(crate) tear: TornWrite,
    /// File whose sync fails; `None` for a power loss.
    pub(crate) failing: Option<File>,
    pub(crate) until: Moment,
}

/// Stored block body.
#[derive(Debug)]
pub(crate) struct Body {
    pub(crate) block: Arc<Block>,
    /// Set if the body survives a crash.
    pub(crate) is_durable: bool,
    /// Set if the process has executed the block. Then the body is not evicted.
    pub(crate) is_checked: bool,
}

/// Reason for fetching a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// The block is final.
    Commit,
    /// The engine requested a check.
    Check(Option<FreshProposal>),
}

/// Durability of the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LogState {
    Durable,
    /// Some records are not synced yet.
    Written,
    /// A sync is in progress; all further effects wait.
    Syncing,
}

/// Volatile state of a running process.
#[derive(Debug)]
pub(crate) struct Running<E> {
    pub(crate) engine: E,
    pub(crate) wal: Wal<MemoryDisk>,
    pub(crate) guard: Option<Guard<MemoryDisk>>,
    pub(crate) height: Height,
    /// Pending effects of the last step, in order.
    pub(crate) effects: VecDeque<Effect>,
    /// Inputs received meanwhile.
    pub(crate) inbox: VecDeque<Input>,
    pub(crate) log: LogState,
    /// Number of the latest setting of each timer; older settings are ignored.
    pub(crate) timers: BTreeMap<Timer, u64>,
    pub(crate) timer_count: u64,
    /// Bodies to fetch from peers.
    pub(crate) requested_bodies: BTreeMap<BlockId, Purpose>,
    /// Certificate of the decided block, until it is committed.
    pub(crate) decided_certificate: Option<Certificate>,
    pub(crate) is_committing: bool,
    /// Set if transactions are pending.
    pub(crate) has_pending_transactions: bool,
    /// Time when each peer was last sent a finalized block.
    pub(crate) last_sent: BTreeMap<ProcessId, Moment>,
    pub(crate) last_request: Option<Moment>,
    /// Peer at a later height, with that height and the time since when peers have been ahead.
    pub(crate) ahead: Option<(Moment, ProcessId, Height)>,
    /// Equivocations that the engine must report.
    pub(crate) evidence_monitor: EvidenceMonitor,
    /// Statements that are known to be durable.
    pub(crate) durable_statements: std::collections::BTreeSet<pyralog_consensus::Statement>,
}

/// Clock that may run at a wrong speed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    /// Reading of this clock at `since`.
    base: u64,
    since: Moment,
    permille: u64,
}

impl Clock {
    pub(crate) const NORMAL_SPEED: u64 = 1000;

    pub(crate) const fn new(now: Moment, permille: u64) -> Self {
        Self {
            base: 0,
            since: now,
            permille,
        }
    }

    pub(crate) fn tick(&self, now: Moment) -> Tick {
        let passed = now.since(self.since).get() * self.permille / Self::NORMAL_SPEED;
        Tick::new(self.base + passed)
    }

    pub(crate) fn set_speed(&mut self, now: Moment, permille: u64) {
        self.base = self.tick(now).get();
        self.since = now;
        self.permille = permille;
    }

    /// Returns the real time in which this clock advances by `span`.
    pub(crate) const fn to_real_time(self, span: Span) -> Span {
        span.at_clock_speed(self.permille)
    }

    pub(crate) const fn is_skewed(&self) -> bool {
        self.permille != Self::NORMAL_SPEED
    }

    pub(crate) const fn speed(&self) -> u64 {
        self.permille
    }
}

impl<E> Process<E> {
    pub(crate) fn is_honest(&self) -> bool {
        matches!(self.behavior, Behavior::Honest)
    }

    /// Returns the height of the last finalized block.
    pub(crate) fn tip_height(&self) -> Height {
        Height::new(self.chain.len() as u64)
    }

    pub(crate) fn tip(&self) -> BlockId {
        self.chain
            .last()
            .map_or(BlockId::ZERO, |last| last.block.id)
    }

    pub(crate) fn final_block_at(&self, height: Height) -> Option<&Arc<FinalizedBlock>> {
        let index = usize::try_from(height.get()).ok()?.checked_sub(1)?;
        self.chain.get(index)
    }

    pub(crate) fn body(&self, block: BlockId) -> Option<&Arc<Block>> {
        self.bodies.get(&block).map(|body| &body.block)
    }

    /// Returns the body of a stored or finalized block.
    pub(crate) fn any_body(&self, block: BlockId) -> Option<Arc<Block>> {
        let is_it = |last: &&Arc<FinalizedBlock>| last.block.id == block;
        let last = self.chain.iter().rev().find(is_it);
        let last = last.map(|last| &last.block);
        self.body(block).or(last).cloned()
    }

    /// Stores a body if it belongs to the current or the next height.
    pub(crate) fn store_body(&mut self, block: &Arc<Block>, is_durable: bool) {
        if let Some(held) = self.bodies.get_mut(&block.id) {
            held.is_durable |= is_durable;
            return;
        }
        let next = self.tip_height().get() + 1;
        if !(next..=next + 1).contains(&block.content.height.get()) {
            return;
        }
        if self.bodies.len() >= BODY_COUNT_MAX {
            let running = self.running.as_ref();
            let is_wanted = |id: &BlockId| {
                running.is_some_and(|running| running.requested_bodies.contains_key(id))
            };
            let idle = self
                .bodies
                .iter()
                .find(|(id, body)| !body.is_durable && !body.is_checked && !is_wanted(id));
            let Some(idle) = idle.map(|(id, _)| *id) else {
                return;
            };
            self.bodies.remove(&idle);
        }
        self.bodies.insert(
            block.id,
            Body {
                block: Arc::clone(block),
                is_durable,
                is_checked: false,
            },
        );
    }

    /// Makes the body of a checked block durable. Returns whether there is one.
    pub(crate) fn persist_checked_body(&mut self, block: BlockId) -> bool {
        let body = self.bodies.get_mut(&block);
        let body = body.filter(|body| body.is_durable || body.is_checked);
        body.map(|body| body.is_durable = true).is_some()
    }

    /// Removes all bodies that are not durable, after a crash.
    pub(crate) fn drop_volatile_bodies(&mut self) {
        self.bodies.retain(|_, body| body.is_durable);
    }

    /// Removes the bodies of finalized heights.
    pub(crate) fn drop_decided_bodies(&mut self) {
        let tip = self.tip_height();
        self.bodies
            .retain(|_, body| body.block.content.height > tip);
    }
}
