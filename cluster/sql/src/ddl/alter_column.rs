//! `ALTER COLUMN`

use std::sync::Arc;

use pyralog_parser::ast::{ColumnChange, Expr, SequenceOptions, TypeName};
use pyralog_parser::parse_expression;
use pyralog_types::{ColumnType, SqlError, SqlState};

use super::alter::unknown_column;
use super::change::Change;
use super::column::{
    check_column_collation, check_identity_type, check_plain_columns, has_subquery,
};
use super::constraint::check_reference_types;
use super::drop::{Dependents, generated_from};
use super::text::{expression_text, typed_default};
use super::tuning::check_column_tuning;
use crate::catalog::{
    Column, ColumnPosition, ConstraintKind, Generation, Name, ObjectId, Relation, Table,
};
use crate::query::{AssignmentTarget, bind_expression};
use crate::sql_type::{SqlType, TypeModifier};

/// Reports whether all stored values of a type are values of another one.
fn is_wider(old: &ColumnType, new: &ColumnType) -> bool {
    use ColumnType::{Numeric, Text, Varchar};
    match (old, new) {
        (Varchar(_) | Text, Text | Varchar(None)) | (Numeric(_), Numeric(None)) => true,
        (Varchar(Some(old)), Varchar(Some(new))) => old.get() <= new.get(),
        (Numeric(Some(old)), Numeric(Some(new))) => {
            old.scale() == new.scale() && old.precision() <= new.precision()
        }
        _ => old == new,
    }
}

