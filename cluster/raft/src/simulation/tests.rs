use std::time::Duration;

use openraft::{AsyncRuntime as _, Instant as _};
use openraft_rt_sim::{SimInstant, SimRuntime};
use pyralog_kit::scaled;
use pyralog_seeds::{Seed, check_seeds, each_seed, replayed_seed};

use super::Mistake;
use super::checks::Report;
use super::clients::run_client;
use super::cluster::Cluster;
use super::faults::{recover, run_faults};

const CLIENT_COUNT: usize = 4;
/// Simulated time with faults.
const FAULTS_TIME: Duration = Duration::from_secs(7);

fn simulate(seed: Seed, mistake: Option<Mistake>) -> Report {
    SimRuntime::with_seed(seed.get()).block_on(async {
        let cluster = Cluster::start(seed.get(), mistake).await;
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

#[test]
fn groups_keep_their_invariants_under_faults() {
    let count = scaled(20, 300);
    let run = |seed| {
        let report = simulate(seed, None);
        assert!(report.violations.is_empty(), "{:#?}", report.violations);
        report
    };
    let sum = check_seeds(count, run, Report::add);
    if replayed_seed().is_some() {
        return;
    }
    println!("{count} seeds: {sum:?}");
    // Otherwise the runs show little.
    let count = usize::try_from(count).unwrap();
    assert!(sum.acknowledged_count > 50 * count && sum.read_count > 30 * count);
    assert!(sum.leader_count > 4 * count);
    assert!(sum.snapshot_count > count && sum.membership_count > count);
}

#[test]
fn run_depends_only_on_its_seed() {
    let seed = Seed::new(7);
    assert_eq!(simulate(seed, None), simulate(seed, None));
}

#[test]
fn simulation_finds_planted_mistakes() {
    for mistake in [
        Mistake::EarlyAcknowledgement,
        Mistake::UncheckedRead,
        Mistake::ForgottenSync,
    ] {
        let run = |seed| match simulate(seed, Some(mistake)).violations.pop() {
            Some(violation) => Err(format!("seed {seed}: {violation}")),
            None => Ok(()),
        };
        let found = each_seed(Seed::new(0), 100, run, |(), ()| {});
        println!("{mistake:?}: {found:?}");
        assert_ne!(found, Ok(()), "{mistake:?}");
    }
}
