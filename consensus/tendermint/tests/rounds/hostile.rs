//! Messages of faulty validators, and their effects.

use pyralog_consensus::{Engine, Message, Proposal};
use pyralog_primitives::vote::{Evidence, VoteKind};
use pyralog_primitives::{BlockId, Round};
use pyralog_sim::scripted::{Council, GENESIS, HEIGHT};
use pyralog_tendermint::Tendermint;

use crate::{block, proposer_of, tendermint};

fn proposal_message(council: &Council<Tendermint>, at: usize, value: BlockId) -> Message {
    Message::Proposal(Proposal {
        signed_proposal: council.signed_proposal(at, 0, value, None),
        justification: None,
    })
}

#[test]
fn double_vote_and_double_proposal_are_reported_after_finality() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let faulty = proposer_of(&council, 0);
    let honest = (faulty + 1) % 4;
    council.stop(faulty);
    council.start();
    for value in [101, 102] {
        council.deliver_to(honest, proposal_message(&council, faulty, block(value)));
        let vote = council.vote(faulty, VoteKind::Prevote, 0, block(value));
        council.deliver_to(honest, Message::Vote(vote));
    }
    council.run_until_decided(6);
    let reports = &council.seats[honest].evidence;
    let key = council.seats[faulty].key.public_key();
    assert_eq!(reports.len(), 2, "{reports:?}");
    for evidence in reports {
        assert_eq!(evidence.verify(GENESIS, &key), Ok(()));
    }
    let is_proposal = |evidence: &&Evidence| matches!(evidence, Evidence::DoubleProposal { .. });
    assert_eq!(reports.iter().filter(is_proposal).count(), 1);
    for seat in &council.seats {
        assert!(
            seat.evidence
                .iter()
                .all(|report| report.accused() == key.address())
        );
    }
}

#[test]
fn proposal_of_another_validator_is_ignored() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let (first, second) = (proposer_of(&council, 0), proposer_of(&council, 1));
    let honest = (0..4).find(|at| *at != first && *at != second).unwrap();
    council.stop(first);
    council.start();
    // As many proposals as the library stores per round: none of them may displace the
    // valid one.
    for value in [101, 103, 104] {
        council.deliver_to(honest, proposal_message(&council, second, block(value)));
    }
    assert_eq!(council.seats[honest].signed, []);
    council.deliver_to(honest, proposal_message(&council, first, block(102)));
    assert_eq!(council.seats[honest].signed.len(), 1);
}

#[test]
fn memory_is_bounded_under_spam() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let honest = 3;
    council.start();
    for round in 0..300 {
        for at in 0..3 {
            for (kind, number) in [
                (VoteKind::Prevote, 0),
                (VoteKind::Prevote, 100),
                (VoteKind::Precommit, 0),
                (VoteKind::Precommit, 100),
            ] {
                for height in [HEIGHT, HEIGHT.next().unwrap()] {
                    // The votes never form a quorum for one block, which would be a
                    // decision.
                    let value = block(u8::try_from(at + number).unwrap());
                    let vote = council.vote_at(at, kind, height, round, value);
                    council.deliver_to(honest, Message::Vote(vote));
                }
            }
        }
        let held = council.seats[honest].engine.message_count();
        assert!(
            held <= <Tendermint>::message_count_max(4),
            "{held} in round {round}"
        );
    }
    assert!(council.seats[honest].decision.is_none());
    assert_eq!(council.seats[honest].abstentions, []);
    assert!(Round::new(300) > Round::FIRST);
}

#[test]
fn leader_votes_of_raft_are_ignored() {
    let mut council = Council::new(tendermint, 4);
    let state = |council: &Council<_>| {
        let seat = &council.seats[3];
        (seat.records.clone(), Engine::message_count(&seat.engine))
    };
    let before = state(&council);
    for seat in 0..3 {
        council.deliver_to(3, council.vote_request(seat, 1, None));
    }
    assert_eq!(state(&council), before);
}
