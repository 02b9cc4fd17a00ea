//! Group commit: commands that become durable with one sync.
//!
//! The commands are applied one after the other, each to the state that the ones before it
//! leave. Their effects are collected in memory, and written as one batch at the end.
//!
//! Invariant: the result of a command and the records that it appends depend only on the
//! commands before it. In particular, they do not depend on which pruned rows this node has
//! deleted already.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{Builder, JoinHandle};

use pyralog_kv::{
    Batch, KeyBounds, KvDatabase, ReadError, Reader, RowError, RowKey, RowValue, Rows, ScanKind,
    corrupt_row,
};
use pyralog_primitives::chain_proof::ChainProof;
use pyralog_primitives::{Hash, LeafCount, LeafIndex, TimestampMs};
use pyralog_records::{
    ColumnValues, LeafHasher, Operation, RecordContent, RecordHead, RecordSalts, RecordSecret,
};
use pyralog_types::command::{
    Command, ErasedContent, KEY_PREFIX_BYTES, Key, PartitionReader, ReadVersion, TableId, Write,
    find_conflict,
};

use crate::erasure::erase_columns;
use crate::error::Rejection;
use crate::header::{Metadata, PartitionId};
use crate::latest_records::commitment_key;
use crate::overlay::{Overlay, PointReader, encode_key};
use crate::prune::clear_log_key;
use crate::purge::ErasedRange;
use crate::pyramid::{Applied, Partition};
use crate::rows::{
    Anchors, CommandOutcome, Current, Deleted, HashValue, History, HistoryKey, IndexTarget, Log,
    LogEntry, LogKey, NodeKey, Nodes, PartitionKey, Partitions, ProofValue, SessionKey,
    SessionState, Sessions, StoredRow, ValueBytes,
};
use crate::schemas::{HashedSchema, Schemas, read_oldest_version};

/// Maximum age of a command, relative to the latest one of its partition. Too low: a client that
/// was offline does not learn whether its command was applied. Too high: more sessions are kept.
const COMMAND_AGE_MAX_MS: u64 = 24 * 60 * 60 * 1000;
/// Age at which a session is forgotten. Its commands are too old by then: twice as old, because a
/// command may be that much older than the time of the partition when it was applied.
const SESSION_AGE_MAX_MS: u64 = 2 * COMMAND_AGE_MAX_MS;
/// Maximum length of all rows that a command replaces. Too low: large rows are updated one by
/// one. Too high: a short command takes much memory.
const REPLACED_BYTES_MAX: usize = 512 * 1024 * 1024;
/// Length of field values at which records are hashed. Too low: few are hashed in parallel. Too
/// high: commands with many fields take much memory.
const HASHED_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Number of threads that hash records. Too low: the committer waits for them. Too high: hashing takes more
/// memory.
const HASHING_THREADS_MAX: usize = 2;

/// The record log stores the roots of subtrees of 16, 256, … records.
pub(crate) const NODE_LEVELS: u32 = 4;

/// Commands that are written together.
pub(crate) struct CommitGroup<'database> {
    database: &'database KvDatabase<Metadata>,
    reader: Reader<'database>,
    batch: Batch<'database>,
    current: Overlay,
    deleted: Overlay,
    /// Set for the last command of the group. Its changes go directly to the batch, because no later
    /// command reads them.
    is_last: bool,
    sessions: BTreeMap<SessionKey, SessionState>,
    partitions: BTreeMap<PartitionId, PendingPartition>,
    /// Ranges of keys from which an erasure has deleted rows.
    erased: Vec<ErasedRange>,
    /// Version that was found in the record log. Most commands of a group have read the same.
    known_version: Option<(PartitionId, ReadVersion)>,
}

/// State of a partition with the commands of the group.
struct PendingPartition {
    partition: Partition,
    /// Length of the record log before the group.
    durable_version: LeafCount,
    hasher: LeafHasher,
    /// Threads that hash the first records of a long command.
    hashing: VecDeque<JoinHandle<Vec<Hash>>>,
    leaves: Vec<Hash>,
    entries: PendingEntries,
    has_new_schemas: bool,
}

/// Entries of the record log, without their leaves.
#[derive(Default)]
struct PendingEntries {
    /// Previous records of the rows, each with the end of the key in `keys`.
    entries: Vec<(Option<LeafIndex>, usize)>,
    /// Keys of the rows. That of a record whose content is erased is empty.
    keys: Vec<u8>,
}

