//! `pyralog node doctor` finds planted faults, and nothing else.

use std::fs::{self, Permissions};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use pyralog_api::PyralogClient;
use pyralog_genesis::ConsensusKind;
use pyralog_primitives::{DurationMs, SecretKey, TimestampMs};
use pyralog_testnet::{NodeCommand, NodeProcess, Sandbox, eventually, program_path};
use serde_json::Value;

use crate::operation::{command, document, now, validator};
use crate::sql::admin;

/// Settings that hold on any test machine.
const BASE_SETTINGS: [&str; 4] = [
    "PYRALOG_RPC__LISTEN=127.0.0.1:0",
    "PYRALOG_METRICS__LISTEN=127.0.0.1:0",
    "PYRALOG_P2P__LISTEN=127.0.0.1:0",
    "PYRALOG_STORE__FREE_BYTES_MIN=64MiB",
];
/// Findings that describe the test machine.
const OF_THE_MACHINE: [&str; 2] = ["volatile_disk", "low_nofile_limit"];

/// Runs the doctor after a shell command, and returns the codes of its findings.
fn run_doctor(home: &Path, shell: &str, variables: &[&str]) -> Vec<String> {
    let mut command = Command::new("/bin/sh");
    command.env_clear().envs(
        BASE_SETTINGS
            .iter()
            .chain(variables)
            .map(|pair| pair.split_once('=').unwrap()),
    );
    command.arg("-c").arg(format!(
        "{shell}; exec \"$0\" node doctor --output json --home \"$1\""
    ));
    let output = command
        .arg(program_path("pyralog"))
        .arg(home)
        .output()
        .unwrap();
    let report: Value =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    let findings = report["findings"].as_array().unwrap();
    let has_failed = findings
        .iter()
        .any(|finding| finding["severity"] == "failure");
    assert_eq!(output.status.code(), Some(has_failed.into()), "{output:?}");
    findings
        .iter()
        .map(|finding| finding["code"].as_str().unwrap().to_owned())
        .collect()
}

/// Returns the codes of the findings in a sandbox, with these environment variables.
pub(crate) fn findings(sandbox: &Sandbox, variables: &[&str]) -> Vec<String> {
    let mut codes = run_doctor(&sandbox.home(), ":", variables);
    codes.retain(|code| !OF_THE_MACHINE.contains(&code.as_str()));
    codes
}

async fn wait_for_finding(sandbox: &Sandbox, code: &str) {
    eventually(code, async || {
        findings(sandbox, &[])
            .iter()
            .any(|found| found == code)
            .then_some(())
    })
    .await;
}

/// Returns the command of the validator `one`, whose key file is private.
fn validator_command(sandbox: &Sandbox, document: &str) -> NodeCommand {
    let command = command(sandbox, document).set("store.free_bytes_min=64MiB");
    fs::set_permissions(
        sandbox.path("home/keys/one.json"),
        Permissions::from_mode(0o600),
    )
    .unwrap();
    command
}

fn peer(address: impl std::fmt::Display) -> String {
    format!("{}@{address}", SecretKey::from_seed(&[5; 32]).public_key())
}

