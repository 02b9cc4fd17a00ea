//! Candidate blocks: a validator votes for a block once it is proposed, complete and valid,
//! and precommits it once it is in the log.

use std::sync::Arc;

use pyralog_consensus::{Effect, Engine, FreshProposal, Input, Message, Verdict};
use pyralog_driver::{BlockMessage, CompactBlock, Event, NetworkMessage, Violation};
use pyralog_pbft::Pbft;
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::vote::{Evidence, VoteKind};
use pyralog_primitives::{BlockId, LeafIndex, Round, TimestampMs};

use crate::durable::{Entry, durable_entries};
use crate::scripted_engine::ScriptedEngine;
use crate::setup::{address, height, peer, transfer};
use crate::subject::Subject;

pub(crate) fn compact(block: &Block) -> BlockMessage {
    BlockMessage::Compact(Box::new(CompactBlock::from_block(block)))
}

/// Returns the block with another time. Its header still matches its content.
fn compact_with_time(block: &Block, time: u64) -> BlockMessage {
    let mut other = CompactBlock::from_block(block);
    other.header.time = TimestampMs::new(time);
    BlockMessage::Compact(Box::new(other))
}

/// Builds a block of the first proposer with this many transfers.
pub(crate) fn build_block<E: Engine>(subject: &mut Subject<E>, transfers: u64) -> Arc<Block> {
    let network = subject.node.genesis.hash();
    let transactions = (0..transfers).map(|number| transfer(network, number));
    let transactions = transactions.collect();
    let primary = subject.primary;
    subject
        .builder
        .build_block(primary, 1_000, transactions, Vec::new())
}

pub(crate) fn propose<E: Engine>(subject: &mut Subject<E>, block: BlockId) {
    let primary = subject.primary;
    let proposal = subject.builder.proposal(primary, height(1), block);
    subject.receive(primary, proposal);
}

/// Creates a response with these transactions of a block.
pub(crate) fn transactions_response(
    block: &Block,
    indexes: impl IntoIterator<Item = usize>,
) -> BlockMessage {
    let transactions = indexes.into_iter().map(|index| {
        let transaction = block.transactions[index].clone();
        (LeafIndex::new(index as u64), transaction)
    });
    BlockMessage::Transactions {
        block: block.id(),
        transactions: List::new(transactions.collect()).unwrap(),
    }
}

pub(crate) fn requested_indexes(message: &NetworkMessage) -> Option<Vec<u64>> {
    match message {
        NetworkMessage::Block(BlockMessage::GetTransactions { indexes, .. }) => {
            Some(indexes.iter().map(|index| index.get()).collect())
        }
        _ => None,
    }
}

fn is_transactions_request(message: &NetworkMessage) -> bool {
    requested_indexes(message).is_some()
}

/// Returns the peers that were sent a request for a block since the last call.
pub(crate) fn block_requests(subject: &mut Subject<Pbft>, block: BlockId) -> Vec<u8> {
    let get = BlockMessage::GetBlock { block }.into();
    subject.requested_peers(|message| *message == get)
}

#[test]
fn block_is_voted_for_once_it_is_complete_and_valid() {
    let mut subject = Subject::synced();
    let primary = subject.primary;
    let block = build_block(&mut subject, 3);
    let id = block.id();
    subject.node.paused.checks = true;
    propose(&mut subject, id);
    assert_eq!(block_requests(&mut subject, id), [primary]);

    subject.receive(primary, compact(&block));
    let sent = subject.take_sent();
    let requested = sent
        .iter()
        .find_map(|sent| requested_indexes(&sent.message));
    assert_eq!(
        requested,
        Some(vec![0, 1, 2]),
        "all transactions that the mempool lacks"
    );
    subject.receive(primary, transactions_response(&block, [0, 2]));
    assert_eq!(subject.node.activity.checked, [], "incomplete");
    subject.receive(primary, transactions_response(&block, [1]));
    assert_eq!(subject.node.activity.checked, [(id, true)]);
    assert_eq!(
        subject.voted_blocks(VoteKind::Prevote),
        [],
        "the result is not known"
    );
    subject.release();
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
}

