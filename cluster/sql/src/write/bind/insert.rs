//! `INSERT` with `ON CONFLICT`.

use std::cmp::Ordering;
use std::sync::Arc;

use pyralog_parser::ast::{
    ConflictTarget, Expr, Insert, InsertSource, Located, OnConflict, Overriding, Position, Query,
    QueryBody,
};
use pyralog_types::{Datum, SqlError, SqlState};

use super::assignment::{NewValue, bind_assignments};
use super::returning::{BoundReturning, bind_inserted, has_subquery};
use super::{Bound, BoundCommand, default_marker, find_column, find_located, generated_error};
use crate::catalog::{ConstraintKind, Generation, Name, Privileges, RowKey, Table};
use crate::expression::bind::Clause;
use crate::expression::{Comparison, Expression, ExpressionBinder, TypedExpression};
use crate::position::Locate as _;
use crate::query::{
    AssignmentTarget, Context, Cte, Plan, SYSTEM_COLUMN_COUNT, Scope, ScopeColumn, ScopeRelation,
    Values, optimize_bounded, optimize_expression, project_sets, table_columns,
};
use crate::session::Session;
use crate::sql_type::{SqlType, TypeModifier};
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
    /// Further input columns of the values.
    pub(in crate::write) subqueries: Vec<Expression>,
    pub(in crate::write) values: Vec<Expression>,
    pub(in crate::write) condition: Option<Expression>,
}

pub(super) fn bind_insert(
    context: Context<'_>,
    ctes: Vec<Cte>,
    insert: &Insert,
) -> Result<Bound<BoundCommand>, SqlError> {
    let environment = context.binder.environment;
    let table = find_located(&insert.table, environment)?;
    let rules = Arc::new(TableRules::new(table, environment)?);
    let table = &rules.table;
    let target = context.binder.accesses.borrow().len();
    context.binder.require(table.id, Privileges::INSERT);
    let mut columns = target_columns(table, &insert.columns)?;
    let plan = bind_source(&context, table, insert, &mut columns)?;
    let relation = ScopeRelation {
        schema: insert.alias.is_none().then(|| (&*rules.schema_name).into()),
        table: Some(Arc::clone(table)),
        ..ScopeRelation::new(
            insert.alias.as_ref().unwrap_or(&table.name),
            table_columns(table),
        )
    };
    let conflict = insert
        .conflict
        .as_ref()
        .map(|conflict| bind_conflict(&context, &rules, &relation, conflict))
        .transpose()?;
    let width = table.columns.len() + SYSTEM_COLUMN_COUNT;
    let (returning, outputs) = bind_inserted(&context, relation, width, &insert.returning)?;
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
    fold_values(&rules, &columns, &plan, context.binder.environment.session)?;
    let plan = optimize_bounded(plan.with_ctes(ctes), context.binder.environment.session)?;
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
fn fold_values(
    rules: &TableRules,
    columns: &[usize],
    plan: &Plan,
    session: &dyn Session,
) -> Result<(), SqlError> {
    let fold = |value: &Expression| match value {
        Expression::Constant(_) => Ok(()),
        value => optimize_expression(&mut value.clone(), session),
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
            return Err(SqlError::new(SqlState::DUPLICATE_COLUMN, message).at(name.position));
        }
        columns.push(column);
    }
    Ok(columns)
}

/// Checks the number of values, and leaves only the columns that get one. `value_position` returns the
/// position of a value.
fn fit_columns(
    columns: &mut Vec<usize>,
    value_count: usize,
    names: &[Located<Name>],
    value_position: impl FnOnce(usize) -> Position,
) -> Result<(), SqlError> {
    let (message, position) = if value_count > columns.len() {
        let message = "INSERT has more expressions than target columns";
        (message, value_position(columns.len()))
    } else if let Some(name) = names.get(value_count) {
        let message = "INSERT has more target columns than expressions";
        (message, name.position)
    } else {
        columns.truncate(value_count);
        return Ok(());
    };
    Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(position))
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
) -> Result<Plan, SqlError> {
    let InsertSource::Query(query) = &insert.source else {
        columns.clear();
        return Ok(Plan::one_row());
    };
    if let Some(rows) = plain_values(query) {
        return bind_rows(context, table, insert, rows, columns);
    }
    let mut bound = context.bind_query(query)?;
    if matches!(query.body, QueryBody::Values(_)) {
        bound.finish_types(*context)?;
    }
    fit_columns(
        columns,
        bound.columns.len(),
        &insert.columns,
        |index| match &query.body {
            QueryBody::Select(select) => select
                .items
                .get(index)
                .map_or(Position::NONE, |item| item.expr.start()),
            _ => Position::NONE,
        },
    )?;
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
    Ok(bound.plan)
}

