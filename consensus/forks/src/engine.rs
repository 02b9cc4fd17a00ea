//! The engine: applies inputs, and then does whatever is due.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::sync::Arc;

use pyralog_consensus::{Now, Tick, Verifier};
use pyralog_primitives::Address;
use pyralog_primitives::attestation::{Attestation, EpochCheckpoint, Link};
use pyralog_primitives::block::{Block, Header, Seal};
use pyralog_primitives::certificate::{Certificate, UNFINALIZED_COUNT_MAX};
use pyralog_primitives::codec::List;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::{BlockId, DurationMs, Epoch, Height, Signature, TimestampMs};

use crate::casper::{Casper, Received};
use crate::fallback::{Uptime, is_stalled};
use crate::header::{Summary, slot_proposer};
use crate::interface::{Draft, Effect, Input, LastFinal, Record, Settings, Violation};
use crate::message::Message;
use crate::peers::{Branch, Context, Peers};
use crate::slots::SlotSignatures;
use crate::tree::BlockTree;

/// Interval at which the node repeats its status and its attestation. Too low: more messages. Too high: a
/// lost message costs an epoch.
const HEARTBEAT_INTERVAL: DurationMs = DurationMs::new(500);
/// Time for which attestations are collected before they are relayed. Too low: a message for each. Too
/// high: validators that are not connected directly miss the next epoch.
const RELAY_DELAY: DurationMs = DurationMs::new(20);
/// Maximum age of the block that is being mined. Too low: the ledger builds blocks all the time. Too high:
/// new transactions wait, and timestamps lag.
const TEMPLATE_AGE_MAX: DurationMs = DurationMs::new(1_000);
/// Time in which a starting node connects to its peers. Too low: the first peer decides which chain it
/// syncs. Too high: a new network finalizes later.
const CONNECT_TIMEOUT: DurationMs = DurationMs::new(3_000);
/// Maximum time for which a starting node waits for the headers of its peers. Too low: a fast peer with a
/// light chain beats a slow one with the heaviest. Too high: a slow peer delays the sync.
const HEADERS_TIMEOUT: DurationMs = DurationMs::new(30_000);
/// Number of invalid blocks that are remembered. Too low: they are executed again.
const INVALID_COUNT_MAX: usize = 256;

/// See the [crate]. `P` identifies a peer, and `V` verifies signatures.
#[derive(Debug)]
pub struct ForkEngine<P, V> {
    settings: Settings,
    verifier: V,
    tree: BlockTree,
    /// Header of the last final block.
    final_header: Option<Header>,
    head: Summary,
    /// Height of the block on which the engine has started.
    start_height: Height,
    casper: Casper,
    slot_signatures: SlotSignatures,
    uptime: Uptime,
    peers: Peers<P>,
    /// Blocks that are being executed, with the peers that sent them; at most one for each peer.
    executing: BTreeMap<BlockId, (Arc<Block>, Option<P>)>,
    invalid: VecDeque<BlockId>,
    is_synced: bool,
    started_at: Tick,
    heartbeat_at: Tick,
    /// Start of the last slot in which the validator had its chance to propose.
    last_slot: TimestampMs,
    /// Last epoch in which the validator had its chance to attest.
    last_epoch: Epoch,
    own_attestation: Option<Attestation>,
    /// New attestations of other validators, and the time at which they are relayed.
    relay: Option<(Vec<Attestation>, Tick)>,
    /// Parent of the block that is being mined, and the time at which the block is built again.
    mining: Option<(BlockId, Tick)>,
}

