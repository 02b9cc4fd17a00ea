//! Plans: the nodes of a query.
//!
//! Each plan node takes rows from others and returns rows. An expression of a plan node refers to the columns
//! of its input by their index. Plan nodes are shared, so an execution copies nothing.

use std::sync::{Arc, OnceLock};

pub(crate) use pyralog_parser::ast::SetOperator;
use pyralog_parser::ast::SortBy;
use pyralog_types::{Datum, SqlError};

use super::explain::ExplainOptions;
use crate::catalog::{Index, Table};
use crate::expression::{Aggregate, Expression, SetCall, TypedExpression, WindowCall};
use crate::session::VirtualRelation;
use crate::sql_type::SqlType;

mod frame;
mod lock;
mod visit;

pub(crate) use self::frame::{Exclusion, Frame, FrameBound, FrameUnits};
pub(crate) use self::lock::{LockRows, RowMark, RowOrigin};

/// Plan node with its inputs.
#[derive(Clone, Debug)]
pub enum Plan {
    /// Rows of expressions: `VALUES`, or one row without columns for a query without `FROM`.
    Values(Arc<Values>),
    /// Rows of a table.
    Scan(Arc<Scan>),
    /// Rows of a system relation.
    VirtualScan(Arc<VirtualScan>),
    /// Rows of functions.
    FunctionScan(Arc<FunctionScan>),
    /// Rows of a `WITH` query.
    CteScan(Arc<CteScan>),
    /// Query with `WITH` queries.
    With(Arc<With>),
    /// Rows that fulfil a condition.
    Filter(Arc<Filter>),
    /// Computes output columns.
    Project(Arc<Project>),
    /// Further columns from functions with several rows.
    ProjectSet(Arc<ProjectSet>),
    /// Pairs of rows.
    Join(Arc<Join>),
    /// Groups.
    Aggregate(Arc<AggregateNode>),
    /// Further columns from window functions.
    Window(Arc<WindowNode>),
    /// Sorted rows.
    Sort(Arc<Sort>),
    /// Rows without duplicates.
    Distinct(Arc<Distinct>),
    /// Rows that the transaction has locked: `FOR UPDATE`.
    LockRows(Arc<LockRows>),
    /// Some of the rows.
    Limit(Arc<Limit>),
    /// `UNION`, `INTERSECT` or `EXCEPT`.
    SetOperation(Arc<SetOperation>),
    /// Rows of a view with `security_barrier`. No expression above may see the rows that it leaves out.
    Barrier(Arc<Plan>),
    /// Rows that are counted.
    Counted(Arc<Counted>),
    /// Lines of `EXPLAIN ANALYZE`.
    Analyze(Arc<Analyze>),
    /// Rows of another engine, with the number of its query and the count of columns.
    ColumnarScan(usize, usize),
}

/// Rows of expressions.
#[derive(Clone, Debug)]
pub struct Values {
    pub(crate) rows: Vec<Vec<Expression>>,
    pub(crate) width: usize,
}

/// Rows of a table.
///
/// After the columns of the table come the key of the row, its version, and the id of the table.
#[derive(Clone, Debug)]
pub struct Scan {
    pub(crate) table: Arc<Table>,
    pub(crate) versions: RowVersions,
    /// Lock for the rows, until [`Plan::lock_marked_rows`] has moved it to a plan node.
    pub(crate) mark: Option<RowMark>,
    /// Name in the statement, for `EXPLAIN`; `None` for that of the table.
    pub(crate) alias: Option<Arc<str>>,
    pub(crate) access: Access,
    pub(crate) filter: Option<Expression>,
    /// Columns that are needed; others are NULL.
    pub(crate) columns: Vec<bool>,
}

/// Versions of the rows that a scan returns.
#[derive(Clone, Debug, Default)]
pub(crate) enum RowVersions {
    /// Latest one, with the changes of the transaction.
    #[default]
    Latest,
    /// Versions at a point in time: a version of the database as a `bigint`, or a `timestamp with time
    /// zone`.
    AsOf(Arc<Expression>),
    /// All, also deletions. The last columns of the table describe the change.
    All,
}

/// Count of system columns after those of a table.
pub(crate) const SYSTEM_COLUMN_COUNT: usize = 4;

/// Way to the rows of a table.
#[derive(Clone, Debug)]
pub(crate) enum Access {
    /// All rows, or those in a range of the primary key.
    Rows(Bounds),
    /// Rows in a range of an index.
    Index(Arc<Index>, Bounds),
}

