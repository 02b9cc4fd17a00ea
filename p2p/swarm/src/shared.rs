//! State shared by the swarm task, the connection filter and the caller's handles.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pyralog_p2p::PeerId;
use pyralog_primitives::TimestampMs;
use tokio::sync::{Notify, watch};

use crate::address::{Host, is_public};
use crate::dial_filter::OperatorAddresses;
use crate::dns::PeerName;
use crate::names::sanitize_text;
use crate::peer_store::{PeerStore, Severity};
use crate::queues::Queues;
use crate::settings::{Clock, SwarmSettings};

/// State shared by all parts of one swarm.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) local_peer: PeerId,
    pub(crate) queues: Arc<Queues>,
    pub(crate) clock: Clock,
    pub(crate) private_peers: BTreeSet<PeerId>,
    /// Addresses that the node announces.
    pub(crate) external_addresses: Mutex<Vec<SocketAddr>>,
    /// Set if the settings or an interface give the node such an address.
    pub(crate) has_static_address: AtomicBool,
    /// Names that the operator has added, until the task takes them.
    pub(crate) added_names: Mutex<BTreeSet<PeerName>>,
    /// Peer addresses from the operator.
    pub(crate) operator_addresses: Mutex<OperatorAddresses>,
    /// Listen addresses, in the order in which the system reported them. More may be
    /// added at runtime, if the machine gets more addresses.
    pub(crate) listen_addresses: Mutex<Vec<SocketAddr>>,
    peer_store: Mutex<PeerStore>,
    /// Wakes the task after a change of the peer store, or to stop it.
    wake: Notify,
    is_stopping: AtomicBool,
    has_stopped: watch::Sender<bool>,
}

impl Shared {
    /// Creates the state of a node with these settings.
    pub(crate) fn from_settings(
        settings: &SwarmSettings,
        own: PeerId,
        peer_store: PeerStore,
    ) -> Self {
        let operator = settings
            .bootstrap_peers
            .iter()
            .chain(&settings.persistent_peers);
        let operator = OperatorAddresses::new(operator.map(|address| address.socket_address));
        Self {
            private_peers: settings.private_peers.clone(),
            has_static_address: AtomicBool::new(settings.has_external_address()),
            operator_addresses: Mutex::new(operator),
            ..Self::new(own, settings.clock.clone(), peer_store)
        }
    }

    /// Creates the state of a node without settings.
    pub(crate) fn new(own: PeerId, clock: Clock, peer_store: PeerStore) -> Self {
        Self {
            local_peer: own,
            queues: Arc::default(),
            clock,
            private_peers: BTreeSet::new(),
            external_addresses: Mutex::default(),
            has_static_address: AtomicBool::new(false),
            added_names: Mutex::default(),
            operator_addresses: Mutex::default(),
            listen_addresses: Mutex::default(),
            peer_store: Mutex::new(peer_store),
            wake: Notify::new(),
            is_stopping: AtomicBool::new(false),
            has_stopped: watch::Sender::new(false),
        }
    }

    /// Locks the peer store. Hold the lock briefly, never across an await, and never
    /// together with another lock.
    pub(crate) fn peer_store(&self) -> MutexGuard<'_, PeerStore> {
        self.peer_store
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the addresses from the operator. The rules of [`Self::peer_store`] apply.
    pub(crate) fn operator_addresses(&self) -> MutexGuard<'_, OperatorAddresses> {
        self.operator_addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the listen addresses. The rules of [`Self::peer_store`] apply.
    pub(crate) fn listen_addresses(&self) -> MutexGuard<'_, Vec<SocketAddr>> {
        self.listen_addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Locks the external addresses. The rules of [`Self::peer_store`] apply.
    pub(crate) fn external_addresses(&self) -> MutexGuard<'_, Vec<SocketAddr>> {
        self.external_addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    /// Reports whether the node needs no peers to find out its address.
    pub(crate) fn knows_own_address(&self) -> bool {
        self.has_static_address.load(Ordering::Relaxed)
    }

