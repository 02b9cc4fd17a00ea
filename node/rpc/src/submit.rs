//! Submission of transactions.

use jsonrpsee::Extensions;
use pyralog_api::{Hex, RpcError, RpcErrorKind, SubmitOutcome, SubmitResponse};
use pyralog_chain::mempool::Source;
use pyralog_core::pool::{PoolHandle, QueueFull, SubmitError, SubmitResult};
use pyralog_primitives::ByteCount;
use pyralog_primitives::transaction::Transaction;
use pyralog_telemetry::metrics::Metrics;

use crate::context::RpcContext;
use crate::errors::{rejection_error, stopping_error};
use crate::middleware::Caller;

/// Maximum number of transactions per request. With more, they would wait for each other
/// longer than the verification of a batch takes.
pub(crate) const SUBMIT_COUNT_MAX: usize = 1024;

/// Methods that submit transactions.
const SUBMIT_METHODS: [&str; 2] = ["pyralog_submitTransaction", "pyralog_submitTransactions"];

/// Rejects a submission if the mempool is busy, by the text of its parameters alone:
/// before they are decoded, so that rejected requests cost little time.
pub(crate) fn reject_if_busy(
    pool: &PoolHandle,
    metrics: &Metrics,
    method: &str,
    params: &str,
) -> Result<(), RpcError> {
    if !SUBMIT_METHODS.contains(&method) {
        return Ok(());
    }
    // Two hex digits per byte; the rest of the parameters is short.
    let bytes = ByteCount::new(params.len() as u64 / 2);
    let count = params.matches(',').count() + 1;
    if pool.has_capacity(Source::new(0), count, bytes) {
        Ok(())
    } else {
        Err(busy_error(metrics))
    }
}

pub(crate) async fn submit_transaction(
    context: &RpcContext,
    caller: &Extensions,
    transaction: Transaction,
) -> Result<SubmitResponse, RpcError> {
    let mut outcomes = submit_to_pool(context, caller, vec![transaction]).await?;
    outcomes.pop().unwrap_or_else(|| Err(stopping_error()))
}

pub(crate) async fn submit_transactions(
    context: &RpcContext,
    caller: &Extensions,
    transactions: Vec<Hex<Transaction>>,
) -> Result<Vec<SubmitOutcome>, RpcError> {
    let count = transactions.len();
    if count > SUBMIT_COUNT_MAX {
        let message = format!(
            "{count} transactions are too many for one request; send at most {SUBMIT_COUNT_MAX}"
        );
        let failure = RpcError::new(
            RpcErrorKind::LimitExceeded,
            "too_many_transactions",
            message,
        );
        return Err(failure.with_detail("limit", SUBMIT_COUNT_MAX));
    }
    let transactions = transactions.into_iter().map(|Hex(transaction)| transaction);
    let outcomes = submit_to_pool(context, caller, transactions.collect()).await?;
    Ok(outcomes.into_iter().map(SubmitOutcome::from).collect())
}

async fn submit_to_pool(
    context: &RpcContext,
    caller: &Extensions,
    transactions: Vec<Transaction>,
) -> Result<Vec<Result<SubmitResponse, RpcError>>, RpcError> {
    if context.is_disk_low() {
        context.metrics.rpc.count_shed("disk_low");
        let message = "the disk of this node is nearly full, so it rejects transactions; reads \
                       still work. Use another node, or free disk space on this one";
        return Err(RpcError::transient(
            RpcErrorKind::DiskLow,
            "disk_low",
            message,
        ));
    }
    let bytes: u64 = transactions
        .iter()
        .map(|transaction| transaction.encoded_bytes().get())
        .sum();
    let source = caller
        .get::<Caller>()
        .map_or(Source::new(0), |caller| caller.source);
    let traced = context.traces.as_ref().map(|traces| {
        let ids = transactions
            .iter()
            .map(|transaction| traces.on_submit(transaction));
        (traces, ids.collect::<Vec<_>>())
    });
    let answers = context
        .pool
        .submit(source, transactions, ByteCount::new(bytes))
        .await;
    if let Some((traces, ids)) = traced {
        for (index, id) in ids
            .into_iter()
            .enumerate()
            .filter_map(|(index, id)| Some((index, id?)))
        {
            let answer = answers.as_ref().ok().and_then(|answers| answers.get(index));
            traces.on_admission(
                id,
                matches!(answer, Some(SubmitResult::Accepted { is_new: true, .. })),
            );
        }
    }
    let answers = answers.map_err(|QueueFull| busy_error(&context.metrics))?;
    Ok(answers
        .into_iter()
        .map(|answer| to_rpc_result(context, answer))
        .collect())
}

fn to_rpc_result(context: &RpcContext, answer: SubmitResult) -> Result<SubmitResponse, RpcError> {
    match answer {
        SubmitResult::Accepted { id, is_new } => Ok(SubmitResponse {
            transaction: id,
            known: !is_new,
        }),
        SubmitResult::Failed(SubmitError::Rejected(rejection)) => Err(rejection_error(&rejection)),
        SubmitResult::Failed(SubmitError::Stopping) => Err(stopping_error()),
        SubmitResult::Failed(SubmitError::Busy) => Err(busy_error(&context.metrics)),
        SubmitResult::Failed(SubmitError::Unchecked) => {
            let message = "the transaction was not verified, because a forged one preceded it on \
                           the same connection; send it again";
            Err(RpcError::transient(
                RpcErrorKind::Busy,
                "unchecked",
                message,
            ))
        }
    }
}

fn busy_error(metrics: &Metrics) -> RpcError {
    metrics.rpc.count_shed("busy");
    let message = "too many transactions are waiting for verification; try again in a moment";
    RpcError::transient(RpcErrorKind::Busy, "busy", message)
}
