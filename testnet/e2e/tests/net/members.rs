//! Networks whose validators are clusters, in network namespaces if the test may create them.

use std::fs;
use std::process::Command;

use pyralog_genesis::ConsensusKind;
use pyralog_testnet::net::{Isolation, Net, Options};
use pyralog_testnet::{eventually, with_test_timeout};

use crate::nets::{TestNet, base, options};
use crate::payments::pay;

/// Waits until a member of the first validator is active, and returns it.
async fn wait_for_active_member(net: &Net) -> String {
    eventually("a member is active", async || {
        let status = net.status().await.unwrap();
        let mut members = status.nodes()[..3].iter();
        let active = members.find(|row| row.status().is_some_and(|own| own.validator.is_some()));
        active.map(|row| row.name.to_string())
    })
    .await
}

/// Reports whether the host has a link or a namespace of the network that had this RPC URL.
fn has_interfaces(url: &str) -> bool {
    let bridge = format!("pyralog-{}", url.split('.').nth(2).unwrap());
    ["link", "netns"].into_iter().any(|object| {
        let output = Command::new("ip").args([object, "list"]).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        text.contains(&format!("{bridge}-")) || text.contains(&format!("{bridge}:"))
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pos_chain_stays_final_without_the_active_member_of_a_validator() {
    with_test_timeout(Box::pin(async {
        let base = base();
        // Finality needs the attestations of both validators.
        let options = Options {
            validators: 2,
            members: vec![3],
            isolation: Isolation::NamespacesIfPermitted,
            ..options(&base, "members", ConsensusKind::Pos)
        };
        let mut test = TestNet::start(base, &options).await;
        pay(&test.net, "validator-1", 1).await;
        let active = wait_for_active_member(&test.net).await;
        test.net.kill(&active).await.unwrap();
        let next = wait_for_active_member(&test.net).await;
        pay(&test.net, &next, 1).await;
        test.assert_healthy().await;
        test.net.restart(&active).await.unwrap();
        test.assert_healthy().await;
        let status = test.net.status().await.unwrap().to_string();
        assert!(status.contains("2 validators on 6 nodes"), "{status}");

        let (url, has_namespaces) = (test.net.url(&active).unwrap(), test.net.has_namespaces());
        let pid = test.net.pid(&active).unwrap().unwrap();
        let [own, node] = ["self".to_owned(), pid.to_string()]
            .map(|process| fs::read_link(format!("/proc/{process}/ns/net")).unwrap());
        assert_eq!(own != node, has_namespaces);
        assert!(!has_namespaces || has_interfaces(&url));
        test.down().await;
        assert!(!has_namespaces || !has_interfaces(&url));
    }))
    .await;
}
