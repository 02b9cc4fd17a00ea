//! Network channels of the driver.
//!
//! Each channel has a separate queue per peer. The node polls the most urgent channel
//! first, but all of them in each turn, so a flood on one channel hardly delays the
//! others.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use pyralog_p2p::{Channel, Event, Network, PeerId};

/// Network channels of a node.
#[derive(Debug)]
pub struct Channels<N> {
    pub(crate) consensus: N,
    pub(crate) blocks: N,
    pub(crate) queries: N,
}

impl<N> Channels<N> {
    /// Opens each channel.
    pub fn open(mut open: impl FnMut(Channel) -> N) -> Self {
        Self {
            consensus: open(Channel::Consensus),
            blocks: open(Channel::Blocks),
            queries: open(Channel::Queries),
        }
    }
}

/// Returns how many messages of a channel are received in one turn. Too low: fewer
/// signatures are verified together. Too high: the other channels wait.
const fn messages_per_poll_max(channel: Channel) -> usize {
    match channel {
        Channel::Consensus => 256,
        Channel::Blocks | Channel::Transactions => 16,
        Channel::Queries | Channel::Light => 8,
    }
}

impl<N: Network> Channels<N> {
    const ALL: [Channel; 3] = [Channel::Consensus, Channel::Blocks, Channel::Queries];

    fn get(&self, channel: Channel) -> &N {
        match channel {
            Channel::Consensus => &self.consensus,
            Channel::Blocks | Channel::Transactions => &self.blocks,
            Channel::Queries | Channel::Light => &self.queries,
        }
    }

    fn get_mut(&mut self, channel: Channel) -> &mut N {
        match channel {
            Channel::Consensus => &mut self.consensus,
            Channel::Blocks | Channel::Transactions => &mut self.blocks,
            Channel::Queries | Channel::Light => &mut self.queries,
        }
    }

    /// Sends to one peer, or broadcasts to all.
    pub(crate) fn send(&self, channel: Channel, to: Option<PeerId>, bytes: Vec<u8>) {
        let (network, bytes): (_, Arc<[u8]>) = (self.get(channel), bytes.into());
        if let Some(peer) = to {
            if let Err(error) = network.send(peer, bytes) {
                tracing::debug!(%peer, %channel, "message dropped: {error}");
            }
            return;
        }
        let dropped = network.broadcast(bytes).missed;
        if dropped > 0 {
            tracing::debug!(dropped, %channel, "send queues full, messages dropped");
        }
    }

    pub(crate) fn report(&self, peer: PeerId, violation: &str) {
        tracing::warn!(%peer, "protocol violation by peer: {violation}");
        self.consensus.report(peer, violation);
    }

    /// Waits for an event on any channel. Returns `None` once the network has stopped.
    pub(crate) async fn next(&mut self) -> Option<(Channel, Event)> {
        let (channel, event) = tokio::select! {
            biased;
            event = self.consensus.next() => (Channel::Consensus, event),
            event = self.blocks.next() => (Channel::Blocks, event),
            event = self.queries.next() => (Channel::Queries, event),
        };
        event.map(|event| (channel, event))
    }

    /// Returns the events that are available without waiting, up to the limit of one
    /// turn.
    pub(crate) fn take_ready(&mut self) -> Vec<(Channel, Event)> {
        let mut events = Vec::new();
        for channel in Self::ALL {
            for _ in 0..messages_per_poll_max(channel) {
                match poll_once(self.get_mut(channel).next()) {
                    Poll::Ready(Some(event)) => events.push((channel, event)),
                    Poll::Ready(None) | Poll::Pending => break,
                }
            }
        }
        events
    }
}

/// Polls a future once; the future must be cancel-safe.
fn poll_once<T>(future: impl Future<Output = T>) -> Poll<T> {
    let mut context = Context::from_waker(Waker::noop());
    pin!(future).poll(&mut context)
}
