//! Rejection of invalid messages: every signer of a part must be a validator, and every
//! signature must be valid.

use pyralog_consensus::{
    Ed25519, Message, MessageError, RoundCertificate, RoundEnd, Verified, verify_certificate,
};
use pyralog_primitives::certificate::CertificateError;
use pyralog_primitives::codec::{Canonical, List};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::vote::{Vote, VoteKind};
use pyralog_primitives::{BadSignature, GenesisHash, Hash, Height, Round};

use crate::samples::{
    GENESIS, HEIGHT, ROUND, VALUE, justification, key, messages, proposal, quorum_certificate,
    signed_proposal, signed_view_change, validators, view_change, vote,
};

fn verification_error(message: Message) -> MessageError {
    let verified = message.verify(GENESIS, &validators(), &Ed25519);
    verified.expect_err("the message has a flaw")
}

#[test]
fn valid_messages_pass_verification() {
    for (name, message) in messages() {
        let verified = message.clone().verify(GENESIS, &validators(), &Ed25519);
        assert_eq!(verified.map(Verified::into_inner), Ok(message), "{name}");
    }
}

#[test]
fn signatures_are_bound_to_one_network() {
    let elsewhere = GenesisHash::new(Hash::new([8; 32]));
    for (name, message) in messages() {
        let verified = message.verify(elsewhere, &validators(), &Ed25519);
        assert!(
            matches!(verified, Err(MessageError::BadSignature(_))),
            "{name}"
        );
    }
}

#[test]
fn any_flipped_bit_is_detected() {
    for (name, message) in messages() {
        let bytes = message.encode();
        for bit in 0..8 * bytes.len() {
            let mut bytes = bytes.clone();
            bytes[bit / 8] ^= 1 << (bit % 8);
            let Ok(changed) = Message::decode(&bytes) else {
                continue;
            };
            let verified = changed.verify(GENESIS, &validators(), &Ed25519);
            assert!(verified.is_err(), "{name}: bit {bit} may be changed");
        }
    }
}

#[test]
fn message_of_a_non_validator_is_rejected() {
    let signer = key(7).public_key().address();
    let stranger = MessageError::UnknownSigner {
        signer,
        height: HEIGHT,
    };
    let voted = vote(7, VoteKind::Prevote, ROUND, VALUE);
    assert_eq!(verification_error(Message::Vote(voted)), stranger);
    let wish = signed_view_change(7, None);
    assert_eq!(
        verification_error(Message::ViewChange {
            view_change: wish,
            quorum_certificate: None
        }),
        stranger
    );
    let mut proposal = proposal();
    proposal.signed_proposal = signed_proposal(7);
    assert_eq!(
        verification_error(Message::Proposal(proposal.clone())),
        stranger
    );
    proposal.signed_proposal = signed_proposal(2);
    let mut justification = justification();
    justification.view_changes = List::new(vec![wish]).unwrap();
    proposal.justification = Some(justification);
    assert_eq!(verification_error(Message::Proposal(proposal)), stranger);
}

#[test]
fn each_part_must_have_the_right_kind_and_height() {
    let wrong = |found| MessageError::WrongVoteKind { found };
    for kind in [VoteKind::Solo, VoteKind::Proposal] {
        let misplaced = vote(1, kind, ROUND, VALUE);
        assert_eq!(verification_error(Message::Vote(misplaced)), wrong(kind));
    }
    let precommits = quorum_certificate(VoteKind::Precommit, &[1, 2, 3]);
    let wish = signed_view_change(1, Some(precommits.prepared()));
    let proof = Some(precommits);
    let message = Message::ViewChange {
        view_change: wish,
        quorum_certificate: proof,
    };
    assert_eq!(verification_error(message), wrong(VoteKind::Precommit));

    let Message::ViewChange {
        view_change: wish,
        quorum_certificate: proof,
    } = view_change()
    else {
        unreachable!("it is one");
    };
    let mut proof = proof.unwrap();
    proof.height = Height::new(6);
    let proof = Some(proof);
    let other = MessageError::HeightMismatch {
        whole: HEIGHT,
        part: Height::new(6),
    };
    assert_eq!(
        verification_error(Message::ViewChange {
            view_change: wish,
            quorum_certificate: proof
        }),
        other
    );
}

