//! Validators that are connected only through other nodes.

use std::net::SocketAddr;

use pyralog_primitives::SecretKey;

use crate::cluster::unused_addresses;
use crate::multisite::wait_until;
use crate::shell::{Process, Shell, words};

/// Nodes in a line: three validators with a sentry before the last one. Each validator is needed for a quorum.
const LINE: [Option<&str>; 4] = [Some("ann"), Some("bob"), None, Some("eve")];
const SENTRY: usize = 2;
const HIDDEN: usize = 3;

struct Line {
    processes: Vec<Option<Process>>,
    rpc: Vec<SocketAddr>,
    p2p: Vec<SocketAddr>,
    shell: Shell,
}

fn node_key(node: usize) -> SecretKey {
    SecretKey::from_seed(&[0x50 + u8::try_from(node).unwrap(); SecretKey::SEED_BYTES])
}

impl Line {
    fn start(consensus: &str) -> Self {
        let mut line = Self {
            processes: LINE.map(|_| None).into(),
            rpc: unused_addresses(LINE.len()),
            p2p: unused_addresses(LINE.len()),
            shell: Shell::new(),
        };
        line.run(&format!("network genesis new --chain-id demo --consensus {consensus} --membership stake net.toml"));
        line.shell.write(
            "net.toml",
            &line.shell.read("net.toml").replacen(
                "[consensus]\n",
                "[consensus]\nempty_block_interval = \"500ms\"\n",
                1,
            ),
        );
        for (name, account) in LINE.into_iter().flatten().zip(0..) {
            let address = line.shell.write_key(name, account).public_key().address();
            line.run(&format!("network genesis add-validator net.toml --name {name} --stake 1000 --key {name} --password-file password"));
            line.run(&format!(
                "network genesis add-account net.toml {address} 1000"
            ));
        }
        for node in 0..LINE.len() {
            std::fs::create_dir(line.shell.path(&format!("data-{node}"))).unwrap();
            line.shell.write(
                &format!("data-{node}/node.key"),
                &format!("{:02x}", node_key(node).to_seed()[0]).repeat(SecretKey::SEED_BYTES),
            );
            line.shell.write(&format!("data-{node}/config.toml"), "");
            line.start_node(node);
        }
        line
    }

    fn start_node(&mut self, node: usize) {
        let mut args = vec![format!(
            "--genesis net.toml --role network --data-dir data-{node} --with-unused-ports --set rpc.listen={} --set p2p.listen={} --set p2p.discovery=false",
            self.rpc[node], self.p2p[node]
        )];
        args.extend(
            LINE[node].map(|name| format!("--validator-key {name} --password-file password")),
        );
        args.extend(node.checked_sub(1).map(|before| {
            format!(
                "--set p2p.persistent_peers={}@{}",
                node_key(before).public_key(),
                self.p2p[before]
            )
        }));
        args.extend((node == HIDDEN).then(|| "--set p2p.persistent_peers_only=true".to_owned()));
        args.extend((node == SENTRY).then(|| {
            format!(
                "--set p2p.private_peer_ids={}",
                node_key(HIDDEN).public_key()
            )
        }));
        self.processes[node] = Some(
            self.shell
                .start_node(&format!("{node}.log"), &args.join(" ")),
        );
    }

    fn logs(&self) -> String {
        (0..LINE.len())
            .map(|node| self.shell.read(&format!("{node}.log")))
            .collect()
    }

    #[track_caller]
    fn run(&self, command: &str) -> String {
        let run = self.shell.run(&words(command));
        assert_eq!(run.code, 0, "{command}: {run:?}");
        run.stdout
    }

    /// Waits until a command to a node prints a text, and returns its output.
    fn wait_for(&self, node: usize, command: &str, text: &str) -> String {
        let mut output = String::new();
        let command = format!("{command} --node http://{}", self.rpc[node]);
        wait_until(
            || {
                output = self.shell.run(&words(&command)).stdout;
                output.contains(text)
            },
            || self.logs(),
        );
        output
    }

