//! Tests of a validator that runs as three `pyralog-node --failover` members.
//!
//! The signing member is killed, paused or partitioned from the other two, again and again. An observer is a
//! peer of every node, and compares all signatures of the key.
//!
//! In a network of two validators, the chain halts with each fault, and the next leader
//! continues in the round of the last one. Only the replicated files keep it from double-signing there.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod network;
mod observer;
mod signatures;

use std::time::{Duration, Instant};

use pyralog_consensus::Step;
use pyralog_genesis::ConsensusKind;
use pyralog_kit::scaled;
use pyralog_testnet::{TestRng, with_wait_timeout};
use tokio::time::sleep;

use crate::network::{FailoverNet, MEMBER_COUNT};

/// Fault of the signing member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// SIGKILL.
    Kill,
    /// SIGSTOP, and SIGCONT after another member has signed.
    Pause,
    /// The member cannot reach the other members, but stays connected to its peers.
    Partition,
}

const FAULTS: [Fault; 3] = [Fault::Kill, Fault::Pause, Fault::Partition];

/// Times from a fault to the events of the next leader.
struct Takeover {
    fault: Fault,
    /// It was elected, and has stopped its full node.
    stopped: Duration,
    /// It has started as the validator, and is connected.
    connected: Duration,
    /// It has sent a new signature for the current height.
    signed: Duration,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tendermint_validator_fails_over_without_double_signing() {
    fail_over_repeatedly(ConsensusKind::Tendermint, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pbft_validator_fails_over_without_double_signing() {
    fail_over_repeatedly(ConsensusKind::Pbft, 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validator_fails_over_while_the_chain_advances() {
    fail_over_repeatedly(ConsensusKind::Tendermint, 4).await;
}

async fn fail_over_repeatedly(engine: ConsensusKind, validator_count: usize) {
    let mut rng = TestRng::from_environment();
    let fault_count = scaled(FAULTS.len(), 5);
    let mut net = FailoverNet::start(engine, validator_count).await;
    let mut takeovers = Vec::new();
    for fault in FAULTS.into_iter().cycle().take(fault_count) {
        net.wait_until_members_synced().await;
        sleep(rng.millis(200, 700)).await;
        takeovers.push(fail_over(&mut net, fault, &mut rng).await);
    }
    net.wait_until_members_synced().await;
    net.assert_no_double_signing();
    let summary = net.observer.observations().signatures.summary();
    println!("{engine}, {validator_count} validators: {summary}");
    print_times(&takeovers);
}

/// Injects a fault into the signing member, waits until another one signs, and ends the fault.
async fn fail_over(net: &mut FailoverNet, fault: Fault, rng: &mut TestRng) -> Takeover {
    // The fault follows a signature at once, so that its round is still open. A second proposal would
    // always differ, by the time of its block.
    let steps = [
        Step::Proposal,
        Step::Proposal,
        Step::Prevote,
        Step::Precommit,
    ];
    let next_signature = net.observer.next_signer(steps[rng.below(steps.len())]);
    let leader = with_wait_timeout("a member signs", next_signature).await;
    let start_count = net.start_count(leader);
    let start = Instant::now();
    match fault {
        Fault::Kill => net.kill(leader),
        Fault::Pause => net.process(leader).pause(),
        Fault::Partition => net.proxies.isolate(leader),
    }

    let signed = net.wait_for("another member signs", |seen| {
        let others = (0..MEMBER_COUNT).filter(|member| *member != leader);
        let times = others.filter_map(|member| {
            let signed = seen.first_signature_after(member, start)?;
            Some((signed, seen.nodes[member]))
        });
        times.min_by_key(|(signed, _)| *signed)
    });
    let (signed, successor) = signed.await;

    // The old leader returns either before or after it has given up the leadership by itself.
    if fault == Fault::Partition && rng.one_in(2) {
        net.wait_for_restart(leader, start_count).await;
    }
    match fault {
        Fault::Kill => net.start_member(leader),
        Fault::Pause => net.process(leader).resume(),
        Fault::Partition => net.proxies.heal(),
    }
    net.wait_for_restart(leader, start_count).await;

    let since_fault = |at: Option<Instant>| at.map_or(Duration::ZERO, |at| at - start);
    let takeover = Takeover {
        fault,
        stopped: since_fault(successor.disconnected_at),
        connected: since_fault(successor.connected_at),
        signed: signed - start,
    };
    println!(
        "{fault:?} of member {}: full node stopped after {:.2?}, connected after {:.2?}, signed after {:.2?}",
        leader + 1,
        takeover.stopped,
        takeover.connected,
        takeover.signed
    );
    takeover
}

fn print_times(takeovers: &[Takeover]) {
    let all = || takeovers.iter();
    print_percentiles("full node stopped", all().map(|one| one.stopped));
    print_percentiles("validator connected", all().map(|one| one.connected));
    print_percentiles("first signature", all().map(|one| one.signed));
    for fault in FAULTS {
        let times = all().filter(|one| one.fault == fault).map(|one| one.signed);
        print_percentiles(&format!("first signature, {fault:?}"), times);
    }
}

fn print_percentiles(name: &str, times: impl Iterator<Item = Duration>) {
    let mut times: Vec<Duration> = times.collect();
    if times.is_empty() {
        return;
    }
    times.sort();
    let count = times.len();
    let [p50, p99, max] = [50, 99, 100].map(|percent| times[(count * percent).div_ceil(100) - 1]);
    println!("{name}: p50 {p50:.2?}, p99 {p99:.2?}, max {max:.2?} ({count} faults)");
}
