//! Settings of the Raft engine.

use pyralog_primitives::{Address, DurationMs, Height, Round};

/// Maximum number of times that the election timeout doubles. Too low: a block that takes
/// long to build or check is never committed. Too high: after many failed terms, a split
/// vote stops the network for hours.
const DOUBLING_COUNT_MAX: u32 = 6;

/// Intervals and timeouts of an engine. They affect its speed, never its safety.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Time that a leader without transactions waits before it proposes an empty block.
    pub block_interval: DurationMs,
    /// Minimum time that a validator waits for a block that is due before it starts an
    /// election. In the first two terms it waits less than twice as long.
    pub election_timeout: DurationMs,
    /// Interval at which messages are resent. Above the election timeout, a lost message
    /// can cause an election.
    pub resend_interval: DurationMs,
}

impl Settings {
    /// Returns the election timeout of a validator in a term. It is pseudo-random, so that
    /// split votes are rare and do not repeat.
    pub(crate) fn timeout(&self, validator: Address, height: Height, term: Round) -> DurationMs {
        let doublings = term.get().saturating_sub(1).min(DOUBLING_COUNT_MAX);
        let least = self.election_timeout.get().saturating_mul(1 << doublings);
        let address = validator.as_bytes().iter().copied().map(u64::from);
        let words = address.chain([height.get(), u64::from(term.get())]);
        let random = words.fold(0, |state, word| split_mix(state ^ word));
        DurationMs::new(least.saturating_add(random % least.max(1)))
    }
}

/// Returns the output of the `SplitMix64` generator for a state.
const fn split_mix(state: u64) -> u64 {
    let mixed = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
    let mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::SecretKey;

    use super::*;

    const SETTINGS: Settings = Settings {
        block_interval: DurationMs::new(5000),
        election_timeout: DurationMs::new(1000),
        resend_interval: DurationMs::new(500),
    };

    fn timeouts(seed: u8, term: u32) -> Vec<u64> {
        let address = SecretKey::from_seed(&[seed; 32]).public_key().address();
        let at = |height| SETTINGS.timeout(address, Height::new(height), Round::new(term));
        (1..=1000).map(|height| at(height).get()).collect()
    }

    #[test]
    fn timeout_doubles_from_the_third_term_up_to_a_limit() {
        for (term, least) in [
            (0, 1000),
            (1, 1000),
            (2, 2000),
            (7, 64_000),
            (u32::MAX, 64_000),
        ] {
            let range = least..2 * least;
            assert!(
                timeouts(1, term).iter().all(|one| range.contains(one)),
                "{term}"
            );
        }
    }

    #[test]
    fn each_validator_times_out_first_about_equally_often() {
        let pairs = timeouts(1, 0).into_iter().zip(timeouts(2, 0));
        let first_count = pairs.filter(|(one, other)| one < other).count();
        assert!((450..550).contains(&first_count), "{first_count}");
        assert_ne!(timeouts(1, 0), timeouts(1, 1));
    }
}
