//! Runs the test suites that are not written in Rust, so that they share the queue and the report.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::process::Command;

use pyralog_testnet::program_path;

fn run_sdk_suite(suite: &str) {
    let status = Command::new("../../scripts/sdk.sh")
        .arg(program_path("pyralog").parent().unwrap())
        .arg(suite)
        .status();
    assert!(status.unwrap().success());
}

#[test]
fn client_libraries_pass_their_unit_tests() {
    run_sdk_suite("unit");
}

#[test]
fn client_libraries_work_with_real_nodes() {
    run_sdk_suite("network");
}

#[test]
fn alert_rules_pass_their_tests() {
    assert!(
        Command::new("../../scripts/alerts.sh")
            .status()
            .unwrap()
            .success()
    );
}
