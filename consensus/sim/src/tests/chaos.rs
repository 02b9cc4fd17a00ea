//! PBFT, Tendermint and Raft with random faults of all kinds.

use std::ops::Range;

use pyralog_kit::scaled;

use super::protocols::{PBFT, RAFT, TENDERMINT};
use crate::byzantine::Misconduct;
use crate::{Coverage, CoveragePoint, FaultKind, Options, Protocol, Seed, Signatures, Simulation};

/// Runs a range of seeds. Returns their coverage.
fn sweep<P: Protocol>(
    protocol: &P,
    validators: usize,
    signatures: Signatures,
    seeds: Range<u64>,
) -> Coverage {
    let mut coverage = Coverage::default();
    for seed in seeds {
        let options = Options {
            signatures,
            ..Options::chaos(validators, Seed::new(seed))
        };
        let least = options.heights.get();
        match Simulation::new(protocol, options).run_and_shrink() {
            Ok(outcome) => {
                assert!(outcome.height.get() >= least, "seed {seed:#x}");
                coverage.add(&outcome.coverage);
            }
            Err(violation) => panic!("{violation}"),
        }
    }
    coverage
}

/// Asserts that all faults except `elsewhere` had an effect, and all coverage points were reached.
fn assert_all_exercised(coverage: &Coverage, elsewhere: &[FaultKind]) {
    for kind in FaultKind::ALL
        .iter()
        .filter(|kind| !elsewhere.contains(kind))
    {
        assert!(
            coverage.fault_count(*kind) > 0,
            "{kind} never acted:\n{coverage}"
        );
    }
    let is_here = |point: &&CoveragePoint| **point != CoveragePoint::SignedRun;
    for point in CoveragePoint::ALL.iter().filter(is_here) {
        assert!(coverage.point_count(*point) > 0, "no {point}:\n{coverage}");
    }
}

const BY_SCRIPT: &[FaultKind] = &[FaultKind::Twins];
/// Tendermint has no view changes that could hide a prepared block.
const NOT_IN_TENDERMINT: &[FaultKind] = &[FaultKind::Twins, FaultKind::HiddenPreparation];

#[test]
fn pbft_keeps_all_invariants_with_four_validators() {
    let coverage = sweep(&PBFT, 4, Signatures::Hashes, 0..scaled(40, 300));
    assert_all_exercised(&coverage, BY_SCRIPT);
}

#[test]
fn pbft_keeps_all_invariants_with_seven_validators() {
    let coverage = sweep(&PBFT, 7, Signatures::Hashes, 0..scaled(20, 100));
    assert_all_exercised(&coverage, BY_SCRIPT);
}

#[test]
fn tendermint_keeps_all_invariants_with_four_validators() {
    let coverage = sweep(&TENDERMINT, 4, Signatures::Hashes, 0..scaled(40, 300));
    assert_all_exercised(&coverage, NOT_IN_TENDERMINT);
}

#[test]
fn tendermint_keeps_all_invariants_with_seven_validators() {
    let coverage = sweep(&TENDERMINT, 7, Signatures::Hashes, 0..scaled(20, 100));
    assert_all_exercised(&coverage, NOT_IN_TENDERMINT);
}

/// Runs Raft, and asserts that all faults had an effect except the Byzantine ones, which must
/// not occur.
fn check_raft(validators: usize, seeds: Range<u64>) {
    let coverage = sweep(&RAFT, validators, Signatures::Hashes, seeds);
    println!("raft, {validators} validators:\n{coverage}");
    for kind in FaultKind::ALL {
        let mut misconducts = Misconduct::ALL.iter();
        let is_byzantine = BY_SCRIPT.contains(kind) || misconducts.any(|one| one.kind() == *kind);
        assert_eq!(coverage.fault_count(*kind) == 0, is_byzantine, "{kind}");
    }
    let elsewhere = [
        CoveragePoint::SignedRun,
        CoveragePoint::Evidence,
        CoveragePoint::Refused,
    ];
    for point in CoveragePoint::ALL {
        let is_missing = coverage.point_count(*point) == 0;
        assert_eq!(is_missing, elsewhere.contains(point), "{point}");
    }
}

#[test]
fn raft_keeps_all_invariants_with_three_validators() {
    check_raft(3, 0..scaled(40, 300));
}

#[test]
fn raft_keeps_all_invariants_with_five_validators() {
    check_raft(5, 0..scaled(40, 300));
}

#[test]
#[ignore = "takes minutes"]
fn raft_keeps_all_invariants_with_many_seeds() {
    check_raft(3, 0..20_000);
    check_raft(5, 0..20_000);
}

#[test]
fn engines_keep_all_invariants_with_real_signatures() {
    let mut coverage = sweep(&PBFT, 4, Signatures::Ed25519, 0..10);
    coverage.add(&sweep(&TENDERMINT, 4, Signatures::Ed25519, 0..10));
    coverage.add(&sweep(&RAFT, 3, Signatures::Ed25519, 0..10));
    assert_eq!(coverage.point_count(CoveragePoint::SignedRun), 30);
    assert!(
        coverage.point_count(CoveragePoint::Refused) > 0,
        "{coverage}"
    );
}

#[test]
fn engines_keep_all_invariants_with_any_number_of_validators() {
    for validators in [1, 2, 3, 5, 10, 13] {
        sweep(&PBFT, validators, Signatures::Hashes, 0..scaled(1, 5));
        sweep(&TENDERMINT, validators, Signatures::Hashes, 0..scaled(1, 5));
        sweep(&RAFT, validators, Signatures::Hashes, 0..scaled(1, 5));
    }
}
