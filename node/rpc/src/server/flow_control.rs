//! Flow control of one WebSocket: requests in flight and unsent responses.
//!
//! jsonrpsee processes each message as soon as it is read, and stores the response until
//! it is sent. A client that sends but never reads would exhaust the memory. Therefore
//!
//! - the server stops reading while [`REQUEST_COUNT_MAX`] requests or
//!   [`REQUEST_BYTES_MAX`] of them are in flight, or while the response queue is full:
//!   TCP then slows down the client;
//! - all methods except [`CONCURRENT_METHODS`] run one after the other, the next one only
//!   once the response of the last is queued.
//!
//! Invariant: a connection stores the responses in its queue, one that waits for the
//! queue, one that is being written, and [`REQUEST_COUNT_MAX`] short ones. Long responses
//! of all connections share one budget, see [`crate::unsent`].

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use jsonrpsee::MethodResponse;
use jsonrpsee::core::middleware::RpcServiceT;
use jsonrpsee::server::{MethodCallback, MethodSink, Methods};
use jsonrpsee::types::{Id, Request};
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

use crate::unsent::MemoryShare;

/// Maximum number of requests in flight. Too low: a client that waits for many
/// transactions at once has to wait for some of them first; clients send 256 at once. Too
/// high: each connection uses more memory.
const REQUEST_COUNT_MAX: usize = 256;
/// Maximum size of all requests in flight, besides the one that is being read. Too low:
/// two long requests run one after the other. Too high: all connections together exhaust
/// the memory.
const REQUEST_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// Methods that wait for an event and have short responses. They run concurrently.
const CONCURRENT_METHODS: [&str; 2] = ["pyralog_submitTransaction", "pyralog_waitTransaction"];

/// Internal method that returns the response queue, which jsonrpsee passes only to
/// subscriptions. Clients cannot call it: the middleware rejects its name.
const QUEUE_METHOD: &str = "the response queue of this connection";

/// Requests in flight and unsent responses of one connection.
pub(crate) struct FlowControl {
    /// Queue of responses; set once the connection is a WebSocket.
    queue: OnceLock<MethodSink>,
    request_count: AtomicUsize,
    request_bytes: AtomicU64,
    /// Bytes that were read but belong to no request in flight yet.
    unassigned_bytes: AtomicU64,
    /// Notified when a request is no longer in flight.
    request_done: Notify,
    serial: Semaphore,
    /// Memory shares of responses that the socket has not taken yet.
    unsent: Mutex<Vec<MemoryShare>>,
}

/// Extension of a [`QUEUE_METHOD`] request: the flow control that needs the queue.
#[derive(Clone)]
struct QueueFor(Arc<FlowControl>);

/// Registers the method through which connections get their response queue.
pub(super) fn register_queue_method(methods: &mut Methods) {
    let set_queue = MethodCallback::Subscription(Arc::new(|_, _, sink, _, extensions| {
        if let Some(QueueFor(flow)) = extensions.get() {
            // Fails only on a second call, and there is one call per connection.
            let _ = flow.queue.set(sink);
        }
        Box::pin(std::future::ready(MethodResponse::notification()))
    }));
    methods
        .verify_and_insert(QUEUE_METHOD, set_queue)
        .expect("no method has a name with spaces");
}

impl FlowControl {
    pub(super) fn new() -> Arc<Self> {
        Arc::new(Self {
            queue: OnceLock::new(),
            request_count: AtomicUsize::new(0),
            request_bytes: AtomicU64::new(0),
            unassigned_bytes: AtomicU64::new(0),
            request_done: Notify::new(),
            serial: Semaphore::new(1),
            unsent: Mutex::default(),
        })
    }

    /// Gets the response queue from the service of a WebSocket.
    pub(super) fn set_queue_of<S: RpcServiceT>(self: &Arc<Self>, service: &S) {
        let mut request = Request::borrowed(QUEUE_METHOD, None, Id::Null);
        request.extensions_mut().insert(QueueFor(Arc::clone(self)));
        // The callback runs before the future is polled.
        drop(service.call(request));
        assert!(
            self.queue.get().is_some(),
            "jsonrpsee calls subscriptions before it returns"
        );
    }

    /// Reports whether the connection is a WebSocket.
    pub(super) fn is_web_socket(&self) -> bool {
        self.queue.get().is_some()
    }

