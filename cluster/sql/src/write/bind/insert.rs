//! `INSERT` with `ON CONFLICT`.

use std::sync::Arc;

use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::{Expr, Query, SetExpr, With};
use sqlparser::tokenizer::Span;

use super::returning::{BoundReturning, bind_returning};
use super::{
    Bound, BoundCommand, bind_assignments, bind_in, default_marker, find_column, find_located,
    generated_error, is_default,
};
use crate::catalog::{ConstraintKind, Generation, IndexTerm, Name, Privileges, RowKey, Table};
use crate::expression::bind::Clause;
use crate::expression::{Expression, TypedExpression};
use crate::position::{Locate as _, Located, span};
use crate::query::{
    AssignmentTarget, BoundQuery, Context, Plan, SYSTEM_COLUMN_COUNT, Scope, ScopeColumn,
    ScopeRelation, Values, optimize_bounded, optimize_expression, table_columns,
};
use crate::sql_type::{SqlType, TypeModifier};
use crate::syntax::{ConflictTarget, Insert, InsertSource, OnConflict, Overriding};
use crate::write::rules::{DefaultRule, TableRules};

/// `INSERT`
#[derive(Clone, Debug)]
pub(in crate::write) struct BoundInsert {
    pub(in crate::write) rules: Arc<TableRules>,
    pub(in crate::write) plan: Plan,
    /// Position in the table of each column of the plan.
    pub(in crate::write) columns: Vec<usize>,
    pub(in crate::write) conflict: Option<BoundConflict>,
    pub(in crate::write) returning: BoundReturning,
}

/// `ON CONFLICT`
#[derive(Clone, Debug)]
pub(in crate::write) struct BoundConflict {
    pub(in crate::write) arbiters: Vec<Arbiter>,
    /// `DO UPDATE`; `None` for `DO NOTHING`.
    pub(in crate::write) update: Option<ConflictUpdate>,
}

/// Unique key that decides whether a row exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::write) enum Arbiter {
    /// Keys of the rows.
    RowKey,
    /// Index at this position.
    Index(usize),
}

/// `DO UPDATE`. The expressions see the row of the table, then the one that was to be inserted.
#[derive(Clone, Debug)]
pub(in crate::write) struct ConflictUpdate {
    pub(in crate::write) columns: Vec<usize>,
    pub(in crate::write) values: Vec<Expression>,
    pub(in crate::write) condition: Option<Expression>,
}

pub(super) fn bind_insert(
    context: Context<'_>,
    with: Option<&With>,
    insert: &Insert,
) -> Result<Bound, SqlError> {
    let environment = context.binder.environment;
    let table = find_located(&insert.table, environment)?;
    let rules = Arc::new(TableRules::new(table, environment)?);
    let table = &rules.table;
    let target = context.binder.accesses.borrow().len();
    context.binder.require(table.id, Privileges::INSERT);
    let mut columns = target_columns(table, &insert.columns)?;
    let mut parts = None;
    let bound = bind_in(context, with, &mut |context| {
        let source = bind_source(context, table, insert, &mut columns)?;
        let relation = ScopeRelation {
            name: (&**insert.alias.as_ref().unwrap_or(&table.name)).into(),
            schema: insert.alias.is_none().then(|| (&*rules.schema_name).into()),
            columns: table_columns(table),
            table: Some(Arc::clone(table)),
        };
        let conflict = insert.conflict.as_ref();
        let conflict = conflict.map(|conflict| bind_conflict(context, &rules, &relation, conflict));
        let scope = Scope {
            relations: std::slice::from_ref(&relation),
            columns: &relation.columns,
            parent: None,
            ctes: context.ctes,
        };
        let returning = bind_returning(context, &scope, &insert.returning)?;
        parts = Some((conflict.transpose()?, returning));
        Ok(source)
    })?;
    let (conflict, (returning, outputs)) = parts.expect("the body was bound");
    if let Some(access) = context.binder.accesses.borrow_mut().get_mut(target) {
        let mut is_read = insert
            .conflict
            .as_ref()
            .is_some_and(|conflict| conflict.target.is_some());
        for value in returning.expressions.iter().flatten() {
            value.for_each_column(&mut |_| is_read = true);
        }
        if is_read {
            access.privileges |= Privileges::SELECT;
        }
        if conflict
            .as_ref()
            .is_some_and(|conflict| conflict.update.is_some())
        {
            access.privileges |= Privileges::UPDATE;
        }
    }
    fold_values(&rules, &columns, &bound.plan)?;
    let plan = optimize_bounded(bound.plan)?;
    if conflict
        .as_ref()
        .is_some_and(|conflict: &BoundConflict| conflict.arbiters.is_empty())
        && insert
            .conflict
            .as_ref()
            .is_some_and(|conflict| conflict.target.is_some())
    {
        let message =
            "there is no unique or exclusion constraint matching the ON CONFLICT specification";
        return Err(SqlError::new(SqlState::INVALID_COLUMN_REFERENCE, message));
    }
    let command = BoundCommand::Insert(BoundInsert {
        plan,
        columns,
        conflict,
        returning,
        rules: Arc::clone(&rules),
    });
    Ok((command, outputs))
}

