//! Mempool thread: processes one request after the other, those of the chain first.

use std::collections::{BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;

use pyralog_chain::mempool::{
    AdmissionOutcome, AdmissionQueue, AdmissionResult, AdmissionRules, Batch, Limits, LimitsError,
    Mempool, NewTip, PoolTransaction, RemovalReason, RemovedTransaction, Source, Submission,
    VerifiedBatch,
};
use pyralog_driver::FoundTransaction;
use pyralog_driver::tx_gossip::ReadyTransaction;
use pyralog_primitives::batch::KeyCache;
use pyralog_primitives::block::BLOCK_BYTES_MAX;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Amount, Height, SignedTransactionId, TransactionId};
use pyralog_store::Store;
use pyralog_telemetry::metrics::Metrics;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, MissedTickBehavior, sleep_until};

use super::MempoolUpdate;
use super::accounts::LatestAccounts;
use super::batch_policy::BatchPolicy;
use super::handle::{
    ChainRequest, ClientRequest, PendingFlag, PoolCounts, PoolHandle, SubmitError, SubmitResult,
};
use super::waiters::{Waiters, rejected};
use crate::chain::{ChainHead, Clock, Halt};
use crate::threads::{NamedThread, spawn};

/// Capacity of the request queue. Its bytes are limited separately.
const CLIENT_QUEUE_CAPACITY: usize = 1024;
/// Capacity of the priority queue; at most one request of each kind waits at a time.
const CHAIN_QUEUE_CAPACITY: usize = 16;
/// Priority of the verifier thread, from 0 (normal) to 19 (lowest). Too low: the chain slows
/// down when clients submit more than it can take. Too high: transactions wait for long
/// while compactions or other programs keep the machine busy.
#[cfg(target_os = "linux")]
const VERIFIER_NICENESS: i32 = 5;

/// Capacity of the event queue of gossip. Too low: dropped announcements follow a second
/// later.
const GOSSIP_QUEUE_CAPACITY: usize = 1024;
/// Interval at which overdue transactions are announced again, because peers may have
/// lost them. Too low: more messages. Too high: lost transactions wait for longer.
const OVERDUE_INTERVAL: Duration = Duration::from_secs(1);
/// Maximum number of overdue transactions per announcement: the best ones, which a block
/// would contain if its proposer had received them. Too low: transactions lost in a flood
/// recover slowly.
const OVERDUE_COUNT_MAX: usize = 256;

/// Lookup of the transactions of a proposed block, which waits for their verification.
struct ProposalLookup {
    transactions: Vec<SignedTransactionId>,
    reply: oneshot::Sender<Vec<Option<FoundTransaction>>>,
    /// Number of leading transactions that have been seen outside the admission queue.
    dequeued_count: usize,
    deadline: Instant,
}

/// Mempool events for gossip.
#[derive(Debug)]
pub enum PoolEvent {
    /// Transactions that can be included in the next block.
    Ready(Vec<ReadyTransaction>),
    /// Transactions that should have been included by now.
    Overdue(Vec<PoolTransaction>),
}

/// A running mempool.
pub struct Pool {
    /// Handle for other threads.
    pub handle: PoolHandle,
    /// Events for gossip.
    pub events: mpsc::Receiver<PoolEvent>,
    /// Mempool thread and verifier thread.
    pub threads: [NamedThread; 2],
}

