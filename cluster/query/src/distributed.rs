//! Distributed queries: scatter-gather execution of an aggregate or a top-k sort.
//!
//! Each member has all rows. The *coordinator*, which has the client, splits the largest scan into one key range for
//! each member. A *task* is the aggregate or sort with that scan restricted to one range; other tables of a join are
//! read whole. The coordinator runs one task itself, gathers the results of the *workers*, and merges them.
//!
//! Repeated scans of a table give each member about the same key range, so it mostly caches only that range.
//!
//! Invariant: the result of each task is merged exactly once.
//!
//! Failure model: a worker may crash, hang or refuse a task. The coordinator then runs that task itself.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arrow::array::{ArrayRef, AsArray, RecordBatch};
use arrow::datatypes::{DataType, SchemaRef};
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::StreamWriter;
use datafusion_common::DataFusionError;
use datafusion_execution::{SendableRecordBatchStream, TaskContext};
use datafusion_physical_plan::execute_stream;
use datafusion_physical_plan::stream::RecordBatchStreamAdapter;
use datafusion_physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, TryStreamExt as _};
use pyralog_sql::columnar::{JoinKind, PlanNode, Relation};
use pyralog_types::storage::KeyRange;
use tokio::time::{Instant, timeout_at};

use crate::budget::Budget;
use crate::cache::CachedSnapshot;
use crate::error::Failure;
use crate::estimate::Estimator;
use crate::key_ranges::split_range;
use crate::physical::{Plan, Planner};
use crate::scan::Rows;
use crate::values::schema;

/// Maximum length of the result of a task. Too low: aggregates with many groups run on one member. Too high: the
/// results of all workers take much memory.
pub const TASK_RESULT_BYTES_MAX: usize = 15 << 20;
/// Maximum length of an encoded task. Too low: queries with long lists run on one member. Too high: workers take
/// long to decode them.
const TASK_BYTES_MAX: usize = 1 << 20;
/// Minimum share of the split scan in all rows that a task reads. Too low: each member repeats most of the work.
/// Too high: joins run on one member.
const SPLIT_SHARE_MIN: f64 = 0.5;
/// Time that the coordinator waits for workers, as a multiple of the time of its own task. Too low: it repeats the
/// tasks of workers with cold caches. Too high: a worker that hangs delays the query for long.
const STRAGGLER_FACTOR: u32 = 2;
/// Grace period added to this time. Too low: short tasks run twice. Too high: a hung worker delays short queries.
const STRAGGLER_DELAY: Duration = Duration::from_millis(500);

/// Members of a cluster that run the tasks of one query, on the same version of the rows as its coordinator.
pub trait QueryWorkers: Send + Sync {
    /// Returns the number of members, including the coordinator.
    fn count(&self) -> usize;

    /// Returns the index of the coordinator among them.
    fn coordinator_index(&self) -> usize;

    /// Sends an [encoded](Relation::encode) task to the member with this index, and returns the result of its
    /// [`QueryEngine::run_task`](crate::QueryEngine::run_task); `None` after any failure. The task starts before the
    /// future is polled, and is canceled if it is dropped.
    fn start_task(&self, index: usize, task: Vec<u8>) -> BoxFuture<'static, Option<Vec<u8>>>;
}

/// Workers of a query, and statistics of its tasks.
pub struct Distribution {
    workers: Box<dyn QueryWorkers>,
    is_forced: bool,
    task_count: AtomicUsize,
    remote_count: AtomicUsize,
}

/// Number of tasks of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TaskCounts {
    /// All tasks; 0 if the query was not distributed.
    pub total: usize,
    /// Tasks whose result came from another member.
    pub remote: usize,
}

impl Distribution {
    /// Estimated rows of a scan from which it is split. Too low: the round trip takes longer than the scan. Too
    /// high: other members stay idle.
    const SCAN_ROWS_MIN: f64 = 200_000.0;

    /// Distributes a query if that is likely to be faster; with `is_forced`, whenever it is possible.
    pub fn new(workers: Box<dyn QueryWorkers>, is_forced: bool) -> Self {
        Self {
            workers,
            is_forced,
            task_count: AtomicUsize::new(0),
            remote_count: AtomicUsize::new(0),
        }
    }

    /// Returns the number of tasks so far.
    pub fn task_counts(&self) -> TaskCounts {
        TaskCounts {
            total: self.task_count.load(Ordering::Relaxed),
            remote: self.remote_count.load(Ordering::Relaxed),
        }
    }
}

