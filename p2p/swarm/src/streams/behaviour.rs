//! Chooses the connection that carries the messages of a peer.
//!
//! If two peers have two connections, both ends must keep the same one without
//! negotiation. If both dialled at about the same moment, they keep the connection that
//! the peer with the lower key dialled. Otherwise they keep the newer one: a peer that
//! dials again has lost the older connection.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use libp2p::PeerId as LibPeerId;
use libp2p::core::transport::PortUse;
use libp2p::core::{Endpoint, Multiaddr};
use libp2p::swarm::behaviour::ConnectionClosed;
use libp2p::swarm::{
    CloseConnection, ConnectionDenied, ConnectionId, FromSwarm, NetworkBehaviour, THandler,
    THandlerInEvent, THandlerOutEvent, ToSwarm,
};
use pyralog_p2p::{Channel, PeerId};

use super::handler::{Handler, HandlerContext, HandlerEvent};
use super::{ChannelUpgrade, ConnectionFailure, Hello};
use crate::address::to_socket_address;
use crate::admission::{IdentityWork, NotAdmitted};
use crate::key::{peer_id_from_libp2p, peer_id_to_libp2p};
use crate::queues::Session;
use crate::shared::Shared;

/// Two connections that start within this time count as a simultaneous dial. Too low: the
/// two ends of slow connections may decide differently, and then both connections are
/// closed. Too high: a peer that lost a connection which the other side usually dials
/// waits this long for a new one.
const SIMULTANEOUS_DIAL_WINDOW: Duration = Duration::from_secs(10);

/// A change of the connection to a peer.
#[derive(Debug)]
pub(crate) enum Event {
    /// The connection carries messages from now on.
    Connected {
        peer: PeerId,
        connection: ConnectionId,
        /// Handshake message of the peer.
        hello: Hello,
    },
    /// The connection failed, before or after the handshake.
    Failed {
        peer: PeerId,
        connection: ConnectionId,
        failure: ConnectionFailure,
    },
}

/// Manages the streams of all connections.
pub(crate) struct Behaviour {
    shared: Arc<Shared>,
    /// Handshake message of this node, without the nonce.
    hello: Hello,
    work: IdentityWork,
    handler_context: Arc<HandlerContext>,
    connections: BTreeMap<ConnectionId, Connection>,
    /// Connection that carries the messages, by peer.
    active_connections: BTreeMap<PeerId, ConnectionId>,
    /// Bounded by the connections: each adds at most three events.
    events: VecDeque<ToSwarm<Event, Infallible>>,
    waker: Option<Waker>,
}

struct Connection {
    peer: PeerId,
    session: Arc<Session>,
    dialler: PeerId,
    connected_at: Instant,
}

impl Connection {
    /// Reports whether this connection is kept instead of `other`, which leads to the
    /// same peer. `lower` is the lower of the two keys.
    fn is_preferred(&self, other: &Self, lower: PeerId) -> bool {
        let apart =
            self.connected_at.max(other.connected_at) - self.connected_at.min(other.connected_at);
        if self.dialler != other.dialler && apart < SIMULTANEOUS_DIAL_WINDOW {
            return self.dialler == lower;
        }
        self.connected_at >= other.connected_at
    }
}

/// Reports whether an outbound connection carries the channels. Circuits do not, nor the dials with which `AutoNAT` tests
/// an address: only these ask for a new port.
pub(crate) fn has_channels(remote: &Multiaddr, port: PortUse) -> bool {
    to_socket_address(remote).is_some() && port == PortUse::Reuse
}

/// Error: the peer has a key that is not ed25519.
#[derive(Debug, thiserror::Error)]
#[error("peer {0} has no ed25519 key")]
struct UnsupportedKey(LibPeerId);

