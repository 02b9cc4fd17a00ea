//! Proposer rotation.
//!
//! The validators are adjacent intervals on a line, in order of address, each as long as
//! its power. Turn `t` selects the point that is `t` with its binary digits reversed,
//! read as a fraction of the line. The first turns thus select 0, 1/2, 1/4, 3/4, 1/8, 5/8
//! and so on: each is in the middle of the widest gap. So the proposer is a function of
//! the set and the turn alone: there is no state to carry from block to block, to
//! corrupt, or to prove.
//!
//! Invariant (fairness): in any `n` consecutive turns, a validator with the share `w` of
//! the power has between `n·w - d` and `n·w + d` turns, where `d = 2·log2(n) + 3`, the
//! logarithm rounded down.
//!
//! Proof. Take `2^k` consecutive turns. Their last `k` digits take each value once, so
//! their reversed values fall once into each of the `2^k` equal pieces of the line. An
//! interval of length `w` covers more than `2^k·w - 2` of those pieces wholly and touches
//! fewer than `2^k·w + 2`; the number of its turns is between the two. Any `n` turns are
//! at most `log2(n) + 1` such blocks, one for each binary digit of `n`, and each adds
//! less than 2 to the error. The ends of the interval are rounded to whole points of
//! 2^64, which adds less than one more.

use pyralog_primitives::validators::{ValidatorIndex, ValidatorSet};
use pyralog_primitives::{Height, Round};

/// Index of a proposer turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Turn(u64);

impl Turn {
    /// Returns the turn of a round. Each next height and each next round is the next
    /// turn.
    pub const fn of(height: Height, round: Round) -> Self {
        Self(height.get().wrapping_add(round.get() as u64))
    }

    /// Returns the turn of a slot, counted from the first slot of the first epoch. An epoch takes an odd
    /// number of turns; otherwise the same validators would always have its last slot.
    ///
    /// Bare integer: slots are counted in no other place.
    pub const fn of_slot(slot: u64, epoch_slots: u64) -> Self {
        let (epoch, offset) = (slot / epoch_slots, slot % epoch_slots);
        Self(epoch.wrapping_mul(epoch_slots | 1).wrapping_add(offset))
    }
}

/// Returns the proposer of a turn.
pub fn proposer(validators: &ValidatorSet, turn: Turn) -> ValidatorIndex {
    let fraction = u128::from(turn.0.reverse_bits());
    let total = u128::from(validators.total_power().get());
    let point = (fraction * total) >> u64::BITS;
    let mut end = 0u128;
    validators
        .indexes()
        .zip(validators.iter())
        .find(|(_, validator)| {
            end += u128::from(validator.power.get());
            point < end
        })
        .map(|(index, _)| index)
        .expect("the point lies below the total, which is the end of the last validator")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use pyralog_primitives::validators::Validator;
    use pyralog_primitives::{SecretKey, VotingPower};

    use super::*;

    fn set(powers: &[u64]) -> ValidatorSet {
        let member = |(seed, power): (u8, &u64)| Validator {
            key: SecretKey::from_seed(&[seed; 32]).public_key(),
            power: VotingPower::new(*power),
        };
        ValidatorSet::new((1..).zip(powers).map(member).collect()).unwrap()
    }

    fn turns(validators: &ValidatorSet, first: u64, count: u64) -> Vec<u64> {
        let mut turns = vec![0; validators.count()];
        for turn in first..first + count {
            turns[proposer(validators, Turn(turn)).get()] += 1;
        }
        turns
    }

    #[test]
    fn validators_of_equal_power_propose_in_turn() {
        let validators = set(&[5; 4]);
        for first in 0..64 {
            assert_eq!(turns(&validators, first, 4), [1; 4]);
        }
    }

    #[test]
    fn next_validator_proposes_after_a_failed_round() {
        let validators = set(&[1; 4]);
        let at = |round| proposer(&validators, Turn::of(Height::new(9), Round::new(round)));
        let mut indexes: Vec<usize> = (0..4).map(|round| at(round).get()).collect();
        indexes.sort_unstable();
        assert_eq!(indexes, [0, 1, 2, 3]);
    }

    proptest! {
        #[test]
        fn honest_validator_proposes_within_six_rounds_for_each_validator(
            powers in prop::collection::vec(prop_oneof![1..10u64, 1..1u64 << 50], 1..40),
            first in prop_oneof![0..1_000_000u64, Just(u64::MAX - 100_000)],
        ) {
            let validators = set(&powers);
            let total = validators.total_power().get();
            // The validators with the first turns are faulty, as many as the fault limit
            // allows.
            let (mut faulty, mut power) = (vec![false; powers.len()], 0);
            let mut turns = first..first + 6 * powers.len() as u64;
            let is_honest = |turn| {
                let index = proposer(&validators, Turn(turn));
                if !faulty[index.get()] {
                    power += validators.get(index).unwrap().power.get();
                    faulty[index.get()] = true;
                }
                3 * power >= total
            };
            prop_assert!(turns.any(is_honest));
        }

        #[test]
        fn turns_stay_within_the_fairness_bound(
            powers in prop::collection::vec(prop_oneof![1..10u64, 1..1u64 << 50], 1..12),
            first in prop_oneof![0..1_000_000u64, Just(u64::MAX - 100_000)],
            count in 1..5_000u64,
        ) {
            let validators = set(&powers);
            let total = u128::from(validators.total_power().get());
            let bound = u128::from(2 * count.ilog2() + 3);
            let turns = turns(&validators, first, count);
            for (validator, turns) in validators.iter().zip(turns) {
                // Everything is multiplied by the total, to calculate in whole numbers.
                let fair = u128::from(count) * u128::from(validator.power.get());
                let actual = u128::from(turns) * total;
                prop_assert!(fair.abs_diff(actual) <= bound * total);
            }
        }
    }
}
