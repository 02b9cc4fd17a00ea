//! Names that an expression can use.
//!
//! A scope has the relations of one `FROM`. A subquery sees that of the outer query through a
//! [`Level`], which notes the outer values that it uses: they become the row behind
//! [`Expression::Outer`] when it runs.

use std::cell::RefCell;
use std::sync::Arc;

use pyralog_types::{SqlError, SqlState, StatementPart};

use super::bind::CteScope;
use crate::catalog::{ColumnPosition, ObjectId, Table};
use crate::expression::{Expression, ExpressionBinder, TypedExpression};
use crate::sql_type::{Field, SqlType};

/// Column in scope.
#[derive(Clone, Debug)]
pub(crate) struct ScopeColumn {
    pub(crate) name: Arc<str>,
    pub(crate) value: TypedExpression,
    /// Column of a table, for clients that look it up.
    pub(crate) source: Option<(ObjectId, ColumnPosition)>,
    /// Set if `*` leaves the column out.
    pub(crate) is_system: bool,
}

/// Relation in scope.
#[derive(Clone, Debug)]
pub(crate) struct ScopeRelation {
    pub(crate) name: Arc<str>,
    /// Schema, if the relation has no alias.
    pub(crate) schema: Option<Arc<str>>,
    pub(crate) columns: Vec<ScopeColumn>,
    pub(crate) table: Option<Arc<Table>>,
}

/// Relations and columns of a query.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'p> {
    pub(crate) relations: &'p [ScopeRelation],
    /// Columns that need no name of a relation, in the order of `*`.
    pub(crate) columns: &'p [ScopeColumn],
    pub(crate) parent: Option<&'p Level<'p>>,
    pub(crate) ctes: Option<&'p CteScope<'p>>,
}

/// Outer query of a subquery, with the values that the subquery uses.
pub(crate) struct Level<'p> {
    scope: &'p Scope<'p>,
    captures: RefCell<Vec<Expression>>,
}

impl<'p> Level<'p> {
    pub(crate) fn new(scope: &'p Scope<'p>) -> Self {
        Self {
            scope,
            captures: RefCell::default(),
        }
    }

    pub(crate) fn scope(&self) -> &'p Scope<'p> {
        self.scope
    }

    /// Returns the values that the subquery uses.
    pub(crate) fn into_captures(self) -> Vec<Expression> {
        self.captures.into_inner()
    }

    /// Makes an outer value available to the subquery.
    fn capture(&self, value: TypedExpression) -> TypedExpression {
        let mut captures = self.captures.borrow_mut();
        let known = captures.iter().position(|known| *known == value.expression);
        let index = known.unwrap_or_else(|| {
            captures.push(value.expression);
            captures.len() - 1
        });
        TypedExpression {
            expression: Expression::Outer(index),
            ..value
        }
    }
}

fn unknown_column(qualifier: &[String], name: &str) -> SqlError {
    let message = match qualifier.last() {
        Some(relation) => format!("column {relation}.{name} does not exist"),
        None => format!("column \"{name}\" does not exist"),
    };
    let relation = qualifier.last().map_or("", String::as_str);
    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        .about(StatementPart::Column(relation.into(), name.into()))
}

impl ScopeRelation {
    /// Reports whether `qualifier`, such as `schema.table`, means the relation.
    pub(crate) fn is_named(&self, qualifier: &[String]) -> bool {
        match qualifier {
            [name] => **name == *self.name,
            [.., schema, name] => {
                let is_same = |own: &Arc<str>| **own == **schema;
                **name == *self.name && self.schema.as_ref().is_some_and(is_same)
            }
            [] => false,
        }
    }
}

impl Scope<'_> {
    /// Finds a column, here or in an outer query.
    pub(crate) fn find_column(
        &self,
        qualifier: &[String],
        name: &str,
    ) -> Result<TypedExpression, SqlError> {
        let ambiguous = || {
            let message = format!("column reference \"{name}\" is ambiguous");
            SqlError::new(SqlState::AMBIGUOUS_COLUMN, message)
        };
        let error = if qualifier.is_empty() {
            let mut found = self.columns.iter().filter(|column| *column.name == *name);
            match (found.next(), found.next()) {
                (Some(_), Some(_)) => return Err(ambiguous()),
                (Some(found), None) => return Ok(found.value.clone()),
                _ => unknown_column(qualifier, name),
            }
        } else {
            let mut relations = self.relations.iter();
            if let Some(relation) = relations.find(|relation| relation.is_named(qualifier)) {
                let mut found = relation
                    .columns
                    .iter()
                    .filter(|column| *column.name == *name);
                return match (found.next(), found.next()) {
                    (Some(_), Some(_)) => Err(ambiguous()),
                    (Some(found), None) => Ok(found.value.clone()),
                    _ => Err(unknown_column(qualifier, name)),
                };
            }
            let relation = qualifier.last().map_or("", String::as_str);
            let message = format!("missing FROM-clause entry for table \"{relation}\"");
            SqlError::new(SqlState::UNDEFINED_TABLE, message)
        };
        let Some(parent) = self.parent else {
            return Err(error);
        };
        match parent.scope.find_column(qualifier, name) {
            Ok(found) => Ok(parent.capture(found)),
            Err(outer) if outer.state() == SqlState::AMBIGUOUS_COLUMN => Err(outer),
            Err(_) => Err(error),
        }
    }

    /// Returns the name of the relation that has a column, here or in an outer query.
    pub(crate) fn relation_of(&self, qualifier: &[String], name: &str) -> Option<Arc<str>> {
        let mut relations = self.relations.iter().filter(|relation| {
            let mut columns = relation.columns.iter();
            (qualifier.is_empty() || relation.is_named(qualifier))
                && columns.any(|column| *column.name == *name)
        });
        match relations.next() {
            Some(found) => Some(Arc::clone(&found.name)),
            None => self.parent?.scope.relation_of(qualifier, name),
        }
    }

    /// Finds a relation whose whole row is used as a value.
    pub(crate) fn find_row(&self, names: &[String]) -> Option<TypedExpression> {
        let mut relations = self.relations.iter();
        let Some(relation) = relations.find(|relation| relation.is_named(names)) else {
            let parent = self.parent?;
            return Some(parent.capture(parent.scope.find_row(names)?));
        };
        let columns = relation.columns.iter().filter(|column| !column.is_system);
        let fields = columns.clone().map(|column| Field {
            name: Arc::clone(&column.name),
            field_type: column.value.sql_type.clone(),
        });
        let row_type = SqlType::Row(fields.collect());
        let values = columns.map(|column| column.value.clone()).collect();
        Some(ExpressionBinder::row_of(values, row_type))
    }
}
