//! A durable set of column families with atomic batches.
//!
//! A [`KvDatabase`] knows nothing about its rows except one: the [metadata](DatabaseMetadata),
//! which every batch updates. The metadata contains the number of writes, by which recovery
//! detects lost ones.

use std::marker::PhantomData;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError, RwLock};

use pyralog_primitives::codec::Canonical;
use pyralog_primitives::{ByteCount, Hash};

use crate::engine::{Batch, Durability, Engine, KvSnapshot, Reader, is_corruption};
use crate::error::{OpenError, ReadError, StoreStopped};
use crate::family::Family;
use crate::files::{AcknowledgedFile, DirContents, Layout, lock_store, make_dir};
use crate::options::{Options, SharedOptions};
use crate::recovery::recover;
use crate::rows::{RowError, RowKey, RowValue, Rows};

/// Kind of a database, as recorded in its directory.
#[derive(Clone, Copy, Debug)]
pub struct DatabaseKind {
    /// First line of the file `STORE`.
    pub magic: &'static str,
    /// Format version that this program writes.
    pub format: u32,
    /// Advice to the operator of a database with an older format.
    pub older_format_remedy: &'static str,
    /// Name of the id, such as `genesis`.
    pub id_name: &'static str,
    /// All column families, [`Family::META`] included.
    pub families: &'static [Family],
}

/// Metadata of a database: one row that every batch updates, so that it is always consistent
/// with the other rows.
pub trait DatabaseMetadata: Canonical + Copy + Send + Sync + 'static {
    /// Kind of the database.
    const KIND: DatabaseKind;

    /// Returns the id of the database, which is also recorded in its directory.
    fn id(&self) -> Hash;

    /// Returns the number of batches written since the database was created.
    fn write_count(&self) -> u64;

    /// Sets the number of batches written.
    #[must_use]
    fn with_write_count(self, count: u64) -> Self;
}

/// The metadata row.
pub struct Meta<M>(PhantomData<M>);

impl<M: DatabaseMetadata> Rows for Meta<M> {
    const FAMILY: Family = Family::META;
    type Key<'a> = MetaKey;
    type Value<'a> = MetaValue<M>;
}

/// Metadata as the value of a row.
pub struct MetaValue<M>(pub(crate) M);

impl<M: DatabaseMetadata> RowValue<'_> for MetaValue<M> {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(&self.0.encode());
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        Ok(Self(M::decode(row)?))
    }
}

/// Key of the metadata row.
pub struct MetaKey;

const META_KEY: &[u8] = b"standing";

impl RowKey<'_> for MetaKey {
    fn write(&self, row: &mut Vec<u8>) {
        row.extend_from_slice(META_KEY);
    }

    fn read(row: &[u8]) -> Result<Self, RowError> {
        if row == META_KEY {
            Ok(Self)
        } else {
            Err(RowError::Invalid)
        }
    }
}

/// Reads the metadata.
pub(crate) fn read_metadata<M: DatabaseMetadata>(reader: &Reader<'_>) -> Result<M, ReadError> {
    reader.get_required::<Meta<M>, _>(&MetaKey, |value| Ok(value.0))
}

/// Column families on disk, or in memory. Any number of threads can read concurrently with
/// one writer; writers are serialized.
pub struct KvDatabase<M> {
    pub(crate) engine: Arc<Engine>,
    pub(crate) layout: Layout,
    pub(crate) options: Options,
    /// Metadata after the last write, for readers that need no snapshot.
    metadata: RwLock<M>,
    writer: Mutex<Writer>,
    stopped: OnceLock<StoreStopped>,
    pub(crate) is_purge_canceled: AtomicBool,
    /// Disk space of the admitted writes that are in progress.
    pub(crate) claimed_bytes: AtomicU64,
}

/// State that only the current writer accesses.
pub struct Writer {
    /// `None` in memory.
    acknowledged: Option<AcknowledgedFile>,
    /// Number of rows that pruning has deleted since the last compaction.
    pub(crate) removed_rows: usize,
}

