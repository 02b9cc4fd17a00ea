//! Participant with three members as the system under test, in a network of single validators.
//!
//! Each round has one fault of one member, which lasts until the others have committed SQL and signed for the validator.
//! The [network](super::network) runs its transfers and checks, and the members the [workload](super::workload) of a
//! database. An [`Observer`] compares all signatures of the validator; no partition hides them from it.
//!
//! The checker sees each member as two nodes: its chain, and its database.

use std::fs;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::{Duration, Instant};

use futures::future::select_all;
use pyralog_genesis::Genesis;
use pyralog_kit::proxy::Proxies;
use pyralog_p2p::PeerId;
use pyralog_primitives::DurationMs;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::checker::{Checker, Invariant, NodeState};
use super::clients::{Clients, retry};
use super::nemesis::RECOVERY_TIMEOUT;
use super::network::Network;
use super::plan::FaultModel;
use super::report::FailoverTimes;
use super::workload::Workload;
use super::{ChaosOptions, NodeInfo, System};
use crate::net::addresses::{MEMBER_PORT, SQL_PORT, socket};
use crate::net::process::ProcessId;
use crate::net::secrets::validator_key;
use crate::net::up::write_home;
use crate::net::{CheckReport, NetError};
use crate::observer::{MEMBER_COUNT, Observer};

/// Too low: blocks take the processor. Too high: the validator has nothing to sign, and its failover seems slow.
const EMPTY_BLOCK_INTERVAL: DurationMs = DurationMs::new(250);
/// Pause between two attempts to commit during a failover. Too low: CPU time. Too high: its times are coarse.
const PROBE_INTERVAL: Duration = Duration::from_millis(20);
/// The row of `early` is written once, before the faults.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS probe (n int);
    CREATE TABLE IF NOT EXISTS early (id int PRIMARY KEY);
    INSERT INTO early VALUES (1) ON CONFLICT DO NOTHING";
const PROBE_STATEMENT: &str = "INSERT INTO probe VALUES (1)";

/// Members that have a duty.
#[derive(Clone, Copy, Debug)]
pub(super) struct Duties {
    pub(super) signer: usize,
    /// Leader of the database.
    pub(super) leader: usize,
}

/// Output of `pyralog cluster status`.
#[derive(Debug, Deserialize)]
struct ClusterStatus {
    tolerated_failures: usize,
    members: Vec<MemberStatus>,
}

#[derive(Debug, Deserialize)]
struct MemberStatus {
    number: u16,
    peer_address: String,
    is_leader: bool,
    is_signer: bool,
}

/// Running network, whose first nodes are the members. Dropping it kills its nodes.
pub(super) struct Participant {
    /// Declared first, so that it ends before its directory is deleted.
    observer: Observer,
    network: Network,
    /// Nodes of the network, and then the database of each member.
    nodes: Vec<NodeInfo>,
    clients: Clients,
    workload: Workload,
}

impl Participant {
    pub(super) async fn start(
        options: &ChaosOptions,
        proxies: &Proxies,
        has_pgbench: bool,
    ) -> Result<Self, NetError> {
        let listen = socket(Ipv4Addr::LOCALHOST, pyralog_kit::reserve_port());
        let mut options = options.clone();
        options.net.members = vec![u8::try_from(MEMBER_COUNT).expect("they are few"), 1];
        options.net.empty_block_interval = Some(EMPTY_BLOCK_INTERVAL);
        options.net.peers = vec![format!("{}@{listen}", Observer::key())];
        let network = Network::start(&options, proxies).await?;
        let net = network.net.borrow().clone();
        let path = net.genesis();
        let document = fs::read_to_string(&path).map_err(NetError::io("read", &path))?;
        let genesis =
            Genesis::parse(&document).map_err(|mistakes| NetError::Document { path, mistakes })?;
        let directory = net.directory().join("observer");
        let observer = Observer::start(
            &genesis,
            validator_key(net.name(), net.record.nodes[0].name)
                .public_key()
                .address(),
            net.record
                .nodes
                .iter()
                .map(|node| PeerId::new(node.key))
                .collect(),
            listen,
            directory.clone(),
        );
        let observer = observer
            .await
            .map_err(std::io::Error::other)
            .map_err(NetError::io("start the observer in", &directory))?;
        let databases = network.nodes()[..MEMBER_COUNT]
            .iter()
            .map(|member| NodeInfo {
                name: format!("{}/sql", member.name),
                group: 1,
                ..member.clone()
            });
        let nodes: Vec<_> = network.nodes().iter().cloned().chain(databases).collect();
        let mut addresses = net.record.addresses();
        addresses.extend_from_within(..MEMBER_COUNT);
        let mut participant = Self {
            observer,
            network,
            clients: Clients::new(
                &nodes,
                addresses,
                &net.record.program,
                net.directory(),
                proxies,
            ),
            nodes,
            workload: Workload::new(options.seed, has_pgbench),
        };
        match participant.prepare().await {
            Ok(()) => Ok(participant),
            Err(reason) => Err(NetError::ChaosSetup {
                reason,
                directory: participant.keep_directory().to_owned(),
            }),
        }
    }

