//! A running validator grows into a cluster, loses members, and is recovered from its last one.

use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};

use pyralog_members::{JoinToken, MemberAddresses};

use crate::cluster::{run_sql, unused_addresses};
use crate::multisite::wait_until;
use crate::shell::{Process, Shell, words};

const FIRST: &str = "--genesis net.toml --validator-key val";

/// Machines of a network, each with its own home directory. The first one has the key `val`.
struct Machines {
    machines: Vec<Machine>,
    shell: Shell,
}

struct Machine {
    args: String,
    process: Option<Process>,
    sql: SocketAddr,
    rpc: SocketAddr,
    metrics: SocketAddr,
    p2p: SocketAddr,
}

impl Machines {
    /// Starts the first machine, with a table. `other_stake` is that of a second validator, with the key `other`.
    fn start(consensus: &str, other_stake: Option<u32>) -> Self {
        let mut all = Self {
            machines: Vec::new(),
            shell: Shell::new(),
        };
        std::fs::create_dir_all(all.shell.path("home/demo")).unwrap();
        let keeper = pyralog_members::load_keeper_key(&all.shell.path("home/demo")).unwrap();
        all.run(&format!(
            "network genesis new --chain-id demo --consensus {consensus} net.toml"
        ));
        let payer = all.shell.write_key("payer", 2);
        for account in [keeper, payer] {
            all.run(&format!(
                "network genesis add-account net.toml {} 1000",
                account.public_key().address()
            ));
        }
        for ((name, stake), account) in [("val", Some(100)), ("other", other_stake)]
            .into_iter()
            .zip(0..)
        {
            all.shell.write_key(name, account);
            if let Some(stake) = stake {
                all.run(&format!("network genesis add-validator net.toml --name {name} --stake {stake} --key {name} --password-file password"));
            }
        }
        all.add(FIRST.to_owned());
        all.sql(
            0,
            "CREATE TABLE t (id serial PRIMARY KEY, v int); INSERT INTO t (v) VALUES (1)",
        );
        all.sql(0, "UPDATE t SET v = 2");
        all
    }

    fn log(&self, machine: usize) -> String {
        self.shell.read(&format!("{machine}.log"))
    }

    fn logs(&self) -> String {
        (0..self.machines.len())
            .map(|machine| self.log(machine))
            .collect::<Vec<_>>()
            .join("\n=====\n")
    }

    #[track_caller]
    fn run(&self, line: &str) -> String {
        let run = self.shell.run(&words(line));
        assert_eq!(run.code, 0, "{line}: {run:?}\n{}", self.logs());
        run.stdout
    }

    fn sql(&self, machine: usize, sql: &str) -> String {
        run_sql(&self.shell, self.machines[machine].sql.port(), sql)
    }

    fn add(&mut self, args: String) {
        let [sql, rpc, metrics, p2p] = unused_addresses(4)[..] else {
            unreachable!()
        };
        self.machines.push(Machine {
            args,
            process: None,
            sql,
            rpc,
            metrics,
            p2p,
        });
        self.restart(self.machines.len() - 1);
    }

    fn kill(&mut self, machine: usize) {
        self.machines[machine].process = None;
    }

    fn restart(&mut self, machine: usize) {
        self.kill(machine);
        let Machine {
            args,
            sql,
            rpc,
            metrics,
            p2p,
            ..
        } = &self.machines[machine];
        let line = format!(
            "{args} --password-file password --with-unused-ports --set database.listen={sql} --set rpc.listen={rpc} \
             --set metrics.listen={metrics} --set p2p.listen={p2p} --set p2p.allow_private_addresses=true"
        );
        self.machines[machine].process =
            Some(self.shell.start_node(&format!("{machine}.log"), &line));
    }

    /// Adds two members with tokens from a data directory.
    fn grow(&mut self, dir: &str) {
        for _ in 0..2 {
            let token = self.run(&format!("cluster token --data-dir {dir}"));
            self.add(format!(
                "--home home-{} --join {token}",
                self.machines.len()
            ));
            // So that the members have the numbers of their machines.
            wait_until(
                || {
                    self.log(self.machines.len() - 1)
                        .contains("cluster  member")
                },
                || self.logs(),
            );
        }
        self.wait_until_redundant(dir);
    }

    fn wait_until_redundant(&self, dir: &str) {
        let status = || {
            self.shell
                .run(&words(&format!("cluster status --data-dir {dir}")))
                .stdout
        };
        wait_until(
            || status().contains("one more member may fail") && status().contains(", signs"),
            || status() + &self.logs(),
        );
    }

