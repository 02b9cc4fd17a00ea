//! State of connections, and the rules for closing them.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use libp2p::swarm::ConnectionId;
use pyralog_p2p::PeerId;

use crate::address::PeerAddress;
use crate::peer_store::{Direction, Reputation};

/// Handshake timeout. Too low: slow peers are disconnected. Too high: a peer that sends
/// nothing keeps its slot.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// Time after which the connection to a foreign peer is closed. Until then, the peer can
/// learn which network this node belongs to.
const FOREIGN_PEER_GRACE: Duration = Duration::from_secs(2);

/// Duration after which a connection counts as successful, however it ended.
const SUCCESS_DURATION: Duration = Duration::from_secs(30);

/// State of a connection.
#[derive(Clone, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent facts")]
pub(super) struct ConnectionState {
    pub(super) peer: PeerId,
    pub(super) remote_address: SocketAddr,
    pub(super) direction: Direction,
    pub(super) connected_at: Instant,
    pub(super) is_handshake_done: bool,
    /// Time at which the peer turned out to belong to another network, or was not admitted.
    pub(super) foreign_since: Option<Instant>,
    /// Set if the peer has received the network name of this node.
    pub(super) is_identify_sent: bool,
    pub(super) agent: String,
    /// Addresses that the peer announces, after filtering.
    pub(super) addresses: Vec<SocketAddr>,
    /// Set if the peer answers Kademlia queries.
    pub(super) serves_kad: bool,
    /// Relays that the peer announces.
    pub(super) relays: Vec<PeerAddress>,
    /// Set if the peer offers to be a relay.
    pub(super) serves_relay: bool,
    pub(super) is_asked_to_relay: bool,
    /// Set if the peer admits only members.
    pub(super) is_members_only: bool,
}

impl ConnectionState {
    pub(super) fn new(peer: PeerId, at: SocketAddr, direction: Direction) -> Self {
        Self {
            peer,
            remote_address: at,
            direction,
            connected_at: Instant::now(),
            is_handshake_done: false,
            foreign_since: None,
            is_identify_sent: false,
            agent: String::new(),
            addresses: Vec::new(),
            serves_kad: false,
            relays: Vec::new(),
            serves_relay: false,
            is_asked_to_relay: false,
            is_members_only: false,
        }
    }

    pub(super) fn is_outbound(&self) -> bool {
        self.direction == Direction::Outbound
    }

    /// Reports whether this node dialled the peer and the handshake succeeded.
    pub(super) fn is_established_outbound(&self) -> bool {
        self.is_outbound() && self.is_handshake_done
    }

    pub(super) fn has_lasted(&self) -> bool {
        self.is_handshake_done && self.connected_at.elapsed() >= SUCCESS_DURATION
    }

    fn is_expired(&self, now: Instant) -> bool {
        let is_late = now.duration_since(self.connected_at) >= HANDSHAKE_TIMEOUT;
        let is_done = |since: Instant| {
            self.is_identify_sent && now.saturating_duration_since(since) >= FOREIGN_PEER_GRACE
        };
        !self.is_handshake_done && (is_late || self.foreign_since.is_some_and(is_done))
    }
}

/// Returns the connections whose handshake has timed out, and those to foreign peers that
/// can be closed.
pub(super) fn expired_connections(
    links: &BTreeMap<ConnectionId, ConnectionState>,
    now: Instant,
) -> Vec<ConnectionId> {
    let overdue = links.iter().filter(|(_, link)| link.is_expired(now));
    overdue.map(|(id, _)| *id).collect()
}

/// Reports whether the node has its target of outbound connections. Inbound ones do not
/// count: they may all come from one attacker.
pub(super) fn has_enough_outbound<'a>(
    links: impl Iterator<Item = &'a ConnectionState>,
    target: usize,
) -> bool {
    links.filter(|link| link.is_established_outbound()).count() >= target
}

/// Chooses the connection to close if more than `target` are outbound: the one to the
/// peer with the worst reputation, and of those the newest. Exempt peers and new
/// connections are never chosen.
pub(super) fn excess_connection<I: Copy>(
    links: impl Iterator<Item = (I, ConnectionState)>,
    target: usize,
    now: Instant,
    is_exempt: impl Fn(PeerId) -> bool,
    reputation: impl Fn(PeerId) -> Reputation,
) -> Option<I> {
    let dialled: Vec<_> = links
        .filter(|(_, link)| link.is_established_outbound())
        .collect();
    if dialled.len() <= target {
        return None;
    }
    let may_go = |link: &ConnectionState| {
        now.saturating_duration_since(link.connected_at) >= SUCCESS_DURATION
            && !is_exempt(link.peer)
    };
    let worst = dialled
        .iter()
        .filter(|(_, link)| may_go(link))
        .min_by_key(|(_, link)| (reputation(link.peer), std::cmp::Reverse(link.connected_at)));
    worst.map(|(id, _)| *id)
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::PublicKey;

    use super::*;

    fn peer(number: u8) -> PeerId {
        PeerId::new(PublicKey::new([number; 32]))
    }

    fn link(number: u8, since: Instant) -> ConnectionState {
        let mut link = ConnectionState::new(
            peer(number),
            ([127, 0, 0, 1], 1).into(),
            Direction::Outbound,
        );
        link.connected_at = since;
        link.is_handshake_done = true;
        link
    }

    #[test]
    fn only_outbound_connections_after_the_handshake_count() {
        let mut links = [1, 2, 3].map(|number| link(number, Instant::now()));
        assert!(has_enough_outbound(links.iter(), 3));
        assert!(!has_enough_outbound(links.iter(), 4));
        links[0].direction = Direction::Inbound;
        assert!(!has_enough_outbound(links.iter(), 3));
        assert!(has_enough_outbound(links.iter(), 2));
        links[1].is_handshake_done = false;
        assert!(!has_enough_outbound(links.iter(), 2));
    }

    #[test]
    fn worst_excess_peer_is_closed_but_no_validator() {
        let begin = Instant::now();
        let now = begin + Duration::from_secs(100);
        let links = || {
            let second = |number: u8| begin + Duration::from_secs(u64::from(number));
            (1..=5).map(move |number| (number, link(number, second(number))))
        };
        let choose = |target, exempt: &[u8], bad: u8| {
            let is_exempt = |peer: PeerId| exempt.contains(&peer.get().as_bytes()[0]);
            let reputation = |peer: PeerId| {
                Reputation::new(if peer.get().as_bytes()[0] == bad {
                    -9
                } else {
                    0
                })
            };
            excess_connection(links(), target, now, is_exempt, reputation)
        };
        assert_eq!(choose(5, &[], 0), None);
        assert_eq!(choose(4, &[], 0), Some(5));
        assert_eq!(choose(4, &[5], 0), Some(4));
        assert_eq!(choose(4, &[], 2), Some(2));
        assert_eq!(choose(4, &[1, 2, 3, 4, 5], 2), None);
        let young = excess_connection(links(), 4, begin, |_| false, |_| Reputation::new(0));
        assert_eq!(young, None);
    }

    #[test]
    fn connections_without_handshake_and_to_foreign_peers_expire() {
        let begin = Instant::now();
        let mut link = link(1, begin);
        let after = |seconds| begin + Duration::from_secs(seconds);
        assert!(!link.is_expired(after(100)));
        link.is_handshake_done = false;
        assert!(!link.is_expired(after(9)) && link.is_expired(after(10)));
        link.foreign_since = Some(after(1));
        assert!(!link.is_expired(after(5)));
        link.is_identify_sent = true;
        assert!(!link.is_expired(after(2)) && link.is_expired(after(3)));
    }
}
