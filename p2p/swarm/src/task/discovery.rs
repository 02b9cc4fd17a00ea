//! Handles the handshake and identify data of peers, and discovers more peers.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use libp2p::swarm::ConnectionId;
use libp2p::{PeerId as LibPeerId, identify, kad, mdns, relay};
use pyralog_p2p::PeerId;
use pyralog_primitives::PublicKey;

use super::{Task, connections};
use crate::address::{
    Host, PeerAddress, Subnet, is_public, to_circuit, to_multiaddr, to_relay, to_socket_address,
};
use crate::key::{peer_id_from_libp2p, peer_id_to_libp2p};
use crate::names::{self, sanitize_text};
use crate::peer_store::{AddressSource, ConnectedPeer, RELAYS_PER_PEER_MAX, Severity};
use crate::streams::{ConnectionFailure, Hello};

/// Maximum number of addresses that the node accepts for one peer from one message.
const ADDRESSES_MAX: usize = 4;

/// Maximum number of peers of one subnet in the routing table. Too low: only part of a
/// data centre full of nodes is announced. Too high: its owner can fill the table.
const ROUTING_TABLE_PER_SUBNET_MAX: usize = 10;

/// Interval of discovery queries while the node has too few peers.
const DISCOVERY_INTERVAL: Duration = Duration::from_secs(10);
/// Interval while the node has enough peers.
const DISCOVERY_INTERVAL_WITH_ENOUGH_PEERS: Duration = Duration::from_mins(5);
/// Minimum interval after a new peer was added to the routing table, because it may know
/// others.
const DISCOVERY_INTERVAL_MIN: Duration = Duration::from_millis(500);

/// Minimum interval between warnings about peers of other networks. Too low: peers with new
/// keys fill the log. Too high: an operator misses one of two wrong peers.
const FOREIGN_PEER_LOG_INTERVAL: Duration = Duration::from_secs(1);

/// Peer discovery by Kademlia queries.
#[derive(Debug, Default)]
pub(super) struct Discovery {
    query: Option<kad::QueryId>,
    /// Start of the last query.
    last_query_at: Option<Instant>,
    /// Time of the last warning about a peer of another network.
    foreign_peer_logged_at: Option<Instant>,
    has_new_peer: bool,
    /// Peers in the routing table, which the node announces to others.
    routing_table: std::collections::BTreeMap<PeerId, Subnet>,
}

impl Discovery {
    /// Returns the peers in the routing table.
    pub(super) fn routing_table_peers(&self) -> impl Iterator<Item = PeerId> {
        self.routing_table.keys().copied()
    }

    fn is_due(&self, now: Instant, has_enough_peers: bool) -> bool {
        let pause = match (self.has_new_peer, has_enough_peers) {
            (true, _) => DISCOVERY_INTERVAL_MIN,
            (false, false) => DISCOVERY_INTERVAL,
            (false, true) => DISCOVERY_INTERVAL_WITH_ENOUGH_PEERS,
        };
        let since = |last| now.saturating_duration_since(last) >= pause;
        self.query.is_none() && self.last_query_at.is_none_or(since)
    }
}

impl Task {
    pub(super) fn on_identify(&mut self, event: identify::Event) {
        match event {
            identify::Event::Sent { connection_id, .. } => {
                if let Some(link) = self.connections.get_mut(&connection_id) {
                    link.is_identify_sent = true;
                }
            }
            identify::Event::Received {
                connection_id,
                info,
                ..
            } => self.on_identified(connection_id, &info),
            identify::Event::Pushed { .. } | identify::Event::Error { .. } => {}
        }
    }

    fn on_identified(&mut self, id: ConnectionId, info: &identify::Info) {
        let own = names::network_name(&self.settings.chain_id, self.settings.genesis);
        let kad = names::protocol_name(self.settings.genesis, "kad");
        let allows_private = self.settings.allows_private_addresses;
        let Some(link) = self.connections.get_mut(&id) else {
            return;
        };
        let peer = link.peer;
        if info.protocol_version != own {
            if link.is_handshake_done {
                // Both name the same genesis block, so only one of them can be true.
                let host = Host::of(link.remote_address.ip());
                let reason = "announced another network after the handshake";
                self.shared
                    .penalize(peer, Some(host), Severity::Fatal, reason);
            } else if link.foreign_since.is_none() {
                link.foreign_since = Some(Instant::now());
                self.on_foreign_peer(peer, &names::describe_network(&info.protocol_version));
            }
            return;
        }
        link.agent = sanitize_text(&info.agent_version);
        link.serves_kad = info.protocols.contains(&kad);
        link.addresses = filter_addresses(&info.listen_addrs, allows_private);
        link.relays = filter_relays(&info.listen_addrs, self.settings.has_nat_traversal);
        link.serves_relay = info.protocols.contains(&relay::HOP_PROTOCOL_NAME);
        if let Some(known) = self.shared.peer_store().connected.get_mut(&peer)
            && known.connection == id
        {
            known.agent.clone_from(&link.agent);
        }
        self.add_ready_peer(id);
    }

