//! Member of a cluster: opens its copy of the database, and serves clients.

use std::io;
use std::net::TcpListener as StdListener;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use pyralog_kv::Options;
use pyralog_pyramid::ClusterId;
use pyralog_raft::{Group, MembershipError, Role, StartError};
use pyralog_session::{Database, Gateway, MemberStorage, Services, WeakDatabase};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::task::block_in_place;
use tokio::time::sleep;
use tracing::{info, warn};

use crate::forwarded::ForwardedHandler;
use crate::gateway::{LEADER_TIMEOUT, MemberGateway};
use crate::leader::LocalLeader;
use crate::leadership::Leadership;
use crate::raft_log::{RaftLog, check_archive};
use crate::raft_member::{CHECK_INTERVAL, PARTITION, RaftMember};
use crate::refuse::refuse_clients;
use crate::replica::{self, PartitionCopy};
use crate::server::{Context, ServerError};
use crate::tasks::QueryWorker;
use pyralog_members::MemberDirError;

/// Time that open transactions have to end when the member stops. Too low: they fail. Too high: a forgotten one
/// delays the restart.
const SESSION_DRAIN_TIMEOUT: Duration = Duration::from_secs(5);
/// Time between two looks for erased rows. Too low: each erasure rewrites the log. Too high: erased rows stay
/// longer.
const ERASURE_INTERVAL: Duration = Duration::from_secs(5);
/// Number of attempts to prepare the server, which may set a password. Too low: a member stops because of a short
/// interruption of the network. Too high: it reports a wrong setting late.
const PREPARE_COUNT_MAX: u32 = 5;
/// Time between two of them.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Error of starting a member. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// The directory or its settings are invalid.
    #[error(transparent)]
    Dir(#[from] MemberDirError),
    /// The address for other members cannot be used.
    #[error("cannot listen for other members at {address}: {source}")]
    Listen {
        /// Address.
        address: String,
        /// Cause.
        source: io::Error,
    },
    /// The rows cannot be opened.
    #[error(transparent)]
    Rows(#[from] pyralog_pyramid::OpenError),
    /// The state of a group cannot be read.
    #[error("cannot open {}: {source}", path.display())]
    State {
        /// File.
        path: std::path::PathBuf,
        /// Cause.
        source: io::Error,
    },
    /// The logs cannot be opened.
    #[error(transparent)]
    Logs(#[from] pyralog_raft::OpenError),
    /// The group cannot be started.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The cluster cannot be created.
    #[error(transparent)]
    Create(#[from] MembershipError),
    /// A part of the database cannot be opened.
    #[error(transparent)]
    Database(#[from] pyralog_session::OpenError),
    /// The member cannot continue.
    #[error("the member has stopped: {0}; restart it")]
    Stopped(String),
}

/// Database on a member of a cluster.
pub(crate) struct PyramidMember {
    raft: Arc<RaftMember>,
    group: Group,
    log: Arc<RaftLog>,
    replica: PartitionCopy,
    leader: LocalLeader,
    worker: QueryWorker,
    /// Task that keeps the rows open until it is stopped.
    purging: JoinSet<()>,
}

impl PyramidMember {
    /// Starts the group of the partition. It replicates the database, but serves no clients yet.
    pub(crate) async fn start(
        raft: Arc<RaftMember>,
        storage: Options,
        open: watch::Receiver<Option<WeakDatabase>>,
    ) -> Result<Self, MemberError> {
        let dir = raft.dir();

        let log = Arc::new(RaftLog::new());
        let cluster = ClusterId::new(dir.settings.id);
        let replica = PartitionCopy::open(&dir.path, cluster, storage, Arc::clone(&log))?;
        let group = raft
            .start_group(PARTITION, Arc::new(replica.clone()))
            .await?;
        log.set_group(group.clone(), raft.membership.clone());
        let leader = LocalLeader::default();
        let worker = QueryWorker::new(open.clone());
        raft.host.set_forwarded_handler(Arc::new(ForwardedHandler {
            leader: leader.clone(),
            worker: worker.clone(),
            runtime: tokio::runtime::Handle::current(),
        }));
        let purging = JoinSet::from_iter([purge_erased_data(group.clone(), replica.clone(), open)]);
        Ok(Self {
            raft,
            group,
            log,
            replica,
            leader,
            worker,
            purging,
        })
    }

    /// Serves clients until `stop` completes, or an operator drains the member.
    pub(crate) async fn serve(
        mut self,
        listener: StdListener,
        context: Context,
        stop: BoxFuture<'static, ()>,
    ) -> Result<(), ServerError> {
        let must_stop = self.raft.membership.must_stop.clone();
        let stopped = async move {
            stop.await;
            must_stop.send_replace(true);
        };
        let mut stop = self.raft.membership.must_stop.subscribe();
        tokio::spawn(stopped);
        let mut socket = Some(listener);
        // A snapshot of the leader closes the database, and another pass opens it again.
        while let Some(listener) = socket.as_ref().filter(|_| !*stop.borrow()) {
            // Cannot fail: the replica has the sender.
            let _ = self.replica.is_installing().wait_for(|is| !is).await;
            self.raft.check()?;
            let listener = listener.try_clone().and_then(TcpListener::from_std);
            let listener = listener.map_err(ServerError::Listener)?;
            let (number, group) = (self.raft.dir().number, &self.group);
            let network = self.raft.membership.network.clone();
            let gateway = MemberGateway::new(number, group.clone(), network, self.leader.clone());
            let gateway = Arc::new(gateway);
            let database = self.open_database(&gateway, &context.services)?;
            context.gateway.send_replace(Arc::downgrade(&gateway));
            context.database.send_replace(Some(database.downgrade()));
            let leadership = Leadership {
                raft_runtime: self.raft.runtime.clone(),
                number,
                database: database.clone(),
                group: group.clone(),
                log: Arc::clone(&self.log),
                current: self.leader.clone(),
                tasks: context.tasks.clone(),
            };
            let (step_down, stepping_down) = watch::channel(false);
            let leadership = tokio::spawn(leadership.run(stepping_down));
            tokio::spawn(Arc::clone(&gateway).run(database.clone()));
            let (watched, mut failure) = (database.clone(), None);
            let ended = async {
                tokio::select! {
                    // New clients turn to other members. Transactions end before the gateway closes.
                    _ = stop.wait_for(|stop| *stop) => {
                        info!(member = number, "draining: the member stops after its open transactions");
                        return drop(socket.take());
                    }
                    () = self.wait_for_snapshot_or_failure(|| leadership.is_finished()) => {}
                    stopped = watched.watch_disk(Some(number)) => failure = Some(stopped),
                }
                gateway.close().await;
            };
            let served =
                serve_clients(listener, database, &*gateway, &context, number, ended).await;
            gateway.close().await;
            context.database.send_replace(None);
            self.worker.cancel_all();
            if let Some(leader) = self.leader.get() {
                leader.drain().await;
            }
            step_down.send_replace(true);
            let stopped = |error: tokio::task::JoinError| MemberError::Stopped(error.to_string());
            leadership.await.map_err(stopped)??;
            served?;
            if let Some(stopped) = failure {
                return Err(ServerError::Stopped(stopped));
            }
        }
        self.purging.shutdown().await;
        self.raft.membership.transfer_leadership(&self.group).await;
        Ok(())
    }

    /// Waits until the database must be closed: for a snapshot, or because the member cannot continue.
    async fn wait_for_snapshot_or_failure(&self, has_failed: impl Fn() -> bool) {
        let is_installing = self.replica.is_installing();
        while !has_failed() && self.raft.failure().is_none() && !self.raft.was_removed() {
            if *is_installing.borrow() {
                return warn!("ending all sessions to install a Raft snapshot from the leader");
            }
            sleep(CHECK_INTERVAL).await;
        }
    }

    /// Opens the database on the current rows.
    fn open_database(
        &self,
        gateway: &Arc<MemberGateway>,
        services: &Services,
    ) -> Result<Database, MemberError> {
        let pyramid = self
            .replica
            .pyramid()
            .map_err(|error| MemberError::Stopped(error.to_string()))?;
        for location in pyramid
            .archive_locations(replica::PARTITION)
            .unwrap_or_default()
        {
            tokio::task::spawn_blocking(move || {
                if let Err(cause) = check_archive(&location.to_string()) {
                    warn!("this member can neither read nor erase archived history: {cause}");
                }
            });
        }
        let storage = MemberStorage {
            pyramid,
            ids: self.raft.membership.id_source(),
            gateway: Arc::clone(gateway) as _,
        };
        Ok(Database::open_member(
            &self.raft.dir().path,
            storage,
            services.clone(),
        ))
    }
}

/// Serves clients until `ended` completes and their sessions have ended.
async fn serve_clients(
    listener: TcpListener,
    database: Database,
    gateway: &dyn Gateway,
    context: &Context,
    number: u16,
    ended: impl Future<Output = ()> + Send,
) -> Result<(), ServerError> {
    let prepared = async {
        let mut attempt = 1;
        loop {
            while gateway.wait_for_read().await.is_err() {
                sleep(CHECK_INTERVAL).await;
            }
            match context.prepare(&database).await {
                // Usually, the cluster was interrupted meanwhile.
                Err(_) if attempt < PREPARE_COUNT_MAX => attempt += 1,
                prepared => return prepared,
            }
            sleep(RETRY_INTERVAL).await;
        }
    };
    let refused = async {
        sleep(LEADER_TIMEOUT).await;
        refuse_clients(&listener).await
    };
    let mut ended = std::pin::pin!(ended);
    let mut settings = tokio::select! {
        settings = prepared => settings?,
        never = refused => match never {},
        () = &mut ended => return Ok(()),
    };
    settings.server_number = number;
    // A login waits for the leader too.
    settings.startup_timeout += LEADER_TIMEOUT;
    settings.drain_timeout = SESSION_DRAIN_TIMEOUT;
    pyralog_pgwire::serve(listener, database, settings, ended.boxed()).await;
    Ok(())
}

/// Purges erased data from the log, the tables and the column cache of this member, until its group stops.
async fn purge_erased_data(
    group: Group,
    replica: PartitionCopy,
    database: watch::Receiver<Option<WeakDatabase>>,
) {
    let mut done = (0, 0);
    while group.status().role != Role::Stopped {
        sleep(ERASURE_INTERVAL).await;
        let Ok(pyramid) = replica.pyramid() else {
            continue;
        };
        // The log has commands from before a snapshot, whose rows may be erased by now.
        let count = (replica.installed_count(), pyramid.erasure_count());
        if count == done {
            continue;
        }
        // A snapshot replaces the rows only when nobody uses them, and the log waits for it.
        drop(pyramid);
        if let Some(database) = database.borrow().as_ref().and_then(WeakDatabase::upgrade) {
            database.clear_column_cache();
        }
        if !group.erase_applied_commands().await {
            continue;
        }
        let is_purged = replica.pyramid().is_ok_and(|pyramid| {
            block_in_place(|| pyramid.purge_erased()).unwrap_or(false)
                && block_in_place(|| pyramid.finish_purge(count.1)).is_ok()
        });
        if is_purged {
            done = count;
        }
    }
}
