//! Binding: from syntax trees to expressions with types.
//!
//! A binder knows the columns in [`Scope`], and the [`Clause`] in which the expression stands.
//! Aggregates, window functions and functions with several rows are plan nodes of the query, not of the
//! expression: the binder collects them and leaves a [`Pending`] result in their place.

mod aggregate;
mod cast;
mod collation;
mod column;
mod function;
mod literal;
mod operator;
mod predicate;
mod row;
mod special;
mod subquery;
mod window;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use pyralog_parser::ast::{Expr, ExprKind, NamedWindow, SortBy};
use pyralog_types::{SqlError, SqlState};

pub(crate) use self::aggregate::Aggregate;
use self::collation::Collations;
pub(crate) use self::collation::check_collation;
pub(crate) use self::function::{SetCall, find_signatures};
pub(crate) use self::row::{find_field, is_expansion, row_fields, select_field};
pub(crate) use self::window::{WindowCall, WindowFunction};
use super::functions::array::{GREATEST, LEAST};
use super::signature::Function;
use super::{Call, CallTypes, CastContext, Expression, TypedExpression};
use crate::catalog::{ObjectId, Privileges, SearchPath};
use crate::position::Locate as _;
use crate::privilege::{RelationAccess, Route};
use crate::query::{Plan, PointInTime, ResolvedNames, Scope, SortKey};
use crate::session::Environment;
use crate::sql_type::{SqlType, TypeModifier};
use crate::stack::with_step;

/// Maximum depth of expressions. Too low: generated statements are refused. Too high: the stack
/// overflows.
const DEPTH_MAX: usize = 200;

/// Maximum number of relations and copied parts of expressions. Too low: large reports over views
/// are refused. Too high: views over views take the memory of the node.
const SIZE_MAX: usize = 50_000;

/// Maximum memory of the parts that a short text can repeat. It also holds for a shared database, which has no
/// pool. Too low: queries over many wide tables are refused. Too high: a statement takes the memory of the node.
const RESERVED_BYTES_MAX: usize = 128 << 20;

/// Estimated memory of a column of a relation, or of a part of an expression.
pub(crate) const PART_BYTES: usize = 256;

/// State of binding a statement.
pub(crate) struct Binder<'a> {
    pub(crate) environment: &'a Environment<'a>,
    /// Types of the parameters; *unknown* until the context gives them one.
    pub(crate) parameters: RefCell<Vec<SqlType>>,
    pub(crate) next_cte: Cell<usize>,
    pub(crate) depth: Cell<usize>,
    /// Point in time at which tables are read: that of the view which is being bound.
    pub(crate) as_of: Option<PointInTime>,
    /// Relations and copied parts so far.
    pub(crate) size: Cell<usize>,
    /// Sum of all calls of [`Self::reserve`].
    pub(crate) reserved_bytes: Cell<usize>,
    /// Role that needs the privileges: the current one, or the owner of the view.
    pub(crate) role: ObjectId,
    /// Whether this is the query of a view, whose schemas need no privileges.
    pub(crate) is_view: bool,
    /// Whether it binds a view of a shared database, whose author the reader does not trust.
    pub(crate) is_shared_view: bool,
    /// Path by which a printed definition finds its objects, if it is not that of the environment.
    pub(crate) printed_path: Option<&'a SearchPath>,
    /// Record of what the names mean, while a view is created.
    pub(crate) resolved: Option<&'a ResolvedNames>,
    /// Relations that the statement uses.
    pub(crate) accesses: RefCell<Vec<RelationAccess>>,
}

/// Result of a plan node of the query that is not placed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pending {
    /// Aggregate function.
    Aggregate(usize),
    /// `GROUPING`
    Grouping(usize),
    /// Window function.
    Window(usize),
    /// Function with several rows.
    Set(usize),
}

/// Part of a statement, for rules and messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Clause {
    Select,
    OrderBy,
    GroupBy,
    Having,
    Where,
    On,
    Limit,
    Values,
    /// Only row of `INSERT … VALUES`, which may call set-returning functions.
    InsertedRow,
    FromFunction,
    AsOf,
    Filter,
    AggregateArgument,
    WindowDefinition,
    WindowFrame,
    Column,
    Update,
    Returning,
}

