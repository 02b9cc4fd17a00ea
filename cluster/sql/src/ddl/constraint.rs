//! Constraints and indexes of tables.

use pyralog_parser::ast::{
    ConstraintRule, ConstraintSyntax, CreateIndex, ExprKind, IndexColumnSyntax, ReferenceSyntax,
};
use pyralog_parser::parse_expression;
use pyralog_types::{ColumnOrder, SqlError, SqlState};

use super::change::{Change, unknown_relation};
use super::column::{check_column_collation, has_subquery};
use super::name::{constraint_name, index_column_names, relation_name};
use super::text::{column_names, expression_text};
use super::tuning::{check_index_method, check_index_tuning, check_operator_class};
use crate::catalog::{
    ColumnPosition, Constraint, ConstraintKind, Deferral, ForeignKey, Index, IndexColumn,
    IndexTerm, Name, ObjectId, Privileges, Relation, RowKey, Table,
};
use crate::position::Locate as _;
use crate::query::{AssignmentTarget, BoundExpression, bind_expression};
use crate::sql_type::SqlType;
use crate::write::find_parent_key;

/// Properties of a new index.
pub(super) struct NewIndex {
    pub(super) name: Name,
    pub(super) is_unique: bool,
    pub(super) has_distinct_nulls: bool,
}

fn definition(message: impl Into<String>) -> SqlError {
    SqlError::new(SqlState::TABLE_DEFINITION, message)
}

