//! Eviction: removes the lowest-priority transactions, always from the end of a sender's
//! queue.

use pyralog_primitives::Amount;

use super::index::EvictionCandidate;
use super::pool::{Mempool, RemovedEntry};
use super::pool_transaction::PoolTransaction;
use super::queue::Arrival;
use super::rejection::Rejection;
use super::status::{EvictionReason, RemovalReason, RemovedTransaction, Standing};

/// Evicted transaction with the reason.
pub(super) struct Victim {
    pub(super) removed: RemovedEntry,
    pub(super) reason: EvictionReason,
}

impl Victim {
    pub(super) fn to_removed(&self) -> RemovedTransaction {
        let reason = self.reason;
        RemovedTransaction {
            id: self.removed.id(),
            reason: RemovalReason::Evicted { reason },
        }
    }
}

impl Mempool {
    /// Evicts the lowest-priority transactions until the pool is within its limits. If
    /// the newcomer would be among them, only the newcomer is removed.
    pub(super) fn make_room(&mut self, newcomer: Arrival) -> Result<Vec<Victim>, Rejection> {
        let mut victims = Vec::new();
        while let Some((cheapest, why)) = self.next_victim(0) {
            let taken = self.remove_cheapest(&cheapest);
            if taken.entry.arrival == newcomer {
                let checked = &taken.entry.transaction;
                let tip_min = self.min_tip_to_admit(checked, &mut victims);
                self.restore(victims.into_iter().map(|victim| victim.removed));
                let standing = cheapest.standing;
                return Err(Rejection::PoolFull { standing, tip_min });
            }
            victims.push(Victim {
                removed: taken,
                reason: why,
            });
        }
        Ok(victims)
    }

    /// Evicts the lowest-priority transactions until the pool is within its limits.
    pub(super) fn trim(&mut self) -> Vec<Victim> {
        let mut victims = Vec::new();
        while let Some((cheapest, why)) = self.next_victim(0) {
            let taken = self.remove_cheapest(&cheapest);
            victims.push(Victim {
                removed: taken,
                reason: why,
            });
        }
        victims
    }

    pub(super) fn restore(&mut self, taken: impl IntoIterator<Item = RemovedEntry>) {
        for RemovedEntry { entry, account } in taken {
            self.put(entry, account);
        }
    }

    /// Returns the next transaction to evict if `more` additional bytes must fit.
    fn next_victim(&self, more: u64) -> Option<(EvictionCandidate, EvictionReason)> {
        if self.bytes().get() + more > self.limits.bytes_max.get() {
            return Some((self.indexes.cheapest()?, EvictionReason::PoolFull));
        }
        if self.gapped_bytes() > self.limits.gapped_bytes_max {
            return Some((self.indexes.cheapest_gapped()?, EvictionReason::GapsFull));
        }
        None
    }

    fn remove_cheapest(&mut self, cheapest: &EvictionCandidate) -> RemovedEntry {
        self.remove_last(self.queues[cheapest.queue].sender)
            .expect("the indexes hold only senders that have something pending")
    }

    /// Returns the minimum tip with which the newcomer would have been admitted. Adds the
    /// transactions that it would evict to the victims.
    fn min_tip_to_admit(
        &mut self,
        newcomer: &PoolTransaction,
        victims: &mut Vec<Victim>,
    ) -> Amount {
        let mut last = None;
        while let Some((cheapest, why)) = self.next_victim(newcomer.weight().get()) {
            let taken = self.remove_cheapest(&cheapest);
            victims.push(Victim {
                removed: taken,
                reason: why,
            });
            last = Some(cheapest);
        }
        match last {
            Some(last) if last.standing == Standing::Ready => {
                last.priority.tip_above(newcomer.units())
            }
            _ => Amount::ZERO,
        }
    }
}
