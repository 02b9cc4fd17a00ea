//! Pending transactions of a sequencer, first in, first out.
//!
//! Invariant: the transactions of an account have consecutive nonces from its next one, and its settled
//! balance covers all of them. Tokens that it has yet to receive do not count.

use std::collections::BTreeMap;

use pyralog_primitives::rollup::{RollupOperation, RollupTransaction};
use pyralog_primitives::{Amount, Signature};
use pyralog_zk::rollup::{SignerData, Transition, TransitionError};
use serde::{Deserialize, Serialize};

use crate::replica::RollupReplica;

/// Maximum number of transactions. Too low: bursts are rejected. Too high: a transaction waits for hours.
const TRANSACTION_COUNT_MAX: usize = 4096;
/// Maximum number of transactions of an account. Too low: it cannot fill a batch. Too high: few accounts fill
/// the mempool.
const ACCOUNT_TRANSACTION_COUNT_MAX: usize = 32;

/// Transaction of a rollup with its signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SignedTransaction {
    /// The transaction.
    pub transaction: RollupTransaction,
    /// Signature of its sender.
    pub signature: Signature,
}

/// Reason why a sequencer rejects a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    /// The sender or the recipient is not registered.
    #[error("the sender or the recipient is not registered in the rollup")]
    UnknownAccount,
    /// A number exceeds 62 bits.
    #[error("amount, fee and nonce must be below 2^62")]
    OutOfRange,
    /// The fee is below the sequencer's minimum.
    #[error("the fee is below the minimum of {min} tokens")]
    FeeTooLow {
        /// Minimum fee.
        min: Amount,
    },
    /// The nonce or the balance does not permit the transaction.
    #[error(transparent)]
    Transition(#[from] TransitionError),
    /// The signature is invalid.
    #[error("invalid signature for this rollup")]
    InvalidSignature,
    /// A pending transaction has the same nonce, and at least the same fee.
    #[error("another transaction with this nonce is pending; replacing it takes a higher fee")]
    ReplacementUnderpriced,
    /// The mempool is full. The sender can retry.
    #[error("too many transactions are pending; retry after the next batch")]
    Full,
}

/// Transaction whose signature is verified.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Entry {
    pub(crate) signed: SignedTransaction,
    pub(crate) signer: SignerData,
    pub(crate) transition: Transition,
}

/// Pending transactions.
#[derive(Clone, Debug, Default)]
pub struct Mempool {
    fee_min: Amount,
    pub(crate) entries: Vec<Entry>,
}

impl Mempool {
    /// Creates an empty mempool that requires this fee.
    pub const fn new(fee_min: Amount) -> Self {
        Self {
            fee_min,
            entries: Vec::new(),
        }
    }

    /// Adds a transaction. It replaces a pending one with the same nonce and a lower fee, and removes the sender's later
    /// ones. Repeating a pending transaction changes nothing.
    pub fn insert(
        &mut self,
        replica: &RollupReplica,
        signed: SignedTransaction,
    ) -> Result<(), Rejection> {
        let transaction = signed.transaction;
        if self.entries.iter().any(|entry| entry.signed == signed) {
            return Ok(());
        }
        let signer_data = replica
            .signer_data(&transaction)
            .ok_or(Rejection::UnknownAccount)?;
        let transition =
            Transition::new(replica.system(), &RollupOperation::Transaction(transaction));
        let transition = transition.ok_or(Rejection::OutOfRange)?;
        if transaction.fee < self.fee_min {
            return Err(Rejection::FeeTooLow { min: self.fee_min });
        }
        let is_own = |entry: &Entry| entry.signed.transaction.from == transaction.from;
        let is_replaced =
            |entry: &Entry| is_own(entry) && entry.signed.transaction.nonce >= transaction.nonce;
        let mut replaced = self.entries.iter().filter(|entry| is_replaced(entry));
        if replaced
            .next()
            .is_some_and(|entry| entry.signed.transaction.fee >= transaction.fee)
            && transaction.nonce >= replica.account(transaction.from).nonce()
        {
            return Err(Rejection::ReplacementUnderpriced);
        }
        let earlier = || {
            self.entries
                .iter()
                .filter(|entry| is_own(entry) && !is_replaced(entry))
        };
        let mut account = replica.account(transaction.from);
        for entry in earlier() {
            account = account.after_debit(&entry.transition)?;
        }
        account.after_debit(&transition)?;
        let kept_count = self
            .entries
            .iter()
            .filter(|entry| !is_replaced(entry))
            .count();
        if earlier().count() >= ACCOUNT_TRANSACTION_COUNT_MAX || kept_count >= TRANSACTION_COUNT_MAX
        {
            return Err(Rejection::Full);
        }
        if !replica
            .system()
            .is_valid_signature(&transaction, &signer_data, &signed.signature)
        {
            return Err(Rejection::InvalidSignature);
        }
        self.entries.retain(|entry| !is_replaced(entry));
        self.entries.push(Entry {
            signed,
            signer: signer_data,
            transition,
        });
        Ok(())
    }

    /// Removes the transactions that are settled or no longer valid. Call it after each update of the
    /// replica.
    pub fn prune(&mut self, replica: &RollupReplica) {
        let mut accounts = BTreeMap::new();
        self.entries.retain(|entry| {
            let from = entry.signed.transaction.from;
            let account = accounts
                .entry(from)
                .or_insert_with(|| replica.account(from));
            account
                .after_debit(&entry.transition)
                .map(|after| *account = after)
                .is_ok()
        });
    }
}
