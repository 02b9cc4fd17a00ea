//! Full nodes, other heights, other engines and floods of messages.

use pyralog_consensus::{Effect, Engine, Input, Message, Start, Tick, Timer, Verdict};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{BlockId, Hash, Height, Round};
use pyralog_raft_engine::Raft;
use pyralog_sim::scripted::{Council, HEIGHT};

use crate::{assert_decided, first_block, lose_all, raft, started};

const BLOCK: BlockId = BlockId::new(Hash::new([77; 32]));
const NEXT_HEIGHT: Height = Height::new(HEIGHT.get() + 1);

fn step(council: &mut Council<Raft>, seat: usize, input: Input) -> Vec<Effect> {
    let mut effects = Vec::new();
    council.seats[seat]
        .engine
        .step(Tick::default(), input, &mut effects);
    effects
}

#[test]
fn full_node_follows_an_election_without_signing() {
    let mut council = started(5);
    council.seats[4].engine = raft(None);
    let start = Input::Start(council.initial_state());
    assert_eq!(step(&mut council, 4, start), []);
    council.stop(0);
    council.expire_timers([1]);
    council.deliver_all();
    assert_decided(&council, &[1, 2, 3, 4], council.built_blocks[1].1);
    assert!(council.seats[4].records.is_empty());
}

#[test]
fn messages_of_other_engines_are_ignored() {
    let mut council = started(3);
    lose_all(&mut council);
    let mut messages = vec![
        council.proposal(2, 1, BLOCK, Some((Vec::new(), None))),
        Message::Polka(council.prevote_certificate(0, BLOCK, &[0, 1, 2])),
    ];
    for seat in 0..3 {
        messages.extend([
            Message::Vote(council.vote(seat, VoteKind::Prevote, 0, BLOCK)),
            Message::Vote(council.vote(seat, VoteKind::Precommit, 0, None)),
            Message::Vote(council.vote_at(seat, VoteKind::Prevote, NEXT_HEIGHT, 0, BLOCK)),
            Message::ViewChange {
                view_change: council.view_change(seat, 1, None),
                quorum_certificate: None,
            },
        ]);
    }
    for message in messages {
        council.deliver_to(1, message);
    }
    assert_eq!(council.seats[1].engine.message_count(), 0);
    assert!(council.checks.is_empty() && council.decisions().is_empty());
}

#[test]
fn only_the_first_leader_proposes_in_the_first_term() {
    let mut council = started(3);
    council.deliver_to(1, council.proposal(2, 0, BLOCK, None));
    council.deliver_all();
    assert_decided(&council, &[0, 1, 2], first_block(&council));
}

#[test]
fn early_acknowledgements_decide_the_next_height() {
    let mut council = started(3);
    for seat in [0, 2] {
        let ack = council.vote_at(seat, VoteKind::Precommit, NEXT_HEIGHT, 0, BLOCK);
        council.deliver_to(1, Message::Vote(ack));
    }
    council.deliver_all();
    let start = Start {
        height: NEXT_HEIGHT,
        ..council.initial_state()
    };
    council.seats[1].decision = None;
    council.apply_input(1, Input::Start(start));
    assert_eq!(council.decisions()[&1], BLOCK);
}

#[test]
fn late_and_unrequested_inputs_change_nothing() {
    let mut council = started(3);
    let (height, block, verdict) = (HEIGHT, BLOCK, Verdict::Valid);
    let mut inputs = vec![
        Input::Start(council.initial_state()),
        Input::Built { height, block },
        Input::Checked {
            height,
            block,
            verdict,
        },
        Input::Timer(Timer::Round {
            height,
            round: Round::new(1),
        }),
        Input::Refused((&council.vote(1, VoteKind::Precommit, 0, BLOCK)).into()),
    ];
    for input in &inputs {
        assert_eq!(step(&mut council, 0, input.clone()), []);
        assert_eq!(step(&mut council, 1, input.clone()), []);
    }
    council.deliver_all();
    inputs.extend(council.seats[0].timers.keys().copied().map(Input::Timer));
    for input in inputs {
        assert_eq!(step(&mut council, 0, input), []);
    }
}

#[test]
fn memory_is_bounded_under_a_flood() {
    let mut council = started(5);
    for term in 1..100 {
        for seat in 1..5 {
            // Each sender uses terms of its own, so no term has a majority.
            let term = 5 * term + u32::try_from(seat).unwrap();
            council.deliver_to(
                0,
                council.vote_request(seat, term, Some(Round::new(term - 1))),
            );
            council.deliver_to(0, council.proposal(seat, term, BLOCK, None));
            for height in [HEIGHT, NEXT_HEIGHT] {
                let ack = council.vote_at(seat, VoteKind::Precommit, height, term, BLOCK);
                council.deliver_to(0, Message::Vote(ack));
            }
            assert!(council.seats[0].engine.message_count() <= <Raft>::message_count_max(5));
        }
    }
    assert!(council.decisions().is_empty());
}
