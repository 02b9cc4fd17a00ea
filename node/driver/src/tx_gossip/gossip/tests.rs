use std::collections::BTreeSet;

use pyralog_primitives::action::Action;
use pyralog_primitives::codec::Version;
use pyralog_primitives::transaction::TransactionBody;
use pyralog_primitives::{
    Address, Amount, Compute, GenesisHash, Height, Nonce, PublicKey, Signature, TransactionId,
};

use super::*;
use crate::tx_gossip::message::BATCH_BYTES_MAX;

/// An unsigned transfer.
fn transfer(nonce: u64) -> Transaction {
    let action = Action::Transfer {
        to: Address::new([7; 20]),
        amount: Amount::new(1),
    };
    Transaction {
        body: TransactionBody {
            version: Version::V1,
            genesis: GenesisHash::ZERO,
            sender: PublicKey::new([1; 32]),
            nonce: Nonce::new(nonce),
            valid_until: Height::new(9),
            fee_max: Amount::new(1),
            tip: Amount::new(0),
            compute_max: Compute::new(1),
            actions: List::new(vec![action]).unwrap(),
            work: None,
        },
        signature: Signature::new([0; 64]),
    }
}

fn pending(nonces: std::ops::Range<u64>) -> Vec<PoolTransaction> {
    let checked = |nonce| PoolTransaction::from_block(transfer(nonce));
    nonces.map(checked).collect()
}

fn ready(transactions: &[PoolTransaction], from: Option<Source>) -> Vec<ReadyTransaction> {
    let ready = transactions.iter().map(|transaction| ReadyTransaction {
        transaction: transaction.clone(),
        from,
    });
    ready.collect()
}

fn peer(number: u8) -> PeerId {
    PeerId::new(PublicKey::new([number; 32]))
}

fn source(number: u8) -> Source {
    Source::new(number.into())
}

/// A node with some peers.
fn gossip(peers: std::ops::Range<u8>) -> TxGossip {
    let mut gossip = TxGossip::new(BatchId::default());
    for number in peers {
        gossip.on_connected(peer(number), source(number));
    }
    gossip
}

fn due_messages(gossip: &mut TxGossip, now: Instant) -> Vec<OutgoingMessage> {
    std::iter::from_fn(|| gossip.next_message(now)).collect()
}

/// The batch of a message, and the ids in it.
fn batch(outgoing: &OutgoingMessage) -> (BatchId, Vec<TransactionId>) {
    let TxMessage::Transactions {
        batch,
        transactions,
    } = &outgoing.message
    else {
        panic!("not a batch: {:?}", outgoing.message);
    };
    (*batch, transactions.iter().map(Transaction::id).collect())
}

fn ids(transactions: &[PoolTransaction]) -> Vec<TransactionId> {
    transactions.iter().map(PoolTransaction::id).collect()
}

fn ack(batch: BatchId, retryable: &[usize]) -> TxMessage {
    let retryable = BatchIndex::all().filter(|index| retryable.contains(&index.get()));
    let retryable = List::new(retryable.collect()).unwrap();
    let batches = List::new(vec![BatchAck { batch, retryable }]).unwrap();
    TxMessage::Ack { batches }
}

fn announce(transactions: &[PoolTransaction]) -> TxMessage {
    let ids = transactions.iter().map(|one| one.signed_id().into());
    let ids = List::new(ids.collect()).unwrap();
    TxMessage::Announce { ids }
}

#[allow(clippy::disallowed_methods, reason = "only differences count")]
fn start() -> Instant {
    Instant::now()
}

#[test]
fn local_transactions_are_sent_to_all_peers_in_order_and_once() {
    let (mut gossip, now) = (gossip(1..3), start());
    let transactions = pending(0..5);
    gossip.on_ready(ready(&transactions, None), now);
    let sent = due_messages(&mut gossip, now);
    assert_eq!(sent.len(), 1);
    assert_eq!(sent[0].to, [peer(1), peer(2)]);
    assert_eq!(batch(&sent[0]).1, ids(&transactions));
}

#[test]
fn transactions_that_left_the_mempool_are_not_sent() {
    let (mut gossip, now) = (gossip(1..2), start());
    let mut transactions = pending(0..5);
    gossip.on_ready(ready(&transactions, None), now);
    transactions.remove(2);
    transactions.remove(0);
    assert_eq!(
        batch(&due_messages(&mut gossip, now)[0]).1,
        ids(&transactions)
    );
}

