//! Block sync state machine.
//!
//! ```text
//!   next ▼                                                        ▼ claimed height
//!        ├─ ready ─┤├─ verifying ─┤├─ requested ─┤├─ requested ─┤── missing ──┤
//!   take ◀┘                          from one peer  from another
//! ```

use std::collections::BTreeMap;
use std::collections::BTreeSet;

use pyralog_consensus::Tick;
use pyralog_p2p::PeerId;
use pyralog_primitives::{BlockCount, ByteCount, Height};

use super::link::Link;
use crate::block_sync::message::{
    RESPONSE_BLOCK_COUNT_MAX, RESPONSE_BYTES_MAX, RequestId, SyncMessage,
};
use crate::block_sync::peers::{BUSY_RETRY_DELAY_MICROS, Peers, RETRY_DELAY_MICROS};
use crate::block_sync::probes::Probes;

/// Time without progress after which the blocks are requested from another peer. A late response still counts. Too low: a
/// distant peer is given up. Too high: a silent peer delays all later blocks.
const RESPONSE_TIMEOUT_MICROS: u64 = 1_000_000;

/// The same while the link is busy, so that the response may wait behind others. Too low: a slow link carries blocks twice. Too
/// high: a silent peer delays later blocks.
const BUSY_LINK_TIMEOUT_MICROS: u64 = 4_000_000;

/// Age of the request for the next block from which idle peers are probed. Too low: probes fill a slow link. Too high: a peer that
/// sends slowly delays all later blocks.
const PROBE_DELAY_MICROS: u64 = 3_000_000;

/// Maximum number of open requests to one peer, besides one for the next block. Too low: the
/// link is idle between responses. Too high: one peer gets requests that others could serve
/// sooner.
pub const PEER_REQUEST_COUNT_MAX: usize = 2;
/// Maximum number of timed-out requests to one peer whose responses still count. Too low:
/// late responses of slow peers are dropped. Too high: silent peers take memory.
const LATE_REQUEST_COUNT_MAX: usize = 2;
/// Maximum number of requested, verifying and ready bytes. An open request counts as the
/// longest response of several blocks. Too low: fewer peers get requests at the same time.
/// Too high: memory.
const BUFFERED_BYTES_MAX: u64 = 8 * RESPONSE_BYTES_MAX.get();
/// Maximum distance of a requested block from the next one. Too low: small blocks are
/// requested from few peers at the same time. Too high: more memory.
const WINDOW_COUNT_MAX: u64 = 2_048;
/// Assumed length of a block before any has arrived.
const INITIAL_BLOCK_BYTES: u64 = 4 * 1024;
/// Assumed memory of a block besides its transactions.
const BLOCK_OVERHEAD_BYTES: u64 = 2 * 1024;

/// A request to send.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GetBlocks {
    /// The peer.
    pub to: PeerId,
    /// Id of the request.
    pub request: RequestId,
    /// The first height.
    pub from: Height,
    /// Maximum number of blocks.
    pub count: BlockCount,
    /// Maximum length of the response, unless it has only one block.
    pub bytes_max: ByteCount,
}

impl From<GetBlocks> for SyncMessage {
    fn from(get: GetBlocks) -> Self {
        Self::GetBlocks {
            request: get.request,
            from: get.from,
            count: get.count,
            bytes_max: get.bytes_max,
        }
    }
}

/// State of a block. A height without a state is missing.
#[derive(Debug)]
enum BlockState<T> {
    Requested(RequestId),
    /// The response to this request is being verified; it should contain the block.
    Verifying(RequestId),
    Ready(ReadyBlock<T>),
}

/// A verified block.
#[derive(Debug)]
struct ReadyBlock<T> {
    block: T,
    /// Peer that sent it.
    peer: PeerId,
    bytes: u64,
}

