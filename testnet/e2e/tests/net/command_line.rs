//! Tests of the command line of `pyralog-testnet`.
//!
//! Each test names its network differently: networks of one name compete for the same addresses.

use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use pyralog_testnet::{eventually, program_path, with_test_timeout};
use rustix::process::{Pid, Signal, kill_process};

use crate::nets::{KillOnDrop, base};

fn command(base: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(program_path("pyralog-testnet"));
    command.args(args).arg("--base").arg(base);
    command
}

async fn run(base: &Path, args: &[&str]) -> Output {
    let mut command = command(base, args);
    let ended = tokio::task::spawn_blocking(move || command.output()).await;
    ended.unwrap().unwrap()
}

/// Runs a command that must succeed, and returns its standard output.
async fn stdout_of(base: &Path, args: &[&str]) -> String {
    let ended = run(base, args).await;
    let failed = String::from_utf8_lossy(&ended.stderr);
    let printed = String::from_utf8(ended.stdout).unwrap();
    assert!(ended.status.success(), "{args:?}: {failed}\n{printed}");
    printed
}

#[tokio::test]
async fn commands_manage_a_network_from_start_to_removal() {
    with_test_timeout(async {
        let base = base();
        let _end = KillOnDrop::of(&base, "testnet");
        let base = base.path();
        let program = program_path("pyralog-node");
        let program = program.to_str().unwrap();
        let up = stdout_of(
            base,
            &["up", "-n", "4", "--full-nodes", "1", "--program", program],
        )
        .await;
        assert!(up.contains("4 validators, 1 full node"), "{up}");
        assert!(up.contains("export PYRALOG_NODE=http://127."), "{up}");
        let status = stdout_of(base, &["status"]).await;
        assert!(
            status.lines().all(|line| line.chars().count() <= 80),
            "{status}"
        );
        assert_eq!(status.matches("running").count(), 5, "{status}");
        stdout_of(base, &["pause", "validator-1"]).await;
        assert!(stdout_of(base, &["status"]).await.contains("paused"));
        stdout_of(base, &["resume", "all"]).await;
        stdout_of(base, &["kill", "validator-1", "full-0"]).await;
        let check = stdout_of(base, &["check"]).await;
        assert!(
            check.starts_with("ok    3 of 5 nodes are running"),
            "{check}"
        );
        stdout_of(base, &["restart", "all"]).await;
        let check = stdout_of(base, &["check"]).await;
        assert!(
            check.starts_with("ok    5 of 5 nodes are running"),
            "{check}"
        );
        assert!(
            stdout_of(base, &["logs", "full-0"])
                .await
                .contains("full node")
        );
        stdout_of(base, &["down"]).await;
        let gone = run(base, &["status"]).await;
        let failed = String::from_utf8_lossy(&gone.stderr);
        assert!(failed.contains("there is no network testnet"), "{failed}");
        let left = fs::read_dir(base)
            .unwrap()
            .map(|entry| entry.unwrap().file_name());
        assert_eq!(left.collect::<Vec<_>>(), [".lock"]);
    })
    .await;
}

#[tokio::test]
async fn interrupted_start_leaves_no_files_or_processes() {
    with_test_timeout(async {
        let base = base();
        let _end = KillOnDrop::of(&base, "interrupted");
        let record = base.path().join("interrupted/net.toml");
        let program = program_path("pyralog-node");
        let mut up = command(
            base.path(),
            &[
                "up",
                "--net=interrupted",
                "--program",
                program.to_str().unwrap(),
            ],
        );
        // In its own process group, so that Ctrl-C in the terminal does not stop the
        // nodes.
        let mut up = up.process_group(0).stdout(Stdio::null()).spawn().unwrap();
        let pids = eventually("a node is started", async || {
            let text = fs::read_to_string(&record).ok()?;
            let pids = text.lines().filter_map(|line| line.strip_prefix("pid = "));
            let pids: Vec<u32> = pids.map(|pid| pid.parse().unwrap()).collect();
            (!pids.is_empty()).then_some(pids)
        })
        .await;
        kill_process(Pid::from_child(&up), Signal::INT).unwrap();
        let ended = tokio::task::spawn_blocking(move || up.wait())
            .await
            .unwrap()
            .unwrap();
        // If the command had finished before the signal, the network runs.
        if ended.success() {
            stdout_of(base.path(), &["down", "--net=interrupted"]).await;
        }
        assert!(!record.exists());
        for pid in pids {
            let runs = Path::new(&format!("/proc/{pid}/exe")).exists();
            assert!(!runs, "{pid}");
        }
    })
    .await;
}

#[tokio::test]
async fn unknown_network_is_an_error_that_suggests_up() {
    let base = base();
    let ended = run(base.path(), &["kill", "validator-0", "--net", "none"]).await;
    assert!(!ended.status.success());
    let failed = String::from_utf8_lossy(&ended.stderr);
    assert!(failed.contains("there is no network none"), "{failed}");
    assert!(failed.contains("start one with `up`"), "{failed}");
}

#[tokio::test]
async fn upgrade_stops_at_a_program_that_fails_and_rolls_back() {
    with_test_timeout(async {
        let base = base();
        let _end = KillOnDrop::of(&base, "upgrade");
        let net = "--net=upgrade";
        let (base, program) = (base.path(), program_path("pyralog-node"));
        let program = program.to_str().unwrap();
        let up = [
            "up",
            net,
            "--engine=solo",
            "-n1",
            "--full-nodes=1",
            "--program",
            program,
        ];
        stdout_of(base, &up).await;
        let failed = run(base, &["upgrade", net, "/bin/false"]).await;
        assert!(
            String::from_utf8_lossy(&failed.stderr).contains("full-0"),
            "{failed:?}"
        );
        assert!(
            stdout_of(base, &["check", net])
                .await
                .contains("1 of 2 nodes are running")
        );
        assert_eq!(
            stdout_of(base, &["upgrade", net, program]).await,
            "upgraded full-0; all checks passed\nupgraded validator-0; all checks passed\n"
        );
        stdout_of(base, &["down", net]).await;
    })
    .await;
}
