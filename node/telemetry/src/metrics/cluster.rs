//! Metrics of the Raft groups of a member.

use prometheus_client::metrics::family::Family;
use prometheus_client::registry::Registry;

use super::labels::GroupLabel;
use super::{IntGauge, register_metric};

/// Metrics of the Raft groups of a member. A single node has no groups.
#[derive(Debug)]
pub struct ClusterMetrics {
    leader: Family<GroupLabel, IntGauge>,
    applied: Family<GroupLabel, IntGauge>,
    voters: Family<GroupLabel, IntGauge>,
    reachable: Family<GroupLabel, IntGauge>,
    recovering: IntGauge,
}

impl ClusterMetrics {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let recovering = register_metric(
            registry,
            "pyralog_cluster_recovering",
            "1 while a node that was recovered from its cluster may not sign",
            IntGauge::default(),
        );
        let mut register = |name, help| register_metric(registry, name, help, Family::default());
        Self {
            recovering,
            leader: register(
                "pyralog_cluster_leader",
                "1 if this member leads the Raft group, else 0",
            ),
            applied: register(
                "pyralog_cluster_applied_index",
                "Index of the last log entry that this member has applied",
            ),
            voters: register(
                "pyralog_cluster_voters",
                "Number of voters of the Raft group",
            ),
            reachable: register(
                "pyralog_cluster_reachable_voters",
                "Number of voters that this member reaches, with itself",
            ),
        }
    }

    /// Records whether the node waits for the end of a recovery.
    pub fn set_recovering(&self, is_recovering: bool) {
        self.recovering.set(is_recovering.into());
    }

    /// Sets the role of this member in a group, and its last applied index.
    pub fn set_progress(&self, group: &'static str, is_leader: bool, applied: u64) {
        self.leader
            .get_or_create(&GroupLabel { group })
            .set(is_leader.into());
        self.applied
            .get_or_create(&GroupLabel { group })
            .set(applied);
    }

    /// Sets the number of voters of a group, and of those that this member reaches.
    pub fn set_voters(&self, group: &'static str, count: usize, reachable_count: usize) {
        for (family, count) in [(&self.voters, count), (&self.reachable, reachable_count)] {
            family
                .get_or_create(&GroupLabel { group })
                .set(count as u64);
        }
    }
}
