//! Lookup of the transactions of a proposed block in the mempool.

use std::time::Duration;

use pyralog_genesis::ConsensusKind;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{ByteCount, Height, Signature};

use super::nodes::{genesis, transfer};
use super::syncing::FullNode;
use crate::pool::source_of;

#[test]
fn proposal_waits_for_queued_transactions_and_omits_forged_ones() {
    const COUNT: u32 = 500;
    let directory = tempfile::tempdir().unwrap();
    let genesis = genesis(ConsensusKind::Pbft, 4, COUNT);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let node = FullNode::start(&runtime, &genesis, directory.path(), 0, &[]);
    let transfers = (0..COUNT).map(|sender| transfer(&genesis, sender, 0, Height::new(900)));
    let mut transfers: Vec<Transaction> = transfers.collect();
    transfers.last_mut().unwrap().signature = Signature::new([9; Signature::BYTES]);
    let ids: Vec<_> = transfers.iter().map(Transaction::signed_id).collect();
    let bytes = ByteCount::new(transfers[0].encoded_bytes().get() * u64::from(COUNT));
    let search = async {
        // The first searches may overtake the submission.
        loop {
            let found = node.pool.find(ids.clone(), Duration::from_hours(1)).await;
            if found[0].is_some() {
                return found;
            }
        }
    };
    let submit = node
        .pool
        .submit(source_of(node.address.peer), transfers, bytes);
    let (_, mut found) = runtime.block_on(async { tokio::join!(submit, search) });
    assert!(found.pop().unwrap().is_none());
    assert!(found.into_iter().all(|found| found.unwrap().is_verified));
    node.stop();
}
