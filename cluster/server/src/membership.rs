//! Members of a running cluster, and how they change.
//!
//! Members send each other requests beside those of Raft. [`ClusterClient`](pyralog_members::ClusterClient) sends the
//! same ones with the key of a member, so whoever has the directory of a member can change the cluster.
//!
//! Invariants:
//! - a new member gets a vote only after it has the data, so that it does not delay commits;
//! - a member is removed only while a majority of the others responds;
//! - a number is never used again;
//! - a member without data does not start if a reachable member knows that it had some.
//!
//! Failure model: a member that was down while another one was added does not know its key. If the new one
//! leads the cluster meanwhile, the member requests the keys from those that it knows.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use pyralog_primitives::Hash;
use pyralog_raft::{
    Group, GroupStatus, Member as RaftMember, MemberId, MembershipError, Peer, RequestHandler,
    Role, TcpNetwork,
};
use tokio::sync::{Mutex, watch};
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use pyralog_members::{
    ClusterMember, ClusterSettings, MEMBER_COUNT_MAX, MemberDir, MemberEntry, MemberStatus,
    NewMember, OBELISK_WORKER_ID_MIN, RESPONSE_TIMEOUT, Request, Response, check_members,
    has_bootstrap_mark, mark_bootstrapped,
};

use crate::join::now;
use crate::registry::{Registry, RegistryCommand};

/// Interval at which the member polls the membership. Too low: CPU time. Too high: new members wait.
const INTERVAL: Duration = Duration::from_millis(200);
/// Minimum time between two requests for unknown keys. Too low: unauthenticated peers cause traffic. Too high:
/// a member that was away follows a new leader late.
const KEY_REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a follower checks whether it was removed. Too low: the others may not know a new member
/// yet, and more messages. Too high: a removed member runs longer.
const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Number of log entries that a new member may lack when it gets a vote. Too low: it never gets one under
/// load. Too high: commits may wait for it.
const MISSING_ENTRIES_MAX: u64 = 1_000;

pub(crate) fn member_id(number: u16) -> MemberId {
    MemberId::new(number.into())
}

/// Returns a member as Raft addresses it.
pub(crate) fn to_peer(member: &ClusterMember) -> Result<Peer, MembershipError> {
    let addressed = RaftMember::new(
        member.peer_address.clone(),
        member.client_address.clone(),
        member.key,
    );
    Ok(Peer {
        id: member_id(member.number),
        member: addressed.map_err(|error| MembershipError::Rejected(error.to_string()))?,
    })
}

/// Returns the members of a group.
fn members_of(status: &GroupStatus) -> impl Iterator<Item = ClusterMember> {
    status.members.iter().filter_map(|(id, member)| {
        Some(ClusterMember {
            number: u16::try_from(id.get()).ok()?,
            client_address: member.client_address().to_owned(),
            peer_address: member.address().to_owned(),
            key: member.key(),
        })
    })
}

/// Membership of one member in its cluster. Clones share it.
#[derive(Clone)]
pub(crate) struct Membership {
    pub(crate) group: Group,
    pub(crate) network: TcpNetwork,
    pub(crate) number: u16,
    pub(crate) was_removed: Arc<AtomicBool>,
    /// Whether the member is to stop. Only the member of a database subscribes.
    pub(crate) must_stop: watch::Sender<bool>,
    pub(crate) is_draining: Arc<AtomicBool>,
    pub(crate) dir: PathBuf,
    pub(crate) cluster: Hash,
    /// Held while the members of the group change.
    pub(crate) changing: Arc<Mutex<()>>,
    /// Held shared by each request of a token holder, so that none is admitted after a revocation has returned.
    pub(crate) joins: Arc<tokio::sync::RwLock<()>>,
    /// `None` in the cluster of a validator.
    pub(crate) registry: Option<watch::Receiver<Registry>>,
}

impl RequestHandler for Membership {
    fn handle(&self, from: MemberId, request: Vec<u8>) -> BoxFuture<'static, Vec<u8>> {
        let membership = self.clone();
        async move {
            let response = match borsh::from_slice(&request) {
                Ok(request) => membership.respond(from, request).await,
                Err(_) => Response::Failed(
                    "the member does not know this request; use the same version everywhere"
                        .to_owned(),
                ),
            };
            borsh::to_vec(&response).expect("writing to memory cannot fail")
        }
        .boxed()
    }
}

/// Returns the response to a change that has failed.
pub(crate) fn refusal(error: MembershipError) -> Response {
    match error {
        MembershipError::NotLeader { .. } => Response::NotLeader,
        MembershipError::Rejected(cause) => Response::Failed(cause),
        error => Response::Failed(error.to_string()),
    }
}

