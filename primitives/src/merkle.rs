//! Append-only Merkle trees.
//!
//! The tree has the shape of RFC 6962: the left subtree of every node is the largest
//! perfect tree that leaves at least one leaf for the right. It is also a *Merkle
//! mountain range* (MMR): a row of perfect trees, one for each bit of the leaf count,
//! which appending only extends. Bagging the peaks from the right yields exactly the RFC
//! 6962 root, so a root computed at once equals one grown leaf by leaf, and one kind of
//! proof serves both.
//!
//! - A leaf is the hash of `record ‖ 0x80 ‖ 0…0`, padded to a multiple of 64 bytes; a
//!   node is the hash of its two children, 64 bytes. Domains separate the two, so both
//!   are whole compressions and run in SIMD lanes.
//! - To append to a list whose entries are stored elsewhere, only its [`Peaks`] are
//!   needed; its proofs are built from stored nodes ([`prove_inclusion`]).
//! - The commitment ([`MerkleRoot`]) hashes the leaf count with the root of the tree.
//!   Without the count, one proof could be valid for two tree shapes.
//!
//! Invariant: a valid proof shows that the record is (inclusion), or that all earlier
//! leaves still are (consistency), under the commitment. A modified proof fails, unless
//! its claim is true as well (as when the same record appears at two indexes).

mod extension;
mod lanes;
mod mountain_range;
mod peaks;
mod proof;
mod shape;

pub use extension::{EXTENSION_ROOT_COUNT_MAX, Extension};
pub use mountain_range::{MountainRange, merkle_root};
pub(crate) use mountain_range::{encoded_root, encoded_roots};
pub use peaks::{Peaks, prove_inclusion};
pub use proof::{ConsistencyProof, InclusionProof, MerkleError};
pub use shape::NodePosition;

use crate::hash::Domain;
use crate::ids::typed_hash;
use crate::kernel::RawHash;
use crate::numbers::LeafCount;

/// Hash of a leaf or inner node.
type Node = RawHash;

typed_hash!(
    /// Commitment to a list: its length and the root of its tree.
    MerkleRoot
);

impl MerkleRoot {
    fn from_tree_root(count: LeafCount, tree_root: &Node) -> Self {
        let mut hasher = Domain::MerkleRoot.hasher();
        hasher.update(&count.get().to_le_bytes()).update(tree_root);
        Self::new(hasher.finish())
    }
}

#[cfg(test)]
#[allow(clippy::cast_possible_truncation, reason = "what tests count is small")]
mod tests;
