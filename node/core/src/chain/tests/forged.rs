//! A peer that hides forged transactions among valid ones.
//!
//! Three nodes in a line, on loopback addresses: the malicious peer, a node, and a
//! neighbour of that node, which is not connected to the malicious peer. Each node
//! forwards only verified transactions, so only the malicious peer is punished.

use std::time::{Duration, Instant};

use pyralog_chain::mempool::Status;
use pyralog_driver::tx_gossip::{BatchId, TxMessage};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_p2p::{Channel, Network};
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Height, Signature};
use pyralog_swarm::Swarm;
use tokio::runtime::Runtime;

use super::nodes::{genesis, transfer};
use super::syncing::{FullNode, swarm_settings};

/// Timeout, longer than any step takes on a busy machine.
const TIMEOUT: Duration = Duration::from_mins(1);

fn valid_transaction(genesis: &Genesis, nonce: u64) -> Transaction {
    transfer(genesis, 0, nonce, Height::new(900))
}

/// Waits until a condition is true.
async fn wait_until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let start = Instant::now();
    while !holds().await {
        assert!(start.elapsed() < TIMEOUT, "{what}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn is_pending(node: &FullNode, transaction: &Transaction) -> bool {
    let status = node.pool.status(transaction.id()).await;
    matches!(status, Some(Status::Pending { .. }))
}

#[test]
fn node_that_receives_forged_transactions_is_not_reported_by_its_neighbours() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let genesis = genesis(ConsensusKind::Pbft, 4, 3);
    let runtime = Runtime::new().unwrap();
    let node = FullNode::start(&runtime, &genesis, &path("node"), 0, &[]);
    let neighbour = FullNode::start(&runtime, &genesis, &path("neighbour"), 1, &[node.address]);
    runtime.block_on(async {
        let liar = swarm_settings(&genesis, &path("liar"), 2, &[node.address]);
        let liar = Swarm::start(liar).await.unwrap();
        let channel = liar.channel(Channel::Transactions);
        let mut nonce = 0;
        let mut send = async |forged: u8| {
            let news = valid_transaction(&genesis, nonce);
            nonce += 1;
            let mut transactions = vec![news.clone()];
            transactions.extend((forged > 0).then(|| Transaction {
                signature: Signature::new([forged; 64]),
                ..valid_transaction(&genesis, 900)
            }));
            let message = TxMessage::Transactions {
                batch: BatchId::new(nonce),
                transactions: List::new(transactions).unwrap(),
            };
            let bytes = message.encode();
            wait_until("it is not connected", async || {
                channel
                    .send(node.address.peer, bytes.clone().into())
                    .is_ok()
                    || !node.swarm.handle().bans().is_empty()
            })
            .await;
            news
        };
        // Valid transactions reach the neighbour.
        let first = send(0).await;
        wait_until("no transaction arrives", async || {
            is_pending(&neighbour, &first).await
        })
        .await;
        // A busy node drops batches above its in-flight limit without verifying them.
        let mut forged = 0_u8;
        wait_until("the liar is not banned", async || {
            forged = u8::max(1, forged.wrapping_add(1));
            send(forged).await;
            let bans = node.swarm.handle().bans();
            bans.iter().any(|ban| ban.peer == liar.local_peer())
        })
        .await;
        let peers = neighbour.swarm.handle();
        assert_eq!(peers.bans(), []);
        let lost = peers.peers().into_iter().map(|peer| peer.reputation.get());
        assert_eq!(lost.collect::<Vec<_>>(), [0]);
    });
    neighbour.stop();
    node.stop();
}
