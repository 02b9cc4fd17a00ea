//! Complete nodes on loopback addresses.
//!
//! Each test waits for an expected event, with a generous timeout. Messages that may get
//! lost are sent again after a pause. Waiting for a silent peer takes as long as the
//! settings require.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod admission;
mod connections;
mod discovery;
mod foreign_peers;
mod hostile;
mod limits;
mod messages;
mod names;
mod raw;
mod validators;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use pyralog_p2p::{Channel, Event, Network, PeerId, QueueLimits};
use pyralog_primitives::{GenesisHash, Hash, SecretKey, TimestampMs};
use pyralog_swarm::{
    Admission, Clock, ConnectionLimits, DnsNames, PeerAddress, StartError, Swarm, SwarmSettings,
};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

/// Timeout of all waits, far more than any takes.
const WAIT_TIMEOUT: Duration = Duration::from_mins(4);

/// Queue limits of the channel that the tests use.
const LIMITS: QueueLimits = Channel::Consensus.limits();

fn genesis() -> GenesisHash {
    GenesisHash::new(Hash::new([0x1d; 32]))
}

fn key(number: u8) -> SecretKey {
    SecretKey::from_seed(&[number; SecretKey::SEED_BYTES])
}

fn peer(number: u8) -> PeerId {
    PeerId::new(key(number).public_key())
}

/// Settings of a node that listens on a free port of 127.0.0.1 and has no bootstrap
/// peers.
fn settings(number: u8, directory: &Path) -> SwarmSettings {
    SwarmSettings {
        node_key: key(number),
        chain_id: "test-1".to_owned(),
        genesis: genesis(),
        validator_proof: None,
        agent: format!("test/{number}"),
        listen_addresses: vec!["127.0.0.1:0".parse().unwrap()],
        external_addresses: Vec::new(),
        bootstrap_peers: Vec::new(),
        persistent_peers: Vec::new(),
        private_peers: BTreeSet::new(),
        unconditional_peers: BTreeSet::new(),
        allows_private_addresses: true,
        has_discovery: true,
        has_lan_discovery: false,
        has_nat_traversal: false,
        dns: DnsNames::default(),
        admission: Admission::default(),
        is_light: false,
        limits: ConnectionLimits {
            inbound_per_host_max: 64,
            inbound_per_subnet_max: 64,
            ..ConnectionLimits::default()
        },
        directory: directory.join(number.to_string()),
        clock: Clock::system(),
    }
}

/// A clock that a test can advance.
#[derive(Clone, Default)]
struct TestClock(Arc<AtomicU64>);

impl TestClock {
    /// Returns a clock that moves only when the test advances it.
    fn manual_clock(&self) -> Clock {
        let ahead = Arc::clone(&self.0);
        Clock::new(move || TimestampMs::new(ahead.load(Ordering::SeqCst)))
    }

    /// Returns the system clock, plus what the test has advanced it.
    fn running_clock(&self) -> Clock {
        let (system, ahead) = (Clock::system(), Arc::clone(&self.0));
        Clock::new(move || TimestampMs::new(system.now().get() + ahead.load(Ordering::SeqCst)))
    }

    fn advance(&self, ms: u64) {
        self.0.fetch_add(ms, Ordering::SeqCst);
    }
}

async fn start(settings: SwarmSettings) -> Swarm {
    Swarm::start(settings).await.unwrap()
}

/// Starts a node on a port that no other test takes before [`restart`].
async fn start_on_reserved_port(mut settings: SwarmSettings) -> Swarm {
    settings.listen_addresses = vec![([127, 0, 0, 1], pyralog_kit::reserve_port()).into()];
    start(settings).await
}

/// Starts a node on the port of a previous one, which is free once the old connections
/// are closed.
async fn restart(settings: SwarmSettings) -> Swarm {
    let start = async {
        loop {
            match Swarm::start(settings.clone()).await {
                Err(StartError::Listen { .. }) => sleep(Duration::from_millis(10)).await,
                started => return started.unwrap(),
            }
        }
    };
    let started = timeout(WAIT_TIMEOUT, start).await;
    started.expect("the port becomes free")
}

/// Returns the address of a node.
fn address(swarm: &Swarm) -> PeerAddress {
    let handle = swarm.handle();
    PeerAddress {
        peer: handle.local_peer(),
        socket_address: handle.listen_addresses()[0],
    }
}

async fn next_event(swarm: &mut Swarm) -> Event {
    let next = timeout(WAIT_TIMEOUT, swarm.next()).await;
    next.expect("an event arrives in time")
        .expect("the network is running")
}

/// Waits until `is_so` returns `true`.
async fn wait_until(what: &str, is_so: impl Fn() -> bool) {
    let wait = async {
        while !is_so() {
            sleep(Duration::from_millis(10)).await;
        }
    };
    assert!(timeout(WAIT_TIMEOUT, wait).await.is_ok(), "never {what}");
}

fn is_connected(swarm: &Swarm, peer: PeerId) -> bool {
    let peers = swarm.handle().peers();
    peers.iter().any(|known| known.peer == peer)
}

/// Starts two nodes that are connected to each other.
async fn connected_pair(directory: &TempDir) -> (Swarm, Swarm) {
    let mut one = start(settings(1, directory.path())).await;
    let mut two = settings(2, directory.path());
    two.bootstrap_peers.push(address(&one));
    let mut two = start(two).await;
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(2)));
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
    (one, two)
}

fn bytes(text: &str) -> Arc<[u8]> {
    text.as_bytes().into()
}

fn received(from: PeerId, text: &str) -> Event {
    let bytes = bytes(text);
    Event::Received { from, bytes }
}
