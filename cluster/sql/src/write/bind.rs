//! Binding of statements that write.
//!
//! The rows to change come from an ordinary plan. Its columns are those of all relations, with the
//! target first, and then the new values. `RETURNING` and `DO UPDATE` see rows of the same form, in
//! which the target has its new values.

mod assignment;
mod erase;
mod insert;
mod returning;

use std::sync::Arc;

use pyralog_parser::ast::{
    Alias, Assignment, Delete, Expr, FromItem, FromSource, Located, SelectItem, Update, Write,
    WriteCommand,
};
use pyralog_types::command::ErasedContent;
use pyralog_types::{Datum, SqlError, SqlState};

use self::assignment::bind_assignments;
use self::erase::bind_erasure;
pub(super) use self::insert::{Arbiter, BoundConflict, BoundInsert};
pub(super) use self::returning::{BoundReturning, has_subquery};
use super::rules::TableRules;
use crate::catalog::{Generation, Name, ObjectName, Privileges, Relation, Table};
use crate::expression::Expression;
use crate::expression::bind::{Binder, Clause};
use crate::position::Locate as _;
use crate::privilege::{RelationAccess, denied};
use crate::query::{
    Context, Cte, CteScope, Locking, OutputColumn, Plan, ResultColumn, SYSTEM_COLUMN_COUNT, Scope,
    measure, measure_expression, optimize_bounded,
};
use crate::session::Environment;
use crate::sql_type::SqlType;

/// Statement that writes, with resolved names and types.
#[derive(Clone, Debug)]
pub(crate) struct BoundWrite {
    pub(crate) parameters: Vec<SqlType>,
    /// Columns of the result; `None` if there is none.
    pub(crate) columns: Option<Vec<ResultColumn>>,
    pub(super) steps: Arc<[WriteStep]>,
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
            for expression in update
                .subqueries
                .iter_mut()
                .chain(&mut update.values)
                .chain(&mut update.condition)
            {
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
        locking: Locking::default(),
    };
    let mut steps = Vec::new();
    let columns = bind_steps(context, write, &mut steps)?;
    let columns = columns.map(|columns| {
        let columns = columns.into_iter().map(|column| ResultColumn {
            name: column.name,
            sql_type: column.sql_type,
            modifier: column.modifier,
            source: column.source,
        });
        columns.collect()
    });
    let depths = steps.iter_mut().map(|step| step.command.depth());
    let depth = depths.collect::<Result<Vec<_>, _>>()?.into_iter().max();
    Ok(BoundWrite {
        accesses: binder.accesses.take(),
        parameters: binder.into_parameter_types()?,
        columns,
        steps: steps.into(),
        depth: depth.unwrap_or_default(),
    })
}

/// Binds the `WITH` queries in their order, then the statement.
///
/// A query that only reads belongs to the plan of the next step. Later steps read the same rows of it.
fn bind_steps(
    context: Context<'_>,
    write: &Write,
    steps: &mut Vec<WriteStep>,
) -> Result<Option<Vec<OutputColumn>>, SqlError> {
    let queries = write.with.as_ref().map_or(&[][..], |with| &with.ctes);
    let is_recursive = write.with.as_ref().is_some_and(|with| with.is_recursive);
    let names = queries
        .iter()
        .map(|query| &query.name)
        .chain(write.writes.iter().map(|named| &named.name));
    let mut scope = CteScope::new(names.clone(), None)?;
    if is_recursive {
        for name in names {
            scope.refuse(
                name,
                SqlError::unsupported(
                    "a forward reference in WITH RECURSIVE with data-modifying statements",
                ),
            );
        }
    }
    let mut bound_count = 0;
    for named in &write.writes {
        let name = &named.name;
        let ctes = context.bind_ctes(
            &mut scope,
            &queries[bound_count..named.query_count],
            is_recursive,
        )?;
        bound_count = named.query_count;
        if is_recursive {
            let message =
                format!("recursive query \"{name}\" must not contain data-modifying statements");
            scope.refuse(name, SqlError::new(SqlState::INVALID_RECURSION, message));
        }
        let (command, columns) = bind_command(context.with_ctes(&scope), ctes, &named.command)?;
        let number = context.next_cte_number();
        if let Some(columns) = columns {
            scope.add(name, &named.columns, number, columns)?;
        } else {
            let message = format!("WITH query \"{name}\" does not have a RETURNING clause");
            scope.refuse(
                name,
                SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message),
            );
        }
        steps.push(WriteStep {
            cte: Some((number, name.clone())),
            command,
        });
    }
    let ctes = context.bind_ctes(&mut scope, &queries[bound_count..], is_recursive)?;
    let (command, columns) = bind_command(context.with_ctes(&scope), ctes, &write.command)?;
    steps.push(WriteStep { cte: None, command });
    Ok(columns)
}

/// Part of a statement, with the columns of its result if it has one.
type Bound<T> = (T, Option<Vec<OutputColumn>>);

