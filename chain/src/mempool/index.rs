//! Pool-wide indexes: sender queues ordered for block building and for eviction.
//!
//! Each queue has at most one entry in each index, so updating a queue costs a few tree
//! steps, regardless of the pool size.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use pyralog_primitives::{Address, Amount, ByteCount};

use super::priority::Priority;
use super::queue::{Arrival, Head, IndexData, Tail};
use super::status::Standing;

/// Orders equal transactions with the latest arrival first, for eviction.
type LatestFirst = Reverse<Arrival>;

/// Orders queue heads by priority, equal ones by arrival.
pub(super) type HeadKey = (Reverse<Priority>, Arrival);

#[derive(Clone, Debug)]
pub(super) struct Indexes {
    base_fee: Amount,
    /// Heads that cover the base fee, highest priority first.
    includable_heads: BTreeMap<HeadKey, Address>,
    /// All heads, by the highest base fee that they cover.
    heads: BTreeMap<(Amount, Arrival), (Priority, Address)>,
    /// Tails of queues without nonce gaps, by priority.
    tails_by_priority: BTreeMap<(Priority, LatestFirst), Address>,
    /// The same tails, by the highest base fee that they cover.
    tails_by_limit: BTreeMap<(Amount, LatestFirst), Address>,
    /// Tails behind nonce gaps, by priority.
    gapped: BTreeMap<(Priority, LatestFirst), Address>,
    gapped_weight: u64,
}

/// Next transaction to evict.
#[derive(Clone, Copy, Debug)]
pub(super) struct EvictionCandidate {
    pub(super) sender: Address,
    pub(super) standing: Standing,
    pub(super) priority: Priority,
}

impl Indexes {
    pub(super) fn new(base_fee: Amount) -> Self {
        Self {
            base_fee,
            includable_heads: BTreeMap::new(),
            heads: BTreeMap::new(),
            tails_by_priority: BTreeMap::new(),
            tails_by_limit: BTreeMap::new(),
            gapped: BTreeMap::new(),
            gapped_weight: 0,
        }
    }

    pub(super) fn base_fee(&self) -> Amount {
        self.base_fee
    }

    pub(super) fn gapped_weight(&self) -> ByteCount {
        ByteCount::new(self.gapped_weight)
    }

    pub(super) fn includable_heads(&self) -> &BTreeMap<HeadKey, Address> {
        &self.includable_heads
    }

    /// Sets the base fee. Updates only the heads whose limits are between the old and the
    /// new base fee.
    pub(super) fn set_base_fee(&mut self, base_fee: Amount) {
        let before = std::mem::replace(&mut self.base_fee, base_fee);
        let edge = |base_fee| (base_fee, Arrival(0));
        for (&(_, arrival), &(priority, sender)) in self
            .heads
            .range(edge(before.min(base_fee))..edge(before.max(base_fee)))
        {
            let key = (Reverse(priority), arrival);
            if base_fee < before {
                self.includable_heads.insert(key, sender);
            } else {
                self.includable_heads.remove(&key);
            }
        }
    }

    pub(super) fn update(&mut self, sender: Address, before: &IndexData, after: &IndexData) {
        if before.head != after.head {
            before.head.iter().for_each(|head| self.remove_head(head));
            after
                .head
                .iter()
                .for_each(|head| self.insert_head(head, sender));
        }
        if before.ready_tail != after.ready_tail {
            if let Some(tail) = &before.ready_tail {
                self.tails_by_priority.remove(&priority_key(tail));
                self.tails_by_limit.remove(&limit_key(tail));
            }
            if let Some(tail) = &after.ready_tail {
                self.tails_by_priority.insert(priority_key(tail), sender);
                self.tails_by_limit.insert(limit_key(tail), sender);
            }
        }
        if before.gapped_tail != after.gapped_tail {
            if let Some(tail) = &before.gapped_tail {
                self.gapped.remove(&priority_key(tail));
            }
            if let Some(tail) = &after.gapped_tail {
                self.gapped.insert(priority_key(tail), sender);
            }
        }
        self.gapped_weight -= before.gapped_weight.get();
        self.gapped_weight += after.gapped_weight.get();
    }

    fn insert_head(&mut self, head: &Head, sender: Address) {
        let key = (head.base_fee_limit, head.arrival);
        self.heads.insert(key, (head.priority, sender));
        if head.base_fee_limit >= self.base_fee {
            let key = (Reverse(head.priority), head.arrival);
            self.includable_heads.insert(key, sender);
        }
    }

    fn remove_head(&mut self, head: &Head) {
        self.heads.remove(&(head.base_fee_limit, head.arrival));
        self.includable_heads
            .remove(&(Reverse(head.priority), head.arrival));
    }

    /// Returns the queue tail to evict next: first those behind a nonce gap; then the one
    /// furthest below the base fee; then the one with the lowest priority.
    pub(super) fn cheapest(&self) -> Option<EvictionCandidate> {
        if let Some(gapped) = self.cheapest_gapped() {
            return Some(gapped);
        }
        let (standing, sender) = match self.tails_by_limit.first_key_value() {
            Some(((limit, _), &sender)) if *limit < self.base_fee => {
                (Standing::Underpriced, sender)
            }
            _ => (
                Standing::Ready,
                *self.tails_by_priority.first_key_value()?.1,
            ),
        };
        let priority = self.tails_by_priority.first_key_value()?.0.0;
        Some(EvictionCandidate {
            sender,
            standing,
            priority,
        })
    }

    pub(super) fn cheapest_gapped(&self) -> Option<EvictionCandidate> {
        let (&(priority, _), &sender) = self.gapped.first_key_value()?;
        Some(EvictionCandidate {
            sender,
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
