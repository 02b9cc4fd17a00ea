//! Punishes double-signing and downtime.
//!
//! The slash for double-signing grows with the square of the voting power that has double-signed
//! recently, as in Namada: the fraction is `9 × share²`, from `double_sign_slash_min` to 100%.
//! Downtime is counted in fixed windows.

use pyralog_genesis::{ConsensusKind, StakeParameters};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::light_client_attack::LightClientAttack;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::vote::{Evidence, EvidenceError, Offence};
use pyralog_primitives::{Address, Amount, BasisPoints, BlockCount, PublicKey};

use super::state::{Offender, Offenders, Slash, ValidatorStatus};
use super::{ActionResult, MembershipExecutor, StateResult, add, pro_rata, subtract};
use crate::action_error::ActionError;
use crate::events;
use crate::evidence::record_offence;
use crate::history;
use crate::invalid_block::InvalidEvidence;
use crate::overlay::StateReader;

impl<R: StateReader> MembershipExecutor<'_, R> {
    pub(crate) fn report_evidence(
        &mut self,
        reporter: Address,
        evidence: &Evidence,
    ) -> ActionResult<Event, R> {
        let genesis = self.rules.genesis;
        self.report_offence(reporter, evidence.offence(), |key| {
            evidence.verify(genesis, key)
        })
    }

    pub(crate) fn report_attack(
        &mut self,
        reporter: Address,
        evidence: &LightClientAttack,
    ) -> ActionResult<Event, R> {
        if !history::is_canonical(self.state, &evidence.canonical)? {
            return Err(ActionError::HeaderNotCanonical.into());
        }
        let genesis = self.rules.genesis;
        self.report_offence(reporter, evidence.offence(), |key| {
            evidence.verify(genesis, key)
        })
    }

    fn report_offence(
        &mut self,
        reporter: Address,
        offence: Offence,
        verify: impl FnOnce(&PublicKey) -> Result<(), EvidenceError>,
    ) -> ActionResult<Event, R> {
        let recorded = record_offence(self.state, self.rules, self.height, offence, verify)?;
        let power_share = recorded.map_err(|reason| match reason {
            InvalidEvidence::InvalidProof(EvidenceError::BadSignature(_)) => {
                ActionError::InvalidEvidenceSignature
            }
            InvalidEvidence::InvalidProof(_) => ActionError::EvidenceWithoutConflict,
            InvalidEvidence::UnknownValidator { .. } => ActionError::AccusedNotValidator,
            InvalidEvidence::Age { .. } => ActionError::ExpiredEvidence,
            InvalidEvidence::Repeated => ActionError::DuplicateEvidence,
        })?;
        let reward = self.punish_double_sign(offence, power_share, reporter)?;
        Ok(events::validator(
            "report_evidence",
            reporter,
            offence.validator,
            Some(reward),
        ))
    }

    /// Tombstones and slashes the validator of a recorded offence. Returns the reporter's reward.
    pub(crate) fn punish_double_sign(
        &mut self,
        offence: Offence,
        power_share: BasisPoints,
        reporter: Address,
    ) -> StateResult<Amount, R> {
        let mut record = self.validator(offence.validator)?;
        if record.status != ValidatorStatus::Removed {
            self.remove_candidate(&mut record, ValidatorStatus::Tombstoned)?;
        }
        let Some(parameters) = self.stake_parameters() else {
            self.put_validator(&record);
            return Ok(Amount::ZERO);
        };
        let is_graver = record
            .slash
            .is_none_or(|slash| slash.power_share < power_share);
        let slash = record.slash.get_or_insert(Slash {
            offence_height: offence.height,
            power_share,
            fraction: BasisPoints::ZERO,
        });
        // Otherwise a validator could report a late offence to shield stake that left after an
        // early one.
        slash.offence_height = slash.offence_height.min(offence.height);
        slash.power_share = slash.power_share.max(power_share);
        self.put_validator(&record);
        self.update_economy(|economy| economy.sweep.is_requested = true)?;
        if !is_graver {
            return Ok(Amount::ZERO);
        }

        let offenders = self.add_offender(Offender {
            validator: offence.validator,
            height: self.height,
            power_share,
        })?;
        let share: u128 = offenders.0.iter().map(|one| one.power_share.get()).sum();
        let correlated = BasisPoints::saturating(9 * share * share / BasisPoints::MAX.get());
        let fraction = correlated.max(parameters.double_sign_slash_min);
        let mut slashed = Amount::ZERO;
        for offender in offenders.0.iter() {
            slashed = add(slashed, self.raise_slash(offender.validator, fraction)?);
        }
        // The operator can report itself, and so can a thief of its consensus key. So the reward comes from the
        // operator's own loss, never from its delegators, and does not grow with the stake.
        let shares = self.delegator(record.operator)?.shares(offence.validator);
        let left = self
            .validator(offence.validator)?
            .tokens_from_shares(shares);
        let own_loss = subtract(record.tokens_from_shares(shares), left);
        let reward = parameters
            .reporter_reward
            .of(own_loss.min(parameters.self_stake_min));
        self.credit(reporter, reward)?;
        self.burn(subtract(slashed, reward))?;
        Ok(reward)
    }

    /// Adds an offender, and returns all that were slashed within the unbonding period.
    fn add_offender(&mut self, offender: Offender) -> StateResult<Offenders, R> {
        let mut offenders: Offenders = self.state.read(&StateKey::Offenders)?.unwrap_or_default();
        let period = self.rules.config.parameters.unbonding_blocks;
        offenders
            .0
            .retain(|one| self.height.since(one.height) <= Some(period));
        offenders
            .0
            .retain(|one| one.validator != offender.validator);
        if offenders.0.len() == VALIDATOR_COUNT_MAX {
            // Dropping the smallest keeps small validators from pushing out a large one.
            let indexes = 0..offenders.0.len();
            let smallest = indexes.min_by_key(|index| offenders.0[*index].power_share);
            offenders.0.remove(smallest.expect("the list is full"));
        }
        offenders.0.push(offender).expect("the list has room now");
        self.state.put(StateKey::Offenders, &offenders);
        Ok(offenders)
    }

    /// Raises the slashed fraction of a tombstoned validator, and returns the tokens that it loses.
    fn raise_slash(&mut self, validator: Address, fraction: BasisPoints) -> StateResult<Amount, R> {
        let mut record = self.validator(validator)?;
        let Some(slash) = record
            .slash
            .as_mut()
            .filter(|slash| slash.fraction < fraction)
        else {
            return Ok(Amount::ZERO);
        };
        let before = record.stake;
        record.stake = Amount::new(remaining_after_slash(
            before.get(),
            slash.fraction,
            fraction,
        ));
        slash.fraction = fraction;
        self.put_validator(&record);
        Ok(subtract(before, record.stake))
    }

    /// Counts the validators that are missing from the parent certificate, and jails those that
    /// have missed too much. After a recovery, it jails all that are missing.
    pub(super) fn track_downtime(
        &mut self,
        parameters: &StakeParameters,
        proposer: Option<Address>,
        certificate: &Certificate,
    ) -> StateResult<(), R> {
        // Under Raft, followers never propose, so a distant one could not prove that it is online.
        let is_raft =
            self.rules.config.consensus.at(certificate.height()).kind() == ConsensusKind::Raft;
        let Some(signers) = certificate.signers().filter(|_| !is_raft) else {
            return Ok(());
        };
        let window_blocks = parameters.downtime_window_blocks.get();
        let window = self.height.get() / window_blocks;
        let allowed = pro_rata(
            window_blocks.into(),
            parameters.downtime_missed_max.get(),
            BasisPoints::MAX.get(),
        );
        let voters = &self.rules.validators.last;
        let is_recovery = matches!(certificate, Certificate::Attested { .. })
            && !voters.is_quorum(signers.power(voters));
        let absent = voters.indexes().filter(|index| !signers.contains(*index));
        for member in absent.filter_map(|index| voters.get(index)) {
            let validator = member.key.address();
            let mut record = self.validator(validator)?;
            if Some(validator) == proposer || record.status != ValidatorStatus::Candidate {
                continue;
            }
            let before = record.missed_at(self.height, parameters).get();
            (record.window, record.missed) = (window, BlockCount::new(before + 1));
            // The rotation gives the validator a turn to propose within this many heights.
            let turn_gap =
                4 * u128::from(voters.total_power().get()) / u128::from(member.power.get());
            let is_down = u128::from(record.missed.get()) > allowed.max(turn_gap);
            if is_down || is_recovery {
                // The proposer of a recovery can leave out signatures, so those alone cost no stake.
                let slashed = if is_down {
                    parameters.downtime_slash.of(record.stake)
                } else {
                    Amount::ZERO
                };
                record.stake = subtract(record.stake, slashed);
                record.missed = BlockCount::new(0);
                self.burn(slashed)?;
                let until = self.time_after(parameters.jail_duration);
                self.remove_candidate(&mut record, ValidatorStatus::Jailed { until })?;
            }
            self.put_validator(&record);
        }
        // A certificate needs only the fastest quorum, so it may always lack a distant validator.
        // Proposing a block proves that the validator is online.
        let record = proposer
            .map(|proposer| self.validator(proposer))
            .transpose()?;
        if let Some(mut record) = record.filter(|record| record.missed.get() > 0) {
            record.missed = BlockCount::new(0);
            self.put_validator(&record);
        }
        Ok(())
    }
}

/// Returns the rest of a number when its slashed fraction rises from `before` to `after`.
pub(super) fn remaining_after_slash(number: u128, before: BasisPoints, after: BasisPoints) -> u128 {
    if after <= before {
        return number;
    }
    pro_rata(number, after.complement().get(), before.complement().get())
}
