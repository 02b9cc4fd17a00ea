//! Workload of a replicated database.
//!
//! The [histories](super::histories) of the transactions must be strictly serializable, and all ids must be unique.
//!
//! pgbench can add to the load. Each of its transactions adds one amount to an account, a teller and a branch, and logs
//! it. So the four sums are equal in every snapshot, unless a transaction was applied partially or twice.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::fs;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::checker::{Checker, Invariant, NodeState};
use super::clients::{Clients, POLL_INTERVAL, retry};
use super::histories::{self, Histories};
use super::servers::OwnedProcess;
use crate::net::addresses::SQL_PORT;
use crate::net::process::{ProcessId, ProcessState};
use crate::net::{CheckReport, NetError};

/// Pause between two batches of ids.
const IDS_INTERVAL: Duration = Duration::from_millis(500);
const IDS_QUERY: &str = "SELECT scarab_id() FROM generate_series(1, 500)";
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

/// Results of all clients of a database.
pub(super) struct Workload {
    histories: Histories,
    ids: RefCell<BTreeSet<i64>>,
    /// Number of acknowledged transactions of pgbench; `None` if it does not run.
    pgbench_count: Option<Cell<u64>>,
}

impl Workload {
    pub(super) fn new(seed: u64, has_pgbench: bool) -> Self {
        Self {
            histories: Histories::new(seed),
            ids: RefCell::default(),
            pgbench_count: has_pgbench.then(Cell::default),
        }
    }

    pub(super) async fn create_tables(&self, clients: &Clients, node: usize) -> Result<(), String> {
        retry(async || clients.query(node, histories::SCHEMA).await).await?;
        if self.pgbench_count.is_some() {
            let output = run_pgbench(clients, node, &["--initialize"])
                .await
                .map_err(|error| error.to_string())?;
            if !output.contains("done in") {
                return Err(format!("pgbench cannot create its tables: {output}"));
            }
        }
        Ok(())
    }

    /// Sends transactions to a member until the future is dropped.
    pub(super) async fn send_transactions(
        &self,
        clients: &Clients,
        node: usize,
        checker: &Checker,
    ) {
        let client = || self.histories.run_client(clients, node, checker);
        tokio::join!(
            client(),
            client(),
            self.send_pgbench(clients, node, checker)
        );
    }

    async fn send_pgbench(&self, clients: &Clients, node: usize, checker: &Checker) {
        while let Some(total) = &self.pgbench_count {
            let output = run_pgbench(clients, node, &PGBENCH_ARGS)
                .await
                .unwrap_or_default();
            if let Some((count, latency)) = parse_pgbench(&output) {
                total.update(|total| total + count);
                checker.on_acknowledged(node, count, latency);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Requests ids from a member until the future is dropped. Passes the latency of each batch to `on_batch`.
    pub(super) async fn request_ids(
        &self,
        clients: &Clients,
        node: usize,
        checker: &Checker,
        on_batch: impl Fn(Duration),
    ) {
        loop {
            let start = Instant::now();
            if let Ok(rows) = clients.query(node, IDS_QUERY).await {
                for id in rows.concat() {
                    if id.is_none_or(|id| !self.ids.borrow_mut().insert(id)) {
                        checker.record_violation(
                            Invariant::Consistency,
                            format!("the id {id:?} is null, or was issued twice"),
                        );
                    }
                }
                on_batch(start.elapsed());
            }
            sleep(IDS_INTERVAL).await;
        }
    }

    pub(super) fn id_count(&self) -> u64 {
        self.ids.borrow().len() as u64
    }

    /// Queries the progress of a member; `None` if it does not respond.
    pub(super) async fn progress(&self, clients: &Clients, node: usize) -> Option<NodeState> {
        let row = clients.query(node, PROGRESS_QUERY).await.ok()?.concat();
        let mut digest = Ok(format!("the sum {}", row[1]?));
        if self.pgbench_count.is_some() {
            digest = query_sums(clients, node, TELLERS_QUERY)
                .await
                .ok()?
                .and(digest);
        }
        Some(NodeState {
            position: row[0]?.unsigned_abs(),
            digest,
        })
    }

    /// Checks the data of the members, after the load has stopped.
    pub(super) async fn check(
        &self,
        clients: &Clients,
        members: &[usize],
        report: &mut CheckReport,
    ) {
        let count = self.id_count();
        report.push(
            format!("{count} ids are unique"),
            if count == 0 {
                Err("no id was issued".to_owned())
            } else {
                Ok(())
            },
        );
        self.histories.check(clients, members, report).await;
        if let Some(acknowledged) = self.pgbench_count.as_ref().map(Cell::get) {
            for &node in members {
                let count = retry(async || query_sums(clients, node, ACCOUNTS_QUERY).await)
                    .await
                    .flatten();
                report.push(
                    format!("{} has at least {acknowledged} transactions of pgbench, none of them partial", clients.names[node]),
                    count.and_then(|count| if count < acknowledged { Err(format!("it has {count}")) } else { Ok(()) }),
                );
            }
        }
    }
}

/// Runs pgbench on a member, and returns its output.
async fn run_pgbench(clients: &Clients, node: usize, args: &[&str]) -> Result<String, NetError> {
    let log = clients.path(&format!("pgbench-{}.log", node + 1));
    fs::write(&log, "").map_err(NetError::io("write", &log))?;
    let url = clients.url(node, SQL_PORT);
    let process = ProcessId::spawn("pgbench".as_ref(), args.iter().chain([&url.as_str()]), &log);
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

/// Runs a query of the tables of pgbench. Returns the number of transactions, or the reason why the sums are wrong.
async fn query_sums(
    clients: &Clients,
    node: usize,
    sql: &str,
) -> Result<Result<u64, String>, String> {
    Ok(match clients.query(node, sql).await?.concat().as_slice() {
        [Some(count), sums @ ..] if sums.iter().all(|sum| *sum == sums[0]) => {
            Ok(count.unsigned_abs())
        }
        row => Err(format!("the sums of pgbench differ: {row:?}")),
    })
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
