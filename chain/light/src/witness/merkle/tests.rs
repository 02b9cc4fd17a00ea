use proptest::prelude::*;
use pyralog_primitives::text::decode_hex;

use super::*;

/// Contents of the leaves and roots of the trees of 1 to 8 of them, from the tests of Google's
/// Certificate Transparency.
const VECTORS: [(&str, &str); 8] = [
    (
        "",
        "6e340b9cffb37a989ca544e6bb780a2c78901d3fb33738768511a30617afa01d",
    ),
    (
        "00",
        "fac54203e7cc696cf0dfcb42c92a1d9dbaf70ad9e621f4bd8d98662f00e3c125",
    ),
    (
        "10",
        "aeb6bcfe274b70a14fb067a5e5578264db0fa9b51af5e0ba159158f329e06e77",
    ),
    (
        "2021",
        "d37ee418976dd95753c1c73862b9398fa2a2cf9b4ff0fdfe8b30cd95209614b7",
    ),
    (
        "3031",
        "4e3bbb1f7b478dcfe71fb631631519a3bca12c9aefca1612bfce4c13a86264d4",
    ),
    (
        "40414243",
        "76e67dadbcdf1e10e1b74ddc608abd2f98dfb16fbce75277b5232a127f2087ef",
    ),
    (
        "5051525354555657",
        "ddb89be403809e325750d3d263cd78929c2942b7942a34b77e122c9594a74c8c",
    ),
    (
        "606162636465666768696a6b6c6d6e6f",
        "5dc9da79a70659a9ad559cb701ded9a2ab9d823aad2f4960cfe370eff4604328",
    ),
];

fn leaves(count: u64) -> Vec<Hash> {
    (0..count)
        .map(|index| leaf_hash(&index.to_be_bytes()))
        .collect()
}

/// Computes the root level by level, from the leaves up.
fn naive_root(leaves: &[Hash]) -> Hash {
    let mut level = leaves.to_vec();
    while level.len() > 1 {
        let pairs = level.chunks(2).map(|pair| match pair {
            [left, right] => node_hash(left, right),
            _ => pair[0],
        });
        level = pairs.collect();
    }
    level[0]
}

/// Verifies a consistency proof as in RFC 9162, 2.1.4.2.
fn is_consistent(old_size: u64, old_root: Hash, size: u64, root: Hash, proof: &[Hash]) -> bool {
    if old_size == size {
        return proof.is_empty() && old_root == root;
    }
    let mut path = proof.iter().copied();
    let first = if old_size.is_power_of_two() {
        Some(old_root)
    } else {
        path.next()
    };
    let Some(first) = first else { return false };
    let (mut node, mut last) = (old_size - 1, size - 1);
    while node % 2 == 1 {
        (node, last) = (node / 2, last / 2);
    }
    let (mut old, mut new) = (first, first);
    for sibling in path {
        if last == 0 {
            return false;
        }
        if node % 2 == 1 || node == last {
            old = node_hash(&sibling, &old);
            new = node_hash(&sibling, &new);
            while node % 2 == 0 && node != 0 {
                (node, last) = (node / 2, last / 2);
            }
        } else {
            new = node_hash(&new, &sibling);
        }
        (node, last) = (node / 2, last / 2);
    }
    last == 0 && old == old_root && new == root
}

#[test]
fn roots_equal_those_of_certificate_transparency() {
    let hash = |text: &str| text.parse::<Hash>().unwrap();
    let empty = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855";
    assert_eq!(root(&[]), hash(empty));
    let leaf = |(content, _): &(&str, &str)| leaf_hash(&decode_hex(content).unwrap());
    let leaves: Vec<Hash> = VECTORS.iter().map(leaf).collect();
    for (index, (_, expected)) in VECTORS.iter().enumerate() {
        assert_eq!(root(&leaves[..=index]), hash(expected), "{index}");
    }
}

#[test]
fn consistency_proofs_equal_those_of_litewitness() {
    let leaf = |index| {
        let mut bytes = [0; 32];
        (bytes[0], bytes[1]) = (0x2a, index);
        Hash::new(bytes)
    };
    let leaves: Vec<Hash> = (0..5).map(leaf).collect();
    let decode = |text| crate::witness::malformed::decode_hash(text).unwrap();
    assert_eq!(
        root(&leaves),
        decode("QrtXrQZCCvpIgsSmOsah7HdICzMLLyDfxToMql9WTjY=")
    );
    assert_eq!(consistency_proof(&leaves[..3], 1), leaves[1..3]);
    let left = decode("wgiIFdZfYNv6WU1OllBKsWnLYIS/DBMqt8Uh/S4OukE=");
    let expected = [leaves[2], leaves[3], left, leaves[4]];
    assert_eq!(consistency_proof(&leaves, 3), expected);
}

#[test]
fn every_pair_of_small_trees_is_consistent() {
    let leaves = leaves(40);
    for size in 1..=leaves.len() {
        let tree = &leaves[..size];
        let new = naive_root(tree);
        assert_eq!(consistency_proof(tree, 0), []);
        for old_size in 1..=size {
            let old = naive_root(&leaves[..old_size]);
            let proof = consistency_proof(tree, old_size);
            let sizes = (old_size as u64, size as u64);
            assert!(
                is_consistent(sizes.0, old, sizes.1, new, &proof),
                "{sizes:?}"
            );
            let fork = naive_root(&leaves[1..=old_size.min(leaves.len() - 1)]);
            assert!(
                !is_consistent(sizes.0, fork, sizes.1, new, &proof),
                "{sizes:?}"
            );
        }
    }
}

proptest! {
    #[test]
    fn proofs_lead_to_the_root_of_a_naive_tree(size in 1u64..600, index: u64, old_size: u64) {
        let (index, old_size) = (index % size, old_size % size + 1);
        let leaves = leaves(size);
        let expected = naive_root(&leaves);
        prop_assert_eq!(root(&leaves), expected);

        let at = usize::try_from(index).unwrap();
        let proof = inclusion_proof(&leaves, at);
        let lead = |index, size, proof: &[Hash]| {
            root_of_proof(leaves[at], LeafIndex::new(index), LeafCount::new(size), proof)
        };
        prop_assert_eq!(lead(index, size, &proof), Some(expected));
        prop_assert_ne!(lead(index + 1, size, &proof), Some(expected));
        let longer = [&proof[..], &[expected]].concat();
        prop_assert_eq!(lead(index, size, &longer), None);
        if let Some((_, shorter)) = proof.split_last() {
            prop_assert_eq!(lead(index, size, shorter), None);
        }

        let old = usize::try_from(old_size).unwrap();
        let proof = consistency_proof(&leaves, old);
        let old_root = naive_root(&leaves[..old]);
        prop_assert!(is_consistent(old_size, old_root, size, expected, &proof));
    }

    #[test]
    fn verification_of_arbitrary_proofs_never_panics(index: u64, size: u64, length in 0usize..70) {
        let proof = vec![Hash::ZERO; length];
        let _ = root_of_proof(Hash::ZERO, LeafIndex::new(index), LeafCount::new(size), &proof);
    }
}
