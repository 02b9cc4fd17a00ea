//! The peer store: bans, known peers and their addresses, connected peers, and peers of
//! other networks.
//!
//! The caller passes the time and random numbers. Bans, known peers and foreign peers
//! have a named maximum. The connection limits bound the connected peers, and the caller
//! bounds the current validators.

mod bans;
mod foreign_peers;
mod known_peers;

use std::collections::{BTreeMap, BTreeSet};

use pyralog_p2p::PeerId;
use pyralog_primitives::{PublicKey, TimestampMs};

use crate::address::Host;

pub(crate) use self::bans::{BANS_MAX, Bans, REASON_BYTES_MAX, Severity, StoredBan};
pub use self::bans::{Ban, Reputation};
pub use self::foreign_peers::ForeignPeer;
pub(crate) use self::foreign_peers::ForeignPeers;
pub(crate) use self::known_peers::{
    AddressSource, KNOWN_PEERS_MAX, KnownPeers, RELAYS_PER_PEER_MAX, StoredPeer,
};

/// Everything that a node stores about its peers.
#[derive(Debug, Default)]
pub(crate) struct PeerStore {
    pub(crate) bans: Bans,
    pub(crate) known_peers: KnownPeers,
    pub(crate) foreign_peers: ForeignPeers,
    /// Peers that the operator exempted from the connection limits.
    pub(crate) unconditional_peers: BTreeSet<PeerId>,
    /// Inbound connections beyond the limit, which stay only long enough to ask for other peers.
    pub(crate) guests: BTreeSet<libp2p::swarm::ConnectionId>,
    /// Hosts of the persistent peers that are given by name.
    pub(crate) resolved_hosts: BTreeMap<PeerId, Vec<Host>>,
    /// Bounded by the connection limits.
    pub(crate) connected: BTreeMap<PeerId, ConnectedPeer>,
}

/// A connected peer that has completed the handshake.
#[derive(Clone, Debug)]
pub(crate) struct ConnectedPeer {
    pub(crate) connection: libp2p::swarm::ConnectionId,
    pub(crate) direction: Direction,
    pub(crate) at: std::net::SocketAddr,
    pub(crate) connected_at: TimestampMs,
    pub(crate) validator: Option<PublicKey>,
    pub(crate) agent: String,
}

/// Direction of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// The peer dialled this node.
    Inbound,
    /// This node dialled the peer.
    Outbound,
}

impl PeerStore {
    /// Reports whether a connected peer has a proof for a current validator.
    pub(crate) fn is_validator(&self, peer: PeerId) -> bool {
        self.known_peers
            .is_validator(self.known_peers.validator(peer))
    }

    /// Reports whether the operator has exempted a peer from the total connection limits.
    pub(crate) fn is_configured(&self, peer: PeerId) -> bool {
        self.known_peers.source(peer) == Some(AddressSource::Persistent)
            || self.unconditional_peers.contains(&peer)
    }

    /// Reports whether a peer is exempt from the total connection limits.
    pub(crate) fn is_exempt(&self, peer: PeerId) -> bool {
        self.is_configured(peer) || self.is_validator(peer)
    }

    /// Reports whether a peer with a proof for this validator is exempt from the conditions of admission.
    pub(crate) fn is_trusted(&self, peer: PeerId, validator: Option<PublicKey>) -> bool {
        self.is_configured(peer) || self.known_peers.is_validator(validator)
    }

    /// Reports whether a validator's node is connected from this host. Addresses that
    /// peers announce do not count: a peer could exempt its own host.
    pub(crate) fn is_host_of_validator(&self, host: Host) -> bool {
        let mut connected = self.connected.iter();
        connected.any(|(peer, known)| Host::of(known.at.ip()) == host && self.is_validator(*peer))
    }
}
