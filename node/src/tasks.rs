//! Tasks beside the sessions of a database: anchors, a mirror, and multi-site replication.
//!
//! In a cluster, the leader runs them. They reach their own database by SQL, within the process.
//!
//! Failure model: a task that fails never stops the node. It logs its error, and the health check `tasks` warns of it.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use pyralog_client::{Endpoint, ServerUrl};
use pyralog_config::{MirrorSettings, MultisiteSettings};
use pyralog_core::development;
use pyralog_genesis::Genesis;
use pyralog_members::{MemberDir, load_keeper_key};
use pyralog_mirror::{Mirror, Progress};
use pyralog_multisite::{Agent, Event, check_site};
use pyralog_pgwire::LocalConnector;
use pyralog_primitives::{DurationMs, SecretKey};
use pyralog_sdk::NodeUrl;
use pyralog_server::{LeaderTask, ServerServices};
use pyralog_signer::read_first_line;
use pyralog_telemetry::health::{Check, CheckState};
use tracing::{error, info, warn};

use crate::anchor::{self, AnchorSettings};
use crate::error::NodeError;
use crate::node::NodeSetup;
use crate::roles::RoleError;

/// Time between two lines about the first copy of a mirror. Too low: a long log. Too high: it seems to stand still.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);
/// Time between two attempts to begin multi-site replication. Too low: load. Too high: it starts late after
/// `pyralog db multisite init`.
const SITE_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Subjects of problems.
const MIRROR: &str = "the mirror";
const MULTISITE: &str = "multi-site replication";

/// Current problems of the tasks, by their subject. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct TaskProblems(Arc<Mutex<BTreeMap<String, String>>>);

impl TaskProblems {
    /// Records or clears a problem. Returns whether that is a change.
    fn set(&self, subject: &str, problem: Option<String>) -> bool {
        let mut problems = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let is_change = problems.get(subject) != problem.as_ref();
        match problem {
            Some(problem) => problems.insert(subject.to_owned(), problem),
            None => problems.remove(subject),
        };
        is_change
    }

    /// Returns a warning; `None` if there is no problem. The details, which may name rows, are in the log only.
    pub(crate) fn check(&self) -> Option<Check> {
        let problems = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let subject = problems.keys().next()?;
        Some(Check {
            name: "tasks",
            state: CheckState::Warn(format!("{subject} has a problem; see the log")),
        })
    }
}

/// Clears the problems whose subjects begin with a prefix when it is dropped: another member may be the leader then.
struct Scope(TaskProblems, &'static str);

impl Drop for Scope {
    fn drop(&mut self) {
        let mut problems = (self.0).0.lock().unwrap_or_else(PoisonError::into_inner);
        problems.retain(|subject, _| !subject.starts_with(self.1));
    }
}

/// Runs a task, and reports its panic as a problem. Its problems last until the result is dropped.
fn supervise(
    subject: &'static str,
    task: impl Future<Output = ()> + Send + 'static,
    problems: &TaskProblems,
) -> BoxFuture<'static, ()> {
    let scope = Scope(problems.clone(), subject);
    async move {
        if AssertUnwindSafe(task).catch_unwind().await.is_err() {
            error!("{subject} has stopped because of a bug; report it, and restart the node");
            scope.0.set(subject, Some("panic".to_owned()));
        }
        std::future::pending::<()>().await;
    }
    .boxed()
}

/// Adds the tasks that the settings ask for. `own_rpc` is the address of this node, if it can anchor the database.
pub(crate) fn add(
    setup: &NodeSetup<'_>,
    own_rpc: Option<SocketAddr>,
    problems: &TaskProblems,
    services: &mut ServerServices,
) -> Result<(), NodeError> {
    if let Some(anchors) = anchor_settings(setup, own_rpc)? {
        // Anchors name its public key.
        services.database.signing_key = Some(anchors.keeper.clone());
        let problems = problems.clone();
        services.tasks.push(Arc::new(move |database, _| {
            supervise(
                "anchoring",
                anchor::run(database.start_anchoring(), anchors.clone()),
                &problems,
            )
        }));
    }
    services
        .tasks
        .extend(mirror_task(&setup.settings.mirror, problems.clone())?);
    services
        .tasks
        .extend(multisite_task(&setup.settings.multisite, problems.clone())?);
    Ok(())
}