/// Evaluates the constant parts of defaults and values in the order of PostgreSQL, because a default
/// that is out of range fails the statement, even if it inserts no row.
fn fold_values(rules: &TableRules, columns: &[usize], plan: &Plan) -> Result<(), SqlError> {
    let fold = |value: &Expression| match value {
        Expression::Constant(_) => Ok(()),
        value => optimize_expression(&mut value.clone()),
    };
    // The value of a column, or its default if that has to be used.
    let fold_column =
        |column: usize, value: Option<&Expression>| match (value, &rules.defaults[column]) {
            (Some(value), _) if !is_marker(value) => fold(value),
            (_, DefaultRule::Expression(default)) => fold(default),
            _ => Ok(()),
        };
    let rows = match plan {
        Plan::Values(values) => values.rows.as_slice(),
        _ => &[],
    };
    let find_value = |column: usize| columns.iter().position(|found| *found == column);
    if let [row] = rows {
        return (0..rules.defaults.len()).try_for_each(|column| {
            fold_column(column, find_value(column).map(|value| &row[value]))
        });
    }
    let mut missing = (0..rules.defaults.len()).filter(|column| find_value(*column).is_none());
    missing.try_for_each(|column| fold_column(column, None))?;
    rows.iter().try_for_each(|row| {
        let mut values = row.iter().zip(columns);
        values.try_for_each(|(value, column)| fold_column(*column, Some(value)))
    })
}

fn is_marker(value: &Expression) -> bool {
    matches!(value, Expression::Constant(Datum::Record(fields)) if fields.is_empty())
}

/// Returns the columns that get values: those that are named, or all.
fn target_columns(table: &Table, names: &[Located<Name>]) -> Result<Vec<usize>, SqlError> {
    if names.is_empty() {
        let columns = table.visible_columns();
        return Ok(columns.map(|(position, _)| position.to_index()).collect());
    }
    let mut columns = Vec::new();
    for name in names {
        let column = find_column(table, name)?;
        if columns.contains(&column) {
            let message = format!("column \"{}\" specified more than once", name.value);
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message).at(name.span));
        }
        columns.push(column);
    }
    Ok(columns)
}

/// Checks the number of values, and leaves only the columns that get one. `value_span` returns the
/// span of a value.
fn fit_columns(
    columns: &mut Vec<usize>,
    value_count: usize,
    names: &[Located<Name>],
    value_span: impl FnOnce(usize) -> Span,
) -> Result<(), SqlError> {
    let (message, span) = if value_count > columns.len() {
        let message = "INSERT has more expressions than target columns";
        (message, value_span(columns.len()))
    } else if let Some(name) = names.get(value_count) {
        let message = "INSERT has more target columns than expressions";
        (message, name.span)
    } else {
        columns.truncate(value_count);
        return Ok(());
    };
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(span))
}

/// Returns the treatment of values for a column.
enum Treatment {
    Use,
    /// `OVERRIDING USER VALUE`
    Ignore,
    Refuse(SqlError),
}

fn treatment(table: &Table, column: usize, overriding: Option<Overriding>) -> Treatment {
    let is_identity = matches!(
        table.columns[column].generation,
        Some(Generation::Identity { .. })
    );
    if is_identity && overriding == Some(Overriding::System) {
        return Treatment::Use;
    }
    if is_identity && overriding == Some(Overriding::User) {
        return Treatment::Ignore;
    }
    let message = "cannot insert a non-DEFAULT value into column {}";
    match generated_error(table, column, message) {
        None => Treatment::Use,
        Some(error) if is_identity => {
            Treatment::Refuse(error.with_hint("Use OVERRIDING SYSTEM VALUE to override."))
        }
        Some(error) => Treatment::Refuse(error),
    }
}

