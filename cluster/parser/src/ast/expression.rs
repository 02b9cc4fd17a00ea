//! Expressions and names of types.

use pyralog_types::{Name, ObjectName};

use super::{Position, Query};

/// Expression.
#[derive(Debug, PartialEq)]
pub struct Expr {
    pub kind: ExprKind,
    /// Position of the operator or keyword, or else of the first token.
    pub position: Position,
}

/// Kinds of expressions.
#[derive(Clone, Debug, PartialEq)]
pub enum ExprKind {
    Literal(Literal),
    /// `$1` has the number 1.
    Parameter(usize),
    /// `a`, `t.a` or `s.t.a`; also a whole row.
    Column(Vec<Name>),
    /// `*` or `t.*`, with the qualifier.
    Wildcard(Vec<Name>),
    /// `DEFAULT`, which the grammar accepts anywhere.
    Default,
    /// `x::t`, `CAST(x AS t)` and `t 'literal'`
    Cast(Box<Expr>, Box<TypeName>),
    Collate(Box<Expr>, ObjectName),
    /// Prefix operator. The sign of a number is a part of its literal.
    Unary(Operator, Box<Expr>),
    /// Infix operator. `LIKE`, `ILIKE` and `SIMILAR TO` are `~~`, `~~*` and `~`, with calls of `like_escape` and
    /// `similar_to_escape`.
    Binary(Box<Expr>, Operator, Box<Expr>),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Not(Box<Expr>),
    /// `IS [NOT] NULL`, `TRUE`, `FALSE` or `UNKNOWN`
    Is {
        operand: Box<Expr>,
        test: ValueTest,
        is_negated: bool,
    },
    /// `IS [NOT] DISTINCT FROM`
    Distinct {
        left: Box<Expr>,
        right: Box<Expr>,
        is_negated: bool,
    },
    Between {
        operand: Box<Expr>,
        low: Box<Expr>,
        high: Box<Expr>,
        is_negated: bool,
        is_symmetric: bool,
    },
    InList {
        operand: Box<Expr>,
        list: Vec<Expr>,
        is_negated: bool,
    },
    /// `left operator ANY (array)` or `ALL`
    QuantifiedArray {
        left: Box<Expr>,
        operator: Operator,
        array: Box<Expr>,
        is_all: bool,
    },
    /// `left operator ANY (query)` or `ALL`. `IN` is `= ANY`, and `NOT IN` is its negation.
    QuantifiedQuery {
        left: Box<Expr>,
        operator: Operator,
        query: Box<Query>,
        is_all: bool,
    },
    Exists(Box<Query>),
    /// Subquery with at most one row.
    Subquery(Box<Query>),
    /// `ARRAY(query)`
    ArrayQuery(Box<Query>),
    /// `ARRAY[…]`, and the lists within it.
    Array(Vec<Expr>),
    /// `(a, b)`, or `ROW(a, b)` with the keyword. Only `GROUP BY` tells them apart.
    Row {
        fields: Vec<Expr>,
        has_keyword: bool,
    },
    Case {
        operand: Option<Box<Expr>>,
        branches: Vec<CaseBranch>,
        otherwise: Option<Box<Expr>>,
    },
    Coalesce(Vec<Expr>),
    Greatest(Vec<Expr>),
    Least(Vec<Expr>),
    NullIf(Box<Expr>, Box<Expr>),
    Grouping(Vec<Expr>),
    /// Subscripts and fields of a value.
    Indirection(Box<Expr>, Vec<Indirection>),
    Function(Box<FunctionCall>),
    /// Function without parentheses, with the precision of its seconds.
    ValueFunction(ValueFunction, Option<i32>),
}

/// Constant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Literal {
    Null,
    Bool(bool),
    Integer(i32),
    /// Any other number: decimal digits, with optional sign, point and exponent.
    Number(String),
    String(String),
}

/// Symbol of an operator of `pg_catalog`. `!=` is `<>`.
pub type Operator = String;

