//! Tree of blocks that are not final yet, with their execution results.
//!
//! Each block stores its state changes relative to its parent, so a reorganization copies
//! nothing: a read after a block searches the changes of the block and its ancestors,
//! then the durable state.
//!
//! Invariants:
//! - every block in the tree descends from the last final block, and so do all blocks
//!   between them;
//! - the tree and the final blocks that are not durable yet use at most the memory limit.
//!   To free memory, the tree first drops execution results, least recently used first,
//!   and recomputes them on demand. Then it drops leaf blocks, which must be submitted
//!   again;
//! - a child of the last final block is never refused for lack of memory: the chain rules
//!   bound the memory of a block, and the limit is at least [`memory_min`]. Nor is a
//!   block with a seal, which becomes final only through its descendants; the minimum covers
//!   a whole branch of them. Other blocks further above are refused if their branch exceeds it;
//! - the changes of a final block stay in memory until the store reports them as durable,
//!   so a read always finds them in one of the two.

use std::collections::BTreeMap;
use std::sync::Arc;

use pyralog_genesis::{ConsensusKind, Parameters};
use pyralog_primitives::block::{Block, Seal};
use pyralog_primitives::certificate::UNFINALIZED_COUNT_MAX;
use pyralog_primitives::state::{RowRange, StateKey, VisitRow};
use pyralog_primitives::write_set::{StateValue, WriteSet};
use pyralog_primitives::{BlockId, ByteCount, Height};

use crate::execute::ExecutionOutput;
use crate::overlay::StateReader;
use crate::tip::Tip;
use crate::write_size::{BLOCK_END_BYTES, BLOCK_WRITE_BYTES_MAX};

/// Approximate memory of a block besides its transactions: header, certificate, evidence,
/// and map entries. Too low: the memory of empty blocks is not counted.
const BLOCK_MEMORY_OVERHEAD: usize = 40 * 1024;
/// Maximum length of a branch above the durable state. A read searches the changes of
/// every block in the branch. Too high: it takes longer than a read from disk. Too low:
/// chains without finality cannot fork.
const DEPTH_MAX: usize = 128;
/// Maximum number of final blocks that are not durable yet when the next block is
/// processed. Too low: execution waits for the disk. Too high: nodes need more memory.
pub const NOT_DURABLE_COUNT_MAX: usize = 4;

/// Returns the minimum memory limit, in whole MiB, with which a node can follow any chain
/// with these parameters. It covers the final blocks that are not durable yet and the
/// next block, however much they write; on a chain that forks, a whole branch.
pub fn memory_min(parameters: &Parameters, kind: ConsensusKind) -> ByteCount {
    const MIB: u64 = 1024 * 1024;
    let write_bytes = BLOCK_WRITE_BYTES_MAX.get() + BLOCK_END_BYTES as u64;
    let next_block = write_bytes + parameters.block_bytes_max.get() + BLOCK_MEMORY_OVERHEAD as u64;
    let depth = if kind.has_forks() {
        UNFINALIZED_COUNT_MAX as u64
    } else {
        1
    };
    let bytes = NOT_DURABLE_COUNT_MAX as u64 * write_bytes + depth * next_block;
    ByteCount::new(bytes.next_multiple_of(MIB))
}

/// Tree of blocks above the last final block.
#[derive(Debug)]
pub(crate) struct ForkTree {
    last_final: Tip,
    /// State changes of final blocks that may not be durable yet.
    not_durable: BTreeMap<Height, FinalWrites>,
    blocks: BTreeMap<BlockId, Node>,
    /// Total memory of the fields above.
    bytes: usize,
    bytes_max: usize,
    /// Use counter for the least-recently-used order.
    uses: u64,
}

/// State changes of a final block, and their memory.
#[derive(Debug)]
struct FinalWrites {
    writes: Arc<WriteSet>,
    bytes: usize,
}

#[derive(Debug)]
struct Node {
    block: Arc<Block>,
    /// Memory of the block without its outcome.
    bytes: usize,
    outcome: Option<BlockOutcome>,
    children: usize,
    last_use: u64,
}

