//! Validator sets that change at every height.

use pyralog_kit::{scale, scaled};
use pyralog_primitives::BlockCount;

use super::protocols::{PBFT, RAFT, TENDERMINT};
use crate::plan::Plan;
use crate::{Coverage, CoveragePoint, Options, Protocol, Seed, Simulation};

/// Runs networks of seven validators, two of which are Byzantine or stop permanently, with a
/// new validator set at every height.
fn check_changing_sets<P: Protocol + Sync>(protocol: &P) {
    let height_count = BlockCount::new(if scale() == 0 { 100 } else { 1000 });
    let run_count: usize = scaled(1, 3);
    let mut coverage = Coverage::default();
    let options = (0..).map(|seed| Options {
        heights: height_count,
        ..Options::chaos(7, Seed::new(seed))
    });
    let fitting = options.filter(|options| {
        let plan = Plan::draw(options, protocol.finality_rule());
        let mut faulty: Vec<_> = plan.faulty().map(|(who, _)| who).collect();
        faulty.dedup();
        faulty.extend(plan.stopped());
        plan.epoch_length == Some(BlockCount::new(1)) && faulty.len() == 2
    });
    // A run takes a minute in the long tier.
    std::thread::scope(|scope| {
        let spawn = |options| {
            scope.spawn(|| {
                Simulation::new(protocol, options)
                    .run()
                    .map_err(|violation| violation.to_string())
            })
        };
        let runs: Vec<_> = fitting.take(run_count).map(spawn).collect();
        for run in runs {
            let outcome = run
                .join()
                .unwrap()
                .unwrap_or_else(|violation| panic!("{violation}"));
            assert!(outcome.height.get() >= height_count.get());
            coverage.add(&outcome.coverage);
        }
    });
    let heights = run_count as u64 * height_count.get();
    // Some random sets are equal to the previous one.
    let changes = coverage.point_count(CoveragePoint::ChangedSet);
    assert!(changes >= heights - heights / 100, "{coverage}");
    assert!(
        coverage.point_count(CoveragePoint::LateBlock) > 0,
        "{coverage}"
    );
}

#[test]
fn pbft_keeps_all_invariants_with_changing_validators() {
    check_changing_sets(&PBFT);
}

#[test]
fn tendermint_keeps_all_invariants_with_changing_validators() {
    check_changing_sets(&TENDERMINT);
}

#[test]
fn raft_keeps_all_invariants_with_changing_validators() {
    check_changing_sets(&RAFT);
}
