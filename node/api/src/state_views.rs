//! Response types about the state.

use pyralog_chain::{ChainConfig, ValidatorSets, membership};
use pyralog_primitives::action::Key;
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::state::{self, StateKey};
use pyralog_primitives::validator_set_proof::ValidatorSetTransition;
use pyralog_primitives::write_set::StateValue;
use pyralog_primitives::{Address, Amount, Height, Nonce};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// An account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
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
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntryView {
    /// The key.
    pub key: Key,
    /// The value.
    pub value: StateValue,
}

/// A page of entries of a namespace, in key order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct EntriesView {
    /// The entries.
    pub entries: Vec<EntryView>,
    /// First key of the next page; `None` on the last page.
    pub next: Option<Key>,
    /// Height of the block after which the entries were read.
    pub height: Height,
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
        StateKey::MissedBlocks { .. } => json::<state::MissedBlocksState>(value),
        StateKey::Config => json::<ChainConfig>(value),
        StateKey::ValidatorSets => json::<ValidatorSets>(value),
        StateKey::ValidatorSetTransition { .. } => json::<ValidatorSetTransition>(value),
        StateKey::Candidates => json::<membership::Candidates>(value),
        StateKey::Economy => json::<membership::Economy>(value),
        StateKey::OpenProposals => json::<membership::OpenProposals>(value),
        StateKey::Offenders => json::<membership::Offenders>(value),
        StateKey::Validator { .. } => json::<membership::ValidatorState>(value),
        StateKey::Delegator { .. } => json::<membership::DelegatorState>(value),
        StateKey::Proposal { .. } => json::<membership::ProposalState>(value),
        StateKey::Vote { .. } => json::<membership::VoteState>(value),
        StateKey::UnbondingQueue { .. } => json::<membership::QueuePosition>(value),
        StateKey::Tally { .. } => json::<membership::Tally>(value),
        StateKey::Entry { .. } | StateKey::JournalEntry { .. } | StateKey::JournalNode { .. } => {
            None
        }
    }
}