/// Execution result of a block, and the tip after it.
#[derive(Clone, Debug)]
pub(crate) struct BlockOutcome {
    pub(crate) tip: Tip,
    pub(crate) effects: ExecutionOutput,
}

impl BlockOutcome {
    fn bytes(&self) -> usize {
        usize::try_from(self.effects.write_bytes.get()).unwrap_or(usize::MAX)
    }
}

/// Block that has just become final.
pub(crate) struct FinalizedNode {
    pub(crate) block: Arc<Block>,
    pub(crate) outcome: BlockOutcome,
    pub(crate) writes: Arc<WriteSet>,
}

/// Fork tree limit reached. Earlier blocks must become final first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForkTreeFull {
    /// The branch exceeds the memory limit.
    #[error(
        "the fork tree is full: the branch needs {needed} bytes of memory, the limit is {max}; \
         wait for finality"
    )]
    Memory {
        /// Memory of the block, its ancestors and the final blocks that are not durable.
        needed: ByteCount,
        /// The memory limit.
        max: ByteCount,
    },
    /// The branch exceeds the length limit.
    #[error(
        "the branch is too long: {max} blocks below this one are not final or not durable; wait \
         for finality"
    )]
    Depth {
        /// Maximum number of blocks in a branch.
        max: usize,
    },
}

impl ForkTree {
    pub(crate) fn new(base: Tip, bytes_max: ByteCount) -> Self {
        Self {
            last_final: base,
            not_durable: BTreeMap::new(),
            blocks: BTreeMap::new(),
            bytes: 0,
            bytes_max: usize::try_from(bytes_max.get()).unwrap_or(usize::MAX),
            uses: 0,
        }
    }

    /// Empties the tree, and continues after a durable block.
    pub(crate) fn reset(&mut self, base: Tip) {
        *self = Self::new(base, ByteCount::new(self.bytes_max as u64));
    }

    /// Returns the last final block.
    pub(crate) fn last_final(&self) -> &Tip {
        &self.last_final
    }

    pub(crate) fn block(&self, id: &BlockId) -> Option<&Arc<Block>> {
        self.blocks.get(id).map(|node| &node.block)
    }

    /// Returns the tip of a block if it is the last final block, or in the tree with its
    /// outcome.
    pub(crate) fn tip(&self, id: &BlockId) -> Option<&Tip> {
        if *id == self.last_final.block {
            return Some(&self.last_final);
        }
        Some(&self.blocks.get(id)?.outcome.as_ref()?.tip)
    }

    /// Returns the outcome of a block that is not final, if it is present.
    pub(crate) fn outcome(&self, id: &BlockId) -> Option<&BlockOutcome> {
        self.blocks.get(id)?.outcome.as_ref()
    }

    /// Returns the blocks without an outcome among a block and its ancestors, lowest
    /// first, or `None` if the block is not in the tree.
    pub(crate) fn missing_outcomes(&self, id: &BlockId) -> Option<Vec<BlockId>> {
        if *id != self.last_final.block && !self.blocks.contains_key(id) {
            return None;
        }
        let without = self
            .branch_from(*id)
            .filter(|(_, node)| node.outcome.is_none());
        let mut unknown: Vec<BlockId> = without.map(|(id, _)| id).collect();
        unknown.reverse();
        Some(unknown)
    }

    /// Iterates over a block and its ancestors that are not final.
    fn branch_from(&self, id: BlockId) -> impl Iterator<Item = (BlockId, &Node)> {
        let with_node = |id: BlockId| self.blocks.get(&id).map(|node| (id, node));
        std::iter::successors(with_node(id), move |(_, node)| {
            with_node(node.block.header.parent)
        })
    }

    /// Returns the state after a block, layered over the durable state. The outcomes of
    /// the block and its ancestors must be present.
    pub(crate) fn state<'a, R>(&'a self, id: &BlockId, durable: &'a R) -> LayeredState<'a, R> {
        let outcomes = self
            .branch_from(*id)
            .filter_map(|(_, node)| node.outcome.as_ref());
        let mut layers: Vec<&WriteSet> = outcomes.map(|outcome| &outcome.effects.writes).collect();
        layers.extend(self.not_durable.values().rev().map(|last| &*last.writes));
        LayeredState { layers, durable }
    }

