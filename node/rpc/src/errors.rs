//! Conversion of internal errors to RPC errors.

use std::fmt::Display;

use pyralog_api::{RpcError, RpcErrorKind};
use pyralog_chain::mempool::Rejection;
use pyralog_chain::{InvalidTransaction, ProveError, SimulateError};
use pyralog_kv::ReadError;
use pyralog_primitives::Height;
use pyralog_store::HistoryError;
use pyralog_store::replica::ProofError;
use serde_json::json;

/// Logs an internal error, and returns an RPC error without its details.
pub(crate) fn internal_error(what: &'static str, cause: &impl Display) -> RpcError {
    tracing::error!(%cause, "{what} failed");
    let message = format!("{what} failed on this node; see its log for the cause");
    RpcError::transient(RpcErrorKind::Internal, "internal", message)
}

/// Returns the error for a failed read from the store.
#[expect(clippy::needless_pass_by_value, reason = "it is given to `map_err`")]
pub(crate) fn read_error(error: ReadError) -> RpcError {
    internal_error("reading the store", &error)
}

pub(crate) fn stopping_error() -> RpcError {
    let message = "the node is stopping; try another node, or try again later";
    RpcError::transient(RpcErrorKind::Internal, "stopping", message)
}

/// Returns the error for a block that is not committed yet, pruned or nonexistent.
pub(crate) fn missing_block_error(height: Height, head: Height, oldest: Height) -> RpcError {
    if height > head {
        let message = format!("block {height} is not committed yet; the last block is {head}");
        RpcError::transient(RpcErrorKind::NotCommitted, "not_committed", message)
            .with_detail("head", json!(head))
    } else if height < oldest {
        let message =
            format!("block {height} is pruned on this node; the oldest retained block is {oldest}");
        RpcError::new(RpcErrorKind::Pruned, "pruned", message).with_detail("oldest", json!(oldest))
    } else {
        let message = format!("block {height} does not exist; the first block has height 1");
        RpcError::new(RpcErrorKind::NotFound, "no_such_block", message)
    }
}

pub(crate) fn missing_transaction_error(oldest: Height) -> RpcError {
    let message = format!(
        "transaction not found in the retained blocks, from height {oldest} on; for pending \
         transactions use pyralog_transactionStatus"
    );
    RpcError::new(RpcErrorKind::NotFound, "no_such_transaction", message)
        .with_detail("oldest", json!(oldest))
}

pub(crate) fn history_error(error: &HistoryError, head: Height) -> RpcError {
    match error {
        HistoryError::AboveHead { asked, head } => {
            missing_block_error(*asked, *head, Height::new(0))
        }
        HistoryError::Pruned { asked, oldest } => missing_block_error(*asked, head, *oldest),
        other => internal_error("reading the store", other),
    }
}

pub(crate) fn rejection_error(rejection: &Rejection) -> RpcError {
    let kind = match rejection {
        Rejection::PoolFull { .. } | Rejection::SenderLimit { .. } => RpcErrorKind::Busy,
        _ => RpcErrorKind::Rejected,
    };
    let failure = RpcError::new(kind, rejection.reason(), rejection.to_string());
    let failure = failure.retryable_if(rejection.is_retryable());
    match rejection {
        Rejection::FeeTooLow { needed, .. } => failure.with_detail("needed", json!(needed)),
        Rejection::NonceTooLow { next, .. } => failure.with_detail("next_nonce", json!(next)),
        Rejection::NonceTooHigh { next, max, .. } => failure
            .with_detail("next_nonce", json!(next))
            .with_detail("nonce_max", json!(max)),
        Rejection::BalanceTooLow { needed, balance } => failure
            .with_detail("needed", json!(needed))
            .with_detail("balance", json!(balance)),
        Rejection::Expired { height, .. } => failure.with_detail("height", json!(height)),
        Rejection::ValidTooLong { max, .. } => failure.with_detail("valid_until_max", json!(max)),
        Rejection::ReplacementUnderpriced {
            tip_min,
            fee_max_min,
        } => failure
            .with_detail("tip_min", json!(tip_min))
            .with_detail("fee_max_min", json!(fee_max_min)),
        Rejection::PoolFull { tip_min, .. } => failure.with_detail("tip_min", json!(tip_min)),
        _ => failure,
    }
}

pub(crate) fn unfit_error(reason: &InvalidTransaction) -> RpcError {
    RpcError::new(RpcErrorKind::Rejected, reason.reason(), reason.to_string())
}

pub(crate) fn simulation_error(error: &SimulateError<ReadError>) -> RpcError {
    match error {
        SimulateError::Invalid(reason) => unfit_error(reason),
        SimulateError::State(error) => internal_error("reading the state", error),
    }
}

pub(crate) fn proof_error(error: &ProofError, head: Height) -> RpcError {
    let message = error.to_string();
    match error {
        ProofError::NotYet => {
            RpcError::transient(RpcErrorKind::NotCommitted, "not_committed", message)
        }
        ProofError::NotFound { .. }
        | ProofError::Prove(ProveError::UnknownJournal | ProveError::UnknownEntry { .. }) => {
            RpcError::new(RpcErrorKind::NotFound, "nothing_to_prove", message)
        }
        ProofError::Prove(ProveError::Read(error)) => history_error(error, head),
        ProofError::Prove(ProveError::NotInTree) => {
            RpcError::new(RpcErrorKind::InvalidParams, "use_journal_entry", message)
        }
        ProofError::Prove(ProveError::EntriesOffChain) => {
            RpcError::new(RpcErrorKind::InvalidParams, "entries_off_chain", message)
        }
        ProofError::Prove(ProveError::TooManyTransitions) => {
            RpcError::new(RpcErrorKind::LimitExceeded, "too_many_transitions", message)
        }
        ProofError::Prove(_) => internal_error("proving", error),
        ProofError::Read(error) => read_error(error.clone()),
    }
}
