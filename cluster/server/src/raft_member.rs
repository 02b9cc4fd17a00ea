//! The Raft host of a member, with all its groups.
//!
//! | group | state | runs on |
//! |---|---|---|
//! | [`GLOBAL`] | the members, and the [`Registry`] | every member |
//! | [`SIGNING`] | write-ahead logs and signing guards of the validator | members with the role `network` |
//! | [`CHAIN`] | final blocks, and the state after them | members with the role `network` |
//! | [`PARTITION`] | the rows of the database | members with the role `pyramid` |
//!
//! Each group elects its own leader, and takes its members from `global`. `signing` and `chain` have their own log files
//! and connections, so that a long commit of the database delays no vote.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::Ordering;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use pyralog_members::MemberDir;
use pyralog_members::MemberDirError;
use pyralog_obelisk::{Obelisk, SystemClock, WorkerId};
use pyralog_raft::{ElectionTiming, Group, GroupId, LogStore, RaftHost, StateMachine, TcpNetwork};
use pyralog_session::{IDS, ROWS};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use crate::file_snapshot::delete_snapshots;
use crate::join::MemberNode;
use crate::leader::lock;
use crate::member::MemberError;
use crate::membership::{Membership, member_id, to_peer};
use crate::progress::request_progress;
use crate::raft_log::LEASE;
use crate::registry::Registry;
use crate::small_machine::{SmallMachine, SmallState};

pub(crate) const GLOBAL: GroupId = GroupId::new(1);
/// Group with the files of the validator.
pub const SIGNING: GroupId = GroupId::new(2);
/// Group with the final blocks.
pub const CHAIN: GroupId = GroupId::new(3);
pub(crate) const PARTITION: GroupId = GroupId::new(4);

/// Files with the state of the small groups.
pub(crate) const GLOBAL_FILE: &str = "global";
pub(crate) const SIGNING_FILE: &str = "signing";

/// File with the position of the chain in its log.
pub const CHAIN_FILE: &str = "chain";

/// Returns the name of the directory with the log of a group.
pub(crate) const fn logs_name(group: GroupId) -> &'static str {
    match group {
        SIGNING => "raft-signing",
        CHAIN => "raft-chain",
        _ => "raft",
    }
}

/// Interval at which the member checks whether it can continue. Too low: CPU time. Too high: it stops late.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Running member of a cluster. The roles of its node add their groups, and then [complete](Self::complete_start) its
/// start.
pub struct RaftMember {
    pub(crate) host: RaftHost,
    pub(crate) membership: Membership,
    /// Task that accepts connections of other members.
    server: AbortHandle,
    /// Logs of the isolated groups that have not started yet.
    isolated_logs: Mutex<BTreeMap<GroupId, LogStore>>,
    /// Runtime of all groups. Other work must not use it: that would delay heartbeats.
    pub(crate) runtime: Handle,
}

impl RaftMember {
    /// Starts the host and the group `global`.
    pub async fn start(dir: MemberDir, node: MemberNode) -> Result<Self, MemberError> {
        dir.check_roles(node.roles())?;
        let has_logs = dir.path.join(logs_name(GLOBAL)).exists();
        let (logs, isolated_logs) = open_current_logs(&dir, &node).await?;
        delete_snapshots(&dir.path).map_err(|source| MemberError::State {
            path: dir.path.clone(),
            source,
        })?;
        let obelisk = (node.profile.has_obelisk || node.profile.has_database)
            .then(|| open_obelisk(&dir).map(Arc::new))
            .transpose()?;
        let address = dir.peer_listen.map_or_else(
            || dir.member().peer_address.clone(),
            |address| address.to_string(),
        );
        let listener = TcpListener::bind(&address)
            .await
            .map_err(|source| MemberError::Listen { address, source })?;
        let id = member_id(dir.number);

        let registry: SmallMachine<Registry> = open_machine(&dir, GLOBAL_FILE)?;
        let network = TcpNetwork::new(&dir.key);
        network.set_members(
            dir.settings
                .members
                .iter()
                .map(|member| (member_id(member.number), member.key)),
        );
        let host = RaftHost::open(id, logs, network.clone());
        if has_logs {
            // This member may have confirmed the lease of a leader, and does not remember it.
            sleep(LEASE).await;
        }
        let server = tokio::spawn(network.clone().serve(listener, host.clone())).abort_handle();
        let membership = Membership {
            global: initialize(
                host.start_group(GLOBAL, Arc::new(registry.clone()), ElectionTiming::Fast)
                    .await?,
                &dir,
            )
            .await?,
            others: Arc::default(),
            network,
            can_grow: Arc::new((!node.can_sign || dir.settings.members.len() > 1).into()),
            dir: Arc::new(dir),
            node: Arc::new(node),
            p2p_address: Arc::default(),
            services: Arc::default(),
            has_started: Arc::default(),
            was_removed: Arc::default(),
            must_stop: watch::Sender::new(false),
            is_draining: Arc::default(),
            changing: Arc::default(),
            joins: Arc::default(),
            registry,
            obelisk,
            survey: watch::Sender::new(None),
        };
        host.set_service(Arc::new(membership.clone()));
        tokio::spawn(membership.clone().refresh_members());
        Ok(Self {
            host,
            membership,
            server,
            isolated_logs: Mutex::new(isolated_logs),
            runtime: Handle::current(),
        })
    }

