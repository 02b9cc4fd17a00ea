//! Start, crash and restart of processes.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use pyralog_consensus::{Input, Record, Start};
use pyralog_primitives::Height;
use pyralog_primitives::codec::Canonical;
use pyralog_safety::disk::MemoryDisk;
use pyralog_safety::guard::Guard;
use pyralog_safety::wal::{Recovered, Salt, Wal};

use super::{Event, World};
use crate::coverage::{CoveragePoint, FaultKind};
use crate::fault::{File, TornWrite};
use crate::group::ProcessId;
use crate::invariant::{BrokenInvariant, EvidenceMonitor, Invariant};
use crate::plan::Workload;
use crate::process::{Behavior, Clock, LogState, PlannedCrash, Running};
use crate::protocol::Protocol;
use crate::time::Span;

/// Minimum time between a crash and the restart.
const DOWNTIME_MIN: Span = Span::from_millis(200);

impl<P: Protocol> World<'_, P> {
    /// Starts a process, unless it is running.
    pub(super) fn restart(&mut self, who: ProcessId, incarnation: u64) {
        let process = &self.processes[who.get()];
        if process.incarnation != incarnation || process.running.is_some() {
            return;
        }
        self.trace.record(self.now, 1, who.get(), incarnation);
        self.trace.log(self.now, || format!("{who} starts"));
        match self.open(who) {
            Ok((running, records)) => {
                let process = &mut self.processes[who.get()];
                process.clock = Clock::new(self.now, process.clock.speed());
                process.running = Some(running);
                self.start(who, records);
            }
            Err(what) => self.check(Err(BrokenInvariant::new(Invariant::Recovery, what))),
        }
    }

    /// Opens the log and the guard of a process.
    fn open(&mut self, who: ProcessId) -> Result<(Running<P::Engine>, Vec<Record>), String> {
        let process = &self.processes[who.get()];
        let validator = process.validator;
        let next = process
            .tip_height()
            .next()
            .expect("a run has far fewer blocks");
        let log = process.wal_disk.clone();
        let (mut wal, found) = Wal::open(log, Salt::default())
            .map_err(|error| format!("validator {validator} cannot open its log: {error}"))?;
        let address = self.keyring.address(validator);
        let guard = self.is_guarded(who).then(|| {
            let opened = Guard::open(process.guard_disk.clone(), self.genesis, address);
            opened.map_err(|error| format!("validator {validator} cannot open its guard: {error}"))
        });
        let guard = guard.transpose()?.map(|(mut guard, _)| {
            guard.enable_signing();
            guard
        });
        if found.torn_bytes.get() > 0 {
            self.coverage.count_point(CoveragePoint::TornTail);
        }
        let records = self.decode_records(next, &found);
        if records.is_empty() {
            let begun = wal.start_height(next);
            begun.map_err(|error| format!("validator {validator} cannot begin a log: {error}"))?;
        } else {
            self.coverage.count_point(CoveragePoint::Replay);
        }
        let running = Running {
            engine: self.protocol.new_engine(Some(address)),
            wal,
            guard,
            height: next,
            effects: VecDeque::new(),
            inbox: VecDeque::new(),
            log: LogState::Durable,
            timers: BTreeMap::new(),
            timer_count: 0,
            requested_bodies: BTreeMap::new(),
            decided_certificate: None,
            is_committing: false,
            has_pending_transactions: self.plan.workload == Workload::Full,
            last_sent: BTreeMap::new(),
            last_request: None,
            ahead: None,
            evidence_monitor: EvidenceMonitor::default(),
            durable_statements: BTreeSet::new(),
        };
        Ok((running, records))
    }

    /// Returns the log records of a height.
    fn decode_records(&self, height: Height, found: &Recovered) -> Vec<Record> {
        if found.height != Some(height) || self.bugs.ignores_log {
            return Vec::new();
        }
        let decode = |bytes: &Vec<u8>| {
            Record::decode(bytes).expect("it was encoded here, and a log keeps bytes")
        };
        found.records.iter().map(decode).collect()
    }

    fn is_guarded(&self, who: ProcessId) -> bool {
        let is_faulty = matches!(self.processes[who.get()].behavior, Behavior::Byzantine(_));
        self.plan.is_guarded && !is_faulty
    }

    /// Starts a height.
    pub(super) fn start(&mut self, who: ProcessId, records: Vec<Record>) {
        let process = &mut self.processes[who.get()];
        let last = process.chain.last();
        let parent_proposer = last.map(|last| last.block.content.proposer);
        let has_unproved = last.is_some_and(|last| last.block.content.has_transactions);
        let Some(running) = &mut process.running else {
            return;
        };
        let height = running.height;
        let has_waiting = running.has_pending_transactions;
        running.timers.retain(|timer, _| timer.height() >= height);
        running.evidence_monitor.start_height(height);
        let validators = self.validator_sets.at(height);
        if process.is_honest() {
            let is_first = self.measurements.record_start(height, self.now);
            let before = height.previous();
            let before = before.map(|before| self.validator_sets.at(before));
            if is_first && before.is_some_and(|before| before != validators) {
                self.coverage.count_point(CoveragePoint::ChangedSet);
            }
        }
        let start = Start {
            height,
            validators: Arc::clone(&validators),
            parent_proposer,
            parent_has_transactions: has_unproved,
            has_pending_transactions: has_waiting,
            records,
        };
        self.push_input(who, Input::Start(start));
        self.request_next_block_if_behind(who);
    }

    /// Crashes a process; its disks lose unsynced data.
    pub(super) fn crash(&mut self, who: ProcessId, tear: TornWrite) {
        let process = &mut self.processes[who.get()];
        process.running = None;
        process.planned_crash = None;
        process.incarnation += 1;
        process.drop_volatile_bodies();
        for disk in [&process.wal_disk, &process.guard_disk] {
            disk.crash(tear.to_crash(disk.unsynced()));
        }
        if self.bugs.corrupts_log
            && let Some(mut log) = process.wal_disk.content()
            && let Some(byte) = log.first_mut()
        {
            *byte ^= 1;
            process.wal_disk = MemoryDisk::with_content(log);
        }
        self.trace
            .record(self.now, 2, who.get(), process.incarnation);
        self.trace.log(self.now, || format!("{who} stops"));
    }

    /// Crashes a process and schedules its restart.
    pub(super) fn crash_until(
        &mut self,
        who: ProcessId,
        tear: TornWrite,
        until: crate::time::Moment,
    ) {
        self.crash(who, tear);
        let incarnation = self.processes[who.get()].incarnation;
        let at = until.max(self.now.after(DOWNTIME_MIN));
        self.queue.push(at, Event::Restart { who, incarnation });
    }

    /// Crashes a process during a sync of its log, so that the last records may be torn.
    pub(super) fn crash_during_sync(&mut self, who: ProcessId) {
        let process = &mut self.processes[who.get()];
        let Some(planned_crash) = process.planned_crash.take() else {
            // The fault has ended meanwhile, so the sync succeeds.
            self.on_synced(who);
            return;
        };
        if let Some(running) = &mut process.running {
            process
                .wal_disk
                .fail_next(pyralog_safety::disk::Fault::Sync);
            // This sync fails as planned, so the data stays unsynced.
            let _ = running.wal.sync();
        }
        let kind = match planned_crash.failing {
            Some(_) => FaultKind::FailedSync,
            None => FaultKind::TornWrite,
        };
        self.coverage.count_fault(kind);
        self.crash_until(who, planned_crash.tear, planned_crash.until);
    }

    /// Returns the crash that is planned for the sync of a file, if any.
    pub(super) fn planned_crash_for(&self, who: ProcessId, file: File) -> Option<PlannedCrash> {
        let planned_crash = self.processes[who.get()].planned_crash?;
        match planned_crash.failing {
            None => (file == File::Log).then_some(planned_crash),
            Some(failing) => (failing == file).then_some(planned_crash),
        }
    }

    /// Restarts a process immediately with an empty log and guard.
    pub(super) fn restart_without_state(&mut self, who: ProcessId) {
        if self.processes[who.get()].running.is_none() {
            return;
        }
        self.crash(who, TornWrite::Lost);
        let process = &mut self.processes[who.get()];
        process.wal_disk = MemoryDisk::new();
        process.guard_disk = MemoryDisk::new();
        let incarnation = process.incarnation;
        self.restart(who, incarnation);
    }
}
