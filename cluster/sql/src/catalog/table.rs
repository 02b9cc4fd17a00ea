//! Tables with their columns, indexes and constraints.

pub use pyralog_parser::ast::{Deferral, ReferentialAction};

use pyralog_types::{ColumnOrder, ColumnType, Datum};

use super::{Name, ObjectId};

/// Position of a column in its table and in stored rows, from 0. `attnum` is one more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ColumnPosition(u16);

impl ColumnPosition {
    /// Position under which the index of a row key has its comment. It shares its id with the constraint.
    pub const KEY_INDEX_COMMENT: Self = Self(u16::MAX - 1);

    /// Wraps a position.
    pub const fn new(position: u16) -> Self {
        Self(position)
    }

    /// Returns the position.
    pub const fn get(self) -> u16 {
        self.0
    }

    /// Returns the position as an index.
    pub fn to_index(self) -> usize {
        usize::from(self.0)
    }
}

/// Table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Table {
    /// Id, also that of its rows and index entries.
    pub id: ObjectId,
    /// Schema.
    pub schema: ObjectId,
    /// Name.
    pub name: Name,
    /// Version of name and columns, from 1: that of the schema of its records.
    pub version: u32,
    /// Columns, dropped ones included: a stored row has its values in this order.
    pub columns: Vec<Column>,
    /// Columns that the keys of the rows consist of.
    pub key: RowKey,
    /// Indexes. One that belongs to a constraint is named by it.
    pub indexes: Vec<Index>,
    /// Constraints, without NOT NULL.
    pub constraints: Vec<Constraint>,
}

/// Columns that the keys of the rows consist of.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RowKey {
    /// The table has a primary key.
    Columns(Vec<ColumnPosition>),
    /// The table has none, or got it when it had rows. The key is a `bigint` that no column
    /// shows.
    Hidden,
}

/// Column of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Name.
    pub name: Name,
    /// Type.
    pub column_type: ColumnType,
    /// Set unless the column is NOT NULL or a part of the primary key.
    pub is_nullable: bool,
    /// Expression of `DEFAULT`.
    pub default: Option<String>,
    /// Source of the values, if it is not the client.
    pub generation: Option<Generation>,
    /// Value in rows that are older than the column: its default when it was added.
    pub missing: Datum,
    /// Set if the column was dropped. Nothing may show it.
    pub is_dropped: bool,
}

/// Source of the values of a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Generation {
    /// `GENERATED ALWAYS AS (expression) STORED`
    Stored(String),
    /// `GENERATED … AS IDENTITY`
    Identity {
        /// Sequence of the column.
        sequence: ObjectId,
        /// Set for `ALWAYS`, unset for `BY DEFAULT`.
        is_always: bool,
    },
}

/// Index of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    /// Id.
    pub id: ObjectId,
    /// Name.
    pub name: Name,
    /// Number of the index within the table, from 1. Keys contain it.
    pub number: u32,
    /// Columns in order.
    pub columns: Vec<IndexColumn>,
    /// Columns of `INCLUDE`. The index depends on them, but its entries do not contain them.
    pub included: Vec<ColumnPosition>,
    /// Set if no two entries may have the same values.
    pub is_unique: bool,
    /// Set unless the index is `NULLS NOT DISTINCT`: then NULL is never the same as NULL.
    pub has_distinct_nulls: bool,
    /// Condition of a partial index, which has entries only for rows that fulfil it.
    pub predicate: Option<String>,
}

/// Column of an index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IndexColumn {
    /// Source of the values.
    pub term: IndexTerm,
    /// Order.
    pub order: ColumnOrder,
}

/// Source of the values of an index column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum IndexTerm {
    /// Column of the table.
    Column(ColumnPosition),
    /// Expression over the columns, with its type.
    Expression(String, ColumnType),
}

/// Constraint of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Constraint {
    /// Id.
    pub id: ObjectId,
    /// Name.
    pub name: Name,
    /// Rule.
    pub kind: ConstraintKind,
    /// Moment of the check.
    pub deferral: Deferral,
    /// Unset for `NOT VALID`: rows from before may violate it.
    pub is_validated: bool,
}

/// Rule of a constraint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConstraintKind {
    /// Primary key.
    PrimaryKey {
        /// Columns.
        columns: Vec<ColumnPosition>,
        /// Unique index, if the key is not the one of the rows.
        index: Option<ObjectId>,
    },
    /// Unique columns.
    Unique {
        /// Columns.
        columns: Vec<ColumnPosition>,
        /// Unique index.
        index: ObjectId,
    },
    /// Condition that no row may violate.
    Check(String),
    /// Reference to rows of a table.
    ForeignKey(ForeignKey),
}

