//! Sessions through the protocol, as clients use them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod access;
mod archive;
mod chain;
mod clients;
mod concurrency;
mod definitions;
mod engines;
mod erasure;
mod errors;
mod explain;
mod expressions;
mod external;
mod history;
mod hostile;
mod isolation;
mod limits;
mod login;
mod monitor;
mod privileges;
mod protocol;
mod serializable;
mod shared;
mod statements;

use std::net::SocketAddr;
use std::path::Path;

use pyralog_kv::Options;
use pyralog_pgwire::{Authentication, Settings, serve};
use pyralog_session::{Database, Services};
use tokio::net::TcpListener;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, Config, NoTls, SimpleQueryMessage};

/// Server with a database in a directory.
struct Server {
    address: SocketAddr,
    database: Database,
    /// Database to which clients connect.
    name: &'static str,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Server {
    async fn start(dir: &Path) -> Self {
        Self::start_with(dir, Authentication::Trust).await
    }

    async fn start_with_services(dir: &Path, services: Services) -> Self {
        Self::open(dir, Authentication::Trust, services).await
    }

    async fn start_with(dir: &Path, authentication: Authentication) -> Self {
        Self::open(dir, authentication, Services::default()).await
    }

    async fn open(dir: &Path, authentication: Authentication, services: Services) -> Self {
        let database = Database::open(dir, Options::default(), services).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let (stop, stopped) = oneshot::channel();
        let settings = Settings::new(authentication);
        let task = tokio::spawn(serve(listener, database.clone(), settings, async {
            let _ = stopped.await;
        }));
        Self {
            address,
            database,
            name: "pyralog",
            stop,
            task,
        }
    }

    async fn stop(self) {
        self.stop.send(()).unwrap();
        self.task.await.unwrap();
    }

    async fn connect(&self) -> Client {
        connect_to(self.address.port(), "alice", self.name)
            .await
            .unwrap()
            .0
    }
}

/// Connects to a server. The task ends when the connection is closed.
async fn connect(port: u16) -> Result<(Client, JoinHandle<()>), tokio_postgres::Error> {
    connect_to(port, "alice", "pyralog").await
}

async fn connect_to(
    port: u16,
    user: &str,
    database: &str,
) -> Result<(Client, JoinHandle<()>), tokio_postgres::Error> {
    let mut config = Config::new();
    config
        .host("127.0.0.1")
        .port(port)
        .user(user)
        .dbname(database);
    let (client, connection) = config.connect(NoTls).await?;
    let task = tokio::spawn(async move {
        // The client gets the error too.
        let _ = connection.await;
    });
    Ok((client, task))
}

/// Runs statements and returns their rows: values separated by `|`, rows by `;`.
async fn rows(client: &Client, sql: &str) -> Result<String, tokio_postgres::Error> {
    let messages = client.simple_query(sql).await?;
    let rows = messages.iter().filter_map(|message| match message {
        SimpleQueryMessage::Row(row) => {
            let values = (0..row.len()).map(|index| row.get(index).unwrap_or("NULL"));
            Some(values.collect::<Vec<_>>().join("|"))
        }
        _ => None,
    });
    Ok(rows.collect::<Vec<_>>().join(";"))
}

/// Runs statements that must fail, and returns the SQLSTATE.
async fn failure(client: &Client, sql: &str) -> String {
    let error = rows(client, sql).await.unwrap_err();
    error.code().map_or_else(
        || error.to_string(),
        |code: &SqlState| code.code().to_owned(),
    )
}
