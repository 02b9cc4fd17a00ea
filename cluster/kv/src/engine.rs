//! Typed access to the storage engine (`RocksDB`).

use std::path::Path;
use std::sync::Arc;

use pyralog_io::lock::LockFile;
use pyralog_primitives::codec::Canonical;
use rocksdb::properties::{CUR_SIZE_ACTIVE_MEM_TABLE, NUM_IMMUTABLE_MEM_TABLE};
use rocksdb::{
    ColumnFamily, ColumnFamilyDescriptor, DB, DBPinnableSlice, DBRawIterator, Env, ErrorKind,
    FlushOptions, ReadOptions, ReadTier, WriteBatch, WriteOptions,
};

use crate::bounds::KeyBounds;
use crate::error::ReadError;
use crate::family::Family;
use crate::options::{SharedOptions, database_options, family_options, read_only_options};
use crate::rows::{CanonicalValue, RowError, RowKey, RowValue, Rows};

/// Minimum size of a write batch that triggers a flush, and of each memtable that is flushed. Too low:
/// small L0 files. Too high: slow reads after a bulk load.
const BULK_WRITE_BYTES_MIN: usize = 16 * 1024 * 1024;

/// Open database.
pub(crate) struct Engine {
    db: DB,
    families: &'static [Family],
    options: PointReadOptions,
    is_in_memory: bool,
    // Last, so that the files are closed before the lock is released.
    _lock: Option<LockFile>,
}

impl Engine {
    /// Creates a new database.
    pub(crate) fn create(
        dir: &Path,
        families: &'static [Family],
        shared: &SharedOptions,
    ) -> Result<Self, rocksdb::Error> {
        let mut options = database_options(shared);
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_error_if_exists(true);
        let db = DB::open_cf_descriptors(&options, dir, descriptors(families, shared))?;
        Ok(Self::new(db, families))
    }

    /// Creates a new database in memory.
    pub(crate) fn in_memory(
        families: &'static [Family],
        shared: &SharedOptions,
    ) -> Result<Self, rocksdb::Error> {
        let mut options = database_options(shared);
        options.set_env(&Env::mem_env()?);
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let db = DB::open_cf_descriptors(&options, "/memory", descriptors(families, shared))?;
        Ok(Self {
            is_in_memory: true,
            ..Self::new(db, families)
        })
    }

    /// Opens a database for writing. Holds the lock until the last reference is dropped.
    pub(crate) fn open(
        dir: &Path,
        families: &'static [Family],
        shared: &SharedOptions,
        lock: LockFile,
    ) -> Result<Self, rocksdb::Error> {
        let options = database_options(shared);
        let db = DB::open_cf_descriptors(&options, dir, descriptors(families, shared))?;
        Ok(Self {
            _lock: Some(lock),
            ..Self::new(db, families)
        })
    }

    /// Opens a database read-only, without writing any file.
    pub(crate) fn open_read_only(
        dir: &Path,
        families: &'static [Family],
        shared: &SharedOptions,
    ) -> Result<Self, rocksdb::Error> {
        let options = read_only_options(shared);
        let families_with_options = descriptors(families, shared);
        let db = DB::open_cf_descriptors_read_only(&options, dir, families_with_options, false)?;
        Ok(Self::new(db, families))
    }

    fn new(db: DB, families: &'static [Family]) -> Self {
        Self {
            db,
            families,
            options: PointReadOptions::new(None),
            is_in_memory: false,
            _lock: None,
        }
    }

    pub(crate) fn is_in_memory(&self) -> bool {
        self.is_in_memory
    }

    pub(crate) fn db(&self) -> &DB {
        &self.db
    }

    pub(crate) fn family(&self, family: Family) -> &ColumnFamily {
        self.db
            .cf_handle(family.name())
            .expect("all families are opened with the database")
    }

