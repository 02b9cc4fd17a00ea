//! Tests that kill a node repeatedly while transfers continue.

use std::sync::{Arc, Mutex};

use jsonrpsee::http_client::HttpClient;
use pyralog_api::{NodeStatus, PyralogClient, TransactionStatus};
use pyralog_kit::scaled;
use pyralog_primitives::{BlockId, Height};
use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, TestRng, eventually, with_test_timeout};
use tokio::task::JoinSet;

use crate::payments::{AcknowledgedPayment, AcknowledgedPayments, start_payers};
use crate::replay::{open, replay};

/// Minimum number of kills of a pruning node, which also needs time to prune.
const PRUNING_KILL_COUNT: usize = 12;
/// Number of accounts; each sends transfers to the next.
const ACCOUNT_COUNT: usize = 6;
/// Number of older transfers to check after each start. At the end, all are checked.
const SAMPLE_COUNT: usize = 32;

/// Highest block that any client has seen.
type HighestSeen = Arc<Mutex<(Height, BlockId)>>;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_node_loses_no_acknowledged_transaction() {
    let kills = scaled(10, 50);
    let sandbox = Sandbox::new();
    let command = NodeCommand::development(&sandbox);
    let (head, told) = with_test_timeout(kill_repeatedly(&command, kills, Height::new(0))).await;
    replay(&sandbox, &head, &told);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_pruning_node_loses_no_retained_block() {
    let sandbox = Sandbox::new();
    // More blocks than the chain grows while a client waits for a response, fewer than
    // the prune interval of 256.
    let command = NodeCommand::development(&sandbox).set("store.keep_blocks=200");
    let forgotten = Height::new(300);
    let kills = kill_repeatedly(&command, PRUNING_KILL_COUNT, forgotten);
    let (head, _) = with_test_timeout(kills).await;
    open(&sandbox, &head);
}

/// Kills a node this many times, and until it has pruned all blocks below `forgotten`;
/// then stops it. Returns its last status and all acknowledged transfers.
async fn kill_repeatedly(
    command: &NodeCommand,
    kills: usize,
    forgotten: Height,
) -> (NodeStatus, Vec<AcknowledgedPayment>) {
    let mut chance = TestRng::from_environment();
    let book = AcknowledgedPayments::default();
    let highest = HighestSeen::new(Mutex::new((Height::new(0), BlockId::ZERO)));
    let (mut checked, mut oldest, mut killed) = (0, Height::new(0), 0);
    while killed < kills || oldest < forgotten {
        killed += 1;
        let mut node = command.spawn();
        if chance.one_in(6) {
            tokio::time::sleep(chance.millis(0, 300)).await;
            node.kill();
            continue;
        }
        node.wait_until_ready().await.unwrap();
        oldest = check_head(&node, &highest).await.oldest;
        let told = book.lock().unwrap().clone();
        check(&node, &told[checked..]).await;
        let mut sampled = |_| told.get(chance.below(told.len().max(1))).cloned();
        let sample: Vec<AcknowledgedPayment> = (0..SAMPLE_COUNT).filter_map(&mut sampled).collect();
        check(&node, &sample).await;
        checked = told.len();
        let mut tasks = pay(&node, &mut chance, &book, &highest);
        tokio::time::sleep(chance.millis(50, 600)).await;
        if chance.one_in(3) {
            // The node has not only kept its data, it also makes blocks.
            eventually("a payment is final", async || {
                (book.lock().unwrap().len() > told.len()).then_some(())
            })
            .await;
        }
        node.kill();
        while let Some(ended) = tasks.join_next().await {
            ended.unwrap();
        }
    }
    let node = command.start().await.unwrap();
    check_head(&node, &highest).await;
    let told = book.lock().unwrap().clone();
    check(&node, &told).await;
    let head = node.status().await;
    let ended = node.stop().await;
    assert_eq!(ended.code, Some(0), "{ended:?}");
    (head, told)
}

/// Starts tasks that send transfers, and one that watches the head.
fn pay(
    node: &NodeProcess,
    chance: &mut TestRng,
    book: &AcknowledgedPayments,
    highest: &HighestSeen,
) -> JoinSet<()> {
    let mut tasks = start_payers(node, ACCOUNT_COUNT, chance, book);
    tasks.spawn(watch_head(node.client(), Arc::clone(highest)));
    tasks
}

/// Records the head until the node exits, and checks that its height never decreases.
async fn watch_head(client: HttpClient, highest: HighestSeen) {
    while let Ok(status) = client.node_status().await {
        let seen = (status.height, status.block);
        let mut highest = highest.lock().unwrap();
        assert!(seen.0 >= highest.0, "{seen:?} after {highest:?}");
        if seen.0 == highest.0 && highest.0.get() > 0 {
            assert_eq!(seen.1, highest.1, "two blocks of height {}", seen.0);
        }
        *highest = seen;
    }
}

/// Checks that the node still has the highest block seen. Returns its status.
async fn check_head(node: &NodeProcess, highest: &HighestSeen) -> NodeStatus {
    let (height, block) = *highest.lock().unwrap();
    let status = node.status().await;
    assert!(status.height >= height, "{} after {height}", status.height);
    if height.get() > 0 {
        let view = node.client().block(Some(height)).await.unwrap();
        assert_eq!(view.id, block, "another block of height {height}");
    }
    status
}

/// Checks that acknowledged transfers are unchanged, unless their blocks are pruned.
async fn check(node: &NodeProcess, told: &[AcknowledgedPayment]) {
    let client = node.client();
    for acknowledged in told {
        let id = acknowledged.transaction;
        match client.transaction_status(id).await.unwrap() {
            TransactionStatus::Unknown { oldest } => assert!(
                acknowledged.height < oldest,
                "{acknowledged:?} is lost; from {oldest} on all is kept"
            ),
            status => {
                let now = AcknowledgedPayment::from_status(id, status.clone());
                assert_eq!(now.as_ref(), Some(acknowledged), "{status:?}");
            }
        }
    }
}
