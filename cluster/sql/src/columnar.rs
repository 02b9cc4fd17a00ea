//! Plans for an engine that reads columns instead of rows.
//!
//! Such an engine is faster for queries that read many rows. It does not bind statements: a
//! [`ColumnarQuery`] is made from the same bound plan as the one for rows.
//!
//! ```text
//! Syntax ─ bind ─▶ Plan ─┬─ optimize ───────────────▶ rows
//!                        └─ ColumnarQuery::prepare ─▶ Relation ─ engine ─▶ rows ─ rest of the plan ─▶ rows
//! ```
//!
//! A [`Relation`] contains only plan nodes, types and operators for which a columnar engine can return
//! exactly the values that the row engine returns, with the same scale of each `numeric`. Other
//! immutable expressions are a [`RowExpression`], which calls the row engine for each row. A part of
//! the plan that has no such form remains in the plan and runs over the rows of the engine.
//!
//! The order of conditions holds: the right operand of `AND` is only evaluated for rows for which the
//! left one is not false. So an engine finds an error only if the row engine can find one, too. If it
//! cannot compute a value, it gives up, and the row engine runs the whole query.

mod aggregate;
mod encoding;
mod estimate;
mod join;
mod kind;
mod lower;
mod prepare;
mod row_expression;
mod scalar;

use std::sync::Arc;

use pyralog_types::storage::KeyRange;

pub use self::kind::{DECIMAL_DIGITS_MAX, Kind, decode_decimal};
pub use self::prepare::{ColumnarQuery, RowSource};
pub use self::row_expression::{RowEvaluator, RowExpression};
pub use self::scalar::{Arithmetic, Operation, Scalar};
use crate::catalog::Table;

/// Rows with columns of known types.
#[derive(Clone, Debug)]
pub struct Relation {
    /// Types of the columns.
    pub columns: Vec<Kind>,
    /// Plan node that returns the rows.
    pub node: PlanNode,
}

/// Plan node with those below it.
#[derive(Clone, Debug)]
pub enum PlanNode {
    /// Rows of a table.
    Scan(TableScan),
    /// Rows for which a condition is true.
    Filter {
        /// Input.
        input: Box<Relation>,
        /// Condition.
        condition: Scalar,
    },
    /// New columns.
    Project {
        /// Input.
        input: Box<Relation>,
        /// Values of the columns.
        expressions: Vec<Scalar>,
    },
    /// Pairs of rows.
    Join(Box<Join>),
    /// Groups: first the keys, then the results of the functions. Without keys, there is one group,
    /// also for no rows.
    Aggregate {
        /// Input.
        input: Box<Relation>,
        /// Columns by which the rows are grouped. NULL equals NULL.
        keys: Vec<usize>,
        /// Functions, each with its column; `None` counts rows.
        functions: Vec<(AggregateFunction, Option<usize>)>,
    },
    /// Sorted rows.
    Sort {
        /// Input.
        input: Box<Relation>,
        /// Keys.
        keys: Vec<SortColumn>,
        /// Number of rows that are needed, if it is known.
        fetch: Option<usize>,
    },
    /// Some of the rows.
    Limit {
        /// Input.
        input: Box<Relation>,
        /// Rows to skip.
        offset: usize,
        /// Rows to return; `None` for all.
        fetch: Option<usize>,
    },
    /// Rows of several relations with the same types.
    Union(Vec<Relation>),
}

/// Rows of a table.
#[derive(Clone, Debug)]
pub struct TableScan {
    /// Table.
    pub table: Arc<Table>,
    /// Positions of the columns in the table.
    pub columns: Vec<usize>,
    /// Keys to read, in order and without overlaps.
    pub ranges: Vec<KeyRange>,
}

/// Pairs of rows.
#[derive(Clone, Debug)]
pub struct Join {
    /// Kind.
    pub kind: JoinKind,
    /// Left side.
    pub left: Relation,
    /// Right side.
    pub right: Relation,
    /// Columns of the left and right side that must be equal. NULL equals nothing. Without keys, the
    /// right side has one row.
    pub keys: Vec<(usize, usize)>,
    /// Further condition over the columns of both sides.
    pub condition: Option<Scalar>,
}

/// Kind of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinKind {
    /// Pairs that fulfil the conditions.
    Inner,
    /// The same, and left rows without partner.
    Left,
    /// The same, and rows of both sides without partner.
    Full,
    /// Left rows with a partner, without the columns of the right side.
    Semi,
    /// Left rows without partner, without the columns of the right side.
    Anti,
}

/// Aggregate function. NULL does not count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AggregateFunction {
    /// Number of values.
    Count,
    /// Sum of integers or decimals, as a [`Kind::Decimal`] with the same scale.
    Sum,
    /// Smallest value.
    Min,
    /// Largest value.
    Max,
    /// Whether all values are true.
    And,
    /// Whether one value is true.
    Or,
}

/// Key of a sort.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortColumn {
    /// Column.
    pub column: usize,
    /// Order.
    pub is_descending: bool,
    /// Position of NULL.
    pub has_nulls_first: bool,
}

/// Reason why a part of a plan has no columnar form.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unsupported(#[expect(dead_code, reason = "it helps to debug")] &'static str);

impl Relation {
    /// Adds columns after the others. Returns the index of the first one.
    pub(crate) fn add_columns(&mut self, expressions: Vec<Scalar>) -> usize {
        let width = self.columns.len();
        if expressions.is_empty() {
            return width;
        }
        let own = self.columns.iter().enumerate();
        let own = own.map(|(index, kind)| Scalar::column(index, kind.clone()));
        let all: Vec<_> = own.chain(expressions).collect();
        self.project(all);
        width
    }

    /// Replaces the columns.
    pub(crate) fn project(&mut self, expressions: Vec<Scalar>) {
        let columns = expressions.iter().map(|expression| expression.kind.clone());
        let columns = columns.collect();
        let input = std::mem::replace(self, Self::empty());
        *self = Self {
            columns,
            node: PlanNode::Project {
                input: Box::new(input),
                expressions,
            },
        };
    }

    /// Drops the rows for which a condition is not true.
    pub fn filter(&mut self, condition: Scalar) {
        let input = std::mem::replace(self, Self::empty());
        *self = Self {
            columns: input.columns.clone(),
            node: PlanNode::Filter {
                input: Box::new(input),
                condition,
            },
        };
    }

    fn empty() -> Self {
        Self {
            columns: Vec::new(),
            node: PlanNode::Union(Vec::new()),
        }
    }
}
