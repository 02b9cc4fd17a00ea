//! Tests of `pyralog-testnet load` on a single node.

use std::process::{Command, Output};

use pyralog_api::PyralogClient;
use pyralog_testnet::{NodeCommand, Sandbox, with_test_timeout};

/// Runs a load test and returns its output.
async fn load(node: &str, args: &[&str]) -> Output {
    let mut command = Command::new(pyralog_testnet::program_path("pyralog-testnet"));
    command.args(["load", "--node", node]).args(args);
    let ended = tokio::task::spawn_blocking(move || command.output()).await;
    let ended = ended.expect("a program that is run does not panic");
    ended.expect("the system starts a program that is there")
}

#[tokio::test]
async fn load_test_ends_without_pending_or_permanently_rejected_transfers() {
    with_test_timeout(async {
        let sandbox = Sandbox::new();
        let node = NodeCommand::development(&sandbox).start().await.unwrap();
        let url = format!("http://{}", node.endpoint());
        // So few transfers that none expires before the phase ends.
        let few = ["--seconds", "1", "--accounts", "80", "--batch", "5"];
        let ended = load(&url, &[&few[..], &["--rate", "200"]].concat()).await;
        let printed = String::from_utf8_lossy(&ended.stdout);
        let failed = String::from_utf8_lossy(&ended.stderr);
        assert!(ended.status.success(), "{failed}");
        assert!(printed.contains("\nfixed "), "{printed}");
        assert!(!printed.contains("permanent"), "{printed}");
        let status = node.client().node_status().await.unwrap();
        assert_eq!(status.pending, 0, "{printed}");
    })
    .await;
}

#[tokio::test]
async fn load_test_fails_without_a_node() {
    with_test_timeout(async {
        // Port 9 (discard), on which nothing listens.
        let ended = load("http://127.0.0.1:9", &[]).await;
        let failed = String::from_utf8_lossy(&ended.stderr);
        assert!(!ended.status.success());
        assert!(failed.contains("a request to the node failed"), "{failed}");
    })
    .await;
}
