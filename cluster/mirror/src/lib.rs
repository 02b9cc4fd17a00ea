//! Mirrors: copies of PostgreSQL tables in a Pyralog database, which follow their source.
//!
//! Applications keep their PostgreSQL database, and the copies add a provable history of each row.
//! [`Mirror::run`] copies the tables, then applies each transaction of the source as a transaction of
//! the target.
//!
//! # Path of a change
//!
//! | step | function | file |
//! |---|---|---|
//! | 1. copy the tables as of a snapshot | `copy` | `copy.rs` |
//! | 2. stream the transactions after it | `ReplicationStream::next` | `replication.rs` |
//! | 3. decode a change | `Message::decode` | `pgoutput.rs` |
//! | 4. alter the copy if the table has changed | `alter_copy` | `definition.rs` |
//! | 5. send the change to the target | `Applier::apply` | `apply.rs` |
//! | 6. wait for its answer, commit | `Pipeline::next` | `pipeline.rs` |
//! | 7. confirm the position to the source | `report` | `replication.rs` |
//!
//! # Invariants
//!
//! - The table `pyralog_mirror.positions` of the target has the position of each mirror. The
//!   transaction that applies a change also moves the position, so each change is applied exactly
//!   once, whichever program stops. `history('pyralog_mirror.positions', 'NAME')` links each
//!   transaction of the target to its position, number and time in the source.
//! - The source deletes its log only up to positions that the target has committed.
//! - A change that does not fit the copy stops the mirror. It never skips one.
//!
//! # Failure model
//!
//! A mirror connects again after a lost connection, and continues at the position in the target.
//! While it is stopped, **the replication slot keeps the log of the source, until its disk is
//! full**. [`Mirror::remove`] drops the slot of a mirror that is no longer needed. The setting
//! `max_slot_wal_keep_size` of the source limits the log; a mirror that falls behind this limit must
//! begin again.
//!
//! # Requirements
//!
//! The source is PostgreSQL 13 or later with `wal_level = logical`. Its user has the attribute
//! `REPLICATION`, may create objects in the database, and owns the tables.
//!
//! # Limits
//!
//! - The target accepts transactions of at most 512 MiB. A larger one stops the mirror. The mirror
//!   itself streams them, with a few MiB of memory.
//! - The target syncs its disk for each transaction of the source, one after the other. A source that
//!   commits more often in the long run leaves the mirror behind.
//! - During the first copy, `ALTER TABLE` and `TRUNCATE` wait in the source, as during a `pg_dump`.
//! - Copies have no defaults, foreign keys, indexes other than the primary key, and generated columns.
//! - The stream contains no definitions. The copy gets a new column with the next change of the table.
//!   A column that was dropped and added again by then, with the same name and type, or whose values
//!   `ALTER TABLE … USING` changed without changing the type, keeps its old values.

mod apply;
mod copy;
mod definition;
mod error;
mod pgoutput;
mod pipeline;
mod replication;
mod sql;
mod table;

use std::convert::Infallible;
use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use pyralog_client::Endpoint;
use tokio_postgres::Client;
use tokio_postgres::types::PgLsn;

pub use error::{MirrorError, Server};
pub use table::TableName;

use crate::apply::Applier;
use crate::copy::Phase;
use crate::replication::ReplicationConnection;

/// Longest name. PostgreSQL limits those of slots to 63 bytes.
const NAME_LENGTH_MAX: usize = 40;
/// First and longest pause before a new attempt. Too low: load on a server that starts. Too high:
/// the copies are out of date for longer.
const RETRY_INTERVALS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(30)];
/// Most attempts to drop a slot that is in use. Too low: errors right after a mirror has stopped. Too
/// high: a late error if another process uses it.
const DROP_ATTEMPTS_MAX: u32 = 5;
/// Settings that make the text of values independent of the server. With `row_security=off`, the
/// source refuses to hide rows from the mirror.
const SOURCE_OPTIONS: &str = "-c datestyle=ISO -c intervalstyle=postgres -c timezone=UTC \
    -c extra_float_digits=3 -c bytea_output=hex -c lc_monetary=C -c search_path=pg_catalog \
    -c row_security=off -c statement_timeout=0 -c idle_in_transaction_session_timeout=0";

/// Copy of PostgreSQL tables in a Pyralog database.
#[derive(Clone, Debug)]
pub struct Mirror {
    name: String,
    source: Endpoint,
    target: Endpoint,
    tables: Vec<TableName>,
    allows_tables_without_key: bool,
}

