//! Removal of erased rows from all files.
//!
//! A deleted row stays in the files until the engine rewrites them. After an erasure, this happens at
//! once. A part of the erasing transaction is the
//! [note](crate::header::PartitionHeader::needs_purge) that it must
//! happen. So a purge that was interrupted, or that had to wait for a long query, is repeated by a thread,
//! also after a restart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pyralog_kv::{Durability, Family, KvDatabase, Rows, StoreStopped};

use crate::header::{Metadata, PartitionId};
use crate::pyramid::{Partition, Pyramid, Shared};
use crate::rows::{Current, Deleted, FAMILIES, History, Log, Partitions};

/// Time that a purge waits for older snapshots. Too low: a short query delays it until the next try. Too
/// high: a long query delays the client that erases.
const PATIENCE: Duration = Duration::from_secs(5);
/// Time between two tries. Too low: large files are rewritten often during a long query. Too high: erased
/// rows stay longer.
const RETRY_INTERVAL: Duration = Duration::from_mins(1);
/// Maximum number of ranges of a family that are rewritten one by one. Too low: more files than necessary
/// are rewritten. Too high: the same file is rewritten often.
const RANGE_COUNT_MAX: usize = 16;

/// Family with the first and the last key of a range.
pub(crate) type ErasedRange = (Family, Vec<u8>, Vec<u8>);

/// Ranges of keys that must be purged.
pub(crate) struct Purge {
    ranges: Mutex<Vec<ErasedRange>>,
    /// Held during a purge: whoever comes later waits for its rows, too.
    running: Mutex<()>,
    /// Sequence number of the engine after the last erasure.
    last_erasure: AtomicU64,
    /// Number of erasures since the start, and 1 if a purge was interrupted before.
    erasure_count: AtomicU64,
}

impl Purge {
    /// Purges everything in partitions where this was interrupted.
    pub(crate) fn new(partitions: &BTreeMap<PartitionId, Partition>) -> Self {
        let partitions = partitions.iter();
        let interrupted = partitions.filter(|(_, partition)| partition.header.needs_purge);
        let ranges = interrupted.flat_map(|(id, _)| {
            let first = id.get().to_be_bytes().to_vec();
            let last = id.get().saturating_add(1).to_be_bytes().to_vec();
            let families = [
                Current::FAMILY,
                Deleted::FAMILY,
                History::FAMILY,
                Log::FAMILY,
            ];
            families.map(|family| (family, first.clone(), last.clone()))
        });
        let ranges: Vec<ErasedRange> = ranges.collect();
        Self {
            erasure_count: AtomicU64::new(u64::from(!ranges.is_empty())),
            ranges: Mutex::new(ranges),
            running: Mutex::default(),
            last_erasure: AtomicU64::new(0),
        }
    }

    /// Adds ranges from which the last write has deleted rows.
    pub(crate) fn add(&self, ranges: Vec<ErasedRange>, database: &KvDatabase<Metadata>) {
        if !ranges.is_empty() {
            let sequence = database.latest_sequence();
            self.last_erasure.store(sequence, Ordering::Relaxed);
            self.erasure_count.fetch_add(1, Ordering::Relaxed);
            self.ranges().extend(ranges);
        }
    }

    fn ranges(&self) -> MutexGuard<'_, Vec<ErasedRange>> {
        self.ranges.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Pyramid {
    /// Removes the content of erased and archived rows from all files. Returns `false` if some of it may be left,
    /// because of a long query or a full disk; then a thread tries again.
    pub fn purge_erased(&self) -> Result<bool, StoreStopped> {
        purge(&self.shared)
    }

    /// Returns a number that changes with each erasure. Then the log that replicates the partition must
    /// delete the commands that it has applied: they contain the erased rows.
    pub fn erasure_count(&self) -> u64 {
        self.shared.purge.erasure_count.load(Ordering::Relaxed)
    }
}

/// Purges what is left until the sender is dropped.
pub(crate) fn run(shared: &Shared, stopped: &Receiver<()>) {
    loop {
        // An error has stopped the database, which reports it.
        let _ = purge(shared);
        if stopped.recv_timeout(RETRY_INTERVAL) != Err(RecvTimeoutError::Timeout) {
            return;
        }
    }
}

fn purge(shared: &Shared) -> Result<bool, StoreStopped> {
    let running = shared.purge.running.lock();
    let _running = running.unwrap_or_else(PoisonError::into_inner);
    let ranges = shared.purge.ranges().clone();
    if ranges.is_empty() {
        return Ok(true);
    }
    if shared.database.check_space_for_cleanup().is_err() {
        return Ok(false);
    }
    shared.drop_snapshots();
    let last_erasure = shared.purge.last_erasure.load(Ordering::Relaxed);
    let is_complete = shared
        .database
        .purge(&merge(&ranges), last_erasure, PATIENCE)?;
    if !is_complete {
        return Ok(false);
    }
    // No transaction erases rows meanwhile.
    let mut partitions = shared.partitions();
    let has_more = {
        let mut left = shared.purge.ranges();
        left.drain(..ranges.len());
        !left.is_empty()
    };
    if has_more {
        return Ok(true);
    }
    let mut batch = shared.database.batch();
    for (id, partition) in partitions.iter_mut() {
        // The log that replicates a partition has the rows, too.
        if partition.header.needs_purge && partition.header.position.is_empty() {
            partition.header.needs_purge = false;
            batch.put::<Partitions>(id, &partition.header);
        }
    }
    shared.write(batch, Durability::Synced, "purging erased rows")?;
    Ok(true)
}

/// Returns few ranges that contain all of these.
fn merge(ranges: &[ErasedRange]) -> Vec<ErasedRange> {
    let mut merged = Vec::new();
    for family in FAMILIES {
        let own = ranges.iter().filter(|(of, ..)| *of == family);
        let own: BTreeSet<_> = own.map(|(_, first, last)| (first, last)).collect();
        let last = own.iter().map(|(_, last)| *last).max();
        if let (Some((first, _)), Some(last)) = (own.first(), last)
            && own.len() > RANGE_COUNT_MAX
        {
            merged.push((family, (*first).clone(), last.clone()));
        } else {
            let own = own.into_iter();
            merged.extend(own.map(|(first, last)| (family, first.clone(), last.clone())));
        }
    }
    merged
}
