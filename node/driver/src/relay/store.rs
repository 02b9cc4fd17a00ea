//! Messages about one height.
//!
//! Invariant: for each validator, the store has only messages of four consecutive rounds, and at most two for each step.
//! So a faulty validator displaces only its own messages. Polkas count as the messages of one more validator, and so
//! do the certificates that end rounds: a proposal needs its polka however many rounds have ended since.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_consensus::{Message, RoundEnd, Tick};
use pyralog_p2p::PeerId;
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::codec::List;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Address, Round};

use super::message::{HeightSummary, Slots};

/// Number of rounds and of steps in [`Slots`].
const ROUND_COUNT: u32 = 4;
const STEP_COUNT: u32 = 4;

/// Maximum number of messages in a slot. The second one is evidence; a third proves nothing more.
const SLOT_COUNT_MAX: usize = 2;

/// Time after which a validator may send another message. Too low: a faulty one makes all nodes verify and forward more. Too
/// high: the messages of short rounds are dropped.
const MESSAGE_MICROS: u64 = 50_000;

/// Burst of each validator at each height: all slots at once.
const BURST_MICROS: u64 = (ROUND_COUNT * STEP_COUNT) as u64 * MESSAGE_MICROS;

/// Sender of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// This node.
    Own,
    /// A peer that sends it as its own.
    Signer(PeerId),
    /// A peer that forwards it.
    Relay(PeerId),
}

impl Source {
    pub(crate) const fn peer(self) -> Option<PeerId> {
        match self {
            Self::Own => None,
            Self::Signer(peer) | Self::Relay(peer) => Some(peer),
        }
    }
}

/// Relation of a message to the stored ones.
pub(super) enum Novelty {
    New,
    /// The store has it from this source.
    Duplicate(Source),
    /// Its round is too old, its slot is full, or its validator sends too much.
    OverLimit,
}

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) message: Message,
    pub(super) source: Source,
    pub(super) received_at: Tick,
    /// Set once the engine has got the message.
    is_delivered: bool,
}

/// Owner of a window of rounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Author {
    Polkas,
    RoundEnds,
    Validator(Address),
}

impl Author {
    fn of(message: &Message) -> Self {
        match message {
            Message::Polka(_) => Self::Polkas,
            _ => message.sender().map_or(Self::RoundEnds, Self::Validator),
        }
    }
}

#[derive(Debug, Default)]
struct Sender {
    last_round: Round,
    entries: Vec<Entry>,
    budget_used_until: Tick,
}

impl Sender {
    fn slots(&self) -> Slots {
        let bits = self
            .entries
            .iter()
            .filter_map(|entry| slot_bit(self.last_round, &entry.message));
        Slots {
            last_round: self.last_round,
            bits: bits.fold(0, |all, bit| all | bit),
        }
    }
}

/// Returns the bit of a message in the slots that end at a round, if it has one.
fn slot_bit(last_round: Round, message: &Message) -> Option<u16> {
    let age = last_round
        .get()
        .checked_sub(message.round().get())
        .filter(|age| *age < ROUND_COUNT)?;
    let step = match (message, message.statement()) {
        (_, Some((_, statement))) => statement.position().step as u32,
        (Message::RoundCertificate(certificate), None) => {
            1 + u32::from(certificate.end == RoundEnd::Precommitted)
        }
        (_, None) => 0,
    };
    Some(1 << (age * STEP_COUNT + step))
}

/// Verified messages about one height.
#[derive(Debug)]
pub(super) struct HeightMessages {
    validators: Arc<ValidatorSet>,
    senders: BTreeMap<Author, Sender>,
}

impl HeightMessages {
    pub(super) const fn new(validators: Arc<ValidatorSet>) -> Self {
        Self {
            validators,
            senders: BTreeMap::new(),
        }
    }

    pub(super) const fn validators(&self) -> &Arc<ValidatorSet> {
        &self.validators
    }

    pub(super) fn entries_of(&self, validator: Address) -> &[Entry] {
        self.senders
            .get(&Author::Validator(validator))
            .map_or(&[], |sender| &sender.entries)
    }

