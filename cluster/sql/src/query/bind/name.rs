//! Names and numbers of output columns.

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{AccessExpr, Expr, FunctionArguments, SelectItem, SetExpr, Spanned, Value};

use super::OutputColumn;
use crate::expression::TypedExpression;
use crate::expression::bind::identifier;
use crate::position::Locate as _;

/// Finds the output column that a name or number in `ORDER BY` or `GROUP BY` means. `values` are
/// those of the columns, if they are known.
pub(super) fn find_output(
    expr: &Expr,
    columns: &[OutputColumn],
    values: &[TypedExpression],
    clause: &str,
) -> Result<Option<usize>, SqlError> {
    let error = |state, message| SqlError::new(state, message).at(expr.span());
    match expr {
        Expr::Value(value) => match &value.value {
            Value::Number(digits, _) => {
                let position = digits.parse::<usize>().ok();
                let position = position.filter(|position| (1..=columns.len()).contains(position));
                let position = position.ok_or_else(|| {
                    let message = format!("{clause} position {digits} is not in select list");
                    error(SqlState::INVALID_COLUMN_REFERENCE, message)
                })?;
                Ok(Some(position - 1))
            }
            Value::Placeholder(_) | Value::Null => Ok(None),
            _ => {
                let message = format!("non-integer constant in {clause}");
                Err(error(SqlState::SYNTAX_ERROR, message))
            }
        },
        Expr::Identifier(name) => {
            let name = identifier(name);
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
    find_name(expr).map_or_else(|| "?column?".to_owned(), |(name, _)| name)
}

/// Returns a name and whether it is better than that of a cast around it.
fn find_name(expr: &Expr) -> Option<(String, bool)> {
    let strong = |name: &str| Some((name.to_owned(), true));
    match expr {
        Expr::Identifier(name) => Some((identifier(name), true)),
        Expr::CompoundIdentifier(parts) => parts.last().map(|name| (identifier(name), true)),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let fields = access_chain.iter().rev();
            let mut names = fields.filter_map(|access| match access {
                AccessExpr::Dot(Expr::Identifier(name)) => Some(identifier(name)),
                _ => None,
            });
            names
                .next()
                .map(|name| (name, true))
                .or_else(|| find_name(root))
        }
        Expr::Nested(inner) | Expr::Collate { expr: inner, .. } => find_name(inner),
        Expr::Cast {
            expr, data_type, ..
        } => match find_name(expr) {
            Some((name, true)) => Some((name, true)),
            _ => Some((type_name(&data_type.to_string()), false)),
        },
        Expr::TypedString(typed) => Some((type_name(&typed.data_type.to_string()), false)),
        Expr::Interval(_) => Some(("interval".to_owned(), false)),
        Expr::Value(value) if matches!(value.value, Value::Boolean(_)) => {
            Some(("bool".to_owned(), false))
        }
        Expr::Function(function) => {
            if matches!(function.args, FunctionArguments::Subquery(_)) {
                return strong("array");
            }
            let name = function.name.0.last().and_then(|part| part.as_ident());
            name.map(|name| (identifier(name), true))
        }
        Expr::Case { else_result, .. } => {
            let otherwise = else_result.as_deref().and_then(find_name);
            otherwise
                .filter(|(_, is_strong)| *is_strong)
                .or_else(|| Some(("case".to_owned(), false)))
        }
        Expr::Subquery(query) => match &*query.body {
            SetExpr::Select(select) => match select.projection.first()? {
                SelectItem::ExprWithAlias { alias, .. } => Some((identifier(alias), true)),
                SelectItem::UnnamedExpr(expr) => find_name(expr),
                _ => None,
            },
            SetExpr::Values(_) => strong("column1"),
            _ => None,
        },
        Expr::Exists { negated: false, .. } => strong("exists"),
        Expr::Array(_) => strong("array"),
        Expr::Tuple(_) => strong("row"),
        Expr::Extract { .. } => strong("extract"),
        Expr::Position { .. } => strong("position"),
        Expr::Substring { .. } => strong("substring"),
        Expr::Overlay { .. } => strong("overlay"),
        Expr::AtTimeZone { .. } => strong("timezone"),
        Expr::Ceil { .. } => strong("ceil"),
        Expr::Floor { .. } => strong("floor"),
        Expr::Trim { trim_where, .. } => strong(match trim_where {
            Some(sqlparser::ast::TrimWhereField::Leading) => "ltrim",
            Some(sqlparser::ast::TrimWhereField::Trailing) => "rtrim",
            _ => "btrim",
        }),
        _ => None,
    }
}

/// Returns the name in `pg_type` of a type as it is written.
fn type_name(written: &str) -> String {
    let parsed = crate::sql_type::parse_type_name(written);
    match parsed {
        Ok(crate::sql_type::TypeName::Known(known, _)) => known
            .element()
            .filter(|_| written.ends_with(']'))
            .unwrap_or(known)
            .type_name(),
        Ok(crate::sql_type::TypeName::User(name, _)) => name.name.to_string(),
        Err(_) => "?column?".to_owned(),
    }
}
