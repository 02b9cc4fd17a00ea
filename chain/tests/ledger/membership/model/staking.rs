//! Sections "Staking" and "Unbonding".

use pyralog_chain::ActionError;
use pyralog_chain::membership::{Unbonding, UnbondingTarget, ValidatorStatus};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::staking::{Registration, StakingAction};
use pyralog_primitives::{Address, Amount, BasisPoints, Height, TimestampMs};

use super::{Delegation, Model, SCALE, WHOLE, ensure, mul_div};

impl Model {
    pub(super) fn execute_staking(
        &mut self,
        sender: Address,
        action: &StakingAction,
    ) -> Result<(), ActionError> {
        ensure(self.has_staking, ActionError::UnsupportedAction)?;
        let delegation_min = self.parameter("delegation_min");
        match *action {
            StakingAction::CreateValidator {
                ref registration,
                commission,
                amount,
            } => self.create_validator(sender, registration, commission.get(), amount.get()),
            StakingAction::EditValidator {
                validator,
                ref name,
                commission,
            } => {
                self.check_operator(sender, validator)?;
                if let Some(name) = name {
                    self.validator_mut(validator).name = name.clone();
                }
                commission.map_or(Ok(()), |rate| self.set_commission(validator, rate.get()))
            }
            StakingAction::Unjail { validator } => self.unjail(sender, validator),
            StakingAction::Delegate { validator, amount } => {
                ensure(
                    amount.get() >= delegation_min,
                    ActionError::BelowDelegationMin,
                )?;
                self.debit(sender, amount.get(), ActionError::BalanceTooLow)?;
                self.bond(sender, validator, amount.get()).map(drop)
            }
            StakingAction::Undelegate { validator, amount } => {
                let amount = Amount::new(self.unbond(sender, validator, amount)?);
                self.start_unbonding(sender, validator, UnbondingTarget::Account { amount })
            }
            StakingAction::Redelegate {
                source,
                destination,
                amount,
            } => {
                ensure(source != destination, ActionError::RedelegationToSource)?;
                let tokens = self.unbond(sender, source, amount)?;
                ensure(tokens >= delegation_min, ActionError::BelowDelegationMin)?;
                let shares = self.bond(sender, destination, tokens)?;
                let target = UnbondingTarget::Validator {
                    destination,
                    shares,
                };
                self.start_unbonding(sender, source, target)
            }
            StakingAction::WithdrawRewards => {
                let validators: Vec<_> = self.delegations_of(sender).map(|d| d.validator).collect();
                ensure(!validators.is_empty(), ActionError::NoDelegation)?;
                for validator in validators {
                    self.pay_rewards(sender, validator);
                }
                Ok(())
            }
        }
    }

    fn create_validator(
        &mut self,
        sender: Address,
        registration: &Registration,
        commission: u128,
        amount: u128,
    ) -> Result<(), ActionError> {
        self.check_registration(registration)?;
        ensure(registration.operator == sender, ActionError::NotOperator)?;
        let [stake_min, rate_min] = ["self_stake_min", "commission_min"].map(|n| self.parameter(n));
        ensure(amount >= stake_min, ActionError::SelfStakeTooLow)?;
        ensure(commission >= rate_min, ActionError::CommissionTooLow)?;
        self.debit(sender, amount, ActionError::BalanceTooLow)?;
        ensure(self.candidates.len() < 1024, ActionError::TooManyCandidates)?;
        let address = self.register(registration.name.clone(), registration.key, sender);
        self.validator_mut(address).commission = commission;
        self.bond(sender, address, amount)?;
        self.pay_deposit(sender, self.validators[&address].state().encode().len())
    }

    fn check_operator(&self, sender: Address, address: Address) -> Result<(), ActionError> {
        let validator = self.find_validator(address)?;
        ensure(validator.operator == sender, ActionError::NotOperator)?;
        let is_tombstoned = validator.status == ValidatorStatus::Tombstoned;
        ensure(!is_tombstoned, ActionError::ValidatorTombstoned)
    }

    fn set_commission(&mut self, address: Address, rate: u128) -> Result<(), ActionError> {
        let (min, time) = (self.parameter("commission_min"), self.time);
        let increase_max = self.parameter("commission_daily_increase_max");
        ensure(rate >= min, ActionError::CommissionTooLow)?;
        let validator = self.validator_mut(address);
        let increase = rate.saturating_sub(validator.commission.max(min));
        validator.commission = rate;
        if increase > 0 {
            let has_waited = time >= validator.commission_raised_at + 86_400_000;
            let is_allowed = has_waited && increase <= increase_max;
            ensure(is_allowed, ActionError::CommissionRaisedTooFast)?;
            validator.commission_raised_at = time;
            self.reached.insert("commission raised");
        }
        Ok(())
    }

