//! Group on one member, as the layer above uses it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::{LinearizableReadError, RaftError};
use openraft::raft::linearizable_read::{Linearizer, ReadLogId};
use openraft::{
    AsyncRuntime, ChangeMembers, Config, Precondition, Raft, ReadPolicy, ServerState,
    SnapshotPolicy,
};
use openraft_rt_tokio::TokioRuntime;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::applier::Applier;
use crate::compaction::erase_applied;
use crate::error::{MembershipError, ProposeError, ReadError, leader, stopped};
use crate::format::LogPosition;
use crate::log::GroupLog;
use crate::message::{APPEND_COUNT_MAX, Message, Request, Response};
use crate::progress::Progress;
use crate::proposer::Proposer;
use crate::state_machine::StateMachine;
use crate::transport::{Class, Peer, Transport};
use crate::types::{COMMAND_BYTES_MAX, GroupId, LogId, Member, MemberId, Types};

/// Memory for proposed commands of all groups. Too low: long commands wait for each other. Too high:
/// clients can take more memory.
pub(crate) const PROPOSED_KIBIBYTES_MAX: u32 = 256 * 1024;

/// Time after which the members of a group replace a leader that they cannot reach.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ElectionTiming {
    /// Within 4 to 7 seconds: for many groups, because frequent heartbeats take much CPU time.
    #[default]
    Normal,
    /// Within 1 to 2 seconds: for a few groups on which all others depend.
    Fast,
}

impl ElectionTiming {
    /// Returns the heartbeat interval, and the minimum and maximum election timeout, in milliseconds.
    pub(crate) const fn milliseconds(self) -> (u64, u64, u64) {
        match self {
            Self::Normal => (1_000, 1_750, 3_000),
            Self::Fast => (150, 500, 1_000),
        }
    }

    pub(crate) fn config(self, group: GroupId) -> Config {
        let (heartbeat, election_min, election_max) = self.milliseconds();
        Config {
            cluster_name: format!("group {group}"),
            heartbeat_interval: heartbeat,
            // Log entries replace heartbeats.
            heartbeat_min_interval: Some(heartbeat / 2),
            election_timeout_min: election_min,
            election_timeout_max: election_max,
            // A member that was cut off does not depose a working leader.
            enable_pre_vote: Some(true),
            // A restarted leader needs a new election: another member may lead by now.
            enable_leader_restore: Some(false),
            max_payload_entries: APPEND_COUNT_MAX as u64,
            // `crate::compaction` decides when to sync state machines and to purge logs.
            snapshot_policy: SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            ..Config::default()
        }
    }
}

/// Role of a member in a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// Receives the log, and has no vote.
    Learner,
    /// Follows a leader.
    Follower,
    /// Asks for votes.
    Candidate,
    /// Orders the commands.
    Leader,
    /// The group has stopped on this member.
    Stopped,
}

/// State of a group as one member sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupStatus {
    /// Role of this member.
    pub role: Role,
    /// Current term.
    pub term: u64,
    /// Leader, if known.
    pub leader: Option<MemberId>,
    /// Index of the last log entry.
    pub last_index: Option<u64>,
    /// Last entry that this member has applied.
    pub applied: Option<LogPosition>,
    /// Last entry that is deleted from the log.
    pub purged: Option<LogPosition>,
    /// Members with a vote.
    pub voters: BTreeSet<MemberId>,
    /// All members.
    pub members: BTreeMap<MemberId, Member>,
    /// Last entry that each member has; only the leader knows it.
    pub replicated: BTreeMap<MemberId, Option<LogPosition>>,
    /// Cause if the group has stopped.
    pub failure: Option<String>,
}

/// Group on this member. Clones share it. The runtime is Tokio, except in simulations.
pub struct Group<Rt: AsyncRuntime = TokioRuntime> {
    pub(crate) id: GroupId,
    pub(crate) raft: Raft<Types<Rt>, Applier>,
    pub(crate) proposer: Arc<Proposer<Rt>>,
    pub(crate) log: GroupLog,
    pub(crate) machine: Arc<dyn StateMachine>,
    pub(crate) progress: Arc<Progress>,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) proposed_memory: Arc<Semaphore>,
    pub(crate) election_timeout: Duration,
}

