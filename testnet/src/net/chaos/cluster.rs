//! Database cluster under pgbench, as the system under test.
//!
//! Each transaction of pgbench adds one amount to an account, a teller and a branch, and logs it. So the four sums are
//! equal in every snapshot, unless a transaction was applied partially or twice. pgbench does not tell which
//! transactions have committed, so a second client inserts unique ids, and each acknowledged one must exist in the end.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pyralog_kit::proxy::Proxies;
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};
use tokio_postgres::{NoTls, SimpleQueryMessage};

use super::checker::{Checker, NodeState};
use super::plan::FaultModel;
use super::{ChaosOptions, NodeInfo, System};
use crate::net::addresses::{PROXIED_PORT, SQL_PORT, SubnetClaims, ZONE_PORT, socket};
use crate::net::process::{ProcessId, ProcessState};
use crate::net::up::{START_TIMEOUT, create_cluster, select_program};
use crate::net::{CheckReport, NetError};

const MEMBER_COUNT: u8 = 3;
/// Arguments of one run of pgbench on each member. A lost connection ends a run, so they are short.
const PGBENCH_ARGS: [&str; 5] = [
    "--no-vacuum",
    "--client=2",
    "--rate=10",
    "--time=2",
    "--max-tries=10",
];
const PROBE_INTERVAL: Duration = Duration::from_millis(250);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

const PROGRESS_QUERY: &str =
    "SELECT count(*), coalesce(sum(delta), 0), (SELECT sum(tbalance) FROM pgbench_tellers),
    (SELECT sum(bbalance) FROM pgbench_branches) FROM pgbench_history";
const ACCOUNTS_QUERY: &str = "SELECT count(*), coalesce(sum(delta), 0), (SELECT sum(abalance) FROM pgbench_accounts) FROM pgbench_history";

/// Process that is killed when this is dropped.
struct OwnedProcess(ProcessId);

impl Drop for OwnedProcess {
    fn drop(&mut self) {
        // Nothing else can be done about a process that survives SIGKILL.
        let _ = self.0.kill();
    }
}

/// Running cluster. Dropping it kills its members.
pub(super) struct Cluster {
    program: PathBuf,
    members: Vec<NodeInfo>,
    addresses: Vec<Ipv4Addr>,
    /// Declared before the directory, so that the processes end before their files are deleted.
    processes: RefCell<Vec<OwnedProcess>>,
    directory: TempDir,
    /// Number of inserts into the table `probe`, and the ids of the acknowledged ones.
    probe_count: Cell<u64>,
    acknowledged_probes: RefCell<BTreeSet<u64>>,
}

impl Cluster {
    pub(super) async fn start(options: &ChaosOptions, proxies: &Proxies) -> Result<Self, NetError> {
        let program = select_program(&options.net)?;
        let directory = TempDir::with_prefix(format!("pyralog-{}-", options.net.name));
        let directory =
            directory.map_err(NetError::io("create a directory in", &std::env::temp_dir()))?;
        let subnet = SubnetClaims::lock().await?.claim(
            &options.net.name,
            MEMBER_COUNT,
            BTreeSet::new(),
            directory.path(),
        )?;
        let addresses: Vec<_> = (0..MEMBER_COUNT)
            .map(|index| subnet.address(index))
            .collect();
        let data = directory.path().join("cluster");
        create_cluster(&program, &data, addresses.iter().copied(), SQL_PORT)?;
        let members = (1..=MEMBER_COUNT)
            .map(|number| format!("member-{number}"))
            .map(|name| NodeInfo {
                directory: data.join(&name),
                log: directory.path().join(format!("{name}.log")),
                name,
            });
        let cluster = Self {
            program,
            members: members.collect(),
            addresses,
            processes: RefCell::default(),
            probe_count: Cell::new(0),
            acknowledged_probes: RefCell::default(),
            directory,
        };
        for (node, &ip) in cluster.addresses.iter().enumerate() {
            let forwarded = proxies.forward(node, socket(ip, ZONE_PORT), socket(ip, PROXIED_PORT));
            forwarded.map_err(NetError::io(
                "start the proxy of",
                &cluster.members[node].directory,
            ))?;
            let process = cluster.spawn(node)?;
            proxies.set_pid(node, process.0.pid());
            cluster.processes.borrow_mut().push(process);
        }
        cluster.create_tables().await?;
        Ok(cluster)
    }

    fn spawn(&self, node: usize) -> Result<OwnedProcess, NetError> {
        let NodeInfo { directory, log, .. } = &self.members[node];
        let listen = format!(
            "--peer-listen={}",
            socket(self.addresses[node], PROXIED_PORT)
        );
        let process = ProcessId::spawn_piped(
            &self.program,
            ["pyramid".as_ref(), directory.as_os_str(), listen.as_ref()],
            log,
        );
        Ok(OwnedProcess(
            process.map_err(NetError::io("start", &self.program))?,
        ))
    }

    fn url(&self, node: usize) -> String {
        format!(
            "postgresql://postgres@{}/pyralog",
            socket(self.addresses[node], SQL_PORT)
        )
    }

    async fn create_tables(&self) -> Result<(), NetError> {
        let mut output = String::new();
        let created = timeout(START_TIMEOUT, async {
            // Fails until the cluster has a leader.
            while !output.contains("done in") {
                output = self.run_pgbench(0, &["--initialize"]).await?;
            }
            while self
                .query(
                    0,
                    "CREATE TABLE IF NOT EXISTS probe (id bigint PRIMARY KEY)",
                )
                .await
                .is_none()
            {
                sleep(POLL_INTERVAL).await;
            }
            Ok(())
        });
        let created = created.await;
        created.unwrap_or(Err(NetError::PgbenchInitialization { output }))
    }

