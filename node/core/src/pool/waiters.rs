//! Submitters that wait for the results of their transactions.

use std::collections::{BTreeMap, HashMap};

use pyralog_chain::mempool::{AdmissionOutcome, AdmissionResult, Rejection, Source};
use pyralog_primitives::{SignedTransactionId, TransactionId};
use smallvec::SmallVec;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use super::handle::{SubmitError, SubmitResult};

/// Results of one submission, as they arrive.
struct OpenSubmission {
    results: Vec<Option<SubmitResult>>,
    missing: usize,
    /// Reserved bytes in the queue of submissions.
    _permit: OwnedSemaphorePermit,
    reply: oneshot::Sender<Vec<SubmitResult>>,
}

/// Reference to one transaction of a submission.
#[derive(Clone, Copy)]
struct Waiter {
    source: Source,
    submission_id: u64,
    index: usize,
}

/// All incomplete submissions. The queue limits bound their number.
#[derive(Default)]
pub(super) struct Waiters {
    submissions: BTreeMap<u64, OpenSubmission>,
    next_submission_id: u64,
    /// Most transactions have one waiter, which needs no allocation.
    by_transaction: HashMap<SignedTransactionId, SmallVec<[Waiter; 1]>>,
}

impl Waiters {
    /// Adds a submission with this number of transactions; returns its id.
    pub(super) fn add_submission(
        &mut self,
        count: usize,
        permit: OwnedSemaphorePermit,
        reply: oneshot::Sender<Vec<SubmitResult>>,
    ) -> u64 {
        let call = self.next_submission_id;
        self.next_submission_id += 1;
        self.submissions.insert(
            call,
            OpenSubmission {
                results: vec![None; count],
                missing: count,
                _permit: permit,
                reply,
            },
        );
        self.finish_if_complete(call);
        call
    }

    /// Sets the result of a transaction by its index in the submission.
    pub(super) fn set_result(&mut self, call: u64, index: usize, answer: SubmitResult) {
        if let Some(open) = self.submissions.get_mut(&call)
            && open.results[index].is_none()
        {
            open.results[index] = Some(answer);
            open.missing -= 1;
            if open.missing == 0 {
                self.finish_if_complete(call);
            }
        }
    }

    /// Registers a transaction whose result follows after its verification.
    pub(super) fn add_waiter(
        &mut self,
        transaction: SignedTransactionId,
        source: Source,
        submission_id: u64,
        index: usize,
    ) {
        let waiters = self.by_transaction.entry(transaction).or_default();
        waiters.push(Waiter {
            source,
            submission_id,
            index,
        });
    }

    /// Delivers an outcome to all submissions that wait for it.
    pub(super) fn deliver(&mut self, outcome: &AdmissionOutcome) {
        let Some(mut waiting) = self.by_transaction.remove(&outcome.signed_id) else {
            return;
        };
        // An unverified transaction stays queued for other submitters of the same one.
        let is_for = |waiter: &Waiter| match outcome.result {
            AdmissionResult::Unverified => waiter.source == outcome.source,
            AdmissionResult::Admitted(_)
            | AdmissionResult::Known
            | AdmissionResult::Rejected(_) => true,
        };
        for waiter in waiting.iter().filter(|waiter| is_for(waiter)) {
            let result = to_submit_result(outcome.id, &outcome.result);
            self.set_result(waiter.submission_id, waiter.index, result);
        }
        waiting.retain(|waiter| !is_for(waiter));
        if !waiting.is_empty() {
            self.by_transaction.insert(outcome.signed_id, waiting);
        }
    }

    fn finish_if_complete(&mut self, call: u64) {
        let is_complete = self
            .submissions
            .get(&call)
            .is_some_and(|call| call.missing == 0);
        if let Some(call) = is_complete
            .then(|| self.submissions.remove(&call))
            .flatten()
        {
            // The receiver is gone if the client has disconnected.
            let _ = call
                .reply
                .send(call.results.into_iter().flatten().collect());
        }
    }
}

fn to_submit_result(id: TransactionId, fate: &AdmissionResult) -> SubmitResult {
    match fate {
        AdmissionResult::Admitted(_) => SubmitResult::Accepted { id, is_new: true },
        AdmissionResult::Known => SubmitResult::Accepted { id, is_new: false },
        AdmissionResult::Rejected(rejection) => rejected(rejection.clone()),
        AdmissionResult::Unverified => SubmitResult::Failed(SubmitError::Unchecked),
    }
}

pub(super) fn rejected(rejection: Rejection) -> SubmitResult {
    SubmitResult::Failed(SubmitError::Rejected(Box::new(rejection)))
}
