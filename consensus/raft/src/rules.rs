//! The rules that safety depends on.
//!
//! They are a trait so that the tests of the simulator can break one at a time and check
//! that the simulator detects it. All other code uses [`PaperRules`].

use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{BlockId, Round, VotingPower};

/// The block that a validator acknowledged last at a height.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The term of the acknowledgement.
    pub term: Round,
    /// The block.
    pub block: BlockId,
}

/// Safety rules of an engine. The default methods are the correct ones.
pub trait Rules {
    /// Reports whether a validator in the `current` term may vote in the `requested` one.
    /// It has already voted in its current term, or knows the leader.
    fn can_vote(requested: Round, current: Round) -> bool {
        requested > current
    }

    /// Reports whether a candidate is at least as up to date as a voter, by the terms of
    /// their entries: the election restriction.
    fn is_up_to_date(candidate: Option<Round>, voter: Option<Round>) -> bool {
        candidate >= voter
    }

    /// Reports whether votes with this power elect a leader.
    fn is_elected(validators: &ValidatorSet, power: VotingPower) -> bool {
        FinalityRule::Majority.is_quorum(validators, power)
    }

    /// Returns the entry that a new leader must propose again; `None` if it may build a
    /// block.
    fn required_proposal(own: Option<Entry>) -> Option<Entry> {
        own
    }

    /// Reports whether acknowledgements of one term with this power commit a block.
    fn is_committed(validators: &ValidatorSet, power: VotingPower) -> bool {
        FinalityRule::Majority.is_quorum(validators, power)
    }

    /// Returns the entry of a restarted validator whose log has this acknowledgement.
    fn restored_entry(logged: Entry) -> Option<Entry> {
        Some(logged)
    }
}

/// The rules of the paper, with weighted validators.
#[derive(Clone, Copy, Debug)]
pub enum PaperRules {}

impl Rules for PaperRules {}
