//! Gossip replication between databases as processes.

use std::fs::{self, Permissions};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tokio_postgres::NoTls;

use crate::cluster::{TIMEOUT, client_config, run_sql, unused_addresses};
use crate::shell::{Process, Run, Shell, database_args};

pub(crate) fn url(port: u16) -> String {
    format!("postgresql://postgres@127.0.0.1:{port}/pyralog")
}

#[track_caller]
pub(crate) fn wait_until(mut condition: impl FnMut() -> bool, describe: impl Fn() -> String) {
    let start = Instant::now();
    while !condition() {
        assert!(start.elapsed() < TIMEOUT, "{}", describe());
        thread::sleep(Duration::from_millis(50));
    }
}

/// Single servers with the same tables.
struct Sites {
    /// Data directory and further arguments of each server.
    arguments: Vec<String>,
    /// Settings of the replication of each server.
    replication: Vec<String>,
    servers: Vec<Option<Process>>,
    addresses: Vec<SocketAddr>,
    shell: Shell,
}

impl Sites {
    fn start(count: usize, schema: &str) -> Self {
        let mut sites = Self {
            arguments: vec![String::new(); count],
            replication: vec![String::new(); count],
            servers: (0..count).map(|_| None).collect(),
            addresses: unused_addresses(count),
            shell: Shell::new(),
        };
        for site in 0..count {
            sites.serve(site, &format!("data-{site}"), &[]);
        }
        for site in 0..count {
            sites.sql(site, schema);
        }
        sites
    }

    fn serve(&mut self, site: usize, dir: &str, options: &[&str]) {
        self.arguments[site] = format!("{} {}", database_args(dir), options.join(" "));
        self.restart(site);
    }

    /// Kills a server, and starts it with its current settings.
    fn restart(&mut self, site: usize) {
        self.servers[site] = None;
        let address = self.addresses[site];
        let line = format!(
            "{} {} --set database.listen={address}",
            self.arguments[site], self.replication[site]
        );
        self.servers[site] = Some(self.shell.start_node(&format!("site-{site}.log"), &line));
        wait_until(
            || std::net::TcpStream::connect(address).is_ok(),
            || self.shell.read(&format!("site-{site}.log")),
        );
    }

    fn url(&self, site: usize) -> String {
        url(self.addresses[site].port())
    }

    /// Returns the result of a statement as CSV, without the header.
    fn sql(&self, site: usize, sql: &str) -> String {
        let rows = run_sql(&self.shell, self.addresses[site].port(), sql);
        rows.split_once('\n')
            .unwrap_or_default()
            .1
            .trim_end()
            .to_owned()
    }

    fn gossip(&self, site: usize, args: &[&str]) -> Run {
        self.shell
            .run(&[&["db", "multisite"], args, &["--url", &self.url(site)]].concat())
    }

    fn init(&self, args: &[&str]) {
        for site in 0..self.servers.len() {
            let run = self.gossip(site, &[&["init"], args].concat());
            assert_eq!(run.code, 0, "{run:?}");
        }
    }

    /// Restarts a server with replication.
    fn start_agent(&mut self, site: usize, peers: &[String], settings: &str) {
        let peers = peers.join(",");
        self.replication[site] = format!(
            "--set multisite.enabled=true --set multisite.interval=20ms --set multisite.peers={peers} {settings}"
        );
        self.restart(site);
    }

    /// Lets each site pull from its neighbours in a line.
    fn connect(&mut self) {
        let count = self.servers.len();
        for site in 0..count {
            let peers: Vec<_> = (0..count)
                .filter(|peer| peer.abs_diff(site) == 1)
                .map(|peer| self.url(peer))
                .collect();
            self.start_agent(site, &peers, "");
        }
    }

    /// Restarts the servers without replication.
    fn disconnect(&mut self) {
        for site in 0..self.servers.len() {
            self.replication[site].clear();
            if self.servers[site].is_some() {
                self.restart(site);
            }
        }
    }

