//! Tests that several nodes agree on a large number of transfers.

use pyralog_genesis::ConsensusKind;
use pyralog_primitives::Height;

use super::nodes::{RunningNode, TestNetwork};

/// Total number of transfers, and number per sender, which the mempool limits.
const TRANSFER_COUNT: usize = 10_000;
const NONCE_COUNT: u64 = 50;
const SENDER_COUNT: u32 = 200;
/// Number of transfers per submission.
const BATCH_SIZE: usize = 500;

/// Returns the number of transactions in the blocks of a node.
pub(super) fn final_count(node: &RunningNode, counted: &mut (Height, usize)) -> usize {
    while let Some(next) = counted
        .0
        .next()
        .filter(|next| *next <= node.feed.head().height)
    {
        let block = node.store.block(next).unwrap().unwrap();
        *counted = (next, counted.1 + block.transactions.len());
    }
    counted.1
}

fn ten_thousand_transfers(kind: ConsensusKind) {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = TestNetwork::new(kind, directory.path(), 4, SENDER_COUNT);
    nodes.start_all();
    let mut transfers = Vec::new();
    for nonce in 0..NONCE_COUNT {
        for sender in 0..SENDER_COUNT {
            transfers.push(nodes.transfer(sender, nonce));
        }
    }
    assert_eq!(transfers.len(), TRANSFER_COUNT);
    for (turn, portion) in transfers.chunks(BATCH_SIZE).enumerate() {
        let node = nodes.running_nodes().nth(turn % 4).unwrap();
        node.submit_all(portion.to_vec());
    }
    let mut counted = [(Height::new(0), 0); 4];
    nodes.wait_until("the last transfer", |nodes| {
        let nodes = nodes.running_nodes().zip(&mut counted);
        let counts = nodes.map(|(node, counted)| final_count(node, counted));
        counts.min() == Some(TRANSFER_COUNT)
    });
    nodes.assert_one_chain();
    assert!(counted.iter().all(|(_, count)| *count == TRANSFER_COUNT));
    nodes.stop_all();
}

#[test]
fn four_pbft_nodes_agree_on_ten_thousand_transfers() {
    ten_thousand_transfers(ConsensusKind::Pbft);
}

#[test]
fn four_tendermint_nodes_agree_on_ten_thousand_transfers() {
    ten_thousand_transfers(ConsensusKind::Tendermint);
}
