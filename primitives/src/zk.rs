//! Actions with zero-knowledge or STARK proofs, and the statements that they prove.
//!
//! These types are only encodings. The crate `pyralog-zk` validates field elements and curve
//! points, and verifies proofs.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::codec::{Bytes, Canonical, List};
use crate::hash::{Domain, Hash};
use crate::keys::Address;
use crate::numbers::Height;
use crate::text::{fixed_bytes, text_as_hex};
use crate::transaction::TRANSACTION_BYTES_MAX;

/// Maximum number of public inputs of a Groth16 proof. Too high: verification becomes expensive,
/// and hashing the inputs into one is cheaper. Too low: statements must hash their inputs too early.
pub const INPUT_COUNT_MAX: usize = 64;
/// Maximum length of a Groth16 verifying key: four points, a count, and a point for each input and
/// for the constant 1.
pub const KEY_BYTES_MAX: usize = 32 + 3 * 64 + 8 + 32 * (INPUT_COUNT_MAX + 1);
/// Maximum length of the public inputs of a STARK; the longest have 192 bytes.
pub const STARK_INPUT_BYTES_MAX: usize = 256;

/// Id of a statement; it is never reused.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
pub struct StatementId(u32);

impl StatementId {
    /// Creates a statement id.
    pub const fn new(raw: u32) -> Self {
        Self(raw)
    }

    /// Returns the number.
    pub const fn get(self) -> u32 {
        self.0
    }
}

impl std::fmt::Display for StatementId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)
    }
}

fixed_bytes!(
    /// Little-endian bytes of a scalar of BN254, not yet checked to be below the field order.
    FieldElement(32)
);
text_as_hex!(FieldElement);

fixed_bytes!(
    /// Compressed Groth16 proof, not yet validated. Never usable as an id: anybody can turn a valid
    /// proof into another valid one.
    Groth16Proof(128)
);
text_as_hex!(Groth16Proof);

fixed_bytes!(
    /// Note encrypted to its owner. All byte strings of this length are well formed.
    NoteCiphertext(88)
);
text_as_hex!(NoteCiphertext);

/// Relation that a statement proves. New variants are appended at the end.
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
pub enum Relation {
    /// The transfer circuit of the shielded pool. The pool uses the most recently registered
    /// statement of this kind, whatever its id.
    ShieldedTransfer {
        /// Groth16 verifying key.
        key: Bytes<KEY_BYTES_MAX>,
    },
    /// Any other circuit.
    Groth16 {
        /// Groth16 verifying key.
        key: Bytes<KEY_BYTES_MAX>,
    },
    /// STARK of a Merkle path.
    MerkleInclusion,
    /// STARK of a batch of records that extends a log.
    AppendBatch,
    /// STARK of a chain of headers.
    HeaderLinkage,
    /// The batch circuit of SNARK rollups.
    SnarkRollup {
        /// Groth16 verifying key.
        key: Bytes<KEY_BYTES_MAX>,
    },
    /// The batch STARK of STARK rollups.
    StarkRollup,
}

impl Relation {
    /// Returns the name of the kind, as in JSON.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::ShieldedTransfer { .. } => "shielded_transfer",
            Self::Groth16 { .. } => "groth16",
            Self::MerkleInclusion => "merkle_inclusion",
            Self::AppendBatch => "append_batch",
            Self::HeaderLinkage => "header_linkage",
            Self::SnarkRollup { .. } => "snark_rollup",
            Self::StarkRollup => "stark_rollup",
        }
    }

    /// Returns the verifying key of a circuit.
    pub fn key(&self) -> Option<&[u8]> {
        match self {
            Self::ShieldedTransfer { key } | Self::Groth16 { key } | Self::SnarkRollup { key } => {
                Some(key)
            }
            Self::MerkleInclusion | Self::AppendBatch | Self::HeaderLinkage | Self::StarkRollup => {
                None
            }
        }
    }
}

