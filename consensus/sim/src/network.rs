//! Simulated links between processes.
//!
//! Invariant: without faults, a link delivers each message once and in order.

use std::collections::BTreeMap;

use pyralog_seeds::{Rng, Seed};

use crate::coverage::{Coverage, FaultKind};
use crate::fault::{Action, Filter, Scope};
use crate::group::{Group, ProcessId};
use crate::plan::SpanRange;
use crate::stream::Stream;
use crate::time::{Moment, Span};

/// All links, with the active faults.
#[derive(Debug)]
pub(crate) struct Network {
    seed: Seed,
    count: usize,
    links: Vec<Link>,
    delay: SpanRange,
    active_faults: BTreeMap<usize, ActiveFault>,
    script: Option<Script>,
}

/// Link in one direction between two processes.
#[derive(Debug)]
struct Link {
    rng: Rng,
    /// Arrival time of the last message.
    last: Moment,
}

/// Active fault of links.
#[derive(Debug)]
enum ActiveFault {
    Lose {
        percent: u64,
        scope: Scope,
    },
    PersistentLoss {
        filter: Filter,
        percent: u64,
        index: usize,
    },
    LoneDecision {
        index: usize,
    },
    Duplicate {
        percent: u64,
    },
    Reorder {
        jitter: Span,
    },
    Delay {
        extra: Span,
        scope: Scope,
    },
    Cut {
        from: Group,
        to: Group,
    },
    Partition {
        sides: Vec<usize>,
        groups: u64,
        rng: Rng,
    },
}

/// Partition of the processes in each round.
#[derive(Debug)]
struct Script {
    /// Side of each process by height and round, generated when first needed.
    sides: BTreeMap<(u64, u64), Vec<usize>>,
}

/// Properties of a message that faults depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct MessageInfo {
    pub(crate) height: u64,
    pub(crate) round: u64,
    pub(crate) kind: MessageKind,
}

/// Kind of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum MessageKind {
    /// View change, or vote for a leader.
    ViewChange,
    Proposal,
    Prevote,
    Precommit,
    /// Finalized block with its certificate.
    FinalBlock,
    /// Request, or block body.
    #[default]
    Other,
}

/// Number of heights with a scripted partition.
const SCRIPT_HEIGHTS: u64 = 3;
/// Number of scripted rounds per height.
const SCRIPT_ROUNDS: u64 = 5;

/// Arrival times of a message and of its duplicate; `None` if there is none.
pub(crate) type Arrivals = (Option<Moment>, Option<Moment>);

impl Network {
    pub(crate) fn new(seed: Seed, count: usize, delay: SpanRange, is_scripted: bool) -> Self {
        let link = |index: usize| Link {
            rng: Stream::Link {
                from: index / count,
                to: index % count,
            }
            .rng(seed),
            last: Moment::default(),
        };
        Self {
            seed,
            count,
            links: (0..count * count).map(link).collect(),
            delay,
            active_faults: BTreeMap::new(),
            script: is_scripted.then(|| Script {
                sides: BTreeMap::new(),
            }),
        }
    }

    /// Starts a fault, if it affects links.
    pub(crate) fn begin_fault(&mut self, index: usize, action: &Action) {
        let fault = match *action {
            Action::Lose { percent, scope } => ActiveFault::Lose { percent, scope },
            Action::PersistentLoss { filter, percent } => ActiveFault::PersistentLoss {
                filter,
                percent,
                index,
            },
            Action::LoneDecision => ActiveFault::LoneDecision { index },
            Action::Duplicate { percent } => ActiveFault::Duplicate { percent },
            Action::Reorder { jitter } => ActiveFault::Reorder { jitter },
            Action::Delay { extra, scope } => ActiveFault::Delay { extra, scope },
            Action::Cut { from, to } => ActiveFault::Cut { from, to },
            Action::Partition { groups, .. } => ActiveFault::Partition {
                sides: vec![0; self.count],
                groups,
                rng: Stream::Fault(index).rng(self.seed),
            },
            _ => return,
        };
        self.active_faults.insert(index, fault);
        self.repartition(index);
    }

    pub(crate) fn end_fault(&mut self, index: usize) {
        self.active_faults.remove(&index);
    }

    /// Changes the groups of a partition. Returns whether the partition is still active.
    pub(crate) fn repartition(&mut self, index: usize) -> bool {
        match self.active_faults.get_mut(&index) {
            Some(ActiveFault::Partition { sides, groups, rng }) => {
                for side in sides {
                    *side = rng.index(usize::try_from(*groups).expect("two or three"));
                }
                true
            }
            _ => false,
        }
    }

