//! The Raft engine: decides one height after the other.

use pyralog_consensus::{
    EARLY_MESSAGE_COUNT_MAX, EarlyMessages, Effect, Engine, Input, Message, Start, Tick, Verified,
};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Address, Height};

use crate::height_state::HeightState;
use crate::rules::{PaperRules, Rules};
use crate::settings::Settings;
use crate::tally::TALLY_MESSAGE_COUNT_MAX;

/// Maximum number of local messages that are kept for resending: the leader vote, the
/// proposal and the acknowledgement of a term.
const LOCAL_MESSAGE_COUNT_MAX: usize = 3;

/// The Raft engine. See the [crate].
#[derive(Debug)]
pub struct Raft<R = PaperRules> {
    settings: Settings,
    own_address: Option<Address>,
    current: Option<HeightState<R>>,
    early_messages: EarlyMessages,
}

impl Raft {
    /// Creates an engine for the validator with this address, or for a full node without
    /// one.
    pub fn new(settings: Settings, own: Option<Address>) -> Self {
        Self::with_rules(settings, own)
    }
}

impl<R: Rules> Raft<R> {
    /// Creates an engine with other rules, for tests of the simulator.
    pub fn with_rules(settings: Settings, own: Option<Address>) -> Self {
        Self {
            settings,
            own_address: own,
            current: None,
            early_messages: EarlyMessages::default(),
        }
    }

    fn on_start(&mut self, start: &Start, effects: &mut Vec<Effect>) {
        let last = self.current.as_ref().map(HeightState::height);
        if last.is_some_and(|last| start.height <= last) {
            return;
        }
        let mut state = HeightState::new(self.settings, self.own_address, start);
        state.start(&start.records, effects);
        self.current = Some(state);
        for message in self.early_messages.drain() {
            if message.height() == start.height {
                self.on_message(message, effects);
            }
        }
    }

    fn on_message(&mut self, message: Verified<Message>, effects: &mut Vec<Effect>) {
        if !is_raft_message(&message) {
            return;
        }
        let next = self
            .current
            .as_ref()
            .and_then(|state| state.height().next());
        if Some(message.height()) == next {
            self.early_messages.insert(message);
        } else if let Some(state) = self.undecided_at(message.height()) {
            state.on_message(&message, effects);
        }
    }

    fn undecided(&mut self) -> Option<&mut HeightState<R>> {
        self.current.as_mut().filter(|state| !state.is_decided())
    }

    fn undecided_at(&mut self, height: Height) -> Option<&mut HeightState<R>> {
        self.undecided().filter(|state| state.height() == height)
    }
}

impl<R: Rules> Engine for Raft<R> {
    fn step(&mut self, _now: Tick, input: Input, effects: &mut Vec<Effect>) {
        match input {
            Input::Start(start) => self.on_start(&start, effects),
            Input::TransactionPending => {
                if let Some(state) = self.undecided() {
                    state.on_block_due(effects);
                }
            }
            Input::Message(message) => self.on_message(message, effects),
            Input::Timer(timer) => {
                if let Some(state) = self.undecided_at(timer.height()) {
                    state.on_timer(timer, effects);
                }
            }
            Input::Built { height, block } => {
                if let Some(state) = self.undecided_at(height) {
                    state.on_built(block, effects);
                }
            }
            Input::Checked {
                height,
                block,
                verdict,
            } => {
                if let Some(state) = self.undecided_at(height) {
                    state.on_checked(block, verdict, effects);
                }
            }
            Input::Signed {
                statement,
                signature,
            } => {
                if let Some(state) = self.undecided_at(statement.height()) {
                    state.on_signed(statement, signature, effects);
                }
            }
            Input::Refused(statement) => {
                if let Some(state) = self.undecided_at(statement.height()) {
                    state.on_refused(statement, effects);
                }
            }
            Input::Certified(certificate) => {
                if let Some(state) = self.undecided_at(certificate.height()) {
                    state.decide(certificate.into_inner(), effects);
                }
            }
        }
    }

    fn message_count(&self) -> usize {
        let current = self.current.as_ref().map_or(0, HeightState::message_count);
        current + self.early_messages.message_count()
    }

    fn message_count_max(validator_count: usize) -> usize {
        validator_count * (TALLY_MESSAGE_COUNT_MAX + EARLY_MESSAGE_COUNT_MAX)
            + LOCAL_MESSAGE_COUNT_MAX
    }
}

/// Reports whether this engine could have sent the message.
fn is_raft_message(message: &Message) -> bool {
    match message {
        Message::Proposal(proposal) => proposal.justification.is_none(),
        Message::Vote(vote) => vote.kind == VoteKind::Precommit && vote.value.is_some(),
        Message::LeaderVote(_) => true,
        Message::ViewChange { .. } | Message::Polka(_) | Message::RoundCertificate(_) => false,
    }
}
