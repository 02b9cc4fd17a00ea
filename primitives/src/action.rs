//! Transaction actions and the names they use.

use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::amount::Amount;
use crate::auction::AuctionAction;
use crate::codec::{BoundError, Bytes};
use crate::governance::GovernanceAction;
use crate::hash::Hash;
use crate::keys::Address;
use crate::light_client_attack::LightClientAttack;
use crate::merkle::Extension;
use crate::rollup::RollupAction;
use crate::schema::{self, json_schema_as};
use crate::staking::StakingAction;
use crate::storage::StorageAction;
use crate::text::json_as_text;
use crate::transaction::TRANSACTION_BYTES_MAX;
use crate::vote::Evidence;
use crate::zk::{ProofWithInputs, ShieldedAction, ShieldedKind, StatementId};

/// Maximum number of actions in a transaction. Too low: batches need many transactions.
/// Too high: a failure in the last action wastes much execution.
pub const ACTION_COUNT_MAX: usize = 64;
/// Maximum key length. Too low: composite keys do not fit. Too high: proofs grow.
pub const KEY_BYTES_MAX: usize = 256;
/// Maximum value length. Too low: documents do not fit. Larger values belong in the
/// cluster, with their root on the chain.
pub const VALUE_BYTES_MAX: usize = 64 * 1024;
/// Maximum name length: long enough for a reversed domain name, short enough for a table.
pub const NAME_BYTES_MAX: usize = 64;

/// Key in a namespace.
pub type Key = Bytes<KEY_BYTES_MAX>;
/// Value stored under a key or appended to a journal.
pub type Value = Bytes<VALUE_BYTES_MAX>;
/// Encoded command for a shared database.
pub type SqlCommand = Bytes<TRANSACTION_BYTES_MAX>;

/// Operation of a transaction. New variants are appended at the end.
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
pub enum Action {
    /// Moves tokens from the sender.
    Transfer {
        /// The recipient.
        to: Address,
        /// The amount.
        amount: Amount,
    },
    /// Stores a value under a key of a namespace. The first writer becomes the owner of
    /// the namespace.
    Put {
        /// The namespace.
        namespace: Name,
        /// The key.
        key: Key,
        /// The value.
        value: Value,
    },
    /// Removes a key from a namespace.
    Delete {
        /// The namespace.
        namespace: Name,
        /// The key.
        key: Key,
    },
    /// Appends an entry to an existing journal.
    Append {
        /// The journal.
        journal: Name,
        /// The entry.
        entry: Value,
    },
    /// Records that a hash was known at the time of the block.
    Notarize {
        /// The hash of a document that is stored elsewhere.
        digest: Hash,
    },
    /// Creates an append-only list owned by the sender.
    OpenJournal {
        /// The journal.
        journal: Name,
        /// Accounts that may append.
        writers: Writers,
    },
    /// Adds entries to a journal with a keeper, who stores them elsewhere. Only the keeper can do
    /// this.
    Extend {
        /// The journal.
        journal: Name,
        /// Commitment to the entries.
        entries: Extension,
    },
    /// Names another keeper of a journal. Only the owner of the journal can do this.
    SetKeeper {
        /// The journal.
        journal: Name,
        /// The new keeper.
        keeper: Address,
    },
    /// Manages a validator or a delegation, in a network with staking.
    Staking(StakingAction),
    /// Submits a proposal or votes on one.
    Governance(GovernanceAction),
    /// Reports double-signing.
    ReportEvidence {
        /// The two conflicting signatures.
        evidence: Box<Evidence>,
    },
    /// Spends and creates notes of the shielded pool. It must be the only action of its transaction.
    Shielded(Box<ShieldedAction>),
    /// Verifies a proof and records its claim. It must be the only action of its transaction.
    VerifyProof {
        /// Registered statement.
        statement: StatementId,
        /// The proof and its public inputs.
        proof: ProofWithInputs,
    },
    /// Creates or uses a rollup.
    Rollup {
        /// The rollup.
        rollup: Name,
        /// The action.
        action: Box<RollupAction>,
    },
    /// Opens a sealed-bid auction, or takes part in one.
    Auction {
        /// The auction.
        auction: Name,
        /// The action.
        action: Box<AuctionAction>,
    },
    /// Audits the storage of a journal with a keeper.
    Storage {
        /// The journal.
        journal: Name,
        /// The action.
        action: Box<StorageAction>,
    },
    /// Advances the head of a verified log by the STARK of an append batch. The first sender becomes the
    /// owner of the log. It must be the only action of its transaction.
    AppendBatch {
        /// The log.
        log: Name,
        /// Registered statement.
        statement: StatementId,
        /// The proof and its public inputs.
        proof: ProofWithInputs,
    },
    /// Reports that validators certified a forged header for a light client.
    ReportLightClientAttack {
        /// The certificate, and the two headers.
        evidence: Box<LightClientAttack>,
    },
    /// Passes a transaction to the ABCI application of the network. It must be the only action of its
    /// transaction.
    Abci {
        /// Transaction in the format of the application.
        transaction: Value,
    },
    /// Creates or changes a shared database. It must be the only action of its transaction.
    Sql {
        /// The database.
        database: Name,
        /// Encoded command: the changes of an SQL transaction, with their conditions.
        command: SqlCommand,
    },
}

