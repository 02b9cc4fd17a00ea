//! Method `pyralog_executeSql`: SQL statements in the database of the node.
//!
//! Each request has a session and a transaction of its own, on the threads of the database. It runs as
//! the superuser, so it requires the admin token.
//!
//! Invariants:
//! - a result is complete, and fits into the response, before its transaction commits;
//! - a statement is canceled when its client disconnects, when the node stops, and after
//!   [`QUERY_TIMEOUT`].

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use jsonrpsee::Extensions;
use pyralog_api::{QueryColumn, QueryFormat, QueryResult, RpcError, RpcErrorKind};
use pyralog_pgwire::session::{Column, CommandTag};
use pyralog_pgwire::{
    Interrupt, JsonRows, ResultWriter, SingleStatement, SqlError, described_length,
    result_too_long, run_statement,
};
use pyralog_primitives::DurationMs;
use pyralog_query::ArrowRows;
use pyralog_server::ServerHandle;
use pyralog_session::Database;
use pyralog_types::{Datum, TimeZone};
use serde_json::value::RawValue;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::admin::require_admin;
use crate::context::RpcContext;
use crate::errors::{internal_error, stopping_error};

/// Maximum duration of a statement. Too low: reports fail. Too high: proxies in between close the
/// connection.
pub(crate) const QUERY_TIMEOUT: DurationMs = DurationMs::new(60_000);

/// Maximum number of concurrent statements. Too low: programs have to wait. Too high: they take the
/// processors and the memory from clients with connections.
pub(crate) const QUERY_COUNT_MAX: usize = 16;

/// Part of the response besides columns and rows. Too low: a statement commits, but its response is too
/// long. Too high: nobody notices.
const ENVELOPE_BYTES: usize = 1024;

/// Name of the sessions in `pg_stat_activity`.
const APPLICATION: &str = "pyralog_executeSql";

/// Database for requests.
pub struct QueryService {
    server: ServerHandle,
    /// Threads of the database.
    runtime: Handle,
    permits: Arc<Semaphore>,
}

impl QueryService {
    /// Creates a service whose sessions run on a runtime.
    pub fn new(server: ServerHandle, runtime: Handle) -> Self {
        Self {
            server,
            runtime,
            permits: Arc::new(Semaphore::new(QUERY_COUNT_MAX)),
        }
    }
}

/// Parameters of the method.
pub(crate) struct Query {
    /// Name of a shared database; `None` for the local one.
    pub(crate) database: Option<String>,
    pub(crate) sql: String,
    pub(crate) parameters: Vec<Box<RawValue>>,
    pub(crate) format: QueryFormat,
}

/// Cancels a statement when the request ends. The server drops the request when its client
/// disconnects.
struct CancelOnDrop(Interrupt);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.terminate();
    }
}

/// Runs a statement and commits it.
pub(crate) async fn run(
    context: &RpcContext,
    caller: &Extensions,
    query: Query,
) -> Result<QueryResult, RpcError> {
    require_admin(caller)?;
    let service = context.queries.as_ref().ok_or_else(|| {
        let message = "this node has no SQL database: it lacks the role pyramid";
        RpcError::new(RpcErrorKind::NotFound, "no_database", message)
    })?;
    let permit = Arc::clone(&service.permits).try_acquire_owned();
    let permit = permit.map_err(|_| {
        context.metrics.rpc.count_shed("queries");
        let message = format!("{QUERY_COUNT_MAX} statements are running; try again in a moment");
        RpcError::transient(RpcErrorKind::Busy, "too_many_queries", message)
    })?;
    let bytes_max = usize::try_from(context.settings.response_bytes_max.get());
    let bytes_max = bytes_max.unwrap_or(usize::MAX) - ENVELOPE_BYTES;
    let interrupt = Interrupt::default();
    let _canceled = CancelOnDrop(interrupt.clone());
    let database = service.server.database().ok_or_else(|| {
        let message = "the database is starting or stopping; try again in a moment";
        RpcError::transient(RpcErrorKind::Busy, "database_unavailable", message)
    })?;
    let canceled = interrupt.clone();
    // The session must see the interrupt and end by itself, so its task outlives the request.
    let mut statement = service.runtime.spawn(async move {
        let _permit = permit;
        execute(&database, &interrupt, &query, bytes_max).await
    });
    let mut stop = context.stop.clone();
    let stopped = async move {
        // Also completes if the sender is dropped.
        let _ = stop.wait_for(|stop| *stop).await;
    };
    tokio::select! {
        result = &mut statement => match result {
            Ok(result) => result.map_err(|error| sql_error(&error)),
            Err(error) => Err(internal_error("the statement", &error)),
        },
        () = stopped => {
            canceled.terminate();
            // The database closes after its last session.
            let _ = statement.await;
            Err(stopping_error())
        }
    }
}