    /// Compares a message, which need not be verified, with the stored ones. Only its statement counts: the signer can make
    /// many signatures, and anyone many certificates.
    pub(super) fn classify(&self, message: &Message, now: Tick) -> Novelty {
        let Some(sender) = self.senders.get(&Author::of(message)) else {
            return Novelty::New;
        };
        let last_round = sender.last_round.max(message.round());
        let Some(bit) = slot_bit(last_round, message) else {
            return Novelty::OverLimit;
        };
        let mut count = 0;
        for entry in sender
            .entries
            .iter()
            .filter(|entry| slot_bit(last_round, &entry.message) == Some(bit))
        {
            if entry.message.statement() == message.statement() {
                return Novelty::Duplicate(entry.source);
            }
            count += 1;
        }
        if count < SLOT_COUNT_MAX
            && sender.budget_used_until.get().saturating_sub(now.get()) < BURST_MICROS
        {
            Novelty::New
        } else {
            Novelty::OverLimit
        }
    }

    /// Stores a new message.
    pub(super) fn insert(
        &mut self,
        message: Message,
        source: Source,
        is_delivered: bool,
        now: Tick,
    ) {
        let sender = self.senders.entry(Author::of(&message)).or_default();
        sender.budget_used_until =
            Tick::new(sender.budget_used_until.max(now).get() + MESSAGE_MICROS);
        sender.last_round = sender.last_round.max(message.round());
        sender
            .entries
            .retain(|entry| slot_bit(sender.last_round, &entry.message).is_some());
        sender.entries.push(Entry {
            message,
            source,
            received_at: now,
            is_delivered,
        });
    }

    pub(super) fn summarize(&self) -> HeightSummary {
        let mut groups: BTreeMap<Slots, Vec<_>> = BTreeMap::new();
        for (author, sender) in &self.senders {
            if let Author::Validator(validator) = author
                && let Some(member) = self.validators.member(validator)
            {
                groups.entry(sender.slots()).or_default().push(member.key);
            }
        }
        let groups = groups.into_iter().map(|(slots, keys)| {
            (
                slots,
                Signers::of(&self.validators, |member| keys.contains(&member.key)),
            )
        });
        let slots_of = |author| {
            self.senders
                .get(&author)
                .map(Sender::slots)
                .unwrap_or_default()
        };
        HeightSummary {
            polkas: slots_of(Author::Polkas),
            round_ends: slots_of(Author::RoundEnds),
            validators: List::new(groups.collect()).expect("each validator is in one group"),
        }
    }

    /// Returns the messages that a node with this summary lacks, and would store.
    pub(super) fn missing_from<'a>(
        &'a self,
        summary: &'a HeightSummary,
    ) -> impl Iterator<Item = &'a Entry> {
        self.senders.iter().flat_map(|(author, sender)| {
            let slots = match author {
                Author::Polkas => summary.polkas,
                Author::RoundEnds => summary.round_ends,
                Author::Validator(validator) => self
                    .validators
                    .find(validator)
                    .and_then(|index| {
                        summary
                            .validators
                            .iter()
                            .find(|(_, signers)| signers.contains(index))
                    })
                    .map(|(slots, _)| *slots)
                    .unwrap_or_default(),
            };
            sender.entries.iter().filter(move |entry| {
                entry.message.round() > slots.last_round
                    || slot_bit(slots.last_round, &entry.message)
                        .is_some_and(|bit| slots.bits & bit == 0)
            })
        })
    }

    /// Returns the messages of peers, in the order of their arrival: all, or those that the engine has never got.
    pub(super) fn redeliver(&mut self, includes_delivered: bool) -> Vec<Message> {
        let entries = self
            .senders
            .values_mut()
            .flat_map(|sender| &mut sender.entries);
        let mut entries: Vec<_> = entries
            .filter(|entry| {
                entry.source != Source::Own && (includes_delivered || !entry.is_delivered)
            })
            .collect();
        entries.sort_by_key(|entry| entry.received_at);
        entries
            .into_iter()
            .map(|entry| {
                entry.is_delivered = true;
                entry.message.clone()
            })
            .collect()
    }
}