/// Range of keys, from conditions on the first columns of a key.
#[derive(Clone, Debug, Default)]
pub(crate) struct Bounds {
    /// Values that the first columns must have.
    pub(crate) equal: Vec<KeyValue>,
    /// Further values of the column after them: `column = ANY (array)`.
    pub(crate) any: Option<KeyValue>,
    /// Smallest and largest value of the column after them, with whether it is included.
    pub(crate) low: Option<(KeyValue, bool)>,
    pub(crate) high: Option<(KeyValue, bool)>,
    pub(crate) is_backward: bool,
}

/// Value in a condition on a key column.
#[derive(Clone, Debug)]
pub(crate) struct KeyValue {
    pub(crate) value: Expression,
    /// Type of the column, if the value is a wider integer.
    pub(crate) narrow_to: Option<SqlType>,
}

/// Rows of a system relation.
#[derive(Clone)]
pub struct VirtualScan {
    pub(crate) relation: Arc<VirtualRelation>,
    /// Columns that must have a value. The rows are looked up by that with the fewest.
    pub(crate) lookups: Vec<(usize, Expression)>,
    pub(crate) filter: Option<Expression>,
    /// Columns that are needed; others are NULL.
    pub(crate) columns: Vec<bool>,
}

impl std::fmt::Debug for VirtualScan {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(
            f,
            "VirtualScan({}, {:?}, {:?})",
            self.relation.name, self.lookups, self.filter
        )
    }
}

/// Rows of functions side by side.
#[derive(Clone, Debug)]
pub struct FunctionScan {
    /// Name in the statement, for `EXPLAIN`, as the names of the columns are.
    pub(crate) alias: Arc<str>,
    pub(crate) columns: Vec<Arc<str>>,
    pub(crate) functions: Vec<(FunctionSource, usize)>,
    /// Set for `WITH ORDINALITY`: the last column counts the rows.
    pub(crate) has_ordinality: bool,
}

/// Function in `FROM`.
#[derive(Clone, Debug)]
pub(crate) enum FunctionSource {
    Set(SetCall),
    /// Function with one row.
    Scalar(Expression),
}

/// Rows of a `WITH` query.
#[derive(Clone, Debug)]
pub struct CteScan {
    pub(crate) cte: usize,
    pub(crate) name: Arc<str>,
    /// Name in the statement, for `EXPLAIN`; `None` for that of the query.
    pub(crate) alias: Option<Arc<str>>,
    pub(crate) columns: Vec<Arc<str>>,
    /// Set in a recursive query, for the rows of the last round.
    pub(crate) is_working_table: bool,
}

/// Query with `WITH` queries.
#[derive(Clone, Debug)]
pub struct With {
    pub(crate) ctes: Vec<Cte>,
    pub(crate) body: Plan,
    /// Subqueries that read the queries, as the first execution has found them.
    pub(crate) readers: OnceLock<Vec<Arc<Plan>>>,
}

/// `WITH` query.
#[derive(Clone, Debug)]
pub(crate) struct Cte {
    pub(crate) number: usize,
    pub(crate) name: Arc<str>,
    pub(crate) plan: Plan,
    /// Plan node that is repeated with the rows of the last round, and whether duplicates are dropped.
    pub(crate) recursion: Option<(Plan, bool)>,
}

/// Rows that fulfil a condition.
#[derive(Clone, Debug)]
pub struct Filter {
    pub(crate) input: Plan,
    pub(crate) condition: Expression,
}

/// Computes output columns.
#[derive(Clone, Debug)]
pub struct Project {
    pub(crate) input: Plan,
    pub(crate) expressions: Vec<Expression>,
}

/// Further columns from functions with several rows, which run side by side.
#[derive(Clone, Debug)]
pub struct ProjectSet {
    pub(crate) input: Plan,
    pub(crate) calls: Vec<SetCall>,
}

/// Kind of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinKind {
    Inner,
    Left,
    Right,
    Full,
}

/// Pairs of rows.
#[derive(Clone, Debug)]
pub struct Join {
    pub(crate) kind: JoinKind,
    pub(crate) left: Plan,
    pub(crate) right: Plan,
    /// Values of each left row that the right side uses; then it runs again for each.
    pub(crate) captures: Option<Vec<Expression>>,
    /// Expressions of the left and right row that must be equal.
    pub(crate) keys: Vec<(Expression, Expression)>,
    pub(crate) condition: Option<Expression>,
}

