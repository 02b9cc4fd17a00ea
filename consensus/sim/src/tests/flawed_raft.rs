//! Intentional bugs in Raft and its driver, each of which the simulator must find.

use std::marker::PhantomData;

use pyralog_primitives::validators::ValidatorSet;
use pyralog_primitives::{Round, VotingPower};
use pyralog_raft_engine::{Entry, PaperRules, Rules};

use super::protocols::{RAFT, RaftProtocol};
use crate::bugs::DriverBugs;
use crate::{Invariant, Options, Protocol, Seed, Simulation};

/// Number of seeds within which each bug must be found.
const SEED_COUNT: u64 = 300;

/// Asserts that the first violation with three validators is one of the expected ones.
fn assert_found<P: Protocol>(protocol: &P, bugs: DriverBugs, expected: &[Invariant]) {
    let mut found = (0..SEED_COUNT).filter_map(|seed| {
        let options = Options::chaos(3, Seed::new(seed));
        Simulation::new(protocol, options)
            .with_bugs(bugs)
            .run()
            .err()
    });
    let violation = found.next().expect("the simulator finds the bug");
    println!("{}: {}", violation.invariant, violation.replay_command);
    assert!(expected.contains(&violation.invariant), "{violation}");
}

fn assert_rules_found<R: Rules>(expected: &[Invariant]) {
    let protocol = RaftProtocol::<R>(PhantomData);
    assert_found(&protocol, DriverBugs::default(), expected);
}

#[test]
fn vote_for_a_stale_candidate_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn is_up_to_date(_: Option<Round>, _: Option<Round>) -> bool {
            true
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Agreement]);
}

#[test]
fn restriction_that_ignores_the_term_of_the_entry_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn is_up_to_date(candidate: Option<Round>, voter: Option<Round>) -> bool {
            candidate.is_some() || voter.is_none()
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Agreement]);
}

#[test]
fn second_vote_in_a_term_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn can_vote(requested: Round, current: Round) -> bool {
            requested >= current
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Equivocation, Invariant::Refusal]);
}

#[test]
fn election_without_a_majority_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn is_elected(_: &ValidatorSet, _: VotingPower) -> bool {
            true
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Agreement]);
}

#[test]
fn commit_without_a_majority_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn is_committed(validators: &ValidatorSet, power: VotingPower) -> bool {
            PaperRules::is_committed(validators, VotingPower::new(power.get() + 1))
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Certificate]);
}

#[test]
fn commit_that_needs_a_supermajority_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn is_committed(validators: &ValidatorSet, power: VotingPower) -> bool {
            validators.is_quorum(power)
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Liveness]);
}

#[test]
fn leader_that_replaces_its_entry_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn required_proposal(_: Option<Entry>) -> Option<Entry> {
            None
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Agreement]);
}

#[test]
fn entry_lost_in_a_restart_is_found() {
    struct Bug;
    impl Rules for Bug {
        fn restored_entry(_: Entry) -> Option<Entry> {
            None
        }
    }
    assert_rules_found::<Bug>(&[Invariant::Agreement]);
}

#[test]
fn message_sent_before_it_is_durable_is_found() {
    let bugs = DriverBugs {
        sends_early: true,
        ..DriverBugs::default()
    };
    assert_found(&RAFT, bugs, &[Invariant::Durability]);
}

#[test]
fn ignored_log_is_found() {
    let bugs = DriverBugs {
        ignores_log: true,
        ..DriverBugs::default()
    };
    assert_found(&RAFT, bugs, &[Invariant::Equivocation, Invariant::Refusal]);
}