impl PendingEntries {
    fn push(&mut self, previous: Option<LeafIndex>, key: Option<&Key>) {
        self.keys.extend_from_slice(key.map_or(&[], Key::as_bytes));
        self.entries.push((previous, self.keys.len()));
    }

    fn iter(&self) -> impl Iterator<Item = (Option<LeafIndex>, Option<&[u8]>)> {
        let mut start = 0;
        self.entries.iter().map(move |(previous, end)| {
            let key = &self.keys[start..*end];
            start = *end;
            (*previous, Some(key).filter(|key| !key.is_empty()))
        })
    }
}

/// Row that a write replaces; `None` if there is none.
type ReplacedRow = Option<Vec<u8>>;

/// Schema of a new row, with the record that introduced it.
type ResolvedSchema = (Option<LeafIndex>, Arc<HashedSchema>);

/// New state of a partition.
pub(crate) struct PartitionUpdate {
    pub(crate) partition: Partition,
    pub(crate) has_new_schemas: bool,
}

impl<'database> CommitGroup<'database> {
    pub(crate) fn new(database: &'database KvDatabase<Metadata>) -> Self {
        Self {
            database,
            reader: database.reader(),
            batch: database.batch(),
            current: Overlay::default(),
            deleted: Overlay::default(),
            is_last: false,
            sessions: BTreeMap::new(),
            partitions: BTreeMap::new(),
            erased: Vec::new(),
            known_version: None,
        }
    }

    /// Announces that only one more command follows, with this encoded length.
    pub(crate) fn begin_last(&mut self, command_bytes: usize) {
        if self.partitions.is_empty() {
            // Otherwise, the batch of a long command would be copied several times while it grows.
            let bytes = command_bytes.saturating_mul(2);
            self.batch = self.database.batch_with_capacity(bytes);
        }
        self.write_overlays();
        self.is_last = true;
    }

    fn write_overlays(&mut self) {
        self.current.write::<Current>(&mut self.batch);
        self.deleted.write::<Deleted>(&mut self.batch);
    }

    /// Changes a row or index entry.
    fn set_current(&mut self, key: PartitionKey<'_>, value: Option<Vec<u8>>) {
        match value {
            value if !self.is_last => self.current.set(key, value),
            Some(value) => self.batch.put::<Current>(&key, &ValueBytes(&value)),
            None => self.batch.delete::<Current>(&key),
        }
    }

    /// Changes the record of a deleted row.
    fn set_deleted(&mut self, key: PartitionKey<'_>, value: Option<Vec<u8>>) {
        match value {
            value if !self.is_last => self.deleted.set(key, value),
            Some(value) => self.batch.put::<Deleted>(&key, &ValueBytes(&value)),
            None => self.batch.delete::<Deleted>(&key),
        }
    }

    /// Applies a [valid](Command::validate) command with its hash to a partition, whose state
    /// before the group is `partition`.
    pub(crate) fn apply(
        &mut self,
        id: PartitionId,
        partition: &Partition,
        command: &Command,
        hash: Hash,
    ) -> Result<Result<Applied, Rejection>, ReadError> {
        let pending = self.partitions.remove(&id);
        let mut pending = pending.unwrap_or_else(|| PendingPartition::new(partition));
        let applied = self.apply_once(id, &mut pending, command, hash);
        self.partitions.insert(id, pending);
        applied
    }

    /// Applies a command, unless its session has sent it or a later one before.
    fn apply_once(
        &mut self,
        id: PartitionId,
        pending: &mut PendingPartition,
        command: &Command,
        hash: Hash,
    ) -> Result<Result<Applied, Rejection>, ReadError> {
        let key = SessionKey {
            partition: id,
            session: command.id.session,
        };
        let number = command.id.number.get();
        let time = pending.partition.header.time;
        let last = self.session(key)?.filter(|last| !is_expired(last, time));
        if let Some(last) = last
            && number <= last.number
        {
            return Ok(match (number == last.number, last.outcome) {
                (false, _) => Err(Rejection::Superseded),
                (true, _) if last.command != hash => Err(Rejection::NumberReused),
                (true, CommandOutcome::Applied(version)) => Ok(Applied { version }),
                (true, CommandOutcome::Rejected) => Err(Rejection::RejectedBefore),
            });
        }
        let applied = self.apply_new(id, pending, command)?;
        let outcome = match &applied {
            Ok(applied) => CommandOutcome::Applied(applied.version),
            Err(_) => CommandOutcome::Rejected,
        };
        let state = SessionState {
            number,
            command: hash,
            outcome,
            time: pending.partition.header.time,
        };
        self.sessions.insert(key, state);
        Ok(applied)
    }

