//! A peer-to-peer network over libp2p.
//!
//! [`Swarm`] implements the trait [`Network`](pyralog_p2p::Network) over TCP: nodes
//! discover each other, shake hands, and exchange messages. It is a separate crate, so
//! that code that needs only the trait does not build libp2p. The page
//! `docs/src/spec/network.md` specifies the wire protocol.
//!
//! ```text
//! SwarmHandle  ──▶ Shared ◀── Task ──▶ libp2p: connection filter, limits,
//!   queries,         peer       drives         identify, ping, Kademlia, streams
//!   commands         store
//! SwarmChannel ──▶   queues ◀────────────────── streams: one handler a connection
//!   Network
//! ```
//!
//! Invariants, besides those of [`pyralog_p2p`]:
//! - a peer holds its key: all connections are encrypted, and both ends are authenticated
//!   (Noise). An address leads to one key or to no connection;
//! - messages are exchanged only with peers that have sent the same genesis hash. The
//!   node tells a peer of another network which network it belongs to, so both ends can
//!   log it;
//! - a connection uses at most [`CONNECTION_BYTES_MAX`] of memory: the queues of its
//!   channels ([`pyralog_p2p`]) and the data in flight on its streams. Records of peers
//!   that are not connected have a named maximum;
//! - an address from another peer never replaces one from the operator. The node dials no
//!   private address that a peer announced, unless the operator allows it;
//! - a ban closes all connections of the peer and rejects new ones until it expires. It
//!   survives a restart once it is on disk; writing starts within a quarter of a second.
//!
//! Failure model: peers may do anything, and be many. A connection may end at any time.
//! If the disk fails, the node logs it and loses peers and bans at the next start. An
//! attacker who controls all addresses that a new node knows can isolate it (eclipse
//! attack); a node that was in the network before reconnects to its previous peers.

mod address;
mod admission;
mod behaviour;
mod connection_filter;
mod dial_filter;
mod dns;
mod key;
mod muxer;
mod names;
mod nat;
mod peer_store;
mod peers_file;
mod queues;
mod settings;
mod shared;
mod streams;
mod swarm;
mod task;

pub use address::{InvalidPeerAddress, PeerAddress};
pub use admission::{Admission, WORK_BITS_MAX};
pub use dns::{DnsNames, HostName, PeerName};
pub use peer_store::{Ban, Direction, ForeignPeer, Reputation};
pub use peers_file::PeersFileError;
pub use settings::{CONNECTION_BYTES_MAX, Clock, ConnectionLimits, SwarmSettings};
pub use streams::{ChannelStream, ChannelUpgrade, FrameError, Hello, ValidatorProof, frames};
pub use swarm::{AddPeerError, PeerInfo, StartError, Swarm, SwarmChannel, SwarmHandle};
