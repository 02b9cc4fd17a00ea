//! Tests of `pyralog-testnet load` on a network.

use std::path::Path;
use std::process::Command;

use pyralog_genesis::ConsensusKind;

use crate::nets::TestNet;

/// Options for few transfers at a fixed rate.
const FEW: [&str; 8] = [
    "--rate",
    "40",
    "--seconds",
    "1",
    "--accounts",
    "40",
    "--batch",
    "5",
];

/// Runs a load test on these nodes, or on all if none is given. Returns its output.
async fn load_once(base: &Path, nodes: &[&str]) -> String {
    let mut command = Command::new(pyralog_testnet::program_path("pyralog-testnet"));
    command
        .args(["load", "--net", "loaded", "--base"])
        .arg(base);
    command.args(FEW).args(nodes);
    let ended = tokio::task::spawn_blocking(move || command.output()).await;
    let ended = ended.unwrap().unwrap();
    let failed = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{failed}");
    String::from_utf8(ended.stdout).unwrap()
}

/// Repeats a load test until it has sent something: on a busy machine, the generator can miss its second.
async fn load(base: &Path, nodes: &[&str]) -> String {
    loop {
        let printed = load_once(base, nodes).await;
        if finals(&printed).iter().any(|(transfers, _)| *transfers > 0) {
            return printed;
        }
    }
}

/// Returns how many accepted transfers are final on how many nodes.
fn finals(printed: &str) -> Vec<(u64, u64)> {
    let line = printed.lines().find_map(|line| {
        line.strip_prefix("accepted transfers that are final, by number of nodes: ")
    });
    let pairs = line.unwrap_or_else(|| panic!("{printed}")).split(", ");
    let pair = |text: &str| {
        let (transfers, nodes) = text.split_once(" on ").unwrap();
        (transfers.parse().unwrap(), nodes.parse().unwrap())
    };
    pairs.map(pair).collect()
}

#[tokio::test]
async fn transfers_accepted_under_load_become_final_on_all_running_nodes() {
    pyralog_testnet::with_test_timeout(async {
        let mut net = TestNet::up("loaded", ConsensusKind::Tendermint, 0).await;
        let printed = load(net.base().path(), &[]).await;
        let [(everywhere, 4), (0, 0)] = finals(&printed)[..] else {
            panic!("{printed}");
        };
        assert!(everywhere > 0, "{printed}");
        assert!(printed.contains("no response: 0 of "), "{printed}");
        assert!(!printed.contains("permanent"), "{printed}");
        net.net.kill("validator-3").await.unwrap();
        let printed = load(net.base().path(), &["validator-1", "--inserts"]).await;
        assert!(printed.contains("final inserts ÷ transfers: "), "{printed}");
        let [(everywhere, 3), (0, 0)] = finals(&printed)[..] else {
            panic!("{printed}");
        };
        assert!(everywhere > 0, "{printed}");
        net.assert_healthy().await;
        net.down().await;
    })
    .await;
}
