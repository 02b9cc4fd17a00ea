//! Block sync with honest and malicious peers, in simulated time.

use std::collections::BTreeSet;

use pyralog_primitives::PublicKey;

use super::*;

const SEED_COUNT: u64 = 300;
/// Number of blocks in the chain.
const CHAIN_HEIGHT: u64 = 400;
/// Deadline for the whole sync. Each failing peer costs a second, and then gets no request
/// for ten.
const DEADLINE_MICROS: u64 = 120_000_000;
/// Time after which an evasive peer disconnects: before its first request has timed out.
const EVASION_MICROS: u64 = 900_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Honest,
    /// Honest, but responds after the timeout.
    Slow,
    /// Honest, but often busy.
    Busy,
    /// Honest, but disconnects and reconnects.
    Unstable,
    /// Claims all heights and never responds.
    Silent,
    /// Like [`Self::Silent`], but disconnects before its request times out. Evasive peers
    /// take turns in claiming the next block.
    Evasive,
    /// Claims all heights and is always busy.
    AlwaysBusy,
    Empty,
    /// Sends one block in each response.
    OneByOne,
    /// Sends a block with the certificate of another one.
    Forger,
    /// Sends blocks that are not consecutive.
    Scrambler,
}

impl Kind {
    const fn sends_invalid_blocks(self) -> bool {
        matches!(self, Self::Forger | Self::Scrambler)
    }

    const fn claims_all(self) -> bool {
        matches!(
            self,
            Self::Silent | Self::Evasive | Self::AlwaysBusy | Self::Empty
        )
    }
}

/// Height of a block, and whether the block is valid.
type Block = (u64, bool);

#[derive(Debug)]
enum Event {
    Response {
        peer: usize,
        request: RequestId,
        blocks: Vec<Block>,
    },
    Verified {
        request: RequestId,
        blocks: Vec<Block>,
    },
    Busy {
        peer: usize,
        request: RequestId,
    },
    Leave(usize),
    Return(usize),
    Announce(usize),
    /// Polls for requests.
    Poll,
}

struct World {
    sync: BlockSync<Block>,
    kinds: Vec<Kind>,
    sizes: Vec<u64>,
    /// Time until which each peer is sending responses.
    sending_until: Vec<u64>,
    is_connected: Vec<bool>,
    now: u64,
    events: BTreeMap<(u64, u64), Event>,
    count: u64,
    random: u64,
    taken_height: u64,
    reported: BTreeSet<usize>,
}

fn peer_id(peer: usize) -> PeerId {
    PeerId::new(PublicKey::new([u8::try_from(peer).unwrap() + 1; 32]))
}

impl World {
    fn new(seed: u64, kinds: &[Kind]) -> Self {
        let mut world = Self {
            sync: BlockSync::new(RequestId::new(seed)),
            kinds: kinds.to_vec(),
            sizes: Vec::new(),
            sending_until: vec![0; kinds.len()],
            is_connected: vec![true; kinds.len()],
            now: 0,
            events: BTreeMap::new(),
            count: 0,
            random: seed,
            taken_height: 0,
            reported: BTreeSet::new(),
        };
        let scale = [300, 60_000, 900_000][world.index_below(3)];
        world.sizes = (0..=CHAIN_HEIGHT).map(|_| 1 + world.below(scale)).collect();
        for (peer, kind) in kinds.iter().enumerate() {
            if *kind == Kind::Evasive {
                let after = peer as u64 % 2 * EVASION_MICROS;
                world.schedule(after, Event::Return(peer));
                continue;
            }
            world.connect(peer);
            if *kind == Kind::Unstable {
                let at = world.below(500_000);
                world.schedule(at, Event::Leave(peer));
            }
        }
        world.schedule(0, Event::Poll);
        world
    }

