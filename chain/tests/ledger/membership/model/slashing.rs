//! Section "Slashing".

use std::collections::BTreeSet;

use pyralog_chain::ActionError;
use pyralog_chain::membership::{Offender, ValidatorStatus};
use pyralog_primitives::vote::{Evidence, EvidenceError};
use pyralog_primitives::{Address, BasisPoints, Height, TimestampMs};

use super::{Model, WHOLE, ensure, mul_div};

impl Model {
    pub(super) fn report_evidence(
        &mut self,
        reporter: Address,
        evidence: &Evidence,
    ) -> Result<(), ActionError> {
        let offence = evidence.offence();
        let (accused, height) = (offence.validator, offence.height.get());
        let ages = 1..=self.period("evidence_age_blocks_max");
        let age = self.height.saturating_sub(height);
        ensure(
            ages.contains(&age) || (age > 0 && offence.height >= self.evidence_window.start),
            ActionError::ExpiredEvidence,
        )?;
        let (_, set) = self.history.range(..=height).next_back().unwrap();
        let power = set.get(&accused).ok_or(ActionError::AccusedNotValidator)?;
        let share = power * WHOLE / set.values().sum::<u128>();
        let validator = &self.validators[&accused];
        match evidence.verify(self.genesis.unwrap(), &validator.key) {
            Ok(()) => {}
            Err(EvidenceError::BadSignature(_)) => {
                return Err(ActionError::InvalidEvidenceSignature);
            }
            Err(_) => return Err(ActionError::EvidenceWithoutConflict),
        }
        let is_new = !self.offences.contains_key(&offence);
        ensure(is_new, ActionError::DuplicateEvidence)?;

        self.offences.insert(offence, self.height);
        if validator.status != ValidatorStatus::Removed {
            self.set_status(accused, ValidatorStatus::Tombstoned);
        }
        if self.has_staking {
            let validator = self.validator_mut(accused);
            let earlier = validator.offence_height;
            validator.offence_height = Some(earlier.unwrap_or(height).min(height));
            if earlier.is_none() || share > validator.power_share {
                validator.power_share = share;
                self.slash(accused, reporter);
            }
            self.sweep.is_requested = true;
        }
        Ok(())
    }

    fn slash(&mut self, accused: Address, reporter: Address) {
        let oldest = self
            .height
            .saturating_sub(self.period("unbonding_blocks"))
            .min(self.evidence_window.start.get());
        self.offenders
            .retain(|one| one.height.get() >= oldest && one.validator != accused);
        if self.offenders.len() == 256 {
            let smallest = (0..256).min_by_key(|index| self.offenders[*index].power_share);
            self.offenders.remove(smallest.unwrap());
            self.reached.insert("offenders full");
        }
        self.offenders.push(Offender {
            validator: accused,
            height: Height::new(self.height),
            power_share: BasisPoints::saturating(self.validators[&accused].power_share),
        });
        let sum: u128 = self.offenders.iter().map(|one| one.power_share.get()).sum();
        let fraction =
            (9 * sum * sum / WHOLE).clamp(self.parameter("double_sign_slash_min"), WHOLE);
        for offender in self.offenders.clone() {
            let own_shares = self.shares(
                self.validators[&offender.validator].operator,
                offender.validator,
            );
            let validator = self.validator_mut(offender.validator);
            let own_stake = validator.worth(own_shares);
            let (stake, before) = (validator.stake, validator.slashed_fraction);
            if before >= fraction {
                continue;
            }
            validator.stake = mul_div(stake, WHOLE - fraction, WHOLE - before);
            validator.slashed_fraction = fraction;
            let lost = stake - validator.stake;
            let mut reward = 0;
            if offender.validator == accused {
                let own_loss = own_stake - validator.worth(own_shares);
                reward = own_loss.min(self.parameter("self_stake_min"))
                    * self.parameter("reporter_reward")
                    / WHOLE;
            } else {
                self.reached.insert("correlated slash");
            }
            self.credit(reporter, reward);
            self.burned += lost - reward;
        }
    }

    pub(super) fn count_downtime(&mut self, missing: &BTreeSet<Address>, proposer: Address) {
        let blocks = self.parameter("downtime_window_blocks");
        let missed_max = blocks * self.parameter("downtime_missed_max") / WHOLE;
        let window = self.height / self.period("downtime_window_blocks");
        let fraction = self.parameter("downtime_slash");
        let until = TimestampMs::new(self.time + self.period("jail_duration"));
        let (_, voters) = self.history.range(..self.height).next_back().unwrap();
        if voters.contains_key(&proposer) && !missing.contains(&proposer) {
            self.validator_mut(proposer).missed = 0;
        }
        for address in missing.iter().copied() {
            if self.is_punished(address) {
                continue;
            }
            let (_, set) = self.history.range(..self.height).next_back().unwrap();
            let missed_max = missed_max.max(4 * set.values().sum::<u128>() / set[&address]);
            let validator = self.validator_mut(address);
            if validator.window != window {
                (validator.window, validator.missed) = (window, 0);
            }
            validator.missed += 1;
            if u128::from(validator.missed) > missed_max {
                let lost = validator.stake * fraction / WHOLE;
                validator.stake -= lost;
                validator.missed = 0;
                self.burned += lost;
                self.set_status(address, ValidatorStatus::Jailed { until });
                self.reached.insert("jailed");
            }
        }
    }
}
