//! Queries of views: they keep their meaning when relations and columns change.
//!
//! A view stores text in which all names are [resolved](resolve_names). When one of its relations changes
//! later, an alias keeps the names that the text uses, and hides new columns that could take their place.

use std::collections::BTreeSet;
use std::sync::Arc;

use pyralog_parser::ast::{Alias, Expr, ExprKind, FromItem, FromSource, JoinCondition, Query};
use pyralog_parser::visit::{self, Visit, VisitMut};
use pyralog_parser::{parse_query, quote_identifier};
use pyralog_types::SqlError;

use super::change::Change;
use crate::catalog::{Catalog, Name, ObjectId, ObjectName, Relation, View};
use crate::expression::parse_object_name;
use crate::query::{history_table_mut, prepare_view, resolve_names};
use crate::session::Environment;

/// Returns the text that a view stores for its query.
pub(super) fn stored_query(
    query: &Query,
    environment: &Environment<'_>,
) -> Result<String, SqlError> {
    let mut query = query.clone();
    resolve_names(&mut query, environment)?;
    let catalog = environment.catalog;
    // The binder knows the table of `history` only as a value.
    for_each_relation(&mut query, |name, item| {
        if history_table_mut(&mut item.source).is_some()
            && let Some(table) = catalog.find_relation(name, environment.search_path)
        {
            set_name(item, &full_name(table, catalog));
        }
    });
    let text = query.to_string();
    // The names may have made it too long.
    parse_query(&text)?;
    Ok(text)
}

fn full_name(relation: &Relation, catalog: &Catalog) -> ObjectName {
    ObjectName {
        schema: catalog
            .schema(relation.schema())
            .map(|schema| schema.name.clone()),
        name: relation.name().clone(),
    }
}

/// Passes each relation and call of `history` to `visit`, with the name in it.
fn for_each_relation(query: &mut Query, visit: impl FnMut(&ObjectName, &mut FromItem)) {
    struct Relations<F>(F);

    impl<F: FnMut(&ObjectName, &mut FromItem)> VisitMut for Relations<F> {
        fn visit_from_item(&mut self, item: &mut FromItem) {
            visit::walk_from_item_mut(self, item);
            let name = match &mut item.source {
                FromSource::Relation { name, .. } => Some(name.clone()),
                source => history_table_mut(source).and_then(|text| parse_object_name(text)),
            };
            if let Some(name) = name {
                self.0(&name, item);
            }
        }
    }

    Relations(visit).visit_query(query);
}

/// Replaces the name of a relation, or of the table of `history`.
pub(super) fn set_name(item: &mut FromItem, new: &ObjectName) {
    if let FromSource::Relation { name, .. } = &mut item.source {
        name.clone_from(new);
    } else if let Some(text) = history_table_mut(&mut item.source) {
        let parts: Vec<_> = new
            .schema
            .iter()
            .chain([&new.name])
            .map(|part| quote_identifier(part))
            .collect();
        *text = parts.join(".");
    }
}

/// Names by which queries know a relation.
#[derive(PartialEq)]
struct RelationNames {
    name: ObjectName,
    /// Columns by their positions; `None` for dropped ones.
    columns: Vec<Option<Name>>,
}

impl RelationNames {
    fn of(relation: &Relation, catalog: &Catalog) -> Self {
        let columns = match relation {
            Relation::Table(table) => table
                .columns
                .iter()
                .map(|column| (!column.is_dropped).then(|| column.name.clone()))
                .collect(),
            Relation::View(view) => view.columns.iter().cloned().map(Some).collect(),
            Relation::Sequence(_) => Vec::new(),
        };
        Self {
            name: full_name(relation, catalog),
            columns,
        }
    }

    /// Makes an item of `FROM` mean with the new names what it meant with these.
    fn adapt(&self, new: &Self, item: &mut FromItem, used: &UsedNames) {
        let history = history_table_mut(&mut item.source).and(Name::new("history").ok());
        let mut alias = item.alias.take().unwrap_or_else(|| Alias {
            name: history.clone().unwrap_or_else(|| self.name.name.clone()),
            columns: Vec::new(),
        });
        let mut given = std::mem::take(&mut alias.columns).into_iter();
        let mut defaults = Vec::new();
        for (position, column) in new.columns.iter().enumerate() {
            let old = self.columns.get(position).cloned().flatten();
            let known = old.map(|old| given.next().unwrap_or(old));
            if let Some(column) = column {
                alias
                    .columns
                    .push(known.unwrap_or_else(|| used.free_name(column, &alias.columns)));
                defaults.push(column);
            }
        }
        // `history` has further columns.
        alias.columns.extend(given);
        while alias
            .columns
            .last()
            .is_some_and(|last| defaults.get(alias.columns.len() - 1) == Some(&last))
        {
            alias.columns.pop();
        }
        set_name(item, &new.name);
        if !alias.columns.is_empty() || alias.name != *history.as_ref().unwrap_or(&new.name.name) {
            item.alias = Some(alias);
        }
    }
}

