//! `ALTER TABLE`, and the changes that it shares with views, indexes and sequences.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_parser::ast::{
    AlterTable, ColumnChange, ColumnSyntax, ConstraintRule, ConstraintSyntax, GenerationSyntax,
    ObjectKind, TableChange, Tuning,
};
use pyralog_types::{ColumnType, Datum, SqlError, SqlState};

use super::change::Change;
use super::column::check_column_name;
use super::drop::Dependents;
use super::reference::expressions_mut;
use super::text::{column_names, rename_column};
use super::tuning::{check_index_tuning, check_table_tuning};
use crate::catalog::{ColumnPosition, ConstraintKind, Name, ObjectId, Relation, RowKey, Table};
use crate::query::Run;
use crate::write::{TableRules, Writer, bind_rule};

/// Function that returns the new value of a column from a row.
pub(super) type ValueChange<'c> =
    &'c mut dyn FnMut(&Writer<'_>, &[Datum]) -> Result<Datum, SqlError>;

pub(super) fn unknown_column(table: &Table, column: &Name) -> SqlError {
    if check_column_name(column).is_err() {
        return SqlError::unsupported(format!("the system column \"{column}\" in this statement"));
    }
    let message = format!(
        "column \"{column}\" of relation \"{}\" does not exist",
        table.name
    );
    SqlError::new(SqlState::UNDEFINED_COLUMN, message)
}

/// Returns the changes of a statement in the order in which PostgreSQL applies them.
fn order_changes(changes: &[TableChange]) -> Result<Vec<&TableChange>, SqlError> {
    let mut changes: Vec<_> = changes.iter().collect();
    changes.sort_by_key(|change| match change {
        TableChange::DropColumn { .. } | TableChange::DropConstraint { .. } => 0,
        TableChange::AlterColumn(_, change) => match **change {
            ColumnChange::Default(None)
            | ColumnChange::NotNull(false)
            | ColumnChange::DropIdentity { .. }
            | ColumnChange::DropExpression { .. } => 0,
            ColumnChange::Type { .. } => 1,
            ColumnChange::NotNull(true) => 3,
            ColumnChange::Default(Some(_)) | ColumnChange::AddIdentity { .. } => 5,
            ColumnChange::SetIdentity { .. } | ColumnChange::Tuning(_) => 6,
        },
        TableChange::AddColumn { .. } => 2,
        TableChange::AddConstraint(constraint) => match constraint.rule {
            ConstraintRule::Check(_) | ConstraintRule::ForeignKey(..) => 5,
            _ => 4,
        },
        _ => 6,
    });
    // PostgreSQL computes all new values from the old row. Here, each change rewrites the table.
    let mut columns = BTreeSet::new();
    for change in &changes {
        if let TableChange::DropColumn { name, .. } = change {
            columns.insert(name.to_string());
        } else if let TableChange::AlterColumn(name, change) = change
            && let ColumnChange::Type { using, .. } = &**change
            && (using
                .iter()
                .flat_map(column_names)
                .any(|used| columns.contains(&used))
                || !columns.insert(name.to_string()))
        {
            return Err(SqlError::unsupported(
                "ALTER COLUMN TYPE that reads a column which the same statement changes",
            ));
        }
    }
    Ok(changes)
}

