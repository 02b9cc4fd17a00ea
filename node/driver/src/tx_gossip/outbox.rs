//! Outbox: ready transactions, in the order in which they are sent.

#![expect(
    clippy::disallowed_types,
    reason = "the hash tables are never iterated, so their random keys cannot affect results"
)]

use std::collections::{HashMap, VecDeque};

use pyralog_chain::mempool::{PoolTransaction, WeakPoolTransaction};
use pyralog_primitives::ShortId;

use crate::tx_gossip::message::{BATCH_BYTES_MAX, BATCH_TRANSACTION_COUNT_MAX};

/// Maximum number of transactions in the outbox. Too low: a new peer does not get the oldest
/// ones. Too high: memory; an entry takes about 300 bytes even after its transaction has
/// left the mempool.
const OUTBOX_COUNT_MAX: usize = 65_536;

/// Position of a transaction, counted from the first one that was ever in the outbox.
pub(crate) type Position = u64;

#[derive(Debug, Default)]
pub(crate) struct Outbox {
    pub(crate) first_position: Position,
    entries: VecDeque<Entry>,
    /// Position of each transaction, to find requested ones.
    pub(crate) positions: HashMap<ShortId, Position>,
}

#[derive(Debug)]
struct Entry {
    id: ShortId,
    transaction: WeakPoolTransaction,
    /// Set if a client of this node submitted the transaction. It is sent to all peers;
    /// others are sent only on request.
    is_local: bool,
}

impl Outbox {
    pub(crate) fn end_position(&self) -> Position {
        self.first_position + self.entries.len() as u64
    }

    pub(crate) fn push(&mut self, id: ShortId, transaction: &PoolTransaction, is_local: bool) {
        self.positions.insert(id, self.end_position());
        self.entries.push_back(Entry {
            id,
            transaction: transaction.downgrade(),
            is_local,
        });
        let is_over = |outbox: &Self| {
            let is_gone = |entry: &Entry| entry.transaction.upgrade().is_none();
            outbox.entries.len() > OUTBOX_COUNT_MAX || outbox.entries.front().is_some_and(is_gone)
        };
        while is_over(self)
            && let Some(entry) = self.entries.pop_front()
        {
            if self.positions.get(&entry.id) == Some(&self.first_position) {
                self.positions.remove(&entry.id);
            }
            self.first_position += 1;
        }
    }

    fn entry(&self, position: Position) -> Option<&Entry> {
        let index = position.checked_sub(self.first_position)?;
        self.entries.get(usize::try_from(index).ok()?)
    }

    pub(crate) fn is_pending(&self, id: ShortId) -> bool {
        let position = self.positions.get(&id);
        position.is_some_and(|position| self.get(*position).is_some())
    }

    /// Returns a transaction, if it is still pending.
    pub(crate) fn get(&self, position: Position) -> Option<PoolTransaction> {
        self.entry(position)?.transaction.upgrade()
    }

    /// Returns a transaction, if it is still pending and was submitted to this node.
    pub(crate) fn get_local(&self, position: Position) -> Option<PoolTransaction> {
        let entry = self.entry(position).filter(|entry| entry.is_local)?;
        entry.transaction.upgrade()
    }
}

/// A transaction to send to one peer.
#[derive(Clone, Copy, Debug)]
pub(crate) struct QueuedTransaction {
    pub(crate) position: Position,
    /// Number of earlier attempts.
    pub(crate) attempts: u32,
}

/// Collects the transactions of one batch.
#[derive(Debug, Default)]
pub(crate) struct BatchBuilder {
    pub(crate) sent: Vec<QueuedTransaction>,
    pub(crate) transactions: Vec<PoolTransaction>,
    pub(crate) bytes: u64,
}

impl BatchBuilder {
    pub(crate) fn has_capacity(&self) -> bool {
        self.sent.len() < BATCH_TRANSACTION_COUNT_MAX && self.bytes < BATCH_BYTES_MAX as u64
    }

    pub(crate) fn push(&mut self, queued: QueuedTransaction, pending: Option<PoolTransaction>) {
        if let Some(pending) = pending {
            self.bytes += pending.bytes().get();
            self.sent.push(queued);
            self.transactions.push(pending);
        }
    }
}
