//! Known peers: their addresses, past failures, and the time of the next dial.
//!
//! The node dials an unreachable peer again after one second, two, four, and so on
//! (exponential backoff). Up to a quarter is added at random, so that nodes that lost the
//! same peer do not all reconnect at the same moment.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_p2p::PeerId;
use pyralog_primitives::codec::List;
use pyralog_primitives::{PublicKey, TimestampMs};

use crate::address::{PeerAddress, Subnet};

/// Maximum number of known peers. Too low: the node knows only part of a large network.
/// Too high: the file grows.
pub(crate) const KNOWN_PEERS_MAX: usize = 1_024;

/// Maximum number of addresses of one peer. Too low: a peer with several addresses may be
/// missed. Too high: a peer can make others dial many addresses that are not its own.
const ADDRESSES_PER_PEER_MAX: usize = 4;

/// Maximum number of relays of one peer behind NAT. Too low: it is unreachable when its relay stops. Too high: relays run out of slots.
pub(crate) const RELAYS_PER_PEER_MAX: usize = 2;

/// Maximum number of discovered peers in one subnet that the node has never connected to.
/// Too low: the node knows only part of a data centre full of nodes. Too high: the owner
/// of a subnet can fill the peer store with invented peers.
const UNVERIFIED_PER_SUBNET_MAX: usize = 64;

/// Maximum number of nodes that count as those of one validator. Too low: a validator
/// on several machines is treated like any other peer on some. Too high: a faulty
/// validator signs proofs for many nodes, and all of them are exempt from the limits.
const NODES_PER_VALIDATOR_MAX: usize = 5;

/// Retry delay after the first failure.
const RETRY_DELAY_MIN_MS: u64 = 1_000;
/// Maximum retry delay. Too low: dead addresses are dialled often. Too high: the node
/// reconnects late to a peer that was offline for a day.
const RETRY_DELAY_MAX_MS: u64 = 60 * 60 * 1_000;
/// Maximum retry delay for peers that were connected before. Too high: a node that was
/// offline for long reconnects late.
const CONNECTED_RETRY_DELAY_MAX_MS: u64 = 10 * 60 * 1_000;
/// Maximum retry delay for bootstrap peers.
const BOOTSTRAP_RETRY_DELAY_MAX_MS: u64 = 5 * 60 * 1_000;
/// Maximum retry delay for persistent peers.
const PERSISTENT_RETRY_DELAY_MAX_MS: u64 = 30 * 1_000;

/// Source of a peer address, least important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AddressSource {
    /// Another peer announced it.
    Discovered,
    /// The operator gave it as a bootstrap peer.
    Bootstrap,
    /// The operator gave it as a persistent peer: the node always stays connected to it.
    Persistent,
}

/// A known peer as stored in the file.
#[derive(Clone, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize)]
pub(crate) struct StoredPeer {
    key: PublicKey,
    addresses: List<SocketAddr, ADDRESSES_PER_PEER_MAX>,
    last_connected: Option<TimestampMs>,
    is_anchor: bool,
    validator: Option<PublicKey>,
}

#[derive(Debug)]
struct KnownPeer {
    addresses: Vec<SocketAddr>,
    /// Relays of a peer behind NAT. They change too often to be stored.
    relays: Vec<PeerAddress>,
    source: AddressSource,
    /// Time of the last connection.
    last_connected: Option<TimestampMs>,
    /// Set if the peer was an outbound connection when the node stopped.
    is_anchor: bool,
    failures: u32,
    next_dial: TimestampMs,
    validator: Option<PublicKey>,
}

impl KnownPeer {
    fn new(addresses: Vec<SocketAddr>, source: AddressSource, now: TimestampMs) -> Self {
        Self {
            addresses,
            relays: Vec::new(),
            source,
            last_connected: None,
            is_anchor: false,
            failures: 0,
            next_dial: now,
            validator: None,
        }
    }

    /// Reports whether the peer may be dialled now. Also returns `true` if the next
    /// attempt is implausibly far away, because the clock was set back.
    fn is_due(&self, now: TimestampMs) -> bool {
        let furthest = now.get().saturating_add(2 * RETRY_DELAY_MAX_MS);
        self.next_dial <= now || self.next_dial.get() > furthest
    }

    /// Returns the eviction priority: the lowest is evicted first.
    fn eviction_priority(
        &self,
        validators: &BTreeSet<PublicKey>,
    ) -> (AddressSource, bool, Option<TimestampMs>, Reverse<u32>) {
        // Keys cost nothing, so only those of current validators count.
        let is_validator = self.validator.is_some_and(|key| validators.contains(&key));
        let is_valuable = self.is_anchor || is_validator;
        (
            self.source,
            is_valuable,
            self.last_connected,
            Reverse(self.failures),
        )
    }
}

/// All known peers.
#[derive(Debug, Default)]
pub(crate) struct KnownPeers {
    known: BTreeMap<PeerId, KnownPeer>,
    /// Current validators, as set by the caller.
    validators: BTreeSet<PublicKey>,
}

