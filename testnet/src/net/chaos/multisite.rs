//! Three sites of multi-site replication as the system under test. The first is a Raft cluster.
//!
//! Each site accepts writes while it is cut off. In the end, all servers must have the same rows, with each acknowledged
//! write, without any deleted row, and with counters that equal the sum of their increments.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use pyralog_kit::proxy::Proxies;
use tokio::time::{Instant, sleep};
use tokio_postgres::Client;

use super::checker::{Checker, NodeState};
use super::clients::retry;
use super::plan::FaultModel;
use super::servers::Servers;
use super::{ChaosOptions, NodeInfo, System};
use crate::TestRng;
use crate::net::addresses::{P2P_PORT, PROXIED_PORT, SQL_PORT};
use crate::net::process::ProcessId;
use crate::net::up::create_cluster;
use crate::net::{CheckReport, NetError};

/// Name and site of each server.
const NODES: [(&str, usize); 5] = [
    ("member-1", 0),
    ("member-2", 0),
    ("member-3", 0),
    ("site-2", 1),
    ("site-3", 2),
];
/// One server of each site.
const SITE_SERVERS: [usize; 3] = [2, 3, 4];
const ROUND_DURATION_MAX: Duration = Duration::from_secs(3);
/// Duration of rare partitions, which outlast the timeout of a connection.
const LONG_PARTITION: Duration = Duration::from_secs(100);
/// Pause of a client between two transactions.
const PAUSE: Duration = Duration::from_millis(80);
/// Each site has a column of `items` for itself, and all write `shared`.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS items (id bigint PRIMARY KEY, s0 bigint, s1 bigint, s2 bigint, shared bigint);
    CREATE TABLE IF NOT EXISTS payments (id bigint PRIMARY KEY, account bigint, amount bigint);
    CREATE TABLE IF NOT EXISTS accounts (id bigint PRIMARY KEY, balance bigint NOT NULL);
    CREATE TABLE IF NOT EXISTS flags (id bigint PRIMARY KEY, value bigint)";
const TABLES: [&str; 4] = ["items", "payments", "accounts", "flags"];

/// Rows by their first column.
type Rows = BTreeMap<i64, Vec<Option<i64>>>;

/// Acknowledged writes of all clients.
#[derive(Default)]
struct Writes {
    payments: BTreeSet<i64>,
    inserted: BTreeSet<i64>,
    /// Highest value of the column of a site, by item and site.
    updated: BTreeMap<(i64, usize), i64>,
    deleted: BTreeSet<i64>,
    /// Deletes that may have committed.
    maybe_deleted: BTreeSet<i64>,
}

/// Running sites. Dropping this kills their servers.
pub(super) struct Sites {
    servers: Servers,
    rng: RefCell<TestRng>,
    write_count: Cell<usize>,
    writes: RefCell<Writes>,
}

impl Sites {
    pub(super) async fn start(options: &ChaosOptions, proxies: &Proxies) -> Result<Self, NetError> {
        let servers = Servers::new(options, proxies, &NODES).await?;
        create_cluster(
            &servers.program,
            &servers.clients.path("data"),
            servers.clients.addresses[..3].iter().copied(),
        )?;
        for (node, (_, site)) in NODES.into_iter().enumerate() {
            servers.forward(node, P2P_PORT, SQL_PORT)?;
            // The two single servers each pull from one member of the cluster.
            let peers = (0..NODES.len())
                .filter(|&peer| NODES[peer].1 != site && (NODES[peer].1 != 0 || peer == site));
            let peers: Vec<_> = peers
                .map(|peer| servers.clients.url(peer, P2P_PORT))
                .collect();
            let listen = match site {
                0 => format!(
                    "cluster.listen={}",
                    servers.clients.socket(node, PROXIED_PORT)
                ),
                _ => format!("database.listen={}", servers.clients.socket(node, SQL_PORT)),
            };
            servers.start_next(format!(
                "--role pyramid --set {listen} --set multisite.enabled=true --set multisite.repair_interval={}s --set multisite.peers={}",
                (options.duration.as_secs() / 10).max(1),
                peers.join(",")
            ))?;
        }
        let mut sites = Self {
            servers,
            rng: RefCell::new(TestRng::from_seed(options.seed)),
            write_count: Cell::new(0),
            writes: RefCell::default(),
        };
        match sites.create_tables().await {
            Ok(()) => Ok(sites),
            Err(reason) => Err(sites.servers.fail_setup(reason)),
        }
    }

    async fn create_tables(&self) -> Result<(), String> {
        for node in SITE_SERVERS {
            retry(async || self.servers.clients.query(node, SCHEMA).await).await?;
            let (url, tables) = (
                self.servers.clients.url(node, SQL_PORT),
                TABLES.join(" -t "),
            );
            self.servers
                .clients
                .run(&format!(
                    "db multisite init --url {url} --counter accounts.balance -t {tables}"
                ))
                .await?;
        }
        Ok(())
    }

    fn below(&self, end: usize) -> usize {
        self.rng.borrow_mut().below(end)
    }

