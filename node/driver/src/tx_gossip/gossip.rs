//! The transaction gossip state machine.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use pyralog_chain::mempool::{PoolTransaction, Source};
use pyralog_p2p::PeerId;
use pyralog_primitives::ShortId;
use pyralog_primitives::codec::List;
use pyralog_primitives::transaction::Transaction;

use crate::tx_gossip::message::{
    BATCH_TRANSACTION_COUNT_MAX, BatchAck, BatchId, BatchIndex, IDS_COUNT_MAX, IN_FLIGHT_COUNT_MAX,
    OutgoingMessage, Submission, TxMessage,
};
use crate::tx_gossip::outbox::{BatchBuilder, Outbox, Position, QueuedTransaction};
use crate::tx_gossip::recent::RecentIds;

/// Number of unacknowledged bytes at which a peer gets no further batch. Too low: a peer with
/// a high latency waits for each batch. Too high: transactions are in a block before the
/// peer reads them.
pub const IN_FLIGHT_BYTES_MAX: u64 = 512 * 1024;
/// Maximum number of attempts to send a transaction to a peer that asks for a retry.
pub const ATTEMPT_COUNT_MAX: u32 = 16;
/// Delay before a retryable transaction is sent again. Too low: the mempool of the peer is
/// still full. Too high: the blocks of the peer lack the transaction.
const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// Timeout after which an unacknowledged batch is sent again. Too low: more load for a busy
/// peer. Too high: lost transactions arrive late.
const ACK_TIMEOUT: Duration = Duration::from_secs(10);
/// Delay of a peer's next acknowledgement for each rejected transaction. The node has
/// verified its signature in vain, at no other cost for the sender. Too low: peers keep the
/// mempool busy with payments from empty accounts. Too high: an honest peer is slowed down
/// if its transactions reach this node in a block first.
const REJECTION_PENALTY: Duration = Duration::from_micros(500);
/// Delay of acknowledgements, so that several fit into one message. Too low: more packets.
/// Too high: more batches are in flight.
const ACK_DELAY: Duration = Duration::from_millis(100);
/// Delay before a received transaction is announced. Too low: transactions are announced
/// although the next block contains them. Too high: they reach proposers that are several
/// hops away late.
const ANNOUNCE_DELAY: Duration = Duration::from_millis(150);
/// Timeout after which an announced transaction is requested from another peer.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// Maximum number of open requests for transactions that one peer announced. Too low: fewer
/// transactions are fetched at the same time. Too high: false announcements take memory.
const REQUESTED_COUNT_MAX: usize = 2_048;
/// Maximum number of alternative peers for a requested transaction. Too low: peers with false
/// announcements prevent the node from getting it. Too high: after a timeout, the node
/// receives it more often.
const ANNOUNCER_COUNT_MAX: usize = 16;
/// Number of recent ids that the node does not request. Too low: it requests transactions
/// again that have just been included in a block.
const SEEN_COUNT_MAX: usize = 131_072;
/// Minimum time for which these ids are stored. Too high: a transaction that the mempool has
/// evicted is requested again late.
const SEEN_DURATION: Duration = Duration::from_secs(30);
/// Number of recent ids that a peer knows, so that they are not announced to it.
const KNOWN_COUNT_MAX: usize = 8_192;

/// A transaction that the mempool could include in a block.
#[derive(Clone, Debug)]
pub struct ReadyTransaction {
    /// The transaction.
    pub transaction: PoolTransaction,
    /// Peer that sent it; `None` if a client submitted it to this node.
    pub from: Option<Source>,
}

/// Transaction gossip with all peers. See the [module](super).
#[derive(Debug)]
pub struct TxGossip {
    /// Ready transactions, in order.
    outbox: Outbox,
    peers: BTreeMap<PeerId, Peer>,
    /// Ids of transactions that peers sent or clients submitted.
    seen: RecentIds,
    /// Time at which the older half of `seen` is removed.
    seen_until: Option<Instant>,
    /// Announced transactions that were requested.
    requested: BTreeMap<ShortId, PendingRequest>,
    /// Pending announcements, ordered by time.
    announcements: VecDeque<PendingAnnouncement>,
    last_batch: BatchId,
    /// Time of the next check for requests that have timed out.
    retry_at: Option<Instant>,
}

