//! Actions of storage audits, in which the keeper of a journal shows randomly chosen entries.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::Value;
use crate::codec::List;
use crate::hash::Hash;
use crate::keys::Address;
use crate::merkle::InclusionProof;

/// Number of entries that a challenge samples. Too low: a keeper who has lost data often passes (with
/// 10 % lost, in 3.4 % of the challenges). Too high: a response does not fit a transaction.
pub const SAMPLE_COUNT: usize = 32;

/// Action of a storage audit. New variants are appended at the end.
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
pub enum StorageAction {
    /// Challenges the keeper. It replaces the sender's earlier challenge.
    Challenge {
        /// Random bytes, so that the keeper cannot predict the samples.
        salt: Hash,
    },
    /// Responds to a challenge. It must be the only action of its transaction.
    Respond {
        /// Sender of the challenge.
        auditor: Address,
        /// The sampled entries, in the order of the challenge.
        openings: List<Opening, SAMPLE_COUNT>,
    },
}

/// Journal entry with its Merkle path.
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
pub struct Opening {
    /// The entry.
    pub entry: Value,
    /// Its inclusion in the journal.
    pub proof: InclusionProof,
}