    /// Runs a random transaction.
    async fn write(&self, client: &Client, site: usize) -> Result<(), tokio_postgres::Error> {
        // All sites choose among the same few items.
        let query = format!(
            "SELECT id FROM items ORDER BY id DESC LIMIT 1 OFFSET {}",
            self.below(20)
        );
        let item = client
            .query_opt(&query, &[])
            .await?
            .map(|row| row.get::<_, i64>(0));
        // The number is unique, grows, and names the site.
        let number =
            self.write_count.replace(self.write_count.get() + 1) * SITE_SERVERS.len() + site;
        let (number, small) = (
            i64::try_from(number).expect("a run has fewer writes"),
            self.below(4),
        );
        match (self.below(10), item) {
            (0..3, _) => {
                let amount = self.below(200).cast_signed() - 100;
                let sql = format!(
                    "INSERT INTO payments VALUES ({number}, {small}, {amount});
                     INSERT INTO accounts VALUES ({small}, {amount})
                     ON CONFLICT (id) DO UPDATE SET balance = accounts.balance + {amount}"
                );
                client.batch_execute(&sql).await?;
                self.writes.borrow_mut().payments.insert(number);
            }
            (3, _) => {
                let sql = format!(
                    "DELETE FROM flags WHERE id = {}; INSERT INTO flags VALUES ({small}, {number})
                     ON CONFLICT (id) DO UPDATE SET value = {number}",
                    self.below(4)
                );
                client.batch_execute(&sql).await?;
            }
            (4..7, Some(id)) => {
                let sql = format!(
                    "UPDATE items SET s{site} = greatest(s{site}, $1), shared = $1 WHERE id = $2"
                );
                if client.execute(&sql, &[&number, &id]).await? == 1 {
                    let mut writes = self.writes.borrow_mut();
                    let highest = writes.updated.entry((id, site)).or_default();
                    *highest = number.max(*highest);
                }
            }
            (7, Some(id)) => {
                self.writes.borrow_mut().maybe_deleted.insert(id);
                client
                    .execute("DELETE FROM items WHERE id = $1", &[&id])
                    .await?;
                self.writes.borrow_mut().deleted.insert(id);
            }
            _ => {
                client
                    .execute("INSERT INTO items (id) VALUES ($1)", &[&number])
                    .await?;
                self.writes.borrow_mut().inserted.insert(number);
            }
        }
        Ok(())
    }

    /// Returns the result of a query, which all servers must share.
    async fn query_all(&self, sql: &str) -> Result<Rows, String> {
        let mut results = BTreeSet::new();
        for node in 0..NODES.len() {
            let rows = self.servers.clients.query(node, sql).await?;
            results.insert(
                rows.iter()
                    .filter_map(|row| Some((row[0]?, row[1..].to_vec())))
                    .collect::<Rows>(),
            );
        }
        results
            .pop_first()
            .filter(|_| results.is_empty())
            .ok_or_else(|| format!("the servers differ in `{sql}`"))
    }

    /// Waits until the sites have converged, and returns their tables.
    async fn wait_for_tables(&self) -> Result<Vec<Rows>, String> {
        let [first, second, third] =
            SITE_SERVERS.map(|node| self.servers.clients.url(node, SQL_PORT));
        self.servers
            .clients
            .run_until_success(&format!(
                "db multisite status --url {first} --peer {second} --peer {third}"
            ))
            .await?;
        let mut tables = Vec::new();
        for table in TABLES {
            tables.push(self.query_all(&format!("SELECT * FROM {table}")).await?);
        }
        Ok(tables)
    }

    async fn check_writes(&self) -> Result<(), String> {
        const SUMS: &str = "SELECT account, sum(amount) FROM payments GROUP BY account";
        const INSERTED_TWICE: &str = "SELECT id FROM history('items') WHERE _operation = 'INSERT' GROUP BY id HAVING count(*) > 1";

        let (tables, writes) = (self.wait_for_tables().await?, self.writes.take());
        let (items, payments, accounts) = (&tables[0], &tables[1], &tables[2]);
        let refuse =
            |id: Option<&i64>, problem| id.map_or(Ok(()), |id| Err(format!("{problem} {id}")));
        refuse(
            writes.payments.iter().find(|id| !payments.contains_key(id)),
            "lost the payment",
        )?;
        refuse(
            writes
                .inserted
                .difference(&writes.maybe_deleted)
                .find(|id| !items.contains_key(id)),
            "lost the item",
        )?;
        refuse(
            writes.deleted.iter().find(|id| items.contains_key(id)),
            "restored the deleted item",
        )?;
        for ((id, site), value) in &writes.updated {
            refuse(
                items
                    .get(id)
                    .filter(|item| item[*site] < Some(*value))
                    .and(Some(id)),
                "lost an update of the item",
            )?;
        }
        refuse(
            self.query_all(INSERTED_TWICE).await?.keys().next(),
            "restored for a while the deleted item",
        )?;
        if self.query_all(SUMS).await? != *accounts {
            return Err("the counters differ from the payments".to_owned());
        }
        Ok(())
    }
}

impl System for Sites {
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
        FaultModel {
            long_partition: Some(LONG_PARTITION),
            ..FaultModel::of_crashes(NODES.len(), ROUND_DURATION_MAX)
        }
    }

    async fn progress(&self, node: usize) -> Option<NodeState> {
        let own_payments = format!(
            "SELECT count(*) FROM payments WHERE id % {} = {}",
            SITE_SERVERS.len(),
            NODES[node].1
        );
        let rows = self.servers.clients.query(node, &own_payments).await.ok()?;
        Some(NodeState::at(rows[0][0]?.unsigned_abs()))
    }

    async fn send_load(&self, node: usize, checker: &Checker) {
        loop {
            sleep(PAUSE).await;
            let Ok(client) = self.servers.clients.connect(node).await else {
                continue;
            };
            while let start = Instant::now()
                && self.write(&client, NODES[node].1).await.is_ok()
            {
                checker.on_acknowledged(node, 1, start.elapsed());
                sleep(PAUSE).await;
            }
        }
    }

    async fn check_data(&self, _checker: &Checker) -> Result<CheckReport, NetError> {
        let mut report = CheckReport::default();
        report.push(
            "all sites have the same rows, with each acknowledged write",
            self.check_writes().await,
        );
        Ok(report)
    }
}
