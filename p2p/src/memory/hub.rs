//! Members of an in-process network and the connections between them.
//!
//! Two members are connected unless they were disconnected on purpose. Each then has a
//! queue in the other's inbox.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::task::Poll;

use tokio::sync::Notify;

use super::JoinError;
use crate::{
    BroadcastOutcome, Event, Inbox, PEER_COUNT_MAX, PeerId, QueueError, QueueLimits, SendError,
};

/// The state of the whole network.
#[derive(Debug)]
pub(super) struct Hub {
    limits: QueueLimits,
    members: BTreeMap<PeerId, HubPeer>,
    disconnected: BTreeSet<Pair>,
    is_shut_down: bool,
}

/// A peer that has joined.
#[derive(Debug)]
struct HubPeer {
    inbox: Inbox,
    wake: Arc<Notify>,
}

/// A pair of peers, the lower first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Pair(PeerId, PeerId);

impl Pair {
    fn new(one: PeerId, other: PeerId) -> Self {
        Self(one.min(other), one.max(other))
    }
}

impl Hub {
    pub(super) const fn new(limits: QueueLimits) -> Self {
        Self {
            limits,
            members: BTreeMap::new(),
            disconnected: BTreeSet::new(),
            is_shut_down: false,
        }
    }

    /// Adds a member. Returns its notifier.
    pub(super) fn join(&mut self, own: PeerId) -> Result<Arc<Notify>, JoinError> {
        if self.is_shut_down {
            return Err(JoinError::ShutDown);
        }
        if self.members.contains_key(&own) {
            return Err(JoinError::AlreadyJoined { peer: own });
        }
        if self.members.len() >= PEER_COUNT_MAX {
            let peer_count_max = PEER_COUNT_MAX;
            return Err(JoinError::Full { peer_count_max });
        }
        let others: Vec<PeerId> = self.members.keys().copied().collect();
        let member = HubPeer {
            inbox: Inbox::new(self.limits),
            wake: Arc::default(),
        };
        let wake = Arc::clone(&member.wake);
        self.members.insert(own, member);
        for other in others {
            if !self.disconnected.contains(&Pair::new(own, other)) {
                self.update_both_inboxes(own, other, Inbox::on_connected);
            }
        }
        Ok(wake)
    }

    pub(super) fn leave(&mut self, own: PeerId) {
        self.members.remove(&own);
        for member in self.members.values_mut() {
            member.inbox.on_disconnected(own);
            member.wake.notify_one();
        }
    }

    pub(super) fn disconnect(&mut self, one: PeerId, other: PeerId) {
        if one == other {
            return; // Nobody is its own peer.
        }
        self.disconnected.insert(Pair::new(one, other));
        self.update_both_inboxes(one, other, Inbox::on_disconnected);
    }

    pub(super) fn reconnect(&mut self, one: PeerId, other: PeerId) {
        let was_disconnected = self.disconnected.remove(&Pair::new(one, other));
        if was_disconnected && !self.is_shut_down {
            self.update_both_inboxes(one, other, Inbox::on_connected);
        }
    }

    pub(super) fn shut_down(&mut self) {
        self.is_shut_down = true;
        for member in self.members.values_mut() {
            member.inbox.disconnect_all();
            member.wake.notify_one();
        }
    }

    pub(super) fn send(
        &mut self,
        from: PeerId,
        to: PeerId,
        bytes: Arc<[u8]>,
    ) -> Result<(), SendError> {
        let bytes_count = bytes.len();
        let member = self.members.get_mut(&to);
        let put = member.map_or(Err(QueueError::NotConnected), |member| {
            member.push(from, bytes)
        });
        let bytes_max = self.limits.message_bytes_max;
        put.map_err(|missed| SendError::new(missed, to, bytes_count, bytes_max))
    }

    pub(super) fn broadcast(&mut self, from: PeerId, bytes: &Arc<[u8]>) -> BroadcastOutcome {
        let mut outcome = BroadcastOutcome::default();
        for member in self.members.values_mut() {
            outcome.add_result(member.push(from, Arc::clone(bytes)));
        }
        outcome
    }

    /// Returns the next event of a member, or `None` if the network has shut down.
    pub(super) fn next(&mut self, own: PeerId) -> Poll<Option<Event>> {
        let member = self
            .members
            .get_mut(&own)
            .expect("an endpoint is a member until it is dropped");
        match member.inbox.pop() {
            Some(event) => Poll::Ready(Some(event)),
            None if self.is_shut_down => Poll::Ready(None),
            None => Poll::Pending,
        }
    }

    /// Updates the inboxes of both peers, if both have joined.
    fn update_both_inboxes(&mut self, one: PeerId, other: PeerId, change: fn(&mut Inbox, PeerId)) {
        if !self.members.contains_key(&one) || !self.members.contains_key(&other) {
            return;
        }
        for (listener, peer) in [(one, other), (other, one)] {
            if let Some(member) = self.members.get_mut(&listener) {
                change(&mut member.inbox, peer);
                member.wake.notify_one();
            }
        }
    }
}

impl HubPeer {
    fn push(&mut self, from: PeerId, bytes: Arc<[u8]>) -> Result<(), QueueError> {
        self.inbox.push(from, bytes)?;
        self.wake.notify_one();
        Ok(())
    }
}
