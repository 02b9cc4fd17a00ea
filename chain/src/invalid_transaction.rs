//! Reasons why a transaction is invalid in a block.

use pyralog_genesis::Parameters;
use pyralog_primitives::state::AccountState;
use pyralog_primitives::transaction::{TransactionBody, TransactionError};
use pyralog_primitives::{Amount, ByteCount, Compute, Height, Nonce};

use crate::compute::compute_min;
use crate::fees::worst_fee;
use crate::shielded::InvalidShielded;
use crate::write_size::BLOCK_WRITE_BYTES_MAX;

/// Reason why a transaction is invalid in the next block. It changes nothing and pays no
/// fee; a block that includes it is invalid.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidTransaction {
    /// The transaction is malformed, regardless of the state.
    #[error(transparent)]
    Malformed(#[from] TransactionError),
    /// The transaction exceeds the size limit of this network.
    #[error("the transaction is too large: {bytes} bytes, the limit is {max}")]
    TooLarge {
        /// Size of the transaction.
        bytes: ByteCount,
        /// Maximum size allowed by the parameters.
        max: ByteCount,
    },
    /// The transaction has expired.
    #[error(
        "the transaction expired: it is valid until height {valid_until}, the next block has \
         height {height}"
    )]
    Expired {
        /// Last height at which it is valid.
        valid_until: Height,
        /// Height of the block.
        height: Height,
    },
    /// The expiry height is too far in the future.
    #[error("valid_until is too far ahead: {valid_until}, the maximum is now {max}")]
    ValidTooLong {
        /// Last height at which it is valid.
        valid_until: Height,
        /// Maximum expiry height.
        max: Height,
    },
    /// The nonce is too low: the chain already includes a transaction of this sender with
    /// this nonce.
    #[error("nonce too low: {nonce}, the next nonce is {next}")]
    NonceTooLow {
        /// Nonce of the transaction.
        nonce: Nonce,
        /// Next nonce of the account.
        next: Nonce,
    },
    /// The nonce is too high: earlier transactions of the sender are missing.
    #[error("nonce too high: {nonce}, the next nonce is {next}")]
    NonceAhead {
        /// Nonce of the transaction.
        nonce: Nonce,
        /// Next nonce of the account.
        next: Nonce,
    },
    /// `fee_max` does not cover the maximum fee.
    #[error(
        "fee_max is too low: {fee_max}, at a base fee of {base_fee} it must be at least {needed}"
    )]
    FeeTooLow {
        /// Maximum fee that the sender pays.
        fee_max: Amount,
        /// Maximum fee of the transaction; the largest amount on overflow.
        needed: Amount,
        /// Base fee of the block.
        base_fee: Amount,
    },
    /// The balance does not cover `fee_max`.
    #[error("insufficient balance: the account has {balance}, fee_max is {fee_max}")]
    CannotPay {
        /// Balance of the account.
        balance: Amount,
        /// Maximum fee that the sender pays.
        fee_max: Amount,
    },
    /// `compute_max` is below the cost of an empty transaction, or of a shielded one.
    #[error("compute_max is too low: {given}, the minimum is {min}")]
    TooLittleCompute {
        /// `compute_max` of the transaction.
        given: Compute,
        /// Minimum compute of a transaction.
        min: Compute,
    },
    /// `compute_max` exceeds the remaining compute of the block.
    #[error("not enough compute left in the block: compute_max is {given}, {left} is left")]
    NoComputeLeft {
        /// `compute_max` of the transaction.
        given: Compute,
        /// Remaining compute of the block.
        left: Compute,
    },
    /// The transaction exceeds the remaining size of the block.
    #[error(
        "not enough space left in the block: the transaction has {bytes} bytes, {left} are left"
    )]
    NoRoomLeft {
        /// Size of the transaction.
        bytes: ByteCount,
        /// Remaining bytes of the block.
        left: ByteCount,
    },
    /// The block would exceed the limit of written bytes.
    #[error(
        "the block would write too much: {needed} bytes with this transaction, the limit is \
         {BLOCK_WRITE_BYTES_MAX}"
    )]
    TooManyWrites {
        /// Bytes that the block would write.
        needed: ByteCount,
    },
    /// The block has the maximum number of transactions of this sender.
    #[error("rate limit reached: an account may send {max} transactions per block")]
    RateLimited {
        /// The limit.
        max: u64,
    },
    /// The transaction breaks a rule of the shielded pool.
    #[error(transparent)]
    Shielded(#[from] InvalidShielded),
}

