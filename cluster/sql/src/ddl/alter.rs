//! `ALTER TABLE`, and the changes that it shares with views, indexes and sequences.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_parser::ast::{
    AlterTable, ColumnSyntax, ConstraintRule, ConstraintSyntax, GenerationSyntax, ObjectKind,
    TableChange,
};
use pyralog_types::{Datum, SqlError, SqlState};

use super::change::{Change, unknown_relation};
use super::default::uses_sequence;
use super::drop::Dependents;
use super::text::rename_column;
use super::tuning::{check_index_tuning, check_table_tuning};
use crate::catalog::{
    ColumnPosition, ConstraintKind, Generation, IndexTerm, Name, ObjectId, Relation, RowKey, Table,
};
use crate::query::Run;
use crate::write::{TableRules, Writer, bind_rule, find_table};

/// Function that returns the new value of a column from a row.
pub(super) type ValueChange<'c> =
    &'c mut dyn FnMut(&Writer<'_>, &[Datum]) -> Result<Datum, SqlError>;

pub(super) fn unknown_column(table: &Table, column: &Name) -> SqlError {
    let message = format!(
        "column \"{column}\" of relation \"{}\" does not exist",
        table.name
    );
    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
}

impl Change<'_> {
    pub(super) fn alter_table(&mut self, alter: &AlterTable) -> Result<(), SqlError> {
        let Some((id, relation)) = self.find(&alter.name) else {
            if alter.is_optional {
                let name = &alter.name;
                self.notice(format!("relation \"{name}\" does not exist, skipping"));
                return Ok(());
            }
            return Err(unknown_relation(&alter.name));
        };
        if alter.kind != ObjectKind::Table {
            self.resolve(alter.kind, &alter.name)?;
        }
        self.check_owner(id)?;
        self.is_temporary = id.is_temporary();
        for change in &alter.changes {
            match change {
                TableChange::Rename(name) => self.rename_relation(id, &relation, name)?,
                TableChange::SetSchema(schema) => self.move_relation(&relation, schema)?,
                TableChange::Owner(owner) if id == relation.id() => {
                    let owner = self.find_role(owner)?;
                    self.change_owner(id, owner)?;
                }
                TableChange::Owner(_) => {
                    let message = format!("cannot change owner of index \"{}\"", alter.name.name);
                    let hint = "Change the ownership of the index's table, instead.";
                    let error = SqlError::new(SqlState::WRONG_OBJECT_TYPE, message);
                    return Err(error.with_hint(hint));
                }
                TableChange::Tuning(option) if id != relation.id() => {
                    check_index_tuning(std::slice::from_ref(option))?
                }
                change => match &relation {
                    Relation::Table(_) if id == relation.id() => self.change_table(id, change)?,
                    Relation::View(view) => {
                        let TableChange::RenameColumn(old, new) = change else {
                            return Err(SqlError::unsupported("this change of a view"));
                        };
                        let mut view = (**view).clone();
                        let column = view.columns.iter_mut().find(|column| *column == old);
                        *column.ok_or_else(|| {
                            let message = format!("column \"{old}\" does not exist");
                            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
                        })? = new.clone();
                        self.put_relation(view.into())?;
                    }
                    _ => {
                        let message = format!("\"{}\" is not a table", alter.name.name);
                        return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                    }
                },
            }
        }
        Ok(())
    }

    fn change_table(&mut self, id: ObjectId, change: &TableChange) -> Result<(), SqlError> {
        let mut table = self.table(id)?;
        let is_renaming = matches!(
            change,
            TableChange::RenameColumn(..) | TableChange::RenameConstraint(..)
        );
        if !is_renaming {
            self.writes.check_idle(&table, "ALTER TABLE")?;
        }
        match change {
            TableChange::AddColumn {
                column,
                is_optional,
            } => self.alter_add_column(table, column, *is_optional),
            TableChange::DropColumn {
                name,
                is_optional,
                is_cascade,
            } => {
                let found = table.find_column(name).map(|(position, _)| position);
                let Some(position) = found else {
                    let error = unknown_column(&table, name);
                    if *is_optional {
                        self.notice(format!("{}, skipping", error.message()));
                        return Ok(());
                    }
                    return Err(error);
                };
                let mut dependents = Dependents::default();
                self.drop_column(id, position, &mut dependents)?;
                let dropped = format!("column {name} of table {}", table.name);
                dependents.finish(&dropped, *is_cascade, self)
            }
            TableChange::AlterColumn(name, change) => self.alter_column(&table, name, change),
            TableChange::AddConstraint(constraint) => self.alter_add_constraint(table, constraint),
            TableChange::DropConstraint {
                name,
                is_optional,
                is_cascade,
            } => self.drop_constraint(&table, name, *is_optional, *is_cascade),
            TableChange::ValidateConstraint(name) => {
                let constraint = find_constraint(&mut table, name)?;
                constraint.is_validated = true;
                let (constraint, is_reference) = (
                    constraint.id,
                    matches!(constraint.kind, ConstraintKind::ForeignKey(_)),
                );
                self.put_relation(table.into())?;
                self.validate(id, is_reference.then_some(constraint))
            }
            TableChange::Tuning(option) => check_table_tuning(&table, std::slice::from_ref(option)),
            TableChange::AlterConstraint(name, deferral) => {
                let constraint = find_constraint(&mut table, name)?;
                if !matches!(constraint.kind, ConstraintKind::ForeignKey(_)) {
                    let message = format!(
                        "constraint \"{name}\" of relation \"{}\" is not a foreign key constraint",
                        table.name
                    );
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                constraint.deferral = *deferral;
                self.put_relation(table.into())
            }
            TableChange::RenameColumn(old, new) => self.rename_table_column(table, old, new),
            TableChange::RenameConstraint(old, new) => {
                if table
                    .constraints
                    .iter()
                    .any(|constraint| constraint.name == *new)
                {
                    let message = format!(
                        "constraint \"{new}\" for relation \"{}\" already exists",
                        table.name
                    );
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                let constraint = find_constraint(&mut table, old)?;
                constraint.name = new.clone();
                let index = match constraint.kind {
                    ConstraintKind::PrimaryKey { index, .. } => index,
                    ConstraintKind::Unique { index, .. } => Some(index),
                    _ => None,
                };
                let mut indexes = table.indexes.iter_mut();
                if let Some(index) = indexes.find(|found| Some(found.id) == index) {
                    index.name = new.clone();
                }
                self.put_relation(table.into())
            }
            TableChange::Rename(_)
            | TableChange::SetSchema(_)
            | TableChange::Owner(_)
            | TableChange::Redundant => Ok(()),
        }
    }

    /// Returns the rules of a table as it was. What it refers to is as before the statement.
    pub(super) fn old_rules(&self, table: &Arc<Table>) -> Result<Arc<TableRules>, SqlError> {
        let rules = TableRules::new(Arc::clone(table), self.base_environment())?;
        Ok(Arc::new(rules))
    }

    /// Returns the rules of a table as the change has defined them.
    pub(super) fn rules(&self, id: ObjectId) -> Result<Arc<TableRules>, SqlError> {
        let environment = self.environment();
        let table = find_table(id, &environment)?;
        Ok(Arc::new(TableRules::new(table, &environment)?))
    }

    /// Runs something that reads or writes the rows of a table.
    pub(super) fn with_writer<T>(
        &mut self,
        run: impl FnOnce(&mut Writer<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let state = Run::new(Vec::new(), self.limits.clone());
        let (environment, writes) = self.parts();
        run(&mut Writer::new(&environment, writes, &state))
    }

    /// Reports whether a table has rows.
    pub(super) fn has_rows(&mut self, table: &Table) -> Result<bool, SqlError> {
        let rules = self.rules(table.id)?;
        self.with_writer(|writer| writer.has_rows(&rules))
    }

    /// Checks all rows, or only a foreign key.
    pub(super) fn validate(
        &mut self,
        id: ObjectId,
        reference: Option<ObjectId>,
    ) -> Result<(), SqlError> {
        let rules = self.rules(id)?;
        self.with_writer(|writer| match reference {
            Some(constraint) => writer.validate_reference(&rules, constraint),
            None => writer.validate(&rules),
        })
    }

    /// Replaces a table whose indexes or key have changed, with the keys of its rows.
    pub(super) fn replace_table(&mut self, old: &Arc<Table>, new: Table) -> Result<(), SqlError> {
        let (id, has_key_changed) = (new.id, new.key != old.key);
        let is_indexed = index_ids(old) != index_ids(&new);
        let old_rules = self.old_rules(old)?;
        self.put_relation(new.into())?;
        if !has_key_changed && !is_indexed {
            return Ok(());
        }
        let rules = self.rules(id)?;
        self.with_writer(|writer| {
            if !writer.has_rows(&old_rules)? {
                return Ok(());
            }
            if has_key_changed {
                writer.rewrite(&old_rules, &rules, &mut |_, row| Ok(row))
            } else {
                writer.reindex(&old_rules, &rules)
            }
        })
    }

    fn alter_add_column(
        &mut self,
        mut table: Table,
        syntax: &ColumnSyntax,
        is_optional: bool,
    ) -> Result<(), SqlError> {
        let old = Arc::new(table.clone());
        if table.find_column(&syntax.name).is_some() {
            let message = format!(
                "column \"{}\" of relation \"{}\" already exists",
                syntax.name, table.name
            );
            if is_optional {
                self.notice(format!("{message}, skipping"));
                return Ok(());
            }
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        let has_rows = self.has_rows(&table)?;
        let old_rules = self.rules(old.id)?;
        let position = self.add_column(&mut table, syntax)?;
        if let Some(GenerationSyntax::Stored(value)) = &syntax.generation {
            self.set_generation(&mut table, position, value)?;
        }
        let index = position.to_index();
        let is_computed = table.columns[index].generation.is_some();
        let mut needs_rewrite = is_computed;
        if let Some(default) = table.columns[index].default.clone() {
            let environment = self.environment();
            let empty = Table::new(table.id, table.schema, table.name.clone());
            let column = &table.columns[index];
            let bound = bind_rule(&default, &empty, Some(column), &environment)?;
            let bound = bound.into_expression();
            if bound.is_volatile() {
                needs_rewrite = true;
            } else {
                let run = Run::new(Vec::new(), self.limits.clone());
                table.columns[index].missing =
                    run.evaluator(&environment, &[]).evaluate(&bound, &[])?;
            }
        }
        let (is_nullable, id) = (table.columns[index].is_nullable, table.id);
        if has_rows {
            self.start_sequence(id, position)?;
        }
        self.put_relation(table.into())?;
        if has_rows && needs_rewrite {
            let rules = self.rules(id)?;
            self.with_writer(|writer| {
                writer.rewrite(&old_rules, &rules, &mut |writer, mut row| {
                    row.push(writer.default_value(&rules, index)?);
                    Ok(row)
                })
            })?;
        } else if has_rows && !is_nullable {
            self.validate(id, None)?;
        }
        for constraint in &syntax.constraints {
            let table = self.table(id)?;
            self.alter_add_constraint(table, constraint)?;
        }
        Ok(())
    }

    /// Tells the session the first number of a new sequence, from which existing rows get theirs.
    fn start_sequence(&self, table: ObjectId, column: ColumnPosition) -> Result<(), SqlError> {
        for relation in self.catalog.relations() {
            if let Relation::Sequence(sequence) = relation
                && sequence.owner == Some((table, column))
            {
                let session = self.environment().session;
                session.set_sequence_value(sequence.id, sequence.start, false)?;
            }
        }
        Ok(())
    }

    fn alter_add_constraint(
        &mut self,
        mut table: Table,
        syntax: &ConstraintSyntax,
    ) -> Result<(), SqlError> {
        let (old, id) = (Arc::new(table.clone()), table.id);
        let has_rows = self.has_rows(&table)?;
        let constraint = self.add_constraint(&mut table, syntax, has_rows)?;
        self.replace_table(&old, table)?;
        if !has_rows || !syntax.is_validated {
            return Ok(());
        }
        match &syntax.rule {
            ConstraintRule::ForeignKey(..) => self.validate(id, Some(constraint)),
            ConstraintRule::Unique { .. } => Ok(()),
            _ => self.validate(id, None),
        }
    }

    fn drop_constraint(
        &mut self,
        old: &Table,
        name: &Name,
        is_optional: bool,
        is_cascade: bool,
    ) -> Result<(), SqlError> {
        let mut table = old.clone();
        let constraint = match find_constraint(&mut table, name) {
            Ok(constraint) => constraint.clone(),
            Err(error) if is_optional => {
                self.notice(format!("{}, skipping", error.message()));
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        table.constraints.retain(|other| other.id != constraint.id);
        let index = match constraint.kind {
            ConstraintKind::PrimaryKey { index: None, .. } => {
                table.key = RowKey::Hidden;
                None
            }
            ConstraintKind::PrimaryKey { index, .. } => index,
            ConstraintKind::Unique { index, .. } => Some(index),
            _ => None,
        };
        table.indexes.retain(|other| Some(other.id) != index);
        let id = table.id;
        self.remove_comments(constraint.id)?;
        let mut dependents = Dependents::default();
        let description = format!("constraint {name} on table {}", old.name);
        self.drop_own_references(&mut table, &description, &mut dependents);
        self.replace_table(&Arc::new(old.clone()), table)?;
        self.drop_unsupported_references(id, &description, &mut dependents)?;
        // `GROUP BY` may rely on a primary key.
        self.drop_broken_views(&description, &mut dependents)?;
        dependents.finish(&description, is_cascade, self)
    }

    fn rename_relation(
        &mut self,
        id: ObjectId,
        relation: &Relation,
        name: &Name,
    ) -> Result<(), SqlError> {
        let schema = relation.schema();
        self.check_create(schema)?;
        self.relation_exists(schema, name, false)?;
        match relation {
            Relation::Table(table) => {
                let mut table = self.table(table.id)?;
                if id == table.id {
                    table.name = name.clone();
                } else {
                    // An index, and the constraint that it belongs to.
                    let index = table.indexes.iter_mut().find(|index| index.id == id);
                    if let Some(index) = index {
                        index.name = name.clone();
                    }
                    for constraint in &mut table.constraints {
                        let own = match constraint.kind {
                            ConstraintKind::PrimaryKey { index, .. } => index,
                            ConstraintKind::Unique { index, .. } => Some(index),
                            _ => continue,
                        };
                        if own.unwrap_or(constraint.id) == id {
                            constraint.name = name.clone();
                        }
                    }
                }
                self.put_relation(table.into())?;
            }
            Relation::View(view) => {
                let mut view = (**view).clone();
                view.name = name.clone();
                self.put_relation(view.into())?;
            }
            Relation::Sequence(sequence) => {
                let catalog = self.catalog.clone();
                let mut sequence = (**sequence).clone();
                sequence.name = name.clone();
                self.put_relation(sequence.clone().into())?;
                for table in self.tables() {
                    let mut changed = (*table).clone();
                    for column in &mut changed.columns {
                        if uses_sequence(column, &table, id, &catalog) {
                            column.default = Some(self.sequence_default(&sequence, table.schema));
                        }
                    }
                    if changed != *table {
                        self.put_relation(changed.into())?;
                    }
                }
            }
        }
        Ok(())
    }

    fn move_relation(&mut self, relation: &Relation, schema: &Name) -> Result<(), SqlError> {
        let schema = self.find_schema(schema)?.id;
        if schema.is_temporary() || relation.id().is_temporary() {
            let message = "cannot move objects into or out of temporary schemas";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        self.check_create(schema)?;
        self.relation_exists(schema, relation.name(), false)?;
        match relation {
            Relation::Table(table) => {
                let mut table = self.table(table.id)?;
                table.schema = schema;
                self.put_relation(table.into())?;
                let relations = self.catalog.relations();
                let owned = relations.filter_map(|relation| match relation {
                    Relation::Sequence(sequence) => {
                        let (owner, _) = sequence.owner?;
                        (owner == relation.id()).then(|| Arc::clone(sequence))
                    }
                    _ => None,
                });
                for sequence in owned.collect::<Vec<_>>() {
                    let mut sequence = (*sequence).clone();
                    sequence.schema = schema;
                    self.put_relation(sequence.into())?;
                }
            }
            Relation::View(view) => {
                let mut view = (**view).clone();
                view.schema = schema;
                self.put_relation(view.into())?;
            }
            Relation::Sequence(sequence) => {
                let mut sequence = (**sequence).clone();
                sequence.schema = schema;
                self.put_relation(sequence.into())?;
            }
        }
        Ok(())
    }

    fn rename_table_column(
        &mut self,
        mut table: Table,
        old: &Name,
        new: &Name,
    ) -> Result<(), SqlError> {
        let found = table.find_column(old).map(|(position, _)| position);
        let position = found.ok_or_else(|| {
            let message = format!("column \"{old}\" does not exist");
            SqlError::new(SqlState::UNDEFINED_COLUMN, message)
        })?;
        if table.find_column(new).is_some() {
            let message = format!(
                "column \"{new}\" of relation \"{}\" already exists",
                table.name
            );
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        table.columns[position.to_index()].name = new.clone();
        for column in &mut table.columns {
            if let Some(Generation::Stored(text)) = &mut column.generation {
                *text = rename_column(text, old, new)?;
            }
        }
        for index in &mut table.indexes {
            for column in &mut index.columns {
                if let IndexTerm::Expression(text, _) = &mut column.term {
                    *text = rename_column(text, old, new)?;
                }
            }
            if let Some(text) = &mut index.predicate {
                *text = rename_column(text, old, new)?;
            }
        }
        for constraint in &mut table.constraints {
            if let ConstraintKind::Check(text) = &mut constraint.kind {
                *text = rename_column(text, old, new)?;
            }
        }
        self.put_relation(table.into())
    }

    /// Replaces all rows of a table by new values.
    pub(super) fn rewrite(
        &mut self,
        old: &Arc<TableRules>,
        column: ColumnPosition,
        change: ValueChange<'_>,
    ) -> Result<(), SqlError> {
        let rules = self.rules(old.table.id)?;
        self.with_writer(|writer| {
            writer.rewrite(old, &rules, &mut |writer, mut row| {
                row[column.to_index()] = change(writer, &row)?;
                Ok(row)
            })
        })
    }
}

/// Returns the ids of everything that has index entries.
fn index_ids(table: &Table) -> BTreeSet<ObjectId> {
    let references = table
        .constraints
        .iter()
        .filter(|constraint| matches!(constraint.kind, ConstraintKind::ForeignKey(_)));
    let references = references.map(|constraint| constraint.id);
    let indexes = table.indexes.iter().map(|index| index.id);
    indexes.chain(references).collect()
}

fn find_constraint<'t>(
    table: &'t mut Table,
    name: &Name,
) -> Result<&'t mut crate::catalog::Constraint, SqlError> {
    let own = table.name.clone();
    let mut constraints = table.constraints.iter_mut();
    constraints
        .find(|constraint| constraint.name == *name)
        .ok_or_else(|| {
            let message = format!("constraint \"{name}\" of relation \"{own}\" does not exist");
            SqlError::new(SqlState::UNDEFINED_OBJECT, message)
        })
}
