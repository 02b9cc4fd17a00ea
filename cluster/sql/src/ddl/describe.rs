//! Facts that follow from the texts of definitions, for the system catalogue.

use pyralog_parser::ast::{Expr, ExprKind, FromItem, FromSource, Literal};
use pyralog_parser::visit::{Visit, walk_from_item};
use pyralog_parser::{parse_expression, parse_query};

use super::{name, text};
use crate::catalog::{
    Catalog, ColumnPosition, IndexColumn, IndexTerm, ObjectId, SearchPath, Table, View,
};

/// Returns the names that the columns of an index have.
pub fn index_column_names(table: &Table, columns: &[IndexColumn]) -> Vec<String> {
    let terms = columns.iter().map(|column| match &column.term {
        IndexTerm::Column(position) => {
            let name = &table.columns[position.to_index()].name;
            Some(text::column_expression(name))
        }
        IndexTerm::Expression(text, _) => parse_expression(text).ok(),
    });
    let unknown = || Expr::from(ExprKind::Literal(Literal::Null));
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

impl Visit for Relations<'_> {
    fn visit_from_item(&mut self, item: &FromItem) {
        if let FromSource::Relation { name, .. } = &item.source
            && let Some(id) = self.catalog.find_relation_id(name, self.search_path)
            && !self.found.contains(&id)
        {
            self.found.push(id);
        }
        walk_from_item(self, item);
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
        relations.visit_query(&query);
    }
    relations.found
}
