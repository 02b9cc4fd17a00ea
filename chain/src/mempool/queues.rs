//! Slab of all sender queues. Indexes refer to a queue by its handle, an O(1) lookup.

use std::collections::{BTreeMap, btree_map};
use std::fmt;
use std::ops::{Index, IndexMut};

use pyralog_primitives::Address;
use pyralog_primitives::state::AccountState;
use slab::Slab;

use super::queue::Queue;

/// Handle of a queue. Handles are reused, so results must not depend on their order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueueId(usize);

/// Address as big-endian integers, which sort the same way without calls of `memcmp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct SenderKey(u64, u64, u32);

impl From<&Address> for SenderKey {
    fn from(address: &Address) -> Self {
        let [head @ .., a, b, c, d] = *address.as_bytes();
        let (words, _) = head.as_chunks();
        let last = u32::from_be_bytes([a, b, c, d]);
        Self(
            u64::from_be_bytes(words[0]),
            u64::from_be_bytes(words[1]),
            last,
        )
    }
}
const _: () = assert!(Address::BYTES == 8 + 8 + 4);

/// Queues of all senders with pending transactions.
#[derive(Clone, Default)]
pub(super) struct Queues {
    /// Boxed, because a slab keeps its capacity, and the pool's memory limit does not count vacant slots.
    slab: Slab<Box<Queue>>,
    /// A tree, because senders can choose addresses that collide in an unkeyed hash table.
    by_sender: BTreeMap<SenderKey, QueueId>,
}

impl Queues {
    /// Returns the handle of a sender's queue.
    pub(super) fn id_of(&self, sender: &Address) -> Option<QueueId> {
        self.by_sender.get(&sender.into()).copied()
    }

    /// Returns the queue of a sender.
    pub(super) fn get(&self, sender: &Address) -> Option<&Queue> {
        self.id_of(sender).map(|id| &self[id])
    }

    /// Returns the handle of a sender's queue; creates an empty queue if there is none.
    pub(super) fn id_or_insert(&mut self, sender: Address, account: AccountState) -> QueueId {
        match self.by_sender.entry((&sender).into()) {
            btree_map::Entry::Occupied(entry) => *entry.get(),
            btree_map::Entry::Vacant(entry) => {
                let queue = Box::new(Queue::new(sender, account));
                *entry.insert(QueueId(self.slab.insert(queue)))
            }
        }
    }

    pub(super) fn remove(&mut self, id: QueueId) {
        let queue = self.slab.remove(id.0);
        self.by_sender.remove(&(&queue.sender).into());
    }

    /// Iterates over the queues, ordered by sender.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Queue> {
        self.by_sender.values().map(|id| &self[*id])
    }
}

/// Shows the queues; a slab would show only its size.
impl fmt::Debug for Queues {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}

impl Index<QueueId> for Queues {
    type Output = Queue;

    fn index(&self, id: QueueId) -> &Queue {
        &self.slab[id.0]
    }
}

impl IndexMut<QueueId> for Queues {
    fn index_mut(&mut self, id: QueueId) -> &mut Queue {
        &mut self.slab[id.0]
    }
}
