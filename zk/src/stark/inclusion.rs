//! Merkle inclusion: a leaf is at an index under a root.
//!
//! Relation: there is a path of `depth` digests that leads from `leaf`, at index `index`,
//! to `root`, with the hash `Rp64_256` of pairs.
//!
//! Public: root, leaf, index, depth. Witness: the path. The proof hides nothing, and it
//! is longer than the path (tens of kilobytes instead of 32 bytes per level). This is the
//! first STARK statement and demonstrates the stack; if you only need inclusion, send the
//! path.
//!
//! The tree has no leaf count and no domain separation of leaves and nodes: the creator
//! of a tree must hash its leaves with another number of inputs, so that no leaf is the
//! digest of a pair.
//!
//! The relation has two implementations: a native one ([`compute_root`]), and constraints
//! over a trace (`air`). Tests compare them.

mod air;
mod prover;
mod trace;

use pyralog_primitives::LeafIndex;
use winterfell::TraceInfo;
use winterfell::crypto::Hasher;
use winterfell::crypto::hashers::Rp64_256;

use self::air::{InclusionAir, WIDTH};
use super::digest::TreeDigest;
use super::options::OptionsId;
use super::rescue;
use super::verifier::{self, StarkError};

pub use prover::{ProveError, prove, prove_with_progress};

/// Supported depths. A trace has eight rows per level, and its length is a power of two.
/// Below depth 16, the trace is so short that 64 queries no longer give
/// [`PROVEN_BITS_MIN`](super::PROVEN_BITS_MIN) bits of proven security.
pub const DEPTHS: [u8; 3] = [16, 32, 64];

const ROWS_PER_LEVEL: usize = rescue::ROWS_PER_PERMUTATION;

/// Claim that a leaf is in a tree; the public inputs of the proof.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inclusion {
    pub(super) root: TreeDigest,
    pub(super) leaf: TreeDigest,
    pub(super) index: LeafIndex,
    pub(super) depth: u8,
}

/// Reason why a claim is impossible. The caller must change it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InclusionError {
    /// The depth is not supported.
    #[error("unsupported tree depth {depth}, supported are {DEPTHS:?}")]
    Depth {
        /// Requested depth.
        depth: u8,
    },
    /// The index is beyond the end of the tree.
    #[error("index {index} is out of range for a tree of depth {depth}")]
    Index {
        /// Depth of the tree.
        depth: u8,
        /// Requested index.
        index: LeafIndex,
    },
}

/// Error for a path whose length differs from the depth. The caller must provide another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the Merkle path has {found} digests, expected {depth}")]
pub struct PathError {
    /// Depth of the tree.
    pub depth: u8,
    /// Number of digests in the path.
    pub found: usize,
}

impl Inclusion {
    /// Creates the claim that `leaf` is at `index` under `root`, in a tree of this depth.
    pub fn new(
        root: TreeDigest,
        leaf: TreeDigest,
        index: LeafIndex,
        depth: u8,
    ) -> Result<Self, InclusionError> {
        if !DEPTHS.contains(&depth) {
            return Err(InclusionError::Depth { depth });
        }
        let beyond = index.get().checked_shr(depth.into()).unwrap_or(0);
        if beyond != 0 {
            return Err(InclusionError::Index { depth, index });
        }
        Ok(Self {
            root,
            leaf,
            index,
            depth,
        })
    }

    /// Reports whether the node at this level, counted from the leaf, is a right child.
    fn is_right(&self, level: usize) -> bool {
        self.index.get() >> level & 1 == 1
    }

    const fn levels(&self) -> usize {
        self.depth as usize
    }

    /// Returns the shape of the trace.
    fn trace_info(&self) -> TraceInfo {
        TraceInfo::new(WIDTH, self.levels() * ROWS_PER_LEVEL)
    }

    fn check_path(&self, path: &[TreeDigest]) -> Result<(), PathError> {
        let (depth, found) = (self.depth, path.len());
        if found == self.levels() {
            Ok(())
        } else {
            Err(PathError { depth, found })
        }
    }
}

/// Computes the root to which `path` leads from the leaf and index of the claim: the
/// native implementation of the relation. The claim holds if the result equals its root.
pub fn compute_root(claim: &Inclusion, path: &[TreeDigest]) -> Result<TreeDigest, PathError> {
    claim.check_path(path)?;
    let levels = path.iter().enumerate();
    Ok(levels.fold(claim.leaf, |node, (level, sibling)| {
        let pair = if claim.is_right(level) {
            [sibling.rescue_digest(), node.rescue_digest()]
        } else {
            [node.rescue_digest(), sibling.rescue_digest()]
        };
        TreeDigest::from_rescue(Rp64_256::merge(&pair))
    }))
}

/// Verifies a proof of a claim.
pub fn verify(claim: &Inclusion, proof: &[u8]) -> Result<(), StarkError> {
    verifier::verify::<InclusionAir>(proof, claim.trace_info(), *claim, OptionsId::Standard)
}

#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;
