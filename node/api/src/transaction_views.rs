//! Response types about transactions.

use pyralog_chain::ActionError;
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::{Amount, Height, TransactionId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::error::RpcError;

/// Result of submitting a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SubmitResponse {
    /// Transaction id, to wait for the transaction.
    pub transaction: TransactionId,
    /// Set if the transaction was already pending or included. This is no error.
    pub known: bool,
}

/// Outcome of one of several transactions that were submitted together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubmitOutcome {
    /// The transaction was accepted.
    Accepted(SubmitResponse),
    /// The transaction was rejected; this does not affect the others.
    Rejected {
        /// Human-readable message.
        message: String,
        /// Machine-readable reason.
        reason: String,
        /// Set if the transaction may be admitted later.
        retryable: bool,
        /// Additional fields that depend on the reason.
        #[serde(flatten)]
        details: Map<String, Value>,
    },
}

impl From<Result<SubmitResponse, RpcError>> for SubmitOutcome {
    fn from(result: Result<SubmitResponse, RpcError>) -> Self {
        match result {
            Ok(submitted) => Self::Accepted(submitted),
            Err(failure) => Self::Rejected {
                message: failure.message,
                reason: failure.reason.into_owned(),
                retryable: failure.retryable,
                details: failure.details,
            },
        }
    }
}

/// Result of a simulated transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SimulationResult {
    /// Height of the last block, after which the transaction was simulated.
    pub height: Height,
    /// Base fee per byte and per compute unit.
    pub base_fee: Amount,
    /// Deposits that the transaction would pay besides its fee.
    pub deposit: Amount,
    /// Deposits that it would get back.
    pub refund: Amount,
    /// Receipt that the transaction would have.
    pub receipt: Receipt,
    /// Failure code, if the transaction would fail.
    pub failure: Option<String>,
}

/// Status of a pending transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PendingStatus {
    /// An earlier nonce of the sender is missing.
    Gapped,
    /// The transaction, or an earlier one of its sender, does not cover the base fee.
    Underpriced,
    /// The transaction can be included in the next block.
    Ready,
}

/// Status of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum TransactionStatus {
    /// The transaction is in the mempool.
    Pending {
        /// Tells whether the transaction can be included if a block has space.
        standing: PendingStatus,
    },
    /// The transaction is in a block that is final and durable.
    Final {
        /// Height of the block.
        height: Height,
        /// Index in the block, counted from 0.
        position: u32,
        /// The receipt.
        receipt: Receipt,
        /// Failure code, if the transaction failed.
        failure: Option<String>,
        /// Set once a header commits to the receipt, so that the node can prove it.
        provable: bool,
    },
    /// The mempool rejected the transaction after verification.
    Rejected {
        /// Human-readable message.
        message: String,
        /// Machine-readable reason.
        reason: String,
        /// Set if the transaction may be admitted later.
        retryable: bool,
    },
    /// The mempool evicted the pending transaction.
    Evicted {
        /// Human-readable message.
        message: String,
        /// Machine-readable reason.
        reason: String,
        /// Set if the transaction may be admitted again.
        retryable: bool,
    },
    /// Another transaction with the same sender and nonce replaced this one.
    Replaced {
        /// Id of the replacement.
        by: TransactionId,
    },
    /// The transaction was not included in time and is no longer valid.
    Expired {
        /// Last height at which it could have been included.
        valid_until: Height,
    },
    /// This node has never received the transaction, or has discarded its status. If it
    /// was included below `oldest`, the node has pruned it.
    Unknown {
        /// Lowest retained height.
        oldest: Height,
    },
}

impl TransactionStatus {
    /// Reports whether the status is final, so that waiting longer changes nothing.
    pub fn is_resolved(&self) -> bool {
        !matches!(self, Self::Pending { .. } | Self::Unknown { .. })
    }
}

/// Condition that a client waits for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum WaitFor {
    /// The transaction is in a final block.
    #[default]
    Final,
    /// The receipt can be proved.
    Provable,
}

/// Returns the failure code of a transaction, if it failed.
pub fn failure_code(receipt: &Receipt) -> Option<String> {
    match receipt.outcome {
        Outcome::Applied { .. } => None,
        Outcome::Failed { code, .. } => Some(match ActionError::from_code(code) {
            Some(error) => error.reason().to_owned(),
            None => format!("code_{code}"),
        }),
    }
}
