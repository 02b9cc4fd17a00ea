//! Raft group of a cluster on one member.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use pyralog_raft::{
    ElectionTiming, Group, GroupId, LogStore, RaftHost, Role, StateMachine, TcpNetwork,
};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::member::MemberError;
use crate::membership::{Membership, is_bootstrapped, member_id, to_peer};
use crate::raft_log::LEASE;
use crate::registry::Registry;
use pyralog_members::{MemberDir, MemberDirError};

/// The only group.
const GROUP: GroupId = GroupId::new(1);
/// Directory of the Raft logs.
const LOGS: &str = "raft";

/// Running Raft group with the members of a cluster.
pub struct RaftMember {
    /// Group.
    pub group: Group,
    pub(crate) host: RaftHost,
    pub(crate) membership: Membership,
    /// Task that accepts connections of other members.
    server: JoinHandle<()>,
}

impl RaftMember {
    /// Starts the group with its state machine.
    pub async fn start(
        dir: &MemberDir,
        machine: Arc<dyn StateMachine>,
    ) -> Result<Self, MemberError> {
        Self::start_with_registry(dir, machine, None).await
    }

    /// Marks the cluster as that of a validator. Fails if it has a database.
    pub fn use_for_validator(dir: &MemberDir) -> Result<(), MemberDirError> {
        if dir.path.join(pyralog_session::ROWS).exists() {
            return Err(MemberDirError::OfDatabase(dir.path.clone()));
        }
        dir.use_for_validator()
    }

    /// Like [`Self::start`]. If the state machine has a registry, other machines can join with tokens.
    pub(crate) async fn start_with_registry(
        dir: &MemberDir,
        machine: Arc<dyn StateMachine>,
        registry: Option<watch::Receiver<Registry>>,
    ) -> Result<Self, MemberError> {
        Self::check_data(dir, &[])?;
        // The directory may be a copy from before the first start.
        if dir.is_unused() && is_bootstrapped(dir).await {
            return Err(dir.lost().into());
        }
        let has_logs = dir.path.join(LOGS).exists();
        let address = dir.peer_listen.map(|address| address.to_string());
        let address = address.unwrap_or_else(|| dir.member().peer_address.clone());
        let listen = |source| MemberError::Listen {
            address: address.clone(),
            source,
        };
        let listener = TcpListener::bind(&address).await.map_err(listen)?;
        let id = member_id(dir.number);
        let logs = dir.path.join(LOGS);
        let logs = LogStore::open(&logs, dir.settings.id, id)?;
        let network = TcpNetwork::new(&dir.key);
        let members = dir.settings.members.iter();
        network.set_members(members.map(|member| (member_id(member.number), member.key)));
        let host = RaftHost::open(id, logs, network.clone());
        if has_logs {
            // This member may have confirmed the lease of a leader, and does not remember it.
            sleep(LEASE).await;
        }
        let server = tokio::spawn(network.clone().serve(listener, host.clone()));
        let group = host.start_group(GROUP, machine, ElectionTiming::Fast);
        let group = group.await?;
        // The others wait for the first member, which creates the group.
        if dir.is_unused() && dir.number == 1 && group.status().voters.is_empty() {
            let peers = dir.settings.members.iter().map(to_peer);
            let peers = peers.map(|peer| peer.map(|peer| (peer.id, peer.member)));
            group.initialize(peers.collect::<Result<_, _>>()?).await?;
        }
        let membership = Membership {
            group: group.clone(),
            network,
            number: dir.number,
            was_removed: Arc::default(),
            must_stop: watch::Sender::new(false),
            is_draining: Arc::default(),
            dir: dir.path.clone(),
            cluster: dir.settings.id,
            changing: Arc::default(),
            joins: Arc::default(),
            registry,
        };
        host.set_service(Arc::new(membership.clone()));
        dir.mark_used()?;
        tokio::spawn(membership.clone().maintain(dir.settings.clone()));
        Ok(Self {
            group,
            host,
            membership,
            server,
        })
    }

    /// Fails if a member that was started before lacks its logs or other parts of its data.
    pub fn check_data(dir: &MemberDir, parts: &[&str]) -> Result<(), MemberError> {
        let mut parts = parts.iter().chain(&[LOGS]);
        if !dir.is_unused() && !parts.all(|part| dir.path.join(part).exists()) {
            return Err(dir.lost().into());
        }
        Ok(())
    }

    /// Returns the cause if the member cannot continue.
    pub(crate) fn failure(&self) -> Option<String> {
        let failure = self.host.failure().map(str::to_owned);
        failure.or_else(|| self.group.status().failure)
    }

    /// Reports whether another member has removed this one.
    pub(crate) fn was_removed(&self) -> bool {
        self.membership.was_removed.load(Ordering::Relaxed)
    }

    /// Fails if the member cannot continue: because it was removed, or its disk has failed.
    pub fn check(&self, dir: &MemberDir) -> Result<(), MemberError> {
        if self.was_removed() {
            return Err(dir.mark_removed().into());
        }
        self.failure()
            .map_or(Ok(()), |failure| Err(MemberError::Stopped(failure)))
    }

    /// Makes another member the leader, and stops the group.
    pub async fn stop(self) {
        if self.group.status().role == Role::Leader {
            self.membership.transfer_leadership().await;
        }
        self.host.close().await;
        self.server.abort();
        // Fails because it was aborted.
        let _ = self.server.await;
    }
}
