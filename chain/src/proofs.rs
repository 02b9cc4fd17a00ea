//! Builds proofs that clients verify without trusting a node: a value committed to by a
//! header, with its Merkle path.
//!
//! A header commits to the state after its parent. So when block *h + 1* is final, the
//! state and the receipts of *h* can be proven, even while later blocks are processed:
//! the tree of that state is retained.

use pyralog_primitives::action::Writers;
use pyralog_primitives::block::{Block, Header};
use pyralog_primitives::certificate::Certificate;
use pyralog_primitives::chain_proof::Claim;
use pyralog_primitives::codec::{Bytes, Canonical};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::merkle::{MountainRange, prove_inclusion};
use pyralog_primitives::receipt::{Outcome, Receipt};
use pyralog_primitives::state::{JournalState, StateKey};
use pyralog_primitives::state_proof::StateProof;
use pyralog_primitives::transaction::Transaction;
use pyralog_primitives::validator_set_proof::{ValidatorSetProof, ValidatorSetTransition};
use pyralog_primitives::{Hash, Height, LeafIndex};
use pyralog_tree::StateTree;

use crate::config::{ChainConfig, ValidatorSets};
use crate::overlay::StateReader;

/// Latest state that a final header commits to.
#[derive(Clone, Debug)]
pub struct ProvableState {
    header: Header,
    certificate: Certificate,
    /// State tree after the header's parent.
    tree: StateTree,
}

impl ProvableState {
    pub(crate) fn new(header: Header, certificate: Certificate, tree: StateTree) -> Self {
        Self {
            header,
            certificate,
            tree,
        }
    }

    /// Returns the provable state of a final header, given the state tree after its
    /// parent. Returns `None` if the header commits to another tree.
    pub fn try_new(header: Header, certificate: Certificate, tree: StateTree) -> Option<Self> {
        let fits = header.state_root == tree.root();
        fits.then(|| Self::new(header, certificate, tree))
    }

    /// Returns the height after which the state is proven. Proven values are those of
    /// this height.
    pub fn height(&self) -> Height {
        Height::new(self.header.height.get().saturating_sub(1))
    }

    /// Returns the header that commits to the state.
    pub fn header(&self) -> &Header {
        &self.header
    }

    /// Returns the certificate that finalizes the header.
    pub fn certificate(&self) -> &Certificate {
        &self.certificate
    }

    /// Proves the value of a key, or its absence. `values` reads the state after
    /// [`Self::height`].
    pub fn prove_state<R: StateReader>(
        &self,
        key: &StateKey,
        values: &R,
    ) -> Result<StateProof, ProveError<R::Error>> {
        if !key.is_in_tree() {
            return Err(ProveError::NotInTree);
        }
        let value = values.get(key).map_err(ProveError::Read)?;
        let bytes = Bytes::new(key.encode()).expect("keys of the state are within bounds");
        let path = self.tree.path(&key.hash());
        let proof = path.into_proof(bytes, value);
        let proof = proof.filter(|proof| proof.verify(self.header.state_root).is_ok());
        proof.ok_or(ProveError::WrongState {
            height: self.height(),
        })
    }

    /// Proves an entry of a journal. `values` reads the state after [`Self::height`].
    pub fn prove_journal_entry<R: StateReader>(
        &self,
        journal: &StateKey,
        index: LeafIndex,
        values: &R,
    ) -> Result<Claim, ProveError<R::Error>> {
        let StateKey::Journal { journal: name } = journal else {
            return Err(ProveError::UnknownJournal);
        };
        let head = self.prove_state(journal, values)?;
        let bytes = head.value().ok_or(ProveError::UnknownJournal)?;
        let state = JournalState::decode(bytes).map_err(|_| ProveError::Corrupt)?;
        if matches!(state.writers, Writers::Keeper(_)) {
            return Err(ProveError::EntriesOffChain);
        }
        let node = |position| {
            let key = StateKey::JournalNode {
                journal: name.clone(),
                place: position,
            };
            let value = values.get(&key).map_err(ProveError::Read)?;
            let bytes = value.as_deref().map(<[u8; Hash::BYTES]>::try_from);
            bytes
                .and_then(Result::ok)
                .map(Hash::new)
                .ok_or(ProveError::Corrupt)
        };
        let count = state.entries.count();
        let proof = prove_inclusion(index, count, node)?;
        let proof = proof.ok_or(ProveError::UnknownEntry { count: count.get() })?;
        let key = StateKey::JournalEntry {
            journal: name.clone(),
            index,
        };
        let entry = values.get(&key).map_err(ProveError::Read)?;
        let entry = entry.ok_or(ProveError::Corrupt)?;
        let entry = Bytes::new(entry.to_vec()).map_err(|_| ProveError::Corrupt)?;
        let checked = proof.verify(state.entries.root(), &entry);
        checked.map_err(|_| ProveError::Corrupt)?;
        Ok(Claim::JournalEntry {
            entry,
            place: proof,
            journal: head,
        })
    }
}

