//! Late decisions, decisions by certificate, and conflicting decisions.

use pyralog_consensus::{Ed25519, Input, Step, verify_certificate};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::vote::VoteKind::{Precommit, Prevote};
use pyralog_primitives::{BlockId, Round};
use pyralog_sim::scripted::{Council, GENESIS};
use pyralog_tendermint::Tendermint;

use crate::{
    block, deliver_proposal, deliver_votes, drop_messages, has_timer, proposal_of, proposer_of,
    tendermint, vote_of,
};

#[test]
fn two_faulty_of_four_cause_disagreement() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let [first, one, other, last] = [0, 1, 2, 3].map(|round| proposer_of(&council, round));
    let faulty = [first, last];
    for at in faulty {
        council.stop(at);
    }
    council.start();
    for (honest, value) in [(one, block(101)), (other, block(102))] {
        deliver_proposal(&mut council, &[honest], 0, value, None);
        deliver_votes(&mut council, &faulty, &[honest], Prevote, 0, value);
        deliver_votes(&mut council, &faulty, &[honest], Precommit, 0, value);
    }
    let decisions = council.decisions();
    assert_eq!(decisions, [(one, block(101)), (other, block(102))].into());
}

#[test]
fn amnesia_of_two_validators_causes_disagreement_without_equivocation() {
    // As in `MC_n4_f2_amnesia.tla` of `spec/light-client/accountability`, of
    // `cometbft/cometbft`.
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let [one, other, faulty @ ..] = [0, 1, 2, 3].map(|round| proposer_of(&council, round));
    for at in faulty {
        council.stop(at);
    }
    council.start();
    drop_messages(&mut council);
    let value = council.built_blocks[0].1;
    deliver_votes(&mut council, &faulty, &[one, other], Prevote, 0, value);
    deliver_votes(&mut council, &faulty, &[one, other], Precommit, 0, value);
    assert_eq!(council.decisions(), [(one, value)].into());
    // The other validator has no proposal, and the first one received none of its votes.
    for _ in 0..3 {
        council.expire_timers([other]);
    }
    let (second, _) = proposal_of(&council, other, 1).unwrap();
    deliver_votes(&mut council, &faulty, &[other], Prevote, 1, second);
    deliver_votes(&mut council, &faulty, &[other], Precommit, 1, second);
    assert_eq!(council.decisions(), [(one, value), (other, second)].into());
    assert_ne!(value, second);
    for seat in &council.seats {
        assert_eq!(seat.evidence, [], "no validator equivocated");
    }
}

#[test]
fn validator_in_a_later_round_decides_by_certificate() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let [first, second, own, faulty] = [0, 1, 2, 3].map(|round| proposer_of(&council, round));
    council.stop(faulty);
    council.start();
    drop_messages(&mut council);
    let (others, value) = ([first, second], council.built_blocks[0].1);
    deliver_proposal(&mut council, &others, 0, value, None);
    deliver_votes(&mut council, &[faulty], &others, Prevote, 0, value);
    deliver_votes(&mut council, &others, &others, Prevote, 0, value);
    // The faulty validator helps the others to decide, and sends the last one a vote for
    // nil.
    deliver_votes(&mut council, &[faulty], &others, Precommit, 0, value);
    deliver_votes(&mut council, &[faulty], &[own], Precommit, 0, None);
    deliver_votes(
        &mut council,
        &others,
        &[first, second, own],
        Precommit,
        0,
        value,
    );
    assert_eq!(council.decisions(), others.map(|at| (at, value)).into());
    assert!(has_timer(&council, own, 0, Step::Precommit));
    council.expire_timers([own]);
    assert!(has_timer(&council, own, 1, Step::Proposal), "it went on");
    deliver_proposal(&mut council, &[own], 0, value, None);
    assert_eq!(council.decisions().get(&own), None);
    let certificate = council.seats[first].decision.clone().unwrap();
    let verified = verify_certificate(
        certificate,
        GENESIS,
        FinalityRule::Supermajority,
        &council.validators,
        &Ed25519,
    );
    council.apply_input(own, Input::Certified(verified.unwrap()));
    assert_eq!(council.decisions().get(&own), Some(&value));
    assert_eq!(council.seats[own].evidence, []);
}

