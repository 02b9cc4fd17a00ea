//! Comparison of the chains of all nodes, from the oldest retained block to the newest
//! one.

use std::sync::Arc;

use pyralog_api::PyralogClient;
use pyralog_primitives::{BlockId, Height, StateRoot};

use super::certificates::Validators;
use super::heads::Heads;
use super::running_nodes::{RunningNode, query_all};
use crate::net::names::NodeName;

/// Number of heights per batch. Too low: each batch waits for its slowest request. Too
/// high: memory is wasted.
const HEIGHTS_TOGETHER: u64 = 256;

/// Relevant fields of a block that a node returned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct BlockSummary {
    /// Block id that the node reports.
    id: BlockId,
    /// Hash of the returned header.
    hash: BlockId,
    parent: BlockId,
    /// State root after the parent.
    state_root: StateRoot,
}

/// Compares all heights on all nodes, and returns their range.
pub(super) async fn compare_chains(
    runners: &[RunningNode],
    heads: &Heads,
    validators: &Arc<Validators>,
) -> Result<String, String> {
    if let Some(contradiction) = heads.contradiction() {
        return Err(contradiction.to_owned());
    }
    let ranges = runners.iter().filter_map(|runner| heads.range(runner.name));
    let oldest = ranges.map(|(oldest, _)| oldest.get().max(1)).min();
    let (first, last) = (oldest.unwrap_or(1), heads.highest().get());
    let mut chain = Chain::default();
    let mut from = first;
    while from <= last {
        let to = last.min(from + HEIGHTS_TOGETHER - 1);
        let heights: Vec<Height> = (from..=to).map(Height::new).collect();
        // Query only nodes that have the height and have not pruned it.
        let ranges: Vec<_> = runners
            .iter()
            .map(|runner| (runner.name, heads.range(runner.name)))
            .collect();
        let validators = Arc::clone(validators);
        let ask = move |runner: RunningNode, height: Height| {
            let validators = Arc::clone(&validators);
            let range = ranges.iter().find(|(name, _)| *name == runner.name);
            let range = range.and_then(|(_, range)| *range);
            async move {
                match range {
                    Some((oldest, last)) if oldest <= height && height <= last => {
                        query_block(&runner, height, &validators).await
                    }
                    _ => Ok(None),
                }
            }
        };
        for (height, answers) in query_all(runners, heights, ask).await {
            let mut shown = Vec::new();
            for (node, answer) in answers {
                shown.extend(answer?.map(|block| (node, block)));
            }
            chain.extend(height, &shown, heads)?;
        }
        from = to + 1;
    }
    Ok(if first <= last {
        format!("{first} to {last}")
    } else {
        "no blocks yet".to_owned()
    })
}

/// Returns the block at a height; `None` if the node has pruned it meanwhile.
async fn query_block(
    runner: &RunningNode,
    height: Height,
    validators: &Validators,
) -> Result<Option<BlockSummary>, String> {
    let name = runner.name;
    let error = match runner.block_client.block(Some(height)).await {
        Ok(view) => {
            let signed = validators.check(height, view.block.header.id(), &view.certificate);
            signed.map_err(|wrong| {
                format!("{name} returned an invalid certificate for height {height}: {wrong}")
            })?;
            let header = &view.block.header;
            return Ok(Some(BlockSummary {
                id: view.id,
                hash: header.id(),
                parent: header.parent,
                state_root: header.state_root,
            }));
        }
        Err(error) => error,
    };
    let now = runner.client.node_status().await;
    if now.is_ok_and(|status| status.oldest > height) {
        return Ok(None);
    }
    Err(format!(
        "{name} did not return its block at height {height}: {error}"
    ))
}

/// Last compared block.
#[derive(Debug, Default)]
struct Chain {
    last: Option<(Height, BlockId)>,
}

