//! Binding of queries: from syntax trees to plans that follow them.

mod from;
mod function;
mod group;
mod history;
mod lock;
mod name;
mod order;
mod recursion;
mod relation;
mod resolved;
mod select;
mod set_function;
mod set_operation;
mod with;

use std::sync::Arc;

use pyralog_parser::ast::{Expr, ExprKind, Query, QueryBody, Select, SelectItem};
use pyralog_types::{Datum, SqlError, SqlState, StatementPart};

use self::from::{Source, output_columns};
pub(crate) use self::history::{CHANGE_COLUMN_COUNT, history_table_mut};
pub(crate) use self::lock::Locking;
pub(crate) use self::name::output_name;
pub(crate) use self::relation::table_columns;
pub(crate) use self::resolved::{ResolvedNames, resolve_names};
pub(crate) use self::select::bind_columns;
pub(crate) use self::set_function::project_sets;
pub(crate) use self::with::CteScope;
use super::plan::{Plan, Values};
use super::prepare::AssignmentTarget;
use super::scope::{Level, Scope, ScopeRelation};
use crate::catalog::{ColumnPosition, ObjectId};
pub(super) use crate::expression::bind::too_complex;
use crate::expression::bind::{Binder, Clause, Collected, ExpressionBinder};
use crate::expression::{CastContext, Expression, TypedExpression};
use crate::position::Locate as _;
use crate::sql_type::{SqlType, TypeModifier};

/// Column of the result of a query.
#[derive(Clone, Debug)]
pub(crate) struct OutputColumn {
    pub(crate) name: Arc<str>,
    /// Type; *unknown* for a literal until the context gives it one.
    pub(crate) sql_type: SqlType,
    pub(crate) modifier: TypeModifier,
    pub(crate) source: Option<(ObjectId, ColumnPosition)>,
}

/// Plan of a query with its columns.
#[derive(Clone, Debug)]
pub(crate) struct BoundQuery {
    pub(crate) plan: Plan,
    pub(crate) columns: Vec<OutputColumn>,
}

/// Surroundings of a query.
#[derive(Clone, Copy)]
pub(crate) struct Context<'q> {
    pub(crate) binder: &'q Binder<'q>,
    pub(crate) outer: Option<&'q Level<'q>>,
    pub(crate) ctes: Option<&'q CteScope<'q>>,
    pub(crate) locking: Locking<'q>,
}

/// Binds a subquery of an expression.
pub(crate) fn bind_subquery(
    binder: &Binder<'_>,
    query: &Query,
    outer: &Level<'_>,
) -> Result<BoundQuery, SqlError> {
    let context = Context {
        binder,
        outer: Some(outer),
        ctes: outer.scope().ctes,
        locking: Locking::default(),
    };
    let mut bound = context.bind_query(query)?;
    bound.finish_types(context)?;
    Ok(bound)
}

