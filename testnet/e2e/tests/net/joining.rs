//! Tests of nodes that join late, nodes of another network, and banned peers.

use std::fs;
use std::path::PathBuf;

use jsonrpsee::core::ClientError;
use pyralog_api::{PyralogClient, RpcError};
use pyralog_genesis::ConsensusKind;
use pyralog_kit::scaled;
use pyralog_primitives::{DurationMs, Height};
use pyralog_testnet::net::{Net, Options};
use pyralog_testnet::{NodeCommand, Sandbox, eventually, with_test_timeout};

use crate::nets::{ENGINES, TestNet, base, options};
use crate::payments::{admin_client, client, pay};

/// Deletes the chain data of a stopped node.
fn delete_chain(test: &TestNet, node: &str) {
    let name = format!("dev-{}", test.net.name());
    let chain: PathBuf = test.net.directory().join(node).join(name);
    for part in ["store", "consensus"] {
        fs::remove_dir_all(chain.join(part)).unwrap();
    }
}

#[tokio::test]
async fn late_node_syncs_despite_repeated_kills() {
    with_test_timeout(async {
        for engine in ENGINES {
            let mut test = TestNet::up("late", engine, 1).await;
            test.net.kill("full-0").await.unwrap();
            delete_chain(&test, "full-0");
            pay(&test.net, "validator-0", 10).await;
            let far = client(&test.net, "validator-0").node_status().await;
            let far = far.unwrap().height;
            let kills = scaled::<u32>(3, 10);
            let mut reached = Height::default();
            for kill in 0..kills {
                test.net.restart("full-0").await.unwrap();
                let late = client(&test.net, "full-0");
                // Alternately kill the node before and after it has synced another
                // block.
                let wanted = u64::from(kill % 2) + reached.get();
                reached = eventually("it goes on where it was", async || {
                    let height = late.node_status().await.ok()?.height;
                    assert!(height >= reached, "{height} after {reached}");
                    (height.get() >= wanted).then_some(height)
                })
                .await;
                test.net.kill("full-0").await.unwrap();
            }
            test.net.restart("full-0").await.unwrap();
            let late = client(&test.net, "full-0");
            eventually("it has what was there before it came", async || {
                let status = late.node_status().await.ok()?;
                (status.height >= far && !status.syncing).then_some(())
            })
            .await;
            // Transactions submitted to the late node reach the validators.
            pay(&test.net, "full-0", 1).await;
            test.assert_healthy().await;
            test.down().await;
        }
    })
    .await;
}

#[tokio::test]
async fn node_of_another_network_is_rejected_and_both_sides_learn_the_chain_id() {
    with_test_timeout(async {
        let base = base();
        let solo = |name| Options {
            validators: 1,
            ..options(&base, name, ConsensusKind::Solo)
        };
        let ours = Net::up(&solo("ours")).await.unwrap();
        let theirs = Net::up(&solo("theirs")).await.unwrap();
        let sandbox = Sandbox::new();
        let genesis = theirs.genesis().display().to_string();
        let foreign_node = NodeCommand::new(&sandbox)
            .arg("--genesis")
            .arg(genesis)
            .arg("--with-unused-ports")
            .set("p2p.allow_private_addresses=true")
            .set(&format!(
                "p2p.bootstrap_peers={}",
                ours.peer("validator-0").unwrap()
            ));
        let foreign_node = foreign_node.start().await.unwrap();
        let met = |view: pyralog_api::PeersView, chain: &str| {
            assert!(view.connected.is_empty(), "{view:?}");
            let foreign_peers = view.foreign_peers.iter();
            let named = foreign_peers.filter(|peer| peer.network.contains(chain));
            (named.count() == 1).then_some(())
        };
        eventually("the foreign node lists a peer of our network", async || {
            met(foreign_node.client().peers().await.ok()?, "dev-ours")
        })
        .await;
        eventually("our validator lists the foreign node", async || {
            met(
                client(&ours, "validator-0").peers().await.ok()?,
                "dev-theirs",
            )
        })
        .await;
        drop(foreign_node);
        ours.down(false).await.unwrap();
        theirs.down(false).await.unwrap();
    })
    .await;
}

#[tokio::test]
async fn operator_bans_and_unbans_a_peer() {
    with_test_timeout(async {
        let test = TestNet::up("banned", ConsensusKind::Pbft, 0).await;
        let node = admin_client(&test.net, "validator-0");
        let address = test.net.peer("validator-3").unwrap();
        let (key, _) = address.split_once('@').unwrap();
        let key = key.parse().unwrap();
        let meets = async |wanted: bool| {
            let view = node.peers().await.ok()?;
            let is_there = view.connected.iter().any(|peer| peer.peer == key);
            let is_banned = view.banned.iter().any(|ban| ban.peer == key);
            (is_there == wanted && is_banned != wanted).then_some(())
        };
        eventually("they meet", async || meets(true).await).await;
        let day = DurationMs::new(86_400_000);
        node.ban_peer(key, day, "for a test".to_owned())
            .await
            .unwrap();
        eventually("it is kept away", async || meets(false).await).await;
        assert!(node.unban_peer(key).await.unwrap());
        assert!(!node.unban_peer(key).await.unwrap());
        eventually("it is back", async || meets(true).await).await;
        let refused = |answer: Result<(), ClientError>| {
            let failure = RpcError::from_client_error(&answer.unwrap_err()).unwrap();
            failure.reason.into_owned()
        };
        let for_ever = DurationMs::new(u64::MAX);
        let banned = node.ban_peer(key, for_ever, String::new()).await;
        assert_eq!(refused(banned), "ban_too_long");
        let added = node.add_peer("somewhere".to_owned()).await;
        assert_eq!(refused(added), "no_peer_address");
        test.down().await;
    })
    .await;
}
