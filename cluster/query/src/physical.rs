//! Physical plans of DataFusion.

use std::sync::Arc;

use arrow::compute::SortOptions;
use arrow::datatypes::SchemaRef;
use datafusion_common::{JoinSide, JoinType, NullEquality, ScalarValue};
use datafusion_expr::AggregateUDF;
use datafusion_functions_aggregate::bool_and_or::{bool_and_udaf, bool_or_udaf};
use datafusion_functions_aggregate::count::count_udaf;
use datafusion_functions_aggregate::min_max::{max_udaf, min_udaf};
use datafusion_physical_expr::aggregate::{AggregateExprBuilder, AggregateFunctionExpr};
use datafusion_physical_expr::expressions::Literal;
use datafusion_physical_expr::{LexOrdering, Partitioning, PhysicalExpr, PhysicalSortExpr};
use datafusion_physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion_physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion_physical_plan::coop::CooperativeExec;
use datafusion_physical_plan::filter::FilterExec;
use datafusion_physical_plan::joins::utils::{ColumnIndex, JoinFilter};
use datafusion_physical_plan::joins::{CrossJoinExec, HashJoinExecBuilder, PartitionMode};
use datafusion_physical_plan::limit::GlobalLimitExec;
use datafusion_physical_plan::projection::ProjectionExec;
use datafusion_physical_plan::repartition::RepartitionExec;
use datafusion_physical_plan::sorts::sort::SortExec;
use datafusion_physical_plan::sorts::sort_preserving_merge::SortPreservingMergeExec;
use datafusion_physical_plan::streaming::StreamingTableExec;
use datafusion_physical_plan::union::UnionExec;
use datafusion_physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use pyralog_sql::columnar::{
    AggregateFunction, Join, JoinKind, Operation, PlanNode, Relation, Scalar, SortColumn,
};

use crate::budget::Budget;
use crate::cache::CachedSnapshot;
use crate::distributed::Distribution;
use crate::dynamic_filter::{ColumnFilter, DynamicFilter, collect_build_keys, is_supported};
use crate::error::Failure;
use crate::estimate::Estimator;
use crate::expression::{Computed, to_column};
use crate::scan::ScanStream;
use crate::sum::CheckedSum;
use crate::values::{data_type, schema};

/// Estimated rows above which both sides of a join are split by their keys. Too low: the larger side is
/// copied for nothing. Too high: one thread builds the hash table.
const SHARED_TABLE_ROWS_MAX: f64 = 200_000.0;

/// Maximum selectivity of the build side for which its keys filter the probe side. Too low: joins get rows
/// that have no match. Too high: filters that exclude nothing cost time.
const BUILD_SELECTIVITY_MAX: f64 = 0.9;

pub(crate) type Plan = Arc<dyn ExecutionPlan>;

/// Creator of the plan of one query.
pub(crate) struct Planner<'r> {
    pub(crate) snapshot: &'r Arc<CachedSnapshot>,
    pub(crate) estimator: Estimator<'r>,
    pub(crate) thread_count: usize,
    pub(crate) budget: Budget,
    /// Other members that may run parts of the query.
    pub(crate) distribution: Option<Arc<Distribution>>,
}

/// Joins all partitions.
fn single(plan: Plan) -> Plan {
    if plan.output_partitioning().partition_count() == 1 {
        return plan;
    }
    Arc::new(CoalescePartitionsExec::new(plan))
}

fn sort_options(key: &SortColumn) -> SortOptions {
    SortOptions {
        descending: key.is_descending,
        nulls_first: key.has_nulls_first,
    }
}

fn sort(input: Plan, keys: &[SortColumn], fetch: Option<usize>) -> Result<Plan, Failure> {
    let schema = input.schema();
    let keys = keys.iter().map(|key| PhysicalSortExpr {
        expr: to_column(key.column, &schema),
        options: sort_options(key),
    });
    let keys = LexOrdering::new(keys).ok_or(Failure::Unsupported)?;
    let sort = SortExec::new(keys.clone(), input).with_preserve_partitioning(true);
    let sort: Plan = Arc::new(sort.with_fetch(fetch));
    if sort.output_partitioning().partition_count() == 1 {
        return Ok(sort);
    }
    Ok(Arc::new(
        SortPreservingMergeExec::new(keys, sort).with_fetch(fetch),
    ))
}

/// Merges the results that an aggregate or a sort has returned for parts of its input.
fn merge(parts: Plan, relation: &Relation) -> Result<Plan, Failure> {
    match &relation.node {
        PlanNode::Sort { keys, fetch, .. } => sort(parts, keys, *fetch),
        // The result of each function is also its intermediate state.
        PlanNode::Aggregate {
            input,
            keys,
            functions,
        } => {
            let schema = schema(&input.columns);
            let (group, functions) = aggregate_expressions(&schema, keys, functions)?;
            let filters = vec![None; functions.len()];
            let (mode, group) = (AggregateMode::Final, group.as_final());
            Ok(Arc::new(AggregateExec::try_new(
                mode, group, functions, filters, parts, schema,
            )?))
        }
        _ => Err(Failure::Unsupported),
    }
}

