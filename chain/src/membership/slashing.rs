//! Punishes double-signing and forged certificates.
//!
//! The slash for double-signing grows with the square of the voting power that has double-signed
//! recently, as in Namada: the fraction is `9 × share²`, from `double_sign_slash_min` to 100%.

use pyralog_primitives::light_client_attack::LightClientAttack;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::validators::VALIDATOR_COUNT_MAX;
use pyralog_primitives::vote::{Evidence, EvidenceError, Offence};
use pyralog_primitives::{Address, Amount, BasisPoints};

use super::state::{Offender, Offenders, Slash, ValidatorStatus};
use super::{
    ActionResult, MembershipExecutor, StateResult, ValidatorState, add, pro_rata, subtract,
};
use crate::action_error::ActionError;
use crate::events;
use crate::evidence::{
    EvidenceWindow, insert_offence, liable_members, power_share, record_offence, total_power,
};
use crate::history;
use crate::invalid_block::InvalidEvidence;
use crate::overlay::StateReader;

impl<R: StateReader> MembershipExecutor<'_, R> {
    pub(crate) fn report_evidence(
        &mut self,
        reporter: Address,
        evidence: &Evidence,
    ) -> ActionResult<Event, R> {
        let (genesis, offence) = (self.rules.genesis, evidence.offence());
        let recorded = record_offence(self.state, self.rules, self.height, offence, |key| {
            evidence.verify(genesis, key)
        })?;
        self.report_offences(reporter, &[(offence, recorded.map_err(ActionError::from)?)])
    }

    pub(crate) fn report_attack(
        &mut self,
        reporter: Address,
        evidence: &LightClientAttack,
    ) -> ActionResult<Event, R> {
        if !history::is_canonical(self.state, &evidence.canonical)? {
            return Err(ActionError::HeaderNotCanonical.into());
        }
        let members = liable_members(self.state, self.rules, self.height, evidence.bonded_height)?
            .map_err(ActionError::from)?;
        let signers = evidence
            .verify(
                self.rules.genesis,
                self.rules.config.consensus.current.finality_rule(),
                self.height,
            )
            .map_err(|error| ActionError::from(InvalidEvidence::from(error)))?;
        let attackers: Vec<_> = members
            .iter()
            .filter(|member| signers.contains(&member.key))
            .copied()
            .collect();
        if 3 * total_power(&attackers) <= total_power(&members) {
            return Err(ActionError::TooFewAttackers.into());
        }
        let mut offences = Vec::new();
        for attacker in &attackers {
            let offence = evidence.offence(attacker.key.address());
            if insert_offence(self.state, self.height, offence)? {
                offences.push((offence, power_share(attacker, &members)));
            }
        }
        self.report_offences(reporter, &offences)
    }

    /// Punishes new offences, and returns an event that names the first offender.
    fn report_offences(
        &mut self,
        reporter: Address,
        offences: &[(Offence, BasisPoints)],
    ) -> ActionResult<Event, R> {
        let (first, _) = offences.first().ok_or(ActionError::DuplicateEvidence)?;
        let reward = self.punish_double_signs(offences, reporter)?;
        Ok(events::validator(
            "report_evidence",
            reporter,
            first.validator,
            Some(reward),
        ))
    }

    /// Tombstones and slashes distinct validators for recorded offences, each with its share of the power. Returns the
    /// reporter's reward.
    pub(crate) fn punish_double_signs(
        &mut self,
        offences: &[(Offence, BasisPoints)],
        reporter: Address,
    ) -> StateResult<Amount, R> {
        let mut graver = Vec::new();
        for (offence, power_share) in offences {
            graver.extend(self.tombstone(*offence, *power_share)?);
        }
        let Some(parameters) = self.stake_parameters().filter(|_| !graver.is_empty()) else {
            return Ok(Amount::ZERO);
        };
        let offenders: Offenders = self.state.require(StateKey::Offenders)?;
        let share: u128 = offenders.0.iter().map(|one| one.power_share.get()).sum();
        let correlated = BasisPoints::saturating(9 * share * share / BasisPoints::MAX.get());
        let fraction = correlated.max(parameters.double_sign_slash_min);
        let mut slashed = Amount::ZERO;
        // A full list may have dropped some of the new offenders.
        for validator in offenders
            .0
            .iter()
            .map(|one| one.validator)
            .chain(graver.iter().map(ValidatorState::address))
        {
            slashed = add(slashed, self.raise_slash(validator, fraction)?);
        }
        // The operator can report itself, and so can a thief of its consensus key. So the reward comes from the
        // operator's own loss, never from its delegators, and does not grow with the stake.
        let mut reward = Amount::ZERO;
        for before in graver {
            let shares = self.delegator(before.operator)?.shares(before.address());
            let left = self.validator(before.address())?.tokens_from_shares(shares);
            let own_loss = subtract(before.tokens_from_shares(shares), left);
            reward = add(
                reward,
                parameters
                    .reporter_reward
                    .of(own_loss.min(parameters.self_stake_min)),
            );
        }
        self.credit(reporter, reward)?;
        self.burn(subtract(slashed, reward))?;
        Ok(reward)
    }

    /// Excludes a validator. Returns its record if the offence is graver than its earlier ones, and so costs stake.
    fn tombstone(
        &mut self,
        offence: Offence,
        power_share: BasisPoints,
    ) -> StateResult<Option<ValidatorState>, R> {
        let mut record = self.validator(offence.validator)?;
        if !matches!(
            record.status,
            ValidatorStatus::Removed | ValidatorStatus::Tombstoned
        ) {
            self.remove_candidate(&mut record, ValidatorStatus::Tombstoned)?;
        }
        if self.stake_parameters().is_none() {
            self.put_validator(&record);
            return Ok(None);
        }
        let is_graver = record
            .slash
            .is_none_or(|slash| slash.power_share < power_share);
        // Stake that had left stays liable for as long as an overdue election has kept its power in the set.
        let offence_height = EvidenceWindow::read(self.state)?
            .overdue_at(offence.height)
            .map_or(offence.height, |overdue| overdue.due);
        let slash = record.slash.get_or_insert(Slash {
            offence_height,
            power_share,
            fraction: BasisPoints::ZERO,
        });
        // Otherwise a validator could report a late offence to shield stake that left after an
        // early one.
        slash.offence_height = slash.offence_height.min(offence_height);
        slash.power_share = slash.power_share.max(power_share);
        self.put_validator(&record);
        self.update_economy(|economy| economy.sweep.is_requested = true)?;
        if is_graver {
            self.add_offender(Offender {
                validator: offence.validator,
                height: self.height,
                power_share,
            })?;
        }
        Ok(is_graver.then_some(record))
    }

    /// Adds an offender to those that were slashed within the unbonding period.
    fn add_offender(&mut self, offender: Offender) -> StateResult<(), R> {
        let mut offenders: Offenders = self.state.read(&StateKey::Offenders)?.unwrap_or_default();
        let period = self.rules.config.parameters.unbonding_blocks;
        let start = EvidenceWindow::read(self.state)?.start;
        offenders
            .0
            .retain(|one| self.height.since(one.height) <= Some(period) || one.height >= start);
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
        Ok(())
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
}

impl From<InvalidEvidence> for ActionError {
    fn from(reason: InvalidEvidence) -> Self {
        match reason {
            InvalidEvidence::InvalidProof(EvidenceError::BadSignature(_)) => {
                Self::InvalidEvidenceSignature
            }
            InvalidEvidence::InvalidProof(_) => Self::EvidenceWithoutConflict,
            InvalidEvidence::UnknownValidator { .. } => Self::AccusedNotValidator,
            InvalidEvidence::Age { .. } => Self::ExpiredEvidence,
            InvalidEvidence::Repeated | InvalidEvidence::TooMany => Self::DuplicateEvidence,
        }
    }
}

/// Returns the rest of a number when its slashed fraction rises from `before` to `after`.
pub(super) fn remaining_after_slash(number: u128, before: BasisPoints, after: BasisPoints) -> u128 {
    if after <= before {
        return number;
    }
    pro_rata(number, after.complement().get(), before.complement().get())
}
