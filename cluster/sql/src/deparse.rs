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
mod call;
mod from;
mod namespace;
mod node;
mod predicate;
mod print;
mod query;

use pyralog_parser::ast;
use pyralog_parser::{parse_expression, parse_query};
use pyralog_types::SqlError;

use self::analyze::Analyzer;
use self::namespace::Namespace;
use self::print::Printer;
use crate::catalog::{SearchPath, Table, View};
use crate::expression::bind::Binder;
use crate::query::{Context, Locking, Scope, table_columns};
use crate::session::{Environment, ScratchPlans};
use crate::stack::with_depth;

/// Returns an expression of a table as `pg_get_expr` does. `is_pretty` leaves out parentheses that
/// it does not need.
pub fn deparse_expression(
    text: &str,
    table: Option<&Table>,
    is_pretty: bool,
    environment: &Environment<'_>,
) -> String {
    let _scratch = ScratchPlans::new(environment.session);
    let deparsed = parse_expression(text).and_then(|expr| {
        with_depth(expr.depth(), || {
            let node = analyze_expression(&expr, table, environment)?;
            let mut printer = Printer::new(is_pretty);
            printer.expression(&node, false);
            Ok(printer.into_text())
        })
    });
    deparsed.unwrap_or_else(|_| text.to_owned())
}

fn analyze_expression(
    expr: &ast::Expr,
    table: Option<&Table>,
    environment: &Environment<'_>,
) -> Result<node::Node, SqlError> {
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
    let context = Context {
        binder: &binder,
        outer: None,
        ctes: None,
        locking: Locking::default(),
    };
    let columns = table.map(table_columns).unwrap_or_default();
    let analyzer = Analyzer {
        context,
        scope: &Scope {
            columns: &columns,
            ..context.empty_scope()
        },
        namespace: &Namespace::default(),
    };
    Ok(analyzer.analyze(expr)?.node)
}

/// Returns the query of a view as `pg_get_viewdef` does. Output columns and relations share a line as far as they
/// end before `wrap_column`.
pub fn deparse_view(
    view: &View,
    is_pretty: bool,
    wrap_column: usize,
    environment: &Environment<'_>,
) -> String {
    let _scratch = ScratchPlans::new(environment.session);
    let deparsed = parse_query(&view.query).and_then(|query| {
        with_depth(query.depth(), || {
            let query = analyze_view(view, &query, environment)?;
            let mut printer = Printer {
                wrap_column,
                ..Printer::new(is_pretty)
            };
            printer.query(&query, true);
            Ok(printer.into_text())
        })
    });
    // In a shared database, the text may be anything. A dump must not run it as statements.
    let as_stored = |_| match parse_query(&view.query) {
        Ok(query) => format!(" {query}"),
        Err(_) => " SELECT 'the query of this view is invalid'::text::integer".to_owned(),
    };
    deparsed.unwrap_or_else(as_stored) + ";"
}

fn analyze_view(
    view: &View,
    query: &ast::Query,
    environment: &Environment<'_>,
) -> Result<node::Query, SqlError> {
    let printed_path = Some(environment.search_path);
    let environment = Environment {
        search_path: &view.search_path,
        ..*environment
    };
    let binder = Binder {
        printed_path,
        ..Binder::of_definition(&environment)
    };
    let context = Context {
        binder: &binder,
        outer: None,
        ctes: None,
        locking: Locking::default(),
    };
    let analyzer = Analyzer {
        context,
        scope: &context.empty_scope(),
        namespace: &Namespace::default(),
    };
    let mut node = analyzer.subquery(query)?;
    node.rename_columns(&view.columns);
    Ok(node)
}
