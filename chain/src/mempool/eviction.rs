//! Eviction: removes the lowest-priority transactions, always from the end of a sender's
//! queue.
//!
//! Followers can promise a tip that they never pay: they expire behind their head, or it spends their balance. So they
//! can displace the heads of other senders from only half of the pool.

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

/// Memory for a transaction that is not in the pool.
#[derive(Clone, Copy, Default)]
struct Room {
    bytes: u64,
    /// The same if it is a follower, and otherwise zero.
    follower_bytes: u64,
}

impl Mempool {
    /// Evicts the lowest-priority transactions until the pool is within its limits. If
    /// the newcomer would be among them, only the newcomer is removed.
    pub(super) fn make_room(&mut self, newcomer: Arrival) -> Result<Vec<Victim>, Rejection> {
        let mut victims = Vec::new();
        while let Some((cheapest, why)) = self.next_victim(Room::default()) {
            let followers = self.indexes.follower_weight();
            let taken = self.remove_cheapest(&cheapest);
            if taken.entry.arrival == newcomer {
                let checked = &taken.entry.transaction;
                let room = Room {
                    bytes: checked.weight().get(),
                    follower_bytes: followers.get() - self.indexes.follower_weight().get(),
                };
                let tip_min = self.min_tip_to_admit(checked, room, &mut victims);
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
        while let Some((cheapest, why)) = self.next_victim(Room::default()) {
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

    /// Returns the next transaction to evict if the pool must have this room.
    fn next_victim(&self, room: Room) -> Option<(EvictionCandidate, EvictionReason)> {
        let bytes_max = self.limits.bytes_max.get();
        if self.bytes().get() + room.bytes > bytes_max {
            let spares_heads =
                self.indexes.follower_weight().get() + room.follower_bytes > bytes_max / 2;
            return Some((
                self.indexes.cheapest(spares_heads)?,
                EvictionReason::PoolFull,
            ));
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
        room: Room,
        victims: &mut Vec<Victim>,
    ) -> Amount {
        let mut last = None;
        while let Some((cheapest, why)) = self.next_victim(room) {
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
