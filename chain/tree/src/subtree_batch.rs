//! Batch computation of the roots of many leaf pages.
//!
//! A single leaf page has too few nodes to fill the SIMD lanes of BLAKE3. So nodes of equal
//! height are hashed together across all pages.

use pyralog_primitives::Domain;
use pyralog_primitives::kernel::{RawHash, RawPair, concat_hashes, hash_pairs};

use crate::entry::{EMPTY_HASH, Entry, split_by_bit};

/// Maximum number of subtrees in a batch. Too low: the SIMD lanes are not filled. Too high: the
/// buffers exceed the CPU cache.
const SUBTREE_COUNT_MAX: usize = 96;

/// Sorted entries of a subtree with its depth.
pub(crate) struct Subtree<'p> {
    pub(crate) entries: &'p [Entry],
    pub(crate) depth: usize,
}

/// Nodes of all subtrees of a batch.
#[derive(Default)]
struct SubtreeBatch {
    /// Node hashes by number: 0 is the empty subtree, then come the leaves.
    nodes: Vec<RawHash>,
    /// Inner nodes to hash, by height above the leaves.
    inner_nodes: Vec<Vec<InnerNode>>,
}

/// Inner node with the numbers of its children.
struct InnerNode {
    node: usize,
    left: usize,
    right: usize,
}

/// Returns the roots of subtrees, in their order.
pub(crate) fn subtree_roots(subtrees: &[Subtree<'_>]) -> Vec<RawHash> {
    subtrees
        .chunks(SUBTREE_COUNT_MAX)
        .flat_map(batch_roots)
        .collect()
}

fn batch_roots(subtrees: &[Subtree<'_>]) -> Vec<RawHash> {
    let mut batch = SubtreeBatch::default();
    batch.hash_leaves(subtrees);
    let mut first_leaf = 1;
    let mut numbers = Vec::with_capacity(subtrees.len());
    for Subtree { entries, depth } in subtrees {
        numbers.push(batch.number_nodes(entries, first_leaf, *depth).0);
        first_leaf += entries.len();
    }
    batch.hash_inner_nodes();
    numbers
        .into_iter()
        .map(|number| batch.nodes[number])
        .collect()
}

impl SubtreeBatch {
    fn hash_leaves(&mut self, subtrees: &[Subtree<'_>]) {
        let count = subtrees.iter().map(|subtree| subtree.entries.len()).sum();
        let mut pairs: Vec<RawPair> = Vec::with_capacity(count);
        for Subtree { entries, .. } in subtrees {
            pairs.extend(
                entries
                    .iter()
                    .map(|entry| concat_hashes(&entry.key, &entry.value)),
            );
        }
        // Random keys need about 1.44 inner nodes each.
        self.nodes.reserve(3 * count);
        self.nodes.resize(1 + pairs.len(), EMPTY_HASH);
        hash_pairs(Domain::StateLeaf, &pairs, &mut self.nodes[1..]);
    }

    /// Numbers the nodes of a subtree. Returns the number and height of its root.
    fn number_nodes(
        &mut self,
        entries: &[Entry],
        first_leaf: usize,
        depth: usize,
    ) -> (usize, usize) {
        match entries.len() {
            0 => (0, 0),
            1 => (first_leaf, 0),
            _ => {
                let (left, right) = split_by_bit(entries, depth);
                let middle = first_leaf + left.len();
                let (left, left_height) = self.number_nodes(left, first_leaf, depth + 1);
                let (right, right_height) = self.number_nodes(right, middle, depth + 1);
                let height = left_height.max(right_height);
                if self.inner_nodes.len() == height {
                    self.inner_nodes.push(Vec::new());
                }
                let node = self.nodes.len();
                self.nodes.push(EMPTY_HASH);
                self.inner_nodes[height].push(InnerNode { node, left, right });
                (node, height + 1)
            }
        }
    }

    fn hash_inner_nodes(&mut self) {
        let (mut pairs, mut hashes) = (Vec::new(), Vec::new());
        for steps in &self.inner_nodes {
            let pair =
                |step: &InnerNode| concat_hashes(&self.nodes[step.left], &self.nodes[step.right]);
            pairs.clear();
            pairs.extend(steps.iter().map(pair));
            hashes.resize(pairs.len(), EMPTY_HASH);
            hash_pairs(Domain::StateNode, &pairs, &mut hashes);
            for (step, hash) in steps.iter().zip(&hashes) {
                self.nodes[step.node] = *hash;
            }
        }
    }
}
