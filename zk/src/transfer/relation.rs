//! Native implementation of the relation.

use std::fmt;

use ark_bn254::Fr;

use super::note::{Note, NoteHasher, NoteSpend, TREE_DEPTH, Units};
use crate::groth16::PublicInput;

/// Public inputs of a transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// Root of the note tree.
    pub root: Fr,
    /// Nullifiers of the spent notes.
    pub nullifiers: [Fr; 2],
    /// Commitments of the new notes.
    pub commitments: [Fr; 2],
    /// Value that enters the pool. Only this type guarantees that it is below 2⁶⁴: the constraints
    /// accept any field element as the value balance.
    pub value_in: Units,
    /// Value that leaves the pool, including the fee; the same guarantee applies.
    pub value_out: Units,
    /// Hash of the external data.
    pub external: Fr,
}

impl Transfer {
    /// Returns the public inputs in the order of the statement.
    pub fn inputs(&self) -> [PublicInput; 7] {
        let [first, second] = self.nullifiers;
        let [one, other] = self.commitments;
        let balance = Fr::from(self.value_out.get()) - Fr::from(self.value_in.get());
        [self.root, first, second, one, other, balance, self.external].map(PublicInput::new)
    }
}

/// Witness: the private data of the sender. `Debug` output contains none of it.
#[derive(Clone, PartialEq, Eq)]
pub struct TransferSecret {
    /// Spending secret: anybody who knows it can spend the notes.
    pub spending_key: Fr,
    /// Spent notes.
    pub spent: [NoteSpend; 2],
    /// New notes.
    pub created: [Note; 2],
}

impl fmt::Debug for TransferSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TransferSecret").finish_non_exhaustive()
    }
}

/// Reason why a transfer is invalid. Its creator must change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// The length of the Merkle path differs from the depth of the tree.
    #[error("spent note {index}: the Merkle path does not have {TREE_DEPTH} levels")]
    Depth {
        /// Index of the spent note, 0 or 1.
        index: usize,
    },
    /// The note is not in the tree, or has another owner.
    #[error("spent note {index} is not under the root")]
    NotInTree {
        /// Index of the spent note, 0 or 1.
        index: usize,
    },
    /// The nullifier belongs to another note.
    #[error("nullifier {index} does not match the spent note")]
    Nullifier {
        /// Index of the nullifier, 0 or 1.
        index: usize,
    },
    /// The commitment belongs to another note.
    #[error("commitment {index} does not match the new note")]
    Commitment {
        /// Index of the commitment, 0 or 1.
        index: usize,
    },
    /// The amounts do not balance.
    #[error(
        "unbalanced transfer: the spent amounts plus the value in differ from the new amounts plus the value out"
    )]
    Balance,
}

/// Checks that the witness satisfies the relation for these public inputs.
pub fn check_relation(transfer: &Transfer, secret: &TransferSecret) -> Result<(), TransferError> {
    check_at_depth(transfer, secret, TREE_DEPTH)
}

pub(super) fn check_at_depth(
    transfer: &Transfer,
    secret: &TransferSecret,
    depth: usize,
) -> Result<(), TransferError> {
    let mut hashes = NoteHasher::default();
    let owner = hashes.owner(secret.spending_key);
    for (index, spent) in secret.spent.iter().enumerate() {
        if spent.sides.len() != depth || spent.siblings.len() != depth {
            return Err(TransferError::Depth { index });
        }
        let (amount, blinding) = (spent.amount, spent.blinding);
        let commitment = hashes.commitment(&Note {
            owner,
            amount,
            blinding,
        });
        let root = hashes.root(commitment, spent);
        if amount.get() != 0 && root != transfer.root {
            return Err(TransferError::NotInTree { index });
        }
        if hashes.nullifier(secret.spending_key, commitment) != transfer.nullifiers[index] {
            return Err(TransferError::Nullifier { index });
        }
    }
    for (index, made) in secret.created.iter().enumerate() {
        if hashes.commitment(made) != transfer.commitments[index] {
            return Err(TransferError::Commitment { index });
        }
    }
    let amounts = |amounts: [Units; 2]| amounts.map(|units| u128::from(units.get())).iter().sum();
    let spent: u128 = amounts(secret.spent.each_ref().map(|spent| spent.amount));
    let made: u128 = amounts(secret.created.map(|made| made.amount));
    if spent + u128::from(transfer.value_in.get()) == made + u128::from(transfer.value_out.get()) {
        Ok(())
    } else {
        Err(TransferError::Balance)
    }
}