impl Membership {
    async fn respond(&self, from: MemberId, request: Request) -> Response {
        let Ok(number) = u16::try_from(from.get()) else {
            return self.respond_to_guest(from, request).await;
        };
        if request.is_change() && !self.group.status().members.contains_key(&from) {
            return Response::Failed(format!("member {from} was removed from the cluster"));
        }
        let changed = match request {
            Request::Status => return Response::Status(self.status().await),
            Request::Leave => {
                self.was_removed.store(true, Ordering::Relaxed);
                return Response::Done;
            }
            Request::Drain => return self.drain().await,
            Request::MarkBootstrapped => {
                let marked = block_in_place(|| mark_bootstrapped(&self.dir, number));
                return marked.map_or_else(
                    |error| Response::Failed(error.to_string()),
                    |()| Response::Done,
                );
            }
            Request::IsBootstrapped => {
                return Response::IsBootstrapped(has_bootstrap_mark(&self.dir, number));
            }
            Request::JoinPyramid(_) | Request::JoinObelisk(_) => {
                return Response::Failed("joining requires a join token".to_owned());
            }
            _ if !self.group.confirm_leadership().await => return Response::NotLeader,
            Request::AddToken(key, role) => {
                self.add_token(key, role).await.map(|()| Response::Done)
            }
            Request::RevokeTokens => self.revoke_tokens().await.map(|()| Response::Done),
            Request::Remove(number @ OBELISK_WORKER_ID_MIN..) => {
                let removed = self
                    .change_registry(RegistryCommand::RemoveObelisk { number })
                    .await;
                removed.map(|_| Response::Done)
            }
            Request::Add(member) => self.add(member).await.map(Response::Added),
            Request::Remove(number) => self.remove(number).await.map(|()| Response::Done),
        };
        changed.unwrap_or_else(refusal)
    }

    pub(crate) async fn status(&self) -> MemberStatus {
        let status = self.group.status();
        let is_leader = status.role == Role::Leader
            && timeout(RESPONSE_TIMEOUT / 2, self.group.confirm_leadership()).await == Ok(true);
        let members = members_of(&status).map(|member| MemberEntry {
            is_voter: status.voters.contains(&member_id(member.number)),
            member,
        });
        MemberStatus {
            is_leader,
            is_draining: self.is_draining.load(Ordering::SeqCst) || *self.must_stop.borrow(),
            applied: status.applied.map_or(0, |applied| applied.index),
            members: members.collect(),
            obelisks: self.registry().obelisks,
        }
    }

    /// Adds a member without a vote, and returns its number.
    pub(crate) async fn add(&self, new: NewMember) -> Result<u16, MembershipError> {
        let _changing = self.changing.lock().await;
        let rejected = |cause: String| Err(MembershipError::Rejected(cause));
        let status = self.group.status();
        if status.members.len() >= MEMBER_COUNT_MAX {
            return rejected(format!(
                "a cluster has at most {MEMBER_COUNT_MAX} members; remove one first"
            ));
        }
        let number = self.group.unused_member_id();
        let number = number.map_err(|error| MembershipError::Rejected(error.to_string()))?;
        let number = u16::try_from(number.get()).ok();
        let Some(number) = number.filter(|number| *number < OBELISK_WORKER_ID_MIN) else {
            return rejected("all numbers for members were used; create a new cluster".to_owned());
        };
        let member = ClusterMember {
            number,
            client_address: new.client_address,
            peer_address: new.peer_address,
            key: new.key,
        };
        // Each member must be able to read the list after a restart.
        let members = members_of(&status);
        let members: Vec<_> = members.chain([member.clone()]).collect();
        check_members(&members).map_err(MembershipError::Rejected)?;
        self.group.add_learner(to_peer(&member)?).await?;
        // The status follows asynchronously, and the next change depends on it.
        let is_listed = async {
            while !self.group.status().members.contains_key(&member_id(number)) {
                sleep(INTERVAL / 10).await;
            }
        };
        timeout(RESPONSE_TIMEOUT, is_listed)
            .await
            .map_err(|_| MembershipError::Unknown)?;
        info!(
            member = number,
            "added a learner; it becomes a voter when it has caught up"
        );
        Ok(number)
    }

    async fn remove(&self, number: u16) -> Result<(), MembershipError> {
        let _changing = self.changing.lock().await;
        let id = member_id(number);
        let status = self.group.status();
        let Some(removed) = status.members.get(&id).cloned() else {
            return Err(MembershipError::Rejected(format!(
                "there is no member {number}"
            )));
        };
        let others = |mut voters: BTreeSet<MemberId>| {
            voters.remove(&id);
            voters
        };
        if status.voters.contains(&id) {
            self.check_majority(&status, &others(status.voters.clone()))
                .await?;
            if number == self.number {
                self.transfer_leadership().await;
                return Err(MembershipError::NotLeader { leader: None });
            }
            // They may have changed meanwhile.
            self.group
                .set_voters(others(self.group.status().voters))
                .await?;
        } else {
            self.group.remove_learner(id).await?;
        }
        info!(member = number, "removed a member");
        let member = removed;
        // It may be down. Otherwise, it stops.
        let _ = self.request(Peer { id, member }, &Request::Leave).await;
        Ok(())
    }

