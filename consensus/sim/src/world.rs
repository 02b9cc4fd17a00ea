//! Simulated network: processes, links, and the event loop.
//!
//! ```text
//! Queue ──▶ event ──▶ faults     begin, end, shift, crash, restart
//!                 ├─▶ delivery   a packet arrives at a process
//!                 └─▶ driver     an operation of a process is complete
//! driver ──▶ Engine::step ──▶ effects, in order ──▶ Queue, Network, disks
//! ```

mod accountability;
mod delivery;
mod driver;
mod faults;
mod lifecycle;
mod misconduct;

use std::sync::Arc;

use pyralog_consensus::{Input, Timer};
use pyralog_primitives::{BlockId, Domain, GenesisHash, Height};

use crate::bugs::DriverBugs;
use crate::byzantine::{Coalition, Strategies};
use crate::coverage::{Coverage, CoveragePoint};
use crate::group::{Group, ProcessId};
use crate::invariant::{
    AgreementMonitor, BrokenInvariant, EVENT_COUNT_MAX, EquivocationMonitor, event_limit_violation,
    liveness_span_max, no_progress_violation,
};
use crate::keyring::{Keyring, Signatures};
use crate::network::Network;
use crate::options::{Options, Scenario};
use crate::outcome::{Disagreement, Measurements, Outcome};
use crate::packet::Packet;
use crate::plan::{Plan, Workload};
use crate::process::{Behavior, Clock, Process};
use crate::protocol::Protocol;
use crate::queue::Queue;
use crate::statements::StatementsByHeight;
use crate::stream::Stream;
use crate::time::{Moment, Span};
use crate::trace::{Trace, TraceSink};
use crate::validator_sets::ValidatorSets;

/// Scheduled event.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    Deliver {
        to: ProcessId,
        from: ProcessId,
        packet: Arc<Packet>,
    },
    Completion {
        who: ProcessId,
        /// Incarnation of the process that waits for the event.
        incarnation: u64,
        wake: Completion,
    },
    /// Wake-up of a Byzantine strategy.
    StrategyWakeUp {
        who: ProcessId,
        index: usize,
    },
    Restart {
        who: ProcessId,
        incarnation: u64,
    },
    BeginFault {
        fault: usize,
    },
    EndFault {
        fault: usize,
    },
    Repartition {
        fault: usize,
    },
    /// A transaction arrives.
    TransactionArrival,
    /// All faults end.
    Heal,
}

/// Completed operation of a process.
#[derive(Clone, Debug)]
pub(crate) enum Completion {
    Timer {
        timer: Timer,
        setting: u64,
    },
    Synced,
    /// The power fails during a sync.
    PowerLoss,
    Input(Box<Input>),
    Committed,
    /// A requested body has not arrived in time.
    RetryRequest {
        block: BlockId,
    },
}

/// Running simulation.
pub(crate) struct World<'a, P: Protocol> {
    protocol: &'a P,
    options: Options,
    plan: Plan,
    bugs: DriverBugs,
    genesis: GenesisHash,
    keyring: Keyring,
    validator_sets: ValidatorSets,
    now: Moment,
    queue: Queue<Event>,
    network: Network,
    processes: Vec<Process<P::Engine>>,
    coalition: Coalition,
    salt: u64,
    coverage: Coverage,
    trace: Trace<'a>,
    measurements: Measurements,
    agreement_monitor: AgreementMonitor,
    equivocation_monitor: EquivocationMonitor,
    statements_by_height: StatementsByHeight,
    /// First disagreement of honest validators.
    pub(crate) disagreement: Option<Disagreement>,
    violation: Option<BrokenInvariant>,
    /// End of the faults, and the height that all honest validators must reach.
    faults_ended: Option<(Moment, Height)>,
}