/// A scheduled announcement. It is dropped if the transaction is no longer pending.
#[derive(Clone, Copy, Debug)]
struct PendingAnnouncement {
    id: ShortId,
    /// Peer that sent the transaction.
    from: Option<Source>,
    due: Instant,
}

#[derive(Debug)]
struct PendingRequest {
    /// Peer that announced it first. The request counts against its limit.
    first_announcer: PeerId,
    retry_at: Instant,
    /// Other peers that announced it and got no request yet.
    other_announcers: VecDeque<PeerId>,
    /// Number of them that get a request after the next timeout; doubles each time.
    next_request_count: usize,
}

/// State of a peer.
#[derive(Debug)]
struct Peer {
    source: Source,
    /// First position in the outbox that was not sent to the peer.
    next_position: Position,
    /// Time at which new transactions may be sent again.
    send_new_at: Option<Instant>,
    in_flight: VecDeque<InFlightBatch>,
    in_flight_bytes: u64,
    /// Transactions that it requested, or that should be sent again.
    queue: VecDeque<QueuedTransaction>,
    /// Time at which the queue may be sent.
    send_queue_at: Option<Instant>,
    /// Ids that the peer announced, sent or requested.
    known_ids: RecentIds,
    /// Its batches that the mempool has not processed yet.
    submitted: BTreeSet<BatchId>,
    /// Time until which acknowledgements are delayed because of rejected transactions.
    penalized_until: Option<Instant>,
    /// Announcements and requests to send.
    outgoing: Vec<TxMessage>,
    /// Acknowledgements to send.
    acks: Vec<BatchAck>,
    /// Number of transactions received from the peer since the last acknowledgement was sent.
    received_count: usize,
    /// Time at which the acknowledgements are sent.
    send_acks_at: Option<Instant>,
}

/// An unacknowledged batch.
#[derive(Clone, Debug)]
struct InFlightBatch {
    id: BatchId,
    sent: Vec<QueuedTransaction>,
    bytes: u64,
    timeout_at: Instant,
}

impl TxGossip {
    /// Creates a state machine whose first batch has the id after `last_batch`. Ids of an
    /// earlier process must not be reused.
    pub fn new(last_batch: BatchId) -> Self {
        Self {
            outbox: Outbox::default(),
            peers: BTreeMap::new(),
            seen: RecentIds::new(SEEN_COUNT_MAX),
            seen_until: None,
            requested: BTreeMap::new(),
            announcements: VecDeque::new(),
            last_batch,
            retry_at: None,
        }
    }

    /// Adds a peer. `source` identifies its transactions in the mempool.
    pub fn on_connected(&mut self, peer: PeerId, source: Source) {
        let peer_state = Peer {
            source,
            next_position: self.outbox.first_position,
            send_new_at: None,
            in_flight: VecDeque::new(),
            in_flight_bytes: 0,
            queue: VecDeque::new(),
            send_queue_at: None,
            known_ids: RecentIds::new(KNOWN_COUNT_MAX),
            submitted: BTreeSet::new(),
            penalized_until: None,
            outgoing: Vec::new(),
            acks: Vec::new(),
            received_count: 0,
            send_acks_at: None,
        };
        self.peers.insert(peer, peer_state);
    }

    /// Removes a peer.
    pub fn on_disconnected(&mut self, peer: PeerId) {
        self.peers.remove(&peer);
    }

    /// Adds transactions that have become ready, in the order in which to send them.
    pub fn on_ready(&mut self, ready: Vec<ReadyTransaction>, now: Instant) {
        for ReadyTransaction { transaction, from } in ready {
            let id = transaction.signed_id().into();
            // If its predecessor was replaced, a transaction becomes ready again.
            if self.outbox.is_pending(id) {
                continue;
            }
            self.seen.insert(id);
            self.requested.remove(&id);
            self.outbox.push(id, &transaction, from.is_none());
            if from.is_some() {
                self.schedule_announcement(id, from, now);
            }
        }
    }

