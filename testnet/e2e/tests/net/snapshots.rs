//! State sync: `pyralog-node data state-sync`, from honest and from lying nodes.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use pyralog_api::PyralogClient;
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::Height;
use pyralog_testnet::{eventually, program_path, with_test_timeout};
use serde_json::{Value, json};

use crate::malicious_proxy::MaliciousProxy;
use crate::nets::TestNet;
use crate::payments::{client, pay};

const SETTINGS: [&str; 1] = ["store.snapshot_interval=4"];

fn store(test: &TestNet, node: &str) -> PathBuf {
    let chain = format!("dev-{}", test.net.name());
    test.net.directory().join(node).join(chain).join("store")
}

/// Restores the store of `full-0` from a node. Returns the height of the snapshot, or the error message.
async fn restore(test: &TestNet, url: &str) -> Result<Height, String> {
    let mut command = Command::new(program_path("pyralog-node"));
    command.args([
        "data",
        "state-sync",
        "--output=json",
        "--max-age=1h",
        "--node",
        url,
    ]);
    command.arg("--genesis").arg(test.net.genesis());
    command
        .arg("--home")
        .arg(test.net.directory().join("full-0"));
    let output = tokio::task::spawn_blocking(move || command.output())
        .await
        .unwrap()
        .unwrap();
    if !output.status.success() {
        return Err(String::from_utf8(output.stderr).unwrap());
    }
    let view: Value = serde_json::from_slice(&output.stdout).unwrap();
    Ok(view["height"].as_str().unwrap().parse().unwrap())
}

/// Starts a network, deletes the store of its full node, and waits for a snapshot below the last block.
async fn network_with_snapshot(name: &str, engine: ConsensusKind) -> TestNet {
    let mut test = TestNet::up_with(name, engine, 1, &SETTINGS).await;
    test.net.kill("full-0").await.unwrap();
    let node = client(&test.net, "validator-0");
    eventually("a snapshot", async || {
        pay(&test.net, "validator-0", 1).await;
        let oldest = node.snapshots().await.unwrap().pop()?;
        (oldest.height < node.node_status().await.unwrap().height).then_some(())
    })
    .await;
    let refused = restore(&test, &test.net.url("validator-0").unwrap()).await;
    assert!(refused.unwrap_err().contains("store exists"));
    fs::remove_dir_all(store(&test, "full-0")).unwrap();
    test
}

/// Restores the full node, and checks that it follows the chain without the first blocks.
async fn restore_and_follow(test: &mut TestNet) {
    let url = test.net.url("validator-0").unwrap();
    let height = eventually(
        "a restore that no newer snapshot overtakes",
        async || match restore(test, &url).await {
            Err(error) if error.contains("has no snapshot of height") => None,
            restored => Some(restored.unwrap()),
        },
    )
    .await;
    test.net.restart("full-0").await.unwrap();
    let (restored, validator) = (
        client(&test.net, "full-0"),
        client(&test.net, "validator-0"),
    );
    let target = validator.node_status().await.unwrap().height;
    eventually("the node catches up", async || {
        let status = restored.node_status().await.unwrap();
        (status.height >= target && !status.syncing).then_some(())
    })
    .await;
    pay(&test.net, "full-0", 1).await;
    assert_eq!(
        restored.block(Some(height)).await.unwrap().id,
        validator.block(Some(height)).await.unwrap().id
    );
    assert_eq!(restored.node_status().await.unwrap().oldest, height);
    test.assert_healthy().await;
    assert!(restored.block(Some(Height::FIRST)).await.is_err());
}

#[tokio::test]
async fn node_starts_from_a_snapshot_and_refuses_forged_ones() {
    with_test_timeout(async {
        let mut test = network_with_snapshot("snapshot", ConsensusKind::Tendermint).await;
        // Without a quorum, no newer snapshot replaces the listed one.
        for node in ["validator-2", "validator-3"] {
            test.net.pause(node).await.unwrap();
        }
        let liar = MaliciousProxy::start(client(&test.net, "validator-0")).await;
        let expect_refusal = async |reason: &str| {
            let error = restore(&test, &liar.url).await.unwrap_err();
            assert!(error.contains(reason), "{error}");
            assert!(!store(&test, "full-0").exists());
        };
        // In the header of the block, in the state, and in the checksum.
        for percent in [1, 90, 100] {
            liar.tamper("pyralog_snapshotChunk", move |chunk| {
                let mut hex = chunk.as_str().unwrap().to_owned();
                let at = (hex.len() - 1) * percent / 100;
                hex.replace_range(at..=at, if &hex[at..=at] == "0" { "1" } else { "0" });
                *chunk = json!(hex);
            });
            expect_refusal("the snapshot is invalid").await;
        }
        liar.tamper("pyralog_snapshotChunk", |chunk| *chunk = json!("00"));
        expect_refusal("a chunk of the wrong size").await;
        liar.tamper("pyralog_snapshots", |list| {
            *list = json!([{"height": "4", "size": u64::MAX.to_string()}]);
        });
        expect_refusal("raise --max-size").await;
        liar.tamper("pyralog_block", |view| {
            view["block"]["header"]["state_root"] = json!("00".repeat(32));
        });
        expect_refusal("is not part of the verified chain").await;
        for node in ["validator-2", "validator-3"] {
            test.net.resume(node).await.unwrap();
        }
        restore_and_follow(&mut test).await;
        test.down().await;
    })
    .await;
}

#[tokio::test]
async fn node_starts_from_a_snapshot_under_proof_of_stake() {
    with_test_timeout(async {
        let mut test = network_with_snapshot("snapshot-pos", ConsensusKind::Pos).await;
        restore_and_follow(&mut test).await;
        test.down().await;
    })
    .await;
}