    fn apply_new(
        &mut self,
        id: PartitionId,
        pending: &mut PendingPartition,
        command: &Command,
    ) -> Result<Result<Applied, Rejection>, ReadError> {
        if let Err(rejection) = pending.check_staleness(command) {
            return Ok(Err(rejection));
        }
        if !self.has_history(id, command)? {
            return Ok(Err(Rejection::OtherHistory));
        }
        let reader = self.database.reader();
        let mut reads = PointReader::new(&reader, command);
        let Some(replaced) = self.load_replaced(id, command, &mut reads)? else {
            return Ok(Err(Rejection::TooLarge));
        };
        let mut rows = PartitionRows {
            group: self,
            id,
            pending,
            replaced: &replaced,
            reads,
        };
        if let Some(conflict) = find_conflict(command, &mut rows)? {
            return Ok(Err(conflict.into()));
        }
        let schemas = match pending.resolve_schemas(command) {
            Ok(schemas) => schemas,
            Err(rejection) => return Ok(Err(rejection)),
        };
        pending.advance_time(command.time);
        let last = command.writes.len().wrapping_sub(1);
        let mut reads = PointReader::new(&reader, command);
        let rows = command.writes.iter().enumerate().zip(schemas).zip(replaced);
        for (((index, write), schema), replaced) in rows {
            let row = NewVersion {
                command,
                write,
                schema,
                ends_transaction: index == last,
            };
            self.write_row(id, pending, &row, replaced, &mut reads)?;
        }
        for write in command.index_writes.iter() {
            let key = PartitionKey {
                partition: id,
                key: write.key.as_bytes(),
            };
            let row = write.row.as_ref();
            let value = row.map(|row| IndexTarget::encode(&write.key, row));
            self.set_current(key, value);
        }
        let version = pending.version();
        pending.apply_system_writes(command);
        Ok(Ok(Applied { version }))
    }

    fn session(&self, key: SessionKey) -> Result<Option<SessionState>, ReadError> {
        match self.sessions.get(&key) {
            Some(state) => Ok(Some(*state)),
            None => self.reader.get::<Sessions, _>(&key, Ok),
        }
    }

    /// Reports whether the transaction has read this record log, not one that was replaced by a
    /// backup.
    fn has_history(&mut self, id: PartitionId, command: &Command) -> Result<bool, ReadError> {
        let read = &command.read_version;
        let Some(last) = read.version.get().checked_sub(1) else {
            return Ok(read.last_leaf == Hash::ZERO);
        };
        if self.known_version == Some((id, *read)) {
            return Ok(true);
        }
        let key = LogKey {
            partition: id,
            index: LeafIndex::new(last),
        };
        let leaf = self.reader.get::<Log, _>(&key, |entry| Ok(entry.leaf))?;
        let is_known = leaf == Some(read.last_leaf);
        self.known_version = is_known.then_some((id, *read));
        Ok(is_known)
    }

    /// Reads the rows that the writes of a command replace. Returns `None` if they are too long
    /// together.
    fn load_replaced(
        &self,
        id: PartitionId,
        command: &Command,
        reads: &mut PointReader<'_>,
    ) -> Result<Option<Vec<ReplacedRow>>, ReadError> {
        let mut bytes = 0;
        let mut replaced = Vec::with_capacity(command.writes.len());
        for write in command.writes.iter() {
            let key = partition_key(id, write);
            let read = |row: &[u8]| Ok(row.to_vec());
            let row = self.current.read::<Current, _>(reads, key, read)?;
            bytes += row.as_ref().map_or(0, Vec::len);
            if bytes > REPLACED_BYTES_MAX {
                return Ok(None);
            }
            replaced.push(row);
        }
        Ok(Some(replaced))
    }