    fn transfer(&self, node: usize) {
        self.wait_for(node, "node status", "in sync");
        self.run(&format!(
            "tx transfer bob 1 --from ann --password-file password --wait --node http://{}",
            self.rpc[node]
        ));
    }
}

#[test]
fn line_with_a_sentry_finalizes_and_hides_the_validator_behind_it() {
    let line = Line::start("pbft");
    line.transfer(0);
    line.transfer(HIDDEN);
    let peers = line.wait_for(
        SENTRY,
        "node peers list --output json",
        &node_key(HIDDEN).public_key().to_string(),
    );
    assert_eq!(peers.matches("\"private\"").count(), 1, "{peers}");
    assert!(!line.logs().contains("violation"), "{}", line.logs());
}

#[test]
fn stalled_node_names_the_validator_whose_votes_are_missing() {
    let mut line = Line::start("tendermint");
    line.transfer(0);
    line.processes[SENTRY] = None;
    let hidden = line.shell.write_key("eve", 2).public_key().address();
    let cause = format!("2000 of 3000 voting power is present; missing: eve ({hidden})");
    line.wait_for(0, "node status", &cause);
    line.wait_for(0, "node doctor --output json", &cause);
    line.wait_for(0, "network doctor", "Writes have stopped");
    wait_until(|| line.shell.read("0.log").contains(&cause), || line.logs());

    line.start_node(SENTRY);
    line.transfer(0);
}

#[test]
fn stranger_and_light_client_start_from_the_genesis_file_and_a_checkpoint() {
    let line = Line::start("tendermint");
    line.transfer(0);
    line.run(&format!(
        "network genesis add-peer net.toml {}@localhost:{}",
        node_key(SENTRY).public_key(),
        line.p2p[SENTRY].port()
    ));
    let status = line.wait_for(0, "node status", "checkpoint");
    let checkpoint = status
        .lines()
        .find_map(|row| row.strip_prefix("checkpoint"))
        .unwrap()
        .trim();
    let [rpc, proxy] = unused_addresses(2)[..] else {
        unreachable!()
    };
    let start = |log: &str, checkpoint: &str| {
        line.shell.start_node(log, &format!("--genesis net.toml --role network --data-dir stranger --with-unused-ports --set rpc.listen={rpc} --set p2p.listen=127.0.0.1:0 --checkpoint {checkpoint}"))
    };
    let wait_for_log = |log: &str, text: &str| {
        wait_until(
            || line.shell.read(log).contains(text),
            || line.shell.read(log),
        );
    };
    let false_checkpoint = format!(
        "{}:{}",
        checkpoint.split(':').next().unwrap(),
        "ab".repeat(32)
    );

    let misled = start("misled.log", &false_checkpoint);
    wait_for_log("misled.log", "check the checkpoint with its source");
    drop(misled);
    assert!(!line.shell.path("stranger/store").exists());

    let _stranger = start("stranger.log", checkpoint);
    wait_for_log("stranger.log", "snapshot verified and restored");
    wait_until(
        || {
            line.shell
                .run(&words(&format!("node status --node http://{rpc}")))
                .stdout
                .contains("in sync")
        },
        || line.shell.read("stranger.log"),
    );
    let transfer = "tx transfer bob 1 --from ann --password-file password --wait --node";
    line.run(&format!("{transfer} http://{rpc}"));
    assert_ne!(
        line.shell
            .run(&words(&format!("query block 1 --node http://{rpc}")))
            .code,
        0
    );

    let _light = line.shell.start_node(
        "light.log",
        &format!(
            "--genesis net.toml --home light light --listen {proxy} --checkpoint {checkpoint}"
        ),
    );
    wait_for_log("light.log", "serving JSON-RPC");
    line.run(&format!(
        "tx transfer ann 1 --from bob --password-file password --wait --node http://{proxy}"
    ));
}