/// Free disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskSpace {
    /// The free space covers the reserve.
    Enough {
        /// Free bytes.
        free: ByteCount,
    },
    /// The free space is below the reserve: the node should stop accepting transactions.
    /// Commits continue until one fails.
    Low {
        /// Free bytes.
        free: ByteCount,
        /// Configured reserve.
        reserve: ByteCount,
    },
}

impl<M: DatabaseMetadata> KvDatabase<M> {
    /// Opens a database, or creates it if the directory is empty. An existing database must
    /// have the id of `initial` if `has_known_id` is set.
    ///
    /// An error leaves every file except `LOCK` unchanged.
    pub fn open(
        dir: &Path,
        initial: M,
        has_known_id: bool,
        options: Options,
    ) -> Result<Self, OpenError> {
        let layout = Layout::new(dir, M::KIND);
        let expected = has_known_id.then(|| initial.id());
        match layout.inspect()? {
            DirContents::Store => {
                layout.check_store_file(expected)?;
            }
            DirContents::NoStore => make_dir(dir)?,
        }
        let lock = lock_store(&layout)?;
        let shared = SharedOptions::of(&options);
        // Inspect the directory again: another process may have created the database before
        // this one got the lock.
        let (acknowledged, id) = match layout.inspect()? {
            DirContents::Store => {
                let id = layout.check_store_file(expected)?;
                (recover::<M>(&layout, &shared)?, id)
            }
            DirContents::NoStore => {
                create(&layout, &shared, initial)?;
                (AcknowledgedFile::open(&layout)?, initial.id())
            }
        };
        let engine = Engine::open(&layout.rocksdb_dir(), M::KIND.families, &shared, lock);
        let engine = engine.map_err(|error| engine_error(&layout, &error))?;
        let metadata: M = read_metadata(&engine.reader())?;
        if metadata.id() != id {
            // Files of different databases were mixed.
            return Err(OpenError::CorruptFile {
                path: layout.rocksdb_dir(),
                cause: format!("it has {} {}", M::KIND.id_name, metadata.id()),
            });
        }
        Ok(Self::new(
            engine,
            layout,
            options,
            Some(acknowledged),
            metadata,
        ))
    }

    /// Creates an empty database in memory.
    pub fn in_memory(initial: M, options: Options) -> Result<Self, ReadError> {
        let engine = Engine::in_memory(M::KIND.families, &SharedOptions::of(&options))
            .map_err(|error| crate::engine::unreadable(Family::META, &error))?;
        let layout = Layout::new(Path::new("(memory)"), M::KIND);
        Ok(Self::new(engine, layout, options, None, initial))
    }

    /// Reports whether a directory contains a database of this kind, without opening it.
    pub fn exists(dir: &Path) -> Result<bool, OpenError> {
        let layout = Layout::new(dir, M::KIND);
        let exists = layout.inspect()? == DirContents::Store;
        if exists {
            layout.check_store_file(None)?;
        }
        Ok(exists)
    }

    fn new(
        engine: Engine,
        layout: Layout,
        options: Options,
        acknowledged: Option<AcknowledgedFile>,
        metadata: M,
    ) -> Self {
        Self {
            engine: Arc::new(engine),
            layout,
            options,
            metadata: RwLock::new(metadata),
            writer: Mutex::new(Writer {
                acknowledged,
                removed_rows: 0,
            }),
            stopped: OnceLock::new(),
            is_purge_canceled: AtomicBool::new(false),
            claimed_bytes: AtomicU64::new(0),
        }
    }

    /// Returns the directory; `None` for a database in memory.
    pub fn dir(&self) -> Option<&Path> {
        let is_on_disk = !self.engine.is_in_memory();
        is_on_disk.then_some(self.layout.dir.as_path())
    }

    /// Returns the options with which the database was opened.
    pub fn options(&self) -> &Options {
        &self.options
    }

    /// Returns the cause if the database has stopped writing.
    pub fn stopped(&self) -> Option<&StoreStopped> {
        self.stopped.get()
    }

    /// Returns the free space on the disk of the database.
    pub fn disk_space(&self) -> std::io::Result<DiskSpace> {
        let disk = rustix::fs::statvfs(&self.layout.dir)?;
        let free = ByteCount::new(disk.f_bavail.saturating_mul(disk.f_frsize));
        let reserve = self.options.reserve;
        Ok(if free >= reserve {
            DiskSpace::Enough { free }
        } else {
            DiskSpace::Low { free, reserve }
        })
    }

