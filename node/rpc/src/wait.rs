//! Status of a transaction, immediately or once it is resolved.

use std::sync::Arc;
use std::time::Duration;

use pyralog_api::{PendingStatus, RpcError, TransactionStatus, WaitFor, failure_code};
use pyralog_chain::mempool::{Standing, Status};
use pyralog_primitives::{DurationMs, TransactionId};
use tokio::time::{Instant, timeout_at};

use crate::context::RpcContext;
use crate::errors::{read_error, stopping_error};

/// Maximum duration of one request. Too high: proxies in between close the connection.
/// Clients that want to wait longer repeat the request.
pub(crate) const WAIT_MAX: DurationMs = DurationMs::new(60_000);

/// Delay before the first check whether a transaction has left the mempool without being
/// included. It doubles each time, so that many waiting clients cause less load.
const FIRST_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum interval between checks. Too high: a client learns late that its transaction
/// has expired.
const INTERVAL_MAX: Duration = Duration::from_secs(4);

/// Returns the current status.
pub(crate) async fn status(
    context: &RpcContext,
    id: TransactionId,
) -> Result<TransactionStatus, RpcError> {
    if let Some(status) = final_status(context, id)? {
        return Ok(status);
    }
    let status = context.pool.status(id).await.ok_or_else(stopping_error)?;
    Ok(match status {
        Status::Pending { standing } => TransactionStatus::Pending {
            standing: to_pending_status(standing),
        },
        Status::Rejected { reason } => TransactionStatus::Rejected {
            message: reason.to_string(),
            reason: reason.reason().to_owned(),
            retryable: reason.is_retryable(),
        },
        Status::Evicted { reason } => TransactionStatus::Evicted {
            message: reason.to_string(),
            reason: reason.reason().to_owned(),
            retryable: reason.is_retryable(),
        },
        Status::Replaced { by } => TransactionStatus::Replaced { by },
        // Another branch can still include it.
        Status::Expired { valid_until } if valid_until > context.head().height => {
            TransactionStatus::Pending {
                standing: PendingStatus::Ready,
            }
        }
        Status::Expired { valid_until } => TransactionStatus::Expired { valid_until },
        // Not final and durable yet: reported as pending until then.
        Status::Included { height } if height >= context.store.oldest() => {
            final_status(context, id)?.unwrap_or(TransactionStatus::Pending {
                standing: PendingStatus::Ready,
            })
        }
        // The mempool can remember a transaction whose block is pruned.
        Status::Included { .. } | Status::Unknown => TransactionStatus::Unknown {
            oldest: context.store.oldest(),
        },
    })
}

/// Returns the status once it is resolved, or after a timeout.
pub(crate) async fn wait(
    context: &RpcContext,
    id: TransactionId,
    timeout: DurationMs,
    wait_for: WaitFor,
) -> Result<TransactionStatus, RpcError> {
    let timeout = timeout.get().min(WAIT_MAX.get());
    let deadline = Instant::now() + Duration::from_millis(timeout);
    let mut heads = context.feed.subscribe();
    let mut stop = context.stop.clone();
    let mut interval = FIRST_INTERVAL;
    loop {
        heads.mark_unchanged();
        let status = status(context, id).await?;
        if is_satisfied(&status, wait_for) || Instant::now() >= deadline {
            return Ok(status);
        }
        let look_again = deadline.min(Instant::now() + interval);
        interval = INTERVAL_MAX.min(interval * 2);
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return Err(stopping_error()),
            // Check again after a new head, or when the interval is over.
            _ = timeout_at(look_again, wait_for_inclusion(context, &mut heads, id)) => {}
        }
    }
}

/// Waits for a block with the transaction. Searching each new head is cheaper than
/// querying the mempool.
async fn wait_for_inclusion(
    context: &RpcContext,
    heads: &mut tokio::sync::watch::Receiver<Arc<pyralog_core::chain::ChainHead>>,
    id: TransactionId,
) {
    while heads.changed().await.is_ok() {
        if !matches!(final_status(context, id), Ok(None)) {
            return;
        }
    }
    std::future::pending::<()>().await;
}

fn is_satisfied(status: &TransactionStatus, wait_for: WaitFor) -> bool {
    match (status, wait_for) {
        (TransactionStatus::Final { provable, .. }, WaitFor::Provable) => *provable,
        // An unknown transaction may still arrive from another node.
        (status, _) => status.is_resolved(),
    }
}

/// Returns the final status of a transaction; `None` if no durable block contains it.
fn final_status(
    context: &RpcContext,
    id: TransactionId,
) -> Result<Option<TransactionStatus>, RpcError> {
    let Some(location) = context.store.transaction_location(id).map_err(read_error)? else {
        return Ok(None);
    };
    let receipt = context.store.receipt(location).map_err(read_error)?;
    Ok(receipt.map(|receipt| TransactionStatus::Final {
        height: location.height,
        position: location.position,
        failure: failure_code(&receipt),
        receipt,
        provable: context.head().height > location.height,
    }))
}

const fn to_pending_status(standing: Standing) -> PendingStatus {
    match standing {
        Standing::Gapped => PendingStatus::Gapped,
        Standing::Underpriced => PendingStatus::Underpriced,
        Standing::Ready => PendingStatus::Ready,
    }
}
