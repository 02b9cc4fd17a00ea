//! Tests of the build directory that checkouts share, with the real scripts and cargo on a small program.

#![allow(clippy::unwrap_used, reason = "a panic is how a test fails")]

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::UNIX_EPOCH;

use tempfile::{TempDir, tempdir};

const FILES: [(&str, &str); 4] = [
    (
        "Cargo.toml",
        "[package]\nname = \"letter\"\nedition = \"2024\"\n[workspace]\n",
    ),
    (
        "Cargo.lock",
        "version = 4\n[[package]]\nname = \"letter\"\nversion = \"0.0.0\"\n",
    ),
    (
        "src/main.rs",
        "fn main() { print!(include_str!(\"letter\")) }\n",
    ),
    // The program needs no RocksDB.
    ("scripts/bootstrap.sh", "#!/bin/sh\n"),
];

/// Checkout of a program that prints a letter.
struct Checkout {
    folder: TempDir,
    cache: PathBuf,
}

/// Result of `cargo run`.
struct Run {
    letter: String,
    has_compiled: bool,
}

impl Checkout {
    fn new(cache: &TempDir, letter: &str) -> Self {
        let checkout = Self {
            folder: tempdir().unwrap(),
            cache: cache.path().to_owned(),
        };
        fs::create_dir_all(checkout.path("src")).unwrap();
        stdout(
            Command::new("cp")
                .args(["-r", "../scripts", "../.gitignore"])
                .arg(checkout.path("")),
        );
        for (name, text) in FILES {
            fs::write(checkout.path(name), text).unwrap();
        }
        checkout.edit(letter);
        checkout
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Changes the content of a source file, but neither its size nor its time.
    fn edit(&self, letter: &str) {
        let path = self.path("src/letter");
        fs::write(&path, letter).unwrap();
        File::open(path).unwrap().set_modified(UNIX_EPOCH).unwrap();
    }

    /// Returns a shell command that owns the build directory.
    fn with_build(&self, line: &str) -> Command {
        let mut command = Command::new(self.path("scripts/with-build"));
        command
            .args(["bash", "-ec", line])
            .current_dir(&self.folder)
            .env("PYRALOG_CACHE", &self.cache)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    fn run(&self) -> Run {
        let output = self.with_build("scripts/cargo run").output().unwrap();
        Run {
            letter: String::from_utf8(output.stdout).unwrap(),
            has_compiled: String::from_utf8_lossy(&output.stderr).contains("Compiling"),
        }
    }
}

fn stdout(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn first_line(pipe: impl Read) -> String {
    BufReader::new(pipe).lines().next().unwrap().unwrap()
}

#[test]
fn older_checkout_runs_its_own_code() {
    let cache = tempdir().unwrap();
    let (older, newer) = (Checkout::new(&cache, "a"), Checkout::new(&cache, "a"));
    assert_eq!(older.run().letter, "a");
    newer.edit("b");
    assert_eq!(newer.run().letter, "b");
    drop(newer);
    assert_eq!(older.run().letter, "a");
}

#[test]
fn fresh_clone_compiles_nothing() {
    let cache = tempdir().unwrap();
    assert!(Checkout::new(&cache, "a").run().has_compiled);
    let run = Checkout::new(&cache, "a").run();
    assert!(run.letter == "a" && !run.has_compiled);
}

#[test]
fn missing_file_is_not_taken_from_another_checkout() {
    let cache = tempdir().unwrap();
    assert_eq!(Checkout::new(&cache, "a").run().letter, "a");
    let incomplete = Checkout::new(&cache, "a");
    fs::remove_file(incomplete.path("src/letter")).unwrap();
    assert_eq!(incomplete.run().letter, "");
}

#[test]
fn programs_of_a_checkout_survive_the_build_of_another() {
    let cache = tempdir().unwrap();
    let checkouts = ["a", "b"].map(|letter| Checkout::new(&cache, letter));
    for checkout in &checkouts {
        stdout(&mut checkout.with_build("scripts/programs.sh letter"));
    }
    let letters =
        checkouts.map(|checkout| stdout(&mut Command::new(checkout.path("target/bin/letter"))));
    assert_eq!(letters, ["a", "b"]);
}

#[test]
fn running_build_sees_neither_edits_nor_another_checkout() {
    let cache = tempdir().unwrap();
    let (first, second) = (Checkout::new(&cache, "a"), Checkout::new(&cache, "b"));
    let mut owner = first
        .with_build("echo locked; cat; scripts/cargo run")
        .spawn()
        .unwrap();
    assert_eq!(first_line(owner.stdout.as_mut().unwrap()), "locked");
    let mut waiter = second.with_build("scripts/cargo run").spawn().unwrap();
    assert!(first_line(waiter.stderr.as_mut().unwrap()).starts_with("Waiting for process"));
    first.edit("c");
    assert_eq!(owner.wait_with_output().unwrap().stdout, b"a");
    assert_eq!(waiter.wait_with_output().unwrap().stdout, b"b");
    assert_eq!(first.run().letter, "c");
}

#[test]
fn sigterm_ends_all_processes_of_a_build() {
    let cache = tempdir().unwrap();
    let checkout = Checkout::new(&cache, "a");
    let line = "sh -c 'echo started; sleep 60; echo survived' || true; echo continued";
    let mut build = checkout.with_build(line).spawn().unwrap();
    assert_eq!(first_line(build.stdout.as_mut().unwrap()), "started");
    stdout(Command::new("kill").arg(build.id().to_string()));
    let output = build.wait_with_output().unwrap();
    assert!(
        !output.status.success() && output.stdout.is_empty(),
        "{output:?}"
    );
}

#[test]
fn owner_of_an_ended_build_is_refused() {
    let cache = tempdir().unwrap();
    let checkout = Checkout::new(&cache, "a");
    let owner = stdout(&mut checkout.with_build("printenv PYRALOG_BUILD_OWNER"));
    let output = checkout
        .with_build("true")
        .env("PYRALOG_BUILD_OWNER", owner.trim_end())
        .output();
    assert_eq!(output.unwrap().status.code(), Some(2));
}

#[test]
fn report_fails_and_names_every_failed_phase() {
    let cache = tempdir().unwrap();
    let checkout = Checkout::new(&cache, "a");
    let line = "set +e; for n in 1 2 0; do scripts/phase.sh step-$n sh -c \"exit $n\"; done; scripts/test-report.py 0";
    let output = checkout.with_build(line).output().unwrap();
    assert!(
        !output.status.success() && output.stdout.ends_with(b"== Failed\n  step-1\n  step-2\n"),
        "{output:?}"
    );
    stdout(&mut checkout.with_build("scripts/phase.sh step true; scripts/test-report.py 0"));
}

#[test]
fn packages_are_named_if_they_cannot_be_installed() {
    let programs = tempdir().unwrap();
    for name in ["apt-get", "sudo"] {
        let path = programs.path().join(name);
        fs::write(&path, "#!/bin/sh\nexit 1\n").unwrap();
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    let output = Command::new("../scripts/install.sh")
        .args(["rsync", "npm"])
        .env(
            "PATH",
            format!("{}:/usr/bin:/bin", programs.path().display()),
        )
        .output()
        .unwrap();
    assert!(
        !output.status.success() && output.stderr.ends_with(b"apt-get install rsync npm\n"),
        "{output:?}"
    );
}

/// Every selection lies between `pyralog-deps` alone and the workspace with its tests.
#[test]
fn every_selection_of_crates_resolves_the_same_features() {
    let variants = |selection: &str| -> BTreeSet<String> {
        let tree = [
            "tree",
            "--locked",
            "--color=never",
            "--prefix=none",
            // `cargo tree` merges the nodes of macros with equal ones of programs, and then omits their dependencies.
            "--edges=no-proc-macro,no-build",
            "--format={p} {f}",
        ];
        stdout(Command::new("cargo").args(tree).arg(selection))
            .lines()
            .filter(|line| !line.is_empty() && !line.starts_with("pyralog"))
            .map(|line| line.trim_end_matches(" (*)").to_owned())
            .collect()
    };
    let (smallest, largest) = (variants("--package=pyralog-deps"), variants("--workspace"));
    let differences: Vec<_> = smallest.symmetric_difference(&largest).collect();
    assert!(
        !smallest.is_empty() && differences.is_empty(),
        "{differences:#?}"
    );
}