/// Reference to rows of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForeignKey {
    /// Columns that refer.
    pub columns: Vec<ColumnPosition>,
    /// Table that they refer to.
    pub referenced_table: ObjectId,
    /// Columns that they refer to.
    pub referenced_columns: Vec<ColumnPosition>,
    /// Action when the referenced row is deleted.
    pub on_delete: ReferentialAction,
    /// Action when the referenced columns change.
    pub on_update: ReferentialAction,
    /// Set for `MATCH FULL`: all columns are NULL or none.
    pub is_full_match: bool,
}

impl Table {
    /// Creates a table without columns.
    pub fn new(id: ObjectId, schema: ObjectId, name: Name) -> Self {
        Self {
            id,
            schema,
            name,
            version: 1,
            columns: Vec::new(),
            key: RowKey::Hidden,
            indexes: Vec::new(),
            constraints: Vec::new(),
        }
    }

    /// Returns the columns that are not dropped.
    pub fn visible_columns(&self) -> impl Iterator<Item = (ColumnPosition, &Column)> {
        let columns = (0..).map(ColumnPosition::new).zip(&self.columns);
        columns.filter(|(_, column)| !column.is_dropped)
    }

    /// Finds a column by its name.
    pub fn find_column(&self, name: &str) -> Option<(ColumnPosition, &Column)> {
        self.visible_columns()
            .find(|(_, column)| &*column.name == name)
    }

    /// Returns a column.
    pub fn column(&self, position: ColumnPosition) -> Option<&Column> {
        self.columns.get(position.to_index())
    }

    /// Returns an index.
    pub fn index(&self, id: ObjectId) -> Option<&Index> {
        self.indexes.iter().find(|index| index.id == id)
    }

    /// Returns the primary key or unique constraint to which an index belongs.
    pub fn constraint_of_index(&self, id: ObjectId) -> Option<&Constraint> {
        self.constraints
            .iter()
            .find(|constraint| match constraint.kind {
                ConstraintKind::PrimaryKey { index, .. } => index.unwrap_or(constraint.id) == id,
                ConstraintKind::Unique { index, .. } => index == id,
                _ => false,
            })
    }

    /// Returns the columns of the primary key, if there is one.
    pub fn primary_key(&self) -> Option<&[ColumnPosition]> {
        let kinds = self.constraints.iter().map(|constraint| &constraint.kind);
        let mut keys = kinds.filter_map(|kind| match kind {
            ConstraintKind::PrimaryKey { columns, .. } => Some(columns.as_slice()),
            _ => None,
        });
        keys.next()
    }

    /// Reports whether two versions of a row differ in a column of a unique index, to which a foreign key can refer.
    pub(crate) fn changes_unique_columns(&self, old: &[Datum], new: &[Datum]) -> bool {
        self.indexes
            .iter()
            .filter(|index| index.is_unique && index.predicate.is_none())
            .flat_map(|index| &index.columns)
            .any(|column| match column.term {
                IndexTerm::Column(column) => old[column.to_index()] != new[column.to_index()],
                IndexTerm::Expression(..) => false,
            })
    }

    /// Returns the name of the primary key whose columns are the keys of the rows, if there is one.
    pub fn row_key_name(&self) -> Option<&Name> {
        let is_row_key =
            |kind: &ConstraintKind| matches!(kind, ConstraintKind::PrimaryKey { index: None, .. });
        let mut constraints = self.constraints.iter();
        let key = constraints.find(|constraint| is_row_key(&constraint.kind));
        key.map(|constraint| &constraint.name)
    }
}

impl Index {
    /// Returns the columns of the key, and then the included ones.
    pub fn all_columns(&self) -> Vec<IndexColumn> {
        let included = self.included.iter().map(|position| IndexColumn {
            term: IndexTerm::Column(*position),
            order: ColumnOrder::ASCENDING,
        });
        self.columns.iter().cloned().chain(included).collect()
    }
}

impl Column {
    /// Creates a column that may be NULL and has no default.
    pub fn new(name: Name, column_type: ColumnType) -> Self {
        Self {
            name,
            column_type,
            is_nullable: true,
            default: None,
            generation: None,
            missing: Datum::Null,
            is_dropped: false,
        }
    }
}
