//! Startup sync: a starting node signs nothing before it has caught up with the chain or a
//! timeout has passed.

use pyralog_consensus::Engine;
use pyralog_driver::block_sync::SyncMessage;
use pyralog_driver::{
    BlockMessage, CompactBlock, Event, NON_DURABLE_COUNT_MAX, NetworkMessage, Recipients,
    STATUS_TIMEOUT,
};
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::Height;
use pyralog_primitives::vote::VoteKind;

use crate::network::{ALL_MESSAGES, Network};
use crate::setup::{height, pbft, peer};
use crate::subject::Subject;

/// Number of a peer that claims the highest possible height and answers all requests with
/// `Busy`.
const BUSY_LIAR: u8 = 20;

/// Sends the subject a valid proposal with its block.
fn propose<E: Engine>(subject: &mut Subject<E>) {
    let primary = subject.primary;
    // The clock of a node starts ten seconds after genesis.
    let millis = 10_000 + subject.now / 1_000;
    let block = subject
        .builder
        .build_block(primary, millis, Vec::new(), Vec::new());
    let compact = Box::new(CompactBlock::from_block(&block));
    subject.receive(primary, BlockMessage::Compact(compact));
    let proposal = subject.builder.proposal(primary, height(1), block.id());
    subject.receive(primary, proposal);
}

#[test]
fn validator_signs_nothing_before_all_peers_have_announced_their_heights() {
    let mut subject = Subject::new(pbft);
    let peers = subject.peers.clone();
    for peer in &peers {
        subject.connect(*peer);
    }
    for peer in &peers {
        assert!(subject.node.driver().is_in_startup_sync());
        propose(&mut subject);
        assert_eq!(subject.statements(), []);
        subject.receive(*peer, SyncMessage::Status { height: height(0) });
    }
    assert!(!subject.node.driver().is_in_startup_sync());
    propose(&mut subject);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote).len(), 1);
}

#[test]
fn validator_waits_for_a_silent_peer_for_a_second() {
    for is_there in [true, false] {
        let mut subject = Subject::new(pbft);
        if is_there {
            let silent = subject.peers[0];
            subject.connect(silent);
        }
        subject.advance_time(STATUS_TIMEOUT.get() - 1);
        propose(&mut subject);
        assert!(subject.node.driver().is_in_startup_sync());
        assert_eq!(subject.statements(), []);
        subject.advance_time(1);
        assert!(!subject.node.driver().is_in_startup_sync());
        propose(&mut subject);
        assert_eq!(subject.voted_blocks(VoteKind::Prevote).len(), 1);
    }
}

#[test]
fn validator_waits_for_only_one_peer_after_a_takeover() {
    let mut subject = Subject::new(pbft);
    subject.node.driver.as_mut().unwrap().on_takeover();
    let peers = subject.peers.clone();
    for peer in &peers {
        subject.connect(*peer);
    }
    assert!(subject.node.driver().is_in_startup_sync());
    subject.receive(peers[0], SyncMessage::Status { height: height(0) });
    assert!(!subject.node.driver().is_in_startup_sync());
}

#[test]
fn validator_does_not_wait_for_a_peer_that_disconnected() {
    let mut subject = Subject::new(pbft);
    let peers = subject.peers.clone();
    for peer in &peers {
        subject.connect(*peer);
    }
    for peer in &peers[..2] {
        subject.receive(*peer, SyncMessage::Status { height: height(0) });
    }
    assert!(subject.node.driver().is_in_startup_sync());
    subject.handle([Event::Disconnected(peer(peers[2]))]);
    assert!(!subject.node.driver().is_in_startup_sync());
}

#[test]
fn sole_validator_starts_without_startup_sync() {
    let mut network = Network::new(ConsensusKind::Pbft, pbft, 1);
    network.start_all();
    assert!(!network.nodes[0].driver().is_in_startup_sync());
    assert!(network.run_until_height(height(3), 10_000, ALL_MESSAGES));
}

#[test]
fn validator_that_is_behind_syncs_before_it_signs() {
    let mut subject = Subject::new(pbft);
    subject.builder.add_empty_blocks(12);
    subject.connect_peers_at(12);
    subject.advance_time(900);
    assert!(
        subject.node.driver().is_in_startup_sync(),
        "peers are ahead"
    );
    let mut requests = subject.block_requests();
    while let Some(request) = requests.pop() {
        subject.respond(request, 5);
        assert_eq!(subject.statements(), []);
        requests.extend(subject.block_requests());
    }
    assert_eq!(subject.node.store.height(), height(12));
    assert!(!subject.node.driver().is_in_startup_sync());
    assert_eq!(subject.node.driver().height(), height(13));
}

