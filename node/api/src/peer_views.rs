//! Response types about peers.

use pyralog_primitives::{PublicKey, TimestampMs};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Peers of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeersView {
    /// Address for peers: `KEY@HOST:PORT`; `None` if peer-to-peer networking is disabled.
    pub address: Option<String>,
    /// Connected peers.
    pub connected: Vec<PeerView>,
    /// Banned peers.
    pub banned: Vec<BanView>,
    /// Peers of other networks that the node has met.
    pub foreign_peers: Vec<ForeignPeerView>,
}

/// A connected peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct PeerView {
    /// Public key.
    pub peer: PublicKey,
    /// Address of the connection, or `private`.
    pub address: String,
    /// Set if this node dialed the peer.
    pub outbound: bool,
    /// Time of the connection.
    pub connected_at: TimestampMs,
    /// Reputation score: 0 is good; at -50 the node bans the peer.
    pub reputation: i32,
    /// Validator key, if the peer has proved that it has one.
    pub validator: Option<PublicKey>,
    /// Name and version of its software, as reported by the peer.
    pub agent: String,
}

/// A banned peer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BanView {
    /// Public key.
    pub peer: PublicKey,
    /// End of the ban.
    pub until: TimestampMs,
    /// Reason of the ban.
    pub reason: String,
}

/// A peer of another network.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ForeignPeerView {
    /// Public key.
    pub peer: PublicKey,
    /// Network that the peer reports.
    pub network: String,
}
