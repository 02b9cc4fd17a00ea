//! Queries whose names do not depend on relations and columns that are created later.
//!
//! The binder records what each name means, by the address of its node in the syntax tree. Then the
//! nodes are replaced: relations get their schemas, columns their relations, and `*` and `NATURAL`
//! become lists.

use std::cell::RefCell;
use std::collections::BTreeMap;

use pyralog_parser::ast::{
    Expr, ExprKind, FromItem, FromSource, JoinCondition, JoinType, Literal, Query, QueryBody,
    SelectItem,
};
use pyralog_parser::visit::{self, VisitMut};
use pyralog_types::{Name, ObjectName, SqlError};

use super::Context;
use crate::expression::bind::Binder;
use crate::query::Locking;
use crate::query::scope::{Scope, ScopeColumn};
use crate::session::Environment;

/// Meanings of the names of a query.
#[derive(Default)]
pub(crate) struct ResolvedNames {
    schemas: RefCell<BTreeMap<usize, Name>>,
    /// Qualified names of columns.
    columns: RefCell<BTreeMap<usize, Vec<Name>>>,
    /// Qualified names of the columns of `*`.
    expansions: RefCell<BTreeMap<usize, Vec<Vec<Name>>>>,
    /// Columns of `NATURAL`.
    common_columns: RefCell<BTreeMap<usize, Vec<Name>>>,
}

/// Replaces the names in a query by what they mean now.
pub(crate) fn resolve_names(
    query: &mut Query,
    environment: &Environment<'_>,
) -> Result<(), SqlError> {
    let mut resolved = ResolvedNames::default();
    let binder = Binder {
        resolved: Some(&resolved),
        ..Binder::new(environment, Vec::new())
    };
    let context = Context {
        binder: &binder,
        outer: None,
        ctes: None,
        locking: Locking::default(),
    };
    context.bind_query(query)?;
    resolved.visit_query(query);
    Ok(())
}

fn address<T>(node: &T) -> usize {
    std::ptr::from_ref(node).addr()
}

fn qualified_name(scope: &Scope<'_>, distance: usize, column: &ScopeColumn) -> Option<Vec<Name>> {
    let mut names = scope.qualifier_of(distance, column)?;
    names.push(Name::new(&column.name).ok()?);
    Some(names)
}

impl ResolvedNames {
    pub(super) fn add_schema(&self, relation: &ObjectName, schema: &Name) {
        self.schemas
            .borrow_mut()
            .insert(address(relation), schema.clone());
    }

    pub(super) fn add_common_columns(&self, condition: &JoinCondition, names: &[Name]) {
        self.common_columns
            .borrow_mut()
            .insert(address(condition), names.to_vec());
    }

    /// Records the relation of a column.
    pub(crate) fn add_column(&self, names: &[Name], scope: &Scope<'_>) {
        if let Some((name, qualifier)) = names.split_last()
            && let Ok((distance, column)) = scope.locate_column(qualifier, name)
            && let Some(qualified) = qualified_name(scope, distance, column)
        {
            self.columns
                .borrow_mut()
                .insert(address(&names[0]), qualified);
        }
    }

    /// Records the columns of `*`, `t.*` or `(t).*`.
    pub(crate) fn add_expansion(&self, expr: &Expr, scope: &Scope<'_>) -> Result<(), SqlError> {
        let root = match &expr.kind {
            ExprKind::Indirection(root, steps) if steps.len() == 1 => root,
            _ => expr,
        };
        let qualifier = match &root.kind {
            ExprKind::Wildcard(qualifier) => qualifier,
            ExprKind::Column(names)
                if names.len() == 1 && scope.locate_column(&[], &names[0]).is_err() =>
            {
                names
            }
            _ => return Ok(()),
        };
        let (distance, columns) = scope.locate_columns(qualifier)?;
        let names: Option<_> = columns
            .into_iter()
            .map(|column| qualified_name(scope, distance, column))
            .collect();
        let names = names.ok_or_else(|| {
            SqlError::unsupported("* over columns with ambiguous names in a view")
        })?;
        self.expansions.borrow_mut().insert(address(expr), names);
        Ok(())
    }

    /// Replaces each `*` in a list by its columns. This moves the items, so they are visited before.
    fn expand<T>(&mut self, list: &mut Vec<T>, expr_of: fn(&T) -> &Expr, item_of: fn(Expr) -> T) {
        let expansions = self.expansions.get_mut();
        let found: Vec<_> = list
            .iter()
            .map(|item| expansions.remove(&address(expr_of(item))))
            .collect();
        for (item, columns) in std::mem::take(list).into_iter().zip(found) {
            match columns {
                Some(columns) => list.extend(
                    columns
                        .into_iter()
                        .map(|names| item_of(ExprKind::Column(names).into())),
                ),
                None => list.push(item),
            }
        }
    }
}

impl VisitMut for ResolvedNames {
    fn visit_expr(&mut self, expr: &mut Expr) {
        visit::walk_expr_mut(self, expr);
        match &mut expr.kind {
            ExprKind::Column(names) => {
                if let Some(qualified) = self.columns.get_mut().remove(&address(&names[0])) {
                    *names = qualified;
                }
            }
            ExprKind::Row {
                fields,
                has_keyword,
            } => {
                self.expand(fields, |field| field, |field| field);
                *has_keyword |= fields.len() < 2;
            }
            _ => {}
        }
    }

    fn visit_query(&mut self, query: &mut Query) {
        visit::walk_query_mut(self, query);
        match &mut query.body {
            QueryBody::Select(select) => self.expand(
                &mut select.items,
                |item| &item.expr,
                |expr| SelectItem { expr, alias: None },
            ),
            QueryBody::Values(rows) => {
                for row in rows {
                    self.expand(row, |value| value, |value| value);
                }
            }
            QueryBody::SetOperation { .. } => {}
        }
    }

    fn visit_from_item(&mut self, item: &mut FromItem) {
        visit::walk_from_item_mut(self, item);
        match &mut item.source {
            FromSource::Relation { name, .. } => {
                if let Some(schema) = self.schemas.get_mut().remove(&address(&*name)) {
                    name.schema = Some(schema);
                }
            }
            FromSource::Join(join) => {
                join.condition = match self
                    .common_columns
                    .get_mut()
                    .remove(&address(&join.condition))
                {
                    None => return,
                    Some(columns) if !columns.is_empty() => JoinCondition::Using {
                        columns,
                        alias: None,
                    },
                    Some(_) if join.join_type == JoinType::Inner => JoinCondition::Cross,
                    Some(_) => JoinCondition::On(ExprKind::Literal(Literal::Bool(true)).into()),
                };
            }
            _ => {}
        }
    }
}
