//! Members of a cluster as processes: one is killed, the others go on.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use pyralog_kit::proxy::Proxies;
use pyralog_members::JoinToken;
use tokio::runtime::Runtime;

use crate::shell::{Shell, database_args, lock_process_spawn, words};

/// Time until the cluster answers after a failure. The clients themselves wait for ten seconds.
pub(crate) const TIMEOUT: Duration = Duration::from_mins(1);

pub(crate) struct Cluster {
    shell: Shell,
    /// Ports for clients.
    pub(crate) ports: Vec<u16>,
    /// Further arguments of each member, from its next start.
    pub(crate) settings: Vec<String>,
    members: Vec<Option<Child>>,
    network: Option<ProxiedNetwork>,
}

/// Proxies through which the members reach each other.
struct ProxiedNetwork {
    proxies: Proxies,
    /// Addresses at which the members listen behind them.
    targets: Vec<SocketAddr>,
    runtime: Runtime,
}

/// Returns addresses with different ports that no other test gets.
pub(crate) fn unused_addresses(count: usize) -> Vec<SocketAddr> {
    (0..count)
        .map(|_| SocketAddr::from(([127, 0, 0, 1], pyralog_kit::reserve_port())))
        .collect()
}

/// Returns the settings of a client of the member with this port.
pub(crate) fn client_config(port: u16) -> tokio_postgres::Config {
    let mut config = tokio_postgres::Config::new();
    config.host("127.0.0.1").port(port);
    config.user("postgres").dbname("pyralog");
    config
}

/// Sends a signal, such as `STOP`, to a process.
pub(crate) fn send_signal(process: &Child, signal: &str) {
    let _starting = lock_process_spawn();
    let status = Command::new("kill")
        .args(["-s", signal, &process.id().to_string()])
        .status();
    assert!(status.unwrap().success());
}

/// Runs a statement on the server with this port until it succeeds, and returns its rows as CSV.
pub(crate) fn run_sql(shell: &Shell, port: u16, sql: &str) -> String {
    let url = format!("postgresql://127.0.0.1:{port}/pyralog");
    let start = Instant::now();
    loop {
        let run = shell.run(&["sql", "--csv", "--url", &url, "-c", sql]);
        if run.code == 0 {
            return run.stdout;
        }
        assert!(start.elapsed() < TIMEOUT, "{sql}: {run:?}");
    }
}

/// Reports whether the log of a member says that it leads the cluster.
pub(crate) fn is_log_of_leader(log: &str) -> bool {
    let last = log
        .lines()
        .rfind(|line| line.contains(" as the leader") || line.contains("became"));
    last.is_some_and(|line| line.contains("became"))
}

impl Cluster {
    pub(crate) fn start(count: usize) -> Self {
        Self::create(&unused_addresses(2 * count), None)
    }

    /// Starts members that the test can isolate. Commands such as `pyralog cluster status` cannot reach them.
    pub(crate) fn start_with_proxies(count: usize) -> Self {
        let mut addresses = unused_addresses(3 * count);
        let network = ProxiedNetwork {
            proxies: Proxies::default(),
            targets: addresses.split_off(2 * count),
            runtime: Runtime::new().unwrap(),
        };
        for (member, pair) in addresses.chunks(2).enumerate() {
            let _runtime = network.runtime.enter();
            let target = network.targets[member];
            network.proxies.forward(member, pair[1], target).unwrap();
        }
        Self::create(&addresses, Some(network))
    }

    /// Starts a member for each pair of addresses.
    fn create(addresses: &[SocketAddr], network: Option<ProxiedNetwork>) -> Self {
        let (shell, count) = (Shell::new(), addresses.len() / 2);
        let mut args = vec!["cluster".to_owned(), "create".to_owned(), "all".to_owned()];
        for pair in addresses.chunks(2) {
            args.extend(["--member".to_owned(), format!("{},{}", pair[0], pair[1])]);
        }
        let args: Vec<&str> = args.iter().map(String::as_str).collect();
        let created = shell.run(&args);
        assert_eq!(created.code, 0, "{created:?}");
        let mut cluster = Self {
            shell,
            ports: addresses.iter().step_by(2).map(SocketAddr::port).collect(),
            network,
            settings: Vec::new(),
            members: (0..count).map(|_| None).collect(),
        };
        for member in 0..count {
            cluster.start_member(member);
        }
        cluster
    }

    fn dir(member: usize) -> String {
        format!("all/member-{}", member + 1)
    }

