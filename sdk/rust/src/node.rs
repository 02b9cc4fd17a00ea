//! RPC client for a node.
//!
//! Requests are synchronous functions. HTTP connections have a thread, which notices when the node closes an idle
//! one while the command proves or waits for a password. A subscription makes progress only while the command waits.

use std::error::Error as StdError;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::time::Duration;

use jsonrpsee::core::ClientError;
use jsonrpsee::core::client::Subscription;
use jsonrpsee::http_client::transport::Error as HttpFailure;
use jsonrpsee::http_client::{HeaderMap, HeaderValue, HttpClient, HttpClientBuilder};
use jsonrpsee::ws_client::{PingConfig, WsClient, WsClientBuilder};
use pyralog_api::{
    Cursor, EventFilter, EventItem, PuzzleSolvingClient, PyralogClient, RpcError, RpcErrorKind,
};
use tokio::runtime::{Builder, Runtime};
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::endpoint::{NodeEndpoint, NodeUrl, UrlSource};
use crate::error::Error;
use pyralog_io::exit::Exit;
use pyralog_io::text::sanitize;

/// Timeout of a request. Too low: a busy node seems unreachable. Too high: the user waits
/// long for a dead node.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum size of a response: a full block as JSON. Too high: an untrusted node could
/// exhaust the memory.
const RESPONSE_BYTES_MAX: u32 = 64 * 1024 * 1024;

/// Capacity of the client's event buffer. The client reads from the connection only while
/// the command waits, so the buffer never holds more than a few events.
const EVENT_BUFFER_CAPACITY: usize = 1024;

/// First pause before a rejected request is repeated; each further one is twice as long.
const BACKOFF_MIN: Duration = Duration::from_millis(50);

/// Interval between progress updates.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// RPC client for a node, with its runtime.
pub struct NodeClient {
    endpoint: NodeEndpoint,
    runtime: Runtime,
    subscription_runtime: Runtime,
    http: PuzzleSolvingClient<HttpClient>,
}

impl NodeClient {
    /// Creates a client for the node at a URL. Sends no request yet.
    pub fn connect(url: &NodeUrl) -> Result<Self, Error> {
        Self::new(
            NodeEndpoint {
                url: url.clone(),
                origin: UrlSource::Flag,
            },
            None,
        )
    }

    /// Creates the client without connecting: the first request shows whether the node is
    /// reachable. Each request carries the `authorization` header, if one is given.
    pub fn new(endpoint: NodeEndpoint, authorization: Option<HeaderValue>) -> Result<Self, Error> {
        let mut headers = HeaderMap::new();
        if let Some(authorization) = authorization {
            headers.insert("authorization", authorization);
        }
        let runtime = Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build();
        let runtime = runtime.map_err(Error::Runtime)?;
        let http = HttpClientBuilder::default()
            // Each request sets its own timeout.
            .request_timeout(Duration::MAX)
            .max_response_size(RESPONSE_BYTES_MAX)
            .set_headers(headers)
            .build(endpoint.url.http());
        let http = http.map_err(|error| RequestError::InvalidUrl {
            endpoint: endpoint.clone(),
            problem: root_cause(&error),
        })?;
        Ok(Self {
            endpoint,
            runtime,
            subscription_runtime: Builder::new_current_thread()
                .enable_all()
                .build()
                .map_err(Error::Runtime)?,
            http: PuzzleSolvingClient(http),
        })
    }

    /// Returns the URL of the node.
    pub fn url(&self) -> &NodeUrl {
        &self.endpoint.url
    }