    /// Returns a reader of the latest data.
    pub(crate) fn reader(&self) -> Reader<'_> {
        Reader {
            engine: self,
            snapshot: None,
            options: &self.options,
        }
    }

    /// Creates an empty write batch.
    pub(crate) fn batch(&self) -> Batch<'_> {
        self.batch_with_capacity(0)
    }

    /// Creates an empty write batch for about `bytes` bytes.
    pub(crate) fn batch_with_capacity(&self, bytes: usize) -> Batch<'_> {
        Batch {
            engine: self,
            rows: WriteBatch::with_capacity_bytes(bytes),
            key: Vec::new(),
            value: Vec::new(),
        }
    }

    /// Applies a batch atomically.
    pub(crate) fn write(
        &self,
        batch: Batch<'_>,
        durability: Durability,
    ) -> Result<(), rocksdb::Error> {
        let mut options = WriteOptions::default();
        match durability {
            Durability::Synced => options.set_sync(true),
            Durability::WithNextSync => {}
            Durability::OnFlush => options.disable_wal(true),
        }
        let is_bulk = batch.bytes() >= BULK_WRITE_BYTES_MIN;
        self.db.write_opt(batch.rows, &options)?;
        if is_bulk {
            self.flush_large_memtables();
        }
        Ok(())
    }

    /// Starts to flush the memtables that a bulk write has filled. `RocksDB` would wait for the next
    /// write, and reads would search a large skip list until then.
    fn flush_large_memtables(&self) {
        let mut options = FlushOptions::default();
        options.set_wait(false);
        for family in self.families.iter().map(|family| self.family(*family)) {
            let property = |name| self.db.property_int_value_cf(family, name).ok().flatten();
            let is_large = property(CUR_SIZE_ACTIVE_MEM_TABLE) >= Some(BULK_WRITE_BYTES_MIN as u64);
            // The call would block until an earlier flush has finished.
            if is_large && property(NUM_IMMUTABLE_MEM_TABLE) == Some(0) {
                // The batch is written, so its caller must not fail. The next write reports an I/O error.
                let _ = self.db.flush_cf_opt(family, &options);
            }
        }
    }

    /// Flushes all memtables to files.
    pub(crate) fn flush(&self) -> Result<(), rocksdb::Error> {
        let families = self.families.iter().map(|family| self.family(*family));
        let families: Vec<&ColumnFamily> = families.collect();
        self.db.flush_cfs_opt(&families, &FlushOptions::default())
    }
}

/// Time at which a write becomes durable, so that it survives a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// When the write returns.
    Synced,
    /// With the next synced write, or earlier.
    WithNextSync,
    /// With the next flush of all families; the write skips the write-ahead log.
    OnFlush,
}

fn descriptors(families: &[Family], shared: &SharedOptions) -> Vec<ColumnFamilyDescriptor> {
    let describe = |family: &Family| {
        ColumnFamilyDescriptor::new(family.name(), family_options(*family, &shared.cache))
    };
    families.iter().map(describe).collect()
}

/// Converts an engine error during a read of a family.
pub(crate) fn unreadable(family: Family, error: &rocksdb::Error) -> ReadError {
    ReadError::Unreadable {
        family,
        cause: error.to_string(),
    }
}

/// Reports whether the engine detected corrupt files.
pub(crate) fn is_corruption(error: &rocksdb::Error) -> bool {
    error.kind() == ErrorKind::Corruption
}

fn corrupt_raw_row(family: Family, key: &[u8], damage: RowError) -> ReadError {
    use std::fmt::Write as _;
    let mut row = String::with_capacity(key.len() * 2);
    for byte in key {
        write!(row, "{byte:02x}").expect("a string takes every text");
    }
    ReadError::CorruptRow {
        family,
        row,
        damage,
    }
}

/// Returns the error for a corrupt row.
pub fn corrupt_row<R: Rows>(key: &R::Key<'_>, damage: RowError) -> ReadError {
    corrupt_raw_row(R::FAMILY, &key_bytes::<R>(key), damage)
}

/// Encodes a key.
fn key_bytes<R: Rows>(key: &R::Key<'_>) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(64);
    key.write(&mut bytes);
    bytes
}

/// Options of reads by key. Each read would otherwise allocate them.
struct PointReadOptions {
    anywhere: ReadOptions,
    in_memory: ReadOptions,
}

impl PointReadOptions {
    fn new(snapshot: Option<&rocksdb::Snapshot<'_>>) -> Self {
        let (mut anywhere, mut in_memory) = (ReadOptions::default(), ReadOptions::default());
        in_memory.set_read_tier(ReadTier::BlockCache);
        if let Some(snapshot) = snapshot {
            anywhere.set_snapshot(snapshot);
            in_memory.set_snapshot(snapshot);
        }
        Self {
            anywhere,
            in_memory,
        }
    }
}

self_cell::self_cell!(
    struct SnapshotCell {
        owner: Arc<Engine>,
        #[covariant]
        dependent: EngineSnapshot,
    }
);