impl Chain {
    /// Compares the blocks of the next height with each other, with the previous block,
    /// and with the reported heads.
    fn extend(
        &mut self,
        height: Height,
        shown: &[(NodeName, BlockSummary)],
        heads: &Heads,
    ) -> Result<(), String> {
        for (node, block) in shown {
            self.check(height, *node, block, heads)?;
        }
        let Some((first, block)) = shown.first() else {
            // All nodes have pruned it.
            self.last = None;
            return Ok(());
        };
        if let Some((other, differing)) = shown.iter().find(|(_, other)| other.id != block.id) {
            return Err(format!(
                "different blocks at height {height}: {first} has {}, {other} has {}",
                block.id, differing.id
            ));
        }
        self.last = Some((height, block.id));
        Ok(())
    }

    fn check(
        &self,
        height: Height,
        node: NodeName,
        block: &BlockSummary,
        heads: &Heads,
    ) -> Result<(), String> {
        if block.id != block.hash {
            return Err(format!(
                "{node} reports block id {} at height {height}, but the hash of its header is {}",
                block.id, block.hash
            ));
        }
        if let Some(head) = heads.at(height).filter(|head| head.block != block.id) {
            return Err(format!(
                "different blocks at height {height}: {node} has {}, but {} reported {}",
                block.id, head.node, head.block
            ));
        }
        let Some((parent_height, parent)) = self.last else {
            return Ok(());
        };
        if block.parent != parent {
            return Err(format!(
                "the block of {node} at height {height} has parent {}, expected {parent}",
                block.parent
            ));
        }
        let head = heads.at(parent_height);
        match head.filter(|head| head.state_root != block.state_root) {
            None => Ok(()),
            Some(head) => Err(format!(
                "different states after height {parent_height}: {} in the next header of {node}, but {} \
                 reported {}",
                block.state_root, head.node, head.state_root
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::Hash;

    use super::super::heads::tests::{status, validator};
    use super::*;

    fn id(byte: u8) -> BlockId {
        BlockId::new(Hash::new([byte; 32]))
    }

    fn state(byte: u8) -> StateRoot {
        StateRoot::new(Hash::new([byte; 32]))
    }

    /// Returns block `number`, whose parent is the previous one.
    fn block(number: u8) -> BlockSummary {
        BlockSummary {
            id: id(number),
            hash: id(number),
            parent: id(number - 1),
            state_root: state(number - 1),
        }
    }

    /// Returns heads that report block 1 correctly.
    fn heads() -> Heads {
        Heads::with(validator(0), status(1, 1, 1))
    }

    fn compare_blocks(blocks: &[&[BlockSummary]]) -> Result<(), String> {
        let heads = heads();
        let mut chain = Chain::default();
        for (height, shown) in (1..).zip(blocks) {
            let shown: Vec<_> = (0..).map(validator).zip(shown.iter().copied()).collect();
            chain.extend(Height::new(height), &shown, &heads)?;
        }
        Ok(())
    }

    #[test]
    fn equal_chains_are_accepted() {
        let chain = [1, 2, 3].map(|number| [block(number), block(number)]);
        let chain: Vec<&[BlockSummary]> = chain.iter().map(AsRef::as_ref).collect();
        assert_eq!(compare_blocks(&chain), Ok(()));
        // Pruned heights are skipped.
        assert_eq!(compare_blocks(&[&[], &[], &[block(3)]]), Ok(()));
    }

    #[test]
    fn differences_are_reported_with_height_and_node() {
        let with = |change: &dyn Fn(&mut BlockSummary)| {
            let mut changed = block(2);
            change(&mut changed);
            let second = [block(2), changed];
            compare_blocks(&[&[block(1)], &second]).unwrap_err()
        };
        let fork = with(&|block| (block.id, block.hash) = (id(9), id(9)));
        assert!(fork.contains("at height 2: validator-0 has"), "{fork}");
        let lie = with(&|block| block.hash = id(9));
        assert!(lie.starts_with("validator-1 reports block id"), "{lie}");
        let orphan = with(&|block| block.parent = id(9));
        assert!(orphan.contains("validator-1 at height 2"), "{orphan}");
        let other_state = with(&|block| block.state_root = state(9));
        assert!(other_state.contains("after height 1"), "{other_state}");
        let other_head = compare_blocks(&[&[BlockSummary {
            id: id(9),
            hash: id(9),
            ..block(1)
        }]]);
        assert!(other_head.unwrap_err().contains("reported"));
    }
}
