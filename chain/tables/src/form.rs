//! Compiled form of definitions: plain data, which nothing has checked yet.
//!
//! A catalogue is a flat map from [`ObjectKey`] to [`Object`]. Objects refer to each other by id, and to columns by
//! position. No type is recursive, so decoding needs no stack.
//!
//! New variants are appended, with a new [`FORM_VERSION`](crate::FORM_VERSION).

#![expect(
    missing_docs,
    reason = "most fields and variants have the names of their SQL keywords"
)]

mod expression;
mod types;

use borsh::{BorshDeserialize, BorshSerialize};
pub use pyralog_types::{Deferral, Name, ObjectId, ReferentialAction};

pub use self::expression::{Comparison, Expression, Function, Node};
pub use self::types::{Scalar, Type};

/// Bits of privileges, as in PostgreSQL.
pub mod privilege {
    pub const INSERT: u16 = 1;
    pub const SELECT: u16 = 1 << 1;
    pub const UPDATE: u16 = 1 << 2;
    pub const DELETE: u16 = 1 << 3;
    pub const TRUNCATE: u16 = 1 << 4;
    pub const REFERENCES: u16 = 1 << 5;
    pub const TRIGGER: u16 = 1 << 6;
    pub const USAGE: u16 = 1 << 8;
    pub const CREATE: u16 = 1 << 9;
}

/// Key of an object, or of one of its parts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub struct ObjectKey {
    pub id: ObjectId,
    pub part: Part,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize)]
pub enum Part {
    Whole,
    Column(u16),
    /// Membership of a role in this other one.
    MemberOf(ObjectId),
    /// Privileges of a role; `None` is `PUBLIC`.
    Grant(Option<ObjectId>),
    /// Comment on the object, or on a column.
    Comment(Option<u16>),
}

/// New value of a key; `None` removes it.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Change {
    pub key: ObjectKey,
    pub object: Option<Object>,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Object {
    Role {
        name: Name,
        can_login: bool,
    },
    Membership,
    Schema {
        name: Name,
        owner: ObjectId,
    },
    /// Labels with their sort positions. The next id is that of the array type.
    Enum(Header, Vec<(String, u32)>),
    Sequence(Header, Sequence),
    Table(Header),
    Column(Column),
    DroppedColumn,
    Index(Index),
    Constraint(Constraint),
    View(Header, View),
    /// Bits of [`privilege`]. An owner has all privileges, and is the only grantor.
    Grant(u16),
    Comment(String),
}

/// Name and owner of an object in a schema.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Header {
    pub schema: ObjectId,
    pub name: Name,
    pub owner: ObjectId,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Column {
    pub name: Name,
    pub value_type: Type,
    pub is_nullable: bool,
    pub source: Option<Source>,
    /// Cell of the value in rows that are older than the column.
    pub missing: Option<Vec<u8>>,
    /// Role whose members can read a private column.
    pub readers: Option<ObjectId>,
}

