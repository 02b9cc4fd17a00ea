//! `pyralog zk`: proofs of statements over files.

mod interrupted;
mod snarks;
mod starks;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::process::Command;

use serde_json::{Value, json};

use crate::shell::{Run, Shell, words};

impl Shell {
    /// Writes a document that only its owner can read.
    fn write_document(&self, file: &str, kind: &str, statement: &str, content: &Value) {
        let document = json!({
            "document": kind,
            "version": 1,
            "statement": statement,
            "content": content,
        });
        let path = self.write(file, &document.to_string());
        fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
    }

    fn zk_command(&self, line: &str) -> Command {
        self.command(&words(&format!("zk {line}")))
    }

    fn zk(&self, line: &str) -> Run {
        Run::execute(&mut self.zk_command(line), "")
    }
}
