//! Sync status of the node, for other components.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

pub use pyralog_driver::{AwaitedStep, RoundState};
use pyralog_primitives::ByteCount;
use pyralog_primitives::Height;

/// Sync status as known to the driver, whose thread is its only writer.
#[derive(Debug)]
pub struct SyncStatus {
    is_behind: AtomicBool,
    target: AtomicU64,
    /// Current height and the time at which it was reached.
    last_progress: Mutex<(Height, Instant)>,
    round_state: Mutex<Option<RoundState>>,
    received_bytes: AtomicU64,
}

impl Default for SyncStatus {
    fn default() -> Self {
        Self {
            is_behind: AtomicBool::new(false),
            target: AtomicU64::new(0),
            round_state: Mutex::default(),
            received_bytes: AtomicU64::new(0),
            last_progress: Mutex::new((Height::default(), Instant::now())),
        }
    }
}

impl SyncStatus {
    /// Reports whether the node is, or may be, behind the network.
    pub fn is_syncing(&self) -> bool {
        self.is_behind.load(Ordering::Relaxed)
    }

    /// Returns the height of the network, as reported by credible peers.
    pub fn target(&self) -> Height {
        Height::new(self.target.load(Ordering::Relaxed))
    }

    /// Returns the time since the last block became final on this node.
    pub fn time_since_progress(&self) -> Duration {
        let moved = self
            .last_progress
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        moved.1.elapsed()
    }

    /// Returns the step that the next height waits in; `None` if only miners decide it, or another member of the cluster.
    pub fn round_state(&self) -> Option<RoundState> {
        self.round_state
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    pub(crate) fn set_round_state(&self, state: Option<RoundState>) {
        *self
            .round_state
            .lock()
            .unwrap_or_else(PoisonError::into_inner) = state;
    }

    /// Returns the number of bytes that block sync has received.
    pub fn received_bytes(&self) -> ByteCount {
        ByteCount::new(self.received_bytes.load(Ordering::Relaxed))
    }

    pub(crate) fn add_received(&self, bytes: ByteCount) {
        self.received_bytes
            .fetch_add(bytes.get(), Ordering::Relaxed);
    }

    /// Updates the status from the driver: the height that is being decided, the height
    /// of the network, and whether this node is behind. Returns whether the latter
    /// changed.
    pub(crate) fn update(&self, next: Height, target: Height, is_syncing: bool) -> bool {
        let mut moved = self
            .last_progress
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        if moved.0 != next {
            *moved = (next, Instant::now());
        }
        drop(moved);
        self.target.store(target.get(), Ordering::Relaxed);
        self.is_behind.swap(is_syncing, Ordering::Relaxed) != is_syncing
    }
}
