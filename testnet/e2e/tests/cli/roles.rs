//! Three Pyramid members, three Obelisk members and a node of a network, as the documentation starts them.

use std::fs::File;
use std::net::SocketAddr;
use std::ops::Range;
use std::process::{Child, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use pyralog_kit::proxy::Proxies;
use tokio::runtime::Runtime;

use crate::cluster::{Cluster, TIMEOUT, is_log_of_leader, run_sql, send_signal, unused_addresses};
use crate::shell::{Run, Shell, lock_process_spawn};

/// Positions of the processes.
pub(crate) const PYRAMIDS: Range<usize> = 0..3;
pub(crate) const OBELISKS: Range<usize> = 3..6;
pub(crate) const NODE: usize = 6;
/// Positions under which the proxies know the test, and its commands.
const TEST: usize = 7;
const COMMAND: usize = 8;

/// Running processes, which reach each other through proxies.
pub(crate) struct Roles {
    shell: Shell,
    /// Ports of the Pyramid members for clients.
    pub(crate) ports: Vec<u16>,
    /// Addresses of the proxies in front of the processes.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) proxies: Proxies,
    command_lines: Vec<String>,
    processes: Vec<Option<Child>>,
    _runtime: Runtime,
}

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

impl Roles {
    /// Creates a cluster of one member, which the others join.
    pub(crate) fn start() -> Self {
        let mut addresses = unused_addresses(17);
        let (clients, targets) = (addresses.split_off(14), addresses.split_off(7));
        let (runtime, proxies) = (Runtime::new().unwrap(), Proxies::default());
        proxies.set_pid(TEST, std::process::id());
        let join = format!("--join {}", addresses[0]);
        let command_line = |index: usize| {
            let (address, target) = (addresses[index], targets[index]);
            let _runtime = runtime.enter();
            proxies.forward(index, address, target).unwrap();
            match index {
                NODE => format!(
                    "--dev --set rpc.listen={target} --set metrics.listen=127.0.0.1:0 --set database.enabled=false"
                ),
                _ if OBELISKS.contains(&index) => {
                    format!(
                        "obelisk {index} {join} --token-file obelisk.token --member {address} --listen {target}"
                    )
                }
                _ => format!(
                    "pyramid all/member-{} {join} --token-file pyramid.token --member {},{address} \
                     --peer-listen {target} --dev --node http://{}",
                    index + 1,
                    clients[index],
                    addresses[NODE]
                ),
            }
        };
        let mut roles = Self {
            shell: Shell::new(),
            ports: clients.iter().map(SocketAddr::port).collect(),
            command_lines: (0..=NODE).map(command_line).collect(),
            processes: (0..=NODE).map(|_| None).collect(),
            addresses,
            proxies,
            _runtime: runtime,
        };
        roles.run(&format!(
            "cluster create all --member {},{}",
            clients[0], roles.addresses[0]
        ));
        roles.start_process(NODE);
        roles.start_process(0);
        for role in ["pyramid", "obelisk"] {
            let token = roles.run(&format!("cluster token all/member-1 {role}"));
            roles.shell.write(&format!("{role}.token"), &token);
        }
        for index in 1..NODE {
            roles.start_process(index);
        }
        roles.wait_until_healthy();
        roles
    }

    /// Runs a command until it succeeds, and returns its output.
    fn run(&self, line: &str) -> String {
        let start = Instant::now();
        loop {
            let starting = lock_process_spawn();
            let mut command = self.shell.command(&words(line));
            let child = command
                .stdout(Stdio::piped())
                .stderr(Stdio::piped())
                .spawn()
                .unwrap();
            self.proxies.set_pid(COMMAND, child.id());
            drop(starting);
            let output = child.wait_with_output().unwrap();
            if output.status.success() {
                return String::from_utf8(output.stdout).unwrap();
            }
            assert!(
                start.elapsed() < TIMEOUT,
                "{line}: {output:?}\n{}",
                self.logs()
            );
            thread::sleep(Duration::from_millis(200));
        }
    }

    fn log(&self, index: usize) -> String {
        std::fs::read_to_string(self.shell.path(&format!("{index}.log"))).unwrap_or_default()
    }

    fn logs(&self) -> String {
        (0..=NODE)
            .map(|index| self.log(index))
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Waits until all members respond, and all Pyramid members vote.
    pub(crate) fn wait_until_healthy(&self) {
        let start = Instant::now();
        loop {
            let status = self.run("cluster status all/member-1");
            if status.contains("one more member may fail")
                && status.matches("obelisk\n").count() == 3
            {
                return;
            }
            assert!(start.elapsed() < TIMEOUT, "{status}\n{}", self.logs());
            thread::sleep(Duration::from_millis(200));
        }
    }

    pub(crate) fn start_process(&mut self, index: usize) {
        let log = File::create(self.shell.path(&format!("{index}.log"))).unwrap();
        let _starting = lock_process_spawn();
        let mut command = self
            .shell
            .program("pyralog-node", &words(&self.command_lines[index]));
        let child = command.stdout(Stdio::null()).stderr(log).spawn().unwrap();
        self.proxies.set_pid(index, child.id());
        self.processes[index] = Some(child);
    }

    pub(crate) fn kill(&mut self, index: usize) {
        let mut child = self.processes[index].take().unwrap();
        assert_eq!(child.try_wait().unwrap(), None, "{}", self.log(index));
        child.kill().unwrap();
        child.wait().unwrap();
    }

    pub(crate) fn signal(&self, index: usize, signal: &str) {
        send_signal(self.processes[index].as_ref().unwrap(), signal);
    }

    pub(crate) fn sql(&self, member: usize, sql: &str) -> String {
        run_sql(&self.shell, self.ports[member], sql)
    }

    pub(crate) fn find_leader(&self) -> Option<usize> {
        PYRAMIDS
            .into_iter()
            .find(|member| is_log_of_leader(&self.log(*member)))
    }

    /// Sends tokens to the account that pays for the anchors.
    pub(crate) fn fund_keeper(&self) {
        let keeper = pyralog_server::load_keeper_key(&self.shell.path("all/member-1")).unwrap();
        let (keeper, node) = (keeper.public_key().address(), self.addresses[NODE]);
        self.run(&format!(
            "tx transfer {keeper} 10 --from dev-0 --wait --node http://{node}"
        ));
    }

    /// Proves a row, and verifies the proof with the genesis document.
    pub(crate) fn prove(&self, table: &str, key: u32) {
        let (port, node) = (self.ports[0], self.addresses[NODE]);
        self.run(&format!(
            "prove {table} {key} -o row.proof --url postgresql://postgres@127.0.0.1:{port}/pyralog"
        ));
        self.run(&format!("genesis fetch genesis.toml --node http://{node}"));
        self.run("light verify row.proof --genesis genesis.toml");
    }
}

impl Drop for Roles {
    fn drop(&mut self) {
        for child in self.processes.iter_mut().flatten() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

#[test]
fn tokens_admit_only_their_role_to_their_cluster() {
    let cluster = Cluster::start(1);
    let shell = cluster.shell();
    let run = |line: &str| shell.run(&words(line));
    let node = |line: &str| Run::execute(&mut shell.program("pyralog-node", &words(line)), "");
    let token = run("cluster token all/member-1 obelisk").stdout;
    shell.write("token", &token);
    let status: serde_json::Value =
        serde_json::from_str(&run("cluster status all/member-1 --output json").stdout).unwrap();
    let address = status["members"][0]["peer_address"].as_str().unwrap();
    let join = |dir: &str, file: &str| {
        let own = unused_addresses(2);
        node(&format!(
            "pyramid {dir} --join {address} --token-file {file} --member {},{}",
            own[0], own[1]
        ))
    };
    join("new", "token").assert_error(1, "is for obelisk members only");
    join("all", "token").assert_error(78, "name the directory of a single member");
    let in_use =
        format!("pyramid new --join {address} --token-file token --member {address},{address}");
    node(&in_use).assert_error(1, "cannot listen on");
    join("all/member-1", "token").assert_error(2, "member 1 has joined with --member");
    node("obelisk all/member-1").assert_error(2, "start it with pyralog-node pyramid");
    node("pyramid other").assert_error(2, "other belongs to no cluster yet");
    shell.write("truncated", &token[..40]);
    join("new", "truncated").assert_error(78, "truncated: not a join token");

    // The secret of the token comes first, and the key of the member last.
    let replace = |range: Range<usize>| {
        let mut forged = token.clone();
        forged.replace_range(range.clone(), &"5".repeat(range.len()));
        forged
    };
    shell.write("unknown", &replace(20..40));
    shell.write("foreign", &replace(token.len() - 21..token.len() - 1));
    thread::scope(|scope| {
        scope.spawn(|| join("a", "unknown").assert_error(1, "rejected the join token"));
        join("b", "foreign").assert_error(1, "cannot reach the token's cluster");
    });
    assert_eq!(run("cluster revoke-tokens all/member-1").code, 0);
    // Before, the error named the role of the token.
    join("c", "token").assert_error(1, "rejected the join token");
    assert_eq!(run("cluster status all/member-1").stdout.lines().count(), 3);
}
