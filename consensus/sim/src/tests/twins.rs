//! PBFT and Tendermint with twins: two processes with the same validator key.

use pyralog_kit::scaled;

use super::protocols::{PBFT, TENDERMINT};
use crate::{Coverage, FaultKind, Invariant, Options, Protocol, Seed, Simulation};

/// Runs scripts. Returns the first violation, if any.
fn run_scripts<P: Protocol>(
    protocol: &P,
    validators: usize,
    twins: usize,
    script_count: u64,
) -> Option<crate::Violation> {
    let mut coverage = Coverage::default();
    for seed in 0..script_count {
        let options = Options::twins(validators, twins, Seed::new(seed));
        match Simulation::new(protocol, options).run() {
            Ok(outcome) => coverage.add(&outcome.coverage),
            Err(violation) => return Some(violation),
        }
    }
    assert!(coverage.fault_count(FaultKind::Twins) > 0);
    None
}

fn check_tolerated_twins<P: Protocol>(protocol: &P) {
    for (validators, twins) in [(4, 1), (7, 2)] {
        if let Some(violation) = run_scripts(protocol, validators, twins, scaled(20, 200)) {
            panic!("{violation}");
        }
    }
}

fn check_too_many_twins<P: Protocol>(protocol: &P) {
    for (validators, twins) in [(4, 2), (7, 3)] {
        let violation = run_scripts(protocol, validators, twins, 200);
        let violation = violation.expect("two quorums share no honest validator");
        assert_eq!(violation.invariant, Invariant::Agreement, "{violation}");
        assert!(
            violation
                .replay_command
                .ends_with(&format!(" --twins {twins}"))
        );
    }
}

#[test]
fn pbft_tolerates_less_than_a_third_of_twins() {
    check_tolerated_twins(&PBFT);
}

#[test]
fn pbft_disagrees_with_a_third_of_twins() {
    check_too_many_twins(&PBFT);
}

#[test]
fn tendermint_tolerates_less_than_a_third_of_twins() {
    check_tolerated_twins(&TENDERMINT);
}

#[test]
fn tendermint_disagrees_with_a_third_of_twins() {
    check_too_many_twins(&TENDERMINT);
}
