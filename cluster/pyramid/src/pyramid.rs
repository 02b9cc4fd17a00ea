//! The [`Pyramid`]: partitions, and the queue of commands.

use std::collections::BTreeMap;
use std::io::{self, BufWriter, Write};
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock, mpsc};
use std::thread::{Builder, JoinHandle};
use std::time::{SystemTime, UNIX_EPOCH};

use pyralog_io::file::rename_durably;
use pyralog_kv::{
    Batch, CheckpointError, DatabaseMetadata as _, DiskFull, Durability, KeyBounds, KvDatabase,
    Options, ReadError, Reader, RowError, RowValue, ScanKind, SpaceClaim, StoreStopped,
};
use pyralog_primitives::{Domain, DomainHasher, Hash, LeafCount, TimestampMs};
use pyralog_types::command::{COMMAND_BYTES_MAX, Command, TableId};
use pyralog_types::{IndexId, KeyBuilder};
use tokio::sync::{Semaphore, oneshot};

use crate::archive::ArchiveState;
use crate::committer::{self, Request};
use crate::error::{CommitError, MaintenanceError, OpenError, SnapshotError};
use crate::header::{ClusterId, Metadata, PartitionHeader, PartitionId};
use crate::latest_records::LatestOfPartitions;
use crate::purge::{self, Purge};
use crate::replication::CommandLog;
use crate::rows::{Current, PartitionKey, Partitions, StoredRow};
use crate::schemas::Schemas;
use crate::snapshot::PartitionSnapshot;

/// Maximum time by which a command may be ahead of the clock. Too low: commands of a machine whose
/// clock is slightly ahead are rejected. Too high: records have a wrong time.
const CLOCK_SKEW_MAX_MS: u64 = 10_000;
/// Memory for queued commands. Too low: long commands wait for each other. Too high: clients can
/// take more memory.
const QUEUE_KIBIBYTES_MAX: u32 = 64 * 1024;
/// Maximum number of queued commands. Too low: groups stay small under load. Too high: clients wait
/// for long instead of being slowed down.
const QUEUE_COUNT_MAX: u32 = 1_024;

/// Buffer between the encoder and the hasher of a command. Too low: more calls. Too high: short commands take more
/// memory.
const HASH_BUFFER_BYTES: usize = 8 * 1024;

/// Result of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Applied {
    /// Version of the partition after the command.
    pub version: LeafCount,
}

/// State of a partition that its next command needs.
#[derive(Clone, Debug)]
pub(crate) struct Partition {
    pub(crate) header: PartitionHeader,
    pub(crate) schemas: Arc<Schemas>,
}

/// State that the committer and the readers share.
pub(crate) struct Shared {
    pub(crate) database: KvDatabase<Metadata>,
    /// State after the last group. Held while a group is applied.
    partitions: Mutex<BTreeMap<PartitionId, Partition>>,
    /// Schemas, for readers. Published before the rows are written, so that a snapshot always
    /// has the schemas of its rows.
    schemas: RwLock<BTreeMap<PartitionId, Arc<Schemas>>>,
    latest: Mutex<LatestSnapshots>,
    pub(crate) purge: Purge,
    pub(crate) archive: Arc<ArchiveState>,
}

/// Snapshots that all readers share until the next write.
#[derive(Default)]
struct LatestSnapshots {
    /// Number of writes that they contain at least.
    write_count: u64,
    snapshots: BTreeMap<PartitionId, PartitionSnapshot>,
}

impl Shared {
    pub(crate) fn partitions(&self) -> MutexGuard<'_, BTreeMap<PartitionId, Partition>> {
        // A group that a panic interrupted has changed nothing.
        self.partitions
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn publish_schemas(&self, id: PartitionId, schemas: Arc<Schemas>) {
        let mut published = self.schemas.write().unwrap_or_else(PoisonError::into_inner);
        published.insert(id, schemas);
    }

    pub(crate) fn schemas(&self, id: PartitionId) -> Option<Arc<Schemas>> {
        let published = self.schemas.read().unwrap_or_else(PoisonError::into_inner);
        published.get(&id).map(Arc::clone)
    }

    /// Drops the snapshots that readers share. No statement needs them between two writes.
    pub(crate) fn drop_snapshots(&self) {
        self.latest().snapshots.clear();
    }