    /// Inserts a block with its outcome. The outcomes of all its ancestors must be
    /// present.
    pub(crate) fn insert(
        &mut self,
        id: BlockId,
        block: Arc<Block>,
        transactions: ByteCount,
        outcome: BlockOutcome,
    ) -> Result<(), ForkTreeFull> {
        if self.blocks.contains_key(&id) {
            return Ok(());
        }
        let transactions = usize::try_from(transactions.get()).unwrap_or(usize::MAX);
        let parent = block.header.parent;
        let node = Node {
            block,
            bytes: transactions.saturating_add(BLOCK_MEMORY_OVERHEAD),
            outcome: Some(outcome),
            children: 0,
            last_use: 0,
        };
        self.check_capacity(&parent, &node)?;
        self.bytes += node.total_bytes();
        if let Some(parent) = self.blocks.get_mut(&parent) {
            parent.children += 1;
        }
        self.blocks.insert(id, node);
        self.mark_used(&id);
        Ok(())
    }

    /// Checks that a branch with this block on top fits the limits when everything else
    /// is dropped. A child of the last final block always fits the memory limit: its
    /// validity must not depend on the memory of this node.
    fn check_capacity(&self, parent: &BlockId, node: &Node) -> Result<(), ForkTreeFull> {
        let settling = self.not_durable.values().map(|last| last.bytes);
        let below = self
            .branch_from(*parent)
            .map(|(_, node)| node.total_bytes());
        let needed = node.total_bytes() + settling.sum::<usize>() + below.sum::<usize>();
        if needed > self.bytes_max
            && *parent != self.last_final.block
            && node.block.header.seal == Seal::Empty
        {
            return Err(ForkTreeFull::Memory {
                needed: ByteCount::new(needed as u64),
                max: ByteCount::new(self.bytes_max as u64),
            });
        }
        if self.branch_from(*parent).count() + self.not_durable.len() >= DEPTH_MAX {
            return Err(ForkTreeFull::Depth { max: DEPTH_MAX });
        }
        Ok(())
    }

    /// Stores a recomputed outcome. The caller then records a use of the block.
    pub(crate) fn set_outcome(&mut self, id: &BlockId, outcome: BlockOutcome) {
        if let Some(node) = self.blocks.get_mut(id) {
            self.bytes -= node.total_bytes();
            node.outcome = Some(outcome);
            self.bytes += node.total_bytes();
        }
    }

    /// Marks a block and its ancestors as used, and drops others until the memory limit
    /// holds.
    pub(crate) fn mark_used(&mut self, id: &BlockId) {
        self.uses += 1;
        let mut at = *id;
        while let Some(node) = self.blocks.get_mut(&at) {
            node.last_use = self.uses;
            at = node.block.header.parent;
        }
        while self.bytes > self.bytes_max && (self.drop_outcome() || self.drop_block()) {}
    }

    /// Drops the least recently used outcome. Never drops outcomes of the latest use,
    /// because they are needed together.
    fn drop_outcome(&mut self) -> bool {
        let droppable = |node: &&mut Node| node.outcome.is_some() && node.last_use < self.uses;
        let nodes = self.blocks.values_mut().filter(droppable);
        let Some(oldest) = nodes.min_by_key(|node| node.last_use) else {
            return false;
        };
        self.bytes -= oldest.outcome_bytes();
        oldest.outcome = None;
        true
    }

    /// Drops the least recently used leaf block.
    fn drop_block(&mut self) -> bool {
        let droppable =
            |(_, node): &(&BlockId, &Node)| node.children == 0 && node.last_use < self.uses;
        let nodes = self.blocks.iter().filter(droppable);
        let oldest = nodes.min_by_key(|(_, node)| node.last_use);
        let Some(oldest) = oldest.map(|(id, _)| *id) else {
            return false;
        };
        self.remove(&oldest);
        true
    }