    fn below(&mut self, limit: u64) -> u64 {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 33) % limit
    }

    fn index_below(&mut self, limit: usize) -> usize {
        usize::try_from(self.below(limit as u64)).unwrap()
    }

    fn schedule(&mut self, after: u64, event: Event) {
        self.count += 1;
        self.events.insert((self.now + after, self.count), event);
    }

    fn connect(&mut self, peer: usize) {
        self.sync.on_connected(peer_id(peer));
        self.announce(peer);
    }

    fn announce(&mut self, peer: usize) {
        let height = if self.kinds[peer].claims_all() {
            u64::MAX
        } else {
            CHAIN_HEIGHT
        };
        self.sync.on_status(peer_id(peer), Height::new(height));
    }

    fn tick(&self) -> Tick {
        Tick::new(self.now)
    }

    fn peer_of(&self, peer: PeerId) -> usize {
        let mut all = 0..self.kinds.len();
        all.find(|one| peer_id(*one) == peer).unwrap()
    }

    fn poll(&mut self) {
        let tick = self.tick();
        for get in self.sync.poll_requests(tick) {
            assert!(get.count.get() > 0 && get.from.get() > self.taken_height);
            let peer = self.peer_of(get.to);
            assert!(self.is_connected[peer], "request to a disconnected peer");
            assert!(self.sync.open_request_count(&get.to) <= PEER_REQUEST_COUNT_MAX + 1);
            self.respond(peer, get);
        }
        for peer in 0..self.kinds.len() {
            let theirs = self.sync.requests.values();
            let theirs = theirs.filter(|one| one.peer == peer_id(peer) && !one.is_verifying());
            assert!(theirs.count() <= PEER_REQUEST_COUNT_MAX + 1 + LATE_REQUEST_COUNT_MAX);
        }
        // The request for the next block and late responses may exceed the limit.
        assert!(
            self.sync.buffered_bytes() <= 2 * BUFFERED_BYTES_MAX,
            "too many bytes"
        );
    }

    /// Simulates the response of a peer.
    fn respond(&mut self, peer: usize, get: GetBlocks) {
        let (kind, request) = (self.kinds[peer], get.request);
        // Requests to honest peers get lost too.
        if matches!(kind, Kind::Silent | Kind::Evasive) || self.below(50) == 0 {
            return;
        }
        if kind == Kind::AlwaysBusy || kind == Kind::Busy && self.below(4) > 0 {
            let after = 200 + self.below(90_000);
            self.schedule(after, Event::Busy { peer, request });
            return;
        }
        let from = get.from.get();
        let (mut blocks, mut bytes) = (Vec::new(), 0);
        for height in (from..from + get.count.get()).take_while(|height| *height <= CHAIN_HEIGHT) {
            bytes += self.sizes[usize::try_from(height).unwrap()];
            if bytes > get.bytes_max.get() && !blocks.is_empty() {
                break;
            }
            blocks.push((height, true));
        }
        match kind {
            Kind::Empty => blocks.clear(),
            Kind::OneByOne => blocks.truncate(1),
            Kind::Forger if !blocks.is_empty() => {
                let index = self.index_below(blocks.len());
                blocks[index].1 = false;
            }
            Kind::Scrambler if blocks.len() > 1 => {
                blocks.remove(1 + self.index_below(blocks.len() - 1));
                blocks.push((from + 7, true));
            }
            _ => {}
        }
        let span = match kind {
            Kind::Slow => 800_000 + self.below(2_000_000),
            _ => 200 + self.below(90_000),
        };
        let begin = self.sending_until[peer].max(self.now);
        self.sending_until[peer] = begin + span;
        let event = Event::Response {
            peer,
            request,
            blocks,
        };
        self.schedule(begin + span - self.now, event);
    }

    fn handle(&mut self, event: Event) {
        let tick = self.tick();
        match event {
            Event::Response {
                peer,
                request,
                blocks,
            } if self.is_connected[peer] => {
                let size = |block: &Block| self.sizes.get(usize::try_from(block.0).unwrap());
                let bytes = ByteCount::new(blocks.iter().filter_map(size).sum());
                if self
                    .sync
                    .on_blocks(peer_id(peer), request, bytes, tick)
                    .is_some()
                {
                    let after = self.below(40_000);
                    self.schedule(after, Event::Verified { request, blocks });
                }
            }
            Event::Response { .. } => {}
            Event::Busy { peer, request } => self.sync.on_busy(peer_id(peer), request, tick),
            Event::Verified { request, blocks } => self.on_verified(request, &blocks),
            Event::Leave(peer) => {
                self.is_connected[peer] = false;
                self.sync.on_disconnected(peer_id(peer));
                self.events.retain(
                    |_, event| !matches!(event, Event::Response { peer: of, .. } if *of == peer),
                );
                let after = match self.kinds[peer] {
                    Kind::Evasive => 0,
                    _ => self.below(3_000_000),
                };
                self.schedule(after, Event::Return(peer));
            }
            Event::Announce(peer) => {
                self.announce(peer);
                self.schedule(EVASION_MICROS + 1_000, Event::Leave(peer));
            }
            Event::Return(peer) if self.kinds[peer] == Kind::Evasive => {
                self.is_connected[peer] = true;
                self.sync.on_connected(peer_id(peer));
                self.schedule(EVASION_MICROS - 1_000, Event::Announce(peer));
            }
            Event::Return(peer) => {
                self.is_connected[peer] = true;
                self.connect(peer);
                let after = self.below(1_000_000);
                self.schedule(after, Event::Leave(peer));
            }
            Event::Poll => self.schedule(250_000, Event::Poll),
        }
    }

    fn on_verified(&mut self, request: RequestId, blocks: &[Block]) {
        let Some(open) = self.sync.requests.get(&request) else {
            return; // The peer has sent an invalid block meanwhile.
        };
        let (peer, from) = (self.peer_of(open.peer), open.from.get());
        let is_seen = |(index, block): &(u64, &Block)| block.0 == from + index && block.1;
        let good = (0..).zip(blocks).take_while(is_seen);
        let good: Vec<_> = good
            .map(|(_, block)| {
                let bytes = self.sizes[usize::try_from(block.0).unwrap()];
                (Height::new(block.0), ByteCount::new(bytes), *block)
            })
            .collect();
        let is_invalid = good.len() < blocks.len();
        let tick = self.tick();
        let sender = self.sync.on_verified(request, good, is_invalid, tick);
        assert_eq!(sender, Some(peer_id(peer)));
        if is_invalid {
            self.report(peer);
        }
    }

    fn report(&mut self, peer: usize) {
        let kind = self.kinds[peer];
        assert!(kind.sends_invalid_blocks(), "{kind:?} is reported");
        self.reported.insert(peer);
    }

    /// Takes the ready blocks, unless the ledger is busy.
    fn take_blocks(&mut self) {
        while self.below(8) > 0 {
            let next = Height::new(self.taken_height + 1);
            let Some(block) = self.sync.take_block(next) else {
                return;
            };
            assert_eq!(block, (next.get(), true), "in order");
            self.taken_height = next.get();
        }
    }

    fn run(&mut self) {
        while self.taken_height < CHAIN_HEIGHT {
            assert!(
                self.now < DEADLINE_MICROS,
                "stuck at height {}",
                self.taken_height
            );
            self.poll();
            let deadline = self.sync.next_deadline().map(Tick::get);
            let first = self.events.first_key_value().map(|((at, _), _)| *at);
            let due = first.into_iter().chain(deadline).min();
            self.now = due.expect("a poll is always scheduled").max(self.now);
            let tick = self.tick();
            self.sync.expire(tick);
            while let Some(event) = self.events.first_entry()
                && event.key().0 <= self.now
            {
                let event = event.remove();
                self.handle(event);
            }
            self.take_blocks();
        }
        assert!(
            self.sync
                .take_block(Height::new(CHAIN_HEIGHT + 1))
                .is_none()
        );
    }
}