/// Proves the validators of a final header from those of genesis. Returns `None` if they are the same.
/// `state` reads the state after the header's block, or a later one.
pub fn prove_validators<R: StateReader>(
    header: &Header,
    certificate: &Certificate,
    state: &R,
) -> Result<Option<ValidatorSetProof>, ProveError<R::Error>> {
    fn read<T: Canonical, R: StateReader>(
        state: &R,
        key: &StateKey,
    ) -> Result<Option<T>, ProveError<R::Error>> {
        let value = state.get(key).map_err(ProveError::Read)?;
        value
            .map(|value| T::decode(&value).map_err(|_| ProveError::Corrupt))
            .transpose()
    }
    let first =
        read::<ValidatorSetTransition, R>(state, &StateKey::ValidatorSetTransition { index: 0 })?;
    if first.is_none_or(|first| first.validators.root() == header.validators_root) {
        return Ok(None);
    }
    let history = |index| {
        read::<ValidatorSetTransition, R>(state, &StateKey::ValidatorSetTransition { index })?
            .ok_or(ProveError::Corrupt)
    };
    let sets = read::<ValidatorSets, R>(state, &StateKey::ValidatorSets)?;
    // Bisects for the number of transitions below the header.
    let (mut below, mut above) = (0, sets.ok_or(ProveError::Corrupt)?.transition_count);
    while below < above {
        let middle = below.midpoint(above);
        if history(middle)?.header.height < header.height {
            below = middle + 1;
        } else {
            above = middle;
        }
    }
    // No change of the consensus lowers the threshold, so verifiers accept this one.
    let config = read::<ChainConfig, R>(state, &StateKey::Config)?;
    let rule = config.map_or(FinalityRule::Supermajority, |config| {
        config.consensus.current.finality_rule()
    });
    let proof = ValidatorSetProof::build(rule, certificate, below, history)?;
    proof.map(Some).ok_or(ProveError::TooManyTransitions)
}

/// Reason why a proof cannot be built.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProveError<E> {
    /// The key is an entry or node of a journal, which is proven through the journal.
    #[error(
        "journal entries and nodes have no proof of their own; request the proof through the \
         journal"
    )]
    NotInTree,
    /// The journal does not exist.
    #[error("the journal does not exist")]
    UnknownJournal,
    /// The keeper of the journal stores its entries, not the chain.
    #[error("the keeper of the journal stores its entries; request the proof from the keeper")]
    EntriesOffChain,
    /// The journal has no entry with this index.
    #[error("the journal has no such entry: it has {count} entries, indexed from 0")]
    UnknownEntry {
        /// Number of entries in the journal.
        count: u64,
    },
    /// The values come from another state than the one to prove.
    #[error("wrong state: the proof needs the values after height {height}")]
    WrongState {
        /// Height whose values are needed.
        height: Height,
    },
    /// The validators have changed too much since genesis.
    #[error(
        "the validators have changed too often since genesis: a proof would exceed its maximum size"
    )]
    TooManyTransitions,
    /// A stored value cannot be decoded: the database is corrupt.
    #[error("the database is corrupt: a row of the proof is missing or malformed")]
    Corrupt,
    /// The state cannot be read.
    #[error("cannot read the state: {0}")]
    Read(E),
}

/// Proves that the transaction at `index` is in the block, or returns `None` if the index
/// is out of range. The claim is verified against the block's own header.
pub fn prove_transaction(block: &Block, index: LeafIndex) -> Option<Claim> {
    let transaction = block.transactions.get(usize::try_from(index.get()).ok()?)?;
    let ids: Vec<Hash> = block
        .transactions
        .iter()
        .map(|transaction| Transaction::signed_id(transaction).get())
        .collect();
    let mut range = MountainRange::new();
    range.extend(ids.iter().map(|id| id.as_bytes().as_slice()));
    Some(Claim::Transaction {
        transaction: transaction.signed_id(),
        place: range.prove(index)?,
    })
}

/// Proves the receipt of the transaction at `index`, or returns `None` if the index is
/// out of range. The claim is verified against the header of the next block.
pub fn prove_receipt(receipts: &[Receipt], index: LeafIndex) -> Option<Claim> {
    let receipt = receipts.get(usize::try_from(index.get()).ok()?)?;
    Some(Claim::Receipt {
        receipt: receipt.clone(),
        place: receipts_range(receipts).prove(index)?,
    })
}

/// Proves one event of the transaction at `index`, or returns `None` if there is no such
/// event. The claim is verified against the header of the next block.
pub fn prove_event(receipts: &[Receipt], index: LeafIndex, event: LeafIndex) -> Option<Claim> {
    let receipt = receipts.get(usize::try_from(index.get()).ok()?)?;
    let Outcome::Applied { events } = &receipt.outcome else {
        return None;
    };
    let encoded: Vec<Vec<u8>> = events.iter().map(Canonical::encode).collect();
    let mut range = MountainRange::new();
    range.extend(encoded.iter().map(Vec::as_slice));
    Some(Claim::Event {
        event: events.get(usize::try_from(event.get()).ok()?)?.clone(),
        event_place: range.prove(event)?,
        receipt: receipt.summary(),
        place: receipts_range(receipts).prove(index)?,
    })
}

fn receipts_range(receipts: &[Receipt]) -> MountainRange {
    let summaries = receipts.iter().map(|receipt| receipt.summary().encode());
    let summaries: Vec<Vec<u8>> = summaries.collect();
    let mut range = MountainRange::new();
    range.extend(summaries.iter().map(Vec::as_slice));
    range
}
