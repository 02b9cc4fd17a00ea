//! Client of the workers of a cluster.
//!
//! The client sends each request to the worker that responded last. If that worker fails or
//! is slow, the client sends the request to the next one too. It requests ids in batches
//! and issues them from a buffer.
//!
//! If two workers respond to a request, the client discards the second response and its
//! ids.

mod connection;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::sync::{Mutex, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::id::{BatchSize, ScarabBatch, ScarabId};
use crate::protocol::{ErrorCode, Request, Response};
use crate::sequence::{SequenceName, SequenceRange};
use connection::{ConnectionError, PendingRequest};

/// Time after which the client sends a request to the next worker too. Too low: it discards
/// ids whenever a disk is slow. Too high: callers wait for a worker that has failed.
const HEDGE_DELAY: Duration = Duration::from_millis(10);

/// Timeout of a request, including retries. Too low: requests fail while all workers
/// restart. Too high: callers wait long for the error.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Interval between retries after all workers have failed. Too low: the client uses a core.
/// Too high: callers wait although a worker has restarted.
const RETRY_INTERVAL: Duration = Duration::from_millis(5);

/// Maximum number of queued requests for each worker. Too low: the client sends requests to
/// a second worker although the first one works. Too high: requests wait in the queue.
const QUEUED_REQUEST_COUNT_MAX: usize = 64;

/// Minimum size of a batch of Scarab ids. Too low: the first ids need several requests. Too
/// high: clients that need few ids discard most of them.
const BATCH_SIZE_MIN: u32 = 64;

/// Maximum size of a batch of Scarab ids. Too low: fast clients wait for the network. Too
/// high: a client that stops discards more ids.
const BATCH_SIZE_MAX: u32 = 8_192;

/// Time after which the client discards buffered ids. Too low: slow clients need a request
/// for each id. Too high: ids are less ordered by time.
const BUFFER_TTL: Duration = Duration::from_secs(1);

/// Error of a request: no worker issued ids.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The list of workers is empty.
    #[error("the client has no workers: configure at least one")]
    NoWorkers,
    /// The request timed out.
    #[error(
        "no worker responded within {} s: start one, or check the network",
        REQUEST_TIMEOUT.as_secs()
    )]
    Timeout,
    /// All workers failed. The last error is of the connection.
    #[error("no worker issued ids; the last error is from {address}: {cause}")]
    Connection {
        /// Address of the worker that failed last.
        address: SocketAddr,
        /// Text of the connection error.
        cause: String,
    },
    /// All workers failed. The last one responded with an error code.
    #[error("no worker issued ids; the last error is from {address}: {code}")]
    Worker {
        /// Address of the worker that failed last.
        address: SocketAddr,
        /// Error code in its response.
        code: ErrorCode,
    },
}

/// Client of the ID service, with one connection to each worker.
#[derive(Debug)]
pub struct Client {
    workers: Vec<Worker>,
    /// Index of the worker that responded last.
    preferred: AtomicUsize,
    buffer: Mutex<Buffer>,
    /// Aborts the connections when the client is dropped.
    _connections: JoinSet<()>,
}

/// Address of a worker and the queue of its connection.
#[derive(Debug)]
struct Worker {
    address: SocketAddr,
    requests: mpsc::Sender<PendingRequest>,
}

impl Client {
    /// Creates a client, which connects at its first request. Panics outside a Tokio
    /// runtime.
    pub fn new(addresses: &[SocketAddr]) -> Self {
        let mut connections = JoinSet::new();
        let connect = |address: &SocketAddr| {
            let (requests, pending) = mpsc::channel(QUEUED_REQUEST_COUNT_MAX);
            connections.spawn(connection::run(*address, pending));
            Worker {
                address: *address,
                requests,
            }
        };
        Self {
            workers: addresses.iter().map(connect).collect(),
            preferred: AtomicUsize::new(0),
            buffer: Mutex::new(Buffer::new()),
            _connections: connections,
        }
    }

    /// Issues an id from the buffer, and refills the buffer if it is empty.
    pub async fn issue_scarab_id(&self) -> Result<ScarabId, ClientError> {
        if let Ok(mut buffer) = self.buffer.try_lock()
            && let Some(id) = buffer.next_id()
        {
            return Ok(id);
        }
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        // The lock makes one caller send the request while the others wait for its batch.
        let buffer = timeout_at(deadline, self.buffer.lock()).await;
        let mut buffer = buffer.map_err(|_| ClientError::Timeout)?;
        loop {
            if let Some(id) = buffer.next_id() {
                return Ok(id);
            }
            let size = buffer.refill_size();
            let request = Request::ScarabIds { size };
            if let Response::ScarabIds { first } = self.send(request, deadline).await? {
                buffer.refill(first, size);
            }
        }
    }

