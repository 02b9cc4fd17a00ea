//! `pyralog audit`: checks a running database, or lets `pyralog-node` check a directory.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use clap::ValueEnum as _;
use pyralog_terminal::Exit;

use super::monitor;
use crate::args::AuditDatabase;
use crate::context::Context;
use crate::error::CliError;

/// Program that opens data directories.
const NODE_PROGRAM: &str = "pyralog-node";

pub(super) fn run(args: &AuditDatabase, context: &Context<'_>) -> Result<Exit, CliError> {
    if let Some(state) = &args.state {
        return monitor::run(args, state, context);
    }
    // The one of the same installation has the same formats.
    let beside = std::env::current_exe()
        .ok()
        .map(|own| own.with_file_name(NODE_PROGRAM));
    let mut command = Command::new(
        beside
            .filter(|path| path.exists())
            .unwrap_or_else(|| NODE_PROGRAM.into()),
    );
    command
        .args(["data", "audit", "--genesis"])
        .arg(&args.genesis)
        .args(args.options.to_arguments());
    let global = context.global;
    if let Some(format) = global.output.to_possible_value() {
        command.args(["--output", format.get_name()]);
    }
    if let Some(home) = &global.home {
        command.arg("--home").arg(home);
    }
    if let Some(url) = &global.node {
        command.args(["--node", &url.http()]);
    }
    // Returns only after an error.
    Err(CliError::NoNodeProgram(
        command.arg("--").args(&args.dir).exec(),
    ))
}
