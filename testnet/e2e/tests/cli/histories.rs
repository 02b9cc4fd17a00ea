//! Histories of transactions in a cluster whose processes are killed, paused and isolated: they must be strictly
//! serializable. Meanwhile, the Obelisk members must issue unique ids, and in the end a row must have a valid proof.
//!
//! `make cluster` repeats this with longer runs, and with pgbench as a further load.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use pyralog_kit::history::{Operation, Transaction, find_anomalies};
use pyralog_kit::{scale, scaled};
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use crate::cluster::{TIMEOUT, client_config};
use crate::roles::{NODE, OBELISKS, PYRAMIDS, Roles};
use crate::shell::lock_process_spawn;

const LIST_COUNT: u32 = 4;
const KEY_MAX: u32 = 10;
const CLIENT_COUNT: u32 = 6;
/// Number of transactions that each client commits, however slow the machine is.
const COMMIT_COUNT_MIN: usize = 10;

/// Transaction with the times of its start and of the answer to its commit.
struct Timed {
    transaction: Transaction,
    start: Instant,
    /// `None` if nobody knows whether it was committed.
    end: Option<Instant>,
}

/// Generator of numbers that differ for each client.
struct Random(u32);

impl Random {
    /// Returns a number from 1 to `max`.
    fn next(&mut self, max: u32) -> u32 {
        // Xorshift.
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 17;
        self.0 ^= self.0 << 5;
        1 + self.0 % max
    }

    fn operation(&mut self, next_value: &AtomicU32) -> Operation {
        let (list, key) = (self.next(LIST_COUNT), self.next(KEY_MAX));
        let value = || next_value.fetch_add(1, Ordering::Relaxed);
        match self.next(10) {
            1..=4 => read(list),
            5..=6 => search(key, key + 2),
            7..=9 => Operation::Append {
                list,
                value: value(),
            },
            _ => Operation::Insert {
                key,
                value: value(),
            },
        }
    }
}

fn read(list: u32) -> Operation {
    let values = Vec::new();
    Operation::Read { list, values }
}

fn search(first: u32, last: u32) -> Operation {
    let (keys, values) = (first..=last, BTreeSet::new());
    Operation::Search { keys, values }
}

/// Executes an operation, and adds what it has read.
async fn execute(client: &Client, operation: &mut Operation) -> Result<(), tokio_postgres::Error> {
    for message in client.simple_query(&operation.to_sql()).await? {
        if let SimpleQueryMessage::Row(row) = message {
            operation.complete(row.get(0).unwrap_or_default());
        }
    }
    Ok(())
}

async fn connect(port: u16) -> Option<Client> {
    let config = client_config(port);
    let connecting = timeout(Duration::from_secs(15), config.connect(NoTls));
    let (client, connection) = connecting.await.ok()?.ok()?;
    tokio::spawn(connection);
    Some(client)
}

/// Runs transactions until `end`, or longer if too few have committed. Connects again when a member fails.
async fn run_client(
    ports: Vec<u16>,
    mut random: Random,
    next_value: Arc<AtomicU32>,
    end: Instant,
) -> Vec<Timed> {
    let mut history = Vec::new();
    let must_continue = |history: &[Timed]| {
        let committed = history
            .iter()
            .filter(|timed| timed.transaction.is_committed);
        let now = Instant::now();
        now < end || now < end + TIMEOUT && committed.count() < COMMIT_COUNT_MIN
    };
    while must_continue(&history) {
        let port = ports[random.next(3) as usize - 1];
        let Some(client) = connect(port).await else {
            sleep(Duration::from_millis(50)).await;
            continue;
        };
        while must_continue(&history) && !client.is_closed() {
            let count = random.next(4);
            let operations = (0..count).map(|_| random.operation(&next_value));
            let mut operations: Vec<Operation> = operations.collect();
            let start = Instant::now();
            let mut failed = client
                .batch_execute("BEGIN ISOLATION LEVEL SERIALIZABLE")
                .await;
            for operation in &mut operations {
                if failed.is_ok() {
                    failed = execute(&client, operation).await;
                }
            }
            let (mut is_committed, mut end) = (false, Some(start));
            if failed.is_ok() {
                match client.batch_execute("COMMIT").await {
                    Ok(()) => (is_committed, end) = (true, Some(Instant::now())),
                    Err(error) => {
                        let code = error.code().map(|code| code.code().to_owned());
                        let is_unknown = code.is_none_or(|code| code == "08007" || code == "57P01");
                        end = end.filter(|_| !is_unknown);
                    }
                }
            } else {
                // Fails if the connection is lost.
                let _ = client.batch_execute("ROLLBACK").await;
            }
            let transaction = Transaction {
                operations,
                is_committed,
            };
            history.push(Timed {
                transaction,
                start,
                end,
            });
        }
    }
    history
}

/// Returns the values that a transaction has written.
fn written(transaction: &Transaction) -> impl Iterator<Item = u32> {
    transaction
        .operations
        .iter()
        .filter_map(|operation| match operation {
            Operation::Append { value, .. } | Operation::Insert { value, .. } => Some(*value),
            Operation::Read { .. } | Operation::Search { .. } => None,
        })
}