/// Returns the rows of a query that only consists of `VALUES`. There, each value is converted on its
/// own, and may be `DEFAULT`.
fn plain_values(query: &Query) -> Option<&[Vec<Expr>]> {
    let is_plain = query.with.is_none()
        && query.order.is_empty()
        && query.limit.is_none()
        && query.offset.is_none()
        && query.locking.is_empty();
    match &query.body {
        QueryBody::Values(rows) if is_plain => Some(rows),
        _ => None,
    }
}

fn bind_rows(
    context: &Context<'_>,
    table: &Table,
    insert: &Insert,
    rows: &[Vec<Expr>],
    columns: &mut Vec<usize>,
) -> Result<Plan, SqlError> {
    let targets = columns.iter().map(|column| {
        let target = AssignmentTarget::from(&table.columns[*column]);
        (target, treatment(table, *column, insert.overriding))
    });
    let targets: Vec<_> = targets.collect();
    let clause = if rows.len() == 1 {
        Clause::InsertedRow
    } else {
        Clause::Values
    };
    context.with_binder(&context.empty_scope(), clause, |binder| {
        let mut bound: Vec<Vec<Expression>> = Vec::with_capacity(rows.len());
        for row in rows {
            let values = NewValue::bind_row(binder, row)?;
            if bound.is_empty() {
                fit_columns(columns, values.len(), &insert.columns, |index| {
                    values[index].syntax.start()
                })?;
            } else if values.len() != columns.len() {
                let message = "VALUES lists must all be the same length";
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at_expression(&row[0]));
            }
            let values = values
                .into_iter()
                .zip(&targets)
                .map(|(value, (target, treatment))| {
                    let value = value.assign(binder, target)?;
                    match treatment {
                        Treatment::Use => Ok(value),
                        Treatment::Refuse(error) if !is_marker(&value) => Err(error.clone()),
                        _ => Ok(Expression::Constant(default_marker())),
                    }
                });
            bound.push(values.collect::<Result<_, _>>()?);
        }
        Ok(match binder.collected.sets.as_slice() {
            [] => Plan::Values(Arc::new(Values {
                rows: bound,
                width: columns.len(),
            })),
            sets => project_sets(Plan::one_row(), bound.remove(0), sets),
        })
    })
}

fn bind_conflict(
    context: &Context<'_>,
    rules: &TableRules,
    target: &ScopeRelation,
    conflict: &OnConflict,
) -> Result<BoundConflict, SqlError> {
    let scope = Scope {
        relations: std::slice::from_ref(target),
        columns: &target.columns,
        ..context.empty_scope()
    };
    let arbiters = context.with_binder(&scope, Clause::Where, |binder| {
        find_arbiters(binder, rules, conflict.target.as_ref())
    })?;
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
    let excluded = ScopeRelation::new("excluded", excluded.collect());
    let columns = [target.columns.clone(), excluded.columns.clone()].concat();
    let scope = Scope {
        relations: &[target.clone(), excluded],
        columns: &columns,
        parent: None,
        ctes: context.ctes,
    };
    let mut new = context.with_binder(&scope, Clause::Update, |binder| {
        bind_assignments(
            binder,
            &rules.table,
            assignments,
            offset + rules.table.columns.len(),
        )
    })?;
    let condition = condition.as_ref().map(|condition| {
        context.with_binder(&scope, Clause::Where, |binder| {
            binder.bind_condition(condition)
        })
    });
    let mut condition = condition.transpose()?;
    new.subqueries
        .iter_mut()
        .chain(&mut new.values)
        .chain(&mut condition)
        .try_for_each(|value| optimize_expression(value, context.binder.environment.session))?;
    Ok(BoundConflict {
        arbiters,
        update: Some(ConflictUpdate {
            columns: new.columns,
            subqueries: new.subqueries,
            values: new.values,
            condition,
        }),
    })
}

