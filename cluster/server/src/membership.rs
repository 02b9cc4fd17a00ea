//! Members of a running cluster, and how they change.
//!
//! Members send each other requests beside those of Raft. [`ClusterClient`](pyralog_members::ClusterClient) sends the
//! same ones with the key of a member, so whoever has the directory of a member can change the cluster.
//!
//! The group `global` decides who is a member. The leader of each other group follows it: a new member becomes a learner
//! of `global` first, and a voter there last; a member that is removed leaves `global` last.
//!
//! Invariants:
//! - each replica that votes in `global` is a voter of the other groups, unless it is being removed;
//! - a new member gets a vote only after it has the data, so that it does not delay commits;
//! - a member is removed only while a majority of the others responds;
//! - a number is never used again;
//! - a member with only the role `obelisk` is in no other group, and hands `global` to one that is.
//!
//! Failure model: a member that was down while another one was added does not know its key. If the new one
//! leads the cluster meanwhile, the member requests the keys from those that it knows.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock, PoisonError, RwLock};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::{BoxFuture, join_all};
use pyralog_members::MemberServices;
use pyralog_obelisk::{Obelisk, WorkerId};
use pyralog_raft::{
    Group, GroupId, GroupStatus, Member as RaftMember, MemberId, MembershipError, Peer,
    RequestHandler, Role, TcpNetwork,
};
use tokio::sync::{Mutex, watch};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::{Instant, sleep, timeout};
use tracing::{info, warn};

use pyralog_members::{
    ClusterMember, GroupState, JoinRole, MEMBER_COUNT_MAX, MemberDir, MemberEntry, MemberStatus,
    NewMember, RESPONSE_TIMEOUT, Request, Response, check_members,
};

use crate::group_change::{GroupChange, MISSING_ENTRIES_MAX};
use crate::join::{MemberNode, now};
use crate::raft_log::check_archive;
use crate::raft_member::{CHAIN, PARTITION, SIGNING};
use crate::registry::{Registry, RegistryCommand};
use crate::small_machine::SmallMachine;

