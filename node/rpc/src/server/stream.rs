//! Socket of an RPC connection: closes slow readers, and stops reading from clients that
//! do not read their responses.
//!
//! While output waits for the client, the socket must accept it at a minimum rate:
//! [`WRITE_BYTES_MIN`] in [`WRITE_INTERVAL`]. Once the node stops, the client has a fixed
//! time for the rest, whatever its rate.

use std::io::{Error, ErrorKind, IoSlice, Result};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use jsonrpsee::server::StopHandle;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::flow_control::FlowControl;

/// Interval in which the rate of a slow reader is measured. Too low: a link that is down
/// for a moment loses its response. Too high: clients that never read occupy connections
/// and memory.
pub(super) const WRITE_INTERVAL: Duration = Duration::from_secs(30);
/// Minimum number of bytes that a client must read in [`WRITE_INTERVAL`] while output
/// waits for it: some 35 KiB/s. Too low: a few slow readers occupy the memory for
/// responses. Too high: clients on slow links never receive a long response.
const WRITE_BYTES_MIN: usize = 1024 * 1024;

/// Maximum number of bytes per read from a WebSocket. Messages have at least 7 bytes, and
/// each one that is read is in flight. Too low: long messages need many reads. Too high:
/// more requests are in flight than [`FlowControl`] allows.
const CHUNK_BYTES: usize = 2048;

type Timer = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Time limits for clients that do not read.
pub(super) struct WriteLimits {
    /// Interval in which [`WRITE_BYTES_MIN`] must be written.
    pub(super) interval: Duration,
    /// Time for all output once the node stops.
    pub(super) after_stop: Duration,
    pub(super) stop: StopHandle,
}

impl WriteLimits {
    /// Waits until the node stops and the time for the rest is over.
    async fn stopped(self) {
        self.stop.shutdown().await;
        tokio::time::sleep(self.after_stop).await;
    }
}

/// An interval in which output waits for the client.
struct WriteWindow {
    end: Timer,
    written_bytes: usize,
}

/// Socket that closes slow readers.
pub(super) struct Stream<Io> {
    io: Io,
    flow: Arc<FlowControl>,
    interval: Duration,
    stopped: Timer,
    /// Waits until flow control allows to read.
    readable: Option<Timer>,
    /// The current interval; `None` while no output waits.
    window: Option<WriteWindow>,
    /// Length of the buffer that is partly written.
    partly_written: Option<usize>,
    is_closed: bool,
    /// Waker of the task that reads, which differs from the one that writes; woken when
    /// the socket is closed.
    read_waker: Option<Waker>,
}

impl<Io> Stream<Io> {
    pub(super) fn new(io: Io, flow: Arc<FlowControl>, limits: WriteLimits) -> Self {
        Self {
            io,
            flow,
            interval: limits.interval,
            stopped: Box::pin(limits.stopped()),
            readable: None,
            window: None,
            partly_written: None,
            is_closed: false,
            read_waker: None,
        }
    }

    fn poll_readable(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.readable.is_none() && !self.flow.can_read() {
            self.readable = Some(Box::pin(Arc::clone(&self.flow).wait_until_readable()));
        }
        if let Some(readable) = &mut self.readable {
            ready!(readable.as_mut().poll(context));
            self.readable = None;
        }
        Poll::Ready(())
    }

    /// Returns the result of a write, or an error if the client reads too slowly
    /// or the node has stopped.
    fn poll_written(
        &mut self,
        context: &mut Context<'_>,
        attempt: Poll<Result<usize>>,
    ) -> Poll<Result<usize>> {
        if self.is_closed {
            return Poll::Ready(Err(too_slow()));
        }
        if self.stopped.as_mut().poll(context).is_pending() {
            if let Poll::Ready(result) = attempt {
                if let (Some(measured), Ok(written)) = (&mut self.window, &result) {
                    measured.written_bytes += written;
                }
                return Poll::Ready(result);
            }
            ready!(self.poll_too_slow(context));
        }
        self.is_closed = true;
        if let Some(reader) = self.read_waker.take() {
            reader.wake();
        }
        Poll::Ready(Err(too_slow()))
    }

    /// Completes once the client has read less than the minimum in an interval.
    fn poll_too_slow(&mut self, context: &mut Context<'_>) -> Poll<()> {
        loop {
            let interval = self.interval;
            let measured = self.window.get_or_insert_with(|| WriteWindow {
                end: Box::pin(tokio::time::sleep(interval)),
                written_bytes: 0,
            });
            ready!(measured.end.as_mut().poll(context));
            if measured.written_bytes < WRITE_BYTES_MIN {
                return Poll::Ready(());
            }
            self.window = None;
        }
    }

    /// Releases the memory share of a response once all of it is written. soketto writes
    /// a long message as one buffer.
    fn on_written(&mut self, length: usize, attempt: &Poll<Result<usize>>) {
        let Poll::Ready(Ok(written)) = attempt else {
            return;
        };
        if !self.flow.is_web_socket() {
            return;
        }
        let whole = self.partly_written.take().unwrap_or(length);
        if *written < length {
            self.partly_written = Some(whole);
        } else {
            self.flow.on_sent(whole);
        }
    }
}

fn too_slow() -> Error {
    let message = "response not sent in time: the client reads too slowly, or the node is stopping";
    Error::new(ErrorKind::TimedOut, message)
}

impl<Io: AsyncRead + Unpin> AsyncRead for Stream<Io> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<Result<()>> {
        if !self.flow.is_web_socket() {
            return Pin::new(&mut self.io).poll_read(context, buffer);
        }
        if self.is_closed {
            // End of file: soketto ends the connection without a warning.
            return Poll::Ready(Ok(()));
        }
        self.read_waker = Some(context.waker().clone());
        ready!(self.poll_readable(context));
        let count = buffer.remaining().min(CHUNK_BYTES);
        let mut chunk = ReadBuf::new(buffer.initialize_unfilled_to(count));
        ready!(Pin::new(&mut self.io).poll_read(context, &mut chunk))?;
        let read = chunk.filled().len();
        buffer.advance(read);
        self.flow.on_read(read);
        Poll::Ready(Ok(()))
    }
}

impl<Io: AsyncWrite + Unpin> AsyncWrite for Stream<Io> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<Result<usize>> {
        let attempt = Pin::new(&mut self.io).poll_write(context, bytes);
        self.on_written(bytes.len(), &attempt);
        self.poll_written(context, attempt)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffers: &[IoSlice<'_>],
    ) -> Poll<Result<usize>> {
        let attempt = Pin::new(&mut self.io).poll_write_vectored(context, buffers);
        self.poll_written(context, attempt)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        // hyper and soketto flush once all output is written.
        self.window = None;
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests;