impl<'q> Context<'q> {
    /// Returns the scope of a query without `FROM`.
    pub(crate) fn empty_scope(&self) -> Scope<'q> {
        Scope {
            relations: &[],
            columns: &[],
            parent: self.outer,
            ctes: self.ctes,
        }
    }

    /// Binds expressions in a scope.
    pub(crate) fn with_binder<T>(
        &self,
        scope: &Scope<'_>,
        clause: Clause,
        bind: impl FnOnce(&mut ExpressionBinder<'_>) -> Result<T, SqlError>,
    ) -> Result<T, SqlError> {
        let mut collected = Collected::default();
        let mut binder = ExpressionBinder {
            binder: self.binder,
            scope,
            clause,
            collected: &mut collected,
            windows: &[],
        };
        bind(&mut binder)
    }

    /// Binds a query with everything around it.
    pub(crate) fn bind_query(&self, query: &Query) -> Result<BoundQuery, SqlError> {
        let bound = self.binder.nested(|| match &query.with {
            None => self.bind_body(query),
            // Locking clauses do not reach into `WITH` queries.
            Some(with) => self.with_mark(None).bind_with(with, &mut |context| {
                context.with_mark(self.locking.inherited).bind_body(query)
            }),
        });
        bound.map_err(|error| error.find_in(query))
    }

    /// Binds a query without its `WITH`.
    pub(crate) fn bind_body(&self, query: &Query) -> Result<BoundQuery, SqlError> {
        self.bind_locking(query, |context| context.bind_rows(query))
    }

    /// Binds a query without its `WITH` and its locking clauses.
    fn bind_rows(&self, query: &Query) -> Result<BoundQuery, SqlError> {
        match &query.body {
            QueryBody::Select(select) => {
                self.bind_select(self.bind_from(&select.from)?, select, query)
            }
            QueryBody::Values(rows) if !has_order_or_limit(query) => self.bind_values(rows),
            QueryBody::Values(rows) => {
                let mut values = self.bind_values(rows)?;
                values.finish_types(*self)?;
                let relation = ScopeRelation::new("*VALUES*", output_columns(&values));
                let all = SelectItem {
                    expr: ExprKind::Wildcard(Vec::new()).into(),
                    alias: None,
                };
                let select = Select {
                    items: vec![all],
                    ..Select::default()
                };
                self.bind_select(Source::of_relation(values.plan, relation), &select, query)
            }
            QueryBody::SetOperation { .. } => self.bind_set_operations(query),
        }
    }

    fn bind_values(&self, rows: &[Vec<Expr>]) -> Result<BoundQuery, SqlError> {
        let scope = self.empty_scope();
        self.with_binder(&scope, Clause::Values, |binder| {
            let mut columns: Vec<Vec<TypedExpression>> = Vec::new();
            for (index, row) in rows.iter().enumerate() {
                let values = binder.bind_list(row)?;
                if index == 0 {
                    columns.resize(values.len(), Vec::new());
                } else if values.len() != columns.len() {
                    let message = "VALUES lists must all be the same length";
                    return Err(
                        SqlError::new(SqlState::SYNTAX_ERROR, message).at_expression(&row[0])
                    );
                }
                for (column, value) in columns.iter_mut().zip(values) {
                    column.push(value);
                }
            }
            let width = columns.len();
            let mut outputs = Vec::new();
            let mut values = vec![Vec::with_capacity(width); rows.len()];
            for (index, column) in columns.into_iter().enumerate() {
                let is_unknown = column.iter().all(TypedExpression::is_unknown);
                let (column, sql_type, modifier) = if is_unknown {
                    let column = column.into_iter().map(|value| value.expression);
                    (column.collect(), SqlType::Unknown, TypeModifier::NONE)
                } else {
                    binder.unify(column, "VALUES")?
                };
                for (row, value) in values.iter_mut().zip(column) {
                    row.push(value);
                }
                outputs.push(OutputColumn {
                    name: format!("column{}", index + 1).into(),
                    sql_type,
                    modifier,
                    source: None,
                });
            }
            let plan = Plan::Values(Arc::new(Values {
                rows: values,
                width,
            }));
            Ok(BoundQuery {
                plan,
                columns: outputs,
            })
        })
    }
}

/// Reports whether a query has `ORDER BY`, `LIMIT` or `OFFSET`.
fn has_order_or_limit(query: &Query) -> bool {
    !query.order.is_empty() || query.limit.is_some() || query.offset.is_some()
}

impl BoundQuery {
    /// Returns a column of the result.
    pub(crate) fn column(&self, index: usize) -> TypedExpression {
        TypedExpression {
            expression: Expression::Column(index),
            sql_type: self.columns[index].sql_type.clone(),
            modifier: self.columns[index].modifier,
        }
    }

    /// Gives columns without type the type `text`.
    pub(crate) fn finish_types(&mut self, context: Context<'_>) -> Result<(), SqlError> {
        if self
            .columns
            .iter()
            .all(|column| column.sql_type != SqlType::Unknown)
        {
            return Ok(());
        }
        let types = self.columns.iter().map(|column| match &column.sql_type {
            SqlType::Unknown => SqlType::Text,
            known => known.clone(),
        });
        let types: Vec<_> = types.collect();
        let scope = context.empty_scope();
        context.with_binder(&scope, Clause::Select, |binder| {
            self.convert_columns(binder, &types)
        })
    }

