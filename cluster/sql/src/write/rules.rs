//! Rules of a table in executable form: defaults, constraints, indexes and references.

use std::cell::Cell;
use std::sync::{Arc, OnceLock};

use pyralog_parser::parse_expression;
use pyralog_records::SchemaHash;
use pyralog_types::{ColumnOrder, Datum, IndexId, KeyBuilder, SqlError, SqlState};

use super::schema::table_schema;
use super::write_set::Origin;
use crate::catalog::{
    Column, ColumnPosition, Constraint, ConstraintKind, Deferral, ForeignKey, Generation, Index,
    IndexTerm, Name, ObjectId, Relation, RowKey, SearchPath, Table, index_prefix, row_prefix,
};
use crate::expression::{Expression, convert_value, quote_identifier};
use crate::query::{AssignmentTarget, BoundExpression, bind_expression};
use crate::session::Environment;
use crate::sql_type::SqlType;

/// Rules of a table.
#[derive(Debug)]
pub(crate) struct TableRules {
    pub(crate) table: Arc<Table>,
    pub(super) schema_name: Name,
    /// Schemas in which the expressions find what they name.
    pub(super) search_path: SearchPath,
    pub(super) defaults: Vec<DefaultRule>,
    pub(super) generated: Vec<(usize, Expression)>,
    /// `CHECK` constraints in the order of their names, as PostgreSQL checks them.
    pub(super) checks: Vec<(Name, Expression)>,
    pub(super) indexes: Vec<IndexRule>,
    pub(super) references: Vec<Arc<ReferenceRule>>,
    /// References to this table, from others and from itself.
    pub(super) referrers: Vec<Referrer>,
    /// Bound for the depth of the expressions.
    pub(super) depth: usize,
    /// Hash of the schema of the records, with the database for which it was computed.
    schema: OnceLock<(Origin, SchemaHash)>,
}

/// Source of the value of a column that a statement does not mention.
#[derive(Clone, Debug)]
pub(super) enum DefaultRule {
    Null,
    Expression(Expression),
    Sequence(ObjectId),
}

/// Index with its expressions.
#[derive(Clone, Debug)]
pub(crate) struct IndexRule {
    pub(crate) index: Index,
    pub(super) terms: Vec<Expression>,
    pub(super) predicate: Option<Expression>,
    /// Moment at which a unique index is checked.
    pub(super) deferral: Deferral,
    /// Constraint to which the index belongs.
    pub(super) constraint: Option<ObjectId>,
}

/// Foreign key of a table.
#[derive(Debug)]
pub(super) struct ReferenceRule {
    pub(super) id: ObjectId,
    pub(super) name: Name,
    pub(super) deferral: Deferral,
    pub(super) key: ForeignKey,
    pub(super) parent: Arc<Table>,
    /// Unique index that the reference leads through; `None` for the keys of the rows.
    parent_index: Option<Index>,
    /// Position in the foreign key of each column of the parent's key.
    order: Vec<usize>,
    /// Types of the columns, and of those that they refer to.
    pub(super) types: Vec<(SqlType, SqlType)>,
}

/// Foreign key that refers to a table.
#[derive(Clone, Debug)]
pub(super) struct Referrer {
    pub(super) table: ObjectId,
    pub(super) constraint: ObjectId,
    /// Columns that it refers to.
    columns: Vec<ColumnPosition>,
}

impl Referrer {
    /// Reports whether a change of a row concerns the columns.
    pub(super) fn has_changed(&self, old: &[Datum], new: Option<&[Datum]>) -> bool {
        // A change from 1.0 to 1.00 cascades too.
        let mut columns = self.columns.iter().map(|column| column.to_index());
        new.is_none_or(|new| columns.any(|column| !old[column].is_identical(&new[column])))
    }
}

fn has_changed(columns: &[ColumnPosition], old: &[Datum], new: &[Datum]) -> bool {
    let mut columns = columns.iter();
    columns.any(|column| old[column.to_index()] != new[column.to_index()])
}

/// Values that a row refers to.
pub(super) enum Referred {
    /// A column is NULL, so the row refers to nothing.
    Nothing,
    /// Some columns are NULL, which `MATCH FULL` forbids.
    Partial,
    /// Values in the types of the referenced columns.
    Values(Vec<Datum>),
    /// The referenced type does not have the value, so there can be no such row.
    Impossible,
}

/// Function that binds the text of an expression, and converts it to the type of a column.
type BindRule<'b> = dyn Fn(&str, Option<&Column>) -> Result<Expression, SqlError> + 'b;

