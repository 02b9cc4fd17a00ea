//! Columns of new tables, and of `ADD COLUMN`.

use pyralog_parser::ast::{
    ColumnSyntax, Expr, ExprKind, GenerationSyntax, SequenceOptions, TypeName,
};
use pyralog_types::{ColumnType, SqlError, SqlState};

use super::change::Change;
use super::name::relation_name;
use super::text::{column_names, default_text, expression_text};
use super::tuning::check_column_tuning;
use crate::catalog::{Column, ColumnPosition, Generation, Name, ObjectName, Table};
use crate::expression::{Expression, check_collation};
use crate::position::Locate as _;
use crate::query::BoundExpression;
use crate::sql_type::{SqlType, find_type};
use crate::write::bind_rule;

/// Names of PostgreSQL's system columns, which no other column may have.
const SYSTEM_COLUMNS: [&str; 6] = ["tableoid", "xmin", "cmin", "xmax", "cmax", "ctid"];
/// Maximum number of columns, as in PostgreSQL.
const COLUMN_COUNT_MAX: usize = 1_600;

pub(super) fn check_column_name(name: &Name) -> Result<(), SqlError> {
    if SYSTEM_COLUMNS.contains(&&**name) {
        let message = format!("column name \"{name}\" conflicts with a system column name");
        return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message));
    }
    Ok(())
}

/// Returns the position of a new column.
pub(super) fn next_position(table: &Table, name: &Name) -> Result<ColumnPosition, SqlError> {
    check_column_name(name)?;
    if table.columns.len() >= COLUMN_COUNT_MAX {
        let message = format!("tables can have at most {COLUMN_COUNT_MAX} columns");
        return Err(SqlError::new(SqlState::TOO_MANY_COLUMNS, message));
    }
    let position = u16::try_from(table.columns.len()).expect("there are at most 1,600");
    Ok(ColumnPosition::new(position))
}

/// Returns the type of a serial column.
fn serial_type(data_type: &TypeName) -> Option<ColumnType> {
    if data_type.name.schema.is_some() || !data_type.modifiers.is_empty() {
        return None;
    }
    match &*data_type.name.name {
        "serial" | "serial4" => Some(ColumnType::Int4),
        "bigserial" | "serial8" => Some(ColumnType::Int8),
        "smallserial" | "serial2" => Some(ColumnType::Int2),
        _ => None,
    }
}

