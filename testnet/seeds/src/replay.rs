//! Seeds of a test, and the replay of one that failed.

use std::panic::{AssertUnwindSafe, catch_unwind};

use crate::{Seed, each_seed};

const VARIABLE: &str = "PYRALOG_SEED";

/// Returns the seed in `PYRALOG_SEED`. A test then runs only this one, and skips its checks of coverage.
pub fn replayed_seed() -> Option<Seed> {
    let parsed = std::env::var(VARIABLE).ok()?.parse();
    Some(parsed.unwrap_or_else(|error| panic!("{VARIABLE}: {error}")))
}

/// Runs the seeds below `count`, or only the [`replayed_seed`], and adds up their outcomes. If a run panics, the
/// test fails with the setting that replays it.
#[track_caller]
pub fn check_seeds<T: Default + Send, O>(
    count: u64,
    run: impl Fn(Seed) -> O + Sync,
    add: impl Fn(&mut T, O) + Sync,
) -> T {
    let (first, count) = replayed_seed().map_or((Seed::new(0), count), |seed| (seed, 1));
    let run = |seed| catch_unwind(AssertUnwindSafe(|| run(seed))).map_err(|_| seed);
    match each_seed(first, count, run, add) {
        Ok(totals) => totals,
        Err(seed) => panic!("seed {seed} failed; run this test again with {VARIABLE}={seed}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[should_panic(expected = "PYRALOG_SEED=0x11")]
    fn failure_names_its_seed() {
        check_seeds::<(), ()>(30, |seed| assert_ne!(seed.get(), 17), |(), ()| {});
    }
}
