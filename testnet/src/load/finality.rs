//! Time to finality of accepted transfers, on each node.
//!
//! During the load test, only the scheduled send time of each transfer and the arrival of
//! each block notification are recorded. The contents of blocks are read afterwards. So
//! every transfer is traced, without load on the measured nodes.
//!
//! Invariants:
//! - A transfer is final on a node when that node has reported its block, and final
//!   everywhere when the last node has.
//! - Latencies count from the scheduled send time of the accepted request, not from the
//!   actual one.

use std::sync::Arc;
use std::time::Instant;

use pyralog_api::PyralogClient;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Height, TransactionId};
use tokio::task::JoinSet;

use super::LoadError;
use super::latencies::Latencies;
use super::subscription::{ReportedBlock, ReportedBlocks};
use super::targets::Target;

/// Number of blocks that are requested concurrently.
const CONCURRENT_QUERIES_MAX: usize = 4;

/// Transfer that a node accepted.
#[derive(Clone, Copy, Debug)]
pub(super) struct AcceptedTransfer {
    pub(super) transaction: TransactionId,
    /// Scheduled send time of its request.
    pub(super) due: Instant,
    /// Index of the node that accepted it.
    pub(super) node_index: usize,
}

/// Finality of the transfers of a phase.
#[derive(Clone, Debug, Default)]
pub(crate) struct Finality {
    /// Transactions of all senders that became final in the measured interval, on the
    /// node with the fewest. The transactions of a block are spread evenly over the time
    /// since the previous block; otherwise one block more or less in the interval would
    /// dominate the result.
    pub(crate) transactions: u64,
    /// Blocks that this node reported in the interval.
    pub(crate) blocks: u64,
    /// Transactions that became final in the whole phase.
    pub(crate) phase_transactions: u64,
    /// Accepted transfers by the number of nodes on which they are final, from 0 to all.
    pub(crate) by_node_count: Vec<u64>,
    /// Latencies until the accepting node reported the block.
    pub(crate) on_receiving_node: Latencies,
    /// Latencies until all nodes reported the block.
    pub(crate) on_all_nodes: Latencies,
}

/// Looks up each accepted transfer in the reported blocks.
pub(super) async fn measure_finality(
    targets: &[Target],
    seen: &[ReportedBlocks],
    mut taken: Vec<AcceptedTransfer>,
    from: Instant,
    to: Instant,
) -> Result<Finality, LoadError> {
    let heights = heights(seen)?;
    let mut finals = Finality {
        by_node_count: vec![0; targets.len() + 1],
        ..Finality::default()
    };
    (finals.transactions, finals.blocks) = count_in_interval(seen, from, to);
    taken.sort_unstable_by_key(|taken| taken.transaction);
    let (mut here, mut everywhere) = (Vec::new(), Vec::new());
    let mut found: u64 = 0;
    for (height, transactions) in read(targets, heights).await? {
        finals.phase_transactions += transactions.len() as u64;
        let told: Vec<Option<Instant>> = seen
            .iter()
            .map(|seen| seen.block(height).map(|block| block.at))
            .collect();
        let count = told.iter().flatten().count();
        let last = told.iter().flatten().max();
        for transaction in transactions {
            let index = taken.binary_search_by_key(&transaction, |taken| taken.transaction);
            let Ok(index) = index else {
                continue;
            };
            let AcceptedTransfer {
                due,
                node_index: by,
                ..
            } = taken[index];
            found += 1;
            finals.by_node_count[count] += 1;
            here.extend(told[by].map(|at| at.saturating_duration_since(due)));
            if count == told.len() {
                everywhere.extend(last.map(|at| at.saturating_duration_since(due)));
            }
        }
    }
    finals.by_node_count[0] += (taken.len() as u64).saturating_sub(found);
    finals.on_receiving_node = Latencies::new(here);
    finals.on_all_nodes = Latencies::new(everywhere);
    Ok(finals)
}

/// Returns the transactions and blocks of an interval, on the node with the fewest. Nodes
/// that stopped reporting are skipped, unless all have.
fn count_in_interval(seen: &[ReportedBlocks], from: Instant, to: Instant) -> (u64, u64) {
    let any_is_whole = seen.iter().any(|seen| seen.is_complete);
    let counted = seen.iter().filter(|seen| seen.is_complete || !any_is_whole);
    let counts = counted.map(|seen| {
        let blocks = &seen.blocks;
        let told = blocks
            .iter()
            .filter(|block| from <= block.at && block.at < to);
        let shares = blocks.windows(2).map(|pair| share(pair, from, to));
        (shares.sum(), told.count() as u64)
    });
    counts.min().unwrap_or_default()
}

/// Returns how many transactions of the second of two blocks count for an interval.
fn share(pair: &[ReportedBlock], from: Instant, to: Instant) -> u64 {
    let [before, block] = [pair[0], pair[1]];
    let both = block
        .at
        .min(to)
        .saturating_duration_since(before.at.max(from));
    let whole = block.at.saturating_duration_since(before.at);
    let part = u128::from(block.transactions) * both.as_nanos() / whole.as_nanos().max(1);
    u64::try_from(part).expect("it is a part of the block's")
}

