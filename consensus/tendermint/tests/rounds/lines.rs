//! The lines of the paper that lock and unlock a validator.

use pyralog_consensus::Step;
use pyralog_primitives::vote::VoteKind::{Precommit, Prevote};
use pyralog_primitives::{BlockId, Round};
use pyralog_sim::scripted::Council;
use pyralog_tendermint::Tendermint;

use crate::{
    block, deliver_proposal, deliver_votes, drop_messages, has_timer, is_in_round, proposal_of,
    proposer_of, tendermint, vote_of,
};

/// Creates this many validators, of which the faulty ones send nothing by themselves.
fn with_faulty(count: u8, faulty: &[usize]) -> (Council<Tendermint>, Vec<usize>) {
    let mut council = Council::with_powers(tendermint, &vec![1; usize::from(count)]);
    for at in faulty {
        council.stop(*at);
    }
    council.start();
    drop_messages(&mut council);
    let honest = (0..usize::from(count)).filter(|at| !faulty.contains(at));
    (council, honest.collect())
}

/// Returns the proposers of the first rounds, for this many validators.
fn first_proposers<const COUNT: usize>(count: u8) -> [usize; COUNT] {
    let council = Council::with_powers(tendermint, &vec![1; usize::from(count)]);
    std::array::from_fn(|round| proposer_of(&council, u32::try_from(round).unwrap()))
}

/// All honest validators lock the block of the first round. They receive just enough
/// precommits, including those of the faulty validators for nil, to enter the next round.
fn lock_all(council: &mut Council<Tendermint>, honest: &[usize], faulty: &[usize]) -> BlockId {
    let value = council.built_blocks[0].1;
    deliver_proposal(council, honest, 0, value, None);
    deliver_votes(council, honest, honest, Prevote, 0, value);
    for at in honest {
        assert_eq!(vote_of(council, *at, Precommit, 0), Some(Some(value)));
    }
    deliver_votes(council, faulty, honest, Precommit, 0, None);
    for at in honest {
        let others: Vec<usize> = honest.iter().copied().filter(|other| other != at).collect();
        let some = &others[..honest.len() - 1 - faulty.len()];
        deliver_votes(council, some, &[*at], Precommit, 0, value);
        assert!(has_timer(council, *at, 0, Step::Precommit));
    }
    council.expire_timers(honest.iter().copied());
    drop_messages(council);
    for at in honest {
        assert!(is_in_round(council, *at, 1));
    }
    value
}

#[test]
fn locked_validator_prevotes_no_other_block() {
    let [_, second] = first_proposers(4);
    let (mut council, honest) = with_faulty(4, &[second]);
    lock_all(&mut council, &honest, &[second]);
    deliver_proposal(&mut council, &honest, 1, block(99), None);
    for at in honest {
        assert_eq!(vote_of(&council, at, Prevote, 1), Some(None));
    }
}

#[test]
fn locked_validator_prevotes_its_block_again() {
    let [_, _, third, _] = first_proposers(4);
    let [first, second, other, another, ..] = first_proposers::<7>(7);
    assert!(![other, another].contains(&first) && ![other, another].contains(&second));
    for (count, faulty) in [(4, vec![third]), (7, vec![other, another])] {
        let (mut council, honest) = with_faulty(count, &faulty);
        let value = lock_all(&mut council, &honest, &faulty);
        let second = proposer_of(&council, 1);
        let again = (value, Some(Round::FIRST));
        assert_eq!(proposal_of(&council, second, 1), Some(again));
        deliver_proposal(&mut council, &honest, 1, value, Some(0));
        for at in honest {
            assert_eq!(vote_of(&council, at, Prevote, 1), Some(Some(value)));
        }
    }
}

#[test]
fn quorum_of_prevotes_does_not_make_a_block_valid() {
    // All but one validator are faulty, and that one does not propose in the first two
    // rounds.
    let [first, second, slow, own] = first_proposers(4);
    let (mut council, _) = with_faulty(4, &[first, second, slow]);
    council.invalid_blocks.push(block(99));
    council.expire_timers([own]);
    assert_eq!(vote_of(&council, own, Prevote, 0), Some(None));
    deliver_votes(
        &mut council,
        &[first, second],
        &[own],
        Prevote,
        0,
        block(99),
    );
    deliver_votes(
        &mut council,
        &[first, second, slow],
        &[own],
        Precommit,
        0,
        None,
    );
    assert!(has_timer(&council, own, 0, Step::Precommit));
    council.expire_timers([own]);
    // The last prevote of the quorum arrives late, then the proposal that refers to it.
    deliver_votes(&mut council, &[slow], &[own], Prevote, 0, block(99));
    assert_eq!(vote_of(&council, own, Prevote, 1), None);
    deliver_proposal(&mut council, &[own], 1, block(99), Some(0));
    assert_eq!(vote_of(&council, own, Prevote, 1), Some(None));
}

