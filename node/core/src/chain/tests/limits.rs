//! Memory limits: blocks that repeat transactions. Also the lookup of proposed transactions in the mempool.

use std::time::Duration;

use pyralog_genesis::ConsensusKind;
use pyralog_primitives::ByteCount;
use pyralog_primitives::block::BLOCK_BYTES_MAX;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Height, SignedTransactionId};

use super::nodes::{genesis, transfer};
use super::syncing::FullNode;
use crate::pool::source_of;

#[test]
fn block_with_repeated_transactions_uses_no_more_memory_than_the_largest_block() {
    let directory = tempfile::tempdir().unwrap();
    let genesis = genesis(ConsensusKind::Pbft, 4, 1);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let node = FullNode::start(&runtime, &genesis, directory.path(), 0, &[]);
    let transaction = transfer(&genesis, 0, 0, Height::new(900));
    let (id, bytes) = (transaction.signed_id(), transaction.encoded_bytes());
    let fitting_count = BLOCK_BYTES_MAX / usize::try_from(bytes.get()).unwrap();
    runtime.block_on(async {
        let source = source_of(node.address.peer);
        let submitted = node.pool.submit(source, vec![transaction], bytes).await;
        assert_eq!(submitted.unwrap().len(), 1);
        let ids: Vec<SignedTransactionId> = vec![id; 2 * fitting_count];
        let found = node.pool.find(ids, Duration::ZERO).await;
        assert_eq!(found.len(), 2 * fitting_count);
        assert_eq!(found.iter().flatten().count(), fitting_count + 1);
    });
    node.stop();
}

#[test]
fn proposal_lookup_waits_for_queued_transactions() {
    let directory = tempfile::tempdir().unwrap();
    let genesis = genesis(ConsensusKind::Pbft, 4, 200);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let node = FullNode::start(&runtime, &genesis, directory.path(), 0, &[]);
    let transfers = (0..200).map(|sender| transfer(&genesis, sender, 0, Height::new(900)));
    let transfers: Vec<Transaction> = transfers.collect();
    let ids: Vec<SignedTransactionId> = transfers.iter().map(Transaction::signed_id).collect();
    let source = source_of(node.address.peer);
    let lookup = async {
        // The response shows that the pool thread has queued the earlier submission.
        node.pool.counts().await;
        node.pool.find(ids, Duration::from_mins(1)).await
    };
    let submission = node.pool.submit(source, transfers, ByteCount::new(1));
    let (_, found) = runtime.block_on(async { tokio::join!(biased; submission, lookup) });
    assert_eq!(
        found.iter().flatten().filter(|one| one.is_verified).count(),
        200
    );
    node.stop();
}
