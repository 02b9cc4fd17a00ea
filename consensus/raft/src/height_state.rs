//! Consensus on one height: elections, the proposal and its acknowledgements.
//!
//! Invariant: the logged intents are the persistent state of the paper. The latest one has
//! the current term and the vote in it; the latest acknowledgement is the entry.

use std::collections::BTreeSet;
use std::marker::PhantomData;
use std::sync::Arc;

use pyralog_consensus::{
    Abstention, Effect, FreshProposal, LeaderVote, Message, Proposal, QuorumCertificate, Record,
    Start, Statement, Timer, Turn, Verdict, proposer,
};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::{SignedProposal, Vote, VoteKind};
use pyralog_primitives::{Address, BlockId, DurationMs, Height, Round, Signature};

use crate::rules::{Entry, Rules};
use crate::settings::Settings;
use crate::tally::Tally;

/// State of one height.
#[derive(Debug)]
pub(crate) struct HeightState<R> {
    settings: Settings,
    height: Height,
    validators: Arc<ValidatorSet>,
    /// The leader of term 0.
    first_leader: Address,
    /// The local validator's address; `None` on a full node.
    own_address: Option<Address>,
    term: Round,
    phase: Phase,
    entry: Option<Entry>,
    tally: Tally,
    /// Statements of this term whose signature is pending.
    pending_signatures: BTreeSet<Statement>,
    /// Messages sent in this term, for resending.
    sent_messages: Vec<Message>,
    /// Set until a block is due: the leader of term 0 waits for transactions or the block
    /// interval.
    is_idle: bool,
    is_decided: bool,
    rules: PhantomData<R>,
}

/// The node's state in its current term.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    /// The node waits for the proposal: in term 0, or after its vote for another validator.
    AwaitingProposal,
    /// The validator has voted for itself and collects votes.
    Candidate,
    /// The validator leads the term and waits for its new block.
    Building,
    /// The node has the proposal, and has not found its block valid yet.
    Checking(BlockId),
    /// The proposed block is the entry.
    Acknowledged,
}

impl<R: Rules> HeightState<R> {
    pub(crate) fn new(settings: Settings, own: Option<Address>, start: &Start) -> Self {
        let validators = Arc::clone(&start.validators);
        Self {
            settings,
            height: start.height,
            first_leader: first_leader(start),
            own_address: own.filter(|own| validators.find(own).is_some()),
            validators,
            term: Round::FIRST,
            phase: Phase::AwaitingProposal,
            entry: None,
            tally: Tally::default(),
            pending_signatures: BTreeSet::new(),
            sent_messages: Vec::new(),
            is_idle: !start.parent_has_transactions && !start.has_pending_transactions,
            is_decided: false,
            rules: PhantomData,
        }
    }

    pub(crate) fn height(&self) -> Height {
        self.height
    }

    pub(crate) fn is_decided(&self) -> bool {
        self.is_decided
    }

    pub(crate) fn message_count(&self) -> usize {
        self.tally.message_count() + self.sent_messages.len()
    }

    /// Restores the state from the log and starts the height.
    pub(crate) fn start(&mut self, records: &[Record], effects: &mut Vec<Effect>) {
        if self.own_address.is_none() {
            return;
        }
        for record in records {
            if let Record::Intent(statement) = record {
                self.replay_intent(*statement);
            }
        }
        self.set_election_timer(effects);
        self.set_resend_timer(effects);
        // The process may have ended before it sent these statements. The slashing
        // protection signs them only in order of position.
        let mut intents: Vec<Statement> = self.pending_signatures.iter().copied().collect();
        intents.sort_by_key(Statement::position);
        effects.extend(intents.into_iter().map(Effect::Sign));
        if let Phase::Checking(block) = self.phase {
            self.request_check(block, None, effects);
        }
        self.lead_first_term(effects);
    }

    fn replay_intent(&mut self, statement: Statement) {
        let term = statement.round();
        let phase = match statement {
            Statement::LeaderVote { candidate, .. } => self.phase_after_vote(candidate),
            Statement::Proposal { value, .. } => Phase::Checking(value),
            Statement::Vote {
                value: Some(block), ..
            } => {
                self.entry = R::restored_entry(Entry { term, block });
                Phase::Acknowledged
            }
            // This engine does not sign these statements.
            Statement::Vote { value: None, .. } | Statement::ViewChange { .. } => return,
        };
        self.enter(term, phase);
        self.pending_signatures.insert(statement);
    }

    /// Enters a phase of this term or a later one.
    fn enter(&mut self, term: Round, phase: Phase) {
        if term > self.term {
            self.term = term;
            self.pending_signatures.clear();
            self.sent_messages.clear();
        }
        self.phase = phase;
        self.is_idle = false;
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, effects: &mut Vec<Effect>) {
        match timer {
            Timer::EmptyBlock { .. } => self.on_block_due(effects),
            Timer::Round { round, .. } if round == self.term => self.on_election_timeout(effects),
            Timer::Resend { .. } => {
                effects.extend(self.sent_messages.iter().cloned().map(Effect::Broadcast));
                self.set_resend_timer(effects);
            }
            Timer::Round { .. } | Timer::Step { .. } => {}
        }
    }

