//! Database cluster as the system under test: three Pyramid members, three Obelisk members, and the node of the chain
//! that anchors the database. They join by tokens, as in the guide.
//!
//! The [histories](super::histories) of the transactions must be strictly serializable, all ids must be unique, and in
//! the end a row must have a valid proof.
//!
//! pgbench can add to the load. Each of its transactions adds one amount to an account, a teller and a branch, and logs
//! it. So the four sums are equal in every snapshot, unless a transaction was applied partially or twice.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::Path;
use std::time::Duration;

use jsonrpsee::http_client::HttpClientBuilder;
use pyralog_api::PyralogClient;
use pyralog_kit::proxy::Proxies;
use tokio::time::{Instant, sleep};

use super::checker::{Checker, Invariant, NodeState};
use super::histories::{self, Histories};
use super::plan::FaultModel;
use super::servers::{OwnedProcess, POLL_INTERVAL, Servers, retry};
use super::{ChaosOptions, NodeInfo, System};
use crate::net::addresses::{PROXIED_PORT, SQL_PORT, ZONE_PORT};
use crate::net::process::{ProcessId, ProcessState};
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
/// Pause between two transfers, and between two batches of ids.
const LOAD_INTERVAL: Duration = Duration::from_millis(500);
const BATCH_ID_COUNT: u64 = 500;
/// Arguments of one run of pgbench on each member. A lost connection ends a run, so they are short.
const PGBENCH_ARGS: [&str; 5] = [
    "--no-vacuum",
    "--client=2",
    "--rate=10",
    "--time=2",
    "--max-tries=10",
];

/// Returns the number of entries and their sum.
const PROGRESS_QUERY: &str = "SELECT count(*), coalesce(sum(id), 0) FROM entry";
/// Return the number of transactions of pgbench, and sums that must be equal.
const TELLERS_QUERY: &str =
    "SELECT count(*), coalesce(sum(delta), 0), (SELECT sum(tbalance) FROM pgbench_tellers),
    (SELECT sum(bbalance) FROM pgbench_branches) FROM pgbench_history";
const ACCOUNTS_QUERY: &str = "SELECT count(*), coalesce(sum(delta), 0), (SELECT sum(abalance) FROM pgbench_accounts) FROM pgbench_history";

/// Running cluster. Dropping it kills its members.
pub(super) struct Cluster {
    servers: Servers,
    histories: Histories,
    ids: RefCell<BTreeSet<u64>>,
    /// Number of acknowledged transactions of pgbench; `None` if it does not run.
    pgbench_count: Option<Cell<u64>>,
}

impl Cluster {
    pub(super) async fn start(
        options: &ChaosOptions,
        proxies: &Proxies,
        has_pgbench: bool,
    ) -> Result<Self, NetError> {
        let servers = Servers::new(options, proxies, &NODES).await?;
        let [listen, anchor_node] = [
            servers.socket(0, PROXIED_PORT),
            servers.socket(CHAIN, ZONE_PORT),
        ];
        create_cluster(
            &servers.program,
            &servers.path("data"),
            [servers.addresses[0]].into_iter(),
            SQL_PORT,
        )?;
        let pyramid =
            format!("--dev --role pyramid --set database.anchor_node=http://{anchor_node}");
        servers.start_next(format!("{pyramid} --set cluster.listen={listen}"))?;
        servers.start_next(format!(
            "--dev --role network --set rpc.listen={}",
            servers.socket(CHAIN, PROXIED_PORT)
        ))?;
        let mut cluster = Self {
            servers,
            histories: Histories::new(options.seed),
            ids: RefCell::default(),
            pgbench_count: has_pgbench.then(Cell::default),
        };
        match cluster.grow(&pyramid).await {
            Ok(()) => Ok(cluster),
            Err(reason) => Err(cluster.servers.fail_setup(reason)),
        }
    }