impl<Rt: AsyncRuntime> Clone for Group<Rt> {
    fn clone(&self) -> Self {
        Self {
            id: self.id,
            raft: self.raft.clone(),
            proposer: Arc::clone(&self.proposer),
            log: self.log.clone(),
            machine: Arc::clone(&self.machine),
            progress: Arc::clone(&self.progress),
            transport: Arc::clone(&self.transport),
            proposed_memory: Arc::clone(&self.proposed_memory),
            election_timeout: self.election_timeout,
        }
    }
}

impl<Rt: AsyncRuntime> Group<Rt> {
    /// Returns the id.
    pub fn id(&self) -> GroupId {
        self.id
    }

    /// Creates the group with its first voters. Call this on one member only, once; the others start
    /// the group and wait.
    pub async fn initialize(
        &self,
        voters: BTreeMap<MemberId, Member>,
    ) -> Result<(), MembershipError> {
        let initialized = self.raft.initialize(voters).await;
        initialized.map_err(|error| match error {
            RaftError::APIError(error) => MembershipError::Rejected(error.to_string()),
            RaftError::Fatal(fatal) => MembershipError::Stopped(stopped(&fatal)),
        })?;
        // openraft does not wait for the disk. A crash could undo the call.
        let synced = self.log.sync().await;
        synced.map_err(|error| MembershipError::Stopped(error.to_string()))
    }

    /// Replicates a command, and returns the reply of the state machine of this member. If the future
    /// is dropped, the command may be applied all the same.
    pub async fn propose(&self, command: impl Into<Bytes>) -> Result<Vec<u8>, ProposeError> {
        self.submit(None, command.into()).await
    }

    /// Like [`Self::propose`], but only as the leader of this term. So the command is either applied before
    /// all commands of later terms, or never.
    pub async fn propose_in_term(
        &self,
        term: u64,
        command: impl Into<Bytes>,
    ) -> Result<Vec<u8>, ProposeError> {
        self.submit(Some(term), command.into()).await
    }

    async fn submit(&self, term: Option<u64>, command: Bytes) -> Result<Vec<u8>, ProposeError> {
        let _memory = self.reserve_memory(command.len()).await?;
        match self.proposer.propose(term, command).await {
            Err(ProposeError::Unknown) => {
                let failure = self.status().failure;
                Err(failure.map_or(ProposeError::Unknown, ProposeError::Stopped))
            }
            result => result,
        }
    }

