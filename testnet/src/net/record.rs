//! `net.toml`: the persistent record of a network.
//!
//! Invariants:
//! - It is written atomically, before the first process starts and after each start, so
//!   that it contains every running process.
//! - It is validated strictly: unknown fields, duplicates and impossible values are
//!   refused, because commands kill processes and remove directories based on it.
//!
//! Failure model: a command that is killed between starting a process and recording its
//! id leaves an unrecorded process. Commands that stop a node therefore also search for
//! its marker.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};

use pyralog_genesis::ConsensusKind;
use pyralog_io::file::{Access, write_atomically};
use pyralog_primitives::{GenesisHash, PublicKey};
use serde::{Deserialize, Serialize};

use super::addresses::{P2P_PORT, RPC_PORT, Subnet, socket};
use super::error::NetError;
use super::names::{InvalidNetName, InvalidNodeName, NetName, NodeName, Role};
use super::options::{NODE_COUNT_MAX, VALIDATOR_COUNT_MAX};
use super::process::ProcessId;

/// Version of the file format.
const FORMAT: u32 = 1;
/// Maximum size of the file. Too low: the record of a network with the maximum number of
/// validators cannot be read, because each lists all others. Too high: a wrong file takes
/// memory.
const RECORD_BYTES_MAX: u64 = 2 * 1024 * 1024;

/// Record of a network: its parameters, and its current processes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Record {
    pub(crate) name: NetName,
    pub(crate) consensus: ConsensusKind,
    pub(crate) genesis: GenesisHash,
    pub(crate) program: PathBuf,
    pub(crate) nodes: Vec<Node>,
}

/// Record of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Node {
    pub(crate) name: NodeName,
    /// First member of the node's cluster; `None` for a single node.
    pub(crate) cluster: Option<NodeName>,
    pub(crate) ip: Ipv4Addr,
    pub(crate) key: PublicKey,
    pub(crate) args: Vec<String>,
    pub(crate) process: Option<ProcessId>,
}

impl Node {
    /// Returns the node whose keys all members of its cluster use.
    pub(crate) fn participant(&self) -> NodeName {
        self.cluster.unwrap_or(self.name)
    }

    /// Returns the node whose consensus key this one has; `None` if it has none.
    pub(crate) fn signer(&self, consensus: ConsensusKind) -> Option<NodeName> {
        (self.name.role() == Role::Validator && consensus != ConsensusKind::Pow)
            .then(|| self.participant())
    }

    /// Returns the RPC URL.
    pub(crate) fn url(&self) -> String {
        format!("http://{}", socket(self.ip, RPC_PORT))
    }

    /// Returns the address on which the node itself listens for peers, behind its proxy if it has one.
    pub(crate) fn p2p_listen(&self) -> SocketAddrV4 {
        let listen = self.args.iter().find_map(|arg| {
            arg.strip_prefix("p2p.listen=")?
                .parse::<SocketAddrV4>()
                .ok()
        });
        SocketAddrV4::new(self.ip, listen.map_or(P2P_PORT, |listen| listen.port()))
    }

    /// Returns the peer address.
    pub(crate) fn peer(&self) -> String {
        format!("{}@{}", self.key, socket(self.ip, P2P_PORT))
    }
}

