//! Hand-written schedules of message delivery and timeouts.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod elections;
mod inputs;
mod replication;
mod restarts;

use pyralog_consensus::{Message, Statement};
use pyralog_primitives::finality::FinalityRule;
use pyralog_primitives::{Address, BlockId, DurationMs};
use pyralog_raft_engine::{Raft, Settings};
use pyralog_sim::scripted::Council;

const SETTINGS: Settings = Settings {
    block_interval: DurationMs::new(10_000),
    election_timeout: DurationMs::new(1000),
    resend_interval: DurationMs::new(500),
};

fn raft(own: Option<Address>) -> Raft {
    Raft::new(SETTINGS, own)
}

/// Creates validators with these powers, without starting the height.
fn unstarted(powers: &[u64]) -> Council<Raft> {
    let mut council = Council::with_powers(raft, powers);
    council.rule = FinalityRule::Majority;
    council
}

/// Creates validators of equal power. Validator 0 leads term 0 and has proposed.
fn started(count: usize) -> Council<Raft> {
    let mut council = unstarted(&vec![1; count]);
    council.start();
    council
}

fn is_proposal(message: &Message) -> bool {
    matches!(message, Message::Proposal(_))
}

fn is_leader_vote(message: &Message) -> bool {
    matches!(message, Message::LeaderVote(_))
}

fn lose_all(council: &mut Council<Raft>) {
    council.deliver(|_, _, _| false);
}

/// Returns the block that was built first.
fn first_block(council: &Council<Raft>) -> BlockId {
    council.built_blocks[0].1
}

/// Returns the terms and blocks that a validator has proposed.
fn proposals(council: &Council<Raft>, seat: usize) -> Vec<(u32, BlockId)> {
    let proposal = |statement: &Statement| match statement {
        Statement::Proposal { round, value, .. } => Some((round.get(), *value)),
        _ => None,
    };
    council.seats[seat]
        .signed
        .iter()
        .filter_map(proposal)
        .collect()
}

/// Returns the latest term in which a validator has signed.
fn term(council: &Council<Raft>, seat: usize) -> u32 {
    let last = council.seats[seat].signed.last();
    last.map_or(0, |statement| statement.round().get())
}

#[track_caller]
fn assert_decided(council: &Council<Raft>, seats: &[usize], block: BlockId) {
    let expected = seats.iter().map(|seat| (*seat, block)).collect();
    assert_eq!(council.decisions(), expected);
}
