//! Errors of sending a transaction, and failures of the transaction itself.

use pyralog_api::{RpcError, RpcErrorKind};
use pyralog_primitives::action::VALUE_BYTES_MAX;
use pyralog_primitives::transaction::SignError;
use pyralog_primitives::{Address, Amount, TransactionId};

use super::{failure_sentence, hint};
use crate::error::Error;
use crate::node::RequestError;
use crate::timeout::Timeout;
use pyralog_io::exit::Exit;
use pyralog_io::text::sanitize;

/// Error of sending a transaction. It shows whether the transaction may be on the chain.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "the messages describe the variants")]
pub enum SendError {
    // The transaction was not sent.
    #[error("no local key has the address {0}; `pyralog keys list` shows the available keys")]
    NoKey(Address),
    #[error(
        "the key of {key} is public and only for development networks, but the chain id \
         '{chain_id}' does not begin with 'dev-'; use your own key"
    )]
    DevelopmentKey { key: String, chain_id: String },
    #[error(
        "insufficient balance: {sender} has {balance} tokens, the transaction needs {moved} plus \
         a fee limit of {fee_max} (the current fee is {fee_now}; --fee-max sets the limit)"
    )]
    InsufficientBalance {
        sender: Address,
        balance: Amount,
        moved: Amount,
        fee_max: Amount,
        fee_now: Amount,
    },
    #[error(
        "transaction not sent, because it would fail: {}{}{}",
        failure_sentence(reason),
        action_suffix(*action),
        pending_hint(*pending)
    )]
    WouldFail {
        action: u16,
        reason: String,
        /// Number of the sender's pending transactions that precede it.
        pending: u64,
    },
    #[error(
        "transaction not sent: the value is larger than {VALUE_BYTES_MAX} bytes; store it \
         elsewhere and notarize its hash"
    )]
    ValueTooLong,
    #[error("transaction not sent: {0}")]
    Sign(#[from] SignError),
    #[error("transaction not sent: {}{}", sanitize(&.0.message), remedy(.0))]
    SimulationRejected(RpcError),

    #[error(
        "duplicate transaction: another program has just sent the identical transaction {id}; \
         try again, or pass a different --nonce to each program"
    )]
    Duplicate { id: TransactionId },

    // The transaction was sent.
    #[error("transaction rejected: {}{}", sanitize(&.0.message), remedy(.0))]
    Rejected(RpcError),
    #[error(
        "{problem}\nThe node may have received transaction {id}; check with: \
         pyralog tx status {id}"
    )]
    MaybeSubmitted {
        id: TransactionId,
        problem: Box<RequestError>,
    },
    #[error("{problem}\nTo keep waiting: pyralog tx wait {id}")]
    LostWhileWaiting {
        id: TransactionId,
        problem: Box<RequestError>,
    },
    #[error("not {wanted} after {waited}: {known}; to keep waiting: pyralog tx wait {id}{flag}")]
    WaitTimeout {
        id: TransactionId,
        waited: Timeout,
        wanted: &'static str,
        known: String,
        flag: &'static str,
    },
    #[error("transaction failed, and its fee of {fee_paid} tokens was charged: {sentence}")]
    Failed { fee_paid: Amount, sentence: String },
    #[error("the transaction is not on the chain: {0}")]
    NotIncluded(String),
}

impl SendError {
    /// Converts an error of simulating a transaction.
    pub(crate) fn from_simulation(error: RequestError) -> Error {
        match error {
            RequestError::Rpc(failure) if failure.kind == RpcErrorKind::Rejected => {
                Self::SimulationRejected(failure).into()
            }
            other => other.into(),
        }
    }

    /// Converts an error of submitting a transaction.
    pub(crate) fn from_submission(error: RequestError) -> Error {
        match error {
            RequestError::Rpc(failure)
                if matches!(failure.kind, RpcErrorKind::Rejected | RpcErrorKind::Busy) =>
            {
                Self::Rejected(failure).into()
            }
            other => other.into(),
        }
    }

    /// Reports whether another transaction of the sender used the nonce that was the next
    /// free one.
    pub fn is_nonce_race(&self) -> bool {
        match self {
            Self::SimulationRejected(failure) | Self::Rejected(failure) => matches!(
                failure.reason.as_ref(),
                // `replacement_underpriced`: the other transaction is still pending.
                "nonce_too_low" | "nonce_ahead" | "replacement_underpriced"
            ),
            Self::Duplicate { .. } => true,
            _ => false,
        }
    }

    /// Returns the exit code of the error.
    pub fn exit_code(&self) -> Exit {
        match self {
            Self::MaybeSubmitted { problem, .. } | Self::LostWhileWaiting { problem, .. } => {
                problem.exit_code()
            }
            Self::NoKey(_)
            | Self::DevelopmentKey { .. }
            | Self::InsufficientBalance { .. }
            | Self::WouldFail { .. }
            | Self::ValueTooLong
            | Self::Duplicate { .. }
            | Self::Sign(_)
            | Self::SimulationRejected(_)
            | Self::Rejected(_)
            | Self::WaitTimeout { .. }
            | Self::Failed { .. }
            | Self::NotIncluded(_) => Exit::Runtime,
        }
    }
}

fn remedy(failure: &RpcError) -> String {
    let hint = hint(&failure.reason);
    if hint.is_empty() && failure.retryable && !failure.message.contains("again") {
        return "; try again".to_owned();
    }
    hint
}

/// Names the failed action. Omitted for the first one: most transactions have only one
/// action.
fn action_suffix(action: u16) -> String {
    match action {
        0 => String::new(),
        later => format!(" (action {later})"),
    }
}

fn pending_hint(pending: u64) -> String {
    match pending {
        0 => String::new(),
        count => format!(
            ". {count} transaction(s) of this account are pending before it; if they change that, \
             wait until they are final and try again"
        ),
    }
}
