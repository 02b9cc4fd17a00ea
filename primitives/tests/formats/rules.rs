//! Validation rules of transactions, votes, certificates, blocks and proof files.

use pyralog_primitives::action::{Action, Name, VALUE_BYTES_MAX, Value};
use pyralog_primitives::block::{Block, BlockError, evidence_root};
use pyralog_primitives::certificate::{Certificate, CertificateError, Signers};
use pyralog_primitives::codec::{BoundError, Canonical, DecodeError, List};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::transaction::{
    SignError, TRANSACTION_BYTES_MAX, Transaction, TransactionBody, TransactionError,
};
use pyralog_primitives::validators::{
    TOTAL_POWER_MAX, VALIDATOR_COUNT_MAX, Validator, ValidatorSet, ValidatorSetError,
};
use pyralog_primitives::vote::{Evidence, EvidenceError, SignedProposal, Vote, VoteKind};
use pyralog_primitives::{
    Amount, BlockId, CertificateHash, Domain, GenesisHash, Height, PublicKey, Signature,
    VotingPower, WeakKey,
};

use crate::samples;

fn other_genesis() -> GenesisHash {
    GenesisHash::new(Domain::Genesis.hash(b"another network"))
}

fn member(number: u8, power: u64) -> Validator {
    Validator {
        key: samples::key(number).public_key(),
        power: VotingPower::new(power),
    }
}

#[test]
fn transaction_is_invalid_on_another_network() {
    let refused = samples::transaction().check_fields(other_genesis());
    assert!(matches!(
        refused,
        Err(TransactionError::WrongNetwork { .. })
    ));
}

#[test]
fn malformed_transaction_reports_the_cause() {
    let genesis = samples::genesis();
    let mut idle = samples::transaction();
    idle.body.actions = List::default();
    assert_eq!(idle.check_fields(genesis), Err(TransactionError::NoAction));
    let mut generous = samples::transaction();
    generous.body.tip = Amount::new(20_001);
    let refused = generous.check_fields(genesis);
    assert!(matches!(refused, Err(TransactionError::TipAboveFee { .. })));
    let mut anyones = samples::transaction();
    let mut identity = [0; 32];
    identity[0] = 1;
    anyones.body.sender = PublicKey::new(identity);
    let refused = anyones.check_fields(genesis);
    assert_eq!(
        refused,
        Err(TransactionError::WeakSender(WeakKey::SmallOrder))
    );
}

#[test]
fn transaction_over_the_size_limit_is_rejected_everywhere() {
    let journal = Name::new("audit").unwrap();
    let entry = Value::new(vec![7; VALUE_BYTES_MAX]).unwrap();
    let append = || Action::Append {
        journal: journal.clone(),
        entry: entry.clone(),
    };
    let with = |count: usize| TransactionBody {
        actions: List::new((0..count).map(|_| append()).collect()).unwrap(),
        ..samples::body()
    };
    // Three values of maximum length fit, four do not.
    let fits = with(3).sign(&samples::key(1)).unwrap();
    assert_eq!(fits.check(samples::genesis()), Ok(()));
    assert_eq!(Transaction::decode(&fits.encode()), Ok(fits));
    let body = with(4);
    let bytes = body.encode().len();
    assert_eq!(
        body.clone().sign(&samples::key(1)),
        Err(SignError::TooLong { bytes })
    );

    let transaction = Transaction {
        body,
        ..samples::transaction()
    };
    let bytes = transaction.encode().len();
    let refused = transaction.check_fields(samples::genesis());
    assert_eq!(refused, Err(TransactionError::TooLong { bytes }));
    let mut block = samples::block();
    block.transactions = List::new(vec![transaction]).unwrap();
    let max = TRANSACTION_BYTES_MAX;
    let bound = BoundError::TooMany {
        what: "transaction",
        found: max + 1,
        max,
    };
    assert_eq!(
        Block::decode(&block.encode()),
        Err(DecodeError::OutOfBounds(bound))
    );
}

#[test]
fn transaction_check_covers_form_and_signature() {
    let mut forged = samples::transaction();
    forged.signature = Signature::new([7; 64]);
    let refused = forged.check(samples::genesis());
    assert!(matches!(refused, Err(TransactionError::BadSignature(_))));
    let refused = samples::transaction().check(other_genesis());
    assert!(matches!(
        refused,
        Err(TransactionError::WrongNetwork { .. })
    ));
}

