//! Message queues between this node and each peer, in both directions, for each channel.
//!
//! All queues have the limits of their [channel](Channel::limits). A connection drains
//! outgoing queues as fast as the peer reads, and fills incoming ones. While an incoming
//! queue is full, the node does not read from its stream (backpressure). So a peer that
//! reads slowly or sends too much fills its own queue on that channel, and no other.
//!
//! Invariants:
//! - a peer has one active [`Session`] at a time; messages of any other session are
//!   neither received nor sent;
//! - no lock is held across an await. The lock of a session may be taken while that of a
//!   channel is held, never the other way round.

mod session;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};

use pyralog_p2p::{BroadcastOutcome, Channel, Event, Inbox, PeerId, QueueError, SendError};
use pyralog_primitives::ByteCount;
use tokio::sync::Notify;

pub(crate) use self::session::Session;

/// All queues of a node.
#[derive(Debug)]
pub(crate) struct Queues([ChannelQueues; Channel::ALL.len()]);

/// The queues of one channel.
#[derive(Debug)]
pub(crate) struct ChannelQueues {
    channel: Channel,
    state: Mutex<State>,
    /// Notified whenever there is an event to read.
    event_notify: Notify,
}

#[derive(Debug)]
struct State {
    inbox: Inbox,
    sessions: BTreeMap<PeerId, Arc<Session>>,
    is_shut_down: bool,
}

/// Error: the session was closed or replaced. Its queued messages are dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SessionClosed;

impl Default for Queues {
    fn default() -> Self {
        Self(Channel::ALL.map(ChannelQueues::new))
    }
}

impl Queues {
    pub(crate) const fn channel(&self, channel: Channel) -> &ChannelQueues {
        &self.0[channel.index()]
    }

    /// Activates a session: the peer is connected on all channels, and messages of its
    /// previous session are dropped.
    pub(crate) fn start_session(&self, peer: PeerId, session: &Arc<Session>) {
        // Consensus comes last: once it reports the peer, messages can be sent on all
        // channels.
        for queues in self.0.iter().rev() {
            queues.start_session(peer, session);
        }
    }

    /// Activates a session with or of a light client: the peer is connected only on that channel.
    pub(crate) fn start_light_session(&self, peer: PeerId, session: &Arc<Session>) {
        self.channel(Channel::Light).start_session(peer, session);
    }

    /// Ends a session. Does nothing if the peer has another one.
    pub(crate) fn end_session(&self, peer: PeerId, session: &Arc<Session>) {
        session.close();
        for queues in &self.0 {
            queues.end_session(peer, session);
        }
    }

    /// Reports whether a peer has sent anything since the last call.
    pub(crate) fn take_has_received(&self, peer: PeerId) -> bool {
        self.channel(Channel::Light)
            .state()
            .sessions
            .get(&peer)
            .is_some_and(|session| session.take_has_received())
    }

    /// Ends all sessions and shuts the queues down for good.
    pub(crate) fn shut_down(&self) {
        for queues in &self.0 {
            queues.shut_down();
        }
    }
}

impl ChannelQueues {
    fn new(channel: Channel) -> Self {
        let state = State {
            inbox: Inbox::new(channel.limits()),
            sessions: BTreeMap::new(),
            is_shut_down: false,
        };
        Self {
            channel,
            state: Mutex::new(state),
            event_notify: Notify::new(),
        }
    }

    fn start_session(&self, peer: PeerId, session: &Arc<Session>) {
        let mut state = self.state();
        if state.is_shut_down {
            session.close();
            return;
        }
        if let Some(before) = state.sessions.insert(peer, Arc::clone(session)) {
            before.close();
            state.inbox.on_disconnected(peer);
        }
        state.inbox.on_connected(peer);
        session.open();
        self.event_notify.notify_one();
    }

    fn end_session(&self, peer: PeerId, session: &Arc<Session>) {
        let mut state = self.state();
        if state.is_current_session(peer, session) {
            state.sessions.remove(&peer);
            state.inbox.on_disconnected(peer);
            self.event_notify.notify_one();
        }
    }

