//! Networks of node processes on this machine.
//!
//! ```text
//! Options ─▶ Net::up ─▶ background processes
//!               │           ▲ signals      ▲ RPC requests
//!            net.toml ─▶ Net::open ─▶ kill, pause, …   status, check
//! ```
//!
//! A network outlives the program that started it. Its record is in its directory (see
//! `directory.rs`), and each command reads it first. So any number of commands and users
//! can manage one network.
//!
//! Invariants:
//! - [`Net::up`] either returns a network whose nodes all respond, or leaves nothing
//!   behind: no process, no namespace, no directory. This also holds if its future is dropped half-way.
//! - No process outside the network is signalled, or mistaken for one of its nodes (see
//!   `process.rs`).
//! - A command that changes a network holds its lock, and has reloaded the record after
//!   taking it.
//! - Every wait has a timeout.
//!
//! Failure model: nodes may crash, hang and lie; networks exist to test that. The machine
//! may reboot: then all nodes have exited, and `restart` starts them. The record is
//! validated strictly when it is read. A failed write is an error that ends the command.
//! A command that is killed with SIGKILL leaves its processes running; `down` and
//! `restart` stop them, including those that were not recorded yet.

mod addresses;
mod attack;
pub mod chaos;
mod check;
mod control;
mod directory;
mod error;
mod genesis;
mod logs;
mod names;
mod namespaces;
mod node_arguments;
mod options;
mod process;
mod record;
mod rpc_client;
mod secrets;
mod status;
mod table;
mod up;

use std::path::{Path, PathBuf};

use jsonrpsee::http_client::HeaderMap;
use pyralog_genesis::ConsensusKind;

pub use attack::{Attack, AttackOutcome, AttackReport, Strength};
pub use check::{AcknowledgedTransaction, CheckReport, CheckResult, InvalidAcknowledgedLine};
pub use error::NetError;
pub use logs::LogReader;
pub use names::{InvalidNetName, InvalidNodeName, NetName, NodeName, Role};
pub use options::{Isolation, NODE_COUNT_MAX, Options, OptionsError, VALIDATOR_COUNT_MAX};
pub use process::ProcessState;
pub use record::RecordProblem;
pub use status::{NetStatus, NodeRow};

use directory::{BaseDirectory, NetDirectory};
use record::{Node, Record};

use crate::process::admin_headers;

/// Existing network. Dropping it stops nothing: see [`Net::down`].
#[derive(Clone, Debug)]
pub struct Net {
    directory: NetDirectory,
    record: Record,
    /// Set if the nodes log through pipes of this process.
    has_piped_logs: bool,
}

impl Net {
    /// Opens an existing network, in the given directory of networks or in the default
    /// one.
    pub fn open(base: Option<&Path>, name: &NetName) -> Result<Self, NetError> {
        let base = BaseDirectory::resolve(base)?;
        let directory = base.net_directory(name);
        let path = directory.record();
        if !path.is_file() {
            let existing = base.nets()?.iter().map(NetName::to_string).collect();
            return Err(NetError::NoSuchNet {
                net: name.clone(),
                directory: base.path().to_owned(),
                existing,
            });
        }
        let record = Record::read(&path, name)?;
        Ok(Self {
            directory,
            record,
            has_piped_logs: false,
        })
    }

    /// Returns the name of the network.
    pub fn name(&self) -> &NetName {
        &self.record.name
    }

    /// Returns the consensus engine.
    pub fn consensus(&self) -> ConsensusKind {
        self.record.consensus
    }

    /// Returns the directory of the network.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the path of the genesis document, with which other nodes can join.
    pub fn genesis(&self) -> PathBuf {
        self.directory.genesis()
    }

    /// Reports whether each node runs in a network namespace of its own.
    pub fn has_namespaces(&self) -> bool {
        !self.record.nodes[0].ip.is_loopback()
    }

    /// Returns the names of the nodes, validators first.
    pub fn nodes(&self) -> impl Iterator<Item = NodeName> {
        self.record.nodes.iter().map(|node| node.name)
    }

    /// Returns the RPC URL of a node.
    pub fn url(&self, node: &str) -> Result<String, NetError> {
        Ok(self.record.nodes[self.find(node)?].url())
    }

    /// Returns the address of the SQL server of a node, which listens if it has the role `pyramid`.
    pub fn sql_address(&self, node: &str) -> Result<std::net::SocketAddr, NetError> {
        Ok(addresses::socket(
            self.record.nodes[self.find(node)?].ip,
            addresses::SQL_PORT,
        ))
    }

    /// Returns the peer address of a node: `KEY@HOST:PORT`.
    pub fn peer(&self, node: &str) -> Result<String, NetError> {
        Ok(self.record.nodes[self.find(node)?].peer())
    }

    /// Returns the headers that authorize administration of a node that was started.
    pub fn admin_headers(&self, node: &str) -> Result<HeaderMap, NetError> {
        let home = self
            .directory
            .home(self.record.nodes[self.find(node)?].name);
        admin_headers(&home).map_err(NetError::io("read the admin token in", &home))
    }

    /// Returns the process id of a node, running or not; `None` if it was never started.
    pub fn pid(&self, node: &str) -> Result<Option<u32>, NetError> {
        let now = self.reloaded()?;
        let node = &now.record.nodes[now.find(node)?];
        Ok(node.process.as_ref().map(process::ProcessId::pid))
    }

    /// Returns the state of a node's process.
    pub fn state(&self, node: &str) -> Result<ProcessState, NetError> {
        let now = self.reloaded()?;
        now.state_of(&now.record.nodes[now.find(node)?])
    }

    /// Returns the index of a node.
    fn find(&self, name: &str) -> Result<usize, NetError> {
        let parsed: Option<NodeName> = name.parse().ok();
        let found = parsed.and_then(|name| self.nodes().position(|node| node == name));
        found.ok_or_else(|| NetError::NoSuchNode {
            net: self.name().clone(),
            node: name.chars().take(64).collect(),
            existing: self.nodes().collect(),
        })
    }

    fn state_of(&self, node: &Node) -> Result<ProcessState, NetError> {
        match &node.process {
            None => Ok(ProcessState::Exited),
            Some(process) => {
                let path = self.directory.log(node.name);
                process.state().map_err(NetError::io("look after", &path))
            }
        }
    }

    /// Returns the network with a reloaded record: other commands may have restarted
    /// nodes.
    fn reloaded(&self) -> Result<Self, NetError> {
        let mut now = self.clone();
        now.reload()?;
        Ok(now)
    }

    /// Reloads the record, which other commands may have changed.
    fn reload(&mut self) -> Result<(), NetError> {
        self.record = Record::read(&self.directory.record(), &self.record.name)?;
        Ok(())
    }

    fn save(&self) -> Result<(), NetError> {
        self.record.write(&self.directory.record())
    }
}