/// Event of a running mirror.
#[derive(Debug)]
pub enum Progress {
    /// The source creates the replication slot, once the transactions that write now have ended.
    CreatingSlot,
    /// The target has committed more rows of the first copy.
    Copied {
        /// Table of the rows.
        table: TableName,
        /// Rows of the table so far.
        rows: u64,
    },
    /// The copies are complete and follow the source from here.
    Following {
        /// Position in the log of the source.
        position: PgLsn,
    },
    /// The target has committed a transaction of the source.
    Committed {
        /// Position after the transaction in the log of the source.
        position: PgLsn,
        /// Time of the commit in the source.
        committed_at: SystemTime,
    },
    /// The mirror lost a connection, and tries again after a pause.
    Retrying {
        /// Cause.
        error: MirrorError,
        /// Length of the pause.
        pause: Duration,
    },
}

impl Mirror {
    /// Creates a mirror. Its name tells it from other mirrors of the source or the target.
    pub fn new(
        name: &str,
        mut source: Endpoint,
        mut target: Endpoint,
        mut tables: Vec<TableName>,
    ) -> Result<Self, MirrorError> {
        let is_valid = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
        if !(1..=NAME_LENGTH_MAX).contains(&name.len()) || !name.bytes().all(is_valid) {
            return Err(MirrorError::Name(name.to_owned()));
        }
        tables.sort();
        tables.dedup();
        for endpoint in [&mut source, &mut target] {
            endpoint.url.application_name = format!("pyralog mirror {name}");
        }
        source.url.options.extend([" ", SOURCE_OPTIONS]);
        // Constraints of a copy must not act with the privileges of the mirror.
        target.url.options.push_str(" -c pyralog.restricted=on");
        Ok(Self {
            name: name.to_owned(),
            source,
            target,
            tables,
            allows_tables_without_key: false,
        })
    }

    /// Accepts tables without a primary key. The copy gets their inserted rows; **the source refuses
    /// `UPDATE` and `DELETE` of these tables** as long as the mirror exists.
    #[must_use]
    pub fn allow_tables_without_key(mut self) -> Self {
        self.allows_tables_without_key = true;
        self
    }

    /// Copies the tables if the target has no copies yet, then follows the source. Returns after
    /// `shutdown`, or with an error that an operator must mend.
    ///
    /// The future may be dropped at any time; the next run continues.
    pub async fn run(
        &self,
        shutdown: impl Future<Output = ()>,
        mut on_progress: impl FnMut(Progress) + Send,
    ) -> Result<(), MirrorError> {
        if self.tables.is_empty() {
            return Err(MirrorError::NoTables);
        }
        tokio::select! {
            () = shutdown => Ok(()),
            error = self.retry(&mut on_progress) => Err(error),
        }
    }

    /// Drops the replication slot and the publication of the source, and the position of the target.
    /// The copies remain. Stop the mirror before.
    pub async fn remove(&self) -> Result<(), MirrorError> {
        let source = open_session(Server::Source, &self.source).await?;
        self.drop_slot(&source).await?;
        let target = open_session(Server::Target, &self.target).await?;
        copy::read_phase(&target, &self.name).await?;
        let delete = format!(
            "DELETE FROM pyralog_mirror.positions WHERE mirror = '{}'",
            self.name
        );
        copy::run(&target, Server::Target, &delete).await
    }

    /// Runs sessions until an error that a new attempt cannot mend.
    async fn retry(&self, on_progress: &mut (dyn FnMut(Progress) + Send)) -> MirrorError {
        let [first, last] = RETRY_INTERVALS;
        let mut pause = first;
        loop {
            let started = Instant::now();
            let Err(error) = self.run_session(on_progress).await;
            if !error.is_transient() {
                return error;
            }
            if started.elapsed() > pause {
                pause = first;
            }
            on_progress(Progress::Retrying { error, pause });
            tokio::time::sleep(pause).await;
            pause = last.min(pause * 2);
        }
    }

    async fn run_session(
        &self,
        on_progress: &mut (dyn FnMut(Progress) + Send),
    ) -> Result<Infallible, MirrorError> {
        let target = Arc::new(open_session(Server::Target, &self.target).await?);
        let source = open_session(Server::Source, &self.source).await?;
        let phase = copy::read_phase(&target, &self.name).await?;
        let position = if let Phase::Streaming(position) = phase {
            self.check_slot(&source, position).await?;
            position
        } else {
            self.lock(&source).await?;
            self.check_source(&source, phase).await?;
            copy::prepare(self, &source, &target, phase).await?;
            let copied = copy::copy(self, &source, &target, phase, on_progress).await;
            if copied.as_ref().is_err_and(|error| !error.is_transient()) {
                // The next start creates another slot; this one would fill the disk of the source.
                // The session of the copy may be in a failed transaction.
                let source = open_session(Server::Source, &self.source).await?;
                self.drop_slot(&source).await?;
            }
            copied?
        };
        drop(source);
        let connection = ReplicationConnection::open(&self.source).await?;
        let stream = connection.start(&self.slot(), position).await?;
        on_progress(Progress::Following { position });
        Applier::follow(
            stream,
            &self.source,
            target,
            &self.name,
            position,
            on_progress,
        )
        .await
    }