impl<P: Copy + Ord, V: Verifier> ForkEngine<P, V> {
    /// Creates the engine of an era.
    pub fn new(settings: Settings, verifier: V, last_final: LastFinal, now: Now) -> Self {
        let (summary, last) = match last_final {
            LastFinal::Genesis { time } => (Summary::genesis(time), None),
            LastFinal::Block {
                header,
                certificate,
            } => {
                let summary = Summary {
                    changes_validators: false,
                    ..Summary::genesis(header.time).child(&header)
                };
                (summary, Some((*header, certificate)))
            }
        };
        let mut engine = Self {
            verifier,
            tree: BlockTree::new(summary),
            final_header: None,
            head: summary,
            start_height: summary.height,
            casper: Casper::default(),
            slot_signatures: SlotSignatures::default(),
            uptime: Uptime::new(now.time),
            peers: Peers::new(),
            executing: BTreeMap::new(),
            invalid: VecDeque::new(),
            is_synced: false,
            started_at: now.tick,
            heartbeat_at: now.tick,
            // The key may have signed in this slot and epoch before a restart.
            last_slot: now.time,
            last_epoch: epoch_at(&settings, now.time),
            own_attestation: None,
            relay: None,
            mining: None,
            settings,
        };
        if let Some((header, certificate)) = last {
            engine.final_header = Some(header);
            engine.add_link_of(&certificate);
        }
        engine
    }

    /// Applies one input and appends the resulting effects, in order.
    pub fn step(&mut self, now: Now, input: Input<P>, effects: &mut Vec<Effect<P>>) {
        match input {
            Input::Synced => self.is_synced = true,
            Input::Timer => {}
            Input::Connected(peer) => {
                self.peers.add(peer);
                effects.extend(self.status().map(|status| Effect::Send(peer, status)));
            }
            Input::Disconnected(peer) => self.peers.remove(peer),
            Input::Message(from, message) => {
                if let Err(violation) = self.on_message(now, from, message, effects) {
                    effects.push(Effect::Penalize(from, violation));
                }
            }
            Input::Block(from, block) => self.on_block(from, block, effects),
            Input::Restored(record) => self.restore(now, record),
            Input::Sealed(block) => self.on_sealed(block, effects),
            Input::Checked { block, is_valid } => self.on_checked(now, block, is_valid, effects),
            Input::Attested(attestation) => {
                self.own_attestation = Some(attestation);
                effects.push(Effect::Broadcast(attestations(vec![attestation])));
                let epoch = epoch_at(&self.settings, now.time);
                // The local signer makes valid signatures.
                let _ = self.casper.on_attestation(
                    &self.settings,
                    epoch,
                    &attestation,
                    &self.liable_heights(),
                    &self.verifier,
                );
            }
        }
        self.advance(now, effects);
    }

    /// Records that a child of the last final block is final: the one of [`Self::next_final`], or one with a
    /// certificate from a peer.
    pub fn on_final(
        &mut self,
        now: Now,
        header: &Header,
        certificate: &Certificate,
        effects: &mut Vec<Effect<P>>,
    ) {
        self.tree.finalize(header);
        self.peers.on_final(self.tree.last_final().id);
        self.final_header = Some(header.clone());
        self.add_link_of(certificate);
        self.advance(now, effects);
    }

    /// Sets the last height before a scheduled upgrade or change of the consensus.
    pub const fn set_last_height(&mut self, height: Option<Height>) {
        self.settings.last_height = height;
    }

    /// Returns the settings.
    pub const fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Returns the current epoch, and the validators that have attested neither in it nor in the one before; `None` without
    /// attestations.
    pub fn missing_attesters(&self, now: Now) -> Option<(Epoch, Vec<Address>)> {
        self.settings.consensus.slots()?;
        let (epoch, set) = (
            epoch_at(&self.settings, now.time),
            &self.settings.validators,
        );
        let since = Epoch::new(epoch.get().saturating_sub(1));
        Some((
            epoch,
            set.indexes()
                .filter_map(|index| set.address(index))
                .filter(|validator| !self.casper.has_attested_since(validator, since))
                .collect(),
        ))
    }

    /// Returns the id of the head.
    pub const fn head(&self) -> BlockId {
        self.head.id
    }

    /// Returns the blocks up to the head that are not final, lowest first.
    pub fn branch(&self) -> Vec<Arc<Block>> {
        self.tree.branch(&self.head.id)
    }