#[test]
fn prepared_block_needs_a_matching_quorum_of_prevotes() {
    let good = quorum_certificate(VoteKind::Prevote, &[1, 2, 3]);
    let unproved = MessageError::PreparedProofMismatch {
        validator: key(1).public_key().address(),
    };
    let wish_for = |prepared| signed_view_change(1, prepared);
    let claims = Some(good.prepared());
    for (wish, proof) in [
        (wish_for(claims), None),
        (wish_for(None), Some(good.clone())),
        (
            wish_for(claims.map(|mut prepared| {
                prepared.round = Round::new(3);
                prepared
            })),
            Some(good),
        ),
    ] {
        assert_eq!(
            verification_error(Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof
            }),
            unproved
        );
    }
    let few = quorum_certificate(VoteKind::Prevote, &[1, 2]);
    let wish = signed_view_change(1, Some(few.prepared()));
    let proof = Some(few);
    let error = verification_error(Message::ViewChange {
        view_change: wish,
        quorum_certificate: proof,
    });
    assert!(matches!(
        error,
        MessageError::InvalidQuorum(CertificateError::NoQuorum { .. })
    ));
}

#[test]
fn round_certificate_needs_enough_votes_of_one_round() {
    let over = |end, votes: Vec<Vote>| {
        Message::RoundCertificate(RoundCertificate {
            height: HEIGHT,
            round: ROUND,
            end,
            votes: List::new(votes).unwrap(),
        })
    };
    let passes = |message: Message| message.verify(GENESIS, &validators(), &Ed25519).is_ok();
    let precommit = |seed| vote(seed, VoteKind::Precommit, ROUND, VALUE);
    let prevote = |seed| vote(seed, VoteKind::Prevote, ROUND, VALUE);
    let (skipped, precommitted) = (RoundEnd::Skipped, RoundEnd::Precommitted);

    assert!(passes(over(skipped, vec![prevote(1), precommit(2)])));
    assert!(passes(over(
        precommitted,
        [1, 2, 3].map(precommit).to_vec()
    )));

    let few = over(skipped, vec![prevote(1)]);
    assert!(matches!(
        verification_error(few),
        MessageError::InsufficientPower { .. }
    ));
    let few = over(precommitted, [1, 2].map(precommit).to_vec());
    assert!(matches!(
        verification_error(few),
        MessageError::InsufficientPower { .. }
    ));
    let mixed = over(precommitted, vec![precommit(1), precommit(2), prevote(3)]);
    let found = VoteKind::Prevote;
    assert_eq!(
        verification_error(mixed),
        MessageError::WrongVoteKind { found }
    );
    let twice = over(skipped, vec![prevote(1), precommit(1)]);
    assert_eq!(verification_error(twice), MessageError::InconsistentVotes);
    let earlier = vote(2, VoteKind::Prevote, Round::FIRST, VALUE);
    let scattered = over(skipped, vec![prevote(1), earlier]);
    assert_eq!(
        verification_error(scattered),
        MessageError::InconsistentVotes
    );
    let strange = over(skipped, vec![prevote(1), prevote(2), prevote(7)]);
    assert!(matches!(
        verification_error(strange),
        MessageError::UnknownSigner { .. }
    ));
}

#[test]
fn certificate_verification_needs_valid_precommits() {
    let good = quorum_certificate(VoteKind::Precommit, &[1, 2, 4]).into_final();
    let verified = verify_certificate(
        good.clone(),
        GENESIS,
        FinalityRule::Supermajority,
        &validators(),
        &Ed25519,
    );
    assert_eq!(verified.map(Verified::into_inner), Ok(good));
    // Prevotes do not finalize a block.
    let prevotes = quorum_certificate(VoteKind::Prevote, &[1, 2, 4]).into_final();
    let verified = verify_certificate(
        prevotes,
        GENESIS,
        FinalityRule::Supermajority,
        &validators(),
        &Ed25519,
    );
    assert!(matches!(
        verified,
        Err(CertificateError::BadSignature(BadSignature { .. }))
    ));
}
