//! Extended protocol: prepared statements, and portals that are executed in parts.
//!
//! All messages between two Syncs are one implicit transaction. A portal ends with its
//! transaction.

use std::pin::pin;
use std::sync::Arc;

use bytes::Bytes;
use pgwire::messages::data::{NoData, ParameterDescription};
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
    PortalSuspended,
};
use pgwire::messages::response::EmptyQueryResponse;
use pgwire::messages::{PgWireBackendMessage, PgWireFrontendMessage};
use pyralog_types::{Datum, TimeZone};
use tokio::time::Instant;

use super::rows::{ResultColumns, parse_formats};
use super::{Connection, supervise};
use crate::error::SqlError;
use crate::memory::{DECODING_COPIES, Reservation, convert, decoded_bytes};
use crate::session::{Column, CommandTag, Execution, Prepared, Session, TransactionStatus};
use crate::stream::Failure;
use crate::type_info::{Oid, TypeInfo};
use crate::value::{Format, decode_binary, decode_text};

/// Size up to which the parameters of a portal take no share of the pool. Too low: ordinary statements are slower.
/// Too high: many portals take memory that nobody counts.
const UNRESERVED_BYTES_MAX: usize = 256;
/// Estimated size of a named statement or portal, without its texts and its plan.
const OBJECT_BYTES: usize = 1 << 10;
/// Estimated size of a parameter, without its content.
const PARAMETER_BYTES: usize = 128;

/// Result of the message `Parse`.
pub(super) struct NamedStatement<S: Session> {
    /// `None` for an empty query.
    prepared: Option<Arc<Prepared<S::Statement>>>,
    _memory: Reservation,
}

/// Statement with its parameters, and how far it was executed.
pub(super) struct Portal<S: Session> {
    /// `None` for an empty query.
    statement: Option<Arc<Prepared<S::Statement>>>,
    result_formats: Vec<i16>,
    state: PortalState<S::Cursor>,
    pub(super) savepoint_number: u64,
    _memory: Reservation,
    _parameter_memory: Reservation,
}

enum PortalState<Cursor> {
    Bound(Vec<Datum>),
    Open {
        cursor: Cursor,
        tag: CommandTag,
    },
    /// All rows were sent.
    Drained(CommandTag),
    /// Command without rows, which cannot run again.
    Complete,
}

