//! Three sites write through partitions and crashes, and converge. The first is a Raft cluster.
//!
//! `make gossip` runs the test for an hour.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::thread;
use std::time::{Duration, Instant};

use pyralog_kit::proxy::Proxies;
use pyralog_kit::scaled;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use tokio::runtime::Runtime;
use tokio::time::{sleep, timeout};
use tokio_postgres::{Client, NoTls};

use crate::cluster::{Cluster, TIMEOUT, client_config, run_sql, unused_addresses};
use crate::gossip::{Process, url, wait_until};

/// Site of each server. The first three are the members of the cluster.
const SITES: [usize; 5] = [0, 0, 0, 1, 2];
/// Pause of a client between two transactions.
const PAUSE: Duration = Duration::from_millis(50);
/// Each site has a column of `items` for itself, and all write `shared`.
const SCHEMA: &str = "
    CREATE TABLE IF NOT EXISTS items (id bigint PRIMARY KEY, s0 bigint, s1 bigint, s2 bigint, shared bigint);
    CREATE TABLE IF NOT EXISTS payments (id bigint PRIMARY KEY, account bigint, amount bigint);
    CREATE TABLE IF NOT EXISTS accounts (id bigint PRIMARY KEY, balance bigint NOT NULL);
    CREATE TABLE IF NOT EXISTS flags (id bigint PRIMARY KEY, value bigint)";
const TABLES: [&str; 4] = ["items", "payments", "accounts", "flags"];

/// Servers with an agent each. Agents reach other sites through proxies.
struct Network {
    agents: Vec<Option<Process>>,
    /// Servers outside of the cluster, at the positions of [`SITES`].
    servers: Vec<Option<Process>>,
    cluster: Cluster,
    ports: Vec<u16>,
    proxies: Proxies,
    proxy_addresses: Vec<SocketAddr>,
    repair_seconds: u64,
}

impl Network {
    fn start(seconds: u64) -> Self {
        let cluster = Cluster::start(3);
        let mut ports = cluster.ports.clone();
        let mut proxy_addresses = unused_addresses(SITES.len() + 2);
        ports.extend(proxy_addresses.drain(..2).map(|address| address.port()));
        let mut network = Self {
            agents: SITES.map(|_| None).into(),
            servers: SITES.map(|_| None).into(),
            cluster,
            ports,
            proxies: Proxies::default(),
            proxy_addresses,
            repair_seconds: seconds / 10,
        };
        for (server, listen) in network.proxy_addresses.iter().enumerate() {
            let target = SocketAddr::new(listen.ip(), network.ports[server]);
            network.proxies.forward(server, *listen, target).unwrap();
        }
        network.restart_server(3, Duration::ZERO);
        network.restart_server(4, Duration::ZERO);
        for server in 2..SITES.len() {
            network.sql(server, SCHEMA);
            let own = url(network.ports[server]);
            let mut args = vec![
                "gossip",
                "init",
                "--url",
                &own,
                "--counter=accounts.balance",
            ];
            args.extend(TABLES.iter().flat_map(|table| ["-t", table]));
            let run = network.cluster.shell().run(&args);
            assert_eq!(run.code, 0, "{run:?}");
        }
        for server in 0..SITES.len() {
            network.restart_agent(server, Duration::ZERO);
        }
        network
    }

    fn sql(&self, server: usize, sql: &str) -> String {
        run_sql(self.cluster.shell(), self.ports[server], sql)
    }

    /// Kills a server, and starts it after a pause.
    fn restart_server(&mut self, server: usize, pause: Duration) {
        if SITES[server] == 0 {
            self.cluster.kill(server);
            thread::sleep(pause);
            return self.cluster.start_member(server);
        }
        self.servers[server] = None;
        thread::sleep(pause);
        let (dir, log) = (format!("data-{server}"), format!("{server}.log"));
        let listen = format!("--listen=127.0.0.1:{}", self.ports[server]);
        let args = ["db", "serve", &dir, &listen];
        self.servers[server] = Some(Process::start(self.cluster.shell(), &log, &args));
    }

    fn restart_agent(&mut self, server: usize, pause: Duration) {
        self.agents[server] = None;
        thread::sleep(pause);
        let mut args = format!(
            "gossip run --url={} --repair-interval={}",
            url(self.ports[server]),
            self.repair_seconds
        );
        // The two single servers each pull from one member of the cluster.
        for peer in (0..SITES.len()).filter(|peer| SITES[*peer] != SITES[server]) {
            if SITES[peer] != 0 || peer == SITES[server] {
                args = format!("{args} --peer={}", url(self.proxy_addresses[peer].port()));
            }
        }
        let (log, args) = (
            format!("agent-{server}.log"),
            args.split(' ').collect::<Vec<_>>(),
        );
        let agent = Process::start(self.cluster.shell(), &log, &args);
        self.proxies.set_pid(server, agent.id());
        self.agents[server] = Some(agent);
    }

