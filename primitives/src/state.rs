//! Keys and values of the chain state.
//!
//! The state is one map. The state root covers most of it. Entries and inner nodes of a
//! journal are outside the state tree, which keeps the tree small; the journal's peaks,
//! which are in the tree, commit to them. Such rows are proved through their journal.
//!
//! The chain defines the values of the keys from [`StateKey::Config`] on. Those up to
//! [`StateKey::Statement`] exist only in networks whose validators change, except [`StateKey::Economy`].

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::{KEY_BYTES_MAX, Key, NAME_BYTES_MAX, Name, Writers};
use crate::amount::Amount;
use crate::codec::Canonical;
use crate::hash::{Domain, Hash};
use crate::keys::Address;
use crate::merkle::{NodePosition, Peaks};
use crate::numbers::{
    BlockCount, Height, LeafIndex, Nonce, ProposalId, RollupAccountId, TimestampMs,
};
use crate::state_proof::STATE_KEY_BYTES_MAX;
use crate::vote::Offence;
use crate::write_set::StateValue;
use crate::zk::{FieldElement, StatementId};

/// Key of the state. New variants are appended at the end.
#[derive(
    Clone,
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
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum StateKey {
    /// Global chain data: a [`ChainState`].
    Chain,
    /// An account: an [`AccountState`].
    Account {
        /// Address of the account.
        address: Address,
    },
    /// A namespace: a [`NamespaceState`].
    Namespace {
        /// Name of the namespace.
        namespace: Name,
    },
    /// A user-defined value: any bytes.
    Entry {
        /// Name of the namespace.
        namespace: Name,
        /// Key within the namespace.
        key: Key,
    },
    /// A journal: a [`JournalState`].
    Journal {
        /// Name of the journal.
        journal: Name,
    },
    /// A journal entry: any bytes. Outside the state tree.
    JournalEntry {
        /// The journal.
        journal: Name,
        /// Index of the entry.
        index: LeafIndex,
    },
    /// The root of a perfect tree of journal entries: a hash. Outside the state tree.
    JournalNode {
        /// The journal.
        journal: Name,
        /// Position of the subtree.
        place: NodePosition,
    },
    /// A notarized hash: a [`NotarizationState`].
    Notarization {
        /// The hash.
        digest: Hash,
    },
    /// A proved validator offence: an [`OffenceState`].
    Offence {
        /// Validator, height, round and kind of the offence.
        offence: Offence,
    },
    /// A validator's missed blocks: a [`MissedBlocksState`]. Absent for a validator that
    /// never missed one.
    MissedBlocks {
        /// Address of the validator.
        validator: Address,
    },
    /// Parameters in force, and upgrades.
    Config,
    /// Validator sets of the last, the current and the next height.
    ValidatorSets,
    /// A past change of the validator set: a [`crate::validator_set_proof::ValidatorSetTransition`].
    ValidatorSetTransition {
        /// Number of earlier changes.
        index: u64,
    },
    /// Validators that take part in the next election.
    Candidates,
    /// A registered validator.
    Validator {
        /// Address of its consensus key.
        validator: Address,
    },
    /// Delegations and unbonding stake of an account.
    Delegator {
        /// Address of the account.
        delegator: Address,
    },
    /// A position in the unbonding queue.
    UnbondingQueue {
        /// Number of earlier positions.
        index: u64,
    },
    /// Supply, treasury, deposits, inflation, and the ends of the unbonding queue.
    Economy,
    /// Proposals that wait for their tally or execution.
    OpenProposals,
    /// A governance proposal.
    Proposal {
        /// Number of the proposal.
        proposal: ProposalId,
    },
    /// A vote on a proposal.
    Vote {
        /// Number of the proposal.
        proposal: ProposalId,
        /// Account that voted.
        voter: Address,
    },
    /// Shares in one validator that have voted on a proposal, by option.
    Tally {
        /// Number of the proposal.
        proposal: ProposalId,
        /// The validator.
        validator: Address,
    },
    /// Validators that were recently slashed for double-signing.
    Offenders,
    /// Ids of the statements that governance has registered, in order of registration.
    StatementIds,
    /// A registered statement: a [`crate::zk::Relation`].
    Statement {
        /// Id of the statement.
        statement: StatementId,
    },
    /// A claim with a verified proof: the [`Height`] of the verification.
    VerifiedClaim {
        /// Hash of the statement id and the public inputs.
        digest: Hash,
    },
    /// Balance and note tree of the shielded pool.
    ShieldedPool,
    /// An executed shielded action: a [`crate::zk::CompactAction`].
    ShieldedAction {
        /// Number of earlier shielded actions.
        index: LeafIndex,
    },
    /// A root of the note tree: the [`Height`] of the block that produced it.
    NoteRoot {
        /// The root.
        root: FieldElement,
    },
    /// The nullifier of a spent note: the [`Height`] of the spend.
    Nullifier {
        /// The nullifier.
        nullifier: FieldElement,
    },
    /// A rollup.
    Rollup {
        /// Name of the rollup.
        rollup: Name,
    },
    /// Owner and key of a rollup account.
    RollupAccount {
        /// The rollup.
        rollup: Name,
        /// Id of the account.
        account: RollupAccountId,
    },
    /// The [`RollupAccountId`] of an owner's account in a rollup.
    RollupAccountId {
        /// The rollup.
        rollup: Name,
        /// Address of the owner.
        owner: Address,
    },
    /// A request to deposit or withdraw.
    RollupRequest {
        /// The rollup.
        rollup: Name,
        /// Number of earlier requests.
        index: LeafIndex,
    },
    /// A settled batch: its [`crate::rollup::RollupOperations`].
    RollupBatch {
        /// The rollup.
        rollup: Name,
        /// Number of earlier batches.
        index: LeafIndex,
    },
    /// An auction.
    Auction {
        /// Name of the auction.
        auction: Name,
    },
    /// A bid that is neither revealed nor conceded: its commitment, a [`FieldElement`].
    Bid {
        /// The auction.
        auction: Name,
        /// Address of the bidder.
        bidder: Address,
    },
    /// The latest storage challenge of an auditor.
    StorageChallenge {
        /// The journal.
        journal: Name,
        /// Address of the auditor.
        auditor: Address,
    },
    /// Owner and head of a verified log.
    VerifiedLog {
        /// Name of the log.
        log: Name,
    },
    /// App hash of the network's ABCI application: any bytes. Absent in other networks.
    AppHash,
    /// A row or index entry of a shared database. The empty key has the metadata of the database.
    Row {
        /// The database.
        database: Name,
        /// Table, index and columns.
        key: Key,
    },
    /// Times of past blocks, by which evidence expires.
    EvidenceWindow,
    /// Number of a validator's offences that blocks have recorded without a deposit: an [`OffenceCount`].
    OffenceCount {
        /// Address of the validator.
        validator: Address,
    },
}

