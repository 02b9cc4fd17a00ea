//! Counts missed blocks in fixed windows, and jails for downtime.
//!
//! Invariant: proposers with less than a third of the power cannot get a validator jailed by leaving out its
//! signatures, unless a third is absent already: the proposer of a recovery chooses among the majority's signatures.

use pyralog_genesis::StakeParameters;
use pyralog_primitives::certificate::Signers;
use pyralog_primitives::state::{MissedBlocksState, StateKey};
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::{Address, Amount, BasisPoints, BlockCount};

use super::{MembershipExecutor, StateResult, ValidatorState, ValidatorStatus, pro_rata, subtract};
use crate::history::record_jailing;
use crate::overlay::StateReader;

impl<R: StateReader> MembershipExecutor<'_, R> {
    /// Counts the validators that are missing from the parent certificate.
    pub(crate) fn track_votes(
        &mut self,
        signers: &Signers,
        proposer: Address,
    ) -> StateResult<(), R> {
        let Some(parameters) = self.stake_parameters() else {
            return Ok(());
        };
        let voters = &self.rules.validators.last;
        for member in absent(voters, signers) {
            // The rotation gives the validator a turn to propose within this many heights.
            let turn_gap =
                4 * u128::from(voters.total_power().get()) / u128::from(member.power.get());
            self.count_missed(parameters, member, turn_gap)?;
        }
        // A certificate needs only the fastest quorum, so it may lack a distant validator in all blocks but its own.
        if voters
            .find(&proposer)
            .is_some_and(|index| signers.contains(index))
        {
            let mut record = self.validator(proposer)?;
            if std::mem::take(&mut record.missed).get() > 0 {
                self.put_validator(&record);
            }
        }
        Ok(())
    }

    /// Counts the validators that are missing from the attestations of the block.
    pub(crate) fn track_attestations(
        &mut self,
        signers: &Signers,
        is_mined: bool,
    ) -> StateResult<(), R> {
        let Some(parameters) = self.stake_parameters() else {
            return Ok(());
        };
        // A faulty proposer can leave a validator out of its own block, and make it miss one target of the others.
        let allowed = u128::from(2 * parameters.downtime_window_blocks.get() / 3);
        let epoch = self.height.get().div_ceil(parameters.epoch_blocks.get());
        for member in absent(&self.rules.validators.current, signers) {
            let mut record = self.validator(member.key.address())?;
            record.unattested = BlockCount::new(record.unattested_in(epoch) + 1);
            record.epoch = epoch;
            self.put_validator(&record);
            // Miners have no stake, so they must not be able to remove validators by leaving out their signatures.
            if !is_mined {
                self.count_missed(parameters, member, allowed)?;
            }
        }
        Ok(())
    }

    /// Jails the validators that a recovery has left out. Its proposer can drop signatures, so this costs no stake.
    pub(crate) fn jail_after_recovery(&mut self, signers: &Signers) -> StateResult<(), R> {
        let Some(parameters) = self.stake_parameters() else {
            return Ok(());
        };
        for member in absent(&self.rules.validators.last, signers) {
            let mut record = self.validator(member.key.address())?;
            if !record.status.is_punished() {
                self.jail(parameters, &mut record, "recovery")?;
                self.put_validator(&record);
            }
        }
        Ok(())
    }

    /// Returns the part of the reward of an epoch that a validator has earned by its attestations: all of it for those
    /// in a third of the blocks, and nothing if the last half of the blocks lack them.
    pub(super) fn earned_reward(
        &self,
        parameters: &StakeParameters,
        record: &ValidatorState,
        reward: Amount,
    ) -> StateResult<Amount, R> {
        let epoch_blocks = parameters.epoch_blocks.get();
        let unattested = record.unattested_in(self.height.get().div_ceil(epoch_blocks));
        if unattested == 0 {
            return Ok(reward);
        }
        let key = StateKey::MissedBlocks {
            validator: record.address(),
        };
        let missed: MissedBlocksState = self.state.require(key)?;
        if missed.missed_in_row.get() > epoch_blocks / 2 {
            return Ok(Amount::ZERO);
        }
        let counted = epoch_blocks.min(3 * (epoch_blocks - unattested));
        Ok(Amount::new(pro_rata(
            reward.get(),
            counted.into(),
            epoch_blocks.into(),
        )))
    }

    /// Counts a missed block. A validator may miss `allowed_min` of them, whatever the parameters say.
    fn count_missed(
        &mut self,
        parameters: &StakeParameters,
        member: &Validator,
        allowed_min: u128,
    ) -> StateResult<(), R> {
        let mut record = self.validator(member.key.address())?;
        if record.status.is_punished() {
            return Ok(());
        }
        let window_blocks = parameters.downtime_window_blocks.get();
        let missed = record.missed_at(self.height, parameters).get() + 1;
        (record.window, record.missed) =
            (self.height.get() / window_blocks, BlockCount::new(missed));
        let allowed = pro_rata(
            window_blocks.into(),
            parameters.downtime_missed_max.get(),
            BasisPoints::MAX.get(),
        );
        if u128::from(missed) > allowed.max(allowed_min) {
            let slashed = parameters.downtime_slash.of(record.stake);
            record.stake = subtract(record.stake, slashed);
            self.burn(slashed)?;
            self.jail(parameters, &mut record, "downtime")?;
        }
        self.put_validator(&record);
        Ok(())
    }

    fn jail(
        &mut self,
        parameters: &StakeParameters,
        record: &mut ValidatorState,
        cause: &str,
    ) -> StateResult<(), R> {
        record_jailing(self.state, self.height, record.address(), cause)?;
        record.missed = BlockCount::new(0);
        let until = self.time_after(parameters.jail_duration);
        self.remove_candidate(record, ValidatorStatus::Jailed { until })
    }
}

fn absent<'a>(
    voters: &'a ValidatorSet,
    signers: &'a Signers,
) -> impl Iterator<Item = &'a Validator> {
    voters
        .indexes()
        .filter(|index| !signers.contains(*index))
        .filter_map(|index| voters.get(index))
}
