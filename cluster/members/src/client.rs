//! Access to a running cluster from outside, with the key of one of its members.

use std::io;
use std::time::Duration;

use futures::future::join_all;
use pyralog_primitives::PublicKey;
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::dir::{ClusterMember, MemberDir, MemberDirError};
use crate::frame::{FrameReader, write_frame};
use crate::message::{
    JoinRole, MemberEntry, MemberStatus, REQUEST_TAG, RESPONSE_TAG, Request, Response,
    SERVICE_BYTES_MAX, UNKNOWN_MEMBER_TAG,
};
use crate::tls::{Tls, peer_key, server_name};

/// Length of the tag and the length before a response.
const ENVELOPE_BYTES: usize = 5;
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
    pub(crate) listed: Vec<ClusterMember>,
    pub(crate) tls: Tls,
}

/// Member, and its status if it responds.
#[derive(Clone, Debug)]
pub struct KnownMember {
    /// Member.
    pub member: ClusterMember,
    /// Whether it has a vote.
    pub is_voter: bool,
    /// Role in which it has joined.
    pub role: JoinRole,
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
    #[error("no response from the leader: {0}; see pyralog cluster status, and repeat the command")]
    Unknown(io::Error),
    /// The directory cannot be used.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
}

impl ChangeClusterError {
    pub(crate) fn unexpected() -> Self {
        Self::Rejected(
            "unexpected response from the leader; run the same version everywhere".to_owned(),
        )
    }
}

/// Sends a request to the member at an address, which must have one of the keys. Fails with
/// [`io::ErrorKind::PermissionDenied`] if the member does not know the key of `tls`.
pub(crate) async fn send(
    tls: &Tls,
    address: &str,
    keys: &[PublicKey],
    request: &Request,
) -> io::Result<Response> {
    let exchange = async {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut stream = tls.connector.connect(server_name(), stream).await?;
        let key = peer_key(stream.get_ref().1).map_err(io::Error::other)?;
        if !keys.contains(&key) {
            return Err(io::Error::other(format!("{address} has key {key}")));
        }
        let message = borsh::to_vec(&(REQUEST_TAG, borsh::to_vec(request)?))?;
        write_frame(&mut stream, 1, &message).await?;
        stream.flush().await?;
        let frame = FrameReader::new(stream)
            .next(ENVELOPE_BYTES + SERVICE_BYTES_MAX)
            .await?;
        match frame.ok_or(io::ErrorKind::UnexpectedEof)?.1.split_first() {
            Some((&RESPONSE_TAG, rest)) => borsh::from_slice(&borsh::from_slice::<Vec<u8>>(rest)?),
            Some((&UNKNOWN_MEMBER_TAG, _)) => Err(io::ErrorKind::PermissionDenied.into()),
            _ => Err(io::Error::other(
                "the member has no handler for this request",
            )),
        }
    };
    timeout(request.timeout(), exchange).await?
}

impl ClusterClient {
    /// Uses the key in the directory of a member, which may run.
    pub fn new(dir: &MemberDir) -> Self {
        Self {
            listed: dir.settings.members.clone(),
            tls: Tls::new(&dir.key),
        }
    }

    pub(crate) async fn request(
        &self,
        member: &ClusterMember,
        request: &Request,
    ) -> io::Result<Response> {
        send(&self.tls, &member.peer_address, &[member.key], request).await
    }

    async fn request_status(&self, member: &ClusterMember) -> Option<MemberStatus> {
        match self.request(member, &Request::Status).await.ok()? {
            Response::Status(status) => Some(status),
            _ => None,
        }
    }

    /// Returns the members of the Raft group with their status.
    pub async fn members(&self) -> Vec<KnownMember> {
        let listed = &self.listed;
        let statuses = join_all(listed.iter().map(|member| self.request_status(member))).await;
        let latest = statuses.iter().flatten();
        let latest = latest.max_by_key(|status| (status.global.is_leader, status.global.applied));
        let members = match latest {
            Some(latest) if !latest.members.is_empty() => latest.members.clone(),
            _ => {
                let unknown = listed.iter().cloned();
                let unknown = unknown.map(|member| MemberEntry {
                    member,
                    is_voter: true,
                    role: JoinRole::Replica,
                });
                unknown.collect()
            }
        };
        let known = members.into_iter().map(
            async |MemberEntry {
                       member,
                       is_voter,
                       role,
                   }| {
                let position = listed.iter().position(|listed| *listed == member);
                let status = match position {
                    Some(position) => statuses[position].clone(),
                    None => self.request_status(&member).await,
                };
                KnownMember {
                    member,
                    is_voter,
                    role,
                    status,
                }
            },
        );
        join_all(known).await
    }

    /// Removes a member.
    pub async fn remove(&self, number: u16) -> Result<(), ChangeClusterError> {
        self.change(&Request::Remove(number)).await.map(drop)
    }

    /// Stops a member after its open transactions, and waits until it is down.
    pub async fn drain(&self, number: u16) -> Result<(), ChangeClusterError> {
        let rejected = ChangeClusterError::Rejected;
        let mut members = self.members().await.into_iter();
        let known = members.find(|known| known.member.number == number);
        let member = known
            .ok_or_else(|| {
                rejected(format!(
                    "there is no member {number}; pyralog cluster status lists them"
                ))
            })?
            .member;
        let response = self.request(&member, &Request::Drain).await;
        let silent = |error| rejected(format!("{error}; it may be stopped already"));
        match response.map_err(silent)? {
            Response::Done => {}
            Response::Failed(cause) => return Err(rejected(cause)),
            _ => {
                return Err(rejected(format!(
                    "member {number} is still starting; try again"
                )));
            }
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
                status.is_some_and(|status| status.global.is_leader)
            });
            if let Some(leader) = leader {
                let response = self.request(&leader.member, request).await;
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