impl KnownPeers {
    /// Adds an address of a peer. A discovered address never replaces one from the
    /// operator, and never evicts a peer that was connected before. An address from the
    /// operator is dialled at once, despite earlier failures.
    pub(crate) fn add(&mut self, address: PeerAddress, source: AddressSource, now: TimestampMs) {
        if let Some(known) = self.known.get_mut(&address.peer) {
            if source == AddressSource::Discovered {
                append_unverified(&mut known.addresses, address.socket_address);
                return;
            }
            insert_front(&mut known.addresses, address.socket_address);
            known.source = known.source.max(source);
            known.next_dial = now;
            return;
        }
        if source == AddressSource::Discovered && !self.has_capacity_for(address.socket_address) {
            return;
        }
        let known = KnownPeer::new(vec![address.socket_address], source, now);
        self.insert(address.peer, known);
    }

    /// Sets the relays that were announced for a peer.
    pub(crate) fn set_relays(&mut self, peer: PeerId, relays: &[PeerAddress], now: TimestampMs) {
        if !self.known.contains_key(&peer)
            && relays
                .first()
                .is_some_and(|relay| self.has_capacity_for(relay.socket_address))
        {
            self.insert(
                peer,
                KnownPeer::new(Vec::new(), AddressSource::Discovered, now),
            );
        }
        if let Some(known) = self.known.get_mut(&peer) {
            known.relays = relays.iter().take(RELAYS_PER_PEER_MAX).copied().collect();
        }
    }

    /// Reports whether others may name the relays of a peer: none are known, or they have failed.
    pub(crate) fn needs_relays(&self, peer: PeerId) -> bool {
        self.known
            .get(&peer)
            .is_none_or(|known| known.relays.is_empty() || known.failures > 0)
    }

    /// Returns the relays of a peer.
    pub(crate) fn relays(&self, peer: PeerId) -> &[PeerAddress] {
        self.known.get(&peer).map_or(&[], |known| &known.relays)
    }

    /// Adds the address at which the node has just reached a peer. It comes before
    /// unverified ones, so that false announcements cannot fill the addresses of a peer.
    pub(crate) fn on_reached(&mut self, address: PeerAddress, now: TimestampMs) {
        if let Some(known) = self.known.get_mut(&address.peer) {
            insert_front(&mut known.addresses, address.socket_address);
            return;
        }
        let known = KnownPeer::new(vec![address.socket_address], AddressSource::Discovered, now);
        self.insert(address.peer, known);
    }

    fn insert(&mut self, peer: PeerId, known: KnownPeer) {
        if self.known.len() < KNOWN_PEERS_MAX || self.evict_for(&known) {
            self.known.insert(peer, known);
        }
    }

    fn has_capacity_for(&self, at: SocketAddr) -> bool {
        let subnet = Subnet::of(at.ip());
        let is_unverified = |known: &&KnownPeer| {
            known.source == AddressSource::Discovered && known.last_connected.is_none()
        };
        let is_there = |known: &&KnownPeer| {
            known
                .addresses
                .iter()
                .chain(known.relays.iter().map(|relay| &relay.socket_address))
                .any(|at| Subnet::of(at.ip()) == subnet)
        };
        let peers = self.known.values().filter(is_unverified).filter(is_there);
        peers.count() < UNVERIFIED_PER_SUBNET_MAX
    }

    /// Evicts the peer with the lowest priority, unless that of `newcomer` is lower.
    /// Returns whether it did.
    fn evict_for(&mut self, newcomer: &KnownPeer) -> bool {
        let priority = |known: &KnownPeer| known.eviction_priority(&self.validators);
        let Some((least, known)) = self.known.iter().min_by_key(|(_, known)| priority(known))
        else {
            return false;
        };
        if priority(known) > priority(newcomer) {
            return false;
        }
        let least = *least;
        self.known.remove(&least);
        true
    }

    /// Sets the current validators.
    pub(crate) fn set_validators(&mut self, validators: BTreeSet<PublicKey>) {
        self.validators = validators;
    }

    /// Records a connection that this node dialled, or one to a validator's node. The
    /// latter is stored even without an address.
    pub(crate) fn on_connected(
        &mut self,
        peer: PeerId,
        validator: Option<PublicKey>,
        now: TimestampMs,
    ) {
        if self.is_validator(validator) && !self.known.contains_key(&peer) {
            let known = KnownPeer::new(Vec::new(), AddressSource::Discovered, now);
            self.insert(peer, known);
        }
        if let Some(known) = self.known.get_mut(&peer) {
            known.last_connected = Some(now);
            known.validator = validator;
        }
        self.limit_validator_nodes(validator);
    }

    /// Removes the oldest proofs of a validator if too many nodes have one.
    fn limit_validator_nodes(&mut self, validator: Option<PublicKey>) {
        let nodes = self.known.values_mut();
        let nodes = nodes.filter(|known| known.validator.is_some() && known.validator == validator);
        let mut nodes: Vec<&mut KnownPeer> = nodes.collect();
        nodes.sort_by_key(|known| Reverse(known.last_connected));
        for known in nodes.into_iter().skip(NODES_PER_VALIDATOR_MAX) {
            known.validator = None;
        }
    }