    fn unjail(&mut self, sender: Address, address: Address) -> Result<(), ActionError> {
        self.check_operator(sender, address)?;
        ensure(!self.is_candidate(address), ActionError::NotJailed)?;
        if let ValidatorStatus::Jailed { until } = self.validators[&address].status {
            ensure(self.time >= until.get(), ActionError::StillJailed)?;
            self.reached.insert("unjailed");
        }
        ensure(self.has_self_stake(address), ActionError::SelfStakeTooLow)?;
        ensure(self.candidates.len() < 1024, ActionError::TooManyCandidates)?;
        self.set_status(address, ValidatorStatus::Candidate);
        Ok(())
    }

    fn has_self_stake(&self, address: Address) -> bool {
        let validator = &self.validators[&address];
        let own = validator.worth(self.shares(validator.operator, address));
        own >= self.parameter("self_stake_min")
    }

    pub(super) fn delegations_of(&self, delegator: Address) -> impl Iterator<Item = &Delegation> {
        let all = self.delegations.iter();
        all.filter(move |one| one.delegator == delegator)
    }

    fn position(&self, delegator: Address, validator: Address) -> Option<usize> {
        let mut all = self.delegations.iter();
        all.position(|one| one.delegator == delegator && one.validator == validator)
    }

    pub(super) fn shares(&self, delegator: Address, validator: Address) -> u128 {
        let position = self.position(delegator, validator);
        position.map_or(0, |index| self.delegations[index].shares)
    }

    fn pay_rewards(&mut self, delegator: Address, address: Address) {
        let position = self.position(delegator, address).unwrap();
        let index = self.validators[&address].reward_index;
        let delegation = &mut self.delegations[position];
        let rewards = mul_div(delegation.shares, index - delegation.reward_index, SCALE);
        delegation.reward_index = index;
        self.validator_mut(address).rewards -= rewards;
        self.credit(delegator, rewards);
    }

    /// Bonds an amount, and returns the shares that it buys.
    pub(super) fn bond(
        &mut self,
        delegator: Address,
        address: Address,
        amount: u128,
    ) -> Result<u128, ActionError> {
        let validator = self.find_validator(address)?;
        let is_tombstoned = validator.status == ValidatorStatus::Tombstoned;
        ensure(!is_tombstoned, ActionError::ValidatorTombstoned)?;
        let shares = match validator.shares {
            0 => amount,
            _ if validator.stake == 0 => u128::MAX,
            total => mul_div(amount, total, validator.stake),
        };
        let fits = shares > 0 && shares.saturating_add(validator.shares) <= 1 << 120;
        ensure(fits, ActionError::ValidatorDiluted)?;
        if self.position(delegator, address).is_none() {
            let has_room = self.delegations_of(delegator).count() < 32;
            ensure(has_room, ActionError::TooManyDelegations)?;
            self.delegations.push(Delegation {
                delegator,
                validator: address,
                shares: 0,
                reward_index: 0,
            });
        }
        self.pay_rewards(delegator, address);
        let position = self.position(delegator, address).unwrap();
        self.delegations[position].shares += shares;
        let validator = self.validator_mut(address);
        validator.shares += shares;
        validator.stake += amount;
        for index in 0..self.proposals.len() {
            if self.proposals[index].votes.contains_key(&delegator) {
                self.unpaid_tallies += usize::from(self.tallies.insert((index, address)));
            }
        }
        Ok(shares)
    }

    /// Unbonds an amount, and returns the tokens that leave the stake.
    fn unbond(
        &mut self,
        delegator: Address,
        address: Address,
        amount: Option<Amount>,
    ) -> Result<u128, ActionError> {
        let validator = self.find_validator(address)?;
        let owned = self.shares(delegator, address);
        ensure(owned > 0, ActionError::NoDelegation)?;
        let mut free = owned;
        for (owner, unbonding) in &self.unbondings {
            if let UnbondingTarget::Validator {
                destination,
                shares,
            } = unbonding.target
                && (*owner, destination) == (delegator, address)
            {
                free -= shares;
            }
        }
        let (worth, min) = (validator.worth(owned), self.parameter("delegation_min"));
        let shares = match amount.map(Amount::get) {
            None => free,
            Some(amount) if amount > worth => return Err(ActionError::AmountExceedsDelegation),
            Some(amount) if amount > 0 && amount == worth => owned,
            Some(amount) => {
                ensure(amount >= min, ActionError::BelowDelegationMin)?;
                let shares = mul_div(validator.shares, amount, validator.stake);
                let rest = validator.worth(owned - shares);
                ensure(rest >= min, ActionError::RemainderTooSmall)?;
                shares
            }
        };
        ensure(free > 0 && shares <= free, ActionError::RedelegationPending)?;
        Ok(self.remove_shares(delegator, address, shares))
    }

