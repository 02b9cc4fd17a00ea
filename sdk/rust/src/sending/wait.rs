//! Waits for the result of a transaction.

use std::time::{Duration, Instant};

use pyralog_api::{PyralogClient, TransactionStatus, WaitFor};
use pyralog_primitives::{DurationMs, TransactionId};

use super::SendError;
use super::{failure_sentence, pending_reason, unknown_reason};
use crate::node::{NodeClient, REQUEST_TIMEOUT, RequestError};
use crate::timeout::Timeout;
use pyralog_io::text::sanitize;

/// Maximum duration of one waiting request. Nodes wait no longer, and proxies close
/// connections that are idle for long.
const REQUEST_WAIT_MAX: Duration = Duration::from_mins(1);

/// Interval between requests if the node responds without waiting. Too low: the client
/// floods the node with requests. Too high: the result is reported late.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// State to wait for, and the timeout.
#[derive(Clone, Copy, Debug)]
pub struct WaitOptions {
    /// Whether to wait for the next block too, which makes the result provable.
    pub provable: bool,
    /// Maximum time to wait.
    pub timeout: Timeout,
}

impl WaitOptions {
    /// Returns the name of the state.
    pub const fn state_name(self) -> &'static str {
        if self.provable { "provable" } else { "final" }
    }

    fn is_reached(self, status: &TransactionStatus) -> bool {
        match status {
            TransactionStatus::Final { provable, .. } => *provable || !self.provable,
            status => status.is_resolved(),
        }
    }
}

/// Waits until the transaction reaches the wanted state, with as many requests as
/// necessary. Returns the last known status when the timeout expires. Calls `on_progress` every second.
pub fn wait(
    node: &NodeClient,
    id: TransactionId,
    wanted: WaitOptions,
    mut on_progress: impl FnMut(Duration),
) -> Result<TransactionStatus, RequestError> {
    let begun = Instant::now();
    let wait_for = if wanted.provable {
        WaitFor::Provable
    } else {
        WaitFor::Final
    };
    loop {
        let left = wanted.timeout.get().saturating_sub(begun.elapsed());
        let call = left.min(REQUEST_WAIT_MAX);
        let milliseconds = u64::try_from(call.as_millis()).unwrap_or(u64::MAX);
        let status = node.request_with_timeout(
            call + REQUEST_TIMEOUT,
            |client| client.wait_transaction(id, DurationMs::new(milliseconds), Some(wait_for)),
            || on_progress(begun.elapsed()),
        )?;
        if wanted.is_reached(&status) || begun.elapsed() >= wanted.timeout.get() {
            return Ok(status);
        }
        let left = wanted.timeout.get().saturating_sub(begun.elapsed());
        std::thread::sleep(left.min(POLL_INTERVAL));
    }
}

/// Returns an error unless the transaction succeeded and reached the wanted state.
pub fn check_outcome(
    id: TransactionId,
    status: &TransactionStatus,
    wanted: WaitOptions,
) -> Result<(), SendError> {
    let not_settled = |known: String| SendError::WaitTimeout {
        id,
        waited: wanted.timeout,
        wanted: wanted.state_name(),
        known,
        flag: if wanted.provable { " --provable" } else { "" },
    };
    match status {
        TransactionStatus::Final {
            failure, receipt, ..
        } if failure.is_some() => Err(SendError::Failed {
            fee_paid: receipt.fee_paid,
            sentence: failure_sentence(failure.as_deref().unwrap_or_default()),
        }),
        TransactionStatus::Final { height, .. } if !wanted.is_reached(status) => {
            Err(not_settled(format!("it is final at height {height}")))
        }
        TransactionStatus::Final { .. } => Ok(()),
        TransactionStatus::Pending { standing: at } => Err(not_settled(format!(
            "it is pending, and {}",
            pending_reason(*at)
        ))),
        TransactionStatus::Unknown { oldest } => Err(not_settled(unknown_reason(*oldest))),
        TransactionStatus::Rejected { message, .. }
        | TransactionStatus::Evicted { message, .. } => Err(SendError::NotIncluded(format!(
            "{}; send a new transaction",
            sanitize(message)
        ))),
        TransactionStatus::Replaced { by } => Err(SendError::NotIncluded(format!(
            "it was replaced by {by}, which has the same sender and nonce"
        ))),
        TransactionStatus::Expired { valid_until } => Err(SendError::NotIncluded(format!(
            "it expired at height {valid_until} without being included; send a new transaction"
        ))),
    }
}
