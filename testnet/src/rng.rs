//! Seeded random numbers for tests.

use std::time::Duration;

use pyralog_seeds::{Seed, replayed_seed};
use rand_chacha::ChaCha8Rng;
use rand_core::{Rng, SeedableRng};

const DEFAULT_SEED: u64 = 1;

/// Deterministic random number generator: equal seeds give equal numbers.
#[derive(Clone, Debug)]
pub struct TestRng {
    source: ChaCha8Rng,
}

impl TestRng {
    /// Creates a generator with the seed from `PYRALOG_SEED`, or the default seed, and
    /// prints it: the test runner shows the output of failed tests.
    pub fn from_environment() -> Self {
        let seed = replayed_seed().map_or(DEFAULT_SEED, Seed::get);
        eprintln!("replay with PYRALOG_SEED={seed}");
        Self::from_seed(seed)
    }

    /// Creates a generator with this seed.
    pub fn from_seed(seed: u64) -> Self {
        let source = ChaCha8Rng::seed_from_u64(seed);
        Self { source }
    }

    /// Returns an independent generator for another task, so that the numbers do not
    /// depend on the scheduling of tasks.
    #[must_use]
    pub fn split(&mut self) -> Self {
        Self::from_seed(self.source.next_u64())
    }

    /// Returns a number below `end`, which must not be 0.
    pub fn below(&mut self, end: usize) -> usize {
        // The modulo bias of short lists against 2^64 is negligible.
        let drawn = self.source.next_u64() % end as u64;
        usize::try_from(drawn).expect("it is below a usize")
    }

    /// Returns true with probability 1 / `count`.
    pub fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    /// Returns a duration in whole milliseconds, at least `min` and below `end`.
    pub fn millis(&mut self, min: usize, end: usize) -> Duration {
        Duration::from_millis((min + self.below(end - min)) as u64)
    }
}
