//! Processes of the systems that have databases.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use pyralog_kit::proxy::Proxies;
use tempfile::TempDir;

use super::clients::Clients;
use super::{ChaosOptions, NodeInfo};
use crate::net::NetError;
use crate::net::addresses::{MEMBER_PORT, PROXIED_PORT, SubnetClaims};
use crate::net::process::ProcessId;
use crate::net::up::select_program;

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
    pub(super) clients: Clients,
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
        let nodes: Vec<_> = nodes.collect();
        let (addresses, program) = (
            (0..count).map(|index| subnet.address(index)).collect(),
            select_program(&options.net)?,
        );
        let servers = Self {
            clients: Clients::new(&nodes, addresses, &program, directory.path(), proxies),
            nodes,
            program,
            proxies: proxies.clone(),
            processes: RefCell::default(),
            directory,
        };
        (0..servers.nodes.len())
            .try_for_each(|node| servers.forward(node, MEMBER_PORT, PROXIED_PORT))?;
        Ok(servers)
    }

    /// Starts a proxy between two ports of a node.
    pub(super) fn forward(&self, node: usize, from: u16, to: u16) -> Result<(), NetError> {
        self.proxies
            .forward(
                node,
                self.clients.socket(node, from),
                self.clients.socket(node, to),
            )
            .map_err(NetError::io(
                "start the proxy of",
                &self.nodes[node].directory,
            ))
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
        let process = ProcessId::spawn_piped(&self.program, self.clients.split(&line), log)
            .map_err(NetError::io("start", &self.program))?;
        self.proxies.set_pid(node, process.pid());
        Ok(OwnedProcess(process))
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
