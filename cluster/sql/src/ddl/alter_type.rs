//! `ALTER TYPE`: labels and names of enum types.

use std::sync::Arc;

use pyralog_parser::ast::{AlterType, LabelPosition, ObjectKind};
use pyralog_types::{
    ColumnType, Datum, ElementType, EnumLabel, EnumType, SqlError, SqlState, Text,
};

use super::change::Change;
use super::create::label_error;
use super::text::quoted_text;
use crate::catalog::{ObjectName, Table, UserType};
use crate::expression::Expression;
use crate::query::prepare_view;
use crate::write::{TableRules, bind_rule};

/// Distance between new labels at the end.
const POSITION_STEP: u32 = 1 << 16;

fn new_text(label: &str) -> Result<Text, SqlError> {
    Text::new(label).map_err(|_| pyralog_types::InputError::Nul.into())
}

/// Explains the error of a stored text whose label was renamed.
fn label_in_use(error: SqlError) -> SqlError {
    if error.state() != SqlState::INVALID_TEXT {
        return error;
    }
    SqlError::unsupported("RENAME VALUE of a label that a view, index or constraint contains")
}

fn unknown_label(label: &str) -> SqlError {
    let message = format!("\"{label}\" is not an existing enum label");
    SqlError::parameter(message)
}

/// Returns a position between two others; the first if there is none.
///
/// Migrations add label after label next to the same old one, such as `'other'`. So most of the room stays on its side.
fn position_between(before: u32, after: u32) -> u32 {
    let half = (after - before) / 2;
    match [before, after].map(|position| position.is_multiple_of(POSITION_STEP)) {
        [false, true] => before + half.div_ceil(8),
        [true, false] if half > 0 => after - half.div_ceil(8),
        _ => before + half,
    }
}

/// Returns the position of a new label among others.
fn free_position(labels: &[EnumLabel], position: &LabelPosition) -> Result<u32, SqlError> {
    let find = |label: &String| {
        let found = labels.iter().position(|other| other.text() == label);
        found.ok_or_else(|| unknown_label(label))
    };
    let next = match position {
        LabelPosition::Last => labels.len(),
        LabelPosition::Before(label) => find(label)?,
        LabelPosition::After(label) => find(label)? + 1,
    };
    let before = next
        .checked_sub(1)
        .map_or(0, |before| labels[before].position());
    let free = match labels.get(next) {
        None => before.checked_add(POSITION_STEP),
        Some(after) => Some(position_between(before, after.position())),
    };
    free.filter(|free| *free > before).ok_or_else(|| {
        let message = "there is no room for another label at this position";
        SqlError::new(SqlState::PROGRAM_LIMIT, message)
    })
}

/// Replaces an enum type in the type of a column; `None` if the column has another type.
fn replace_type(
    column_type: &ColumnType,
    old: &EnumType,
    new: &Arc<EnumType>,
) -> Option<ColumnType> {
    match column_type {
        ColumnType::Enum(own) if **own == *old => Some(ColumnType::Enum(Arc::clone(new))),
        ColumnType::Array(element) => {
            let element = replace_type(element, old, new)?;
            ElementType::new(element).map(ColumnType::Array)
        }
        _ => None,
    }
}

/// Gives a label its new text. It is found by its position.
fn relabel(datum: &Datum, labels: &EnumType) -> Result<Datum, SqlError> {
    Ok(match datum {
        Datum::Enum(label) => {
            let found = labels.labels().iter().find(|other| *other == label);
            Datum::Enum(found.unwrap_or(label).clone())
        }
        Datum::Array(array) => {
            let array = array.try_map(|element| relabel(element, labels))?;
            Datum::Array(Arc::new(array))
        }
        other => other.clone(),
    })
}