/// Returns the settings of anchoring; `None` if the database is not anchored.
fn anchor_settings(
    setup: &NodeSetup<'_>,
    own_rpc: Option<SocketAddr>,
) -> Result<Option<AnchorSettings>, NodeError> {
    let settings = &setup.settings.database;
    let node = match (&settings.anchor_node, own_rpc) {
        (Some(url), _) => url
            .parse::<NodeUrl>()
            .map_err(NodeError::setting("database.anchor_node"))?
            .http(),
        (None, Some(rpc)) if rpc.ip().is_unspecified() => {
            format!("http://{}:{}", Ipv4Addr::LOCALHOST, rpc.port())
        }
        (None, Some(rpc)) => format!("http://{rpc}"),
        (None, None) => return Ok(None),
    };
    let Some(genesis) = setup
        .genesis
        .filter(|_| settings.anchor_interval != DurationMs::new(0))
    else {
        return Ok(None);
    };
    let owner = match settings.journal_owner.as_str() {
        "keeper" => None,
        text => Some(text.parse().map_err(|_| NodeError::JournalOwner {
            text: text.to_owned(),
        })?),
    };
    Ok(Some(AnchorSettings {
        interval: Duration::from_millis(settings.anchor_interval.get()),
        keeper: keeper_key(setup, genesis)?,
        owner,
        genesis: genesis.clone(),
        node,
    }))
}

/// Returns the key that pays for anchors. A node of a development network that has none uses a funded one.
pub(crate) fn keeper_key(setup: &NodeSetup<'_>, genesis: &Genesis) -> Result<SecretKey, NodeError> {
    let funded = development::keeper_key();
    let is_funded = genesis.is_development()
        && genesis
            .accounts()
            .contains_key(&funded.public_key().address());
    let has_own =
        setup.home.keeper_key().exists() || !matches!(MemberDir::find(&setup.home.data), Ok(None));
    if is_funded && setup.settings.node.roles.network && !has_own {
        return Ok(funded);
    }
    Ok(load_keeper_key(&setup.home.data).map_err(RoleError::Dir)?)
}

/// Returns the endpoint of another database.
fn remote(
    key: &'static str,
    url: &str,
    password_file: Option<&Path>,
) -> Result<Endpoint, NodeError> {
    let mut url: ServerUrl = url.parse().map_err(NodeError::setting(key))?;
    if let Some(path) = password_file {
        url.password = Some(read_first_line(path)?.into());
    }
    Ok(url.into())
}

fn local(role: &str, connector: LocalConnector) -> Endpoint {
    Endpoint::in_process(role.to_owned(), move || connector.connect())
}

fn mirror_task(
    settings: &MirrorSettings,
    problems: TaskProblems,
) -> Result<Option<LeaderTask>, NodeError> {
    let Some(source) = &settings.source else {
        return Ok(None);
    };
    let source = remote("mirror.source", source, settings.password_file.0.as_deref())?;
    let tables = settings.tables.0.iter().map(|name| name.parse());
    let tables: Vec<_> = tables
        .collect::<Result<_, _>>()
        .map_err(NodeError::setting("mirror.tables"))?;
    if tables.is_empty() {
        return Err(NodeError::setting("mirror.tables")(
            pyralog_mirror::MirrorError::NoTables,
        ));
    }
    let (name, role, allows_no_key) = (
        settings.name.clone(),
        settings.role.clone(),
        settings.allow_tables_without_key,
    );
    let create = move |target| {
        let mirror = Mirror::new(&name, source.clone(), target, tables.clone());
        mirror.map(|mirror| {
            if allows_no_key {
                mirror.allow_tables_without_key()
            } else {
                mirror
            }
        })
    };
    create(ServerUrl::default().into()).map_err(NodeError::setting("mirror.name"))?;
    Ok(Some(Arc::new(move |_, connector| {
        let mirror = create(local(&role, connector)).expect("the name was checked");
        supervise(MIRROR, run_mirror(mirror, problems.clone()), &problems)
    })))
}

