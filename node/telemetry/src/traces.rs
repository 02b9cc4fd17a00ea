//! Export of finished spans to an OpenTelemetry collector, as OTLP over HTTP in its JSON encoding.
//!
//! Invariants:
//! - Recording never blocks: spans beyond a bounded queue are dropped.
//! - The sampling decision depends only on the trace id, so all nodes keep the same traces.
//!
//! Failure model: the collector may be down, slow or refuse a batch. Such a batch is dropped, with one warning until
//! an export succeeds again.

use std::hash::{BuildHasher, RandomState};
use std::pin::pin;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use http_body_util::Full;
use hyper::body::Bytes;
use hyper::header::CONTENT_TYPE;
use hyper::{Request, Uri};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

/// Maximum number of queued spans. Too low: a full block loses spans. Too high: memory while the collector is down.
const QUEUE_CAPACITY: usize = 8_192;
/// Maximum number of spans per request. Too high: the collector refuses the body.
const BATCH_SPANS_MAX: usize = 1_024;
/// Time for which spans collect before a request. Too low: many small requests. Too high: the queue overflows.
const BATCH_DELAY: Duration = Duration::from_millis(250);
/// Timeout of a request. Too high: a hanging collector blocks later batches.
const EXPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Id of a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceId(pub u128);

/// Id of a span within its trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SpanId(pub u64);

/// Returns a non-cryptographic random number. Each `RandomState` has other keys.
fn random() -> u64 {
    RandomState::new().hash_one(())
}

impl TraceId {
    /// Returns a new id.
    pub fn random() -> Self {
        Self(u128::from(random()) << 64 | u128::from(random()))
    }
}

impl SpanId {
    /// Returns a new id.
    pub fn random() -> Self {
        Self(random())
    }
}

/// Remote span context from a W3C `traceparent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TraceParent {
    /// Trace of the client.
    pub trace: TraceId,
    /// Span of the client.
    pub span: SpanId,
    /// Set if the client records the trace.
    pub is_sampled: bool,
}

impl TraceParent {
    /// Parses `00-TRACE-SPAN-FLAGS`.
    pub fn parse(text: &str) -> Option<Self> {
        let mut parts = text.strip_prefix("00-")?.split('-');
        let mut number = |digits: usize| {
            let is_hex = |part: &&str| {
                part.len() == digits && part.bytes().all(|byte| byte.is_ascii_hexdigit())
            };
            u128::from_str_radix(parts.next().filter(is_hex)?, 16).ok()
        };
        let (trace, span, flags) = (number(32)?, u64::try_from(number(16)?).ok()?, number(2)?);
        (trace != 0 && span != 0 && parts.next().is_none()).then_some(Self {
            trace: TraceId(trace),
            span: SpanId(span),
            is_sampled: flags & 1 == 1,
        })
    }
}

/// Finished span.
#[derive(Clone, Debug)]
pub struct Span {
    /// Trace that it belongs to.
    pub trace: TraceId,
    /// Id of the span.
    pub id: SpanId,
    /// `None` for the root.
    pub parent: Option<SpanId>,
    /// Name of the operation.
    pub name: &'static str,
    /// Start time.
    pub start: SystemTime,
    /// End time. If clocks differ and it is before the start, the span has zero duration.
    pub end: SystemTime,
    /// Attributes.
    pub attributes: Vec<(&'static str, AttributeValue)>,
    /// Kind of the error, if the operation has failed.
    pub error: Option<&'static str>,
}

/// Value of an attribute.
#[derive(Clone, Debug)]
pub enum AttributeValue {
    /// String.
    String(String),
    /// Integer.
    Int(u64),
}

impl Span {
    /// Creates a successful span with a new id.
    pub fn new(
        name: &'static str,
        trace: TraceId,
        parent: Option<SpanId>,
        start: SystemTime,
        end: SystemTime,
    ) -> Self {
        Self {
            trace,
            id: SpanId::random(),
            parent,
            name,
            start,
            end,
            attributes: Vec::new(),
            error: None,
        }
    }

