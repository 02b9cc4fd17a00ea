//! Scans of tables.
//!
//! The keys of a table are split into parts of similar size, which the threads take one by one.

use std::collections::VecDeque;
use std::fmt;
use std::ops::ControlFlow;
use std::sync::{Arc, Mutex, PoisonError};

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, RecordBatchOptions};
use arrow::compute::{and, filter};
use arrow::datatypes::SchemaRef;
use datafusion_execution::{SendableRecordBatchStream, TaskContext};
use datafusion_physical_plan::stream::RecordBatchStreamAdapter;
use datafusion_physical_plan::streaming::PartitionStream;
use pyralog_sql::columnar::{Kind, TableScan};
use pyralog_types::storage::{KeyRange, Storage};

use crate::budget::Budget;
use crate::cache::{CachedRows, CachedSnapshot, ScanRange};
use crate::dynamic_filter::ColumnFilter;
use crate::error::Failure;
use crate::key_ranges::split_scan_range;
use crate::row_builder::{Arrays, RowBuilder, with_prefetched_columns};
use crate::values::schema;

/// Batches that are read without a new search. Too low: blocks between two batches are read twice. Too
/// high: the threads use much memory.
const BATCHES_PER_SCAN: usize = 16;
/// Size of stored rows at which such a scan ends earlier. Too low and too high: as above.
const SCAN_BYTES_MAX: usize = 16 * 1024 * 1024;
/// Parts of a table for each thread. Too low: one thread has the last large part. Too high: each part
/// costs a search and a small batch.
const PARTS_PER_THREAD: usize = 8;
/// A filter must exclude one of so many rows at least. Too low: plan nodes get rows that have no match. Too
/// high: rows are copied for nothing.
const EXCLUDED_PARTS_MAX: usize = 8;

/// Snapshot of all tables.
pub type Rows = Arc<dyn Storage + Send + Sync>;

/// Rows of a table for one thread.
pub(crate) struct ScanStream(Arc<Scan>);

/// Scan whose parts the threads take one by one.
struct Scan {
    table: TableScan,
    filters: Vec<ColumnFilter>,
    schema: SchemaRef,
    snapshot: Arc<CachedSnapshot>,
    parts: Mutex<VecDeque<ScanRange>>,
    budget: Budget,
}

impl fmt::Debug for ScanStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "scan of {}", self.0.table.table.name)
    }
}

impl ScanStream {
    /// Creates the streams of a scan for a number of threads.
    pub(crate) fn split(
        scan: TableScan,
        filters: Vec<ColumnFilter>,
        snapshot: &Arc<CachedSnapshot>,
        thread_count: usize,
        budget: &Budget,
    ) -> Result<Vec<Arc<dyn PartitionStream>>, Failure> {
        let columns = scan.columns.iter();
        let kinds: Vec<_> = columns
            .map(|position| Kind::of(&scan.table.columns[*position].column_type))
            .collect();
        let mut parts = VecDeque::new();
        let split = snapshot.split(&scan);
        let is_uncached = |part: &ScanRange| !part.is_cached();
        let uncached_count = split.iter().filter(|part| is_uncached(part)).count();
        // If there are many, the threads have enough to share.
        let wanted = thread_count * PARTS_PER_THREAD / uncached_count.max(1);
        for part in split {
            if wanted > 1 && is_uncached(&part) {
                parts.extend(split_scan_range(part, &snapshot.rows, wanted)?);
            } else {
                parts.push_back(part);
            }
        }
        let scan = Arc::new(Scan {
            table: scan,
            filters,
            schema: schema(&kinds),
            snapshot: Arc::clone(snapshot),
            parts: Mutex::new(parts),
            budget: budget.clone(),
        });
        let stream = || Arc::new(Self(Arc::clone(&scan))) as Arc<dyn PartitionStream>;
        Ok((0..thread_count).map(|_| stream()).collect())
    }
}

