//! Difficulty adjustment: the target of a mined block follows from the header of its parent.
//!
//! Timestamps of a chain increase strictly. So neither rule has Bitcoin's time-warp attack, in which the
//! first block of a period is dated before the last block of the previous one.

use num_bigint::BigUint;
use pyralog_genesis::{Mining, Retarget};
use pyralog_primitives::mining::{RetargetBase, Target, WorkSeal};
use pyralog_primitives::{DurationMs, Height, TimestampMs, WorkNonce};

/// Mined block whose child needs a target.
#[derive(Clone, Copy, Debug)]
pub struct MinedParent {
    /// Height of the block.
    pub height: Height,
    /// Timestamp of the block.
    pub time: TimestampMs,
    /// Seal of the block.
    pub seal: WorkSeal,
}

/// Returns the seal, with a zero nonce, that a block of this height and time must have. `parent` is `None`
/// if the previous block is not mined.
pub fn next_seal(
    mining: &Mining,
    parent: Option<MinedParent>,
    height: Height,
    time: TimestampMs,
) -> WorkSeal {
    let target_max = mining.target_max();
    let seal = |target, base: Option<RetargetBase>| WorkSeal {
        target,
        base: base.unwrap_or(RetargetBase {
            height,
            time,
            target,
        }),
        nonce: WorkNonce::new(0),
    };
    let Some(parent) = parent else {
        return seal(target_max, None);
    };
    let base = parent.seal.base;
    let elapsed = DurationMs::new(parent.time.get().saturating_sub(base.time.get()));
    let count = parent.height.get().saturating_sub(base.height.get());
    let duration_of =
        |blocks: u64| DurationMs::new(blocks.saturating_mul(mining.mining_interval.get()));
    let period = duration_of(mining.retarget_blocks.get());
    match mining.retarget {
        Retarget::Asert => {
            let delay = i128::from(elapsed.get()) - i128::from(duration_of(count).get());
            match asert(base.target, delay, period) {
                Some(target) if !target.is_easier_than(target_max) => seal(target, Some(base)),
                // A new base forgets the delay, which miners could otherwise make up at the lowest difficulty.
                _ => WorkSeal {
                    base: RetargetBase {
                        height: parent.height,
                        time: parent.time,
                        target: target_max,
                    },
                    ..seal(target_max, None)
                },
            }
        }
        Retarget::Bitcoin if count + 1 < mining.retarget_blocks.get() => {
            seal(base.target, Some(base))
        }
        Retarget::Bitcoin => seal(bitcoin(base.target, elapsed, period, target_max), None),
    }
}

/// Returns `base × 2^(delay ÷ half_life)` in the fixed-point arithmetic of `aserti3-2d`, and at least 1;
/// `None` if it has more than 256 bits. `delay_ms` is the time that the chain is behind its schedule.
pub fn asert(base: Target, delay_ms: i128, half_life: DurationMs) -> Option<Target> {
    let exponent = delay_ms * 0x1_0000 / i128::from(half_life.get());
    let (shifts, fraction) = (exponent >> 16, (exponent & 0xffff).unsigned_abs());
    // A cubic approximation of 2^fraction, with an error below 0.013 %.
    let polynomial =
        195_766_423_245_049 * fraction + 971_821_376 * fraction.pow(2) + 5_127 * fraction.pow(3);
    let scaled = to_number(base) * (0x1_0000 + ((polynomial + (1 << 47)) >> 48));
    let shifts = (shifts - 16).clamp(-512, 512);
    let target = if shifts < 0 {
        scaled >> shifts.unsigned_abs()
    } else {
        scaled << shifts
    };
    to_target(&target.max(1u8.into()))
}

/// Returns the target of the next period by Bitcoin's rule, given the time between the first and the last
/// block of the period that ends.
pub fn bitcoin(
    last: Target,
    elapsed: DurationMs,
    period: DurationMs,
    target_max: Target,
) -> Target {
    let elapsed = elapsed.get().clamp(period.get() / 4, period.get() * 4);
    let target = to_target(&(to_number(last) * elapsed / period.get()).max(1u8.into()));
    target
        .filter(|target| !target.is_easier_than(target_max))
        .unwrap_or(target_max)
}

fn to_number(target: Target) -> BigUint {
    BigUint::from_bytes_be(&target.to_bytes())
}

fn to_target(number: &BigUint) -> Option<Target> {
    let (digits, mut bytes) = (number.to_bytes_be(), [0; 32]);
    bytes[32usize.checked_sub(digits.len())?..].copy_from_slice(&digits);
    Some(Target::from_bytes(&bytes))
}
