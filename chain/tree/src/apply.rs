//! Applying changes to the pages.
//!
//! Changes are sorted and split at each fork. Pages that another version shares are copied
//! before a change, others are changed in place. Changed nodes are only marked dirty, and
//! hashed later; a subtree with many changes is hashed immediately, while its pages are in
//! the CPU cache.

use pyralog_primitives::kernel::RawHash;
use pyralog_primitives::state_proof::path_bit;

use crate::entry::{Entry, split_by_bit};
use crate::lanes::hash_page;
use crate::page::{InnerPage, LEAF_ENTRY_COUNT_MAX, Link, TOP, WIDTH};
use crate::page_pool::{PagePool, unshared_mut};

/// Number of changes above which a subtree is hashed immediately. Too high: its pages leave
/// the CPU cache before they are hashed. Too low: the SIMD lanes of BLAKE3 are not filled.
const IMMEDIATE_HASH_CHANGES: usize = 128;

/// Change of one key; without a value the key is removed.
#[derive(Clone, Copy)]
pub(crate) struct Change<'c> {
    pub(crate) key: &'c RawHash,
    pub(crate) value: Option<&'c RawHash>,
}

/// Applies changes to pages, and counts added and removed keys.
#[derive(Default)]
pub(crate) struct Writer {
    /// Number of added keys.
    pub(crate) added: usize,
    /// Number of removed keys.
    pub(crate) removed: usize,
    /// Source of new pages.
    pub(crate) pool: PagePool,
    /// Reused buffer for the new entries of a leaf page.
    merged: Vec<Entry>,
}

impl Writer {
    /// Creates a writer that takes its pages from a pool.
    pub(crate) fn new(pool: PagePool) -> Self {
        Self {
            pool,
            ..Self::default()
        }
    }

    /// Applies sorted changes to the subtree at a position of a page, which is at `depth`.
    /// Returns whether the subtree changed.
    pub(crate) fn apply(
        &mut self,
        page: &mut InnerPage,
        position: usize,
        depth: usize,
        changes: &[Change<'_>],
    ) -> bool {
        if changes.is_empty() {
            return false;
        }
        if page.is_fork(position) {
            let (left, right) = split_changes_by_bit(changes, depth);
            let removed_before = self.removed;
            let left = self.apply(page, 2 * position, depth + 1, left);
            let right = self.apply(page, 2 * position + 1, depth + 1, right);
            if left || right {
                page.dirty.insert(position);
            }
            if self.removed > removed_before {
                merge_into_leaf(&mut self.pool, page, position);
            }
            left || right
        } else if let Link::InnerPage(below) = page.link_mut(position) {
            let below = self.pool.make_mut(below);
            let differs = self.apply(below, TOP, depth, changes);
            if differs {
                hash_or_mark(page, position, depth, changes.len());
            }
            differs
        } else {
            self.apply_to_leaf(page, position, depth, changes)
        }
    }

    fn apply_to_leaf(
        &mut self,
        page: &mut InnerPage,
        position: usize,
        depth: usize,
        changes: &[Change<'_>],
    ) -> bool {
        let mut merged = std::mem::take(&mut self.merged);
        let differs = self.merge(page.link(position).entries(), changes, &mut merged);
        if differs {
            build_subtree(&mut self.pool, page, position, depth, &merged);
        }
        self.merged = merged;
        differs
    }

    /// Writes the entries with all changes applied to `merged`. Returns whether they
    /// differ from the old ones.
    fn merge(&mut self, old: &[Entry], changes: &[Change<'_>], merged: &mut Vec<Entry>) -> bool {
        merged.clear();
        let mut old = old.iter().peekable();
        let mut differs = false;
        for change in changes {
            while let Some(entry) = old.next_if(|entry| entry.key < *change.key) {
                merged.push(*entry);
            }
            let before = old.next_if(|entry| entry.key == *change.key);
            differs |= before.map(|entry| &entry.value) != change.value;
            self.added += usize::from(before.is_none() && change.value.is_some());
            self.removed += usize::from(before.is_some() && change.value.is_none());
            merged.extend(change.value.map(|value| Entry {
                key: *change.key,
                value: *value,
            }));
        }
        merged.extend(old);
        differs
    }
}

/// Builds the subtree of sorted entries at a position that is not a fork and is at `depth`:
/// one leaf page, or several pages.
pub(crate) fn build_subtree(
    pool: &mut PagePool,
    page: &mut InnerPage,
    position: usize,
    depth: usize,
    entries: &[Entry],
) {
    if entries.len() <= LEAF_ENTRY_COUNT_MAX {
        pool.write_leaf(page.link_mut(position), entries);
        page.dirty.insert(position);
    } else if position < WIDTH {
        *page.link_mut(position) = Link::Empty;
        page.forks.insert(position);
        page.dirty.insert(position);
        let (left, right) = split_by_bit(entries, depth);
        build_subtree(pool, page, 2 * position, depth + 1, left);
        build_subtree(pool, page, 2 * position + 1, depth + 1, right);
    } else {
        let mut below = pool.new_inner();
        build_subtree(pool, unshared_mut(&mut below), TOP, depth, entries);
        *page.link_mut(position) = Link::InnerPage(below);
        hash_or_mark(page, position, depth, entries.len());
    }
}

/// Merges the subtree of a fork into one leaf page, if its entries fit.
fn merge_into_leaf(pool: &mut PagePool, page: &mut InnerPage, position: usize) {
    let sides = [2 * position, 2 * position + 1];
    let is_few =
        |position| !page.is_fork(position) && !matches!(page.link(position), Link::InnerPage(_));
    if !sides.into_iter().all(is_few) {
        return;
    }
    let entries = sides.map(|position| page.link(position).entries()).concat();
    if entries.len() > LEAF_ENTRY_COUNT_MAX {
        return;
    }
    for position in sides {
        *page.link_mut(position) = Link::Empty;
        page.dirty.remove(position);
    }
    page.forks.remove(position);
    pool.write_leaf(page.link_mut(position), &entries);
}

/// Hashes the inner page at a position after `count` changes, or marks it dirty if there
/// were few. A page that has no fork any more is replaced with its only child.
fn hash_or_mark(page: &mut InnerPage, position: usize, depth: usize, count: usize) {
    let Link::InnerPage(below) = page.link_mut(position) else {
        return;
    };
    let below = unshared_mut(below);
    if !below.is_fork(TOP) {
        let only = std::mem::take(below.link_mut(TOP));
        *page.link_mut(position) = only;
        page.dirty.insert(position);
    } else if count > IMMEDIATE_HASH_CHANGES {
        let hash = hash_page(below, depth);
        page.set_node(position, &hash);
    } else {
        page.dirty.insert(position);
    }
}

fn split_changes_by_bit<'a, 'c>(
    changes: &'a [Change<'c>],
    depth: usize,
) -> (&'a [Change<'c>], &'a [Change<'c>]) {
    changes.split_at(changes.partition_point(|change| !path_bit(change.key, depth)))
}
