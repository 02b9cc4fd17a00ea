//! Dynamic filters: the keys of a hash join's build side filter the scans of its probe side.
//!
//! A hash join reads its build side first. Rows of the probe side whose keys are missing there have no
//! match, so the scans drop them, and the plan nodes in between have less to do. `HashJoinExec` has such filters
//! too, but only DataFusion's physical optimizer passes them on. It does not run here, because the plan
//! comes from [`Planner`](crate::physical::Planner).
//!
//! A filter only saves work: while the keys are not complete, all rows pass.

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, PrimitiveArray};
use arrow::buffer::BooleanBuffer;
use arrow::datatypes::{ArrowPrimitiveType, DataType, Int16Type, Int32Type, Int64Type, SchemaRef};
use datafusion_execution::{SendableRecordBatchStream, TaskContext};
use datafusion_physical_plan::stream::RecordBatchStreamAdapter;
use datafusion_physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion_physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use futures::TryStreamExt;

use crate::error::Failure;
use crate::values::with_integers;

/// Maximum difference of the keys for which each one has a bit. Too low: filters only know the smallest
/// and the largest key. Too high: the memory of a filter, 8 MiB here.
const BIT_COUNT_MAX: u64 = 1 << 26;

/// Filter with the keys of a build side.
#[derive(Default)]
pub(crate) struct DynamicFilter {
    collected: Mutex<Collected>,
    /// Set when all keys are known.
    keys: OnceLock<BuildKeys>,
}

/// Column with the filter for its values.
pub(crate) type ColumnFilter = (usize, Arc<DynamicFilter>);

#[derive(Default)]
struct Collected {
    arrays: Vec<ArrayRef>,
    /// Streams that may still have keys.
    stream_count: usize,
}

struct BuildKeys {
    min: i64,
    max: i64,
    /// A bit for each number from the smallest key on; `None` if there would be too many.
    bits: Option<Vec<u64>>,
}

/// Reports whether columns of a type can have a filter.
pub(crate) fn is_supported(data_type: &DataType) -> bool {
    matches!(
        data_type,
        DataType::Int16 | DataType::Int32 | DataType::Int64
    )
}

/// Passes the values that are not NULL to `visit`.
fn for_each<T: ArrowPrimitiveType<Native: Into<i64>>>(
    array: &PrimitiveArray<T>,
    mut visit: impl FnMut(i64),
) {
    match array.nulls() {
        None => array
            .values()
            .iter()
            .for_each(|value| visit((*value).into())),
        Some(nulls) => nulls
            .valid_indices()
            .for_each(|row| visit(array.value(row).into())),
    }
}

/// Returns the word and the bit of a key. There are at most [`BIT_COUNT_MAX`].
fn bit_position(min: i64, key: i64) -> (usize, u64) {
    let position = min.abs_diff(key);
    ((position / 64) as usize, 1 << (position % 64))
}

impl BuildKeys {
    fn new(arrays: &[ArrayRef]) -> Self {
        let (mut min, mut max) = (i64::MAX, i64::MIN);
        for array in arrays {
            with_integers!(array, keys => for_each(keys, |key| {
                min = min.min(key);
                max = max.max(key);
            }), else {});
        }
        let range = if min > max {
            Some(0)
        } else {
            min.abs_diff(max).checked_add(1)
        };
        let range = range.filter(|range| *range <= BIT_COUNT_MAX);
        let bits = range.map(|range| {
            let word_count = usize::try_from(range.div_ceil(64)).expect("there are few");
            let mut bits = vec![0; word_count];
            for array in arrays {
                with_integers!(array, keys => for_each(keys, |key| {
                    let (word, bit) = bit_position(min, key);
                    bits[word] |= bit;
                }), else {});
            }
            bits
        });
        Self { min, max, bits }
    }

    fn select<T: ArrowPrimitiveType<Native: Into<i64>>>(
        &self,
        column: &PrimitiveArray<T>,
    ) -> BooleanBuffer {
        let contains = |row| self.contains(column.value(row).into());
        BooleanBuffer::collect_bool(column.len(), contains)
    }

    fn contains(&self, key: i64) -> bool {
        if key < self.min || key > self.max {
            return false;
        }
        let Some(bits) = &self.bits else {
            return true;
        };
        let (word, bit) = bit_position(self.min, key);
        bits[word] & bit != 0
    }
}

impl DynamicFilter {
    fn lock(&self) -> MutexGuard<'_, Collected> {
        self.collected
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn end_stream(&self) {
        let mut collected = self.lock();
        collected.stream_count -= 1;
        if collected.stream_count == 0 {
            let arrays = std::mem::take(&mut collected.arrays);
            drop(collected);
            self.keys.get_or_init(|| BuildKeys::new(&arrays));
        }
    }