    /// Returns the index of the member that signs.
    fn signer(&self) -> usize {
        let status = self
            .shell
            .run(&words("cluster status --data-dir home/demo --output json"))
            .json();
        status["members"]
            .as_array()
            .unwrap()
            .iter()
            .position(|member| member["is_signer"] == true)
            .unwrap()
    }

    /// Returns a page of the metrics port.
    fn get(&self, machine: usize, path: &str) -> String {
        let mut response = String::new();
        if let Ok(mut stream) = TcpStream::connect(self.machines[machine].metrics) {
            let _ = write!(
                stream,
                "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n"
            );
            let _ = stream.read_to_string(&mut response);
        }
        response
    }

    #[track_caller]
    fn wait_for_page(&self, machine: usize, path: &str, text: &str) {
        wait_until(
            || self.get(machine, path).contains(text),
            || self.get(machine, path) + &self.logs(),
        );
    }

    /// Sends a transfer through the RPC of a machine, and waits until that has it in a final block.
    fn transfer(&self, machine: usize) {
        self.wait_for_page(machine, "/metrics", "pyralog_blocksync_syncing 0");
        self.run(&format!(
            "tx transfer other 1 --from payer --password-file password --wait --node http://{}",
            self.machines[machine].rpc
        ));
    }

    /// Proves a row, and returns the output of the verifier.
    fn prove(&self, machine: usize, row: &str, file: &str) -> String {
        self.run(&format!(
            "prove row t {row} -o {file} --force --url postgresql://postgres@{}/pyralog",
            self.machines[machine].sql
        ));
        self.run(&format!("verify {file} --genesis net.toml"))
    }

    /// Inserts a row, and returns its id. A retry may skip numbers of the sequence.
    fn insert(&self, machine: usize) -> String {
        self.sql(machine, "INSERT INTO t (v) VALUES (3) RETURNING id")[3..]
            .trim()
            .to_owned()
    }

    fn assert_no_signing_problem(&self) {
        let logs = self.logs();
        assert!(
            !logs.contains("abstains")
                && !logs.contains("double-signed")
                && !logs.contains("panicked"),
            "{logs}"
        );
    }
}

/// It is the only validator of its network, so the chain halts if it ever abstains.
fn grow_and_lose_each_member(consensus: &str) {
    let mut all = Machines::start(consensus, None);
    all.prove(0, "1", "old.proof");
    all.grow("home/demo");
    for lost in 0..3 {
        all.kill(lost);
        for other in [1, 2].map(|distance| (lost + distance) % 3) {
            all.transfer(other);
            all.prove(other, "1", "first.proof");
            all.prove(other, &all.insert(other), "new.proof");
            assert_eq!(
                all.sql(other, "SELECT count(*) FROM history('t', 1)"),
                "count\n2\n"
            );
            assert_eq!(
                all.sql(other, "SELECT count(*) > 0 AS has FROM chain.anchors"),
                "has\nt\n"
            );
            all.wait_for_page(other, "/healthz?verbose", "reaches 2 of the 3 voters");
        }
        all.restart(lost);
        all.wait_until_redundant("home/demo");
    }
    all.run("verify old.proof --genesis net.toml");
    all.assert_no_signing_problem();
}

#[test]
fn running_validator_with_data_grows_into_a_participant_that_survives_its_loss() {
    grow_and_lose_each_member("tendermint");
}

#[test]
fn solo_chain_survives_the_loss_of_each_member() {
    grow_and_lose_each_member("solo");
}

#[test]
fn only_the_active_member_executes_blocks() {
    let mut all = Machines::start("tendermint", None);
    all.grow("home/demo");
    let executed = |machine| {
        let metrics = all.get(machine, "/metrics");
        metrics
            .lines()
            .find(|line| line.starts_with("pyralog_chain_execute_seconds_count"))
            .unwrap()
            .to_owned()
    };
    let (signer, before) = (all.signer(), [0, 1, 2].map(executed));
    (0..3).for_each(|machine| all.transfer(machine));
    for (machine, before) in before.iter().enumerate() {
        assert_eq!(
            executed(machine) != *before,
            machine == signer,
            "{}",
            all.logs()
        );
    }
    all.wait_for_page(
        signer,
        "/metrics",
        "pyralog_cluster_leader{group=\"chain\"} 1",
    );

    let used = all.machines[1].args.replace("home-1", "home-3");
    all.shell
        .run_node(&format!("{used} --password-file password"))
        .assert_error(1, "another machine has used the join token");
    all.shell
        .run_node(&format!("{used} --dev"))
        .assert_error(78, "with another genesis");
    assert!(!all.shell.path("home-3").exists());
}

