//! Commit index and applied index of a group, readable without a message to its Raft task.
//!
//! Invariant: no member applies an entry of the current term before the commit index of the leader includes
//! it. So a read that waits for this index also sees everything that an earlier read on a faster member saw.

use std::sync::atomic::{AtomicU64, Ordering};

use tokio::sync::watch;

/// Progress of a group on this member.
#[derive(Debug, Default)]
pub(crate) struct Progress {
    committed: AtomicU64,
    /// Highest commit index that was sent to another member.
    sent_commit: AtomicU64,
    applied: watch::Sender<u64>,
}

impl Progress {
    /// Raises the commit index. Call it before the entry is applied.
    pub(crate) fn on_committed(&self, index: u64) {
        self.committed.fetch_max(index, Ordering::SeqCst);
    }

    /// Records a commit index before the leader sends it to a follower.
    pub(crate) fn on_commit_sent(&self, index: u64) {
        self.on_committed(index);
        self.sent_commit.fetch_max(index, Ordering::SeqCst);
    }

    pub(crate) fn sent_commit_index(&self) -> u64 {
        self.sent_commit.load(Ordering::SeqCst)
    }

    pub(crate) fn applied_index(&self) -> u64 {
        *self.applied.borrow()
    }

    pub(crate) fn on_applied(&self, index: u64) {
        self.applied.send_replace(index);
    }

    pub(crate) fn commit_index(&self) -> u64 {
        self.committed.load(Ordering::SeqCst)
    }

    pub(crate) async fn wait_until_applied(&self, index: u64) {
        let mut applied = self.applied.subscribe();
        // Cannot fail: `self` has the sender.
        let _ = applied.wait_for(|applied| *applied >= index).await;
    }
}