impl Action {
    /// Reports whether the action must be the only one of its transaction: it has a proof, its cost depends
    /// on the state, or it cannot be rolled back.
    pub fn must_be_alone(&self) -> bool {
        match self {
            Self::Shielded(_)
            | Self::VerifyProof { .. }
            | Self::AppendBatch { .. }
            | Self::Abci { .. }
            | Self::Sql { .. } => true,
            Self::Rollup { action, .. } => matches!(**action, RollupAction::SubmitBatch(_)),
            Self::Auction { action, .. } => action.has_proof(),
            Self::Storage { action, .. } => matches!(**action, StorageAction::Respond { .. }),
            _ => false,
        }
    }

    /// Returns the amount that the action transfers from the sender, excluding fee and deposits.
    pub const fn transferred_amount(&self) -> Amount {
        match self {
            Self::Transfer { amount, .. }
            | Self::Staking(
                StakingAction::CreateValidator { amount, .. }
                | StakingAction::Delegate { amount, .. },
            ) => *amount,
            Self::Shielded(action) => match action.kind {
                ShieldedKind::Shield { amount } => amount,
                ShieldedKind::Transfer | ShieldedKind::Unshield { .. } => Amount::ZERO,
            },
            Self::Rollup { action, .. } => match **action {
                RollupAction::Deposit { amount } => amount,
                _ => Amount::ZERO,
            },
            Self::Put { .. }
            | Self::Delete { .. }
            | Self::Append { .. }
            | Self::Notarize { .. }
            | Self::OpenJournal { .. }
            | Self::Extend { .. }
            | Self::SetKeeper { .. }
            | Self::Staking(_)
            | Self::Governance(_)
            | Self::ReportEvidence { .. }
            | Self::VerifyProof { .. }
            | Self::Auction { .. }
            | Self::Storage { .. }
            | Self::AppendBatch { .. }
            | Self::ReportLightClientAttack { .. }
            | Self::Abci { .. }
            | Self::Sql { .. } => Amount::ZERO,
        }
    }
}

/// Write permission of a journal. New variants are appended at the end.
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
#[serde(rename_all = "snake_case")]
pub enum Writers {
    /// Only the owner of the journal.
    Owner,
    /// Every account.
    Anyone,
    /// Only this account, the *keeper*. It stores the entries; the chain stores only the
    /// commitment to them.
    Keeper(Address),
}

/// Name of a namespace, journal or shared database: 1 to 64 characters of `a-z 0-9 . _ -`, starting and
/// ending with a letter or digit.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, BorshSerialize)]
pub struct Name(Cow<'static, str>);

impl Name {
    /// Creates a name; fails if the text is invalid.
    pub fn new(text: impl Into<String>) -> Result<Self, BoundError> {
        let text = text.into();
        if is_valid_name(text.as_bytes()) {
            return Ok(Self(Cow::Owned(text)));
        }
        Err(BoundError::Rule {
            what: "name",
            rule: "1 to 64 of a-z, 0-9, '.', '_', '-', beginning and ending with a letter or digit",
        })
    }

    /// Creates a name from a literal. An invalid name in a constant does not compile.
    pub const fn from_static(text: &'static str) -> Self {
        assert!(is_valid_name(text.as_bytes()), "not a name");
        Self(Cow::Borrowed(text))
    }

    /// Returns the text.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

const fn is_valid_name(text: &[u8]) -> bool {
    if text.is_empty() || text.len() > NAME_BYTES_MAX {
        return false;
    }
    let mut index = 0;
    while index < text.len() {
        let is_edge = index == 0 || index + 1 == text.len();
        match text[index] {
            b'a'..=b'z' | b'0'..=b'9' => {}
            b'.' | b'_' | b'-' if !is_edge => {}
            _ => return false,
        }
        index += 1;
    }
    true
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Name({:?})", self.0)
    }
}

impl FromStr for Name {
    type Err = BoundError;

    fn from_str(text: &str) -> Result<Self, BoundError> {
        Self::new(text)
    }
}

impl BorshDeserialize for Name {
    fn deserialize_reader<R: std::io::Read>(reader: &mut R) -> std::io::Result<Self> {
        let bytes = Bytes::<NAME_BYTES_MAX>::deserialize_reader(reader)?;
        // The lossy form of bytes that are not UTF-8 is an invalid name too.
        Ok(Self::new(String::from_utf8_lossy(&bytes))?)
    }
}

json_as_text!(Name);
json_schema_as!(
    Name,
    schema::string("[a-z0-9]([a-z0-9._-]{0,62}[a-z0-9])?", "string")
);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_syntax_is_checked() {
        for good in ["a", "0", "com.example.orders", "a_b-c", &"x".repeat(64)] {
            assert!(Name::new(good).is_ok(), "{good}");
        }
        for bad in [
            "",
            ".a",
            "a.",
            "A",
            "a b",
            "ä",
            "a/b",
            "a\0",
            &"x".repeat(65),
        ] {
            assert!(Name::new(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn name_that_is_not_utf8_does_not_decode() {
        let bytes = borsh::to_vec(&vec![b'a', 0xff, b'b']).unwrap();
        assert!(borsh::from_slice::<Name>(&bytes).is_err());
    }
}