    fn command(&self, member: usize) -> Command {
        let settings = self.settings.get(member).map_or("", String::as_str);
        self.shell.program(
            "pyralog-node",
            &words(&format!("{} {settings}", database_args(&Self::dir(member)))),
        )
    }

    pub(crate) fn start_member(&mut self, member: usize) {
        let log = File::create(self.shell.path(&format!("{member}.log"))).unwrap();
        let _starting = lock_process_spawn();
        let mut command = self.command(member);
        if let Some(network) = &self.network {
            command.arg(format!("--set=cluster.listen={}", network.targets[member]));
        }
        let child = command.stdout(Stdio::null()).stderr(log).spawn().unwrap();
        if let Some(network) = &self.network {
            network.proxies.set_pid(member, child.id());
        }
        self.members[member] = Some(child);
    }

    /// Waits until no file of a member contains a word.
    pub(crate) fn wait_until_purged(&self, member: usize, word: &str) {
        let start = Instant::now();
        while contains(&self.shell.path(&Self::dir(member)), word) {
            assert!(start.elapsed() < TIMEOUT, "member {member}");
            thread::sleep(Duration::from_millis(100));
        }
    }

    pub(crate) fn shell(&self) -> &Shell {
        &self.shell
    }

    pub(crate) fn proxies(&self) -> &Proxies {
        &self.network.as_ref().unwrap().proxies
    }

    /// Sends a signal, such as `STOP`, to a member.
    pub(crate) fn signal(&self, member: usize, signal: &str) {
        send_signal(self.members[member].as_ref().unwrap(), signal);
    }

    pub(crate) fn kill(&mut self, member: usize) {
        let mut child = self.members[member].take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Runs a statement on a member until it succeeds, and returns its rows as CSV.
    pub(crate) fn sql(&self, member: usize, sql: &str) -> String {
        run_sql(&self.shell, self.ports[member], sql)
    }

    pub(crate) fn leader(&self) -> usize {
        self.find_leader().unwrap()
    }

    pub(crate) fn find_leader(&self) -> Option<usize> {
        let leads = |member: &usize| {
            let log = self.shell.read(&format!("{member}.log"));
            self.members[*member].is_some() && is_log_of_leader(&log)
        };
        (0..self.members.len()).find(leads)
    }
}

/// Member in the output of `pyralog cluster status`.
#[derive(Debug, PartialEq)]
struct Listed {
    number: u64,
    responds: bool,
    is_leader: bool,
    is_voter: bool,
}

impl Cluster {
    /// Returns the members that `pyralog cluster status` lists.
    fn status(&self, member: usize) -> Vec<Listed> {
        let dir = Self::dir(member);
        let run = self
            .shell
            .run(&["cluster", "status", "--data-dir", &dir, "--output", "json"]);
        let view: serde_json::Value = serde_json::from_str(&run.stdout).unwrap();
        let members = view["members"].as_array().unwrap().iter();
        let members = members.map(|member| Listed {
            number: member["number"].as_u64().unwrap(),
            responds: member["responds"].as_bool().unwrap(),
            is_leader: member["is_leader"].as_bool().unwrap(),
            is_voter: member["is_voter"].as_bool().unwrap(),
        });
        members.collect()
    }

    fn wait_until(&self, member: usize, is_expected: impl Fn(&[Listed]) -> bool) {
        let start = Instant::now();
        loop {
            let status = self.status(member);
            if is_expected(&status) {
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "{status:?}");
        }
    }

    /// Adds a member, and returns its position.
    fn add(&mut self, through: usize) -> usize {
        let own = unused_addresses(2);
        let added = self.members.len();
        let addresses = format!("{},{}", own[0], own[1]);
        let token = self
            .shell
            .run(&["cluster", "token", "--data-dir", &Self::dir(through)])
            .stdout;
        self.settings.resize(added, String::new());
        self.settings
            .push(format!("--join {token} --member {addresses}"));
        self.ports.push(own[0].port());
        self.members.push(None);
        self.start_member(added);
        self.wait_until(through, |status| {
            let member = status
                .iter()
                .find(|member| member.number == added as u64 + 1);
            member.is_some_and(|member| member.is_voter && member.responds)
        });
        added
    }

    /// Drains a member. Returns the error message if the cluster refuses.
    pub(crate) fn drain(&mut self, member: usize) -> Result<(), String> {
        let number = (member + 1).to_string();
        let run = self
            .shell
            .run(&["cluster", "drain", "--data-dir", &Self::dir(0), &number]);
        if run.code != 0 {
            return Err(run.stderr);
        }
        let status = self.members[member].take().unwrap().wait().unwrap();
        assert!(status.success(), "{status}");
        Ok(())
    }

