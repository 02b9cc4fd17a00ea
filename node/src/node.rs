//! Composition of a node from its roles.

use std::net::SocketAddr;
use std::sync::Arc;

use pyralog_config::{LoadedConfig, Origin, Settings};
use pyralog_core::traces;
use pyralog_genesis::Genesis;
use pyralog_members::JoinToken;
use pyralog_rpc::sql_metrics::database_check;
use pyralog_server::{ServerError, ServerServices};
use pyralog_telemetry::health::{Check, HealthReport};
use pyralog_telemetry::metrics::Metrics;
use pyralog_telemetry::traces::Tracer;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use crate::args::Args;
use crate::cluster::{Member, member_error, recovery};
use crate::error::NodeError;
use crate::file_limits::FileLimits;
use crate::home::{Home, STANDALONE};
use crate::listener::{Purpose, bind};
use crate::roles::network::{Network, NetworkSetup, OpenNetwork};

use crate::roles::pyramid::OpenPyramid;
use crate::tasks::{self, TaskProblems};

/// Inputs of a node that all roles share.
pub(crate) struct NodeSetup<'a> {
    pub(crate) args: &'a Args,
    pub(crate) home: &'a Home,
    /// Settings as they were loaded, with their origins.
    pub(crate) loaded: &'a LoadedConfig,
    /// Settings within the limits of the system.
    pub(crate) settings: Settings,
    pub(crate) genesis: Option<&'a Genesis>,
    pub(crate) files: FileLimits,
    /// Token of `--join`.
    pub(crate) token: Option<&'a JoinToken>,
    /// `None` outside of a cluster.
    pub(crate) member: Option<&'a Member>,
    /// Threads of the role `pyramid`.
    pub(crate) sql_runtime: Option<Handle>,
}

impl NodeSetup<'_> {
    /// Reports whether the operator has chosen the value of a setting.
    pub(crate) fn is_explicit(&self, key: &str) -> bool {
        self.loaded.origin(key).is_some_and(Origin::is_explicit)
    }

    /// Reports whether a listener may try the next ports if its port is in use.
    pub(crate) fn may_move(&self, key: &str) -> bool {
        self.args.dev && !self.is_explicit(key)
    }
}

/// Metrics and traces of all roles.
pub(crate) struct Telemetry {
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) tracer: Option<Tracer>,
}

/// Background tasks of a node, and the signal that stops them. Dropping this stops them too.
#[derive(Default)]
pub(crate) struct Tasks {
    pub(crate) stop: watch::Sender<bool>,
    pub(crate) running: JoinSet<()>,
}

impl Tasks {
    /// Returns a future that completes when the node stops.
    pub(crate) fn stopped(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut stop = self.stop.subscribe();
        // Also completes if the sender is dropped.
        async move { drop(stop.wait_for(|stop| *stop).await) }
    }

    /// Runs a task, and drops it when the node stops.
    pub(crate) fn spawn_until_stopped(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        let stopped = self.stopped();
        self.running.spawn(async move {
            tokio::select! {
                () = task => {}
                () = stopped => {}
            }
        });
    }
}

/// A running node.
pub(crate) struct Node {
    pub(crate) tasks: Tasks,
    pub(crate) network: Option<Network>,
    pub(crate) database: Option<RunningDatabase>,
    pub(crate) metrics: SocketAddr,
}

/// Database of a running node.
pub(crate) struct RunningDatabase {
    pub(crate) address: SocketAddr,
    pub(crate) server: pyralog_server::ServerHandle,
    pub(crate) task: JoinHandle<Result<(), ServerError>>,
}

impl Node {
    /// Starts the telemetry and the roles. The chain starts last, so a node that fails to start has signed nothing.
    pub(crate) async fn start(
        setup: &NodeSetup<'_>,
        network: Option<NetworkSetup<'_>>,
    ) -> Result<Self, NodeError> {
        let (settings, roles) = (&setup.settings, setup.settings.node.roles);
        let namespace = setup
            .genesis
            .map_or(STANDALONE, |genesis| genesis.chain_id().as_str());
        let (tracer, exporter) = traces::start(&settings.traces, namespace)?.unzip();
        let telemetry = Telemetry {
            metrics: Arc::new(Metrics::new(env!("CARGO_PKG_VERSION"))),
            tracer,
        };
        // Declared before everything that has handles of its threads: on an error, it is dropped last, and joins them.
        let mut threads = pyralog_core::threads::JoinOnDrop(Vec::new());
        let mut tasks = Tasks::default();
        let network = match network {
            Some(network) => {
                Some(OpenNetwork::open(setup, network, &telemetry, &tasks, &mut threads).await?)
            }
            None => None,
        };
        let (metrics_listener, metrics) = bind(settings.metrics.listen, Purpose::METRICS, false)?;
        let problems = TaskProblems::default();
        let database = if roles.pyramid {
            let mut services = ServerServices::default();
            if let Some(network) = &network {
                network.add_services(&mut services.database);
            }
            tasks::add(
                setup,
                network.as_ref().and_then(OpenNetwork::anchor_rpc),
                &problems,
                &mut services,
            )?;
            Some(OpenPyramid::open(setup, &telemetry, services).await?)
        } else {
            None
        };
        if let Some(member) = setup.member {
            member.raft.complete_start().map_err(member_error)?;
            tasks.spawn_until_stopped(
                member
                    .clone()
                    .update_metrics(Arc::clone(&telemetry.metrics)),
            );
        }
        telemetry
            .metrics
            .cluster
            .set_recovering(recovery::check(&setup.home.data).is_some());
        let server = database.as_ref().map(OpenPyramid::handle);
        let (checked, member, data) = (
            server.clone(),
            setup.member.cloned(),
            setup.home.data.clone(),
        );
        let checks: Arc<dyn Fn() -> Vec<Check> + Send + Sync> = Arc::new(move || {
            checked
                .iter()
                .map(database_check)
                .chain(member.as_ref().map(Member::check))
                .chain(recovery::check(&data))
                .chain(problems.check())
                .collect()
        });
        let network = network
            .map(|network| {
                network.start(setup, server, Arc::clone(&checks), &mut tasks, &mut threads)
            })
            .transpose()?;
        let database = database.map(|database| RunningDatabase {
            address: database.address,
            server: database.handle(),
            task: database.serve(&telemetry, &mut tasks),
        });
        let health = network.as_ref().map(|network| Arc::clone(&network.health));
        let report = move || {
            health.as_ref().map_or_else(
                || HealthReport { checks: checks() },
                |health| health.report(),
            )
        };
        tasks.running.spawn(pyralog_telemetry::health::serve(
            metrics_listener,
            telemetry.metrics,
            report,
            tasks.stopped(),
        ));
        if let Some(exporter) = exporter {
            tasks.running.spawn(exporter.run(tasks.stopped()));
        }
        let mut node = Self {
            tasks,
            network,
            database,
            metrics,
        };
        if let Some(member) = setup.member {
            node.announce_to_cluster(member);
        }
        Ok(node)
    }

    /// Gives the other members the addresses of this node, and connects to their nodes.
    fn announce_to_cluster(&mut self, member: &Member) {
        let network = self.network.as_ref();
        member.raft.set_addresses(
            self.database.as_ref().map(|database| database.address),
            network.map(|network| network.rpc),
        );
        if let Some(swarm) = network.and_then(|network| network.swarm.as_ref()) {
            self.tasks
                .spawn_until_stopped(member.clone().connect_to_members(swarm.handle()));
        }
    }
}
