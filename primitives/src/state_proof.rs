//! Proofs of presence or absence in the state tree.
//!
//! The tree is binary and sparse (a sparse Merkle tree). The bits of a key's hash, most
//! significant first, are its path. A subtree with one entry collapses to that entry's
//! leaf; an empty subtree is 32 zero bytes. Leaves and nodes are 64-byte compressions in
//! separate domains:
//!
//! ```text
//! leaf  = StateLeaf(StateKey(key) ‖ StateValue(value))
//! node  = StateNode(left ‖ right)
//! ```
//!
//! An absence proof therefore shows the end of the key's path: an empty subtree, or the
//! leaf of another key.
//!
//! Invariant: for one root and one key, at most one of "this value", "that value" and
//! "absent" can be proved.

use borsh::{BorshDeserialize, BorshSerialize};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::action::VALUE_BYTES_MAX;
use crate::codec::{Bytes, Canonical, List};
use crate::hash::{Domain, Hash};
use crate::ids::StateRoot;
use crate::kernel::{RawHash, hash_pair};

/// Maximum length of an encoded state key; above that of the longest name and key
/// together.
pub const STATE_KEY_BYTES_MAX: usize = 512;
/// Maximum length of an encoded state value: a user value plus ledger metadata.
pub const STATE_VALUE_BYTES_MAX: usize = VALUE_BYTES_MAX + 1024;
/// Maximum tree depth: the bits of a key's hash.
const DEPTH_MAX: usize = Hash::BYTES * 8;

/// Proof of the value, or absence of a value, under one key for a given state root.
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
pub struct StateProof {
    /// The key.
    pub key: Bytes<STATE_KEY_BYTES_MAX>,
    /// Leaf or empty subtree at the end of the key's path.
    pub found: FoundLeaf,
    /// Roots of the sibling subtrees along the path, from the top down. Empty subtrees
    /// are zeros.
    pub siblings: List<Hash, DEPTH_MAX>,
}

impl Canonical for StateProof {
    const ENCODED_BYTES_MAX: usize =
        4 + STATE_KEY_BYTES_MAX + 1 + 4 + STATE_VALUE_BYTES_MAX + 4 + DEPTH_MAX * Hash::BYTES;
}

/// Content at the end of a key's path.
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
pub enum FoundLeaf {
    /// The leaf of the key itself, with this value.
    Value {
        /// The value.
        value: Bytes<STATE_VALUE_BYTES_MAX>,
    },
    /// An empty subtree: the key is absent.
    Nothing,
    /// The leaf of another key: the key is absent.
    OtherKey {
        /// Hash of the other key.
        key: Hash,
        /// Hash of the value under the other key.
        value: Hash,
    },
}

/// Error for an invalid state proof. The sender is at fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum StateProofError {
    /// The leaf presented as another key's belongs to the key itself.
    #[error("the absence proof contains the leaf of the key itself")]
    OwnLeaf,
    /// The leaf of the other key is not on the path of the key.
    #[error("the leaf of the other key is not on the path of this one")]
    OffPath,
    /// The proof yields another root.
    #[error("the proof yields state root {found}, expected {expected}")]
    RootMismatch {
        /// Trusted root.
        expected: StateRoot,
        /// Root computed from the proof.
        found: StateRoot,
    },
}

impl StateProof {
    /// Returns the value stored under the key; `None` if the key is absent.
    pub fn value(&self) -> Option<&[u8]> {
        match &self.found {
            FoundLeaf::Value { value } => Some(value),
            FoundLeaf::Nothing | FoundLeaf::OtherKey { .. } => None,
        }
    }

    /// Verifies the proof against a trusted state root.
    pub fn verify(&self, root: StateRoot) -> Result<(), StateProofError> {
        let path = *Domain::StateKey.hash(&self.key).as_bytes();
        let steps = self.siblings.iter().enumerate().rev();
        let found = steps.fold(self.end_hash(&path)?, |below, (depth, sibling)| {
            let sibling = sibling.as_bytes();
            if path_bit(&path, depth) {
                hash_node(sibling, &below)
            } else {
                hash_node(&below, sibling)
            }
        });
        let found = StateRoot::new(Hash::new(found));
        if found == root {
            Ok(())
        } else {
            Err(StateProofError::RootMismatch {
                expected: root,
                found,
            })
        }
    }

    /// Returns the hash at the end of the path.
    fn end_hash(&self, path: &RawHash) -> Result<RawHash, StateProofError> {
        match &self.found {
            FoundLeaf::Value { value } => {
                Ok(hash_leaf(path, Domain::StateValue.hash(value).as_bytes()))
            }
            FoundLeaf::Nothing => Ok(*Hash::ZERO.as_bytes()),
            FoundLeaf::OtherKey { key, .. } if key.as_bytes() == path => {
                Err(StateProofError::OwnLeaf)
            }
            FoundLeaf::OtherKey { key, value } => {
                let (key, depth) = (key.as_bytes(), self.siblings.len());
                let on_path = (0..depth).all(|depth| path_bit(key, depth) == path_bit(path, depth));
                if on_path {
                    Ok(hash_leaf(key, value.as_bytes()))
                } else {
                    Err(StateProofError::OffPath)
                }
            }
        }
    }
}

/// Returns the `depth`-th bit of a key's hash, counted from the top of the tree.
pub fn path_bit(key: &RawHash, depth: usize) -> bool {
    key[depth / 8] >> (7 - depth % 8) & 1 == 1
}

/// Returns the leaf hash of an entry, from the hashes of its key and value.
pub fn hash_leaf(key: &RawHash, value: &RawHash) -> RawHash {
    hash_pair(Domain::StateLeaf, key, value)
}

/// Returns the parent hash of two subtrees.
pub fn hash_node(left: &RawHash, right: &RawHash) -> RawHash {
    hash_pair(Domain::StateNode, left, right)
}

#[cfg(test)]
#[allow(clippy::cast_possible_truncation, reason = "what tests count is small")]
mod tests;