    /// Returns the records from which the present state can be restored, the most important first.
    pub fn records(&self) -> impl Iterator<Item = Record> + use<P, V> {
        let links = self
            .casper
            .finalizing()
            .into_iter()
            .chain(self.casper.justified());
        let links: Vec<Record> = links.cloned().map(Record::Link).collect();
        let mut blocks = self.branch();
        let others = self.tree.blocks().into_iter();
        let others: Vec<_> = others
            .filter(|other| !blocks.iter().any(|block| Arc::ptr_eq(block, other)))
            .collect();
        blocks.extend(others);
        links
            .into_iter()
            .chain(blocks.into_iter().map(|block| record_of(&block)))
    }

    /// Returns the time at which [`Input::Timer`] is due.
    pub fn next_wake(&self, now: Now) -> Tick {
        let next_slot = self.settings.consensus.slots().map(|slots| {
            let slot = slots.slot_duration.get();
            now.tick
                .after(DurationMs::new(slot - now.time.get() % slot))
        });
        let relay = self.relay.as_ref().map(|(_, at)| *at);
        let others = [
            next_slot,
            relay,
            self.mining.map(|(_, at)| at),
            self.peers.next_wake(now.tick),
        ];
        others
            .into_iter()
            .flatten()
            .fold(self.heartbeat_at, Tick::min)
    }

    /// Returns the child of the last final block with its certificate, if it is final.
    pub fn next_final(&self, now: Now) -> Option<(Arc<Block>, Certificate)> {
        let quorum = self.casper.finalizing();
        let branch = match quorum {
            Some(quorum) => self.tree.branch(&quorum.link.source.block),
            None => self.confirmed_branch(now)?,
        };
        let (block, descendants) = branch.split_first()?;
        let (height, value) = (block.header.height, block.id());
        let descendants = List::new(
            descendants
                .iter()
                .map(|block| block.header.clone())
                .collect(),
        )
        .ok()?;
        let certificate = match quorum.cloned().map(Box::new) {
            Some(quorum) => Certificate::Attested {
                height,
                value,
                descendants,
                quorum,
            },
            None => Certificate::Work {
                height,
                value,
                descendants,
            },
        };
        Some((Arc::clone(block), certificate))
    }

    /// Returns the shortest part of the head's branch that confirms its first block.
    fn confirmed_branch(&self, now: Now) -> Option<Vec<Arc<Block>>> {
        let confirmations = self.confirmations()?;
        let mut branch = self.branch();
        let is_mined = |block: &Arc<Block>| block.header.seal.is_work();
        let start = branch
            .get(1..)?
            .windows(confirmations)
            .position(|blocks| blocks.iter().all(is_mined))?;
        branch.truncate(1 + start + confirmations);
        (self.confirmed_block(now) == Some(branch[0].id())).then_some(branch)
    }

    /// Returns the child of the last final block that has enough confirmations in the heaviest known chain of
    /// headers. Only this block may become final by work.
    pub fn confirmed_block(&self, now: Now) -> Option<BlockId> {
        self.confirmation(now)
            .and_then(|(block, is_trusted)| is_trusted.then_some(block))
    }

    /// Reports whether the next block has its confirmations, but nothing shows that the validators had stalled.
    pub fn needs_checkpoint(&self, now: Now) -> bool {
        !self
            .uptime
            .covers(&self.settings.consensus, self.tree.last_final())
            && self
                .confirmation(now)
                .is_some_and(|(_, is_trusted)| !is_trusted)
    }

    /// Returns the child of the last final block that has enough confirmations, and whether work may finalize it.
    fn confirmation(&self, now: Now) -> Option<(BlockId, bool)> {
        let confirmations = self.confirmations()?;
        let own = Branch::to(&self.tree, &self.head.id)?;
        // Work alone must not replace a history in which validators were active. A node that syncs cannot
        // verify the links of later eras, so it counts their blocks, which a single validator can inflate.
        let rank = |branch: &&Branch| {
            let weight = branch.weight();
            (
                if self.is_synced {
                    0
                } else {
                    weight.proposed_count
                },
                weight.work,
            )
        };
        // Of equal branches, the last one wins.
        let best = self.peers.branches().chain([&own]).max_by_key(rank)?;
        let is_contested = self.casper.pending_targets().any(|target| {
            target.height > self.tree.last_final().height && !best.contains(target.block)
        });
        let block = best
            .confirmed_block(confirmations)
            .filter(|_| !is_contested && self.is_header_sync_done(now))?;
        let mut vouched = self
            .casper
            .justified_blocks(&self.settings)
            .chain(self.settings.fallback_checkpoint);
        let is_trusted = self
            .uptime
            .has_witnessed(&self.settings.consensus, self.tree.last_final())
            || vouched.any(|block| best.has_after_mining(block))
            || best.is_endorsed(&self.settings)
            || self.casper.has_quorum_from(
                &self.settings,
                epoch_at(&self.settings, now.time),
                |source| {
                    source.height <= self.tree.last_final().height || best.contains(source.block)
                },
            );
        Some((block, is_trusted))
    }

