//! Rate limits for the requests of a peer.

use std::cell::Cell;
use std::sync::Arc;

use pyralog_consensus::Message;
use pyralog_driver::block_sync::RESPONSE_BYTES_MAX;
use pyralog_driver::block_sync::{RequestId, SyncMessage};
use pyralog_driver::{BlockMessage, CompactBlock, NetworkMessage, Recipients};
use pyralog_genesis::ConsensusKind;
use pyralog_pbft::Pbft;
use pyralog_primitives::block::Block;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::{BlockCount, Height, LeafIndex};

use crate::block_builder::BlockBuilder;
use crate::network::{ALL_MESSAGES, MessageFilter, Network};
use crate::setup::{height, pbft, peer, put_transaction};
use crate::subject::Subject;

/// Number of requests in a flood.
const FLOOD_REQUEST_COUNT: usize = 10_000;
/// Two of the largest blocks at once.
const BURST_BYTES: usize = 2 * 16 * 1024 * 1024;

/// Returns a subject that has a block with this many transactions of this length.
fn subject_with_block(count: u64, length: usize) -> (Subject<Pbft>, Arc<Block>) {
    let mut subject = Subject::synced();
    let network = subject.node.genesis.hash();
    let transactions = (0..count).map(|nonce| put_transaction(network, nonce, length));
    let transactions = transactions.collect();
    let primary = subject.primary;
    let block = subject
        .builder
        .build_block(primary, 1_000, transactions, Vec::new());
    assert_eq!(block.transactions.len() as u64, count);
    let transactions = block.transactions.iter();
    subject.node.pool = transactions
        .map(|transaction| (transaction.signed_id(), transaction.clone()))
        .collect();
    let compact = Box::new(CompactBlock::from_block(&block));
    subject.receive(primary, BlockMessage::Compact(compact));
    (subject, block)
}

/// Returns the number and total length of messages to a peer since the last call.
fn sent_count_and_bytes(subject: &mut Subject<Pbft>, to: u8) -> (usize, usize) {
    let sent = subject.take_sent().into_iter();
    let own = sent.filter(|sent| sent.to == Recipients::Peer(peer(to)));
    let lengths: Vec<usize> = own.map(|sent| sent.message.encode().len()).collect();
    (lengths.len(), lengths.iter().sum())
}

#[test]
fn repeated_transaction_requests_are_served_up_to_the_rate_limit() {
    let (mut subject, block) = subject_with_block(25, 64 * 1024);
    let (greedy, modest) = (subject.peers[1], subject.peers[2]);
    let request = BlockMessage::GetTransactions {
        block: block.id(),
        indexes: List::new((0..25).map(LeafIndex::new).collect()).unwrap(),
    };
    subject.take_sent();
    for _ in 0..FLOOD_REQUEST_COUNT / 100 {
        subject.receive_all(greedy, vec![request.clone(); 100]);
    }
    let (count, bytes) = sent_count_and_bytes(&mut subject, greedy);
    let block_bytes = block.encode().len();
    assert!(count > 1 && bytes > block_bytes, "{count}");
    assert!(bytes < BURST_BYTES + 2 * block_bytes, "{bytes}");
    // Other peers are served meanwhile, and this one again later.
    subject.receive(modest, request.clone());
    assert_eq!(sent_count_and_bytes(&mut subject, modest).0, 1);
    subject.receive(greedy, request.clone());
    assert_eq!(sent_count_and_bytes(&mut subject, greedy).0, 0);
    subject.advance_time(3_000);
    subject.take_sent();
    subject.receive(greedy, request);
    assert_eq!(sent_count_and_bytes(&mut subject, greedy).0, 1);
}

#[test]
fn transaction_that_is_requested_twice_in_one_message_is_sent_once() {
    let (mut subject, block) = subject_with_block(3, 10);
    let peer = subject.peers[1];
    subject.take_sent();
    let indexes = [0, 2, 99, 2, 1, 0].map(LeafIndex::new).to_vec();
    subject.receive(
        peer,
        BlockMessage::GetTransactions {
            block: block.id(),
            indexes: List::new(indexes).unwrap(),
        },
    );
    let sent = subject.take_sent().into_iter();
    let served = sent.filter_map(|sent| match sent.message {
        NetworkMessage::Block(BlockMessage::Transactions { transactions, .. }) => {
            Some(transactions.into_vec())
        }
        _ => None,
    });
    let served = served.flatten().map(|(index, _)| index.get());
    assert_eq!(served.collect::<Vec<_>>(), [0, 2]);
}

