//! Pool-wide indexes: sender queues ordered for block building and for eviction.
//!
//! A queue without nonce gaps that covers the base fee is in two indexes, so updating it costs
//! a few tree steps. Only underpriced queues are indexed by base fee limit, so a base fee increase
//! may scan all other queues: O(n), at most once per block.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use pyralog_primitives::{Amount, ByteCount};

use super::priority::Priority;
use super::queue::{Arrival, Head, IndexData, Tail};
use super::queues::QueueId;
use super::status::Standing;

/// Orders equal transactions with the latest arrival first, for eviction.
type LatestFirst = Reverse<Arrival>;

/// Orders queue heads by priority, equal ones by arrival.
pub(super) type HeadKey = (Reverse<Priority>, Arrival);

/// Queue handle, and the base fee limit of its head or tail.
pub(super) type QueueWithLimit = (QueueId, Amount);

#[derive(Clone, Debug)]
pub(super) struct Indexes {
    base_fee: Amount,
    /// Lower bound of the base fee limits of all heads and tails that cover the base fee.
    covering_limit_min: Amount,
    /// Heads that cover the base fee, highest priority first.
    includable_heads: BTreeMap<HeadKey, QueueWithLimit>,
    /// Underpriced heads, by base fee limit.
    underpriced_heads: BTreeMap<(Amount, Arrival), (QueueId, Priority)>,
    /// Tails of queues without nonce gaps, by priority.
    tails: BTreeMap<(Priority, LatestFirst), QueueWithLimit>,
    /// Underpriced tails, by base fee limit; also in `tails`.
    underpriced_tails: BTreeMap<(Amount, LatestFirst), QueueId>,
    /// Tails behind nonce gaps, by priority.
    gapped: BTreeMap<(Priority, LatestFirst), QueueId>,
    gapped_weight: u64,
    /// Tails that are not heads, by priority; also in `tails`.
    followers: BTreeMap<(Priority, LatestFirst), QueueId>,
    follower_weight: u64,
}

/// Next transaction to evict.
#[derive(Clone, Copy, Debug)]
pub(super) struct EvictionCandidate {
    pub(super) queue: QueueId,
    pub(super) standing: Standing,
    pub(super) priority: Priority,
}

impl Indexes {
    pub(super) fn new(base_fee: Amount) -> Self {
        Self {
            base_fee,
            covering_limit_min: Amount::MAX,
            includable_heads: BTreeMap::new(),
            underpriced_heads: BTreeMap::new(),
            tails: BTreeMap::new(),
            underpriced_tails: BTreeMap::new(),
            gapped: BTreeMap::new(),
            gapped_weight: 0,
            followers: BTreeMap::new(),
            follower_weight: 0,
        }
    }

    pub(super) fn base_fee(&self) -> Amount {
        self.base_fee
    }

    pub(super) fn gapped_weight(&self) -> ByteCount {
        ByteCount::new(self.gapped_weight)
    }

    pub(super) fn follower_weight(&self) -> ByteCount {
        ByteCount::new(self.follower_weight)
    }

    pub(super) fn includable_heads(&self) -> &BTreeMap<HeadKey, QueueWithLimit> {
        &self.includable_heads
    }

    /// Sets the base fee, and moves the heads and tails whose limits it crosses.
    pub(super) fn set_base_fee(&mut self, base_fee: Amount) {
        let before = std::mem::replace(&mut self.base_fee, base_fee);
        if base_fee < before {
            self.promote();
        } else if base_fee > self.covering_limit_min {
            self.demote(before);
        }
    }

    /// Promotes underpriced heads and tails that cover the new, lower base fee.
    fn promote(&mut self) {
        let heads = self
            .underpriced_heads
            .split_off(&(self.base_fee, Arrival(0)));
        for ((base_fee_limit, arrival), (queue, priority)) in heads {
            let head = Head {
                priority,
                base_fee_limit,
                arrival,
            };
            self.insert_head(&head, queue);
        }
        let first = (self.base_fee, Reverse(Arrival(u64::MAX)));
        let tails = self.underpriced_tails.split_off(&first);
        if let Some(((limit, _), _)) = tails.first_key_value() {
            self.covering_limit_min = self.covering_limit_min.min(*limit);
        }
    }

