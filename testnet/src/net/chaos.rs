//! Chaos tests: faults drawn from a seed, on real processes under load.
//!
//! ```text
//! seed ─▶ Plan ─▶ Round ─▶ Nemesis: inject, wait, heal, wait for the recovery ─▶ next round
//!                              │ signals, files, proxies
//!         load ─────────▶ System (network, participant, cluster, sites) ◀── Checker ─▶ ChaosReport
//! ```
//!
//! Invariants:
//! - The seed determines the faults of each round. Timing, and so the number of rounds, differs between runs.
//! - All faults are within the failure model of the system, so each violation is a defect.
//! - No process outlives a run, also if it fails or its future is dropped. Only a failed run leaves its directory.
//!
//! Failure model: an error means that the test could not run. Misbehavior of the system is in the report.

mod checker;
mod clients;
mod cluster;
mod histories;
mod html;
mod multisite;
mod nemesis;
mod network;
mod participant;
mod plan;
mod report;
mod servers;
mod workload;

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::join_all;
use pyralog_kit::proxy::Proxies;

pub use self::report::{ChaosReport, FaultRoundRecord};

use self::checker::{Checker, NodeState};
use self::cluster::Cluster;
use self::multisite::Sites;
use self::nemesis::Nemesis;
use self::network::Network;
use self::participant::Participant;
use self::plan::{FaultModel, Plan};
use super::process::ProcessId;
use super::{Attack, CheckReport, NetError, Options};

/// Options of a chaos test.
#[derive(Clone, Debug)]
pub struct ChaosOptions {
    /// Network to create. A cluster and sites use only its name and its program.
    pub net: Options,
    /// System under test.
    pub system: SystemKind,
    /// Seed of the faults.
    pub seed: u64,
    /// Time after which no further round starts.
    pub duration: Duration,
    /// Number of rounds; if it is set, `duration` does not end the run.
    pub round_count: Option<usize>,
    /// Never restart the first node, and check that its memory, open files and disk use level off.
    pub is_soak: bool,
}

/// System under test, with its workload.
#[derive(Clone, Copy, Debug)]
pub enum SystemKind {
    /// Network under transfers.
    Network,
    /// Database cluster with all roles, under random transactions.
    Cluster {
        /// Adds pgbench to the load.
        has_pgbench: bool,
    },
    /// Network in which one participant has three members, under transfers and random transactions.
    Participant {
        /// Adds pgbench to the load.
        has_pgbench: bool,
    },
    /// Three sites of multi-site replication, which all write.
    Multisite,
}

/// Name and files of a process under test, or of one of its roles.
#[derive(Clone)]
struct NodeInfo {
    name: String,
    /// The nodes of a group have the same data at the same position.
    group: usize,
    directory: PathBuf,
    log: PathBuf,
}

/// System under test. Nodes are indexes of [`Self::nodes`].
trait System {
    fn nodes(&self) -> &[NodeInfo];

    /// Returns the faults that the system must tolerate.
    fn fault_model(&self) -> FaultModel;

    /// Returns the latest process of a node.
    fn process(&self, node: usize) -> ProcessId;

    /// Starts a node whose process has exited. Only the twin of the fault model can start `is_twin`.
    fn start(&self, node: usize, is_twin: bool) -> Result<(), NetError>;

    /// Returns the directory of a node's store, if the node can sync it again.
    fn store(&self, _node: usize) -> Option<PathBuf> {
        None
    }

    /// Returns the participant, if all faults are to hit its members.
    fn participant(&self) -> Option<&Participant> {
        None
    }

    /// Attacks the running nodes as a malicious peer.
    async fn attack(&self, _attack: Attack, _seed: u64) {}

    /// Queries the progress of a node; `None` if it does not respond.
    async fn progress(&self, node: usize) -> Option<NodeState>;

    /// Sends transactions to a node until the future is dropped.
    async fn send_load(&self, node: usize, checker: &Checker);

