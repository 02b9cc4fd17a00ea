//! Tells a slow peer from a slow link.
//!
//! While the next block is overdue, the node requests a few old blocks from an idle peer. On a slow link, that response
//! shares the bandwidth with the others. If it is far faster than another peer in the same time, that peer is the slow part.

use std::collections::BTreeMap;

use pyralog_consensus::Tick;
use pyralog_p2p::PeerId;
use pyralog_primitives::{BlockCount, ByteCount, Height};

use super::message::{RESPONSE_BLOCK_COUNT_MAX, RequestId};
use super::sync::GetBlocks;

/// Minimum interval of probes. Too low: they slow each other. Too high: it takes long to find one honest peer.
const INTERVAL_MICROS: u64 = 1_000_000;
/// Time after which a peer that was not faster is probed again. Too low: probes fill a slow link. Too high: a peer that was
/// briefly slow does not help.
const RETRY_MICROS: u64 = 120_000_000;
/// Minimum requested length. Too low: the round trip decides. Too high: probes fill a slow link.
const BYTES_MIN: u64 = 32 * 1024;
/// Factor by which a response must be faster. Too low: the unfairness of TCP looks like a slow peer. Too high: a peer can be slow.
const SPEED_FACTOR: u64 = 4;

#[derive(Debug, Default)]
struct Peer {
    received_bytes: u64,
    next_probe: Tick,
    /// Open probe, with the received bytes of the other senders at its start.
    open: Option<(RequestId, Vec<(PeerId, u64)>)>,
}

#[derive(Debug)]
pub(super) struct Probes {
    /// Bounded by the connections.
    peers: BTreeMap<PeerId, Peer>,
    next_probe: Tick,
    /// Start of a run of short blocks, and their average length.
    short_blocks: (Height, u64),
}

impl Probes {
    pub(super) const fn new() -> Self {
        Self {
            peers: BTreeMap::new(),
            next_probe: Tick::new(0),
            short_blocks: (Height::FIRST, 512),
        }
    }

    pub(super) fn on_disconnected(&mut self, peer: PeerId) {
        self.peers.remove(&peer);
    }

    pub(super) fn on_receiving(&mut self, peer: PeerId, bytes: u64) {
        self.peers.entry(peer).or_default().received_bytes += bytes;
    }

    /// Remembers verified blocks as the subject of probes, if they suit.
    pub(super) fn on_verified(
        &mut self,
        blocks: impl ExactSizeIterator<Item = (Height, u64)> + Clone,
    ) {
        let (count, sum) = (
            blocks.len() as u64,
            blocks.clone().map(|(_, bytes)| bytes).sum::<u64>(),
        );
        if let Some((height, _)) = blocks
            .into_iter()
            .next()
            .filter(|(_, bytes)| *bytes <= BYTES_MIN && sum >= BYTES_MIN)
        {
            self.short_blocks = (height, (sum / count).max(1));
        }
    }

    /// Returns a probe to one of the idle peers with their heights, if one is due. It takes the link for half a second.
    pub(super) fn poll(
        &mut self,
        request: RequestId,
        idle: &[(PeerId, Height)],
        senders: &[PeerId],
        link_rate: u64,
        now: Tick,
    ) -> Option<GetBlocks> {
        let (from, block_bytes) = self.short_blocks;
        let is_due = |peer: &PeerId| {
            self.peers
                .get(peer)
                .is_none_or(|peer| peer.next_probe <= now)
        };
        let &(to, claimed) = idle
            .iter()
            .find(|(peer, claimed)| now >= self.next_probe && is_due(peer) && *claimed >= from)?;
        let before = senders
            .iter()
            .map(|sender| (*sender, self.received_bytes(*sender)))
            .collect();
        let peer = self.peers.entry(to).or_default();
        (peer.next_probe, peer.open) =
            (Tick::new(now.get() + RETRY_MICROS), Some((request, before)));
        self.next_probe = Tick::new(now.get() + INTERVAL_MICROS);
        let bytes = BYTES_MIN.max(link_rate / 2);
        let count = bytes
            .div_ceil(block_bytes)
            .min(RESPONSE_BLOCK_COUNT_MAX as u64)
            .min(claimed.get() - from.get() + 1);
        Some(GetBlocks {
            to,
            request,
            from,
            count: BlockCount::new(count),
            bytes_max: ByteCount::new(bytes),
        })
    }

    /// Returns the peers that a response has outpaced; `None` if it belongs to no probe.
    pub(super) fn on_response(
        &mut self,
        from: PeerId,
        id: RequestId,
        bytes: u64,
        now: Tick,
    ) -> Option<Vec<PeerId>> {
        let (_, before) = self
            .peers
            .get_mut(&from)?
            .open
            .take_if(|(open, _)| *open == id)?;
        let is_outpaced = |(peer, before): &(PeerId, u64)| {
            bytes >= BYTES_MIN / 2
                && self.received_bytes(*peer).saturating_sub(*before) * SPEED_FACTOR < bytes
        };
        let slow: Vec<_> = before
            .into_iter()
            .filter(is_outpaced)
            .map(|(peer, _)| peer)
            .collect();
        if !slow.is_empty() {
            self.peers.get_mut(&from)?.next_probe = now;
        }
        Some(slow)
    }

    fn received_bytes(&self, peer: PeerId) -> u64 {
        self.peers.get(&peer).map_or(0, |peer| peer.received_bytes)
    }
}