/// Otherwise a proposer could fill the logs of all validators with blocks of many rounds.
#[test]
fn block_of_another_proposer_is_logged_once_a_quorum_has_prevoted_for_it() {
    let mut subject = Subject::synced();
    let block = build_block(&mut subject, 3);
    let id = block.id();
    subject.receive(subject.primary, compact(&block));
    subject.receive(subject.primary, transactions_response(&block, [0, 1, 2]));
    propose(&mut subject, id);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
    let is_logged = |subject: &Subject<Pbft>| {
        let entries = durable_entries(&subject.node.disks, height(1));
        entries.contains(&Entry::Block(id))
    };
    assert!(!is_logged(&subject));
    let votes = subject.builder.prevotes(&subject.peers, height(1), id);
    subject.receive_all(subject.primary, votes);
    assert_eq!(subject.voted_blocks(VoteKind::Precommit), [id]);
    assert!(is_logged(&subject));
}

#[test]
fn pending_transactions_are_not_requested() {
    let mut subject = Subject::synced();
    let block = build_block(&mut subject, 3);
    for index in [0, 2] {
        let transaction = block.transactions[index].clone();
        let id = transaction.signed_id();
        subject.node.pool.insert(id, transaction);
    }
    subject.receive(subject.primary, compact(&block));
    propose(&mut subject, block.id());
    let sent = subject.take_sent();
    let requested = sent
        .iter()
        .find_map(|sent| requested_indexes(&sent.message));
    assert_eq!(requested, Some(vec![1]));
}

#[test]
fn peer_that_sent_the_block_is_asked_first_for_its_transactions() {
    let mut subject = Subject::synced();
    let primary = subject.primary;
    let block = build_block(&mut subject, 2);
    let proposal = subject.builder.proposal(primary, height(1), block.id());
    // The engine requests a check during the search of the mempool.
    let messages: [NetworkMessage; 2] = [compact(&block).into(), proposal.into()];
    subject.receive_all(primary, messages);
    assert_eq!(subject.requested_peers(is_transactions_request), [primary]);
}

#[test]
fn block_is_executed_once_a_validator_has_proposed_it_and_only_once() {
    let mut subject = Subject::synced();
    let block = build_block(&mut subject, 0);
    let id = block.id();
    subject.receive(subject.primary, compact(&block));
    assert_eq!(subject.node.activity.checked, [], "not proposed yet");
    subject.node.paused.checks = true;
    propose(&mut subject, id);
    let votes = subject.builder.prevotes(&subject.peers, height(1), id);
    subject.receive_all(subject.primary, votes);
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), []);
    subject.release();
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
    assert_eq!(subject.node.activity.checked, [(id, true)]);
}

#[test]
fn block_is_requested_from_its_proposer_and_then_from_more_peers_at_once() {
    let mut subject = Subject::synced();
    let primary = subject.primary;
    let block = build_block(&mut subject, 2);
    let id = block.id();
    propose(&mut subject, id);
    assert_eq!(block_requests(&mut subject, id), [primary]);
    subject.advance_time(250);
    let requests = block_requests(&mut subject, id);
    assert_eq!(requests.len(), 2);
    assert!(
        !requests.contains(&primary) && requests[0] != requests[1],
        "{requests:?}"
    );

    // The same for transactions: the peer that sent the block does not send them.
    subject.receive(requests[0], compact(&block));
    let first = subject.requested_peers(is_transactions_request);
    subject.advance_time(250);
    let second = subject.requested_peers(is_transactions_request);
    assert_eq!(first, [requests[0]]);
    assert!(second.len() == 2 && !second.contains(&requests[0]));
    subject.receive(second[0], transactions_response(&block, [0, 1]));
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
    subject.advance_time(1_000);
    assert!(
        subject.requested_peers(is_transactions_request).is_empty(),
        "complete"
    );
}

