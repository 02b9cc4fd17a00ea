//! A session: a connection to a peer with its outgoing queues.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Waker};

use pyralog_p2p::{Channel, QueueError};

use super::SessionClosed;

/// A connection to a peer, from its start until it is closed or replaced.
#[derive(Debug, Default)]
pub(crate) struct Session(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    phase: Phase,
    outgoing: [OutgoingQueue; Channel::ALL.len()],
    /// Bytes that were read on each channel since they were last reported.
    received_bytes: [u64; Channel::ALL.len()],
    /// Set if any were read since the last ping.
    has_received: bool,
}

/// Outgoing messages of a channel, and the tasks that wait for the channel.
#[derive(Debug, Default)]
struct OutgoingQueue {
    messages: VecDeque<Arc<[u8]>>,
    bytes: usize,
    /// Woken when there is a message to write.
    writer_waker: Option<Waker>,
    /// Woken when the incoming queue of the channel has capacity.
    reader_waker: Option<Waker>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// The handshake is not complete.
    #[default]
    Handshaking,
    /// Messages can be sent.
    Open,
    /// The connection was closed or replaced.
    Closed,
}

impl Session {
    pub(super) fn open(&self) {
        let mut state = self.state();
        if state.phase == Phase::Handshaking {
            state.phase = Phase::Open;
        }
        state.wake();
    }

    /// Closes the session and drops all unsent messages.
    pub(super) fn close(&self) {
        let mut state = self.state();
        state.phase = Phase::Closed;
        state.wake();
        state.outgoing = Default::default();
    }

    pub(super) fn is_closed(&self) -> bool {
        self.state().phase == Phase::Closed
    }

    pub(super) fn push(&self, channel: Channel, bytes: Arc<[u8]>) -> Result<(), QueueError> {
        let mut state = self.state();
        if state.phase != Phase::Open {
            return Err(QueueError::NotConnected);
        }
        let (queue, limits) = (&mut state.outgoing[channel.index()], channel.limits());
        if bytes.len() > limits.message_bytes_max {
            return Err(QueueError::TooLong);
        }
        if queue.messages.len() >= limits.message_count_max
            || bytes.len() > limits.bytes_max - queue.bytes
        {
            return Err(QueueError::Full);
        }
        queue.bytes += bytes.len();
        queue.messages.push_back(bytes);
        if let Some(writer) = queue.writer_waker.take() {
            writer.wake();
        }
        Ok(())
    }

    /// Returns the next message to send.
    pub(crate) fn poll_next(
        &self,
        channel: Channel,
        context: &mut Context<'_>,
    ) -> Poll<Result<Arc<[u8]>, SessionClosed>> {
        let mut state = self.state();
        if state.phase == Phase::Closed {
            return Poll::Ready(Err(SessionClosed));
        }
        let queue = &mut state.outgoing[channel.index()];
        if let Some(bytes) = queue.messages.pop_front() {
            queue.bytes -= bytes.len();
            return Poll::Ready(Ok(bytes));
        }
        queue.writer_waker = Some(context.waker().clone());
        Poll::Pending
    }

    pub(crate) fn on_received(&self, channel: Channel, bytes: u64) {
        let mut state = self.state();
        state.received_bytes[channel.index()] += bytes;
        state.has_received = true;
    }

    pub(super) fn take_received_bytes(&self, channel: Channel) -> u64 {
        std::mem::take(&mut self.state().received_bytes[channel.index()])
    }

    pub(super) fn take_has_received(&self) -> bool {
        std::mem::take(&mut self.state().has_received)
    }

    pub(super) fn register_reader(&self, channel: Channel, reader: &Waker) {
        self.state().outgoing[channel.index()].reader_waker = Some(reader.clone());
    }

    pub(super) fn wake_reader(&self, channel: Channel) {
        if let Some(reader) = self.state().outgoing[channel.index()].reader_waker.take() {
            reader.wake();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn wake(&mut self) {
        for queue in &mut self.outgoing {
            let wakers = [queue.writer_waker.take(), queue.reader_waker.take()];
            wakers.into_iter().flatten().for_each(Waker::wake);
        }
    }
}
