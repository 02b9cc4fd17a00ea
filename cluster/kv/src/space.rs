//! Admission of writes by free disk space.
//!
//! A failed write stops a database until it restarts. So a writer asks first, and is refused while the
//! free space is below a reserve. The reserve is left to the engine's flushes and compactions.
//!
//! Failure model: another process can take all space at any moment. A write that was admitted before
//! then fails. If only a flush fails, the engine repeats it when there is room, and no write is
//! admitted meanwhile.

use std::sync::atomic::{AtomicU64, Ordering};

use rocksdb::properties::{BACKGROUND_ERRORS, CUR_SIZE_ALL_MEM_TABLES};

use crate::database::{DatabaseMetadata, KvDatabase};
use crate::engine::Durability;

/// Disk space for each byte of a write, which is in logs and tables at the same time. Too low: large
/// writes use up the reserve. Too high: they are refused although they would fit.
const WRITE_AMPLIFICATION: u64 = 3;

/// Error of a write for which the disk has no room. Nothing was written. The operator must free space.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskFull {
    /// The free space does not cover the write and the reserve.
    #[error("the disk is full: {} MiB are free, and writes need {} MiB", .free_bytes >> 20, .needed_bytes.div_ceil(1 << 20))]
    BelowReserve {
        /// Free space.
        free_bytes: u64,
        /// Space for the reserve and for all admitted writes.
        needed_bytes: u64,
    },
    /// A flush has found no room, and the engine has not repeated it yet.
    #[error("the disk is full: the storage engine waits for room to flush its memory")]
    FlushPending,
}

/// Disk space of an admitted write. Drop it after the write.
#[derive(Debug)]
pub struct SpaceClaim<'a> {
    claimed_bytes: &'a AtomicU64,
    bytes: u64,
}

impl Drop for SpaceClaim<'_> {
    fn drop(&mut self) {
        self.claimed_bytes.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl<M: DatabaseMetadata> KvDatabase<M> {
    /// Admits a write of this length if the [reserve](crate::Options::reserve) stays free.
    pub fn claim_space(&self, length: usize) -> Result<SpaceClaim<'_>, DiskFull> {
        let bytes = length as u64 * WRITE_AMPLIFICATION;
        let claimed_bytes = &self.claimed_bytes;
        let claimed = claimed_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let claim = SpaceClaim {
            claimed_bytes,
            bytes,
        };
        self.check_space(claimed, 1).map(|()| claim)
    }

    /// Admits work that frees space in the end. It may use three quarters of the reserve.
    pub fn check_space_for_cleanup(&self) -> Result<(), DiskFull> {
        self.check_space(0, 4)
    }

    fn check_space(&self, bytes: u64, reserve_divisor: u64) -> Result<(), DiskFull> {
        // If the file system does not report its size, the write itself decides.
        let disk = self.dir().and_then(|dir| rustix::fs::statvfs(dir).ok());
        let Some(disk) = disk.filter(|disk| disk.f_blocks > 0) else {
            return Ok(());
        };
        let free_bytes = disk.f_bavail.saturating_mul(disk.f_frsize);
        let mut reserve = self.options.reserve.get();
        let quarter = disk.f_blocks.saturating_mul(disk.f_frsize) / 4;
        if quarter < reserve {
            reserve = quarter.max(self.memtable_bytes());
        }
        let needed_bytes = bytes + reserve / reserve_divisor;
        if free_bytes < needed_bytes {
            return Err(DiskFull::BelowReserve {
                free_bytes,
                needed_bytes,
            });
        }
        if self.is_flush_pending() {
            return Err(DiskFull::FlushPending);
        }
        Ok(())
    }

    fn memtable_bytes(&self) -> u64 {
        let db = self.engine.db();
        M::KIND
            .families
            .iter()
            .map(|family| self.engine.family(*family))
            .filter_map(|family| {
                db.property_int_value_cf(family, CUR_SIZE_ALL_MEM_TABLES)
                    .ok()?
            })
            .sum()
    }

    /// Reports whether the engine refuses writes because its background work has found no room.
    fn is_flush_pending(&self) -> bool {
        if self.engine.db().property_int_value(BACKGROUND_ERRORS) == Ok(Some(0)) {
            return false;
        }
        // An empty batch without a log entry returns that error, whose cause is only in its text.
        self.engine
            .write(self.batch(), Durability::OnFlush)
            .is_err_and(|error| error.as_ref().contains("No space left on device"))
    }
}
