//! Members of a simulated cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::AsyncRuntime as _;
use openraft_rt_sim::SimRuntime;
use pyralog_primitives::PublicKey;

use super::Mistake;
use super::checks::Checks;
use super::disk::SimulatedDisk;
use super::machine::ListMachine;
use super::network::{Endpoint, SimulatedNetwork};
use super::random::Random;
use crate::compaction::Compaction;
use crate::group::{ElectionTiming, Group};
use crate::host::RaftHost;
use crate::log::LogStore;
use crate::transport::Peer;
use crate::types::{GroupId, Member, MemberId};

/// Number of members. The first three are the first voters.
const MEMBER_COUNT: u64 = 5;
/// Number of groups.
const GROUP_COUNT: u64 = 2;
/// Low limits, so that logs are purged and members need snapshots.
const COMPACTION: Compaction = Compaction {
    interval: Duration::from_secs(1),
    count_max: 12,
    bytes_max: 64 * 1024,
};

/// Cluster with its disks and network.
pub(super) struct Cluster {
    pub(super) random: Random,
    pub(super) network: Arc<SimulatedNetwork>,
    pub(super) checks: Arc<Checks>,
    pub(super) mistake: Option<Mistake>,
    timing: ElectionTiming,
    has_early_elections: bool,
    members: Mutex<BTreeMap<MemberId, SimulatedMember>>,
}

/// Member with what survives its crashes.
struct SimulatedMember {
    incarnation: usize,
    /// `None` after a crash.
    host: Option<RaftHost<SimRuntime>>,
    disk: Arc<SimulatedDisk>,
    machines: BTreeMap<GroupId, ListMachine>,
}

pub(super) fn member_ids() -> Vec<MemberId> {
    (1..=MEMBER_COUNT).map(MemberId::new).collect()
}

pub(super) fn group_ids() -> Vec<GroupId> {
    (1..=GROUP_COUNT).map(GroupId::new).collect()
}

pub(super) fn peer(id: MemberId) -> Peer {
    let member = Member::new(
        format!("member{id}:1"),
        String::new(),
        PublicKey::new([0; 32]),
    );
    Peer {
        id,
        member: member.unwrap(),
    }
}

impl Cluster {
    /// Starts all members and initializes all groups.
    pub(super) async fn start(seed: u64, mistake: Option<Mistake>) -> Arc<Self> {
        let random = Random::new(seed);
        let checks = Arc::new(Checks::default());
        let forgets_sync = mistake == Some(Mistake::ForgottenSync);
        let new_member = || SimulatedMember {
            incarnation: 0,
            host: None,
            disk: Arc::new(SimulatedDisk::new(Arc::clone(&checks))),
            machines: group_ids()
                .into_iter()
                .map(|group| (group, ListMachine::new(forgets_sync)))
                .collect(),
        };
        let members = member_ids().into_iter().map(|id| (id, new_member()));
        let cluster = Arc::new(Self {
            network: Arc::new(SimulatedNetwork::new(random.clone())),
            members: Mutex::new(members.collect()),
            random,
            checks,
            mistake,
            // Rarely the slow timing, with which a run has few elections.
            timing: match seed % 8 {
                0 => ElectionTiming::Normal,
                _ => ElectionTiming::Fast,
            },
            has_early_elections: seed % 2 == 1,
        });
        for id in member_ids() {
            cluster.restart(id).await;
        }
        let voters = member_ids().into_iter().take(3).map(peer);
        let voters: BTreeMap<_, _> = voters.map(|peer| (peer.id, peer.member)).collect();
        for group in cluster.groups_of(MemberId::new(1)) {
            group.initialize(voters.clone()).await.unwrap();
        }
        cluster
    }