/// Returns the keys and functions of an aggregate over rows with this schema.
fn aggregate_expressions(
    schema: &SchemaRef,
    keys: &[usize],
    functions: &[(AggregateFunction, Option<usize>)],
) -> Result<(PhysicalGroupBy, Vec<Arc<AggregateFunctionExpr>>), Failure> {
    let group = keys.iter().enumerate();
    let group = group.map(|(index, key)| (to_column(*key, schema), format!("c{index}")));
    let functions = functions
        .iter()
        .enumerate()
        .map(|(index, (own, argument))| function(*own, *argument, schema, keys.len() + index));
    let functions = functions.collect::<Result<_, _>>()?;
    Ok((PhysicalGroupBy::new_single(group.collect()), functions))
}

impl Planner<'_> {
    /// Splits rows by the values of some columns.
    fn repartition(&self, plan: Plan, keys: Vec<Arc<dyn PhysicalExpr>>) -> Result<Plan, Failure> {
        let partitioning = Partitioning::Hash(keys, self.thread_count);
        Ok(Arc::new(RepartitionExec::try_new(plan, partitioning)?))
    }

    /// Returns the plan of a relation. Rows that its filters exclude may be missing.
    pub(crate) fn plan(
        &mut self,
        relation: Relation,
        filters: Vec<ColumnFilter>,
    ) -> Result<Plan, Failure> {
        // Dynamic filters are not sent to workers.
        if filters.is_empty()
            && let Some(parts) = self.distribute(&relation)?
        {
            return merge(parts, &relation);
        }
        let kinds = relation.columns;
        Ok(match relation.node {
            PlanNode::Scan(scan) => {
                let streams = ScanStream::split(
                    scan,
                    filters,
                    self.snapshot,
                    self.thread_count,
                    &self.budget,
                )?;
                let schema = schema(&kinds);
                let scan = StreamingTableExec::try_new(schema, streams, None, [], false, None)?;
                Arc::new(scan)
            }
            PlanNode::Filter { input, condition } => {
                let input = self.plan(*input, filters)?;
                let condition = Computed::physical(condition, &input.schema(), &self.budget);
                Arc::new(FilterExec::try_new(condition, input)?)
            }
            PlanNode::Project { input, expressions } => {
                let filters = filters.into_iter();
                let filters =
                    filters.filter_map(|(column, filter)| match expressions[column].operation {
                        Operation::Column(column) => Some((column, filter)),
                        _ => None,
                    });
                let input = self.plan(*input, filters.collect())?;
                let schema = input.schema();
                let expressions = expressions.into_iter().enumerate().map(|(index, own)| {
                    let expression = Computed::physical(own, &schema, &self.budget);
                    (expression, format!("c{index}"))
                });
                Arc::new(ProjectionExec::try_new(
                    expressions.collect::<Vec<_>>(),
                    input,
                )?)
            }
            PlanNode::Join(join) => self.join(*join, filters)?,
            PlanNode::Aggregate {
                input,
                keys,
                functions,
            } => {
                // The other columns are results of functions.
                let filters = filters.into_iter();
                let filters =
                    filters.filter_map(|(column, filter)| Some((*keys.get(column)?, filter)));
                let input = self.plan(*input, filters.collect())?;
                self.aggregate(input, &keys, &functions)?
            }
            PlanNode::Sort { input, keys, fetch } => {
                let filters = if fetch.is_some() { Vec::new() } else { filters };
                sort(self.plan(*input, filters)?, &keys, fetch)?
            }
            PlanNode::Limit {
                input,
                offset,
                fetch,
            } => {
                let input = single(self.plan(*input, Vec::new())?);
                Arc::new(GlobalLimitExec::new(input, offset, fetch))
            }
            PlanNode::Union(inputs) => {
                let inputs = inputs
                    .into_iter()
                    .map(|input| self.plan(input, filters.clone()));
                UnionExec::try_new(inputs.collect::<Result<_, _>>()?)?
            }
        })
    }

    fn aggregate(
        &self,
        input: Plan,
        keys: &[usize],
        functions: &[(AggregateFunction, Option<usize>)],
    ) -> Result<Plan, Failure> {
        let schema = input.schema();
        let (group, functions) = aggregate_expressions(&schema, keys, functions)?;
        let filters = vec![None; functions.len()];
        let aggregate = |mode, group, input| {
            let aggregate = AggregateExec::try_new(
                mode,
                group,
                functions.clone(),
                filters.clone(),
                input,
                Arc::clone(&schema),
            );
            aggregate.map(|aggregate| Arc::new(aggregate) as Plan)
        };
        if input.output_partitioning().partition_count() == 1 {
            return Ok(aggregate(AggregateMode::Single, group, input)?);
        }
        let last = group.as_final();
        let partial = aggregate(AggregateMode::Partial, group, input)?;
        if keys.is_empty() {
            let partial = single(partial);
            return Ok(aggregate(AggregateMode::Final, last, partial)?);
        }
        let schema = partial.schema();
        let keys = (0..keys.len()).map(|key| to_column(key, &schema)).collect();
        let partial = self.repartition(partial, keys)?;
        Ok(aggregate(AggregateMode::FinalPartitioned, last, partial)?)
    }

    /// Passes the filters of a join to its sides.
    fn split_filters(join: &Join, filters: Vec<ColumnFilter>) -> [Vec<ColumnFilter>; 2] {
        let width = join.left.columns.len();
        let mut sides = [Vec::new(), Vec::new()];
        for (column, filter) in filters {
            let (side, column) = match column.checked_sub(width) {
                None => (0, column),
                Some(column) => (1, column),
            };
            // Without its match, a row would come with NULL instead.
            if join.kind == JoinKind::Full || side == 1 && join.kind != JoinKind::Inner {
                continue;
            }
            // Equal columns have equal filters.
            for keys in &join.keys {
                let keys = [keys.0, keys.1];
                if keys[side] == column {
                    sides[1 - side].push((keys[1 - side], Arc::clone(&filter)));
                }
            }
            sides[side].push((column, filter));
        }
        sides
    }

    /// Joins each row of the left side with the only one of the right side.
    fn cross_join(
        &mut self,
        left: Relation,
        right: Relation,
        left_filters: Vec<ColumnFilter>,
        condition: Option<Scalar>,
    ) -> Result<Plan, Failure> {
        let width = left.columns.len();
        let total = width + right.columns.len();
        let left = self.plan(left, left_filters)?;
        let right = single(self.plan(right, Vec::new())?);
        let pairs: Plan = Arc::new(CrossJoinExec::new(right, left));
        let schema = pairs.schema();
        let columns = (0..total).map(|column| {
            let index = (column + total - width) % total;
            (to_column(index, &schema), format!("c{column}"))
        });
        let pairs = ProjectionExec::try_new(columns.collect::<Vec<_>>(), pairs)?;
        let Some(condition) = condition else {
            return Ok(Arc::new(pairs));
        };
        let condition = Computed::physical(condition, &pairs.schema(), &self.budget);
        Ok(Arc::new(FilterExec::try_new(condition, Arc::new(pairs))?))
    }

    fn join(&mut self, join: Join, filters: Vec<ColumnFilter>) -> Result<Plan, Failure> {
        let [mut left_filters, mut right_filters] = Self::split_filters(&join, filters);
        let Join {
            kind,
            left,
            right,
            keys,
            condition,
        } = join;
        if keys.is_empty() {
            return self.cross_join(left, right, left_filters, condition);
        }
        let (left_estimate, right_estimate) = (
            self.estimator.estimate(&left)?,
            self.estimator.estimate(&right)?,
        );
        let (left_rows, right_rows) = (left_estimate.rows, right_estimate.rows);
        let width = left.columns.len();
        let right_width = right.columns.len();
        // DataFusion keeps its left side in memory.
        let is_swapped = right_rows < left_rows;
        let build_estimate = if is_swapped {
            right_estimate
        } else {
            left_estimate
        };
        // Rows of the probe side without a match are not needed.
        let is_filtered = match kind {
            JoinKind::Inner | JoinKind::Semi => true,
            JoinKind::Left | JoinKind::Anti => !is_swapped,
            JoinKind::Full => false,
        };
        let new_filters = if is_filtered
            && build_estimate.rows < build_estimate.unfiltered * BUILD_SELECTIVITY_MAX
        {
            let supported = keys.iter().copied();
            let supported =
                supported.filter(|(one, _)| is_supported(&data_type(&left.columns[*one])));
            let (filters, keys) = if is_swapped {
                (
                    &mut left_filters,
                    supported.map(|(one, two)| (two, one)).collect(),
                )
            } else {
                (&mut right_filters, supported.collect())
            };
            add_dynamic_filters(keys, filters)
        } else {
            Vec::new()
        };
        let mut left = self.plan(left, left_filters)?;
        let mut right = self.plan(right, right_filters)?;
        let build = if is_swapped { &mut right } else { &mut left };
        *build = collect_build_keys(Arc::clone(build), new_filters)?;
        let join_type = match (kind, is_swapped) {
            (JoinKind::Inner, _) => JoinType::Inner,
            (JoinKind::Left, false) => JoinType::Left,
            (JoinKind::Left, true) => JoinType::Right,
            (JoinKind::Full, _) => JoinType::Full,
            (JoinKind::Semi, false) => JoinType::LeftSemi,
            (JoinKind::Semi, true) => JoinType::RightSemi,
            (JoinKind::Anti, false) => JoinType::LeftAnti,
            (JoinKind::Anti, true) => JoinType::RightAnti,
        };
        let (left_schema, right_schema) = (left.schema(), right.schema());
        let (left_keys, right_keys): (Vec<_>, Vec<_>) = keys
            .iter()
            .map(|&(one, two)| (to_column(one, &left_schema), to_column(two, &right_schema)))
            .unzip();
        let filter = condition
            .map(|own| join_filter(own, &left_schema, &right_schema, is_swapped, &self.budget));
        let (build, build_keys, probe, probe_keys) = if is_swapped {
            (right, right_keys, left, left_keys)
        } else {
            (left, left_keys, right, right_keys)
        };
        let is_shared = left_rows.min(right_rows) < SHARED_TABLE_ROWS_MAX || self.thread_count == 1;
        let (build, probe, mode) = if is_shared {
            (single(build), probe, PartitionMode::CollectLeft)
        } else {
            (
                self.repartition(build, build_keys.clone())?,
                self.repartition(probe, probe_keys.clone())?,
                PartitionMode::Partitioned,
            )
        };
        let on = build_keys.into_iter().zip(probe_keys).collect();
        // The columns come in the order of the sides.
        let is_one_side = matches!(kind, JoinKind::Semi | JoinKind::Anti);
        let projection = (is_swapped && !is_one_side).then(|| {
            let left = right_width..right_width + width;
            left.chain(0..right_width).collect()
        });
        let join = HashJoinExecBuilder::new(build, probe, on, join_type)
            .with_filter(filter)
            .with_projection(projection)
            .with_partition_mode(mode)
            .with_null_equality(NullEquality::NullEqualsNothing)
            .build_exec()?;
        Ok(Arc::new(CooperativeExec::new(join)))
    }
}