    /// Announces transactions again that should be in a block by now: the next proposer may
    /// have lost them.
    pub fn on_overdue(&mut self, transactions: &[PoolTransaction], now: Instant) {
        for transaction in transactions {
            let id = transaction.signed_id().into();
            if !self.outbox.positions.contains_key(&id) {
                self.outbox.push(id, transaction, false);
            }
            for peer in self.peers.values_mut() {
                peer.known_ids.remove(id);
            }
            self.schedule_announcement(id, None, now);
        }
    }

    fn schedule_announcement(&mut self, id: ShortId, from: Option<Source>, now: Instant) {
        let due = now + ANNOUNCE_DELAY;
        self.announcements
            .push_back(PendingAnnouncement { id, from, due });
    }

    /// Handles a message. Returns the batch to submit to the mempool, if it contains one.
    pub fn on_message(
        &mut self,
        from: PeerId,
        message: TxMessage,
        now: Instant,
    ) -> Option<Submission> {
        match message {
            TxMessage::Transactions {
                batch,
                transactions,
            } => return self.on_transactions(from, batch, transactions.into_vec()),
            TxMessage::Ack { batches } => {
                for BatchAck { batch, retryable } in batches.iter() {
                    self.on_ack(from, *batch, retryable, now);
                }
            }
            TxMessage::Announce { ids } => self.on_announced(from, &ids, now),
            TxMessage::Request { ids } => self.on_request(from, &ids),
        }
        None
    }

    fn on_transactions(
        &mut self,
        from: PeerId,
        batch: BatchId,
        transactions: Vec<Transaction>,
    ) -> Option<Submission> {
        let peer = self.peers.get_mut(&from)?;
        // Honest peers respect the limit and use each id once.
        let unacknowledged_count = peer.submitted.len() + peer.acks.len();
        if unacknowledged_count >= IN_FLIGHT_COUNT_MAX || !peer.submitted.insert(batch) {
            return None;
        }
        peer.received_count += transactions.len();
        let ids: Vec<ShortId> = transactions
            .iter()
            .map(|one| one.signed_id().into())
            .collect();
        for id in &ids {
            peer.known_ids.insert(*id);
            self.seen.insert(*id);
        }
        Some(Submission {
            from,
            batch,
            transactions,
            ids,
        })
    }

    /// Handles the result of a submission. The acknowledgement asks the peer to send
    /// `retryable` again later. Each rejected transaction delays it.
    pub fn on_submitted(
        &mut self,
        from: PeerId,
        batch: BatchId,
        retryable: Vec<(BatchIndex, ShortId)>,
        rejected_count: u32,
        now: Instant,
    ) {
        for (_, id) in &retryable {
            self.seen.remove(*id);
        }
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        if !peer.submitted.remove(&batch) {
            return; // The peer sent it on an earlier connection.
        }
        let penalized_until = peer.penalized_until.map_or(now, |until| until.max(now));
        let penalized_until = penalized_until + REJECTION_PENALTY * rejected_count;
        peer.penalized_until = Some(penalized_until);
        let retryable = retryable.into_iter().map(|(index, _)| index).collect();
        peer.acks.push(BatchAck {
            batch,
            retryable: List::new(retryable).expect("a batch has the same limit"),
        });
        // No delay if many batches or transactions are unacknowledged: the peer's window may be full.
        let is_urgent = peer.acks.len() * 2 >= IN_FLIGHT_COUNT_MAX
            || peer.received_count >= BATCH_TRANSACTION_COUNT_MAX;
        let delay = if is_urgent { Duration::ZERO } else { ACK_DELAY };
        let at = peer.send_acks_at.get_or_insert(now + delay);
        *at = (*at).min(now + delay).max(penalized_until);
    }

