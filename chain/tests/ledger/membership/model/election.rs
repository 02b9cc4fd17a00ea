//! Sections "Election" and "Rewards".

use std::cmp::Reverse;
use std::rc::Rc;

use pyralog_chain::membership::ValidatorStatus;
use pyralog_primitives::Address;

use super::{Model, Powers, SCALE, TOKEN, WHOLE, mul_div};

const YEAR: u128 = 365 * 86_400_000;

impl Model {
    pub(super) fn elect_if_due(&mut self, is_epoch_end: bool) {
        if is_epoch_end || (!self.has_staking && self.has_list_changed) {
            return self.elect();
        }
        if !self.has_staking {
            return;
        }
        if self.candidates.len() == 1024 {
            self.rank();
        }
        let (punished, kept): (Powers, Powers) = self.sets[1]
            .clone()
            .into_iter()
            .partition(|(one, _)| self.is_punished(*one));
        let is_urgent = punished.values().sum::<u128>() >= self.sets[1].values().sum::<u128>() / 10;
        let is_due = self.height == self.next_removal
            || (self.has_list_changed && (is_urgent || self.height > self.next_removal));
        if !punished.is_empty() && is_due {
            self.reached.insert("election within an epoch");
            self.next_removal = self.height + 100;
            if kept.is_empty() {
                self.elect();
            } else {
                self.set_next(kept);
            }
        }
    }

    fn rank(&mut self) -> Vec<Address> {
        let mut ranking = self.candidates.clone();
        ranking.sort_by_key(|address| Reverse(self.validators[address].stake));
        for address in ranking.iter().skip(512) {
            self.set_status(*address, ValidatorStatus::Inactive);
        }
        ranking
    }

    fn elect(&mut self) {
        let mut ranking = self.rank();
        let count_max = self.parameters.get("validator_count_max").unwrap_or(&256);
        ranking.truncate(usize::try_from(*count_max).unwrap());
        let power = |address: &Address| (*address, self.validators[address].stake / TOKEN);
        let mut elected: Powers = ranking.iter().map(power).collect();
        elected.retain(|_, power| *power > 0);
        self.set_next(elected);
    }

    fn set_next(&mut self, elected: Powers) {
        if elected.is_empty() {
            self.reached.insert("nobody elected");
        } else {
            self.sets[2] = elected;
            Rc::make_mut(&mut self.history).insert(self.height + 2, self.sets[2].clone());
        }
    }

    pub(super) fn reward(&mut self, address: Address, amount: u128) {
        let validator = self.validators[&address].clone();
        let rate = validator.commission.max(self.parameter("commission_min"));
        let commission = amount * rate / WHOLE;
        self.credit(validator.operator, commission);
        let rest = amount - commission;
        let growth = mul_div(rest, SCALE, validator.shares.max(1));
        let index = validator.reward_index.saturating_add(growth);
        if validator.stake < TOKEN || index == u128::MAX {
            self.treasury += rest;
        } else {
            let validator = self.validator_mut(address);
            validator.reward_index = index;
            validator.rewards += rest;
        }
    }

    pub(super) fn end_epoch(&mut self) {
        let scaled = |name| self.parameter(name) * (SCALE / WHOLE);
        let [min, max, target] = ["inflation_min", "inflation_max", "bonded_target"].map(scaled);
        let mut active = self.sets[0].clone();
        let total_power: u128 = active.values().sum();
        active.retain(|address, _| self.is_candidate(*address));
        let bonded = active.keys().map(|one| self.validators[one].stake).sum();
        let supply = self.issued - self.burned - self.burned_fees;
        let elapsed = u128::from(self.time - self.epoch_start).min(YEAR);
        self.epoch_start = self.time;

        let ratio = mul_div(bonded, SCALE, supply.max(1));
        let change = mul_div(mul_div(max, target.abs_diff(ratio), target), elapsed, YEAR);
        let rate = if ratio < target {
            self.inflation + change
        } else {
            self.inflation.saturating_sub(change)
        };
        self.inflation = rate.clamp(min, max);
        let minted = mul_div(mul_div(supply, self.inflation, SCALE), elapsed, YEAR);
        let minted = minted.min((TOKEN << 60) - supply);
        self.issued += minted;

        let pool = minted - minted * self.parameter("treasury_tax") / WHOLE;
        self.treasury += minted;
        for (address, power) in active {
            let reward = mul_div(pool, power, total_power);
            self.treasury -= reward;
            self.reward(address, reward);
        }
    }
}
