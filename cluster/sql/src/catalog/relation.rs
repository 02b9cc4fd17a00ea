//! Schemas, views, sequences and types; and what they have in common with tables.

use std::sync::Arc;

use pyralog_types::{ColumnType, EnumType};

use super::search_path::SearchPath;
use super::table::{ColumnPosition, Table};
use super::view_options::ViewOptions;
use super::{Name, ObjectId};

/// Schema: a namespace for relations and types.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SqlSchema {
    /// Id.
    pub id: ObjectId,
    /// Name.
    pub name: Name,
}

/// Object that a query can read from.
#[derive(Clone, Debug)]
pub enum Relation {
    /// Table.
    Table(Arc<Table>),
    /// View.
    View(Arc<View>),
    /// Sequence.
    Sequence(Arc<Sequence>),
}

/// View: a stored query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct View {
    /// Id.
    pub id: ObjectId,
    /// Schema.
    pub schema: ObjectId,
    /// Name.
    pub name: Name,
    /// Names of the columns.
    pub columns: Vec<Name>,
    /// Text of the query.
    pub query: String,
    /// Schemas in which the query finds its relations: those of the session that created the
    /// view.
    pub search_path: SearchPath,
    /// Options.
    pub options: ViewOptions,
}

/// Sequence of numbers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sequence {
    /// Id.
    pub id: ObjectId,
    /// Schema.
    pub schema: ObjectId,
    /// Name.
    pub name: Name,
    /// Type: `smallint`, `integer` or `bigint`.
    pub data_type: ColumnType,
    /// First number.
    pub start: i64,
    /// Difference between two numbers.
    pub increment: i64,
    /// Smallest number.
    pub min: i64,
    /// Largest number.
    pub max: i64,
    /// Count of numbers that a session takes at once.
    pub cache: i64,
    /// Set if the sequence begins again after its last number.
    pub is_cyclic: bool,
    /// Column with which the sequence is dropped.
    pub owner: Option<(ObjectId, ColumnPosition)>,
}

/// Type that a user created.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserType {
    /// Id.
    pub id: ObjectId,
    /// Id of the type of its arrays.
    pub array_id: ObjectId,
    /// Schema.
    pub schema: ObjectId,
    /// Name.
    pub name: Name,
    /// Labels.
    pub definition: Arc<EnumType>,
}

impl Relation {
    /// Returns the id.
    pub fn id(&self) -> ObjectId {
        match self {
            Self::Table(table) => table.id,
            Self::View(view) => view.id,
            Self::Sequence(sequence) => sequence.id,
        }
    }

    /// Returns the schema.
    pub fn schema(&self) -> ObjectId {
        match self {
            Self::Table(table) => table.schema,
            Self::View(view) => view.schema,
            Self::Sequence(sequence) => sequence.schema,
        }
    }

    /// Returns the name.
    pub fn name(&self) -> &Name {
        match self {
            Self::Table(table) => &table.name,
            Self::View(view) => &view.name,
            Self::Sequence(sequence) => &sequence.name,
        }
    }
}

impl From<Table> for Relation {
    fn from(table: Table) -> Self {
        Self::Table(Arc::new(table))
    }
}

impl From<View> for Relation {
    fn from(view: View) -> Self {
        Self::View(Arc::new(view))
    }
}

impl From<Sequence> for Relation {
    fn from(sequence: Sequence) -> Self {
        Self::Sequence(Arc::new(sequence))
    }
}
