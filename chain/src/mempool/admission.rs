//! Admission queue of the mempool: one queue per source, fair batches across all queues,
//! and each signature verified only once.
//!
//! Invariants:
//! - no source starves another: peers take turns, clients take turns, and the size of one
//!   queue does not limit another. While both wait, a batch takes [`PEER_WEIGHT`]
//!   peer transactions per client transaction;
//! - a source that sends forged signatures cannot suppress an honest source's transaction
//!   by submitting it first: further sources of a queued transaction are recorded, and
//!   the transaction is verified for them if the first source turns out to send
//!   forgeries;
//! - a signature found valid or forged is not verified again while the result is cached.
//!
//! The proof of a shielded transaction counts as part of its signature.

mod source_queues;

use pyralog_genesis::Parameters;
use pyralog_primitives::batch::SignatureStatus;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{ShortId, SignedTransactionId, TimestampMs, TransactionId};

use self::source_queues::{ReleasedTransaction, SourceQueues};
use super::admit::AdmissionState;
use super::batch::{Batch, QueuedTransaction, SignatureCheck, VerifiedBatch, VerifiedGroup};
use super::expiring_cache::ExpiringCache;
use super::key::IdKey;
use super::pool::Mempool;
use super::pool_transaction::{PoolTransaction, Unverified};
use super::rejection::Rejection;
use super::rules::AdmissionRules;
use super::{Accounts, Admitted};

pub use self::source_queues::{
    OTHER_SOURCE_COUNT_MAX, PEER_BYTES_MAX, PEER_WEIGHT, PROOF_COUNT_MAX, SOURCE_BYTES_MAX,
    SOURCE_COUNT_MAX,
};

/// Maximum number of cached signature results, valid or forged. Each takes about 150
/// bytes. Too low: transactions that were rejected or evicted are verified again when they are
/// resubmitted. A forging source adds one entry per batch, so it evicts few others.
pub const SIGNATURE_CACHE_COUNT_MAX: usize = 262_144;

/// Maximum number of sources remembered for sending forged signatures. Each takes about
/// 100 bytes. Too low: sources that take turns forging slow down the batches of others.
pub const SUSPECT_COUNT_MAX: usize = 4_096;

/// Source of transactions: a peer, or a client of this node. The caller assigns the
/// numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Source(u64);

impl Source {
    /// Bit that marks a peer.
    const PEER_BIT: u64 = 1 << 63;

    /// Creates the source with this number. Numbers below 2⁶³ are clients.
    pub const fn new(raw: u64) -> Self {
        Self(raw)
    }

    /// Creates the source of a peer; the highest bit of the number is ignored.
    ///
    /// Bare integer: this is a constructor, like [`Self::new`].
    pub const fn peer(number: u64) -> Self {
        Self(number | Self::PEER_BIT)
    }

    /// Reports whether the source is a peer.
    pub const fn is_peer(self) -> bool {
        self.0 & Self::PEER_BIT != 0
    }

    /// Returns the raw number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// Immediate result of [`AdmissionQueue::submit`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Submission {
    /// The transaction is queued; an [`AdmissionOutcome`] follows.
    Queued {
        /// Id of the signed transaction.
        signed_id: SignedTransactionId,
    },
    /// The transaction is already queued by another source or by this one. The
    /// [`AdmissionOutcome`] is reported for the first source.
    AlreadyQueued {
        /// Id of the signed transaction.
        signed_id: SignedTransactionId,
    },
    /// The transaction is already pending or in a block, see [`Mempool::status`]. This is
    /// not an error.
    Known {
        /// Id of the transaction.
        id: TransactionId,
    },
    /// The transaction is invalid, permanently or for now.
    Rejected(Rejection),
    /// The queue of the source is full, or another queued transaction has the same short id.
    /// The source may retry later.
    Busy,
}

/// Final result of a queued transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdmissionOutcome {
    /// Source that submitted the transaction.
    pub source: Source,
    /// Id of the transaction.
    pub id: TransactionId,
    /// Id of the transaction with its signature.
    pub signed_id: SignedTransactionId,
    /// Result of the admission.
    pub result: AdmissionResult,
}

/// Result of admitting a transaction to the pool.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdmissionResult {
    /// The transaction is now pending.
    Admitted(Admitted),
    /// The transaction was already pending, or is in a block.
    Known,
    /// The transaction is rejected. The rejection is stored under the id only if the
    /// signature is valid: otherwise a forgery could mark another sender's transaction as
    /// rejected.
    Rejected(Rejection),
    /// The signature was not verified, because the source sent a forged one before it in
    /// the batch. The transaction may be submitted again.
    Unverified,
}

