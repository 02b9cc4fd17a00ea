//! Inclusion and consistency proofs of append-only trees, and their verification.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::lanes::{hash_leaf, hash_parent};
use super::shape::{root_from_inclusion, roots_from_consistency};
use super::{MerkleRoot, Node};
use crate::codec::{Canonical, List};
use crate::hash::Hash;
use crate::numbers::{LeafCount, LeafIndex};

/// Maximum path length of an inclusion proof: the levels of a tree with `u64` leaf
/// indexes.
const INCLUSION_PATH_MAX: usize = 64;
/// Maximum path length of a consistency proof: one more, for the subtree that both trees
/// share.
const CONSISTENCY_PATH_MAX: usize = INCLUSION_PATH_MAX + 1;

/// Proof that a record is at an index of a list.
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
pub struct InclusionProof {
    /// Length of the list.
    pub count: LeafCount,
    /// Index of the record.
    pub index: LeafIndex,
    /// Roots of the sibling subtrees on the path to the root, lowest first.
    pub path: List<Hash, INCLUSION_PATH_MAX>,
}

impl Canonical for InclusionProof {
    const ENCODED_BYTES_MAX: usize = 8 + 8 + 4 + INCLUSION_PATH_MAX * Hash::BYTES;
}

/// Proof that a list starts with an earlier, shorter version of it.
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
pub struct ConsistencyProof {
    /// Earlier length.
    pub old_count: LeafCount,
    /// Later length.
    pub new_count: LeafCount,
    /// Lowest subtree that both trees share, then the sibling subtrees on its path to the
    /// root.
    pub path: List<Hash, CONSISTENCY_PATH_MAX>,
}

impl Canonical for ConsistencyProof {
    const ENCODED_BYTES_MAX: usize = 8 + 8 + 4 + CONSISTENCY_PATH_MAX * Hash::BYTES;
}

/// Error for an invalid proof. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum MerkleError {
    /// The path length does not match the index and counts.
    #[error("the path length {found} does not match the index and counts of the proof")]
    Length {
        /// Number of hashes in the path.
        found: usize,
    },
    /// The proof yields another root.
    #[error("the proof yields root {found}, expected {expected}")]
    RootMismatch {
        /// Trusted root.
        expected: MerkleRoot,
        /// Root computed from the proof.
        found: MerkleRoot,
    },
}

fn expect_root(expected: MerkleRoot, found: MerkleRoot) -> Result<(), MerkleError> {
    if expected == found {
        Ok(())
    } else {
        Err(MerkleError::RootMismatch { expected, found })
    }
}

fn nodes(path: &[Hash]) -> Vec<Node> {
    path.iter().map(|hash| *hash.as_bytes()).collect()
}

impl InclusionProof {
    /// Verifies that `record` is at [`Self::index`] of the list with this root.
    pub fn verify(&self, root: MerkleRoot, record: &[u8]) -> Result<(), MerkleError> {
        let (index, count) = (self.index.get(), self.count.get());
        let tree = root_from_inclusion(
            hash_leaf(record),
            index,
            count,
            &nodes(&self.path),
            hash_parent,
        )
        .ok_or(MerkleError::Length {
            found: self.path.len(),
        })?;
        expect_root(root, MerkleRoot::from_tree_root(self.count, &tree))
    }
}

impl ConsistencyProof {
    /// Verifies that the list with root `new` starts with the whole list with root `old`.
    pub fn verify(&self, old: MerkleRoot, new: MerkleRoot) -> Result<(), MerkleError> {
        let (old_count, new_count) = (self.old_count.get(), self.new_count.get());
        let (old_tree, new_tree) =
            roots_from_consistency(old_count, new_count, &nodes(&self.path), hash_parent).ok_or(
                MerkleError::Length {
                    found: self.path.len(),
                },
            )?;
        expect_root(old, MerkleRoot::from_tree_root(self.old_count, &old_tree))?;
        expect_root(new, MerkleRoot::from_tree_root(self.new_count, &new_tree))
    }
}