    /// Checks the system after it has recovered from a round.
    async fn check_round(&self, _checker: &Checker) {}

    /// Checks the data of all nodes, after the load has stopped.
    async fn check_data(&self, checker: &Checker) -> Result<CheckReport, NetError>;

    /// Keeps the directory of the system after the run, and returns it.
    fn keep_directory(&mut self) -> &Path;
}

/// Creates a system, tests it, and removes it. Passes each round to `on_round` when it is over. The proxies of the
/// links run on the current runtime, which needs a worker thread for them, and listen until it stops.
pub async fn run(
    options: &ChaosOptions,
    on_round: impl FnMut(&FaultRoundRecord),
) -> Result<ChaosReport, NetError> {
    let proxies = Proxies::default();
    match options.system {
        SystemKind::Network => {
            Box::pin(test(
                Network::start(options, &proxies).await?,
                options,
                &proxies,
                on_round,
            ))
            .await
        }
        SystemKind::Cluster { has_pgbench } => {
            Box::pin(test(
                Cluster::start(options, &proxies, has_pgbench).await?,
                options,
                &proxies,
                on_round,
            ))
            .await
        }
        SystemKind::Participant { has_pgbench } => {
            Box::pin(test(
                Box::pin(Participant::start(options, &proxies, has_pgbench)).await?,
                options,
                &proxies,
                on_round,
            ))
            .await
        }
        SystemKind::Multisite => {
            Box::pin(test(
                Sites::start(options, &proxies).await?,
                options,
                &proxies,
                on_round,
            ))
            .await
        }
    }
}

async fn test(
    mut system: impl System,
    options: &ChaosOptions,
    proxies: &Proxies,
    on_round: impl FnMut(&FaultRoundRecord),
) -> Result<ChaosReport, NetError> {
    let names: Vec<String> = system
        .nodes()
        .iter()
        .map(|member| member.name.clone())
        .collect();
    let checker = Checker::new(
        names.clone(),
        system.nodes().iter().map(|node| node.group).collect(),
    );
    let mut model = system.fault_model();
    if options.is_soak {
        model.restartable.retain(|node| *node != 0);
    }
    let nemesis = Nemesis {
        system: &system,
        proxies,
        checker: &checker,
    };
    let nodes = || 0..names.len();
    let testing = async {
        let rounds = tokio::select! {
            rounds = nemesis.run(Plan::new(options.seed, model), options, on_round) => rounds?,
            _ = join_all(nodes().map(|node| system.send_load(node, &checker))) => unreachable!("the load never ends"),
        };
        let mut checks = CheckReport::default();
        if options.is_soak {
            checker.check_resources_level_off(0, &mut checks);
        }
        // A system that has not recovered would only make these wait for their timeouts.
        if !checker.has_violation() {
            checks.extend(system.check_data(&checker).await?);
        }
        nodes().for_each(|node| checker.check_process(&system, node));
        checker.check_logs(system.nodes())?;
        Ok((rounds, checks))
    };
    let tested = tokio::select! {
        tested = testing => tested,
        _ = join_all(nodes().map(|node| checker.watch(&system, node))) => unreachable!("the checker never ends"),
    };
    let (rounds, final_checks) = tested.map_err(|source| NetError::ChaosAborted {
        directory: system.keep_directory().to_owned(),
        source: Box::new(source),
    })?;
    let mut checks = checker.results();
    checks.extend(final_checks);
    let directory = (!checks.has_passed()).then(|| system.keep_directory().to_owned());
    Ok(ChaosReport {
        title: format!(
            "{}, seed {}",
            match options.system {
                SystemKind::Network => options.net.consensus.as_str(),
                SystemKind::Cluster { .. } => "cluster",
                SystemKind::Participant { .. } => "participant",
                SystemKind::Multisite => "multisite",
            },
            options.seed
        ),
        names,
        rounds,
        checks,
        history: checker.into_history(),
        directory,
    })
}
