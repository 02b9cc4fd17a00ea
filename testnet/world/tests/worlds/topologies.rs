//! Networks whose validators are not all connected with each other.

use pyralog_driver::AnyEngine;
use pyralog_genesis::ConsensusKind;
use pyralog_kit::scale;
use pyralog_seeds::Seed;
use pyralog_world::{Faults, Options, Outcome, Topology, run};

use crate::{pbft, tendermint};

const KINDS: [ConsensusKind; 3] = [
    ConsensusKind::Tendermint,
    ConsensusKind::Pbft,
    ConsensusKind::Pos,
];

fn options(topology: Topology) -> Options {
    Options {
        seed: Seed::new(1),
        validators: 4,
        transfers: 10,
        has_sql: false,
        has_staking: true,
        topology,
        faults: Faults::None { micros: 8_000_000 },
        has_idle_work: true,
    }
}

fn simulate(kind: ConsensusKind, options: &Options) -> Outcome {
    let outcome = match kind {
        ConsensusKind::Tendermint => run(options, kind, tendermint),
        ConsensusKind::Pbft => run(options, kind, pbft),
        _ => run(options, kind, |_| AnyEngine::Idle),
    };
    let outcome =
        outcome.unwrap_or_else(|broken| panic!("{kind} in a {:?}: {broken}", options.topology));
    println!("{kind} in a {:?}: {outcome:?}", options.topology);
    outcome
}

#[test]
fn sparse_networks_keep_the_block_rate_and_the_uptime_of_a_mesh() {
    for kind in KINDS {
        let mesh = simulate(kind, &options(Topology::Mesh));
        for topology in [
            Topology::Line,
            Topology::Ring,
            Topology::Star,
            Topology::Sentries,
        ] {
            let sparse = simulate(kind, &options(topology));
            assert!(
                10 * sparse.heights as u64 * mesh.micros >= 7 * mesh.heights as u64 * sparse.micros
            );
            // Jail needs half of the blocks.
            assert!(10 * sparse.missed_max <= sparse.heights as u64);
        }
    }
}

#[test]
fn mesh_relays_almost_nothing() {
    for kind in [ConsensusKind::Tendermint, ConsensusKind::Pbft] {
        let mesh = simulate(
            kind,
            &Options {
                validators: 7,
                transfers: 100,
                ..options(Topology::Mesh)
            },
        );
        assert!(mesh.relayed > 0 && 10 * mesh.relayed < mesh.direct);
    }
}

#[test]
fn relay_that_drops_messages_is_bypassed() {
    for kind in [ConsensusKind::Tendermint, ConsensusKind::Pbft] {
        let [line, hub] = [Topology::Line, Topology::FaultyHub]
            .map(|topology| simulate(kind, &options(topology)));
        assert!(2 * hub.heights as u64 * line.micros >= line.heights as u64 * hub.micros);
    }
}

#[test]
fn distant_validator_misses_no_block_under_load() {
    for kind in [ConsensusKind::Tendermint, ConsensusKind::Pbft] {
        let outcome = simulate(
            kind,
            &Options {
                transfers: 200,
                ..options(Topology::DistantValidator)
            },
        );
        // Before its first message, nobody knows that it is online.
        assert!(outcome.missed_max <= 1);
    }
}

#[test]
fn each_of_many_validators_with_six_peers_receives_a_vote_about_once() {
    let validators = if scale() == 0 { 24 } else { 150 };
    let options = Options {
        validators,
        transfers: 2,
        faults: Faults::None { micros: 4_000_000 },
        ..options(Topology::Sparse)
    };
    let outcome = simulate(ConsensusKind::Tendermint, &options);
    let (node_blocks, vote_count) = (
        usize::from(validators) * outcome.heights,
        2 * usize::from(validators),
    );
    println!("{} bytes per node and block", outcome.bytes / node_blocks);
    assert!(outcome.direct + outcome.relayed < 2 * vote_count * node_blocks);
}
