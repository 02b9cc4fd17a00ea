//! The public interface of the swarm: its channels, queries and commands.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use pyralog_p2p::{BroadcastOutcome, Channel, Event, Network, PeerId, SendError};
use pyralog_primitives::ByteCount;
use pyralog_primitives::{DurationMs, PublicKey, TimestampMs};
use tokio::task;

use crate::address::PeerAddress;
use crate::dns::PeerName;
use crate::names::{CHAIN_BYTES_MAX, sanitize_text};
use crate::peer_store::{
    AddressSource, Ban, Direction, ForeignPeer, PeerStore, Reputation, Severity,
};
use crate::peers_file::{self, PeersFileError};
use crate::settings::SwarmSettings;
use crate::shared::Shared;
use crate::task::Task;
use crate::{behaviour, key};

/// A node in a peer-to-peer network. Dropping it closes its connections. As a [`Network`]
/// it is the consensus channel; [`Self::channel`] returns the others.
#[derive(Debug)]
pub struct Swarm(SwarmHandle);

/// A channel of a [`Swarm`]. If there are several handles to a channel, each message is
/// received by one of them.
#[derive(Clone, Debug)]
pub struct SwarmChannel {
    shared: Arc<Shared>,
    channel: Channel,
}

/// Handle for queries and commands while the [`Swarm`] itself is in use elsewhere. Clones
/// are handles to the same swarm. Only [`Self::close`] waits.
#[derive(Clone, Debug)]
pub struct SwarmHandle(Arc<Shared>);

/// A connected peer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PeerInfo {
    /// The peer.
    pub peer: PeerId,
    /// Remote address of the connection.
    pub remote_address: SocketAddr,
    /// Set if the node must not reveal that address.
    pub is_private: bool,
    /// Direction of the connection.
    pub direction: Direction,
    /// Time at which the peer connected.
    pub connected_at: TimestampMs,
    /// Reputation of the peer.
    pub reputation: Reputation,
    /// Validator for which the peer has a proof.
    pub validator: Option<PublicKey>,
    /// Name and version of the peer's program, as it announces them.
    pub agent: String,
}

/// Reason why a swarm did not start. Nothing is left running.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The name of the chain is invalid.
    #[error(
        "invalid chain name {chain:?}: it must have 1 to {CHAIN_BYTES_MAX} bytes and no whitespace"
    )]
    Chain {
        /// The name.
        chain: String,
    },
    /// The key of the node is unusable.
    #[error("the key of the node is unusable; generate another one")]
    Key,
    /// The validator proof is not valid for this node.
    #[error(
        "the proof of validator {validator} is not valid for this node in this network; sign a proof for node {node}"
    )]
    InvalidProof {
        /// Validator in the proof.
        validator: PublicKey,
        /// Key of this node.
        node: PublicKey,
    },
    /// The peers file cannot be read.
    #[error(transparent)]
    File(#[from] PeersFileError),
    /// The node cannot listen on an address.
    #[error(
        "cannot listen on {at}: {source}; choose another address, or stop the process that uses it"
    )]
    Listen {
        /// The address.
        at: SocketAddr,
        /// The IO error.
        source: io::Error,
    },
}

/// Reason why a peer was not added. Nothing was stored.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AddPeerError {
    /// The address is that of this node.
    #[error("this is the key of this node; give the address of another one")]
    LocalPeer,
    /// The peer is banned.
    #[error("peer {} is banned ({}); remove the ban first", .0.peer, .0.reason)]
    Banned(Ban),
}

impl Swarm {
    /// Starts a node on the current tokio runtime. Returns once it listens.
    pub async fn start(settings: SwarmSettings) -> Result<Self, StartError> {
        check_settings(&settings)?;
        let own = PeerId::new(settings.node_key.public_key());
        let keypair = key::to_keypair(&settings.node_key).map_err(|_| StartError::Key)?;
        let peer_store = load_peer_store(&settings, own)?;
        let shared = Arc::new(Shared::from_settings(&settings, own, peer_store));
        let swarm = behaviour::build_swarm(&settings, &keypair, &shared)?;
        let mut task = Task::new(swarm, Arc::clone(&shared), settings);
        task.listen().await?;
        tokio::spawn(task.run());
        Ok(Self(SwarmHandle(shared)))
    }