#[test]
fn tip_may_be_the_whole_fee() {
    let mut generous = samples::transaction();
    generous.body.tip = generous.body.fee_max;
    assert_eq!(generous.check_fields(samples::genesis()), Ok(()));
}

#[test]
fn only_the_sender_can_sign() {
    let refused = samples::body().sign(&samples::key(2));
    let (sender, key) = (samples::key(1).public_key(), samples::key(2).public_key());
    assert_eq!(refused, Err(SignError::NotTheSender { sender, key }));
}

#[test]
fn second_signature_changes_only_the_signed_id() {
    let first = samples::transaction();
    let mut second = first.clone();
    second.signature = Signature::new([1; 64]);
    assert_eq!(second.id(), first.id());
    assert_ne!(second.signed_id(), first.signed_id());
}

#[test]
fn flipped_bit_invalidates_a_transaction_signature() {
    let bytes = samples::transaction().encode();
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        if let Ok(transaction) = Transaction::decode(&flipped) {
            assert!(transaction.verify_signature().is_err(), "bit {bit}");
        }
    }
}

#[test]
fn validator_set_enforces_its_invariants() {
    let set = |members| ValidatorSet::new(members);
    assert_eq!(set(vec![]), Err(ValidatorSetError::Empty));
    let address = samples::key(1).public_key().address();
    let twice = vec![member(1, 5), member(2, 5), member(1, 6)];
    assert_eq!(set(twice), Err(ValidatorSetError::Duplicate(address)));
    assert_eq!(
        set(vec![member(1, 0)]),
        Err(ValidatorSetError::ZeroPower(address))
    );
    let anyones = PublicKey::new([0; 32]);
    let weak = set(vec![Validator {
        key: anyones,
        power: VotingPower::new(1),
    }]);
    let (address_of_anyone, order) = (anyones.address(), WeakKey::SmallOrder);
    assert_eq!(
        weak,
        Err(ValidatorSetError::WeakKey(address_of_anyone, order))
    );
    let most = TOTAL_POWER_MAX.get();
    assert!(set(vec![member(1, most - 1), member(2, 1)]).is_ok());
    let too_powerful = set(vec![member(1, most), member(2, 1)]);
    assert_eq!(too_powerful, Err(ValidatorSetError::TotalPowerTooLarge));
    let wrapping = set(vec![member(1, u64::MAX), member(2, u64::MAX)]);
    assert_eq!(wrapping, Err(ValidatorSetError::TotalPowerTooLarge));
    let many = (0..=VALIDATOR_COUNT_MAX).map(|number| {
        let mut seed = [9; 32];
        seed[..2].copy_from_slice(&u16::try_from(number).unwrap().to_le_bytes());
        let key = pyralog_primitives::SecretKey::from_seed(&seed).public_key();
        Validator {
            key,
            power: VotingPower::new(1),
        }
    });
    assert!(matches!(
        set(many.collect()),
        Err(ValidatorSetError::TooMany(_))
    ));
}

#[test]
fn validators_are_found_by_address() {
    let set = samples::validators();
    let addresses: Vec<_> = set.iter().map(|member| member.key.address()).collect();
    assert!(addresses.is_sorted());
    for (position, (member, address)) in set.iter().zip(&addresses).enumerate() {
        let index = set.find(address).unwrap();
        assert_eq!((index.get(), set.get(index)), (position, Some(member)));
    }
    assert_eq!(set.find(&samples::key(99).public_key().address()), None);
    assert_eq!(set.total_power(), VotingPower::new(110 + 120 + 130 + 140));
}

#[test]
fn unsorted_or_duplicate_validators_do_not_decode() {
    let bytes = samples::validators().encode();
    let mut swapped = bytes.clone();
    swapped[4..84].rotate_left(40);
    assert!(matches!(
        ValidatorSet::decode(&swapped),
        Err(DecodeError::OutOfBounds(_))
    ));
    let mut repeated = bytes;
    repeated.copy_within(4..44, 44);
    assert!(matches!(
        ValidatorSet::decode(&repeated),
        Err(DecodeError::NotCanonical(_))
    ));
}