#[test]
fn rolling_restart_keeps_the_participant_available() {
    let mut all = Machines::start("tendermint", None);
    all.grow("home/demo");
    for member in 0..3 {
        all.run(&format!("cluster drain {}", member + 1));
        assert!(
            all.machines[member]
                .process
                .as_mut()
                .unwrap()
                .0
                .wait()
                .unwrap()
                .success(),
            "{}",
            all.logs()
        );
        let other = (member + 1) % 3;
        all.shell
            .run(&words(&format!("cluster drain {}", other + 1)))
            .assert_error(1, "would lose its quorum");
        all.transfer(other);
        all.insert(other);
        all.restart(member);
        all.wait_until_redundant("home/demo");
    }
    all.assert_no_signing_problem();
}

/// Without its token, a new member does not wait for the chain before it opens its store.
#[test]
fn member_that_gets_a_snapshot_of_the_chain_while_it_runs_installs_it() {
    let mut all = Machines::start("tendermint", None);
    all.transfer(0);
    let token: JoinToken = all.run("cluster token").parse().unwrap();
    let [client, peer] = [0, 1].map(|_| unused_addresses(1)[0].to_string());
    std::fs::create_dir(all.shell.path("late")).unwrap();
    tokio::runtime::Runtime::new()
        .unwrap()
        .block_on(token.join(&all.shell.path("late"), MemberAddresses { client, peer }))
        .unwrap();
    all.kill(0);
    all.add(format!("{FIRST} --data-dir late"));
    all.wait_for_page(1, "/metrics", "pyralog_blocksync_syncing");
    all.restart(0);
    wait_until(
        || {
            all.log(1).contains("restarting to install")
                && all.log(1).matches("starting member 2").count() == 2
        },
        || all.logs(),
    );
    assert_eq!(all.sql(1, "SELECT v FROM t"), "v\n2\n");
    all.transfer(1);
}

#[test]
fn last_survivor_signs_again_only_after_the_fence_and_a_later_block() {
    // The other validator finalizes blocks alone.
    let mut all = Machines::start("tendermint", Some(1_000));
    let peer = all
        .log(0)
        .lines()
        .find_map(|line| Some(line.trim().strip_prefix("peer ")?.trim().to_owned()))
        .unwrap();
    all.add(format!("--genesis net.toml --validator-key other --role network --data-dir other --set p2p.persistent_peers={peer}"));
    all.grow("home/demo");
    let row = all.insert(2);
    all.prove(0, &row, "old.proof");
    all.kill(0);
    all.shell
        .run_node("data recover home/demo")
        .assert_error(1, "still runs");
    all.kill(2);
    all.kill(3);
    assert_eq!(all.shell.run_node("data recover home/demo").code, 0);

    all.restart(0);
    all.prove(0, &all.insert(0), "new.proof");
    all.prove(0, &row, "old.proof");
    all.wait_for_page(0, "/healthz?verbose", "pyralog cluster fence 2 3");
    all.shell
        .run(&words("cluster token"))
        .assert_error(1, "recovery has not ended");
    all.shell
        .run(&words("cluster fence 2"))
        .assert_error(1, "name all old members");
    all.transfer(0);
    assert!(!all.log(0).contains("restarting after the recovery"));
    all.run("cluster fence 2 3");
    wait_until(
        || {
            all.transfer(1);
            all.log(0).contains("restarting after the recovery")
        },
        || all.logs(),
    );
    all.wait_for_page(0, "/metrics", "pyralog_blocksync_syncing 0");
    all.grow("home/demo");
    all.kill(0);
    all.prove(4, &all.insert(5), "new.proof");
    all.assert_no_signing_problem();
}