/// Source of the values of a column. The modifier of the column applies to them.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Source {
    Default(Expression),
    Generated(Expression),
    Identity { sequence: ObjectId, is_always: bool },
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Index {
    pub table: ObjectId,
    pub name: Name,
    pub terms: Vec<IndexTerm>,
    pub included: Vec<u16>,
    pub is_unique: bool,
    pub has_distinct_nulls: bool,
    pub predicate: Option<Expression>,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct IndexTerm {
    pub value: Expression,
    pub is_descending: bool,
    pub has_nulls_first: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Constraint {
    pub table: ObjectId,
    pub name: Name,
    pub rule: Rule,
    pub deferral: Deferral,
    pub is_validated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub enum Rule {
    /// Primary key whose columns are the keys of the rows.
    RowKey(Vec<u16>),
    /// Primary key with this index.
    PrimaryKey(ObjectId),
    Unique(ObjectId),
    Check(Expression),
    ForeignKey(ForeignKey),
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct ForeignKey {
    pub columns: Vec<u16>,
    pub parent: ObjectId,
    pub parent_columns: Vec<u16>,
    pub on_delete: ReferentialAction,
    pub on_update: ReferentialAction,
    pub is_full_match: bool,
}

/// View. Only its readers parse the query.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct View {
    pub columns: Vec<Name>,
    pub query: String,
    pub search_path: Vec<Name>,
    pub is_barrier: bool,
    pub is_invoker: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub struct Sequence {
    pub value_type: Scalar,
    pub start: i64,
    pub increment: i64,
    pub min: i64,
    pub max: i64,
    pub cache: i64,
    pub is_cyclic: bool,
    /// Table and column of `OWNED BY`.
    pub column: Option<(ObjectId, u16)>,
}

impl ObjectKey {
    pub const fn new(id: ObjectId, part: Part) -> Self {
        Self { id, part }
    }
}

impl Change {
    /// Returns the change that adds or replaces an object.
    pub const fn put(id: ObjectId, part: Part, object: Object) -> Self {
        Self {
            key: ObjectKey::new(id, part),
            object: Some(object),
        }
    }
}

/// Reports whether a character could hide or reorder the SQL that people read. No name contains one.
pub const fn is_invisible(character: char) -> bool {
    matches!(
        character,
        '\0'..='\x1f' | '\x7f'..='\u{9f}' | '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{115f}' | '\u{1160}'
            | '\u{17b4}' | '\u{17b5}' | '\u{180b}'..='\u{180f}' | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}' | '\u{2060}'..='\u{206f}' | '\u{3164}' | '\u{fe00}'..='\u{fe0f}'
            | '\u{feff}' | '\u{ffa0}' | '\u{fff0}'..='\u{fffb}' | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}' | '\u{e0000}'..='\u{e0fff}'
    )
}

impl Object {
    pub(crate) const DROPPED_PREFIX: &str = "........pg.dropped.";

    /// Returns the name of a dropped column, as in PostgreSQL.
    pub fn dropped_name(position: u16) -> String {
        format!(
            "{}{}........",
            Self::DROPPED_PREFIX,
            u32::from(position) + 1
        )
    }

    /// Returns the SQL word for the kind of the object.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Role { .. } => "role",
            Self::Membership => "membership",
            Self::Schema { .. } => "schema",
            Self::Enum(..) => "type",
            Self::Sequence(..) => "sequence",
            Self::Table(_) => "table",
            Self::Column(_) | Self::DroppedColumn => "column",
            Self::Index(_) => "index",
            Self::Constraint(_) => "constraint",
            Self::View(..) => "view",
            Self::Grant(_) => "grant",
            Self::Comment(_) => "comment",
        }
    }

    pub const fn header(&self) -> Option<&Header> {
        match self {
            Self::Enum(header, _)
            | Self::Sequence(header, _)
            | Self::Table(header)
            | Self::View(header, _) => Some(header),
            _ => None,
        }
    }

    pub fn name(&self) -> Option<&Name> {
        match self {
            Self::Role { name, .. }
            | Self::Schema { name, .. }
            | Self::Column(Column { name, .. })
            | Self::Index(Index { name, .. })
            | Self::Constraint(Constraint { name, .. }) => Some(name),
            _ => self.header().map(|header| &header.name),
        }
    }

    pub fn owner(&self) -> Option<ObjectId> {
        match self {
            Self::Schema { owner, .. } => Some(*owner),
            _ => self.header().map(|header| header.owner),
        }
    }

    /// Returns the table of an index or constraint.
    pub const fn table(&self) -> Option<ObjectId> {
        match self {
            Self::Index(Index { table, .. }) | Self::Constraint(Constraint { table, .. }) => {
                Some(*table)
            }
            _ => None,
        }
    }

    /// Reports whether two indexes or constraints differ at most in their names.
    pub fn has_same_rule(&self, other: &Self) -> bool {
        match (self, other) {
            (Self::Index(one), Self::Index(two)) => {
                *one == Index {
                    name: one.name.clone(),
                    ..two.clone()
                }
            }
            (Self::Constraint(one), Self::Constraint(two)) => {
                *one == Constraint {
                    name: one.name.clone(),
                    ..two.clone()
                }
            }
            _ => false,
        }
    }
}

impl Index {
    /// Returns the columns, if the index is a key: unique, total, and without expressions.
    pub fn key_columns(&self) -> Option<Vec<u16>> {
        let columns: Option<_> = self
            .terms
            .iter()
            .map(|term| term.value.as_column())
            .collect();
        columns.filter(|_| self.is_unique && self.predicate.is_none())
    }
}