    fn shut_down(&self) {
        let mut state = self.state();
        state.is_shut_down = true;
        for (_, session) in std::mem::take(&mut state.sessions) {
            session.close();
        }
        state.inbox.disconnect_all();
        self.event_notify.notify_one();
    }

    pub(crate) fn send(&self, to: PeerId, bytes: Arc<[u8]>) -> Result<(), SendError> {
        let bytes_count = bytes.len();
        let session = self.state().sessions.get(&to).cloned();
        let put = session.map_or(Err(QueueError::NotConnected), |session| {
            session.push(self.channel, bytes)
        });
        let bytes_max = self.channel.limits().message_bytes_max;
        put.map_err(|missed| SendError::new(missed, to, bytes_count, bytes_max))
    }

    pub(crate) fn broadcast(&self, bytes: &Arc<[u8]>) -> BroadcastOutcome {
        let mut outcome = BroadcastOutcome::default();
        for session in self.state().sessions.values() {
            outcome.add_result(session.push(self.channel, Arc::clone(bytes)));
        }
        outcome
    }

    pub(crate) fn take_received_bytes(&self) -> Vec<(PeerId, ByteCount)> {
        let state = self.state();
        let counts = state.sessions.iter().map(|(peer, session)| {
            (
                *peer,
                ByteCount::new(session.take_received_bytes(self.channel)),
            )
        });
        counts.filter(|(_, bytes)| bytes.get() > 0).collect()
    }

    /// Waits until the peer's queue has capacity for a message of this length, which is
    /// then read from the connection.
    pub(crate) fn poll_capacity(
        &self,
        peer: PeerId,
        session: &Arc<Session>,
        bytes_count: usize,
        context: &mut Context<'_>,
    ) -> Poll<Result<(), SessionClosed>> {
        let state = self.state();
        if session.is_closed() {
            return Poll::Ready(Err(SessionClosed));
        }
        // Registered under the lock, so that capacity that is freed after the check wakes
        // the reader.
        session.register_reader(self.channel, context.waker());
        if !state.is_current_session(peer, session) {
            return Poll::Pending; // It has not begun.
        }
        match state.inbox.check_capacity(peer, bytes_count) {
            Ok(()) => Poll::Ready(Ok(())),
            Err(QueueError::Full) => Poll::Pending,
            Err(QueueError::NotConnected | QueueError::TooLong) => Poll::Ready(Err(SessionClosed)),
        }
    }

    /// Queues a received message, for which there was capacity.
    pub(crate) fn push_received(
        &self,
        peer: PeerId,
        session: &Arc<Session>,
        bytes: Arc<[u8]>,
    ) -> Result<(), SessionClosed> {
        let mut state = self.state();
        if !state.is_current_session(peer, session) {
            return Err(SessionClosed);
        }
        state.inbox.push(peer, bytes).map_err(|_| SessionClosed)?;
        self.event_notify.notify_one();
        Ok(())
    }

    /// Waits for the next event. Cancel safe: consumes no event before it is ready.
    pub(crate) async fn next(&self) -> Option<Event> {
        loop {
            if let Poll::Ready(event) = self.poll_event() {
                return event;
            }
            // An event that arrives between the check and the wait leaves a permit.
            self.event_notify.notified().await;
        }
    }

    fn poll_event(&self) -> Poll<Option<Event>> {
        let mut state = self.state();
        match state.inbox.pop() {
            Some(event) => {
                if let Event::Received { from, .. } = &event
                    && let Some(session) = state.sessions.get(from)
                {
                    session.wake_reader(self.channel);
                }
                Poll::Ready(Some(event))
            }
            None if state.is_shut_down => Poll::Ready(None),
            None => Poll::Pending,
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn is_current_session(&self, peer: PeerId, session: &Arc<Session>) -> bool {
        let current = self.sessions.get(&peer);
        current.is_some_and(|current| Arc::ptr_eq(current, session))
    }
}

#[cfg(test)]
mod tests;