    /// Returns a channel.
    pub fn channel(&self, channel: Channel) -> SwarmChannel {
        SwarmChannel {
            shared: Arc::clone(&self.0.0),
            channel,
        }
    }

    /// Returns a handle for queries and commands.
    pub fn handle(&self) -> SwarmHandle {
        self.0.clone()
    }
}

fn check_settings(settings: &SwarmSettings) -> Result<(), StartError> {
    let chain = &settings.chain_id;
    let is_odd = |char: char| char.is_whitespace() || char.is_control();
    if chain.is_empty() || chain.len() > CHAIN_BYTES_MAX || chain.contains(is_odd) {
        let chain = sanitize_text(chain);
        return Err(StartError::Chain { chain });
    }
    let node = settings.node_key.public_key();
    if let Some(proof) = settings.validator_proof
        && proof.verify(settings.genesis, PeerId::new(node)).is_err()
    {
        let validator = proof.validator;
        return Err(StartError::InvalidProof { validator, node });
    }
    Ok(())
}

/// Loads the peer store and adds the peers from the settings.
fn load_peer_store(settings: &SwarmSettings, own: PeerId) -> Result<PeerStore, PeersFileError> {
    let mut peer_store = PeerStore {
        unconditional_peers: settings.unconditional_peers.clone(),
        ..PeerStore::default()
    };
    if let Some(stored) = peers_file::load(&settings.directory, settings.genesis)? {
        peer_store
            .known_peers
            .restore(stored.known_peers.into_vec());
        peer_store.bans.restore(stored.bans.into_vec());
    }
    let now = settings.clock.now();
    let bootstrap = settings
        .bootstrap_peers
        .iter()
        .map(|at| (at, AddressSource::Bootstrap));
    let persistent = settings
        .persistent_peers
        .iter()
        .map(|at| (at, AddressSource::Persistent));
    for (address, source) in bootstrap.chain(persistent).filter(|(at, _)| at.peer != own) {
        peer_store.known_peers.add(*address, source, now);
    }
    Ok(peer_store)
}

impl Network for SwarmChannel {
    fn local_peer(&self) -> PeerId {
        self.shared.local_peer
    }

    fn send(&self, to: PeerId, bytes: Arc<[u8]>) -> Result<(), SendError> {
        self.shared.queues.channel(self.channel).send(to, bytes)
    }

    fn broadcast(&self, bytes: Arc<[u8]>) -> BroadcastOutcome {
        self.shared.queues.channel(self.channel).broadcast(&bytes)
    }

    fn report(&self, peer: PeerId, reason: &str) {
        self.shared.penalize(peer, None, Severity::Severe, reason);
    }

    fn take_received_bytes(&self) -> Vec<(PeerId, ByteCount)> {
        self.shared
            .queues
            .channel(self.channel)
            .take_received_bytes()
    }

    async fn next(&mut self) -> Option<Event> {
        // Yields to other tasks even if events are always ready.
        task::consume_budget().await;
        self.shared.queues.channel(self.channel).next().await
    }
}

impl Network for Swarm {
    fn local_peer(&self) -> PeerId {
        self.0.local_peer()
    }

    fn send(&self, to: PeerId, bytes: Arc<[u8]>) -> Result<(), SendError> {
        self.channel(Channel::Consensus).send(to, bytes)
    }

    fn broadcast(&self, bytes: Arc<[u8]>) -> BroadcastOutcome {
        self.channel(Channel::Consensus).broadcast(bytes)
    }

    fn report(&self, peer: PeerId, reason: &str) {
        self.channel(Channel::Consensus).report(peer, reason);
    }

    async fn next(&mut self) -> Option<Event> {
        self.channel(Channel::Consensus).next().await
    }
}

impl Drop for Swarm {
    fn drop(&mut self) {
        self.0.0.stop();
    }
}

impl SwarmHandle {
    /// Returns the id of the local node.
    pub fn local_peer(&self) -> PeerId {
        self.0.local_peer
    }