    fn to_json(&self) -> Value {
        const KIND_INTERNAL: u8 = 1;
        const STATUS_ERROR: u8 = 2;
        let nanos = |time: SystemTime| {
            time.duration_since(UNIX_EPOCH)
                .unwrap_or_default()
                .as_nanos()
                .to_string()
        };
        json!({
            "traceId": format!("{:032x}", self.trace.0),
            "spanId": format!("{:016x}", self.id.0),
            "parentSpanId": self.parent.map(|parent| format!("{:016x}", parent.0)).unwrap_or_default(),
            "name": self.name,
            "kind": KIND_INTERNAL,
            "startTimeUnixNano": nanos(self.start),
            "endTimeUnixNano": nanos(self.end.max(self.start)),
            "attributes": attributes_json(&self.attributes),
            "status": self.error.map_or(json!({}), |error| json!({ "code": STATUS_ERROR, "message": error })),
        })
    }
}

fn attributes_json(attributes: &[(&'static str, AttributeValue)]) -> Value {
    let to_json = |(key, value): &(&str, AttributeValue)| match value {
        AttributeValue::String(text) => json!({ "key": key, "value": { "stringValue": text } }),
        AttributeValue::Int(number) => {
            json!({ "key": key, "value": { "intValue": number.to_string() } })
        }
    };
    attributes.iter().map(to_json).collect()
}

/// Converts a past instant to the time of the system clock.
pub fn system_time(instant: Instant) -> SystemTime {
    SystemTime::now() - instant.elapsed()
}

/// Handle that records spans.
#[derive(Clone, Debug)]
pub struct Tracer {
    spans: mpsc::Sender<Span>,
    sample_one_in: u32,
}

impl Tracer {
    /// Reports whether a trace is sampled.
    pub fn is_sampled(&self, trace: TraceId) -> bool {
        trace.0.is_multiple_of(self.sample_one_in.into())
    }

    /// Queues a span for export, unless the queue is full.
    pub fn record(&self, span: Span) {
        let _ = self.spans.try_send(span);
    }
}

/// Error of an invalid collector URL. It omits the URL, which may contain a password.
#[derive(Debug, thiserror::Error)]
#[error(
    "invalid traces.endpoint: expected an http URL such as http://127.0.0.1:4318/v1/traces; for https, export through a local collector"
)]
pub struct InvalidEndpoint;

/// Task that sends the recorded spans to the collector.
#[derive(Debug)]
pub struct Exporter {
    spans: mpsc::Receiver<Span>,
    endpoint: Uri,
    resource: Value,
}

impl Exporter {
    /// Creates an exporter and its tracer. `resource` describes this process.
    pub fn new(
        endpoint: &str,
        sample_one_in: u32,
        resource: &[(&'static str, AttributeValue)],
    ) -> Result<(Tracer, Self), InvalidEndpoint> {
        let endpoint = endpoint
            .parse::<Uri>()
            .ok()
            .filter(|url| url.scheme_str() == Some("http"));
        let (sender, spans) = mpsc::channel(QUEUE_CAPACITY);
        let exporter = Self {
            spans,
            endpoint: endpoint.ok_or(InvalidEndpoint)?,
            resource: json!({ "attributes": attributes_json(resource) }),
        };
        Ok((
            Tracer {
                spans: sender,
                sample_one_in,
            },
            exporter,
        ))
    }

    /// Exports batches until `stopped` completes.
    pub async fn run(mut self, stopped: impl Future<Output = ()>) {
        let client = Client::builder(TokioExecutor::new()).build_http();
        let exporting = async {
            let (mut batch, mut is_failing) = (Vec::new(), false);
            while self.spans.recv_many(&mut batch, BATCH_SPANS_MAX).await > 0 {
                let exported = self.export(&client, &batch).await;
                if let (Err(error), false) = (&exported, is_failing) {
                    tracing::warn!(error, "cannot export traces; check traces.endpoint");
                }
                is_failing = exported.is_err();
                if batch.len() < BATCH_SPANS_MAX {
                    sleep(BATCH_DELAY).await;
                }
                batch.clear();
            }
        };
        let mut stopped = pin!(stopped);
        tokio::select! {
            () = &mut stopped => {}
            () = exporting => stopped.await,
        }
    }

    async fn export(
        &self,
        client: &Client<HttpConnector, Full<Bytes>>,
        spans: &[Span],
    ) -> Result<(), String> {
        let spans: Value = spans.iter().map(Span::to_json).collect();
        let scope = json!({ "scope": { "name": "pyralog" }, "spans": spans });
        let body =
            json!({ "resourceSpans": [{ "resource": self.resource, "scopeSpans": [scope] }] });
        let request = Request::post(self.endpoint.clone()).header(CONTENT_TYPE, "application/json");
        let request = request
            .body(Full::from(body.to_string()))
            .expect("the URL and the header are valid");
        let response = timeout(EXPORT_TIMEOUT, client.request(request))
            .await
            .map_err(|_| "no response")?;
        match response.map_err(|error| error.to_string())?.status() {
            status if status.is_success() => Ok(()),
            status => Err(format!("HTTP status {status}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Example of the W3C recommendation.
    const EXAMPLE: &str = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    #[test]
    fn traceparent_follows_the_recommendation() {
        let expected = TraceParent {
            trace: TraceId(0x0af7_6519_16cd_43dd_8448_eb21_1c80_319c),
            span: SpanId(0xb7ad_6b71_6920_3331),
            is_sampled: true,
        };
        assert_eq!(TraceParent::parse(EXAMPLE), Some(expected));
        assert!(
            !TraceParent::parse(&EXAMPLE.replace("-01", "-02"))
                .unwrap()
                .is_sampled
        );
        for invalid in [
            EXAMPLE.replacen("00", "ff", 1),
            EXAMPLE.replace("b7ad6b7169203331", "0000000000000000"),
            EXAMPLE.replace("-0a", "-+a"),
            format!("{EXAMPLE}-01"),
            EXAMPLE[..54].to_owned(),
        ] {
            assert_eq!(TraceParent::parse(&invalid), None, "{invalid}");
        }
    }

    #[test]
    fn sample_has_the_configured_ratio() {
        let (tracer, _) = Exporter::new("http://collector", 10, &[]).unwrap();
        assert_eq!(
            (0..1_000)
                .filter(|id| tracer.is_sampled(TraceId(*id)))
                .count(),
            100
        );
    }

    #[test]
    fn full_queue_drops_spans() {
        let (tracer, exporter) = Exporter::new("http://collector", 1, &[]).unwrap();
        for _ in 0..=QUEUE_CAPACITY {
            tracer.record(Span::new("test", TraceId(1), None, UNIX_EPOCH, UNIX_EPOCH));
        }
        assert_eq!(exporter.spans.len(), QUEUE_CAPACITY);
    }
}
