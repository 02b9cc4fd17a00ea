//! `AS OF`, and the function `history` with all versions of the rows of a table.

use std::sync::Arc;

use pyralog_parser::ast::{AsOf, AsOfUnit, Expr, ExprKind, FromSource, FunctionCall, Literal};
use pyralog_types::{ColumnType, Datum, SqlError, SqlState};

use super::Context;
use super::from::{Factor, Source};
use super::function::plain_call;
use super::relation::table_columns;
use crate::catalog::{Column, ColumnPosition, Name, ObjectId, Privileges, Relation, Table};
use crate::expression::bind::Clause;
use crate::expression::{CastContext, Expression, TypedExpression};
use crate::query::as_of::{PointInTime, no_temporary_history};
use crate::query::plan::{Plan, RowVersions, Scan};
use crate::query::scope::{Scope, ScopeRelation};
use crate::sql_type::{SqlType, TypeModifier};

/// Columns that describe the change of a row: the version of the database after it, its time, kind,
/// transaction and record.
const CHANGE_COLUMNS: [(&str, ColumnType); 5] = [
    ("_version", ColumnType::Int8),
    ("_changed_at", ColumnType::Timestamptz(None)),
    ("_operation", ColumnType::Text),
    ("_transaction", ColumnType::Int8),
    ("_record", ColumnType::Int8),
];
/// Number of these columns.
pub(crate) const CHANGE_COLUMN_COUNT: usize = CHANGE_COLUMNS.len();

/// Returns the literal with the name of the table, if a relation is a call of `history`.
pub(crate) fn history_table_mut(source: &mut FromSource) -> Option<&mut String> {
    let FromSource::Functions { functions, .. } = source else {
        return None;
    };
    let function = &mut functions.first_mut()?.call;
    plain_call(function, "history")?;
    let ExprKind::Function(call) = &mut function.kind else {
        return None;
    };
    let mut argument = &mut call.arguments.first_mut()?.value;
    loop {
        match &mut argument.kind {
            ExprKind::Cast(inner, _) => argument = inner,
            ExprKind::Literal(Literal::String(text)) => return Some(text),
            _ => return None,
        }
    }
}