    /// Runs pgbench on a member, and returns its output.
    async fn run_pgbench(&self, node: usize, args: &[&str]) -> Result<String, NetError> {
        let log = self
            .directory
            .path()
            .join(format!("pgbench-{}.log", node + 1));
        fs::write(&log, "").map_err(NetError::io("write", &log))?;
        let url = self.url(node);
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

    /// Runs a statement on a new connection, and returns the values of all rows; `None` if it fails.
    async fn query(&self, node: usize, sql: &str) -> Option<Vec<String>> {
        let (client, connection) = tokio_postgres::connect(&self.url(node), NoTls).await.ok()?;
        let messages = tokio::select! {
            messages = client.simple_query(sql) => messages.ok()?,
            _ = connection => return None,
        };
        let mut values = Vec::new();
        for message in messages {
            if let SimpleQueryMessage::Row(row) = message {
                values.extend(
                    (0..row.len()).map(|column| row.get(column).unwrap_or("NULL").to_owned()),
                );
            }
        }
        Some(values)
    }

    /// Inserts unique ids until the future is dropped.
    async fn insert_probes(&self, node: usize) {
        loop {
            self.probe_count.update(|count| count + 1);
            let id = self.probe_count.get();
            if self
                .query(node, &format!("INSERT INTO probe VALUES ({id})"))
                .await
                .is_some()
            {
                self.acknowledged_probes.borrow_mut().insert(id);
            }
            sleep(PROBE_INTERVAL).await;
        }
    }

    async fn check_probes(&self, node: usize) -> Result<(), String> {
        let ids = timeout(START_TIMEOUT, self.query(node, "SELECT id FROM probe"))
            .await
            .ok()
            .flatten();
        let ids: BTreeSet<u64> = ids
            .ok_or("it does not respond")?
            .iter()
            .filter_map(|id| id.parse().ok())
            .collect();
        let lost = self
            .acknowledged_probes
            .borrow()
            .difference(&ids)
            .next()
            .copied();
        lost.map_or(Ok(()), |id| Err(format!("it lacks the id {id}")))
    }

    /// Runs a query whose columns are a number of transactions, and sums that must be equal.
    async fn query_sums(&self, node: usize, sql: &str) -> Option<NodeState> {
        let numbers = self.query(node, sql).await?;
        let (count, sums) = numbers.split_first()?;
        let is_balanced = sums.iter().all(|sum| *sum == sums[0]);
        Some(NodeState {
            position: count.parse().ok()?,
            digest: if is_balanced {
                Ok(format!("the sum {}", sums[0]))
            } else {
                Err(format!("the sums differ: {}", sums.join(", ")))
            },
        })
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
        &self.members
    }

    fn fault_model(&self) -> FaultModel {
        // Raft tolerates neither disk loss nor Byzantine members.
        FaultModel {
            node_count: self.members.len(),
            restartable: (0..self.members.len()).collect(),
            resyncable: Vec::new(),
            twin: None,
            can_tolerate_malicious_peers: false,
            partition_max: Duration::MAX,
        }
    }

    fn process(&self, node: usize) -> ProcessId {
        self.processes.borrow()[node].0.clone()
    }

    fn start(&self, node: usize, _is_twin: bool) -> Result<(), NetError> {
        self.processes.borrow_mut()[node] = self.spawn(node)?;
        Ok(())
    }

    async fn progress(&self, node: usize) -> Option<NodeState> {
        self.query_sums(node, PROGRESS_QUERY).await
    }

    async fn send_load(&self, node: usize, checker: &Checker) {
        let pgbench = async {
            loop {
                match self
                    .run_pgbench(node, &PGBENCH_ARGS)
                    .await
                    .ok()
                    .as_deref()
                    .and_then(parse_pgbench)
                {
                    Some((count, latency)) => checker.on_acknowledged(node, count, latency),
                    None => sleep(POLL_INTERVAL).await,
                }
            }
        };
        tokio::join!(pgbench, self.insert_probes(node));
    }

    async fn check_data(&self, checker: &Checker) -> Result<CheckReport, NetError> {
        let (mut report, acknowledged) = (CheckReport::default(), checker.acknowledged_count());
        for (node, member) in self.members.iter().enumerate() {
            let (mut progress, end) = (None, Instant::now() + START_TIMEOUT);
            while progress.is_none() && Instant::now() < end {
                sleep(POLL_INTERVAL).await;
                progress = timeout(START_TIMEOUT, self.query_sums(node, ACCOUNTS_QUERY))
                    .await
                    .ok()
                    .flatten();
            }
            let result = match progress {
                None => Err("it does not respond".to_owned()),
                Some(NodeState { position, .. }) if position < acknowledged => {
                    Err(format!("it has {position}"))
                }
                Some(NodeState { digest, .. }) => digest.map(drop),
            };
            report.push(
                format!(
                    "{} has at least {acknowledged} transactions of pgbench, none of them partial",
                    member.name
                ),
                result,
            );
            let count = self.acknowledged_probes.borrow().len();
            report.push(
                format!("{} has all {count} acknowledged inserts", member.name),
                self.check_probes(node).await,
            );
        }
        Ok(report)
    }

    fn keep_directory(&mut self) -> &Path {
        self.directory.disable_cleanup(true);
        self.directory.path()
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
