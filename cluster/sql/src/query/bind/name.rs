//! Names and numbers of output columns.

use pyralog_parser::ast::{Expr, ExprKind, Indirection, Literal, Query, QueryBody, ValueFunction};
use pyralog_types::{SqlError, SqlState};

use super::OutputColumn;
use crate::expression::TypedExpression;
use crate::expression::bind::is_expansion;
use crate::position::Locate as _;

/// Finds the output column that a name or number in `ORDER BY` or `GROUP BY` means. `values` are
/// those of the columns, if they are known.
pub(super) fn find_output(
    expr: &Expr,
    columns: &[OutputColumn],
    values: &[TypedExpression],
    clause: &str,
) -> Result<Option<usize>, SqlError> {
    let error = |state, message| SqlError::new(state, message).at(expr.position);
    match &expr.kind {
        ExprKind::Literal(Literal::Integer(number)) => match usize::try_from(*number) {
            Ok(position) if (1..=columns.len()).contains(&position) => Ok(Some(position - 1)),
            _ => {
                let message = format!("{clause} position {number} is not in select list");
                Err(error(SqlState::INVALID_COLUMN_REFERENCE, message))
            }
        },
        ExprKind::Literal(_) => {
            let message = format!("non-integer constant in {clause}");
            Err(error(SqlState::SYNTAX_ERROR, message))
        }
        ExprKind::Column(names) if names.len() == 1 => {
            let name = &*names[0];
            let mut found = columns
                .iter()
                .enumerate()
                .filter(|(_, column)| *column.name == *name);
            let first = found.next().map(|(index, _)| index);
            let value = |index: usize| values.get(index).map(|value| &value.expression);
            // The same column may be there twice.
            let is_other =
                |(index, _)| value(index).is_none() || value(index) != first.and_then(value);
            if found.any(is_other) {
                let message = format!("{clause} \"{name}\" is ambiguous");
                return Err(error(SqlState::AMBIGUOUS_COLUMN, message));
            }
            Ok(first)
        }
        _ => Ok(None),
    }
}

/// Returns the name of an output column without alias.
pub(crate) fn output_name(expr: &Expr) -> String {
    bound_name(expr, None)
}

/// Like [`output_name`], with the column for which `*` stands in a subquery.
pub(super) fn bound_name(expr: &Expr, expanded: Option<&str>) -> String {
    find_name(expr, expanded).unwrap_or_else(|| {
        let mut expr = expr;
        while let ExprKind::Collate(inner, _) | ExprKind::Indirection(inner, _) = &expr.kind {
            expr = inner;
        }
        match &expr.kind {
            ExprKind::Cast(_, type_name) => type_name.name.name.to_string(),
            ExprKind::Case { .. } => "case".to_owned(),
            _ => "?column?".to_owned(),
        }
    })
}

/// Returns a name that is better than that of a cast or `CASE` around it.
fn find_name(expr: &Expr, expanded: Option<&str>) -> Option<String> {
    let name: &str = match &expr.kind {
        ExprKind::Column(names) | ExprKind::Wildcard(names) => names.last()?,
        ExprKind::Indirection(root, steps) => {
            let field = steps.iter().rev().find_map(|step| match step {
                Indirection::Field(name) => Some(name.to_string()),
                _ => None,
            });
            return field.or_else(|| find_name(root, expanded));
        }
        ExprKind::Collate(inner, _)
        | ExprKind::Cast(inner, _)
        | ExprKind::Case {
            otherwise: Some(inner),
            ..
        } => return find_name(inner, expanded),
        ExprKind::Subquery(query) => return first_name(query, expanded),
        ExprKind::Function(call) => &call.name.name,
        ExprKind::Exists(_) => "exists",
        ExprKind::Array(_) | ExprKind::ArrayQuery(_) => "array",
        ExprKind::Row { .. } => "row",
        ExprKind::Coalesce(_) => "coalesce",
        ExprKind::Greatest(_) => "greatest",
        ExprKind::Least(_) => "least",
        ExprKind::NullIf(..) => "nullif",
        ExprKind::Grouping(_) => "grouping",
        ExprKind::ValueFunction(function, _) => match function {
            ValueFunction::CurrentDate => "current_date",
            ValueFunction::CurrentTime => "current_time",
            ValueFunction::CurrentTimestamp => "current_timestamp",
            ValueFunction::LocalTime => "localtime",
            ValueFunction::LocalTimestamp => "localtimestamp",
            ValueFunction::CurrentRole => "current_role",
            ValueFunction::CurrentUser => "current_user",
            ValueFunction::User => "user",
            ValueFunction::SessionUser => "session_user",
            ValueFunction::CurrentCatalog => "current_catalog",
            ValueFunction::CurrentSchema => "current_schema",
        },
        _ => return None,
    };
    Some(name.to_owned())
}

/// Returns the name of the first column of a query.
fn first_name(mut query: &Query, expanded: Option<&str>) -> Option<String> {
    loop {
        match &query.body {
            QueryBody::Select(select) => {
                let item = select.items.first()?;
                if is_expansion(&item.expr) {
                    return expanded.map(str::to_owned);
                }
                return Some(
                    item.alias
                        .as_ref()
                        .map_or_else(|| bound_name(&item.expr, expanded), ToString::to_string),
                );
            }
            QueryBody::Values(_) => return Some("column1".to_owned()),
            QueryBody::SetOperation { left, .. } => query = left,
        }
    }
}
