//! View change: leaving a round and entering the next one.

use std::collections::BTreeMap;

use pyralog_consensus::{Effect, Justification, Message, QuorumCertificate, Statement, ViewChange};
use pyralog_primitives::codec::List;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::SignedProposal;
use pyralog_primitives::{Address, Round, Signature, VotingPower};

use crate::height_state::{HeightState, Stage};
use crate::rules::Rules;

/// The latest view change of each validator.
///
/// Invariant: a view change is never replaced by one for an earlier round.
#[derive(Debug, Default)]
pub(crate) struct ViewChanges {
    latest: BTreeMap<Address, (ViewChange, Option<QuorumCertificate>)>,
}

impl ViewChanges {
    /// Stores a view change if it is for a later round than the stored one. Returns
    /// whether it did.
    fn insert(&mut self, wish: ViewChange, proof: Option<QuorumCertificate>) -> bool {
        let held = self.latest.get(&wish.validator);
        let is_later = held.is_none_or(|(held, _)| wish.round > held.round);
        if is_later {
            self.latest.insert(wish.validator, (wish, proof));
        }
        is_later
    }

    fn for_round(
        &self,
        round: Round,
    ) -> impl Iterator<Item = &(ViewChange, Option<QuorumCertificate>)> {
        let latest = self.latest.values();
        latest.filter(move |(wish, _)| wish.round == round)
    }

    fn after_round(&self, round: Round) -> impl Iterator<Item = &ViewChange> {
        let latest = self.latest.values();
        latest
            .map(|(wish, _)| wish)
            .filter(move |wish| wish.round > round)
    }

    pub(crate) fn message_count(&self) -> usize {
        let held = |(_, proof): &(_, Option<_>)| 1 + usize::from(proof.is_some());
        self.latest.values().map(held).sum()
    }
}

impl HeightState {
    /// Leaves a round because it has timed out or cannot succeed.
    pub(crate) fn end_round<R: Rules>(&mut self, round: Round, effects: &mut Vec<Effect>) {
        let is_waiting = self.stage == Stage::Entering { has_quorum: false };
        if round != self.round || is_waiting || self.is_decided() {
            return;
        }
        if let Some(next) = round.next() {
            self.start_view_change::<R>(next, effects);
        }
    }

    /// Stops voting and requests a later round.
    fn start_view_change<R: Rules>(&mut self, round: Round, effects: &mut Vec<Effect>) {
        self.advance_to_round(round);
        self.stage = Stage::Entering { has_quorum: false };
        let prepared = self.prepared.as_ref().map(QuorumCertificate::prepared);
        let statement = Statement::ViewChange {
            height: self.height,
            round,
            prepared,
        };
        self.request_signature(statement, effects);
        self.try_to_enter::<R>(effects);
    }

    /// Returns the local view change as a message; `None` if the validator has entered
    /// the round meanwhile.
    pub(crate) fn view_change_message(
        &self,
        statement: Statement,
        validator: Address,
        signature: Signature,
    ) -> Option<Message> {
        let Statement::ViewChange {
            height,
            round,
            prepared,
        } = statement
        else {
            return None;
        };
        let held = self.prepared.as_ref().map(QuorumCertificate::prepared);
        // The prepared block changes only while the validator takes part in a round.
        (self.stage != Stage::Active && held == prepared).then(|| Message::ViewChange {
            view_change: ViewChange {
                height,
                round,
                prepared,
                validator,
                signature,
            },
            quorum_certificate: self.prepared.clone(),
        })
    }

    /// Handles a view change of a validator.
    pub(crate) fn on_view_change<R: Rules>(
        &mut self,
        view_change_message: ViewChange,
        proof: Option<QuorumCertificate>,
        effects: &mut Vec<Effect>,
    ) {
        let is_possible = view_change_message
            .prepared
            .is_none_or(|prepared| prepared.round < view_change_message.round);
        if !is_possible
            || R::voting_power(&self.validators, &view_change_message.validator).is_none()
        {
            return;
        }
        if view_change_message.round < self.round
            || !self.view_changes.insert(view_change_message, proof)
        {
            return;
        }
        if let Some(round) = self.round_to_join::<R>() {
            self.start_view_change::<R>(round, effects);
        } else {
            self.try_to_enter::<R>(effects);
        }
    }