#[derive(Debug)]
struct Request {
    peer: PeerId,
    from: Height,
    count: u64,
    bytes_max: u64,
    sent_at: Tick,
    /// Time of the request, of the response before it, or of its last progress.
    active_at: Tick,
    /// Time from the request to its response.
    response_micros: u64,
    state: RequestState,
    /// Set if the peer has responded to a later request.
    is_overtaken: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum RequestState {
    /// The peer has not responded, and the timeout has not passed.
    Open { deadline: Tick },
    /// The request has timed out. A response still counts.
    Late,
    /// The response, of this length, is being verified.
    Verifying { bytes: u64 },
    /// The rest of the response, of this length, waits until its validators are known.
    Deferred { bytes: u64 },
}

/// Fetches blocks in order. See the [module](super). `T` is a verified block.
#[derive(Debug)]
pub struct BlockSync<T> {
    peers: Peers,
    link: Link,
    probes: Probes,
    /// Lowest height that was neither returned nor finalized without sync.
    next_height: Height,
    /// Blocks that are requested, being verified or ready.
    blocks: BTreeMap<Height, BlockState<T>>,
    requests: BTreeMap<RequestId, Request>,
    ready_bytes: u64,
    /// Moving average of the length of a block.
    average_block_bytes: u64,
    last_request: RequestId,
    request_count: u64,
}

impl<T> BlockSync<T> {
    /// Creates a state machine whose first request has the id after `last`. Ids of an
    /// earlier process must not be reused.
    pub fn new(last: RequestId) -> Self {
        Self {
            peers: Peers::default(),
            link: Link::default(),
            probes: Probes::new(),
            next_height: Height::FIRST,
            blocks: BTreeMap::new(),
            requests: BTreeMap::new(),
            ready_bytes: 0,
            average_block_bytes: INITIAL_BLOCK_BYTES,
            last_request: last,
            request_count: 0,
        }
    }

    /// Adds a peer.
    pub fn on_connected(&mut self, peer: PeerId) {
        self.peers.add(peer);
    }

    /// Removes a peer. The blocks that were requested from it are missing again.
    pub fn on_disconnected(&mut self, peer: PeerId) {
        self.peers.remove(peer);
        self.probes.on_disconnected(peer);
        let is_theirs = |request: &Request| request.peer == peer && !request.is_verifying();
        self.remove_requests(|_, request| is_theirs(request));
    }

    /// Records the height that a peer announces.
    pub fn on_status(&mut self, peer: PeerId, height: Height) {
        self.peers.on_status(peer, height);
    }

    /// Reports whether any peer has announced its height.
    pub fn has_any_peer_height(&self) -> bool {
        self.peers.has_any_peer_height()
    }

    /// Reports whether there are peers, and all have announced their heights.
    pub fn has_all_peer_heights(&self) -> bool {
        self.peers.has_all_peer_heights()
    }

    /// Returns the highest claimed height of the peers that may get a request now.
    pub fn highest_available(&self, now: Tick) -> Option<Height> {
        self.peers.highest_available(now)
    }

    /// Returns the height of the chain: the highest that a certificate of a ready block
    /// proves, or that a peer without repeated failures claims.
    pub fn highest_known_height(&self) -> Height {
        let mut latest = self.blocks.iter().rev();
        let proved = latest.find(|(_, state)| matches!(state, BlockState::Ready(_)));
        let proved = proved.map(|(height, _)| *height);
        proved
            .max(self.peers.highest_credible())
            .unwrap_or_default()
    }

    /// Reports whether the block of this height is ready or being verified.
    pub fn has_block(&self, height: Height) -> bool {
        height >= self.next_height
            && matches!(
                self.blocks.get(&height),
                Some(BlockState::Verifying(_) | BlockState::Ready(_))
            )
    }

    /// Reports whether no request is open and no response is being verified.
    pub fn is_idle(&self) -> bool {
        let mut requests = self.requests.values();
        !requests.any(|request| request.deadline().is_some() || request.is_verifying())
    }

    /// Drops blocks below `next`, which are final by now.
    pub fn advance(&mut self, next: Height) {
        self.next_height = self.next_height.max(next);
        while let Some(lowest) = self.blocks.first_entry()
            && *lowest.key() < self.next_height
        {
            if let BlockState::Ready(ready) = lowest.remove() {
                self.ready_bytes -= ready.bytes;
            }
        }
    }

    /// Returns the requests that are due. They count as sent.
    pub fn poll_requests(&mut self, now: Tick) -> Vec<GetBlocks> {
        let mut requests = Vec::new();
        let Some(highest) = self.peers.highest_available(now) else {
            return requests;
        };
        while let Some((from, count)) = self.first_missing(highest)
            && let Some((peer, claimed)) = self.choose_peer(from, now)
            && self.has_capacity(peer, from, count, highest)
        {
            let claimed = claimed.get() - from.get() + 1;
            let count = count.min(self.target_block_count(peer)).min(claimed);
            requests.push(self.create_request(peer, from, count, now));
        }
        requests.extend(self.poll_probe(now));
        requests
    }

