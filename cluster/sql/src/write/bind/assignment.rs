//! `SET` of `UPDATE` and `DO UPDATE`.

use pyralog_parser::ast::{Assignment, Expr, ExprKind};
use pyralog_types::{SqlError, SqlState};

use super::{default_marker, find_column, generated_error};
use crate::catalog::Table;
use crate::expression::bind::{is_expansion, select_field};
use crate::expression::{Expression, ExpressionBinder, TypedExpression};
use crate::position::Locate as _;
use crate::query::AssignmentTarget;
use crate::sql_type::SqlType;

/// New values of columns.
#[derive(Default)]
pub(super) struct BoundAssignments {
    pub(super) columns: Vec<usize>,
    /// Subqueries for several columns. Each runs once, and its row is a further input column of the values.
    pub(super) subqueries: Vec<Expression>,
    pub(super) values: Vec<Expression>,
}

/// Value for a column.
pub(super) struct NewValue<'s> {
    pub(super) syntax: &'s Expr,
    /// `None` for `DEFAULT`.
    pub(super) value: Option<TypedExpression>,
}

impl<'s> NewValue<'s> {
    fn bind(binder: &mut ExpressionBinder<'_>, syntax: &'s Expr) -> Result<Self, SqlError> {
        let value = match syntax.kind {
            ExprKind::Default => None,
            _ => Some(binder.bind(syntax)?),
        };
        Ok(Self { syntax, value })
    }

    /// Binds a row of values, in which `*` stands for several.
    pub(super) fn bind_row(
        binder: &mut ExpressionBinder<'_>,
        row: &'s [Expr],
    ) -> Result<Vec<Self>, SqlError> {
        let mut values = Vec::with_capacity(row.len());
        for syntax in row {
            if is_expansion(syntax) {
                let fields = binder.bind_fields(syntax)?.into_iter();
                values.extend(fields.map(|(_, value)| Self {
                    syntax,
                    value: Some(value),
                }));
            } else {
                values.push(Self::bind(binder, syntax)?);
            }
        }
        Ok(values)
    }

    /// Converts the value to the type of its column.
    pub(super) fn assign(
        self,
        binder: &ExpressionBinder<'_>,
        target: &AssignmentTarget,
    ) -> Result<Expression, SqlError> {
        let Some(value) = self.value else {
            return Ok(Expression::Constant(default_marker()));
        };
        let value = binder.assign(value, &target.sql_type, target.modifier, &target.name);
        Ok(value
            .map_err(|error| error.at_expression(self.syntax))?
            .expression)
    }
}

/// Binds assignments to columns of the target, over rows with `width` columns.
pub(super) fn bind_assignments(
    binder: &mut ExpressionBinder<'_>,
    table: &Table,
    assignments: &[Assignment],
    width: usize,
) -> Result<BoundAssignments, SqlError> {
    let mut bound = BoundAssignments::default();
    for assignment in assignments {
        let syntax = &assignment.value;
        let sources = match &syntax.kind {
            _ if !assignment.is_row => vec![NewValue::bind(binder, syntax)?],
            ExprKind::Row { fields, .. } => NewValue::bind_row(binder, fields)?,
            ExprKind::Subquery(query) => {
                let mut row = binder.bind_row_subquery(query, assignment.columns.len())?;
                let column = Expression::Column(width + bound.subqueries.len());
                bound
                    .subqueries
                    .push(std::mem::replace(&mut row.expression, column));
                let SqlType::Row(fields) = &row.sql_type else {
                    unreachable!("the subquery returns a row");
                };
                let fields = fields.iter().enumerate();
                fields
                    .map(|(index, field)| NewValue {
                        syntax,
                        value: Some(select_field(&row, index, field)),
                    })
                    .collect()
            }
            _ => {
                let message = "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
                return Err(
                    SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).at_expression(syntax)
                );
            }
        };
        if sources.len() != assignment.columns.len() {
            let message = "number of columns does not match number of values";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at_expression(syntax));
        }
        for (name, source) in assignment.columns.iter().zip(sources) {
            let column = find_column(table, name)?;
            if bound.columns.contains(&column) {
                let message = format!("multiple assignments to same column \"{}\"", name.value);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(name.position));
            }
            if source.value.is_some()
                && let Some(error) =
                    generated_error(table, column, "column {} can only be updated to DEFAULT")
            {
                return Err(error);
            }
            bound.columns.push(column);
            bound
                .values
                .push(source.assign(binder, &AssignmentTarget::from(&table.columns[column]))?);
        }
    }
    Ok(bound)
}
