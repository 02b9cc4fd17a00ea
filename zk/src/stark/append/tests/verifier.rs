//! Tests of the verifier, with valid and with tampered proofs.

use std::sync::LazyLock;

use winterfell::Proof;

use crate::stark::append::samples::{Samples, tamper_digest};
use crate::stark::append::*;
use crate::stark::layout::{MalformedProof, ProofSection};
use crate::stark::verifier::CommitmentHasher;
use crate::stark::{AIR_PROOF_BYTES_MAX, PROVEN_BITS_MIN};

/// Proof that tests share if they only tamper with it. Its trace has padding.
static SHARED_PROOF: LazyLock<(Append, Vec<u8>)> = LazyLock::new(|| prove_sample(20));

fn prove_sample(count: usize) -> (Append, Vec<u8>) {
    let mut samples = Samples::new(count as u64);
    let from = samples.log_head();
    let records = samples.records(&from, count);
    prove(&from, &records).unwrap()
}

#[test]
fn proof_of_each_size_verifies_with_enough_proven_bits() {
    for count in [1, 16, 17, 33] {
        let (claim, proof) = prove_sample(count);
        assert_eq!(verify(&claim, &proof), Ok(()), "{count} records");
        let bits = Proof::from_bytes(&proof).unwrap();
        let bits = bits.proven_security::<CommitmentHasher>().ldr_bits();
        assert!(bits >= PROVEN_BITS_MIN, "{count} records: {bits} bits");
    }
}

#[test]
fn records_without_amounts_are_provable() {
    let record = |number| Record {
        sequence: Sequence::new(number),
        amounts: [0; 2],
        content: LogHead::EMPTY.digest(),
    };
    let records: Vec<Record> = (1..=16).map(record).collect();
    let (claim, proof) = prove(&LogHead::EMPTY, &records).unwrap();
    assert_eq!(verify(&claim, &proof), Ok(()));
    assert_eq!(claim.to().count(), RecordCount::new(16));
    assert_eq!(claim.to().last_sequence(), Sequence::new(16));
    assert_eq!(claim.to().totals(), Totals::new([0; 2]));
}

/// Constraints over nearly empty columns have lower degrees than declared; the library
/// must accept that in any build.
#[test]
fn nearly_empty_records_are_provable() {
    for amounts in [[5, 0], [0, 5], [1, 0], [u32::MAX, 0]] {
        for count in [1, 2, 16] {
            let record = |number| Record {
                sequence: Sequence::new(number),
                amounts,
                content: TreeDigest::new([BaseElement::new(1); 4]),
            };
            let records: Vec<Record> = (1..=count).map(record).collect();
            let (claim, proof) = prove(&LogHead::EMPTY, &records).unwrap();
            assert_eq!(verify(&claim, &proof), Ok(()), "{count} of {amounts:?}");
        }
    }
}

/// Returns similar claims, built without the checks of the constructor.
fn similar_claims(claim: &Append) -> Vec<Append> {
    let lead = |lead: &LogHead, count, last, totals: [u64; 2]| {
        let [one, other] = lead.totals().get();
        LogHead::new(
            lead.digest(),
            RecordCount::new(lead.count().get() + count),
            Sequence::new(lead.last_sequence().get() + last),
            Totals::new([one + totals[0], other + totals[1]]),
        )
        .unwrap()
    };
    let mut others = Vec::new();
    for (count, last, totals) in [
        // A trace of the same length.
        (1, 0, [0, 0]),
        (0, 1, [0, 0]),
        (0, 0, [1, 0]),
        (0, 0, [0, 1]),
    ] {
        let (from, to) = (claim.from, claim.to);
        let both = |from, to| Append { from, to, ..*claim };
        others.push(both(from, lead(&to, count, last, totals)));
        others.push(both(lead(&from, count, last, totals), to));
        // The same difference on both sides: only the heads differ.
        let from = lead(&from, count, last, totals);
        others.push(both(from, lead(&to, count, last, totals)));
    }
    for index in 0..4 {
        let batch = tamper_digest(claim.batch, index);
        others.push(Append { batch, ..*claim });
    }
    others
}

#[test]
fn proof_does_not_hold_for_another_claim() {
    let (claim, proof) = &*SHARED_PROOF;
    for other in similar_claims(claim) {
        assert_eq!(verify(&other, proof), Err(StarkError::InvalidProof));
    }
}

