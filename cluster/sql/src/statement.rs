//! Entry point for sessions: any statement from text to result.
//!
//! ```text
//! parse_statements   text ─▶ Syntax, Syntax, …
//! prepare_statement  Syntax ─▶ PreparedStatement     with the catalogue; once
//! execute            parameters ─▶ StatementResult   changes the WriteSet
//! ```
//!
//! [`PreparedStatement::kind`] says who executes a statement:
//!
//! | kind | executed by |
//! |---|---|
//! | [`StatementKind::Query`] | [`execute`], or [`Prepared::open`] to fetch rows one by one |
//! | [`StatementKind::Write`], [`StatementKind::Definition`] | [`execute`] |
//! | [`StatementKind::CopyIn`] | [`insert_rows`], for each batch of rows |
//! | [`StatementKind::Session`] | the session |
//!
//! The [`Environment`] has the snapshot of the transaction, and [`WriteSet::catalog`] if the
//! transaction has changed the catalogue. [`execute`] adds the changes of the write set to the
//! snapshot; whoever calls [`Prepared::open`] does so by [`WriteSet::over`].
//!
//! # Locks
//!
//! A session executes a statement on a trial basis: it takes a savepoint, executes, locks
//! [`WriteSet::locks`], and compares their states with a new snapshot. If one differs, it rolls back
//! to the savepoint and repeats the statement on the new snapshot, while it keeps the locks.
//! [`crate::lock`] lists the other locks.

use std::fmt;

use pyralog_parser::ast::{
    CopySource, Definition, Maintenance, Node, SessionCommand, Syntax, Truncate,
};
use pyralog_parser::parse_query;
use pyralog_types::{Datum, SqlError, SqlState};

use crate::catalog::Privileges;
use crate::ddl::{define, maintain};
use crate::expression::quote_identifier;
use crate::lock::{TableLock, statement_locks};
use crate::privilege::{RelationAccess, check_accesses};
use crate::query::{
    AssignmentTarget, ExplainOptions, Limits, Prepared, ResultColumn, prepare_assignment,
    prepare_query,
};
use crate::session::Environment;
use crate::sql_type::{SqlType, TypeModifier};
use crate::stack::{with_depth, with_reserved_depth};
use crate::write::{BoundCopy, BoundWrite, WriteSet, bind_copy, bind_write, truncate};

/// Statement that was bound once and can run many times, also in several threads at once.
///
/// It holds for the catalogue, the search path and the role with which it was bound.
#[derive(Clone, Debug)]
pub struct PreparedStatement {
    plan: StatementPlan,
    table_locks: Vec<TableLock>,
}

#[derive(Clone, Debug)]
enum StatementPlan {
    Query(Prepared),
    Write(BoundWrite),
    Truncate(Truncate),
    /// Definition with a bound for its depth, and its text.
    Definition(Box<Definition>, usize),
    CopyIn(Box<SessionCommand>, BoundCopy),
    /// Command of the session, with the query that it names.
    Session(Box<SessionCommand>, Option<Prepared>),
    Maintenance(Box<Maintenance>),
}

/// Kind of a statement: who executes it.
#[derive(Clone, Copy, Debug)]
pub enum StatementKind<'a> {
    /// Query without locks.
    Query(&'a Prepared),
    /// Statement that changes or locks rows.
    Write,
    /// Statement that changes the catalogue, or does nothing.
    Definition,
    /// `COPY … FROM`. The rows have the [columns](PreparedStatement::columns) of the statement.
    CopyIn(&'a SessionCommand),
    /// Command that the session executes itself. If it names a query, [`PreparedStatement::query`]
    /// has it.
    Session(&'a SessionCommand),
}

/// Result of a statement.
#[derive(Clone, Debug)]
pub struct StatementResult {
    /// Tag.
    pub tag: CommandTag,
    /// Rows, with the [columns](PreparedStatement::columns) of the statement.
    pub rows: Vec<Vec<Datum>>,
    /// Notices for the client.
    pub notices: Vec<SqlError>,
}

/// Name of a completed statement, with the number of rows that it selected or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandTag {
    /// Name, such as `CREATE TABLE`.
    pub name: &'static str,
    /// Number of rows; `None` for statements without one.
    pub row_count: Option<usize>,
}

/// Writes `INSERT 0 1`, `UPDATE 2` or `CREATE TABLE`.
impl fmt::Display for CommandTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)?;
        match self.row_count {
            // The first number was the OID of the row, until PostgreSQL 12.
            Some(count) if self.name == "INSERT" => write!(f, " 0 {count}"),
            Some(count) => write!(f, " {count}"),
            None => Ok(()),
        }
    }
}

