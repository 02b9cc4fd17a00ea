//! Random faults for every kind: safety throughout, and liveness once the faults have ended.

use std::collections::BTreeSet;
use std::ops::Range;

use pyralog_genesis::{Consensus, ConsensusKind};
use pyralog_kit::scaled;

use crate::fixtures::{Random, consensus, key};
use crate::network::{Fault, Network};

/// Time at which all faults end.
const FAULTS_END: u64 = 10_000;

/// Returns a consensus in which no fault lasts long enough for two sides to reach the confirmations.
pub(crate) fn fast(kind: ConsensusKind, values: &[(&str, u64)]) -> Consensus {
    let defaults = [
        ("mining_interval", 800),
        ("difficulty_min", 64),
        ("retarget_blocks", 32),
        ("confirmations", 16),
        ("slot_duration", 300),
        ("epoch_slots", 2),
        ("fallback_delay", 5_000),
    ];
    consensus(kind, &[&defaults, values].concat())
}

pub(crate) fn draw_faults(random: &mut Random, count: usize) -> Vec<(Range<u64>, Fault)> {
    let fault = |random: &mut Random| {
        let start = random.below(FAULTS_END);
        let span = start..FAULTS_END.min(start + 100 + random.below(4_000));
        let (mask, process) = (
            random.below(1 << count),
            random.below(count as u64) as usize,
        );
        let fault = match random.below(8) {
            0..=2 => Fault::Partition(mask),
            3 => Fault::Loss(random.below(60)),
            4 => Fault::Down(mask),
            5 => Fault::Down(u64::MAX),
            _ => Fault::Skew(process, random.below(3_000).cast_signed() - 1_500),
        };
        (span, fault)
    };
    (0..random.below(10)).map(|_| fault(random)).collect()
}

/// Simulates one network, and checks its safety and liveness.
fn simulate(kind: ConsensusKind, seed: u64) -> Network {
    let mut random = Random::new(seed);
    // Every other seed has a malicious validator, with less than a third of the stake.
    let twin_count = usize::from(seed % 2 == 1);
    let powers = [
        3,
        3 + random.below(3),
        3 + random.below(3),
        1 + random.below(3),
    ];
    let mut network = Network::new(fast(kind, &[]), &powers, twin_count, seed);
    let count = powers.len() + twin_count;
    network.faults = draw_faults(&mut random, count);
    network.run_until(FAULTS_END);
    let goal = (0..count)
        .map(|index| network.chain(index).len())
        .max()
        .unwrap()
        + 3;
    let has_recovered = (FAULTS_END..FAULTS_END + 60_000).step_by(500).any(|end| {
        network.run_until(end);
        (0..count).all(|index| network.chain(index).len() >= goal)
    });
    assert!(
        !network.has_conflict(),
        "{kind}, seed {seed}: conflicting finality"
    );
    assert!(
        has_recovered,
        "{kind}, seed {seed}: no progress after the faults"
    );
    let twins: BTreeSet<_> = (0..twin_count).map(|index| key(index).address()).collect();
    assert!(
        network.slashable().is_subset(&twins),
        "{kind}, seed {seed}: an honest validator is slashable"
    );
    assert!(
        network
            .evidence
            .iter()
            .all(|evidence| twins.contains(&evidence.accused())),
        "{kind}, seed {seed}"
    );
    network
}

fn sweep(kind: ConsensusKind, seeds: Range<u64>) {
    let (mut reorganizations, mut accusations) = (0, 0);
    for seed in seeds.clone() {
        let network = simulate(kind, seed);
        reorganizations += network.reorganization_count;
        accusations += usize::from(!network.evidence.is_empty());
    }
    let count = seeds.clone().count();
    println!(
        "{kind}: seeds {seeds:?}, {reorganizations} reorganizations, {accusations} runs with evidence"
    );
    assert!(reorganizations > count && (accusations > count / 50 || !kind.has_attestations()));
}

#[test]
fn pow_is_safe_and_live() {
    sweep(ConsensusKind::Pow, 0..scaled(30, 300));
}

#[test]
fn pos_is_safe_and_live() {
    sweep(ConsensusKind::Pos, 0..scaled(30, 300));
}

#[test]
fn pow_pos_is_safe_and_live() {
    sweep(ConsensusKind::PowPos, 0..scaled(30, 300));
}

#[test]
fn pos_pow_fallback_is_safe_and_live() {
    sweep(ConsensusKind::PosPowFallback, 0..scaled(30, 300));
}

#[test]
fn validators_that_missed_a_justification_learn_it_while_a_majority_attests_from_it() {
    simulate(ConsensusKind::PowPos, 2609);
}

#[test]
#[ignore = "takes long; `make sim` runs it"]
fn every_kind_is_safe_and_live_in_many_seeds() {
    for first in (0..20_000).step_by(1_000) {
        for kind in ConsensusKind::ALL
            .into_iter()
            .filter(|kind| kind.has_forks())
        {
            sweep(kind, first..first + 1_000);
        }
    }
}
