//! Monitoring of a database: metrics, traces, and the log of slow statements.
//!
//! A [`RunningStatement`] measures the work of the session for a statement: to execute it, to compute
//! its rows, and to commit if the statement is a transaction of its own. The time in which the client
//! reads is not included. The session and the cursor of the rows share it, and it is reported when
//! both have dropped it.
//!
//! # Invariants
//!
//! - Log and traces contain no bind parameters, and no text that may set the password of a role.
//! - Labels of metrics are constants, so clients cannot create time series.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use pyralog_pgwire::SqlError;
use pyralog_pgwire::session::Execution;
use pyralog_sql::{SessionCommand, StatementKind};
use pyralog_types::SqlState;

use crate::cursor::{ClientCursor, Cursor};
use crate::database::Database;
use crate::session::ClientSession;
use crate::statement::StatementParts;

/// Length of the text of a statement in the log. Too low: similar statements look the same. Too high:
/// each prepared statement takes more memory.
const TEXT_BYTES_MAX: usize = 2_048;

/// Replaces the text of a statement that may set a password.
const HIDDEN_TEXT: &str = "(hidden, because it contains PASSWORD)";

/// Receiver of events in a database, for metrics.
pub trait Observer: Send + Sync + 'static {
    /// A statement has ended.
    fn on_statement(&self, report: StatementReport);

    /// Reports whether the observer needs [`Self::on_statement_trace`].
    fn is_tracing(&self) -> bool {
        false
    }

    /// A statement that was executed has ended.
    fn on_statement_trace(&self, _trace: &StatementTrace<'_>) {}

    /// A transaction has committed.
    fn on_commit(&self);

    /// `DataFusion` has run a query that reads many rows.
    fn on_large_read(&self);
}

/// Measurements of a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StatementReport {
    /// `query`, `dml`, `ddl`, `copy`, `utility`, or `invalid` if it could not be prepared.
    pub kind: &'static str,
    /// `ok`, `error`, `canceled`, `serialization_failure` or `deadlock`.
    pub outcome: &'static str,
    /// Time that the database worked for the statement, or waited for locks.
    pub took: Duration,
    /// Number of rows that the client got.
    pub row_count: usize,
}

/// Steps of a statement, for a trace.
#[derive(Clone, Copy, Debug)]
pub struct StatementTrace<'a> {
    /// Measurements of the statement.
    pub report: StatementReport,
    /// Start of the text that the client sent, unless it may contain a password.
    pub text: &'a str,
    /// Steps in the order of their starts.
    pub steps: &'a [StatementStep],
}

/// Step of a statement. If it repeats, it lasts from the first start to the last end.
#[derive(Clone, Copy, Debug)]
pub struct StatementStep {
    /// `execute`, `fetch`, `copy` or `commit`.
    pub name: &'static str,
    /// Start time.
    pub start: Instant,
    /// End time.
    pub end: Instant,
}

/// Current use of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Usage {
    /// Sessions of clients.
    pub session_count: usize,
    /// Sessions in a transaction.
    pub transaction_count: usize,
    /// Sessions that wait for locks.
    pub waiting_count: usize,
    /// Restarts of statements after concurrent changes, since the database was opened.
    pub restart_count: usize,
    /// Memory that statements and transactions use together.
    pub memory_bytes: usize,
    /// Size of the column cache.
    pub column_cache_bytes: usize,
    /// Records that no anchor covers yet; `None` if they cannot be read.
    pub unanchored_count: Option<u64>,
}

/// Monitoring of a database, shared by its sessions.
pub(crate) struct Monitor {
    observer: Option<Arc<dyn Observer>>,
    /// Default of the setting `log_min_duration_statement`.
    log_min_duration: Option<Duration>,
    transaction_count: AtomicUsize,
    restart_count: AtomicUsize,
}

impl Monitor {
    pub(crate) fn new(
        observer: Option<Arc<dyn Observer>>,
        log_min_duration: Option<Duration>,
    ) -> Self {
        Self {
            observer,
            log_min_duration,
            transaction_count: AtomicUsize::new(0),
            restart_count: AtomicUsize::new(0),
        }
    }