struct EngineSnapshot<'engine> {
    snapshot: rocksdb::Snapshot<'engine>,
    options: PointReadOptions,
}

/// Data of all families at one moment; later writes do not change it.
///
/// It prevents the engine from reclaiming replaced values, so do not hold it for long.
pub struct KvSnapshot(SnapshotCell);

impl KvSnapshot {
    pub(crate) fn of(engine: &Arc<Engine>) -> Self {
        Self(SnapshotCell::new(Arc::clone(engine), |engine| {
            let snapshot = engine.db.snapshot();
            let options = PointReadOptions::new(Some(&snapshot));
            EngineSnapshot { snapshot, options }
        }))
    }

    /// Returns a reader of the data.
    pub fn reader(&self) -> Reader<'_> {
        let EngineSnapshot { snapshot, options } = self.0.borrow_dependent();
        Reader {
            engine: self.0.borrow_owner(),
            snapshot: Some(snapshot),
            options,
        }
    }
}

/// Reader of rows. All reads from a [`KvSnapshot`] are consistent.
pub struct Reader<'engine> {
    engine: &'engine Engine,
    snapshot: Option<&'engine rocksdb::Snapshot<'engine>>,
    options: &'engine PointReadOptions,
}

/// Result of a read that uses no files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemoryRead<T> {
    /// The row exists.
    Row(T),
    /// There is no row.
    Missing,
    /// The answer needs a file.
    NeedsFile,
}

/// Purpose of a [`Cursor`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScanKind {
    /// Reads some rows, which may be read again.
    Cached,
    /// Reads most rows of the family once, without replacing the cache.
    Bulk,
}

impl Reader<'_> {
    /// Reads the value under a key and decodes it with `take`.
    pub fn get<R: Rows, T>(
        &self,
        key: &R::Key<'_>,
        take: impl FnOnce(R::Value<'_>) -> Result<T, RowError>,
    ) -> Result<Option<T>, ReadError> {
        let key = key_bytes::<R>(key);
        let found = self.find::<R>(&key, &self.options.anywhere);
        let found = found.map_err(|error| unreadable(R::FAMILY, &error))?;
        let row = found.map(|value| take_value::<R, T>(&key, &value, take));
        row.transpose()
    }

    /// Same as [`Self::get`], but uses no files, so it never waits for the disk.
    pub fn get_from_memory<R: Rows, T>(
        &self,
        key: &R::Key<'_>,
        take: impl FnOnce(R::Value<'_>) -> Result<T, RowError>,
    ) -> Result<MemoryRead<T>, ReadError> {
        let key = key_bytes::<R>(key);
        match self.find::<R>(&key, &self.options.in_memory) {
            Ok(Some(value)) => take_value::<R, T>(&key, &value, take).map(MemoryRead::Row),
            Ok(None) => Ok(MemoryRead::Missing),
            Err(error) if error.kind() == ErrorKind::Incomplete => Ok(MemoryRead::NeedsFile),
            Err(error) => Err(unreadable(R::FAMILY, &error)),
        }
    }

    fn find<R: Rows>(
        &self,
        key: &[u8],
        options: &ReadOptions,
    ) -> Result<Option<DBPinnableSlice<'_>>, rocksdb::Error> {
        let family = self.engine.family(R::FAMILY);
        self.engine.db.get_pinned_cf_opt(family, key, options)
    }

    /// Same as [`Self::get`], but a missing row is an error.
    pub fn get_required<R: Rows, T>(
        &self,
        key: &R::Key<'_>,
        take: impl FnOnce(R::Value<'_>) -> Result<T, RowError>,
    ) -> Result<T, ReadError> {
        self.get::<R, T>(key, take)?
            .ok_or_else(|| corrupt_row::<R>(key, RowError::Missing))
    }

    /// Reads the values under many keys, given as encoded rows in ascending order.
    pub fn get_sorted<'key, R: Rows>(
        &self,
        keys: impl Iterator<Item = &'key [u8]>,
    ) -> Result<Vec<Option<DBPinnableSlice<'_>>>, ReadError> {
        let family = self.engine.family(R::FAMILY);
        let found =
            self.engine
                .db
                .batched_multi_get_cf_opt(family, keys, true, &self.options.anywhere);
        found
            .into_iter()
            .map(|value| value.map_err(|error| unreadable(R::FAMILY, &error)))
            .collect()
    }

    /// Estimates the space that the rows within bounds take in files; 0 without an upper bound.
    pub fn estimate_file_bytes<R: Rows>(&self, bounds: &KeyBounds) -> u64 {
        let range =
            rocksdb::Range::new(&bounds.start, bounds.end.as_ref().unwrap_or(&bounds.start));
        let family = self.engine.family(R::FAMILY);
        self.engine
            .db
            .get_approximate_sizes_cf(family, &[range])
            .iter()
            .sum()
    }

    /// Returns a cursor at the first row within the bounds.
    pub fn scan<R: Rows>(&self, bounds: KeyBounds, kind: ScanKind) -> Cursor<'_> {
        let mut cursor = self.open_cursor(R::FAMILY, bounds, kind);
        cursor.rows.seek_to_first();
        cursor
    }

    /// Returns a cursor at the last row within the bounds.
    pub fn scan_backward<R: Rows>(&self, bounds: KeyBounds, kind: ScanKind) -> Cursor<'_> {
        let mut cursor = self.open_cursor(R::FAMILY, bounds, kind);
        cursor.rows.seek_to_last();
        cursor
    }

    fn open_cursor(&self, family: Family, bounds: KeyBounds, kind: ScanKind) -> Cursor<'_> {
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(bounds.start);
        if let Some(end) = bounds.end {
            options.set_iterate_upper_bound(end);
        }
        if let Some(snapshot) = self.snapshot {
            options.set_snapshot(snapshot);
        }
        if kind == ScanKind::Bulk {
            options.fill_cache(false);
            options.set_readahead_size(1024 * 1024);
        }
        let handle = self.engine.family(family);
        let rows = self.engine.db.raw_iterator_cf_opt(handle, options);
        Cursor { family, rows }
    }
}

