//! Tests of the verifier, with valid and with tampered proofs.

use std::sync::LazyLock;

use winterfell::Proof;

use crate::stark::layout::{MalformedProof, ProofSection};
use crate::stark::linkage::samples::{Samples, tamper_digest};
use crate::stark::linkage::{self, *};
use crate::stark::verifier::CommitmentHasher;
use crate::stark::{AIR_PROOF_BYTES_MAX, PROVEN_BITS_MIN};

/// Proof that tests share if they only tamper with it. Its trace has padding.
static SHARED_PROOF: LazyLock<(Linkage, Vec<u8>)> = LazyLock::new(|| prove_sample(10));

fn prove_sample(count: usize) -> (Linkage, Vec<u8>) {
    let mut samples = Samples::new(count as u64);
    let from = samples.point();
    let headers = samples.headers(&from, count);
    prove(&from, &headers).unwrap()
}

#[test]
fn proof_of_each_size_verifies_with_enough_proven_bits() {
    for count in [2, 8, 9, 17] {
        let (claim, proof) = prove_sample(count);
        assert_eq!(verify(&claim, &proof), Ok(()), "{count} headers");
        let bits = Proof::from_bytes(&proof).unwrap();
        let bits = bits.proven_security::<CommitmentHasher>().ldr_bits();
        assert!(bits >= PROVEN_BITS_MIN, "{count} headers: {bits} bits");
    }
}

#[test]
fn headers_one_millisecond_apart_are_provable() {
    let zero = TreeDigest::new([BaseElement::new(0); 4]);
    let from = ChainPoint::new(zero, Height::new(0), TimestampMs::new(0)).unwrap();
    let header = |time| Header {
        state: zero,
        time: TimestampMs::new(time),
        validator_set: zero,
    };
    let headers: Vec<Header> = (1..=8).map(header).collect();
    let (claim, proof) = prove(&from, &headers).unwrap();
    assert_eq!(verify(&claim, &proof), Ok(()));
    assert_eq!(claim.to().height(), Height::new(8));
    assert_eq!(claim.to().time(), TimestampMs::new(8));
}

fn altered_point(point: &ChainPoint, link: TreeDigest, higher: u64, later: u64) -> ChainPoint {
    let height = Height::new(point.height().get() + higher);
    let time = TimestampMs::new(point.time().get() + later);
    ChainPoint::new(link, height, time).unwrap()
}

#[test]
fn proof_does_not_hold_for_another_claim() {
    let (claim, proof) = &*SHARED_PROOF;
    let (from, to) = (claim.from, claim.to);
    let mut others = Vec::new();
    for (higher, later) in [(1, 0), (0, 1), (1, 1)] {
        let other_from = altered_point(&from, from.link(), higher, later);
        let other_to = altered_point(&to, to.link(), higher, later);
        // Claims with a trace of the same length: a header more or less, a millisecond,
        // or both points shifted by the same difference.
        for (from, to) in [(other_from, to), (from, other_to), (other_from, other_to)] {
            others.push(Linkage { from, to, ..*claim });
        }
    }
    for index in 0..4 {
        let from = altered_point(&from, tamper_digest(from.link(), index), 0, 0);
        let to = altered_point(&to, tamper_digest(to.link(), index), 0, 0);
        let states = claim.states;
        let (first, last) = (
            tamper_digest(states.first, index),
            tamper_digest(states.last, index),
        );
        let set = tamper_digest(claim.validator_set, index);
        let (other_first, other_last) = (
            BoundaryStates { first, ..states },
            BoundaryStates { last, ..states },
        );
        others.extend([Linkage { from, ..*claim }, Linkage { to, ..*claim }]);
        others.push(Linkage {
            validator_set: set,
            ..*claim
        });
        others.extend([other_first, other_last].map(|states| Linkage { states, ..*claim }));
    }
    for other in others {
        assert_eq!(verify(&other, proof), Err(StarkError::InvalidProof));
    }
}

