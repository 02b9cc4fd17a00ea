//! Queries of views: they keep their columns and relations when others are added or renamed.

use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_types::SqlError;
use sqlparser::ast::{
    Expr, GroupByExpr, Ident, JoinConstraint, JoinOperator, ObjectName as AstName, Query, Select,
    SelectItem, SelectItemQualifiedWildcardKind, SetExpr, Table as AstTable, TableAlias,
    TableAliasColumnDef, TableFactor, Visit, VisitMut, Visitor, VisitorMut,
    WildcardAdditionalOptions,
};

use super::change::Change;
use crate::catalog::{Catalog, Name, ObjectId, ObjectName, Relation, SearchPath, View};
use crate::expression::bind::identifier;
use crate::expression::parse_object_name;
use crate::query::{history_table_mut, prepare_query, prepare_view, query_text};
use crate::session::Environment;
use crate::syntax::{parse_query, to_name};

fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

/// Returns a query in which `*` is replaced by the current columns.
pub(super) fn expand_wildcards(
    query: &Query,
    environment: &Environment<'_>,
) -> Result<Query, SqlError> {
    let mut expanded = query.clone();
    let empty = SetExpr::Table(Box::new(AstTable {
        table_name: None,
        schema_name: None,
    }));
    let mut body = std::mem::replace(&mut *expanded.body, empty);
    expand_body(&mut body, &expanded, environment)?;
    *expanded.body = body;
    Ok(expanded)
}

/// Returns a query in which the names of relations have their schemas. Otherwise, a later relation in
/// another schema of the search path could take the place of one of them.
pub(super) fn name_schemas(mut query: Query, environment: &Environment<'_>) -> Query {
    let mut ctes = CteNames(Vec::new());
    let _ = Visit::visit(&query, &mut ctes);
    let mut names = SchemaNames {
        environment,
        ctes: ctes.0,
    };
    let _ = VisitMut::visit(&mut query, &mut names);
    query
}

/// Collects the names of all `WITH` queries.
struct CteNames(Vec<String>);

impl Visitor for CteNames {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let ctes = query.with.iter().flat_map(|with| &with.cte_tables);
        self.0.extend(ctes.map(|cte| identifier(&cte.alias.name)));
        ControlFlow::Continue(())
    }
}

/// Adds schemas to the names of relations, except those that a `WITH` query may have.
struct SchemaNames<'a> {
    environment: &'a Environment<'a>,
    ctes: Vec<String>,
}

impl SchemaNames<'_> {
    fn full_name(&self, name: Name) -> Option<AstName> {
        let Environment {
            catalog,
            search_path,
            ..
        } = self.environment;
        let found = ObjectName { schema: None, name };
        let found = catalog.find_relation(&found, search_path)?;
        let schema = catalog.schema(found.schema())?;
        let parts = vec![quoted(&schema.name), quoted(found.name())];
        Some(AstName::from(parts))
    }
}

impl VisitorMut for SchemaNames<'_> {
    type Break = ();

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let Some(table) = history_table_mut(factor)
            && let Some(ObjectName { schema: None, name }) = parse_object_name(table)
            && let Some(full) = self.full_name(name)
        {
            *table = full.to_string();
        }
        if let TableFactor::Table {
            name, args: None, ..
        } = factor
            && let [part] = name.0.as_slice()
            && let Some(own) = part.as_ident()
            && !self.ctes.contains(&identifier(own))
            && let Ok(own) = to_name(own)
            && let Some(full) = self.full_name(own)
        {
            *name = full;
        }
        ControlFlow::Continue(())
    }
}

/// Replaces `*` in each `SELECT`. `outer` has the `WITH` queries that it can use.
fn expand_body(
    body: &mut SetExpr,
    outer: &Query,
    environment: &Environment<'_>,
) -> Result<(), SqlError> {
    match body {
        SetExpr::Select(select) => expand_select(select, outer, environment),
        SetExpr::SetOperation { left, right, .. } => {
            expand_body(left, outer, environment)?;
            expand_body(right, outer, environment)
        }
        SetExpr::Query(query) => {
            let mut inner = outer.clone();
            match (&mut inner.with, &query.with) {
                (Some(outer), Some(own)) => outer.cte_tables.extend(own.cte_tables.clone()),
                (with @ None, Some(own)) => *with = Some(own.clone()),
                (_, None) => {}
            }
            expand_body(&mut query.body, &inner, environment)
        }
        _ => Ok(()),
    }
}