/// Names of columns in a query.
#[derive(Default)]
struct UsedNames {
    unqualified: BTreeSet<Name>,
    qualified: BTreeSet<Name>,
    /// Set if a qualifier can mean several tables.
    has_join_alias: bool,
}

impl UsedNames {
    /// Returns a name for a new column that nothing in the query can mean.
    fn free_name(&self, name: &Name, others: &[Name]) -> Name {
        let is_taken = |name: &Name| {
            others.contains(name)
                || self.unqualified.contains(name)
                || self.has_join_alias && self.qualified.contains(name)
        };
        let stem = &name[..name.floor_char_boundary(50)];
        let numbered =
            (1..u32::MAX).filter_map(|number| Name::new(&format!("{stem}_{number}")).ok());
        std::iter::once(name.clone())
            .chain(numbered)
            .find(|name| !is_taken(name))
            .expect("a query has fewer names")
    }
}

impl Visit for UsedNames {
    fn visit_expr(&mut self, expr: &Expr) {
        match &expr.kind {
            ExprKind::Column(names) if names.len() == 1 => self.unqualified.extend(names.clone()),
            ExprKind::Column(names) => self.qualified.extend(names.last().cloned()),
            _ => visit::walk_expr(self, expr),
        }
    }

    fn visit_from_item(&mut self, item: &FromItem) {
        if let FromSource::Join(join) = &item.source {
            self.has_join_alias |= item.alias.is_some();
            if let JoinCondition::Using { columns, .. } = &join.condition {
                self.unqualified.extend(columns.clone());
            }
        }
        visit::walk_from_item(self, item);
    }
}

impl Change<'_> {
    /// Reports whether the query of a view names a relation.
    pub(super) fn uses_relation(&self, view: &View, relation: ObjectId) -> bool {
        let mut is_used = false;
        if let Ok(mut query) = parse_query(&view.query) {
            for_each_relation(&mut query, |name, _| {
                is_used |= self.catalog.find_relation_id(name, &view.search_path) == Some(relation);
            });
        }
        is_used
    }

    /// Returns the views whose queries the change has made invalid.
    pub(super) fn broken_views(&self, ignored: &[ObjectId]) -> Vec<Arc<View>> {
        let base = self.base_environment();
        let mut broken = self.views_without(&self.catalog, ignored);
        broken.retain(|view| match base.catalog.relation(view.id) {
            Some(Relation::View(before)) => prepare_view(before, base).is_ok(),
            _ => true,
        });
        broken
    }

    /// Returns the views whose queries are not valid with another catalogue.
    pub(super) fn views_without(&self, catalog: &Catalog, ignored: &[ObjectId]) -> Vec<Arc<View>> {
        let environment = Environment {
            catalog,
            ..self.environment()
        };
        views(catalog)
            .filter(|view| !ignored.contains(&view.id) && prepare_view(view, &environment).is_err())
            .cloned()
            .collect()
    }

    /// Returns the views that need another text when a relation gets this definition.
    pub(super) fn adapted_views(&self, relation: &Relation) -> Result<Vec<View>, SqlError> {
        let mut adapted = Vec::new();
        let Some(old) = self.catalog.relation(relation.id()) else {
            return Ok(adapted);
        };
        let [old, new] = [old, relation].map(|relation| RelationNames::of(relation, &self.catalog));
        if old == new {
            return Ok(adapted);
        }
        for view in views(&self.catalog).filter(|view| view.id != relation.id()) {
            self.environment().session.charge_binding(&view.query)?;
            // In a shared database, a view may have any text.
            let Ok(mut query) = parse_query(&view.query) else {
                continue;
            };
            let before = query.to_string();
            let mut used = UsedNames::default();
            used.visit_query(&query);
            for_each_relation(&mut query, |name, item| {
                if *name == old.name {
                    old.adapt(&new, item, &used);
                }
            });
            let query = query.to_string();
            if query != before {
                adapted.push(View {
                    query,
                    ..(**view).clone()
                });
            }
        }
        Ok(adapted)
    }
}

fn views(catalog: &Catalog) -> impl Iterator<Item = &Arc<View>> {
    catalog.relations().filter_map(|relation| match relation {
        Relation::View(view) => Some(view),
        _ => None,
    })
}
