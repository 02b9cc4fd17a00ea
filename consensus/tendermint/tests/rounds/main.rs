//! Hand-written schedules of message delivery and timeouts.
//!
//! They include the schedules of Malachite's own model of Tendermint, in
//! `specs/consensus/quint/tests` of `circlefin/malachite`, checked by the external
//! behaviour of the engine:
//!
//! | there | here |
//! |---|---|
//! | `consensus/consensusTest`: `DecideNonProposerTest` | `steps::validator_prevotes_precommits_and_decides_in_order` |
//! | `consensus/consensusTest`: `DecideNonProposerAtHeight2Test` | `steps::each_step_timeout_leads_to_a_vote_for_nil` |
//! | `decideForPastRound` | `decisions::validator_in_a_later_round_decides_by_certificate` |
//! | `disagreement` | `decisions::two_faulty_of_four_cause_disagreement` |
//! | `hiddenlock` | `hidden_lock::validator_accepts_a_hidden_lock_by_its_certificate` |
//! | `line26` | `lines::locked_validator_prevotes_no_other_block` |
//! | `line28`, with four and with seven | `lines::locked_validator_prevotes_its_block_again` |
//! | `line32`: `line32InvalidTest` | `lines::quorum_of_prevotes_does_not_make_a_block_valid` |
//! | `line32`: `line32LockedTest` | `lines::later_lock_overrides_an_earlier_quorum` |
//! | `line42` | `lines::late_quorum_sets_the_valid_block_without_a_lock` |
//! | `multi-round`: `AllButOneTest`, `DecideFutureRoundTest` | `decisions::slow_validator_decides_in_a_later_round` |
//! | `multi-round`: `DecideForFutureRoundPrecommitFirstTest` | `decisions::slow_validator_decides_if_precommits_arrive_before_the_proposal` |
//! | `multi-round`: `RoundswitchTest` | `decisions::slow_validator_skips_to_the_round_of_two_others_but_not_of_one` |
//! | `newheightlogic`: `fastProcessesDecidesAtHeight0SlowOneCatchesUpTest` | `decisions::validator_decides_from_late_messages_in_any_order` |
//! | `newheightlogic`: `everyoneIsFastInRound0Test`; `state-machine/statemachineTest`: `DecidingRunTest` | `schedules::validators_decide_the_first_proposal_without_faults` |
//! | `newheightlogic`: `multiHeightRunTest` | `heights::heights_are_decided_in_order` |
//! | `newheightlogic`: `slowProcessAtHeight1Test` | `heights::validator_decides_at_once_from_early_messages` |
//! | `newheightlogic`: `catchUpToHigherRoundTest` | `decisions::slow_validator_catches_up_with_a_running_round` |
//! | `newheightlogic`: `catchUpToHigherRoundAfterHeightChangeTest` | `heights::early_messages_of_a_later_round_start_the_height_there` |
//! | `newheightlogic`: `preloadVotekeeperOnlyTest` | `heights::early_quorum_of_prevotes_leads_to_a_precommit_at_once` |
//! | `state-machine/parameterizedTest`: `oneOneRoundTest`, `multiRoundTest`; `state-machine/statemachineTest`: `TimeoutRunTest` | `steps::rounds_end_if_only_the_proposer_has_its_block` |
//! | `votekeeper/votekeeperTest`, all ten | `thresholds` |
//!
//! Differences and omissions:
//!
//! - `decideForPastRound` also expects evidence in the end. This engine reports none for
//!   a height that a certificate decides, as its docs say.
//! - The models inspect `lockedValue`, `validValue`, the step, and the output of the vote
//!   keeper for each vote. None of these is visible from outside; the tests check votes,
//!   proposals and timers instead. Where two outputs have the same visible effect (a
//!   quorum for an unknown block, and one for different blocks), one test covers both.
//! - `votekeeper/votekeeperModels`, `spells` and the runs of `state-machine` and
//!   `consensus` that pick steps at random are no fixed schedules; the simulator covers
//!   them.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod decisions;
mod fresh;
mod heights;
mod hidden_lock;
mod hostile;
mod lines;
mod locks;
mod restarts;
mod schedules;
mod steps;
mod thresholds;

