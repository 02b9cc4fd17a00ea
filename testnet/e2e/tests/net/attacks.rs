//! Runs all attacks against one network, each shorter than by default.

use std::time::Duration;

use pyralog_genesis::ConsensusKind;
use pyralog_testnet::net::{Attack, Net, Options, Strength};
use pyralog_testnet::{WAIT_TIMEOUT, with_test_timeout};

use crate::nets::{KillOnDrop, base, options};

/// Reduced strength for tests. All attacks run, but the ones that never read a response
/// end before the nodes ban them.
const SHORT: Strength = Strength {
    connections: 600,
    identities: 40,
    time: Duration::from_secs(3),
    seed: 1,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn network_withstands_a_hostile_peer() {
    attack(ConsensusKind::Tendermint).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "takes many minutes"]
async fn every_consensus_withstands_a_hostile_peer() {
    for kind in ConsensusKind::ALL
        .into_iter()
        .filter(|kind| *kind != ConsensusKind::Solo)
    {
        attack(kind).await;
    }
}

async fn attack(kind: ConsensusKind) {
    with_test_timeout(async {
        let base = base();
        let _end = KillOnDrop::of(&base, "attacked");
        let limits = [
            "p2p.connections_per_address_max=4",
            "p2p.connections_per_subnet_max=16",
            "rpc.connections_per_address_max=256",
        ];
        let options = Options {
            full_nodes: 1,
            settings: limits.map(str::to_owned).to_vec(),
            ..options(&base, "attacked", kind)
        };
        let net = Net::up(&options).await.unwrap();
        let report = net.attack(&Attack::ALL, SHORT, |_| {}).await.unwrap();
        assert!(report.has_passed(), "{kind}: {report}");
        assert_eq!(report.outcomes().len(), Attack::ALL.len());
        let check = net.check(WAIT_TIMEOUT).await.unwrap();
        assert!(check.has_passed(), "{kind}: {check}");
        net.down(false).await.unwrap();
    })
    .await;
}
