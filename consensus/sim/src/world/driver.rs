//! Execution of the effects of the engines.
//!
//! Invariant: effects are executed in order. Signing, sending and finalizing wait until all
//! earlier log records are durable; meanwhile all inputs of the process wait.

use pyralog_consensus::{
    Effect, Engine, FreshProposal, Input, Message, Record, Statement, Timer, Verdict,
};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{BlockId, DurationMs, Height, Round};
use pyralog_safety::guard::GuardError;

use super::{Completion, World};
use crate::block::{Block, BlockContent, FinalizedBlock};
use crate::coverage::{CoveragePoint, FaultKind};
use crate::fault::File;
use crate::group::{Group, ProcessId};
use crate::invariant::{
    abstention_violation, check_certificate, check_durability, check_evidence, check_memory,
    check_validity, missing_body_violation, missing_evidence_violation, refusal_violation,
};
use crate::plan::Workload;
use crate::process::{Behavior, LogState, Process, Purpose};
use crate::protocol::Protocol;
use crate::time::Span;

/// Maximum number of inputs that wait for the disk. Too low: a slow disk loses messages. Too
/// high: a Byzantine validator can fill the memory.
const INBOX_COUNT_MAX: usize = 4096;

/// Percentage of fresh proposals whose timestamp a validator with a different clock rejects, in
/// rounds with a strict tolerance.
const UNTIMELY_PERCENT: u64 = 50;