impl Scan {
    /// Drops rows that the query does not need.
    fn filter(
        &self,
        row_count: usize,
        mut arrays: Vec<ArrayRef>,
    ) -> Result<(usize, Vec<ArrayRef>), Failure> {
        let mut selected: Option<BooleanArray> = None;
        for (column, filter) in &self.filters {
            let Some(matches) = filter.select(&*arrays[*column]) else {
                continue;
            };
            selected = Some(match selected {
                Some(selected) => and(&selected, &matches)?,
                None => matches,
            });
        }
        let Some(selected) = selected else {
            return Ok((row_count, arrays));
        };
        let selected_count = selected.true_count();
        // To copy almost all rows costs more than it saves.
        if row_count - selected_count < row_count / EXCLUDED_PARTS_MAX {
            return Ok((row_count, arrays));
        }
        for array in &mut arrays {
            *array = filter(array, &selected)?;
        }
        Ok((selected_count, arrays))
    }

    /// Adds the rows of a range until the batch is full. Returns the rest of the range.
    fn read(
        &self,
        range: &KeyRange,
        rows: &mut RowBuilder<'_>,
    ) -> Result<Option<KeyRange>, Failure> {
        let mut rest = None;
        let mut result = Ok(());
        let storage = &self.snapshot.rows;
        let scanned = storage.scan_rows(range, &mut |key, stored| {
            if rows.is_full() {
                rest = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            result = rows.push(stored.columns);
            match result {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        });
        scanned.map_err(|_| Failure::Unsupported)?;
        result?;
        Ok(rest.map(|start| KeyRange {
            start,
            ..range.clone()
        }))
    }

    /// Reads the columns of cached rows that are not cached yet.
    fn add_missing_columns(
        &self,
        range: &KeyRange,
        row_count: usize,
        mut cached: Arrays,
    ) -> Result<Arrays, Failure> {
        let columns = self.table.columns.iter().copied();
        let missing = columns.filter(|position| !cached.contains_key(position));
        let missing: Vec<_> = missing.collect();
        if missing.is_empty() {
            return Ok(cached);
        }
        let mut rows = RowBuilder::new(&self.table.table, &missing, &missing);
        let rest = self.read(range, &mut rows)?;
        let is_same = rest.is_none() && rows.row_count == row_count;
        debug_assert!(is_same, "the cached rows have changed");
        if !is_same {
            return Err(Failure::Unsupported);
        }
        let read = rows.finish_compact();
        let added = CachedRows {
            row_count: Some(row_count),
            columns: read.clone(),
        };
        self.snapshot.insert(&self.table.table, range, added);
        cached.extend(read);
        Ok(cached)
    }
}

/// Reads one part after the other.
struct Reader {
    scan: Arc<Scan>,
    current: Option<ScanRange>,
    /// Batches that were read, but not returned yet.
    ready: VecDeque<(usize, Arrays)>,
}

impl Reader {
    fn next_part(&mut self) -> Option<ScanRange> {
        self.current.take().or_else(|| {
            let parts = self.scan.parts.lock();
            parts.unwrap_or_else(PoisonError::into_inner).pop_front()
        })
    }

    fn next(&mut self) -> Result<Option<RecordBatch>, Failure> {
        let scan = Arc::clone(&self.scan);
        loop {
            scan.budget.check()?;
            let Some((row_count, arrays)) = self.ready.pop_front() else {
                let Some(ScanRange { range, cached }) = self.next_part() else {
                    return Ok(None);
                };
                match cached {
                    None => self.read_uncached(range)?,
                    Some(CachedRows {
                        row_count: None, ..
                    }) => self.read_missing_rows(&range)?,
                    Some(CachedRows {
                        row_count: Some(row_count),
                        columns,
                    }) => {
                        let columns = scan.add_missing_columns(&range, row_count, columns)?;
                        self.ready.push_back((row_count, columns));
                    }
                }
                continue;
            };
            let columns = scan.table.columns.iter();
            let arrays = columns.map(|position| Arc::clone(&arrays[position]));
            let (row_count, arrays) = scan.filter(row_count, arrays.collect())?;
            if row_count == 0 {
                continue;
            }
            let options = RecordBatchOptions::new().with_row_count(Some(row_count));
            let schema = Arc::clone(&scan.schema);
            let batch = RecordBatch::try_new_with_options(schema, arrays, &options);
            return Ok(Some(batch?));
        }
    }

    /// Reads rows that are not cached, and caches them.
    fn read_missing_rows(&mut self, range: &KeyRange) -> Result<(), Failure> {
        let scan = Arc::clone(&self.scan);
        let table = &*scan.table.table;
        let columns = with_prefetched_columns(table, &scan.table.columns);
        let mut start = range.start.clone();
        let mut chunks = Vec::new();
        let new_rows = || RowBuilder::new(table, &columns, &scan.table.columns);
        let mut rows = new_rows();
        let mut bytes = 0;
        let mut result = Ok(());
        let mut is_complete = true;
        let storage = &scan.snapshot.rows;
        let scanned = storage.scan_rows_bulk(range, &mut |key, stored| {
            if rows.is_full() {
                let rows = std::mem::replace(&mut rows, new_rows());
                bytes += rows.bytes;
                let start = std::mem::replace(&mut start, key.to_vec());
                chunks.push((start, rows));
                result = scan.budget.check();
                if chunks.len() == BATCHES_PER_SCAN || bytes > SCAN_BYTES_MAX || result.is_err() {
                    is_complete = false;
                    return ControlFlow::Break(());
                }
            }
            result = rows.push(stored.columns);
            match result {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        });
        scanned.map_err(|_| Failure::Unsupported)?;
        result?;
        if is_complete {
            chunks.push((start, rows));
        } else {
            self.current = Some(ScanRange {
                range: KeyRange {
                    start,
                    ..range.clone()
                },
                cached: Some(CachedRows::default()),
            });
        }
        let mut end = match &self.current {
            Some(rest) => rest.range.start.clone(),
            None => range.end.clone(),
        };
        for (start, rows) in chunks.into_iter().rev() {
            let range = KeyRange {
                start,
                end,
                ..range.clone()
            };
            let (row_count, columns) = (rows.row_count, rows.finish_compact());
            let cached = CachedRows {
                row_count: Some(row_count),
                columns: columns.clone(),
            };
            scan.snapshot.insert(table, &range, cached);
            self.ready.push_front((row_count, columns));
            end = range.start;
        }
        Ok(())
    }

    /// Reads rows that are not to be cached: those of short ranges together.
    fn read_uncached(&mut self, range: KeyRange) -> Result<(), Failure> {
        let scan = Arc::clone(&self.scan);
        let mut rows = RowBuilder::new(&scan.table.table, &scan.table.columns, &scan.table.columns);
        let mut next = Some(range);
        while let Some(range) = next {
            if let Some(range) = scan.read(&range, &mut rows)? {
                let cached = None;
                self.current = Some(ScanRange { range, cached });
                break;
            }
            scan.budget.check()?;
            next = match self.next_part() {
                Some(ScanRange {
                    range,
                    cached: None,
                }) => Some(range),
                other => {
                    self.current = other;
                    None
                }
            };
        }
        self.ready.push_back((rows.row_count, rows.finish()));
        Ok(())
    }
}

impl PartitionStream for ScanStream {
    fn schema(&self) -> &SchemaRef {
        &self.0.schema
    }

    fn execute(&self, _: Arc<TaskContext>) -> SendableRecordBatchStream {
        let reader = Reader {
            scan: Arc::clone(&self.0),
            current: None,
            ready: VecDeque::new(),
        };
        let batches = futures::stream::try_unfold(reader, |mut reader| async move {
            // Other tasks of the pool, and the end of a canceled query, get their turn.
            tokio::task::yield_now().await;
            let batch = reader.next()?;
            Ok(batch.map(|batch| (batch, reader)))
        });
        let schema = Arc::clone(&self.0.schema);
        Box::pin(RecordBatchStreamAdapter::new(schema, batches))
    }
}