/// Starts the mempool and its verifier at the last final block. The threads end when all
/// handles are dropped.
pub fn start(
    limits: Limits,
    head: &ChainHead,
    store: &Arc<Store>,
    metrics: &Arc<Metrics>,
) -> Result<Pool, LimitsError> {
    let rules = AdmissionRules {
        genesis: head.rules.genesis,
        parameters: head.rules.config.parameters,
    };
    let (ordinary_in, ordinary) = mpsc::channel(CLIENT_QUEUE_CAPACITY);
    let (urgent_in, urgent) = mpsc::channel(CHAIN_QUEUE_CAPACITY);
    let (batches_in, batches) = mpsc::channel(1);
    let (verified_in, verified) = mpsc::channel(1);
    let (news_in, news) = mpsc::channel(GOSSIP_QUEUE_CAPACITY);
    let pending = Arc::new(PendingFlag::default());
    let mut pool = Mempool::new(rules, limits, head.height, head.chain.base_fee)?
        .with_statements(Arc::clone(&head.rules.statements));
    pool.set_config(&head.rules.config);
    let thread = PoolThread {
        admission: AdmissionQueue::new(rules),
        pool,
        accounts: LatestAccounts::new(Arc::clone(store)),
        waiters: Waiters::default(),
        is_verifying: false,
        batch_policy: BatchPolicy::default(),
        lookup: None,
        batches: batches_in,
        pending: Arc::clone(&pending),
        none_fits: false,
        final_height: head.height,
        final_base_fee: head.chain.base_fee,
        suggested_tip: None,
        events: news_in,
        candidates_before: BTreeSet::new(),
        metrics: Arc::clone(metrics),
    };
    let threads = [
        spawn("pool", move |runtime| {
            runtime.block_on(thread.run(urgent, verified, ordinary))
        }),
        spawn("verifier", move |_| {
            lower_priority();
            verify(batches, &verified_in);
            Ok(())
        }),
    ];
    Ok(Pool {
        handle: PoolHandle::new(ordinary_in, urgent_in, pending),
        events: news,
        threads,
    })
}

/// Gives the processor to consensus first. Otherwise, an overloaded node verifies more
/// transactions than its blocks can take, and finalizes fewer.
#[cfg(target_os = "linux")]
fn lower_priority() {
    // On Linux, this concerns only the calling thread. Without the permission, the node is
    // only slower under load.
    let _ = rustix::process::setpriority_process(None, VERIFIER_NICENESS);
}

#[cfg(not(target_os = "linux"))]
fn lower_priority() {}

/// Verifies batches one after the other, on a separate thread.
fn verify(mut batches: mpsc::Receiver<Batch>, verified: &mpsc::Sender<VerifiedBatch>) {
    let mut keys = KeyCache::default();
    while let Some(batch) = batches.blocking_recv() {
        if verified.blocking_send(batch.verify(&mut keys)).is_err() {
            return;
        }
    }
}

struct PoolThread {
    admission: AdmissionQueue,
    pool: Mempool,
    accounts: LatestAccounts,
    waiters: Waiters,
    is_verifying: bool,
    batch_policy: BatchPolicy,
    lookup: Option<ProposalLookup>,
    batches: mpsc::Sender<Batch>,
    pending: Arc<PendingFlag>,
    /// Set if no pending transaction fitted into the last block that was built.
    none_fits: bool,
    final_height: Height,
    /// Base fee after the last final block.
    final_base_fee: Amount,
    /// Cached until the mempool changes.
    suggested_tip: Option<Amount>,
    events: mpsc::Sender<PoolEvent>,
    /// Best candidates at the previous check for overdue transactions.
    candidates_before: BTreeSet<TransactionId>,
    metrics: Arc<Metrics>,
}

impl PoolThread {
    async fn run(
        mut self,
        mut urgent: mpsc::Receiver<ChainRequest>,
        mut verified: mpsc::Receiver<VerifiedBatch>,
        mut ordinary: mpsc::Receiver<ClientRequest>,
    ) -> Result<(), Halt> {
        let mut overdue = tokio::time::interval(OVERDUE_INTERVAL);
        overdue.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut wake = None;
        loop {
            tokio::select! {
                biased;
                _ = overdue.tick() => self.announce_overdue(),
                request = urgent.recv() => match request {
                    Some(request) => self.on_chain_request(request)?,
                    None => return Ok(()),
                },
                Some(batch) = verified.recv() => self.complete(batch)?,
                Some(request) = ordinary.recv() => self.on_client_request(request)?,
                () = async { sleep_until(wake.expect("the branch is enabled")).await }, if wake.is_some() => {}
            }
            let now = Instant::now();
            let deadline = self.poll_lookup(now);
            wake = self.start_verifying(now).await.or(deadline);
        }
    }

    /// Sends the next batch to the verifier, unless it is busy. Returns the time to try again if the batch is delayed.
    async fn start_verifying(&mut self, now: Instant) -> Option<Instant> {
        let count = self.admission.waiting_count();
        if self.is_verifying || count == 0 {
            return None;
        }
        if self.lookup.is_none()
            && let Some(until) = self.batch_policy.delayed_until(count, now)
        {
            return Some(until);
        }
        let count_max = self
            .batch_policy
            .batch_size_max(self.admission.waiting_gossiped_count(), now);
        let batch = self.admission.take_batch(count_max, &self.pool);
        let has_waiting_client =
            self.admission.waiting_count() > self.admission.waiting_gossiped_count();
        self.batch_policy.on_batch(has_waiting_client, now);
        self.is_verifying = true;
        // If the verifier has panicked, the node has noticed and is stopping.
        let _ = self.batches.send(batch).await;
        None
    }

