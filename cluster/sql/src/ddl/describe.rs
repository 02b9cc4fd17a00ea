//! Facts that follow from the texts of definitions, for the system catalogue.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Ident, ObjectName as AstName, Visit, Visitor};

use super::{name, text};
use crate::catalog::{
    Catalog, ColumnPosition, IndexColumn, IndexTerm, ObjectId, ObjectName, SearchPath, Table, View,
};
use crate::syntax::{parse_expression, parse_query, to_name};

/// Returns the names that the columns of an index have.
pub fn index_column_names(table: &Table, columns: &[IndexColumn]) -> Vec<String> {
    let terms = columns.iter().map(|column| match &column.term {
        IndexTerm::Column(position) => {
            let name = &table.columns[position.to_index()].name;
            Some(Expr::Identifier(Ident::with_quote('"', &**name)))
        }
        IndexTerm::Expression(text, _) => parse_expression(text).ok(),
    });
    let unknown = || Expr::Identifier(Ident::new("expr"));
    let terms: Vec<_> = terms.map(|term| term.unwrap_or_else(unknown)).collect();
    name::index_column_names(&terms.iter().collect::<Vec<_>>())
}

/// Returns the columns that an expression of a table uses, in their order.
pub fn expression_columns(table: &Table, expression: &str) -> Vec<ColumnPosition> {
    let names = parse_expression(expression).map(|expr| text::column_names(&expr));
    let names = names.unwrap_or_default().into_iter();
    let columns = names.filter_map(|name| Some(table.find_column(&name)?.0));
    let mut columns: Vec<_> = columns.collect();
    columns.sort_unstable();
    columns
}

/// Collects the relations that a query names.
struct Relations<'a> {
    catalog: &'a Catalog,
    search_path: &'a SearchPath,
    found: Vec<ObjectId>,
}

impl Visitor for Relations<'_> {
    type Break = ();

    fn pre_visit_relation(&mut self, name: &AstName) -> ControlFlow<()> {
        let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident());
        let own = parts.next().and_then(|name| to_name(name).ok());
        let schema = parts.next().and_then(|schema| to_name(schema).ok());
        let name = own.map(|name| ObjectName { schema, name });
        let found = name.and_then(|name| self.catalog.find_relation_id(&name, self.search_path));
        self.found
            .extend(found.filter(|found| !self.found.contains(found)));
        ControlFlow::Continue(())
    }
}

/// Returns the relations that the query of a view names, each once.
pub fn view_relations(view: &View, catalog: &Catalog) -> Vec<ObjectId> {
    let mut relations = Relations {
        catalog,
        search_path: &view.search_path,
        found: Vec::new(),
    };
    if let Ok(query) = parse_query(&view.query) {
        let _ = Visit::visit(&query, &mut relations);
    }
    relations.found
}
