//! Queues of unverified transactions, one per source.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use pyralog_primitives::{ByteCount, ShortId, SignedTransactionId};

use super::{Source, Suspects};
use crate::mempool::batch::{Batch, Group, QueuedTransaction, SignatureCheck};
use crate::mempool::key::Lookup;
use crate::mempool::pool::Mempool;
use crate::mempool::pool_transaction::PoolTransaction;

/// Maximum size of one source's transactions, queued and in batches, as counted by
/// [`super::PoolTransaction::weight`]. Too low: the largest transaction does not fit. Too
/// high: all sources together need more memory.
pub const SOURCE_BYTES_MAX: ByteCount = ByteCount::new(1024 * 1024);

/// Maximum queued bytes per peer. Too low, below the gossip window: honest peers retransmit.
pub const PEER_BYTES_MAX: ByteCount = ByteCount::new(8 * 1024 * 1024);

/// Number of transactions of peers that a batch takes for each one of a client, while both wait. Too low: an
/// overloaded node accepts new transactions while it lacks those of the next block, which it then fetches and
/// verifies twice. Too high: a flooding peer leaves little for clients.
pub const PEER_WEIGHT: usize = 7;

/// Maximum number of sources with queued transactions. Too low, below the number of peers
/// and clients: some sources get no queue. Too high: more memory, at most this number
/// times [`PEER_BYTES_MAX`].
pub const SOURCE_COUNT_MAX: usize = 256;

/// Maximum number of sources recorded for one transaction besides the first. Too low:
/// this many forging sources can delay an honest one by a batch each. Too high: more
/// memory.
pub const OTHER_SOURCE_COUNT_MAX: usize = 4;

/// Maximum number of shielded transactions in a batch. Too low: batching saves little. Too high: a
/// flood of proofs delays all other transactions, because a proof costs as much as thirty signatures.
pub const PROOF_COUNT_MAX: usize = 32;

/// All source queues. A source has a queue while any of its transactions is queued or in
/// a batch.
#[derive(Clone, Debug)]
pub(super) struct SourceQueues {
    by_source: BTreeMap<Source, SourceQueue>,
    /// Sources with queued transactions, in round-robin order.
    round_robin: RoundRobin,
    /// Transactions that are queued or in a batch. No two of them have the same short id.
    known: Lookup<ShortId, KnownTransaction>,
}

/// Weighted round-robin order of sources.
#[derive(Clone, Debug, Default)]
struct RoundRobin {
    clients: VecDeque<Source>,
    peers: VecDeque<Source>,
    /// Number of turns of peers since the last turn of a client.
    peer_turns: usize,
}

impl RoundRobin {
    fn pop_front(&mut self) -> Option<Source> {
        let is_peers_turn = self.clients.is_empty() || self.peer_turns < PEER_WEIGHT;
        if is_peers_turn && let Some(peer) = self.peers.pop_front() {
            self.peer_turns = self.peer_turns.saturating_add(1);
            return Some(peer);
        }
        self.peer_turns = 0;
        self.clients.pop_front()
    }

    fn queue_mut(&mut self, source: Source) -> &mut VecDeque<Source> {
        if source.is_peer() {
            &mut self.peers
        } else {
            &mut self.clients
        }
    }
}

#[derive(Clone, Debug, Default)]
struct SourceQueue {
    waiting: VecDeque<QueuedTransaction>,
    /// Size of the transactions that are queued or in batches.
    bytes: u64,
}

#[derive(Clone, Debug)]
struct KnownTransaction {
    transaction: PoolTransaction,
    /// Further sources that submitted the transaction.
    other_sources: Vec<Source>,
}

/// Data recorded for a transaction that has left the queue.
#[derive(Debug)]
pub(super) struct ReleasedTransaction {
    pub(super) other_sources: Vec<Source>,
}

impl SourceQueues {
    pub(super) fn new() -> Self {
        Self {
            by_source: BTreeMap::new(),
            round_robin: RoundRobin::default(),
            known: Lookup::new(),
        }
    }

    /// Reports whether the source's queue is full even for the smallest transaction.
    pub(super) fn is_full(&self, source: Source) -> bool {
        match self.by_source.get(&source) {
            Some(line) => line.bytes >= bytes_max(source),
            None => self.by_source.len() >= SOURCE_COUNT_MAX,
        }
    }

    pub(super) fn waiting_count(&self, is_counted: impl Fn(Source) -> bool) -> usize {
        let queues = self.by_source.iter();
        let counted = queues.filter(|(source, _)| is_counted(**source));
        counted.map(|(_, queue)| queue.waiting.len()).sum()
    }

    /// Returns an unverified transaction that is queued or in a batch.
    pub(super) fn get(&self, id: ShortId) -> Option<&PoolTransaction> {
        Some(&self.known.get(&id)?.transaction)
    }