    /// Waits until there is memory for a command of this length.
    async fn reserve_memory(&self, bytes: usize) -> Result<SemaphorePermit<'_>, ProposeError> {
        if bytes > COMMAND_BYTES_MAX {
            return Err(ProposeError::TooLong { bytes });
        }
        let kibibytes = u32::try_from(bytes / 1024 + 1).unwrap_or(u32::MAX);
        let kibibytes = kibibytes.min(PROPOSED_KIBIBYTES_MAX);
        let memory = self.proposed_memory.acquire_many(kibibytes).await;
        Ok(memory.expect("the semaphore is never closed"))
    }

    /// Returns the commit index. It is a valid read index on a leader that holds a lease and has committed an
    /// entry in its term: no member has applied a later entry.
    pub fn commit_index(&self) -> u64 {
        self.progress.commit_index()
    }

    /// Like [`Self::commit_index`], but valid only for reads on the leader itself: no *other* member has applied a later
    /// entry. It is often lower, so these reads wait less.
    pub fn local_read_index(&self) -> u64 {
        self.progress.sent_commit_index()
    }

    /// Returns the index of the last entry that this member has applied. It includes all commands that have a reply.
    pub fn applied_index(&self) -> u64 {
        self.progress.applied_index()
    }

    /// Returns an index up to which the log of this member is committed and durable. So no later start finds a shorter one.
    pub async fn durable_index(&self) -> Option<u64> {
        let index = self.applied_index().min(self.log.last()?.index);
        self.log.sync().await.ok().map(|()| index)
    }

    /// Waits until the state machine of this member has applied the entry with this index.
    pub async fn wait_until_applied(&self, index: u64) {
        self.progress.wait_until_applied(index).await;
    }

    /// Waits until the state machine of this member has all commands that any client had a reply to
    /// before this call. A read that begins afterwards is linearizable, also on a follower.
    pub async fn wait_for_read(&self) -> Result<(), ReadError> {
        // Not `LeaseRead`: it needs clocks that run at the same rate.
        let forward = match self.raft.ensure_linearizable(ReadPolicy::ReadIndex).await {
            Ok(_) => return Ok(()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => forward,
            Err(RaftError::APIError(_)) => return Err(ReadError::NoLeader),
            Err(RaftError::Fatal(fatal)) => return Err(ReadError::Stopped(stopped(&fatal))),
        };
        let member = *self.raft.node_id();
        let leader = leader(forward).filter(|leader| leader.id != member);
        let leader = leader.ok_or(ReadError::NoLeader)?;
        let request = Message::Group(self.id, Request::ReadIndex);
        let response = self.transport.call(leader, Class::Control, request);
        let response = Rt::timeout(self.election_timeout, response).await;
        let Ok(Ok(Response::ReadIndex(index))) = response else {
            return Err(ReadError::NoLeader);
        };
        let index = ReadLogId::from_log_id(index.into());
        let ready = Linearizer::new(member, index, None).await_ready(&self.raft);
        let ready = ready.await.map(drop);
        ready.map_err(|fatal| ReadError::Stopped(stopped(&fatal)))
    }

    /// Deletes all applied commands from the log of this member and from its files, because they contain
    /// data that was erased. Members that still need them get a snapshot. Returns `false` if some may be
    /// left; then call this again.
    pub async fn erase_applied_commands(&self) -> bool {
        erase_applied(self).await
    }

    /// Asks a majority whether this member still leads the group. Unlike [`Self::wait_for_read`], it does
    /// not wait for the state machine.
    pub async fn confirm_leadership(&self) -> bool {
        self.confirm_term().await.is_some()
    }

    /// Like [`Self::confirm_leadership`], but returns the term in which this member leads the group.
    pub async fn confirm_term(&self) -> Option<u64> {
        let read = self.raft.get_read_linearizer(ReadPolicy::ReadIndex);
        Some(read.await.ok()?.read_log_id().committed_leader_id().term)
    }

    /// Returns an id that no member of the group has ever had.
    pub fn unused_member_id(&self) -> io::Result<MemberId> {
        let applied = self.machine.applied()?;
        let applied = applied.map(|applied| applied.member_id_max);
        let current = self.status().members.into_keys().max();
        let highest = applied.max(current).map_or(0, MemberId::get);
        Ok(MemberId::new(highest + 1))
    }

    /// Adds a member without a vote. It need not run yet, but must never have lost a log of the group.
    pub async fn add_learner(&self, peer: Peer) -> Result<(), MembershipError> {
        let change = ChangeMembers::AddNodes(BTreeMap::from([(peer.id, peer.member)]));
        self.change_members(change, true).await.map(drop)
    }

    /// Like [`Self::add_learner`], but waits until the member has the log, which can take long. If the
    /// future is dropped, the member stays.
    #[cfg(test)]
    pub(crate) async fn add_learner_with_log(&self, peer: Peer) -> Result<(), MembershipError> {
        let id = peer.id;
        let change = ChangeMembers::AddNodes(BTreeMap::from([(id, peer.member)]));
        let added = self.change_members(change, true).await?;
        let wait = self.raft.wait(None);
        let replicated = wait.metrics(
            |metrics| match &metrics.replication {
                Some(replicated) => replicated.get(&id).is_some_and(|last| *last >= Some(added)),
                None => true,
            },
            "adding a learner",
        );
        match replicated.await {
            Ok(metrics) if metrics.replication.is_some() => Ok(()),
            Ok(_) => Err(MembershipError::Unknown),
            Err(error) => Err(MembershipError::Stopped(error.to_string())),
        }
    }

    /// Replaces the voters. New ones must be learners; removed ones leave the group.
    pub async fn set_voters(&self, voters: BTreeSet<MemberId>) -> Result<(), MembershipError> {
        let change = ChangeMembers::ReplaceAllVoters(voters);
        self.change_members(change, false).await.map(drop)
    }

    /// Removes a learner.
    pub async fn remove_learner(&self, id: MemberId) -> Result<(), MembershipError> {
        let change = ChangeMembers::RemoveNodes(BTreeSet::from([id]));
        self.change_members(change, true).await.map(drop)
    }

    /// Changes the members, unless someone else does at the same time.
    async fn change_members(
        &self,
        change: ChangeMembers<MemberId, Member>,
        retain: bool,
    ) -> Result<LogId, MembershipError> {
        let metrics = self.raft.metrics().borrow_watched().clone();
        let members = &metrics.membership_config;
        let member = self.raft.node_id();
        if metrics.current_leader == Some(*member) && members.get_node(member).is_none() {
            // A leader that was removed continues for a moment. openraft does not expect it to
            // change the members again.
            return Err(MembershipError::NotLeader { leader: None });
        }
        let unchanged = Precondition::LastMembershipLogId {
            last_membership_log_id: *members.log_id(),
        };
        let changed = self.raft.change_membership_if(change, retain, [unchanged]);
        let changed = changed.await.map_err(MembershipError::new)?;
        Ok(changed.log_id)
    }

    /// Makes another voter the leader.
    pub async fn transfer_leadership(&self, to: MemberId) -> Result<(), MembershipError> {
        let triggered = self.raft.trigger().transfer_leader(to).await;
        triggered.map_err(|fatal| MembershipError::Stopped(stopped(&fatal)))?;
        let wait = self.raft.wait(Some(self.election_timeout));
        let is_leader = wait.current_leader(to, "transferring the leadership").await;
        is_leader.map(drop).map_err(|_| {
            let timeout = self.election_timeout;
            MembershipError::Rejected(format!("member {to} does not lead after {timeout:?}"))
        })
    }

    /// Returns the status.
    pub fn status(&self) -> GroupStatus {
        let mut receiver = self.raft.metrics();
        let metrics = receiver.borrow_and_update().clone();
        // After a panic, openraft no longer updates them.
        let has_ended = matches!(receiver.changed().now_or_never(), Some(Err(_)));
        let membership = metrics.membership_config.membership();
        let replicated = metrics.replication.unwrap_or_default().into_iter();
        GroupStatus {
            role: match metrics.state {
                _ if has_ended || metrics.running_state.is_err() => Role::Stopped,
                ServerState::Learner => Role::Learner,
                ServerState::Follower => Role::Follower,
                ServerState::Candidate => Role::Candidate,
                ServerState::Leader => Role::Leader,
                ServerState::Shutdown => Role::Stopped,
            },
            term: metrics.current_term,
            leader: metrics.current_leader,
            last_index: metrics.last_log_index,
            applied: metrics.last_applied.map(LogPosition::from),
            purged: metrics.purged.map(LogPosition::from),
            voters: membership.voter_ids().collect(),
            members: membership
                .nodes()
                .map(|(id, member)| (*id, member.clone()))
                .collect(),
            replicated: replicated
                .map(|(id, last)| (id, last.map(LogPosition::from)))
                .collect(),
            failure: match &metrics.running_state {
                Err(fatal) => Some(stopped(fatal)),
                Ok(()) if has_ended => Some("the Raft library has panicked".to_owned()),
                Ok(()) => None,
            },
        }
    }
}
