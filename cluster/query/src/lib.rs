//! Large reads: scans, joins and aggregates by DataFusion.
//!
//! ```text
//! ColumnarQuery (pyralog-sql) ─ relations ─▶ order_joins, prune ─▶ Planner ─▶ ExecutionPlan ─▶ rows
//! ```
//!
//! The crate neither parses nor binds: it gets a [`Relation`], whose plan nodes have the results of the row
//! engine. It uses the operators of DataFusion (hash joins, aggregates, sorts) with expressions of its
//! own, because those of DataFusion differ from PostgreSQL's in overflows, scales and casts.
//!
//! In a cluster, the engine can split a query into tasks for the [`QueryWorkers`] on other members, each of which calls
//! [`QueryEngine::run_task`].
//!
//! [`ArrowRows`] writes the rows of any query as an Arrow stream, for clients.
//!
//! Invariants:
//! - A query returns all rows or none: [`QueryEngine::run`] collects them before it returns. So after
//!   any failure the row engine can run the query from the beginning.
//! - Memory and disk space of a query are bounded by [`Options`].
//! - The engine has threads of its own, so large reads leave those of the sessions alone.

mod arrow_rows;
mod budget;
mod cache;
mod decimal;
mod distributed;
mod dynamic_filter;
mod error;
mod estimate;
mod expression;
mod key_ranges;
mod like;
mod optimize;
mod or_clauses;
mod physical;
mod rewind;
mod row_builder;
mod scan;
mod sum;
mod values;

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use arrow::array::RecordBatch;
use datafusion_execution::TaskContext;
use datafusion_execution::config::SessionConfig;
use datafusion_execution::disk_manager::{DiskManagerBuilder, DiskManagerMode};
use datafusion_execution::runtime_env::RuntimeEnvBuilder;
use datafusion_physical_plan::execute_stream;
use futures::TryStreamExt;
use pyralog_primitives::LeafCount;
use pyralog_sql::columnar::{Kind, Relation, RowSource};
use pyralog_sql::query::Limits;
use pyralog_types::size::{datum_bytes, row_bytes};
use pyralog_types::{Datum, PoolShare, SqlError};
use tokio::runtime::Runtime;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

pub use self::arrow_rows::{ArrowRows, NoArrowValue};
use self::budget::{Budget, OperatorPool};
pub use self::distributed::{Distribution, QueryWorkers, TASK_RESULT_BYTES_MAX, TaskCounts};
pub use self::error::Failure;
pub use self::scan::Rows;
use crate::cache::{CachedSnapshot, ColumnCache};
use crate::distributed::encode_batches;
use crate::estimate::Estimator;
use crate::physical::Planner;

/// Time between two questions whether a query is canceled. Too low: the waiting session takes time from
/// the engine. Too high: canceled queries go on.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// Queries that run at the same time; others are left to the row engine. Too low: large reads are slow
/// when several clients have some. Too high: together they take the memory of the node.
pub const QUERY_COUNT_MAX: usize = 4;

/// Tasks of other members that run at the same time; further ones are refused. Too low: coordinators run most
/// tasks themselves. Too high: tasks take the memory of the node.
const TASK_COUNT_MAX: usize = 2;

/// Limits of the engine.
#[derive(Clone, Debug)]
pub struct Options {
    /// Number of threads, which all queries share.
    pub thread_count: usize,
    /// Maximum memory of a query. Sorts and groups beyond it are written to files. Too low: large joins
    /// run in the row engine. Too high: a few queries take the memory of the node.
    pub memory_bytes_max: usize,
    /// Maximum size of the rows of a result. Too low: large results come from the row engine. Too high:
    /// as above.
    pub result_bytes_max: usize,
    /// Maximum size of the files of a query. Too low: large sorts run in the row engine. Too high: a
    /// query fills the disk.
    pub spill_bytes_max: u64,
    /// Maximum size of the column cache. Too low: queries read the rows from the storage, which takes ten
    /// times as long. Too high: the node runs out of memory.
    pub cache_bytes_max: usize,
    /// Limits of the expressions that the row engine evaluates. All memory of a query counts towards their pool.
    pub limits: Limits,
    /// Directory of the files. It is emptied when the engine starts.
    pub spill_dir: PathBuf,
}

