//! Placement of the leaders of the groups.
//!
//! The leader of `chain` has all blocks, so `signing` follows it. It should have the key of the validator. The leader of
//! `global` should be in the other groups.
//!
//! Failure model: a transfer stops a group until its target leads, so each target has just responded. If the link
//! between the leaders of `chain` and `signing` is cut, both keep their quorum. Then `chain` moves to another member. Likewise, all groups leave a
//! member that has fewer working links than another one.

use std::time::Duration;

use pyralog_members::{MemberStatus, Request, Response};
use pyralog_raft::{Group, MemberId, Peer, Role};
use tokio::time::{Instant, sleep, timeout};

use crate::membership::{Membership, member_id};
use crate::raft_member::{CHAIN, SIGNING};

/// Interval at which a member compares the leaders. Too low: CPU time. Too high: the validator signs later.
const INTERVAL: Duration = Duration::from_millis(50);

/// Time for the leader of `signing` to hand over. Too low: more requests. Too high: the next leader is asked late.
const HAND_OVER_TIMEOUT: Duration = Duration::from_millis(300);

/// Interval at which a leader looks for a better one. Too low: more messages. Too high: the validator signs later.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// Time after which the leader of `chain` stops waiting for `signing`. Too low: it gives up during an election. Too high:
/// one cut link stops the validator for long.
const CLAIM_TIMEOUT: Duration = Duration::from_millis(1_500);

/// Number of consecutive surveys in which another member must have more working links. Too low: leaders move whenever a
/// member stops or starts. Too high: members that cannot reach the leader serve no clients for longer.
const SURVEY_COUNT_MIN: u32 = 4;

/// Number of log entries that a better leader may lack. Too low: none is found under load. Too high: the group waits for it.
const MISSING_ENTRIES_MAX: u64 = 16;

impl Membership {
    /// Moves the leaders of the groups, until the future is dropped.
    pub(crate) async fn place_leaders(self) {
        let (mut next_search, mut claiming_since) = (Instant::now(), None);
        loop {
            sleep(INTERVAL).await;
            let is_stopping = *self.must_stop.borrow();
            let chain = self
                .group(CHAIN)
                .filter(|chain| chain.status().role == Role::Leader);
            if let Some(chain) = chain.as_ref().filter(|_| !is_stopping) {
                self.claim_signing(chain).await;
            }
            let lacks_signing = chain.is_some()
                && self
                    .group(SIGNING)
                    .is_some_and(|signing| signing.status().role != Role::Leader);
            claiming_since = lacks_signing.then(|| claiming_since.unwrap_or_else(Instant::now));
            let must_leave =
                is_stopping || claiming_since.is_some_and(|since| since.elapsed() > CLAIM_TIMEOUT);
            if Instant::now() < next_search {
                continue;
            }
            if let Some(chain) = chain.filter(|_| must_leave || !self.node.can_sign) {
                self.hand_over(&chain, |other| {
                    other.services.can_sign || must_leave && !self.node.can_sign
                })
                .await;
            } else if self.others().is_empty() && self.global.status().role == Role::Leader {
                self.hand_over(&self.global, |other| !other.is_obelisk_only())
                    .await;
            } else {
                continue;
            }
            next_search = Instant::now() + SEARCH_INTERVAL;
        }
    }

    /// Hands all groups to a member with more working links, until the future is dropped.
    pub(crate) async fn avoid_broken_links(self) {
        let (mut surveys, mut count) = (self.survey.subscribe(), 0);
        while surveys.changed().await.is_ok() {
            let others = surveys.borrow_and_update().clone().unwrap_or_default();
            let best = best_connected(member_id(self.dir.number), &others)
                .filter(|(_, other)| other.services.can_sign || !self.node.can_sign);
            count = best.map_or(0, |_| count + 1);
            let Some((next, _)) = best.filter(|_| count >= SURVEY_COUNT_MIN) else {
                continue;
            };
            for group in self
                .groups()
                .iter()
                .filter(|group| is_successor(group, *next))
            {
                // Repeated if it fails.
                let _ = group.transfer_leadership(*next).await;
            }
        }
    }

