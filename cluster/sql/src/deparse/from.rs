//! Analysis of `FROM`.
//!
//! Each item has two analyzers: that of the query, which sees only outer relations, and a *lateral* one, which
//! also sees the items before it.

use std::slice;
use std::sync::Arc;

use pyralog_parser::ast::{
    self, ExprKind, FromFunction, FromItem, FromSource, JoinCondition, JoinType,
};
use pyralog_types::{Name, ObjectName, SqlError};

use super::analyze::{Analyzer, unprintable};
use super::call::plain_call;
use super::namespace::flatten;
use super::node::{From, Join, Node, Part, Source};
use super::print::{name_list, quoted};
use crate::catalog::ObjectId;
use crate::query::Scope;

impl Analyzer<'_> {
    /// Analyzes something in the scope of some items. `named` are the items that give their relations names.
    pub(super) fn with_visible<T>(
        &self,
        items: &[FromItem],
        named: &[&FromItem],
        analyze: impl FnOnce(Analyzer<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let source = self.context.bind_from(items)?;
        analyze(Analyzer {
            context: self.context,
            scope: &Scope {
                relations: &source.relations,
                columns: &source.columns,
                ..self.context.empty_scope()
            },
            namespace: &self
                .namespace
                .with_visible(named, &source.relations, &source.columns),
        })
    }

    /// Passes the lateral analyzer of an item to `analyze`.
    fn behind<T>(
        &self,
        earlier: &[FromItem],
        item: &FromItem,
        analyze: impl FnOnce(Analyzer<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let is_lateral = |item: &FromItem| {
            matches!(
                item.source,
                FromSource::Functions { .. }
                    | FromSource::Subquery {
                        is_lateral: true,
                        ..
                    }
            )
        };
        if !flatten(slice::from_ref(item), |_| true)
            .into_iter()
            .any(is_lateral)
        {
            return analyze(*self);
        }
        let named: Vec<_> = earlier.iter().collect();
        self.with_visible(earlier, &named, |visible| visible.inside(analyze))
    }

    pub(super) fn relations(&self, items: &[FromItem]) -> Result<Vec<From>, SqlError> {
        let relations = items.iter().enumerate().map(|(index, item)| {
            self.behind(&items[..index], item, |lateral| {
                self.relation(item, &lateral)
            })
        });
        relations.collect()
    }

    fn column_names(&self, item: &FromItem) -> Result<Vec<Arc<str>>, SqlError> {
        let columns = self
            .context
            .bind_from(slice::from_ref(item))?
            .columns
            .into_iter();
        Ok(columns
            .filter(|column| !column.is_system)
            .map(|column| column.name)
            .collect())
    }

    fn relation(&self, item: &FromItem, lateral: &Analyzer<'_>) -> Result<From, SqlError> {
        let mut alias = self.namespace.printed_name(item);
        let mut has_columns = item
            .alias
            .as_ref()
            .is_some_and(|alias| !alias.columns.is_empty());
        let (source, is_lateral) = match &item.source {
            FromSource::Relation { as_of: Some(_), .. } => return Err(unprintable()),
            FromSource::Relation { name, as_of: None } => {
                alias = alias.filter(|alias| item.alias.is_some() || **alias != *name.name);
                if has_columns && !self.is_cte(name) {
                    let plain = FromItem {
                        alias: None,
                        ..item.clone()
                    };
                    has_columns = self.column_names(&plain)? != self.column_names(item)?;
                }
                (Source::Relation(self.relation_name(name)), false)
            }
            FromSource::Subquery { query, is_lateral } => {
                let query = if *is_lateral {
                    lateral.subquery(query)?
                } else {
                    self.subquery(query)?
                };
                (Source::Subquery(query.into()), *is_lateral)
            }
            FromSource::Functions {
                functions,
                has_ordinality,
                is_lateral,
            } => {
                has_columns = true;
                let call = lateral.table_functions(functions)?;
                (
                    Source::Function(call, *has_ordinality),
                    *is_lateral || self.column_names(item).is_err(),
                )
            }
            FromSource::Join(join) => {
                let join = self
                    .context
                    .binder
                    .nested(|| self.join(item, join, lateral))?;
                (Source::Join(join.into()), false)
            }
        };
        let columns = lateral.column_names(item)?;
        let is_repeated = |(index, name)| columns[..index].contains(name);
        if alias.is_some() && columns.iter().enumerate().any(is_repeated) {
            // No name could refer to such a column.
            return Err(unprintable());
        }
        let columns = name_list(columns.iter().filter(|_| has_columns).map(|name| &**name));
        Ok(From {
            source,
            is_lateral,
            alias: alias.map(|alias| quoted(alias) + &columns),
        })
    }

    fn table_functions(&self, functions: &[FromFunction]) -> Result<Node, SqlError> {
        let (mut calls, mut arrays) = (Vec::new(), Vec::new());
        for FromFunction { call, columns } in functions {
            if !columns.is_empty() {
                return Err(unprintable());
            }
            match &call.kind {
                ExprKind::Function(call) if &*call.name.name == "unnest" => {
                    for argument in &call.arguments {
                        let array = self.analyze(&argument.value)?.node;
                        calls.push(plain_call("unnest", vec![array.clone()]));
                        arrays.push(array);
                    }
                }
                ExprKind::ValueFunction(..) => calls.push(self.analyze(call)?.node),
                _ => {
                    let value = self.analyze(call)?;
                    calls.push(if matches!(value.node, Node::Call(_) | Node::Syntax(_)) {
                        value.node
                    } else {
                        let type_name = self.type_name(&value.sql_type, value.modifier);
                        Node::Syntax(vec![
                            Part::Word("CAST(".to_owned()),
                            Part::Argument(value.node),
                            Part::Word(format!(" AS {type_name})")),
                        ])
                    });
                }
            }
        }
        Ok(match calls.len() {
            1 => calls.remove(0),
            count if count == arrays.len() => plain_call("UNNEST", arrays),
            _ => plain_call("ROWS FROM", calls),
        })
    }

    fn join(
        &self,
        item: &FromItem,
        join: &ast::Join,
        lateral: &Analyzer<'_>,
    ) -> Result<Join, SqlError> {
        let left = self.relation(&join.left, lateral)?;
        let (right, right_columns) =
            lateral.behind(slice::from_ref(&join.left), &join.right, |lateral| {
                Ok((
                    self.relation(&join.right, &lateral)?,
                    lateral.column_names(&join.right)?,
                ))
            })?;
        let (mut condition, mut using) = (None, String::new());
        match &join.condition {
            JoinCondition::Cross => {}
            JoinCondition::On(on) => {
                let plain = [FromItem {
                    alias: None,
                    ..item.clone()
                }];
                condition = Some(lateral.with_visible(
                    &plain,
                    &[&join.left, &join.right],
                    |inner| inner.condition(on),
                )?);
            }
            JoinCondition::Using { columns, alias } => {
                let alias = alias.as_ref().map(|alias| format!(" AS {}", quoted(alias)));
                using = name_list(columns.iter().map(|name| &**name)) + &alias.unwrap_or_default();
            }
            JoinCondition::Natural => {
                let columns = lateral.column_names(&join.left)?;
                using = name_list(
                    columns
                        .iter()
                        .filter(|name| right_columns.contains(name))
                        .map(|name| &**name),
                );
            }
        }
        let is_unconditional = condition.is_none() && using.is_empty();
        let kind = match join.join_type {
            JoinType::Inner if is_unconditional => " CROSS JOIN ",
            JoinType::Inner => " JOIN ",
            JoinType::Left => " LEFT JOIN ",
            JoinType::Right => " RIGHT JOIN ",
            JoinType::Full => " FULL JOIN ",
        };
        let using = if using.is_empty() {
            (is_unconditional && join.join_type != JoinType::Inner).then(|| " ON TRUE".to_owned())
        } else {
            Some(format!(" USING {using}"))
        };
        Ok(Join {
            left,
            right,
            kind,
            condition,
            using,
        })
    }

    pub(super) fn is_cte(&self, name: &ObjectName) -> bool {
        name.schema.is_none() && self.namespace.ctes.contains(&&name.name)
    }

    fn relation_name(&self, name: &ObjectName) -> String {
        let environment = self.environment();
        match (
            environment
                .catalog
                .find_relation(name, environment.search_path),
            name.schema.as_deref(),
        ) {
            (Some(found), _) if !self.is_cte(name) => {
                self.visible_name(found.id(), found.schema(), &name.name)
            }
            // A `WITH` query, or a relation of the system catalogue.
            (_, None | Some("pg_catalog")) => quoted(&name.name),
            (_, Some(schema)) => format!("{}.{}", quoted(schema), quoted(&name.name)),
        }
    }

    /// Returns the name of a relation, with its schema if the session needs it.
    pub(super) fn visible_name(&self, id: ObjectId, schema: ObjectId, name: &Name) -> String {
        let catalog = self.environment().catalog;
        let plain = ObjectName {
            schema: None,
            name: name.clone(),
        };
        let is_visible = !self.namespace.cte_names.contains(&name)
            && catalog.find_relation_id(&plain, self.printed_path()) == Some(id);
        match catalog.schema(schema).filter(|_| !is_visible) {
            Some(schema) => format!("{}.{}", quoted(&schema.name), quoted(name)),
            None => quoted(name),
        }
    }
}