#[test]
fn peer_without_acknowledgements_gets_no_more_than_the_limit_and_delays_no_other() {
    let (mut gossip, now) = (gossip(1..3), start());
    let transactions = pending(0..10_000);
    gossip.on_ready(ready(&transactions, None), now);
    let (mut counts, mut bytes) = ([0, 0], 0);
    while let Some(outgoing) = gossip.next_message(now) {
        let (id, sent) = batch(&outgoing);
        if outgoing.to.contains(&peer(1)) {
            counts[0] += sent.len();
            bytes += sent.len() as u64 * transactions[0].bytes().get();
        }
        if outgoing.to.contains(&peer(2)) {
            counts[1] += sent.len();
            gossip.on_message(peer(2), ack(id, &[]), now);
        }
    }
    assert_eq!(counts[1], transactions.len());
    let longest = IN_FLIGHT_BYTES_MAX + BATCH_BYTES_MAX as u64 + transactions[0].bytes().get();
    assert!(counts[0] > 0 && bytes <= longest, "{bytes}");
}

#[test]
fn retryable_transactions_are_sent_again_a_limited_number_of_times() {
    let (mut gossip, mut now) = (gossip(1..2), start());
    let transactions = pending(0..9);
    gossip.on_ready(ready(&transactions, None), now);
    let (first, _) = batch(&due_messages(&mut gossip, now)[0]);
    gossip.on_message(peer(1), ack(first, &[1, 4]), now);
    assert_eq!(due_messages(&mut gossip, now), [], "not at once");
    let mut attempts = 1;
    loop {
        now += RETRY_INTERVAL;
        let sent = due_messages(&mut gossip, now);
        let Some(again) = sent.first() else {
            break;
        };
        let (id, sent) = batch(again);
        assert_eq!(sent, [transactions[1].id(), transactions[4].id()]);
        gossip.on_message(peer(1), ack(id, &[0, 1]), now);
        attempts += 1;
    }
    assert_eq!(attempts, ATTEMPT_COUNT_MAX);
}

#[test]
fn acknowledgement_of_an_earlier_process_is_ignored() {
    let (mut gossip, now) = (gossip(1..2), start());
    let transactions = pending(0..1);
    gossip.on_ready(ready(&transactions, None), now);
    due_messages(&mut gossip, now);
    gossip.on_message(peer(1), ack(BatchId::new(77), &[]), now);
    assert_eq!(gossip.peers[&peer(1)].in_flight.len(), 1);
}

#[test]
fn pending_transactions_are_announced_to_peers_that_lack_them() {
    let (mut gossip, now) = (gossip(1..4), start());
    let transactions = pending(0..3);
    gossip.on_message(peer(2), announce(&transactions), now);
    gossip.on_ready(ready(&transactions, Some(source(1))), now);
    let later = now + ANNOUNCE_DELAY;
    let announced: Vec<_> = due_messages(&mut gossip, later)
        .into_iter()
        .filter(|outgoing| matches!(outgoing.message, TxMessage::Announce { .. }))
        .collect();
    let expected = OutgoingMessage {
        to: vec![peer(3)],
        message: announce(&transactions),
    };
    assert_eq!(announced, [expected]);
    // A peer that requests the transactions gets them once.
    let TxMessage::Announce { ids: known } = announce(&transactions) else {
        unreachable!()
    };
    let request = TxMessage::Request { ids: known };
    gossip.on_message(peer(3), request.clone(), later);
    assert_eq!(
        batch(&due_messages(&mut gossip, later)[0]).1,
        ids(&transactions)
    );
    gossip.on_message(peer(3), request, later);
    assert_eq!(due_messages(&mut gossip, later), []);
}

#[test]
fn transactions_in_a_block_are_not_announced() {
    let (mut gossip, now) = (gossip(1..3), start());
    let transactions = pending(0..3);
    gossip.on_ready(ready(&transactions, Some(source(1))), now);
    drop(transactions);
    assert_eq!(due_messages(&mut gossip, now + ANNOUNCE_DELAY), []);
}

#[test]
fn false_announcement_costs_a_timeout() {
    let (mut gossip, now) = (gossip(1..3), start());
    let transactions = pending(0..1);
    for number in 1..3 {
        gossip.on_message(peer(number), announce(&transactions), now);
    }
    let asked = due_messages(&mut gossip, now);
    assert_eq!((asked.len(), &asked[0].to), (1, &vec![peer(1)]));
    let asked = due_messages(&mut gossip, now + REQUEST_TIMEOUT);
    assert_eq!((asked.len(), &asked[0].to), (1, &vec![peer(2)]));
    assert!(matches!(asked[0].message, TxMessage::Request { .. }));
}