#[test]
fn peers_with_false_heights_delay_a_validator_only_by_seconds() {
    let mut subject = Subject::new(pbft);
    for liar in 20..60 {
        subject.connect(liar);
    }
    subject.connect_peers_at(0);
    let claim = |subject: &mut Subject<_>| {
        for liar in 20..60 {
            let height = Height::new(u64::MAX);
            subject.receive(liar, SyncMessage::Status { height });
        }
    };
    claim(&mut subject);
    while subject.node.driver().is_in_startup_sync() {
        assert!(subject.now < 12_000_000, "the startup sync does not end");
        assert_eq!(subject.statements(), []);
        subject.advance_time(100);
        claim(&mut subject);
    }
    propose(&mut subject);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote).len(), 1);
}

/// Simulates a minute with one block every five seconds, which honest peers serve at once.
fn run_a_minute_with_busy_liar<E: Engine>(subject: &mut Subject<E>) {
    subject.connect(BUSY_LIAR);
    let claim = Height::new(u64::MAX);
    subject.receive(BUSY_LIAR, SyncMessage::Status { height: claim });
    for raw in 1..=12 {
        subject.builder.add_empty_blocks(1);
        for peer in subject.peers.clone() {
            let height = height(raw);
            subject.receive(peer, SyncMessage::Status { height });
        }
        for _ in 0..50 {
            for request in subject.block_requests() {
                if request.peer == BUSY_LIAR {
                    let request = request.id;
                    subject.receive(BUSY_LIAR, SyncMessage::Busy { request });
                } else {
                    subject.respond(request, usize::MAX);
                }
            }
            subject.advance_time(100);
        }
        assert_eq!(
            subject.node.store.height(),
            height(raw),
            "all blocks are synced"
        );
    }
}

/// Blocks from honest peers must not make the claim of another peer credible.
#[test]
fn always_busy_peer_does_not_keep_a_validator_from_voting() {
    let mut subject = Subject::new(pbft);
    subject.connect_peers_at(0);
    run_a_minute_with_busy_liar(&mut subject);
    assert!(
        !subject.node.driver().is_in_startup_sync(),
        "after a minute"
    );
}

#[test]
fn always_busy_peer_does_not_make_a_node_report_that_it_is_syncing() {
    let mut subject = Subject::synced();
    run_a_minute_with_busy_liar(&mut subject);
    assert!(!subject.node.driver().is_syncing(), "after a minute");
}

#[test]
fn startup_sync_continues_as_long_as_blocks_arrive() {
    let mut subject = Subject::new(pbft);
    subject.builder.add_empty_blocks(20);
    let peers = subject.peers.clone();
    for peer in &peers {
        subject.connect(*peer);
    }
    for (peer, tip) in peers.iter().zip([20, 0, 0]) {
        let height = height(tip);
        subject.receive(*peer, SyncMessage::Status { height });
    }
    subject.advance_time(0);
    let mut requests = Vec::new();
    for raw in 1..=20 {
        assert!(subject.node.driver().is_in_startup_sync());
        // Each response arrives shortly before the timeout.
        subject.advance_time(900);
        requests.extend(subject.block_requests());
        let request = requests.iter().rfind(|one| one.from == height(raw));
        subject.respond(*request.unwrap(), 1);
        assert_eq!(subject.node.store.height(), height(raw));
        assert_eq!(subject.statements(), []);
    }
    assert!(!subject.node.driver().is_in_startup_sync());
}

/// Final blocks that are not durable take memory.
#[test]
fn syncing_node_finalizes_few_blocks_before_they_are_durable() {
    let mut subject = Subject::new(pbft);
    subject.builder.add_empty_blocks(40);
    subject.node.paused.commits = true;
    subject.connect_peers_at(40);
    subject.advance_time(0);
    let mut requests = subject.block_requests();
    while let Some(request) = requests.pop() {
        subject.respond(request, usize::MAX);
        requests.extend(subject.block_requests());
    }
    let most = usize::try_from(NON_DURABLE_COUNT_MAX).unwrap() + 1;
    assert_eq!(subject.node.pending_commit_count(), most);
    subject.node.paused.commits = false;
    subject.release();
    assert_eq!(subject.node.store.height(), height(40));
}

#[test]
fn height_is_announced_to_each_new_peer_and_to_all_every_second() {
    let mut subject = Subject::synced();
    let announced = |subject: &mut Subject<_>| {
        let sent = subject.take_sent();
        let heights = sent.into_iter().filter_map(|sent| match sent.message {
            NetworkMessage::Sync(SyncMessage::Status { height }) => Some((sent.to, height)),
            _ => None,
        });
        heights.collect::<Vec<_>>()
    };
    let to_new_peers: Vec<_> = subject
        .peers
        .iter()
        .map(|number| (Recipients::Peer(peer(*number)), height(0)))
        .collect();
    assert_eq!(announced(&mut subject), to_new_peers);
    subject.advance_time(3_000);
    assert_eq!(announced(&mut subject), [(Recipients::All, height(0)); 3]);
}
