//! Every consensus as processes: payments and shared databases through faults, mining, recovery, and changes by governance.

use pyralog_api::{Hex, PyralogClient};
use pyralog_genesis::ConsensusKind;
use pyralog_genesis::document::account_entry;
use pyralog_primitives::{Amount, WorkNonce};
use pyralog_testnet::{Account, eventually, with_test_timeout};

use crate::membership::{Node, address, genesis_document, gentx, pass_proposals};
use crate::nets::TestNet;
use crate::payments::pay;
use crate::shared::{connect, query, wait_for_rows};

async fn survives_a_restart(kind: ConsensusKind) {
    let mut test = TestNet::up_with(kind.as_str(), kind, 1, &["node.roles=network,pyramid"]).await;
    let address = |node| test.net.sql_address(node).unwrap().to_string();
    let (writer, reader) = (address("validator-0"), address("validator-3"));
    let create = async {
        query(
            &connect(&writer, "pyralog").await,
            "CREATE DATABASE freight WITH (shared)",
        )
        .await
    };
    tokio::join!(create, pay(&test.net, "full-0", 1)).0.unwrap();
    test.net.kill("validator-3").await.unwrap();
    let define = "CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (7)";
    let define = async { query(&connect(&writer, "freight").await, define).await };
    tokio::join!(define, pay(&test.net, "validator-0", 1))
        .0
        .unwrap();
    test.net.restart("validator-3").await.unwrap();
    wait_for_rows(&connect(&reader, "freight").await, "TABLE t", "7").await;
    test.assert_healthy().await;
    let status = test.net.status().await.unwrap().to_string();
    assert!(status.contains("\nfinal: "), "{status}");
    test.down().await;
}

macro_rules! restart_tests {
    ($($name:ident: $kind:ident,)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $name() {
            with_test_timeout(survives_a_restart(ConsensusKind::$kind)).await;
        }
    )*};
}

restart_tests! {
    raft_survives_a_restart: Raft,
    pow_survives_a_restart: Pow,
    pos_survives_a_restart: Pos,
    pow_pos_survives_a_restart: PowPos,
    pos_pow_fallback_survives_a_restart: PosPowFallback,
    zoned_survives_a_restart: Zoned,
}