    /// Records that a peer belongs to another network. Logs it once, and not too often:
    /// keys cost nothing.
    fn on_foreign_peer(&mut self, peer: PeerId, network: &str) {
        let now = self.shared.now();
        let own = names::describe_network(&names::network_name(
            &self.settings.chain_id,
            self.settings.genesis,
        ));
        let is_news = self
            .shared
            .peer_store()
            .foreign_peers
            .add(peer, network.to_owned(), now);
        let last = self.discovery.foreign_peer_logged_at;
        if is_news && last.is_none_or(|last| last.elapsed() >= FOREIGN_PEER_LOG_INTERVAL) {
            self.discovery.foreign_peer_logged_at = Some(Instant::now());
            tracing::warn!(%peer, "peer belongs to {network}, this node to {own}; ignoring it for a while");
        }
    }

    pub(super) fn on_handshake_done(&mut self, peer: PeerId, id: ConnectionId, hello: &Hello) {
        let Some(link) = self.connections.get_mut(&id) else {
            return;
        };
        let validator = hello.proof.map(|proof| proof.validator);
        link.is_handshake_done = true;
        link.is_members_only = hello.admission.is_members_only;
        let now = self.shared.now();
        let direction = link.direction;
        let connected_peer = ConnectedPeer {
            connection: id,
            direction,
            at: link.remote_address,
            connected_at: now,
            validator,
            agent: link.agent.clone(),
        };
        tracing::debug!(%peer, at = %link.remote_address, ?direction, "peer connected");
        let mut peer_store = self.shared.peer_store();
        peer_store.foreign_peers.remove(peer);
        if link.is_outbound() {
            // Includes peers that libp2p dialled for a Kademlia query.
            let at = link.remote_address;
            peer_store.known_peers.on_reached(
                PeerAddress {
                    peer,
                    socket_address: at,
                },
                now,
            );
        }
        peer_store.connected.insert(peer, connected_peer);
        drop(peer_store);
        self.record_connection(id, validator);
        self.add_ready_peer(id);
    }

    /// Adds a peer to the routing table, once it has completed the handshake and
    /// announced an address.
    fn add_ready_peer(&mut self, id: ConnectionId) {
        let Some(link) = self.connections.get(&id) else {
            return;
        };
        if !link.is_handshake_done || (link.addresses.is_empty() && link.relays.is_empty()) {
            return;
        }
        let (peer, serves_kad, addresses) = (link.peer, link.serves_kad, link.addresses.clone());
        let (relays, now) = (link.relays.clone(), self.shared.now());
        let mut peer_store = self.shared.peer_store();
        peer_store.known_peers.set_relays(peer, &relays, now);
        for at in &addresses {
            let address = PeerAddress {
                peer,
                socket_address: *at,
            };
            peer_store
                .known_peers
                .add(address, AddressSource::Discovered, now);
        }
        let validator = peer_store
            .connected
            .get(&peer)
            .and_then(|known| known.validator);
        drop(peer_store);
        self.record_connection(id, validator);
        if serves_kad && !self.shared.private_peers.contains(&peer) {
            self.add_to_table(peer, &addresses, &relays);
        }
    }

    /// Records that a peer was connected, so that the node dials it before others.
    /// Inbound peers do not count, except nodes of current validators: an attacker could
    /// choose the peers that this node dials.
    fn record_connection(&self, id: ConnectionId, validator: Option<PublicKey>) {
        let Some(link) = self.connections.get(&id) else {
            return;
        };
        let now = self.shared.now();
        let known_peers = &mut self.shared.peer_store().known_peers;
        if link.is_outbound() || known_peers.is_validator(validator) {
            known_peers.on_connected(link.peer, validator, now);
        }
    }

    fn add_to_table(&mut self, peer: PeerId, addresses: &[SocketAddr], relays: &[PeerAddress]) {
        let Some(kad) = self.swarm.behaviour_mut().kad.as_mut() else {
            return;
        };
        let subnet = Subnet::of(
            addresses
                .first()
                .unwrap_or_else(|| &relays[0].socket_address)
                .ip(),
        );
        let neighbours = self
            .discovery
            .routing_table
            .values()
            .filter(|other| **other == subnet);
        let is_crowded = neighbours.count() >= ROUTING_TABLE_PER_SUBNET_MAX;
        let is_known = self.discovery.routing_table.contains_key(&peer);
        if is_crowded && !is_known && !self.settings.allows_private_addresses {
            return;
        }
        let lib_peer = peer_id_to_libp2p(peer);
        // Its earlier addresses are out of date.
        kad.remove_peer(&lib_peer);
        let all = addresses
            .iter()
            .copied()
            .map(to_multiaddr)
            .chain(relays.iter().copied().map(to_circuit));
        let added = all.map(|address| kad.add_address(&lib_peer, address));
        if added.last() == Some(kad::RoutingUpdate::Success) {
            self.discovery.has_new_peer |=
                self.discovery.routing_table.insert(peer, subnet).is_none();
        }
    }