#[test]
fn quorum_is_more_than_two_thirds() {
    let set = ValidatorSet::new(vec![member(1, 1), member(2, 1), member(3, 1)]).unwrap();
    assert!(!set.is_quorum(VotingPower::new(2)));
    assert!(set.is_quorum(VotingPower::new(3)));
    let largest = ValidatorSet::new(vec![member(1, TOTAL_POWER_MAX.get())]).unwrap();
    assert!(largest.is_quorum(VotingPower::new(u64::MAX)));
    assert!(!largest.is_quorum(VotingPower::new(TOTAL_POWER_MAX.get() / 3 * 2)));
}

/// Returns the certificate of the sample block's parent with one part replaced.
fn changed_certificate(change: impl FnOnce(&mut Signers, &mut Vec<Signature>)) -> Certificate {
    let Some(Certificate::Quorum {
        height,
        round,
        value,
        mut signers,
        signatures,
    }) = samples::block().parent_certificate
    else {
        panic!("the sample has a quorum certificate");
    };
    let mut signatures = signatures.into_vec();
    change(&mut signers, &mut signatures);
    let signatures = List::new(signatures).unwrap();
    Certificate::Quorum {
        height,
        round,
        value,
        signers,
        signatures,
    }
}

#[test]
fn invalid_certificate_reports_the_cause() {
    let (genesis, set) = (samples::genesis(), samples::validators());
    let verify =
        |certificate: Certificate| certificate.verify(genesis, FinalityRule::Supermajority, &set);
    assert_eq!(verify(changed_certificate(|_, _| ())), Ok(()));

    let swapped = verify(changed_certificate(|_, signatures| signatures.swap(0, 1)));
    assert!(matches!(swapped, Err(CertificateError::BadSignature(_))));
    let missing = verify(changed_certificate(|_, signatures| signatures.truncate(2)));
    assert!(matches!(
        missing,
        Err(CertificateError::SignatureCount {
            signers: 3,
            signatures: 2
        })
    ));
    let solo = samples::solo_validator();
    let short = verify(changed_certificate(|signers, _| {
        *signers = Signers::of(&solo, |_| false);
    }));
    assert!(matches!(
        short,
        Err(CertificateError::SignatureCount { signers: 0, .. })
    ));
    let few = verify(changed_certificate(|signers, signatures| {
        *signers = Signers::of(&set, |member| member.power.get() > 120);
        signatures.truncate(2);
    }));
    assert!(matches!(few, Err(CertificateError::NoQuorum { signed, .. }) if signed.get() == 270));
    let other =
        changed_certificate(|_, _| ()).verify(other_genesis(), FinalityRule::Supermajority, &set);
    assert!(matches!(other, Err(CertificateError::BadSignature(_))));
    let not_solo = verify(samples::solo_certificate(Height::FIRST, BlockId::ZERO));
    assert_eq!(not_solo, Err(CertificateError::NotSolo { count: 4 }));
}

#[test]
fn signer_bitmap_must_match_its_set_exactly() {
    let (genesis, set) = (samples::genesis(), samples::validators());
    let encoded = changed_certificate(|_, _| ()).encode();
    // Kind, height, round and value come first, then the length of the bitmap.
    let bitmap_at = 1 + 8 + 4 + 32;
    let verify = |bitmap: &[u8], signatures: u32| {
        let mut bytes = encoded[..bitmap_at].to_vec();
        bytes.extend(u32::try_from(bitmap.len()).unwrap().to_le_bytes());
        bytes.extend(bitmap);
        bytes.extend(signatures.to_le_bytes());
        bytes.extend(&encoded[bitmap_at + 4 + 1 + 4..]);
        bytes.resize(
            bytes.len() + (signatures as usize - 3) * Signature::BYTES,
            7,
        );
        Certificate::decode(&bytes)
            .unwrap()
            .verify(genesis, FinalityRule::Supermajority, &set)
    };
    let good = encoded[bitmap_at + 4];
    assert_eq!(verify(&[good], 3), Ok(()));
    let bad = Err(CertificateError::BadBitmap { count: 4 });
    assert_eq!(verify(&[good, 0], 3), bad);
    assert_eq!(verify(&[good | 0x10], 4), bad);
    assert_eq!(verify(&[good, 1], 4), bad);
    assert_eq!(verify(&[], 3), bad);
}