    /// Returns the listen addresses, with the actual ports.
    pub fn listen_addresses(&self) -> Vec<SocketAddr> {
        self.0.listen_addresses().clone()
    }

    /// Returns the address to show to users and to give to other nodes: the first
    /// external address; otherwise the first public listen address, then a private one,
    /// then a loopback one. Returns `None` if the node does not listen.
    pub fn advertised_address(&self) -> Option<PeerAddress> {
        let peer = self.local_peer();
        self.0.advertised_address().map(|at| PeerAddress {
            peer,
            socket_address: at,
        })
    }

    /// Returns all connected peers, ordered by key.
    pub fn peers(&self) -> Vec<PeerInfo> {
        let (peer_store, now) = (self.0.peer_store(), self.0.now());
        let peers = peer_store.connected.iter().map(|(peer, known)| PeerInfo {
            peer: *peer,
            remote_address: known.at,
            is_private: self.0.private_peers.contains(peer),
            direction: known.direction,
            connected_at: known.connected_at,
            reputation: peer_store.bans.reputation(*peer, now),
            validator: known.validator,
            agent: known.agent.clone(),
        });
        peers.collect()
    }

    /// Returns the peers that turned out to belong to another network.
    pub fn foreign_peers(&self) -> Vec<ForeignPeer> {
        self.0.peer_store().foreign_peers.all()
    }

    /// Returns all active bans, ordered by key.
    pub fn bans(&self) -> Vec<Ban> {
        self.0.peer_store().bans.all(self.0.now())
    }

    /// Bans a peer for this duration and closes its connection. A ban that expires later
    /// stays.
    pub fn ban(&self, peer: PeerId, duration: DurationMs, reason: &str) {
        let now = self.0.now();
        // A ban by the operator does not count against the host.
        self.0
            .peer_store()
            .bans
            .ban(peer, None, duration, reason, now);
        self.0.wake();
    }

    /// Removes the ban of a peer and resets its reputation. Returns whether it was
    /// banned.
    pub fn unban(&self, peer: PeerId) -> bool {
        let was_banned = self.0.peer_store().bans.unban(peer);
        self.0.wake();
        was_banned
    }

    /// Adds a bootstrap peer. The node dials it as soon as it needs more peers, even at a
    /// private address, and even if the peer belonged to another network before.
    pub fn add_peer(&self, address: PeerAddress) -> Result<(), AddPeerError> {
        if address.peer == self.local_peer() {
            return Err(AddPeerError::LocalPeer);
        }
        let now = self.0.now();
        let ban = self.0.peer_store().bans.ban_of(address.peer, now);
        if let Some(ban) = ban {
            return Err(AddPeerError::Banned(ban));
        }
        // The dial filter must permit the address before the peer store contains it.
        self.0.operator_addresses().add(address.socket_address);
        let mut peer_store = self.0.peer_store();
        peer_store.foreign_peers.remove(address.peer);
        peer_store
            .known_peers
            .add(address, AddressSource::Bootstrap, now);
        drop(peer_store);
        self.0.wake();
        Ok(())
    }

    /// Adds bootstrap peers by name, and resolves it in the background.
    pub fn add_peer_name(&self, name: PeerName) {
        self.0.add_name(name);
    }

    /// Sets the current validators. The node dials peers with a proof for one of them
    /// first, and keeps them when it has too many connections.
    pub fn set_validators(&self, validators: BTreeSet<PublicKey>) {
        let now = self.0.now();
        let mut peer_store = self.0.peer_store();
        peer_store.known_peers.set_validators(validators);
        let connected = peer_store.connected.iter();
        let proofs = connected.map(|(peer, known)| (*peer, known.validator));
        let is_current = |(_, proof): &(_, _)| peer_store.known_peers.is_validator(*proof);
        let proofs: Vec<_> = proofs.filter(is_current).collect();
        for (peer, validator) in proofs {
            peer_store.known_peers.on_connected(peer, validator, now);
        }
        self.0.wake();
    }

    /// Closes all connections and writes the peers file. Returns once that is done.
    pub async fn close(&self) {
        self.0.stop();
        self.0.wait_until_stopped().await;
    }
}
