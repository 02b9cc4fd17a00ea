//! Access to a running cluster from outside, with the key of one of its members.

use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use pyralog_obelisk::Client as IdClient;
use pyralog_primitives::SecretKey;
use pyralog_raft::{MembershipError, TcpNetwork};
use tokio::net::lookup_host;
use tokio::time::{Instant, sleep};

use crate::member_dir::{ClusterMember, MemberDir, MemberDirError, check_address};
use crate::membership::{MemberEntry, MemberStatus, NewMember, Request, Response, request_from};
use crate::registry::{JoinRole, ObeliskMember};

/// Time that a change waits for a leader. Too low: it fails during an election. Too high: the user learns late
/// that there is no quorum.
pub(crate) const LEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// Time that a drained member has to stop. Too low: the command fails although it stops. Too high: the user learns
/// late that it hangs.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two attempts.
pub(crate) const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Connection to the members of a cluster.
pub struct ClusterClient {
    /// Initial contact points. The membership may have changed since.
    listed: Vec<ClusterMember>,
    network: TcpNetwork,
}

/// Members of a cluster, and whether they respond.
#[derive(Clone, Debug)]
pub struct ClusterStatus {
    /// Members of the Raft group.
    pub members: Vec<KnownMember>,
    /// Obelisk members.
    pub obelisks: Vec<KnownObelisk>,
}

/// Obelisk member, and whether it works.
#[derive(Clone, Debug)]
pub struct KnownObelisk {
    /// Member.
    pub member: ObeliskMember,
    /// Whether it has answered the health check with an id that contains its worker id.
    pub responds: bool,
}

/// Member, and its status if it responds.
#[derive(Clone, Debug)]
pub struct KnownMember {
    /// Member.
    pub member: ClusterMember,
    /// Whether it has a vote.
    pub is_voter: bool,
    /// Its status; `None` if it does not respond.
    pub status: Option<MemberStatus>,
}

/// Error of changing a cluster.
#[derive(Debug, thiserror::Error)]
pub enum ChangeClusterError {
    /// No member leads the cluster.
    #[error("no leader: a majority of the members is unreachable; start more of them")]
    NoLeader,
    /// The leader has not made the change.
    #[error("{0}")]
    Rejected(String),
    /// The leader has not responded.
    #[error(
        "no response from the leader: {0}; run pyralog cluster status, and if it lists a new member, remove that \
         and add it again"
    )]
    Unknown(std::io::Error),
    /// The directory of the new member cannot be written.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
    /// A member is invalid.
    #[error(transparent)]
    Member(#[from] MembershipError),
}

impl ChangeClusterError {
    pub(crate) fn unexpected() -> Self {
        Self::Rejected(
            "unexpected response from the leader; run the same version everywhere".to_owned(),
        )
    }
}

async fn probe_obelisk(member: ObeliskMember) -> KnownObelisk {
    let addresses: Vec<_> = lookup_host(&member.address)
        .await
        .into_iter()
        .flatten()
        .collect();
    let id = IdClient::new(&addresses).issue_scarab_id().await;
    let responds = id.is_ok_and(|id| id.worker().get() == member.number);
    KnownObelisk { member, responds }
}

impl ClusterClient {
    /// Uses the key in the directory of a member, which may run.
    pub fn new(dir: &MemberDir) -> Self {
        Self::with_key(&dir.key, dir.settings.members.clone())
    }

    pub(crate) fn with_key(key: &SecretKey, listed: Vec<ClusterMember>) -> Self {
        let network = TcpNetwork::new(key);
        Self { listed, network }
    }

    async fn request_status(&self, member: &ClusterMember) -> Option<MemberStatus> {
        let response = request_from(&self.network, member.to_peer().ok()?, &Request::Status);
        match response.await.ok()? {
            Response::Status(status) => Some(status),
            _ => None,
        }
    }

    /// Returns all members with their status.
    pub async fn status(&self) -> ClusterStatus {
        let members = self.members().await;
        let statuses = members.iter().filter_map(|known| known.status.as_ref());
        let latest = statuses.max_by_key(|status| status.applied);
        let obelisks = latest.into_iter().flat_map(|status| &status.obelisks);
        let obelisks = join_all(obelisks.cloned().map(probe_obelisk)).await;
        ClusterStatus { members, obelisks }
    }