#[test]
fn later_lock_overrides_an_earlier_quorum() {
    let [first, second, third, slow] = first_proposers(4);
    let (mut council, honest) = with_faulty(4, &[slow]);
    let two = [first, second];
    let value = council.built_blocks[0].1;
    deliver_proposal(&mut council, &honest, 0, value, None);
    // In the first round, only the third proposer sees a quorum and locks.
    deliver_votes(&mut council, &honest, &[third], Prevote, 0, value);
    assert_eq!(vote_of(&council, third, Precommit, 0), Some(Some(value)));
    deliver_votes(&mut council, &[slow], &two, Prevote, 0, None);
    deliver_votes(&mut council, &two, &two, Prevote, 0, value);
    council.expire_timers(two);
    deliver_votes(&mut council, &[third], &two, Precommit, 0, value);
    deliver_votes(&mut council, &two, &honest, Precommit, 0, None);
    council.expire_timers(honest.iter().copied());
    drop_messages(&mut council);
    // In the second round, the other two lock another block.
    let (other, valid_round) = proposal_of(&council, second, 1).unwrap();
    assert_eq!(valid_round, None);
    deliver_proposal(&mut council, &honest, 1, other, None);
    assert_eq!(vote_of(&council, third, Prevote, 1), Some(None));
    deliver_votes(&mut council, &[slow], &two, Prevote, 1, other);
    deliver_votes(&mut council, &two, &two, Prevote, 1, other);
    deliver_votes(&mut council, &[slow], &honest, Precommit, 1, None);
    deliver_votes(&mut council, &two, &honest, Precommit, 1, other);
    for at in two {
        assert_eq!(vote_of(&council, at, Precommit, 1), Some(Some(other)));
    }
    // They receive the quorum of the first round, and the third proposer refers to it in
    // its proposal.
    let polka = council.prevote_certificate(0, value, &honest);
    for at in two {
        council.deliver_to(at, pyralog_consensus::Message::Polka(polka.clone()));
    }
    council.expire_timers(honest.iter().copied());
    let again = (value, Some(Round::FIRST));
    assert_eq!(proposal_of(&council, third, 2), Some(again));
    deliver_proposal(&mut council, &two, 2, value, Some(0));
    for at in two {
        assert_eq!(vote_of(&council, at, Prevote, 2), Some(None));
    }
    assert_eq!(vote_of(&council, third, Prevote, 2), Some(Some(value)));
}

/// Returns a validator that saw no proposal, then a quorum of prevotes, and the proposal
/// only after it had precommitted nil.
fn with_late_proposal(own: usize) -> (Council<Tendermint>, BlockId) {
    let (mut council, all) = with_faulty(4, &[]);
    let others: Vec<usize> = all.into_iter().filter(|at| *at != own).collect();
    let value = council.built_blocks[0].1;
    council.expire_timers([own]);
    assert_eq!(vote_of(&council, own, Prevote, 0), Some(None));
    deliver_votes(&mut council, &others, &[own], Prevote, 0, value);
    assert!(has_timer(&council, own, 0, Step::Prevote));
    council.expire_timers([own]);
    assert_eq!(vote_of(&council, own, Precommit, 0), Some(None));
    deliver_proposal(&mut council, &[own], 0, value, None);
    deliver_votes(&mut council, &others[..2], &[own], Precommit, 0, None);
    council.expire_timers([own]);
    assert!(is_in_round(&council, own, 1));
    (council, value)
}

#[test]
fn late_quorum_sets_the_valid_block_without_a_lock() {
    let [_, second, third, _] = first_proposers(4);
    let (council, value) = with_late_proposal(second);
    let again = (value, Some(Round::FIRST));
    assert_eq!(proposal_of(&council, second, 1), Some(again));
    let (mut council, _) = with_late_proposal(third);
    deliver_proposal(&mut council, &[third], 1, block(99), None);
    assert_eq!(vote_of(&council, third, Prevote, 1), Some(Some(block(99))));
}