    /// Writes a row, moves the version that it replaces into the history, and appends the
    /// record.
    fn write_row(
        &mut self,
        id: PartitionId,
        pending: &mut PendingPartition,
        new: &NewVersion<'_>,
        replaced: ReplacedRow,
        deleted: &mut PointReader<'_>,
    ) -> Result<(), ReadError> {
        let write = new.write;
        let key = partition_key(id, write);
        let version = LeafIndex::new(pending.version().get());
        // A new row replaces the record of an earlier deletion with the same key.
        let (replaced, previous) = if write.expected_version.is_some() {
            (replaced, write.expected_version)
        } else {
            let read = |row: &[u8]| Ok((row.to_vec(), StoredRow::read(row)?.version));
            let deleted = self.deleted.read::<Deleted, _>(deleted, key, read)?;
            let (replaced, deletion) = deleted.unzip();
            // Other members may have deleted it already.
            let oldest = pending.partition.header.oldest.get();
            (
                replaced,
                deletion.filter(|deletion| deletion.get() >= oldest),
            )
        };
        let mut erased = None;
        if let Some(replaced) = replaced {
            let (record, rest) = pending
                .erase_content(key.key, replaced, &write.erased)
                .map_err(|damage| corrupt_row::<Current>(&key, damage))?;
            if let Some(rest) = rest {
                let key = HistoryKey {
                    partition: id,
                    key: key.key,
                    replaced_by: version,
                };
                self.batch.put::<History>(&key, &ValueBytes(&rest));
            } else {
                erased = Some(record);
            }
            if write.expected_version.is_none() {
                self.set_deleted(partition_key(id, write), None);
            }
        }
        if let Some(record) = erased {
            self.erase_record(id, record)?;
        }
        if write.erased != ErasedContent::Nothing {
            pending.partition.header.needs_purge = true;
            self.erase_history(pending, key, &write.erased)?;
        }
        let row = new.to_stored(pending, version, previous);
        let mut value = Vec::with_capacity(64 + row.values.len());
        row.write(&mut value);
        let is_erased = write.is_deletion && write.erased == ErasedContent::All;
        if write.is_deletion {
            self.set_current(key, None);
            if !is_erased {
                self.set_deleted(key, Some(value));
            }
        } else {
            self.set_current(key, Some(value));
        }
        pending.push_record(&new.schema.1, &row, (!is_erased).then_some(&write.key));
        Ok(())
    }

    /// Erases content from the replaced versions of a row. Their leaves remain.
    fn erase_history(
        &mut self,
        pending: &PendingPartition,
        row: PartitionKey<'_>,
        erased: &ErasedContent,
    ) -> Result<(), ReadError> {
        let start = HistoryKey {
            partition: row.partition,
            key: row.key,
            replaced_by: LeafIndex::new(0),
        };
        let mut last = encode_key(&row);
        let first = last.clone();
        last.extend([u8::MAX; 8]);
        for family in [Current::FAMILY, Deleted::FAMILY, History::FAMILY] {
            self.erased.push((family, first.clone(), last.clone()));
        }
        // Index entries of earlier versions were deleted before, but may still be in the files.
        let table = PartitionKey {
            partition: row.partition,
            key: &row.key[..KEY_PREFIX_BYTES / 2],
        };
        let (mut first, mut last) = (encode_key(&table), encode_key(&table));
        first.extend(1_u32.to_be_bytes());
        last.extend(u32::MAX.to_be_bytes());
        self.erased.push((Current::FAMILY, first, last));
        let mut versions = Vec::new();
        let mut cursor = self
            .reader
            .scan::<History>(start.onward(), ScanKind::Cached);
        loop {
            let found = cursor.row::<History, _>(|found, value| {
                let is_same = (found.partition, found.key) == (row.partition, row.key);
                if !is_same {
                    return Ok(None);
                }
                let rest = pending.erase_content(found.key, value.0.to_vec(), erased)?;
                Ok(Some((found.replaced_by, rest)))
            })?;
            let Some(version) = found.flatten() else {
                break;
            };
            versions.push(version);
            cursor.next();
        }
        drop(cursor);
        for (replaced_by, (record, rest)) in versions {
            let key = HistoryKey {
                replaced_by,
                ..start
            };
            if let Some(rest) = rest {
                self.batch.put::<History>(&key, &ValueBytes(&rest));
            } else {
                self.batch.delete::<History>(&key);
                self.erase_record(row.partition, record)?;
            }
        }
        Ok(())
    }

