//! Single statements of clients without a connection, such as requests over HTTP.
//!
//! Each statement has a session and a transaction of its own. The result is written before the
//! transaction commits, so a result that is too long changes nothing.

use std::time::Duration;

use pyralog_types::{Datum, TimeZone};
use tokio::time::Instant;

use crate::connection::{BATCH_ROWS_MAX, deadline_after, supervise};
use crate::error::SqlError;
use crate::interrupt::{Cause, Interrupt};
use crate::session::{Column, CommandTag, Execution, Session, TransactionStatus};
use crate::type_info::TypeInfo;
use crate::value::{Format, decode_text, for_format};

/// Statement with its parameters.
#[derive(Clone, Copy, Debug)]
pub struct SingleStatement<'a> {
    /// Text of the statement.
    pub sql: &'a str,
    /// Values of `$1`, `$2`, … in the text format; `None` for NULL.
    pub parameters: &'a [Option<String>],
    /// Time after which the statement is canceled. The setting `statement_timeout` can make it
    /// shorter.
    pub timeout: Duration,
}

/// Writer of a result.
pub trait ResultWriter: Send {
    /// Begins the result. A statement without rows has no columns.
    fn begin(&mut self, columns: Vec<Column>, time_zone: TimeZone) -> Result<(), SqlError>;

    /// Writes a row with a value for each column.
    fn write_row(&mut self, row: &[Datum]) -> Result<(), SqlError>;

    /// Completes the result, before the transaction commits.
    fn finish(&mut self) -> Result<(), SqlError>;
}

/// Returns the error for a result that is longer than its limit.
pub fn result_too_long(bytes_max: usize) -> SqlError {
    let message = format!("the result is longer than {bytes_max} bytes");
    SqlError::new("54000", message).with_hint("Select fewer rows, for example with LIMIT.")
}

/// Returns a bound for the length of the names and types of columns in JSON.
pub fn described_length(columns: &[Column]) -> usize {
    // A character takes up to six bytes.
    let columns = columns.iter().map(|column| {
        let type_name = column.type_info.column_type.to_string();
        6 * (column.name.len() + type_name.len()) + 32
    });
    columns.sum()
}

/// Runs a statement and commits it. The session must be a new one, and ends with the statement.
pub async fn run_statement<S: Session>(
    session: &mut S,
    interrupt: &Interrupt,
    statement: SingleStatement<'_>,
    writer: &mut impl ResultWriter,
) -> Result<CommandTag, SqlError> {
    let result = run(session, interrupt, statement, writer).await;
    if result.is_err() {
        session.abort().await;
    }
    result
}

async fn run<S: Session>(
    session: &mut S,
    interrupt: &Interrupt,
    statement: SingleStatement<'_>,
    writer: &mut impl ResultWriter,
) -> Result<CommandTag, SqlError> {
    let mut parsed = session.parse(statement.sql)?;
    let count = parsed.len();
    let syntax = parsed.pop().filter(|_| count == 1).ok_or_else(|| {
        let message = format!("cannot run {count} statements in one request");
        let hint = "Send a request for each. For transactions, use a client for PostgreSQL.";
        SqlError::new("42601", message).with_hint(hint)
    })?;
    let own = session.timeouts().statement;
    let own = own.filter(|timeout| !timeout.is_zero());
    let timeout = own.map_or(statement.timeout, |own| own.min(statement.timeout));
    let deadline = deadline_after(Some(timeout));

    let prepare = session.prepare(syntax, &[]);
    let prepared = supervise(interrupt, deadline, prepare).await?;
    let time_zone = session.time_zone();
    let parameters = decode_parameters(statement.parameters, &prepared.parameters, &time_zone)?;
    let execute = session.execute(&prepared.statement, parameters);
    let tag = match supervise(interrupt, deadline, execute).await? {
        Execution::Complete(tag) => {
            writer.begin(Vec::new(), time_zone)?;
            tag
        }
        Execution::Rows { mut cursor, tag } => {
            writer.begin(prepared.columns.unwrap_or_default(), time_zone)?;
            let row_count = fetch_all(session, interrupt, &mut cursor, deadline, writer).await?;
            CommandTag {
                command: tag.command,
                row_count: tag.row_count.map(|_| row_count),
            }
        }
        Execution::Move { .. } => return Err(needs_connection("MOVE")),
        Execution::CopyIn { .. } | Execution::CopyOut { .. } => {
            return Err(needs_connection("COPY FROM STDIN or TO STDOUT"));
        }
    };
    if session.transaction_status() != TransactionStatus::Idle {
        return Err(needs_connection("a transaction block"));
    }
    writer.finish()?;
    supervise(interrupt, deadline, session.commit_implicit()).await?;
    Ok(tag)
}

fn needs_connection(what: &str) -> SqlError {
    let message = format!("{what} is not supported over HTTP");
    SqlError::new("0A000", message).with_hint("Use a client for PostgreSQL.")
}

fn decode_parameters(
    values: &[Option<String>],
    types: &[TypeInfo],
    time_zone: &TimeZone,
) -> Result<Vec<Datum>, SqlError> {
    if values.len() != types.len() {
        let (count, expected) = (values.len(), types.len());
        let message = format!("{count} parameters supplied, but the statement requires {expected}");
        return Err(SqlError::new("08P01", message));
    }
    let values = values.iter().zip(types).enumerate();
    let values = values.map(|(index, (value, type_info))| match value {
        None => Ok(Datum::Null),
        Some(text) => decode_text(text.as_bytes(), type_info, time_zone)
            .map_err(|error| error.with_context(format!("parameter ${}", index + 1))),
    });
    values.collect()
}

/// Writes all rows of a cursor, and returns their number.
async fn fetch_all<S: Session>(
    session: &mut S,
    interrupt: &Interrupt,
    cursor: &mut S::Cursor,
    deadline: Option<Instant>,
    writer: &mut impl ResultWriter,
) -> Result<u64, SqlError> {
    let mut row_count = 0;
    loop {
        // A session may never wait, so that the timer does not run.
        if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
            interrupt.raise(Cause::StatementTimeout);
        }
        interrupt.check()?;
        let fetch = session.fetch(cursor, BATCH_ROWS_MAX);
        let batch = supervise(interrupt, deadline, fetch).await?;
        for row in &batch.rows {
            let row: Vec<_> = row
                .iter()
                .map(|datum| for_format(datum, Format::Text).clone())
                .collect();
            writer.write_row(&row)?;
        }
        row_count += batch.rows.len() as u64;
        if batch.is_last {
            return Ok(row_count);
        }
    }
}