    fn latest(&self) -> MutexGuard<'_, LatestSnapshots> {
        self.latest.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a snapshot with all writes that have completed.
    pub(crate) fn snapshot(
        self: &Arc<Self>,
        id: PartitionId,
    ) -> Result<PartitionSnapshot, SnapshotError> {
        let mut latest = self.latest();
        // Counted before the snapshot is taken, which may contain more.
        let write_count = self.database.metadata().write_count();
        if latest.write_count != write_count {
            *latest = LatestSnapshots {
                write_count,
                snapshots: BTreeMap::new(),
            };
        }
        if let Some(snapshot) = latest.snapshots.get(&id) {
            return Ok(snapshot.clone());
        }
        let snapshot = PartitionSnapshot::new(self, id)?;
        latest.snapshots.insert(id, snapshot.clone());
        Ok(snapshot)
    }

    pub(crate) fn write(
        &self,
        batch: Batch<'_>,
        durability: Durability,
        doing: &str,
    ) -> Result<(), StoreStopped> {
        let mut writer = self.database.writer()?;
        let metadata = self.database.metadata();
        let written = self
            .database
            .write(&mut writer, batch, metadata, durability, || {
                doing.to_owned()
            });
        // Old snapshots would keep replaced data on the disk.
        self.drop_snapshots();
        written
    }
}

/// All partitions of a node. See the [crate].
pub struct Pyramid {
    pub(crate) shared: Arc<Shared>,
    /// `None` only while the pyramid is dropped.
    requests: Option<mpsc::SyncSender<Request>>,
    queue_memory: Arc<Semaphore>,
    committer: Option<JoinHandle<()>>,
    /// Thread that repeats purges, and ends when the sender is dropped.
    purger: Option<(mpsc::SyncSender<()>, JoinHandle<()>)>,
    pub(crate) latest_records: Mutex<LatestOfPartitions>,
    pub(crate) log: OnceLock<Arc<dyn CommandLog>>,
    /// Held shared while a command is replicated, and exclusively while a commitment to the latest records is.
    pub(crate) replication_lock: tokio::sync::RwLock<()>,
}

impl Pyramid {
    /// Opens the database in a directory, or creates one with a new cluster id if the directory
    /// is empty.
    pub fn open(dir: &Path, options: Options) -> Result<Self, OpenError> {
        let initial = Metadata::new(random_cluster_id()?);
        Self::start(KvDatabase::open(dir, initial, false, options)?)
    }

    /// Opens the database of a cluster with this id in a directory, or creates it if the directory is
    /// empty.
    pub fn open_member(
        dir: &Path,
        cluster: ClusterId,
        options: Options,
    ) -> Result<Self, OpenError> {
        Self::start(KvDatabase::open(
            dir,
            Metadata::new(cluster),
            true,
            options,
        )?)
    }

    /// Returns the failure of the disk after which the store refuses writes, if there was one.
    pub fn stopped(&self) -> Option<&StoreStopped> {
        self.shared.database.stopped()
    }

