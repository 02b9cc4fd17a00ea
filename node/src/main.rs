//! Entry point of `pyralog-node`.

use std::process::ExitCode;

use pyralog_node::{Args, run};
use rustix::fs::Mode;
use rustix::process::umask;

fn main() -> ExitCode {
    // Libraries create files with rows too, and take their permissions from the mask.
    umask(Mode::RWXG | Mode::RWXO);
    pyralog_terminal::run(Args::output_format, run)
}