    /// Reports whether a block above the last final one has been executed, and is valid.
    pub fn has_block(&self, id: &BlockId) -> bool {
        self.tree.block(id).is_some()
    }

    fn confirmations(&self) -> Option<usize> {
        match self.settings.consensus.work_rule()? {
            FinalityRule::Work { confirmations, .. } => usize::try_from(confirmations.get()).ok(),
            FinalityRule::Supermajority | FinalityRule::Majority => None,
        }
    }

    /// Reports whether the peers had time to show their chains since the engine started.
    fn is_header_sync_done(&self, now: Now) -> bool {
        let has_passed = |timeout| self.started_at.after(timeout) <= now.tick;
        has_passed(HEADERS_TIMEOUT)
            || (has_passed(CONNECT_TIMEOUT) && !self.peers.is_downloading_headers())
    }

    fn on_message(
        &mut self,
        now: Now,
        from: P,
        message: Message,
        effects: &mut Vec<Effect<P>>,
    ) -> Result<(), Violation> {
        let epoch = epoch_at(&self.settings, now.time);
        let context = Context {
            settings: &self.settings,
            tree: &self.tree,
            verifier: &self.verifier,
            now,
        };
        match message {
            Message::Status {
                final_height,
                head,
                justified,
            } => {
                self.peers.on_status(from, final_height, &head, &context)?;
                effects.extend(
                    self.slot_signatures
                        .on_header(&head, &self.liable_heights(), &context)
                        .map(Box::new)
                        .map(Effect::Report),
                );
                if let Some(quorum) =
                    justified.filter(|_| self.settings.consensus.slots().is_some())
                {
                    self.casper
                        .on_link(&self.settings, epoch, &quorum, &self.verifier)?;
                }
            }
            Message::GetHeaders { from: height } => match self.tree.depth(height).checked_sub(1) {
                None => effects.push(Effect::ServeHeaders(from, height)),
                Some(skipped) => {
                    let headers = self
                        .branch()
                        .iter()
                        .skip(skipped)
                        .map(|block| block.header.clone())
                        .collect();
                    let headers = List::new(headers).expect("a branch is shorter than a response");
                    effects.push(Effect::Send(from, Message::Headers(headers)));
                }
            },
            Message::Headers(headers) => self.peers.on_headers(from, &headers, &context)?,
            Message::GetBlock(id) => {
                effects.extend(
                    self.tree
                        .block(&id)
                        .map(|block| Effect::SendBlock(from, Arc::clone(block))),
                );
            }
            Message::Attestations(_) if self.settings.consensus.slots().is_none() => {}
            Message::Attestations(attestations) => {
                let final_height = self.tree.last_final().height.get();
                let window = UNFINALIZED_COUNT_MAX as u64;
                let heights = final_height.saturating_sub(window)..=final_height + 2 * window;
                // Validators that return to a fallback are far behind those that have followed it.
                let is_stalled =
                    is_stalled(&self.settings.consensus, self.tree.last_final(), now.time);
                let liable = self.liable_heights();
                for attestation in attestations.iter() {
                    if !is_stalled && !heights.contains(&attestation.link.target.height.get()) {
                        continue;
                    }
                    match self.casper.on_attestation(
                        &self.settings,
                        epoch,
                        attestation,
                        &liable,
                        &self.verifier,
                    )? {
                        Received::Ignored => continue,
                        Received::New => {}
                        Received::Conflicting(evidence) => effects.push(Effect::Report(evidence)),
                    }
                    let relay = self
                        .relay
                        .get_or_insert_with(|| (Vec::new(), now.tick.after(RELAY_DELAY)));
                    relay.0.push(*attestation);
                }
            }
        }
        Ok(())
    }

