//! Maintains the addresses that the node announces: its external ones, or else circuits through [relays](crate::nat).

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use libp2p::core::transport::ListenerId;
use libp2p::{Multiaddr, relay};
use pyralog_p2p::PeerId;

use super::Task;
use crate::address::{PeerAddress, to_circuit, to_multiaddr, to_socket_address};
use crate::peer_store::RELAYS_PER_PEER_MAX;

/// Age of a connection after which its peer has had the time to confirm an address. Too low: a reachable node takes a
/// slot of a relay. Too high: a node behind NAT is announced late.
const PROBE_TIME: Duration = Duration::from_secs(12);

#[derive(Debug, Default)]
pub(super) struct Reachability {
    /// Relays by the listener of their circuit.
    relays: HashMap<ListenerId, PeerId>,
    /// Address that a peer has confirmed last.
    confirmed: Option<SocketAddr>,
}

impl Reachability {
    pub(super) fn is_relay(&self, peer: PeerId) -> bool {
        self.relays.values().any(|relay| *relay == peer)
    }

    pub(super) fn on_listener_closed(&mut self, listener: ListenerId) {
        self.relays.remove(&listener);
    }
}

impl Task {
    /// Replaces some of the addresses that the node announces.
    pub(super) fn replace_external_addresses(
        &mut self,
        before: &[SocketAddr],
        after: &[SocketAddr],
    ) {
        let mut all = self.shared.external_addresses();
        for at in before.iter().filter(|at| !after.contains(at)) {
            all.retain(|other| other != at);
            self.swarm.remove_external_address(&to_multiaddr(*at));
        }
        for at in after {
            if !all.contains(at) {
                all.push(*at);
                self.swarm.add_external_address(to_multiaddr(*at));
            }
        }
        let status = if all.is_empty() {
            relay::Status::Disable
        } else {
            relay::Status::Enable
        };
        drop(all);
        if let Some(nat) = self.swarm.behaviour_mut().nat.as_mut() {
            nat.relay_server.set_status(Some(status));
        }
        self.announce_addresses();
    }

    /// Handles an address that a peer has dialled back, or a circuit that a relay has granted.
    pub(super) fn on_address_confirmed(&mut self, address: &Multiaddr) {
        let Some(at) = to_socket_address(address) else {
            return self.announce_addresses();
        };
        tracing::info!(%at, "peers can reach this node at its public address");
        let before = self.reachability.confirmed.replace(at);
        self.replace_external_addresses(before.as_slice(), &[at]);
    }

    pub(super) fn announce_addresses(&mut self) {
        let peers: Vec<_> = self.swarm.connected_peers().copied().collect();
        self.swarm.behaviour_mut().identify.push(peers);
    }

    /// Asks one more peer to be a relay, if the node is behind NAT and has too few.
    pub(super) fn find_relay(&mut self, now: Instant) {
        let is_listening =
            self.settings.has_nat_traversal && !self.settings.listen_addresses.is_empty();
        if !is_listening
            || self.shared.knows_own_address()
            || self.reachability.confirmed.is_some()
            || self.reachability.relays.len() >= RELAYS_PER_PEER_MAX
        {
            return;
        }
        let Some(link) = self.connections.values_mut().find(|link| {
            link.is_established_outbound()
                && link.serves_relay
                && !link.is_asked_to_relay
                && now - link.connected_at >= PROBE_TIME
                && !self.reachability.is_relay(link.peer)
        }) else {
            return;
        };
        link.is_asked_to_relay = true;
        let relay = PeerAddress {
            peer: link.peer,
            socket_address: link.remote_address,
        };
        if let Ok(listener) = self.swarm.listen_on(to_circuit(relay)) {
            tracing::debug!(%relay, "this node is behind NAT; announcing a relay");
            self.reachability.relays.insert(listener, relay.peer);
        }
    }
}
