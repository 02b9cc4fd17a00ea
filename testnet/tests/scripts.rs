//! Runs the test suites that are not written in Rust, so that they share the queue and the report.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::process::Command;

use pyralog_testnet::program_path;

#[test]
fn client_libraries_pass_their_tests() {
    let status = Command::new("../scripts/sdk.sh")
        .arg(program_path("pyralog").parent().unwrap())
        .args(["unit", "network"])
        .status();
    assert!(status.unwrap().success());
}

#[test]
fn alert_rules_pass_their_tests() {
    assert!(
        Command::new("../scripts/alerts.sh")
            .status()
            .unwrap()
            .success()
    );
}