    fn set_election_timer(&self, effects: &mut Vec<Effect>) {
        let Some(own) = self.own_address else {
            return;
        };
        let (height, round) = (self.height, self.term);
        let mut millis = self.settings.timeout(own, height, round).get();
        if self.is_idle {
            millis = millis.saturating_add(self.settings.block_interval.get());
        }
        effects.push(Effect::SetTimer {
            timer: Timer::Round { height, round },
            after: DurationMs::new(millis),
        });
    }

    fn set_resend_timer(&self, effects: &mut Vec<Effect>) {
        let height = self.height;
        effects.push(Effect::SetTimer {
            timer: Timer::Resend { height },
            after: self.settings.resend_interval,
        });
    }

    /// Handles a message of any validator, including the local one.
    pub(crate) fn on_message(&mut self, message: &Message, effects: &mut Vec<Effect>) {
        self.tally.add(message, &self.validators);
        match message {
            Message::LeaderVote(vote) => self.on_leader_vote(vote, effects),
            Message::Proposal(proposal) => self.on_proposal(&proposal.signed_proposal, effects),
            Message::Vote(ack) => self.on_ack(ack, effects),
            Message::ViewChange { .. } | Message::Polka(_) | Message::RoundCertificate(_) => {}
        }
    }

    /// Starts an election, if a majority has reached the current term. Otherwise a later
    /// term could not succeed either, and the validator continues to resend its vote.
    fn on_election_timeout(&mut self, effects: &mut Vec<Effect>) {
        let Some(own) = self.own_address else {
            return;
        };
        let has_leader = self.term == Round::FIRST || !self.is_waiting_for_leader();
        let power = self.tally.power_since(self.term);
        let has_majority = has_leader || FinalityRule::Majority.is_quorum(&self.validators, power);
        match self.term.max(self.tally.latest_term()).next() {
            Some(term) if has_majority => self.vote(term, own, self.entry_term(), effects),
            _ => self.set_election_timer(effects),
        }
    }

    fn is_waiting_for_leader(&self) -> bool {
        matches!(self.phase, Phase::AwaitingProposal | Phase::Candidate)
    }

    fn entry_term(&self) -> Option<Round> {
        self.entry.map(|entry| entry.term)
    }

    /// Enters a term with a vote for its leader.
    fn vote(
        &mut self,
        term: Round,
        candidate: Address,
        entry_term: Option<Round>,
        effects: &mut Vec<Effect>,
    ) {
        self.enter(term, self.phase_after_vote(candidate));
        self.set_election_timer(effects);
        let vote = Statement::LeaderVote {
            height: self.height,
            term,
            candidate,
            entry_term,
        };
        self.request_signatures(&[vote], effects);
    }

    fn phase_after_vote(&self, candidate: Address) -> Phase {
        if self.own_address == Some(candidate) {
            Phase::Candidate
        } else {
            Phase::AwaitingProposal
        }
    }

    fn on_leader_vote(&mut self, vote: &LeaderVote, effects: &mut Vec<Effect>) {
        let Some(own) = self.own_address else {
            return;
        };
        if vote.candidate == own {
            let power = self.tally.vote_power(self.term, own);
            if self.phase == Phase::Candidate && R::is_elected(&self.validators, power) {
                self.lead(effects);
            }
        } else if vote.candidate == vote.validator
            && R::can_vote(vote.term, self.term)
            && R::is_up_to_date(vote.entry_term, self.entry_term())
        {
            self.vote(vote.term, vote.candidate, vote.entry_term, effects);
        }
    }

    /// Ends the wait for transactions. A follower now expects the proposal within the
    /// election timeout.
    pub(crate) fn on_block_due(&mut self, effects: &mut Vec<Effect>) {
        if std::mem::take(&mut self.is_idle) {
            self.set_election_timer(effects);
            self.lead_first_term(effects);
        }
    }

    /// Starts the work of the leader of term 0, unless it has proposed before a restart.
    fn lead_first_term(&mut self, effects: &mut Vec<Effect>) {
        let is_leader = self.term == Round::FIRST && self.own_address == Some(self.first_leader);
        if !is_leader || self.phase != Phase::AwaitingProposal {
            return;
        }
        let height = self.height;
        if self.is_idle {
            effects.push(Effect::SetTimer {
                timer: Timer::EmptyBlock { height },
                after: self.settings.block_interval,
            });
        } else {
            self.lead(effects);
        }
    }

    /// Proposes the entry again, because it may be committed; without one, builds a block.
    fn lead(&mut self, effects: &mut Vec<Effect>) {
        if let Some(entry) = R::required_proposal(self.entry) {
            self.propose(entry.block, Some(entry.term), effects);
        } else {
            self.phase = Phase::Building;
            let height = self.height;
            effects.push(Effect::Build { height });
        }
    }

    pub(crate) fn on_built(&mut self, block: BlockId, effects: &mut Vec<Effect>) {
        if self.phase == Phase::Building {
            self.propose(block, None, effects);
        }
    }