/// Groups of rows. The columns are the keys, the aggregates, and the number of the grouping set.
#[derive(Clone, Debug)]
pub struct AggregateNode {
    pub(crate) input: Plan,
    pub(crate) keys: Vec<Expression>,
    /// Indexes of the keys by which each set groups; others are NULL.
    pub(crate) sets: Vec<Vec<usize>>,
    pub(crate) aggregates: Vec<Aggregate>,
}

/// Further columns from window functions.
#[derive(Clone, Debug)]
pub struct WindowNode {
    pub(crate) input: Plan,
    pub(crate) calls: Vec<WindowCall>,
}

/// Key of a sort.
#[derive(Clone, Debug)]
pub(crate) struct SortKey {
    pub(crate) value: TypedExpression,
    pub(crate) is_descending: bool,
    pub(crate) has_nulls_first: bool,
}

/// Sorted rows.
#[derive(Clone, Debug)]
pub struct Sort {
    pub(crate) input: Plan,
    pub(crate) keys: Vec<SortKey>,
    /// Number of rows that the query needs, if it is known.
    pub(crate) limit: Option<Expression>,
}

/// Rows without duplicates.
#[derive(Clone, Debug)]
pub struct Distinct {
    pub(crate) input: Plan,
    /// Expressions that must differ; `None` for the whole row.
    pub(crate) keys: Option<Vec<Expression>>,
}

/// Some of the rows.
#[derive(Clone, Debug)]
#[expect(clippy::struct_field_names, reason = "the clause is called so")]
pub struct Limit {
    pub(crate) input: Plan,
    pub(crate) limit: Option<Expression>,
    pub(crate) offset: Option<Expression>,
    /// Sort keys of `FETCH … WITH TIES`.
    pub(crate) ties: Option<Vec<SortKey>>,
}

/// `UNION`, `INTERSECT` or `EXCEPT`.
#[derive(Clone, Debug)]
pub struct SetOperation {
    pub(crate) operator: SetOperator,
    pub(crate) is_all: bool,
    pub(crate) left: Plan,
    pub(crate) right: Plan,
}

/// Rows that are counted.
#[derive(Clone, Debug)]
pub struct Counted {
    pub(crate) input: Plan,
    /// Number of the counter.
    pub(crate) number: usize,
}

/// Lines of `EXPLAIN ANALYZE`. The input runs to its end first.
#[derive(Clone, Debug)]
pub struct Analyze {
    pub(crate) input: Plan,
    pub(crate) options: ExplainOptions,
}

impl Filter {
    /// Reports whether the condition is the same for all rows, so it is tested before any is read.
    pub(crate) fn is_one_time(&self) -> bool {
        !self.condition.has_columns() && !self.condition.is_volatile()
    }
}

impl SetOperation {
    /// Returns the operation of the left side, if both are `UNION` and can run as one. Without `ALL`,
    /// duplicates disappear at the end.
    pub(crate) fn union_below<'p>(&self, left: &'p Plan) -> Option<&'p Arc<Self>> {
        match left {
            Plan::SetOperation(inner)
                if self.operator == SetOperator::Union
                    && inner.operator == SetOperator::Union
                    && (inner.is_all || !self.is_all) =>
            {
                Some(inner)
            }
            _ => None,
        }
    }
}

impl SortKey {
    /// Creates a key from `ASC`, `DESC` and `NULLS FIRST`.
    pub(crate) fn new(value: TypedExpression, syntax: &SortBy) -> Result<Self, SqlError> {
        value.sql_type.check_ordering()?;
        let is_descending = syntax.is_descending;
        Ok(Self {
            value,
            is_descending,
            has_nulls_first: syntax.nulls_first.unwrap_or(is_descending),
        })
    }

    /// Compares two values of the key.
    pub(crate) fn compare(&self, one: &Datum, two: &Datum) -> std::cmp::Ordering {
        match (one.is_null(), two.is_null()) {
            (false, false) if self.is_descending => two.cmp(one),
            (false, false) => one.cmp(two),
            (one, two) if self.has_nulls_first => two.cmp(&one),
            (one, two) => one.cmp(&two),
        }
    }
}