    /// Converts the columns to types.
    pub(crate) fn convert_columns(
        &mut self,
        binder: &ExpressionBinder<'_>,
        types: &[SqlType],
    ) -> Result<(), SqlError> {
        self.change_columns(types, |value, target| {
            let from = value.sql_type.clone();
            let converted = binder.convert(value, target, CastContext::Implicit)?;
            converted.ok_or_else(|| {
                let message = format!("could not convert type {from} to {target}");
                SqlError::new(SqlState::CANNOT_COERCE, message)
            })
        })
    }

    /// Converts the columns as an assignment to columns of a table does.
    pub(crate) fn assign_columns(
        &mut self,
        binder: &ExpressionBinder<'_>,
        targets: &[Option<AssignmentTarget>],
        types: &[SqlType],
    ) -> Result<(), SqlError> {
        let has_modifier = |target: &Option<AssignmentTarget>| {
            target
                .as_ref()
                .is_some_and(|target| target.modifier != TypeModifier::NONE)
        };
        let is_forced = targets.iter().any(has_modifier);
        self.change_columns_if(is_forced, types, |index, value, target| {
            match targets.get(index) {
                Some(Some(column)) => binder
                    .assign(value, target, column.modifier, &column.name)
                    .map_err(|error| error.about(StatementPart::Item(index))),
                _ => binder.known(value),
            }
        })
    }

    /// Changes the columns whose type differs. Literals are changed where they stand, because only
    /// there they can get a type.
    pub(crate) fn change_columns(
        &mut self,
        types: &[SqlType],
        change: impl Fn(TypedExpression, &SqlType) -> Result<TypedExpression, SqlError>,
    ) -> Result<(), SqlError> {
        self.change_columns_if(false, types, |_, value, target| change(value, target))
    }

    fn change_columns_if(
        &mut self,
        is_forced: bool,
        types: &[SqlType],
        change: impl Fn(usize, TypedExpression, &SqlType) -> Result<TypedExpression, SqlError>,
    ) -> Result<(), SqlError> {
        let is_same = |(column, target): (&OutputColumn, &SqlType)| column.sql_type == *target;
        if !is_forced && self.columns.iter().zip(types).all(is_same) {
            return Ok(());
        }
        let mut modifiers = Vec::new();
        let body = match &mut self.plan {
            Plan::With(with) => &mut Arc::make_mut(with).body,
            plan => plan,
        };
        match body {
            Plan::Project(project) => {
                let project = Arc::make_mut(project);
                for (index, target) in types.iter().enumerate() {
                    let expression = project.expressions[index].clone();
                    let changed = change(index, self.columns[index].typed(expression), target)?;
                    project.expressions[index] = changed.expression;
                    modifiers.push(changed.modifier);
                }
            }
            Plan::Values(values) => {
                let values = Arc::make_mut(values);
                for (index, target) in types.iter().enumerate() {
                    let mut modifier = self.columns[index].modifier;
                    for row in &mut values.rows {
                        let changed =
                            change(index, self.columns[index].typed(row[index].clone()), target)?;
                        row[index] = changed.expression;
                        modifier = changed.modifier;
                    }
                    modifiers.push(modifier);
                }
            }
            plan => {
                let mut expressions = Vec::new();
                for (index, target) in types.iter().enumerate() {
                    let column = self.columns[index].typed(Expression::Column(index));
                    let changed = change(index, column, target)?;
                    expressions.push(changed.expression);
                    modifiers.push(changed.modifier);
                }
                let input = std::mem::replace(plan, Plan::one_row());
                *plan = input.project(expressions);
            }
        }
        for ((column, target), modifier) in self.columns.iter_mut().zip(types).zip(modifiers) {
            column.sql_type = target.clone();
            column.modifier = modifier;
        }
        Ok(())
    }
}

impl OutputColumn {
    fn typed(&self, expression: Expression) -> TypedExpression {
        // A literal that is a plain column no longer is one that can get a type.
        let sql_type = match (&self.sql_type, &expression) {
            (
                SqlType::Unknown,
                Expression::Constant(Datum::Text(_) | Datum::Null) | Expression::Parameter(_),
            ) => SqlType::Unknown,
            (SqlType::Unknown, _) => SqlType::Text,
            (known, _) => known.clone(),
        };
        TypedExpression {
            expression,
            sql_type,
            modifier: self.modifier,
        }
    }
}