impl Change<'_> {
    pub(super) fn alter_table(&mut self, alter: &AlterTable) -> Result<(), SqlError> {
        let Some((id, relation)) = self.find(&alter.name) else {
            if alter.is_optional {
                let name = &alter.name;
                self.notice(format!("relation \"{name}\" does not exist, skipping"));
                return Ok(());
            }
            return Err(self.missing_relation(&alter.name));
        };
        // `ALTER INDEX` renames any relation, as `ALTER TABLE` does.
        let is_rename = matches!(
            (alter.kind, &alter.changes[..]),
            (ObjectKind::Index, [TableChange::Rename(_)])
        );
        if alter.kind != ObjectKind::Table && !is_rename {
            self.resolve(alter.kind, &alter.name)?;
        }
        self.check_owner(id)?;
        self.is_temporary = id.is_temporary();
        for change in order_changes(&alter.changes)? {
            match change {
                TableChange::Rename(name) => self.rename_relation(id, &relation, name)?,
                TableChange::SetSchema(schema) if id == relation.id() => {
                    self.move_relation(&relation, schema)?;
                }
                TableChange::Owner(owner) if id == relation.id() => {
                    let owner = self.find_role(owner)?;
                    self.change_owner(id, owner)?;
                }
                TableChange::Owner(_) => {
                    let message = format!("cannot change owner of index \"{}\"", alter.name.name);
                    self.warn(SqlState::WARNING, message);
                }
                TableChange::Tuning(option) if matches!(relation, Relation::View(_)) => {
                    self.change_view_options(id, option)?;
                }
                TableChange::Tuning(option) if id != relation.id() => {
                    check_index_tuning(std::slice::from_ref(option))?;
                }
                change => match &relation {
                    Relation::Table(_) if id == relation.id() => self.change_table(id, change)?,
                    Relation::View(view) => {
                        let TableChange::RenameColumn(old, new) = change else {
                            return Err(SqlError::unsupported("this change of a view"));
                        };
                        let mut view = (**view).clone();
                        if view.columns.contains(new) {
                            let message = format!(
                                "column \"{new}\" of relation \"{}\" already exists",
                                view.name
                            );
                            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
                        }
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

    fn change_view_options(&mut self, id: ObjectId, change: &Tuning) -> Result<(), SqlError> {
        let Some(Relation::View(view)) = self.catalog.relation(id) else {
            unreachable!("the caller has found the view");
        };
        let mut view = (**view).clone();
        match change {
            Tuning::Parameters(options) => view.options.set(options)?,
            Tuning::ResetParameters(options) => view.options.reset(options)?,
            _ => {
                let message = format!("\"{}\" is not a table", view.name);
                return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
            }
        }
        self.put_relation(view.into())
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
                    if *is_optional && error.state() == SqlState::UNDEFINED_COLUMN {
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
                if !matches!(
                    constraint.kind,
                    ConstraintKind::Check(_) | ConstraintKind::ForeignKey(_)
                ) {
                    let message = format!(
                        "constraint \"{name}\" of relation \"{}\" is not a foreign key or check constraint",
                        table.name
                    );
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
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
            TableChange::RenameConstraint(old, new) => self.rename_constraint(table, old, new),
            TableChange::Rename(_)
            | TableChange::SetSchema(_)
            | TableChange::Owner(_)
            | TableChange::Redundant => Ok(()),
        }
    }

    /// Returns the rules by which to read the rows and index entries of a table as it was.
    pub(super) fn old_rules(&self, table: &Arc<Table>) -> Result<Arc<TableRules>, SqlError> {
        let mut table = (**table).clone();
        for column in &mut table.columns {
            column.default = None;
        }
        let table = Arc::new(table);
        // Its foreign keys may refer to keys that the statement has dropped, or to keys that it has added.
        let rules = TableRules::new(Arc::clone(&table), self.base_environment());
        Ok(Arc::new(rules.or_else(|_| {
            TableRules::new(table, &self.environment())
        })?))
    }

    /// Returns the rules that the existing rows of a table must fulfil after the change.
    pub(super) fn rules(&self, id: ObjectId) -> Result<Arc<TableRules>, SqlError> {
        let mut table = self.table(id)?;
        table.constraints.retain(|constraint| {
            constraint.is_validated || !matches!(constraint.kind, ConstraintKind::Check(_))
        });
        Ok(Arc::new(TableRules::new(
            Arc::new(table),
            &self.environment(),
        )?))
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
            let default = self.to_statement(&default, &table)?;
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

        self.put_relation(table.into())?;
        if has_rows && needs_rewrite {
            self.fill_column(&old_rules, position)?;
        } else if has_rows && !is_nullable {
            self.validate(id, None)?;
        }
        for constraint in &syntax.constraints {
            let table = self.table(id)?;
            self.alter_add_constraint(table, constraint)?;
        }
        Ok(())
    }

    /// Computes the values of a new column for all rows.
    fn fill_column(
        &mut self,
        old: &Arc<TableRules>,
        position: ColumnPosition,
    ) -> Result<(), SqlError> {
        let rules = self.rules(old.table.id)?;
        let column_type = &rules.table.columns[position.to_index()].column_type;
        // The session does not know a sequence before the end of the statement that creates it.
        let sequence = self.owned_sequences(old.table.id, Some(position)).pop();
        let mut last = None;
        self.with_writer(|writer| {
            writer.rewrite(old, &rules, &mut |writer, mut row| {
                row.push(match &sequence {
                    Some(sequence) => {
                        let number = *last.insert(sequence.next_value(last)?);
                        let range = "a sequence has the type of its column";
                        match column_type {
                            ColumnType::Int2 => Datum::Int2(number.try_into().expect(range)),
                            ColumnType::Int4 => Datum::Int4(number.try_into().expect(range)),
                            _ => Datum::Int8(number),
                        }
                    }
                    None => writer.default_value(&rules, position.to_index())?,
                });
                Ok(row)
            })
        })?;
        if let Some((sequence, last)) = sequence.zip(last) {
            self.environment()
                .session
                .set_sequence_value(sequence.id, last, true)?;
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
        if let ConstraintKind::ForeignKey(key) = &constraint.kind {
            self.writes
                .check_idle(&self.table(key.referenced_table)?, "ALTER TABLE")?;
        }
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

    fn rename_constraint(
        &mut self,
        mut table: Table,
        old: &Name,
        new: &Name,
    ) -> Result<(), SqlError> {
        if let ConstraintKind::PrimaryKey { .. } | ConstraintKind::Unique { .. } =
            find_constraint(&mut table, old)?.kind
        {
            self.relation_exists(table.schema, new, false)?;
        }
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
                let mut sequence = (**sequence).clone();
                sequence.name = name.clone();
                self.put_relation(sequence.into())?;
            }
        }
        self.follow_renames()
    }

    fn move_relation(&mut self, relation: &Relation, schema: &Name) -> Result<(), SqlError> {
        let schema = self.find_schema(schema)?.id;
        if schema.is_temporary() || relation.id().is_temporary() {
            let message = "cannot move objects into or out of temporary schemas";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        self.check_create(schema)?;
        if matches!(relation, Relation::Sequence(sequence) if sequence.owner.is_some()) {
            let message = "cannot move an owned sequence into another schema";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if schema == relation.schema() {
            return Ok(());
        }
        self.relation_exists(schema, relation.name(), false)?;
        match relation {
            Relation::Table(table) => {
                let mut table = self.table(table.id)?;
                table.schema = schema;
                self.put_relation(table.into())?;
                for mut sequence in self.owned_sequences(relation.id(), None) {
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
        self.follow_renames()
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
        check_column_name(new)?;
        if table.find_column(new).is_some() {
            let message = format!(
                "column \"{new}\" of relation \"{}\" already exists",
                table.name
            );
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
        }
        table.columns[position.to_index()].name = new.clone();
        for text in expressions_mut(&mut table) {
            *text = rename_column(text, old, new)?;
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