fn find_arbiters(
    binder: &mut ExpressionBinder<'_>,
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
    let mut bind = |expr: &Expr| {
        let mut expression = binder.bind(expr)?.expression;
        if has_subquery(&expression) {
            let message = "cannot use subquery in index expression";
            return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
        }
        optimize_expression(&mut expression, binder.binder.environment.session)?;
        Ok(expression)
    };
    let wanted = target
        .iter()
        .map(&mut bind)
        .collect::<Result<Vec<_>, _>>()?;
    let given = predicate.as_deref().map(bind).transpose()?;
    let is_wanted = |terms: &[Expression]| {
        terms.iter().all(|term| wanted.contains(term))
            && wanted.iter().all(|term| terms.contains(term))
    };
    let mut arbiters = Vec::new();
    if let RowKey::Columns(key) = &table.key {
        let key: Vec<_> = key
            .iter()
            .map(|column| Expression::Column(column.to_index()))
            .collect();
        if is_wanted(&key) {
            arbiters.push(Arbiter::RowKey);
        }
    }
    for (position, rule) in unique {
        let is_covered = |needed| given.as_ref().is_some_and(|given| implies(given, needed));
        if is_wanted(&rule.terms) && rule.predicate.as_ref().is_none_or(is_covered) {
            arbiters.push(Arbiter::Index(position));
        }
    }
    Ok(arbiters)
}

/// Reports whether a condition follows from another by their `AND`, `OR` and comparisons.
fn implies(given: &Expression, needed: &Expression) -> bool {
    match (given, needed) {
        (_, Expression::And(parts)) => parts.iter().all(|part| implies(given, part)),
        (Expression::Or(parts), _) => parts.iter().all(|part| implies(part, needed)),
        _ if given == needed => true,
        (_, Expression::Or(parts)) if parts.contains(given) => true,
        (Expression::And(parts), _) => parts.iter().any(|part| implies(part, needed)),
        (_, Expression::Or(parts)) => parts.iter().any(|part| implies(given, part)),
        (Expression::Compare(_, operands), Expression::Not(test)) => {
            matches!(&**test, Expression::IsNull(value) if operands.contains(value))
        }
        _ => ConstantTest::of(given)
            .zip(ConstantTest::of(needed))
            .is_some_and(|(given, needed)| given.implies(&needed)),
    }
}

/// Comparison of a value with a constant that is not NULL.
struct ConstantTest<'a> {
    value: &'a Expression,
    comparison: Comparison,
    constant: &'a Datum,
}

impl<'a> ConstantTest<'a> {
    fn of(condition: &'a Expression) -> Option<Self> {
        let Expression::Compare(comparison, operands) = condition else {
            return None;
        };
        let (value, comparison, constant) = match &**operands {
            [value, Expression::Constant(constant)] => (value, *comparison, constant),
            [Expression::Constant(constant), value] => (value, comparison.reversed(), constant),
            _ => return None,
        };
        (!constant.is_null()).then_some(Self {
            value,
            comparison,
            constant,
        })
    }

    fn implies(&self, needed: &Self) -> bool {
        self.value == needed.value
            && match self.constant.cmp(needed.constant) {
                Ordering::Equal => [Ordering::Less, Ordering::Equal, Ordering::Greater]
                    .into_iter()
                    .all(|order| !self.comparison.holds(order) || needed.comparison.holds(order)),
                // No value may pass that lies towards the other constant.
                side => !self.comparison.holds(side.reverse()) && needed.comparison.holds(side),
            }
    }
}
