//! Binding of statements that write.
//!
//! The rows to change come from an ordinary plan. Its columns are those of all relations, with the
//! target first, and then the new values. `RETURNING` and `DO UPDATE` see rows of the same form, in
//! which the target has its new values.

mod erase;
mod insert;
mod returning;

use std::ops::ControlFlow;
use std::sync::Arc;

use pyralog_types::command::ErasedContent;
use pyralog_types::{Datum, SqlError, SqlState};
use sqlparser::ast::{Expr, NonBlock, Query, TableWithJoins, Visit, Visitor, With};

use self::erase::{bind_column_erasure, bind_versions};
pub(super) use self::insert::{Arbiter, BoundConflict, BoundInsert};
pub(super) use self::returning::{BoundReturning, has_subquery};
use super::rules::TableRules;
use crate::catalog::{Generation, Name, ObjectName, Privileges, Relation, Table};
use crate::expression::bind::{Binder, Clause};
use crate::expression::{Expression, ExpressionBinder, quote_identifier};
use crate::position::{Locate as _, Located};
use crate::privilege::RelationAccess;
use crate::query::{
    AssignmentTarget, BoundQuery, Context, CteScope, OutputColumn, Plan, ResultColumn,
    SYSTEM_COLUMN_COUNT, Scope, measure, measure_expression, optimize_bounded, query_text,
};
use crate::session::Environment;
use crate::sql_type::SqlType;
use crate::syntax::{
    Assignment, Delete, LockWait, NamedWrite, Update, Write, WriteCommand, parse_expression,
};

/// Statement that writes, with resolved names and types.
#[derive(Clone, Debug)]
pub(crate) struct BoundWrite {
    pub(crate) parameters: Vec<SqlType>,
    /// Columns of the result; `None` if there is none.
    pub(crate) columns: Option<Vec<ResultColumn>>,
    pub(super) steps: Arc<[WriteStep]>,
    pub(super) wait: LockWait,
    /// Bound for the depth of the plans.
    pub(super) depth: usize,
    /// Relations that the statement uses.
    pub(crate) accesses: Vec<RelationAccess>,
}

/// Step of a statement: a `WITH` query that writes, or the statement itself, which is the last one.
#[derive(Clone, Debug)]
pub(super) struct WriteStep {
    /// Number and name of the `WITH` query.
    pub(super) cte: Option<(usize, Name)>,
    pub(super) command: BoundCommand,
}

#[derive(Clone, Debug)]
pub(super) enum BoundCommand {
    Insert(BoundInsert),
    Update(BoundUpdate),
    Delete(BoundUpdate),
    Erase(BoundErasure),
    Query(Plan),
}

/// `ERASE`.
#[derive(Clone, Debug)]
pub(super) struct BoundErasure {
    /// Deletion of the rows, or update that sets the columns to NULL.
    pub(super) change: BoundUpdate,
    pub(super) content: ErasedContent,
    /// All versions of rows that meet the condition: the columns of the table, then the key.
    pub(super) versions: Plan,
}

/// `UPDATE`, or `DELETE` without assignments.
#[derive(Clone, Debug)]
pub(super) struct BoundUpdate {
    pub(super) rules: Arc<TableRules>,
    /// Rows with all relations, then the new values.
    pub(super) plan: Plan,
    /// Positions of the columns that get the new values.
    pub(super) columns: Vec<usize>,
    pub(super) returning: BoundReturning,
}

impl BoundCommand {
    /// Returns a bound for the depth of the plan and the expressions.
    fn depth(&mut self) -> Result<usize, SqlError> {
        let (plan, returning) = match self {
            Self::Insert(insert) => (&mut insert.plan, insert.returning.expressions.as_mut()),
            Self::Update(update) | Self::Delete(update) => {
                (&mut update.plan, update.returning.expressions.as_mut())
            }
            Self::Erase(erasure) => {
                let depth = measure(&mut erasure.versions)?;
                return Ok(depth.max(measure(&mut erasure.change.plan)?));
            }
            Self::Query(plan) => (plan, None),
        };
        let mut depth = measure(plan)?;
        for expression in returning.into_iter().flatten() {
            depth = depth.max(measure_expression(expression)?);
        }
        if let Self::Insert(insert) = self
            && let Some(conflict) = &mut insert.conflict
            && let Some(update) = &mut conflict.update
        {
            for expression in update.values.iter_mut().chain(&mut update.condition) {
                depth = depth.max(measure_expression(expression)?);
            }
        }
        Ok(depth)
    }
}