    fn remove(&mut self, through: usize, member: usize) {
        let number = (member + 1).to_string();
        let args = [
            "cluster",
            "remove",
            "--data-dir",
            &Self::dir(through),
            &number,
        ];
        let run = self.shell.run(&args);
        assert_eq!(run.code, 0, "{run:?}");
    }
}

#[test]
fn lost_member_is_replaced() {
    let mut cluster = Cluster::start(3);
    cluster.sql(0, "CREATE TABLE t (id int PRIMARY KEY)");
    cluster.sql(0, "INSERT INTO t SELECT generate_series(1, 1000)");
    cluster.kill(2);
    // Only one of the two others would be left.
    let run = cluster
        .shell
        .run(&["cluster", "remove", "--data-dir", "all/member-1", "2"]);
    assert_eq!(run.code, 1, "{run:?}");
    assert!(
        run.stderr.contains("only 1 of the 2 remaining voters"),
        "{run:?}"
    );
    cluster.remove(0, 2);
    // It learns from the others that it was removed while it was down.
    cluster.start_member(2);
    cluster.members[2].take().unwrap().wait().unwrap();
    assert!(
        cluster
            .shell
            .read("2.log")
            .contains("was removed from its cluster")
    );
    let added = cluster.add(0);
    let leader = cluster.leader();
    cluster.kill(leader);
    assert_eq!(
        cluster.sql(added, "SELECT count(*) FROM t"),
        "count\n1000\n"
    );
    // It is not known under its number any more.
    let numbers = cluster
        .status(added)
        .into_iter()
        .map(|member| member.number);
    assert_eq!(numbers.collect::<Vec<_>>(), [1, 2, 4]);
}

/// The restarted member does not know the key of the new leader, which was added while it was down.
#[test]
fn member_that_was_away_follows_a_new_one() {
    let mut cluster = Cluster::start(3);
    cluster.sql(0, "CREATE TABLE t (id int PRIMARY KEY)");
    let old_leader = cluster.leader();
    let [away, stays] = [1, 2].map(|distance| (old_leader + distance) % 3);
    cluster.kill(away);
    let added = cluster.add(stays);
    cluster.remove(stays, old_leader);
    cluster.members[old_leader].take().unwrap().wait().unwrap();
    let log = cluster.shell.read(&format!("{old_leader}.log"));
    assert!(log.contains("was removed from its cluster"), "{log}");
    while !cluster
        .status(stays)
        .iter()
        .any(|member| member.is_leader && member.number == added as u64 + 1)
    {
        // A member that stops makes another one the leader.
        cluster.signal(stays, "TERM");
        cluster.members[stays].take().unwrap().wait().unwrap();
        cluster.start_member(stays);
        cluster.wait_until(stays, |status| status.iter().any(|member| member.is_leader));
    }
    cluster.start_member(away);
    cluster.wait_until(away, |status| status.iter().all(|member| member.responds));
    cluster.sql(away, "INSERT INTO t VALUES (1)");
    cluster.kill(stays);
    assert_eq!(cluster.sql(away, "SELECT * FROM t"), "id\n1\n");
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.members.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
        if let Some(network) = self.network.take() {
            // Dropping it would block, which an async test must not.
            network.runtime.shutdown_background();
        }
    }
}

#[test]
fn cluster_goes_on_without_its_leader() {
    let mut cluster = Cluster::start(3);
    cluster.sql(0, "CREATE TABLE t (id int PRIMARY KEY, name text)");
    cluster.sql(1, "INSERT INTO t VALUES (1, 'ada')");
    let killed = cluster.leader();
    cluster.kill(killed);
    let [next, other] = [1, 2].map(|distance| (killed + distance) % 3);
    // Repeated until it succeeds, so it must not matter whether it was applied before.
    let insert = "INSERT INTO t VALUES (2, 'bob') ON CONFLICT DO NOTHING";
    cluster.sql(next, insert);
    assert_eq!(
        cluster.sql(other, "SELECT * FROM t ORDER BY id"),
        "id,name\n1,ada\n2,bob\n"
    );

    // The killed member returns, and the cluster does without another one.
    cluster.start_member(killed);
    cluster.sql(
        killed,
        "INSERT INTO t VALUES (3, 'eve') ON CONFLICT DO NOTHING",
    );
    cluster.kill(next);
    assert_eq!(cluster.sql(killed, "SELECT count(*) FROM t"), "count\n3\n");

    // All copies are correct.
    for member in [killed, other] {
        cluster.kill(member);
    }
    for member in [killed, other, next] {
        let dir = Cluster::dir(member);
        let run = cluster.shell.run_node(&format!("data verify {dir}"));
        assert_eq!(run.code, 0, "{run:?}");
    }
}

