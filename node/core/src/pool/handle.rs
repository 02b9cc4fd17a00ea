//! Handle to the mempool thread, and its requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use pyralog_chain::PendingTransactions;
use pyralog_chain::mempool::{EvictionReason, Rejection, Source, Status};
use pyralog_driver::FoundTransaction;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{
    Address, Amount, ByteCount, Nonce, ShortId, SignedTransactionId, TransactionId,
};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use super::MempoolUpdate;
use super::{CLIENT_OVERHEAD_BYTES, SUBMISSIONS_BYTES_MAX};

/// Requests of clients and peers.
pub(super) enum ClientRequest {
    Submit {
        source: Source,
        transactions: Vec<Transaction>,
        /// Reserved bytes of the queue, released once all transactions have a result,
        /// even if the sender has disconnected.
        permit: OwnedSemaphorePermit,
        reply: oneshot::Sender<Vec<SubmitResult>>,
    },
    Status {
        id: TransactionId,
        reply: oneshot::Sender<Status>,
    },
    NextNonce {
        address: Address,
        reply: oneshot::Sender<Nonce>,
    },
    Counts {
        reply: oneshot::Sender<PoolCounts>,
    },
}

/// Requests of the chain, which have priority.
pub(super) enum ChainRequest {
    Candidates {
        base_fee: Amount,
        reply: oneshot::Sender<PendingTransactions>,
    },
    ResolveShortIds {
        ids: Vec<ShortId>,
        reply: oneshot::Sender<Vec<Option<SignedTransactionId>>>,
    },
    Find {
        transactions: Vec<SignedTransactionId>,
        timeout: Duration,
        reply: oneshot::Sender<Vec<Option<FoundTransaction>>>,
    },
    Update(MempoolUpdate),
    /// The branch above the last final block has changed after its first blocks.
    FollowHead {
        kept_count: usize,
        added: Vec<MempoolUpdate>,
    },
    /// None of the candidates could be included.
    NoneFits,
    /// The ABCI application has rejected these transactions, with these codes.
    Evict(Vec<(TransactionId, EvictionReason)>),
}

/// Result of submitting one transaction.
#[derive(Clone, Debug)]
pub enum SubmitResult {
    /// The transaction is pending or in a block.
    Accepted {
        /// Id of the transaction.
        id: TransactionId,
        /// Set if the transaction was unknown before.
        is_new: bool,
    },
    /// The transaction was refused.
    Failed(SubmitError),
}

/// The queue of all submitters is full; no transaction of the submission was processed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QueueFull;

/// Reason why a transaction was not admitted.
#[derive(Clone, Debug)]
pub enum SubmitError {
    /// The transaction violates a rule, or the mempool is full.
    Rejected(Box<Rejection>),
    /// The queue of the submitter is full, or there are too many submitters.
    Busy,
    /// Not verified, because the submitter sent a forged transaction before it.
    Unchecked,
    /// The mempool has stopped.
    Stopping,
}

/// Number of transactions in the mempool, and the price of the next block.
#[derive(Clone, Copy, Debug, Default)]
pub struct PoolCounts {
    pub transactions: u64,
    /// Transactions of blocks that are not committed yet.
    pub uncommitted: u64,
    /// Base fee of a block on the head.
    pub base_fee: Amount,
    /// See [`pyralog_chain::mempool::Mempool::suggested_tip`].
    pub suggested_tip: Amount,
}

/// Handle to the mempool thread. All clones refer to the same one.
#[derive(Clone)]
pub struct PoolHandle {
    client_requests: mpsc::Sender<ClientRequest>,
    chain_requests: mpsc::Sender<ChainRequest>,
    /// Available bytes for submissions of clients.
    client_budget: Arc<Semaphore>,
    /// Available bytes for submissions of peers.
    peer_budget: Arc<Semaphore>,
    pending: Arc<PendingFlag>,
}

/// Flag that tells whether a block could include a pending transaction. The mempool
/// thread is its only writer.
#[derive(Default)]
pub(super) struct PendingFlag {
    has_pending: AtomicBool,
    changed: Notify,
}

impl PendingFlag {
    pub(super) fn set(&self, has_pending: bool) {
        if !self.has_pending.swap(has_pending, Ordering::AcqRel) && has_pending {
            self.changed.notify_one();
        }
    }
}

impl PoolHandle {
    pub(super) fn new(
        ordinary: mpsc::Sender<ClientRequest>,
        urgent: mpsc::Sender<ChainRequest>,
        pending: Arc<PendingFlag>,
    ) -> Self {
        let size = usize::try_from(SUBMISSIONS_BYTES_MAX.get()).expect("a few mebibytes");
        Self {
            client_requests: ordinary,
            chain_requests: urgent,
            client_budget: Arc::new(Semaphore::new(size)),
            peer_budget: Arc::new(Semaphore::new(size)),
            pending,
        }
    }