    fn on_block(&mut self, from: P, block: Arc<Block>, effects: &mut Vec<Effect<P>>) {
        let id = block.id();
        let is_busy = self
            .executing
            .values()
            .any(|(_, sender)| *sender == Some(from));
        if is_busy || !self.peers.complete_request(from, id) {
            return;
        }
        // A forged body must not make the header invalid.
        if block.check_body().is_err() {
            self.peers.remove(from);
            return effects.push(Effect::Penalize(from, Violation::BodyMismatch(id)));
        }
        self.execute(block, Some(from), effects);
    }

    fn on_sealed(&mut self, block: Arc<Block>, effects: &mut Vec<Effect<P>>) {
        let parent = self.tree.summary(&block.header.parent);
        if parent.is_some_and(|parent| {
            self.settings
                .check_header(parent, &block.header, &self.verifier)
                .is_ok()
        }) {
            self.execute(block, None, effects);
        }
    }

    /// Has a block with a valid header executed.
    fn execute(&mut self, block: Arc<Block>, sender: Option<P>, effects: &mut Vec<Effect<P>>) {
        let (id, parent) = (block.id(), block.header.parent);
        let is_new = self.tree.block(&id).is_none() && !self.executing.contains_key(&id);
        if is_new && self.tree.summary(&parent).is_some() {
            self.executing.insert(id, (Arc::clone(&block), sender));
            effects.push(Effect::Check {
                ancestors: self.tree.branch(&parent),
                block,
            });
        }
    }

    fn on_checked(
        &mut self,
        now: Now,
        id: BlockId,
        is_valid: Option<bool>,
        effects: &mut Vec<Effect<P>>,
    ) {
        let Some((block, sender)) = self.executing.remove(&id) else {
            return;
        };
        let context = Context {
            settings: &self.settings,
            tree: &self.tree,
            verifier: &self.verifier,
            now,
        };
        effects.extend(
            self.slot_signatures
                .on_header(&block.header, &self.liable_heights(), &context)
                .map(Box::new)
                .map(Effect::Report),
        );
        match is_valid {
            Some(true) if self.tree.insert(Arc::clone(&block), self.head.id) => {
                effects.push(Effect::Persist(record_of(&block)));
            }
            Some(false) => {
                if self.invalid.len() == INVALID_COUNT_MAX {
                    self.invalid.pop_front();
                }
                self.invalid.push_back(id);
                effects
                    .extend(sender.map(|peer| Effect::Penalize(peer, Violation::InvalidBlock(id))));
            }
            Some(true) | None => {}
        }
    }

    fn restore(&mut self, now: Now, record: Record) {
        match record {
            Record::Block(block) => {
                if self
                    .tree
                    .summary(&block.header.parent)
                    .is_some_and(|parent| self.has_room_above(parent))
                {
                    self.tree.insert(Arc::from(block), self.head.id);
                }
            }
            Record::Link(quorum) => {
                // The clock may have gone back since.
                let epoch = epoch_at(&self.settings, now.time).max(quorum.link.target.epoch);
                // A link of another network is of no use.
                let _ = self
                    .casper
                    .on_link(&self.settings, epoch, &quorum, &self.verifier);
            }
        }
    }

    fn add_link_of(&mut self, certificate: &Certificate) {
        if let Certificate::Attested { quorum, .. } = certificate
            && quorum.link.era == self.settings.era
        {
            self.casper.add_pending(&self.settings, (**quorum).clone());
        }
    }