#[test]
fn claim_with_impossible_count_or_time_is_rejected() {
    let (claim, _) = &*SHARED_PROOF;
    let (from, states, set) = (claim.from, claim.states, claim.validator_set);
    assert_eq!(Linkage::new(from, claim.to, states, set), Ok(*claim));
    let to = |higher, later| altered_point(&from, claim.to.link(), higher, later);
    let refused = |to| Linkage::new(from, to, states, set).unwrap_err();
    for higher in [0, 1, HEADER_COUNT_MAX as u64 + 1] {
        let to = to(higher, 1_000_000);
        let (from, height) = (from.height(), to.height());
        assert_eq!(refused(to), ClaimError::Count { from, to: height });
    }
    let back = Linkage::new(claim.to, from, states, set).unwrap_err();
    assert!(matches!(back, ClaimError::Count { .. }));
    for later in [0, 9, 10 * TIME_STEP_MAX + 1] {
        let to = to(10, later);
        let (count, from, time) = (10, from.time(), to.time());
        let error = ClaimError::Time {
            count,
            from,
            to: time,
        };
        assert_eq!(refused(to), error);
    }
    for later in [10, 10 * TIME_STEP_MAX] {
        assert!(Linkage::new(from, to(10, later), states, set).is_ok());
    }
}

#[test]
fn numbers_that_could_wrap_around_are_rejected() {
    let link = SHARED_PROOF.0.from.link();
    let point = |height, time| ChainPoint::new(link, Height::new(height), TimestampMs::new(time));
    let most = (1 << 63) - 1;
    assert!(point(most, most).is_ok());
    assert_eq!(point(1 << 63, 0), Err(ChainPointError));
    assert_eq!(point(0, 1 << 63), Err(ChainPointError));
    let headers = Samples::new(4).headers(&point(0, 0).unwrap(), 2);
    let end = link_at(most);
    assert_eq!(linkage::link(&end, &headers), Err(ChainPointError.into()));
}

fn link_at(height: u64) -> ChainPoint {
    ChainPoint::new(
        SHARED_PROOF.0.from.link(),
        Height::new(height),
        TimestampMs::new(0),
    )
    .unwrap()
}

#[test]
fn inconsistent_headers_cannot_be_proved() {
    let mut samples = Samples::new(3);
    let from = samples.point();
    let headers = samples.headers(&from, 3);
    for found in [0, 1] {
        let error = LinkError::Count { found };
        assert_eq!(link(&from, &headers[..found]), Err(error));
    }
    let found = HEADER_COUNT_MAX + 1;
    let many = vec![headers[0]; found];
    assert_eq!(link(&from, &many), Err(LinkError::Count { found }));
    let (index, before) = (2, headers[1].time);
    for step in [0, TIME_STEP_MAX + 1] {
        let mut wrong = headers.clone();
        let found = TimestampMs::new(before.get() + step);
        wrong[index].time = found;
        let error = LinkError::Time {
            index,
            before,
            found,
        };
        assert_eq!(prove(&from, &wrong), Err(error.into()));
    }
    let mut wrong = headers;
    wrong[index].validator_set = samples.digest();
    assert_eq!(
        prove(&from, &wrong),
        Err(LinkError::ValidatorSetChanged { index }.into())
    );
}

#[test]
fn proof_of_another_shape_is_rejected_by_its_shape() {
    let (claim, _) = &*SHARED_PROOF;
    let (_, shorter) = prove_sample(8);
    let (part, expected, found) = (ProofSection::Context, 8, 7);
    let malformed = MalformedProof::Unexpected {
        part,
        expected,
        found,
    };
    assert_eq!(verify(claim, &shorter), Err(malformed.into()));
}

#[test]
fn truncated_padded_or_oversized_proof_is_rejected() {
    let (claim, proof) = &*SHARED_PROOF;
    for length in (0..proof.len()).step_by(997) {
        let refused = verify(claim, &proof[..length]);
        assert!(matches!(refused, Err(StarkError::Malformed(_))), "{length}");
    }
    let mut padded = proof.clone();
    padded.push(0);
    let trailing = MalformedProof::Trailing { bytes: 1 };
    assert_eq!(verify(claim, &padded), Err(trailing.into()));
    let found = AIR_PROOF_BYTES_MAX + 1;
    let refused = verify(claim, &vec![0; found]);
    assert_eq!(refused, Err(StarkError::TooLong { found }));
}

#[test]
fn proof_with_flipped_bit_is_rejected_without_a_panic() {
    let (claim, proof) = &*SHARED_PROOF;
    for index in (0..proof.len()).step_by(211) {
        let mut changed = proof.clone();
        changed[index] ^= 1 << (index % 8);
        let refused = verify(claim, &changed);
        assert!(refused.is_err(), "byte {index}");
        assert_ne!(refused, Err(StarkError::Panicked), "byte {index}");
    }
}