    /// Submits transactions of the given total size, and waits for the result of each.
    /// This takes no longer than the verification of their signatures.
    pub async fn submit(
        &self,
        source: Source,
        transactions: Vec<Transaction>,
        bytes: ByteCount,
    ) -> Result<Vec<SubmitResult>, QueueFull> {
        let count = transactions.len();
        let stopping = || vec![SubmitResult::Failed(SubmitError::Stopping); count];
        let permit = Arc::clone(self.budget(source))
            .try_acquire_many_owned(permits_for(source, count, bytes))
            .map_err(|_| QueueFull)?;
        let (reply, answers) = oneshot::channel();
        let request = ClientRequest::Submit {
            source,
            transactions,
            permit,
            reply,
        };
        if self.client_requests.send(request).await.is_err() {
            return Ok(stopping());
        }
        Ok(answers.await.unwrap_or_else(|_| stopping()))
    }

    /// Reports whether `count` transactions of this total size would be processed now.
    pub fn has_capacity(&self, source: Source, count: usize, bytes: ByteCount) -> bool {
        self.budget(source).available_permits() >= permits_for(source, count, bytes) as usize
    }

    const fn budget(&self, source: Source) -> &Arc<Semaphore> {
        if source.is_peer() {
            &self.peer_budget
        } else {
            &self.client_budget
        }
    }

    /// Returns the status of a transaction, or `None` if the mempool has stopped.
    pub async fn status(&self, id: TransactionId) -> Option<Status> {
        self.send_request(|reply| ClientRequest::Status { id, reply })
            .await
    }

    /// Returns the next nonce after all pending transactions.
    pub async fn next_nonce(&self, address: Address) -> Option<Nonce> {
        self.send_request(|reply| ClientRequest::NextNonce { address, reply })
            .await
    }

    /// Returns the number of transactions in the mempool.
    pub async fn counts(&self) -> Option<PoolCounts> {
        self.send_request(|reply| ClientRequest::Counts { reply })
            .await
    }

    async fn send_request<T>(
        &self,
        question: impl FnOnce(oneshot::Sender<T>) -> ClientRequest,
    ) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        self.client_requests.send(question(reply)).await.ok()?;
        answer.await.ok()
    }

    /// Returns the candidates for the next block, best first.
    pub(crate) async fn candidates(&self, base_fee: Amount) -> PendingTransactions {
        let (reply, candidates) = oneshot::channel();
        let question = ChainRequest::Candidates { base_fee, reply };
        if self.chain_requests.send(question).await.is_err() {
            return PendingTransactions::default();
        }
        candidates.await.unwrap_or_default()
    }

    /// Returns the full ids of transactions that are pending or queued.
    pub(crate) async fn resolve_short_ids(
        &self,
        ids: Vec<ShortId>,
    ) -> Vec<Option<SignedTransactionId>> {
        let count = ids.len();
        let (reply, resolved) = oneshot::channel();
        // If the mempool has stopped, this drops `reply`.
        let _ = self
            .chain_requests
            .send(ChainRequest::ResolveShortIds { ids, reply })
            .await;
        resolved.await.unwrap_or_else(|_| vec![None; count])
    }

    /// Finds transactions that are pending or queued. Waits up to `timeout` for the verification of the
    /// queued ones.
    pub(crate) async fn find(
        &self,
        transactions: Vec<SignedTransactionId>,
        timeout: Duration,
    ) -> Vec<Option<FoundTransaction>> {
        let count = transactions.len();
        let (reply, found) = oneshot::channel();
        let question = ChainRequest::Find {
            transactions,
            timeout,
            reply,
        };
        if self.chain_requests.send(question).await.is_err() {
            return vec![None; count];
        }
        found.await.unwrap_or_else(|_| vec![None; count])
    }

    /// Updates the mempool after a block has become final.
    pub async fn update(&self, block: MempoolUpdate) {
        // The receiver is gone only if the mempool has stopped; then the node is stopping
        // too.
        let _ = self.chain_requests.send(ChainRequest::Update(block)).await;
    }

    /// Replaces the blocks that are not final, except the first ones.
    pub(crate) async fn follow_head(&self, kept_count: usize, added: Vec<MempoolUpdate>) {
        let _ = self
            .chain_requests
            .send(ChainRequest::FollowHead { kept_count, added })
            .await;
    }

    /// Reports that none of the candidates could be included, so there is no reason for
    /// another block until new transactions arrive.
    pub(crate) async fn report_none_fits(&self) {
        let _ = self.chain_requests.send(ChainRequest::NoneFits).await;
    }

    /// Evicts transactions that the ABCI application has rejected.
    pub(crate) async fn evict(&self, rejected: Vec<(TransactionId, EvictionReason)>) {
        if !rejected.is_empty() {
            let _ = self
                .chain_requests
                .send(ChainRequest::Evict(rejected))
                .await;
        }
    }

    /// Reports whether a block could include a pending transaction.
    pub(crate) fn has_pending(&self) -> bool {
        self.pending.has_pending.load(Ordering::Acquire)
    }

    /// Waits until a block could include a pending transaction.
    pub(crate) async fn wait_for_pending(&self) {
        self.pending.changed.notified().await;
    }
}

