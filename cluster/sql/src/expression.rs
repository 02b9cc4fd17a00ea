//! Expressions: binding with PostgreSQL's type rules, and evaluation over [`Datum`]s.
//!
//! ```text
//! SQL text ─ parse ─▶ syntax tree ─ bind ─▶ Expression ─ Evaluator::evaluate ─▶ Datum
//! ```
//!
//! - `signature` has the functions, operators and casts of PostgreSQL 15, exported from it.
//! - `resolve` and `coerce` choose between them: *unknown* literals and parameters get their type
//!   from the context, by the rules of PostgreSQL's chapter "Type Conversion".
//! - `functions` has their code. A function sees the types of its arguments, because several
//!   types share a variant of [`Datum`].
//!
//! An expression refers to columns by their index in the row. A subquery gets the values that it
//! needs from the outer row as a row of its own, so each expression has at most two rows in
//! sight: [`Expression::Column`] and [`Expression::Outer`].

pub(crate) mod bind;
mod coerce;
pub(crate) mod convert;
mod cost;
mod evaluate;
mod functions;
mod privilege;
mod resolve;
pub(crate) mod signature;
mod simplify;
mod system;
mod visit;

use std::sync::Arc;

use pyralog_types::Datum;
pub use pyralog_types::scalar::Comparison;

pub use self::evaluate::Evaluator;
pub use self::system::{
    call_system_function, is_relation_visible, parse_object_name, split_identifiers,
};
pub(crate) use self::{
    bind::{
        Aggregate, ExpressionBinder, Pending, SetCall, WindowCall, WindowFunction, check_collation,
    },
    coerce::{CastContext, can_convert, can_refer, common_type, list_element_type},
    convert::{convert as convert_value, output_text, parse_text, to_numeric as number},
    functions::{
        RegexCache,
        aggregate::{AggregateFunction, AggregateState},
        set::SetRows,
    },
    resolve::{resolve_function, resolve_named, resolve_operator},
    signature::{Function, Volatility, find_function, has_cast, internal},
    simplify::{extract_common, replace_nulls, simplify, simplify_in},
};
use crate::query::Plan;
use crate::sql_type::{SqlType, TypeModifier};
pub use pyralog_parser::quote_identifier;

/// Expression with resolved columns, functions and types.
#[derive(Clone, Debug)]
pub enum Expression {
    /// Value.
    Constant(Datum),
    /// Parameter of the statement, from 0.
    Parameter(usize),
    /// Column of the row.
    Column(usize),
    /// Value of an outer row that a subquery uses.
    Outer(usize),
    /// Value of the enclosing [`Expression::Let`].
    Operand,
    /// Result of a later plan node, while a query is being bound.
    Pending(Pending),
    /// `NOT`
    Not(Box<Expression>),
    /// `AND`
    And(Vec<Expression>),
    /// `OR`
    Or(Vec<Expression>),
    /// `IS NULL`
    IsNull(Box<Expression>),
    /// `IS TRUE` or `IS FALSE`
    IsBool(Box<Expression>, bool),
    /// Comparison of two values of one type.
    Compare(Comparison, Box<[Expression; 2]>),
    /// Call of a function, operator or cast.
    Call(Box<Call>),
    /// `CASE`, with a condition for each result
    Case(Vec<(Expression, Expression)>, Box<Expression>),
    /// Value, and an expression that uses it several times as [`Expression::Operand`]
    Let(Box<[Expression; 2]>),
    /// First value that is not NULL
    Coalesce(Vec<Expression>),
    /// `operator ANY (array)` or `operator ALL (array)`
    Quantified(Box<Quantified>),
    /// Subquery.
    Subquery(Box<Subquery>),
}

/// Expression with its type.
#[derive(Clone, Debug)]
pub struct TypedExpression {
    /// Expression.
    pub expression: Expression,
    /// Type.
    pub sql_type: SqlType,
    /// Length or precision, if all values have it.
    pub modifier: TypeModifier,
}

/// Call of a function.
#[derive(Clone, Debug)]
pub struct Call {
    pub(crate) function: Function,
    pub(crate) arguments: Vec<Expression>,
    pub(crate) types: CallTypes,
}

/// Types of a call.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CallTypes {
    pub(crate) arguments: Vec<SqlType>,
    pub(crate) result: SqlType,
    /// Length or precision that a cast applies.
    pub(crate) modifier: TypeModifier,
    /// Set if the last argument is an array after `VARIADIC`.
    pub(crate) is_spread: bool,
}

