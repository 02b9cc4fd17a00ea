//! Task that connects [`TxGossip`] to the mempool and the network.
//!
//! Invariant: the task never waits for the mempool. The number of batches in verification
//! and in the queue is bounded per peer.

use std::sync::Arc;
use std::time::{Duration, Instant};

use pyralog_chain::mempool::Rejection;
use pyralog_chain::shielded::InvalidShielded;
use pyralog_driver::tx_gossip::{
    BatchId, BatchIndex, OutgoingMessage, Submission, TxGossip, TxMessage,
};
use pyralog_p2p::{Event, Network, PeerId};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{ByteCount, ShortId};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use crate::chain::Clock;
use crate::pool::{PoolEvent, PoolHandle, SubmitError, SubmitResult, source_of};

/// Delay before a batch is submitted again to a full mempool.
const BUSY_INTERVAL: Duration = Duration::from_millis(5);
/// Maximum number of attempts to submit a batch. Too high: batches that a flooded mempool
/// cannot admit keep it busy.
const SUBMIT_ATTEMPT_COUNT_MAX: usize = 200;
/// Number of low bits for batches in the id. The ids of a restarted process are distinct
/// if it sends at most 65,536 batches per millisecond.
const BATCHES_PER_MS_BITS: u32 = 16;

/// Result of submitting a batch to the mempool.
struct SubmittedBatch {
    from: PeerId,
    batch: BatchId,
    /// Transactions that may be admitted later.
    retryable: Vec<(BatchIndex, ShortId)>,
    refused_count: u32,
    /// Protocol violation to report, if any.
    violation: Option<String>,
}

/// Gossips transactions until the node stops.
pub async fn run<N: Network>(
    mut network: N,
    pool: PoolHandle,
    mut news: mpsc::Receiver<PoolEvent>,
    mut stop: watch::Receiver<bool>,
) {
    let first = BatchId::new(Clock::now().get() << BATCHES_PER_MS_BITS);
    let mut gossip = TxGossip::new(first);
    let mut submitted = JoinSet::new();
    loop {
        send_all(&mut gossip, &network);
        let wake = gossip.next_wake();
        tokio::select! {
            // Also completes if the sender is dropped.
            _ = stop.wait_for(|stop| *stop) => return,
            event = network.next() => match event {
                Some(event) => {
                    if let Some(submission) = receive(&mut gossip, &network, event) {
                        submitted.spawn(submit(pool.clone(), submission));
                    }
                }
                None => return,
            },
            Some(news) = news.recv() => match news {
                PoolEvent::Ready(ready) => gossip.on_ready(ready, Instant::now()),
                PoolEvent::Overdue(overdue) => gossip.on_overdue(&overdue, Instant::now()),
            },
            Some(Ok(done)) = submitted.join_next() => {
                if let Some(violation) = done.violation {
                    network.report(done.from, &violation);
                }
                let SubmittedBatch { from, batch, retryable, refused_count, .. } = done;
                gossip.on_submitted(from, batch, retryable, refused_count, Instant::now());
            }
            () = sleep_until(wake) => {}
        }
    }
}