    /// Removes the row key from the log entry of a record.
    fn erase_record(&mut self, partition: PartitionId, record: LeafIndex) -> Result<(), ReadError> {
        clear_log_key(&self.reader, &mut self.batch, partition, record)?;
        let mut key = Vec::new();
        let index = record;
        LogKey { partition, index }.write(&mut key);
        self.erased.push((Log::FAMILY, key.clone(), key));
        Ok(())
    }

    /// Returns the ranges from which erasures have deleted rows.
    pub(crate) fn take_erased(&mut self) -> Vec<ErasedRange> {
        std::mem::take(&mut self.erased)
    }

    /// Stores the position in the log that replicates a partition.
    pub(crate) fn set_position(&mut self, id: PartitionId, partition: &Partition, position: &[u8]) {
        let pending = self.partitions.entry(id);
        let pending = pending.or_insert_with(|| PendingPartition::new(partition));
        position.clone_into(&mut pending.partition.header.position);
    }

    /// Stores a verified anchor of the first `count` records.
    pub(crate) fn put_anchor(
        &mut self,
        partition: PartitionId,
        count: LeafCount,
        proof: ChainProof,
    ) {
        let index = LeafIndex::new(count.get());
        let key = LogKey { partition, index };
        self.batch.put::<Anchors>(&key, &ProofValue(proof));
    }

    /// Completes the batch. Returns it with the new state of each partition.
    pub(crate) fn finish(mut self) -> (Batch<'database>, BTreeMap<PartitionId, PartitionUpdate>) {
        if !self.is_last {
            self.write_overlays();
        }
        for (key, state) in &self.sessions {
            self.batch.put::<Sessions>(key, state);
        }
        let mut updates = BTreeMap::new();
        for (id, mut pending) in self.partitions {
            pending.append_records(id, &mut self.batch);
            self.batch.put::<Partitions>(&id, &pending.partition.header);
            let update = PartitionUpdate {
                partition: pending.partition,
                has_new_schemas: pending.has_new_schemas,
            };
            updates.insert(id, update);
        }
        (self.batch, updates)
    }
}

fn partition_key(partition: PartitionId, write: &Write) -> PartitionKey<'_> {
    PartitionKey {
        partition,
        key: write.key.as_bytes(),
    }
}

/// Reports whether a session is forgotten at this time.
pub(crate) fn is_expired(session: &SessionState, now: TimestampMs) -> bool {
    session.time.get().saturating_add(SESSION_AGE_MAX_MS) < now.get()
}

/// New version of a row.
struct NewVersion<'a> {
    command: &'a Command,
    write: &'a Write,
    schema: ResolvedSchema,
    ends_transaction: bool,
}

impl NewVersion<'_> {
    fn to_stored(
        &self,
        pending: &PendingPartition,
        version: LeafIndex,
        previous: Option<LeafIndex>,
    ) -> StoredRow<'_> {
        let operation = match (self.write.is_deletion, self.write.expected_version) {
            (true, _) => Operation::Delete,
            (false, Some(_)) => Operation::Update,
            (false, None) => Operation::Insert,
        };
        StoredRow {
            version,
            operation,
            ends_transaction: self.ends_transaction,
            schema: self.schema.0,
            transaction: self.command.transaction,
            time: pending.partition.header.time,
            previous,
            salts: RecordSalts::Secret(RecordSecret::derive(&self.command.secret_seed, version)),
            values: &self.write.row.values,
        }
    }
}

impl PendingPartition {
    fn new(partition: &Partition) -> Self {
        Self {
            partition: partition.clone(),
            durable_version: partition.header.log.count(),
            hasher: LeafHasher::default(),
            hashing: VecDeque::new(),
            leaves: Vec::new(),
            entries: PendingEntries::default(),
            has_new_schemas: false,
        }
    }

    /// Returns the length of the record log with the pending records.
    fn version(&self) -> LeafCount {
        LeafCount::new(self.durable_version.get() + self.entries.entries.len() as u64)
    }