/// Resolves the names and types of a statement. `parameters` has the types that the client declares;
/// missing and *unknown* ones follow from the context. The current role must have the privileges that
/// the statement needs.
pub fn prepare_statement(
    syntax: &Syntax,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<PreparedStatement, SqlError> {
    with_reserved_depth(syntax.depth, environment.session, || {
        prepare(syntax, parameters, environment)
    })
}

fn prepare(
    syntax: &Syntax,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<PreparedStatement, SqlError> {
    let current = environment.session.database_name();
    if let Some(other) = syntax.databases.iter().find(|name| ***name != *current) {
        let message = format!("cross-database references are not implemented: \"{other}\"");
        return Err(SqlError::new(SqlState::FEATURE_NOT_SUPPORTED, message));
    }
    let plan = match &syntax.node {
        Node::Query(query) => StatementPlan::Query(prepare_query(query, parameters, environment)?),
        Node::Write(write) => StatementPlan::Write(bind_write(write, parameters, environment)?),
        Node::Truncate(truncate) => StatementPlan::Truncate(truncate.clone()),
        Node::Session(command) => prepare_command(command, parameters, environment)?,
        Node::Maintenance(statement) => StatementPlan::Maintenance(statement.clone()),
        Node::Definition(definition) => {
            let text = syntax.text.as_deref().filter(|text| text.contains('$'));
            if let Some((name, _)) = text.and_then(pyralog_parser::find_parameter) {
                return Err(match **definition {
                    Definition::CreateTableAs(_) => {
                        SqlError::unsupported("a parameter in CREATE TABLE AS")
                    }
                    _ => SqlError::new(
                        SqlState::UNDEFINED_PARAMETER,
                        format!("there is no parameter {name}"),
                    ),
                });
            }
            StatementPlan::Definition(definition.clone(), syntax.depth)
        }
    };
    let table_locks = match &plan {
        StatementPlan::Query(query) | StatementPlan::Session(_, Some(query)) => {
            statement_locks(query.accesses(), &[])
        }
        StatementPlan::Write(write) => statement_locks(&write.accesses, &write.targets()),
        StatementPlan::CopyIn(_, copy) => statement_locks(&[copy.access], &[copy.access.relation]),
        _ => Vec::new(),
    };
    let statement = PreparedStatement { plan, table_locks };
    statement.check_accesses(environment)?;
    Ok(statement)
}

/// Resolves what a command of the session names.
fn prepare_command(
    command: &SessionCommand,
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<StatementPlan, SqlError> {
    let own = Box::new(command.clone());
    let query = match command {
        SessionCommand::Explain { options, statement } => {
            let options = ExplainOptions::parse(options)?;
            let explained = prepare(statement, parameters, environment)?.explain(options)?;
            return Ok(StatementPlan::Session(own, Some(explained)));
        }
        SessionCommand::Copy(copy) => match &copy.source {
            CopySource::Table(table, columns) if copy.is_input => {
                let bound = bind_copy(table, columns, environment)?;
                return Ok(StatementPlan::CopyIn(own, bound));
            }
            CopySource::Table(table, columns) => {
                let names = bind_copy(table, columns, environment)?;
                let names = names.columns.iter();
                let names: Vec<_> = names.map(|column| quote_identifier(&column.name)).collect();
                let schema = table.schema.as_ref();
                let schema = schema.map(|schema| format!("{}.", quote_identifier(schema)));
                let text = format!(
                    "SELECT {} FROM {}{}",
                    names.join(", "),
                    schema.unwrap_or_default(),
                    quote_identifier(&table.name)
                );
                Some(parse_query(&text)?)
            }
            CopySource::Query(query) => match &query.node {
                Node::Query(query) if !copy.is_input => Some(query.clone()),
                _ => return Err(SqlError::unsupported("this statement in COPY")),
            },
        },
        SessionCommand::Declare { query, .. }
        | SessionCommand::Execute {
            parameters: Some(query),
            ..
        } => match &query.node {
            Node::Query(query) => Some(query.clone()),
            _ => None,
        },
        _ => None,
    };
    let query = query.map(|query| prepare_query(&query, parameters, environment));
    Ok(StatementPlan::Session(own, query.transpose()?))
}

/// Prepares the arguments of `EXECUTE` as a query with one row. They get the types `targets` as in an assignment.
pub fn prepare_arguments(
    arguments: &Syntax,
    targets: &[SqlType],
    parameters: &[SqlType],
    environment: &Environment<'_>,
) -> Result<Prepared, SqlError> {
    let Node::Query(query) = &arguments.node else {
        return Err(SqlError::new(
            SqlState::INTERNAL,
            "the arguments are no query",
        ));
    };
    let targets = targets.iter().zip(1..).map(|(sql_type, number)| {
        Some(AssignmentTarget {
            name: format!("${number}").into(),
            sql_type: sql_type.clone(),
            modifier: TypeModifier::NONE,
        })
    });
    let targets: Vec<_> = targets.collect();
    let prepared = with_depth(arguments.depth, || {
        prepare_assignment(query, &targets, parameters, environment)
    })?;
    if !prepared.accesses().is_empty() {
        return Err(SqlError::unsupported(
            "a subquery in a parameter of EXECUTE",
        ));
    }
    Ok(prepared)
}

/// Executes a statement. After an error, the write set is as before.
///
/// The storage of the environment is the snapshot without the changes of the transaction.
pub fn execute(
    statement: &PreparedStatement,
    parameters: Vec<Datum>,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<StatementResult, SqlError> {
    writes.begin_statement();
    let savepoint = writes.savepoint();
    let result = execute_plan(statement, parameters, limits, environment, writes);
    if result.is_err() {
        writes.rollback_to(savepoint);
    }
    result
}

fn execute_plan(
    statement: &PreparedStatement,
    parameters: Vec<Datum>,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<StatementResult, SqlError> {
    match &statement.plan {
        StatementPlan::Query(query) => {
            let storage = writes.over(environment.storage);
            let environment = Environment {
                storage: &storage,
                ..*environment
            };
            let rows = query.run(parameters, limits, &environment)?;
            let row_count = Some(rows.len());
            Ok(StatementResult {
                rows,
                ..StatementResult::new("SELECT", row_count)
            })
        }
        StatementPlan::Write(write) => write.run(parameters, limits, environment, writes),
        StatementPlan::Truncate(tables) => truncate(tables, limits, environment, writes),
        StatementPlan::Definition(definition, depth) => {
            let run = |writes: &mut WriteSet| {
                with_depth(*depth, || define(definition, limits, environment, writes))
            };
            if let Some(compiled) = &environment.catalog.compiled {
                crate::shared::define(compiled, environment, writes, run)
            } else {
                run(writes)
            }
        }
        StatementPlan::Maintenance(statement) => maintain(statement, limits, environment, writes),
        StatementPlan::Session(..) | StatementPlan::CopyIn(..) => {
            let message = "the session executes this command itself";
            Err(SqlError::new(SqlState::INTERNAL, message))
        }
    }
}

/// Inserts rows of a `COPY … FROM`. They have the types of the columns. After an error, the write
/// set is as before.
pub fn insert_rows(
    statement: &PreparedStatement,
    rows: Vec<Vec<Datum>>,
    limits: Limits,
    environment: &Environment<'_>,
    writes: &mut WriteSet,
) -> Result<(), SqlError> {
    let StatementPlan::CopyIn(_, copy) = &statement.plan else {
        let message = "the statement takes no rows";
        return Err(SqlError::new(SqlState::INTERNAL, message));
    };
    writes.begin_statement();
    let savepoint = writes.savepoint();
    let result = copy.insert(rows, limits, environment, writes);
    if result.is_err() {
        writes.rollback_to(savepoint);
    }
    result
}

impl StatementResult {
    pub(crate) fn new(name: &'static str, row_count: Option<usize>) -> Self {
        Self {
            tag: CommandTag { name, row_count },
            rows: Vec::new(),
            notices: Vec::new(),
        }
    }
}

impl PreparedStatement {
    /// Checks the privileges of the current role. Definitions and `TRUNCATE` check them when they
    /// run.
    fn check_accesses(&self, environment: &Environment<'_>) -> Result<(), SqlError> {
        match &self.plan {
            StatementPlan::Query(query) | StatementPlan::Session(_, Some(query)) => {
                query.check_accesses(environment)
            }
            StatementPlan::Write(write) => check_accesses(&write.accesses, environment.catalog),
            StatementPlan::CopyIn(_, copy) => check_accesses(&[copy.access], environment.catalog),
            StatementPlan::Truncate(_)
            | StatementPlan::Definition(..)
            | StatementPlan::Session(_, None)
            | StatementPlan::Maintenance(_) => Ok(()),
        }
    }

    /// Returns the query with the lines of `EXPLAIN`.
    fn explain(self, options: ExplainOptions) -> Result<Prepared, SqlError> {
        let (root, parameters) = match self.plan {
            StatementPlan::Query(query) => return query.explain(options),
            StatementPlan::Write(_) if options.is_analyzed => {
                let statement = "EXPLAIN ANALYZE of a statement that changes rows";
                return Err(SqlError::unsupported(statement));
            }
            StatementPlan::Write(write) => (write.explain(options)?, write.parameters),
            _ => return Err(SqlError::unsupported("EXPLAIN of this statement")),
        };
        Prepared::from_explanation(&root, parameters, options)
    }

    /// Returns the kind.
    pub fn kind(&self) -> StatementKind<'_> {
        match &self.plan {
            StatementPlan::Query(query) if query.locks_rows() => StatementKind::Write,
            StatementPlan::Query(query) => StatementKind::Query(query),
            StatementPlan::Write(_) | StatementPlan::Truncate(_) => StatementKind::Write,
            StatementPlan::CopyIn(command, _) => StatementKind::CopyIn(command),
            StatementPlan::Session(command, _) => StatementKind::Session(command),
            StatementPlan::Definition(..) | StatementPlan::Maintenance(_) => {
                StatementKind::Definition
            }
        }
    }

    /// Reports whether the statement changes only temporary tables, which a read-only transaction may do.
    pub fn writes_only_temporary_tables(&self) -> bool {
        let changes = Privileges::INSERT | Privileges::UPDATE | Privileges::DELETE;
        let is_permitted = |access: &RelationAccess| {
            access.relation.is_temporary() || (access.privileges & changes).is_empty()
        };
        match &self.plan {
            StatementPlan::Write(write) => write.accesses.iter().all(is_permitted),
            StatementPlan::CopyIn(_, copy) => is_permitted(&copy.access),
            StatementPlan::Maintenance(_) => true,
            _ => false,
        }
    }

    /// Returns the locks that a session takes before the snapshot of the statement, sorted.
    pub fn table_locks(&self) -> &[TableLock] {
        &self.table_locks
    }

    /// Returns the types of the parameters.
    pub fn parameters(&self) -> &[SqlType] {
        match &self.plan {
            StatementPlan::Query(query) | StatementPlan::Session(_, Some(query)) => {
                query.parameters()
            }
            StatementPlan::Write(write) => &write.parameters,
            _ => &[],
        }
    }

    /// Returns the columns of the result, or of the rows of `COPY`; `None` if there are no rows.
    pub fn columns(&self) -> Option<&[ResultColumn]> {
        match &self.plan {
            StatementPlan::Query(query) => Some(query.columns()),
            StatementPlan::Write(write) => write.columns.as_deref(),
            StatementPlan::CopyIn(_, copy) => Some(&copy.columns),
            StatementPlan::Session(_, query) => query.as_ref().map(Prepared::columns),
            _ => None,
        }
    }

    /// Returns the query with the rows of `COPY … TO`, `DECLARE` and `EXPLAIN`, and with the
    /// parameters of `EXECUTE`.
    pub fn query(&self) -> Option<&Prepared> {
        match &self.plan {
            StatementPlan::Query(query) | StatementPlan::Session(_, Some(query)) => Some(query),
            _ => None,
        }
    }
}