impl Canonical for Relation {
    const ENCODED_BYTES_MAX: usize = 1 + 4 + KEY_BYTES_MAX;
}

/// Proof with its public inputs. New variants are appended at the end.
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
pub enum ProofWithInputs {
    /// Groth16 proof.
    Groth16 {
        /// Public inputs in the order of the circuit.
        inputs: List<FieldElement, INPUT_COUNT_MAX>,
        /// The proof.
        proof: Box<Groth16Proof>,
    },
    /// STARK proof.
    Stark {
        /// Public inputs in the encoding of the AIR.
        inputs: Bytes<STARK_INPUT_BYTES_MAX>,
        /// The proof.
        proof: Bytes<TRANSACTION_BYTES_MAX>,
    },
}

impl ProofWithInputs {
    /// Returns the hash of the claim: the statement and the public inputs, without the proof.
    pub fn claim_digest(&self, statement: StatementId) -> Hash {
        match self {
            Self::Groth16 { inputs, .. } => Domain::Claim.hash_encoded(&(statement, 0u8, inputs)),
            Self::Stark { inputs, .. } => Domain::Claim.hash_encoded(&(statement, 1u8, inputs)),
        }
    }
}

/// New note of the shielded pool.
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
pub struct ShieldedOutput {
    /// Commitment to the note: its leaf in the note tree.
    pub commitment: FieldElement,
    /// Amount and blinding, encrypted to the owner.
    pub ciphertext: NoteCiphertext,
}

/// Movement of tokens between the shielded pool and accounts. New variants are appended at the end.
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
pub enum ShieldedKind {
    /// Moves tokens from the sender into the pool. The sender pays the fee.
    Shield {
        /// The amount.
        amount: Amount,
    },
    /// Moves tokens within the pool. The spent notes pay the fee.
    Transfer,
    /// Moves tokens from the pool to an account. The spent notes pay the fee.
    Unshield {
        /// The recipient.
        to: Address,
        /// The amount.
        amount: Amount,
    },
}

/// Action that spends two notes and creates two. Its proof is bound to the network and to the
/// sender's key, whose signature covers the rest of the transaction.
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
pub struct ShieldedAction {
    /// Statement of the proof.
    pub statement: StatementId,
    /// Tokens that enter or leave the pool.
    pub kind: ShieldedKind,
    /// Deposit for the new state, paid like the fee. The network fixes its amount.
    pub deposit: Amount,
    /// Root of the note tree after any earlier block.
    pub root: FieldElement,
    /// Nullifiers of the spent notes.
    pub nullifiers: [FieldElement; 2],
    /// New notes.
    pub outputs: [ShieldedOutput; 2],
    /// The proof.
    pub proof: Groth16Proof,
}

impl ShieldedAction {
    /// Returns the amount that leaves the pool in a transaction with this `fee_max`, or `None` on
    /// overflow.
    pub fn value_out(&self, fee_max: Amount) -> Option<Amount> {
        let unshielded = match self.kind {
            ShieldedKind::Shield { .. } => return Some(Amount::ZERO),
            ShieldedKind::Transfer => Amount::ZERO,
            ShieldedKind::Unshield { amount, .. } => amount,
        };
        Amount::checked_sum([unshielded, fee_max, self.deposit])
    }
}

/// Data of an executed shielded action that wallets scan.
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
pub struct CompactAction {
    /// Height of the block.
    pub height: Height,
    /// Nullifiers of the spent notes.
    pub nullifiers: [FieldElement; 2],
    /// New notes.
    pub outputs: [ShieldedOutput; 2],
}

impl CompactAction {
    /// Extends the hash chain over all actions, which starts at zero.
    pub fn chain_hash(&self, previous: Hash) -> Hash {
        Domain::ShieldedActions.hash_encoded(&(previous, self))
    }
}

impl Canonical for CompactAction {
    const ENCODED_BYTES_MAX: usize = 8 + 4 * FieldElement::BYTES + 2 * NoteCiphertext::BYTES;
}