    fn check_staleness(&self, command: &Command) -> Result<(), Rejection> {
        let header = &self.partition.header;
        let expires = command.time.get().saturating_add(COMMAND_AGE_MAX_MS);
        if expires < header.time.get() {
            return Err(Rejection::Expired);
        }
        let (read, latest) = (command.read_version.version, self.durable_version);
        if read > latest {
            return Err(Rejection::ReadVersionAhead { read, latest });
        }
        if command.catalog_version != header.catalog {
            let catalog = header.catalog;
            return Err(Rejection::CatalogChanged { catalog });
        }
        Ok(())
    }

    /// Finds the schema of each row, checks key and values against it, and adds new schemas.
    /// Changes nothing if it fails.
    fn resolve_schemas(&mut self, command: &Command) -> Result<Vec<ResolvedSchema>, Rejection> {
        let mut new: Option<Schemas> = None;
        let mut resolved = Vec::with_capacity(command.writes.len());
        for (write, version) in command.writes.iter().zip(self.version().get()..) {
            let known = new.as_ref().unwrap_or(&self.partition.schemas);
            let (table, hash) = (write.key.table(), write.row.schema);
            let found = known.find(table, hash);
            let (record, schema) = found.ok_or(Rejection::UnknownSchema { schema: hash })?;
            let (record, schema) = (record, Arc::clone(schema));
            let values = &write.row.values;
            schema.schema.check_values(values)?;
            // The columns of the key may have had other types when the row was deleted.
            let is_old_key = write.deletes_again();
            if !is_old_key && !schema.key.matches(write.key.as_bytes(), values) {
                let key = write.key.clone();
                return Err(Rejection::KeyMismatch { key });
            }
            if write.is_deletion && has_values_besides_key(&schema, values) {
                return Err(Rejection::DeletedValues);
            }
            if table == TableId::SCHEMAS {
                let is_insertion = write.expected_version.is_none();
                let added = known.read_schema(values).filter(|_| is_insertion);
                let added = added.ok_or(Rejection::InvalidSchema)?;
                new.get_or_insert_with(|| Schemas::clone(&self.partition.schemas))
                    .add(LeafIndex::new(version), added);
            }
            if table == TableId::RETENTION {
                self.check_retention(write)?;
            }
            if table == TableId::LATEST_RECORDS
                && write.key != commitment_key(LeafCount::new(version))
            {
                return Err(Rejection::CommitmentMismatch);
            }
            resolved.push((record, schema));
        }
        if let Some(new) = new {
            self.partition.schemas = Arc::new(new);
            self.has_new_schemas = true;
        }
        Ok(resolved)
    }

    /// Erases content from a stored version of a row. Returns its record, and the version without the
    /// content; `None` if nothing of it remains.
    fn erase_content(
        &self,
        key: &[u8],
        stored: Vec<u8>,
        erased: &ErasedContent,
    ) -> Result<(LeafIndex, Option<Vec<u8>>), RowError> {
        let row = StoredRow::read(&stored)?;
        let (record, schema) = (row.version, row.schema);
        let rest = match erased {
            ErasedContent::Nothing => Some(stored),
            ErasedContent::Columns(columns) => {
                let schema = self.partition.schemas.get(key, schema)?;
                erase_columns(schema, stored, columns)?
            }
            ErasedContent::All => None,
        };
        Ok((record, rest))
    }

    /// The oldest version never decreases, and exists.
    fn check_retention(&self, write: &Write) -> Result<(), Rejection> {
        let oldest = read_oldest_version(&write.row.values);
        let allowed = self.partition.header.oldest..=self.version();
        let is_valid = !write.is_deletion && oldest.is_some_and(|oldest| allowed.contains(&oldest));
        is_valid.then_some(()).ok_or(Rejection::InvalidRetention)
    }

    /// Applies changes of the tables that the partition itself reads.
    fn apply_system_writes(&mut self, command: &Command) {
        let version = self.version();
        let header = &mut self.partition.header;
        for write in command.writes.iter() {
            let table = write.key.table();
            if table.is_catalog() {
                header.catalog = version;
            }
            if table == TableId::RETENTION {
                let oldest = read_oldest_version(&write.row.values);
                header.oldest = oldest.expect("it was checked before");
            }
            if table >= TableId::FIRST_USER {
                break; // The writes are sorted.
            }
        }
    }

