//! Simulated networks under faults, and minimum coverage of the faults.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod topologies;

use std::ops::AddAssign as _;

use pyralog_consensus::Engine;
use pyralog_driver::AnyEngine;
use pyralog_genesis::{Consensus, ConsensusKind, RaftTiming};
use pyralog_kit::{scale, scaled};
use pyralog_pbft::Pbft;
use pyralog_primitives::{Address, DurationMs};
use pyralog_seeds::{Seed, check_seeds, replayed_seed};
use pyralog_solo::Solo;
use pyralog_tendermint::Tendermint;
use pyralog_world::Topology;
use pyralog_world::{Faults, Options, Outcome, run};

fn pbft(own: Option<Address>) -> Pbft {
    let settings = pyralog_pbft::Settings {
        block_interval: DurationMs::new(300),
        round_timeout: DurationMs::new(500),
        resend_interval: DurationMs::new(200),
    };
    Pbft::new(settings, own)
}

fn tendermint(own: Option<Address>) -> Tendermint {
    let settings = pyralog_tendermint::Settings {
        block_interval: DurationMs::new(300),
        propose_timeout: DurationMs::new(500),
        vote_timeout: DurationMs::new(200),
        timeout_growth: DurationMs::new(200),
        resend_interval: DurationMs::new(200),
    };
    Tendermint::new(settings, own)
}

fn solo(own: Option<Address>) -> Solo {
    Solo::new(DurationMs::new(300), own)
}

fn options(seed: Seed) -> Options {
    Options {
        seed,
        validators: 4,
        transfers: 40,
        has_sql: false,
        has_staking: false,
        topology: Topology::Mesh,
        faults: Faults::Benign,
        has_idle_work: true,
    }
}

fn seed_count() -> u64 {
    replayed_seed().map_or(scaled(4, 48), |_| 1)
}

fn sweep<E: Engine>(
    vary: impl Fn(&mut Options) + Sync,
    kind: ConsensusKind,
    engine: impl Fn(Option<Address>) -> E + Sync,
) -> Outcome {
    let run_seed = |seed| {
        let mut options = options(seed);
        vary(&mut options);
        run(&options, kind, &engine).unwrap_or_else(|broken| panic!("{kind}: {broken}"))
    };
    check_seeds(seed_count(), run_seed, Outcome::add_assign)
}

/// Asserts that an event occurred more than `bound` times in the long tier, and at all in the short one.
#[track_caller]
fn assert_covered<T: Copy + PartialOrd + Default>(count: T, bound: T) {
    let bound = if scale() == 0 { T::default() } else { bound };
    assert!(seed_count() == 1 || count > bound);
}

fn check_coverage(total: Outcome, silenced_min: usize) {
    println!("{total:?}");
    assert_covered(total.heights, 500);
    assert_covered(total.restarts, 50);
    assert_covered(total.fetched, 50);
    assert_covered(total.served, 50);
    assert_covered(total.lost, 1000);
    assert!(seed_count() <= 10 || total.silenced >= silenced_min);
}

#[test]
fn pbft_network_never_forks() {
    check_coverage(sweep(|_| {}, ConsensusKind::Pbft, pbft), 6);
}

#[test]
fn tendermint_network_keeps_equal_copies_of_a_shared_database() {
    let total = sweep(
        |options| options.has_sql = true,
        ConsensusKind::Tendermint,
        tendermint,
    );
    check_coverage(total, 6);
    assert_covered(total.sql_commits, 200);
    assert_covered(total.sql_conflicts, 50);
}

fn with_adversary(options: &mut Options) {
    (options.faults, options.transfers) = (Faults::Byzantine, 8);
}

#[test]
fn tendermint_withstands_recombined_messages() {
    assert_covered(
        sweep(with_adversary, ConsensusKind::Tendermint, tendermint).offences,
        50,
    );
}

#[test]
fn pbft_withstands_recombined_messages() {
    assert_covered(
        sweep(with_adversary, ConsensusKind::Pbft, pbft).offences,
        50,
    );
}

#[test]
fn relayed_networks_withstand_faults_and_a_faulty_relay() {
    let in_line = |options: &mut Options| {
        (options.topology, options.has_staking, options.transfers) = (Topology::Line, true, 8);
    };
    let in_ring = |options: &mut Options| {
        with_adversary(options);
        options.topology = Topology::Ring;
    };
    sweep(in_line, ConsensusKind::Tendermint, tendermint);
    sweep(in_line, ConsensusKind::Pbft, pbft);
    sweep(in_ring, ConsensusKind::Tendermint, tendermint);
    sweep(in_ring, ConsensusKind::Pbft, pbft);
}

