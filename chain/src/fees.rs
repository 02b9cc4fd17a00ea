//! Computes transaction fees and the base fee of the next block.
//!
//! ```text
//! fee = base fee × (bytes + compute used) + tip
//! ```
//!
//! The base fee is burned, the tip goes to the proposer. The sender sets `fee_max`, which
//! must cover the worst case, so an included transaction can always pay its fee.

use pyralog_genesis::{BLOCK_OVERHEAD_BYTES, Parameters};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{Amount, ByteCount, Compute, Signature};

/// Divisor that limits the base fee change to 1/8 per block: two full blocks in a row
/// raise it by about a quarter. Larger steps: the price of the next block is
/// unpredictable. Smaller steps: a full network stays full.
const BASE_FEE_CHANGE_DIVISOR: u128 = 8;

/// Maximum base fee. It is unaffordable in practice, and prevents an overflow after some
/// hundred full blocks.
const BASE_FEE_MAX: Amount = Amount::new(1 << 80);

/// Returns the fee of a transaction of this size, or `None` on overflow.
pub fn fee(base: Amount, bytes: ByteCount, compute: Compute, tip: Amount) -> Option<Amount> {
    let units = u128::from(bytes.get()) + u128::from(compute.get());
    let burned = base.get().checked_mul(units)?;
    Amount::new(burned).checked_add(tip)
}

/// Returns the maximum fee of a transaction of this size at this base fee, or `None` on
/// overflow.
pub fn worst_fee(body: &TransactionBody, bytes: ByteCount, base: Amount) -> Option<Amount> {
    fee(base, bytes, body.compute_max, body.tip)
}

/// Factor by which the base fee may rise before a transaction with the default limit can no longer
/// pay it. The base fee rises by at most an eighth per block, so a factor of 2 allows five full
/// blocks in a row. Too low: on a busy network, the base fee soon exceeds the signed limit. Too high:
/// more of the account's balance is reserved until the transaction is final.
const BASE_FEE_MARGIN: u128 = 2;

/// Returns the size of a transaction with its signature. Numbers have a fixed width, so the size does not
/// depend on their values.
pub fn signed_size(body: &TransactionBody) -> ByteCount {
    let bytes = body.encode().len() + Signature::BYTES;
    ByteCount::new(bytes as u64)
}

/// Maximum tip that a client offers unasked: 0.01 tokens. Too low: clients lose a busy block to each other. Too high:
/// the node of a validator robs its clients by its suggestions.
const DEFAULT_TIP_MAX: Amount = Amount::new(Amount::UNITS_PER_TOKEN / 100);

/// Returns the default tip of an unsigned transaction, for the price per byte and per unit of compute that a node suggests.
pub fn default_tip(body: &TransactionBody, price: Amount) -> Amount {
    fee(price, signed_size(body), body.compute_max, Amount::ZERO)
        .map_or(DEFAULT_TIP_MAX, |tip| tip.min(DEFAULT_TIP_MAX))
}

/// Returns the default for `fee_max` of an unsigned transaction, or `None` on overflow.
pub fn fee_limit(body: &TransactionBody, base: Amount) -> Option<Amount> {
    let base = Amount::new(base.get().saturating_mul(BASE_FEE_MARGIN));
    worst_fee(body, signed_size(body), base)
}

/// Bytes and compute used by a block.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Total size of the transactions.
    pub bytes: ByteCount,
    /// Total compute used by the transactions.
    pub compute: Compute,
}

impl Usage {
    /// Returns the limits for the transactions of one block.
    pub fn block_capacity(parameters: &Parameters) -> Self {
        let (block, around) = (parameters.block_bytes_max, BLOCK_OVERHEAD_BYTES);
        Self {
            bytes: ByteCount::new(block.get().saturating_sub(around.get())),
            compute: parameters.block_compute_max,
        }
    }

    /// Adds the usage of one transaction.
    #[must_use]
    pub fn plus(self, bytes: ByteCount, compute: Compute) -> Self {
        Self {
            bytes: ByteCount::new(self.bytes.get().saturating_add(bytes.get())),
            compute: Compute::new(self.compute.get().saturating_add(compute.get())),
        }
    }

    /// Returns the capacity that remains after `used`.
    #[must_use]
    pub fn minus(self, used: Self) -> Self {
        Self {
            bytes: ByteCount::new(self.bytes.get().saturating_sub(used.bytes.get())),
            compute: Compute::new(self.compute.get().saturating_sub(used.compute.get())),
        }
    }
}

