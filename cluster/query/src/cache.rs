//! Column cache: decoded columns of tables, for large reads.
//!
//! The rows of a table are cached in chunks: all rows with keys in a range, and of these the columns that
//! queries have read. The record log names the rows that have changed since. Their chunks are dropped, and
//! the next query reads them again.
//!
//! Invariants:
//! - A chunk is valid for all versions from its `read_at` to the version of the cache.
//! - The chunks of a table do not overlap.
//! - The chunks take at most `bytes_max` bytes together. Arrays that a query uses stay in memory until
//!   it ends.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arrow::array::{Array, ArrayRef};
use pyralog_primitives::LeafCount;
use pyralog_sql::catalog::{Column, ObjectId, Table};
use pyralog_sql::columnar::TableScan;
use pyralog_types::storage::{History, KeyRange};

use crate::error::Failure;
use crate::key_ranges::{estimate_rows, forward};
use crate::rewind::rewind;
use crate::scan::Rows;

/// Number of changes that are read to keep chunks. Too low: a short import empties the cache. Too high:
/// queries after a long import wait for the record log, which takes a second for a million changes.
const CHANGES_READ_MAX: u64 = 200_000;
/// Number of rows from which a chunk is cached. Too low: chunks take more memory than their rows. Too high:
/// small tables are read again and again.
const CHUNK_ROWS_MIN: usize = 256;
/// Number of changed rows that are remembered for queries that still read an older version. Too low:
/// their rows are not cached. Too high: the node runs out of memory.
const CHANGES_KEPT_MAX: usize = 20_000;
/// The cache frees one of so many parts at least. Too low: chunks are read again. Too high: many searches
/// for chunks to evict.
const EVICTED_PARTS: usize = 8;
/// Memory of a chunk and of an array besides their values.
const OVERHEAD_BYTES: usize = 256;

/// Cache that all queries share.
pub(crate) struct ColumnCache {
    state: Mutex<State>,
    bytes_max: usize,
}

#[derive(Default)]
struct State {
    /// Version up to which the changes are known.
    version: LeafCount,
    tables: BTreeMap<ObjectId, CachedTable>,
    /// Size of all chunks.
    bytes: usize,
    /// Number of the last query.
    query: u64,
    /// Last query before the cache was cleared. It and earlier ones may have erased rows.
    cleared_at: u64,
    /// Changed rows, with the version of the cache that first had the change.
    changes: BTreeMap<Vec<u8>, LeafCount>,
    /// Version from which `changes` has all of them.
    changes_since: LeafCount,
}

struct CachedTable {
    /// Definition of the columns. Chunks with another one are useless.
    definition: Vec<Column>,
    /// Chunks by their first keys.
    chunks: BTreeMap<Vec<u8>, Chunk>,
}

struct Chunk {
    /// Key after the last one.
    end: Vec<u8>,
    row_count: usize,
    read_at: LeafCount,
    /// Last query that has used it.
    last_query: u64,
    /// Values by the positions of their columns.
    columns: BTreeMap<usize, ArrayRef>,
}

/// Range of a scan.
pub(crate) struct ScanRange {
    pub(crate) range: KeyRange,
    /// Cached part of the rows; `None` if they must not be cached.
    pub(crate) cached: Option<CachedRows>,
}

impl ScanRange {
    /// Reports whether the number of its rows is known, and perhaps more.
    pub(crate) fn is_cached(&self) -> bool {
        let cached = self.cached.as_ref();
        cached.is_some_and(|cached| cached.row_count.is_some())
    }
}

/// Cached part of the rows in a range.
#[derive(Default)]
pub(crate) struct CachedRows {
    /// Number of rows; `None` if the range is not cached.
    pub(crate) row_count: Option<usize>,
    /// Cached columns of the scan, by their positions.
    pub(crate) columns: BTreeMap<usize, ArrayRef>,
}

/// Snapshot of all tables with what is cached of it.
pub(crate) struct CachedSnapshot {
    pub(crate) rows: Rows,
    /// `None` if the rows have no versions.
    cache: Option<(Arc<ColumnCache>, QueryVersion)>,
}

/// Query with the version that it reads.
#[derive(Clone, Copy)]
struct QueryVersion {
    query: u64,
    version: LeafCount,
}

pub(crate) fn table_of(key: &[u8]) -> Option<ObjectId> {
    let id = key.first_chunk()?;
    Some(ObjectId::new(u32::from_be_bytes(*id)))
}

impl Chunk {
    fn bytes(&self) -> usize {
        let arrays = self.columns.values();
        let arrays = arrays.map(|array| array.get_array_memory_size() + OVERHEAD_BYTES);
        arrays.sum::<usize>() + OVERHEAD_BYTES
    }
}

