//! Consensus on one height: proposal, prevotes and precommits.
//!
//! The `view_change` module contains the change of rounds.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_consensus::{
    Abstention, Effect, FreshProposal, Justification, Message, Position, Proposal,
    QuorumCertificate, Record, Start, Statement, Timer, Turn, Verdict, proposer,
};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{Evidence, SignedProposal, Vote, VoteKind};
use pyralog_primitives::{Address, BlockId, Height, Round, Signature};

use crate::rules::Rules;
use crate::settings::Settings;
use crate::view_change::ViewChanges;
use crate::view_change::is_justified;
use crate::votes::HeightVoteSet;

/// State of one height.
#[derive(Debug)]
pub(crate) struct HeightState {
    pub(crate) settings: Settings,
    pub(crate) height: Height,
    pub(crate) validators: Arc<ValidatorSet>,
    /// The local validator's address; `None` on a full node.
    pub(crate) own_address: Option<Address>,
    pub(crate) round: Round,
    pub(crate) stage: Stage,
    /// The accepted proposal of the round.
    pub(crate) accepted: Option<AcceptedProposal>,
    /// The justification of the local proposal in this round, once there is one.
    pub(crate) justification: Option<Justification>,
    votes: HeightVoteSet,
    pub(crate) view_changes: ViewChanges,
    /// The latest block that a quorum prevoted for while this validator was in the round.
    pub(crate) prepared: Option<QuorumCertificate>,
    /// All statements that were logged for signing, in this round and later ones.
    intents: BTreeMap<Position, Statement>,
    /// Statements whose signature is pending.
    pending_signatures: BTreeSet<Statement>,
    /// Messages sent in this round, for resending.
    sent_messages: BTreeMap<Position, Message>,
    /// Set if a block may be built before the block interval expires.
    can_build_now: bool,
    is_building: bool,
    is_decided: bool,
    accused: BTreeSet<Address>,
}

/// The validator's state in its current round.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// The validator takes part in the round.
    Active,
    /// The validator has requested to enter the round, and casts no votes meanwhile.
    Entering {
        /// Set once a quorum has requested the same. Then the round timer runs.
        has_quorum: bool,
    },
}

/// An accepted proposal.
#[derive(Debug)]
pub(crate) struct AcceptedProposal {
    value: BlockId,
    /// The signed proposal, for evidence if the proposer signs another one. `None` after
    /// a restart.
    signed: Option<SignedProposal>,
    is_valid: bool,
    /// The proposal, until a quorum prevotes for the block. `None` from the start if a
    /// quorum did so in an earlier round, or if this validator did before a restart.
    fresh: Option<FreshProposal>,
}

impl HeightState {
    pub(crate) fn new(settings: Settings, own: Option<Address>, start: &Start) -> Self {
        let validators = Arc::clone(&start.validators);
        Self {
            settings,
            height: start.height,
            own_address: own.filter(|own| validators.find(own).is_some()),
            validators,
            round: Round::FIRST,
            stage: Stage::Active,
            accepted: None,
            justification: None,
            votes: HeightVoteSet::default(),
            view_changes: ViewChanges::default(),
            prepared: None,
            intents: BTreeMap::new(),
            pending_signatures: BTreeSet::new(),
            sent_messages: BTreeMap::new(),
            can_build_now: start.parent_has_transactions || start.has_pending_transactions,
            is_building: false,
            is_decided: false,
            accused: BTreeSet::new(),
        }
    }

    pub(crate) fn height(&self) -> Height {
        self.height
    }