    /// Lets the other members join, and creates the tables.
    async fn grow(&self, pyramid: &str) -> Result<(), String> {
        let servers = &self.servers;
        for role in ["pyramid", "obelisk"] {
            let token = servers
                .run_until_success(&format!("cluster token DIR/data/member-1 {role}"))
                .await?;
            fs::write(servers.path(role), token).map_err(|error| error.to_string())?;
        }
        for node in CHAIN + 1..NODES.len() {
            let [clients, peers, listen] =
                [SQL_PORT, ZONE_PORT, PROXIED_PORT].map(|port| servers.socket(node, port));
            let role = if OBELISKS.contains(&node) {
                format!(
                    "--role obelisk --token-file DIR/obelisk --set obelisk.external_address={peers} --set obelisk.listen={listen}"
                )
            } else {
                format!(
                    "{pyramid} --token-file DIR/pyramid --member {clients},{peers} --set cluster.listen={listen}"
                )
            };
            servers
                .start_next(format!("--join {} {role}", servers.socket(0, ZONE_PORT)))
                .map_err(|error| error.to_string())?;
        }
        retry(async || self.check_members().await).await?;
        retry(async || servers.query(0, histories::SCHEMA).await).await?;
        if self.pgbench_count.is_some() {
            let output = self
                .run_pgbench(0, &["--initialize"])
                .await
                .map_err(|error| error.to_string())?;
            if !output.contains("done in") {
                return Err(format!("pgbench cannot create its tables: {output}"));
            }
        }
        Ok(())
    }

    /// Checks that all members respond, and that all Pyramid members vote.
    async fn check_members(&self) -> Result<(), String> {
        let status = self.servers.run("cluster status DIR/data/member-1").await?;
        let is_complete = status.contains("one more member may fail")
            && status.matches("obelisk\n").count() == OBELISKS.len();
        if is_complete { Ok(()) } else { Err(status) }
    }

    /// Runs pgbench on a member, and returns its output.
    async fn run_pgbench(&self, node: usize, args: &[&str]) -> Result<String, NetError> {
        let log = self.servers.path(&format!("pgbench-{}.log", node + 1));
        fs::write(&log, "").map_err(NetError::io("write", &log))?;
        let url = self.servers.url(node, SQL_PORT);
        let process =
            ProcessId::spawn("pgbench".as_ref(), args.iter().chain([&url.as_str()]), &log);
        let process = OwnedProcess(process.map_err(NetError::NoPgbench)?);
        loop {
            sleep(POLL_INTERVAL).await;
            if process
                .0
                .state()
                .map_err(NetError::io("wait for the writer of", &log))?
                == ProcessState::Exited
            {
                return fs::read_to_string(&log).map_err(NetError::io("read", &log));
            }
        }
    }

