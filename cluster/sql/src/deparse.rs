//! Text of stored expressions and queries as PostgreSQL shows it.
//!
//! Definitions are stored as they were written. PostgreSQL prints the analyzed expressions:
//! with the types of literals, casts that conversions add, and names of tables before columns.
//! Migration tools compare these texts, so this module prints the same:
//!
//! ```text
//! syntax tree ─ analyze ─▶ Node, with types ─ print ─▶ text, with all or only necessary parentheses
//! ```
//!
//! A definition that no longer binds, or has syntax without a rule here, is printed as stored.

mod analyze;
mod node;
mod print;
mod query;

use pyralog_types::SqlError;
use sqlparser::ast::Statement;

use self::analyze::Analyzer;
use self::print::Printer;
use crate::catalog::{SearchPath, Table, View};
use crate::expression::TypedExpression;
use crate::expression::bind::{Binder, Clause, Collected, ExpressionBinder};
use crate::query::{Context, Scope, ScopeRelation, depth, table_columns, tokenize};
use crate::session::Environment;
use crate::stack::with_depth;
use crate::syntax::parse_expression;

/// Returns an expression of a table as `pg_get_expr` does. `is_pretty` leaves out parentheses that
/// it does not need.
pub fn deparse_expression(
    text: &str,
    table: Option<&Table>,
    is_pretty: bool,
    environment: &Environment<'_>,
) -> String {
    let deparsed = with_depth_of(text, || {
        let node = analyze_expression(text, table, environment)?;
        let mut printer = Printer::new(is_pretty);
        printer.expression(&node, false);
        Ok(printer.into_text())
    });
    deparsed.unwrap_or_else(|_| text.to_owned())
}

/// Runs a recursion over the syntax tree of a text.
fn with_depth_of(
    text: &str,
    run: impl FnOnce() -> Result<String, SqlError>,
) -> Result<String, SqlError> {
    with_depth(depth(&tokenize(text)?), run)
}

fn analyze_expression(
    text: &str,
    table: Option<&Table>,
    environment: &Environment<'_>,
) -> Result<node::Node, SqlError> {
    let expr = parse_expression(text)?;
    let columns = table.map(table_columns).unwrap_or_default();
    let relation = ScopeRelation {
        name: "".into(),
        schema: None,
        columns: columns.clone(),
        table: None,
    };
    let scope = Scope {
        relations: &[relation],
        columns: &columns,
        parent: None,
        ctes: None,
    };
    let schema = table.and_then(|table| environment.catalog.schema(table.schema));
    let path = schema.map(|schema| SearchPath::new(vec![schema.name.clone()]));
    let own = Environment {
        search_path: path.as_ref().unwrap_or(environment.search_path),
        ..*environment
    };
    let binder = Binder {
        printed_path: Some(environment.search_path),
        ..Binder::of_definition(&own)
    };
    let mut collected = Collected::default();
    let mut analyzer = Analyzer {
        binder: ExpressionBinder {
            binder: &binder,
            scope: &scope,
            clause: Clause::Select,
            collected: &mut collected,
            windows: &[],
        },
        has_prefix: false,
    };
    Ok(analyzer.analyze(&expr)?.node)
}

/// Returns the query of a view as `pg_get_viewdef` does.
pub fn deparse_view(view: &View, is_pretty: bool, environment: &Environment<'_>) -> String {
    let deparsed = with_depth_of(&view.query, || {
        let query = analyze_view(view, environment)?;
        let mut printer = Printer::new(is_pretty);
        printer.query(&query, 0);
        Ok(printer.into_text())
    });
    deparsed.unwrap_or_else(|_| format!(" {}", view.query)) + ";"
}

fn analyze_view(view: &View, environment: &Environment<'_>) -> Result<node::Query, SqlError> {
    let printed_path = Some(environment.search_path);
    let environment = Environment {
        search_path: &view.search_path,
        ..*environment
    };
    let statements = crate::query::parse(&view.query)?;
    let Some(Statement::Query(query)) = statements.first() else {
        return Err(SqlError::unsupported("this view"));
    };
    let binder = Binder {
        printed_path,
        ..Binder::of_definition(&environment)
    };
    let context = Context {
        binder: &binder,
        outer: None,
        ctes: None,
    };
    let mut analyzed = query::analyze_query(&context, query)?;
    analyzed.rename_columns(&view.columns);
    Ok(analyzed)
}

/// Expression with its type.
struct Typed {
    node: node::Node,
    value: TypedExpression,
}