impl Options {
    /// Returns the usual limits.
    pub fn new(spill_dir: PathBuf) -> Self {
        let threads = std::thread::available_parallelism();
        Self {
            thread_count: threads.map_or(1, usize::from).min(8),
            memory_bytes_max: 512 << 20,
            result_bytes_max: 64 << 20,
            spill_bytes_max: 4 << 30,
            cache_bytes_max: 256 << 20,
            limits: Limits::default(),
            spill_dir,
        }
    }
}

/// Engine for large reads.
pub struct QueryEngine {
    /// `None` only while the engine is dropped.
    runtime: Option<Runtime>,
    options: Options,
    permits: Arc<Semaphore>,
    task_permits: Arc<Semaphore>,
    cache: Arc<ColumnCache>,
}

impl QueryEngine {
    /// Starts the threads, and deletes the files that an earlier process left.
    pub fn new(options: Options) -> io::Result<Self> {
        match std::fs::remove_dir_all(&options.spill_dir) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&options.spill_dir)?;
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(options.thread_count)
            .thread_name("pyralog-query")
            .enable_time()
            .build()?;
        Ok(Self {
            runtime: Some(runtime),
            cache: Arc::new(ColumnCache::new(options.cache_bytes_max)),
            options,
            permits: Arc::new(Semaphore::new(QUERY_COUNT_MAX)),
            task_permits: Arc::new(Semaphore::new(TASK_COUNT_MAX)),
        })
    }

    /// Returns the size of the cached columns.
    pub fn cache_bytes(&self) -> usize {
        self.cache.bytes()
    }

    /// Frees the memory of all cached columns.
    pub fn clear_cache(&self) {
        self.cache.clear();
    }

    /// Runs a query and returns all of its rows. Blocks the thread, and calls `check` regularly, which
    /// returns an error if the query is canceled.
    pub fn run(
        &self,
        relation: &Relation,
        rows: &Rows,
        distribution: Option<Arc<Distribution>>,
        check: &mut dyn FnMut() -> Result<(), SqlError>,
    ) -> Result<RowSource, Failure> {
        let kinds = relation.columns.clone();
        let (relation, rows) = (relation.clone(), Arc::clone(rows));
        let cache = Arc::clone(&self.cache);
        let options = self.options.clone();
        let permit = Arc::clone(&self.permits).try_acquire_owned();
        let permit = permit.map_err(|_| Failure::Unsupported)?;
        let (sender, receiver) = sync_channel(1);
        let budget = Budget::new(&options.limits);
        let own_budget = budget.clone();
        let runtime = self.runtime.as_ref().ok_or(Failure::Unsupported)?;
        let task = runtime.spawn(async move {
            let _permit = permit;
            let snapshot = Arc::new(cache.open(&rows));
            let batches = async {
                let relation = optimize(relation, &snapshot)?;
                collect(relation, &snapshot, &options, own_budget, distribution).await
            };
            // Nobody receives the result of a canceled query.
            let _ = sender.send(batches.await);
        });
        let batches = loop {
            match receiver.recv_timeout(CHECK_INTERVAL) {
                Ok(batches) => break batches?,
                // The task has panicked.
                Err(RecvTimeoutError::Disconnected) => return Err(Failure::Unsupported),
                Err(RecvTimeoutError::Timeout) => {}
            }
            if let Err(error) = check() {
                budget.cancel();
                task.abort();
                return Err(Failure::Canceled(error));
            }
        };
        to_rows(batches, &kinds, budget.share(), check)
    }

    /// Runs the task of a distributed query on the rows as they were at a version, and returns its encoded result.
    /// Dropping the future cancels the task.
    pub async fn run_task(
        &self,
        relation: Relation,
        rows: Rows,
        version: LeafCount,
    ) -> Result<Vec<u8>, Failure> {
        let cache = Arc::clone(&self.cache);
        // All tasks together have the memory of one query.
        let options = Options {
            memory_bytes_max: self.options.memory_bytes_max / TASK_COUNT_MAX,
            ..self.options.clone()
        };
        let permit = Arc::clone(&self.task_permits).try_acquire_owned();
        let permit = permit.map_err(|_| Failure::Unsupported)?;
        let runtime = self.runtime.as_ref().ok_or(Failure::Unsupported)?;
        let guard = CancelOnDrop(Budget::new(&options.limits));
        let budget = guard.0.clone();
        // Dropping the set aborts the task.
        let mut task = JoinSet::new();
        let run = async move {
            let _permit = permit;
            let snapshot = Arc::new(cache.open_at(&rows, version)?);
            let schema = values::schema(&relation.columns);
            let batches = collect(relation, &snapshot, &options, budget, None).await?;
            encode_batches(&schema, batches)
        };
        task.spawn_on(run, runtime.handle());
        let result = task.join_next().await.and_then(Result::ok);
        result.unwrap_or(Err(Failure::Unsupported))
    }
}

