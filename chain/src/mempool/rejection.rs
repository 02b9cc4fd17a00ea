//! Reasons for rejecting a transaction.

use pyralog_primitives::transaction::TransactionError;
use pyralog_primitives::{Amount, ByteCount, Compute, Height, Nonce};

use super::status::Standing;
use crate::shielded::InvalidShielded;

/// Reason why a transaction was not admitted to the mempool. Errors that the ledger also
/// reports have the same [`Self::reason`] there.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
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
    /// `compute_max` is below the cost of an empty transaction, or of a shielded one.
    #[error("compute_max is too low: {given}, the minimum is {min}")]
    TooLittleCompute {
        /// `compute_max` of the transaction.
        given: Compute,
        /// Minimum compute of a transaction.
        min: Compute,
    },
    /// `compute_max` exceeds the limit of a block.
    #[error("compute_max is too high: {given}, the limit of a block is {max}")]
    ComputeAboveBlock {
        /// `compute_max` of the transaction.
        given: Compute,
        /// Compute limit of a block.
        max: Compute,
    },
    /// `fee_max` does not cover the maximum fee even at the lowest base fee.
    #[error(
        "fee_max is too low: {fee_max}, at the lowest base fee of {base_fee} it must be at least \
         {needed}"
    )]
    FeeTooLow {
        /// Maximum fee that the sender pays.
        fee_max: Amount,
        /// Maximum fee of the transaction; the largest amount on overflow.
        needed: Amount,
        /// Lowest base fee of this network.
        base_fee: Amount,
    },
    /// The transaction has expired.
    #[error(
        "the transaction expired: it is valid until height {valid_until}, the next block has \
         height {height}"
    )]
    Expired {
        /// Last height at which it is valid.
        valid_until: Height,
        /// Height of the next block.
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
    #[error("nonce too low: {nonce}, the account's next nonce is {next}")]
    NonceTooLow {
        /// Nonce of the transaction.
        nonce: Nonce,
        /// Next nonce of the account.
        next: Nonce,
    },
    /// The nonce is too high: too many earlier transactions of the sender are missing.
    #[error("nonce too high: {nonce}, the account's next nonce is {next} and the maximum is {max}")]
    NonceTooHigh {
        /// Nonce of the transaction.
        nonce: Nonce,
        /// Next nonce of the account.
        next: Nonce,
        /// Highest nonce that the pool accepts.
        max: Nonce,
    },
    /// The balance does not cover the transaction and the sender's pending ones before
    /// it.
    #[error(
        "insufficient balance: the account has {balance}, the pending transactions up to this one \
         need {needed}"
    )]
    BalanceTooLow {
        /// Maximum spending of this transaction and the sender's pending ones before it;
        /// the largest amount on overflow.
        needed: Amount,
        /// Balance of the account.
        balance: Amount,
    },
    /// The sender has the maximum number of pending transactions.
    #[error("too many pending transactions: the limit per sender is {max}; wait for a block")]
    SenderLimit {
        /// Maximum number of pending transactions per sender.
        max: usize,
    },
    /// Another transaction with this sender and nonce is pending, and the replacement
    /// does not raise the price enough.
    #[error(
        "replacement underpriced: it needs a tip of at least {tip_min} and a fee_max of at least \
         {fee_max_min}"
    )]
    ReplacementUnderpriced {
        /// Minimum tip.
        tip_min: Amount,
        /// Minimum `fee_max`.
        fee_max_min: Amount,
    },
    /// The pool is full, and all pending transactions have a higher priority.
    #[error("the mempool is full: the transaction needs a tip of at least {tip_min}")]
    PoolFull {
        /// Status that the transaction would have had in the pool.
        standing: Standing,
        /// Minimum tip with which an immediately executable transaction would have been
        /// admitted. If the transaction's tip is already this high, it waits for another
        /// one of its sender that is missing, has too low a tip, or does not cover the
        /// base fee.
        tip_min: Amount,
    },
    /// The transaction breaks a rule of the shielded pool.
    #[error(transparent)]
    Shielded(#[from] InvalidShielded),
    /// Another pending transaction spends one of the notes.
    #[error("a pending transaction already spends one of the notes; wait until it is final")]
    NotePending,
}

impl Rejection {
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
            Self::TooLittleCompute { .. } => "too_little_compute",
            Self::ComputeAboveBlock { .. } => "compute_above_block",
            Self::FeeTooLow { .. } => "fee_too_low",
            Self::Expired { .. } => "expired",
            Self::ValidTooLong { .. } => "valid_too_long",
            Self::NonceTooLow { .. } => "nonce_too_low",
            Self::NonceTooHigh { .. } => "nonce_too_high",
            Self::BalanceTooLow { .. } => "balance_too_low",
            Self::SenderLimit { .. } => "sender_limit",
            Self::ReplacementUnderpriced { .. } => "replacement_underpriced",
            Self::PoolFull { .. } => "pool_full",
            Self::Shielded(invalid) => invalid.reason(),
            Self::NotePending => "note_pending",
        }
    }

    /// Reports whether the same signed transaction may be admitted later.
    pub fn is_retryable(&self) -> bool {
        match self {
            Self::ValidTooLong { .. }
            | Self::NonceTooHigh { .. }
            | Self::BalanceTooLow { .. }
            | Self::SenderLimit { .. }
            | Self::PoolFull { .. }
            | Self::NotePending
            // This node may lag behind the one that the wallet has scanned.
            | Self::Shielded(InvalidShielded::UnknownRoot) => true,
            Self::Malformed(_)
            | Self::Shielded(_)
            | Self::TooLarge { .. }
            | Self::TooLittleCompute { .. }
            | Self::ComputeAboveBlock { .. }
            | Self::FeeTooLow { .. }
            | Self::Expired { .. }
            | Self::NonceTooLow { .. }
            | Self::ReplacementUnderpriced { .. } => false,
        }
    }

    /// Reports whether the peer that relayed the transaction is at fault: no honest node
    /// relays it, regardless of its state.
    pub fn is_peer_fault(&self) -> bool {
        matches!(
            self,
            Self::Malformed(_)
                | Self::TooLarge { .. }
                | Self::TooLittleCompute { .. }
                | Self::ComputeAboveBlock { .. }
                | Self::FeeTooLow { .. }
                | Self::Shielded(
                    InvalidShielded::InvalidProof | InvalidShielded::DuplicateNullifier
                )
        )
    }
}
