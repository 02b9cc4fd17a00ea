//! Peers with their claimed heights, and the choice of a peer for each request.

use std::collections::BTreeMap;

use pyralog_consensus::Tick;
use pyralog_p2p::MESSAGE_BYTES_MAX;
use pyralog_p2p::PeerId;
use pyralog_primitives::Height;

use super::message::RESPONSE_BYTES_MAX;
use crate::block_sync::sync::PEER_REQUEST_COUNT_MAX;

/// Maximum number of peers. The network has a limit too.
const PEER_COUNT_MAX: usize = 1024;
/// Retry delay for a peer that did not respond. Too low: a malicious peer delays a syncing
/// node. Too high: a peer that was only slow is not used.
pub(crate) const RETRY_DELAY_MICROS: u64 = 10_000_000;
/// Retry delay after a `Busy` response, or a skipped request.
pub(crate) const BUSY_RETRY_DELAY_MICROS: u64 = 1_000_000;
/// Maximum number of consecutive failures after which the claimed height of a peer still
/// counts. Too low: one late response makes a node report that it is up to date. Too high:
/// a false claim counts for longer.
const TOLERATED_FAILURE_COUNT_MAX: u32 = 1;

/// Length of the first response that a peer is asked for. Too low: a fast link is idle for some round trips. Too high: a slow
/// one delays the first block.
const REQUEST_BYTES_FIRST: u64 = 64 * 1024;

/// Minimum requested length. Too low: more requests. Too high: very slow links take long for each.
const REQUEST_BYTES_MIN: u64 = 16 * 1024;

/// Maximum requested length. Too low: more requests. Too high: fewer peers share the load.
const REQUEST_BYTES_MAX: u64 = RESPONSE_BYTES_MAX.get() / 2;

/// Time that a response should take. Too low: distant peers get small requests. Too high: later blocks wait for longer.
const RESPONSE_TARGET_MICROS: u64 = 1_000_000;

/// Number of bytes after the last response of a peer from which further ones are no progress.
const PROGRESS_BYTES_MAX: u64 = 2 * MESSAGE_BYTES_MAX as u64;

/// All connected peers.
#[derive(Debug, Default)]
pub(crate) struct Peers(BTreeMap<PeerId, Peer>);

#[derive(Debug, Default)]
struct Peer {
    /// Highest block that it claims to have.
    claimed_height: Option<Height>,
    retry_at: Tick,
    /// Number of consecutive requests without valid blocks in response.
    failures: u32,
    /// Number of all failures since it connected.
    total_failures: u32,
    /// Length of the responses that it is asked for.
    request_bytes: u64,
    /// Bytes since its last progress.
    new_bytes: u64,
    /// Bytes since its last response.
    unanswered_bytes: u64,
    /// Set if it has delivered blocks since it connected.
    has_delivered: bool,
    /// Set if its last response contained fewer blocks than fit.
    sent_short_response: bool,
    /// Number of the last request to it.
    last_request_number: u64,
}

impl Peers {
    pub(crate) fn add(&mut self, peer: PeerId) {
        if self.0.len() < PEER_COUNT_MAX {
            self.0.entry(peer).or_insert_with(|| Peer {
                request_bytes: REQUEST_BYTES_FIRST,
                ..Peer::default()
            });
        }
    }

    pub(crate) fn remove(&mut self, peer: PeerId) {
        self.0.remove(&peer);
    }

    pub(crate) fn on_status(&mut self, peer: PeerId, height: Height) {
        if let Some(peer) = self.0.get_mut(&peer) {
            peer.claimed_height = peer.claimed_height.max(Some(height));
        }
    }

    /// Reports whether any peer has announced its height.
    pub(crate) fn has_any_peer_height(&self) -> bool {
        self.0.values().any(|peer| peer.claimed_height.is_some())
    }

    /// Reports whether there are peers, and all have announced their heights.
    pub(crate) fn has_all_peer_heights(&self) -> bool {
        !self.0.is_empty() && self.0.values().all(|peer| peer.claimed_height.is_some())
    }

    /// Returns the highest claimed height of the peers that may get a request now.
    pub(crate) fn highest_available(&self, now: Tick) -> Option<Height> {
        let available = self.0.values().filter(|peer| peer.retry_at <= now);
        available.filter_map(|peer| peer.claimed_height).max()
    }

    /// Returns the highest claimed height of the peers without repeated failures.
    pub(crate) fn highest_credible(&self) -> Option<Height> {
        let credible = self.0.values();
        let credible = credible.filter(|peer| peer.failures <= TOLERATED_FAILURE_COUNT_MAX);
        credible.filter_map(|peer| peer.claimed_height).max()
    }

