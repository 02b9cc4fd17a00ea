//! Status of transactions, including those that left the pool.

use pyralog_primitives::{Amount, FailureCode, Height, Nonce, TimestampMs, TransactionId};

use super::expiring_cache::ExpiringCache;
use super::key::IdKey;
use super::rejection::Rejection;
use crate::shielded::InvalidShielded;

/// Maximum number of remembered included transactions. Each takes about 150 bytes. Too
/// low: the transactions of a busy hour are discarded early.
pub const INCLUDED_COUNT_MAX: usize = 131_072;
/// Maximum number of remembered removed transactions. Each takes about 200 bytes. Too
/// low: after a flood of evictions, some senders cannot query the reason.
pub const REMOVED_COUNT_MAX: usize = 65_536;
/// Maximum number of remembered rejected transactions. Each takes about 300 bytes.
/// Rejected transactions cost their sender nothing, so they have a separate limit and
/// cannot displace the others.
pub const REJECTED_COUNT_MAX: usize = 16_384;

/// Status of a pending transaction. Eviction removes transactions in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Standing {
    /// An earlier nonce of the sender is missing.
    Gapped,
    /// The transaction, or an earlier one of the sender, does not cover the base fee.
    Underpriced,
    /// The transaction can be included in the next block.
    Ready,
}

/// Status of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    /// The transaction waits for a block.
    Pending {
        /// Reason why it still waits.
        standing: Standing,
    },
    /// The transaction has a valid signature but was not admitted.
    Rejected {
        /// Reason for the rejection.
        reason: Rejection,
    },
    /// The transaction was pending and then evicted.
    Evicted {
        /// Reason for the eviction.
        reason: EvictionReason,
    },
    /// Another transaction with this sender and nonce replaced it.
    Replaced {
        /// Id of the replacement.
        by: TransactionId,
    },
    /// The transaction was not included in time and can never be included.
    Expired {
        /// Last height at which it was valid.
        valid_until: Height,
    },
    /// The transaction is in a block.
    Included {
        /// Height of the block.
        height: Height,
    },
    /// The transaction was never received, or its record has expired.
    Unknown,
}

/// Reason why a transaction left the pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RemovalReason {
    /// The transaction was evicted.
    Evicted {
        /// Reason for the eviction.
        reason: EvictionReason,
    },
    /// Another transaction with this sender and nonce replaced it, in the pool or in a
    /// block.
    Replaced {
        /// Id of the replacement.
        by: TransactionId,
    },
    /// The transaction has expired.
    Expired {
        /// Last height at which it was valid.
        valid_until: Height,
    },
    /// The transaction is in a block.
    Included {
        /// Height of the block.
        height: Height,
    },
}

/// Transaction that left the pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemovedTransaction {
    /// Id of the transaction.
    pub id: TransactionId,
    /// Reason for the removal.
    pub reason: RemovalReason,
}

/// Reason why a pending transaction was evicted without a replacement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EvictionReason {
    /// The pool was full, and the transaction had the lowest priority.
    #[error("the mempool was full, and the transaction had the lowest priority")]
    PoolFull,
    /// Transactions behind nonce gaps exceeded their memory limit, and this one had the
    /// lowest priority.
    #[error(
        "too many transactions with missing earlier nonces, and this one had the lowest priority"
    )]
    GapsFull,
    /// The sender had too many pending transactions, and one with a lower nonce arrived.
    #[error("the sender had too many pending transactions, and one with a lower nonce arrived")]
    SenderLimit,
    /// The balance no longer covers the transaction and the pending ones before it.
    #[error(
        "insufficient balance: {balance} does not cover the pending transactions up to this one"
    )]
    BalanceTooLow {
        /// Balance of the account.
        balance: Amount,
    },
    /// The account's next nonce is already higher.
    #[error("nonce too low: the account's next nonce is {next}")]
    NonceTooLow {
        /// Next nonce of the account.
        next: Nonce,
    },
    /// A block has made the shielded transaction invalid.
    #[error(transparent)]
    Shielded(InvalidShielded),
    /// The ABCI application does not accept the transaction.
    #[error(
        "the ABCI application has rejected the transaction with code {code}; the log of the node has its message"
    )]
    Application {
        /// Code that `CheckTx` has returned.
        code: FailureCode,
    },
    /// `PrepareProposal` of the ABCI application has dropped the transaction.
    #[error("the ABCI application has left the transaction out of its proposal")]
    NotProposed,
    /// The ABCI application wants more gas for the transaction than a block has.
    #[error("the transaction needs more gas than block_gas_max of the genesis document")]
    GasAboveBlock,
}

