//! Generation of all faults and delays from the seed, before the run starts.

use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::{BlockCount, Round};
use pyralog_seeds::{Rng, Seed};

use crate::byzantine::Misconduct;
use crate::fault::{Action, Fault, File, Filter, Scope, TornWrite};
use crate::group::{Group, ProcessId};
use crate::options::{Options, Scenario};
use crate::stream::Stream;
use crate::time::{Moment, Span};

/// Minimum and maximum duration of the phase with faults. Too low: rounds do not time out in it.
/// Too high: runs take longer without more faults.
const FAULT_PHASE_SECONDS: (u64, u64) = (3, 12);
/// Minimum and maximum number of faults. Too low: a run covers little. Too high: validators only
/// wait.
const FAULT_COUNT: (u64, u64) = (3, 12);
/// Minimum and maximum duration of a fault. Too low: faults have no effect. Too high: they stop
/// all progress.
const FAULT_MILLIS: (u64, u64) = (100, 4_000);
/// Maximum number of outages, in which several processes crash at once. Too low: some process
/// always remembers the state that the others lose. Too high: validators only restart.
const OUTAGE_COUNT_MAX: u64 = 3;
/// Number of heights between changes of the validator set, in runs with rare changes.
const EPOCH_HEIGHTS: BlockCount = BlockCount::new(4);
/// Duration of the script in runs with twins.
const SCRIPT_SECONDS: u64 = 8;

/// Minimum and maximum duration.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SpanRange(pub(crate) Span, pub(crate) Span);

impl SpanRange {
    const NONE: Self = Self(Span::ZERO, Span::ZERO);

    fn micros(first: u64, last: u64) -> Self {
        Self(Span::new(first), Span::new(last))
    }

    pub(crate) fn draw(self, rng: &mut Rng) -> Span {
        if self.0 == self.1 {
            self.0
        } else {
            Span::new(rng.within(self.0.get()..=self.1.get()))
        }
    }
}

/// Durations of all operations without faults.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Latencies {
    pub(crate) link: SpanRange,
    pub(crate) sync: SpanRange,
    pub(crate) sign: SpanRange,
    pub(crate) build: SpanRange,
    pub(crate) check: SpanRange,
    pub(crate) commit: SpanRange,
}

/// Arrival of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// There are no transactions.
    Idle,
    /// A transaction arrives at this interval.
    Every(Span),
    /// Transactions are always pending.
    Full,
}

/// Everything that is determined before the run.
#[derive(Debug)]
pub(crate) struct Plan {
    /// End of the phase with faults.
    pub(crate) faults_end: Moment,
    pub(crate) faults: Vec<Fault>,
    pub(crate) latencies: Latencies,
    pub(crate) workload: Workload,
    pub(crate) is_guarded: bool,
    /// Number of heights between changes of the validator set; `None` if it never changes.
    pub(crate) epoch_length: Option<BlockCount>,
    /// For each validator, the first round in which it accepts the timestamps of all fresh
    /// proposals: clocks differ, but the tolerance grows with the round.
    pub(crate) strict_rounds: Vec<Round>,
    /// Processes that never start.
    pub(crate) crashed: Group,
    /// Validators that run in two processes.
    pub(crate) twins: Vec<usize>,
    /// Receivers of the first of two conflicting messages, if the scenario defines them.
    pub(crate) first_group: Option<Group>,
}

impl Plan {
    pub(crate) fn draw(options: &Options, rule: FinalityRule) -> Self {
        let mut rng = Stream::Plan.rng(options.seed);
        match options.scenario {
            Scenario::Chaos => Self::chaos(options, rule, &mut rng),
            Scenario::Twins { twins } => {
                let mut validators: Vec<usize> = (0..options.validators).collect();
                rng.shuffle(&mut validators);
                validators.truncate(twins);
                Self {
                    faults_end: Moment::new(SCRIPT_SECONDS * 1_000_000),
                    twins: validators,
                    workload: Workload::Full,
                    ..Self::chaos(
                        &Options {
                            validators: 0,
                            ..options.clone()
                        },
                        rule,
                        &mut rng,
                    )
                }
            }
            Scenario::Fork { byzantine } => Self::fork(options, rule, byzantine, &mut rng),
            Scenario::NoFaults { delay, crashed } => Self {
                faults_end: Moment::default(),
                faults: Vec::new(),
                latencies: Latencies {
                    link: SpanRange(delay, delay),
                    sync: SpanRange::NONE,
                    sign: SpanRange::NONE,
                    build: SpanRange::NONE,
                    check: SpanRange::NONE,
                    commit: SpanRange::NONE,
                },
                workload: Workload::Full,
                is_guarded: false,
                epoch_length: None,
                strict_rounds: Vec::new(),
                crashed: draw_crashed(options.validators, crashed, &mut rng),
                twins: Vec::new(),
                first_group: None,
            },
        }
    }

