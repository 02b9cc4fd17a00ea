//! Connection filter: rejects connections before any other behaviour sees them, and limits
//! their number.
//!
//! If all inbound slots are taken, a new connection from a less crowded subnet replaces the
//! newest one from the most crowded subnet. So an attacker needs addresses in as many
//! subnets as a node has slots to lock out others. Otherwise the newcomer is a *guest*: it may ask for other
//! peers, and is then disconnected.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::convert::Infallible;
use std::net::IpAddr;
use std::sync::Arc;
use std::task::{Context, Poll};

use libp2p::PeerId as LibPeerId;
use libp2p::core::transport::PortUse;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::swarm::{
    CloseConnection, ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler,
    THandlerInEvent, THandlerOutEvent, ToSwarm, dummy,
};
use pyralog_p2p::PeerId;

use crate::address::{Host, Subnet, to_socket_address};
use crate::key::{peer_id_from_libp2p, peer_id_to_libp2p};
use crate::peer_store::{Ban, Direction};
use crate::settings::ConnectionLimits;
use crate::shared::Shared;
use crate::streams::has_channels;

/// Maximum number of connections to one peer: two, after a simultaneous dial, until one
/// of them is closed.
const CONNECTIONS_PER_PEER_MAX: usize = 2;

/// Maximum number of inbound connections whose peer key is not known yet. Too low: a few
/// hosts that open connections and send nothing lock all others out. Too high: each takes
/// a file descriptor and some kilobytes.
const INBOUND_PENDING_MAX: usize = 256;

/// Maximum number of circuits and of dials that connected peers have asked for. Too low: NAT traversal fails on a busy node. Too
/// high: peers make the node open more sockets.
const AUXILIARY_MAX: usize = 16;

/// Reason why a connection was rejected.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum RejectReason {
    #[error("too many connections from host {0}")]
    TooManyFromHost(IpAddr),
    #[error("too many connections from the subnet of {0}")]
    TooManyFromSubnet(IpAddr),
    #[error("too many connections to the peer")]
    TooManyToPeer,
    #[error("too many {0} connections")]
    TooMany(&'static str),
    #[error("host {0} is blocked: several peers from there are banned")]
    BlockedHost(IpAddr),
    #[error("the peer is banned: {}", .0.reason)]
    Banned(Ban),
    #[error("the peer belongs to {0}")]
    ForeignPeer(String),
}

/// A connection, from accept or dial to close.
#[derive(Clone, Copy, Debug)]
struct Connection {
    direction: Direction,
    /// Remote address of an inbound connection.
    ip: Option<IpAddr>,
    /// Set once the key of the peer is proved.
    peer: Option<PeerId>,
}

impl Connection {
    fn subnet(&self) -> Option<Subnet> {
        self.ip.map(Subnet::of)
    }
}

/// The connection filter of one swarm.
pub(crate) struct ConnectionFilter {
    shared: Arc<Shared>,
    limits: ConnectionLimits,
    /// Hosts of persistent peers: the limits do not apply to them.
    exempt_hosts: BTreeSet<Host>,
    /// All connections. Bounded by the limits.
    connections: BTreeMap<ConnectionId, Connection>,
    /// Connections without channels, and further dials to connected peers. They take no other slots.
    auxiliary: BTreeSet<ConnectionId>,
    /// Connections to close because others took their slots.
    evicted: VecDeque<(LibPeerId, ConnectionId)>,
}

impl ConnectionFilter {
    pub(crate) fn new(
        shared: Arc<Shared>,
        limits: ConnectionLimits,
        exempt: BTreeSet<Host>,
    ) -> Self {
        Self {
            shared,
            limits,
            exempt_hosts: exempt,
            connections: BTreeMap::new(),
            auxiliary: BTreeSet::new(),
            evicted: VecDeque::new(),
        }
    }