/// Collects the scans for which the result of the relation is the union of its results over the key ranges.
fn add_splittable_scans<'r>(relation: &'r mut Relation, scans: &mut Vec<&'r mut Relation>) {
    if let PlanNode::Scan(_) = relation.node {
        return scans.push(relation);
    }
    match &mut relation.node {
        PlanNode::Filter { input, .. } | PlanNode::Project { input, .. } => {
            add_splittable_scans(input, scans);
        }
        // Only inner equi-joins can split their right input: others need all of it, to find unmatched rows.
        PlanNode::Join(join) if join.kind != JoinKind::Full => {
            add_splittable_scans(&mut join.left, scans);
            if join.kind == JoinKind::Inner && !join.keys.is_empty() {
                add_splittable_scans(&mut join.right, scans);
            }
        }
        _ => {}
    }
}

/// Reports whether a relation keeps only the first rows of some plan node. Two members could keep different ones.
fn has_limit(relation: &Relation) -> bool {
    match &relation.node {
        PlanNode::Scan(_) => false,
        PlanNode::Limit { .. } | PlanNode::Sort { fetch: Some(_), .. } => true,
        PlanNode::Filter { input, .. }
        | PlanNode::Project { input, .. }
        | PlanNode::Aggregate { input, .. }
        | PlanNode::Sort { input, .. } => has_limit(input),
        PlanNode::Join(join) => has_limit(&join.left) || has_limit(&join.right),
        PlanNode::Union(inputs) => inputs.iter().any(has_limit),
    }
}

/// Returns the splittable scans below an aggregate or a top-k sort.
fn splittable_scans(relation: &mut Relation) -> Vec<&mut Relation> {
    let mut scans = Vec::new();
    if let PlanNode::Aggregate { input, .. } | PlanNode::Sort { input, .. } = &mut relation.node
        && !has_limit(input)
    {
        add_splittable_scans(input, &mut scans);
    }
    scans
}

/// Splits the ranges of a scan into at most `count` parts.
fn split_ranges(
    ranges: &[KeyRange],
    rows: &Rows,
    count: usize,
) -> Result<Vec<Vec<KeyRange>>, Failure> {
    if let [range] = ranges {
        let parts = split_range(range, rows, count)?;
        return Ok(parts.into_iter().map(|part| vec![part]).collect());
    }
    let parts = ranges.chunks(ranges.len().div_ceil(count).max(1));
    Ok(parts.map(<[KeyRange]>::to_vec).collect())
}

impl Planner<'_> {
    /// Returns a plan with the unmerged results of all tasks; `None` if the relation is not distributed.
    pub(crate) fn distribute(&mut self, relation: &Relation) -> Result<Option<Plan>, Failure> {
        let is_mergeable = matches!(
            relation.node,
            PlanNode::Aggregate { .. } | PlanNode::Sort { fetch: Some(_), .. }
        );
        let is_mergeable = is_mergeable && !relation.columns.is_empty();
        let Some(distribution) = self.distribution.clone().filter(|_| is_mergeable) else {
            return Ok(None);
        };
        let Some(tasks) = self.split(relation, &distribution)? else {
            return Ok(None);
        };
        let schema = schema(&relation.columns);
        let gather = Gather(Arc::new(Tasks {
            by_member: tasks,
            schema: Arc::clone(&schema),
            distribution,
            snapshot: Arc::clone(self.snapshot),
            thread_count: self.thread_count,
            budget: self.budget.clone(),
        }));
        let plan =
            StreamingTableExec::try_new(schema, vec![Arc::new(gather)], None, [], false, None)?;
        Ok(Some(Arc::new(plan)))
    }

    /// Splits a relation by its largest splittable scan.
    fn split(
        &mut self,
        relation: &Relation,
        distribution: &Distribution,
    ) -> Result<Option<Vec<Task>>, Failure> {
        let mut relation = relation.clone();
        let read_rows = self.estimator.read_rows(&relation)?;
        let mut largest = None;
        for (index, scan) in splittable_scans(&mut relation).into_iter().enumerate() {
            let rows = self.estimator.estimate(scan)?.rows;
            if let PlanNode::Scan(scan) = &scan.node
                && largest.as_ref().is_none_or(|(_, most, _)| rows > *most)
            {
                largest = Some((index, rows, scan.ranges.clone()));
            }
        }
        let rows_min = Distribution::SCAN_ROWS_MIN.max(read_rows * SPLIT_SHARE_MIN);
        let largest = largest.filter(|(_, rows, _)| distribution.is_forced || *rows >= rows_min);
        let Some((index, _, ranges)) = largest else {
            return Ok(None);
        };
        let parts = split_ranges(&ranges, &self.snapshot.rows, distribution.workers.count())?;
        if parts.len() < 2 {
            return Ok(None);
        }
        let tasks = parts.into_iter().map(|ranges| {
            let mut relation = relation.clone();
            if let PlanNode::Scan(scan) = &mut splittable_scans(&mut relation)[index].node {
                scan.ranges = ranges;
            }
            let encoded = relation
                .encode()
                .filter(|encoded| encoded.len() <= TASK_BYTES_MAX)?;
            Some(Task { relation, encoded })
        });
        Ok(tasks.collect())
    }
}

struct Task {
    relation: Relation,
    encoded: Vec<u8>,
}