impl CachedTable {
    /// Returns the first key of the chunk to which a key belongs.
    fn chunk_with(&self, key: &[u8]) -> Option<&[u8]> {
        let up_to = (Bound::Unbounded, Bound::Included(key));
        let (start, chunk) = self.chunks.range::<[u8], _>(up_to).next_back()?;
        (chunk.end.as_slice() > key).then_some(start)
    }
}

impl State {
    fn clear(&mut self) {
        self.tables.clear();
        self.bytes = 0;
    }

    fn remove(&mut self, table: ObjectId, start: &[u8]) {
        let Some(cached) = self.tables.get_mut(&table) else {
            return;
        };
        if let Some(chunk) = cached.chunks.remove(start) {
            self.bytes -= chunk.bytes();
        }
        if cached.chunks.is_empty() {
            self.tables.remove(&table);
        }
    }

    fn remove_table(&mut self, table: ObjectId) {
        if let Some(cached) = self.tables.remove(&table) {
            self.bytes -= cached.chunks.values().map(Chunk::bytes).sum::<usize>();
        }
    }

    /// Invalidates the chunks that have changed up to a later version.
    fn advance(&mut self, latest: LeafCount, history: &dyn History) {
        let since = std::mem::replace(&mut self.version, latest);
        let mut changed = Vec::new();
        let are_few = latest.get() - since.get() <= CHANGES_READ_MAX;
        let mut add = |key: &[u8]| changed.push(key.to_vec());
        let are_known = are_few && matches!(history.visit_changes(since, &mut add), Ok(true));
        if !are_known || self.changes.len() + changed.len() > CHANGES_KEPT_MAX {
            self.changes.clear();
            self.changes_since = latest;
        }
        if !are_known {
            self.clear();
            return;
        }
        for key in changed {
            let Some(table) = table_of(&key) else {
                continue;
            };
            let cached = self.tables.get(&table);
            let start = cached.and_then(|cached| cached.chunk_with(&key));
            if let Some(start) = start.map(<[u8]>::to_vec) {
                self.remove(table, &start);
            }
            if self.changes_since < latest {
                self.changes.insert(key, latest);
            }
        }
    }

    /// Evicts the least recently used chunks, but none that this query has used: of a table that is
    /// larger than the cache, a part stays. Returns whether the new chunk fits.
    fn evict(&mut self, bytes: usize, bytes_max: usize, query: u64) -> bool {
        if self.bytes + bytes <= bytes_max {
            return true;
        }
        let mut unused = Vec::new();
        for (table, cached) in &self.tables {
            let chunks = cached.chunks.iter();
            let chunks = chunks.filter(|(_, chunk)| chunk.last_query < query);
            unused.extend(chunks.map(|(start, chunk)| (chunk.last_query, *table, start.clone())));
        }
        unused.sort_unstable();
        // More than needed, so that the next chunks need no search.
        let limit = (bytes_max - bytes_max / EVICTED_PARTS).saturating_sub(bytes);
        for (_, table, start) in unused {
            if self.bytes <= limit {
                break;
            }
            self.remove(table, &start);
        }
        self.bytes + bytes <= bytes_max
    }

    /// Reports whether a row in a range may have changed since a version.
    fn has_changed(&self, range: &KeyRange, version: LeafCount) -> bool {
        if version < self.changes_since {
            return true;
        }
        let keys = range.start.clone()..range.end.clone();
        self.changes.range(keys).any(|(_, since)| *since > version)
    }

    fn insert(
        &mut self,
        reader: QueryVersion,
        table: &Table,
        range: &KeyRange,
        rows: CachedRows,
        bytes_max: usize,
    ) {
        let Some(row_count) = rows.row_count else {
            return;
        };
        // Ranges that move would leave many chunks of a few rows behind.
        if row_count < CHUNK_ROWS_MIN || reader.query <= self.cleared_at {
            return;
        }
        if reader.version < self.version && self.has_changed(range, reader.version) {
            return;
        }
        let chunk = Chunk {
            end: range.end.clone(),
            row_count,
            read_at: reader.version,
            last_query: reader.query,
            columns: rows.columns,
        };
        if !self.evict(chunk.bytes(), bytes_max, reader.query) {
            return;
        }
        let cached = self.tables.entry(table.id).or_insert_with(|| CachedTable {
            definition: table.columns.clone(),
            chunks: BTreeMap::new(),
        });
        if cached.definition != table.columns {
            return;
        }
        let last = cached
            .chunks
            .range_mut::<Vec<u8>, _>(..&range.end)
            .next_back();
        match last {
            Some((start, known)) if *start == range.start && known.end == range.end => {
                self.bytes -= known.bytes();
                known.columns.extend(chunk.columns);
                self.bytes += known.bytes();
            }
            // Another query has cached these rows in other chunks.
            Some((_, known)) if known.end > range.start => {}
            _ => {
                self.bytes += chunk.bytes();
                cached.chunks.insert(range.start.clone(), chunk);
            }
        }
    }
}