use pyralog_consensus::{Message, Proposal, Statement, Step, Timer};
use pyralog_primitives::vote::{VoteKind, VotedValue};
use pyralog_primitives::{Address, BlockId, DurationMs, Hash, Round};
use pyralog_sim::scripted::{Council, HEIGHT};
use pyralog_tendermint::{Settings, Tendermint};

fn tendermint(own: Option<Address>) -> Tendermint {
    let settings = Settings {
        block_interval: DurationMs::new(1000),
        propose_timeout: DurationMs::new(3000),
        vote_timeout: DurationMs::new(1000),
        timeout_growth: DurationMs::new(500),
        resend_interval: DurationMs::new(2000),
    };
    Tendermint::new(settings, own)
}

/// Returns the proposer of a round.
fn proposer_of(council: &Council<Tendermint>, round: u32) -> usize {
    council.proposer(HEIGHT, Round::new(round))
}

/// Returns a block that no validator here builds.
fn block(byte: u8) -> BlockId {
    BlockId::new(Hash::new([byte; 32]))
}

/// Delivers votes of the first validators to the second ones, whatever their engines have
/// voted.
fn deliver_votes(
    council: &mut Council<Tendermint>,
    from: &[usize],
    to: &[usize],
    kind: VoteKind,
    round: u32,
    value: impl Into<VotedValue>,
) {
    let value = value.into();
    for to in to {
        for from in from.iter().filter(|from| *from != to) {
            let vote = council.vote(*from, kind, round, value);
            council.deliver_to(*to, Message::Vote(vote));
        }
    }
}

/// Delivers a proposal of a round's proposer to these validators.
fn deliver_proposal(
    council: &mut Council<Tendermint>,
    to: &[usize],
    round: u32,
    value: BlockId,
    valid_round: Option<u32>,
) {
    let from = proposer_of(council, round);
    for to in to.iter().filter(|to| **to != from) {
        let signed = council.signed_proposal(from, round, value, valid_round.map(Round::new));
        let proposal = Proposal {
            signed_proposal: signed,
            justification: None,
        };
        council.deliver_to(*to, Message::Proposal(proposal));
    }
}

/// Returns the vote of a validator; `None` if it did not vote.
fn vote_of(
    council: &Council<Tendermint>,
    seat: usize,
    wanted: VoteKind,
    at: u32,
) -> Option<VotedValue> {
    let mut signed = council.seats[seat].signed.iter();
    signed.find_map(|statement| match *statement {
        Statement::Vote {
            kind, round, value, ..
        } if kind == wanted && round == Round::new(at) => Some(value),
        _ => None,
    })
}

/// Returns the block that a validator proposed in a round, with its valid round.
fn proposal_of(
    council: &Council<Tendermint>,
    seat: usize,
    at: u32,
) -> Option<(BlockId, Option<Round>)> {
    let mut signed = council.seats[seat].signed.iter();
    signed.find_map(|statement| match *statement {
        Statement::Proposal {
            round,
            value,
            valid_round,
            ..
        } if round == Round::new(at) => Some((value, valid_round)),
        _ => None,
    })
}

/// Reports whether a timer of this step runs for a validator.
fn has_timer(council: &Council<Tendermint>, seat: usize, round: u32, step: Step) -> bool {
    let timer = Timer::Step {
        height: HEIGHT,
        round: Round::new(round),
        step,
    };
    council.round_timers(seat).contains(&timer)
}

/// Reports whether a validator has entered a round: it waits for a proposal, or makes
/// one.
fn is_in_round(council: &Council<Tendermint>, seat: usize, round: u32) -> bool {
    has_timer(council, seat, round, Step::Proposal) || proposal_of(council, seat, round).is_some()
}

/// Drops all messages in flight.
fn drop_messages(council: &mut Council<Tendermint>) {
    council.deliver(|_, _, _| false);
}
