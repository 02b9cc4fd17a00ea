//! Notes, their hashes and their Merkle paths.

use ark_bn254::Fr;
use pyralog_primitives::Amount;

use crate::poseidon::{Poseidon, Purpose};

/// Depth of the note tree. Too low: the tree fills up (2³² notes at this depth). Too
/// high: each proof takes longer.
pub const TREE_DEPTH: usize = 32;

/// Amount in the smallest unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Units(u64);

impl Units {
    /// Creates an amount.
    pub const fn new(raw: u64) -> Self {
        Self(raw)
    }

    /// Converts an amount of the ledger; `None` if it exceeds 64 bits.
    pub fn from_amount(amount: Amount) -> Option<Self> {
        u64::try_from(amount.get()).ok().map(Self)
    }

    /// Returns the amount in the type of the ledger.
    pub const fn to_amount(self) -> Amount {
        Amount::new(self.0 as u128)
    }

    /// Returns the number.
    pub const fn get(self) -> u64 {
        self.0
    }
}

/// Note: an amount that belongs to an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Note {
    /// Owner: `H(owner, spending secret)`.
    pub owner: Fr,
    /// Amount of the note.
    pub amount: Units,
    /// Random value, unique to this note, that hides its content in the commitment.
    pub blinding: Fr,
}

/// Spent note with its Merkle path. Its owner follows from the spending secret.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoteSpend {
    /// Amount of the note.
    pub amount: Units,
    /// Blinding of the note.
    pub blinding: Fr,
    /// Path sides from the leaf up: `true` if the node is the right child.
    pub sides: Vec<bool>,
    /// Path siblings from the leaf up.
    pub siblings: Vec<Fr>,
}

/// Hashers for notes, reusable because their creation is expensive.
pub struct NoteHasher {
    owner: Poseidon,
    note: Poseidon,
    nullifier: Poseidon,
    node: Poseidon,
}

impl Default for NoteHasher {
    fn default() -> Self {
        Self {
            owner: Poseidon::new(Purpose::Owner),
            note: Poseidon::new(Purpose::Note),
            nullifier: Poseidon::new(Purpose::Nullifier),
            node: Poseidon::new(Purpose::TreeNode),
        }
    }
}

impl NoteHasher {
    /// Computes the owner of a spending secret.
    pub fn owner(&mut self, secret: Fr) -> Fr {
        hash(&mut self.owner, &[secret])
    }

    /// Computes the commitment of a note, which is its leaf in the tree.
    pub fn commitment(&mut self, note: &Note) -> Fr {
        let amount = Fr::from(note.amount.get());
        hash(&mut self.note, &[note.owner, amount, note.blinding])
    }

    /// Computes the nullifier, which marks a note as spent.
    pub fn nullifier(&mut self, secret: Fr, commitment: Fr) -> Fr {
        hash(&mut self.nullifier, &[secret, commitment])
    }

    /// Computes the root to which the Merkle path of a commitment leads.
    pub fn root(&mut self, commitment: Fr, spent: &NoteSpend) -> Fr {
        let levels = spent.sides.iter().zip(&spent.siblings);
        levels.fold(commitment, |node, (is_right, sibling)| {
            let pair = if *is_right {
                [*sibling, node]
            } else {
                [node, *sibling]
            };
            hash(&mut self.node, &pair)
        })
    }
}

fn hash(poseidon: &mut Poseidon, inputs: &[Fr]) -> Fr {
    let hash = poseidon.hash(inputs);
    hash.expect("each purpose is given its number of inputs here")
}
