//! HTTP server with limits on the number and age of connections.

use std::convert::Infallible;
use std::future::{Future, ready};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use pyralog_io::listener::accept;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tracing::debug;

use super::HealthReport;
use super::pages::Pages;
use crate::metrics::Metrics;

/// Maximum number of connections; others wait until one ends. Too low: a few slow clients
/// block Prometheus. Too high: connections take the file descriptors that the store and
/// the peers need.
pub const CONNECTION_COUNT_MAX: usize = 64;

/// Timeout for the header of the first or next request. Too low: slow links fail. Too
/// high: half-open connections block others for longer.
pub const HEADER_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of a request header. Too low: the server rejects browsers with cookies of
/// other services on this host. hyper requires at least half of this.
pub const HEAD_BYTES_MAX: usize = 16_384;

/// Maximum age of a connection, even a busy one. Too low: frequent clients reconnect more
/// often. Too high: a client that does not read its response occupies a connection for
/// longer.
pub const CONNECTION_AGE_MAX: Duration = Duration::from_mins(1);

/// Time to finish a response when its connection must close. Too low: the last scrape of
/// a stopping node is truncated. Too high: slow readers delay the shutdown.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(1);

/// Connection limits; tests use others.
#[derive(Clone, Copy, Debug)]
pub(super) struct Limits {
    pub(super) connection_count_max: usize,
    pub(super) header_timeout: Duration,
    pub(super) connection_age: Duration,
    pub(super) stop_timeout: Duration,
}

impl Limits {
    const DEFAULT: Self = Self {
        connection_count_max: CONNECTION_COUNT_MAX,
        header_timeout: HEADER_TIMEOUT,
        connection_age: CONNECTION_AGE_MAX,
        stop_timeout: STOP_TIMEOUT,
    };
}

/// Serves the pages until `stop` completes, then closes the connections and returns.
/// `report` runs for each request on the thread that serves it, so it must return known
/// values without blocking.
pub async fn serve(
    listener: TcpListener,
    metrics: Arc<Metrics>,
    report: impl Fn() -> HealthReport + Send + Sync + 'static,
    stop: impl Future<Output = ()>,
) {
    let pages = Pages::new(metrics, report);
    serve_with_limits(Limits::DEFAULT, listener, pages, stop).await;
}

/// Like [`serve`], with custom limits.
pub(super) async fn serve_with_limits(
    limits: Limits,
    listener: TcpListener,
    pages: Pages,
    stop: impl Future<Output = ()>,
) {
    let pages = Arc::new(pages);
    let mut stop = pin!(stop);
    // No value is ever sent; dropping the sender is the signal.
    let (running, stopped) = watch::channel(());
    let mut connections = JoinSet::new();
    loop {
        let has_capacity = connections.len() < limits.connection_count_max;
        tokio::select! {
            () = &mut stop => break,
            Some(_) = connections.join_next() => {}
            (stream, _) = accept(&listener), if has_capacity => {
                connections.spawn(serve_connection(limits, stream, Arc::clone(&pages), stopped.clone()));
            }
        }
    }
    drop(listener);
    drop(running);
    while connections.join_next().await.is_some() {}
}

/// Serves one connection until it ends, exceeds its age limit, or the server stops.
async fn serve_connection(
    limits: Limits,
    stream: TcpStream,
    pages: Arc<Pages>,
    mut stopped: watch::Receiver<()>,
) {
    let service = service_fn(move |request: Request<Incoming>| {
        let answer: Result<Response<_>, Infallible> = Ok(pages.respond(&request));
        ready(answer)
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.header_timeout)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service);
    let mut connection = pin!(connection);
    tokio::select! {
        ended = connection.as_mut() => return log_result(ended),
        _ = stopped.changed() => {}
        () = sleep(limits.connection_age) => {}
    }
    connection.as_mut().graceful_shutdown();
    if let Ok(ended) = timeout(limits.stop_timeout, connection).await {
        log_result(ended);
    }
}

/// Logs a connection error at debug level: it concerns only the client.
fn log_result(ended: hyper::Result<()>) {
    if let Err(error) = ended {
        debug!(%error, "health and metrics connection failed");
    }
}