    /// Admits a command of this length if the disk has room for it.
    pub fn claim_space(&self, length: usize) -> Result<SpaceClaim<'_>, DiskFull> {
        self.shared.database.claim_space(length)
    }

    /// Admits work that frees disk space in the end.
    pub fn check_space_for_cleanup(&self) -> Result<(), DiskFull> {
        self.shared.database.check_space_for_cleanup()
    }

    /// Opens the database in a directory that must contain one.
    pub fn open_existing(dir: &Path, options: Options) -> Result<Self, OpenError> {
        if KvDatabase::<Metadata>::exists(dir)? {
            return Self::open(dir, options);
        }
        let dir = dir.to_owned();
        Err(OpenError::Missing { dir })
    }

    /// Creates a database that exists only in memory.
    pub fn in_memory(options: Options) -> Result<Self, OpenError> {
        let initial = Metadata::new(random_cluster_id()?);
        Self::start(KvDatabase::in_memory(initial, options)?)
    }

    fn start(database: KvDatabase<Metadata>) -> Result<Self, OpenError> {
        let partitions = load_partitions(&database)?;
        let schemas = partitions.iter();
        let schemas = schemas.map(|(id, partition)| (*id, Arc::clone(&partition.schemas)));
        let shared = Arc::new(Shared {
            database,
            schemas: RwLock::new(schemas.collect()),
            purge: Purge::new(&partitions),
            partitions: Mutex::new(partitions),
            latest: Mutex::default(),
            archive: Arc::default(),
        });
        let (requests, queue) = mpsc::sync_channel(QUEUE_COUNT_MAX as usize);
        let of_committer = Arc::clone(&shared);
        let committer = Builder::new()
            .name("pyramid".to_owned())
            .spawn(move || committer::run(&of_committer, queue))
            .expect("the system allows a few threads");
        Ok(Self {
            shared,
            requests: Some(requests),
            queue_memory: Arc::new(Semaphore::new(QUEUE_KIBIBYTES_MAX as usize)),
            committer: Some(committer),
            purger: None,
            latest_records: Mutex::default(),
            log: OnceLock::new(),
            replication_lock: tokio::sync::RwLock::default(),
        })
    }

    /// Starts a thread that purges erased rows if this was interrupted. For servers: it may rewrite large
    /// files.
    pub fn start_purger(&mut self) {
        let (stop, stopped) = mpsc::sync_channel(1);
        let shared = Arc::clone(&self.shared);
        let purger = Builder::new()
            .name("purge".to_owned())
            .spawn(move || purge::run(&shared, &stopped))
            .expect("the system allows a few threads");
        self.purger = Some((stop, purger));
    }

    /// Returns the id of the cluster.
    pub fn cluster(&self) -> ClusterId {
        self.shared.database.metadata().cluster
    }

    /// Creates an empty partition durably.
    pub fn create_partition(&self) -> Result<PartitionId, StoreStopped> {
        let mut partitions = self.shared.partitions();
        let last = partitions.last_key_value();
        let id = PartitionId::new(last.map_or(0, |(id, _)| id.get() + 1));
        let partition = Partition {
            header: PartitionHeader::default(),
            schemas: Arc::new(Schemas::new(self.cluster())),
        };
        let mut batch = self.shared.database.batch();
        batch.put::<Partitions>(&id, &partition.header);
        self.shared
            .write(batch, Durability::Synced, "creating a partition")?;
        self.shared
            .publish_schemas(id, Arc::clone(&partition.schemas));
        partitions.insert(id, partition);
        Ok(id)
    }

    /// Returns the ids of all partitions.
    pub fn partition_ids(&self) -> Vec<PartitionId> {
        let schemas = self.shared.schemas.read();
        let schemas = schemas.unwrap_or_else(PoisonError::into_inner);
        schemas.keys().copied().collect()
    }

    /// Applies a command. Returns once its changes are durable.
    ///
    /// If the future is dropped, the command may be applied all the same.
    pub async fn commit(
        &self,
        partition: PartitionId,
        command: Command,
    ) -> Result<Applied, CommitError> {
        command.validate()?;
        check_clock(command.time)?;
        let length = borsh::object_length(&command).unwrap_or(usize::MAX);
        if length > COMMAND_BYTES_MAX {
            return Err(CommitError::TooLong);
        }
        let archive = self.recall_erased(partition, &command).await?;
        if let Some(log) = self.log.get() {
            let _shared = self.replication_lock.read().await;
            let term = archive
                .as_ref()
                .and_then(|archive| archive.term)
                .map_or_else(|| log.term(), Ok)?;
            return self.replicate(&**log, term, &command).await;
        }
        let hash = hash_command(&command);
        // The minimum also limits the number of commands, so that the queue is never full.
        let least = QUEUE_KIBIBYTES_MAX / QUEUE_COUNT_MAX;
        let kibibytes = u32::try_from(length / 1024 + 1).unwrap_or(u32::MAX);
        let memory = Arc::clone(&self.queue_memory);
        let memory = memory.acquire_many_owned(kibibytes.clamp(least, QUEUE_KIBIBYTES_MAX));
        let (reply, response) = oneshot::channel();
        let request = Request {
            partition,
            command,
            hash,
            bytes: length,
            reply,
            archive,
            _memory: memory.await.map_err(|_| CommitError::Closed)?,
        };
        let requests = self.requests.as_ref().ok_or(CommitError::Closed)?;
        let sent = requests.try_send(request);
        sent.map_err(|_| CommitError::Closed)?;
        response.await.map_err(|_| CommitError::Closed)?
    }

    /// Like [`Self::commit`], for threads without an async runtime.
    pub fn commit_blocking(
        &self,
        partition: PartitionId,
        command: Command,
    ) -> Result<Applied, CommitError> {
        futures::executor::block_on(self.commit(partition, command))
    }

    /// Reads the latest version of a row.
    pub fn get<T>(
        &self,
        partition: PartitionId,
        key: &[u8],
        take: impl FnOnce(StoredRow<'_>) -> T,
    ) -> Result<Option<T>, ReadError> {
        let key = PartitionKey { partition, key };
        let reader = self.shared.database.reader();
        reader.get::<Current, _>(&key, |row| StoredRow::read(row.0).map(take))
    }

    /// Returns a snapshot of a partition. If it is replicated, other members may have newer rows.
    pub fn snapshot(&self, partition: PartitionId) -> Result<PartitionSnapshot, SnapshotError> {
        self.shared.snapshot(partition)
    }

    /// Creates an independent copy of the database in a new directory, as it is now. On the same
    /// file system the files are hard links, so it takes little time and space. Commits wait
    /// meanwhile. The copy of a replicated database has its position; [detach](Self::detach) it.
    pub fn checkpoint(&self, dir: &Path) -> Result<(), CheckpointError> {
        self.shared.database.checkpoint(dir)
    }
}

