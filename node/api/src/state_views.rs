//! Response types about the state.

use pyralog_chain::shielded::ShieldedPool;
use pyralog_chain::{
    ChainConfig, StatementIds, ValidatorSets, auction, membership, rollup, storage, verified_log,
};
use pyralog_primitives::action::Key;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::rollup::RollupOperations;
use pyralog_primitives::state::{self, StateKey};
use pyralog_primitives::validator_set_proof::ValidatorSetTransition;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::zk::{CompactAction, FieldElement, Relation, StatementId};
use pyralog_primitives::{
    Address, Amount, Compute, Hash, Height, LeafCount, Nonce, RollupAccountId,
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// An account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AccountView {
    /// Address.
    pub address: Address,
    /// Spendable balance.
    pub balance: Amount,
    /// Nonce of its next transaction as of this height.
    pub nonce: Nonce,
    /// Height of the block after which the account was read.
    pub height: Height,
}

/// The value of a state key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StateView {
    /// The key.
    pub key: StateKey,
    /// The encoded value; `None` if the key does not exist.
    pub value: Option<StateValue>,
    /// The value as JSON, if the type of the key defines its format.
    pub decoded: Option<Value>,
    /// Height of the block after which the value was read.
    pub height: Height,
}

/// An entry of a namespace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EntryView {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: StateValue,
}

/// A page of entries of a namespace, in key order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct EntriesView {
    /// The entries.
    pub entries: Vec<EntryView>,
    /// First key of the next page; `None` on the last page.
    pub next: Option<Key>,
    /// Height of the block after which the entries were read.
    pub height: Height,
}

/// A registered statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StatementView {
    /// Id of the statement.
    pub id: StatementId,
    /// Kind of its relation, such as `groth16` or `append_batch`.
    pub kind: String,
    /// Hash of the verifying key; `None` for a STARK.
    pub key: Option<Hash>,
    /// Maximum cost of verifying a proof.
    pub compute: Compute,
}

/// The statement registry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct StatementsView {
    /// The statements in the order of their ids.
    pub statements: Vec<StatementView>,
    /// Statement of the shielded pool; `None` if the network has no pool.
    pub shielded: Option<StatementId>,
    /// Deposit that each shielded action pays.
    pub shielded_deposit: Amount,
}

/// A page of shielded actions, and the pool after the last block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ShieldedActionsView {
    /// The actions in order of execution, each with `height`, `nullifiers` and `outputs`.
    pub actions: Vec<CompactAction>,
    /// Number of all actions.
    pub count: LeafCount,
    /// Root of the note tree after all actions.
    pub root: FieldElement,
    /// Balance of the pool.
    pub balance: Amount,
    /// Height of the block after which the pool was read.
    pub height: Height,
}

/// Response of the ABCI application to a query.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AbciQueryResult {
    /// Error code of the application; 0 means success.
    pub code: u32,
    /// Message of the application.
    pub log: String,
    /// The value, in hex.
    pub value: String,
    /// Height that the application has read.
    pub height: Height,
}

/// Returns a value as JSON, if the type of the key defines its format, or if it is text.
pub fn decode_state_value(key: &StateKey, value: &[u8]) -> Option<Value> {
    match key {
        StateKey::Entry { .. } | StateKey::JournalEntry { .. } => {
            std::str::from_utf8(value).ok().map(Value::from)
        }
        _ => state_json(key, value),
    }
}

/// Returns a value of the state as JSON; `None` if its key defines no format, or the bytes are invalid.
pub fn state_json(key: &StateKey, value: &[u8]) -> Option<Value> {
    fn json<T: Canonical + Serialize>(value: &[u8]) -> Option<Value> {
        serde_json::to_value(T::decode(value).ok()?).ok()
    }
    match key {
        StateKey::Chain => json::<state::ChainState>(value),
        StateKey::Account { .. } => json::<state::AccountState>(value),
        StateKey::Namespace { .. } => json::<state::NamespaceState>(value),
        StateKey::Journal { .. } => json::<state::JournalState>(value),
        StateKey::Notarization { .. } => json::<state::NotarizationState>(value),
        StateKey::Offence { .. } => json::<state::OffenceState>(value),
        StateKey::OffenceCount { .. } => json::<state::OffenceCount>(value),
        StateKey::MissedBlocks { .. } => json::<state::MissedBlocksState>(value),
        StateKey::Config => json::<ChainConfig>(value),
        StateKey::ValidatorSets => json::<ValidatorSets>(value),
        StateKey::ValidatorSetTransition { .. } => json::<ValidatorSetTransition>(value),
        StateKey::Candidates => json::<membership::Candidates>(value),
        StateKey::Economy => json::<membership::Economy>(value),
        StateKey::EvidenceWindow => json::<pyralog_chain::EvidenceWindow>(value),
        StateKey::OpenProposals => json::<membership::OpenProposals>(value),
        StateKey::Offenders => json::<membership::Offenders>(value),
        StateKey::Validator { .. } => json::<membership::ValidatorState>(value),
        StateKey::Delegator { .. } => json::<membership::DelegatorState>(value),
        StateKey::Proposal { .. } => json::<membership::ProposalState>(value),
        StateKey::Vote { .. } => json::<membership::VoteState>(value),
        StateKey::UnbondingQueue { .. } => json::<membership::QueuePosition>(value),
        StateKey::Tally { .. } => json::<membership::Tally>(value),
        StateKey::StatementIds => json::<StatementIds>(value),
        StateKey::Statement { .. } => json::<Relation>(value),
        StateKey::ShieldedPool => json::<ShieldedPool>(value),
        StateKey::ShieldedAction { .. } => json::<CompactAction>(value),
        StateKey::Rollup { .. } => json::<rollup::RollupState>(value),
        StateKey::RollupAccount { .. } => json::<rollup::RegisteredAccount>(value),
        StateKey::RollupAccountId { .. } => json::<RollupAccountId>(value),
        StateKey::RollupRequest { .. } => json::<rollup::PriorityRequest>(value),
        StateKey::RollupBatch { .. } => json::<RollupOperations>(value),
        StateKey::Auction { .. } => json::<auction::AuctionState>(value),
        StateKey::Bid { .. } => json::<FieldElement>(value),
        StateKey::StorageChallenge { .. } => json::<storage::Challenge>(value),
        StateKey::VerifiedLog { .. } => json::<verified_log::VerifiedLog>(value),
        StateKey::VerifiedClaim { .. } | StateKey::NoteRoot { .. } | StateKey::Nullifier { .. } => {
            json::<Height>(value)
        }
        StateKey::Entry { .. }
        | StateKey::JournalEntry { .. }
        | StateKey::JournalNode { .. }
        | StateKey::Row { .. }
        | StateKey::AppHash => None,
    }
}