    fn remove(&mut self, id: &BlockId) -> Option<Node> {
        let node = self.blocks.remove(id)?;
        self.bytes -= node.total_bytes();
        if let Some(parent) = self.blocks.get_mut(&node.block.header.parent) {
            parent.children -= 1;
        }
        Some(node)
    }

    /// Finalizes a child of the last final block, and drops all blocks that do not
    /// descend from it. Its outcome must be present.
    pub(crate) fn finalize(&mut self, id: &BlockId) -> Option<FinalizedNode> {
        let node = self.blocks.get(id)?;
        if node.block.header.parent != self.last_final.block || node.outcome.is_none() {
            return None;
        }
        let Node { block, outcome, .. } = self.remove(id)?;
        let mut outcome = outcome?;
        let writes = Arc::new(std::mem::take(&mut outcome.effects.writes));
        let final_writes = FinalWrites {
            writes: Arc::clone(&writes),
            bytes: writes.memory_bytes(),
        };
        self.bytes += final_writes.bytes;
        self.not_durable.insert(outcome.tip.height, final_writes);
        self.last_final = outcome.tip.clone();
        self.prune_forks();
        Some(FinalizedNode {
            block,
            outcome,
            writes,
        })
    }

    fn prune_forks(&mut self) {
        let mut order: Vec<(Height, BlockId, BlockId)> = self
            .blocks
            .iter()
            .map(|(id, node)| (node.block.header.height, *id, node.block.header.parent))
            .collect();
        order.sort_unstable();
        for (_, id, parent) in order {
            if parent != self.last_final.block && !self.blocks.contains_key(&parent) {
                self.remove(&id);
            }
        }
    }

    /// Drops the changes of final blocks up to this height, which are now durable.
    pub(crate) fn drop_durable(&mut self, durable: Height) {
        while let Some(lowest) = self.not_durable.first_entry() {
            if *lowest.key() > durable {
                break;
            }
            self.bytes -= lowest.remove().bytes;
        }
    }

    /// Returns the number of blocks, of outcomes in memory, and of final blocks that are
    /// not durable.
    pub(crate) fn counts(&self) -> ForkCounts {
        let known = self.blocks.values().filter(|node| node.outcome.is_some());
        ForkCounts {
            blocks: self.blocks.len(),
            outcomes: known.count(),
            not_durable: self.not_durable.len(),
            bytes: ByteCount::new(self.bytes as u64),
        }
    }
}

/// Size of the fork tree.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ForkCounts {
    /// Number of blocks that are not final.
    pub blocks: usize,
    /// Number of these blocks whose outcomes are in memory.
    pub outcomes: usize,
    /// Number of blocks that are final but not durable.
    pub not_durable: usize,
    /// Approximate memory of all of them.
    pub bytes: ByteCount,
}

impl Node {
    fn total_bytes(&self) -> usize {
        self.bytes + self.outcome_bytes()
    }

    fn outcome_bytes(&self) -> usize {
        self.outcome.as_ref().map_or(0, BlockOutcome::bytes)
    }
}

/// State after a block: the changes of the branch, latest first, over the durable state.
#[derive(Debug)]
pub struct LayeredState<'a, R> {
    layers: Vec<&'a WriteSet>,
    durable: &'a R,
}

impl<R: StateReader> StateReader for LayeredState<'_, R> {
    type Error = R::Error;

    fn get(&self, key: &StateKey) -> Result<Option<StateValue>, R::Error> {
        for layer in &self.layers {
            if let Some(value) = layer.get(key) {
                return Ok(value.cloned());
            }
        }
        self.durable.get(key)
    }

    fn scan_rows(&self, range: RowRange<'_>, visit: VisitRow<'_>) -> Result<(), R::Error> {
        scan_layers(&self.layers, self.durable, range, visit)
    }
}

fn scan_layers<R: StateReader>(
    layers: &[&WriteSet],
    durable: &R,
    range: RowRange<'_>,
    visit: VisitRow<'_>,
) -> Result<(), R::Error> {
    match layers.split_first() {
        Some((top, below)) => top.scan_rows_over(
            range,
            |visit| scan_layers(below, durable, range, visit),
            visit,
        ),
        None => durable.scan_rows(range, visit),
    }
}
