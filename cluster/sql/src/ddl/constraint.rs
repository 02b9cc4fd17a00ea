//! Constraints of tables.

use pyralog_parser::ast::{ConstraintRule, ConstraintSyntax, Expr, ReferenceSyntax};
use pyralog_parser::parse_expression;
use pyralog_types::{ColumnOrder, SqlError, SqlState};

use super::change::Change;
use super::column::{check_plain_columns, has_subquery};
use super::describe::index_column_names;
use super::index::{NewIndex, check_column_count, included_columns, plain_columns};
use super::name::{constraint_name, relation_name};
use super::text::{column_names, condition_text};
use super::tuning::check_index_tuning;
use crate::catalog::{
    ColumnPosition, Constraint, ConstraintKind, Deferral, ForeignKey, Generation, IndexTerm, Name,
    ObjectId, Privileges, Relation, RowKey, Table,
};
use crate::position::Locate as _;
use crate::privilege::{Required, Route};
use crate::query::{AssignmentTarget, BoundExpression, bind_expression};
use crate::sql_type::SqlType;
use crate::write::find_parent_key;

pub(super) fn check_no_primary_key(table: &Table) -> Result<(), SqlError> {
    if table.primary_key().is_some() {
        let message = format!(
            "multiple primary keys for table \"{}\" are not allowed",
            table.name
        );
        return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
    }
    Ok(())
}