#[test]
fn member_without_a_quorum_refuses_clients() {
    let mut cluster = Cluster::start(3);
    cluster.sql(0, "CREATE TABLE t (id int PRIMARY KEY)");
    let leader = cluster.leader();
    let others = [1, 2].map(|distance| (leader + distance) % 3);
    for member in others {
        cluster.kill(member);
    }
    let url = format!("postgresql://127.0.0.1:{}/pyralog", cluster.ports[leader]);
    let insert = ["sql", "--url", &url, "-c", "INSERT INTO t VALUES (1)"];
    // The first one may still reach the leader that has just lost its quorum.
    let failed = [(); 2].map(|()| cluster.shell.run(&insert));
    assert!(failed.iter().all(|run| run.code != 0), "{failed:?}");
    assert!(failed[1].stderr.contains("no quorum"), "{failed:?}");
    cluster.start_member(others[0]);
    cluster.sql(leader, "SELECT * FROM t");

    // The copy of a member is a database of its own.
    cluster.kill(others[0]);
    let dir = Cluster::dir(others[0]);
    let copied = cluster.shell.run_node(&format!("data backup {dir} copy"));
    assert_eq!(copied.code, 0, "{copied:?}");
    let address = unused_addresses(1)[0];
    let copy = format!("{} --set database.listen={address}", database_args("copy"));
    let copy = cluster.shell.start_node("copy.log", &copy);
    run_sql(&cluster.shell, address.port(), "INSERT INTO t VALUES (2)");
    drop(copy);
    cluster
        .shell
        .run_node(&format!("data restore copy {dir}"))
        .assert_error(1, "belongs to a member of a cluster");
}

#[test]
fn member_without_its_data_does_not_start() {
    let mut cluster = Cluster::start(1);
    cluster.sql(0, "SELECT 1");
    cluster.kill(0);
    fs::remove_dir_all(cluster.shell.path(&Cluster::dir(0)).join("rows")).unwrap();
    let run = cluster.shell.run_node(&database_args(&Cluster::dir(0)));
    assert_eq!(run.code, 74, "{run:?}");
    assert!(run.stderr.contains("has lost its data"), "{run:?}");
}

#[test]
fn member_does_not_start_from_a_copy_of_its_unused_directory() {
    let mut cluster = Cluster::start(3);
    cluster.sql(2, "SELECT 1");
    let start = Instant::now();
    while !cluster.shell.path("all/member-1/progress-3").exists() {
        assert!(start.elapsed() < TIMEOUT);
        thread::sleep(Duration::from_millis(10));
    }
    cluster.kill(2);
    let dir = cluster.shell.path(&Cluster::dir(2));
    for data in ["rows", "raft"] {
        fs::remove_dir_all(dir.join(data)).unwrap();
    }
    fs::write(dir.join("unused"), "").unwrap();
    let run = cluster.shell.run_node(&database_args(&Cluster::dir(2)));
    assert!(run.stderr.contains("has lost its data"), "{run:?}");
}

#[test]
fn member_does_not_start_from_an_old_copy_of_its_directory() {
    let mut cluster = Cluster::start(3);
    cluster.sql(0, "CREATE TABLE t (id int PRIMARY KEY)");
    let member = (cluster.leader() + 1) % 3;
    let (dir, old) = (
        cluster.shell.path(&Cluster::dir(member)),
        cluster.shell.path("old"),
    );
    cluster.sql(member, "SELECT 1");
    cluster.kill(member);
    // The logs of a disk image: the ID service would notice a copy of its own files.
    assert!(
        Command::new("cp")
            .arg("-r")
            .args([&dir.join("raft"), &old])
            .status()
            .unwrap()
            .success()
    );
    cluster.start_member(member);
    let other = (member + 1) % 3;
    cluster.sql(member, "INSERT INTO t VALUES (1)");
    cluster.sql(member, "SELECT * FROM t");
    cluster.kill(member);
    fs::rename(dir.join("raft"), cluster.shell.path("current")).unwrap();
    fs::rename(&old, dir.join("raft")).unwrap();
    let run = cluster
        .shell
        .run_node(&database_args(&Cluster::dir(member)));
    assert!(
        run.code != 0 && run.stderr.contains("knows a later state"),
        "{run:?}"
    );
    let others = [other, (member + 2) % 3];
    for other in others {
        cluster.kill(other);
    }
    cluster
        .shell
        .run_node(&database_args(&Cluster::dir(member)))
        .assert_error(run.code, "knows a later state");
    for other in others {
        cluster.start_member(other);
    }

    fs::remove_dir_all(dir.join("raft")).unwrap();
    fs::rename(cluster.shell.path("current"), dir.join("raft")).unwrap();
    cluster.start_member(member);
    cluster.kill(other);
    assert_eq!(cluster.sql(member, "SELECT * FROM t"), "id\n1\n");
}