/// Decodes a value with `take`.
fn take_value<R: Rows, T>(
    key: &[u8],
    value: &[u8],
    take: impl FnOnce(R::Value<'_>) -> Result<T, RowError>,
) -> Result<T, ReadError> {
    let taken = R::Value::read(value).and_then(take);
    taken.map_err(|damage| corrupt_raw_row(R::FAMILY, key, damage))
}

/// Cursor over the rows of a family within [`KeyBounds`].
pub struct Cursor<'engine> {
    family: Family,
    rows: DBRawIterator<'engine>,
}

impl Cursor<'_> {
    /// Reads the current row and decodes it with `take`; `None` after the last row.
    pub fn row<R: Rows, T>(
        &self,
        take: impl FnOnce(R::Key<'_>, R::Value<'_>) -> Result<T, RowError>,
    ) -> Result<Option<T>, ReadError> {
        let Some((key, value)) = self.rows.item() else {
            let status = self.rows.status();
            return match status {
                Ok(()) => Ok(None),
                Err(error) => Err(unreadable(self.family, &error)),
            };
        };
        let parts = R::Key::read(key).and_then(|key| Ok((key, R::Value::read(value)?)));
        parts
            .and_then(|(key, value)| take(key, value))
            .map(Some)
            .map_err(|damage| corrupt_raw_row(self.family, key, damage))
    }

    /// Moves to the first row at or after a key.
    pub fn seek(&mut self, key: &[u8]) {
        self.rows.seek(key);
    }

    /// Moves to the last row before a key.
    pub fn seek_before(&mut self, key: &[u8]) {
        self.rows.seek_for_prev(key);
        if self.rows.key() == Some(key) {
            self.rows.prev();
        }
    }

    /// Moves to the next row.
    pub fn next(&mut self) {
        if self.rows.valid() {
            self.rows.next();
        }
    }

    /// Moves to the row before.
    pub fn previous(&mut self) {
        if self.rows.valid() {
            self.rows.prev();
        }
    }
}