    /// Sends a request and waits for the response.
    pub fn request<'a, T, F>(
        &'a self,
        call: impl FnOnce(&'a PuzzleSolvingClient<HttpClient>) -> F,
    ) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        self.request_with_timeout(REQUEST_TIMEOUT, call, || ())
    }

    /// Sends a request, and repeats it while the node's rate limit rejects it.
    pub fn request_with_backoff<'a, T, F>(
        &'a self,
        call: impl Fn(&'a PuzzleSolvingClient<HttpClient>) -> F,
    ) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let mut pause = BACKOFF_MIN;
        loop {
            match self.request(&call) {
                Err(RequestError::Rpc(error)) if error.retryable && pause < REQUEST_TIMEOUT => {
                    std::thread::sleep(pause);
                    pause *= 2;
                }
                result => return result,
            }
        }
    }

    /// Sends a request with another timeout; calls `beat` every second.
    pub fn request_with_timeout<'a, T, F>(
        &'a self,
        limit: Duration,
        call: impl FnOnce(&'a PuzzleSolvingClient<HttpClient>) -> F,
        beat: impl FnMut(),
    ) -> Result<T, RequestError>
    where
        F: Future<Output = Result<T, ClientError>>,
    {
        let answer = self
            .runtime
            .block_on(async { timeout(limit, with_progress(call(&self.http), beat)).await });
        match answer {
            Ok(answer) => answer.map_err(|error| self.node_error(error)),
            Err(_) => Err(RequestError::Timeout {
                endpoint: self.endpoint.clone(),
                limit,
            }),
        }
    }

    /// Subscribes to events over a separate connection.
    pub fn subscribe(
        &self,
        filter: EventFilter,
        after: Cursor,
    ) -> Result<EventSubscription<'_>, RequestError> {
        let connect = async {
            let client = WsClientBuilder::default()
                .max_response_size(RESPONSE_BYTES_MAX)
                .max_buffer_capacity_per_subscription(EVENT_BUFFER_CAPACITY)
                .connection_timeout(REQUEST_TIMEOUT)
                .request_timeout(REQUEST_TIMEOUT)
                // Without pings, a connection that the network dropped would stay silent
                // forever.
                .enable_ws_ping(PingConfig::default())
                .build(self.endpoint.url.web_socket())
                .await?;
            let client = PuzzleSolvingClient(client);
            let events = client.subscribe_events(Some(filter), Some(after)).await?;
            Ok((client.0, events))
        };
        let connected = self.subscription_runtime.block_on(connect);
        let (client, events) = connected.map_err(|error: ClientError| self.node_error(error))?;
        Ok(EventSubscription {
            node: self,
            client,
            events,
        })
    }

    /// Converts an error of the RPC client.
    fn node_error(&self, error: ClientError) -> RequestError {
        let endpoint = self.endpoint.clone();
        if let Some(failure) = RpcError::from_client_error(&error) {
            return match failure.kind {
                RpcErrorKind::MethodNotFound => RequestError::Incompatible {
                    endpoint,
                    problem: sanitize(&failure.message),
                },
                _ => RequestError::Rpc(failure),
            };
        }
        match error {
            ClientError::ParseError(problem) => RequestError::Incompatible {
                endpoint,
                problem: problem.to_string(),
            },
            ClientError::RequestTimeout => RequestError::Timeout {
                endpoint,
                limit: REQUEST_TIMEOUT,
            },
            ClientError::Transport(cause) => match cause.downcast_ref::<HttpFailure>() {
                // The node is busy, or a proxy has no node behind it.
                Some(HttpFailure::Rejected {
                    status_code: status @ (429 | 500..),
                }) => RequestError::Unreachable {
                    endpoint,
                    refused: false,
                    problem: format!("HTTP status {status}"),
                },
                Some(HttpFailure::Rejected { status_code }) => RequestError::Incompatible {
                    endpoint,
                    problem: format!("HTTP status {status_code}"),
                },
                _ => RequestError::Unreachable {
                    endpoint,
                    refused: is_connection_refused(&*cause),
                    problem: root_cause(&*cause),
                },
            },
            // The client wraps the cause.
            ClientError::RestartNeeded(cause) => RequestError::Unreachable {
                endpoint,
                refused: false,
                problem: root_cause(&*cause),
            },
            other => RequestError::Unreachable {
                endpoint,
                refused: false,
                problem: root_cause(&other),
            },
        }
    }
}

/// Subscription to events, over its own connection.
pub struct EventSubscription<'a> {
    node: &'a NodeClient,
    client: WsClient,
    events: Subscription<EventItem>,
}

impl EventSubscription<'_> {
    /// Returns the next event. Waits without a timeout.
    pub fn next_event(&mut self) -> Result<EventItem, RequestError> {
        let (client, events) = (&self.client, &mut self.events);
        let item = self.node.subscription_runtime.block_on(async {
            match events.next().await {
                Some(item) => Ok(item?),
                None if client.is_connected() => Err(ClientError::Custom(
                    "the node closed the subscription".to_owned(),
                )),
                None => Err(client.on_disconnect().await),
            }
        });
        item.map_err(|error| self.node.node_error(error))
    }
}

/// Waits for a request and calls `beat` every second.
async fn with_progress<T>(call: impl Future<Output = T>, mut beat: impl FnMut()) -> T {
    let mut call = pin!(call);
    let mut beats = interval(PROGRESS_INTERVAL);
    beats.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            biased;
            answer = &mut call => return answer,
            _ = beats.tick() => beat(),
        }
    }
}