    /// Returns the name of the replication slot and of the publication.
    fn slot(&self) -> String {
        format!("pyralog_{}", self.name)
    }

    /// Drops the slot and the publication if they exist.
    async fn drop_slot(&self, source: &Client) -> Result<(), MirrorError> {
        let slot = self.slot();
        let statements = format!(
            "SELECT pg_catalog.pg_drop_replication_slot(slot_name)
                 FROM pg_catalog.pg_replication_slots WHERE slot_name = '{slot}';
             DROP PUBLICATION IF EXISTS {slot}"
        );
        let mut attempts = 0;
        loop {
            let dropped = copy::run(source, Server::Source, &statements).await;
            attempts += 1;
            match dropped {
                // The source needs a moment to notice the end of a connection.
                Err(MirrorError::Refused { ref sqlstate, .. })
                    if sqlstate == "55006" && attempts < DROP_ATTEMPTS_MAX =>
                {
                    tokio::time::sleep(RETRY_INTERVALS[0]).await;
                }
                dropped => return dropped,
            }
        }
    }

    /// Keeps other processes from copying at the same time, as long as the session lasts.
    async fn lock(&self, source: &Client) -> Result<(), MirrorError> {
        let query = "SELECT pg_catalog.pg_try_advisory_lock(pg_catalog.hashtextextended($1, 0))";
        let row = source.query_one(query, &[&self.slot()]).await;
        let row = row.map_err(|error| MirrorError::of(Server::Source, query, &error))?;
        if row.get(0) {
            return Ok(());
        }
        Err(MirrorError::Running(self.name.clone()))
    }

    async fn check_source(&self, source: &Client, phase: Phase) -> Result<(), MirrorError> {
        let query = "SELECT pg_catalog.current_setting('wal_level'), EXISTS (
                 SELECT FROM pg_catalog.pg_replication_slots WHERE slot_name = $1)";
        let row = source.query_one(query, &[&self.slot()]).await;
        let row = row.map_err(|error| MirrorError::of(Server::Source, query, &error))?;
        let wal_level: String = row.get(0);
        if wal_level != "logical" {
            return Err(MirrorError::WalLevel(wal_level));
        }
        if phase == Phase::Unknown && row.get(1) {
            return Err(MirrorError::SlotExists(self.slot()));
        }
        Ok(())
    }

    /// Checks that the source still has all changes after `position`, for the same tables.
    async fn check_slot(&self, source: &Client, position: PgLsn) -> Result<(), MirrorError> {
        let slot = self.slot();
        let query = "SELECT confirmed_flush_lsn, wal_status = 'lost' OR wal_status IS NULL
             FROM pg_catalog.pg_replication_slots WHERE slot_name = $1";
        let row = source.query_opt(query, &[&slot]).await;
        let row = row.map_err(|error| MirrorError::of(Server::Source, query, &error))?;
        let cause = match row {
            None => format!("replication slot {slot} does not exist"),
            Some(row) if row.get(1) => {
                format!("replication slot {slot} exceeded max_slot_wal_keep_size")
            }
            Some(row) if row.get::<_, PgLsn>(0) > position => {
                "the target is older than the last confirmation, as after a restore from a backup"
                    .to_owned()
            }
            Some(_) => return self.check_tables(source).await,
        };
        Err(MirrorError::ChangesLost { position, cause })
    }

    async fn check_tables(&self, source: &Client) -> Result<(), MirrorError> {
        let query = "SELECT schemaname::text, tablename::text
             FROM pg_catalog.pg_publication_tables WHERE pubname = $1";
        let rows = source.query(query, &[&self.slot()]).await;
        let rows = rows.map_err(|error| MirrorError::of(Server::Source, query, &error))?;
        let tables = rows.iter().map(|row| TableName {
            schema: row.get(0),
            name: row.get(1),
        });
        let mut tables: Vec<_> = tables.collect();
        tables.sort();
        if tables == self.tables {
            return Ok(());
        }
        Err(MirrorError::OtherTables(copy::table_list(&tables)))
    }
}

/// Opens a session for SQL statements.
async fn open_session(server: Server, endpoint: &Endpoint) -> Result<Client, MirrorError> {
    let session = endpoint.connect_driver().await.map_err(|error| {
        let cause = error.to_string();
        MirrorError::Connection { server, cause }
    })?;
    Ok(session
        .map_err(|error| MirrorError::of(server, "the login", &error))?
        .0)
}