    /// Restores the state from the log and starts the height.
    pub(crate) fn start(&mut self, records: Vec<Record>, effects: &mut Vec<Effect>) {
        for record in records {
            self.replay_record(record);
        }
        self.set_timers(effects);
        if self.intents.is_empty() {
            if self.round == Round::FIRST {
                self.request_block(effects);
            } else {
                // The earlier rounds are discarded.
                let (height, round) = (self.height, self.round);
                self.request_signature(
                    Statement::ViewChange {
                        height,
                        round,
                        prepared: None,
                    },
                    effects,
                );
            }
            return;
        }
        // These statements are signed and sent again, because the process may have ended
        // before it sent them.
        let round = self.round;
        let intents = self.intents.values().copied();
        let intents: Vec<Statement> = intents
            .filter(|statement| statement.round() == round)
            .collect();
        let has_proposed = |statement: &Statement| matches!(statement, Statement::Proposal { .. });
        if !intents.iter().any(has_proposed) {
            // The log has the justification, but not the proposal that it was for.
            self.justification = None;
        }
        self.pending_signatures.extend(intents.iter().copied());
        // In order of position: the slashing protection refuses a position below the last
        // signed one.
        effects.extend(intents.into_iter().map(Effect::Sign));
        self.check_accepted(effects);
    }

    fn replay_record(&mut self, record: Record) {
        match record {
            Record::Intent(statement) => {
                self.intents.insert(statement.position(), statement);
                if statement.round() > self.round {
                    self.advance_to_round(statement.round());
                }
                match statement {
                    Statement::ViewChange { .. } => {
                        self.stage = Stage::Entering { has_quorum: false };
                    }
                    Statement::Proposal { value, .. } => self.resume_proposal(value),
                    Statement::Vote { value, .. } => {
                        if let Some(value) = value {
                            self.resume_proposal(value);
                        }
                    }
                    // This engine does not sign these statements.
                    Statement::LeaderVote { .. } => {}
                }
            }
            Record::Discarded(last) => {
                self.advance_to_round(last.next().unwrap_or(last));
                self.stage = Stage::Entering { has_quorum: false };
            }
            Record::Prepared(proof) => self.prepared = Some(proof),
            Record::Justified(justification) => self.justification = Some(justification),
            // This engine does not write these records.
            Record::Received(_) | Record::Checked { .. } | Record::TimedOut { .. } => {}
        }
    }

    /// Resumes with the block that was proposed before a restart.
    fn resume_proposal(&mut self, value: BlockId) {
        self.stage = Stage::Active;
        self.accepted = Some(AcceptedProposal {
            value,
            signed: None,
            is_valid: false,
            fresh: None,
        });
    }

    fn set_timers(&self, effects: &mut Vec<Effect>) {
        let height = self.height;
        if self.stage == Stage::Active {
            self.set_round_timer(effects);
        }
        effects.push(Effect::SetTimer {
            timer: Timer::Resend { height },
            after: self.settings.resend_interval,
        });
    }

    pub(crate) fn set_round_timer(&self, effects: &mut Vec<Effect>) {
        let (height, round) = (self.height, self.round);
        effects.push(Effect::SetTimer {
            timer: Timer::Round { height, round },
            after: self.settings.timeout(round),
        });
    }

    /// Returns the primary of a round.
    pub(crate) fn primary(&self, round: Round) -> Address {
        let index = proposer(&self.validators, Turn::of(self.height, round));
        let address = self.validators.address(index);
        address.expect("the proposer is one of the validators")
    }

    pub(crate) fn is_primary(&self) -> bool {
        self.own_address == Some(self.primary(self.round))
    }

    /// Starts the primary's work: requests a block at once if it may be built now,
    /// otherwise after the block interval.
    pub(crate) fn request_block(&mut self, effects: &mut Vec<Effect>) {
        if !self.is_primary() || self.is_building {
            return;
        }
        let height = self.height;
        // In a later round all validators have waited long enough.
        if self.can_build_now || self.round > Round::FIRST {
            self.is_building = true;
            effects.push(Effect::Build { height });
        } else {
            effects.push(Effect::SetTimer {
                timer: Timer::EmptyBlock { height },
                after: self.settings.block_interval,
            });
        }
    }

    /// Allows a block before the block interval expires.
    pub(crate) fn allow_block(&mut self, effects: &mut Vec<Effect>) {
        self.can_build_now = true;
        let waits = self.round == Round::FIRST && self.stage == Stage::Active;
        if waits && self.accepted.is_none() && !self.is_decided {
            self.request_block(effects);
        }
    }

    /// Proposes the block that was requested.
    pub(crate) fn propose_built(&mut self, block: BlockId, effects: &mut Vec<Effect>) {
        let may_propose = self.round == Round::FIRST || self.justification.is_some();
        if !self.is_building || self.is_decided || !may_propose || !self.is_primary() {
            return;
        }
        self.is_building = false;
        self.propose(block, true, effects);
    }

