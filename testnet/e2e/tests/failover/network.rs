//! Network in which the first validator runs as three members.
//!
//! Nodes are numbered from 0: first the members, then the other validators.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::process::Command;

use pyralog_genesis::document::{NewDocument, account_entry, new_document, validator_entry};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_kit::proxy::Proxies;
use pyralog_p2p::PeerId;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{Amount, SecretKey, SignBytes, TimestampMs};
use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, eventually, program_path};

use crate::observer::{Observations, Observer};

pub(crate) const MEMBER_COUNT: usize = 3;

const CHAIN: &str = "failover";
/// Short, so that the validator always has something to sign.
const BLOCK_INTERVAL: &str = "empty_block_interval = \"50ms\"";

/// First ports; each node adds its number. They are below those that the system assigns.
const P2P_PORT: u16 = 21_000;
const RPC_PORT: u16 = 21_100;
const METRICS_PORT: u16 = 21_200;
const RAFT_PORT: u16 = 21_300;
const PROXY_PORT: u16 = 21_400;
const OBSERVER_PORT: u16 = 21_500;

/// Running network. Dropping it kills its nodes.
pub(crate) struct FailoverNet {
    /// Declared first, so that the nodes are killed before their files are deleted.
    nodes: Vec<Node>,
    pub(crate) observer: Observer,
    pub(crate) proxies: Proxies,
    ip: Ipv4Addr,
    sandbox: Sandbox,
}

struct Node {
    /// `None` while the test keeps the node down.
    process: Option<NodeProcess>,
    command: NodeCommand,
    start_count: usize,
    _sandbox: Sandbox,
}

impl FailoverNet {
    pub(crate) async fn start(engine: ConsensusKind, validator_count: usize) -> Self {
        let ip = pyralog_kit::reserve_subnet().address(1);
        let sandbox = Sandbox::new();
        let document = genesis_document(engine, validator_count);
        let genesis = Genesis::parse(&document).unwrap();
        let node_count = MEMBER_COUNT + validator_count - 1;
        let peers = (0..node_count).map(|node| PeerId::new(node_key(node).public_key()));
        let observer = Observer::start(
            &genesis,
            validator_key(0).public_key().address(),
            peers.collect(),
            socket(ip, OBSERVER_PORT, 0),
            sandbox.path("observer"),
        );
        let mut net = Self {
            nodes: Vec::new(),
            observer: observer.await,
            proxies: Proxies::default(),
            ip,
            sandbox,
        };
        for node in 0..node_count {
            net.nodes
                .push(net.prepare_node(node, node_count, &document));
        }
        net.create_cluster().await;
        for node in &mut net.nodes[MEMBER_COUNT..] {
            node.process = Some(node.command.spawn());
        }
        for member in 0..MEMBER_COUNT {
            let proxy = socket(ip, PROXY_PORT, member);
            let target = socket(ip, RAFT_PORT, member);
            net.proxies.forward(member, proxy, target).unwrap();
            net.start_member(member);
        }
        net
    }

    /// Writes the files of a node.
    fn prepare_node(&self, node: usize, node_count: usize, genesis: &str) -> Node {
        let sandbox = Sandbox::new();
        let key = validator_key(node.saturating_sub(MEMBER_COUNT - 1));
        let password_file = sandbox.write_key("validator", &key);
        let seed = encode_hex(&*node_key(node).to_seed());
        sandbox.write(&format!("home/{CHAIN}/node.key"), &seed);
        let address = |port, node| socket(self.ip, port, node);
        let others = (0..node_count).filter(|other| *other != node);
        let peers = others.map(|other| {
            let key = node_key(other).public_key();
            format!("{key}@{}", address(P2P_PORT, other))
        });
        let peers: Vec<String> = peers.chain([self.observer.address().to_string()]).collect();
        let mut command = NodeCommand::new(&sandbox)
            .arg("--genesis")
            .arg(sandbox.write("genesis.toml", genesis))
            .arg("--validator-key=validator")
            .arg("--password-file")
            .arg(password_file)
            .set(&format!("rpc.listen={}", address(RPC_PORT, node)))
            .set(&format!("metrics.listen={}", address(METRICS_PORT, node)))
            .set(&format!("p2p.listen={}", address(P2P_PORT, node)))
            .set(&format!("p2p.persistent_peers={}", peers.join(",")))
            .set("p2p.allow_private_addresses=true")
            .set("p2p.connections_per_address_max=256")
            .set("p2p.connections_per_subnet_max=256");
        if node < MEMBER_COUNT {
            command = command.arg("--failover").arg(self.member_dir(node));
        }
        Node {
            process: None,
            command,
            start_count: 0,
            _sandbox: sandbox,
        }
    }

    /// Creates a cluster whose members know each other by the addresses of their proxies.
    async fn create_cluster(&self) {
        let mut create = Command::new(program_path("pyralog"));
        create.args(["cluster", "create"]);
        create.arg(self.sandbox.path("cluster"));
        for member in 0..MEMBER_COUNT {
            let [rpc, proxy] = [RPC_PORT, PROXY_PORT].map(|port| socket(self.ip, port, member));
            create.arg("--member").arg(format!("{rpc},{proxy}"));
        }
        let output = create.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        // At its first start, the first member writes the addresses to the Raft log.
        self.nodes[0].command.start().await.unwrap().kill();
    }