    /// Ends all faults.
    pub(crate) fn heal(&mut self) {
        self.active_faults.clear();
        self.script = None;
    }

    /// Reports whether the script delivers a message.
    pub(crate) fn script_allows(
        &mut self,
        from: ProcessId,
        to: ProcessId,
        MessageInfo { height, round, .. }: MessageInfo,
    ) -> bool {
        let Some(script) = &mut self.script else {
            return true;
        };
        if height > SCRIPT_HEIGHTS || round >= SCRIPT_ROUNDS {
            return true;
        }
        let (seed, count) = (self.seed, self.count);
        let draw = || {
            let mut rng = Stream::Script { height, round }.rng(seed);
            // Usually two sides, so that with the twins both may have a quorum.
            let sides = if rng.chance(80) { 2 } else { 3 };
            (0..count).map(|_| rng.index(sides)).collect::<Vec<_>>()
        };
        let sides = script.sides.entry((height, round)).or_insert_with(draw);
        sides[from.get()] == sides[to.get()]
    }

    /// Sends a message. Returns its arrival times.
    pub(crate) fn transmit(
        &mut self,
        now: Moment,
        from: ProcessId,
        to: ProcessId,
        info: MessageInfo,
        coverage: &mut Coverage,
    ) -> Arrivals {
        let index = from.get() * self.count + to.get();
        let mut in_flight = InFlight {
            seed: self.seed,
            count: self.count,
            from,
            to,
            info,
            delay: self.delay.draw(&mut self.links[index].rng),
            is_duplicated: false,
            can_overtake: false,
        };
        let link = &mut self.links[index];
        for fault in self.active_faults.values() {
            if let Some(kind) = fault.drops(&in_flight, &mut link.rng) {
                coverage.count_fault(kind);
                return (None, None);
            }
            fault.alter(&mut in_flight, &mut link.rng, coverage);
        }
        let mut at = now.after(in_flight.delay);
        if in_flight.can_overtake && at < link.last {
            coverage.count_fault(FaultKind::Reordering);
        } else {
            at = at.max(link.last);
            link.last = at;
        }
        if !in_flight.is_duplicated {
            return (Some(at), None);
        }
        coverage.count_fault(FaultKind::Duplication);
        let again = at.after(self.delay.draw(&mut link.rng));
        (Some(at), Some(again))
    }
}

/// Message in flight.
struct InFlight {
    seed: Seed,
    count: usize,
    from: ProcessId,
    to: ProcessId,
    info: MessageInfo,
    delay: Span,
    is_duplicated: bool,
    can_overtake: bool,
}

impl ActiveFault {
    /// Returns the kind of fault if it drops the message.
    fn drops(&self, in_flight: &InFlight, rng: &mut Rng) -> Option<FaultKind> {
        let InFlight {
            seed,
            from,
            to,
            info,
            ..
        } = *in_flight;
        let (is_lost, kind) = match self {
            Self::Lose { percent, scope } => {
                let is_lost = scope.includes(from, to) && rng.chance(*percent);
                (is_lost, FaultKind::Loss)
            }
            Self::PersistentLoss {
                filter,
                percent,
                index,
            } => {
                let stream = Stream::PersistentLoss {
                    fault: *index,
                    link: from.get() << 8 | to.get(),
                    info,
                };
                let is_filtered = filter.includes(info.kind);
                let is_lost = is_filtered && stream.rng(seed).chance(*percent);
                (is_lost, FaultKind::PersistentLoss)
            }
            Self::LoneDecision { index } => {
                let stream = Stream::LoneDecision {
                    fault: *index,
                    height: info.height,
                };
                let lone = LoneValidators::draw(in_flight.count, &mut stream.rng(seed));
                (lone.drops(from, to, info), FaultKind::LoneDecision)
            }
            Self::Cut {
                from: one,
                to: other,
            } => (one.contains(from) && other.contains(to), FaultKind::Cut),
            Self::Partition { sides, .. } => {
                (sides[from.get()] != sides[to.get()], FaultKind::Partition)
            }
            Self::Duplicate { .. } | Self::Reorder { .. } | Self::Delay { .. } => return None,
        };
        is_lost.then_some(kind)
    }

