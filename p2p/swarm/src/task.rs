//! The task that drives the libp2p swarm: handles its events and maintains connections.
//!
//! It never waits for a peer, nor for the disk while it runs. The peer store contains the
//! records of peers; the task has only the state of connections.

mod connections;
mod dialling;
mod discovery;
mod file_writer;
mod reachability;
mod resolver;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::StreamExt;
use libp2p::core::ConnectedPoint;
use libp2p::swarm::{ConnectionId, DialError, SwarmEvent};
use libp2p::{PeerId as LibPeerId, Swarm as LibSwarm, ping};
use pyralog_p2p::PeerId;
use tokio::time::{MissedTickBehavior, interval, timeout};

use self::connections::ConnectionState;
use self::discovery::Discovery;
use self::file_writer::FileWriter;
use self::reachability::Reachability;
use self::resolver::Resolver;
use crate::address::{is_public, to_multiaddr, to_socket_address};
use crate::behaviour::{Behaviour, BehaviourEvent};
use crate::key::peer_id_from_libp2p;
use crate::nat::CIRCUIT_DURATION_MAX;
use crate::peer_store::Direction;
use crate::settings::SwarmSettings;
use crate::shared::Shared;
use crate::streams;
use crate::swarm::StartError;

/// Interval of maintenance. Too high: peers are dialled later than necessary.
const MAINTENANCE_INTERVAL: Duration = Duration::from_millis(250);

/// Timeout until the node listens.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(10);

/// Time after which a connection that has tested the address of a peer is closed.
const DIAL_BACK_DURATION_MAX: Duration = Duration::from_secs(5);

/// The state of the task.
pub(crate) struct Task {
    swarm: LibSwarm<Behaviour>,
    shared: Arc<Shared>,
    settings: SwarmSettings,
    /// Bounded by the connection limits.
    connections: BTreeMap<ConnectionId, ConnectionState>,
    /// Connections without channels, with their peers and deadlines; bounded likewise.
    auxiliary: BTreeMap<ConnectionId, (LibPeerId, Instant)>,
    /// Peers that this task is dialling; bounded likewise.
    dialling: BTreeSet<LibPeerId>,
    discovery: Discovery,
    reachability: Reachability,
    resolver: Resolver,
    file_writer: FileWriter,
}

/// Marks the swarm as stopped when dropped, even after a panic.
struct EndOnDrop(Arc<Shared>);

impl Drop for EndOnDrop {
    fn drop(&mut self) {
        self.0.mark_stopped();
    }
}

impl Task {
    pub(crate) fn new(
        swarm: LibSwarm<Behaviour>,
        shared: Arc<Shared>,
        settings: SwarmSettings,
    ) -> Self {
        let file_writer = FileWriter::new(settings.directory.clone(), settings.genesis);
        Self {
            swarm,
            shared,
            reachability: Reachability::default(),
            resolver: Resolver::new(settings.dns.clone()),
            settings,
            connections: BTreeMap::new(),
            auxiliary: BTreeMap::new(),
            dialling: BTreeSet::new(),
            discovery: Discovery::default(),
            file_writer,
        }
    }

    /// Listens on all configured addresses.
    pub(crate) async fn listen(&mut self) -> Result<(), StartError> {
        self.replace_external_addresses(&[], &self.settings.external_addresses.clone());
        for at in self.settings.listen_addresses.clone() {
            let listened = timeout(LISTEN_TIMEOUT, self.listen_on(at)).await;
            let timed_out = || Err(std::io::ErrorKind::TimedOut.into());
            let source = listened.unwrap_or_else(|_| timed_out()).err();
            if let Some(source) = source {
                return Err(StartError::Listen { at, source });
            }
        }
        Ok(())
    }

    async fn listen_on(&mut self, at: SocketAddr) -> std::io::Result<()> {
        // libp2p would share the port with another process that permits it.
        drop(std::net::TcpListener::bind(at)?);
        let begun = self.swarm.listen_on(to_multiaddr(at));
        let listener = begun.map_err(|error| std::io::Error::other(error.to_string()))?;
        loop {
            match self.swarm.select_next_some().await {
                SwarmEvent::NewListenAddr {
                    listener_id,
                    address,
                } => {
                    self.on_listening(&address);
                    if listener_id == listener {
                        return Ok(());
                    }
                }
                SwarmEvent::ListenerClosed {
                    listener_id,
                    reason,
                    ..
                } if listener_id == listener => return reason,
                // Other events are handled as usual, even this early.
                event => self.on_event(event),
            }
        }
    }