struct CancelOnDrop(Budget);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

/// Estimates the number of rows that a query reads from tables.
pub fn estimate_read_rows(relation: &Relation, rows: &Rows) -> Result<f64, Failure> {
    Estimator::new(&CachedSnapshot::without_cache(rows)).read_rows(relation)
}

impl Drop for QueryEngine {
    fn drop(&mut self) {
        // To wait for the threads is forbidden where the engine may be dropped.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}

/// Orders the joins, and drops unused columns.
fn optimize(relation: Relation, snapshot: &CachedSnapshot) -> Result<Relation, Failure> {
    let relation = optimize::order_joins(relation, &mut Estimator::new(snapshot))?;
    let needed = vec![true; relation.columns.len()];
    Ok(optimize::prune(relation, &needed).0)
}

async fn collect(
    relation: Relation,
    snapshot: &Arc<CachedSnapshot>,
    options: &Options,
    budget: Budget,
    distribution: Option<Arc<Distribution>>,
) -> Result<Vec<RecordBatch>, Failure> {
    let mut planner = Planner {
        snapshot,
        estimator: Estimator::new(snapshot),
        thread_count: options.thread_count,
        budget: budget.clone(),
        distribution,
    };
    let plan = planner.plan(relation, Vec::new())?;
    let disk = DiskManagerBuilder::default()
        .with_mode(DiskManagerMode::Directories(vec![
            options.spill_dir.clone(),
        ]))
        .with_max_temp_directory_size(options.spill_bytes_max);
    let runtime = RuntimeEnvBuilder::new()
        .with_memory_pool(Arc::new(OperatorPool::new(
            options.memory_bytes_max,
            &budget,
        )))
        .with_disk_manager_builder(disk)
        .build_arc()?;
    let config = SessionConfig::new().with_target_partitions(options.thread_count);
    let context = TaskContext::default()
        .with_session_config(config)
        .with_runtime(runtime);
    let mut stream = execute_stream(plan, Arc::new(context))?;
    let (mut batches, mut memory) = (Vec::new(), budget.share());
    while let Some(batch) = stream.try_next().await? {
        memory.grow(batch.get_array_memory_size())?;
        if memory.bytes() > options.result_bytes_max {
            return Err(Failure::Unsupported);
        }
        batches.push(batch);
    }
    Ok(batches)
}

/// Checks all values, and returns the rows one by one.
fn to_rows(
    batches: Vec<RecordBatch>,
    kinds: &[Kind],
    mut memory: PoolShare,
    check: &mut dyn FnMut() -> Result<(), SqlError>,
) -> Result<RowSource, Failure> {
    let mut rows = Vec::new();
    for batch in batches {
        check().map_err(Failure::Canceled)?;
        for row in 0..batch.num_rows() {
            let columns = batch.columns().iter().zip(kinds);
            let values = columns.map(|(array, kind)| values::datum(&**array, row, kind));
            let mut decoded = Vec::with_capacity(kinds.len());
            for value in values {
                let value = value?;
                memory.grow(datum_bytes(&value))?;
                decoded.push(value);
            }
            memory.grow(2 * size_of::<Vec<Datum>>())?;
            rows.push(decoded);
        }
    }
    Ok(Box::new(
        rows.into_iter()
            .inspect(move |row| memory.shrink(row_bytes(row))),
    ))
}
