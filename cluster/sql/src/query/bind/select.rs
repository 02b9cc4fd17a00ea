//! `SELECT`: the plan nodes between `FROM` and `LIMIT`.
//!
//! ```text
//! FROM ─ WHERE ─ groups ─ HAVING ─ windows ─ functions with several rows ─ columns ─ DISTINCT ─ ORDER BY
//! ```
//!
//! The expressions are bound to the columns of `FROM` first. Each plan node then replaces the results
//! that it provides.

use std::sync::Arc;

use pyralog_types::{SqlError, SqlState};
use sqlparser::ast::{
    AccessExpr, Distinct as AstDistinct, Expr, OrderByExpr, Select, SelectItem,
    SelectItemQualifiedWildcardKind, Spanned,
};

use super::from::Source;
use super::{BoundQuery, Context, OutputColumn, name};
use crate::expression::bind::{
    Clause, Collected, ExpressionBinder, Pending, SetCall, identifier, unsupported_syntax,
};
use crate::expression::{Expression, TypedExpression};
use crate::position::Locate as _;
use crate::query::plan::{Distinct, Plan, ProjectSet, Sort, SortKey, WindowNode};
use crate::query::scope::{Scope, ScopeColumn};
use crate::sql_type::SqlType;

/// Expressions of a `SELECT` that the plan nodes change.
pub(crate) struct Outputs {
    pub(crate) values: Vec<TypedExpression>,
    pub(crate) columns: Vec<OutputColumn>,
    /// `ORDER BY`, after the columns or as one of them.
    pub(crate) order: Vec<SortKey>,
    /// `DISTINCT ON`
    pub(crate) distinct_on: Vec<Expression>,
    pub(crate) having: Option<Expression>,
}

impl Outputs {
    /// Passes each expression to `visit`.
    pub(super) fn try_for_each(
        &mut self,
        visit: &mut dyn FnMut(&mut Expression) -> Result<(), SqlError>,
    ) -> Result<(), SqlError> {
        self.values
            .iter_mut()
            .try_for_each(|value| visit(&mut value.expression))?;
        self.order
            .iter_mut()
            .try_for_each(|key| visit(&mut key.value.expression))?;
        self.distinct_on.iter_mut().try_for_each(&mut *visit)?;
        self.having.iter_mut().try_for_each(visit)
    }

    fn push(&mut self, name: String, value: TypedExpression, column: Option<&ScopeColumn>) {
        self.columns.push(OutputColumn {
            name: name.into(),
            sql_type: value.sql_type.clone(),
            modifier: value.modifier,
            source: column.and_then(|column| column.source),
        });
        self.values.push(value);
    }
}

impl Context<'_> {
    pub(super) fn bind_select(
        &self,
        select: &Select,
        order: &[OrderByExpr],
    ) -> Result<BoundQuery, SqlError> {
        check_clauses(select)?;
        let Source {
            plan,
            relations,
            columns,
            ..
        } = self.bind_from(&select.from)?;
        let mut plan = plan.unwrap_or_else(Plan::one_row);
        let scope = Scope {
            relations: &relations,
            columns: &columns,
            parent: self.outer,
            ctes: self.ctes,
        };
        let mut collected = Collected::default();
        let mut binder = ExpressionBinder {
            binder: self.binder,
            scope: &scope,
            clause: Clause::Select,
            collected: &mut collected,
            windows: &select.named_window,
        };
        let mut outputs = bind_columns(&mut binder, &select.projection)?;
        if let Some(condition) = &select.selection {
            let bound = self.with_binder(&scope, Clause::Where, |binder| {
                binder.bind_condition(condition)
            })?;
            plan = plan.filter(Some(bound));
        }
        let groups = Self::bind_groups(&mut binder, &select.group_by, &outputs)?;
        if let Some(having) = &select.having {
            binder.clause = Clause::Having;
            outputs.having = Some(binder.bind_condition(having)?);
        }
        binder.clause = Clause::OrderBy;
        outputs.order = order
            .iter()
            .map(|key| SortKey::new(bind_key(&mut binder, &key.expr, &outputs)?, key.options))
            .collect::<Result<_, _>>()?;
        if let Some(AstDistinct::On(keys)) = &select.distinct {
            let keys = keys
                .iter()
                .map(|key| Ok(bind_key(&mut binder, key, &outputs)?.expression));
            outputs.distinct_on = keys.collect::<Result<_, SqlError>>()?;
        }
        let is_grouped = !groups.sets.is_empty()
            || !collected.aggregates.is_empty()
            || !collected.groupings.is_empty()
            || outputs.having.is_some();
        if is_grouped {
            let grouped = groups.apply(plan, &mut outputs, &mut collected, &relations);
            plan = grouped.map_err(|error| {
                let error = error.find_in(&select.projection);
                error.find_in(&select.having)
            })?;
        }
        plan = plan.filter(outputs.having.take());
        plan = add_windows(plan, &mut outputs, &mut collected)?;
        plan = add_sets(plan, &mut outputs, collected.sets)?;
        finish(plan, outputs, select.distinct.as_ref(), order)
    }
}