/// A single honest peer is enough, whatever the others do.
#[test]
fn all_blocks_arrive_once_in_order_and_only_liars_are_reported() {
    use Kind::{
        AlwaysBusy, Busy, Empty, Evasive, Forger, Honest, OneByOne, Scrambler, Silent, Slow,
        Unstable,
    };
    let others = [
        Honest, Slow, Busy, Unstable, Silent, AlwaysBusy, Empty, OneByOne, Forger, Evasive,
        Scrambler,
    ];
    let (mut reported, mut liars) = (0, 0);
    for seed in 0..SEED_COUNT {
        let mut world = World::new(seed, &[]);
        let count = world.index_below(12);
        let mut kinds = vec![Honest];
        kinds.extend((0..count).map(|_| others[world.index_below(others.len())]));
        let mut world = World::new(seed, &kinds);
        world.run();
        reported += world.reported.len();
        liars += kinds
            .iter()
            .filter(|kind| kind.sends_invalid_blocks())
            .count();
    }
    // A malicious peer without a request, or with one for a single block, cannot be
    // reported.
    assert!(reported * 10 > liars * 8, "{reported} of {liars}");
}

#[test]
fn slow_busy_and_reconnecting_peers_are_enough() {
    for seed in 0..SEED_COUNT {
        let kinds = [Kind::Slow, Kind::Busy, Kind::Unstable, Kind::Unstable];
        let mut world = World::new(seed, &kinds);
        world.run();
        assert_eq!(world.reported, BTreeSet::new());
    }
}

