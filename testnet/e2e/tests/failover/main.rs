//! Tests of a validator that runs as the three members of a cluster, with or without a database.
//!
//! The signing member is killed, paused or partitioned from the other two, again and again. An observer is a
//! peer of every node, and compares all signatures of the key.
//!
//! In a network of two validators, the chain halts with each fault, and the next leader
//! continues in the round of the last one. Only the replicated files keep it from double-signing there.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

mod database;
mod network;

use std::time::{Duration, Instant};

use pyralog_consensus::Step;
use pyralog_genesis::ConsensusKind;
use pyralog_kit::scaled;
use pyralog_testnet::{TestRng, with_wait_timeout};
use tokio::time::sleep;

use crate::database::Database;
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

/// Outcome of a fault.
struct Takeover {
    fault: Fault,
    /// Time until another member has sent a new signature for the current height.
    signed: Duration,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tendermint_validator_fails_over_without_double_signing() {
    fail_over_repeatedly(ConsensusKind::Tendermint, 2, "network").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pbft_validator_fails_over_without_double_signing() {
    fail_over_repeatedly(ConsensusKind::Pbft, 2, "network").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn validator_fails_over_while_the_chain_advances() {
    fail_over_repeatedly(ConsensusKind::Tendermint, 4, "network").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn participant_keeps_its_sql_proofs_and_validator_without_any_one_member() {
    fail_over_repeatedly(ConsensusKind::Tendermint, 2, "network,pyramid").await;
}

async fn fail_over_repeatedly(engine: ConsensusKind, validator_count: usize, roles: &str) {
    let mut rng = TestRng::from_environment();
    let fault_count = scaled(FAULTS.len(), 5);
    let mut net = FailoverNet::start(engine, validator_count, roles).await;
    let mut database = roles.contains("pyramid").then(Database::default);
    let mut takeovers = Vec::new();
    for fault in FAULTS.into_iter().cycle().take(fault_count) {
        net.wait_until_members_synced().await;
        if let Some(database) = &mut database {
            database.open_sessions(&net).await;
        }
        sleep(rng.millis(200, 700)).await;
        takeovers.push(fail_over(&mut net, fault, &mut rng, database.as_mut()).await);
    }
    net.wait_until_members_synced().await;
    net.assert_no_double_signing();
    let summary = net.observer.observations().signatures.summary();
    println!("{engine}, {validator_count} validators: {summary}");
    print_times(&takeovers);
}

/// Injects a fault into the signing member, waits until another one signs, and ends the fault.
async fn fail_over(
    net: &mut FailoverNet,
    fault: Fault,
    rng: &mut TestRng,
    database: Option<&mut Database>,
) -> Takeover {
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
    let start = Instant::now();
    match fault {
        Fault::Kill => net.kill(leader),
        Fault::Pause => net.process(leader).pause(),
        Fault::Partition => net.proxies.isolate(leader),
    }

    let signed = net.wait_for("another member signs", |seen| {
        let others = (0..MEMBER_COUNT).filter(|member| *member != leader);
        others
            .filter_map(|member| seen.first_signature_after(member, start))
            .min()
    });
    let signed = signed.await - start;
    if let Some(database) = database {
        database.check_without(leader, net).await;
    }

    // The old leader returns either before or after it has given up the leadership by itself.
    if fault == Fault::Partition && rng.one_in(2) {
        net.wait_for_standby(leader).await;
    }
    match fault {
        Fault::Kill => net.start_member(leader),
        Fault::Pause => net.process(leader).resume(),
        Fault::Partition => net.proxies.heal(),
    }
    net.wait_for_standby(leader).await;
    println!(
        "{fault:?} of member {}: signed after {signed:.2?}",
        leader + 1
    );
    Takeover { fault, signed }
}

fn print_times(takeovers: &[Takeover]) {
    let all = || takeovers.iter();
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
