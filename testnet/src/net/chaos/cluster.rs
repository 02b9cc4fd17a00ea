//! Database cluster as the system under test: three Pyramid members, three Obelisk members, and the node of the chain
//! that anchors the database. They join by tokens, as in the guide.
//!
//! It runs the [workload](super::workload) of a database. In the end, a row must have a valid proof.

use std::io;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use jsonrpsee::http_client::HttpClientBuilder;
use pyralog_api::PyralogClient;
use pyralog_kit::proxy::Proxies;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep};

use super::checker::{Checker, NodeState};
use super::clients::retry;
use super::plan::FaultModel;
use super::servers::Servers;
use super::workload::Workload;
use super::{ChaosOptions, NodeInfo, System};
use crate::net::addresses::{MEMBER_PORT, PROXIED_PORT, SQL_PORT};
use crate::net::process::ProcessId;
use crate::net::up::create_cluster;
use crate::net::{CheckReport, NetError};

/// Name and group of each node.
const NODES: [(&str, usize); 7] = [
    ("member-1", 0),
    ("chain", 1),
    ("member-2", 0),
    ("member-3", 0),
    ("obelisk-1", 2),
    ("obelisk-2", 3),
    ("obelisk-3", 4),
];
const CHAIN: usize = 1;
const PYRAMIDS: [usize; 3] = [0, 2, 3];
const OBELISKS: Range<usize> = 4..7;
/// Longest round. Some are shorter than an election, and some longer than the epoch of a gateway.
const ROUND_DURATION_MAX: Duration = Duration::from_secs(6);
/// Pause between two transfers.
const LOAD_INTERVAL: Duration = Duration::from_millis(500);

/// Running cluster. Dropping it kills its members.
pub(super) struct Cluster {
    servers: Servers,
    workload: Workload,
}

impl Cluster {
    pub(super) async fn start(
        options: &ChaosOptions,
        proxies: &Proxies,
        has_pgbench: bool,
    ) -> Result<Self, NetError> {
        let servers = Servers::new(options, proxies, &NODES).await?;
        let [listen, anchor_node] = [
            servers.clients.socket(0, PROXIED_PORT),
            servers.clients.socket(CHAIN, MEMBER_PORT),
        ];
        create_cluster(
            &servers.program,
            &servers.clients.path("data"),
            [servers.clients.addresses[0]].into_iter(),
        )?;
        let pyramid =
            format!("--dev --role pyramid --set database.anchor_node=http://{anchor_node}");
        servers.start_next(format!("{pyramid} --set cluster.listen={listen}"))?;
        servers.start_next(format!(
            "--dev --role network --set rpc.listen={}",
            servers.clients.socket(CHAIN, PROXIED_PORT)
        ))?;
        let mut cluster = Self {
            servers,
            workload: Workload::new(options.seed, has_pgbench),
        };
        match cluster.grow(&pyramid).await {
            Ok(()) => Ok(cluster),
            Err(reason) => Err(cluster.servers.fail_setup(reason)),
        }
    }

    /// Lets the other members join, and creates the tables.
    async fn grow(&self, pyramid: &str) -> Result<(), String> {
        let servers = &self.servers;
        for node in CHAIN + 1..NODES.len() {
            let [clients, peers, listen] = [SQL_PORT, MEMBER_PORT, PROXIED_PORT]
                .map(|port| servers.clients.socket(node, port));
            let flag = if OBELISKS.contains(&node) {
                "--obelisk"
            } else {
                ""
            };
            let token = servers
                .clients
                .run_until_success(&format!(
                    "cluster token --data-dir DIR/data/member-1 {flag}"
                ))
                .await?;
            let role = if OBELISKS.contains(&node) {
                format!("--set metrics.listen={clients}")
            } else {
                pyramid.to_owned()
            };
            servers
                .start_next(format!(
                    "--join {token} {role} --member {clients},{peers} --set cluster.listen={listen}"
                ))
                .map_err(|error| error.to_string())?;
        }
        retry(async || self.check_members().await).await?;
        self.workload.create_tables(&servers.clients, 0).await
    }