    /// Delays or duplicates a message.
    fn alter(&self, in_flight: &mut InFlight, rng: &mut Rng, coverage: &mut Coverage) {
        match self {
            Self::Duplicate { percent } => in_flight.is_duplicated |= rng.chance(*percent),
            Self::Reorder { jitter } => {
                in_flight.delay = in_flight.delay.plus(Span::new(rng.below(jitter.get())));
                in_flight.can_overtake = true;
            }
            Self::Delay { extra, scope } if scope.includes(in_flight.from, in_flight.to) => {
                coverage.count_fault(FaultKind::Delay);
                in_flight.delay = in_flight.delay.plus(*extra);
            }
            _ => {}
        }
    }
}

/// Validators that alone learn of a decision or a prepared block at one height.
struct LoneValidators {
    decider: usize,
    preparer: usize,
    /// Round in which `decider` decides; `preparer` prepares a block in the rounds before.
    round: u64,
}

impl LoneValidators {
    fn draw(count: usize, rng: &mut Rng) -> Self {
        let decider = rng.index(count);
        let preparer = (decider + 1 + rng.index(count.saturating_sub(1).max(1))) % count;
        Self {
            decider,
            preparer,
            round: rng.below(3),
        }
    }

    fn drops(&self, from: ProcessId, to: ProcessId, info: MessageInfo) -> bool {
        let (from, to, round) = (from.get(), to.get(), info.round);
        match info.kind {
            MessageKind::Prevote if round < self.round => to != self.preparer,
            MessageKind::Prevote => round == self.round && to == self.preparer,
            MessageKind::Precommit if round < self.round => true,
            MessageKind::Precommit => round == self.round && to != self.decider,
            MessageKind::ViewChange => round == self.round && from == self.preparer,
            MessageKind::FinalBlock => from == self.decider,
            MessageKind::Proposal | MessageKind::Other => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn network() -> Network {
        let delay = SpanRange(Span::new(10), Span::new(500));
        Network::new(Seed::new(3), 3, delay, false)
    }

    const FROM: ProcessId = ProcessId::new(0);
    const TO: ProcessId = ProcessId::new(1);

    fn arrivals(network: &mut Network, coverage: &mut Coverage) -> Vec<Arrivals> {
        let moments = (0..200).map(|at| Moment::new(at * 20));
        moments
            .map(|now| network.transmit(now, FROM, TO, MessageInfo::default(), coverage))
            .collect()
    }

    #[test]
    fn link_without_faults_delivers_once_and_in_order() {
        let mut coverage = Coverage::default();
        let arrivals = arrivals(&mut network(), &mut coverage);
        assert!(
            arrivals
                .iter()
                .all(|(first, again)| first.is_some() && again.is_none())
        );
        assert!(arrivals.is_sorted_by_key(|(first, _)| *first));
        assert_eq!(coverage, Coverage::default());
    }

    #[test]
    fn faults_have_effects_that_are_counted_until_they_end() {
        let (percent, scope) = (50, Scope::Everyone);
        let span = Span::new(5_000);
        let one = Group::of(FROM);
        let active_faults = [
            (Action::Lose { percent, scope }, FaultKind::Loss),
            (Action::Duplicate { percent }, FaultKind::Duplication),
            (Action::Reorder { jitter: span }, FaultKind::Reordering),
            (Action::Delay { extra: span, scope }, FaultKind::Delay),
            (
                Action::Cut {
                    from: one,
                    to: Group::ALL,
                },
                FaultKind::Cut,
            ),
        ];
        for (action, kind) in active_faults {
            let mut network = network();
            let mut coverage = Coverage::default();
            network.begin_fault(4, &action);
            arrivals(&mut network, &mut coverage);
            assert!(coverage.fault_count(kind) > 20, "{kind}");
            network.end_fault(4);
            let before = coverage.clone();
            arrivals(&mut network, &mut coverage);
            assert_eq!(coverage, before, "{kind}");
        }
    }

    #[test]
    fn partition_delivers_within_its_changing_groups() {
        let mut network = network();
        let mut coverage = Coverage::default();
        network.begin_fault(
            0,
            &Action::Partition {
                groups: 2,
                shift_interval: Span::new(1),
            },
        );
        let mut passed = 0;
        for _ in 0..100 {
            assert!(network.repartition(0));
            let (first, _) = network.transmit(
                Moment::new(0),
                FROM,
                TO,
                MessageInfo::default(),
                &mut coverage,
            );
            passed += u64::from(first.is_some());
        }
        assert!((20..80).contains(&passed), "{passed}");
        assert_eq!(coverage.fault_count(FaultKind::Partition), 100 - passed);
        network.heal();
        assert!(!network.repartition(0));
    }
}