    /// Asks for the leadership of `signing`, if another member has it.
    async fn claim_signing(&self, chain: &Group) {
        let Some(mut status) = self.group(SIGNING).map(|signing| signing.status()) else {
            return;
        };
        let leader = status.leader.filter(|id| *id != member_id(self.dir.number));
        if let Some(peer) = leader.and_then(|id| {
            Some(Peer {
                id,
                member: status.members.remove(&id)?,
            })
        }) {
            let claim = async {
                if chain.confirm_leadership().await {
                    self.request(peer, &Request::LeadSigning).await;
                }
            };
            // Repeated if it fails.
            let _ = timeout(HAND_OVER_TIMEOUT, claim).await;
        }
    }

    /// Hands the group `signing` to the leader of `chain`.
    pub(crate) async fn hand_over_signing(&self, to: MemberId) -> Response {
        match self.group(SIGNING) {
            Some(signing)
                if is_successor(&signing, to) && signing.transfer_leadership(to).await.is_ok() =>
            {
                Response::Done
            }
            _ => Response::NotLeader,
        }
    }

    /// Hands a group to a suitable member, if there is one.
    async fn hand_over(&self, group: &Group, is_suitable: impl Fn(&MemberStatus) -> bool) {
        let mut others = self.request_voters(&group.status()).await.into_iter();
        if let Some((next, _)) = others.find(|(id, other)| {
            is_suitable(other) && !other.is_draining && is_successor(group, *id)
        }) {
            // Repeated if it fails.
            let _ = group.transfer_leadership(next).await;
        }
    }
}

/// Reports whether this member leads a group, and another voter has almost all of its log.
fn is_successor(group: &Group, id: MemberId) -> bool {
    let status = group.status();
    let has = status.replicated.get(&id).copied().flatten();
    status.voters.contains(&id)
        && has.is_some_and(|has| Some(has.index + MISSING_ENTRIES_MAX) >= status.last_index)
}

/// Returns a responding member that has more links than this one. A link counts if neither end has seen it fail.
fn best_connected(
    own: MemberId,
    others: &[(MemberId, MemberStatus)],
) -> Option<&(MemberId, MemberStatus)> {
    let reaches = |from: u64, to: u64| {
        others
            .iter()
            .find(|(id, _)| id.get() == from)
            .is_none_or(|(_, status)| status.reached.contains(&to))
    };
    let own_count = others
        .iter()
        .filter(|(id, _)| reaches(id.get(), own.get()))
        .count();
    let link_count = |(id, status): &(MemberId, MemberStatus)| {
        status
            .reached
            .iter()
            .filter(|other| reaches(**other, id.get()))
            .count()
    };
    others
        .iter()
        .filter(|other| {
            !other.1.is_obelisk_only() && !other.1.is_draining && link_count(other) > own_count
        })
        .max_by_key(|other| link_count(other))
}

#[cfg(test)]
mod tests {
    use pyralog_members::GroupState;

    use super::*;

    /// Returns the successor of member 1, given the members that respond to it, each with those that it reaches.
    fn successor(others: &[(u64, &[u64])]) -> Option<u64> {
        let status = |reached: &[u64]| MemberStatus {
            reached: reached.to_vec(),
            database: Some(GroupState::default()),
            ..MemberStatus::default()
        };
        let others: Vec<_> = others
            .iter()
            .map(|(id, reached)| (MemberId::new(*id), status(reached)))
            .collect();
        best_connected(MemberId::new(1), &others).map(|(id, _)| id.get())
    }

    #[test]
    fn leader_yields_only_to_a_member_with_more_links() {
        assert_eq!(
            successor(&[(2, &[1, 3]), (3, &[1, 2])]),
            None,
            "all links work"
        );
        assert_eq!(successor(&[(2, &[1])]), None, "member 3 is down");
        assert_eq!(
            successor(&[(2, &[1, 3]), (3, &[])]),
            None,
            "member 3 starts"
        );
        assert_eq!(
            successor(&[(2, &[1, 3])]),
            Some(2),
            "the link to member 3 is cut"
        );
        assert!(
            successor(&[(2, &[3]), (3, &[2])]).is_some(),
            "the port of the leader is blocked"
        );
    }
}
