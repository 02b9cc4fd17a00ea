//! Network in which the first validator runs as three members.
//!
//! Nodes are numbered from 0: first the members, then the other validators.

use std::net::{Ipv4Addr, SocketAddr};
use std::process::Command;

use pyralog_genesis::document::{NewDocument, account_entry, new_document, validator_entry};
use pyralog_genesis::{ConsensusKind, Genesis};
use pyralog_kit::proxy::Proxies;
use pyralog_p2p::PeerId;
use pyralog_primitives::text::encode_hex;
use pyralog_primitives::{Amount, SecretKey, SignBytes, TimestampMs};
pub(crate) use pyralog_testnet::observer::MEMBER_COUNT;
use pyralog_testnet::observer::{Observations, Observer};
use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, eventually, program_path};

const CHAIN: &str = "failover";
/// Short, so that the validator always has something to sign.
const BLOCK_INTERVAL: &str = "empty_block_interval = \"50ms\"";

/// First ports; each node adds its number. They are below those that the system assigns.
const P2P_PORT: u16 = 21_000;
const RPC_PORT: u16 = 21_100;
const METRICS_PORT: u16 = 21_200;
const RAFT_PORT: u16 = 21_300;
const PROXY_PORT: u16 = 21_400;
const SQL_PORT: u16 = 21_600;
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
    _sandbox: Sandbox,
}

impl FailoverNet {
    pub(crate) async fn start(engine: ConsensusKind, validator_count: usize, roles: &str) -> Self {
        let ip = pyralog_kit::reserve_subnet().address(1);
        let sandbox = Sandbox::new();
        create_cluster(&sandbox, ip);
        let keeper = pyralog_members::load_keeper_key(&sandbox.path("cluster/member-1")).unwrap();
        let document = genesis_document(engine, validator_count)
            + &account_entry(&keeper.public_key().address(), Amount::from_tokens(1_000));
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
            observer: observer.await.unwrap(),
            proxies: Proxies::default(),
            ip,
            sandbox,
        };
        for node in 0..node_count {
            net.nodes
                .push(net.prepare_node(node, node_count, &document, roles));
        }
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
    fn prepare_node(&self, node: usize, node_count: usize, genesis: &str, roles: &str) -> Node {
        let sandbox = Sandbox::new();
        let key = validator_key(node.saturating_sub(MEMBER_COUNT - 1));
        let password_file = sandbox.write_key("validator", &key);
        let seed = encode_hex(&*node_key(node).to_seed());
        let member = format!("cluster/member-{}", node + 1);
        if node < MEMBER_COUNT {
            self.sandbox.write(&format!("{member}/node.key"), &seed);
        } else {
            sandbox.write(&format!("home/{CHAIN}/node.key"), &seed);
        }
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
            command = command
                .arg("--data-dir")
                .arg(self.sandbox.path(&member))
                .arg(format!("--role={roles}"))
                .set(&format!("cluster.listen={}", address(RAFT_PORT, node)));
        }
        Node {
            process: None,
            command,
            _sandbox: sandbox,
        }
    }

    /// Returns the address of the database of a member.
    pub(crate) fn sql_address(&self, member: usize) -> SocketAddr {
        socket(self.ip, SQL_PORT, member)
    }

    /// Runs `pyralog` beside the directories of the members.
    pub(crate) fn run(&self, line: &str) -> String {
        run(&self.sandbox, line)
    }

    /// Starts a member behind its proxy.
    pub(crate) fn start_member(&mut self, member: usize) {
        self.observer.observations().nodes[member].height = None;
        let node = &mut self.nodes[member];
        let process = node.process.insert(node.command.spawn());
        self.proxies.set_pid(member, process.pid());
    }

    pub(crate) fn process(&self, member: usize) -> &NodeProcess {
        self.nodes[member].process.as_ref().unwrap()
    }

    /// Kills a member with SIGKILL.
    pub(crate) fn kill(&mut self, member: usize) {
        self.nodes[member].process = None;
    }

    fn assert_none_has_exited(&mut self) {
        for (node, Node { process, .. }) in self.nodes.iter_mut().enumerate() {
            assert_eq!(
                process.as_mut().and_then(NodeProcess::exit_status),
                None,
                "node {node}"
            );
        }
    }

    /// Waits until a condition returns a value. Meanwhile, fails on a conflict or an exit.
    async fn supervise<T>(&mut self, what: &str, condition: impl Fn(&Self) -> Option<T>) -> T {
        eventually(what, async || {
            let conflicts = self.observer.observations().signatures.conflicts.clone();
            assert!(conflicts.is_empty(), "double-signed: {conflicts:#?}");
            self.assert_none_has_exited();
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

    /// Waits until the last duty in the log of a member is to stand by.
    pub(crate) async fn wait_for_standby(&mut self, member: usize) {
        let stands_by = |net: &Self| {
            let log = net.process(member).stderr();
            (log.rfind("this member stands by") >= log.rfind("this member signs")).then_some(())
        };
        self.supervise("the old leader stands by", stands_by).await;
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

fn run(sandbox: &Sandbox, line: &str) -> String {
    let output = Command::new(program_path("pyralog"))
        .current_dir(sandbox.path(""))
        .args(line.split(' '))
        .output()
        .unwrap();
    assert!(output.status.success(), "{line}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Creates a cluster whose members know each other by the addresses of their proxies.
fn create_cluster(sandbox: &Sandbox, ip: Ipv4Addr) {
    let members = (0..MEMBER_COUNT).map(|member| {
        format!(
            "--member={},{}",
            socket(ip, SQL_PORT, member),
            socket(ip, PROXY_PORT, member)
        )
    });
    run(
        sandbox,
        &format!(
            "cluster create cluster {}",
            members.collect::<Vec<_>>().join(" ")
        ),
    );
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
