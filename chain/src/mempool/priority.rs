//! Transaction priority: the proposer's tip per unit of cost, plus the sender's proof of work.

use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{Amount, ByteCount, Compute};
use pyralog_work::{Puzzle, Seed, Target, TargetError};

use crate::fees::signed_size;

/// Number of fractional bits. Too low: small tips of large transactions have equal
/// priority.
const FRACTION_BITS: u32 = 32;

/// Binary logarithm of the hashes per unit of cost that count as no effort. Too low: trivial work
/// overtakes and evicts all transactions without a tip.
const EFFORT_FLOOR_BITS: u32 = 8;

/// Tip per unit of cost, in 2⁻³² of the smallest token unit, rounded down. A unit of cost
/// is a byte or a unit of compute. The effort of a proof of work is added to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Priority(u128);

impl Priority {
    /// Creates a priority from a number of 2⁻³² parts of the smallest token unit.
    pub const fn new(raw: u128) -> Self {
        Self(raw)
    }

    /// Returns the raw number.
    pub const fn get(self) -> u128 {
        self.0
    }

    /// Returns the priority of a transaction with this tip. Above 2⁹⁶ per unit, all
    /// priorities are equal.
    pub(super) fn of(tip: Amount, units: CostUnits) -> Self {
        let (whole, rest) = (tip.get() / units.0, tip.get() % units.0);
        if whole >> (u128::BITS - FRACTION_BITS) != 0 {
            return Self(u128::MAX);
        }
        // The remainder is less than the number of units, which is below 2⁶⁵.
        Self((whole << FRACTION_BITS) | ((rest << FRACTION_BITS) / units.0))
    }

    /// Adds the effort of a transaction: the zero bits of its proof of work above the minimum.
    pub(super) fn with_work(self, body: &TransactionBody, units: CostUnits) -> Self {
        let Some(nonce) = body.work else {
            return self;
        };
        let bits = Seed::of_transaction(body).zero_bits(nonce);
        let effort = bits.saturating_sub(units.zero_bits_min());
        Self(self.0.saturating_add(effort.into()))
    }

    /// Returns the minimum tip with a higher priority than this, or the largest amount if
    /// there is none.
    pub(super) fn tip_above(self, units: CostUnits) -> Amount {
        let Some(above) = self.0.checked_add(1) else {
            return Amount::MAX;
        };
        let fraction = above & ((1 << FRACTION_BITS) - 1);
        let part = (fraction * units.0).div_ceil(1 << FRACTION_BITS);
        let tip = (above >> FRACTION_BITS)
            .checked_mul(units.0)
            .and_then(|whole| whole.checked_add(part));
        tip.map_or(Amount::MAX, Amount::new)
    }
}

/// Returns the puzzle whose solution gives a transaction at least this effort. `body.work` must have a
/// placeholder, because the size of the transaction counts.
pub fn work_puzzle(body: &TransactionBody, effort: u8) -> Result<Puzzle, TargetError> {
    let units = CostUnits::of(signed_size(body), body.compute_max);
    let target = Target::from_zero_bits(units.zero_bits_min() + u32::from(effort))?;
    Ok(Puzzle::new(Seed::of_transaction(body), target))
}

/// Sum of bytes and compute units, as counted by the fee.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CostUnits(u128);

impl CostUnits {
    pub(super) const ONE: Self = Self(1);

    /// Returns the cost units of a transaction. They are never zero, because a
    /// transaction has bytes.
    pub(super) fn of(bytes: ByteCount, compute_max: Compute) -> Self {
        Self((u128::from(bytes.get()) + u128::from(compute_max.get())).max(1))
    }

    /// Returns the zero bits of a proof of work with no effort.
    fn zero_bits_min(self) -> u32 {
        self.0.ilog2() + EFFORT_FLOOR_BITS
    }

    /// Returns the highest base fee at which `fee_max` covers the maximum fee and the
    /// tip.
    pub(super) fn base_fee_limit(self, fee_max: Amount, tip: Amount) -> Amount {
        Amount::new(fee_max.get().saturating_sub(tip.get()) / self.0)
    }
}

#[cfg(test)]
mod tests {
    use rand_chacha::ChaCha8Rng;
    use rand_core::{Rng, SeedableRng};

    use super::*;
    use crate::fees::fee;

    fn units(bytes: u64, compute: u64) -> CostUnits {
        CostUnits::of(ByteCount::new(bytes), Compute::new(compute))
    }

    #[test]
    fn priority_is_tip_per_unit() {
        let cost = units(300, 700);
        assert_eq!(Priority::of(Amount::ZERO, cost), Priority::new(0));
        assert_eq!(
            Priority::of(Amount::new(1000), cost),
            Priority::new(1 << 32)
        );
        assert_eq!(
            Priority::of(Amount::new(1500), cost),
            Priority::new(3 << 31)
        );
        assert_eq!(
            Priority::of(Amount::MAX, units(1, 0)),
            Priority::new(u128::MAX)
        );
        let last_exact = Amount::new((1 << 96) - 1);
        assert_eq!(
            Priority::of(last_exact, units(1, 0)),
            Priority::new(last_exact.get() << 32)
        );
    }

    /// Returns a random number of any magnitude below 2 to the power of `bits`.
    fn random_number(rng: &mut ChaCha8Rng, bits: u32) -> u128 {
        let (high, low) = (rng.next_u64(), rng.next_u64());
        let kept = 1 + u32::try_from(rng.next_u64() % u64::from(bits)).unwrap();
        ((u128::from(high) << 64) | u128::from(low)) >> (128 - kept)
    }

    fn random_units(rng: &mut ChaCha8Rng) -> (u64, u64) {
        let compute = u64::try_from(random_number(rng, 64)).unwrap();
        (1 + rng.next_u64() % (1 << 20), compute)
    }

    #[test]
    fn tip_above_returns_minimum_higher_tip() {
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        for _ in 0..20_000 {
            let (bytes, compute) = random_units(&mut rng);
            let cost = units(bytes, compute);
            let tip = Amount::new(random_number(&mut rng, 90));
            let priority = Priority::of(tip, cost);
            let above = priority.tip_above(cost);
            assert!(Priority::of(above, cost) > priority, "{tip} {cost:?}");
            let below = Amount::new(above.get() - 1);
            assert!(Priority::of(below, cost) <= priority, "{tip} {cost:?}");
        }
    }

    #[test]
    fn base_fee_limit_is_highest_covered_base_fee() {
        let mut rng = ChaCha8Rng::seed_from_u64(2);
        for _ in 0..20_000 {
            let (bytes, compute) = random_units(&mut rng);
            // Reduced so that the next base fee does not overflow.
            let compute = compute >> 32;
            let fee_max = Amount::new(random_number(&mut rng, 90));
            let tip = Amount::new(random_number(&mut rng, 90).min(fee_max.get()));
            let limit = units(bytes, compute).base_fee_limit(fee_max, tip).get();
            let worst = |base| {
                let base = Amount::new(base);
                fee(base, ByteCount::new(bytes), Compute::new(compute), tip).unwrap()
            };
            assert!(worst(limit) <= fee_max && worst(limit + 1) > fee_max);
        }
    }
}
