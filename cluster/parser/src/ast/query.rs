//! Queries.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_types::{Name, ObjectName};

use super::{Expr, Located, Position, SortBy, TypeName, Window};

/// Query that changes no rows.
#[derive(Debug, PartialEq)]
pub struct Query {
    pub with: Option<With>,
    pub body: QueryBody,
    pub order: Vec<SortBy>,
    /// `LIMIT` or `FETCH FIRST`. `LIMIT ALL` is NULL.
    pub limit: Option<Expr>,
    /// `WITH TIES`
    pub has_ties: bool,
    pub offset: Option<Expr>,
    pub locking: Vec<LockingClause>,
}

/// Source of the rows of a query. `TABLE t` is `SELECT * FROM t`.
#[derive(Clone, Debug, PartialEq)]
pub enum QueryBody {
    Select(Box<Select>),
    Values(Vec<Vec<Expr>>),
    SetOperation {
        operator: SetOperator,
        is_all: bool,
        left: Box<Query>,
        right: Box<Query>,
    },
}

/// Operator between two queries.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetOperator {
    Union,
    Intersect,
    Except,
}

/// `SELECT`
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Select {
    /// Expressions of `DISTINCT ON`; empty for plain `DISTINCT`.
    pub distinct: Option<Vec<Expr>>,
    pub items: Vec<SelectItem>,
    pub from: Vec<FromItem>,
    pub condition: Option<Expr>,
    pub group_by: Vec<GroupItem>,
    /// `GROUP BY DISTINCT`
    pub is_group_distinct: bool,
    pub having: Option<Expr>,
    pub windows: Vec<NamedWindow>,
}

/// Item of `SELECT` or `RETURNING`.
#[derive(Clone, Debug, PartialEq)]
pub struct SelectItem {
    pub expr: Expr,
    pub alias: Option<Name>,
}

/// Item of `GROUP BY`. A row without the keyword `ROW` is a list of keys.
#[derive(Clone, Debug, PartialEq)]
pub enum GroupItem {
    Expr(Expr),
    /// `()`
    Empty,
    Rollup(Vec<Expr>),
    Cube(Vec<Expr>),
    Sets(Vec<GroupItem>),
}

/// Item of `WINDOW`.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedWindow {
    pub name: Name,
    pub window: Window,
}

/// `WITH`
#[derive(Clone, Debug, PartialEq)]
pub struct With {
    pub is_recursive: bool,
    pub ctes: Vec<Cte>,
}

/// Query of `WITH`.
#[derive(Clone, Debug, PartialEq)]
pub struct Cte {
    pub name: Name,
    pub columns: Vec<Name>,
    pub is_materialized: Option<bool>,
    pub query: Box<Query>,
    pub position: Position,
}

/// Item of `FROM`.
#[derive(Debug, PartialEq)]
pub struct FromItem {
    pub source: FromSource,
    pub alias: Option<Alias>,
    pub position: Position,
}

/// Kinds of items of `FROM`.
#[derive(Clone, Debug, PartialEq)]
pub enum FromSource {
    /// Table, view or `WITH` query. No table has children, so `ONLY` always holds.
    Relation {
        name: ObjectName,
        as_of: Option<Box<AsOf>>,
    },
    Subquery {
        query: Box<Query>,
        is_lateral: bool,
    },
    /// Function, or several in `ROWS FROM`. They see earlier items also without `LATERAL`.
    Functions {
        functions: Vec<FromFunction>,
        has_ordinality: bool,
        is_lateral: bool,
    },
    Join(Box<Join>),
}

/// `AS name (columns)`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alias {
    pub name: Name,
    pub columns: Vec<Name>,
}

/// Function in `FROM`.
#[derive(Clone, Debug, PartialEq)]
pub struct FromFunction {
    /// Call, or an expression that looks like one, such as `COALESCE(…)`.
    pub call: Expr,
    /// Column definition list.
    pub columns: Vec<(Name, TypeName)>,
}

/// `AS OF`
#[derive(Clone, Debug, PartialEq)]
pub struct AsOf {
    pub unit: AsOfUnit,
    pub point: Expr,
}

/// Word behind `AS OF`. `FOR SYSTEM_TIME AS OF` means a timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AsOfUnit {
    Version,
    Timestamp,
    Height,
}

/// `JOIN`
#[derive(Clone, Debug, PartialEq)]
pub struct Join {
    pub join_type: JoinType,
    pub left: FromItem,
    pub right: FromItem,
    pub condition: JoinCondition,
}

/// Sides of a join whose rows stay without a match.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinType {
    Inner,
    Left,
    Right,
    Full,
}

/// Condition of a join.
#[derive(Clone, Debug, PartialEq)]
pub enum JoinCondition {
    Cross,
    On(Expr),
    Using {
        columns: Vec<Name>,
        alias: Option<Name>,
    },
    Natural,
}

/// `FOR UPDATE` or a similar clause.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LockingClause {
    pub strength: LockStrength,
    /// Relations to lock; all if empty.
    pub relations: Vec<Located<Name>>,
    pub wait: LockWait,
}

/// Strength of a row lock, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub enum LockStrength {
    /// `FOR KEY SHARE`: the key must not change, as for a referenced row.
    KeyShare,
    /// `FOR SHARE`
    Share,
    /// `FOR NO KEY UPDATE`, and updates that leave the key as it is.
    NoKeyUpdate,
    /// `FOR UPDATE`, deletions, and updates of the key.
    Update,
}

/// Behaviour if another transaction has locked a row.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub enum LockWait {
    /// Wait for it.
    #[default]
    Wait,
    /// `NOWAIT`: fail.
    Fail,
    /// `SKIP LOCKED`: leave the row out.
    Skip,
}

impl From<QueryBody> for Query {
    fn from(body: QueryBody) -> Self {
        Self {
            with: None,
            body,
            order: Vec::new(),
            limit: None,
            has_ties: false,
            offset: None,
            locking: Vec::new(),
        }
    }
}

impl Clone for Query {
    fn clone(&self) -> Self {
        crate::with_step(|| Self {
            with: self.with.clone(),
            body: self.body.clone(),
            order: self.order.clone(),
            limit: self.limit.clone(),
            has_ties: self.has_ties,
            offset: self.offset.clone(),
            locking: self.locking.clone(),
        })
    }
}

impl Clone for FromItem {
    fn clone(&self) -> Self {
        crate::with_step(|| Self {
            source: self.source.clone(),
            alias: self.alias.clone(),
            position: self.position,
        })
    }
}