/// Creates filters for the keys of a join, each of the build and the probe side: adds them to the probe
/// side, and returns those that collect the keys of the build side.
fn add_dynamic_filters(
    keys: Vec<(usize, usize)>,
    probe_side: &mut Vec<ColumnFilter>,
) -> Vec<ColumnFilter> {
    let filters = keys.into_iter().map(|(build, probe)| {
        let filter = Arc::new(DynamicFilter::default());
        probe_side.push((probe, Arc::clone(&filter)));
        (build, filter)
    });
    filters.collect()
}

/// Returns a condition over the columns of both sides.
fn join_filter(
    mut condition: Scalar,
    left: &SchemaRef,
    right: &SchemaRef,
    is_swapped: bool,
    budget: &Budget,
) -> JoinFilter {
    let width = left.fields().len();
    let mut used = Vec::new();
    crate::expression::for_each_column(&mut condition, &mut |column| {
        let known = used.iter().position(|known| known == column);
        *column = known.unwrap_or_else(|| {
            used.push(*column);
            used.len() - 1
        });
    });
    let fields = used.iter().map(|column| match column.checked_sub(width) {
        None => left.field(*column).clone(),
        Some(column) => right.field(column).clone(),
    });
    let schema = Arc::new(arrow::datatypes::Schema::new(fields.collect::<Vec<_>>()));
    let indices = used.iter().map(|column| {
        let (index, is_left) = match column.checked_sub(width) {
            None => (*column, true),
            Some(column) => (column, false),
        };
        let side = if is_left == is_swapped {
            JoinSide::Right
        } else {
            JoinSide::Left
        };
        ColumnIndex { index, side }
    });
    let indices = indices.collect();
    let condition = Computed::physical(condition, &schema, budget);
    JoinFilter::new(condition, indices, schema)
}

fn function(
    function: AggregateFunction,
    argument: Option<usize>,
    schema: &SchemaRef,
    index: usize,
) -> Result<Arc<AggregateFunctionExpr>, Failure> {
    let argument = match argument {
        Some(column) => to_column(column, schema),
        None => Arc::new(Literal::new(ScalarValue::Int64(Some(1)))),
    };
    let function = match function {
        AggregateFunction::Count => count_udaf(),
        AggregateFunction::Sum => Arc::new(AggregateUDF::from(CheckedSum::new())),
        AggregateFunction::Min => min_udaf(),
        AggregateFunction::Max => max_udaf(),
        AggregateFunction::And => bool_and_udaf(),
        AggregateFunction::Or => bool_or_udaf(),
    };
    let built = AggregateExprBuilder::new(function, vec![argument])
        .schema(Arc::clone(schema))
        .alias(format!("c{index}"))
        .build()?;
    Ok(Arc::new(built))
}