    /// Finishes the lookup once none of its transactions waits for verification, or at its deadline.
    /// Returns the deadline if it goes on.
    fn poll_lookup(&mut self, now: Instant) -> Option<Instant> {
        let lookup = self.lookup.as_mut()?;
        let rest = lookup.transactions[lookup.dequeued_count..].iter();
        lookup.dequeued_count += rest
            .take_while(|id| self.admission.get(id).is_none())
            .count();
        if lookup.dequeued_count < lookup.transactions.len() && now < lookup.deadline {
            return Some(lookup.deadline);
        }
        self.finish_lookup();
        None
    }

    fn finish_lookup(&mut self) {
        if let Some(lookup) = self.lookup.take() {
            let _ = lookup.reply.send(self.find_all(&lookup.transactions));
        }
    }

    fn complete(&mut self, verified: VerifiedBatch) -> Result<(), Halt> {
        self.is_verifying = false;
        let now = Clock::now();
        let completed = self
            .admission
            .complete(now, verified, &mut self.pool, &self.accounts);
        let outcomes = completed.map_err(|failed| Halt::Read(failed.error))?;
        for outcome in &outcomes {
            self.count_outcome(outcome);
            self.waiters.deliver(outcome);
        }
        self.none_fits &= !outcomes.iter().any(is_admitted);
        self.announce_ready(&outcomes);
        self.update_pending();
        Ok(())
    }

    /// Announces admitted transactions that can be included now, and later nonces that
    /// waited for them.
    fn announce_ready(&self, outcomes: &[AdmissionOutcome]) {
        let mut ready = Vec::with_capacity(outcomes.len());
        let mut seen = HashSet::with_capacity(outcomes.len());
        for outcome in outcomes {
            if !matches!(outcome.result, AdmissionResult::Admitted(_)) || seen.contains(&outcome.id)
            {
                continue;
            }
            let from = Some(outcome.source).filter(|source| source.is_peer());
            for transaction in self.pool.ready_from(&outcome.id) {
                if seen.insert(transaction.id()) {
                    let transaction = transaction.clone();
                    ready.push(ReadyTransaction { transaction, from });
                }
            }
        }
        if !ready.is_empty() {
            // If the queue is full, they are announced later as overdue.
            let _ = self.events.try_send(PoolEvent::Ready(ready));
        }
    }

    /// Announces the transactions that were withheld because the base fee was higher.
    fn announce_newly_priced(&mut self, base_fee_before: Amount) {
        let priced = self.pool.priced_since(base_fee_before).into_iter();
        let ready: Vec<_> = priced
            .map(|transaction| ReadyTransaction {
                transaction,
                from: None,
            })
            .collect();
        if !ready.is_empty() {
            let _ = self.events.try_send(PoolEvent::Ready(ready));
        }
    }

    /// Announces transactions again that should have been included by now.
    fn announce_overdue(&mut self) {
        let base_fee = self.pool.base_fee();
        let candidates = self.pool.candidates(base_fee);
        let candidates: Vec<PoolTransaction> =
            candidates.take(OVERDUE_COUNT_MAX).cloned().collect();
        let overdue = candidates
            .iter()
            .filter(|one| self.candidates_before.contains(&one.id()));
        let overdue: Vec<PoolTransaction> = overdue.cloned().collect();
        if !overdue.is_empty() {
            let _ = self.events.try_send(PoolEvent::Overdue(overdue));
        }
        self.candidates_before = candidates.iter().map(PoolTransaction::id).collect();
    }

    fn count_outcome(&self, outcome: &AdmissionOutcome) {
        match &outcome.result {
            AdmissionResult::Admitted(admitted) => {
                self.metrics.mempool.count_admitted();
                self.count_departures(&admitted.removed);
            }
            AdmissionResult::Rejected(rejection) => {
                self.metrics.mempool.count_rejected(rejection.reason());
            }
            AdmissionResult::Known | AdmissionResult::Unverified => {}
        }
    }