    /// Creates the tables, and proves a row.
    async fn prepare(&self) -> Result<(), String> {
        self.wait_for_duties().await?;
        retry(async || self.clients.query(0, SCHEMA).await).await?;
        self.workload.create_tables(&self.clients, 0).await?;
        self.prove(0, "early", "before").await
    }

    /// Returns the node that stands for the database of a member.
    fn database(&self, member: usize) -> usize {
        self.network.nodes().len() + member
    }

    /// Returns the member whose database a node stands for.
    fn member_of(&self, node: usize) -> Option<usize> {
        node.checked_sub(self.database(0))
    }

    /// Runs `pyralog cluster` with the directory of a member.
    async fn run_cluster_command(&self, member: usize, line: &str) -> Result<String, String> {
        let chain = self.network.net.borrow().name().chain_id().to_string();
        let home = &self.nodes[member].name;
        self.clients
            .run(&format!("cluster {line} --data-dir DIR/{home}/{chain}"))
            .await
    }

    async fn query_status(&self, member: usize) -> Result<ClusterStatus, String> {
        let output = self
            .run_cluster_command(member, "status --output json")
            .await?;
        serde_json::from_str(&output).map_err(|error| format!("{error}: {output}"))
    }

    /// Returns the entry of a member, whose number changes with each disk.
    fn find<'a>(&self, status: &'a ClusterStatus, member: usize) -> Option<&'a MemberStatus> {
        let address = self.clients.socket(member, MEMBER_PORT).to_string();
        status
            .members
            .iter()
            .find(|entry| entry.peer_address == address)
    }

    /// Waits until the cluster tolerates a failure, and the observer sees all its members.
    pub(super) async fn wait_for_duties(&self) -> Result<Duties, String> {
        retry(async || {
            let status = self.query_status(0).await?;
            let holder = |has_duty: fn(&MemberStatus) -> bool| {
                (0..MEMBER_COUNT).find(|member| self.find(&status, *member).is_some_and(has_duty))
            };
            let duties = holder(|entry| entry.is_signer)
                .zip(holder(|entry| entry.is_leader))
                .filter(|_| status.tolerated_failures == 1 && status.members.len() == MEMBER_COUNT);
            let (signer, leader) =
                duties.ok_or_else(|| format!("the cluster is incomplete: {status:?}"))?;
            let observations = self.observer.observations();
            match (0..MEMBER_COUNT).find(|member| observations.nodes[*member].height.is_none()) {
                Some(member) => Err(format!(
                    "{} has not connected to the observer",
                    self.nodes[member].name
                )),
                None => Ok(Duties { signer, leader }),
            }
        })
        .await
    }

    /// Waits until the other members have committed and signed, after a fault of this one at `start`.
    pub(super) async fn measure_failover(
        &self,
        failed: usize,
        start: Instant,
    ) -> Result<FailoverTimes, String> {
        let others = || (0..MEMBER_COUNT).filter(|member| *member != failed);
        let commit = select_all(others().map(|member| {
            Box::pin(async move {
                while self.clients.query(member, PROBE_STATEMENT).await.is_err() {
                    sleep(PROBE_INTERVAL).await;
                }
                start.elapsed()
            })
        }));
        let signature = async {
            loop {
                let times = others().filter_map(|member| {
                    self.observer
                        .observations()
                        .first_signature_after(member, start)
                });
                match times.min() {
                    Some(time) => return time - start,
                    None => sleep(PROBE_INTERVAL).await,
                }
            }
        };
        let (commit, signature) = tokio::join!(
            timeout(RECOVERY_TIMEOUT, commit),
            timeout(RECOVERY_TIMEOUT, signature)
        );
        let name = &self.nodes[failed].name;
        Ok(FailoverTimes {
            commit: commit
                .map_err(|_| format!("no member commits without {name}"))?
                .0,
            signature: signature.map_err(|_| format!("no member signs without {name}"))?,
        })
    }

    /// Removes a member that has lost its disk from the cluster. Its node joins with a token at its next start.
    pub(super) async fn replace_member(&self, lost: usize) -> Result<(), String> {
        let other = (lost + 1) % MEMBER_COUNT;
        retry(
            async || match self.find(&self.query_status(other).await?, lost) {
                Some(entry) => self
                    .run_cluster_command(other, &format!("remove {}", entry.number))
                    .await
                    .map(drop),
                None => Ok(()),
            },
        )
        .await?;
        let token = retry(async || self.run_cluster_command(other, "token").await).await?;
        let net = &mut *self.network.net.borrow_mut();
        let node = &mut net.record.nodes[lost];
        // The token brings the genesis document and the key of the validator.
        for flag in ["--genesis", "--validator-key", "--join", "--member"] {
            if let Some(at) = node.args.iter().position(|arg| arg == flag) {
                node.args.drain(at..at + 2);
            }
        }
        let addresses = format!(
            "{},{}",
            socket(node.ip, SQL_PORT),
            socket(node.ip, MEMBER_PORT)
        );
        node.args
            .extend(["--join", token.trim(), "--member", &addresses].map(str::to_owned));
        write_home(&net.record.name, node, &net.directory).map_err(|error| error.to_string())
    }

    /// Lets a member prove the first row of a table.
    async fn prove(&self, member: usize, table: &str, file: &str) -> Result<(), String> {
        let url = self.clients.url(member, SQL_PORT);
        let line = format!("prove row {table} 1 -o DIR/{file}.proof --force --url {url}");
        self.clients.run_until_success(&line).await.map(drop)
    }

    async fn verify(&self, file: &str) -> Result<(), String> {
        let line = format!("verify DIR/{file}.proof --genesis DIR/genesis.toml");
        self.clients.run(&line).await.map(drop)
    }

    /// Checks that a member proves a row from before the faults, and one that has changed during them.
    async fn check_proofs(&self, member: usize) -> Result<(), String> {
        for table in ["early", "list"] {
            self.prove(member, table, "after").await?;
            self.verify("after").await?;
        }
        Ok(())
    }

    fn check_signatures(&self) -> Result<(), String> {
        match self.observer.observations().signatures.conflicts.first() {
            Some([one, other]) => Err(format!("the validator has signed {one:?} and {other:?}")),
            None => Ok(()),
        }
    }

    fn check_logs(&self) -> Result<(), String> {
        for NodeInfo { log, .. } in self.network.nodes() {
            let bytes = fs::read(log).map_err(|error| error.to_string())?;
            let text = String::from_utf8_lossy(&bytes);
            if let Some(line) = text.lines().find(|line| line.contains("double-signed")) {
                return Err(format!("{}: {line}", log.display()));
            }
        }
        Ok(())
    }
}

