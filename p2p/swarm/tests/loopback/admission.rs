//! Conditions for peers, and light clients.

use std::collections::BTreeSet;

use pyralog_p2p::{Channel, Event, Network, SendError};
use tempfile::tempdir;

use crate::validators::proof;
use crate::{
    address, bytes, is_connected, key, next_event, peer, received, settings, start, wait_until,
};

#[tokio::test]
async fn peer_is_admitted_once_it_has_done_the_demanded_work() {
    let directory = tempdir().unwrap();
    let mut one = settings(1, directory.path());
    one.admission.work_bits = 16;
    let mut one = start(one).await;
    let mut two = settings(2, directory.path());
    two.bootstrap_peers.push(address(&one));
    let mut two = start(two).await;
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
    two.send(peer(1), bytes("without work")).unwrap();
    assert_eq!(next_event(&mut two).await, Event::Disconnected(peer(1)));
    assert_eq!(next_event(&mut two).await, Event::Connected(peer(1)));
    two.send(peer(1), bytes("with work")).unwrap();
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(2)));
    assert_eq!(next_event(&mut one).await, received(peer(2), "with work"));
}

#[tokio::test]
async fn consortium_admits_only_current_members_and_listed_peers() {
    let directory = tempdir().unwrap();
    let mut one = settings(1, directory.path());
    one.admission.is_members_only = true;
    one.unconditional_peers.insert(peer(4));
    let mut one = start(one).await;
    one.handle().set_validators([key(50).public_key()].into());
    let join = |number: u8, validator: u8| {
        let mut other = settings(number, directory.path());
        other.validator_proof = Some(proof(validator, number));
        other.bootstrap_peers.push(address(&one));
        other.has_discovery = false;
        other
    };
    let (stranger, member, listed) = (join(2, 51), join(3, 50), join(4, 52));
    let mut stranger = start(stranger).await;
    while next_event(&mut stranger).await != Event::Disconnected(peer(1)) {}
    let _member = start(member).await;
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(3)));
    let _listed = start(listed).await;
    assert_eq!(next_event(&mut one).await, Event::Connected(peer(4)));
    one.handle().set_validators(BTreeSet::new());
    assert_eq!(next_event(&mut one).await, Event::Disconnected(peer(3)));
    assert!(is_connected(&one, peer(4)));
}

#[tokio::test]
async fn light_client_is_connected_only_on_its_channel() {
    let directory = tempdir().unwrap();
    let one = start(settings(1, directory.path())).await;
    let mut two = settings(2, directory.path());
    two.is_light = true;
    two.bootstrap_peers.push(address(&one));
    let two = start(two).await;
    wait_until("connected", || is_connected(&one, peer(2))).await;
    assert_eq!(
        one.send(peer(2), bytes("vote")),
        Err(SendError::NotConnected { peer: peer(2) })
    );
    one.channel(Channel::Light)
        .send(peer(2), bytes("header"))
        .unwrap();
    let mut light = two.channel(Channel::Light);
    assert_eq!(light.next().await, Some(Event::Connected(peer(1))));
    assert_eq!(light.next().await, Some(received(peer(1), "header")));
}

#[tokio::test]
async fn newcomer_finds_peers_through_a_bootstrap_peer_without_a_free_slot() {
    let directory = tempdir().unwrap();
    let mut full = settings(1, directory.path());
    (full.limits.inbound_max, full.limits.outbound_target) = (1, 0);
    let full = start(full).await;
    let join = |number| {
        let mut other = settings(number, directory.path());
        other.bootstrap_peers.push(address(&full));
        start(other)
    };
    let _two = join(2).await;
    wait_until("connected", || is_connected(&full, peer(2))).await;
    let three = join(3).await;
    wait_until("discovered", || is_connected(&three, peer(2))).await;
}
