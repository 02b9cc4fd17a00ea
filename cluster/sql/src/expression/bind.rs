//! Binding: from syntax trees to expressions with types.
//!
//! A binder knows the columns in [`Scope`], and the [`Clause`] in which the expression stands.
//! Aggregates, window functions and functions with several rows are plan nodes of the query, not of the
//! expression: the binder collects them and leaves a [`Pending`] result in their place.

mod aggregate;
mod cast;
mod function;
mod literal;
mod operator;
mod predicate;
mod special;
mod subquery;

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::{AccessExpr, Expr, Ident, Subscript};

pub(crate) use self::aggregate::{Aggregate, WindowCall, WindowFunction};
pub(crate) use self::function::SetCall;
pub(crate) use self::operator::{check_collation, symbol as operator_symbol};
use super::functions::array;
use super::signature::Function;
use super::{Call, CallTypes, CastContext, Expression, TypedExpression};
use crate::catalog::{ObjectId, Privileges, SearchPath};
use crate::position::Locate as _;
use crate::privilege::RelationAccess;
use crate::query::{PointInTime, Scope, SortKey};
use crate::session::Environment;
use crate::sql_type::{Field, SqlType, TypeModifier};
use crate::stack::with_step;

/// Maximum depth of expressions. Too low: generated statements are refused. Too high: the stack
/// overflows.
const DEPTH_MAX: usize = 200;

/// Maximum number of relations and copied parts of expressions. Too low: large reports over views
/// are refused. Too high: views over views take the memory of the node.
const SIZE_MAX: usize = 50_000;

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
    /// Role that needs the privileges: the current one, or the owner of the view.
    pub(crate) role: ObjectId,
    /// Whether this is the query of a view, whose schemas need no privileges.
    pub(crate) is_view: bool,
    /// Set for a view or an expression of a shared database, which other members evaluate in their sessions.
    pub(crate) is_shared_definition: bool,
    /// Path by which a printed definition finds its objects, if it is not that of the environment.
    pub(crate) printed_path: Option<&'a SearchPath>,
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
    FromFunction,
    AsOf,
    Filter,
    AggregateArgument,
    WindowDefinition,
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
            Self::Values => "VALUES",
            Self::FromFunction => "functions in FROM",
            Self::AsOf => "AS OF",
            Self::Filter => "FILTER",
            Self::AggregateArgument => "aggregate function calls",
            Self::WindowDefinition => "window definitions",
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
}

/// Binder of the expressions in a clause.
pub(crate) struct ExpressionBinder<'b> {
    pub(crate) binder: &'b Binder<'b>,
    pub(crate) scope: &'b Scope<'b>,
    pub(crate) clause: Clause,
    pub(crate) collected: &'b mut Collected,
    /// Definitions of the clause `WINDOW`.
    pub(crate) windows: &'b [sqlparser::ast::NamedWindowDefinition],
}

/// Returns the name that an identifier means: in lower case unless it is quoted.
pub(crate) fn identifier(ident: &Ident) -> String {
    if ident.quote_style.is_some() {
        ident.value.clone()
    } else {
        ident.value.to_lowercase()
    }
}

/// Returns the error for syntax that PostgreSQL has not, or that is not supported.
pub(crate) fn unsupported_syntax(what: &str) -> SqlError {
    SqlError::unsupported(what)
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
            role: environment.session.role(),
            is_view: false,
            is_shared_definition: false,
            printed_path: None,
            accesses: RefCell::default(),
        }
    }

    /// Creates the binder of an expression or query of the catalogue, which needs no privileges.
    pub(crate) fn of_definition(environment: &'a Environment<'a>) -> Self {
        Self {
            role: ObjectId::SUPERUSER,
            is_view: true,
            is_shared_definition: environment.catalog.is_shared,
            ..Self::new(environment, Vec::new())
        }
    }

    /// Requires privileges on a relation.
    pub(crate) fn require(&self, relation: ObjectId, privileges: Privileges) {
        self.accesses.borrow_mut().push(RelationAccess {
            role: self.role,
            relation,
            privileges,
        });
    }

    /// Runs a nested step, unless the nesting is too deep.
    pub(crate) fn nested<T>(
        &self,
        node: impl FnOnce() -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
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
            let message = "statement becomes too large";
            return Err(SqlError::new(SqlState::PROGRAM_LIMIT, message));
        }
        Ok(())
    }

    /// Copies an expression.
    pub(crate) fn copy(&self, value: &TypedExpression) -> Result<TypedExpression, SqlError> {
        let mut parts = 0;
        value.expression.contains(&mut |_| {
            parts += 1;
            parts > SIZE_MAX
        });
        self.count(parts)?;
        Ok(value.clone())
    }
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