    /// Applies links and the fork choice, and then sends, builds and signs whatever is due.
    fn advance(&mut self, now: Now, effects: &mut Vec<Effect<P>>) {
        self.uptime.on_step(&self.settings.consensus, now.time);
        let links = self
            .casper
            .apply_links(&self.settings, &self.tree, now.time);
        effects.extend(
            links
                .into_iter()
                .map(|quorum| Effect::Persist(Record::Link(quorum))),
        );
        let attested = self
            .casper
            .attested_power(&self.settings, epoch_at(&self.settings, now.time));
        let root = self
            .tree
            .summary(&self.casper.source().block)
            .unwrap_or(self.tree.last_final());
        let previous = std::mem::replace(&mut self.head, self.tree.choose_head(root.id, &attested));
        let is_heartbeat = self.heartbeat_at <= now.tick;
        if is_heartbeat || previous.id != self.head.id {
            effects.extend(self.status().map(Effect::Broadcast));
        }
        if is_heartbeat {
            self.heartbeat_at = now.tick.after(HEARTBEAT_INTERVAL);
            effects.extend(
                self.own_attestation
                    .map(|own| Effect::Broadcast(attestations(vec![own]))),
            );
        }
        if let Some((relayed, _)) = self.relay.take_if(|(_, at)| *at <= now.tick) {
            let messages = relayed
                .chunks(VALIDATOR_COUNT_MAX)
                .map(|chunk| attestations(chunk.to_vec()));
            effects.extend(messages.map(Effect::Broadcast));
        }
        let pending = self.casper.pending_targets().map(|target| target.block);
        self.download(now, &attested.into_keys().chain(pending).collect(), effects);
        if self.is_synced {
            self.attest(now.time, effects);
            self.propose(now.time, effects);
            self.mine(now, effects);
        }
    }

    fn download(&mut self, now: Now, attested: &BTreeSet<BlockId>, effects: &mut Vec<Effect<P>>) {
        self.peers
            .drop_branches_with(&self.tree, |id| self.invalid.contains(id));
        let context = Context {
            settings: &self.settings,
            tree: &self.tree,
            verifier: &self.verifier,
            now,
        };
        self.peers.request_headers(&context, effects);
        let is_executing = |id: &BlockId| self.executing.contains_key(id);
        self.peers
            .request_blocks(&context, self.head.weight, attested, is_executing, effects);
    }

    fn status(&self) -> Option<Message> {
        let head = self.tree.block(&self.head.id).map(|block| &block.header);
        Some(Message::Status {
            final_height: self.tree.last_final().height,
            head: Box::new(head.or(self.final_header.as_ref())?.clone()),
            justified: self.casper.justified().cloned().map(Box::new),
        })
    }

    /// Returns the heights at which the ledger accepts evidence against the validators of this era: recent ones, of
    /// which this node knows that they belong to it.
    fn liable_heights(&self) -> RangeInclusive<Height> {
        let recent = self
            .tree
            .last_final()
            .height
            .get()
            .saturating_sub(UNFINALIZED_COUNT_MAX as u64);
        let last = self.head.height.get() + u64::from(!self.settings.ends_era(&self.head));
        Height::new(recent.max(self.start_height.get() + 1))..=Height::new(last)
    }

    fn has_room_above(&self, parent: &Summary) -> bool {
        self.tree.depth(parent.height) < UNFINALIZED_COUNT_MAX && !self.settings.ends_era(parent)
    }

    /// Reports whether this node may build on the head. If the head is about to become final, the next block
    /// waits for its certificate, by which the ledger jails the validators that a recovery has left out.
    fn can_extend_head(&self) -> bool {
        let finalizing = self
            .casper
            .finalizing()
            .map(|quorum| quorum.link.source.block);
        self.has_room_above(&self.head) && finalizing != Some(self.head.id)
    }