impl Change<'_> {
    /// Finds the type of a column.
    pub(super) fn column_type(&self, data_type: &TypeName) -> Result<ColumnType, SqlError> {
        let (name, modifier) = find_type(data_type, &self.catalog, self.environment().search_path)?;
        let found = modifier.to_column_type(&name);
        found.ok_or_else(|| SqlError::unsupported(format!("a column of the type {name}")))
    }

    /// Adds a column to a table. Its constraints follow later, and so does the expression of a
    /// generated column.
    pub(super) fn add_column(
        &mut self,
        table: &mut Table,
        syntax: &ColumnSyntax,
    ) -> Result<ColumnPosition, SqlError> {
        let name = &syntax.name;
        let position = next_position(table, name)?;
        let serial = serial_type(&syntax.data_type);
        let column_type = match &serial {
            Some(_) if syntax.data_type.is_array => {
                return Err(SqlError::unsupported("an array of serial"));
            }
            Some(column_type) => column_type.clone(),
            None => self.column_type(&syntax.data_type)?,
        };
        check_column_collation(syntax.collation.as_ref(), &column_type)?;
        if let Some(option) = &syntax.tuning {
            check_column_tuning(&column_type, option)?;
        }
        let mut column = Column::new(name.clone(), column_type);
        column.is_nullable = !syntax.is_not_null && serial.is_none();
        let twice = |kinds: &str| {
            let message = format!(
                "{kinds} specified for column \"{name}\" of table \"{}\"",
                table.name
            );
            SqlError::new(SqlState::SYNTAX_ERROR, message)
        };
        if syntax.is_null && !column.is_nullable {
            return Err(SqlError::new(
                SqlState::SYNTAX_ERROR,
                format!(
                    "conflicting NULL/NOT NULL declarations for column \"{name}\" of table \"{}\"",
                    table.name
                ),
            ));
        }
        if let Some(column_type) = serial {
            if syntax.default.is_some() {
                return Err(twice("multiple default values"));
            }
            let owner = (table.id, position);
            let sequence =
                relation_name(&self.catalog, table.schema, &table.name, &[&**name], "seq");
            let options = SequenceOptions::default();
            let literal = crate::expression::quote_identifier(&sequence).replace('\'', "''");
            self.create_owned_sequence(table.schema, sequence, column_type, &options, owner)?;
            column.default = Some(format!("nextval('{literal}'::regclass)"));
        }
        if let Some(default) = &syntax.default {
            column.default = self.default_of(table, &column, default)?;
        }
        if syntax.default.is_some() || column.default.is_some() {
            match &syntax.generation {
                Some(GenerationSyntax::Stored(_)) => {
                    return Err(twice("both default and generation expression"));
                }
                Some(GenerationSyntax::Identity { .. }) => {
                    return Err(twice("both default and identity"));
                }
                None => {}
            }
        }
        if let Some(GenerationSyntax::Identity { is_always, options }) = &syntax.generation {
            column.is_nullable = false;
            column.generation = Some(self.identity(table, &column, position, *is_always, options)?);
        }
        if let Some(readers) = &syntax.readers {
            let role = self.find_role(readers)?;
            self.set_readers(table.id, position, role)?;
        }
        table.columns.push(column);
        Ok(position)
    }

    /// Creates the sequence of an identity column.
    pub(super) fn identity(
        &mut self,
        table: &Table,
        column: &Column,
        position: ColumnPosition,
        is_always: bool,
        options: &SequenceOptions,
    ) -> Result<Generation, SqlError> {
        let column_type = column.column_type.clone();
        check_identity_type(&column_type)?;
        let name = match &options.name {
            Some(ObjectName {
                schema: Some(schema),
                ..
            }) if self.find_schema(schema)?.id != table.schema => {
                return Err(SqlError::unsupported(
                    "an identity sequence in another schema",
                ));
            }
            Some(name) => name.name.clone(),
            None => relation_name(
                &self.catalog,
                table.schema,
                &table.name,
                &[&*column.name],
                "seq",
            ),
        };
        let owner = (table.id, position);
        let sequence =
            self.create_owned_sequence(table.schema, name, column_type, options, owner)?;
        Ok(Generation::Identity {
            sequence,
            is_always,
        })
    }

    /// Checks a default, and returns the text that the table stores.
    pub(super) fn default_of(
        &self,
        table: &Table,
        column: &Column,
        default: &Expr,
    ) -> Result<Option<String>, SqlError> {
        let text = self.check_default(column, default)?;
        text.map(|text| self.to_stored(&text, table)).transpose()
    }

    fn check_default(&self, column: &Column, default: &Expr) -> Result<Option<String>, SqlError> {
        let empty = Table::new(
            crate::catalog::ObjectId::new(0),
            crate::catalog::ObjectId::PUBLIC_SCHEMA,
            Name::public(),
        );
        let bound = bind_rule(
            &default.to_string(),
            &empty,
            Some(column),
            &self.environment(),
        );
        let bound = bound.map(BoundExpression::into_expression);
        let bound = bound.map_err(|error| match error.state() {
            _ if !column_names(default).is_empty() => {
                let message = "cannot use column reference in DEFAULT expression";
                SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).at_expression(default)
            }
            SqlState::DATATYPE_MISMATCH => {
                let message = error
                    .message()
                    .replace("but expression", "but default expression");
                let hint = error.hint().unwrap_or_default().to_owned();
                SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_hint(hint)
            }
            _ => error.at_expression(default),
        })?;
        if has_subquery(&bound) {
            let message = "cannot use subquery in DEFAULT expression";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        // A literal is stored as it was written, without the length or precision of the column.
        let without_modifier = match SqlType::from(&column.column_type).to_column_type() {
            // The fields of an interval decide what its literal means.
            Some(column_type)
                if matches!(default.kind, ExprKind::Literal(_))
                    && column_type != ColumnType::Interval(None) =>
            {
                Column {
                    column_type,
                    ..column.clone()
                }
            }
            _ => return Ok(default_text(default, column, &bound)),
        };
        let target = Some(&without_modifier);
        let literal = bind_rule(&default.to_string(), &empty, target, &self.environment())?;
        Ok(default_text(default, column, &literal.into_expression()))
    }

    /// Sets the expression of a generated column. The table has all its columns by now.
    pub(super) fn set_generation(
        &self,
        table: &mut Table,
        position: ColumnPosition,
        value: &Expr,
    ) -> Result<(), SqlError> {
        check_plain_columns(value, table)?;
        let text = expression_text(value, &table.name);
        let column = &table.columns[position.to_index()];
        let bound = bind_rule(&text, table, Some(column), &self.environment());
        let bound = bound.map_err(|error| error.at_expression(value))?;
        let bound = bound.into_expression();
        let definition = |message: String| SqlError::new(SqlState::OBJECT_DEFINITION, message);
        if has_subquery(&bound) {
            let message = "cannot use subquery in column generation expression";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        if !bound.is_immutable() {
            return Err(definition(
                "generation expression is not immutable".to_owned(),
            ));
        }
        let mut result = Ok(());
        bound.for_each_column(&mut |other| {
            let other_column = &table.columns[other];
            let is_generated = matches!(other_column.generation, Some(Generation::Stored(_)));
            if is_generated || other == position.to_index() {
                let message = format!(
                    "cannot use generated column \"{}\" in column generation expression",
                    other_column.name
                );
                let detail = "A generated column cannot reference another generated column.";
                result = Err(definition(message).with_detail(detail));
            }
        });
        result?;
        let text = self.to_stored(&text, table)?;
        table.columns[position.to_index()].generation = Some(Generation::Stored(text));
        Ok(())
    }
}

