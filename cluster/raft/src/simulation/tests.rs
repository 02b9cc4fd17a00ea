use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::{AsyncRuntime as _, Instant as _};
use openraft_rt_sim::{SimInstant, SimRuntime};
use pyralog_kit::scaled;

use super::Mistake;
use super::checks::Report;
use super::clients::run_client;
use super::cluster::Cluster;
use super::faults::{recover, run_faults};

const CLIENT_COUNT: usize = 4;
/// Simulated time with faults.
const FAULTS_TIME: Duration = Duration::from_secs(7);

fn simulate(seed: u64, mistake: Option<Mistake>) -> Report {
    SimRuntime::with_seed(seed).block_on(async {
        let cluster = Cluster::start(seed, mistake).await;
        let end = SimInstant::now() + FAULTS_TIME;
        let clients = (0..CLIENT_COUNT)
            .map(|client| SimRuntime::spawn(run_client(cluster.clone(), client, end)));
        let clients: Vec<_> = clients.collect();
        run_faults(&cluster, end).await;
        for client in clients {
            client.await.unwrap();
        }
        recover(&cluster).await;
        cluster.checks.finish(cluster.snapshot_count())
    })
}

/// Runs seeds on all cores until one violates an invariant. Returns this seed, and the sum of all
/// reports.
fn run_seeds(count: u64, mistake: Option<Mistake>) -> (Option<u64>, Report) {
    let (next, result) = (AtomicU64::new(0), Mutex::new((None, Report::default())));
    let thread_count = std::thread::available_parallelism().unwrap().get();
    std::thread::scope(|scope| {
        for _ in 0..thread_count {
            scope.spawn(|| {
                loop {
                    let seed = next.fetch_add(1, Ordering::Relaxed);
                    if seed >= count {
                        return;
                    }
                    let report = simulate(seed, mistake);
                    let mut result = result.lock().unwrap();
                    if !report.violations.is_empty() {
                        next.store(count, Ordering::Relaxed);
                        result.0 = Some(seed);
                    }
                    result.1.add(report);
                }
            });
        }
    });
    result.into_inner().unwrap()
}

#[test]
fn groups_keep_their_invariants_under_faults() {
    let count = scaled(20, 300);
    let (failed, sum) = run_seeds(count, None);
    assert_eq!(failed, None, "{:#?}", sum.violations);
    println!("{count} seeds: {sum:?}");
    // Otherwise the runs show little.
    let count = usize::try_from(count).unwrap();
    assert!(sum.acknowledged_count > 50 * count && sum.read_count > 30 * count);
    assert!(sum.leader_count > 4 * count);
    assert!(sum.snapshot_count > count && sum.membership_count > count);
}

/// Runs the seed `PYRALOG_SEED`, to examine a failure.
#[test]
#[ignore = "needs a seed"]
fn one_seed() {
    let seed = std::env::var("PYRALOG_SEED").unwrap().parse().unwrap();
    let report = simulate(seed, None);
    assert!(
        report.violations.is_empty(),
        "{:#}",
        report.violations.join("\n")
    );
}

#[test]
fn run_depends_only_on_its_seed() {
    assert_eq!(simulate(7, None), simulate(7, None));
}

#[test]
fn simulation_finds_planted_mistakes() {
    for mistake in [
        Mistake::EarlyAcknowledgement,
        Mistake::UncheckedRead,
        Mistake::ForgottenSync,
    ] {
        let (failed, sum) = run_seeds(100, Some(mistake));
        println!("{mistake:?}: seed {failed:?}: {:?}", sum.violations);
        assert!(failed.is_some(), "{mistake:?}");
    }
}