    async fn send_pgbench(&self, node: usize, checker: &Checker) {
        while let Some(total) = &self.pgbench_count {
            let output = self
                .run_pgbench(node, &PGBENCH_ARGS)
                .await
                .unwrap_or_default();
            if let Some((count, latency)) = parse_pgbench(&output) {
                total.update(|total| total + count);
                checker.on_acknowledged(node, count, latency);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Runs a query of the tables of pgbench. Returns the number of transactions, or the reason why the sums are wrong.
    async fn query_sums(&self, node: usize, sql: &str) -> Result<Result<u64, String>, String> {
        Ok(
            match self.servers.query(node, sql).await?.concat().as_slice() {
                [Some(count), sums @ ..] if sums.iter().all(|sum| *sum == sums[0]) => {
                    Ok(count.unsigned_abs())
                }
                row => Err(format!("the sums of pgbench differ: {row:?}")),
            },
        )
    }

    /// Requests ids, first from a member, until the future is dropped.
    async fn request_ids(&self, node: usize, checker: &Checker) {
        let mut addresses: Vec<_> = OBELISKS
            .map(|member| self.servers.socket(member, PROXIED_PORT))
            .collect();
        addresses.rotate_left(node - OBELISKS.start);
        loop {
            // A new client has no buffered ids.
            let (client, start, mut count) =
                (pyralog_obelisk::Client::new(&addresses), Instant::now(), 0);
            while count < BATCH_ID_COUNT
                && let Ok(id) = client.issue_scarab_id().await
            {
                if !self.ids.borrow_mut().insert(id.get()) {
                    checker.record_violation(
                        Invariant::Consistency,
                        format!("the id {id} was issued twice"),
                    );
                }
                count += 1;
            }
            checker.on_acknowledged(node, count.min(1), start.elapsed());
            sleep(LOAD_INTERVAL).await;
        }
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
                if self.servers.run(&line).await.is_ok() {
                    checker.on_acknowledged(CHAIN, 1, start.elapsed());
                }
            }
            sleep(LOAD_INTERVAL).await;
        }
    }

    fn rpc_url(&self) -> String {
        format!("http://{}", self.servers.socket(CHAIN, PROXIED_PORT))
    }

    async fn check_proof(&self) -> Result<(), String> {
        for line in [
            format!(
                "prove row list 1 -o DIR/row.proof --url {}",
                self.servers.url(0, SQL_PORT)
            ),
            format!(
                "network genesis fetch DIR/genesis.toml --node {}",
                self.rpc_url()
            ),
        ] {
            self.servers.run_until_success(&line).await?;
        }
        self.servers
            .run("verify DIR/row.proof --genesis DIR/genesis.toml")
            .await
            .map(drop)
    }
}

/// Returns the number of committed transactions in the output of pgbench, and their average latency.
fn parse_pgbench(output: &str) -> Option<(u64, Duration)> {
    let word_after = |prefix| {
        output
            .lines()
            .find_map(|line| line.strip_prefix(prefix)?.split(' ').next())
    };
    let count = word_after("number of transactions actually processed: ")?
        .parse()
        .ok()
        .filter(|count| *count > 0)?;
    let millis: f64 = word_after("latency average = ")?.parse().ok()?;
    Some((count, Duration::try_from_secs_f64(millis / 1000.0).ok()?))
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
            let client = pyralog_obelisk::Client::new(&[self.servers.socket(node, PROXIED_PORT)]);
            return Some(NodeState::at(client.issue_scarab_id().await.ok()?.get()));
        }
        let row = self
            .servers
            .query(node, PROGRESS_QUERY)
            .await
            .ok()?
            .concat();
        let mut digest = Ok(format!("the sum {}", row[1]?));
        if self.pgbench_count.is_some() {
            digest = self.query_sums(node, TELLERS_QUERY).await.ok()?.and(digest);
        }
        Some(NodeState {
            position: row[0]?.unsigned_abs(),
            digest,
        })
    }

    async fn send_load(&self, node: usize, checker: &Checker) {
        if node == CHAIN {
            self.fund_keeper(checker).await;
        } else if OBELISKS.contains(&node) {
            self.request_ids(node, checker).await;
        } else {
            let client = || self.histories.run_client(&self.servers, node, checker);
            tokio::join!(client(), client(), self.send_pgbench(node, checker));
        }
    }

    async fn check_data(&self, _checker: &Checker) -> Result<CheckReport, NetError> {
        let mut report = CheckReport::default();
        report.push(
            "all members are in the cluster",
            retry(async || self.check_members().await).await,
        );
        self.histories
            .check(&self.servers, &PYRAMIDS, &mut report)
            .await;
        if let Some(acknowledged) = self.pgbench_count.as_ref().map(Cell::get) {
            for node in PYRAMIDS {
                let count = retry(async || self.query_sums(node, ACCOUNTS_QUERY).await)
                    .await
                    .flatten();
                report.push(
                    format!("{} has at least {acknowledged} transactions of pgbench, none of them partial", NODES[node].0),
                    count.and_then(|count| if count < acknowledged { Err(format!("it has {count}")) } else { Ok(()) }),
                );
            }
        }
        report.push("a row has a valid proof", self.check_proof().await);
        Ok(report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn run_of_pgbench_counts_only_with_commits() {
        let output = "number of transactions actually processed: 21\nlatency average = 12.500 ms\n";
        assert_eq!(
            parse_pgbench(output),
            Some((21, Duration::from_micros(12_500)))
        );
        assert_eq!(parse_pgbench(&output.replace("21", "0")), None);
        assert_eq!(parse_pgbench("pgbench: error: connection refused\n"), None);
    }
}