    /// Returns the directory, with the members as of the start.
    pub fn dir(&self) -> &MemberDir {
        &self.membership.dir
    }

    /// Notes that the group `signing` has all that the validator has signed, so that other members may take it over.
    pub fn on_signing_history_imported(&self) {
        self.membership.can_grow.store(true, Ordering::Relaxed);
    }

    /// Starts a group of a role.
    pub async fn start_group(
        &self,
        id: GroupId,
        machine: Arc<dyn StateMachine>,
    ) -> Result<Group, MemberError> {
        let logs = lock(&self.isolated_logs).remove(&id);
        let host = self.host.clone();
        let starting = self.runtime.spawn(async move {
            match logs {
                Some(logs) => host.start_isolated_group(id, machine, logs).await,
                None => host.start_group(id, machine, ElectionTiming::Fast).await,
            }
        });
        let group = starting.await.expect("a panic is a bug")?;
        let group = initialize(group, self.dir()).await?;
        self.membership
            .others
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .push(group.clone());
        Ok(group)
    }

    /// Notes that the member has all its groups, and begins to serve requests and to follow the membership.
    pub fn complete_start(&self) -> Result<(), MemberError> {
        self.dir().mark_used(self.membership.node.roles())?;
        self.membership.has_started.store(true, Ordering::Relaxed);
        self.runtime.spawn(self.membership.clone().maintain());
        Ok(())
    }

    /// Returns the cause if the member cannot continue.
    pub(crate) fn failure(&self) -> Option<String> {
        self.host.failure().or_else(|| {
            self.host
                .groups()
                .iter()
                .find_map(|group| group.status().failure)
        })
    }

    /// Reports whether another member has removed this one.
    pub(crate) fn was_removed(&self) -> bool {
        self.membership.was_removed.load(Ordering::Relaxed)
    }

    /// Fails if the member cannot continue: because it was removed, or its disk has failed.
    pub(crate) fn check(&self) -> Result<(), MemberError> {
        if self.was_removed() {
            return Err(self.dir().mark_removed().into());
        }
        self.failure()
            .map_or(Ok(()), |failure| Err(MemberError::Stopped(failure)))
    }

    /// Waits until an operator drains the member. Fails when the member cannot continue.
    pub async fn wait_until_drained(&self) -> Result<(), MemberError> {
        let mut must_stop = self.membership.must_stop.subscribe();
        while timeout(CHECK_INTERVAL, must_stop.wait_for(|stop| *stop))
            .await
            .is_err()
        {
            self.check()?;
        }
        Ok(())
    }

    /// Makes other members the leaders, and stops all groups.
    pub async fn stop(&self) {
        self.membership.must_stop.send_replace(true);
        join_all(
            self.host
                .groups()
                .iter()
                .map(|group| self.membership.transfer_leadership(group)),
        )
        .await;
        self.host.clone().close().await;
        self.server.abort();
        while !self.server.is_finished() {
            tokio::task::yield_now().await;
        }
    }
}

