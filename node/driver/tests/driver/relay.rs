//! Faulty relays, and faulty validators behind honest relays.

use pyralog_consensus::Message;
use pyralog_driver::{NetworkMessage, Recipients, RelayMessage};
use pyralog_pbft::Pbft;
use pyralog_primitives::codec::List;
use pyralog_primitives::vote::{Vote, VoteKind};
use pyralog_primitives::{BlockId, Hash};

use crate::setup::{height, peer};
use crate::subject::Subject;

/// Returns a subject, and its peers: a validator, a relay, and one that has subscribed to messages.
fn subject_with_subscriber() -> (Subject<Pbft>, [u8; 3]) {
    let mut subject = Subject::synced();
    let peers: [u8; 3] = subject.peers.clone().try_into().unwrap();
    let mut sent = subject.take_sent().into_iter().map(|sent| sent.message);
    let inventory =
        sent.find(|message| matches!(message, NetworkMessage::Relay(RelayMessage::Inventory(_))));
    subject.receive(peers[2], inventory.unwrap());
    (subject, peers)
}

fn prevote(subject: &Subject<Pbft>, validator: u8, round: u32, block: u8) -> Vote {
    subject.builder.vote(
        validator,
        VoteKind::Prevote,
        height(1),
        round,
        Some(BlockId::new(Hash::new([block; 32]))),
    )
}

fn relayed(vote: Vote) -> NetworkMessage {
    NetworkMessage::Relay(RelayMessage::Messages(
        List::new(vec![Message::Vote(vote)]).unwrap(),
    ))
}

/// Returns the messages that were forwarded to a peer since the last call.
fn take_forwarded(subject: &mut Subject<Pbft>, to: u8) -> Vec<Message> {
    let sent = subject
        .take_sent()
        .into_iter()
        .filter(|sent| sent.to == Recipients::Peer(peer(to)));
    sent.flat_map(|sent| match sent.message {
        NetworkMessage::Relay(RelayMessage::Messages(messages)) => messages.into_vec(),
        _ => Vec::new(),
    })
    .collect()
}

#[test]
fn forged_vote_counts_against_its_relay_and_does_not_displace_the_true_one() {
    let (mut subject, [validator, relay, subscriber]) = subject_with_subscriber();
    let vote = prevote(&subject, validator, 0, 1);
    let signature = prevote(&subject, relay, 0, 1).signature;
    subject.receive(relay, relayed(Vote { signature, ..vote }));
    assert_eq!(take_forwarded(&mut subject, subscriber), []);
    subject.receive(validator, Message::Vote(vote));
    assert_eq!(
        take_forwarded(&mut subject, subscriber),
        [Message::Vote(vote)]
    );
    let reported: Vec<_> = subject
        .node
        .activity
        .reports
        .iter()
        .map(|(peer, _)| *peer)
        .collect();
    assert_eq!(reported, [peer(relay)]);
}

#[test]
fn flood_of_a_validator_is_cut_short_and_its_relay_is_not_reported() {
    let (mut subject, [validator, relay, subscriber]) = subject_with_subscriber();
    let flood: Vec<_> = (0..40)
        .flat_map(|round| (0..10).map(move |block| (round, block)))
        .map(|(round, block)| relayed(prevote(&subject, validator, round, block)))
        .collect();
    subject.receive_all(relay, flood);
    assert!((1..=16).contains(&take_forwarded(&mut subject, subscriber).len()));
    let vote = prevote(&subject, relay, 0, 1);
    subject.receive_all(relay, vec![relayed(vote); 1_000]);
    assert_eq!(
        take_forwarded(&mut subject, subscriber),
        [Message::Vote(vote)]
    );
    assert!(subject.node.activity.reports.is_empty());
}