#[test]
fn endless_announcements_without_a_response_do_not_overflow() {
    let (mut gossip, mut now) = (gossip(1..3), start());
    let transactions = pending(0..1);
    for _ in 0..2 * usize::BITS {
        for number in 1..3 {
            gossip.on_message(peer(number), announce(&transactions), now);
        }
        now += REQUEST_TIMEOUT;
        assert!(!due_messages(&mut gossip, now).is_empty());
    }
}

#[test]
fn batches_beyond_the_limit_are_dropped() {
    let (mut gossip, now) = (gossip(1..2), start());
    let mut submitted = 0;
    for number in 0..2 * IN_FLIGHT_COUNT_MAX as u64 {
        let message = TxMessage::Transactions {
            batch: BatchId::new(number),
            transactions: List::new(vec![transfer(number)]).unwrap(),
        };
        submitted += usize::from(gossip.on_message(peer(1), message, now).is_some());
    }
    assert_eq!(submitted, IN_FLIGHT_COUNT_MAX);
}

#[test]
fn rejected_transactions_delay_the_acknowledgement_and_the_next_batches() {
    let (mut gossip, now) = (gossip(1..2), start());
    let send = |gossip: &mut TxGossip, number| {
        let message = TxMessage::Transactions {
            batch: BatchId::new(number),
            transactions: List::new(vec![transfer(number)]).unwrap(),
        };
        gossip.on_message(peer(1), message, now)
    };
    let rejected_count = 1_000;
    for number in 0..IN_FLIGHT_COUNT_MAX as u64 {
        let submission = send(&mut gossip, number).unwrap();
        gossip.on_submitted(peer(1), submission.batch, Vec::new(), rejected_count, now);
    }
    let penalty = REJECTION_PENALTY * rejected_count * u32::try_from(IN_FLIGHT_COUNT_MAX).unwrap();
    assert_eq!(
        due_messages(&mut gossip, now + penalty.saturating_sub(ACK_DELAY)),
        []
    );
    assert_eq!(send(&mut gossip, 900), None);
    assert_eq!(due_messages(&mut gossip, now + penalty).len(), 1);
    assert!(send(&mut gossip, 901).is_some());
}

#[test]
fn transaction_that_becomes_ready_again_is_not_sent_again() {
    let (mut gossip, now) = (gossip(1..2), start());
    let transactions = pending(0..3);
    gossip.on_ready(ready(&transactions, None), now);
    assert_eq!(due_messages(&mut gossip, now).len(), 1);
    gossip.on_ready(ready(&transactions[1..], None), now);
    assert_eq!(due_messages(&mut gossip, now), []);
}

#[test]
fn frequent_rejections_do_not_postpone_a_retry() {
    let (mut gossip, now) = (gossip(1..2), start());
    let transactions = pending(0..2);
    gossip.on_ready(ready(&transactions[..1], None), now);
    let first = batch(&due_messages(&mut gossip, now)[0]).0;
    gossip.on_ready(ready(&transactions[1..], None), now);
    let second = batch(&due_messages(&mut gossip, now)[0]).0;
    gossip.on_message(peer(1), ack(first, &[0]), now);
    let later = now + RETRY_INTERVAL / 2;
    gossip.on_message(peer(1), ack(second, &[0]), later);
    let sent = due_messages(&mut gossip, now + RETRY_INTERVAL);
    assert_eq!(batch(&sent[0]).1, ids(&transactions));
}

/// Several nodes in a network that loses messages.
struct Network {
    nodes: Vec<TxGossip>,
    /// Pending transactions of each node.
    pools: Vec<BTreeMap<TransactionId, PoolTransaction>>,
    links: BTreeSet<(usize, usize)>,
    received: usize,
    now: Instant,
    random: u64,
}

impl Network {
    fn new(seed: u64, count: usize, is_linked: impl Fn(usize, usize) -> bool) -> Self {
        let mut network = Self {
            nodes: (0..count).map(|_| gossip(0..0)).collect(),
            pools: vec![BTreeMap::new(); count],
            links: BTreeSet::new(),
            received: 0,
            now: start(),
            random: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1,
        };
        for one in 0..count {
            for other in (0..count).filter(|other| *other != one) {
                if is_linked(one.min(other), one.max(other)) {
                    network.links.insert((one, other));
                    network.connect(one, other);
                }
            }
        }
        network
    }