/// Error when accounts cannot be read. Nothing has changed; the caller can complete the
/// batch again.
#[derive(Debug)]
pub struct AccountReadError<E> {
    /// Cause of the failure.
    pub error: E,
    /// The unprocessed batch.
    pub verified: VerifiedBatch,
}

/// Queue of transactions that wait for signature verification.
#[derive(Clone, Debug)]
pub struct AdmissionQueue {
    rules: AdmissionRules,
    queues: SourceQueues,
    signature_cache: ExpiringCache<IdKey, CachedSignatureStatus>,
    suspects: Suspects,
}

/// Cached result of a signature verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum CachedSignatureStatus {
    Valid,
    Forged,
}

/// Sources that recently sent a forged signature.
type Suspects = ExpiringCache<Source, ()>;

impl AdmissionQueue {
    /// Creates an empty queue.
    pub fn new(rules: AdmissionRules) -> Self {
        Self {
            rules,
            queues: SourceQueues::new(),
            signature_cache: ExpiringCache::new(SIGNATURE_CACHE_COUNT_MAX),
            suspects: ExpiringCache::new(SUSPECT_COUNT_MAX),
        }
    }

    /// Applies changed parameters to later transactions.
    pub fn set_parameters(&mut self, parameters: Parameters) {
        self.rules.parameters = parameters;
    }

    /// Adds a transaction to the queue of its source, after all checks that need neither
    /// its signature nor its account.
    pub fn submit(
        &mut self,
        now: TimestampMs,
        source: Source,
        transaction: Transaction,
        pool: &Mempool,
    ) -> Submission {
        if self.queues.is_full(source) {
            return Submission::Busy;
        }
        if let Err(rejection) = self.rules.check_form(&transaction.body) {
            return Submission::Rejected(rejection);
        }
        let transaction = Unverified::new(transaction);
        let facts = transaction.pool_transaction();
        let (id, signed_id) = (facts.id(), facts.signed_id());
        if pool.is_known(&id) {
            return Submission::Known { id };
        }
        self.signature_cache.evict_expired(now);
        let judged = self.signature_cache.get(&signed_id.into()).copied();
        if judged == Some(CachedSignatureStatus::Forged) {
            return Submission::Rejected(AdmissionRules::forgery_rejection(facts.transaction()));
        }
        if let Some(noted) = self.queues.add_source(source, &signed_id) {
            return if noted {
                Submission::AlreadyQueued { signed_id }
            } else {
                Submission::Busy
            };
        }
        if let Err(rejection) = self.rules.check_terms(facts, pool.next_height()) {
            return Submission::Rejected(rejection);
        }
        if let Err(rejection) = pool.check_shielded(facts) {
            return Submission::Rejected(rejection);
        }
        let signature = match judged {
            Some(CachedSignatureStatus::Valid) => SignatureCheck::Cached,
            _ => SignatureCheck::Required,
        };
        let waiting = QueuedTransaction {
            transaction,
            signature,
        };
        if self.queues.push(source, waiting) {
            Submission::Queued { signed_id }
        } else {
            Submission::Busy
        }
    }

    /// Removes the next batch of up to `count_max` transactions, round-robin across the
    /// sources. [`pyralog_primitives::batch::BATCH_COUNT_MAX`] is the most efficient
    /// size. Transactions that the pool already knows are not verified.
    pub fn take_batch(&mut self, count_max: usize, pool: &Mempool) -> Batch {
        self.queues.take_batch(count_max, &self.suspects, pool)
    }

    /// Returns an unverified transaction that is queued or in a batch.
    pub fn get(&self, signed_id: &SignedTransactionId) -> Option<&Transaction> {
        let found = self.queues.get((*signed_id).into())?;
        (found.signed_id() == *signed_id).then(|| found.transaction())
    }

    /// Returns the full id of a transaction that is queued or in a batch.
    pub fn resolve_short_id(&self, id: ShortId) -> Option<SignedTransactionId> {
        self.queues.get(id).map(PoolTransaction::signed_id)
    }

    /// Returns the number of queued transactions, without those in batches.
    pub fn waiting_count(&self) -> usize {
        self.queues.waiting_count(|_| true)
    }

    /// Same as [`Self::waiting_count`], for the transactions of peers.
    pub fn waiting_gossiped_count(&self) -> usize {
        self.queues.waiting_count(Source::is_peer)
    }

    /// Reports whether this signature is cached as valid.
    pub fn is_verified(&self, signed_id: &SignedTransactionId) -> bool {
        self.signature_cache.get(&(*signed_id).into()) == Some(&CachedSignatureStatus::Valid)
    }