    /// Returns a probe, if the next block is overdue.
    fn poll_probe(&mut self, now: Tick) -> Option<GetBlocks> {
        let overdue: Vec<_> = self
            .requests
            .values()
            .filter(|request| {
                request.deadline().is_some()
                    && request.sent_at.get() + PROBE_DELAY_MICROS <= now.get()
            })
            .collect();
        if !overdue
            .iter()
            .any(|request| request.from <= self.next_height)
        {
            return None;
        }
        let mut senders: Vec<_> = overdue.iter().map(|request| request.peer).collect();
        senders.sort_unstable();
        senders.dedup();
        let mut idle = self.peers.claiming(self.next_height);
        idle.retain(|(peer, _)| {
            !self
                .requests
                .values()
                .any(|request| request.peer == *peer && !request.has_response())
        });
        let probe = self.probes.poll(
            self.last_request.next(),
            &idle,
            &senders,
            self.link.rate(),
            now,
        )?;
        self.last_request = probe.request;
        Some(probe)
    }

    fn choose_peer(&self, height: Height, now: Tick) -> Option<(PeerId, Height)> {
        let is_next = height == self.next_height;
        self.peers
            .choose_peer(height, is_next, now, |peer| self.open_request_count(peer))
    }

    fn create_request(&mut self, to: PeerId, from: Height, count: u64, now: Tick) -> GetBlocks {
        // A peer sends its responses one after the other.
        let open = self.requests.values().filter(|one| one.peer == to);
        let before = open.filter_map(Request::deadline).max();
        let deadline = timeout_after(before.map_or(now, |before| before.max(now)));
        self.last_request = self.last_request.next();
        self.request_count += 1;
        self.peers.on_request(to, self.request_count);
        let (request, bytes_max) = (self.last_request, self.peers.request_bytes(to));
        self.requests.insert(
            request,
            Request {
                peer: to,
                from,
                count,
                bytes_max,
                sent_at: now,
                active_at: now,
                response_micros: 0,
                state: RequestState::Open { deadline },
                is_overtaken: false,
            },
        );
        for height in heights(from, count) {
            self.blocks.insert(height, BlockState::Requested(request));
        }
        GetBlocks {
            to,
            request,
            from,
            count: BlockCount::new(count),
            bytes_max: ByteCount::new(bytes_max),
        }
    }

    /// Returns the number of blocks in a response of the length that a peer is asked for.
    fn target_block_count(&self, peer: PeerId) -> u64 {
        let count =
            self.peers.request_bytes(peer) / self.average_block_bytes.max(BLOCK_OVERHEAD_BYTES);
        count.clamp(1, RESPONSE_BLOCK_COUNT_MAX as u64)
    }

    /// Reports whether the limits permit a request. They always permit one for the next
    /// block.
    fn has_capacity(&self, peer: PeerId, from: Height, count: u64, highest: Height) -> bool {
        let end = from.get().saturating_add(count);
        // Avoids many small requests at the end of the window. At the end of the chain,
        // small requests are necessary.
        let is_cut = end >= self.window_end() && end <= highest.get();
        let is_worth_it = !is_cut || count >= self.target_block_count(peer);
        from == self.next_height
            || is_worth_it && self.buffered_bytes() + RESPONSE_BYTES_MAX.get() <= BUFFERED_BYTES_MAX
    }

    const fn window_end(&self) -> u64 {
        self.next_height.get().saturating_add(WINDOW_COUNT_MAX)
    }

    fn buffered_bytes(&self) -> u64 {
        let bytes = self.requests.values().map(|request| match request.state {
            RequestState::Open { .. } => RESPONSE_BYTES_MAX.get(),
            RequestState::Late => 0,
            RequestState::Verifying { bytes } | RequestState::Deferred { bytes } => bytes,
        });
        bytes.sum::<u64>() + self.ready_bytes
    }

    fn open_request_count(&self, peer: &PeerId) -> usize {
        let theirs = self.requests.values().filter(|one| one.peer == *peer);
        // Deferred ones count, or a peer could fill the buffer with blocks that nobody can verify.
        theirs
            .filter(|one| one.deadline().is_some() || one.is_deferred())
            .count()
    }