    fn connect(&mut self, one: usize, other: usize) {
        let number = u8::try_from(other).unwrap();
        self.nodes[one].on_connected(peer(number), source(number));
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.random ^= self.random << 13;
        self.random ^= self.random >> 7;
        self.random ^= self.random << 17;
        self.random % bound
    }

    /// Delivers all messages, except a random share of this many percent.
    fn step(&mut self, loss_percent: u64) {
        let mut messages = Vec::new();
        for (from, node) in self.nodes.iter_mut().enumerate() {
            while let Some(outgoing) = node.next_message(self.now) {
                messages.push((from, outgoing));
            }
        }
        let mut submissions = Vec::new();
        for (from, OutgoingMessage { to, message }) in messages {
            for to in to {
                if self.below(100) >= loss_percent {
                    let from = peer(u8::try_from(from).unwrap());
                    let to = usize::from(to.get().as_bytes()[0]);
                    let submission = self.nodes[to].on_message(from, message.clone(), self.now);
                    submissions.extend(submission.map(|submission| (to, submission)));
                }
            }
        }
        for (to, submission) in submissions {
            let (node, pool) = (&mut self.nodes[to], &mut self.pools[to]);
            let from_source = source(submission.from.get().as_bytes()[0]);
            for transaction in submission.transactions {
                self.received += 1;
                let checked = PoolTransaction::from_block(transaction);
                if pool.insert(checked.id(), checked.clone()).is_none() {
                    node.on_ready(ready(&[checked], Some(from_source)), self.now);
                }
            }
            node.on_submitted(submission.from, submission.batch, Vec::new(), 0, self.now);
        }
        self.now += Duration::from_millis(10);
    }

    fn submit(&mut self, at: usize, transactions: &[PoolTransaction]) {
        let pairs = transactions.iter().map(|one| (one.id(), one.clone()));
        self.pools[at].extend(pairs);
        self.nodes[at].on_ready(ready(transactions, None), self.now);
    }

    fn run_until_propagated(&mut self, count: usize, loss_percent: u64) {
        for step in 0..12_000 {
            if self.pools.iter().all(|pool| pool.len() == count) {
                return;
            }
            if step % 100 == 99 {
                for (node, pool) in self.nodes.iter_mut().zip(&self.pools) {
                    let overdue: Vec<PoolTransaction> = pool.values().cloned().collect();
                    node.on_overdue(&overdue, self.now);
                }
            }
            // After some time, no more messages are lost.
            self.step(if step < 1_000 { loss_percent } else { 0 });
        }
        let counts: Vec<usize> = self.pools.iter().map(BTreeMap::len).collect();
        panic!("some nodes lack transactions; expected {count}: {counts:?}");
    }
}

#[test]
fn connected_validators_receive_each_transaction_once() {
    let mut network = Network::new(1, 4, |_, _| true);
    let transactions = pending(0..4_000);
    for (at, own) in transactions.chunks(1_000).enumerate() {
        for portion in own.chunks(100) {
            network.submit(at, portion);
            network.step(0);
        }
    }
    network.run_until_propagated(4_000, 0);
    assert_eq!(network.received, 3 * 4_000);
}

#[test]
fn transactions_reach_all_nodes_of_sparse_networks_despite_message_loss() {
    for seed in 0..60 {
        let count = 3 + usize::try_from(seed % 9).unwrap();
        // A ring with some chords.
        let is_linked = |one: usize, other: usize| {
            let distance = other - one;
            distance == 1
                || distance == count - 1
                || (one * 7 + other * 3 + count).is_multiple_of(5)
        };
        let mut network = Network::new(seed, count, is_linked);
        let transactions = pending(0..200);
        for (number, portion) in transactions.chunks(20).enumerate() {
            network.submit(number % count, portion);
            network.step(20);
        }
        network.run_until_propagated(200, if seed % 2 == 0 { 0 } else { 20 });
        if seed % 2 == 0 {
            let unique = 200 * (count - 1);
            assert!(
                network.received <= unique * 3 / 2,
                "{} of {unique}",
                network.received
            );
        }
    }
}

#[test]
fn reconnected_peer_gets_all_pending_transactions() {
    let (mut gossip, now) = (gossip(1..2), start());
    let transactions = pending(0..3);
    gossip.on_ready(ready(&transactions, None), now);
    due_messages(&mut gossip, now);
    gossip.on_disconnected(peer(1));
    gossip.on_connected(peer(1), source(1));
    assert_eq!(
        batch(&due_messages(&mut gossip, now)[0]).1,
        ids(&transactions)
    );
}

