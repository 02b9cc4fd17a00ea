//! Writes snapshots for state sync, on a thread of their own.
//!
//! Failure model: a snapshot that cannot be written is logged and skipped; the chain does not depend on it.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use pyralog_kv::DiskSpace;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_primitives::{BlockCount, ByteCount};
use pyralog_store::Store;
use pyralog_store::replica::snapshot::{CHUNK_BYTES, SnapshotDir};

use super::halt::Halt;

/// Least time between two snapshots that peers cause. Too low: they keep the disk busy. Too high: a new node waits.
const PAUSE_MIN: Duration = Duration::from_mins(1);
/// The pause as a multiple of the time that the last snapshot took.
const PAUSE_FACTOR: u32 = 20;
/// The pause for each chunk of a snapshot that a peer downloads. Too low: other peers replace it. Too high: a slow peer delays
/// all others.
const PAUSE_PER_CHUNK: Duration = Duration::from_secs(10);
/// Maximum of that pause.
const PAUSE_WHILE_SERVING_MAX: Duration = Duration::from_mins(30);
/// Time after a chunk for which its download counts as running.
const SERVING_TIMEOUT: Duration = Duration::from_mins(1);

/// Demand of peers for a new snapshot.
#[derive(Debug, Default)]
pub struct SnapshotDemand(Mutex<Demand>);

#[derive(Debug, Default)]
struct Demand {
    is_requested: bool,
    chunk_served_at: Option<Instant>,
    /// End and duration of the last write.
    last_write: Option<(Instant, Duration)>,
}

impl SnapshotDemand {
    /// Requests a snapshot of the next block, unless the last one, of this size, is too recent.
    pub fn request(&self, last_size: ByteCount, now: Instant) {
        let mut demand = self.lock();
        let is_serving = demand
            .chunk_served_at
            .is_some_and(|last| now - last < SERVING_TIMEOUT);
        let chunk_count = u32::try_from(last_size.get() / CHUNK_BYTES as u64).unwrap_or(u32::MAX);
        let download_time = if is_serving {
            PAUSE_PER_CHUNK * chunk_count
        } else {
            Duration::ZERO
        };
        let pause_min = download_time.clamp(PAUSE_MIN, PAUSE_WHILE_SERVING_MAX);
        demand.is_requested = demand
            .last_write
            .is_none_or(|(end, took)| now - end >= pause_min.max(took * PAUSE_FACTOR));
    }

    /// Records that a peer downloads a snapshot.
    pub fn on_chunk_served(&self, now: Instant) {
        self.lock().chunk_served_at = Some(now);
    }

    fn on_written(&self, start: Instant, end: Instant) {
        let mut demand = self.lock();
        (demand.is_requested, demand.last_write) = (false, Some((end, end - start)));
    }

    fn lock(&self) -> MutexGuard<'_, Demand> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writer of snapshots. Dropping it cancels the current one.
pub struct SnapshotWriter {
    dir: SnapshotDir,
    interval: BlockCount,
    demand: Arc<SnapshotDemand>,
    thread: Option<JoinHandle<()>>,
    is_canceled: Arc<AtomicBool>,
}

impl SnapshotWriter {
    /// Creates a writer that follows the demand, and writes every height that is a multiple of the interval unless that is 0.
    pub fn new(dir: SnapshotDir, interval: BlockCount, demand: Arc<SnapshotDemand>) -> Self {
        Self {
            dir,
            interval,
            demand,
            thread: None,
            is_canceled: Arc::default(),
        }
    }

    /// Starts a snapshot if one is due, unless the last one is still being written. The batch must not be committed yet.
    pub(super) fn start_if_due(&mut self, store: &Store, batch: &CommitBatch) -> Result<(), Halt> {
        let height = batch.block.header.height;
        let is_idle = self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        let is_due =
            height.get().is_multiple_of(self.interval.get()) || self.demand.lock().is_requested;
        if !is_due || !is_idle {
            return Ok(());
        }
        let (start, demand) = (Instant::now(), Arc::clone(&self.demand));
        // A commit that finds the disk full stops the node.
        let last_bytes = self.dir.list().first().map_or(0, |last| last.size.get());
        let has_space =
            |space| matches!(space, DiskSpace::Enough { free } if free.get() / 2 >= last_bytes);
        if !store.disk_space().is_ok_and(has_space) {
            tracing::warn!(%height, "snapshot skipped: the disk is nearly full");
            demand.on_written(start, start);
            return Ok(());
        }
        let view = store
            .view()
            .map_err(|error| Halt::Read(error.to_string()))?;
        let (dir, batch, is_canceled) = (
            self.dir.clone(),
            batch.clone(),
            Arc::clone(&self.is_canceled),
        );
        self.thread = Some(std::thread::spawn(move || {
            match dir.create(&view, &batch, &is_canceled) {
                Ok(()) => tracing::info!(%height, "snapshot created"),
                Err(_) if is_canceled.load(Ordering::Relaxed) => {}
                Err(error) => tracing::error!(%height, %error, "cannot create a snapshot"),
            }
            demand.on_written(start, Instant::now());
        }));
        Ok(())
    }
}

impl Drop for SnapshotWriter {
    fn drop(&mut self) {
        self.is_canceled.store(true, Ordering::Relaxed);
        // The thread reads the store, which must close before the process ends.
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn peers_cause_no_snapshot_soon_after_the_last_one_or_during_a_download() {
        let (demand, start) = (SnapshotDemand::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let is_granted = |seconds| {
            demand.request(ByteCount::new(1 << 30), at(seconds));
            demand.lock().is_requested
        };
        assert!(is_granted(0));
        demand.on_written(at(0), at(10));
        assert!(!is_granted(209) && is_granted(210));
        demand.on_chunk_served(at(1_800));
        assert!(!is_granted(1_801) && is_granted(1_810));
    }
}