fn check_clauses(select: &Select) -> Result<(), SqlError> {
    if select.into.is_some() {
        let hint = "Use CREATE TABLE … AS.";
        return Err(unsupported_syntax("SELECT INTO").with_hint(hint));
    }
    let is_foreign = select.top.is_some()
        || !select.lateral_views.is_empty()
        || select.prewhere.is_some()
        || !select.connect_by.is_empty()
        || select.qualify.is_some()
        || select.value_table_mode.is_some()
        || select.exclude.is_some();
    if is_foreign {
        return Err(unsupported_syntax("this clause of SELECT"));
    }
    Ok(())
}

/// Binds the columns of `SELECT` or `RETURNING`.
pub(crate) fn bind_columns(
    binder: &mut ExpressionBinder<'_>,
    items: &[SelectItem],
) -> Result<Outputs, SqlError> {
    let mut outputs = Outputs {
        values: Vec::new(),
        columns: Vec::new(),
        order: Vec::new(),
        distinct_on: Vec::new(),
        having: None,
    };
    let add_all = |outputs: &mut Outputs, columns: &[ScopeColumn]| {
        for column in columns.iter().filter(|column| !column.is_system) {
            outputs.push(column.name.to_string(), column.value.clone(), Some(column));
        }
    };
    for item in items {
        match item {
            SelectItem::UnnamedExpr(Expr::CompoundFieldAccess { root, access_chain })
                if matches!(access_chain.last(), Some(AccessExpr::Dot(Expr::Identifier(field)))
                    if field.value == "*" && field.quote_style.is_none()) =>
            {
                let rest = access_chain[..access_chain.len() - 1].to_vec();
                let row = Expr::CompoundFieldAccess {
                    root: root.clone(),
                    access_chain: rest,
                };
                for (name, value) in binder.bind_fields(&row)? {
                    outputs.push(name, value, None);
                }
            }
            SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => {
                let value = binder.bind(expr)?;
                let name = match item {
                    SelectItem::ExprWithAlias { alias, .. } => identifier(alias),
                    _ => name::output_name(expr),
                };
                let mut columns = binder.scope.columns.iter().chain(
                    binder
                        .scope
                        .relations
                        .iter()
                        .flat_map(|relation| &relation.columns),
                );
                let source = columns.find(|column| {
                    column.source.is_some() && column.value.expression == value.expression
                });
                outputs.push(name, value, source);
            }
            SelectItem::Wildcard(_) => {
                if binder.scope.relations.is_empty() {
                    let message = "SELECT * with no tables specified is not valid";
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
                add_all(&mut outputs, binder.scope.columns);
            }
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                let names = name.0.iter().filter_map(|part| part.as_ident());
                let names: Vec<_> = names.map(identifier).collect();
                let relation = binder
                    .scope
                    .relations
                    .iter()
                    .find(|relation| relation.is_named(&names));
                if let Some(relation) = relation {
                    add_all(&mut outputs, &relation.columns);
                } else {
                    let name = names.last().map_or("", String::as_str);
                    let message = format!("missing FROM-clause entry for table \"{name}\"");
                    return Err(SqlError::new(SqlState::UNDEFINED_TABLE, message).at(item.span()));
                }
            }
            _ => return Err(unsupported_syntax("this item of SELECT")),
        }
    }
    Ok(outputs)
}

/// Binds a key of `ORDER BY` or `DISTINCT ON`: an output column by name or number, or any
/// expression.
fn bind_key(
    binder: &mut ExpressionBinder<'_>,
    expr: &Expr,
    outputs: &Outputs,
) -> Result<TypedExpression, SqlError> {
    if let Some(index) = name::find_output(expr, &outputs.columns, &outputs.values, "ORDER BY")? {
        return Ok(outputs.values[index].clone());
    }
    let value = binder.bind(expr)?;
    binder.known(value)
}

/// Adds the results of window functions.
fn add_windows(
    plan: Plan,
    outputs: &mut Outputs,
    collected: &mut Collected,
) -> Result<Plan, SqlError> {
    if collected.windows.is_empty() {
        return Ok(plan);
    }
    let width = plan.width();
    let mut place = |expression: &mut Expression| {
        replace(expression, &|pending| match pending {
            Pending::Window(index) => Some(width + index),
            _ => None,
        });
        Ok(())
    };
    outputs.try_for_each(&mut place)?;
    for set in &mut collected.sets {
        set.arguments.iter_mut().try_for_each(&mut place)?;
    }
    let node = WindowNode {
        input: plan,
        calls: std::mem::take(&mut collected.windows),
    };
    Ok(Plan::Window(Arc::new(node)))
}

