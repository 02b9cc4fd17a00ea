//! Election timeouts and leader votes.

use pyralog_consensus::{Input, Start, Timer};
use pyralog_primitives::Round;
use pyralog_raft_engine::Raft;
use pyralog_sim::scripted::{Council, HEIGHT};

use crate::{
    SETTINGS, assert_decided, first_block, is_leader_vote, is_proposal, lose_all, proposals,
    started, term, unstarted,
};

const FIRST_TIMER: Timer = Timer::Round {
    height: HEIGHT,
    round: Round::FIRST,
};

/// Creates three validators without pending transactions.
fn idle() -> Council<Raft> {
    let mut council = unstarted(&[1, 1, 1]);
    let start = Start {
        has_pending_transactions: false,
        ..council.initial_state()
    };
    for seat in 0..3 {
        council.apply_input(seat, Input::Start(start.clone()));
    }
    council
}

#[test]
fn idle_leader_proposes_after_the_block_interval() {
    let mut council = idle();
    let timer = Timer::EmptyBlock { height: HEIGHT };
    assert_eq!(council.seats[0].timers[&timer], SETTINGS.block_interval);
    assert!(council.built_blocks.is_empty());
    council.apply_input(0, Input::Timer(timer));
    council.apply_input(0, Input::TransactionPending);
    council.deliver_all();
    assert_eq!(council.built_blocks.len(), 1);
    assert_decided(&council, &[0, 1, 2], first_block(&council));
}

#[test]
fn first_pending_transaction_shortens_the_wait_for_the_leader() {
    let mut council = idle();
    let idle_millis = council.seats[1].timers[&FIRST_TIMER].get();
    council.apply_input(1, Input::TransactionPending);
    let millis = council.seats[1].timers.remove(&FIRST_TIMER).unwrap().get();
    assert_eq!(idle_millis, millis + SETTINGS.block_interval.get());
    let least = SETTINGS.election_timeout.get();
    assert!((least..2 * least).contains(&millis), "{millis}");
    // Later transactions do not postpone the election.
    council.apply_input(1, Input::TransactionPending);
    assert!(council.round_timers(1).is_empty());
}

#[test]
fn followers_replace_a_crashed_leader() {
    let mut council = started(3);
    council.stop(0);
    council.expire_timers([2]);
    council.deliver_all();
    let (builder, block) = council.built_blocks[1];
    assert_eq!(builder, 2);
    assert_decided(&council, &[1, 2], block);
}

#[test]
fn split_vote_is_resolved_in_the_next_term() {
    let mut council = started(5);
    council.stop(0);
    council.expire_timers([1, 2]);
    // Both requests reach both voters, in different order.
    council.deliver(|from, to, _| to == from + 2);
    council.resend();
    council.deliver_all();
    assert!((1..5).all(|seat| council.seats[seat].signed.len() == 1));
    council.expire_timers([3]);
    council.deliver_all();
    let block = council.built_blocks[1].1;
    assert_eq!(proposals(&council, 3), [(2, block)]);
    assert_decided(&council, &[1, 2, 3, 4], block);
}

#[test]
fn candidate_without_the_committed_block_is_not_elected() {
    let mut council = started(3);
    council.deliver(|_, to, message| to == 1 && is_proposal(message));
    council.stop(0);
    council.expire_timers([2]);
    council.deliver(|_, _, message| is_leader_vote(message));
    assert_eq!((term(&council, 1), term(&council, 2)), (0, 1));
    // The voter skips the term of the refused candidate.
    council.expire_timers([1]);
    council.deliver_all();
    let block = first_block(&council);
    assert_eq!(proposals(&council, 1), [(2, block)]);
    assert_decided(&council, &[1, 2], block);
}

#[test]
fn refused_request_does_not_disturb_the_voter() {
    let mut council = started(5);
    council.deliver(|_, to, message| to <= 2 && is_proposal(message));
    council.seats[1].timers.clear();
    for term in 1..100 {
        council.deliver_to(1, council.vote_request(4, term, None));
    }
    assert!(council.round_timers(1).is_empty());
    council.resend();
    council.deliver(|from, to, _| from.max(to) <= 2);
    assert_decided(&council, &[0, 1, 2], first_block(&council));
}

#[test]
fn partitioned_minority_does_not_run_ahead() {
    let mut council = started(5);
    council.deliver(|_, to, message| to <= 2 && is_proposal(message));
    for turn in 0..100 {
        council.expire_timers([3 + turn % 2]);
        council.resend();
        council.deliver(|from, to, _| from.min(to) >= 3);
    }
    assert_eq!((term(&council, 3), term(&council, 4)), (1, 1));
    // The minority returns, and its votes are needed.
    council.stop(0);
    council.stop(1);
    council.resend();
    council.deliver_all();
    council.expire_timers([2]);
    council.deliver_all();
    assert_decided(&council, &[2, 3, 4], first_block(&council));
}

#[test]
fn isolated_candidates_continue_when_the_links_return() {
    let mut council = started(3);
    council.stop(0);
    for _ in 0..10 {
        council.expire_all_timers();
        lose_all(&mut council);
    }
    council.resend();
    council.deliver_all();
    council.expire_timers([1]);
    council.deliver_all();
    let block = council.built_blocks[1].1;
    assert_eq!(proposals(&council, 1), [(2, block)]);
    assert_decided(&council, &[1, 2], block);
}

#[test]
fn last_term_does_not_overflow() {
    let mut council = started(3);
    lose_all(&mut council);
    council.deliver_to(1, council.vote_request(2, u32::MAX, None));
    council.expire_timers([1]);
    assert_eq!(council.seats[1].signed.len(), 1);
}