    /// Returns the lowest missing height, and the number of consecutive missing heights
    /// from there.
    fn first_missing(&self, highest: Height) -> Option<(Height, u64)> {
        let mut from = self.next_height.get();
        let mut present = self
            .blocks
            .range(self.next_height..)
            .map(|(height, _)| height);
        let mut following = present.next();
        while following.is_some_and(|height| height.get() == from) {
            from += 1;
            following = present.next();
        }
        let end = following.map_or(u64::MAX, |height| height.get());
        let end = end.min(highest.get().saturating_add(1));
        let count = end.min(self.window_end()).checked_sub(from);
        let count = count.filter(|count| *count > 0)?;
        Some((Height::new(from), count))
    }

    /// Returns the time at which to call [`Self::expire`].
    pub fn next_deadline(&self) -> Option<Tick> {
        self.requests.values().filter_map(Request::deadline).min()
    }

    /// Counts bytes that have arrived from a peer. If they are enough, its requests get more time.
    pub fn on_receiving(&mut self, peer: PeerId, bytes: ByteCount, now: Tick) {
        let is_awaited = |request: &&Request| !request.has_response();
        let senders: BTreeSet<_> = self
            .requests
            .values()
            .filter(is_awaited)
            .map(|request| request.peer)
            .collect();
        if !senders.contains(&peer) {
            return;
        }
        self.link.on_received(bytes.get(), now);
        self.probes.on_receiving(peer, bytes.get());
        if !self
            .peers
            .on_receiving(peer, bytes.get(), self.link.progress_bytes(senders.len()))
        {
            return;
        }
        self.link.on_progress(now);
        for request in self
            .requests
            .values_mut()
            .filter(|request| request.peer == peer && !request.is_overtaken)
        {
            request.active_at = now;
        }
    }

    /// Marks timed-out requests as late. Their blocks are missing again.
    pub fn expire(&mut self, now: Tick) {
        let is_link_busy = self.link.is_busy(now);
        for request in self
            .requests
            .values_mut()
            .filter(|request| request.deadline().is_some_and(|at| at <= now))
        {
            let timeout = if is_link_busy && !request.is_overtaken {
                BUSY_LINK_TIMEOUT_MICROS
            } else {
                RESPONSE_TIMEOUT_MICROS
            };
            let deadline = Tick::new(request.active_at.get() + timeout).min(timeout_after(now));
            if deadline > now {
                request.state = RequestState::Open { deadline };
            }
        }
        let is_over = |request: &&Request| request.deadline().is_some_and(|at| at <= now);
        let mut delays = BTreeMap::new();
        for request in self.requests.values().filter(is_over) {
            // A peer that has skipped a request is not silent.
            let delay = if request.is_overtaken {
                BUSY_RETRY_DELAY_MICROS
            } else {
                RETRY_DELAY_MICROS
            };
            delays.entry(request.peer).or_insert(delay);
        }
        for (peer, delay) in delays {
            self.peers.on_failure(peer, now, delay);
            self.mark_late(peer);
        }
    }

    /// Marks all requests to a peer as late, and drops the oldest if there are too many.
    fn mark_late(&mut self, peer: PeerId) {
        let theirs = self.requests.iter_mut();
        let theirs = theirs.filter(|(_, one)| one.peer == peer && !one.is_verifying());
        let mut late = Vec::new();
        for (id, request) in theirs {
            request.state = RequestState::Late;
            late.push(*id);
        }
        self.mark_missing(&late);
        let excess = late.len().saturating_sub(LATE_REQUEST_COUNT_MAX);
        for id in &late[..excess] {
            self.requests.remove(id);
        }
    }

    /// Removes requests. Their blocks are missing again.
    fn remove_requests(&mut self, is_closed: impl Fn(&RequestId, &Request) -> bool) {
        let closed = self
            .requests
            .extract_if(.., |id, request| is_closed(id, request));
        let closed: Vec<RequestId> = closed.map(|(id, _)| id).collect();
        self.mark_missing(&closed);
    }

    fn mark_missing(&mut self, requests: &[RequestId]) {
        self.blocks.retain(|_, state| match state {
            BlockState::Requested(request) | BlockState::Verifying(request) => {
                !requests.contains(request)
            }
            BlockState::Ready(_) => true,
        });
    }