/// Adds the results of functions with several rows. Those in the arguments of others come first.
fn add_sets(mut plan: Plan, outputs: &mut Outputs, sets: Vec<SetCall>) -> Result<Plan, SqlError> {
    let mut waiting: Vec<(usize, SetCall)> = sets.into_iter().enumerate().collect();
    while !waiting.is_empty() {
        let needs_set = |set: &SetCall| {
            let is_set = |part: &Expression| matches!(part, Expression::Pending(Pending::Set(_)));
            set.arguments
                .iter()
                .any(|argument| argument.contains(&mut |part| is_set(part)))
        };
        let (ready, rest): (Vec<_>, Vec<_>) =
            waiting.into_iter().partition(|(_, set)| !needs_set(set));
        if ready.is_empty() {
            return Err(unsupported_syntax(
                "this use of functions with several rows",
            ));
        }
        let width = plan.width();
        let (numbers, calls): (Vec<_>, Vec<_>) = ready.into_iter().unzip();
        let mut place = |expression: &mut Expression| {
            replace(expression, &|pending| match pending {
                Pending::Set(index) => {
                    let position = numbers.iter().position(|number| *number == index);
                    position.map(|position| width + position)
                }
                _ => None,
            });
            Ok(())
        };
        outputs.try_for_each(&mut place)?;
        waiting = rest;
        for (_, set) in &mut waiting {
            set.arguments.iter_mut().try_for_each(&mut place)?;
        }
        plan = Plan::ProjectSet(Arc::new(ProjectSet { input: plan, calls }));
    }
    Ok(plan)
}

/// Replaces pending results by columns.
pub(super) fn replace(expression: &mut Expression, column: &dyn Fn(Pending) -> Option<usize>) {
    if let Expression::Pending(pending) = expression
        && let Some(index) = column(*pending)
    {
        *expression = Expression::Column(index);
        return;
    }
    let replaced = expression.try_for_each_part_mut(&mut |part| {
        replace(part, column);
        Ok(())
    });
    replaced.expect("the visit returns no errors");
}

/// Creates the columns, and removes duplicates and sorts.
fn finish(
    plan: Plan,
    outputs: Outputs,
    distinct: Option<&AstDistinct>,
    order_syntax: &[OrderByExpr],
) -> Result<BoundQuery, SqlError> {
    let Outputs {
        values,
        columns,
        order,
        distinct_on,
        ..
    } = outputs;
    let is_distinct = matches!(distinct, Some(AstDistinct::Distinct));
    if is_distinct || !distinct_on.is_empty() {
        check_equality(&values, is_distinct)?;
    }
    let width = values.len();
    let mut expressions: Vec<Expression> =
        values.into_iter().map(|value| value.expression).collect();
    let mut position = |expression: &Expression| {
        let known = expressions.iter().position(|known| known == expression);
        known.unwrap_or_else(|| {
            expressions.push(expression.clone());
            expressions.len() - 1
        })
    };
    let mut keys = Vec::new();
    for (key, syntax) in order.into_iter().zip(order_syntax) {
        let index = position(&key.value.expression);
        if is_distinct && index >= width {
            let message = "for SELECT DISTINCT, ORDER BY expressions must appear in select list";
            let error = SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message);
            return Err(error.at_expression(&syntax.expr));
        }
        let value = TypedExpression {
            expression: Expression::Column(index),
            ..key.value
        };
        keys.push(SortKey { value, ..key });
    }
    let distinct_on: Vec<usize> = distinct_on.iter().map(position).collect();
    let first_keys = keys.iter().take(distinct_on.len());
    let mut first_keys = first_keys.map(|key| &key.value.expression);
    if first_keys
        .any(|key| !matches!(key, Expression::Column(index) if distinct_on.contains(index)))
    {
        let message = "SELECT DISTINCT ON expressions must match initial ORDER BY expressions";
        return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
    }
    let has_hidden = expressions.len() > width;
    let mut plan = plan.project(expressions);
    if is_distinct {
        let input = plan;
        plan = Plan::Distinct(Arc::new(Distinct { input, keys: None }));
    }
    if !keys.is_empty() {
        plan = Plan::Sort(Arc::new(Sort {
            input: plan,
            keys,
            limit: None,
        }));
    }
    if !distinct_on.is_empty() {
        let keys = distinct_on.into_iter().map(Expression::Column).collect();
        let input = plan;
        plan = Plan::Distinct(Arc::new(Distinct {
            input,
            keys: Some(keys),
        }));
    }
    if has_hidden {
        plan = plan.project((0..width).map(Expression::Column).collect());
    }
    Ok(BoundQuery { plan, columns })
}

/// Checks that the values can be compared.
fn check_equality(values: &[TypedExpression], is_distinct: bool) -> Result<(), SqlError> {
    let is_json = |value: &&TypedExpression| value.sql_type == SqlType::Json;
    if is_distinct && values.iter().any(|value| is_json(&value)) {
        let message = "could not identify an equality operator for type json";
        return Err(SqlError::new(SqlState::UNDEFINED_FUNCTION, message));
    }
    Ok(())
}
