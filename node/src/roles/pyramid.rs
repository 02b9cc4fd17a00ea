//! Role `pyramid`: the SQL database, alone or as a member of a cluster.
//!
//! It has its own memory and threads, so that queries do not delay the chain. With the role `network`, the data of
//! the chain are [tables](crate::chain_tables) in it, and clients can connect to shared databases.

use std::net::{SocketAddr, ToSocketAddrs as _};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use pyralog_config::DatabaseAuth;
use pyralog_kv::Options;
use pyralog_members::{JoinRole, MemberDir};
use pyralog_pgwire::Limits;
use pyralog_rpc::sql_metrics::{DatabaseObserver, update_usage};
use pyralog_server::{
    Access, AccessOptions, Server, ServerError, ServerHandle, ServerServices, ServerSettings,
};
use pyralog_session::{DATABASE_NAME, ROWS};
use pyralog_signer::read_first_line;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tracing::{info, warn};

use super::{RoleError, read_invitation};
use crate::error::NodeError;
use crate::home::{OBELISK, STANDALONE};
use crate::listener::{Purpose, bind};
use crate::node::{NodeSetup, Tasks, Telemetry};

/// Interval at which the metrics of the current use are updated. Too low: CPU time. Too high: they are out of date.
const USAGE_INTERVAL: Duration = Duration::from_secs(1);

/// Number of connections that the server accepts, with those that only log in or cancel.
pub(crate) fn connection_count_max() -> usize {
    2 * Limits::default().session_count_max
}

/// Returns the command that connects to the database.
pub(crate) fn psql(address: SocketAddr) -> String {
    let (ip, port) = (address.ip(), address.port());
    let host = if ip.is_unspecified() {
        "HOST".to_owned()
    } else {
        ip.to_string()
    };
    format!("psql -h {host} -p {port} -U postgres {DATABASE_NAME}")
}

/// Returns the URL of the database.
pub(crate) fn url(address: SocketAddr) -> String {
    format!("postgresql://{address}/{DATABASE_NAME}")
}

/// Database that has started, and does not serve clients yet.
pub(crate) struct OpenPyramid {
    server: Server,
    runtime: Handle,
    pub(crate) address: SocketAddr,
    /// Number in the cluster; `None` if the node has the only copy.
    pub(crate) member: Option<u16>,
}

impl OpenPyramid {
    /// Opens the database, or creates it, or joins a cluster.
    pub(crate) async fn open(
        setup: &NodeSetup<'_>,
        telemetry: &Telemetry,
        mut services: ServerServices,
    ) -> Result<Self, NodeError> {
        let settings = &setup.settings.database;
        let mut member = MemberDir::find(&setup.home.data).map_err(RoleError::Dir)?;
        match &mut member {
            Some(member) => member.peer_listen = setup.settings.cluster.listen,
            None if setup.settings.cluster.listen.is_some() => {
                return Err(NodeError::setting("cluster.listen")(
                    "the node is not a member of a cluster; remove the setting",
                ));
            }
            None => {}
        }
        if member.is_some() && setup.args.failover.is_some() {
            return Err(NodeError::Usage("a member of a database cluster cannot run with --failover, which restarts it at each takeover; use two processes".to_owned()));
        }
        let (listen, tries_next_ports) = match &member {
            Some(member) if !setup.is_explicit("database.listen") => {
                (member.client_address().map_err(RoleError::Dir)?, false)
            }
            _ => (settings.listen, setup.may_move("database.listen")),
        };
        let access = access(setup, listen)?;
        let (listener, address) = bind(listen, Purpose::DATABASE, tries_next_ports)?;
        services.database.observer = Some(Arc::new(DatabaseObserver {
            metrics: Arc::clone(&telemetry.metrics),
            tracer: telemetry.tracer.clone(),
            is_text_exported: setup.settings.traces.statement_text,
        }));
        services.database.log_min_duration = settings
            .log_min_duration_statement
            .0
            .map(|min| Duration::from_millis(min.get()));
        let number = member.as_ref().map(|member| member.number);
        if let Some(member) = &member {
            info!(
                "starting member {} with peer address {}",
                member.number,
                member.member().peer_address
            );
        } else if !setup.home.data.join(ROWS).exists() {
            info!("creating a new database in {}", setup.home.data.display());
            let standalone = setup.home.directory.join(STANDALONE);
            if standalone.join(ROWS).exists() {
                warn!(
                    "this is not the database in {0}; to use that one, start with --data-dir {0}",
                    standalone.display()
                );
            }
        }
        let settings = ServerSettings {
            dir: setup.home.data.clone(),
            member,
            listener: listener.into_std().map_err(ServerError::Listener)?,
            access,
            storage: Options {
                cache: settings.cache,
                open_file_count_max: Some(setup.files.database),
                ..Options::default()
            },
            session_count_max: setup.files.database_connection_count_max / 2,
        };
        let runtime = setup.sql_runtime.clone().expect("the role has its threads");
        let server = runtime
            .spawn(Server::start(settings, services))
            .await
            .expect("a panic is a bug")?;
        Ok(Self {
            server,
            runtime,
            address,
            member: number,
        })
    }

