//! Actions and operations of rollups.
//!
//! A rollup has its own accounts. The chain holds their tokens and the root of their tree, and accepts
//! a new root only with a proof. These types are only encodings; `pyralog-chain` has the rules.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::Name;
use crate::amount::Amount;
use crate::codec::{Bytes, Canonical, List};
use crate::hash::{Domain, Hash};
use crate::ids::GenesisHash;
use crate::keys::{Address, Signature};
use crate::numbers::{DurationMs, LeafIndex, Nonce, RollupAccountId};
use crate::sign_bytes::{Purpose, SignBytes};
use crate::text::{fixed_bytes, text_as_hex};
use crate::transaction::TRANSACTION_BYTES_MAX;
use crate::zk::{Groth16Proof, StatementId};

/// Maximum number of operations in a batch. Too high: the STARK of a batch does not fit a transaction
/// of the default size. Too low: fewer operations share the cost of a proof.
pub const OPERATION_COUNT_MAX: usize = 16;

fixed_bytes!(
    /// Public key of a rollup account, not yet validated: on Baby Jubjub in a SNARK rollup, ed25519 in
    /// a STARK rollup.
    RollupKey(32)
);
text_as_hex!(RollupKey);

/// Action on a rollup. New variants are appended at the end.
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
pub enum RollupAction {
    /// Creates the rollup, with the sender as its sequencer.
    Create {
        /// Statement of its proofs, which determines the proof system.
        statement: StatementId,
        /// Time after which a request is overdue, and anybody can submit batches.
        inclusion_delay: DurationMs,
        /// Fee of a request, which the submitter of its batch receives.
        request_fee: Amount,
    },
    /// Creates the sender's account in the rollup.
    Register {
        /// Key that signs its transactions.
        key: RollupKey,
    },
    /// Requests a deposit to the sender's account in the rollup.
    Deposit {
        /// The amount.
        amount: Amount,
    },
    /// Requests the withdrawal of the sender's whole balance.
    ForceWithdrawal,
    /// Settles a batch. It must be the only action of its transaction.
    SubmitBatch(RollupBatch),
}

/// Transfer or withdrawal that the owner of a rollup account signs.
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
pub struct RollupTransaction {
    /// The sender.
    pub from: RollupAccountId,
    /// The recipient; `None` withdraws to the sender's account on the chain.
    pub to: Option<RollupAccountId>,
    /// The amount.
    pub amount: Amount,
    /// Fee for the sequencer.
    pub fee: Amount,
    /// Number of earlier transactions of the sender.
    pub nonce: Nonce,
}

impl RollupTransaction {
    /// Returns the account whose owner receives the amount.
    pub fn recipient(&self) -> RollupAccountId {
        self.to.unwrap_or(self.from)
    }

    /// Returns the message that the sender signs in a STARK rollup.
    pub fn sign_bytes(&self, context: Hash) -> SignBytes {
        SignBytes::from_fields(Purpose::RollupTransaction, &(context, self))
    }
}

/// Returns the hash that a signature covers besides the transaction. It includes the address of the
/// recipient, so that a node cannot redirect a payment by lying about an account id.
pub fn signing_context(genesis: GenesisHash, rollup: &Name, recipient: Address) -> Hash {
    Domain::RollupContext.hash_encoded(&(genesis, rollup, recipient))
}

/// Change of the accounts of a rollup. New variants are appended at the end.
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
pub enum RollupOperation {
    /// Processes a request to deposit.
    Deposit {
        /// The account.
        to: RollupAccountId,
        /// The amount.
        amount: Amount,
    },
    /// Processes a request to withdraw.
    ForcedWithdrawal {
        /// The account.
        from: RollupAccountId,
        /// Its whole balance.
        amount: Amount,
    },
    /// Executes a signed transaction.
    Transaction(RollupTransaction),
}

/// Operations of a batch. The chain stores them, so that anybody can rebuild the accounts.
pub type RollupOperations = List<RollupOperation, OPERATION_COUNT_MAX>;

impl Canonical for RollupOperations {
    const ENCODED_BYTES_MAX: usize = 4 + OPERATION_COUNT_MAX * (1 + 4 + 5 + 16 + 16 + 8);
}

/// Batch of operations with its proof.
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
pub struct RollupBatch {
    /// Number of earlier batches.
    pub index: LeafIndex,
    /// The operations.
    pub operations: RollupOperations,
    /// Root of the account tree after them.
    pub root: Hash,
    /// The proof.
    pub proof: RollupProof,
}

/// Validity proof of a batch. New variants are appended at the end.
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
pub enum RollupProof {
    /// Groth16 proof, which also covers the signatures.
    Snark(Box<Groth16Proof>),
    /// STARK proof. The chain verifies the signatures separately.
    Stark {
        /// Signatures of the transactions, in their order.
        signatures: List<Signature, OPERATION_COUNT_MAX>,
        /// The proof.
        proof: Bytes<TRANSACTION_BYTES_MAX>,
    },
}
