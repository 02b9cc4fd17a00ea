//! Relay of consensus messages, so that validators need not be connected with each other.
//!
//! A validator sends its own messages to all its peers. Each node stores and forwards those that are new and valid. A node
//! that receives a message twice *mutes* its validator at the slower peer. So the messages of each validator soon follow one
//! tree, and in a full mesh nothing is forwarded. Each node also sends its peers an [`Inventory`] at an interval. A peer
//! responds with the messages that the node lacks, and forwards those of their validators again.
//!
//! The path of a relayed vote: `driver/receive.rs` asks [`Relay::is_wanted`], verifies the vote, and calls [`Relay::insert`].
//! `driver/relay.rs` sends what [`Relay::take_outgoing`] returns. A proposal waits for its block, until
//! [`Relay::release_proposals`].
//!
//! Invariants:
//! - a node forwards only messages that it has verified with the validators of their height, so no peer reports it;
//! - the messages that a node stores and forwards are bounded for each validator, however many that signs;
//! - a peer can mute only its own link;
//! - a message that an honest node stores reaches each honest peer at that height, whatever other peers drop, unless
//!   that peer has a conflicting one. Then the certificates of the engines carry the votes that count.
//!
//! Failure model: peers and validators are Byzantine, and any message may be lost.
//!
//! This is Plumtree (Leitão, Pereira, Rodrigues, "Epidemic Broadcast Trees", 2007) with a tree for each validator. Instead of
//! announcing each message, a node summarizes all that it has.

mod message;
mod round_state;
mod store;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_consensus::{Message, Step, Tick};
use pyralog_p2p::PeerId;
use pyralog_primitives::codec::List;
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, ValidatorSet};
use pyralog_primitives::vote::Vote;
use pyralog_primitives::{Address, BlockId, DurationMs, Height};

use self::message::BATCH_COUNT_MAX;
pub use self::message::{Inventory, RelayMessage};
pub use self::round_state::{AwaitedStep, RoundState};
pub(crate) use self::store::Source;
use self::store::{HeightMessages, Novelty};
use crate::events::HeightContext;

/// Interval of inventories, and the age from which a message that an inventory lacks is sent. Too low: messages that are in
/// flight are sent twice. Too high: a peer that drops messages delays a round.
pub(crate) const INVENTORY_INTERVAL: DurationMs = DurationMs::new(250);

/// Minimum interval of the inventories of a peer that get a response. Too low: a peer keeps the node busy. Too high: the
/// node ignores those of honest peers.
const RESPONSE_INTERVAL: DurationMs = DurationMs::new(100);

/// Time after its last inventory for which a peer gets messages. Too low: a busy peer waits for them. Too high: a peer that
/// no longer takes part gets them.
const SUBSCRIPTION_SPAN: DurationMs = DurationMs::new(3_000);

/// Number of heights that a peer may lag and still get messages. Too low: a validator does not rejoin a fast chain. Too high:
/// a peer that syncs gets messages that it cannot verify.
const LAG_COUNT_MAX: u64 = 32;

/// Time in which a muted peer may still have messages in flight. Too low: a node mutes all its peers. Too high: duplicates
/// continue after a lost request.
const MUTE_DELAY: DurationMs = DurationMs::new(1_000);

/// Time for which a node keeps other sources beside a peer that has withheld a message. Too low: the peer delays many rounds.
/// Too high: more duplicates after a slow moment.
const DISTRUST_SPAN: DurationMs = DurationMs::new(10_000);

/// Number of final heights whose messages are kept, for peers that lag and for late votes.
const FINAL_HEIGHT_COUNT: u64 = 2;

/// Maximum number of validators in each table of a peer; a full one starts again. Too low: the validators of a change of the
/// set do not fit. Too high: memory.
const TABLE_COUNT_MAX: usize = 2 * VALIDATOR_COUNT_MAX;

