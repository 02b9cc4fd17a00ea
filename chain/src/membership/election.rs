//! Maintains the candidates, and elects the validator set from them.
//!
//! With staking, an election takes place at the end of each epoch. Within an epoch, only punished validators leave,
//! and not in each block: a change of the set pauses a chain that forks, and is stored for ever. In a consortium all
//! candidates are elected, in each block that changes them.

use std::cmp::Reverse;

use pyralog_primitives::certificate::Signers;
use pyralog_primitives::staking::Registration;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorSet};
use pyralog_primitives::{Address, Height};

use super::state::{CANDIDATE_COUNT_MAX, Candidate, Candidates, ValidatorState, ValidatorStatus};
use super::{ActionResult, MembershipExecutor, StateResult};
use crate::action_error::ActionError;
use crate::overlay::StateReader;

/// Number of candidates that remain after an election, so that others can always apply.
const RETAINED_COUNT_MAX: usize = CANDIDATE_COUNT_MAX / 2;

/// Minimum number of blocks between two removals within epochs. Too low: small validators slow the chain by getting
/// punished in turn. Too high: punished ones keep their turns to propose.
const REMOVAL_INTERVAL_BLOCKS: u64 = 100;

/// Punished validators with this part of the power leave at once, because they endanger the quorum.
const URGENT_POWER_DIVISOR: u64 = 10;

/// State of the fallback to mining after a block.
pub(super) enum Fallback {
    Absent,
    Lasts,
    Ends,
}

