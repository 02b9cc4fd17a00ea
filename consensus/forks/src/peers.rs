//! Headers-first download of the branches of peers.
//!
//! The node verifies the headers from its last final block to the head of each peer, and keeps their ids.
//! It requests a block only if it has the parent, and the branch could become the head. So there are no
//! orphans, and a claim without work or signatures costs one request.
//!
//! Where confirmations finalize, the node reads far ahead. A node that syncs then finalizes only the
//! heaviest chain of its peers, not the first that has enough blocks.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use pyralog_consensus::{Now, Tick, Verifier};
use pyralog_primitives::block::Header;
use pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX;
use pyralog_primitives::{BlockId, DurationMs, Height, TimestampMs};

use crate::header::{Summary, Weight, slot_proposer};
use crate::interface::{Effect, Settings, Violation};
use crate::message::{HEADER_COUNT_MAX, Message};
use crate::tree::BlockTree;

/// Maximum length of a peer's branch where confirmations finalize. Too low: less work is enough to mislead
/// a new node. Too high: memory, 48 bytes per block and peer.
const LOOKAHEAD_COUNT_MAX: usize = 64 * HEADER_COUNT_MAX;
/// Time after which a request is sent again. Too low: a slow link carries a block twice. Too high: a lost
/// message delays the node.
const REQUEST_TIMEOUT: DurationMs = DurationMs::new(1_000);
/// Time after which a block is also requested from another peer. Too low: blocks arrive twice. Too high: a
/// peer that announces blocks and withholds them delays the node.
const HEDGE_DELAY: DurationMs = DurationMs::new(100);
/// Minimum time between two downloads of a peer's branch from its start. Too low: a peer keeps the node
/// busy with the same headers. Too high: a reorganization arrives late.
const RESTART_INTERVAL: DurationMs = DurationMs::new(50);

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Peers<P> {
    peers: BTreeMap<P, Peer>,
}

#[derive(Debug, Default)]
struct Peer {
    /// Height of the peer's last final block. It serves only later blocks.
    final_height: Height,
    /// Height of its announced head, until the branch leads there or the download fails.
    wanted_height: Option<Height>,
    branch: Option<Branch>,
    headers_requested_at: Option<Tick>,
    restart_at: Tick,
    block_request: Option<(BlockId, Tick)>,
}

/// Verified headers from the last final block on.
#[derive(Debug)]
pub(crate) struct Branch {
    blocks: VecDeque<Entry>,
    tip: Summary,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    id: BlockId,
    time: TimestampMs,
    is_mined: bool,
}

impl From<&Summary> for Entry {
    fn from(block: &Summary) -> Self {
        Self {
            id: block.id,
            time: block.time,
            is_mined: block.work.is_some(),
        }
    }
}

/// The state against which headers are verified.
pub(crate) struct Context<'a, V> {
    pub(crate) settings: &'a Settings,
    pub(crate) tree: &'a BlockTree,
    pub(crate) verifier: &'a V,
    pub(crate) now: Now,
}

impl Branch {
    /// Returns the branch of a block in the tree.
    pub(crate) fn to(tree: &BlockTree, id: &BlockId) -> Option<Self> {
        let tip = *tree.summary(id)?;
        let mut blocks: Vec<Entry> = tree.summaries(id).map(Entry::from).collect();
        blocks.pop();
        Some(Self {
            blocks: blocks.into_iter().rev().collect(),
            tip,
        })
    }

    /// Returns the child of the last final block, if enough consecutive mined blocks follow it.
    pub(crate) fn confirmed_block(&self, confirmations: usize) -> Option<BlockId> {
        let mut run = 0;
        let mut descendants = self.blocks.iter().skip(1).take(UNFINALIZED_COUNT_MAX);
        let is_confirmed = descendants.any(|block| {
            run = if block.is_mined { run + 1 } else { 0 };
            run == confirmations
        });
        is_confirmed.then(|| self.blocks[0].id)
    }

    /// Reports whether validators with more than a third of the power have built on the first mined blocks of the branch.
    /// One of them is honest, and does so only after the validators have resumed there.
    pub(crate) fn is_endorsed(&self, settings: &Settings) -> bool {
        let Some(slots) = settings.proposer_slots() else {
            return false;
        };
        let (mut proposers, mut power) = (BTreeSet::new(), 0);
        let later = self.blocks.iter().skip_while(|block| !block.is_mined);
        later.filter(|block| !block.is_mined).any(|block| {
            let proposer = slot_proposer(slots, &settings.validators, block.time);
            if proposers.insert(proposer.key) {
                power += proposer.power.get();
            }
            power > settings.validators.total_power().get() / 3
        })
    }

    /// Reports whether a block is the first mined one of the branch, or a later one.
    pub(crate) fn has_after_mining(&self, id: BlockId) -> bool {
        self.blocks
            .iter()
            .skip_while(|block| !block.is_mined)
            .any(|block| block.id == id)
    }

