//! Consensus with and without network faults.

use std::cell::RefCell;

use pyralog_consensus::{Ed25519, Effect, Engine, Input, Message, Start, Statement, Tick, Timer};
use pyralog_pbft::Pbft;
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Round, VotingPower};

use pyralog_sim::scripted::{Council, GENESIS, HEIGHT, is_in_round, is_vote};

use crate::{pbft, settings};

#[test]
fn validators_decide_the_first_proposal_without_faults() {
    let mut council = Council::new(pbft, 4);
    council.deliver_all();
    let (builder, block) = council.built_blocks[0];
    assert_eq!((builder, council.built_blocks.len()), (0, 1));
    assert_eq!(council.decisions(), (0..4).map(|at| (at, block)).collect());
    for seat in &council.seats {
        let kinds = |statement: &Statement| statement.round() == Round::FIRST;
        assert!(seat.signed.iter().all(kinds), "{:?}", seat.signed);
    }
}

#[test]
fn quorum_counts_power_not_validators() {
    // Two of the five validators have more than two thirds of the power.
    let mut council = Council::with_powers(pbft, &[40, 40, 5, 5, 5]);
    council.start();
    for at in 2..5 {
        council.stop(at);
    }
    council.deliver_all();
    assert_eq!(council.decisions().len(), 2);
}

#[test]
fn exactly_two_thirds_are_no_quorum() {
    let mut council = Council::with_powers(pbft, &[1, 1, 1]);
    council.start();
    council.stop(2);
    council.deliver_all();
    assert_eq!(council.decisions().len(), 0);
    let total = council.validators.total_power();
    assert_eq!(total, VotingPower::new(3));
}

#[test]
fn next_primary_replaces_a_silent_one() {
    let mut council = Council::with_powers(pbft, &[1; 4]);
    council.stop(0);
    council.start();
    council.deliver_all();
    assert_eq!(council.decisions().len(), 0);
    council.expire_all_timers();
    council.deliver_all();
    assert_eq!(council.decisions().len(), 3);
    assert_eq!(council.built_blocks.last().map(|(by, _)| *by), Some(1));
}

#[test]
fn block_prepared_by_one_validator_is_decided() {
    let mut council = Council::new(pbft, 4);
    // Only validator 2 receives the prevotes, and all precommits are lost.
    council.deliver(|_, to, message| match message {
        Message::Proposal(_) => true,
        _ => to == 2 && is_vote(message, VoteKind::Prevote),
    });
    assert_eq!(council.prepared_in(0), [2]);
    council.expire_all_timers();
    council.deliver_all();
    let first = council.built_blocks[0].1;
    assert_eq!(council.decisions(), (0..4).map(|at| (at, first)).collect());
    assert_eq!(council.built_blocks.len(), 1, "nobody built another block");
}

#[test]
fn latest_prepared_block_is_proposed_again() {
    let mut council = Council::new(pbft, 4);
    let prevotes_only_to = |validator: usize| {
        move |_: usize, to: usize, message: &Message| match message {
            Message::Proposal(_) | Message::ViewChange { .. } => true,
            Message::Vote(vote) => vote.kind == VoteKind::Prevote && to == validator,
            Message::Polka(_) | Message::RoundCertificate(_) | Message::LeaderVote(_) => false,
        }
    };
    council.deliver(prevotes_only_to(3));
    assert_eq!(council.prepared_in(0), [3]);
    // The view change of validator 3 is lost, so the next primary may choose a block.
    council.expire_all_timers();
    council.deliver(|from, to, message| {
        let is_wish = matches!(message, Message::ViewChange { .. });
        (!is_wish || from != 3) && prevotes_only_to(2)(from, to, message)
    });
    assert_eq!(council.prepared_in(1), [2]);
    assert_ne!(council.built_blocks[0].1, council.built_blocks[1].1);
    // Without validator 0, the quorum of the next round needs both validators that have
    // prepared a block.
    council.stop(0);
    council.expire_all_timers();
    council.run_until_decided(2);
    let latest = council.built_blocks[1].1;
    assert!(council.decisions().values().all(|value| *value == latest));
}

#[test]
fn timeout_of_one_validator_does_not_end_the_round() {
    let mut council = Council::new(pbft, 4);
    council.expire_timers([3]);
    council.deliver_all();
    let block = council.built_blocks[0].1;
    for at in 0..3 {
        assert_eq!(council.decisions().get(&at), Some(&block));
        assert!(
            council.seats[at]
                .signed
                .iter()
                .all(|statement| statement.round() == Round::FIRST)
        );
    }
}

#[test]
fn validator_joins_view_changes_of_more_than_a_third() {
    let mut council = Council::with_powers(pbft, &[1; 4]);
    council.stop(0);
    council.start();
    council.expire_timers([1, 2]);
    council.deliver_all();
    assert_eq!(council.decisions().len(), 3, "validator 3 joined them");
}

