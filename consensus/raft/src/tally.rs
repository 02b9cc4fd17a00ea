//! Latest messages of each validator at a height.
//!
//! Invariant: at most one leader vote and one acknowledgement per validator, those of its
//! latest terms. A replaced acknowledgement can only delay the commit to the later term.

use std::collections::BTreeMap;

use pyralog_consensus::{LeaderVote, Message};
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::vote::Vote;
use pyralog_primitives::{Address, Round, VotingPower};

/// Maximum number of stored messages per validator.
pub(crate) const TALLY_MESSAGE_COUNT_MAX: usize = 2;

/// Progress of all validators that have sent a message.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    validators: BTreeMap<Address, Progress>,
}

/// Progress of a validator.
#[derive(Debug)]
struct Progress {
    power: VotingPower,
    /// The latest term of any of its messages.
    term: Round,
    leader_vote: Option<LeaderVote>,
    ack: Option<Vote>,
}

impl Tally {
    /// Records a message, unless its sender is not a validator.
    pub(crate) fn add(&mut self, message: &Message, validators: &ValidatorSet) {
        let Some(sender) = message.sender() else {
            return;
        };
        let Some(member) = validators.member(&sender) else {
            return;
        };
        let term = message.round();
        let progress = self.validators.entry(sender).or_insert(Progress {
            power: member.power,
            term,
            leader_vote: None,
            ack: None,
        });
        progress.term = progress.term.max(term);
        match message {
            Message::LeaderVote(vote)
                if progress.leader_vote.is_none_or(|last| last.term < term) =>
            {
                progress.leader_vote = Some(*vote);
            }
            Message::Vote(ack) if progress.ack.is_none_or(|last| last.round < term) => {
                progress.ack = Some(*ack);
            }
            _ => {}
        }
    }

    /// Returns the latest term of any message.
    pub(crate) fn latest_term(&self) -> Round {
        let terms = self.validators.values().map(|progress| progress.term);
        terms.max().unwrap_or(Round::FIRST)
    }

    /// Returns the power of the validators that are in this term or a later one.
    pub(crate) fn power_since(&self, term: Round) -> VotingPower {
        self.power(|progress| progress.term >= term)
    }

    /// Returns the power of the votes for a candidate in a term.
    pub(crate) fn vote_power(&self, term: Round, candidate: Address) -> VotingPower {
        let is_match = |vote: LeaderVote| (vote.term, vote.candidate) == (term, candidate);
        self.power(|progress| progress.leader_vote.is_some_and(is_match))
    }

    /// Returns the power of the acknowledgements for the same block and term as this one.
    pub(crate) fn ack_power(&self, like: &Vote) -> VotingPower {
        let is_match = |ack: Vote| (ack.round, ack.value) == (like.round, like.value);
        self.power(|progress| progress.ack.is_some_and(is_match))
    }

    /// Returns the latest acknowledgement of a validator.
    pub(crate) fn ack_of(&self, validator: &Address) -> Option<&Vote> {
        self.validators.get(validator)?.ack.as_ref()
    }

    /// Returns the number of stored messages.
    pub(crate) fn message_count(&self) -> usize {
        let count = |progress: &Progress| {
            usize::from(progress.leader_vote.is_some()) + usize::from(progress.ack.is_some())
        };
        self.validators.values().map(count).sum()
    }

    fn power(&self, is_counted: impl Fn(&Progress) -> bool) -> VotingPower {
        let counted = self.validators.values().filter(|one| is_counted(one));
        // Cannot overflow: distinct members of a set whose total is bounded.
        VotingPower::new(counted.map(|progress| progress.power.get()).sum())
    }
}
