//! Messages of faulty validators, and their effects.

use pyralog_consensus::{Engine, Message, QuorumCertificate, ViewChange};
use pyralog_pbft::Pbft;
use pyralog_primitives::vote::{Evidence, Prepared, VoteKind};
use pyralog_primitives::{BlockId, Hash, Round};
use pyralog_sim::scripted::{Council, GENESIS, HEIGHT};

use crate::pbft;

fn block(byte: u8) -> BlockId {
    BlockId::new(Hash::new([byte; 32]))
}

/// Reports whether validator 3 prevotes after this message.
fn triggers_vote(mut council: Council<Pbft>, message: Message) -> bool {
    let before = council.seats[3].signed.len();
    council.deliver_to(3, message);
    council.seats[3].signed.len() > before
}

/// Returns four validators that have received no proposal, because the primary is down.
fn quiet() -> Council<Pbft> {
    let mut council = Council::with_powers(pbft, &[1; 4]);
    council.stop(0);
    council.start();
    council
}

#[test]
fn second_proposal_of_a_round_is_reported_and_ignored() {
    let mut council = quiet();
    for value in [1, 2] {
        council.deliver_to(3, council.proposal(0, 0, block(value), None));
    }
    let [first, second] = [1, 2].map(|value| council.signed_proposal(0, 0, block(value), None));
    let evidence = Evidence::double_proposal(first, second);
    assert_eq!(council.seats[3].evidence, [evidence]);
    evidence
        .verify(GENESIS, &council.seats[0].key.public_key())
        .unwrap();
    assert_eq!(council.seats[3].signed.len(), 1);
}

#[test]
fn double_vote_is_reported_once_and_a_repeated_vote_never() {
    for kind in [VoteKind::Prevote, VoteKind::Precommit] {
        let mut council = quiet();
        let votes = [1, 1, 2, 3].map(|value| council.vote(2, kind, 0, block(value)));
        council.deliver_to(3, Message::Vote(votes[0]));
        council.deliver_to(3, Message::Vote(votes[1]));
        assert_eq!(council.seats[3].evidence, []);
        council.deliver_to(3, Message::Vote(votes[2]));
        council.deliver_to(3, Message::Vote(votes[3]));
        let evidence = Evidence::double_vote(votes[0], votes[2]);
        assert_eq!(council.seats[3].evidence, [evidence]);
    }
}

#[test]
fn proposal_of_another_validator_is_ignored() {
    assert!(triggers_vote(
        quiet(),
        quiet().proposal(0, 0, block(1), None)
    ));
    assert!(!triggers_vote(
        quiet(),
        quiet().proposal(1, 0, block(1), None)
    ));
}

#[test]
fn later_round_needs_view_changes_of_a_quorum_and_the_latest_prepared_block() {
    let council = quiet();
    let value = block(1);
    let prepared = |round, value| Prepared {
        round: Round::new(round),
        value,
    };
    let claims = Some(prepared(0, value));
    let proof = council.prevote_certificate(0, value, &[0, 1, 2]);
    let wish = |at, round, prepared| council.view_change(at, round, prepared);
    let mut free = vec![wish(0, 1, None), wish(1, 1, None), wish(2, 1, None)];
    let mut bound = vec![wish(0, 1, None), wish(1, 1, claims), wish(2, 1, None)];
    for wishes in [&mut free, &mut bound] {
        wishes.sort_by_key(|wish| wish.validator);
    }
    let offer = |at, round, value, wishes: &[ViewChange], proof: Option<&QuorumCertificate>| {
        let justification = (wishes.to_vec(), proof.cloned());
        council.proposal(at, round, value, Some(justification))
    };

    assert!(
        triggers_vote(quiet(), offer(1, 1, block(5), &free, None)),
        "free to choose"
    );
    assert!(
        triggers_vote(quiet(), offer(1, 1, value, &bound, Some(&proof))),
        "bound and faithful"
    );

    let refused = [
        ("no reason given", council.proposal(1, 1, block(5), None)),
        (
            "another block than the prepared one",
            offer(1, 1, block(5), &bound, Some(&proof)),
        ),
        (
            "a preparation without its proof",
            offer(1, 1, value, &bound, None),
        ),
        (
            "a proof that nobody claims",
            offer(1, 1, value, &free, Some(&proof)),
        ),
        (
            "two wishes of four",
            offer(1, 1, block(5), &free[..2], None),
        ),
        (
            "one wish three times",
            offer(1, 1, block(5), &[free[0]; 3], None),
        ),
        (
            "wishes out of order",
            offer(1, 1, block(5), &[free[1], free[0], free[2]], None),
        ),
        (
            "wishes for another round",
            offer(2, 2, block(5), &free, None),
        ),
        (
            "not the primary of the round",
            offer(2, 1, block(5), &free, None),
        ),
        (
            "a reason in the first round",
            offer(0, 0, block(5), &free, None),
        ),
    ];
    for (flaw, message) in refused {
        assert!(!triggers_vote(quiet(), message), "{flaw}");
    }
}

#[test]
fn view_change_with_a_block_prepared_in_a_future_round_is_ignored() {
    let mut council = quiet();
    let later = council.prevote_certificate(4, block(1), &[0, 1, 2]);
    for at in [0, 1, 2] {
        let wish = council.view_change(at, 3, Some(later.prepared()));
        let proof = Some(later.clone());
        council.deliver_to(
            3,
            Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            },
        );
    }
    assert_eq!(council.seats[3].signed, [], "it joined nobody");
}

#[test]
fn invalid_block_ends_its_round_at_once() {
    let mut council = quiet();
    council.invalid_blocks.push(block(1));
    let bad = council.proposal(0, 0, block(1), None);
    for at in 1..4 {
        council.deliver_to(at, bad.clone());
    }
    council.deliver_all();
    assert_eq!(council.decisions().len(), 3, "no time had to pass");
    assert!(council.decisions().values().all(|value| *value != block(1)));
}

#[test]
fn memory_is_bounded_under_spam() {
    let mut council = quiet();
    let kinds = [VoteKind::Prevote, VoteKind::Precommit];
    for round in 0..200 {
        for at in 0..3 {
            for kind in kinds {
                for height in [HEIGHT, HEIGHT.next().unwrap()] {
                    // The votes never form a quorum for one block, which would be a
                    // decision.
                    let value = block(u8::try_from(at).unwrap());
                    let vote = council.vote_at(at, kind, height, round, value);
                    council.deliver_to(3, Message::Vote(vote));
                }
            }
        }
        let proof = council.prevote_certificate(round, block(1), &[0, 1, 2]);
        let wish = council.view_change(2, round + 1, Some(proof.prepared()));
        let proof = Some(proof);
        council.deliver_to(
            3,
            Message::ViewChange {
                view_change: wish,
                quorum_certificate: proof,
            },
        );
        let held = council.seats[3].engine.message_count();
        assert!(
            held <= Pbft::<pyralog_pbft::PaperRules>::message_count_max(4),
            "{held}"
        );
    }
}

#[test]
fn leader_votes_of_raft_are_ignored() {
    let mut council = Council::new(pbft, 4);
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