/// Returns the permits for a submission. They are capped at the whole budget; otherwise a larger
/// submission could never succeed.
fn permits_for(source: Source, count: usize, bytes: ByteCount) -> u32 {
    let mut bytes = bytes.get();
    if !source.is_peer() {
        bytes += count as u64 * CLIENT_OVERHEAD_BYTES.get();
    }
    u32::try_from(bytes.min(SUBMISSIONS_BYTES_MAX.get())).expect("the budget is a few mebibytes")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn handle() -> (PoolHandle, mpsc::Receiver<ClientRequest>) {
        let (ordinary_in, ordinary) = mpsc::channel(4);
        let (urgent_in, _) = mpsc::channel(1);
        let handle = PoolHandle::new(ordinary_in, urgent_in, Arc::default());
        (handle, ordinary)
    }

    async fn submit(handle: PoolHandle, bytes: u64) -> Result<usize, QueueFull> {
        let answers = handle.submit(Source::new(0), Vec::new(), ByteCount::new(bytes));
        answers.await.map(|answers| answers.len())
    }

    struct ReceivedSubmission {
        permit: OwnedSemaphorePermit,
        reply: oneshot::Sender<Vec<SubmitResult>>,
    }

    async fn receive_submission(lane: &mut mpsc::Receiver<ClientRequest>) -> ReceivedSubmission {
        match lane.recv().await {
            Some(ClientRequest::Submit { permit, reply, .. }) => {
                ReceivedSubmission { permit, reply }
            }
            _ => panic!("the pool hears of each submission within the budget"),
        }
    }

    fn reply_empty(submission: ReceivedSubmission) {
        drop(submission.permit);
        submission.reply.send(Vec::new()).unwrap();
    }

    #[tokio::test]
    async fn submission_beyond_the_budget_is_rejected_without_reaching_the_pool() {
        let (handle, mut lane) = handle();
        let all = SUBMISSIONS_BYTES_MAX.get();
        let first = tokio::spawn(submit(handle.clone(), all));
        let heard = receive_submission(&mut lane).await;
        assert_eq!(submit(handle.clone(), 1).await, Err(QueueFull));
        assert!(lane.try_recv().is_err());
        assert!(handle.has_capacity(Source::peer(0), 1, SUBMISSIONS_BYTES_MAX));
        // The result releases the reserved bytes.
        reply_empty(heard);
        assert_eq!(first.await.unwrap(), Ok(0));
        let second = tokio::spawn(submit(handle, 1));
        reply_empty(receive_submission(&mut lane).await);
        assert_eq!(second.await.unwrap(), Ok(0));
    }

    #[tokio::test]
    async fn only_transactions_of_clients_count_with_an_overhead() {
        let (handle, mut lane) = handle();
        let reserved = SUBMISSIONS_BYTES_MAX.get() - CLIENT_OVERHEAD_BYTES.get();
        let _first = tokio::spawn(submit(handle.clone(), reserved));
        let _received = receive_submission(&mut lane).await;
        let (client, none) = (Source::new(0), ByteCount::new(0));
        assert!(handle.has_capacity(client, 1, none));
        assert!(!handle.has_capacity(client, 2, none));
        assert_eq!(permits_for(Source::peer(0), 2, none), 0);
    }

    #[tokio::test]
    async fn submission_larger_than_the_budget_is_processed_alone() {
        let (handle, mut lane) = handle();
        assert!(handle.has_capacity(
            Source::new(0),
            1,
            ByteCount::new(SUBMISSIONS_BYTES_MAX.get() + 1)
        ));
        let large = tokio::spawn(submit(handle, SUBMISSIONS_BYTES_MAX.get() + 1));
        reply_empty(receive_submission(&mut lane).await);
        assert_eq!(large.await.unwrap(), Ok(0));
    }

    #[tokio::test]
    async fn submission_of_a_disconnected_client_stays_reserved_until_it_is_processed() {
        let (handle, mut lane) = handle();
        let gone = tokio::spawn(submit(handle.clone(), SUBMISSIONS_BYTES_MAX.get()));
        let heard = receive_submission(&mut lane).await;
        gone.abort();
        assert!(gone.await.unwrap_err().is_cancelled());
        assert_eq!(submit(handle.clone(), 1).await, Err(QueueFull));
        drop(heard);
        let next = tokio::spawn(submit(handle, 1));
        reply_empty(receive_submission(&mut lane).await);
        assert_eq!(next.await.unwrap(), Ok(0));
    }
}
