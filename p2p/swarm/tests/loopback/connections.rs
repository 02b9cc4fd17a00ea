//! Connecting, reconnecting and simultaneous dials.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use pyralog_p2p::{Event, Network};
use pyralog_primitives::DurationMs;
use pyralog_swarm::{AddPeerError, Direction, PeerAddress, StartError, Swarm};
use tempfile::tempdir;
use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::{
    address, bytes, connected_pair, is_connected, next_event, peer, received, restart, settings,
    start, start_on_reserved_port, wait_until,
};

#[tokio::test]
async fn peer_info_contains_agent_and_direction() {
    let directory = tempdir().unwrap();
    let (one, two) = connected_pair(&directory).await;
    let (one, two) = (one.handle(), two.handle());
    wait_until("identified", || {
        let agents = [one.peers(), two.peers()].map(|peers| peers[0].agent.clone());
        agents == ["test/2", "test/1"]
    })
    .await;
    assert_eq!(one.peers()[0].direction, Direction::Inbound);
    let known = &two.peers()[0];
    assert_eq!(known.direction, Direction::Outbound);
    assert_eq!(
        (known.peer, known.remote_address),
        (peer(1), one.listen_addresses()[0])
    );
    assert_eq!(known.reputation.get(), 0);
    assert_eq!(known.validator, None);
}

#[tokio::test]
async fn reconnected_peer_is_disconnected_then_connected() {
    let directory = tempdir().unwrap();
    let (mut one, two) = connected_pair(&directory).await;
    one.send(peer(2), bytes("to who was there")).unwrap();
    two.handle().close().await;
    drop(two);
    let mut again = settings(2, directory.path());
    again.bootstrap_peers.push(address(&one));
    let mut two = start(again).await;
    assert_eq!(next_event(&mut one).await, Event::Disconnected(peer(2)));
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(2)));
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
    one.send(peer(2), bytes("to who came back")).unwrap();
    assert_eq!(
        next_event(&mut two).await,
        received(peer(1), "to who came back")
    );
}

/// The address is private, and the node accepts no private addresses from peers.
#[tokio::test]
async fn address_added_at_runtime_is_dialled() {
    let directory = tempdir().unwrap();
    let mut one = start(settings(1, directory.path())).await;
    let mut two = settings(2, directory.path());
    two.allows_private_addresses = false;
    let mut two = start(two).await;
    two.handle().add_peer(address(&one)).unwrap();
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(2)));
}

#[tokio::test]
async fn adding_itself_or_a_banned_peer_fails() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let handle = one.handle();
    assert_eq!(handle.add_peer(address(&one)), Err(AddPeerError::LocalPeer));
    let mut other = address(&one);
    other.peer = peer(2);
    handle.ban(other.peer, DurationMs::new(100_000), "by hand");
    let ban = handle.bans()[0].clone();
    assert_eq!(handle.add_peer(other), Err(AddPeerError::Banned(ban)));
    handle.unban(other.peer);
    handle.add_peer(other).unwrap();
}

#[tokio::test]
async fn node_reports_its_external_address() {
    let directory = tempdir().unwrap();
    let mut settings = settings(1, directory.path());
    let one = start(settings.clone()).await;
    assert_eq!(one.handle().advertised_address(), Some(address(&one)));
    one.handle().close().await;
    let external = "8.8.8.8:7".parse().unwrap();
    settings.external_addresses.push(external);
    let one = start(settings).await;
    let shown = one.handle().advertised_address().unwrap();
    assert_eq!((shown.peer, shown.socket_address), (peer(1), external));
}

#[tokio::test]
async fn persistent_peer_is_redialled() {
    let directory = tempdir().unwrap();
    let one = start_on_reserved_port(settings(1, directory.path())).await;
    let at = address(&one);
    let mut two = settings(2, directory.path());
    two.persistent_peers.push(at);
    let mut two = start(two).await;
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
    one.handle().close().await;
    drop(one);
    assert_eq!(next_event(&mut two).await, Event::Disconnected(peer(1)));
    let mut again = settings(1, directory.path());
    again.listen_addresses = vec![at.socket_address];
    let mut one = restart(again).await;
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(2)));
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
}

/// Both nodes get the other's address at the same moment, ten times.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simultaneous_dials_leave_one_connection() {
    for round in 0..10 {
        let directory = tempdir().unwrap();
        let mut one = start(settings(1 + round, directory.path())).await;
        let mut two = start(settings(101 + round, directory.path())).await;
        let (at_one, at_two) = (address(&one), address(&two));
        one.handle().add_peer(at_two).unwrap();
        two.handle().add_peer(at_one).unwrap();
        wait_until("connected", || {
            is_connected(&one, at_two.peer) && is_connected(&two, at_one.peer)
        })
        .await;
        // Sent again until it arrives over the connection that both keep.
        for (from, to) in [(true, at_two.peer), (false, at_one.peer)] {
            let (speaker, listener) = if from {
                (&mut one, &mut two)
            } else {
                (&mut two, &mut one)
            };
            loop {
                let _ = speaker.send(to, bytes("kept"));
                let event =
                    tokio::time::timeout(std::time::Duration::from_millis(200), listener.next());
                if let Ok(Some(Event::Received { bytes, .. })) = event.await {
                    assert_eq!(*bytes, *b"kept");
                    break;
                }
            }
        }
        for swarm in [&one, &two] {
            assert_eq!(swarm.handle().peers().len(), 1);
            assert!(swarm.handle().bans().is_empty());
        }
    }
}

