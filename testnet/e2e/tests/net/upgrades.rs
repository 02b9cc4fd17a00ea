//! Four validators cross an upgrade of the rules under load, and stop before one to rules that they lack.

use pyralog_api::PyralogClient;
use pyralog_primitives::{Address, Height};
use pyralog_testnet::{eventually, with_test_timeout};

use crate::consensus::{document_with, start_validators};
use crate::membership::Node;

/// Schedules an upgrade at least this many blocks ahead, and returns its height.
async fn schedule(node: &Node, proposal: &mut u32, version: u32, mut distance: u64) -> u64 {
    let release = if version > 2 { "99.0.0" } else { "0.0.1" };
    loop {
        let height = node.process.status().await.head_height.get() + distance;
        distance += 30;
        if !node.try_cli(&format!("gov propose upgrade {release} {height} --rules {version} --title test --from dev-0 --wait")).status.success() { continue; }
        *proposal += 1;
        for operator in 0..3 {
            node.cli(&format!("gov vote {proposal} yes --from dev-{operator}"));
        }
        // On a slow machine, the height comes too close during the vote.
        let has_passed = eventually("the proposal ends", async || {
            let shown = node.try_cli(&format!("gov show {proposal}"));
            let text = String::from_utf8(shown.stdout).unwrap();
            let has_passed = !shown.status.success() || text.contains("executed in");
            (has_passed || text.contains("failed")).then_some(has_passed)
        });
        if has_passed.await {
            return height;
        }
    }
}

async fn cross_and_stop(consensus: &str, distance: u64) {
    let document = document_with(consensus);
    let (start, end) = (
        document.find("[membership]").unwrap(),
        document.find("[[accounts]]").unwrap(),
    );
    let document = format!(
        "{}rules_version = 1\n[membership]\nkind = \"members\"\n{}",
        &document[..start],
        &document[end..]
    );
    let mut nodes = start_validators(&document, 4).await;
    let (load, mut proposal) = (nodes[0].spawn_load(), 0);
    let burn = format!(
        "tx transfer {} 1 --from dev-5 --wait",
        Address::new([0; Address::BYTES])
    );
    nodes[0].cli(&burn);

    let height = schedule(&nodes[0], &mut proposal, 2, distance).await;
    let mut ids = Vec::new();
    for node in &nodes {
        node.wait_for(&format!("query block {}", height + 2), "finality")
            .await;
        node.assert_fails(&burn, "zero address");
        ids.push(
            node.process
                .client()
                .block(Some(Height::new(height + 2)))
                .await
                .unwrap()
                .block
                .id(),
        );
    }
    assert_eq!(ids, [ids[0]; 4]);
    // No block was built on the last one of the old rules before that was final.
    let last = nodes[0]
        .process
        .client()
        .block(Some(Height::new(height - 1)))
        .await
        .unwrap();
    assert!(last.certificate.is_direct());

    nodes[0].assert_fails(
        "gov propose upgrade 0.0.1 9999 --rules 3 --title test --from dev-0",
        "lacks version 3",
    );
    let height = schedule(&nodes[0], &mut proposal, 3, distance).await;
    // The first node to stop has the last block. The others may lack it until the restart.
    let stopped = eventually("a node stops", async || {
        nodes
            .iter_mut()
            .position(|node| node.process.exit_status().is_some())
    })
    .await;
    load.abort();
    let again = nodes[stopped]
        .command
        .clone()
        .arg(format!("--skip-upgrade={height}"))
        .run()
        .await;
    assert_eq!(again.code, Some(78));
    for text in [nodes[stopped].process.stderr(), again.stderr] {
        assert!(
            text.replace('\n', " ").contains(&format!(
                "from height {height}: the network follows version 3"
            )),
            "{text}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_change_under_tendermint() {
    with_test_timeout(cross_and_stop(
        "kind = \"tendermint\"\nempty_block_interval = \"50ms\"",
        40,
    ))
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_change_under_pos() {
    with_test_timeout(cross_and_stop(
        "kind = \"pos\"\nslot_duration = \"70ms\"\nepoch_slots = 3",
        160,
    ))
    .await;
}