    /// Matches a response of this length to its request. Returns the requested heights, if
    /// the response should be verified.
    pub fn on_blocks(
        &mut self,
        peer: PeerId,
        id: RequestId,
        bytes: ByteCount,
        now: Tick,
    ) -> Option<(Height, BlockCount)> {
        if let Some(outpaced) = self.probes.on_response(peer, id, bytes.get(), now) {
            // A peer that has completed its response meanwhile was idle, not slow.
            for slow in outpaced {
                if self.requests.values().any(|request| {
                    request.peer == slow
                        && request.deadline().is_some()
                        && request.sent_at.get() + PROBE_DELAY_MICROS <= now.get()
                }) {
                    self.peers.on_failure(slow, now, RETRY_DELAY_MICROS);
                    self.mark_late(slow);
                }
            }
            return None;
        }
        let request = self.requests.get(&id);
        let request = request.filter(|request| request.peer == peer && !request.has_response())?;
        let (from, count) = (request.from, request.count);
        let was_late = request.state == RequestState::Late;
        self.restart_timeouts(peer, id, now);
        let is_missing = |height: &Height| *height >= self.next_height && !self.has_block(*height);
        let is_needed = heights(from, count).any(|height| is_missing(&height));
        let has_capacity =
            !was_late || from == self.next_height || self.buffered_bytes() <= BUFFERED_BYTES_MAX;
        if !(is_needed && has_capacity) {
            self.remove_requests(|one, _| *one == id);
            return None;
        }
        let missing: Vec<Height> = heights(from, count).filter(is_missing).collect();
        for height in missing {
            self.blocks.insert(height, BlockState::Verifying(id));
        }
        let request = self.requests.get_mut(&id)?;
        request.state = RequestState::Verifying { bytes: bytes.get() };
        request.response_micros = now.get().saturating_sub(request.sent_at.get());
        Some((from, BlockCount::new(count)))
    }

    /// Restarts the timeouts of the requests that have waited behind a response. Earlier ones keep
    /// theirs, or a peer could withhold the next block for as long as it sends later ones.
    fn restart_timeouts(&mut self, peer: PeerId, answered: RequestId, now: Tick) {
        let mut from = now;
        for (id, request) in &mut self.requests {
            if request.peer != peer || request.deadline().is_none() {
                continue;
            }
            request.is_overtaken |= *id < answered;
            if *id > answered {
                request.active_at = now;
                from = timeout_after(from);
                request.state = RequestState::Open { deadline: from };
            }
        }
    }

    /// Handles a `Busy` response. It counts as a failure, and the blocks are missing again.
    pub fn on_busy(&mut self, peer: PeerId, id: RequestId, now: Tick) {
        let request = self.requests.get(&id);
        if request.is_some_and(|request| request.peer == peer && request.deadline().is_some()) {
            self.remove_requests(|one, _| *one == id);
            self.peers.on_failure(peer, now, BUSY_RETRY_DELAY_MICROS);
        }
    }

    /// Stores the valid blocks of a verified response. `is_invalid` is set if an invalid block
    /// follows them. Returns the peer that sent the response.
    pub fn on_verified(
        &mut self,
        id: RequestId,
        good: Vec<(Height, ByteCount, T)>,
        is_invalid: bool,
        now: Tick,
    ) -> Option<PeerId> {
        let request = self.requests.get(&id).filter(|one| one.is_verifying())?;
        let Request {
            peer: from,
            count: asked,
            bytes_max,
            response_micros,
            ..
        } = *request;
        self.probes
            .on_verified(good.iter().map(|(height, bytes, _)| (*height, bytes.get())));
        let (count, sum) = self.store_blocks(from, good);
        // Requested blocks that the response did not contain are missing again.
        self.remove_requests(|one, _| *one == id);
        if let Some(block_bytes) = sum.checked_div(count) {
            self.average_block_bytes = u64::midpoint(self.average_block_bytes, block_bytes);
        }
        if is_invalid || count == 0 {
            self.peers.on_failure(from, now, RETRY_DELAY_MICROS);
            self.mark_late(from);
        } else {
            let sent_short_response = count < asked && sum < bytes_max / 2;
            self.peers.adapt_requests(from, sum, response_micros);
            self.peers.on_success(from, sent_short_response);
        }
        Some(from)
    }