async fn execute(
    database: &Database,
    interrupt: &Interrupt,
    query: &Query,
    bytes_max: usize,
) -> Result<QueryResult, SqlError> {
    let mut session = database
        .connect_superuser_to(query.database.as_deref(), APPLICATION, interrupt.clone())
        .await?;
    let parameters: Vec<_> = query.parameters.iter().map(|it| parameter(it)).collect();
    let statement = SingleStatement {
        sql: &query.sql,
        parameters: &parameters,
        timeout: Duration::from_millis(QUERY_TIMEOUT.get()),
    };
    match query.format {
        QueryFormat::Json => {
            let mut rows = JsonRows::new(bytes_max);
            let tag = run_statement(&mut session, interrupt, statement, &mut rows).await?;
            let (columns, rows) = rows.into_parts();
            let rows = RawValue::from_string(rows);
            let rows = rows.map_err(|error| SqlError::new("XX000", error.to_string()))?;
            Ok(QueryResult {
                rows: Some(rows),
                ..result(&columns, tag)
            })
        }
        QueryFormat::Arrow => {
            let mut rows = ArrowWriter::new(bytes_max);
            let tag = run_statement(&mut session, interrupt, statement, &mut rows).await?;
            Ok(QueryResult {
                arrow: Some(rows.stream),
                ..result(&rows.columns, tag)
            })
        }
    }
}

/// Returns the text format of a parameter; `None` for NULL.
fn parameter(value: &RawValue) -> Option<String> {
    let json = value.get();
    if json == "null" {
        return None;
    }
    // A number keeps its digits, and an object or list is the text of a `jsonb`.
    let text = serde_json::from_str::<String>(json);
    Some(text.unwrap_or_else(|_| json.to_owned()))
}

/// Returns a result without its rows.
fn result(columns: &[Column], tag: CommandTag) -> QueryResult {
    let columns = columns.iter().map(|column| QueryColumn {
        name: column.name.clone(),
        r#type: column.type_info.column_type.to_string(),
    });
    QueryResult {
        columns: columns.collect(),
        rows: None,
        arrow: None,
        command: tag.command.to_owned(),
        row_count: tag.row_count,
    }
}

/// Returns an error of the database with all its fields.
fn sql_error(error: &SqlError) -> RpcError {
    // Serialization failures, deadlocks and lock timeouts.
    let is_retryable = matches!(error.code(), "40001" | "40P01" | "55P03");
    let failure = RpcError::new(RpcErrorKind::Sql, "sql_error", error.message())
        .retryable_if(is_retryable)
        .with_detail("sqlstate", error.code());
    error.fields().fold(failure, |failure, (name, value)| {
        match value.parse::<u64>() {
            Ok(position) if name == "position" => failure.with_detail(name, position),
            _ => failure.with_detail(name, value),
        }
    })
}

/// Writer of rows as an Arrow stream in base64.
struct ArrowWriter {
    columns: Vec<Column>,
    rows: ArrowRows,
    stream: String,
    /// Length of the description of the columns.
    columns_length: usize,
    bytes_max: usize,
}

impl ArrowWriter {
    fn new(bytes_max: usize) -> Self {
        Self {
            columns: Vec::new(),
            rows: ArrowRows::new([]),
            stream: String::new(),
            columns_length: 0,
            bytes_max,
        }
    }
}

impl ResultWriter for ArrowWriter {
    fn begin(&mut self, columns: Vec<Column>, _: TimeZone) -> Result<(), SqlError> {
        let types = columns.iter();
        let types = types.map(|column| (&*column.name, &column.type_info.column_type));
        self.rows = ArrowRows::new(types);
        self.columns_length = described_length(&columns);
        self.columns = columns;
        Ok(())
    }

    fn write_row(&mut self, row: &[Datum]) -> Result<(), SqlError> {
        let length = self.rows.push(row, self.bytes_max).map_err(|error| {
            SqlError::new("22003", error.to_string()).with_hint("Cast the column to text.")
        })?;
        if length > self.bytes_max {
            return Err(result_too_long(self.bytes_max));
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<(), SqlError> {
        let rows = std::mem::replace(&mut self.rows, ArrowRows::new([]));
        let stream = rows.into_stream();
        let stream = stream.map_err(|error| SqlError::new("XX000", error.to_string()))?;
        self.stream = BASE64_STANDARD.encode(stream);
        if self.columns_length + self.stream.len() > self.bytes_max {
            return Err(result_too_long(self.bytes_max));
        }
        Ok(())
    }
}