    fn on_ack(&mut self, from: PeerId, batch: BatchId, retryable: &[BatchIndex], now: Instant) {
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        // Acknowledgements for an earlier process match no batch.
        let Some(batch) = peer.remove_in_flight(batch) else {
            return;
        };
        let retryable: BTreeSet<BatchIndex> = retryable.iter().copied().collect();
        let retryable = retryable.iter();
        let retryable = retryable.filter_map(|index| batch.sent.get(index.get()));
        let retryable: Vec<QueuedTransaction> = retryable.copied().collect();
        let is_full = retryable.len() * 2 > batch.sent.len();
        peer.retry(&retryable, is_full, now);
    }

    fn on_announced(&mut self, from: PeerId, ids: &[ShortId], now: Instant) {
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        for id in ids {
            peer.known_ids.insert(*id);
        }
        let is_theirs = |requested: &&PendingRequest| requested.first_announcer == from;
        let open_count = self.requested.values().filter(is_theirs).count();
        let mut capacity = REQUESTED_COUNT_MAX.saturating_sub(open_count);
        let retry_at = now + REQUEST_TIMEOUT;
        let mut missing = Vec::new();
        self.forget_seen(now);
        for id in ids.iter().filter(|id| !self.seen.contains(**id)) {
            match self.requested.entry(*id) {
                Entry::Occupied(requested) => requested.into_mut().add(from),
                Entry::Vacant(slot) if capacity > 0 => {
                    capacity -= 1;
                    missing.push(*id);
                    slot.insert(PendingRequest {
                        first_announcer: from,
                        retry_at,
                        other_announcers: VecDeque::new(),
                        next_request_count: 1,
                    });
                    self.retry_at.get_or_insert(retry_at);
                }
                Entry::Vacant(_) => {}
            }
        }
        self.request(from, missing);
    }

    /// Removes old ids, because the mempool may have evicted the transactions.
    fn forget_seen(&mut self, now: Instant) {
        let until = self.seen_until.get_or_insert(now + SEEN_DURATION);
        if *until <= now {
            *until = now + SEEN_DURATION;
            self.seen.forget_older();
        }
    }

    fn request(&mut self, from: PeerId, ids: Vec<ShortId>) {
        if let Some(peer) = self.peers.get_mut(&from)
            && !ids.is_empty()
        {
            let ids = List::new(ids).expect("the requests to one peer have the same limit");
            peer.outgoing.push(TxMessage::Request { ids });
        }
    }

    fn on_request(&mut self, from: PeerId, ids: &[ShortId]) {
        let Some(peer) = self.peers.get_mut(&from) else {
            return;
        };
        for id in ids {
            // Each transaction is sent only once on request.
            if let Some(position) = self.outbox.positions.get(id)
                && peer.queue.len() < IDS_COUNT_MAX
                && !peer.known_ids.contains(*id)
            {
                peer.known_ids.insert(*id);
                peer.queue.push_back(QueuedTransaction {
                    position: *position,
                    attempts: 0,
                });
            }
        }
    }

