//! Validator sets by height.
//!
//! The sets are a function of the seed and the height. With some seeds they change every few
//! heights, or at every height: validators join, leave, and change their voting power.
//!
//! Invariant: faulty validators have less than a third of the voting power of each set. In
//! fork scenarios they have between one and two thirds. If a majority is a quorum, the faulty
//! validators are those that stop permanently, and they have less than half.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::{BlockCount, Height, VotingPower};
use pyralog_seeds::Seed;

use crate::keyring::Keyring;
use crate::stream::Stream;

/// Maximum number of attempts to draw a set that satisfies the invariant. After that, the set
/// consists of all validators with equal power.
const DRAW_COUNT_MAX: usize = 16;
/// Maximum voting power of a validator; the minimum is 1.
const POWER_MAX: u64 = 5;
/// Minimum number of members. In a smaller set, one faulty validator has a third of the power.
const MEMBER_COUNT_MIN: usize = 4;

/// Validator sets of all heights.
#[derive(Debug)]
pub(crate) struct ValidatorSets {
    seed: Seed,
    all: Vec<Validator>,
    faulty: Vec<bool>,
    epoch_length: Option<BlockCount>,
    rule: FinalityRule,
    is_fork: bool,
    cache: BTreeMap<u64, Arc<ValidatorSet>>,
}

impl ValidatorSets {
    pub(crate) fn new(
        seed: Seed,
        keyring: &Keyring,
        faulty: Vec<bool>,
        epoch_length: Option<BlockCount>,
    ) -> Self {
        let member = |who| Validator {
            key: keyring.public(who),
            power: VotingPower::new(1),
        };
        Self {
            seed,
            all: (0..keyring.count()).map(member).collect(),
            faulty,
            epoch_length,
            rule: FinalityRule::Supermajority,
            is_fork: false,
            cache: BTreeMap::new(),
        }
    }

    /// Limits the power of faulty validators to the share that this rule tolerates.
    pub(crate) fn with_rule(self, rule: FinalityRule) -> Self {
        Self { rule, ..self }
    }

    /// If `is_fork`, gives faulty validators at least a third of the power.
    pub(crate) fn with_fork(self, is_fork: bool) -> Self {
        Self { is_fork, ..self }
    }

    /// Returns the set of a height.
    pub(crate) fn at(&mut self, height: Height) -> Arc<ValidatorSet> {
        let epoch = self
            .epoch_length
            .map_or(0, |heights| height.get() / heights.get());
        if let Some(known) = self.cache.get(&epoch) {
            return Arc::clone(known);
        }
        let members = if epoch == 0 && !self.is_fork {
            self.all.clone()
        } else {
            self.draw(epoch)
        };
        let set = ValidatorSet::new(members).expect("a few strong keys with small weights");
        let set = Arc::new(set);
        self.cache.insert(epoch, Arc::clone(&set));
        set
    }

    /// Returns the set of a height plus an outsider with the total power of the set.
    pub(crate) fn with_outsider(&mut self, height: Height, keyring: &Keyring) -> ValidatorSet {
        let set = self.at(height);
        let mut members: Vec<Validator> = set.iter().copied().collect();
        members.push(Validator {
            key: keyring.public(keyring.outsider()),
            power: set.total_power(),
        });
        ValidatorSet::new(members).expect("a few strong keys with small weights")
    }

    fn draw(&self, epoch: u64) -> Vec<Validator> {
        let mut rng = Stream::ValidatorSet { epoch }.rng(self.seed);
        for _ in 0..DRAW_COUNT_MAX {
            let (mut members, mut faulty, mut total) = (Vec::new(), 0, 0);
            for (validator, is_faulty) in self.all.iter().zip(&self.faulty) {
                if rng.chance(20) {
                    continue;
                }
                let power = rng.within(1..=POWER_MAX);
                total += power;
                faulty += if *is_faulty { power } else { 0 };
                members.push(Validator {
                    power: VotingPower::new(power),
                    ..*validator
                });
            }
            let is_fit = if self.is_fork {
                (total..=2 * total).contains(&(faulty * 3))
            } else if self.rule == FinalityRule::Majority {
                faulty * 2 < total
            } else {
                faulty * 3 < total
            };
            if is_fit && members.len() >= MEMBER_COUNT_MIN.min(self.all.len()) {
                return members;
            }
        }
        self.all.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyring::Signatures;

    const COUNT: usize = 7;

    /// Returns the power of each validator at each height.
    fn powers(committees: &mut ValidatorSets, keyring: &Keyring, heights: u64) -> Vec<Vec<u64>> {
        let at = |height| {
            let set = committees.at(Height::new(height));
            let power = |who: usize| {
                let index = set.find(&keyring.address(who));
                let member = index.and_then(|index| set.get(index));
                member.map_or(0, |member| member.power.get())
            };
            (0..COUNT).map(power).collect()
        };
        (1..=heights).map(at).collect()
    }

    fn drawn(epoch: u64, faulty: usize, is_fork: bool) -> Vec<Vec<u64>> {
        let keyring = Keyring::new(COUNT, Signatures::Hashes);
        let faulty = (0..COUNT).map(|who| who < faulty).collect();
        let epoch = Some(BlockCount::new(epoch));
        let committees = ValidatorSets::new(Seed::new(5), &keyring, faulty, epoch);
        powers(&mut committees.with_fork(is_fork), &keyring, 1000)
    }

    #[test]
    fn faulty_validators_never_have_a_third_of_the_power() {
        for epoch in [1, 4] {
            let sets = drawn(epoch, 2, false);
            for (height, set) in sets.iter().enumerate() {
                let bad: u64 = set[..2].iter().sum();
                assert!(bad * 3 < set.iter().sum(), "height {height}");
                assert!(set.iter().filter(|power| **power > 0).count() >= MEMBER_COUNT_MIN);
            }
            let changes = sets.windows(2).filter(|pair| pair[0] != pair[1]).count();
            let most = 1000 / usize::try_from(epoch).unwrap();
            assert!((most * 9 / 10..=most).contains(&changes), "{changes}");
        }
    }

    #[test]
    fn validators_join_leave_and_change_power() {
        let sets = drawn(1, 2, false);
        let (mut joined, mut left, mut gained, mut lost) = (0, 0, 0, 0);
        for pair in sets.windows(2) {
            for (before, after) in pair[0].iter().zip(&pair[1]) {
                match (*before, *after) {
                    (0, power) if power > 0 => joined += 1,
                    (power, 0) if power > 0 => left += 1,
                    (one, other) if one < other => gained += 1,
                    (one, other) if one > other => lost += 1,
                    _ => {}
                }
            }
        }
        let least = [joined, left, gained, lost].into_iter().min();
        assert!(least > Some(500), "{joined} {left} {gained} {lost}");
    }

    #[test]
    fn byzantine_validators_of_a_fork_have_between_one_and_two_thirds_of_the_power() {
        for set in drawn(1, 3, true) {
            let (bad, all): (u64, u64) = (set[..3].iter().sum(), set.iter().sum());
            assert!((all..=2 * all).contains(&(bad * 3)), "{set:?}");
        }
    }
}