impl Change<'_> {
    pub(super) fn alter_column(
        &mut self,
        old: &Table,
        name: &Name,
        change: &ColumnChange,
    ) -> Result<(), SqlError> {
        let found = old.find_column(name).map(|(position, _)| position);
        let position = found.ok_or_else(|| unknown_column(old, name))?;
        let (mut table, index) = (old.clone(), position.to_index());
        let refused = |message: String| Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        let described = format!("column \"{name}\" of relation \"{}\"", old.name);
        let generation = table.columns[index].generation.clone();
        match change {
            ColumnChange::Tuning(option) => {
                return check_column_tuning(&old.columns[index].column_type, option);
            }
            ColumnChange::Type {
                data_type,
                collation,
                using,
            } => {
                check_column_collation(collation.as_ref(), &self.column_type(data_type)?)?;
                return self.change_type(old, position, data_type, using.as_ref());
            }
            ColumnChange::Default(default) => {
                match generation {
                    Some(Generation::Stored(_)) => {
                        return refused(format!("{described} is a generated column"));
                    }
                    Some(Generation::Identity { .. }) => {
                        return refused(format!("{described} is an identity column"));
                    }
                    None => {}
                }
                let default = default.as_ref();
                let default =
                    default.map(|default| self.default_of(old, &table.columns[index], default));
                table.columns[index].default = default.transpose()?.flatten();
            }
            ColumnChange::NotNull(true) => {
                table.columns[index].is_nullable = false;
                self.put_relation(table.into())?;
                return self.validate(old.id, None);
            }
            ColumnChange::NotNull(false) => {
                if old.primary_key().is_some_and(|key| key.contains(&position)) {
                    let message = format!("column \"{name}\" is in a primary key");
                    return Err(SqlError::new(SqlState::TABLE_DEFINITION, message));
                }
                if matches!(generation, Some(Generation::Identity { .. })) {
                    return refused(format!("{described} is an identity column"));
                }
                table.columns[index].is_nullable = true;
            }
            ColumnChange::AddIdentity { is_always, options } => {
                self.add_identity(&mut table, position, *is_always, options)?;
            }
            ColumnChange::SetIdentity { is_always, options } => {
                let Some(Generation::Identity {
                    sequence,
                    is_always: old_always,
                }) = generation
                else {
                    let message = format!("{described} is not an identity column");
                    return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
                };
                if let Some(Relation::Sequence(found)) = self.catalog.relation(sequence).cloned() {
                    self.change_sequence(&mut (*found).clone(), options)?;
                }
                table.columns[index].generation = Some(Generation::Identity {
                    sequence,
                    is_always: is_always.unwrap_or(old_always),
                });
            }
            ColumnChange::DropIdentity { is_optional } => {
                let Some(Generation::Identity { .. }) = generation else {
                    let message = format!("{described} is not an identity column");
                    if *is_optional {
                        self.notice(format!("{message}, skipping"));
                        return Ok(());
                    }
                    return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
                };
                return self.drop_identity(table, position);
            }
            ColumnChange::DropExpression { is_optional } => {
                if !matches!(generation, Some(Generation::Stored(_))) {
                    let message = format!("{described} is not a stored generated column");
                    if *is_optional {
                        self.notice(format!("{message}, skipping"));
                        return Ok(());
                    }
                    return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
                }
                table.columns[index].generation = None;
            }
        }
        self.put_relation(table.into())
    }

    fn drop_identity(
        &mut self,
        mut table: Table,
        position: ColumnPosition,
    ) -> Result<(), SqlError> {
        let Some(Generation::Identity { sequence, .. }) =
            table.columns[position.to_index()].generation.take()
        else {
            return Ok(());
        };
        self.put_relation(table.into())?;
        let (description, mut dependents) = (self.describe_object(sequence), Dependents::default());
        self.drop_relation(sequence, &mut dependents)?;
        dependents.finish(&description, false, self)
    }

    /// Checks the new type of a generated or identity column, and gives it to the sequence.
    fn retype_generation(&mut self, column: &Column, has_using: bool) -> Result<(), SqlError> {
        if has_using && matches!(column.generation, Some(Generation::Stored(_))) {
            let message = "cannot specify USING when altering type of generated column";
            return Err(SqlError::new(SqlState::COLUMN_DEFINITION, message));
        }
        if let Some(Generation::Identity { sequence, .. }) = column.generation
            && let Some(Relation::Sequence(sequence)) = self.catalog.relation(sequence)
        {
            check_identity_type(&column.column_type)?;
            let mut sequence = (**sequence).clone();
            sequence.set_type(column.column_type.clone());
            self.change_sequence(&mut sequence, &SequenceOptions::default())?;
        }
        Ok(())
    }

    fn add_identity(
        &mut self,
        table: &mut Table,
        position: ColumnPosition,
        is_always: bool,
        options: &SequenceOptions,
    ) -> Result<(), SqlError> {
        let column = table.columns[position.to_index()].clone();
        let name = &column.name;
        let described = format!("column \"{name}\" of relation \"{}\"", table.name);
        check_identity_type(&column.column_type)?;
        let problem = if column.is_nullable {
            Some(format!(
                "{described} must be declared NOT NULL before identity can be added"
            ))
        } else if matches!(column.generation, Some(Generation::Identity { .. })) {
            Some(format!("{described} is already an identity column"))
        } else if column.default.is_some() || column.generation.is_some() {
            Some(format!("{described} already has a default value"))
        } else {
            None
        };
        if let Some(message) = problem {
            return Err(SqlError::new(SqlState::NOT_IN_PREREQUISITE_STATE, message));
        }
        let identity = self.identity(table, &column, position, is_always, options)?;
        table.columns[position.to_index()].generation = Some(identity);
        Ok(())
    }

    fn change_type(
        &mut self,
        old: &Table,
        position: ColumnPosition,
        data_type: &TypeName,
        using: Option<&Expr>,
    ) -> Result<(), SqlError> {
        let (mut table, index) = (old.clone(), position.to_index());
        let name = &old.columns[index].name;
        let new_type = self.column_type(data_type)?;
        let new_sql_type = SqlType::from(&new_type);
        let old_type = std::mem::replace(&mut table.columns[index].column_type, new_type.clone());
        self.check_type_users(old, position)?;
        self.retype_generation(&table.columns[index], using.is_some())?;
        if let Some(default) = typed_default(&old.columns[index], &self.catalog) {
            let default = parse_expression(&self.to_statement(&default, old)?)?;
            let converted = self.default_of(old, &table.columns[index], &default);
            let converted = converted.map_err(|_| {
                let message = format!(
                    "default for column \"{name}\" cannot be cast automatically to type {new_sql_type}"
                );
                SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            })?;
            table.columns[index].default = converted;
        }
        let text = match using {
            Some(using) => expression_text(using, &old.name),
            None => crate::expression::quote_identifier(name),
        };
        let columns = old.columns.iter().map(AssignmentTarget::from);
        let columns: Vec<_> = columns.collect();
        let target = AssignmentTarget {
            name: (&**name).into(),
            sql_type: new_sql_type.clone(),
            modifier: TypeModifier::of(&new_type),
        };
        let value = parse_expression(&text)?;
        check_plain_columns(&value, old)?;
        let value = bind_expression(&value, &columns, Some(&target), &self.environment());
        let value = value.map_err(|error| {
            if error.state() != SqlState::DATATYPE_MISMATCH {
                return error;
            }
            let (subject, hint) = if using.is_some() {
                let subject = format!("result of USING clause for column \"{name}\"");
                (
                    subject,
                    "You might need to add an explicit cast.".to_owned(),
                )
            } else {
                let hint = format!("You might need to specify \"USING {text}::{new_sql_type}\".");
                (format!("column \"{name}\""), hint)
            };
            let message = format!("{subject} cannot be cast automatically to type {new_sql_type}");
            SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_hint(hint)
        })?;
        let value = value.into_expression();
        if has_subquery(&value) {
            let message = "cannot use subquery in transform expression";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        let is_stored = using.is_none() && is_wider(&old_type, &new_type);
        let old_rules = self.old_rules(&Arc::new(old.clone()))?;
        if let Some(missing) = (!table.columns[index].missing.is_null() && !is_stored)
            .then_some(pyralog_types::Datum::Null)
        {
            // All rows get a value of their own.
            table.columns[index].missing = missing;
        }
        self.retype_indexes(&mut table)?;
        let referrers = self.check_references(&table, position)?;
        self.put_relation(table.into())?;
        self.check_expressions(old)?;
        if is_stored {
            return Ok(());
        }
        self.rewrite(&old_rules, position, &mut |writer, row| {
            writer.evaluate(&old_rules, &value, row)
        })?;
        for (table, constraint) in referrers {
            if table.id != old.id {
                // Its index entries contain the values in the type of the column.
                self.reindex(&table)?;
            }
            if table
                .constraints
                .iter()
                .any(|own| own.id == constraint && own.is_validated)
            {
                self.validate(table.id, Some(constraint))?;
            }
        }
        Ok(())
    }

    /// Checks the types of the foreign keys of a column, and of those that refer to it. Returns them
    /// with their tables.
    fn check_references(
        &self,
        changed: &Table,
        position: ColumnPosition,
    ) -> Result<Vec<(Arc<Table>, ObjectId)>, SqlError> {
        let mut referrers = Vec::new();
        for table in self.tables() {
            let table = if table.id == changed.id {
                Arc::new(changed.clone())
            } else {
                table
            };
            for constraint in &table.constraints {
                let ConstraintKind::ForeignKey(key) = &constraint.kind else {
                    continue;
                };
                let is_own = table.id == changed.id && key.columns.contains(&position);
                let refers = key.referenced_table == changed.id
                    && key.referenced_columns.contains(&position);
                if !is_own && !refers {
                    continue;
                }
                let parent = match key.referenced_table {
                    id if id == changed.id => changed.clone(),
                    id => self.table(id)?,
                };
                check_reference_types(
                    &constraint.name,
                    &table,
                    &key.columns,
                    &parent,
                    &key.referenced_columns,
                )?;
                referrers.push((Arc::clone(&table), constraint.id));
            }
        }
        Ok(referrers)
    }

    /// Checks that no view or generated column uses the column.
    fn check_type_users(&self, table: &Table, position: ColumnPosition) -> Result<(), SqlError> {
        let name = &table.columns[position.to_index()].name;
        if let Some((_, generated)) = generated_from(table, name).next() {
            let message = "cannot alter type of a column used by a generated column";
            let detail = format!(
                "Column \"{name}\" is used by generated column \"{}\".",
                generated.name
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        let mut without = self.catalog.clone();
        let mut changed = table.clone();
        changed.columns[position.to_index()].is_dropped = true;
        let changed = changed.into();
        for view in self.adapted_views(&changed)? {
            without.put_relation(view.into())?;
        }
        without.put_relation(changed)?;
        let views = self.views_without(&without, &[]);
        if let Some(view) = views.first() {
            let message = "cannot alter type of a column used by a view or rule";
            let detail = format!(
                "rule _RETURN on view {} depends on column \"{}\"",
                view.name,
                table.columns[position.to_index()].name
            );
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail));
        }
        Ok(())
    }

    /// Checks that the expressions of a table are valid with its new types.
    fn check_expressions(&self, table: &Table) -> Result<(), SqlError> {
        crate::write::TableRules::new(Arc::new(self.table(table.id)?), &self.environment())
            .map(|_| ())
    }
}