/// Keys of a shared database from `start` up to `end`, exclusive.
#[derive(Clone, Copy, Debug)]
pub struct RowRange<'a> {
    /// The database.
    pub database: &'a Name,
    /// First key. It may be longer than any key.
    pub start: &'a [u8],
    /// Key after the last one. It may be longer than any key.
    pub end: &'a [u8],
    /// Whether to read from the last key to the first.
    pub is_reverse: bool,
}

/// Function that gets the keys and values of a range, until it breaks.
pub type VisitRow<'v> = &'v mut dyn FnMut(&[u8], &[u8]) -> ControlFlow<()>;

impl RowRange<'_> {
    /// Reports whether a key is in the range.
    pub fn contains(&self, key: &[u8]) -> bool {
        self.start <= key && key < self.end
    }

    /// Iterates over the part of a map that is in the range, in the order of the range.
    pub fn select<'m, T>(
        &self,
        map: &'m BTreeMap<StateKey, T>,
    ) -> impl Iterator<Item = (&'m [u8], &'m T)> {
        let bound = |key: &[u8]| StateKey::Row {
            database: self.database.clone(),
            key: Key::new(key[..key.len().min(KEY_BYTES_MAX)].to_vec()).expect("it is truncated"),
        };
        let mut found = map.range(bound(self.start)..=bound(self.end.max(self.start)));
        let is_reverse = self.is_reverse;
        std::iter::from_fn(move || {
            if is_reverse {
                found.next_back()
            } else {
                found.next()
            }
        })
        .filter_map(|(key, value)| match key {
            StateKey::Row { key, .. } if self.contains(key) => Some((&**key, value)),
            _ => None,
        })
    }

    /// Passes the part of a state that is in the range to `visit`, until it breaks.
    pub fn scan(&self, state: &BTreeMap<StateKey, StateValue>, visit: VisitRow<'_>) {
        let _ = self
            .select(state)
            .try_for_each(|(key, value)| visit(key, value));
    }
}

impl Canonical for Height {
    const ENCODED_BYTES_MAX: usize = 8;
}

impl Canonical for RollupAccountId {
    const ENCODED_BYTES_MAX: usize = 4;
}

impl Canonical for FieldElement {
    const ENCODED_BYTES_MAX: usize = Self::BYTES;
}

impl Canonical for StateKey {
    const ENCODED_BYTES_MAX: usize = 1 + 4 + NAME_BYTES_MAX + 4 + KEY_BYTES_MAX;
}

const _: () = assert!(StateKey::ENCODED_BYTES_MAX <= STATE_KEY_BYTES_MAX);

impl StateKey {
    /// Reports whether the key is in the state tree, so that the state root commits to it
    /// directly.
    pub fn is_in_tree(&self) -> bool {
        !matches!(self, Self::JournalEntry { .. } | Self::JournalNode { .. })
    }