impl Change<'_> {
    fn enum_type(&self, name: &ObjectName) -> Result<UserType, SqlError> {
        let (id, _) = self.resolve(ObjectKind::Type, name)?;
        self.check_owner(id)?;
        let found = self.catalog.user_type(id);
        Ok((**found.expect("it was found by its name")).clone())
    }

    pub(super) fn alter_type(&mut self, alter: &AlterType) -> Result<(), SqlError> {
        match alter {
            AlterType::AddLabel {
                name,
                label,
                is_optional,
                position,
            } => {
                let user_type = self.enum_type(name)?;
                let mut labels = user_type.definition.labels().to_vec();
                if user_type.definition.find(label).is_some() {
                    let message = format!("enum label \"{label}\" already exists");
                    if *is_optional {
                        self.notice(format!("{message}, skipping"));
                        return Ok(());
                    }
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                let position = free_position(&labels, position)?;
                labels.push(EnumLabel::new(new_text(label)?, position));
                labels.sort();
                self.replace_labels(&user_type, labels, false)
            }
            AlterType::RenameLabel(name, old, new) => {
                let user_type = self.enum_type(name)?;
                if user_type.definition.find(old).is_none() {
                    return Err(unknown_label(old));
                }
                if user_type.definition.find(new).is_some() {
                    let message = format!("enum label \"{new}\" already exists");
                    return Err(SqlError::new(SqlState::DUPLICATE_OBJECT, message));
                }
                let mut labels = user_type.definition.labels().to_vec();
                let label = labels.iter_mut().find(|label| label.text() == old);
                let label = label.ok_or_else(|| unknown_label(old))?;
                *label = EnumLabel::new(new_text(new)?, label.position());
                self.replace_labels(&user_type, labels, true)
                    .map_err(label_in_use)?;
                self.check_label_users().map_err(label_in_use)
            }
            AlterType::Rename(name, new) => {
                let mut user_type = self.enum_type(name)?;
                user_type.name = new.clone();
                let labels = user_type.definition.labels().to_vec();
                self.replace_labels(&user_type, labels, false)?;
                self.follow_renames()
            }
            AlterType::SetSchema(name, schema) => {
                let mut user_type = self.enum_type(name)?;
                user_type.schema = self.find_schema(schema)?.id;
                self.check_create(user_type.schema)?;
                if user_type.schema.is_temporary() {
                    return Err(SqlError::unsupported("a temporary type"));
                }
                self.put_type(user_type)?;
                self.follow_renames()
            }
        }
    }

    /// Checks that no stored text contains a label that was renamed.
    fn check_label_users(&self) -> Result<(), SqlError> {
        let environment = self.environment();
        for table in self.tables() {
            TableRules::new(table, &environment)?;
        }
        self.broken_views(&[])
            .iter()
            .try_for_each(|view| prepare_view(view, &environment).map(|_| ()))
    }

    /// Replaces the labels of a type, or its name, in all tables. Rows contain the texts of labels,
    /// so renamed ones change the rows.
    fn replace_labels(
        &mut self,
        user_type: &UserType,
        labels: Vec<EnumLabel>,
        is_renamed: bool,
    ) -> Result<(), SqlError> {
        let old = Arc::clone(&user_type.definition);
        let new = EnumType::from_labels(user_type.name.as_text().clone(), labels);
        let new = Arc::new(
            new.map_err(|error| label_error(&error))?
                .with_id(user_type.id.get()),
        );
        self.put_type(UserType {
            definition: Arc::clone(&new),
            ..user_type.clone()
        })?;
        for table in self.tables() {
            let mut changed = (*table).clone();
            let mut columns = Vec::new();
            for (index, column) in changed.columns.iter_mut().enumerate() {
                if let Some(column_type) = replace_type(&column.column_type, &old, &new) {
                    column.column_type = column_type;
                    column.missing = relabel(&column.missing, &new)?;
                    if let Some(default) = column.default.as_ref().filter(|_| is_renamed) {
                        let default = &self.to_statement(default, &table)?;
                        let old_column = &table.columns[index];
                        let empty = Table::new(table.id, table.schema, table.name.clone());
                        let environment = self.base_environment();
                        let bound = bind_rule(default, &empty, Some(old_column), environment)?;
                        if let Expression::Constant(datum) = bound.into_expression() {
                            column.default = Some(quoted_text(&relabel(&datum, &new)?));
                        }
                    }
                    columns.push(index);
                }
            }
            let mut has_index = false;
            for column in changed
                .indexes
                .iter_mut()
                .flat_map(|index| &mut index.columns)
            {
                if let crate::catalog::IndexTerm::Expression(_, column_type) = &mut column.term
                    && let Some(replaced) = replace_type(column_type, &old, &new)
                {
                    (*column_type, has_index) = (replaced, true);
                }
            }
            if has_index || !columns.is_empty() {
                self.replace_enum_columns(&table, changed, &columns, is_renamed, &new)?;
            }
        }
        Ok(())
    }

    fn replace_enum_columns(
        &mut self,
        old: &Arc<Table>,
        table: Table,
        columns: &[usize],
        is_renamed: bool,
        labels: &EnumType,
    ) -> Result<(), SqlError> {
        let old_rules = self.old_rules(old)?;
        self.put_relation(table.into())?;
        if !is_renamed {
            return Ok(());
        }
        let rules = self.rules(old.id)?;
        self.with_writer(|writer| {
            writer.rewrite(&old_rules, &rules, &mut |_, mut row| {
                for column in columns {
                    row[*column] = relabel(&row[*column], labels)?;
                }
                Ok(row)
            })
        })
    }
}
