//! Block sync in the driver. The tests of the state machine itself cover the choice of
//! peers.

use pyralog_driver::block_sync::{FinalBlock, SyncMessage, Violation as SyncViolation};
use pyralog_driver::{BlockMessage, Violation};
use pyralog_primitives::Height;
use pyralog_primitives::block::Block;
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::vote::VoteKind;

use crate::block_builder::blocks_response;
use crate::node::SERVED_COUNT_MAX;
use crate::setup::{height, peer};
use crate::subject::Subject;

/// Number of blocks by which the subject is behind.
const MISSING_BLOCK_COUNT: usize = 20;
pub(crate) const TIP: Height = Height::new(20);

/// Forges the blocks of a response, which contains at least one.
pub(crate) type Forge<'a> = &'a dyn Fn(Vec<FinalBlock>) -> Vec<FinalBlock>;

pub(crate) type PbftSubject = Subject<pyralog_pbft::Pbft>;

fn lagging_subject() -> PbftSubject {
    let mut subject = Subject::synced();
    subject.builder.add_empty_blocks(MISSING_BLOCK_COUNT);
    subject
}

fn announce(subject: &mut PbftSubject, peer: u8, height: Height) {
    subject.receive(peer, SyncMessage::Status { height });
}

/// Runs until the subject has all blocks. The responses of the liar are forged. Returns the
/// number of requests.
pub(crate) fn run_sync(subject: &mut PbftSubject, liar: Option<u8>, forge: Forge<'_>) -> usize {
    let mut count = 0;
    for peer in subject.peers.clone() {
        announce(subject, peer, TIP);
    }
    while subject.node.store.height() < TIP && subject.now < 60_000_000 {
        for request in subject.block_requests() {
            count += 1;
            subject.advance_time(1);
            let blocks = request.count.min(SERVED_COUNT_MAX);
            let blocks = subject.builder.blocks_from(request.from, blocks);
            let is_forged = liar == Some(request.peer) && !blocks.is_empty();
            let blocks = if is_forged { forge(blocks) } else { blocks };
            subject.receive(request.peer, blocks_response(request.id, blocks));
        }
        subject.advance_time(10);
    }
    assert_eq!(subject.node.store.height(), TIP);
    count
}

#[test]
fn node_that_is_behind_requests_each_block_once() {
    let mut subject = lagging_subject();
    let requests = run_sync(&mut subject, None, &|blocks| blocks);
    assert_eq!(subject.node.activity.reports, []);
    let enough = MISSING_BLOCK_COUNT.div_ceil(SERVED_COUNT_MAX) + 3;
    assert!(requests <= enough, "{requests}");
}

/// Checks that the subject gets all blocks and reports only the liar, whichever peer it is.
fn check_forged(forge: Forge<'_>, is_expected: fn(&SyncViolation) -> bool) {
    let mut count = 0;
    for index in 0..3 {
        let mut subject = lagging_subject();
        let liar = subject.peers[index];
        run_sync(&mut subject, Some(liar), forge);
        for (reported, violation) in &subject.node.activity.reports {
            let Violation::Sync(violation) = violation else {
                panic!("{violation}");
            };
            assert!(
                *reported == peer(liar) && is_expected(violation),
                "{violation}"
            );
            count += 1;
        }
    }
    assert!(count > 0);
}

#[test]
fn peer_that_repeats_a_block_is_reported() {
    let repeated = |blocks: Vec<FinalBlock>| vec![blocks[0].clone(), blocks[0].clone()];
    check_forged(&repeated, |violation| {
        matches!(violation, SyncViolation::NotRequested)
    });
}

#[test]
fn peer_that_sends_a_forged_certificate_is_reported() {
    let unsigned = |mut blocks: Vec<FinalBlock>| {
        blocks[0].certificate = Certificate::Solo {
            height: blocks[0].certificate.height(),
            value: blocks[0].block.id(),
            signature: pyralog_primitives::Signature::new([1; 64]),
        };
        blocks
    };
    check_forged(&unsigned, |violation| {
        matches!(violation, SyncViolation::Certificate(_))
    });
}