/// The evasive peers take turns in claiming the next block. None of them ever fails.
#[test]
fn evasive_peers_do_not_delay_the_next_block() {
    for seed in 0..SEED_COUNT {
        let honest = [Kind::Honest; 4];
        let mut world = World::new(seed, &honest);
        world.run();
        let alone = world.now;
        let evasive = [Kind::Evasive; 4];
        let mut world = World::new(seed, &[honest, evasive].concat());
        world.run();
        assert!(world.now < alone + 10_000_000, "{alone} {}", world.now);
    }
}

#[test]
fn claimed_height_without_blocks_is_ignored() {
    for kind in [Kind::Silent, Kind::AlwaysBusy, Kind::Empty] {
        let mut world = World::new(1, &[Kind::Honest, kind]);
        world.run();
        let end = world.now + 30_000_000;
        while world.now < end {
            world.poll();
            world.now += 100_000;
            let tick = world.tick();
            world.sync.expire(tick);
            while let Some(event) = world.events.first_entry()
                && event.key().0 <= world.now
            {
                let event = event.remove();
                world.handle(event);
            }
        }
        assert_eq!(
            world.sync.highest_known_height(),
            Height::new(CHAIN_HEIGHT),
            "{kind:?}"
        );
    }
}

#[test]
fn busy_peer_gets_a_request_after_a_second_and_others_at_once() {
    let mut world = World::new(1, &[Kind::Honest; 2]);
    let tick = world.tick();
    let first = world.sync.poll_requests(tick)[0];
    world.sync.on_busy(first.to, first.request, tick);
    assert_eq!(
        world.sync.poll_requests(tick),
        [],
        "the other has two requests"
    );
    let other = if first.to == peer_id(0) {
        peer_id(1)
    } else {
        peer_id(0)
    };
    let theirs = world
        .sync
        .requests
        .iter()
        .find(|(_, one)| one.peer == other);
    let (answered, _) = theirs.unwrap();
    let answered = *answered;
    world.sync.on_busy(first.to, answered, tick);
    assert_eq!(
        world.sync.open_request_count(&other),
        2,
        "only the peer that got a request can reject it"
    );
    world.sync.remove_requests(|id, _| *id == answered);
    let again = world.sync.poll_requests(tick);
    assert_eq!((again[0].to, again[0].from), (other, first.from));
    world.sync.remove_requests(|_, _| true);
    world.now += 1_000_001;
    let tick = world.tick();
    let asked = world.sync.poll_requests(tick);
    let asked: BTreeSet<PeerId> = asked.iter().map(|get| get.to).collect();
    assert_eq!(asked.len(), 2);
}

#[test]
fn responses_to_later_requests_do_not_postpone_the_timeout_of_the_next_block() {
    let mut sync = BlockSync::<Block>::new(RequestId::new(0));
    let (withholding, honest) = (peer_id(0), peer_id(1));
    sync.on_connected(withholding);
    sync.on_status(withholding, Height::FIRST);
    assert_eq!(sync.poll_requests(Tick::new(0)).len(), 1);

    // The peer sends each new block at once, but never the first.
    for height in 2..=4 {
        let now = Tick::new(height * RESPONSE_TIMEOUT_MICROS / 5);
        let height = Height::new(height);
        sync.on_status(withholding, height);
        let request = sync.poll_requests(now)[0].request;
        let bytes = ByteCount::new(100);
        sync.on_blocks(withholding, request, bytes, now).unwrap();
        let block = (height, bytes, (height.get(), true));
        sync.on_verified(request, vec![block], false, now);
    }

    sync.on_connected(honest);
    sync.on_status(honest, Height::new(4));
    let now = Tick::new(RESPONSE_TIMEOUT_MICROS);
    sync.expire(now);
    let requests = sync.poll_requests(now);
    let requests: Vec<_> = requests.iter().map(|get| (get.to, get.from)).collect();
    assert_eq!(requests, [(honest, Height::FIRST)]);
}

