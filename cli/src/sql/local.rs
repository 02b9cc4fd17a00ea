//! Server in this process, for a database that no other one has open.
//!
//! It listens on this machine, so other users could connect. A random password, which only this
//! process knows, keeps them out.

use std::fmt::Write as _;
use std::net::Ipv4Addr;
use std::path::Path;

use pyralog_kv::Options;
use pyralog_pgwire::{Authentication, ScramVerifier, Settings, serve};
use pyralog_server::MemberDir;
use pyralog_session::{Database, ROWS, Users};
use pyralog_sql::catalog::Name;
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_postgres::config::SslMode;
use zeroize::Zeroizing;

use super::ServerUrl;
use super::url::user_name;
use crate::error::CliError;

/// Name of the database.
const DATABASE: &str = "pyralog";

/// Server of a database in a directory.
pub(crate) struct LocalServer {
    pub(crate) url: ServerUrl,
    pub(crate) password: Zeroizing<String>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl LocalServer {
    /// Opens a database and serves it.
    pub(crate) async fn start(dir: &Path) -> Result<Self, CliError> {
        if let Some(member) = MemberDir::find(dir)? {
            let address = member.member().client_address.clone();
            return Err(CliError::MemberOfCluster { address });
        }
        if !dir.join(ROWS).is_dir() {
            let path = dir.to_owned();
            return Err(CliError::NoDatabase { path });
        }
        let mut random = Zeroizing::new([0; 32]);
        getrandom::fill(&mut *random).map_err(CliError::Randomness)?;
        let mut password = Zeroizing::new(String::with_capacity(2 * random.len()));
        for byte in random.iter() {
            write!(password, "{byte:02x}").expect("writing to a string cannot fail");
        }
        let user = user_name();
        let verifier = ScramVerifier::from_password(&password).map_err(CliError::Randomness)?;
        let name = Name::new(DATABASE).expect("the name is short");
        let users = Users::from([(user.clone(), verifier)]);
        let database = Database::open(dir, name, users, Options::default());
        let database = database.map_err(|problem| {
            if problem.is_in_use() {
                CliError::DatabaseInUse(problem)
            } else {
                problem.into()
            }
        })?;
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
        let listener = listener.map_err(CliError::Runtime)?;
        let address = listener.local_addr().map_err(CliError::Runtime)?;
        let mut secret = [0; 32];
        getrandom::fill(&mut secret).map_err(CliError::Randomness)?;
        let settings = Settings::new(Authentication::Scram { secret });
        let (stop, stopped) = oneshot::channel();
        let task = tokio::spawn(serve(listener, database, settings, async {
            // The program ends if the sender is gone.
            let _ = stopped.await;
        }));
        Ok(Self {
            url: ServerUrl {
                host: address.ip().to_string(),
                port: address.port(),
                user,
                password: None,
                database: DATABASE.to_owned(),
                tls: SslMode::Disable,
            },
            password,
            stop,
            task,
        })
    }

    /// Ends the sessions and closes the database.
    pub(crate) async fn stop(self) {
        // The server may have ended already.
        let _ = self.stop.send(());
        let _ = self.task.await;
    }
}