#[test]
fn wrong_transactions_are_reported_and_do_not_replace_the_right_ones() {
    let mut subject = Subject::synced();
    let primary = subject.primary;
    let block = build_block(&mut subject, 2);
    let id = block.id();
    subject.receive(primary, compact(&block));
    propose(&mut subject, id);
    let liars = [subject.peers[1], subject.peers[2]];
    let wrong = (LeafIndex::new(0), block.transactions[1].clone());
    let beyond = (LeafIndex::new(2), block.transactions[1].clone());
    for (liar, transaction) in liars.into_iter().zip([wrong, beyond]) {
        let transactions = List::new(vec![transaction]).unwrap();
        let message = BlockMessage::Transactions {
            block: id,
            transactions,
        };
        subject.receive(liar, message);
    }
    let reports = liars.map(|liar| (peer(liar), Violation::BlockMismatch(id)));
    assert_eq!(subject.node.activity.reports, reports);
    subject.receive(primary, transactions_response(&block, [0, 1]));
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [id]);
}

/// The header alone identifies a block, so a peer that sends another body with it must not
/// block the correct one.
#[test]
fn body_that_contradicts_the_header_is_reported_and_does_not_replace_the_right_one() {
    let mut subject = Subject::synced();
    let primary = subject.primary;
    let first = build_block(&mut subject, 0);
    let vote = |value| {
        subject
            .builder
            .vote(0, VoteKind::Prevote, height(1), 0, value)
    };
    let evidence = Evidence::double_vote(vote(None), vote(Some(first.id())));
    let certificate = subject.builder.certificate(height(1), first.id());
    let right = CompactBlock::from_block(&first);
    let with_evidence = CompactBlock {
        evidence: List::new(vec![evidence]).unwrap(),
        ..right.clone()
    };
    let with_certificate = CompactBlock {
        parent_certificate: Some(certificate),
        ..right
    };
    let liars = [subject.peers[1], subject.peers[2]];
    for (liar, forged) in liars.into_iter().zip([with_evidence, with_certificate]) {
        subject.receive(liar, BlockMessage::Compact(Box::new(forged)));
    }
    let reports = liars.map(|liar| (peer(liar), Violation::BlockMismatch(first.id())));
    assert_eq!(subject.node.activity.reports, reports);

    subject.receive(primary, compact(&first));
    propose(&mut subject, first.id());
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [first.id()]);
    // A forged body must not stop the node after the block is decided, either.
    subject.builder.finalize(&first);
    let second = subject
        .builder
        .build_block(primary, 2_000, Vec::new(), Vec::new());
    let forged = CompactBlock {
        parent_certificate: Some(subject.builder.certificate(height(1), second.id())),
        ..CompactBlock::from_block(&second)
    };
    subject.receive(liars[0], BlockMessage::Compact(Box::new(forged)));
    for voter in subject.peers.clone() {
        let votes = [(height(1), first.id()), (height(2), second.id())];
        let votes = votes.map(|(height, block)| {
            let vote = subject
                .builder
                .vote(voter, VoteKind::Precommit, height, 0, Some(block));
            Message::Vote(vote)
        });
        subject.receive_all(voter, votes);
    }
    subject.receive(primary, compact(&second));
    assert_eq!(subject.node.store.height(), height(2));
}

#[test]
fn block_that_is_being_executed_is_not_evicted_by_unrequested_ones() {
    let mut subject = Subject::synced();
    let block = build_block(&mut subject, 0);
    subject.node.paused.checks = true;
    subject.receive(subject.primary, compact(&block));
    propose(&mut subject, block.id());
    assert_eq!(subject.node.activity.checked, [(block.id(), true)]);
    let mut time = 0;
    for stranger in 20..32 {
        subject.connect(stranger);
        for _ in 0..4 {
            time += 1;
            subject.receive(stranger, compact_with_time(&block, time));
        }
    }
    subject.release();
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [block.id()]);
}

#[test]
fn first_request_goes_to_the_peer_that_mentioned_the_block_first() {
    // Each of the three, so that the order of the peers does not decide.
    for index in 0..3 {
        let mut subject = Subject::synced();
        let (relay, liar) = (subject.peers[index], subject.peers[(index + 1) % 3]);
        let primary = subject.primary;
        let block = build_block(&mut subject, 0);
        subject.receive_all(liar, (1..200).map(|time| compact_with_time(&block, time)));
        let invented = (1..100).map(|round| {
            let value = BlockId::new(pyralog_primitives::Hash::new([round; 32]));
            let vote = subject.builder.vote(
                liar,
                VoteKind::Prevote,
                height(1),
                round.into(),
                Some(value),
            );
            Message::Vote(vote)
        });
        let invented: Vec<Message> = invented.collect();
        subject.receive_all(liar, invented);
        let proposal = subject.builder.proposal(primary, height(1), block.id());
        subject.receive(relay, proposal);
        assert_eq!(block_requests(&mut subject, block.id()), [relay]);
    }
}

