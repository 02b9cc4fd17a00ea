//! Parallel hashing of leaves and nodes.
//!
//! The results equal [`Domain::hash`] of each padded record or pair of nodes; tests
//! compare them.

use super::Node;
use crate::codec::Canonical;
use crate::hash::Domain;
use crate::kernel::{BLOCK_BYTES, PADDING, PaddedMessages, hash_pair, hash_pairs};

/// Appends the parents of a row of nodes, whose length must be even.
pub(super) fn hash_parents(children: &[Node], parents: &mut Vec<Node>) {
    let (pairs, _) = children.as_flattened().as_chunks();
    let start = parents.len();
    parents.resize(start + pairs.len(), Node::default());
    hash_pairs(Domain::MerkleNode, pairs, &mut parents[start..]);
}

/// Returns the parent of two nodes.
pub(super) fn hash_parent(left: &Node, right: &Node) -> Node {
    hash_pair(Domain::MerkleNode, left, right)
}

/// Returns the leaf hash of a record.
pub(super) fn hash_leaf(record: &[u8]) -> Node {
    let mut hasher = Domain::MerkleLeaf.hasher();
    let padding = BLOCK_BYTES - record.len() % BLOCK_BYTES;
    hasher.update(record).update(&PADDING[..padding]);
    *hasher.finish().as_bytes()
}

/// Number of buffered bytes after which records are hashed. Too low: SIMD lanes stay empty
/// if the lengths differ. Too high: the buffer does not fit into the processor's cache.
const BUFFER_BYTES: usize = 128 * 1024;

/// Appends the leaf hashes of many records, in order.
pub(super) fn hash_leaves<'a>(records: impl Iterator<Item = &'a [u8]>, leaves: &mut Vec<Node>) {
    hash_leaves_with(
        records,
        |record, bytes| bytes.extend_from_slice(record),
        leaves,
    );
}

/// Same as [`hash_leaves`], for the canonical encodings of values.
pub(super) fn hash_encoded_leaves<'a, T: Canonical + 'a>(
    values: impl Iterator<Item = &'a T>,
    leaves: &mut Vec<Node>,
) {
    let write = |value: &T, bytes: &mut Vec<u8>| {
        value
            .serialize(bytes)
            .expect("writing to a Vec cannot fail");
    };
    hash_leaves_with(values, write, leaves);
}

fn hash_leaves_with<T>(
    records: impl Iterator<Item = T>,
    write: impl Fn(T, &mut Vec<u8>),
    leaves: &mut Vec<Node>,
) {
    leaves.reserve(records.size_hint().0);
    let mut messages = PaddedMessages::default();
    for record in records {
        messages.push(|bytes| write(record, bytes));
        if messages.bytes() >= BUFFER_BYTES {
            messages.hash(Domain::MerkleLeaf, leaves);
            messages.clear();
        }
    }
    messages.hash(Domain::MerkleLeaf, leaves);
}

#[cfg(test)]
#[allow(clippy::cast_possible_truncation, reason = "what tests count is small")]
mod tests {
    use super::*;
    use crate::kernel::LANES;

    fn padded(record: &[u8]) -> Vec<u8> {
        let mut bytes = record.to_vec();
        bytes.push(0x80);
        bytes.resize(bytes.len().next_multiple_of(BLOCK_BYTES), 0);
        bytes
    }

    #[test]
    fn leaf_hash_matches_plain_hash_for_every_length() {
        let bytes: Vec<u8> = (0..3000u32).map(|i| (i % 251) as u8).collect();
        let records: Vec<&[u8]> = (0..=2100).map(|length| &bytes[..length]).collect();
        let mut leaves = Vec::new();
        hash_leaves(records.iter().copied(), &mut leaves);
        for (record, leaf) in records.iter().zip(&leaves) {
            let plain = blake3::derive_key(Domain::MerkleLeaf.context(), &padded(record));
            assert_eq!(*leaf, plain, "length {}", record.len());
            assert_eq!(hash_leaf(record), plain, "length {}", record.len());
        }
    }

    #[test]
    fn grouped_hashing_matches_plain_hash() {
        let bytes: Vec<u8> = (0..4000u32).map(|i| (i % 253) as u8).collect();
        let mut records: Vec<&[u8]> = Vec::new();
        for length in (0..=1100).chain([63, 64, 65, 32, 32, 250, 0]) {
            // Distinct records: full groups and a remainder.
            let count = LANES + length % 5;
            records.extend((0..count).map(|start| &bytes[start * 7..][..length]));
        }
        let mut leaves = Vec::new();
        hash_leaves(records.iter().copied(), &mut leaves);
        let plain: Vec<Node> = records.iter().map(|record| hash_leaf(record)).collect();
        assert!(leaves == plain);
        // Each length separately, starting at a group boundary.
        for length in 0..=1100 {
            let alike = (0..2 * LANES + 3).map(|start| &bytes[start * 7..][..length]);
            let mut leaves = Vec::new();
            hash_leaves(alike.clone(), &mut leaves);
            assert!(
                leaves == alike.map(hash_leaf).collect::<Vec<_>>(),
                "length {length}"
            );
        }
    }

    #[test]
    fn parent_is_plain_hash_of_its_children() {
        let children: Vec<Node> = (0..70u8).map(|i| [i; 32]).collect();
        let mut parents = Vec::new();
        hash_parents(&children, &mut parents);
        for (pair, parent) in children.chunks(2).zip(&parents) {
            let context = Domain::MerkleNode.context();
            assert_eq!(*parent, blake3::derive_key(context, pair.as_flattened()));
            assert_eq!(hash_parent(&pair[0], &pair[1]), *parent);
        }
    }

    #[test]
    fn padding_keeps_records_distinct() {
        let short = hash_leaf(&[1, 2]);
        assert_ne!(short, hash_leaf(&[1, 2, PADDING[0]]));
        assert_ne!(short, hash_leaf(&[1, 2, 0]));
        assert_ne!(hash_leaf(&[]), hash_leaf(&[PADDING[0]]));
    }
}
