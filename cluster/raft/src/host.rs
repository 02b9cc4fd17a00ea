//! All groups of a member.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, Weak};

use futures::future::BoxFuture;
use openraft::errors::Fatal;
use openraft::{AsyncRuntime, Raft};
use openraft_rt_tokio::TokioRuntime;
use tokio::sync::Semaphore;

use crate::applier::Applier;
use crate::client::Network;
use crate::compaction::Compaction;
use crate::error::StartError;
use crate::group::{ElectionTiming, Group, PROPOSED_KIBIBYTES_MAX};
use crate::heartbeat::Heartbeats;
use crate::log::{GcMode, LogStore};
use crate::proposer::Proposer;
use crate::server::Transfer;
use crate::state_machine::StateMachine;
use crate::tcp::TcpNetwork;
use crate::ticker::Ticker;
use crate::transport::Class;
use crate::transport::Transport;
use crate::types::{GroupId, MemberId, Types};

/// Groups of a member. Clones share them. The runtime is Tokio, except in simulations.
pub struct RaftHost<Rt: AsyncRuntime = TokioRuntime>(pub(crate) Arc<Inner<Rt>>);

pub(crate) struct Inner<Rt: AsyncRuntime> {
    member: MemberId,
    logs: LogStore,
    /// Logs of the isolated groups.
    isolated_logs: Mutex<Vec<LogStore>>,
    transport: Arc<dyn Transport>,
    heartbeats: Arc<Heartbeats<Rt>>,
    pub(crate) ticker: Arc<Ticker<Rt>>,
    groups: RwLock<BTreeMap<GroupId, Group<Rt>>>,
    /// Held while a group is started or stopped, so that nothing else uses its log.
    starting: tokio::sync::Mutex<()>,
    /// Snapshots that leaders are sending.
    transfers: Mutex<BTreeMap<GroupId, Transfer>>,
    proposed_memory: Arc<Semaphore>,
    service: OnceLock<Arc<dyn RequestHandler>>,
    forwarded: OnceLock<Arc<dyn RequestHandler>>,
}

/// Handler for requests between members beside those of Raft. They share its connections.
pub trait RequestHandler: Send + Sync + 'static {
    /// Handles a request of another member, or of this one.
    fn handle(&self, from: MemberId, request: Vec<u8>) -> BoxFuture<'static, Vec<u8>>;
}

impl<Rt: AsyncRuntime> Clone for RaftHost<Rt> {
    fn clone(&self) -> Self {
        Self(Arc::clone(&self.0))
    }
}

impl RaftHost {
    /// Creates the groups of a member, on a Tokio runtime. [`TcpNetwork::serve`] lets other members
    /// reach them.
    pub fn open(member: MemberId, logs: LogStore, network: TcpNetwork) -> Self {
        Self::new(member, logs, Arc::new(network), Compaction::default())
    }
}

impl<Rt: AsyncRuntime> RaftHost<Rt> {
    pub(crate) fn new(
        member: MemberId,
        logs: LogStore,
        transport: Arc<dyn Transport>,
        compaction: Compaction,
    ) -> Self {
        let inner = Arc::new(Inner {
            member,
            logs,
            heartbeats: Arc::new(Heartbeats::new(Arc::clone(&transport))),
            transport,
            ticker: Arc::new(Ticker::new()),
            groups: RwLock::default(),
            starting: tokio::sync::Mutex::default(),
            transfers: Mutex::default(),
            proposed_memory: new_proposed_memory(),
            isolated_logs: Mutex::default(),
            service: OnceLock::new(),
            forwarded: OnceLock::new(),
        });
        // Both end with the host.
        drop(Rt::spawn(Ticker::run(Arc::downgrade(&inner.ticker))));
        drop(Rt::spawn(compact(Arc::downgrade(&inner), compaction)));
        Self(inner)
    }

    /// Returns the id of this member.
    pub fn member(&self) -> MemberId {
        self.0.member
    }

    /// Starts a group with its log and state machine. A new group waits until it is
    /// [initialized](Group::initialize) or another member adds this one.
    pub async fn start_group(
        &self,
        id: GroupId,
        machine: Arc<dyn StateMachine>,
        timing: ElectionTiming,
    ) -> Result<Group<Rt>, StartError> {
        self.start(id, machine, timing, None).await
    }

    /// Like [`Self::start_group`], for a group that must not wait behind the long commands of others: it has its own log
    /// files, connections and memory.
    pub async fn start_isolated_group(
        &self,
        id: GroupId,
        machine: Arc<dyn StateMachine>,
        logs: LogStore,
    ) -> Result<Group<Rt>, StartError> {
        self.start(id, machine, ElectionTiming::Fast, Some(logs))
            .await
    }