#[test]
fn peer_that_sends_a_block_of_other_validators_is_reported() {
    let other = |mut blocks: Vec<FinalBlock>| {
        let last = blocks.last_mut().unwrap();
        let mut block = Block::clone(&last.block);
        block.header.validators_root = block.header.tx_root;
        if let Certificate::Quorum { value, .. } = &mut last.certificate {
            *value = block.id();
        }
        *last.block = block;
        blocks
    };
    check_forged(&other, |violation| {
        matches!(violation, SyncViolation::Certificate(_))
    });
}

#[test]
fn peer_that_sends_another_block_is_reported_and_the_blocks_before_it_count() {
    let other = |mut blocks: Vec<FinalBlock>| {
        let last = blocks.last_mut().unwrap();
        last.block.header.time = pyralog_primitives::TimestampMs::new(1);
        blocks
    };
    check_forged(&other, |violation| {
        matches!(violation, SyncViolation::CertificateMismatch)
    });
}

#[test]
fn peer_that_sends_another_body_is_reported() {
    let other = |mut blocks: Vec<FinalBlock>| {
        let mut block = Block::clone(&blocks[0].block);
        block.parent_certificate = match block.parent_certificate {
            None => Some(blocks[0].certificate.clone()),
            Some(_) => None,
        };
        *blocks[0].block = block;
        blocks
    };
    check_forged(&other, |violation| {
        matches!(violation, SyncViolation::BodyMismatch(_))
    });
}

/// A peer that votes at a height has finalized the previous one, but perhaps cannot serve
/// it yet, because it is not durable.
#[test]
fn vote_shows_that_the_block_two_heights_before_is_durable() {
    let mut subject = lagging_subject();
    let voter = subject.peers[1];
    let vote = |height| {
        let vote = subject
            .builder
            .vote(voter, VoteKind::Prevote, height, 0, None);
        pyralog_consensus::Message::Vote(vote)
    };
    let (next, later) = (vote(height(2)), vote(height(3)));
    subject.receive(voter, next);
    subject.advance_time(800);
    assert_eq!(subject.block_requests(), []);
    subject.receive(voter, later);
    subject.advance_time(150);
    let requests = subject.block_requests();
    let [request] = requests[..] else {
        panic!("{requests:?}");
    };
    assert_eq!((request.peer, request.from), (voter, height(1)));
    assert_eq!(request.count, 1);
}

/// The voters do not have the body, so it comes from a peer that has the block on disk.
#[test]
fn decided_block_without_a_body_is_synced() {
    let mut subject = Subject::synced();
    let primary = subject.primary;
    let block = subject
        .builder
        .build_block(primary, 1_000, Vec::new(), Vec::new());
    let id = block.id();
    for voter in subject.peers.clone() {
        let vote = subject
            .builder
            .vote(voter, VoteKind::Precommit, height(1), 0, Some(id));
        subject.receive(voter, pyralog_consensus::Message::Vote(vote));
    }
    let get = BlockMessage::GetBlock { block: id }.into();
    assert!(
        !subject
            .requested_peers(|message| *message == get)
            .is_empty()
    );
    subject.builder.finalize(&block);
    let server = subject.peers[2];
    announce(&mut subject, server, height(1));
    subject.advance_time(150);
    let requests = subject.block_requests();
    assert_eq!(requests.len(), 1);
    assert_eq!(requests[0].peer, server);
    subject.respond(requests[0], 1);
    assert_eq!(subject.node.store.height(), height(1));
}

#[test]
fn synced_blocks_are_finalized_without_the_engine() {
    let mut subject = lagging_subject();
    let server = subject.peers[0];
    announce(&mut subject, server, TIP);
    subject.advance_time(0);
    let before = subject.statements().len();
    for request in subject.block_requests() {
        subject.respond(request, MISSING_BLOCK_COUNT);
    }
    assert_eq!(subject.node.store.height(), TIP);
    assert_eq!(subject.node.activity.finalized.len(), MISSING_BLOCK_COUNT);
    assert_eq!(subject.statements().len(), before);
    assert_eq!(subject.node.driver().height(), TIP.next().unwrap());
}
