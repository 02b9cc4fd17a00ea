//! Uniform form of the operations of a rollup.

use ark_bn254::Fr;
use ark_ff::AdditiveGroup;
use pyralog_primitives::Amount;
use pyralog_primitives::rollup::RollupOperation;

use super::RollupSystem;

/// Number of bits of balances, amounts, fees and nonces. Too high: a sum of three wraps around in the
/// field of the STARK.
pub(crate) const NUMBER_BITS: usize = 62;
/// Exclusive upper bound of balances, amounts, fees and nonces.
pub const NUMBER_LIMIT: u64 = 1 << NUMBER_BITS;

/// Operation as a debit followed by a credit. Either can be zero, and then goes to account 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transition {
    pub(crate) from: u32,
    pub(crate) to: u32,
    pub(crate) amount: u64,
    pub(crate) fee: u64,
    pub(crate) nonce: u64,
    /// Set if the owner of `from` has signed the debit.
    pub(crate) is_signed: bool,
    /// Set if the debit is the whole balance.
    pub(crate) is_forced: bool,
    /// Set if `to` receives the amount.
    pub(crate) has_credit: bool,
}

impl Transition {
    /// Transition without an effect.
    pub(crate) const PADDING: Self = Self {
        from: 0,
        to: 0,
        amount: 0,
        fee: 0,
        nonce: 0,
        is_signed: false,
        is_forced: false,
        has_credit: false,
    };

    /// Converts an operation; `None` if a number or an account id is out of range.
    pub fn new(system: RollupSystem, operation: &RollupOperation) -> Option<Self> {
        let units = |amount: Amount| u64::try_from(amount.get()).ok();
        let transition = match *operation {
            RollupOperation::Deposit { to, amount } => Self {
                to: to.get(),
                amount: units(amount)?,
                has_credit: true,
                ..Self::PADDING
            },
            RollupOperation::ForcedWithdrawal { from, amount } => Self {
                from: from.get(),
                amount: units(amount)?,
                is_forced: true,
                ..Self::PADDING
            },
            RollupOperation::Transaction(transaction) => Self {
                from: transaction.from.get(),
                to: transaction.to.unwrap_or_default().get(),
                amount: units(transaction.amount)?,
                fee: units(transaction.fee)?,
                nonce: transaction.nonce.get(),
                is_signed: true,
                is_forced: false,
                has_credit: transaction.to.is_some(),
            },
        };
        let largest = transition.amount.max(transition.fee).max(transition.nonce);
        let last_account = u64::from(transition.from.max(transition.to));
        (largest < NUMBER_LIMIT && last_account >> system.tree_depth() == 0).then_some(transition)
    }

    pub(crate) const fn debit(&self) -> u64 {
        if self.is_signed || self.is_forced {
            self.amount + self.fee
        } else {
            0
        }
    }

    pub(crate) const fn credit(&self) -> u64 {
        if self.has_credit { self.amount } else { 0 }
    }

    /// Returns the fields with their widths in the circuit, in the order of [`Self::pack`].
    pub(super) fn fields(&self) -> [(u64, usize); 8] {
        let depth = RollupSystem::Snark.tree_depth();
        [
            (self.from.into(), depth),
            (self.to.into(), depth),
            (self.amount, NUMBER_BITS),
            (self.fee, NUMBER_BITS),
            (self.nonce, NUMBER_BITS),
            (self.is_signed.into(), 1),
            (self.is_forced.into(), 1),
            (self.has_credit.into(), 1),
        ]
    }

    /// Packs the transition of a SNARK rollup into 229 bits, the first field lowest.
    pub(super) fn pack(&self) -> Fr {
        let fields = self.fields().into_iter().rev();
        fields.fold(Fr::ZERO, |packed, (value, width)| {
            packed * Fr::from(1u64 << width) + Fr::from(value)
        })
    }
}
