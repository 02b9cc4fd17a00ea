//! OpenTelemetry traces of transactions and SQL statements.
//!
//! ```text
//! transaction            on the node that received it from a client
//! ├─ admit               signature check and mempool admission
//! ├─ mempool             until the time of its block
//! ├─ consensus           on every node: until the block is final and executed
//! └─ commit              on every node: until the block is durable
//! ```
//!
//! The ids of the trace and of its root span are the first 16 and the next 8 bytes of the transaction id. So the spans
//! of all nodes form one trace, and the peer protocol carries no trace context.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use pyralog_config::TracesSettings;
use pyralog_primitives::TransactionId;
use pyralog_primitives::block::Block;
use pyralog_primitives::transaction::Transaction;
use pyralog_session::StatementTrace;
use pyralog_telemetry::traces::{
    AttributeValue, Exporter, InvalidEndpoint, Span, SpanId, TraceId, TraceParent, Tracer,
    system_time,
};

/// Maximum number of traced transactions that wait for their block. Too low: traces lack their root. Too high: memory.
const PENDING_COUNT_MAX: usize = 4_096;
/// Age from which blocks are not traced. Too low: slow finality has no traces. Too high: block sync floods the collector.
const BLOCK_AGE_MAX: Duration = Duration::from_hours(1);

/// Creates the tracer and its exporter; `None` if traces are disabled.
pub fn start(
    settings: &TracesSettings,
    namespace: &str,
) -> Result<Option<(Tracer, Exporter)>, InvalidEndpoint> {
    let text = |text: &str| AttributeValue::String(text.to_owned());
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    let resource = [
        ("service.name", text("pyralog-node")),
        ("service.namespace", text(namespace)),
        ("service.version", text(env!("CARGO_PKG_VERSION"))),
        ("host.name", text(host.trim())),
        (
            "process.pid",
            AttributeValue::Int(std::process::id().into()),
        ),
    ];
    let start = || Exporter::new(&settings.endpoint, settings.sample_one_in, &resource);
    settings.enabled.then(start).transpose()
}

/// Recorder of the spans of transactions.
pub struct TransactionTraces {
    tracer: Tracer,
    /// Traced transactions of this node's clients.
    pending: Mutex<BTreeMap<TransactionId, Submission>>,
}

#[derive(Clone, Copy)]
struct Submission {
    received: SystemTime,
    /// `None` until the mempool has responded.
    admitted: Option<SystemTime>,
}

/// Returns the ids of the trace of a transaction and of its root span.
fn trace_context(id: TransactionId) -> (TraceId, SpanId) {
    let hash = id.get();
    let (trace, rest) = hash
        .as_bytes()
        .split_first_chunk()
        .expect("a hash has 32 bytes");
    let span = rest.first_chunk().expect("a hash has 32 bytes");
    (
        TraceId(u128::from_be_bytes(*trace)),
        SpanId(u64::from_be_bytes(*span)),
    )
}

impl TransactionTraces {
    /// Creates an empty set of traces.
    pub fn new(tracer: Tracer) -> Self {
        Self {
            tracer,
            pending: Mutex::default(),
        }
    }

    fn pending(&self) -> MutexGuard<'_, BTreeMap<TransactionId, Submission>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Starts the trace of a client's transaction. Returns its id if it is sampled, and not traced already.
    pub fn on_submit(&self, transaction: &Transaction) -> Option<TransactionId> {
        let id =
            Some(transaction.id()).filter(|id| self.tracer.is_sampled(trace_context(*id).0))?;
        let mut pending = self.pending();
        if pending.contains_key(&id) {
            return None;
        }
        // Evicted and expired transactions never reach a block.
        if pending.len() == PENDING_COUNT_MAX {
            let oldest = pending
                .iter()
                .min_by_key(|(_, submission)| submission.received);
            let oldest = *oldest.expect("the map is full").0;
            pending.remove(&oldest);
        }
        pending.insert(
            id,
            Submission {
                received: SystemTime::now(),
                admitted: None,
            },
        );
        Some(id)
    }