fn bind_source(
    context: &Context<'_>,
    table: &Table,
    insert: &Insert,
    columns: &mut Vec<usize>,
) -> Result<BoundQuery, SqlError> {
    let InsertSource::Query(query) = &insert.source else {
        columns.clear();
        return Ok(BoundQuery {
            plan: Plan::one_row(),
            columns: Vec::new(),
        });
    };
    if let Some(rows) = plain_values(query) {
        return bind_rows(context, table, insert, &rows, columns);
    }
    let mut bound = context.bind_query(query)?;
    let value_span = |index| match &*query.body {
        SetExpr::Select(select) => select.projection.get(index).map(span),
        _ => None,
    };
    fit_columns(columns, bound.columns.len(), &insert.columns, |index| {
        value_span(index).unwrap_or(Span::empty())
    })?;
    let targets = columns.iter().map(|column| {
        let target = AssignmentTarget::from(&table.columns[*column]);
        match treatment(table, *column, insert.overriding) {
            Treatment::Use => Ok(Some(target)),
            Treatment::Ignore => Ok(None),
            Treatment::Refuse(error) => Err(error),
        }
    });
    let targets = targets.collect::<Result<Vec<_>, _>>()?;
    let types = targets.iter().zip(&bound.columns);
    let types = types.map(|(target, column)| match (target, &column.sql_type) {
        (Some(target), _) => target.sql_type.clone(),
        (None, SqlType::Unknown) => SqlType::Text,
        (None, known) => known.clone(),
    });
    let types: Vec<_> = types.collect();
    let scope = context.empty_scope();
    let assigned = context.with_binder(&scope, Clause::Values, |binder| {
        bound.assign_columns(binder, &targets, &types)
    });
    assigned.map_err(|error| error.find_in(&**query))?;
    if targets.iter().any(Option::is_none) {
        let values = targets
            .iter()
            .enumerate()
            .map(|(index, target)| match target {
                Some(_) => Expression::Column(index),
                None => Expression::Constant(default_marker()),
            });
        bound.plan = bound.plan.project(values.collect());
    }
    Ok(bound)
}

/// Returns the rows of a query that only consists of `VALUES`. There, each value is converted on its
/// own, and may be `DEFAULT`.
fn plain_values(query: &Query) -> Option<Vec<&[Expr]>> {
    let is_plain = query.with.is_none()
        && query.order_by.is_none()
        && query.limit_clause.is_none()
        && query.fetch.is_none();
    match &*query.body {
        SetExpr::Values(values) if is_plain => {
            Some(values.rows.iter().map(|row| row.as_slice()).collect())
        }
        _ => None,
    }
}

fn bind_rows(
    context: &Context<'_>,
    table: &Table,
    insert: &Insert,
    rows: &[&[Expr]],
    columns: &mut Vec<usize>,
) -> Result<BoundQuery, SqlError> {
    let width = rows.first().map_or(0, |row| row.len());
    if rows.iter().any(|row| row.len() != width) {
        let message = "VALUES lists must all be the same length";
        return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
    }
    fit_columns(columns, width, &insert.columns, |index| {
        span(&rows[0][index])
    })?;
    let targets = columns.iter().map(|column| {
        let target = AssignmentTarget::from(&table.columns[*column]);
        (target, treatment(table, *column, insert.overriding))
    });
    let targets: Vec<_> = targets.collect();
    let scope = context.empty_scope();
    let rows = context.with_binder(&scope, Clause::Values, |binder| {
        let rows = rows.iter().map(|row| {
            let values = row
                .iter()
                .zip(&targets)
                .map(|(value, (target, treatment))| {
                    if is_default(value) {
                        return Ok(Expression::Constant(default_marker()));
                    }
                    let bound = binder.bind(value)?;
                    let bound =
                        binder.assign(bound, &target.sql_type, target.modifier, &target.name);
                    let bound = bound.map_err(|error| error.at_expression(value))?;
                    match treatment {
                        Treatment::Use => Ok(bound.expression),
                        Treatment::Ignore => Ok(Expression::Constant(default_marker())),
                        Treatment::Refuse(error) => Err(error.clone()),
                    }
                });
            values.collect::<Result<Vec<_>, _>>()
        });
        rows.collect::<Result<Vec<_>, _>>()
    })?;
    Ok(BoundQuery {
        plan: Plan::Values(Arc::new(Values { rows, width })),
        columns: Vec::new(),
    })
}