    pub(crate) fn on_transaction_start(&self) {
        self.transaction_count.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn on_transaction_end(&self) {
        self.transaction_count.fetch_sub(1, Ordering::Relaxed);
    }

    pub(crate) fn on_statement_restart(&self) {
        self.restart_count.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn on_commit(&self) {
        if let Some(observer) = self.observer.as_ref() {
            observer.on_commit();
        }
    }

    pub(crate) fn on_large_read(&self) {
        if let Some(observer) = self.observer.as_ref() {
            observer.on_large_read();
        }
    }

    /// Reports a statement that could not be prepared.
    pub(crate) fn on_invalid_statement(&self, error: &SqlError, took: Duration) {
        self.report(StatementReport {
            kind: "invalid",
            outcome: outcome_of(error),
            took,
            row_count: 0,
        });
    }

    /// Returns the default of the setting `log_min_duration_statement`.
    pub(crate) fn log_min_duration(&self) -> Option<Duration> {
        self.log_min_duration
    }

    fn report(&self, report: StatementReport) {
        if let Some(observer) = self.observer.as_ref() {
            observer.on_statement(report);
        }
    }
}

impl Database {
    /// Returns the current use of the database.
    pub fn usage(&self) -> Usage {
        Usage {
            session_count: self.clients().total(),
            transaction_count: self.monitor().transaction_count.load(Ordering::Relaxed),
            waiting_count: self.waiting_session_count(),
            restart_count: self.monitor().restart_count.load(Ordering::Relaxed),
            memory_bytes: self.memory().used(),
            column_cache_bytes: self.column_cache_bytes(),
            unanchored_count: self.unanchored_count().ok(),
        }
    }
}

/// Statement in execution. It is reported when it is dropped.
pub(crate) struct RunningStatement {
    database: Database,
    kind: &'static str,
    /// Set if the statement is logged when it takes long.
    log: Option<LogEntry>,
    /// Text of the statement, if the observer traces it.
    traced_text: Option<Arc<str>>,
    progress: Mutex<Progress>,
}

/// Log entry of a statement, and the duration from which it is written.
struct LogEntry {
    min_duration: Duration,
    role: Arc<str>,
    text: Arc<str>,
}

struct Progress {
    /// Empty unless the statement is traced.
    steps: Vec<StatementStep>,
    outcome: &'static str,
    took: Duration,
    row_count: usize,
}

impl RunningStatement {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a call of the session that began at `start`.
    pub(crate) fn add<T>(&self, name: &'static str, start: Instant, result: &Result<T, SqlError>) {
        let (mut progress, end) = (self.progress(), Instant::now());
        progress.took += end - start;
        if self.traced_text.is_some() {
            match progress.steps.iter_mut().find(|step| step.name == name) {
                Some(step) => step.end = end,
                None => progress.steps.push(StatementStep { name, start, end }),
            }
        }
        if let Err(error) = result {
            progress.outcome = outcome_of(error);
        }
    }

    /// Adds the statement to the cursor of its rows, if it has one.
    pub(crate) fn attach_to(
        self: Arc<Self>,
        execution: Execution<Cursor>,
    ) -> Execution<ClientCursor> {
        let statement = self;
        match execution {
            Execution::Complete(tag) => Execution::Complete(tag),
            Execution::Move { portal, row_count } => Execution::Move { portal, row_count },
            Execution::Rows { cursor, tag } => Execution::Rows {
                cursor: ClientCursor { cursor, statement },
                tag,
            },
            Execution::CopyOut {
                cursor,
                columns,
                format,
            } => Execution::CopyOut {
                cursor: ClientCursor { cursor, statement },
                columns,
                format,
            },
            Execution::CopyIn {
                table,
                columns,
                format,
            } => Execution::CopyIn {
                table,
                columns,
                format,
            },
        }
    }

    pub(crate) fn add_rows(&self, count: usize) {
        self.progress().row_count += count;
    }

    /// Marks the statement as failed, if the session does not know the error.
    pub(crate) fn fail(&self) {
        let mut progress = self.progress();
        if progress.outcome == "ok" {
            progress.outcome = "error";
        }
    }
}

impl Drop for RunningStatement {
    fn drop(&mut self) {
        let Progress {
            outcome,
            took,
            row_count,
            ref steps,
        } = *self
            .progress
            .get_mut()
            .unwrap_or_else(PoisonError::into_inner);
        let report = StatementReport {
            kind: self.kind,
            outcome,
            took,
            row_count,
        };
        let monitor = self.database.monitor();
        monitor.report(report);
        if let (Some(text), Some(observer)) = (&self.traced_text, monitor.observer.as_ref()) {
            observer.on_statement_trace(&StatementTrace {
                report,
                text: shown_text(text),
                steps,
            });
        }
        let log = self.log.as_ref();
        if let Some(log) = log.filter(|log| took >= log.min_duration) {
            tracing::info!(
                duration_ms = u64::try_from(took.as_millis()).unwrap_or(u64::MAX),
                role = &*log.role,
                outcome,
                statement = shown_text(&log.text),
                "slow statement"
            );
        }
    }
}

impl ClientSession {
    /// Begins to measure a statement.
    pub(crate) fn start_statement(&self, statement: &StatementParts) -> Arc<RunningStatement> {
        let settings = &self.settings.current;
        let log = settings.log_min_duration().map(|min_duration| LogEntry {
            min_duration,
            role: settings.session_role().name(),
            text: Arc::clone(&statement.text),
        });
        let observer = self.client.database.monitor().observer.as_ref();
        let is_traced = observer.is_some_and(|observer| observer.is_tracing());
        Arc::new(RunningStatement {
            traced_text: is_traced.then(|| Arc::clone(&statement.text)),
            database: self.client.database.clone(),
            kind: kind_of(statement.bound.statement.kind()),
            log,
            progress: Mutex::new(Progress {
                steps: Vec::new(),
                outcome: "ok",
                took: Duration::ZERO,
                row_count: 0,
            }),
        })
    }
}

fn kind_of(kind: StatementKind<'_>) -> &'static str {
    match kind {
        StatementKind::Query(_) => "query",
        StatementKind::Write => "dml",
        StatementKind::Definition => "ddl",
        StatementKind::CopyIn(_) | StatementKind::Session(SessionCommand::Copy(_)) => "copy",
        StatementKind::Session(_) => "utility",
    }
}

fn outcome_of(error: &SqlError) -> &'static str {
    let is = |state: SqlState| error.code() == state.code();
    if is(SqlState::SERIALIZATION_FAILURE) {
        "serialization_failure"
    } else if is(SqlState::DEADLOCK_DETECTED) {
        "deadlock"
    } else if is(SqlState::QUERY_CANCELED) {
        "canceled"
    } else {
        "error"
    }
}

/// Returns the start of a text of statements, for the log.
pub(crate) fn excerpt(sql: &str) -> Arc<str> {
    sql[..sql.floor_char_boundary(TEXT_BYTES_MAX)].into()
}

/// Returns the text of a statement, unless it may contain a password: those of
/// `CREATE ROLE … PASSWORD` and the like follow these words, and no comment or quote can hide them.
pub(crate) fn shown_text(text: &str) -> &str {
    let contains = |expected: &[&str]| {
        let mut words = text.split(|next: char| !next.is_ascii_alphanumeric() && next != '_');
        words.any(|word| {
            expected
                .iter()
                .any(|other| word.eq_ignore_ascii_case(other))
        })
    };
    let is_hidden = contains(&["CREATE", "ALTER"])
        && contains(&["ROLE", "USER", "GROUP"])
        && contains(&["PASSWORD"]);
    if is_hidden { HIDDEN_TEXT } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_with_passwords_are_hidden() {
        for text in [
            "CREATE USER ann PASSWORD 'secret'",
            "SELECT 1; alter/**/role ann with encrypted\npassword'secret'",
            "CREATE GROUP g LOGIN PASSWORD 'secret",
        ] {
            assert_eq!(shown_text(text), HIDDEN_TEXT);
        }
        for text in [
            "SELECT password FROM users",
            "UPDATE users SET password = $1",
            "ALTER ROLE ann SET work_mem = '1MB'",
        ] {
            assert_eq!(shown_text(text), text);
        }
    }

    #[test]
    fn long_texts_are_cut_between_characters() {
        let text = "é".repeat(TEXT_BYTES_MAX);
        assert_eq!(excerpt(&text).len(), TEXT_BYTES_MAX);
        assert_eq!(excerpt(&text[..3 * 2]).len(), 6);
        let shifted = format!("a{text}");
        assert_eq!(excerpt(&shifted).len(), TEXT_BYTES_MAX - 1);
    }
}
