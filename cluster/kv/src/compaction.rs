//! Reclaiming of the disk space of deleted rows, and purging of erased ones.
//!
//! Deleted rows take space until their files are compacted. That happens when about half
//! of the rows are deleted. Deleting whole files would be cheaper, but ignores open views.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use rocksdb::{BottommostLevelCompaction, CompactOptions};

use crate::database::{DatabaseMetadata, KvDatabase, Writer};
use crate::engine::Durability;
use crate::error::{ReadError, StoreStopped};
use crate::family::Family;

/// Minimum number of deleted rows for a compaction.
const COMPACTION_ROWS_MIN: usize = 500;

/// Name of the engine's property with the sequence number of the oldest snapshot.
const OLDEST_SNAPSHOT: &str = "rocksdb.oldest-snapshot-sequence";
/// Pause before it is read again.
const SNAPSHOT_PAUSE: Duration = Duration::from_millis(20);

impl Writer {
    /// Counts rows that pruning has deleted.
    pub fn count_removed_rows(&mut self, count: usize) {
        self.removed_rows += count;
    }
}

impl<M: DatabaseMetadata> KvDatabase<M> {
    /// Reclaims the disk space of deleted rows in these families, if there are many: about half
    /// of all.
    pub fn reclaim_space<E>(&self, families: &[Family]) -> Result<(), E>
    where
        E: From<StoreStopped> + From<ReadError>,
    {
        if !self.has_many_removed_rows::<E>(families)? {
            return Ok(());
        }
        for family in families {
            let all: Option<&[u8]> = None;
            let family = self.engine.family(*family);
            self.engine.db().compact_range_cf(family, all, all);
        }
        self.writer()?.removed_rows = 0;
        Ok(())
    }

    /// Rewrites all files with rows in these ranges, each from its first to its last key, so that no
    /// file contains rows that were deleted before. Waits up to `patience` for snapshots that keep them:
    /// those from before the [sequence number](Self::latest_sequence) `deleted_at`. Returns `false` if some
    /// rows may be left; then call this again.
    pub fn purge(
        &self,
        ranges: &[(Family, Vec<u8>, Vec<u8>)],
        deleted_at: u64,
        patience: Duration,
    ) -> Result<bool, StoreStopped> {
        let stop = |error: rocksdb::Error| self.stop("purging erased rows".to_owned(), &error);
        let db = self.engine.db();
        let start = Instant::now();
        loop {
            // 0 if there is no snapshot.
            let oldest = db.property_int_value(OLDEST_SNAPSHOT).map_err(stop)?;
            if !(1..deleted_at).contains(&oldest.unwrap_or(0)) {
                break;
            }
            if start.elapsed() >= patience {
                return Ok(false);
            }
            std::thread::sleep(SNAPSHOT_PAUSE);
        }
        let count_errors = || db.property_int_value(rocksdb::properties::BACKGROUND_ERRORS);
        let error_count = count_errors().map_err(stop)?;
        // The write-ahead log has the rows, too. After a flush, the engine deletes it.
        self.engine.flush().map_err(stop)?;
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        for (family, first, last) in ranges {
            let family = self.engine.family(*family);
            db.compact_range_cf_opt(family, Some(first), Some(last), &options);
            if self.is_purge_canceled.load(Ordering::Relaxed) {
                return Ok(false);
            }
        }
        // The next change of the files replaces the manifest, which contains first and last keys.
        let mut writer = self.writer()?;
        let (batch, metadata) = (self.batch(), self.metadata());
        let doing = || "purging erased rows".to_owned();
        self.write(&mut writer, batch, metadata, Durability::Synced, doing)?;
        self.engine.flush().map_err(stop)?;
        // A compaction does not return its error, for example that the disk is full.
        let has_failed = count_errors().map_err(stop)? != error_count;
        Ok(!has_failed)
    }

    /// Returns the number of the last write, as the engine counts them.
    pub fn latest_sequence(&self) -> u64 {
        self.engine.db().latest_sequence_number()
    }

    /// Interrupts a purge. Nothing can be written afterwards: close the database.
    pub fn cancel_purge(&self) {
        self.is_purge_canceled.store(true, Ordering::Relaxed);
        self.engine.db().cancel_all_background_work(false);
    }

    fn has_many_removed_rows<E>(&self, families: &[Family]) -> Result<bool, E>
    where
        E: From<StoreStopped> + From<ReadError>,
    {
        let removed = self.writer()?.removed_rows;
        let all = self.estimated_row_count(families)?;
        Ok(removed >= COMPACTION_ROWS_MIN.max(all / 2))
    }

    /// Returns the approximate number of rows in these families.
    fn estimated_row_count(&self, families: &[Family]) -> Result<usize, ReadError> {
        let mut rows = 0;
        for family in families {
            let estimated = self.engine.db().property_int_value_cf(
                self.engine.family(*family),
                rocksdb::properties::ESTIMATE_NUM_KEYS,
            );
            let count = estimated.map_err(|error| crate::engine::unreadable(*family, &error))?;
            rows += usize::try_from(count.unwrap_or(0)).unwrap_or(usize::MAX);
        }
        Ok(rows)
    }
}