    /// Removes a peer from the routing table, so that it is no longer announced.
    pub(super) fn drop_from_table(&mut self, peer: PeerId) {
        self.discovery.routing_table.remove(&peer);
        if let Some(kad) = self.swarm.behaviour_mut().kad.as_mut() {
            kad.remove_peer(&peer_id_to_libp2p(peer));
        }
    }

    pub(super) fn on_connection_failed(
        &mut self,
        peer: PeerId,
        id: ConnectionId,
        failure: &ConnectionFailure,
    ) {
        tracing::debug!(%peer, %failure, "connection failed");
        let Some(link) = self.connections.get_mut(&id) else {
            return;
        };
        if matches!(failure, ConnectionFailure::NotAdmitted(_)) {
            link.foreign_since = Some(Instant::now());
        }
        if let Some(weight) = failure.severity() {
            let host = Host::of(link.remote_address.ip());
            let reason = failure.to_string();
            self.shared.penalize(peer, Some(host), weight, &reason);
        }
        let mut peer_store = self.shared.peer_store();
        if peer_store
            .connected
            .get(&peer)
            .is_some_and(|known| known.connection == id)
        {
            peer_store.connected.remove(&peer);
        }
    }

    /// Starts a discovery query, if one is scheduled.
    pub(super) fn discover(&mut self, now: Instant) {
        let target = usize::try_from(self.settings.limits.outbound_target).unwrap_or(usize::MAX);
        let has_enough_peers = connections::has_enough_outbound(self.connections.values(), target);
        if !self.discovery.is_due(now, has_enough_peers) || self.discovery.routing_table.is_empty()
        {
            return;
        }
        let Some(kad) = self.swarm.behaviour_mut().kad.as_mut() else {
            return;
        };
        // First near the own key, where others look for this node, then at random.
        let key = if self.discovery.has_new_peer {
            peer_id_to_libp2p(self.shared.local_peer)
        } else {
            LibPeerId::random()
        };
        self.discovery.query = Some(kad.get_closest_peers(key));
        self.discovery.last_query_at = Some(now);
        self.discovery.has_new_peer = false;
    }

    pub(super) fn on_kad(&mut self, event: kad::Event) {
        match event {
            kad::Event::OutboundQueryProgressed {
                id,
                result: kad::QueryResult::GetClosestPeers(result),
                step,
                ..
            } => {
                if self.discovery.query == Some(id) && step.last {
                    self.discovery.query = None;
                }
                let peers = match result {
                    Ok(closest) => closest.peers,
                    Err(kad::GetClosestPeersError::Timeout { peers, .. }) => peers,
                };
                self.on_discovered(&peers);
            }
            kad::Event::RoutingUpdated {
                old_peer: Some(old),
                ..
            } => {
                if let Some(old) = peer_id_from_libp2p(&old) {
                    self.discovery.routing_table.remove(&old);
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_mdns(&mut self, event: mdns::Event) {
        if let mdns::Event::Discovered(peers) = event {
            let peers: Vec<_> = peers
                .into_iter()
                .map(|(peer_id, address)| kad::PeerInfo {
                    peer_id,
                    addrs: vec![address],
                })
                .collect();
            self.on_discovered(&peers);
        }
    }

    fn on_discovered(&mut self, peers: &[kad::PeerInfo]) {
        let now = self.shared.now();
        let allows_private = self.settings.allows_private_addresses;
        let mut peer_store = self.shared.peer_store();
        for info in peers {
            let Some(peer) =
                peer_id_from_libp2p(&info.peer_id).filter(|peer| *peer != self.shared.local_peer)
            else {
                continue;
            };
            let relays = filter_relays(&info.addrs, self.settings.has_nat_traversal);
            if !relays.is_empty() && peer_store.known_peers.needs_relays(peer) {
                peer_store.known_peers.set_relays(peer, &relays, now);
            }
            for at in filter_addresses(&info.addrs, allows_private) {
                peer_store.known_peers.add(
                    PeerAddress {
                        peer,
                        socket_address: at,
                    },
                    AddressSource::Discovered,
                    now,
                );
            }
        }
        drop(peer_store);
        self.dial();
    }
}

/// Filters announced addresses: only TCP, and only public ones unless private ones are
/// allowed.
fn filter_addresses(addresses: &[libp2p::Multiaddr], allows_private: bool) -> Vec<SocketAddr> {
    let sockets = addresses.iter().filter_map(to_socket_address);
    let reachable = sockets.filter(|at| allows_private || is_public(at.ip()));
    reachable.take(ADDRESSES_MAX).collect()
}

/// Returns the public relays of the announced circuits, if this node can use them.
fn filter_relays(addresses: &[libp2p::Multiaddr], has_nat_traversal: bool) -> Vec<PeerAddress> {
    let relays = addresses.iter().filter_map(to_relay);
    relays
        .filter(|relay| has_nat_traversal && is_public(relay.socket_address.ip()))
        .take(RELAYS_PER_PEER_MAX)
        .collect()
}
