//! Versions of the state tree.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pyralog_primitives::kernel::RawHash;
use pyralog_primitives::state_proof::path_bit;
use pyralog_primitives::{Hash, StateRoot};

use crate::apply::{Change, Writer, build_subtree};
use crate::entries::Entries;
use crate::entry::{Entry, split_by_bit, subtree_root};
use crate::lanes::hash_page;
use crate::page::{InnerPage, Link, TOP, child_position, level};
use crate::page_pool::{PagePool, unshared_mut};
use crate::path::{MerklePath, PathEnd};

/// New value hashes by key hash; `None` removes the key.
pub type Changes = BTreeMap<Hash, Option<Hash>>;

/// Version of the state tree: all entries and their root.
///
/// A clone is an independent version that shares all pages at first, and costs nothing.
#[derive(Clone, Default)]
pub struct StateTree {
    /// Root page. It is the only inner page that may have no fork.
    top: Arc<InnerPage>,
    count: usize,
    /// Pool of unused pages, shared by all versions.
    pool: Arc<Mutex<PagePool>>,
}

impl StateTree {
    /// Builds the tree of entries, given as key hash and value hash in any order. If a key
    /// occurs more than once, the last entry wins.
    pub fn new(entries: impl IntoIterator<Item = (Hash, Hash)>) -> Self {
        let entry = |(key, value): (Hash, Hash)| Entry {
            key: *key.as_bytes(),
            value: *value.as_bytes(),
        };
        let mut entries: Vec<Entry> = entries.into_iter().map(entry).collect();
        entries.sort_by_key(|entry| entry.key);
        dedup_keep_last(&mut entries);
        let mut tree = Self::default();
        let (top, mut pool) = (unshared_mut(&mut tree.top), PagePool::default());
        build_subtree(&mut pool, top, TOP, 0, &entries);
        hash_page(top, 0);
        tree.count = entries.len();
        tree
    }

    #[cfg(test)]
    pub(crate) fn top(&self) -> &InnerPage {
        &self.top
    }

    #[cfg(test)]
    pub(crate) fn pooled_page_count(&self) -> usize {
        self.lock_pool().count()
    }

    /// Returns the root over all entries.
    pub fn root(&self) -> StateRoot {
        StateRoot::new(Hash::new(*self.top.node(TOP)))
    }

    /// Returns the number of entries.
    pub fn count(&self) -> usize {
        self.count
    }

    /// Returns the value hash under a key hash.
    pub fn get(&self, key: &Hash) -> Option<Hash> {
        let key = key.as_bytes();
        let (mut page, mut depth) = (&self.top, 0);
        loop {
            let position = page.find_end(key, depth);
            match page.link(position) {
                Link::InnerPage(next) => (page, depth) = (next, depth + level(position)),
                link => {
                    let mut entries = link.entries().iter();
                    let found = entries.find(|entry| entry.key == *key)?;
                    return Some(Hash::new(found.value));
                }
            }
        }
    }

    /// Iterates over all entries, sorted by key hash.
    pub fn entries(&self) -> impl Iterator<Item = (Hash, Hash)> {
        Entries::of(&self.top).map(|entry| (Hash::new(entry.key), Hash::new(entry.value)))
    }

    /// Applies changes to this version only.
    pub fn update(&mut self, changes: &Changes) {
        let changes = changes.iter().map(|(key, value)| Change {
            key: key.as_bytes(),
            value: value.as_ref().map(Hash::as_bytes),
        });
        let changes: Vec<Change<'_>> = changes.collect();
        // Take the pool out of the lock, so that dropping a version never waits for an
        // update.
        let pool = std::mem::take(&mut *self.lock_pool());
        let mut writer = Writer::new(pool);
        let top = writer.pool.make_mut(&mut self.top);
        if writer.apply(top, TOP, 0, &changes) {
            hash_page(top, 0);
        }
        self.count = self.count + writer.added - writer.removed;
        self.lock_pool().merge(writer.pool);
    }

    fn lock_pool(&self) -> MutexGuard<'_, PagePool> {
        // Poisoning is harmless: all pages in the pool are unused.
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the path of a key, given its hash.
    pub fn path(&self, key: &Hash) -> MerklePath {
        let key = key.as_bytes();
        let (mut page, mut depth, mut siblings) = (&self.top, 0, Vec::new());
        loop {
            let mut position = TOP;
            while page.is_fork(position) {
                position = child_position(position, key, depth);
                siblings.push(Hash::new(*page.node(position ^ 1)));
            }
            depth += level(position);
            match page.link(position) {
                Link::InnerPage(next) => page = next,
                link => {
                    let end = descend(link.entries(), key, depth, &mut siblings);
                    return MerklePath { end, siblings };
                }
            }
        }
    }
}

impl Drop for StateTree {
    fn drop(&mut self) {
        // If another version has locked the pool, free the pages instead.
        if let Ok(mut pool) = self.pool.try_lock() {
            pool.reclaim(&mut self.top);
        }
    }
}

/// Removes adjacent entries with the same key except the last one.
fn dedup_keep_last(entries: &mut Vec<Entry>) {
    entries.dedup_by(|later, kept| {
        let same = later.key == kept.key;
        if same {
            kept.value = later.value;
        }
        same
    });
}

/// Follows the path of a key inside a leaf page at `depth`. Returns its end.
fn descend(
    mut entries: &[Entry],
    key: &RawHash,
    mut depth: usize,
    siblings: &mut Vec<Hash>,
) -> PathEnd {
    while entries.len() > 1 {
        let (left, right) = split_by_bit(entries, depth);
        let (same, other) = if path_bit(key, depth) {
            (right, left)
        } else {
            (left, right)
        };
        siblings.push(Hash::new(subtree_root(other, depth + 1)));
        (entries, depth) = (same, depth + 1);
    }
    match entries {
        [] => PathEnd::Empty,
        [only, ..] if only.key == *key => PathEnd::Value(Hash::new(only.value)),
        [only, ..] => PathEnd::OtherKey {
            key: Hash::new(only.key),
            value: Hash::new(only.value),
        },
    }
}

impl std::fmt::Debug for StateTree {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "StateTree({} entries, {})", self.count(), self.root())
    }
}
