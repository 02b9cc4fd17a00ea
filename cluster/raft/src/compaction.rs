//! Purging of logs.
//!
//! The host looks at one group after the other. If the log of a group is long, its state machine is
//! synced, and then the start of the log is purged. Some entries remain, so that a follower that was
//! away for a moment needs no snapshot.

use std::time::Duration;

use openraft::AsyncRuntime;
use openraft::async_runtime::WatchReceiver as _;

use crate::group::Group;
use crate::types::LogId;

/// Time to wait for the sync of a state machine. Too low: a slow disk keeps logs long. Too high: a
/// stopped group delays the others.
const SYNC_TIMEOUT: Duration = Duration::from_mins(1);
/// Factor by which a log may exceed its limits while a follower needs it. Too low: followers that were
/// away need snapshots. Too high: the disk fills.
const LAGGING_FACTOR: u64 = 4;

/// Limits of logs.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Compaction {
    /// Time between two checks of all groups. Too low: CPU time. Too high: long logs.
    pub(crate) interval: Duration,
    /// Number of entries above which a log is purged. Too low: many syncs of state machines, and
    /// snapshots for members that were away. Too high: long logs, and a long start.
    pub(crate) count_max: u64,
    /// Length above which a log is purged. Like above.
    pub(crate) bytes_max: u64,
}

impl Default for Compaction {
    fn default() -> Self {
        Self {
            interval: Duration::from_secs(30),
            count_max: 20_000,
            bytes_max: 64 * 1024 * 1024,
        }
    }
}

/// Syncs the state machine. Returns the last entry whose effects are durable.
async fn sync_machine<Rt: AsyncRuntime>(group: &Group<Rt>) -> Option<LogId> {
    let applied = group.raft.metrics().borrow_watched().last_applied?;
    group.raft.trigger().snapshot().await.ok()?;
    let synced = group.raft.wait(Some(SYNC_TIMEOUT));
    let synced = synced.metrics(|metrics| metrics.snapshot >= Some(applied), "sync");
    synced.await.ok()?;
    Some(applied)
}

/// Deletes all applied entries from the log and from its files. Returns `false` if some may be left.
pub(crate) async fn erase_applied<Rt: AsyncRuntime>(group: &Group<Rt>) -> bool {
    let Some(applied) = sync_machine(group).await else {
        return false;
    };
    if group.raft.trigger().purge_log(applied.index).await.is_err() {
        return false;
    }
    let purged = group.raft.wait(Some(SYNC_TIMEOUT));
    let purged = purged.metrics(|metrics| metrics.purged >= Some(applied), "purge");
    purged.await.is_ok() && group.log.remove_purged().await
}

impl Compaction {
    /// Purges the log of a group if it is too long.
    pub(crate) async fn run<Rt: AsyncRuntime>(self, group: &Group<Rt>) {
        let size = group.log.size();
        if size.count <= self.count_max && size.bytes <= self.bytes_max {
            return;
        }
        let metrics = group.raft.metrics().borrow_watched().clone();
        // A group that has stopped keeps its log.
        let Some(applied) = sync_machine(group).await else {
            return;
        };
        // Half of the limits remains, so that purges are rare and large.
        let by_bytes =
            u128::from(size.count) * u128::from(self.bytes_max / 2) / u128::from(size.bytes.max(1));
        let kept = u64::try_from(by_bytes)
            .unwrap_or(u64::MAX)
            .min(self.count_max / 2);
        let mut end = (applied.index + 1).saturating_sub(kept);
        let is_too_long = size.count > LAGGING_FACTOR * self.count_max
            || size.bytes > LAGGING_FACTOR * self.bytes_max;
        if !is_too_long && let Some(followers) = metrics.replication {
            let slowest = followers
                .into_values()
                .map(|last| last.map_or(0, |id| id.index + 1));
            end = end.min(slowest.min().unwrap_or(u64::MAX));
        }
        if let Some(last) = end.checked_sub(1) {
            // Fails only if the group has stopped.
            let _ = group.raft.trigger().purge_log(last).await;
        }
    }
}