    /// Handles a batch that did not fit into the queue of the peer. It is sent again later.
    pub fn on_send_failed(&mut self, to: PeerId, batch: BatchId, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&to)
            && let Some(batch) = peer.remove_in_flight(batch)
        {
            peer.retry(&batch.sent, true, now);
        }
    }

    /// Returns the next message to send. The caller must send it.
    pub fn next_message(&mut self, now: Instant) -> Option<OutgoingMessage> {
        self.send_due_announcements(now);
        self.retry_requests(now);
        for (peer, state) in &mut self.peers {
            if let Some(message) = state.next_control_message(now) {
                let to = vec![*peer];
                return Some(OutgoingMessage { to, message });
            }
            state.expire(now);
        }
        let peers: Vec<PeerId> = self.peers.keys().copied().collect();
        peers.into_iter().find_map(|peer| {
            let queued = self.next_queued_batch(peer, now);
            queued.or_else(|| self.next_new_batch(peer, now))
        })
    }

    /// Returns the time at which to call [`Self::next_message`] even without events.
    pub fn next_wake(&self) -> Option<Instant> {
        let end = self.outbox.end_position();
        let peers = self.peers.values().filter_map(|peer| peer.next_wake(end));
        let pending = self.announcements.front().map(|pending| pending.due);
        peers.chain(pending).chain(self.retry_at).min()
    }

    /// Sends the announcements that are due to peers that may lack the transactions.
    fn send_due_announcements(&mut self, now: Instant) {
        // Most transactions are in a block before they are due; their timers need not fire.
        let is_obsolete = |pending: &mut PendingAnnouncement| !self.outbox.is_pending(pending.id);
        while self.announcements.pop_front_if(is_obsolete).is_some() {}
        let due = self
            .announcements
            .partition_point(|pending| pending.due <= now);
        let mut due: Vec<PendingAnnouncement> = self.announcements.drain(..due).collect();
        due.retain(|pending| self.outbox.is_pending(pending.id));
        for peer in self.peers.values_mut() {
            let is_unknown = |pending: &&PendingAnnouncement| {
                pending.from != Some(peer.source) && !peer.known_ids.contains(pending.id)
            };
            let ids: Vec<ShortId> = due
                .iter()
                .filter(is_unknown)
                .map(|pending| pending.id)
                .collect();
            for ids in ids.chunks(IDS_COUNT_MAX) {
                let ids = List::new(ids.to_vec()).expect("chunks have this length");
                peer.outgoing.push(TxMessage::Announce { ids });
            }
        }
    }

    /// Requests transactions from other peers after a timeout.
    fn retry_requests(&mut self, now: Instant) {
        if self.retry_at.is_none_or(|at| at > now) {
            return;
        }
        let mut repeated: BTreeMap<PeerId, Vec<ShortId>> = BTreeMap::new();
        let seen = &self.seen;
        self.requested.retain(|id, requested| {
            if requested.retry_at > now {
                return true;
            }
            requested.retry_at = now + REQUEST_TIMEOUT;
            if requested.other_announcers.is_empty() || seen.contains(*id) {
                return false;
            }
            let count = requested
                .next_request_count
                .min(requested.other_announcers.len());
            requested.next_request_count =
                ANNOUNCER_COUNT_MAX.min(2 * requested.next_request_count);
            for other in requested.other_announcers.drain(..count) {
                repeated.entry(other).or_default().push(*id);
            }
            true
        });
        for (peer, mut ids) in repeated {
            ids.truncate(IDS_COUNT_MAX);
            self.request(peer, ids);
        }
        self.retry_at = self.requested.values().map(|one| one.retry_at).min();
    }

    /// Returns a batch from the queue of a peer.
    fn next_queued_batch(&mut self, peer: PeerId, now: Instant) -> Option<OutgoingMessage> {
        let state = self.peers.get_mut(&peer)?;
        if !state.has_capacity() || state.send_queue_at.is_some_and(|at| at > now) {
            return None;
        }
        let mut builder = BatchBuilder::default();
        while let Some(queued) = state.queue.pop_front_if(|_| builder.has_capacity()) {
            builder.push(queued, self.outbox.get(queued.position));
        }
        self.send(builder, vec![peer], now)
    }

    /// Returns a batch of new transactions for a peer, and for all peers at the same position.
    fn next_new_batch(&mut self, peer: PeerId, now: Instant) -> Option<OutgoingMessage> {
        let (end, first) = (self.outbox.end_position(), self.outbox.first_position);
        let state = self.peers.get(&peer);
        let from = state
            .filter(|state| state.can_send_new(end, now))?
            .next_position;
        let mut builder = BatchBuilder::default();
        let mut next = from.max(first);
        while next < end && builder.has_capacity() {
            let queued = QueuedTransaction {
                position: next,
                attempts: 0,
            };
            builder.push(queued, self.outbox.get_local(next));
            next += 1;
        }
        let equal = self.peers.iter_mut();
        let equal =
            equal.filter(|(_, state)| state.next_position == from && state.can_send_new(end, now));
        let to = equal.map(|(peer, state)| {
            state.next_position = next;
            *peer
        });
        let to = to.collect();
        self.send(builder, to, now)
    }

    fn send(
        &mut self,
        builder: BatchBuilder,
        to: Vec<PeerId>,
        now: Instant,
    ) -> Option<OutgoingMessage> {
        if builder.transactions.is_empty() {
            return None;
        }
        self.last_batch = self.last_batch.next();
        let batch = InFlightBatch {
            id: self.last_batch,
            sent: builder.sent,
            bytes: builder.bytes,
            timeout_at: now + ACK_TIMEOUT,
        };
        for peer in &to {
            if let Some(peer) = self.peers.get_mut(peer) {
                peer.in_flight_bytes += batch.bytes;
                peer.in_flight.push_back(batch.clone());
            }
        }
        let transactions = builder.transactions.iter();
        let transactions = transactions.map(|one| one.transaction().clone()).collect();
        let message = TxMessage::Transactions {
            batch: batch.id,
            transactions: List::new(transactions).expect("a batch has the same limit"),
        };
        Some(OutgoingMessage { to, message })
    }
}