    /// Proposes a block in this round.
    pub(crate) fn propose(&mut self, value: BlockId, is_valid: bool, effects: &mut Vec<Effect>) {
        self.stage = Stage::Active;
        self.accepted = Some(AcceptedProposal {
            value,
            signed: None,
            is_valid,
            // A block that was not built here was prepared in an earlier round.
            fresh: None,
        });
        if let Some(justification) = &self.justification {
            effects.push(Effect::Persist(Record::Justified(justification.clone())));
        }
        if self.round > Round::FIRST {
            self.set_round_timer(effects);
        }
        let proposal = Statement::Proposal {
            height: self.height,
            round: self.round,
            value,
            valid_round: None,
        };
        self.request_signature(proposal, effects);
        if is_valid {
            self.request_signature(self.vote(VoteKind::Prevote, value), effects);
        } else {
            self.check_accepted(effects);
        }
    }

    fn vote(&self, kind: VoteKind, value: BlockId) -> Statement {
        Statement::Vote {
            kind,
            height: self.height,
            round: self.round,
            value: Some(value),
        }
    }

    /// Logs a statement, then requests its signature. Does nothing if there is already a
    /// statement for the position.
    pub(crate) fn request_signature(&mut self, statement: Statement, effects: &mut Vec<Effect>) {
        if self.own_address.is_none() || self.intents.contains_key(&statement.position()) {
            return;
        }
        self.intents.insert(statement.position(), statement);
        self.pending_signatures.insert(statement);
        effects.push(Effect::Persist(Record::Intent(statement)));
        effects.push(Effect::Sign(statement));
    }

