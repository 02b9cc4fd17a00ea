//! Formats the status of a transaction.

use pyralog_api::TransactionStatus;
use pyralog_primitives::receipt::{Outcome, Receipt};

use super::event::EventText;
use pyralog_io::text::sanitize;
use pyralog_sdk::sending::{failure_sentence, pending_reason, unknown_reason};
use pyralog_terminal::Row;

/// Returns the status of a transaction as rows.
pub(crate) fn status_rows(status: &TransactionStatus) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    match status {
        TransactionStatus::Pending { standing: at } => {
            rows.push(("status", format!("pending: {}", pending_reason(*at))));
        }
        TransactionStatus::Final {
            height,
            position,
            receipt,
            failure,
            provable,
        } => {
            rows.push(("status", "final".to_owned()));
            rows.push(("height", height.to_string()));
            rows.push(("position", position.to_string()));
            rows.push(("provable", yes_or_not_yet(*provable).to_owned()));
            rows.extend(receipt_rows(receipt, failure.as_deref()));
        }
        TransactionStatus::Rejected { message, .. } => {
            rows.push(("status", format!("rejected: {}", sanitize(message))));
        }
        TransactionStatus::Evicted { message, .. } => {
            rows.push((
                "status",
                format!("evicted from the mempool: {}", sanitize(message)),
            ));
        }
        TransactionStatus::Replaced { by } => rows.push(("status", format!("replaced by {by}"))),
        TransactionStatus::Expired { valid_until } => {
            rows.push(("status", format!("expired after height {valid_until}")));
        }
        TransactionStatus::Unknown { oldest } => {
            rows.push(("status", format!("unknown: {}", unknown_reason(*oldest))));
        }
    }
    rows
}

/// Returns the receipt of a transaction as rows.
pub(crate) fn receipt_rows(receipt: &Receipt, failure: Option<&str>) -> Vec<Row> {
    let mut rows = vec![
        ("fee paid", format!("{} tokens", receipt.fee_paid)),
        ("compute used", receipt.compute_used.to_string()),
    ];
    match &receipt.outcome {
        Outcome::Applied { events } => {
            rows.push(("outcome", "applied".to_owned()));
            rows.extend(
                events
                    .iter()
                    .map(|event| ("event", EventText(event).to_string())),
            );
        }
        Outcome::Failed { action, code } => {
            let word = failure.map_or_else(|| format!("code_{code}"), str::to_owned);
            let sentence = failure_sentence(&word);
            rows.push(("outcome", format!("failed at action {action}: {sentence}")));
        }
    }
    rows
}

fn yes_or_not_yet(provable: bool) -> &'static str {
    if provable { "yes" } else { "not yet" }
}