    pub(crate) fn contains(&self, id: BlockId) -> bool {
        self.blocks.iter().any(|block| block.id == id)
    }

    pub(crate) const fn weight(&self) -> Weight {
        self.tip.weight
    }

    /// Appends a child of the tip. Returns `false` if the header must wait.
    fn extend<V: Verifier>(
        &mut self,
        header: &Header,
        context: &Context<'_, V>,
    ) -> Result<bool, Violation> {
        let Context {
            settings,
            tree,
            verifier,
            now,
        } = *context;
        let child = self.tip.child(header);
        if self.blocks.len() >= lookahead_max(settings) || settings.ends_era(&self.tip) {
            return Ok(false);
        }
        if tree.block(&child.id).is_none() {
            if settings.is_from_future(header, now.time) {
                return Ok(false);
            }
            match settings.check_header(&self.tip, header, verifier) {
                Ok(()) => {}
                // The consensus may change at a height of which this node does not know yet.
                Err(_) if self.blocks.len() >= UNFINALIZED_COUNT_MAX => return Ok(false),
                Err(error) => return Err(Violation::Header(header.height, error)),
            }
        }
        self.blocks.push_back(Entry::from(&child));
        self.tip = child;
        Ok(true)
    }
}

fn lookahead_max(settings: &Settings) -> usize {
    match settings.consensus.work_rule() {
        Some(_) => LOOKAHEAD_COUNT_MAX,
        None => UNFINALIZED_COUNT_MAX,
    }
}

impl<P: Copy + Ord> Peers<P> {
    pub(crate) const fn new() -> Self {
        Self {
            peers: BTreeMap::new(),
        }
    }

    pub(crate) fn add(&mut self, peer: P) {
        self.peers.insert(peer, Peer::default());
    }

    pub(crate) fn remove(&mut self, peer: P) {
        self.peers.remove(&peer);
    }

    pub(crate) fn branches(&self) -> impl Iterator<Item = &Branch> {
        self.peers.values().filter_map(|peer| peer.branch.as_ref())
    }

    pub(crate) fn is_downloading_headers(&self) -> bool {
        self.peers
            .values()
            .any(|peer| peer.headers_requested_at.is_some())
    }

    /// Handles the announcement of a peer's head.
    pub(crate) fn on_status<V: Verifier>(
        &mut self,
        from: P,
        final_height: Height,
        head: &Header,
        context: &Context<'_, V>,
    ) -> Result<(), Violation> {
        let Some(peer) = self.peers.get_mut(&from) else {
            return Ok(());
        };
        (peer.final_height, peer.wanted_height) = (final_height, None);
        let tip = peer.branch.as_ref().map(|branch| branch.tip);
        if head.height <= context.tree.last_final().height {
            peer.branch = None;
        } else if tip.is_none_or(|tip| tip.id != head.id()) {
            if tip.is_none_or(|tip| tip.id != head.parent) {
                let Some(branch) = Branch::to(context.tree, &head.parent) else {
                    // The branch is continued, unless it cannot lead to this head.
                    peer.branch
                        .take_if(|branch| head.height <= branch.tip.next_height());
                    peer.wanted_height = Some(head.height);
                    return Ok(());
                };
                peer.branch = Some(branch);
            }
            if let Some(branch) = &mut peer.branch {
                branch.extend(head, context)?;
            }
        }
        Ok(())
    }

    /// Handles a response with headers.
    pub(crate) fn on_headers<V: Verifier>(
        &mut self,
        from: P,
        headers: &[Header],
        context: &Context<'_, V>,
    ) -> Result<(), Violation> {
        let Some(peer) = self
            .peers
            .get_mut(&from)
            .filter(|peer| peer.headers_requested_at.is_some())
        else {
            return Ok(());
        };
        peer.headers_requested_at = None;
        let last_final = *context.tree.last_final();
        let wanted = peer.wanted_height.take();
        let empty = || Branch {
            blocks: VecDeque::new(),
            tip: last_final,
        };
        let mut branch = peer.branch.take().unwrap_or_else(empty);
        let start = branch.tip.height;
        for header in headers.iter().skip_while(|header| header.height <= start) {
            if header.parent != branch.tip.id {
                // The peer has changed its branch, or has finalized another block.
                peer.wanted_height = wanted.filter(|_| start > last_final.height);
                return Ok(());
            }
            if !branch.extend(header, context)? {
                break;
            }
        }
        peer.wanted_height =
            wanted.filter(|wanted| start < branch.tip.height && branch.tip.height < *wanted);
        peer.branch = Some(branch);
        Ok(())
    }