impl PendingRequest {
    /// Adds another peer that has the transaction.
    fn add(&mut self, peer: PeerId) {
        let is_new = peer != self.first_announcer && !self.other_announcers.contains(&peer);
        if is_new && self.other_announcers.len() < ANNOUNCER_COUNT_MAX {
            self.other_announcers.push_back(peer);
        }
    }
}

impl Peer {
    /// Returns the next message without transactions.
    fn next_control_message(&mut self, now: Instant) -> Option<TxMessage> {
        let outgoing = self.outgoing.pop();
        outgoing.or_else(|| {
            self.send_acks_at.take_if(|at| *at <= now)?;
            self.received_count = 0;
            // There are never more: further batches are dropped until these are
            // acknowledged.
            let acks: Vec<BatchAck> = self.acks.drain(..).take(IN_FLIGHT_COUNT_MAX).collect();
            let batches = List::new(acks).expect("limited above");
            Some(TxMessage::Ack { batches })
        })
    }

    fn has_capacity(&self) -> bool {
        self.in_flight.len() < IN_FLIGHT_COUNT_MAX && self.in_flight_bytes < IN_FLIGHT_BYTES_MAX
    }

    fn can_send_new(&self, end: Position, now: Instant) -> bool {
        self.next_position < end
            && self.has_capacity()
            && self.send_new_at.is_none_or(|at| at <= now)
    }

    fn remove_in_flight(&mut self, id: BatchId) -> Option<InFlightBatch> {
        let index = self.in_flight.iter().position(|batch| batch.id == id)?;
        let batch = self.in_flight.remove(index)?;
        self.in_flight_bytes -= batch.bytes;
        Some(batch)
    }

    /// Schedules transactions for a retry. If the mempool of the peer is full, new ones wait
    /// too.
    fn retry(&mut self, retryable: &[QueuedTransaction], is_full: bool, now: Instant) {
        if retryable.is_empty() {
            return;
        }
        let again = retryable.iter().map(|queued| QueuedTransaction {
            attempts: queued.attempts + 1,
            ..*queued
        });
        let again = again.filter(|queued| queued.attempts < ATTEMPT_COUNT_MAX);
        let capacity = IDS_COUNT_MAX.saturating_sub(self.queue.len());
        self.queue.extend(again.take(capacity));
        let at = now + RETRY_INTERVAL;
        // Keeps an earlier time. Otherwise frequent rejections would postpone it for ever.
        if self.send_queue_at.is_none_or(|at| at <= now) {
            self.send_queue_at = Some(at);
        }
        if is_full {
            self.send_new_at = Some(at);
        }
    }

    /// Schedules batches for a retry after the acknowledgement timeout.
    fn expire(&mut self, now: Instant) {
        while let Some(batch) = self.in_flight.pop_front_if(|batch| batch.timeout_at <= now) {
            self.in_flight_bytes -= batch.bytes;
            self.retry(&batch.sent, true, now);
        }
    }

    fn next_wake(&self, end: Position) -> Option<Instant> {
        let timeout = self.in_flight.front().map(|batch| batch.timeout_at);
        let has_capacity = self.has_capacity();
        let queue = self
            .send_queue_at
            .filter(|_| has_capacity && !self.queue.is_empty());
        let next = self
            .send_new_at
            .filter(|_| has_capacity && self.next_position < end);
        let times = [timeout, queue, next, self.send_acks_at];
        times.into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests;
