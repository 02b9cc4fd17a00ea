//! Subjects of proofs.

use pyralog_primitives::action::Name;
use pyralog_primitives::state::StateKey;
use pyralog_primitives::{LeafIndex, TransactionId};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Statement that a proof is requested for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum Subject {
    /// The value of a state key, or its absence.
    State {
        /// The key.
        key: StateKey,
    },
    /// Inclusion of a transaction in its block.
    Transaction {
        /// Transaction id.
        transaction: TransactionId,
    },
    /// Receipt of a transaction.
    Receipt {
        /// Transaction id.
        transaction: TransactionId,
    },
    /// An event of a transaction.
    Event {
        /// Transaction id.
        transaction: TransactionId,
        /// Index of the event in the transaction, counted from 0.
        event: LeafIndex,
    },
    /// An entry of a journal.
    JournalEntry {
        /// Name of the journal.
        journal: Name,
        /// Index of the entry, counted from 0.
        index: LeafIndex,
    },
}