/// Value that stands for `DEFAULT`. No column has its type.
pub(super) fn default_marker() -> Datum {
    Datum::Record(Arc::new([]))
}

/// Binds a statement that writes.
pub(crate) fn bind_write(
    write: &Write,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<BoundWrite, SqlError> {
    let binder = Binder::new(environment, parameters.to_vec());
    let context = Context {
        binder: &binder,
        outer: None,
        ctes: None,
    };
    let mut steps = Vec::new();
    let columns = bind_steps(context, write, &write.writes, &mut steps)?;
    let columns = columns.map(|columns| {
        let columns = columns.into_iter().map(|column| ResultColumn {
            name: column.name,
            sql_type: column.sql_type,
            modifier: column.modifier,
            source: column.source,
        });
        columns.collect()
    });
    let is_skipping = skips_locked(&write.command);
    let depths = steps.iter_mut().map(|step| step.command.depth());
    let depth = depths.collect::<Result<Vec<_>, _>>()?.into_iter().max();
    Ok(BoundWrite {
        accesses: binder.accesses.take(),
        parameters: binder.into_parameter_types()?,
        columns,
        steps: steps.into(),
        depth: depth.unwrap_or_default(),
        wait: if is_skipping {
            LockWait::Skip
        } else {
            LockWait::Wait
        },
    })
}

/// Finds subqueries with `SKIP LOCKED`. They choose the rows that the statement changes, as in a job
/// queue, so the statement leaves out locked rows too.
struct SkipFinder;

impl Visitor for SkipFinder {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let mut locks = query.locks.iter();
        if locks.any(|lock| lock.nonblock == Some(NonBlock::SkipLocked)) {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    }
}

fn skips_locked(command: &WriteCommand) -> bool {
    let (relations, condition) = match command {
        WriteCommand::Update(update) => (&update.from, &update.condition),
        WriteCommand::Delete(delete) => (&delete.using, &delete.condition),
        _ => return false,
    };
    relations.visit(&mut SkipFinder).is_break() || condition.visit(&mut SkipFinder).is_break()
}

/// Binds the first `WITH` query that writes in view of those before it, then the others.
fn bind_steps(
    context: Context<'_>,
    write: &Write,
    rest: &[NamedWrite],
    steps: &mut Vec<WriteStep>,
) -> Result<Option<Vec<OutputColumn>>, SqlError> {
    let Some((next, rest)) = rest.split_first() else {
        let (command, columns) = bind_command(context, write.with.as_ref(), &write.command)?;
        steps.push(WriteStep { cte: None, command });
        return Ok(columns);
    };
    // It sees the queries before it.
    let with = write.with.as_ref().map(|with| {
        let mut with = with.clone();
        with.cte_tables.truncate(next.query_count);
        with
    });
    let with = with.filter(|with| !with.cte_tables.is_empty());
    let (command, columns) = bind_command(context, with.as_ref(), &next.command)?;
    let mut columns = columns.unwrap_or_default();
    for (column, alias) in columns.iter_mut().zip(&next.columns) {
        column.name = (&**alias).into();
    }
    let number = context.binder.next_cte.get();
    context.binder.next_cte.set(number + 1);
    steps.push(WriteStep {
        cte: Some((number, next.name.clone())),
        command,
    });
    let scope = CteScope::provided(&next.name, number, columns, context.ctes);
    let context = Context {
        ctes: Some(&scope),
        ..context
    };
    context
        .binder
        .nested(|| bind_steps(context, write, rest, steps))
}

/// Binds something that can use `WITH` queries.
fn bind_in(
    context: Context<'_>,
    with: Option<&With>,
    body: &mut dyn FnMut(&Context<'_>) -> Result<BoundQuery, SqlError>,
) -> Result<BoundQuery, SqlError> {
    match with {
        None => body(&context),
        Some(with) => context.bind_with(with, body),
    }
}

type Bound = (BoundCommand, Option<Vec<OutputColumn>>);

fn bind_command(
    context: Context<'_>,
    with: Option<&With>,
    command: &WriteCommand,
) -> Result<Bound, SqlError> {
    match command {
        WriteCommand::Insert(insert) => insert::bind_insert(context, with, insert),
        WriteCommand::Update(update) => bind_update(context, with, update),
        WriteCommand::Delete(delete) if !delete.erased_columns.is_empty() => {
            bind_column_erasure(context, with, delete)
        }
        WriteCommand::Delete(delete) => bind_delete(context, with, delete),
        WriteCommand::Query(query) => {
            let bound = bind_in(context, with, &mut |context| {
                let mut bound = context.bind_query(query)?;
                bound.finish_types(*context)?;
                Ok(bound)
            })?;
            let command = BoundCommand::Query(optimize_bounded(bound.plan)?);
            Ok((command, Some(bound.columns)))
        }
    }
}

/// Finds the table that a statement writes.
pub(crate) fn find_target(
    name: &ObjectName,
    environment: &Environment<'_>,
) -> Result<Arc<Table>, SqlError> {
    if let Some(schema) = &name.schema {
        environment.check_schema(schema)?;
    }
    let found = environment
        .catalog
        .find_relation(name, environment.search_path);
    let found = found.ok_or_else(|| {
        let message = format!("relation \"{name}\" does not exist");
        SqlError::new(SqlState::UNDEFINED_TABLE, message)
    })?;
    match found {
        Relation::Table(table) if table.name == name.name => Ok(Arc::clone(table)),
        Relation::Table(_) => {
            let message = format!("cannot open relation \"{}\"", name.name);
            let detail = "This operation is not supported for indexes.";
            Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message).with_detail(detail))
        }
        Relation::View(_) => Err(SqlError::unsupported("writing to a view")),
        Relation::Sequence(sequence) => {
            let message = format!("cannot change sequence \"{}\"", sequence.name);
            Err(SqlError::new(SqlState::WRONG_OBJECT_TYPE, message))
        }
    }
}

