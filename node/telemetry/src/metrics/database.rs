//! Metrics of the SQL database.

use std::time::Duration;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use pyralog_primitives::ByteCount;

use super::labels::{KindLabel, StatementLabels};
use super::{IntGauge, register_metric, seconds_histogram};

/// Metrics of the SQL database.
#[derive(Debug)]
pub struct DatabaseMetrics {
    statements: Family<StatementLabels, Counter>,
    statement_duration: Family<KindLabel, Histogram>,
    returned_rows: Counter,
    commits: Counter,
    deadlocks: Counter,
    large_reads: Counter,
    connections: IntGauge,
    transactions: IntGauge,
    waiting: IntGauge,
    memory_bytes: IntGauge,
    column_cache_bytes: IntGauge,
    unanchored: IntGauge,
}

impl DatabaseMetrics {
    pub(super) fn register(registry: &mut Registry) -> Self {
        let statements = register_metric(
            registry,
            "pyralog_sql_statements",
            "Completed SQL statements",
            Family::default(),
        );
        let statement_duration: Family<KindLabel, Histogram> = register_metric(
            registry,
            "pyralog_sql_statement_seconds",
            "Time to process an SQL statement, with waits for locks",
            Family::new_with_constructor(seconds_histogram),
        );
        let mut counter = |name, help| register_metric(registry, name, help, Counter::default());
        let returned_rows = counter("pyralog_sql_returned_rows", "Rows sent to clients");
        let commits = counter("pyralog_sql_commits", "Committed transactions");
        let deadlocks = counter(
            "pyralog_sql_deadlocks",
            "Statements that were aborted to resolve a deadlock",
        );
        let large_reads = counter(
            "pyralog_sql_datafusion_queries",
            "Queries that DataFusion has run, because they read many rows",
        );
        let mut gauge = |name, help| register_metric(registry, name, help, IntGauge::default());
        Self {
            statements,
            statement_duration,
            returned_rows,
            commits,
            deadlocks,
            large_reads,
            connections: gauge("pyralog_sql_sessions", "Sessions of clients"),
            transactions: gauge("pyralog_sql_open_transactions", "Sessions in a transaction"),
            waiting: gauge("pyralog_sql_lock_waiters", "Sessions that wait for locks"),
            memory_bytes: gauge(
                "pyralog_sql_memory_bytes",
                "Memory that statements and transactions use",
            ),
            column_cache_bytes: gauge("pyralog_sql_column_cache_bytes", "Size of the column cache"),
            unanchored: gauge(
                "pyralog_sql_unanchored_records",
                "Records that the chain has not committed to yet",
            ),
        }
    }

    /// Records a completed statement and its duration. The outcome is `ok` or the kind of the
    /// error.
    pub fn observe_statement(&self, kind: &'static str, outcome: &'static str, took: Duration) {
        let labels = StatementLabels { kind, outcome };
        self.statements.get_or_create(&labels).inc();
        // A labeled series begins at 1, so an alert on its increase would miss the first deadlock.
        if outcome == "deadlock" {
            self.deadlocks.inc();
        }
        let duration = self.statement_duration.get_or_create(&KindLabel { kind });
        duration.observe(took.as_secs_f64());
    }

    /// Counts rows that were sent to a client.
    pub fn add_returned_rows(&self, count: usize) {
        self.returned_rows.inc_by(count as u64);
    }

    /// Counts a committed transaction.
    pub fn count_commit(&self) {
        self.commits.inc();
    }

    /// Counts a query that `DataFusion` has run.
    pub fn count_large_read(&self) {
        self.large_reads.inc();
    }

    /// Sets the number of sessions.
    pub fn set_connections(&self, count: usize) {
        self.connections.set(count as u64);
    }

    /// Sets the number of sessions in a transaction.
    pub fn set_transactions(&self, count: usize) {
        self.transactions.set(count as u64);
    }

    /// Sets the number of sessions that wait for locks.
    pub fn set_waiting(&self, count: usize) {
        self.waiting.set(count as u64);
    }

    /// Sets the memory that statements and transactions use.
    pub fn set_memory(&self, bytes: ByteCount) {
        self.memory_bytes.set(bytes.get());
    }

    /// Sets the size of the column cache.
    pub fn set_column_cache(&self, bytes: ByteCount) {
        self.column_cache_bytes.set(bytes.get());
    }

    /// Sets the number of records without an anchor.
    pub fn set_unanchored(&self, count: u64) {
        self.unanchored.set(count);
    }
}
