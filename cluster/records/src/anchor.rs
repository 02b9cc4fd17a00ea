//! Anchors: commitments of a blockchain to a record log.
//!
//! The chain has a journal for each anchored log, with the number of records and their Merkle
//! root. Its keeper, the cluster, can only add records to it.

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