/// A block can be longer than any message, because it arrives in portions.
#[test]
fn block_that_is_too_long_is_invalid() {
    let script = ScriptedEngine::default();
    let mut subject = Subject::with_engine(|_| script.clone());
    subject.connect_peers();
    script.take_inputs();
    let long = crate::setup::long_transaction(subject.node.genesis.hash());
    let count = 16 * 1024 * 1024 / usize::try_from(long.encoded_bytes().get()).unwrap() + 1;
    let mut block = Block::clone(&build_block(&mut subject, 0));
    block.transactions = List::new(vec![long; count]).unwrap();
    let ids = block.transactions.iter().map(Transaction::signed_id);
    block.header.tx_root = pyralog_primitives::block::tx_root(ids);
    let id = block.id();
    script.plan(vec![Effect::Check {
        height: height(1),
        block: id,
        fresh: None,
    }]);
    subject.handle([Event::TransactionPending]);
    let sender = subject.peers[0];
    subject.receive(sender, compact(&block));
    for first in (0..count).step_by(16) {
        subject.receive(
            sender,
            transactions_response(&block, first..count.min(first + 16)),
        );
    }
    assert_eq!(subject.node.activity.checked, []);
    let checked = Input::Checked {
        height: height(1),
        block: id,
        verdict: Verdict::InvalidBlock,
    };
    assert!(script.take_inputs().contains(&checked));
    subject.take_sent();
    subject.advance_time(2_000);
    assert!(subject.requested_peers(is_transactions_request).is_empty());
}

/// Otherwise a peer could make the node request 65,536 indexes 65,536 times.
#[test]
fn peer_that_sends_few_transactions_is_not_asked_again_at_once() {
    let mut subject = Subject::synced();
    let primary = subject.primary;
    let block = build_block(&mut subject, 60);
    subject.receive(primary, compact(&block));
    propose(&mut subject, block.id());
    subject.take_sent();
    for index in 0..50 {
        subject.receive(primary, transactions_response(&block, [index]));
    }
    let requests = subject.requested_peers(is_transactions_request).len();
    assert!(requests <= 2, "{requests}");
    subject.receive(primary, transactions_response(&block, 50..60));
    assert_eq!(subject.voted_blocks(VoteKind::Prevote), [block.id()]);
}

/// Has the driver check a block as a new proposal of `signer`, and returns the verdict.
fn check_proposal(signer: u8, header_proposer: u8, millis: u64) -> Option<Verdict> {
    let script = ScriptedEngine::default();
    let mut subject = Subject::with_engine(|_| script.clone());
    subject.connect_peers();
    let block = subject
        .builder
        .build_block(header_proposer, millis, Vec::new(), Vec::new());
    subject.receive(subject.primary, compact(&block));
    script.take_inputs();
    let fresh = FreshProposal {
        round: Round::FIRST,
        proposer: address(signer),
    };
    script.plan(vec![Effect::Check {
        height: height(1),
        block: block.id(),
        fresh: Some(fresh),
    }]);
    // The clock of a node starts ten seconds after genesis.
    subject.advance_time(60_000);
    subject.handle([Event::TransactionPending]);
    script
        .take_inputs()
        .into_iter()
        .find_map(|input| match input {
            Input::Checked { verdict, .. } => Some(verdict),
            _ => None,
        })
}

#[test]
fn new_block_must_name_the_validator_that_proposes_it() {
    assert_eq!(check_proposal(1, 1, 69_000), Some(Verdict::Valid));
    assert_eq!(check_proposal(1, 2, 69_000), Some(Verdict::InvalidProposal));
}

/// The time of a block proves that its content existed by then.
#[test]
fn new_block_must_not_be_backdated() {
    assert_eq!(check_proposal(1, 1, 60_000), Some(Verdict::Valid));
    assert_eq!(check_proposal(1, 1, 59_000), Some(Verdict::InvalidProposal));
}