/// Fails if a member that was started before lacks parts of its data.
fn check_data(dir: &MemberDir, parts: &[&str]) -> Result<(), MemberError> {
    if !dir.is_unused() && !parts.iter().all(|part| dir.path.join(part).exists()) {
        return Err(dir.lost().into());
    }
    Ok(())
}

fn open_machine<S: SmallState>(
    dir: &MemberDir,
    file: &str,
) -> Result<SmallMachine<S>, MemberError> {
    let path = dir.path.join(file);
    SmallMachine::open(&path).map_err(|source| MemberError::State { path, source })
}

impl<S: SmallState> SmallMachine<S> {
    /// Opens the state of the group `signing`.
    pub fn of_signing(dir: &MemberDir) -> Result<Self, MemberError> {
        open_machine(dir, SIGNING_FILE)
    }
}

pub(crate) fn open_logs(dir: &MemberDir, group: GroupId) -> Result<LogStore, MemberError> {
    Ok(LogStore::open(
        &dir.path.join(logs_name(group)),
        dir.settings.id,
        member_id(dir.number),
    )?)
}

/// Opens the shared logs and those of the isolated groups. Fails if the directory lacks something that the member has had:
/// it could vote twice, or forget what the validator has signed.
async fn open_current_logs(
    dir: &MemberDir,
    node: &MemberNode,
) -> Result<(LogStore, BTreeMap<GroupId, LogStore>), MemberError> {
    let has_network = node.profile.network.is_some();
    check_data(dir, &[logs_name(GLOBAL), GLOBAL_FILE])?;
    if has_network {
        check_data(
            dir,
            &[
                logs_name(SIGNING),
                logs_name(CHAIN),
                SIGNING_FILE,
                CHAIN_FILE,
            ],
        )?;
    }
    if node.profile.has_database {
        check_data(dir, &[ROWS])?;
    }
    let mut known = request_progress(dir).await;
    known.push(dir.progress(dir.number));
    // The refusal must hold while no witness responds, so the directory keeps what it lacks.
    let refuse = |progress, error| {
        MemberError::from(
            dir.set_progress(dir.number, progress)
                .err()
                .unwrap_or(error),
        )
    };
    if let Some(progress) = known.iter().find(|progress| !progress.is_empty())
        && !dir.path.join(logs_name(GLOBAL)).exists()
    {
        return Err(refuse(progress, dir.lost()));
    }
    let (shared, mut isolated) = (open_logs(dir, GLOBAL)?, BTreeMap::new());
    for group in [SIGNING, CHAIN].into_iter().filter(|_| has_network) {
        isolated.insert(group, open_logs(dir, group)?);
    }
    for progress in &known {
        for (&group, &index) in progress {
            let group = GroupId::new(group);
            let last = isolated.get(&group).unwrap_or(&shared).last_index(group);
            if last.map_err(|source| MemberError::State {
                path: dir.path.join(logs_name(group)),
                source,
            })? < Some(index)
            {
                return Err(refuse(
                    progress,
                    MemberDirError::Outdated {
                        number: dir.number,
                        path: dir.path.clone(),
                    },
                ));
            }
        }
    }
    Ok((shared, isolated))
}

/// Opens the worker of the ID service, whose id is the number of the member.
fn open_obelisk(dir: &MemberDir) -> Result<Obelisk, pyralog_session::OpenError> {
    let (path, own) = (
        dir.path.join(IDS),
        WorkerId::new(dir.number).expect("numbers are worker ids"),
    );
    // The first member keeps the id 0, which it had as a single node.
    let worker = Obelisk::find_worker(&path)?
        .filter(|found| (found.get(), own.get()) == (0, 1))
        .unwrap_or(own);
    Ok(Obelisk::open(&path, worker, Box::new(SystemClock))?)
}

/// Gives a group its first voters, if this member must.
async fn initialize(group: Group, dir: &MemberDir) -> Result<Group, MemberError> {
    // The others wait for the first member, which creates the group.
    if dir.is_unused() && dir.number == 1 && group.status().voters.is_empty() {
        let peers = dir
            .settings
            .members
            .iter()
            .map(|member| to_peer(member).map(|peer| (peer.id, peer.member)));
        group.initialize(peers.collect::<Result<_, _>>()?).await?;
    }
    Ok(group)
}
