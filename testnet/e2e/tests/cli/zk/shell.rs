//! Runs the program in its own directory, without a terminal.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use tempfile::TempDir;

/// Working directory of a test.
pub(crate) struct Shell {
    directory: TempDir,
}

/// Result of a run.
#[derive(Debug)]
pub(crate) struct Run {
    pub(crate) code: i32,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Shell {
    pub(crate) fn new() -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
        }
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    pub(crate) fn write(&self, name: &str, text: &str) -> PathBuf {
        fs::write(self.path(name), text).unwrap();
        self.path(name)
    }

    pub(crate) fn read(&self, name: &str) -> String {
        fs::read_to_string(self.path(name)).unwrap()
    }

    /// Writes a document that only its owner can read.
    pub(crate) fn write_document(&self, file: &str, kind: &str, statement: &str, content: &Value) {
        let document = json!({
            "document": kind,
            "version": 1,
            "statement": statement,
            "content": content,
        });
        let path = self.write(file, &document.to_string());
        fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
    }

    /// Returns a command that runs the program in this directory.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new(pyralog_testnet::program_path("pyralog"));
        command
            .arg("zk")
            .args(line.split_whitespace())
            .current_dir(self.directory.path())
            .env_clear()
            .stdin(Stdio::null());
        command
    }

    pub(crate) fn run(&self, line: &str) -> Run {
        let output = self.command(line).output().unwrap();
        let run = Run {
            code: output.status.code().expect("the program was not killed"),
            stdout: String::from_utf8(output.stdout).unwrap(),
            stderr: String::from_utf8(output.stderr).unwrap(),
        };
        assert!(!run.stderr.contains("panicked"), "{run:?}");
        run
    }
}

impl Run {
    /// Returns the standard output of a successful run that printed no messages.
    #[track_caller]
    pub(crate) fn data(&self) -> &str {
        assert_eq!((self.code, self.stderr.as_str()), (0, ""), "{self:?}");
        &self.stdout
    }

    /// Returns the standard output as JSON.
    #[track_caller]
    pub(crate) fn json(&self) -> Value {
        assert_eq!(self.code, 0, "{self:?}");
        serde_json::from_str(&self.stdout).unwrap()
    }

    /// Checks that a run failed with this exit code and message, and printed no data.
    #[track_caller]
    pub(crate) fn assert_error(&self, code: i32, sentence: &str) {
        assert_eq!((self.code, self.stdout.as_str()), (code, ""), "{self:?}");
        assert!(
            self.stderr.contains(sentence),
            "{sentence}\n{}",
            self.stderr
        );
    }
}
