//! `CREATE TABLE` and `CREATE INDEX`: columns, constraints and indexes.

pub use pyralog_types::Deferral;
pub use pyralog_types::ReferentialAction;
use pyralog_types::{Name, ObjectName};

use super::{ColumnTuning, Expr, RoleSpec, SequenceOptions, Tuning, TypeName};

#[derive(Clone, Debug)]
pub struct CreateTable {
    pub name: ObjectName,
    /// `IF NOT EXISTS`
    pub is_optional: bool,
    pub items: Vec<TableItem>,
    pub on_commit: Option<OnCommit>,
    pub tuning: Vec<Tuning>,
}

#[derive(Clone, Debug)]
pub enum TableItem {
    Column(Box<ColumnSyntax>),
    Constraint(Box<ConstraintSyntax>),
    Like(LikeClause),
}

#[derive(Clone, Debug)]
pub struct ColumnSyntax {
    pub name: Name,
    pub data_type: TypeName,
    pub collation: Option<ObjectName>,
    pub tuning: Option<ColumnTuning>,
    pub default: Option<Expr>,
    pub is_not_null: bool,
    /// Set for `NULL`, which contradicts `NOT NULL`.
    pub is_null: bool,
    pub generation: Option<GenerationSyntax>,
    /// Role of `PRIVATE TO`.
    pub readers: Option<RoleSpec>,
    /// Constraints, which name the column.
    pub constraints: Vec<ConstraintSyntax>,
}

#[derive(Clone, Debug)]
pub enum GenerationSyntax {
    Stored(Expr),
    Identity {
        is_always: bool,
        options: Box<SequenceOptions>,
    },
}

#[derive(Clone, Debug)]
pub struct ConstraintSyntax {
    pub name: Option<Name>,
    pub rule: ConstraintRule,
    pub deferral: Deferral,
    /// `INCLUDE` of a key.
    pub included: Vec<Name>,
    /// Options of the index of a key.
    pub tuning: Vec<Tuning>,
    /// Unset for `NOT VALID`.
    pub is_validated: bool,
}

#[derive(Clone, Debug)]
pub enum ConstraintRule {
    PrimaryKey(Vec<Name>),
    Unique {
        columns: Vec<Name>,
        has_distinct_nulls: bool,
    },
    UsingIndex {
        index: Name,
        is_primary: bool,
    },
    Check(Box<Expr>),
    ForeignKey(Vec<Name>, ReferenceSyntax),
}

#[derive(Clone, Debug)]
pub struct ReferenceSyntax {
    pub table: ObjectName,
    /// Columns; those of the primary key if empty.
    pub columns: Vec<Name>,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
    pub is_full_match: bool,
}

/// `LIKE table`
#[derive(Clone, Debug)]
pub struct LikeClause {
    pub table: ObjectName,
    pub parts: Vec<LikePart>,
}

/// Property that `LIKE` copies besides names, types and NOT NULL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LikePart {
    Comments,
    Constraints,
    Defaults,
    Generated,
    Identity,
    Indexes,
}

#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "independent keywords")]
pub struct CreateIndex {
    pub name: Option<Name>,
    pub is_optional: bool,
    pub table: ObjectName,
    pub is_unique: bool,
    pub has_distinct_nulls: bool,
    pub columns: Vec<IndexColumnSyntax>,
    /// `INCLUDE`
    pub included: Vec<Name>,
    pub predicate: Option<Expr>,
    pub is_concurrent: bool,
    /// `USING`
    pub method: Name,
    pub tuning: Vec<Tuning>,
}

#[derive(Clone, Debug)]
pub struct IndexColumnSyntax {
    pub value: Expr,
    pub collation: Option<ObjectName>,
    pub operator_class: Option<ObjectName>,
    pub is_descending: Option<bool>,
    pub has_nulls_first: Option<bool>,
}

/// `ON COMMIT` action of a temporary table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnCommit {
    PreserveRows,
    DeleteRows,
    Drop,
}
