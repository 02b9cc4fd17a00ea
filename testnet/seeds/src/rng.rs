//! Random number generator.

use std::ops::{Bound, RangeBounds};

use crate::Seed;

/// Random number generator: `SplitMix64`.
#[derive(Clone, Debug)]
pub struct Rng(u64);

impl Rng {
    /// Creates the generator of a seed.
    pub const fn new(seed: Seed) -> Self {
        Self(seed.get())
    }

    /// Returns any number.
    pub const fn next_u64(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let word = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let word = (word ^ (word >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        word ^ (word >> 31)
    }

    /// Returns a number below `end`, or 0 if `end` is 0.
    pub fn below(&mut self, end: u64) -> u64 {
        // Use the upper half of the product, whose distribution is almost uniform.
        let product = u128::from(self.next_u64()) * u128::from(end);
        u64::try_from(product >> 64).expect("the upper half of 128 bits is 64")
    }

    /// Returns a number in a range of the form `a..b` or `a..=b`.
    pub fn within(&mut self, range: impl RangeBounds<u64>) -> u64 {
        match (range.start_bound(), range.end_bound()) {
            (Bound::Included(first), Bound::Excluded(end)) => first + self.below(end - first),
            (Bound::Included(first), Bound::Included(last)) => first + self.below(last - first + 1),
            _ => panic!("the range needs a start and an end"),
        }
    }

    /// Returns an index into a list of `count` items, or 0 if it is empty.
    pub fn index(&mut self, count: usize) -> usize {
        usize::try_from(self.below(count as u64)).expect("it is below a usize")
    }

    /// Returns an item of a list, which must not be empty.
    pub fn pick<'a, T>(&mut self, list: &'a [T]) -> &'a T {
        &list[self.index(list.len())]
    }

    /// Returns one of the items, each with a probability in proportion to its weight.
    pub fn weighted<T: Copy>(&mut self, items: &[(T, usize)]) -> T {
        let mut rest = self.index(items.iter().map(|(_, weight)| weight).sum());
        for &(item, weight) in items {
            if rest < weight {
                return item;
            }
            rest -= weight;
        }
        panic!("no item has a weight");
    }

    /// Returns `true` with a probability in percent.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.below(100) < percent
    }

    /// Returns `true` with the probability 1 / `count`.
    pub fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// Puts a list in a random order.
    pub fn shuffle<T>(&mut self, list: &mut [T]) {
        for end in (1..list.len()).rev() {
            list.swap(end, self.index(end + 1));
        }
    }

    /// Returns random bytes.
    pub fn bytes(&mut self, length: usize) -> Vec<u8> {
        let words = std::iter::repeat_with(|| self.next_u64().to_le_bytes());
        words.flatten().take(length).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn numbers_match_the_reference_implementation() {
        let mut rng = Rng::new(Seed::new(0));
        assert_eq!(rng.next_u64(), 0xe220_a839_7b1d_cdaf);
        assert_eq!(rng.next_u64(), 0x6e78_9e6a_a1b9_65f4);
    }

    #[test]
    fn range_includes_its_end_only_if_it_is_inclusive() {
        let mut rng = Rng::new(Seed::new(1));
        let open: BTreeSet<_> = (0..100).map(|_| rng.within(3..5)).collect();
        let closed: BTreeSet<_> = (0..100).map(|_| rng.within(3..=5)).collect();
        assert_eq!((open, closed), ([3, 4].into(), [3, 4, 5].into()));
    }

    #[test]
    fn numbers_are_spread_over_their_range() {
        let mut rng = Rng::new(Seed::new(7));
        let mut seen = [0; 6];
        for _ in 0..600 {
            seen[rng.index(6)] += 1;
        }
        assert!(
            seen.iter().all(|count| (50..150).contains(count)),
            "{seen:?}"
        );
        let mut list = [0, 1, 2, 3, 4, 5];
        rng.shuffle(&mut list);
        list.sort_unstable();
        assert_eq!(list, [0, 1, 2, 3, 4, 5]);
    }
}
