//! Interface between the protocol and the SQL sessions behind it.
//!
//! A [`Backend`] opens a [`Session`] for each connection. The protocol calls a session from one
//! task, one call at a time, in this order:
//!
//! ```text
//! parse → prepare → execute ─┬→ Complete
//!                            ├→ Rows, CopyOut → fetch, fetch, …
//!                            └→ CopyIn → write_copy, write_copy, … → finish_copy
//! at the end: commit_implicit.   After an error: abort.
//! ```
//!
//! **Transactions.** A session begins an *implicit transaction* when it executes a statement
//! outside of a transaction block. It ends by [`Session::commit_implicit`]: at the end of a
//! simple query string, or at Sync in the extended protocol. `BEGIN` makes a transaction block
//! of it, which `COMMIT` and `ROLLBACK` end like all other statements.
//!
//! **Errors.** After each error, whether it came from the session or from the protocol, the
//! server calls [`Session::abort`].
//!
//! **Cancellation.** The server does not drop the future of a call before it completes, except
//! when it stops and the session does not react for [`Settings::shutdown_timeout`]. It raises
//! the [`Interrupt`] that the session got, also after `statement_timeout`.
//!
//! **Disconnection.** The server drops the session, which must roll back and release its locks.
//!
//! [`Settings::shutdown_timeout`]: crate::Settings::shutdown_timeout

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use pyralog_types::{Datum, MemoryPool, TimeZone};
use tokio::sync::Notify;

use crate::copy::CopyFormat;
use crate::error::SqlError;
use crate::interrupt::Interrupt;
use crate::scram::ScramVerifier;
use crate::type_info::{Oid, TypeInfo};

/// Database that opens sessions. One value serves all connections.
pub trait Backend: Send + Sync + 'static {
    /// Session of one connection.
    type Session: Session;

    /// Returns the stored verifier of a user; `None` if there is no such user or the user has
    /// no password. A client cannot distinguish these cases from a wrong password.
    fn find_verifier(
        &self,
        user: &str,
    ) -> impl Future<Output = Result<Option<ScramVerifier>, SqlError>> + Send;

    /// Opens a session for an authenticated user. Fails with `3D000` if the database does not
    /// exist.
    fn connect(
        &self,
        login: Login,
        interrupt: Interrupt,
    ) -> impl Future<Output = Result<Self::Session, SqlError>> + Send;
}

/// User, database and settings of a new connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Login {
    /// Authenticated user.
    pub user: String,
    /// Database; that of the same name as the user if the client names none.
    pub database: String,
    /// Settings of the session, such as `application_name`, also from `options=-c name=value`.
    pub settings: BTreeMap<String, String>,
    /// Address of the client.
    pub address: SocketAddr,
    /// Whether the connection uses TLS.
    pub is_encrypted: bool,
    /// Whether the user has proved its identity by a password.
    pub is_password_checked: bool,
    /// Number by which the client can cancel its statements: `pg_backend_pid()`.
    pub process_id: i32,
}