async fn run_mirror(mirror: Mirror, problems: TaskProblems) {
    let mut shown: Option<Instant> = None;
    let report = |progress| match progress {
        Progress::CreatingSlot => info!("mirror: waiting for the open transactions of the source"),
        Progress::Copied { table, rows }
            if shown.is_none_or(|shown| shown.elapsed() > PROGRESS_INTERVAL) =>
        {
            shown = Some(Instant::now());
            info!(rows, "mirror: copying {table}");
        }
        Progress::Copied { .. } | Progress::Committed { .. } => {}
        Progress::Following { position } => {
            problems.set(MIRROR, None);
            info!("mirror: the copies follow the source from {position}");
        }
        Progress::Retrying { error, pause } => {
            problems.set(MIRROR, Some(error.to_string()));
            warn!("mirror: {error}; trying again in {} s", pause.as_secs());
        }
    };
    if let Err(error) = mirror.run(std::future::pending(), report).await {
        problems.set(MIRROR, Some(error.to_string()));
        error!("the mirror has stopped until the node restarts: {error}");
    }
}

fn multisite_task(
    settings: &MultisiteSettings,
    problems: TaskProblems,
) -> Result<Option<LeaderTask>, NodeError> {
    if !settings.enabled {
        return Ok(None);
    }
    let mut peers = Vec::new();
    for url in &settings.peers.0 {
        let peer = remote("multisite.peers", url, settings.password_file.0.as_deref())?;
        check_site(&peer.url).map_err(NodeError::setting("multisite.peers"))?;
        peers.push(peer);
    }
    let settings = settings.clone();
    Ok(Some(Arc::new(move |_, connector| {
        let agent = Agent {
            local: local(&settings.role, connector),
            peers: peers.clone(),
            interval: Duration::from_millis(settings.interval.get()),
            repair_interval: Duration::from_millis(settings.repair_interval.get()),
        };
        let shared = problems.clone();
        // The compiler cannot prove that the agent's future is `Send`, so it gets a thread.
        let task = async move {
            let (_running, dropped) = tokio::sync::oneshot::channel::<()>();
            let run = move || {
                tokio::runtime::Handle::current().block_on(async {
                    tokio::select! {
                        biased;
                        _ = dropped => {}
                        () = run_site(agent, shared) => {}
                    }
                });
            };
            if let Err(error) = tokio::task::spawn_blocking(run).await
                && error.is_panic()
            {
                std::panic::resume_unwind(error.into_panic());
            }
        };
        supervise(MULTISITE, task, &problems)
    })))
}

async fn run_site(agent: Agent, problems: TaskProblems) {
    let report = |peer: Option<usize>, event| {
        let url = peer.map(|index| &agent.peers[index].url);
        let subject = peer.map_or_else(
            || MULTISITE.to_owned(),
            |index| format!("{MULTISITE} from peer {}", index + 1),
        );
        let problem = match event {
            Event::CaughtUp => None,
            Event::Failed(error) => Some(error.to_string()),
        };
        let is_new = problems.set(&subject, problem.clone());
        match (problem, url) {
            (None, None) => info!("multisite: capturing the changes of this database"),
            (None, Some(url)) => info!("multisite: caught up with {url}"),
            (Some(error), None) if is_new => {
                warn!("multisite: cannot capture the changes of this database: {error}");
            }
            (Some(error), Some(url)) if is_new => {
                warn!("multisite: cannot replicate from {url}: {error}");
            }
            _ => {}
        }
    };
    loop {
        let Err(error) = agent.run(report).await;
        report(None, Event::Failed(error));
        tokio::time::sleep(SITE_RETRY_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn panic_of_a_task_is_a_problem_until_the_task_is_dropped() {
        let problems = TaskProblems::default();
        let mut task = supervise(MIRROR, async { panic!("planted") }, &problems);
        assert!((&mut task).now_or_never().is_none() && problems.check().is_some());
        drop(task);
        assert!(problems.check().is_none());
    }
}