impl ExpressionBinder<'_> {
    /// Binds an expression.
    pub(crate) fn bind(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        let binder = self.binder;
        let bound = binder.nested(|| self.bind_inner(expr));
        bound.map_err(|error| error.at_expression(expr))
    }

    /// Binds a condition.
    pub(crate) fn bind_condition(&mut self, expr: &Expr) -> Result<Expression, SqlError> {
        let condition = self.bind(expr)?;
        let name = match self.clause {
            Clause::On => "JOIN/ON",
            clause => clause.name(),
        };
        let condition = self.to_bool(condition, name);
        Ok(condition
            .map_err(|error| error.at_expression(expr))?
            .expression)
    }

    pub(super) fn to_bool(
        &self,
        condition: TypedExpression,
        construct: &str,
    ) -> Result<TypedExpression, SqlError> {
        let found = condition.sql_type.clone();
        let converted = self.convert(condition, &SqlType::Bool, CastContext::Implicit)?;
        converted.ok_or_else(|| {
            let message = format!("argument of {construct} must be type boolean, not type {found}");
            SqlError::new(SqlState::DATATYPE_MISMATCH, message)
        })
    }

    fn bind_all(&mut self, exprs: &[Expr]) -> Result<Vec<TypedExpression>, SqlError> {
        exprs.iter().map(|expr| self.bind(expr)).collect()
    }

    fn bind_inner(&mut self, expr: &Expr) -> Result<TypedExpression, SqlError> {
        match expr {
            Expr::Nested(inner) => self.bind(inner),
            Expr::Identifier(ident) => self.bind_name(std::slice::from_ref(ident)),
            Expr::CompoundIdentifier(parts) => self.bind_name(parts),
            Expr::Value(value) => self.bind_value(&value.value),
            Expr::TypedString(typed) => self.bind_typed_string(typed),
            Expr::Interval(interval) => self.bind_interval(interval),
            Expr::Cast {
                expr, data_type, ..
            } => self.bind_cast(expr, data_type),
            Expr::BinaryOp { .. } => self.bind_binary(expr),
            Expr::UnaryOp { op, expr } => self.bind_unary(*op, expr),
            Expr::IsNull(operand) => self.bind_null_test(operand, true),
            Expr::IsNotNull(operand) => self.bind_null_test(operand, false),
            Expr::IsTrue(operand) => self.bind_truth_test(operand, Some(true), true, "IS TRUE"),
            Expr::IsNotTrue(operand) => {
                self.bind_truth_test(operand, Some(true), false, "IS NOT TRUE")
            }
            Expr::IsFalse(operand) => self.bind_truth_test(operand, Some(false), true, "IS FALSE"),
            Expr::IsNotFalse(operand) => {
                self.bind_truth_test(operand, Some(false), false, "IS NOT FALSE")
            }
            Expr::IsUnknown(operand) => self.bind_truth_test(operand, None, true, "IS UNKNOWN"),
            Expr::IsNotUnknown(operand) => {
                self.bind_truth_test(operand, None, false, "IS NOT UNKNOWN")
            }
            Expr::IsDistinctFrom(left, right) => self.bind_distinct(left, right, false),
            Expr::IsNotDistinctFrom(left, right) => self.bind_distinct(left, right, true),
            Expr::InList {
                expr,
                list,
                negated,
            } => self.bind_in_list(expr, list, *negated),
            Expr::InSubquery {
                expr,
                subquery,
                negated,
            } => self.bind_in_subquery(expr, subquery, *negated),
            Expr::Between {
                expr,
                negated,
                low,
                high,
            } => self.bind_between(expr, low, high, *negated),
            Expr::Like {
                negated,
                any,
                expr,
                pattern,
                escape_char,
            } => self.bind_like("~~", *negated, *any, expr, pattern, escape_char.as_ref()),
            Expr::ILike {
                negated,
                any,
                expr,
                pattern,
                escape_char,
            } => self.bind_like("~~*", *negated, *any, expr, pattern, escape_char.as_ref()),
            Expr::SimilarTo {
                negated,
                expr,
                pattern,
                escape_char,
            } => self.bind_similar(*negated, expr, pattern, escape_char.as_ref()),
            Expr::AnyOp {
                left,
                compare_op,
                right,
                ..
            } => self.bind_quantified(left, compare_op, right, false),
            Expr::AllOp {
                left,
                compare_op,
                right,
            } => self.bind_quantified(left, compare_op, right, true),
            Expr::Case {
                operand,
                conditions,
                else_result,
                ..
            } => self.bind_case(operand.as_deref(), conditions, else_result.as_deref()),
            Expr::Exists { subquery, negated } => self.bind_exists(subquery, *negated),
            Expr::Subquery(subquery) => self.bind_scalar_subquery(subquery),
            Expr::Tuple(fields) => self.bind_row(fields),
            Expr::Array(elements) => self.bind_array(&elements.elem, None),
            Expr::CompoundFieldAccess { root, access_chain } => {
                self.bind_access(root, access_chain)
            }
            Expr::Collate { expr, collation } => self.bind_collation(expr, collation),
            Expr::Function(function) => self.bind_function(function),
            _ => self.bind_special_function(expr),
        }
    }

    /// Binds the name of a column, of a field of one, or of a relation for its whole row.
    fn bind_name(&mut self, parts: &[Ident]) -> Result<TypedExpression, SqlError> {
        let names: Vec<String> = parts.iter().map(identifier).collect();
        let Some((name, qualifier)) = names.split_last() else {
            return Err(unsupported_syntax("empty name"));
        };
        let error = match self.scope.find_column(qualifier, name) {
            Ok(found) => return Ok(found),
            Err(error) => error,
        };
        if error.state() != SqlState::AMBIGUOUS_COLUMN {
            if let Some(row) = self.scope.find_row(&names) {
                return Ok(row);
            }
            if let [_, ..] = qualifier
                && let Ok(row) = self.bind_name(&parts[..parts.len() - 1])
                && matches!(row.sql_type, SqlType::Row(_))
            {
                let is_relation = self.scope.find_row(qualifier).is_some();
                return Self::field(row, name)
                    .map_err(|field_error| if is_relation { error } else { field_error });
            }
            // PostgreSQL calls these without parentheses.
            let function = match name.as_str() {
                name @ ("current_schema" | "current_user" | "session_user") => Some(name),
                "current_role" | "user" => Some("current_user"),
                "current_catalog" => Some("current_database"),
                _ => None,
            };
            let is_function = qualifier.is_empty() && parts[0].quote_style.is_none();
            if let Some(function) = function.filter(|_| is_function) {
                return self.call_named(function, Vec::new());
            }
        }
        Err(error)
    }

    /// Returns a field of a row.
    fn field(row: TypedExpression, name: &str) -> Result<TypedExpression, SqlError> {
        let fields = match &row.sql_type {
            SqlType::Row(fields) => Arc::clone(fields),
            other => {
                let message = format!(
                    "column notation .{name} applied to type {other}, which is not a composite type"
                );
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
        };
        let position = fields.iter().position(|field| *field.name == *name);
        let position = position.ok_or_else(|| {
            let message = format!("column \"{name}\" not found in data type record");
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        let index = Datum::Int8(i64::try_from(position).unwrap_or(i64::MAX));
        let index = TypedExpression::new(Expression::Constant(index), SqlType::Int8);
        Ok(call(
            array::FIELD,
            vec![row, index],
            fields[position].field_type.clone(),
        ))
    }

    /// Binds `(row).*`, all fields of a row with their names.
    pub(crate) fn bind_fields(
        &mut self,
        row: &Expr,
    ) -> Result<Vec<(String, TypedExpression)>, SqlError> {
        let row = self.bind(row)?;
        let SqlType::Row(fields) = row.sql_type.clone() else {
            let message = format!("type {} is not composite", row.sql_type);
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
        };
        let fields = fields.iter().map(|field| {
            let value = Self::field(self.binder.copy(&row)?, &field.name)?;
            Ok((field.name.to_string(), value))
        });
        fields.collect()
    }

    fn bind_row(&mut self, fields: &[Expr]) -> Result<TypedExpression, SqlError> {
        let fields = self.bind_all(fields)?;
        let fields = fields.into_iter().map(|field| self.known(field));
        let fields = fields.collect::<Result<Vec<_>, _>>()?;
        let types = fields.iter().enumerate().map(|(index, field)| Field {
            name: format!("f{}", index + 1).into(),
            field_type: field.sql_type.clone(),
        });
        let row_type = SqlType::Row(types.collect());
        Ok(call(array::ROW, fields, row_type))
    }

    /// Binds `value[subscript]`, `value[low:high]` and `(row).field`.
    fn bind_access(
        &mut self,
        root: &Expr,
        chain: &[AccessExpr],
    ) -> Result<TypedExpression, SqlError> {
        let mut value = self.bind(root)?;
        let mut rest = chain;
        while let Some(access) = rest.first() {
            match access {
                AccessExpr::Dot(Expr::Identifier(ident)) => {
                    value = Self::field(value, &identifier(ident))?;
                    rest = &rest[1..];
                }
                AccessExpr::Dot(_) => return Err(unsupported_syntax("this field access")),
                AccessExpr::Subscript(_) => {
                    let is_subscript =
                        |access: &AccessExpr| matches!(access, AccessExpr::Subscript(_));
                    let count = rest
                        .iter()
                        .take_while(|access| is_subscript(access))
                        .count();
                    let (subscripts, after) = rest.split_at(count);
                    let subscripts = subscripts.iter().filter_map(|access| match access {
                        AccessExpr::Subscript(subscript) => Some(subscript),
                        AccessExpr::Dot(_) => None,
                    });
                    value = self.bind_subscripts(value, &subscripts.collect::<Vec<_>>())?;
                    rest = after;
                }
            }
        }
        Ok(value)
    }

    fn bind_subscripts(
        &mut self,
        value: TypedExpression,
        subscripts: &[&Subscript],
    ) -> Result<TypedExpression, SqlError> {
        if value.sql_type == SqlType::Jsonb {
            let mut arguments = vec![value];
            for subscript in subscripts {
                let Subscript::Index { index } = subscript else {
                    let message = "jsonb subscript does not support slices";
                    return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
                };
                let index = self.bind(index)?;
                arguments.push(self.known(index)?);
            }
            return Ok(call(array::SUBSCRIPT, arguments, SqlType::Jsonb));
        }
        let element = match &value.sql_type {
            SqlType::Name => Some(SqlType::CharByte),
            other => other.element(),
        };
        let element = element.ok_or_else(|| {
            let message = format!(
                "cannot subscript type {} because it does not support subscripting",
                value.sql_type
            );
            SqlError::new(SqlState::DATATYPE_MISMATCH, message)
        })?;
        if value.sql_type == SqlType::Name {
            return self.bind_name_subscript(value, subscripts);
        }
        let has_slice = subscripts
            .iter()
            .any(|part| matches!(part, Subscript::Slice { .. }));
        let result = if has_slice {
            value.sql_type.clone()
        } else {
            element
        };
        let mut arguments = vec![value];
        for subscript in subscripts {
            match subscript {
                Subscript::Index { index } => {
                    let index = self.bind_subscript(index)?;
                    if has_slice {
                        // An index among slices is one from 1.
                        let one = Expression::Constant(Datum::Int4(1));
                        arguments.push(TypedExpression::new(one, SqlType::Int4));
                    }
                    arguments.push(index);
                }
                Subscript::Slice {
                    lower_bound,
                    upper_bound,
                    ..
                } => {
                    for bound in [lower_bound, upper_bound] {
                        arguments.push(if let Some(bound) = bound {
                            self.bind_subscript(bound)?
                        } else {
                            let missing = Datum::Record(Vec::new().into());
                            TypedExpression::new(Expression::Constant(missing), SqlType::Int4)
                        });
                    }
                }
            }
        }
        let function = if has_slice {
            array::SLICE
        } else {
            array::SUBSCRIPT
        };
        Ok(call(function, arguments, result))
    }

    /// Binds `name[index]`, which counts characters from 0.
    fn bind_name_subscript(
        &mut self,
        value: TypedExpression,
        subscripts: &[&Subscript],
    ) -> Result<TypedExpression, SqlError> {
        let [Subscript::Index { index }] = subscripts else {
            return Err(unsupported_syntax("this subscript of a name"));
        };
        let index = self.bind_subscript(index)?;
        let one = TypedExpression::new(Expression::Constant(Datum::Int4(1)), SqlType::Int4);
        let index = self.operate("+", vec![index, one.clone()])?;
        let character = self.call_named("substr", vec![value, index, one])?;
        self.cast(character, &SqlType::CharByte, TypeModifier::NONE)
    }

    fn bind_subscript(&mut self, index: &Expr) -> Result<TypedExpression, SqlError> {
        let index = self.bind(index)?;
        let found = index.sql_type.clone();
        let converted = self.convert(index, &SqlType::Int4, CastContext::Assignment)?;
        converted.ok_or_else(|| {
            let message = format!("array subscript must have type integer, not {found}");
            SqlError::new(SqlState::DATATYPE_MISMATCH, message)
        })
    }

    /// Binds `ORDER BY` within a function or window.
    pub(crate) fn bind_order(
        &mut self,
        keys: &[sqlparser::ast::OrderByExpr],
    ) -> Result<Vec<SortKey>, SqlError> {
        let keys = keys.iter().map(|key| {
            let bound = self.bind(&key.expr)?;
            let bound = self.known(bound)?;
            SortKey::new(bound, key.options)
        });
        keys.collect()
    }
}