    /// Time never decreases within a record log.
    fn advance_time(&mut self, time: TimestampMs) {
        let header = &mut self.partition.header;
        header.time = header.time.max(time);
    }

    fn push_record(&mut self, schema: &HashedSchema, row: &StoredRow<'_>, key: Option<&Key>) {
        self.hasher.push(&schema.schema, &row.to_content(schema));
        self.entries.push(row.previous, key);
        if self.hasher.bytes() > HASHED_BYTES_MAX {
            self.hash_in_background();
        }
    }

    /// Hashes the records that wait for it, on another thread.
    fn hash_in_background(&mut self) {
        if self.hashing.len() >= HASHING_THREADS_MAX {
            self.join_oldest_hasher();
        }
        let hasher = Arc::new(Mutex::new(std::mem::take(&mut self.hasher)));
        let for_thread = Arc::clone(&hasher);
        let thread = Builder::new().name("hash-records".to_owned());
        if let Ok(thread) = thread.spawn(move || take_leaves(&for_thread)) {
            self.hashing.push_back(thread);
            return;
        }
        // The system has no thread left.
        while !self.hashing.is_empty() {
            self.join_oldest_hasher();
        }
        self.leaves.append(&mut take_leaves(&hasher));
    }

    /// Waits for the thread with the first records.
    fn join_oldest_hasher(&mut self) {
        if let Some(thread) = self.hashing.pop_front() {
            let leaves = thread.join();
            let mut leaves = leaves.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
            self.leaves.append(&mut leaves);
        }
    }

    /// Hashes the pending records, and appends them to the record log.
    fn append_records(&mut self, id: PartitionId, batch: &mut Batch<'_>) {
        while !self.hashing.is_empty() {
            self.join_oldest_hasher();
        }
        self.leaves.append(&mut self.hasher.take_leaves());
        let log = &mut self.partition.header.log;
        let entries = self.entries.iter().zip(&self.leaves);
        for (((previous, row_key), leaf), index) in entries.zip(log.count().get()..) {
            let key = LogKey {
                partition: id,
                index: LeafIndex::new(index),
            };
            let value = LogEntry {
                leaf: *leaf,
                previous,
                key: row_key,
            };
            batch.put::<Log>(&key, &value);
        }
        let appended = log.append_leaves(&self.leaves, &mut |position, root| {
            let (level, index) = position.to_parts();
            if level.is_multiple_of(NODE_LEVELS) {
                let key = NodeKey {
                    partition: id,
                    level: u8::try_from(level).expect("a tree has at most 64 levels"),
                    index,
                };
                batch.put::<Nodes>(&key, &HashValue(root));
            }
        });
        assert!(appended, "no log reaches 2^64 records");
    }
}

fn take_leaves(hasher: &Mutex<LeafHasher>) -> Vec<Hash> {
    let mut hasher = hasher.lock().unwrap_or_else(PoisonError::into_inner);
    hasher.take_leaves()
}

fn has_values_besides_key(schema: &HashedSchema, values: &[u8]) -> bool {
    let columns = schema.schema.fields.iter();
    let columns = columns.flat_map(|field| field.columns.iter());
    let mut values = columns.zip(ColumnValues::new(values));
    values.any(|(column, value)| column.key_position == 0 && value != Ok(None))
}

impl<'a> StoredRow<'a> {
    /// Returns everything from which the leaf of the record follows.
    pub(crate) fn to_content(self, schema: &HashedSchema) -> RecordContent<'a> {
        RecordContent {
            head: RecordHead::new(
                self.operation,
                self.ends_transaction,
                schema.hash,
                self.transaction,
                self.time,
                self.previous,
            ),
            salts: self.salts,
            columns: self.values,
        }
    }
}

/// Function that gets the key and value of a row or index entry, and returns whether to go on.
type VisitEntry<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> Result<bool, RowError>;

/// Rows of one partition, as the commands of the group leave them.
struct PartitionRows<'group, 'database, 'r> {
    group: &'group CommitGroup<'database>,
    id: PartitionId,
    pending: &'group PendingPartition,
    /// Rows that the writes of the command replace, in their order.
    replaced: &'group [ReplacedRow],
    reads: PointReader<'r>,
}