    fn logs(&self) -> String {
        let logs = (0..self.servers.len()).map(|site| self.shell.read(&format!("site-{site}.log")));
        logs.collect::<Vec<_>>().join("\n")
    }

    #[track_caller]
    fn wait_for_log(&self, text: &str) {
        wait_until(|| self.logs().contains(text), || self.logs());
    }

    fn status(&self) -> Run {
        let peers = (1..self.servers.len()).map(|peer| format!("--peer={}", self.url(peer)));
        let args: Vec<_> = ["status".to_owned()].into_iter().chain(peers).collect();
        self.gossip(0, &args.iter().map(String::as_str).collect::<Vec<_>>())
    }

    /// Waits until `status` succeeds, and returns the result of a query, which all sites must share.
    #[track_caller]
    fn converged(&self, query: &str) -> String {
        wait_until(
            || self.status().code == 0,
            || format!("{:?}\n{}", self.status(), self.logs()),
        );
        let rows = self.sql(0, query);
        for site in 1..self.servers.len() {
            assert_eq!(self.sql(site, query), rows, "site {site}");
        }
        rows
    }
}

const PRODUCTS: &str = "CREATE TABLE products (
    id int PRIMARY KEY, name text, price int CHECK (price > 0), views bigint NOT NULL DEFAULT 0)";
const WITH_COUNTER: &[&str] = &["-t", "products", "--counter", "products.views"];
const ALL_PRODUCTS: &str = "SELECT * FROM products ORDER BY id";

#[test]
fn concurrent_writes_merge_by_column_through_a_third_site() {
    let mut sites = Sites::start(3, PRODUCTS);
    // The same dump at two sites counts once.
    for site in [0, 2] {
        sites.sql(
            site,
            "INSERT INTO products VALUES (1, 'a', 1, 10), (2, 'b', 2, 0), (3, 'c', 3, 0)",
        );
    }
    sites.init(WITH_COUNTER);
    sites.connect();
    assert_eq!(sites.converged(ALL_PRODUCTS), "1,a,1,10\n2,b,2,0\n3,c,3,0");

    sites.disconnect();
    sites.sql(
        0,
        "UPDATE products SET name = 'first', price = 7, views = views + 5 WHERE id = 1",
    );
    sites.sql(
        0,
        "DELETE FROM products WHERE id = 2; UPDATE products SET id = 5 WHERE id = 3",
    );
    sites.sql(0, "INSERT INTO products VALUES (4, 'x', 1, 1)");
    sites.sql(2, "UPDATE products SET name = 'later', views = views - 2");
    sites.sql(2, "INSERT INTO products VALUES (4, 'y', 2, 1)");
    let status = sites.status();
    assert!(
        status.code == 1 && status.stdout.contains("pending"),
        "{status:?}"
    );
    sites.connect();
    assert_eq!(
        sites.converged(ALL_PRODUCTS),
        "1,later,7,13\n4,y,2,2\n5,c,3,0"
    );

    sites.sql(1, "TRUNCATE products");
    sites.sql(1, "INSERT INTO products VALUES (2, 'again', 1, 1)");
    assert_eq!(sites.converged(ALL_PRODUCTS), "2,again,1,1");
}

#[test]
fn constraints_do_not_act_with_the_privileges_of_the_task() {
    let mut sites = Sites::start(
        2,
        "CREATE SEQUENCE s; CREATE TABLE t (id int PRIMARY KEY, v int CHECK (CASE WHEN current_setting('application_name') LIKE '%multisite' THEN setval('public.s', v) > 0 ELSE true END))",
    );
    sites.init(&["-t", "t"]);
    sites.connect();
    sites.sql(0, "INSERT INTO t VALUES (1, 777)");
    sites.wait_for_log("cannot call setval while pyralog.restricted is on");
    assert_eq!(sites.sql(1, "SELECT nextval('s')"), "1");
}