    /// Counts bytes that were read.
    pub(super) fn on_read(&self, count: usize) {
        self.unassigned_bytes
            .fetch_add(count as u64, Ordering::SeqCst);
    }

    /// Reports whether the server may read more from the connection.
    pub(super) fn can_read(&self) -> bool {
        let has_capacity = |queue: &MethodSink| queue.capacity() > 0 || queue.is_closed();
        self.is_below_limits() && self.queue.get().is_none_or(has_capacity)
    }

    fn is_below_limits(&self) -> bool {
        self.request_count.load(Ordering::SeqCst) < REQUEST_COUNT_MAX
            && self.request_bytes.load(Ordering::SeqCst) < REQUEST_BYTES_MAX
    }

    /// Waits until the server may read more.
    pub(super) async fn wait_until_readable(self: Arc<Self>) {
        while !self.is_below_limits() {
            // A notification that arrives earlier is stored.
            self.request_done.notified().await;
        }
        if let Some(queue) = self.queue.get() {
            // A closed queue needs no capacity.
            let _ = queue.has_capacity().await;
        }
    }

    /// Waits until no other method runs or waits for the queue. Concurrent methods need
    /// no permit.
    pub(crate) async fn serial_permit(&self, method: &str) -> Option<SemaphorePermit<'_>> {
        if CONCURRENT_METHODS.contains(&method) {
            return None;
        }
        let permit = self.serial.acquire().await;
        Some(permit.expect("the semaphore is never closed"))
    }

    /// Queues a response. The share is as long as the response. Returns an empty
    /// response, so that jsonrpsee sends nothing itself.
    pub(crate) async fn send(
        &self,
        response: MethodResponse,
        share: MemoryShare,
    ) -> MethodResponse {
        let is_sent = response.is_subscription() || response.is_notification();
        match self.queue.get().filter(|_| !is_sent) {
            None => response,
            Some(queue) => {
                if share.bytes() > 0 {
                    self.unsent().push(share);
                }
                // It fails only if the connection has ended.
                let _ = queue.send(response.into_json()).await;
                MethodResponse::notification()
            }
        }
    }

    /// Returns the memory share of a response that the socket has taken. Shares of
    /// equal length are interchangeable.
    pub(super) fn on_sent(&self, length: usize) {
        let mut unsent = self.unsent();
        let is_sent = |share: &MemoryShare| share.bytes() == length;
        if let Some(sent) = unsent.iter().position(is_sent) {
            drop(unsent.swap_remove(sent));
        }
    }

    fn unsent(&self) -> MutexGuard<'_, Vec<MemoryShare>> {
        self.unsent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Extension that counts a request as in flight until it is dropped.
///
/// jsonrpsee copies the extensions of the upgrade request once for the WebSocket,
/// and from then on once for each message; [`Clone`] follows these steps.
pub(crate) enum InFlight {
    /// In the upgrade request.
    Upgrade(Arc<FlowControl>),
    /// In the WebSocket.
    WebSocket(Arc<FlowControl>),
    /// In one message.
    Message(Arc<Message>),
}

impl Clone for InFlight {
    fn clone(&self) -> Self {
        match self {
            Self::Upgrade(flow) => Self::WebSocket(Arc::clone(flow)),
            Self::WebSocket(flow) => Self::Message(Arc::new(Message::new(flow))),
            Self::Message(message) => Self::Message(Arc::clone(message)),
        }
    }
}

/// A message in flight.
pub(crate) struct Message {
    flow: Arc<FlowControl>,
    bytes: u64,
}

impl Message {
    fn new(flow: &Arc<FlowControl>) -> Self {
        let bytes = flow.unassigned_bytes.swap(0, Ordering::SeqCst);
        flow.request_bytes.fetch_add(bytes, Ordering::SeqCst);
        flow.request_count.fetch_add(1, Ordering::SeqCst);
        Self {
            flow: Arc::clone(flow),
            bytes,
        }
    }
}

impl Drop for Message {
    fn drop(&mut self) {
        self.flow
            .request_bytes
            .fetch_sub(self.bytes, Ordering::SeqCst);
        self.flow.request_count.fetch_sub(1, Ordering::SeqCst);
        self.flow.request_done.notify_one();
    }
}

#[cfg(test)]
mod tests;
