//! Errors of network operations.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use jsonrpsee::core::ClientError;
use pyralog_genesis::{ConsensusKind, GenesisErrors};
use pyralog_keys::OutOfMemory;
use pyralog_primitives::GenesisHash;

use super::names::{NetName, NodeName};
use super::options::OptionsError;
use super::record::RecordProblem;

/// Error of a network operation.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    /// The options are invalid.
    #[error(transparent)]
    Options(#[from] OptionsError),
    /// The network does not exist.
    #[error("there is no network {net} in {}; {}", directory.display(), existing_nets(existing))]
    NoSuchNet {
        /// Name of the network.
        net: NetName,
        /// Directory of networks.
        directory: PathBuf,
        /// Names of the existing networks.
        existing: Vec<String>,
    },
    /// A chaos test has ended with an error.
    #[error("{source}; the logs and data of the chaos test are in {}", directory.display())]
    ChaosAborted {
        /// Directory that was kept.
        directory: PathBuf,
        /// Cause.
        source: Box<Self>,
    },
    /// pgbench cannot be started.
    #[error("cannot start pgbench: {0}; install PostgreSQL's client programs")]
    NoPgbench(#[source] io::Error),
    /// The system of a chaos test has not come up.
    #[error("cannot set up the system: {reason}\nits logs are in {}", .directory.display())]
    ChaosSetup {
        /// Error of the step that has failed.
        reason: String,
        /// Directory with the logs and the data of all nodes.
        directory: PathBuf,
    },
    /// A network with this name exists already.
    #[error(
        "the network {net} already exists in {}; start its nodes with `restart all`, remove it \
         with `down`, or choose another --net",
        directory.display()
    )]
    Exists {
        /// Name of the network.
        net: NetName,
        /// Its directory.
        directory: PathBuf,
    },
    /// The network has no such node.
    #[error(
        "the network {net} has no node {node:?}; its nodes are {}",
        names(existing)
    )]
    NoSuchNode {
        /// Name of the network.
        net: NetName,
        /// Requested node.
        node: String,
        /// Nodes of the network.
        existing: Vec<NodeName>,
    },
    /// The node is not running.
    #[error("{node} of the network {net} is not running; start it with `restart {node}`")]
    NotRunning {
        /// Name of the network.
        net: NetName,
        /// Name of the node.
        node: NodeName,
    },
    /// No node of the network is running.
    #[error("no node of the network {0} is running; start them with `restart all`")]
    NoRunningNode(NetName),
    /// A started node has exited.
    #[error("{node} exited; the end of its log:\n{log}")]
    NodeExited {
        /// Name of the node.
        node: NodeName,
        /// Last lines of its log.
        log: String,
    },
    /// A started node does not respond.
    #[error("{node} did not respond within {} s; the end of its log:\n{log}", waited.as_secs())]
    NoResponse {
        /// Name of the node.
        node: NodeName,
        /// Timeout.
        waited: Duration,
        /// Last lines of its log.
        log: String,
    },
    /// A node of another network responds at the address of this node.
    #[error(
        "a node of another network, with genesis {found}, responds at the address of {node}; \
         stop the program that uses it"
    )]
    OtherNetwork {
        /// Name of the node.
        node: NodeName,
        /// Genesis hash of the other network.
        found: GenesisHash,
    },
    /// A signal had no effect.
    #[error(
        "{node} did not react to a signal within {} s; inspect its process with `ps`",
        waited.as_secs()
    )]
    SignalIgnored {
        /// Name of the node.
        node: NodeName,
        /// Timeout.
        waited: Duration,
    },
    /// Every subnet is in use.
    #[error(
        "no subnet 127.0.X.0 has the ports 26656, 26657 and 26660 free for {node_count} nodes; \
         remove other networks with `down`, and stop programs that listen on all addresses"
    )]
    NoFreeAddress {
        /// Number of nodes that need an address.
        node_count: usize,
    },
    /// A command of `ip` has failed.
    #[error(
        "cannot manage network namespaces with `ip`: {0}; they need iproute2 and root, or use `up --loopback`"
    )]
    Namespaces(#[source] io::Error),
    /// The attacks come from loopback addresses, which cannot reach a namespace.
    #[error("cannot attack {0}: its nodes are in network namespaces; start it with --loopback")]
    AttackInNamespaces(NetName),
    /// The node program was not found.
    #[error(
        "cannot find pyralog-node beside this program or in $PATH; build it with \
         `make build`, or give its path with --program"
    )]
    NoProgram,
    /// The environment does not define the directory of networks.
    #[error(
        "cannot choose a directory for networks: XDG_STATE_HOME and HOME are not set; give --base DIR"
    )]
    NoBase,
    /// A path is not UTF-8, so it cannot be stored in the record.
    #[error("the path {0:?} is not UTF-8; choose another --base or --program")]
    PathNotText(PathBuf),
    /// Another command holds the lock.
    #[error("another command holds the lock of {}; try again when it has finished", .0.display())]
    Busy(PathBuf),
    /// The record of the network is invalid.
    #[error("{} is invalid: {problem}; if you have not edited it, kill the \
             node processes and remove its directory", path.display())]
    Record {
        /// Path of the record.
        path: PathBuf,
        /// Reason.
        #[source]
        problem: Box<RecordProblem>,
    },
    /// The genesis document of the network is invalid.
    #[error("the genesis document {} is invalid: {mistakes}", path.display())]
    Document {
        /// Path of the document.
        path: PathBuf,
        /// Errors in the document.
        mistakes: GenesisErrors,
    },
    /// The file of acknowledged transactions is invalid.
    #[error("line {line} of {} is invalid; expected TRANSACTION HEIGHT POSITION", path.display())]
    Acknowledged {
        /// Path of the file.
        path: PathBuf,
        /// Line number, counted from 1.
        line: usize,
    },
    /// The options lead to an invalid genesis document.
    #[error("cannot create a genesis document for {consensus}: {mistakes}")]
    Genesis {
        /// Consensus engine.
        consensus: ConsensusKind,
        /// Errors in the document.
        mistakes: GenesisErrors,
    },
    /// There was not enough memory to encrypt a key.
    #[error("cannot encrypt a validator key: out of memory")]
    Keystore(#[from] OutOfMemory),
    /// An RPC client could not be created.
    #[error("cannot create an RPC client for {url}")]
    Client {
        /// URL of the node.
        url: String,
        /// Reason.
        #[source]
        source: Box<ClientError>,
    },
    /// An operation on a file or process failed.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// Operation that failed.
        action: &'static str,
        /// Path of the file.
        path: PathBuf,
        /// Reason.
        source: io::Error,
    },
}

impl NetError {
    /// Returns a function that adds the operation and the path to an I/O error.
    pub(crate) fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io {
            action,
            path,
            source,
        }
    }
}

fn existing_nets(existing: &[String]) -> String {
    if existing.is_empty() {
        "there are no networks; start one with `up`".to_owned()
    } else {
        format!("existing networks: {}", existing.join(", "))
    }
}

fn names(existing: &[NodeName]) -> String {
    let names = existing.iter().map(NodeName::to_string);
    names.collect::<Vec<_>>().join(", ")
}