    /// Returns the members of the Raft group with their status.
    pub(crate) async fn members(&self) -> Vec<KnownMember> {
        let listed = &self.listed;
        let statuses = join_all(listed.iter().map(|member| self.request_status(member))).await;
        let latest = statuses.iter().flatten();
        let latest = latest.max_by_key(|status| (status.is_leader, status.applied));
        let members = match latest {
            Some(latest) if !latest.members.is_empty() => latest.members.clone(),
            _ => {
                let unknown = listed.iter().cloned();
                let unknown = unknown.map(|member| MemberEntry {
                    member,
                    is_voter: true,
                });
                unknown.collect()
            }
        };
        let known = members
            .into_iter()
            .map(async |MemberEntry { member, is_voter }| {
                let position = listed.iter().position(|listed| *listed == member);
                let status = match position {
                    Some(position) => statuses[position].clone(),
                    None => self.request_status(&member).await,
                };
                KnownMember {
                    member,
                    is_voter,
                    status,
                }
            });
        join_all(known).await
    }

    /// Adds a member with these addresses for clients and for other members. Creates its directory, and
    /// copies the keeper key from `existing`.
    pub async fn add(
        &self,
        existing: &MemberDir,
        new_dir: &Path,
        (client_address, peer_address): (String, String),
    ) -> Result<u16, ChangeClusterError> {
        for address in [&client_address, &peer_address] {
            check_address(address).map_err(ChangeClusterError::Rejected)?;
        }
        let new = existing.create_new(new_dir)?;
        let added = async {
            let member = NewMember {
                client_address,
                peer_address,
                key: new.public_key(),
            };
            let Response::Added(number) = self.change(&Request::Add(member)).await? else {
                return Err(ChangeClusterError::unexpected());
            };
            let members = self.members().await;
            let members = members.into_iter().map(|known| known.member).collect();
            new.complete(members)?;
            Ok(number)
        };
        let added = added.await;
        if added.is_err() {
            // It has nothing but the new key.
            let _ = fs::remove_dir_all(new_dir);
        }
        added
    }

    /// Removes a member.
    pub async fn remove(&self, number: u16) -> Result<(), ChangeClusterError> {
        self.change(&Request::Remove(number)).await.map(drop)
    }

    /// Stops a member after its open transactions, and waits until it is down.
    pub async fn drain(&self, number: u16) -> Result<(), ChangeClusterError> {
        let rejected = ChangeClusterError::Rejected;
        if JoinRole::of_member(number) == JoinRole::Obelisk {
            return Err(rejected(format!(
                "{number} is the number of an Obelisk member, which needs no draining; stop its process"
            )));
        }
        let mut members = self.members().await.into_iter();
        let known = members.find(|known| known.member.number == number);
        let member = known
            .ok_or_else(|| {
                rejected(format!(
                    "there is no member {number}; pyralog cluster status lists them"
                ))
            })?
            .member;
        let response = request_from(&self.network, member.to_peer()?, &Request::Drain).await;
        let silent = |error| rejected(format!("{error}; it may be stopped already"));
        if let Response::Failed(cause) = response.map_err(silent)? {
            return Err(rejected(cause));
        }
        let start = Instant::now();
        while self.request_status(&member).await.is_some() {
            if start.elapsed() > SHUTDOWN_TIMEOUT {
                return Err(rejected(format!(
                    "member {number} still runs after {SHUTDOWN_TIMEOUT:?}; read its log"
                )));
            }
            sleep(RETRY_INTERVAL / 10).await;
        }
        Ok(())
    }

    /// Sends a change to the leader.
    pub(crate) async fn change(&self, request: &Request) -> Result<Response, ChangeClusterError> {
        let start = Instant::now();
        loop {
            let members = self.members().await;
            let leader = members.iter().find(|known| {
                let status = known.status.as_ref();
                status.is_some_and(|status| status.is_leader)
            });
            if let Some(leader) = leader {
                let peer = leader.member.to_peer()?;
                let response = request_from(&self.network, peer, request).await;
                match response.map_err(ChangeClusterError::Unknown)? {
                    Response::NotLeader => {}
                    Response::Failed(cause) => return Err(ChangeClusterError::Rejected(cause)),
                    response => return Ok(response),
                }
            }
            if start.elapsed() > LEADER_TIMEOUT {
                return Err(ChangeClusterError::NoLeader);
            }
            sleep(RETRY_INTERVAL).await;
        }
    }
}
