//! Proposals, acknowledgements and commits.

use pyralog_consensus::{FreshProposal, Input, Message, Timer};
use pyralog_primitives::vote::VoteKind;
use pyralog_primitives::{Round, SecretKey};
use pyralog_raft_engine::Raft;
use pyralog_sim::scripted::{Council, HEIGHT, is_vote};

use crate::{
    assert_decided, first_block, is_leader_vote, is_proposal, proposals, started, term, unstarted,
};

fn is_ack(message: &Message) -> bool {
    is_vote(message, VoteKind::Precommit)
}

#[test]
fn majority_commits_without_an_election() {
    let mut council = started(5);
    council.stop(3);
    council.stop(4);
    council.deliver_all();
    assert_decided(&council, &[0, 1, 2], first_block(&council));
    assert_eq!(council.seats[1].signed.len(), 1);
}

#[test]
fn half_of_the_power_does_not_commit() {
    let mut council = unstarted(&[1, 1, 1, 3]);
    council.parent_proposer = Some(council.address(0));
    council.start();
    council.deliver(|_, to, _| to != 3);
    assert!(council.decisions().is_empty());
    council.resend();
    council.deliver(|from, to, _| from + to == 3 && from.min(to) == 0);
    assert_decided(&council, &[0, 3], first_block(&council));
}

#[test]
fn proposer_of_the_parent_leads_the_first_term() {
    let mut council = unstarted(&[1, 1, 1]);
    council.parent_proposer = Some(council.address(2));
    council.start();
    council.deliver_all();
    assert_eq!(council.built_blocks, [(2, first_block(&council))]);
    assert_decided(&council, &[0, 1, 2], first_block(&council));
}

#[test]
fn rotation_replaces_a_leader_that_has_left_the_set() {
    let mut council = unstarted(&[1, 1, 1]);
    council.parent_proposer = Some(SecretKey::from_seed(&[99; 32]).public_key().address());
    council.start();
    let leader = council.proposer(HEIGHT, Round::FIRST);
    assert_eq!(council.built_blocks, [(leader, first_block(&council))]);
}

#[test]
fn follower_acknowledges_only_a_valid_block() {
    for is_invalid in [true, false] {
        let mut council = started(3);
        let block = first_block(&council);
        if is_invalid {
            council.invalid_blocks.push(block);
        } else {
            council.unavailable_blocks.push(block);
        }
        council.deliver_all();
        assert!(council.seats[1].signed.is_empty() && council.decisions().is_empty());
        council.expire_timers([1]);
        council.deliver_all();
        assert_decided(&council, &[0, 1, 2], council.built_blocks[1].1);
    }
}

#[test]
fn entry_of_an_earlier_term_is_checked_without_the_fresh_conditions() {
    let mut council = started(3);
    council.fresh_proposal_rejecters = vec![1, 2];
    council.deliver_all();
    assert!(council.decisions().is_empty());
    council.expire_timers([0]);
    council.deliver_all();
    let block = first_block(&council);
    assert_decided(&council, &[0, 1, 2], block);
    let fresh = FreshProposal {
        round: Round::FIRST,
        proposer: council.address(0),
    };
    council.checks.retain(|(seat, ..)| *seat == 1);
    assert_eq!(council.checks, [(1, block, Some(fresh)), (1, block, None)]);
}

#[test]
fn follower_rejects_the_proposal_of_a_deposed_leader() {
    let mut council = started(3);
    council.expire_timers([1]);
    council.deliver(|_, to, message| to != 0 && is_leader_vote(message));
    council.apply_input(0, Input::Timer(Timer::Resend { height: HEIGHT }));
    council.deliver_all();
    assert!(council.checks.is_empty() && council.decisions().is_empty());
}

/// Runs steps (a) to (c) of figure 8 of the paper; S1 to S5 are validators 0 to 4. In the
/// end S1 leads term 2, and its proposal has reached `followers`.
fn figure_8(followers: &[usize]) -> Council<Raft> {
    // (a) S1 replicates its block to S2 only.
    let mut council = started(5);
    council.deliver(|_, to, message| to == 1 && is_proposal(message));
    // (b) S3 and S4 elect S5, whose block reaches no other validator.
    council.expire_timers([4]);
    council.deliver(|_, _, message| is_leader_vote(message));
    assert_eq!(proposals(&council, 4), [(1, council.built_blocks[1].1)]);
    // (c) S1 restarts, is elected, and continues to replicate its block.
    council.restart(0);
    council.resend();
    council.deliver(|_, _, message| is_leader_vote(message));
    council.expire_timers([0]);
    council.deliver(|_, to, message| {
        let is_replicated = is_proposal(message) && followers.contains(&to);
        is_replicated || (is_leader_vote(message) && to != 3) || (is_ack(message) && to == 0)
    });
    let block = first_block(&council);
    assert_eq!(proposals(&council, 0).last(), Some(&(2, block)));
    // The acknowledgement of S2 from term 0 arrives late.
    let late = council.vote(1, VoteKind::Precommit, 0, block);
    council.deliver_to(0, Message::Vote(late));
    council
}

#[test]
fn figure_8_block_on_a_majority_from_different_terms_is_overwritten() {
    // S1, S2 and S3 have the block, but S2 only from term 0.
    let mut council = figure_8(&[2]);
    assert!(council.decisions().is_empty());
    // (d) S1 crashes, and S2 and S4 elect S5.
    council.stop(0);
    council.expire_timers([4]);
    council.deliver_all();
    assert_decided(&council, &[1, 2, 3, 4], council.built_blocks[1].1);
}

#[test]
fn figure_8_block_on_a_majority_from_one_term_survives() {
    // (e) S1 commits the block in its own term, and crashes before others learn of it.
    let mut council = figure_8(&[1, 2]);
    let block = first_block(&council);
    assert_decided(&council, &[0], block);
    council.stop(0);
    council.expire_timers([4]);
    council.deliver_all();
    assert_eq!((term(&council, 4), proposals(&council, 4).len()), (3, 1));
    council.expire_timers([1]);
    council.deliver_all();
    assert_decided(&council, &[0, 1, 2, 3, 4], block);
}