impl EvictionReason {
    /// Returns the machine-readable reason. It never changes its meaning.
    pub fn reason(&self) -> &'static str {
        match self {
            Self::PoolFull => "pool_full",
            Self::GapsFull => "gaps_full",
            Self::SenderLimit => "sender_limit",
            Self::BalanceTooLow { .. } => "balance_too_low",
            Self::NonceTooLow { .. } => "nonce_too_low",
            Self::Shielded(invalid) => invalid.reason(),
            Self::Application { .. } => "application_rejected",
            Self::GasAboveBlock => "gas_above_block",
            Self::NotProposed => "application_dropped",
        }
    }

    /// Reports whether the same transaction may be submitted again.
    pub fn is_retryable(&self) -> bool {
        !matches!(self, Self::NonceTooLow { .. })
    }
}

/// Outcomes of transactions that are no longer pending.
#[derive(Clone, Debug)]
pub(super) struct Past {
    included: ExpiringCache<IdKey, Height>,
    removed: ExpiringCache<IdKey, RemovalReason>,
    rejected: ExpiringCache<IdKey, Rejection>,
}

impl Past {
    pub(super) fn new() -> Self {
        Self {
            included: ExpiringCache::new(INCLUDED_COUNT_MAX),
            removed: ExpiringCache::new(REMOVED_COUNT_MAX),
            rejected: ExpiringCache::new(REJECTED_COUNT_MAX),
        }
    }

    pub(super) fn status(&self, id: &TransactionId) -> Status {
        if let Some(&height) = self.included.get(&(*id).into()) {
            return Status::Included { height };
        }
        if let Some(reason) = self.rejected.get(&(*id).into()) {
            let reason = reason.clone();
            return Status::Rejected { reason };
        }
        match self.removed.get(&(*id).into()) {
            None => Status::Unknown,
            Some(&RemovalReason::Evicted { reason }) => Status::Evicted { reason },
            Some(&RemovalReason::Replaced { by }) => Status::Replaced { by },
            Some(&RemovalReason::Expired { valid_until }) => Status::Expired { valid_until },
            Some(&RemovalReason::Included { height }) => Status::Included { height },
        }
    }

    pub(super) fn is_included(&self, id: &TransactionId) -> bool {
        self.included.get(&(*id).into()).is_some()
    }

    /// Records removals. The latest outcome of a transaction replaces earlier ones.
    pub(super) fn record(&mut self, now: TimestampMs, all: &[RemovedTransaction]) {
        for RemovedTransaction {
            id,
            reason: departure,
        } in all
        {
            self.erase(id);
            match *departure {
                RemovalReason::Included { height } => {
                    self.included.insert(now, (*id).into(), height);
                }
                _ => self.removed.insert(now, (*id).into(), departure.clone()),
            }
        }
    }

    pub(super) fn record_rejection(&mut self, now: TimestampMs, id: TransactionId, why: Rejection) {
        self.erase(&id);
        self.rejected.insert(now, id.into(), why);
    }

    /// Removes the record of a transaction that is pending again, or whose block is no
    /// longer part of the chain.
    pub(super) fn erase(&mut self, id: &TransactionId) {
        let key = (*id).into();
        self.included.remove(&key);
        self.removed.remove(&key);
        self.rejected.remove(&key);
    }

    pub(super) fn evict_expired(&mut self, now: TimestampMs) {
        self.included.evict_expired(now);
        self.removed.evict_expired(now);
        self.rejected.evict_expired(now);
    }
}