/// Mines the node's next job as the specification describes it, without the code of the node.
pub(crate) async fn mine_block(node: &Node) {
    let client = node.process.client();
    let head = node.process.status().await.head_height;
    eventually("the node accepts a nonce", async || {
        let job = client
            .mining_job()
            .await
            .unwrap()
            .filter(|job| job.height > head)?;
        let nonce = (0..u64::MAX).find(|nonce| {
            let input = [
                job.seal_hash.as_bytes().as_slice(),
                &nonce.to_le_bytes(),
                &[0; 24],
            ]
            .concat();
            blake3::derive_key("pyralog 2026-12-26 block work v1", &input) <= *job.target.as_bytes()
        })?;
        client
            .submit_nonce(job.seal_hash, WorkNonce::new(nonce))
            .await
            .unwrap()
            .then_some(())
    })
    .await;
    eventually("the block is the head", async || {
        (node.process.status().await.head_height > head).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn external_miner_confirms_a_payment_and_earns_halving_rewards() {
    let (payer, miner) = (Account::development(0), Account::development(5).address());
    let document = format!(
        "format = 1\nchain_id = \"dev-pow\"\ntime = \"2026-01-01T00:00:00Z\"\n[consensus]\nkind = \"pow\"\n\
         mining_interval = \"200ms\"\ndifficulty_min = 1000\nconfirmations = 3\nhalving_blocks = 2\n{}",
        account_entry(&payer.address(), Amount::from_tokens(1_000))
    );
    let mining = ["--mine=0".to_owned(), format!("--mine-to={miner}")];
    let node = Node::start_with(
        &document,
        None,
        &[],
        &["node.roles=network,pyramid"],
        &mining,
    )
    .await;
    let client = node.process.client();
    let payment = payer.sign_payment(
        &node.process.status().await,
        pyralog_primitives::Nonce::new(0),
        payer.address(),
        Amount::new(7),
    );
    let id = payment.id();
    client.submit_transaction(Hex(payment)).await.unwrap();
    let confirmations = async || client.confirmations(id).await.unwrap();
    while confirmations().await.is_none() {
        mine_block(&node).await;
    }
    mine_block(&node).await;
    let seen = confirmations().await.unwrap();
    assert_eq!((seen.confirmations.get(), seen.is_final), (1, false));
    let query = format!(
        "sql --csv -c SELECT confirmations FROM chain.unfinalized_blocks WHERE transaction_ids ? '{id}'"
    );
    assert_eq!(node.cli(&query), "confirmations\n1\n");
    for _ in 0..5 {
        mine_block(&node).await;
    }
    let height = seen.height.get() + 3;
    eventually("the blocks are final", async || {
        (node.height().await == height).then_some(())
    })
    .await;
    let seen = confirmations().await.unwrap();
    assert_eq!((seen.confirmations.get(), seen.is_final), (6, true));
    let rewards: u128 = (0..height)
        .map(|earlier| Amount::from_tokens(50).get() >> (earlier / 2))
        .sum();
    let balance = client.account(miner).await.unwrap().balance.get();
    assert!(
        (rewards..rewards + 1_000).contains(&balance),
        "{balance} is not {rewards} and the tip"
    );
    node.cli(&format!("prove receipt {id} -o paid.proof"));
    node.wait_for(
        "verify paid.proof --genesis net.toml",
        "confirmations 3 work about",
    )
    .await;
}

/// Returns the document of the membership tests with another consensus section.
pub(crate) fn document_with(consensus: &str) -> String {
    let document = genesis_document(ConsensusKind::Tendermint);
    let (start, end) = (
        document.find("kind = ").unwrap(),
        document.find("[parameters]").unwrap(),
    );
    format!("{}{consensus}\n{}", &document[..start], &document[end..])
}

pub(crate) async fn start_validators(document: &str, count: usize) -> Vec<Node> {
    let mut nodes: Vec<Node> = Vec::new();
    for validator in 0..count {
        nodes.push(Node::start(document, Some(validator), &nodes, &[]).await);
    }
    nodes
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stake_recovers_when_a_third_is_gone() {
    let document = document_with(
        "kind = \"pos\"\nslot_duration = \"100ms\"\nepoch_slots = 2\nrecovery_delay = \"2s\"",
    );
    // Validator 3 never starts.
    let document = document.replace(&gentx(3, 1_000), &gentx(3, 2_000));
    let nodes = start_validators(&document, 3).await;
    nodes[0].wait_for_status(3, "status jailed").await;
    nodes[0]
        .wait_for_status(0, "voting power 1000 of 3000")
        .await;
    nodes[0].cli("tx transfer dev-9 5 --from dev-8 --wait");
    let height = nodes[0].height().await;
    let late = Node::start(&document, None, &nodes, &[]).await;
    eventually("a new node follows the recovery", async || {
        (late.height().await > height).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn governance_changes_the_consensus_of_running_nodes() {
    let document = document_with("kind = \"pbft\"\nempty_block_interval = \"50ms\"");
    let nodes = start_validators(&document, 4).await;
    let load = nodes[0].spawn_load();
    let changes = [
        ("pos", "--set slot_duration=100ms --set epoch_slots=2"),
        ("tendermint", "--set empty_block_interval=50ms"),
    ];
    for (number, (kind, settings)) in (1..).zip(changes) {
        // The voting period and the timelock last for at most 180 blocks of 50 ms, or 90 slots.
        let height = nodes[0].height().await + if kind == "pos" { 400 } else { 280 };
        pass_proposals(
            &nodes[0],
            number,
            &[&format!("consensus {kind} {height} {settings}")],
        )
        .await;
        for node in &nodes {
            node.wait_for(&format!("query block {}", height + 5), "finality")
                .await;
            assert_eq!(node.process.status().await.consensus, kind);
        }
        let first = nodes[0].cli(&format!("query block {height}"));
        assert!(
            first.contains(if kind == "pos" {
                "attested by"
            } else {
                "signed by"
            }),
            "{first}"
        );
    }
    load.abort();
    let late = Node::start(&document, None, &nodes, &[]).await;
    let height = nodes[0].height().await;
    eventually("a new node syncs through both changes", async || {
        (late.height().await > height).then_some(())
    })
    .await;
    late.cli("prove account dev-8 -o account.proof");
    late.cli("verify account.proof --genesis net.toml");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn attesting_validator_needs_its_guard_and_an_absent_one_is_jailed() {
    let document = document_with("kind = \"pos\"\nslot_duration = \"100ms\"\nepoch_slots = 2")
        .replace(&gentx(0, 1_000), &gentx(0, 27_000))
        .replace("window_blocks = 50", "window_blocks = 20");
    let mut node = Node::start(&document, Some(0), &[], &[]).await;
    node.wait_for_status(3, "status jailed").await;
    node.process.kill();
    let flag = format!("--fallback-checkpoint={}", "00".repeat(32));
    assert!(
        node.command
            .clone()
            .arg(flag)
            .run()
            .await
            .stderr
            .contains("has no fallback")
    );
    // A development network keeps its guards with its chain.
    let file = format!("{} history.json --home home/dev-stake", address(0));
    node.cli(&format!("validator guard export {file}"));
    std::fs::remove_dir_all(node.sandbox.home().join("dev-stake/guard")).unwrap();
    let refused = node.command.run().await;
    assert!(
        refused.stderr.contains("signing guard has no record"),
        "{}",
        refused.stderr
    );
    assert!(
        node.cli(&format!("validator guard import {file}"))
            .contains("attested up to")
    );
    node.restart(&[]).await;
    node.cli("tx transfer dev-9 5 --from dev-8 --wait");
}
