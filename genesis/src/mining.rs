//! Parameters of proof of work, and the schedule of rewards.

use borsh::{BorshDeserialize, BorshSerialize};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::mining::Target;
use pyralog_primitives::{Amount, BlockCount, DurationMs, HashCount, Height};

use crate::parameters::within_u64;

/// Rule that adjusts the difficulty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Retarget {
    /// ASERT, as in Bitcoin Cash: the difficulty doubles for each half-life that the chain is ahead of its
    /// schedule.
    Asert,
    /// Bitcoin's rule: once per period, by a factor of at most four.
    Bitcoin,
}

/// Parameters of proof of work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, BorshSerialize, BorshDeserialize, serde::Serialize)]
pub struct Mining {
    /// Average time between mined blocks.
    pub mining_interval: DurationMs,
    /// Rule that adjusts the difficulty.
    pub retarget: Retarget,
    /// Half-life of ASERT, or period of Bitcoin's rule.
    pub retarget_blocks: BlockCount,
    /// First and lowest difficulty.
    pub difficulty_min: HashCount,
    /// Reward of a block before the first halving.
    pub block_reward: Amount,
    /// Number of blocks after which the reward halves.
    pub halving_blocks: BlockCount,
}

impl Mining {
    /// Returns the easiest valid target.
    pub fn target_max(&self) -> Target {
        Target::from_difficulty(self.difficulty_min)
    }

    /// Returns the reward for a mined block of this height.
    pub fn reward(&self, height: Height) -> Amount {
        let halvings = height.get().saturating_sub(1) / self.halving_blocks.get();
        let halvings = u32::try_from(halvings).unwrap_or(u32::MAX);
        Amount::new(self.block_reward.get().checked_shr(halvings).unwrap_or(0))
    }

    /// Returns the rewards of all blocks up to this height, if all of them are mined.
    pub fn total_reward(&self, height: Height) -> Amount {
        let period = u128::from(self.halving_blocks.get());
        let of_period = |halvings: u32| {
            let blocks = u128::from(height.get()).saturating_sub(u128::from(halvings) * period);
            blocks.min(period) * (self.block_reward.get() >> halvings)
        };
        Amount::new((0..u128::BITS).map(of_period).sum())
    }

    pub(crate) fn finality_rule(&self, confirmations: BlockCount) -> FinalityRule {
        FinalityRule::Work {
            target_max: self.target_max(),
            confirmations,
        }
    }

    /// Returns the values in the order of the limits table.
    pub(crate) fn numbers(&self) -> Vec<u128> {
        vec![
            self.mining_interval.get().into(),
            self.retarget as u128,
            self.retarget_blocks.get().into(),
            self.difficulty_min.get(),
            self.block_reward.get(),
            self.halving_blocks.get().into(),
        ]
    }

    /// Inverse of [`Self::numbers`], for values within their limits.
    pub(crate) fn from_numbers(numbers: &[u128]) -> Self {
        Self {
            mining_interval: DurationMs::new(within_u64(numbers[0])),
            retarget: if numbers[1] == 0 {
                Retarget::Asert
            } else {
                Retarget::Bitcoin
            },
            retarget_blocks: BlockCount::new(within_u64(numbers[2])),
            difficulty_min: HashCount::new(numbers[3]),
            block_reward: Amount::new(numbers[4]),
            halving_blocks: BlockCount::new(within_u64(numbers[5])),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn schedule_of_bitcoin_issues_its_known_supply() {
        let bitcoin = Mining::from_numbers(&[600_000, 1, 2016, 1 << 32, 5_000_000_000, 210_000]);
        let total = bitcoin.total_reward(Height::new(u64::MAX));
        assert_eq!(total.get(), 2_099_999_997_690_000);
    }

    #[test]
    fn total_is_the_sum_of_the_rewards() {
        let mining = Mining::from_numbers(&[1000, 0, 8, 1, 100, 3]);
        let rewards: Vec<u128> = (1..40)
            .map(|height| mining.reward(Height::new(height)).get())
            .collect();
        assert_eq!(rewards[..7], [100, 100, 100, 50, 50, 50, 25]);
        for count in 0..rewards.len() {
            let total = mining.total_reward(Height::new(count as u64));
            assert_eq!(total.get(), rewards[..count].iter().sum::<u128>());
        }
    }
}