    /// Partitions sites and kills processes until a deadline. Returns the number of each fault.
    fn inject_faults(&mut self, end: Instant, rng: &mut ChaCha8Rng) -> [u32; 3] {
        let mut counts = [0; 3];
        while Instant::now() < end {
            // Isolate a site, or all three.
            let isolated = below(rng, 4);
            for (server, site) in SITES.into_iter().enumerate() {
                if isolated == 3 || site as u64 == isolated {
                    self.proxies.isolate(server);
                }
            }
            counts[0] += 1;
            // Some partitions outlast the timeout of a connection.
            let millis = below(rng, 3_000) * if below(rng, 20) == 0 { 40 } else { 1 };
            let left = end.saturating_duration_since(Instant::now());
            thread::sleep(Duration::from_millis(millis).min(left / 4));
            self.proxies.heal();
            for (fault, restart) in [
                (1, Self::restart_agent as fn(&mut Self, _, _)),
                (2, Self::restart_server),
            ] {
                thread::sleep(Duration::from_millis(below(rng, 2_000)));
                let server = usize::try_from(below(rng, SITES.len() as u64)).unwrap();
                restart(self, server, Duration::from_millis(below(rng, 500)));
                counts[fault] += 1;
            }
        }
        counts
    }

    fn wait_until_converged(&self) {
        let shell = self.cluster.shell();
        let [first, second, third] = [2, 3, 4].map(|server| url(self.ports[server]));
        let args = [
            "gossip", "status", "--url", &first, "--peer", &second, "--peer", &third,
        ];
        let describe = || {
            let logs = (0..SITES.len()).map(|server| shell.read(&format!("agent-{server}.log")));
            format!(
                "{:?}\n{}",
                shell.run(&args),
                logs.collect::<Vec<_>>().join("\n")
            )
        };
        wait_until(|| shell.run(&args).code == 0, describe);
    }

    /// Returns the rows of a query of integers, by their first column.
    fn rows(&self, server: usize, query: &str) -> BTreeMap<i64, Vec<Option<i64>>> {
        let text = self.sql(server, query);
        let rows = text.lines().skip(1).map(|line| {
            let mut values = line.split(',').map(|value| value.parse().ok());
            (values.next().flatten().unwrap(), values.collect())
        });
        rows.collect()
    }
}

fn below(rng: &mut ChaCha8Rng, bound: u64) -> u64 {
    rng.next_u64() % bound
}

/// Writes of the client of a site.
#[derive(Default)]
struct History {
    acknowledged: u64,
    payments: BTreeSet<i64>,
    inserted: BTreeSet<i64>,
    /// Last acknowledged value of the column of the site, by item.
    updated: BTreeMap<i64, i64>,
    deleted: BTreeSet<i64>,
    /// Deletes that may have committed.
    maybe_deleted: BTreeSet<i64>,
}

impl History {
    /// Runs a random transaction. `number` is unique, and grows.
    async fn write(
        &mut self,
        client: &Client,
        site: usize,
        number: i64,
        rng: &mut ChaCha8Rng,
    ) -> Result<(), tokio_postgres::Error> {
        // All sites choose among the same few items.
        let query = format!(
            "SELECT id FROM items ORDER BY id DESC LIMIT 1 OFFSET {}",
            below(rng, 20)
        );
        let item = client
            .query_opt(&query, &[])
            .await?
            .map(|row| row.get::<_, i64>(0));
        let small = below(rng, 4);
        match (below(rng, 10), item) {
            (0..3, _) => {
                let amount = below(rng, 200).cast_signed() - 100;
                let sql = format!(
                    "INSERT INTO payments VALUES ({number}, {small}, {amount});
                     INSERT INTO accounts VALUES ({small}, {amount})
                     ON CONFLICT (id) DO UPDATE SET balance = accounts.balance + {amount}"
                );
                client.batch_execute(&sql).await?;
                self.payments.insert(number);
            }
            (3, _) => {
                let sql = format!(
                    "DELETE FROM flags WHERE id = {}; INSERT INTO flags VALUES ({small}, {number})
                     ON CONFLICT (id) DO UPDATE SET value = {number}",
                    below(rng, 4)
                );
                client.batch_execute(&sql).await?;
            }
            (4..7, Some(id)) => {
                let sql = format!("UPDATE items SET s{site} = $1, shared = $1 WHERE id = $2");
                if client.execute(&sql, &[&number, &id]).await? == 1 {
                    self.updated.insert(id, number);
                }
            }
            (7, Some(id)) => {
                self.maybe_deleted.insert(id);
                client
                    .execute("DELETE FROM items WHERE id = $1", &[&id])
                    .await?;
                self.deleted.insert(id);
            }
            _ => {
                client
                    .execute("INSERT INTO items (id) VALUES ($1)", &[&number])
                    .await?;
                self.inserted.insert(number);
            }
        }
        self.acknowledged += 1;
        Ok(())
    }
}

