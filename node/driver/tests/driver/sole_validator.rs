//! The only validator of a network: no other node can continue the chain.

use pyralog_consensus::Engine;
use pyralog_driver::Warning;
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::Address;
use pyralog_safety::disk::MemoryDisk;
use pyralog_solo::Solo;

use crate::network::{ALL_MESSAGES, Network};
use crate::setup::{height, pbft, solo, tendermint};
use crate::stopped_network::{StoppedNetwork, start_and_run_to};

/// Stops a sole validator that has signed at a height while the previous block is not
/// durable.
fn stop_before_durable<E: Engine>(
    kind: ConsensusKind,
    make: fn(Option<Address>) -> E,
) -> StoppedNetwork<E> {
    let mut network = Network::new(kind, make, 1);
    network.start_all();
    network.submit(0);
    assert!(network.run_until_height(height(3), 60_000, ALL_MESSAGES));
    network.nodes[0].paused.commits = true;
    let is_ahead = |network: &Network<E>| network.nodes[0].pending_commit_count() == 2;
    assert!(network.run(60_000, ALL_MESSAGES, is_ahead).unwrap());
    StoppedNetwork::from_network(&network, kind, make)
}

fn check_continues<E: Engine>(kind: ConsensusKind, make: fn(Option<Address>) -> E) {
    let stopped = stop_before_durable(kind, make);
    let durable = stopped.restored().nodes[0].store.height();
    let further = height(durable.get() + 5);
    start_and_run_to(stopped.restored(), further, ALL_MESSAGES).unwrap();
}

#[test]
fn sole_validator_continues_after_a_crash_before_its_last_blocks_were_durable() {
    check_continues(ConsensusKind::Solo, solo);
    check_continues(ConsensusKind::Pbft, pbft);
    check_continues(ConsensusKind::Tendermint, tendermint);
}

/// Returns a network whose validator has lost its logs, but not its signing guard.
fn network_without_logs() -> Network<Solo> {
    let mut network = stop_before_durable(ConsensusKind::Solo, solo).restored();
    for log in &mut network.nodes[0].disks[..2] {
        *log = MemoryDisk::new();
    }
    network
}

#[test]
fn sole_validator_without_logs_stops_and_reports_why() {
    let error = network_without_logs().start(0).unwrap_err();
    assert!(error.contains("may not sign at height 4"), "{error}");
}

#[test]
fn sole_validator_without_logs_waits_for_a_full_node_and_reports_why() {
    let mut network = network_without_logs();
    network.nodes[0].has_peers = true;
    network.start(0).unwrap();
    network.run(2_000, ALL_MESSAGES, |_| false).unwrap();
    let height = height(4);
    let warnings = &network.nodes[0].activity.warnings;
    assert!(
        warnings.contains(&Warning::SoleValidator { height }),
        "{warnings:?}"
    );
}
