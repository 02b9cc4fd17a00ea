//! Orders the candidates for the next block: by priority, and those of one sender by nonce.
//!
//! The pool does not decide which of them fit: only [execution](crate::TransactionSource) knows what a transaction
//! uses, and whether it is valid on the parent.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, btree_map};
use std::iter::Peekable;

use pyralog_primitives::Amount;

use super::index::{HeadKey, QueueWithLimit};
use super::pool::Mempool;
use super::pool_transaction::PoolTransaction;
use super::priority::CostUnits;
use super::queue::{Entry, Queue};
use crate::fees::Usage;
use crate::selection::PendingTransactions;

/// Iterator over transactions for a block. See [`Mempool::candidates`].
#[derive(Debug)]
pub struct Candidates<'a> {
    pool: &'a Mempool,
    heads: Peekable<btree_map::Iter<'a, HeadKey, QueueWithLimit>>,
    /// Next transactions of senders whose earlier ones are selected.
    followers: BinaryHeap<Cursor<'a>>,
    base_fee: Amount,
}

impl Mempool {
    /// Returns all transactions that follow no nonce gap and cover this base fee: by priority, each sender's by
    /// nonce, equal priorities by arrival. Nothing is removed, but the pool uses this base fee from now on.
    pub fn candidates(&mut self, base_fee: Amount) -> Candidates<'_> {
        self.indexes.set_base_fee(base_fee);
        Candidates {
            pool: self,
            heads: self.indexes.includable_heads().iter().peekable(),
            followers: BinaryHeap::new(),
            base_fee,
        }
    }

    /// Returns the candidates in the order in which the next block tries them.
    pub fn block_candidates(&mut self, base_fee: Amount) -> PendingTransactions {
        self.indexes.set_base_fee(base_fee);
        let large = self.large_candidate().cloned();
        let first = large.as_ref().map(PoolTransaction::id);
        let others = self
            .candidates(base_fee)
            .filter(|one| Some(one.id()) != first);
        large.iter().chain(others).collect()
    }

    /// Returns the best candidate that claims over half of a block, if its tip exceeds those of all senders before it.
    ///
    /// A small transaction with a higher priority would otherwise keep it out of a nearly empty block, and the base fee
    /// would not rise. That censors it, or lets its sender hold the pool with a tip that it never pays. Only even
    /// heights prefer it, so that it cannot keep the small ones out in turn.
    fn large_candidate(&self) -> Option<&PoolTransaction> {
        if !self.next_height().get().is_multiple_of(2) {
            return None;
        }
        let capacity = Usage::block_capacity(&self.rules.parameters);
        let mut tips_before = 0_u128;
        for &(queue, _) in self.indexes.includable_heads().values() {
            let head = &self.queues[queue].entries()[0].transaction;
            let tip = head.body().tip.get();
            if head.bytes().get() > capacity.bytes.get() / 2
                || head.body().compute_max.get() > capacity.compute.get() / 2
            {
                return (tip > tips_before).then_some(head);
            }
            tips_before = tips_before.saturating_add(tip);
        }
        None
    }

    /// Returns a tip per byte and per unit of compute that reaches the next block: zero unless the candidates exceed it.
    pub fn suggested_tip(&mut self) -> Amount {
        // Senders can claim compute that they do not use, so the base fee bounds the tip where it follows the real demand.
        let is_pool_busy = self.bytes().get() > self.limits.bytes_max.get() / 2;
        let tip_max = if is_pool_busy || self.rate_limit.is_some() {
            Amount::MAX
        } else {
            self.base_fee()
        };
        let (base_fee, capacity, mut used) = (
            self.base_fee(),
            Usage::block_capacity(&self.rules.parameters),
            Usage::default(),
        );
        let mut last_fitting = None;
        for one in self.candidates(base_fee) {
            used = used.plus(one.bytes(), one.body().compute_max);
            if used.bytes > capacity.bytes || used.compute > capacity.compute {
                return last_fitting
                    .unwrap_or(one.priority())
                    .tip_above(CostUnits::ONE)
                    .min(tip_max);
            }
            last_fitting = Some(one.priority());
        }
        Amount::ZERO
    }

    /// Returns the candidates that were none at an earlier, higher base fee.
    pub fn priced_since(&mut self, earlier: Amount) -> Vec<PoolTransaction> {
        if earlier <= self.base_fee() {
            return Vec::new();
        }
        let mut senders = BTreeSet::new();
        let has_waited = |one: &&PoolTransaction| {
            if one.base_fee_limit() < earlier {
                senders.insert(one.sender());
            }
            senders.contains(&one.sender())
        };
        self.candidates(self.base_fee())
            .filter(has_waited)
            .cloned()
            .collect()
    }
}

impl<'a> Iterator for Candidates<'a> {
    type Item = &'a PoolTransaction;

    fn next(&mut self) -> Option<&'a PoolTransaction> {
        let cursor = self.pop_best()?;
        self.push_follower(&cursor);
        Some(&cursor.entry().transaction)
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