    /// Records the response of the mempool. A transaction that it has not added has no trace on this node.
    pub fn on_admission(&self, id: TransactionId, is_added: bool) {
        let mut pending = self.pending();
        if !is_added {
            pending.remove(&id);
        } else if let Some(submission) = pending.get_mut(&id) {
            submission.admitted = Some(SystemTime::now());
        }
    }

    /// Records the spans of a block that is durable now, and whose commit began at `start`.
    pub(crate) fn on_commit(&self, block: &Block, start: Instant) {
        let (decided, durable) = (system_time(start), SystemTime::now());
        let proposed = UNIX_EPOCH + Duration::from_millis(block.header.time.get());
        if durable
            .duration_since(proposed)
            .is_ok_and(|age| age > BLOCK_AGE_MAX)
        {
            return;
        }
        for id in block.transactions.iter().map(Transaction::id) {
            let (trace, root) = trace_context(id);
            if !self.tracer.is_sampled(trace) {
                continue;
            }
            let record = |name, start, end| {
                self.tracer
                    .record(Span::new(name, trace, Some(root), start, end));
            };
            record("consensus", proposed, decided);
            record("commit", decided, durable);
            let Some(Submission { received, admitted }) = self.pending().remove(&id) else {
                continue;
            };
            let admitted = admitted.unwrap_or(proposed);
            record("admit", received, admitted);
            record("mempool", admitted, proposed);
            self.tracer.record(Span {
                id: root,
                attributes: vec![
                    (
                        "pyralog.transaction.id",
                        AttributeValue::String(id.to_string()),
                    ),
                    (
                        "pyralog.block.height",
                        AttributeValue::Int(block.header.height.get()),
                    ),
                ],
                ..Span::new("transaction", trace, None, received, durable)
            });
        }
    }
}

/// Records the spans of a statement. The `traceparent` of a client overrides the sampling decision.
pub fn trace_statement(tracer: &Tracer, statement: &StatementTrace<'_>, is_text_exported: bool) {
    let parent = find_traceparent(statement.text);
    let trace = parent.map_or_else(TraceId::random, |parent| parent.trace);
    let is_sampled = parent.map_or_else(|| tracer.is_sampled(trace), |parent| parent.is_sampled);
    let Some(first) = statement.steps.first().filter(|_| is_sampled) else {
        return;
    };
    let report = statement.report;
    let mut attributes = vec![
        (
            "db.system.name",
            AttributeValue::String("pyralog".to_owned()),
        ),
        (
            "db.response.returned_rows",
            AttributeValue::Int(report.row_count as u64),
        ),
    ];
    if is_text_exported {
        attributes.push((
            "db.query.text",
            AttributeValue::String(statement.text.to_owned()),
        ));
    }
    let (start, end) = (system_time(first.start), SystemTime::now());
    let root = Span {
        attributes,
        error: Some(report.outcome).filter(|outcome| *outcome != "ok"),
        ..Span::new(
            report.kind,
            trace,
            parent.map(|parent| parent.span),
            start,
            end,
        )
    };
    for step in statement.steps {
        tracer.record(Span::new(
            step.name,
            trace,
            Some(root.id),
            system_time(step.start),
            system_time(step.end),
        ));
    }
    tracer.record(root);
}

/// Returns the context in a trailing sqlcommenter comment, such as `/*traceparent='00-…-…-01'*/`.
fn find_traceparent(sql: &str) -> Option<TraceParent> {
    let (_, comment) = sql
        .trim_end_matches([';', ' ', '\n'])
        .strip_suffix("*/")?
        .rsplit_once("/*")?;
    let (_, rest) = comment.split_once("traceparent='")?;
    TraceParent::parse(rest.split_once('\'')?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_trailing_comment_sets_the_trace_context() {
        let tag = "traceparent='00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01'";
        assert!(find_traceparent(&format!("SELECT 1 /*action='list',{tag}*/;\n")).is_some());
        assert!(find_traceparent(&format!("SELECT $$/*{tag}*/$$")).is_none());
        assert!(find_traceparent(&format!("SELECT $${tag}$$ /*route='a'*/")).is_none());
    }
}