    /// Checks that all members respond, and that all Pyramid members vote.
    async fn check_members(&self) -> Result<(), String> {
        let status = self
            .servers
            .clients
            .run("cluster status --data-dir DIR/data/member-1")
            .await?;
        let is_complete = status.contains("one more member may fail")
            && status.matches("obelisk\n").count() == OBELISKS.len();
        if is_complete { Ok(()) } else { Err(status) }
    }

    /// Reports whether an Obelisk member passes its health checks.
    async fn is_healthy(&self, node: usize) -> io::Result<bool> {
        let mut stream = TcpStream::connect(self.servers.clients.socket(node, SQL_PORT)).await?;
        stream
            .write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
            .await?;
        let mut status = [0; 12];
        stream.read_exact(&mut status).await?;
        Ok(status.ends_with(b" 200"))
    }

    /// Sends tokens to the account that pays for the anchors, until the future is dropped.
    async fn fund_keeper(&self, checker: &Checker) {
        loop {
            let start = Instant::now();
            if let Ok(key) = pyralog_members::load_keeper_key(&self.servers.nodes[0].directory) {
                let line = format!(
                    "tx transfer {} 10 --from dev-0 --wait --node {}",
                    key.public_key().address(),
                    self.rpc_url()
                );
                if self.servers.clients.run(&line).await.is_ok() {
                    checker.on_acknowledged(CHAIN, 1, start.elapsed());
                }
            }
            sleep(LOAD_INTERVAL).await;
        }
    }

    fn rpc_url(&self) -> String {
        format!(
            "http://{}",
            self.servers.clients.socket(CHAIN, PROXIED_PORT)
        )
    }

    async fn check_proof(&self) -> Result<(), String> {
        for line in [
            format!(
                "prove row list 1 -o DIR/row.proof --url {}",
                self.servers.clients.url(0, SQL_PORT)
            ),
            format!(
                "network genesis fetch DIR/genesis.toml --node {}",
                self.rpc_url()
            ),
        ] {
            self.servers.clients.run_until_success(&line).await?;
        }
        self.servers
            .clients
            .run("verify DIR/row.proof --genesis DIR/genesis.toml")
            .await
            .map(drop)
    }
}

impl System for Cluster {
    fn nodes(&self) -> &[NodeInfo] {
        &self.servers.nodes
    }

    fn process(&self, node: usize) -> ProcessId {
        self.servers.process(node)
    }

    fn start(&self, node: usize, _is_twin: bool) -> Result<(), NetError> {
        self.servers.restart(node)
    }

    fn keep_directory(&mut self) -> &Path {
        self.servers.keep_directory()
    }

    fn fault_model(&self) -> FaultModel {
        FaultModel::of_crashes(NODES.len(), ROUND_DURATION_MAX)
    }

    async fn progress(&self, node: usize) -> Option<NodeState> {
        if node == CHAIN {
            let status = HttpClientBuilder::new()
                .build(self.rpc_url())
                .ok()?
                .node_status()
                .await
                .ok()?;
            return Some(NodeState::at(status.height.get()));
        }
        if OBELISKS.contains(&node) {
            let is_healthy = self.is_healthy(node).await.ok()?;
            return is_healthy.then(|| NodeState::at(self.workload.id_count()));
        }
        self.workload.progress(&self.servers.clients, node).await
    }

    async fn send_load(&self, node: usize, checker: &Checker) {
        if node == CHAIN {
            self.fund_keeper(checker).await;
        } else if OBELISKS.contains(&node) {
            // An Obelisk member has no clients: the Pyramid members take their ids from it.
            let member = PYRAMIDS[node - OBELISKS.start];
            self.workload
                .request_ids(&self.servers.clients, member, checker, |latency| {
                    checker.on_acknowledged(node, 1, latency);
                })
                .await;
        } else {
            self.workload
                .send_transactions(&self.servers.clients, node, checker)
                .await;
        }
    }

    async fn check_data(&self, _checker: &Checker) -> Result<CheckReport, NetError> {
        let mut report = CheckReport::default();
        report.push(
            "all members are in the cluster",
            retry(async || self.check_members().await).await,
        );
        self.workload
            .check(&self.servers.clients, &PYRAMIDS, &mut report)
            .await;
        report.push("a row has a valid proof", self.check_proof().await);
        Ok(report)
    }
}
