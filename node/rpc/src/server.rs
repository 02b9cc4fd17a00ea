//! RPC server: accepts connections, serves them, and shuts down.
//!
//! Flow control and slow readers: [`flow_control`] and [`stream`].

mod flow_control;
mod stream;

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use http_body_util::{BodyExt, Full, LengthLimitError, Limited};
use hyper::body::{Bytes, Incoming};
use hyper::header::HOST;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use jsonrpsee::core::middleware::RpcServiceBuilder;
use jsonrpsee::server::http::response;
use jsonrpsee::server::middleware::rpc::RpcService;
use jsonrpsee::server::ws::is_upgrade_request;
use jsonrpsee::server::{
    BatchRequestConfig, HttpBody, HttpRequest, HttpResponse, Methods as RpcMethods, PingConfig,
    ServerBuilder, ServerConfig, ServerHandle, StopHandle, stop_channel,
};
use jsonrpsee::types::{ErrorObjectOwned, Id};
use jsonrpsee::{MethodResponse, RpcModule};
use pyralog_api::{PyralogServer, RpcError, RpcErrorKind, openapi_document, openrpc_document};
use pyralog_chain::mempool::Source;
use pyralog_core::chain::Clock;
use pyralog_io::listener::{ConnectionLimit, Permit, Reservation, accept};
use pyralog_primitives::ByteCount;
use pyralog_telemetry::metrics::GaugeGuard;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tower::Service;

use self::flow_control::register_queue_method;
pub(crate) use self::flow_control::{FlowControl, InFlight};
use self::stream::{Stream, WRITE_INTERVAL, WriteLimits};
use crate::addresses::address_limit;
use crate::context::RpcContext;
use crate::cors::{CorsDecision, CorsPolicy, add_cors_headers, is_same_origin};
use crate::gateway::{self, Translation};
use crate::graphql;
use crate::methods::RpcHandler;
use crate::middleware::{Caller, HttpShare, MiddlewareState, RpcMiddleware};
use crate::puzzles::{Meter, Metered, PuzzleGate};
use crate::rate_limit::RateLimiter;
use crate::unsent::{MemoryShare, UnsentBudget};
use crate::wait::WAIT_MAX;
use crate::web_console::{WebAssets, WebConsole};

/// Timeout for the header of the first or next request; also limits idle keep-alive
/// connections.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a request body, so that unfinished requests do not occupy connections. Too
/// low: clients on slow links cannot send the largest request.
const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// Time to finish requests in progress when the node stops.
const STOP_GRACE: Duration = Duration::from_secs(5);
/// Capacity of the queue for responses and subscription messages of a connection. Too
/// low: each message wakes the subscriber. Too high: clients that do not read use more
/// memory, as a response may be as long as `rpc.response_bytes_max`.
const MESSAGE_BUFFER: u32 = 4;
/// Timeout for the response to a `WebSocket` ping. It exceeds the longest wait of a
/// request, because the server may stop reading from the connection until then.
const PONG_TIMEOUT: Duration = Duration::from_millis(WAIT_MAX.get() + 30_000);
/// Maximum size of a request header, and of a single read. Too low: the server rejects
/// browsers with many cookies. Too high: more messages are read together with a
/// `WebSocket` upgrade request than in a later read.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// Timeout for reporting to a client that it has too many connections.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// A running server.
pub struct Server {
    handle: ServerHandle,
    accepting: tokio::task::JoinHandle<()>,
}

impl Server {
    /// Accepts no more requests, and waits for those in progress.
    pub async fn stop(self) {
        // Fails only if the server has been stopped before.
        let _ = self.handle.stop();
        self.handle.stopped().await;
        // The task ends with the handle; it does not panic.
        let _ = self.accepting.await;
    }
}

/// Permits of one connection, released when it ends.
pub(crate) struct ConnectionPermit {
    _permit: Permit,
    _open: GaugeGuard,
}

/// Body of an HTTP response, with its share of the memory budget.
struct Body {
    bytes: Bytes,
    _share: Option<Arc<MemoryShare>>,
}

