//! Names that an expression can use.
//!
//! A scope has the relations of one `FROM`. A subquery sees that of the outer query through a
//! [`Level`], which notes the outer values that it uses: they become the row behind
//! [`Expression::Outer`] when it runs.

use std::cell::{Cell, RefCell};
use std::sync::Arc;

use pyralog_types::{SqlError, SqlState, StatementPart};

use super::bind::CteScope;
use crate::catalog::{ColumnPosition, Name, ObjectId, Table};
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
    /// Names of the fields of a whole row, if an alias has renamed the columns of a table or view.
    pub(crate) field_names: Vec<Arc<str>>,
    /// Column that is NULL only if an outer join found no row of the relation.
    pub(crate) presence: Option<usize>,
    /// Set for a function with a plain value, which the name of the relation means too.
    pub(crate) is_scalar: bool,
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
    /// Set while the relations are earlier items of a `FROM` that only `LATERAL` can name.
    pub(super) is_hidden: Cell<bool>,
    /// Number of the next outer levels that have items of the same `FROM`.
    pub(super) sibling_count: usize,
}

impl<'p> Level<'p> {
    pub(crate) fn new(scope: &'p Scope<'p>) -> Self {
        Self {
            scope,
            captures: RefCell::default(),
            is_hidden: Cell::new(false),
            sibling_count: 0,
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

/// Columns of PostgreSQL's storage, which rows do not have here.
const STORAGE_COLUMNS: [&str; 5] = ["cmax", "cmin", "ctid", "xmax", "xmin"];

fn has_system_columns(relation: &ScopeRelation) -> bool {
    relation.columns.iter().any(|column| column.is_system)
}

fn unknown_column(qualifier: &[Name], name: &str, is_table: bool) -> SqlError {
    if is_table && STORAGE_COLUMNS.contains(&name) {
        return SqlError::unsupported(format!("system column \"{name}\""));
    }
    let message = match qualifier.last() {
        Some(relation) => format!("column {relation}.{name} does not exist"),
        None => format!("column \"{name}\" does not exist"),
    };
    let relation = qualifier.last().map_or("", |relation| relation);
    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        .about(StatementPart::Column(relation.into(), name.into()))
}

/// Returns the only column of a name.
fn column_named<'c>(
    columns: impl IntoIterator<Item = &'c ScopeColumn>,
    name: &str,
) -> Result<Option<&'c ScopeColumn>, SqlError> {
    let mut found = columns.into_iter().filter(|column| *column.name == *name);
    let first = found.next();
    if found.next().is_some() {
        let message = format!("column reference \"{name}\" is ambiguous");
        return Err(SqlError::new(SqlState::AMBIGUOUS_COLUMN, message));
    }
    Ok(first)
}

impl ScopeRelation {
    /// Creates a relation that is no table.
    pub(crate) fn new(name: &str, columns: Vec<ScopeColumn>) -> Self {
        Self {
            name: name.into(),
            schema: None,
            columns,
            table: None,
            field_names: Vec::new(),
            presence: None,
            is_scalar: false,
        }
    }

    /// Reports whether `qualifier`, such as `schema.table`, means the relation.
    pub(crate) fn is_named(&self, qualifier: &[Name]) -> bool {
        match qualifier {
            [name] => **name == *self.name,
            [.., schema, name] => **name == *self.name && self.schema.as_deref() == Some(&**schema),
            [] => false,
        }
    }

    /// Returns the whole row as a value.
    fn row(&self) -> TypedExpression {
        if self.is_scalar {
            return self.columns[0].value.clone();
        }
        let columns = self.columns.iter().filter(|column| !column.is_system);
        let fields = columns.clone().enumerate().map(|(index, column)| Field {
            name: Arc::clone(self.field_names.get(index).unwrap_or(&column.name)),
            field_type: column.value.sql_type.clone(),
        });
        let row_type = SqlType::Row(fields.collect());
        let values = columns.map(|column| column.value.clone()).collect();
        let mut row = ExpressionBinder::row_of(values, row_type);
        if let Some(presence) = self.presence {
            let is_missing = Expression::IsNull(Box::new(Expression::Column(presence)));
            row.expression = Expression::Case(
                vec![(is_missing, Expression::NULL)],
                Box::new(row.expression),
            );
        }
        row
    }
}

impl<'p> Scope<'p> {
    /// Returns the outer levels, from the nearest one.
    pub(super) fn levels(&self) -> impl Iterator<Item = &'p Level<'p>> + use<'p> {
        std::iter::successors(self.parent, |level| level.scope.parent)
    }

    /// Returns this scope and the outer ones whose names it sees, each with its distance.
    pub(super) fn visible(&self) -> impl Iterator<Item = (usize, Scope<'p>)> + use<'p> {
        let outer = (1..)
            .zip(self.levels())
            .filter(|(_, level)| !level.is_hidden.get());
        std::iter::once((0, *self)).chain(outer.map(|(distance, level)| (distance, *level.scope)))
    }

    /// Returns the outer scopes whose names conflict with those of the scope at a distance.
    fn siblings(&self, distance: usize) -> impl Iterator<Item = &'p Scope<'p>> + use<'p> {
        let count = self
            .levels()
            .take(distance)
            .last()
            .map_or(0, |level| level.sibling_count);
        self.levels().skip(distance).take(count).map(Level::scope)
    }

