//! Anchors: commitments of a blockchain to a record log.
//!
//! The chain has a journal for each anchored log, with the number of records and their Merkle
//! root. Its keeper, the cluster, can only add records to it.
//!
//! A database that was restored behind its last anchor continues in a new journal, a *fork*. Its name is that of the first
//! journal, followed by `.TAG.PARENT.RECORDS`: its own tag, that of the old journal (0 for the first one), and the number of
//! records that are proved to be the same in both.

use std::fmt;

use pyralog_primitives::action::{Name, Writers};
use pyralog_primitives::chain_proof::{ChainProof, ChainProofError, Claim};
use pyralog_primitives::codec::Canonical;
use pyralog_primitives::finality::TrustRoot;
use pyralog_primitives::merkle::{MerkleRoot, Peaks};
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::{Address, Hash, Height, LeafCount, TimestampMs};

/// Length of the cluster id in the name of its journal.
const CLUSTER_DIGITS: usize = 32;

/// State of an anchored record log on the chain, at a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Anchor {
    /// Name of the journal.
    pub journal: Name,
    /// Account that opened the journal.
    pub owner: Address,
    /// Account that adds the records.
    pub keeper: Address,
    /// Number of records.
    pub count: LeafCount,
    /// Commitment to these records.
    pub root: MerkleRoot,
    /// Height of the header that commits to this.
    pub height: Height,
    /// Time of this header.
    pub time: TimestampMs,
}

/// Origin of a journal that continues another one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JournalFork {
    /// Name of the old journal; of a fork, only up to its tag.
    pub parent: String,
    /// Number of records that both have. Later ones of the old journal may be lost.
    pub records: LeafCount,
}

impl JournalFork {
    /// Reads the name of a journal, and returns it with the name of the first one; `None` if it is no fork.
    fn parse(journal: &str) -> Option<(&str, Self)> {
        let is_tag = |text: &str| {
            text.len() == 4
                && text
                    .bytes()
                    .all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
        };
        let [records, parent, tag, first] = journal.rsplitn(4, '.').collect::<Vec<_>>()[..] else {
            return None;
        };
        let count: u64 = records.parse().ok()?;
        if !is_tag(tag) || !(parent == "0" || is_tag(parent)) || count.to_string() != records {
            return None;
        }
        let parent = if parent == "0" {
            first.to_owned()
        } else {
            format!("{first}.{parent}")
        };
        Some((
            first,
            Self {
                parent,
                records: LeafCount::new(count),
            },
        ))
    }

    /// Reports whether this journal is the old one.
    pub fn has_parent(&self, journal: &Name) -> bool {
        let name = journal.as_str();
        let own = Self::parse(name).and_then(|_| name.rsplitn(3, '.').last());
        own.unwrap_or(name) == self.parent
    }
}

impl fmt::Display for JournalFork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "from {} after {} records", self.parent, self.records)
    }
}

/// Error of a proof that shows no anchor.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AnchorError {
    /// The proof is invalid.
    #[error(transparent)]
    Proof(#[from] ChainProofError),
    /// The proof is valid, but about something else.
    #[error("the proof from the chain is not about a journal with a keeper")]
    NotAJournal,
}

impl Anchor {
    /// Returns the name of the journal for the record log of a cluster.
    pub fn journal_name(cluster: Hash) -> Name {
        let id = &cluster.to_string()[..CLUSTER_DIGITS];
        Name::new(format!("database.{id}")).expect("hexadecimal digits are allowed in names")
    }

    /// Returns the name of a fork of `parent` after these records; `None` if it would be too long.
    pub fn fork_name(parent: &Name, records: LeafCount, tag: u16) -> Option<Name> {
        let name = parent.as_str();
        let (first, parent) = match JournalFork::parse(name) {
            Some((first, _)) => (first, name.rsplit('.').nth(2)?),
            None => (name, "0"),
        };
        Name::new(format!("{first}.{tag:04x}.{parent}.{records}")).ok()
    }

    /// Returns the origin of the journal; `None` if it is the first one of its database.
    pub fn fork(&self) -> Option<JournalFork> {
        JournalFork::parse(self.journal.as_str()).map(|(_, fork)| fork)
    }

    /// Reports whether the journal is the first one of a cluster, or a fork of it.
    pub fn belongs_to(&self, cluster: Hash) -> bool {
        let name = self.journal.as_str();
        JournalFork::parse(name).map_or(name, |(first, _)| first)
            == Self::journal_name(cluster).as_str()
    }

    /// Verifies a proof of the journal's state for a network.
    pub fn verify(proof: &ChainProof, root: &TrustRoot) -> Result<Self, AnchorError> {
        proof.verify(root)?;
        Self::read(proof).ok_or(AnchorError::NotAJournal)
    }

    /// Reads the state from a proof that was verified before; `None` if the proof is not about a
    /// journal with a keeper.
    pub fn read(proof: &ChainProof) -> Option<Self> {
        let (journal, state) = read_journal(proof)?;
        let Writers::Keeper(keeper) = state.writers else {
            return None;
        };
        Some(Self {
            journal,
            owner: state.owner,
            keeper,
            count: state.entries.count(),
            root: state.entries.root(),
            height: proof.header.height,
            time: proof.header.time,
        })
    }

    /// Returns the peaks of the anchored records; `None` if the proof is not about a journal.
    pub fn read_peaks(proof: &ChainProof) -> Option<Peaks> {
        read_journal(proof).map(|(_, state)| state.entries)
    }
}

fn read_journal(proof: &ChainProof) -> Option<(Name, JournalState)> {
    let Claim::State { proof: state } = &proof.claim else {
        return None;
    };
    let Ok(StateKey::Journal { journal }) = StateKey::decode(&state.key) else {
        return None;
    };
    Some((journal, JournalState::decode(state.value()?).ok()?))
}