/// Hashes the encoding of a command without keeping it: it can be long.
pub(crate) fn hash_command(command: &Command) -> Hash {
    struct Writer(DomainHasher);

    impl Write for Writer {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.update(bytes);
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    let writer = Writer(Domain::DatabaseCommand.hasher());
    let mut writer = BufWriter::with_capacity(HASH_BUFFER_BYTES, writer);
    let written = borsh::to_writer(&mut writer, command).and_then(|()| writer.flush());
    written.expect("a hasher accepts every byte, and lengths are within u32");
    writer.get_ref().0.finish()
}

/// The time of a partition never decreases, so a clock that is ahead would make all others seem
/// late. Only the proposer checks this: members may apply a command much later.
fn check_clock(time: TimestampMs) -> Result<(), CommitError> {
    let now = clock_time();
    if time.get() <= now.get().saturating_add(CLOCK_SKEW_MAX_MS) {
        Ok(())
    } else {
        Err(CommitError::ClockAhead { time, now })
    }
}

pub(crate) fn clock_time() -> TimestampMs {
    let now = SystemTime::now().duration_since(UNIX_EPOCH);
    let now = now.map_or(0, |now| u64::try_from(now.as_millis()).unwrap_or(u64::MAX));
    TimestampMs::new(now)
}

impl Pyramid {
    /// Creates a [detached](Self::detach) copy of the database in a new directory. It gets its name only when it is
    /// complete: before, it shares the archive, and an erasure in it would delete the files of the original.
    pub fn back_up<E>(&self, dir: &Path) -> Result<(), E>
    where
        E: From<CheckpointError> + From<OpenError> + From<MaintenanceError>,
    {
        if std::fs::symlink_metadata(dir).is_ok() {
            let dir = dir.to_owned();
            return Err(CheckpointError::Exists { dir }.into());
        }
        let incomplete = dir.with_extension("incomplete");
        // The copy reads the archive, from which an erasure would delete files.
        let _guard = self.lock_archive();
        self.checkpoint(&incomplete)?;
        Self::open_existing(&incomplete, Options::default())?.detach()?;
        rename_durably(&incomplete, dir).map_err(|error| {
            let cause = format!("cannot rename {}: {error}", incomplete.display());
            CheckpointError::Engine { cause }.into()
        })
    }
}

impl Drop for Pyramid {
    fn drop(&mut self) {
        self.requests = None;
        if let Some(committer) = self.committer.take() {
            // A panic was reported by the thread itself.
            let _ = committer.join();
        }
        if let Some((stop, purger)) = self.purger.take() {
            drop(stop);
            self.shared.database.cancel_purge();
            let _ = purger.join();
        }
    }
}

fn random_cluster_id() -> Result<ClusterId, OpenError> {
    let mut id = [0; Hash::BYTES];
    getrandom::fill(&mut id).map_err(OpenError::Random)?;
    Ok(ClusterId::new(Hash::new(id)))
}

fn load_partitions(
    database: &KvDatabase<Metadata>,
) -> Result<BTreeMap<PartitionId, Partition>, ReadError> {
    let reader = database.reader();
    let mut partitions = BTreeMap::new();
    let mut cursor = reader.scan::<Partitions>(KeyBounds::whole_family(), ScanKind::Cached);
    while let Some((id, header)) = cursor.row::<Partitions, _>(|id, header| Ok((id, header)))? {
        let cluster = database.metadata().cluster;
        let schemas = Arc::new(load_schemas(&reader, cluster, id)?);
        partitions.insert(id, Partition { header, schemas });
        cursor.next();
    }
    Ok(partitions)
}

/// Reads the table of schemas.
pub(crate) fn load_schemas(
    reader: &Reader<'_>,
    cluster: ClusterId,
    partition: PartitionId,
) -> Result<Schemas, ReadError> {
    let index = IndexId {
        table: TableId::SCHEMAS.get(),
        index: 0,
    };
    let prefix = KeyBuilder::new(index).into_bytes();
    let mut schemas = Schemas::new(cluster);
    let mut cursor = reader.scan::<Current>(partition.prefix_bounds(&prefix), ScanKind::Cached);
    loop {
        let found = cursor.row::<Current, _>(|_, row| {
            let row = StoredRow::read(row.0)?;
            let schema = schemas.read_schema(row.values).ok_or(RowError::Invalid)?;
            Ok((row.version, schema))
        })?;
        let Some((record, schema)) = found else {
            return Ok(schemas);
        };
        schemas.add(record, schema);
        cursor.next();
    }
}
