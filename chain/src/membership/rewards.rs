//! Mints and distributes rewards.
//!
//! A validator has a reward index: the rewards of one share since its registration. A reward raises
//! the index, and a delegator later withdraws its shares times the growth of the index. So a reward
//! changes one record, however many delegators there are.
//!
//! Inflation follows the time of the blocks, because their rate depends on the load.

use pyralog_genesis::StakeParameters;
use pyralog_primitives::validators::TOTAL_POWER_MAX;
use pyralog_primitives::{Address, Amount, BasisPoints};

use super::state::PRECISION;
use super::{MembershipExecutor, StateResult, add, mul_div, pro_rata, subtract};
use crate::overlay::StateReader;

const YEAR_MS: u128 = 365 * 24 * 3600 * 1000;
/// Supply at which minting stops, so that all tokens together are a valid voting power.
pub(super) const SUPPLY_MAX: Amount = Amount::from_tokens(TOTAL_POWER_MAX.get());

impl<R: StateReader> MembershipExecutor<'_, R> {
    /// Splits a reward between the operator and the delegators of a validator.
    pub(super) fn pay_reward(
        &mut self,
        parameters: &StakeParameters,
        validator: Address,
        reward: Amount,
    ) -> StateResult<(), R> {
        if reward == Amount::ZERO {
            return Ok(());
        }
        let mut record = self.validator(validator)?;
        let commission = record.effective_commission(parameters).of(reward);
        self.credit(record.operator, commission)?;
        let rest = subtract(reward, commission);
        let growth = mul_div(rest.get(), PRECISION, record.shares);
        let index = growth.and_then(|growth| record.reward_index.checked_add(growth));
        // Without the minimum stake, a few shares could drive the index to its maximum.
        match index.filter(|_| record.power().get() > 0) {
            Some(index) => {
                record.reward_index = index;
                record.rewards = add(record.rewards, rest);
                self.put_validator(&record);
                Ok(())
            }
            None => self.update_economy(|economy| economy.treasury = add(economy.treasury, rest)),
        }
    }

    /// Mints the reward of a mined block, and pays it to the miner together with the tips.
    pub(crate) fn pay_miner(
        &mut self,
        miner: Address,
        tips: Amount,
        reward: Amount,
        burned_fees: Amount,
    ) -> StateResult<(), R> {
        let minted = reward.min(subtract(SUPPLY_MAX, self.economy()?.supply(burned_fees)));
        self.update_economy(|economy| economy.issued = add(economy.issued, minted))?;
        self.credit(miner, add(tips, minted))
    }

    /// Adjusts the inflation, and mints the rewards of the epoch that ends with this block.
    pub(super) fn mint_rewards(
        &mut self,
        parameters: &StakeParameters,
        burned_fees: Amount,
    ) -> StateResult<(), R> {
        let economy = self.economy()?;
        let set = &self.rules.validators.current;
        let validators = self.candidates_in(set)?;
        let supply = economy.supply(burned_fees).get();
        let bonded: u128 = validators.iter().map(|record| record.stake.get()).sum();
        let elapsed = u128::from(self.time.get().saturating_sub(economy.epoch_start.get()));
        let elapsed = elapsed.min(YEAR_MS);

        let bonded_ratio = pro_rata(PRECISION, bonded, supply);
        let inflation = next_inflation(parameters, economy.inflation, bonded_ratio, elapsed);
        let minted = pro_rata(pro_rata(supply, inflation, PRECISION), elapsed, YEAR_MS);
        let minted = Amount::new(minted.min(SUPPLY_MAX.get() - supply));

        let for_validators = subtract(minted, parameters.treasury_tax.of(minted));
        let mut rest = minted;
        for record in validators {
            // The power of the election, so stake that arrived since does not raise the reward.
            let member = set.member(&record.address());
            let power = member.expect("the record is of a member").power.get();
            let total = set.total_power().get();
            let reward = Amount::new(pro_rata(for_validators.get(), power.into(), total.into()));
            let reward = self.earned_reward(parameters, &record, reward)?;
            self.pay_reward(parameters, record.address(), reward)?;
            rest = subtract(rest, reward);
        }
        let time = self.time;
        self.update_economy(|economy| {
            economy.issued = add(economy.issued, minted);
            economy.treasury = add(economy.treasury, rest);
            economy.inflation = inflation;
            economy.epoch_start = time;
        })
    }
}

/// Returns the inflation at genesis: the middle of its range.
pub(super) fn initial_inflation(parameters: &StakeParameters) -> u128 {
    scaled(parameters.inflation_min).midpoint(scaled(parameters.inflation_max))
}

/// Returns the inflation after `elapsed` milliseconds. It changes by
/// `(1 − bonded ÷ target) × inflation_max` per year.
fn next_inflation(
    parameters: &StakeParameters,
    rate: u128,
    bonded_ratio: u128,
    elapsed: u128,
) -> u128 {
    let (target, max) = (
        scaled(parameters.bonded_target),
        scaled(parameters.inflation_max),
    );
    // Both factors are at most 10¹⁸, and the target is at least 1%.
    let per_year = max * target.abs_diff(bonded_ratio) / target;
    let change = pro_rata(per_year, elapsed, YEAR_MS);
    let rate = if bonded_ratio < target {
        rate + change
    } else {
        rate.saturating_sub(change)
    };
    rate.clamp(scaled(parameters.inflation_min), max)
}

fn scaled(fraction: BasisPoints) -> u128 {
    fraction.get() * (PRECISION / BasisPoints::MAX.get())
}