    /// Stops this member, if a quorum of healthy voters is left.
    async fn drain(&self) -> Response {
        let refuse =
            |cause| Response::Failed(format!("cannot drain member {}: {cause}", self.number));
        if self.must_stop.receiver_count() == 0 {
            return refuse("it belongs to a validator; stop its node instead".to_owned());
        }
        // Set before the check, so that two members cannot count on each other.
        if self.is_draining.swap(true, Ordering::SeqCst) {
            return refuse("it is draining already".to_owned());
        }
        let status = self.group.status();
        let applied = status.applied.map_or(0, |applied| applied.index);
        let others = status.voters.iter();
        let others = others.filter(|id| **id != member_id(self.number));
        let requests = others.filter_map(|id| {
            let member = status.members.get(id)?.clone();
            Some(self.request(Peer { id: *id, member }, &Request::Status))
        });
        let is_healthy = |other: &MemberStatus| {
            !other.is_draining && other.applied + MISSING_ENTRIES_MAX >= applied
        };
        let responses = join_all(requests).await.into_iter().flatten();
        let healthy = responses
            .filter(|response| matches!(response, Response::Status(other) if is_healthy(other)));
        let (healthy, quorum) = (healthy.count(), status.voters.len() / 2 + 1);
        if healthy < quorum {
            self.is_draining.store(false, Ordering::SeqCst);
            return refuse(format!(
                "the cluster would lose its quorum ({quorum} healthy voters required, {healthy} would remain); \
                 first start or add a member"
            ));
        }
        self.must_stop.send_replace(true);
        Response::Done
    }

    /// Announces to each other member once that this one has data.
    async fn announce_bootstrap(&self, members: &[ClusterMember], informed: &mut BTreeSet<u16>) {
        let others = members
            .iter()
            .filter(|member| !informed.contains(&member.number));
        let requests = others.map(async |member| {
            let response = self
                .request(to_peer(member).ok()?, &Request::MarkBootstrapped)
                .await;
            matches!(response, Some(Response::Done)).then_some(member.number)
        });
        let numbers = join_all(requests).await;
        informed.extend(numbers.into_iter().flatten());
    }

    /// Checks that a majority of these voters responds.
    async fn check_majority(
        &self,
        status: &GroupStatus,
        voters: &BTreeSet<MemberId>,
    ) -> Result<(), MembershipError> {
        if voters.is_empty() {
            let cause = "the last voter cannot be removed".to_owned();
            return Err(MembershipError::Rejected(cause));
        }
        let own = member_id(self.number);
        let others = voters.iter().filter(|id| **id != own);
        let requests = others.filter_map(|id| {
            let member = status.members.get(id)?.clone();
            Some(self.request(Peer { id: *id, member }, &Request::Status))
        });
        let responses = join_all(requests).await;
        let responding = responses.iter().flatten().count() + usize::from(voters.contains(&own));
        if responding > voters.len() / 2 {
            return Ok(());
        }
        Err(MembershipError::Rejected(format!(
            "only {responding} of the {} remaining voters is reachable, so the cluster would lose its quorum; \
             first start or add a member",
            voters.len()
        )))
    }

    /// Sends a request to another member. Returns `None` if it does not respond.
    async fn request(&self, peer: Peer, request: &Request) -> Option<Response> {
        request_from(&self.network, peer, request).await.ok()
    }

    /// Makes another member the leader.
    pub(crate) async fn transfer_leadership(&self) {
        let status = self.group.status();
        let own = member_id(self.number);
        let others = status.replicated.iter();
        let others = others.filter(|(id, _)| **id != own && status.voters.contains(id));
        let Some((next, _)) = others.max_by_key(|(_, last)| last.map(|last| last.index)) else {
            return;
        };
        if self.group.transfer_leadership(*next).await.is_err() {
            // For example, because the other members stop as well.
            info!(peer = %next, "the leadership transfer has timed out");
        }
    }