    fn check_host(&self, ip: IpAddr) -> Result<(), RejectReason> {
        let (host, subnet) = (Host::of(ip), Subnet::of(ip));
        let is_pending = |of: &&Connection| of.peer.is_none();
        // Exempt hosts have a reserve, so that a flood cannot lock them out.
        let is_exempt = self.exempt_hosts.contains(&host)
            || self
                .shared
                .peer_store()
                .resolved_hosts
                .values()
                .flatten()
                .any(|other| *other == host);
        let reserve = if is_exempt {
            INBOUND_PENDING_MAX / 8
        } else {
            0
        };
        if self.inbound().filter(is_pending).count() >= INBOUND_PENDING_MAX + reserve {
            return Err(RejectReason::TooMany("pending inbound"));
        }
        if is_exempt {
            return Ok(());
        }
        let (peer_store, now) = (self.shared.peer_store(), self.shared.now());
        // Otherwise any peer behind the address of a validator could lock it out.
        if peer_store.bans.is_blocked(host, now) && !peer_store.is_host_of_validator(host) {
            return Err(RejectReason::BlockedHost(ip));
        }
        drop(peer_store);
        let inbound_ips = || self.inbound().filter_map(|connection| connection.ip);
        let from_host = inbound_ips().filter(|ip| Host::of(*ip) == host).count();
        if from_host >= to_count(self.limits.inbound_per_host_max) {
            return Err(RejectReason::TooManyFromHost(ip));
        }
        let from_subnet = inbound_ips().filter(|ip| Subnet::of(*ip) == subnet).count();
        if from_subnet >= to_count(self.limits.inbound_per_subnet_max) {
            return Err(RejectReason::TooManyFromSubnet(ip));
        }
        Ok(())
    }

    fn check_peer(&self, peer: PeerId) -> Result<(), RejectReason> {
        let (peer_store, now) = (self.shared.peer_store(), self.shared.now());
        if let Some(ban) = peer_store.bans.ban_of(peer, now) {
            return Err(RejectReason::Banned(ban));
        }
        if let Some(foreign_peer) = peer_store.foreign_peers.get(peer, now) {
            return Err(RejectReason::ForeignPeer(foreign_peer.network.clone()));
        }
        Ok(())
    }

    fn inbound(&self) -> impl Iterator<Item = &Connection> {
        let connections = self.connections.values();
        connections.filter(|connection| connection.direction == Direction::Inbound)
    }

    fn is_exempt(&self, peer: PeerId) -> bool {
        self.shared.peer_store().is_exempt(peer)
    }

    /// Returns the established connections that count towards the totals.
    fn counted(&self, direction: Direction) -> Vec<(ConnectionId, Connection)> {
        let peer_store = self.shared.peer_store();
        let is_counted = |(_, connection): &(&ConnectionId, &Connection)| {
            let peer = connection.peer;
            connection.direction == direction
                && peer.is_some_and(|peer| !peer_store.is_exempt(peer))
        };
        let counted = self.connections.iter().filter(is_counted);
        counted.map(|(id, connection)| (*id, *connection)).collect()
    }

    /// Checks the limits for a peer whose key is proved, and records the connection.
    fn establish(
        &mut self,
        id: ConnectionId,
        peer: PeerId,
        direction: Direction,
    ) -> Result<(), RejectReason> {
        self.check_peer(peer)?;
        if !self.is_exempt(peer) {
            let to_peer = self.connections.values();
            let to_peer = to_peer.filter(|connection| connection.peer == Some(peer));
            if to_peer.count() >= CONNECTIONS_PER_PEER_MAX {
                return Err(RejectReason::TooManyToPeer);
            }
            let (guests, counted): (Vec<_>, Vec<_>) = self
                .counted(direction)
                .into_iter()
                .partition(|(id, _)| self.shared.peer_store().guests.contains(id));
            match direction {
                Direction::Inbound if counted.len() >= to_count(self.limits.inbound_max) => {
                    let newcomer = self.connections.get(&id).and_then(Connection::subnet);
                    match choose_evicted(&counted, newcomer) {
                        Some(evicted) => self.evict(evicted),
                        None if guests.len() < to_count(self.limits.guest_max) => {
                            self.shared.peer_store().guests.insert(id);
                        }
                        None => return Err(RejectReason::TooMany("inbound")),
                    }
                }
                Direction::Outbound if counted.len() >= to_count(self.limits.outbound_max) => {
                    return Err(RejectReason::TooMany("outbound"));
                }
                Direction::Inbound | Direction::Outbound => {}
            }
        }
        let new = Connection {
            direction,
            ip: None,
            peer: None,
        };
        self.connections.entry(id).or_insert(new).peer = Some(peer);
        Ok(())
    }

