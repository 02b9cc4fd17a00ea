//! Tests that kill, pause and restart nodes while transfers continue.

use std::time::Duration;

use jsonrpsee::http_client::HttpClient;
use pyralog_api::PyralogClient;
use pyralog_primitives::{BlockCount, Height};
use pyralog_testnet::net::{NetError, ProcessState};
use pyralog_testnet::{eventually, with_test_timeout};

use crate::nets::{ENGINES, TestNet};
use crate::payments::{client, pay};

/// Waits until a node has this many more blocks; returns its height.
async fn wait_for_blocks(client: &HttpClient, blocks: u64) -> Height {
    let before = client.node_status().await.unwrap().height;
    let wanted = before.after(BlockCount::new(blocks)).unwrap();
    eventually("chain advances", async || {
        let height = client.node_status().await.ok()?.height;
        (height >= wanted).then_some(height)
    })
    .await
}

#[tokio::test]
async fn killed_validator_does_not_stop_the_chain_and_catches_up() {
    with_test_timeout(async {
        for engine in ENGINES {
            let mut test = TestNet::up("killed", engine, 0).await;
            pay(&test.net, "validator-0", 3).await;
            test.net.kill("validator-3").await.unwrap();
            let state = test.net.state("validator-3").unwrap();
            assert_eq!(state, ProcessState::Exited);
            let error = test.net.pause("validator-3").await.unwrap_err();
            assert!(matches!(error, NetError::NotRunning { .. }), "{error}");
            pay(&test.net, "validator-0", 3).await;
            // The running nodes pass all checks without the killed one.
            let report = test.assert_healthy().await;
            assert!(
                report.results()[0]
                    .description
                    .contains("validator-3 exited")
            );
            test.net.restart("validator-3").await.unwrap();
            test.assert_healthy().await;
            pay(&test.net, "validator-3", 1).await;
            test.assert_healthy().await;
            test.down().await;
        }
    })
    .await;
}

#[tokio::test]
async fn paused_validator_catches_up() {
    with_test_timeout(async {
        for engine in ENGINES {
            let mut test = TestNet::up("paused", engine, 0).await;
            test.net.pause("validator-1").await.unwrap();
            let state = test.net.state("validator-1").unwrap();
            assert_eq!(state, ProcessState::Paused);
            wait_for_blocks(&client(&test.net, "validator-0"), 3).await;
            test.net.resume("validator-1").await.unwrap();
            let report = test.assert_healthy().await;
            assert!(
                report.results()[0].description.starts_with("4 of 4"),
                "{report}"
            );
            test.down().await;
        }
    })
    .await;
}

#[tokio::test]
async fn chain_halts_without_a_quorum_and_check_reports_it() {
    with_test_timeout(async {
        for engine in ENGINES {
            let mut test = TestNet::up("halted", engine, 0).await;
            test.assert_healthy().await;
            for node in ["validator-2", "validator-3"] {
                test.net.kill(node).await.unwrap();
            }
            // A block that was being decided when the validators were killed may still
            // become final.
            let report = eventually("the last block is final", async || {
                let report = test.net.check(Duration::from_secs(10)).await.unwrap();
                (!report.has_passed()).then_some(report)
            })
            .await;
            let wrong = report
                .results()
                .iter()
                .filter(|claim| claim.failure.is_some());
            let wrong: Vec<&str> = wrong.map(|claim| claim.description.as_str()).collect();
            assert_eq!(wrong.len(), 1, "{report}");
            assert!(wrong[0].starts_with("chain advances"), "{report}");
            for node in ["validator-2", "validator-3"] {
                test.net.restart(node).await.unwrap();
            }
            test.assert_healthy().await;
            test.down().await;
        }
    })
    .await;
}

#[tokio::test]
async fn acknowledged_transactions_survive_restart_of_all_nodes() {
    with_test_timeout(async {
        for engine in ENGINES {
            let mut test = TestNet::up("restarted", engine, 1).await;
            pay(&test.net, "full-0", 3).await;
            test.net.restart_all().await.unwrap();
            test.assert_healthy().await;
            for node in 0..4 {
                test.net.kill(&format!("validator-{node}")).await.unwrap();
            }
            test.net.restart_all().await.unwrap();
            pay(&test.net, "full-0", 3).await;
            let report = test.assert_healthy().await;
            let last = report.results().last().unwrap();
            assert!(last.description.ends_with(": 6"), "{report}");
            test.down().await;
        }
    })
    .await;
}

#[tokio::test]
async fn check_reports_a_missing_acknowledged_transaction() {
    with_test_timeout(async {
        let test = TestNet::up("invented", ENGINES[0], 0).await;
        let invented = pyralog_testnet::net::AcknowledgedTransaction {
            transaction: pyralog_primitives::TransactionId::ZERO,
            height: Height::new(1),
            position: 0,
        };
        test.net.record_acknowledged(&[invented]).unwrap();
        let report = test.net.check(pyralog_testnet::WAIT_TIMEOUT).await.unwrap();
        assert!(
            report.results().last().unwrap().failure.is_some(),
            "{report}"
        );
        test.down().await;
    })
    .await;
}
