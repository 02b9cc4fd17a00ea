//! Restarted validators repeat their earlier statements and never contradict them.

use std::cell::Cell;

use pyralog_consensus::{
    Abstention, Ed25519, Effect, Engine, Input, Message, Proposal, Record, Start, Statement, Step,
    Tick, Verdict,
};
use pyralog_primitives::vote::VoteKind::{Precommit, Prevote};
use pyralog_primitives::{BlockId, Hash, Round};
use pyralog_sim::scripted::{Council, GENESIS, HEIGHT};
use pyralog_tendermint::Tendermint;

use crate::{deliver_proposal, deliver_votes, drop_messages, proposer_of, tendermint, vote_of};

fn assert_no_equivocation(council: &Council<Tendermint>) {
    for seat in &council.seats {
        assert_eq!(seat.abstentions, []);
        for one in &seat.signed {
            let mut same_position = seat.signed.iter();
            assert!(same_position.all(|other| other.position() != one.position() || other == one));
        }
    }
}

#[test]
fn restarted_proposer_repeats_its_proposal() {
    let mut council = Council::new(tendermint, 4);
    council.deliver(|_, _, _| false);
    council.restart(proposer_of(&council, 0));
    council.run_until_decided(1);
    assert_eq!(
        council.built_blocks.len(),
        1,
        "it did not build a second block"
    );
    assert_no_equivocation(&council);
}

#[test]
fn validators_decide_one_block_after_a_common_crash_at_any_point() {
    for deliveries in 0..60usize {
        let mut council = Council::new(tendermint, 4);
        let left = Cell::new(deliveries);
        council.deliver(|_, _, _| left.replace(left.get().saturating_sub(1)) > 0);
        for at in 0..4 {
            if council.seats[at].decision.is_none() {
                council.restart(at);
            }
        }
        council.run_until_decided(6);
        assert_no_equivocation(&council);
    }
}

#[test]
fn restarted_validator_resumes_in_its_round() {
    let mut council = Council::new(tendermint, 4);
    for _ in 0..6 {
        council.deliver(|_, _, message| !matches!(message, Message::Proposal(_)));
        council.expire_all_timers();
    }
    council.deliver(|_, _, _| false);
    let reached: Vec<_> = council
        .seats
        .iter()
        .map(|seat| seat.signed.last().copied())
        .collect();
    assert!(
        reached
            .iter()
            .flatten()
            .all(|statement| statement.round() > Round::FIRST)
    );
    for at in 0..4 {
        council.restart(at);
    }
    council.run_until_decided(8);
    assert_no_equivocation(&council);
}

#[test]
fn validator_abstains_if_the_log_has_another_precommit() {
    let mut council = Council::with_powers(tendermint, &[1]);
    let written = Statement::Vote {
        kind: Precommit,
        height: HEIGHT,
        round: Round::FIRST,
        value: Some(BlockId::new(Hash::new([99; 32]))),
    };
    council.seats[0].records.push(Record::Intent(written));
    council.start();
    let abstentions = &council.seats[0].abstentions;
    assert!(matches!(
        abstentions[..],
        [Abstention::Contradiction { .. }]
    ));
    let is_precommit = |statement: &Statement| statement.position().step == Step::Precommit;
    assert!(!council.seats[0].signed.iter().any(is_precommit));
}

/// A block body that was not made durable is lost with the process.
#[test]
fn restarted_validator_precommits_only_once_it_has_the_block_again() {
    let mut council = Council::new(tendermint, 4);
    let (first, own) = (proposer_of(&council, 0), proposer_of(&council, 3));
    let others: Vec<usize> = (0..4).filter(|at| *at != own).collect();
    let value = council.built_blocks[0].1;
    drop_messages(&mut council);
    deliver_proposal(&mut council, &[own], 0, value, None);
    assert_eq!(vote_of(&council, own, Prevote, 0), Some(Some(value)));
    council.unavailable_blocks.push(value);
    for _ in 0..2 {
        council.restart(own);
        assert_eq!(council.checks.last(), Some(&(own, value, None)));
    }
    deliver_votes(&mut council, &others, &[own], Prevote, 0, value);
    assert_eq!(vote_of(&council, own, Precommit, 0), None);
    council.unavailable_blocks.clear();
    council.restart(own);
    assert_eq!(vote_of(&council, own, Precommit, 0), Some(Some(value)));
    // The block is durable now, so the validator needs no check to repeat its vote.
    council.unavailable_blocks.push(value);
    council.restart(own);
    deliver_votes(&mut council, &others, &[own], Precommit, 0, value);
    assert_eq!(council.decisions(), [(own, value)].into());
    assert_ne!(first, own);
    assert_no_equivocation(&council);
}