/// Error of a request to a node.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum RequestError {
    #[error("{problem}: {}{}", endpoint.url, url_source_text(endpoint))]
    InvalidUrl {
        endpoint: NodeEndpoint,
        problem: String,
    },
    #[error(
        "cannot reach a node at {} ({problem}); start one with `pyralog-node --dev`, or pass \
         --node URL{}",
        endpoint.url,
        url_source_text(endpoint)
    )]
    Unreachable {
        endpoint: NodeEndpoint,
        /// Set if the connection was refused, so nothing was sent.
        refused: bool,
        problem: String,
    },
    #[error(
        "the node at {} did not respond within {} s; try again, or select another one with \
         --node URL{}",
        endpoint.url,
        limit.as_secs(),
        url_source_text(endpoint)
    )]
    Timeout {
        endpoint: NodeEndpoint,
        limit: Duration,
    },
    #[error(
        "the server at {} is not a Pyralog node of a compatible version ({problem}); \
         pass --node URL{}",
        endpoint.url,
        url_source_text(endpoint)
    )]
    Incompatible {
        endpoint: NodeEndpoint,
        problem: String,
    },
    #[error("{}{}", sanitize(&.0.message), retry_hint(.0))]
    Rpc(RpcError),
}

impl RequestError {
    /// Reports whether the same request may succeed later.
    pub const fn is_retryable(&self) -> bool {
        match self {
            Self::Unreachable { .. } | Self::Timeout { .. } => true,
            Self::Rpc(failure) => failure.retryable,
            Self::InvalidUrl { .. } | Self::Incompatible { .. } => false,
        }
    }

    /// Returns the exit code of the error.
    pub const fn exit_code(&self) -> Exit {
        match self {
            Self::InvalidUrl { .. } => Exit::Usage,
            Self::Unreachable { .. } | Self::Timeout { .. } | Self::Incompatible { .. } => {
                Exit::Unavailable
            }
            Self::Rpc(_) => Exit::Runtime,
        }
    }

    /// Reports whether the node certainly received nothing.
    pub fn is_unsent(&self) -> bool {
        match self {
            Self::Unreachable { refused, .. } => *refused,
            Self::InvalidUrl { .. } | Self::Rpc(_) => true,
            Self::Timeout { .. } | Self::Incompatible { .. } => false,
        }
    }
}

/// Names the source of the URL, unless it is the command line or the default.
fn url_source_text(endpoint: &NodeEndpoint) -> String {
    match &endpoint.origin {
        origin @ (UrlSource::Variable | UrlSource::File(_)) => {
            format!(". The current URL comes from {origin}")
        }
        UrlSource::Flag | UrlSource::Default => String::new(),
    }
}

fn retry_hint(failure: &RpcError) -> &'static str {
    // Many messages already say so, in more detail.
    if failure.retryable && !failure.message.contains("again") {
        "; try again"
    } else {
        ""
    }
}

fn error_chain<'a>(
    error: &'a (dyn StdError + 'static),
) -> impl Iterator<Item = &'a (dyn StdError + 'static)> {
    std::iter::successors(Some(error), |error| (*error).source())
}

/// Describes the root cause of an error in a few words.
pub fn root_cause(error: &(dyn StdError + 'static)) -> String {
    let Some(last) = error_chain(error).last() else {
        return error.to_string();
    };
    match last.downcast_ref::<io::Error>().map(io::Error::kind) {
        // Omits the system's error number.
        Some(kind @ (io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset)) => {
            kind.to_string()
        }
        _ => last.to_string(),
    }
}

fn is_connection_refused(error: &(dyn StdError + 'static)) -> bool {
    let refused = |cause: &io::Error| cause.kind() == io::ErrorKind::ConnectionRefused;
    error_chain(error).any(|cause| cause.downcast_ref().is_some_and(refused))
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::{Shutdown, TcpListener};

    use jsonrpsee::core::client::ClientT;

    use super::*;

    #[test]
    fn client_reconnects_after_the_node_closes_an_idle_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let endpoint = NodeEndpoint {
            url: url.parse().unwrap(),
            origin: UrlSource::Flag,
        };
        let client = NodeClient::new(endpoint, None).unwrap();
        for id in 0..2 {
            let listener = listener.try_clone().unwrap();
            let node = std::thread::spawn(move || {
                let (mut stream, _) = listener.accept().unwrap();
                BufReader::new(&stream).skip_until(b'}').unwrap();
                let body = format!(r#"{{"jsonrpc":"2.0","id":{id},"result":true}}"#);
                write!(
                    stream,
                    "HTTP/1.1 200 OK\r\ncontent-length: {}\r\n\r\n{body}",
                    body.len()
                )
                .unwrap();
                stream
            });
            assert!(
                client
                    .request(|http| http.0.request::<bool, _>("ping", [id]))
                    .unwrap()
            );
            let mut stream = node.join().unwrap();
            stream.shutdown(Shutdown::Write).unwrap();
            stream
                .set_read_timeout(Some(Duration::from_mins(1)))
                .unwrap();
            io::copy(&mut stream, &mut io::sink()).expect("the idle client closes its side");
        }
    }
}