async fn sleep_until(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

/// Handles an event. Returns a batch for the mempool if a peer has sent one.
fn receive<N: Network>(gossip: &mut TxGossip, network: &N, event: Event) -> Option<Submission> {
    match event {
        Event::Connected(peer) => gossip.on_connected(peer, source_of(peer)),
        Event::Disconnected(peer) => gossip.on_disconnected(peer),
        Event::Received { from, bytes } => match TxMessage::decode(&bytes) {
            Ok(message) => return gossip.on_message(from, message, Instant::now()),
            Err(error) => {
                let violation = format!("undecodable transactions message: {error}");
                network.report(from, &violation);
            }
        },
    }
    None
}

fn send_all<N: Network>(gossip: &mut TxGossip, network: &N) {
    while let Some(OutgoingMessage { to, message }) = gossip.next_message(Instant::now()) {
        let bytes: Arc<[u8]> = message.encode().into();
        for peer in to {
            let sent = network.send(peer, Arc::clone(&bytes));
            if sent.is_err()
                && let TxMessage::Transactions { batch, .. } = message
            {
                gossip.on_send_failed(peer, batch, Instant::now());
            }
        }
    }
}

/// Submits a batch once the mempool has capacity.
async fn submit(pool: PoolHandle, submission: Submission) -> SubmittedBatch {
    let Submission {
        from,
        batch,
        transactions,
        ids,
    } = submission;
    let ids: Vec<(BatchIndex, ShortId)> = BatchIndex::all().zip(ids).collect();
    let bytes = transactions.iter().map(Transaction::encoded_bytes);
    let bytes = ByteCount::new(bytes.map(ByteCount::get).sum());
    for _ in 0..SUBMIT_ATTEMPT_COUNT_MAX {
        if pool.has_capacity(source_of(from), transactions.len(), bytes) {
            break;
        }
        tokio::time::sleep(BUSY_INTERVAL).await;
    }
    let answers = pool.submit(source_of(from), transactions, bytes).await;
    let Ok(answers) = answers else {
        return SubmittedBatch {
            from,
            batch,
            retryable: ids,
            refused_count: 0,
            violation: None,
        };
    };
    let violation = answers.iter().find_map(find_violation);
    let refused = answers
        .iter()
        .filter(|answer| matches!(answer, SubmitResult::Failed(_)));
    let refused_count = u32::try_from(refused.count()).unwrap_or(u32::MAX);
    let retryable = ids.into_iter().zip(&answers);
    let retryable = retryable.filter(|(_, answer)| is_retryable(answer));
    SubmittedBatch {
        from,
        batch,
        retryable: retryable.map(|(id, _)| id).collect(),
        refused_count,
        violation,
    }
}

/// Reports whether the same transaction may be admitted later.
fn is_retryable(answer: &SubmitResult) -> bool {
    match answer {
        SubmitResult::Failed(SubmitError::Rejected(why)) => why.is_retryable(),
        SubmitResult::Failed(SubmitError::Busy | SubmitError::Unchecked) => true,
        SubmitResult::Failed(SubmitError::Stopping) | SubmitResult::Accepted { .. } => false,
    }
}

/// Returns the protocol violation of the sender: the form, signature or proof of the transaction
/// is invalid, whatever the state of the chain or of a mempool. Honest nodes never send
/// such transactions.
fn find_violation(answer: &SubmitResult) -> Option<String> {
    match answer {
        SubmitResult::Failed(SubmitError::Rejected(why))
            if matches!(
                **why,
                Rejection::Malformed(_)
                    | Rejection::Shielded(
                        InvalidShielded::InvalidProof | InvalidShielded::DuplicateNullifier
                    )
            ) =>
        {
            Some(format!("invalid transaction: {why}"))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use pyralog_primitives::transaction::TransactionError;
    use pyralog_primitives::{Amount, Height, Nonce, TransactionId};

    use super::*;

    #[test]
    fn only_state_independent_errors_are_reported() {
        let refused = |why| SubmitResult::Failed(SubmitError::Rejected(Box::new(why)));
        assert!(
            find_violation(&refused(Rejection::Malformed(TransactionError::NoAction))).is_some()
        );
        let (nonce, next, height) = (Nonce::new(1), Nonce::new(2), Height::new(1));
        let (needed, balance) = (Amount::new(1), Amount::ZERO);
        let valid_until = height;
        for harmless in [
            refused(Rejection::NonceTooLow { nonce, next }),
            refused(Rejection::BalanceTooLow { needed, balance }),
            refused(Rejection::Expired {
                valid_until,
                height,
            }),
            SubmitResult::Failed(SubmitError::Busy),
            SubmitResult::Failed(SubmitError::Unchecked),
            SubmitResult::Accepted {
                id: TransactionId::ZERO,
                is_new: false,
            },
        ] {
            assert_eq!(find_violation(&harmless), None, "{harmless:?}");
        }
    }
}
