//! Processes of the systems that have databases, and their clients.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use pyralog_kit::proxy::Proxies;
use tempfile::TempDir;
use tokio::process::Command;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use super::nemesis::RECOVERY_TIMEOUT;
use super::{ChaosOptions, NodeInfo};
use crate::net::NetError;
use crate::net::addresses::{PROXIED_PORT, SQL_PORT, SubnetClaims, ZONE_PORT, socket};
use crate::net::process::ProcessId;
use crate::net::up::select_program;

pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Process that is killed when this is dropped.
pub(super) struct OwnedProcess(pub(super) ProcessId);

impl Drop for OwnedProcess {
    fn drop(&mut self) {
        // Nothing else can be done about a process that survives SIGKILL.
        let _ = self.0.kill();
    }
}

/// Nodes with an address each, in a temporary directory. Dropping this kills them.
pub(super) struct Servers {
    pub(super) nodes: Vec<NodeInfo>,
    pub(super) addresses: Vec<Ipv4Addr>,
    pub(super) program: PathBuf,
    proxies: Proxies,
    /// Command line and process of each node that has started. Declared before the directory, so that the processes
    /// end before their files are deleted.
    processes: RefCell<Vec<(String, OwnedProcess)>>,
    directory: TempDir,
}

impl Servers {
    /// Reserves addresses for nodes with these names and groups. Other nodes reach each one through a proxy.
    pub(super) async fn new(
        options: &ChaosOptions,
        proxies: &Proxies,
        nodes: &[(&str, usize)],
    ) -> Result<Self, NetError> {
        let directory = TempDir::with_prefix(format!("pyralog-{}-", options.net.name))
            .map_err(NetError::io("create a directory in", &std::env::temp_dir()))?;
        let count = u8::try_from(nodes.len()).expect("a system has a few nodes");
        let subnet = SubnetClaims::lock().await?.claim(
            &options.net.name,
            count,
            BTreeSet::new(),
            directory.path(),
        )?;
        let nodes = nodes.iter().map(|&(name, group)| NodeInfo {
            name: name.to_owned(),
            group,
            directory: directory.path().join("data").join(name),
            log: directory.path().join(format!("{name}.log")),
        });
        let servers = Self {
            nodes: nodes.collect(),
            addresses: (0..count).map(|index| subnet.address(index)).collect(),
            program: select_program(&options.net)?,
            proxies: proxies.clone(),
            processes: RefCell::default(),
            directory,
        };
        (0..servers.nodes.len())
            .try_for_each(|node| servers.forward(node, ZONE_PORT, PROXIED_PORT))?;
        Ok(servers)
    }

    /// Starts a proxy between two ports of a node.
    pub(super) fn forward(&self, node: usize, from: u16, to: u16) -> Result<(), NetError> {
        self.proxies
            .forward(node, self.socket(node, from), self.socket(node, to))
            .map_err(NetError::io(
                "start the proxy of",
                &self.nodes[node].directory,
            ))
    }

    pub(super) fn socket(&self, node: usize, port: u16) -> SocketAddr {
        socket(self.addresses[node], port)
    }

    pub(super) fn url(&self, node: usize, port: u16) -> String {
        format!("postgresql://postgres@{}/pyralog", self.socket(node, port))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Starts the next node. In its arguments, `DIR` stands for the directory of the system.
    pub(super) fn start_next(&self, arguments: String) -> Result<(), NetError> {
        let process = self.spawn(self.processes.borrow().len(), &arguments)?;
        self.processes.borrow_mut().push((arguments, process));
        Ok(())
    }

    pub(super) fn restart(&self, node: usize) -> Result<(), NetError> {
        let (arguments, process) = &mut self.processes.borrow_mut()[node];
        *process = self.spawn(node, arguments)?;
        Ok(())
    }

    pub(super) fn process(&self, node: usize) -> ProcessId {
        self.processes.borrow()[node].1.0.clone()
    }

    fn spawn(&self, node: usize, arguments: &str) -> Result<OwnedProcess, NetError> {
        let NodeInfo { name, log, .. } = &self.nodes[node];
        let line = format!("--with-unused-ports --home DIR --data-dir DIR/data/{name} {arguments}");
        let process = ProcessId::spawn_piped(&self.program, self.split(&line), log)
            .map_err(NetError::io("start", &self.program))?;
        self.proxies.set_pid(node, process.pid());
        Ok(OwnedProcess(process))
    }

    fn split(&self, line: &str) -> Vec<String> {
        let directory = self.directory.path().to_string_lossy();
        line.split_whitespace()
            .map(|word| word.replace("DIR", &directory))
            .collect()
    }

    /// Runs `pyralog`, and returns its output; as an error if it fails.
    pub(super) async fn run(&self, line: &str) -> Result<String, String> {
        let log = self.path("pyralog.out");
        let file = fs::File::create(&log).map_err(|error| error.to_string())?;
        let mut child = Command::new(self.program.with_file_name("pyralog"))
            .args(self.split(&format!("--home DIR {line}")))
            .stdout(file.try_clone().map_err(|error| error.to_string())?)
            .stderr(file)
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| format!("cannot start pyralog: {error}"))?;
        // The proxies accept only known processes.
        self.proxies
            .set_pid(self.nodes.len(), child.id().unwrap_or_default());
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
            .map_err(|error| format!("`{sql}` failed on {}: {error:?}", self.nodes[node].name))?;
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

    pub(super) fn keep_directory(&mut self) -> &Path {
        self.directory.disable_cleanup(true);
        self.directory.path()
    }

    /// Returns the error for a step of the set-up that has failed, and keeps the logs.
    pub(super) fn fail_setup(&mut self, reason: String) -> NetError {
        NetError::ChaosSetup {
            reason,
            directory: self.keep_directory().to_owned(),
        }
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