    fn add_auxiliary(&mut self, id: ConnectionId) -> Result<(), ConnectionDenied> {
        self.connections.remove(&id);
        if self.auxiliary.len() >= AUXILIARY_MAX && !self.auxiliary.contains(&id) {
            return Err(ConnectionDenied::new(RejectReason::TooMany("auxiliary")));
        }
        self.auxiliary.insert(id);
        Ok(())
    }

    /// Closes a connection. It no longer counts.
    fn evict(&mut self, id: ConnectionId) {
        if let Some(Connection {
            peer: Some(peer), ..
        }) = self.connections.remove(&id)
        {
            self.evicted.push_back((peer_id_to_libp2p(peer), id));
        }
    }
}

/// Chooses the connection to close for a new one: the newest from the most crowded subnet.
/// Returns `None` if the subnet of the new one would be as crowded.
fn choose_evicted(
    connections: &[(ConnectionId, Connection)],
    newcomer: Option<Subnet>,
) -> Option<ConnectionId> {
    let mut subnets: BTreeMap<Option<Subnet>, (usize, ConnectionId)> = BTreeMap::new();
    for (id, connection) in connections {
        let (count, newest) = subnets.entry(connection.subnet()).or_insert((0, *id));
        *count += 1;
        *newest = (*newest).max(*id);
    }
    let neighbour_count = subnets.get(&newcomer).map_or(0, |(count, _)| *count);
    let (count, newest) = subnets.into_values().max()?;
    (count > neighbour_count + 1).then_some(newest)
}

fn to_count(limit: u32) -> usize {
    usize::try_from(limit).unwrap_or(usize::MAX)
}

impl NetworkBehaviour for ConnectionFilter {
    type ConnectionHandler = dummy::ConnectionHandler;
    type ToSwarm = Infallible;

    fn handle_pending_inbound_connection(
        &mut self,
        id: ConnectionId,
        _: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<(), ConnectionDenied> {
        let ip = to_socket_address(remote).map(|at| at.ip());
        if let Some(ip) = ip {
            self.check_host(ip).map_err(ConnectionDenied::new)?;
        }
        let connection = Connection {
            direction: Direction::Inbound,
            ip,
            peer: None,
        };
        self.connections.insert(id, connection);
        Ok(())
    }

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: LibPeerId,
        local: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if to_socket_address(local).is_none() {
            return self.add_auxiliary(id).map(|()| dummy::ConnectionHandler);
        }
        // The streams refuse other keys.
        if let Some(peer) = peer_id_from_libp2p(&peer) {
            let established = self.establish(id, peer, Direction::Inbound);
            established.map_err(ConnectionDenied::new)?;
        }
        Ok(dummy::ConnectionHandler)
    }