/// Address of a relay, and the number of connections to it.
struct Relay {
    address: SocketAddr,
    connection_count: Arc<AtomicUsize>,
}

/// Relays data between two peers until `is_silent` is set; then it keeps both connections
/// open and relays nothing.
async fn relay(to: SocketAddr, mut is_silent: watch::Receiver<bool>) -> Relay {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let at = listener.local_addr().unwrap();
    let connection_count = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&connection_count);
    tokio::spawn(async move {
        let mut held = Vec::new();
        while let Ok((mut from, _)) = listener.accept().await {
            count.fetch_add(1, Ordering::SeqCst);
            if !*is_silent.borrow() {
                let mut to = TcpStream::connect(to).await.unwrap();
                tokio::select! {
                    _ = copy_bidirectional(&mut from, &mut to) => {}
                    _ = is_silent.wait_for(|silent| *silent) => {}
                }
                held.push(to);
            }
            held.push(from);
        }
    });
    Relay {
        address: at,
        connection_count,
    }
}

#[tokio::test]
async fn silent_peer_is_disconnected() {
    let directory = tempdir().unwrap();
    let with = |number| {
        let mut settings = settings(number, directory.path());
        settings.limits.ping_timeout = DurationMs::new(1_000);
        settings.has_discovery = false;
        settings
    };
    let mut one = with(1);
    one.limits.outbound_target = 0;
    let mut one = start(one).await;
    let (silence, is_silent) = watch::channel(false);
    let mut at = address(&one);
    at.socket_address = relay(at.socket_address, is_silent).await.address;
    let mut two = with(2);
    two.limits.outbound_target = 1;
    two.bootstrap_peers.push(at);
    let mut two = start(two).await;
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(2)));
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
    two.send(peer(1), bytes("a word")).unwrap();
    assert_eq!(next_event(&mut one).await, received(peer(2), "a word"));
    silence.send_replace(true);
    assert_eq!(next_event(&mut one).await, Event::Disconnected(peer(2)));
    assert_eq!(next_event(&mut two).await, Event::Disconnected(peer(1)));
}

#[tokio::test]
async fn address_with_another_key_leads_to_no_connection() {
    let directory = tempdir().unwrap();
    let mut one = start(settings(1, directory.path())).await;
    let (_loud, is_silent) = watch::channel(false);
    let relay = relay(address(&one).socket_address, is_silent).await;
    let mut two = settings(2, directory.path());
    two.bootstrap_peers = vec![PeerAddress {
        peer: peer(77),
        socket_address: relay.address,
    }];
    two.has_discovery = false;
    let mut two = start(two).await;
    // A second attempt shows that the first one failed.
    wait_until("tried again", || {
        relay.connection_count.load(Ordering::SeqCst) >= 2
    })
    .await;
    assert!(one.handle().peers().is_empty() && two.handle().peers().is_empty());
    let peer = peer(1);
    let at = relay.address;
    two.handle()
        .add_peer(PeerAddress {
            peer,
            socket_address: at,
        })
        .unwrap();
    assert_eq!(next_event(&mut two).await, Event::Connected(peer));
    assert_eq!(
        next_event(&mut one).await,
        Event::Connected(two.local_peer())
    );
}

#[tokio::test]
async fn start_errors_name_their_cause() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let mut taken = settings(2, directory.path());
    taken.listen_addresses = one.handle().listen_addresses();
    let error = Swarm::start(taken).await.unwrap_err();
    assert!(matches!(error, StartError::Listen { .. }), "{error}");
    assert!(error.to_string().contains("in use"), "{error}");
    for chain in ["", "two words", &"x".repeat(65)] {
        let mut odd = settings(2, directory.path());
        odd.chain_id = chain.to_owned();
        let error = Swarm::start(odd).await.unwrap_err();
        assert!(matches!(error, StartError::Chain { .. }), "{error}");
    }
    std::fs::create_dir_all(directory.path().join("3")).unwrap();
    std::fs::write(directory.path().join("3/peers"), b"no peers").unwrap();
    let error = Swarm::start(settings(3, directory.path()))
        .await
        .unwrap_err();
    assert!(matches!(error, StartError::File(_)), "{error}");
}
