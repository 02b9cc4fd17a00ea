//! Expressions that the row engine evaluates for each row.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock};

use pyralog_types::storage::EmptyStorage;
use pyralog_types::{Datum, SqlError, SqlState, Timestamp};

use super::Unsupported;
use super::kind::Kind;
use super::scalar::{Operation, Scalar};
use crate::catalog::{Catalog, SearchPath};
use crate::expression::{Evaluator, Expression};
use crate::query::{Limits, Run, measure_expression};
use crate::session::{Environment, NoSystemRelations, Session};
use crate::stack::with_depth;

/// Immutable expression over arguments.
#[derive(Clone, Debug)]
pub struct RowExpression {
    pub(super) expression: Expression,
    depth: usize,
}

/// Evaluator of row expressions for a batch of rows.
pub struct RowEvaluator {
    run: Run,
    session: CancelableSession,
}

/// Session that only has a flag for cancellation.
struct CancelableSession(Arc<AtomicBool>);

impl Session for CancelableSession {
    fn check_canceled(&self) -> Result<(), SqlError> {
        if self.0.load(Ordering::Relaxed) {
            return Err(SqlError::new(
                SqlState::QUERY_CANCELED,
                "the query is canceled",
            ));
        }
        Ok(())
    }

    fn count_step(&self) -> Result<(), SqlError> {
        self.check_canceled()
    }

    fn transaction_time(&self) -> Timestamp {
        Timestamp::new(0).expect("1970 is in range")
    }
}

static CATALOG: LazyLock<Catalog> = LazyLock::new(Catalog::new);
static SEARCH_PATH: LazyLock<SearchPath> = LazyLock::new(SearchPath::default);

impl RowExpression {
    /// Creates a call with the columns that an expression uses. `kind` is that of the values, if it is
    /// narrower than the type of the expression says.
    pub(super) fn call(
        expression: &Expression,
        columns: &[Kind],
        kind: Option<Kind>,
    ) -> Result<Scalar, Unsupported> {
        let is_foreign = |part: &Expression| {
            matches!(
                part,
                Expression::Subquery(_)
                    | Expression::Outer(_)
                    | Expression::Parameter(_)
                    | Expression::Pending(_)
            )
        };
        if !expression.is_immutable() || expression.contains(&mut |part| is_foreign(part)) {
            return Err(Unsupported("expression of the session"));
        }
        let kind = match kind {
            Some(kind) => kind,
            None => kind_of(expression, columns).ok_or(Unsupported("type"))?,
        };
        let mut used = Vec::new();
        expression.for_each_column(&mut |column| {
            if !used.contains(&column) {
                used.push(column);
            }
        });
        let mut own = expression.clone();
        own.map_columns(&|column| used.iter().position(|used| *used == column).unwrap_or(0));
        let arguments = used
            .iter()
            .map(|column| Scalar::column(*column, columns[*column].clone()));
        let arguments = arguments.collect();
        Ok(Scalar {
            kind,
            operation: Operation::Row(Arc::new(Self::new(own)?), arguments),
        })
    }

    pub(super) fn new(mut expression: Expression) -> Result<Self, Unsupported> {
        let depth = measure_expression(&mut expression).map_err(|_| Unsupported("depth"))?;
        Ok(Self { expression, depth })
    }

    /// Returns the value for a row of arguments.
    pub fn evaluate(
        &self,
        arguments: &[Datum],
        evaluator: &RowEvaluator,
    ) -> Result<Datum, SqlError> {
        let environment = Environment {
            catalog: &CATALOG,
            search_path: &SEARCH_PATH,
            storage: &EmptyStorage,
            session: &evaluator.session,
            system: &NoSystemRelations,
        };
        let evaluator = Evaluator {
            environment: &environment,
            run: &evaluator.run,
            outer: &[],
            operand: &Datum::Null,
        };
        with_depth(self.depth, || {
            evaluator.evaluate(&self.expression, arguments)
        })
    }
}

impl RowEvaluator {
    /// Creates an evaluator that stops once the flag is set.
    pub fn new(limits: Limits, is_canceled: Arc<AtomicBool>) -> Self {
        Self {
            run: Run::new(Vec::new(), limits),
            session: CancelableSession(is_canceled),
        }
    }
}

/// Returns the kind of the values of an expression; `None` if no column can have it.
fn kind_of(expression: &Expression, columns: &[Kind]) -> Option<Kind> {
    match expression {
        Expression::Column(index) => Some(columns[*index].clone()),
        Expression::Constant(datum) => Kind::of_datum(datum),
        Expression::Not(_)
        | Expression::And(_)
        | Expression::Or(_)
        | Expression::IsNull(_)
        | Expression::IsBool(..)
        | Expression::Compare(..)
        | Expression::Quantified(_) => Some(Kind::Bool),
        Expression::Call(call) => Kind::of_result(&call.types.result, call.types.modifier),
        Expression::Case(branches, otherwise) => {
            let results = branches.iter().map(|(_, result)| result);
            common_kind(results.chain([&**otherwise]), columns)
        }
        Expression::Coalesce(operands) => common_kind(operands.iter(), columns),
        Expression::Let(parts) => kind_of(&parts[1], columns),
        _ => None,
    }
}

/// Returns the kind of values of any of the expressions.
fn common_kind<'e>(
    expressions: impl Iterator<Item = &'e Expression>,
    columns: &[Kind],
) -> Option<Kind> {
    let mut common: Option<Kind> = None;
    let is_null =
        |expression: &&Expression| matches!(expression, Expression::Constant(Datum::Null));
    for expression in expressions.filter(|expression| !is_null(expression)) {
        let kind = kind_of(expression, columns)?;
        common = Some(match common {
            None => kind,
            Some(common) => match common.union(&kind) {
                Some(kind) => kind,
                None if is_numeric(&common) && is_numeric(&kind) => {
                    Kind::Cell(pyralog_types::ColumnType::Numeric(None))
                }
                None => return None,
            },
        });
    }
    common
}

fn is_numeric(kind: &Kind) -> bool {
    matches!(
        kind,
        Kind::Decimal { .. } | Kind::Cell(pyralog_types::ColumnType::Numeric(_))
    )
}