/// Interval at which the member polls the membership. Too low: CPU time. Too high: new members wait.
const INTERVAL: Duration = Duration::from_millis(200);
/// Minimum time between two requests for unknown keys. Too low: unauthenticated peers cause traffic. Too high:
/// a member that was away follows a new leader late.
const KEY_REQUEST_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which a follower checks whether it was removed. Too low: the others may not know a new member
/// yet, and more messages. Too high: a removed member runs longer.
const REMOVAL_CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Time that the request to remove a member waits for all groups. Too low: it fails during an election. Too high: the
/// client gives up first.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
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
    pub(crate) global: Group,
    /// Groups of the roles.
    pub(crate) others: Arc<RwLock<Vec<Group>>>,
    pub(crate) network: TcpNetwork,
    pub(crate) dir: Arc<MemberDir>,
    pub(crate) node: Arc<MemberNode>,
    pub(crate) p2p_address: Arc<OnceLock<String>>,
    pub(crate) services: Arc<OnceLock<MemberServices>>,
    /// Unset while the signing history of a validator may be on this member only, outside of its group.
    pub(crate) can_grow: Arc<AtomicBool>,
    /// Whether all groups run.
    pub(crate) has_started: Arc<AtomicBool>,
    pub(crate) was_removed: Arc<AtomicBool>,
    /// Whether the member is to stop.
    pub(crate) must_stop: watch::Sender<bool>,
    pub(crate) is_draining: Arc<AtomicBool>,
    /// Held while the members of `global` change.
    pub(crate) changing: Arc<Mutex<()>>,
    /// Held shared by each request of a token holder, so that none is admitted after a revocation has returned.
    pub(crate) joins: Arc<tokio::sync::RwLock<()>>,
    pub(crate) registry: SmallMachine<Registry>,
    /// Worker of the ID service; `None` if the member needs none.
    pub(crate) obelisk: Option<Arc<Obelisk>>,
    /// Other voters that have responded to the last survey; `None` before the first one.
    pub(crate) survey: watch::Sender<Option<Vec<(MemberId, MemberStatus)>>>,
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
        if !self.has_started.load(Ordering::Relaxed)
            && (request.is_change() || matches!(request, Request::Status))
        {
            return Response::NotLeader;
        }
        let Ok(number) = u16::try_from(from.get()) else {
            return self.respond_to_guest(from, request).await;
        };
        if request.is_change() && !self.global.status().members.contains_key(&from) {
            return Response::Failed(format!("member {from} was removed from the cluster"));
        }
        let changed = match request {
            Request::Status => return Response::Status(self.status().await),
            Request::Leave => {
                self.was_removed.store(true, Ordering::Relaxed);
                return Response::Done;
            }
            Request::Drain => return self.drain().await,
            Request::SetProgress(progress) => {
                let written = block_in_place(|| self.dir.set_progress(number, &progress));
                return written.map_or_else(
                    |error| Response::Failed(error.to_string()),
                    |()| Response::Done,
                );
            }
            Request::GetProgress => return Response::Progress(self.known_progress(number)),
            Request::LeadSigning => return self.hand_over_signing(from).await,
            Request::IssueIds(count) => return self.issue_ids(count).await,
            Request::CheckArchive(location) => {
                return check_archive(&location).map_or_else(Response::Failed, |()| Response::Done);
            }
            Request::Describe => return Response::Profile(self.node.profile.clone()),
            Request::Join(_) | Request::Read(..) => {
                return Response::Failed("joining requires a join token".to_owned());
            }
            _ if !self.leads_cluster().await => return Response::NotLeader,
            Request::AddToken(key, role) => {
                self.add_token(key, role).await.map(|()| Response::Done)
            }
            Request::RevokeTokens => self.revoke_tokens().await.map(|()| Response::Done),
            Request::Remove(number) => self.remove(number).await.map(|()| Response::Done),
        };
        changed.unwrap_or_else(refusal)
    }

    /// Reports whether this member may change the cluster. One without data does not know the state of the other groups.
    pub(crate) async fn leads_cluster(&self) -> bool {
        !self.others().is_empty() && self.global.confirm_leadership().await
    }

    /// Returns all groups of this member.
    pub(crate) fn groups(&self) -> Vec<Group> {
        [self.global.clone()]
            .into_iter()
            .chain(self.others())
            .collect()
    }

    pub(crate) fn others(&self) -> Vec<Group> {
        self.others
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(crate) fn group(&self, id: GroupId) -> Option<Group> {
        self.others().into_iter().find(|group| group.id() == id)
    }

    pub(crate) async fn status(&self) -> MemberStatus {
        let status = self.global.status();
        let state = async |group: Option<Group>| {
            let (group, limit) = (group?, RESPONSE_TIMEOUT / 2);
            let status = group.status();
            Some(GroupState {
                is_leader: status.role == Role::Leader
                    && timeout(limit, group.confirm_leadership()).await == Ok(true),
                applied: status.applied.map_or(0, |applied| applied.index),
            })
        };
        let (global, signing, chain, database) = tokio::join!(
            state(Some(self.global.clone())),
            state(self.group(SIGNING)),
            state(self.group(CHAIN)),
            state(self.group(PARTITION))
        );
        let obelisks = self.registry().obelisks;
        let members = members_of(&status).map(|member| MemberEntry {
            role: if obelisks.contains(&member.key) {
                JoinRole::Obelisk
            } else {
                JoinRole::Replica
            },
            is_voter: status.voters.contains(&member_id(member.number)),
            member,
        });
        MemberStatus {
            global: global.unwrap_or_default(),
            signing,
            chain,
            database,
            reached: self
                .survey
                .borrow()
                .iter()
                .flatten()
                .map(|(id, _)| id.get())
                .collect(),
            p2p_address: self.p2p_address.get().cloned(),
            services: self.services.get().copied().unwrap_or(MemberServices {
                can_sign: self.node.can_sign,
                ..MemberServices::default()
            }),
            is_draining: self.is_draining.load(Ordering::SeqCst) || *self.must_stop.borrow(),
            members: members.collect(),
            issues_ids: self.node.profile.has_obelisk,
        }
    }

    /// Returns the other voters of a group that respond, with their status.
    pub(crate) async fn request_voters(
        &self,
        status: &GroupStatus,
    ) -> Vec<(MemberId, MemberStatus)> {
        let mut requests = Vec::new();
        for (&id, member) in &status.members {
            if id != member_id(self.dir.number) && status.voters.contains(&id) {
                let peer = Peer {
                    id,
                    member: member.clone(),
                };
                requests.push(async move { (id, self.request(peer, &Request::Status).await) });
            }
        }
        let responses = join_all(requests).await.into_iter();
        responses
            .filter_map(|(id, response)| match response? {
                Response::Status(status) => Some((id, status)),
                _ => None,
            })
            .collect()
    }

    /// Adds a member without a vote.
    pub(crate) async fn add(&self, new: NewMember) -> Result<(), MembershipError> {
        let _changing = self.changing.lock().await;
        let rejected = |cause: String| Err(MembershipError::Rejected(cause));
        let status = self.global.status();
        if !self.can_grow.load(Ordering::Relaxed) {
            return rejected("the first member has not moved its signing history into the cluster yet; try again".to_owned());
        }
        if let Some(old) = members_of(&status).find(|old| old.peer_address == new.peer_address) {
            if old.key == new.key && old.client_address == new.client_address {
                // An earlier attempt of the same member has held the lock.
                return Ok(());
            }
            return rejected(format!(
                "member {0} has the address {1}; if this machine replaces it, first run: pyralog cluster remove {0}",
                old.number, old.peer_address
            ));
        }
        if status.members.len() >= MEMBER_COUNT_MAX {
            return rejected(format!(
                "a cluster has at most {MEMBER_COUNT_MAX} members; remove one first"
            ));
        }
        let number = self.global.unused_member_id();
        let number = number.map_err(|error| MembershipError::Rejected(error.to_string()))?;
        let number = u16::try_from(number.get()).ok();
        let Some(number) = number.filter(|number| WorkerId::new(*number).is_some()) else {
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
        self.global.add_learner(to_peer(&member)?).await?;
        // The status follows asynchronously, and the next change depends on it.
        let is_listed = async {
            while !self
                .global
                .status()
                .members
                .contains_key(&member_id(number))
            {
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
        Ok(())
    }

    /// Marks a member for removal, and waits until it has left all groups. [`Self::maintain`] removes it.
    async fn remove(&self, number: u16) -> Result<(), MembershipError> {
        let changing = self.changing.lock().await;
        let (id, status) = (member_id(number), self.global.status());
        if !status.members.contains_key(&id) {
            return Err(MembershipError::Rejected(format!(
                "there is no member {number}"
            )));
        }
        let mut removed = self.registry().removed;
        removed.insert(number);
        let mut statuses: Vec<_> = self
            .others()
            .iter()
            .map(Group::status)
            .chain([status])
            .collect();
        statuses.retain(|status| status.voters.contains(&id));
        for status in &mut statuses {
            status
                .voters
                .retain(|voter| !removed.iter().any(|number| member_id(*number) == *voter));
        }
        join_all(statuses.iter().map(|status| self.check_majority(status)))
            .await
            .into_iter()
            .collect::<Result<(), _>>()?;
        if number == self.dir.number {
            self.transfer_leadership(&self.global).await;
            return Err(MembershipError::NotLeader { leader: None });
        }
        self.change_registry(RegistryCommand::RemoveMember { number })
            .await?;
        drop(changing);
        let has_left = async {
            while self.global.status().members.contains_key(&id) {
                sleep(INTERVAL / 10).await;
            }
        };
        timeout(REMOVAL_TIMEOUT, has_left).await.map_err(|_| MembershipError::Rejected(format!("member {number} has not left all groups yet; its removal continues, see pyralog cluster status")))
    }

    /// Stops this member, if a quorum of healthy voters is left.
    async fn drain(&self) -> Response {
        let refuse =
            |cause| Response::Failed(format!("cannot drain member {}: {cause}", self.dir.number));
        // Set before the check, so that two members cannot count on each other.
        if self.is_draining.swap(true, Ordering::SeqCst) {
            return refuse("it is draining already".to_owned());
        }
        let (others, own) = (
            self.request_voters(&self.global.status()).await,
            self.status().await,
        );
        for status in self.groups().iter().map(Group::status) {
            let is_healthy = |other: &MemberStatus| {
                !other.is_draining
                    && other
                        .lag_behind(&own)
                        .is_some_and(|lag| lag <= MISSING_ENTRIES_MAX)
            };
            let healthy = others
                .iter()
                .filter(|(id, other)| status.voters.contains(id) && is_healthy(other))
                .count();
            let quorum = status.voters.len() / 2 + 1;
            if healthy < quorum {
                self.is_draining.store(false, Ordering::SeqCst);
                return refuse(format!(
                    "the cluster would lose its quorum ({quorum} healthy voters required, {healthy} would remain); \
    first start or add a member"
                ));
            }
        }
        self.must_stop.send_replace(true);
        Response::Done
    }

    /// Checks that a majority of the voters responds.
    async fn check_majority(&self, status: &GroupStatus) -> Result<(), MembershipError> {
        let voters = &status.voters;
        if voters.is_empty() {
            let cause = "the last voter cannot be removed".to_owned();
            return Err(MembershipError::Rejected(cause));
        }
        let responding = self.request_voters(status).await.len()
            + usize::from(voters.contains(&member_id(self.dir.number)));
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
    pub(crate) async fn request(&self, peer: Peer, request: &Request) -> Option<Response> {
        request_from(&self.network, peer, request).await.ok()
    }

    /// Makes another member the leader of a group, if this one leads it.
    pub(crate) async fn transfer_leadership(&self, group: &Group) {
        let status = group.status();
        let own = member_id(self.dir.number);
        let others = status.replicated.iter();
        let others = others.filter(|(id, _)| **id != own && status.voters.contains(id));
        let Some((next, _)) = others.max_by_key(|(_, last)| last.map(|last| last.index)) else {
            return;
        };
        if group.transfer_leadership(*next).await.is_err() {
            // For example, because the other members stop as well.
            info!(peer = %next, "the leadership transfer has timed out");
        }
    }

    /// Maintains the members and the leaders of the groups, until this member stops.
    pub(crate) async fn maintain(self) {
        // A group without a quorum must not hold up the others.
        let mut tasks = JoinSet::new();
        for group in self.groups() {
            tasks.spawn(self.clone().follow(group.clone()));
            tasks.spawn(async move { group.run_early_elections().await });
        }
        tasks.spawn(self.clone().place_leaders());
        tasks.spawn(self.clone().avoid_broken_links());
        tasks.spawn(self.clone().survey_members());
        tasks.spawn(self.clone().announce_progress());
        while self.global.status().role != Role::Stopped {
            sleep(INTERVAL).await;
        }
    }

    /// Keeps the settings and the allowed keys up to date, until this member stops. A new member needs them to get its data.
    pub(crate) async fn refresh_members(self) {
        let mut settings = self.dir.settings.clone();
        let mut last_request = Instant::now();
        // The others learn of a new member shortly after it was added.
        let mut next_check = Instant::now() + REMOVAL_CHECK_INTERVAL;
        let mut introduced = Vec::new();

        loop {
            let status = self.global.status();
            if status.role == Role::Stopped {
                return;
            }
            // A new member first applies memberships from before it was added.
            if status.members.contains_key(&member_id(self.dir.number)) {
                let members = members_of(&status);
                let members: Vec<_> = members.collect();
                if members != settings.members {
                    settings.members = members;
                    introduced.clear();
                    if let Err(error) = settings.replace(&self.dir.path) {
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
            if status.role != Role::Leader && next_check <= Instant::now() {
                self.check_removal(&settings.members).await;
                next_check = Instant::now() + REMOVAL_CHECK_INTERVAL;
            }

            sleep(INTERVAL).await;
        }
    }

    /// Notes that this member was removed while it was down, if a majority of the others does not know it.
    async fn check_removal(&self, known: &[ClusterMember]) {
        let others = known
            .iter()
            .filter(|member| member.number != self.dir.number);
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
        let others = known
            .iter()
            .filter(|member| member.number != self.dir.number);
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

    /// Changes the members of a group whenever this member leads it.
    async fn follow(self, group: Group) {
        loop {
            sleep(INTERVAL).await;
            let is_global = group.id() == self.global.id();
            let _changing = if is_global {
                Some(self.changing.lock().await)
            } else {
                None
            };
            // The change must still be due after this member has caught up with `global`.
            if let Some(change) = self.next_change(&group)
                && matches!(
                    timeout(RESPONSE_TIMEOUT, self.global.wait_for_read()).await,
                    Ok(Ok(()))
                )
                && self.next_change(&group) == Some(change)
                && let Err(error) = self.change_group(&group, change).await
            {
                info!(group = %group.id(), ?change, %error, "cannot change the members yet");
            }
        }
    }

    fn next_change(&self, group: &Group) -> Option<GroupChange> {
        let status = group.status();
        if status.role != Role::Leader || self.others().is_empty() {
            return None;
        }
        let (registry, mut global) = (self.registry(), self.global.status());
        let obelisks: BTreeSet<_> = global
            .members
            .iter()
            .filter(|(_, member)| registry.obelisks.contains(&member.key()))
            .map(|(id, _)| *id)
            .collect();
        let mut earlier = Vec::new();
        if group.id() == self.global.id() {
            earlier.extend(self.others().iter().map(Group::status));
            // They wait for no vote in these groups.
            for status in &mut earlier {
                status.voters.extend(&obelisks);
            }
        } else {
            global.members.retain(|id, _| !obelisks.contains(id));
        }
        GroupChange::next(
            member_id(self.dir.number),
            &status,
            &global,
            &earlier,
            &registry.removed.into_iter().map(member_id).collect(),
        )
    }

    async fn change_group(
        &self,
        group: &Group,
        change: GroupChange,
    ) -> Result<(), MembershipError> {
        let (mut voters, is_global) = (group.status().voters, group.id() == self.global.id());
        let peer = |id| {
            self.global
                .status()
                .members
                .remove(&id)
                .map(|member| Peer { id, member })
        };
        match change {
            GroupChange::HandOver => self.transfer_leadership(group).await,
            GroupChange::AddLearner(id) => {
                // The data of a node that was alone are older than its log, so others must start from a snapshot.
                let needs_snapshot = [PARTITION, CHAIN].contains(&group.id())
                    && voters.len() == 1
                    && group.status().purged.is_none();
                if needs_snapshot {
                    group.erase_applied_commands().await;
                    return Ok(());
                }
                group
                    .add_learner(peer(id).ok_or(MembershipError::Unknown)?)
                    .await?;
            }
            GroupChange::Promote(id) => {
                voters.insert(id);
                group.set_voters(voters).await?;
                if is_global {
                    info!(member = %id, "promoted a learner to voter");
                }
            }
            GroupChange::Remove(id) => {
                let peer = peer(id).filter(|_| is_global);
                if voters.remove(&id) {
                    group.set_voters(voters).await?;
                } else {
                    group.remove_learner(id).await?;
                }
                if let Some(peer) = peer {
                    info!(member = %id, "removed a member");
                    // It may be down. Otherwise, it stops.
                    let _ = self.request(peer, &Request::Leave).await;
                }
            }
        }
        Ok(())
    }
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