impl Change<'_> {
    /// Binds an expression over the columns of a table.
    pub(super) fn bind_over(&self, table: &Table, text: &str) -> Result<BoundExpression, SqlError> {
        let columns = table.columns.iter().map(AssignmentTarget::from);
        let columns: Vec<_> = columns.collect();
        let expr = parse_expression(text)?;
        check_plain_columns(&expr, table)?;
        bind_expression(&expr, &columns, None, &self.environment())
    }

    /// Adds a constraint to a table. `has_rows` says whether the table has rows, which keep their
    /// keys.
    pub(super) fn add_constraint(
        &mut self,
        table: &mut Table,
        syntax: &ConstraintSyntax,
        has_rows: bool,
    ) -> Result<ObjectId, SqlError> {
        let own = table.name.to_string();
        if let Some(name) = &syntax.name {
            if matches!(
                syntax.rule,
                ConstraintRule::PrimaryKey(_) | ConstraintRule::Unique { .. }
            ) {
                self.index_name(table, syntax, &[], "")?;
            }
            let mut constraints = table.constraints.iter();
            if constraints.any(|constraint| constraint.name == *name) {
                let is_new = self.catalog.table(table.id).is_none();
                let message = if is_new && matches!(syntax.rule, ConstraintRule::Check(_)) {
                    format!("check constraint \"{name}\" already exists")
                } else {
                    format!("constraint \"{name}\" for relation \"{own}\" already exists")
                };
                return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
            }
        }
        check_index_tuning(&syntax.tuning)?;
        let included = included_columns(table, &syntax.included)?;
        let id = self.allocate_id()?;
        let (name, kind) = match &syntax.rule {
            ConstraintRule::PrimaryKey(columns) => {
                let columns = key_columns(table, columns, "primary key")?;
                let name = self.index_name(table, syntax, &[], "pkey")?;
                // Rows keep their keys, and a deferred check needs rows with the same values.
                let needs_index =
                    has_rows || syntax.deferral != Deferral::NotDeferrable || !included.is_empty();
                let index = needs_index.then(|| NewIndex {
                    name: name.clone(),
                    is_unique: true,
                    has_distinct_nulls: true,
                    included,
                });
                (name, self.primary_key(table, columns, index)?)
            }
            ConstraintRule::Unique {
                columns,
                has_distinct_nulls,
            } => {
                let columns = key_columns(table, columns, "unique")?;
                let names =
                    index_column_names(table, &plain_columns(&[&columns[..], &included].concat()));
                let names: Vec<_> = names.iter().map(String::as_str).collect();
                let new = NewIndex {
                    name: self.index_name(table, syntax, &names, "key")?,
                    is_unique: true,
                    has_distinct_nulls: *has_distinct_nulls,
                    included,
                };
                let name = new.name.clone();
                let index = self.push_index(table, new, plain_columns(&columns), None)?;
                (name, ConstraintKind::Unique { columns, index })
            }
            ConstraintRule::UsingIndex { index, is_primary } => {
                if syntax.name.as_ref().is_some_and(|name| name != index) {
                    self.index_name(table, syntax, &[], "")?;
                }
                constraint_using_index(table, syntax, index, *is_primary)?
            }
            ConstraintRule::Check(condition) => self.check_constraint(table, syntax, condition)?,
            ConstraintRule::ForeignKey(columns, reference) => {
                let columns = reference_columns(table, columns)?;
                let names = names_of(table, &columns);
                let names: Vec<_> = names.iter().map(String::as_str).collect();
                let name = self.free_name(table, syntax, &names, "fkey");
                let key = self.foreign_key(table, columns, reference, &name)?;
                (name, ConstraintKind::ForeignKey(key))
            }
        };
        table.constraints.push(Constraint {
            id,
            name,
            kind,
            deferral: syntax.deferral,
            is_validated: syntax.is_validated,
        });
        Ok(id)
    }

    fn check_constraint(
        &self,
        table: &Table,
        syntax: &ConstraintSyntax,
        condition: &Expr,
    ) -> Result<(Name, ConstraintKind), SqlError> {
        let text = condition_text(condition, &table.name);
        let bound = self.bind_over(table, &text);
        let bound = bound.map_err(|error| error.at_expression(condition))?;
        if *bound.sql_type() != SqlType::Bool {
            let message = format!(
                "argument of CHECK must be type boolean, not type {}",
                bound.sql_type()
            );
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
        }
        if has_subquery(&bound.into_expression()) {
            let message = "cannot use subquery in check constraint";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let columns = column_names(condition);
        let columns: Vec<_> = columns.iter().map(String::as_str).collect();
        let columns = if columns.len() == 1 {
            columns
        } else {
            Vec::new()
        };
        let name = self.free_name(table, syntax, &columns, "check");
        Ok((name, ConstraintKind::Check(self.to_stored(&text, table)?)))
    }

    /// Returns the name of a constraint without index.
    fn free_name(
        &self,
        table: &Table,
        syntax: &ConstraintSyntax,
        columns: &[&str],
        label: &str,
    ) -> Name {
        if let Some(name) = &syntax.name {
            return name.clone();
        }

        let catalog = self.catalog_with(table);
        constraint_name(&catalog, table.schema, &table.name, columns, label)
    }

    /// Returns the name of an index, which no other relation may have.
    fn index_name(
        &self,
        table: &Table,
        syntax: &ConstraintSyntax,
        columns: &[&str],
        label: &str,
    ) -> Result<Name, SqlError> {
        let catalog = self.catalog_with(table);
        let Some(name) = &syntax.name else {
            let name = relation_name(&catalog, table.schema, &table.name, columns, label);
            return Ok(name);
        };
        if catalog.relation_id_in(table.schema, name).is_some() {
            let message = format!("relation \"{name}\" already exists");
            return Err(SqlError::new(SqlState::DUPLICATE_TABLE, message));
        }
        Ok(name.clone())
    }

    fn primary_key(
        &mut self,
        table: &mut Table,
        columns: Vec<ColumnPosition>,
        index: Option<NewIndex>,
    ) -> Result<ConstraintKind, SqlError> {
        check_no_primary_key(table)?;
        for column in &columns {
            table.columns[column.to_index()].is_nullable = false;
        }
        let index = if let Some(new) = index {
            Some(self.push_index(table, new, plain_columns(&columns), None)?)
        } else {
            check_column_count(columns.len())?;
            table.key = RowKey::Columns(columns.clone());
            None
        };
        Ok(ConstraintKind::PrimaryKey { columns, index })
    }

    fn foreign_key(
        &self,
        table: &Table,
        columns: Vec<ColumnPosition>,
        reference: &ReferenceSyntax,
        name: &Name,
    ) -> Result<ForeignKey, SqlError> {
        let path = self.base_environment().search_path;
        let is_own = self
            .catalog_with(table)
            .find_relation_id(&reference.table, path)
            == Some(table.id);
        let parent = if is_own {
            table.clone()
        } else {
            match self.require(&reference.table)?.1 {
                Relation::Table(parent) if parent.name == reference.table.name => {
                    let needed = Privileges::REFERENCES;
                    self.catalog.authorize(
                        self.role(),
                        parent.id,
                        Required::All(needed),
                        Route::Direct,
                    )?;
                    (*parent).clone()
                }
                _ => {
                    let message = format!(
                        "referenced relation \"{}\" is not a table",
                        reference.table.name
                    );
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
            }
        };
        if parent.id.is_temporary() != table.id.is_temporary() {
            let kind = if table.id.is_temporary() {
                "temporary"
            } else {
                "permanent"
            };
            let message = format!("constraints on {kind} tables may reference only {kind} tables");
            return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
        }
        let referenced = if reference.columns.is_empty() {
            let key = parent.primary_key().ok_or_else(|| {
                let message = format!(
                    "there is no primary key for referenced table \"{}\"",
                    parent.name
                );
                SqlError::new(SqlState::UNDEFINED_OBJECT, message)
            })?;
            key.to_vec()
        } else {
            reference_columns(&parent, &reference.columns)?
        };
        check_actions(table, &columns, reference)?;
        if columns.len() != referenced.len() {
            let message = "number of referencing and referenced columns for foreign key disagree";
            return Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
        }
        let has_key = |table: &Table| find_parent_key(table, &referenced).is_some();
        let mut immediate = parent.clone();
        for constraint in &mut immediate.constraints {
            constraint.deferral = Deferral::NotDeferrable;
        }
        if !has_key(&parent) && has_key(&immediate) {
            let kind = if reference.columns.is_empty() {
                "primary key"
            } else {
                "unique constraint"
            };
            let message = format!(
                "cannot use a deferrable {kind} for referenced table \"{}\"",
                parent.name
            );
            return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
        }
        if !has_key(&parent) {
            let message = format!(
                "there is no unique constraint matching given keys for referenced table \"{}\"",
                parent.name
            );
            return Err(SqlError::new(SqlState::INVALID_FOREIGN_KEY, message));
        }
        check_reference_types(name, table, &columns, &parent, &referenced)?;
        Ok(ForeignKey {
            columns,
            referenced_table: parent.id,
            referenced_columns: referenced,
            on_delete: reference.on_delete,
            on_update: reference.on_update,
            is_full_match: reference.is_full_match,
        })
    }
}

fn key_columns(table: &Table, names: &[Name], kind: &str) -> Result<Vec<ColumnPosition>, SqlError> {
    let mut columns = Vec::new();
    for name in names {
        let Some((position, _)) = table.find_column(name) else {
            let message = format!("column \"{name}\" named in key does not exist");
            return Err(SqlError::new(SqlState::UNDEFINED_COLUMN, message));
        };
        if columns.contains(&position) {
            let message = format!("column \"{name}\" appears twice in {kind} constraint");
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        columns.push(position);
    }
    Ok(columns)
}

/// Makes a constraint of an existing unique index.
fn constraint_using_index(
    table: &mut Table,
    syntax: &ConstraintSyntax,
    name: &Name,
    is_primary: bool,
) -> Result<(Name, ConstraintKind), SqlError> {
    let position = table.indexes.iter().position(|index| index.name == *name);
    if table.row_key_name() == Some(name)
        || position.is_some_and(|position| {
            table
                .constraint_of_index(table.indexes[position].id)
                .is_some()
        })
    {
        let message = format!("index \"{name}\" is already associated with a constraint");
        return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
    }
    let position = position.ok_or_else(|| {
        let message = format!("index \"{name}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_OBJECT, message)
    })?;
    let index = &table.indexes[position];
    let columns = index.columns.iter().map(|column| match &column.term {
        IndexTerm::Column(column) => Some(*column),
        IndexTerm::Expression(..) => None,
    });
    let columns = columns.collect::<Option<Vec<_>>>();
    let columns = columns.filter(|_| index.is_unique && index.predicate.is_none());
    let columns = columns.ok_or_else(|| {
        let message = format!("\"{name}\" is not a unique index over columns");
        SqlError::new(SqlState::WRONG_OBJECT_TYPE, message)
    })?;
    if let Some(column) = index
        .columns
        .iter()
        .position(|column| column.order != ColumnOrder::ASCENDING)
    {
        let message = format!(
            "index \"{name}\" column number {} does not have default sorting behavior",
            column + 1
        );
        let detail = "Cannot create a primary key or unique constraint using such an index.";
        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_detail(detail));
    }
    let id = index.id;
    let name = syntax.name.clone().unwrap_or_else(|| name.clone());
    table.indexes[position].name = name.clone();
    if !is_primary {
        return Ok((name, ConstraintKind::Unique { columns, index: id }));
    }
    check_no_primary_key(table)?;
    for column in &columns {
        table.columns[column.to_index()].is_nullable = false;
    }
    let index = Some(id);
    Ok((name, ConstraintKind::PrimaryKey { columns, index }))
}

/// Checks that the actions of a foreign key write no generated column.
fn check_actions(
    table: &Table,
    columns: &[ColumnPosition],
    reference: &ReferenceSyntax,
) -> Result<(), SqlError> {
    use crate::catalog::ReferentialAction::{Cascade, SetDefault, SetNull};
    let event = match (reference.on_update, reference.on_delete) {
        (Cascade | SetNull | SetDefault, _) => "UPDATE",
        (_, SetNull | SetDefault) => "DELETE",
        _ => return Ok(()),
    };
    if columns.iter().any(|column| {
        matches!(
            table.columns[column.to_index()].generation,
            Some(Generation::Stored(_))
        )
    }) {
        let message = format!(
            "invalid ON {event} action for foreign key constraint containing generated column"
        );
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    Ok(())
}

fn reference_columns(table: &Table, names: &[Name]) -> Result<Vec<ColumnPosition>, SqlError> {
    let columns = names.iter().map(|name| {
        let found = table.find_column(name).map(|(position, _)| position);
        found.ok_or_else(|| {
            let message =
                format!("column \"{name}\" referenced in foreign key constraint does not exist");
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })
    });
    columns.collect()
}

/// Checks that columns can refer to others.
pub(super) fn check_reference_types(
    name: &Name,
    table: &Table,
    columns: &[ColumnPosition],
    parent: &Table,
    referenced: &[ColumnPosition],
) -> Result<(), SqlError> {
    for (own, other) in columns.iter().zip(referenced) {
        let (own, other) = (
            &table.columns[own.to_index()],
            &parent.columns[other.to_index()],
        );
        let (from, to) = (
            SqlType::from(&own.column_type),
            SqlType::from(&other.column_type),
        );
        if !crate::expression::can_refer(&from, &to) {
            let message = format!("foreign key constraint \"{name}\" cannot be implemented");
            let detail = format!(
                "Key columns \"{}\" and \"{}\" are of incompatible types: {from} and {to}.",
                own.name, other.name
            );
            return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_detail(detail));
        }
    }
    Ok(())
}

fn names_of(table: &Table, columns: &[ColumnPosition]) -> Vec<String> {
    let columns = columns.iter();
    let names = columns.map(|column| table.columns[column.to_index()].name.to_string());
    names.collect()
}