    fn count_departures(&self, left: &[RemovedTransaction]) {
        for RemovedTransaction {
            reason: departure, ..
        } in left
        {
            match departure {
                RemovalReason::Evicted { reason } => {
                    self.metrics.mempool.count_evicted(reason.reason());
                }
                RemovalReason::Expired { .. } => self.metrics.mempool.count_evicted("expired"),
                RemovalReason::Replaced { .. } | RemovalReason::Included { .. } => {}
            }
        }
    }

    fn update_pending(&mut self) {
        self.suggested_tip = None;
        let base_fee = self.pool.base_fee();
        let mut candidates = self.pool.candidates(base_fee);
        let has_pending = candidates.next().is_some() && !self.none_fits;
        self.pending.set(has_pending);
        let metrics = &self.metrics.mempool;
        metrics.set_size(self.pool.len());
        metrics.set_bytes(self.pool.bytes());
        metrics.set_waiting(self.admission.waiting_count());
    }

    fn on_chain_request(&mut self, request: ChainRequest) -> Result<(), Halt> {
        let base_fee_before = self.pool.base_fee();
        match request {
            ChainRequest::Candidates { base_fee, reply } => {
                let _ = reply.send(self.pool.block_candidates(base_fee));
            }
            ChainRequest::ResolveShortIds { ids, reply } => {
                let resolve = |id| {
                    let pending = self
                        .pool
                        .get_by_short_id(id)
                        .map(PoolTransaction::signed_id);
                    pending.or_else(|| self.admission.resolve_short_id(id))
                };
                let _ = reply.send(ids.into_iter().map(resolve).collect());
            }
            ChainRequest::Find {
                transactions,
                timeout,
                reply,
            } => {
                self.finish_lookup();
                self.lookup = Some(ProposalLookup {
                    transactions,
                    reply,
                    dequeued_count: 0,
                    deadline: Instant::now() + timeout,
                });
            }
            ChainRequest::Update(block) => self.on_final(block)?,
            ChainRequest::FollowHead { kept_count, added } => {
                let added: Vec<_> = added.into_iter().map(Arc::new).collect();
                let abandoned = self
                    .accounts
                    .branch
                    .split_off(kept_count.min(self.accounts.branch.len()));
                self.accounts.branch.extend_from_slice(&added);
                self.move_head(&abandoned, &added)?;
            }
            ChainRequest::Evict(rejected) => {
                for (id, reason) in rejected {
                    let evicted = self.pool.evict(Clock::now(), &id, reason);
                    self.count_departures(evicted.as_slice());
                }
                self.update_pending();
            }
            ChainRequest::NoneFits => {
                self.none_fits = true;
                self.update_pending();
            }
        }
        self.announce_newly_priced(base_fee_before);
        Ok(())
    }

    /// Finds the transactions of a proposed block. Anyone can propose a block that lists
    /// the largest transactions many times, so the search stops at the maximum block
    /// size.
    fn find_all(&self, ids: &[SignedTransactionId]) -> Vec<Option<FoundTransaction>> {
        let mut bytes = 0;
        let found = ids.iter().map(|id| {
            let found = (bytes <= BLOCK_BYTES_MAX as u64).then(|| self.find(id))??;
            bytes += found.transaction.encoded_bytes().get();
            Some(found)
        });
        found.collect()
    }

    fn find(&self, id: &SignedTransactionId) -> Option<FoundTransaction> {
        let pending = self.pool.get_signed(id).map(PoolTransaction::transaction);
        let is_checked = pending.is_some();
        let transaction = pending.or_else(|| self.admission.get(id))?.clone();
        Some(FoundTransaction {
            transaction,
            is_verified: is_checked,
        })
    }

    fn on_final(&mut self, update: MempoolUpdate) -> Result<(), Halt> {
        // After a takeover in a cluster, the blocks that were not durable become final again.
        let is_new = update.block.header.height > self.final_height;
        if is_new {
            (self.final_height, self.final_base_fee) =
                (update.block.header.height, update.base_fee);
            self.accounts.add(
                self.final_height,
                update.included.len(),
                Arc::clone(&update.writes),
            );
        }
        let branch = &mut self.accounts.branch;
        if branch
            .first()
            .is_some_and(|first| first.block.header == update.block.header)
        {
            branch.remove(0);
            return Ok(());
        }
        let abandoned = std::mem::take(branch);
        self.move_head(&abandoned, is_new.then(|| Arc::new(update)).as_slice())
    }