    /// Returns the rows that can have a match; `None` if all can.
    pub(crate) fn select(&self, column: &dyn Array) -> Option<BooleanArray> {
        let keys = self.keys.get()?;
        let selected = with_integers!(column, own => keys.select(own), else return None);
        let selected = match column.nulls() {
            // NULL equals nothing.
            Some(nulls) => &selected & nulls.inner(),
            None => selected,
        };
        Some(BooleanArray::new(selected, None))
    }
}

/// Partition of a plan whose keys are collected.
struct BuildStream {
    input: Arc<dyn ExecutionPlan>,
    partition: usize,
    schema: SchemaRef,
    filters: Arc<[ColumnFilter]>,
}

impl fmt::Debug for BuildStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("keys")
    }
}

/// Collects the values of some columns while a plan runs.
pub(crate) fn collect_build_keys(
    input: Arc<dyn ExecutionPlan>,
    filters: Vec<ColumnFilter>,
) -> Result<Arc<dyn ExecutionPlan>, Failure> {
    if filters.is_empty() {
        return Ok(input);
    }
    let partition_count = input.output_partitioning().partition_count();
    for (_, filter) in &filters {
        filter.lock().stream_count = partition_count;
    }
    let schema = input.schema();
    let filters: Arc<[_]> = filters.into();
    let streams = (0..partition_count).map(|partition| {
        Arc::new(BuildStream {
            input: Arc::clone(&input),
            partition,
            schema: Arc::clone(&schema),
            filters: Arc::clone(&filters),
        }) as Arc<dyn PartitionStream>
    });
    let streams = streams.collect();
    let plan = StreamingTableExec::try_new(Arc::clone(&schema), streams, None, [], false, None)?;
    Ok(Arc::new(plan))
}

impl PartitionStream for BuildStream {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }

    fn execute(&self, context: Arc<TaskContext>) -> SendableRecordBatchStream {
        let schema = Arc::clone(&self.schema);
        let input = match self.input.execute(self.partition, context) {
            Ok(input) => input,
            Err(error) => {
                let failed = futures::stream::iter([Err(error)]);
                return Box::pin(RecordBatchStreamAdapter::new(schema, failed));
            }
        };
        let filters = Arc::clone(&self.filters);
        let batches = futures::stream::try_unfold(input, move |mut input| {
            let filters = Arc::clone(&filters);
            async move {
                let Some(batch) = input.try_next().await? else {
                    for (_, filter) in &*filters {
                        filter.end_stream();
                    }
                    return Ok(None);
                };
                for (column, filter) in &*filters {
                    filter.lock().arrays.push(Arc::clone(batch.column(*column)));
                }
                Ok(Some((batch, input)))
            }
        });
        Box::pin(RecordBatchStreamAdapter::new(schema, batches))
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int32Array, Int64Array};

    use super::*;

    fn filter(keys: ArrayRef) -> DynamicFilter {
        let filter = DynamicFilter::default();
        filter.lock().stream_count = 2;
        filter.lock().arrays.push(keys);
        filter.end_stream();
        // The other stream may still have keys.
        assert!(filter.select(&Int32Array::from(vec![1])).is_none());
        filter.end_stream();
        filter
    }

    fn selected(filter: &DynamicFilter, column: &dyn Array) -> Vec<usize> {
        let selected = filter.select(column).expect("the keys are complete");
        selected.values().set_indices().collect()
    }

    #[test]
    fn rows_with_a_match_pass() {
        let keys = filter(Arc::new(Int32Array::from(vec![Some(-3), None, Some(70)])));
        let column = Int32Array::from(vec![Some(70), Some(0), None, Some(-3), Some(71), Some(-4)]);
        assert_eq!(selected(&keys, &column), [0, 3]);
    }

    #[test]
    fn distant_keys_select_a_range() {
        let keys = filter(Arc::new(Int64Array::from(vec![i64::MIN + 1, i64::MAX - 1])));
        let column = Int64Array::from(vec![i64::MIN, 0, i64::MAX]);
        assert_eq!(selected(&keys, &column), [1]);
        let keys = filter(Arc::new(Int64Array::from(vec![i64::MIN, i64::MAX])));
        assert_eq!(selected(&keys, &column), [0, 1, 2]);
    }

    #[test]
    fn nothing_passes_without_keys() {
        let keys = filter(Arc::new(Int32Array::from(vec![None::<i32>])));
        assert!(selected(&keys, &Int32Array::from(vec![0])).is_empty());
    }
}
