//! The rules that adjust the difficulty.

use pyralog_forks::retarget::{MinedParent, asert, bitcoin, next_seal};
use pyralog_genesis::{ConsensusKind, Mining};
use pyralog_primitives::mining::Target;
use pyralog_primitives::{DurationMs, Height, TimestampMs};

use crate::fixtures::{Random, consensus};

const ASERT: u64 = 0;
const BITCOIN: u64 = 1;
const INTERVAL: u64 = 10_000;
const PERIOD: u64 = 288;
const DIFFICULTY_MIN: u64 = 1_000_000;

/// The four cases of `pow_tests.cpp` in Bitcoin Core: times of the first and the last block of a period.
#[test]
fn bitcoin_rule_matches_bitcoin_core() {
    let (period, limit) = (
        DurationMs::new(14 * 24 * 3_600_000),
        Target::from_bits(0x1d00_ffff),
    );
    for (first, last, bits, expected) in [
        (1_261_130_161u64, 1_262_152_739u64, 0x1d00_ffff, 0x1d00_d86a),
        (1_231_006_505, 1_233_061_996, 0x1d00_ffff, 0x1d00_ffff),
        (1_279_008_237, 1_279_297_671, 0x1c05_a3f4, 0x1c01_68fd),
        (1_263_163_443, 1_269_211_443, 0x1c38_7f6f, 0x1d00_e1fd),
    ] {
        let elapsed = DurationMs::new((last - first) * 1_000);
        assert_eq!(
            bitcoin(Target::from_bits(bits), elapsed, period, limit).bits(),
            expected
        );
    }
}

#[test]
fn asert_follows_the_exponential_function() {
    let (base, half_life) = (Target::from_bits(0x1b04_0000), DurationMs::new(172_800_000));
    let after = |delay: i128| asert(base, delay, half_life);
    assert_eq!(after(0), Some(base));
    assert_eq!(after(172_800_000), Some(Target::from_bits(0x1b08_0000)));
    assert_eq!(after(-172_800_000), Some(Target::from_bits(0x1b02_0000)));
    assert_eq!(after(u64::MAX.into()), None);
    assert_eq!(
        after(-i128::from(u64::MAX)),
        Some(Target::from_bits(0x0101_0000))
    );
    for delay in (-1_000_000_000i64..1_000_000_000).step_by(999_983) {
        let ratio =
            base.difficulty().get() as f64 / after(delay.into()).unwrap().difficulty().get() as f64;
        let exact = (delay as f64 / half_life.get() as f64).exp2();
        assert!(
            (ratio / exact - 1.0).abs() < 0.000_17,
            "{delay}: {ratio}, {exact}"
        );
    }
}

/// A chain whose blocks take the time that their difficulty needs.
struct Chain {
    mining: Mining,
    tip: Option<MinedParent>,
    random: Random,
}

impl Chain {
    fn new(retarget: u64, seed: u64) -> Self {
        let values = [("retarget", retarget), ("difficulty_min", DIFFICULTY_MIN)];
        let mining = *consensus(ConsensusKind::Pow, &values).mining().unwrap();
        assert_eq!(
            (mining.mining_interval.get(), mining.retarget_blocks.get()),
            (INTERVAL, PERIOD)
        );
        Self {
            mining,
            tip: None,
            random: Random::new(seed),
        }
    }

    fn time(&self) -> u64 {
        self.tip.map_or(0, |tip| tip.time.get())
    }

    /// Appends a block whose timestamp follows from its difficulty, and returns that.
    fn append(&mut self, duration_of: impl FnOnce(&mut Random, f64) -> u64) -> f64 {
        let height = Height::new(self.tip.map_or(1, |tip| tip.height.get() + 1));
        let seal_at = |time| next_seal(&self.mining, self.tip, height, TimestampMs::new(time));
        let difficulty = seal_at(0).target.difficulty().get() as f64;
        let time = self.time() + duration_of(&mut self.random, difficulty);
        self.tip = Some(MinedParent {
            height,
            time: TimestampMs::new(time),
            seal: seal_at(time),
        });
        difficulty
    }

    /// Mines with a rate in hashes per interval until the difficulty is within 25 % of it. Returns the blocks.
    fn blocks_until_absorbed(&mut self, rate: f64) -> u64 {
        (1..100 * PERIOD)
            .find(|_| (0.8..1.25).contains(&(self.mine(rate) / rate)))
            .unwrap()
    }

    fn mine(&mut self, rate: f64) -> f64 {
        self.append(|random, difficulty| random.waiting_time(difficulty / rate * INTERVAL as f64))
    }
}

/// The limits are those in the specification, in half-lives or periods.
#[test]
fn steps_of_the_hash_rate_are_absorbed() {
    for (retarget, up_max, down_max) in [(ASERT, 6.5, 3.0), (BITCOIN, 3.0, 3.0)] {
        let (mut up, mut down) = (0, 0);
        for seed in 0..20 {
            let (mut chain, rate) = (Chain::new(retarget, seed), 100.0 * DIFFICULTY_MIN as f64);
            chain.blocks_until_absorbed(rate);
            up = up.max(chain.blocks_until_absorbed(10.0 * rate));
            let start = (0..5 * PERIOD + 37 * seed)
                .map(|_| (chain.mine(10.0 * rate), chain.time()))
                .last()
                .unwrap()
                .1;
            (0..10 * PERIOD).for_each(|_| _ = chain.mine(10.0 * rate));
            let mean = (chain.time() - start) as f64 / (10 * PERIOD * INTERVAL) as f64;
            assert!(
                (0.96..1.04).contains(&mean),
                "rule {retarget}: the mean interval is {mean}"
            );
            down = down.max(chain.blocks_until_absorbed(rate));
        }
        println!("rule {retarget}: ×10 takes at most {up} blocks, ÷10 at most {down}");
        assert!(up as f64 <= up_max * PERIOD as f64 && down as f64 <= down_max * PERIOD as f64);
    }
}

/// The attack dates all blocks as early as it can, but the last one of a period at the true time. It needs
/// the next block to go back in time, which the header rules refuse.
#[test]
fn time_warp_with_increasing_timestamps_does_not_lower_the_difficulty() {
    for retarget in [ASERT, BITCOIN] {
        let (mut chain, rate) = (Chain::new(retarget, 0), 100.0 * DIFFICULTY_MIN as f64);
        (0..20 * PERIOD).for_each(|_| _ = chain.mine(rate));
        let (start, mut now) = (chain.time(), chain.time());
        for number in 1..=20 * PERIOD {
            let last = chain.time();
            chain.append(|random, difficulty| {
                now += random.waiting_time(difficulty / rate * INTERVAL as f64);
                if number % PERIOD == 0 { now - last } else { 1 }
            });
        }
        assert!(now - start > 19 * PERIOD * INTERVAL, "rule {retarget}");
    }
}

#[test]
fn pause_at_the_lowest_difficulty_earns_no_cheap_blocks() {
    let (mut chain, rate) = (Chain::new(ASERT, 0), 10.0 * DIFFICULTY_MIN as f64);
    chain.mine(rate);
    chain.append(|_, _| 1_000_000 * INTERVAL);
    assert!(chain.blocks_until_absorbed(rate) < 7 * PERIOD);
}