impl Behaviour {
    pub(crate) fn new(shared: Arc<Shared>, hello: Hello, stall_timeout: Duration) -> Self {
        let context = HandlerContext {
            upgrade: ChannelUpgrade::new(hello.genesis, &Channel::ALL),
            genesis: hello.genesis,
            queues: Arc::clone(&shared.queues),
            stall_timeout,
        };
        let work = IdentityWork::new(hello.genesis, shared.local_peer);
        work.require(hello.admission.work_bits);
        Self {
            shared,
            hello,
            work,
            handler_context: Arc::new(context),
            connections: BTreeMap::new(),
            active_connections: BTreeMap::new(),
            events: VecDeque::new(),
            waker: None,
        }
    }

    fn add_connection(
        &mut self,
        id: ConnectionId,
        peer: LibPeerId,
        role: Endpoint,
        has_channels: bool,
    ) -> Result<Handler, ConnectionDenied> {
        let peer = peer_id_from_libp2p(&peer)
            .ok_or_else(|| ConnectionDenied::new(UnsupportedKey(peer)))?;
        let session = Arc::new(Session::default());
        let connection = Connection {
            peer,
            session: Arc::clone(&session),
            dialler: if role.is_dialer() {
                self.shared.local_peer
            } else {
                peer
            },
            connected_at: Instant::now(),
        };
        self.connections.insert(id, connection);
        Ok(Handler::new(
            Arc::clone(&self.handler_context),
            peer,
            session,
            has_channels.then_some(Hello {
                work_nonce: self.work.nonce(),
                ..self.hello
            }),
        ))
    }

    /// Handles a completed handshake: the connection carries the peer's messages from now
    /// on, unless both ends prefer another one.
    fn on_handshake_done(&mut self, id: ConnectionId, hello: Hello) {
        let Some(connection) = self.connections.get(&id) else {
            return;
        };
        let peer = connection.peer;
        self.work.require(hello.admission.work_bits);
        if let Err(reason) = self.check_admission(id, peer, &hello) {
            // The connection stays open until the peer has read the conditions.
            return self.push(ToSwarm::GenerateEvent(Event::Failed {
                peer,
                connection: id,
                failure: ConnectionFailure::NotAdmitted(reason),
            }));
        }
        if let Some(other_id) = self.active_connections.get(&peer).copied()
            && let Some(other) = self.connections.get(&other_id)
        {
            let lower = self.shared.local_peer.min(peer);
            if connection.is_preferred(other, lower) {
                self.close(peer, other_id);
            } else {
                return self.close(peer, id);
            }
        }
        let Some(connection) = self.connections.get(&id) else {
            return;
        };
        self.active_connections.insert(peer, id);
        if hello.is_light || self.hello.is_light {
            self.shared
                .queues
                .start_light_session(peer, &connection.session);
        } else {
            self.shared.queues.start_session(peer, &connection.session);
        }
        self.push(ToSwarm::GenerateEvent(Event::Connected {
            peer,
            connection: id,
            hello,
        }));
    }

    fn check_admission(
        &self,
        id: ConnectionId,
        peer: PeerId,
        hello: &Hello,
    ) -> Result<(), NotAdmitted> {
        let peer_store = self.shared.peer_store();
        if peer_store.is_trusted(peer, hello.proof.map(|proof| proof.validator)) {
            Ok(())
        } else if peer_store.guests.contains(&id) {
            Err(NotAdmitted::NoSlot)
        } else {
            self.hello
                .admission
                .check(hello.genesis, peer, hello.work_nonce)
        }
    }

    fn close(&mut self, peer: PeerId, id: ConnectionId) {
        self.push(ToSwarm::CloseConnection {
            peer_id: peer_id_to_libp2p(peer),
            connection: CloseConnection::One(id),
        });
    }

    fn push(&mut self, event: ToSwarm<Event, Infallible>) {
        self.events.push_back(event);
        if let Some(waker) = self.waker.take() {
            waker.wake();
        }
    }
}

impl NetworkBehaviour for Behaviour {
    type ConnectionHandler = Handler;
    type ToSwarm = Event;

