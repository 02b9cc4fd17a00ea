//! Start and end of faults.

use super::{Event, World};
use crate::coverage::FaultKind;
use crate::fault::Action;
use crate::group::ProcessId;
use crate::process::{Clock, PlannedCrash};
use crate::protocol::Protocol;
use crate::time::Moment;

impl<P: Protocol> World<'_, P> {
    pub(super) fn begin_fault(&mut self, index: usize) {
        let fault = self.plan.faults[index].clone();
        self.trace.record(self.now, 3, index, 0);
        self.trace.log(self.now, || format!("fault begins {fault}"));
        self.network.begin_fault(index, &fault.action);
        match fault.action {
            Action::Partition {
                shift_interval: shift,
                ..
            } => {
                self.queue
                    .push(self.now.after(shift), Event::Repartition { fault: index });
            }
            Action::Crash {
                who,
                in_write: false,
                tear,
            } if self.processes[who.get()].running.is_some() => {
                self.coverage.count_fault(FaultKind::Crash);
                self.crash_until(who, tear, fault.until);
            }
            Action::Crash {
                who,
                in_write: true,
                tear,
            } => self.plan_crash(
                who,
                PlannedCrash {
                    tear,
                    failing: None,
                    until: fault.until,
                },
            ),
            Action::Stop { who, tear } => {
                self.coverage.count_fault(FaultKind::Crash);
                self.crash(who, tear);
            }
            Action::FailSync { who, file, tear } => {
                self.plan_crash(
                    who,
                    PlannedCrash {
                        tear,
                        failing: Some(file),
                        until: fault.until,
                    },
                );
            }
            Action::SlowDisk { who, factor } => self.processes[who.get()].sync_factor = factor,
            Action::Pause { who } => self.pause(who, fault.until),
            Action::Skew { who, permille } => self.set_clock(who, permille),
            _ => {}
        }
    }

    fn plan_crash(&mut self, who: ProcessId, planned_crash: PlannedCrash) {
        self.processes[who.get()].planned_crash = Some(planned_crash);
    }

    fn pause(&mut self, who: ProcessId, until: Moment) {
        let process = &mut self.processes[who.get()];
        process.paused_until = process.paused_until.max(until);
    }

    fn set_clock(&mut self, who: ProcessId, permille: u64) {
        let now = self.now;
        self.processes[who.get()].clock.set_speed(now, permille);
    }

    pub(super) fn end_fault(&mut self, position: usize) {
        self.trace.record(self.now, 4, position, 0);
        let fault = &self.plan.faults[position];
        let (index, kind) = (fault.index, fault.kind());
        self.trace
            .log(self.now, || format!("fault ends   {index:>3}: {kind}"));
        self.network.end_fault(position);
        match self.plan.faults[position].action {
            Action::SlowDisk { who, .. } => self.processes[who.get()].sync_factor = 1,
            Action::Skew { who, .. } => self.set_clock(who, Clock::NORMAL_SPEED),
            _ => {}
        }
    }

    pub(super) fn repartition(&mut self, index: usize) {
        self.trace.record(self.now, 5, index, 0);
        if let Action::Partition {
            shift_interval: shift,
            ..
        } = self.plan.faults[index].action
            && self.network.repartition(index)
        {
            self.queue
                .push(self.now.after(shift), Event::Repartition { fault: index });
        }
    }
}