/// Returns the base fee of the next block. It changes by at most 1/8, toward blocks that
/// are half full. The scarcer resource counts: bytes or compute.
pub fn next_base_fee(base: Amount, used: Usage, parameters: &Parameters) -> Amount {
    let room = Usage::block_capacity(parameters);
    let bytes = per_mille(used.bytes.get(), room.bytes.get());
    let compute = per_mille(used.compute.get(), room.compute.get());
    let full = bytes.max(compute);
    let step = |distance: u128| {
        (base.get() * distance / TARGET_USAGE_PER_MILLE / BASE_FEE_CHANGE_DIVISOR).max(1)
    };
    let next = match full.checked_sub(TARGET_USAGE_PER_MILLE) {
        Some(0) => base.get(),
        Some(above) => base.get() + step(above),
        None => base
            .get()
            .saturating_sub(step(TARGET_USAGE_PER_MILLE - full)),
    };
    Amount::new(next).clamp(parameters.base_fee_min, BASE_FEE_MAX)
}

/// Target usage of a block, in thousandths.
const TARGET_USAGE_PER_MILLE: u128 = 500;

fn per_mille(used: u64, room: u64) -> u128 {
    (u128::from(used) * 1000 / u128::from(room.max(1))).min(1000)
}

/// Unwraps a sum or difference of amounts that are parts of the total supply.
pub(crate) fn expect_within_supply(amount: Option<Amount>) -> Amount {
    amount.expect("all balances together are the supply, which fits: genesis checks it")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the next base fee after a block with this usage of bytes and compute, in
    /// thousandths.
    fn base_fee_after(base: u128, bytes: u64, compute: u64) -> u128 {
        let parameters = Parameters::default();
        let room = Usage::block_capacity(&parameters);
        // Rounded up, so that the usage is not below the requested thousandth.
        let share = |room: u64, thousandths: u64| (room * thousandths).div_ceil(1000);
        let used = Usage {
            bytes: ByteCount::new(share(room.bytes.get(), bytes)),
            compute: Compute::new(share(room.compute.get(), compute)),
        };
        next_base_fee(Amount::new(base), used, &parameters).get()
    }

    #[test]
    fn base_fee_follows_scarcer_of_bytes_and_compute() {
        assert_eq!(base_fee_after(8000, 500, 500), 8000);
        assert_eq!(base_fee_after(8000, 500, 0), 8000);
        assert_eq!(base_fee_after(8000, 1000, 0), 9000);
        assert_eq!(base_fee_after(8000, 0, 1000), 9000);
        assert_eq!(base_fee_after(8000, 1000, 1000), 9000);
        assert_eq!(base_fee_after(8000, 0, 0), 7000);
        assert_eq!(base_fee_after(8000, 750, 100), 8500);
        assert_eq!(base_fee_after(8000, 250, 100), 7500);
    }

    #[test]
    fn base_fee_always_changes_and_stays_within_limits() {
        assert_eq!(
            base_fee_after(11, 501, 0),
            12,
            "an eighth of little is at least one"
        );
        assert_eq!(base_fee_after(12, 499, 0), 11);
        assert_eq!(base_fee_after(10, 0, 0), 10, "the least of the parameters");
        let max = BASE_FEE_MAX.get();
        assert_eq!(base_fee_after(max - 1, 1000, 0), max);
        assert_eq!(base_fee_after(max, 1000, 0), max);
    }

    #[test]
    fn fee_margin_covers_five_full_blocks() {
        let mut base = 8u128.pow(6);
        let covered = base * BASE_FEE_MARGIN;
        for full_blocks in 1..=6 {
            base += base / BASE_FEE_CHANGE_DIVISOR;
            assert_eq!(base <= covered, full_blocks <= 5, "{full_blocks}");
        }
    }

    #[test]
    fn fee_overflow_returns_none() {
        let (bytes, compute) = (ByteCount::new(u64::MAX), Compute::new(u64::MAX));
        let most = fee(BASE_FEE_MAX, bytes, compute, Amount::ZERO);
        assert_eq!(most, None);
        let fits = fee(Amount::new(1 << 62), bytes, compute, Amount::ZERO);
        assert!(fits.is_some());
        let with_tip = fee(Amount::new(1), bytes, compute, Amount::MAX);
        assert_eq!(with_tip, None);
    }
}