impl Context<'_> {
    /// Binds the point in time of a table.
    pub(super) fn bind_point(&self, as_of: &AsOf) -> Result<PointInTime, SqlError> {
        let AsOf { unit, point } = as_of;
        let (clause, target) = match unit {
            AsOfUnit::Height => ("AS OF HEIGHT", SqlType::Int8),
            AsOfUnit::Version => ("AS OF VERSION", SqlType::Int8),
            AsOfUnit::Timestamp => ("AS OF TIMESTAMP", SqlType::Timestamptz),
        };
        let scope = Scope {
            relations: &[],
            columns: &[],
            parent: None,
            ctes: None,
        };
        self.with_binder(&scope, Clause::AsOf, |binder| {
            let point = binder.bind(point).map_err(|error| {
                let is_column = [SqlState::UNDEFINED_COLUMN, SqlState::UNDEFINED_TABLE];
                if !is_column.contains(&error.state()) {
                    return error;
                }
                let message = format!("argument of {clause} must not contain variables");
                SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message)
                    .with_detail(error.message())
            })?;
            let found = point.sql_type.clone();
            let converted = binder.convert(point, &target, CastContext::Implicit)?;
            let converted = converted.ok_or_else(|| {
                let message =
                    format!("argument of {clause} must be type {target}, not type {found}");
                let hint = "Use AS OF VERSION with a number, and AS OF TIMESTAMP with a time.";
                SqlError::new(SqlState::DATATYPE_MISMATCH, message).with_hint(hint)
            })?;
            Ok(PointInTime {
                expression: Arc::new(converted.expression),
                is_height: *unit == AsOfUnit::Height,
            })
        })
    }

    /// Binds a call of `history` in `FROM`.
    pub(super) fn bind_history(
        &self,
        source: &Source,
        call: &FunctionCall,
    ) -> Result<Factor, SqlError> {
        let arguments: Vec<_> = call
            .arguments
            .iter()
            .map(|argument| &argument.value)
            .collect();
        let (first, key) = arguments.split_first().ok_or_else(literal_error)?;
        let table = self.history_table(first)?;
        let (plan, relation) = self.scan_history(&table, "history")?;
        let (conditions, captures) =
            self.with_lateral(source, |context| context.bind_key(&table, key))?;
        let plan = plan.filter(Expression::all(conditions));
        Ok(Factor {
            captures,
            ..Factor::of_relation(plan, relation)
        })
    }

    /// Returns all versions of the rows of a table, as a relation with a name.
    pub(crate) fn scan_history(
        &self,
        table: &Table,
        name: &str,
    ) -> Result<(Plan, ScopeRelation), SqlError> {
        if self.binder.environment.catalog.is_shared() {
            let hint = "Use AS OF HEIGHT, or pyralog_changes.";
            return Err(SqlError::unsupported("history in a shared database").with_hint(hint));
        }
        if self.binder.as_of.is_some() {
            return Err(SqlError::unsupported(
                "history in a view that is read AS OF",
            ));
        }
        if table.id.is_external() {
            let message = format!("external table \"{}\" has no history", table.name);
            let hint = "Use AS OF HEIGHT to read its earlier rows.";
            return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_hint(hint));
        }
        if table.id.is_temporary() {
            return Err(no_temporary_history(&table.name));
        }
        self.binder.require(table.id, Privileges::SELECT);
        let table = with_change_columns(table)?;
        let mut columns = table_columns(&table);
        columns.retain(|column| !column.is_system);
        for column in &mut columns {
            column.source = None;
        }
        let scan = Scan::with_history(table, RowVersions::All);
        // The relation is no table: a primary key has several versions.
        Ok((Plan::Scan(scan.into()), ScopeRelation::new(name, columns)))
    }

    /// Finds the table that the first argument of `history` names.
    fn history_table(&self, argument: &Expr) -> Result<Arc<Table>, SqlError> {
        if !matches!(argument.kind, ExprKind::Literal(_) | ExprKind::Cast(..)) {
            return Err(literal_error());
        }
        let scope = self.empty_scope();
        let id = self.with_binder(&scope, Clause::FromFunction, |binder| {
            let mut name = binder.bind(argument)?;
            if matches!(name.expression, Expression::Constant(Datum::Text(_))) {
                name.sql_type = SqlType::Unknown;
            }
            let found = binder.cast(name, &SqlType::Regclass, TypeModifier::NONE)?;
            match found.expression {
                Expression::Constant(Datum::Int8(id)) => Ok(u32::try_from(id).ok()),
                _ => Err(literal_error()),
            }
        })?;
        let id = id.map(ObjectId::new);
        let catalog = self.binder.environment.catalog;
        match id.and_then(|id| catalog.relation(id)) {
            Some(Relation::Table(table)) if Some(table.id) == id => Ok(Arc::clone(table)),
            _ => {
                let message = format!("{argument} is not a table");
                let detail = "Only tables have a history.";
                Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_detail(detail))
            }
        }
    }

    /// Binds the values of the primary key, which limit `history` to one row.
    fn bind_key(&self, table: &Table, values: &[&Expr]) -> Result<Vec<Expression>, SqlError> {
        let key = table.primary_key().unwrap_or_default();
        if !values.is_empty() && key.is_empty() {
            let message = format!("table \"{}\" has no primary key", table.name);
            let hint = format!("Use history('{}') with a condition.", table.name);
            return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message).with_hint(hint));
        }
        if !values.is_empty() && values.len() != key.len() {
            let name = &table.name;
            let message =
                format!("wrong number of primary key values for the history of table \"{name}\"");
            let columns = key
                .iter()
                .map(|position| &*table.columns[position.to_index()].name);
            let columns: Vec<&str> = columns.collect();
            let detail = format!("The primary key has the columns ({}).", columns.join(", "));
            return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message).with_detail(detail));
        }
        let column = |position: ColumnPosition| {
            let column = &table.columns[position.to_index()];
            TypedExpression {
                expression: Expression::Column(position.to_index()),
                sql_type: SqlType::from(&column.column_type),
                modifier: TypeModifier::of(&column.column_type),
            }
        };
        let scope = self.empty_scope();
        self.with_binder(&scope, Clause::Where, |binder| {
            let conditions = key.iter().zip(values).map(|(position, value)| {
                let value = binder.bind(value)?;
                let condition = binder.operate("=", vec![column(*position), value])?;
                Ok(condition.expression)
            });
            conditions.collect()
        })
    }
}

fn literal_error() -> SqlError {
    let message = "history takes the name of a table as a literal";
    let detail = "The columns of its result are those of the table.";
    let hint = "For example, FROM history('accounts').";
    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message)
        .with_detail(detail)
        .with_hint(hint)
}

/// Adds the columns that describe changes. If the table has a column of the same name, they get
/// another underscore.
fn with_change_columns(table: &Table) -> Result<Table, SqlError> {
    let mut table = table.clone();
    for (name, column_type) in CHANGE_COLUMNS {
        let mut name = name.to_owned();
        while table.find_column(&name).is_some() {
            name.insert(0, '_');
        }
        let name = Name::new(&name)
            .map_err(|error| SqlError::new(SqlState::INVALID_NAME, error.to_string()))?;
        table.columns.push(Column::new(name, column_type));
    }
    Ok(table)
}
