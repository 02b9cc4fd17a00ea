//! Schedules that are known to block Istanbul BFT for ever, because validators lock on
//! different blocks and no rule unlocks them. PBFT carries proofs instead of locks, so it
//! must decide in each of them.
//!
//! The first is `quorum` issue 305; the others are cases 1 and 2 of chapter 7.1 of
//! "Correctness Analysis of Istanbul Byzantine Fault Tolerance" (arXiv 1901.07160), for
//! the thresholds of this engine.

use pyralog_consensus::Message;
use pyralog_primitives::vote::VoteKind;

use pyralog_pbft::Pbft;
use pyralog_sim::scripted::Council;

use crate::pbft;

/// Runs a round in which only `preparers` receive the prevotes, all precommits are lost,
/// and so are the view changes of `unheard`.
fn run_split_round(council: &mut Council<Pbft>, preparers: &[usize], unheard: &[usize]) {
    council.deliver(|from, to, message| match message {
        Message::Proposal(_) => true,
        Message::ViewChange { .. } => !unheard.contains(&from),
        Message::Vote(vote) => vote.kind == VoteKind::Prevote && preparers.contains(&to),
        Message::Polka(_) | Message::RoundCertificate(_) | Message::LeaderVote(_) => false,
    });
    council.expire_all_timers();
}

#[test]
fn two_locks_and_a_crash() {
    let mut council = Council::new(pbft, 4);
    run_split_round(&mut council, &[3], &[]);
    run_split_round(&mut council, &[2], &[3]);
    assert_eq!(
        (council.prepared_in(0), council.prepared_in(1)),
        (vec![3], vec![2])
    );
    council.stop(0);
    council.run_until_decided(4);
}

#[test]
fn two_against_two_of_five_with_one_faulty() {
    let mut council = Council::new(pbft, 5);
    run_split_round(&mut council, &[4], &[]);
    run_split_round(&mut council, &[2, 3], &[4]);
    assert_eq!(
        (council.prepared_in(0), council.prepared_in(1)),
        (vec![4], vec![2, 3])
    );
    council.stop(1);
    council.run_until_decided(4);
}

#[test]
fn three_groups_of_six_with_one_faulty() {
    let mut council = Council::new(pbft, 6);
    run_split_round(&mut council, &[5], &[]);
    run_split_round(&mut council, &[4], &[5]);
    // The view changes of the last round must come from all but one validator, so the
    // third proposal is either the second one again or a new block: both are allowed.
    run_split_round(&mut council, &[3], &[4]);
    assert_eq!(council.prepared_in(0), [5]);
    assert_eq!(council.prepared_in(1), [4]);
    council.stop(2);
    council.run_until_decided(4);
}

#[test]
fn locked_validator_stops_and_another_was_never_up() {
    // Of seven validators, one prepares and stops for good; another was never up.
    let mut council = Council::with_powers(pbft, &[1; 7]);
    council.stop(6);
    council.start();
    run_split_round(&mut council, &[5], &[]);
    assert_eq!(council.prepared_in(0), [5]);
    council.stop(5);
    council.run_until_decided(4);
}