#[test]
fn values_of_all_types_replicate_without_echo() {
    let schema = r#"CREATE TYPE mood AS ENUM ('sad', 'a "b'); CREATE SCHEMA "S s";
        CREATE TABLE "S s"."T'1" (n int, "k 1" char(3), k2 numeric(5,2), k3 timestamptz, k4 bool,
            k5 mood, k6 bytea, a float4, b float8, c numeric, d varchar(5), e date, f time,
            g timestamp, h interval, i uuid, j jsonb, l text[], m mood[], o char(2)[],
            PRIMARY KEY (k6, k5, k4, k3, k2, "k 1"))"#;
    let table = r#""S s"."T'1""#;
    let insert = |key: u8| {
        format!(
            r#"SET timezone = 'Asia/Tokyo'; INSERT INTO {table} VALUES (0, 'a', {key}.5,
            '2026-01-02 03:04:05.678', true, 'a "b', '\x00ff', 0.1, '-0', 1.500, '', '0044-03-15 BC',
            '24:00', 'infinity', '1 mon -2 days 3.5 s', gen_random_uuid(), '{{"a": [1.10, "\n"]}}',
            '[2:4]={{NULL,"NULL","\\"}}', '{{sad}}', '{{a}}')"#
        )
    };
    let mut sites = Sites::start(2, schema);
    // The import reads one row, and the records have the other.
    sites.sql(0, &insert(1));
    sites.init(&["-t", table]);
    sites.sql(0, &insert(2));
    let all = format!("SELECT * FROM {table} ORDER BY k2");
    let written = sites.sql(0, &all);
    sites.connect();
    assert_eq!(sites.converged(&all), written);
    let origins = "SELECT count(DISTINCT origin) FROM pyralog_gossip.changes";
    assert_eq!(sites.converged(origins), "1");
    sites.sql(1, &format!("UPDATE {table} SET n = 1, j = NULL, b = 'NaN'"));
    let written = sites.sql(1, &all);
    assert_eq!(sites.converged(&all), written);
    sites.sql(1, &format!("DELETE FROM {table}"));
    assert_eq!(sites.converged(&all), "");
}

#[test]
fn tables_that_cannot_converge_are_refused() {
    let sites = Sites::start(1, "CREATE TABLE parent (id int PRIMARY KEY, n int)");
    for (number, (definition, problem)) in [
        ("(id int)", "it has no primary key"),
        (
            "(id int PRIMARY KEY, a text UNIQUE)",
            "into the unique index",
        ),
        (
            "(id int PRIMARY KEY, a text); CREATE UNIQUE INDEX ON @ (a)",
            "into the unique index",
        ),
        (
            "(id int PRIMARY KEY, a int REFERENCES parent)",
            "foreign key",
        ),
        (
            "(id int PRIMARY KEY); CREATE TABLE child (a int REFERENCES @)",
            "foreign key",
        ),
        (
            "(id int PRIMARY KEY, a int, b int, CHECK (a < b))",
            "several columns",
        ),
        ("(id serial PRIMARY KEY)", "generate the same values"),
        (
            "(id int GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY)",
            "generate the same values",
        ),
        (
            "(id int PRIMARY KEY, a int GENERATED ALWAYS AS (1) STORED)",
            "a is generated",
        ),
        ("(id numeric PRIMARY KEY)", "can differ as text"),
        (
            "(id int); INSERT INTO @ VALUES (1); ALTER TABLE @ ADD PRIMARY KEY (id)",
            "copy the rows",
        ),
    ]
    .into_iter()
    .enumerate()
    {
        let table = format!("t{number}");
        sites.sql(
            0,
            &format!("CREATE TABLE @ {definition}").replace('@', &table),
        );
        sites
            .gossip(0, &["init", "-t", &table])
            .assert_error(1, problem);
    }
    sites.sql(
        0,
        "CREATE TABLE c (id int PRIMARY KEY, a bigint, b bigint NOT NULL CHECK (b > 0))",
    );
    sites.sql(0, "CREATE TABLE d (id int PRIMARY KEY, a bigint)");
    for (args, code, problem) in [
        (
            &["init", "-t", "d", "--counter=d.a"][..],
            1,
            "bigint NOT NULL",
        ),
        (&["init", "-t", "c", "--counter=c.b"], 1, "uses a counter"),
        (
            &["init", "-t", "c", "--counter=d.a"],
            2,
            "expected TABLE.COLUMN",
        ),
        (&["init", "-t", "nothing"], 1, "no table has this name"),
        // The refusals have left nothing behind.
        (&["status"], 1, "run `pyralog db multisite init`"),
    ] {
        sites.gossip(0, args).assert_error(code, problem);
    }
}