impl<'a, P: Protocol> World<'a, P> {
    pub(crate) fn new(
        protocol: &'a P,
        options: Options,
        bugs: DriverBugs,
        reader: Option<TraceSink<'a>>,
    ) -> Self {
        let rule = protocol.finality_rule();
        let plan = Plan::draw(&options, rule);
        let (seed, validators) = (options.seed, options.validators);
        let keyring = Keyring::new(validators, options.signatures);
        let mut faulty = vec![false; validators];
        for (who, _) in plan.faulty() {
            faulty[who.get()] = true;
        }
        for twin in &plan.twins {
            faulty[*twin] = true;
        }
        for who in plan.stopped() {
            faulty[who.get()] = true;
        }
        let is_fork = matches!(options.scenario, Scenario::Fork { .. });
        let committees = ValidatorSets::new(seed, &keyring, faulty, plan.epoch_length);
        let committees = committees
            .with_rule(rule)
            .with_fork(is_fork && plan.epoch_length.is_some());
        let count = validators + plan.twins.len();
        let is_scripted = matches!(options.scenario, Scenario::Twins { .. });
        let bits = u128::from(Stream::Fault(usize::MAX).rng(seed).next_u64());
        let anyone = Group::from_bits(bits | bits << 64);
        let mut world = Self {
            genesis: GenesisHash::new(Domain::Genesis.hash(&seed.get().to_le_bytes())),
            network: Network::new(seed, count, plan.latencies.link, is_scripted),
            processes: (0..count)
                .map(|id| new_process(id, &options, &plan))
                .collect(),
            protocol,
            options,
            bugs,
            keyring,
            validator_sets: committees,
            now: Moment::default(),
            queue: Queue::new(),
            coalition: Coalition::new(plan.first_group.unwrap_or(anyone)),
            salt: 0,
            coverage: Coverage::default(),
            trace: Trace::new(reader),
            measurements: Measurements::default(),
            agreement_monitor: AgreementMonitor::default(),
            equivocation_monitor: EquivocationMonitor::new(validators),
            statements_by_height: StatementsByHeight::new(),
            disagreement: None,
            violation: None,
            faults_ended: None,
            plan,
        };
        world.schedule();
        world
    }

    /// Schedules all events of the plan.
    fn schedule(&mut self) {
        for index in 0..self.plan.faults.len() {
            let fault = &self.plan.faults[index];
            let (from, until) = (fault.from, fault.until);
            self.queue.push(from, Event::BeginFault { fault: index });
            self.queue.push(until, Event::EndFault { fault: index });
        }
        for (who, misconduct) in self.plan.faulty() {
            let process = &mut self.processes[who.get()];
            if let Behavior::Byzantine(strategies) = &mut process.behavior {
                strategies.add(misconduct, &mut process.rng);
            }
        }
        for index in 0..self.processes.len() {
            let who = ProcessId::new(index);
            if self.plan.crashed.contains(who) {
                continue;
            }
            self.queue.push(
                Moment::default(),
                Event::Restart {
                    who,
                    incarnation: 0,
                },
            );
            let process = &mut self.processes[index];
            if let Behavior::Byzantine(strategies) = &mut process.behavior {
                for (index, span) in strategies.first_wake_ups(&mut process.rng) {
                    let at = Moment::default().after(span);
                    self.queue.push(at, Event::StrategyWakeUp { who, index });
                }
            }
        }
        if let Workload::Every(span) = self.plan.workload {
            self.queue
                .push(Moment::default().after(span), Event::TransactionArrival);
        }
        self.queue.push(self.plan.faults_end, Event::Heal);
    }

