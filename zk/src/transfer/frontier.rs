//! Frontier of the note tree: the nodes needed to append leaves and to compute the root.
//!
//! The tree has depth [`TREE_DEPTH`], and its unused leaves are zero. Both operations report each
//! inner node that they hash, so a wallet can keep those on the paths of its notes.

use std::sync::LazyLock;

use ark_bn254::Fr;
use ark_ff::AdditiveGroup;
use pyralog_primitives::LeafCount;

use super::note::TREE_DEPTH;
use crate::poseidon::{Poseidon, Purpose};

/// Maximum number of notes. The last pair of leaves stays unused, so there is always a right edge.
pub const NOTE_COUNT_MAX: LeafCount = LeafCount::new((1 << TREE_DEPTH) - 2);

/// Root of an empty subtree at each level, from the leaf to the whole tree.
static EMPTY_ROOTS: LazyLock<Vec<Fr>> = LazyLock::new(|| {
    let mut hasher = TreeHasher::default();
    let roots = std::iter::successors(Some(Fr::ZERO), |below| Some(hasher.hash([*below; 2])));
    roots.take(TREE_DEPTH + 1).collect()
});

/// Returns the root of the tree without notes.
pub fn empty_root() -> Fr {
    EMPTY_ROOTS[TREE_DEPTH]
}

/// Hasher for inner nodes, reusable because its creation is expensive.
pub struct TreeHasher(Poseidon);

impl Default for TreeHasher {
    fn default() -> Self {
        Self(Poseidon::new(Purpose::TreeNode))
    }
}

impl TreeHasher {
    fn hash(&mut self, children: [Fr; 2]) -> Fr {
        self.0.hash(&children).expect("a node has two children")
    }
}

/// Inner node with its children.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InnerNode {
    /// Level of the node; leaves have level 0.
    pub level: usize,
    /// Index of the node in its level.
    pub index: u64,
    /// Left and right child.
    pub children: [Fr; 2],
}

/// Number of leaves, and the roots of the perfect subtrees that cover them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Frontier {
    count: u64,
    /// Subtree roots for the set bits of `count`, largest first.
    peaks: Vec<Fr>,
}

impl Frontier {
    /// Restores a frontier; `None` if the number of peaks does not fit the count.
    pub fn new(count: LeafCount, peaks: Vec<Fr>) -> Option<Self> {
        let is_valid = count <= NOTE_COUNT_MAX && peaks.len() == count.get().count_ones() as usize;
        let count = count.get();
        is_valid.then_some(Self { count, peaks })
    }

    /// Returns the number of leaves.
    pub const fn count(&self) -> LeafCount {
        LeafCount::new(self.count)
    }

    /// Returns the roots of the perfect subtrees, the largest first.
    pub fn peaks(&self) -> &[Fr] {
        &self.peaks
    }

    /// Appends a leaf, and reports the inner nodes that it completes. Panics if the tree has
    /// [`NOTE_COUNT_MAX`] leaves.
    pub fn append(
        &mut self,
        leaf: Fr,
        hasher: &mut TreeHasher,
        mut on_node: impl FnMut(InnerNode),
    ) {
        assert!(self.count() < NOTE_COUNT_MAX, "the caller checks the count");
        let mut node = leaf;
        for level in 1..=self.count.trailing_ones() as usize {
            let children = [self.peaks.pop().expect("each set bit has a peak"), node];
            on_node(InnerNode {
                level,
                index: self.count >> level,
                children,
            });
            node = hasher.hash(children);
        }
        self.peaks.push(node);
        self.count += 1;
    }

    /// Computes the root, and reports the incomplete inner nodes above the first unused leaf.
    pub fn root(&self, hasher: &mut TreeHasher, mut on_node: impl FnMut(InnerNode)) -> Fr {
        let mut peaks = self.peaks.iter().rev();
        (0..TREE_DEPTH).fold(Fr::ZERO, |node, below| {
            let children = if self.count >> below & 1 == 1 {
                [*peaks.next().expect("each set bit has a peak"), node]
            } else {
                [node, EMPTY_ROOTS[below]]
            };
            on_node(InnerNode {
                level: below + 1,
                index: self.count >> (below + 1),
                children,
            });
            hasher.hash(children)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Computes the root level by level, from all leaves.
    fn naive_root(leaves: &[Fr], hasher: &mut TreeHasher) -> Fr {
        let (mut nodes, mut empty) = (leaves.to_vec(), Fr::ZERO);
        for _ in 0..TREE_DEPTH {
            nodes.resize(nodes.len().max(1).next_multiple_of(2), empty);
            let pairs = nodes.as_chunks().0.iter();
            nodes = pairs.map(|pair| hasher.hash(*pair)).collect();
            empty = hasher.hash([empty; 2]);
        }
        nodes[0]
    }

    #[test]
    fn root_equals_that_of_the_whole_tree() {
        let (mut hasher, mut frontier) = (TreeHasher::default(), Frontier::default());
        assert_eq!(empty_root(), naive_root(&[], &mut hasher));
        let mut leaves = Vec::new();
        for leaf in (1..20u64).map(Fr::from) {
            assert_eq!(
                frontier.root(&mut hasher, drop),
                naive_root(&leaves, &mut hasher)
            );
            frontier.append(leaf, &mut hasher, drop);
            leaves.push(leaf);
            let restored = Frontier::new(frontier.count(), frontier.peaks().to_vec());
            assert_eq!(restored.as_ref(), Some(&frontier));
        }
        assert_eq!(Frontier::new(LeafCount::new(3), vec![Fr::ZERO]), None);
    }
}