    /// Handles a signature: broadcasts the message and processes it locally.
    pub(crate) fn on_signed<R: Rules>(
        &mut self,
        statement: Statement,
        signature: Signature,
        effects: &mut Vec<Effect>,
    ) {
        let Some(validator) = self.own_address else {
            return;
        };
        let is_current = statement.round() == self.round && !self.is_decided;
        if !self.pending_signatures.remove(&statement) || !is_current {
            return;
        }
        let message = match statement {
            Statement::ViewChange { .. } => {
                self.view_change_message(statement, validator, signature)
            }
            Statement::Proposal {
                height,
                round,
                value,
                valid_round,
            } => Some(Message::Proposal(Proposal {
                signed_proposal: SignedProposal {
                    height,
                    round,
                    value,
                    valid_round,
                    validator,
                    signature,
                },
                justification: self.justification.clone(),
            })),
            Statement::Vote {
                kind,
                height,
                round,
                value,
            } => Some(Message::Vote(Vote {
                kind,
                height,
                round,
                value,
                validator,
                signature,
            })),
            Statement::LeaderVote { .. } => None,
        };
        let Some(message) = message else {
            return;
        };
        self.sent_messages
            .insert(statement.position(), message.clone());
        effects.push(Effect::Broadcast(message.clone()));
        match message {
            Message::Proposal(proposal) => {
                if let Some(accepted) = &mut self.accepted {
                    accepted.signed = Some(proposal.signed_proposal);
                }
            }
            Message::Vote(vote) => self.on_vote::<R>(vote, effects),
            Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            } => self.on_view_change::<R>(wish, proof, effects),
            // Messages of another engine.
            Message::Polka(_) | Message::RoundCertificate(_) | Message::LeaderVote(_) => {}
        }
    }

    /// Stops voting because the slashing protection refused a signature. It has a record
    /// that this engine has lost, so further votes of this engine could be unsafe. The
    /// engine continues as a full node.
    pub(crate) fn on_refused(&mut self, statement: Statement, effects: &mut Vec<Effect>) {
        if self.pending_signatures.contains(&statement) {
            self.own_address = None;
            self.pending_signatures.clear();
            self.sent_messages.clear();
            effects.push(Effect::Abstain {
                height: self.height,
                reason: Abstention::Refused(statement),
            });
        }
    }

    pub(crate) fn resend(&mut self, effects: &mut Vec<Effect>) {
        if self.is_decided {
            return;
        }
        effects.extend(self.sent_messages.values().cloned().map(Effect::Broadcast));
        effects.push(Effect::SetTimer {
            timer: Timer::Resend {
                height: self.height,
            },
            after: self.settings.resend_interval,
        });
    }

    pub(crate) fn on_message<R: Rules>(&mut self, message: Message, effects: &mut Vec<Effect>) {
        if self.is_decided {
            return;
        }
        match message {
            Message::Proposal(proposal) => self.on_proposal::<R>(&proposal, effects),
            Message::Vote(vote) => self.on_vote::<R>(vote, effects),
            Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            } => self.on_view_change::<R>(wish, proof, effects),
            // Messages of another engine.
            Message::Polka(_) | Message::RoundCertificate(_) | Message::LeaderVote(_) => {}
        }
    }

    fn on_proposal<R: Rules>(&mut self, proposal: &Proposal, effects: &mut Vec<Effect>) {
        let signed = proposal.signed_proposal;
        let is_in_turn = signed.validator == self.primary(signed.round);
        // Only Tendermint proposals name an earlier round.
        if signed.round < self.round || !is_in_turn || signed.valid_round.is_some() {
            return;
        }
        let is_inside = signed.round == self.round && self.stage == Stage::Active;
        if let Some(accepted) = self.accepted.as_ref().filter(|_| is_inside) {
            if let Some(first) = accepted.signed {
                self.report_double_proposal(first, signed, effects);
            }
            return;
        }
        let justification = proposal.justification.as_ref();
        if !is_justified::<R>(&self.validators, &signed, justification) {
            return;
        }
        let was_prepared =
            justification.is_some_and(|justification| justification.prepared_proof.is_some());
        if signed.round > self.round {
            self.advance_to_round(signed.round);
        }
        self.stage = Stage::Active;
        self.accepted = Some(AcceptedProposal {
            value: signed.value,
            signed: Some(signed),
            is_valid: false,
            fresh: (!was_prepared).then_some(FreshProposal {
                round: signed.round,
                proposer: signed.validator,
            }),
        });
        if self.round > Round::FIRST {
            self.set_round_timer(effects);
        }
        self.lift_conditions::<R>();
        self.check_accepted(effects);
    }

    /// Enters a later round, and discards the state of earlier ones.
    pub(crate) fn advance_to_round(&mut self, round: Round) {
        self.round = round;
        self.accepted = None;
        self.justification = None;
        self.is_building = false;
        self.votes.enter_round(round);
        self.intents.retain(|position, _| position.round >= round);
        self.pending_signatures
            .retain(|statement| statement.round() >= round);
        self.sent_messages
            .retain(|position, _| position.round >= round);
    }

    fn check_accepted(&self, effects: &mut Vec<Effect>) {
        if let Some(accepted) = &self.accepted {
            effects.push(Effect::Check {
                height: self.height,
                block: accepted.value,
                fresh: accepted.fresh,
            });
        }
    }

    /// Lifts the conditions on a fresh proposal once a quorum has prevoted for
    /// its block. Returns whether it did.
    fn lift_conditions<R: Rules>(&mut self) -> bool {
        let Some(accepted) = &mut self.accepted else {
            return false;
        };
        let power = self
            .votes
            .power(VoteKind::Prevote, self.round, accepted.value);
        let is_fresh = !accepted.is_valid && accepted.fresh.is_some();
        let is_lifted = is_fresh && R::is_quorum(&self.validators, power);
        if is_lifted {
            accepted.fresh = None;
        }
        is_lifted
    }

    /// Handles the result of checking a proposed block.
    pub(crate) fn on_checked<R: Rules>(
        &mut self,
        block: BlockId,
        verdict: Verdict,
        effects: &mut Vec<Effect>,
    ) {
        let inside = self.stage == Stage::Active && !self.is_decided;
        let accepted = self
            .accepted
            .as_mut()
            .filter(|accepted| inside && accepted.value == block && !accepted.is_valid);
        let Some(accepted) = accepted else {
            return;
        };
        match verdict {
            Verdict::Valid => {
                accepted.is_valid = true;
                self.request_signature(self.vote(VoteKind::Prevote, block), effects);
                self.try_to_precommit::<R>(effects);
            }
            // The validator does not vote, but stays in the round: others may find the
            // proposal valid and reach a quorum.
            Verdict::InvalidProposal => {}
            // The proposer is faulty, so the round cannot succeed.
            Verdict::InvalidBlock => self.end_round::<R>(self.round, effects),
        }
    }

    fn on_vote<R: Rules>(&mut self, vote: Vote, effects: &mut Vec<Effect>) {
        let Some(weight) = R::voting_power(&self.validators, &vote.validator) else {
            return;
        };
        if let Some(earlier) = self.votes.add_vote(vote, weight, self.round) {
            self.report_double_vote::<R>(earlier, vote, effects);
            return;
        }
        if vote.kind == VoteKind::Precommit {
            self.try_to_finalize::<R>(&vote, effects);
        } else {
            if self.lift_conditions::<R>() {
                self.check_accepted(effects);
            }
            self.try_to_precommit::<R>(effects);
        }
    }

    fn report_double_vote<R: Rules>(
        &mut self,
        first: Vote,
        second: Vote,
        effects: &mut Vec<Effect>,
    ) {
        if R::is_equivocation(&first, &second) && self.accused.insert(first.validator) {
            effects.push(Effect::Report(Evidence::double_vote(first, second)));
        }
    }

    fn report_double_proposal(
        &mut self,
        first: SignedProposal,
        second: SignedProposal,
        effects: &mut Vec<Effect>,
    ) {
        if first.value != second.value && self.accused.insert(first.validator) {
            effects.push(Effect::Report(Evidence::double_proposal(first, second)));
        }
    }

    /// Precommits the block of the round, once it is valid and prepared.
    fn try_to_precommit<R: Rules>(&mut self, effects: &mut Vec<Effect>) {
        let inside = self.stage == Stage::Active && !self.is_decided;
        let valid = self.accepted.as_ref().filter(|accepted| accepted.is_valid);
        let Some(value) = valid.filter(|_| inside).map(|accepted| accepted.value) else {
            return;
        };
        let round = self.round;
        let power = self.votes.power(VoteKind::Prevote, round, value);
        let precommit = self.vote(VoteKind::Precommit, value);
        let is_done = self.intents.contains_key(&precommit.position());
        if self.own_address.is_none() || is_done || !R::is_quorum(&self.validators, power) {
            return;
        }
        let proof = self.certify(VoteKind::Prevote, round, value);
        effects.push(Effect::Persist(Record::Prepared(proof.clone())));
        self.prepared = Some(proof);
        self.request_signature(precommit, effects);
    }

    /// Finalizes the block, once a quorum has precommitted it.
    fn try_to_finalize<R: Rules>(&mut self, vote: &Vote, effects: &mut Vec<Effect>) {
        let Some(value) = vote.value else {
            return;
        };
        let power = self.votes.power(VoteKind::Precommit, vote.round, value);
        if R::is_quorum(&self.validators, power) {
            let proof = self.certify(VoteKind::Precommit, vote.round, value);
            self.decide(proof.into_final(), effects);
        }
    }

    fn certify(&self, kind: VoteKind, round: Round, value: BlockId) -> QuorumCertificate {
        let vote_of = |voter: &Address| self.votes.vote_of(kind, round, voter);

        QuorumCertificate::assemble(kind, self.height, round, value, vote_of, &self.validators)
    }

    /// Finalizes the block of this certificate.
    pub(crate) fn decide(&mut self, certificate: Certificate, effects: &mut Vec<Effect>) {
        if self.is_decided {
            return;
        }
        self.is_decided = true;
        effects.push(Effect::Finalize { certificate });
    }

    pub(crate) fn is_decided(&self) -> bool {
        self.is_decided
    }

    pub(crate) fn message_count(&self) -> usize {
        let justification = self.justification.as_ref();
        let shares = justification.map_or(0, |justification| justification.view_changes.len());
        let proof = usize::from(self.prepared.is_some());
        self.votes.message_count()
            + self.view_changes.message_count()
            + shares
            + self.sent_messages.len()
            + proof
    }
}
