//! PBFT, Tendermint and Raft with random faults of all kinds.

use pyralog_kit::scaled;
use pyralog_seeds::{check_seeds, replayed_seed};

use super::protocols::{PBFT, RAFT, TENDERMINT};
use crate::byzantine::Misconduct;
use crate::{Coverage, CoveragePoint, FaultKind, Options, Protocol, Signatures, Simulation};

/// Runs `count` seeds. Returns their coverage.
fn sweep<P: Protocol + Sync>(
    protocol: &P,
    validators: usize,
    signatures: Signatures,
    count: u64,
) -> Coverage {
    let run = |seed| {
        let options = Options {
            signatures,
            ..Options::chaos(validators, seed)
        };
        let least = options.heights.get();
        let outcome = Simulation::new(protocol, options)
            .run_and_shrink()
            .unwrap_or_else(|violation| panic!("{violation}"));
        assert!(outcome.height.get() >= least);
        outcome.coverage
    };
    check_seeds(count, run, |total: &mut Coverage, one| total.add(&one))
}

/// Asserts that all faults except `elsewhere` had an effect, and all coverage points were reached.
fn assert_all_exercised(coverage: &Coverage, elsewhere: &[FaultKind]) {
    if replayed_seed().is_some() {
        return;
    }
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
    let coverage = sweep(&PBFT, 4, Signatures::Hashes, scaled(40, 300));
    assert_all_exercised(&coverage, BY_SCRIPT);
}

#[test]
fn pbft_keeps_all_invariants_with_seven_validators() {
    let coverage = sweep(&PBFT, 7, Signatures::Hashes, scaled(20, 100));
    assert_all_exercised(&coverage, BY_SCRIPT);
}

#[test]
fn tendermint_keeps_all_invariants_with_four_validators() {
    let coverage = sweep(&TENDERMINT, 4, Signatures::Hashes, scaled(40, 300));
    assert_all_exercised(&coverage, NOT_IN_TENDERMINT);
}

#[test]
fn tendermint_keeps_all_invariants_with_seven_validators() {
    let coverage = sweep(&TENDERMINT, 7, Signatures::Hashes, scaled(20, 100));
    assert_all_exercised(&coverage, NOT_IN_TENDERMINT);
}

/// Runs Raft, and asserts that all faults had an effect except the Byzantine ones, which must
/// not occur.
fn check_raft(validators: usize, count: u64) {
    let coverage = sweep(&RAFT, validators, Signatures::Hashes, count);
    println!("raft, {validators} validators:\n{coverage}");
    if replayed_seed().is_some() {
        return;
    }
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
    check_raft(3, scaled(40, 300));
}

#[test]
fn raft_keeps_all_invariants_with_five_validators() {
    check_raft(5, scaled(40, 300));
}

#[test]
#[ignore = "takes minutes"]
fn raft_keeps_all_invariants_with_many_seeds() {
    check_raft(3, 20_000);
    check_raft(5, 20_000);
}

#[test]
fn engines_keep_all_invariants_with_real_signatures() {
    let mut coverage = sweep(&PBFT, 4, Signatures::Ed25519, 10);
    coverage.add(&sweep(&TENDERMINT, 4, Signatures::Ed25519, 10));
    coverage.add(&sweep(&RAFT, 3, Signatures::Ed25519, 10));
    if replayed_seed().is_some() {
        return;
    }
    assert_eq!(coverage.point_count(CoveragePoint::SignedRun), 30);
    assert!(
        coverage.point_count(CoveragePoint::Refused) > 0,
        "{coverage}"
    );
}

#[test]
fn engines_keep_all_invariants_with_any_number_of_validators() {
    for validators in [1, 2, 3, 5, 10, 13] {
        sweep(&PBFT, validators, Signatures::Hashes, scaled(1, 5));
        sweep(&TENDERMINT, validators, Signatures::Hashes, scaled(1, 5));
        sweep(&RAFT, validators, Signatures::Hashes, scaled(1, 5));
    }
}
