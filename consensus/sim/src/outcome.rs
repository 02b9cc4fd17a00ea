//! Result and measurements of a run.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt;

use pyralog_consensus::Timer;
use pyralog_primitives::{BlockId, Hash, Height, Round};

use crate::coverage::Coverage;
use crate::invariant::ProvableFault;
use crate::time::{Moment, Span};
use crate::trace::Trace;

/// Result of a run without violations.
#[derive(Clone, Debug)]
pub struct Outcome {
    /// Hash of all events; equal runs have equal hashes.
    pub trace_hash: Hash,
    /// Height that every honest validator has finalized.
    pub height: Height,
    /// End of the run.
    pub end: Moment,
    /// Duration after all faults had ended.
    pub time_after_faults: Span,
    /// Number of events.
    pub events: usize,
    /// Number of sent messages, counted per receiver.
    pub messages: usize,
    /// Coverage counters.
    pub coverage: Coverage,
    /// Latency of each finalized block at each honest validator.
    pub block_latencies: Vec<BlockLatency>,
}

/// Latency of a finalized block at one validator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockLatency {
    /// Height of the block.
    pub height: Height,
    /// Round in which the block was decided.
    pub round: Round,
    /// Time since the first honest validator started the height.
    pub since_start: Span,
    /// Time since the block was built.
    pub since_built: Span,
    /// Sum of the timeouts of the earlier rounds.
    pub timeouts: Span,
}

impl BlockLatency {
    /// Returns the time since the start of the height, without the timeouts of earlier rounds.
    pub const fn without_timeouts(&self) -> Span {
        Span::new(self.since_start.get().saturating_sub(self.timeouts.get()))
    }
}

/// Disagreement: honest validators finalized different blocks at one height.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Disagreement {
    /// Height of the blocks.
    pub height: Height,
    /// Rounds in which the two blocks were decided.
    pub rounds: [Round; 2],
    /// Validators that the received statements accuse.
    pub accused: Vec<Accused>,
}

/// Validator with provable faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accused {
    /// Index of the validator.
    pub validator: usize,
    /// Its faults.
    pub faults: Vec<ProvableFault>,
}

impl fmt::Display for Accused {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let charges: Vec<String> = self.faults.iter().map(ToString::to_string).collect();
        write!(f, "validator {}: {}", self.validator, charges.join(", "))
    }
}

/// Measurements during a run.
#[derive(Debug, Default)]
pub(crate) struct Measurements {
    messages: usize,
    started: BTreeMap<Height, Moment>,
    built: BTreeMap<BlockId, Moment>,
    /// Timers of each round with their durations.
    timeouts: BTreeMap<(Height, Round), BTreeMap<Timer, Span>>,
    block_latencies: Vec<BlockLatency>,
}

impl Measurements {
    pub(crate) fn count_message(&mut self) {
        self.messages += 1;
    }

    /// Records that an honest validator starts a height. Returns whether it is the first.
    pub(crate) fn record_start(&mut self, height: Height, now: Moment) -> bool {
        let started = self.started.entry(height);
        let is_first = matches!(started, Entry::Vacant(_));
        started.or_insert(now);
        is_first
    }

    pub(crate) fn record_build(&mut self, block: BlockId, now: Moment) {
        self.built.insert(block, now);
    }

    /// Records the timeout of a round or step.
    pub(crate) fn record_timeout(&mut self, timer: Timer, span: Span) {
        let (Timer::Round { height, round } | Timer::Step { height, round, .. }) = timer else {
            return;
        };
        let clocks = self.timeouts.entry((height, round)).or_default();
        clocks.entry(timer).or_insert(span);
    }

    pub(crate) fn record_decision(
        &mut self,
        height: Height,
        round: Round,
        block: BlockId,
        now: Moment,
    ) {
        // The build time of blocks by Byzantine validators may be unknown.
        let since = |moment: Option<&Moment>| moment.map_or(Span::ZERO, |then| now.since(*then));
        let earlier = self.timeouts.range((height, Round::FIRST)..(height, round));
        let earlier = earlier.flat_map(|(_, clocks)| clocks.values());
        self.block_latencies.push(BlockLatency {
            height,
            round,
            since_start: since(self.started.get(&height)),
            since_built: since(self.built.get(&block)),
            timeouts: earlier.fold(Span::ZERO, |sum, span| sum.plus(*span)),
        });
    }
}

impl Outcome {
    pub(crate) fn new(
        trace: &Trace<'_>,
        height: Height,
        end: Moment,
        healed: Span,
        coverage: Coverage,
        tally: Measurements,
    ) -> Self {
        Self {
            trace_hash: trace.hash(),
            height,
            end,
            time_after_faults: healed,
            events: usize::try_from(trace.count).expect("as many events as fit in memory"),
            messages: tally.messages,
            coverage,
            block_latencies: tally.block_latencies,
        }
    }
}