/// Tasks by the indexes of their members, with everything to run them on the coordinator.
struct Tasks {
    by_member: Vec<Task>,
    schema: SchemaRef,
    distribution: Arc<Distribution>,
    snapshot: Arc<CachedSnapshot>,
    thread_count: usize,
    budget: Budget,
}

type Batches = BoxStream<'static, Result<RecordBatch, DataFusionError>>;

impl Tasks {
    fn run_locally(
        &self,
        index: usize,
        context: Arc<TaskContext>,
    ) -> Result<Batches, DataFusionError> {
        let mut planner = Planner {
            snapshot: &self.snapshot,
            estimator: Estimator::new(&self.snapshot),
            thread_count: self.thread_count,
            budget: self.budget.clone(),
            distribution: None,
        };
        let plan = planner.plan(self.by_member[index].relation.clone(), Vec::new())?;
        let schema = Arc::clone(&self.schema);
        let batches = execute_stream(plan, context)?;
        // The columns of a join have other names.
        let batches = batches.map(move |batch| {
            Ok(RecordBatch::try_new(
                Arc::clone(&schema),
                batch?.columns().to_vec(),
            )?)
        });
        Ok(batches.boxed())
    }
}

/// Stream with the results of all tasks.
struct Gather(Arc<Tasks>);

impl fmt::Debug for Gather {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "gather of {} tasks", self.0.by_member.len())
    }
}

impl PartitionStream for Gather {
    fn schema(&self) -> &SchemaRef {
        &self.0.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let tasks = Arc::clone(&self.0);
        // A join may poll its probe side late, or never.
        let batches = stream::once(async move { gather(tasks, context) }).flatten();
        Box::pin(RecordBatchStreamAdapter::new(
            Arc::clone(&self.0.schema),
            batches,
        ))
    }
}

/// Starts the tasks of the workers, runs that of the coordinator, and then waits for each of the others.
fn gather(tasks: Arc<Tasks>, context: Arc<TaskContext>) -> Batches {
    let distribution = &tasks.distribution;
    distribution
        .task_count
        .fetch_add(tasks.by_member.len(), Ordering::Relaxed);
    let workers = &distribution.workers;
    // There may be fewer tasks than members.
    let own = workers.coordinator_index().min(tasks.by_member.len() - 1);
    let others = tasks
        .by_member
        .iter()
        .enumerate()
        .filter(|(index, _)| *index != own);
    let others =
        others.map(|(index, task)| (index, Some(workers.start_task(index, task.encoded.clone()))));
    let started: Vec<_> = [(own, None)].into_iter().chain(others).collect();
    let (start, deadline) = (Instant::now(), Arc::new(OnceLock::new()));
    let results = stream::iter(started).then(move |(index, result)| {
        let (tasks, context, deadline) = (
            Arc::clone(&tasks),
            Arc::clone(&context),
            Arc::clone(&deadline),
        );
        async move {
            if let Some(result) = result {
                let after_own =
                    || Instant::now() + start.elapsed() * STRAGGLER_FACTOR + STRAGGLER_DELAY;
                if let Ok(Some(result)) = timeout_at(*deadline.get_or_init(after_own), result).await
                    && let Ok(batches) = decode_batches(&tasks.schema, &result)
                {
                    tasks
                        .distribution
                        .remote_count
                        .fetch_add(1, Ordering::Relaxed);
                    return Ok(stream::iter(batches).map(Ok).boxed());
                }
            }
            tasks.run_locally(index, context)
        }
    });
    results.try_flatten().boxed()
}

/// Encodes the result of a task as an Arrow IPC stream.
pub(crate) fn encode_batches(
    schema: &SchemaRef,
    batches: Vec<RecordBatch>,
) -> Result<Vec<u8>, Failure> {
    // Views may point into the large buffers of a scan.
    let compact = |array: &ArrayRef| -> ArrayRef {
        match array.data_type() {
            DataType::Utf8View => Arc::new(array.as_string_view().gc()),
            DataType::BinaryView => Arc::new(array.as_binary_view().gc()),
            _ => Arc::clone(array),
        }
    };
    let mut writer = StreamWriter::try_new(Vec::new(), schema)?;
    for batch in batches {
        let columns = batch.columns().iter().map(compact).collect();
        writer.write(&RecordBatch::try_new(Arc::clone(schema), columns)?)?;
        if writer.get_ref().len() > TASK_RESULT_BYTES_MAX {
            return Err(Failure::Unsupported);
        }
    }
    Ok(writer.into_inner()?)
}

fn decode_batches(schema: &SchemaRef, encoded: &[u8]) -> Result<Vec<RecordBatch>, Failure> {
    let batches = StreamReader::try_new(encoded, None)?;
    let batches = batches.map(|batch| batch?.with_schema(Arc::clone(schema)));
    Ok(batches.collect::<Result<_, _>>()?)
}
