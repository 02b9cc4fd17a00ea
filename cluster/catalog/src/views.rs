//! System relations that are views of others.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use pyralog_parser::ast::{ExprKind, Query, QueryBody, SelectItem};
use pyralog_parser::parse_query;
use pyralog_sql::catalog::{Name, SearchPath, View, ViewOptions};

use crate::layout::Layout;

const VIEWS: &str = include_str!("../data/views.sql");

/// Queries by the names of their views.
static QUERIES: LazyLock<BTreeMap<&str, &str>> = LazyLock::new(|| {
    let views = VIEWS.split("CREATE VIEW ").skip(1);
    let views = views.map(|view| {
        let (name, query) = view.split_once(" AS\n").expect("a view has a query");
        (name, query.trim_end().trim_end_matches(';'))
    });
    views.collect()
});

/// Returns the query of a view as it is written.
pub(crate) fn query(layout: &Layout) -> Option<&'static str> {
    let name = format!("{}.{}", layout.schema, layout.name);
    QUERIES.get(name.as_str()).copied()
}

/// Returns the view with a layout, if it has a query.
pub(crate) fn view(layout: &Layout) -> Option<View> {
    let query = query(layout)?;
    let found = output_names(query);
    // The view has all columns of PostgreSQL's, in the same order and with the same types.
    let columns = layout.columns.iter().map(|column| {
        let (name, sql_type) = (column.name, column.sql_type());
        let value = if found.iter().any(|found| found == name) {
            format!("v.\"{name}\"")
        } else if layout.name.starts_with("pg_stat")
            && matches!(column.type_name, "int8" | "float8")
        {
            "0".to_owned()
        } else {
            "NULL".to_owned()
        };
        format!("CAST({value} AS {sql_type}) AS \"{name}\"")
    });
    let columns = columns.collect::<Vec<_>>().join(", ");
    let names = layout.columns.iter();
    let names = names.map(|column| Name::new(column.name).expect("PostgreSQL has the name"));
    Some(View {
        id: layout.id,
        schema: crate::tables::schema_id(layout.schema),
        name: Name::new(layout.name).expect("PostgreSQL has the name"),
        columns: names.collect(),
        query: format!("SELECT {columns} FROM ({query}) AS v"),
        search_path: SearchPath::new(Vec::new()),
        options: ViewOptions::default(),
    })
}

/// Returns the names of the columns of a query.
fn output_names(query: &str) -> Vec<String> {
    let query = parse_query(query).expect("the queries of the views are valid");
    let names = first_items(&query)
        .iter()
        .filter_map(|item| match &item.expr.kind {
            ExprKind::Column(parts) if item.alias.is_none() => parts.last(),
            _ => item.alias.as_ref(),
        });
    names.map(Name::to_string).collect()
}

/// Returns the output columns of the first `SELECT` of a query.
fn first_items(query: &Query) -> &[SelectItem] {
    match &query.body {
        QueryBody::Select(select) => &select.items,
        QueryBody::SetOperation { left, .. } => first_items(left),
        QueryBody::Values(_) => &[],
    }
}
