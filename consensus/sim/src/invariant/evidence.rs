//! Invariant: an honest validator reports equivocations that it observes.
//!
//! An engine may miss messages of distant rounds, messages received while it waits for a
//! signature, and messages of heights that it fetches from peers. So the check covers only
//! equivocations that no engine may miss: both votes arrived while the engine was in their
//! round and waited for no signature, and it then finalized a block of this round itself.

use std::collections::{BTreeMap, BTreeSet};

use pyralog_consensus::{Effect, Input, Message, Statement};
use pyralog_primitives::vote::{Vote, VoteKind, VotedValue};
use pyralog_primitives::{Address, Height, Round};

use super::{BrokenInvariant, Invariant};

/// Equivocations that an engine must have observed at its current height, since its start.
#[derive(Debug, Default)]
pub(crate) struct EvidenceMonitor {
    height: Height,
    /// Latest round in which the engine signed a statement.
    round: Option<Round>,
    /// First vote of each validator in this round.
    first_votes: BTreeMap<(Address, VoteKind), VotedValue>,
    /// Observed equivocations.
    contradictions: BTreeSet<(Round, Address)>,
    reported: BTreeSet<Address>,
    /// Statements that wait for a signature. Meanwhile the engine may defer messages, and drop
    /// them later.
    pending_signatures: BTreeSet<Statement>,
    /// Set once a block is finalized.
    is_finalized: bool,
    /// Set if the block was fetched from a peer.
    was_fetched: bool,
}

impl EvidenceMonitor {
    /// Resets the monitor at the start of a height.
    pub(crate) fn start_height(&mut self, height: Height) {
        *self = Self {
            height,
            ..Self::default()
        };
    }

    /// Observes an input of the engine.
    pub(crate) fn on_input(&mut self, input: &Input) {
        match input {
            Input::Signed { statement, .. } | Input::Refused(statement) => {
                self.pending_signatures.remove(statement);
            }
            Input::Certified(_) => self.was_fetched |= !self.is_finalized,
            Input::Message(message) => {
                if let Message::Vote(vote) = &**message {
                    self.on_vote(vote);
                }
            }
            _ => {}
        }
    }

    fn on_vote(&mut self, vote: &Vote) {
        let is_here = vote.height == self.height && Some(vote.round) == self.round;
        if !is_here || !self.pending_signatures.is_empty() || self.is_finalized {
            return;
        }
        let statement = (vote.validator, vote.kind);
        let first = *self.first_votes.entry(statement).or_insert(vote.value);
        if first != vote.value {
            self.contradictions.insert((vote.round, vote.validator));
        }
    }

    /// Observes an effect of the engine.
    pub(crate) fn on_effect(&mut self, effect: &Effect) {
        match effect {
            Effect::Sign(statement) => self.on_sign(statement),
            Effect::Report(evidence) => {
                self.reported.insert(evidence.accused());
            }
            Effect::Finalize { .. } => self.is_finalized = true,
            _ => {}
        }
    }

    fn on_sign(&mut self, statement: &Statement) {
        self.pending_signatures.insert(*statement);
        let round = statement.round();
        if statement.height() == self.height && self.round.is_none_or(|last| round > last) {
            self.round = Some(round);
            self.first_votes.clear();
        }
    }

    /// Returns a validator that equivocated in the decided round and was not reported.
    pub(crate) fn unreported_equivocation(&self, decided: Round) -> Option<&Address> {
        let of_round = |(round, _): &&(Round, Address)| *round == decided;
        let mut contradictions = self.contradictions.iter().filter(of_round);
        let missed = contradictions.find(|(_, faulty)| !self.reported.contains(faulty));
        let missed = missed.filter(|_| !self.was_fetched);
        missed.map(|(_, faulty)| faulty)
    }
}

/// Returns the violation for an honest validator that did not report an equivocation.
pub(crate) fn missing_evidence_violation(
    who: usize,
    faulty: usize,
    height: Height,
    round: Round,
) -> BrokenInvariant {
    let what = format!(
        "validator {who} did not report that validator {faulty} double-voted at height {height}, \
         round {round}"
    );
    BrokenInvariant::new(Invariant::Evidence, what)
}
