//! Rate limits for the requests and messages of each peer.
//!
//! Each budget has a rate and a burst (generic cell rate algorithm): it is stored as the
//! time at which all usage so far would be allowed at the rate.

use std::collections::BTreeMap;

use pyralog_consensus::Tick;
use pyralog_p2p::PeerId;
use pyralog_primitives::ByteCount;
use pyralog_primitives::block::BLOCK_BYTES_MAX;

/// Maximum number of peers. The network has a limit too.
const PEER_COUNT_MAX: usize = 1024;
/// Minimum interval at which a peer that is behind is sent the local height.
const STATUS_INTERVAL_MICROS: u64 = 50_000;
/// Number of bytes that a peer is served per second. Too low: a peer that lacks the
/// largest blocks does not get them in time. Too high: peers that repeat their requests
/// keep the node busy.
const SERVED_BYTES_PER_SECOND: u64 = BLOCK_BYTES_MAX as u64;
/// Burst: two of the largest blocks at once.
const SERVED_BURST_MICROS: u64 = 2_000_000;
/// Minimum cost of a response with final blocks in the budget of a peer. Too low: one
/// peer keeps the disk busy. Too high: a syncing node has to wait.
pub(crate) const SERVED_BYTES_MIN: u64 = 512 * 1024;

/// Cost of a request, besides the length of the response.
const REQUEST_COST_BYTES: u64 = 4 * 1024;
/// Number of consensus messages that a peer may send per second, besides those for each
/// final block. Too low: a peer that sends messages of many rounds is reported. Too high: a
/// peer that repeats messages makes the node verify more signatures.
const MESSAGES_PER_SECOND: u64 = 256;
/// Number of further messages that a peer may send for each final block. Too low: peers are
/// reported if the network finalizes hundreds of blocks per second.
const MESSAGES_PER_BLOCK: u64 = 8;
/// Time after which a peer may send another message.
const MESSAGE_MICROS: u64 = 1_000_000 / MESSAGES_PER_SECOND;
/// Burst. It exceeds the capacity of the queues at both ends and of the link, so that no
/// peer is reported because this node has not read for a while.
const MESSAGES_BURST_MICROS: u64 = 24_000_000;

/// The budgets of all peers.
#[derive(Debug, Default)]
pub(crate) struct PeerBudgets(BTreeMap<PeerId, PeerBudget>);

#[derive(Debug, Default)]
struct PeerBudget {
    status_sent_at: Option<Tick>,
    response_budget_used_until: Tick,
    message_budget_used_until: Tick,
}

impl PeerBudgets {
    pub(crate) fn add(&mut self, peer: PeerId) {
        if self.0.len() < PEER_COUNT_MAX {
            self.0.entry(peer).or_default();
        }
    }

    pub(crate) fn remove(&mut self, peer: PeerId) {
        self.0.remove(&peer);
    }

    pub(crate) fn is_known(&self, peer: &PeerId) -> bool {
        self.0.contains_key(peer)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = PeerId> + '_ {
        self.0.keys().copied()
    }

    /// Reports whether a peer that is behind should be sent the local height now.
    pub(crate) fn may_send_status(&mut self, peer: PeerId, now: Tick) -> bool {
        let Some(peer) = self.0.get_mut(&peer) else {
            return false;
        };
        let since = peer.status_sent_at.map(|at| now.get() - at.get());
        let may = since.is_none_or(|since| since >= STATUS_INTERVAL_MICROS);
        if may {
            peer.status_sent_at = Some(now);
        }
        may
    }

    /// Reports whether the budget of a peer permits a request, and charges it.
    pub(crate) fn try_charge_request(&mut self, peer: PeerId, now: Tick) -> bool {
        let Some(known) = self.0.get(&peer) else {
            return false;
        };
        let may = known
            .response_budget_used_until
            .get()
            .saturating_sub(now.get())
            < SERVED_BURST_MICROS;
        if may {
            self.charge_response(peer, REQUEST_COST_BYTES, now);
        }
        may
    }

    /// Like [`Self::try_charge_request`], for a request for final blocks.
    pub(crate) fn try_charge_blocks(&mut self, peer: PeerId, now: Tick) -> bool {
        let may = self.try_charge_request(peer, now);
        if may {
            self.charge_response(peer, SERVED_BYTES_MIN, now);
        }
        may
    }

    /// Charges the rest of a response with final blocks. Its length is known only once it was sent.
    pub(crate) fn on_served(&mut self, peer: PeerId, bytes: ByteCount, now: Tick) {
        self.charge_response(peer, bytes.get().saturating_sub(SERVED_BYTES_MIN), now);
    }

    /// Charges a response to the budget of a peer.
    pub(crate) fn charge_response(&mut self, peer: PeerId, bytes: u64, now: Tick) {
        if let Some(peer) = self.0.get_mut(&peer) {
            let micros = bytes.saturating_mul(1_000_000) / SERVED_BYTES_PER_SECOND;
            let from = peer.response_budget_used_until.max(now).get();
            peer.response_budget_used_until = Tick::new(from.saturating_add(micros));
        }
    }

    /// Credits each peer with the messages of a final block.
    pub(crate) fn on_finalized(&mut self) {
        for peer in self.0.values_mut() {
            let until = peer.message_budget_used_until.get();
            let credit = MESSAGES_PER_BLOCK * MESSAGE_MICROS;
            peer.message_budget_used_until = Tick::new(until.saturating_sub(credit));
        }
    }

    /// Counts a consensus message. Returns whether it exceeds the rate; then the budget is
    /// reset.
    pub(crate) fn exceeds_message_rate(&mut self, peer: PeerId, now: Tick) -> bool {
        let Some(peer) = self.0.get_mut(&peer) else {
            return false;
        };
        let from = peer.message_budget_used_until.max(now).get();
        let until = from.saturating_add(MESSAGE_MICROS);
        let exceeds = until.saturating_sub(now.get()) > MESSAGES_BURST_MICROS;
        peer.message_budget_used_until = if exceeds { now } else { Tick::new(until) };
        exceeds
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::PublicKey;

    use super::*;

    #[test]
    fn message_rate_limit_is_exceeded_by_a_flood_and_not_by_a_steady_peer() {
        let peer = |number| PeerId::new(PublicKey::new([number; 32]));
        let mut peers = PeerBudgets::default();
        peers.add(peer(1));
        peers.add(peer(2));
        let burst = MESSAGES_BURST_MICROS * MESSAGES_PER_SECOND / 1_000_000;
        let now = Tick::new(7);
        let mut sent = 0;
        while !peers.exceeds_message_rate(peer(1), now) {
            sent += 1;
        }
        // The time for one message is rounded down.
        assert!((burst..burst + 4).contains(&sent), "{sent}");
        assert!(
            !peers.exceeds_message_rate(peer(1), now),
            "the budget is reset"
        );
        for number in 0..10 * burst {
            let now = Tick::new(number * 1_000_000 / MESSAGES_PER_SECOND);
            assert!(!peers.exceeds_message_rate(peer(2), now));
        }
        assert!(!peers.exceeds_message_rate(peer(3), now), "unknown peer");
    }

    /// 1,000 blocks per second, each with a proposal, two votes and a repeated message.
    #[test]
    fn fast_blocks_do_not_exceed_the_message_rate() {
        let peer = PeerId::new(PublicKey::new([1; 32]));
        let mut peers = PeerBudgets::default();
        peers.add(peer);
        for block in 0..200_000 {
            for _ in 0..4 {
                let now = Tick::new(block * 1_000);
                assert!(!peers.exceeds_message_rate(peer, now), "block {block}");
            }
            peers.on_finalized();
        }
    }
}
