//! Consensus with and without network faults.

use std::cell::RefCell;

use pyralog_consensus::{
    Ed25519, Effect, Engine, Input, Message, Start, Step, Tick, Timer, Verdict,
};
use pyralog_primitives::Round;
use pyralog_primitives::vote::VoteKind;
use pyralog_sim::scripted::{Council, GENESIS, HEIGHT, is_vote};

use crate::{proposer_of, tendermint};

#[test]
fn validators_decide_the_first_proposal_without_faults() {
    let mut council = Council::new(tendermint, 4);
    council.deliver_all();
    let (builder, block) = council.built_blocks[0];
    assert_eq!(
        (builder, council.built_blocks.len()),
        (proposer_of(&council, 0), 1)
    );
    assert_eq!(council.decisions(), (0..4).map(|at| (at, block)).collect());
    for seat in &council.seats {
        assert!(
            seat.signed
                .iter()
                .all(|statement| statement.round() == Round::FIRST)
        );
        assert_eq!(seat.abstentions, []);
    }
}

#[test]
fn quorum_counts_power_not_validators() {
    let mut council = Council::with_powers(tendermint, &[40, 40, 5, 5, 5]);
    for at in 2..5 {
        council.stop(at);
    }
    council.start();
    council.run_until_decided(8);
    assert_eq!(council.decisions().len(), 2);
}

#[test]
fn next_proposer_replaces_a_silent_one() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let (first, second) = (proposer_of(&council, 0), proposer_of(&council, 1));
    council.stop(first);
    council.start();
    council.deliver_all();
    assert_eq!(council.decisions().len(), 0);
    council.run_until_decided(2);
    assert_eq!(council.built_blocks.last().map(|(by, _)| *by), Some(second));
    assert_eq!(council.decisions().len(), 3);
}

#[test]
fn round_certificate_moves_a_late_validator_to_the_next_round() {
    let mut council = Council::new(tendermint, 4);
    let late = (0..4)
        .find(|at| *at != proposer_of(&council, 0) && *at != proposer_of(&council, 1))
        .unwrap();
    // All messages to the late validator and all proposals are lost, so the others give
    // up round 0.
    council.deliver(|_, to, message| to != late && !matches!(message, Message::Proposal(_)));
    let is_behind = |council: &Council<_>| {
        let clocks = council.round_timers(late);
        clocks
            .iter()
            .all(|clock| matches!(clock, Timer::Step { round, .. } if *round == Round::FIRST))
    };
    for _ in 0..3 {
        assert!(is_behind(&council));
        council.expire_timers((0..4).filter(|at| *at != late));
        council.deliver(|_, to, message| {
            to != late || matches!(message, Message::RoundCertificate(_))
        });
    }
    // The precommits in the certificate start its last timer of the round.
    let waits = |council: &Council<_>| {
        let clocks = council.round_timers(late);
        let ends = |clock: &Timer| {
            matches!(
                clock,
                Timer::Step {
                    step: Step::Precommit,
                    ..
                }
            )
        };
        clocks.iter().any(ends)
    };
    assert!(waits(&council));
    council.expire_timers([late]);
    assert!(!is_behind(&council));
}

#[test]
fn empty_block_waits_for_the_interval_and_a_full_one_does_not() {
    let council = Council::with_powers(tendermint, &[1; 4]);
    let mut engine = tendermint(Some(council.address(proposer_of(&council, 0))));
    let mut step = |input| {
        let mut effects = Vec::new();
        engine.step(Tick::default(), input, &mut effects);
        effects
    };
    let build = Effect::Build { height: HEIGHT };
    let start = Start {
        has_pending_transactions: false,
        ..council.initial_state()
    };
    let first = step(Input::Start(start));
    let timer = Timer::EmptyBlock { height: HEIGHT };
    let is_timer =
        |effect: &Effect| matches!(effect, Effect::SetTimer { timer: set, .. } if *set == timer);
    assert!(first.iter().any(is_timer) && !first.contains(&build));
    assert_eq!(step(Input::TransactionPending), [build]);
    assert_eq!(step(Input::Timer(timer)), [], "it is being built already");
}

#[test]
fn full_node_decides_and_sends_nothing() {
    let mut council = Council::new(tendermint, 4);
    let mut follower = tendermint(None);
    let start = council.initial_state();
    let mut effects = Vec::new();
    let mut step = |input, effects: &mut Vec<Effect>| {
        let before = effects.len();
        follower.step(Tick::default(), input, effects);
        effects[before..].to_vec()
    };
    step(Input::Start(start), &mut effects);
    let heard = RefCell::new(Vec::new());
    council.deliver(|_, _, message| {
        heard.borrow_mut().push(message.clone());
        true
    });
    for message in heard.take() {
        let verified = message.verify(GENESIS, &council.validators, &Ed25519);
        let asked = step(Input::Message(verified.unwrap()), &mut effects);
        for effect in asked {
            if let Effect::Check { height, block, .. } = effect {
                let verdict = Verdict::Valid;
                let input = Input::Checked {
                    height,
                    block,
                    verdict,
                };
                step(input, &mut effects);
            }
        }
    }
    let decided = |effect: &Effect| match effect {
        Effect::Finalize { certificate } => Some(certificate.block_id()),
        _ => None,
    };
    let decided: Vec<_> = effects.iter().filter_map(decided).collect();
    assert_eq!(decided, [council.built_blocks[0].1]);
    let speaks = |effect: &Effect| matches!(effect, Effect::Sign(_) | Effect::Build { .. });
    assert!(!effects.iter().any(speaks));
}

#[test]
fn invalid_block_is_voted_down() {
    let mut council = Council::with_powers(tendermint, &[1; 4]);
    let first = proposer_of(&council, 0);
    council.start();
    council.invalid_blocks.push(council.built_blocks[0].1);
    // Its proposer treats the block as valid; the others do not.
    council.deliver(|_, _, message| !is_vote(message, VoteKind::Precommit));
    council.run_until_decided(4);
    let bad = council.built_blocks[0].1;
    assert!(council.decisions().values().all(|value| *value != bad));
    assert_eq!(council.built_blocks[0].0, first);
}
