//! Entry point of `pyralog-node`.

use std::process::ExitCode;

use pyralog_node::{Args, run};

fn main() -> ExitCode {
    pyralog_terminal::run(Args::output_format, run)
}
