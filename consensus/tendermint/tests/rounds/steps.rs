//! The steps of a round, and the events that end them.

use pyralog_consensus::{Message, Step};
use pyralog_primitives::vote::VoteKind::{Precommit, Prevote};
use pyralog_sim::scripted::Council;

use crate::{
    block, deliver_proposal, deliver_votes, drop_messages, has_timer, is_in_round, proposal_of,
    proposer_of, tendermint, vote_of,
};

#[test]
fn validator_prevotes_precommits_and_decides_in_order() {
    let mut council = Council::new(tendermint, 4);
    drop_messages(&mut council);
    let first = proposer_of(&council, 0);
    let value = council.built_blocks[0].1;
    let own = (first + 1) % 4;
    let others: Vec<usize> = (0..4).filter(|at| *at != own).collect();
    assert!(has_timer(&council, own, 0, Step::Proposal));
    assert_eq!(vote_of(&council, own, Prevote, 0), None);
    deliver_proposal(&mut council, &[own], 0, value, None);
    assert_eq!(vote_of(&council, own, Prevote, 0), Some(Some(value)));
    deliver_votes(&mut council, &others[..1], &[own], Prevote, 0, value);
    assert_eq!(vote_of(&council, own, Precommit, 0), None, "two of four");
    deliver_votes(&mut council, &others, &[own], Prevote, 0, value);
    assert_eq!(vote_of(&council, own, Precommit, 0), Some(Some(value)));
    deliver_votes(&mut council, &others[..1], &[own], Precommit, 0, value);
    assert_eq!(council.decisions().get(&own), None, "two of four");
    deliver_votes(&mut council, &others, &[own], Precommit, 0, value);
    assert_eq!(council.decisions().get(&own), Some(&value));
}

#[test]
fn each_step_timeout_leads_to_a_vote_for_nil() {
    let mut council = Council::new(tendermint, 4);
    drop_messages(&mut council);
    let own = proposer_of(&council, 0);
    let others: Vec<usize> = (0..4).filter(|at| *at != own).collect();
    let value = council.built_blocks[0].1;
    // The validator proposes and prevotes; the others receive nothing.
    assert_eq!(proposal_of(&council, own, 0), Some((value, None)));
    assert_eq!(vote_of(&council, own, Prevote, 0), Some(Some(value)));
    deliver_votes(&mut council, &others[..1], &[own], Prevote, 0, None);
    assert!(!has_timer(&council, own, 0, Step::Prevote), "two of four");
    deliver_votes(&mut council, &others[1..2], &[own], Prevote, 0, None);
    assert!(has_timer(&council, own, 0, Step::Prevote));
    assert_eq!(vote_of(&council, own, Precommit, 0), None);
    council.expire_timers([own]);
    assert_eq!(vote_of(&council, own, Precommit, 0), Some(None));
    deliver_votes(&mut council, &others[..2], &[own], Precommit, 0, None);
    assert!(has_timer(&council, own, 0, Step::Precommit));
    council.expire_timers([own]);
    // In the next round no proposal arrives. A quorum of prevotes for nil ends the step
    // at once.
    assert!(has_timer(&council, own, 1, Step::Proposal));
    council.expire_timers([own]);
    assert_eq!(vote_of(&council, own, Prevote, 1), Some(None));
    deliver_votes(&mut council, &others[..2], &[own], Prevote, 1, None);
    assert_eq!(vote_of(&council, own, Precommit, 1), Some(None));
    deliver_votes(&mut council, &others[..2], &[own], Precommit, 1, None);
    assert!(has_timer(&council, own, 1, Step::Precommit));
    council.expire_timers([own]);
    // In the round after that, the block is invalid.
    assert!(has_timer(&council, own, 2, Step::Proposal));
    council.invalid_blocks.push(block(99));
    deliver_proposal(&mut council, &[own], 2, block(99), None);
    assert_eq!(vote_of(&council, own, Prevote, 2), Some(None));
}

#[test]
fn rounds_end_if_only_the_proposer_has_its_block() {
    let mut council = Council::new(tendermint, 4);
    for round in 0..4 {
        let first = proposer_of(&council, round);
        for at in 0..4 {
            assert!(is_in_round(&council, at, round), "{at} in {round}");
        }
        let (value, valid_round) = proposal_of(&council, first, round).unwrap();
        assert_eq!(valid_round, None);
        // The others wait for a proposal. Then, with a quorum of prevotes for nil, all
        // wait for more precommits.
        for _ in 0..2 {
            council.deliver(|_, _, message| matches!(message, Message::Vote(_)));
            council.expire_all_timers();
        }
        for at in 0..4 {
            let expected = (at == first).then_some(value);
            assert_eq!(vote_of(&council, at, Prevote, round), Some(expected));
            assert_eq!(vote_of(&council, at, Precommit, round), Some(None));
        }
    }
    assert_eq!(
        council.built_blocks.len(),
        5,
        "each proposer builds its own"
    );
    assert!(council.decisions().is_empty());
}
