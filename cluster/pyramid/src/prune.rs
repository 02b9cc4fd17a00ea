//! Retention: deletion of the content that old records replaced.
//!
//! The oldest version that a partition retains is a row of a table, and so a part of the
//! record log. Each member deletes the content before it when it likes. It does
//! so in steps, each with its progress; an interrupted pruning continues with the next one. The
//! leaves of all records stay, so every proof stays valid.

use pyralog_kv::{Batch, Durability, ReadError, Reader, RowValue, ScanKind};
use pyralog_primitives::codec::{List, Version};
use pyralog_primitives::{LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{SecretSeed, TransactionNumber};
use pyralog_types::command::{Command, CommandId, CommandNumber, SessionId, Write};

use crate::commit_group::is_expired;
use crate::error::{CommitError, MaintenanceError, Rejection};
use crate::header::{PartitionHeader, PartitionId};
use crate::pyramid::Pyramid;
use crate::rows::{
    Deleted, History, HistoryKey, Log, LogEntry, LogKey, PRUNED_FAMILIES, PartitionKey, Partitions,
    Sessions, StoredRow,
};
use crate::schemas::{retention_key, set_oldest_version};
use crate::snapshot::PartitionSnapshot;

/// Number of records per step. Too low: many small writes. Too high: commits wait for a step.
const PRUNE_BATCH_RECORDS: u64 = 1_024;

impl Pyramid {
    /// Prunes the history of a partition: versions before `keep_from` can no longer be read, except
    /// those within the same transaction. Returns the oldest version that can.
    pub fn prune(
        &self,
        id: PartitionId,
        keep_from: LeafCount,
    ) -> Result<LeafCount, MaintenanceError> {
        let snapshot = self.snapshot(id)?;
        let mut oldest = snapshot.oldest_version();
        if keep_from > oldest {
            oldest = snapshot.complete_version(keep_from.min(snapshot.version()))?;
        }
        if oldest > snapshot.oldest_version() {
            let row = snapshot.get(retention_key().as_bytes())?;
            let expected = row.map(|row| row.row().version);
            let write = set_oldest_version(self.cluster(), oldest, expected);
            self.commit_blocking(id, own_command(&snapshot, snapshot.time(), write)?)?;
        }
        self.delete_unretained(id)?;
        Ok(self.snapshot(id)?.oldest_version())
    }

    /// Deletes the content that the partition no longer retains.
    pub fn delete_unretained(&self, id: PartitionId) -> Result<(), MaintenanceError> {
        self.delete_expired_sessions(id)?;
        let mut archive = self.lock_archive();
        let oldest = self.recall_unretained(&mut archive, id)?;
        while self.prune_step(id, oldest)? {}
        drop(archive);
        let database = &self.shared.database;
        database.reclaim_space::<MaintenanceError>(&PRUNED_FAMILIES)
    }

    fn delete_expired_sessions(&self, id: PartitionId) -> Result<(), CommitError> {
        let partitions = self.shared.partitions();
        let partition = partitions.get(&id);
        let partition = partition.ok_or(Rejection::UnknownPartition(id))?;
        let mut batch = self.shared.database.batch();
        delete_expired_sessions(
            &self.shared.database.reader(),
            &mut batch,
            id,
            &partition.header,
        )?;
        let durability = Durability::WithNextSync;
        Ok(self.shared.write(batch, durability, "pruning sessions")?)
    }

    /// Deletes what some records below `oldest` replaced. Returns whether more may follow.
    fn prune_step(&self, id: PartitionId, oldest: LeafCount) -> Result<bool, CommitError> {
        let mut partitions = self.shared.partitions();
        let partition = partitions.get_mut(&id);
        let partition = partition.ok_or(Rejection::UnknownPartition(id))?;
        let mut header = partition.header.clone();
        let (first, oldest) = (header.pruned_below.get(), oldest.get());
        if first >= oldest {
            return Ok(false);
        }
        let end = oldest.min(first + PRUNE_BATCH_RECORDS);
        let database = &self.shared.database;
        let mut batch = database.batch();
        delete_replaced(&database.reader(), &mut batch, id, first..end)?;
        header.pruned_below = LeafCount::new(end);
        batch.put::<Partitions>(&id, &header);
        let durability = Durability::WithNextSync;
        self.shared.write(batch, durability, "pruning")?;
        partition.header = header;
        let pruned = usize::try_from(end - first).expect("a step is short");
        database.writer()?.count_removed_rows(pruned);
        Ok(true)
    }
}

/// Returns a command of the partition itself, which belongs to no session.
pub(crate) fn own_command(
    snapshot: &PartitionSnapshot,
    time: TimestampMs,
    write: Write,
) -> Result<Command, MaintenanceError> {
    let mut random = [0; 40];
    getrandom::fill(&mut random).map_err(MaintenanceError::Random)?;
    let (session, seed) = random.split_first_chunk().expect("it is longer");
    Ok(Command {
        format: Version::V1,
        id: CommandId {
            session: SessionId::new(u64::from_le_bytes(*session)),
            number: CommandNumber::new(1),
        },
        transaction: TransactionNumber::new(0),
        read_version: snapshot.read_version(),
        catalog_version: snapshot.catalog_version(),
        time,
        secret_seed: SecretSeed::new(*seed.first_chunk().expect("it has 32 bytes")),
        writes: List::new(vec![write]).expect("one write is few"),
        index_writes: List::default(),
        conditions: List::default(),
    })
}

/// Deletes sessions that no longer count.
fn delete_expired_sessions(
    reader: &Reader<'_>,
    batch: &mut Batch<'_>,
    id: PartitionId,
    header: &PartitionHeader,
) -> Result<(), ReadError> {
    let mut cursor = reader.scan::<Sessions>(id.bounds(), ScanKind::Bulk);
    while let Some((key, state)) = cursor.row::<Sessions, _>(|key, state| Ok((key, state)))? {
        if is_expired(&state, header.time) {
            batch.delete::<Sessions>(&key);
        }
        cursor.next();
    }
    Ok(())
}

/// Deletes the versions that these records replaced, and the records of deletions among them.
fn delete_replaced(
    reader: &Reader<'_>,
    batch: &mut Batch<'_>,
    partition: PartitionId,
    records: std::ops::Range<u64>,
) -> Result<(), ReadError> {
    for index in records.map(LeafIndex::new) {
        let log_key = LogKey { partition, index };
        let key =
            reader.get_required::<Log, _>(&log_key, |entry| Ok(entry.key.map(<[u8]>::to_vec)))?;
        // An erasure has removed the key, with everything that the record replaced.
        let Some(key) = key else { continue };
        let replaced = HistoryKey {
            partition,
            key: &key,
            replaced_by: index,
        };
        let version = |row: &[u8]| StoredRow::read(row).map(|row| row.version);
        if let Some(record) = reader.get::<History, _>(&replaced, |row| version(row.0))? {
            batch.delete::<History>(&replaced);
            clear_log_key(reader, batch, partition, record)?;
        }
        let at = PartitionKey {
            partition,
            key: &key,
        };
        if reader.get::<Deleted, _>(&at, |row| version(row.0))? == Some(index) {
            batch.delete::<Deleted>(&at);
            clear_log_key(reader, batch, partition, index)?;
        }
    }
    Ok(())
}

/// Removes the row key from the log entry of a record whose content is deleted.
pub(crate) fn clear_log_key(
    reader: &Reader<'_>,
    batch: &mut Batch<'_>,
    partition: PartitionId,
    index: LeafIndex,
) -> Result<(), ReadError> {
    let key = LogKey { partition, index };
    let entry = |entry: LogEntry<'_>| Ok((entry.leaf, entry.previous));
    let (leaf, previous) = reader.get_required::<Log, _>(&key, entry)?;
    let entry = LogEntry {
        leaf,
        previous,
        key: None,
    };
    batch.put::<Log>(&key, &entry);
    Ok(())
}