impl<P: Protocol> World<'_, P> {
    /// Queues an input of a process, and runs the process.
    pub(super) fn push_input(&mut self, who: ProcessId, input: Input) {
        if let Some(running) = &mut self.processes[who.get()].running
            && running.inbox.len() < INBOX_COUNT_MAX
        {
            running.inbox.push_back(input);
            self.run_process(who);
        }
    }

    /// Runs a process until it has to wait.
    fn run_process(&mut self, who: ProcessId) {
        while self.violation.is_none() {
            let Some(running) = &mut self.processes[who.get()].running else {
                return;
            };
            if running.log == LogState::Syncing {
                return;
            }
            let next = running.effects.front();
            if running.log == LogState::Written && next.is_some_and(requires_durable_log) {
                self.begin_sync(who);
            } else if let Some(effect) = running.effects.pop_front() {
                self.execute(who, effect);
            } else if let Some(input) = running.inbox.pop_front() {
                self.step(who, input);
            } else {
                return;
            }
        }
    }

    fn step(&mut self, who: ProcessId, input: Input) {
        let now = self.now;
        let process = &mut self.processes[who.get()];
        let Some(running) = &mut process.running else {
            return;
        };
        let tick = process.clock.tick(now);
        let mut effects = Vec::new();
        running.evidence_monitor.on_input(&input);
        running.engine.step(tick, input, &mut effects);
        for effect in &effects {
            running.evidence_monitor.on_effect(effect);
        }
        running.effects.extend(effects);
        let heights = [Some(running.height), running.height.next()];
        let counts = heights
            .into_iter()
            .flatten()
            .map(|height| self.validator_sets.at(height).count());
        let count = counts.max().unwrap_or_default();
        let held = check_memory(process.validator, &running.engine, count);
        self.check(held);
    }

    fn execute(&mut self, who: ProcessId, effect: Effect) {
        match effect {
            Effect::Persist(record) => self.persist(who, &record),
            Effect::Sign(statement) => self.sign(who, statement),
            Effect::Broadcast(message) => self.broadcast(who, message),
            Effect::SetTimer { timer, after } => self.set_timer(who, timer, after),
            Effect::Build { height } => self.build(who, height),
            Effect::Check {
                height,
                block,
                fresh,
            } => self.check_block(who, height, block, fresh),
            Effect::Finalize { certificate } => self.finalize(who, certificate),
            Effect::Abstain { height, reason } => {
                let process = &self.processes[who.get()];
                if process.is_honest() {
                    let broken = abstention_violation(process.validator, height, &reason);
                    self.check(Err(broken));
                }
            }
            Effect::Report(evidence) => {
                self.coverage.count_point(CoveragePoint::Evidence);
                let validator = self.processes[who.get()].validator;
                let is_honest = |accused: usize| self.is_honest(accused);

                let checked =
                    check_evidence(validator, &evidence, is_honest, self.genesis, &self.keyring);
                self.check(checked);
            }
        }
    }

    fn persist(&mut self, who: ProcessId, record: &Record) {
        let process = &mut self.processes[who.get()];
        let Some(running) = &mut process.running else {
            return;
        };
        let appended = running.wal.append(&record.encode());
        appended.expect("the log of a height is begun, short, and on a disk without faults");
        running.log = LogState::Written;
        if let Some(block) = record.required_block() {
            let (validator, is_honest) = (process.validator, process.is_honest());
            if !process.persist_checked_body(block) && is_honest {
                self.check(Err(missing_body_violation(validator, block)));
            }
        }
    }

    /// Starts to sync the log, because the next effect requires it.
    fn begin_sync(&mut self, who: ProcessId) {
        let process = &mut self.processes[who.get()];
        let Some(running) = &mut process.running else {
            return;
        };
        let span = self.plan.latencies.sync.draw(&mut process.rng);
        if span == Span::ZERO {
            self.finish_sync(who);
            return;
        }
        if process.sync_factor > 1 {
            self.coverage.count_fault(FaultKind::SlowDisk);
        }
        let span = span.times(process.sync_factor);
        running.log = if self.bugs.sends_early {
            LogState::Durable
        } else {
            LogState::Syncing
        };
        let wake = match self.planned_crash_for(who, File::Log) {
            Some(_) => Completion::PowerLoss,
            None => Completion::Synced,
        };
        self.schedule_completion(who, span, wake);
    }

    fn finish_sync(&mut self, who: ProcessId) {
        if let Some(running) = &mut self.processes[who.get()].running {
            let synced = running.wal.sync();
            synced.expect("a disk without faults syncs");
            running.log = LogState::Durable;
        }
    }

    fn sign(&mut self, who: ProcessId, statement: Statement) {
        let planned_crash = self.planned_crash_for(who, File::Guard);
        let process = &mut self.processes[who.get()];
        let Some(running) = &mut process.running else {
            return;
        };
        let bytes = statement.sign_bytes(self.genesis);
        let (validator, keyring) = (process.validator, &self.keyring);
        let signed = match &mut running.guard {
            Some(guard) => {
                if planned_crash.is_some() {
                    process
                        .guard_disk
                        .fail_next(pyralog_safety::disk::Fault::Sync);
                }
                guard.sign(statement.position(), &bytes, |bytes| {
                    keyring.sign(validator, bytes)
                })
            }
            None => Ok(keyring.sign(validator, &bytes)),
        };
        let input = match signed {
            Ok(signature) => {
                // A repeated signature needs no sync, so the scheduled fault may still be set.
                process.guard_disk.restart();
                self.record_statement(who, statement);
                Input::Signed {
                    statement,
                    signature,
                }
            }
            Err(GuardError::Disk(_)) => {
                self.coverage.count_fault(FaultKind::FailedSync);
                if let Some(planned_crash) = planned_crash {
                    self.crash_until(who, planned_crash.tear, planned_crash.until);
                }
                return;
            }
            Err(refusal) => {
                if process.is_honest() {
                    self.check(Err(refusal_violation(validator, &refusal)));
                }
                Input::Refused(statement)
            }
        };
        let span = self
            .plan
            .latencies
            .sign
            .draw(&mut self.processes[who.get()].rng);
        self.schedule_completion(who, span, Completion::Input(Box::new(input)));
    }

    fn broadcast(&mut self, who: ProcessId, message: Message) {
        let process = &self.processes[who.get()];
        match process.behavior {
            Behavior::Honest => {
                let own = self.keyring.address(process.validator);
                // Validators may relay certificates and the statements of others.
                let signed = message.statement().filter(|(by, _)| *by == own);
                if let Some((_, statement)) = signed {
                    self.check_statement(who, statement);
                }
            }
            Behavior::Twin => self.coverage.count_fault(FaultKind::Twins),
            Behavior::Byzantine(_) => {}
        }
        if let Some(envelopes) = self.apply_strategies(who, &message) {
            self.send_envelopes(who, envelopes);
            return;
        }
        let block = self.body_of(who, &message);
        let packet = self.make_packet(message, block);
        self.send(who, Group::ALL, &packet);
    }

    fn check_statement(&mut self, who: ProcessId, statement: Statement) {
        let process = &mut self.processes[who.get()];
        let Some(running) = &mut process.running else {
            return;
        };
        // A durable statement stays durable until the end of the height.
        let is_new = running.durable_statements.insert(statement);
        let is_durable = if is_new {
            check_durability(process.validator, statement, &process.wal_disk)
        } else {
            Ok(())
        };
        let is_constant = self
            .equivocation_monitor
            .check(process.validator, statement);
        self.check(is_durable.and(is_constant));
        if is_new {
            self.check_not_accused(who, statement.height());
        }
    }

    fn set_timer(&mut self, who: ProcessId, timer: Timer, after: DurationMs) {
        let process = &mut self.processes[who.get()];
        let Some(running) = &mut process.running else {
            return;
        };
        running.timer_count += 1;
        let setting = running.timer_count;
        running.timers.insert(timer, setting);
        if process.clock.is_skewed() {
            self.coverage.count_fault(FaultKind::Skew);
        }
        self.measurements.record_timeout(timer, Span::of(after));
        let span = process.clock.to_real_time(Span::of(after));
        self.schedule_completion(who, span, Completion::Timer { timer, setting });
    }

    fn build(&mut self, who: ProcessId, height: Height) {
        self.salt += 1;
        let salt = self.salt;
        let process = &self.processes[who.get()];
        let Some(running) = &process.running else {
            return;
        };
        let mut content = BlockContent {
            height,
            parent: process.tip(),
            proposer: self.keyring.address(process.validator),
            salt,
            has_transactions: running.has_pending_transactions,
            is_executable: true,
        };
        self.corrupt_content(who, &mut content);
        let block = std::sync::Arc::new(Block::new(content));
        self.measurements.record_build(block.id, self.now);
        let process = &mut self.processes[who.get()];
        process.store_body(&block, true);
        let span = self.plan.latencies.build.draw(&mut process.rng);
        let block = block.id;
        let input = Input::Built { height, block };
        self.schedule_completion(who, span, Completion::Input(Box::new(input)));
    }

    /// Checks a block, or fetches its body first.
    pub(super) fn check_block(
        &mut self,
        who: ProcessId,
        height: Height,
        block: BlockId,
        fresh: Option<FreshProposal>,
    ) {
        let accepts_all = self.accepts_all_blocks(who);
        let process = &mut self.processes[who.get()];
        let tip = process.tip();
        let Some(body) = process.bodies.get_mut(&block) else {
            self.fetch_body(who, block, Purpose::Check(fresh));
            return;
        };
        body.is_checked = true;
        let is_valid = body.block.is_valid(height, tip) || accepts_all;
        let signer = fresh.map(|fresh| fresh.proposer);
        let is_signed = signer.is_none_or(|signer| signer == body.block.content.proposer);
        let strict_rounds = self.plan.strict_rounds.get(process.validator);
        let is_strict = fresh.is_some_and(|fresh| strict_rounds > Some(&fresh.round));
        let is_untimely = is_strict && process.rng.chance(UNTIMELY_PERCENT);
        let verdict = if !is_valid {
            Verdict::InvalidBlock
        } else if is_signed && !is_untimely {
            Verdict::Valid
        } else {
            self.coverage.count_point(CoveragePoint::InvalidProposal);
            Verdict::InvalidProposal
        };
        let span = self.plan.latencies.check.draw(&mut process.rng);
        let input = Input::Checked {
            height,
            block,
            verdict,
        };
        self.schedule_completion(who, span, Completion::Input(Box::new(input)));
    }

    fn finalize(&mut self, who: ProcessId, certificate: Certificate) {
        let (height, block) = (certificate.height(), certificate.block_id());
        let round = certificate.round();
        self.trace.log(self.now, || {
            let block = crate::packet::short_id(block);
            format!("{who} ■ final h{height} r{round} {block}")
        });
        let process = &self.processes[who.get()];
        if process.is_honest() {
            let validator = process.validator;
            let validators = self.validator_sets.at(height);
            let rule = self.protocol.finality_rule();
            let certified = check_certificate(
                validator,
                &certificate,
                self.genesis,
                rule,
                &validators,
                &self.keyring,
            );
            let is_good = certified.is_ok();
            self.check(certified);
            if is_good {
                self.check_agreement(validator, &certificate);
            }
            self.measurements
                .record_decision(height, round, block, self.now);
        }
        let Some(running) = &mut self.processes[who.get()].running else {
            return;
        };
        if running.height == height && running.decided_certificate.is_none() {
            running.decided_certificate = Some(certificate);
            self.try_to_commit(who);
        }
    }

    /// Commits the decided block as soon as its body is available.
    pub(super) fn try_to_commit(&mut self, who: ProcessId) {
        let process = &mut self.processes[who.get()];
        let Some(running) = &mut process.running else {
            return;
        };
        let Some(block) = running
            .decided_certificate
            .as_ref()
            .map(Certificate::block_id)
        else {
            return;
        };
        if running.is_committing {
            return;
        }
        if let Some(body) = process.bodies.get_mut(&block) {
            body.is_durable = true;
            running.is_committing = true;
            let span = self.plan.latencies.commit.draw(&mut process.rng);
            let span = span.times(process.sync_factor);
            self.schedule_completion(who, span, Completion::Committed);
        } else {
            self.fetch_body(who, block, Purpose::Commit);
        }
    }

    /// Completes the commit of a block and starts the next height.
    fn commit(&mut self, who: ProcessId) {
        let process = &mut self.processes[who.get()];
        let (tip, validator) = (process.tip(), process.validator);
        let Some((height, last)) = take_decided(process) else {
            return;
        };
        if process.is_honest() {
            let round = last.certificate.round();
            let agreed = self
                .agreement_monitor
                .check(validator, height, round, last.block.id);
            let agreed = agreed.map_err(|(_, broken)| broken);
            let running = process.running.as_ref();
            let missed =
                running.and_then(|running| running.evidence_monitor.unreported_equivocation(round));
            let missed = missed.and_then(|faulty| self.keyring.find(faulty));
            let reported = match missed {
                Some(faulty) => Err(missing_evidence_violation(validator, faulty, height, round)),
                None => Ok(()),
            };
            let valid = check_validity(validator, &last.block, height, tip);
            self.equivocation_monitor.remove_below(validator, height);
            self.coverage.count_point(CoveragePoint::FinalBlock);
            if round > Round::FIRST {
                self.coverage.count_point(CoveragePoint::LateBlock);
            }
            self.check(agreed.and(valid).and(reported));
        }
        let process = &mut self.processes[who.get()];
        let has_transactions = last.block.content.has_transactions;
        process.chain.push(std::sync::Arc::new(last));
        process.drop_decided_bodies();
        let next = height.next().expect("a run has far fewer blocks");
        let Some(running) = &mut process.running else {
            return;
        };
        running.height = next;
        running.is_committing = false;
        running.requested_bodies.clear();
        running.durable_statements.clear();
        if has_transactions && self.plan.workload != Workload::Full {
            running.has_pending_transactions = false;
        }
        let begun = running.wal.start_height(next);
        begun.expect("a disk without faults replaces a file");
        self.start(who, Vec::new());
    }

    /// Handles a completed operation of a process.
    pub(super) fn on_completion(
        &mut self,
        who: ProcessId,
        incarnation: u64,
        completion: Completion,
    ) {
        let now = self.now;
        let process = &mut self.processes[who.get()];
        if process.incarnation != incarnation || process.running.is_none() {
            return;
        }
        if process.paused_until > now {
            let at = process.paused_until;
            self.coverage.count_fault(FaultKind::Pause);
            self.queue.push(
                at,
                super::Event::Completion {
                    who,
                    incarnation,
                    wake: completion,
                },
            );
            return;
        }
        self.trace.record(now, 10, who.get(), completion.number());
        match completion {
            Completion::Timer { timer, setting } => self.on_timer(who, timer, setting),
            Completion::Synced => self.on_synced(who),
            Completion::PowerLoss => self.crash_during_sync(who),
            Completion::Input(input) => self.push_input(who, *input),
            Completion::Committed => self.commit(who),
            Completion::RetryRequest { block } => self.request_body(who, block),
        }
    }

    /// Completes a sync and resumes the process.
    pub(super) fn on_synced(&mut self, who: ProcessId) {
        self.finish_sync(who);
        self.run_process(who);
    }

    fn on_timer(&mut self, who: ProcessId, timer: Timer, setting: u64) {
        let Some(running) = &mut self.processes[who.get()].running else {
            return;
        };
        // Ignore the timer if it was reset meanwhile.
        if running.timers.get(&timer) != Some(&setting) {
            return;
        }
        running.timers.remove(&timer);
        self.trace.log(self.now, || format!("{who} ◷ {timer:?}"));
        self.push_input(who, Input::Timer(timer));
    }
}

impl Completion {
    /// Returns a number for the trace hash.
    fn number(&self) -> u64 {
        match self {
            Self::Timer { setting, .. } => 100 + setting,
            Self::Synced => 1,
            Self::PowerLoss => 2,
            Self::Input(_) => 3,
            Self::Committed => 4,
            Self::RetryRequest { .. } => 5,
        }
    }
}

/// Reports whether an effect requires all earlier log records to be durable.
const fn requires_durable_log(effect: &Effect) -> bool {
    matches!(
        effect,
        Effect::Sign(_) | Effect::Broadcast(_) | Effect::Finalize { .. }
    )
}

/// Takes the decided block with its certificate.
fn take_decided<E>(process: &mut Process<E>) -> Option<(Height, FinalizedBlock)> {
    let certificate = process.running.as_mut()?.decided_certificate.take()?;
    let body = process.body(certificate.block_id())?;
    let last = FinalizedBlock {
        block: std::sync::Arc::clone(body),
        certificate,
    };
    Some((last.certificate.height(), last))
}