    fn members(&self) -> MutexGuard<'_, BTreeMap<MemberId, SimulatedMember>> {
        self.members.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts a member that has crashed.
    pub(super) async fn restart(&self, id: MemberId) {
        let (host, machines) = {
            let mut members = self.members();
            let member = members.get_mut(&id).unwrap();
            if member.host.is_some() {
                return;
            }
            member.incarnation += 1;
            let incarnation = member.incarnation;
            let (logs, writer) = LogStore::new(Arc::clone(&member.disk) as _);
            let disk = Arc::clone(&member.disk);
            drop(SimRuntime::spawn(disk.run(
                writer,
                self.random.clone(),
                self.mistake,
            )));
            let endpoint = Endpoint {
                network: Arc::clone(&self.network),
                member: id,
                incarnation,
            };
            let host = RaftHost::new(id, logs, Arc::new(endpoint), COMPACTION);
            member.host = Some(host.clone());
            self.network.connect(incarnation, host.clone());
            (host, member.machines.clone())
        };
        for (group, machine) in machines {
            let started = host.start_group(group, Arc::new(machine), self.timing);
            match started.await {
                Ok(group) if self.has_early_elections => {
                    let elections = async move { group.run_early_elections().await };
                    drop(SimRuntime::spawn(elections));
                }
                Ok(_) => {}
                Err(error) => {
                    self.checks
                        .report_violation(format!("member {id}: {error}"));
                }
            }
        }
    }

    /// Stops a member as by a loss of power.
    pub(super) fn crash(&self, id: MemberId) {
        let mut members = self.members();
        let member = members.get_mut(&id).unwrap();
        let Some(host) = member.host.take() else {
            return;
        };
        self.network.disconnect(id);
        member.disk = Arc::new(member.disk.crash(&self.random));
        for machine in member.machines.values_mut() {
            *machine = machine.crash(&self.random);
        }
        // Its tasks would use time. They no longer reach the network or the disk.
        drop(SimRuntime::spawn(host.close()));
    }

    pub(super) fn running(&self) -> Vec<MemberId> {
        let members = self.members();
        let running = members.iter().filter(|(_, member)| member.host.is_some());
        running.map(|(id, _)| *id).collect()
    }

    /// Returns the number of the start of a member.
    pub(super) fn incarnation(&self, id: MemberId) -> usize {
        self.members()[&id].incarnation
    }

    pub(super) fn groups_of(&self, id: MemberId) -> Vec<Group<SimRuntime>> {
        let host = self.members()[&id].host.clone();
        host.map(|host| host.groups()).unwrap_or_default()
    }

    pub(super) fn group(&self, id: MemberId, group: GroupId) -> Option<Group<SimRuntime>> {
        self.members()[&id].host.as_ref()?.group(group)
    }

    pub(super) fn machine(&self, id: MemberId, group: GroupId) -> ListMachine {
        self.members()[&id].machines[&group].clone()
    }

    /// Returns the number of snapshots that members have installed.
    pub(super) fn snapshot_count(&self) -> usize {
        let members = self.members();
        let machines = members.values().flat_map(|member| member.machines.values());
        machines.map(ListMachine::snapshot_count).sum()
    }

    /// Checks the logs of all members.
    pub(super) fn check_logs(&self) {
        let members = self.members();
        for group in group_ids() {
            let logs: Vec<_> = members
                .values()
                .map(|member| member.disk.entries(group))
                .collect();
            for (number, left) in logs.iter().enumerate() {
                for right in &logs[number + 1..] {
                    self.checks.on_logs(group, left, right);
                }
            }
        }
    }

    /// Returns a member that believes to lead a group, or any running one.
    pub(super) fn guess_leader(&self, group: GroupId) -> Option<MemberId> {
        let running = self.running();
        let guesses = running.iter().filter_map(|id| self.group(*id, group));
        let leaders: BTreeSet<_> = guesses.filter_map(|group| group.status().leader).collect();
        let leaders: Vec<_> = leaders
            .into_iter()
            .filter(|id| running.contains(id))
            .collect();
        let guess = self.random.choose(&leaders);
        guess.or_else(|| self.random.choose(&running)).copied()
    }
}
