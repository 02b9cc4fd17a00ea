//! Chooses the peers to dial, and the connections to close if there are too many.

use std::time::Instant;

use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId as LibPeerId};
use pyralog_p2p::PeerId;

use super::{Task, connections};
use crate::address::{Subnet, to_circuit, to_multiaddr};
use crate::key::{peer_id_from_libp2p, peer_id_to_libp2p};
use crate::peer_store::AddressSource;

/// Maximum number of outbound connections to one subnet, except to persistent peers and
/// validators. Too low: a node hardly connects to a network within one data centre. Too
/// high: the owner of a subnet can occupy all connections of a node.
const OUTBOUND_PER_SUBNET_MAX: usize = 2;

/// Number of peers that may still be dialled.
#[derive(Debug)]
struct DialBudget {
    wanted: usize,
    /// Number of further dials that may be in progress.
    pending: usize,
    per_subnet_max: usize,
    /// Subnet of each outbound connection.
    subnets: Vec<Subnet>,
}

impl DialBudget {
    /// Reserves a slot for one peer, if there is any.
    fn reserve(&mut self, subnet: Option<Subnet>, is_priority: bool) -> bool {
        let Some(subnet) = subnet else {
            return false; // It has no known address.
        };
        let neighbours = self.subnets.iter().filter(|other| **other == subnet);
        let is_wanted = self.wanted > 0 && neighbours.count() < self.per_subnet_max;
        if self.pending == 0 || !(is_wanted || is_priority) {
            return false;
        }
        self.wanted = self.wanted.saturating_sub(1);
        self.pending -= 1;
        self.subnets.push(subnet);
        true
    }
}

impl Task {
    /// Dials persistent peers, nodes of validators up to the target, and as many others as the node needs.
    pub(super) fn dial(&mut self) {
        for (peer, addresses) in self.choose_peers() {
            self.dial_peer(peer, addresses);
        }
    }