    async fn start(
        &self,
        id: GroupId,
        machine: Arc<dyn StateMachine>,
        timing: ElectionTiming,
        own_logs: Option<LogStore>,
    ) -> Result<Group<Rt>, StartError> {
        let _starting = self.0.starting.lock().await;
        if self.group(id).is_some() {
            return Err(StartError::Running(id));
        }
        let unreadable = |cause| StartError::Unreadable { group: id, cause };
        let config = timing.config(id);
        let election_timeout = config.election_timeout_max;
        let config = config.validate().map_err(io::Error::other);
        let log = own_logs
            .as_ref()
            .unwrap_or(&self.0.logs)
            .group(id)
            .map_err(unreadable)?;
        let applier = Applier::new(Arc::clone(&machine)).map_err(unreadable)?;
        let progress = Arc::clone(&applier.progress);
        let network = Network {
            progress: Arc::clone(&progress),
            group: id,
            log_class: if own_logs.is_some() {
                Class::IsolatedLog(id)
            } else {
                Class::Log
            },
            transport: Arc::clone(&self.0.transport),
            heartbeats: Arc::clone(&self.0.heartbeats),
        };
        let raft = Raft::new(
            self.0.member,
            Arc::new(config.map_err(unreadable)?),
            network,
            log.clone(),
            applier,
        );
        let stopped = |fatal: Fatal<Types<Rt>>| unreadable(io::Error::other(fatal.to_string()));
        let raft = raft.await.map_err(stopped)?;
        let group = Group {
            id,
            proposer: Arc::new(Proposer::start(raft.clone())),
            raft,
            log,
            machine,
            progress,
            transport: Arc::clone(&self.0.transport),
            proposed_memory: if own_logs.is_some() {
                new_proposed_memory()
            } else {
                Arc::clone(&self.0.proposed_memory)
            },
            election_timeout: std::time::Duration::from_millis(election_timeout),
        };
        self.0
            .isolated_logs
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .extend(own_logs);
        self.groups_mut().insert(id, group.clone());
        if timing == ElectionTiming::Normal {
            self.0.ticker.add(id, group.raft.clone());
        }
        self.elect_sole_voter(&group).await.map_err(stopped)?;
        Ok(group)
    }

    /// Makes this member the leader at once if nobody else has a vote.
    async fn elect_sole_voter(&self, group: &Group<Rt>) -> Result<(), Fatal<Types<Rt>>> {
        let member = self.0.member;
        let is_sole = group.raft.with_raft_state(move |state| {
            let voters = state.membership_state.effective().voter_ids();
            voters.eq([member])
        });
        if is_sole.await? {
            group.raft.trigger().elect(false).await?;
        }
        Ok(())
    }

    /// Sets the handler for requests of the layer above.
    pub fn set_service(&self, service: Arc<dyn RequestHandler>) {
        let is_first = self.0.service.set(service).is_ok();
        debug_assert!(is_first, "a member has one handler");
    }

    pub(crate) fn service(&self) -> Option<Arc<dyn RequestHandler>> {
        self.0.service.get().cloned()
    }

    /// Sets the handler for requests that other members [forward](TcpNetwork::forward).
    pub fn set_forwarded_handler(&self, handler: Arc<dyn RequestHandler>) {
        let is_first = self.0.forwarded.set(handler).is_ok();
        debug_assert!(is_first, "a member has one handler");
    }

    pub(crate) fn forwarded_handler(&self) -> Option<Arc<dyn RequestHandler>> {
        self.0.forwarded.get().cloned()
    }

    /// Returns a running group.
    pub fn group(&self, id: GroupId) -> Option<Group<Rt>> {
        let groups = self.0.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.get(&id).cloned()
    }

    /// Returns all running groups.
    pub fn groups(&self) -> Vec<Group<Rt>> {
        let groups = self.0.groups.read().unwrap_or_else(PoisonError::into_inner);
        groups.values().cloned().collect()
    }

    fn groups_mut(&self) -> std::sync::RwLockWriteGuard<'_, BTreeMap<GroupId, Group<Rt>>> {
        // No code panics while it holds this lock.
        (self.0.groups.write()).unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn transfers(&self) -> MutexGuard<'_, BTreeMap<GroupId, Transfer>> {
        let transfers = self.0.transfers.lock();
        transfers.unwrap_or_else(PoisonError::into_inner)
    }

    /// Stops a group. It can be started again.
    pub async fn stop_group(&self, id: GroupId) {
        let _starting = self.0.starting.lock().await;
        self.stop(id).await;
    }

    async fn stop(&self, id: GroupId) {
        let group = self.groups_mut().remove(&id);
        self.transfers().remove(&id);
        self.0.ticker.remove(id);
        if let Some(group) = group {
            // Fails only if a task has panicked, which was reported.
            let _ = group.raft.shutdown().await;
        }
    }

    /// Stops a group and deletes its log and vote. This member must no longer be in the group.
    pub async fn delete_group(&self, id: GroupId) -> io::Result<()> {
        let _starting = self.0.starting.lock().await;
        self.stop(id).await;
        self.0.logs.group(id)?.delete().await
    }

    /// Returns the cause if a write of the logs has failed. The process should stop: no group can
    /// continue.
    pub fn failure(&self) -> Option<String> {
        self.all_logs()
            .iter()
            .find_map(|logs| logs.failure().map(str::to_owned))
    }

    fn all_logs(&self) -> Vec<LogStore> {
        let isolated = self
            .0
            .isolated_logs
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        isolated.iter().chain([&self.0.logs]).cloned().collect()
    }

    /// Stops all groups and closes the logs.
    pub async fn close(self) {
        for group in self.groups() {
            self.stop_group(group.id).await;
        }
        for logs in self.all_logs() {
            logs.close().await;
        }
    }
}

fn new_proposed_memory() -> Arc<Semaphore> {
    Arc::new(Semaphore::new(PROPOSED_KIBIBYTES_MAX as usize))
}

/// Purges long logs, one after the other, until the host is dropped.
async fn compact<Rt: AsyncRuntime>(host: Weak<Inner<Rt>>, compaction: Compaction) {
    // A crash may have left erased data in entries that a snapshot has replaced.
    let mut mode = GcMode::Full;
    loop {
        Rt::sleep(compaction.interval).await;
        let Some(host) = host.upgrade().map(RaftHost) else {
            return;
        };
        // Leaders that have sent nothing since the last time do not continue.
        host.transfers()
            .retain(|_, transfer| transfer.take_progress());
        for group in host.groups() {
            compaction.run(&group).await;
            group.log.shrink_tail();
        }
        for logs in host.all_logs() {
            logs.collect_garbage(mode).await;
        }
        mode = GcMode::Incremental;
    }
}
