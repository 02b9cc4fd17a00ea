//! Maintains the candidates, and elects the validator set from them.
//!
//! With staking, an election takes place at the end of each epoch, and in a block in which a
//! validator of the set stops being a candidate or the list of candidates becomes full. In a consortium all candidates are elected, in
//! each block that changes them.

use std::cmp::Reverse;

use pyralog_primitives::staking::Registration;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validators::{VALIDATOR_COUNT_MAX, Validator, ValidatorSet};

use super::state::{CANDIDATE_COUNT_MAX, Candidate, Candidates, ValidatorState, ValidatorStatus};
use super::{ActionResult, MembershipExecutor, StateResult};
use crate::action_error::ActionError;
use crate::overlay::StateReader;

/// Number of candidates that remain after an election, so that others can always apply.
const RETAINED_COUNT_MAX: usize = CANDIDATE_COUNT_MAX / 2;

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
        if record.status == ValidatorStatus::Candidate {
            let (mut candidates, address) = (self.candidates()?, record.address());
            candidates.0.retain(|one| one.validator != address);
            self.state.put(StateKey::Candidates, &candidates);
        }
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

    /// Reports whether the candidates have changed so that the election cannot wait for the end of the epoch.
    /// `may_be_overdue` is set if earlier blocks may have skipped it.
    pub(super) fn is_election_urgent(&mut self, may_be_overdue: bool) -> StateResult<bool, R> {
        let next = &self.rules.validators.next;
        Ok(
            (may_be_overdue || self.state.is_written(&StateKey::Candidates))
                && (self.stake_parameters().is_none()
                // A full list must not keep anyone out until the epoch ends.
                || self.candidates()?.0.len() == CANDIDATE_COUNT_MAX
                || self.candidates_in(next)?.len() < next.count()),
        )
    }

    /// Moves the validator sets on by one height, with an election if one is due.
    pub(super) fn advance_validator_sets(&mut self, is_due: bool) -> StateResult<(), R> {
        let sets = &*self.rules.validators;
        let elected = if is_due { self.elect()? } else { None };
        let advanced = sets.advance(elected);
        if advanced != *sets {
            self.state.put(StateKey::ValidatorSets, &advanced);
        }
        Ok(())
    }

    /// Elects the next set, and deactivates the candidates that rank below [`RETAINED_COUNT_MAX`].
    /// Returns `None` if no candidate has voting power.
    fn elect(&mut self) -> StateResult<Option<ValidatorSet>, R> {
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
