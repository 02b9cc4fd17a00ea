//! Selects the transactions of a block by executing them.
//!
//! Invariant: a candidate takes capacity only if the block includes it, and only as much as it pays for. So a block
//! that is not full includes each [pending](PendingTransactions) transaction that is valid in its turn, however many
//! invalid, oversized or failing ones have a higher priority. A candidate that exceeds the write limit
//! was executed for free, so later ones must have at most half of its `compute_max`.
//!
//! An invalid candidate costs a few comparisons and reads of the state. It is neither copied nor hashed.

use pyralog_primitives::block::BLOCK_TRANSACTION_COUNT_MAX;
use pyralog_primitives::transaction::{Transaction, TransactionBody};
use pyralog_primitives::{ByteCount, TransactionId};

use crate::compute::TRANSACTION_COMPUTE;
use crate::execute::{ExecuteError, Execution};
use crate::fork_tree::LayeredState;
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

/// Snapshot of all [candidates](crate::mempool::Mempool::block_candidates) of a mempool.
#[derive(Debug, Default)]
pub struct PendingTransactions(std::vec::IntoIter<PoolTransaction>);

impl PendingTransactions {
    /// Reports whether no candidate remains.
    pub fn is_empty(&self) -> bool {
        self.0.as_slice().is_empty()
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
#[derive(Debug, Default)]
pub(crate) struct Selection {
    pub(crate) taken: Vec<Transaction>,
    pub(crate) facts: Vec<TransactionMetadata>,
    pub(crate) left_out: Vec<(TransactionId, InvalidTransaction)>,
    /// Bound after a candidate has exceeded the write limit.
    compute_max: Option<u64>,
}

impl Selection {
    fn next_candidate<R: StateReader>(
        &self,
        execution: &Execution<'_, R>,
        source: &mut dyn TransactionSource,
    ) -> Option<Transaction> {
        if is_full(execution, self.taken.len()) || self.left_out.len() == SKIPPED_COUNT_MAX {
            return None;
        }
        let is_small = |body: &TransactionBody| {
            self.compute_max
                .is_none_or(|max| body.compute_max.get() <= max)
        };
        source
            .next_candidate(&|body, bytes| is_small(body) && execution.can_include(body, bytes))
            .filter(|candidate| is_small(&candidate.body))
    }

    fn include<R: StateReader>(
        &mut self,
        execution: &mut Execution<'_, R>,
        transaction: Transaction,
    ) -> Result<bool, StateError<R::Error>> {
        let own = TransactionMetadata::of(&transaction);
        match execution.apply(to_executable(&transaction, &own)) {
            Ok(()) => {
                self.taken.push(transaction);
                self.facts.push(own);
                Ok(true)
            }
            Err(ExecuteError::Invalid(reason)) => {
                if matches!(reason, InvalidTransaction::TooManyWrites { .. }) {
                    self.compute_max = Some(transaction.body.compute_max.get() / 2);
                }
                self.left_out.push((own.id, reason));
                Ok(false)
            }
            Err(ExecuteError::State(error)) => Err(error),
        }
    }
}

/// Executes candidates until the block is full.
pub(crate) fn fill_block<R: StateReader>(
    execution: &mut Execution<'_, R>,
    source: &mut dyn TransactionSource,
) -> Result<Selection, StateError<R::Error>> {
    let mut selection = Selection::default();
    while let Some(candidate) = selection.next_candidate(execution, source) {
        selection.include(execution, candidate)?;
    }
    Ok(selection)
}

/// Selects step by step, for a caller that has further limits. Changes nothing in the ledger.
#[derive(Debug)]
pub struct Selector<'a, R> {
    pub(crate) execution: Execution<'a, LayeredState<'a, R>>,
    pub(crate) selection: Selection,
}

impl<R: StateReader> Selector<'_, R> {
    /// Returns the next candidate that fits.
    pub fn next_candidate(&self, source: &mut dyn TransactionSource) -> Option<Transaction> {
        self.selection.next_candidate(&self.execution, source)
    }

    /// Executes a candidate, and reports whether the block includes it.
    pub fn include(&mut self, candidate: Transaction) -> Result<bool, StateError<R::Error>> {
        self.selection.include(&mut self.execution, candidate)
    }

    /// Returns the included transactions, in order.
    pub fn finish(self) -> Vec<Transaction> {
        self.selection.taken
    }
}
