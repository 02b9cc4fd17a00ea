//! Analysis of queries.

use pyralog_parser::ast::{
    self, Expr, ExprKind, FromSource, GroupItem, Literal, LockStrength, LockWait, QueryBody,
    SetOperator,
};
use pyralog_types::SqlError;

use super::analyze::{Analyzer, Typed, unprintable};
use super::call::order_key;
use super::namespace::{flatten, written_name};
use super::node::{Body, Cte, Group, Item, Node, OrderKey, Query, Select, Subquery, SubqueryKind};
use super::print::{name_list, quoted};
use crate::expression::bind::is_expansion;
use crate::query::{BoundQuery, Context, Level, Plan, bind_subquery, output_name};
use crate::sql_type::SqlType;

/// Returns the index of the output column that a number or name means.
fn find_output<'n>(expr: &Expr, mut names: impl Iterator<Item = &'n str>) -> Option<usize> {
    match &expr.kind {
        ExprKind::Literal(Literal::Integer(number)) => {
            usize::try_from(*number).ok()?.checked_sub(1)
        }
        ExprKind::Column(parts) if parts.len() == 1 => names.position(|name| *name == *parts[0]),
        _ => None,
    }
}

impl Analyzer<'_> {
    /// Analyzes something that may use the columns in scope as outer ones.
    pub(super) fn inside<T>(&self, analyze: impl FnOnce(Analyzer<'_>) -> T) -> T {
        let level = Level::new(self.scope);
        let context = Context {
            outer: Some(&level),
            ..self.context
        };
        analyze(Analyzer {
            context,
            scope: &context.empty_scope(),
            namespace: self.namespace,
        })
    }

    pub(super) fn subquery(&self, query: &ast::Query) -> Result<Query, SqlError> {
        self.inside(|inner| inner.query(query, &[]))
    }

    pub(super) fn sublink(&self, kind: SubqueryKind, query: &ast::Query) -> Result<Node, SqlError> {
        let query = self.subquery(query)?;
        Ok(Node::Subquery(Box::new(Subquery { kind, query })))
    }

    pub(super) fn column_types(&self, query: &ast::Query) -> Result<Vec<SqlType>, SqlError> {
        let bound = bind_subquery(self.context.binder, query, &Level::new(self.scope))?;
        Ok(bound
            .columns
            .into_iter()
            .map(|column| column.sql_type)
            .collect())
    }

    /// Analyzes a query. `types` are those that a set operation gives to literals among its columns.
    fn query(&self, query: &ast::Query, types: &[SqlType]) -> Result<Query, SqlError> {
        let from = match &query.body {
            QueryBody::Select(select) => select.from.as_slice(),
            _ => &[],
        };
        let namespace = self.namespace.with_items(from);
        let named = Analyzer {
            namespace: &namespace,
            ..*self
        };
        let Some(with) = &query.with else {
            return named.body(query, types);
        };
        let mut node = named.with_ctes(with, with.ctes.len(), |inner| inner.body(query, types))?;
        node.is_recursive = with.is_recursive;
        for (index, cte) in with.ctes.iter().enumerate() {
            let visible = if with.is_recursive {
                with.ctes.len()
            } else {
                index
            };
            node.ctes.push(Cte {
                name: quoted(&cte.name) + &name_list(cte.columns.iter().map(|name| &**name)),
                is_materialized: cte.is_materialized,
                query: named.with_ctes(with, visible, |inner| inner.query(&cte.query, &[]))?,
            });
        }
        Ok(node)
    }

    /// Analyzes a query that sees the first `count` queries of a `WITH`.
    fn with_ctes(
        &self,
        with: &ast::With,
        count: usize,
        analyze: impl Fn(Analyzer<'_>) -> Result<Query, SqlError>,
    ) -> Result<Query, SqlError> {
        let visible = ast::With {
            is_recursive: with.is_recursive,
            ctes: with.ctes[..count].to_vec(),
        };
        let mut namespace = self.namespace.clone();
        namespace
            .ctes
            .extend(visible.ctes.iter().map(|cte| &cte.name));
        namespace
            .cte_names
            .extend(with.ctes.iter().map(|cte| &cte.name));
        let mut query = None;
        self.context.bind_with(&visible, &mut |context| {
            query = Some(analyze(Analyzer {
                context: *context,
                scope: &context.empty_scope(),
                namespace: &namespace,
            })?);
            Ok(BoundQuery {
                plan: Plan::one_row(),
                columns: Vec::new(),
            })
        })?;
        query.ok_or_else(unprintable)
    }

    /// Analyzes a query without its `WITH`.
    fn body(&self, query: &ast::Query, types: &[SqlType]) -> Result<Query, SqlError> {
        let mut locks = Vec::new();
        let (body, order) = match &query.body {
            QueryBody::Select(select) => {
                locks = self.locks(&query.locking, &select.from);
                let from = self.relations(&select.from)?;
                let items: Vec<_> = select.from.iter().collect();
                self.with_visible(&select.from, &items, |inner| {
                    let select = inner.select(select, from, types)?;
                    let order = query
                        .order
                        .iter()
                        .map(|key| Ok(order_key(inner.output_key(&key.expr, &select.items)?, key)));
                    let order = order.collect::<Result<_, SqlError>>()?;
                    Ok((Body::Select(Box::new(select)), order))
                })?
            }
            QueryBody::Values(rows) => {
                let (types, order) = self.outputs(query)?;
                let rows = rows.iter().map(|row| {
                    let fields = self.list(row)?.into_iter().zip(&types);
                    fields
                        .map(|(field, target)| self.coerce(field, target))
                        .collect()
                });
                (Body::Values(rows.collect::<Result<_, SqlError>>()?), order)
            }
            QueryBody::SetOperation {
                operator,
                is_all,
                left,
                right,
            } => {
                let (types, order) = self.outputs(query)?;
                let word = match operator {
                    SetOperator::Union => "UNION",
                    SetOperator::Intersect => "INTERSECT",
                    SetOperator::Except => "EXCEPT",
                };
                let all = if *is_all { " ALL" } else { "" };
                let operand = |query| self.context.binder.nested(|| self.query(query, &types));
                (
                    Body::Set(
                        format!("{word}{all}"),
                        Box::new([operand(left)?, operand(right)?]),
                    ),
                    order,
                )
            }
        };
        let count = |count: &Expr| self.analyze_as(count, &SqlType::Int8);
        Ok(Query {
            ctes: Vec::new(),
            is_recursive: false,
            body,
            order,
            offset: query.offset.as_ref().map(count).transpose()?,
            limit: query.limit.as_ref().map(count).transpose()?,
            has_ties: query.has_ties,
            locks,
        })
    }

    /// Returns the types of the columns of `VALUES` or a set operation, and its order by their numbers.
    fn outputs(&self, query: &ast::Query) -> Result<(Vec<SqlType>, Vec<OrderKey>), SqlError> {
        let mut bound = self.context.bind_body(query)?;
        bound.finish_types(self.context)?;
        let order = query.order.iter().map(|key| {
            let names = bound.columns.iter().map(|column| &*column.name);
            let index = find_output(&key.expr, names).ok_or_else(unprintable)?;
            Ok(order_key(Node::Name((index + 1).to_string()), key))
        });
        let order = order.collect::<Result<_, SqlError>>()?;
        Ok((
            bound
                .columns
                .into_iter()
                .map(|column| column.sql_type)
                .collect(),
            order,
        ))
    }

    fn locks(&self, clauses: &[ast::LockingClause], from: &[ast::FromItem]) -> Vec<String> {
        let mut items = flatten(from, |_| true);
        items.retain(|item| match &item.source {
            FromSource::Relation { name, .. } => !self.is_cte(name),
            source => matches!(source, FromSource::Subquery { .. }),
        });
        let mut locks = Vec::new();
        for clause in clauses {
            let strength = match clause.strength {
                LockStrength::KeyShare => "KEY SHARE",
                LockStrength::Share => "SHARE",
                LockStrength::NoKeyUpdate => "NO KEY UPDATE",
                LockStrength::Update => "UPDATE",
            };
            let wait = match clause.wait {
                LockWait::Wait => "",
                LockWait::Fail => " NOWAIT",
                LockWait::Skip => " SKIP LOCKED",
            };
            for item in &items {
                let written = written_name(item).unwrap_or_default();
                if clause.relations.is_empty()
                    || clause.relations.iter().any(|name| *name.value == *written)
                {
                    let name = quoted(self.namespace.printed_name(item).unwrap_or(&written));
                    locks.push(format!(" FOR {strength} OF {name}{wait}"));
                }
            }
        }
        locks
    }

    fn select(
        &self,
        select: &ast::Select,
        from: Vec<super::node::From>,
        types: &[SqlType],
    ) -> Result<Select, SqlError> {
        let items = self.items(&select.items, types)?;
        let distinct = select.distinct.as_ref().map(|keys| {
            keys.iter()
                .map(|key| self.output_key(key, &items))
                .collect::<Result<_, _>>()
        });
        let mut group = Vec::new();
        for item in &select.group_by {
            match item {
                GroupItem::Expr(keys) => group.extend(self.group_keys(keys, &items)?),
                item => group.push(self.grouping_set(item, &items)?),
            }
        }
        let condition = |expr: &Expr| self.condition(expr);
        let windows = select
            .windows
            .iter()
            .map(|named| Ok((quoted(&named.name), self.window(&named.window)?)));
        Ok(Select {
            distinct: distinct.transpose()?,
            items,
            from,
            condition: select.condition.as_ref().map(condition).transpose()?,
            is_group_distinct: select.is_group_distinct,
            group,
            having: select.having.as_ref().map(condition).transpose()?,
            windows: windows.collect::<Result<_, SqlError>>()?,
        })
    }

    fn items(&self, syntax: &[ast::SelectItem], types: &[SqlType]) -> Result<Vec<Item>, SqlError> {
        let mut items = Vec::new();
        for ast::SelectItem { expr, alias } in syntax {
            let (values, alias) = if is_expansion(expr) {
                (self.expand(expr)?, None)
            } else {
                (
                    vec![(output_name(expr), self.analyze(expr)?)],
                    alias.as_deref(),
                )
            };
            for (name, value) in values {
                let is_column = matches!(value.node, Node::Name(_))
                    && !matches!(expr.kind, ExprKind::ValueFunction(..));
                let value = match value {
                    Typed {
                        sql_type: SqlType::Unknown,
                        ..
                    } => self.coerce(value, types.get(items.len()).unwrap_or(&SqlType::Text))?,
                    value => value.node,
                };
                items.push(Item {
                    value,
                    name: alias.unwrap_or(&name).to_owned(),
                    own_name: is_column.then_some(name),
                });
            }
        }
        Ok(items)
    }

    /// Analyzes a key in which numbers and names of output columns mean their expressions.
    fn output_key(&self, expr: &Expr, items: &[Item]) -> Result<Node, SqlError> {
        match find_output(expr, items.iter().map(|item| item.name.as_str())) {
            Some(index) => self.copy(&items.get(index).ok_or_else(unprintable)?.value),
            None => self.key(expr),
        }
    }

    /// Analyzes a key of `GROUP BY`, or several in parentheses.
    fn group_keys(&self, expr: &Expr, items: &[Item]) -> Result<Vec<Group>, SqlError> {
        let key = match &expr.kind {
            ExprKind::Row {
                fields,
                has_keyword: false,
            } => {
                let keys = fields.iter().map(|field| self.group_keys(field, items));
                return Ok(keys.collect::<Result<Vec<_>, _>>()?.concat());
            }
            // A column of a relation comes before an output column.
            ExprKind::Column(names)
                if self
                    .scope
                    .columns
                    .iter()
                    .any(|column| *column.name == *names[0]) =>
            {
                self.key(expr)?
            }
            _ => self.output_key(expr, items)?,
        };
        Ok(vec![Group::Key(key)])
    }

    fn grouping_set(&self, item: &GroupItem, items: &[Item]) -> Result<Group, SqlError> {
        let parts = |parts: &[Expr]| {
            let parts = parts.iter().map(|part| {
                let mut keys = self.group_keys(part, items)?;
                Ok(if keys.len() == 1 {
                    keys.remove(0)
                } else {
                    Group::List("", keys)
                })
            });
            parts.collect::<Result<_, SqlError>>()
        };
        Ok(match item {
            GroupItem::Expr(keys) => Group::List("", self.group_keys(keys, items)?),
            GroupItem::Empty => Group::List("", Vec::new()),
            GroupItem::Rollup(keys) => Group::List("ROLLUP", parts(keys)?),
            GroupItem::Cube(keys) => Group::List("CUBE", parts(keys)?),
            GroupItem::Sets(sets) => {
                let sets = sets.iter().map(|set| self.grouping_set(set, items));
                Group::List("GROUPING SETS ", sets.collect::<Result<_, _>>()?)
            }
        })
    }
}
