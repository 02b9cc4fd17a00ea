//! Merkle tree of RFC 6962 with SHA-256: roots, inclusion proofs and consistency proofs.
//!
//! The tree is computed from its leaf hashes for each call. A log of hourly entries has fewer than
//! 100,000 after ten years, which takes some 20 ms.

use pyralog_primitives::{Hash, LeafCount, LeafIndex};
use sha2::{Digest, Sha256};

/// Returns the hash of a leaf with this content.
pub(crate) fn leaf_hash(content: &[u8]) -> Hash {
    Hash::new(
        Sha256::new_with_prefix([0])
            .chain_update(content)
            .finalize()
            .into(),
    )
}

fn node_hash(left: &Hash, right: &Hash) -> Hash {
    let hash = Sha256::new_with_prefix([1])
        .chain_update(left.as_bytes())
        .chain_update(right.as_bytes());
    Hash::new(hash.finalize().into())
}

/// Divides two or more leaves into the largest complete subtree on the left, and the rest.
fn split(leaves: &[Hash]) -> (&[Hash], &[Hash]) {
    leaves.split_at(1 << (leaves.len() - 1).ilog2())
}

/// Returns the root of the tree with these leaves.
pub(crate) fn root(leaves: &[Hash]) -> Hash {
    match leaves {
        [] => Hash::new(Sha256::digest([]).into()),
        [leaf] => *leaf,
        _ => {
            let (left, right) = split(leaves);
            node_hash(&root(left), &root(right))
        }
    }
}

/// Returns the siblings on the path from a leaf to the root.
pub(crate) fn inclusion_proof(mut leaves: &[Hash], mut index: usize) -> Vec<Hash> {
    let mut proof = Vec::new();
    while leaves.len() > 1 {
        let (left, right) = split(leaves);
        if index < left.len() {
            proof.push(root(right));
            leaves = left;
        } else {
            proof.push(root(left));
            leaves = right;
            index -= left.len();
        }
    }
    proof.reverse();
    proof
}

/// Returns the proof that the tree begins with the leaves of an older tree, whose root the verifier
/// knows.
pub(crate) fn consistency_proof(mut leaves: &[Hash], mut old_size: usize) -> Vec<Hash> {
    // The empty tree is consistent with any tree.
    if old_size == 0 {
        return Vec::new();
    }
    let mut proof = Vec::new();
    let mut is_old_root = true;
    while old_size < leaves.len() {
        let (left, right) = split(leaves);
        if old_size <= left.len() {
            proof.push(root(right));
            leaves = left;
        } else {
            proof.push(root(left));
            leaves = right;
            old_size -= left.len();
            is_old_root = false;
        }
    }
    if !is_old_root {
        proof.push(root(leaves));
    }
    proof.reverse();
    proof
}

/// Returns the root to which an inclusion proof leads (RFC 9162, 2.1.3.2); `None` if its length does
/// not fit the tree.
pub(crate) fn root_of_proof(
    leaf: Hash,
    index: LeafIndex,
    size: LeafCount,
    proof: &[Hash],
) -> Option<Hash> {
    let (mut index, mut last) = (index.get(), size.get().checked_sub(1)?);
    if index > last {
        return None;
    }
    let mut hash = leaf;
    for sibling in proof {
        if last == 0 {
            return None;
        }
        if index % 2 == 1 || index == last {
            hash = node_hash(sibling, &hash);
            // Skip the levels at which the node has no sibling.
            let levels = index.trailing_zeros();
            (index, last) = (index >> levels, last >> levels);
        } else {
            hash = node_hash(&hash, sibling);
        }
        (index, last) = (index >> 1, last >> 1);
    }
    (last == 0).then_some(hash)
}

#[cfg(test)]
mod tests;