#[test]
fn all_members_read_the_archive_and_erase_from_it() {
    const WORD: &str = "Hq3Zr8Wc5NbTy6Ks";
    let mut cluster = Cluster::start(3);
    cluster.sql(0, &format!("CREATE TABLE t (id int PRIMARY KEY, name text); INSERT INTO t VALUES (1, '{WORD}'), (2, 'bob')"));
    cluster.sql(0, "UPDATE t SET name = 'new'");
    let (leader, archive) = (cluster.leader(), cluster.shell.path("archive"));
    let [other, last] = [1, 2].map(|distance| (leader + distance) % 3);
    assert_eq!(
        cluster.sql(
            other,
            &format!(
                "SELECT archive_history('{}', current_version()) AS count",
                archive.display()
            )
        ),
        "count\n2\n"
    );
    let names = |id| format!("SELECT name FROM history('t', {id}) ORDER BY _record");
    for member in 0..3 {
        cluster.wait_until_purged(member, WORD);
        assert_eq!(
            cluster.sql(member, &names(1)),
            format!("name\n{WORD}\nnew\n")
        );
    }
    cluster.kill(leader);
    cluster.sql(last, "ERASE FROM t WHERE id = 1");
    assert_eq!(fs::read_dir(archive.join("public.t")).unwrap().count(), 0);
    cluster.start_member(leader);
    for member in 0..3 {
        assert_eq!(cluster.sql(member, &names(2)), "name\nbob\nnew\n");
        cluster.wait_until_purged(member, WORD);
    }
    for member in 0..3 {
        cluster.kill(member);
        let run = cluster
            .shell
            .run_node(&format!("data verify {}", Cluster::dir(member)));
        assert_eq!(run.code, 0, "{run:?}");
    }
}

fn contains(dir: &Path, word: &str) -> bool {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut paths = entries.map(|entry| entry.path());
    paths.any(|path| {
        if path.is_dir() {
            return contains(&path, word);
        }
        // The server may delete the file meanwhile.
        let content = fs::read(path).unwrap_or_default();
        content
            .windows(word.len())
            .any(|part| part == word.as_bytes())
    })
}

/// Erases a row while a member is down. Its log lacks the purged commands, so it gets a snapshot, which also
/// contains a join token.
#[test]
fn erased_rows_leave_the_files_of_all_members() {
    const WORD: &str = "Vb6Qm9Zt2LxRk4Hc";
    let mut cluster = Cluster::start(3);
    cluster.sql(0, "CREATE TABLE t (id int PRIMARY KEY, name text)");
    cluster.sql(
        0,
        &format!("INSERT INTO t VALUES (1, '{WORD}'), (2, 'bob')"),
    );
    let leader = cluster.leader();
    let [other, away] = [1, 2].map(|distance| (leader + distance) % 3);
    // A commit does not wait for the slowest member.
    let start = Instant::now();
    while !contains(&cluster.shell.path(&Cluster::dir(away)), WORD) {
        assert!(start.elapsed() < TIMEOUT);
    }
    cluster.kill(away);
    let token = (cluster.shell).run(&[
        "cluster",
        "token",
        "--data-dir",
        &Cluster::dir(other),
        "--obelisk",
    ]);
    let token: JoinToken = token.stdout.parse().unwrap();
    cluster.sql(other, "ERASE name FROM t WHERE id = 1");
    cluster.wait_until_purged(leader, WORD);
    cluster.wait_until_purged(other, WORD);

    cluster.start_member(away);
    cluster.wait_until_purged(away, WORD);
    cluster.kill(leader);
    let rows = cluster.sql(away, "SELECT * FROM t ORDER BY id");
    assert_eq!(rows, "id,name\n1,\n2,bob\n");
    Runtime::new().unwrap().block_on(token.check()).unwrap();
    cluster.kill(away);
    let run = cluster
        .shell
        .run_node(&format!("data verify {}", Cluster::dir(away)));
    assert_eq!(run.code, 0, "{run:?}");
}