    /// Chooses the peers to dial, with their addresses, which are dialled in parallel.
    /// All addresses of an ordinary peer are in one subnet; otherwise it could connect
    /// from another subnet than the one that was counted.
    fn choose_peers(&self) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let (now, peer_store) = (self.shared.now(), self.shared.peer_store());
        let target = usize::try_from(self.settings.limits.outbound_target).unwrap_or(usize::MAX);
        let dialled = || self.connections.values().filter(|link| link.is_outbound());
        let pending_max =
            usize::try_from(self.settings.limits.pending_outbound_max).unwrap_or(usize::MAX);
        let mut budget = DialBudget {
            wanted: target.saturating_sub(dialled().count() + self.dialling.len()),
            pending: pending_max.saturating_sub(self.dialling.len()),
            per_subnet_max: if self.settings.allows_private_addresses {
                usize::MAX
            } else {
                OUTBOUND_PER_SUBNET_MAX
            },
            subnets: dialled()
                .map(|link| Subnet::of(link.remote_address.ip()))
                .collect(),
        };
        let is_refused = |peer: PeerId| {
            peer_store.bans.ban_of(peer, now).is_some()
                || peer_store.foreign_peers.get(peer, now).is_some()
                || peer == self.shared.local_peer
                || self.is_connected_or_dialling(peer)
        };
        let due = peer_store.known_peers.peers_to_dial(now);
        let dialling = self.dialling.iter().filter_map(peer_id_from_libp2p);
        let mut validator_count = dialled()
            .map(|link| link.peer)
            .chain(dialling)
            .filter(|peer| peer_store.is_validator(*peer))
            .count();
        let choose = |(peer, source): (PeerId, AddressSource)| {
            let is_validator = peer_store.is_validator(peer);
            let is_priority = source == AddressSource::Persistent
                || (is_validator && validator_count < target.max(1));
            let (addresses, relays) = (
                peer_store.known_peers.addresses(peer),
                peer_store.known_peers.relays(peer),
            );
            let subnet = addresses
                .first()
                .or(relays.first().map(|relay| &relay.socket_address))
                .map(|at| Subnet::of(at.ip()));
            let is_stranger = self.settings.admission.is_members_only
                && source == AddressSource::Discovered
                && !peer_store.is_exempt(peer);
            if is_stranger || is_refused(peer) || !budget.reserve(subnet, is_priority) {
                return None;
            }
            validator_count += usize::from(is_validator);
            let direct = addresses
                .iter()
                .filter(|at| is_priority || Some(Subnet::of(at.ip())) == subnet)
                .copied()
                .map(to_multiaddr);
            Some((
                peer,
                direct
                    .chain(relays.iter().copied().map(to_circuit))
                    .collect(),
            ))
        };
        due.into_iter().filter_map(choose).collect()
    }

    /// Reports whether the node has as many outbound connections to the subnet of an address as it may.
    pub(super) fn is_subnet_full(&self, at: std::net::SocketAddr) -> bool {
        let neighbours = self.connections.values().filter(|link| {
            link.is_outbound() && Subnet::of(link.remote_address.ip()) == Subnet::of(at.ip())
        });
        neighbours.count() >= OUTBOUND_PER_SUBNET_MAX
    }

    /// Reports whether the peer is connected or being dialled.
    fn is_connected_or_dialling(&self, peer: PeerId) -> bool {
        let lib_peer = peer_id_to_libp2p(peer);
        self.dialling.contains(&lib_peer) || self.swarm.is_connected(&lib_peer)
    }

    fn dial_peer(&mut self, peer: PeerId, addresses: Vec<Multiaddr>) {
        let lib_peer: LibPeerId = peer_id_to_libp2p(peer);

        // Dialling a connected peer would create a second connection.
        let options = DialOpts::peer_id(lib_peer)
            .condition(PeerCondition::DisconnectedAndNotDialing)
            .addresses(addresses)
            .build();
        self.dialling.insert(lib_peer);
        if let Err(error) = self.swarm.dial(options) {
            tracing::debug!(%peer, %error, "dial rejected");
            self.dialling.remove(&lib_peer);
            let now = self.shared.now();
            self.shared
                .peer_store()
                .known_peers
                .on_failed(peer, super::random_jitter(), now);
        }
    }

    /// Closes one outbound connection if there are more than the target: Kademlia queries
    /// open additional ones.
    pub(super) fn prune(&mut self, now: Instant) {
        let target = usize::try_from(self.settings.limits.outbound_target).unwrap_or(usize::MAX);
        let links = self
            .connections
            .iter()
            .map(|(id, link)| (*id, link.clone()));
        let (time, peer_store) = (self.shared.now(), self.shared.peer_store());
        let validator_count = self
            .connections
            .values()
            .filter(|link| link.is_outbound() && peer_store.is_validator(link.peer))
            .count();
        let is_kept = |peer| {
            peer_store.is_configured(peer)
                || self.reachability.is_relay(peer)
                || (peer_store.is_validator(peer) && validator_count <= target.max(1))
        };
        let chosen = connections::excess_connection(links, target, now, is_kept, |peer| {
            peer_store.bans.reputation(peer, time)
        });
        drop(peer_store);
        if let Some(id) = chosen {
            self.swarm.close_connection(id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subnet(number: u8) -> Subnet {
        Subnet::of([10, 0, number, 1].into())
    }

    #[test]
    fn one_subnet_does_not_occupy_all_connections() {
        let mut budget = DialBudget {
            wanted: 5,
            pending: 9,
            per_subnet_max: 2,
            subnets: vec![subnet(1)],
        };
        let taken = [1, 1, 2, 2, 2, 3].map(|number| budget.reserve(Some(subnet(number)), false));
        assert_eq!(taken, [true, false, true, true, false, true]);
        assert!(
            budget.reserve(Some(subnet(1)), true),
            "except for priority peers"
        );
        assert!(
            !budget.reserve(Some(subnet(4)), false),
            "the target is reached"
        );
        assert!(budget.reserve(Some(subnet(4)), true));
        assert!(!budget.reserve(None, true));
    }

    #[test]
    fn dials_in_progress_are_bounded() {
        let mut budget = DialBudget {
            wanted: 5,
            pending: 2,
            per_subnet_max: 2,
            subnets: Vec::new(),
        };
        let taken = [1, 2, 3].map(|number| budget.reserve(Some(subnet(number)), true));
        assert_eq!(taken, [true, true, false]);
    }
}
