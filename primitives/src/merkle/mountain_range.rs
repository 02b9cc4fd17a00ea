//! Merkle mountain range: an append-only tree that creates proofs.

use std::ops::Range;

use super::lanes::{hash_encoded_leaves, hash_leaf, hash_leaves, hash_parent, hash_parents};
use super::proof::{ConsistencyProof, InclusionProof};
use super::shape::{NodePosition, consistency_subtrees, inclusion_subtrees, subtree_root};
use super::{MerkleRoot, Node};
use crate::codec::{Canonical, List};
use crate::hash::Hash;
use crate::numbers::{LeafCount, LeafIndex};

/// Tree of an append-only list, with every perfect subtree in memory: two hashes per
/// leaf.
#[derive(Clone, Debug, Default)]
pub struct MountainRange {
    /// `levels[k][i]` is the root of the `i`-th perfect tree of 2^k leaves.
    levels: Vec<Vec<Node>>,
}

impl MountainRange {
    /// Creates an empty tree.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the number of leaves.
    pub fn count(&self) -> LeafCount {
        LeafCount::new(self.leaves())
    }

    fn leaves(&self) -> u64 {
        self.levels.first().map_or(0, Vec::len) as u64
    }

    /// Appends one record.
    pub fn append(&mut self, record: &[u8]) {
        self.level(0).push(hash_leaf(record));
        self.complete_levels();
    }

    /// Appends many records; several times faster than one by one.
    pub fn extend<'a>(&mut self, records: impl IntoIterator<Item = &'a [u8]>) {
        hash_leaves(records.into_iter(), self.level(0));
        self.complete_levels();
    }

    /// Replaces a record. Does nothing if there is none at `index`.
    pub fn replace(&mut self, index: LeafIndex, record: &[u8]) {
        let Ok(mut index) = usize::try_from(index.get()) else {
            return;
        };
        let mut node = hash_leaf(record);
        for level in 0..self.levels.len() {
            let Some(old) = self.levels[level].get_mut(index) else {
                return;
            };
            *old = node;
            let first = index / 2 * 2;
            let Some([left, right]) = self.levels[level].get(first..first + 2) else {
                return;
            };
            node = hash_parent(left, right);
            index /= 2;
        }
    }

    fn level(&mut self, level: usize) -> &mut Vec<Node> {
        if self.levels.len() == level {
            self.levels.push(Vec::new());
        }
        &mut self.levels[level]
    }

    /// Hashes the parents that are now complete, level by level.
    fn complete_levels(&mut self) {
        if self.levels.is_empty() {
            return;
        }
        for level in 0.. {
            let children = self.levels[level].len() / 2 * 2;
            let done = self.levels.get(level + 1).map_or(0, Vec::len) * 2;
            if done == children {
                return;
            }
            self.level(level + 1);
            let (below, above) = self.levels.split_at_mut(level + 1);
            hash_parents(&below[level][done..children], &mut above[0]);
        }
    }

    /// Returns the commitment to all records.
    pub fn root(&self) -> MerkleRoot {
        let count = self.leaves();
        // The empty tree needs no distinct root: the commitment contains the count.
        let tree = self.subtree(0..count).unwrap_or_default();
        MerkleRoot::from_tree_root(LeafCount::new(count), &tree)
    }

    /// Proves that the record at `index` is included under [`Self::root`]; `None` if
    /// there is no such record.
    pub fn prove(&self, index: LeafIndex) -> Option<InclusionProof> {
        let count = self.leaves();
        if index.get() >= count {
            return None;
        }
        let path = self.hashes(inclusion_subtrees(index.get(), count));
        Some(InclusionProof {
            count: self.count(),
            index,
            path,
        })
    }

    /// Proves that the first `old` records have not changed. Returns `None` if the list
    /// is shorter, and for zero, where there is nothing to prove.
    pub fn prove_consistency(&self, old: LeafCount) -> Option<ConsistencyProof> {
        if old.get() == 0 || old > self.count() {
            return None;
        }
        let path = self.hashes(consistency_subtrees(old.get(), self.leaves()));
        Some(ConsistencyProof {
            old_count: old,
            new_count: self.count(),
            path,
        })
    }

    fn hashes<const MAX: usize>(&self, subtrees: Vec<Range<u64>>) -> List<Hash, MAX> {
        let hashes = subtrees
            .into_iter()
            .filter_map(|leaves| self.subtree(leaves));
        List::new(hashes.map(Hash::new).collect())
            .expect("a tree over u64 leaves has at most 64 levels")
    }

    fn subtree(&self, leaves: Range<u64>) -> Option<Node> {
        let node =
            |position: NodePosition| self.levels[position.level as usize][to_usize(position.index)];
        subtree_root(leaves, node, hash_parent)
    }
}

/// Returns the commitment to a list of records, computed at once.
pub fn merkle_root<'a>(records: impl IntoIterator<Item = &'a [u8]>) -> MerkleRoot {
    let mut range = MountainRange::new();
    range.extend(records);
    range.root()
}

/// Returns the commitment to the canonical encodings of values.
pub(crate) fn encoded_root<T: Canonical>(values: &[T]) -> MerkleRoot {
    let mut leaves = Vec::new();
    hash_encoded_leaves(values.iter(), &mut leaves);
    root_of_leaves(&leaves)
}

/// Returns [`encoded_root`] of each list. Short lists share the SIMD lanes.
pub(crate) fn encoded_roots<'a, T: Canonical + 'a>(
    lists: impl Iterator<Item = &'a [T]> + Clone,
) -> Vec<MerkleRoot> {
    let mut leaves = Vec::new();
    hash_encoded_leaves(lists.clone().flatten(), &mut leaves);
    let mut rest = leaves.as_slice();
    let root = |list: &[T]| {
        let list_leaves = rest.split_off(..list.len());
        root_of_leaves(list_leaves.expect("each value has a leaf"))
    };
    lists.map(root).collect()
}

fn root_of_leaves(leaves: &[Node]) -> MerkleRoot {
    if let [leaf] = leaves {
        return MerkleRoot::from_tree_root(LeafCount::new(1), leaf);
    }
    let mut range = MountainRange {
        levels: vec![leaves.to_vec()],
    };
    range.complete_levels();
    range.root()
}

fn to_usize(index: u64) -> usize {
    usize::try_from(index).expect("the node is in memory, so its index fits")
}