/// Returns the heights of blocks with transactions. Two different blocks at one height
/// are an error.
fn heights(seen: &[ReportedBlocks]) -> Result<Vec<Height>, LoadError> {
    let blocks = seen.iter().flat_map(|seen| &seen.blocks);
    let mut all: Vec<_> = blocks
        .map(|block| (block.height, block.id, block.transactions))
        .collect();
    all.sort_unstable();
    all.dedup();
    if let Some(pair) = all.windows(2).find(|pair| pair[0].0 == pair[1].0) {
        return Err(LoadError::Fork(pair[0].0));
    }
    let full = all
        .into_iter()
        .filter(|(_, _, transactions)| *transactions > 0);
    Ok(full.map(|(height, ..)| height).collect())
}

/// Reads the transaction ids of the blocks at these heights, from any node that has them.
async fn read(
    targets: &[Target],
    heights: Vec<Height>,
) -> Result<Vec<(Height, Vec<TransactionId>)>, LoadError> {
    let (targets, heights): (Arc<[Target]>, Arc<[Height]>) = (targets.into(), heights.into());
    let mut asking = JoinSet::new();
    for lane in 0..CONCURRENT_QUERIES_MAX {
        let (targets, heights) = (Arc::clone(&targets), Arc::clone(&heights));
        asking.spawn(async move {
            let mut blocks = Vec::new();
            for height in heights.iter().skip(lane).step_by(CONCURRENT_QUERIES_MAX) {
                blocks.push((*height, transactions(&targets, *height).await?));
            }
            Ok::<_, LoadError>(blocks)
        });
    }
    let mut all = Vec::new();
    while let Some(blocks) = asking.join_next().await {
        all.extend(blocks.map_err(std::io::Error::other)??);
    }
    Ok(all)
}

async fn transactions(targets: &[Target], height: Height) -> Result<Vec<TransactionId>, LoadError> {
    let mut failed = LoadError::MissingBlocks;
    for target in targets {
        match target.client.block(Some(height)).await {
            Ok(view) => {
                let transactions = view.block.transactions.iter();
                return Ok(transactions.map(Transaction::id).collect());
            }
            Err(error) => failed = error.into(),
        }
    }
    Err(failed)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use pyralog_primitives::{BlockId, Hash};

    use super::*;

    fn reported_blocks(start: Instant, blocks: &[(u64, u8, u32, u64)]) -> ReportedBlocks {
        let blocks = blocks
            .iter()
            .map(|&(height, id, transactions, millis)| ReportedBlock {
                height: Height::new(height),
                id: BlockId::new(Hash::new([id; 32])),
                transactions,
                at: start + Duration::from_millis(millis),
            });
        ReportedBlocks {
            blocks: blocks.collect(),
            is_complete: true,
        }
    }

    #[test]
    fn node_with_the_fewest_final_transactions_counts() {
        let start = Instant::now();
        let fast = reported_blocks(start, &[(1, 1, 5, 0), (2, 2, 10, 10), (3, 3, 20, 20)]);
        let late = reported_blocks(start, &[(1, 1, 5, 5), (2, 2, 10, 15), (3, 3, 20, 35)]);
        let at = |millis| start + Duration::from_millis(millis);
        let seen = [fast, late];
        assert_eq!(count_in_interval(&seen, at(5), at(20)), (15, 2));
        assert_eq!(count_in_interval(&seen, at(15), at(36)), (10, 1));
        // Nodes that stopped reporting are skipped.
        let mut seen = seen;
        seen[1].is_complete = false;
        assert_eq!(count_in_interval(&seen, at(0), at(25)), (30, 3));
    }

    #[test]
    fn transactions_are_spread_over_the_time_since_the_previous_block() {
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let blocks = [
            (1, 1, 0, 0),
            (2, 2, 100, 100),
            (3, 3, 100, 200),
            (4, 4, 0, 300),
        ];
        let seen = [reported_blocks(start, &blocks)];
        // Ten per interval, wherever it starts and ends.
        for from in 0..190 {
            assert_eq!(
                count_in_interval(&seen, at(from), at(from + 10)).0,
                10,
                "{from}"
            );
        }
        assert_eq!(count_in_interval(&seen, at(150), at(400)).0, 50);
    }

    #[test]
    fn two_blocks_at_one_height_are_an_error() {
        let start = Instant::now();
        let one = reported_blocks(start, &[(1, 1, 5, 0), (2, 2, 0, 0), (3, 3, 9, 0)]);
        let same = heights(&[one.clone(), one.clone()]).unwrap();
        assert_eq!(same, [Height::new(1), Height::new(3)]);
        let other = reported_blocks(start, &[(3, 4, 9, 0)]);
        let failed = heights(&[one, other]);
        assert!(matches!(failed, Err(LoadError::Fork(height)) if height.get() == 3));
    }
}