    /// Requests the headers that lead to the heads of peers.
    pub(crate) fn request_headers<V>(
        &mut self,
        context: &Context<'_, V>,
        effects: &mut Vec<Effect<P>>,
    ) {
        let Context {
            settings,
            tree,
            now,
            ..
        } = *context;
        for (id, peer) in &mut self.peers {
            peer.headers_requested_at
                .take_if(|at| at.after(REQUEST_TIMEOUT) <= now.tick);
            let tip = peer
                .branch
                .as_ref()
                .map_or(tree.last_final(), |branch| &branch.tip);
            let length = tree.depth(tip.height);
            // Reads ahead in whole responses.
            let length_max = lookahead_max(settings)
                .saturating_sub(HEADER_COUNT_MAX)
                .max(UNFINALIZED_COUNT_MAX);
            let is_wanted = peer.wanted_height > Some(tip.height)
                && length < length_max
                && !settings.ends_era(tip);
            if is_wanted
                && peer.headers_requested_at.is_none()
                && (length > 0 || peer.restart_at <= now.tick)
            {
                peer.headers_requested_at = Some(now.tick);
                peer.restart_at = now.tick.after(RESTART_INTERVAL);
                let from = tip.next_height();
                effects.push(Effect::Send(*id, Message::GetHeaders { from }));
            }
        }
    }

    /// Requests the next block of each branch that is heavier than the head, or has one of the `attested`
    /// blocks.
    pub(crate) fn request_blocks<V>(
        &mut self,
        context: &Context<'_, V>,
        head: Weight,
        attested: &BTreeSet<BlockId>,
        is_executing: impl Fn(&BlockId) -> bool,
        effects: &mut Vec<Effect<P>>,
    ) {
        let (settings, tree, now) = (context.settings, context.tree, context.now.tick);
        let requests = self.peers.values().filter_map(|peer| peer.block_request);
        let recent = requests.filter(|(_, at)| now < at.after(HEDGE_DELAY));
        let mut recent: BTreeSet<BlockId> = recent.map(|(block, _)| block).collect();
        for (id, peer) in &mut self.peers {
            let blocks = peer.branch.iter().flat_map(|branch| &branch.blocks);
            let mut missing = blocks
                .enumerate()
                .take_while(|(depth, block)| *depth < settings.depth_max(block.is_mined))
                .map(|(depth, block)| (depth, &block.id))
                .skip_while(|(_, id)| tree.block(id).is_some());
            let next = missing.clone().next();
            peer.block_request.take_if(|(block, at)| {
                next.is_none_or(|(_, next)| next != block) || at.after(REQUEST_TIMEOUT) <= now
            });
            let Some((index, block)) = next.filter(|_| peer.block_request.is_none()) else {
                continue;
            };
            let is_heavier = peer
                .branch
                .as_ref()
                .is_some_and(|branch| branch.tip.weight > head);
            if (is_heavier || missing.any(|(_, id)| attested.contains(id)))
                && index >= tree.depth(peer.final_height)
                && !is_executing(block)
                && recent.insert(*block)
            {
                peer.block_request = Some((*block, now));
                effects.push(Effect::Send(*id, Message::GetBlock(*block)));
            }
        }
    }

    /// Reports whether a block was requested from a peer, and ends the request.
    pub(crate) fn complete_request(&mut self, from: P, block: BlockId) -> bool {
        let peer = self.peers.get_mut(&from);
        peer.is_some_and(|peer| peer.block_request.take_if(|(id, _)| *id == block).is_some())
    }

    /// Drops the branches that have an invalid block.
    pub(crate) fn drop_branches_with(
        &mut self,
        tree: &BlockTree,
        is_invalid: impl Fn(&BlockId) -> bool,
    ) {
        for peer in self.peers.values_mut() {
            // Only a block whose parent is in the tree can have been executed.
            let next = |branch: &Branch| {
                branch
                    .blocks
                    .iter()
                    .map(|block| block.id)
                    .find(|id| tree.block(id).is_none())
            };
            peer.branch
                .take_if(|branch| next(branch).is_some_and(|id| is_invalid(&id)));
        }
    }

    /// Moves the start of all branches past a block that has become final.
    pub(crate) fn on_final(&mut self, block: BlockId) {
        for peer in self.peers.values_mut() {
            peer.branch.take_if(|branch| {
                branch
                    .blocks
                    .pop_front()
                    .is_none_or(|first| first.id != block)
            });
        }
    }

    /// Returns the next time after `now` at which a request may be due.
    pub(crate) fn next_wake(&self, now: Tick) -> Option<Tick> {
        let times = self.peers.values().flat_map(|peer| {
            let parallel = peer.block_request.map(|(_, at)| at.after(HEDGE_DELAY));
            parallel
                .into_iter()
                .chain(peer.wanted_height.map(|_| peer.restart_at))
        });
        times.filter(|at| *at > now).min()
    }
}