impl AsRef<[u8]> for Body {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// State shared by all requests of a connection.
#[derive(Clone)]
struct Connection {
    caller: Caller,
    permit: Arc<ConnectionPermit>,
    flow: Arc<FlowControl>,
    meter: Option<Arc<Meter>>,
    /// Set on the port of the console.
    console: Option<WebAssets>,
}

/// State shared by all connections.
struct ServerState {
    methods: RpcMethods,
    config: ServerConfig,
    middleware: Arc<MiddlewareState>,
    origins: CorsPolicy,
    connections: ConnectionLimit,
    /// `None` if client puzzles are disabled.
    puzzles: Option<Arc<PuzzleGate>>,
    sources: AtomicU64,
    context: Arc<RpcContext>,
    stop: StopHandle,
}

/// Serves the listeners until the server is stopped. They share all limits.
pub fn serve(
    listener: TcpListener,
    console: Option<WebConsole>,
    context: Arc<RpcContext>,
    puzzles: Option<Arc<PuzzleGate>>,
    clock: Clock,
) -> Server {
    let settings = &context.settings;
    let methods = rpc_module(&context);
    let names = methods.method_names().collect();
    let mut served = RpcMethods::from(methods);
    register_queue_method(&mut served);
    let (stop, handle) = stop_channel();
    let shared = ServerState {
        config: config(&context),
        middleware: Arc::new(MiddlewareState {
            methods: names,
            rate_limiter: RateLimiter::new(settings.rate_limit),
            response_bytes_max: usize::try_from(settings.response_bytes_max.get())
                .unwrap_or(usize::MAX),
            unsent: UnsentBudget::new(settings),
            metrics: Arc::clone(&context.metrics),
            pool: context.pool.clone(),
            clock,
            stop: stop.clone(),
        }),
        origins: CorsPolicy::new(
            settings.cors_origins.clone(),
            context.genesis.is_development(),
        ),
        connections: ConnectionLimit::new(
            settings.connection_count_max,
            address_limit(settings, settings.connections_per_address_max),
        ),
        puzzles,
        sources: AtomicU64::new(1),
        methods: served,
        stop,
        context,
    };
    let accepting = tokio::spawn(accept_connections(listener, console, Arc::new(shared)));
    Server { handle, accepting }
}

pub(crate) fn rpc_module(context: &Arc<RpcContext>) -> RpcModule<()> {
    let mut module = RpcModule::new(());
    let names_differ = "each name is declared once";
    module
        .merge(RpcHandler(Arc::clone(context)).into_rpc())
        .expect(names_differ);
    let version = env!("CARGO_PKG_VERSION");
    for (name, document) in [
        ("rpc.discover", openrpc_document(version)),
        ("rpc.openapi", openapi_document(version)),
    ] {
        let document = serde_json::value::to_raw_value(&document).expect("it is JSON");
        module
            .register_method(name, move |_, (), _| {
                Ok::<_, ErrorObjectOwned>(document.clone())
            })
            .expect(names_differ);
    }
    module
}

fn config(context: &RpcContext) -> ServerConfig {
    let settings = &context.settings;
    let bytes = |count: ByteCount| u32::try_from(count.get()).unwrap_or(u32::MAX);
    let count = |count: usize| u32::try_from(count).unwrap_or(u32::MAX);
    ServerConfig::builder()
        .max_request_body_size(bytes(settings.body_bytes_max))
        .max_response_body_size(bytes(settings.response_bytes_max))
        // Limits concurrent requests. This server counts connections itself.
        .max_connections(count(settings.connection_count_max))
        .max_subscriptions_per_connection(count(settings.subscription_count_max))
        .set_batch_request_config(BatchRequestConfig::Limit(count(settings.batch_count_max)))
        .set_message_buffer_capacity(MESSAGE_BUFFER)
        .enable_ws_ping(PingConfig::new().inactive_limit(PONG_TIMEOUT))
        .build()
}

async fn accept_connections(
    listener: TcpListener,
    console: Option<WebConsole>,
    shared: Arc<ServerState>,
) {
    let accept_console = async || match &console {
        Some(console) => (accept(&console.listener).await, Some(console.files.clone())),
        None => std::future::pending().await,
    };
    let accepting = async {
        loop {
            // Connections beyond the limit wait in the backlog of the system, which rejects
            // further ones.
            let reservation = shared.connections.reserve().await;
            let ((stream, address), files) = tokio::select! {
                accepted = accept(&listener) => (accepted, None),
                accepted = accept_console() => accepted,
            };
            start_connection(stream, address, reservation, files, &shared);
        }
    };
    tokio::select! {
        () = shared.stop.clone().shutdown() => {}
        () = accepting => {}
    }
}

/// Serves a connection in a separate task, unless its address has reached its limit.
fn start_connection(
    stream: TcpStream,
    address: SocketAddr,
    reservation: Reservation,
    console: Option<WebAssets>,
    shared: &Arc<ServerState>,
) {
    let metrics = &shared.context.metrics.rpc;
    let permit = match shared.connections.assign(reservation, address.ip()) {
        Ok(permit) => ConnectionPermit {
            _permit: permit,
            _open: metrics.track_connection(),
        },
        Err(reservation) => {
            metrics.count_shed("connections");
            // If the free budget is exhausted, close the socket without a response.
            let gate = shared.puzzles.as_deref();
            if gate.is_none_or(PuzzleGate::try_charge_rejection) {
                tokio::spawn(reject_connection(stream, reservation));
            }
            return;
        }
    };
    tokio::spawn(serve_connection(
        stream,
        address,
        permit,
        console,
        Arc::clone(shared),
    ));
}

/// Reports to a client that its address has too many connections, and closes the
/// connection.
async fn reject_connection(mut stream: TcpStream, _reservation: Reservation) {
    let message = "connection limit of your address reached (rpc.connections_per_address_max); \
                   close some connections, or reuse them for more requests";
    let failure = RpcError::transient(RpcErrorKind::LimitExceeded, "too_many_connections", message);
    let body = MethodResponse::error(Id::Null, ErrorObjectOwned::from(failure));
    let body = body.as_ref();
    let response = format!(
        "HTTP/1.1 429 Too Many Requests\r\nContent-Type: application/json\r\nContent-Length: \
         {}\r\nConnection: close\r\n\r\n{body}",
        body.len()
    );
    // If the client does not read this, it still sees the closed connection.
    let _ = tokio::time::timeout(REFUSAL_TIMEOUT, stream.write_all(response.as_bytes())).await;
}

async fn serve_connection(
    stream: TcpStream,
    address: SocketAddr,
    permit: ConnectionPermit,
    console: Option<WebAssets>,
    shared: Arc<ServerState>,
) {
    let caller = Caller {
        address: address.ip(),
        source: Source::new(shared.sources.fetch_add(1, Ordering::Relaxed)),
        is_admin: false,
    };
    // Send short responses at once; if this fails, they are only slower.
    let _ = stream.set_nodelay(true);
    let stop = shared.stop.clone();
    let permit = Arc::new(permit);
    let flow = FlowControl::new();
    let limits = WriteLimits {
        interval: WRITE_INTERVAL,
        after_stop: STOP_GRACE,
        stop: stop.clone(),
    };
    let gate = shared.puzzles.clone();
    let meter = gate.map(|gate| Meter::new(gate, caller.source, Arc::clone(&permit)));
    let stream = Metered::new(stream, meter.clone());
    let stream = Stream::new(stream, Arc::clone(&flow), limits);
    let connection = Connection {
        caller,
        permit,
        flow,
        meter,
        console,
    };
    let answering = Arc::clone(&shared);
    let service = service_fn(move |request| {
        handle_request(request, connection.clone(), Arc::clone(&answering))
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .max_buf_size(HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(stream), service)
        .with_upgrades();
    tokio::pin!(connection);
    let result = tokio::select! {
        result = &mut connection => result,
        () = stop.shutdown() => {
            connection.as_mut().graceful_shutdown();
            // Close clients that do not finish their request or do not read the response.
            let finished = tokio::time::timeout(STOP_GRACE, connection).await;
            finished.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = result {
        tracing::debug!(%address, %error, "RPC connection failed");
    }
}

/// Returns the request once its body is complete, or an error response.
async fn read_request(
    request: hyper::Request<Incoming>,
    bytes_max: ByteCount,
) -> Result<hyper::Request<Bytes>, Box<HttpResponse>> {
    let (parts, body) = request.into_parts();
    let limit = usize::try_from(bytes_max.get()).unwrap_or(usize::MAX);
    let read = Limited::new(body, limit).collect();
    match tokio::time::timeout(BODY_TIMEOUT, read).await {
        Ok(Ok(body)) => Ok(hyper::Request::from_parts(parts, body.to_bytes())),
        Ok(Err(error)) if error.is::<LengthLimitError>() => {
            let limit = u32::try_from(limit).unwrap_or(u32::MAX);
            Err(Box::new(response::too_large(limit)))
        }
        // The client has disconnected or exceeded the timeout.
        Ok(Err(_)) | Err(_) => Err(Box::new(response::malformed())),
    }
}

async fn handle_request(
    request: hyper::Request<Incoming>,
    connection: Connection,
    shared: Arc<ServerState>,
) -> Result<HttpResponse, Infallible> {
    if let Some(console) = &connection.console {
        if !shared.origins.allows_host(request.headers()) {
            let host = request
                .headers()
                .get(HOST)
                .and_then(|host| host.to_str().ok());
            return Ok(shared
                .origins
                .forbidden_response(&format!("http://{}", host.unwrap_or("?"))));
        }
        if let Some(file) = console.respond(request.method(), request.uri().path()) {
            return Ok(file);
        }
        if is_same_origin(request.headers()) {
            return Ok(respond(request, connection, &shared).await);
        }
    }
    let origin = match shared.origins.decide(request.method(), request.headers()) {
        CorsDecision::Respond(response) => return Ok(response),
        CorsDecision::Serve(origin) => origin,
    };
    let mut response = respond(request, connection, &shared).await;
    if let Some(origin) = origin {
        add_cors_headers(origin, response.headers_mut());
    }
    Ok(response)
}

async fn respond(
    mut request: hyper::Request<Incoming>,
    connection: Connection,
    shared: &ServerState,
) -> HttpResponse {
    let Connection {
        caller,
        permit,
        flow,
        meter,
        console: _,
    } = connection;
    let is_admin = shared.context.admin_token.authorizes(request.headers());
    let extensions = request.extensions_mut();
    extensions.insert(Caller { is_admin, ..caller });
    extensions.insert(Arc::clone(&shared.middleware));
    // A WebSocket outlives its HTTP connection and keeps its permit.
    extensions.insert(permit);
    if let Some(meter) = meter {
        extensions.insert(meter);
    }
    // Only WebSocket upgrades; any other upgrade is processed as a normal request.
    if is_upgrade_request(&request) {
        request
            .extensions_mut()
            .insert(InFlight::Upgrade(Arc::clone(&flow)));
        return call_service(request.map(HttpBody::new), Some(flow), shared).await;
    }
    let mut request = match read_request(request, shared.context.settings.body_bytes_max).await {
        Ok(request) => request,
        Err(response) => return *response,
    };
    let is_translated = match gateway::translate(&mut request) {
        Translation::JsonRpc => false,
        Translation::Translated => true,
        Translation::EventStream(stream) => {
            return graphql::event_stream(&shared.context, request.extensions(), stream);
        }
        Translation::Invalid(response) => return response,
    };
    let mut response = call_service(
        request.map(|body| HttpBody::new(Full::new(body))),
        None,
        shared,
    )
    .await;
    let share = response
        .extensions_mut()
        .remove()
        .map(|HttpShare(share)| share);
    if share.is_none() && !is_translated {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let Ok(body) = body.collect().await else {
        return response::internal_error();
    };
    let mut bytes = body.to_bytes();
    if is_translated {
        bytes = gateway::unwrap_response(&mut parts, bytes);
    }
    // The share and the bytes are dropped once the socket has taken them.
    let body = Full::new(Bytes::from_owner(Body {
        bytes,
        _share: share,
    }));
    HttpResponse::from_parts(parts, HttpBody::new(body))
}

/// Processes a JSON-RPC request, or opens a WebSocket with this flow control.
async fn call_service(
    request: HttpRequest,
    flow: Option<Arc<FlowControl>>,
    shared: &ServerState,
) -> HttpResponse {
    let rules = Arc::clone(&shared.middleware);
    let gate = RpcServiceBuilder::new().layer_fn(move |service: RpcService| {
        if let Some(flow) = &flow {
            flow.set_queue_of(&service);
        }
        RpcMiddleware {
            service,
            state: Arc::clone(&rules),
            flow: flow.clone(),
        }
    });
    let mut service = ServerBuilder::with_config(shared.config.clone())
        .set_rpc_middleware(gate)
        .to_service_builder()
        .build(shared.methods.clone(), shared.stop.clone());
    service.call(request).await.unwrap_or_else(|error| {
        tracing::debug!(%error, "RPC request failed");
        response::internal_error()
    })
}