    /// Returns the first later round that some correct validator may have requested.
    fn round_to_join<R: Rules>(&self) -> Option<Round> {
        let power = total_power::<R>(&self.validators, self.view_changes.after_round(self.round));
        let is_honest = self.validators.has_honest(power);
        let rounds = self
            .view_changes
            .after_round(self.round)
            .map(|wish| wish.round);
        rounds.min().filter(|_| is_honest)
    }

    /// Starts the round timer once a quorum has requested this round or a later one. The
    /// primary proposes once a quorum has requested exactly this round.
    fn try_to_enter<R: Rules>(&mut self, effects: &mut Vec<Effect>) {
        let Stage::Entering { has_quorum } = self.stage else {
            return;
        };
        let here = self
            .view_changes
            .for_round(self.round)
            .map(|(wish, _)| wish);
        let power = total_power::<R>(
            &self.validators,
            here.chain(self.view_changes.after_round(self.round)),
        );
        if !has_quorum && R::is_quorum(&self.validators, power) {
            self.stage = Stage::Entering { has_quorum: true };
            self.set_round_timer(effects);
        }
        let here = self
            .view_changes
            .for_round(self.round)
            .map(|(wish, _)| wish);
        let may_propose = R::is_quorum(&self.validators, total_power::<R>(&self.validators, here));
        if may_propose && self.is_primary() && self.justification.is_none() {
            let justification = self.new_justification();
            let chosen = R::required_proposal(&justification);
            self.justification = Some(justification);
            match chosen {
                Some(prepared) => self.propose(prepared.value, false, effects),
                None => self.request_block(effects),
            }
        }
    }

    fn new_justification(&self) -> Justification {
        let wishes = || self.view_changes.for_round(self.round);
        let latest = wishes().max_by_key(|(wish, _)| wish.prepared);
        let proof = latest.and_then(|(_, proof)| proof.clone());
        let wishes = wishes().map(|(wish, _)| *wish).collect();
        let wishes = List::new(wishes).expect("one wish of each validator of a bounded set");
        Justification {
            view_changes: wishes,
            prepared_proof: proof,
        }
    }
}

/// Reports whether the proposer may propose this block.
pub fn is_justified<R: Rules>(
    validators: &ValidatorSet,
    proposal: &SignedProposal,
    justification: Option<&Justification>,
) -> bool {
    let round = proposal.round;
    let Some(justification) = justification else {
        return round == Round::FIRST;
    };
    let wishes = &justification.view_changes;
    let latest = wishes.iter().filter_map(|wish| wish.prepared).max();
    let proved = justification
        .prepared_proof
        .as_ref()
        .map(QuorumCertificate::prepared);
    let is_in_order = wishes.is_sorted_by(|one, next| one.validator < next.validator);
    let is_for_round = wishes.iter().all(|wish| wish.round == round);
    let power = total_power::<R>(validators, wishes.iter());
    round > Round::FIRST
        && is_in_order
        && is_for_round
        && R::is_quorum(validators, power)
        && latest == proved
        && latest.is_none_or(|latest| latest.round < round)
        && R::required_proposal(justification).is_none_or(|chosen| chosen.value == proposal.value)
}

fn total_power<'a, R: Rules>(
    validators: &ValidatorSet,
    wishes: impl Iterator<Item = &'a ViewChange>,
) -> VotingPower {
    let weights = wishes.filter_map(|wish| R::voting_power(validators, &wish.validator));
    // Cannot overflow: one view change of each validator of a bounded set.
    VotingPower::new(weights.map(VotingPower::get).sum())
}