impl ColumnCache {
    pub(crate) fn new(bytes_max: usize) -> Self {
        Self {
            state: Mutex::default(),
            bytes_max,
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.lock().bytes
    }

    pub(crate) fn clear(&self) {
        let mut state = self.lock();
        state.clear();
        state.cleared_at = state.query;
    }

    /// Invalidates what has changed up to the version of a snapshot.
    pub(crate) fn open(self: &Arc<Self>, rows: &Rows) -> CachedSnapshot {
        let cache = rows.history().map(|history| {
            let latest = history.retained_versions().latest;
            (Arc::clone(self), self.register(latest, history))
        });
        CachedSnapshot {
            rows: Arc::clone(rows),
            cache,
        }
    }

    /// Like [`Self::open`], for an earlier version of the snapshot. Rows without a history have only one version.
    pub(crate) fn open_at(
        self: &Arc<Self>,
        rows: &Rows,
        version: LeafCount,
    ) -> Result<CachedSnapshot, Failure> {
        let Some(history) = rows.history() else {
            return Ok(CachedSnapshot::without_cache(rows));
        };
        Ok(CachedSnapshot {
            rows: rewind(rows, history, version)?,
            // The history also has later changes. They invalidate their chunks early, which is harmless.
            cache: Some((Arc::clone(self), self.register(version, history))),
        })
    }

    /// Registers a query that reads a version.
    fn register(&self, version: LeafCount, history: &dyn History) -> QueryVersion {
        let mut state = self.lock();
        if version > state.version {
            state.advance(version, history);
        }
        state.query += 1;
        QueryVersion {
            query: state.query,
            version,
        }
    }
}

impl CachedSnapshot {
    /// Returns a snapshot of which nothing is cached.
    pub(crate) fn without_cache(rows: &Rows) -> Self {
        Self {
            rows: Arc::clone(rows),
            cache: None,
        }
    }

    /// Estimates the number of rows in a scan. Only those that are not cached are sampled.
    #[expect(clippy::cast_precision_loss, reason = "it is an estimate")]
    pub(crate) fn estimate_rows(&self, scan: &TableScan) -> Result<f64, Failure> {
        let (mut cached_count, mut others) = (0, Vec::new());
        for part in self.split(scan) {
            match part.cached.and_then(|cached| cached.row_count) {
                Some(count) => cached_count += count,
                None => others.push(part.range),
            }
        }
        Ok(cached_count as f64 + estimate_rows(&others, &self.rows)?)
    }

    /// Splits a scan into cached ranges and others.
    pub(crate) fn split(&self, scan: &TableScan) -> Vec<ScanRange> {
        let uncached = |range: &KeyRange| ScanRange {
            range: range.clone(),
            cached: None,
        };
        let table = &*scan.table;
        // Many ranges are short.
        let ([range], Some((cache, reader))) = (&*scan.ranges, &self.cache) else {
            return scan.ranges.iter().map(uncached).collect();
        };
        if table.id.is_external() {
            return vec![uncached(range)];
        }
        let mut state = cache.lock();
        if state
            .tables
            .get(&table.id)
            .is_some_and(|cached| cached.definition != table.columns)
        {
            state.remove_table(table.id);
        }
        let mut parts = Vec::new();
        let mut position = range.start.clone();
        let missing = |start: &[u8], end: &[u8]| ScanRange {
            range: forward(start.to_vec(), end.to_vec()),
            cached: Some(CachedRows::default()),
        };
        if let Some(cached) = state.tables.get_mut(&table.id) {
            let first = cached
                .chunk_with(&range.start)
                .unwrap_or(&range.start)
                .to_vec();
            for (start, chunk) in cached.chunks.range_mut(first..range.end.clone()) {
                if *start > position {
                    parts.push(missing(&position, start));
                }
                let is_whole = *start >= range.start && chunk.end <= range.end;
                if is_whole && chunk.read_at <= reader.version {
                    chunk.last_query = reader.query;
                    let columns = scan.columns.iter();
                    let columns = columns.filter_map(|position| {
                        let array = chunk.columns.get(position)?;
                        Some((*position, Arc::clone(array)))
                    });
                    parts.push(ScanRange {
                        range: forward(start.clone(), chunk.end.clone()),
                        cached: Some(CachedRows {
                            row_count: Some(chunk.row_count),
                            columns: columns.collect(),
                        }),
                    });
                } else {
                    let end = (&chunk.end).min(&range.end);
                    parts.push(uncached(&forward(
                        start.max(&range.start).clone(),
                        end.clone(),
                    )));
                }
                position.clone_from(&chunk.end);
            }
        }
        if position < range.end {
            parts.push(missing(&position, &range.end));
        }
        parts
    }

    /// Caches all rows in a range.
    pub(crate) fn insert(&self, table: &Table, range: &KeyRange, rows: CachedRows) {
        let Some((cache, reader)) = &self.cache else {
            return;
        };
        cache
            .lock()
            .insert(*reader, table, range, rows, cache.bytes_max);
    }
}
