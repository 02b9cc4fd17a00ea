//! Load: accounts that send each other transfers until the node exits.

use std::sync::{Arc, Mutex};

use jsonrpsee::core::ClientError;
use jsonrpsee::http_client::HttpClient;
use pyralog_api::{Hex, PyralogClient, RpcError, SubmitOutcome, TransactionStatus};
use pyralog_primitives::receipt::Receipt;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::{Amount, DurationMs, Height, Nonce, TransactionId};
use pyralog_testnet::{Account, NodeProcess, TestRng};
use tokio::task::JoinSet;

/// Maximum number of transfers per submission.
const TOGETHER_COUNT_MAX: usize = 8;
/// Timeout, longer than any block takes.
const WAIT: DurationMs = DurationMs::new(30_000);

/// Transfer that a node has reported as final.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct AcknowledgedPayment {
    pub(crate) transaction: TransactionId,
    pub(crate) height: Height,
    pub(crate) position: u32,
    pub(crate) receipt: Receipt,
}

/// All acknowledged transfers, in the order of their acknowledgement.
pub(crate) type AcknowledgedPayments = Arc<Mutex<Vec<AcknowledgedPayment>>>;

impl AcknowledgedPayment {
    /// Returns the acknowledgement in a transaction status; `None` if it is not final.
    pub(crate) fn from_status(
        transaction: TransactionId,
        status: TransactionStatus,
    ) -> Option<Self> {
        match status {
            TransactionStatus::Final {
                height,
                position,
                receipt,
                ..
            } => Some(Self {
                transaction,
                height,
                position,
                receipt,
            }),
            _ => None,
        }
    }
}

/// Starts this many accounts; each sends transfers to the next until the node exits.
pub(crate) fn start_payers(
    node: &NodeProcess,
    count: usize,
    chance: &mut TestRng,
    book: &AcknowledgedPayments,
) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    for index in 0..count {
        tasks.spawn(pay_until_node_exits(
            Account::development(index),
            Account::development((index + 1) % count),
            node.client(),
            chance.split(),
            Arc::clone(book),
        ));
    }
    tasks
}

/// Sends transfers, waits until they are final and records them, until the node exits.
/// Fails if a running node rejects a transfer.
async fn pay_until_node_exits(
    account: Account,
    to: Account,
    client: HttpClient,
    mut chance: TestRng,
    book: AcknowledgedPayments,
) {
    loop {
        let count = 1 + chance.below(TOGETHER_COUNT_MAX);
        match pay(&account, &to, &client, count, &book).await {
            Ok(()) => {}
            Err(error) => match RpcError::from_client_error(&error) {
                Some(failure) if failure.reason != "stopping" => {
                    panic!("a payment failed: {failure:?}")
                }
                _ => return,
            },
        }
    }
}

async fn pay(
    account: &Account,
    to: &Account,
    client: &HttpClient,
    count: usize,
    book: &AcknowledgedPayments,
) -> Result<(), ClientError> {
    let status = client.node_status().await?;
    let first = client.next_nonce(account.address()).await?;
    let nonces = (first.get()..).take(count).map(Nonce::new);
    let payments: Vec<Transaction> = nonces
        .map(|nonce| account.sign_payment(&status, nonce, to.address(), Amount::new(7)))
        .collect();
    let ids: Vec<TransactionId> = payments.iter().map(Transaction::id).collect();
    let outcomes = client.submit_transactions(payments.into_iter().map(Hex).collect());
    for (outcome, id) in outcomes.await?.into_iter().zip(ids) {
        match outcome {
            SubmitOutcome::Accepted(submitted) => assert_eq!(submitted.transaction, id),
            SubmitOutcome::Rejected { ref reason, .. } if reason == "stopping" => return Ok(()),
            // A transfer that the previous process never acknowledged was in its log,
            // and became final after this task had requested the nonce.
            SubmitOutcome::Rejected { ref reason, .. } if reason == "nonce_too_low" => {
                return Ok(());
            }
            rejected @ SubmitOutcome::Rejected { .. } => panic!("{rejected:?}"),
        }
        let status = client.wait_transaction(id, WAIT, None).await?;
        let told = AcknowledgedPayment::from_status(id, status.clone());
        let told = told.unwrap_or_else(|| panic!("a payment is not final: {status:?}"));
        book.lock().unwrap().push(told);
    }
    Ok(())
}