/// Writes to the servers of a site until `end`, or longer if none has acknowledged a write.
async fn run_client(site: usize, ports: Vec<u16>, end: Instant, mut rng: ChaCha8Rng) -> History {
    let (start, mut history) = (Instant::now(), History::default());
    let must_continue = |history: &History| {
        let now = Instant::now();
        now < end || now < end + TIMEOUT && history.acknowledged == 0
    };
    for port in ports.into_iter().cycle() {
        if !must_continue(&history) {
            break;
        }
        sleep(PAUSE).await;
        let Ok((client, socket)) = client_config(port).connect(NoTls).await else {
            continue;
        };
        tokio::spawn(socket);
        while must_continue(&history) {
            sleep(PAUSE).await;
            let number = i64::try_from(start.elapsed().as_millis() * 3 + site as u128).unwrap();
            let write = timeout(TIMEOUT, history.write(&client, site, number, &mut rng));
            if write.await.expect("a write hangs").is_err() {
                break;
            }
        }
    }
    history
}

fn check(network: &Network, histories: &[History]) {
    let [items, payments, accounts, _] = TABLES.map(|table| {
        let query = format!("SELECT * FROM {table}");
        let rows = network.rows(0, &query);
        for server in 1..SITES.len() {
            assert!(
                network.rows(server, &query) == rows,
                "{table} differs at server {server}"
            );
        }
        rows
    });
    let may_be_deleted = |id| histories.iter().any(|any| any.maybe_deleted.contains(id));
    for (site, history) in histories.iter().enumerate() {
        assert!(
            history.acknowledged > 0,
            "site {site} has accepted no write"
        );
        for id in &history.payments {
            assert!(payments.contains_key(id), "payment {id} is lost");
        }
        for id in &history.inserted {
            assert!(
                items.contains_key(id) || may_be_deleted(id),
                "item {id} is lost"
            );
        }
        for id in &history.deleted {
            assert!(!items.contains_key(id), "item {id} is back");
        }
        for (id, value) in &history.updated {
            let found = items.get(id).map(|item| item[site]);
            assert!(
                found.is_none_or(|found| found >= Some(*value)),
                "an update of item {id} is lost"
            );
        }
    }
    let sums = network.rows(
        0,
        "SELECT account, sum(amount) FROM payments GROUP BY account",
    );
    assert_eq!(accounts, sums, "the counters differ from the payments");
    let inserted_twice = "SELECT id FROM history('items') WHERE _operation = 'INSERT'
        GROUP BY id HAVING count(*) > 1";
    for server in 2..SITES.len() {
        let back = network.rows(server, inserted_twice);
        assert!(
            back.is_empty(),
            "items were back at server {server}: {back:?}"
        );
    }
    println!(
        "{} items and {} payments at each site",
        items.len(),
        payments.len()
    );
}

#[test]
fn sites_converge_after_partitions_and_crashes() {
    let seconds = scaled(15, 30);
    let seed = getrandom::u64().unwrap();
    println!("seed {seed}");
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    let runtime = Runtime::new().unwrap();
    let _runtime = runtime.enter();
    let mut network = Network::start(seconds);

    let end = Instant::now() + Duration::from_secs(seconds);
    let clients = [0..3, 3..4, 4..5].map(|servers| {
        let (site, rng) = (SITES[servers.start], ChaCha8Rng::from_rng(&mut rng));
        runtime.spawn(run_client(site, network.ports[servers].to_vec(), end, rng))
    });
    let [partitions, agents, servers] = network.inject_faults(end, &mut rng);
    let histories = clients.map(|client| runtime.block_on(client).unwrap());

    let healed = Instant::now();
    network.wait_until_converged();
    println!(
        "{seconds} s: {partitions} partitions, {agents} kills of agents, {servers} of servers; \
         {:?} transactions acknowledged, {} deletes; converged after {:.1?}",
        histories.each_ref().map(|history| history.acknowledged),
        histories
            .iter()
            .map(|history| history.deleted.len())
            .sum::<usize>(),
        healed.elapsed()
    );
    check(&network, &histories);
}
