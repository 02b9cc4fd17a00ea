//! Indexes as clients see them. The primary key is one, although the rows themselves are sorted by it.

use pyralog_sql::catalog::{
    Catalog, ColumnPosition, Constraint, ConstraintKind, IndexColumn, IndexTerm, Name, ObjectId,
    Relation, Table,
};
use pyralog_types::ColumnOrder;

/// Index of a table.
pub(crate) struct IndexInfo<'a> {
    pub(crate) id: ObjectId,
    pub(crate) name: &'a Name,
    pub(crate) table: &'a Table,
    /// Columns of the key, and then the included ones.
    pub(crate) columns: Vec<IndexColumn>,
    pub(crate) included: &'a [ColumnPosition],
    pub(crate) is_unique: bool,
    pub(crate) has_distinct_nulls: bool,
    pub(crate) predicate: Option<&'a str>,
    /// Primary key or unique constraint to which the index belongs.
    pub(crate) constraint: Option<&'a Constraint>,
}

impl IndexInfo<'_> {
    pub(crate) fn key_columns(&self) -> &[IndexColumn] {
        &self.columns[..self.columns.len() - self.included.len()]
    }

    pub(crate) fn is_primary(&self) -> bool {
        let kind = self.constraint.map(|constraint| &constraint.kind);
        matches!(kind, Some(ConstraintKind::PrimaryKey { .. }))
    }

    /// Returns the expressions of columns that are none of the table.
    pub(crate) fn expressions(&self) -> Vec<&str> {
        let columns = self.columns.iter();
        let expressions = columns.filter_map(|column| match &column.term {
            IndexTerm::Column(_) => None,
            IndexTerm::Expression(text, _) => Some(text.as_str()),
        });
        expressions.collect()
    }
}

/// Returns the id of the index that enforces a constraint.
pub(crate) fn index_of(constraint: &Constraint) -> Option<ObjectId> {
    match &constraint.kind {
        ConstraintKind::PrimaryKey { index, .. } => Some(index.unwrap_or(constraint.id)),
        ConstraintKind::Unique { index, .. } => Some(*index),
        _ => None,
    }
}

/// Returns the indexes of a table.
pub(crate) fn indexes(table: &Table) -> Vec<IndexInfo<'_>> {
    let constraints = table.constraints.iter();
    let keys = constraints.filter_map(|constraint| match &constraint.kind {
        ConstraintKind::PrimaryKey {
            columns,
            index: None,
        } => Some(IndexInfo {
            id: constraint.id,
            name: &constraint.name,
            table,
            columns: plain_columns(columns),
            included: &[],
            is_unique: true,
            has_distinct_nulls: true,
            predicate: None,
            constraint: Some(constraint),
        }),
        _ => None,
    });
    let others = table.indexes.iter().map(|index| {
        let mut constraints = table.constraints.iter();
        IndexInfo {
            id: index.id,
            name: &index.name,
            table,
            columns: index.all_columns(),
            included: &index.included,
            is_unique: index.is_unique,
            has_distinct_nulls: index.has_distinct_nulls,
            predicate: index.predicate.as_deref(),
            constraint: constraints.find(|constraint| index_of(constraint) == Some(index.id)),
        }
    });
    keys.chain(others).collect()
}

fn plain_columns(columns: &[ColumnPosition]) -> Vec<IndexColumn> {
    let columns = columns.iter().map(|column| IndexColumn {
        term: IndexTerm::Column(*column),
        order: ColumnOrder::ASCENDING,
    });
    columns.collect()
}

/// Finds an index by its id.
pub(crate) fn find_index(catalog: &Catalog, id: ObjectId) -> Option<IndexInfo<'_>> {
    let Relation::Table(table) = catalog.relation(id)? else {
        return None;
    };
    indexes(table).into_iter().find(|index| index.id == id)
}

/// Returns all tables.
pub(crate) fn tables(catalog: &Catalog) -> impl Iterator<Item = &Table> {
    catalog.relations().filter_map(|relation| match relation {
        Relation::Table(table) => Some(&**table),
        _ => None,
    })
}
