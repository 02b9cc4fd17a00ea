//! Clients of the systems that have databases: SQL sessions, and the command line.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use pyralog_kit::proxy::Proxies;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use super::NodeInfo;
use super::nemesis::RECOVERY_TIMEOUT;
use crate::net::addresses::{SQL_PORT, socket};

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Clients of all nodes. Only one command line runs at a time.
pub(super) struct Clients {
    pub(super) names: Vec<String>,
    pub(super) addresses: Vec<Ipv4Addr>,
    /// Path of `pyralog`.
    program: PathBuf,
    directory: PathBuf,
    proxies: Proxies,
}

impl Clients {
    pub(super) fn new(
        nodes: &[NodeInfo],
        addresses: Vec<Ipv4Addr>,
        node_program: &Path,
        directory: &Path,
        proxies: &Proxies,
    ) -> Self {
        Self {
            names: nodes.iter().map(|node| node.name.clone()).collect(),
            addresses,
            program: node_program.with_file_name("pyralog"),
            directory: directory.to_owned(),
            proxies: proxies.clone(),
        }
    }

    pub(super) fn socket(&self, node: usize, port: u16) -> SocketAddr {
        socket(self.addresses[node], port)
    }

    pub(super) fn url(&self, node: usize, port: u16) -> String {
        format!("postgresql://postgres@{}/pyralog", self.socket(node, port))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.join(name)
    }

    /// Returns the words of a command line, in which `DIR` stands for the directory of the system.
    pub(super) fn split(&self, line: &str) -> Vec<String> {
        let directory = self.directory.to_string_lossy();
        line.split_whitespace()
            .map(|word| word.replace("DIR", &directory))
            .collect()
    }

    /// Runs `pyralog`, and returns its output; as an error if it fails.
    pub(super) async fn run(&self, line: &str) -> Result<String, String> {
        let log = self.path("pyralog.out");
        let file = fs::File::create(&log).map_err(|error| error.to_string())?;
        let mut child = Command::new(&self.program)
            .args(self.split(&format!("--home DIR {line}")))
            .stdout(file.try_clone().map_err(|error| error.to_string())?)
            .stderr(file)
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| format!("cannot start pyralog: {error}"))?;
        // The proxies accept only known processes.
        self.proxies
            .set_pid(self.names.len(), child.id().unwrap_or_default());
        let has_succeeded = child.wait().await.is_ok_and(|status| status.success());
        let output = fs::read_to_string(log).map_err(|error| error.to_string())?;
        if has_succeeded {
            Ok(output)
        } else {
            Err(format!("`pyralog {line}` failed: {output}"))
        }
    }

    /// Runs `pyralog` until it succeeds.
    pub(super) async fn run_until_success(&self, line: &str) -> Result<String, String> {
        retry(async || self.run(line).await).await
    }

    pub(super) async fn connect(&self, node: usize) -> Result<Client, tokio_postgres::Error> {
        let (client, connection) =
            tokio_postgres::connect(&self.url(node, SQL_PORT), NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }

    /// Runs statements on a new connection, and returns all rows, whose values must be integers or null.
    pub(super) async fn query(
        &self,
        node: usize,
        sql: &str,
    ) -> Result<Vec<Vec<Option<i64>>>, String> {
        let messages = async { self.connect(node).await?.simple_query(sql).await }
            .await
            .map_err(|error| format!("`{sql}` failed on {}: {error:?}", self.names[node]))?;
        let rows = messages.iter().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => Some(
                (0..row.len())
                    .map(|column| row.get(column)?.parse().ok())
                    .collect(),
            ),
            _ => None,
        });
        Ok(rows.collect())
    }
}

/// Repeats an attempt until it succeeds. Returns its last error when the time for a recovery is over.
pub(super) async fn retry<T>(
    mut attempt: impl AsyncFnMut() -> Result<T, String>,
) -> Result<T, String> {
    let end = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        let result = timeout(RECOVERY_TIMEOUT, attempt())
            .await
            .unwrap_or_else(|_| Err("there is no response".to_owned()));
        if result.is_ok() || Instant::now() >= end {
            return result;
        }
        sleep(POLL_INTERVAL).await;
    }
}
