//! `pyralog-testnet chaos`: a short run that passes, and one that finds a planted defect. `make chaos` has long runs.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use pyralog_testnet::net::Net;
use pyralog_testnet::program_path;
use rustix::process::{Pid, Signal, kill_process};

use crate::nets::base;

fn chaos(base: &Path, args: &str) -> Command {
    let mut command = Command::new(program_path("pyralog-testnet"));
    command.current_dir(base).arg("chaos").args(args.split(' '));
    command.arg("--program").arg(program_path("pyralog-node"));
    command
}

#[test]
fn network_survives_a_short_run_and_leaves_only_the_report() {
    let base = base();
    let output = chaos(base.path(), "--base nets --seed 1 --seconds 10")
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success(),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(
        text.contains("ok    acknowledged transactions are at"),
        "{text}"
    );
    let report = fs::read_to_string(base.path().join("chaos-tendermint-1.html")).unwrap();
    assert!(report.contains(">passed<") && !report.contains("://"));
    assert!(!base.path().join("nets/chaos-tendermint-1").exists());
}

#[track_caller]
fn assert_passes(args: &str, last_check: &str) {
    let output = chaos(base().path(), args).output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && text.contains(last_check),
        "{text}{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn histories_of_a_cluster_are_strictly_serializable_under_faults() {
    assert_passes(
        "--cluster --seed 1 --seconds 15",
        "ok    a row has a valid proof",
    );
}

#[test]
fn participant_survives_each_kind_of_fault_of_a_member() {
    assert_passes(
        "--participant --base nets --seed 1 --faults 4",
        "ok    validator-2 proves an old and a new row",
    );
}

#[test]
fn sites_converge_after_partitions_and_crashes() {
    assert_passes(
        "--multisite --seed 1 --seconds 15",
        "ok    all sites have the same rows",
    );
}

#[test]
fn crash_without_a_fault_fails_the_run_and_keeps_the_logs() {
    let base = base();
    // In a soak test, no fault stops the first node.
    let mut command = chaos(
        base.path(),
        "--base nets --engine solo --seed 1 --seconds 100 --soak",
    );
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap())
        .lines()
        .map(Result::unwrap);
    lines.find(|line| line.contains(" s  ")).expect("a round");
    let net = Net::open(
        Some(&base.path().join("nets")),
        &"chaos-solo-1".parse().unwrap(),
    )
    .unwrap();
    let pid = net.pid("validator-0").unwrap().unwrap();
    kill_process(
        Pid::from_raw(pid.try_into().unwrap()).unwrap(),
        Signal::KILL,
    )
    .unwrap();
    let text = lines.collect::<Vec<_>>().join("\n");
    assert!(!child.wait().unwrap().success());
    assert!(
        text.contains("FAIL  no node panicked") && text.contains("validator-0 has exited"),
        "{text}"
    );
    assert!(net.directory().join("validator-0.log").exists());
}