#[test]
fn pos_withstands_recombined_messages() {
    assert_covered(
        sweep(with_adversary, ConsensusKind::Pos, |_| AnyEngine::Idle).offences,
        20,
    );
}

#[test]
fn mining_withstands_recombined_messages() {
    for kind in [
        ConsensusKind::Pow,
        ConsensusKind::PowPos,
        ConsensusKind::PosPowFallback,
    ] {
        sweep(with_adversary, kind, |_| AnyEngine::Idle);
    }
}

#[test]
fn raft_withstands_replayed_messages() {
    sweep(with_adversary, ConsensusKind::Raft, raft);
}

/// This kind has staking here, so proposers add their late votes, and offenders leave the set.
#[test]
fn zoned_withstands_recombined_messages_and_lost_logs() {
    sweep(with_adversary, ConsensusKind::Zoned, tendermint);
    sweep(
        |options| options.transfers = 8,
        ConsensusKind::Zoned,
        tendermint,
    );
}

fn raft(own: Option<Address>) -> AnyEngine {
    let consensus = Consensus::Raft(RaftTiming {
        election_timeout: DurationMs::new(400),
        empty_block_interval: DurationMs::new(300),
    });
    AnyEngine::of(&consensus, own)
}

#[test]
fn raft_network_never_forks() {
    // A follower decides as soon as it has signed, so it is rarely caught without its log.
    check_coverage(
        sweep(|options| options.validators = 3, ConsensusKind::Raft, raft),
        1,
    );
}

/// The chain forks, but no two nodes finalize different blocks.
fn sweep_forks(kind: ConsensusKind) {
    let total = sweep(
        |options| (options.transfers, options.has_sql) = (20, kind == ConsensusKind::Pos),
        kind,
        |_| AnyEngine::Idle,
    );
    println!("{total:?}");
    // Under `pow`, few nodes fall behind by all confirmations and need block sync.
    assert!(seed_count() <= 10 || total.served > 0);
    assert_covered(total.restarts, 50);
    assert_covered(total.lost, 1000);
}

#[test]
fn pow_network_finalizes_one_chain() {
    sweep_forks(ConsensusKind::Pow);
}

#[test]
fn pos_network_finalizes_one_chain() {
    sweep_forks(ConsensusKind::Pos);
}

#[test]
fn pow_pos_network_finalizes_one_chain() {
    sweep_forks(ConsensusKind::PowPos);
}

#[test]
fn pos_pow_fallback_network_finalizes_one_chain() {
    sweep_forks(ConsensusKind::PosPowFallback);
}

#[test]
fn lone_validator_recovers_from_power_failures() {
    let alone = |options: &mut Options| options.validators = 1;
    let solo = sweep(alone, ConsensusKind::Solo, solo);
    let pbft = sweep(alone, ConsensusKind::Pbft, pbft);
    let tendermint = sweep(alone, ConsensusKind::Tendermint, tendermint);
    for total in [solo, pbft, tendermint] {
        println!("{total:?}");
        assert_covered(total.restarts, 20);
    }
}

#[test]
fn logs_replace_signatures_missing_in_the_guards() {
    let restless = |options: &mut Options| {
        options.has_idle_work = false;
        options.transfers = 20;
    };
    let pbft = sweep(restless, ConsensusKind::Pbft, pbft);
    let tendermint = sweep(restless, ConsensusKind::Tendermint, tendermint);
    for total in [pbft, tendermint] {
        println!("{total:?}");
        assert_covered(total.restarts, 20);
    }
}

#[test]
fn equal_seeds_give_equal_runs() {
    let one = run(
        &options(Seed::new(7)),
        ConsensusKind::Tendermint,
        tendermint,
    )
    .unwrap();
    let again = run(
        &options(Seed::new(7)),
        ConsensusKind::Tendermint,
        tendermint,
    )
    .unwrap();
    let other = run(
        &options(Seed::new(8)),
        ConsensusKind::Tendermint,
        tendermint,
    )
    .unwrap();
    assert_eq!(one, again);
    assert_ne!(one, other);
}
