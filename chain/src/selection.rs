//! Selects the transactions of a block by executing them.
//!
//! Invariant: a candidate takes capacity only if the block includes it, and only as much as it pays for. So a block
//! that is not full includes each [pending](PendingTransactions) transaction that is valid in its turn, however many
//! invalid, oversized or failing ones have a higher priority. A block also counts as full once a candidate
//! exceeds its write limit.
//!
//! An invalid candidate costs a few comparisons and reads of the state. It is neither copied nor hashed.

use pyralog_primitives::block::BLOCK_TRANSACTION_COUNT_MAX;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{ByteCount, TransactionId};

use crate::compute::TRANSACTION_COMPUTE;
use crate::execute::{ExecuteError, Execution};
use crate::invalid_transaction::InvalidTransaction;
use crate::ledger::{TransactionMetadata, to_executable};
use crate::mempool::PoolTransaction;
use crate::overlay::{StateError, StateReader};

/// Reports whether the block can include a transaction with this body and size next.
pub type CanInclude<'a> = &'a dyn Fn(&TransactionBody, ByteCount) -> bool;

/// Source of the candidates for a block, best first.
pub trait TransactionSource {
    /// Returns the next candidate. May pass over those that the block cannot include.
    fn next_candidate(&mut self, can_include: CanInclude<'_>) -> Option<Transaction>;
}

/// An iterator offers each of its transactions, so the proposal has a reason for each that it skips.
impl<I: Iterator<Item = Transaction>> TransactionSource for I {
    fn next_candidate(&mut self, _: CanInclude<'_>) -> Option<Transaction> {
        self.next()
    }
}

/// Snapshot of all [candidates](crate::mempool::Mempool::candidates) of a mempool.
#[derive(Debug, Default)]
pub struct PendingTransactions(std::vec::IntoIter<PoolTransaction>);

impl PendingTransactions {
    /// Returns the remaining candidates.
    pub fn as_slice(&self) -> &[PoolTransaction] {
        self.0.as_slice()
    }
}

impl<'a> FromIterator<&'a PoolTransaction> for PendingTransactions {
    fn from_iter<I: IntoIterator<Item = &'a PoolTransaction>>(candidates: I) -> Self {
        Self(
            candidates
                .into_iter()
                .cloned()
                .collect::<Vec<_>>()
                .into_iter(),
        )
    }
}

impl TransactionSource for PendingTransactions {
    fn next_candidate(&mut self, can_include: CanInclude<'_>) -> Option<Transaction> {
        let found = self.0.find(|one| can_include(one.body(), one.bytes()))?;
        Some(found.transaction().clone())
    }
}

/// Minimum size of a transaction: its keys, numbers and signature alone are longer.
const TRANSACTION_BYTES_MIN: ByteCount = ByteCount::new(180);
/// Maximum number of skipped transactions per proposal. It ends the build on an endless iterator, and does not
/// count the candidates that a source passes over.
const SKIPPED_COUNT_MAX: usize = 4096;

/// Reports whether a block with this many transactions is full.
fn is_full<R: StateReader>(execution: &Execution<'_, R>, count: usize) -> bool {
    let left = execution.remaining_capacity();
    count == BLOCK_TRANSACTION_COUNT_MAX
        || left.bytes < TRANSACTION_BYTES_MIN
        || left.compute < TRANSACTION_COMPUTE
}

/// Candidates that a block includes, and those that it skips.
pub(crate) struct Selection {
    pub(crate) taken: Vec<Transaction>,
    pub(crate) facts: Vec<TransactionMetadata>,
    pub(crate) left_out: Vec<(TransactionId, InvalidTransaction)>,
}

/// Executes candidates until the block is full.
pub(crate) fn fill_block<R: StateReader>(
    execution: &mut Execution<'_, R>,
    transactions: &mut dyn TransactionSource,
) -> Result<Selection, StateError<R::Error>> {
    let (mut taken, mut facts, mut left_out) = (Vec::new(), Vec::new(), Vec::new());
    while !is_full(execution, taken.len()) && left_out.len() < SKIPPED_COUNT_MAX {
        let Some(transaction) =
            transactions.next_candidate(&|body, bytes| execution.can_include(body, bytes))
        else {
            break;
        };
        let own = TransactionMetadata::of(&transaction);
        match execution.apply(to_executable(&transaction, &own)) {
            Ok(()) => {
                taken.push(transaction);
                facts.push(own);
            }
            Err(ExecuteError::Invalid(reason)) => {
                // The write limit is nearly reached. Trying the other candidates
                // would take long for little gain.
                let is_full = matches!(reason, InvalidTransaction::TooManyWrites { .. });
                left_out.push((own.id, reason));
                if is_full {
                    break;
                }
            }
            Err(ExecuteError::State(error)) => return Err(error),
        }
    }
    Ok(Selection {
        taken,
        facts,
        left_out,
    })
}