fn expand_select(
    select: &mut Select,
    outer: &Query,
    environment: &Environment<'_>,
) -> Result<(), SqlError> {
    let is_wildcard = |item: &SelectItem| {
        matches!(
            item,
            SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)
        )
    };
    if !select.projection.iter().any(is_wildcard) {
        return Ok(());
    }
    let mut query = outer.clone();
    *query.body = SetExpr::Select(Box::new(select.clone()));
    let relations = relation_names(select);
    let mut items = Vec::new();
    for item in &select.projection {
        let names = match (item, &relations) {
            (SelectItem::Wildcard(_), Some(relations)) => relations.clone(),
            (SelectItem::Wildcard(_), None) => {
                // Relations share columns. Their names are unique, as in the view.
                let columns = columns_of(&query, item.clone(), environment)?;
                let columns = columns.iter().map(|column| quoted(column));
                items.extend(
                    columns.map(|column| SelectItem::UnnamedExpr(Expr::Identifier(column))),
                );
                continue;
            }
            (
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _),
                _,
            ) => match name.0.last().and_then(|part| part.as_ident()) {
                Some(name) => vec![quoted(&identifier(name))],
                None => Vec::new(),
            },
            _ => {
                items.push(item.clone());
                continue;
            }
        };
        for name in names {
            let all = SelectItem::QualifiedWildcard(
                SelectItemQualifiedWildcardKind::ObjectName(AstName::from(vec![name.clone()])),
                WildcardAdditionalOptions::default(),
            );
            for column in columns_of(&query, all, environment)? {
                let parts = vec![name.clone(), quoted(&column)];
                items.push(SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)));
            }
        }
    }
    select.projection = items;
    Ok(())
}

/// Returns the names of the relations in `FROM`; `None` if some have none, or share columns.
fn relation_names(select: &Select) -> Option<Vec<Ident>> {
    let name = |factor: &TableFactor| match factor {
        TableFactor::Table { name, alias, .. } => {
            let last = name.0.last()?.as_ident()?;
            let name = alias.as_ref().map_or(last, |alias| &alias.name);
            Some(quoted(&identifier(name)))
        }
        TableFactor::Derived {
            alias: Some(alias), ..
        }
        | TableFactor::Function {
            alias: Some(alias), ..
        }
        | TableFactor::UNNEST {
            alias: Some(alias), ..
        } => Some(quoted(&identifier(&alias.name))),
        _ => None,
    };
    let mut names = Vec::new();
    for item in &select.from {
        names.push(name(&item.relation)?);
        for join in &item.joins {
            let (JoinOperator::Join(constraint)
            | JoinOperator::Inner(constraint)
            | JoinOperator::CrossJoin(constraint)
            | JoinOperator::Left(constraint)
            | JoinOperator::LeftOuter(constraint)
            | JoinOperator::Right(constraint)
            | JoinOperator::RightOuter(constraint)
            | JoinOperator::FullOuter(constraint)) = &join.join_operator
            else {
                return None;
            };
            if matches!(
                constraint,
                JoinConstraint::Using(_) | JoinConstraint::Natural
            ) {
                return None;
            }
            names.push(name(&join.relation)?);
        }
    }
    Some(names)
}

/// Returns the columns that an item of a query stands for.
fn columns_of(
    query: &Query,
    item: SelectItem,
    environment: &Environment<'_>,
) -> Result<Vec<String>, SqlError> {
    let mut query = query.clone();
    (query.order_by, query.limit_clause, query.fetch) = (None, None, None);
    if let SetExpr::Select(select) = &mut *query.body {
        select.projection = vec![item];
        (select.selection, select.having, select.distinct) = (None, None, None);
        select.group_by = GroupByExpr::Expressions(Vec::new(), Vec::new());
    }
    let prepared = prepare_query(&query, &[], environment)?;
    let columns = prepared.columns().iter();
    Ok(columns.map(|column| column.name.to_string()).collect())
}

/// Replaces the name of a relation. Aliases keep its old name, and those of its columns.
struct Renamer<'a> {
    catalog: &'a Catalog,
    search_path: &'a SearchPath,
    relation: ObjectId,
    new_name: &'a AstName,
    old_columns: Option<&'a [Name]>,
    is_changed: bool,
}