/// SQL session of one connection.
pub trait Session: Send + 'static {
    /// Syntax tree of one statement.
    type Syntax: Send;
    /// Statement with known types, which may be executed several times.
    type Statement: Send + Sync + 'static;
    /// Rows of an executed statement that are still to be fetched.
    type Cursor: Send + 'static;

    /// Returns the pool from which the connection takes the memory of large messages, parameters and rows.
    fn memory_pool(&self) -> Option<MemoryPool> {
        None
    }

    /// Records that a message of the client has arrived. Its statements must see all transactions that were
    /// committed before now.
    fn on_message(&mut self) {}

    /// Records that [`Self::commit_implicit`] follows the next execution. If this is the only statement of its
    /// transaction, the session may commit before it returns a result, and retry after a conflict.
    fn on_last_statement(&mut self) {}

    /// The client has given a name to the statement that was parsed last; `None` if it is empty.
    fn on_statement_named(&mut self, _name: &str, _statement: Option<&Self::Statement>) {}

    /// Returns the number of the last savepoint; 0 if there is none. Later savepoints have higher numbers.
    fn savepoint_number(&self) -> u64 {
        0
    }

    /// Reports whether [`Self::execute`] only opens a cursor for the statement.
    fn is_query(&self, _statement: &Self::Statement) -> bool {
        false
    }

    /// Fails if the types of a statement have changed since it was prepared.
    fn revalidate(&mut self, _statement: &Self::Statement) -> Result<(), SqlError> {
        Ok(())
    }

    /// The client has closed a statement.
    fn on_statement_closed(&mut self, _name: &str) {}

    /// Parses a string of statements without looking at the catalogue. A syntax error anywhere
    /// fails the whole string. Empty statements are left out.
    fn parse(&mut self, sql: &str) -> Result<Vec<Self::Syntax>, SqlError>;

    /// Returns the first parameter in a string of statements, such as `$1`, and its position.
    fn find_parameter(&self, sql: &str) -> Option<(String, usize)>;

    /// Resolves names and types. `parameter_types` are those that the client specified, which
    /// may be fewer than there are parameters. The session derives the others, and may refuse
    /// to (`42P18`).
    fn prepare(
        &mut self,
        syntax: Self::Syntax,
        parameter_types: &[Option<Oid>],
    ) -> impl Future<Output = Result<Prepared<Self::Statement>, SqlError>> + Send;

    /// Executes a statement. A statement that writes has done all its writes when this returns,
    /// however many rows the client fetches. The parameters have the types of [`Prepared`].
    fn execute(
        &mut self,
        statement: &Self::Statement,
        parameters: Vec<Datum>,
    ) -> impl Future<Output = Result<Execution<Self::Cursor>, SqlError>> + Send;

    /// Returns the next rows: at most `row_count_max`, and fewer if they are large, since the
    /// whole batch is in memory. Cursors end with their transaction; later calls fail with
    /// `34000`.
    fn fetch(
        &mut self,
        cursor: &mut Self::Cursor,
        row_count_max: usize,
    ) -> impl Future<Output = Result<Batch, SqlError>> + Send;

    /// Writes rows of the `COPY … FROM STDIN` that [`Session::execute`] began.
    fn write_copy(
        &mut self,
        rows: Vec<Vec<Datum>>,
    ) -> impl Future<Output = Result<(), SqlError>> + Send;

    /// Completes the `COPY … FROM STDIN`. [`Session::abort`] ends it otherwise.
    fn finish_copy(&mut self) -> impl Future<Output = Result<CommandTag, SqlError>> + Send;

    /// Commits the implicit transaction. Does nothing if there is none, or in a transaction
    /// block.
    fn commit_implicit(&mut self) -> impl Future<Output = Result<(), SqlError>> + Send;

    /// Handles an error: rolls back an implicit transaction, or marks the transaction block as
    /// failed, so that it refuses statements with `25P02` until it ends.
    fn abort(&mut self) -> impl Future<Output = ()> + Send;

    /// Returns the status of the transaction.
    fn transaction_status(&self) -> TransactionStatus;

    /// Returns the value of a setting as `SHOW` does; `None` if there is no such setting.
    /// Clients are told when one of [`REPORTED_SETTINGS`] changes, also by a rollback.
    fn setting(&self, name: &str) -> Option<Cow<'_, str>>;

    /// Reports whether a setting may have changed since the last call. The first call returns `true`.
    fn take_settings_changed(&mut self) -> bool {
        true
    }

    /// Returns the time zone of texts.
    fn time_zone(&self) -> TimeZone {
        TimeZone::UTC
    }

    /// Returns the current timeouts.
    fn timeouts(&self) -> Timeouts {
        Timeouts::default()
    }

    /// Returns and removes what the client must be told. The server calls it after each other
    /// call.
    fn take_events(&mut self) -> Vec<SessionEvent> {
        Vec::new()
    }

    /// Returns and removes the next notifications for the client. The server calls it outside of
    /// transaction blocks.
    fn take_notifications(&mut self) -> Vec<Notification> {
        Vec::new()
    }

    /// Returns the signal that the session gives when there are new notifications; `None` if there
    /// are never any.
    fn notification_signal(&self) -> Option<Arc<Notify>> {
        None
    }

    /// Returns the columns of a cursor that `DECLARE` opened. psycopg asks for them.
    fn describe_cursor(&self, _name: &str) -> Option<Vec<Column>> {
        None
    }
}

/// Parameter with the signed tree head of the record log after the last commit, for clients that ask for it.
pub const SIGNED_TREE_HEAD: &str = "pyralog.signed_tree_head";

/// Settings that the server reports with `ParameterStatus`: those of PostgreSQL 15, and
/// [`SIGNED_TREE_HEAD`].
pub const REPORTED_SETTINGS: [&str; 14] = [
    "application_name",
    "client_encoding",
    "DateStyle",
    "default_transaction_read_only",
    "in_hot_standby",
    "integer_datetimes",
    "IntervalStyle",
    "is_superuser",
    SIGNED_TREE_HEAD,
    "server_encoding",
    "server_version",
    "session_authorization",
    "standard_conforming_strings",
    "TimeZone",
];