    /// Proposes and acknowledges a block that is valid and durable.
    fn propose(&mut self, block: BlockId, entry_term: Option<Round>, effects: &mut Vec<Effect>) {
        let proposal = Statement::Proposal {
            height: self.height,
            round: self.term,
            value: block,
            valid_round: entry_term,
        };
        let ack = self.append_entry(block);
        self.set_election_timer(effects);
        self.request_signatures(&[proposal, ack], effects);
    }

    /// Follows the sender of a proposal. Only an elected leader proposes after term 0, so
    /// the proposal needs no proof of the election.
    fn on_proposal(&mut self, proposal: &SignedProposal, effects: &mut Vec<Effect>) {
        let (term, leader) = (proposal.round, proposal.validator);
        let is_new = term > self.term || (term == self.term && self.is_waiting_for_leader());
        if !is_new || (term == Round::FIRST && leader != self.first_leader) {
            return;
        }
        self.enter(term, Phase::Checking(proposal.value));
        self.set_election_timer(effects);
        // An entry of an earlier term may be committed: its age and its builder must not
        // matter.
        let fresh = proposal.valid_round.is_none().then_some(FreshProposal {
            round: term,
            proposer: leader,
        });
        self.request_check(proposal.value, fresh, effects);
    }

    fn request_check(
        &self,
        block: BlockId,
        fresh: Option<FreshProposal>,
        effects: &mut Vec<Effect>,
    ) {
        effects.push(Effect::Check {
            height: self.height,
            block,
            fresh,
        });
    }

    /// Acknowledges the proposed block if it is valid. Otherwise the term times out.
    pub(crate) fn on_checked(
        &mut self,
        block: BlockId,
        verdict: Verdict,
        effects: &mut Vec<Effect>,
    ) {
        if self.phase == Phase::Checking(block) && verdict == Verdict::Valid {
            let ack = self.append_entry(block);
            self.request_signatures(&[ack], effects);
        }
    }

    /// Makes a block the entry of this term. Returns the acknowledgement to sign.
    fn append_entry(&mut self, block: BlockId) -> Statement {
        let term = self.term;
        self.entry = Some(Entry { term, block });
        self.phase = Phase::Acknowledged;
        Statement::Vote {
            kind: VoteKind::Precommit,
            height: self.height,
            round: term,
            value: Some(block),
        }
    }

    /// Finalizes a block once a majority has acknowledged it in one term. A majority over
    /// several terms does not commit it: see figure 8 of the paper.
    fn on_ack(&mut self, ack: &Vote, effects: &mut Vec<Effect>) {
        let Some(block) = ack.value else {
            return;
        };
        if R::is_committed(&self.validators, self.tally.ack_power(ack)) {
            let quorum = QuorumCertificate::assemble(
                VoteKind::Precommit,
                self.height,
                ack.round,
                block,
                |validator| self.tally.ack_of(validator),
                &self.validators,
            );
            self.decide(quorum.into_final(), effects);
        }
    }

    /// Finalizes the block of this certificate.
    pub(crate) fn decide(&mut self, certificate: Certificate, effects: &mut Vec<Effect>) {
        self.is_decided = true;
        effects.push(Effect::Finalize { certificate });
    }

    /// Logs all statements, then requests their signatures, so that one disk sync suffices.
    fn request_signatures(&mut self, statements: &[Statement], effects: &mut Vec<Effect>) {
        if self.own_address.is_none() {
            return;
        }
        self.pending_signatures.extend(statements);
        let intents = statements.iter().copied().map(Record::Intent);
        effects.extend(intents.map(Effect::Persist));
        effects.extend(statements.iter().copied().map(Effect::Sign));
    }

    /// Handles a signature: broadcasts the message and processes it locally.
    pub(crate) fn on_signed(
        &mut self,
        statement: Statement,
        signature: Signature,
        effects: &mut Vec<Effect>,
    ) {
        let is_pending = self.pending_signatures.remove(&statement);
        let own = self.own_address.filter(|_| is_pending);
        if let Some(message) = own.and_then(|own| signed_message(statement, own, signature)) {
            self.sent_messages.push(message.clone());
            effects.push(Effect::Broadcast(message.clone()));
            self.on_message(&message, effects);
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
}

/// Returns the leader of term 0: the proposer of the previous block if it is still a
/// validator, otherwise the proposer by rotation.
fn first_leader(start: &Start) -> Address {
    let validators = &start.validators;
    let previous = start.parent_proposer.and_then(|one| validators.find(&one));
    let index =
        previous.unwrap_or_else(|| proposer(validators, Turn::of(start.height, Round::FIRST)));
    let address = validators.address(index);
    address.expect("the index is one of this set")
}

/// Returns the message of a signed statement; `None` for a statement of another engine.
fn signed_message(
    statement: Statement,
    validator: Address,
    signature: Signature,
) -> Option<Message> {
    match statement {
        Statement::LeaderVote {
            height,
            term,
            candidate,
            entry_term,
        } => Some(Message::LeaderVote(LeaderVote {
            height,
            term,
            candidate,
            entry_term,
            validator,
            signature,
        })),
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
            justification: None,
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
        Statement::ViewChange { .. } => None,
    }
}
