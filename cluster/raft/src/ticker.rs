//! Common timer of the groups with [`ElectionTiming::Normal`].
//!
//! By itself, openraft wakes each group five times per heartbeat interval, each at a phase of its own. Here,
//! one timer fires once per interval. It triggers the heartbeats of all leaders together, so that they share
//! [messages](crate::heartbeat). The ticks of a group run only while it needs its election timeout: when this
//! member does not lead it, and has accepted no heartbeat since the last interval.
//!
//! Invariant: ticks resume at most two intervals after the last heartbeat, before the lease of the leader can
//! expire. Safety does not depend on ticks.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use futures::future::{join, join_all};
use openraft::async_runtime::WatchReceiver as _;
use openraft::{AsyncRuntime, Raft, ServerState};

use crate::applier::Applier;
use crate::group::ElectionTiming;
use crate::message::AppendOutcome;
use crate::types::{GroupId, Types};

/// Heartbeat interval.
const INTERVAL: Duration = Duration::from_millis(ElectionTiming::Normal.milliseconds().0);

/// Common timer of the groups of a member.
pub(crate) struct Ticker<Rt: AsyncRuntime>(Mutex<BTreeMap<GroupId, TickedGroup<Rt>>>);

struct TickedGroup<Rt: AsyncRuntime> {
    raft: Raft<Types<Rt>, Applier>,
    /// Set if the group has accepted a heartbeat in this interval.
    has_heartbeat: bool,
    needs_ticks: bool,
}

impl<Rt: AsyncRuntime> Ticker<Rt> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    fn groups(&self) -> MutexGuard<'_, BTreeMap<GroupId, TickedGroup<Rt>>> {
        // No code panics while it holds this lock.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn add(&self, id: GroupId, raft: Raft<Types<Rt>, Applier>) {
        let group = TickedGroup {
            raft,
            has_heartbeat: false,
            needs_ticks: true,
        };
        self.groups().insert(id, group);
    }

    pub(crate) fn remove(&self, id: GroupId) {
        self.groups().remove(&id);
    }

    /// Records the outcome of a heartbeat that a group has received.
    pub(crate) fn on_heartbeat(&self, id: GroupId, outcome: AppendOutcome) {
        // The heartbeats of a deposed leader must not prevent an election.
        if !matches!(outcome, AppendOutcome::HigherVote(_))
            && let Some(group) = self.groups().get_mut(&id)
        {
            group.has_heartbeat = true;
        }
    }

    /// Suspends or resumes the ticks of each group. Returns the groups that this member leads.
    fn start_interval(&self) -> Vec<Raft<Types<Rt>, Applier>> {
        let mut leaders = Vec::new();
        for group in self.groups().values_mut() {
            let is_leader = group.raft.metrics().borrow_watched().state == ServerState::Leader;
            let has_heartbeat = std::mem::take(&mut group.has_heartbeat);
            group.needs_ticks = !is_leader && !has_heartbeat;
            group.raft.runtime_config().tick(group.needs_ticks);
            if is_leader {
                leaders.push(group.raft.clone());
            }
        }
        leaders
    }

    /// Reports whether the ticks of all groups are suspended.
    #[cfg(test)]
    pub(crate) fn is_idle(&self) -> bool {
        self.groups().values().all(|group| !group.needs_ticks)
    }

    /// Runs the timer until it is dropped.
    pub(crate) async fn run(ticker: Weak<Self>) {
        while let Some(leaders) = ticker.upgrade().map(|ticker| ticker.start_interval()) {
            let heartbeats = leaders.into_iter().map(|raft| async move {
                // Fails only if the group has stopped.
                let _ = raft.trigger().heartbeat().await;
            });
            // A group with a full queue misses its heartbeat, and does not delay the others.
            let heartbeats = Rt::timeout(INTERVAL, join_all(heartbeats));
            let _ = join(heartbeats, Rt::sleep(INTERVAL)).await;
        }
    }
}
