//! Binding of queries: from syntax trees to plans that follow them.

mod from;
mod group;
mod history;
mod name;
mod relation;
mod select;
mod set_operation;
mod with;

use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState, StatementPart};
use sqlparser::ast::{
    Expr, Fetch, LimitClause, OrderBy, OrderByExpr, OrderByKind, Query, SetExpr, Value,
};

pub(crate) use self::history::{CHANGE_COLUMN_COUNT, history_table_mut};
pub(crate) use self::name::output_name;
pub(crate) use self::relation::table_columns;
pub(crate) use self::select::bind_columns;
pub(crate) use self::with::CteScope;
use super::plan::{Limit, Plan, Sort, SortKey, Values};
use super::prepare::AssignmentTarget;
use super::scope::{Level, Scope};
use crate::catalog::{ColumnPosition, ObjectId};
pub(super) use crate::expression::bind::too_complex;
use crate::expression::bind::{Binder, Clause, Collected, ExpressionBinder, unsupported_syntax};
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
            Some(with) => self.bind_with(with, &mut |context| context.bind_body(query)),
        });
        bound.map_err(|error| error.find_in(query))
    }

    /// Binds a query without its `WITH`.
    pub(crate) fn bind_body(&self, query: &Query) -> Result<BoundQuery, SqlError> {
        if query.for_clause.is_some()
            || !query.pipe_operators.is_empty()
            || query.settings.is_some()
        {
            return Err(unsupported_syntax("this clause of a query"));
        }
        let order = order_expressions(query.order_by.as_ref())?;
        let mut bound = match &*query.body {
            SetExpr::Select(select) => self.bind_select(select, order)?,
            body => {
                let bound = self.bind_set(body)?;
                self.sort_by_output(bound, order)?
            }
        };
        self.add_limit(&mut bound, query)?;
        Ok(bound)
    }

    /// Binds the operand of a set operation, or `VALUES`.
    fn bind_set(&self, body: &SetExpr) -> Result<BoundQuery, SqlError> {
        match body {
            SetExpr::Select(select) => self.bind_select(select, &[]),
            SetExpr::Query(query) => self.bind_query(query),
            SetExpr::Values(values) => {
                let rows = values.rows.iter().map(|row| row.as_slice());
                self.bind_values(&rows.collect::<Vec<_>>())
            }
            SetExpr::SetOperation { .. } => self.bind_set_operations(body),
            SetExpr::Table(table) => {
                let name = table.table_name.clone().unwrap_or_default();
                let name = match &table.schema_name {
                    Some(schema) => format!("{schema}.{name}"),
                    None => name,
                };
                let statements = super::limits::parse(&format!("SELECT * FROM {name}"))?;
                match statements.first() {
                    Some(sqlparser::ast::Statement::Query(query)) => self.bind_query(query),
                    _ => Err(unsupported_syntax("TABLE")),
                }
            }
            _ => Err(unsupported_syntax(
                "a data-modifying statement within a query",
            )),
        }
    }

    fn bind_values(&self, rows: &[&[Expr]]) -> Result<BoundQuery, SqlError> {
        let scope = self.empty_scope();
        self.with_binder(&scope, Clause::Values, |binder| {
            let width = rows.first().map_or(0, |row| row.len());
            let mut columns: Vec<Vec<TypedExpression>> = vec![Vec::new(); width];
            for row in rows {
                if row.len() != width {
                    let message = "VALUES lists must all be the same length";
                    return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
                }
                for (column, value) in columns.iter_mut().zip(*row) {
                    column.push(binder.bind(value)?);
                }
            }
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

    /// Sorts by names or numbers of output columns, the only ones that a set operation allows.
    fn sort_by_output(
        &self,
        mut bound: BoundQuery,
        order: &[OrderByExpr],
    ) -> Result<BoundQuery, SqlError> {
        if order.is_empty() {
            return Ok(bound);
        }
        bound.finish_types(*self)?;
        let mut keys = Vec::new();
        for key in order {
            let column = name::find_output(&key.expr, &bound.columns, &[], "ORDER BY")?;
            let column = column.ok_or_else(|| {
                let message = "invalid UNION/INTERSECT/EXCEPT ORDER BY clause";
                let detail = "Only result column names can be used, not expressions or functions.";
                SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message).with_detail(detail)
            })?;
            keys.push(SortKey::new(bound.column(column), key.options)?);
        }
        let sort = Sort {
            input: bound.plan,
            keys,
            limit: None,
        };
        bound.plan = Plan::Sort(Arc::new(sort));
        Ok(bound)
    }

    fn add_limit(&self, bound: &mut BoundQuery, query: &Query) -> Result<(), SqlError> {
        let (mut limit, mut offset) = (None, None);
        match &query.limit_clause {
            None => {}
            Some(LimitClause::LimitOffset {
                limit: count,
                offset: skipped,
                ..
            }) => {
                limit = count.as_ref();
                offset = skipped.as_ref().map(|offset| &offset.value);
            }
            Some(LimitClause::OffsetCommaLimit { .. }) => {
                let message = "LIMIT #,# syntax is not supported";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message)
                    .with_hint("Use separate LIMIT and OFFSET clauses."));
            }
        }
        let one = Expr::Value(Value::Number("1".into(), false).into());
        let mut ties = None;
        if let Some(Fetch {
            with_ties,
            percent,
            quantity,
        }) = &query.fetch
        {
            if *percent {
                return Err(unsupported_syntax("FETCH … PERCENT"));
            }
            limit = Some(quantity.as_ref().unwrap_or(&one));
            if *with_ties {
                ties = Some(sort_keys(&bound.plan).ok_or_else(|| {
                    let message = "WITH TIES cannot be specified without ORDER BY clause";
                    SqlError::new(SqlState::SYNTAX_ERROR, message)
                })?);
            }
        }
        let limit = limit
            .map(|limit| self.bind_count(limit, "LIMIT"))
            .transpose()?;
        let offset = offset
            .map(|offset| self.bind_count(offset, "OFFSET"))
            .transpose()?;
        if limit.is_none() && offset.is_none() {
            return Ok(());
        }
        let input = std::mem::replace(&mut bound.plan, Plan::one_row());
        bound.plan = place_limit(input, |input| {
            Plan::Limit(Arc::new(Limit {
                input,
                limit,
                offset,
                ties,
            }))
        });
        Ok(())
    }

    fn bind_count(&self, count: &Expr, clause: &str) -> Result<Expression, SqlError> {
        if matches!(count, Expr::Identifier(name) if name.value.eq_ignore_ascii_case("all")) {
            return Ok(Expression::NULL);
        }
        let scope = self.empty_scope();
        let bound = self.with_binder(&scope, Clause::Limit, |binder| {
            let count = binder.bind(count)?;
            let found = count.sql_type.clone();
            let converted = binder.convert(count, &SqlType::Int8, CastContext::Assignment)?;
            let converted = converted.ok_or_else(|| {
                let message = format!("argument of {clause} must be type bigint, not type {found}");
                SqlError::new(SqlState::DATATYPE_MISMATCH, message)
            })?;
            Ok(converted.expression)
        });
        bound.map_err(|error| error.at_expression(count))
    }
}

/// Returns the keys of the sort at the top of a plan.
fn sort_keys(plan: &Plan) -> Option<Vec<SortKey>> {
    match plan {
        Plan::Sort(sort) => Some(sort.keys.clone()),
        Plan::Project(project) => sort_keys(&project.input),
        _ => None,
    }
}

/// Puts a limit below the projection that removes hidden sort columns, next to the sort.
fn place_limit(plan: Plan, limit: impl FnOnce(Plan) -> Plan) -> Plan {
    match plan {
        Plan::Project(project) if matches!(project.input, Plan::Sort(_)) => {
            let project = Arc::unwrap_or_clone(project);
            limit(project.input).project(project.expressions)
        }
        plan => limit(plan),
    }
}

fn order_expressions(order: Option<&OrderBy>) -> Result<&[OrderByExpr], SqlError> {
    match order.map(|order| &order.kind) {
        None => Ok(&[]),
        Some(OrderByKind::Expressions(order)) => Ok(order),
        Some(OrderByKind::All(_)) => Err(unsupported_syntax("ORDER BY ALL")),
    }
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
        match &mut self.plan {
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
