//! Tests of the verifier, with valid and with tampered proofs.

use std::sync::LazyLock;

use winterfell::{ByteWriter, Proof};

use crate::stark::inclusion::samples::{Samples, tamper_digest};
use crate::stark::inclusion::*;
use crate::stark::layout::{MalformedProof, ProofSection};
use crate::stark::reader::Reader;
use crate::stark::verifier::CommitmentHasher;
use crate::stark::{AIR_PROOF_BYTES_MAX, PROVEN_BITS_MIN};

/// Proof that tests share if they only tamper with it.
static SHARED_PROOF: LazyLock<(Inclusion, Vec<u8>)> = LazyLock::new(|| prove_sample(32));

/// Byte range of the options; the trace shape and the modulus precede them.
const OPTIONS: std::ops::Range<usize> = 15..25;

fn prove_sample(depth: u8) -> (Inclusion, Vec<u8>) {
    let (claim, path) = Samples::new(depth.into()).claim(depth);
    let proof = prove(&claim, &path).unwrap();
    (claim, proof)
}

fn malformed(claim: &Inclusion, proof: &[u8]) -> MalformedProof {
    match verify(claim, proof) {
        Err(StarkError::Malformed(malformed)) => malformed,
        other => panic!("{other:?}"),
    }
}

#[test]
fn proof_of_each_depth_verifies_with_enough_proven_bits() {
    for depth in DEPTHS {
        let (claim, proof) = prove_sample(depth);
        assert_eq!(verify(&claim, &proof), Ok(()), "depth {depth}");
        let bits = Proof::from_bytes(&proof).unwrap();
        let bits = bits.proven_security::<CommitmentHasher>().ldr_bits();
        println!("depth {depth}: {} bytes, {bits} bits", proof.len());
        assert!(bits >= PROVEN_BITS_MIN, "depth {depth}: {bits} bits");
    }
}

#[test]
fn unsupported_depth_or_index_out_of_range_is_rejected() {
    let leaf = SHARED_PROOF.0.leaf;
    let claim = |index, depth| Inclusion::new(leaf, leaf, LeafIndex::new(index), depth);
    for depth in [0, 1, 8, 15, 17, 128, 255] {
        assert_eq!(claim(0, depth), Err(InclusionError::Depth { depth }));
    }
    assert!(claim(u64::MAX, 64).is_ok());
    let (depth, index) = (16, LeafIndex::new(1 << 16));
    let refused = Err(InclusionError::Index { depth, index });
    assert_eq!(claim(1 << 16, 16), refused);
}

#[test]
fn false_claim_or_path_of_wrong_length_cannot_be_proved() {
    let (claim, path) = Samples::new(9).claim(16);
    let found = 15;
    let refused = prove(&claim, &path[..found]);
    let depth = 16;
    let error = PathError { depth, found };
    assert_eq!(refused, Err(ProveError::Path(error)));
    let root = tamper_digest(claim.root, 0);
    let other = Inclusion { root, ..claim };
    assert_eq!(prove(&other, &path), Err(ProveError::RootMismatch));
}

#[test]
fn proof_does_not_hold_for_another_claim() {
    let (claim, proof) = &*SHARED_PROOF;
    let mut others = Vec::new();
    for element in 0..4 {
        let (root, leaf) = (
            tamper_digest(claim.root, element),
            tamper_digest(claim.leaf, element),
        );
        others.extend([Inclusion { root, ..*claim }, Inclusion { leaf, ..*claim }]);
    }
    for bit in [0, 1, 31] {
        let index = LeafIndex::new(claim.index.get() ^ (1 << bit));
        others.push(Inclusion { index, ..*claim });
    }
    for other in others {
        assert_eq!(verify(&other, proof), Err(StarkError::InvalidProof));
    }
}

#[test]
fn proof_of_another_shape_is_rejected_by_its_shape() {
    let (claim, proof) = &*SHARED_PROOF;
    let depth = 16;
    let index = LeafIndex::new(claim.index.get() & 0xffff);
    let other = Inclusion {
        index,
        depth,
        ..*claim
    };
    let (part, expected, found) = (ProofSection::Context, 7, 8);
    let refused = MalformedProof::Unexpected {
        part,
        expected,
        found,
    };
    assert_eq!(malformed(&other, proof), refused);
}

