//! Pages, the building blocks of the tree.
//!
//! An inner page covers three levels of the tree. Its positions are numbered as in a binary
//! heap: 1 is the top, the children of *p* are 2*p* and 2*p* + 1, and the last level is 8
//! to 15. A position is either a *fork* with two children in the same page, or it has a
//! *link*: to nothing, to a leaf page, or, in the last level only, to another inner page.

use std::sync::Arc;

use pyralog_primitives::kernel::RawHash;
use pyralog_primitives::state_proof::path_bit;

use crate::entry::Entry;

/// Maximum number of entries in a leaf page. Too high: a change copies and hashes many other
/// entries. Too low: the inner pages take more memory than the entries.
pub(crate) const LEAF_ENTRY_COUNT_MAX: usize = 8;
/// Levels of the tree in one inner page.
const LEVELS: usize = 3;
/// Number of links in an inner page: the number of positions in the last level, and its
/// first position.
pub(crate) const WIDTH: usize = 1 << LEVELS;
/// Top position of an inner page.
pub(crate) const TOP: usize = 1;

/// Subtree at a position. Its hash is stored in the page with the link.
#[derive(Clone, Default)]
pub(crate) enum Link {
    /// Subtree without entries.
    #[default]
    Empty,
    /// Subtree with at most [`LEAF_ENTRY_COUNT_MAX`] entries.
    LeafPage(Arc<LeafPage>),
    /// Subtree with more entries.
    InnerPage(Arc<InnerPage>),
}

impl Link {
    /// Returns the entries of a leaf page; none for an inner page.
    pub(crate) fn entries(&self) -> &[Entry] {
        match self {
            Self::LeafPage(leaf) => leaf.entries(),
            Self::Empty | Self::InnerPage(_) => &[],
        }
    }
}

/// Leaf page: a few entries, sorted by key. Their inner nodes are not stored.
pub(crate) struct LeafPage {
    count: usize,
    entries: [Entry; LEAF_ENTRY_COUNT_MAX],
}

impl Default for LeafPage {
    fn default() -> Self {
        Self {
            count: 0,
            entries: [Entry::BLANK; LEAF_ENTRY_COUNT_MAX],
        }
    }
}

impl LeafPage {
    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries[..self.count]
    }

    pub(crate) fn put(&mut self, entries: &[Entry]) {
        self.entries[..entries.len()].copy_from_slice(entries);
        self.count = entries.len();
    }
}

/// Set of positions of an inner page, one bit each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct PositionSet(u16);

impl PositionSet {
    /// Returns the positions of the level that begins with `first`.
    pub(crate) fn of_level(first: usize) -> Self {
        Self(((1 << first) - 1) << first)
    }

    pub(crate) fn contains(self, position: usize) -> bool {
        self.0 >> position & 1 == 1
    }

    pub(crate) fn insert(&mut self, position: usize) {
        self.0 |= 1 << position;
    }

    pub(crate) fn remove(&mut self, position: usize) {
        self.0 &= !(1 << position);
    }

    pub(crate) fn intersection(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    pub(crate) fn difference(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// Iterates over the positions in ascending order.
    pub(crate) fn iter(self) -> impl Iterator<Item = usize> {
        let mut left = self.0;
        std::iter::from_fn(move || {
            let position = left.trailing_zeros() as usize;
            left &= left.wrapping_sub(1);
            (position < 2 * WIDTH).then_some(position)
        })
    }
}

/// Inner page: three levels of forks, with the hashes of their nodes.
#[derive(Default)]
pub(crate) struct InnerPage {
    pub(crate) forks: PositionSet,
    /// Positions whose hash is outdated. Empty outside of an update.
    pub(crate) dirty: PositionSet,
    nodes: [RawHash; 2 * WIDTH - 1],
    pub(crate) links: [Link; WIDTH],
}

/// Borrowed parts of an inner page for hashing.
pub(crate) struct DirtyParts<'p> {
    /// Dirty positions with a link.
    pub(crate) ends: PositionSet,
    /// Dirty forks.
    pub(crate) forks: PositionSet,
    pub(crate) nodes: Nodes<'p>,
    pub(crate) links: &'p mut [Link; WIDTH],
}

/// Node hashes of an inner page, by position.
pub(crate) struct Nodes<'p>(&'p mut [RawHash; 2 * WIDTH - 1]);

impl Nodes<'_> {
    pub(crate) fn get(&self, position: usize) -> &RawHash {
        &self.0[position - TOP]
    }

    pub(crate) fn set(&mut self, position: usize, hash: &RawHash) {
        self.0[position - TOP] = *hash;
    }
}

impl InnerPage {
    /// Removes all forks.
    pub(crate) fn clear(&mut self) {
        (self.forks, self.dirty) = (PositionSet::default(), PositionSet::default());
    }

    /// Overwrites this page with a copy of another one.
    pub(crate) fn copy_from(&mut self, other: &Self) {
        (self.forks, self.dirty) = (other.forks, other.dirty);
        self.nodes = other.nodes;
        self.links.clone_from(&other.links);
    }

    /// Returns the hash at a position.
    pub(crate) fn node(&self, position: usize) -> &RawHash {
        &self.nodes[position - TOP]
    }

    pub(crate) fn set_node(&mut self, position: usize, hash: &RawHash) {
        self.nodes[position - TOP] = *hash;
    }

    /// Reports whether a position is a fork.
    pub(crate) fn is_fork(&self, position: usize) -> bool {
        self.forks.contains(position)
    }

    /// Returns the link at a position that is not a fork.
    pub(crate) fn link(&self, position: usize) -> &Link {
        &self.links[link_index(position)]
    }

    pub(crate) fn link_mut(&mut self, position: usize) -> &mut Link {
        &mut self.links[link_index(position)]
    }

    /// Returns the position where the path of a key leaves the page, which is at `depth`.
    pub(crate) fn find_end(&self, key: &RawHash, depth: usize) -> usize {
        let mut position = TOP;
        while self.is_fork(position) {
            position = child_position(position, key, depth);
        }
        position
    }

    /// Returns the dirty positions for hashing, and clears the dirty marks.
    pub(crate) fn take_dirty(&mut self) -> DirtyParts<'_> {
        let dirty = std::mem::take(&mut self.dirty);
        DirtyParts {
            ends: dirty.difference(self.forks),
            forks: dirty.intersection(self.forks),
            nodes: Nodes(&mut self.nodes),
            links: &mut self.links,
        }
    }
}

/// Returns the index of the link of a position: that of its first descendant in the last
/// level.
pub(crate) fn link_index(position: usize) -> usize {
    (position << (LEVELS - level(position))) - WIDTH
}

/// Returns the level of a position below the top of its page.
pub(crate) fn level(position: usize) -> usize {
    position.ilog2() as usize
}

/// Returns the next position on the path of a key, below a fork of a page at `depth`.
pub(crate) fn child_position(position: usize, key: &RawHash, depth: usize) -> usize {
    2 * position + usize::from(path_bit(key, depth + level(position)))
}
