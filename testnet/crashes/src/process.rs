//! Child processes of a test: the same test program, started again with a role. The parent
//! can kill them.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// Environment variable with the role of a child process.
const ROLE_VARIABLE: &str = "PYRALOG_CRASHES_ROLE";
const DIR_VARIABLE: &str = "PYRALOG_CRASHES_DIR";
/// Prefix of the messages of a child, which distinguishes them from the test runner's output.
const MESSAGE_PREFIX: &str = "child: ";

/// Running child process.
pub struct ChildProcess {
    /// The process.
    pub child: Child,
    lines: std::io::Lines<BufReader<ChildStdout>>,
}

impl ChildProcess {
    /// Waits for the next message of the child; `None` when it has exited.
    pub fn next_message(&mut self) -> Option<String> {
        loop {
            let line = self.lines.next()?.ok()?;
            // The test runner may have written to the same line before.
            if let Some((_, message)) = line.split_once(MESSAGE_PREFIX) {
                return Some(message.to_owned());
            }
        }
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        // The child may have exited already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts `test` of this program in a child process with a role.
pub fn start(test: &str, role: &str, dir: &Path) -> ChildProcess {
    start_with(Command::new(this_program()), test, role, dir)
}

/// Same as [`start`], but writes fail when a file exceeds 512 KiB or 1 MiB, depending on the
/// shell.
pub fn start_with_file_size_limit(test: &str, role: &str, dir: &Path) -> ChildProcess {
    let mut shell = Command::new("sh");
    // With the signal ignored, the write fails instead of the process.
    shell.args(["-c", r#"trap "" XFSZ; ulimit -f 1024; exec "$@""#, "sh"]);
    shell.arg(this_program());
    start_with(shell, test, role, dir)
}

fn this_program() -> std::path::PathBuf {
    std::env::current_exe().expect("the system knows the running program")
}

fn start_with(mut program: Command, test: &str, role: &str, dir: &Path) -> ChildProcess {
    let mut child = program
        .args(["--exact", test, "--nocapture", "--test-threads=1"])
        .env(ROLE_VARIABLE, role)
        .env(DIR_VARIABLE, dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("a test program can start itself");
    let lines = BufReader::new(child.stdout.take().expect("it is piped")).lines();
    ChildProcess { child, lines }
}

/// Returns the role and directory of this process, if it is a child.
pub fn role() -> Option<(String, std::path::PathBuf)> {
    let role = std::env::var(ROLE_VARIABLE).ok()?;
    Some((role, std::env::var_os(DIR_VARIABLE)?.into()))
}

/// Sends a message to the parent.
pub fn send_message(message: &str) {
    println!("{MESSAGE_PREFIX}{message}");
}