/// Prepared statement with what clients may ask about it.
#[derive(Clone, Debug)]
pub struct Prepared<Statement> {
    /// Statement for [`Session::execute`].
    pub statement: Statement,
    /// Types of the parameters `$1`, `$2`, ….
    pub parameters: Vec<TypeInfo>,
    /// Result columns; `None` if the statement returns no rows.
    pub columns: Option<Vec<Column>>,
}

/// Result column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Name.
    pub name: String,
    /// Type.
    pub type_info: TypeInfo,
    /// Column of a table that the values come from, if they come from one. pgjdbc looks up by
    /// it whether a column is generated.
    pub source: Option<ColumnSource>,
}

/// Column of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ColumnSource {
    /// OID of the table.
    pub table: Oid,
    /// Number of the column, which starts at 1.
    pub number: i16,
}

/// Result of [`Session::execute`].
#[derive(Debug)]
pub enum Execution<Cursor> {
    /// The statement is complete and returns no rows.
    Complete(CommandTag),
    /// The statement returns rows with the columns of [`Prepared`].
    Rows {
        /// Rows for [`Session::fetch`].
        cursor: Cursor,
        /// Tag, whose count the server replaces by that of the fetched rows.
        tag: CommandTag,
    },
    /// `COPY … TO STDOUT`.
    CopyOut {
        /// Rows for [`Session::fetch`].
        cursor: Cursor,
        /// Columns of the rows.
        columns: Vec<Column>,
        /// Format of the rows.
        format: CopyFormat,
    },
    /// `MOVE` of a portal, which the server has.
    Move {
        /// Name of the portal.
        portal: String,
        /// Number of rows to skip.
        row_count: usize,
    },
    /// `COPY … FROM STDIN`.
    CopyIn {
        /// Name of the table, for errors.
        table: String,
        /// Columns of the rows.
        columns: Vec<Column>,
        /// Format of the rows.
        format: CopyFormat,
    },
}

/// Rows of a cursor.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Batch {
    /// Rows, with one value for each column.
    pub rows: Vec<Vec<Datum>>,
    /// Whether the cursor has no more rows.
    pub is_last: bool,
}

/// Name of a completed command, with the number of rows that it selected or changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CommandTag {
    /// Name, such as `CREATE TABLE`.
    pub command: &'static str,
    /// Number of rows; `None` for commands without one, such as `SHOW`.
    pub row_count: Option<u64>,
}

impl CommandTag {
    /// Creates a tag without a count: `CREATE TABLE`, `BEGIN`, `SET`.
    pub const fn new(command: &'static str) -> Self {
        Self {
            command,
            row_count: None,
        }
    }

    /// Creates a tag with a count: `SELECT 3`, `UPDATE 2`.
    pub const fn with_rows(command: &'static str, row_count: u64) -> Self {
        Self {
            command,
            row_count: Some(row_count),
        }
    }
}

impl fmt::Display for CommandTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.command)?;
        match self.row_count {
            // The first number was the OID of the row, until PostgreSQL 12.
            Some(count) if self.command == "INSERT" => write!(f, " 0 {count}"),
            Some(count) => write!(f, " {count}"),
            None => Ok(()),
        }
    }
}

/// Status of the transaction of a session.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionStatus {
    /// Outside of a transaction block.
    Idle,
    /// In a transaction block.
    InBlock,
    /// In a transaction block that failed and can only be rolled back.
    Failed,
}

/// Message of a session to its client or to the protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionEvent {
    /// Notice or warning.
    Notice(SqlError),
    /// `DEALLOCATE name`, or `DEALLOCATE ALL` without a name: closes statements that the client
    /// prepared by the extended protocol.
    Deallocate(Option<String>),
    /// Closes the portals that were bound with at least this [`Session::savepoint_number`].
    ClosePortals(u64),
}

/// Message of `NOTIFY`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notification {
    /// Number of the session that sent it.
    pub process_id: i32,
    /// Channel.
    pub channel: String,
    /// Text; empty if there is none.
    pub payload: String,
}

/// Timeouts that clients set. `None` and zero mean no timeout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Timeouts {
    /// `statement_timeout`
    pub statement: Option<Duration>,
    /// `idle_in_transaction_session_timeout`
    pub idle_in_transaction: Option<Duration>,
    /// `idle_session_timeout`
    pub idle_session: Option<Duration>,
}