impl Clause {
    fn name(self) -> &'static str {
        match self {
            Self::Select => "SELECT",
            Self::OrderBy => "ORDER BY",
            Self::GroupBy => "GROUP BY",
            Self::Having => "HAVING",
            Self::Where => "WHERE",
            Self::On => "JOIN conditions",
            Self::Limit => "LIMIT",
            Self::Values | Self::InsertedRow => "VALUES",
            Self::FromFunction => "functions in FROM",
            Self::AsOf => "AS OF",
            Self::Filter => "FILTER",
            Self::AggregateArgument => "aggregate function calls",
            Self::WindowDefinition => "window definitions",
            Self::WindowFrame => "window frames",
            Self::Column => "column expressions",
            Self::Update => "UPDATE",
            Self::Returning => "RETURNING",
        }
    }
}

/// Plan nodes of the query that expressions need.
#[derive(Debug, Default)]
pub(crate) struct Collected {
    pub(crate) aggregates: Vec<Aggregate>,
    /// Arguments of each `GROUPING`.
    pub(crate) groupings: Vec<Vec<Expression>>,
    pub(crate) windows: Vec<WindowCall>,
    pub(crate) sets: Vec<SetCall>,
    /// Name of the column of the last scalar subquery.
    pub(crate) subquery_column: Option<Arc<str>>,
    /// Subqueries so far, if the query has keys that they may equal.
    pub(crate) subqueries: Option<Vec<(Expr, Arc<Plan>)>>,
    collations: Collations,
}

/// Binder of the expressions in a clause.
pub(crate) struct ExpressionBinder<'b> {
    pub(crate) binder: &'b Binder<'b>,
    pub(crate) scope: &'b Scope<'b>,
    pub(crate) clause: Clause,
    pub(crate) collected: &'b mut Collected,
    /// Definitions of the clause `WINDOW`.
    pub(crate) windows: &'b [NamedWindow],
}

impl<'a> Binder<'a> {
    pub(crate) fn new(environment: &'a Environment<'a>, parameters: Vec<SqlType>) -> Self {
        Self {
            environment,
            parameters: RefCell::new(parameters),
            next_cte: Cell::new(0),
            depth: Cell::new(0),
            as_of: None,
            size: Cell::new(0),
            reserved_bytes: Cell::new(0),
            role: environment.session.role(),
            is_view: false,
            is_shared_view: false,
            printed_path: None,
            resolved: None,
            accesses: RefCell::default(),
        }
    }

    /// Creates the binder of an expression or query of the catalogue, which needs no privileges.
    pub(crate) fn of_definition(environment: &'a Environment<'a>) -> Self {
        Self {
            role: ObjectId::SUPERUSER,
            is_view: true,
            ..Self::new(environment, Vec::new())
        }
    }

    /// Requires privileges on a relation.
    pub(crate) fn require(&self, relation: ObjectId, privileges: Privileges) {
        self.accesses.borrow_mut().push(RelationAccess {
            role: self.role,
            relation,
            privileges,
            route: if self.is_view {
                Route::Resolved
            } else {
                Route::Direct
            },
        });
    }

    /// Runs a nested step, unless the nesting is too deep.
    pub(crate) fn nested<T>(
        &self,
        node: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        self.environment.session.count_step()?;
        let depth = self.depth.get();
        if depth >= DEPTH_MAX {
            return Err(too_complex());
        }
        self.depth.set(depth + 1);
        let result = with_step(node);
        self.depth.set(depth);
        result
    }

    /// Counts parts of the plan that are larger than their text, such as views.
    pub(crate) fn count(&self, parts: usize) -> Result<(), SqlError> {
        self.size.set(self.size.get().saturating_add(parts));
        if self.size.get() > SIZE_MAX {
            return Err(too_large());
        }
        Ok(())
    }

    /// Reserves memory that the size of the syntax tree does not bound.
    pub(crate) fn reserve(&self, bytes: usize) -> Result<(), SqlError> {
        self.reserved_bytes
            .set(self.reserved_bytes.get().saturating_add(bytes));
        if self.reserved_bytes.get() > RESERVED_BYTES_MAX {
            return Err(too_large());
        }
        self.environment.session.reserve_plan(bytes)
    }

    /// Reserves the memory of an expression for which a name stands, such as a merged column of `FULL JOIN`.
    pub(crate) fn reserve_expansion(&self, expression: &Expression) -> Result<(), SqlError> {
        if expression.is_leaf() {
            return Ok(());
        }
        let mut bytes = 0;
        expression.contains(&mut |_| {
            bytes += PART_BYTES;
            false
        });
        self.reserve(bytes)
    }

