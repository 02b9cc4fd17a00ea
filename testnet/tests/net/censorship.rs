//! Transactions that claim a whole block and pay for little of it keep no payment out.

use pyralog_api::{Hex, NodeStatus, PyralogClient};
use pyralog_genesis::ConsensusKind;
use pyralog_genesis::document::account_entry;
use pyralog_primitives::action::Action;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Amount, Compute, DurationMs, Height, Nonce};
use pyralog_testnet::Account;
use serde_json::json;

use crate::consensus::mine_block;
use crate::membership::{Node, genesis_document};

/// Returns a transaction whose actions would use a whole block, but whose first one fails.
fn filler(status: &NodeStatus, nonce: u64, valid_until: Height) -> Transaction {
    let register =
        json!({"rollup": {"rollup": "none", "action": {"register": {"key": "00".repeat(32)}}}});
    let register: Action = serde_json::from_str(&register.to_string()).unwrap();
    let attacker = Account::development(1);
    let mut body = attacker.build_body(status, Nonce::new(nonce), vec![register; 25]);
    (body.compute_max, body.valid_until) = (Compute::new(50_000_000), valid_until);
    (body.tip, body.fee_max) = (Amount::from_tokens(1), Amount::from_tokens(100));
    attacker.sign(body)
}

fn payment(status: &NodeStatus) -> Transaction {
    let payer = Account::development(0);
    payer.sign_payment(status, Nonce::new(0), payer.address(), Amount::new(1))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transaction_that_has_expired_at_the_head_takes_no_room() {
    let addresses = [0, 1].map(|index| Account::development(index).address());
    let document = format!(
        "format = 1\nchain_id = \"dev-pow\"\ntime = \"2026-01-01T00:00:00Z\"\n[consensus]\nkind = \"pow\"\n\
         mining_interval = \"200ms\"\ndifficulty_min = 1000\n{}",
        addresses
            .map(|one| account_entry(&one, Amount::from_tokens(1_000)))
            .concat()
    );
    let mining = ["--mine=0".to_owned(), format!("--mine-to={}", addresses[0])];
    let node = Node::start_with(&document, None, &[], &[], &mining).await;
    mine_block(&node).await;
    let (client, status) = (node.process.client(), node.process.status().await);
    for transaction in [filler(&status, 0, status.head_height), payment(&status)] {
        client.submit_transaction(Hex(transaction)).await.unwrap();
    }
    for _ in 0..3 {
        mine_block(&node).await;
    }
    assert!(
        client
            .confirmations(payment(&status).id())
            .await
            .unwrap()
            .is_some()
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_transaction_takes_only_the_room_that_it_pays_for() {
    let document = genesis_document(ConsensusKind::Tendermint);
    let mut nodes = Vec::new();
    for validator in 0..2 {
        nodes.push(Node::start(&document, Some(validator), &nodes, &[]).await);
    }
    // Without a quorum, all transactions are pending before the first block is decided.
    let status = nodes[0].process.status().await;
    let fillers = (0..30).map(|nonce| filler(&status, nonce, Height::new(900)));
    for transaction in fillers.chain([payment(&status)]) {
        for node in &nodes {
            node.process
                .client()
                .submit_transaction(Hex(transaction.clone()))
                .await
                .unwrap();
        }
    }
    nodes.push(Node::start(&document, Some(2), &nodes, &[]).await);
    let (client, id) = (nodes[0].process.client(), payment(&status).id());
    client
        .wait_transaction(id, DurationMs::new(50_000), None)
        .await
        .unwrap();
    // The first block may be older than the transactions, and the third validator may lack them.
    let height = client.receipt(id).await.unwrap().height;
    assert!(height.get() <= 10, "{height}");
}
