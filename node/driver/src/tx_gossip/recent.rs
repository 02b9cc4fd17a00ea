//! A bounded set of recent ids.

#![expect(
    clippy::disallowed_types,
    reason = "the hash tables are never iterated, so their random keys cannot affect results"
)]

use std::collections::HashSet;

use pyralog_primitives::ShortId;

/// Stores at least the last `capacity` ids, and at most twice as many.
#[derive(Debug)]
pub(crate) struct RecentIds {
    capacity: usize,
    current: HashSet<ShortId>,
    previous: HashSet<ShortId>,
}

impl RecentIds {
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            current: HashSet::new(),
            previous: HashSet::new(),
        }
    }

    pub(crate) fn contains(&self, id: ShortId) -> bool {
        self.current.contains(&id) || self.previous.contains(&id)
    }

    pub(crate) fn insert(&mut self, id: ShortId) {
        if self.current.len() >= self.capacity {
            self.previous = std::mem::take(&mut self.current);
        }
        self.current.insert(id);
    }

    /// Removes the older half of the ids.
    pub(crate) fn forget_older(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }

    pub(crate) fn remove(&mut self, id: ShortId) {
        self.current.remove(&id);
        self.previous.remove(&id);
    }
}