#[tokio::test]
#[expect(clippy::too_many_lines, reason = "two tables of faults")]
async fn doctor_finds_faults_of_a_stopped_node_and_changes_nothing() {
    let sandbox = Sandbox::new();
    let node = validator_command(&sandbox, &document("ill", now(), ConsensusKind::Solo))
        .start()
        .await
        .unwrap();
    let is_healthy = async || findings(&sandbox, &[]).is_empty().then_some(());
    eventually("the node has started and has no fault", is_healthy).await;
    node.stop().await;
    // Another test may get the port of the stopped node.
    sandbox.write("home/endpoint", "http://127.0.0.1:9");
    let before = sandbox.files_except("");
    let planted = |variables: &[&str]| {
        let mut codes = findings(&sandbox, variables);
        assert_eq!(
            codes.remove(codes.iter().position(|code| code == "node_down").unwrap()),
            "node_down"
        );
        codes
    };
    assert_eq!(planted(&[]), [""; 0]);

    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let space = rustix::fs::statvfs(sandbox.home()).unwrap();
    let free_mib = (space.f_bavail * space.f_frsize) >> 20;
    let database = "PYRALOG_NODE__ROLES=network,pyramid PYRALOG_DATABASE__LISTEN";
    for (code, variables) in [
        ("invalid_config", "PYRALOG_RPC__LISEN=1".to_owned()),
        (
            "invalid_peer",
            format!("PYRALOG_P2P__BOOTSTRAP_PEERS={}", peer("seed.example")),
        ),
        (
            "unlimited_rpc",
            "PYRALOG_RPC__LISTEN=0.0.0.0:0 PYRALOG_RPC__RATE_LIMIT=0".to_owned(),
        ),
        ("unprotected_database", format!("{database}=0.0.0.0:0")),
        (
            "missing_database_file",
            format!("{database}=127.0.0.1:0 PYRALOG_DATABASE__PASSWORD_FILE=none"),
        ),
        (
            "disk_full",
            format!("PYRALOG_STORE__FREE_BYTES_MIN={}MiB", free_mib * 2),
        ),
        (
            "disk_low",
            format!("PYRALOG_STORE__FREE_BYTES_MIN={}MiB", free_mib * 7 / 10),
        ),
        (
            "low_memory",
            "PYRALOG_STORE__CACHE=1024GiB PYRALOG_LEDGER__MEMORY_MAX=1024GiB".to_owned(),
        ),
        (
            "port_in_use",
            format!("PYRALOG_P2P__LISTEN={}", taken.local_addr().unwrap()),
        ),
        (
            "cannot_listen",
            "PYRALOG_P2P__LISTEN=203.0.113.7:26656".to_owned(),
        ),
        (
            "unreachable_peer",
            format!("PYRALOG_P2P__PERSISTENT_PEERS={}", peer("127.0.0.1:9")),
        ),
    ] {
        assert_eq!(planted(&variables.split(' ').collect::<Vec<_>>()), [code]);
    }
    assert!(
        run_doctor(&sandbox.home(), "ulimit -n 100", &[]).contains(&"low_nofile_limit".to_owned())
    );

    let guard = before
        .keys()
        .find(|path| path.extension().is_some_and(|end| end == "guard"))
        .unwrap();
    let mut flipped = before[guard].clone();
    flipped[20] ^= 1;
    let future = document(
        "ill",
        TimestampMs::new(now().get() + 86_400_000),
        ConsensusKind::Solo,
    );
    for (code, path, content) in [
        (
            "invalid_config",
            sandbox.path("home/ill/config.toml"),
            b"[rpc".to_vec(),
        ),
        (
            "invalid_genesis",
            sandbox.path("home/ill/genesis.toml"),
            b"format = 1".to_vec(),
        ),
        (
            "before_genesis",
            sandbox.path("home/ill/genesis.toml"),
            future.into_bytes(),
        ),
        (
            "invalid_key_file",
            sandbox.path("home/keys/one.json"),
            b"{}".to_vec(),
        ),
        (
            "invalid_node_key",
            sandbox.path("home/ill/node.key"),
            b"abc".to_vec(),
        ),
        ("repairable_guard", guard.clone(), flipped),
        ("damaged_guard", guard.clone(), Vec::new()),
    ] {
        fs::write(&path, &content).unwrap();
        assert_eq!(planted(&[]), [code]);
        assert_eq!(fs::read(&path).unwrap(), content);
        fs::write(&path, &before[&path]).unwrap();
    }
    fs::set_permissions(
        sandbox.path("home/ill/node.key"),
        Permissions::from_mode(0o644),
    )
    .unwrap();
    assert_eq!(planted(&[]), ["exposed_secret"]);
    assert!(sandbox.files_except("") == before);
}

async fn peer_address(node: &NodeProcess) -> String {
    eventually("the node knows its address", async || {
        node.client().peers().await.unwrap().address
    })
    .await
}

#[tokio::test]
async fn doctor_finds_faults_of_running_nodes() {
    // The second validator never starts, so no block becomes final.
    let mut text = document("ill", now(), ConsensusKind::Tendermint) + &validator("ill", "two", 10);
    text = text.replace(
        "# empty_block_interval = ",
        "empty_block_interval = \"500ms\" # ",
    );
    let [first, second, third] = [(); 3].map(|()| Sandbox::new());
    let node = validator_command(&first, &text)
        .set("p2p.listen=127.0.0.1:0")
        .start()
        .await
        .unwrap();
    wait_for_finding(&first, "no_peers").await;

    let join = |sandbox: &Sandbox, document: &str, peer: &str| {
        let command = NodeCommand::new(sandbox)
            .arg("--with-unused-ports")
            .arg("--genesis");
        command
            .arg(sandbox.write("net.toml", document))
            .set(&format!("p2p.persistent_peers={peer}"))
    };
    let address = peer_address(&node).await;
    let _full_node = join(&second, &text, &address).start().await.unwrap();
    wait_for_finding(&first, "missing_validators").await;
    let other_text = document("other", now(), ConsensusKind::Tendermint);
    let other = join(&third, &other_text, &address).start().await.unwrap();
    wait_for_finding(&third, "foreign_peers").await;
    assert!(
        findings(
            &first,
            &[&format!("PYRALOG_NODE=http://{}", other.endpoint())]
        )
        .contains(&"genesis_mismatch".to_owned())
    );

    let admin = admin(&node);
    let banned = SecretKey::from_seed(&[5; 32]).public_key();
    admin
        .ban_peer(banned, DurationMs::new(3_600_000), "test".to_owned())
        .await
        .unwrap();
    wait_for_finding(&first, "banned_peers").await;
    wait_for_finding(&first, "no_blocks").await;
}

#[tokio::test]
async fn doctor_warns_of_a_public_development_network() {
    let sandbox = Sandbox::new();
    let _node = NodeCommand::development(&sandbox)
        .set("store.free_bytes_min=64MiB")
        .start()
        .await
        .unwrap();
    assert_eq!(findings(&sandbox, &[]), [""; 0]);
    assert_eq!(
        findings(&sandbox, &["PYRALOG_RPC__LISTEN=0.0.0.0:26657"]),
        ["public_development_network"]
    );
}