/// Reason why a record is invalid.
#[derive(Debug, thiserror::Error)]
pub enum RecordProblem {
    /// The file is too long.
    #[error("it is longer than {RECORD_BYTES_MAX} bytes")]
    TooLong,
    /// The file is not valid TOML, or has unexpected fields.
    #[error("{0}")]
    Toml(#[from] toml::de::Error),
    /// The file has another format version.
    #[error("its format version is {0}, this program supports {FORMAT}")]
    Format(u32),
    /// The file belongs to a network with another name.
    #[error("it belongs to the network {0}")]
    OtherNet(String),
    /// The network name is invalid.
    #[error(transparent)]
    NetName(#[from] InvalidNetName),
    /// A node name is invalid.
    #[error(transparent)]
    NodeName(#[from] InvalidNodeName),
    /// The consensus engine is unknown.
    #[error("unknown consensus engine {0:?}")]
    Engine(String),
    /// The nodes are not in the expected order.
    #[error("unexpected node {0}; the order is validator-0, … and then full-0, …")]
    Order(NodeName),
    /// There are no nodes, or too many.
    #[error("invalid number of nodes: {0}")]
    Count(usize),
    /// An address is outside the subnet, or occurs twice.
    #[error("invalid node address {0}")]
    Address(Ipv4Addr),
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RecordFile {
    format: u32,
    name: String,
    engine: String,
    genesis: GenesisHash,
    program: PathBuf,
    nodes: Vec<NodeEntry>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeEntry {
    name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    cluster: Option<String>,
    ip: Ipv4Addr,
    key: PublicKey,
    args: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    process: Option<ProcessId>,
}

impl Record {
    /// Reads and validates the record of a network.
    pub(crate) fn read(path: &Path, net: &NetName) -> Result<Self, NetError> {
        let failed = || NetError::io("read", path);
        let file = File::open(path).map_err(failed())?;
        let mut text = String::new();
        let mut limited = file.take(RECORD_BYTES_MAX + 1);
        limited.read_to_string(&mut text).map_err(failed())?;
        Self::parse(&text, net).map_err(|problem| NetError::Record {
            path: path.to_owned(),
            problem: Box::new(problem),
        })
    }

    fn parse(text: &str, net: &NetName) -> Result<Self, RecordProblem> {
        if text.len() as u64 > RECORD_BYTES_MAX {
            return Err(RecordProblem::TooLong);
        }
        let form: RecordFile = toml::from_str(text)?;
        if form.format != FORMAT {
            return Err(RecordProblem::Format(form.format));
        }
        let name: NetName = form.name.parse()?;
        if name != *net {
            return Err(RecordProblem::OtherNet(form.name));
        }
        let known = |kind: &ConsensusKind| kind.as_str() == form.engine;
        let consensus = ConsensusKind::ALL.into_iter().find(known);
        let nodes = form.nodes.into_iter().map(Node::try_from);
        let record = Self {
            name,
            consensus: consensus.ok_or(RecordProblem::Engine(form.engine))?,
            genesis: form.genesis,
            program: form.program,
            nodes: nodes.collect::<Result<_, _>>()?,
        };
        record.check()?;
        Ok(record)
    }

    /// Validates the nodes and their addresses.
    fn check(&self) -> Result<(), RecordProblem> {
        let is_validator = |node: &&Node| node.name.role() == Role::Validator;
        let validators = self.nodes.iter().take_while(is_validator).count();
        let count = self.nodes.len();
        if !(1..=usize::from(VALIDATOR_COUNT_MAX)).contains(&validators)
            || count > usize::from(NODE_COUNT_MAX)
        {
            return Err(RecordProblem::Count(count));
        }
        let mut addresses = BTreeSet::new();
        for (index, node) in self.nodes.iter().enumerate() {
            let expected = match index.checked_sub(validators) {
                None => (Role::Validator, index),
                Some(number) => (Role::Full, number),
            };
            if (node.name.role(), usize::from(node.name.number())) != expected {
                return Err(RecordProblem::Order(node.name));
            }
            if !Subnet::is_node_address(node.ip) || !addresses.insert(node.ip) {
                return Err(RecordProblem::Address(node.ip));
            }
        }
        Ok(())
    }

    pub(crate) fn addresses(&self) -> Vec<Ipv4Addr> {
        self.nodes.iter().map(|node| node.ip).collect()
    }

    /// Returns the text of the file.
    fn text(&self) -> String {
        let nodes = self.nodes.iter().map(|node| NodeEntry {
            name: node.name.to_string(),
            cluster: node.cluster.map(|first| first.to_string()),
            ip: node.ip,
            key: node.key,
            args: node.args.clone(),
            process: node.process.clone(),
        });
        let form = RecordFile {
            format: FORMAT,
            name: self.name.to_string(),
            engine: self.consensus.to_string(),
            genesis: self.genesis,
            program: self.program.clone(),
            nodes: nodes.collect(),
        };
        let body = toml::to_string_pretty(&form).expect("texts, numbers and lists are always TOML");
        format!(
            "# Written by `pyralog-testnet`, which kills processes based on it: do not edit.\n{body}"
        )
    }

    /// Writes the file atomically.
    pub(crate) fn write(&self, path: &Path) -> Result<(), NetError> {
        write_file_atomically(path, &self.text(), Access::Owner)
    }
}

impl TryFrom<NodeEntry> for Node {
    type Error = RecordProblem;

    fn try_from(form: NodeEntry) -> Result<Self, RecordProblem> {
        Ok(Self {
            name: form.name.parse()?,
            cluster: form.cluster.map(|first| first.parse()).transpose()?,
            ip: form.ip,
            key: form.key,
            args: form.args,
            process: form.process,
        })
    }
}

/// Writes a file atomically, with these permissions. Replaces an existing one.
pub(crate) fn write_file_atomically(
    path: &Path,
    text: &str,
    access: Access,
) -> Result<(), NetError> {
    write_atomically(path, text.as_bytes(), access).map_err(NetError::io("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::secrets::peer_key;

    fn name() -> NetName {
        "net".parse().unwrap()
    }

    fn node(role: Role, number: u8, index: u8) -> Node {
        let node = NodeName::new(role, number);
        Node {
            name: node,
            cluster: (role == Role::Validator).then(|| NodeName::new(role, 0)),
            ip: Ipv4Addr::new(127, 0, 37, index + 1),
            key: peer_key(&name(), node),
            args: vec!["--set".to_owned(), "log.filter=\"info\"".to_owned()],
            process: None,
        }
    }

    fn record() -> Record {
        let mut nodes = vec![
            node(Role::Validator, 0, 0),
            node(Role::Validator, 1, 1),
            node(Role::Full, 0, 2),
        ];
        let process = r#"pid = 7
started = 4321
boot = "b""#;
        nodes[1].process = Some(toml::from_str(process).unwrap());
        Record {
            name: name(),
            consensus: ConsensusKind::Pbft,
            genesis: GenesisHash::ZERO,
            program: PathBuf::from("/a/pyralog-node"),
            nodes,
        }
    }

    #[test]
    fn record_is_read_as_it_was_written() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("net.toml");
        for _ in 0..2 {
            record().write(&path).unwrap();
            assert_eq!(Record::read(&path, &name()).unwrap(), record());
        }
        let mode = std::os::unix::fs::MetadataExt::mode(&std::fs::metadata(&path).unwrap());
        assert_eq!(mode & 0o777, 0o600);
        assert_eq!(std::fs::read_dir(directory.path()).unwrap().count(), 1);
    }

    #[test]
    fn invalid_record_is_refused() {
        let text = record().text();
        assert!(Record::parse(&text, &name()).is_ok());
        for (from, to, expected) in [
            ("format = 1", "format = 2", "format version is 2"),
            ("format = 1", "format = 1\nmore = 1", "unknown field"),
            ("pid = 7", "pid = -7", "invalid value"),
            ("pid = 7", "pid = 7\nname = 1", "unknown field"),
            ("boot = \"b\"\n", "", "missing field"),
            ("\"net\"", "\"other\"", "it belongs to the network other"),
            ("\"net\"", "\"../net\"", "invalid network name"),
            ("\"pbft\"", "\"paxos\"", "unknown consensus engine"),
            ("validator-1", "validator-2", "unexpected node"),
            ("validator-1", "full-0", "unexpected node"),
            ("validator-0", "full-0", "number of nodes: 3"),
            ("127.0.37.2", "127.0.37.1", "address 127.0.37.1"),
            ("127.0.37.2", "10.0.37.2", "address 10.0.37.2"),
        ] {
            assert!(text.contains(from), "{from}");
            let changed = text.replacen(from, to, 1);
            let problem = Record::parse(&changed, &name()).unwrap_err().to_string();
            assert!(problem.contains(expected), "{from} → {to}: {problem}");
        }
    }

    #[test]
    fn oversized_record_is_refused_without_reading_it() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("net.toml");
        let file = File::create(&path).unwrap();
        file.set_len(1 << 40).unwrap();
        let error = Record::read(&path, &name()).unwrap_err();
        assert!(error.to_string().contains("bytes"), "{error}");
    }

    #[test]
    fn record_of_the_largest_network_can_be_read() {
        let validators = (0..VALIDATOR_COUNT_MAX).map(|n| node(Role::Validator, n, n));
        let full = (VALIDATOR_COUNT_MAX..NODE_COUNT_MAX)
            .map(|index| node(Role::Full, index - VALIDATOR_COUNT_MAX, index));
        let mut nodes: Vec<Node> = validators.chain(full).collect();
        let peers: Vec<String> = nodes.iter().take(64).map(Node::peer).collect();
        for node in &mut nodes {
            node.args.push(peers.join(","));
        }
        let record = Record { nodes, ..record() };
        assert_eq!(Record::parse(&record.text(), &name()).unwrap(), record);
    }
}
