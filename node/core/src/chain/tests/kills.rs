//! Tests that kill nodes at random points and restart them.

use pyralog_genesis::ConsensusKind;
use pyralog_kit::scaled;

use super::fuse::Fuse;
use super::nodes::TestNetwork;

/// Maximum number of steps before a node is killed: some ten heights.
const STEP_COUNT_MAX: u64 = 150;

/// Returns a pseudorandom number; the sequence is the same in each run.
fn next_random(state: &mut u64) -> u64 {
    *state = state
        .wrapping_mul(6_364_136_223_846_793_005)
        .wrapping_add(1_442_695_040_888_963_407);
    *state >> 33
}

/// Kills one node after the other while transfers continue, sometimes two or all at once.
fn kill_again_and_again(kind: ConsensusKind) {
    let kills = scaled::<u32>(10, 40);
    let directory = tempfile::tempdir().unwrap();
    let mut nodes = TestNetwork::new(kind, directory.path(), 4, 4);
    nodes.start_all();
    let (mut chance, mut nonce) = (0, 0);
    for kill in 0..kills {
        let count = match kill % 10 {
            8 => 2,
            9 => 4,
            _ => 1,
        };
        let first = usize::try_from(next_random(&mut chance) % 4).unwrap();
        let killed: Vec<usize> = (0..count).map(|step| (first + step) % 4).collect();
        for index in &killed {
            nodes.stop(*index);
            let steps = next_random(&mut chance) % STEP_COUNT_MAX;
            nodes.start(*index, Fuse::after(20 + u32::try_from(steps).unwrap()));
        }
        nodes.wait_until("the kill", |nodes| {
            for node in nodes.running_nodes().filter(|node| !node.fuse.is_burnt()) {
                let sender = u32::try_from(nonce % 4).unwrap();
                if node.submit(vec![nodes.transfer(sender, nonce / 4)]) > 0 {
                    nonce += 1;
                }
            }
            let mut nodes = killed.iter().map(|index| &nodes.nodes[*index]);
            // Stop the other nodes at the same time: without a quorum they would make
            // hardly any steps.
            nodes.any(|node| node.running.as_ref().unwrap().fuse.is_burnt())
        });
        for index in &killed {
            nodes.stop(*index);
            nodes.start(*index, Fuse::never());
        }
        let highest = nodes
            .running_nodes()
            .map(|node| node.feed.head().height)
            .max();
        let goal = highest.and_then(pyralog_primitives::Height::next).unwrap();
        nodes.wait_until("the next block", |nodes| {
            nodes
                .running_nodes()
                .all(|node| node.feed.head().height >= goal)
        });
        nodes.assert_one_chain();
    }
    println!("{kind}: {} statements left", nodes.statements.count());
    nodes.stop_all();
}

#[test]
fn pbft_validators_recover_from_kills_without_double_signing() {
    kill_again_and_again(ConsensusKind::Pbft);
}

#[test]
fn tendermint_validators_recover_from_kills_without_double_signing() {
    kill_again_and_again(ConsensusKind::Tendermint);
}