/// Of four validators, one is idle in the first round. The others pass that round without
/// a block, and decide in the second. Returns the slow validator, the others, and the
/// block.
fn all_but_one() -> (Council<Tendermint>, usize, [usize; 3], BlockId) {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let [first, second, third, slow] = [0, 1, 2, 3].map(|round| proposer_of(&council, round));
    council.start();
    drop_messages(&mut council);
    let others = [first, second, third];
    council.expire_timers([second, third]);
    let value = council.built_blocks[0].1;
    deliver_votes(&mut council, &[first], &others, Prevote, 0, value);
    deliver_votes(&mut council, &[second, third], &others, Prevote, 0, None);
    council.expire_timers(others);
    deliver_votes(&mut council, &others, &others, Precommit, 0, None);
    council.expire_timers(others);
    let (value, _) = proposal_of(&council, second, 1).unwrap();
    deliver_proposal(&mut council, &others, 1, value, None);
    deliver_votes(&mut council, &others, &others, Prevote, 1, value);
    drop_messages(&mut council);
    (council, slow, others, value)
}

#[test]
fn slow_validator_decides_in_a_later_round() {
    let (mut council, slow, others, value) = all_but_one();
    deliver_votes(&mut council, &others, &others, Precommit, 1, value);
    assert_eq!(council.decisions(), others.map(|at| (at, value)).into());
    deliver_proposal(&mut council, &[slow], 1, value, None);
    assert_eq!(vote_of(&council, slow, Prevote, 1), None, "it is not there");
    deliver_votes(&mut council, &others, &[slow], Precommit, 1, value);
    assert_eq!(council.decisions().get(&slow), Some(&value));
    let certificate = council.seats[slow].decision.as_ref().unwrap();
    assert_eq!(
        certificate.verify(GENESIS, FinalityRule::Supermajority, &council.validators),
        Ok(())
    );
}

#[test]
fn slow_validator_decides_if_precommits_arrive_before_the_proposal() {
    let (mut council, slow, others, value) = all_but_one();
    deliver_votes(&mut council, &others[..2], &[slow], Precommit, 1, value);
    assert!(
        has_timer(&council, slow, 1, Step::Proposal),
        "two of four lead it on"
    );
    assert!(!has_timer(&council, slow, 1, Step::Precommit));
    deliver_votes(&mut council, &others[2..], &[slow], Precommit, 1, value);
    assert!(has_timer(&council, slow, 1, Step::Precommit));
    assert_eq!(council.decisions().get(&slow), None, "it has no block");
    deliver_proposal(&mut council, &[slow], 1, value, None);
    assert_eq!(council.decisions().get(&slow), Some(&value));
}

#[test]
fn slow_validator_skips_to_the_round_of_two_others_but_not_of_one() {
    let (mut council, slow, others, value) = all_but_one();
    deliver_votes(&mut council, &others[..1], &[slow], Precommit, 1, value);
    deliver_votes(&mut council, &others[..1], &[slow], Prevote, 1, value);
    assert!(!has_timer(&council, slow, 1, Step::Proposal));
    deliver_votes(&mut council, &others[1..2], &[slow], Prevote, 1, value);
    assert!(has_timer(&council, slow, 1, Step::Proposal));
}

#[test]
fn slow_validator_catches_up_with_a_running_round() {
    let (mut council, slow, others, value) = all_but_one();
    let [first, rest @ ..] = others;
    let earlier = council.built_blocks[0].1;
    deliver_votes(&mut council, &rest, &[slow], Prevote, 0, None);
    deliver_votes(&mut council, &[first], &[slow], Prevote, 0, earlier);
    deliver_votes(&mut council, &others, &[slow], Prevote, 1, value);
    assert!(has_timer(&council, slow, 1, Step::Proposal));
    deliver_proposal(&mut council, &[slow], 1, value, None);
    assert_eq!(vote_of(&council, slow, Prevote, 1), Some(Some(value)));
    assert_eq!(vote_of(&council, slow, Precommit, 1), Some(Some(value)));
    assert_eq!(vote_of(&council, slow, Prevote, 0), None);
}

#[test]
fn validator_decides_from_late_messages_in_any_order() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let slow = proposer_of(&council, 3);
    council.start();
    council.deliver(|_, to, _| to != slow);
    let value = council.built_blocks[0].1;
    let others: Vec<usize> = (0..4).filter(|at| *at != slow).collect();
    let decided = others.iter().map(|at| (*at, value));
    assert_eq!(council.decisions(), decided.collect());
    // In reverse order: precommits, prevotes, proposal.
    deliver_votes(&mut council, &others, &[slow], Precommit, 0, value);
    deliver_votes(&mut council, &others, &[slow], Prevote, 0, value);
    deliver_proposal(&mut council, &[slow], 0, value, None);
    assert_eq!(council.decisions().get(&slow), Some(&value));
    let certificate = council.seats[slow].decision.as_ref().unwrap();
    assert_eq!(certificate.height(), pyralog_sim::scripted::HEIGHT);
    assert!(
        council.seats[slow]
            .signed
            .iter()
            .all(|statement| statement.round() == Round::FIRST)
    );
}