/// Finds a table.
pub(crate) fn find_table(
    id: ObjectId,
    environment: &Environment<'_>,
) -> Result<Arc<Table>, SqlError> {
    let table = environment.catalog.table(id);
    table.map(Arc::clone).ok_or_else(|| {
        let message = format!("table {id} does not exist");
        SqlError::new(SqlState::UNDEFINED_TABLE, message)
    })
}

/// Binds an expression of the catalogue over the columns of a table.
pub(crate) fn bind_rule(
    text: &str,
    table: &Table,
    target: Option<&Column>,
    environment: &Environment<'_>,
) -> Result<BoundExpression, SqlError> {
    let columns = table.columns.iter().map(AssignmentTarget::from);
    let columns: Vec<_> = columns.collect();
    let target = target.map(AssignmentTarget::from);
    environment.session.charge_binding(text)?;
    let expr = parse_expression(text)?;
    bind_expression(&expr, &columns, target.as_ref(), environment)
}

impl TableRules {
    /// Prepares the rules of a table.
    pub(crate) fn new(table: Arc<Table>, environment: &Environment<'_>) -> Result<Self, SqlError> {
        let schema = environment.catalog.schema(table.schema);
        let schema_name = schema.map_or_else(Name::public, |schema| schema.name.clone());
        let search_path = SearchPath::new(vec![schema_name.clone()]);
        let own = Environment {
            search_path: &search_path,
            ..*environment
        };
        let depth = Cell::new(0);
        let measured = |bound: BoundExpression| {
            depth.set(depth.get().max(bound.depth()));
            bound.into_expression()
        };
        let bind = |text: &str, target: Option<&Column>| {
            bind_rule(text, &table, target, &own).map(measured)
        };
        let (mut defaults, mut generated) = (Vec::new(), Vec::new());
        for (index, column) in table.columns.iter().enumerate() {
            defaults.push(match (&column.generation, &column.default) {
                _ if column.is_dropped => DefaultRule::Null,
                (Some(Generation::Identity { sequence, .. }), _) => {
                    DefaultRule::Sequence(*sequence)
                }
                (Some(Generation::Stored(text)), _) => {
                    generated.push((index, bind(text, Some(column))?));
                    DefaultRule::Null
                }
                (None, Some(text)) => {
                    let empty = Table::new(table.id, table.schema, table.name.clone());
                    let bound = bind_rule(text, &empty, Some(column), &own)?;
                    DefaultRule::Expression(measured(bound))
                }
                (None, None) => DefaultRule::Null,
            });
        }
        let mut checks = Vec::new();
        for constraint in &table.constraints {
            if let ConstraintKind::Check(text) = &constraint.kind {
                checks.push((constraint.name.clone(), bind(text, None)?));
            }
        }
        checks.sort_by(|one, two| one.0.cmp(&two.0));
        let indexes = table
            .indexes
            .iter()
            .map(|index| IndexRule::new(index, &table, &bind));
        let indexes = indexes.collect::<Result<_, _>>()?;
        let mut references = Vec::new();
        for constraint in &table.constraints {
            if let ConstraintKind::ForeignKey(_) = &constraint.kind {
                references.push(Arc::new(ReferenceRule::new(&table, constraint.id, &own)?));
            }
        }
        let referrers = referrers(table.id, environment);
        Ok(Self {
            table,
            schema_name,
            search_path,
            defaults,
            generated,
            checks,
            indexes,
            references,
            referrers,
            depth: depth.get(),
            schema: OnceLock::new(),
        })
    }

    /// Returns the hash of the schema of the records.
    pub(crate) fn schema_hash(&self, origin: &Origin) -> Result<SchemaHash, SqlError> {
        let known = self.schema.get().filter(|(known, _)| known == origin);
        if let Some((_, hash)) = known {
            return Ok(*hash);
        }
        let hash = table_schema(origin, &self.schema_name, &self.table)?.hash();
        // Another thread may have been faster.
        let _ = self.schema.set((origin.clone(), hash));
        Ok(hash)
    }

    /// Returns the constraint on the keys of the rows.
    fn row_key_constraint(&self) -> Option<&Constraint> {
        let mut constraints = self.table.constraints.iter();
        constraints.find(|constraint| {
            matches!(
                constraint.kind,
                ConstraintKind::PrimaryKey { index: None, .. }
            )
        })
    }

    /// Returns the id of the constraint on the keys of the rows.
    pub(super) fn row_key_id(&self) -> Option<ObjectId> {
        self.row_key_constraint().map(|constraint| constraint.id)
    }

    /// Returns the name of the constraint on the keys of the rows.
    pub(super) fn row_key_name(&self) -> &str {
        self.row_key_constraint()
            .map_or("", |constraint| &constraint.name)
    }
}