    /// Runs until the swarm is stopped.
    pub(crate) async fn run(mut self) {
        let shared = Arc::clone(&self.shared);
        let _end = EndOnDrop(Arc::clone(&shared));
        let mut tick = interval(MAINTENANCE_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !shared.is_stopping() {
            tokio::select! {
                event = self.swarm.select_next_some() => self.on_event(event),
                () = shared.wait_for_wake() => self.close_banned(),
                _ = tick.tick() => self.maintain(),
            }
        }
        let stored = self.file_writer.to_stored(&self.shared);
        self.file_writer.finish(stored).await;
    }

    fn maintain(&mut self) {
        let now = Instant::now();
        for id in connections::expired_connections(&self.connections, now) {
            self.swarm.close_connection(id);
        }
        for (id, _) in self
            .auxiliary
            .extract_if(.., |_, (_, deadline)| *deadline <= now)
        {
            self.swarm.close_connection(id);
        }
        self.close_banned();
        self.close_former_members();
        self.resolve_names(now);
        self.find_relay(now);
        self.prune(now);
        self.dial();
        self.discover(now);
        self.file_writer.write_if_due(&self.shared, now);
    }

    fn close_banned(&mut self) {
        let (now, peer_store) = (self.shared.now(), self.shared.peer_store());
        let is_banned = |link: &ConnectionState| peer_store.bans.ban_of(link.peer, now).is_some();
        let banned = self.connections.iter().filter(|(_, link)| is_banned(link));
        let banned: Vec<ConnectionId> = banned.map(|(id, _)| *id).collect();
        let announced = self.discovery.routing_table_peers();
        let announced: Vec<PeerId> = announced
            .filter(|peer| peer_store.bans.ban_of(*peer, now).is_some())
            .collect();
        drop(peer_store);
        for id in banned {
            self.swarm.close_connection(id);
        }
        for peer in announced {
            self.drop_from_table(peer);
        }
    }

    fn close_former_members(&mut self) {
        if !self.settings.admission.is_members_only {
            return;
        }
        let peer_store = self.shared.peer_store();
        for (_, known) in peer_store
            .connected
            .iter()
            .filter(|(peer, known)| !peer_store.is_trusted(**peer, known.validator))
        {
            self.swarm.close_connection(known.connection);
        }
    }

    fn on_event(&mut self, event: SwarmEvent<BehaviourEvent>) {
        match event {
            SwarmEvent::Behaviour(event) => self.on_behaviour_event(event),
            SwarmEvent::ConnectionEstablished {
                peer_id,
                connection_id,
                endpoint,
                ..
            } => self.on_established(peer_id, connection_id, &endpoint),
            SwarmEvent::ConnectionClosed {
                peer_id,
                endpoint,
                num_established: 0,
                ..
            } if endpoint.is_relayed() => {
                // Hole punching has failed.
                if let Some(peer) = peer_id_from_libp2p(&peer_id) {
                    self.shared.peer_store().known_peers.on_failed(
                        peer,
                        random_jitter(),
                        self.shared.now(),
                    );
                }
            }
            SwarmEvent::ConnectionClosed { connection_id, .. } => self.on_closed(connection_id),
            SwarmEvent::ExternalAddrConfirmed { address } => self.on_address_confirmed(&address),
            SwarmEvent::ExternalAddrExpired { .. } => self.announce_addresses(),
            SwarmEvent::ListenerClosed { listener_id, .. } => {
                self.reachability.on_listener_closed(listener_id);
            }
            SwarmEvent::OutgoingConnectionError {
                peer_id: Some(peer),
                error,
                ..
            } => self.on_dial_failed(peer, &error),
            SwarmEvent::IncomingConnectionError {
                send_back_addr,
                error,
                ..
            } => {
                tracing::debug!(from = %send_back_addr, %error, "inbound connection rejected");
            }
            SwarmEvent::NewListenAddr { address, .. } => self.on_listening(&address),
            SwarmEvent::ListenerError { error, .. } => {
                tracing::warn!(%error, "listener failed");
            }
            _ => {}
        }
    }

    fn on_established(&mut self, peer: LibPeerId, id: ConnectionId, endpoint: &ConnectedPoint) {
        self.dialling.remove(&peer);
        let (has_channels, direction) = match endpoint {
            ConnectedPoint::Dialer {
                address,
                port_use,
                role_override,
            } => (
                streams::has_channels(address, *port_use),
                if role_override.is_dialer() {
                    Direction::Outbound
                } else {
                    Direction::Inbound
                },
            ),
            ConnectedPoint::Listener { .. } => (!endpoint.is_relayed(), Direction::Inbound),
        };
        let remote =
            peer_id_from_libp2p(&peer).zip(to_socket_address(endpoint.get_remote_address()));
        let Some((key, at)) = remote.filter(|_| has_channels) else {
            let duration = if endpoint.is_relayed() {
                CIRCUIT_DURATION_MAX
            } else {
                DIAL_BACK_DURATION_MAX
            };
            self.auxiliary.insert(id, (peer, Instant::now() + duration));
            return;
        };
        // The address of a punched hole was not known when the peer was chosen.
        let is_punched = self.auxiliary.values().any(|(other, _)| *other == peer);
        if is_punched && direction == Direction::Outbound && self.is_subnet_full(at) {
            self.swarm.close_connection(id);
        }
        self.connections
            .insert(id, ConnectionState::new(key, at, direction));
    }

    fn on_behaviour_event(&mut self, event: BehaviourEvent) {
        match event {
            BehaviourEvent::Identify(event) => self.on_identify(event),
            BehaviourEvent::Ping(event) => {
                // libp2p reports the second unanswered ping as one that could not be
                // sent, not as a timeout.
                let is_gone = event
                    .result
                    .is_err_and(|error| !matches!(error, ping::Failure::Unsupported));
                // On a slow link, a ping waits behind blocks.
                let is_sending = peer_id_from_libp2p(&event.peer)
                    .is_some_and(|peer| self.shared.queues.take_has_received(peer));
                if is_gone && !is_sending {
                    self.swarm.close_connection(event.connection);
                }
            }
            BehaviourEvent::Streams(streams::Event::Connected {
                peer,
                connection,
                hello,
            }) => self.on_handshake_done(peer, connection, &hello),
            BehaviourEvent::Streams(streams::Event::Failed {
                peer,
                connection,
                failure,
            }) => self.on_connection_failed(peer, connection, &failure),
            BehaviourEvent::Kad(event) => self.on_kad(event),
            BehaviourEvent::Mdns(event) => self.on_mdns(event),
            BehaviourEvent::Nat(event) => tracing::debug!(?event, "NAT traversal"),
        }
    }

    fn on_closed(&mut self, id: ConnectionId) {
        let Some(link) = self.connections.remove(&id) else {
            return;
        };
        let mut peer_store = self.shared.peer_store();
        let connected = peer_store.connected.get(&link.peer);
        if connected.is_some_and(|known| known.connection == id) {
            peer_store.connected.remove(&link.peer);
        }
        drop(peer_store);
        if self
            .connections
            .values()
            .any(|other| other.peer == link.peer)
        {
            return; // Another connection took its place.
        }
        let mut peer_store = self.shared.peer_store();
        let now = self.shared.now();
        if link.has_lasted() {
            peer_store
                .known_peers
                .on_disconnected(link.peer, random_jitter(), now);
        } else {
            if link.is_members_only && link.is_outbound() {
                tracing::warn!(peer = %link.peer, "the peer admits only the nodes of members; its operator can add this node to p2p.unconditional_peer_ids");
            }
            peer_store
                .known_peers
                .on_failed(link.peer, random_jitter(), now);
        }
    }

    fn on_dial_failed(&mut self, peer: LibPeerId, error: &DialError) {
        // The dial was skipped, because the peer is connected or is being dialled already.
        if matches!(error, DialError::DialPeerConditionFalse(_)) {
            return;
        }
        let was_ours = self.dialling.remove(&peer);
        if let (true, Some(peer)) = (was_ours, peer_id_from_libp2p(&peer)) {
            tracing::debug!(%peer, %error, "dial failed");
            let now = self.shared.now();
            self.shared
                .peer_store()
                .known_peers
                .on_failed(peer, random_jitter(), now);
        }
    }

    fn on_listening(&mut self, address: &libp2p::Multiaddr) {
        let Some(at) = to_socket_address(address) else {
            return;
        };
        tracing::info!(%at, "listening for peers");
        if is_public(at.ip()) && !self.settings.has_external_address() {
            self.shared
                .has_static_address
                .store(true, Ordering::Relaxed);
            self.replace_external_addresses(&[], &[at]);
        }
        let mut listening = self.shared.listen_addresses();
        if !listening.contains(&at) {
            listening.push(at);
        }
    }
}

/// Returns a random number for jitter. Without randomness from the system there is no
/// jitter, which does no harm.
fn random_jitter() -> u32 {
    getrandom::u32().unwrap_or(0)
}
