//! `CREATE`, `DROP` and `COMMENT`.

use pyralog_types::{Name, ObjectName};

use super::{
    AlterSequence, AlterTable, AlterType, CreateIndex, CreateTable, OnCommit, Query, RoleSpec,
    RoleStatement, StorageParameter, Tuning, TypeName,
};

/// Statement that changes the catalogue.
#[derive(Clone, Debug)]
pub enum Definition {
    CreateSchema {
        /// Name; that of the owner if there is none.
        name: Option<Name>,
        is_optional: bool,
        /// `AUTHORIZATION`
        owner: Option<RoleSpec>,
    },
    CreateTable(CreateTable),
    CreateTableAs(CreateTableAs),
    CreateIndex(CreateIndex),
    CreateView(CreateView),
    CreateSequence {
        name: ObjectName,
        is_optional: bool,
        options: SequenceOptions,
    },
    CreateEnum {
        name: ObjectName,
        labels: Vec<String>,
    },
    CreateExtension {
        name: Name,
        is_optional: bool,
    },
    /// `ALTER EXTENSION … UPDATE`
    UpdateExtension(Name),
    AlterTable(AlterTable),
    AlterSequence(AlterSequence),
    AlterType(AlterType),
    RenameSchema(Name, Name),
    Drop(Drop),
    Comment(CommentTarget, Option<String>),
    Role(RoleStatement),
}

#[derive(Clone, Debug)]
pub struct CreateTableAs {
    pub name: ObjectName,
    pub is_optional: bool,
    pub columns: Vec<Name>,
    pub query: Box<Query>,
    pub has_data: bool,
    pub on_commit: Option<OnCommit>,
    pub tuning: Vec<Tuning>,
}

#[derive(Clone, Debug)]
pub struct CreateView {
    pub name: ObjectName,
    pub replaces: bool,
    pub options: Vec<StorageParameter>,
    pub columns: Vec<Name>,
    pub query: Box<Query>,
}

/// Value of an option that also has a form without value: `NO MINVALUE`, `RESTART`, `OWNED BY NONE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice<T> {
    Default,
    Value(T),
}

/// Options of a sequence; `None` for those that the statement does not mention.
#[derive(Clone, Debug, Default)]
pub struct SequenceOptions {
    pub data_type: Option<TypeName>,
    pub increment: Option<i64>,
    pub min: Option<Choice<i64>>,
    pub max: Option<Choice<i64>>,
    pub start: Option<i64>,
    pub restart: Option<Choice<i64>>,
    pub cache: Option<i64>,
    pub is_cyclic: Option<bool>,
    pub owner: Option<Choice<(ObjectName, Name)>>,
    /// `SEQUENCE NAME`, which `pg_dump` writes for identity columns.
    pub name: Option<ObjectName>,
}

/// Kind of an object in `DROP`, `ALTER` and `COMMENT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ObjectKind {
    Table,
    Index,
    View,
    Sequence,
    Type,
    Schema,
    Extension,
}

#[derive(Clone, Debug)]
pub struct Drop {
    pub kind: ObjectKind,
    pub names: Vec<ObjectName>,
    /// `IF EXISTS`
    pub is_optional: bool,
    pub is_cascade: bool,
    pub is_concurrent: bool,
}

#[derive(Clone, Debug)]
pub enum CommentTarget {
    Object(ObjectKind, ObjectName),
    Column(ObjectName, Name),
    Constraint(Name, ObjectName),
}

impl ObjectKind {
    /// Returns the word for the kind.
    pub fn name(self) -> &'static str {
        match self {
            Self::Table => "table",
            Self::Index => "index",
            Self::View => "view",
            Self::Sequence => "sequence",
            Self::Type => "type",
            Self::Schema => "schema",
            Self::Extension => "extension",
        }
    }
}
