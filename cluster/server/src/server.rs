//! The one way to start a database: [`Server::start`].

use std::io;
use std::net::TcpListener as StdListener;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use futures::FutureExt as _;
use futures::future::BoxFuture;
use pyralog_kv::{Options, StoreStopped};
use pyralog_pgwire::{LocalConnector, LocalListener, Settings, local_channel};
use pyralog_session::{Database, Services, WeakDatabase};
use tokio::net::TcpListener;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;

use crate::access::{Access, AccessError};
use crate::gateway::MemberGateway;
use crate::member::{MemberError, PyramidMember};
use crate::raft_member::RaftMember;

/// Function that starts a task which must run once for a database, such as anchoring it. In a cluster, the leader
/// runs it, and drops it when it steps down. The connector opens SQL sessions without a password.
pub type LeaderTask =
    Arc<dyn Fn(&Database, LocalConnector) -> BoxFuture<'static, ()> + Send + Sync>;

/// Settings of a database server.
pub struct ServerSettings {
    /// Directory of the database, which is created if it does not exist.
    pub dir: PathBuf,
    /// Membership in a cluster; `None` if the server has the only copy.
    pub member: Option<Arc<RaftMember>>,
    /// Listener for clients, in non-blocking mode.
    pub listener: StdListener,
    /// Passwords and TLS.
    pub access: Access,
    /// Cache and files of the rows.
    pub storage: Options,
    /// Maximum number of sessions.
    pub session_count_max: usize,
}

/// Services that the node gives to its database server.
#[derive(Clone, Default)]
pub struct ServerServices {
    /// Services of the sessions.
    pub database: Services,
    /// Tasks beside the sessions.
    pub tasks: Vec<LeaderTask>,
}

/// Error that prevents a server from starting, or stops it. The operator must act.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The database cannot be opened.
    #[error("cannot open the SQL database: {0}")]
    Open(#[from] pyralog_session::OpenError),
    /// The passwords cannot be used.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The member of a cluster cannot start or continue.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// A write to the disk has failed.
    #[error(transparent)]
    Stopped(StoreStopped),
    /// The listener for clients cannot be used.
    #[error("cannot listen for clients: {0}")]
    Listener(io::Error),
}

/// Database server that has started, and serves clients once it [runs](Self::run).
pub struct Server {
    mode: Mode,
    listener: StdListener,
    context: Context,
}

enum Mode {
    Single(Database, Box<Settings>),
    Member(Box<PyramidMember>),
}

/// Everything that a server needs each time that it opens its database.
pub(crate) struct Context {
    dir: PathBuf,
    access: Access,
    session_count_max: usize,
    local: LocalListener,
    pub(crate) services: Services,
    pub(crate) tasks: LeaderTasks,
    /// Database, while it is open.
    pub(crate) database: watch::Sender<Option<WeakDatabase>>,
    /// Connection of a member to its leader, while the database is open.
    pub(crate) gateway: watch::Sender<Weak<MemberGateway>>,
}

/// Tasks of a database, with their connection to its server.
#[derive(Clone)]
pub(crate) struct LeaderTasks {
    tasks: Vec<LeaderTask>,
    connector: LocalConnector,
}

/// Access to a running server, for health checks, metrics and statements. Clones share it.
#[derive(Clone)]
pub struct ServerHandle {
    database: watch::Receiver<Option<WeakDatabase>>,
    gateway: watch::Receiver<Weak<MemberGateway>>,
}

impl Server {
    /// Opens a database, alone or as a member of a cluster. Needs a runtime with several threads, on which its
    /// sessions will run.
    pub fn start(
        settings: ServerSettings,
        services: ServerServices,
    ) -> BoxFuture<'static, Result<Self, ServerError>> {
        async move {
            let (connector, local) = local_channel();
            let context = Context {
                dir: settings.dir,
                access: settings.access,
                session_count_max: settings.session_count_max,
                local,
                services: services.database,
                tasks: LeaderTasks {
                    tasks: services.tasks,
                    connector,
                },
                database: watch::Sender::new(None),
                gateway: watch::Sender::default(),
            };
            let mode = if let Some(member) = settings.member {
                let open = context.database.subscribe();
                Mode::Member(Box::new(
                    PyramidMember::start(member, settings.storage, open).await?,
                ))
            } else {
                let database =
                    Database::open(&context.dir, settings.storage, context.services.clone())?;
                let wire = context.prepare(&database).await?;
                context.database.send_replace(Some(database.downgrade()));
                Mode::Single(database, Box::new(wire))
            };
            Ok(Self {
                mode,
                listener: settings.listener,
                context,
            })
        }
        .boxed()
    }

    /// Returns a handle, which does not keep the server running.
    pub fn handle(&self) -> ServerHandle {
        ServerHandle {
            database: self.context.database.subscribe(),
            gateway: self.context.gateway.subscribe(),
        }
    }

    /// Serves clients until `stop` completes, or an operator drains the member. Returns when all sessions have ended.
    pub fn run(self, stop: BoxFuture<'static, ()>) -> BoxFuture<'static, Result<(), ServerError>> {
        let Self {
            mode,
            listener,
            context,
        } = self;
        match mode {
            Mode::Member(member) => member.serve(listener, context, stop).boxed(),
            Mode::Single(database, settings) => async move {
                let listener = TcpListener::from_std(listener).map_err(ServerError::Listener)?;
                let mut tasks = context.tasks.start(&database);
                let (watched, (failed, mut failure)) = (database.clone(), oneshot::channel());
                let stop = async move {
                    tokio::select! {
                        () = stop => {}
                        stopped = watched.watch_disk(None) => drop(failed.send(stopped)),
                    }
                    tasks.shutdown().await;
                };
                pyralog_pgwire::serve(listener, database, *settings, stop.boxed()).await;
                failure
                    .try_recv()
                    .map_or(Ok(()), |stopped| Err(ServerError::Stopped(stopped)))
            }
            .boxed(),
        }
    }
}

impl Context {
    /// Sets the password of the superuser, and returns the settings of the protocol.
    pub(crate) async fn prepare(&self, database: &Database) -> Result<Settings, AccessError> {
        let mut settings = self.access.prepare(database, &self.dir).await?;
        settings.limits.session_count_max = self.session_count_max;
        settings.local = Some(self.local.clone());
        Ok(settings)
    }
}

impl LeaderTasks {
    /// Starts all tasks. Dropping the result stops them.
    pub(crate) fn start(&self, database: &Database) -> JoinSet<()> {
        self.tasks
            .iter()
            .map(|start| start(database, self.connector.clone()))
            .collect()
    }
}

impl ServerHandle {
    /// Returns the database; `None` while a member starts or installs a snapshot, and after the server has stopped.
    pub fn database(&self) -> Option<Database> {
        self.database.borrow().as_ref()?.upgrade()
    }

    /// Returns the reason why the server cannot execute statements now, if there is one.
    pub fn problem(&self) -> Option<String> {
        if self
            .gateway
            .borrow()
            .upgrade()
            .is_some_and(|gateway| !gateway.is_registered())
        {
            return Some("the member reaches no leader; see pyralog cluster status".to_owned());
        }
        match self.database() {
            Some(database) => database.failure(),
            None => {
                Some("the database is closed: it starts, stops, or installs a snapshot".to_owned())
            }
        }
    }
}