    /// Schedules a redial after a connection that had lasted. It does not count as a
    /// failure.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId, chance: u32, now: TimestampMs) {
        if let Some(known) = self.known.get_mut(&peer) {
            known.failures = 0;
            known.next_dial = with_jitter(now, RETRY_DELAY_MIN_MS, chance);
        }
    }

    /// Records a failed dial or a short connection. The next attempt starts with the next
    /// address.
    pub(crate) fn on_failed(&mut self, peer: PeerId, chance: u32, now: TimestampMs) {
        if let Some(known) = self.known.get_mut(&peer) {
            let longest = match known.source {
                AddressSource::Persistent => PERSISTENT_RETRY_DELAY_MAX_MS,
                AddressSource::Bootstrap => BOOTSTRAP_RETRY_DELAY_MAX_MS,
                AddressSource::Discovered if known.last_connected.is_some() => {
                    CONNECTED_RETRY_DELAY_MAX_MS
                }
                AddressSource::Discovered => RETRY_DELAY_MAX_MS,
            };
            let factor = 1_u64 << known.failures.min(30);
            known.failures = known.failures.saturating_add(1);
            if !known.addresses.is_empty() {
                known.addresses.rotate_left(1);
            }
            let wait = RETRY_DELAY_MIN_MS.saturating_mul(factor).min(longest);
            known.next_dial = with_jitter(now, wait, chance);
        }
    }

    /// Returns the peers that may be dialled now, in this order: persistent peers, nodes
    /// of validators, outbound peers of the last run, peers that were connected before
    /// (latest first), bootstrap peers, discovered peers, peers behind NAT.
    pub(crate) fn peers_to_dial(&self, now: TimestampMs) -> Vec<(PeerId, AddressSource)> {
        let mut due: Vec<_> = self
            .known
            .iter()
            .filter(|(_, known)| known.is_due(now))
            .collect();
        due.sort_by_key(|(_, known)| {
            let is_validator = self.is_validator(known.validator);
            let is_persistent = known.source == AddressSource::Persistent;
            Reverse((
                is_persistent,
                is_validator,
                known.is_anchor,
                known.last_connected,
                known.source,
                known.relays.is_empty(),
            ))
        });
        let due = due.into_iter();
        due.map(|(peer, known)| (*peer, known.source)).collect()
    }

    /// Returns the addresses of a peer.
    pub(crate) fn addresses(&self, peer: PeerId) -> &[SocketAddr] {
        self.known.get(&peer).map_or(&[], |known| &known.addresses)
    }

    pub(crate) fn source(&self, peer: PeerId) -> Option<AddressSource> {
        self.known.get(&peer).map(|known| known.source)
    }

    /// Returns the validator for which the peer had a proof on its last connection.
    pub(crate) fn validator(&self, peer: PeerId) -> Option<PublicKey> {
        self.known.get(&peer)?.validator
    }

    /// Reports whether a proven key is that of a current validator.
    pub(crate) fn is_validator(&self, proven: Option<PublicKey>) -> bool {
        proven.is_some_and(|key| self.validators.contains(&key))
    }

    /// Returns the peers to store: all that were connected before. `is_anchor` selects
    /// those to dial first after a restart.
    pub(crate) fn to_stored(&self, is_anchor: impl Fn(PeerId) -> bool) -> Vec<StoredPeer> {
        let connected_before = self
            .known
            .iter()
            .filter(|(_, known)| known.last_connected.is_some());
        let stored = connected_before.map(|(peer, known)| StoredPeer {
            key: peer.get(),
            addresses: List::new(known.addresses.clone())
                .expect("the number of addresses is bounded"),
            last_connected: known.last_connected,
            is_anchor: is_anchor(*peer),
            validator: known.validator,
        });
        stored.collect()
    }

    pub(crate) fn restore(&mut self, stored: Vec<StoredPeer>) {
        for known in stored {
            let restored = KnownPeer {
                addresses: known.addresses.into_vec(),
                relays: Vec::new(),
                source: AddressSource::Discovered,
                last_connected: known.last_connected,
                is_anchor: known.is_anchor,
                failures: 0,
                next_dial: TimestampMs::new(0),
                validator: known.validator,
            };
            self.known.insert(PeerId::new(known.key), restored);
        }
    }
}

/// Inserts a verified address before all others. The last one is dropped if there are too
/// many.
fn insert_front(addresses: &mut Vec<SocketAddr>, at: SocketAddr) {
    addresses.retain(|other| *other != at);
    addresses.truncate(ADDRESSES_PER_PEER_MAX - 1);
    addresses.insert(0, at);
}

/// Appends an unverified address, if there is capacity.
fn append_unverified(addresses: &mut Vec<SocketAddr>, at: SocketAddr) {
    if addresses.len() < ADDRESSES_PER_PEER_MAX && !addresses.contains(&at) {
        addresses.push(at);
    }
}

fn with_jitter(now: TimestampMs, wait_ms: u64, chance: u32) -> TimestampMs {
    let more = wait_ms / 4 * u64::from(chance) / u64::from(u32::MAX);
    TimestampMs::new(now.get().saturating_add(wait_ms).saturating_add(more))
}

#[cfg(test)]
mod tests;