    /// Updates the mempool to the accounts, which have changed by these blocks.
    fn move_head(
        &mut self,
        abandoned: &[Arc<MempoolUpdate>],
        added: &[Arc<MempoolUpdate>],
    ) -> Result<(), Halt> {
        if let Some(last) = added.last() {
            self.batch_policy.on_block(last.included.len());
            self.admission.set_parameters(last.rules.config.parameters);
            self.pool.set_config(&last.rules.config);
        }
        let (head, now) = (self.accounts.branch.last(), Clock::now());
        let included: Vec<_> = added
            .iter()
            .flat_map(|one| &one.included)
            .copied()
            .collect();
        let touched: Vec<_> = abandoned
            .iter()
            .chain(added)
            .flat_map(|one| &one.touched)
            .copied()
            .collect();
        let tip = NewTip {
            height: head.map_or(self.final_height, |head| head.block.header.height),
            base_fee: head.map_or(self.final_base_fee, |head| head.base_fee),
            included: &included,
            touched: &touched,
        };
        let returned = abandoned
            .iter()
            .flat_map(|one| one.block.transactions.iter())
            .cloned()
            .map(PoolTransaction::from_block);
        let result = self
            .pool
            .on_reorg(now, &tip, returned.collect(), &self.accounts);
        self.count_departures(&result.map_err(Halt::Read)?.removed);
        if !abandoned.is_empty() {
            let evicted = self
                .pool
                .recheck_shielded(now, &self.accounts)
                .map_err(Halt::Read)?;
            self.count_departures(&evicted);
        }
        for block in added {
            let evicted =
                self.pool
                    .on_shielded_changes(now, &block.writes, &block.rules.statements);
            self.count_departures(&evicted);
        }
        self.update_pending();
        Ok(())
    }

    fn on_client_request(&mut self, request: ClientRequest) -> Result<(), Halt> {
        match request {
            ClientRequest::Submit {
                source,
                transactions,
                permit,
                reply,
            } => {
                let call = self
                    .waiters
                    .add_submission(transactions.len(), permit, reply);
                self.submit(source, transactions, call)?;
            }
            ClientRequest::Status { id, reply } => {
                let _ = reply.send(self.pool.status(&id));
            }
            ClientRequest::NextNonce { address, reply } => {
                let nonce = self.pool.next_nonce(&address, &self.accounts);
                let _ = reply.send(nonce.map_err(Halt::Read)?);
            }
            ClientRequest::Counts { reply } => {
                let _ = reply.send(PoolCounts {
                    transactions: self.pool.len() as u64,
                    uncommitted: self.accounts.uncommitted_count() as u64,
                    base_fee: self.pool.base_fee(),
                    suggested_tip: *self
                        .suggested_tip
                        .get_or_insert_with(|| self.pool.suggested_tip()),
                });
            }
        }
        Ok(())
    }

    fn submit(
        &mut self,
        source: Source,
        transactions: Vec<Transaction>,
        call: u64,
    ) -> Result<(), Halt> {
        let now = Clock::now();
        self.batch_policy.on_submit(source, Instant::now());
        for (index, transaction) in transactions.into_iter().enumerate() {
            let precheck = self.pool.precheck(&transaction, &self.accounts);
            let submission = match precheck.map_err(Halt::Read)? {
                Some(rejection) => Submission::Rejected(rejection),
                None => self.admission.submit(now, source, transaction, &self.pool),
            };
            let answer = match submission {
                Submission::Queued { signed_id } | Submission::AlreadyQueued { signed_id } => {
                    self.waiters.add_waiter(signed_id, source, call, index);
                    continue;
                }
                Submission::Known { id } => SubmitResult::Accepted { id, is_new: false },
                Submission::Rejected(rejection) => {
                    self.metrics.mempool.count_rejected(rejection.reason());
                    rejected(rejection)
                }
                Submission::Busy => SubmitResult::Failed(SubmitError::Busy),
            };
            self.waiters.set_result(call, index, answer);
        }
        Ok(())
    }
}

const fn is_admitted(outcome: &AdmissionOutcome) -> bool {
    matches!(outcome.result, AdmissionResult::Admitted(_))
}
