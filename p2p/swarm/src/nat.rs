//! Behaviours for NAT traversal, all of libp2p.
//!
//! 1. Peers report the address from which they see the node, and dial it back (`AutoNAT`). If that works, for example
//!    through a forwarded port, the node announces the address.
//! 2. Otherwise the node asks two of its peers to be its relays, and announces circuits through them.
//! 3. A peer that dials a circuit uses it only to agree on a simultaneous dial (`DCUtR`, hole punching). Circuits never
//!    carry the channels.
//!
//! Failure model: hole punching fails if a router changes the port for each destination. The node then has only its
//! outbound connections, which is enough to take part. A peer can confirm a false address; the node then misses inbound
//! connections too.

use std::collections::HashSet;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use libp2p::autonat::v2::{client, server};
use libp2p::core::transport::PortUse;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::swarm::{
    ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler, THandlerInEvent,
    THandlerOutEvent, ToSwarm,
};
use libp2p::{PeerId as LibPeerId, dcutr, relay};

use crate::address::{is_public, to_socket_address};
use crate::muxer::STREAMS_MAX;
use crate::shared::Shared;

/// Maximum number of circuits through this node. Too high: they take all streams of a connection.
const CIRCUIT_COUNT_MAX: usize = STREAMS_MAX / 4;
/// Maximum duration of a circuit. Too low: hole punching fails on slow links. Too high: idle circuits keep others out.
pub(crate) const CIRCUIT_DURATION_MAX: Duration = Duration::from_secs(40);
/// Duration of a reservation. It ends with its connection instead: libp2p panics if one is renewed while it expires.
const RESERVATION_DURATION: Duration = Duration::from_hours(20 * 365 * 24);
/// Maximum number of observed addresses that are tested. Too low: a node whose address changes daily must restart. Too
/// high: libp2p never forgets one, and peers can invent them.
const CANDIDATE_COUNT_MAX: usize = 4_096;

#[derive(NetworkBehaviour)]
pub(crate) struct NatTraversal {
    probe_client: ProbeClient,
    probe_server: server::Behaviour,
    relay_client: relay::client::Behaviour,
    pub(crate) relay_server: relay::Behaviour,
    hole_punching: dcutr::Behaviour,
}

impl NatTraversal {
    /// Creates the behaviours, and the transport of circuits.
    pub(crate) fn new(own: LibPeerId, shared: &Arc<Shared>) -> (relay::client::Transport, Self) {
        let (transport, relay_client) = relay::client::new(own);
        let config = relay::Config {
            max_circuits: CIRCUIT_COUNT_MAX,
            max_circuit_duration: CIRCUIT_DURATION_MAX,
            reservation_duration: RESERVATION_DURATION,
            ..relay::Config::default()
        };
        let mut relay_server = relay::Behaviour::new(own, config);
        // Until the node has an address of its own: a circuit does not count.
        relay_server.set_status(Some(relay::Status::Disable));
        let behaviour = Self {
            probe_client: ProbeClient {
                inner: client::Behaviour::default(),
                candidates: HashSet::new(),
                shared: Arc::clone(shared),
            },
            probe_server: server::Behaviour::default(),
            relay_client,
            relay_server,
            hole_punching: dcutr::Behaviour::new(own),
        };
        (transport, behaviour)
    }
}

/// `AutoNAT` client that tests a bounded number of public addresses.
pub(crate) struct ProbeClient {
    inner: client::Behaviour,
    candidates: HashSet<Multiaddr>,
    shared: Arc<Shared>,
}

impl NetworkBehaviour for ProbeClient {
    type ConnectionHandler = THandler<client::Behaviour>;
    type ToSwarm = client::Event;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: LibPeerId,
        local: &Multiaddr,
        remote: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner
            .handle_established_inbound_connection(id, peer, local, remote)
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: LibPeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.inner
            .handle_established_outbound_connection(id, peer, remote, role, port)
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        if let FromSwarm::NewExternalAddrCandidate(candidate) = event {
            let is_plausible =
                to_socket_address(candidate.addr).is_some_and(|at| is_public(at.ip()));
            if !is_plausible
                || self.shared.knows_own_address()
                || self.candidates.len() >= CANDIDATE_COUNT_MAX
            {
                return;
            }
            self.candidates.insert(candidate.addr.clone());
        }
        self.inner.on_swarm_event(event);
    }

    fn on_connection_handler_event(
        &mut self,
        peer: LibPeerId,
        id: ConnectionId,
        event: THandlerOutEvent<Self>,
    ) {
        self.inner.on_connection_handler_event(peer, id, event);
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        self.inner.poll(context)
    }
}