/// Stored messages, and the peers that get them. See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Relay {
    /// The height that is being decided.
    height: Height,
    heights: BTreeMap<Height, HeightMessages>,
    /// Bounded by the connections.
    peers: BTreeMap<PeerId, Peer>,
    /// Peer that was the first to send the last message of each validator.
    sources: BTreeMap<Address, PeerId>,
    /// Proposals of the current and the next height that wait for their blocks, with their senders.
    withheld: Vec<(Message, PeerId)>,
}

#[derive(Debug, Default)]
struct Peer {
    /// Validators whose messages the peer gets from elsewhere.
    unwanted: BTreeSet<Address>,
    /// Validators that this node has muted at the peer, with the time of the last request.
    muted: BTreeMap<Address, Tick>,
    subscribed_until: Tick,
    distrusted_until: Tick,
    next_response: Tick,
    outgoing: Vec<Message>,
    to_mute: Vec<Address>,
    to_unmute: Vec<Address>,
}

impl Peer {
    fn wants(&self, message: &Message, now: Tick) -> bool {
        now < self.subscribed_until
            && message
                .sender()
                .is_none_or(|validator| !self.unwanted.contains(&validator))
    }

    fn is_being_muted(&self, validator: &Address, now: Tick) -> bool {
        self.muted
            .get(validator)
            .is_some_and(|at| now < at.after(MUTE_DELAY))
    }
}

impl Relay {
    /// Moves on to a height. A chain with forks has its own relay.
    pub(crate) fn advance(&mut self, context: &HeightContext) {
        self.height = context.height;
        self.withheld
            .retain(|(proposal, _)| proposal.height() >= context.height);
        if context.consensus.kind().has_forks() {
            return self.heights.clear();
        }
        self.heights
            .retain(|height, _| height.get() + FINAL_HEIGHT_COUNT >= context.height.get());
        let next = context
            .height
            .next()
            .map(|height| (height, &context.next_validators));
        for (height, validators) in [(context.height, &context.validators)]
            .into_iter()
            .chain(next)
        {
            self.heights
                .entry(height)
                .or_insert_with(|| HeightMessages::new(Arc::clone(validators)));
        }
        self.sources
            .retain(|validator, _| context.validators.find(validator).is_some());
    }

    pub(crate) fn on_connected(&mut self, peer: PeerId) {
        self.peers.insert(peer, Peer::default());
    }

    /// Removes a peer, and asks the others for the validators whose source it was.
    pub(crate) fn on_disconnected(&mut self, peer: PeerId) {
        self.peers.remove(&peer);
        for (validator, _) in self.sources.extract_if(.., |_, source| *source == peer) {
            for other in self.peers.values_mut() {
                other
                    .to_unmute
                    .extend(other.muted.remove(&validator).map(|_| validator));
            }
        }
    }

    /// Returns the validators of a height whose messages are stored.
    pub(crate) fn validators(&self, height: Height) -> Option<&Arc<ValidatorSet>> {
        self.heights.get(&height).map(HeightMessages::validators)
    }

    /// Reports whether a message is worth its verification. Mutes a peer that has relayed a duplicate.
    pub(crate) fn is_wanted(&mut self, message: &Message, source: Source, now: Tick) -> bool {
        let Some(stored) = self.heights.get(&message.height()) else {
            return false;
        };
        match (stored.classify(message, now), source, message.sender()) {
            (Novelty::New, ..) => return true,
            (Novelty::Duplicate(first), Source::Relay(peer), Some(validator))
                if first.peer() != Some(peer) =>
            {
                self.mute(peer, validator, first, now);
            }
            _ => {}
        }
        false
    }

    /// Mutes a validator at a peer, if the source that was faster is likely to continue.
    fn mute(&mut self, peer: PeerId, validator: Address, first: Source, now: Tick) {
        let is_reliable = first.peer().is_none_or(|id| {
            self.peers.get(&id).is_some_and(|other| {
                other.distrusted_until <= now
                    && (first == Source::Signer(id) || !other.is_being_muted(&validator, now))
            })
        });
        if let Some(peer) = self
            .peers
            .get_mut(&peer)
            .filter(|peer| is_reliable && !peer.is_being_muted(&validator, now))
        {
            if peer.muted.len() >= TABLE_COUNT_MAX {
                peer.muted.clear();
            }
            peer.muted.insert(validator, now);
            peer.to_mute.push(validator);
        }
    }

