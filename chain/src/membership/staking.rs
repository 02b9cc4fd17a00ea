//! Actions of operators and delegators.
//!
//! A delegation is a number of shares in the stake of a validator, so slashing changes one record.
//! Conversions between tokens and shares round in favour of the other delegators.

use pyralog_genesis::StakeParameters;
use pyralog_primitives::receipt::Event;
use pyralog_primitives::staking::{Moniker, Registration, StakingAction};
use pyralog_primitives::{Address, Amount, BasisPoints};

use super::state::{Delegation, DelegatorState, UnbondingTarget, ValidatorState, ValidatorStatus};
use super::{ActionResult, MembershipExecutor, StateResult, add, mul_div, pro_rata, subtract};
use crate::action_error::ActionError;
use crate::events;
use crate::overlay::StateReader;

/// Maximum number of shares of a validator. Each slash raises the shares that a token buys.
const SHARES_MAX: u128 = 1 << 120;
const DAY_MS: u64 = 24 * 3600 * 1000;

impl<R: StateReader> MembershipExecutor<'_, R> {
    pub(crate) fn run_staking(
        &mut self,
        sender: Address,
        action: &StakingAction,
    ) -> ActionResult<Event, R> {
        let parameters = self
            .stake_parameters()
            .ok_or(ActionError::UnsupportedAction)?;
        let event = |name, validator, amount| events::validator(name, sender, validator, amount);
        Ok(match *action {
            StakingAction::CreateValidator {
                ref registration,
                commission,
                amount,
            } => {
                self.create_validator(parameters, sender, registration, commission, amount)?;
                event("create_validator", registration.key.address(), Some(amount))
            }
            StakingAction::EditValidator {
                validator,
                ref name,
                commission,
            } => {
                self.edit_validator(parameters, sender, validator, name.as_ref(), commission)?;
                event("edit_validator", validator, None)
            }
            StakingAction::Unjail { validator } => {
                self.unjail(parameters, sender, validator)?;
                event("unjail", validator, None)
            }
            StakingAction::Delegate { validator, amount } => {
                if amount < parameters.delegation_min {
                    return Err(ActionError::BelowDelegationMin.into());
                }
                self.debit(sender, amount, ActionError::BalanceTooLow)?;
                self.bond(sender, validator, amount)?;
                event("delegate", validator, Some(amount))
            }
            StakingAction::Undelegate { validator, amount } => {
                let amount = self.unbond(parameters, sender, validator, amount)?;
                self.enqueue(
                    parameters,
                    sender,
                    validator,
                    UnbondingTarget::Account { amount },
                )?;
                event("undelegate", validator, Some(amount))
            }
            StakingAction::Redelegate {
                source,
                destination,
                amount,
            } => {
                if source == destination {
                    return Err(ActionError::RedelegationToSource.into());
                }
                let amount = self.unbond(parameters, sender, source, amount)?;
                if amount < parameters.delegation_min {
                    return Err(ActionError::BelowDelegationMin.into());
                }
                let shares = self.bond(sender, destination, amount)?;
                let target = UnbondingTarget::Validator {
                    destination,
                    shares,
                };
                self.enqueue(parameters, sender, source, target)?;
                events::redelegate(sender, source, destination, amount)
            }
            StakingAction::WithdrawRewards => {
                events::withdraw_rewards(sender, self.withdraw_rewards(sender)?)
            }
        })
    }

    fn create_validator(
        &mut self,
        parameters: &StakeParameters,
        sender: Address,
        registration: &Registration,
        commission: BasisPoints,
        amount: Amount,
    ) -> ActionResult<(), R> {
        let mut record = self.check_registration(registration)?;
        if record.operator != sender {
            return Err(ActionError::NotOperator.into());
        }
        if amount < parameters.self_stake_min {
            return Err(ActionError::SelfStakeTooLow.into());
        }
        if commission < parameters.commission_min {
            return Err(ActionError::CommissionTooLow.into());
        }
        record.commission = commission;
        self.debit(sender, amount, ActionError::BalanceTooLow)?;
        self.add_candidate(&mut record)?;
        self.put_validator(&record);
        self.bond(sender, record.address(), amount).map(drop)
    }

    /// Returns a validator that the sender operates and that is not tombstoned.
    fn operated_validator(
        &self,
        sender: Address,
        validator: Address,
    ) -> ActionResult<ValidatorState, R> {
        let record = self.find_validator(validator)?;
        if record.operator != sender {
            return Err(ActionError::NotOperator.into());
        }
        if record.status == ValidatorStatus::Tombstoned {
            return Err(ActionError::ValidatorTombstoned.into());
        }
        Ok(record)
    }

    fn edit_validator(
        &mut self,
        parameters: &StakeParameters,
        sender: Address,
        validator: Address,
        name: Option<&Moniker>,
        commission: Option<BasisPoints>,
    ) -> ActionResult<(), R> {
        let mut record = self.operated_validator(sender, validator)?;
        if let Some(name) = name {
            record.name = name.clone();
        }
        if let Some(commission) = commission {
            if commission < parameters.commission_min {
                return Err(ActionError::CommissionTooLow.into());
            }
            let before = record.effective_commission(parameters);
            let increase = commission.get().saturating_sub(before.get());
            if increase > 0 {
                let elapsed = self
                    .time
                    .get()
                    .saturating_sub(record.commission_raised_at.get());
                if elapsed < DAY_MS || increase > parameters.commission_daily_increase_max.get() {
                    return Err(ActionError::CommissionRaisedTooFast.into());
                }
                record.commission_raised_at = self.time;
            }
            record.commission = commission;
        }
        self.put_validator(&record);
        Ok(())
    }

    fn unjail(
        &mut self,
        parameters: &StakeParameters,
        sender: Address,
        validator: Address,
    ) -> ActionResult<(), R> {
        let mut record = self.operated_validator(sender, validator)?;
        match record.status {
            ValidatorStatus::Candidate => return Err(ActionError::NotJailed.into()),
            ValidatorStatus::Jailed { until } if self.time < until => {
                return Err(ActionError::StillJailed.into());
            }
            _ => {}
        }
        if record.tokens_from_shares(self.delegator(sender)?.shares(validator))
            < parameters.self_stake_min
        {
            return Err(ActionError::SelfStakeTooLow.into());
        }
        self.add_candidate(&mut record)?;
        self.put_validator(&record);
        Ok(())
    }

    /// Adds tokens to a delegation, and returns the new shares.
    fn bond(
        &mut self,
        delegator: Address,
        validator: Address,
        amount: Amount,
    ) -> ActionResult<u128, R> {
        let mut record = self.find_validator(validator)?;
        if record.status == ValidatorStatus::Tombstoned {
            return Err(ActionError::ValidatorTombstoned.into());
        }
        let shares = match record.shares {
            0 => Some(amount.get()),
            total => mul_div(amount.get(), total, record.stake.get()),
        };
        let shares = shares.filter(|shares| (1..=SHARES_MAX - record.shares).contains(shares));
        let shares = shares.ok_or(ActionError::ValidatorDiluted)?;
        let mut account = self.delegator(delegator)?;
        let before = account.shares(validator);
        if before == 0 {
            let added = account.delegations.push(Delegation {
                validator,
                shares: 0,
                reward_index: record.reward_index,
            });
            added.map_err(|_| ActionError::TooManyDelegations)?;
        }
        record.stake = add(record.stake, amount);
        self.set_shares(delegator, &mut account, &mut record, before + shares)?;
        Ok(shares)
    }

    /// Takes an amount from a delegation, or all that is not locked. Returns the tokens.
    fn unbond(
        &mut self,
        parameters: &StakeParameters,
        delegator: Address,
        validator: Address,
        amount: Option<Amount>,
    ) -> ActionResult<Amount, R> {
        let record = self.find_validator(validator)?;
        let account = self.delegator(delegator)?;
        let held = account.shares(validator);
        let movable = held - account.locked_shares(validator);
        let shares = match amount {
            _ if held == 0 => return Err(ActionError::NoDelegation.into()),
            None => movable,
            Some(amount) if amount > record.tokens_from_shares(held) => {
                return Err(ActionError::AmountExceedsDelegation.into());
            }
            Some(amount) if amount == record.tokens_from_shares(held) && amount > Amount::ZERO => {
                held
            }
            Some(amount) if amount < parameters.delegation_min => {
                return Err(ActionError::BelowDelegationMin.into());
            }
            Some(amount) => {
                let shares = pro_rata(record.shares, amount.get(), record.stake.get());
                if record.tokens_from_shares(held - shares) < parameters.delegation_min {
                    return Err(ActionError::RemainderTooSmall.into());
                }
                shares
            }
        };
        if movable == 0 || shares > movable {
            return Err(ActionError::RedelegationPending.into());
        }
        Ok(self.redeem(parameters, delegator, account, record, shares)?)
    }

    /// Removes shares from a delegation, and returns their tokens.
    pub(super) fn redeem(
        &mut self,
        parameters: &StakeParameters,
        delegator: Address,
        mut account: DelegatorState,
        mut record: ValidatorState,
        shares: u128,
    ) -> StateResult<Amount, R> {
        let amount = record.tokens_from_shares(shares);
        let left = account.shares(record.address()) - shares;
        record.stake = subtract(record.stake, amount);
        self.set_shares(delegator, &mut account, &mut record, left)?;
        if delegator == record.operator
            && record.status == ValidatorStatus::Candidate
            && record.tokens_from_shares(left) < parameters.self_stake_min
        {
            self.remove_candidate(&mut record, ValidatorStatus::Inactive)?;
            self.put_validator(&record);
        }
        Ok(amount)
    }

    /// Sets the shares of an existing delegation, and stores both records. Pays the rewards of the
    /// old shares, which it returns, and adjusts the delegator's votes.
    fn set_shares(
        &mut self,
        delegator: Address,
        account: &mut DelegatorState,
        record: &mut ValidatorState,
        shares: u128,
    ) -> StateResult<Amount, R> {
        let validator = record.address();
        let mut all = account.delegations.as_mut_slice().iter_mut();
        let delegation = all.find(|one| one.validator == validator);
        let delegation = delegation.expect("the caller has found or added it");
        let (before, reward) = (delegation.shares, record.rewards_of(delegation));
        (delegation.shares, delegation.reward_index) = (shares, record.reward_index);
        account.delegations.retain(|one| one.shares > 0);
        record.shares = record.shares - before + shares;
        record.rewards = subtract(record.rewards, reward);
        self.credit(delegator, reward)?;
        if record.shares == 0 {
            // Rounding has left these.
            let rest = std::mem::take(&mut record.rewards);
            self.update_economy(|economy| economy.treasury = add(economy.treasury, rest))?;
        }
        if shares != before {
            self.reweigh_votes(delegator, validator, before, shares)?;
        }
        self.put_validator(record);
        self.put_delegator(delegator, account);
        Ok(reward)
    }

    fn withdraw_rewards(&mut self, delegator: Address) -> ActionResult<Amount, R> {
        let mut account = self.delegator(delegator)?;
        if account.delegations.is_empty() {
            return Err(ActionError::NoDelegation.into());
        }
        let mut total = Amount::ZERO;
        for delegation in account.delegations.clone().into_vec() {
            let mut record = self.validator(delegation.validator)?;
            let reward =
                self.set_shares(delegator, &mut account, &mut record, delegation.shares)?;
            total = add(total, reward);
        }
        Ok(total)
    }
}
