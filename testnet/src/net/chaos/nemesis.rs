//! Injects the faults of each round, heals them, and waits for the recovery.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::time::Duration;

use pyralog_kit::proxy::Proxies;
use rustix::process::Signal;
use tokio::time::{Instant, sleep, timeout};

use super::checker::{Checker, Invariant, list_files};
use super::participant::Participant;
use super::plan::{Fault, FaultRound, Plan};
use super::report::{Failover, FailoverTimes, FaultRoundRecord};
use super::{ChaosOptions, System};
use crate::net::NetError;
use crate::net::process::ProcessState;
use crate::observer::MEMBER_COUNT;

/// Timeout of a recovery. Too low: restarts and block sync on a busy machine fail it. Too high: a stall is reported late.
pub(super) const RECOVERY_TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Source of the faults.
pub(super) struct Nemesis<'a, S> {
    pub(super) system: &'a S,
    pub(super) proxies: &'a Proxies,
    pub(super) checker: &'a Checker,
}

impl<S: System> Nemesis<'_, S> {
    /// Runs rounds until the time is over, their number is reached, or an invariant is violated.
    pub(super) async fn run(
        &self,
        mut plan: Plan,
        options: &ChaosOptions,
        mut on_round: impl FnMut(&FaultRoundRecord),
    ) -> Result<Vec<FaultRoundRecord>, NetError> {
        let names: Vec<&str> = self
            .system
            .nodes()
            .iter()
            .map(|member| member.name.as_str())
            .collect();
        let mut records = Vec::new();
        self.wait_for_recovery().await?;
        let end = Instant::now() + options.duration;
        let is_over = |count| {
            options
                .round_count
                .map_or(Instant::now() >= end, |last| count == last)
        };
        while !is_over(records.len()) && !self.checker.has_violation() {
            let (start, round, failover);
            if let Some(participant) = self.system.participant() {
                let Some(duties) = self.require(participant.wait_for_duties().await) else {
                    break;
                };
                let member;
                (member, round) = plan.next_member_round(duties);
                start = self.checker.elapsed();
                failover = self
                    .fail_over(participant, member, &round)
                    .await?
                    .map(|times| Failover {
                        times,
                        was_signer: member == duties.signer,
                        was_leader: member == duties.leader,
                    });
            } else {
                (start, round, failover) = (self.checker.elapsed(), plan.next_round(), None);
                self.inject_and_heal(&round).await?;
            }
            let healed = self.checker.elapsed();
            // After a failed replacement, the member cannot start.
            let has_recovered = !self.checker.has_violation() && self.wait_for_recovery().await?;
            let record = FaultRoundRecord {
                faults: round
                    .faults
                    .iter()
                    .map(|fault| fault.describe(&names))
                    .collect(),
                start,
                healed,
                failover,
                recovered: has_recovered.then(|| self.checker.elapsed()),
            };
            if has_recovered {
                self.system.check_round(self.checker).await;
            }
            on_round(&record);
            records.push(record);
        }
        Ok(records)
    }

    /// Injects the fault of a member, and heals it after the others have taken over. Returns `None` if they have not.
    async fn fail_over(
        &self,
        participant: &Participant,
        member: usize,
        round: &FaultRound,
    ) -> Result<Option<FailoverTimes>, NetError> {
        let start = Instant::now();
        round
            .faults
            .iter()
            .try_for_each(|fault| self.inject(fault))?;
        let times = self.require(participant.measure_failover(member, start.into_std()).await);
        sleep(round.duration).await;
        if times.is_some() && round.faults.contains(&Fault::LoseDisk(member)) {
            self.require(participant.replace_member(member).await);
        }
        self.proxies.heal();
        round.faults.iter().try_for_each(|fault| self.heal(fault))?;
        Ok(times)
    }

    /// Returns the result of a step of a recovery, or records its failure.
    fn require<T>(&self, result: Result<T, String>) -> Option<T> {
        result
            .map_err(|reason| self.checker.record_violation(Invariant::Recovery, reason))
            .ok()
    }

    async fn inject_and_heal(&self, round: &FaultRound) -> Result<(), NetError> {
        for fault in &round.faults {
            self.inject(fault)?;
        }
        let attack = async {
            for fault in &round.faults {
                if let Fault::MaliciousPeer { attack, seed } = fault {
                    self.system.attack(*attack, *seed).await;
                }
            }
            std::future::pending::<()>().await;
        };
        // The attack ends with the round.
        let _ = timeout(round.duration, attack).await;
        self.proxies.heal();
        round.faults.iter().try_for_each(|fault| self.heal(fault))
    }

    fn inject(&self, fault: &Fault) -> Result<(), NetError> {
        let all = || 0..self.system.nodes().len();
        match *fault {
            Fault::Partition(ref nodes) => {
                for outside in all().filter(|node| !nodes.contains(node)) {
                    for &inside in nodes {
                        self.proxies.block(inside, outside);
                        self.proxies.block(outside, inside);
                    }
                }
            }
            Fault::PartitionMember(member) => {
                for other in (0..MEMBER_COUNT).filter(|other| *other != member) {
                    self.proxies.block(member, other);
                    self.proxies.block(other, member);
                }
            }
            Fault::BlockOutbound(node) => all().for_each(|other| self.proxies.block(node, other)),
            Fault::BlockInbound(node) => all().for_each(|other| self.proxies.block(other, node)),
            Fault::SlowLinks(conditions) => self.proxies.set_conditions(conditions),
            Fault::ResetConnections => self.proxies.reset(),
            Fault::Kill(ref nodes) => {
                // All signals first, so that no node sees another one fail.
                for &node in nodes {
                    self.checker.allow_exit(node);
                    self.signal(node, Signal::KILL)?;
                }
                nodes.iter().try_for_each(|node| self.kill(*node))?;
            }
            Fault::Pause(node) => self.signal(node, Signal::STOP)?,
            Fault::FullDisk {
                node,
                file_bytes_max,
            } => {
                self.checker.allow_exit(node);
                self.limit_file_size(node, Some(file_bytes_max))?;
            }
            Fault::LoseStore(node) => self.delete_store(node)?,
            Fault::LoseDisk(node) => {
                self.kill(node)?;
                self.checker.on_store_deleted(node);
                let home = &self.system.nodes()[node].directory;
                fs::remove_dir_all(home).map_err(NetError::io("delete", home))?;
            }
            Fault::CorruptStore { node, file, offset } => {
                self.kill(node)?;
                let store = self
                    .system
                    .store(node)
                    .expect("the fault model names the node");
                flip_byte(&store, file, offset).map_err(NetError::io("corrupt", &store))?;
                self.start(node, false)?;
            }
            Fault::Twin { node, .. } => {
                self.kill(node)?;
                self.start(node, true)?;
            }
            Fault::MaliciousPeer { .. } => {}
        }
        Ok(())
    }

    /// Removes the cause of a fault. The recovery then starts the nodes that have exited.
    fn heal(&self, fault: &Fault) -> Result<(), NetError> {
        match *fault {
            Fault::Pause(node) => self.signal(node, Signal::CONT),
            Fault::FullDisk { node, .. } => self.limit_file_size(node, None),
            // The node may not have read the byte yet.
            Fault::CorruptStore { node, .. } => self.delete_store(node),
            Fault::Twin { node, .. } => self.kill(node),
            _ => Ok(()),
        }
    }

    /// Restarts the nodes that a fault has stopped, and waits until all make progress. Reports whether they have.
    async fn wait_for_recovery(&self) -> Result<bool, NetError> {
        let (baseline, end) = (self.checker.baseline(), Instant::now() + RECOVERY_TIMEOUT);
        loop {
            for node in self.checker.nodes_that_may_exit() {
                if self
                    .system
                    .process(node)
                    .state()
                    .map_err(self.process_error(node))?
                    == ProcessState::Exited
                {
                    self.start(node, false)?;
                    self.checker.forbid_exit(node);
                }
            }
            match self.checker.check_progress_since(&baseline) {
                Ok(()) => {
                    self.checker
                        .nodes_that_may_exit()
                        .into_iter()
                        .for_each(|node| self.checker.forbid_exit(node));
                    return Ok(true);
                }
                Err(_) if self.checker.has_violation() => return Ok(false),
                Err(behind) if Instant::now() >= end => {
                    self.checker.record_violation(Invariant::Recovery, behind);
                    return Ok(false);
                }
                Err(_) => sleep(POLL_INTERVAL).await,
            }
        }
    }

    fn process_error(&self, node: usize) -> impl FnOnce(io::Error) -> NetError + use<S> {
        NetError::io(
            "control the process of",
            &self.system.nodes()[node].directory,
        )
    }

    fn start(&self, node: usize, is_twin: bool) -> Result<(), NetError> {
        self.system.start(node, is_twin)?;
        self.proxies.set_pid(node, self.system.process(node).pid());
        Ok(())
    }

    fn signal(&self, node: usize, signal: Signal) -> Result<(), NetError> {
        self.system
            .process(node)
            .signal(signal)
            .map(drop)
            .map_err(self.process_error(node))
    }

    fn kill(&self, node: usize) -> Result<(), NetError> {
        self.checker.allow_exit(node);
        self.system
            .process(node)
            .kill()
            .map_err(self.process_error(node))
    }

    fn limit_file_size(&self, node: usize, bytes_max: Option<u64>) -> Result<(), NetError> {
        self.system
            .process(node)
            .limit_file_size(bytes_max)
            .map_err(self.process_error(node))
    }

    fn delete_store(&self, node: usize) -> Result<(), NetError> {
        self.kill(node)?;
        self.checker.on_store_deleted(node);
        let store = self
            .system
            .store(node)
            .expect("the fault model names the node");
        fs::remove_dir_all(&store).map_err(NetError::io("delete", &store))
    }
}

/// Inverts one byte of one file in a directory tree. Both numbers are taken modulo their range.
fn flip_byte(directory: &Path, file: usize, offset: usize) -> io::Result<()> {
    let mut files = list_files(directory);
    files.retain(|(_, metadata)| metadata.len() > 0);
    files.sort_by(|one, other| one.0.cmp(&other.0));
    let (path, metadata) = &files[file.checked_rem(files.len()).ok_or(ErrorKind::NotFound)?];
    let (file, offset) = (
        File::options().read(true).write(true).open(path)?,
        offset as u64 % metadata.len(),
    );
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[!byte[0]], offset)
}