/// Comparison with each element of an array.
#[derive(Clone, Debug)]
pub struct Quantified {
    pub(crate) left: Expression,
    pub(crate) operator: Operator,
    pub(crate) array: Expression,
    pub(crate) is_all: bool,
}

/// Operator that compares two values.
#[derive(Clone, Debug)]
pub(crate) enum Operator {
    Compare(Comparison),
    Function(Function, Arc<CallTypes>),
}

/// Subquery within an expression.
#[derive(Clone, Debug)]
pub struct Subquery {
    pub(crate) kind: SubqueryKind,
    pub(crate) plan: Arc<Plan>,
    /// Values of the outer row that the subquery uses.
    pub(crate) captures: Vec<Expression>,
    /// Set if it runs for each row, and calls a volatile function.
    pub(crate) is_volatile: bool,
}

/// Use of the rows of a subquery.
#[derive(Clone, Debug)]
pub(crate) enum SubqueryKind {
    /// Value of the only row, or NULL.
    Scalar,
    /// Whether there is a row.
    Exists,
    /// Array of all values.
    Array,
    /// `left operator ANY (subquery)` or `ALL`; several operators compare rows.
    Quantified {
        left: Vec<Expression>,
        operators: Vec<Operator>,
        is_all: bool,
    },
}

impl Expression {
    /// Expression for NULL.
    pub(crate) const NULL: Self = Self::Constant(Datum::Null);

    /// Joins conditions with `AND`.
    pub(crate) fn all(mut conditions: Vec<Self>) -> Option<Self> {
        match conditions.len() {
            0 | 1 => conditions.pop(),
            _ => Some(Self::And(conditions)),
        }
    }

    /// Splits a condition into those that `AND` joins.
    pub(crate) fn into_conjuncts(self, conjuncts: &mut Vec<Self>) {
        match self {
            Self::And(parts) => {
                for part in parts {
                    part.into_conjuncts(conjuncts);
                }
            }
            Self::Constant(Datum::Bool(true)) => {}
            other => conjuncts.push(other),
        }
    }
}

impl TypedExpression {
    pub(crate) fn new(expression: Expression, sql_type: SqlType) -> Self {
        Self {
            expression,
            sql_type,
            modifier: TypeModifier::NONE,
        }
    }

    /// Returns a boolean.
    pub(crate) fn bool(expression: Expression) -> Self {
        Self::new(expression, SqlType::Bool)
    }

    /// Reports whether this is a literal without type.
    pub(crate) fn is_unknown(&self) -> bool {
        self.sql_type == SqlType::Unknown
    }
}

/// Compares the syntax of two expressions, to find those of `GROUP BY` elsewhere.
impl PartialEq for Expression {
    fn eq(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Constant(one), Self::Constant(two)) => one.is_identical(two),
            (Self::Parameter(one), Self::Parameter(two))
            | (Self::Column(one), Self::Column(two))
            | (Self::Outer(one), Self::Outer(two)) => one == two,
            (Self::Pending(one), Self::Pending(two)) => one == two,
            (Self::Operand, Self::Operand) => true,
            (Self::Let(one), Self::Let(two)) => one == two,
            (Self::Not(one), Self::Not(two)) | (Self::IsNull(one), Self::IsNull(two)) => one == two,
            (Self::IsBool(one, is), Self::IsBool(two, other_is)) => is == other_is && one == two,
            (Self::And(one), Self::And(two))
            | (Self::Or(one), Self::Or(two))
            | (Self::Coalesce(one), Self::Coalesce(two)) => one == two,
            (Self::Compare(one, operands), Self::Compare(two, others)) => {
                one == two && operands == others
            }
            (Self::Call(one), Self::Call(two)) => {
                one.function.name == two.function.name
                    && one.function.volatility != Volatility::Volatile
                    && one.types == two.types
                    && one.arguments == two.arguments
            }
            (Self::Case(one, otherwise), Self::Case(two, other)) => {
                one == two && otherwise == other
            }
            (Self::Quantified(one), Self::Quantified(two)) => {
                one.operator == two.operator
                    && one.is_all == two.is_all
                    && one.left == two.left
                    && one.array == two.array
            }
            (Self::Subquery(one), Self::Subquery(two)) => {
                Arc::ptr_eq(&one.plan, &two.plan) && one.captures == two.captures
            }
            _ => false,
        }
    }
}