fn find_located(
    name: &Located<ObjectName>,
    environment: &Environment<'_>,
) -> Result<Arc<Table>, SqlError> {
    find_target(&name.value, environment).map_err(|error| error.at(name.span))
}

/// Returns the syntax of the target for `FROM`.
fn target_item(
    rules: &TableRules,
    name: &ObjectName,
    alias: Option<&Name>,
) -> Result<TableWithJoins, SqlError> {
    parse_item(&table_text(rules, name), alias)
}

/// Returns the name of a table with its schema.
fn table_text(rules: &TableRules, name: &ObjectName) -> String {
    let schema = quote_identifier(&rules.schema_name);
    format!("{schema}.{}", quote_identifier(&name.name))
}

/// Parses a relation of `FROM`.
fn parse_item(relation: &str, alias: Option<&Name>) -> Result<TableWithJoins, SqlError> {
    let mut text = format!("SELECT 1 FROM {relation}");
    if let Some(alias) = alias {
        text += " AS ";
        text += &quote_identifier(alias);
    }
    let query = crate::syntax::parse_query(&text)?;
    let item = match *query.body {
        sqlparser::ast::SetExpr::Select(mut select) => select.from.pop(),
        _ => None,
    };
    item.ok_or_else(|| SqlError::new(SqlState::INTERNAL, "a table has no name"))
}

/// Returns the position of a column, or an error if it does not exist.
fn find_column(table: &Table, name: &Located<Name>) -> Result<usize, SqlError> {
    let found = table.find_column(&name.value);
    found
        .map(|(position, _)| position.to_index())
        .ok_or_else(|| {
            let message = format!(
                "column \"{}\" of relation \"{}\" does not exist",
                name.value, table.name
            );
            SqlError::new(SqlState::UNDEFINED_COLUMN, message).at(name.span)
        })
}

/// Reports whether an expression is the word `DEFAULT`.
fn is_default(value: &Expr) -> bool {
    matches!(value, Expr::Identifier(name)
        if name.quote_style.is_none() && name.value.eq_ignore_ascii_case("default"))
}

/// Returns the error for a value that a column computes itself.
fn generated_error(table: &Table, column: usize, message: &str) -> Option<SqlError> {
    let column = &table.columns[column];
    let kind = match &column.generation {
        Some(Generation::Stored(_)) => "a generated column",
        Some(Generation::Identity {
            is_always: true, ..
        }) => "an identity column defined as GENERATED ALWAYS",
        _ => return None,
    };
    let message = message.replace("{}", &format!("\"{}\"", column.name));
    let detail = format!("Column \"{}\" is {kind}.", column.name);
    Some(SqlError::new(SqlState::GENERATED_ALWAYS, message).with_detail(detail))
}