#[test]
fn truncated_proof_is_rejected_as_truncated() {
    let (claim, proof) = &*SHARED_PROOF;
    for length in (0..proof.len())
        .step_by(97)
        .chain(proof.len() - 9..proof.len())
    {
        let refused = malformed(claim, &proof[..length]);
        // Lists declare their length; a list that is longer than the remaining bytes is
        // out of range.
        let cut = matches!(
            refused,
            MalformedProof::Truncated { .. } | MalformedProof::OutOfRange { .. }
        );
        assert!(cut, "{length}: {refused:?}");
    }
}

#[test]
fn padded_proof_is_rejected_with_the_number_of_extra_bytes() {
    let (claim, proof) = &*SHARED_PROOF;
    for bytes in [1, 100] {
        let mut padded = proof.clone();
        padded.resize(proof.len() + bytes, 0);
        assert_eq!(
            malformed(claim, &padded),
            MalformedProof::Trailing { bytes }
        );
    }
    let found = AIR_PROOF_BYTES_MAX + 1;
    let long = vec![0; found];
    assert_eq!(verify(claim, &long), Err(StarkError::TooLong { found }));
}

#[test]
fn other_proof_options_are_rejected_as_such() {
    let (claim, proof) = &*SHARED_PROOF;
    for index in OPTIONS {
        for value in 0..=255 {
            let mut changed = proof.clone();
            if changed[index] != value {
                changed[index] = value;
                assert_eq!(malformed(claim, &changed), MalformedProof::Options);
            }
        }
    }
}

#[test]
fn declared_trace_shape_must_match_the_claim() {
    let (claim, proof) = &*SHARED_PROOF;
    for index in 0..OPTIONS.start {
        for value in [0, 1, 63, 64, 255] {
            let mut changed = proof.clone();
            if changed[index] != value {
                changed[index] = value;
                assert!(matches!(
                    malformed(claim, &changed),
                    MalformedProof::Unexpected {
                        part: ProofSection::Context,
                        ..
                    } | MalformedProof::Element {
                        part: ProofSection::Context
                    }
                ));
            }
        }
    }
}

#[test]
fn proof_with_flipped_bit_is_rejected_without_a_panic() {
    let (claim, proof) = &*SHARED_PROOF;
    for index in (0..proof.len()).step_by(41) {
        let mut changed = proof.clone();
        changed[index] ^= 1 << (index % 8);
        let refused = verify(claim, &changed);
        assert!(refused.is_err(), "byte {index}");
        assert_ne!(refused, Err(StarkError::Panicked), "byte {index}");
    }
}

#[test]
fn proof_that_opens_extra_rows_is_rejected() {
    // Adds a row of zeros after the opened ones, and adjusts the count. The library
    // checks only the queried rows.
    let (claim, proof) = &*SHARED_PROOF;
    let (count, rows) = (26, 157);
    let mut longer = proof[..rows].to_vec();
    longer[count] += 1;
    let mut reader = Reader::new(&proof[rows..]);
    for row in [13 * 8, 7 * 24] {
        let bytes = usize::try_from(reader.read_varint().unwrap()).unwrap();
        assert_eq!(bytes, usize::from(proof[count]) * row);
        longer.write_usize(bytes + row);
        longer.extend(reader.read_bytes(bytes).unwrap());
        longer.extend(vec![0; row]);
        let opening = usize::try_from(reader.read_varint().unwrap()).unwrap();
        longer.write_usize(opening);
        longer.extend(reader.read_bytes(opening).unwrap());
    }
    longer.extend(reader.read_bytes(reader.remaining()).unwrap());
    let (part, expected) = (ProofSection::Queries, u64::from(proof[count]));
    let found = expected + 1;
    let refused = MalformedProof::Unexpected {
        part,
        expected,
        found,
    };
    assert_eq!(malformed(claim, &longer), refused);
}
