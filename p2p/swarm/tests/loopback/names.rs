//! Peers and external addresses that are given by name.

use tempfile::tempdir;

use crate::{address, is_connected, peer, settings, start, wait_until};

#[tokio::test]
async fn named_peer_is_dialled_at_a_private_address_beside_one_that_does_not_resolve() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let mut two = settings(2, directory.path());
    two.allows_private_addresses = false;
    let port = address(&one).socket_address.port();
    for (number, host) in [(3, "nowhere.invalid"), (1, "localhost")] {
        two.dns.persistent_peers.push(
            format!("{}@{host}:{port}", peer(number).get())
                .parse()
                .unwrap(),
        );
    }
    two.dns
        .external_addresses
        .push("localhost:7".parse().unwrap());
    let two = start(two).await;
    wait_until("connected", || is_connected(&two, peer(1))).await;
    wait_until("announced", || {
        two.handle()
            .advertised_address()
            .unwrap()
            .socket_address
            .port()
            == 7
    })
    .await;
}
