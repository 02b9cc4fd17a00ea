//! Shielded transfer: spends two notes and creates two, without revealing the notes,
//! their owners or the amounts.
//!
//! Relation: the prover knows a spending secret, two notes of its owner, and two new
//! notes, so that
//! - each spent note with an amount above zero is in the tree under `root`, at depth
//!   [`TREE_DEPTH`]; a zero-value dummy note need not be in the tree;
//! - each nullifier is `H(nullifier, secret, commitment)` of the spent note;
//! - each new commitment is `H(note, owner, amount, blinding)`;
//! - the four amounts are below 2⁶⁴, and the sum of the spent notes equals the sum of the
//!   new notes and the value balance, as field elements.
//!
//! Public: root, two nullifiers, two commitments, the value balance (value out minus value in),
//! and the hash of the network and of the key that signs the transaction.
//!
//! Hidden: which notes are spent, their owners, the receivers and the amounts.
//!
//! The proof does not cover these conditions, which the acceptor of a transfer must
//! check:
//! - the two nullifiers differ from each other, because one note spent twice in one
//!   transfer satisfies the relation. They must also differ from all earlier ones;
//! - the value balance is a difference of two numbers below 2⁶⁴: the constraints accept any field
//!   element, and only the types of [`Transfer`] guarantee the range;
//! - the root is a root of the chain.
//!
//! The proof also does not show that anybody can decrypt the encrypted notes.
//!
//! If a sender creates two identical notes, only one of them can be spent.
//!
//! The relation has two implementations: a native one ([`check_relation`]), and
//! constraints ([`TransferCircuit`]). Development networks use a key for which anybody can
//! forge proofs. Other networks register a key from a trusted setup.

mod circuit;
mod frontier;
mod note;
mod relation;
mod transaction;

pub use circuit::TransferCircuit;
pub use frontier::{Frontier, InnerNode, NOTE_COUNT_MAX, TreeHasher, empty_root};
pub use note::{Note, NoteHasher, NoteSpend, TREE_DEPTH, Units};
pub use relation::{Transfer, TransferError, TransferSecret, check_relation};
pub use transaction::{are_proofs_valid, external_data_hash};

#[cfg(test)]
mod tests;