    /// Keeps the settings and the allowed keys up to date, and gives votes to new members, until the group
    /// stops.
    pub(crate) async fn maintain(self, mut settings: ClusterSettings) {
        let mut last_request = Instant::now();
        // The others learn of a new member shortly after it was added.
        let mut next_check = Instant::now() + REMOVAL_CHECK_INTERVAL;
        let mut introduced = Vec::new();
        let mut informed = BTreeSet::from([self.number]);
        loop {
            let status = self.group.status();
            if status.role == Role::Stopped {
                return;
            }
            // A new member first applies memberships from before it was added.
            if status.members.contains_key(&member_id(self.number)) {
                let members = members_of(&status);
                let members: Vec<_> = members.collect();
                if members != settings.members {
                    settings.members = members;
                    introduced.clear();
                    if let Err(error) = settings.replace(&self.dir) {
                        warn!(%error, "the list of the members is out of date");
                    }
                }
            }
            if self.network.take_refused_unknown_key()
                && last_request.elapsed() > KEY_REQUEST_INTERVAL
            {
                introduced = self.request_members(&settings.members).await;
                last_request = Instant::now();
            }
            let allowed = settings.members.iter().chain(&introduced);
            let allowed = allowed.map(|member| (member_id(member.number), member.key));
            self.network.set_members(allowed);
            let registry = self.registry();
            let tokens = registry.valid_tokens(now());
            self.network
                .set_guests(tokens.map(|(id, token)| (id, token.key)));
            if status.role == Role::Leader {
                self.promote_learners().await;
            } else if next_check <= Instant::now() {
                self.check_removal(&settings.members).await;
                next_check = Instant::now() + REMOVAL_CHECK_INTERVAL;
            }
            self.announce_bootstrap(&settings.members, &mut informed)
                .await;
            sleep(INTERVAL).await;
        }
    }

    /// Notes that this member was removed while it was down, if a majority of the others does not know it.
    async fn check_removal(&self, known: &[ClusterMember]) {
        let others = known.iter().filter(|member| member.number != self.number);
        let peers = others.filter_map(|member| to_peer(member).ok());
        let requests = peers.map(|peer| request_from(&self.network, peer, &Request::Status));
        let responses = join_all(requests).await;
        let refused = responses
            .iter()
            .filter_map(|response| response.as_ref().err());
        let refused = refused.filter(|error| error.kind() == ErrorKind::PermissionDenied);
        if refused.count() > known.len() / 2 {
            self.was_removed.store(true, Ordering::Relaxed);
        }
    }

    /// Returns all members that these ones know.
    async fn request_members(&self, known: &[ClusterMember]) -> Vec<ClusterMember> {
        let others = known.iter().filter(|member| member.number != self.number);
        let peers = others.filter_map(|member| to_peer(member).ok());
        let responses = join_all(peers.map(|peer| self.request(peer, &Request::Status))).await;
        let mut members = BTreeMap::new();
        for response in responses.into_iter().flatten() {
            if let Response::Status(status) = response {
                let found = status.members.into_iter().map(|found| found.member);
                members.extend(found.map(|member| (member.number, member)));
            }
        }
        members.into_values().collect()
    }

    async fn promote_learners(&self) {
        let Ok(_changing) = self.changing.try_lock() else {
            return;
        };
        let status = self.group.status();
        let last = status.last_index.unwrap_or(0);
        let learners = status.members.keys();
        let learners = learners.filter(|id| !status.voters.contains(id));
        for learner in learners {
            let has_data = status.replicated.get(learner).copied().flatten();
            if has_data.is_none_or(|has| has.index + MISSING_ENTRIES_MAX < last) {
                continue;
            }
            let mut voters = status.voters.clone();
            voters.insert(*learner);
            match self.group.set_voters(voters).await {
                Ok(()) => info!(member = %learner, "promoted a learner to voter"),
                Err(error) => info!(member = %learner, %error, "cannot promote a learner yet"),
            }
            // The status has changed.
            return;
        }
    }
}

/// Reports whether another member knows that the one with this directory was started before.
pub(crate) async fn is_bootstrapped(dir: &MemberDir) -> bool {
    let network = TcpNetwork::new(&dir.key);
    let others = dir
        .settings
        .members
        .iter()
        .filter(|member| member.number != dir.number);
    let peers = others.filter_map(|member| to_peer(member).ok());
    let requests = peers.map(|peer| request_from(&network, peer, &Request::IsBootstrapped));
    let mut responses = join_all(requests).await.into_iter();
    responses.any(|response| matches!(response, Ok(Response::IsBootstrapped(true))))
}

/// Sends a request to a member with the keys of a network.
pub(crate) async fn request_from(
    network: &TcpNetwork,
    peer: Peer,
    request: &Request,
) -> std::io::Result<Response> {
    let limit = request.timeout();
    let request = borsh::to_vec(request).expect("writing to memory cannot fail");
    let response = timeout(limit, network.send_request(peer, request)).await??;
    borsh::from_slice(&response)
}
