//! Writes snapshots for state sync, on a thread of their own.
//!
//! Failure model: a snapshot that cannot be written is logged and skipped; the chain does not depend on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use pyralog_kv::DiskSpace;
use pyralog_primitives::BlockCount;
use pyralog_primitives::write_set::CommitBatch;
use pyralog_store::Store;
use pyralog_store::replica::snapshot::SnapshotDir;

use super::halt::Halt;

/// Writer of periodic snapshots. Dropping it cancels the current one.
pub struct SnapshotWriter {
    dir: SnapshotDir,
    interval: BlockCount,
    thread: Option<JoinHandle<()>>,
    is_canceled: Arc<AtomicBool>,
}

impl SnapshotWriter {
    /// Creates a writer for every height that is a multiple of the interval; `None` if that is 0.
    pub fn new(dir: SnapshotDir, interval: BlockCount) -> Option<Self> {
        (interval.get() > 0).then(|| Self {
            dir,
            interval,
            thread: None,
            is_canceled: Arc::default(),
        })
    }

    /// Starts a snapshot if one is due, unless the last one is still being written. The batch must not be committed yet.
    pub(super) fn start_if_due(&mut self, store: &Store, batch: &CommitBatch) -> Result<(), Halt> {
        let height = batch.block.header.height;
        let is_idle = self.thread.as_ref().is_none_or(JoinHandle::is_finished);
        if !height.get().is_multiple_of(self.interval.get()) || !is_idle {
            return Ok(());
        }
        // A commit that finds the disk full stops the node.
        let last_bytes = self.dir.list().first().map_or(0, |last| last.size.get());
        let has_space =
            |space| matches!(space, DiskSpace::Enough { free } if free.get() / 2 >= last_bytes);
        if !store.disk_space().is_ok_and(has_space) {
            tracing::warn!(%height, "snapshot skipped: the disk is nearly full");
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