impl System for Participant {
    fn nodes(&self) -> &[NodeInfo] {
        &self.nodes
    }

    fn fault_model(&self) -> FaultModel {
        self.network.fault_model()
    }

    fn process(&self, node: usize) -> ProcessId {
        self.network.process(self.member_of(node).unwrap_or(node))
    }

    fn start(&self, node: usize, is_twin: bool) -> Result<(), NetError> {
        self.network.start(node, is_twin)
    }

    fn participant(&self) -> Option<&Self> {
        Some(self)
    }

    async fn progress(&self, node: usize) -> Option<NodeState> {
        match self.member_of(node) {
            Some(_) => self.workload.progress(&self.clients, node).await,
            None => self.network.progress(node).await,
        }
    }

    async fn send_load(&self, node: usize, checker: &Checker) {
        if self.member_of(node).is_some() {
            tokio::join!(
                self.workload
                    .send_transactions(&self.clients, node, checker),
                self.workload
                    .request_ids(&self.clients, node, checker, drop)
            );
        } else {
            self.network.send_load(node, checker).await;
        }
    }

    async fn check_round(&self, checker: &Checker) {
        self.network.check_round(checker).await;
        if let Err(conflict) = self.check_signatures() {
            checker.record_violation(Invariant::Consistency, conflict);
        }
    }

    async fn check_data(&self, checker: &Checker) -> Result<CheckReport, NetError> {
        let mut report = self.network.check_data(checker).await?;
        report.push(
            "all members are in the cluster",
            self.wait_for_duties().await.map(drop),
        );
        let databases: Vec<_> = (0..MEMBER_COUNT)
            .map(|member| self.database(member))
            .collect();
        self.workload
            .check(&self.clients, &databases, &mut report)
            .await;
        let summary = self.observer.observations().signatures.summary();
        report.push(
            format!("the validator has {summary}"),
            self.check_signatures(),
        );
        report.push("no log reports double-signing", self.check_logs());
        report.push(
            "a proof from before the faults is valid",
            self.verify("before").await,
        );
        for (member, node) in self.nodes[..MEMBER_COUNT].iter().enumerate() {
            report.push(
                format!("{} proves an old and a new row", node.name),
                self.check_proofs(member).await,
            );
        }
        Ok(report)
    }

    fn keep_directory(&mut self) -> &Path {
        self.network.keep_directory()
    }
}