#[test]
fn solo_certificate_needs_a_single_validator() {
    let (genesis, set) = (samples::genesis(), samples::solo_validator());
    let value = samples::block().id();
    let good = samples::solo_certificate(Height::FIRST, value);
    assert_eq!(
        good.verify(genesis, FinalityRule::Supermajority, &set),
        Ok(())
    );
    let bytes = good.encode();
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        if let Ok(certificate) = Certificate::decode(&flipped) {
            assert!(
                certificate
                    .verify(genesis, FinalityRule::Supermajority, &set)
                    .is_err(),
                "bit {bit}"
            );
        }
    }
}

#[test]
fn flipped_bit_invalidates_a_certificate() {
    let bytes = changed_certificate(|_, _| ()).encode();
    for bit in 0..bytes.len() * 8 {
        let mut flipped = bytes.clone();
        flipped[bit / 8] ^= 1 << (bit % 8);
        if let Ok(certificate) = Certificate::decode(&flipped) {
            let verdict = certificate.verify(
                samples::genesis(),
                FinalityRule::Supermajority,
                &samples::validators(),
            );
            assert!(verdict.is_err(), "bit {bit}");
        }
    }
}

#[test]
fn proposal_evidence_needs_two_conflicting_proposals_of_one_round() {
    let (genesis, key) = (samples::genesis(), samples::key(12).public_key());
    let good = samples::double_proposal();
    assert_eq!(good.verify(genesis, &key), Ok(()));
    assert_eq!(good.accused(), key.address());
    let (value, other) = (samples::block().id(), BlockId::ZERO);
    let plain = samples::proposal(value, None);
    let no_conflict = Err(EvidenceError::NoConflict);
    let verify = |one, other| Evidence::double_proposal(one, other).verify(genesis, &key);
    assert_eq!(verify(plain, plain), no_conflict);
    assert_eq!(verify(plain, samples::sample_proposal()), Ok(()));
    let later = SignedProposal {
        round: plain.round.next().unwrap(),
        ..samples::proposal(other, None)
    };
    assert_eq!(verify(plain, later), no_conflict);
    let forged = SignedProposal {
        value: other,
        ..plain
    };
    let forged = verify(plain, forged);
    assert!(matches!(forged, Err(EvidenceError::BadSignature(_))));
    if let Evidence::DoubleProposal { first, second } = good {
        let (first, second) = (second, first);
        let unordered = Evidence::DoubleProposal { first, second };
        assert_eq!(
            unordered.verify(genesis, &key),
            Err(EvidenceError::Unordered)
        );
    }
}

#[test]
fn vote_evidence_needs_two_conflicting_votes_of_one_validator() {
    let (genesis, key) = (samples::genesis(), samples::key(12).public_key());
    let (first, second) = samples::double_vote();
    let verify = |first, second| Evidence::DoubleVote { first, second }.verify(genesis, &key);
    assert_eq!(verify(first, second), Ok(()));
    assert_eq!(verify(first, first), Err(EvidenceError::NoConflict));
    assert_eq!(verify(second, first), Err(EvidenceError::Unordered));
    let prevote = samples::vote(VoteKind::Prevote, None);
    assert_eq!(
        Evidence::double_vote(first, prevote).verify(genesis, &key),
        { Err(EvidenceError::NoConflict) }
    );
    let framed = Evidence::DoubleVote { first, second }.verify(other_genesis(), &key);
    assert!(matches!(framed, Err(EvidenceError::BadSignature(_))));
    let other = samples::key(13).public_key();
    let wrong_key = Evidence::DoubleVote { first, second }.verify(genesis, &other);
    assert!(matches!(wrong_key, Err(EvidenceError::BadSignature(_))));
    for (first, second) in [
        (
            Vote {
                round: first.round.next().unwrap(),
                ..first
            },
            second,
        ),
        (
            Vote {
                height: first.height.next().unwrap(),
                ..first
            },
            second,
        ),
        (
            Vote {
                validator: other.address(),
                ..first
            },
            second,
        ),
    ] {
        assert_eq!(verify(first, second), Err(EvidenceError::NoConflict));
    }
    let forged = Signature::new([7; 64]);
    for evidence in [
        Evidence::double_vote(
            Vote {
                signature: forged,
                ..first
            },
            second,
        ),
        Evidence::double_vote(
            first,
            Vote {
                signature: forged,
                ..second
            },
        ),
    ] {
        let refused = evidence.verify(genesis, &key);
        assert!(matches!(refused, Err(EvidenceError::BadSignature(_))));
    }
    assert_eq!(Evidence::double_vote(second, first), samples::evidence());
    assert_eq!(samples::evidence().accused(), key.address());
}