impl<S: Session> Connection<'_, S> {
    pub(super) async fn on_message(
        &mut self,
        message: PgWireFrontendMessage,
    ) -> Result<(), Failure> {
        match message {
            PgWireFrontendMessage::Parse(parse) => Box::pin(self.on_parse(parse)).await?,
            PgWireFrontendMessage::Bind(bind) => self.on_bind(bind).await?,
            PgWireFrontendMessage::Describe(describe) => self.on_describe(&describe)?,
            PgWireFrontendMessage::Execute(execute) => self.on_execute(execute).await?,
            PgWireFrontendMessage::Close(close) => self.on_close(&close)?,
            PgWireFrontendMessage::Flush(_) => self.stream.flush().await?,
            // The rest of a `COPY` that failed.
            _ => {}
        }
        self.stream.flush_if_large().await
    }

    async fn on_parse(&mut self, parse: Parse) -> Result<(), Failure> {
        let deadline = self.begin()?;
        let name = parse.name.unwrap_or_default();
        if name.is_empty() {
            self.statements.remove("");
        } else if self.statements.contains(&name) {
            let message = format!("prepared statement \"{name}\" already exists");
            return Err(SqlError::new("42P05", message).into());
        }
        let bytes = name.len() + parse.query.len();
        self.statements.check_room(bytes)?;
        let memory = self.reserve_object(&name, bytes + PARAMETER_BYTES * parse.type_oids.len())?;
        let mut parsed = self.session.parse(&parse.query)?;
        if parsed.len() > 1 {
            let message = "cannot insert multiple commands into a prepared statement";
            return Err(SqlError::new("42601", message).into());
        }
        let statement = match parsed.pop() {
            Some(syntax) => {
                let types: Vec<Option<Oid>> = parse
                    .type_oids
                    .iter()
                    .map(|oid| (*oid != 0).then_some(Oid(*oid)))
                    .collect();
                let prepare = self.session.prepare(syntax, &types);
                Some(supervise(&self.interrupt, deadline, prepare).await?)
            }
            None => None,
        };
        if !name.is_empty() {
            let statement = statement.as_ref().map(|prepared| &prepared.statement);
            self.session.on_statement_named(&name, statement);
        }
        let statement = NamedStatement {
            prepared: statement.map(Arc::new),
            _memory: memory,
        };
        self.statements.insert(name, statement, bytes);
        self.put_events()?;
        self.stream
            .put(&PgWireBackendMessage::ParseComplete(ParseComplete::new()))
    }

    /// Reserves the memory of a statement or portal, unless it is the unnamed one, which the next one replaces.
    fn reserve_object(&self, name: &str, bytes: usize) -> Result<Reservation, SqlError> {
        if name.is_empty() {
            return Ok(Reservation::default());
        }
        let mut memory = Reservation::new(self.session.memory_pool().as_ref());
        memory.resize(OBJECT_BYTES + 2 * name.len() + bytes)?;
        Ok(memory)
    }

    async fn on_bind(&mut self, bind: Bind) -> Result<(), Failure> {
        let deadline = self.begin()?;
        let statement = self.find_statement(bind.statement_name.as_deref())?;
        let types = match &statement {
            Some(statement) => &statement.parameters[..],
            None => &[],
        };
        if bind.parameters.len() != types.len() {
            let message = format!(
                "bind message supplies {} parameters, but prepared statement \"{}\" requires {}",
                bind.parameters.len(),
                bind.statement_name.as_deref().unwrap_or_default(),
                types.len()
            );
            return Err(SqlError::new("08P01", message).into());
        }
        let name = bind.portal_name.unwrap_or_default();
        if name.is_empty() {
            self.portals.remove("");
        } else if self.portals.contains(&name) {
            let message = format!("portal \"{name}\" already exists");
            return Err(SqlError::new("42P03", message).into());
        }
        let values = bind.parameters.iter().flatten();
        let bytes = name.len() + values.map(Bytes::len).sum::<usize>();
        self.portals.check_room(bytes)?;
        let formats_bytes = size_of_val(&*bind.result_column_format_codes);
        let object_memory =
            self.reserve_object(&name, formats_bytes + PARAMETER_BYTES * types.len())?;

        let time_zone = self.session.time_zone();
        let codes = &bind.parameter_format_codes;
        let formats = parse_formats(codes, types.len(), "parameters")?;
        let values = bind.parameters.iter().zip(types);
        let sizes = values.map(|(value, type_info)| {
            decoded_bytes(value.as_deref().unwrap_or_default(), type_info)
        });
        let size: usize = sizes.sum();
        let mut memory = Reservation::default();
        if size > UNRESERVED_BYTES_MAX {
            memory = Reservation::new(self.session.memory_pool().as_ref());
            memory.resize(DECODING_COPIES * size)?;
        }
        let parameters = bind
            .parameters
            .iter()
            .zip(types.iter().zip(formats))
            .enumerate()
            .map(|(index, (value, (type_info, format)))| {
                self.interrupt.check()?;
                let value = value.as_deref();
                decode_parameter(value, type_info, format, &time_zone)
                    .map_err(|error| error.with_context(format!("parameter ${}", index + 1)))
            });
        let parameters = convert(size, || parameters.collect::<Result<_, SqlError>>());
        if let (Err(_), Some(statement)) = (&parameters, &statement) {
            // An enum type may have the label by now.
            self.session.revalidate(&statement.statement)?;
        }
        let parameters = parameters?;
        memory.resize(size)?;
        if let Some(statement) = &statement {
            // Checks the formats before the statement runs.
            let formats = &bind.result_column_format_codes;
            ResultColumns::new(columns_of(statement), formats, time_zone)?;
        }
        let mut portal = Portal {
            savepoint_number: self.session.savepoint_number(),
            statement,
            result_formats: bind.result_column_format_codes,
            state: PortalState::Bound(parameters),
            _memory: object_memory,
            _parameter_memory: memory,
        };
        // Other statements may run before a named portal does, and it must not see their changes.
        if !name.is_empty()
            && portal
                .statement
                .as_ref()
                .is_some_and(|prepared| self.session.is_query(&prepared.statement))
        {
            Box::pin(self.open_portal(&mut portal, deadline)).await?;
        }
        self.portals.insert(name, portal, bytes);
        self.stream
            .put(&PgWireBackendMessage::BindComplete(BindComplete::new()))
    }

    /// Executes the statement of a portal that returns rows, unless it has run.
    async fn open_portal(
        &mut self,
        portal: &mut Portal<S>,
        deadline: Option<Instant>,
    ) -> Result<(), SqlError> {
        if let (PortalState::Bound(parameters), Some(prepared)) =
            (&mut portal.state, &portal.statement)
        {
            let execute = self
                .session
                .execute(&prepared.statement, std::mem::take(parameters));
            let Execution::Rows { cursor, tag } =
                supervise(&self.interrupt, deadline, execute).await?
            else {
                return Err(SqlError::new("34000", "the portal is not a cursor"));
            };
            portal.state = PortalState::Open { cursor, tag };
        }
        Ok(())
    }

    fn find_statement(
        &self,
        name: Option<&str>,
    ) -> Result<Option<Arc<Prepared<S::Statement>>>, SqlError> {
        let name = name.unwrap_or_default();
        self.statements
            .get(name)
            .map(|statement| statement.prepared.clone())
            .ok_or_else(|| {
                let message = if name.is_empty() {
                    "unnamed prepared statement does not exist".to_owned()
                } else {
                    format!("prepared statement \"{name}\" does not exist")
                };
                SqlError::new("26000", message)
            })
    }

    fn on_describe(&mut self, describe: &Describe) -> Result<(), Failure> {
        let name = describe.name.as_deref();
        if describe.target_type == b'S' {
            let statement = self.find_statement(name)?;
            let parameters = statement.as_ref().map(|statement| {
                let parameters = statement.parameters.iter();
                parameters.map(|parameter| parameter.oid.0).collect()
            });
            self.stream
                .put(&PgWireBackendMessage::ParameterDescription(
                    ParameterDescription::new(parameters.unwrap_or_default()),
                ))?;
            let columns = statement.as_ref().and_then(|it| it.columns.as_deref());
            return self.put_description(columns, &[]);
        }
        let name = name.unwrap_or_default();
        if let Some(portal) = self.portals.get(name) {
            let statement = portal.statement.clone();
            let formats = portal.result_formats.clone();
            let columns = statement.as_ref().and_then(|it| it.columns.as_deref());
            return self.put_description(columns, &formats);
        }
        match self.session.describe_cursor(name) {
            Some(columns) => self.put_description(Some(&columns), &[]),
            None => Err(unknown_portal(name).into()),
        }
    }

    fn put_description(
        &mut self,
        columns: Option<&[Column]>,
        formats: &[i16],
    ) -> Result<(), Failure> {
        let message = match columns {
            Some(columns) => {
                ResultColumns::new(columns, formats, self.session.time_zone())?.description()
            }
            None => PgWireBackendMessage::NoData(NoData::new()),
        };
        self.stream.put(&message)
    }

    async fn on_execute(&mut self, execute: Execute) -> Result<(), Failure> {
        let deadline = self.begin()?;
        let name = execute.name.unwrap_or_default();
        // An error removes the portal, as in PostgreSQL.
        let mut portal = self
            .portals
            .remove(&name)
            .ok_or_else(|| unknown_portal(&name))?;
        let was_idle = self.session.transaction_status() == TransactionStatus::Idle;
        match portal.statement.clone() {
            Some(statement) => {
                // Zero and negative numbers mean all rows.
                let row_count_max = usize::try_from(execute.max_rows).ok();
                let row_count_max = row_count_max.filter(|count| *count > 0);
                self.run_portal(&mut portal, &statement, row_count_max, deadline)
                    .await?;
            }
            None => self.stream.put(&PgWireBackendMessage::EmptyQueryResponse(
                EmptyQueryResponse::new(),
            ))?,
        }
        if !was_idle && self.session.transaction_status() == TransactionStatus::Idle {
            self.portals.clear();
        } else {
            // The session has the parameters now.
            self.portals.insert(name, portal, 0);
        }
        Ok(())
    }

    async fn run_portal(
        &mut self,
        portal: &mut Portal<S>,
        statement: &Prepared<S::Statement>,
        row_count_max: Option<usize>,
        deadline: Option<Instant>,
    ) -> Result<(), Failure> {
        if let PortalState::Bound(parameters) = &mut portal.state {
            let parameters = std::mem::take(parameters);
            if self.stream.is_sync_next() {
                self.session.on_last_statement();
            }
            let execution = {
                let execute = pin!(self.session.execute(&statement.statement, parameters));
                supervise(&self.interrupt, deadline, execute).await?
            };
            let tag = match execution {
                Execution::Rows { cursor, tag } => {
                    portal.state = PortalState::Open { cursor, tag };
                    None
                }
                Execution::Complete(tag) => Some(tag),
                Execution::Move { portal, row_count } => {
                    Some(Box::pin(self.skip_rows(portal, row_count, deadline)).await?)
                }
                Execution::CopyOut {
                    cursor,
                    columns,
                    format,
                } => Some(Box::pin(self.copy_out(cursor, &columns, &format, deadline)).await?),
                Execution::CopyIn {
                    table,
                    columns,
                    format,
                } => Some(Box::pin(self.copy_in(table, columns, format, deadline)).await?),
            };
            if let Some(tag) = tag {
                portal.state = PortalState::Complete;
                return self.put_complete(tag);
            }
        }
        match &mut portal.state {
            PortalState::Open { cursor, tag } => {
                let tag = *tag;
                let time_zone = self.session.time_zone();
                let formats = &portal.result_formats;
                let columns = ResultColumns::new(columns_of(statement), formats, time_zone)?;
                let fetched = self
                    .send_rows(cursor, &columns, row_count_max, deadline)
                    .await?;
                if !fetched.is_complete {
                    let suspended = PortalSuspended::new();
                    return self
                        .stream
                        .put(&PgWireBackendMessage::PortalSuspended(suspended));
                }
                portal.state = PortalState::Drained(tag);
                self.put_complete(fetched.tag(tag))
            }
            PortalState::Drained(tag) => {
                let row_count = tag.row_count.map(|_| 0);
                let command = tag.command;
                self.put_complete(CommandTag { command, row_count })
            }
            PortalState::Bound(_) | PortalState::Complete => {
                Err(SqlError::new("55000", "portal cannot be run").into())
            }
        }
    }

    /// Skips rows of a portal: `MOVE`. asyncpg does so with portals that it has bound.
    pub(super) async fn skip_rows(
        &mut self,
        name: String,
        row_count_max: usize,
        deadline: Option<Instant>,
    ) -> Result<CommandTag, Failure> {
        let unknown = || SqlError::new("34000", format!("cursor \"{name}\" does not exist"));
        let mut portal = self.portals.remove(&name).ok_or_else(unknown)?;
        let statement = portal.statement.clone().ok_or_else(unknown)?;
        let columns = statement.columns.as_ref().ok_or_else(unknown)?;
        self.open_portal(&mut portal, deadline).await?;
        let mut row_count = 0;
        if let PortalState::Open { cursor, tag } = &mut portal.state {
            let tag = *tag;
            while row_count < row_count_max {
                let left = row_count_max - row_count;
                let batch = self.fetch(cursor, columns.len(), left, deadline).await?;
                row_count += batch.rows.len();
                if batch.is_last {
                    portal.state = PortalState::Drained(tag);
                    break;
                }
            }
        }
        self.portals.insert(name, portal, 0);
        Ok(CommandTag::with_rows("MOVE", row_count as u64))
    }

    fn on_close(&mut self, close: &Close) -> Result<(), Failure> {
        let name = close.name.as_deref().unwrap_or_default();
        if close.target_type == b'S' {
            self.statements.remove(name);
            self.session.on_statement_closed(name);
        } else {
            self.portals.remove(name);
        }
        self.stream
            .put(&PgWireBackendMessage::CloseComplete(CloseComplete::new()))
    }

    /// Ends the implicit transaction. Its statements were reported as complete already, so an
    /// error of the commit comes after them.
    pub(super) async fn on_sync(&mut self) -> Result<(), Failure> {
        let commit = match self.begin() {
            Ok(deadline) => {
                let commit = pin!(self.session.commit_implicit());
                supervise(&self.interrupt, deadline, commit).await
            }
            Err(error) => Err(error),
        };
        if let Err(error) = commit {
            self.report(error.into()).await?;
        }
        self.send_ready().await
    }
}

fn columns_of<Statement>(statement: &Prepared<Statement>) -> &[Column] {
    statement.columns.as_deref().unwrap_or_default()
}

fn decode_parameter(
    value: Option<&[u8]>,
    type_info: &TypeInfo,
    format: Format,
    time_zone: &TimeZone,
) -> Result<Datum, SqlError> {
    match (value, format) {
        (None, _) => Ok(Datum::Null),
        (Some(value), Format::Text) => decode_text(value, type_info, time_zone),
        (Some(value), Format::Binary) => decode_binary(value, type_info),
    }
}

fn unknown_portal(name: &str) -> SqlError {
    SqlError::new("34000", format!("portal \"{name}\" does not exist"))
}