/// Word behind `IS`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueTest {
    Null,
    True,
    False,
    Unknown,
}

/// `WHEN … THEN …`
#[derive(Clone, Debug, PartialEq)]
pub struct CaseBranch {
    pub condition: Expr,
    pub result: Expr,
}

/// Step from a value to a part of it.
#[derive(Clone, Debug, PartialEq)]
pub enum Indirection {
    Field(Name),
    /// `.*`, only as the last step.
    AllFields,
    Index(Expr),
    Slice(Option<Expr>, Option<Expr>),
}

/// Call of a function, aggregate or window function.
#[derive(Clone, Debug, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "independent keywords")]
pub struct FunctionCall {
    pub name: ObjectName,
    pub arguments: Vec<Argument>,
    /// `count(*)`
    pub is_star: bool,
    pub is_distinct: bool,
    /// `VARIADIC` before the last argument.
    pub is_variadic: bool,
    pub order: Vec<SortBy>,
    /// Whether the order is that of `WITHIN GROUP`.
    pub is_within_group: bool,
    pub filter: Option<Expr>,
    pub over: Option<Over>,
    /// Whether the call was written with keywords, such as `EXTRACT(… FROM …)` or `AT TIME ZONE`.
    pub has_sql_syntax: bool,
}

/// `value` or `name => value`
#[derive(Clone, Debug, PartialEq)]
pub struct Argument {
    pub name: Option<Name>,
    pub value: Expr,
}

/// Function that is written as a keyword.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueFunction {
    CurrentDate,
    CurrentTime,
    CurrentTimestamp,
    LocalTime,
    LocalTimestamp,
    CurrentRole,
    CurrentUser,
    User,
    SessionUser,
    CurrentCatalog,
    CurrentSchema,
}

/// Key of `ORDER BY`. `USING <` and `USING >` are `ASC` and `DESC`.
#[derive(Clone, Debug, PartialEq)]
pub struct SortBy {
    pub expr: Expr,
    pub is_descending: bool,
    pub nulls_first: Option<bool>,
}

/// Window of a call.
#[derive(Clone, Debug, PartialEq)]
pub enum Over {
    /// `OVER name`
    Named(Name),
    /// `OVER (…)`
    Window(Box<Window>),
}

/// Definition of a window.
#[derive(Clone, Debug, PartialEq)]
pub struct Window {
    /// Window that this one extends.
    pub base: Option<Name>,
    pub partition: Vec<Expr>,
    pub order: Vec<SortBy>,
    pub frame: Option<WindowFrame>,
    pub position: Position,
}

/// Frame clause of a window.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowFrame {
    pub units: FrameUnits,
    pub start: FrameBound,
    /// `None` without `BETWEEN`: the current row.
    pub end: Option<FrameBound>,
    pub exclusion: FrameExclusion,
}

/// Units of the offsets of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameUnits {
    Rows,
    Range,
    Groups,
}

/// Start or end of a frame. Without an offset, it is `UNBOUNDED`.
#[derive(Clone, Debug, PartialEq)]
pub enum FrameBound {
    Preceding(Option<Expr>),
    CurrentRow,
    Following(Option<Expr>),
}

/// `EXCLUDE`
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameExclusion {
    NoOthers,
    CurrentRow,
    Group,
    Ties,
}

/// Name of a type. Names of the standard are translated: `double precision` is `pg_catalog.float8`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TypeName {
    pub name: ObjectName,
    /// Length, or precision and scale. An interval has PostgreSQL's mask of fields, and then the precision.
    pub modifiers: Vec<i32>,
    pub is_array: bool,
    pub position: Position,
}

impl From<ExprKind> for Expr {
    fn from(kind: ExprKind) -> Self {
        Self {
            kind,
            position: Position::NONE,
        }
    }
}

impl Clone for Expr {
    fn clone(&self) -> Self {
        crate::with_step(|| Self {
            kind: self.kind.clone(),
            position: self.position,
        })
    }
}