    /// Attests once per epoch, to the last block that had a whole slot to reach all validators.
    fn attest(&mut self, now: TimestampMs, effects: &mut Vec<Effect<P>>) {
        let Settings {
            consensus,
            validator,
            validators,
            era,
            ..
        } = &self.settings;
        let (Some(slots), Some(_)) = (
            consensus.slots(),
            validator.and_then(|own| validators.find(&own)),
        ) else {
            return;
        };
        let epoch = slots.epoch_at(now);
        if epoch <= self.last_epoch {
            return;
        }
        self.last_epoch = epoch;
        let latest = slots
            .epoch_start(epoch)
            .get()
            .saturating_sub(slots.slot_duration.get());
        let Some(block) = self
            .tree
            .summaries(&self.head.id)
            .find(|block| block.time.get() <= latest)
        else {
            return;
        };
        let (source, last_final) = (self.casper.source(), self.tree.last_final());
        let is_on_source = if source == EpochCheckpoint::ERA_START {
            // The last final block may belong to other validators.
            block.id != last_final.id
        } else {
            source.height < last_final.height
                || self
                    .tree
                    .summaries(&block.id)
                    .any(|block| block.id == source.block)
        };
        if is_on_source && source.epoch < epoch {
            let target = EpochCheckpoint {
                epoch,
                height: block.height,
                block: block.id,
            };
            effects.push(Effect::Attest(Link {
                era: *era,
                source,
                target,
            }));
        }
    }

    /// Builds a block on the head in each slot of the validator.
    fn propose(&mut self, now: TimestampMs, effects: &mut Vec<Effect<P>>) {
        let Some(slots) = self.settings.proposer_slots() else {
            return;
        };
        let time = slots.slot_start(now);
        if time <= self.last_slot {
            return;
        }
        self.last_slot = time;
        let proposer = slot_proposer(slots, &self.settings.validators, time)
            .key
            .address();
        if Some(proposer) != self.settings.validator
            || time <= self.head.time
            || !self.can_extend_head()
        {
            return;
        }
        // Validators that cannot finalize leave the chain, and room for confirmations, to the miners.
        let is_justifying = self.casper.source().epoch.get() + 2 >= slots.epoch_at(now).get();
        let is_for_miners = self.tree.depth(self.head.height) >= self.settings.depth_max(false)
            || (self.confirmations().is_some() && self.head.work.is_some() && !is_justifying);
        if !is_for_miners {
            let seal = Seal::Slot(Signature::new([0; Signature::BYTES]));
            effects.push(Effect::Build(self.draft(time, seal)));
        }
    }

    /// Keeps the miners on a recent block on top of the head.
    fn mine(&mut self, now: Now, effects: &mut Vec<Effect<P>>) {
        let Some(mining) = self
            .settings
            .consensus
            .mining()
            .filter(|_| self.settings.is_miner)
        else {
            return;
        };
        if self
            .mining
            .is_some_and(|(parent, until)| parent == self.head.id && now.tick < until)
        {
            return;
        }
        let time = TimestampMs::new(now.time.get().max(self.head.time.get().saturating_add(1)));
        let is_allowed = self.can_extend_head()
            && time.get() - now.time.get() <= self.settings.drift_max.get()
            && (self.mining.is_some()
                || self.is_header_sync_done(now)
                || self.confirmations().is_none());
        if let Some(seal) = self
            .settings
            .work_seal(&self.head, time)
            .filter(|_| is_allowed)
        {
            let age_max = TEMPLATE_AGE_MAX.min(DurationMs::new(mining.mining_interval.get() / 2));
            self.mining = Some((self.head.id, now.tick.after(age_max)));
            effects.push(Effect::Build(self.draft(time, Seal::Work(seal))));
        } else if self.mining.take().is_some() {
            effects.push(Effect::StopMining);
        }
    }

    fn draft(&self, time: TimestampMs, seal: Seal) -> Draft {
        let previous = epoch_at(&self.settings, time)
            .get()
            .checked_sub(1)
            .map(Epoch::new);
        Draft {
            parent: self.head.id,
            attestations: previous
                .and_then(|epoch| self.casper.attestations_of(&self.settings, epoch))
                .map(Box::new),
            branch: self.branch(),
            time,
            seal,
        }
    }
}

/// Returns the epoch of a time; 0 if the consensus has no epochs.
fn epoch_at(settings: &Settings, time: TimestampMs) -> Epoch {
    settings
        .consensus
        .slots()
        .map_or(Epoch::new(0), |slots| slots.epoch_at(time))
}

fn attestations(attestations: Vec<Attestation>) -> Message {
    Message::Attestations(List::new(attestations).expect("callers pass at most a full list"))
}

fn record_of(block: &Block) -> Record {
    Record::Block(Box::new(block.clone()))
}