#[test]
fn inconsistent_claim_is_rejected() {
    let (claim, _) = &*SHARED_PROOF;
    let (from, to, batch) = (claim.from, claim.to, claim.batch);
    assert_eq!(Append::new(from, to, batch), Ok(*claim));
    let refused = |from: LogHead, to: LogHead| Append::new(from, to, batch).unwrap_err();
    assert_eq!(refused(with_changed_digest(&from), to), ClaimError::Digest);
    assert_eq!(refused(from, with_changed_digest(&to)), ClaimError::Digest);
    let other = Append::new(from, to, tamper_digest(batch, 0));
    assert_eq!(other, Err(ClaimError::Digest));
    let (before, after) = (from.count().get(), to.count().get());
    let count = |from, to| ClaimError::Count { from, to };
    assert_eq!(refused(from, from), count(before, before));
    assert_eq!(refused(to, from), count(after, before));
    let numbers = |count: u64, last: u64, totals: [u64; 2]| {
        let [one, other] = totals;
        let (count, last) = (RecordCount::new(count), Sequence::new(last));
        LogHead::new(to.digest(), count, last, Totals::new([one, other])).unwrap()
    };
    let far = before + RECORD_COUNT_MAX as u64 + 1;
    let too_many = numbers(far, to.last_sequence().get(), to.totals().get());
    assert_eq!(refused(from, too_many), count(before, far));
    let (records, last) = (claim.count(), from.last_sequence().get());
    let most = records as u64 * SEQUENCE_STEP_MAX;
    for wrong in [last - 1, last, last + records as u64 - 1, last + most + 1] {
        let (to, error) = (numbers(after, wrong, to.totals().get()), ());
        let refused = refused(from, to);
        assert!(matches!(refused, ClaimError::Sequence { .. }), "{error:?}");
    }
    let [one, other] = from.totals().get();
    let most = records as u64 * u64::from(u32::MAX);
    for wrong in [[one - 1, other], [one, other + most + 1]] {
        let to = numbers(after, to.last_sequence().get(), wrong);
        let totals = ClaimError::Totals { count: records };
        assert_eq!(refused(from, to), totals);
    }
}

fn with_changed_digest(lead: &LogHead) -> LogHead {
    let digest = tamper_digest(lead.digest(), 1);
    LogHead::new(digest, lead.count(), lead.last_sequence(), lead.totals()).unwrap()
}

#[test]
fn numbers_that_could_wrap_around_are_rejected() {
    let lead = |index: usize, number| {
        let mut numbers = [0; 4];
        numbers[index] = number;
        let [count, last, one, other] = numbers;
        let (count, last) = (RecordCount::new(count), Sequence::new(last));
        let totals = Totals::new([one, other]);
        LogHead::new(LogHead::EMPTY.digest(), count, last, totals)
    };
    for index in 0..4 {
        assert!(lead(index, (1 << 63) - 1).is_ok());
        assert_eq!(lead(index, 1 << 63), Err(LogHeadError));
    }
    let full = lead(1, (1 << 63) - 1).unwrap();
    let (sequence, content) = (Sequence::new(1 << 63), LogHead::EMPTY.digest());
    let record = Record {
        sequence,
        amounts: [0; 2],
        content,
    };
    assert_eq!(append(&full, &[record]), Err(LogHeadError.into()));
}

#[test]
fn inconsistent_records_cannot_be_proved() {
    let mut samples = Samples::new(3);
    let from = samples.log_head();
    let records = samples.records(&from, 3);
    assert_eq!(append(&from, &[]), Err(AppendError::Count { found: 0 }));
    let found = RECORD_COUNT_MAX + 1;
    let many = vec![records[0]; found];
    assert_eq!(append(&from, &many), Err(AppendError::Count { found }));
    let before = records[1].sequence;
    for step in [0, SEQUENCE_STEP_MAX + 1] {
        let mut wrong = records.clone();
        let found = Sequence::new(before.get() + step);
        wrong[2].sequence = found;
        let index = 2;
        let error = AppendError::Sequence {
            index,
            before,
            found,
        };
        assert_eq!(prove(&from, &wrong), Err(error.into()));
    }
}

#[test]
fn proof_of_another_shape_is_rejected_by_its_shape() {
    let (claim, _) = &*SHARED_PROOF;
    let (_, shorter) = prove_sample(16);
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