    /// Stores a valid message and forwards it, if it is new. Returns whether it is. `is_delivered` is set if the engine gets it.
    pub(crate) fn insert(
        &mut self,
        message: &Message,
        source: Source,
        is_delivered: bool,
        now: Tick,
    ) -> bool {
        if !self.is_wanted(message, source, now) {
            return false;
        }
        if let Some(stored) = self.heights.get_mut(&message.height()) {
            stored.insert(message.clone(), source, is_delivered, now);
        }
        let Some(from) = source.peer() else {
            return true;
        };
        if let Some(validator) = message.sender() {
            self.update_source(validator, source, now);
        }
        if !matches!(message, Message::Proposal(_)) {
            self.forward(message, from, now);
        } else if self.withheld.len() < TABLE_COUNT_MAX {
            self.withheld.push((message.clone(), from));
        }
        true
    }

    /// Records the peer that was first. If that was muted, the previous source has withheld the message.
    fn update_source(&mut self, validator: Address, source: Source, now: Tick) {
        let previous = source
            .peer()
            .and_then(|peer| self.sources.insert(validator, peer));
        if let Source::Relay(id) = source
            && let Some(peer) = self.peers.get_mut(&id)
            && !peer.is_being_muted(&validator, now)
            && peer.muted.remove(&validator).is_some()
            && let Some(previous) = previous
                .filter(|previous| *previous != id)
                .and_then(|previous| self.peers.get_mut(&previous))
        {
            previous.distrusted_until = now.after(DISTRUST_SPAN);
        }
    }

    /// Queues a message for the peers that want it, and returns them.
    fn forward(&mut self, message: &Message, from: PeerId, now: Tick) -> Vec<PeerId> {
        let peers = self
            .peers
            .iter_mut()
            .filter(|(id, peer)| **id != from && peer.wants(message, now));
        peers
            .map(|(id, peer)| {
                peer.outgoing.push(message.clone());
                *id
            })
            .collect()
    }

    /// Forwards the proposals whose blocks are ready. Returns the blocks with the peers that need them first.
    pub(crate) fn release_proposals(
        &mut self,
        now: Tick,
        is_ready: impl Fn(&BlockId) -> bool,
    ) -> Vec<(BlockId, Vec<PeerId>)> {
        let block_of = |proposal: &Message| {
            proposal
                .statement()
                .and_then(|(_, statement)| statement.block())
        };
        let ready: Vec<_> = self
            .withheld
            .extract_if(.., |(proposal, _)| {
                block_of(proposal).is_some_and(|block| is_ready(&block))
            })
            .collect();
        ready
            .iter()
            .filter_map(|(proposal, from)| {
                Some((block_of(proposal)?, self.forward(proposal, *from, now)))
            })
            .collect()
    }

    /// Changes the validators whose messages a peer gets.
    pub(crate) fn set_muted(&mut self, peer: PeerId, validators: &[Address], is_muted: bool) {
        let Some(peer) = self.peers.get_mut(&peer) else {
            return;
        };
        if !is_muted {
            peer.unwanted
                .retain(|validator| !validators.contains(validator));
            return;
        }
        if peer.unwanted.len() + validators.len() > TABLE_COUNT_MAX {
            peer.unwanted.clear();
        }
        peer.unwanted.extend(validators);
    }

    /// Returns the inventory of this node; `None` on a chain with forks.
    pub(crate) fn inventory(&self) -> Option<Inventory> {
        let parent = self
            .height
            .previous()
            .and_then(|height| self.heights.get(&height));
        Some(Inventory {
            height: self.height,
            current: self.heights.get(&self.height)?.summarize(),
            parent: parent.map(HeightMessages::summarize),
        })
    }

