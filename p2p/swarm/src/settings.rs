//! Settings of a node in a libp2p network.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use pyralog_p2p::{PeerId, QUEUED_BYTES_MAX};
use pyralog_primitives::{DurationMs, GenesisHash, SecretKey, TimestampMs};

use crate::ValidatorProof;
use crate::address::PeerAddress;
use crate::admission::Admission;
use crate::dns::DnsNames;
use crate::muxer::RECEIVED_BYTES_MAX;

/// Settings of a [`Swarm`](crate::Swarm).
#[derive(Clone, Debug)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent switches"
)]
pub struct SwarmSettings {
    /// Key of the node. It is not a validator's key.
    pub node_key: SecretKey,
    /// Name of the chain.
    pub chain_id: String,
    /// Genesis hash of the network.
    pub genesis: GenesisHash,
    /// Proof that the node belongs to a validator, if it does.
    pub validator_proof: Option<ValidatorProof>,
    /// Name and version of the program, as announced to peers.
    pub agent: String,
    /// Listen addresses. Port 0 selects any free port.
    pub listen_addresses: Vec<SocketAddr>,
    /// External addresses, if peers cannot reach the listen addresses.
    pub external_addresses: Vec<SocketAddr>,
    /// Bootstrap peers.
    pub bootstrap_peers: Vec<PeerAddress>,
    /// Persistent peers: the node always stays connected to them.
    pub persistent_peers: Vec<PeerAddress>,
    /// Private peers: the node does not announce them to others.
    pub private_peers: BTreeSet<PeerId>,
    /// Peers that are exempt from the connection limits.
    pub unconditional_peers: BTreeSet<PeerId>,
    /// Set to announce, accept and dial loopback and private addresses. For tests, and
    /// for networks without public addresses.
    pub allows_private_addresses: bool,
    /// Set to discover peers by Kademlia.
    pub has_discovery: bool,
    /// Set to discover peers in the local network by multicast DNS. Needs private addresses.
    pub has_lan_discovery: bool,
    /// Set to accept connections behind NAT, and to help others with that.
    pub has_nat_traversal: bool,
    /// Peers and external addresses that are given by name.
    pub dns: DnsNames,
    /// Conditions for peers.
    pub admission: Admission,
    /// Set if the node is a light client: it uses only that channel.
    pub is_light: bool,
    /// Connection limits.
    pub limits: ConnectionLimits,
    /// Directory of the peers file; created if it is missing.
    pub directory: PathBuf,
    /// Source of the wall-clock time.
    pub clock: Clock,
}

impl SwarmSettings {
    /// Reports whether the operator has given the address that the node announces.
    pub(crate) fn has_external_address(&self) -> bool {
        !self.external_addresses.is_empty() || !self.dns.external_addresses.is_empty()
    }
}

/// Maximum memory of one connection: the queues of its channels in each direction, the
/// data in flight on its streams, and one mebibyte for small structures. A node with `n`
/// connections uses at most `n` times as much for them.
pub const CONNECTION_BYTES_MAX: usize = 2 * QUEUED_BYTES_MAX + RECEIVED_BYTES_MAX + 1024 * 1024;

// The limit that the specification states.
const _: () = assert!(CONNECTION_BYTES_MAX <= 128 * 1024 * 1024);

/// Limits on connections, and the ping timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    /// Number of outbound connections that the node maintains. Too low: a few peers can
    /// surround the node. Too high: all nodes serve more peers.
    pub outbound_target: u32,
    /// Maximum number of outbound connections, including those for discovery.
    pub outbound_max: u32,
    /// Maximum number of inbound connections. Too low: new nodes find no free slot. Too
    /// high: each connection uses memory for its queues, up to [`QUEUED_BYTES_MAX`] in
    /// each direction.
    pub inbound_max: u32,
    /// Maximum number of further inbound connections that may only ask for other peers. Too low: nobody can join once the
    /// bootstrap peers are full. Too high: more memory.
    pub guest_max: u32,
    /// Maximum number of outbound connections in progress.
    pub pending_outbound_max: u32,
    /// Maximum number of inbound connections from one host. Too low: peers behind a
    /// shared address are locked out. Too high: one machine takes the slots of many.
    pub inbound_per_host_max: u32,
    /// Maximum number of inbound connections from one subnet.
    pub inbound_per_subnet_max: u32,
    /// Ping timeout. A peer that does not respond is disconnected after at most three
    /// quarters of this time plus ten seconds. A peer that responds to pings but reads no
    /// messages is disconnected, and loses reputation, after twice this time. Too low:
    /// busy peers are disconnected. Too high: a peer that lost power keeps its slot.
    pub ping_timeout: DurationMs,
}

impl Default for ConnectionLimits {
    /// Returns the limits of a node in a public network.
    fn default() -> Self {
        Self {
            outbound_target: 16,
            outbound_max: 32,
            inbound_max: 40,
            guest_max: 8,
            pending_outbound_max: 16,
            inbound_per_host_max: 4,
            inbound_per_subnet_max: 16,
            ping_timeout: DurationMs::new(30_000),
        }
    }
}

/// A wall clock for persistent times: the expiry of bans, and the time of the next dial.
#[derive(Clone)]
pub struct Clock(Arc<dyn Fn() -> TimestampMs + Send + Sync>);

impl Clock {
    /// Returns the system clock.
    pub fn system() -> Self {
        Self::new(|| {
            let since = SystemTime::now().duration_since(UNIX_EPOCH);
            let ms = since.map_or(0, |since| since.as_millis());
            TimestampMs::new(u64::try_from(ms).unwrap_or(u64::MAX))
        })
    }

    /// Creates a clock from a function.
    pub fn new(now: impl Fn() -> TimestampMs + Send + Sync + 'static) -> Self {
        Self(Arc::new(now))
    }

    /// Returns the current time.
    pub fn now(&self) -> TimestampMs {
        (self.0)()
    }
}

impl fmt::Debug for Clock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Clock({})", self.now())
    }
}
