//! Role `pyramid`: the SQL database, alone or as a member of a cluster.
//!
//! It has its own memory and threads, so that queries do not delay the chain. With the role `network`, the data of
//! the chain are [tables](crate::chain_tables) in it, and clients can connect to shared databases.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use pyralog_config::DatabaseAuth;
use pyralog_kv::Options;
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

use super::RoleError;
use crate::error::NodeError;
use crate::home::STANDALONE;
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
}

impl OpenPyramid {
    /// Opens the database, or creates it.
    pub(crate) async fn open(
        setup: &NodeSetup<'_>,
        telemetry: &Telemetry,
        mut services: ServerServices,
    ) -> Result<Self, NodeError> {
        let settings = &setup.settings.database;
        let member = setup.member.map(|member| Arc::clone(&member.raft));
        let (listen, tries_next_ports) = match &member {
            Some(member) if !setup.is_explicit("database.listen") => (
                member.dir().client_address().map_err(RoleError::Dir)?,
                false,
            ),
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
        if member.is_none() && !setup.home.data.join(ROWS).exists() {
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
                reserve: setup.settings.store.free_bytes_min,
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
pub(crate) fn access(setup: &NodeSetup<'_>, address: SocketAddr) -> Result<Access, NodeError> {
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