/// Binds the assignments of `UPDATE` or `DO UPDATE` to columns of the target.
fn bind_assignments(
    binder: &mut ExpressionBinder<'_>,
    table: &Table,
    assignments: &[Assignment],
) -> Result<(Vec<usize>, Vec<Expression>), SqlError> {
    let (mut columns, mut values) = (Vec::new(), Vec::new());
    for assignment in assignments {
        let sources = split_row(assignment)?;
        if sources.len() != assignment.columns.len() {
            let message = "number of columns does not match number of values";
            return Err(SqlError::new(SqlState::SYNTAX_ERROR, message));
        }
        for (name, source) in assignment.columns.iter().zip(sources) {
            let column = find_column(table, name)?;
            if columns.contains(&column) {
                let message = format!("multiple assignments to same column \"{}\"", name.value);
                return Err(SqlError::new(SqlState::SYNTAX_ERROR, message).at(name.span));
            }
            columns.push(column);
            if is_default(&source) {
                values.push(Expression::Constant(default_marker()));
                continue;
            }
            let message = "column {} can only be updated to DEFAULT";
            if let Some(error) = generated_error(table, column, message) {
                return Err(error);
            }
            let target = AssignmentTarget::from(&table.columns[column]);
            let value = binder.bind(&source)?;
            let value = binder.assign(value, &target.sql_type, target.modifier, &target.name);
            let value = value.map_err(|error| error.at_expression(&source))?;
            values.push(value.expression);
        }
    }
    Ok((columns, values))
}

/// Returns the values of `(a, b) = (1, 2)`. A subquery is repeated for each column.
fn split_row(assignment: &Assignment) -> Result<Vec<Expr>, SqlError> {
    if !assignment.is_row {
        return Ok(vec![assignment.value.clone()]);
    }
    match &assignment.value {
        Expr::Tuple(values) => Ok(values.clone()),
        Expr::Nested(value) if assignment.columns.len() == 1 => Ok(vec![(**value).clone()]),
        Expr::Subquery(query) => {
            let count = assignment.columns.len();
            let names: Vec<_> = (1..=count).map(|index| format!("c{index}")).collect();
            let (query, names) = (query_text(query), names.join(", "));
            let values = (1..=count).map(|index| {
                let text = format!("(SELECT c{index} FROM ({query}) AS \"*row*\" ({names}))");
                parse_expression(&text)
            });
            values.collect()
        }
        Expr::Function(function) if function.name.to_string().eq_ignore_ascii_case("row") => {
            let text = function.args.to_string();
            match parse_expression(&text)? {
                Expr::Tuple(values) => Ok(values),
                value => Ok(vec![value]),
            }
        }
        _ => {
            let message =
                "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression";
            Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message))
        }
    }
}

fn bind_update(
    context: Context<'_>,
    with: Option<&With>,
    update: &Update,
) -> Result<Bound, SqlError> {
    let table = find_located(&update.table, context.binder.environment)?;
    let rules = Arc::new(TableRules::new(table, context.binder.environment)?);
    let mut items = vec![target_item(
        &rules,
        &update.table.value,
        update.alias.as_ref(),
    )?];
    items.extend(update.from.iter().cloned());
    let mut parts = None;
    let bound = bind_in(context, with, &mut |context| {
        let mut columns = Vec::new();
        let (plan, returning) = bind_rows(
            context,
            &rules,
            &items,
            Privileges::UPDATE,
            update.condition.as_ref(),
            &update.returning,
            &mut |scope| {
                let (targets, values) = context.with_binder(scope, Clause::Update, |binder| {
                    bind_assignments(binder, &rules.table, &update.assignments)
                })?;
                columns = targets;
                Ok(values)
            },
        )?;
        parts = Some((columns, returning));
        Ok(BoundQuery {
            plan,
            columns: Vec::new(),
        })
    })?;
    let (columns, (returning, outputs)) = parts.expect("the body was bound");
    let command = BoundCommand::Update(BoundUpdate {
        rules,
        plan: optimize_bounded(bound.plan)?,
        columns,
        returning,
    });
    Ok((command, outputs))
}