#[test]
fn block_with_mismatched_body_is_rejected() {
    let mut block = samples::block();
    block.transactions = List::default();
    assert_eq!(block.check_body(), Err(BlockError::Transactions));
    let mut block = samples::block();
    block.evidence = List::default();
    assert_eq!(block.check_body(), Err(BlockError::Evidence));
    let mut block = samples::block();
    block.parent_certificate = None;
    assert_eq!(block.check_body(), Err(BlockError::Parent));
    let mut block = samples::block();
    block.parent_certificate = Some(changed_certificate(|_, signatures| signatures.truncate(2)));
    assert_eq!(block.check_body(), Err(BlockError::ParentCertificate));
    let mut block = samples::block();
    block.header.parent = BlockId::ZERO;
    assert_eq!(block.check_body(), Err(BlockError::Parent));
}

#[test]
fn vote_with_the_address_of_another_validator_is_rejected() {
    let key = samples::key(12).public_key();
    let vote = samples::vote(VoteKind::Prevote, None);
    assert_eq!(vote.verify(samples::genesis(), &key), Ok(()));
    let other = samples::key(13).public_key().address();
    let refused = Vote {
        validator: other,
        ..vote
    }
    .verify(samples::genesis(), &key);
    assert!(refused.is_err());
}

#[test]
fn only_the_first_block_has_no_parent() {
    let mut first = samples::block();
    first.header.height = Height::FIRST;
    assert_eq!(first.check_body(), Err(BlockError::Parent));
    first.header.parent = BlockId::ZERO;
    assert_eq!(first.check_body(), Err(BlockError::Parent));
    first.parent_certificate = None;
    assert_eq!(first.check_body(), Err(BlockError::ParentCertificate));
    first.header.parent_certificate = CertificateHash::ZERO;
    assert_eq!(first.check_body(), Ok(()));
    first.header.height = Height::new(2);
    assert_eq!(first.check_body(), Err(BlockError::Parent));
    first.header.height = Height::new(0);
    assert_eq!(first.check_body(), Err(BlockError::Height));
}

#[test]
fn parent_certificate_must_be_for_the_parent() {
    let with_certificate = |certificate: Certificate| {
        let mut block = samples::block();
        block.header.parent_certificate = certificate.hash();
        block.parent_certificate = Some(certificate);
        block.check_body()
    };
    let parent = samples::block().header.parent;
    let other = samples::block().id();
    let height = Height::new(41);
    assert_eq!(
        with_certificate(samples::quorum_certificate(height, parent)),
        Ok(())
    );
    let of_another = with_certificate(samples::quorum_certificate(height, other));
    assert_eq!(
        of_another,
        Err(BlockError::ParentMismatch {
            certified: other,
            height
        })
    );
    let height = Height::new(40);
    let of_another_height = with_certificate(samples::quorum_certificate(height, parent));
    assert_eq!(
        of_another_height,
        Err(BlockError::ParentMismatch {
            certified: parent,
            height
        })
    );
}

#[test]
fn evidence_is_sorted_without_duplicates() {
    let other = Evidence::double_vote(
        samples::vote(VoteKind::Prevote, None),
        samples::vote(VoteKind::Prevote, Some(samples::block().id())),
    );
    let mut both = vec![samples::evidence(), other];
    both.sort_by_key(Canonical::encode);
    let with = |evidence: Vec<Evidence>| {
        let mut block = samples::block();
        block.header.evidence_root = evidence_root(&evidence);
        block.evidence = List::new(evidence).unwrap();
        block.check_body()
    };
    assert_eq!(with(both.clone()), Ok(()));
    assert_eq!(with(vec![both[1], both[0]]), Err(BlockError::EvidenceOrder));
    assert_eq!(with(vec![both[0], both[0]]), Err(BlockError::EvidenceOrder));
}

#[test]
fn proofs_of_one_offence_yield_the_same_offence() {
    let (first, _) = samples::double_vote();
    let another_value = samples::vote(VoteKind::Precommit, Some(samples::block().id()));
    let again = Evidence::double_vote(first, another_value);
    assert_ne!(again, samples::evidence());
    assert_eq!(again.offence(), samples::evidence().offence());
    let prevote = samples::vote(VoteKind::Prevote, None);
    assert_ne!(
        Evidence::double_vote(prevote, prevote).offence(),
        again.offence()
    );
}
