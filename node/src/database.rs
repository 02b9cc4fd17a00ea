//! The SQL database of the node.
//!
//! It has its own directory, memory and threads, so that queries do not delay the chain. Data of the
//! chain are [tables](crate::chain_tables) in it.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use pyralog_config::{DatabaseAuth, DatabaseSettings};
use pyralog_kv::Options;
use pyralog_pgwire::{Authentication, Limits, Settings, Tls};
use pyralog_rpc::QueryService;
use pyralog_rpc::sql_metrics::DatabaseObserver;
use pyralog_session::{Database, PasswordError, Users};
use pyralog_sql::catalog::Name;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tracing::warn;
use zeroize::Zeroizing;

use crate::chain_tables::ChainTables;
use crate::error::NodeError;
use crate::file_limits::FileLimits;
use crate::home::{Home, read_text};
use crate::listener::{Purpose, bind};

/// Name of the database.
const NAME: &str = "pyralog";

/// Maximum size of the file with the password of the user `postgres`.
const PASSWORD_BYTES_MAX: usize = 4096;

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
    format!("psql -h {host} -p {port} -U postgres {NAME}")
}

/// Returns the URL of the database.
pub(crate) fn url(address: SocketAddr) -> String {
    format!("postgresql://{address}/{NAME}")
}

/// Threads for the database, and the choice of its port.
#[derive(Clone)]
pub(crate) struct SqlThreads {
    pub(crate) runtime: Handle,
    /// Whether to try the next ports if the port is in use.
    pub(crate) tries_next_ports: bool,
}

/// Open database with its listener.
pub(crate) struct SqlServer {
    pub(crate) address: SocketAddr,
    listener: TcpListener,
    database: Database,
    access: Settings,
    runtime: Handle,
}

impl SqlServer {
    /// Opens the database, or creates it, and binds the listener.
    pub(crate) async fn open(
        home: &Home,
        settings: &DatabaseSettings,
        files: FileLimits,
        (threads, observer): (SqlThreads, DatabaseObserver),
    ) -> Result<Self, NodeError> {
        let SqlThreads {
            runtime,
            tries_next_ports,
        } = threads;
        let tls = load_tls(home, settings)?;
        let (listener, address) = {
            let _entered = runtime.enter();
            bind(settings.listen, Purpose::DATABASE, tries_next_ports)?
        };
        let options = Options {
            cache: settings.cache,
            open_file_count_max: Some(files.database),
            ..Options::default()
        };
        let name = Name::new(NAME).expect("the name is short");
        let dir = home.database();
        let database = Database::open(&dir, name, Users::new(), options)?;
        database.observe(Arc::new(observer));
        if let Some(min) = settings.log_min_duration_statement.0 {
            database.log_slow_statements(Duration::from_millis(min.get()));
        }
        let password = match &settings.password_file.0 {
            Some(path) => Some(read_password(&home.chain.join(path))?),
            None => None,
        };
        let needs_password = settings.auth == DatabaseAuth::ScramSha256;
        let opened = database.clone();
        // Sessions need a runtime with several threads.
        let authentication = runtime.spawn(async move {
            let password = password.as_ref().map(|password| password.as_str());
            if needs_password {
                return opened.require_passwords(&dir, password).await;
            }
            if let Some(password) = password {
                let set = opened.set_superuser_password(password).await;
                set.map_err(PasswordError::Set)?;
            }
            Ok(Authentication::Trust)
        });
        let authentication = authentication.await.expect("a panic is a bug");
        let authentication = authentication.map_err(|error| match error {
            PasswordError::Missing => NodeError::NoDatabasePassword,
            error => NodeError::DatabasePasswords(error),
        })?;
        let mut access = Settings {
            is_tls_required: !settings.listen.ip().is_loopback(),
            tls,
            ..Settings::new(authentication)
        };
        access.limits.session_count_max = files.database_connection_count_max / 2;
        Ok(Self {
            address,
            listener,
            database,
            access,
            runtime,
        })
    }

    /// Returns the open database.
    pub(crate) fn database(&self) -> &Database {
        &self.database
    }

    /// Returns the threads of the database.
    pub(crate) fn runtime(&self) -> &Handle {
        &self.runtime
    }

    /// Returns the service for statements of RPC clients.
    pub(crate) fn queries(&self) -> QueryService {
        QueryService::new(self.database.clone(), self.runtime.clone())
    }

    /// Serves clients until the node stops and all sessions have ended.
    pub(crate) async fn serve(self, tables: ChainTables, mut stop: watch::Receiver<bool>) {
        let stopped = async move {
            // Also completes if the sender is dropped.
            let _ = stop.wait_for(|stop| *stop).await;
        };
        let server = async move {
            if let Err(error) = self.database.set_external_tables(Arc::new(tables)) {
                let error = error.message();
                warn!(
                    error,
                    "no chain tables: rename your schema and restart the node"
                );
            }
            pyralog_pgwire::serve(self.listener, self.database, self.access, stopped).await;
        };
        // A panic was reported by its thread.
        let _ = self.runtime.spawn(server).await;
    }
}

/// Loads the certificate, and checks that other machines need it and a password.
fn load_tls(home: &Home, settings: &DatabaseSettings) -> Result<Option<Tls>, NodeError> {
    let is_local = settings.listen.ip().is_loopback();
    if !is_local && settings.auth == DatabaseAuth::Trust {
        return Err(NodeError::DatabaseTrust(settings.listen));
    }
    match (&settings.tls_cert.0, &settings.tls_key.0) {
        (Some(certificate), Some(key)) => {
            let [certificate, key] = [certificate, key].map(|path| home.chain.join(path));
            Ok(Some(Tls::load(&certificate, &key)?))
        }
        (None, None) if is_local => Ok(None),
        (None, None) => Err(NodeError::DatabaseTls(settings.listen)),
        _ => Err(NodeError::HalfOfDatabaseTls),
    }
}

fn read_password(path: &Path) -> Result<Zeroizing<String>, NodeError> {
    let text = Zeroizing::new(read_text(path, PASSWORD_BYTES_MAX)?);
    match text.lines().next() {
        None | Some("") => Err(NodeError::EmptyDatabasePassword(path.to_owned())),
        Some(password) => Ok(Zeroizing::new(password.to_owned())),
    }
}