    fn remove_shares(&mut self, delegator: Address, address: Address, shares: u128) -> u128 {
        self.pay_rewards(delegator, address);
        let position = self.position(delegator, address).unwrap();
        self.delegations[position].shares -= shares;
        self.delegations.retain(|one| one.shares > 0);
        let validator = self.validator_mut(address);
        let (tokens, operator) = (validator.worth(shares), validator.operator);
        validator.stake -= tokens;
        validator.shares -= shares;
        if validator.shares == 0 {
            self.treasury += std::mem::take(&mut validator.rewards);
            self.reached.insert("last share left");
        }
        if delegator == operator && self.is_candidate(address) && !self.has_self_stake(address) {
            self.set_status(address, ValidatorStatus::Inactive);
            self.reached.insert("self stake withdrawn");
        }
        tokens
    }

    fn start_unbonding(
        &mut self,
        delegator: Address,
        source: Address,
        target: UnbondingTarget,
    ) -> Result<(), ActionError> {
        let pending = self.unbondings.iter().filter(|one| one.0 == delegator);
        ensure(pending.count() < 32, ActionError::TooManyUnbondings)?;
        let bonded_until = self.height.next_multiple_of(self.period("epoch_blocks")) + 1;
        let unbonding = Unbonding {
            position: self.completed_count + self.unbondings.len() as u64,
            source,
            target,
            bonded_until: Height::new(bonded_until),
            slashed_before: BasisPoints::saturating(self.validators[&source].slashed_fraction),
            completion_height: Height::new(bonded_until + self.period("unbonding_blocks")),
            completion_time: TimestampMs::new(self.time + self.period("unbonding_time")),
        };
        self.unbondings.push((delegator, unbonding));
        Ok(())
    }

    /// Applies the slash of its source to a pending unbonding, and returns whether there was one.
    fn slash_unbonding(&mut self, index: usize) -> bool {
        let (delegator, mut unbonding) = self.unbondings[index];
        let source = &self.validators[&unbonding.source];
        let (before, now) = (unbonding.slashed_before.get(), source.slashed_fraction);
        let until = unbonding.bonded_until.get();
        if now <= before || source.offence_height.is_none_or(|height| height > until) {
            return false;
        }
        let remaining = |number| mul_div(number, WHOLE - now, WHOLE - before);
        match &mut unbonding.target {
            UnbondingTarget::Account { amount } => {
                self.burned += amount.get() - remaining(amount.get());
                *amount = Amount::new(remaining(amount.get()));
                self.reached.insert("unbonding slashed");
            }
            UnbondingTarget::Validator {
                destination,
                shares,
            } => {
                let lost = *shares - remaining(*shares);
                *shares -= lost;
                if lost > 0 {
                    self.burned += self.remove_shares(delegator, *destination, lost);
                    self.reached.insert("redelegation slashed");
                }
            }
        }
        unbonding.slashed_before = BasisPoints::saturating(now);
        self.unbondings[index].1 = unbonding;
        true
    }

    pub(super) fn sweep_unbondings(&mut self) {
        let first = self.completed_count;
        if self.sweep.next.max(first) >= self.sweep.end {
            if !std::mem::take(&mut self.sweep.is_requested) {
                return;
            }
            (self.sweep.next, self.sweep.end) = (first, first + self.unbondings.len() as u64);
        }
        let mut slashed = 0;
        for position in (self.sweep.next.max(first)..self.sweep.end).take(256) {
            slashed += u32::from(self.slash_unbonding((position - first).try_into().unwrap()));
            self.sweep.next = position + 1;
            if slashed == 16 {
                self.reached.insert("sweep over several blocks");
                break;
            }
        }
    }

    pub(super) fn complete_unbondings(&mut self) {
        for _ in 0..64 {
            let is_due = |(_, unbonding): &(Address, Unbonding)| {
                self.height >= unbonding.completion_height.get()
                    && self.time >= unbonding.completion_time.get()
                    && unbonding.bonded_until < self.evidence_window.start
            };
            if !self.unbondings.first().is_some_and(is_due) {
                return;
            }
            self.slash_unbonding(0);
            let (delegator, unbonding) = self.unbondings.remove(0);
            self.completed_count += 1;
            if let UnbondingTarget::Account { amount } = unbonding.target {
                self.credit(delegator, amount.get());
            }
        }
        self.reached.insert("64 unbondings in a block");
    }
}