/// Finds the foreign keys that refer to a table, in the order of their ids.
fn referrers(table: ObjectId, environment: &Environment<'_>) -> Vec<Referrer> {
    let mut found = Vec::new();
    for relation in environment.catalog.relations() {
        let Relation::Table(other) = relation else {
            continue;
        };
        for constraint in &other.constraints {
            if let ConstraintKind::ForeignKey(key) = &constraint.kind
                && key.referenced_table == table
            {
                found.push(Referrer {
                    table: other.id,
                    constraint: constraint.id,
                    columns: key.referenced_columns.clone(),
                });
            }
        }
    }
    // A table is listed once more for each of its indexes.
    found.sort_by_key(|referrer| referrer.constraint);
    found.dedup_by_key(|referrer| referrer.constraint);
    found
}

impl IndexRule {
    fn new(index: &Index, table: &Table, bind: &BindRule<'_>) -> Result<Self, SqlError> {
        let terms = index.columns.iter().map(|column| match &column.term {
            IndexTerm::Column(position) => Ok(Expression::Column(position.to_index())),
            IndexTerm::Expression(text, _) => bind(text, None),
        });
        let predicate = index.predicate.as_ref();
        let predicate = predicate.map(|text| bind(text, None));
        let constraint = table.constraints.iter().find(|constraint| {
            matches!(&constraint.kind,
                ConstraintKind::PrimaryKey { index: Some(id), .. }
                | ConstraintKind::Unique { index: id, .. } if *id == index.id)
        });
        Ok(Self {
            index: index.clone(),
            terms: terms.collect::<Result<_, _>>()?,
            predicate: predicate.transpose()?,
            deferral: constraint.map_or(Deferral::NotDeferrable, |found| found.deferral),
            constraint: constraint.map(|found| found.id),
        })
    }

    /// Returns the names of the columns, and the text of the expressions.
    pub(super) fn column_names(&self, table: &Table) -> Vec<String> {
        let columns = self.index.columns.iter();
        let names = columns.map(|column| match &column.term {
            IndexTerm::Column(position) => {
                quote_identifier(&table.columns[position.to_index()].name)
            }
            IndexTerm::Expression(text, _) => text.clone(),
        });
        names.collect()
    }

    /// Returns the types of the columns.
    pub(super) fn types(&self, table: &Table) -> Vec<SqlType> {
        let columns = self.index.columns.iter();
        let types = columns.map(|column| match &column.term {
            IndexTerm::Column(position) => {
                SqlType::from(&table.columns[position.to_index()].column_type)
            }
            IndexTerm::Expression(_, column_type) => SqlType::from(column_type),
        });
        types.collect()
    }
}

/// Reports whether the constraint of a unique index is deferrable.
fn is_deferrable(table: &Table, index: &Index) -> bool {
    table.constraints.iter().any(|constraint| {
        let own = match constraint.kind {
            ConstraintKind::PrimaryKey { index, .. } => index,
            ConstraintKind::Unique { index, .. } => Some(index),
            _ => None,
        };
        own == Some(index.id) && constraint.deferral != Deferral::NotDeferrable
    })
}

/// Finds the key of a table that consists of these columns: the index, or `None` for the keys of the
/// rows; and the position among them of each column of the key. A deferrable key is none, because it
/// may have duplicates for a while.
pub(crate) fn find_parent_key(
    table: &Table,
    columns: &[ColumnPosition],
) -> Option<(Option<Index>, Vec<usize>)> {
    let order_of = |key: &[ColumnPosition]| -> Option<Vec<usize>> {
        if key.len() != columns.len() {
            return None;
        }
        let positions = key
            .iter()
            .map(|column| columns.iter().position(|other| other == column));
        positions.collect()
    };
    if let RowKey::Columns(key) = &table.key
        && let Some(order) = order_of(key)
    {
        return Some((None, order));
    }
    table.indexes.iter().find_map(|index| {
        let plain = index.columns.iter().map(|column| match &column.term {
            IndexTerm::Column(position) => Some(*position),
            IndexTerm::Expression(..) => None,
        });
        let plain: Vec<_> = plain.collect::<Option<_>>()?;
        let is_key = index.is_unique && index.predicate.is_none() && !is_deferrable(table, index);
        let order = order_of(&plain).filter(|_| is_key)?;
        Some((Some(index.clone()), order))
    })
}

