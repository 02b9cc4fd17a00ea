//! Pruning of old blocks.

use pyralog_api::{Hex, PyralogClient, TransactionStatus};
use pyralog_primitives::{Amount, Height, Nonce};
use pyralog_testnet::{Account, NodeCommand, Sandbox, eventually, with_test_timeout};

use crate::hostile::pay;

/// Number of blocks between two prunings.
const INTERVAL: u64 = 256;
const KEPT: u64 = 16;

#[tokio::test]
async fn killed_node_prunes_overdue_blocks_at_its_next_start() {
    with_test_timeout(prune_at_start()).await;
}

async fn prune_at_start() {
    let sandbox = Sandbox::new();
    // Without pruning, the store is the same as if the node had been killed before it
    // pruned.
    let command = NodeCommand::development(&sandbox);
    let mut node = command.start().await.unwrap();
    let accounts = [Account::development(0)];
    while node.status().await.height.get() < INTERVAL {
        pay(&node, &accounts, 1).await;
    }
    node.kill();
    let command = command.set(&format!("store.keep_blocks={KEPT}"));
    let node = command.start().await.unwrap();
    let status = eventually("what is old is forgotten", async || {
        let status = node.status().await;
        (status.oldest.get() > 0).then_some(status)
    })
    .await;
    assert_eq!(status.oldest, Height::new(INTERVAL - KEPT), "{status:?}");
    assert!(status.height.get() < 2 * INTERVAL, "{status:?}");
    assert_eq!(node.stop().await.code, Some(0));
}

#[tokio::test]
async fn transaction_of_a_pruned_block_is_unknown() {
    with_test_timeout(async {
        let sandbox = Sandbox::new();
        let command = NodeCommand::development(&sandbox).set(&format!("store.keep_blocks={KEPT}"));
        let node = command.start().await.unwrap();
        let (client, from) = (node.client(), Account::development(1));
        let transfer = from.sign_payment(
            &node.status().await,
            Nonce::new(0),
            from.address(),
            Amount::new(1),
        );
        let id = transfer.id();
        client
            .submit_transactions(vec![Hex(transfer)])
            .await
            .unwrap();
        while node.status().await.oldest.get() == 0 {
            pay(&node, &[Account::development(0)], 1).await;
        }
        let status = client.transaction_status(id).await.unwrap();
        assert!(
            matches!(status, TransactionStatus::Unknown { .. }),
            "{status:?}"
        );
    })
    .await;
}