impl<R: StateReader> MembershipExecutor<'_, R> {
    pub(super) fn candidates(&self) -> StateResult<Candidates, R> {
        self.state.require(StateKey::Candidates)
    }

    /// Checks a registration, and returns the record of its validator without storing it.
    pub(super) fn check_registration(
        &self,
        registration: &Registration,
    ) -> ActionResult<ValidatorState, R> {
        if !registration.is_valid(self.rules.genesis) {
            return Err(ActionError::InvalidRegistration.into());
        }
        let validator = registration.key.address();
        if self
            .state
            .get(&StateKey::Validator { validator })?
            .is_some()
        {
            return Err(ActionError::ValidatorExists.into());
        }
        let Registration {
            name,
            key,
            operator,
            ..
        } = registration.clone();
        Ok(ValidatorState::new(name, key, operator, self.time))
    }

    /// Adds a validator to the candidates. The caller stores the record.
    pub(super) fn add_candidate(&mut self, record: &mut ValidatorState) -> ActionResult<(), R> {
        let mut candidates = self.candidates()?;
        let added = candidates.0.push(Candidate {
            validator: record.address(),
            operator: record.operator,
        });
        added.map_err(|_| ActionError::TooManyCandidates)?;
        self.state.put(StateKey::Candidates, &candidates);
        record.status = ValidatorStatus::Candidate;
        Ok(())
    }

    /// Removes a validator from the candidates, and sets its status. The caller stores the record.
    pub(super) fn remove_candidate(
        &mut self,
        record: &mut ValidatorState,
        status: ValidatorStatus,
    ) -> StateResult<(), R> {
        // The write also tells the end of the block to look for punished validators.
        let (mut candidates, address) = (self.candidates()?, record.address());
        candidates.0.retain(|one| one.validator != address);
        self.state.put(StateKey::Candidates, &candidates);
        record.status = status;
        Ok(())
    }

    /// Returns the records of the validators in a set that are still candidates.
    pub(super) fn candidates_in(&self, set: &ValidatorSet) -> StateResult<Vec<ValidatorState>, R> {
        let records = set
            .iter()
            .map(|member| self.validator(member.key.address()));
        let mut records = records.collect::<Result<Vec<_>, _>>()?;
        records.retain(|record| record.status == ValidatorStatus::Candidate);
        Ok(records)
    }

    /// Follows a fallback, which lasts until validators with more than a third of the power have proposed again. Before
    /// that, the set must not change: it could not sign the change, and nodes that sync would find no endorsement.
    pub(super) fn track_fallback(&mut self, proposer: Option<Address>) -> StateResult<Fallback, R> {
        if self.rules.config.consensus.current.work_rule().is_none() {
            return Ok(Fallback::Absent);
        }
        let set = &self.rules.validators.current;
        let resumed = match (proposer, self.economy()?.resumed) {
            (None, _) => Signers::of(set, |_| false),
            (Some(_), None) => return Ok(Fallback::Absent),
            (Some(proposer), Some(before)) => Signers::of(set, |member| {
                let address = member.key.address();
                address == proposer
                    || set
                        .find(&address)
                        .is_some_and(|index| before.contains(index))
            }),
        };
        let lasts = resumed.power(set).get() <= set.total_power().get() / 3;
        self.update_economy(|economy| economy.resumed = lasts.then_some(resumed))?;
        Ok(if lasts {
            Fallback::Lasts
        } else {
            Fallback::Ends
        })
    }

    /// Returns the next set, if it cannot wait for the end of the epoch.
    pub(super) fn change_within_epoch(&mut self) -> StateResult<Option<ValidatorSet>, R> {
        let has_changed = self.state.is_written(&StateKey::Candidates);
        if self.stake_parameters().is_none() {
            return if has_changed { self.elect() } else { Ok(None) };
        }
        let next_removal = self.economy()?.next_removal;
        if !has_changed && self.height != next_removal {
            return Ok(None);
        }
        // A full list must not keep anyone out until the epoch ends.
        if self.candidates()?.0.len() == CANDIDATE_COUNT_MAX {
            self.rank_candidates()?;
        }
        let next = &self.rules.validators.next;
        let (mut kept, mut punished_power) = (Vec::new(), 0);
        for member in next.iter() {
            if self.validator(member.key.address())?.status.is_punished() {
                punished_power += member.power.get();
            } else {
                kept.push(*member);
            }
        }
        let is_urgent = punished_power >= next.total_power().get() / URGENT_POWER_DIVISOR;
        if punished_power == 0 || (self.height < next_removal && !is_urgent) {
            return Ok(None);
        }
        let next_removal = Height::new(self.height.get() + REMOVAL_INTERVAL_BLOCKS);
        self.update_economy(|economy| economy.next_removal = next_removal)?;
        if kept.is_empty() {
            return self.elect();
        }
        Ok(Some(
            ValidatorSet::new(kept).expect("it is a part of a set"),
        ))
    }

    /// Moves the validator sets on by one height.
    pub(super) fn advance_validator_sets(&mut self, elected: Option<ValidatorSet>) {
        let advanced = self.rules.validators.advance(elected);
        if advanced != *self.rules.validators {
            self.state.put(StateKey::ValidatorSets, &advanced);
        }
    }

    /// Returns the candidates by stake, and deactivates those that rank below [`RETAINED_COUNT_MAX`].
    fn rank_candidates(&mut self) -> StateResult<Vec<ValidatorState>, R> {
        let mut candidates = self.candidates()?;
        let records = candidates.0.iter().map(|one| self.validator(one.validator));
        let mut ranking = records.collect::<Result<Vec<_>, _>>()?;
        // The sort is stable: with equal stake, the earlier candidate wins.
        ranking.sort_by_key(|record| Reverse(record.stake));
        if ranking.len() > RETAINED_COUNT_MAX {
            let mut dropped = Vec::new();
            for mut record in ranking.split_off(RETAINED_COUNT_MAX) {
                record.status = ValidatorStatus::Inactive;
                self.put_validator(&record);
                dropped.push(record.address());
            }
            candidates.0.retain(|one| !dropped.contains(&one.validator));
            self.state.put(StateKey::Candidates, &candidates);
        }
        Ok(ranking)
    }

    /// Elects the next set. Returns `None` if no candidate has voting power.
    pub(super) fn elect(&mut self) -> StateResult<Option<ValidatorSet>, R> {
        let mut ranking = self.rank_candidates()?;
        let count_max = self
            .stake_parameters()
            .map(|parameters| parameters.validator_count_max);
        let count_max = count_max.and_then(|count| usize::try_from(count).ok());
        ranking.truncate(count_max.unwrap_or(VALIDATOR_COUNT_MAX));
        ranking.retain(|record| record.power().get() > 0);
        if ranking.is_empty() {
            return Ok(None);
        }
        let members = ranking.iter().map(|record| Validator {
            key: record.key,
            power: record.power(),
        });
        let set = ValidatorSet::new(members.collect());
        let set = set.expect("keys are distinct and strong, and the supply bounds the power");
        Ok(Some(set))
    }
}