    /// Completes a verified batch: admits the valid transactions to the pool and returns
    /// an outcome for each source. Reads only accounts of senders without pending
    /// transactions.
    pub fn complete<A: Accounts>(
        &mut self,
        now: TimestampMs,
        verified: VerifiedBatch,
        pool: &mut Mempool,
        accounts: &A,
    ) -> Result<Vec<AdmissionOutcome>, AccountReadError<A::Error>> {
        let read = match read_accounts(&verified, pool, accounts) {
            Ok(read) => read,
            Err(error) => return Err(AccountReadError { error, verified }),
        };
        self.signature_cache.evict_expired(now);
        self.suspects.evict_expired(now);
        let count = verified
            .groups
            .iter()
            .map(|group| group.results.len())
            .sum();
        let mut outcomes = Vec::with_capacity(count);
        let mut read = read.into_iter();
        for VerifiedGroup {
            source,
            results: judged,
            ..
        } in verified.groups
        {
            for (waiting, verdict) in judged {
                let settled = Dequeued {
                    source,
                    released: self.queues.release(source, &waiting),
                    waiting,
                };
                match verdict {
                    _ if settled.waiting.signature == SignatureCheck::NotNeeded => {
                        outcomes.push(settled.outcome(source, AdmissionResult::Known));
                    }
                    SignatureStatus::Valid => {
                        let account = read.next();
                        let account = account.expect("the account of each good one was read");
                        outcomes.push(self.admit_verified(now, settled, pool, account));
                    }
                    SignatureStatus::Invalid => self.reject_forged(now, &settled, &mut outcomes),
                    SignatureStatus::Unverified => outcomes.push(self.requeue_unverified(settled)),
                }
            }
        }
        Ok(outcomes)
    }

    fn admit_verified(
        &mut self,
        now: TimestampMs,
        settled: Dequeued,
        pool: &mut Mempool,
        state: AdmissionState,
    ) -> AdmissionOutcome {
        let signed_id = settled.pool_transaction().signed_id();
        if settled.waiting.signature == SignatureCheck::Required {
            self.signature_cache
                .insert(now, signed_id.into(), CachedSignatureStatus::Valid);
        }
        let source = settled.source;
        let checked = settled.waiting.transaction.into_verified();
        let id = checked.id();
        AdmissionOutcome {
            source,
            id,
            signed_id,
            result: pool.admit_with_state(now, checked, state),
        }
    }

    /// Rejects a forged transaction, and reports and blames every source that submitted
    /// it.
    fn reject_forged(
        &mut self,
        now: TimestampMs,
        settled: &Dequeued,
        outcomes: &mut Vec<AdmissionOutcome>,
    ) {
        let facts = settled.pool_transaction();
        self.signature_cache
            .insert(now, facts.signed_id().into(), CachedSignatureStatus::Forged);
        let rejection = AdmissionRules::forgery_rejection(facts.transaction());
        let first = std::iter::once(settled.source);
        for source in first.chain(settled.released.other_sources.iter().copied()) {
            self.suspects.insert(now, source, ());
            outcomes.push(settled.outcome(source, AdmissionResult::Rejected(rejection.clone())));
        }
    }

    /// Returns the outcome of an unverified transaction. If another source also submitted
    /// it, it is queued again for that source.
    fn requeue_unverified(&mut self, settled: Dequeued) -> AdmissionOutcome {
        let outcome = settled.outcome(settled.source, AdmissionResult::Unverified);
        self.queues.requeue(settled.waiting, settled.released);
        outcome
    }
}

/// Transaction removed from the queue.
struct Dequeued {
    source: Source,
    waiting: QueuedTransaction,
    released: ReleasedTransaction,
}

impl Dequeued {
    fn pool_transaction(&self) -> &PoolTransaction {
        self.waiting.transaction.pool_transaction()
    }

    fn outcome(&self, source: Source, fate: AdmissionResult) -> AdmissionOutcome {
        AdmissionOutcome {
            source,
            id: self.pool_transaction().id(),
            signed_id: self.pool_transaction().signed_id(),
            result: fate,
        }
    }
}

/// Reads the sender accounts of all valid transactions, in batch order, before anything
/// changes.
fn read_accounts<A: Accounts>(
    verified: &VerifiedBatch,
    pool: &Mempool,
    accounts: &A,
) -> Result<Vec<AdmissionState>, A::Error> {
    let signature_cache = verified.groups.iter().flat_map(|group| &group.results);
    signature_cache
        .filter(|(_, verdict)| *verdict == SignatureStatus::Valid)
        .map(|(waiting, _)| pool.read_state(waiting.transaction.pool_transaction(), accounts))
        .collect()
}