impl Change<'_> {
    /// Binds an expression over the columns of a table.
    pub(super) fn bind_over(&self, table: &Table, text: &str) -> Result<BoundExpression, SqlError> {
        let columns = table.columns.iter().map(AssignmentTarget::from);
        let columns: Vec<_> = columns.collect();
        let expr = parse_expression(text)?;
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
        key_columns(table, &syntax.included, "INCLUDE")?;
        let id = self.allocate_id()?;
        let (name, kind) = match &syntax.rule {
            ConstraintRule::PrimaryKey(columns) => {
                let columns = key_columns(table, columns, "primary key")?;
                let name = self.index_name(table, syntax, &[], "pkey")?;
                self.primary_key(table, columns, &name, syntax.deferral, has_rows)?
            }
            ConstraintRule::Unique {
                columns,
                has_distinct_nulls,
            } => {
                let columns = key_columns(table, columns, "unique")?;
                let names = names_of(table, &columns);
                let names: Vec<_> = names.iter().map(String::as_str).collect();
                let new = NewIndex {
                    name: self.index_name(table, syntax, &names, "key")?,
                    is_unique: true,
                    has_distinct_nulls: *has_distinct_nulls,
                };
                let name = new.name.clone();
                let index = self.push_index(table, new, plain_columns(&columns), None)?;
                (name, ConstraintKind::Unique { columns, index })
            }
            ConstraintRule::UsingIndex { index, is_primary } => {
                constraint_using_index(table, syntax, index, *is_primary)?
            }
            ConstraintRule::Check(condition) => {
                let text = expression_text(condition, &own);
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
                (name, ConstraintKind::Check(text))
            }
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
        // The table may have constraints that the catalogue does not know yet.
        let mut catalog = self.catalog.clone();
        let _ = catalog.put_relation(table.clone().into());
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
        let mut catalog = self.catalog.clone();
        let _ = catalog.put_relation(table.clone().into());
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
        name: &Name,
        deferral: Deferral,
        has_rows: bool,
    ) -> Result<(Name, ConstraintKind), SqlError> {
        if table.primary_key().is_some() {
            let own = &table.name;
            let message = format!("multiple primary keys for table \"{own}\" are not allowed");
            return Err(definition(message));
        }
        for column in &columns {
            table.columns[column.to_index()].is_nullable = false;
        }
        // Rows keep their keys, and a deferred check needs rows with the same values.
        let index = if has_rows || deferral != Deferral::NotDeferrable {
            let new = NewIndex {
                name: name.clone(),
                is_unique: true,
                has_distinct_nulls: true,
            };
            Some(self.push_index(table, new, plain_columns(&columns), None)?)
        } else {
            table.key = RowKey::Columns(columns.clone());
            None
        };
        Ok((name.clone(), ConstraintKind::PrimaryKey { columns, index }))
    }

    /// Adds an index to a table, and returns its id.
    pub(super) fn push_index(
        &mut self,
        table: &mut Table,
        new: NewIndex,
        columns: Vec<IndexColumn>,
        predicate: Option<String>,
    ) -> Result<ObjectId, SqlError> {
        let id = self.allocate_id()?;
        table.indexes.push(Index {
            id,
            name: new.name,
            // Ids are never given out again, so the entries of a dropped index harm nobody.
            number: id.get(),
            columns,
            is_unique: new.is_unique,
            has_distinct_nulls: new.has_distinct_nulls,
            predicate,
        });
        Ok(id)
    }

    fn foreign_key(
        &self,
        table: &Table,
        columns: Vec<ColumnPosition>,
        reference: &ReferenceSyntax,
        name: &Name,
    ) -> Result<ForeignKey, SqlError> {
        let environment = self.environment();
        let is_own = reference.table.name == table.name
            && match &reference.table.schema {
                Some(schema) => {
                    let schema = self.catalog.find_schema(schema);
                    schema.is_some_and(|schema| schema.id == table.schema)
                }
                None => !environment.search_path.schemas().iter().any(|schema| {
                    let schema = self.catalog.find_schema(schema);
                    let schema = schema.filter(|schema| schema.id != table.schema);
                    let found = schema.and_then(|schema| {
                        self.catalog.relation_in(schema.id, &reference.table.name)
                    });
                    found.is_some()
                }),
            };
        let parent = if is_own {
            table.clone()
        } else {
            let found = self.find(&reference.table);
            match found.ok_or_else(|| unknown_relation(&reference.table))?.1 {
                Relation::Table(parent) => {
                    let needed = Privileges::REFERENCES;
                    self.catalog
                        .check_privileges(self.role(), parent.id, needed)?;
                    (*parent).clone()
                }
                other => {
                    let message =
                        format!("referenced relation \"{}\" is not a table", other.name());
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

    fn index_column(
        &self,
        table: &Table,
        column: &IndexColumnSyntax,
    ) -> Result<IndexColumn, SqlError> {
        let text = expression_text(&column.value, &table.name);
        let term = if let ExprKind::Column(parts) = &parse_expression(&text)?.kind
            && let [name] = &parts[..]
        {
            let found = table.find_column(name).map(|(position, _)| position);
            IndexTerm::Column(found.ok_or_else(|| {
                let message = format!("column \"{name}\" does not exist");
                SqlError::new(SqlState::UNDEFINED_COLUMN, message)
            })?)
        } else {
            let bound = self.bind_over(table, &text);
            let bound = bound.map_err(|error| error.at_expression(&column.value))?;
            let sql_type = bound.sql_type().clone();
            let column_type = sql_type.to_column_type();
            let column_type = column_type.ok_or_else(|| {
                SqlError::unsupported(format!("an index on values of the type {sql_type}"))
            })?;
            check_immutable(bound, "index expression")?;
            IndexTerm::Expression(text, column_type)
        };
        let column_type = match &term {
            IndexTerm::Column(position) => &table.columns[position.to_index()].column_type,
            IndexTerm::Expression(_, column_type) => column_type,
        };
        check_column_collation(column.collation.as_ref(), column_type)?;
        if let Some(class) = &column.operator_class {
            check_operator_class(class, column_type)?;
        }
        let is_descending = column.is_descending.unwrap_or(false);
        let order = ColumnOrder {
            is_descending,
            has_nulls_first: column.has_nulls_first.unwrap_or(is_descending),
        };
        Ok(IndexColumn { term, order })
    }

    /// Adds the index of `CREATE INDEX` to a table.
    pub(super) fn add_index(
        &mut self,
        table: &mut Table,
        syntax: &CreateIndex,
    ) -> Result<ObjectId, SqlError> {
        check_index_method(syntax)?;
        check_index_tuning(&syntax.tuning)?;
        key_columns(table, &syntax.included, "INCLUDE")?;
        let columns = syntax
            .columns
            .iter()
            .map(|column| self.index_column(table, column));
        let columns = columns.collect::<Result<Vec<_>, _>>()?;
        let predicate = match &syntax.predicate {
            None => None,
            Some(predicate) => {
                let text = expression_text(predicate, &table.name);
                let bound = self.bind_over(table, &text);
                let bound = bound.map_err(|error| error.at_expression(predicate))?;
                if *bound.sql_type() != SqlType::Bool {
                    let message = format!(
                        "argument of WHERE must be type boolean, not type {}",
                        bound.sql_type()
                    );
                    return Err(SqlError::new(SqlState::DATATYPE_MISMATCH, message));
                }
                check_immutable(bound, "index predicate")?;
                Some(text)
            }
        };
        let name = if let Some(name) = &syntax.name {
            name.clone()
        } else {
            let values: Vec<_> = syntax.columns.iter().map(|column| &column.value).collect();
            let names = index_column_names(&values);
            let names: Vec<_> = names.iter().map(String::as_str).collect();
            relation_name(&self.catalog, table.schema, &table.name, &names, "idx")
        };
        let new = NewIndex {
            name,
            is_unique: syntax.is_unique,
            has_distinct_nulls: syntax.has_distinct_nulls,
        };
        self.push_index(table, new, columns, predicate)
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
    let id = index.id;
    let name = syntax.name.clone().unwrap_or_else(|| name.clone());
    table.indexes[position].name = name.clone();
    if !is_primary {
        return Ok((name, ConstraintKind::Unique { columns, index: id }));
    }
    if table.primary_key().is_some() {
        let own = &table.name;
        let message = format!("multiple primary keys for table \"{own}\" are not allowed");
        return Err(definition(message));
    }
    for column in &columns {
        table.columns[column.to_index()].is_nullable = false;
    }
    let index = Some(id);
    Ok((name, ConstraintKind::PrimaryKey { columns, index }))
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

fn check_immutable(bound: BoundExpression, place: &str) -> Result<(), SqlError> {
    let bound = bound.into_expression();
    if has_subquery(&bound) {
        let message = format!("cannot use subquery in {place}");
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    if bound.is_immutable() {
        return Ok(());
    }
    let message = format!("functions in {place} must be marked IMMUTABLE");
    Err(SqlError::new(SqlState::OBJECT_DEFINITION, message))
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

fn plain_columns(columns: &[ColumnPosition]) -> Vec<IndexColumn> {
    let columns = columns.iter().map(|column| IndexColumn {
        term: IndexTerm::Column(*column),
        order: ColumnOrder::ASCENDING,
    });
    columns.collect()
}

fn names_of(table: &Table, columns: &[ColumnPosition]) -> Vec<String> {
    let columns = columns.iter();
    let names = columns.map(|column| table.columns[column.to_index()].name.to_string());
    names.collect()
}
