//! Engine of a single validator, with crashes, pauses and disk faults.

use super::protocols::SoloProtocol;
use crate::{Coverage, CoveragePoint, FaultKind, Options, Seed, Simulation};

#[test]
fn single_validator_continues_after_every_crash() {
    let mut coverage = Coverage::default();
    for seed in 0..100 {
        let options = Options::chaos(1, Seed::new(seed));
        match Simulation::new(&SoloProtocol, options).run() {
            Ok(outcome) => coverage.add(&outcome.coverage),
            Err(violation) => panic!("{violation}"),
        }
    }
    assert!(
        coverage.fault_count(FaultKind::Crash) > 0 && coverage.fault_count(FaultKind::Pause) > 0
    );
    assert!(coverage.point_count(CoveragePoint::FinalBlock) >= 2_000);
}