#[test]
fn peers_that_delivered_once_cannot_take_turns_in_refusing_the_next_block() {
    let mut sync = BlockSync::<Block>::new(RequestId::new(0));
    for peer in (0..3).map(peer_id) {
        sync.on_connected(peer);
        sync.on_status(peer, Height::FIRST);
        sync.peers.on_success(peer, false);
    }
    let honest = peer_id(3);
    sync.on_connected(honest);
    sync.on_status(honest, Height::FIRST);

    let mut now = 0;
    let is_asked = (0..20).any(|_| {
        let get = sync.poll_requests(Tick::new(now))[0];
        now += RESPONSE_TIMEOUT_MICROS - 1;
        sync.on_busy(get.to, get.request, Tick::new(now));
        get.to == honest
    });
    assert!(is_asked);
}

#[test]
fn honest_peers_share_the_requests_without_overlap() {
    let mut world = World::new(1, &[Kind::Honest; 4]);
    let tick = world.tick();
    let requests = world.sync.poll_requests(tick);
    let asked: BTreeSet<PeerId> = requests.iter().map(|get| get.to).collect();
    assert_eq!(asked.len(), 4);
    let mut next = 1;
    for get in requests {
        assert_eq!(get.from.get(), next, "gap or overlap");
        next += get.count.get();
    }
}

#[test]
fn next_block_is_requested_beyond_the_memory_limit() {
    let mut world = World::new(1, &[Kind::Honest; 2]);
    world.sync.ready_bytes = BUFFERED_BYTES_MAX;
    let tick = world.tick();
    let requests = world.sync.poll_requests(tick);
    assert_eq!(requests.len(), 1);
    assert_eq!(requests[0].from, Height::FIRST);
}

#[test]
fn blocks_finalized_without_sync_are_not_returned() {
    let mut world = World::new(1, &[Kind::Honest]);
    for height in 1..=3 {
        let ready = ReadyBlock {
            block: (height, true),
            peer: peer_id(0),
            bytes: 10,
        };
        let height = Height::new(height);
        world.sync.blocks.insert(height, BlockState::Ready(ready));
        world.sync.ready_bytes += 10;
    }
    world.sync.advance(Height::new(3));
    assert!(world.sync.take_block(Height::new(4)).is_none());
    assert_eq!((world.sync.blocks.len(), world.sync.ready_bytes), (0, 0));
}

#[test]
fn unsolicited_blocks_are_dropped() {
    let mut world = World::new(1, &[Kind::Honest; 2]);
    let tick = world.tick();
    let bytes = ByteCount::new(10);
    let unknown = world
        .sync
        .on_blocks(peer_id(0), RequestId::new(99), bytes, tick);
    assert_eq!(unknown, None);
    let get = world.sync.poll_requests(tick)[0];
    let other = if get.to == peer_id(0) {
        peer_id(1)
    } else {
        peer_id(0)
    };
    let from_other_peer = world.sync.on_blocks(other, get.request, bytes, tick);
    assert_eq!(from_other_peer, None);
    let asked = world.sync.on_blocks(get.to, get.request, bytes, tick);
    assert_eq!(asked, Some((get.from, get.count)));
    let twice = world.sync.on_blocks(get.to, get.request, bytes, tick);
    assert_eq!(twice, None);
}

#[test]
fn deferred_response_proves_nothing_and_cannot_be_withdrawn() {
    let mut world = World::new(1, &[Kind::Honest]);
    let (tick, bytes) = (world.tick(), ByteCount::new(10));
    let sync = &mut world.sync;
    let get = *sync.poll_requests(tick).last().unwrap();
    sync.on_blocks(get.to, get.request, bytes, tick).unwrap();
    sync.on_deferred(get.request, Vec::new(), bytes);
    assert_eq!(
        sync.poll_requests(tick),
        [],
        "it still counts as a request to the peer"
    );
    assert_eq!(sync.on_blocks(get.to, get.request, bytes, tick), None);
    assert!(sync.is_deferred(get.request) && sync.has_block(get.from));
    sync.on_disconnected(get.to);
    assert!(!sync.is_deferred(get.request) && !sync.has_block(get.from));
    assert_eq!(
        (sync.highest_known_height().get(), sync.buffered_bytes()),
        (0, 0)
    );
}