    /// Returns the metadata after the last write.
    pub fn metadata(&self) -> M {
        // No code panics while it holds this lock: the value is only copied.
        *self.metadata.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a reader of the latest data.
    pub fn reader(&self) -> Reader<'_> {
        self.engine.reader()
    }

    /// Returns a snapshot of all data, with the metadata. It keeps the files open.
    pub fn snapshot(&self) -> Result<(KvSnapshot, M), ReadError> {
        let snapshot = KvSnapshot::of(&self.engine);
        let metadata = read_metadata(&snapshot.reader())?;
        Ok((snapshot, metadata))
    }

    /// Creates an empty write batch.
    pub fn batch(&self) -> Batch<'_> {
        self.engine.batch()
    }

    /// Creates an empty write batch for about `bytes` bytes.
    pub fn batch_with_capacity(&self, bytes: usize) -> Batch<'_> {
        self.engine.batch_with_capacity(bytes)
    }

    /// Locks the writer. Fails if an earlier write failed.
    pub fn writer(&self) -> Result<MutexGuard<'_, Writer>, StoreStopped> {
        // A batch that a panic interrupted was not written, so poisoning is harmless.
        let writer = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        match self.stopped.get() {
            None => Ok(writer),
            Some(stopped) => Err(stopped.clone()),
        }
    }

    /// Writes a batch with the new metadata. After a failure the database is stopped and
    /// writes nothing any more.
    pub fn write(
        &self,
        writer: &mut Writer,
        mut batch: Batch<'_>,
        next: M,
        durability: Durability,
        doing: impl FnOnce() -> String,
    ) -> Result<(), StoreStopped> {
        let count = next.write_count() + 1;
        let next = next.with_write_count(count);
        batch.put::<Meta<M>>(&MetaKey, &MetaValue(next));
        if let Err(error) = self.engine.write(batch, durability) {
            return Err(self.stop(doing(), &error));
        }
        *self
            .metadata
            .write()
            .unwrap_or_else(PoisonError::into_inner) = next;
        if durability == Durability::Synced
            && let Some(acknowledged) = &writer.acknowledged
            && let Err(error) = acknowledged.write(count)
        {
            // This batch is durable, but later writes must fail.
            self.stop("counting an acknowledged write".to_owned(), &error);
        }
        Ok(())
    }

    /// Stops the database: all later writes fail with this cause, or an earlier one.
    pub(crate) fn stop(&self, doing: String, cause: &impl ToString) -> StoreStopped {
        let cause = cause.to_string();
        self.stopped
            .get_or_init(|| StoreStopped { doing, cause })
            .clone()
    }

    /// Flushes all memtables, so that the next start has no log to replay. A database that is
    /// dropped without this call loses nothing.
    pub fn close(self) -> Result<(), StoreStopped> {
        let _writer = self.writer()?;
        self.engine
            .flush()
            .map_err(|error| self.stop("closing the store".to_owned(), &error))
    }
}

/// Creates an empty database.
fn create<M: DatabaseMetadata>(
    layout: &Layout,
    shared: &SharedOptions,
    initial: M,
) -> Result<(), OpenError> {
    layout.start_creation()?;
    let write = || {
        let engine = Engine::create(&layout.new_rocksdb_dir(), M::KIND.families, shared)?;
        let mut batch = engine.batch();
        batch.put::<Meta<M>>(&MetaKey, &MetaValue(initial));
        engine.write(batch, Durability::Synced)
    };
    write().map_err(|error| engine_error(layout, &error))?;
    layout.finish_creation(initial.id(), initial.write_count())
}

/// Converts an engine error that concerns the whole database.
pub(crate) fn engine_error(layout: &Layout, error: &rocksdb::Error) -> OpenError {
    let path = layout.rocksdb_dir();
    if is_corruption(error) {
        let cause = error.to_string();
        OpenError::CorruptFile { path, cause }
    } else {
        OpenError::Io {
            doing: "opening",
            path,
            source: std::io::Error::other(error.to_string()),
        }
    }
}