    /// Demotes heads and tails that covered the base fee `before`, but not the new one.
    fn demote(&mut self, before: Amount) {
        let mut limit_min = Amount::MAX;
        self.includable_heads
            .retain(|&(Reverse(priority), arrival), &mut (queue, limit)| {
                let is_covering = limit >= self.base_fee;
                if is_covering {
                    limit_min = limit_min.min(limit);
                } else {
                    self.underpriced_heads
                        .insert((limit, arrival), (queue, priority));
                }
                is_covering
            });
        for (&(_, arrival), &(queue, limit)) in &self.tails {
            if limit >= self.base_fee {
                limit_min = limit_min.min(limit);
            } else if limit >= before {
                self.underpriced_tails.insert((limit, arrival), queue);
            }
        }
        self.covering_limit_min = limit_min;
    }

    pub(super) fn update(&mut self, queue: QueueId, before: &IndexData, after: &IndexData) {
        if before.head != after.head {
            if let Some(head) = &before.head {
                self.remove_head(head);
            }
            if let Some(head) = &after.head {
                self.insert_head(head, queue);
            }
        }
        if before.ready_tail != after.ready_tail {
            if let Some(tail) = &before.ready_tail {
                self.tails.remove(&priority_key(tail));
                self.underpriced_tails.remove(&limit_key(tail));
            }
            if let Some(tail) = &after.ready_tail {
                self.insert_tail(tail, queue);
            }
        }
        if before.gapped_tail != after.gapped_tail {
            if let Some(tail) = &before.gapped_tail {
                self.gapped.remove(&priority_key(tail));
            }
            if let Some(tail) = &after.gapped_tail {
                self.gapped.insert(priority_key(tail), queue);
            }
        }
        let follower = |data: &IndexData| {
            data.ready_tail
                .as_ref()
                .filter(|_| data.ready > 1)
                .map(priority_key)
        };
        if let Some(key) = follower(before) {
            self.followers.remove(&key);
        }
        if let Some(key) = follower(after) {
            self.followers.insert(key, queue);
        }
        self.follower_weight -= before.follower_weight.get();
        self.follower_weight += after.follower_weight.get();
        self.gapped_weight -= before.gapped_weight.get();
        self.gapped_weight += after.gapped_weight.get();
    }

    fn insert_head(&mut self, head: &Head, queue: QueueId) {
        let limit = head.base_fee_limit;
        if limit >= self.base_fee {
            self.covering_limit_min = self.covering_limit_min.min(limit);
            let key = (Reverse(head.priority), head.arrival);
            self.includable_heads.insert(key, (queue, limit));
        } else {
            self.underpriced_heads
                .insert((limit, head.arrival), (queue, head.priority));
        }
    }

    fn remove_head(&mut self, head: &Head) {
        if head.base_fee_limit >= self.base_fee {
            self.includable_heads
                .remove(&(Reverse(head.priority), head.arrival));
        } else {
            self.underpriced_heads
                .remove(&(head.base_fee_limit, head.arrival));
        }
    }

    fn insert_tail(&mut self, tail: &Tail, queue: QueueId) {
        let limit = tail.base_fee_limit;
        self.tails.insert(priority_key(tail), (queue, limit));
        if limit >= self.base_fee {
            self.covering_limit_min = self.covering_limit_min.min(limit);
        } else {
            self.underpriced_tails.insert(limit_key(tail), queue);
        }
    }

    /// Returns the queue tail to evict next: first those behind a nonce gap; then the one
    /// furthest below the base fee; then the one with the lowest priority, a follower if `spares_heads` is set.
    pub(super) fn cheapest(&self, spares_heads: bool) -> Option<EvictionCandidate> {
        if let Some(gapped) = self.cheapest_gapped() {
            return Some(gapped);
        }
        let (&(priority, _), &lowest) = match self.followers.first_key_value() {
            Some(follower) if spares_heads => follower,
            _ => self
                .tails
                .first_key_value()
                .map(|(key, (queue, _))| (key, queue))?,
        };
        let (standing, queue) = match self.underpriced_tails.first_key_value() {
            Some((_, &queue)) => (Standing::Underpriced, queue),
            None => (Standing::Ready, lowest),
        };
        Some(EvictionCandidate {
            queue,
            standing,
            priority,
        })
    }

    pub(super) fn cheapest_gapped(&self) -> Option<EvictionCandidate> {
        let (&(priority, _), &queue) = self.gapped.first_key_value()?;
        Some(EvictionCandidate {
            queue,
            standing: Standing::Gapped,
            priority,
        })
    }
}

fn priority_key(tail: &Tail) -> (Priority, LatestFirst) {
    (tail.priority, Reverse(tail.arrival))
}

fn limit_key(tail: &Tail) -> (Amount, LatestFirst) {
    (tail.base_fee_limit, Reverse(tail.arrival))
}