    /// Generates Byzantine validators with common or individual strategies, and a partition of
    /// the honest validators into two groups.
    fn fork(options: &Options, rule: FinalityRule, byzantine: usize, rng: &mut Rng) -> Self {
        let nobody = Options {
            validators: 0,
            ..options.clone()
        };
        let plan = Self::chaos(&nobody, rule, rng);
        let mut validators: Vec<usize> = (0..options.validators).collect();
        rng.shuffle(&mut validators);
        let honest = validators.split_off(byzantine.min(options.validators));
        let mut actions = Vec::new();
        let common = draw_fork_strategies(rng);
        let is_common = rng.chance(70);
        for who in validators {
            let strategies = if is_common {
                common
            } else {
                draw_fork_strategies(rng)
            };
            let who = ProcessId::new(who);
            let strategies = strategies.iter().copied();
            actions.extend(strategies.map(|misconduct| Action::Misbehave { who, misconduct }));
        }
        let (one, other) = honest.split_at(honest.len() / 2);
        let [one, other] = [one, other].map(group);
        for (from, to) in [(one, other), (other, one)] {
            actions.push(Action::Cut { from, to });
        }
        let fault = |(index, action)| Fault {
            index,
            from: Moment::default(),
            until: plan.faults_end,
            action,
        };
        let faults = actions.into_iter().enumerate().map(fault);
        Self {
            faults: faults
                .filter(|fault| options.faults.includes(fault))
                .collect(),
            workload: Workload::Full,
            first_group: Some(one),
            ..plan
        }
    }

    fn chaos(options: &Options, rule: FinalityRule, rng: &mut Rng) -> Self {
        let (first, last) = FAULT_PHASE_SECONDS;
        let safety = Moment::new(rng.within(first * 1_000_000..=last * 1_000_000));
        let pace = draw_latencies(rng);
        let workload = match rng.index(4) {
            0 => Workload::Idle,
            1 => Workload::Full,
            _ => Workload::Every(Span::from_millis(rng.within(50..=1_000))),
        };
        let is_guarded = rng.chance(50);
        let epoch = rng.chance(40).then(|| draw_epoch(options.seed));
        let mut faults = Vec::new();
        if options.validators > 0 {
            let drawer = FaultGenerator {
                count: options.validators,
                faults_end: safety,
                is_guarded,
                is_crash_only: rule == FinalityRule::Majority,
            };
            faults = drawer.draw(rng);
        }
        faults.retain(|fault| options.faults.includes(fault));
        Self {
            faults_end: safety,
            faults,
            latencies: pace,
            workload,
            is_guarded,
            epoch_length: epoch,
            strict_rounds: draw_strict_rounds(options),
            crashed: Group::default(),
            twins: Vec::new(),
            first_group: None,
        }
    }

    /// Returns the Byzantine validators with their kinds of misconduct.
    pub(crate) fn faulty(&self) -> impl Iterator<Item = (ProcessId, Misconduct)> + '_ {
        self.faults.iter().filter_map(|fault| match &fault.action {
            Action::Misbehave { who, misconduct } => Some((*who, *misconduct)),
            _ => None,
        })
    }

    /// Returns the processes that stop permanently during the run.
    pub(crate) fn stopped(&self) -> impl Iterator<Item = ProcessId> + '_ {
        self.faults.iter().filter_map(|fault| match fault.action {
            Action::Stop { who, .. } => Some(who),
            _ => None,
        })
    }

    /// Reports whether a process is still down after the faults have ended.
    pub(crate) fn stays_down(&self, who: ProcessId) -> bool {
        self.crashed.contains(who) || self.stopped().any(|stopped| stopped == who)
    }
}

/// Draws the number of heights between changes of the validator set: 1 with half of the seeds.
fn draw_epoch(seed: Seed) -> BlockCount {
    if Stream::Epochs.rng(seed).chance(50) {
        BlockCount::new(1)
    } else {
        EPOCH_HEIGHTS
    }
}

/// Draws the rounds of [`Plan::strict_rounds`]; clocks differ with two of five seeds.
fn draw_strict_rounds(options: &Options) -> Vec<Round> {
    let mut rng = Stream::Clocks.rng(options.seed);
    if !rng.chance(40) {
        return Vec::new();
    }
    let mut draw = |_| Round::new(*rng.pick(&[0, 1, 2, 3]));
    (0..options.validators).map(&mut draw).collect()
}

