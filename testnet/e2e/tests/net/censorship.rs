//! Transactions that claim a whole block and pay for little of it keep no payment out.

use std::fmt::Write;

use pyralog_api::{Hex, NodeStatus, PyralogClient};
use pyralog_genesis::document::{account_entry, validator_entry};
use pyralog_genesis::{Consensus, ConsensusKind};
use pyralog_primitives::action::Action;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Amount, Compute, Height, Nonce, SignBytes};
use pyralog_testnet::{Account, eventually};
use serde_json::json;

use crate::consensus::mine_block;
use crate::membership::{Node, consensus_key};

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

async fn start_miner() -> Node {
    let addresses = [0, 1].map(|index| Account::development(index).address());
    let document = format!(
        "format = 1\nchain_id = \"dev-pow\"\ntime = \"2026-01-01T00:00:00Z\"\n[consensus]\nkind = \"pow\"\n\
         mining_interval = \"200ms\"\ndifficulty_min = 1000\n{}",
        addresses
            .map(|one| account_entry(&one, Amount::from_tokens(1_000)))
            .concat()
    );
    let mining = ["--mine=0".to_owned(), format!("--mine-to={}", addresses[0])];
    Node::start_with(&document, None, &[], &[], &mining).await
}

/// Mines until the head has a transaction, which must take at most three blocks.
async fn mine_with(node: &Node, transaction: Transaction) {
    let (client, id) = (node.process.client(), transaction.id());
    client.submit_transaction(Hex(transaction)).await.unwrap();
    for _ in 0..3 {
        mine_block(node).await;
    }
    assert!(client.confirmations(id).await.unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transaction_that_is_invalid_at_the_head_takes_no_room_in_the_mempool() {
    let (node, attacker) = (start_miner().await, Account::development(1));
    let status = node.process.status().await;
    mine_with(
        &node,
        attacker.sign_payment(
            &status,
            Nonce::new(0),
            Account::development(2).address(),
            Amount::from_tokens(950),
        ),
    )
    .await;
    assert_eq!(node.height().await, 0);
    for (nonce, valid_until, reason) in [
        (1, 1, "expired"),
        (0, 900, "nonce_too_low"),
        (1, 900, "balance_too_low"),
    ] {
        let refused = node
            .process
            .client()
            .submit_transaction(Hex(filler(&status, nonce, Height::new(valid_until))))
            .await;
        assert!(format!("{refused:?}").contains(reason), "{refused:?}");
    }
    mine_with(&node, payment(&status)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn transaction_of_an_abandoned_block_returns_to_the_mempool() {
    let (node, other) = tokio::join!(start_miner(), start_miner());
    let payment = payment(&node.process.status().await);
    mine_with(&node, payment.clone()).await;
    for _ in 0..6 {
        mine_block(&other).await;
    }
    node.dial(std::slice::from_ref(&other)).await;
    eventually("the node reorganizes", async || {
        (node.process.status().await.head_height.get() >= 6).then_some(())
    })
    .await;
    for _ in 0..3 {
        mine_block(&node).await;
    }
    assert!(
        node.process
            .client()
            .confirmations(payment.id())
            .await
            .unwrap()
            .unwrap()
            .height
            .get()
            > 6
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_offers_a_tip_only_while_blocks_are_full() {
    let node = start_miner().await;
    let tip = || {
        serde_json::from_str::<serde_json::Value>(
            &node.cli("tx transfer dev-1 1 --from dev-0 --dry-run --output json"),
        )
        .unwrap()["tip"]
            .clone()
    };
    assert_eq!(tip(), "0");
    let status = node.process.status().await;
    for nonce in 0..2 {
        node.process
            .client()
            .submit_transaction(Hex(filler(&status, nonce, Height::new(900))))
            .await
            .unwrap();
    }
    // The fillers offer just under 20 for a unit.
    assert_eq!(node.process.status().await.suggested_tip, Amount::new(20));
    assert!(tip().as_str().unwrap().parse::<u64>().unwrap() > 20 * 6_000);
}

/// Starts the only validator or miner of a network.
async fn start_alone(kind: ConsensusKind) -> Node {
    let settings = [
        ("block_interval", "\"50ms\""),
        ("empty_block_interval", "\"50ms\""),
        ("slot_duration", "\"50ms\""),
        ("epoch_slots", "2"),
        ("mining_interval", "\"50ms\""),
        ("difficulty_min", "1000"),
        ("confirmations", "2"),
    ];
    let mut document = format!(
        "format = 1\nchain_id = \"dev-alone\"\ntime = \"2026-01-01T00:00:00Z\"\n[consensus]\nkind = \"{kind}\"\n"
    );
    for (key, _) in Consensus::with_defaults(kind).parameters() {
        if let Some((_, value)) = settings.iter().find(|(name, _)| *name == key) {
            writeln!(document, "{key} = {value}").unwrap();
        }
    }
    let addresses = [0, 1].map(|index| Account::development(index).address());
    for address in &addresses {
        document += &account_entry(address, Amount::from_tokens(10_000));
    }
    if kind.has_attestations() {
        document += "[membership]\nkind = \"members\"\n";
    }
    let validator = (kind != ConsensusKind::Pow).then_some(0);
    if let Some(key) = validator.map(consensus_key) {
        let possession = key.sign(&SignBytes::proof_of_possession(
            "dev-alone",
            &key.public_key(),
        ));
        document += &validator_entry(
            &"v".parse().unwrap(),
            &key.public_key(),
            Amount::from_tokens(1),
            &possession,
        );
    }
    let mining = match kind {
        ConsensusKind::Pow | ConsensusKind::PowPos => {
            vec!["--mine=0".to_owned(), format!("--mine-to={}", addresses[0])]
        }
        _ => Vec::new(),
    };
    Node::start_with(&document, validator, &[], &[], &mining).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn payment_passes_failing_transactions_within_three_blocks_under_every_consensus() {
    // A validator of `zoned` is a whole cluster that runs the engine of Tendermint.
    for kind in ConsensusKind::ALL
        .into_iter()
        .filter(|kind| *kind != ConsensusKind::Zoned)
    {
        let node = start_alone(kind).await;
        let (client, status) = (node.process.client(), node.process.status().await);
        let valid_until = Height::new(status.head_height.get() + 900);
        let fillers: Vec<_> = (0..30)
            .map(|nonce| filler(&status, nonce, valid_until))
            .collect();
        // The others wait for the first filler, which arrives together with the payment.
        let last = [fillers[0].clone(), payment(&status)];
        for batch in [&fillers[1..], &last] {
            client
                .submit_transactions(batch.iter().cloned().map(Hex).collect())
                .await
                .unwrap();
        }
        let mut heights = Vec::new();
        for id in last.each_ref().map(Transaction::id) {
            let receipt = eventually("the transaction is final", async || {
                if matches!(kind, ConsensusKind::Pow | ConsensusKind::PowPos) {
                    mine_block(&node).await;
                }
                client.receipt(id).await.ok()
            });
            heights.push(receipt.await.height.get());
        }
        assert!(heights[1] < heights[0] + 3, "{kind}: {heights:?}");
    }
}
