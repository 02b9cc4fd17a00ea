//! Tree of valid blocks above the last final one, and the fork choice rule.
//!
//! Invariant: the parent of each block is in the tree, or is the last final block.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use pyralog_primitives::block::{Block, Header};
use pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX;
use pyralog_primitives::{BlockId, Height};

use crate::header::{Summary, Weight};

/// Maximum number of blocks. Too low: two branches of full length do not fit. Too high: a proposer that
/// signs many blocks for one slot fills the memory.
pub(crate) const BLOCK_COUNT_MAX: usize = 3 * UNFINALIZED_COUNT_MAX;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct BlockTree {
    last_final: Summary,
    nodes: BTreeMap<BlockId, Node>,
    arrival_count: u64,
}

#[derive(Debug)]
struct Node {
    block: Arc<Block>,
    summary: Summary,
    arrival: u64,
}

/// Rank of a subtree among its siblings.
#[derive(Clone, Copy)]
struct Subtree {
    /// Power of the validators whose latest target is in the subtree.
    attested: u64,
    /// Weight of its heaviest block; of equal ones, the first to arrive.
    heaviest: (Weight, Reverse<u64>),
}

impl BlockTree {
    pub(crate) const fn new(last_final: Summary) -> Self {
        Self {
            last_final,
            nodes: BTreeMap::new(),
            arrival_count: 0,
        }
    }

    pub(crate) const fn last_final(&self) -> &Summary {
        &self.last_final
    }

    /// Returns a block of the tree, or the last final block.
    pub(crate) fn summary(&self, id: &BlockId) -> Option<&Summary> {
        let node = self.nodes.get(id).map(|node| &node.summary);
        node.or((*id == self.last_final.id).then_some(&self.last_final))
    }

    pub(crate) fn block(&self, id: &BlockId) -> Option<&Arc<Block>> {
        self.nodes.get(id).map(|node| &node.block)
    }

    /// Returns the number of blocks up to a height that are not final.
    pub(crate) fn depth(&self, height: Height) -> usize {
        let depth = height.get().saturating_sub(self.last_final.height.get());
        usize::try_from(depth).unwrap_or(usize::MAX)
    }

    /// Iterates over a block and its ancestors that are not final.
    fn ancestors(&self, id: &BlockId) -> impl Iterator<Item = &Node> {
        std::iter::successors(self.nodes.get(id), |node| {
            self.nodes.get(&node.block.header.parent)
        })
    }

    /// Returns a block and its ancestors that are not final, lowest first.
    pub(crate) fn branch(&self, id: &BlockId) -> Vec<Arc<Block>> {
        let mut blocks: Vec<_> = self
            .ancestors(id)
            .map(|node| Arc::clone(&node.block))
            .collect();
        blocks.reverse();
        blocks
    }

    /// Iterates over a block and all its known ancestors, down to the last final block.
    pub(crate) fn summaries(&self, id: &BlockId) -> impl Iterator<Item = &Summary> {
        self.ancestors(id)
            .map(|node| &node.summary)
            .chain([&self.last_final])
    }

    /// Returns all blocks, parents first.
    pub(crate) fn blocks(&self) -> Vec<Arc<Block>> {
        self.by_height()
            .into_iter()
            .map(|node| Arc::clone(&node.block))
            .collect()
    }

    fn by_height(&self) -> Vec<&Node> {
        let mut nodes: Vec<&Node> = self.nodes.values().collect();
        nodes.sort_by_key(|node| (node.summary.height, node.arrival));
        nodes
    }

    /// Inserts a new block whose parent is known, and returns whether it did. If the tree is full, drops
    /// the oldest other leaf that is not `head`.
    pub(crate) fn insert(&mut self, block: Arc<Block>, head: BlockId) -> bool {
        let Some(parent) = self.summary(&block.header.parent) else {
            return false;
        };
        let summary = parent.child(&block.header);
        if self.nodes.contains_key(&summary.id) {
            return false;
        }
        self.arrival_count += 1;
        let arrival = self.arrival_count;
        self.nodes.insert(
            summary.id,
            Node {
                block,
                summary,
                arrival,
            },
        );
        if self.nodes.len() > BLOCK_COUNT_MAX {
            let parents = self.nodes.values().map(|node| node.block.header.parent);
            let kept: BTreeSet<BlockId> = parents.chain([head, summary.id]).collect();
            let leaves = self.nodes.iter().filter(|(id, _)| !kept.contains(id));
            let oldest = leaves
                .min_by_key(|(_, node)| node.arrival)
                .map(|(id, _)| *id);
            oldest.map(|id| self.nodes.remove(&id));
        }
        true
    }

    /// Makes a child of the last final block final, and drops all blocks that do not descend from it.
    pub(crate) fn finalize(&mut self, header: &Header) {
        self.last_final = self.last_final.child(header);
        let mut kept = BTreeSet::from([self.last_final.id]);
        for node in self.by_height() {
            if kept.contains(&node.block.header.parent) {
                kept.insert(node.summary.id);
            }
        }
        kept.remove(&self.last_final.id);
        self.nodes.retain(|id, _| kept.contains(id));
    }

    /// Returns the head. From `root`, it descends into the child with the most attested power (LMD-GHOST),
    /// and then with the heaviest descendant.
    pub(crate) fn choose_head(&self, root: BlockId, attested: &BTreeMap<BlockId, u64>) -> Summary {
        let mut subtrees: BTreeMap<BlockId, Subtree> = BTreeMap::new();
        let mut best_children = BTreeMap::new();
        for node in self.by_height().into_iter().rev() {
            let (id, parent) = (node.summary.id, node.block.header.parent);
            let mut subtree = subtrees.remove(&id).unwrap_or(Subtree {
                attested: 0,
                heaviest: (node.summary.weight, Reverse(node.arrival)),
            });
            subtree.attested += attested.get(&id).unwrap_or(&0);
            let merge = |siblings: &mut Subtree| {
                siblings.attested += subtree.attested;
                siblings.heaviest = siblings.heaviest.max(subtree.heaviest);
            };
            subtrees.entry(parent).and_modify(merge).or_insert(subtree);
            // Validators must break a tie in the same way, so the id decides instead of the order of arrival.
            let (weight, arrival) = subtree.heaviest;
            let rank = (
                subtree.attested,
                weight,
                (subtree.attested == 0).then_some(arrival),
                id,
            );
            let best = best_children.entry(parent).or_insert(rank);
            *best = rank.max(*best);
        }
        let path = std::iter::successors(Some(root), |id| best_children.get(id).map(|rank| rank.3));
        let head = path.last().and_then(|id| self.summary(&id));
        *head.unwrap_or(&self.last_final)
    }
}