impl ReferenceRule {
    pub(super) fn new(
        table: &Table,
        constraint: ObjectId,
        environment: &Environment<'_>,
    ) -> Result<Self, SqlError> {
        let missing = || SqlError::new(SqlState::INTERNAL, "a foreign key leads nowhere");
        let mut constraints = table.constraints.iter();
        let constraint = constraints.find(|found| found.id == constraint);
        let constraint = constraint.ok_or_else(missing)?;
        let ConstraintKind::ForeignKey(key) = &constraint.kind else {
            return Err(missing());
        };
        let parent = if key.referenced_table == table.id {
            Arc::new(table.clone())
        } else {
            find_table(key.referenced_table, environment)?
        };
        let found = find_parent_key(&parent, &key.referenced_columns);
        let (parent_index, order) = found.ok_or_else(missing)?;
        let column_type = |table: &Table, position: &ColumnPosition| {
            SqlType::from(&table.columns[position.to_index()].column_type)
        };
        let types = key.columns.iter().zip(&key.referenced_columns);
        let types =
            types.map(|(own, other)| (column_type(table, own), column_type(&parent, other)));
        Ok(Self {
            id: constraint.id,
            name: constraint.name.clone(),
            deferral: constraint.deferral,
            key: key.clone(),
            types: types.collect(),
            parent,
            parent_index,
            order,
        })
    }

    /// Reports whether an update changes the reference.
    pub(super) fn has_changed(&self, old: &[Datum], new: &[Datum]) -> bool {
        has_changed(&self.key.columns, old, new)
    }

    /// Reports whether the reference leads to the key of a row, and not through an index.
    pub(super) fn leads_to_row(&self) -> bool {
        self.parent_index.is_none()
    }

    pub(super) fn own_types(&self) -> impl Iterator<Item = SqlType> {
        self.types.iter().map(|(own, _)| own.clone())
    }

    pub(super) fn parent_types(&self) -> impl Iterator<Item = SqlType> {
        self.types.iter().map(|(_, parent)| parent.clone())
    }

    /// Returns the values of a row in the columns of the foreign key.
    pub(super) fn own_values(&self, row: &[Datum]) -> Vec<Datum> {
        let columns = self.key.columns.iter();
        columns
            .map(|column| row[column.to_index()].clone())
            .collect()
    }

    /// Returns the values that a row refers to.
    pub(super) fn referred(&self, row: &[Datum], environment: &Environment<'_>) -> Referred {
        self.referred_values(&self.own_values(row), environment)
    }

    /// Returns the values that those of the foreign key refer to.
    pub(super) fn referred_values(
        &self,
        values: &[Datum],
        environment: &Environment<'_>,
    ) -> Referred {
        let values = values.iter();
        let null_count = values.clone().filter(|value| value.is_null()).count();
        if null_count > 0 {
            let is_partial = self.key.is_full_match && null_count < self.key.columns.len();
            return if is_partial {
                Referred::Partial
            } else {
                Referred::Nothing
            };
        }
        let values = values.zip(&self.types);
        let values = values.map(|(value, (from, to))| convert_value(value, from, to, environment));
        match values.collect() {
            Ok(values) => Referred::Values(values),
            Err(_) => Referred::Impossible,
        }
    }

    /// Returns the values of the referenced columns; `None` if one is NULL.
    pub(super) fn parent_values(&self, parent: &[Datum]) -> Option<Vec<Datum>> {
        let values = self.referenced_values(parent).into_iter();
        values
            .map(|value| (!value.is_null()).then_some(value))
            .collect()
    }

    /// Returns the values of the referenced columns.
    pub(super) fn referenced_values(&self, parent: &[Datum]) -> Vec<Datum> {
        let columns = self.key.referenced_columns.iter();
        columns
            .map(|column| parent[column.to_index()].clone())
            .collect()
    }

    /// Returns the key of the row or index entry with these values in the referenced table.
    pub(super) fn parent_key(&self, values: &[Datum]) -> Vec<u8> {
        let mut key = match &self.parent_index {
            None => row_prefix(&self.parent),
            Some(index) => index_prefix(&self.parent, index),
        };
        for (column, position) in self.order.iter().enumerate() {
            let order = self
                .parent_index
                .as_ref()
                .map(|index| index.columns[column].order);
            key.push(&values[*position], order.unwrap_or(ColumnOrder::ASCENDING));
        }
        key.into_bytes()
    }

    /// Returns the prefix of the entries of all rows that refer to these values.
    pub(super) fn entry_prefix(&self, table: ObjectId, values: &[Datum]) -> Vec<u8> {
        let mut key = KeyBuilder::new(IndexId {
            table: table.get(),
            index: self.id.get(),
        });
        for value in values {
            key.push(value, ColumnOrder::ASCENDING);
        }
        key.into_bytes()
    }
}