fn bind_conflict(
    context: &Context<'_>,
    rules: &TableRules,
    target: &ScopeRelation,
    conflict: &OnConflict,
) -> Result<BoundConflict, SqlError> {
    let arbiters = find_arbiters(rules, conflict.target.as_ref())?;
    let Some((assignments, condition)) = &conflict.update else {
        return Ok(BoundConflict {
            arbiters,
            update: None,
        });
    };
    let offset = rules.table.columns.len() + SYSTEM_COLUMN_COUNT;
    let excluded = rules.table.visible_columns().map(|(position, column)| {
        let value = TypedExpression {
            expression: Expression::Column(offset + position.to_index()),
            sql_type: SqlType::from(&column.column_type),
            modifier: TypeModifier::of(&column.column_type),
        };
        ScopeColumn {
            name: (&*column.name).into(),
            value,
            source: None,
            is_system: false,
        }
    });
    let excluded = ScopeRelation {
        name: "excluded".into(),
        schema: None,
        columns: excluded.collect(),
        table: None,
    };
    let columns = [target.columns.clone(), excluded.columns.clone()].concat();
    let scope = Scope {
        relations: &[target.clone(), excluded],
        columns: &columns,
        parent: None,
        ctes: context.ctes,
    };
    let (columns, mut values) = context.with_binder(&scope, Clause::Update, |binder| {
        bind_assignments(binder, &rules.table, assignments)
    })?;
    let condition = condition.as_ref().map(|condition| {
        context.with_binder(&scope, Clause::Where, |binder| {
            binder.bind_condition(condition)
        })
    });
    let mut condition = condition.transpose()?;
    values.iter_mut().try_for_each(optimize_expression)?;
    condition.iter_mut().try_for_each(optimize_expression)?;
    Ok(BoundConflict {
        arbiters,
        update: Some(ConflictUpdate {
            columns,
            values,
            condition,
        }),
    })
}

/// Removes parentheses, which have no meaning around a whole expression.
fn without_parentheses(mut expr: &Expr) -> &Expr {
    while let Expr::Nested(inner) = expr {
        expr = inner;
    }
    expr
}

fn find_arbiters(
    rules: &TableRules,
    target: Option<&ConflictTarget>,
) -> Result<Vec<Arbiter>, SqlError> {
    let table = &rules.table;
    let has_row_key = matches!(table.key, RowKey::Columns(_));
    let unique = rules.indexes.iter().enumerate();
    let unique = unique.filter(|(_, rule)| rule.index.is_unique);
    let (target, predicate) = match target {
        None => {
            let row_key = has_row_key.then_some(Arbiter::RowKey);
            let unique = unique.map(|(position, _)| Arbiter::Index(position));
            return Ok(row_key.into_iter().chain(unique).collect());
        }
        Some(ConflictTarget::Constraint(name)) => {
            let constraint = table.constraints.iter().find(|found| found.name == *name);
            let index = match constraint.map(|found| &found.kind) {
                Some(ConstraintKind::PrimaryKey { index: None, .. }) => {
                    return Ok(vec![Arbiter::RowKey]);
                }
                Some(
                    ConstraintKind::PrimaryKey {
                        index: Some(index), ..
                    }
                    | ConstraintKind::Unique { index, .. },
                ) => Some(*index),
                Some(_) => {
                    let message = "constraint in ON CONFLICT clause has no associated index";
                    return Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message));
                }
                None => None,
            };
            let mut unique = unique;
            let found = unique.find(|(_, rule)| Some(rule.index.id) == index);
            let Some((position, _)) = found else {
                let message = format!(
                    "constraint \"{name}\" for table \"{}\" does not exist",
                    table.name
                );
                return Err(SqlError::new(SqlState::UNDEFINED_OBJECT, message));
            };
            return Ok(vec![Arbiter::Index(position)]);
        }
        Some(ConflictTarget::Columns(columns, predicate)) => (columns, predicate),
    };
    let mut wanted = Vec::new();
    for term in target {
        let term = match without_parentheses(term) {
            Expr::Identifier(name) => {
                let name = crate::syntax::to_name(name)?;
                let Some((position, _)) = table.find_column(&name) else {
                    let message = format!("column \"{name}\" does not exist");
                    let error = SqlError::new(SqlState::UNDEFINED_COLUMN, message);
                    return Err(error.at(span(term)));
                };
                position.to_index().to_string()
            }
            other => other.to_string().to_lowercase(),
        };
        wanted.push(term);
    }
    wanted.sort();
    wanted.dedup();
    let mut arbiters = Vec::new();
    if let RowKey::Columns(key) = &table.key {
        let mut key: Vec<_> = key
            .iter()
            .map(|column| column.to_index().to_string())
            .collect();
        key.sort();
        if key == wanted {
            arbiters.push(Arbiter::RowKey);
        }
    }
    let predicate = predicate.as_deref().map(without_parentheses);
    let predicate = predicate.map(|predicate| predicate.to_string().to_lowercase());
    for (position, rule) in unique {
        let terms = rule.index.columns.iter().map(|column| match &column.term {
            IndexTerm::Column(column) => column.to_index().to_string(),
            IndexTerm::Expression(text, _) => text.to_lowercase(),
        });
        let mut terms: Vec<_> = terms.collect();
        terms.sort();
        let own = rule
            .index
            .predicate
            .as_ref()
            .map(|text| text.to_lowercase());
        if terms == wanted && (own.is_none() || own == predicate) {
            arbiters.push(Arbiter::Index(position));
        }
    }
    Ok(arbiters)
}
