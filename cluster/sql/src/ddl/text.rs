//! Text of expressions in the catalogue, close to what PostgreSQL shows.

use std::borrow::Cow;
use std::ops::ControlFlow;

use pyralog_types::{ColumnType, Datum, SqlError};
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectNamePart, UnaryOperator,
    Value, visit_expressions_mut,
};

use crate::catalog::{Catalog, Column, Name, SearchPath};
use crate::expression::Expression;
use crate::expression::bind::identifier;
use crate::sql_type::{SqlType, TypeModifier};
use crate::syntax::parse_expression;

/// Returns the text of an expression over the columns of a table. Names are in lower case, and do not
/// name the table.
pub(super) fn expression_text(expr: &Expr, table: &str) -> String {
    let mut expr = without_parentheses(expr.clone());
    let _ = visit_expressions_mut(&mut expr, |part| {
        match part {
            Expr::CompoundIdentifier(parts) if identifier(&parts[0]) == table => {
                if let [_, column] = parts.as_slice() {
                    *part = Expr::Identifier(plain(column));
                }
            }
            Expr::Identifier(name) => *name = plain(name),
            Expr::Function(function) => {
                let is_call = !matches!(function.args, FunctionArguments::None);
                for name in &mut function.name.0 {
                    if let ObjectNamePart::Identifier(name) = name
                        && is_call
                    {
                        *name = plain(name);
                    }
                }
            }
            _ => {}
        }
        ControlFlow::<()>::Continue(())
    });
    expr.to_string()
}

fn without_parentheses(mut expr: Expr) -> Expr {
    while let Expr::Nested(inner) = expr {
        expr = *inner;
    }
    expr
}

/// Returns an identifier with the same meaning, without quotes if it needs none.
fn plain(name: &Ident) -> Ident {
    let text = identifier(name);
    if crate::expression::quote_identifier(&text) == text {
        Ident::new(text)
    } else {
        Ident::with_quote('"', text)
    }
}

/// Returns the text of a default; `None` for NULL, which needs none. `bound` is the expression after
/// its conversion to the type of the column.
pub(super) fn default_text(expr: &Expr, column: &Column, bound: &Expression) -> Option<String> {
    let expr = without_parentheses(expr.clone());
    match (&expr, bound) {
        (_, Expression::Constant(Datum::Null)) => None,
        // The column has the type, whose name and schema may change.
        (Expr::Value(_) | Expr::Cast { .. }, Expression::Constant(datum))
            if is_enum(&column.column_type) =>
        {
            Some(quoted_text(datum))
        }
        (Expr::Value(value), Expression::Constant(datum)) => match &value.value {
            Value::Number(digits, _) => Some(digits.clone()),
            Value::Boolean(value) => Some(value.to_string()),
            _ => Some(constant_text(datum, &SqlType::from(&column.column_type))),
        },
        (
            Expr::UnaryOp {
                op: UnaryOperator::Minus,
                expr: operand,
            },
            Expression::Constant(_),
        ) => match &**operand {
            Expr::Value(value) => match &value.value {
                Value::Number(digits, _) => {
                    let is_integer = digits.parse::<i32>().is_ok();
                    let type_name = match digits.parse::<i64>() {
                        _ if is_integer => "integer",
                        Ok(_) => "bigint",
                        Err(_) => "numeric",
                    };
                    Some(format!("'-{digits}'::{type_name}"))
                }
                _ => Some(expression_text(&expr, "")),
            },
            _ => Some(expression_text(&expr, "")),
        },
        (
            Expr::Cast {
                expr: literal,
                data_type,
                ..
            },
            _,
        ) if matches!(&**literal, Expr::Value(_)) => {
            let name = data_type.to_string().to_lowercase();
            let known = crate::sql_type::parse_type_name(&name);
            let name = match known {
                Ok(crate::sql_type::TypeName::Known(known, _)) => known.to_string(),
                _ => data_type.to_string(),
            };
            Some(format!("{literal}::{name}"))
        }
        (Expr::Function(function), _) => {
            let mut function = function.clone();
            let name = function.name.to_string().to_lowercase();
            if matches!(name.as_str(), "nextval" | "pg_catalog.nextval")
                && let FunctionArguments::List(list) = &mut function.args
                && let [FunctionArg::Unnamed(FunctionArgExpr::Expr(argument))] =
                    list.args.as_mut_slice()
                && matches!(argument, Expr::Value(_))
            {
                return Some(format!("nextval({argument}::regclass)"));
            }
            Some(expression_text(&expr, ""))
        }
        _ => Some(expression_text(&expr, "")),
    }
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
    let _ = visit_expressions_mut(&mut expr, |part| {
        if let Expr::Identifier(name) = part
            && identifier(name) == **old
        {
            *name = plain(&Ident::with_quote('"', &**new));
        }
        ControlFlow::<()>::Continue(())
    });
    Ok(expr.to_string())
}

/// Returns the names of the columns in an expression, each once.
pub(super) fn column_names(expr: &Expr) -> Vec<String> {
    let (mut expr, mut names) = (expr.clone(), Vec::new());
    let _ = visit_expressions_mut(&mut expr, |part| {
        let name = match part {
            Expr::Identifier(name) => Some(identifier(name)),
            Expr::CompoundIdentifier(parts) => parts.last().map(identifier),
            _ => None,
        };
        if let Some(name) = name
            && !names.contains(&name)
        {
            names.push(name);
        }
        ControlFlow::<()>::Continue(())
    });
    names
}