    fn member_dir(&self, member: usize) -> PathBuf {
        self.sandbox.path(&format!("cluster/member-{}", member + 1))
    }

    /// Starts a member behind its proxy.
    pub(crate) fn start_member(&mut self, member: usize) {
        // The member listens at the address in this file, and then restores the file from the Raft log.
        let path = self.member_dir(member).join("cluster.toml");
        let [proxy, own] = [PROXY_PORT, RAFT_PORT].map(|port| socket(self.ip, port, member));
        let settings = fs::read_to_string(&path).unwrap();
        let settings = settings.replace(&proxy.to_string(), &own.to_string());
        fs::write(path, settings).unwrap();
        self.observer.observations().nodes[member].height = None;
        let node = &mut self.nodes[member];
        let process = node.process.insert(node.command.spawn());
        self.proxies.set_pid(member, process.pid());
        node.start_count += 1;
    }

    pub(crate) fn process(&self, member: usize) -> &NodeProcess {
        self.nodes[member].process.as_ref().unwrap()
    }

    pub(crate) fn start_count(&self, member: usize) -> usize {
        self.nodes[member].start_count
    }

    /// Kills a member with SIGKILL.
    pub(crate) fn kill(&mut self, member: usize) {
        self.nodes[member].process = None;
    }

    /// Restarts the members that have exited, like a service manager.
    fn restart_exited(&mut self) {
        for node in 0..self.nodes.len() {
            let process = self.nodes[node].process.as_mut();
            let Some(status) = process.and_then(NodeProcess::exit_status) else {
                continue;
            };
            // A leader that has lost the leadership exits with 1.
            let is_expected = node < MEMBER_COUNT && status.code() == Some(1);
            assert!(is_expected, "node {node} has exited: {status}");
            self.start_member(node);
        }
    }

    /// Waits until a condition returns a value. Meanwhile, restarts members and fails on a conflict.
    async fn supervise<T>(&mut self, what: &str, condition: impl Fn(&Self) -> Option<T>) -> T {
        eventually(what, async || {
            let conflicts = self.observer.observations().signatures.conflicts.clone();
            assert!(conflicts.is_empty(), "double-signed: {conflicts:#?}");
            self.restart_exited();
            condition(self)
        })
        .await
    }

    /// Waits until the observations meet a condition.
    pub(crate) async fn wait_for<T>(
        &mut self,
        what: &str,
        condition: impl Fn(&Observations) -> Option<T>,
    ) -> T {
        self.supervise(what, |net| condition(&net.observer.observations()))
            .await
    }

    /// Waits until a member was started more than this number of times.
    pub(crate) async fn wait_for_restart(&mut self, member: usize, start_count: usize) {
        let has_restarted = |net: &Self| (net.start_count(member) > start_count).then_some(());
        self.supervise("the old leader exits", has_restarted).await;
    }

    /// Waits until each member has a block that is not decided yet.
    pub(crate) async fn wait_until_members_synced(&mut self) {
        let height = Some(self.observer.observations().height);
        self.wait_for("all members have a new block", |seen| {
            let mut members = seen.nodes[..MEMBER_COUNT].iter();
            members.all(|member| member.height > height).then_some(())
        })
        .await;
    }

    /// Asserts that neither the observer nor another validator has seen a conflict.
    pub(crate) fn assert_no_double_signing(&self) {
        let conflicts = self.observer.observations().signatures.conflicts.clone();
        assert!(conflicts.is_empty(), "double-signed: {conflicts:#?}");
        for node in MEMBER_COUNT..self.nodes.len() {
            assert!(!self.process(node).stderr().contains("double-signed"));
        }
    }
}

fn socket(ip: Ipv4Addr, first_port: u16, node: usize) -> SocketAddr {
    (ip, first_port + u16::try_from(node).unwrap()).into()
}

fn validator_key(validator: usize) -> SecretKey {
    SecretKey::from_seed(blake3::hash(format!("validator {validator}").as_bytes()).as_bytes())
}

fn node_key(node: usize) -> SecretKey {
    SecretKey::from_seed(blake3::hash(format!("node {node}").as_bytes()).as_bytes())
}

fn genesis_document(engine: ConsensusKind, validator_count: usize) -> String {
    let document = new_document(&NewDocument {
        chain_id: CHAIN.parse().unwrap(),
        time: TimestampMs::new(1_780_000_000_000),
        consensus: engine,
        membership: None,
    });
    let section = "[consensus]\n";
    let mut document = document.replacen(section, &format!("{section}{BLOCK_INTERVAL}\n"), 1);
    let stake = Amount::from_tokens(1_000);
    for validator in 0..validator_count {
        let key = validator_key(validator);
        let public_key = key.public_key();
        let possession = key.sign(&SignBytes::proof_of_possession(CHAIN, &public_key));
        let name = format!("validator-{validator}").parse().unwrap();
        document.push_str(&account_entry(&public_key.address(), stake));
        document.push_str(&validator_entry(&name, &public_key, stake, &possession));
    }
    document
}