#[test]
fn only_validator_continues_from_a_survivor_above_the_height_that_its_operator_names() {
    let mut all = Machines::start("solo", None);
    all.grow("home/demo");
    let row = all.insert(1);
    all.prove(1, &row, "old.proof");
    (0..3).for_each(|machine| all.kill(machine));
    assert_eq!(all.shell.run_node("data recover home-1/demo").code, 0);
    all.machines[1].args = format!("--home home-1 {FIRST}");
    all.restart(1);
    let height = all.sql(1, "SELECT max(height) FROM chain.blocks");
    all.run(&format!(
        "cluster fence 1 3 --data-dir home-1/demo --last-signed-height {}",
        height[4..].trim()
    ));
    wait_until(
        || {
            all.log(1).contains("restarting after the recovery")
                && !all.get(1, "/healthz?verbose").contains("recovery")
        },
        || all.logs(),
    );
    wait_until(
        || all.log(1).rfind("health ") > all.log(1).rfind("restarting after the recovery"),
        || all.logs(),
    );
    all.prove(1, &all.insert(1), "new.proof");
    all.prove(1, &row, "old.proof");
    all.assert_no_signing_problem();
}

#[test]
fn restore_behind_the_last_anchor_continues_in_a_fork_that_proofs_and_audits_show() {
    let mut all = Machines::start("tendermint", None);
    all.grow("home/demo");
    all.prove(1, "1", "old.proof");
    let backup = all.shell.path("backup");
    all.sql(2, &format!("SELECT backup('{}')", backup.display()));
    all.prove(1, &all.insert(1), "lost.proof");

    // The cluster keeps the chain running for two restores of the same backup.
    let mut journals = Vec::new();
    for dir in ["first", "second"] {
        assert_eq!(
            all.shell
                .run_node(&format!("data restore backup {dir}"))
                .code,
            0
        );
        std::fs::copy(
            all.shell.path("home/demo/keeper.key"),
            all.shell.path(dir).join("keeper.key"),
        )
        .unwrap();
        let (sql, node) = (
            unused_addresses(1)[0],
            format!("http://{}", all.machines[0].rpc),
        );
        let restored = all.shell.start_node("restored.log", &format!("--genesis net.toml --role pyramid --data-dir {dir} --with-unused-ports --set database.listen={sql} --set database.anchor_node={node}"));
        run_sql(&all.shell, sql.port(), "UPDATE t SET v = 7");
        all.run(&format!("prove row t 1 --history -o fork.proof --force --url postgresql://postgres@{sql}/pyralog"));
        assert!(
            all.run("verify fork.proof --genesis net.toml")
                .contains("this journal forks from database.")
        );
        let proof = all
            .shell
            .run(&words("verify fork.proof --genesis net.toml --output json"))
            .json();
        let journal = proof["journal"].as_str().unwrap().to_owned();
        assert!(
            journal.starts_with(proof["fork"]["parent"].as_str().unwrap())
                && !journals.contains(&journal)
        );
        drop(restored);

        let audit = format!("audit {dir} --genesis net.toml --node {node}");
        let refused = all.shell.run(&words(&audit));
        assert!(
            refused.code == 1
                && refused
                    .stdout
                    .contains(&format!("pass --journal {journal}")),
            "{refused:?}"
        );
        assert!(
            all.run(&format!("{audit} --journal {journal}"))
                .contains(&format!("fork: {journal} continues database."))
        );
        journals.push(journal);
    }
    for proof in ["old", "lost"] {
        assert!(
            !all.run(&format!("verify {proof}.proof --genesis net.toml"))
                .contains("forks")
        );
    }
}

#[test]
fn status_warns_of_a_member_that_remote_clients_cannot_reach() {
    let mut all = Machines::start("solo", None);
    all.machines[0]
        .rpc
        .set_ip(std::net::Ipv4Addr::UNSPECIFIED.into());
    all.restart(0);
    all.grow("home/demo");
    all.wait_for_page(
        1,
        "/healthz?verbose",
        "its rpc.listen is a loopback address",
    );
    assert!(
        all.shell
            .run(&words("cluster status --data-dir home/demo"))
            .stderr
            .contains("member 3 cannot replace")
    );
}

#[test]
fn recovery_stops_at_archive_files_that_the_survivor_does_not_know() {
    let mut all = Machines::start("solo", None);
    all.grow("home/demo");
    let archive = all.shell.path("archive");
    all.sql(
        0,
        &format!(
            "SELECT archive_history('{}', current_version())",
            archive.display()
        ),
    );
    (0..3).for_each(|machine| all.kill(machine));
    let unknown = archive.join("public.t/unknown.parquet");
    std::fs::write(&unknown, "").unwrap();
    all.shell
        .run_node("data recover home/demo")
        .assert_error(1, "unknown.parquet");
    std::fs::remove_file(unknown).unwrap();
    assert_eq!(all.shell.run_node("data recover home/demo").code, 0);
}