    /// Runs the simulation to its end.
    pub(crate) fn run(&mut self) -> Result<Outcome, (Moment, BrokenInvariant)> {
        while let Some((at, event)) = self.queue.pop() {
            self.now = at;
            if self.trace.count > EVENT_COUNT_MAX {
                return Err((self.now, event_limit_violation()));
            }
            self.handle(event);
            if let Some(broken) = self.violation.take() {
                return Err((self.now, broken));
            }
            let Some((since, wanted)) = self.faults_ended else {
                continue;
            };
            let Some((who, height)) = self.slowest() else {
                return self.close();
            };
            if height >= wanted {
                return self.close();
            }
            let passed = self.now.since(since);
            if passed > liveness_span_max(self.options.heights) {
                return Err((self.now, no_progress_violation(who, height, wanted, passed)));
            }
        }
        let (who, height) = self.slowest().unwrap_or_default();
        let wanted = self.faults_ended.map_or(height, |(_, wanted)| wanted);
        let passed = self.now.since(Moment::default());
        Err((self.now, no_progress_violation(who, height, wanted, passed)))
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Deliver { to, from, packet } => self.deliver(to, from, packet),
            Event::Completion {
                who,
                incarnation,
                wake,
            } => self.on_completion(who, incarnation, wake),
            Event::StrategyWakeUp { who, index } => self.on_strategy_wake_up(who, index),
            Event::Restart { who, incarnation } => self.restart(who, incarnation),
            Event::BeginFault { fault } => self.begin_fault(fault),
            Event::EndFault { fault } => self.end_fault(fault),
            Event::Repartition { fault } => self.repartition(fault),
            Event::TransactionArrival => self.on_transaction(),
            Event::Heal => self.heal(),
        }
    }

    /// Returns the honest validator with the lowest height, among those that are not crashed.
    fn slowest(&self) -> Option<(usize, Height)> {
        let up = |process: &&Process<P::Engine>| !self.plan.stays_down(process.id);
        let honest = self.processes.iter().filter(|process| process.is_honest());
        let heights = honest
            .filter(up)
            .map(|process| (process.validator, process.tip_height()));
        heights.min_by_key(|(_, height)| *height)
    }

    /// Ends the run after a final check that no honest validator is accused.
    fn close(&mut self) -> Result<Outcome, (Moment, BrokenInvariant)> {
        self.check_no_honest_accused();
        match self.violation.take() {
            Some(broken) => Err((self.now, broken)),
            None => Ok(self.finish()),
        }
    }

    fn finish(&mut self) -> Outcome {
        self.coverage.count_point(CoveragePoint::Run);
        if self.plan.is_guarded {
            self.coverage.count_point(CoveragePoint::GuardedRun);
        }
        if self.plan.epoch_length.is_some() {
            self.coverage.count_point(CoveragePoint::ChangingRun);
        }
        if self.options.signatures == Signatures::Ed25519 {
            self.coverage.count_point(CoveragePoint::SignedRun);
        }
        let height = self
            .slowest()
            .map_or(Height::default(), |(_, height)| height);
        let healed = self.faults_ended.map(|(since, _)| self.now.since(since));
        Outcome::new(
            &self.trace,
            height,
            self.now,
            healed.unwrap_or_default(),
            std::mem::take(&mut self.coverage),
            std::mem::take(&mut self.measurements),
        )
    }

    /// Records a violation; only the first one is reported.
    fn check(&mut self, result: Result<(), BrokenInvariant>) {
        if let Err(broken) = result {
            self.trace
                .log(self.now, || format!("{} violated", broken.invariant));
            self.violation.get_or_insert(broken);
        }
    }

    fn heal(&mut self) {
        self.trace.record(self.now, 9, 0, 0);
        self.trace.log(self.now, || "all faults end".to_owned());
        self.network.heal();
        for index in 0..self.processes.len() {
            let who = ProcessId::new(index);
            self.recover(who);
        }
        let heights = self.processes.iter().map(Process::tip_height);
        let highest = heights.max().unwrap_or_default();
        let wanted = match self.options.scenario {
            // Progress is not guaranteed.
            Scenario::Fork { .. } => Some(Height::default()),
            _ => highest.after(self.options.heights),
        };
        let wanted = wanted.expect("a run has far fewer blocks");
        self.faults_ended = Some((self.now, wanted));
    }

    /// Ends all faults of a process, and restarts it if it is down.
    fn recover(&mut self, who: ProcessId) {
        let now = self.now;
        let process = &mut self.processes[who.get()];
        process.paused_until = now;
        process.sync_factor = 1;
        process.clock.set_speed(now, Clock::NORMAL_SPEED);
        process.planned_crash = None;
        let (incarnation, is_down) = (process.incarnation, process.running.is_none());
        if is_down && !self.plan.stays_down(who) {
            self.queue.push(now, Event::Restart { who, incarnation });
        }
    }

    fn on_transaction(&mut self) {
        self.trace.record(self.now, 8, 0, 0);
        for index in 0..self.processes.len() {
            let who = ProcessId::new(index);
            if let Some(running) = &mut self.processes[index].running
                && !running.has_pending_transactions
            {
                running.has_pending_transactions = true;
                self.push_input(who, Input::TransactionPending);
            }
        }
        if let Workload::Every(span) = self.plan.workload {
            self.queue
                .push(self.now.after(span), Event::TransactionArrival);
        }
    }

    /// Schedules the completion of an operation.
    fn schedule_completion(&mut self, who: ProcessId, span: Span, wake: Completion) {
        let incarnation = self.processes[who.get()].incarnation;
        let event = Event::Completion {
            who,
            incarnation,
            wake,
        };
        self.queue.push(self.now.after(span), event);
    }
}

fn new_process<E>(id: usize, options: &Options, plan: &Plan) -> Process<E> {
    let (conduct, validator) = if id >= options.validators {
        (Behavior::Twin, plan.twins[id - options.validators])
    } else if plan.twins.contains(&id) {
        (Behavior::Twin, id)
    } else if plan.faulty().any(|(who, _)| who.get() == id) {
        (Behavior::Byzantine(Strategies::default()), id)
    } else {
        (Behavior::Honest, id)
    };
    Process {
        id: ProcessId::new(id),
        validator,
        behavior: conduct,
        incarnation: 0,
        running: None,
        paused_until: Moment::default(),
        sync_factor: 1,
        clock: Clock::new(Moment::default(), Clock::NORMAL_SPEED),
        rng: Stream::Process(id).rng(options.seed),
        planned_crash: None,
        wal_disk: pyralog_safety::disk::MemoryDisk::new(),
        guard_disk: pyralog_safety::disk::MemoryDisk::new(),
        chain: Vec::new(),
        bodies: std::collections::BTreeMap::new(),
    }
}