fn bind_delete(
    context: Context<'_>,
    with: Option<&With>,
    delete: &Delete,
) -> Result<Bound, SqlError> {
    let table = find_located(&delete.table, context.binder.environment)?;
    let rules = Arc::new(TableRules::new(table, context.binder.environment)?);
    let mut items = vec![target_item(
        &rules,
        &delete.table.value,
        delete.alias.as_ref(),
    )?];
    items.extend(delete.using.iter().cloned());
    let mut parts = None;
    let bound = bind_in(context, with, &mut |context| {
        let condition = delete.condition.as_ref();
        let no_values = &mut |_: &Scope<'_>| Ok(Vec::new());
        let (plan, returning) = bind_rows(
            context,
            &rules,
            &items,
            Privileges::DELETE,
            condition,
            &delete.returning,
            no_values,
        )?;
        parts = Some(returning);
        Ok(BoundQuery {
            plan,
            columns: Vec::new(),
        })
    })?;
    let (returning, outputs) = parts.expect("the body was bound");
    let versions = if delete.is_erasure {
        let environment = context.binder.environment;
        let role = environment.session.role();
        environment.catalog.check_owner(role, rules.table.id)?;
        Some(bind_versions(context, with, delete, &rules)?)
    } else {
        None
    };
    let delete = BoundUpdate {
        rules,
        plan: optimize_bounded(bound.plan)?,
        columns: Vec::new(),
        returning,
    };
    let command = match versions {
        Some(versions) => BoundCommand::Erase(BoundErasure {
            change: delete,
            content: ErasedContent::All,
            versions,
        }),
        None => BoundCommand::Delete(delete),
    };
    Ok((command, outputs))
}

type Returned = (BoundReturning, Option<Vec<OutputColumn>>);

/// Binds the rows to change: all relations, then new values. The statement needs a privilege on the
/// target, and `SELECT` if it reads the columns.
fn bind_rows(
    context: &Context<'_>,
    rules: &TableRules,
    items: &[TableWithJoins],
    needed: Privileges,
    condition: Option<&Expr>,
    returning: &[sqlparser::ast::SelectItem],
    values: &mut dyn FnMut(&Scope<'_>) -> Result<Vec<Expression>, SqlError>,
) -> Result<(Plan, Returned), SqlError> {
    let target = context.binder.accesses.borrow().len();
    let source = context.bind_from(items)?;
    let scope = Scope {
        relations: &source.relations,
        columns: &source.columns,
        parent: context.outer,
        ctes: context.ctes,
    };
    let mut plan = source.plan.unwrap_or_else(Plan::one_row);
    let target_width = rules.table.columns.len() + SYSTEM_COLUMN_COUNT;
    let mut is_read = false;
    let mut find_columns = |value: &Expression| {
        value.for_each_column(&mut |column| is_read |= column < target_width);
    };
    if let Some(condition) = condition {
        let bound = context.with_binder(&scope, Clause::Where, |binder| {
            binder.bind_condition(condition)
        })?;
        find_columns(&bound);
        plan = plan.filter(Some(bound));
    }
    let values = values(&scope)?;
    let returned = returning::bind_returning(context, &scope, returning)?;
    let returned_values = returned.0.expressions.iter().flatten();
    values.iter().chain(returned_values).for_each(find_columns);
    if let Some(access) = context.binder.accesses.borrow_mut().get_mut(target) {
        // The target is the first relation of the statement.
        access.privileges = needed;
        if is_read {
            access.privileges |= Privileges::SELECT;
        }
    }
    let width = plan.width();
    let mut is_needed = vec![false; width];
    is_needed[..target_width].fill(true);
    for (is_needed, column) in is_needed.iter_mut().zip(&rules.table.columns) {
        *is_needed = !column.is_dropped;
    }
    for value in returned.0.expressions.iter().flatten() {
        value.for_each_column(&mut |column| is_needed[column] = true);
    }
    let columns = is_needed.into_iter().enumerate();
    let columns = columns.map(|(column, is_needed)| {
        if is_needed {
            Expression::Column(column)
        } else {
            Expression::NULL
        }
    });
    let plan = plan.project(columns.chain(values).collect());
    Ok((plan, returned))
}