impl PartitionRows<'_, '_, '_> {
    fn read<T>(
        &mut self,
        key: &Key,
        take: impl FnOnce(&[u8]) -> Result<T, RowError>,
    ) -> Result<Option<T>, ReadError> {
        let at = PartitionKey {
            partition: self.id,
            key: key.as_bytes(),
        };
        let current = &self.group.current;
        current.read::<Current, _>(&mut self.reads, at, take)
    }

    /// Passes the rows and index entries within bounds to `visit`, until it returns `false`. Those
    /// of the group come first.
    fn visit_range(&self, bounds: KeyBounds, visit: VisitEntry<'_>) -> Result<(), ReadError> {
        let CommitGroup {
            current, reader, ..
        } = self.group;
        let from = (Bound::Included(bounds.start()), Bound::Unbounded);
        for (key, row) in current.0.range::<[u8], _>(from) {
            let at = PartitionKey::read(key).expect("it was encoded by this module");
            if !bounds.contains(key) {
                break;
            }
            let Some(value) = row else { continue };
            let visited = visit(at.key, value);
            if !visited.map_err(|damage| corrupt_row::<Current>(&at, damage))? {
                return Ok(());
            }
        }
        let mut cursor = reader.scan::<Current>(bounds, ScanKind::Cached);
        loop {
            let goes_on = cursor.row::<Current, _>(|found, value| {
                // Rows in the overlay were visited above, or are deleted.
                let is_changed = current.0.contains_key(&encode_key(&found));
                Ok(is_changed || visit(found.key, value.0)?)
            })?;
            if goes_on != Some(true) {
                return Ok(());
            }
            cursor.next();
        }
    }
}

impl PartitionReader for PartitionRows<'_, '_, '_> {
    type Error = ReadError;

    fn row_version(&mut self, key: &Key) -> Result<Option<LeafIndex>, ReadError> {
        self.read(key, |row| Ok(StoredRow::read(row)?.version))
    }

    fn replaced_version(
        &mut self,
        position: usize,
        write: &Write,
    ) -> Result<Option<LeafIndex>, ReadError> {
        let row = self.replaced[position].as_deref();
        let version = row.map(|row| StoredRow::read(row).map(|row| row.version));
        version.transpose().map_err(|damage| {
            let key = partition_key(self.id, write);
            corrupt_row::<Current>(&key, damage)
        })
    }

    fn index_entry(&mut self, key: &Key) -> Result<Option<Key>, ReadError> {
        self.read(key, |target| {
            let row = IndexTarget::decode(key.as_bytes(), target)?;
            Key::new(row).map_err(|_| RowError::Length)
        })
    }

    fn visit_keys(
        &mut self,
        prefix: &Key,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(), ReadError> {
        let bounds = self.id.prefix_bounds(prefix.as_bytes());
        self.visit_range(bounds, &mut |key, _| Ok(visit(key)))
    }

    fn visit_indexed_rows(
        &mut self,
        start: &Key,
        end: &Key,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<(), ReadError> {
        let bounds = self.id.bounds_between(start.as_bytes(), end.as_bytes());
        self.visit_range(bounds, &mut |entry, target| {
            Ok(visit(&IndexTarget::decode(entry, target)?))
        })
    }

    fn visit_changed_rows(
        &mut self,
        since: LeafCount,
        visit: &mut dyn FnMut(&[u8]) -> bool,
    ) -> Result<bool, ReadError> {
        if since < self.pending.partition.header.oldest {
            return Ok(false);
        }
        let start = LogKey {
            partition: self.id,
            index: LeafIndex::new(since.get()),
        };
        let mut cursor = self
            .group
            .reader
            .scan::<Log>(start.onward(), ScanKind::Cached);
        loop {
            let goes_on = cursor.row::<Log, _>(|found, entry| {
                if found.partition != self.id {
                    return Ok(None);
                }
                // An erased record may have changed any row.
                Ok(Some(entry.key.map(&mut *visit)))
            })?;
            match goes_on.flatten() {
                Some(Some(true)) => cursor.next(),
                Some(Some(false)) => return Ok(true),
                Some(None) => return Ok(false),
                None => break,
            }
        }
        // An erasure has a group of its own, so these records have their keys.
        let entries = self.pending.entries.iter();
        let mut keys = entries.filter_map(|(_, key)| key);
        keys.all(visit);
        Ok(true)
    }
}