    /// Passes a value from the scope at a distance down to this one.
    fn capture(&self, distance: usize, value: TypedExpression) -> TypedExpression {
        match self.parent {
            Some(parent) if distance > 0 => {
                parent.capture(parent.scope.capture(distance - 1, value))
            }
            _ => value,
        }
    }

    /// Finds a relation, with the distance of its scope.
    fn locate_relation(&self, qualifier: &[Name]) -> Result<(usize, &'p ScopeRelation), SqlError> {
        let name = qualifier.last().map_or("", |name| name);
        for (distance, scope) in self.visible() {
            let mut found = scope
                .relations
                .iter()
                .filter(|relation| relation.is_named(qualifier));
            match (found.next(), found.next()) {
                (Some(relation), None)
                    if !self
                        .siblings(distance)
                        .flat_map(|sibling| sibling.relations)
                        .any(|other| other.is_named(qualifier)) =>
                {
                    return Ok((distance, relation));
                }
                (Some(_), _) => {
                    let message = format!("table reference \"{name}\" is ambiguous");
                    return Err(SqlError::new(SqlState::AMBIGUOUS_ALIAS, message));
                }
                (None, _) => {}
            }
        }
        let message = format!("missing FROM-clause entry for table \"{name}\"");
        Err(SqlError::new(SqlState::UNDEFINED_TABLE, message))
    }

    /// Finds a column, with the distance of its scope.
    pub(super) fn locate_column(
        &self,
        qualifier: &[Name],
        name: &str,
    ) -> Result<(usize, &'p ScopeColumn), SqlError> {
        if !qualifier.is_empty() {
            let (distance, relation) = self.locate_relation(qualifier)?;
            let column = column_named(&relation.columns, name)?
                .ok_or_else(|| unknown_column(qualifier, name, has_system_columns(relation)))?;
            return Ok((distance, column));
        }
        for (distance, scope) in self.visible() {
            if let Some(column) = column_named(scope.columns, name)? {
                let others = self.siblings(distance).flat_map(|sibling| sibling.columns);
                column_named(others.chain([column]), name)?;
                return Ok((distance, column));
            }
        }
        let has_table = self.relations.iter().any(has_system_columns);
        Err(unknown_column(qualifier, name, has_table))
    }

    /// Finds the columns of `*` or `qualifier.*`, with the distance of their scope.
    pub(super) fn locate_columns(
        &self,
        qualifier: &[Name],
    ) -> Result<(usize, Vec<&'p ScopeColumn>), SqlError> {
        let (distance, columns) = if !qualifier.is_empty() {
            let (distance, relation) = self.locate_relation(qualifier)?;
            (distance, relation.columns.as_slice())
        } else if self.relations.is_empty() {
            let message = "SELECT * with no tables specified is not valid";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        } else {
            (0, self.columns)
        };
        Ok((
            distance,
            columns.iter().filter(|column| !column.is_system).collect(),
        ))
    }

    /// Finds a column, here or in an outer query.
    pub(crate) fn find_column(
        &self,
        qualifier: &[Name],
        name: &str,
    ) -> Result<TypedExpression, SqlError> {
        let (distance, column) = self.locate_column(qualifier, name)?;
        Ok(self.capture(distance, column.value.clone()))
    }

    /// Finds the columns of `*` or `qualifier.*`, here or in an outer query.
    pub(crate) fn find_columns(&self, qualifier: &[Name]) -> Result<Vec<ScopeColumn>, SqlError> {
        let (distance, columns) = self.locate_columns(qualifier)?;
        let columns = columns.into_iter().cloned().map(|column| ScopeColumn {
            value: self.capture(distance, column.value),
            ..column
        });
        Ok(columns.collect())
    }

    /// Returns a qualifier with which the name of a column means it; an empty one only if no other does.
    pub(super) fn qualifier_of(&self, distance: usize, column: &ScopeColumn) -> Option<Vec<Name>> {
        let (_, scope) = self.visible().find(|(found, _)| *found == distance)?;
        let is_same = |other: &ScopeColumn| other.value.expression == column.value.expression;
        let owners = scope
            .relations
            .iter()
            .filter(|relation| relation.columns.iter().any(is_same));
        let qualifiers = owners.flat_map(|relation| {
            let name = Name::new(&relation.name).ok();
            let schema = relation
                .schema
                .as_ref()
                .and_then(|schema| Name::new(schema).ok());
            [
                Vec::from_iter(name.clone()),
                schema.into_iter().chain(name).collect(),
            ]
        });
        qualifiers.chain([Vec::new()]).find(|qualifier| {
            self.locate_column(qualifier, &column.name)
                .is_ok_and(|(found, other)| found == distance && is_same(other))
        })
    }

    /// Finds a relation whose whole row is used as a value.
    pub(crate) fn find_row(&self, names: &[Name]) -> Option<TypedExpression> {
        let (distance, relation) = self.locate_relation(names).ok()?;
        Some(self.capture(distance, relation.row()))
    }
}
