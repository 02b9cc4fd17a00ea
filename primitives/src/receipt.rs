//! Transaction receipts.
//!
//! A block commits to the *summaries* of its receipts, in which a Merkle root replaces
//! the events. So one event can be proved without the others.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::{KEY_BYTES_MAX, NAME_BYTES_MAX, Name};
use crate::amount::Amount;
use crate::codec::{Bytes, Canonical, List};
use crate::ids::TransactionId;
use crate::merkle::{MerkleRoot, encoded_root, encoded_roots};
use crate::numbers::{Compute, FailureCode};

/// Maximum number of events of a transaction. Too low: a full batch of actions cannot
/// report its effects. Too high: receipts outgrow their transactions.
pub const EVENT_COUNT_MAX: usize = 256;
/// Maximum number of attributes of an event: enough for sender, recipient, object and
/// amount, with a margin.
pub const ATTRIBUTE_COUNT_MAX: usize = 16;
/// Maximum length of an attribute. An attribute is an id, a name, a number or, at most, a
/// key; documents stay in the state.
pub const ATTRIBUTE_BYTES_MAX: usize = 4 + KEY_BYTES_MAX;

/// Result of executing a transaction in the block that includes it.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Receipt {
    /// Id of the transaction.
    pub transaction: TransactionId,
    /// Fee that the sender paid; also charged if the transaction failed.
    pub fee_paid: Amount,
    /// Compute units used by execution.
    pub compute_used: Compute,
    /// Outcome of execution.
    pub outcome: Outcome,
}

impl Canonical for Receipt {
    const ENCODED_BYTES_MAX: usize = 2 * 1024 * 1024;
}

/// Outcome of execution. New variants are appended at the end.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Outcome {
    /// Every action took effect.
    Applied {
        /// Events in the order of execution.
        events: List<Event, EVENT_COUNT_MAX>,
    },
    /// No action took effect; the fee was paid and the nonce consumed.
    Failed {
        /// Index of the failed action, counted from 0.
        action: u16,
        /// Failure code.
        code: FailureCode,
    },
}

/// Event emitted by a transaction, for subscribers and queries.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// Kind of event, such as `transfer`.
    pub name: Name,
    /// Attributes in a fixed order.
    pub attributes: List<Attribute, ATTRIBUTE_COUNT_MAX>,
}

/// Named value of an event.
#[derive(
    Clone,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct Attribute {
    /// Name of the attribute.
    pub name: Name,
    /// Canonical encoding of the value.
    pub value: Bytes<ATTRIBUTE_BYTES_MAX>,
}

impl Canonical for Event {
    const ENCODED_BYTES_MAX: usize = 4
        + NAME_BYTES_MAX
        + 4
        + ATTRIBUTE_COUNT_MAX * (4 + NAME_BYTES_MAX + 4 + ATTRIBUTE_BYTES_MAX);
}

/// Receipt with the Merkle root of its events instead of the events.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct ReceiptSummary {
    /// Id of the transaction.
    pub transaction: TransactionId,
    /// Fee that the sender paid.
    pub fee_paid: Amount,
    /// Compute units used by execution.
    pub compute_used: Compute,
    /// Outcome of execution.
    pub outcome: OutcomeSummary,
}

/// Summary of an outcome. New variants are appended at the end.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum OutcomeSummary {
    /// Every action took effect.
    Applied {
        /// Merkle root of the encoded events, in order.
        events_root: MerkleRoot,
    },
    /// No action took effect.
    Failed {
        /// Index of the failed action, counted from 0.
        action: u16,
        /// Failure code.
        code: FailureCode,
    },
}

impl Canonical for ReceiptSummary {
    const ENCODED_BYTES_MAX: usize = 32 + 16 + 8 + 1 + 32;
}

impl Receipt {
    /// Returns the summary to which a block commits.
    pub fn summary(&self) -> ReceiptSummary {
        self.summary_with(encoded_root(self.events()))
    }

    /// Returns the events; a failed transaction has none.
    fn events(&self) -> &[Event] {
        match &self.outcome {
            Outcome::Applied { events } => events,
            Outcome::Failed { .. } => &[],
        }
    }

    fn summary_with(&self, events_root: MerkleRoot) -> ReceiptSummary {
        let outcome = match &self.outcome {
            Outcome::Applied { .. } => OutcomeSummary::Applied { events_root },
            Outcome::Failed { action, code } => OutcomeSummary::Failed {
                action: *action,
                code: *code,
            },
        };
        ReceiptSummary {
            transaction: self.transaction,
            fee_paid: self.fee_paid,
            compute_used: self.compute_used,
            outcome,
        }
    }
}

/// Returns [`Receipt::summary`] of each receipt. Hashes all their events together.
pub(crate) fn summarize_receipts(receipts: &[Receipt]) -> Vec<ReceiptSummary> {
    let roots = encoded_roots(receipts.iter().map(Receipt::events));
    let pairs = receipts.iter().zip(roots);
    pairs
        .map(|(receipt, root)| receipt.summary_with(root))
        .collect()
}