    pub(crate) fn handle(&self) -> ServerHandle {
        self.server.handle()
    }

    /// Serves clients until the node stops. The task ends earlier after an error, or if an operator drains the member.
    pub(crate) fn serve(
        self,
        telemetry: &Telemetry,
        tasks: &mut Tasks,
    ) -> JoinHandle<Result<(), ServerError>> {
        let (server, metrics) = (self.handle(), Arc::clone(&telemetry.metrics));
        tasks.spawn_until_stopped(async move {
            loop {
                if let Some(database) = server.database() {
                    update_usage(&metrics, &database);
                }
                tokio::time::sleep(USAGE_INTERVAL).await;
            }
        });
        self.runtime.spawn(self.server.run(tasks.stopped().boxed()))
    }
}

/// Checks the passwords and the certificate for clients at an address.
fn access(setup: &NodeSetup<'_>, address: SocketAddr) -> Result<Access, NodeError> {
    let settings = &setup.settings.database;
    let options = AccessOptions {
        address,
        needs_passwords: settings.auth == DatabaseAuth::ScramSha256,
        password: settings
            .password_file
            .0
            .as_deref()
            .map(read_first_line)
            .transpose()?,
        tls_cert: settings.tls_cert.0.clone(),
        tls_key: settings.tls_key.0.clone(),
        allows_plaintext: settings.allow_plaintext,
    };
    Ok(Access::new(options).map_err(ServerError::Access)?)
}

/// Joins the cluster that the command line names, unless the node is a member already.
pub(crate) async fn join(setup: &NodeSetup<'_>) -> Result<(), NodeError> {
    let usage = || {
        let message = "joining needs --member with two addresses of this machine, one for clients and one for peers, such as \
                       10.0.0.2:5432,10.0.0.2:9092";
        NodeError::Usage(message.to_owned())
    };
    let (dir, advertised) = (&setup.home.data, setup.args.member.as_ref());
    if let Some(found) = MemberDir::find(dir).map_err(RoleError::Dir)? {
        let joined = found.member();
        if advertised.is_some_and(|own| {
            own.client != joined.client_address || own.peer != joined.peer_address
        }) {
            return Err(RoleError::OtherAddresses(Box::new(joined.clone())).into());
        }
        return Ok(());
    }
    let Some((address, token)) = read_invitation(setup.args)? else {
        if MemberDir::is_joining(dir) {
            return Err(RoleError::NotJoined {
                dir: dir.clone(),
                role: JoinRole::Pyramid,
            }
            .into());
        }
        return Ok(());
    };
    if dir.join(ROWS).exists() {
        return Err(RoleError::HasDatabase(dir.clone()).into());
    }
    if setup.settings.node.roles.obelisk && !dir.join(OBELISK).exists() {
        return Err(NodeError::Usage("a token admits one role; join with --role pyramid, then restart with both roles and a token for obelisk".to_owned()));
    }
    let advertised = advertised.ok_or_else(usage)?;
    // A member that cannot start would stay in the cluster as a learner.
    let resolve = |address: &str| address.to_socket_addrs().ok()?.next();
    let client = setup
        .is_explicit("database.listen")
        .then_some(setup.settings.database.listen);
    let client = client
        .or_else(|| resolve(&advertised.client))
        .ok_or_else(usage)?;
    let peer = setup
        .settings
        .cluster
        .listen
        .or_else(|| resolve(&advertised.peer))
        .ok_or_else(usage)?;
    access(setup, client)?;
    drop((
        bind(client, Purpose::DATABASE, false)?,
        bind(peer, Purpose::MEMBERS, false)?,
    ));
    info!(address, "joining the cluster");
    Ok(token
        .join_pyramid(address, dir, advertised.clone())
        .await
        .map_err(RoleError::Join)?)
}