    /// Records a further source of a known transaction. Returns `None` if the transaction
    /// is not queued, `Some(false)` if there is no capacity for another source, or if another
    /// queued transaction has the same short id.
    pub(super) fn add_source(&mut self, source: Source, id: &SignedTransactionId) -> Option<bool> {
        let known = self.known.get_mut(&(*id).into())?;
        if known.transaction.signed_id() != *id {
            return Some(false);
        }
        let vouchers = &mut known.other_sources;
        if vouchers.contains(&source) {
            return Some(true);
        }
        let has_room = vouchers.len() < OTHER_SOURCE_COUNT_MAX;
        if has_room {
            vouchers.push(source);
        }
        Some(has_room)
    }

    /// Appends a transaction to the source's queue. Returns `false` if the queue is full.
    pub(super) fn push(&mut self, source: Source, waiting: QueuedTransaction) -> bool {
        let weight = weight(&waiting);
        let bytes = self.by_source.get(&source).map_or(0, |line| line.bytes);
        if bytes + weight > bytes_max(source) {
            return false;
        }
        self.enqueue(source, waiting, Vec::new());
        true
    }

    fn enqueue(&mut self, source: Source, waiting: QueuedTransaction, vouchers: Vec<Source>) {
        let transaction = waiting.transaction.pool_transaction().clone();
        let id = transaction.signed_id().into();
        let known = KnownTransaction {
            transaction,
            other_sources: vouchers,
        };
        self.known.insert(id, known);
        let line = self.by_source.entry(source).or_default();
        if line.waiting.is_empty() {
            self.round_robin.queue_mut(source).push_back(source);
        }
        line.bytes += weight(&waiting);
        line.waiting.push_back(waiting);
    }

    /// Removes the next batch. Transactions that the pool already knows need no
    /// verification.
    pub(super) fn take_batch(
        &mut self,
        count_max: usize,
        suspects: &Suspects,
        pool: &Mempool,
    ) -> Batch {
        let mut groups: BTreeMap<Source, Vec<QueuedTransaction>> = BTreeMap::new();
        let (mut proof_count, mut deferred) = (0, Vec::new());
        for _ in 0..count_max {
            let mut next = self.round_robin.pop_front();
            while proof_count == PROOF_COUNT_MAX
                && next.is_some_and(|source| self.is_next_shielded(source))
            {
                deferred.extend(next);
                next = self.round_robin.pop_front();
            }
            let Some((source, mut waiting)) = next.and_then(|source| self.pop(source)) else {
                break;
            };
            proof_count += usize::from(waiting.is_shielded());
            if pool.is_known(&waiting.transaction.pool_transaction().id()) {
                waiting.signature = SignatureCheck::NotNeeded;
            }
            groups.entry(source).or_default().push(waiting);
        }
        // The deferred sources come first in the next batch.
        for source in deferred.into_iter().rev() {
            self.round_robin.queue_mut(source).push_front(source);
        }
        let group = |(source, waiting)| Group {
            source,
            is_suspect: suspects.get(&source).is_some(),
            waiting,
        };
        Batch {
            groups: groups.into_iter().map(group).collect(),
            statements: Arc::clone(&pool.statements),
        }
    }

    fn is_next_shielded(&self, source: Source) -> bool {
        let next = self
            .by_source
            .get(&source)
            .and_then(|line| line.waiting.front());
        next.is_some_and(QueuedTransaction::is_shielded)
    }

    /// Removes the next transaction of the source whose turn it is.
    fn pop(&mut self, source: Source) -> Option<(Source, QueuedTransaction)> {
        let line = self.by_source.get_mut(&source)?;
        let waiting = line.waiting.pop_front()?;
        if !line.waiting.is_empty() {
            self.round_robin.queue_mut(source).push_back(source);
        }
        Some((source, waiting))
    }

    /// Releases the space of a transaction that was in a batch.
    pub(super) fn release(
        &mut self,
        source: Source,
        waiting: &QueuedTransaction,
    ) -> ReleasedTransaction {
        if let Some(line) = self.by_source.get_mut(&source) {
            line.bytes = line.bytes.saturating_sub(weight(waiting));
            if line.bytes == 0 {
                self.by_source.remove(&source);
            }
        }
        let signed_id = waiting.transaction.pool_transaction().signed_id();
        let known = self.known.remove(&signed_id.into());
        ReleasedTransaction {
            other_sources: known.map(|known| known.other_sources).unwrap_or_default(),
        }
    }

    /// Queues a transaction again for the next source that submitted it. The total size
    /// of all queues does not grow.
    pub(super) fn requeue(&mut self, waiting: QueuedTransaction, release: ReleasedTransaction) {
        let mut vouchers = release.other_sources.into_iter();
        if let Some(next) = vouchers.next() {
            self.enqueue(next, waiting, vouchers.collect());
        }
    }
}

const fn bytes_max(source: Source) -> u64 {
    if source.is_peer() {
        PEER_BYTES_MAX
    } else {
        SOURCE_BYTES_MAX
    }
    .get()
}

fn weight(waiting: &QueuedTransaction) -> u64 {
    waiting.transaction.pool_transaction().weight().get()
}