    /// Subscribes a peer, and sends it the messages that it should have by now. Returns their number.
    pub(crate) fn on_inventory(
        &mut self,
        from: PeerId,
        inventory: &Inventory,
        may_respond: bool,
        now: Tick,
    ) -> usize {
        let Some(peer) = self.peers.get_mut(&from) else {
            return 0;
        };
        let is_near = inventory.height.get().saturating_add(LAG_COUNT_MAX) >= self.height.get();
        peer.subscribed_until = if is_near {
            now.after(SUBSCRIPTION_SPAN)
        } else {
            now
        };
        if !may_respond || now < peer.next_response {
            return 0;
        }
        peer.next_response = now.after(RESPONSE_INTERVAL);
        let before = peer.outgoing.len();
        let parent = inventory.height.previous().zip(inventory.parent.as_ref());
        for (height, summary) in parent
            .into_iter()
            .chain([(inventory.height, &inventory.current)])
        {
            let missing = self
                .heights
                .get(&height)
                .into_iter()
                .flat_map(|stored| stored.missing_from(summary));
            for entry in missing.filter(|entry| {
                entry.received_at.after(INVENTORY_INTERVAL) <= now
                    && entry.source.peer() != Some(from)
            }) {
                if height == inventory.height || is_precommit(&entry.message) {
                    if let Some(validator) = entry.message.sender() {
                        peer.unwanted.remove(&validator);
                    }
                    peer.outgoing.push(entry.message.clone());
                }
            }
        }
        peer.outgoing.len() - before
    }

    /// Returns the messages to send.
    pub(crate) fn take_outgoing(&mut self) -> Vec<(PeerId, RelayMessage)> {
        let mut messages = Vec::new();
        for (&id, peer) in &mut self.peers {
            // Other messages are long, and travel alone.
            let runs = peer
                .outgoing
                .chunk_by(|one, next| matches!((one, next), (Message::Vote(_), Message::Vote(_))));
            messages.extend(
                runs.flat_map(|run| run.chunks(BATCH_COUNT_MAX))
                    .map(|batch| (id, RelayMessage::Messages(to_list(batch)))),
            );
            messages.extend(
                peer.to_mute
                    .chunks(VALIDATOR_COUNT_MAX)
                    .map(|validators| (id, RelayMessage::Mute(to_list(validators)))),
            );
            messages.extend(
                peer.to_unmute
                    .chunks(VALIDATOR_COUNT_MAX)
                    .map(|validators| (id, RelayMessage::Unmute(to_list(validators)))),
            );
            peer.outgoing.clear();
            peer.to_mute.clear();
            peer.to_unmute.clear();
        }
        messages
    }

    /// Returns the messages of peers about the current height, for the engine: all, or those that it has never got.
    pub(crate) fn redeliver(&mut self, includes_delivered: bool) -> Vec<Message> {
        self.heights
            .get_mut(&self.height)
            .map(|stored| stored.redeliver(includes_delivered))
            .unwrap_or_default()
    }

    /// Returns the precommits of a validator at a height.
    pub(crate) fn precommits(
        &self,
        height: Height,
        validator: Address,
    ) -> impl Iterator<Item = &Vote> {
        let entries = self
            .heights
            .get(&height)
            .into_iter()
            .flat_map(move |stored| stored.entries_of(validator));
        entries.filter_map(|entry| match &entry.message {
            Message::Vote(vote) if is_precommit(&entry.message) => Some(vote),
            _ => None,
        })
    }

    /// Reports whether a validator has sent a message about a recent height.
    pub(crate) fn is_online(&self, validator: Address) -> bool {
        self.heights
            .values()
            .any(|stored| !stored.entries_of(validator).is_empty())
    }

    /// Returns the state of the height that is being decided; `None` on a chain with forks.
    pub(crate) fn round_state(&self) -> Option<RoundState> {
        Some(RoundState::of_messages(
            self.height,
            self.heights.get(&self.height)?,
        ))
    }
}

fn is_precommit(message: &Message) -> bool {
    message
        .statement()
        .is_some_and(|(_, statement)| statement.position().step == Step::Precommit)
}

fn to_list<T: Clone, const COUNT_MAX: usize>(chunk: &[T]) -> List<T, COUNT_MAX> {
    List::new(chunk.to_vec()).expect("chunks are no longer than the list")
}