#[test]
fn validator_abstains_after_a_refused_signature() {
    let council = Council::with_powers(tendermint, &[1; 4]);
    let first = proposer_of(&council, 0);
    let mut engine = tendermint(Some(council.address(first)));
    let start = council.initial_state();
    let mut effects = Vec::new();
    engine.step(Tick::default(), Input::Start(start), &mut effects);
    let block = BlockId::new(Hash::new([1; 32]));
    engine.step(
        Tick::default(),
        Input::Built {
            height: HEIGHT,
            block,
        },
        &mut effects,
    );
    let Some(Effect::Sign(statement)) = effects.pop() else {
        unreachable!("it proposes first");
    };
    effects.clear();
    engine.step(Tick::default(), Input::Refused(statement), &mut effects);
    let height = HEIGHT;
    let reason = Abstention::Refused(statement);
    assert_eq!(effects, [Effect::Abstain { height, reason }]);
}

/// Passes an input to an engine, stores its log records, and returns the statements that
/// it requests to sign.
fn apply_input(engine: &mut Tendermint, input: Input, records: &mut Vec<Record>) -> Vec<Statement> {
    let mut effects = Vec::new();
    engine.step(Tick::default(), input, &mut effects);
    let mut wanted = Vec::new();
    for effect in effects {
        match effect {
            Effect::Persist(record) => records.push(record),
            Effect::Sign(statement) => wanted.push(statement),
            _ => {}
        }
    }
    wanted
}

#[test]
fn statement_signed_during_a_replay_is_not_requested_after_the_next_restart() {
    let council = Council::with_powers(tendermint, &[1; 4]);
    let first = proposer_of(&council, 0);
    let own = (first + 1) % 4;
    let block = BlockId::new(Hash::new([1; 32]));
    let mut records = Vec::new();
    let start = |records: &[Record]| {
        Input::Start(Start {
            records: records.to_vec(),
            ..council.initial_state()
        })
    };
    let mut engine = tendermint(Some(council.address(own)));
    apply_input(&mut engine, start(&[]), &mut records);
    let proposal = Message::Proposal(Proposal {
        signed_proposal: council.signed_proposal(first, 0, block, None),
        justification: None,
    });
    let proposal = proposal.verify(GENESIS, &council.validators, &Ed25519);
    apply_input(&mut engine, Input::Message(proposal.unwrap()), &mut records);
    let checked = Input::Checked {
        height: HEIGHT,
        block,
        verdict: Verdict::Valid,
    };
    let wanted = apply_input(&mut engine, checked, &mut records);
    assert_eq!(wanted.len(), 1, "it prevotes");

    // The process ends before it has the signature, and restarts.
    let mut engine = tendermint(Some(council.address(own)));
    assert_eq!(
        apply_input(&mut engine, start(&records.clone()), &mut records),
        wanted
    );
    let statement = wanted[0];
    let signature = council.seats[own].key.sign(&statement.sign_bytes(GENESIS));
    let signed = Input::Signed {
        statement,
        signature,
    };
    apply_input(&mut engine, signed, &mut records);

    // The slashing protection has records of later rounds, and would refuse this
    // statement.
    let mut engine = tendermint(Some(council.address(own)));
    assert_eq!(
        apply_input(&mut engine, start(&records.clone()), &mut records),
        []
    );
}
