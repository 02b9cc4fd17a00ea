//! Sample messages and records of four validators.

use pyralog_consensus::{
    Justification, LeaderVote, Message, Proposal, QuorumCertificate, Record, RoundCertificate,
    RoundEnd, Statement, Step, ViewChange,
};
use pyralog_primitives::codec::List;
use pyralog_primitives::validators::{Validator, ValidatorSet};
use pyralog_primitives::vote::{Prepared, SignedProposal, Vote, VoteKind};
use pyralog_primitives::{
    BlockId, GenesisHash, Hash, Height, Round, SecretKey, SignBytes, VotingPower,
};

pub(crate) const GENESIS: GenesisHash = GenesisHash::new(Hash::new([9; 32]));
pub(crate) const HEIGHT: Height = Height::new(7);
pub(crate) const ROUND: Round = Round::new(1);
pub(crate) const VALUE: BlockId = BlockId::new(Hash::new([5; 32]));

pub(crate) fn key(seed: u8) -> SecretKey {
    SecretKey::from_seed(&[seed; 32])
}

pub(crate) fn validators() -> ValidatorSet {
    let member = |seed| Validator {
        key: key(seed).public_key(),
        power: VotingPower::new(1),
    };
    ValidatorSet::new((1..=4).map(member).collect()).unwrap()
}

pub(crate) fn vote(seed: u8, kind: VoteKind, round: Round, value: BlockId) -> Vote {
    let bytes = SignBytes::vote(GENESIS, kind, HEIGHT, round, Some(value));
    Vote {
        kind,
        height: HEIGHT,
        round,
        value: Some(value),
        validator: key(seed).public_key().address(),
        signature: key(seed).sign(&bytes),
    }
}

pub(crate) fn signed_proposal(seed: u8) -> SignedProposal {
    let bytes = SignBytes::proposal(GENESIS, HEIGHT, ROUND, VALUE, Some(Round::FIRST));
    SignedProposal {
        height: HEIGHT,
        round: ROUND,
        value: VALUE,
        valid_round: Some(Round::FIRST),
        validator: key(seed).public_key().address(),
        signature: key(seed).sign(&bytes),
    }
}

pub(crate) fn signed_view_change(seed: u8, prepared: Option<Prepared>) -> ViewChange {
    let statement = Statement::ViewChange {
        height: HEIGHT,
        round: ROUND,
        prepared,
    };
    ViewChange {
        height: HEIGHT,
        round: ROUND,
        prepared,
        validator: key(seed).public_key().address(),
        signature: key(seed).sign(&statement.sign_bytes(GENESIS)),
    }
}

/// Returns a certificate of these validators' votes in the first round.
pub(crate) fn quorum_certificate(kind: VoteKind, seeds: &[u8]) -> QuorumCertificate {
    let votes: Vec<Vote> = seeds
        .iter()
        .map(|seed| vote(*seed, kind, Round::FIRST, VALUE))
        .collect();
    QuorumCertificate::assemble(
        kind,
        HEIGHT,
        Round::FIRST,
        VALUE,
        |voter| votes.iter().find(|vote| vote.validator == *voter),
        &validators(),
    )
}

pub(crate) fn justification() -> Justification {
    let proof = quorum_certificate(VoteKind::Prevote, &[1, 2, 3]);
    let mut wishes = vec![
        signed_view_change(1, Some(proof.prepared())),
        signed_view_change(2, None),
        signed_view_change(4, None),
    ];
    wishes.sort_by_key(|wish| wish.validator);
    Justification {
        view_changes: List::new(wishes).unwrap(),
        prepared_proof: Some(proof),
    }
}

pub(crate) fn proposal() -> Proposal {
    Proposal {
        signed_proposal: signed_proposal(2),
        justification: Some(justification()),
    }
}

pub(crate) fn view_change() -> Message {
    let proof = quorum_certificate(VoteKind::Prevote, &[1, 2, 3]);
    Message::ViewChange {
        view_change: signed_view_change(1, Some(proof.prepared())),
        quorum_certificate: Some(proof),
    }
}

pub(crate) fn round_certificate() -> Message {
    let votes = [
        vote(1, VoteKind::Prevote, ROUND, VALUE),
        vote(4, VoteKind::Precommit, ROUND, VALUE),
    ];
    Message::RoundCertificate(RoundCertificate {
        height: HEIGHT,
        round: ROUND,
        end: RoundEnd::Skipped,
        votes: List::new(votes.to_vec()).unwrap(),
    })
}

pub(crate) fn leader_vote(seed: u8) -> LeaderVote {
    let (candidate, entry_term) = (key(2).public_key().address(), Some(Round::FIRST));
    let bytes = SignBytes::leader_vote(GENESIS, HEIGHT, ROUND, candidate, entry_term);
    LeaderVote {
        height: HEIGHT,
        term: ROUND,
        candidate,
        entry_term,
        validator: key(seed).public_key().address(),
        signature: key(seed).sign(&bytes),
    }
}

pub(crate) fn messages() -> [(&'static str, Message); 6] {
    let prevote = vote(3, VoteKind::Prevote, ROUND, VALUE);
    let polka = quorum_certificate(VoteKind::Prevote, &[1, 2, 3]);
    [
        ("message/proposal", Message::Proposal(proposal())),
        ("message/vote", Message::Vote(prevote)),
        ("message/view_change", view_change()),
        ("message/polka", Message::Polka(polka)),
        ("message/round_over", round_certificate()),
        ("message/leader_vote", Message::LeaderVote(leader_vote(1))),
    ]
}

pub(crate) fn records() -> [(&'static str, Record); 7] {
    let intent = signed_view_change(1, None).statement();
    let prepared = quorum_certificate(VoteKind::Prevote, &[1, 2, 3]);
    let judged = Record::Checked {
        round: ROUND,
        block: VALUE,
        is_valid: true,
    };
    let elapsed = Record::TimedOut {
        round: ROUND,
        step: Step::Precommit,
    };
    [
        ("record/intent", Record::Intent(intent)),
        ("record/prepared", Record::Prepared(prepared)),
        ("record/justified", Record::Justified(justification())),
        ("record/heard", Record::Received(view_change())),
        ("record/judged", judged),
        ("record/elapsed", elapsed),
        (
            "record/leader_vote",
            Record::Intent(leader_vote(1).statement()),
        ),
    ]
}
