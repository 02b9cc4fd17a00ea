//! Entries, and the hashing of small subtrees one node at a time.

use pyralog_primitives::Hash;
use pyralog_primitives::kernel::RawHash;
use pyralog_primitives::state_proof::{hash_leaf, hash_node, path_bit};

/// Hash of a key with the hash of its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) key: RawHash,
    pub(crate) value: RawHash,
}

/// Hash of an empty subtree.
pub(crate) const EMPTY_HASH: RawHash = *Hash::ZERO.as_bytes();

impl Entry {
    /// Filler for unused slots of a leaf page.
    pub(crate) const BLANK: Self = Self {
        key: EMPTY_HASH,
        value: EMPTY_HASH,
    };
}

/// Splits sorted entries with a common prefix of `depth` bits by the next bit.
pub(crate) fn split_by_bit(entries: &[Entry], depth: usize) -> (&[Entry], &[Entry]) {
    entries.split_at(entries.partition_point(|entry| !path_bit(&entry.key, depth)))
}

/// Returns the root of the subtree at `depth` over sorted entries.
pub(crate) fn subtree_root(entries: &[Entry], depth: usize) -> RawHash {
    match entries {
        [] => EMPTY_HASH,
        [only] => hash_leaf(&only.key, &only.value),
        _ => {
            let (left, right) = split_by_bit(entries, depth);
            let (left, right) = (
                subtree_root(left, depth + 1),
                subtree_root(right, depth + 1),
            );
            hash_node(&left, &right)
        }
    }
}