    /// Stores verified blocks. Returns their number and their memory.
    fn store_blocks(&mut self, peer: PeerId, good: Vec<(Height, ByteCount, T)>) -> (u64, u64) {
        let (mut count, mut sum) = (0, 0);
        for (height, bytes, block) in good {
            let bytes = bytes.get() + BLOCK_OVERHEAD_BYTES;
            (count, sum) = (count + 1, sum + bytes);
            let is_ready = matches!(self.blocks.get(&height), Some(BlockState::Ready(_)));
            if height >= self.next_height && !is_ready {
                self.ready_bytes += bytes;
                let ready = ReadyBlock { block, peer, bytes };
                self.blocks.insert(height, BlockState::Ready(ready));
            }
        }
        (count, sum)
    }

    /// Stores the valid blocks of a response whose rest, of this length, cannot be verified yet. The
    /// rest proves nothing, and the peer's score does not change.
    pub fn on_deferred(
        &mut self,
        id: RequestId,
        good: Vec<(Height, ByteCount, T)>,
        rest: ByteCount,
    ) {
        let Some(request) = self.requests.get_mut(&id).filter(|one| one.is_verifying()) else {
            return;
        };
        request.state = RequestState::Deferred { bytes: rest.get() };
        let peer = request.peer;
        self.store_blocks(peer, good);
    }

    /// Reports whether the rest of a response is still deferred. It is dropped if its peer fails or
    /// disconnects.
    pub fn is_deferred(&self, id: RequestId) -> bool {
        self.requests.get(&id).is_some_and(Request::is_deferred)
    }

    /// Records that the deferred rest of a response is being verified.
    pub fn resume(&mut self, id: RequestId) {
        if let Some(request) = self.requests.get_mut(&id)
            && let RequestState::Deferred { bytes } = request.state
        {
            request.state = RequestState::Verifying { bytes };
        }
    }

    /// Drops all ready blocks of a peer if its block of this height is invalid. Returns the peer.
    pub fn reject_if(
        &mut self,
        height: Height,
        now: Tick,
        is_invalid: impl FnOnce(&T) -> bool,
    ) -> Option<PeerId> {
        let peer = match self.blocks.get(&height)? {
            BlockState::Ready(ready) if is_invalid(&ready.block) => ready.peer,
            _ => return None,
        };
        self.blocks.retain(|_, state| match state {
            BlockState::Ready(ready) if ready.peer == peer => {
                self.ready_bytes -= ready.bytes;
                false
            }
            _ => true,
        });
        self.peers.on_failure(peer, now, RETRY_DELAY_MICROS);
        self.mark_late(peer);
        Some(peer)
    }

    /// Returns the block of this height, if it is ready.
    pub fn ready_block(&self, height: Height) -> Option<&T> {
        match self.blocks.get(&height)? {
            BlockState::Ready(ready) => Some(&ready.block),
            _ => None,
        }
    }

    /// Removes and returns the block of this height, if it is ready.
    pub fn take_block(&mut self, height: Height) -> Option<T> {
        self.advance(height);
        if !matches!(self.blocks.get(&height), Some(BlockState::Ready(_))) {
            return None;
        }
        let Some(BlockState::Ready(ready)) = self.blocks.remove(&height) else {
            return None;
        };
        self.ready_bytes -= ready.bytes;
        self.next_height = height.next().unwrap_or(height);
        Some(ready.block)
    }
}

impl Request {
    const fn deadline(&self) -> Option<Tick> {
        match self.state {
            RequestState::Open { deadline } => Some(deadline),
            RequestState::Late | RequestState::Verifying { .. } | RequestState::Deferred { .. } => {
                None
            }
        }
    }

    const fn has_response(&self) -> bool {
        self.is_verifying() || self.is_deferred()
    }

    const fn is_deferred(&self) -> bool {
        matches!(self.state, RequestState::Deferred { .. })
    }

    const fn is_verifying(&self) -> bool {
        matches!(self.state, RequestState::Verifying { .. })
    }
}

const fn timeout_after(tick: Tick) -> Tick {
    Tick::new(tick.get().saturating_add(RESPONSE_TIMEOUT_MICROS))
}

fn heights(from: Height, count: u64) -> impl Iterator<Item = Height> {
    (from.get()..from.get().saturating_add(count)).map(Height::new)
}

#[cfg(test)]
mod slow_link;
#[cfg(test)]
mod tests;
