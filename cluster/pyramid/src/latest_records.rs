//! Commitments to the latest records of all rows: rows of the table [`TableId::LATEST_RECORDS`].
//!
//! Such a row has the number of records before its own, and the root of their [`LatestRecords`]. With
//! it, a proof file shows that a version was the latest one of its row. An audit computes the bits again.
//!
//! Invariant: a commitment covers all records before its own. Otherwise it could call a version current
//! that was replaced long ago.

use std::collections::BTreeMap;
use std::sync::{MutexGuard, PoisonError};

use borsh::{BorshDeserialize, BorshSerialize};
use futures::executor::block_on;
use pyralog_kv::{ReadError, Reader, RowError, RowValue as _, ScanKind, corrupt_row};
use pyralog_primitives::merkle::{InclusionProof, MerkleRoot};
use pyralog_primitives::{Hash, LeafCount, LeafIndex};
use pyralog_records::{BitmapChunk, ColumnValues, LatestRecords, push_value};
use pyralog_types::Datum;
use pyralog_types::command::{KEY_PREFIX_BYTES, Key, TableId, Write};

use crate::committer::commit_alone;
use crate::error::CommitError;
use crate::error::MaintenanceError;
use crate::header::{ClusterId, PartitionId};
use crate::prune::own_command;
use crate::pyramid::{Pyramid, clock_time};
use crate::replication::CommandLog;
use crate::rows::{Current, Log, LogKey, StoredRow};
use crate::schemas::{system_key, write_to};
use crate::snapshot::PartitionSnapshot;

/// Number of records that [`Pyramid::read_latest`] reads. Too low: each call costs a search. Too high:
/// it cannot be canceled for long.
const STEP_RECORDS: u64 = 1 << 18;

/// Bit of a record, with everything that proves it.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct LatestBits {
    /// Record of the commitment.
    pub commitment: LeafIndex,
    /// Bits of the record and of those around it.
    pub chunk: BitmapChunk,
    /// Inclusion of the chunk.
    pub inclusion: InclusionProof,
}

impl LatestBits {
    /// Proves the bit of a record; `None` if it is not the latest one of its row.
    pub fn new(latest: &mut LatestRecords, record: LeafIndex) -> Option<Self> {
        if record.get() >= latest.count().get() || !latest.is_latest(record) {
            return None;
        }
        let (chunk, inclusion) = latest.prove(record)?;
        Some(Self {
            commitment: LeafIndex::new(latest.count().get()),
            chunk,
            inclusion,
        })
    }
}

/// Bits of each partition, as far as they were read.
pub(crate) type LatestOfPartitions = BTreeMap<PartitionId, LatestRecords>;

impl Pyramid {
    fn latest_records(&self) -> MutexGuard<'_, LatestOfPartitions> {
        let latest = self.latest_records.lock();
        latest.unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads a part of the record log, of which [`Self::prove_latest`] needs all. Returns whether it was
    /// the last one. The first time after the start, this takes many calls.
    pub fn read_latest(&self, id: PartitionId) -> Result<bool, MaintenanceError> {
        let snapshot = self.snapshot(id)?;
        let mut latest = self.latest_records();
        let latest = latest.entry(id).or_default();
        Ok(snapshot.is_committed(latest)? || snapshot.extend_latest(latest, STEP_RECORDS)?)
    }

    /// Commits to the latest records of all rows, and proves that a record is one of them; `None` if it
    /// is not.
    pub fn prove_latest(
        &self,
        id: PartitionId,
        record: LeafIndex,
    ) -> Result<Option<LatestBits>, MaintenanceError> {
        while !self.read_latest(id)? {}
        if let Some(log) = self.log.get() {
            return block_on(self.replicate_commitment(&**log, id, record));
        }
        let mut latest = self.latest_records();
        let latest = latest.entry(id).or_default();
        let is_committed = self.snapshot(id)?.is_committed(latest)?;
        if !is_committed {
            // No record comes between the last bit and the commitment.
            let mut partitions = self.shared.partitions();
            let snapshot = self.snapshot(id)?;
            while !snapshot.extend_latest(latest, STEP_RECORDS)? {}
            let write = commit_to_latest(self.cluster(), latest);
            let command = own_command(&snapshot, clock_time(), write)?;
            commit_alone(&self.shared, &mut partitions, id, &command)?;
        }
        Ok(LatestBits::new(latest, record))
    }
}