#[test]
fn acknowledgement_is_immediate_once_many_transactions_are_unacknowledged() {
    let (mut gossip, now) = (gossip(1..2), start());
    let full = BATCH_TRANSACTION_COUNT_MAX as u64;
    for (nonces, ack_count) in [(0..full - 1, 0), (full - 1..full, 1), (full..full + 1, 0)] {
        let batch = BatchId::new(nonces.end);
        let transactions = List::new(nonces.map(transfer).collect()).unwrap();
        gossip.on_message(
            peer(1),
            TxMessage::Transactions {
                batch,
                transactions,
            },
            now,
        );
        gossip.on_submitted(peer(1), batch, Vec::new(), 0, now);
        assert_eq!(due_messages(&mut gossip, now).len(), ack_count);
    }
}

#[test]
fn acknowledgements_are_sent_together() {
    let (mut gossip, now) = (gossip(1..2), start());
    let batches = [1, 2, 3].map(BatchId::new);
    for (batch, nonce) in batches.into_iter().zip(0..) {
        let transactions = List::new(vec![transfer(nonce)]).unwrap();
        let message = TxMessage::Transactions {
            batch,
            transactions,
        };
        let submission = gossip.on_message(peer(1), message, now).unwrap();
        gossip.on_submitted(peer(1), submission.batch, Vec::new(), 0, now);
    }
    assert_eq!(due_messages(&mut gossip, now), []);
    let sent = due_messages(&mut gossip, now + ACK_DELAY);
    let [OutgoingMessage { message, .. }] = &sent[..] else {
        panic!("{sent:?}");
    };
    let TxMessage::Ack { batches: acks } = message else {
        panic!("{message:?}");
    };
    assert!(acks.iter().map(|ack| ack.batch).eq(batches));
}

#[test]
fn many_announcements_of_one_peer_do_not_block_those_of_others() {
    let (mut gossip, now) = (gossip(1..3), start());
    let count = REQUESTED_COUNT_MAX as u64;
    gossip.on_message(peer(1), announce(&pending(1..2 * count)), now);
    assert_eq!(gossip.requested.len(), REQUESTED_COUNT_MAX);
    let others = announce(&pending(0..1));
    gossip.on_message(peer(2), others, now);
    let sent = due_messages(&mut gossip, now);
    assert_eq!(sent.last().unwrap().to, [peer(2)]);
}

#[test]
fn transaction_is_requested_from_more_peers_after_each_timeout() {
    let (mut gossip, now) = (gossip(1..9), start());
    let transactions = pending(0..1);
    for number in [1, 1, 1, 2, 2, 3, 4, 5] {
        gossip.on_message(peer(number), announce(&transactions), now);
    }
    for (timeouts, expected) in (0..).zip([&[1][..], &[2], &[3, 4], &[5], &[]]) {
        let sent = due_messages(&mut gossip, now + REQUEST_TIMEOUT * timeouts);
        let asked: BTreeSet<PeerId> = sent.into_iter().flat_map(|one| one.to).collect();
        assert_eq!(asked, expected.iter().map(|one| peer(*one)).collect());
    }
}

#[test]
fn result_for_an_earlier_connection_is_ignored() {
    let now = start();
    let mut gossip = gossip(1..2);
    let message = |id| TxMessage::Transactions {
        batch: BatchId::new(id),
        transactions: List::new(vec![transfer(id)]).unwrap(),
    };
    let first = gossip.on_message(peer(1), message(1), now).unwrap();
    gossip.on_disconnected(peer(1));
    gossip.on_connected(peer(1), source(2));
    let second = gossip.on_message(peer(1), message(2), now).unwrap();
    gossip.on_submitted(peer(1), first.batch, Vec::new(), 0, now);
    gossip.on_submitted(peer(1), second.batch, Vec::new(), 0, now);
    let sent = due_messages(&mut gossip, now + Duration::from_secs(1));
    let [
        OutgoingMessage {
            message: TxMessage::Ack { batches },
            ..
        },
    ] = &sent[..]
    else {
        panic!("one acknowledgement: {sent:?}");
    };
    let acknowledged: Vec<BatchId> = batches.iter().map(|ack| ack.batch).collect();
    assert_eq!(acknowledged, [second.batch]);
}