    pub(crate) fn add_name(&self, name: PeerName) {
        self.added_names
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(name);
    }

    pub(crate) fn take_added_names(&self) -> BTreeSet<PeerName> {
        std::mem::take(
            &mut self
                .added_names
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }

    /// Returns the address to give to others: the first external address; otherwise the
    /// most widely reachable listen address.
    pub(crate) fn advertised_address(&self) -> Option<SocketAddr> {
        let external = self.external_addresses().first().copied();
        let listening = self.listen_addresses();
        let is_public_address = |at: &&SocketAddr| is_public(at.ip());
        let is_private_address = |at: &&SocketAddr| !at.ip().to_canonical().is_loopback();
        let address = external.as_ref();
        let address = address.or_else(|| listening.iter().find(is_public_address));
        let address = address.or_else(|| listening.iter().find(is_private_address));
        address.or(listening.first()).copied()
    }

    pub(crate) fn now(&self) -> TimestampMs {
        self.clock.now()
    }

    /// Lowers the reputation of a peer. If this bans the peer, the task closes its
    /// connection. Without a `host`, the host of the current connection counts.
    pub(crate) fn penalize(
        &self,
        peer: PeerId,
        host: Option<Host>,
        weight: Severity,
        reason: &str,
    ) {
        let now = self.now();
        let mut peer_store = self.peer_store();
        let connected = peer_store.connected.get(&peer);
        let host = host.or(connected.map(|known| Host::of(known.at.ip())));
        if peer_store.bans.penalize(peer, host, weight, reason, now) {
            tracing::warn!(%peer, ?host, reason = %sanitize_text(reason), "peer banned");
            self.wake();
        }
    }

    pub(crate) fn wake(&self) {
        self.wake.notify_one();
    }

    pub(crate) async fn wait_for_wake(&self) {
        self.wake.notified().await;
    }

    pub(crate) fn stop(&self) {
        self.is_stopping.store(true, Ordering::SeqCst);
        self.wake();
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::SeqCst)
    }

    /// Marks the task as stopped.
    pub(crate) fn mark_stopped(&self) {
        self.queues.shut_down();
        self.has_stopped.send_replace(true);
    }

    /// Waits until the task has stopped.
    pub(crate) async fn wait_until_stopped(&self) {
        let mut has_ended = self.has_stopped.subscribe();
        // Fails only if the sender is dropped, which `self` holds.
        let _ = has_ended.wait_for(|ended| *ended).await;
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::PublicKey;

    use super::*;

    fn address(external: &[&str], listening: &[&str]) -> Option<String> {
        let parse = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect();
        let own = PeerId::new(PublicKey::new([1; 32]));
        let shared = Shared {
            external_addresses: Mutex::new(parse(external)),
            listen_addresses: Mutex::new(parse(listening)),
            ..Shared::new(own, Clock::system(), PeerStore::default())
        };
        shared.advertised_address().map(|at| at.to_string())
    }

    #[test]
    fn most_reachable_address_is_announced() {
        let listening = ["127.0.0.1:1", "10.0.0.1:1", "8.8.8.8:1", "9.9.9.9:1"];
        let shown = |external, count| address(external, &listening[..count]);
        assert_eq!(
            shown(&["10.0.0.9:9", "1.1.1.1:1"], 4).unwrap(),
            "10.0.0.9:9"
        );
        assert_eq!(shown(&[], 4).unwrap(), "8.8.8.8:1");
        assert_eq!(shown(&[], 2).unwrap(), "10.0.0.1:1");
        assert_eq!(shown(&[], 1).unwrap(), "127.0.0.1:1");
        assert_eq!(shown(&["1.1.1.1:1"], 0).unwrap(), "1.1.1.1:1");
        assert_eq!(shown(&[], 0), None);
    }
}
