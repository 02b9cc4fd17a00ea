//! Paths from the root to a key, or to the position where it would be.

use pyralog_primitives::Hash;
use pyralog_primitives::codec::{Bytes, List};
use pyralog_primitives::state_proof::{
    FoundLeaf, STATE_KEY_BYTES_MAX, STATE_VALUE_BYTES_MAX, StateProof,
};

/// End of the path of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathEnd {
    /// The key is present; hash of its value.
    Value(Hash),
    /// The subtree is empty.
    Empty,
    /// The subtree contains only another key.
    OtherKey {
        /// Hash of the other key.
        key: Hash,
        /// Hash of its value.
        value: Hash,
    },
}

/// Path of a key with its sibling hashes: an inclusion or exclusion proof without the key and
/// value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MerklePath {
    /// End of the path.
    pub end: PathEnd,
    /// Roots of the sibling subtrees, from the top down.
    pub siblings: Vec<Hash>,
}

impl MerklePath {
    /// Creates the inclusion proof of `key` and `value`, or the exclusion proof of `key`
    /// without a value. Returns `None` if the end of the path contradicts `value`.
    pub fn into_proof(
        self,
        key: Bytes<STATE_KEY_BYTES_MAX>,
        value: Option<Bytes<STATE_VALUE_BYTES_MAX>>,
    ) -> Option<StateProof> {
        let found = match (self.end, value) {
            (PathEnd::Value(_), Some(value)) => FoundLeaf::Value { value },
            (PathEnd::Empty, None) => FoundLeaf::Nothing,
            (PathEnd::OtherKey { key, value }, None) => FoundLeaf::OtherKey { key, value },
            _ => return None,
        };
        let siblings =
            List::new(self.siblings).expect("a path is at most as long as a key, 256 bits");
        Some(StateProof {
            key,
            found,
            siblings,
        })
    }
}