#[test]
fn round_timer_starts_with_a_quorum() {
    let mut council = Council::new(pbft, 4);
    council.deliver(|_, _, _| false);
    for at in [1, 2] {
        council.expire_timers([at]);
        council.deliver(|_, _, _| false);
        assert_eq!(council.round_timers(at), []);
        let signed = council.seats[at].signed.clone();
        let round = Round::new(1);
        let unasked = Timer::Round {
            height: HEIGHT,
            round,
        };
        council.apply_input(at, Input::Timer(unasked));
        assert_eq!(council.seats[at].signed, signed);
    }
    council.expire_timers([3]);
    council.resend();
    council.deliver(|_, to, message| to == 1 && is_in_round(message, 1));
    let timer = council.round_timers(1)[0];
    let after = council.seats[1].timers[&timer];
    let round = Round::new(1);
    assert_eq!(
        timer,
        Timer::Round {
            height: HEIGHT,
            round
        }
    );
    assert_eq!(after.get(), 2 * settings().round_timeout.get());
}

#[test]
fn validators_in_different_rounds_converge() {
    // The faulty validator 0 helped validator 1 to round 3 and left validator 2 in round
    // 2 without a quorum; validator 3 never left round 0. Only the timer of validator 3
    // runs.
    let mut council = Council::new(pbft, 4);
    let wishes_to = |targets: &'static [usize]| {
        move |_: usize, to: usize, message: &Message| {
            matches!(message, Message::ViewChange { .. }) && targets.contains(&to)
        }
    };
    council.deliver(|_, _, _| false);
    council.expire_timers([0, 1, 2]);
    council.deliver(wishes_to(&[0, 1, 2]));
    council.expire_timers([0, 1, 2]);
    council.deliver(wishes_to(&[1]));
    council.expire_timers([1]);
    council.deliver(|_, _, _| false);
    council.stop(0);
    let rounds = [1, 2, 3].map(|at| council.seats[at].signed.last().map(Statement::round));
    assert_eq!(rounds, [Some(Round::new(3)), Some(Round::new(2)), None]);
    council.run_until_decided(4);
    assert_eq!(council.decisions().len(), 3);
}

#[test]
fn empty_block_waits_for_the_interval_and_a_full_one_does_not() {
    let council = Council::with_powers(pbft, &[1; 4]);
    let mut engine = Pbft::new(settings(), Some(council.address(0)));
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
    let after = settings().block_interval;
    assert!(first.contains(&Effect::SetTimer { timer, after }) && !first.contains(&build));
    assert_eq!(step(Input::TransactionPending), [build]);
    assert_eq!(step(Input::Timer(timer)), [], "it is being built already");
}

/// Without this, one faulty primary could censor transactions for ever.
#[test]
fn each_of_four_validators_is_primary_once_in_four_heights() {
    let council = Council::with_powers(pbft, &[1; 4]);
    let mut height = HEIGHT;
    let mut primaries = Vec::new();
    for _ in 0..8 {
        let builds = |at: &usize| {
            let mut engine = Pbft::new(settings(), Some(council.address(*at)));
            let mut effects = Vec::new();
            let start = Start {
                height,
                ..council.initial_state()
            };
            engine.step(Tick::default(), Input::Start(start), &mut effects);
            effects.contains(&Effect::Build { height })
        };
        primaries.extend((0..4).filter(builds));
        height = height.next().unwrap();
    }
    assert_eq!(primaries.len(), 8, "one primary at each height");
    for four in primaries.chunks_mut(4) {
        four.sort_unstable();
        assert_eq!(four, [0, 1, 2, 3]);
    }
}

#[test]
fn full_node_decides_and_sends_nothing() {
    let mut council = Council::new(pbft, 4);
    let mut follower = Pbft::new(settings(), None);
    let start = council.initial_state();
    let mut effects = Vec::new();
    follower.step(Tick::default(), Input::Start(start), &mut effects);
    let heard = RefCell::new(Vec::new());
    council.deliver(|_, _, message| {
        heard.borrow_mut().push(message.clone());
        true
    });
    for message in heard.take() {
        let verified = message.verify(GENESIS, &council.validators, &Ed25519);
        let input = Input::Message(verified.unwrap());
        follower.step(Tick::default(), input, &mut effects);
    }
    let decided = |effect: &Effect| match effect {
        Effect::Finalize { certificate } => Some(certificate.block_id()),
        _ => None,
    };
    let decided: Vec<_> = effects.iter().filter_map(decided).collect();
    assert_eq!(decided, [council.built_blocks[0].1]);
    let speaks = |effect: &Effect| {
        matches!(
            effect,
            Effect::Sign(_) | Effect::Broadcast(_) | Effect::Persist(_)
        )
    };
    assert!(!effects.iter().any(speaks));
}
