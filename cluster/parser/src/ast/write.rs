//! `INSERT`, `UPDATE`, `DELETE`, `ERASE` and `TRUNCATE`.

use pyralog_types::{Name, ObjectName};

use super::{Expr, FromItem, Located, Query, SelectItem, With};

/// Statement that changes rows, or a query whose `WITH` does.
#[derive(Clone, Debug)]
pub struct Write {
    /// `WITH` queries that only read.
    pub with: Option<With>,
    /// `WITH` queries that change rows.
    pub writes: Vec<NamedWrite>,
    pub command: WriteCommand,
}

/// `WITH` query that changes rows.
#[derive(Clone, Debug)]
pub struct NamedWrite {
    pub name: Name,
    pub columns: Vec<Name>,
    pub command: WriteCommand,
    /// Number of the other queries before it.
    pub query_count: usize,
}

#[derive(Clone, Debug)]
pub enum WriteCommand {
    Insert(Box<Insert>),
    Update(Box<Update>),
    Delete(Box<Delete>),
    Query(Box<Query>),
}

#[derive(Clone, Debug)]
pub struct Insert {
    pub table: Located<ObjectName>,
    pub alias: Option<Name>,
    /// Target columns; all if empty.
    pub columns: Vec<Located<Name>>,
    pub overriding: Option<Overriding>,
    pub source: InsertSource,
    pub conflict: Option<OnConflict>,
    pub returning: Vec<SelectItem>,
}

#[derive(Clone, Debug)]
pub enum InsertSource {
    DefaultValues,
    Query(Box<Query>),
}

/// `OVERRIDING … VALUE`: treatment of values for identity columns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Overriding {
    /// Use the given values.
    System,
    /// Ignore them.
    User,
}

#[derive(Clone, Debug)]
pub struct OnConflict {
    pub target: Option<ConflictTarget>,
    /// Assignments and condition of `DO UPDATE`; `None` for `DO NOTHING`.
    pub update: Option<(Vec<Assignment>, Option<Expr>)>,
}

#[derive(Clone, Debug)]
pub enum ConflictTarget {
    Constraint(Name),
    /// Columns or expressions, and the condition of a partial index.
    Columns(Vec<Expr>, Option<Box<Expr>>),
}

/// `columns = value`. The value is a row if there are several columns.
#[derive(Clone, Debug)]
pub struct Assignment {
    pub columns: Vec<Located<Name>>,
    pub is_row: bool,
    pub value: Expr,
}

#[derive(Clone, Debug)]
pub struct Update {
    pub table: Located<ObjectName>,
    pub alias: Option<Name>,
    pub assignments: Vec<Assignment>,
    pub from: Vec<FromItem>,
    pub condition: Option<Expr>,
    pub returning: Vec<SelectItem>,
}

#[derive(Clone, Debug)]
pub struct Delete {
    pub table: Located<ObjectName>,
    pub alias: Option<Name>,
    pub using: Vec<FromItem>,
    pub condition: Option<Expr>,
    pub returning: Vec<SelectItem>,
    /// `ERASE`: also deletes the content of all earlier versions.
    pub is_erasure: bool,
    /// Columns of `ERASE`; the whole rows if empty.
    pub erased_columns: Vec<Located<Name>>,
}

impl WriteCommand {
    pub(crate) fn is_erasure(&self) -> bool {
        matches!(self, Self::Delete(delete) if delete.is_erasure)
    }
}

#[derive(Clone, Debug)]
pub struct Truncate {
    pub tables: Vec<ObjectName>,
    pub restarts_identity: bool,
    pub is_cascade: bool,
}
