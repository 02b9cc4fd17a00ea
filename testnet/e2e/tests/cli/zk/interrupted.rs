//! Interrupted proofs.

use std::fs;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::starks::write_batch;
use crate::shell::Shell;

/// Timeout until proving starts. Long enough for any machine; none finishes this many
/// records in it.
const START_TIMEOUT: Duration = Duration::from_mins(1);

/// Number of records. Proving them takes half a minute in a slow test, some seconds in a
/// fast one.
const RECORDS: u32 = 16_384;

/// Reports whether the program is proving: it then has a thread of that name.
fn is_proving(child: &Child) -> bool {
    let tasks = fs::read_dir(format!("/proc/{}/task", child.id())).unwrap();
    let mut names = tasks.map(|task| fs::read_to_string(task.unwrap().path().join("comm")));
    names.any(|name| name.is_ok_and(|name| name.trim() == "prover"))
}

fn send_signal(child: &Child, name: &str) {
    let line = format!("kill -{name} {}", child.id());
    let sent = Command::new("sh").args(["-c", &line]).status().unwrap();
    assert!(sent.success());
}

/// Interrupts a proof with this signal; returns the exit code and standard error.
fn interrupt_proof(shell: &Shell, name: &str) -> (i32, String) {
    let line = "prove a.proof --claim claim.json --witness witness.json --save-claim all.json";
    let child = shell
        .zk_command(line)
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let begun = Instant::now();
    while !is_proving(&child) {
        assert!(begun.elapsed() < START_TIMEOUT, "it does not begin");
        thread::sleep(Duration::from_millis(10));
    }
    send_signal(&child, name);
    let output = child.wait_with_output().unwrap();
    let printed = String::from_utf8(output.stderr).unwrap();
    (output.status.code().unwrap(), printed)
}

#[cfg(target_os = "linux")]
#[test]
fn interrupted_proof_leaves_no_files_and_names_the_signal() {
    let shell = Shell::new();
    write_batch(&shell, RECORDS);
    let files = |shell: &Shell| {
        let names = fs::read_dir(shell.path(".")).unwrap();
        names
            .map(|file| file.unwrap().file_name())
            .collect::<Vec<_>>()
    };
    let before = files(&shell);
    for (name, code, sentence) in [
        ("INT", 130, "error: interrupted; nothing was written\n"),
        (
            "TERM",
            143,
            "error: terminated by another process; nothing was written\n",
        ),
    ] {
        let ended = interrupt_proof(&shell, name);
        assert_eq!(ended, (code, sentence.to_owned()));
        assert_eq!(files(&shell), before);
    }
}