impl VisitorMut for Renamer<'_> {
    type Break = ();

    fn post_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let Some(table) = history_table_mut(factor)
            && let Some(name) = parse_object_name(table)
            && self.catalog.find_relation_id(&name, self.search_path) == Some(self.relation)
        {
            *table = self.new_name.to_string();
            self.is_changed = true;
        }
        let TableFactor::Table {
            name,
            alias,
            args: None,
            ..
        } = factor
        else {
            return ControlFlow::Continue(());
        };
        let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident());
        let Some(last) = parts.next().cloned() else {
            return ControlFlow::Continue(());
        };
        let schema = parts.next().and_then(|schema| to_name(schema).ok());
        let Ok(own) = to_name(&last) else {
            return ControlFlow::Continue(());
        };
        let found = ObjectName { schema, name: own };
        let found = self.catalog.find_relation_id(&found, self.search_path);
        if found != Some(self.relation) {
            return ControlFlow::Continue(());
        }
        self.is_changed = true;
        *name = self.new_name.clone();
        let alias = alias.get_or_insert_with(|| TableAlias {
            explicit: true,
            name: last,
            columns: Vec::new(),
            at: None,
        });
        if let Some(columns) = self.old_columns.filter(|_| alias.columns.is_empty()) {
            let columns = columns.iter().map(|column| TableAliasColumnDef {
                name: quoted(column),
                data_type: None,
            });
            alias.columns = columns.collect();
        }
        ControlFlow::Continue(())
    }
}

/// Finds a relation among those that a query names.
struct RelationFinder<'a> {
    catalog: &'a Catalog,
    search_path: &'a SearchPath,
    relation: ObjectId,
}

impl Visitor for RelationFinder<'_> {
    type Break = ();

    fn pre_visit_relation(&mut self, name: &AstName) -> ControlFlow<()> {
        let mut parts = name.0.iter().rev().filter_map(|part| part.as_ident());
        let own = parts.next().and_then(|name| to_name(name).ok());
        let schema = parts.next().and_then(|schema| to_name(schema).ok());
        let found = own.and_then(|name| {
            let name = ObjectName { schema, name };
            self.catalog.find_relation_id(&name, self.search_path)
        });
        if found == Some(self.relation) {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    }
}

impl Change<'_> {
    /// Reports whether the query of a view names a relation.
    pub(super) fn uses_relation(&self, view: &View, relation: ObjectId) -> bool {
        let mut finder = RelationFinder {
            catalog: &self.catalog,
            search_path: &view.search_path,
            relation,
        };
        parse_query(&view.query).is_ok_and(|query| Visit::visit(&query, &mut finder).is_break())
    }

    /// Returns all views.
    fn views(&self) -> Vec<Arc<View>> {
        let relations = self.catalog.relations();
        let views = relations.filter_map(|relation| match relation {
            Relation::View(view) => Some(Arc::clone(view)),
            _ => None,
        });
        views.collect()
    }

    /// Returns the views whose queries the change has made invalid.
    pub(super) fn broken_views(&self) -> Vec<Arc<View>> {
        let base = self.base_environment();
        let mut broken = self.views_without(&self.catalog);
        broken.retain(|view| match base.catalog.relation(view.id) {
            Some(Relation::View(before)) => prepare_view(before, base).is_ok(),
            _ => true,
        });
        broken
    }

    /// Returns the views whose queries are not valid with another catalogue.
    pub(super) fn views_without(&self, catalog: &Catalog) -> Vec<Arc<View>> {
        let environment = Environment {
            catalog,
            ..self.environment()
        };
        let is_broken = |view: &Arc<View>| prepare_view(view, &environment).is_err();
        self.views().into_iter().filter(is_broken).collect()
    }

    /// Changes the views that use a relation after it, or one of its columns, got another name.
    /// `old` is the catalogue from before.
    pub(super) fn rename_in_views(
        &mut self,
        relation: ObjectId,
        old: &Catalog,
        old_columns: Option<&[Name]>,
    ) -> Result<(), SqlError> {
        let Some(found) = self.catalog.relation(relation) else {
            return Ok(());
        };
        let schema = self.catalog.schema(found.schema());
        let schema = schema.map_or_else(Name::public, |schema| schema.name.clone());
        let new_name = AstName::from(vec![quoted(&schema), quoted(found.name())]);
        for view in self.views() {
            let mut query = parse_query(&view.query)?;
            let mut renamer = Renamer {
                catalog: old,
                search_path: &view.search_path,
                relation,
                new_name: &new_name,
                old_columns,
                is_changed: false,
            };
            let _ = VisitMut::visit(&mut query, &mut renamer);
            if renamer.is_changed {
                let mut view = (*view).clone();
                view.query = query_text(&query);
                self.put_relation(view.into())?;
            }
        }
        Ok(())
    }
}