    fn handle_pending_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: Option<LibPeerId>,
        _: &[Multiaddr],
        _: Endpoint,
    ) -> Result<Vec<Multiaddr>, ConnectionDenied> {
        let peer = peer.and_then(|peer| peer_id_from_libp2p(&peer));
        if let Some(peer) = peer {
            self.check_peer(peer).map_err(ConnectionDenied::new)?;
        }
        if peer.is_some()
            && self
                .connections
                .values()
                .any(|connection| connection.peer == peer)
        {
            return self.add_auxiliary(id).map(|()| Vec::new());
        }
        if peer.is_some_and(|peer| self.is_exempt(peer)) {
            return Ok(Vec::new());
        }
        let is_pending = |connection: &&Connection| {
            connection.direction == Direction::Outbound && connection.peer.is_none()
        };
        let pending_count = self.connections.values().filter(is_pending).count();
        if pending_count >= to_count(self.limits.pending_outbound_max) {
            return Err(ConnectionDenied::new(RejectReason::TooMany(
                "pending outbound",
            )));
        }
        let connection = Connection {
            direction: Direction::Outbound,
            ip: None,
            peer: None,
        };
        self.connections.insert(id, connection);
        Ok(Vec::new())
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: LibPeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        if !has_channels(remote, port) {
            return self.add_auxiliary(id).map(|()| dummy::ConnectionHandler);
        }
        self.auxiliary.remove(&id);
        let mut direction = Direction::Outbound;
        // Both ends of a punched hole dial, but the other one has chosen this node.
        if role.is_listener() {
            direction = Direction::Inbound;
            self.connections.remove(&id);
            self.handle_pending_inbound_connection(id, remote, remote)?;
        }
        if let Some(peer) = peer_id_from_libp2p(&peer) {
            let established = self.establish(id, peer, direction);
            established.map_err(ConnectionDenied::new)?;
        }
        Ok(dummy::ConnectionHandler)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        let id = match event {
            FromSwarm::ConnectionClosed(closed) => closed.connection_id,
            FromSwarm::ListenFailure(failure) => failure.connection_id,
            FromSwarm::DialFailure(failure) => failure.connection_id,
            _ => return,
        };
        self.connections.remove(&id);
        self.auxiliary.remove(&id);
        self.shared.peer_store().guests.remove(&id);
    }

    fn on_connection_handler_event(
        &mut self,
        _: LibPeerId,
        _: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        match event {}
    }

    /// Needs no waker: the swarm polls its behaviours after it has established a
    /// connection.
    fn poll(&mut self, _: &mut Context<'_>) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        match self.evicted.pop_front() {
            Some((peer_id, id)) => Poll::Ready(ToSwarm::CloseConnection {
                peer_id,
                connection: CloseConnection::One(id),
            }),
            None => Poll::Pending,
        }
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::{DurationMs, PublicKey, TimestampMs};

    use super::*;
    use crate::peer_store::{ConnectedPeer, PeerStore};
    use crate::settings::Clock;

    fn peer(number: u8) -> PeerId {
        PeerId::new(PublicKey::new([number; 32]))
    }

    fn connection_filter(peer_store: PeerStore, exempt: BTreeSet<Host>) -> ConnectionFilter {
        let clock = Clock::new(|| TimestampMs::new(5));
        let shared = Shared::new(peer(0), clock, peer_store);
        let limits = ConnectionLimits {
            inbound_max: 3,
            guest_max: 0,
            inbound_per_host_max: 2,
            inbound_per_subnet_max: 3,
            ..ConnectionLimits::default()
        };
        ConnectionFilter::new(Arc::new(shared), limits, exempt)
    }

    #[test]
    fn banned_and_foreign_peers_and_blocked_hosts_are_rejected() {
        let (mut peer_store, now) = (PeerStore::default(), TimestampMs::new(5));
        let host = Host::of([10, 0, 0, 1].into());
        for number in 1..=5 {
            let duration = DurationMs::new(1);
            peer_store
                .bans
                .ban(peer(number), Some(host), duration, "", now);
        }
        peer_store
            .foreign_peers
            .add(peer(6), "another".to_owned(), now);
        let validator = PublicKey::new([50; 32]);
        for number in 11..=15 {
            let host = Host::of([10, 0, 0, 2].into());
            peer_store
                .bans
                .ban(peer(number), Some(host), DurationMs::new(1), "", now);
        }
        let at = ([10, 0, 0, 2], 1).into();
        peer_store
            .known_peers
            .set_validators(BTreeSet::from([validator]));
        peer_store
            .known_peers
            .on_connected(peer(8), Some(validator), now);
        let connected = ConnectedPeer {
            connection: ConnectionId::new_unchecked(1),
            direction: Direction::Inbound,
            at,
            connected_at: now,
            validator: Some(validator),
            agent: String::new(),
        };
        peer_store.connected.insert(peer(8), connected);
        let connection_filter = connection_filter(peer_store, BTreeSet::new());
        let check = |number| connection_filter.check_peer(peer(number));
        assert!(matches!(check(1), Err(RejectReason::Banned(_))));
        assert!(matches!(check(6), Err(RejectReason::ForeignPeer(_))));
        assert!(check(7).is_ok());
        let checked = connection_filter.check_host([10, 0, 0, 1].into());
        assert!(matches!(checked, Err(RejectReason::BlockedHost(_))));
        let checked = connection_filter.check_host([10, 0, 0, 2].into());
        assert!(checked.is_ok(), "a validator is there");
    }

    #[test]
    fn pending_connections_of_others_do_not_lock_out_an_exempt_host() {
        let exempt = IpAddr::from([10, 0, 0, 1]);
        let mut filter =
            connection_filter(PeerStore::default(), BTreeSet::from([Host::of(exempt)]));
        for id in 0..INBOUND_PENDING_MAX {
            let connection = Connection {
                direction: Direction::Inbound,
                ip: Some([10, 1, 0, 1].into()),
                peer: None,
            };
            filter
                .connections
                .insert(ConnectionId::new_unchecked(id), connection);
        }
        let other = filter.check_host([10, 2, 0, 1].into());
        assert!(matches!(other, Err(RejectReason::TooMany(_))));
        assert!(filter.check_host(exempt).is_ok());
    }

    /// Accepts a connection from `10.0.subnet.last`, whose peer has the key `id`.
    fn accept(
        filter: &mut ConnectionFilter,
        id: u8,
        subnet: u8,
        last: u8,
    ) -> Result<(), RejectReason> {
        let ip = IpAddr::from([10, 0, subnet, last]);
        filter.check_host(ip)?;
        let connection_id = ConnectionId::new_unchecked(usize::from(id));
        let connection = Connection {
            direction: Direction::Inbound,
            ip: Some(ip),
            peer: None,
        };
        filter.connections.insert(connection_id, connection);
        let established = filter.establish(connection_id, peer(id), Direction::Inbound);
        if established.is_err() {
            filter.connections.remove(&connection_id);
        }
        established
    }

    #[test]
    fn connections_are_counted_by_host_and_by_subnet() {
        let exempt = BTreeSet::from([Host::of([10, 0, 0, 9].into())]);
        let mut filter = connection_filter(PeerStore::default(), exempt);
        filter.limits.inbound_max = 9;
        accept(&mut filter, 1, 0, 1).unwrap();
        accept(&mut filter, 2, 0, 1).unwrap();
        let third = accept(&mut filter, 3, 0, 1);
        assert!(matches!(third, Err(RejectReason::TooManyFromHost(_))));
        accept(&mut filter, 4, 0, 2).unwrap();
        let fourth = accept(&mut filter, 5, 0, 3);
        assert!(matches!(fourth, Err(RejectReason::TooManyFromSubnet(_))));
        accept(&mut filter, 6, 0, 9).unwrap();
    }

    #[test]
    fn newcomer_replaces_a_connection_from_the_most_crowded_subnet() {
        let mut filter = connection_filter(PeerStore::default(), BTreeSet::new());
        accept(&mut filter, 1, 0, 1).unwrap();
        accept(&mut filter, 2, 0, 1).unwrap();
        accept(&mut filter, 3, 0, 2).unwrap();
        accept(&mut filter, 4, 1, 1).unwrap();
        let evicted = (peer_id_to_libp2p(peer(3)), ConnectionId::new_unchecked(3));
        assert_eq!(filter.evicted, [evicted]);
        // Subnets 0 and 1 have two and one: a second one from subnet 1 improves nothing.
        let rejected = accept(&mut filter, 5, 1, 2);
        assert!(matches!(rejected, Err(RejectReason::TooMany(_))));
        accept(&mut filter, 6, 2, 1).unwrap();
        let rejected = accept(&mut filter, 7, 3, 1);
        assert!(matches!(rejected, Err(RejectReason::TooMany(_))));
        assert_eq!(filter.connections.len(), 3);
    }
}