    /// Copies an expression.
    pub(crate) fn copy(&self, value: &TypedExpression) -> Result<TypedExpression, SqlError> {
        let mut parts = 0;
        value.expression.contains(&mut |_| {
            parts += 1;
            parts > SIZE_MAX
        });
        self.count(parts)?;
        self.reserve_expansion(&value.expression)?;
        Ok(value.clone())
    }
}

fn too_large() -> SqlError {
    SqlError::new(SqlState::PROGRAM_LIMIT, "statement becomes too large")
}

/// Returns the error for statements that are nested too deeply.
pub(crate) fn too_complex() -> SqlError {
    SqlError::new(SqlState::TOO_COMPLEX, "statement is nested too deeply")
}

/// Creates a call.
pub(crate) fn call(
    function: Function,
    arguments: Vec<TypedExpression>,
    result: SqlType,
) -> TypedExpression {
    let (arguments, types) = arguments
        .into_iter()
        .map(|argument| (argument.expression, argument.sql_type))
        .unzip();
    let types = CallTypes {
        arguments: types,
        result: result.clone(),
        modifier: TypeModifier::NONE,
        is_spread: false,
    };
    let call = Call {
        function,
        arguments,
        types,
    };
    TypedExpression::new(Expression::Call(Box::new(call)), result)
}

/// Returns the index of a call, which is added unless an equal one is there.
fn collect<T: PartialEq>(calls: &mut Vec<T>, call: T) -> usize {
    let known = calls.iter().position(|known| *known == call);
    known.unwrap_or_else(|| {
        calls.push(call);
        calls.len() - 1
    })
}

