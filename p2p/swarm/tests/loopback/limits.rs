//! Connection limits and exemptions from them.

use pyralog_p2p::{Event, Network};
use tempfile::tempdir;

use crate::raw::{RawPeer, RawPeerEvent};
use crate::{
    address, bytes, connected_pair, is_connected, next_event, peer, received, restart, settings,
    start, start_on_reserved_port,
};

/// Returns how many of `count` raw peers a node with these settings accepts.
async fn accepted_count(settings: pyralog_swarm::SwarmSettings, count: u8) -> usize {
    let one = start(settings).await;
    let mut raws = Vec::new();
    let mut connected = 0;
    for number in 0..count {
        let mut raw = RawPeer::dial(10 + number, &address(&one), 1);
        loop {
            match raw.next_event().await {
                // The stream opens only once the node has accepted the connection.
                RawPeerEvent::Accepted => {
                    connected += 1;
                    break;
                }
                RawPeerEvent::Closed | RawPeerEvent::Rejected => break,
                RawPeerEvent::Connected | RawPeerEvent::Opened(_) => {}
            }
        }
        raws.push(raw);
    }
    connected
}

#[tokio::test]
async fn connections_are_limited_by_host_and_by_subnet() {
    let directories = [(); 2].map(|()| tempdir().unwrap());
    let [mut host, mut subnet] = [0, 1].map(|index| settings(1, directories[index].path()));
    host.limits.inbound_per_host_max = 3;
    subnet.limits.inbound_per_subnet_max = 2;
    assert_eq!(accepted_count(host, 6).await, 3);
    assert_eq!(accepted_count(subnet, 4).await, 2);
}

/// The flood comes from the host of two peers that exchange messages meanwhile.
#[tokio::test]
async fn flood_of_connections_does_not_disturb_connected_peers() {
    let directory = tempdir().unwrap();
    let (mut one, mut two) = connected_pair(&directory).await;
    let address = address(&one);
    let mut raws = Vec::new();
    for number in 0..200 {
        // Each connects and sends nothing; some are accepted for a while.
        raws.push(RawPeer::dial(3 + number, &address, 0));
        two.send(peer(1), bytes("a word")).unwrap();
        assert_eq!(next_event(&mut one).await, received(peer(2), "a word"));
        one.send(peer(2), bytes("an answer")).unwrap();
        assert_eq!(next_event(&mut two).await, received(peer(1), "an answer"));
    }
    drop(raws);
    let mut late = settings(250, directory.path());
    late.bootstrap_peers.push(address);
    let mut late = start(late).await;
    assert_eq!(next_event(&mut late).await, Event::Connected(peer(1)));
}

#[tokio::test]
async fn inbound_limit_exempts_unconditional_peers() {
    let directory = tempdir().unwrap();
    let mut limited = settings(1, directory.path());
    (limited.limits.inbound_max, limited.limits.guest_max) = (2, 1);
    assert_eq!(accepted_count(limited.clone(), 5).await, 3);
    limited.limits.guest_max = 0;
    limited.unconditional_peers = [peer(13), peer(14)].into();
    limited.directory = directory.path().join("again");
    assert_eq!(accepted_count(limited, 5).await, 4);
}

#[tokio::test]
async fn node_dials_its_target_and_all_persistent_peers() {
    let directory = tempdir().unwrap();
    let begin = |number| {
        let mut settings = settings(number, directory.path());
        settings.has_discovery = false;
        settings
    };
    let mut others = Vec::new();
    for number in 2..=5 {
        others.push(start(begin(number)).await);
    }
    let persistent = start_on_reserved_port(begin(6)).await;
    let at = address(&persistent);
    persistent.handle().close().await;
    drop(persistent);

    let mut one = begin(1);
    one.limits.outbound_target = 2;
    one.bootstrap_peers = others.iter().map(address).collect();
    one.persistent_peers = vec![at];
    let mut one = start(one).await;
    for _ in 0..2 {
        assert!(matches!(next_event(&mut one).await, Event::Connected(_)));
    }
    // The target is reached without the persistent peer. It still connects, and no
    // further bootstrap peer does meanwhile.
    assert!(!is_connected(&one, peer(6)));
    let mut persistent = begin(6);
    persistent.listen_addresses = vec![at.socket_address];
    let _persistent = restart(persistent).await;
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(6)));
    assert_eq!(one.handle().peers().len(), 3);
}