#[test]
fn replication_waits_until_definitions_are_equal_again() {
    let mut sites = Sites::start(
        2,
        &format!("{PRODUCTS}; CREATE TABLE tags (id int PRIMARY KEY)"),
    );
    sites.init(WITH_COUNTER);
    sites.connect();
    sites.sql(
        0,
        "INSERT INTO products VALUES (1, 'a', 1), (2, 'b', 2); INSERT INTO tags VALUES (7)",
    );
    sites.converged(ALL_PRODUCTS);

    let add_column = "ALTER TABLE products ADD color text NOT NULL DEFAULT 'red'";
    sites.sql(0, add_column);
    sites.sql(0, "UPDATE products SET color = 'blue' WHERE id = 1");
    sites.sql(1, "INSERT INTO products VALUES (3, 'c', 3)");
    sites.wait_for_log("schema mismatch");
    sites.sql(1, add_column);
    assert_eq!(
        sites.converged(ALL_PRODUCTS),
        "1,a,1,0,blue\n2,b,2,0,red\n3,c,3,0,red"
    );

    sites.sql(
        1,
        "CREATE UNIQUE INDEX names ON products (name); DELETE FROM products WHERE id > 1",
    );
    sites.wait_for_log("into the unique index public.names");
    sites.sql(1, "DROP INDEX names");
    sites.init(&["-t", "tags"]);
    assert_eq!(
        sites.converged("SELECT * FROM products, tags"),
        "1,a,1,0,blue,7"
    );

    // Writes between a change of a type and its undoing replicate too.
    sites.sql(0, "ALTER TABLE products ALTER name TYPE varchar(50)");
    sites.sql(0, "UPDATE products SET name = 'narrow'");
    sites.sql(0, "ALTER TABLE products ALTER name TYPE text");
    assert_eq!(sites.converged("SELECT name FROM products"), "narrow");
    sites.sql(0, "UPDATE products SET name = 'a'");

    let drop_column = "ALTER TABLE products DROP price";
    sites.sql(1, drop_column);
    sites.sql(0, "UPDATE products SET price = 8, views = 4");
    sites.sql(0, drop_column);
    assert_eq!(sites.converged(ALL_PRODUCTS), "1,a,4,blue");
    sites.sql(1, "ALTER TABLE products ADD price text");
    sites.wait_for_log(r#"column 6 ("price" text) has replaced column 3 ("price" integer)"#);
    sites.sql(1, drop_column);
    sites.converged(ALL_PRODUCTS);

    // Setting up all sites again keeps the rows, and counts them once.
    sites.disconnect();
    for site in 0..2 {
        sites.sql(site, "DROP SCHEMA pyralog_gossip CASCADE");
    }
    sites.init(WITH_COUNTER);
    sites.connect();
    assert_eq!(sites.converged(ALL_PRODUCTS), "1,a,4,blue");
}

#[test]
fn erased_rows_are_deleted_everywhere() {
    let mut sites = Sites::start(2, PRODUCTS);
    sites.init(WITH_COUNTER);
    sites.connect();
    sites.sql(
        0,
        "INSERT INTO products VALUES (1, 'secret', 1), (2, 'b', 2)",
    );
    sites.converged(ALL_PRODUCTS);
    sites.disconnect();
    sites.sql(0, "ERASE FROM products WHERE id = 1");
    sites.sql(1, "UPDATE products SET price = 9");
    sites.connect();
    assert_eq!(sites.converged(ALL_PRODUCTS), "2,b,9,0");

    let copies = "SELECT count(*) > 0 FROM history('pyralog_gossip.rows')
        WHERE position('secret'::bytea IN content) > 0";
    for site in 0..2 {
        assert_eq!(sites.sql(site, copies), "t");
        sites.sql(site, "ERASE FROM products WHERE id = 1");
        sites.sql(
            site,
            "ERASE content FROM pyralog_gossip.rows WHERE content IS NULL",
        );
        assert_eq!(sites.sql(site, copies), "f");
        assert_eq!(
            sites.sql(site, "SELECT count(*) FROM history('products', 1)"),
            "0"
        );
    }
    assert_eq!(sites.converged(ALL_PRODUCTS), "2,b,9,0");
}

#[test]
fn merkle_repair_returns_the_changes_that_a_restore_lost() {
    let mut sites = Sites::start(2, PRODUCTS);
    sites.sql(
        0,
        "INSERT INTO products SELECT id, 'a', 1 FROM generate_series(1, 2500) id",
    );
    sites.init(WITH_COUNTER);
    sites.sql(
        0,
        &format!("SELECT backup('{}')", sites.shell.path("backup").display()),
    );
    sites.connect();
    sites.sql(
        0,
        "DELETE FROM products WHERE id > 2400; UPDATE products SET views = 3 WHERE id = 1",
    );
    let summary = "SELECT count(*), sum(views) FROM products";
    assert_eq!(sites.converged(summary), "2400,3");

    sites.disconnect();
    sites.serve(0, "backup", &[]);
    // This write moves the version vector past the lost changes.
    sites.sql(0, "UPDATE products SET views = 4 WHERE id = 2");
    sites.connect();
    assert_eq!(sites.converged(summary), "2400,7");
}

#[test]
fn large_rows_replicate_in_smaller_batches() {
    let mut sites = Sites::start(2, PRODUCTS);
    let large = "INSERT INTO products SELECT id, repeat('x', 3000000), 1 FROM generate_series";
    sites.sql(0, &format!("{large}(1, 3) id"));
    sites.init(WITH_COUNTER);
    sites.sql(0, &format!("{large}(4, 5) id"));
    sites.connect();
    let summary = "SELECT count(*), sum(length(name)) FROM products";
    assert_eq!(sites.converged(summary), "5,15000000");
    sites.sql(0, "UPDATE products SET name = 'y'");
    assert_eq!(sites.converged(summary), "5,5");

    sites.sql(
        0,
        "INSERT INTO products VALUES (9, repeat('x', 34000000), 1)",
    );
    sites.wait_for_log("row (9) of table public.products has more than 32 MiB");
    sites.sql(
        0,
        "ERASE FROM products WHERE id = 9; DELETE FROM products WHERE id = 1",
    );
    assert_eq!(sites.converged(summary), "4,4");
}

#[test]
fn row_that_is_written_all_the_time_gets_remote_changes() {
    let mut sites = Sites::start(2, PRODUCTS);
    sites.sql(0, "INSERT INTO products VALUES (1, 'a', 1)");
    sites.init(WITH_COUNTER);
    sites.connect();
    sites.converged(ALL_PRODUCTS);
    let (start, is_stopped) = (Instant::now(), AtomicBool::new(false));
    let increment = async |site: usize| {
        let config = client_config(sites.addresses[site].port());
        let (client, socket) = config.connect(NoTls).await.unwrap();
        tokio::spawn(socket);
        let mut count = 0;
        while !is_stopped.load(Ordering::Relaxed) && start.elapsed() < 2 * TIMEOUT {
            count += client
                .execute("UPDATE products SET views = views + 1", &[])
                .await
                .unwrap();
        }
        count
    };
    let count: u64 = thread::scope(|scope| {
        let writers = [0, 1, 1]
            .map(|site| scope.spawn(move || Runtime::new().unwrap().block_on(increment(site))));
        for price in ["2", "3", "4"] {
            sites.sql(0, &format!("UPDATE products SET price = {price}"));
            wait_until(
                || sites.sql(1, "SELECT price FROM products") == price,
                || sites.logs(),
            );
        }
        is_stopped.store(true, Ordering::Relaxed);
        writers.map(|writer| writer.join().unwrap()).iter().sum()
    });
    assert_eq!(
        sites.converged("SELECT views FROM products"),
        count.to_string()
    );
}

#[test]
fn peers_authenticate_each_other() {
    let mut sites = Sites::start(2, PRODUCTS);
    sites.init(WITH_COUNTER);
    sites.start_agent(1, &[], "");
    sites.sql(1, "INSERT INTO products VALUES (1, 'a', 1)");
    wait_until(|| sites.gossip(1, &["status"]).code == 0, || sites.logs());
    sites.sql(
        1,
        "CREATE USER gossip PASSWORD 'secret'; GRANT USAGE ON SCHEMA pyralog_gossip TO gossip;
        GRANT SELECT ON ALL TABLES IN SCHEMA pyralog_gossip TO gossip",
    );
    sites.disconnect();

    let key = || rcgen::KeyPair::generate().unwrap();
    let (authority_key, server_key) = (key(), key());
    let mut authority = rcgen::CertificateParams::default();
    authority.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let other = authority.clone().self_signed(&key()).unwrap();
    let authority = authority.self_signed(&authority_key).unwrap();
    let server = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let server = server
        .signed_by(&server_key, &authority, &authority_key)
        .unwrap();
    for (name, text) in [
        ("other.crt", other.pem()),
        ("authority.crt", authority.pem()),
        ("server.crt", server.pem()),
        ("server.key", server_key.serialize_pem()),
        ("secret", "secret".to_owned()),
    ] {
        let path = sites.shell.write(name, &text);
        fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
    }
    let peer = sites.url(1).replace("postgres@", "gossip@");
    let status = |sites: &Sites, peer: &str, password, certificates: &str| {
        let peer = format!("--peer={peer}?sslrootcert={certificates}");
        sites.gossip(0, &["status", &peer, "--peer-password-file", password])
    };
    status(&sites, &peer, "secret", "server.crt").assert_error(69, "does not support TLS");
    let remote = "--set multisite.enabled=true --set multisite.peers=postgresql://db.example.org/pyralog?sslmode=require";
    sites
        .shell
        .run_node(&format!("{} {remote}", database_args("other")))
        .assert_error(78, "must be authenticated");

    let options = "--set database.auth=scram-sha-256 --set database.password_file=password \
                   --set database.tls_cert=server.crt --set database.tls_key=server.key";
    sites.serve(1, "data-1", &[options]);
    sites.start_agent(
        0,
        &[format!("{peer}?sslrootcert=authority.crt")],
        "--set multisite.password_file=secret",
    );
    wait_until(|| sites.sql(0, ALL_PRODUCTS) == "1,a,1,0", || sites.logs());
    status(&sites, &peer, "secret", "other.crt").assert_error(69, "invalid peer certificate");
    let untrusted = sites.shell.run(&[
        "sql",
        &format!("{peer}?sslmode=verify-full"),
        "-c",
        "SELECT 1",
    ]);
    untrusted.assert_error(69, "add ?sslrootcert=FILE");
    let by_name = peer.replace("127.0.0.1", "localhost");
    status(&sites, &by_name, "secret", "authority.crt")
        .assert_error(69, "invalid peer certificate");
    status(&sites, &peer, "password", "server.crt")
        .assert_error(1, "password authentication failed");
    // The records of a table need the privilege to read it.
    status(&sites, &peer, "secret", "server.crt")
        .assert_error(1, "permission denied for table products");
}