/// Returns a violation of the order in real time, if there is one: each read of a list must have all values that
/// were written or read by transactions that had ended before its own began.
fn find_stale_read(history: &[Timed]) -> Option<String> {
    let committed = history
        .iter()
        .filter(|timed| timed.transaction.is_committed);
    // Starts come before ends at the same time.
    let events = committed.flat_map(|timed| {
        let end = timed.end.map(|end| (end, true, &timed.transaction));
        end.into_iter()
            .chain([(timed.start, false, &timed.transaction)])
    });
    let mut events: Vec<_> = events.collect();
    events.sort_by_key(|(time, is_end, _)| (*time, *is_end));
    let mut known: BTreeMap<u32, BTreeSet<u32>> = BTreeMap::new();
    for (_, is_end, transaction) in events {
        for operation in &transaction.operations {
            match operation {
                Operation::Append { list, value } if is_end => {
                    known.entry(*list).or_default().insert(*value);
                }
                Operation::Read { list, values } if is_end => {
                    known.entry(*list).or_default().extend(values);
                }
                Operation::Read { list, values } => {
                    let read = values.iter().copied().collect();
                    let mut missing = known.entry(*list).or_default().difference(&read);
                    if let Some(value) = missing.next() {
                        return Some(format!("list {list} lacks {value}: {transaction:?}"));
                    }
                }
                _ => {}
            }
        }
    }
    None
}

#[test]
fn checker_finds_stale_reads() {
    let origin = Instant::now();
    let timed = |start, end, operation| Timed {
        transaction: Transaction {
            operations: vec![operation],
            is_committed: true,
        },
        start: origin + Duration::from_secs(start),
        end: Some(origin + Duration::from_secs(end)),
    };
    let write = |end| timed(0, end, Operation::Append { list: 1, value: 5 });
    let values = vec![5];
    let fresh = timed(1, 2, Operation::Read { list: 1, values });
    let stale = || timed(3, 4, read(1));
    assert_eq!(find_stale_read(&[write(9), stale()]), None);
    assert!(find_stale_read(&[write(2), stale()]).is_some());
    assert!(find_stale_read(&[write(9), fresh, stale()]).is_some());
}

/// Requests ids until `end`. Returns them, and the number of requests that have failed.
async fn request_ids(addresses: Vec<SocketAddr>, end: Instant) -> (Vec<u64>, usize) {
    let (mut ids, mut failure_count) = (Vec::new(), 0);
    for first in (0..addresses.len()).cycle() {
        if Instant::now() >= end && !ids.is_empty() {
            break;
        }
        // A new client has no buffered ids, and asks another member first.
        let client =
            pyralog_obelisk::Client::new(&[&addresses[first..], &addresses[..first]].concat());
        for _ in 0..500 {
            match client.issue_scarab_id().await {
                Ok(id) => ids.push(id.get()),
                Err(_) => failure_count += 1,
            }
        }
        sleep(Duration::from_millis(200)).await;
    }
    (ids, failure_count)
}

/// Kills, pauses or isolates a Pyramid member and another process at a time, until `end`. Returns the number of faults.
fn inject_faults(cluster: &mut Roles, end: Instant) -> u32 {
    let mut random = Random(std::process::id());
    let mut count = 0;
    while Instant::now() + Duration::from_secs(2) < end {
        thread::sleep(Duration::from_millis(u64::from(500 + random.next(1_500))));
        // Half of the faults hit the leader.
        let leader = cluster.find_leader().filter(|_| random.next(2) == 1);
        let member = leader.unwrap_or(random.next(3) as usize - 1);
        let other = [OBELISKS.start, OBELISKS.start + 1, OBELISKS.start + 2, NODE]
            [random.next(4) as usize - 1];
        // Some are shorter than an election, and some longer than the epoch of a gateway.
        let millis_max = if random.next(4) == 1 { 6_000 } else { 2_000 };
        let duration = Duration::from_millis(u64::from(random.next(millis_max)));
        for process in [member, other] {
            match count % 3 {
                0 => cluster.kill(process),
                1 => cluster.proxies.isolate(process),
                _ => cluster.signal(process, "STOP"),
            }
        }
        thread::sleep(duration);
        for process in [member, other] {
            match count % 3 {
                0 => cluster.start_process(process),
                1 => cluster.proxies.heal(),
                _ => cluster.signal(process, "CONT"),
            }
        }
        count += 1;
    }
    count
}

/// Runs pgbench on a member, and returns its output.
fn pgbench(port: u16, args: &[&str]) -> String {
    let mut command = Command::new("pgbench");
    let url = format!("postgresql://postgres@127.0.0.1:{port}/pyralog");
    command.args(args).arg(url);
    let starting = lock_process_spawn();
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
    drop(starting);
    let output = child.expect("pgbench is installed").wait_with_output();
    String::from_utf8(output.unwrap().stdout).unwrap()
}

