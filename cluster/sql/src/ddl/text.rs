//! Text of expressions in the catalogue, close to what PostgreSQL shows.

use std::borrow::Cow;

use pyralog_parser::ast::{Expr, ExprKind, Literal};
use pyralog_parser::parse_expression;
use pyralog_parser::visit::{VisitMut, walk_expr_mut};
use pyralog_types::{ColumnType, Datum, SqlError};

use crate::catalog::{Catalog, Column, Name, SearchPath};
use crate::expression::Expression;
use crate::sql_type::{SqlType, TypeModifier};

/// Visitor that calls a function for each reference to a column or row, with the parts of its name.
struct ColumnVisitor<F>(F);

impl<F: FnMut(&mut Vec<Name>)> VisitMut for ColumnVisitor<F> {
    fn visit_expr(&mut self, expr: &mut Expr) {
        if let ExprKind::Column(parts) | ExprKind::Wildcard(parts) = &mut expr.kind {
            (self.0)(parts);
        }
        walk_expr_mut(self, expr);
    }
}

fn for_each_column(expr: &mut Expr, visit: impl FnMut(&mut Vec<Name>)) {
    ColumnVisitor(visit).visit_expr(expr);
}

pub(super) fn column_expression(name: &Name) -> Expr {
    ExprKind::Column(vec![name.clone()]).into()
}

/// Returns the text of an expression over the columns of a table, without the name of the table.
pub(super) fn expression_text(expr: &Expr, table: &str) -> String {
    let mut expr = expr.clone();
    for_each_column(&mut expr, |parts| {
        if parts.len() == 2 && *parts[0] == *table {
            parts.remove(0);
        }
    });
    expr.to_string()
}

/// Returns the text of a condition, in which a literal without a type is a Boolean value.
pub(super) fn condition_text(expr: &Expr, table: &str) -> String {
    match expr.kind {
        ExprKind::Literal(Literal::Null | Literal::String(_)) => format!("{expr}::boolean"),
        _ => expression_text(expr, table),
    }
}

/// Returns the text of a default; `None` for NULL, which needs none. `bound` is the expression after
/// its conversion to the type of the column.
pub(super) fn default_text(expr: &Expr, column: &Column, bound: &Expression) -> Option<String> {
    Some(match (&expr.kind, bound) {
        (_, Expression::Constant(Datum::Null)) => return None,
        // The column has the type, whose name and schema may change.
        (ExprKind::Literal(_) | ExprKind::Cast(..), Expression::Constant(datum))
            if is_enum(&column.column_type) =>
        {
            quoted_text(datum)
        }
        (ExprKind::Literal(_), Expression::Constant(datum @ Datum::Interval(_))) => {
            format!("{}::{}", quoted_text(datum), column.column_type)
        }
        (ExprKind::Literal(Literal::String(_)), Expression::Constant(datum)) => {
            constant_text(datum, &SqlType::from(&column.column_type))
        }
        (ExprKind::Function(call), _) if *call.name.name == *"nextval" => match &call.arguments[..]
        {
            [argument] if matches!(argument.value.kind, ExprKind::Literal(_)) => {
                format!("nextval({}::regclass)", argument.value)
            }
            _ => expr.to_string(),
        },
        _ => expr.to_string(),
    })
}

fn is_enum(column_type: &ColumnType) -> bool {
    match column_type {
        ColumnType::Enum(_) => true,
        ColumnType::Array(element) => is_enum(element),
        _ => false,
    }
}

/// Returns the default of a column. A constant of an enum type is stored without its type, which is
/// added here.
pub fn typed_default<'c>(column: &'c Column, catalog: &Catalog) -> Option<Cow<'c, str>> {
    let text = column.default.as_deref()?;
    let is_constant = text.starts_with('\'') && text.ends_with('\'');
    if !is_constant || !is_enum(&column.column_type) {
        return Some(Cow::Borrowed(text));
    }
    let sql_type = SqlType::from(&column.column_type);
    let no_path = SearchPath::new(Vec::new());
    let type_name = catalog.type_text(&sql_type, TypeModifier::NONE, &no_path);
    Some(Cow::Owned(format!("{text}::{type_name}")))
}

/// Returns the text of a constant as a literal without type.
pub(super) fn quoted_text(datum: &Datum) -> String {
    let text = match datum {
        Datum::Char(text) => text.trim_end_matches(' ').to_owned(),
        other => other.to_string(),
    };
    format!("'{}'", text.replace('\'', "''"))
}

/// Returns the text of a constant: `'new'::text`, `'5'::bigint`, `true`.
fn constant_text(datum: &Datum, sql_type: &SqlType) -> String {
    match (datum, sql_type) {
        (Datum::Bool(value), _) => value.to_string(),
        (_, SqlType::Char) => format!("{}::bpchar", quoted_text(datum)),
        _ => format!("{}::{sql_type}", quoted_text(datum)),
    }
}

/// Returns a text in which a column has another name.
pub(super) fn rename_column(text: &str, old: &Name, new: &Name) -> Result<String, SqlError> {
    let mut expr = parse_expression(text)?;
    for_each_column(&mut expr, |parts| {
        if let [name] = &mut parts[..]
            && name == old
        {
            *name = new.clone();
        }
    });
    Ok(expr.to_string())
}

/// Returns the names of the columns in an expression, each once.
pub(super) fn column_names(expr: &Expr) -> Vec<String> {
    let (mut expr, mut names) = (expr.clone(), Vec::new());
    for_each_column(&mut expr, |parts| {
        if let Some(name) = parts.last().map(Name::to_string)
            && !names.contains(&name)
        {
            names.push(name);
        }
    });
    names
}
