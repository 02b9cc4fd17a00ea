//! Metrics, traces and health of the SQL database.

use std::sync::Arc;

use pyralog_core::traces::trace_statement;
use pyralog_primitives::ByteCount;
use pyralog_server::ServerHandle;
use pyralog_session::{Database, Observer, StatementReport, StatementTrace};
use pyralog_telemetry::health::{Check, CheckState};
use pyralog_telemetry::metrics::Metrics;
use pyralog_telemetry::traces::Tracer;

/// Passes the events of the database to its metrics and traces.
pub struct DatabaseObserver {
    /// Metrics of the node.
    pub metrics: Arc<Metrics>,
    /// `None` if the node exports no traces.
    pub tracer: Option<Tracer>,
    /// Set if traces contain the text of statements.
    pub is_text_exported: bool,
}

impl Observer for DatabaseObserver {
    fn on_statement(&self, report: StatementReport) {
        let metrics = &self.metrics.database;
        metrics.observe_statement(report.kind, report.outcome, report.took);
        metrics.add_returned_rows(report.row_count);
    }

    fn is_tracing(&self) -> bool {
        self.tracer.is_some()
    }

    fn on_statement_trace(&self, trace: &StatementTrace<'_>) {
        if let Some(tracer) = &self.tracer {
            trace_statement(tracer, trace, self.is_text_exported);
        }
    }

    fn on_commit(&self) {
        self.metrics.database.count_commit();
    }

    fn on_large_read(&self) {
        self.metrics.database.count_large_read();
    }
}

/// Returns the health check of a database.
pub fn database_check(server: &ServerHandle) -> Check {
    Check {
        name: "database",
        state: server.problem().map_or(CheckState::Ok, CheckState::Failed),
    }
}

/// Updates the metrics of the current use.
pub fn update_usage(metrics: &Metrics, database: &Database) {
    let usage = database.usage();
    let metrics = &metrics.database;
    metrics.set_connections(usage.session_count);
    metrics.set_transactions(usage.transaction_count);
    metrics.set_waiting(usage.waiting_count);
    metrics.set_memory(ByteCount::new(usage.memory_bytes as u64));
    metrics.set_column_cache(ByteCount::new(usage.column_cache_bytes as u64));
    if let Some(count) = usage.unanchored_count {
        metrics.set_unanchored(count);
    }
}
