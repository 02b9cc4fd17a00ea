//! Selects transactions for the next block: by priority, each sender's in nonce order, up
//! to the block limits.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, btree_map};
use std::iter::Peekable;

use pyralog_primitives::block::BLOCK_TRANSACTION_COUNT_MAX;
use pyralog_primitives::{Amount, ByteCount, Compute};

use super::index::{HeadKey, QueueWithLimit};
use super::pool::Mempool;
use super::pool_transaction::PoolTransaction;
use super::queue::{Entry, Queue};
use crate::compute::transaction_compute;

/// Maximum number of senders skipped because their next transaction does not fit; then
/// the selection ends. Too low: large transactions leave blocks half empty. Too high: a
/// full block costs a scan of the whole pool.
pub const SKIPPED_SENDER_COUNT_MAX: usize = 256;

/// Capacity of a block for transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockSpace {
    /// Maximum total size of the encoded transactions.
    pub bytes: ByteCount,
    /// Maximum total compute. The `compute_max` of each transaction must fit the
    /// remainder.
    pub compute: Compute,
}

/// Iterator over transactions for a block. See [`Mempool::candidates`].
#[derive(Debug)]
pub struct Candidates<'a> {
    pool: &'a Mempool,
    heads: Peekable<btree_map::Iter<'a, HeadKey, QueueWithLimit>>,
    /// Next transactions of senders whose earlier ones are selected.
    followers: BinaryHeap<Cursor<'a>>,
    base_fee: Amount,
    remaining: BlockSpace,
    count_left: usize,
    skipped_senders: usize,
}

impl Mempool {
    /// Returns the transactions for a block with this base fee: by priority, each
    /// sender's by nonce, equal priorities by arrival. If a sender's next transaction
    /// does not fit, the sender's later ones are skipped. Nothing is removed, but the
    /// pool uses this base fee from now on.
    pub fn candidates(&mut self, base_fee: Amount, space: BlockSpace) -> Candidates<'_> {
        self.indexes.set_base_fee(base_fee);
        Candidates {
            pool: self,
            heads: self.indexes.includable_heads().iter().peekable(),
            followers: BinaryHeap::new(),
            base_fee,
            remaining: space,
            count_left: BLOCK_TRANSACTION_COUNT_MAX,
            skipped_senders: 0,
        }
    }
}

impl<'a> Iterator for Candidates<'a> {
    type Item = &'a PoolTransaction;

    fn next(&mut self) -> Option<&'a PoolTransaction> {
        while self.count_left > 0 && self.skipped_senders < SKIPPED_SENDER_COUNT_MAX {
            let cursor = self.pop_best()?;
            let checked = &cursor.entry().transaction;
            if self.reserve(checked) {
                self.push_follower(&cursor);
                return Some(checked);
            }
            self.skipped_senders += 1;
        }
        None
    }
}

impl<'a> Candidates<'a> {
    /// Returns the highest-priority transaction of all queue heads and followers.
    fn pop_best(&mut self) -> Option<Cursor<'a>> {
        let follower = self.followers.peek().map(Cursor::key);
        match self.heads.peek() {
            Some((head, _)) if follower.is_none_or(|follower| **head < follower) => {
                let (_, &(queue, _)) = self.heads.next()?;
                let queue = &self.pool.queues[queue];
                Some(Cursor { queue, position: 0 })
            }
            _ => self.followers.pop(),
        }
    }

    /// Adds the sender's next transaction to the followers if it is executable.
    fn push_follower(&mut self, cursor: &Cursor<'a>) {
        let next = Cursor {
            queue: cursor.queue,
            position: cursor.position + 1,
        };
        let is_ready = next.position < next.queue.index_data.ready;
        let is_limited = self
            .pool
            .rate_limit
            .is_some_and(|limit| next.position as u64 >= limit);
        if is_ready && !is_limited && next.entry().transaction.base_fee_limit() >= self.base_fee {
            self.followers.push(next);
        }
    }

    fn reserve(&mut self, checked: &PoolTransaction) -> bool {
        let bytes = self
            .remaining
            .bytes
            .get()
            .checked_sub(checked.bytes().get());
        let compute_max = checked.body().compute_max;
        let Some(bytes) = bytes.filter(|_| compute_max <= self.remaining.compute) else {
            return false;
        };
        // Execution requires capacity for `compute_max`, but uses at most this much.
        // Reserving `compute_max` would let one cheap transaction fill a block.
        let used = transaction_compute(checked.body().actions.iter()).min(compute_max);
        self.remaining = BlockSpace {
            bytes: ByteCount::new(bytes),
            compute: Compute::new(self.remaining.compute.get() - used.get()),
        };
        self.count_left -= 1;
        true
    }
}

/// Position in a sender's queue.
#[derive(Debug)]
struct Cursor<'a> {
    queue: &'a Queue,
    position: usize,
}

impl<'a> Cursor<'a> {
    fn entry(&self) -> &'a Entry {
        &self.queue.entries()[self.position]
    }

    fn key(&self) -> HeadKey {
        let entry = self.entry();
        (Reverse(entry.transaction.priority()), entry.arrival)
    }
}

impl Ord for Cursor<'_> {
    /// Orders the highest priority as the greatest.
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        other.key().cmp(&self.key())
    }
}

impl PartialOrd for Cursor<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Cursor<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Cursor<'_> {}