/// Runs pgbench until `end`, again after each lost connection. Returns the number of acknowledged transactions.
fn run_pgbench(port: u16, end: Instant) -> u64 {
    let mut count = 0;
    while Instant::now() < end {
        let output = pgbench(port, &["-n", "-c2", "-T3", "--max-tries=10"]);
        let prefix = "number of transactions actually processed: ";
        let processed = output.lines().find_map(|line| line.strip_prefix(prefix));
        count += processed.map_or(0, |processed| processed.parse().unwrap());
        thread::sleep(Duration::from_millis(50));
    }
    count
}

/// Checks that each member has all acknowledged transactions of pgbench, and none in part.
fn check_pgbench(cluster: &Roles, acknowledged: u64) {
    let sql = format!(
        "SELECT count(*) >= {acknowledged}
            AND sum(delta) = (SELECT sum(abalance) FROM pgbench_accounts)
            AND sum(delta) = (SELECT sum(tbalance) FROM pgbench_tellers)
            AND sum(delta) = (SELECT sum(bbalance) FROM pgbench_branches) AS ok
         FROM pgbench_history"
    );
    for member in PYRAMIDS {
        assert_eq!(cluster.sql(member, &sql), "ok\nt\n");
    }
    println!("{acknowledged} transactions of pgbench");
}

#[test]
fn histories_are_strictly_serializable_under_faults() {
    let mut cluster = Roles::start();
    cluster.fund_keeper();
    cluster.sql(
        0,
        "CREATE TABLE list (id int PRIMARY KEY, items int[] NOT NULL)",
    );
    let lists = "INSERT INTO list SELECT id, '{}'::int[] FROM generate_series(1, 4) id";
    cluster.sql(0, lists);
    cluster.sql(0, "CREATE TABLE entry (id int PRIMARY KEY, k int NOT NULL)");
    cluster.sql(0, "CREATE INDEX ON entry (k)");
    let has_pgbench = scale() > 1;
    if has_pgbench {
        pgbench(cluster.ports[0], &["--initialize"]);
    }
    let seconds = scaled(12, 30);
    let end = Instant::now() + Duration::from_secs(seconds);
    let runtime = Runtime::new().unwrap();
    let next_value = Arc::new(AtomicU32::new(1));
    let clients = (1..=CLIENT_COUNT).map(|seed| {
        let (ports, next_value) = (cluster.ports.clone(), Arc::clone(&next_value));
        runtime.spawn(run_client(ports, Random(seed * 7_919), next_value, end))
    });
    let clients: Vec<_> = clients.collect();
    let ports = cluster.ports.iter().copied().filter(|_| has_pgbench);
    let benches = ports.map(|port| thread::spawn(move || run_pgbench(port, end)));
    let benches: Vec<_> = benches.collect();
    let ids = runtime.spawn(request_ids(cluster.addresses[OBELISKS].to_vec(), end));
    let fault_count = inject_faults(&mut cluster, end);
    let (ids, failure_count) = runtime.block_on(ids).unwrap();
    println!("{} ids, {failure_count} failed requests", ids.len());
    assert_eq!(ids.iter().collect::<BTreeSet<_>>().len(), ids.len());
    if has_pgbench {
        let counts = benches.into_iter().map(|bench| bench.join().unwrap());
        check_pgbench(&cluster, counts.sum());
    }
    let mut history = Vec::new();
    for client in clients {
        history.extend(runtime.block_on(client).unwrap());
    }

    cluster.wait_until_healthy();
    cluster.prove("list", 1);

    // Reads everything, which also decides about the transactions with an unknown outcome.
    let mut all: Vec<Operation> = (1..=LIST_COUNT).map(read).collect();
    all.push(search(1, KEY_MAX));
    runtime.block_on(async {
        let client = loop {
            if let Some(client) = connect(cluster.ports[0]).await {
                break client;
            }
        };
        for operation in &mut all {
            execute(&client, operation).await.unwrap();
        }
    });
    let mut found: BTreeSet<u32> = BTreeSet::new();
    for operation in &all {
        match operation {
            Operation::Read { values, .. } => found.extend(values),
            Operation::Search { values, .. } => found.extend(values),
            Operation::Append { .. } | Operation::Insert { .. } => {}
        }
    }
    let (mut unknown_count, mut committed_count) = (0, 0);
    for timed in &mut history {
        if timed.end.is_none() {
            unknown_count += 1;
            let is_found = written(&timed.transaction).any(|value| found.contains(&value));
            timed.transaction.is_committed = is_found;
        }
        committed_count += usize::from(timed.transaction.is_committed);
    }
    println!("{fault_count} faults, {committed_count} commits, {unknown_count} unknown outcomes");
    assert!(committed_count > 50, "{committed_count} commits");
    assert_eq!(find_stale_read(&history), None);
    let transactions = history.into_iter().map(|timed| timed.transaction);
    let mut transactions: Vec<Transaction> = transactions.collect();
    transactions.push(Transaction {
        operations: all,
        is_committed: true,
    });
    let anomalies = find_anomalies(&transactions);
    assert!(
        anomalies.is_empty(),
        "{}",
        anomalies.into_values().collect::<Vec<_>>().join("\n")
    );
}