pub(super) fn has_subquery(expression: &Expression) -> bool {
    expression.contains(&mut |part| matches!(part, Expression::Subquery(_)))
}

/// Checks `COLLATE` of a column. All collations have the same order.
pub(super) fn check_column_collation(
    collation: Option<&ObjectName>,
    column_type: &ColumnType,
) -> Result<(), SqlError> {
    let Some(name) = collation else { return Ok(()) };
    match column_type {
        ColumnType::Text | ColumnType::Varchar(_) | ColumnType::Char(_) => check_collation(name),
        ColumnType::Array(element) => check_column_collation(collation, element),
        other => Err(SqlError::new(
            SqlState::DATATYPE_MISMATCH,
            format!("collations are not supported by type {other}"),
        )),
    }
}

pub(super) fn check_identity_type(column_type: &ColumnType) -> Result<(), SqlError> {
    if !matches!(
        column_type,
        ColumnType::Int2 | ColumnType::Int4 | ColumnType::Int8
    ) {
        let message = "identity column type must be smallint, integer, or bigint";
        return Err(SqlError::parameter(message));
    }
    Ok(())
}

/// Refuses an expression of a table that refers to a system column or to the whole row.
pub(super) fn check_plain_columns(expr: &Expr, table: &Table) -> Result<(), SqlError> {
    let is_special = |name: &String| {
        SYSTEM_COLUMNS.contains(&name.as_str())
            || **name == *table.name && table.find_column(name).is_none()
    };
    if column_names(expr).iter().any(is_special) {
        return Err(SqlError::unsupported(
            "a system column or whole row in an expression of a table",
        ));
    }
    Ok(())
}
