//! Errors of gossip replication.

use std::time::Duration;

use crate::protocol::{CLOCK_DRIFT_MAX, ROW_BYTES_MAX};

/// Failure of a step of replication. It loses nothing: the step can be repeated.
#[derive(Debug, thiserror::Error)]
pub enum MultisiteError {
    /// The database is unreachable, or unavailable for now.
    #[error("no connection to the database: {0}")]
    Connection(String),
    /// The database refused a statement or the login.
    #[error("the database returned an error: {0}")]
    Refused(String),
    /// A remote server has no trusted certificate.
    #[error(
        "a peer on another machine must be authenticated; remove sslmode from the URL of {0}, and add sslrootcert=FILE with its certificate"
    )]
    Unauthenticated(String),
    /// The database is not a site.
    #[error(
        "the database is not set up for multi-site replication; run `pyralog db multisite init` for it"
    )]
    NotInitialized,
    /// A table cannot be replicated as it is defined.
    #[error("cannot replicate table {table}: {problem}")]
    Table {
        /// Name of the table.
        table: String,
        /// Cause, and what to do.
        problem: String,
    },
    /// A row exceeds the limit.
    #[error(
        "row ({key}) of table {table} has more than {} MiB; remove it with ERASE",
        ROW_BYTES_MAX >> 20
    )]
    RowTooLarge {
        /// Name of the table.
        table: String,
        /// Primary key.
        key: String,
    },
    /// The rows of a batch need too much memory. A smaller batch succeeds.
    #[error("a batch of rows is too large")]
    BatchTooLarge,
    /// Lock or serialization conflict with a local transaction. A retry may succeed.
    #[error(
        "merge conflicts with a local transaction; commit or roll back long-running transactions"
    )]
    Conflict,
    /// This site or the peer is reading the rows that its tables had before.
    #[error("one of the sites is importing its tables; wait for its node to finish the import")]
    Importing,
    /// The sites have different tables.
    #[error(
        "schema mismatch: the sites differ in replicated tables, columns, constraints or counters; \
         apply the same definitions at each site"
    )]
    SchemaMismatch,
    /// The peer has the id of the local site.
    #[error("the peer is this site or a copy of its files; create each site from a new database")]
    SameSite,
    /// A timestamp is this far ahead of the local clock.
    #[error(
        "a change is {} s ahead of the local clock, at most {} s are accepted; synchronize the clocks",
        .0.as_secs(), CLOCK_DRIFT_MAX.as_secs()
    )]
    ClockDrift(Duration),
    /// The version vector would have more than this many entries.
    #[error("more than {0} sites have written; reinitialize all sites")]
    TooManySites(usize),
    /// The schema `pyralog_gossip` has unexpected content.
    #[error(
        "invalid replication state: {0}; check that all sites run the same version, and that \
         nobody else writes to the schema pyralog_gossip"
    )]
    Corrupt(&'static str),
    /// The system has no random numbers.
    #[error("cannot choose an id for the site: {0}")]
    Random(getrandom::Error),
}

impl From<tokio_postgres::Error> for MultisiteError {
    fn from(error: tokio_postgres::Error) -> Self {
        let Some(response) = error.as_db_error() else {
            return Self::Connection(match std::error::Error::source(&error) {
                Some(cause) => format!("{error}: {cause}"),
                None => error.to_string(),
            });
        };
        let parts = [Some(response.message()), response.detail(), response.hint()];
        let message = parts.into_iter().flatten().collect::<Vec<_>>().join("; ");
        match response.code().code() {
            // Serialization failure, deadlock, lock timeout, unique violation.
            "40001" | "40P01" | "55P03" | "23505" => Self::Conflict,
            code if code.starts_with("08") || code.starts_with("57") => Self::Connection(message),
            _ => Self::Refused(message),
        }
    }
}
