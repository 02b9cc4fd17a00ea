//! Reconstruction of blocks from short ids.

use std::sync::Arc;

use pyralog_driver::{BlockMessage, CompactBlock};
use pyralog_pbft::Pbft;
use pyralog_primitives::TimestampMs;
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::vote::VoteKind;

use crate::blocks::{
    block_requests, build_block, compact, propose, requested_indexes, transactions_response,
};
use crate::subject::Subject;

/// Returns a validator and a block of four transfers, of which its mempool has the first ones.
fn subject_with_pending(count: usize) -> (Subject<Pbft>, Arc<Block>) {
    let mut subject = Subject::synced();
    let block = build_block(&mut subject, 4);
    let pending = block.transactions[..count].iter();
    subject
        .node
        .pool
        .extend(pending.map(|one| (one.signed_id(), one.clone())));
    (subject, block)
}

fn short_compact(block: &Block) -> BlockMessage {
    BlockMessage::ShortCompact(Box::new(CompactBlock::from_block(block).to_short()))
}

/// Returns the header of the block with other transactions, which is also the result of a collision.
fn with_wrong_transactions(block: &Block) -> Block {
    let transactions = List::new(block.transactions.iter().rev().cloned().collect()).unwrap();
    Block {
        transactions,
        ..block.clone()
    }
}

fn transaction_requests(subject: &Subject<Pbft>) -> Vec<Vec<u64>> {
    subject
        .sent
        .iter()
        .filter_map(|sent| requested_indexes(&sent.message))
        .collect()
}

#[test]
fn short_ids_are_encoded_as_prefixes() {
    let (_, block) = subject_with_pending(0);
    let ids = block.transactions.iter().map(|one| one.signed_id().get());
    let prefixes: Vec<u8> = ids.flat_map(|id| id.as_bytes()[..8].to_vec()).collect();
    let expected = [
        &[5][..],
        &block.header.encode(),
        &[4, 0, 0, 0],
        &prefixes,
        &[0; 5],
    ];
    assert_eq!(short_compact(&block).encode(), expected.concat());
}

#[test]
fn block_of_pending_transactions_needs_no_request() {
    let (mut subject, block) = subject_with_pending(4);
    let (primary, id) = (subject.primary, block.id());
    subject.receive(primary, short_compact(&block));
    propose(&mut subject, id);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
    assert!(transaction_requests(&subject).is_empty());
    assert!(block_requests(&mut subject, id).is_empty());
}

#[test]
fn unknown_transactions_need_one_request() {
    let (mut subject, block) = subject_with_pending(2);
    let (primary, id) = (subject.primary, block.id());
    subject.receive(primary, short_compact(&block));
    propose(&mut subject, id);
    subject.receive(primary, transactions_response(&block, [2, 3]));
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
    assert_eq!(transaction_requests(&subject), [[2, 3]]);
    assert!(block_requests(&mut subject, id).is_empty());
}

#[test]
fn mismatch_falls_back_to_full_ids_without_a_report() {
    let (mut subject, block) = subject_with_pending(3);
    let (primary, id) = (subject.primary, block.id());
    let wrong = with_wrong_transactions(&block);
    subject.receive(primary, short_compact(&wrong));
    propose(&mut subject, id);
    subject.receive(primary, transactions_response(&wrong, [0]));
    assert_eq!(block_requests(&mut subject, id), [primary]);
    subject.receive(primary, compact(&block));
    subject.receive(primary, transactions_response(&block, [3]));
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
    assert!(subject.node.activity.reports.is_empty());
}

#[test]
fn false_short_ids_do_not_displace_those_of_the_proposer() {
    let (mut subject, block) = subject_with_pending(3);
    let (primary, attacker, id) = (subject.primary, subject.peers[1], block.id());
    subject.receive(attacker, short_compact(&with_wrong_transactions(&block)));
    subject.receive(primary, short_compact(&block));
    propose(&mut subject, id);
    subject.receive(primary, transactions_response(&block, [3]));
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
}

#[test]
fn other_peers_get_a_request_if_the_sender_does_not_respond() {
    let (mut subject, block) = subject_with_pending(3);
    let (primary, id) = (subject.primary, block.id());
    subject.receive(primary, short_compact(&block));
    propose(&mut subject, id);
    subject.advance_time(250);
    let mut requested = block_requests(&mut subject, id);
    requested.sort_unstable();
    assert_eq!(requested, subject.peers[1..]);
}

#[test]
fn reconstructions_are_limited_per_peer_and_in_total() {
    let (mut subject, block) = subject_with_pending(0);
    let mut block = Block::clone(&block);
    for (peer, count) in (10..30).zip(1..) {
        subject.connect(peer);
        for time in 0..3 {
            block.header.time = TimestampMs::new(time);
            subject.receive(peer, short_compact(&block));
        }
        assert_eq!(transaction_requests(&subject).len(), count.min(16));
    }
}