/// Binds a step whose plan starts the queries `ctes`.
fn bind_command(
    context: Context<'_>,
    ctes: Vec<Cte>,
    command: &WriteCommand,
) -> Result<Bound<BoundCommand>, SqlError> {
    match command {
        WriteCommand::Insert(insert) => insert::bind_insert(context, ctes, insert),
        WriteCommand::Update(update) => {
            let (update, columns) = bind_change(context, ctes, &RowChange::from(&**update))?;
            Ok((BoundCommand::Update(update), columns))
        }
        WriteCommand::Delete(erase) if erase.is_erasure => Ok((
            BoundCommand::Erase(bind_erasure(context, ctes, erase)?),
            None,
        )),
        WriteCommand::Delete(delete) => {
            let (delete, columns) = bind_change(context, ctes, &RowChange::from(&**delete))?;
            Ok((BoundCommand::Delete(delete), columns))
        }
        WriteCommand::Query(query) => {
            let mut bound = context.bind_query(query)?;
            bound.finish_types(context)?;
            let plan = optimize_bounded(
                bound.plan.with_ctes(ctes),
                context.binder.environment.session,
            )?;
            Ok((BoundCommand::Query(plan), Some(bound.columns)))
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
    if environment
        .find_system_relation(name.schema.as_deref(), &name.name)
        .is_some()
    {
        return Err(
            if environment.catalog.is_superuser(environment.session.role()) {
                SqlError::unsupported("writing to a system relation")
            } else {
                denied(&format!("table {}", name.name))
            },
        );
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
    find_target(&name.value, environment).map_err(|error| error.at(name.position))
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
            SqlError::new(SqlState::UNDEFINED_COLUMN, message).at(name.position)
        })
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

/// Clauses of `UPDATE` or `DELETE`.
struct RowChange<'s> {
    table: &'s Located<ObjectName>,
    alias: Option<&'s Name>,
    /// Empty for `DELETE`.
    assignments: &'s [Assignment],
    from: &'s [FromItem],
    condition: Option<&'s Expr>,
    returning: &'s [SelectItem],
}

impl<'s> From<&'s Update> for RowChange<'s> {
    fn from(update: &'s Update) -> Self {
        Self {
            table: &update.table,
            alias: update.alias.as_ref(),
            assignments: &update.assignments,
            from: &update.from,
            condition: update.condition.as_ref(),
            returning: &update.returning,
        }
    }
}

impl<'s> From<&'s Delete> for RowChange<'s> {
    fn from(delete: &'s Delete) -> Self {
        Self {
            table: &delete.table,
            alias: delete.alias.as_ref(),
            assignments: &[],
            from: &delete.using,
            condition: delete.condition.as_ref(),
            returning: &delete.returning,
        }
    }
}

/// Binds the rows to change: all relations, then new values. The statement needs a privilege on the
/// target, and `SELECT` if it reads the columns.
fn bind_change(
    context: Context<'_>,
    ctes: Vec<Cte>,
    change: &RowChange<'_>,
) -> Result<Bound<BoundUpdate>, SqlError> {
    let table = find_located(change.table, context.binder.environment)?;
    let rules = Arc::new(TableRules::new(table, context.binder.environment)?);
    // With its schema, the name does not mean a `WITH` query.
    let name = ObjectName {
        schema: Some(rules.schema_name.clone()),
        name: rules.table.name.clone(),
    };
    let item = FromItem {
        source: FromSource::Relation { name, as_of: None },
        alias: change.alias.map(|name| Alias {
            name: name.clone(),
            columns: Vec::new(),
        }),
        position: change.table.position,
    };
    let target = context.binder.accesses.borrow().len();
    let source = context.bind_target(&item, change.from)?;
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
    if let Some(condition) = change.condition {
        let bound = context.with_binder(&scope, Clause::Where, |binder| {
            binder.bind_condition(condition)
        })?;
        find_columns(&bound);
        plan = plan.filter(Some(bound));
    }
    let width = plan.width();
    let new = context.with_binder(&scope, Clause::Update, |binder| {
        bind_assignments(binder, &rules.table, change.assignments, width)
    })?;
    let (returning, outputs) = returning::bind_returning(&context, &scope, change.returning)?;
    let returned_values = returning.expressions.iter().flatten();
    new.values
        .iter()
        .chain(&new.subqueries)
        .chain(returned_values)
        .for_each(find_columns);
    if let Some(access) = context.binder.accesses.borrow_mut().get_mut(target) {
        // The target is the first relation of the statement.
        access.privileges = if change.assignments.is_empty() {
            Privileges::DELETE
        } else {
            Privileges::UPDATE
        };
        if is_read {
            access.privileges |= Privileges::SELECT;
        }
    }
    let mut is_needed = vec![false; width];
    is_needed[..target_width].fill(true);
    for (is_needed, column) in is_needed.iter_mut().zip(&rules.table.columns) {
        *is_needed = !column.is_dropped;
    }
    for value in returning.expressions.iter().flatten() {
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
    let plan = plan
        .append_columns(new.subqueries)
        .project(columns.chain(new.values).collect());
    let update = BoundUpdate {
        rules,
        plan: optimize_bounded(plan.with_ctes(ctes), context.binder.environment.session)?,
        columns: new.columns,
        returning,
    };
    Ok((update, outputs))
}
