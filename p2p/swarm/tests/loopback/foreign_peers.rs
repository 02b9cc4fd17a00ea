//! Peers of another network.

use std::net::{SocketAddr, TcpListener};
use std::time::Duration;

use pyralog_primitives::{GenesisHash, Hash};
use tempfile::tempdir;
use tokio::time::{sleep, timeout};

use crate::{
    TestClock, WAIT_TIMEOUT, address, genesis, is_connected, peer, restart, settings, start,
    start_on_reserved_port, wait_until,
};

const MINUTE_MS: u64 = 60 * 1_000;

fn other_genesis() -> GenesisHash {
    // The same first digits, so that the protocols have the same names.
    let mut hash = *genesis().get().as_bytes();
    hash[31] ^= 1;
    GenesisHash::new(Hash::new(hash))
}

#[tokio::test]
async fn foreign_peer_is_rejected_and_named_on_both_sides() {
    for other in [GenesisHash::new(Hash::new([0x77; 32])), other_genesis()] {
        let directory = tempdir().unwrap();
        let one = start(settings(1, directory.path())).await;
        let mut two = settings(2, directory.path());
        (two.chain_id, two.genesis) = ("other-2".to_owned(), other);
        two.bootstrap_peers.push(address(&one));
        let two = start(two).await;
        for (node, who, chain, genesis) in [
            (&one, peer(2), "other-2", other),
            (&two, peer(1), "test-1", genesis()),
        ] {
            let handle = node.handle();
            let named = format!("chain {chain} with genesis {genesis}");
            wait_until("named", || {
                let foreign_peers = handle.foreign_peers();
                foreign_peers
                    .iter()
                    .any(|foreign_peer| foreign_peer.network == named)
            })
            .await;
            assert_eq!(handle.foreign_peers()[0].peer, who);
            assert!(handle.peers().is_empty() && handle.bans().is_empty());
        }
    }
}

/// Listens on an address once it is free, without accepting connections.
async fn listen_without_accepting(at: SocketAddr) -> TcpListener {
    let listen = async {
        loop {
            match TcpListener::bind(at) {
                Ok(listener) => return listener,
                Err(_) => sleep(Duration::from_millis(10)).await,
            }
        }
    };
    let listener = timeout(WAIT_TIMEOUT, listen).await.unwrap();
    listener.set_nonblocking(true).unwrap();
    listener
}

#[tokio::test]
async fn foreign_peer_is_not_dialled_for_ten_minutes() {
    let directory = tempdir().unwrap();
    let forward = TestClock::default();
    let one = start_on_reserved_port(settings(1, directory.path())).await;
    let at = address(&one).socket_address;
    let begin = |number| {
        let mut settings = settings(number, &directory.path().join("other"));
        settings.genesis = other_genesis();
        settings
    };
    let mut two = begin(2);
    two.clock = forward.manual_clock();
    two.bootstrap_peers.push(address(&one));
    let two = start(two).await;
    let handle = two.handle();
    wait_until("named", || !handle.foreign_peers().is_empty()).await;
    one.handle().close().await;
    drop(one);

    // The node dials another peer, long after it would have dialled the foreign one. So
    // an attempt would be visible by now.
    let listener = listen_without_accepting(at).await;
    forward.advance(9 * MINUTE_MS);
    let three = start(begin(3)).await;
    two.handle().add_peer(address(&three)).unwrap();
    wait_until("connected", || is_connected(&two, peer(3))).await;
    let knocked = listener.accept().unwrap_err();
    assert_eq!(knocked.kind(), std::io::ErrorKind::WouldBlock);
    drop(listener);

    // The same key at the same address, now in the other node's network.
    let mut one = begin(1);
    one.listen_addresses = vec![at];
    let one = restart(one).await;
    forward.advance(2 * MINUTE_MS);
    wait_until("connected", || is_connected(&one, peer(2))).await;
}