impl InvalidTransaction {
    /// Returns the machine-readable reason. It never changes its meaning.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Malformed(TransactionError::WrongNetwork { .. }) => "wrong_network",
            Self::Malformed(TransactionError::NoAction) => "no_action",
            Self::Malformed(TransactionError::ProofNotAlone) => "proof_not_alone",
            Self::Malformed(TransactionError::TooLong { .. }) | Self::TooLarge { .. } => {
                "too_large"
            }
            Self::Malformed(TransactionError::TipAboveFee { .. }) => "tip_above_fee",
            Self::Malformed(TransactionError::WeakSender(_)) => "weak_key",
            Self::Malformed(TransactionError::BadSignature(_)) => "bad_signature",
            Self::Expired { .. } => "expired",
            Self::ValidTooLong { .. } => "valid_too_long",
            Self::NonceTooLow { .. } => "nonce_too_low",
            Self::NonceAhead { .. } => "nonce_ahead",
            Self::FeeTooLow { .. } => "fee_too_low",
            Self::CannotPay { .. } => "cannot_pay",
            Self::TooLittleCompute { .. } => "too_little_compute",
            Self::NoComputeLeft { .. } => "no_compute_left",
            Self::NoRoomLeft { .. } => "no_room_left",
            Self::TooManyWrites { .. } => "too_many_writes",
            Self::RateLimited { .. } => "rate_limited",
            Self::Shielded(invalid) => invalid.reason(),
        }
    }
}

/// Block conditions that a transaction must satisfy.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Conditions<'a> {
    pub(crate) parameters: &'a Parameters,
    pub(crate) height: Height,
    pub(crate) base_fee: Amount,
}

impl Conditions<'_> {
    /// Checks that a transaction of this size can be the next one of its sender. Returns
    /// the nonce after it.
    pub(crate) fn check(
        &self,
        body: &TransactionBody,
        bytes: ByteCount,
        account: &AccountState,
    ) -> Result<Nonce, InvalidTransaction> {
        let max = self.parameters.transaction_bytes_max;
        if bytes > max {
            return Err(InvalidTransaction::TooLarge { bytes, max });
        }
        let (given, min) = (body.compute_max, compute_min(body));
        if given < min {
            return Err(InvalidTransaction::TooLittleCompute { given, min });
        }
        self.check_height(body.valid_until)?;
        let next_nonce = check_nonce(body.nonce, account.nonce)?;
        let (fee_max, base_fee) = (body.fee_max, self.base_fee);
        let needed = worst_fee(body, bytes, base_fee);
        if needed.is_none_or(|needed| fee_max < needed) {
            return Err(InvalidTransaction::FeeTooLow {
                fee_max,
                needed: needed.unwrap_or(Amount::MAX),
                base_fee,
            });
        }
        let balance = account.balance;
        if balance < body.sender_fee_max() {
            return Err(InvalidTransaction::CannotPay { balance, fee_max });
        }
        Ok(next_nonce)
    }

    fn check_height(&self, valid_until: Height) -> Result<(), InvalidTransaction> {
        let height = self.height;
        if valid_until < height {
            return Err(InvalidTransaction::Expired {
                valid_until,
                height,
            });
        }
        let lifetime = self.parameters.transaction_lifetime_blocks_max;
        let max = Height::new(height.get().saturating_add(lifetime.get()));
        if valid_until > max {
            return Err(InvalidTransaction::ValidTooLong { valid_until, max });
        }
        Ok(())
    }
}

/// Returns the nonce after `nonce`. The last possible nonce is never used, so there is
/// always a next one.
fn check_nonce(nonce: Nonce, next: Nonce) -> Result<Nonce, InvalidTransaction> {
    match nonce.next() {
        Some(after) if nonce == next => Ok(after),
        Some(_) if nonce > next => Err(InvalidTransaction::NonceAhead { nonce, next }),
        _ => Err(InvalidTransaction::NonceTooLow { nonce, next }),
    }
}