    fn handle_established_inbound_connection(
        &mut self,
        id: ConnectionId,
        peer: LibPeerId,
        local: &Multiaddr,
        _: &Multiaddr,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.add_connection(
            id,
            peer,
            Endpoint::Listener,
            to_socket_address(local).is_some(),
        )
    }

    fn handle_established_outbound_connection(
        &mut self,
        id: ConnectionId,
        peer: LibPeerId,
        remote: &Multiaddr,
        role: Endpoint,
        port: PortUse,
    ) -> Result<THandler<Self>, ConnectionDenied> {
        self.add_connection(id, peer, role, has_channels(remote, port))
    }

    fn on_swarm_event(&mut self, event: FromSwarm<'_>) {
        match event {
            FromSwarm::ConnectionClosed(ConnectionClosed { connection_id, .. }) => {
                let Some(gone) = self.connections.remove(&connection_id) else {
                    return;
                };
                self.handler_context
                    .queues
                    .end_session(gone.peer, &gone.session);
                if self.active_connections.get(&gone.peer) == Some(&connection_id) {
                    self.active_connections.remove(&gone.peer);
                }
            }
            // A connection that another behaviour rejected gets no close event.
            FromSwarm::ListenFailure(failure) => {
                self.connections.remove(&failure.connection_id);
            }
            FromSwarm::DialFailure(failure) => {
                self.connections.remove(&failure.connection_id);
            }
            _ => {}
        }
    }

    fn on_connection_handler_event(
        &mut self,
        _: LibPeerId,
        id: ConnectionId,
        handler_event: THandlerOutEvent<Self>,
    ) {
        match handler_event {
            HandlerEvent::HandshakeDone(hello) => self.on_handshake_done(id, hello),
            HandlerEvent::Failed(failure) => {
                let Some(connection) = self.connections.get(&id) else {
                    return;
                };
                let peer = connection.peer;
                self.handler_context
                    .queues
                    .end_session(peer, &connection.session);
                // Before the handshake, the peer may belong to another network. The
                // connection stays open until both sides have exchanged their network
                // names.
                if failure.is_violation() || self.active_connections.get(&peer) == Some(&id) {
                    self.close(peer, id);
                }
                self.push(ToSwarm::GenerateEvent(Event::Failed {
                    peer,
                    connection: id,
                    failure,
                }));
            }
        }
    }

    fn poll(
        &mut self,
        context: &mut Context<'_>,
    ) -> Poll<ToSwarm<Self::ToSwarm, THandlerInEvent<Self>>> {
        if let Some(event) = self.events.pop_front() {
            return Poll::Ready(event);
        }
        self.waker = Some(context.waker().clone());
        Poll::Pending
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::PublicKey;

    use super::*;

    fn connection(dialler: u8, since: Instant) -> Connection {
        Connection {
            peer: PeerId::new(PublicKey::new([2; 32])),
            session: Arc::default(),
            dialler: PeerId::new(PublicKey::new([dialler; 32])),
            connected_at: since,
        }
    }

    #[test]
    fn both_ends_keep_the_same_connection() {
        let begin = Instant::now();
        let lower = PeerId::new(PublicKey::new([1; 32]));
        let seconds = |seconds| begin + Duration::from_secs(seconds);
        // Dialler and start of each connection, and whether the first is kept. Each end
        // may see them in either order.
        for (first, second, is_first) in [
            ((1, 0), (2, 1), true),
            ((2, 0), (1, 1), false),
            ((1, 0), (2, 11), false),
            ((2, 0), (1, 11), false),
            ((1, 0), (1, 1), false),
            ((2, 0), (2, 20), false),
        ] {
            let first = connection(first.0, seconds(first.1));
            let second = connection(second.0, seconds(second.1));
            assert_eq!(first.is_preferred(&second, lower), is_first);
            assert_eq!(second.is_preferred(&first, lower), !is_first);
        }
    }
}
