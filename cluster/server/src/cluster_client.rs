//! Access to a running cluster from outside, with the key of one of its members.

use std::fs;
use std::path::Path;
use std::time::Duration;

use futures::future::join_all;
use pyralog_raft::{MembershipError, TcpNetwork};
use tokio::time::{Instant, sleep};

use crate::member_dir::{ClusterMember, MemberDir, MemberDirError, check_address};
use crate::membership::{MemberEntry, MemberStatus, NewMember, Request, Response, request_from};

/// Time that a change waits for a leader. Too low: it fails during an election. Too high: the user learns late
/// that there is no quorum.
const LEADER_TIMEOUT: Duration = Duration::from_secs(15);
/// Time that a drained member has to stop. Too low: the command fails although it stops. Too high: the user learns
/// late that it hangs.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(30);
/// Time between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Connection to the members of a cluster.
pub struct ClusterClient {
    dir: MemberDir,
    network: TcpNetwork,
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

impl ClusterClient {
    /// Uses the key in the directory of a member, which may run.
    pub fn new(dir: MemberDir) -> Self {
        let network = TcpNetwork::new(&dir.key);
        Self { dir, network }
    }

    async fn request_status(&self, member: &ClusterMember) -> Option<MemberStatus> {
        let response = request_from(&self.network, member.to_peer().ok()?, &Request::Status);
        match response.await.ok()? {
            Response::Status(status) => Some(status),
            _ => None,
        }
    }

    /// Returns all members with their status.
    pub async fn status(&self) -> Vec<KnownMember> {
        let listed = &self.dir.settings.members;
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

    /// Adds a member with these addresses for clients and for other members. Creates its directory.
    pub async fn add(
        &self,
        new_dir: &Path,
        (client_address, peer_address): (String, String),
    ) -> Result<u16, ChangeClusterError> {
        for address in [&client_address, &peer_address] {
            check_address(address).map_err(ChangeClusterError::Rejected)?;
        }
        let new = self.dir.create_new(new_dir)?;
        let added = async {
            let member = NewMember {
                client_address,
                peer_address,
                key: new.public_key(),
            };
            let Response::Added(number) = self.change(&Request::Add(member)).await? else {
                return Err(ChangeClusterError::Rejected(
                    "unexpected response".to_owned(),
                ));
            };
            let members = self.status().await;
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
        let mut members = self.status().await.into_iter();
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
    async fn change(&self, request: &Request) -> Result<Response, ChangeClusterError> {
        let start = Instant::now();
        loop {
            let members = self.status().await;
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