impl Pyramid {
    /// Like [`Self::prove_latest`], on the leader of a cluster.
    async fn replicate_commitment(
        &self,
        log: &dyn CommandLog,
        id: PartitionId,
        record: LeafIndex,
    ) -> Result<Option<LatestBits>, MaintenanceError> {
        // No record comes between the last bit and the commitment.
        let _exclusive = self.replication_lock.write().await;
        let (bits, command) = {
            let mut latest = self.latest_records();
            let latest = latest.entry(id).or_default();
            let snapshot = self.snapshot(id)?;
            if snapshot.is_committed(latest)? {
                return Ok(LatestBits::new(latest, record));
            }
            while !snapshot.extend_latest(latest, STEP_RECORDS)? {}
            let Some(bits) = LatestBits::new(latest, record) else {
                return Ok(None);
            };
            let write = commit_to_latest(self.cluster(), latest);
            (bits, own_command(&snapshot, clock_time(), write)?)
        };
        self.replicate(log, log.term().map_err(CommitError::from)?, &command)
            .await?;
        Ok(Some(bits))
    }
}

/// Returns the write that commits to the latest records.
pub fn commit_to_latest(cluster: ClusterId, latest: &mut LatestRecords) -> Write {
    let count = latest.count().get();
    let mut values = Vec::new();
    push_value(Some(&count.to_le_bytes()), &mut values);
    push_value(Some(latest.root().get().as_bytes()), &mut values);
    let key = Datum::Int8(count.cast_signed());
    write_to(cluster, TableId::LATEST_RECORDS, &key, None, values)
}

/// Returns the key of the commitment to the first `count` records.
pub(crate) fn commitment_key(count: LeafCount) -> Key {
    let count = Datum::Int8(count.get().cast_signed());
    system_key(TableId::LATEST_RECORDS, &count)
}

impl PartitionSnapshot {
    /// Adds the bits of records after those in `latest`, at most `limit`. Returns whether it has all.
    pub fn extend_latest(&self, latest: &mut LatestRecords, limit: u64) -> Result<bool, ReadError> {
        let start = LogKey {
            partition: self.id,
            index: LeafIndex::new(latest.count().get()),
        };
        let reader = self.reader();
        let mut cursor = reader.scan::<Log>(start.onward(), ScanKind::Bulk);
        for _ in 0..limit {
            let found = cursor.row::<Log, _>(|found, entry| {
                let is_ours = found.partition == self.id;
                Ok(is_ours.then_some((found, entry.previous)))
            })?;
            let Some((key, previous)) = found.flatten() else {
                return Ok(true);
            };
            if key.index.get() != latest.count().get() || !latest.append(previous) {
                return Err(corrupt_row::<Log>(&key, RowError::Invalid));
            }
            cursor.next();
        }
        Ok(false)
    }

    /// Reports whether the last record is a commitment to `latest`, which has all records before it.
    fn is_committed(&self, latest: &LatestRecords) -> Result<bool, ReadError> {
        let count = latest.count();
        let has_all = self.version().get().checked_sub(1) == Some(count.get());
        Ok(has_all && self.get(commitment_key(count).as_bytes())?.is_some())
    }
}

/// Reads the roots of all commitments, by their records. The root is missing if a commitment does not
/// cover exactly the records before its own. Unreadable rows are skipped.
pub(crate) fn read_commitments(
    reader: &Reader<'_>,
    partition: PartitionId,
) -> Result<BTreeMap<u64, Option<MerkleRoot>>, ReadError> {
    let first = commitment_key(LeafCount::new(0));
    let table = &first.as_bytes()[..KEY_PREFIX_BYTES];
    let mut commitments = BTreeMap::new();
    let mut cursor = reader.scan::<Current>(partition.prefix_bounds(table), ScanKind::Cached);
    loop {
        let is_inside = cursor.row::<Current, _>(|found, value| {
            let is_inside = found.partition == partition && found.key.starts_with(table);
            if let Ok(row) = StoredRow::read(value.0)
                && is_inside
            {
                let version = row.version.get();
                let commitment = read_commitment(row.values);
                let commitment = commitment.filter(|(count, _)| *count == version);
                commitments.insert(version, commitment.map(|(_, root)| root));
            }
            Ok(is_inside)
        })?;
        if is_inside != Some(true) {
            return Ok(commitments);
        }
        cursor.next();
    }
}

fn read_commitment(values: &[u8]) -> Option<(u64, MerkleRoot)> {
    let mut values = ColumnValues::new(values);
    let mut next = || values.next()?.ok()?;
    let count = u64::from_le_bytes(next()?.try_into().ok()?);
    let root = Hash::new(next()?.try_into().ok()?);
    Some((count, MerkleRoot::new(root)))
}