    /// Chooses a peer for a request that starts at this height, and returns its claimed
    /// height. Peers are compared by number of failures, then by whether they have
    /// delivered blocks, then by number of open requests. A peer that has failed gets one
    /// request at a time.
    ///
    /// All later blocks wait for the next one (`is_next`). So it is requested from a peer
    /// that has delivered blocks, if one is available, even beyond the limit of open
    /// requests. Otherwise peers could delay the sync by claiming the next block and
    /// disconnecting, one after the other. Repeated failures end this preference.
    pub(crate) fn choose_peer(
        &self,
        height: Height,
        is_next: bool,
        now: Tick,
        open_count: impl Fn(&PeerId) -> usize,
    ) -> Option<(PeerId, Height)> {
        let able = self.0.iter().filter_map(|(id, peer)| {
            let claimed = peer.claimed_height.filter(|claimed| *claimed >= height)?;
            let open = open_count(id);
            let is_preferred =
                is_next && peer.has_delivered && peer.failures <= TOLERATED_FAILURE_COUNT_MAX;
            let open_max = if peer.failures == 0 {
                PEER_REQUEST_COUNT_MAX
            } else {
                1
            };
            let is_able = peer.retry_at <= now && open < open_max + usize::from(is_preferred);
            let order = (
                (
                    peer.failures,
                    !peer.has_delivered,
                    peer.total_failures,
                    peer.sent_short_response,
                ),
                (open, peer.last_request_number),
            );
            is_able.then_some(((!is_preferred, order), *id, claimed))
        });
        able.min().map(|(_, id, claimed)| (id, claimed))
    }

    pub(crate) fn on_request(&mut self, peer: PeerId, number: u64) {
        if let Some(peer) = self.0.get_mut(&peer) {
            peer.last_request_number = number;
        }
    }

    /// Returns the peers that claim a height, with their claims: the most reliable first.
    pub(crate) fn claiming(&self, height: Height) -> Vec<(PeerId, Height)> {
        let mut peers: Vec<_> = self
            .0
            .iter()
            .filter(|(_, peer)| peer.claimed_height >= Some(height))
            .collect();
        peers.sort_by_key(|(_, peer)| (peer.failures, !peer.has_delivered));
        peers
            .into_iter()
            .filter_map(|(id, peer)| Some((*id, peer.claimed_height?)))
            .collect()
    }

    /// Returns the length of the responses that a peer is asked for.
    pub(crate) fn request_bytes(&self, peer: PeerId) -> u64 {
        self.0
            .get(&peer)
            .map_or(REQUEST_BYTES_FIRST, |peer| peer.request_bytes)
    }

    /// Counts bytes of a peer. Returns whether they complete `progress_bytes`.
    pub(crate) fn on_receiving(&mut self, peer: PeerId, bytes: u64, progress_bytes: u64) -> bool {
        let Some(peer) = self.0.get_mut(&peer) else {
            return false;
        };
        peer.new_bytes += bytes;
        peer.unanswered_bytes += bytes;
        let is_progress =
            peer.new_bytes >= progress_bytes && peer.unanswered_bytes <= PROGRESS_BYTES_MAX;
        if is_progress {
            peer.new_bytes = 0;
        }
        is_progress
    }

    /// Adapts the requests of a peer to a response that has taken this long: by at most a factor of two.
    pub(crate) fn adapt_requests(&mut self, peer: PeerId, bytes: u64, micros: u64) {
        let Some(peer) = self.0.get_mut(&peer) else {
            return;
        };
        peer.unanswered_bytes = 0;
        // A short response that was fast says nothing about longer ones.
        if micros > RESPONSE_TARGET_MICROS || bytes >= peer.request_bytes / 2 {
            let fitting = bytes
                .max(peer.request_bytes)
                .saturating_mul(RESPONSE_TARGET_MICROS)
                / micros.max(1);
            peer.request_bytes = fitting
                .clamp(peer.request_bytes / 2, peer.request_bytes * 2)
                .clamp(REQUEST_BYTES_MIN, REQUEST_BYTES_MAX);
        }
    }

    /// Handles a response with blocks, even a late one.
    pub(crate) fn on_success(&mut self, peer: PeerId, sent_short_response: bool) {
        if let Some(peer) = self.0.get_mut(&peer) {
            peer.retry_at = Tick::default();
            peer.failures = 0;
            peer.has_delivered = true;
            peer.sent_short_response = sent_short_response;
        }
    }

    /// Handles a request without valid blocks in response. The peer gets no further request
    /// until the retry delay has passed.
    pub(crate) fn on_failure(&mut self, peer: PeerId, now: Tick, retry_micros: u64) {
        if let Some(peer) = self.0.get_mut(&peer) {
            let retry_at = Tick::new(now.get().saturating_add(retry_micros));
            peer.retry_at = peer.retry_at.max(retry_at);
            peer.failures = peer.failures.saturating_add(1);
            peer.total_failures = peer.total_failures.saturating_add(1);
        }
    }
}