impl PartialEq for SortKey {
    fn eq(&self, other: &Self) -> bool {
        self.value.expression == other.value.expression
            && self.is_descending == other.is_descending
            && self.has_nulls_first == other.has_nulls_first
    }
}

impl Plan {
    /// Returns one row without columns.
    pub(crate) fn one_row() -> Self {
        Self::Values(Arc::new(Values {
            rows: vec![Vec::new()],
            width: 0,
        }))
    }

    pub(crate) fn filter(self, condition: Option<Expression>) -> Self {
        match condition {
            None => self,
            Some(condition) => Self::Filter(Arc::new(Filter {
                input: self,
                condition,
            })),
        }
    }

    pub(crate) fn project(self, expressions: Vec<Expression>) -> Self {
        Self::Project(Arc::new(Project {
            input: self,
            expressions,
        }))
    }

    pub(crate) fn sort(self, keys: &[SortKey]) -> Self {
        if keys.is_empty() {
            return self;
        }
        Self::Sort(Arc::new(Sort {
            input: self,
            keys: keys.to_vec(),
            limit: None,
        }))
    }

    /// Adds columns behind the others.
    pub(crate) fn append_columns(self, expressions: Vec<Expression>) -> Self {
        if expressions.is_empty() {
            return self;
        }
        let columns = (0..self.width()).map(Expression::Column);
        self.project(columns.chain(expressions).collect())
    }

    /// Starts `WITH` queries before the plan.
    pub(crate) fn with_ctes(self, ctes: Vec<Cte>) -> Self {
        if ctes.is_empty() {
            return self;
        }
        Self::With(Arc::new(With {
            ctes,
            body: self,
            readers: OnceLock::new(),
        }))
    }

    /// Returns the number of columns.
    pub(crate) fn width(&self) -> usize {
        match self {
            Self::Values(values) => values.width,
            Self::Scan(scan) => scan.table.columns.len() + SYSTEM_COLUMN_COUNT,
            Self::VirtualScan(scan) => scan.relation.columns.len() + 1,
            Self::FunctionScan(scan) => {
                let columns = scan.functions.iter().map(|(_, width)| width);
                columns.sum::<usize>() + usize::from(scan.has_ordinality)
            }
            Self::CteScan(scan) => scan.columns.len(),
            Self::With(with) => with.body.width(),
            Self::Filter(filter) => filter.input.width(),
            Self::Project(project) => project.expressions.len(),
            Self::ProjectSet(set) => set.input.width() + set.calls.len(),
            Self::Join(join) => join.left.width() + join.right.width(),
            Self::Aggregate(node) => node.keys.len() + node.aggregates.len() + 1,
            Self::Window(node) => node.input.width() + node.calls.len(),
            Self::Sort(sort) => sort.input.width(),
            Self::Distinct(distinct) => distinct.input.width(),
            Self::LockRows(node) => node.columns.len(),
            Self::Limit(limit) => limit.input.width(),
            Self::SetOperation(operation) => operation.left.width(),
            Self::Counted(counted) => counted.input.width(),
            Self::Barrier(input) => input.width(),
            Self::Analyze(_) => 1,
            Self::ColumnarScan(_, width) => *width,
        }
    }
}

impl Scan {
    pub(crate) fn new(table: Arc<Table>) -> Self {
        let width = table.columns.len() + SYSTEM_COLUMN_COUNT;
        Self {
            table,
            versions: RowVersions::Latest,
            mark: None,
            alias: None,
            access: Access::Rows(Bounds::default()),
            filter: None,
            columns: vec![true; width],
        }
    }

    /// Creates a scan of earlier versions. It uses no indexes, because their entries have no
    /// history.
    pub(crate) fn with_history(mut table: Table, versions: RowVersions) -> Self {
        table.indexes.clear();
        Self {
            versions,
            ..Self::new(Arc::new(table))
        }
    }
}

impl VirtualScan {
    pub(crate) fn new(relation: Arc<VirtualRelation>) -> Self {
        // After the columns comes the id of the relation.
        Self {
            columns: vec![true; relation.columns.len() + 1],
            relation,
            lookups: Vec::new(),
            filter: None,
        }
    }
}

impl Bounds {
    /// Reports whether the range is the whole index.
    pub(crate) fn is_unlimited(&self) -> bool {
        self.equal.is_empty() && self.any.is_none() && self.low.is_none() && self.high.is_none()
    }
}
