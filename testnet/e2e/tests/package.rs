//! The packages of `scripts/package.sh`, made of the programs under test.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use pyralog_testnet::program_path;

/// Runs a command to its end and returns its standard output.
fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?} failed: {errors}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns the only file of the directory whose name ends like this.
fn file_with_end(directory: &Path, end: &str) -> Option<PathBuf> {
    let entries = fs::read_dir(directory).unwrap();
    let mut paths = entries.map(|entry| entry.unwrap().path());
    paths.find(|path| path.to_str().unwrap().ends_with(end))
}

/// Checks that the directory has all programs, and that each runs.
fn check_programs(directory: &Path) {
    for program in ["pyralog", "pyralog-node", "pyralog-signer"] {
        let version = run(Command::new(program_path(program)).arg("--version"));
        let found = run(Command::new(directory.join(program)).arg("--version"));
        assert_eq!(found, version);
    }
}

#[test]
fn packages_contain_programs_that_run() {
    let root = fs::canonicalize("../..").unwrap();
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let mut package = Command::new(root.join("scripts/package.sh"));
    package
        .current_dir(root)
        .env("PYRALOG_TARGET", directory)
        .env(
            "PYRALOG_PROGRAMS",
            program_path("pyralog").parent().unwrap(),
        )
        .env("PYRALOG_FAST", "1")
        .env("SOURCE_DATE_EPOCH", "1");
    run(&mut package);
    let packages = directory.join("package");

    let tarball = file_with_end(&packages, ".tar.gz").unwrap();
    let unpacked = directory.join("tarball");
    fs::create_dir(&unpacked).unwrap();
    let mut unpack = Command::new("tar");
    unpack.args(["--strip-components=1", "-xzf"]).arg(tarball);
    run(unpack.arg("-C").arg(&unpacked));
    check_programs(&unpacked.join("bin"));

    // Systems other than Debian have no `dpkg-deb`.
    if Command::new("dpkg-deb").arg("--version").output().is_ok() {
        let package = file_with_end(&packages, ".deb").unwrap();
        let unpacked = directory.join("deb");
        let mut unpack = Command::new("dpkg-deb");
        run(unpack.arg("-x").args([&package, &unpacked]));
        check_programs(&unpacked.join("usr/bin"));
    }
}
