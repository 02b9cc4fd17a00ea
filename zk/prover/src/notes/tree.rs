//! A wallet's view of the note tree: the frontier, and the Merkle paths of its own notes.
//!
//! Memory grows with the number of own notes, not with the size of the tree.

use std::collections::{BTreeMap, BTreeSet};

use ark_bn254::Fr;
use pyralog_primitives::LeafCount;
use pyralog_zk::transfer::{Frontier, InnerNode, TREE_DEPTH, TreeHasher};

/// Children of inner nodes, by level and index.
type Nodes = BTreeMap<(usize, u64), [Fr; 2]>;

/// Note tree that keeps the paths of marked leaves.
#[derive(Default)]
pub(crate) struct NoteTree {
    frontier: Frontier,
    marked: BTreeSet<u64>,
    /// Complete inner nodes above marked leaves.
    nodes: Nodes,
    hasher: TreeHasher,
}

/// Merkle path from the leaf up.
pub(crate) struct MerklePath {
    /// `true` where the node is the right child.
    pub(crate) sides: Vec<bool>,
    pub(crate) siblings: Vec<Fr>,
}

impl NoteTree {
    pub(crate) const fn count(&self) -> LeafCount {
        self.frontier.count()
    }

    /// Appends a leaf and returns its position. The tree must not be full.
    pub(crate) fn append(&mut self, leaf: Fr, is_marked: bool) -> u64 {
        let position = self.count().get();
        if is_marked {
            self.marked.insert(position);
        }
        self.frontier.append(leaf, &mut self.hasher, |node| {
            let InnerNode {
                level,
                index,
                children,
            } = node;
            let leaves = index << level..(index + 1) << level;
            if self.marked.range(leaves).next().is_some() {
                self.nodes.insert((level, index), children);
            }
        });
        position
    }

    pub(crate) fn root(&mut self) -> Fr {
        self.frontier.root(&mut self.hasher, drop)
    }

    /// Returns the path of a marked leaf to the current root.
    pub(crate) fn path(&mut self, position: u64) -> MerklePath {
        let mut edge = Nodes::new();
        self.frontier.root(&mut self.hasher, |node| {
            edge.insert((node.level, node.index), node.children);
        });
        let step = |below: usize| {
            let parent = (below + 1, position >> (below + 1));
            let children = self.nodes.get(&parent).or(edge.get(&parent));
            let [left, right] = *children.expect("a node is complete, or on the right edge");
            let is_right = position >> below & 1 == 1;
            (is_right, if is_right { left } else { right })
        };
        let (sides, siblings) = (0..TREE_DEPTH).map(step).unzip();
        MerklePath { sides, siblings }
    }
}

#[cfg(test)]
mod tests {
    use pyralog_zk::transfer::{NoteHasher, NoteSpend, Units};

    use super::*;

    #[test]
    fn path_of_each_marked_leaf_leads_to_the_root_at_every_size() {
        let (mut tree, mut hasher) = (NoteTree::default(), NoteHasher::default());
        let leaf = |position: u64| Fr::from(position + 1);
        for next in 0..18 {
            tree.append(leaf(next), next % 5 == 0);
            for position in (0..=next).step_by(5) {
                let MerklePath { sides, siblings } = tree.path(position);
                let spent = NoteSpend {
                    amount: Units::new(0),
                    blinding: Fr::from(0),
                    sides,
                    siblings,
                };
                assert_eq!(hasher.root(leaf(position), &spent), tree.root());
            }
        }
    }

    #[test]
    fn unmarked_leaves_take_no_memory() {
        let mut tree = NoteTree::default();
        for position in 0..64u64 {
            tree.append(Fr::from(position), position == 3);
        }
        assert_eq!(tree.nodes.len(), 6);
    }
}