fn draw_crashed(validators: usize, crashed: usize, rng: &mut Rng) -> Group {
    let mut indexes: Vec<usize> = (0..validators).collect();
    rng.shuffle(&mut indexes);
    indexes.truncate(crashed);
    group(&indexes)
}

/// Returns a group of processes.
fn group(indexes: &[usize]) -> Group {
    let processes = indexes.iter().map(|index| ProcessId::new(*index));
    processes.fold(Group::default(), Group::with)
}

/// Draws a combination of strategies that can make honest validators disagree.
fn draw_fork_strategies(rng: &mut Rng) -> &'static [Misconduct] {
    match rng.index(3) {
        0 => &[
            Misconduct::EquivocatingProposals,
            Misconduct::EquivocatingVotes,
        ],
        1 => &[Misconduct::IgnoredLock],
        _ => &[Misconduct::Amnesia, Misconduct::HiddenPreparation],
    }
}

fn draw_latencies(rng: &mut Rng) -> Latencies {
    let delay = rng.within(500..=20_000);
    let jitter = rng.within(0..=20_000);
    let sync = rng.within(200..=5_000);
    Latencies {
        link: SpanRange::micros(delay, delay + jitter),
        sync: SpanRange::micros(sync / 2, sync),
        sign: SpanRange::micros(50, 300),
        build: SpanRange::micros(200, 2_000),
        check: SpanRange::micros(200, 4_000),
        commit: SpanRange::micros(sync / 2, 2 * sync),
    }
}

/// Generator of faults.
struct FaultGenerator {
    count: usize,
    faults_end: Moment,
    is_guarded: bool,
    /// Set if the protocol tolerates no Byzantine validators.
    is_crash_only: bool,
}

impl FaultGenerator {
    fn draw(&self, rng: &mut Rng) -> Vec<Fault> {
        let mut actions = Vec::new();
        if self.count > 1 && !self.is_crash_only {
            self.draw_misconduct(rng, &mut actions);
        }
        for _ in 0..rng.within(FAULT_COUNT.0..=FAULT_COUNT.1) {
            actions.push(self.draw_action(rng));
        }
        let mut faults = Vec::new();
        for (index, action) in actions.into_iter().enumerate() {
            let mut from = rng.below(self.faults_end.get());
            let length = 1000 * rng.within(FAULT_MILLIS.0..=FAULT_MILLIS.1);
            let mut until = (from + length).min(self.faults_end.get());
            // These faults need several rounds to do harm, and later rounds are long. So they
            // often last for the whole phase.
            let is_slow = matches!(action, Action::PersistentLoss { .. } | Action::LoneDecision);
            if is_slow && rng.chance(50) {
                (from, until) = (0, self.faults_end.get());
            }
            faults.push(Fault {
                index,
                from: Moment::new(from),
                until: Moment::new(until),
                action,
            });
        }
        if self.is_crash_only {
            self.draw_lost_proposals(rng, &mut faults);
            self.draw_outages(rng, &mut faults);
            self.draw_stops(rng, &mut faults);
        }
        faults
    }

    /// With two of five seeds, draws the loss of many proposals and decisions for the whole
    /// phase. Then validators hold different blocks of different rounds while one of them is
    /// already final, as in figure 8 of the Raft paper.
    fn draw_lost_proposals(&self, rng: &mut Rng, faults: &mut Vec<Fault>) {
        if !rng.chance(40) {
            return;
        }
        for filter in [Filter::Proposals, Filter::Decisions] {
            let percent = rng.within(40..=70);
            faults.push(Fault {
                index: faults.len(),
                from: Moment::default(),
                until: self.faults_end,
                action: Action::PersistentLoss { filter, percent },
            });
        }
    }

    /// Draws outages, in each of which most processes crash at the same moment.
    fn draw_outages(&self, rng: &mut Rng, faults: &mut Vec<Fault>) {
        for _ in 0..rng.within(0..=OUTAGE_COUNT_MAX) {
            let from = Moment::new(rng.below(self.faults_end.get()));
            for who in (0..self.count).map(ProcessId::new) {
                if rng.chance(25) {
                    continue;
                }
                let length = Span::from_millis(rng.within(FAULT_MILLIS.0..=1_000));
                faults.push(Fault {
                    index: faults.len(),
                    from,
                    until: from.after(length).min(self.faults_end),
                    action: Action::Crash {
                        who,
                        in_write: rng.chance(25),
                        tear: draw_torn_write(rng),
                    },
                });
            }
        }
    }