    /// Returns the total length of the names and keys in it; everything else has a fixed
    /// length.
    pub fn variable_bytes(&self) -> usize {
        match self {
            Self::Entry {
                namespace: name,
                key,
            }
            | Self::Row {
                database: name,
                key,
            } => name.as_str().len() + key.len(),
            Self::Namespace { namespace: name }
            | Self::Journal { journal: name }
            | Self::JournalEntry { journal: name, .. }
            | Self::JournalNode { journal: name, .. }
            | Self::Rollup { rollup: name }
            | Self::RollupAccount { rollup: name, .. }
            | Self::RollupAccountId { rollup: name, .. }
            | Self::RollupRequest { rollup: name, .. }
            | Self::RollupBatch { rollup: name, .. }
            | Self::Auction { auction: name }
            | Self::Bid { auction: name, .. }
            | Self::StorageChallenge { journal: name, .. }
            | Self::VerifiedLog { log: name } => name.as_str().len(),
            Self::Chain
            | Self::Account { .. }
            | Self::Notarization { .. }
            | Self::Offence { .. }
            | Self::MissedBlocks { .. }
            | Self::Config
            | Self::ValidatorSets
            | Self::ValidatorSetTransition { .. }
            | Self::Candidates
            | Self::Validator { .. }
            | Self::Delegator { .. }
            | Self::UnbondingQueue { .. }
            | Self::Economy
            | Self::OpenProposals
            | Self::Proposal { .. }
            | Self::Vote { .. }
            | Self::Tally { .. }
            | Self::Offenders
            | Self::StatementIds
            | Self::Statement { .. }
            | Self::VerifiedClaim { .. }
            | Self::ShieldedPool
            | Self::ShieldedAction { .. }
            | Self::NoteRoot { .. }
            | Self::Nullifier { .. }
            | Self::EvidenceWindow
            | Self::OffenceCount { .. }
            | Self::AppHash => 0,
        }
    }

    /// Returns the hash that determines the position of the key in the state tree.
    pub fn hash(&self) -> Hash {
        Domain::StateKey.hash_encoded(self)
    }
}

/// Global chain data.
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
pub struct ChainState {
    /// Base fee per byte and per compute unit in the next block.
    pub base_fee: Amount,
    /// Total amount of fees burned.
    pub burned: Amount,
}

impl Canonical for ChainState {
    const ENCODED_BYTES_MAX: usize = 16 + 16;
}

/// State of an account. An account that never had a balance is not stored.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct AccountState {
    /// Spendable balance.
    pub balance: Amount,
    /// Number of transactions sent; the nonce of the next one.
    pub nonce: Nonce,
}

impl Canonical for AccountState {
    const ENCODED_BYTES_MAX: usize = 16 + 8;
}

/// State of a namespace; created by the first write.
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
pub struct NamespaceState {
    /// Account that may write.
    pub owner: Address,
}

impl Canonical for NamespaceState {
    const ENCODED_BYTES_MAX: usize = Address::BYTES;
}

/// State of a journal.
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
pub struct JournalState {
    /// Account that opened the journal.
    pub owner: Address,
    /// Accounts that may append.
    pub writers: Writers,
    /// Number of entries and the commitment to them.
    pub entries: Peaks,
}

impl Canonical for JournalState {
    const ENCODED_BYTES_MAX: usize = 2 * Address::BYTES + 1 + Peaks::ENCODED_BYTES_MAX;
}

/// Record that a hash was known, since when, and by whom. Only the first notarization
/// counts.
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
pub struct NotarizationState {
    /// Account that notarized the hash.
    pub by: Address,
    /// Height of the block.
    pub height: Height,
    /// Time of the block.
    pub time: TimestampMs,
}

impl Canonical for NotarizationState {
    const ENCODED_BYTES_MAX: usize = Address::BYTES + 8 + 8;
}

/// Record of a validator's offence. One offence is recorded once, regardless of the
/// number of proofs.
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
pub struct OffenceState {
    /// Height of the block that included the evidence.
    pub height: Height,
}

impl Canonical for OffenceState {
    const ENCODED_BYTES_MAX: usize = 8;
}

/// Missed blocks of a validator. A block counts as missed if the validator's signature is
/// absent from its certificate in the next block. A validator that never missed one is
/// not stored.
///
/// A proposer includes any quorum of the precommits, so a missing one may have arrived
/// too late or been omitted. Many in a row, under many proposers, mean that the validator
/// was offline.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    BorshSerialize,
    BorshDeserialize,
    Serialize,
    Deserialize,
    JsonSchema,
)]
#[serde(deny_unknown_fields)]
pub struct MissedBlocksState {
    /// Total number of missed blocks.
    pub missed: BlockCount,
    /// Number of consecutive missed blocks up to the latest; 0 if the validator signed
    /// the latest.
    pub missed_in_row: BlockCount,
}

impl Canonical for MissedBlocksState {
    const ENCODED_BYTES_MAX: usize = 8 + 8;
}

/// Value of [`StateKey::OffenceCount`].
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, BorshSerialize, BorshDeserialize, Serialize,
)]
pub struct OffenceCount {
    /// Number of offences.
    pub count: u8,
}

impl Canonical for OffenceCount {
    const ENCODED_BYTES_MAX: usize = 1;
}
