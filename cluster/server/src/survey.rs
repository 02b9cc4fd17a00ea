//! State of the other members, for health checks and metrics.

use std::net::SocketAddr;
use std::time::Duration;

use pyralog_members::MemberServices;
use pyralog_raft::Role;
use tokio::time::sleep;

use crate::membership::{Membership, member_id};
use crate::raft_member::{CHAIN, GLOBAL, RaftMember, SIGNING};

/// Interval at which a member asks the others for their status. Too low: more messages. Too high: it reports a failure late.
const INTERVAL: Duration = Duration::from_secs(1);

/// Raft group as a member has seen it a moment ago.
#[derive(Clone, Copy, Debug)]
pub struct GroupHealth {
    /// Name of the group.
    pub name: &'static str,
    /// Whether this member leads it.
    pub is_leader: bool,
    /// Index of the last log entry that this member has applied.
    pub applied: u64,
    /// Number of voters.
    pub voter_count: usize,
    /// Number of voters that this member reaches, with itself.
    pub reachable_count: usize,
}

impl Membership {
    /// Asks the other voters for their status, until the future is dropped.
    pub(crate) async fn survey_members(self) {
        loop {
            self.survey
                .send_replace(Some(self.request_voters(&self.global.status()).await));
            sleep(INTERVAL).await;
        }
    }
}

impl RaftMember {
    /// Returns the state of each group.
    pub fn health(&self) -> Vec<GroupHealth> {
        let (groups, own) = (self.membership.groups(), member_id(self.dir().number));
        let others = self.membership.survey.borrow().clone().unwrap_or_default();
        let health = groups.iter().map(|group| {
            let status = group.status();
            GroupHealth {
                name: match group.id() {
                    GLOBAL => "global",
                    SIGNING => "signing",
                    CHAIN => "chain",
                    _ => "database",
                },
                is_leader: status.role == Role::Leader,
                applied: group.applied_index(),
                voter_count: status.voters.len(),
                reachable_count: others
                    .iter()
                    .map(|(id, _)| id)
                    .chain([&own])
                    .filter(|id| status.voters.contains(id))
                    .count(),
            }
        });
        health.collect()
    }

    /// Announces the addresses at which this member serves clients.
    pub fn set_addresses(&self, database: Option<SocketAddr>, rpc: Option<SocketAddr>) {
        self.membership.services.get_or_init(|| MemberServices {
            database,
            rpc,
            can_sign: self.membership.node.can_sign,
        });
    }

    /// Returns a warning if this member cannot replace another one.
    pub fn check_failover(&self) -> Option<String> {
        let survey = self.membership.survey.borrow();
        let others = survey.iter().flatten().map(|(_, status)| &status.services);
        self.membership
            .services
            .get()?
            .check_failover(self.dir().number, others)
    }

    /// Announces the address of this node for the peers of its network, and returns those of the other voters.
    pub fn exchange_p2p_addresses(&self, own: String) -> Vec<String> {
        self.membership.p2p_address.get_or_init(|| own);
        self.membership
            .survey
            .borrow()
            .iter()
            .flatten()
            .filter_map(|(_, status)| status.p2p_address.clone())
            .collect()
    }
}