    /// Draws the processes that stop permanently: fewer than half of all.
    fn draw_stops(&self, rng: &mut Rng, faults: &mut Vec<Fault>) {
        let mut validators: Vec<usize> = (0..self.count).collect();
        rng.shuffle(&mut validators);
        validators.truncate(rng.index(self.count.div_ceil(2)));
        for who in validators.into_iter().map(ProcessId::new) {
            faults.push(Fault {
                index: faults.len(),
                from: Moment::new(rng.below(self.faults_end.get())),
                until: self.faults_end,
                action: Action::Stop {
                    who,
                    tear: draw_torn_write(rng),
                },
            });
        }
    }

    /// Draws the Byzantine validators, at most as many as the protocol tolerates, with up to three
    /// strategies each.
    fn draw_misconduct(&self, rng: &mut Rng, actions: &mut Vec<Action>) {
        let most = (self.count - 1) / 3;
        let faulty = if rng.chance(25) {
            0
        } else {
            rng.within(0..=most as u64)
        };
        let faulty = if rng.chance(50) { most as u64 } else { faulty };
        let mut validators: Vec<usize> = (0..self.count).collect();
        rng.shuffle(&mut validators);
        for who in validators.into_iter().take(to_count(faulty)) {
            let mut strategies = Misconduct::ALL.to_vec();
            rng.shuffle(&mut strategies);
            strategies.truncate(to_count(rng.within(1..=3)));
            for misconduct in strategies {
                let who = ProcessId::new(who);
                actions.push(Action::Misbehave { who, misconduct });
            }
        }
    }

    fn draw_process(&self, rng: &mut Rng) -> ProcessId {
        ProcessId::new(rng.index(self.count))
    }

    fn draw_scope(&self, rng: &mut Rng) -> Scope {
        if rng.chance(50) {
            Scope::Everyone
        } else {
            Scope::One(self.draw_process(rng))
        }
    }

    fn draw_action(&self, rng: &mut Rng) -> Action {
        let who = self.draw_process(rng);
        match rng.index(18) {
            0 | 1 => Action::Lose {
                percent: rng.within(5..=70),
                scope: self.draw_scope(rng),
            },
            2 => Action::Duplicate {
                percent: rng.within(5..=60),
            },
            3 => Action::Reorder {
                jitter: Span::from_millis(rng.within(5..=200)),
            },
            4 => Action::Delay {
                extra: Span::from_millis(rng.within(20..=1_000)),
                scope: self.draw_scope(rng),
            },
            5 => self.draw_cut(who, rng),
            6 | 7 => Action::Partition {
                groups: rng.within(2..=3),
                shift_interval: Span::from_millis(rng.within(100..=1_500)),
            },
            8 => Action::Crash {
                who,
                in_write: false,
                tear: draw_torn_write(rng),
            },
            9 | 10 => Action::Crash {
                who,
                in_write: true,
                tear: draw_torn_write(rng),
            },
            11 => Action::Pause { who },
            13 | 14 => draw_persistent_loss(rng),
            15 | 16 => Action::LoneDecision,
            12 => Action::Skew {
                who,
                permille: rng.within(300..=3_000),
            },
            _ => self.draw_disk_fault(who, rng),
        }
    }

    fn draw_cut(&self, who: ProcessId, rng: &mut Rng) -> Action {
        let one = Group::of(who);
        let others = if rng.chance(50) {
            Group::ALL.difference(one)
        } else {
            Group::of(self.draw_process(rng)).difference(one)
        };
        if rng.chance(50) {
            Action::Cut {
                from: one,
                to: others,
            }
        } else {
            Action::Cut {
                from: others,
                to: one,
            }
        }
    }

    fn draw_disk_fault(&self, who: ProcessId, rng: &mut Rng) -> Action {
        if rng.chance(50) {
            return Action::SlowDisk {
                who,
                factor: rng.within(3..=60),
            };
        }
        let file = if self.is_guarded && rng.chance(50) {
            File::Guard
        } else {
            File::Log
        };
        Action::FailSync {
            who,
            file,
            tear: draw_torn_write(rng),
        }
    }
}

fn draw_persistent_loss(rng: &mut Rng) -> Action {
    let filter = *rng.pick(&[Filter::All, Filter::Preparations, Filter::Decisions]);
    let percent = match filter {
        Filter::Decisions => rng.within(40..=95),
        _ => rng.within(10..=50),
    };
    Action::PersistentLoss { filter, percent }
}

fn draw_torn_write(rng: &mut Rng) -> TornWrite {
    let percent = rng.below(100);
    match rng.index(5) {
        0 => TornWrite::Lost,
        1 => TornWrite::Kept,
        2 => TornWrite::Torn { percent },
        3 => TornWrite::Zeroed { percent },
        _ => TornWrite::Garbled { percent },
    }
}

fn to_count(drawn: u64) -> usize {
    usize::try_from(drawn).expect("it is below the count of validators")
}