/// Write batch, applied atomically.
pub struct Batch<'engine> {
    engine: &'engine Engine,
    rows: WriteBatch,
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Batch<'_> {
    /// Sets the value under a key.
    pub fn put<R: Rows>(&mut self, key: &R::Key<'_>, value: &R::Value<'_>) {
        self.key.clear();
        key.write(&mut self.key);
        self.value.clear();
        value.write(&mut self.value);
        let family = self.engine.family(R::FAMILY);
        self.rows.put_cf(family, &self.key, &self.value);
    }

    /// Sets a canonical value under a key. Fails with the encoded length if the value is
    /// too long to be decoded again.
    pub fn put_canonical<R, T>(&mut self, key: &R::Key<'_>, value: &T) -> Result<(), usize>
    where
        R: for<'a> Rows<Value<'a> = CanonicalValue<T>>,
        T: Canonical,
    {
        self.key.clear();
        key.write(&mut self.key);
        self.value.clear();
        borsh::to_writer(&mut self.value, value)
            .expect("memory accepts every byte, and lengths are within u32");
        if self.value.len() > T::ENCODED_BYTES_MAX {
            return Err(self.value.len());
        }
        let family = self.engine.family(R::FAMILY);
        self.rows.put_cf(family, &self.key, &self.value);
        Ok(())
    }

    /// Deletes the row under a key.
    pub fn delete<R: Rows>(&mut self, key: &R::Key<'_>) {
        self.key.clear();
        key.write(&mut self.key);
        let family = self.engine.family(R::FAMILY);
        self.rows.delete_cf(family, &self.key);
    }

    /// Deletes the rows from one key up to, but not including, another. Each call slows down later
    /// reads nearby until the next compaction, so delete many rows at once.
    pub fn delete_range<R: Rows>(&mut self, from: &R::Key<'_>, to: &R::Key<'_>) {
        let family = self.engine.family(R::FAMILY);
        let (from, to) = (key_bytes::<R>(from), key_bytes::<R>(to));
        self.rows.delete_range_cf(family, from, to);
    }

    /// Returns the size of the batch in bytes.
    pub fn bytes(&self) -> usize {
        self.rows.size_in_bytes()
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::Height;
    use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};

    use super::*;
    use crate::Options;
    use crate::family::AccessPattern;

    enum Numbers {}

    impl Rows for Numbers {
        const FAMILY: Family = Family::META;
        type Key<'a> = Height;
        type Value<'a> = Height;
    }

    #[test]
    fn cursor_skips_no_tombstones_outside_its_bounds() {
        let shared = SharedOptions::of(&Options::default());
        let engine = Engine::in_memory(&[Family::META], &shared).unwrap();
        let mut batch = engine.batch();
        for number in (0..768).map(Height::new) {
            batch.put::<Numbers>(&number, &number);
            if number.get() / 256 != 1 {
                batch.delete::<Numbers>(&number);
            }
        }
        engine.write(batch, Durability::Synced).unwrap();
        let (reader, mut counters) = (engine.reader(), PerfContext::default());
        set_perf_stats(PerfStatsLevel::EnableCount);
        let key = |number: u64| number.to_be_bytes().to_vec();
        let live = KeyBounds::prefix(&key(256)[..7]);
        for (bounds, row_count, has_tombstones) in [
            (live.clone(), 256, false),
            (live.clone().starting_at(key(500)), 12, false),
            (live.starting_at(key(600)), 0, false),
            (KeyBounds::between(key(256), key(300)), 44, false),
            (KeyBounds::whole_family(), 256, true),
        ] {
            counters.reset();
            let mut forward = reader.scan::<Numbers>(bounds.clone(), ScanKind::Cached);
            let mut backward = reader.scan_backward::<Numbers>(bounds, ScanKind::Cached);
            for _ in 0..row_count {
                assert!(forward.rows.valid() && backward.rows.valid());
                forward.next();
                backward.previous();
            }
            assert!(!forward.rows.valid() && !backward.rows.valid());
            let skipped = counters.metric(PerfMetric::InternalDeleteSkippedCount);
            assert_eq!(skipped > 0, has_tombstones, "{row_count} rows");
        }
    }

    #[test]
    fn bulk_write_flushes_only_the_family_that_it_fills() {
        const FAMILIES: [Family; 2] =
            [Family::new("rows", AccessPattern::PointReads), Family::META];
        let engine = Engine::in_memory(&FAMILIES, &SharedOptions::of(&Options::default())).unwrap();
        let families = FAMILIES.map(|family| engine.family(family));
        for (bytes, expected) in [(1, [1, 1]), (BULK_WRITE_BYTES_MIN, [0, 2])] {
            let mut batch = engine.batch();
            batch.rows.put_cf(families[0], "key", vec![0; bytes]);
            batch.rows.put_cf(families[1], "key", "value");
            engine.write(batch, Durability::Synced).unwrap();
            let property = rocksdb::properties::NUM_ENTRIES_ACTIVE_MEM_TABLE;
            let count = |family| engine.db.property_int_value_cf(family, property).unwrap();
            assert_eq!(families.map(count), expected.map(Some));
        }
    }
}