    /// Issues consecutive numbers of a sequence. Numbers of one worker ascend. After a
    /// failover, another worker issues them, and they may be smaller.
    pub async fn issue_sequence_numbers(
        &self,
        name: &SequenceName,
        size: BatchSize,
    ) -> Result<SequenceRange, ClientError> {
        let name = name.clone();
        let request = Request::SequenceNumbers { size, name };
        match self.send(request, Instant::now() + REQUEST_TIMEOUT).await? {
            Response::SequenceNumbers { first } => Ok(SequenceRange::new(first, size)),
            Response::ScarabIds { .. } | Response::Error(_) => Err(ClientError::Timeout),
        }
    }

    /// Sends a request to the workers until one issues ids. At the deadline, returns the
    /// error of the last attempt that has ended. Never returns [`Response::Error`].
    async fn send(&self, request: Request, deadline: Instant) -> Result<Response, ClientError> {
        let mut last_error = ClientError::Timeout;
        let attempts = async {
            loop {
                match self.send_to_each(&request).await {
                    Err(error) if error != ClientError::NoWorkers => last_error = error,
                    result => return result,
                }
                sleep(RETRY_INTERVAL).await;
            }
        };
        let result = timeout_at(deadline, attempts).await;
        result.unwrap_or(Err(last_error))
    }

    /// Sends a request to each worker once, until one issues ids: to the next worker as
    /// soon as one fails or is slow.
    async fn send_to_each(&self, request: &Request) -> Result<Response, ClientError> {
        let count = self.workers.len();
        let preferred = self.preferred.load(Ordering::Relaxed);
        let (response_sender, mut responses) = mpsc::channel(count.max(1));
        let mut error = ClientError::NoWorkers;
        let mut evaluate = |(index, result): (usize, Result<Response, ConnectionError>)| {
            let address = self.workers[index].address;
            error = match result {
                Ok(Response::Error(code)) => ClientError::Worker { address, code },
                Err(ConnectionError(cause)) => ClientError::Connection { address, cause },
                Ok(response) => {
                    self.preferred.store(index, Ordering::Relaxed);
                    return Some(response);
                }
            };
            None
        };
        for index in (preferred..count).chain(0..preferred) {
            let pending = PendingRequest {
                request: request.clone(),
                index,
                response_sender: response_sender.clone(),
            };
            if self.workers[index].requests.try_send(pending).is_err() {
                evaluate((
                    index,
                    Err(ConnectionError("the request queue is full".to_owned())),
                ));
                continue;
            }
            if let Ok(Some(received)) = timeout(HEDGE_DELAY, responses.recv()).await
                && let Some(response) = evaluate(received)
            {
                return Ok(response);
            }
        }
        // The channel closes when all workers have responded or failed.
        drop(response_sender);
        while let Some(received) = responses.recv().await {
            if let Some(response) = evaluate(received) {
                return Ok(response);
            }
        }
        Err(error)
    }
}

/// Buffer of received ids that the client has not issued yet.
#[derive(Debug)]
struct Buffer {
    ids: ScarabBatch,
    size: BatchSize,
    expiry: Instant,
}

impl Buffer {
    fn new() -> Self {
        let mut ids = ScarabBatch::new(ScarabId::new(0), BatchSize::ONE);
        ids.next();
        Self {
            ids,
            size: BatchSize::ONE,
            expiry: Instant::now(),
        }
    }

    /// Returns the next id; `None` if the buffer is empty or expired.
    fn next_id(&mut self) -> Option<ScarabId> {
        (Instant::now() < self.expiry)
            .then(|| self.ids.next())
            .flatten()
    }

    /// Returns the size of the next batch: twice the last size if the client has issued the
    /// whole last batch within [`BUFFER_TTL`], otherwise the minimum.
    fn refill_size(&self) -> BatchSize {
        let is_used_up = self.ids.len() == 0 && Instant::now() < self.expiry;
        let size = if is_used_up { 2 * self.size.get() } else { 0 };
        BatchSize::new(size.clamp(BATCH_SIZE_MIN, BATCH_SIZE_MAX)).unwrap_or(BatchSize::ONE)
    }

    fn refill(&mut self, first: ScarabId, size: BatchSize) {
        self.ids = ScarabBatch::new(first, size);
        self.size = size;
        self.expiry = Instant::now() + BUFFER_TTL;
    }
}