impl ExpressionBinder<'_> {
    /// Binds an expression.
    pub(crate) fn bind(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        let binder = self.binder;
        if matches!(self.clause, Clause::WindowDefinition | Clause::WindowFrame) {
            // Each call binds a named window again.
            binder.reserve(PART_BYTES)?;
        }
        let bound = binder.nested(|| self.derive_collation(|this| this.bind_inner(expr)));
        let mut bound = bound.map_err(|error| error.find_in(expr).at(expr.position))?;
        self.share_plan(expr, &mut bound.expression);
        if matches!(expr.kind, ExprKind::Column(_) | ExprKind::Wildcard(_)) {
            binder.reserve_expansion(&bound.expression)?;
        }
        // Rows of rows double their fields with each subquery.
        binder.count(bound.sql_type.nested_field_count())?;
        Ok(bound)
    }

    /// Binds the condition of the clause.
    pub(crate) fn bind_condition(&mut self, expr: &Expr) -> Result<Expression, SqlError> {
        let construct = match self.clause {
            Clause::On => "JOIN/ON",
            clause => clause.name(),
        };
        self.bind_bool(expr, construct)
    }

    /// Binds the boolean argument of a construct such as `AND`.
    fn bind_bool(&mut self, expr: &Expr, construct: &str) -> Result<Expression, SqlError> {
        let mismatch = |problem: &str| {
            let message = format!("argument of {construct} must {problem}");
            SqlError::new(SqlState::DATATYPE_MISMATCH, message).at_expression(expr)
        };
        let value = self.bind(expr)?;
        let found = value.sql_type.clone();
        let condition = self
            .convert(value, &SqlType::Bool, CastContext::Implicit)
            .map_err(|error| error.at_expression(expr))?
            .ok_or_else(|| mismatch(&format!("be type boolean, not type {found}")))?;
        if self.returns_set(&condition.expression) {
            return Err(mismatch("not return a set"));
        }
        Ok(condition.expression)
    }

    fn returns_set(&self, expression: &Expression) -> bool {
        !self.collected.sets.is_empty()
            && expression.contains(&mut |part| matches!(part, Expression::Pending(Pending::Set(_))))
    }

    /// Rejects a set-returning function within a construct that evaluates only some of its parts.
    fn check_no_set(&self, expression: &Expression, construct: &str) -> Result<(), SqlError> {
        if self.returns_set(expression) {
            let message = format!("set-returning functions are not allowed in {construct}");
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        Ok(())
    }

    /// Binds parts of an expression to which the rules of another clause apply.
    fn within<T>(&mut self, clause: Clause, bind: impl FnOnce(&mut Self) -> T) -> T {
        let outer = std::mem::replace(&mut self.clause, clause);
        let bound = bind(self);
        self.clause = outer;
        bound
    }

    fn bind_all(&mut self, exprs: &[Expr]) -> Result<Vec<TypedExpression>, SqlError> {
        exprs.iter().map(|expr| self.bind(expr)).collect()
    }

    fn bind_inner(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        match &expr.kind {
            ExprKind::Literal(literal) => literal::bind_literal(literal),
            ExprKind::Parameter(number) => self.bind_parameter(*number),
            ExprKind::Column(names) => self.bind_column(names),
            ExprKind::Wildcard(qualifier) => self.bind_whole_row(qualifier),
            ExprKind::Default => {
                let message = "DEFAULT is not allowed in this context";
                Err(SqlError::new(SqlState::SYNTAX_ERROR, message))
            }
            ExprKind::Cast(value, type_name) => self.bind_cast(value, type_name),
            ExprKind::Collate(value, collation) => self.bind_collation(value, collation),
            ExprKind::Unary(symbol, operand) => {
                let operand = self.bind(operand)?;
                self.operate(symbol, vec![operand])
            }
            ExprKind::Binary(..) => self.bind_binary(expr),
            ExprKind::And(operands) => self.bind_logic(operands, "AND", Expression::And),
            ExprKind::Or(operands) => self.bind_logic(operands, "OR", Expression::Or),
            ExprKind::Not(operand) => {
                Ok(operator::negate_if(true, self.bind_bool(operand, "NOT")?))
            }
            ExprKind::Is {
                operand,
                test,
                is_negated,
            } => self.bind_test(operand, *test, *is_negated),
            ExprKind::Distinct {
                left,
                right,
                is_negated,
            } => self.bind_distinct(left, right, *is_negated),
            ExprKind::Between {
                operand,
                low,
                high,
                is_negated,
                is_symmetric,
            } => {
                let test = self.bind_between(operand, low, high, *is_symmetric)?;
                Ok(operator::negate_if(*is_negated, test))
            }
            ExprKind::InList {
                operand,
                list,
                is_negated,
            } => {
                let test = self.bind_in_list(operand, list)?;
                Ok(operator::negate_if(*is_negated, test))
            }
            ExprKind::QuantifiedArray {
                left,
                operator,
                array,
                is_all,
            } => {
                let (left, array) = (self.bind(left)?, self.bind(array)?);
                let test = self.quantify(left, operator, array, *is_all)?;
                Ok(TypedExpression::bool(test))
            }
            ExprKind::QuantifiedQuery {
                left,
                operator,
                query,
                is_all,
            } => self.quantify_subquery(left, operator, query, *is_all),
            ExprKind::Exists(query) => self.bind_exists(query),
            ExprKind::Subquery(query) => self.bind_scalar_subquery(query),
            ExprKind::ArrayQuery(query) => self.bind_array_subquery(query),
            ExprKind::Array(elements) => self.bind_array(elements, None),
            ExprKind::Row { fields, .. } => {
                let fields = self.bind_list(fields)?;
                self.build_row(fields)
            }
            ExprKind::Case {
                operand,
                branches,
                otherwise,
            } => self.bind_case(operand.as_deref(), branches, otherwise.as_deref()),
            ExprKind::Coalesce(values) => self.bind_coalesce(values),
            ExprKind::Greatest(values) => self.bind_extremum(values, GREATEST),
            ExprKind::Least(values) => self.bind_extremum(values, LEAST),
            ExprKind::NullIf(value, other) => self.bind_null_if(value, other),
            ExprKind::Grouping(keys) => self.bind_grouping(keys),
            ExprKind::Indirection(value, steps) => self.bind_indirection(value, steps),
            ExprKind::Function(function) => self.bind_function(function),
            ExprKind::ValueFunction(function, precision) => {
                self.bind_value_function(*function, *precision)
            }
        }
    }

    /// Binds `ORDER BY` within a function or window.
    pub(crate) fn bind_order(&mut self, keys: &[SortBy]) -> Result<Vec<SortKey>, SqlError> {
        let keys = keys.iter().map(|key| {
            let bound = self.bind_independent(&key.expr)?;
            SortKey::new(self.known(bound)?, key)
        });
        keys.collect()
    }
}