#[test]
fn repeated_block_requests_are_served_up_to_the_rate_limit() {
    let (mut subject, block) = subject_with_block(3, 10);
    let greedy = subject.peers[1];
    subject.take_sent();
    let request = BlockMessage::GetBlock { block: block.id() };
    subject.receive_all(greedy, vec![request; FLOOD_REQUEST_COUNT]);
    let (count, _) = sent_count_and_bytes(&mut subject, greedy);
    assert!((1_000..FLOOD_REQUEST_COUNT).contains(&count), "{count}");
}

#[test]
fn final_block_requests_beyond_the_rate_limit_are_answered_busy() {
    let mut subject = Subject::synced();
    let greedy = subject.peers[1];
    let request = RequestId::new(1);
    let get = SyncMessage::GetBlocks {
        request,
        from: height(1),
        count: BlockCount::new(1),
        bytes_max: RESPONSE_BYTES_MAX,
    };
    subject.receive_all(greedy, vec![get.clone(); FLOOD_REQUEST_COUNT]);
    let served = subject.node.activity.served.len();
    assert!((32..200).contains(&served), "{served}");
    let busy = SyncMessage::Busy { request }.into();
    let refused = subject.requested_peers(|message| *message == busy);
    assert_eq!(refused, vec![greedy; FLOOD_REQUEST_COUNT - served]);
    for _ in 0..10 {
        subject.advance_time(1_000);
        subject.receive(greedy, get.clone());
    }
    assert!(subject.node.activity.served.len() > served + 5);
}

#[test]
fn flood_of_claimed_heights_causes_few_requests() {
    let mut subject = Subject::synced();
    let flood = subject.peers[1];
    let claims = (1_000..1_000 + FLOOD_REQUEST_COUNT as u64).map(|raw| SyncMessage::Status {
        height: Height::new(raw),
    });
    subject.receive_all(flood, claims);
    subject.advance_time(900);
    let requests = subject.block_requests().len();
    assert!((1..=8).contains(&requests), "{requests}");
}

#[test]
fn transactions_of_an_unproposed_block_are_requested_once() {
    let (mut subject, block) = subject_with_block(1, 10);
    let liar = subject.peers[1];
    let other = |time: u64| {
        let mut other = CompactBlock::from_block(&block);
        other.header.time = pyralog_primitives::TimestampMs::new(time);
        BlockMessage::Compact(Box::new(other))
    };
    subject.take_sent();
    subject.node.pool.clear();
    subject.receive_all(liar, (0..100).map(other));
    let is_request = |message: &NetworkMessage| {
        matches!(
            message,
            NetworkMessage::Block(BlockMessage::GetTransactions { .. })
        )
    };
    // The subject stores four unrequested blocks of a peer.
    assert_eq!(subject.requested_peers(is_request), vec![liar; 4]);
    subject.advance_time(1_000);
    assert!(subject.requested_peers(is_request).is_empty());
}

/// The block is large. Peers that lack it request it.
#[test]
fn repeated_proposal_is_sent_without_its_block() {
    let mut network = Network::new(ConsensusKind::Pbft, pbft, 4);
    network.start_all();
    network.deliver(ALL_MESSAGES).unwrap();
    let proposer = BlockBuilder::new(&network.genesis).proposer(height(1));
    let (blocks, proposals) = (Cell::new(0), Cell::new(0));
    let count: MessageFilter<'_> = &|from, _, message| {
        let counter = match message {
            NetworkMessage::Block(BlockMessage::Compact(_)) => &blocks,
            NetworkMessage::Consensus(Message::Proposal(_)) => &proposals,
            // Or the others would get the proposal, and request its block.
            NetworkMessage::Relay(_) => return false,
            _ => return true,
        };
        assert_eq!(from, proposer);
        counter.set(counter.get() + 1);
        false
    };
    network.submit(0);
    network.run(450, count, |_| false).unwrap();
    assert_eq!(blocks.get(), 3, "one for each of the others");
    assert!(proposals.get() >= 3 * 2, "repeated");
}
